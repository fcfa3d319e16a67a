/*
 * rot.c - flips bits of durable data, or brings back an old copy of a file, on one node at a time,
 * while it is down or runs. It also searches for damage on running nodes, like the daemon's scrub
 * (cluster/repair/scrub.c).
 *
 * It only changes data that a start can recognise as durable, by the mark or by a segment behind
 * it. Otherwise, the change would look like a torn write.
 */
#include "tests/sim/sim.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <unistd.h>

#include "cluster/disk/base.h"
#include "cluster/write/log_private.h"
#include "cluster/repair/repair.h"
#include "tests/lib/test_disk.h"

struct place {
    char name[SEGMENT_NAME_BYTES];
    uint64_t index, offset, bytes;
};

/* The records of a segment up to `last`; one of them, or the last, is chosen. */
static unsigned look(struct sim_node *n, const struct segment *s, uint64_t last, bool at_end,
                     unsigned seen, struct place *ret)
{
    char name[SEGMENT_NAME_BYTES];
    uint64_t bytes = 0;
    const uint8_t *p;

    segment_name(s, name);
    p = test_disk_bytes(n->disk, name, &bytes);
    for (uint64_t at = LOG_ALIGN; at + LOG_ALIGN <= bytes;) {
        struct record_header h;

        memcpy(&h, p + at, sizeof h);
        if (h.magic != RECORD_MAGIC || h.agreed.index > last)
            break;
        if (sim.fails_over && (sim.newest->entry[h.agreed.index].term != h.agreed.term ||
                               h.agreed.index > sim.region))
            break; /* nodes of a later epoch do not have it, or may lose it */
        if (h.agreed.term >> CLUSTER_EPOCH_SHIFT > n->epoch)
            break; /* the node is entering that epoch, and repairs only in its own */
        seen++;
        if (at_end || draw(seen) == 0) {
            *ret = (struct place){ .index = h.agreed.index,
                                   .offset = at,
                                   .bytes = LOG_HEADER_BYTES + h.agreed.payload_bytes };
            memcpy(ret->name, name, sizeof name);
        }
        at += record_bytes(h.agreed.payload_bytes);
    }
    return seen;
}

static void flip(struct sim_node *n, struct place *w)
{
    uint8_t *p;

    if (!sim.fails_over && chance(10)) { /* the segment's header */
        w->offset = 0;
        w->bytes = LOG_ALIGN;
    }
    p = test_disk_bytes(n->disk, w->name, NULL);
    p[w->offset + draw(w->bytes)] ^= (uint8_t)(1u << draw(8));
    sim.rotten = number_of(n);
    sim.rot_index = w->index;
    sim.rots++;
    trace("node %u: rot in record %" PRIu64 "%s", number_of(n), w->index,
          w->offset == 0 ? "'s segment's header" : "");
}

/* Damages one of the two copies of the log's base. Only the next start looks at both. */
static void flip_in_base(struct sim_node *n)
{
    struct log_base b = { .bytes = 0 };
    uint64_t bytes;
    uint8_t *p;

    if (base_read(n->disk, &b) == 0) {
        p = test_disk_bytes(n->disk, BASE_NAME, &bytes);
        p[draw(bytes)] ^= (uint8_t)(1u << draw(8));
        trace("node %u: rot in a copy of the log's base", number_of(n));
        sim.rots++;
        sim.mended++;
    }
    free(b.state);
}

/* Are enough other nodes there, with good logs, to mend it? */
static bool may_rot(void)
{
    struct member m[CLUSTER_MEMBERS_MAX];
    int n = newest_members(m);

    return sim.rot_percent > 0 && sim.rotten == 0 && sim.lost == 0 && !sim.healing &&
           !plan_runs() && sim.lie.step == LIE_NONE &&
           members_voters(m, n > 0 ? (unsigned)n : 0) >= 3;
}

/* Saves the last segment as it is now, to bring it back later. */
void rot_remember(struct sim_node *n)
{
    struct old_file *o = &n->old;
    const struct segment_list *list;
    const uint8_t *p;

    if (sim.rot_percent == 0 || n->c == NULL || !n->opened || !chance(3))
        return;
    list = &n->c->log->segments;
    if (list->n == 0 || list->at[list->n - 1].tier != SEGMENT_PLAIN) /* it came in a pack */
        return;
    segment_name(&list->at[list->n - 1], o->name);
    p = test_disk_bytes(n->disk, o->name, &o->n);
    free(o->bytes);
    o->bytes = malloc(o->n);
    if (p == NULL || o->bytes == NULL)
        violation("the last segment of node %u is not there", number_of(n));
    memcpy(o->bytes, p, o->n);
    o->next = log_last_index(n->c->log) + 1;
}

/* Brings back an old copy of a segment, as if it had lost its end. Returns false if there is none
 * of which a start could know that it had more. */
static bool bring_back(struct sim_node *n, const struct segment_list *list, uint64_t durable)
{
    struct old_file *o = &n->old;
    size_t i = 0;
    char name[SEGMENT_NAME_BYTES] = "";

    for (; o->bytes != NULL && i < list->n; i++) {
        segment_name(&list->at[i], name);
        if (strcmp(name, o->name) == 0)
            break;
    }
    if (durable < n->durable)
        durable = 0; /* the mark does not cover all durable entries */
    if (o->bytes == NULL || i == list->n ||
        o->next > (i + 1 < list->n ? list->at[i + 1].first - 1 : durable))
        return false;
    test_disk_put(n->disk, o->name, o->bytes, o->n);
    sim.rotten = number_of(n);
    sim.rot_index = o->next;
    sim.restored++;
    trace("node %u: an old copy of %s, to record %" PRIu64 " at most", number_of(n), o->name,
          o->next - 1);
    return true;
}

/* Removes the oldest segments, which a start with a checkpoint does not read. Returns false if
 * there is only one. */
static bool lose_oldest(struct sim_node *n, const struct segment_list *list)
{
    char name[SEGMENT_NAME_BYTES];
    size_t many;

    if (list->n < 2)
        return false;
    many = (size_t)between(1, list->n - 1);
    for (size_t i = 0; i < many; i++) {
        segment_name(&list->at[i], name);
        if (list->at[i].tier == SEGMENT_PLAIN)
            test_disk_drop(n->disk, name);
    }
    if (list->packs > 0 &&
        (tiers_prune(n->disk, list->at[many].first - 1) < 0 || n->disk->ops->sync_dir(n->disk) < 0))
        violation("the packs of node %u cannot be changed", number_of(n));
    sim.rotten = number_of(n);
    sim.rot_index = 1;
    sim.restored++;
    trace("node %u: its oldest %zu segments are gone", number_of(n), many);
    return true;
}

/* If only the old epoch's log has the damaged entries, no node of a later one can mend them, and
 * the node is given up. The same holds if a log ends in the damaged part, because all entries that
 * it may have acknowledged have to be fetched. */
static uint64_t mends_to(uint64_t last)
{
    if (!sim.fails_over)
        return last;
    last = last == UINT64_MAX || last == 0 ? last : last - 1;
    return sim.region < last ? sim.region : last;
}

/* The last entry that the node's epoch has in common with the newest one; UINT64_MAX: it is that
 * one. A node that has missed a failover may have packed entries that no other log has. */
static uint64_t shared_to(const struct sim_node *n)
{
    const struct history *own = sim.history[n->epoch];
    uint64_t index = 0;

    if (own == NULL || own == sim.newest)
        return UINT64_MAX;
    while (index < own->committed && index < sim.newest->committed &&
           own->entry[index + 1].term == sim.newest->entry[index + 1].term)
        index++;
    return index;
}

static bool flip_in_pack(struct sim_node *n, bool is_down)
{
    const uint64_t shared = shared_to(n), last = MIN(mends_to(UINT64_MAX), shared);
    const uint64_t index = sim.packs && chance(50) ? packs_rot(n, last, is_down) : 0;

    if (index == 0)
        return false;
    sim.rotten = number_of(n);
    sim.rot_index = index;
    sim.rots++;
    return true;
}

void rot_at_start(struct sim_node *n)
{
    struct segment_list list;
    struct mark mark = { 0 };
    struct place w = { .index = 0 };
    bool at_end = chance(40);
    unsigned seen = 0;

    if (chance(sim.rot_percent))
        flip_in_base(n);
    if (!may_rot() || !retention_may_rot(n) || !chance(sim.rot_percent) ||
        segment_list_read(&list, n->disk) < 0)
        return;
    if (twoslot_peek(n->disk, SEGMENT_MARK, MARK_MAGIC, &mark, sizeof mark) >= 0 &&
        mark.cut_from == 0 && !flip_in_pack(n, true) &&
        !(!sim.fails_over && chance(30) && bring_back(n, &list, mark.durable)) &&
        !(!sim.fails_over && chance(15) && lose_oldest(n, &list))) {
        for (size_t i = 0; i < list.n; i++)
            seen = look(n, &list.at[i], mends_to(i + 1 < list.n ? UINT64_MAX : mark.durable),
                        at_end, seen, &w);
    }
    segment_list_fini(&list);
    if (w.index != 0)
        flip(n, &w);
}

void rot_running(struct sim_node *n)
{
    const struct segment_list *list;
    struct place w = { .index = 0 };
    unsigned seen = 0;

    if (!may_rot() || n->c == NULL || n->c->repairing || n->c->fetching || flip_in_pack(n, false))
        return;
    list = &n->c->log->segments;
    for (size_t i = 0; i + 1 < list->n && list->at[i + 1].first <= n->c->applied_index; i++)
        seen = look(n, &list->at[i], mends_to(UINT64_MAX), false, seen, &w);
    if (w.index != 0)
        flip(n, &w);
}

/* Is the damaged part good again? */
static void check_mended(struct sim_node *n)
{
    struct log_damage m;
    int e;

    if (sim.rotten != number_of(n) || n->c->repairing || n->c->repair->active)
        return;
    e = log_check_segment(n->disk, sim.rot_index, 1 << 20, NULL, NULL, &m, NULL);
    if (e != -EILSEQ) { /* -ENOENT: in the last one, which the start has read */
        trace("node %u: record %" PRIu64 " is whole", number_of(n), sim.rot_index);
        sim.rotten = 0;
        sim.mended++;
    }
}

/* A segment that reaches across the others' base is not divided: one of another size, or the last
 * one, with entries that were never committed. Nor is a base of a later epoch taken. The node asks
 * to be replaced, which the operator here cannot do. */
static void end_if_given_up(const struct sim_node *n)
{
    const struct repair *r = n->c->repair;
    const bool has_reason = sim.sizes_differ || r->damage.last || n->epoch < sim.newest->epoch;

    if (!has_reason || sim.rotten != number_of(n) || sim.now_ns < FAULTS_NS + HEAL_NS / 2 ||
        strstr(r->note, "does not go on after index") == NULL)
        return;
    trace("node %u has to be replaced", number_of(n));
    twin_end();
    fflush(NULL);
    _exit(0);
}

void rot_scrub(struct sim_node *n)
{
    const struct segment_list *list = n->c->log != NULL ? &n->c->log->segments : NULL;
    struct log_damage m;
    size_t i = 0;
    int e;

    n->scrub_ns = sim.now_ns + between(50 * NS_PER_MS, 400 * NS_PER_MS);
    end_if_given_up(n);
    if (list == NULL || n->c->repairing)
        return;
    check_mended(n);
    if (list->n < 2 ||
        (sim.rotten != number_of(n) && !chance(20))) /* it is seldom needed, and dear */
        return;
    while (i + 1 < list->n && list->at[i].first < n->scrub_index)
        i++;
    if (i + 1 == list->n)
        i = 0;
    n->scrub_index = list->at[i].first + 1;
    e = log_check_segment(n->disk, list->at[i].first, 1 << 20, NULL, NULL, &m, NULL);
    if (e == -EILSEQ && m.first != 0) {
        e = repair_segment(n->c, &m);
        trace("node %u: the scrub finds record %" PRIu64 ": %s", number_of(n), m.from,
              strerror(-e));
        n->turn_ns = sim.now_ns;
    }
}
