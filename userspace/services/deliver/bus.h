/*
 * bus.h - runs the cluster's rules and alarms while this node leads.
 *
 *   file        thread           gets                        gives
 *   ----------  ---------------  --------------------------  --------------------------------------
 *   bus.c       sluice-rules     the replicated rules        a runner for each one that is enabled
 *   scanner.c   sluice-match     committed records           events, to the runners that want them
 *   runner.c    any of these     events                      queues by symbol: lanes
 *   lane.c      sluice-deliver   a lane's events             attempts at targets; steps
 *   overtake.c  sluice-deliver   events behind a bad one     early attempts
 *   executor.c  sluice-flow      the events of a flow        calls; ended executions, to the lanes
 *   redrive.c   sluice-deliver   dead letters                the same
 *   digest.c    sluice-deliver   events that are given up    one mail of on_failure for many
 *   append.c    sluice-deliver   events of the target `log`  blocks for the cluster
 *   watcher.c   sluice-alarms    figures of all nodes        the results of periods
 *   recorder.c  sluice-rules     places, steps, results      entries of the log
 *
 * Before each report, lost_letters.c closes the dead letters whose events retention has removed.
 *
 * A rule's place is written only behind the steps of all events before it. So the next leader,
 * which begins there, misses no event and no dead letter. It repeats the deliveries of about a
 * second.
 *
 * Memory:  for each rule, RUNNER_QUEUE_BYTES and one record's events; a thread for each busy lane.
 * Limits:  the lanes of all rules share their threads and descriptors by seats (runner.h).
 */
#ifndef SLUICE_DELIVER_BUS_H
#define SLUICE_DELIVER_BUS_H

#include "cluster/cluster.h"
#include "config/config.h"
#include "store/state/apply.h"

#define BUS_NICE 5 /* of the threads that match and deliver, so that producers go first */

/* Wakes the bus thread. It is there before the store, which sets `changed` with each change of the
 * rules. */
struct bus_signal {
    struct wake wake;
    _Atomic bool changed;
    _Atomic bool called; /* since its turn began */
};

/* Gives the bus thread another turn, also if it is in the middle of one. */
static inline void bus_call(struct bus_signal *signal)
{
    atomic_store(&signal->called, true);
    wake_up(&signal->wake);
}

struct bus_config {
    struct cluster *cluster;
    struct store *store;
    const struct config *config;
    const char *log_dir;
    struct cluster_link *link; /* for the events that rules make */
    uint32_t link_number;
    struct bus_signal *signal;
    void *arg;
    /* Any thread. Names the users' own types on that thread. */
    const char *(*(*type_names)(void *arg))(unsigned type);
    /* Any thread. The number of a user's type, or -ENOENT. */
    int (*type_number)(void *arg, const char *name);
    /* Fills in a zeroed message with this node's counts. */
    void (*figures)(void *arg, sluice_v1_RuleFigures *ret);
};

struct bus;

/* Borrows all that config points to. Returns 0 or a negative errno. */
int bus_start(struct bus **ret, const struct bus_config *config);
/* Ends all deliveries, and writes how far they came. Before cluster_interrupt(). Safe on NULL. */
void bus_stop(struct bus *b);
/* After cluster_stop(), which gives back the block that it may still have. Safe on NULL. */
void bus_close(struct bus *b);

/* Copies the rules that this node knows. Any thread but the cluster thread. 0 or -ESHUTDOWN. */
int bus_copy_rules(struct cluster *cluster, const struct store *store, struct cluster_rules *ret);

/* Commits an entry, here or at the leader, and waits until this node has applied it. Returns its
 * index, or a negative errno with a sentence. */
int64_t bus_commit(struct cluster *cluster, const struct rule_entry *entry, uint64_t timeout_ns,
                   char sentence[LOG_ERROR_BYTES]);
/* Waits until this node has applied all that is committed now. Returns as bus_commit(). */
int64_t bus_catch_up(struct cluster *cluster, uint64_t timeout_ns, char sentence[LOG_ERROR_BYTES]);

#endif
