package sluice.client;

import java.util.ArrayDeque;
import java.util.ArrayList;
import java.util.Deque;
import java.util.List;
import java.util.concurrent.TimeUnit;
import sluice.client.errors.ClosedException;
import sluice.client.errors.RetentionException;
import sluice.client.errors.RollbackException;
import sluice.client.errors.SluiceException;
import sluice.client.internal.AwakeClock;

/**
 * A consumer's read-ahead and positions, and the only state that the program's threads share with the Fetcher.
 *
 * <p>{@code delivered} is the position up to which poll() has returned all events, and {@code committed} never passes
 * it. Both are null until known. The queue has what follows {@code delivered}, and an error follows the queue. A
 * rollback or a change of share starts a new <i>generation</i>, which makes the commits of earlier batches void.
 */
final class Inbox {
    static final int READ_AHEAD_BYTES = 4 << 20;

    /** A committed position, and the number of events up to that position. */
    record Commit(Position position, long events) { }

    /** An event or a withdrawal. {@code resumeAfter} also covers the following events that the pattern has skipped. */
    record Entry(StoredEvent event, Withdrawal withdrawal, Position resumeAfter, long arrivedAt) {
        /** A withdrawal counts as a full read-ahead, which makes the batch before it due, and pauses the Fetcher. */
        long bytes() {
            return event != null ? event.bytes.size() : READ_AHEAD_BYTES;
        }
    }

    private final Deque<Entry> queue = new ArrayDeque<>();
    private long queuedBytes;
    private Object generation = new Object();
    private Position delivered;
    private Position committed;
    private long deliveredEvents;
    private long committedEvents;
    private SluiceException error;
    private boolean hasEnd;
    private boolean isClosed;

    /**
     * Waits for a full batch, but at most {@code lingerNs} after the arrival of its first event. Returns null if a
     * withdrawal comes first.
     */
    synchronized Batch poll(int eventsMax, long lingerNs, long timeoutNs) throws InterruptedException {
        long start = System.nanoTime();
        while (!isClosed && !hasEnd && error == null && queue.size() < eventsMax && queuedBytes < READ_AHEAD_BYTES) {
            long now = System.nanoTime();
            long leftNs = Math.min(timeoutNs - (now - start),
                queue.isEmpty() ? Long.MAX_VALUE : lingerNs - (now - queue.peek().arrivedAt()));
            if (leftNs <= 0) {
                break;
            }
            TimeUnit.NANOSECONDS.timedWait(this, leftNs);
        }
        if (isClosed) {
            throw new ClosedException("the consumer is closed", false);
        }
        notifyAll();
        if (queue.isEmpty() && error != null) {
            throw takeError();
        }
        if (nextNotice() != null) {
            return null;
        }
        List<StoredEvent> events = new ArrayList<>();
        while (!queue.isEmpty() && nextNotice() == null && events.size() < eventsMax) {
            Entry entry = queue.remove();
            events.add(entry.event());
            queuedBytes -= entry.bytes();
            delivered = entry.resumeAfter();
        }
        deliveredEvents += events.size();
        return new Batch(events, delivered, generation, deliveredEvents);
    }

    /** Returns the first entry if it is a withdrawal, and otherwise null. */
    synchronized Entry nextNotice() {
        return queue.isEmpty() || queue.peek().withdrawal() == null ? null : queue.peek();
    }

    synchronized void addWithdrawal(Withdrawal withdrawal, Position position) {
        queue.add(new Entry(null, withdrawal, position, System.nanoTime()));
        queuedBytes += queue.peekLast().bytes();
        notifyAll();
    }

    /** Moves past a withdrawal, unless it was dropped meanwhile. A commit of it counts like that of an event. */
    synchronized void pass(Withdrawal withdrawal) {
        Entry first = nextNotice();
        if (first == null || first.withdrawal() != withdrawal) {
            return;
        }
        queuedBytes -= queue.remove().bytes();
        if (committedEvents == deliveredEvents) {
            committedEvents = ++deliveredEvents;
        }
        skipTo(first.resumeAfter());
        notifyAll();
    }

    /** A rollback or retention error is thrown once, and moves the position. Other errors are final. */
    private SluiceException takeError() {
        SluiceException taken = error;
        if (taken instanceof RollbackException rollback) {
            generation = new Object();
            if (committed != null && !rollback.position().isAfter(committed)) {
                committedEvents = deliveredEvents; // all uncommitted events are gone
            }
            skipTo(rollback.position());
            error = null;
        } else if (taken instanceof RetentionException retention) {
            skipTo(retention.position());
            error = null;
        }
        return taken;
    }

    synchronized void commit(Batch batch) {
        if (batch.generation == generation && batch.delivered > committedEvents) {
            committedEvents = batch.delivered;
            committed = committedEvents == deliveredEvents ? delivered : batch.position();
        }
    }

    synchronized Commit lastCommit() {
        return new Commit(committed, committedEvents);
    }

    synchronized boolean hasEnded() {
        return hasEnd && queue.isEmpty();
    }

    /** Adds the events of a frame. {@code position} is the frame's position, or null if that is no progress. */
    synchronized void add(List<StoredEvent> events, Position position, boolean isEnd) {
        long now = System.nanoTime();
        for (StoredEvent event : events) {
            queue.add(new Entry(event, null, event.position(), now));
            queuedBytes += event.bytes.size();
        }
        if (position != null && queue.isEmpty()) {
            skipTo(position);
        } else if (position != null) {
            Entry last = queue.removeLast();
            queue.add(new Entry(last.event(), last.withdrawal(), position, last.arrivedAt()));
        }
        hasEnd = isEnd;
        notifyAll();
    }

    private void skipTo(Position position) {
        delivered = position;
        if (committedEvents == deliveredEvents) {
            committed = position;
        }
    }

    /**
     * Drops the read-ahead, and returns the position after which a new connection starts, or null. A node ignores Acks
     * from before that position, so the read-ahead could not be committed. If no position was delivered yet, the first
     * event stays, because only that event shows where the subscription began.
     */
    synchronized Position rewind() {
        while (queue.size() > (delivered == null ? 1 : 0)) {
            queuedBytes -= queue.removeLast().bytes();
            hasEnd = false;
        }
        return queue.isEmpty() ? delivered : queue.peek().resumeAfter();
    }

    /** Forgets all events and positions, because the consumer now reads another share. */
    synchronized void reset() {
        queue.clear();
        queuedBytes = 0;
        generation = new Object();
        committedEvents = deliveredEvents;
        skipTo(null);
    }

    /** Waits up to one tick for room, and returns whether there is some. */
    synchronized boolean awaitRoom() throws InterruptedException {
        if (queuedBytes >= READ_AHEAD_BYTES) {
            wait(AwakeClock.TICK_MS);
        }
        return queuedBytes < READ_AHEAD_BYTES;
    }

    /** Queues an error after the events. */
    synchronized void fail(SluiceException e) {
        error = e;
        notifyAll();
    }

    /** Returns whether a new connection has nothing to fetch: after the end, or until poll() has thrown the error. */
    synchronized boolean isBlocked() {
        return hasEnd || error != null;
    }

    /** Ends the delivery of events. Commits remain possible. */
    synchronized void close() {
        isClosed = true;
        notifyAll();
    }
}
