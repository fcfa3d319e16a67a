/*
 * copy.h - follows the log, and copies its part of the audit trail into the files of
 * archive/trail/days.h. Retention does not touch these, and a listing reads only these.
 *
 * Thread:  one.
 * Errors:  a negative errno. The next turn continues from the last position that was saved.
 */
#ifndef SLUICE_DAEMON_STATE_TRAIL_COPY_H
#define SLUICE_DAEMON_STATE_TRAIL_COPY_H

#include "cluster/cluster.h"
#include "daemon/state/trail/files.h"

/* It begins as zeros and the first four. */
struct trail_copy {
    struct cluster *cluster;
    const char *log_dir;
    struct trail_files files;
    bool has_bucket;
    struct log_reader *reader; /* NULL: the position has to be loaded and checked */
    struct days_position at;
    uint64_t history, saved_ns;
    struct trail_pass pass; /* over the days in doubt, from pass_day on */
    uint64_t pass_day;
};

/* Returns 0, or 1 if there is more to read. */
int trail_copy_turn(struct trail_copy *c);
void trail_copy_fini(struct trail_copy *c);

#endif
