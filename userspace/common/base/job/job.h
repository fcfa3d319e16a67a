/*
 * job.h - the one way to do background work (docs/operate/jobs.md).
 *
 * A job is a step that is taken again and again. The step has no thread, clock or random numbers of
 * its own: it asks its job. The runner takes the step when an event or a deadline comes, repeats a
 * failed one with backoff, reports a failure and its end, and keeps the status from which problems
 * and metrics are made. A job that has nothing to do does not wake.
 *
 * Thread:  one for each job, or the simulator's driver. A function says if it is for the step
 *          alone; one thread starts and stops a job, and the rest is for any.
 * Memory:  the owner's struct job, which begins as zeros.
 */
#ifndef SLUICE_BASE_JOB_JOB_H
#define SLUICE_BASE_JOB_JOB_H

#include "base/thread/thread.h"

#define JOB_TEXT_BYTES  512u
#define JOB_HURRY_NS    (2 * NS_PER_S)
#define JOB_PATIENCE_NS (600 * NS_PER_S)

enum job_priority {
    JOB_NORMAL,
    JOB_LOW,  /* behind ingest, but a busy machine must still get it done */
    JOB_IDLE, /* all others get the processors and the disks first */
};

enum job_event {
    JOB_ON_LOG = 1,      /* a commit, or a change of role, history, segments or settled part */
    JOB_ON_SETTINGS = 2, /* a replicated setting has changed */
    JOB_ON_CONSUMER = 4, /* a consumer of the log has moved */
    JOB_ON_RANGES = 8,   /* a worker has the numbers of a batch without new events */
};

struct job;

struct job_kind {
    const char *name;    /* of at most 8 bytes: the thread is sluice-NAME */
    const char *report;  /* the event of the warning about a failure */
    const char *failure; /* begins that warning: what cannot be done. May be NULL */
    const char *problem; /* the code of the problem; NULL: job_failing */
    enum job_priority priority;
    unsigned events;  /* enum job_event: these wake it */
    uint64_t pace_ns; /* but only so long after its last step */
    uint64_t retry_ns_min, retry_ns_max;
    uint64_t patience_ns; /* a longer wait or step is a problem; 0: JOB_PATIENCE_NS */
    /* Returns 1 if there is more to do at once, and 0 if there is nothing until an event or
     * job_due(). -EAGAIN says that there is work, which has to wait: the step is repeated after an
     * event, or with backoff. Another negative errno is a failure, which is repeated with backoff.
     */
    int (*step)(void *arg, struct job *j);
    bool pauses; /* in a burst (pause.h). It needs JOB_ON_LOG */
    bool paces;  /* its backlog slows the fastest producers (pause.h). It needs JOB_ON_LOG, too */
};

enum job_state { JOB_RESTS, JOB_WORKS, JOB_WAITS, JOB_PAUSES, JOB_FAILS, JOB_STALLS };

/* A job that works along the log has done all that it does with the records up to `index`. */
struct job_position {
    bool is_known;
    uint64_t history; /* of the log that has this record: a failover may cut it */
    uint64_t index;
};

struct job_status {
    const struct job_kind *kind;
    enum job_state state; /* the last two are problems; a job fails from its second failure on */
    uint64_t for_ns;      /* it has waited, paused, failed or made no progress for so long */
    uint64_t steps, failures;
    uint64_t backlog_bytes; /* while it pauses */
    struct job_position position;
    char text[JOB_TEXT_BYTES]; /* why it waits, pauses, fails or stalls; or see job_describe() */
};

struct job {
    struct thread thread; /* steps may pass `stop` to calls that take long, and use `lock` */
    const struct job_kind *kind;
    void *arg;
    void *driver_data;

    /* The runner's. */
    struct job *next;
    _Atomic uint32_t bit;
    _Atomic bool is_woken;
    _Atomic uint64_t progress_ns; /* of the step that is under way; 0: there is none */
    _Atomic uint64_t beats;       /* see job_beat() */
    uint64_t due_ns, retry_ns, reported_ns;
    char why[JOB_TEXT_BYTES];
    bool fails_in_part;
    struct job_status status; /* these three change under the lock of the list of jobs */
    uint64_t since_ns;
    unsigned failures_in_row;
    _Atomic(const char *) kept_back; /* why the gate lets no step begin; NULL: it does */

    /* For jobs_hurry(), under the lock of the list of jobs. */
    _Atomic uint64_t hurry_ns; /* it ends then; 0: there is none */
    pid_t thread_id;           /* 0: it has no thread of the system yet */

    /* For pause.h. */
    _Atomic uint64_t paused_ns;  /* since when it pauses; 0: it does not */
    _Atomic uint64_t done_bytes; /* jobs_given_bytes() before the last step that left no work */
    _Atomic bool has_caught_up;  /* there has been such a step */
};

/* Takes the first step at once. Returns 0 or a negative errno. */
int job_start(struct job *j, const struct job_kind *kind, void *arg);
/* Waits for the end of the step. Does nothing if the job was not started, or is stopped. */
void job_stop(struct job *j);
static inline bool job_stops(const struct job *j) { return thread_stops(&j->thread); }

/* Has the next step taken at once, also after a failure. These two take no lock, and make a system
 * call only for the first time after a step. Call them after the change that the step is to see. */
void job_wake(struct job *j);
void jobs_tell(unsigned events);

void job_status(struct job *j, struct job_status *ret);
/* In the order in which they were started. fn must not call these functions. */
void jobs_each(void (*fn)(void *arg, const struct job_status *s), void *arg);

/* Somebody waits for the job of this name. Wakes it, unless it is in the pause after a failure. For
 * the next JOB_HURRY_NS, it has the normal priority as far as the system allows that. */
void jobs_hurry(const char *name);

uint64_t job_now_ns(const struct job *j); /* monotonic */
uint64_t job_unix_ns(const struct job *j);

/* --- for the step ----------------------------------------------------------------------------- */

uint32_t job_random(const struct job *j);
/* Asks for the next step at this monotonic time at the latest. Each step has to ask again. */
void job_due(struct job *j, uint64_t at_ns);
/* Says why the step fails, or with -EAGAIN what it waits for. Returns e. */
int job_fail(struct job *j, int e, const char *format, ...) __attribute__((format(printf, 3, 4)));
/* A part of the work fails, and the rest goes on without backoff. Each step has to say it again. */
void job_fail_in_part(struct job *j, const char *why);
/* Says how far a long task has come. The status shows the text while the steps return 1. */
void job_describe(struct job *j, const char *text);
/* Sets the position in the job's status. */
void job_reach(struct job *j, uint64_t history, uint64_t index);
/* Has jobs_hurry() named it within the last JOB_HURRY_NS? */
bool job_is_hurried(const struct job *j);
/* A long step is not stuck. */
void job_progress(struct job *j);
/* Counts a small piece of work in the `beats` of this thread's job, if it has one. Another thread
 * can so tell a long step from one that hangs, within seconds. */
void job_beat(void);
/* For a step that limits its own rate. Counts as progress. Returns false if the job is to end. */
bool job_sleep_until(struct job *j, uint64_t at_ns);

/* --- for tests (disturb.h) -------------------------------------------------------------------- */

/* Both run on the job's thread, around each step. begin() may sleep with job_sleep_until(). */
struct job_gate {
    void (*begin)(struct job *j);
    void (*end)(struct job *j);
};

/* Before any job starts. */
void jobs_set_gate(const struct job_gate *gate);

/* --- for the simulator ------------------------------------------------------------------------ */

struct job_driver {
    uint64_t (*now_ns)(const struct job *j);
    uint64_t (*unix_ns)(const struct job *j);
    uint32_t (*random)(const struct job *j);
    int (*start)(struct job *j, void (*run)(struct job *j));
    void (*join)(struct job *j);
    /* Returns at that time, or when *bell differs from `seen`, or earlier. Only rings that share a
     * bit with `bits` matter. */
    void (*wait)(struct job *j, const _Atomic uint32_t *bell, uint32_t seen, uint32_t bits,
                 uint64_t until_ns);
    void (*ring)(const _Atomic uint32_t *bell, uint32_t bits);
};

/* Takes the place of threads and the system's clocks. Before any job starts. */
void jobs_drive(const struct job_driver *driver);

#endif
