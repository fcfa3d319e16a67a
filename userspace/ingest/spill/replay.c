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

#define POLL_NS      NS_PER_MS
#define RETRY_NS     (200 * NS_PER_MS)
#define CATCH_UP_NS  (10 * NS_PER_MS) /* a replay that fell behind its rate makes up this much */
#define BLOCKS_PER_S 50u              /* at a low rate, blocks stay small, so the load is even */

static void block_free(struct block *b)
{
    if (b != NULL)
        block_fini(b);
    free(b);
}

void replay_fini(struct replay *r)
{
    while (r->parts > 0)
        block_free(r->window[--r->parts].block);
    while (r->idle_n > 0)
        block_free(r->idle[--r->idle_n]);
    buffer_fini(&r->record);
}

/* --- from records to blocks ------------------------------------------------------------------- */

static bool has_record(const struct replay *r) { return r->record.bytes > 0; }

/* Reads the next intact record, unless it is there already or the spool ends. */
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
        if (e < 0) {
            r->damaged_bytes += new_bytes;
            r->record.bytes = 0;
            r->next = end;
        }
    }
    return 0;
}

static bool record_fits(const struct replay *r, const struct block *b)
{
    return b->events + r->view.header->events <= r->config->events_per_s / BLOCKS_PER_S &&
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

/* Submits as many records as fit into one block. */
static int submit(struct replay *r, uint64_t now_ns)
{
    const struct spill_config *c = r->config;
    const uint8_t *key = c->node.hash_key(c->node.arg);
    struct wake *cluster = cluster_common(c->link)->wake;
    const uint64_t start = r->next;
    struct block *b = block_get(r);
    bool is_pushed;
    int e;

    if (b == NULL)
        return -ENOMEM;
    block_reset(b);
    b->opened_ns = now_ns;
    do {
        block_join_record(b, &r->view);
        r->record.bytes = 0;
        r->next = r->record_end;
        e = read_record(r);
    } while (has_record(r) && record_fits(r, b));
    for (uint32_t i = 0; i < b->events; i++)
        prepare_event(b, i, key);
    /* With a request, the answer says where the first copy of each duplicate is. */
    b->request[b->requests++] =
        (struct block_request){ .events = (uint16_t)b->events, .positions = (uint16_t)b->events };
    block_seal(b, 0, c->region);
    r->window[r->parts++] =
        (struct replay_part){ .start = start, .received_ns = b->receive_time_ns, .block = b };
    r->in_flight++;
    if (r->due_ns + CATCH_UP_NS < now_ns)
        r->due_ns = now_ns - CATCH_UP_NS;
    r->due_ns += b->events * NS_PER_S / c->events_per_s;
    is_pushed = cluster_link_submit(c->link, b);
    assert(is_pushed);
    if (cluster != NULL)
        wake_up(cluster);
    return e;
}

/* --- answers ---------------------------------------------------------------------------------- */

static void take_answer(struct replay *r, struct block *b)
{
    struct replay_part *part = r->window;

    while (part < r->window + r->parts && part->block != b)
        part++;
    assert(part < r->window + r->parts && r->idle_n < SPILL_IN_FLIGHT);
    part->block = NULL;
    r->idle[r->idle_n++] = b;
    r->in_flight--;
    /* Single events are refused while the archive cannot be read, which may pass, too. */
    r->was_refused =
        b->refuse_reason != 0 || memchr(b->verdict, VERDICT_REFUSED, b->events) != NULL;
    if (r->was_refused) {
        r->must_rewind = true;
        return;
    }
    part->is_decided = true;
    part->epoch = b->term >> CLUSTER_EPOCH_SHIFT;
    part->index = b->index;
    for (uint32_t i = 0; i < b->exceptions; i++)
        part->index = MAX(part->index, b->exception[i].first_index);
    r->on_decided(r->arg, b);
}

/* Removes the oldest parts from the window while they are decided, and as durable as the cluster
 * can make them (S3). A part of another epoch may have been cut from the log. */
static void advance(struct replay *r)
{
    const struct spill_node *node = &r->config->node;
    const struct cluster_common *common = cluster_common(r->config->link);

    while (r->parts > 0 && r->window[0].is_decided) {
        const bool is_lost = common->region_lost_ns != 0;
        const bool has_two = is_lost || common->region_reached || node->has_two_regions(node->arg);
        const uint64_t index = common->region_index; /* before the epoch, which is set first */

        if (has_two && r->window[0].epoch != common->region_epoch) {
            r->must_rewind = true;
            return;
        }
        if (has_two && !is_lost && r->window[0].index > index)
            return;
        r->parts--;
        memmove(r->window, r->window + 1, r->parts * sizeof r->window[0]);
    }
}

static void rewind_window(struct replay *r, uint64_t now_ns)
{
    r->next = replay_position(r);
    r->record.bytes = 0;
    r->parts = 0;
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
    return has_record(r) && r->wait == SPILL_WAIT_NONE && !r->must_rewind &&
           r->in_flight < SPILL_IN_FLIGHT && r->parts < REPLAY_WINDOW;
}

int replay_turn(struct replay *r, uint64_t now_ns)
{
    struct ring *answers = &r->config->link->answer;
    int e;

    for (struct block *b = ring_pop(answers); b != NULL; b = ring_pop(answers))
        take_answer(r, b);
    advance(r);
    if (r->must_rewind && r->in_flight == 0)
        rewind_window(r, now_ns);
    r->wait = reason_to_wait(r, now_ns);
    e = read_record(r);
    while (e == 0 && may_submit(r) && now_ns >= r->due_ns)
        e = submit(r, now_ns);
    return e;
}

uint64_t replay_deadline_ns(const struct replay *r, uint64_t now_ns)
{
    if (r->wait != SPILL_WAIT_NONE)
        return now_ns + RETRY_NS;
    return r->parts > 0 ? now_ns + POLL_NS : MIN(r->due_ns, now_ns + RETRY_NS);
}

uint64_t replay_position(const struct replay *r)
{
#ifdef PLANT_SPILL_EARLY_RELEASE
    return r->next;
#endif
    return r->parts > 0 ? r->window[0].start : r->next;
}

uint64_t replay_oldest_ns(const struct replay *r)
{
    if (r->parts > 0)
        return r->window[0].received_ns;
    return has_record(r) ? r->view.header->receive_time_ns : 0;
}
