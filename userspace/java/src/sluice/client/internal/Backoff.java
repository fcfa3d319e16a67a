package sluice.client.internal;

import java.util.concurrent.ThreadLocalRandom;

/** Exponential back-off with jitter, from 20 ms to 2 seconds. Not thread-safe. */
public final class Backoff {
    private long limitMs;

    public long nextMs() {
        limitMs = Math.min(Math.max(2 * limitMs, 20), 2000);
        return ThreadLocalRandom.current().nextLong(limitMs / 2, limitMs);
    }

    public void reset() {
        limitMs = 0;
    }
}
