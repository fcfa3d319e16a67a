/*
 * table_private.h - struct table, which table.c and table_answers.c share.
 */
#ifndef SLUICE_TABLE_TABLE_PRIVATE_H
#define SLUICE_TABLE_TABLE_PRIVATE_H

#include "archive/claims.h"
#include "table/lease.h"
#include "table/table.h"

/* One thread's access to the log and the table. */
struct access {
    struct committed *committed;
    struct record_source log;
    struct site site;
    struct last_event last_event;
};

struct table {
    struct table_config config;
    struct bucket *bucket;
    struct job job;
    struct lease lease;
    struct thread verifier;
    _Atomic bool had_table;
    const char *_Atomic hidden_note;  /* the last result of look_for_hidden(), or NULL */
    _Atomic uint64_t hidden_until_ns; /* until then, a request takes that result as it is */
    uint64_t watch_ns;                /* when the job looks again */

    /* The job's. */
    struct access access;
    struct writer *writer;      /* NULL: the node has had no lease yet */
    struct lease_answer answer; /* of the last step */
    uint64_t rebuild_requests;  /* that the writer has been told of */
    uint64_t problem_ns;        /* since then, the writer has had one; 0: it has none */
    struct claims claims;
    struct log_hold *hold;
    uint64_t needs, needs_history; /* the first record that the table may lack; 0: not known */
    uint64_t needs_at;             /* the writer's position, from which that follows */
    uint64_t peek_ns;
    uint64_t inode; /* of the table's folder of metadata, if that is in a directory; 0: not known */
    bool is_remembered, has_indexed;
    struct holes holes;
    uint64_t losses, losses_ns, holes_ns; /* the log's count, since when it is so, the next look */

    /* Written with job.thread.lock, by the job and by whoever asks for the status. */
    char owner[33];         /* never changes once has_owner is set */
    _Atomic bool has_owner; /* the node belongs to a cluster */
    _Atomic uint16_t leader;
    _Atomic bool leads;

    /* With job.thread.lock. */
    struct settings_crashes crashes;
    bool has_mark; /* of a crash that is not among those yet (crash_mark.h) */
    struct writer_figures figures;
    uint64_t behind_entries, behind_since_ns;
    sluice_v1_TableVerification verification;
};

/* table.c. These are for any thread that may wait. */
int table_access_open(struct access *a, struct table *t, char why[BUCKET_WHY_BYTES]);
struct table_shape table_wanted_shape(const struct table *t);
int table_find_holes(const struct table *t, const struct cluster_tiers *tiers, struct holes *ret);
/* Returns whether the node belongs to a cluster. */
bool table_note_cluster(struct table *t, const struct cluster_status *status);
int table_check_fence(const struct table *t, char why[BUCKET_WHY_BYTES]);
const char *table_look_for_hidden(struct table *t);

/* table_answers.c. With the lock: what this node's own writer knows. */
void table_put_writer(const struct table *t, sluice_v1_TableStatus *s);

#endif
