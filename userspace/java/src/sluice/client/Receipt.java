package sluice.client;

/**
 * The confirmation that an event is on disk.
 *
 * @param epoch the cluster's epoch, which each failover increases
 * @param index the index of the log record that has the event
 * @param slot the event's place in that record
 * @param durability the durability that was reached
 * @param duplicate whether the log already had the event, for example from an attempt whose receipt was lost
 */
public record Receipt(long epoch, long index, int slot, Durability durability, boolean duplicate) { }
