/*
 * progress.h - the writer's state, which each commit puts into the summary of its snapshot. A new
 * leader needs nothing else, so rows and position cannot come apart.
 *
 *   sluice.position      EPOCH-INDEX-NS: the table has the events up to the end of this record
 *   sluice.writer-epoch  a leader of an earlier epoch must not write any more
 *   sluice.pruned        rows in front of this record were left out before they had expired
 *   sluice.expired       TYPE:INDEX:NS, for each type the last row that was left out for its age
 *   sluice.rounded       TYPE:INDEX:DECIMALS, for each type the end of the last file with rounded
 *                        values, and the decimals that all need
 *   sluice.terms         TERM:INDEX, for the latest terms the last position that the table had in
 *                        each, oldest first
 *   sluice.node          the node that has moved the position (claim.h), or 0
 *   sluice.withdrawn     the digest of the list of withdrawals whose rows are left out, or
 *                        PROGRESS_MIXED. The property is absent if that list is empty
 *   sluice.unsettled     INDEX,FIRST:LAST, the ranges of days whose events may lack changes, and
 *                        the position before that began. Absent without such days
 *   sluice.schemas       TYPE:NUMBER:READING:DIGEST:ALL:UNREAD, for each type that has had a schema
 *                        its struct type_revision. Absent without such types
 *   sluice.split-bars    1: the settled days have no earlier revision among their bars
 *
 * Thread:  any; nothing is shared.
 */
#ifndef SLUICE_TABLE_PROGRESS_H
#define SLUICE_TABLE_PROGRESS_H

#include "query/follow/position.h"
#include "table/day_ranges.h"
#include "table/revisions.h"

#define PROGRESS_PROPERTIES     11u
#define PROGRESS_MIXED          1u /* files were written with different lists of withdrawals */
#define PROGRESS_TERMS          16u
#define PROGRESS_ENTRY_BYTES    46u /* of one type or term in a list */
#define PROGRESS_REVISION_BYTES 109u

/* The rows that the table lacks because of retention. */
struct removed {
    uint64_t pruned;
    struct {
        uint64_t index, record_ns;
    } expired[SETTINGS_TYPES];
};

/* The files in which prices or sizes are rounded. */
struct rounded {
    struct {
        uint64_t index, decimals;
    } of[SETTINGS_TYPES];
};

struct progress {
    struct ingestion_id at; /* index 0: in front of the log */
    uint64_t record_ns;     /* of that record; 0: not known */
    uint64_t writer_epoch, node, withdrawn;
    struct removed removed;
    struct rounded rounded;
    unsigned terms;
    struct progress_term {
        uint64_t term, index;
    } term[PROGRESS_TERMS];
    struct day_ranges unsettled;
    uint64_t settled; /* the record up to which all changes are applied, if there are such days */
    struct revisions revisions;
    bool splits_bars;
};

struct progress_text {
    struct iceberg_property property[PROGRESS_PROPERTIES];
    size_t properties;
    char position[64], epoch[24], pruned[24], expired[SETTINGS_TYPES * PROGRESS_ENTRY_BYTES + 1];
    char rounded[SETTINGS_TYPES * PROGRESS_ENTRY_BYTES + 1];
    char node[24], withdrawn[24], terms[PROGRESS_TERMS * PROGRESS_ENTRY_BYTES + 1];
    char unsettled[(DAY_RANGES_MAX + 1) * PROGRESS_ENTRY_BYTES + 1];
    char schemas[(SETTINGS_TYPES - SETTINGS_CUSTOM_MIN) * PROGRESS_REVISION_BYTES + 1];
};

/* Notes rows up to this one, which x does not see. */
void removed_note(struct removed *r, const struct expiry *x, uint8_t type, uint64_t index,
                  uint64_t record_ns);
void removed_add(struct removed *r, const struct removed *more);
/* Do readers see some of them again, because retention is longer now? */
bool removed_is_back(const struct removed *r, const struct expiry *x);

/* Notes a file whose values need so many decimals. 0: it has rounded none. */
void rounded_note(struct rounded *r, const struct data_file *f, unsigned decimals);
void rounded_add(struct rounded *r, const struct rounded *more);
/* The decimals that these files need, or 0 if those with rounded values have all left. */
unsigned rounded_decimals(const struct rounded *r, const struct data_files *files);

void progress_write(const struct progress *p, struct progress_text *ret);
/* Loads the table, its progress and its files. Errors are those of iceberg.h. */
int progress_load(struct iceberg *table, struct bucket_call *c, struct progress *ret,
                  struct data_files *files);

/* Returns how many of the list's first withdrawals the table has followed, or -1 if it may lack
 * rows that the list does not hide. */
int progress_withdrawals(const struct progress *p, const struct withdrawn *list);
#define PROGRESS_OTHER_WITHDRAWALS                                                                 \
    "the table has not followed the last `sluice withdraw` yet, or this node has not"
#define PROGRESS_OTHER_SCHEMAS                                                                     \
    "the table has not followed the last `sluice schema` yet, or this node has not"

/* Moves the position, forwards or back, in a log that has all of the table's rows up to there. */
void progress_move(struct progress *p, const struct record_source *log, struct ingestion_id at);
/* A data directory that was put back from a copy writes other records at the same place. `moved` is
 * p after a move to its own position. */
bool progress_is_of_copy(const struct progress *p, const struct progress *moved,
                         const struct record_source *log);
/* As position_check(), but it also finds logs that diverge before the end of an epoch. After
 * FOLLOW_TAKEN_BACK, the rows up to `resume` are surely right, and its index may be 0. */
enum follow_code progress_check(const struct progress *p, const struct record_source *log,
                                struct follow_fault *ret_fault);

/* How far a table with this position is behind the log's last event. *ret_since_ns: when the log
 * took the first event that the table lacks, or 0. Returns 0 or a negative errno. */
int progress_lag(const struct ingestion_id *at, const struct record_source *log,
                 struct last_event *memo, uint64_t *ret_entries, uint64_t *ret_since_ns);

#endif
