/*
 * secure.c - TLS on a worker's connections: decrypts their input.
 *
 * A receive buffer is passed to the connection's TLS in pieces, and the decrypted bytes are handled
 * like plaintext, so a connection never keeps the worker waiting. The whole buffer is decrypted at
 * once, also while the connection is paused. Frames that cannot be taken yet wait in its region.
 * It is also decrypted before any of it is handled, because a request may hand the connection to
 * another thread, which needs the rest of the buffer.
 * The handshake is a part of the time that a client has for its Hello (ingest.tcp.frame_s_max).
 *
 * A client without a certificate of our CA gets TLS's own alert, and one that speaks no TLS an
 * Error in plaintext.
 *
 * Thread:  the worker's.
 * Memory:  OpenSSL's, and that of net/tls/tls.h, for each connection.
 * Counts:  connections_refused. Reports one line a second at most.
 */
#include <errno.h>

#include "base/report.h"
#include "ingest/core/core.h"
#include "ingest/transport/connection.h"
#include "ingest/transport/secure.h"
#include "net/tls/tls.h"

static void refused(struct worker *w, const struct connection *c, const char *why)
{
    static struct report_limit limit;

    connection_refused(w, c, &limit, "client_refused", "tls", why);
}

/* Sends TLS's alert. If the client speaks no TLS at all, there is no alert. It may be a client of
 * ours without TLS, so it gets an Error frame, unless TLS has already sent something. */
static void fail(struct worker *w, struct connection *c, int error)
{
    unsigned code = 0;

    if (error == -EPROTO && c->cipher_bytes == 0 && !c->sending && tls_drainable(c->tls) == 0) {
        tls_free(c->tls);
        c->tls = NULL;
        code = sluice_v1_ErrorCode_ERROR_TLS_REQUIRED;
    }
    connection_finish(w, c, code);
}

/* Returns true when the handshake is done. */
static bool handshake(struct worker *w, struct connection *c)
{
    int rc = tls_handshake(c->tls);

    if (rc == -EAGAIN)
        return false;
    if (rc < 0) {
        refused(w, c, tls_error(c->tls));
        fail(w, c, rc);
        return false;
    }
    return true;
}

static bool is_taken(const struct connection *c)
{
    return c->state == CONN_HELLO || c->state == CONN_OPEN;
}

/* Adds all that TLS can decrypt now to the worker's plaintext. Returns -EAGAIN, 0 if the client has
 * closed its side, or another negative errno. */
static ssize_t decrypt(struct worker *w, struct connection *c, size_t *plain_bytes)
{
    ssize_t n;

    while ((n = tls_read(c->tls, w->tcp->plain + *plain_bytes, TCP_PLAIN_BYTES - *plain_bytes)) > 0)
        *plain_bytes += (size_t)n;
    return n;
}

void secure_received(struct worker *w, struct connection *c, const uint8_t *data, size_t bytes)
{
    size_t plain_bytes = 0;
    ssize_t end = -EAGAIN;

    /* If the connection has ended, its further input is thrown away. */
    while (bytes > 0 && is_taken(c) && end == -EAGAIN) {
        size_t n = tls_feed(c->tls, data, bytes);

        if (n == 0) { /* no memory: decrypt() leaves nothing behind */
            connection_kill(w, c);
            return;
        }
        data += n;
        bytes -= n;
        if (!tls_is_ready(c->tls) && !handshake(w, c))
            continue;
        if (tls_speaks_http2(c->tls)) { /* another thread decrypts it */
            c->frames->bytes(w, c, data, bytes);
            return;
        }
        end = decrypt(w, c, &plain_bytes);
    }
    if (plain_bytes > 0)
        c->frames->bytes(w, c, w->tcp->plain, plain_bytes);
    if (is_taken(c) && end == 0) {
        c->ended = true;
        if (c->pause == PAUSE_NONE) /* else earlier frames wait: stream.c */
            connection_finish(w, c, 0);
    } else if (is_taken(c) && end != -EAGAIN) {
        refused(w, c, tls_error(c->tls));
        connection_kill(w, c);
    }
    if (is_taken(c))
        connection_send(w, c); /* the answers of the handshake */
}
