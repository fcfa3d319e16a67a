/*
 * apply_private.h - struct store, for apply.c, apply_threads.c and settings_ahead.c.
 */
#ifndef SLUICE_STORE_STATE_APPLY_PRIVATE_H
#define SLUICE_STORE_STATE_APPLY_PRIVATE_H

#include "base/thread/thread.h"
#include "store/state/apply.h"
#include "store/dedupe/archived.h"
#include "store/state/settings_ahead.h"

struct store {
    struct store_config config;
    struct dedupe *dedupe;
    uint8_t hash_key[HASH_KEY_BYTES];
    bool have_hash_key;
    struct settings settings;
    struct settings_ahead ahead;
    uint64_t applied_index;
    struct expiry_now expiry;
    struct withdrawn *lists; /* all that expiry.withdrawn has pointed to, the newest first */
    bool settings_told;      /* since the index was closed; the workers start with the defaults */
    bool has_had_schemas;    /* when it was opened or closed */
    uint64_t log_first;      /* the log's beginning, as the checkpoint has it; 0: not known */
    uint64_t lost;           /* the same for sluice.v1.Begins.lost */
    uint64_t log_end; /* when the index was opened: up to there, the settings are at least as new */
    sluice_v1_Setting history[STORE_HISTORY_MAX];
    size_t history_n;
    struct positions positions;
    struct cluster_rules *rules;
    struct cluster_gaps *gaps;
    struct cluster_loads *loads;
    uint64_t loaded_index; /* settings, positions and rules up to here came with the checkpoint */
    struct dedupe_place first[BLOCK_EVENTS_MAX];
    uint64_t content[BLOCK_EVENTS_MAX]; /* of the entry content_index */
    uint64_t content_index;
    _Atomic uint64_t late_before_ns;
    struct wake wake, look_up_wake;
    struct thread thread, look_up_thread;
    _Atomic uint64_t base_index; /* the node has no entries up to here */
    uint64_t packed_index;       /* as cluster_app.packed() was told */
    uint64_t closes;             /* of the index; under the lock */
    uint64_t event_ns_max;       /* as in a checkpoint */
    struct archived *archived;   /* the look-up thread's; NULL: it was not needed yet */
    /* Kept from one `get` to the next. A second one at the same time makes its own. */
    struct archived *_Atomic spare;
    atomic_bool opened;
    /* Every thread but the cluster thread takes the read lock to use the index. Opening and closing
     * it takes the write lock. */
    pthread_rwlock_t lock;
};

#endif
