/*
 * readers.h - programs that read events: connections that workers have handed over, each with a
 * subscription (subscription.h).
 *
 * A worker takes the connection in, with its TLS and its role, like every other. When the client
 * asks for events, the worker hands the connection over with its Subscribe, because a worker must
 * not read the disk.
 *
 * Thread:  a few of its own; each serves its part of the connections in turn, with a bounded piece
 *          of work for each.
 * Memory:  a frame for each connection. No new frame is made until the client has read the last
 *          one, so a slow reader costs nothing else.
 * Limits:  connections_max; further connections get an Error.
 * Errors:  an Error frame, and the end of the connection.
 */
#ifndef SLUICE_SERVE_SUBSCRIBE_READERS_H
#define SLUICE_SERVE_SUBSCRIBE_READERS_H

#include <stdint.h>

#include "cluster/cluster.h"
#include "net/auth/auth.h"
#include "net/tls/tls.h"

#define READERS_THREADS_MAX 8u

struct readers;

struct readers_config {
    struct cluster *cluster;
    struct store *store;
    const char *log_dir;
    struct parts *parts;
    unsigned threads; /* 1..READERS_THREADS_MAX */
    unsigned connections_max;
    struct auth *auth; /* NULL: there are no tokens */
    /* As of struct record_source. */
    const char *(*(*type_names)(void *arg))(unsigned type);
    void *type_names_arg;
    /* Would a trade of this committed record get its receipt now? It takes the same argument. */
    bool (*trade_is_durable)(void *arg, uint64_t index, uint32_t durability, bool *ret_degraded);
    const struct config *node_config; /* names the admin socket; may be NULL */
};

/* Starts the threads. Copies config. Returns 0 or a negative errno. */
int readers_open(struct readers **ret, const struct readers_config *config);
/* Ends all connections and threads. To be called before cluster_interrupt(), because it gives names
 * back. After that, readers_take() returns -ESHUTDOWN. Safe on NULL, like readers_close(), which
 * may only follow when readers_take() is not called any more. */
void readers_stop(struct readers *r);
void readers_close(struct readers *r);

/* Takes over the connection: a non-blocking socket, its TLS in memory or NULL, who the client
 * is, and the body of a Subscribe, which are copied. Returns
 * 0. After -ENOMEM, -ENOSPC (connections_max) or -ESHUTDOWN, the caller still owns the connection.
 * Any thread. */
int readers_take(struct readers *r, int fd, struct tls *tls, const struct identity *who,
                 const uint8_t *subscribe, uint32_t subscribe_bytes);

/* The number of connections. Any thread. */
unsigned readers_connections(const struct readers *r);

#endif
