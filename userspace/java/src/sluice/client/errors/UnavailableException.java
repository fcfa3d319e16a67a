package sluice.client.errors;

/** No node did the work before the deadline. */
public final class UnavailableException extends SluiceException {
    private static final long serialVersionUID = 1;

    public UnavailableException(String message, boolean mayBeStored) {
        super(message, mayBeStored);
    }
}
