package sluice.client.errors;

/** Another program reads the subscription with this name. */
public final class InUseException extends SluiceException {
    private static final long serialVersionUID = 1;

    public InUseException(String message) {
        super(message, false);
    }
}
