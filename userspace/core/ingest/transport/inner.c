/*
 * inner.c - see inner.h.
 *
 * Thread:  inner_give() any; the rest the worker's. The lock is held for a few instructions.
 * Limits:  INNER_WAITING_MAX.
 */
#include "ingest/transport/inner.h"

#include <assert.h>
#include <errno.h>
#include <string.h>
#include <unistd.h>

#include "ingest/core/core.h"
#include "net/tls/tls.h"

void inner_open(struct worker *w) { pthread_mutex_init(&w->inner->lock, NULL); }

void inner_close(struct worker *w)
{
    struct tls *tls;
    int fd;

    while (inner_next(w, &fd, &tls)) {
        close(fd);
        tls_free(tls);
    }
    pthread_mutex_destroy(&w->inner->lock);
}

int inner_give(struct worker *w, int fd, struct tls *tls)
{
    struct inner *i = w->inner;
    int e = -EAGAIN;

    assert(fd >= 0 && tls_inner_from(tls) != NULL);
    pthread_mutex_lock(&i->lock);
    if (i->n < INNER_WAITING_MAX) {
        i->waiting[i->n].fd = fd;
        i->waiting[i->n].tls = tls;
        i->n++;
        e = 0;
    }
    pthread_mutex_unlock(&i->lock);
    return e;
}

bool inner_waiting(const struct worker *w) { return atomic_load(&w->inner->n) > 0; }

bool inner_next(struct worker *w, int *ret_fd, struct tls **ret_tls)
{
    struct inner *i = w->inner;
    bool found;

    pthread_mutex_lock(&i->lock);
    found = i->n > 0;
    if (found) {
        *ret_fd = i->waiting[0].fd;
        *ret_tls = i->waiting[0].tls;
        i->n--;
        memmove(i->waiting, i->waiting + 1, i->n * sizeof i->waiting[0]);
    }
    pthread_mutex_unlock(&i->lock);
    return found;
}
