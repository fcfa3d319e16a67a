/*
 * http2_serve.c - runs HTTP/2 connections and their requests on a loop (serve/loop.h); see
 * http2_serve.h.
 */
#include "serve/http2/http2_serve.h"

#include "base/alloc.h"
#include "serve/http2/http2_connection.h"
#include "serve/loop.h"

struct http2_serve {
    struct loop loop;
    struct http2_serve_config config;
    _Atomic unsigned connections;
    unsigned streams; /* of all */
};

static bool on_work(void *arg, void *connection, uint64_t now_ns)
{
    struct http2_serve *s = arg;
    struct http2_connection *c = connection;

    if (c->session == NULL && http2_connection_begin(c, &s->config, &s->streams, now_ns) < 0)
        return false;
    return !c->broken && http2_connection_work(c, now_ns);
}

static bool on_is_due(void *arg, const void *connection, uint64_t now_ns)
{
    const struct http2_connection *c = connection;

    return c->more && http2_connection_events(c) == POLLIN;
}

/* The client's socket, and that of each request to a worker. */
static unsigned on_waits_for(void *arg, const void *connection, struct pollfd *ret)
{
    const struct http2_connection *c = connection;
    unsigned n = 0;

    ret[n++] = (struct pollfd){ .fd = c->fd, .events = http2_connection_events(c) };
    for (const struct http2_stream *t = c->streams; t != NULL; t = t->next) {
        const short events = http2_stream_events(t);

        ret[n++] = (struct pollfd){ .fd = events != 0 ? t->fd : -1, .events = events };
    }
    return n;
}

static unsigned on_polled(void *connection, const struct pollfd *from)
{
    struct http2_connection *c = connection;
    unsigned n = 0;

    c->revents = from[n++].revents;
    for (struct http2_stream *t = c->streams; t != NULL; t = t->next)
        t->revents = from[n++].revents;
    return n;
}

static void on_close(void *arg, void *connection, bool stopping)
{
    http2_connection_close(connection);
}

static const struct loop_kind http2_kind = {
    .name = "sluice-http2",
    .idle_ms = -1,
    .work = on_work,
    .is_due = on_is_due,
    .waits_for = on_waits_for,
    .polled = on_polled,
    .close = on_close,
};

int http2_serve_open(struct http2_serve **ret, const struct http2_serve_config *config)
{
    struct http2_serve *s = ALLOC_ALIGNED(struct http2_serve);
    int e;

    assert(config->connections_max > 0 && config->connections_max <= HTTP2_CONNECTIONS_MAX);
    if (s == NULL)
        return -ENOMEM;
    s->config = *config;
    e = loop_init(&s->loop,
                  &(struct loop_config){
                      .kind = &http2_kind,
                      .arg = s,
                      .connections = &s->connections,
                      .connections_max = 2 * config->connections_max,
                      .more_fds_max = config->streams_max,
                  })
            ?: loop_start(&s->loop);
    if (e < 0) {
        http2_serve_close(s);
        return e;
    }
    *ret = s;
    return 0;
}

void http2_serve_stop(struct http2_serve *s)
{
    if (s != NULL)
        loop_stop(&s->loop);
}

void http2_serve_close(struct http2_serve *s)
{
    if (s == NULL)
        return;
    loop_stop(&s->loop);
    loop_fini(&s->loop);
    free(s);
}

bool http2_serve_has_room(const struct http2_serve *s)
{
    return atomic_load(&s->connections) < s->config.connections_max;
}

int http2_serve_take(struct http2_serve *s, int fd, struct tls *tls, const struct in6_addr *from,
                     const void *bytes, size_t n)
{
    struct http2_connection *c = NULL;
    int e;

    if (!loop_reserve(&s->loop))
        return -ENOSPC;
    (void)http2_connection_open(&c, fd, tls, from, bytes, n);
    e = loop_take(&s->loop, fd, c);
    if (e < 0)
        free(c);
    return e;
}
