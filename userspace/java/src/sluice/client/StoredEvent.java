package sluice.client;

import com.google.protobuf.ByteString;
import java.io.IOException;
import java.net.ProtocolException;
import java.time.Instant;
import java.util.OptionalInt;
import sluice.client.internal.EventBytes;
import sluice.client.internal.EventProto;
import sluice.client.internal.Values;

/** An event from the log, with the data that Sluice has added. */
public final class StoredEvent {
    /** The trading session at the time of an event. */
    public enum Session { UNSPECIFIED, CLOSED, PRE_MARKET, REGULAR, POST_MARKET }

    final ByteString bytes;

    private final Event event;
    private final EventProto.Enrichment enrichment;
    private final Position position;
    private final int share;

    StoredEvent(ByteString bytes, long readEpoch, int share) throws IOException {
        EventProto.Event message = EventBytes.parseStored(bytes);
        this.bytes = bytes;
        this.share = share;
        event = Event.of(message.toBuilder().clearEnrichment().build());
        enrichment = message.getEnrichment();
        position = Position.fromWire(enrichment.getIngestionId(), readEpoch);
        if (position.index() == 0) {
            throw new ProtocolException("the node sent an event without a position");
        }
    }

    /** Returns the event as it was sent. Test for its class with {@code instanceof}, for example {@link Trade}. */
    public Event event() {
        return event;
    }

    /** Returns the event's position in the log. */
    public Position position() {
        return position;
    }

    /** Returns the event's share, or -1 if the consumer is no member of a group. */
    public int share() {
        return share;
    }

    /** Returns when a node received the event. */
    public Instant receiveTime() {
        return Values.instant(enrichment.getReceiveTimeNs());
    }

    /** Returns when the event entered the log. This time never decreases from one event to the next. */
    public Instant recordTime() {
        return Values.instant(enrichment.getRecordTimeNs());
    }

    /** Returns the id of the node that received the event. */
    public int node() {
        return enrichment.getNode();
    }

    /** Returns the region of the node that received the event. */
    public int region() {
        return enrichment.getRegion();
    }

    /** Returns the trading session. */
    public Session session() {
        return switch (enrichment.getSession()) {
            case SESSION_UNSPECIFIED, UNRECOGNIZED -> Session.UNSPECIFIED;
            default -> Session.valueOf(enrichment.getSession().name());
        };
    }

    /** Returns the risk score from 0 to 100, if the consumer's pattern asks for it. */
    public OptionalInt riskScore() {
        return enrichment.hasRisk() ? OptionalInt.of(enrichment.getRisk().getScore()) : OptionalInt.empty();
    }

    /** Returns the serialized {@code sluice.v1.Event} as the node sent it, with your own fields and the enrichment. */
    public byte[] toByteArray() {
        return bytes.toByteArray();
    }

    @Override
    public String toString() {
        return position + " " + event;
    }
}
