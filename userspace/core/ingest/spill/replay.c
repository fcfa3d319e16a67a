/*
 * replay.c - see replay.h.
 */
#include "ingest/spill/replay.h"

#include <string.h>
#include <sys/param.h>

#include "base/alloc.h"
#include "base/clock.h"
#include "base/protobuf/event_extra.h"
#include "cluster/freshness.h"
#include "cluster/log/block_join.h"
#include "cluster/log/block_lean.h"
#include "store/gaps/gaps.h"

#define POLL_NS      NS_PER_MS
#define RETRY_NS     (200 * NS_PER_MS)
#define CATCH_UP_NS  (10 * NS_PER_MS) /* a replay that fell behind its rate makes up this much */
#define ASIDE_NS     NS_PER_S         /* between two vain attempts to check events */
#define BLOCKS_PER_S 50u              /* at a low rate, blocks stay small, so the load is even */

static void block_free(struct block *b)
{
    if (b != NULL)
        block_fini(b);
    free(b);
}

void replay_init(struct replay *r, const struct spill_config *config, struct spool *spool,
                 struct replay_owner owner)
{
    *r = (struct replay){ .config = config,
                          .spool = spool,
                          .owner = owner,
                          .next = spool->released,
                          .found_end = spool->end,
                          .aside_from = spool->end,
                          .alone_from = UINT64_MAX };
}

static void window_clear(struct replay *r)
{
    while (r->parts > 0) {
        block_free(r->window[--r->parts].block);
        buffer_fini(&r->window[r->parts].payload);
    }
}

void replay_fini(struct replay *r)
{
    window_clear(r);
    while (r->idle_n > 0)
        block_free(r->idle[--r->idle_n]);
    buffer_fini(&r->record);
}

void replay_on_append(struct replay *r, uint32_t events)
{
    r->own_events += events;
    r->aside_from = r->spool->end;
}

/* --- from records to blocks ------------------------------------------------------------------- */

static bool has_record(const struct replay *r) { return r->record.bytes > 0; }

/* Is the record a block that has only ranges (spill_save_ranges())? */
static bool has_only_ranges(const struct buffer *record)
{
    const struct block_header *h = (const void *)record->data;

    return record->bytes > sizeof *h && h->magic == BLOCK_MAGIC &&
           h->version == BLOCK_VERSION_RANGES && h->events == 0 &&
           h->desc_offset == record->bytes &&
           record->bytes == sizeof *h + h->ranges * sizeof(struct block_range);
}

/* Such ranges speak of no event in the log, so they hold in any epoch. */
static void pass_on_ranges(struct replay *r)
{
    const struct block_header *h = (const void *)r->record.data;

    for (const struct block_range *x = block_ranges(h); x < block_ranges(h) + h->ranges; x++) {
        if (gaps_range_is_good(x))
            r->owner.on_submit(r->owner.arg, x);
        r->owner.on_range_left(r->owner.arg, x, 0);
    }
}

/* Reads the next intact record with events, unless it is there already or the spool ends. */
static int read_record(struct replay *r)
{
    while (!has_record(r) && r->next < r->spool->end) {
        uint64_t end = r->next, new_bytes;
        int e;

        buffer_reset(&r->record);
        e = spool_read(r->spool, &end, &r->record);
        if (e < 0 && e != -EILSEQ)
            return e;
        e = e ?: block_view(&r->view, r->record.data, (uint32_t)r->record.bytes);
        new_bytes = end > r->read_end ? end - MAX(r->next, r->read_end) : 0;
        r->read_end = MAX(r->read_end, end);
        r->record_end = end;
        if (e == 0)
            continue;
        if (e != -EBADMSG || !has_only_ranges(&r->record))
            r->damaged_bytes += new_bytes;
        else if (new_bytes > 0)
            pass_on_ranges(r);
        r->record.bytes = 0;
        r->next = end;
    }
    return 0;
}

static bool record_fits(const struct replay *r, const struct block *b)
{
    return r->next < r->alone_from &&
           b->events + r->view.header->events <= r->config->events_per_s / BLOCKS_PER_S &&
           block_join_fits(b, &r->view);
}

/* Computes the hashes again, because the spill may come from a cluster with another key. */
static void prepare_event(struct block *b, uint32_t i, const uint8_t *key)
{
    struct block_desc *d = &b->desc[i];
    const uint8_t *event = block_payload(b) + d->offset;
    struct event_extra extra;

    (void)block_describe(key, event, d->bytes, d);
    /* A copy that another node has stored meanwhile has another assigned timestamp. */
    if (event_extra_of(&extra, event, d->bytes) && extra.timestamp_assigned)
        d->session_flags |= DESC_RETRY;
    b->content[i] = hash_content(key, event, d->bytes);
    b->position[i] = (uint16_t)i;
    b->request_of[i] = 0;
}

static struct block *block_get(struct replay *r)
{
    struct block *b;

    if (r->idle_n > 0)
        return r->idle[--r->idle_n];
    b = ALLOC_ALIGNED(struct block);
    if (b == NULL || block_init(b, r->config->link->number) < 0) {
        free(b);
        return NULL;
    }
    b->late = true;
    b->of_rules = true; /* the ledger has already counted its events, as spilled */
    return b;
}

static void block_put(struct replay *r, struct block *b)
{
    assert(r->idle_n <= SPILL_IN_FLIGHT);
    r->idle[r->idle_n++] = b;
}

/* Moves the record that was read into b, which is the block of that part. */
static void take_record(struct replay *r, struct replay_part *part, struct block *b)
{
    const struct block_header *h = r->view.header;

    for (uint32_t i = 0; r->next < r->aside_from && i < h->ranges; i++)
        r->owner.on_submit(r->owner.arg, &block_ranges(h)[i]);
    block_join_record(b, &r->view);
    part->own_events += r->next >= r->found_end ? h->events : 0;
    r->record.bytes = 0;
    r->next = r->record_end;
}

/* Submits as many records as fit into one block. */
static int submit(struct replay *r, uint64_t now_ns)
{
    const struct spill_config *c = r->config;
    const uint8_t *key = c->node.hash_key(c->node.arg);
    struct wake *cluster = cluster_common(c->link)->wake;
    struct replay_part *part = &r->window[r->parts];
    struct block *b = block_get(r);
    bool is_pushed;
    int e;

    *part = (struct replay_part){ .start = r->next, .block = b };
    if (b == NULL || buffer_room(&part->payload, BLOCK_PAYLOAD_MAX) == NULL) {
        block_free(b);
        return -ENOMEM;
    }
    block_reset(b);
    b->opened_ns = now_ns;
    do {
        take_record(r, part, b);
        e = read_record(r);
    } while (has_record(r) && record_fits(r, b));
    for (uint32_t i = 0; i < b->events; i++)
        prepare_event(b, i, key);
    /* With a request, the answer says where the first copy of each duplicate is. */
    b->request[b->requests++] =
        (struct block_request){ .events = (uint16_t)b->events, .positions = (uint16_t)b->events };
    block_seal(b, c->node_id, c->region);
    buffer_put(&part->payload, block_payload(b), b->write.record.payload_bytes);
    part->received_ns = b->receive_time_ns;
    r->parts++;
    r->in_flight++;
    if (r->due_ns + CATCH_UP_NS < now_ns)
        r->due_ns = now_ns - CATCH_UP_NS;
    r->due_ns += b->events * NS_PER_S / c->events_per_s;
    r->owner.on_offer(r->owner.arg, b->events);
    is_pushed = cluster_link_submit(c->link, b);
    assert(is_pushed);
    if (cluster != NULL)
        wake_up(cluster);
    return e;
}

/* --- events that cannot be checked ------------------------------------------------------------ */

/* Is one of the chosen events within the range's times? A range does not name its events. */
static bool range_has_one(const struct block_range *range, const struct block_view *v,
                          const bool *is_chosen)
{
    for (uint32_t i = 0; i < v->header->events; i++) {
        if (is_chosen[i] && v->desc[i].timestamp_ns >= range->earliest_ns &&
            v->desc[i].timestamp_ns <= range->latest_ns)
            return true;
    }
    return false;
}

/* Appends a record with the chosen events and their ranges, or with all other events and ranges. */
static int append_some(struct replay *r, const struct block_view *v, const bool *is_chosen,
                       bool takes_chosen)
{
    struct block *b = block_get(r);
    int e = 0;

    if (b == NULL)
        return -ENOMEM;
    block_reset(b);
    block_join_record(b, v);
    for (uint32_t i = 0; i < b->events; i++)
        b->verdict[i] = is_chosen[i] == takes_chosen ? VERDICT_COMMITTED : VERDICT_REFUSED;
    b->ranges = 0;
    for (uint32_t i = 0; i < v->header->ranges; i++) {
        if (range_has_one(&block_ranges(v->header)[i], v, is_chosen) == takes_chosen)
            b->range[b->ranges++] = block_ranges(v->header)[i];
    }
    block_seal(b, r->config->node_id, r->config->region);
    assert(b->accepted > 0);
    e = spool_append(r->spool, block_payload(b), b->write.record.payload_bytes, true);
    r->own_events += e == 0 ? b->accepted : 0;
    block_put(r, b);
    return e;
}

/* The leader does not say for which events it could not ask the archive, but only old events need
 * that. So the older half of the block's time span is separated from the rest, which is then tried
 * by itself. */
static int set_aside_halves(struct replay *r, const struct block_view *v)
{
    const uint32_t n = v->header->events;
    uint64_t earliest_ns = UINT64_MAX, latest_ns = 0;
    bool is_older[BLOCK_EVENTS_MAX];

    assert(n > 1);
    for (uint32_t i = 0; i < n; i++) {
        earliest_ns = MIN(earliest_ns, v->desc[i].timestamp_ns);
        latest_ns = MAX(latest_ns, v->desc[i].timestamp_ns);
    }
    for (uint32_t i = 0; i < n; i++)
        is_older[i] = earliest_ns == latest_ns
                          ? i < n / 2
                          : v->desc[i].timestamp_ns - earliest_ns <= (latest_ns - earliest_ns) / 2;
    r->alone_from = MIN(r->alone_from, r->spool->end);
    return append_some(r, v, is_older, false) ?: append_some(r, v, is_older, true);
}

/* Moves the part's unchecked events to the end of the spool (S5). The log has no range of a block
 * with such an event, or without a new event, so the other ranges go to the owner. */
static int set_aside(struct replay *r, const struct replay_part *part, const struct block_view *v)
{
    const uint32_t n = v->header->events;
    const bool has_unchecked = memchr(part->verdict, VERDICT_REFUSED, n) != NULL;
    bool is_unchecked[BLOCK_EVENTS_MAX];
    int e = 0;

    if (!has_unchecked && memchr(part->verdict, VERDICT_COMMITTED, n) != NULL)
        return 0;
    if (part->has_culprit && n > 1)
        return set_aside_halves(r, v) ?: spool_sync(r->spool);
    for (uint32_t i = 0; i < n; i++)
        is_unchecked[i] = part->verdict[i] == VERDICT_REFUSED;
    if (has_unchecked)
        e = append_some(r, v, is_unchecked, true) ?: spool_sync(r->spool);
    for (uint32_t i = 0; e == 0 && i < v->header->ranges; i++) {
        if (!range_has_one(&block_ranges(v->header)[i], v, is_unchecked))
            r->owner.on_range_left(r->owner.arg, &block_ranges(v->header)[i], part->epoch);
    }
    return e;
}

/* --- answers ---------------------------------------------------------------------------------- */

static void take_answer(struct replay *r, struct block *b)
{
    struct replay_part *part = r->window;

    while (part < r->window + r->parts && part->block != b)
        part++;
    assert(part < r->window + r->parts);
    part->block = NULL;
    block_put(r, b);
    r->in_flight--;
    part->has_culprit = b->refuse_reason == sluice_v1_Reason_OVERLOADED; /* the archive is down */
    r->was_refused = b->refuse_reason != 0 && !part->has_culprit;
    if (r->was_refused) {
        r->must_rewind = true;
        return;
    }
    part->is_answered = true;
    part->epoch = b->term >> CLUSTER_EPOCH_SHIFT;
    part->index = b->index;
    for (uint32_t i = 0; i < b->exceptions; i++)
        part->index = MAX(part->index, b->exception[i].first_index);
    memcpy(part->verdict, b->verdict, b->events);
    for (uint32_t i = 0; i < b->events; i++)
        r->commits[b->type[i]] += b->verdict[i] == VERDICT_COMMITTED;
}

/* Adds a part's events to the results, and returns the number of the unchecked ones. After a
 * rewind, the events that the first attempt has committed come back as duplicates. */
static uint32_t count_results(struct replay *r, const struct replay_part *part,
                              const struct block_view *v)
{
    uint32_t unchecked = 0;

    for (uint32_t i = 0; i < v->header->events; i++) {
        const uint8_t type = v->desc[i].type;
        uint8_t verdict = part->verdict[i];

        if (verdict == VERDICT_COMMITTED || verdict == VERDICT_DUPLICATE) {
            verdict = r->commits[type] > 0 ? VERDICT_COMMITTED : VERDICT_DUPLICATE;
            r->commits[type] -= verdict == VERDICT_COMMITTED;
        }
        if (verdict == VERDICT_REFUSED)
            unchecked++;
        else
            r->results.n[verdict][type]++;
    }
    return unchecked;
}

/* Removes the oldest part from the window. */
static int finish_part(struct replay *r, uint64_t now_ns)
{
    struct replay_part *part = r->window;
    struct block_view v;
    uint32_t unchecked;
    int e = block_view(&v, part->payload.data, (uint32_t)part->payload.bytes);

    assert(e == 0);
    e = set_aside(r, part, &v);
    if (e < 0)
        return e;
    unchecked = count_results(r, part, &v);
    r->set_aside += unchecked;
    if (unchecked == v.header->events && part->start >= r->aside_from)
        r->due_ns = MAX(r->due_ns, now_ns + ASIDE_NS);
    r->progress_ns = now_ns;
    assert(r->own_events >= part->own_events);
    r->own_events -= part->own_events;
    buffer_fini(&part->payload);
    r->parts--;
    memmove(r->window, r->window + 1, r->parts * sizeof r->window[0]);
    return 0;
}

/* Finishes the oldest parts while they are answered, and as durable as the cluster can make them
 * (S3). A part of another epoch may have been cut from the log. */
static int advance(struct replay *r, uint64_t now_ns)
{
    const struct spill_node *node = &r->config->node;
    const struct cluster_common *common = cluster_common(r->config->link);
    int e = 0;

    while (e == 0 && r->parts > 0 && r->window[0].is_answered) {
        const bool is_lost = common->region_lost_ns != 0;
        const bool has_two = is_lost || common->region_reached || node->has_two_regions(node->arg);
        const uint64_t index = common->region_index; /* before the epoch, which is set first */

        if (has_two && !r->window[0].has_culprit && r->window[0].epoch != common->region_epoch) {
            r->must_rewind = true;
            break;
        }
        if (has_two && !is_lost && r->window[0].index > index)
            break;
        e = finish_part(r, now_ns);
    }
    return e;
}

static void rewind_window(struct replay *r, uint64_t now_ns)
{
    r->next = replay_position(r);
    r->record.bytes = 0;
    window_clear(r);
    r->must_rewind = false;
    r->due_ns = now_ns + RETRY_NS;
}

/* A node that lags may not know of a pause yet. Without spare disk space it replays nevertheless,
 * because catching up may need the room that the spill takes. */
static enum spill_wait reason_to_wait(const struct replay *r, uint64_t now_ns)
{
    const struct spill_node *node = &r->config->node;
    const bool lags = freshness_of_link(r->config->link, now_ns).lag_ms > SPILL_LAG_MS_MAX;

    if (node->hash_key(node->arg) == NULL || (lags && node->spare_bytes(node->arg) > 0))
        return SPILL_WAIT_LEADER;
    return node->is_paused(node->arg) ? SPILL_WAIT_PAUSE : SPILL_WAIT_NONE;
}

static bool may_submit(const struct replay *r)
{
    return has_record(r) && r->wait == SPILL_WAIT_NONE && !r->must_rewind && !r->is_ending &&
           r->in_flight < SPILL_IN_FLIGHT && r->parts < REPLAY_WINDOW;
}

int replay_turn(struct replay *r, uint64_t now_ns)
{
    struct ring *answers = &r->config->link->answer;
    int e;

    for (struct block *b = ring_pop(answers); b != NULL; b = ring_pop(answers))
        take_answer(r, b);
    e = advance(r, now_ns);
    if (r->must_rewind && r->in_flight == 0)
        rewind_window(r, now_ns);
    r->wait = reason_to_wait(r, now_ns);
    e = e ?: read_record(r);
    if (e == 0 && r->parts == 0)
        r->progress_ns = now_ns;
    while (e == 0 && may_submit(r) && now_ns >= r->due_ns)
        e = submit(r, now_ns);
    return e;
}

uint64_t replay_deadline_ns(const struct replay *r, uint64_t now_ns)
{
    if (r->wait != SPILL_WAIT_NONE || (r->is_ending && r->parts == 0))
        return now_ns + RETRY_NS;
    return r->parts > 0 ? now_ns + POLL_NS : MIN(r->due_ns, now_ns + RETRY_NS);
}

uint64_t replay_position(const struct replay *r)
{
    return r->parts > 0 ? r->window[0].start : r->next;
}

uint64_t replay_oldest_ns(const struct replay *r)
{
    if (r->parts > 0)
        return r->window[0].received_ns;
    return has_record(r) ? r->view.header->receive_time_ns : 0;
}
