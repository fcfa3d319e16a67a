/*
 * apply.h - the state that stands on the log: which events it holds, the settings, the
 * positions of named subscriptions, the rules, and the gaps.
 *
 * The functions that store_app() names run on the cluster thread (cluster.h, struct cluster_app):
 * admit decides about a block before it enters the log, apply takes what is committed. Two threads
 * of its own work on the files of the dedupe index, so that no disk holds up a receipt: one writes
 * and merges them (sluice-store), one looks up events in them that are not in memory
 * (sluice-lookup).
 *
 * Thread:  store_settings(), store_positions() and others without a lock on the cluster thread
 *          (cluster_call()).
 * Memory:  as dedupe.h, and the last STORE_HISTORY_MAX changes of settings.
 * Limits:  merging takes STORE_SHARE_PERCENT of the time of one processor and of the disk
 *          (share.h), or more if it is behind or no events come.
 */
#ifndef SLUICE_STORE_STATE_APPLY_H
#define SLUICE_STORE_STATE_APPLY_H

#include "cluster/cluster.h"
#include "config/settings/settings.h"
#include "proto/entry.pb.h"
#include "store/dedupe/dedupe.h"
#include "store/gaps/feed_producers.h"
#include "store/state/positions.h"
#include "store/expiry.h"
#include "store/rules/rules.h"

#define STORE_HISTORY_MAX 32u /* = max_count of Checkpoint.history */

struct store;

struct store_config {
    const char *dir;     /* of the dedupe index */
    const char *log_dir; /* for archived keys and the latest settings; NULL: there is none */
    bool expects_copies; /* other nodes may receive the same events */
    uint64_t dedupe_memory_bytes_max;
    /* 0: as many as the memory allows. Tests set less to get more and smaller runs. */
    uint64_t dedupe_table_keys_max, dedupe_run_keys_max, dedupe_filter_bytes_max;
    bool dedupe_merges_at_once;            /* and this, to get more merges */
    struct feed_producers *feed_producers; /* is kept up to date; may be NULL */
    /* On the cluster thread, after each change and once at start; borrows. */
    void (*on_settings)(void *arg, const struct settings *settings);
    /* On the cluster thread, when store_rules() may have changed. May be NULL. */
    void (*on_rules)(void *arg);
    /* looked_up() may have a block to return, so the cluster thread has to be woken. May be
     * NULL. */
    void (*looked_up)(void *arg);
    /* A look-up could not read this record of a local pack. May be NULL. */
    void (*damaged)(void *arg, uint64_t index);
    /* Stands in for store/dedupe/archived.h where the log has no directory. May be NULL. */
    int (*find_archived)(void *arg, const struct dedupe_question *q, struct entry *ret);
    /* A thread of the store met an error that ends the node. */
    void (*failed)(void *arg, const char *sentence);
    void *arg;
};

/* Returns 0 or -ENOMEM. Starts nothing: the index is opened when the cluster says which log it is.
 */
int store_init(struct store **ret, const struct store_config *config);

/* Fills in admit, apply and the others but for failed(). */
void store_app(struct store *s, struct cluster_app *ret);

/* After cluster_start(): starts the threads, which work once the cluster's start is over (a node
 * may wait for its cluster). Returns 0 or a negative errno. */
int store_start(struct store *s);

/* One step of the work of each thread, for callers without these threads. As dedupe_do_work() and
 * dedupe_look_up(). */
int store_do_work(struct store *s);
int store_look_up(struct store *s);

/* Ends the threads: after cluster_halt(), which needs them, and before cluster_stop() if
 * looked_up() wakes the cluster. Safe on NULL, and twice. */
void store_stop(struct store *s);

/* After cluster_stop(). Safe on NULL. */
void store_fini(struct store *s);

/* Which events readers see at this moment. Any thread. */
void store_expiry(const struct store *s, struct expiry *ret);

const struct settings *store_settings(const struct store *s);
/* The last STORE_HISTORY_MAX changes in the order of the log; those before them are found in the
 * log, by Setting.previous of the first. */
const sluice_v1_Setting *store_history(const struct store *s, size_t *ret_n);

const struct positions *store_positions(const struct store *s);
const struct cluster_rules *store_rules(const struct store *s);
const struct cluster_gaps *store_gaps(const struct store *s);
const struct cluster_loads *store_loads(const struct store *s);

/* Finds an event by source and id: store_find_recent() in memory, on the cluster thread; then
 * store_find() in the files, on any other thread. If there are several such events, the one with
 * the earliest timestamp counts, but an archived one only if the node has none. store_find()
 * returns 1 and f->place, 0 when no such event was accepted, or a negative errno. -EINPROGRESS:
 * packs or the archive have to be searched. Then store_find_archived() returns the same, on a
 * thread that may wait for the bucket. */
struct store_find {
    struct key128 key;
    bool found;
    uint64_t timestamp_ns;
    struct dedupe_place place;
    struct dedupe_question archive;
};
void store_find_recent(struct store *s, const void *source, size_t source_bytes, const void *id,
                       size_t id_bytes, struct store_find *f);
int store_find(struct store *s, struct store_find *f);
int store_find_archived(struct store *s, struct store_find *f);

/* The entries up to this index are archived or removed. Any thread. */
uint64_t store_base_index(const struct store *s);

/* Any thread. All zero before the cluster's start is over. */
void store_stats(struct store *s, struct dedupe_stats *ret);

#endif
