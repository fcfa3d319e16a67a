/*
 * pipeline_http2.c - connects the HTTP/2 server (serve/http2/) with the workers, which take its
 * requests in turn.
 *
 * Thread:  start and stop; pipeline_http2_take() a worker's; connect_worker() the server's own.
 * Limits:  connections and requests have at most an eighth of RLIMIT_NOFILE, which the workers
 *          leave free (ingest/protocol/listen.c).
 */
#include <errno.h>
#include <sys/resource.h>
#include <sys/socket.h>

#include "base/clock.h"
#include "daemon/state/operate.h"
#include "ingest/transport/endpoint.h"
#include "serve/http2/http2_serve.h"

#define STREAMS_MAX 1024u

static int connect_worker(void *arg, const struct tls *client, const struct in6_addr *from)
{
    struct pipeline *p = arg;
    struct tls *tls = NULL;
    int fd[2], e;

    if (socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, fd) < 0)
        return -errno;
    e = tls_new_inner(&tls, client, from);
    if (e == 0)
        e = worker_take_stream(p->worker[p->http2_next++ % p->workers], fd[1], tls);
    if (e == 0)
        return fd[0];
    tls_free(tls);
    close(fd[0]);
    close(fd[1]);
    return e;
}

int pipeline_http2_start(struct pipeline *p)
{
    struct http2_serve_config config = {
        .connections_max = HTTP2_CONNECTIONS_MAX,
        .streams_max = STREAMS_MAX,
        .idle_ns_max = p->config->ingest.tcp.idle_s_max * NS_PER_S,
        .connect = connect_worker,
        .connect_arg = p,
    };
    struct http2_serve *server;
    struct rlimit files;
    int e;

    if (p->config->http.listen.port == 0 || !p->config->http.tls)
        return 0;
    if (getrlimit(RLIMIT_NOFILE, &files) == 0 &&
        files.rlim_cur / 8 < STREAMS_MAX + 2 * HTTP2_CONNECTIONS_MAX) {
        config.connections_max = (unsigned)files.rlim_cur / 32 + 1;
        config.streams_max = (unsigned)files.rlim_cur / 16 + 1;
    }
    if (config.connections_max > HTTP2_CONNECTIONS_MAX)
        config.connections_max = HTTP2_CONNECTIONS_MAX;
    e = http2_serve_open(&server, &config);
    if (e == 0)
        atomic_store(&p->http2, server);
    return e;
}

bool pipeline_http2_has_room(void *arg)
{
    const struct http2_serve *server = atomic_load(&((struct pipeline *)arg)->http2);

    return server != NULL && http2_serve_has_room(server);
}

int pipeline_http2_take(struct pipeline *p, int fd, struct tls *tls, const uint8_t *data,
                        size_t bytes)
{
    struct http2_serve *server = atomic_load(&p->http2);
    struct in6_addr from = IN6ADDR_ANY_INIT;

    (void)endpoint_peer(fd, &from);
    return server != NULL ? http2_serve_take(server, fd, tls, &from, data, bytes) : -EAGAIN;
}

void pipeline_http2_stop(struct pipeline *p) { http2_serve_stop(atomic_load(&p->http2)); }

void pipeline_http2_close(struct pipeline *p)
{
    http2_serve_close(atomic_load(&p->http2));
    atomic_store(&p->http2, NULL);
}
