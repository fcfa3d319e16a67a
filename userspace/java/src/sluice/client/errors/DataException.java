package sluice.client.errors;

/** A value cannot be represented exactly, or the event is too large. */
public final class DataException extends SluiceException {
    private static final long serialVersionUID = 1;

    public DataException(String message, boolean mayBeStored) {
        super(message, mayBeStored);
    }
}
