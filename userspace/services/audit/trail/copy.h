/*
 * copy.h - a consumer of the log, which copies its part of the audit trail into the files of
 * audit/trail/days.h. Retention does not touch these, and a listing reads only these.
 *
 * Thread:  that of one job.
 * Errors:  as those of its step. The next one continues from the last position that was saved.
 */
#ifndef SLUICE_AUDIT_TRAIL_COPY_H
#define SLUICE_AUDIT_TRAIL_COPY_H

#include "audit/trail/share.h"
#include "query/follow/consumer.h"

/* It begins as zeros and the first seven. */
struct trail_copy {
    struct cluster *cluster;
    struct archive_access *access;
    struct job *job;
    struct record_source log;
    struct trail_share *share;
    struct trail_files files;
    bool has_bucket;
    void (*on_day)(struct trail_copy *c, uint64_t day); /* all days before this one are finished */

    struct consumer consumer;
    struct days_position at;      /* of the last record that is taken */
    struct days_position unsaved; /* the files have all up to there, but name an older record */
    uint64_t saved_index, saved_day, saved_ns;
    FILE *out; /* the lines that are taken, and not yet saved; NULL: there are none */
    char *text;
    size_t bytes;
    uint64_t lost_from;     /* the next record follows a loss that begins here; 0: it does not */
    uint64_t lacks_ns;      /* since when it asks other members for lines */
    bool reads_archive;     /* none of them has given those of the archived records */
    struct trail_pass pass; /* over the days in doubt, from pass_day on */
    uint64_t pass_day;
};

void trail_copy_init(struct trail_copy *c, struct consumers *all);
/* Returns as a job's step. */
int trail_copy_step(struct trail_copy *c);
void trail_copy_fini(struct trail_copy *c);

#endif
