/*
 * runs.h - tells a data directory that has moved to another disk from a copy at the same path.
 *
 * Each start of a node notes a random id in the bucket and in the directory (home.h). Copied files
 * pass as a move only while the bucket has their id, and only the first such copy passes. If the
 * original starts after all, it revokes the move. docs/design/archive.md has the rules.
 *
 *   _runs/PLACE-NODE           the id of the node's last run
 *   _runs/PLACE-NODE-ID.moved  the identity of the copy that continues this run; 0: revoked
 *
 * PLACE and ID have 16 hexadecimal digits. Each object is one number of 8 bytes, little-endian.
 *
 * Thread:  one, which may wait.
 * Errors:  those of bucket.h, also for the directory's file.
 */
#ifndef SLUICE_ARCHIVE_RUNS_H
#define SLUICE_ARCHIVE_RUNS_H

#include "archive/home.h"

/* One run of a node, in its archive or its table. */
struct run {
    const char *data_dir;
    enum home_kind kind;
    uint64_t place, id;
    uint32_t node;
    struct bucket *bucket;
    struct bucket_call call;
    /* A directory's first note needs may_begin and this object, so that it gets into no foreign
     * bucket and no empty mount point. */
    struct bucket_object marker;
    bool may_begin;
};

enum runs_result {
    RUNS_DONE,    /* the run is noted, or the directory may not use the place */
    RUNS_WAITS,   /* for may_begin or the marker */
    RUNS_WATCHES, /* the run is noted, but the original may still revoke the move */
    RUNS_CHANGED, /* the directory has another verdict now: call again */
};

/* Does the next thing that is due. Returns a result or an error. */
int runs_step(struct run *r);

#endif
