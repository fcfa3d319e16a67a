package sluice.client;

import java.util.List;
import sluice.client.internal.Log;
import sluice.client.internal.WireProto.Ack;

/** The positions that a Member has delivered and committed in one assignment. Any thread may commit. */
final class Progress {
    final String generation;

    private final MemberLink link;
    private Position delivered; // the program has got all events up to here
    private String committed = "";
    private long deliveredEvents;
    private long committedEvents;
    private boolean hasEnded;

    Progress(String generation, MemberLink link) {
        this.generation = generation;
        this.link = link;
    }

    /** An empty batch keeps the current position. */
    synchronized Batch deliver(List<StoredEvent> events, Position position) {
        if (hasEnded) {
            throw new IllegalStateException("the node sent events outside an assignment");
        }
        deliveredEvents += events.size();
        delivered = events.isEmpty() ? delivered : position;
        return new Batch(events, delivered, this, deliveredEvents);
    }

    /** Moves past a part of the log that has no events for this member. */
    synchronized void pass(Position position) {
        if (position.isAfter(delivered == null ? Position.START : delivered)) {
            delivered = position;
            if (committedEvents == deliveredEvents) {
                send(position);
            }
        }
    }

    synchronized void commit(Batch batch) {
        if (batch.delivered > committedEvents && hasEnded) {
            Log.warn("a commit came after the end of its assignment, so its events are delivered again");
        } else if (batch.delivered > committedEvents) {
            committedEvents = batch.delivered;
            send(committedEvents == deliveredEvents ? delivered : batch.position());
        }
    }

    synchronized void end() {
        hasEnded = true;
    }

    synchronized boolean hasCommits() {
        return committedEvents > 0;
    }

    synchronized String committed() {
        return committed;
    }

    private void send(Position position) {
        committed = position.ingestionId();
        link.send(Ack.newBuilder().setGeneration(generation).setPosition(committed));
    }
}
