package sluice.client.errors;

import java.util.List;
import sluice.client.Position;

/** Retention removed events before the consumer read them. The consumer remains usable. */
public final class RetentionException extends SluiceException {
    private static final long serialVersionUID = 1;

    private final Position position;
    private final Integer[] shares;

    public RetentionException(String message, Position position) {
        this(message, position, List.of());
    }

    public RetentionException(String message, Position position, List<Integer> shares) {
        super(message, false);
        this.position = position;
        this.shares = shares.toArray(Integer[]::new);
    }

    /** Returns the shares of a group that may lack events. The list is empty without a group. */
    public List<Integer> shares() {
        return List.of(shares);
    }

    /** Returns the position after which reading continues. */
    public Position position() {
        return position;
    }
}
