/*
 * packs.c - in more than half of the runs, each node has the daemon's packer
 * (cluster/node/packer.c). Anything may happen to the node while it writes a pack, and its disk may
 * fail then or in the commit. Packs rot, too.
 *
 * Checked: a commit that fails removes no segment. The other checks are those of the other files:
 * they read the log, wherever its segments are.
 */
#include "tests/sim/sim.h"

#include <errno.h>
#include <inttypes.h>
#include <string.h>

#include "cluster/disk/tiers_private.h"
#include "cluster/node/pack_loan.h"
#include "cluster/node/packer.h"
#include "tests/lib/test_disk.h"
#include "tests/sim/stripes.h"

#define TIGHT_BYTES (2900 << 10) /* less than three segments */

static bool has_committed; /* in the call that is running */

const _Atomic unsigned *packs_setting(void)
{
    static const _Atomic unsigned on = PACKS_ON;

    return sim.packs ? &on : NULL;
}

void packs_stop(struct sim_node *n)
{
    packer_stop(n->c->packer);
    n->c->packer = NULL;
    job_stop(&n->c->copy_job);
}

void packs_may_fail(struct sim_node *n, unsigned within)
{
    if (!sim.healing && !plan_runs() && sim.lie.step == LIE_NONE && n->fails_at == 0 &&
        chance(sim.loss_percent))
        loss_fail_write(n, within);
}

bool packs_survives(struct sim_node *n)
{
    if (test_disk_is_off(n->disk)) {
        machine_crash(n);
        return false;
    }
    if (loss_has_failed(n)) /* only the log's own failed writes end a node */
        n->fails_at = 0;
    return true;
}

void packs_note_commit(void) { has_committed = true; }

bool packs_survives_call(struct sim_node *n)
{
    const bool has = has_committed;

    has_committed = false;
    return !has || packs_survives(n);
}

/* A node that repairs its log or is fenced packs only while its disk fills. */
void packs_step(struct sim_node *n)
{
    struct cluster *c = n->c;
    const bool is_down = c->repairing || c->fenced;

    n->pack_ns = sim.now_ns + between(NS_PER_MS, is_down ? 10 * NS_PER_MS : 200 * NS_PER_MS);
    if (n->full_ns == 0)
        test_disk_set_free(n->disk, is_down ? TIGHT_BYTES : INT64_MAX);
    stripes_step(n);
    pack_loan_turn(c);
    if (c->packer != NULL || !packer_is_wanted(c))
        return;
    c->config.disk = NULL; /* it opens the log beside the node */
    if (packer_start(&c->packer, c) < 0)
        violation("no memory");
    c->config.disk = n->disk;
}

WRAP(pack_job_write);
int __wrap_pack_job_write(struct pack_job *j, struct disk *from, struct disk *to,
                          const uint8_t hash_key[HASH_KEY_BYTES])
{
    int e;

    if (from != to)
        return __real_pack_job_write(j, from, to, hash_key);
    if (!fiber_pause(between(NS_PER_MS, chance(20) ? NS_PER_S : 50 * NS_PER_MS)))
        return -ECANCELED;
    stripes_note_writing(j);
    e = __real_pack_job_write(j, from, to, hash_key);
    stripes_note_writing(NULL);
    return e;
}

/* Other nodes would repair the loss, so no other check would see it. */
static int check_commit(struct sim_node *n, const struct pack_job *j, int e)
{
    struct segment_list list;

    trace("node %u packs %" PRIu64 " to %" PRIu64 "%s: %s", number_of(n), j->request.first,
          j->request.last, n->c->repairing ? " under repair" : "", strerror(-e));
    has_committed = true;
    sim.packed += e == 0;
    stripes_check_commit(n, j);
    if (e == 0 || e == -ESTALE || test_disk_is_off(n->disk) ||
        segment_list_read(&list, n->disk) < 0)
        return e;
    for (unsigned i = 0; i < j->files; i++) {
        const struct segment *s = segment_list_find(&list, j->segment[i].first);

        if (s == NULL || s->first != j->segment[i].first)
            violation("node %u has lost the segment of entry %" PRIu64 " while it packed it",
                      number_of(n), j->segment[i].first);
    }
    segment_list_fini(&list);
    return e;
}

WRAP(pack_job_commit);
int __wrap_pack_job_commit(struct pack_job *j, struct log *l)
{
    packs_may_fail(sim.current, 6);
    return check_commit(sim.current, j, __real_pack_job_commit(j, l));
}

WRAP(pack_job_commit_closed);
int __wrap_pack_job_commit_closed(struct pack_job *j, struct disk *d)
{
    return check_commit(sim.current, j, __real_pack_job_commit_closed(j, d));
}

uint64_t packs_rot(struct sim_node *n, uint64_t last, bool is_down)
{
    struct segment_list list;
    struct packed *p = NULL;
    uint64_t index = 0;

    if (!sim.packs || n->fails_at != 0 || segment_list_read(&list, n->disk) < 0)
        return 0;
    if (list.n > 0) {
        const struct segment *s = &list.at[draw(list.n)];

        if (s->tier == SEGMENT_PACKED && list.pack[s->pack].last <= last)
            (void)tiers_open_in(&p, n->disk, s, false);
    }
    if (p != NULL) {
        const struct pack_frame *f = &p->pack->frame[p->segment->frame + draw(p->segment->frames)];
        const bool directory = is_down && !sim.fails_over && chance(50);
        const uint64_t at = directory ? between(p->pack->directory_offset, p->pack->bytes - 1)
                                      : f->extent.offset + draw(f->extent.bytes);

        test_disk_bytes(n->disk, p->file.text, NULL)[at] ^= (uint8_t)(1u << draw(8));
        index = f->range.first;
        trace("node %u: rot in %s, in %s %" PRIu64, number_of(n), p->file.text,
              directory ? "the directory, with record" : "the frame of record", index);
        packed_close(p);
        pack_cache_clear(n->disk->tiers->cache, is_down);
    }
    segment_list_fini(&list);
    return index;
}
