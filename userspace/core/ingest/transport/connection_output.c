/*
 * connection_output.c - the output to a connection's client.
 *
 * Output is a circle of ingest.tcp.output_bytes_max in which every admitted request has its
 * receipt's room reserved, so writing never fails. Over TLS the circle holds what is not encrypted
 * yet; it is encrypted into the space behind the circle, and that is sent.
 *
 * Thread:  the worker's.
 * Memory:  a region per connection inside one large mapping (connection.c).
 */
#include <assert.h>
#include <string.h>
#include <sys/resource.h>

#include "base/job/budget.h"
#include "ingest/core/core.h"
#include "ingest/transport/connection.h"
#include "ingest/transport/error_frame.h"
#include "net/tls/tls.h"

#define QUICK_BYTES_MAX 1024u

uint32_t connection_slot(const struct worker *w, const struct connection *c)
{
    assert(c >= w->tcp->connection && c < w->tcp->connection + w->tcp->connections_max);
    return (uint32_t)(c - w->tcp->connection);
}

uint8_t *connection_out(const struct worker *w, const struct connection *c)
{
    return w->tcp->out.at + connection_slot(w, c) * w->tcp->out_bytes;
}

/* Each possible connection reserves address space for its output. The default would take 4 GiB for
 * each worker, so under `ulimit -v` it is smaller. So it is on a node with little memory, which
 * clients that do not read could exhaust. */
uint32_t connection_output_bytes_max(const struct config *config)
{
    const uint32_t bytes = (uint32_t)config->ingest.tcp.output_bytes_max;
    struct rlimit space;
    const bool lacks_space = getrlimit(RLIMIT_AS, &space) == 0 && space.rlim_cur != RLIM_INFINITY;

    if (bytes == 1u << 20 && (lacks_space || budget_is_tight()))
        return 256u << 10;
    return bytes;
}

static uint32_t out_cap(const struct worker *w) { return w->tcp->output_bytes_max; }

bool connection_has_room(const struct worker *w, const struct connection *c, size_t bytes)
{
    return c->out_bytes + c->reserved + bytes + ERROR_BYTES_MAX <= out_cap(w);
}

void connection_reserve(struct connection *c, uint32_t bytes)
{
    c->reserved += bytes;
    c->requests++;
}

bool connection_answered(struct connection *c, uint32_t bytes)
{
    assert(c->requests > 0 && c->reserved >= bytes);
    c->requests--;
    c->reserved -= bytes;
    return c->state == CONN_OPEN || (c->state == CONN_FINISH && !c->is_dismissed);
}

/* The number of free bytes in the circle. */
static void taken(struct worker *w, struct connection *c, uint32_t bytes)
{
    assert(bytes <= c->out_bytes);
    c->out_start = (c->out_start + bytes) % out_cap(w);
    c->out_bytes -= bytes;
    if (c->out_bytes == 0)
        c->out_start = 0; /* small answers stay in the first page */
}

/* --- over TLS -----------------------------------------------------------------------------------
 */

/* Passes bytes from the circle to TLS, as many as it takes. */
static void encrypt(struct worker *w, struct connection *c)
{
    uint32_t cap = out_cap(w);

    while (c->out_bytes > 0 && tls_is_ready(c->tls)) {
        uint8_t *out = connection_out(w, c);
        uint32_t room = cap - c->out_start;
        uint32_t first = c->out_bytes < room ? c->out_bytes : room;
        struct iovec iov[2] = { { out + c->out_start, first }, { out, c->out_bytes - first } };
        ssize_t n = tls_writev(c->tls, iov, 2);

        /* An error here was already reported by tls_read(), or is a lack of memory. The output then
         * stays in the circle, and ingest.tcp.output_s_max ends the connection. */
        if (n <= 0)
            return;
        taken(w, c, (uint32_t)n);
    }
}

static uint32_t encrypted(struct worker *w, struct connection *c, const uint8_t **ret)
{
    uint8_t *cipher = connection_out(w, c) + w->tcp->cipher_at;

    if (c->cipher_bytes == 0) {
        encrypt(w, c);
        c->cipher_start = 0;
        c->cipher_bytes = (uint32_t)tls_drain(c->tls, cipher, TLS_HELD_BYTES);
        if (c->cipher_bytes > 0) {
            c->out_touched = (uint32_t)w->tcp->out_bytes;
            c->output_ns = w->now_ns; /* all earlier bytes have been taken */
        }
    }
    *ret = cipher + c->cipher_start;
    return c->cipher_bytes;
}

/* --- sending ------------------------------------------------------------------------------------
 */

/* is_quick: the send completes while it is submitted, if need be with EAGAIN. */
static void begin_send(struct worker *w, struct connection *c, bool is_quick)
{
    const uint8_t *from = connection_out(w, c) + c->out_start;
    uint32_t bytes = c->out_bytes, room = out_cap(w) - c->out_start;

    if (c->sending || c->state == CONN_DEAD)
        return;
    bytes = bytes < room ? bytes : room;
    if (c->tls != NULL)
        bytes = encrypted(w, c, &from);
    if (bytes == 0)
        return;
    is_quick = is_quick && bytes <= QUICK_BYTES_MAX;
    c->sending = true;
    if (is_quick) {
        w->tcp->quick = c;
        w->tcp->quick_bytes = bytes;
    }
    netio_send(w->io, connection_slot(w, c), c->fd, from, bytes, is_quick);
}

void connection_send(struct worker *w, struct connection *c) { begin_send(w, c, false); }

/* If the socket is full, the send is repeated after the next completion or sweep. Its client has
 * then not read for a long time. */
bool connection_send_can_wait(const struct worker *w)
{
    const struct connection *c = w->tcp->quick;

    return c != NULL && c->state == CONN_OPEN && c->pause == PAUSE_NONE && c->receiving &&
           c->out_bytes + c->cipher_bytes == w->tcp->quick_bytes &&
           (c->tls == NULL || tls_drainable(c->tls) == 0);
}

void connection_write(struct worker *w, struct connection *c, const uint8_t *data, size_t bytes)
{
    uint32_t cap = out_cap(w), at = (c->out_start + c->out_bytes) % cap, tail = cap - at;

    assert(c->out_bytes + bytes <= cap);
    if (bytes < tail)
        tail = (uint32_t)bytes;
    memcpy(connection_out(w, c) + at, data, tail);
    memcpy(connection_out(w, c), data + tail, bytes - tail);
    if (c->out_bytes == 0)
        c->output_ns = w->now_ns;
    c->out_bytes += (uint32_t)bytes;
    if (at + tail > c->out_touched)
        c->out_touched = at + tail;
    begin_send(w, c, true);
}

void connection_passed(struct worker *w, struct connection *c, uint32_t bytes)
{
    if (c->tls == NULL) {
        taken(w, c, bytes);
    } else {
        assert(bytes <= c->cipher_bytes);
        c->cipher_start += bytes;
        c->cipher_bytes -= bytes;
    }
    if (bytes > 0)
        c->output_ns = w->now_ns;
}
