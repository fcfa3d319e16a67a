package sluice.client.internal;

import java.nio.file.Path;
import java.util.function.Supplier;
import java.util.regex.Pattern;
import javax.net.ssl.SSLContext;
import sluice.client.errors.ConfigException;

/** Reads the token and the PEM files for each connection, and falls back to the last valid ones. Thread-safe. */
public final class Credentials {
    private static final Pattern TOKEN = Pattern.compile("\\P{Cntrl}{1,8192}");

    private final Path ca;
    private final Path cert;
    private final Path key;
    private final Supplier<String> tokenSource;
    private SSLContext lastContext;
    private String lastToken;

    /** Each argument may be null. */
    public Credentials(Path ca, Path cert, Path key, Supplier<String> tokenSource) {
        if ((cert == null) != (key == null) || cert != null && ca == null) {
            throw new ConfigException("a client certificate needs all of ca, cert and key");
        }
        this.ca = ca;
        this.cert = cert;
        this.key = key;
        this.tokenSource = tokenSource;
    }

    /** Returns the TLS context, or null if the client does not use TLS. */
    public synchronized SSLContext tls() {
        try {
            lastContext = ca == null ? null : Tls.context(ca, cert, key);
        } catch (ConfigException e) {
            if (lastContext == null) {
                throw e;
            }
            Log.warn("using the previous PEM files: " + e.getMessage());
        }
        return lastContext;
    }

    /** Returns the token, or an empty string if the client has none. */
    public synchronized String token() {
        if (tokenSource == null) {
            return "";
        }
        try {
            String token = tokenSource.get().strip();
            if (!TOKEN.matcher(token).matches()) {
                throw new ConfigException("a token is one line of 1 to 8192 characters");
            }
            lastToken = token;
        } catch (RuntimeException e) {
            if (lastToken == null) {
                throw new ConfigException("cannot get the token: " + Log.describe(e));
            }
            Log.warn("using the previous token: " + Log.describe(e));
        }
        return lastToken;
    }
}
