package sluice.client;

import java.util.List;
import sluice.client.internal.WireProto.Withdrawn;

/**
 * An operator has withdrawn events that the consumer has read, or may have read.
 *
 * @param number the number in {@code sluice withdraw list}
 * @param message a sentence for a log
 * @param spans all events of these spans are withdrawn
 */
public record Withdrawal(int number, String message, List<Span> spans) {
    /**
     * The events from one position up to and including another one. Positions compare by index, and then by slot.
     *
     * @param firstIndex the index of the first event
     * @param firstSlot its slot
     * @param lastIndex the index of the last event
     * @param lastSlot its slot
     */
    public record Span(long firstIndex, int firstSlot, long lastIndex, int lastSlot) { }

    /**
     * Undoes the results of withdrawn events, inside {@code poll} or {@code run}. If it throws, that call throws the
     * same exception, and the withdrawal is not committed. A checked exception becomes the cause of a
     * {@code ClosedException}.
     */
    @FunctionalInterface
    public interface Listener {
        /** One withdrawal may take several calls, and a call may be repeated. */
        void accept(Withdrawal withdrawal) throws Exception;
    }

    static Withdrawal fromWire(Withdrawn notice) {
        return new Withdrawal(notice.getNumber(), notice.getMessage(), notice.getSpansList().stream().map(span ->
            new Span(span.getFirstIndex(), span.getFirstSlot(), span.getLastIndex(), span.getLastSlot())).toList());
    }

    /** Returns whether one of the spans has the event at this position. */
    public boolean contains(Position event) {
        return spans.stream().anyMatch(span -> !new Position(0, span.firstIndex, span.firstSlot, 0).isAfter(event)
            && !event.isAfter(new Position(0, span.lastIndex, span.lastSlot, 0)));
    }
}
