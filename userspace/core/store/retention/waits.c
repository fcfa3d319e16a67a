/*
 * waits.c - see waits.h.
 */
#include "store/retention/waits.h"

#include <assert.h>
#include <sys/param.h>

/* One plain segment takes the room of many packed ones, so no event goes for want of room while the
 * packer gains on them. On a busy machine one pack may take minutes, so a pack that was begun in
 * time is waited for as long as it grows. */
bool waits_for_packer(struct retention_waits *w, const struct packing *now, uint64_t now_ns)
{
    if (w->unpacked_bytes_min == 0 || now->unpacked_bytes < w->unpacked_bytes_min) {
        w->unpacked_bytes_min = now->unpacked_bytes;
        w->gained_ns = w->grown_ns = now_ns;
    }
    if (now->begun_ns != 0 && now->begun_ns < w->gained_ns + WAITS_PACKER_NS &&
        now->bytes != w->pack_bytes)
        w->grown_ns = now_ns;
    w->pack_bytes = now->bytes;
    return now->unpacked_bytes > 0 && now_ns < w->grown_ns + WAITS_PACKER_NS;
}

/* Age passes no hold. A size limit or a full disk does, but only as far as the consumers were asked
 * to come a few seconds ago: one that keeps up with a busy log is always a little behind. */
uint64_t waits_pass_holds(struct retention_waits *w, const struct plan *plan, bool a_disk_is_full,
                          uint64_t now_ns)
{
    const uint64_t needed = a_disk_is_full ? plan->first : plan->room_first;

    assert(plan->unheld_first <= plan->first && plan->room_first <= plan->first);
    if (w->asked_index <= plan->unheld_first || plan->unheld_first == plan->first) {
        w->asked_index = plan->first;
        w->asked_ns = now_ns;
    }
    if (now_ns < w->asked_ns + WAITS_HOLD_NS)
        return plan->unheld_first;
    return MAX(plan->unheld_first, MIN(needed, w->asked_index));
}
