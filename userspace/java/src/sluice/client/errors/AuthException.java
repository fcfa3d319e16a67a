package sluice.client.errors;

/** The nodes refuse the token or the certificate, or the client does not trust the nodes. */
public final class AuthException extends SluiceException {
    private static final long serialVersionUID = 1;

    public AuthException(String message, boolean mayBeStored) {
        super(message, mayBeStored);
    }
}
