/*
 * scan.h - goes through a part of the log, and writes data files for a later commit.
 *
 * Appending, compacting and rebuilding are all scans. They differ in their records, and in whether
 * they take all events or those of some files. Events that retention has removed are left out,
 * and so are withdrawn ones and those of a lost pack. Cancels and corrections are applied to a file
 * of trades just before it is written.
 *
 * Thread:  one owner.
 * Memory:  a sorter's, and 400 bytes for each file that waits for its commit.
 * Errors:  a negative errno with a sentence in the call's `why`. The step may be tried again,
 *          except after -ESTALE (the log was cut) and -ENOMEM.
 */
#ifndef SLUICE_TABLE_SCAN_H
#define SLUICE_TABLE_SCAN_H

#include "query/follow/follower.h"
#include "table/amend.h"
#include "table/split.h"

/* The inputs of a step. */
struct scan_context {
    const struct record_source *log;
    struct iceberg *table;
    struct bucket_call *call;
    struct expiry expiry;
    type_name_fn names;
    const struct schemas *schemas; /* those that the table has, or gets with its next commit */
    uint64_t written_bytes;        /* a counter */
    struct holes holes;            /* a scan adds those that it passes */
    struct amend_context amend;    /* splits files of trades by the changes up to the scan's end */
};

struct scan {
    struct follower follower; /* `last` is the scan's last record, which the owner may change */
    struct sorter sorter;
    struct data_files selection; /* empty: all events */
    struct record_range *range;  /* of the selection, by their first records */
    size_t next_range;
    /* The owner may set these two after scan_begin(). */
    bool keeps_apart; /* the selected files of a day and type are not joined */
    bool may_defer;   /* if changes cannot be found, the file is written without them */
    /* Events that are scattered over many days are read in several passes, each for other days. */
    struct {
        uint64_t first, last; /* last 0: the first pass is still finding it */
        unsigned passes_left; /* with this one; 0: there is only one pass, for all days */
    } round;

    /* While the pieces of the sorter's next file are written. */
    struct split split;
    struct sorter_file whole; /* its facts */
    bool lacks_changes;       /* the last step has failed to find or to apply them */

    struct iceberg_file *written;
    size_t written_n, written_room;
    struct removed removed;
    struct rounded rounded;
    struct ingestion_id at; /* the last record that it has read; index 0: none */
    uint64_t first_ns;      /* of the first record with events; 0: none */
    uint64_t overtaken;     /* records that were removed before it came to their events */
};

/* Begins anew. A scan starts out zeroed. Takes the selection, which may be NULL, in every case.
 * Returns 0 or -ENOMEM. */
int scan_begin(struct scan *s, const struct record_source *log, uint64_t first, uint64_t last,
               size_t memory_bytes, struct data_files *selection);
void scan_fini(struct scan *s);

/* Reads some records, or writes one file. Returns 1, or 0 if it has to wait for the log. */
int scan_step(struct scan *s, struct scan_context *c);
/* Has it read its last record, and written all files? */
bool scan_is_done(const struct scan *s);

#endif
