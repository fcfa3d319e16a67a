package sluice.client.errors;

/** The producer's window is full, and the call cannot wait. The event was not sent. */
public final class WindowFullException extends SluiceException {
    private static final long serialVersionUID = 1;

    public WindowFullException(String message) {
        super(message, false);
    }
}
