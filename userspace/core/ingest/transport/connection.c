/*
 * connection.c - one TCP connection: its beginning, its pauses, its end.
 *
 * Each connection has one receive at a time, which takes a buffer only when there are bytes, so
 * 65,536 idle connections hold no buffer. A connection without a receive creates back-pressure: TCP
 * itself stops the client. Frames are read in the receive buffer. A part of a frame, and frames
 * that must wait, are copied to the connection's region, so a buffer is free again at once.
 * connection_output.c has its output.
 *
 * Thread:  the worker's.
 * Memory:  two regions per connection inside two large mappings, touched when used and given back.
 * End:     FINISH writes the receipts that are due, then an Error if there is one, then shuts our
 *          side; LINGER
 *          reads until the client ends, because closing with unread bytes would reset the
 *          connection and could destroy what we sent; DEAD waits for the kernel's operations.
 */
#include <assert.h>
#include <errno.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/report.h"
#include "ingest/core/core.h"
#include "ingest/transport/connection.h"
#include "ingest/transport/endpoint.h"
#include "ingest/transport/refused.h"
#include "net/tls/tls.h"
#include "base/audit/notes.h"

#define REGION_KEEP_BYTES  4096u /* a quiet connection gives back memory above this */
#define LINGER_NS          (1 * NS_PER_S)
#define REPORT_INTERVAL_NS NS_PER_S

void connection_refused(struct worker *w, const struct connection *c, struct report_limit *limit,
                        const char *event, const char *reason, const char *why)
{
    char from[INET6_ADDRSTRLEN] = "?";
    struct in6_addr peer = { 0 };

    if (c->tls != NULL && tls_inner_from(c->tls) != NULL)
        peer = *tls_inner_from(c->tls);
    if (!IN6_IS_ADDR_UNSPECIFIED(&peer) || endpoint_peer(c->fd, &peer))
        config_address_text(&peer, from);
    audit_login(c->who.name, &peer, c->http ? "http" : "tcp", why);
    w->ledger.connections_refused++;
    refused_on(w, c, (struct refusal){ .reason = reason, .message = why, .is_reported = true });
    report_every(limit, REPORT_INTERVAL_NS, REPORT_WARN, event, "%s: %s", from, why);
}

uint8_t *connection_in(const struct worker *w, const struct connection *c)
{
    return w->tcp->in.at + connection_slot(w, c) * w->tcp->in_bytes;
}

void connection_keep(struct worker *w, struct connection *c, const uint8_t *data, size_t bytes)
{
    assert(c->in_end + bytes <= w->tcp->in_bytes);
    memcpy(connection_in(w, c) + c->in_end, data, bytes);
    c->in_end += (uint32_t)bytes;
    if (c->in_end > c->in_touched)
        c->in_touched = c->in_end;
}

void connection_receive(struct worker *w, struct connection *c)
{
    if (c->receiving || c->ended || c->pause != PAUSE_NONE ||
        (c->state != CONN_HELLO && c->state != CONN_OPEN && c->state != CONN_LINGER))
        return;
    c->receiving = true;
    netio_receive(w->io, connection_slot(w, c), c->fd);
}

bool connection_sent(struct worker *w, struct connection *c, int res)
{
    c->sending = false;
    if (w->tcp->quick == c)
        w->tcp->quick = NULL;
    if (c->state == CONN_DEAD || (res <= 0 && res != -EINTR && res != -EAGAIN)) {
        connection_kill(w, c);
        return false;
    }
    if (res < 0)
        res = 0;
    connection_passed(w, c, (uint32_t)res);
    connection_send(w, c);
    return true;
}

/* --- begin and end ------------------------------------------------------------------------- */

void connection_start(struct worker *w, int fd, struct tls *tls,
                      const struct connection_frames *frames, bool http)
{
    struct tcp *t = w->tcp;
    uint32_t slot = t->free_head;
    struct connection *c = &t->connection[slot];
    uint32_t generation = c->generation;

    assert(slot != NONE32 && c->state == CONN_FREE);
    t->free_head = c->next;
    t->connections++;
    t->http_connections += http;
    *c = (struct connection){
        .frames = frames,
        .http = http,
        .fd = fd,
        .generation = generation,
        .state = CONN_HELLO,
        .tls = tls,
        .active_ns = w->now_ns,
        .next = NONE32,
        .prev = NONE32,
    };
}

/* The connection waits for a block; NULL: it does not wait any more. */
static struct paused *paused_with(struct tcp *t, unsigned why)
{
    if (why == PAUSE_PACED)
        return &t->paced;
    return why == PAUSE_BLOCK ? &t->paused : why == PAUSE_LATE ? &t->paused_late : NULL;
}

void connection_pause(struct worker *w, struct connection *c, enum connection_pause why)
{
    struct tcp *t = w->tcp;
    struct paused *p = paused_with(t, why);
    uint32_t slot = connection_slot(w, c);

    assert(c->pause == PAUSE_NONE && why != PAUSE_NONE);
    c->pause = (uint8_t)why;
    c->paused_ns = w->now_ns;
    c->frame_ns = 0; /* the delay is ours, and not the client's */
    w->ledger.receive_paused++;
    if (p == NULL)
        return;
    c->next = NONE32;
    c->prev = p->tail;
    if (p->tail == NONE32)
        p->head = slot;
    else
        t->connection[p->tail].next = slot;
    p->tail = slot;
}

void connection_unpause(struct worker *w, struct connection *c)
{
    struct tcp *t = w->tcp;
    struct paused *p = paused_with(t, c->pause);

    if (p != NULL) {
        if (c->prev == NONE32)
            p->head = c->next;
        else
            t->connection[c->prev].next = c->next;
        if (c->next == NONE32)
            p->tail = c->prev;
        else
            t->connection[c->next].prev = c->prev;
    }
    c->pause = PAUSE_NONE;
}

/* Gives pages back. */
void connection_trim(struct worker *w, struct connection *c)
{
    if (c->in_end == 0 && c->in_touched > REGION_KEEP_BYTES) {
        (void)madvise(connection_in(w, c), w->tcp->in_bytes, MADV_DONTNEED);
        c->in_touched = 0;
    }
    if (c->out_bytes == 0 && !c->sending && c->out_touched > REGION_KEEP_BYTES) {
        (void)madvise(connection_out(w, c), w->tcp->out_bytes, MADV_DONTNEED);
        c->out_touched = 0;
    }
}

void connection_detach(struct worker *w, struct connection *c)
{
    assert(!c->receiving && !c->sending);
    netio_forget(w->io, connection_slot(w, c));
}

static void release(struct worker *w, struct connection *c)
{
    struct tcp *t = w->tcp;

    if (c->fd >= 0) { /* else it was handed over */
        connection_detach(w, c);
        close(c->fd);
    }
    c->fd = -1;
    c->in_start = c->in_end = c->out_bytes = c->cipher_bytes = 0;
    connection_trim(w, c);
    tls_free(c->tls);
    c->tls = NULL;
    c->state = CONN_FREE;
    c->generation++;
    c->next = t->free_head;
    t->free_head = connection_slot(w, c);
    assert(t->connections > 0 && t->http_connections >= c->http);
    t->connections--;
    t->http_connections -= c->http;
    t->spares -= c->is_spare;
    w->ledger.connections_closed += !c->has_returned; /* its first hand-over has counted it */
}

void connection_kill(struct worker *w, struct connection *c)
{
    if (c->state == CONN_FREE)
        return;
    if (c->state != CONN_DEAD) {
        connection_unpause(w, c);
        c->state = CONN_DEAD;
        /* Ends the operations that the kernel still has. */
        if (c->receiving || c->sending)
            (void)shutdown(c->fd, SHUT_RDWR);
    }
    if (!c->receiving && !c->sending)
        release(w, c);
}

void connection_finish(struct worker *w, struct connection *c, unsigned error)
{
    if (c->state != CONN_HELLO && c->state != CONN_OPEN)
        return;
    connection_unpause(w, c);
    c->state = CONN_FINISH;
    c->error = (uint8_t)error;
    c->in_start = c->in_end = 0;
    c->frame_ns = 0;
    connection_settle(w, c);
}

void connection_dismiss(struct worker *w, struct connection *c)
{
    assert(c->state == CONN_OPEN || c->state == CONN_FINISH);
    c->is_dismissed = true;
    if (c->state == CONN_OPEN) {
        connection_finish(w, c, sluice_v1_ErrorCode_ERROR_NOT_READY);
        return;
    }
    c->error = c->error ?: sluice_v1_ErrorCode_ERROR_NOT_READY;
    connection_settle(w, c);
}

/* Continues an end that has begun, as far as possible. */
void connection_settle(struct worker *w, struct connection *c)
{
    if (c->state != CONN_FINISH || (c->requests > 0 && !c->is_dismissed))
        return;
    if (c->error != 0 && (c->tls == NULL || tls_is_ready(c->tls))) {
        uint8_t frame[ERROR_BYTES_MAX];
        size_t bytes = c->frames->error(w, c, c->error, frame);

        c->error = 0;
        if (bytes > 0)
            connection_write(w, c, frame, bytes);
    }
    if (c->tls != NULL && c->out_bytes == 0)
        (void)tls_close_notify(c->tls);
    connection_send(w, c);
    if (connection_owes(c) || c->sending)
        return;
    if (c->ended || shutdown(c->fd, SHUT_WR) < 0) {
        connection_kill(w, c);
        return;
    }
    c->state = CONN_LINGER;
    c->linger_ns = w->now_ns + LINGER_NS;
    connection_receive(w, c);
}

struct connection *connection_of(const struct worker *w, const struct block_request *q)
{
    struct connection *c;

    if (q->transport != TRANSPORT_TCP)
        return NULL;
    c = &w->tcp->connection[q->connection];
    return c->generation == q->generation ? c : NULL;
}

void connection_output_freed(struct worker *w, struct connection *c)
{
    if (c->pause == PAUSE_OUTPUT && c->state == CONN_OPEN)
        c->frames->resume(w, c);
    connection_settle(w, c);
}

void connection_unreserve(struct worker *w, struct connection *c, uint32_t bytes)
{
    assert(c->requests > 0 && c->reserved > bytes);
    c->reserved -= bytes;
    connection_output_freed(w, c);
}
