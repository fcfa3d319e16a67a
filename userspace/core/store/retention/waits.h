/*
 * waits.h - how long a plan waits for the packer and for the consumers of the log.
 *
 * Pure: the caller gives the monotonic time, and asks again while it waits.
 */
#ifndef SLUICE_STORE_RETENTION_WAITS_H
#define SLUICE_STORE_RETENTION_WAITS_H

#include "store/retention/plan.h"

#define WAITS_PACKER_NS 30000000000ull /* it is waited for so long without progress */
#define WAITS_HOLD_NS   5000000000ull  /* the want of room gives the consumers so long */

/* It begins as zeros. */
struct retention_waits {
    uint64_t unpacked_bytes_min, gained_ns; /* 0: it does not wait for the packer */
    uint64_t pack_bytes, grown_ns;          /* of the pack that is being written */
    uint64_t asked_index, asked_ns;         /* since when the consumers are wanted there */
    uint64_t settled_index; /* a log that ends here has no event left that will expire */
};

struct packing {
    uint64_t unpacked_bytes;  /* 0: packing would not spare any event */
    uint64_t begun_ns, bytes; /* of the pack that is being written; 0: none is */
};

bool waits_for_packer(struct retention_waits *w, const struct packing *now, uint64_t now_ns);
/* Returns where the log may begin now. */
uint64_t waits_pass_holds(struct retention_waits *w, const struct plan *plan, bool a_disk_is_full,
                          uint64_t now_ns);

#endif
