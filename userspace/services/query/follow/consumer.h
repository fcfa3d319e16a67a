/*
 * consumer.h - the one way to make something from the log and keep it: the tree, the signed
 * checkpoints, the audit trail and the table. operate/retention.md says what retention waits for.
 *
 * A consumer keeps its position with its results. That position is checked here after a start, an
 * error, a failover or a restore, and the consumer is told what the log has taken back, and what it
 * has lost to a prune. Its hold tells retention which records it still needs.
 *
 * Thread:  a consumer belongs to the step of one job. Holds are for any thread.
 * Memory:  the owner's; it begins as zeros.
 * Errors:  as those of a job's step.
 */
#ifndef SLUICE_STORE_FOLLOW_CONSUMER_H
#define SLUICE_STORE_FOLLOW_CONSUMER_H

#include "base/job/job.h"
#include "query/follow/position.h"

/* --- holds ------------------------------------------------------------------------------------ */

#define LOG_HOLDS_MAX 8u
#define LOG_HOLD_NONE UINT64_MAX

struct log_hold {
    const char *name;       /* for operators */
    _Atomic uint64_t index; /* the first record that is still needed */
    _Atomic bool rests;     /* it works only on the leader, which this node may become */
};

/* Those of one node. They stay in it until nobody asks any more. */
struct consumers {
    struct log_hold hold[LOG_HOLDS_MAX];
    _Atomic unsigned holds;
    uint64_t (*skip)(uint64_t after, uint64_t last); /* as marks_next(); NULL: all are read */
};

/* The hold of that name, which now holds the whole log. By one thread at a time. `all` may be NULL,
 * and then so is the result. */
struct log_hold *log_hold_get(struct consumers *all, const char *name);
/* Tells JOB_ON_CONSUMER if it has moved. h may be NULL. */
void log_hold_move(struct log_hold *h, uint64_t index);
/* Returns how far the log's beginning may move towards `wanted`, and names all that are in the way
 * of `wanted`: "tree, trail", or "". */
uint64_t log_holds_allow(const struct consumers *all, uint64_t wanted, char *ret_names,
                         size_t bytes);
/* The same question for an operator, without those that rest. */
bool log_holds_are_behind(const struct consumers *all, uint64_t wanted, char *ret_names,
                          size_t bytes);

/* --- consumers -------------------------------------------------------------------------------- */

/* All up to `at` is taken; with POSITION_RECORD_END as its slot, that is the whole record. Index 0
 * is in front of record 1. Of the record at that index, 0 stands for what is not known: without an
 * epoch nothing is checked, and the other two tell another copy of the log from this one. */
struct consumer_place {
    struct ingestion_id at;
    uint64_t term, time_ns;
};

enum { CONSUMER_LOAD = 1, CONSUMER_PAUSE = 2 };

/* Each function returns 0 or a negative errno, and may explain it with job_fail(). After an error,
 * load() comes next. */
struct consumer_kind {
    const char *name;  /* of its hold */
    bool skips_events; /* take() need not get the blocks of events */
    /* Says where the results end. */
    int (*load)(void *arg, struct consumer_place *ret);
    /* Drops what came from the records after `kept`; load() follows, and has to give an earlier
     * place. FOLLOW_TAKEN_BACK: a failover or a restore has removed them. FOLLOW_INVALID: the place
     * is of another history, and kept is 0. FOLLOW_AHEAD: the log is only committed up to `kept` so
     * far, and the consumer may return -EAGAIN to wait. */
    int (*take_back)(void *arg, enum follow_code why, uint64_t kept);
    /* The records from `from` on are gone, and `first` comes next. May return CONSUMER_LOAD. */
    int (*missed)(void *arg, uint64_t from, uint64_t first);
    /* Takes a record, from this slot on. CONSUMER_LOAD: the results end elsewhere now.
     * CONSUMER_PAUSE: it is not taken, and comes again after save(). */
    int (*take)(void *arg, const struct log_record *r, const void *payload, uint32_t slot);
    /* Ends a step that has moved the place. The hold follows only then. May be NULL. */
    int (*save)(void *arg, const struct consumer_place *place);
    bool misses_holes; /* a pack whose loss is accepted is missed(), and no failure */
};

struct consumer {
    const struct consumer_kind *kind;
    void *arg;
    const struct record_source *log;
    struct consumers *all;
    struct log_hold *hold;

    /* The owner may read these. If it clears is_loaded, the next step begins with load(). */
    bool is_loaded;
    struct consumer_place place;
    uint64_t history; /* of the log that has the place */
    uint64_t rest_ns;
    bool is_of_history; /* nothing is left in the results that a cut before `history` has removed */
};

/* Borrows its arguments; `all` may be NULL. */
void consumer_init(struct consumer *c, const struct consumer_kind *kind, void *arg,
                   const struct record_source *log, struct consumers *all);
/* Takes a few MiB of the committed records up to `last`. Returns 1 if there are more, 0, -EAGAIN if
 * the log is not ready, or a failure. The job needs JOB_ON_LOG. */
int consumer_step(struct consumer *c, struct job *j, uint64_t last);
/* Shows the last record that is wholly taken as the job's position, if the place is known. */
void consumer_show(const struct consumer *c, struct job *j);
/* For a consumer that is switched off, or can never go on: it holds nothing until its next step. */
void consumer_release(struct consumer *c);

/* The check alone, for one that reads by itself. FOLLOW_OK does not say that the next record is
 * still there, and FOLLOW_PRUNED never comes. Another copy of the log is FOLLOW_INVALID with the
 * error -EUCLEAN. */
enum follow_code consumer_check(const struct record_source *log, const struct consumer_place *place,
                                struct follow_fault *ret_fault);

#endif
