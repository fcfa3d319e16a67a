/*
 * error_frame.c - the Error frame that ends a connection, with a sentence for each code.
 */
#include <assert.h>
#include <stdio.h>

#include "ingest/transport/error_frame.h"
#include "net/auth/auth.h"
#include "net/frame.h"
#include "net/tls/tls.h"

static_assert(ERROR_NO_MEMORY > _sluice_v1_ErrorCode_MAX, "it is no code of the protocol");

const char *error_frame_text(unsigned code)
{
    switch (code) {
    case sluice_v1_ErrorCode_ERROR_MALFORMED_FRAME:
        return "the frame is not a ClientFrame with exactly one body";
    case sluice_v1_ErrorCode_ERROR_FRAME_TOO_LARGE:
        return "the frame is longer than ingest.tcp.frame_bytes_max, which Welcome names";
    case sluice_v1_ErrorCode_ERROR_HELLO_EXPECTED:
        return "the first frame, and only the first, is a Hello";
    case sluice_v1_ErrorCode_ERROR_PROTOCOL_VERSION:
        return "this server speaks protocol 1";
    case sluice_v1_ErrorCode_ERROR_UNAUTHENTICATED:
        return "the token is not accepted";
    case sluice_v1_ErrorCode_ERROR_TOKEN_EXPIRED:
        return AUTH_ENDED;
    case sluice_v1_ErrorCode_ERROR_TOO_MANY_CONNECTIONS:
        return "ingest.tcp.connections_max is reached: try again later";
    case ERROR_NO_MEMORY:
        return "this node has no memory for another connection: try again later, or another node";
    case sluice_v1_ErrorCode_ERROR_IDLE_TIMEOUT:
        return "no frame for ingest.tcp.idle_s_max";
    case sluice_v1_ErrorCode_ERROR_FRAME_TIMEOUT:
        return "a frame was not complete within ingest.tcp.frame_s_max";
    case sluice_v1_ErrorCode_ERROR_STOPPING:
        return "the server is stopping";
    case sluice_v1_ErrorCode_ERROR_NOT_PERMITTED:
        return "this client may not send events: its role is reader, or its certificate has "
               "expired";
    case sluice_v1_ErrorCode_ERROR_TLS_REQUIRED:
        return "this port takes connections over TLS alone";
    case sluice_v1_ErrorCode_ERROR_SUBSCRIPTION:
        return "a connection sends events or reads them: its Hello says which (Hello.reads)";
    case sluice_v1_ErrorCode_ERROR_READING_NOT_PERMITTED:
        return "reading events takes the certificate or the token of a reader or an admin, and "
               "without them a program on the node's own machine";
    case sluice_v1_ErrorCode_ERROR_NOT_READY:
        return "this node cannot serve this client now: try again later, or another node";
    case sluice_v1_ErrorCode_ERROR_TOO_MANY_READERS:
        return "ingest.tcp.readers_max is reached: try again later, or another node";
    case sluice_v1_ErrorCode_ERROR_HISTORY_NOT_PERMITTED:
        return "only an operator may load history: with the certificate or the token of an admin, "
               "without them from the node's own machine";
    default:
        assert(!"an error code");
        return "";
    }
}

size_t error_frame(unsigned code, uint8_t frame[ERROR_BYTES_MAX])
{
    sluice_v1_Error e = sluice_v1_Error_init_zero;
    ssize_t n;

    e.code = code == ERROR_NO_MEMORY ? sluice_v1_ErrorCode_ERROR_TOO_MANY_CONNECTIONS
                                     : (sluice_v1_ErrorCode)code;
    e.closing = true;
    snprintf(e.message, sizeof e.message, "%s", error_frame_text(code));
    n = frame_put_error(frame, ERROR_BYTES_MAX, &e);
    assert(n > 0);
    return (size_t)n;
}
