package sluice.client.internal;

import java.io.IOException;
import java.util.EnumSet;
import javax.net.ssl.SSLException;
import sluice.client.errors.AuthException;
import sluice.client.internal.WireProto.ErrorCode;

/** An Error frame, which ends its connection. */
public final class NodeError extends IOException {
    private static final long serialVersionUID = 1;

    private final WireProto.Error frame;

    public NodeError(WireProto.Error frame) {
        super(frame.getMessage() + " (" + frame.getCode() + ")");
        this.frame = frame;
    }

    public WireProto.Error frame() {
        return frame;
    }

    /** Returns whether the node has refused a subscription in a way that no retry cures. */
    public boolean refusesRequest() {
        return EnumSet.of(ErrorCode.ERROR_SUBSCRIPTION, ErrorCode.ERROR_MALFORMED_FRAME,
            ErrorCode.ERROR_FRAME_TOO_LARGE).contains(frame.getCode());
    }

    /** Returns whether a connection failed because one side did not accept the other side's credentials. */
    public static boolean isAuth(Exception e) {
        if (e instanceof NodeError error) {
            return EnumSet.of(ErrorCode.ERROR_UNAUTHENTICATED, ErrorCode.ERROR_NOT_PERMITTED,
                ErrorCode.ERROR_TLS_REQUIRED, ErrorCode.ERROR_HISTORY_NOT_PERMITTED,
                ErrorCode.ERROR_READING_NOT_PERMITTED, ErrorCode.ERROR_TOKEN_EXPIRED).contains(error.frame.getCode());
        }
        // The JDK also wraps network errors in an SSLException.
        return e instanceof AuthException || e instanceof SSLException && !(e.getCause() instanceof IOException);
    }
}
