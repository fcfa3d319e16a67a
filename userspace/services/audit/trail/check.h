/*
 * check.h - compares the files of the audit trail with the log that they were copied from.
 *
 * A pass makes the lines of the log's records again, from some record on. Older lines can only be
 * compared with their digest (digests.h).
 *
 * Thread:  any that may wait.
 * Memory:  the lines of the pass.
 * Errors:  a negative errno.
 */
#ifndef SLUICE_AUDIT_TRAIL_CHECK_H
#define SLUICE_AUDIT_TRAIL_CHECK_H

#include "audit/trail/days.h"
#include "audit/trail/digests.h"

/* It begins as zeros. The owner releases `lines`. */
struct trail_pass {
    struct log_record first; /* index 0: it has read none */
    uint64_t last;
    json_t *lines; /* as trail_add_recent() keeps them */
};

/* Records come in order. After the first one, those with events may be left out. */
int trail_pass_add(struct trail_pass *p, const struct log_record *r, const void *payload);
/* Adds the days that have a digest, or lines in the pass. */
void trail_pass_days(const struct trail_pass *p, const struct day_digests *digests,
                     struct days_set *set);
/* Writes what a day's file should have into an empty buffer. If its older lines do not fit the
 * digest, which may be NULL, a loss takes their place. */
int trail_pass_day(const struct trail_pass *p, uint64_t day, const struct buffer *file,
                   const struct day_digest *digest, struct buffer *ret);

/* A check without a node, of the trail beside a log's directory. */
struct trail_check {
    const char *log;
    /* Which archived records are read: none, those that the files do not have yet, or all. */
    enum { TRAIL_LOCAL, TRAIL_UNCOPIED, TRAIL_ALL } reach;
    void (*edited)(void *arg, const char *sentence); /* for each such file */
    void *arg;
    json_t *right; /* NULL, or an object that gets all days' right lines, for trail_list() */

    uint64_t lost_before; /* the files lack records before this one, and so does the log; or 0 */
};

int trail_check(struct trail_check *c);

#endif
