package sluice.client;

import com.google.protobuf.CodedOutputStream;
import java.io.IOException;
import java.net.DatagramPacket;
import java.net.DatagramSocket;
import java.net.InetAddress;
import java.net.InetSocketAddress;
import java.net.PortUnreachableException;
import java.nio.charset.StandardCharsets;
import java.security.Security;
import java.util.List;
import java.util.UUID;
import java.util.concurrent.atomic.AtomicInteger;
import sluice.client.errors.ClosedException;
import sluice.client.errors.ConfigException;
import sluice.client.errors.DataException;
import sluice.client.errors.UnavailableException;
import sluice.client.internal.Address;
import sluice.client.internal.EventBytes;
import sluice.client.internal.EventProto;
import sluice.client.internal.Log;
import sluice.client.internal.Options;
import sluice.client.internal.Threads;
import sluice.client.internal.Values;

/**
 * Sends events over UDP, without receipts, retries or TLS. The sender packs the events of about a millisecond into a
 * datagram, and numbers the datagrams so that the cluster can record gaps. A sender is thread-safe.
 */
public final class UdpSender implements AutoCloseable {
    private static final long HEARTBEAT_MS = 1000;
    private static final int RESOLVE_S = 30;
    // Errors end when the old host is gone, which is before the name has its new address.
    private static final int DOUBT_S = 60;
    private static final int SPELLINGS = 32; // one a second, so the JVM has forgotten each before its next turn

    private final Address address;
    private final DatagramSocket socket;
    private final EventProto.EventBatch.Builder trailer = EventProto.EventBatch.newBuilder().setConsecutive(true);
    private final byte[] datagram;
    private final int room; // for events
    private final Failures failures = new Failures();
    private final AtomicInteger doubt = new AtomicInteger(); // for so many seconds, each one resolves the name
    private final Thread flusher = Threads.create("udp-flush", this::flushPeriodically);
    private final Thread resolver = Threads.create("udp-resolve", this::resolvePeriodically);
    private final Thread exitHook = Threads.create("udp-exit", this::onExit);
    private CodedOutputStream out;
    private boolean idle; // the last number is a heartbeat's

    private UdpSender(Builder options) throws IOException {
        address = options.address;
        trailer.setProducer(options.name == null ? "java-" + UUID.randomUUID() : options.name);
        datagram = new byte[options.maxDatagramBytes];
        room = datagram.length - trailer.clone().setSeq(Long.MAX_VALUE).build().getSerializedSize();
        out = CodedOutputStream.newInstance(datagram);
        InetSocketAddress target = new InetSocketAddress(InetAddress.getByName(address.host()), address.port());
        socket = new DatagramSocket();
        try {
            socket.connect(target);
        } catch (IOException e) {
            socket.close();
            throw e;
        }
        Threads.addHook(exitHook);
        flusher.start();
        if (!address.host().matches("\\[.*|[\\d.]+")) { // a literal address never moves
            resolver.start();
        }
    }

    /** Returns a builder for a node's UDP address, {@code host:port}. */
    public static Builder builder(String address) {
        return new Builder(Address.parse(address));
    }

    /**
     * Adds an event to the next datagram.
     *
     * @throws DataException if the event does not fit into a datagram
     * @throws ClosedException if the sender is closed
     */
    public void send(Event event) {
        append(event.toByteArray());
    }

    /** Like {@link #send(Event)}, for a serialized {@code sluice.v1.Event}. Adds an id if the event has none. */
    public void send(byte[] event) {
        append(EventBytes.withId(event));
    }

    /**
     * Sends the current datagram now.
     *
     * @throws UnavailableException if the operating system has reported an error since the previous flush
     */
    public synchronized void flush() {
        if (hasEvents()) {
            transmit();
        }
        failures.report();
    }

    /** Sends the current datagram, and closes the socket. Reports errors like {@link #flush}. */
    @Override
    public synchronized void close() {
        if (socket.isClosed()) {
            return;
        }
        if (hasEvents()) {
            transmit();
        }
        heartbeat();
        socket.close();
        flusher.interrupt();
        resolver.interrupt();
        Threads.removeHook(exitHook);
        failures.report();
    }

    private synchronized void append(byte[] event) {
        int size = CodedOutputStream.computeByteArraySize(EventProto.EventBatch.EVENTS_FIELD_NUMBER, event);
        if (socket.isClosed()) {
            throw new ClosedException("the sender is closed", false);
        }
        if (size > room) {
            throw new DataException("the event is too large: it needs " + size + " bytes, and a datagram has room for "
                + room + "; use TCP, or raise maxDatagramBytes", false);
        }
        if (!hasEvents()) {
            notifyAll();
        } else if (out.getTotalBytesWritten() + size > room) {
            transmit();
        }
        try {
            out.writeByteArray(EventProto.EventBatch.EVENTS_FIELD_NUMBER, event);
        } catch (IOException e) {
            throw new AssertionError("the datagram's room was miscalculated", e);
        }
    }

    private synchronized void onExit() {
        if (hasEvents()) {
            transmit();
        }
        heartbeat();
        failures.report();
    }

    private boolean hasEvents() {
        return out.getTotalBytesWritten() > 0;
    }

    /**
     * Sends a batch without events, by which the cluster notices the loss of the previous datagram. All heartbeats of a
     * pause have the same number, so a lost one leaves no gap.
     */
    private void heartbeat() {
        if (trailer.getSeq() > 0 && !socket.isClosed()) {
            transmit();
        }
    }

    private void transmit() {
        if (hasEvents() || !idle) {
            trailer.setSeq(trailer.getSeq() + 1);
        }
        idle = !hasEvents();
        try {
            trailer.build().writeTo(out);
            DatagramPacket packet = new DatagramPacket(datagram, out.getTotalBytesWritten());
            try {
                socket.send(packet);
            } catch (PortUnreachableException e) { // concerns an earlier datagram; this datagram was not sent
                onError(e);
                socket.send(packet);
            }
        } catch (IOException e) {
            onError(e);
        }
        out = CodedOutputStream.newInstance(datagram);
    }

    private void onError(IOException e) {
        doubt.set(DOUBT_S);
        String cause = e instanceof PortUnreachableException ? "no program listens there" : Log.describe(e);
        failures.add(flusher, new UnavailableException("a datagram to " + address + " was lost: " + cause, false));
        failures.log();
    }

    private synchronized void flushPeriodically() throws InterruptedException {
        while (!socket.isClosed()) {
            long sent = trailer.getSeq();
            if (!hasEvents()) {
                wait(HEARTBEAT_MS);
            }
            wait(1);
            if (hasEvents()) {
                transmit();
            } else if (trailer.getSeq() == sent) {
                heartbeat();
            }
        }
    }

    /** Follows a name to a new IP address. The lookup can block, so it runs outside the lock. */
    private void resolvePeriodically() throws InterruptedException {
        boolean warned = false;
        for (long second = 1; !socket.isClosed(); second++) {
            Thread.sleep(1000);
            boolean inDoubt = doubt.getAndUpdate(left -> Math.max(left - 1, 0)) > 0;
            if (!inDoubt && second % RESOLVE_S != 0) {
                continue;
            }
            try {
                String host = inDoubt ? respell(address.host(), (int) (second % SPELLINGS)) : address.host();
                List<InetAddress> ips = List.of(InetAddress.getAllByName(host));
                synchronized (this) {
                    if (ips.stream().noneMatch(ip -> ip.equals(socket.getInetAddress()))) {
                        socket.connect(new InetSocketAddress(ips.get(0), address.port()));
                    }
                }
                warned = false;
            } catch (IOException e) {
                doubt.set(DOUBT_S);
                if (!warned) {
                    Log.warn("keeping the previous IP address of " + address + ": " + Log.describe(e));
                }
                warned = true;
            }
        }
    }

    /**
     * Changes the case of the letters that the bits select. By default, the JVM caches an answer for 30 seconds and a
     * failure for 10, and has no call that asks anew. Its cache tells upper from lower case, and DNS does not. A
     * program that has chosen its own cache time keeps it.
     */
    private static String respell(String host, int bits) {
        if (Security.getProperty("networkaddress.cache.ttl") != null
            || System.getProperty("sun.net.inetaddr.ttl") != null) {
            return host;
        }
        char[] name = host.toCharArray();
        for (int i = 0, left = bits; i < name.length; i++) {
            if (Character.isLetter(name[i])) {
                name[i] ^= (char) ((left & 1) * ('a' - 'A'));
                left >>= 1;
            }
        }
        return new String(name);
    }

    /** The options of a UDP sender. */
    public static final class Builder {
        private final Address address;
        private String name;
        private int maxDatagramBytes = 1232;

        private Builder(Address address) {
            this.address = address;
        }

        /** Sets the name under which the cluster records gaps. Each sender needs its own. The default is random. */
        public Builder name(String value) {
            Options.range("the name's length", Values.text(value).getBytes(StandardCharsets.UTF_8).length, 1, 64);
            if (value.indexOf(0) >= 0) {
                throw new ConfigException("the name contains a NUL");
            }
            name = value;
            return this;
        }

        /** Limits a datagram's payload. The default, 1232 bytes, fits into the smallest MTU of IPv6. */
        public Builder maxDatagramBytes(int value) {
            maxDatagramBytes = Options.range("maxDatagramBytes", value, 256, 65_507);
            return this;
        }

        /** Opens the socket, or throws an {@link UnavailableException}. */
        public UdpSender open() {
            try {
                return new UdpSender(this);
            } catch (IOException e) {
                throw new UnavailableException("cannot send to " + address + ": " + Log.describe(e), false);
            }
        }
    }
}
