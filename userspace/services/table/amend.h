/*
 * amend.h - finds out which trades of a data file were cancelled or corrected, which of its bars
 * were revised, and which files lack such changes. The query engine decides that, so the table and
 * queries follow the same rules. docs/design/query-index.md explains the design.
 *
 * Thread:  any that may wait for the disk and the bucket.
 * Memory:  that of query/bars/amendments.h.
 * Errors:  a negative errno with a sentence in the call's `why`.
 */
#ifndef SLUICE_TABLE_AMEND_H
#define SLUICE_TABLE_AMEND_H

#include "query/bars/amendments.h"
#include "table/progress.h"
#include "table/site.h"

/* The inputs of a question about the events of a file. */
struct amend_context {
    const struct site *site;
    struct bucket_call *call;
    const struct data_files *files; /* of the table */
    const struct expiry *expiry;
    uint64_t history; /* of the log */
    uint64_t last;    /* later records do not count */
    bool splits_bars; /* else no bar has changed, because release 0.9 has to read the table */
};

/* Does f, or one of the files, have a cancel or correction that could name a trade of f? For
 * bars: may they have a revision of one? */
bool amend_may_change(const struct data_files *files, const struct data_file *f);

/* Finds the changes of f's events, and their digest for f's note. After success, the caller ends
 * them with amendments_fini(). */
int amend_find(const struct amend_context *c, const struct data_file *f, struct changes *ret,
               uint64_t *ret_digest);
/* Returns 1 if f's note has another digest, or else 0. */
int amend_is_due(const struct amend_context *c, const struct data_file *f);

/* Notes the days whose events may change because f enters or leaves the table. */
void amend_note_days(struct day_ranges *days, const struct data_files *files,
                     const struct data_file *f);

/* Goes through the files of some days, one in each step. It starts out zeroed. */
struct amend_check {
    struct data_files files;
    size_t next;
    struct data_files due; /* those that have to be written again */
};

/* Checks the unsettled days. Returns 0 or -ENOMEM. */
int amend_check_begin(struct amend_check *k, const struct data_files *files,
                      const struct progress *p);
void amend_check_fini(struct amend_check *k);
static inline bool amend_check_is_done(const struct amend_check *k)
{
    return k->next == k->files.n;
}
/* Returns 0 or an error. A file that cannot be checked is passed, and its day is noted. */
int amend_check_step(struct amend_check *k, const struct amend_context *c,
                     struct day_ranges *failed);

#endif
