/*
 * loop.c - serves the connections of one thread in turn, and takes new ones from other threads; see
 * loop.h.
 */
#include "serve/loop.h"

#include "net/keep_alive.h"

/* Connections look at their time limits, and a reader is sent its position, that often. */
#define TURN_MS 1000

static void take_given(struct loop *l)
{
    pthread_mutex_lock(&l->thread.lock);
    for (unsigned i = 0; i < l->given_n; i++)
        l->connection[l->n++] = l->given[i];
    l->given_n = 0;
    pthread_mutex_unlock(&l->thread.lock);
}

static void drop(struct loop *l, unsigned i, bool stopping)
{
    l->config.kind->close(l->config.arg, l->connection[i], stopping);
    l->connection[i] = l->connection[--l->n];
    atomic_fetch_sub(l->config.connections, 1);
}

void loop_drop(struct loop *l, unsigned i) { drop(l, i, false); }

void loop_add(struct loop *l, void *connection)
{
    assert(l->n < l->config.connections_max);
    l->connection[l->n++] = connection;
    atomic_fetch_add(l->config.connections, 1);
}

static void serve(struct loop *l)
{
    const struct loop_kind *kind = l->config.kind;

    if (kind->turn != NULL)
        kind->turn(l->config.arg);
    take_given(l);
    for (unsigned i = 0; i < l->n;) {
        if (kind->work(l->config.arg, l->connection[i], clock_monotonic_ns()))
            i++;
        else
            loop_drop(l, i);
    }
    if (kind->served != NULL)
        kind->served(l->config.arg);
}

/* Is there work that needs no waiting? */
static bool is_due(struct loop *l)
{
    const uint64_t now_ns = clock_monotonic_ns();
    bool due;

    pthread_mutex_lock(&l->thread.lock);
    due = l->given_n > 0 || thread_stops(&l->thread);
    pthread_mutex_unlock(&l->thread.lock);
    for (unsigned i = 0; i < l->n && !due; i++)
        due = l->config.kind->is_due(l->config.arg, l->connection[i], now_ns);
    return due;
}

static void wait_for_work(struct loop *l, int wait_ms)
{
    const struct loop_kind *kind = l->config.kind;
    unsigned n = 1;

    l->poll[0] = (struct pollfd){ .fd = l->wake.fd, .events = POLLIN };
    l->wait_ms = wait_ms;
    for (unsigned i = 0; i < l->n; i++)
        n += kind->waits_for(l->config.arg, l->connection[i], l->poll + n);
    if (kind->server_waits_for != NULL)
        n += kind->server_waits_for(l->config.arg, l->poll + n);
    assert(n <= 1 + l->config.connections_max + l->config.more_fds_max);
    wake_prepare(&l->wake);
    (void)poll(l->poll, n, is_due(l) ? 0 : l->wait_ms);
    wake_done(&l->wake);
    if (l->poll[0].revents != 0)
        wake_drain(&l->wake);
    for (unsigned i = 0, at = 1; kind->polled != NULL && i < l->n; i++)
        at += kind->polled(l->connection[i], l->poll + at);
}

static void loop_main(void *arg)
{
    struct loop *l = arg;
    const struct loop_kind *kind = l->config.kind;

    while (!thread_stops(&l->thread)) {
        serve(l);
        if (kind->polled != NULL || !is_due(l))
            wait_for_work(l, l->n > 0 ? TURN_MS : kind->idle_ms);
    }
}

void loop_do_work(struct loop *l, int wait_ms_max)
{
    assert(!l->thread.started && wait_ms_max >= 0);
    wait_for_work(l, wait_ms_max);
    serve(l);
}

int loop_init(struct loop *l, const struct loop_config *config)
{
    const unsigned n = config->connections_max;
    int e = wake_open(&l->wake);

    if (e < 0)
        return e;
    l->config = *config;
    l->connection = calloc(n, sizeof *l->connection);
    l->given = calloc(n, sizeof *l->given);
    l->poll = calloc(1 + n + config->more_fds_max, sizeof *l->poll);
    return l->connection == NULL || l->given == NULL || l->poll == NULL ? -ENOMEM : 0;
}

int loop_start(struct loop *l)
{
    return thread_start(&l->thread, l->config.kind->name, loop_main, l);
}

void loop_stop(struct loop *l)
{
    thread_stop(&l->thread, &l->wake);
    take_given(l);
    while (l->n > 0)
        drop(l, l->n - 1, true);
}

void loop_fini(struct loop *l)
{
    assert(!l->thread.started && l->n == 0);
    if (l->config.kind != NULL)
        wake_close(&l->wake);
    free(l->connection);
    free(l->given);
    free(l->poll);
}

bool loop_reserve(struct loop *l)
{
    if (atomic_fetch_add(l->config.connections, 1) < l->config.connections_max)
        return true;
    atomic_fetch_sub(l->config.connections, 1);
    return false;
}

int loop_take(struct loop *l, int fd, void *connection)
{
    int e = connection != NULL ? 0 : -ENOMEM;

    if (e == 0) {
        keep_alive(fd);
        /* thread_stop() takes the same lock, so loop_stop() finds whatever is given here. */
        pthread_mutex_lock(&l->thread.lock);
        if (thread_stops(&l->thread))
            e = -ESHUTDOWN;
        else
            l->given[l->given_n++] = connection;
        pthread_mutex_unlock(&l->thread.lock);
    }
    if (e == 0)
        wake_up(&l->wake);
    else
        atomic_fetch_sub(l->config.connections, 1);
    return e;
}
