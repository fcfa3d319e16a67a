package sluice.client.internal;

import java.net.UnknownHostException;
import java.nio.file.AccessDeniedException;
import java.nio.file.NoSuchFileException;
import javax.net.ssl.SSLException;

/** The client's logger. */
public final class Log {
    private static final System.Logger LOGGER = System.getLogger("sluice");

    private Log() { }

    public static void warn(String message) {
        LOGGER.log(System.Logger.Level.WARNING, message);
    }

    public static void debug(String message) {
        LOGGER.log(System.Logger.Level.DEBUG, message);
    }

    /** Describes an exception in one line. Some exceptions of the JDK have only a path or a host as their message. */
    public static String describe(Throwable e) {
        if (e instanceof NoSuchFileException) {
            return "no such file";
        }
        if (e instanceof AccessDeniedException) {
            return "permission denied";
        }
        if (e instanceof UnknownHostException) {
            return "cannot resolve " + e.getMessage();
        }
        if (e instanceof SSLException) {
            return "TLS failed: " + String.valueOf(e.getMessage())
                .replace("certificate_required", "the node needs a client certificate; set cert and key")
                .replace("unknown_ca", "unknown_ca (the node does not trust the CA of the client's certificate)");
        }
        return e.getMessage() == null ? e.toString() : e.getMessage();
    }
}
