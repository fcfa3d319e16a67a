/*
 * ack.c - handles answered blocks: counts verdicts in the ledger, and sends receipts to the clients
 * that want them.
 *
 * A receipt follows from the block: accepted events have consecutive slots from first_slot on,
 * every other event is an exception, in the order of positions. receipt.c sends it.
 *
 * A receipt may have to wait until its events are durable in the other region, too
 * (region_receipts.c), or until it is known whether some of them are in conflict (doubt.c).
 *
 * Thread:  the worker's.
 * Memory:  its lists are filled in the worker's scratch.
 */
#include <assert.h>
#include <stdio.h>
#include <string.h>
#include <sys/param.h>

#include "ingest/blocks/ack.h"
#include "ingest/blocks/doubt.h"
#include "ingest/blocks/range_queue.h"
#include "ingest/blocks/region_receipts.h"
#include "ingest/blocks/tracer.h"
#include "ingest/core/core.h"
#include "ingest/transport/connection.h"
#include "net/frame.h"

#define DETAIL_HEAD_BYTES 4u  /* its tag and length, and a longer length of its exception */
#define DETAIL_BYTES_MIN  40u /* of a sentence that is cut */
/* A receipt with stored events may yet get a durability, other counts, and a refusal around it. */
#define RECEIPT_SPARE_BYTES 40u

/* Returns how many events are doubted (doubt.c), and so not decided yet. */
static uint32_t tally(struct worker *w, const struct block *b)
{
    struct ledger *l = &w->ledger;
    uint32_t doubted = 0;

    for (uint32_t i = 0; i < b->events; i++) {
        unsigned type = b->type[i];

        switch ((enum verdict)b->verdict[i]) {
        case VERDICT_COMMITTED:
            l->committed[type]++;
            break;
        case VERDICT_DUPLICATE:
            l->duplicate[type]++;
            break;
        case VERDICT_CONFLICT:
            if (w->doubts->on) {
                w->doubts->in_flight[type]++;
                doubted++;
            } else {
                l->conflict[type]++;
            }
            break;
        case VERDICT_REFUSED:
            assert(b->refuse_reason < LEDGER_FIRST_REASONS);
            l->refused[type]++;
            l->reason[b->refuse_reason ?: sluice_v1_Reason_ARCHIVE_UNREADABLE]++;
            break;
        case VERDICT_WITHDRAWN:
            l->refused[type]++;
            l->reason[sluice_v1_Reason_WITHDRAWN]++;
            break;
        default: /* A queued event is still in flight. */
            assert(b->verdict[i] == VERDICT_QUEUED);
        }
    }
    return doubted;
}

/* --- what a receipt says ------------------------------------------------------------------- */

/* Chains every exception to its request, so that each is looked at only once. */
static void chain(struct ack *ack, const struct block *b)
{
    for (uint32_t r = 0; r < b->requests; r++)
        ack->first[r] = UINT16_MAX;
    for (uint32_t e = b->exceptions; e-- > 0;) {
        uint16_t r = b->exception[e].request;

        assert(r < b->requests);
        ack->next[e] = ack->first[r];
        ack->first[r] = (uint16_t)e;
    }
}

static uint32_t end_of(const struct block_request *r) { return (uint32_t)r->first + r->events; }

static bool has_detail(const struct block_exception *e)
{
    return e->reason == REASON(BODY_INVALID) ||
           (e->reason == REASON(DECODE_BOUNDS) && e->bytes_max != 0);
}

/* Lists the exceptions of request r by position. */
static uint32_t exceptions_fill(struct ack *ack, const struct block *b, uint32_t r)
{
    const struct block_request *q = &b->request[r];
    uint32_t n = q->positions < BATCH_EVENTS_MAX ? q->positions : BATCH_EVENTS_MAX, count = 0;

    memset(ack->by_position, 0, n * sizeof *ack->by_position);
    for (uint16_t e = ack->first[r]; e != UINT16_MAX; e = ack->next[e]) {
        assert(b->exception[e].position < n);
        ack->by_position[b->exception[e].position] = b->exception[e];
    }
    /* Events that the cluster has refused together have no exceptions of their own, and no first
     * place. */
    for (uint32_t i = q->first; i < end_of(q); i++) {
        if (b->verdict[i] == VERDICT_REFUSED && b->refuse_reason != 0)
            ack->by_position[b->position[i]] =
                (struct block_exception){ .reason = (uint16_t)b->refuse_reason };
    }
    for (uint32_t p = 0; p < n; p++) {
        const struct block_exception *e = &ack->by_position[p];
        const bool is_archived = e->reason == sluice_v1_Reason_ARCHIVE_UNREADABLE;

        if (e->reason == 0)
            continue;
        if (has_detail(e)) {
            ack->exception[count++] =
                (struct receipt_exception){ .position = p, .reason = e->reason };
            continue;
        }
        ack->exception[count++] = (struct receipt_exception){
            .first_index = is_archived ? 0 : e->first_index,
            .archived = is_archived ? e->first_index : 0,
            .first_slot = e->first_slot,
            .position = p,
            .reason = e->reason,
        };
    }
    return count;
}

/* Reads a descriptor from where block_seal() wrote it. Only accepted events have one there. */
static struct block_desc desc_of_slot(const struct block *b, uint32_t slot)
{
    const uint8_t *payload = block_payload(b);
    struct block_header header;
    struct block_desc desc;

    memcpy(&header, payload, sizeof header);
    assert(slot < header.events && header.events == b->accepted);
    memcpy(&desc, payload + header.desc_offset + (size_t)slot * sizeof desc, sizeof desc);
    return desc;
}

static uint32_t assigned_fill(struct ack *ack, const struct block *b, const struct block_request *q,
                              uint32_t slot)
{
    uint32_t count = 0;

    for (uint32_t i = q->first; i < end_of(q); i++) {
        struct block_desc desc;

        if (b->verdict[i] != VERDICT_COMMITTED)
            continue;
        desc = desc_of_slot(b, slot++);
        if (!(desc.session_flags & DESC_ID_ASSIGNED))
            continue;
        ack->assigned[count++] = (struct receipt_assigned){
            .position = b->position[i],
            .id_bytes = ASSIGNED_ID_BYTES,
            .id = block_payload(b) + desc.offset + desc.bytes - ASSIGNED_ID_BYTES,
        };
    }
    return count;
}

/* Returns the number of accepted events, which is the number of slots that the request takes. */
static uint32_t receipt_fill(struct receipt *ret, struct ack *ack, const struct block *b,
                             uint32_t r, uint32_t slot)
{
    const struct block_request *q = &b->request[r];
    uint32_t verdicts[VERDICT_N] = { 0 };

    for (uint32_t i = q->first; i < end_of(q); i++)
        verdicts[b->verdict[i]]++;
    *ret = (struct receipt){
        .request = q->request,
        .accepted = verdicts[VERDICT_COMMITTED],
        .duplicates = verdicts[VERDICT_DUPLICATE],
        /* The events were refused here, before the cluster saw them, or by the cluster. */
        .refused = q->positions - q->events + verdicts[VERDICT_CONFLICT] +
                   verdicts[VERDICT_REFUSED] + verdicts[VERDICT_WITHDRAWN],
        .exceptions = exceptions_fill(ack, b, r),
        .exception = ack->exception,
        .assigned_id = ack->assigned,
    };
    if (ret->accepted == 0)
        return 0;
    ret->epoch = b->term >> CLUSTER_EPOCH_SHIFT;
    ret->term = b->term;
    ret->index = b->index;
    ret->first_slot = b->first_slot + slot;
    ret->assigned = assigned_fill(ack, b, q, slot);
    return ret->accepted;
}

/* Returns the sentence's length. */
static size_t detail_put(char ret[BODY_SENTENCE_BYTES], const struct block_exception *e)
{
    if (e->reason == REASON(BODY_INVALID))
        body_sentence(ret, e->unfit_fault, e->unfit_field);
    else if (e->is_long_body)
        snprintf(ret, BODY_SENTENCE_BYTES, EVENT_LONG_BODY, (unsigned)e->bytes_max);
    else
        snprintf(ret, BODY_SENTENCE_BYTES, "the event has more than %u bytes (event.bytes_max)",
                 (unsigned)e->bytes_max);
    return strlen(ret);
}

/* Adds the exceptions' sentences for as long as the receipt stays within the room that its
 * request has reserved. That room is for the largest exception of each event, so much is left.
 * If even the first sentence is too long, it loses its beginning. */
static void details_fill(struct ack *ack, const struct block_request *q, const struct receipt *r)
{
    const ssize_t reserved = MIN(q->bytes, receipt_bytes_max(q->positions));
    ssize_t room = 0;
    char *at = ack->details;

    for (struct receipt_exception *x = ack->exception; x < ack->exception + r->exceptions; x++) {
        const struct block_exception *e = &ack->by_position[x->position];
        const bool is_first = at == ack->details;

        if (!has_detail(e))
            continue;
        if (is_first)
            room = reserved - frame_put_receipt(NULL, 0, r) - DETAIL_HEAD_BYTES -
                   (q->events > 0 ? RECEIPT_SPARE_BYTES : 0);
        const ssize_t bytes = (ssize_t)detail_put(at, e);

        room -= DETAIL_HEAD_BYTES;
        if (bytes > room && (!is_first || room < DETAIL_BYTES_MIN))
            return;
        x->detail = bytes > room ? memcpy(at + bytes - room, "...", 3) : at;
        x->detail_bytes = (uint32_t)MIN(bytes, room);
        room -= bytes;
        at += bytes;
    }
}

/* --- answering ----------------------------------------------------------------------------- */

static void note_stored(struct worker *w, const struct block_request *q)
{
    struct connection *c = connection_of(w, q);

    if (c != NULL)
        c->run.stored = MAX(c->run.stored, q->request);
}

static void answer(struct worker *w, const struct block *b)
{
    uint32_t event = 0, slot = 0;

    if (b->requests == 0)
        return;
    chain(w->ack, b);
    for (uint32_t r = 0; r < b->requests; r++) {
        const struct block_request *q = &b->request[r];
        struct receipt receipt;

        assert(q->first >= event && end_of(q) <= b->events);
        for (; event < q->first; event++)
            slot += b->verdict[event] == VERDICT_COMMITTED;
        event = end_of(q);
        slot += receipt_fill(&receipt, w->ack, b, r, slot);
        if (receipt.accepted > 0 && q->transport == TRANSPORT_TCP)
            note_stored(w, q);
        if (q->events < q->positions)
            details_fill(w->ack, q, &receipt);
        if (!doubt_takes(w, b, (uint16_t)r, &receipt, w->ack->exception))
            hold_deliver(w, q, b->term >> CLUSTER_EPOCH_SHIFT, &receipt);
    }
}

void ack_block(struct worker *w, const struct block *b)
{
    latency_count(&w->latency, w->now_ns > b->opened_ns ? w->now_ns - b->opened_ns : 0,
                  b->events - b->queued);
    if (b->traces != NULL)
        tracer_answered(w, b);
    if (b->ranges > 0 || b->late)
        range_queue_add(w, b);
    doubt_begin(w, b);
    if (tally(w, b) > 0)
        doubt_lone(w, b);
    answer(w, b);
}
