package sluice.client;

import java.net.ProtocolException;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import sluice.client.errors.ConfigException;

/**
 * A place in the log, like an offset in Kafka. Store {@link #toString()}, and restore it with {@link #parse}.
 *
 * @param epoch the epoch in which the record was written
 * @param index the record's index
 * @param slot the place in the record
 * @param readEpoch the epoch in which the position was read, which lets a node detect every rollback; 0 if unknown
 */
public record Position(long epoch, long index, int slot, long readEpoch) implements java.io.Serializable {
    /** The position before the first event of the log. */
    public static final Position START = new Position(0, 0, 0, 0);

    private static final Pattern SYNTAX = Pattern.compile("(\\d{1,19})-(\\d{1,19})-(\\d{1,9})(?:@(\\d{1,19}))?");

    /** Parses a text such as {@code 1-42-7@2}, or throws a {@link ConfigException}. */
    public static Position parse(String text) {
        Matcher parts = SYNTAX.matcher(text);
        if (!parts.matches()) {
            throw new ConfigException("'" + text + "' is not a position such as 1-42-7@2");
        }
        return new Position(Long.parseUnsignedLong(parts.group(1)), Long.parseUnsignedLong(parts.group(2)),
            Integer.parseInt(parts.group(3)), parts.group(4) == null ? 0 : Long.parseUnsignedLong(parts.group(4)));
    }

    /** Parses a position from a frame, where an empty text means the start of the log. */
    static Position fromWire(String text, long readEpoch) throws ProtocolException {
        if (text.isEmpty()) {
            return START;
        }
        try {
            Position place = parse(text);
            return new Position(place.epoch, place.index, place.slot, readEpoch);
        } catch (ConfigException e) {
            throw new ProtocolException(e.getMessage());
        }
    }

    /** Returns whether this position is later in the log than another position. */
    public boolean isAfter(Position other) {
        return index > other.index || index == other.index && slot > other.slot;
    }

    /** Returns the text without the read epoch, such as {@code 1-42-7}. Queries identify events by this text. */
    public String ingestionId() {
        return Long.toUnsignedString(epoch) + "-" + Long.toUnsignedString(index) + "-" + slot;
    }

    @Override
    public String toString() {
        return readEpoch == 0 ? ingestionId() : ingestionId() + "@" + Long.toUnsignedString(readEpoch);
    }
}
