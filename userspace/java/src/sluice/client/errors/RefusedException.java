package sluice.client.errors;

/** A node refused the event. */
public final class RefusedException extends SluiceException {
    private static final long serialVersionUID = 1;

    private final String reason;
    private final String detail;

    public RefusedException(String reason, boolean mayBeStored) {
        this(reason, "", mayBeStored);
    }

    public RefusedException(String reason, String detail, boolean mayBeStored) {
        super("the node refused the event: " + reason + (detail.isEmpty() ? "" : ": " + detail)
            + " (see docs/reference/refusal-reasons.md)", mayBeStored);
        this.reason = reason;
        this.detail = detail;
    }

    /** Returns the node's reason, such as {@code ID_CONFLICT}. */
    public String reason() {
        return reason;
    }

    /** For {@code BODY_INVALID}, returns the node's sentence, which names the field. It may be empty. */
    public String detail() {
        return detail;
    }
}
