package sluice.client.internal;

import java.math.BigDecimal;
import java.math.BigInteger;
import java.nio.charset.StandardCharsets;
import java.time.Instant;
import java.util.Optional;
import java.util.regex.Pattern;
import java.util.stream.Stream;
import sluice.client.errors.DataException;

/** Converts between Java's values and protobuf's. A value that does not fit exactly is a DataException. */
public final class Values {
    private static final int SCALE_MAX = 18;
    private static final int DIGITS_MAX = 20;
    private static final int TRADE_ID_BYTES_MAX = 64;
    private static final Pattern OBJECT_START = Pattern.compile("[ \t\r\n]*\\{");
    private static final long NS_PER_S = 1_000_000_000;
    private static final Instant TIME_MAX = instant(-1);

    /** Decimals as integers with a common scale. */
    public record Scaled(int scale, long[] units) { }

    private Values() { }

    /** Returns a builder's value, which is null if it was never set. An optional value then becomes zero. */
    public static BigDecimal given(String field, BigDecimal value, boolean isRequired) {
        if (value == null && isRequired) {
            throw new DataException("the event has no " + field, false);
        }
        return value == null ? BigDecimal.ZERO : value;
    }

    /** Converts prices to signed 64-bit integers. */
    public static Scaled prices(BigDecimal... values) {
        return scale("price", values);
    }

    /** Converts sizes to integers. The field is unsigned, but a node refuses a size from 2^63 on. */
    public static Scaled sizes(BigDecimal... values) {
        for (BigDecimal value : values) {
            if (value.signum() < 0) {
                throw new DataException("the size " + value + " is negative", false);
            }
        }
        return scale("size", values);
    }

    /** Keeps trailing zeros if they fit, so that a consumer gets an equal BigDecimal. */
    private static Scaled scale(String what, BigDecimal[] values) {
        Scaled scaled = tryScale(values);
        if (scaled == null) {
            scaled = tryScale(Stream.of(values).map(BigDecimal::stripTrailingZeros).toArray(BigDecimal[]::new));
        }
        if (scaled == null) {
            String subject = values.length == 1 ? what + " " + values[0] : "event's " + what + "s at a common scale";
            throw new DataException("cannot store the " + subject + ": the limits are 18 decimals and 63 bits", false);
        }
        return scaled;
    }

    private static Scaled tryScale(BigDecimal[] values) {
        int scale = 0;
        for (BigDecimal value : values) {
            if (value.scale() > SCALE_MAX || value.scale() < -DIGITS_MAX) {
                return null;
            }
            scale = Math.max(scale, value.scale());
        }
        long[] units = new long[values.length];
        for (int i = 0; i < values.length; i++) {
            BigInteger unscaled = values[i].setScale(scale).unscaledValue();
            if (unscaled.bitLength() >= Long.SIZE) {
                return null;
            }
            units[i] = unscaled.longValue();
        }
        return new Scaled(scale, units);
    }

    public static BigDecimal size(long unsigned, int scale) {
        return unsigned >= 0 ? BigDecimal.valueOf(unsigned, scale)
            : new BigDecimal(new BigInteger(Long.toUnsignedString(unsigned)), scale);
    }

    /** Converts a time to unsigned nanoseconds since 1970. */
    public static long nanos(Instant time) {
        if (time.isBefore(Instant.EPOCH) || time.isAfter(TIME_MAX)) {
            throw new DataException("the time " + time + " is not between 1970 and " + TIME_MAX, false);
        }
        return time.getEpochSecond() * NS_PER_S + time.getNano();
    }

    public static Instant instant(long nanos) {
        return Instant.ofEpochSecond(Long.divideUnsigned(nanos, NS_PER_S), Long.remainderUnsigned(nanos, NS_PER_S));
    }

    public static long venueNanos(Instant time) {
        if (time.equals(Instant.EPOCH)) {
            throw new DataException("the venueTime " + time + " would be read as missing; leave it unset", false);
        }
        return nanos(time);
    }

    public static Optional<Instant> optionalInstant(long nanos) {
        return nanos == 0 ? Optional.empty() : Optional.of(instant(nanos));
    }

    /** A node takes an invalid trade id for the producer's own data, and would count the event as an ordinary trade. */
    public static String amendedId(String field, String id) {
        if (!isTradeId(text(id))) {
            throw new DataException(field + " must be a trade id of 1 to 64 bytes without NUL", false);
        }
        return id;
    }

    static boolean isTradeId(String id) {
        return !id.isEmpty() && id.indexOf(0) < 0 && id.getBytes(StandardCharsets.UTF_8).length <= TRADE_ID_BYTES_MAX;
    }

    /** A node takes text that does not begin like JSON for the producer's own data, and would hide it from readers. */
    public static String jsonObject(String json) {
        if (!OBJECT_START.matcher(json).lookingAt()) {
            throw new DataException("extraJson must be a JSON object", false);
        }
        return text(json).stripLeading();
    }

    /** Rejects lone surrogates. Protobuf would encode them as '?', which could make different ids equal. */
    public static String text(String text) {
        int at = 0;
        while (at < text.length()) {
            int point = text.codePointAt(at);
            if (point >= Character.MIN_SURROGATE && point <= Character.MAX_SURROGATE) {
                throw new DataException("the text '" + text + "' has a lone surrogate at index " + at, false);
            }
            at += Character.charCount(point);
        }
        return text;
    }
}
