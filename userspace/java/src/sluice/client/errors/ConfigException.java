package sluice.client.errors;

/** A profile, a PEM file or an option is invalid. */
public final class ConfigException extends SluiceException {
    private static final long serialVersionUID = 1;

    public ConfigException(String message) {
        super(message, false);
    }
}
