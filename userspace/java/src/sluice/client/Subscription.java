package sluice.client;

import com.google.protobuf.ByteString;
import com.google.protobuf.UnsafeByteOperations;
import java.io.IOException;
import java.net.ProtocolException;
import java.net.SocketTimeoutException;
import java.util.ArrayList;
import java.util.List;
import sluice.client.errors.RetentionException;
import sluice.client.errors.RollbackException;
import sluice.client.errors.SluiceException;
import sluice.client.internal.Connection;
import sluice.client.internal.Fields;
import sluice.client.internal.Finder;
import sluice.client.internal.Log;
import sluice.client.internal.WireProto;
import sluice.client.internal.WireProto.Ack;
import sluice.client.internal.WireProto.ClientFrame;
import sluice.client.internal.WireProto.ErrorCode;
import sluice.client.internal.WireProto.Events;
import sluice.client.internal.WireProto.ServerFrame;
import sluice.client.internal.WireProto.Subscribe;

/** One Subscribe request on one connection: decodes its frames, and sends the Fetcher's Acks. One thread uses it. */
final class Subscription {
    private static final int HEARTBEAT_MS = 3000;
    private static final long PROBE_NS = 2_000_000_000L;
    // No log reaches this position, so a node ignores its Ack.
    private static final String PROBE_POSITION = "1-9223372036854775807-0";

    /** An Events frame. {@code header} has all fields except the events. */
    record Frame(Events header, List<StoredEvent> events, Position position) {
        static Frame parse(byte[] bytes) throws IOException {
            List<ByteString> bodies =
                Fields.get(UnsafeByteOperations.unsafeWrap(bytes), ServerFrame.EVENTS_FIELD_NUMBER);
            if (bodies.isEmpty() && !Connection.parse(bytes).hasEvents()) {
                throw new ProtocolException("the node sent an unexpected frame");
            }
            ByteString body = ByteString.copyFrom(bodies);
            Events header = Events.parseFrom(Fields.without(body, Events.EVENTS_FIELD_NUMBER));
            List<StoredEvent> events = new ArrayList<>();
            ByteString shares = header.getEventShares();
            for (ByteString event : Fields.get(body, Events.EVENTS_FIELD_NUMBER)) {
                int share = events.size() < shares.size() ? Byte.toUnsignedInt(shares.byteAt(events.size())) : -1;
                events.add(new StoredEvent(event, header.getEpoch(), share));
            }
            return new Frame(header, events, Position.fromWire(header.getPosition(), header.getEpoch()));
        }
    }

    private final Connection connection;
    private final Subscribe request;
    // The program has all events up to here. A node resends some if another program has used the name meanwhile.
    private final Position seen;
    private Position received; // null before the first frame
    private Position acked = Position.START;
    private long ackedAt = System.nanoTime();
    private boolean hasSkipped;
    private boolean hasDrained = true; // since the previous heartbeat

    /** Sends the request. {@code after} replaces the request's start, unless it is null. */
    Subscription(Connection connection, Subscribe.Builder request, Position after) throws IOException {
        if (after != null) {
            // A node's warning about a position without an epoch is lost with a name, so assume the earliest epoch.
            long epoch = after.readEpoch() == 0 && !request.getName().isEmpty() ? after.epoch() : after.readEpoch();
            request.clearFromTimeNs().setFromFirst(after.index() == 0)
                .setAfter(after.index() == 0 ? "" : after.ingestionId()).setAfterEpoch(epoch);
        }
        this.connection = connection;
        this.request = request.setHeartbeatMs(HEARTBEAT_MS).build();
        seen = after == null ? Position.START : after;
        connection.write(ClientFrame.newBuilder().setSubscribe(this.request).build());
    }

    /** Returns the next frame, or null after a heartbeat or a tick of silence. */
    Frame read(Finder finder) throws IOException {
        hasDrained = hasDrained || connection.isDrained();
        byte[] bytes = connection.read();
        if (bytes == null) {
            if (connection.silentMs() >= Connection.SILENCE_MS) {
                throw new SocketTimeoutException("the node is silent");
            }
            return null;
        }
        Frame frame = Frame.parse(bytes);
        if (frame.header().hasHeartbeat()) {
            finder.onHeartbeat(connection.address(), frame.header().getHeartbeat(), !hasDrained);
            hasDrained = false;
            return null;
        }
        if (!frame.header().getWarning().isEmpty()) {
            Log.warn(frame.header().getWarning());
        }
        checkCatchUp(frame);
        received = frame.position();
        return frame;
    }

    /** A node verifies {@code seen} only at the start, so a failover before that position needs a new request. */
    private void checkCatchUp(Frame frame) throws IOException {
        boolean isBehind = !request.getName().isEmpty() && seen.isAfter(received == null ? Position.START : received);
        long verifiedEpoch = connection.welcome().getEpoch();
        if (isBehind && verifiedEpoch != 0 && frame.header().getEpoch() > verifiedEpoch) {
            throw new IOException("the cluster has failed over");
        }
    }

    /** Passes on the part of a frame that is new to the program. */
    void deliver(Frame frame, Inbox inbox) {
        if (frame.header().hasWithdrawn()) {
            inbox.addWithdrawal(Withdrawal.fromWire(frame.header().getWithdrawn()),
                seen.isAfter(frame.position()) ? seen : frame.position());
            return;
        }
        boolean isBeforeStartTime = frame.position().index() == 0 && request.getFromTimeNs() != 0;
        if (frame.events().removeIf(event -> !event.position().isAfter(seen)) && !hasSkipped) {
            hasSkipped = true;
            Log.warn("the subscription '" + request.getName() + "' is behind this consumer, which skips the events "
                + "up to " + seen + "; to process events again, stop the consumer, seek, and start it without after()");
        }
        inbox.add(frame.events(), isBeforeStartTime || seen.isAfter(frame.position()) ? null : frame.position(),
            frame.header().getEnd());
    }

    /** Returns whether the position is before the start of this connection, so that the node would ignore its Ack. */
    boolean startsAfter(Position position) {
        return seen.isAfter(position);
    }

    /** Sends an Ack if the node would accept it. Returns whether the position is acknowledged now. */
    boolean acknowledge(Position position) throws IOException {
        if (request.getName().isEmpty() || position == null || received == null || startsAfter(position)
            || position.isAfter(received)) {
            return false;
        }
        if (position.isAfter(acked)) {
            sendAck(position.ingestionId());
            acked = position;
        }
        return true;
    }

    /** Sends a no-op Ack now and then. While the inbox is full, only a write reveals a closed connection. */
    void probe() throws IOException {
        if (!request.getName().isEmpty() && received != null && System.nanoTime() - ackedAt >= PROBE_NS) {
            sendAck(PROBE_POSITION);
        }
    }

    private void sendAck(String ingestionId) throws IOException {
        connection.write(ClientFrame.newBuilder().setAck(Ack.newBuilder().setPosition(ingestionId)).build());
        ackedAt = System.nanoTime();
    }

    /** Converts ERROR_TAKEN_BACK or ERROR_LOG_BEGINS_LATER. */
    SluiceException toGap(WireProto.Error error) throws ProtocolException {
        long epoch = (received == null ? seen : received).readEpoch();
        if (error.getCode() == ErrorCode.ERROR_TAKEN_BACK) { // keeps the epoch: the remaining events may be in doubt
            return new RollbackException(error.getMessage(), Position.fromWire(error.getPosition(), epoch));
        }
        Position next = Position.fromWire(error.getPosition(), Math.max(epoch, connection.welcome().getEpoch()));
        return new RetentionException(error.getMessage(), seen.isAfter(next) ? seen : next);
    }
}
