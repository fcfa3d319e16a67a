package sluice.client.errors;

import sluice.client.Position;

/** A failover or a restore removed events that the consumer had received. The consumer remains usable. */
public final class RollbackException extends SluiceException {
    private static final long serialVersionUID = 1;

    private final Position position;

    public RollbackException(String message, Position position) {
        super(message, false);
        this.position = position;
    }

    /** Returns the position after which reading continues. Undo the results of all later events. */
    public Position position() {
        return position;
    }
}
