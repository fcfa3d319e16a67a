/*
 * runner.h - one rule at work: the events that wait for it, and the results of its deliveries.
 *
 * A rule has as many lanes as its concurrency. The events of a symbol always take the same lane,
 * and a lane makes one delivery at a time, so they stay in order. A lane has a thread while it has
 * events. If the target is a flow, the events go to executor.c first, and the lanes get only those
 * whose executions have ended.
 *
 * Rules must leave threads and descriptors for the log. So a lane's thread needs a seat for each of
 * the rule's targets. A rule's first thread may take any free seats, but further ones only start
 * while three quarters of all seats stay free. Idle lanes give up their seats for lanes that wait.
 *
 * Thread:  the scanner gives events, and the bus thread calls the rest. The lanes share the lock.
 * Memory:  RUNNER_QUEUE_BYTES and the events of one record; RUNNER_STEPS_MAX steps, and those of
 *          one delivery for each lane. A rule with more waits, and the log keeps its events.
 */
#ifndef SLUICE_DELIVER_RUNNER_H
#define SLUICE_DELIVER_RUNNER_H

#include "deliver/bus.h"
#include "deliver/definition.h"
#include "deliver/rule_event.h"

#define RUNNER_QUEUE_BYTES  (1u << 20)
#define RUNNER_STEPS_MAX    256u
#define RUNNER_REDRIVE_ROWS 16u /* that are redriven at a time */

#define RUNNER_SEATS_MAX  4096u
#define RUNNER_SEAT_FILES 16u /* of RLIMIT_NOFILE for each seat, which uses about a quarter */

struct seats {
    uint32_t max;
    _Atomic uint32_t taken;
    _Atomic uint64_t
        wanted_ns; /* monotonic: until then, a rule without any thread waits for some */
};

/* The things that all runners of a node share. */
struct runner_host {
    const struct bus_config *config;
    struct target_host targets;
    struct wake *scanner; /* is woken when a queue has room again */
    struct seats *seats;
    struct connection_budget *connections; /* of flows */
};

struct step {
    struct step *next;
    sluice_v1_RuleStep message;
    struct history_frame *history; /* of an execution; may be NULL */
};

void steps_free(struct step *first);

/* All that has happened since the last report. */
struct report {
    sluice_v1_RuleProgress progress;                    /* place 0: it stays where it was */
    struct step *steps;                                 /* the taker frees them */
    sluice_v1_RuleLetters letters[RUNNER_REDRIVE_ROWS]; /* the results of a redrive */
    unsigned letters_n;
};

struct runner;

/* The rule begins at its place. If the definition cannot be read, or this node runs no rules or
 * lacks a function of its flow, the runner only reports this. Returns 0 or -ENOMEM. */
int runner_open(struct runner **ret, const struct runner_host *host,
                const sluice_v1_RuleState *rule, const char *definition);
/* An earlier runner may have sent the events up to this index, and got no answer. Before the
 * scanner gives it any. */
void runner_inherit(struct runner *r, uint64_t index);
/* If the rule was failing under the last leader, it is so until an attempt succeeds. Before the
 * scanner gives it any event. */
void runner_keep_failing(struct runner *r);
/* Ends its deliveries soon, without waiting for that. */
void runner_stop(struct runner *r);
/* Has it been stopped, or has it stopped itself to begin again at its place; and have its threads
 * ended? */
bool runner_has_ended(struct runner *r);
/* Stops it, and waits for its threads. */
void runner_join(struct runner *r);
void runner_close(struct runner *r); /* safe on NULL */

/* NULL: it delivers nothing. */
const struct rule_definition *runner_definition(const struct runner *r);
/* The rule as it was when the runner was opened. */
const sluice_v1_RuleState *runner_rule(const struct runner *r);

/* Takes the report. If that would have more dead letters than there is room for, they stay with the
 * runner, and so does its place. */
void runner_report(struct runner *r, uint32_t letter_room, struct report *ret);
/* Starts the threads that its lanes lack. Returns true if the next report should be taken now,
 * rather than after a second. */
bool runner_tend(struct runner *r);
/* Has it nothing to do, and will its next report be the last, until it gets events or letters? */
bool runner_is_idle(struct runner *r);
/* Counts that it has lost events to retention. The next error replaces a complaint, but not
 * this. */
void runner_skipped(struct runner *r);
/* So many matching events were loaded as history, and are not given. */
void runner_passed_backfill(struct runner *r, uint32_t events);
/* Says in the reports why it does not get on, or has lost events. A sentence about a fault of this
 * node begins with "the leader", and does not count for the next one. */
void runner_complain(struct runner *r, bool failing, const char *format, ...)
    __attribute__((format(printf, 3, 4)));

/* Begins to redrive the letters of these n rows, at most RUNNER_REDRIVE_ROWS, unless there are
 * others whose results no report has had yet. */
void runner_redrive(struct runner *r, const sluice_v1_RuleLetterRow *row, unsigned n,
                    uint32_t rate);
/* Is it still to redrive a letter that has been dropped meanwhile? */
bool runner_redrives_dropped(struct runner *r, const struct cluster_rules *rules);

/* --- for the scanner -------------------------------------------------------------------------- */

/* Does it take the events of another record? */
bool runner_has_room(const struct runner *r);
/* Gives the events of one record, between runner_give_begin() and runner_give_end(). Returns false
 * without memory. */
void runner_give_begin(struct runner *r);
bool runner_give(struct runner *r, const struct event_out *event, struct key128 key,
                 uint32_t symbol_hash);
void runner_give_end(struct runner *r);
/* It has got all its events before this place. The next record that it needs is of that time, or
 * later; 0: it has seen the whole log. */
void runner_scanned(struct runner *r, uint64_t place, uint64_t time_ns);
/* The place at which the scanner continues for it. */
uint64_t runner_next(const struct runner *r);

#endif
