package sluice.client;

import java.util.Map;
import java.util.WeakHashMap;
import sluice.client.errors.AuthException;
import sluice.client.errors.ClosedException;
import sluice.client.errors.DataException;
import sluice.client.errors.RefusedException;
import sluice.client.errors.SluiceException;
import sluice.client.errors.UnavailableException;
import sluice.client.errors.WindowFullException;
import sluice.client.internal.AwakeClock;
import sluice.client.internal.Log;

/**
 * Remembers failed events until flush() or close() reports them. A failure is also kept for the thread that sent the
 * event, so that another thread's flush() cannot hide it. Thread-safe.
 */
final class Failures {
    private static final long LOG_INTERVAL_NS = 10 * AwakeClock.SECOND;

    private final Map<Thread, SluiceException> byCaller = new WeakHashMap<>();
    private SluiceException first;
    private long count;
    private SluiceException unlogged;
    private long loggedAt = System.nanoTime() - LOG_INTERVAL_NS;

    synchronized void add(Thread caller, SluiceException failure) {
        byCaller.putIfAbsent(caller, failure);
        first = first == null ? failure : first;
        unlogged = failure;
        count++;
    }

    /** Returns the number of failures that were not reported yet. */
    synchronized long count() {
        return count;
    }

    /** Logs new failures at a limited rate, for programs that neither flush nor look at their futures. */
    void log() {
        String message;
        synchronized (this) {
            if (unlogged == null || System.nanoTime() - loggedAt < LOG_INTERVAL_NS) {
                return;
            }
            message = unlogged.getMessage() + "; failures since the last flush: " + count;
            unlogged = null;
            loggedAt = System.nanoTime();
        }
        Log.warn(message);
    }

    /** Throws the first failure that was not reported yet. */
    synchronized void report() {
        SluiceException own = byCaller.remove(Thread.currentThread());
        SluiceException failure = first == null ? own : first;
        first = null;
        unlogged = null;
        count = 0;
        if (failure != null) {
            throw copy(failure);
        }
    }

    /**
     * Returns an equal exception with the caller's stack trace. The program may be throwing the original from a
     * try-with-resources block, which fails with an IllegalArgumentException if close() throws the same object.
     */
    private static SluiceException copy(SluiceException e) {
        if (e instanceof RefusedException refused) {
            return new RefusedException(refused.reason(), refused.detail(), e.mayBeStored());
        } else if (e instanceof AuthException) {
            return new AuthException(e.getMessage(), e.mayBeStored());
        } else if (e instanceof DataException) {
            return new DataException(e.getMessage(), e.mayBeStored());
        } else if (e instanceof ClosedException) {
            return new ClosedException(e.getMessage(), e.mayBeStored());
        } else if (e instanceof WindowFullException) {
            return new WindowFullException(e.getMessage());
        }
        return new UnavailableException(e.getMessage(), e.mayBeStored());
    }
}
