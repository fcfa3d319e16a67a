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
    for (struct inner_connection c; inner_next(w, &c);) {
        close(c.fd);
        tls_free(c.tls);
        buffer_fini(&c.unread);
    }
    pthread_mutex_destroy(&w->inner->lock);
}

int inner_give(struct worker *w, const struct inner_connection *c)
{
    struct inner *i = w->inner;
    int e = -EAGAIN;

    assert(c->fd >= 0 && (c->has_returned || tls_inner_from(c->tls) != NULL));
    pthread_mutex_lock(&i->lock);
    if (i->n < INNER_WAITING_MAX) {
        i->waiting[i->n] = *c;
        i->n++;
        e = 0;
    }
    pthread_mutex_unlock(&i->lock);
    if (e == 0)
        wake_up(&w->link->wake);
    return e;
}

bool inner_waiting(const struct worker *w) { return atomic_load(&w->inner->n) > 0; }

bool inner_next(struct worker *w, struct inner_connection *ret)
{
    struct inner *i = w->inner;
    bool found;

    pthread_mutex_lock(&i->lock);
    found = i->n > 0;
    if (found) {
        *ret = i->waiting[0];
        i->n--;
        memmove(i->waiting, i->waiting + 1, i->n * sizeof i->waiting[0]);
    }
    pthread_mutex_unlock(&i->lock);
    return found;
}
