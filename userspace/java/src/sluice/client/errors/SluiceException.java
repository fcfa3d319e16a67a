package sluice.client.errors;

/** The base class of the client's exceptions. */
public abstract class SluiceException extends RuntimeException {
    private static final long serialVersionUID = 1;

    private final boolean mayBeStored;

    SluiceException(String message, boolean mayBeStored) {
        super(message);
        this.mayBeStored = mayBeStored;
    }

    /** Returns whether the failed event may be in the log. Sending the same event again is safe in both cases. */
    public boolean mayBeStored() {
        return mayBeStored;
    }
}
