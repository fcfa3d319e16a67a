/*
 * listen.c - TCP: listeners, memory of all connections, deadlines.
 *
 * Thread:  listen_open() and listen_close() any; the rest the worker's.
 * Memory:  connections are allocated, their regions mapped and touched when used.
 * Limits:  ingest.tcp.connections_max, or as many as RLIMIT_NOFILE leaves. Further ones get an
 *          Error, and are closed. HTTP has some spare connections beyond the limit, so that health
 *          checks and other reads, which leave the worker at once, still reach a full node.
 * Counts:  connections_accepted, _refused, _timed_out.
 */
#include <errno.h>
#include <netinet/tcp.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/resource.h>
#include <unistd.h>

#include "base/alloc.h"
#include "base/clock.h"
#include "ingest/blocks/receipt.h"
#include "ingest/core/core.h"
#include "ingest/protocol/http.h"
#include "ingest/protocol/listen.h"
#include "ingest/protocol/stream.h"
#include "ingest/transport/connection.h"
#include "ingest/transport/endpoint.h"
#include "ingest/transport/inner.h"
#include "ingest/transport/refused.h"
#include "ingest/transport/sender.h"
#include "ingest/transport/reserve.h"
#include "ingest/xdp/prefilter.h"
#include "net/frame.h"
#include "net/tls/tls.h"

#define SWEEP_INTERVAL_NS (100 * NS_PER_MS)
#define SWEEP_SLOTS       4096u
#define SPARES_MAX        32u
#define SPARE_WAIT_NS     (3 * NS_PER_S) /* for the request of a spare connection */
#define CROWDED_IDLE_NS   NS_PER_S       /* a crowded worker keeps an idle reader so long */
#define DESCRIPTORS_KEPT  320u /* for the log, the dedupe index and other parts that open files */

static size_t pages(size_t bytes) { return (bytes + 4095) & ~(size_t)4095; }

static int memory_open(struct worker *w, char error[256])
{
    struct tcp *t = w->tcp;

    /* Room for a frame that is nearly complete, and a buffer behind it. */
    t->in_bytes =
        pages(w->config->ingest.tcp.frame_bytes_max + FRAME_LENGTH_BYTES_MAX + TCP_BUFFER_BYTES);
    if (t->http != NONE32 && t->in_bytes < http_region_bytes(w->config))
        t->in_bytes = pages(http_region_bytes(w->config));
    t->out_bytes = pages(t->output_bytes_max);
    t->cipher_at = t->out_bytes;
    if (w->wc.tls != NULL || w->wc.http_tls != NULL) {
        /* TLS may have kept bytes of an earlier buffer, which are added to this one. */
        t->in_bytes += pages(TLS_HELD_BYTES + TLS_RECORD_BYTES);
        t->out_bytes += pages(TLS_HELD_BYTES);
        t->plain = malloc(TCP_PLAIN_BYTES);
        if (t->plain == NULL)
            goto fail;
    }
    t->free_head = NONE32;
    t->connection = calloc(t->connections_max, sizeof *t->connection);
    for (uint32_t i = t->connection ? t->connections_max : 0; i > 0; i--) {
        t->connection[i - 1] = (struct connection){ .fd = -1, .next = t->free_head };
        t->free_head = i - 1;
    }
    t->memory = alloc_map(TCP_BUFFERS * TCP_BUFFER_BYTES, MAP_NORESERVE);
    if (!t->connection || !t->memory || reserve_open(&t->in, t->in_bytes, t->connections_max) < 0 ||
        reserve_open(&t->out, t->out_bytes, t->connections_max) < 0)
        goto fail;
    return 0;

fail:
    snprintf(error, 256, "no memory for ingest.tcp.connections_max = %u",
             t->connections_max - t->spares_max);
    return -ENOMEM;
}

static uint32_t listeners_wanted(const struct config *c)
{
    return (c->ingest.tcp.enabled ? c->ingest.address.n : 0) + (c->http.listen.port != 0);
}

/* Without a descriptor, the log and the node cannot continue, so clients never get the last ones.
 * The kernel accepts all waiting connections before we see the first of them, so those count as
 * well. */
static void limits_init(struct worker *w)
{
    uint64_t listeners = listeners_wanted(w->config), workers = config_workers(w->config);
    uint64_t kept = DESCRIPTORS_KEPT + 3ull * w->config->admin.connections_max / 2 +
                    2ull * CONFIG_ADMIN_RESERVE;
    struct tcp *t = w->tcp;
    struct rlimit limit;
    uint64_t share, room;

    t->backlog = w->config->ingest.tcp.backlog;
    t->spares_max = w->config->http.listen.port != 0 ? SPARES_MAX : 0;
    t->connections_max = w->config->ingest.tcp.connections_max + t->spares_max;
    if (listeners == 0 || getrlimit(RLIMIT_NOFILE, &limit) < 0)
        return;
    kept += workers * (2 * listeners + 4) + prefilter_descriptors(w->wc.prefilter);
    /* Readers leave their worker, but keep their descriptors. */
    kept += w->config->ingest.tcp.readers_max;
    if (w->config->http.listen.port != 0)
        kept += w->config->http.readers_max + CONFIG_HTTP_RESERVE;
    if (w->wc.http_tls != NULL) /* for HTTP/2: pipeline_http2.c */
        kept += limit.rlim_cur / 8;
    if (w->config->rules
            .enabled) /* for the targets of a quarter of their seats: deliver/runner.h */
        kept += limit.rlim_cur / 16;
    if (kept > limit.rlim_cur / 2)
        kept = limit.rlim_cur / 2;
    share = (limit.rlim_cur - kept) / workers;
    if (t->backlog > share / (4 * listeners))
        t->backlog = (uint32_t)(share / (4 * listeners));
    room = share - listeners * t->backlog;
    room -= room > listeners ? listeners : 0; /* a backlog of n holds n + 1 */
    if (t->connections_max <= room)
        return;
    t->connections_max = room > 0 ? (uint32_t)room : 1;
    t->spares_max = MIN(t->spares_max, t->connections_max / 8);
    worker_note(w, "%u of %u TCP connections: RLIMIT_NOFILE is %ju",
                t->connections_max - t->spares_max, w->config->ingest.tcp.connections_max,
                (uintmax_t)limit.rlim_cur);
}

static int listener_open(struct worker *w, const struct in6_addr *ip, uint16_t port,
                         char error[256])
{
    struct tcp *t = w->tcp;
    int fd = endpoint_bind(w, ip, SOCK_STREAM, port, error);

    if (fd < 0)
        return fd;
    t->at[t->n++] = (struct listener){ .fd = fd };
    if (listen(fd, (int)t->backlog) < 0) {
        int rc = -errno;

        snprintf(error, 256, "cannot listen on TCP port %u: %s", port, strerror(-rc));
        return rc;
    }
    return 0;
}

/* Opens the listeners for frames, and that for HTTP. */
static int listeners_open(struct worker *w, char error[256])
{
    const struct config *config = w->config;
    uint16_t port = (uint16_t)config->ingest.port;
    struct tcp *t = w->tcp;
    int rc = 0;

    for (unsigned i = 0; i < config->ingest.address.n && config->ingest.tcp.enabled; i++) {
        rc = listener_open(w, &config->ingest.address.at[i].ip, port, error);
        if (rc < 0)
            return rc;
        port = endpoint_port(t->at[i].fd);
    }
    if (config->http.listen.port == 0)
        return 0;
    t->http = t->n;
    rc = listener_open(w, &config->http.listen.ip, (uint16_t)config->http.listen.port, error);
    return rc < 0 ? rc : http_open(w, error);
}

int listen_open(struct worker *w, char error[256])
{
    struct tcp *t = w->tcp;
    uint64_t events;
    int rc;

    t->http = NONE32;
    t->paused = t->paused_late = t->paced = (struct paused){ NONE32, NONE32 };
    if (listeners_wanted(w->config) == 0)
        return 0;
    limits_init(w);
    t->output_bytes_max = connection_output_bytes_max(w->config);
    /* There must always be room for one receipt. */
    events = (t->output_bytes_max - 2 * ERROR_BYTES_MAX - RECEIPT_BYTES_BASE) / RECEIPT_BYTES_EVENT;
    t->batch_events_max = events < BATCH_EVENTS_MAX ? (uint32_t)events : BATCH_EVENTS_MAX;
    rc = listeners_open(w, error);
    return rc < 0 ? rc : memory_open(w, error);
}

void listen_provide(struct worker *w)
{
    for (uint32_t b = 0; b < TCP_BUFFERS && w->tcp->n > 0; b++)
        connection_provide(w, b);
}

void listen_close(struct worker *w)
{
    struct tcp *t = w->tcp;

    for (uint32_t i = 0; i < t->n; i++) {
        if (t->at[i].fd >= 0)
            close(t->at[i].fd);
    }
    for (uint32_t i = 0; t->connection && i < t->connections_max; i++) {
        if (t->connection[i].fd >= 0)
            close(t->connection[i].fd);
        tls_free(t->connection[i].tls);
    }
    alloc_unmap(t->memory, TCP_BUFFERS * TCP_BUFFER_BYTES);
    reserve_close(&t->in);
    reserve_close(&t->out);
    free(t->connection);
    free(t->plain);
    inner_close(w);
    http_close(w);
}

/* --- accepting ----------------------------------------------------------------------------- */

static void accept_arm(struct worker *w)
{
    struct tcp *t = w->tcp;

    for (uint32_t i = 0; i < t->n && !t->stopped; i++) {
        if (t->at[i].armed || w->now_ns < t->accept_ns)
            continue;
        netio_accept(w->io, i, t->at[i].fd);
        t->at[i].armed = true;
    }
}

static const struct connection_frames *frames_of(const struct worker *w, uint32_t at)
{
    return at == w->tcp->http ? &http_frames : &stream_frames;
}

/* NULL: plaintext. */
static struct tls_context *tls_of(const struct worker *w, uint32_t at)
{
    return at == w->tcp->http ? w->wc.http_tls : w->wc.tls;
}

/* Sends the reason, which is only possible in plaintext, and closes. Reads the client's bytes
 * first, because unread bytes would turn the close into a reset. */
static void turn_away(struct worker *w, uint32_t at, int fd, bool secret, unsigned error)
{
    uint8_t frame[ERROR_BYTES_MAX], ignored[512];
    size_t bytes = frames_of(w, at)->error(w, NULL, error, frame);

    if (!secret)
        (void)!send(fd, frame, bytes, MSG_DONTWAIT | MSG_NOSIGNAL);
    (void)shutdown(fd, SHUT_WR);
    (void)!recv(fd, ignored, sizeof ignored, MSG_DONTWAIT);
    close(fd);
    w->ledger.connections_refused++;
}

/* HTTP gets half of the connections, so that web clients leave room for producers. */
static bool is_full(const struct tcp *t, uint32_t at)
{
    const uint32_t limit = t->connections_max - t->spares_max;

    return t->connections - t->spares >= limit ||
           (at == t->http && t->http_connections - t->spares >= (limit + 1) / 2);
}

/* Makes room for another connection. Returns 0, or the error with which it is turned away. */
static unsigned make_room(struct tcp *t, uint32_t at)
{
    if (t->stopped)
        return sluice_v1_ErrorCode_ERROR_STOPPING;
    if (is_full(t, at) && (at != t->http || t->spares == t->spares_max))
        return sluice_v1_ErrorCode_ERROR_TOO_MANY_CONNECTIONS;
    return reserve_reach(&t->in, t->free_head) && reserve_reach(&t->out, t->free_head)
               ? 0
               : ERROR_NO_MEMORY;
}

/* Takes the room that make_room() has found. */
static struct connection *begin(struct worker *w, uint32_t at, int fd, struct tls *tls)
{
    struct tcp *t = w->tcp;
    struct connection *c = &t->connection[t->free_head];
    const bool is_spare = is_full(t, at);

    connection_start(w, fd, tls, frames_of(w, at), at == t->http);
    c->is_spare = is_spare;
    t->spares += is_spare;
    assert(t->spares <= t->spares_max);
    return c;
}

void listen_on_accept(struct worker *w, uint32_t at, const struct netio_completion *done)
{
    struct tls_context *x = tls_of(w, at);
    struct tcp *t = w->tcp;
    struct tls *tls = NULL;
    unsigned error;
    int one = 1;

    if (!(done->flags & NETIO_MORE))
        t->at[at].armed = false;
    if (done->result < 0) {
        /* There are no descriptors or no memory left, so another accept would fail at once. */
        if (done->result == -EMFILE || done->result == -ENFILE || done->result == -ENOMEM ||
            done->result == -ENOBUFS)
            t->accept_ns = w->now_ns + SWEEP_INTERVAL_NS;
        return;
    }
    if (sender_is_denied(w, done->result)) {
        struct refusal r = { .transport = at == t->http ? "http" : "tcp",
                             .reason = "source_denied" };

        if (endpoint_peer(done->result, &r.ip))
            refused_note(w, &r);
        close(done->result);
        w->ledger.connections_refused++;
        w->ledger.connections_denied++;
        return;
    }
    w->ledger.connections_accepted++;
    (void)setsockopt(done->result, IPPROTO_TCP, TCP_NODELAY, &one, sizeof one);
    error = make_room(t, at);
    if (error == 0 && x != NULL)
        error = tls_new_memory(&tls, x, true) < 0 ? ERROR_NO_MEMORY : 0;
    if (error != 0)
        turn_away(w, at, done->result, x != NULL, error);
    else {
        if (tls != NULL && at == t->http) {
            tls_take_strangers(tls); /* who show a token */
            if (w->wc.has_http2 != NULL && w->wc.has_http2(w->wc.take_http_arg))
                tls_offer_http2(tls);
        }
        connection_receive(w, begin(w, at, done->result, tls));
    }
}

/* Continues a connection that the HTTP server has returned, with its next requests if they came. */
static void take_back(struct worker *w, struct connection *c, const struct buffer *unread)
{
    c->has_returned = true;
    c->state = CONN_OPEN;
    if (unread->bytes > 0)
        connection_keep(w, c, unread->data, unread->bytes);
    c->frames->resume(w, c);
}

void listen_take_inner(struct worker *w)
{
    struct tcp *t = w->tcp;

    for (struct inner_connection given; inner_waiting(w) && inner_next(w, &given);) {
        const unsigned error = make_room(t, t->http);

        w->ledger.connections_accepted += !given.has_returned;
        if (error != 0) {
            turn_away(w, t->http, given.fd, given.has_returned, error);
            tls_free(given.tls);
        } else if (given.has_returned) {
            take_back(w, begin(w, t->http, given.fd, given.tls), &given.unread);
        } else {
            connection_receive(w, begin(w, t->http, given.fd, given.tls));
        }
        buffer_fini(&given.unread);
    }
}

/* Has the client read over HTTP, and does it only keep the connection for its next request? */
static bool is_idle_reader(const struct worker *w, const struct connection *c)
{
    return c->has_returned && c->state == CONN_OPEN && !http_exchange_of(w, c)->begun &&
           c->in_end == 0 && !connection_owes(c);
}

/* Accepts no more connections. Existing ones get their receipts and an Error. */
void listen_drain(struct worker *w)
{
    struct tcp *t = w->tcp;

    t->stopped = true;
    for (uint32_t i = 0; i < t->n; i++) {
        (void)shutdown(t->at[i].fd, SHUT_RD); /* new connections are refused from now on */
        if (t->at[i].armed)
            netio_cancel(w->io, NETIO_ACCEPT, i);
    }
    for (uint32_t i = 0; i < t->connections_max && t->n > 0; i++) {
        struct connection *c = &t->connection[i];

        if (is_idle_reader(w, c)) /* its client does not watch it, so lingering would only delay */
            connection_kill(w, c);
        else
            connection_finish(w, c, sluice_v1_ErrorCode_ERROR_STOPPING);
    }
}

/* --- deadlines ----------------------------------------------------------------------------- */

static void timed_out(struct worker *w, struct connection *c, unsigned error)
{
    w->ledger.connections_timed_out++;
    if (error == sluice_v1_ErrorCode_ERROR_FRAME_TIMEOUT && c->frame_ns > 0)
        refused_on(w, c,
                   (struct refusal){ .reason = "request_timeout",
                                     .message = "not complete within ingest.tcp.frame_s_max" });
    if (error == 0)
        connection_kill(w, c);
    else
        connection_finish(w, c, error);
}

/* Does the connection wait for a cluster thread that cannot answer? */
static bool waits_in_vain(const struct worker *w, const struct connection *c)
{
    if (c->pause == PAUSE_DISMISSAL)
        return true;
    return w->tcp->dismisses && !c->is_dismissed &&
           (c->requests > 0 || c->pause == PAUSE_BLOCK || c->pause == PAUSE_LATE);
}

static void look_at(struct worker *w, struct connection *c)
{
    const struct config_tcp *limit = &w->config->ingest.tcp;
    uint64_t now = w->now_ns, frame_max = limit->frame_s_max * NS_PER_S;
    const unsigned lapsed = c->state != CONN_OPEN       ? 0
                            : c->frames->outlives_token ? sender_certificate_lapsed(w, c)
                                                        : sender_lapsed(w, c);

    if (connection_owes(c) && now - c->output_ns > limit->output_s_max * NS_PER_S)
        timed_out(w, c, 0);
    else if (c->state == CONN_LINGER && now > c->linger_ns)
        connection_kill(w, c);
    else if (c->is_spare && (c->state == CONN_HELLO || c->state == CONN_OPEN) &&
             now - c->active_ns > SPARE_WAIT_NS)
        timed_out(w, c, sluice_v1_ErrorCode_ERROR_TOO_MANY_CONNECTIONS);
    else if (c->state == CONN_HELLO && now - c->active_ns > frame_max)
        timed_out(w, c, sluice_v1_ErrorCode_ERROR_FRAME_TIMEOUT);
    else if (c->state == CONN_OPEN && c->frame_ns > 0 && now - c->frame_ns > frame_max)
        timed_out(w, c, sluice_v1_ErrorCode_ERROR_FRAME_TIMEOUT);
    else if (c->state == CONN_OPEN && c->requests == 0 && c->pause == PAUSE_NONE &&
             now - c->active_ns > limit->idle_s_max * NS_PER_S)
        timed_out(w, c, sluice_v1_ErrorCode_ERROR_IDLE_TIMEOUT);
    else if (is_idle_reader(w, c) && connection_is_crowded(w->tcp) &&
             now - c->active_ns > CROWDED_IDLE_NS)
        connection_kill(w, c);
    else if (waits_in_vain(w, c))
        connection_dismiss(w, c);
    else if (lapsed != 0)
        connection_finish(w, c, lapsed);
    else if (c->frames->waited != NULL && (c->pause == PAUSE_BLOCK || c->pause == PAUSE_LATE) &&
             now - c->paused_ns > CONNECTION_PATIENCE_NS)
        c->frames->waited(w, c);
    else if (c->pause == PAUSE_TIME && now >= c->resume_ns)
        c->frames->resume(w, c);
    else if (c->state == CONN_OPEN && now - c->active_ns > NS_PER_S)
        connection_trim(w, c);
}

uint64_t listen_due_ns(const struct worker *w)
{
    const struct tcp *t = w->tcp;
    bool accept = t->n > 0 && w->now_ns < t->accept_ns && !t->stopped;

    if (t->paced.head != NONE32 && t->pacing.period.end_ns < t->sweep_ns)
        return t->pacing.period.end_ns;
    return t->connections > 0 || accept ? t->sweep_ns : UINT64_MAX;
}

/* Checks a part of the connections at a time, so that a turn stays short. */
static void sweep(struct worker *w)
{
    struct tcp *t = w->tcp;
    uint32_t n = t->connections_max < SWEEP_SLOTS ? t->connections_max : SWEEP_SLOTS;

    if (w->now_ns < t->sweep_ns)
        return;
    t->sweep_ns = w->now_ns + SWEEP_INTERVAL_NS;
    t->dismisses = pulse_dismisses(&cluster_common(w->link)->pulse, &t->pulse_watch, w->now_ns);
    for (; n > 0 && t->connections > 0; n--) {
        struct connection *c = &t->connection[t->sweep_at];

        t->sweep_at = t->sweep_at + 1 == t->connections_max ? 0 : t->sweep_at + 1;
        if (c->state != CONN_FREE && c->state != CONN_DEAD)
            look_at(w, c);
    }
}

void listen_turn_end(struct worker *w)
{
    if (w->tcp->n == 0)
        return;
    sweep(w);
    accept_arm(w);
}
