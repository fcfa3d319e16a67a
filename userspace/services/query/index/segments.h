/*
 * segments.h - the segments of a log on the disk, as store/retention/plan.h asks for them.
 *
 * Thread:  any; each struct has one owner. It waits for the disk.
 * Memory:  80 bytes for each stub, and for each segment that is local or was asked for.
 */
#ifndef SLUICE_STORE_SEGMENTS_H
#define SLUICE_STORE_SEGMENTS_H

#include "cluster/read/sealed.h"
#include "store/retention/plan.h"

struct segments {
    int dir;
    uint64_t first; /* the log's beginning; of segments below it only the size is read */
    struct sealed_list list;
};

/* dir: the log's, open and borrowed. segments_close() must follow, also after an error. */
int segments_open(struct segments *s, int dir, uint64_t first);
void segments_close(struct segments *s);

/* The disk space of all their indexes. */
uint64_t segments_index_bytes(const struct segments *s);

/* When the log took the first record of its oldest segment. It is 0 if that is not known, and then
 * no segment goes for its age. */
int segments_first_ns(struct segments *s, uint64_t *ret);

/* For struct plan_facts; arg: a struct segments. */
int segments_get(void *arg, size_t i, struct plan_segment *ret);

#endif
