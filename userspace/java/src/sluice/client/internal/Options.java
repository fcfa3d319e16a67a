package sluice.client.internal;

import java.time.Duration;
import java.util.concurrent.TimeUnit;
import sluice.client.errors.ConfigException;

/** Checks the arguments of builders. */
public final class Options {
    private Options() { }

    public static int range(String name, int value, int min, int max) {
        if (value < min || value > max) {
            throw new ConfigException(name + " must be between " + min + " and " + max + ", but is " + value);
        }
        return value;
    }

    public static int positive(String name, int value) {
        return range(name, value, 1, Integer.MAX_VALUE);
    }

    /** Converts a duration to nanoseconds. Durations above 292 years become Long.MAX_VALUE. */
    public static long nanos(String name, Duration duration) {
        if (duration.isNegative()) {
            throw new ConfigException(name + " must not be negative");
        }
        return TimeUnit.NANOSECONDS.convert(duration);
    }
}
