/*
 * make.h - the index file of a sealed segment: made from the segment, saved, compared with it.
 *
 * The file gets its name only when it is whole and on the disk, so a crash leaves no incomplete
 * index. Every process that makes it, at any time, writes the same bytes, except where another
 * release of zstd compresses its stripes differently.
 *
 * Thread:  any, several at a time.
 * Memory:  as build.h, for one segment.
 * Errors:  -EILSEQ: the segment is damaged, or is being cut, and cannot have an index.
 */
#ifndef SLUICE_STORE_INDEX_MAKE_H
#define SLUICE_STORE_INDEX_MAKE_H

#include "cluster/read/sealed.h"
#include "query/index/build.h"
#include "query/index/index.h"
#include "query/index/risk/risk.h"

/* Kept by a caller that makes one index after the other; zeroed at first. It may be NULL. */
struct index_maker {
    const _Atomic bool *stop;  /* ends the work when it becomes true: -ECANCELED; may be NULL */
    struct index_build *build; /* memory for the next one */
    struct risk *risk;         /* the state of the risk score (state.h) behind the last segment */
};

void index_maker_rest(struct index_maker *m); /* frees both */

/* Makes the index in memory, as its file holds it. dir: the log's, open. */
int index_make(int dir, const struct sealed_segment *s, struct index_maker *m, struct index **ret);

/* The same, but it keeps the risk scores of `old`, an earlier index of the segment, with their
 * origin and state. */
int index_make_keeping_scores(int dir, const struct sealed_segment *s, const struct index *old,
                              struct index **ret);

/* Makes the file, and replaces an old one. */
[[nodiscard]] int index_save(int dir, const struct sealed_segment *s, struct index_maker *m);

/* Its second half: writes an index from index_make(), and the stripes unless it has them. */
[[nodiscard]] int index_write(int dir, const struct sealed_segment *s, const struct index *x);

/* For a caller that builds an index while the segment is open. The first one brings *risk to the
 * walk's place. The second one writes the index, once the walk has ended and the segment is sealed.
 * After its failure, `risk` can only be closed. */
int index_gather_begin(int dir, const struct sealed_walk *w, struct risk **risk,
                       const _Atomic bool *stop);
int index_gather_end(int dir, const struct sealed_segment *s, const struct sealed_walk *w,
                     struct risk *risk, struct index_build *build, struct index **ret);

/* Opens the file if it fits the segment as it is now. Returns 0, -ENOENT, -EILSEQ (damaged, of an
 * unknown version, or of another log), or the system's error. */
int index_open_valid(struct index **ret, int dir, const struct sealed_segment *s);

/* Is the file the one that index_save() would make? Compares every byte, and restores the stripes.
 * Returns as above. A file of an earlier version has other bytes. If the log's beginning is
 * missing, a file may have other risk scores than would be made now. In these cases, only its
 * checksums and stripes must be right. */
int index_verify(int dir, const struct sealed_segment *s, struct index_maker *m);

#endif
