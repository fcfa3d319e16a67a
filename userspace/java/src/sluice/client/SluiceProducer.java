package sluice.client;

import java.time.Duration;
import java.time.temporal.ChronoUnit;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.function.IntSupplier;
import sluice.client.errors.AuthException;
import sluice.client.errors.ClosedException;
import sluice.client.errors.ConfigException;
import sluice.client.errors.DataException;
import sluice.client.errors.SluiceException;
import sluice.client.errors.UnavailableException;
import sluice.client.errors.WindowFullException;
import sluice.client.internal.AwakeClock;
import sluice.client.internal.Cluster;
import sluice.client.internal.Dialer;
import sluice.client.internal.EventBytes;
import sluice.client.internal.Options;
import sluice.client.internal.Threads;
import sluice.client.internal.TypeNames;
import sluice.client.internal.WireProto;
import sluice.client.internal.WireProto.Hello;

/**
 * Sends events over TCP, and retries each event until it has a receipt or its deadline passes. A producer is
 * thread-safe. Share one producer among threads, so that their events share batches.
 *
 * <pre>{@code
 * try (var producer = SluiceProducer.builder().profile("prod").connect()) {
 *     producer.send(Trade.builder("my-feed", "AAPL").id("42").price(new BigDecimal("187.50")).size(100).build());
 * }
 * }</pre>
 *
 * <p>Futures complete in the order of the calls to {@code send}, on a callback thread that does no I/O. A slow callback
 * delays later results, and eventually blocks {@code send}. A callback may call {@code send} and {@code close}, but
 * cannot wait for this producer's receipts.
 */
public final class SluiceProducer implements AutoCloseable {
    private static final long EXIT_WAIT_NS = 5 * AwakeClock.SECOND;

    private final Outbox outbox;
    private final Sender sender;
    private final TypeNames types;
    private final long maxBlockNs;
    private final Failures failures = new Failures();
    private final Thread callbacks = Threads.create("producer-callback", this::publishResults);
    private final Thread exitHook = Threads.create("producer-exit", this::onExit);

    private SluiceProducer(Builder options) throws InterruptedException {
        Cluster cluster = options.cluster();
        maxBlockNs = options.maxBlockNs;
        outbox = new Outbox(new Outbox.Limits(options.windowEvents, options.windowBytes, options.windowBatches),
            failures, new AwakeClock(System::nanoTime));
        Dialer dialer = new Dialer(cluster, Hello.newBuilder().setHistory(options.history).setTypesWanted(true),
            outbox.run());
        types = new TypeNames(cluster);
        sender = new Sender(outbox, dialer, types, options.durability, cluster.deadlineNs());
        Threads.addHook(exitHook);
        sender.start();
        callbacks.start();
    }

    /** Returns a builder with the default options. */
    public static Builder builder() {
        return new Builder();
    }

    /**
     * Queues an event, and waits only if the window is full. Cancelling the future does not stop the event. For
     * the name of a type that is new to the producer, the call also waits until a node has been asked.
     *
     * @return the future of the receipt, which can fail with a {@link SluiceException}
     * @throws WindowFullException if {@link Builder#maxBlock} or an interrupt ends either wait; the thread then stays
     *     interrupted
     * @throws ClosedException if the producer is closed
     * @throws DataException if the cluster has no type with the event's name
     * @throws UnavailableException if no node responds to the question about that name
     */
    public CompletableFuture<Receipt> send(Event event) {
        if (event instanceof CustomEvent custom && custom.typeName != null) {
            String name = custom.typeName;
            long begunAt = System.nanoTime();
            byte[] bytes = custom.message.toBuilder().setTypeValue(typeNumber(name)).build().toByteArray();
            return enqueue(bytes, () -> types.find(name), maxBlockNs - (System.nanoTime() - begunAt));
        }
        return enqueue(event.toByteArray(), null, maxBlockNs);
    }

    /** Like {@link #send(Event)}, for a serialized {@code sluice.v1.Event}. Adds an id if the event has none. */
    public CompletableFuture<Receipt> send(byte[] event) {
        return enqueue(EventBytes.withId(event), null, maxBlockNs);
    }

    private Pending enqueue(byte[] bytes, IntSupplier typeNumber, long timeoutNs) {
        Pending event = new Pending(bytes, callbacks);
        event.typeNumber = typeNumber;
        try {
            outbox.add(event, timeoutNs, isCallback());
            return event;
        } catch (InterruptedException e) {
            Thread.currentThread().interrupt();
            throw new WindowFullException("the window is full, and the thread was interrupted");
        } catch (SluiceException e) {
            throw noted(e);
        }
    }

    private int typeNumber(String name) {
        try {
            return types.number(name, isCallback() ? 0 : maxBlockNs);
        } catch (InterruptedException e) {
            Thread.currentThread().interrupt();
            throw new WindowFullException("the thread was interrupted while it waited for the type " + name);
        } catch (SluiceException e) {
            throw noted(e);
        }
    }

    private SluiceException noted(SluiceException e) {
        if (isCallback()) { // CompletableFuture would swallow the exception
            failures.add(callbacks, e);
        }
        return e;
    }

    /**
     * Waits for the results of all earlier calls to {@code send}.
     *
     * @throws SluiceException the first failure of an event since the previous flush
     * @throws IllegalStateException if the caller is a callback of this producer
     */
    public void flush() throws InterruptedException {
        if (isCallback()) {
            throw GuardedFuture.deadlock();
        }
        outbox.awaitPublished(Long.MAX_VALUE);
        failures.report();
    }

    /** Like {@link #close(Duration)}, but only the events' deadline limits the wait. */
    @Override
    public void close() {
        close(ChronoUnit.FOREVER.getDuration());
    }

    /**
     * Refuses new events, waits for all results, and disconnects. After the timeout or an interrupt, the remaining
     * events fail. In a callback, the method returns at once, and the producer finishes in the background.
     *
     * @throws ClosedException if the timeout or an interrupt has left events without a result
     * @throws SluiceException the first failure of an event since the previous flush
     */
    public void close(Duration timeout) {
        long timeoutNs = Options.nanos("timeout", timeout);
        outbox.close();
        if (isCallback()) {
            return;
        }
        try {
            outbox.awaitPublished(timeoutNs);
        } catch (InterruptedException e) {
            Thread.currentThread().interrupt();
        }
        long left = outbox.countWithoutReceipt();
        outbox.abort("the producer was closed before the receipt arrived");
        sender.stop();
        if (left > 0) {
            throw new ClosedException("the producer was closed; events without a receipt: " + left, true);
        }
        failures.report();
    }

    private boolean isCallback() {
        return Thread.currentThread() == callbacks;
    }

    private void publishResults() {
        try {
            for (List<Pending> results = outbox.takeResults(); !results.isEmpty(); results = outbox.takeResults()) {
                failures.log();
                results.forEach(Pending::publish);
            }
        } finally {
            outbox.close();
            sender.stop();
            Threads.removeHook(exitHook);
        }
    }

    /** Lets an unclosed producer finish. Reports to stderr, because logging frameworks shut down concurrently. */
    private void onExit() throws InterruptedException {
        outbox.awaitPublished(EXIT_WAIT_NS);
        long left = outbox.countWithoutReceipt() + failures.count();
        if (left > 0) {
            System.err.println("sluice: the JVM is exiting; events without a receipt: " + left);
        }
    }

    /** The options of a producer. */
    public static final class Builder extends ClientBuilder<Builder> {
        private WireProto.Durability durability = WireProto.Durability.DURABILITY_UNSPECIFIED;
        private int windowEvents = 65_536;
        private int windowBytes = 16 << 20;
        private int windowBatches = 256;
        private long maxBlockNs = Long.MAX_VALUE;
        private boolean history;

        private Builder() { }

        /** Sets the minimum durability of receipts. By default, the cluster's settings decide. */
        public Builder durability(Durability value) {
            if (value == Durability.DEGRADED) {
                throw new ConfigException("durability must be QUORUM or REGION");
            }
            durability = WireProto.Durability.valueOf(value.name());
            return this;
        }

        /** Limits the events without a result. The default is 65,536. */
        public Builder windowEvents(int value) {
            windowEvents = Options.positive("windowEvents", value);
            return this;
        }

        /** Limits the serialized size of the events without a result. The default is 16 MiB. */
        public Builder windowBytes(int value) {
            windowBytes = Options.positive("windowBytes", value);
            return this;
        }

        /** Limits the batches in flight. The default is 256. With 1, no batch can overtake a retried batch. */
        public Builder windowBatches(int value) {
            windowBatches = Options.positive("windowBatches", value);
            return this;
        }

        /** Limits how long {@code send} waits for room and for a type's name. By default, there is no limit. */
        public Builder maxBlock(Duration value) {
            maxBlockNs = Options.nanos("maxBlock", value);
            return this;
        }

        /** Allows events of any age, for a backfill. This needs an admin's credentials, or a node on this machine. */
        public Builder history() {
            history = true;
            return this;
        }

        /**
         * Connects to a node. Each address gets one attempt.
         *
         * @throws ConfigException if the profile, a PEM file or the token is invalid
         * @throws AuthException if a node refuses the credentials or is not trusted, and no other node accepts
         * @throws UnavailableException if no node is reachable
         */
        public SluiceProducer connect() throws InterruptedException {
            return new SluiceProducer(this);
        }
    }
}
