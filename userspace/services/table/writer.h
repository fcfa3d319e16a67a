/*
 * writer.h - keeps the table equal to the log, step by step, while its node has the lease.
 *
 * One scan appends new events. Beside it runs one job at most, which replaces files: it compacts or
 * trims them, applies cancels, corrections and schemas, takes back what a failover has cut from the
 * log, or rebuilds the table. Each change is one commit. If its outcome is in doubt, the writer
 * forgets everything and loads the table.
 *
 * It has no thread and no clock: the caller passes in the time, and the epoch.
 *
 * Thread:  one owner, which may wait for the disk and the bucket.
 * Memory:  table.memory_bytes_max, and about 2 KiB for each file of the table. Its queries
 *          for cancels and corrections have their own (amend.h).
 * Errors:  none for the caller. The figures have a sentence, and the writer tries again.
 */
#ifndef SLUICE_TABLE_WRITER_H
#define SLUICE_TABLE_WRITER_H

#include "table/progress.h"
#include "table/site.h"

struct writer;

struct writer_moment {
    uint64_t now_ns, unix_ns;
    uint64_t epoch;   /* of the lease */
    uint64_t history; /* of the log, read before the epoch */
    uint64_t awaited; /* somebody waits for this record, so its commit does not wait; 0: none */
    bool is_asked;    /* a request for a rebuild may just have been stored */
    bool had_table;   /* the node has seen a table at this place, perhaps before a restart */
    struct table_shape shape;  /* for a table that is made now */
    const struct holes *holes; /* the lost packs that the node knows of; may be NULL */
    bool splits_bars;          /* every member of the cluster reads such files */
};

struct writer_figures {
    struct iceberg_state state; /* its pointers are valid until the next step */
    struct ingestion_id at;
    unsigned decimals_needed; /* 0: no value is rounded */
    bool is_loaded;           /* the three above are known */
    bool follows_withdrawals; /* the table does not have the log's list yet */
    bool follows_schemas;     /* it has stale files */
    uint64_t rebuild_index;
    uint64_t commits, written_bytes, failures, overtaken;
    char problem[SITE_PROBLEM_BYTES];
};

/* Borrows all of the site, and asks the bucket nothing. */
int writer_open(struct writer **ret, const struct site *site, char why[BUCKET_WHY_BYTES]);
void writer_close(struct writer *w); /* safe on NULL */

/* Returns true if the next step should follow at once. */
bool writer_step(struct writer *w, const struct writer_moment *moment);
/* Otherwise it is due at this time, or when the log or the settings change. */
uint64_t writer_due_ns(const struct writer *w);
/* The node has lost the lease: frees the memory of all work that is not committed. */
void writer_resign(struct writer *w);

const struct writer_figures *writer_figures(struct writer *w);

#endif
