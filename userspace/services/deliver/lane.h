/*
 * lane.h - the inside of a runner, for runner.c, lane.c, overtake.c, redrive.c, digest.c,
 * executions.c and executor.c.
 */
#ifndef SLUICE_DELIVER_LANE_H
#define SLUICE_DELIVER_LANE_H

#include <sys/queue.h>

#include "base/thread/thread.h"
#include "deliver/flow/calls.h"
#include "deliver/flow/history.h"
#include "deliver/runner.h"

/* An event that waits in a lane. */
struct item {
    struct item *next;
    uint64_t place, time_ns, record_ns;
    uint64_t queued_ns;   /* monotonic */
    uint64_t early_batch; /* names its batch, if that has failed an early attempt; or 0 */
    struct key128 key;
    uint32_t symbol_hash, bytes, enrichment_bytes;
    const char *refused;         /* by the last attempt: see struct delivery_event */
    bool delivered;              /* the same */
    bool failed;                 /* the rule has given it up */
    bool is_taken, is_finished;  /* its lane has begun with it; has no more to do for it */
    bool unanswered;             /* after the early attempt: see struct delivery */
    bool is_suspect;             /* ROLE_TARGET has failed it selectively, */
    uint32_t successes;          /* first when its evidence had so many */
    uint32_t last_successes;     /* and last when it had so many */
    struct execution *execution; /* owned; NULL unless the target is a flow */
    uint8_t data[];
};

/* How a target has dealt with some events. */
struct ending {
    enum target_role role;
    enum turn {
        TURN_REGULAR,
        TURN_EARLY, /* one attempt while earlier events wait */
        TURN_LAST,  /* one attempt for a part of a batch that has used up its own */
    } turn;
    bool failed;
    bool met_outage; /* the last attempt has, and so it does not count */
    uint32_t attempts;
    uint64_t begun_ns, ended_ns; /* Unix */
    char error[TARGET_ERROR_BYTES];
};

/* An event on its way through a flow. */
struct execution {
    struct item *item;
    TAILQ_ENTRY(execution) unfinished; /* unless it is redriven */
    LIST_ENTRY(execution) by_symbol;   /* the same */
    STAILQ_ENTRY(execution) link;
    bool is_overtaken;         /* a later one of its symbol has finished; with the runner's lock */
    bool is_redriven, is_back; /* is_back: the redrive may go on with it */
    size_t weight;             /* its memory, with its item */

    /* The results, for a lane. */
    struct ending end;
    struct step *step; /* NULL: it is not recorded */
    char *output;      /* for on_success; or NULL */

    /* The executor's. The times are monotonic. */
    struct executor *executor;
    struct asl_execution *asl; /* while it runs */
    struct call_origin origin;
    struct history history;
    bool has_errors, was_held;
    uint32_t heap_at, told_steps;
    uint64_t started_ns, due_ns, tell_ns;
    struct execution *next_symbol, *follower, *last_follower;
};

STAILQ_HEAD(execution_list, execution);

#define EXECUTIONS_CHAINS 1024u

/* With the runner's lock. */
struct executions {
    struct wake wake;                      /* of the executor */
    TAILQ_HEAD(, execution) unfinished;    /* by place; owns their items */
    struct execution_list inbox, redriven; /* the executor has not taken them yet */
    uint32_t admitted;                     /* it has taken them, and they are unfinished */
    size_t admitted_bytes;
    uint64_t finished_place; /* the highest of those that have finished */
    /* The unfinished ones by their symbol's hash, the newest first. */
    LIST_HEAD(, execution) by_symbol[EXECUTIONS_CHAINS];
};

/* Why the rule has given up some events. */
struct cause {
    uint32_t attempts;
    char error[TARGET_ERROR_BYTES];
};

struct lane {
    struct runner *runner;
    /* With the runner's lock. */
    struct thread thread;
    enum { LANE_IDLE, LANE_RUNS, LANE_ENDED /* and not joined yet */ } state;
    pthread_cond_t work;
    struct item *first, *last; /* with those that are being delivered */
    uint32_t waiting;          /* of those, so many are not */
    uint64_t more, more_place; /* a digest has only counted so many, from this place on */
    /* The thread's. */
    bool redrives;
    struct target *target[TARGET_ROLES];
    struct delivery_event *event;    /* room for the largest batch of the rule's targets */
    struct step *steps, **steps_end; /* of the delivery under way */
    sluice_v1_RuleCounts counts;
    size_t finished; /* events that are still in the queue */
    uint32_t random;
};

/* Tells bad events from a broken target. */
struct evidence {
    uint32_t successes; /* attempts that have delivered an event */
    uint32_t misses;    /* since the last of them: failed attempts beyond those of `retry` */
    bool is_down;       /* the last attempt has failed, and not selectively */
    bool is_out;        /* it has met an outage, for whose end its events wait */
};

struct runner {
    const struct runner_host *host;
    sluice_v1_RuleState rule;
    uint64_t listed_end; /* unfinished_end() of the rule */
    struct rule_definition definition;
    bool is_broken;
    uint64_t inherited, inherited_ns; /* runner_inherit(): its index, and its monotonic time */
    uint32_t lane_seats;              /* that a lane's thread takes */
    uint32_t groups;                  /* hash % groups is a symbol's group, which takes one lane */
    _Atomic bool stop;
    _Atomic size_t queued_bytes;
    _Atomic uint64_t scanned, scanned_ns; /* runner_scanned() */
    uint64_t given_ns, given_lanes;       /* the scanner's, for one record */

    pthread_mutex_t lock;   /* of all below */
    pthread_cond_t changed; /* a breaker, the room for steps, or stop */
    struct breaker breaker[TARGET_ROLES];
    struct evidence evidence[TARGET_ROLES];
    uint64_t passed;                /* no event behind this place has passed another of its lane */
    bool failing[TARGET_ROLES + 1]; /* the last one: runner_complain() */
    sluice_v1_RuleHealth health;    /* its error and the time of that */
    uint64_t resumes_ns;            /* as in RuleHealth */
    uint64_t pace_ns;               /* by the rate, the next attempt begins then */
    uint64_t back_to;               /* the place at which it has to begin again; 0: none */
    sluice_v1_RuleCounts counts;
    struct step *steps, **steps_end;
    uint32_t steps_n;
    bool lacks_room; /* for its dead letters, at the last report */
    uint32_t threads;
    bool yields; /* other lanes wait for seats, so the threads of idle ones end */
    struct {
        sluice_v1_RuleLetterRow row[RUNNER_REDRIVE_ROWS];
        sluice_v1_RuleLetters result[RUNNER_REDRIVE_ROWS];
        uint64_t left[RUNNER_REDRIVE_ROWS]; /* the letters of each row that have no result yet */
        unsigned rows, results;             /* rows 0: none is under way */
        uint32_t rate;
        uint64_t pace_ns;
        struct lane lane;
    } redrive;
    struct {
        uint64_t due_ns;    /* monotonic: the next mail is not sent before */
        size_t bytes;       /* of the events in the lane */
        struct cause cause; /* of the first of them */
        struct lane lane;
    } digest;
    struct executions *executions; /* NULL unless the target is a flow */
    struct lane executor;
    struct lane lane[]; /* definition.concurrency */
};

/* runner.c. Returns NULL without memory. */
struct item *item_make(const struct event_out *event, struct key128 key, uint32_t symbol_hash);
void item_free(struct item *it); /* safe on NULL */
/* The following are called with the lock. */
/* Takes a list of steps, which may be empty. */
void runner_add_steps(struct runner *r, struct step *first);
/* So many bytes have left the queue. */
void runner_unqueue(struct runner *r, size_t bytes);
void lane_append(struct lane *l, struct item *it);
void runner_note(struct runner *r, const char *error);
/* Starts the lane's thread, unless it runs. */
void lane_start(struct lane *l, thread_fn run);
/* Gives the seats of a lane's thread back. */
void runner_free_seats(struct runner *r);

/* lane.c. The thread of a lane with a queue. */
void lane_main(void *lane);
/* Begin and end a lane's thread, without the lock and with it. */
int lane_begin(struct lane *l);
void lane_end(struct lane *l);
/* The most events that the next delivery may have. */
size_t lane_batch(const struct lane *l);
/* Delivers the events, and marks those that it gives up. Without the lock. Returns 0, or a negative
 * errno if it was stopped or had no memory: then the delivery has left no steps and no counts. */
int lane_deliver(struct lane *l, struct item **item, size_t n, uint64_t more);
/* Makes one attempt ahead of the events' turn. Without the lock. Returns a negative errno as
 * lane_deliver() does. */
int lane_deliver_early(struct lane *l, struct item **item, size_t n);
/* Sends one mail of on_failure, which lists n events and counts more. Without the lock. */
int lane_mail(struct lane *l, struct item **item, size_t n, uint64_t more,
              const struct cause *cause);
/* With the lock. Returns false if the runner is stopped. */
bool lane_rest_until(struct lane *l, uint64_t until_ns);
/* After a pause, stops the runner, so that it begins again at its place. With the lock. */
void lane_begin_again(struct lane *l, const char *why);
/* Returns the time at which n events may be sent, and books it. */
uint64_t lane_pace(uint64_t *next_ns, uint32_t rate, size_t n, uint64_t now_ns);
bool item_is_sampled(const struct item *it, uint32_t one_of);
/* Returns a step without places, or NULL without memory. */
struct step *step_make(const struct runner *r, const struct ending *end,
                       sluice_v1_RuleStep_Outcome outcome, bool redriven);
/* Hands the steps and counts of a delivery to the runner. With the lock. */
void lane_settle(struct lane *l);
/* The same, and frees the finished events of the queue. */
void lane_remove_finished(struct lane *l);

/* overtake.c. Delivers other events while this one waits until that time for its next attempt. May
 * return earlier. Frees the finished events. Without the lock. Returns 0 or a negative errno. */
int overtake(struct lane *l, const struct item *suspect, uint64_t until_ns);
/* With the lock: may the target get an attempt beyond those of `retry`? */
bool overtake_is_worth_trying(const struct runner *r, enum target_role role);
/* With the lock: has the target taken other events since it first failed this one? */
bool overtake_blames(const struct runner *r, const struct item *it);

/* redrive.c. The thread of runner.redrive.lane. */
void redrive_main(void *lane);

/* digest.c. Takes copies of events that are given up, for the next mail of on_failure. Returns
 * false if the caller is to mail them now. Without the lock. */
bool digest_take(struct runner *r, struct item *const *item, size_t n, const struct cause *cause);
/* The thread of runner.digest.lane. */
void digest_main(void *lane);

/* executions.c. These three need no lock. executions_close() is safe on NULL. */
int executions_open(struct runner *r);
void executions_close(struct executions *all);
void execution_free(struct execution *x);
/* Takes the item, unless it returns false for want of memory. executions_tend() is due then. */
bool executions_give(struct runner *r, struct item *it);
/* Starts or wakes the executor, if it has something to take. */
void executions_tend(struct runner *r);
/* Frees one that has been dealt with, and its item. */
void executions_finish(struct runner *r, struct execution *x);
void executions_tell_place(const struct runner *r, uint64_t scanned, sluice_v1_RuleProgress *ret);
/* Has the items' executions run, and waits for their results. The lock is free meanwhile. Returns
 * 0, -ECANCELED or -ENOMEM. */
int executions_redrive(struct runner *r, struct item **item, size_t n);

/* executor.c. The thread of runner.executor. */
void executor_main(void *lane);

#endif
