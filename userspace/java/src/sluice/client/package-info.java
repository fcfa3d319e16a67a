/**
 * The Java client of Sluice. Start with {@link sluice.client.SluiceProducer}, {@link sluice.client.SluiceConsumer} or
 * {@link sluice.client.UdpSender}. The client logs through the {@link java.lang.System.Logger} named {@code sluice}.
 */
package sluice.client;
