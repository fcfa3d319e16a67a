package sluice.client;

import java.io.IOException;
import java.net.ProtocolException;
import java.util.ArrayDeque;
import java.util.ArrayList;
import java.util.Comparator;
import java.util.EnumSet;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.PriorityQueue;
import java.util.Queue;
import java.util.Set;
import sluice.client.errors.AuthException;
import sluice.client.errors.DataException;
import sluice.client.errors.RefusedException;
import sluice.client.errors.SluiceException;
import sluice.client.errors.UnavailableException;
import sluice.client.internal.AwakeClock;
import sluice.client.internal.Backoff;
import sluice.client.internal.Log;
import sluice.client.internal.NodeError;
import sluice.client.internal.WireProto;
import sluice.client.internal.WireProto.Reason;
import sluice.client.internal.WireProto.Welcome;

/**
 * Decides which events a producer sends next, and settles them by their receipts. It has no threads, clock or I/O:
 * the Outbox calls it under a lock, and passes the time in nanoseconds.
 *
 * <p>Each unsettled event is in exactly one of {@code fresh}, {@code retries} and {@code flights}. All retries are
 * older than all fresh events, and are sent first. After a transient refusal, the batcher is <i>probing</i>: it sends
 * one batch at a time, with back-off, until a batch needs no retry.
 */
final class Batcher {
    static final long NEVER = Long.MAX_VALUE;

    // With this many batches in flight, a partial batch waits until LINGER_NS after the previous batch.
    private static final int EAGER_BATCHES = 2;
    private static final long LINGER_NS = AwakeClock.MS;
    private static final long RECEIPT_NS = 40 * AwakeClock.SECOND;
    private static final Set<Reason> TRANSIENT = EnumSet.of(Reason.OVERLOADED, Reason.DISK_FULL, Reason.STOPPING,
        Reason.STAGE_TIMEOUT, Reason.NOT_LEADER, Reason.REGION_UNREACHABLE, Reason.PAUSED, Reason.SENDER_RATE_LIMITED,
        Reason.UPGRADE_UNFINISHED, Reason.ARCHIVE_UNREADABLE);
    // The refusals of an isolated node, and how long to stay with that node. The refused events may be stored.
    private static final Map<Reason, Long> ISOLATED_NS =
        Map.of(Reason.NOT_LEADER, AwakeClock.SECOND, Reason.REGION_UNREACHABLE, 5 * AwakeClock.SECOND);

    private final int flightsMax;
    private final Queue<Pending> fresh = new ArrayDeque<>();
    private final Queue<Pending> retries = new PriorityQueue<>(Comparator.comparingLong(event -> event.sequence));
    private final Map<Long, Flight> flights = new LinkedHashMap<>();
    private final Backoff backoff = new Backoff();
    private Welcome node;
    private int batchBytesMax;
    private long requests;
    private long lingerUntil;
    private boolean isProbing;
    private long probeAt;
    private long isolatedSince = NEVER;
    private Exception obstacle; // why events are delayed, or null

    Batcher(int flightsMax) {
        this.flightsMax = flightsMax;
    }

    void add(Pending event) {
        fresh.add(event);
    }

    void onConnected(Welcome welcome) {
        assert flights.isEmpty();
        node = welcome;
        batchBytesMax = eventBytesMax();
        if (NodeError.isAuth(obstacle)) {
            obstacle = null;
        }
    }

    /** Queues the events in flight again, after a connection has ended or could not be opened. */
    void onDisconnected(Exception cause) {
        obstacle = cause;
        for (Flight flight : flights.values()) {
            for (Pending event : flight.events()) {
                event.isInFlight = false;
                event.mayBeStored = true;
                retries.add(event);
            }
        }
        flights.clear();
        dropExpired();
    }

    /** Returns when next() may be called, or NEVER if that depends on another event or a receipt. */
    long dueAt() {
        if (fresh.isEmpty() && retries.isEmpty() || flights.size() >= (isProbing ? 1 : flightsMax)) {
            return NEVER;
        }
        if (isProbing) {
            return probeAt;
        }
        return flights.size() < EAGER_BATCHES ? 0 : lingerUntil;
    }

    /** Forms the next batch. Returns null if all its events have failed in the client. */
    Flight next(long now) {
        Queue<Pending> queue = retries.isEmpty() ? fresh : retries;
        int eventsMax = Math.max(node.getBatchEventsMax(), 1);
        List<Pending> events = new ArrayList<>(Math.min(queue.size(), eventsMax));
        List<byte[]> payloads = new ArrayList<>(Math.min(queue.size(), eventsMax));
        int bytes = 0;
        while (!queue.isEmpty() && events.size() < eventsMax
            && (events.isEmpty() || bytes + queue.peek().size <= batchBytesMax)) {
            Pending event = queue.remove();
            if (event.size > eventBytesMax()) {
                event.fail(new DataException("the event is too large: it has " + event.bytes.length
                    + " bytes, and the node's frames have at most " + node.getFrameBytesMax(), event.mayBeStored));
            } else if (!event.renewType()) {
                event.fail(new DataException("the cluster no longer has the event's type", event.mayBeStored));
            } else {
                event.isInFlight = true;
                events.add(event);
                payloads.add(event.bytes);
                bytes += event.size;
            }
        }
        if (events.isEmpty()) {
            return null;
        }
        boolean isNextFull = fresh.size() + retries.size() >= events.size();
        lingerUntil = isNextFull ? now : now + LINGER_NS;
        Flight flight = new Flight(++requests, events, payloads, bytes, now);
        flights.put(flight.request(), flight);
        return flight;
    }

    private int eventBytesMax() {
        return node.getFrameBytesMax() - Flight.OVERHEAD_BYTES;
    }

    /** Settles or requeues the events of a batch. Throws if the producer should leave the node. */
    void onReceipt(WireProto.Receipt receipt, long now) throws IOException {
        Flight flight = flights.get(receipt.getRequest());
        if (flight == null) {
            throw new ProtocolException("the node sent a receipt for an unknown batch");
        }
        WireProto.Exception[] outcomes = flight.outcomes(receipt);
        flights.remove(flight.request());
        WireProto.Exception refusal = settle(flight, receipt, outcomes);
        if (receipt.getRefused() < outcomes.length) {
            backoff.reset();
            isolatedSince = NEVER;
        }
        if (refusal != null) {
            onTransientRefusal(flight, refusal, now);
        } else if (flight.sentAt() >= probeAt) {
            isProbing = false;
            obstacle = null;
        }
    }

    /** Returns one of the batch's transient refusals, or null. */
    private WireProto.Exception settle(Flight flight, WireProto.Receipt receipt, WireProto.Exception[] outcomes) {
        if (receipt.getEpoch() > node.getEpoch()) {
            node = node.toBuilder().setEpoch(receipt.getEpoch()).build();
        }
        long epoch = receipt.getEpoch() == 0 ? node.getEpoch() : receipt.getEpoch(); // 0 if all are duplicates
        Durability durability = switch (receipt.getDurability()) {
            case REGION -> Durability.REGION;
            case DEGRADED -> Durability.DEGRADED;
            default -> Durability.QUORUM;
        };
        WireProto.Exception refusal = null;
        int nextSlot = receipt.getFirstSlot();
        for (int i = 0; i < outcomes.length; i++) {
            Pending event = flight.events().get(i);
            WireProto.Exception outcome = outcomes[i];
            int slot = outcome == null ? nextSlot++ : outcome.getFirst().getSlot();
            event.isInFlight = false;
            if (event.isSettled()) {
                continue; // its deadline has passed
            }
            if (outcome == null) {
                event.succeed(new Receipt(epoch, receipt.getIndex(), slot, durability, false));
            } else if (outcome.getReason() == Reason.DUPLICATE) {
                event.succeed(new Receipt(epoch, outcome.getFirst().getIndex(), slot, durability, true));
            } else if (outcome.getReason() == Reason.BATCH_TOO_LARGE && outcomes.length > 1) {
                batchBytesMax = Math.min(batchBytesMax, flight.bytes() / 2);
                retries.add(event);
            } else if (TRANSIENT.contains(outcome.getReason())) {
                event.mayBeStored |= ISOLATED_NS.containsKey(outcome.getReason());
                retries.add(event);
                refusal = outcome;
            } else {
                event.fail(new RefusedException(reasonName(outcome), outcome.getDetail(), event.mayBeStored));
            }
        }
        return refusal;
    }

    private void onTransientRefusal(Flight flight, WireProto.Exception refusal, long now) throws IOException {
        IOException cause = new IOException("node " + node.getNode() + " responds with " + reasonName(refusal));
        obstacle = cause;
        if (flight.sentAt() >= probeAt) { // batches that were in flight together count as one attempt
            probeAt = now + backoff.nextMs() * AwakeClock.MS;
        }
        isProbing = true;
        Long patienceNs = ISOLATED_NS.get(refusal.getReason());
        isolatedSince = patienceNs == null ? NEVER : Math.min(isolatedSince, flight.sentAt());
        if (patienceNs != null && now - isolatedSince >= patienceNs) {
            throw cause;
        }
    }

    private static String reasonName(WireProto.Exception refusal) {
        Reason reason = refusal.getArchived() == 0 ? refusal.getReason() : Reason.ARCHIVE_UNREADABLE;
        return reason == Reason.UNRECOGNIZED ? "REASON_" + refusal.getReasonValue() : reason.name();
    }

    boolean isReceiptOverdue(long now) {
        return !flights.isEmpty() && now - flights.values().iterator().next().sentAt() >= RECEIPT_NS;
    }

    /** Returns why events are delayed, or null. */
    Exception obstacle() {
        return obstacle;
    }

    /** Returns the error for an event whose deadline has passed. */
    SluiceException deadlineError(boolean mayBeStored) {
        String message = "no receipt before the deadline: "
            + (obstacle == null ? "the node has not responded" : Log.describe(obstacle))
            + (mayBeStored ? "; the event may be stored" : "; the event is not stored");
        return NodeError.isAuth(obstacle) ? new AuthException(message, mayBeStored)
            : new UnavailableException(message, mayBeStored);
    }

    /** Forgets the queued events that the Outbox has failed. These are always the oldest events. */
    void dropExpired() {
        for (Queue<Pending> queue : List.of(retries, fresh)) {
            while (!queue.isEmpty() && queue.peek().isSettled()) {
                queue.remove();
            }
        }
    }
}
