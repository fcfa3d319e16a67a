/*
 * copy.h - follows the log, and copies its part of the audit trail into the files of
 * archive/trail/days.h. Retention does not touch these, and a listing reads only these.
 *
 * Thread:  one.
 * Errors:  a negative errno. The next turn continues from the last position that was saved.
 */
#ifndef SLUICE_DAEMON_STATE_TRAIL_COPY_H
#define SLUICE_DAEMON_STATE_TRAIL_COPY_H

#include "archive/trail/days.h"
#include "cluster/cluster.h"

/* It begins as zeros and the first three. */
struct trail_copy {
    struct cluster *cluster;
    const char *log_dir;
    struct days days;
    struct log_reader *reader; /* NULL: the position has to be loaded and checked */
    struct days_position at;
    uint64_t history, saved_ns;
};

/* Returns 0, or 1 if there is more to read. */
int trail_copy_turn(struct trail_copy *c);
void trail_copy_fini(struct trail_copy *c);

#endif
