package sluice.client;

import java.security.SecureRandom;
import java.time.Duration;
import java.time.Instant;
import java.time.temporal.ChronoUnit;
import java.util.Objects;
import java.util.OptionalInt;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.locks.ReentrantLock;
import java.util.regex.Pattern;
import sluice.client.errors.ClosedException;
import sluice.client.errors.ConfigException;
import sluice.client.errors.InUseException;
import sluice.client.errors.RequestException;
import sluice.client.errors.RetentionException;
import sluice.client.errors.RollbackException;
import sluice.client.errors.SluiceException;
import sluice.client.errors.WithdrawalException;
import sluice.client.internal.AwakeClock;
import sluice.client.internal.MemberName;
import sluice.client.internal.Options;
import sluice.client.internal.Values;
import sluice.client.internal.WireProto.OnWithdrawal;
import sluice.client.internal.WireProto.Subscribe;

/**
 * Reads events in the order of the log, and reconnects by itself. With a name, the cluster stores the committed
 * position, and a restarted program continues there. Delivery is at least once.
 *
 * <pre>{@code
 * try (var consumer = SluiceConsumer.builder().profile("prod").group("prices").subscribe()) {
 *     consumer.run(batch -> database.insert(batch.events()));
 * }
 * }</pre>
 *
 * <p>Call {@code poll} and {@code run} from one thread at a time. Any thread may call the other methods.
 */
public final class SluiceConsumer implements AutoCloseable {
    private static final long HANDLER_WAIT_S = 10;

    /**
     * Processes the batches of {@link #run}.
     *
     * @param <X> the checked exception that the handler throws, such as {@code SQLException}
     */
    @FunctionalInterface
    public interface Handler<X extends Exception> {
        /** Processes a batch with at least one event. Returning commits the batch. */
        void handle(Batch batch) throws X;
    }

    private final Reader reader;
    private final int maxBatchEvents;
    private final long maxBatchWaitNs;
    private final ReentrantLock running = new ReentrantLock(); // held during run()
    private volatile boolean isStopped;
    private Batch unhandled; // whose handler has thrown

    private SluiceConsumer(Builder options) throws InterruptedException {
        maxBatchEvents = options.batchEvents();
        maxBatchWaitNs = options.maxBatchWaitNs;
        reader = options.isGroup ? options.member() : new Fetcher(options.cluster(), options.plan());
        reader.start();
    }

    /** Returns a builder with the default options. */
    public static Builder builder() {
        return new Builder();
    }

    /**
     * Returns the next batch. The batch is empty if no event arrives within the timeout, or after the end.
     *
     * @throws RollbackException if events were removed after their delivery; the next call continues
     * @throws RetentionException if events were removed before their delivery; the next call continues
     * @throws WithdrawalException if events were withdrawn after their delivery; the next call continues
     * @throws SluiceException if the consumer is closed, or cannot continue
     */
    public Batch poll(Duration timeout) throws InterruptedException {
        if (Thread.interrupted()) {
            throw new InterruptedException();
        }
        Batch again = unhandled;
        unhandled = null;
        return again != null && !isStopped && reader.mayRepeat() ? again
            : reader.poll(maxBatchEvents, maxBatchWaitNs, Options.nanos("timeout", timeout));
    }

    /**
     * Marks a batch <b>and all earlier batches</b> as processed, without waiting for the cluster. Has no effect if the
     * consumer has no name, or if the batch is from before a rollback. In a group, a commit after the end of the
     * batch's assignment only logs a warning.
     *
     * @throws ClosedException if the consumer is closed
     */
    public void commit(Batch batch) {
        if (!reader.commit(batch)) {
            throw new ClosedException("the consumer is closed", false);
        }
    }

    /**
     * Calls the handler for each batch on this thread, and commits the batch when the handler returns. Runs until the
     * consumer is closed or has ended. Throws the exceptions of {@link #poll} and of the handler. If the handler
     * throws, the next call of {@code run} or {@code poll} gets the same batch, unless a member has lost its shares.
     */
    public <X extends Exception> void run(Handler<X> handler) throws X, InterruptedException {
        running.lockInterruptibly();
        try {
            for (Batch batch = next(); batch != null && !batch.isEmpty(); batch = next()) {
                unhandled = batch;
                handler.handle(batch);
                unhandled = null;
                reader.commit(batch);
            }
        } finally {
            try {
                if (isStopped) {
                    reader.close();
                }
            } finally {
                running.unlock();
            }
        }
    }

    /** Waits for a batch. Returns null if the consumer is closed. */
    private Batch next() throws InterruptedException {
        try {
            return poll(ChronoUnit.FOREVER.getDuration());
        } catch (ClosedException e) {
            if (isStopped && e.getCause() == null) {
                return null;
            }
            throw e;
        }
    }

    /** Returns whether all events up to {@link Builder#untilNow} or {@link Builder#until} were delivered. */
    public boolean hasEnded() {
        return reader.hasEnded() && unhandled == null;
    }

    /** Returns the share that the consumer got last. It is empty in a group, and during the wait for a name. */
    public OptionalInt share() {
        return reader.share();
    }

    /**
     * Ends {@code poll} and {@code run}, sends the last commit, and disconnects. Waits up to 10 seconds for a running
     * handler, and up to 5 seconds for a node. If a handler calls this method, its batch is still committed.
     */
    @Override
    public void close() {
        isStopped = true;
        reader.stop();
        if (running.isHeldByCurrentThread()) {
            return; // run() closes the reader after the handler
        }
        try {
            if (running.tryLock(HANDLER_WAIT_S, TimeUnit.SECONDS)) {
                running.unlock();
            }
        } catch (InterruptedException e) {
            Thread.currentThread().interrupt();
        }
        reader.close();
    }

    /** The options of a consumer. By default, a consumer starts with the next new event, and has no end. */
    public static final class Builder extends ClientBuilder<Builder> {
        private static final Pattern NAME = Pattern.compile("[\\w.-]{1,64}");
        private static final int GROUP_SHARES_MAX = 64;
        private static final int PATTERN_BYTES_MAX = 16_384;
        private static final long STALL_NS = 300 * AwakeClock.SECOND;

        private final Subscribe.Builder request =
            Subscribe.newBuilder().setOnWithdrawal(OnWithdrawal.ON_WITHDRAWAL_FAIL);
        private Position after;
        private boolean waitsForName;
        private boolean takesAnyShare;
        private int maxBatchEvents; // 0: the default
        private long maxBatchWaitNs;
        private boolean isGroup;
        private int groupShares; // 0: the node's default
        private long stallNs = STALL_NS;
        private String lastGeneration = "";
        private String memberName = "";
        private Assignment.Listener onAssign;
        private Assignment.Listener onRevoke;
        private Withdrawal.Listener onWithdrawal;

        private Builder() { }

        /** Lets the cluster store the position under a name. A stored position replaces the configured start. */
        public Builder name(String value) {
            if (!NAME.matcher(value).matches()) {
                throw new ConfigException("a name has 1 to 64 letters, digits, '.', '_' and '-'");
            }
            request.setName(value);
            return this;
        }

        /** Joins a group with 16 shares. Its running members divide the symbols among them. */
        public Builder group(String name) {
            isGroup = true;
            groupShares = 0;
            return name(name);
        }

        /** Joins a group with 1 to 64 shares. All members need the same number of shares, and the same pattern. */
        public Builder group(String name, int shares) {
            group(name);
            groupShares = Options.range("shares", shares, 1, GROUP_SHARES_MAX);
            return this;
        }

        /** A member loses its shares if a batch takes this long. The default is 300 seconds. */
        public Builder stallTimeout(Duration value) {
            stallNs = Options.nanos("stallTimeout", value);
            return this;
        }

        /** Gives the greatest generation in your stored results, or "". It is refused if its history was given up. */
        public Builder lastGeneration(String value) {
            if (!value.matches("(\\d{14}-\\d{16}-[0-9a-f]{8})?")) {
                throw new ConfigException("lastGeneration must be the generation of an Assignment");
            }
            lastGeneration = value;
            return this;
        }

        /** Operators see the member under this name, of at most 80 bytes. The default is HOST/PID. */
        public Builder memberName(String value) {
            memberName = MemberName.check(value);
            return this;
        }

        /** Sets the callback that gets a member's new shares before their first batch. */
        public Builder onAssign(Assignment.Listener callback) {
            onAssign = Objects.requireNonNull(callback);
            return this;
        }

        /**
         * Sets the callback for the end of an assignment, which is the last chance to commit its batches.
         * {@code close} calls it too, even if a handler has failed or is still running, so commit only
         * finished batches.
         */
        public Builder onRevoke(Assignment.Listener callback) {
            onRevoke = Objects.requireNonNull(callback);
            return this;
        }

        /** Sets the callback that undoes the results of withdrawn events, in place of a {@link WithdrawalException}. */
        public Builder onWithdrawal(Withdrawal.Listener callback) {
            onWithdrawal = Objects.requireNonNull(callback);
            request.setOnWithdrawal(OnWithdrawal.ON_WITHDRAWAL_UNDO);
            return this;
        }

        /** Events that are withdrawn after their delivery cause neither an exception nor a callback. */
        public Builder ignoreWithdrawals() {
            onWithdrawal = null;
            request.setOnWithdrawal(OnWithdrawal.ON_WITHDRAWAL_IGNORE);
            return this;
        }

        /** Selects events by a JSON pattern, such as <code>{"symbol": ["AAPL"]}</code>. */
        public Builder pattern(String json) {
            request.setPattern(Values.text(json));
            return this;
        }

        /** Starts with the first event of the log. */
        public Builder fromFirst() {
            return after(Position.START);
        }

        /** Starts with the first event that entered the log at this time or later. */
        public Builder from(Instant time) {
            request.setFromTimeNs(bound(time));
            after = null;
            return this;
        }

        /** Starts after a position. With a name, starts after the stored position if that is later. */
        public Builder after(Position position) {
            after = Objects.requireNonNull(position);
            return this;
        }

        /** Ends before the first event that entered the log at this time or later. */
        public Builder until(Instant time) {
            request.clearToNow().setToTimeNs(bound(time));
            return this;
        }

        /** Ends after the last event that the node has when the consumer connects. */
        public Builder untilNow() {
            request.clearToTimeNs().setToNow(true);
            return this;
        }

        /** Reads one of several shares, counted from 0. All events of a symbol belong to the same share. */
        public Builder share(int share, int shares) {
            request.setShares(Options.positive("shares", shares));
            request.setShare(Options.range("share", share, 0, shares - 1));
            takesAnyShare = false;
            return this;
        }

        /** Reads any free share of the name, and waits if all are in use. Run at least {@code shares} replicas. */
        public Builder anyShare(int shares) {
            share(0, shares);
            takesAnyShare = true;
            return this;
        }

        /** Waits while another program reads the name. Meanwhile, {@code poll} returns empty batches. */
        public Builder waitForName() {
            waitsForName = true;
            return this;
        }

        /** Limits the events of a batch. The default is 500, and 1000 in a group. */
        public Builder maxBatchEvents(int value) {
            maxBatchEvents = Options.positive("maxBatchEvents", value);
            return this;
        }

        /** Sets how long the first event of a batch may wait for further events. The default is zero. */
        public Builder maxBatchWait(Duration value) {
            maxBatchWaitNs = Options.nanos("maxBatchWait", value);
            return this;
        }

        /**
         * Connects, and waits until a node has accepted the subscription, or until the consumer waits for its name.
         *
         * @throws RequestException if the node refuses the subscription, for example its pattern
         * @throws InUseException if another program reads the name
         * @throws SluiceException for the same causes as {@link SluiceProducer.Builder#connect}
         */
        public SluiceConsumer subscribe() throws InterruptedException {
            checkPattern();
            return new SluiceConsumer(this);
        }

        /** Refuses a pattern that no node takes, before a connection is opened. */
        private void checkPattern() {
            int bytes = request.getPatternBytes().size();
            if (bytes > PATTERN_BYTES_MAX) {
                throw new RequestException("the pattern is too long: it has " + bytes + " bytes, and may have at most "
                    + PATTERN_BYTES_MAX);
            }
            if (request.getPattern().indexOf(0) >= 0) {
                throw new RequestException("the pattern contains a NUL");
            }
        }

        /** A member reads only two batches ahead, so it needs larger batches for the same throughput. */
        private int batchEvents() {
            return maxBatchEvents != 0 ? maxBatchEvents : isGroup ? 1000 : 500;
        }

        private Member member() {
            boolean hasEnd = request.getToNow() || request.getToTimeNs() != 0;
            if (after != null && !after.equals(Position.START) || hasEnd || request.getShares() != 0 || waitsForName) {
                throw new ConfigException("group() cannot be combined with after(), until(), untilNow(), share(), "
                    + "anyShare() or waitForName()");
            }
            if (maxBatchWaitNs >= stallNs) {
                throw new ConfigException("stallTimeout must be longer than maxBatchWait");
            }
            Subscribe.Builder join = request.clone().setShares(groupShares);
            if (after != null) {
                join.clearFromTimeNs().setFromFirst(true);
            }
            join.setSession(new SecureRandom().nextLong() | 1).getGroupBuilder().setFrameEvents(batchEvents())
                .setStallS((int) Math.ceil((double) stallNs / AwakeClock.SECOND)).setGeneration(lastGeneration)
                .setMemberName(memberName.isEmpty() ? MemberName.ofProcess() : memberName);
            return new Member(cluster(), join.build(), onAssign, onRevoke, onWithdrawal);
        }

        private Fetcher.Plan plan() {
            if (onAssign != null || onRevoke != null || stallNs != STALL_NS || !lastGeneration.isEmpty()
                || !memberName.isEmpty()) {
                throw new ConfigException("onAssign(), onRevoke(), stallTimeout(), lastGeneration() and memberName() "
                    + "need group()");
            }
            boolean waits = waitsForName || takesAnyShare;
            if (!request.getName().isEmpty()) {
                request.setSession(new SecureRandom().nextLong() | 1);
            } else if (waits) {
                throw new ConfigException("waitForName() and anyShare() need a name");
            }
            return new Fetcher.Plan(request.build(), after, waits, takesAnyShare, onWithdrawal);
        }

        /** The protocol takes 0 for no time. */
        private static long bound(Instant time) {
            return time.isAfter(Instant.EPOCH) ? Values.nanos(time) : 1;
        }
    }
}
