/*
 * http2_serve.h - HTTP/2 for clients that ask for it in their TLS handshake.
 *
 * A worker hands the connection over after the handshake. Each of its requests becomes an HTTP/1.1
 * request on a connection inside this process, which a worker serves like any other one. So both
 * versions have the same paths, answers, rights and limits, and this server only translates.
 *
 * Thread:  one, poll().
 * Memory:  about 50 KiB for each connection, 20 KiB for each request; and at most
 *          HTTP2_WINDOW_BYTES of a connection's bodies that the workers have not taken yet.
 * Limits:  connections_max, streams_max, HTTP2_STREAMS_MAX; in http2_connection.h, those against
 *          clients that only make work.
 * Errors:  a request beyond the limits is refused so that the client may send it again.
 */
#ifndef SLUICE_SERVE_HTTP2_HTTP2_SERVE_H
#define SLUICE_SERVE_HTTP2_HTTP2_SERVE_H

#include <netinet/in.h>
#include <stddef.h>
#include <stdint.h>

#include "net/tls/tls.h"

#define HTTP2_CONNECTIONS_MAX 256u
#define HTTP2_STREAMS_MAX     32u /* of a connection at one time; http.readers_max is more */

struct http2_serve;

struct http2_serve_config {
    /* 1..HTTP2_CONNECTIONS_MAX. As many again are taken if they had begun before that. */
    unsigned connections_max;
    unsigned streams_max; /* of all connections together */
    uint64_t idle_ns_max; /* a connection without requests is closed then */
    /* Opens a connection to a worker for a request of this client. Returns its descriptor or a
     * negative errno. The server's thread. */
    int (*connect)(void *arg, const struct tls *client, const struct in6_addr *from);
    void *connect_arg;
};

/* Starts the thread. Copies config. Returns 0 or a negative errno. */
int http2_serve_open(struct http2_serve **ret, const struct http2_serve_config *config);
/* Ends all connections and the thread. After that, http2_serve_take() returns -ESHUTDOWN. Safe on
 * NULL, like http2_serve_close(), which may only follow when nobody calls http2_serve_take(). */
void http2_serve_stop(struct http2_serve *s);
void http2_serve_close(struct http2_serve *s);

/* May a new client speak HTTP/2? Any thread. */
bool http2_serve_has_room(const struct http2_serve *s);

/* Takes over a connection of the client at `from`, with its TLS in memory after the handshake, and
 * the bytes that this TLS has not seen yet, which are copied. Returns 0. After -ENOMEM, -ENOSPC or
 * -ESHUTDOWN, the caller still owns the connection. Any thread. */
int http2_serve_take(struct http2_serve *s, int fd, struct tls *tls, const struct in6_addr *from,
                     const void *bytes, size_t n);

#endif
