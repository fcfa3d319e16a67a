/*
 * copies.c - the faults of copied packs: a lender is slow or of an older release, a piece is
 * garbled, and the disk fails while the pack is appended.
 *
 * Checked, P1: an appended pack has committed entries, and continues the node's chain. P2 and P3
 * are the checks of all runs: a node starts after a crash without damage, and catches up.
 */
#include "tests/sim/copies.h"

#include <inttypes.h>
#include <string.h>

#include "cluster/node/file_loan.h"
#include "cluster/write/log_private.h"
#include "cluster/write/pack_append.h"
#include "tests/lib/test_disk.h"

static bool has_fault(unsigned percent)
{
    return copies_are_in(sim.seed) && !sim.healing && chance(percent);
}

bool copies_meet_old_release(void) { return has_fault(2); }

uint64_t copies_read_ns(void) { return has_fault(5) ? 3 * NS_PER_S : NS_PER_MS; }

int copies_got_piece(const struct file_loan *l, void *piece, int result)
{
    if (result >= 0 && has_fault(10)) {
        ((uint8_t *)piece)[draw(l->request.bytes)] ^= (uint8_t)(1u << draw(8));
        copies_reach(COPY_PATH_GARBLED);
    }
    return result;
}

WRAP(pack_append_fits);
bool __wrap_pack_append_fits(const struct log *l, const struct pack_append *a)
{
    const bool fits = __real_pack_append_fits(l, a);

    if (!fits)
        copies_reach(COPY_PATH_DOES_NOT_FIT);
    return fits;
}

WRAP(pack_append);
int __wrap_pack_append(struct log *l, const struct pack_append *a)
{
    struct sim_node *n = sim.current;
    const struct pack_segment *first = pack_segment_of(a->pack, a->name.first);
    const struct history *h = sim.history[n->epoch];
    const struct log_origin end = pack_append_end(a);
    const enum copy_path path = l->tail.file >= 0    ? COPY_PATH_AFTER_RECORDS
                                : l->last_index == 0 ? COPY_PATH_TO_EMPTY_LOG
                                : l->segments.n == 0 ? COPY_PATH_AFTER_BASE
                                                     : COPY_PATH_APPENDED;
    int e;

    if (memcmp(first->range.before, l->digest, sizeof l->digest) != 0)
        violation("P1: node %u appends a pack to another log", number_of(n));
    if (h != NULL && (end.index > h->committed || h->entry[end.index].term != end.term))
        violation("P1: node %u appends entry %" PRIu64 ", which is not committed", number_of(n),
                  end.index);
    packs_may_fail(n, 3);
    e = __real_pack_append(l, a);
    packs_note_commit();
    trace("node %u appends the pack of %" PRIu64 " to %" PRIu64 ": %s", number_of(n), a->name.first,
          a->name.last, strerror(-e));
    if (e == 0)
        copies_reach(COPY_PATH_APPENDED);
    copies_reach(e == 0 ? path : COPY_PATH_DISK_FAILS);
    return e;
}
