package sluice.client.errors;

/** A node refused the event. */
public final class RefusedException extends SluiceException {
    private static final long serialVersionUID = 1;

    private final String reason;

    public RefusedException(String reason, boolean mayBeStored) {
        super("the node refused the event: " + reason + " (see docs/reference/refusal-reasons.md)", mayBeStored);
        this.reason = reason;
    }

    /** Returns the node's reason, such as {@code ID_CONFLICT}. */
    public String reason() {
        return reason;
    }
}
