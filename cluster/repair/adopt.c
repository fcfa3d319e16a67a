/*
 * adopt.c - a node that needs entries which the others have removed gets the base of their log
 * instead (disk/base.h), and its own log begins behind it from then on.
 *
 * The node that is asked for removed entries by a FETCH answers with the state at its base:
 *
 *   BASE     0       8       12       16
 *            | index | total | offset | some of the `total` bytes, padded with zeros to 8 |
 *
 * Three kinds of nodes get one:
 * - one that is far behind, or new: all that it has lies below the base, and is removed;
 * - one with rot below the base: its log must have a segment that begins right behind it, or
 *   lack that one anyway, and then repair.c fetches it;
 * - a fenced one, see failover/copy_log.c.
 *
 * A base is written before anything is removed, so a crash leaves a log with or without it.
 *
 * Thread: the node's.  Memory: a checkpoint, while it comes.
 */
#include <assert.h>
#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "base/report.h"
#include "cluster/disk/base.h"
#include "cluster/snapshot/checkpoint.h"
#include "cluster/repair/repair.h"
#include "cluster/write/log_private.h"
#include "cluster/write/walk.h"

#define PIECE_BYTES (512u << 10)
#define ROOM_NS     (5 * NS_PER_S) /* until a full disk is tried again */

struct base_post {
    uint64_t index;
    uint32_t total, offset;
};
static_assert(sizeof(struct base_post) == 16, "sent");
static_assert(PIECE_BYTES + sizeof(struct base_post) <= PEER_POST_MAX, "fits");

/* --- the node that is asked ------------------------------------------------------------------- */

static int send_piece(struct cluster *c, uint16_t to, const struct log_base *b, size_t offset)
{
    static const uint8_t zeros[8] = { 0 };
    size_t n = b->bytes - offset < PIECE_BYTES ? b->bytes - offset : PIECE_BYTES;
    struct base_post head = { b->at.index, (uint32_t)b->bytes, (uint32_t)offset };
    const struct iovec iov[] = { { &head, sizeof head },
                                 { b->state + offset, n },
                                 { (void *)(uintptr_t)zeros, -n % 8 } };
    const struct node_post post = {
        .to = to, .type = PEER_BASE, .iov = iov, .iovs = 2 + (n % 8 != 0)
    };

    return c->environment.post(c->environment.arg, &post);
}

int adopt_offer(struct cluster *c, uint16_t to)
{
    struct log_base b;
    int e = base_read(c->disk, &b);

    if (e < 0)
        return e;
    e = 0;
    for (size_t at = 0; e == 0 && at < b.bytes; at += PIECE_BYTES)
        e = send_piece(c, to, &b, at);
    free(b.state);
    return e;
}

/* --- the node that gets it -------------------------------------------------------------------- */

void adopt_drop(struct cluster *c)
{
    struct adopt *a = &c->fetch->adopt;

    free(a->bytes);
    free(a->state);
    *a = (struct adopt){ .bytes = NULL };
}

/* All pieces are there. */
static int take(struct cluster *c)
{
    struct adopt *a = &c->fetch->adopt;
    const sluice_v1_Checkpoint *m;

    a->state = calloc(1, sizeof *a->state);
    if (a->state == NULL)
        return cluster_fail(c, -ENOMEM, "the log's base: out of memory");
    m = &a->state->message;
    if (checkpoint_decode(a->bytes, a->total, a->state) < 0 || m->index != a->index ||
        memcmp(m->genesis.cluster_id, state_log_id(&c->state), sizeof m->genesis.cluster_id) != 0) {
        adopt_drop(c);
        return -EBADMSG;
    }
    free(a->bytes);
    a->bytes = NULL;
    if (m->index <= c->config.log.base.index)
        adopt_drop(c); /* it was asked for before this log began there */
    return 0;
}

int adopt_received(struct cluster *c, uint16_t from, const void *body, size_t bytes)
{
    struct adopt *a = &c->fetch->adopt;
    const struct base_post *p = body;
    size_t n = bytes - sizeof *p;

    if (bytes <= sizeof *p || p->total > CHECKPOINT_BYTES_MAX || p->offset >= p->total)
        return -EBADMSG;
    if (n > p->total - p->offset)
        n = p->total - p->offset;
    if (a->state != NULL) /* the last one is still to be used */
        return 0;
    if (p->offset == 0) {
        adopt_drop(c);
        a->bytes = malloc(p->total);
        if (a->bytes == NULL)
            return cluster_fail(c, -ENOMEM, "the log's base: out of memory");
        a->from = from;
        a->index = p->index;
        a->total = p->total;
    }
    if (a->bytes == NULL || a->from != from || a->index != p->index || a->total != p->total ||
        a->have != p->offset)
        return 0; /* a piece was lost with its connection */
    assert(n > 0 && a->have + n <= a->total);
    memcpy(a->bytes + a->have, p + 1, n);
    a->have += (uint32_t)n;
    return a->have == a->total ? take(c) : 0;
}

/* Returns 0 if this entry was removed here, or an error. */
static int term_of(struct cluster *c, uint64_t index, uint64_t *ret)
{
    struct peer_entry entry;
    int e;

    if (index <= c->config.log.base.index) {
        *ret = index == c->config.log.base.index ? c->config.log.base.term : 0;
        return 0;
    }
    e = entry_get(c, index, &entry);
    if (e == 0)
        *ret = entry.record->term;
    return e;
}

/* The last entry from..to that has this term. The first one has it. */
static int last_of_term(struct cluster *c, uint64_t term, uint64_t from, uint64_t to, uint64_t *ret)
{
    int e = 0;

    assert(from > 0 && from <= to);
    while (e == 0 && from < to) {
        uint64_t middle = from + (to - from + 1) / 2, there;

        e = term_of(c, middle, &there);
        if (e == 0 && there == term)
            from = middle;
        else
            to = middle - 1;
    }
    *ret = from;
    return e;
}

/* Two logs with an entry of the same term in the same place have the same entries up to there. */
int adopt_shared(struct cluster *c, uint64_t *ret)
{
    const sluice_v1_Checkpoint *m = &c->fetch->adopt.state->message;
    uint64_t last = log_last_index(c->log), base = c->config.log.base.index, term;
    int e = 0;

    assert(checkpoint_trail_is_whole(m) && base <= last);
    for (unsigned i = m->trail_index_count; e == 0 && i > 0; i--) {
        uint64_t from = i > 1 ? m->trail_index[i - 2] + 1 : m->trail_first;
        uint64_t to = m->trail_index[i - 1] < last ? m->trail_index[i - 1] : last;

        if (from < base)
            from = base;
        if (from > to)
            continue;
        e = term_of(c, from, &term);
        if (e == 0 && term == m->trail_term[i - 1])
            return last_of_term(c, term, from, to, ret);
    }
    *ret = 0;
    return e < 0 ? e : last == 0 || (base == 0 && m->trail_first == 1) ? 0 : -ENODATA;
}

int adopt_begin_there(struct cluster *c)
{
    struct cluster_checkpoint *k = c->fetch->adopt.state;
    uint64_t index = k->message.index;
    int e;

    assert(!c->engine->checkpoint_writing && (c->repairing || !c->raft_open));
    /* A fenced node saves its term when it enters the promised epoch. */
    assert(c->fenced || k->message.term <= c->state.term);
    e = forget_write_base(c, k);
    if (e == -ENOSPC || e == -EDQUOT)
        return -ENOSPC;
    if (e < 0)
        return cluster_fail(c, e, "the log's base: %s", strerror(-e));
    adopt_drop(c);
    report_info("base", "the log begins after index %" PRIu64 " now, as on the other nodes", index);
    c->has_adopted = true;
    e = c->control->reopen(c);
    return e < 0 ? e : 1;
}

static void wait_for_room(struct cluster *c, uint64_t now_ns)
{
    static struct report_limit limit;

    c->fetch->adopt_after_ns = now_ns + ROOM_NS;
    adopt_drop(c);
    report_every(
        &limit, 60 * NS_PER_S, REPORT_WARN, "disk_full",
        "the disk has no room for the base of the other nodes' log, which this node needs");
}

/* For the ledger: events that this node has answered may be in entries that it never applies. If
 * they lie behind the base, they are counted twice. */
static void count_skipped(struct engine *g)
{
    const uint64_t counted = g->events_own + g->events_orphaned;
    const uint64_t ahead = g->events_answered > counted ? g->events_answered - counted : 0;

    g->events_own += ahead;
    g->events_doubtful += ahead;
}

/* The node is far behind. */
static int adopt_far(struct cluster *c, uint64_t now_ns)
{
    const sluice_v1_Checkpoint *m = &c->fetch->adopt.state->message;
    uint8_t digest[SHA256_BYTES];
    int e = 0;

    if (m->index <= c->config.log.base.index) { /* a full disk was freed meanwhile */
        c->fetch->ask_ns = 0;
        adopt_drop(c);
        return 1;
    }
    if (log_last_index(c->log) >= m->index) {
        e = entry_digest(c, m->index, digest);
        if (e < 0)
            return cluster_fail(c, e, "log: index %" PRIu64 " cannot be read: %s",
                                (uint64_t)m->index, strerror(-e));
        if (memcmp(digest, m->digest, sizeof digest) == 0) {
            fetch_same(c, m->index);
            adopt_drop(c);
            return 1;
        }
        /* Entries behind a place where the logs differ were never committed. */
        e = log_cut_room(c->log, m->index + 1);
        if (e == 0 && log_last_index(c->log) > m->index)
            e = propose_withdraw(c, m->index + 1);
    }
    if (e == 0)
        e = c->control->stand_down(c);
    if (e == -EAGAIN || e == -ENOSPC)
        return 0;
    /* The sender may have pruned after an election of which this node has not heard. */
    if (e == 0)
        e = repair_raise_term(c, m->term) ?: adopt_begin_there(c);
    if (e > 0)
        count_skipped(c->engine);
    if (e != -ENOSPC)
        return e;
    wait_for_room(c, now_ns);
    e = c->control->reopen(c);
    return e < 0 ? e : 1;
}

/* Does the damaged log, which is not open, go on right behind that place, or end before it? Its
 * last segment may reach across it, with entries that this node has confirmed. */
static int goes_on_behind(struct cluster *c, uint64_t index)
{
    struct segment_list list;
    uint64_t claimed = 0;
    bool there = false, above = false;
    int e = segment_list_read(&list, c->disk);

    for (size_t i = 0; e == 0 && i < list.n; i++) {
        above = above || list.at[i].first > index;
        there = there || list.at[i].first == index + 1;
    }
    if (e == 0)
        segment_list_fini(&list);
    if (e == 0 && !above)
        e = log_damage_claimed(c->disk, &claimed);
    return e < 0 ? e : there || (!above && claimed <= index);
}

static void ask_to_be_replaced(struct cluster *c, uint64_t now_ns)
{
    const sluice_v1_Checkpoint *m = &c->fetch->adopt.state->message;

    assert(c->repair->active || c->repairing);
    c->repair->heard_ns = now_ns; /* so that this note stays */
    cluster_note(c->repair->note, "repair",
                 "damaged, and the other nodes have removed these entries, but the log here does "
                 "not go on after index %" PRIu64
                 ": replace this node by a new one, and keep its directory",
                 (uint64_t)m->index);
}

/* Nodes with different segment sizes may never have a base in the same place. */
static bool is_inside_segment(const struct cluster *c, uint64_t index)
{
    struct segment next;

    return index >= c->repair->damage.from && index < c->applied_index &&
           !log_segment_from(c->log, index + 1, &next);
}

/* The node does not open because of rot, or is fenced and has found rot in its log. */
static int adopt_damaged(struct cluster *c, uint64_t now_ns)
{
    const sluice_v1_Checkpoint *m = &c->fetch->adopt.state->message;
    const struct log_damage *d = &c->repair->damage;
    const bool is_in_gap = d->missing && d->anchored && d->from <= m->index && m->index < d->to;
    int e = is_in_gap ? 1 : goes_on_behind(c, m->index);

    if (e < 0)
        return cluster_fail(c, e, "log: %s", strerror(-e));
    if (e == 0 || segment_epoch(m->term) > segment_epoch(c->state.term)) {
        ask_to_be_replaced(c, now_ns);
        adopt_drop(c);
        return 0;
    }
    e = repair_raise_term(c, m->term);
    if (e < 0)
        return e;
    e = adopt_begin_there(c);
    if (e == -ENOSPC) {
        wait_for_room(c, now_ns);
        return 0;
    }
    if (e > 0 && !c->repairing)
        c->repair->note[0] = '\0';
    return e;
}

int adopt_turn(struct cluster *c, uint64_t now_ns)
{
    struct adopt *a = &c->fetch->adopt;
    int e;

    if (a->state == NULL || now_ns < c->fetch->adopt_after_ns)
        return 0;
    if (c->repairing)
        return adopt_damaged(c, now_ns);
    if (c->fenced)
        return 0;
    if (c->fetching)
        return adopt_far(c, now_ns);
    e = c->repair->active ? forget_take(c, a->state) : 0;
    if (e > 0)
        repair_log_cut(c);
    else if (e == 0 && c->repair->active && c->repair->damage.first < c->engine->begins.index &&
             is_inside_segment(c, a->index) && ++c->repair->useless_bases > c->repair->peers)
        ask_to_be_replaced(c, now_ns);
    adopt_drop(c);
    return e;
}
