package sluice.client;

import java.util.Collections;
import java.util.Iterator;
import java.util.List;

/** The events of one {@link SluiceConsumer#poll}, in the order of the log. */
public final class Batch implements Iterable<StoredEvent> {
    final Object generation; // of the Inbox, or a Member's Progress
    final long delivered; // the number of events in this batch and all earlier batches

    private final List<StoredEvent> events;
    private final Position position;

    Batch(List<StoredEvent> events, Position position, Object generation, long delivered) {
        this.events = Collections.unmodifiableList(events);
        this.position = position;
        this.generation = generation;
        this.delivered = delivered;
    }

    /** Returns the events as an unmodifiable list. */
    public List<StoredEvent> events() {
        return events;
    }

    /** Returns whether the batch has no events. */
    public boolean isEmpty() {
        return events.isEmpty();
    }

    /** Returns the position after which to resume. It is null only for an empty batch of a consumer that has none. */
    public Position position() {
        return position;
    }

    @Override
    public Iterator<StoredEvent> iterator() {
        return events.iterator();
    }
}
