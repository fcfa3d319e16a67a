package sluice.client.errors;

import sluice.client.Position;

/** Retention removed events before the consumer read them. The consumer remains usable. */
public final class RetentionException extends SluiceException {
    private static final long serialVersionUID = 1;

    private final Position position;

    public RetentionException(String message, Position position) {
        super(message, false);
        this.position = position;
    }

    /** Returns the position after which reading continues. */
    public Position position() {
        return position;
    }
}
