package sluice.client.errors;

/** The client is closed. */
public final class ClosedException extends SluiceException {
    private static final long serialVersionUID = 1;

    public ClosedException(String message, boolean mayBeStored) {
        super(message, mayBeStored);
    }
}
