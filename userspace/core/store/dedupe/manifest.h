/*
 * manifest.h - which run files make up the dedupe index. The format is drawn in manifest.c.
 *
 * Thread:  one at a time.
 * Errors:  a missing file gives -ENOENT, and a damaged one -EILSEQ.
 *          manifest_write() replaces the old one wholly or, when it fails with -ENOSPC, not at all;
 *          any other error is final.
 */
#ifndef SLUICE_STORE_DEDUPE_MANIFEST_H
#define SLUICE_STORE_DEDUPE_MANIFEST_H

#include <stdint.h>

#define MANIFEST_NAME     "MANIFEST"
#define MANIFEST_RUNS_MAX 1024u

enum { MANIFEST_JOINED = 1 }; /* manifest_run.flags: compared with all runs before it */

struct manifest_run {
    uint64_t seq, from, to;
    uint32_t header_crc, flags;
};

struct manifest {
    uint64_t log_id;
    uint64_t seq_next; /* above that of every file ever written */
    uint32_t count, zero;
    struct manifest_run run[MANIFEST_RUNS_MAX]; /* oldest first: run[i].from == run[i-1].to */
    /* Some runs may lack events below first_index (0: none does), because the log said at index
     * first_told or before that they are forgotten. run[0].from is 0, below first_index,
     * archived, or was packed. */
    uint64_t first_index, first_told;
};

int manifest_read(int dirfd, struct manifest *ret);
[[nodiscard]] int manifest_write(int dirfd, const struct manifest *m);

#endif
