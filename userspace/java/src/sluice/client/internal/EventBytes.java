package sluice.client.internal;

import com.google.protobuf.ByteString;
import com.google.protobuf.InvalidProtocolBufferException;
import com.google.protobuf.UnsafeByteOperations;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.security.MessageDigest;
import java.security.NoSuchAlgorithmException;
import java.security.SecureRandom;
import java.util.Base64;
import java.util.stream.Stream;

/** Operations on serialized events. */
public final class EventBytes {
    private static final int RANDOM_ID_BYTES = 15;
    private static final SecureRandom RANDOM = new SecureRandom();
    private static final ByteBuffer RANDOM_POOL = ByteBuffer.allocate(64 * RANDOM_ID_BYTES).limit(0);

    private EventBytes() { }

    /** Returns 120 random bits as 20 printable characters. The bits are fetched in bulk, to save system calls. */
    public static ByteString randomId() {
        byte[] id = new byte[RANDOM_ID_BYTES];
        synchronized (RANDOM_POOL) {
            if (!RANDOM_POOL.hasRemaining()) {
                RANDOM.nextBytes(RANDOM_POOL.clear().array());
            }
            RANDOM_POOL.get(id);
        }
        return UnsafeByteOperations.unsafeWrap(Base64.getEncoder().encode(id));
    }

    /** A trade with a trade id gets the same id whenever it is sent. Other events may be equal by chance. */
    public static ByteString makeId(EventProto.Event event) {
        if (Stream.of(event.getTrade().getTradeId(), event.getTrade().getCancels()).allMatch(
            id -> id.isEmpty() || id.equals("0"))) {
            return randomId();
        }
        try {
            byte[] digest = MessageDigest.getInstance("SHA-256").digest(event.toByteArray());
            return ByteString.copyFrom(Base64.getEncoder().encode(digest), 0, RANDOM_ID_BYTES / 3 * 4);
        } catch (NoSuchAlgorithmException e) {
            throw new AssertionError("every JVM has SHA-256", e);
        }
    }

    /** Copies an event, and appends an id if it has none. */
    public static byte[] withId(byte[] event) {
        ByteString bytes = UnsafeByteOperations.unsafeWrap(event);
        try {
            if (Fields.get(bytes, EventProto.Event.ID_FIELD_NUMBER).isEmpty()) {
                ByteString id = makeId(parseStored(bytes));
                bytes = bytes.concat(EventProto.Event.newBuilder().setId(id).build().toByteString());
            }
        } catch (IOException expected) {
            // The node refuses a malformed event, and gives the reason.
        }
        return bytes.toByteArray();
    }

    /**
     * Parses an event from the log. Early releases stored producers' own data under the field numbers that now mean
     * extra, bar, cancels and corrects. The result leaves out such data, so that it cannot be misread.
     */
    public static EventProto.Event parseStored(ByteString bytes) throws IOException {
        try {
            EventProto.Event event = EventProto.Event.parseFrom(bytes);
            if ((!event.hasBar() || event.getType() == EventProto.EventType.BAR)
                && !hasOwnFields(event.getTrade(), event.getEnrichment())) {
                return event;
            }
        } catch (InvalidProtocolBufferException expected) {
            // The affected fields are parsed separately below.
        }
        ByteString rest = Fields.without(bytes, EventProto.Event.BAR_FIELD_NUMBER);
        rest = Fields.without(rest, EventProto.Event.EXTRA_FIELD_NUMBER);
        rest = Fields.without(rest, EventProto.Event.TRADE_FIELD_NUMBER);
        EventProto.Event.Builder event = EventProto.Event.newBuilder().mergeFrom(rest);
        if (!trade(bytes).isEmpty()) {
            event.setTrade(parseTrade(trade(bytes), event.getEnrichment()));
        }
        try {
            for (ByteString extra : Fields.get(bytes, EventProto.Event.EXTRA_FIELD_NUMBER)) {
                event.setExtra(EventProto.Extra.parseFrom(extra));
            }
        } catch (InvalidProtocolBufferException e) {
            event.clearExtra();
        }
        return event.build();
    }

    private static ByteString trade(ByteString event) throws IOException {
        return ByteString.copyFrom(Fields.get(event, EventProto.Event.TRADE_FIELD_NUMBER));
    }

    private static EventProto.Trade parseTrade(ByteString bytes, EventProto.Enrichment enrichment) throws IOException {
        try {
            EventProto.Trade trade = EventProto.Trade.parseFrom(bytes);
            if (!hasOwnFields(trade, enrichment)) {
                return trade;
            }
        } catch (InvalidProtocolBufferException expected) {
            // The producer's own data is not UTF-8.
        }
        ByteString rest = Fields.without(bytes, EventProto.Trade.CANCELS_FIELD_NUMBER);
        return EventProto.Trade.parseFrom(Fields.without(rest, EventProto.Trade.CORRECTS_FIELD_NUMBER));
    }

    private static boolean hasOwnFields(EventProto.Trade trade, EventProto.Enrichment enrichment) {
        String id = trade.getCancels() + trade.getCorrects();
        return enrichment.getOwnTradeFields() || !trade.getCancels().isEmpty() && !trade.getCorrects().isEmpty()
            || !id.isEmpty() && !Values.isTradeId(id);
    }
}
