/*
 * inner.h - connections inside this process, which the HTTP/2 server (serve/http2/) opens for its
 * streams. They wait here until the worker begins its next turn.
 */
#ifndef SLUICE_INGEST_TRANSPORT_INNER_H
#define SLUICE_INGEST_TRANSPORT_INNER_H

#include <pthread.h>
#include <stdatomic.h>

#define INNER_WAITING_MAX 256u

struct tls;
struct worker;

struct inner {
    pthread_mutex_t lock;
    _Atomic unsigned n; /* changes with the lock */
    struct {
        int fd;
        struct tls *tls;
    } waiting[INNER_WAITING_MAX];
};

void inner_open(struct worker *w);
void inner_close(struct worker *w);

/* As worker_take_stream(), which wakes the worker. Any thread. */
int inner_give(struct worker *w, int fd, struct tls *tls);

/* The worker's thread. */
bool inner_waiting(const struct worker *w);
/* The oldest one, which is the caller's then. */
bool inner_next(struct worker *w, int *ret_fd, struct tls **ret_tls);

#endif
