/*
 * sequence.c - decides whether a batch is tracked, and adds its number to a block's ranges.
 */
#include "ingest/blocks/sequence.h"

#include <string.h>
#include <sys/param.h>

#include "base/clock.h"
#include "base/report.h"
#include "cluster/log/block_lean.h"
#include "ingest/blocks/late.h"
#include "ingest/blocks/range_queue.h"
#include "ingest/feed/arbiter.h"
#include "net/auth/identities.h"

struct numbered sequence_match(const struct worker *w, struct slice encoded,
                               const struct batch_walk *walk, bool is_feed)
{
    const struct slice producer = walk->producer;
    const struct numbered untracked = { .number = 0 };
    const enum settings_tracking tracking =
        settings_tracking(&w->stages.admission->settings, producer.data, producer.bytes);
    uint8_t flags = is_feed ? RANGE_FEED : 0;

    if (tracking == SETTINGS_UNNAMED && !is_feed && !walk->consecutive) {
        if (!atomic_load_explicit(
                feed_producers_flag(w->wc.feed_producers, producer.data, producer.bytes),
                memory_order_relaxed))
            return untracked;
        flags = RANGE_IF_FEED;
    }
    if (tracking == SETTINGS_UNTRACKED || memchr(producer.data, 0, producer.bytes) != NULL)
        return untracked;
    return (struct numbered){ producer, encoded, walk->seq, flags };
}

/* Counts the events that were refused although they are valid and wanted. A batch with such an
 * event is still missing. */
static uint64_t events_shed(const struct worker *w)
{
    static const uint8_t reasons[] = {
        REASON(OVERLOADED),
        REASON(DISK_FULL),
        REASON(STOPPING),
        REASON(STAGE_TIMEOUT),
        REASON(RATE_LIMITED),
        REASON(NOT_LEADER),
        REASON(REGION_UNREACHABLE),
        REASON(PAUSED),
        REASON(SOURCE_NOT_PERMITTED),
        REASON(SENDER_RATE_LIMITED),
        REASON(ARCHIVE_UNREADABLE),
    };
    uint64_t n = 0;

    for (size_t i = 0; i < sizeof reasons; i++)
        n += w->ledger.reason[reasons[i]];
    return n;
}

/* Reads the time from the event's bytes, so that each copy of a batch has the same, whichever of
 * its events a node keeps. Returns 0 for a time that would be refused. */
static uint64_t time_of(const struct worker *w, struct slice event)
{
    const struct settings *s = &w->stages.admission->settings;
    struct block_desc d;

    if (!block_describe(NULL, event.data, event.bytes, &d) ||
        d.timestamp_ns > admit_time_ns(w) + s->skew_future_ms * NS_PER_MS ||
        (d.timestamp_ns + s->skew_past_ms * NS_PER_MS < admit_time_ns(w) && !w->stages.history))
        return 0;
    return d.timestamp_ns;
}

/* The newest range of this producer in b, or NULL. */
static struct block_range *newest_range(struct block *b, struct slice producer)
{
    for (uint32_t i = b->ranges; i-- > 0;) {
        struct block_range *r = &b->range[i];

        if (r->producer[producer.bytes] == '\0' &&
            memcmp(r->producer, producer.data, producer.bytes) == 0)
            return r;
    }
    return NULL;
}

/* For the batch of n events that has just become the last one of r. */
static void note_late(struct worker *w, const struct block *b, const struct block_range *r,
                      uint64_t earliest_ns, uint64_t latest_ns, uint32_t n)
{
    struct late_batches *all = b->late ? late_batches_of(w->late, b) : NULL;

    if (all != NULL && all->n < BLOCK_REQUESTS_MAX)
        all->at[all->n++] = (struct late_batch){ r->last,
                                                 earliest_ns,
                                                 latest_ns,
                                                 (uint32_t)(r - b->range),
                                                 b->events - MIN(n, b->events),
                                                 b->events };
}

/* Batches with and without times do not share a range, because the times must be those of its
 * numbers: they tell a copy from a restart. Nor do late and other batches, so that a late one that
 * cannot be checked does not leave the others missing. Returns false if there is no room. */
static bool add_number(struct worker *w, struct block *b, const struct numbered *batch, uint32_t n,
                       bool has_request)
{
    const uint64_t first_ns = n > 0 ? time_of(w, w->blocks->slices[0]) : 0;
    const uint64_t last_ns = n > 1 ? time_of(w, w->blocks->slices[n - 1]) : first_ns;
    const uint64_t earliest_ns = MIN(first_ns ?: last_ns, last_ns ?: first_ns);
    const uint64_t latest_ns = MAX(first_ns, last_ns);
    const uint64_t late_ns = w->stages.late_before_ns;
    struct block_range *r = newest_range(b, batch->producer);

    if (r != NULL && b->range_has_request[r - b->range] != has_request)
        r = NULL; /* Q5 in docs/design/datagram-queue.md */
    if (r != NULL && batch->number == r->last)
        return true;
    if (r != NULL && batch->number != 0 && batch->number - 1 == r->last &&
        batch->flags == r->flags && (latest_ns == 0) == (r->latest_ns == 0) &&
        (earliest_ns <= late_ns) == (r->earliest_ns <= late_ns)) {
        r->last++;
        r->earliest_ns = MIN(r->earliest_ns, earliest_ns);
        r->latest_ns = MAX(r->latest_ns, latest_ns);
        note_late(w, b, r, earliest_ns, latest_ns, n);
        return true;
    }
    if (!fill_fits(w, fill_of(b), 0, sizeof *r, false))
        return false;
    b->range_has_request[b->ranges] = has_request;
    r = &b->range[b->ranges++];
    *r = (struct block_range){ .first = batch->number,
                               .last = batch->number,
                               .earliest_ns = earliest_ns,
                               .latest_ns = latest_ns,
                               .received_ns = admit_time_ns(w),
                               .flags = batch->flags };
    memcpy(r->producer, batch->producer.data, batch->producer.bytes);
    note_late(w, b, r, earliest_ns, latest_ns, n);
    return true;
}

/* A producer's name is protected like a source if auth.identities_file lists it. Otherwise any
 * sender could close its gaps, even with a batch that has no event. */
static bool is_permitted(struct worker *w, struct slice name)
{
    static struct report_limit limit;
    const struct identities *i = w->stages.identities;

    if (i == NULL || identities_permit(i, w->stages.sender, name.data, name.bytes) ||
        identities_permit(i, IDENTITY_NONE, name.data, name.bytes))
        return true;
    atomic_fetch_add_explicit(&w->range_queue->unreported, 1, memory_order_relaxed);
    report_every(&limit, 10 * NS_PER_S, REPORT_WARN, "producer_not_permitted",
                 "a batch of the producer '%.*s' is not tracked, because auth.identities_file "
                 "gives this name to other senders",
                 (int)name.bytes, (const char *)name.data);
    return false;
}

/* A feed has set the hash already. Without a number, the same bytes may be other events. */
static void admit_with_ids(struct worker *w, const struct numbered *batch, uint32_t n,
                           const struct block_request *request)
{
    const struct key128 *before = w->stages.feed_hash;
    struct key128 hash;

    if (before == NULL && batch->number != 0) {
        hash = arbiter_hash(batch->encoded);
        w->stages.feed_hash = &hash;
    }
    admit_events(w, w->blocks->slices, n, request);
    w->stages.feed_hash = before;
}

/* A batch that is too old as a whole is still missing, because it can be sent as history. Late
 * events move on to a block of their own. If the batch ends up in two blocks, neither can
 * vouch for it. */
void sequence_admit_tracked(struct worker *w, const struct numbered *batch, uint32_t n,
                            const struct block_request *request)
{
    struct block *b = w->stages.open;
    uint32_t events;
    bool is_split = false;
    uint64_t shed, too_old;

    assert(batch->producer.bytes > 0 && batch->producer.bytes < sizeof b->range[0].producer);
    admit_flush(w);
    shed = events_shed(w);
    too_old = w->ledger.reason[REASON(TIMESTAMP_PAST)];
    events = b->events;
    w->late->taker = NULL;
    admit_with_ids(w, batch, n, request);
#ifdef PLANT_SHED_COUNTS_AS_RECEIVED
    shed = events_shed(w);
#endif
    too_old = w->ledger.reason[REASON(TIMESTAMP_PAST)] - too_old;
    if (events_shed(w) != shed || (n > 0 && too_old == n) || !is_permitted(w, batch->producer))
        return;
    if (w->late->taker != NULL) {
        is_split = b->events != events;
        b = w->late->taker;
    }
    if (is_split || !add_number(w, b, batch, n, request != NULL))
        atomic_fetch_add_explicit(&w->range_queue->unreported, 1, memory_order_relaxed);
}
