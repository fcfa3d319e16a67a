package sluice.client.errors;

/** A node refused the subscription, for example because its pattern is invalid. */
public final class RequestException extends SluiceException {
    private static final long serialVersionUID = 1;

    public RequestException(String message) {
        super(message, false);
    }
}
