/*
 * websocket.h - a WebSocket client. libcurl connects, with TLS and proxies, and wslay does the
 * framing. No function waits, so one thread can serve several connections.
 *
 * Thread:  one for each connection.
 * Memory:  grows with the largest message so far, up to message_bytes_max.
 */
#ifndef SLUICE_COLLECT_WEBSOCKET_H
#define SLUICE_COLLECT_WEBSOCKET_H

#include <poll.h>
#include <stddef.h>
#include <stdint.h>

struct websocket;

struct websocket_options {
    const char *url;        /* ws:// or wss:// */
    const char *proxy, *ca; /* NULL: the environment's proxy, and the system's authorities */
    size_t message_bytes_max;
};

struct websocket_fault {
    unsigned status;        /* of HTTP, if the server has refused the handshake */
    uint32_t retry_after_s; /* 0: it has named none */
    char sentence[256];     /* with the server's own words */
};

/* Begins to connect. Returns 0 or a negative errno. */
int websocket_open(struct websocket **ret, const struct websocket_options *o,
                   struct websocket_fault *fault);
void websocket_close(struct websocket *w); /* safe on NULL */

enum websocket_step { WEBSOCKET_WAIT, WEBSOCKET_OPENED, WEBSOCKET_MESSAGE, WEBSOCKET_ALIVE };
/* Connects, writes, reads and answers pings. Returns a step, or a negative errno when the
 * connection has ended. A message is valid until the next call. ALIVE is a ping or a pong. */
int websocket_next(struct websocket *w, const char **ret, size_t *ret_bytes,
                   struct websocket_fault *fault);
/* After WEBSOCKET_WAIT: what to wait for. It may lower the monotonic time *until_ns. */
struct pollfd websocket_poll(struct websocket *w, uint64_t *until_ns);
/* Queues a text, or with NULL a ping. Returns 0 or a negative errno. */
int websocket_send(struct websocket *w, const char *text, size_t bytes);
/* The monotonic time at which the last answered ping was queued, or 0. */
uint64_t websocket_answered_ns(const struct websocket *w);

#endif
