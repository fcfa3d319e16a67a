package sluice.client;

import com.google.protobuf.ByteString;
import java.time.Instant;
import java.util.Map;
import java.util.Objects;
import sluice.client.errors.DataException;
import sluice.client.internal.EventBytes;
import sluice.client.internal.EventProto;
import sluice.client.internal.Ids;
import sluice.client.internal.Values;

/**
 * An immutable event: a {@link Trade}, {@link Quote}, {@link OrderBook}, {@link Bar} or {@link CustomEvent}. An event
 * without such details, for example one that has only {@link #extraJson()}, has this base class.
 *
 * <p>As in protobuf, a missing text is empty, and a missing number is zero. The id and the time are fixed when the
 * event is built, so the cluster stores the event once, however often you send it.
 */
public class Event {
    final EventProto.Event message;

    Event(EventProto.Event message) {
        this.message = message;
    }

    static Event of(EventProto.Event message) {
        return switch (message.getDetailCase()) {
            case TRADE -> new Trade(message);
            case QUOTE -> new Quote(message);
            case ORDERBOOK -> new OrderBook(message);
            case BAR -> new Bar(message);
            case CUSTOM -> new CustomEvent(message, null);
            default -> new Event(message);
        };
    }

    /** Returns the number of the event's type, as in {@code sluice.v1.EventType}. */
    public int type() {
        return message.getTypeValue();
    }

    /** Returns the name of the feed or program that produced the event. */
    public String source() {
        return message.getSource();
    }

    /** Returns the id as {@link Builder#id(String)} takes it: plain text if possible, or else with {@code hex:}. */
    public String id() {
        return Ids.format(message.getId());
    }

    /** Returns the id's bytes. */
    public byte[] idBytes() {
        return message.getId().toByteArray();
    }

    /** Returns when the event happened. */
    public Instant time() {
        return Values.instant(message.getTimestampNs());
    }

    /** Returns the instrument's symbol. */
    public String symbol() {
        return message.getSymbol();
    }

    /** Returns the attributes as an unmodifiable map. */
    public Map<String, String> attributes() {
        return message.getAttributesMap();
    }

    /** Returns the W3C trace context in 25 bytes, or no bytes. */
    public byte[] traceparent() {
        return message.getTraceparent().toByteArray();
    }

    /** Returns the JSON object with the fields that Sluice does not know. */
    public String extraJson() {
        return message.getExtra().getJson();
    }

    /** Returns the serialized {@code sluice.v1.Event}. */
    public byte[] toByteArray() {
        return message.toByteArray();
    }

    @Override
    public boolean equals(Object other) {
        return other instanceof Event event && message.equals(event.message);
    }

    @Override
    public int hashCode() {
        return message.hashCode();
    }

    @Override
    public String toString() {
        return message.toString().replaceAll("\\n *", " ").strip();
    }

    /**
     * The fields that all events have. A builder throws a {@link DataException} for a value that cannot be stored
     * exactly.
     *
     * @param <B> the concrete builder
     */
    public abstract static class Builder<B extends Builder<B>> {
        final EventProto.Event.Builder message = EventProto.Event.newBuilder();

        private ByteString id = ByteString.EMPTY;
        private Instant time;

        Builder(int type, String source, String symbol) {
            message.setTypeValue(type).setSource(Values.text(source)).setSymbol(Values.text(symbol));
        }

        /**
         * Sets the id, which must be unique within the source. By default, each built event gets a random id, but
         * a trade with a trade id and a time gets one from its contents. The prefixes {@code hex:}, {@code base64:}
         * and {@code text:} select an encoding, and are not part of the id.
         */
        public B id(String value) {
            return setId(Ids.parse(value));
        }

        /** Sets a binary id. */
        public B id(byte[] value) {
            return setId(ByteString.copyFrom(value));
        }

        private B setId(ByteString value) {
            if (value.isEmpty()) {
                throw new DataException("the id is empty; leave it unset to get a random id", false);
            }
            id = value;
            return self();
        }

        /** Sets when the event happened. The default is the time of {@code build()}. */
        public B time(Instant value) {
            time = Objects.requireNonNull(value);
            return self();
        }

        /** Adds an attribute. */
        public B attribute(String key, String value) {
            message.putAttributes(Values.text(key), Values.text(value));
            return self();
        }

        /** Sets the W3C trace context: 16 bytes of trace id, 8 bytes of parent id, and 1 byte of flags. */
        public B traceparent(byte[] value) {
            message.setTraceparent(ByteString.copyFrom(value));
            return self();
        }

        /** Sets a JSON object with further fields. */
        public B extraJson(String value) {
            message.setExtra(EventProto.Extra.newBuilder().setJson(Values.jsonObject(value)));
            return self();
        }

        EventProto.Event finish() {
            message.setId(id).setTimestampNs(Values.nanos(time == null ? Instant.now() : time));
            if (id.isEmpty()) {
                message.setId(time == null ? EventBytes.randomId() : EventBytes.makeId(message.build()));
            }
            return message.build();
        }

        @SuppressWarnings("unchecked")
        private B self() {
            return (B) this;
        }
    }
}
