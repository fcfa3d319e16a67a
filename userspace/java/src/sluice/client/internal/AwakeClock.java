package sluice.client.internal;

import java.util.function.LongSupplier;

/**
 * A clock in nanoseconds that leaves out pauses of this process, such as a garbage collection or SIGSTOP. A pause then
 * does not look like a silent node. The owner must read the clock several times a second. Not thread-safe.
 */
public final class AwakeClock implements LongSupplier {
    public static final long MS = 1_000_000;
    public static final long SECOND = 1000 * MS;
    public static final int TICK_MS = 100;

    private final LongSupplier source;
    private long last;
    private long now;

    public AwakeClock(LongSupplier source) {
        this.source = source;
        last = source.getAsLong();
    }

    @Override
    public long getAsLong() {
        long time = source.getAsLong();
        now += Math.min(time - last, SECOND);
        last = time;
        return now;
    }
}
