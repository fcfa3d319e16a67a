package sluice.client;

import java.io.IOException;
import java.net.SocketTimeoutException;
import java.util.ArrayDeque;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import java.util.Queue;
import java.util.concurrent.locks.Condition;
import java.util.concurrent.locks.ReentrantLock;
import java.util.function.LongSupplier;
import sluice.client.errors.ClosedException;
import sluice.client.errors.SluiceException;
import sluice.client.errors.WindowFullException;
import sluice.client.internal.AwakeClock;
import sluice.client.internal.Log;
import sluice.client.internal.Run;
import sluice.client.internal.WireProto.ServerFrame;
import sluice.client.internal.WireProto.Welcome;

/**
 * A producer's window, and the only state that its threads share. Callers add events, the Sender's threads exchange
 * them for results, and the callback thread removes them in their original order. An event keeps its room until then,
 * so slow callbacks cannot make results pile up. No I/O and no callback runs under the lock.
 */
final class Outbox {
    private static final int RESULTS_MAX = 1024; // that leave the window together
    private static final long WARN_AFTER_NS = 5 * AwakeClock.SECOND;
    private static final long WARN_EVERY_NS = 60 * AwakeClock.SECOND;

    /** The size of the window. */
    record Limits(int events, int bytes, int batches) { }

    private final ReentrantLock lock = new ReentrantLock();
    private final Condition hasRoom = lock.newCondition();
    private final Condition hasOutput = lock.newCondition();
    private final Condition hasResults = lock.newCondition();
    private final Condition hasPublished = lock.newCondition();
    private final Queue<Pending> window = new ArrayDeque<>();
    private final Run run = new Run();
    private final Limits limits;
    private final Failures failures;
    private final LongSupplier clock;
    private final Batcher batcher;
    private long windowBytes;
    private long accepted;
    private long published;
    private long writerWakesAt;
    private long nextWarningAt;
    private boolean isPingDue;
    private boolean isClosed;

    Outbox(Limits limits, Failures failures, LongSupplier clock) {
        this.limits = limits;
        this.failures = failures;
        this.clock = clock;
        batcher = new Batcher(limits.batches());
    }

    /** Adds an event. A callback cannot wait for room, since its own thread makes room, so it gets a double window. */
    void add(Pending event, long maxBlockNs, boolean isCallback) throws InterruptedException {
        long factor = isCallback ? 2 : 1;
        long leftNs = isCallback ? 0 : maxBlockNs;
        lock.lock();
        try {
            while (!isClosed && !window.isEmpty()
                && (window.size() >= factor * limits.events() || windowBytes + event.size > factor * limits.bytes())) {
                if (leftNs <= 0) {
                    throw new WindowFullException("the window is full; events without a result: " + window.size());
                }
                leftNs = hasRoom.awaitNanos(leftNs);
            }
            if (isClosed) {
                throw new ClosedException("the producer is closed", false);
            }
            event.sequence = accepted++;
            event.acceptedAt = clock.getAsLong();
            window.add(event);
            windowBytes += event.size;
            batcher.add(event);
            wakeWriter();
        } finally {
            lock.unlock();
        }
    }

    /** Waits until the futures of all earlier events are complete. Returns false after the timeout. */
    boolean awaitPublished(long timeoutNs) throws InterruptedException {
        lock.lock();
        try {
            long target = accepted;
            long leftNs = timeoutNs;
            while (published < target && leftNs > 0) {
                leftNs = hasPublished.awaitNanos(leftNs);
            }
            return published >= target;
        } finally {
            lock.unlock();
        }
    }

    /** Waits for the next batch to write. Returns null if a ping is due instead. */
    Flight takeBatch() throws InterruptedException {
        lock.lockInterruptibly();
        try {
            while (!isPingDue) {
                long now = clock.getAsLong();
                writerWakesAt = batcher.dueAt();
                if (writerWakesAt > now) {
                    hasOutput.awaitNanos(writerWakesAt - now);
                    continue;
                }
                Flight flight = batcher.next(now);
                wakeCallbacks();
                if (flight != null) {
                    return flight;
                }
            }
            isPingDue = false;
            return null;
        } finally {
            lock.unlock();
        }
    }

    /** Counts the previous results as published, and waits for more. Returns none if the outbox is closed and empty. */
    List<Pending> takeResults() {
        lock.lock();
        try {
            published = accepted - window.size();
            hasPublished.signalAll();
            while (!hasResult() && !(isClosed && window.isEmpty())) {
                hasResults.awaitUninterruptibly();
            }
            List<Pending> results = new ArrayList<>();
            while (hasResult() && results.size() < RESULTS_MAX) {
                Pending event = window.remove();
                windowBytes -= event.size;
                results.add(event);
                if (event.failure != null) {
                    failures.add(event.caller, event.failure);
                }
            }
            hasRoom.signalAll();
            return results;
        } finally {
            lock.unlock();
        }
    }

    /** Handles a frame, which may be empty. Throws if the producer should leave the node. */
    void onFrame(ServerFrame frame) throws IOException {
        lock.lock();
        try {
            if (frame.hasReceipt()) {
                batcher.onReceipt(frame.getReceipt(), clock.getAsLong());
                run.onReceipt(frame.getReceipt());
                wakeWriter();
            }
            if (batcher.isReceiptOverdue(clock.getAsLong())) {
                throw new SocketTimeoutException("a receipt is overdue");
            }
        } finally {
            wakeCallbacks();
            lock.unlock();
        }
    }

    void onConnected(Welcome welcome) {
        locked(() -> batcher.onConnected(welcome));
    }

    void onDisconnected(Exception cause) {
        locked(() -> batcher.onDisconnected(cause));
    }

    Run run() {
        return run;
    }

    /** Returns whether the run has stored events, and each later one has its result. */
    boolean isIdle() {
        lock.lock();
        try {
            return run.hasStored() && window.stream().allMatch(Pending::isSettled);
        } finally {
            lock.unlock();
        }
    }

    void requestPing() {
        locked(() -> {
            isPingDue = true;
            hasOutput.signal();
        });
    }

    /** Fails the events whose deadline has passed. */
    void expire(long deadlineNs) {
        locked(() -> {
            long cutoff = clock.getAsLong() - deadlineNs;
            if (!window.isEmpty() && window.peek().acceptedAt <= cutoff) {
                failUpTo(cutoff, batcher.deadlineError(false), batcher.deadlineError(true));
            }
        });
    }

    /** Returns a warning if one is due, so that long retries do not look like a hang. */
    Optional<String> takeWarning() {
        lock.lock();
        try {
            long now = clock.getAsLong();
            boolean isDelayed = !window.isEmpty() && now - window.peek().acceptedAt >= WARN_AFTER_NS;
            if (!isDelayed || batcher.obstacle() == null || now < nextWarningAt) {
                return Optional.empty();
            }
            nextWarningAt = now + WARN_EVERY_NS;
            return Optional.of("the producer is still retrying: " + Log.describe(batcher.obstacle()));
        } finally {
            lock.unlock();
        }
    }

    /** Refuses further events. */
    void close() {
        locked(() -> {
            isClosed = true;
            hasRoom.signalAll();
            hasResults.signal();
        });
    }

    /** Closes the outbox, and fails all unsettled events. */
    void abort(String why) {
        close();
        locked(() -> failUpTo(Long.MAX_VALUE, new ClosedException(why, false), new ClosedException(why, true)));
    }

    /** Returns the number of events in the window that have no receipt. */
    long countWithoutReceipt() {
        lock.lock();
        try {
            return window.stream().filter(event -> event.receipt == null).count();
        } finally {
            lock.unlock();
        }
    }

    /** The events share two exceptions, because a stack trace for each would need more memory than the window. */
    private void failUpTo(long acceptedAt, SluiceException notStored, SluiceException mayBeStored) {
        boolean hasGivenUp = false;
        for (Pending event : window) {
            if (event.acceptedAt > acceptedAt) {
                break;
            }
            if (!event.isSettled()) {
                hasGivenUp = true;
                event.fail(event.isInFlight || event.mayBeStored ? mayBeStored : notStored);
            }
        }
        if (hasGivenUp) {
            run.begin();
        }
        batcher.dropExpired();
        wakeCallbacks();
    }

    private boolean hasResult() {
        return !window.isEmpty() && window.peek().isSettled();
    }

    private void wakeCallbacks() {
        if (hasResult()) {
            hasResults.signal();
        }
    }

    private void wakeWriter() {
        if (batcher.dueAt() < writerWakesAt) {
            hasOutput.signal();
        }
    }

    private void locked(Runnable action) {
        lock.lock();
        try {
            action.run();
        } finally {
            lock.unlock();
        }
    }
}
