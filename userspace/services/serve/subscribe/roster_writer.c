/*
 * roster_writer.c - see roster_writer.h.
 */
#include "serve/subscribe/roster_writer.h"

#include <errno.h>
#include <string.h>
#include <sys/param.h>

#include "base/thread/thread.h"
#include "cluster/freshness.h"
#include "net/heartbeat.h"

#define ROUND_NS    (100 * NS_PER_MS)
#define WAIT_NS_MAX (POSITIONS_HOLD_NS / 2) /* slower entries cannot keep a hold alive */

struct roster_writer {
    struct holds_config config;
    struct thread thread;
    struct roster *roster;
    struct roster_round round;
    struct positions positions;
    uint64_t entry_ns; /* the time that the last entry took or was awaited; 0: it was refused */
};

/* Runs on the cluster thread. */
static void copy_positions(void *arg)
{
    struct roster_writer *w = arg;
    const struct positions *from = store_positions(w->config.store);

    w->positions.n = from->n;
    memcpy(w->positions.at, from->at, from->n * sizeof from->at[0]);
}

static uint64_t epoch_of(const struct roster_writer *w)
{
    return freshness_of_cluster(w->config.cluster, clock_monotonic_ns()).epoch;
}

static void report_failure(struct roster_writer *w, int e, const char *sentence)
{
    const sluice_v1_Freshness node = freshness_of_cluster(w->config.cluster, clock_monotonic_ns());
    struct roster_failure why = { .sentence = sentence,
                                  .is_stale = heartbeat_is_stale(&node),
                                  .is_full = e == -ENOSPC };

    roster_failed(w->roster, &w->round, &why);
}

/* Returns how long to wait for an entry. A short wait finds a new leader soon, but on slow disks it
 * would confirm no entry, and all groups would stop. */
static uint64_t wait_ns(struct roster_writer *w)
{
    if (thread_stops(&w->thread))
        return HOLDS_WAIT_NS;
    return MIN(MAX(3 * w->entry_ns, HOLDS_WAIT_NS), WAIT_NS_MAX);
}

/* Returns whether the round's entry is applied on this node. */
static bool write_entry(struct roster_writer *w)
{
    struct cluster *c = w->config.cluster;
    struct roster_round *round = &w->round;
    char sentence[HOLDS_SENTENCE_BYTES] = "";
    int e = holds_write(c, round->epoch, round->change, &round->n, wait_ns(w), sentence,
                        sizeof sentence);

    w->entry_ns = e == 0 || e == -ETIMEDOUT ? clock_monotonic_ns() - round->now_ns : 0;
    e = e ?: cluster_call(c, copy_positions, w);
    if (e == 0 && epoch_of(w) != round->epoch)
        e = -ESTALE;
    if (e == 0)
        roster_written(w->roster, round);
    else
        report_failure(w, e, sentence[0] != '\0' ? sentence : strerror(-e));
    return e == 0;
}

/* Returns whether the round has written an entry. */
static bool run_round(struct roster_writer *w)
{
    struct roster_round *round = &w->round;
    bool has_written;

    round->now_ns = clock_monotonic_ns();
    round->unix_ns = clock_unix_ns();
    const sluice_v1_Freshness node = freshness_of_cluster(w->config.cluster, round->now_ns);

    round->epoch = node.epoch;
    round->is_behind = node.lag_ms >= HEARTBEAT_CURRENT_MS;
    if (cluster_call(w->config.cluster, copy_positions, w) < 0)
        return false;
    roster_prepare(w->roster, round);
    has_written = round->n > 0 && write_entry(w);
    if (round->has_news)
        w->config.decided(w->config.arg);
    return has_written;
}

/* Returns false if the thread is to end. */
static bool wait_for_members(struct roster_writer *w)
{
    pthread_mutex_lock(&w->thread.lock);
    while (!thread_stops(&w->thread) && roster_is_empty(w->roster))
        pthread_cond_wait(&w->thread.changed, &w->thread.lock);
    pthread_mutex_unlock(&w->thread.lock);
    return !thread_stops(&w->thread);
}

static void writer_main(void *arg)
{
    struct roster_writer *w = arg;
    bool has_written = true;

    while (wait_for_members(w)) {
        (void)run_round(w);
        (void)thread_sleep_until(&w->thread, w->round.now_ns + ROUND_NS);
    }
    while (has_written && !roster_is_empty(w->roster))
        has_written = run_round(w);
}

static void on_added(void *arg)
{
    struct roster_writer *w = arg;

    pthread_mutex_lock(&w->thread.lock);
    pthread_cond_signal(&w->thread.changed);
    pthread_mutex_unlock(&w->thread.lock);
}

int roster_writer_start(struct roster_writer **ret, struct roster **ret_roster,
                        const struct holds_config *config)
{
    struct roster_writer *w = calloc(1, sizeof *w);
    int e;

    if (w == NULL)
        return -ENOMEM;
    w->config = *config;
    w->round.positions = &w->positions;
    w->roster = roster_new(on_added, w);
    e = w->roster != NULL ? thread_start(&w->thread, "sluice-groups", writer_main, w) : -ENOMEM;
    if (e < 0) {
        roster_writer_stop(w);
        return e;
    }
    *ret = w;
    *ret_roster = w->roster;
    return 0;
}

void roster_writer_stop(struct roster_writer *w)
{
    if (w == NULL)
        return;
    thread_stop(&w->thread, NULL);
    roster_free(w->roster);
    free(w);
}
