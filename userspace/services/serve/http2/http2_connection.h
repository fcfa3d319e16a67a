/*
 * http2_connection.h - one client of http2_serve.c: its TLS, its frames, which libnghttp2 reads and
 * writes, and its requests. For serve/http2/ only.
 *
 * Some frames make work and bring nothing: resets, pings, settings, priorities, empty data and
 * whatever is wrong. A client has HTTP2_NUISANCES_MAX of them and gets HTTP2_NUISANCES_PER_S more.
 * Beyond that its connection ends with ENHANCE_YOUR_CALM. libnghttp2 bounds the frames of a head.
 *
 * While output waits for the client, nothing more is read from it.
 *
 * Thread:  the server's.
 */
#ifndef SLUICE_SERVE_HTTP2_HTTP2_CONNECTION_H
#define SLUICE_SERVE_HTTP2_HTTP2_CONNECTION_H

#include <poll.h>

#include "serve/http2/http2_serve.h"
#include "serve/http2/http2_stream.h"
#include "serve/output.h"

#define HTTP2_WINDOW_BYTES        (1u << 20)   /* of bodies, for all requests of a connection ... */
#define HTTP2_STREAM_WINDOW_BYTES (256u << 10) /* ... and for one */
#define HTTP2_NUISANCES_MAX       500u
#define HTTP2_NUISANCES_PER_S     50u
#define HTTP2_HEAD_MS_MAX         10000u /* a request's head is complete by then */
#define HTTP2_OUTPUT_MS_MAX       30000u /* the client has read nothing for so long: closed */

struct http2_connection {
    const struct http2_serve_config *config;
    unsigned *streams_all; /* of the server */
    int fd;
    short revents;
    struct tls *tls;
    struct in6_addr from;
    nghttp2_session *session;
    struct http2_stream *streams;
    unsigned n;
    uint64_t now_ns, idle_ns /* since when there is no request */, output_ns, calm_ns;
    uint32_t nuisances;
    bool broken, more /* input that poll() does not know of */;
    const uint8_t *frames; /* nghttp2's, which TLS has not taken yet */
    size_t frames_bytes;
    struct output output;
    size_t early_at, early_bytes; /* bytes that the worker has read, for TLS */
    uint8_t early[];
};

/* As http2_serve_take(). */
int http2_connection_open(struct http2_connection **ret, int fd, struct tls *tls,
                          const struct in6_addr *from, const void *bytes, size_t n);
/* Before the first work, on the server's thread. Returns 0 or -ENOMEM. */
int http2_connection_begin(struct http2_connection *c, const struct http2_serve_config *config,
                           unsigned *streams_all, uint64_t now_ns);
void http2_connection_close(struct http2_connection *c);

/* Moves whatever can move, after poll(). Returns false when the connection is to be closed. */
bool http2_connection_work(struct http2_connection *c, uint64_t now_ns);
short http2_connection_events(const struct http2_connection *c);

#endif
