/*
 * writer_private.h - struct writer, which writer.c and writer_job.c share.
 */
#ifndef SLUICE_TABLE_WRITER_PRIVATE_H
#define SLUICE_TABLE_WRITER_PRIVATE_H

#include "base/clock.h"
#include "base/text_fault.h"
#include "table/scan.h"
#include "table/writer.h"

#define RETRY_NS_MAX (10 * NS_PER_S)

#define FAIL(w, e, ...) text_fail((w)->call.why, sizeof(w)->call.why, e, __VA_ARGS__)

enum job {
    JOB_NONE,
    JOB_REWRITE,   /* replaces the files of its selection */
    JOB_WITHDRAW,  /* the same, for all files that new withdrawals meet */
    JOB_AMEND,     /* the same, for the files of unsettled days that lack changes */
    JOB_REBUILD,   /* replaces the files up to job_at */
    JOB_TAKE_BACK, /* moves the position to job_at; like the next one, it stops appends */
    JOB_REPLACE,   /* begins the table anew */
};

/* Each part fails and waits by itself, so that a job that is stuck does not stop the appends. */
enum writer_part { PART_LOAD, PART_LOOK, PART_CLEAN, PART_PLAN, PART_APPEND, PART_JOB, PARTS };

struct writer {
    struct site site;
    struct iceberg *table;
    struct bucket_call call;
    struct scan_context context;
    struct writer_moment moment;
    struct writer_figures figures;
    struct part_state {
        uint64_t due_ns, retry_ns;
        char problem[SITE_PROBLEM_BYTES];
    } part[PARTS];

    bool is_probed, had_table;
    bool is_loaded;    /* the rest is valid */
    bool has_answered; /* the request for a rebuild, which is still to be removed */
    uint64_t history, epoch;
    uint64_t withdrawn; /* the digest of the list that all scans since the load have used */
    struct progress progress;
    struct data_files files;

    struct scan append;
    /* When it ends if it has caught up, and if not; 0: not set. */
    uint64_t commit_ns, commit_ns_max;
    /* While it has work, the cleaning and the job rest for as long as their last step took. */
    bool is_appending, has_to_rest;
    uint64_t rest_until_ns;
    bool owes_plan; /* the last step had none, so the plan has not seen what it saw */

    enum job job;
    struct scan rewrite;
    struct ingestion_id job_at;
    bool is_requested;
    uint64_t job_begun_ns, job_due_ns, trim_ns;
    uint64_t unreadable, unreadable_ns, unreadable_until_ns;
    size_t holes_seen;

    struct amend_check check;    /* the first part of JOB_AMEND */
    struct day_ranges unsettled; /* the days that remain after that job */
    bool has_amended;            /* it was the last job */
    uint64_t amend_due_ns;
    char amend_problem[SITE_PROBLEM_BYTES];
    bool amend_has_failed; /* in the job that is running */
};

static inline uint64_t min(uint64_t a, uint64_t b) { return a < b ? a : b; }

/* writer_job.c */
uint64_t writer_keep_ms(const struct writer *w);
size_t writer_job_bytes(const struct writer *w);

/* After a load: has all files of bars checked if they may be from release 0.9. */
void writer_unsettle_bars(struct writer *w);
/* Forgets all work that is not committed. */
void writer_unload(struct writer *w);
void writer_begin_append(struct writer *w);
/* The table's state has changed. */
int writer_take_state(struct writer *w);
/* Commits the scan's files, if there is one, in place of those for which goes() is true. */
int writer_commit(struct writer *w, const struct scan *s, const struct progress *p,
                  bool (*goes)(const struct writer *w, const struct data_file *f));

/* Does the job write all files again? */
bool writer_is_whole(const struct writer *w);
int writer_begin_job(struct writer *w, enum job job, struct ingestion_id at,
                     struct data_files *selection);
int writer_begin_replacing(struct writer *w);
int writer_begin_taking_back(struct writer *w, const struct ingestion_id *kept);
int writer_begin_amending(struct writer *w);
int writer_step_job(struct writer *w);

#endif
