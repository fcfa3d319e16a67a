package sluice.client.errors;

import sluice.client.Position;

/** An operator withdrew events that the consumer had read, and nothing has undone them. The consumer remains usable. */
public final class WithdrawalException extends SluiceException {
    private static final long serialVersionUID = 1;

    private final int number;
    private final Position position;

    public WithdrawalException(String message, int number, Position position) {
        super(message, false);
        this.number = number;
        this.position = position;
    }

    /** Returns the number in {@code sluice withdraw list}. */
    public int number() {
        return number;
    }

    /** Returns the position after which reading continues. */
    public Position position() {
        return position;
    }
}
