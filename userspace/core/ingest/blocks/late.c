/*
 * late.c - puts requests with late events into blocks of their own.
 *
 * An event that is older than what the dedupe index has in memory may have to be looked up on the
 * disk before it is decided about (cluster_common.late_before_ns). Its block waits for that, so it
 * may only have late requests. The stages find out whether a request has such an event. At that
 * time, its events are the last ones of the open block, and they move to the late one. The next
 * requests of that connection go there at once.
 *
 * Order: a late block is handed over only when all blocks before it are answered. While a
 *        connection has requests in late blocks, all its requests go into these. So the events of a
 *        connection stay in order in the log and in the receipts, and the cluster need not keep the
 *        order of these blocks. Events without a receipt move one by one.
 *
 * Thread:  the worker's.
 * Memory:  LATE_BLOCKS blocks, in addition to those of blocks.c, and one more on demand.
 * Limits:  one of them is with the cluster at a time. Only connections with late requests wait for
 *          room. One block is kept for connections that have just become late. If that has no room
 *          either, their requests are refused as OVERLOADED. No request can join a block with
 *          another fence, so one more is kept for datagrams, and one for a fenced connection that
 *          has just become late. Plain datagrams without room go to datagram_queue.c, because the
 *          blocks are full long before an outage is noticed.
 * Counts:  late_events, late_refused.
 */
#include <assert.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "base/alloc.h"
#include "base/clock.h"
#include "ingest/blocks/ack.h"
#include "ingest/blocks/blocks.h"
#include "ingest/blocks/datagram_queue.h"
#include "ingest/blocks/fill.h"
#include "ingest/blocks/late.h"
#include "ingest/core/core.h"
#include "ingest/stages/stages.h"
#include "ingest/transport/connection.h"

#define KEPT_BLOCKS 3u
#define NOT_YET     UINT64_MAX /* late_closed.after: the turn is not over */
/* For the number of a batch whose events move here (sequence.c). */
#define LATE_RANGE_ROOM (sizeof(struct block_range) + BLOCK_PADDING_ROOM)
#define RECENT_NS       (60 * NS_PER_S)

static struct block *block_new(const struct worker *w)
{
    struct block *b = ALLOC_ALIGNED(struct block);

    if (b != NULL && block_init(b, w->wc.id) == 0)
        return b;
    free(b);
    return NULL;
}

static void block_free(struct block *b)
{
    if (b != NULL)
        block_fini(b);
    free(b);
}

int late_open(struct worker *w, char error[256])
{
    struct late *l = w->late;

    for (; l->ready < LATE_BLOCKS; l->ready++) {
        struct block *b = l->block[l->ready] = block_new(w);

        if (b == NULL) {
            snprintf(error, 256, "no memory for blocks of late events");
            return -ENOMEM;
        }
        b->late = true;
        l->free[l->free_n++] = b;
    }
    return 0;
}

void late_close(struct worker *w)
{
    while (w->late->ready > 0)
        block_free(w->late->block[--w->late->ready]);
    block_free(w->late->overflow);
}

/* --- room ---------------------------------------------------------------------------------------
 */

static bool is_used(const struct block *b) { return b != NULL && b->requests + b->events > 0; }

static void close_open(struct late *l)
{
    assert(is_used(l->open) && l->closed_n < LATE_BLOCKS);
    l->closed[l->closed_n++] = (struct late_closed){ .block = l->open, .after = NOT_YET };
    l->open = NULL;
}

/* Takes an empty block as the open one, unless no more than `kept` are free. */
static bool open_next(struct worker *w, uint32_t kept, uint64_t fence)
{
    struct late *l = w->late;

    if (l->open != NULL && !is_used(l->open)) {
        l->open->fence = fence;
        return true;
    }
    if (l->free_n <= kept)
        return false;
    if (l->open != NULL)
        close_open(l);
    l->open = l->free[--l->free_n];
    block_reset(l->open);
    l->open->fence = fence;
    late_batches_of(l, l->open)->n = 0;
    return true;
}

enum admit late_admit(struct worker *w, uint32_t n, uint32_t event_bytes)
{
    const struct block *b = w->late->open;

    if (b != NULL && b->fence == w->blocks->fence && fill_fits(w, fill_of(b), n, event_bytes, true))
        return ADMIT_OK;
    if (!fill_fits(w, fill_none(), n, event_bytes, true))
        return ADMIT_TOO_LARGE;
    return open_next(w, KEPT_BLOCKS, w->blocks->fence) ? ADMIT_OK : ADMIT_WAIT;
}

bool late_ready(const struct worker *w) { return w->late->free_n > KEPT_BLOCKS; }

/* The receive time of b's last event. */
static uint64_t last_ns(const struct block *b)
{
    return b->receive_time_ns + b->desc[b->events - 1].receive_delta_ns;
}

/* Can b take so many of the last events of the stages' block, and keep their receive times? */
static bool has_room(const struct worker *w, const struct block *b, uint32_t events, uint32_t bytes,
                     uint32_t exceptions)
{
    const struct block *from = w->stages.open;
    const bool has_request = from->request_of[from->events - 1] != REQUEST_NONE;

    return b->events + events <= BLOCK_EVENTS_MAX && b->requests < BLOCK_REQUESTS_MAX &&
           b->exceptions + exceptions + b->events + events < BLOCK_EXCEPTIONS_MAX &&
           fill_of(b).bytes + bytes + LATE_RANGE_ROOM +
                   (b->events + events + 1) * sizeof(struct block_desc) <=
               w->block_bytes_max &&
           (has_request || b->events == 0 ||
            MAX(last_ns(from), last_ns(b)) - MIN(last_ns(from), b->receive_time_ns) <=
                BATCH_SPAN_NS);
}

/* Returns the open block, if it has so much room and the fence of the stages' block, or an empty
 * one. */
static struct block *find_room(struct worker *w, uint32_t events, uint32_t bytes,
                               uint32_t exceptions, bool is_datagram)
{
    const uint64_t fence = w->stages.open->fence;
    struct block *b = w->late->open;

    if (b != NULL && b->fence == fence && has_room(w, b, events, bytes, exceptions))
        return b;
    const uint32_t kept = !is_datagram                 ? (fence != 0 ? KEPT_BLOCKS - 1 : 0)
                          : b != NULL && b->fence != 0 ? 1
                                                       : KEPT_BLOCKS;

    return open_next(w, kept, fence) ? w->late->open : NULL;
}

static void queue_overflow(struct worker *w)
{
    struct block *b = w->late->overflow;

    if (!is_used(b))
        return;
    fill_refuse(w, b);
    datagram_queue_take_refused(w, b);
    ack_block(w, b);
    block_reset(b);
}

/* Returns the block for the queue, with so much room, or NULL if there is no queue. */
static struct block *find_overflow(struct worker *w, uint32_t events, uint32_t bytes)
{
    struct late *l = w->late;

    if (l->overflow == NULL && datagram_queue_is_on(w))
        l->overflow = block_new(w);
    if (l->overflow != NULL && !has_room(w, l->overflow, events, bytes, 0))
        queue_overflow(w);
    return l->overflow;
}

/* --- events that turn out to be late ------------------------------------------------------------
 */

/* Copies event i of `from` behind the last one of `to`. */
static void copy_event(struct block *to, const struct block *from, uint32_t i, uint16_t request)
{
    const uint64_t ns = from->receive_time_ns + from->desc[i].receive_delta_ns;
    const uint32_t delta_ns = batch_place_time(to, ns);
    const uint32_t at = to->events++;
    struct block_desc *d = &to->desc[at];

    if (at == 0)
        to->opened_ns = from->opened_ns;
    *d = from->desc[i];
    memcpy(block_payload(to) + to->bytes, block_payload(from) + d->offset, d->bytes);
    d->offset = to->bytes;
    d->receive_delta_ns = delta_ns;
    to->bytes += d->bytes;
    to->content[at] = from->content[i];
    to->position[at] = from->position[i];
    to->request_of[at] = request;
    to->type[at] = from->type[i];
    to->by_type[to->type[at]]++;
}

static void refuse_event(struct worker *w, const struct block *b, uint32_t i)
{
    w->ledger.refused[b->type[i]]++;
    w->ledger.reason[sluice_v1_Reason_OVERLOADED]++;
    w->ledger.late_refused++;
}

/* Removes the events from `first` on from b. */
static void cut_events(struct block *b, uint32_t first)
{
    if (first == b->events)
        return;
    b->bytes = b->desc[first].offset;
    while (b->events > first)
        b->by_type[b->type[--b->events]]--;
}

static void refuse_request(struct worker *w, struct block *b, uint16_t request)
{
    struct block_request *q = &b->request[request];

    for (uint32_t i = q->first; i < b->events; i++) {
        refuse_event(w, b, i);
        b->exception[b->exceptions++] = (struct block_exception){
            .request = request,
            .position = b->position[i],
            .reason = sluice_v1_Reason_OVERLOADED,
        };
    }
    cut_events(b, q->first);
    q->events = 0;
}

void late_take_request(struct worker *w)
{
    struct block *from = w->stages.open, *to;
    const uint16_t request = (uint16_t)(from->requests - 1);
    const struct block_request *q = &from->request[request];
    uint32_t exceptions = 0;
    uint16_t moved;

    assert(!from->late && q->first + q->events == from->events && q->events > 0);
    while (exceptions < from->exceptions &&
           from->exception[from->exceptions - exceptions - 1].request == request)
        exceptions++;
    to = find_room(w, q->events, from->bytes - from->desc[q->first].offset, exceptions,
                   q->transport == TRANSPORT_UDP);
    if (to == NULL) {
        refuse_request(w, from, request);
        return;
    }
    w->late->taker = to;
    moved = fill_request(w, to, q);
    to->request[moved].events = q->events;
    for (uint32_t i = q->first; i < from->events; i++)
        copy_event(to, from, i, moved);
    from->exceptions -= exceptions;
    for (uint32_t i = 0; i < exceptions; i++) {
        to->exception[to->exceptions] = from->exception[from->exceptions + i];
        to->exception[to->exceptions++].request = moved;
    }
    cut_events(from, q->first);
    from->requests--;
}

/* Moves event i of b to place `to`, and its bytes to `offset`. */
static void move_event(struct block *b, uint32_t i, uint32_t to, uint32_t offset)
{
    memmove(block_payload(b) + offset, block_payload(b) + b->desc[i].offset, b->desc[i].bytes);
    b->desc[to] = b->desc[i];
    b->desc[to].offset = offset;
    b->content[to] = b->content[i];
    b->position[to] = b->position[i];
    b->request_of[to] = b->request_of[i];
    b->type[to] = b->type[i];
}

/* Returns one block for all late events from `first` on, so that a batch's number can go with its
 * events. Returns NULL if there is none, or no such event. */
static struct block *find_taker(struct worker *w, uint32_t first)
{
    const struct block *from = w->stages.open;
    uint32_t events = 0, bytes = 0;

    for (const struct block_desc *d = from->desc + first; d < from->desc + from->events; d++) {
        if (d->timestamp_ns > w->stages.late_before_ns)
            continue;
        events++;
        bytes += d->bytes;
    }
    if (events == 0)
        return NULL;
    return find_room(w, events, bytes, 0, true) ?: find_overflow(w, events, bytes);
}

void late_take_events(struct worker *w, uint32_t first)
{
    struct block *from = w->stages.open, *to = find_taker(w, first);
    uint32_t kept = first, bytes = from->bytes;

    assert(!from->late && first <= from->events);
    w->late->taker = to;
    if (first < from->events)
        bytes = from->desc[first].offset;
    for (uint32_t i = first; i < from->events; i++) {
        const uint32_t event_bytes = from->desc[i].bytes;

        assert(from->request_of[i] == REQUEST_NONE);
        if (from->desc[i].timestamp_ns > w->stages.late_before_ns) {
            if (kept < i)
                move_event(from, i, kept, bytes);
            kept++;
            bytes += event_bytes;
            continue;
        }
        from->by_type[from->type[i]]--;
        if (to != NULL)
            copy_event(to, from, i, REQUEST_NONE);
        else
            refuse_event(w, from, i);
    }
    if (to != NULL && to == w->late->overflow)
        w->ledger.late_events += from->events - kept;
    from->events = kept;
    from->bytes = bytes;
}

void late_queue_events(struct worker *w, uint32_t first)
{
    struct block *from = w->stages.open, *to;

    if (first == from->events)
        return;
    to = find_overflow(w, from->events - first, from->bytes - from->desc[first].offset);
    if (to == NULL)
        return;
    w->late->taker = to;
    for (uint32_t i = first; i < from->events; i++) {
        assert(from->request_of[i] == REQUEST_NONE);
        copy_event(to, from, i, REQUEST_NONE);
    }
    cut_events(from, first);
}

/* --- to the cluster and back --------------------------------------------------------------------
 */

void late_turn_end(struct worker *w, uint64_t handed, uint64_t answered)
{
    struct late *l = w->late;
    struct block *first;

    queue_overflow(w);
    if (is_used(l->open) && (l->closed_n == 0 || w->draining))
        close_open(l);
    /* Sets `after` if it is NOT_YET, and lowers it if the open block went to the datagram queue. */
    for (uint32_t i = 0; i < l->closed_n; i++) {
        if (l->closed[i].after > handed + is_used(w->stages.open))
            l->closed[i].after = handed + is_used(w->stages.open);
    }
    if (l->closed_n == 0 || l->sent || answered < l->closed[0].after)
        return;
    first = l->closed[0].block;
    l->sent = true;
    l->sent_ns = w->now_ns;
    l->answered = first->events == 0; /* it has no events for the log */
    w->ledger.late_events += first->events;
    if (first->events > 0)
        fill_submit(w, first);
}

void late_answered(struct worker *w)
{
    assert(w->late->sent && !w->late->answered);
    w->late->answered = true;
}

/* Its connections may have no other late requests. */
static void let_go(struct worker *w, const struct block *b)
{
    for (uint32_t i = 0; i < b->requests; i++) {
        struct connection *c = connection_of(w, &b->request[i]);

        if (c == NULL)
            continue;
        assert(c->late > 0);
        c->late--;
    }
}

uint32_t late_collect(struct worker *w)
{
    struct late *l = w->late;
    struct block *b = l->closed[0].block;

    if (!l->answered)
        return 0;
    datagram_queue_take_refused(w, b);
    ack_block(w, b);
    let_go(w, b);
    l->sent = l->answered = false;
    l->closed_n--;
    memmove(&l->closed[0], &l->closed[1], l->closed_n * sizeof l->closed[0]);
    l->free[l->free_n++] = b;
    return 1;
}

bool late_is_empty(const struct worker *w)
{
    return w->late->closed_n == 0 && !is_used(w->late->open);
}

bool late_is_recent(const struct worker *w)
{
    const uint64_t sent_ns = w->late->sent_ns;

    return !late_is_empty(w) || (sent_ns > 0 && w->now_ns < sent_ns + RECENT_NS);
}

void late_count(const struct worker *w, uint64_t in_flight[LEDGER_TYPES])
{
    const struct late *l = w->late;

    assert(!is_used(l->overflow));
    for (uint32_t i = 0; i <= l->closed_n; i++) {
        const struct block *b = i < l->closed_n ? l->closed[i].block : l->open;

        for (unsigned t = 0; b != NULL && t < LEDGER_TYPES; t++)
            in_flight[t] += b->by_type[t];
    }
}
