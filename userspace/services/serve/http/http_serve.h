/*
 * http_serve.h - answers all HTTP requests but those that send events: metrics, health, queries and
 * subscriptions.
 *
 * A worker accepts the connection and reads the first request's head (ingest/). A request that is
 * not for the worker is handed over with its connection, because a worker must not read the disk.
 * After the answer, the connection goes back to that worker, which waits for its next request. So
 * this server has no idle connections, and keeps nothing from one request to the next.
 *
 * route.c lists the paths, and docs/send/http-send.md describes them.
 *
 * Thread:  one, poll(); and a task (serve/task.h) for each slice of a query's answer.
 * Memory:  20 KiB for each connection, and its answer: at most HTTP_OUT_BYTES_MAX, beyond which
 *          nothing more is made until the client has read. A query has one slice more.
 * Limits:  readers_max for queries and subscriptions, which may last. HTTP_SPARE_CONNECTIONS more
 *          are for short answers, so that readers cannot make a node fail its probes. The times
 *          in http_connection.h.
 * Errors:  an answer with a status above 399 and a sentence, as JSON: {"error": "..."}. An answer
 *          that ends early has no last chunk, and its connection is reset.
 */
#ifndef SLUICE_SERVE_HTTP_HTTP_SERVE_H
#define SLUICE_SERVE_HTTP_HTTP_SERVE_H

#include "base/output/buffer.h"
#include "config/config.h"
#include "net/auth/auth.h"
#include "net/http/http_request.h"
#include "net/tls/tls.h"
#include "serve/admin/admin.h"
#include "serve/subscribe/subscription.h"

#define HTTP_READERS_MAX       4096u
#define HTTP_SPARE_CONNECTIONS CONFIG_HTTP_RESERVE
#define HTTP_LISTENERS_MAX     64u

struct bucket;
struct http_serve;
struct worker;

/* The decision about a client. */
struct http_access {
    unsigned status;   /* 0: it may; else 401 or 403 */
    char error[160];   /* why it may not */
    char headers[768]; /* whole lines, which end with CR LF, for any answer; may be "" */
    uint64_t until_s;  /* Unix time when its permission ends; 0: it does not */
    char name[72];     /* of the client; may be "" */
    struct in6_addr ip;
    bool is_admin;
    /* Before each piece of a long answer, `who` must still have these roles. NULL: no tokens. */
    struct auth_view *auth;
    struct identity who;
    unsigned roles;
};

struct http_serve_config {
    struct admin_source source; /* its log is for this server's thread alone */
    unsigned readers_max;       /* 1..HTTP_READERS_MAX */
    /* Until http_serve_yield(), this server accepts the connections of these listeners itself,
     * because a node that waits for its cluster, or repairs its log, has no workers yet. */
    int listener[HTTP_LISTENERS_MAX];
    unsigned listeners;
    struct tls_context *tls; /* for these; NULL: none */
    /* As worker_take_back(). Only called with an origin that http_serve_take() got. */
    int (*give_back)(struct worker *origin, int fd, struct tls *tls, struct buffer unread);
    /* May this client read events and figures? Fills in a zeroed struct. NULL: everybody may. */
    void (*authorize)(void *arg, const struct http_request *request, int fd, const struct tls *tls,
                      struct http_access *ret);
    void *authorize_arg;
    /* Writes the JSON of a route that shows the node's state, on a task's thread. Its arg is the
     * source's; path and query still have their escapes. Returns 0, or a negative errno with a
     * sentence: -EINVAL and -ENOENT are the client's fault. NULL: there are no such routes. */
    int (*view)(void *arg, const char *path, const char *query, FILE *out,
                char error[ADMIN_ERROR_BYTES]);
    const char *data_dir;     /* has the signed checkpoints; borrowed */
    struct bucket *warehouse; /* of the Iceberg catalog; borrowed. NULL: there is no catalog */
};

/* Starts the thread. Copies config. Returns 0 or a negative errno. */
int http_serve_open(struct http_serve **ret, const struct http_serve_config *config);
/* From now on, the workers accept the connections. Any thread. */
void http_serve_yield(struct http_serve *s);
/* Ends all connections and threads. After that, http_serve_take() returns -ESHUTDOWN. Safe on NULL,
 * like http_serve_close(), which may only follow when http_serve_take() is not called any more. */
void http_serve_stop(struct http_serve *s);
void http_serve_close(struct http_serve *s);

/* Takes over the connection: a non-blocking socket, its TLS in memory or NULL, and what was read of
 * the request so far, decrypted, which is copied. Without an origin, the connection ends with the
 * answer. Returns 0. After -ENOMEM, -ENOSPC (too many) or -ESHUTDOWN, the caller still owns the
 * connection. Any thread. */
int http_serve_take(struct http_serve *s, int fd, struct tls *tls, const void *bytes, size_t n,
                    struct worker *origin);

/* The number of connections. Any thread. */
unsigned http_serve_connections(const struct http_serve *s);

#endif
