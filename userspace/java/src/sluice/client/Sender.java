package sluice.client;

import java.io.IOException;
import java.net.SocketTimeoutException;
import sluice.client.errors.SluiceException;
import sluice.client.internal.AwakeClock;
import sluice.client.internal.Backoff;
import sluice.client.internal.Connection;
import sluice.client.internal.Dialer;
import sluice.client.internal.Log;
import sluice.client.internal.Threads;
import sluice.client.internal.TypeNames;
import sluice.client.internal.WireProto;
import sluice.client.internal.WireProto.ClientFrame;
import sluice.client.internal.WireProto.Ping;
import sluice.client.internal.WireProto.ServerFrame;

/**
 * The I/O threads of a producer. The reader connects, reads receipts and detects a silent node. Each connection has a
 * separate writer, because a write to a dead node blocks until the reader closes the socket. The timer enforces the
 * deadline, also while the reader is connecting. Callbacks run on none of these threads.
 */
final class Sender {
    private static final int PING_MS = 5000;

    private final Outbox outbox;
    private final Dialer dialer;
    private final TypeNames types;
    private final WireProto.Durability durability;
    private final Backoff backoff = new Backoff();
    private final Thread reader;
    private final Thread timer;
    private volatile Connection connection;
    private volatile boolean isStopped;

    /** Opens the first connection. */
    Sender(Outbox outbox, Dialer dialer, TypeNames types, WireProto.Durability durability, long deadlineNs)
        throws InterruptedException {
        this.outbox = outbox;
        this.dialer = dialer;
        this.types = types;
        this.durability = durability;
        connection = dialer.connectFirst();
        types.learn(connection.welcome());
        reader = thread("producer-read", this::run);
        timer = thread("producer-timer", () -> {
            while (!isStopped) {
                Thread.sleep(AwakeClock.TICK_MS);
                outbox.expire(deadlineNs);
                outbox.takeWarning().ifPresent(Log::warn);
            }
        });
    }

    void start() {
        reader.start();
        timer.start();
    }

    /** Only an idle producer announces its end, because any other write could block. */
    synchronized void stop() {
        if (!isStopped && outbox.isIdle()) {
            try {
                ping(Ping.Presence.ENDS);
            } catch (IOException e) {
                Log.debug("cannot announce the producer's end: " + Log.describe(e));
            }
        }
        isStopped = true;
        reader.interrupt();
        timer.interrupt();
        connection.close();
    }

    /** Creates a thread whose crash, for example by an OutOfMemoryError, fails the events instead of stranding them. */
    private Thread thread(String name, Threads.Task task) {
        Thread thread = Threads.create(name, task);
        thread.setUncaughtExceptionHandler((crashed, e) -> {
            outbox.abort("the producer has crashed: " + e);
            crashed.getThreadGroup().uncaughtException(crashed, e);
        });
        return thread;
    }

    private void run() throws InterruptedException {
        while (!isStopped) {
            try {
                serve();
            } catch (IOException e) {
                outbox.onDisconnected(e);
                if (!isStopped) {
                    Log.warn("the producer leaves " + connection.address() + ": " + Log.describe(e));
                }
            }
            reconnect();
        }
        connection.close();
    }

    private void reconnect() throws InterruptedException {
        String lastCause = "";
        while (!isStopped) {
            Thread.sleep(backoff.nextMs());
            try {
                connection = dialer.connect();
                types.learn(connection.welcome());
                return;
            } catch (SluiceException e) {
                outbox.onDisconnected(e);
                if (!e.getMessage().equals(lastCause)) {
                    Log.warn("the producer keeps trying, but " + e.getMessage());
                }
                lastCause = e.getMessage();
            }
        }
    }

    /** Uses the connection until it fails. The writer ends first, so that it cannot take the next node's batches. */
    private void serve() throws IOException, InterruptedException {
        outbox.onConnected(connection.welcome());
        Thread writer = thread("producer-write", this::write);
        writer.start();
        try {
            while (!isStopped) {
                read();
            }
        } finally {
            dialer.leave(connection);
            writer.interrupt();
            writer.join();
        }
    }

    private void read() throws IOException {
        byte[] frame = connection.read();
        if (frame != null) {
            outbox.onFrame(Connection.parse(frame));
            backoff.reset();
            return;
        }
        if (connection.silentMs() >= Connection.SILENCE_MS) {
            throw new SocketTimeoutException("the node is silent");
        }
        if (connection.silentMs() == PING_MS) {
            outbox.requestPing();
        }
        outbox.onFrame(ServerFrame.getDefaultInstance());
    }

    private void ping(Ping.Presence presence) throws IOException {
        connection.write(ClientFrame.newBuilder().setPing(Ping.newBuilder().setNonce(1).setPresence(presence)).build());
    }

    private void write() throws InterruptedException {
        try {
            while (true) {
                Flight batch = outbox.takeBatch();
                if (batch == null) {
                    ping(outbox.isIdle() ? Ping.Presence.IDLE : Ping.Presence.BUSY);
                } else {
                    connection.write(batch.encode(durability));
                }
            }
        } catch (IOException expected) {
            // The reader notices the failure too, after it has read the remaining receipts and the node's explanation.
        }
    }
}
