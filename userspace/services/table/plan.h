/*
 * plan.h - decides which files of the table are removed, and which are written again.
 * docs/design/query-index.md has the reasons for the numbers.
 *
 * Thread:  any; the functions are pure.
 */
#ifndef SLUICE_TABLE_PLAN_H
#define SLUICE_TABLE_PLAN_H

#include "table/progress.h"

#define TABLE_MERGE_FILES 16u    /* of a day that still gets events */
#define TABLE_SMALL       65536u /* rows and records of a file that is cheap to write again */
/* A file keeps expired rows for so long. That of a usual day has expired as a whole by then. */
#define TABLE_EXPIRED_NS (EXPIRY_DAY_NS / 24 * 25)

struct table_facts {
    const struct data_files *files;
    const struct expiry *expiry;
    uint64_t now_ns; /* Unix */
    uint64_t compact_after_ns;
    uint64_t memory_bytes;     /* for the rows of all chosen files */
    uint64_t unreadable;       /* files that begin with this record or before it are left alone */
    bool may_trim;             /* files whose first records were pruned before they expired */
    const struct holes *holes; /* may be NULL */
};

/* Has retention removed the first row of the file, or all of them? A file that is not whole in this
 * sense may still have all its rows, since its times are rounded. */
bool table_plan_is_whole(const struct data_file *f, const struct expiry *x);
bool table_plan_is_gone(const struct data_file *f, const struct expiry *x);

/* Chooses files to be written again: for some days and types, neighbours that become one file. Each
 * copy in ret, which is empty, has the level of that file. Returns 0, 1 if more are due than fit
 * into the memory, or -ENOMEM. */
int table_plan(const struct table_facts *facts, struct data_files *ret);

/* Must appends wait until the table has followed the list? They would leave out rows of a
 * withdrawal that the table does not name yet, and an undo would then not bring those back. */
bool table_plan_holds_appends(const struct progress *p, const struct withdrawn *list);
/* Chooses the files that the withdrawals after the first `followed` ones meet.
 * Returns 0 or -ENOMEM. */
int table_plan_withdrawn(const struct table_facts *t, uint32_t followed, struct data_files *ret);

#endif
