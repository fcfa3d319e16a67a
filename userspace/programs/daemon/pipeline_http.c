/*
 * pipeline_http.c - the HTTP server for everything but events that are sent (serve/http/), and who
 * may use it.
 *
 * Reading takes the role of a reader, by certificate or token (net/auth/auth.h). Where neither is
 * asked for, all programs on this machine may read, unless auth.local_access is off, and no others.
 *
 * Thread:  start and stop; pipeline_http_take() a worker's; the functions of the server's source
 *          its own.
 */
#include <errno.h>
#include <stdlib.h>

#include "archive/bucket/bucket.h"
#include "base/clock.h"
#include "base/text_fault.h"
#include "daemon/state/operate.h"
#include "ingest/transport/endpoint.h"
#include "net/auth/http_bearer.h"
#include "net/http/http_cors.h"
#include "net/http/http_host.h"
#include "serve/http/http_serve.h"

struct pipeline_http {
    _Atomic(struct http_serve *) server; /* NULL: not yet */
    struct committed *committed;         /* for the server's thread */
    struct auth_view *auth;              /* the same; NULL: there are no tokens */
    struct bucket *warehouse;            /* for the catalog; NULL: there is no table */
};

/* --- who may read ----------------------------------------------------------------------------- */

static void deny(struct http_access *a, unsigned status, const char *sentence)
{
    a->status = status;
    snprintf(a->error, sizeof a->error, "%s", sentence);
}

static void authorize(void *arg, const struct http_request *r, int fd, const struct tls *tls,
                      struct http_access *ret)
{
    struct pipeline *p = arg;
    struct pipeline_http *h = atomic_load(&p->http);
    const struct http_text token = http_bearer_token(r);
    struct auth_client client = { .certificate = tls != NULL ? tls_peer(tls) : NULL };
    enum auth_verdict verdict;
    enum token_fault fault;
    struct identity who = { 0 };
    const unsigned needed =
        http_text_is(r->path, "/metrics") ? ROLE_READER | ROLE_MONITOR : ROLE_READER;
    const char *why;

    http_cors_lines(&p->config->http.cors, http_header(r, HEADER_ORIGIN), ret->headers);
    if (tls != NULL && tls_inner_from(tls) != NULL)
        client.ip = *tls_inner_from(tls);
    else
        (void)endpoint_peer(fd, &client.ip);
    auth_client_at(&client, p->config);
    if (r->is_forwarded)
        auth_client_forwarded(&client, p->config);
    if (h->auth != NULL)
        auth_renew(h->auth);
    verdict = auth_identify(h->auth, &client, token.at, token.bytes, clock_unix_ns(), &who, &fault);
    ret->status = http_bearer_status(verdict, token, &why);
    ret->ip = client.ip;
    ret->is_admin = ret->status == 0 && (who.roles & ROLE_ADMIN) != 0;
    snprintf(ret->name, sizeof ret->name, "%.71s", who.name);
    ret->auth = h->auth;
    ret->who = who;
    ret->roles = who.roles & needed;
    if (ret->status != 0)
        deny(ret, ret->status, why);
    else if (tls != NULL && tls_peer_expired(tls, clock_unix_ns()))
        deny(ret, 403, "the certificate has expired, or its CA is not trusted any more");
    else if (ret->roles == 0 && tls != NULL && !auth_accepts_certificate(h->auth, tls_peer(tls)))
        deny(ret, 403, AUTH_UNLISTED);
    else if (ret->roles == 0)
        deny(ret, 403,
             who.is_forwarded && who.name[0] == '\0'
                 ? "to read through a proxy, a client needs a reader's token"
             : verdict == AUTH_ANYBODY
                 ? "without a token or a certificate, a client may read only on the node's machine"
                 : "the role in this certificate or token may not read events");
    else if (verdict == AUTH_ANYBODY && !http_host_is_own(http_header(r, HEADER_HOST)))
        deny(ret, 403, "without tokens and TLS, the URL has to name localhost or an address");
    else if (who.until_s != INT64_MAX)
        ret->until_s = (uint64_t)who.until_s;
}

/* --- start and stop --------------------------------------------------------------------------- */

static int open_warehouse(struct pipeline_http *h, const struct config *config, char error[256])
{
    struct config_bucket bucket;
    char why[BUCKET_WHY_BYTES];
    int e;

    config_table_bucket(config, &bucket);
    e = bucket.url[0] != '\0' ? bucket_open(&h->warehouse, &bucket, why) : 0;
    return e < 0 ? text_fail(error, 256, e, "table.url: %s", why) : 0;
}

int pipeline_http_start(struct pipeline *p, char error[256])
{
    struct http_serve_config config = {
        .readers_max = p->config->http.readers_max,
        .tls = p->config->http.tls ? p->tls : NULL,
        .give_back = worker_take_back,
        .authorize = authorize,
        .authorize_arg = p,
        .data_dir = p->config->data.dir,
        .view = pipeline_view,
    };
    struct http_serve *server;
    struct pipeline_http *h;
    int e, fd;

    if (p->config->http.listen.port == 0 || config.readers_max == 0)
        return 0;
    h = calloc(1, sizeof *h);
    if (h == NULL)
        return -ENOMEM;
    atomic_store(&p->http, h);
    for (unsigned i = 0; i < p->workers && p->workers_started == 0; i++) {
        fd = worker_http_listener(p->worker[i]);
        if (fd >= 0)
            config.listener[config.listeners++] = fd;
    }
    e = open_warehouse(h, p->config, error) ?: auth_view_open(&h->auth, p->auth);
    if (e == 0)
        e = committed_open_shared(&h->committed, p->cluster, p->store, p->log_dir);
    if (e < 0)
        return e;
    config.warehouse = h->warehouse;
    pipeline_admin_source(p, h->committed, &config.source);
    /* A search in the log for older changes would hold up all other answers. */
    config.source.settings = pipeline_recent_settings;
    e = http_serve_open(&server, &config);
    if (e == 0)
        atomic_store(&h->server, server);
    return e;
}

void pipeline_http_yield(struct pipeline *p)
{
    struct pipeline_http *h = atomic_load(&p->http);
    struct http_serve *server = h != NULL ? atomic_load(&h->server) : NULL;

    if (server != NULL)
        http_serve_yield(server);
}

int pipeline_http_take(void *arg, int fd, struct tls *tls, const uint8_t *data, size_t bytes,
                       struct worker *origin)
{
    struct pipeline *p = arg;
    struct pipeline_http *h = atomic_load(&p->http);
    struct http_serve *server = h != NULL ? atomic_load(&h->server) : NULL;

    if (tls != NULL && tls_speaks_http2(tls))
        return pipeline_http2_take(p, fd, tls, data, bytes);
    if (p->config->http.readers_max == 0)
        return -ENOENT;
    return server != NULL ? http_serve_take(server, fd, tls, data, bytes, origin) : -EAGAIN;
}

void pipeline_http_stop(struct pipeline *p)
{
    struct pipeline_http *h = atomic_load(&p->http);

    if (h != NULL)
        http_serve_stop(atomic_load(&h->server));
}

void pipeline_http_close(struct pipeline *p)
{
    struct pipeline_http *h = atomic_load(&p->http);

    if (h == NULL)
        return;
    http_serve_close(atomic_load(&h->server));
    committed_close(h->committed);
    auth_view_close(h->auth);
    bucket_close(h->warehouse);
    free(h);
    atomic_store(&p->http, NULL);
}
