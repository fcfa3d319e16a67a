/*
 * holds.h - named subscriptions that this node's readers hold: asks the cluster for them, renews
 * them, and reports the positions of their programs.
 *
 * All of that goes through the log (store/state/positions.h), so a name can be held at one node
 * only. The changes of all readers are collected in one entry, at most once a second; while they
 * are idle, every ten seconds. If the node dies before that, some events are given again.
 *
 * Thread:  hold_x() any, one at a time for each hold; one thread of its own waits for the leader.
 * Memory:  1 KiB for each hold.
 * Errors:  a hold is refused with an ErrorCode and a sentence.
 */
#ifndef SLUICE_SERVE_SUBSCRIBE_HOLDS_H
#define SLUICE_SERVE_SUBSCRIBE_HOLDS_H

#include "base/clock.h"
#include "cluster/cluster.h"
#include "proto/wire.pb.h"
#include "serve/subscribe/subscription.h"
#include "store/state/apply.h"

struct holds;
struct hold;

/* "NAME is in use: ADDRESS reads it since TIME". */
#define HOLDS_SENTENCE_BYTES 200u
#define HOLDS_WAIT_NS        (2 * NS_PER_S) /* usually enough for holds_write() */
void holds_say_in_use(const sluice_v1_NamedPosition *at, char ret[HOLDS_SENTENCE_BYTES]);

struct holds_config {
    struct cluster *cluster;
    const struct store *store;
    void (*decided)(void *arg); /* called on the thread of holds when a request was decided */
    void *arg;
};

/* Starts the thread. Copies config. 0 or a negative errno. */
int holds_open(struct holds **ret, const struct holds_config *config);
/* Gives released names back, if the leader answers within two seconds, and ends the thread. The
 * caller has released all holds. Safe on NULL. */
void holds_close(struct holds *h);

/* Asks the leader of this epoch for an entry with as many of the *n changes as fit, and waits until
 * this node has applied it, at most wait_ns for each step. Returns 0, or a negative errno and
 * a sentence that may be empty. */
[[nodiscard]] int holds_write(struct cluster *c, uint64_t epoch,
                              const sluice_v1_PositionChange *change, size_t *n, uint64_t wait_ns,
                              char *ret_sentence, size_t bytes);

/* Asks for the name and share of a Subscribe, for the program at this address. begin: the place
 * where a new subscription of that name begins. history: of the log that has this place. Returns
 * NULL without memory. */
struct hold *hold_ask(struct holds *h, const sluice_v1_Subscribe *request, const char *address,
                      const struct ingestion_id *begin, uint64_t history);

enum hold_state {
    HOLD_ASKED,
    HOLD_HELD,
    HOLD_REFUSED, /* refused, or lost to another program since */
};
/* HELD: gives the state of the name. REFUSED: gives the reason. */
enum hold_state hold_look(struct hold *hold, struct subscription_name *ret_name,
                          sluice_v1_Error *ret_error);
/* A cheap check: is the hold HELD, as far as this node knows? */
enum hold_state hold_state(const struct hold *hold);

/* Reports that the program has dealt with all events up to there. */
void hold_move(struct hold *hold, const struct ingestion_id *at, uint64_t history);
/* Reports that the program knows what the log of this epoch has lost. 0 reports nothing. */
void hold_note_told(struct hold *hold, uint64_t epoch);
/* Reports that the program has gone. The caller must not use the hold any more. Safe on NULL. */
void hold_release(struct hold *hold);

#endif
