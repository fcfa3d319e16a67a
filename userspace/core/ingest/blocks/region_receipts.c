/*
 * region_receipts.c - receipts that wait until their events are durable in the other region, too.
 *
 * The events are committed. Only the encoded answer waits, so no block is kept for it. The cluster
 * thread reports up to where both regions have the log (struct cluster_common). If the other region
 * does not confirm in region.wait_ms, region.unreachable decides: the receipt says that the events
 * are durable in the active region only (degrade), or that they have to be sent again (wait, fail).
 * Then they are duplicates, and their receipt waits in the same way. While the other region is
 * known to be out of reach, `degrade` and `fail` do not wait. After a forced failover, events of
 * the earlier epoch have to be sent again with every policy, because the failover may have lost
 * them.
 *
 * That policy is for requests that need `region`. A request of the default durability waits in the
 * same ring, but always degrades. Once the other region has owed a confirmation for region.wait_ms,
 * such requests do not wait at all, and overtake the others. So an outage, or a region that catches
 * up, does not limit a producer to one window for each region.wait_ms.
 *
 *   | struct held | receipt | zeros to a multiple of 8 |  one after the other, oldest first, in a
 *                                                       ring; none of them goes around its end
 *
 * Thread:  the worker's.
 * Memory:  mapped in hold_open(), touched when it is first needed.
 * Limits:  pipeline.held_bytes_max. If there is no room, the oldest receipt is sent early: as late,
 *          unless both regions have confirmed it. So only clients that want both regions
 *          are affected.
 * Order:   receipts of the same durability keep the order of their requests.
 * Counts:  region_receipts, region_degraded, region_late.
 */
#include <assert.h>
#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <sys/param.h>

#include "base/alloc.h"
#include "base/clock.h"
#include "cluster/freshness.h"
#include "ingest/blocks/receipt.h"
#include "ingest/blocks/region_receipts.h"
#include "ingest/core/core.h"
#include "ingest/transport/connection.h"
#include "net/frame.h"

#define DRAIN_NS            (1 * NS_PER_S) /* a worker that ends waits no longer than that */
#define LATE_HEAD_BYTES_MAX 64u
#define REFUSAL_BYTES_MAX   32u /* of receipt_refuse() */
#define HELD_FRAME_BYTES    16u
#define CUT_OFF_MS_MIN      1000u

struct held {
    uint32_t bytes;         /* of all this */
    uint32_t receipt_bytes; /* 0: an unused rest of the ring, or a receipt that has overtaken */
    uint64_t index, epoch;  /* the index that it waits for, and its epoch */
    uint64_t deadline_ns;
    struct block_request request;
};
static_assert(sizeof(struct held) % 8 == 0, "they are aligned");
static_assert(sizeof(struct held) >= LATE_HEAD_BYTES_MAX, "tell_stored() writes into it");
static_assert(HOLD_BYTES_MIN >= 2 * (sizeof(struct held) + RECEIPT_BYTES_MAX + 8),
              "any receipt can be held");

int hold_open(struct worker *w, char error[256])
{
    struct hold *h = w->hold;

    h->bytes = w->config->pipeline.held_bytes_max & ~(uint64_t)7;
    assert(h->bytes >= HOLD_BYTES_MIN);
    h->ring = alloc_map(h->bytes, MAP_NORESERVE);
    if (h->ring != NULL)
        return 0;
    snprintf(error, 256, "no memory for pipeline.held_bytes_max = %zu", h->bytes);
    return -ENOMEM;
}

void hold_close(struct worker *w) { alloc_unmap(w->hold->ring, w->hold->bytes); }

static struct held *held_at(const struct hold *h, uint64_t at)
{
    return (struct held *)(h->ring + at % h->bytes);
}

static struct held *oldest(const struct hold *h) { return held_at(h, h->head); }

static bool is_default(const struct block_request *q)
{
    return q->durability == sluice_v1_Durability_DURABILITY_UNSPECIFIED;
}

static void pop(struct hold *h)
{
    h->head += oldest(h)->bytes;
    assert(h->head <= h->tail);
    if (h->head == h->tail)
        h->head = h->tail = 0; /* uses warm memory first */
}

/* Reads the index first: a thread that sees the index of a new epoch sees that epoch, too. */
static uint64_t region_index(const struct worker *w)
{
    return atomic_load_explicit(&cluster_common(w->link)->region_index, memory_order_acquire);
}

static bool is_of_now(const struct worker *w, uint64_t epoch)
{
    return atomic_load_explicit(&cluster_common(w->link)->region_epoch, memory_order_relaxed) ==
           epoch;
}

static bool is_confirmed(const struct worker *w, uint64_t index, uint64_t epoch)
{
    return index <= region_index(w) && (index == 0 || is_of_now(w, epoch));
}

static bool region_is_reached(const struct worker *w)
{
    return atomic_load_explicit(&cluster_common(w->link)->region_reached, memory_order_relaxed);
}

static enum settings_unreachable policy(const struct worker *w)
{
    return (enum settings_unreachable)w->stages.admission->settings.region_unreachable;
}

static bool has_pair(const struct cluster_common *c)
{
    return atomic_load_explicit(&c->region_is_pair, memory_order_relaxed);
}

uint32_t hold_durability(const struct cluster_common *c, const struct settings *s, unsigned type,
                         uint32_t asked)
{
    if (s->durability[type] == SETTINGS_REGION)
        return sluice_v1_Durability_REGION;
    if (asked == 0 && (s->durability[type] == SETTINGS_QUORUM || !has_pair(c)))
        return sluice_v1_Durability_QUORUM;
    return asked;
}

uint64_t hold_degrades_ns(const struct cluster_common *c, const struct settings *s)
{
    const uint64_t since_ns = atomic_load_explicit(&c->region_owes_ns, memory_order_relaxed);

    return since_ns > 1 ? since_ns + s->region_wait_ms * NS_PER_MS : since_ns == 1 ? 0 : UINT64_MAX;
}

/* The same for this worker. Receipts may also be left from a time when there were two regions. */
static uint64_t degrades_ns(const struct worker *w)
{
    const struct cluster_common *c = cluster_common(w->link);

    return has_pair(c) ? hold_degrades_ns(c, &w->stages.admission->settings) : 0;
}

/* Has the other region been lost for so long that the active one has to stop? */
static bool is_lost_too_long(const struct worker *w)
{
    uint64_t since =
        atomic_load_explicit(&cluster_common(w->link)->region_lost_ns, memory_order_relaxed);
    uint32_t s = w->stages.admission->settings.region_stop_after_s;

    return s != 0 && since != 0 && w->now_ns >= since + s * NS_PER_S;
}

/* Has the node been without a leader's news for an election's time? This is asked only while a
 * setting refuses all events. */
static bool is_cut_off(const struct worker *w)
{
    return (w->stages.region_stops || w->stages.admission->settings.ingest_paused) &&
           w->wc.queue_bytes_max > 0 &&
           freshness_of_link(w->link, w->now_ns).lag_ms >
               MAX(CUT_OFF_MS_MIN, w->config->peer.election_ms);
}

/* --- answering ---------------------------------------------------------------------------------
 */

/* Answers REGION_UNREACHABLE, with the waiting receipt inside, because its events are in the log
 * all the same. The space in front of that receipt's body has room for the new parts. Returns false
 * if it cannot be sent. */
static bool tell_stored(struct worker *w, struct held *e)
{
    const struct receipt_exception whole = { .reason = sluice_v1_Reason_REGION_UNREACHABLE };
    const struct held kept = *e;
    struct receipt refusal = { .request = kept.request.request,
                               .refused = kept.request.positions,
                               .exceptions = 1,
                               .exception = &whole };
    uint8_t head[LATE_HEAD_BYTES_MAX], *at;
    struct frame f;
    ssize_t bytes;

    if (kept.request.transport != TRANSPORT_TCP || kept.index == 0 || !is_of_now(w, kept.epoch) ||
        frame_parse_server(&f, e + 1, kept.receipt_bytes, RECEIPT_BYTES_MAX) < 0)
        return false;
    frame_set_durability((uint8_t *)(e + 1), kept.receipt_bytes, false,
                         sluice_v1_Durability_QUORUM);
    bytes = frame_put_receipt_head(head, sizeof head, &refusal, f.body_bytes);
    assert(bytes > 0);
    if ((size_t)bytes + f.body_bytes > kept.request.bytes)
        return false; /* there is no room for it in the connection's output */
    at = (uint8_t *)(uintptr_t)f.body - bytes;
    assert(at >= (uint8_t *)e);
    memcpy(at, head, (size_t)bytes);
    receipt_send(w, &kept.request, at, (size_t)bytes + f.body_bytes);
    *e = kept;
    return true;
}

/* Sends the answer for events that are not confirmed by both regions. */
static void send_late(struct worker *w, struct held *e)
{
    uint8_t *receipt = (uint8_t *)(e + 1);

    if ((is_default(&e->request) || policy(w) == SETTINGS_REGION_DEGRADE) &&
        is_of_now(w, e->epoch)) {
        frame_set_durability(receipt, e->receipt_bytes, e->request.transport == TRANSPORT_UDP,
                             sluice_v1_Durability_DEGRADED);
        w->ledger.region_degraded++;
        receipt_send(w, &e->request, receipt, e->receipt_bytes);
    } else {
        w->ledger.region_late++;
        if (!tell_stored(w, e))
            receipt_refuse(w, &e->request, sluice_v1_Reason_REGION_UNREACHABLE);
    }
}

/* Ends the wait of a receipt, with the result so far. pop_unused() frees its room. */
static void release(struct worker *w, struct held *e)
{
    assert(e->receipt_bytes > 0 && w->hold->defaults >= is_default(&e->request));
    w->hold->defaults -= is_default(&e->request);
    if (is_confirmed(w, e->index, e->epoch)) {
        w->ledger.region_receipts += e->index > 0;
        receipt_send(w, &e->request, (const uint8_t *)(e + 1), e->receipt_bytes);
    } else {
        send_late(w, e);
    }
    e->receipt_bytes = 0;
}

static void pop_unused(struct hold *h)
{
    while (h->head < h->tail && oldest(h)->receipt_bytes == 0)
        pop(h);
}

static void release_defaults(struct worker *w)
{
    struct hold *h = w->hold;

    for (uint64_t at = h->head; h->defaults > 0; at += held_at(h, at)->bytes) {
        struct held *e = held_at(h, at);

        assert(at < h->tail);
        if (e->receipt_bytes > 0 && is_default(&e->request))
            release(w, e);
    }
    pop_unused(h);
}

/* The time when the oldest receipt is late. */
static uint64_t late_ns(const struct worker *w)
{
    const struct held *e = oldest(w->hold);

    if (e->index > 0 && !is_of_now(w, e->epoch))
        return 0;
    if (!is_default(&e->request) && policy(w) != SETTINGS_REGION_WAIT && !region_is_reached(w))
        return 0;
    return w->draining && w->hold->drain_ns < e->deadline_ns ? w->hold->drain_ns : e->deadline_ns;
}

/* The time when all receipts of the default durability are late, if there are any. */
static uint64_t defaults_late_ns(const struct worker *w)
{
    return w->hold->defaults > 0 ? degrades_ns(w) : UINT64_MAX;
}

void hold_turn(struct worker *w)
{
    struct hold *h = w->hold;

    w->stages.region_stops = is_lost_too_long(w);
    w->stages.region_fails = policy(w) == SETTINGS_REGION_FAIL && !region_is_reached(w);
    w->stages.is_cut_off = is_cut_off(w);
    if (w->draining && h->drain_ns == 0)
        h->drain_ns = w->now_ns + DRAIN_NS;
    for (; h->head < h->tail; pop_unused(h)) {
        if (oldest(h)->index > region_index(w) && w->now_ns < late_ns(w))
            break;
        release(w, oldest(h));
    }
    if (w->now_ns >= defaults_late_ns(w))
        release_defaults(w);
    cluster_link_hold(w->link, h->head < h->tail);
}

bool hold_due(const struct worker *w)
{
    const struct hold *h = w->hold;

    return h->head < h->tail && (oldest(h)->index <= region_index(w) || hold_deadline_ns(w) == 0);
}

uint64_t hold_deadline_ns(const struct worker *w)
{
    return hold_is_empty(w) ? UINT64_MAX : MIN(late_ns(w), defaults_late_ns(w));
}

/* --- holding -----------------------------------------------------------------------------------
 */

/* Returns so many bytes in one piece. */
static struct held *hold_room(struct worker *w, size_t bytes)
{
    struct hold *h = w->hold;
    size_t left = h->bytes - h->tail % h->bytes, all = bytes <= left ? bytes : left + bytes;
    struct held *e;

    while (h->tail + all - h->head > h->bytes && h->head < h->tail) {
        release(w, oldest(h));
        pop_unused(h);
    }
    if (h->head == h->tail) /* pop() has reset the ring */
        left = h->bytes;
    e = (struct held *)(h->ring + h->tail % h->bytes);
    if (bytes > left) {
        e->bytes = (uint32_t)left;
        e->receipt_bytes = 0;
        h->tail += left;
        e = (struct held *)h->ring;
    }
    h->tail += bytes;
    return e;
}

static bool hold_takes(const struct worker *w, const struct block_request *q, uint64_t index,
                       uint64_t epoch)
{
    const bool may_overtake = is_default(q) ? w->hold->defaults == 0 : hold_is_empty(w);

    return !may_overtake || !is_confirmed(w, index, epoch);
}

/* A request has reserved output for an exception on each event. Its receipt is known now, so the
 * rest can admit further requests during the round trip. An HTTP response is not encoded yet.
 * tell_stored() never answers a request of the default durability. */
static void shrink_reservation(struct worker *w, struct held *e)
{
    const uint32_t reserved = e->request.bytes;
    const uint32_t needed = is_default(&e->request) ? MAX(e->receipt_bytes, REFUSAL_BYTES_MAX)
                                                    : e->receipt_bytes + LATE_HEAD_BYTES_MAX;
    struct connection *c = connection_of(w, &e->request);

    if (c == NULL || c->http || needed >= reserved)
        return;
    e->request.bytes = needed;
    connection_unreserve(w, c, reserved - needed);
}

static void hold_add(struct worker *w, const struct block_request *q, uint64_t index,
                     uint64_t epoch, const uint8_t *receipt, size_t bytes)
{
    size_t padded = (sizeof(struct held) + bytes + 7) & ~(size_t)7;
    uint64_t wait_ns = w->stages.admission->settings.region_wait_ms * NS_PER_MS;
    struct held *e = hold_room(w, padded);

    assert(bytes > 0 && padded <= w->hold->bytes / 2);
    *e = (struct held){ .bytes = (uint32_t)padded,
                        .receipt_bytes = (uint32_t)bytes,
                        .index = index,
                        .epoch = epoch,
                        .deadline_ns = w->now_ns + wait_ns,
                        .request = *q };
    memcpy(e + 1, receipt, bytes);
    w->hold->defaults += is_default(q);
    cluster_link_hold(w->link, true);
    shrink_reservation(w, e);
}

/* --- deciding -----------------------------------------------------------------------------------
 */

/* Returns the highest place in the log that the receipt names. */
static uint64_t named_index(const struct receipt *r)
{
    uint64_t index = r->index;

    for (uint32_t i = 0; i < r->exceptions; i++) {
        if (r->exception[i].first_index > index)
            index = r->exception[i].first_index;
    }
    return index;
}

/* Is each event stored, or refused for a reason that a second attempt does not change? */
static bool is_final(const struct receipt *r)
{
    for (uint32_t i = 0; i < r->exceptions; i++) {
        switch (r->exception[i].reason) {
        case sluice_v1_Reason_DUPLICATE:
        case sluice_v1_Reason_ID_CONFLICT:
        case sluice_v1_Reason_WITHDRAWN:
        case sluice_v1_Reason_SAMPLED_OUT:
        case sluice_v1_Reason_TYPE_NOT_ADMITTED:
        case sluice_v1_Reason_VALUE_OUT_OF_RANGE:
        case sluice_v1_Reason_BODY_INVALID:
            break;
        default:
            return false;
        }
    }
    return true;
}

/* Lets a client that keeps its batches in order send the next one during the round trip. */
static void tell_held(struct worker *w, const struct block_request *q, const struct receipt *r)
{
    struct connection *c = connection_of(w, q);
    uint8_t frame[HELD_FRAME_BYTES];

    if (c == NULL || c->http || !c->held_wanted || c->state != CONN_OPEN || !is_final(r) ||
        !connection_has_room(w, c, sizeof frame))
        return;
    const ssize_t bytes = frame_put_held(frame, sizeof frame, q->request);

    assert(bytes > 0);
    connection_write(w, c, frame, (size_t)bytes);
}

/* Returns REGION if the receipt has to wait for both regions, or else what it says at once. */
static uint32_t durability_of(const struct worker *w, const struct block_request *q, uint64_t index,
                              uint64_t epoch)
{
    if (!is_default(q))
        return q->durability;
    if (w->hold->defaults > 0) /* it must not overtake them */
        return sluice_v1_Durability_REGION;
    if (!has_pair(cluster_common(w->link)))
        return sluice_v1_Durability_QUORUM;
    if (w->now_ns >= degrades_ns(w) && is_of_now(w, epoch) && !is_confirmed(w, index, epoch))
        return sluice_v1_Durability_DEGRADED;
    return sluice_v1_Durability_REGION;
}

void hold_deliver(struct worker *w, const struct block_request *q, uint64_t epoch,
                  struct receipt *receipt)
{
    const uint64_t index = named_index(receipt);
    const uint32_t durability = durability_of(w, q, index, epoch);
    size_t bytes;

    if (receipt->refused > 0)
        receipt_note(w, q, receipt);
    receipt->durability = index == 0 ? 0 : durability;
    bytes = receipt_encode(q, receipt, w->hold->scratch, sizeof w->hold->scratch);
    if (bytes > 0 && durability == sluice_v1_Durability_REGION && hold_takes(w, q, index, epoch)) {
        hold_add(w, q, index, epoch, w->hold->scratch, bytes);
        tell_held(w, q, receipt);
        return;
    }
    w->ledger.region_receipts += receipt->durability == sluice_v1_Durability_REGION;
    w->ledger.region_degraded += receipt->durability == sluice_v1_Durability_DEGRADED;
    receipt_send(w, q, w->hold->scratch, bytes);
}
