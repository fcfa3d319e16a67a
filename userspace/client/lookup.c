/*
 * lookup.c - see lookup.h.
 */
#include "client/lookup.h"

#include <assert.h>
#include <errno.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <sys/eventfd.h>
#include <unistd.h>

#include "base/thread/thread.h"

struct lookup {
    atomic_int owners; /* who asks, and the thread */
    int fd, type;
    char host[256], port[32];
    int result;
    struct addrinfo *list;
};

int (*lookup_resolver)(const char *host, const char *port, const struct addrinfo *hints,
                       struct addrinfo **ret) = getaddrinfo;

static void leave(struct lookup *l)
{
    if (atomic_fetch_sub(&l->owners, 1) > 1)
        return;
    if (l->list)
        freeaddrinfo(l->list);
    close(l->fd);
    free(l);
}

static void finish(struct lookup *l, int result)
{
    uint64_t one = 1;
    ssize_t n;

    l->result = result;
    n = write(l->fd, &one, sizeof(one));
    assert(n == sizeof(one));
}

static void look_up(void *arg)
{
    struct lookup *l = arg;
    struct addrinfo hints = { .ai_socktype = l->type };

    finish(l, lookup_resolver(l->host, l->port, &hints, &l->list));
    leave(l);
}

static int start_thread(struct lookup *l)
{
    int rc;

    atomic_store(&l->owners, 2);
    rc = thread_start_detached("libsluice-names", 0, look_up, l);
    if (rc < 0)
        atomic_store(&l->owners, 1);
    return rc;
}

int lookup_start(struct lookup **ret, const char *host, const char *port, int type)
{
    struct addrinfo numeric = { .ai_socktype = type, .ai_flags = AI_NUMERICHOST };
    struct lookup *l = calloc(1, sizeof(*l));
    int rc = 0;

    if (!l)
        return -ENOMEM;
    assert(strlen(host) < sizeof(l->host) && strlen(port) < sizeof(l->port));
    strcpy(l->host, host);
    strcpy(l->port, port);
    l->type = type;
    atomic_store(&l->owners, 1);
    l->fd = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
    if (l->fd < 0) {
        rc = -errno;
        free(l);
        return rc;
    }
    if (getaddrinfo(host, port, &numeric, &l->list) == 0)
        finish(l, 0);
    else
        rc = start_thread(l);
    if (rc < 0)
        leave(l);
    else
        *ret = l;
    return rc;
}

int lookup_fd(const struct lookup *l) { return l->fd; }

int lookup_take(struct lookup *l, struct addrinfo **ret)
{
    uint64_t done;
    ssize_t n = read(l->fd, &done, sizeof(done));
    int result = l->result;

    assert(n == sizeof(done));
    if (result == 0) {
        *ret = l->list;
        l->list = NULL;
    }
    leave(l);
    return result;
}

void lookup_drop(struct lookup *l)
{
    if (l)
        leave(l);
}
