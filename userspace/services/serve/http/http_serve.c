/*
 * http_serve.c - runs HTTP connections on a loop (serve/loop.h), and accepts them itself until
 * there are workers; see http_serve.h.
 */
#include "serve/http/http_serve.h"

#include <fcntl.h>
#include <sys/param.h>
#include <sys/socket.h>

#include "base/alloc.h"
#include "base/clock.h"
#include "cluster/cluster.h"
#include "serve/http/route.h"
#include "serve/loop.h"

struct http_serve {
    struct loop loop;
    struct wake commits; /* for committed events; nobody sleeps on it without a subscription */
    struct http_serve_config config;
    struct http_answerer answerer;
    bool watched;
    bool follows; /* a subscription waits, since the last turn */
    _Atomic unsigned connections;
    pthread_mutex_t accept_lock; /* config.listener and listeners, once the thread runs */
};

/* --- without workers -------------------------------------------------------------------------- */

static void set_blocking(const struct http_serve *s, bool blocking)
{
    for (unsigned i = 0; i < s->config.listeners; i++) {
        int flags = fcntl(s->config.listener[i], F_GETFL);

        (void)fcntl(s->config.listener[i], F_SETFL,
                    blocking ? flags & ~O_NONBLOCK : flags | O_NONBLOCK);
    }
}

void http_serve_yield(struct http_serve *s)
{
    pthread_mutex_lock(&s->accept_lock);
    set_blocking(s, true);
    s->config.listeners = 0;
    pthread_mutex_unlock(&s->accept_lock);
}

/* Takes over a connection that nobody has read from. */
static void take_new(struct http_serve *s, int fd)
{
    struct tls *tls = NULL;
    int e = s->config.tls != NULL ? tls_new_memory(&tls, s->config.tls, true) : 0;

    if (e == 0 && tls != NULL)
        tls_take_strangers(tls); /* probes, and clients with a token */
    if (e < 0 || http_serve_take(s, fd, tls, "", 0, NULL) < 0) {
        tls_free(tls);
        close(fd);
    }
}

static void accept_some(struct http_serve *s)
{
    pthread_mutex_lock(&s->accept_lock);
    for (unsigned i = 0; i < s->config.listeners; i++) {
        int fd = accept4(s->config.listener[i], NULL, NULL, SOCK_CLOEXEC | SOCK_NONBLOCK);

        if (fd >= 0)
            take_new(s, fd);
    }
    pthread_mutex_unlock(&s->accept_lock);
}

/* --- the thread ------------------------------------------------------------------------------- */

static void on_turn(void *arg)
{
    struct http_serve *s = arg;

    cluster_set_impatient(true); /* one waiting request would hold up the probes */
    if (s->follows) {
        wake_done(&s->commits);
        wake_drain(&s->commits);
    }
    s->follows = false;
    s->config.source.log.rest(s->config.source.log.arg);
    accept_some(s);
}

static bool on_work(void *arg, void *connection, uint64_t now_ns)
{
    struct http_answerer *a = &((struct http_serve *)arg)->answerer;
    struct http_connection *c = connection;
    const unsigned before = c->status;
    bool goes_on;

    a->now_ns = now_ns;
    if (http_connection_read(c, now_ns)) {
        http_route(a, c);
        a->readers += c->stream != NULL && !c->is_scrape;
    }
    goes_on = http_connection_work(c, now_ns);
    if (before == 0 && c->status != 0) {
        assert(c->status < HTTP_STATUSES_MAX);
        a->answers.by_status[c->status]++;
    }
    return goes_on;
}

static bool on_is_due(void *arg, const void *connection, uint64_t now_ns)
{
    return http_connection_is_due(connection, now_ns);
}

static unsigned on_waits_for(void *arg, const void *connection, struct pollfd *ret)
{
    struct http_serve *s = arg;
    const struct http_connection *c = connection;
    const uint64_t due_ns = c->stream != NULL ? c->stream->due_ns : 0;
    const uint64_t now_ns = due_ns != 0 ? clock_monotonic_ns() : 0;

    if (due_ns > now_ns)
        s->loop.wait_ms = (int)MIN((uint64_t)s->loop.wait_ms, (due_ns - now_ns) / NS_PER_MS + 1);
    s->follows |= c->stream != NULL && c->stream->kind->is_endless;
    *ret = (struct pollfd){ .fd = c->fd, .events = http_connection_events(c) };
    return 1;
}

static unsigned on_server_waits_for(void *arg, struct pollfd *ret)
{
    struct http_serve *s = arg;
    unsigned n;

    pthread_mutex_lock(&s->accept_lock);
    for (n = 0; n < s->config.listeners; n++)
        ret[n] = (struct pollfd){ .fd = s->config.listener[n], .events = POLLIN };
    pthread_mutex_unlock(&s->accept_lock);
    if (s->follows) {
        ret[n++] = (struct pollfd){ .fd = s->commits.fd, .events = POLLIN };
        wake_prepare(&s->commits);
    }
    return n;
}

static void on_close(void *arg, void *connection, bool stopping)
{
    struct http_serve *s = arg;
    struct http_connection *c = connection;

    s->answerer.readers -= c->stream != NULL && !c->is_scrape;
    if (c->state == HTTP_ANSWERED &&
        s->config.give_back(c->origin, c->fd, c->tls, c->unread) == 0) {
        c->unread = (struct buffer){};
        http_connection_give_back(c);
    } else {
        http_connection_close(c);
    }
}

static const struct loop_kind http_kind = {
    .name = "sluice-http",
    .idle_ms = LOG_READER_REST_MS,
    .turn = on_turn,
    .work = on_work,
    .is_due = on_is_due,
    .waits_for = on_waits_for,
    .server_waits_for = on_server_waits_for,
    .close = on_close,
};

int http_serve_open(struct http_serve **ret, const struct http_serve_config *config)
{
    struct http_serve *s = ALLOC_ALIGNED(struct http_serve);
    int e;

    assert(config->readers_max > 0 && config->readers_max <= HTTP_READERS_MAX);
    if (s == NULL)
        return -ENOMEM;
    s->config = *config;
    s->answerer.config = &s->config;
    s->answerer.connections = &s->connections;
    s->answerer.tasks.wake = s->answerer.scrapes.wake = &s->loop.wake;
    set_blocking(s, false);
    e = wake_open(&s->commits);
    if (e == 0)
        e = fetch_buffer_init(&s->answerer.fetched);
    if (e == 0)
        e = config->source.watch(config->source.arg, &s->commits);
    s->watched = e == 0;
    if (e == 0)
        e = loop_init(&s->loop,
                      &(struct loop_config){
                          .kind = &http_kind,
                          .arg = s,
                          .connections = &s->connections,
                          .connections_max = config->readers_max + HTTP_SPARE_CONNECTIONS,
                          .more_fds_max = HTTP_LISTENERS_MAX + 1,
                      })
                ?: loop_start(&s->loop);
    if (e < 0) {
        http_serve_close(s);
        return e;
    }
    *ret = s;
    return 0;
}

void http_serve_stop(struct http_serve *s)
{
    if (s == NULL)
        return;
    loop_stop(&s->loop);
    if (s->watched)
        s->config.source.unwatch(s->config.source.arg, &s->commits);
    s->watched = false;
    tasks_wait(&s->answerer.tasks);
    tasks_wait(&s->answerer.scrapes);
}

void http_serve_close(struct http_serve *s)
{
    if (s == NULL)
        return;
    http_serve_stop(s);
    fetch_buffer_fini(&s->answerer.fetched);
    loop_fini(&s->loop);
    wake_close(&s->commits);
    free(s);
}

int http_serve_take(struct http_serve *s, int fd, struct tls *tls, const void *bytes, size_t n,
                    struct worker *origin)
{
    struct http_connection *c = NULL;
    int e;

    if (!loop_reserve(&s->loop))
        return -ENOSPC;
    if (http_connection_open(&c, fd, tls, bytes, n, clock_monotonic_ns()) == 0)
        c->origin = origin;
    e = loop_take(&s->loop, fd, c);
    if (e == -ESHUTDOWN)
        http_connection_give_back(c);
    return e;
}

unsigned http_serve_connections(const struct http_serve *s) { return atomic_load(&s->connections); }
