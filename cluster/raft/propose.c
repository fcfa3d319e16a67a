/*
 * propose.c - brings blocks and other entries into the log, in one order.
 *
 * A block is admitted, which takes out its duplicates, only after the log has promised room for it.
 * So an admission is never undone for lack of room. If the disk is full, the block is refused as
 * DISK_FULL, and goes straight to the answers. If the log or the app is busy, the block waits, and
 * so do all blocks behind it. If events have to be looked up on the disk, the block waits alone
 * (aside.c).
 */
#include <assert.h>
#include <errno.h>
#include <inttypes.h>
#include <stddef.h>
#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "cluster/raft/consensus.h"
#include "cluster/wire/peer_decoder.h"
#include "net/trades/trade_lease.h"
#include "proto/wire.pb.h"

#define SEAL_RETRY_NS (100 * NS_PER_MS)

int propose_init(struct cluster *c)
{
    c->engine->arrived_tail = &c->engine->arrived;
    /* Room for all writes in flight, for as many durable entries that are not applied yet, and for
     * twice that again: a follower hears of a commit only with the next message of its leader. */
    c->engine->appended_max = 4 * c->config.log.writes_max;
    c->engine->appended = calloc(c->engine->appended_max, sizeof *c->engine->appended);
    if (c->engine->appended == NULL)
        return -ENOMEM;
    return group_init(&c->engine->group, c->config.group,
                      c->config.links > 0 ? &cluster_common(c->config.link)->schedule : NULL);
}

void propose_abandon(struct cluster *c)
{
    read_index_abandon(c);
    for (unsigned i = 0; i < c->engine->appended_n; i++) {
        struct proposal *p =
            c->engine->appended[(c->engine->appended_head + i) % c->engine->appended_max].proposal;

        if (p == NULL || p->committed == NULL)
            continue;
        p->committed(p, -ESHUTDOWN);
        p->committed = NULL;
    }
}

void propose_reset(struct cluster *c)
{
    for (; c->engine->appended_n > 0; c->engine->appended_n--) {
        proposal_free(c->engine->appended[c->engine->appended_head].proposal);
        c->engine->appended_head = (c->engine->appended_head + 1) % c->engine->appended_max;
    }
    while (c->engine->failed_proposals != NULL) {
        struct proposal *p = c->engine->failed_proposals;

        c->engine->failed_proposals = p->next;
        proposal_free(p);
    }
}

void propose_fini(struct cluster *c)
{
    propose_reset(c);
    group_fini(&c->engine->group);
    free(c->engine->appended);
    c->engine->appended = NULL;
}

/* Not needed: log_persisted_index() says once a turn what is durable. */
static void on_durable(struct log_write *w) { (void)w; }

/* For what comes from another node: the payload's bytes are not set. */
static struct proposal *proposal_room(size_t payload_bytes)
{
    size_t room = (LOG_HEADER_BYTES + payload_bytes + LOG_ALIGN - 1) / LOG_ALIGN * LOG_ALIGN;
    struct proposal *p = calloc(1, sizeof *p);

    assert(room <= LOG_RECORD_BYTES_MAX && payload_bytes % 8 == 0);
    if (p == NULL)
        return NULL;
    p->write.buf = aligned_alloc(LOG_ALIGN, room);
    if (p->write.buf == NULL) {
        free(p);
        return NULL;
    }
    p->write.done = on_durable;
    p->write.record.payload_bytes = (uint32_t)payload_bytes;
    return p;
}

struct proposal *proposal_new(enum log_type type, const void *payload, size_t bytes)
{
    size_t padded = (bytes + 7) & ~(size_t)7;
    struct proposal *p = proposal_room(padded);
    uint8_t *to;

    if (p == NULL)
        return NULL;
    to = (uint8_t *)p->write.buf + LOG_HEADER_BYTES;
    memset(to, 0, padded);
    if (bytes > 0)
        memcpy(to, payload, bytes);
    p->write.record.type = type;
    log_write_seal(&p->write);
    return p;
}

struct proposal *proposal_copy(const struct log_record *r, const struct peer_entry *entry)
{
    struct proposal *p = proposal_room(r->payload_bytes);

    if (p == NULL)
        return NULL;
    p->write.record = *r;
    p->write.payload_crc = entry->payload_crc;
    if (r->payload_bytes > 0)
        memcpy((uint8_t *)p->write.buf + LOG_HEADER_BYTES, entry->payload, r->payload_bytes);
    return p;
}

void proposal_free(struct proposal *p)
{
    if (p == NULL)
        return;
    free(p->write.buf);
    free(p);
}

static int entry_alloc(void *arg, const struct log_record *record, struct log_write **ret)
{
    struct proposal *p = proposal_room(record->payload_bytes);

    (void)arg;
    if (p == NULL)
        return -ENOMEM;
    *ret = &p->write;
    return 0;
}

static void entry_free(void *arg, struct log_write *w)
{
    (void)arg;
    proposal_free((struct proposal *)w);
}
static_assert(offsetof(struct proposal, write) == 0, "one is the other");

const struct peer_decoder_memory proposal_memory = { entry_alloc, entry_free, NULL };

void proposal_failed(struct cluster *c, struct proposal *p)
{
    if (p == NULL)
        return;
    for (uint32_t i = 0; i < c->engine->appended_n; i++) {
        if (c->engine->appended[(c->engine->appended_head + i) % c->engine->appended_max]
                .proposal == p)
            return; /* what failed came after it; freed with the others */
    }
    p->next = c->engine->failed_proposals;
    c->engine->failed_proposals = p;
}

/* Entries that a start writes do not count. Otherwise each start of an idle node would end a
 * segment. */
void propose_note_content(struct cluster *c, uint32_t type)
{
    const uint64_t age_ns = c->config.segment_age_ns_max, by_ns = atomic_load(&c->seal_by_ns);

    assert(type != LOG_SEAL);
    if (c->engine->seal_due_ns == 0 &&
        (type == LOG_EVENTS || type == LOG_SETTING || type == LOG_AUDIT))
        c->engine->seal_due_ns = node_now_ns(c) + (by_ns > 0 && by_ns < age_ns ? by_ns : age_ns);
}

/* Tells group commit about the blocks of other nodes, with which this node shares its rate. */
static void note_foreign(struct cluster *c, const struct log_write *w)
{
    const struct block_header *h = (const void *)((const uint8_t *)w->buf + LOG_HEADER_BYTES);

    if (w->record.type == LOG_EVENTS && w->record.payload_bytes >= sizeof *h &&
        h->node != c->config.node)
        group_note_foreign(&c->engine->group, h);
}

/* Hands the entry to the log. It stays in c->engine->appended until it is applied. */
static int propose_write(struct cluster *c, struct appended *entry)
{
    struct log_write *w = entry->write;
    struct appended *a;
    int e;

    assert(c->engine->appended_n < c->engine->appended_max);
    w->done = on_durable;
    e = log_append(c->log, w);
    if (e < 0)
        return cluster_fail(c, e, "log: append of index %" PRIu64 ": %s", w->record.index,
                            strerror(-e));
    note_foreign(c, w);
    entry->ends_segment = log_at_segment_end(c->log);
    a = &c->engine->appended[(c->engine->appended_head + c->engine->appended_n) %
                             c->engine->appended_max];
    *a = *entry;
    c->engine->appended_n++;
    if (a->ends_segment) {
        log_digest(c->log, a->digest);
        c->engine->seal_due_ns = 0;
    } else {
        propose_note_content(c, w->record.type);
    }
    return 0;
}

static void propose_stamp(struct cluster *c, struct log_record *r, uint64_t index)
{
    r->index = index;
    r->term = c->state.term;
    r->time_ns = log_time_next(c);
}

int propose_taken(struct cluster *c, uint64_t index)
{
    if (index != log_last_index(c->log) + 1)
        return cluster_fail(c, -EPROTO, "engine: submitted index %" PRIu64 " after %" PRIu64, index,
                            log_last_index(c->log));
    propose_stamp(c, &c->engine->submitting.write->record, index);
    return propose_write(c, &c->engine->submitting);
}

static int propose_append(struct cluster *c, struct log_write *w, struct block *b,
                          struct proposal *p)
{
    const void *payload = (const uint8_t *)w->buf + LOG_HEADER_BYTES;

    c->engine->submitting = (struct appended){ .write = w, .block = b, .proposal = p };
    return consensus_submit(c, (enum log_type)w->record.type, payload, w->record.payload_bytes);
}

int propose_take(struct cluster *c, struct proposal *p, uint64_t index)
{
    struct appended a = { .write = &p->write, .proposal = p };

    if (p->write.record.term == 0)
        propose_stamp(c, &p->write.record, index);
    return propose_write(c, &a);
}

/* Frees the oldest entry in memory. It will be applied from the disk. */
static void propose_drop_oldest(struct cluster *c)
{
    struct appended *a = &c->engine->appended[c->engine->appended_head];

    assert(c->engine->appended_n > 0 && a->write->record.index <= log_persisted_index(c->log));
    if (a->proposal != NULL && a->proposal->committed != NULL)
        a->proposal->committed(a->proposal, -ECANCELED);
    proposal_free(a->proposal);
    c->engine->appended_head = (c->engine->appended_head + 1) % c->engine->appended_max;
    c->engine->appended_n--;
}

bool propose_release(struct cluster *c, uint64_t index)
{
    if (index > log_persisted_index(c->log))
        return false;
    while (c->engine->appended_n > 0 &&
           c->engine->appended[c->engine->appended_head].write->record.index <= index)
        propose_drop_oldest(c);
    return true;
}

/* Uncommitted entries may fill all places in memory, and committing them may take one more entry:
 * the first one of a new leader. So while this node takes no blocks, the oldest durable entry gives
 * up its place. */
static void propose_make_room(struct cluster *c)
{
    const struct appended *a = &c->engine->appended[c->engine->appended_head];

    if (c->engine->appended_n < c->engine->appended_max || c->lead == LEAD_READY ||
        a->write->record.index > log_persisted_index(c->log))
        return;
    propose_drop_oldest(c);
}

int propose_room(struct cluster *c, uint32_t payload_bytes)
{
    propose_make_room(c);
    return c->engine->appended_n < c->engine->appended_max ? log_reserve_own(c->log, payload_bytes)
                                                           : -EAGAIN;
}

int propose_room_for(struct cluster *c, const struct log_record *r)
{
    propose_make_room(c);
    if (c->engine->appended_n >= c->engine->appended_max)
        return -EAGAIN;
    return r->type == LOG_EVENTS ? log_reserve_fetched(c->log, r->payload_bytes)
                                 : log_reserve_own(c->log, r->payload_bytes);
}

int propose_fetched(struct cluster *c, const struct log_record *r, const struct peer_entry *entry,
                    const char *purpose)
{
    struct proposal *p;
    int e;

    assert(r->index == log_last_index(c->log) + 1 && r->payload_bytes % 8 == 0);
    e = propose_room_for(c, r);
    if (e == -EAGAIN || e == -ENOSPC)
        return 0;
    if (e < 0)
        return cluster_fail(c, e, "log: %s", strerror(-e));
    p = proposal_copy(r, entry);
    if (p == NULL)
        return cluster_fail(c, -ENOMEM, "%s: out of memory", purpose);
    e = propose_take(c, p, r->index);
    if (e < 0) {
        proposal_failed(c, p);
        return e;
    }
    return 1;
}

static int cut(struct cluster *c, uint64_t from)
{
    int e;

    if (c->inherited_index >= from)
        c->inherited_index = from - 1;
    if (c->engine->copied_end.index >= from)
        c->engine->copied_end.index = 0;
    c->control->log_cut(c);
    e = log_truncate(c->log, from);

    /* The reader may have read ahead what was cut. */
    if (e >= 0) {
        log_reader_close(c->reader);
        c->reader = NULL;
        e = log_reader_open_on(&c->reader, c->disk);
    }
    return e < 0 ? cluster_fail(c, e, "log: cut at index %" PRIu64 ": %s", from, strerror(-e)) : 0;
}

int propose_cut(struct cluster *c, uint64_t from)
{
    int e = 0;

    while (e >= 0 && log_persisted_index(c->log) < log_last_index(c->log))
        e = log_wait(c->log, node_now_ns(c));
    if (e < 0)
        return cluster_fail(c, e, "log: write failed: %s", strerror(-e));
    (void)propose_release(c, log_persisted_index(c->log));
    assert(!c->raft_open && c->engine->appended_n == 0);
    return cut(c, from);
}

/* Cutting the log blocks, so writes in flight have to end first. */
int propose_withdraw(struct cluster *c, uint64_t from)
{
    int e = 0;

    while (e >= 0 && log_persisted_index(c->log) < log_last_index(c->log))
        e = log_wait(c->log, node_now_ns(c));
    while (e >= 0 && c->engine->appended_n > 0) {
        struct appended *a =
            &c->engine->appended[(c->engine->appended_head + c->engine->appended_n - 1) %
                                 c->engine->appended_max];

        if (a->write->record.index < from)
            break;
        if (a->proposal != NULL && a->proposal->committed != NULL)
            a->proposal->committed(a->proposal, -ECANCELED);
        proposal_free(a->proposal);
        c->engine->appended_n--;
    }
    assert(e < 0 || from > c->applied_index);
    commit_withdraw(c, from);
    return e < 0 ? cluster_fail(c, e, "log: cut at index %" PRIu64 ": %s", from, strerror(-e))
                 : cut(c, from);
}

int propose_entry(struct cluster *c, struct proposal *p)
{
    int e = consensus_is_quiet(c) ? -EAGAIN : propose_room(c, p->write.record.payload_bytes);

    return e < 0 ? e : propose_append(c, &p->write, NULL, p);
}

void propose_refuse(struct block *b, uint32_t reason)
{
    /* Its exceptions point to events in the log, and the refused block has no place there. */
    b->exceptions = b->exceptions_before;
    memset(b->verdict, VERDICT_REFUSED, b->events);
    b->refuse_reason = reason;
    b->accepted = 0;
    b->index = b->term = b->wait_index = 0;
}

/* The workers are told which events may have to be looked up. */
static void tell_late_before(struct cluster *c)
{
    uint64_t ns =
        c->engine->app_open ? c->app.late_before_ns(c->app.arg) : c->engine->aside.late_before_ns;

    if (ns == c->engine->aside.late_before_ns || c->config.links == 0)
        return;
    c->engine->aside.late_before_ns = ns;
    atomic_store_explicit(&cluster_common(c->config.link)->late_before_ns, ns,
                          memory_order_relaxed);
}

/* The next block of the links in *pending, which take turns, or NULL. Removes those that have none.
 */
static struct block *next_submitted(struct cluster *c, uint64_t *pending)
{
    while (*pending != 0) {
        const uint64_t later = *pending & -cluster_link_bit(c->engine->next_link);
        const unsigned bit = (unsigned)__builtin_ctzll(later != 0 ? later : *pending);
        struct block *b = NULL;

        c->engine->next_link = bit + 1;
        /* The links of the rules and the spill have few blocks, so they hold up no worker. */
        if (bit + CLUSTER_LINK_BITS < c->config.links)
            b = ring_pop(&c->config.link[bit + CLUSTER_LINK_BITS].submit);
        if (b == NULL)
            b = ring_pop(&c->config.link[bit].submit);
        if (b != NULL)
            return b;
        *pending &= ~cluster_link_bit(bit);
    }
    return NULL;
}

bool propose_has_submitted(const struct cluster *c)
{
    return c->config.links > 0 && atomic_load(&cluster_common(c->config.link)->submitted) != 0;
}

/* Moves the blocks that group commit releases to the arrived ones. Returns their number. */
static int collect_released(struct cluster *c, uint64_t now_ns)
{
    struct group *g = &c->engine->group;
    int released = 0;

    if (now_ns >= group_due_ns(g))
        group_release(g, now_ns);
    for (struct block *b = group_next(g); b != NULL; b = group_next(g)) {
        *c->engine->arrived_tail = b;
        c->engine->arrived_tail = &b->next;
        released++;
    }
    return released;
}

int propose_collect(struct cluster *c, uint64_t now_ns)
{
    int taken = 0, returned = aside_turn(c);
    uint64_t pending = propose_has_submitted(c)
                           ? atomic_exchange(&cluster_common(c->config.link)->submitted, 0)
                           : 0;
    struct block *b;

    tell_late_before(c);
    if (c->lead == LEAD_READY)
        group_note_response(&c->engine->group, 0);
    while (taken < (int)CLUSTER_BLOCKS_PER_TURN && (b = next_submitted(c, &pending)) != NULL) {
        b->wait_index = 0;
        b->refuse_reason = 0;
        b->exceptions_before = b->exceptions;
        b->forward = (struct block_forward){ .arrived_ns = now_ns };
        /* For commit_count(): the clock was set back, or datagrams have waited for the start. Those
         * are later than all blocks of the previous run (R7 of docs/design/restart.md). */
        if (b->receive_time_ns < c->begun_unix_ns && is_of_worker(b))
            c->begun_unix_ns = b->receive_time_ns;
        memset(b->verdict, VERDICT_COMMITTED, b->events);
        group_add(&c->engine->group, b, now_ns);
        taken++;
    }
    if (pending != 0)
        atomic_fetch_or(&cluster_common(c->config.link)->submitted, pending);
    return returned + taken + collect_released(c, now_ns);
}

int propose_block(struct cluster *c, struct block *b)
{
    int64_t left;
    int e;

    if (c->engine->appended_n >= c->engine->appended_max / 2 ||
        c->engine->aside.lookups == CLUSTER_LOOKUPS_MAX || c->engine->commit_ended ||
        consensus_is_quiet(c))
        return 0;
    e = c->app.ready(c->app.arg, b->events);
    if (e == 0)
        e = log_reserve(c->log, b->write.record.payload_bytes);
    if (e == -EAGAIN)
        return 0;
    c->engine->disk_full = e == -ENOSPC;
    if (e == -ENOSPC) {
        int yields = yield_lead(c);

        if (yields != 0)
            return yields < 0 ? yields : 0;
    }
    if (e == 0 && !yield_majority_has(c, CAPACITY_CRAMPED))
        e = -ENOSPC;
    if (e == -ENOSPC || (e == 0 && forward_would_overtake(b))) {
        propose_refuse(b, e == -ENOSPC ? sluice_v1_Reason_DISK_FULL : sluice_v1_Reason_NOT_LEADER);
        forward_refused(c, b);
        return 1;
    }
    if (e < 0)
        return cluster_fail(c, e, "before an append: %s", strerror(-e));
    b->exceptions_before = b->exceptions;
    /* Refuses trades whose check is out of date (T2 and T5 in docs/design/trades.md). The block
     * would never pass later either, so the blocks behind it may overtake it. */
    if (b->fence != 0 && c->config.leases != NULL &&
        !trade_lease_admits(c->config.leases, b->fence)) {
        propose_refuse(b, sluice_v1_Reason_TRADES_UNCHECKED);
        return 1;
    }
    left = c->app.admit(c->app.arg, b, log_last_index(c->log) + 1);
    if (left == -EINPROGRESS) {
        aside_look_up(c, b);
        return PROPOSE_ASIDE;
    }
    if (left == -EREMOTEIO) {
        propose_refuse(b, sluice_v1_Reason_OVERLOADED);
        forward_refused(c, b);
        return 1;
    }
    if (left < 0)
        return cluster_fail(c, (int)left, "dedupe: %s", strerror((int)-left));
    if (left > 0) {
        if ((uint32_t)left < b->events)
            block_reseal(b, c->read_buf);
        assert(b->accepted == (uint32_t)left);
        e = propose_append(c, &b->write, b, NULL);
        if (e < 0)
            return e;
        b->index = b->write.record.index;
        b->term = b->write.record.term;
        if (b->wait_index < b->index)
            b->wait_index = b->index;
    } else {
        b->accepted = 0;
        b->index = 0;
        b->term = c->state.term;
    }
    return 1;
}

/* Ends a segment that has held events or settings for longer than the limit. Without room for
 * another segment, the rest of this one is kept for the entries that free the disk. */
static int propose_seal(struct cluster *c, uint64_t now_ns)
{
    /* A segment can be uploaded only when the next one has begun. A copied log that waits for its
     * members must stay at its end, or grow.c would seal it again and again. */
    const bool begins = log_at_segment_end(c->log) && !c->state.copied &&
                        (atomic_load(&c->seal_by_ns) > 0 || c->engine->settles);
    struct proposal *p;
    int e;

    if (!begins && (c->engine->seal_due_ns == 0 || now_ns < c->engine->seal_due_ns))
        return 0;
    e = log_is_cramped(c->log) || !yield_majority_has(c, CAPACITY_FREE) ? -ENOSPC
                                                                        : propose_room(c, 0);
    if (e == -EAGAIN || e == -ENOSPC) {
        if (!begins)
            c->engine->seal_due_ns = now_ns + SEAL_RETRY_NS;
        return 0;
    }
    if (e < 0)
        return cluster_fail(c, e, "seal: %s", strerror(-e));
    p = proposal_new(begins ? LOG_BARRIER : LOG_SEAL, NULL, 0);
    if (p == NULL)
        return cluster_fail(c, -ENOMEM, "seal: out of memory");
    if (begins && c->engine->seal_due_ns == 0)
        c->engine->settles = false;
    e = propose_append(c, &p->write, NULL, p);
    if (e < 0)
        proposal_failed(c, p);
    return e < 0 ? e : 1;
}

int propose_turn(struct cluster *c, uint64_t now_ns)
{
    const uint64_t until_ns = node_now_ns(c) + PROPOSE_NS_MAX;
    int done = propose_collect(c, now_ns);

    /* Blocks that have waited for a leader come first. The time is bounded, so that the other nodes
     * hear of this one in between. */
    while (c->engine->arrived != NULL && c->engine->forward.waiting == 0 &&
           node_now_ns(c) < until_ns) {
        struct block *b = c->engine->arrived,
                     *next = b->next; /* which is the app's, once it has b */
        int e = aside_takes(c, b) ? PROPOSE_ASIDE : propose_block(c, b);

        if (e < 0)
            return e;
        if (e == 0)
            break;
        c->engine->arrived = next;
        if (c->engine->arrived == NULL)
            c->engine->arrived_tail = &c->engine->arrived;
        if (e != PROPOSE_ASIDE) {
            forward_decided(c, b);
            commit_answer_later(c, b);
        }
        done++;
    }
    if (c->engine->arrived == NULL) {
        int e = propose_seal(c, now_ns);

        if (e < 0)
            return e;
        done += e;
    }
    return done;
}

bool propose_idle(const struct cluster *c)
{
    return !propose_has_submitted(c) && c->engine->group.held.first == NULL &&
           c->engine->arrived == NULL;
}
