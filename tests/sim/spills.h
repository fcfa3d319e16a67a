/*
 * spills.h - runs in which plain datagrams arrive during an outage. Each node has the real datagram
 * queues of two workers, and the real spill job.
 *
 * spills.c      the outage, the job on each node, and the checks of each event
 * datagrams.c   the workers around the queues
 * spill_disk.c  the faults of the spill's files
 */
#ifndef SLUICE_TESTS_SIM_SPILLS_H
#define SLUICE_TESTS_SIM_SPILLS_H

#include "ingest/spill/spill.h"
#include "tests/sim/sim.h"

#define SPILLS_FIRST_SEED 8000000u
#define SPILLS_SEEDS      1000000u

#define SPILL_RARE_PATHS(X)                                                                        \
    X(REPLAYED, "a spilled event is stored")                                                       \
    X(REPLAYED_AFTER_CRASH, "the same after a crash of its node")                                  \
    X(REPLAYED_AFTER_FAILOVER, "the same in a later epoch")                                        \
    X(REPEATED, "the replay repeats an event")                                                     \
    X(CRASH_IN_REPLAY, "a node crashes during its replay")                                         \
    X(TORN, "a power cut tears a file of the spill")                                               \
    X(NAME_UNDONE, "a power cut undoes a file's creation or removal")                              \
    X(CALL_FAILS, "a disk call of the spill fails")                                                \
    X(CALL_HANGS, "a disk call of the spill hangs")                                                \
    X(FULL, "a spill is full")                                                                     \
    X(AT_STOP, "a worker spills while it stops")                                                   \
    X(QUEUE_SUBMITS, "a queue stores events from memory")                                          \
    X(LATE_QUEUED, "a late event finds no room, and is queued")                                    \
    X(REGION_FAILS, "a datagram arrives while region.unreachable fail applies")                    \
    X(QUEUE_FULL, "a queue is full")

#define SPILL_PATH_NAME(name, text) SPILL_PATH_##name,
enum spill_path { SPILL_RARE_PATHS(SPILL_PATH_NAME) SPILL_PATHS };

static inline bool spills_are_in(uint64_t seed)
{
    return seed >= SPILLS_FIRST_SEED && seed < SPILLS_FIRST_SEED + SPILLS_SEEDS;
}

/* main.c */
void spills_reach(enum spill_path path);

/* spills.c. Only spills_draw() has an effect in other runs. */
void spills_draw(void);
void spills_start(struct sim_node *n);
void spills_stop(struct sim_node *n);  /* before the node is freed */
void spills_close(struct sim_node *n); /* after that */
void spills_step(void);                /* after each step of the simulator */
/* The event in this slot has entered the committed log. */
void spills_check_stored(const struct history *h, const struct block_view *v, uint32_t slot);
bool spills_are_drained(void);
void spills_check_end(void);

/* spills.c, for the two other files. */
enum datagram_state {
    DATAGRAM_NONE, /* the event with this number came from client.c */
    DATAGRAM_IN_MEMORY,
    DATAGRAM_LOST, /* refused, or in memory when its process ended. The log may still have it */
    DATAGRAM_SYNCED,
    DATAGRAM_DECIDED,
};
/* Returns the number of a new event. */
uint32_t spills_receive(const struct sim_node *n, uint64_t unix_ns);
/* Gives an event a later state. An earlier state is ignored. */
void spills_advance(uint32_t number, enum datagram_state state);
/* Has the node crash within this time, unless the faults have ended. */
void spills_crash_soon(struct sim_node *n, uint64_t within_ns);

/* datagrams.c */
void datagrams_open(struct sim_node *n, struct spill *spill);
void datagrams_close(struct sim_node *n);
void datagrams_turn(struct sim_node *n); /* at n->workers_ns */
/* Lets the workers drain, as at a stop. The node's process ends when they are empty. */
void datagrams_drain(struct sim_node *n);
/* Counts the events that the workers have in memory. */
uint64_t datagrams_held(const struct sim_node *n);

/* spill_disk.c */
void spill_disk_draw(void);
const char *spill_disk_path(const struct sim_node *n);
void spill_disk_cut_power(const struct sim_node *n);
bool spill_disk_may_be_torn(const struct sim_node *n); /* by any power cut or failed call so far */

#endif
