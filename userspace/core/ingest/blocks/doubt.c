/*
 * doubt.c - finds out whether events with a known source and id, but with other bytes, are in
 * conflict.
 *
 * The cluster has found them in conflict by a hash of their bytes. Before the client is told, a
 * thread that reads the log (node/compare.c) checks whether they mean the same as the first event
 * of that id; then they are duplicates of it. Until then the receipt of their request waits here,
 * and so do later receipts of its connection. Other connections and the block do not wait.
 *
 * An event that cannot be compared, because there is no room here, or because this node does not
 * have the first event yet, is refused as OVERLOADED. When it is sent again, it is compared then.
 *
 * Thread:  the worker's.
 * Memory:  a ring, mapped in doubt_open() and touched when there is a doubt. Its pieces are freed
 *          in any order, but their room can only be used again when all earlier ones are free.
 * Limits:  pipeline.held_bytes_max for receipts, half of it for comparisons. If there is no room
 *          for a receipt, the oldest ones are sent with the results so far.
 * Counts:  duplicate, conflict or refused; in flight until that is known.
 */
#include <assert.h>
#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "base/alloc.h"
#include "ingest/blocks/doubt.h"
#include "ingest/blocks/region_receipts.h"
#include "ingest/core/core.h"
#include "ingest/transport/connection.h"
#include "net/frame.h"

/* A receipt that waits, with its lists, ids and details behind it. */
struct doubt {
    struct doubt *next;
    struct comparison *comparison; /* NULL: it only waits for earlier receipts */
    bool answered;
    struct block_request request;
    uint64_t epoch;
    struct receipt receipt;
    struct receipt_exception *exception;
};

/* --- memory -------------------------------------------------------------------------------------
 */

/* The header of every piece in the ring. */
struct chunk {
    uint32_t bytes; /* of the whole piece, a multiple of 8 */
    uint32_t used;
};

int doubt_open(struct worker *w, char error[256])
{
    struct doubts *d = w->doubts;

    d->bytes = w->config->pipeline.held_bytes_max & ~(uint64_t)7;
    d->ring = alloc_map(d->bytes, MAP_NORESERVE);
    if (d->ring != NULL)
        return 0;
    snprintf(error, 256, "no memory for pipeline.held_bytes_max = %zu", d->bytes);
    return -ENOMEM;
}

/* The comparer has stopped, and has returned all comparisons. */
void doubt_close(struct worker *w) { alloc_unmap(w->doubts->ring, w->doubts->bytes); }

static struct chunk *chunk_at(const struct doubts *d, uint64_t at)
{
    return (struct chunk *)(d->ring + at % d->bytes);
}

/* Allocates so many bytes in one piece. Returns NULL if more than bytes_max would be in use
 * then. */
static void *ring_take(struct doubts *d, size_t bytes, size_t bytes_max)
{
    size_t all = (sizeof(struct chunk) + bytes + 7) & ~(size_t)7,
           left = d->bytes - d->tail % d->bytes;
    struct chunk *c;

    if (d->tail - d->head + all + (all > left ? left : 0) > bytes_max)
        return NULL;
    if (all > left) {
        *chunk_at(d, d->tail) = (struct chunk){ .bytes = (uint32_t)left };
        d->tail += left;
    }
    c = chunk_at(d, d->tail);
    *c = (struct chunk){ .bytes = (uint32_t)all, .used = true };
    d->tail += all;
    return c + 1;
}

static void ring_free(struct doubts *d, void *p)
{
    struct chunk *c = (struct chunk *)p - 1;

    assert(c->used);
    c->used = false;
    while (d->head < d->tail && !chunk_at(d, d->head)->used)
        d->head += chunk_at(d, d->head)->bytes;
    if (d->head == d->tail)
        d->head = d->tail = 0; /* uses warm memory first */
}

/* --- what is asked ------------------------------------------------------------------------------
 */

static bool is_doubted(const struct block *b, uint32_t i, uint16_t request)
{
    return b->verdict[i] == VERDICT_CONFLICT && b->request_of[i] == request;
}

/* Collects the doubted events of a request, from `first` on. NULL: there is no room for them. */
static struct comparison *comparison_new(struct worker *w, const struct block *b, uint16_t request,
                                         uint32_t first, uint32_t end)
{
    struct compare_link *link = &w->link->compare;
    size_t bytes = sizeof(struct comparison);
    struct comparison *c;
    uint8_t *data;
    uint32_t n = 0;

    for (uint32_t i = first; i < end; i++) {
        if (!is_doubted(b, i, request))
            continue;
        bytes += sizeof c->event[0] + b->desc[i].bytes;
        n++;
    }
    c = w->doubts->asked <= link->asked.mask ? ring_take(w->doubts, bytes, w->doubts->bytes / 2)
                                             : NULL;
    if (c == NULL)
        return NULL;
    *c = (struct comparison){ .asked_ns = w->now_ns };
    data = (uint8_t *)&c->event[n];
    for (uint32_t i = first; i < end; i++) {
        if (!is_doubted(b, i, request))
            continue;
        c->event[c->events++] = (struct compare_event){
            .first_index = block_first_index(b, i),
            .first_slot = block_first_slot(b, i),
            .type = b->type[i],
            .answer = COMPARE_UNKNOWN,
            .bytes = b->desc[i].bytes,
            .data = data,
        };
        memcpy(data, block_payload(b) + b->desc[i].offset, b->desc[i].bytes);
        data += b->desc[i].bytes;
    }
    return c;
}

static void ask(struct worker *w, struct comparison *c, void *asker)
{
    struct compare_link *link = &w->link->compare;
    struct wake *comparer = atomic_load(&link->comparer);
    bool pushed;

    c->asker = asker;
    pushed = ring_push(&link->asked, c);
    assert(pushed); /* comparison_new() has checked that */
    w->doubts->asked++;
    if (comparer != NULL)
        wake_up(comparer);
}

/* --- what becomes of them -----------------------------------------------------------------------
 */

static void tally(struct worker *w, unsigned type, enum compare_answer answer)
{
    struct ledger *l = &w->ledger;

    assert(w->doubts->in_flight[type] > 0);
    w->doubts->in_flight[type]--;
    if (answer == COMPARE_SAME) {
        l->duplicate[type]++;
    } else if (answer == COMPARE_OTHER) {
        l->conflict[type]++;
    } else {
        l->refused[type]++;
        l->reason[sluice_v1_Reason_OVERLOADED]++;
    }
}

static void tally_refused(struct worker *w, const struct block *b, uint16_t request, uint32_t first,
                          uint32_t end)
{
    for (uint32_t i = first; i < end; i++) {
        if (is_doubted(b, i, request))
            tally(w, b->type[i], COMPARE_UNKNOWN);
    }
}

/* Enters the results of a comparison; its answers are in the order of the conflicts. c NULL: there
 * is no result. */
static void settle(struct receipt *r, struct receipt_exception *x, const struct comparison *c)
{
    uint32_t at = 0;

    for (uint32_t i = 0; i < r->exceptions; i++) {
        unsigned answer;

        if (x[i].reason != sluice_v1_Reason_ID_CONFLICT)
            continue;
        assert(c == NULL || at < c->events);
        answer = c != NULL ? c->event[at++].answer : COMPARE_UNKNOWN;
        if (answer == COMPARE_SAME) {
            x[i].reason = sluice_v1_Reason_DUPLICATE;
            r->duplicates++;
            r->refused--;
        } else if (answer == COMPARE_UNKNOWN) {
            x[i].reason = sluice_v1_Reason_OVERLOADED;
            x[i].first_index = x[i].first_slot = 0;
        }
    }
    assert(c == NULL || at == c->events);
}

/* --- receipts that wait -------------------------------------------------------------------------
 */

static bool waits_behind(struct worker *w, const struct block_request *q)
{
    const struct connection *c = connection_of(w, q);

    return c != NULL && c->doubts > 0;
}

static struct doubt *doubt_new(struct worker *w, const struct block_request *q, uint64_t epoch,
                               const struct receipt *r)
{
    size_t lists = r->exceptions * sizeof *r->exception + r->assigned * sizeof *r->assigned_id;
    size_t bytes = sizeof(struct doubt) + lists + r->assigned * (size_t)ASSIGNED_ID_BYTES;
    struct receipt_assigned *assigned;
    struct doubt *d;
    uint8_t *id;

    for (uint32_t i = 0; i < r->exceptions; i++)
        bytes += r->exception[i].detail_bytes;
    d = ring_take(w->doubts, bytes, w->doubts->bytes);
    if (d == NULL)
        return NULL;
    *d = (struct doubt){ .request = *q, .epoch = epoch, .receipt = *r };
    assigned = (struct receipt_assigned *)(d + 1);
    d->exception = (struct receipt_exception *)(assigned + r->assigned);
    id = (uint8_t *)(d->exception + r->exceptions);
    for (uint32_t i = 0; i < r->assigned; i++, id += ASSIGNED_ID_BYTES) {
        assert(r->assigned_id[i].id_bytes == ASSIGNED_ID_BYTES);
        assigned[i] = r->assigned_id[i];
        assigned[i].id = memcpy(id, r->assigned_id[i].id, ASSIGNED_ID_BYTES);
    }
    for (uint32_t i = 0; i < r->exceptions; id += r->exception[i++].detail_bytes) {
        d->exception[i] = r->exception[i];
        if (r->exception[i].detail_bytes > 0)
            d->exception[i].detail =
                memcpy(id, r->exception[i].detail, r->exception[i].detail_bytes);
    }
    d->receipt.exception = d->exception;
    d->receipt.assigned_id = assigned;
    return d;
}

static void append(struct worker *w, struct doubt *d)
{
    struct connection *c = connection_of(w, &d->request);

    if (w->doubts->first == NULL)
        w->doubts->first = d;
    else
        w->doubts->last->next = d;
    w->doubts->last = d;
    if (c != NULL)
        c->doubts++;
}

/* Sends the oldest receipt with the results so far. */
static void release(struct worker *w)
{
    struct doubt *d = w->doubts->first;
    struct connection *connection = connection_of(w, &d->request);
    struct comparison *c = d->comparison;

    if (c != NULL && d->answered) {
        settle(&d->receipt, d->exception, c);
        ring_free(w->doubts, c);
    } else if (c != NULL) {
        settle(&d->receipt, d->exception, NULL);
        for (uint32_t i = 0; i < c->events; i++)
            tally(w, c->event[i].type, COMPARE_UNKNOWN);
        c->asker = NULL; /* the comparer still has it */
    }
    w->doubts->first = d->next;
    if (connection != NULL)
        connection->doubts--;
    hold_deliver(w, &d->request, d->epoch, &d->receipt);
    ring_free(w->doubts, d);
}

/* --- what the worker calls ----------------------------------------------------------------------
 */

void doubt_begin(struct worker *w, const struct block *b)
{
    w->doubts->on = b->accepted < b->events && atomic_load(&w->link->compare.comparer) != NULL;
}

void doubt_lone(struct worker *w, const struct block *b)
{
    bool any = false;
    struct comparison *c;

    for (uint32_t i = 0; i < b->events && !any; i++)
        any = is_doubted(b, i, REQUEST_NONE);
    if (!any)
        return;
    c = comparison_new(w, b, REQUEST_NONE, 0, b->events);
    if (c != NULL)
        ask(w, c, w);
    else
        tally_refused(w, b, REQUEST_NONE, 0, b->events);
}

bool doubt_takes(struct worker *w, const struct block *b, uint16_t request, struct receipt *receipt,
                 struct receipt_exception *exception)
{
    const struct block_request *q = &b->request[request];
    const uint32_t end = (uint32_t)q->first + q->events;
    struct comparison *c = NULL;
    bool doubted = false;
    struct doubt *d;

    for (uint32_t i = q->first; w->doubts->on && i < end && !doubted; i++)
        doubted = is_doubted(b, i, request);
    if (doubted) {
        c = comparison_new(w, b, request, q->first, end);
        if (c == NULL) {
            tally_refused(w, b, request, q->first, end);
            settle(receipt, exception, NULL);
        }
    }
    if (c == NULL && !waits_behind(w, q))
        return false;
    d = doubt_new(w, q, b->term >> CLUSTER_EPOCH_SHIFT, receipt);
    if (d != NULL) {
        d->comparison = c;
        append(w, d);
        if (c != NULL)
            ask(w, c, d);
        return true;
    }
    if (c != NULL) {
        ring_free(w->doubts, c);
        tally_refused(w, b, request, q->first, end);
        settle(receipt, exception, NULL);
    }
    while (waits_behind(w, q))
        release(w);
    return false;
}

void doubt_turn(struct worker *w)
{
    struct comparison *c;

    if (w->doubts->asked == 0 && w->doubts->first == NULL)
        return;
    while ((c = ring_pop(&w->link->compare.answered)) != NULL) {
        w->doubts->asked--;
        for (uint32_t i = 0; c->asker != NULL && i < c->events; i++)
            tally(w, c->event[i].type, (enum compare_answer)c->event[i].answer);
        if (c->asker == NULL || c->asker == w)
            ring_free(w->doubts, c);
        else
            ((struct doubt *)c->asker)->answered = true;
    }
    while (w->doubts->first != NULL &&
           (w->doubts->first->comparison == NULL || w->doubts->first->answered))
        release(w);
}

bool doubt_due(const struct worker *w)
{
    return w->doubts->asked > 0 && !ring_empty(&w->link->compare.answered);
}
