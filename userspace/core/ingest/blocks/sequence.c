/*
 * sequence.c - decides whether a batch is tracked, and adds its number to a block's ranges.
 */
#include "ingest/blocks/sequence.h"

#include <string.h>
#include <sys/param.h>

#include "base/clock.h"
#include "base/protobuf/short_text.h"
#include "base/protobuf/wire.h"
#include "base/report.h"
#include "cluster/log/block_lean.h"
#include "cluster/wire/peer_frame.h"
#include "ingest/blocks/late.h"
#include "ingest/blocks/range_queue.h"
#include "ingest/feed/arbiter.h"
#include "ingest/transport/connection.h"
#include "net/auth/identities.h"
#include "store/gaps/gaps.h"

static bool lists_sources(const struct worker *w)
{
    return cluster_common(w->link)->writes >= PEER_VERSION_CRASHES;
}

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
    return (struct numbered){
        .producer = producer, .encoded = encoded, .number = walk->seq, .flags = flags
    };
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

/* Is this the name that begins at r->producer[at]? */
static inline bool is_name_at(const struct block_range *r, size_t at, struct slice name)
{
    return at + name.bytes < sizeof r->producer && r->producer[at + name.bytes] == '\0' &&
           short_equal((const uint8_t *)r->producer + at, name.data, name.bytes);
}

/* The newest range of the batch's producer in b, or NULL. Clients may share a name. */
static struct block_range *newest_range(struct block *b, const struct numbered *batch)
{
    for (uint32_t i = b->ranges; i-- > 0;) {
        struct block_range *r = &b->range[i];

        if ((r->flags ^ batch->flags) & RANGE_CLIENT ||
            ((r->flags & RANGE_CLIENT) && (batch->first > r->last + 1 || batch->number < r->first)))
            continue;
        if (is_name_at(r, 0, batch->producer))
            return r;
    }
    return NULL;
}

/* Returns NULL if there is no room. */
static struct block_range *add_range(struct worker *w, struct block *b,
                                     const struct numbered *batch, bool has_request)
{
    if (!fill_fits(w, fill_of(b), 0, sizeof b->range[0], false))
        return NULL;
    struct block_range *r = &b->range[b->ranges];

    b->range_has_request[b->ranges++] = has_request;
    *r = (struct block_range){ .first = batch->number,
                               .last = batch->number,
                               .received_ns = admit_time_ns(w),
                               .flags = batch->flags };
    memcpy(r->producer, batch->producer.data, batch->producer.bytes);
    return r;
}

/* Adds the source of a valid event to those of r, which begin at r->producer[at]. Returns the bytes
 * of the event up to the source's end. */
static size_t list_source(struct block_range *r, size_t at, const uint8_t *event, uint32_t bytes)
{
    struct wire in = wire_init(event, bytes);
    struct slice source = { 0 };
    uint32_t number;
    unsigned type;

    while (wire_tag(&in, &number, &type) && number != sluice_v1_Event_source_tag)
        (void)wire_skip(&in, type);
    (void)wire_bytes(&in, &source.data, &source.bytes);
    for (; at < GAPS_PRODUCER_MAX && r->producer[at] != '\0'; at += strlen(r->producer + at) + 1)
        if (is_name_at(r, at, source))
            return bytes - wire_left(&in);
    if (source.bytes == 0 || at + source.bytes > GAPS_PRODUCER_MAX ||
        memchr(source.data, 0, source.bytes) != NULL)
        r->flags |= RANGE_MORE_SOURCES;
    else
        memcpy(r->producer + at, source.data, source.bytes);
    return bytes - wire_left(&in);
}

/* For the events of b from `first` on. Most begin like the one before, up to the source's end. */
static void list_sources(struct block_range *r, struct slice producer, const struct block *b,
                         uint32_t first)
{
    unsigned __int128 head, known = 1, mask = 0;

    for (const struct block_desc *d = b->desc + first; d < b->desc + b->events; d++) {
        memcpy(&head, block_payload(b) + d->offset, sizeof head); /* the buffer is longer */
        if ((head & mask) == known)
            continue;
        const size_t bytes =
            list_source(r, producer.bytes + 1, block_payload(b) + d->offset, d->bytes);

        mask = bytes < sizeof head ? ((unsigned __int128)1 << 8 * bytes) - 1 : 0;
        known = mask != 0 ? head & mask : 1;
    }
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
 * cannot be checked does not leave the others missing. Returns NULL if there is no room. */
static struct block_range *add_number(struct worker *w, struct block *b,
                                      const struct numbered *batch, uint32_t n, bool has_request)
{
    const uint64_t first_ns = n > 0 ? time_of(w, w->blocks->slices[0]) : 0;
    const uint64_t last_ns = n > 1 ? time_of(w, w->blocks->slices[n - 1]) : first_ns;
    const uint64_t earliest_ns = MIN(first_ns ?: last_ns, last_ns ?: first_ns);
    const uint64_t latest_ns = MAX(first_ns, last_ns);
    const uint64_t late_ns = w->stages.late_before_ns;
    struct block_range *r = newest_range(b, batch);

    if (r != NULL && b->range_has_request[r - b->range] != has_request)
        r = NULL; /* Q5 in docs/design/datagram-queue.md */
    if (r != NULL && batch->number == r->last)
        return r;
    if (r != NULL && batch->number != 0 && batch->number - 1 == r->last &&
        batch->flags == (r->flags & ~RANGE_MORE_SOURCES) &&
        (latest_ns == 0) == (r->latest_ns == 0) &&
        (earliest_ns <= late_ns) == (r->earliest_ns <= late_ns)) {
        r->last++;
        r->earliest_ns = MIN(r->earliest_ns, earliest_ns);
        r->latest_ns = MAX(r->latest_ns, latest_ns);
    } else if ((r = add_range(w, b, batch, has_request)) != NULL) {
        r->earliest_ns = earliest_ns;
        r->latest_ns = latest_ns;
    }
    if (r != NULL)
        note_late(w, b, r, earliest_ns, latest_ns, n);
    return r;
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

/* --- clients ---------------------------------------------------------------------------------- */

struct numbered sequence_of_client(struct worker *w, const struct connection *c, uint64_t request)
{
    const struct client_run *run = &c->run;
    const struct settings *s = &w->stages.admission->settings;
    const struct slice name = { (const uint8_t *)run->producer, run->producer_bytes };

    if (run->number == 0 || w->wc.feed_producers == NULL || !lists_sources(w) ||
        (s->gaps_producers[0] != '\0' &&
         settings_tracking(s, name.data, name.bytes) == SETTINGS_UNTRACKED))
        return (struct numbered){ .number = 0 };
    const uint64_t age_ms = run->stored == 0 ? (w->now_ns - run->greeted_ns) / NS_PER_MS : 0;

    return (struct numbered){ .producer = name,
                              .number = run->number + request,
                              .flags = RANGE_CLIENT,
                              .first = run->number + MIN(run->stored + 1, request),
                              .age_ms = (uint32_t)MIN(age_ms, UINT32_MAX) };
}

/* Only a client that has stored something under this name can have a run there. */
void sequence_heartbeat(struct worker *w, const struct connection *c, bool ends)
{
    const struct numbered batch = sequence_of_client(w, c, c->run.stored);
    struct block_range r = { .first = batch.number,
                             .last = batch.number,
                             .received_ns = clock_unix_ns(),
                             .flags = RANGE_CLIENT | RANGE_HEARTBEAT | (ends ? RANGE_ENDS : 0) };

    if (batch.producer.bytes == 0 || c->run.stored == 0 || !is_permitted(w, batch.producer))
        return;
    strcpy(r.producer, c->run.producer);
    range_queue_add_heartbeat(w, &r);
}

/* The receipt tells of all refusals, so the range only needs to be where the events are. */
static void admit_of_client(struct worker *w, const struct numbered *batch, uint32_t n,
                            const struct block_request *request)
{
    struct block *open = w->stages.open;

    w->late->taker = NULL;
    admit_events(w, w->blocks->slices, n, request);
    struct block *b = w->late->taker ?: open;
    const struct block_request *q = &b->request[b->requests - 1];

    if (q->events == 0 || !is_permitted(w, batch->producer))
        return;
    struct block_range *r = newest_range(b, batch) ?: add_range(w, b, batch, true);

    if (r == NULL)
        return;
    r->run = r->run ?: batch->age_ms;
    r->first = MIN(r->first, batch->first);
    r->last = MAX(r->last, batch->number);
    for (const struct block_desc *d = b->desc + q->first; d < b->desc + b->events; d++) {
        r->earliest_ns = MIN(r->earliest_ns ?: UINT64_MAX, d->timestamp_ns);
        r->latest_ns = MAX(r->latest_ns, d->timestamp_ns);
    }
    list_sources(r, batch->producer, b, q->first);
}

/* --- numbered batches ------------------------------------------------------------------------- */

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
    if (batch->flags & RANGE_CLIENT) {
        admit_of_client(w, batch, n, request);
        return;
    }
    shed = events_shed(w);
    too_old = w->ledger.reason[REASON(TIMESTAMP_PAST)];
    events = b->events;
    w->late->taker = NULL;
    admit_with_ids(w, batch, n, request);
    too_old = w->ledger.reason[REASON(TIMESTAMP_PAST)] - too_old;
    if (events_shed(w) != shed || (n > 0 && too_old == n) || !is_permitted(w, batch->producer))
        return;
    if (w->late->taker != NULL) {
        is_split = b->events != events;
        b = w->late->taker;
        events = b->events - MIN(n, b->events);
    }
    struct block_range *r = is_split ? NULL : add_number(w, b, batch, n, request != NULL);

    if (r == NULL)
        atomic_fetch_add_explicit(&w->range_queue->unreported, 1, memory_order_relaxed);
    else if (lists_sources(w))
        list_sources(r, batch->producer, b, events);
}
