/*
 * packs.h - the segments of a pack as parts (parts.h), and the index or summary of any segment.
 *
 * Thread:  any that may wait for the bucket.
 * Errors:  -EILSEQ; -ENOENT if the segment is in no pack any more; -EREMOTEIO and -ENOKEY, whose
 *          sentence is in tiers_error().
 */
#ifndef SLUICE_QUERY_ENGINE_PACKS_H
#define SLUICE_QUERY_ENGINE_PACKS_H

#include "query/engine/parts.h"
#include "store/unpacked.h"

/* The part of a segment that is not plain, or that stands for several of one pack. It is unknown if
 * the pack cannot be opened. NULL: no memory. */
struct part *packs_part(int dir, const struct sealed_segment *s);

/* Lists those of such a part's segments that have the records first..last. ret_moved may be NULL,
 * and is set if the segment has a file of its own again, after a repair. */
int packs_list(int dir, const struct part *part, uint64_t first, uint64_t last,
               struct part_list *ret, bool *ret_moved);

/* The key of a cached result about a part's records. inputs: all else that it depends on. */
struct unpacked_key part_key(const struct part *part, enum unpacked_kind kind, const void *inputs,
                             size_t bytes);

/* The index of a part, wherever it is. */
struct part_index {
    struct index *index; /* of a packed segment: its summary */
    struct unpacked *cached;
    bool is_file;
};

/* -ENODATA: a packed segment has no good summary. part_index_close() may follow in every case. */
int part_index_open(struct part_index *ret, int dir, const struct part *part);
void part_index_close(struct part_index *x);

#endif
