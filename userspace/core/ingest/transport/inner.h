/*
 * inner.h - connections that other threads of this process give to a worker: those that the HTTP/2
 * server (serve/http2/) opens for its streams, and those that the HTTP server (serve/http/) returns
 * after a response. They wait here until the worker begins its next turn.
 */
#ifndef SLUICE_INGEST_TRANSPORT_INNER_H
#define SLUICE_INGEST_TRANSPORT_INNER_H

#include <pthread.h>
#include <stdatomic.h>

#include "base/output/buffer.h"

#define INNER_WAITING_MAX 256u

struct tls;
struct worker;

struct inner_connection {
    int fd;
    struct tls *tls;
    bool has_returned;    /* from the HTTP server */
    struct buffer unread; /* the beginning of its next requests */
};

struct inner {
    pthread_mutex_t lock;
    _Atomic unsigned n; /* changes with the lock */
    struct inner_connection waiting[INNER_WAITING_MAX];
};

void inner_open(struct worker *w);
void inner_close(struct worker *w);

/* Wakes the worker. Returns as worker_take_stream(). Any thread. */
int inner_give(struct worker *w, const struct inner_connection *c);

/* The worker's thread. */
bool inner_waiting(const struct worker *w);
/* The oldest one, which is the caller's then. */
bool inner_next(struct worker *w, struct inner_connection *ret);

#endif
