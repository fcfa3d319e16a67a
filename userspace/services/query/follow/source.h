/*
 * source.h - the committed records of a log, as all readers get them.
 *
 * query/follow/committed.h is the source of a running node, and query/engine/log_order.c has one
 * that reads with the help of the indexes.
 *
 * Thread:  one at a time, except where a function says otherwise.
 */
#ifndef SLUICE_STORE_FOLLOW_SOURCE_H
#define SLUICE_STORE_FOLLOW_SOURCE_H

#include <stdint.h>

#include "cluster/snapshot/epoch_end.h"
#include "cluster/log/log.h"
#include "cluster/disk/tiers.h"
#include "proto/wire.pb.h"
#include "store/event_out.h"
#include "store/expiry.h"
#include "query/index/scores.h"

/* A pack's stub gives these facts about each of its records. */
struct record_outline {
    uint64_t time_ns_min, time_ns_max;
    uint64_t later_term; /* of this record, or of one soon after it */
    bool may_have_events;
};

/* Both fields are 0 for a name that has no position. */
struct stored_position {
    uint64_t index;
    uint64_t moved_ns; /* the time of the record that last moved the name */
};

struct record_source {
    void *arg;
    /* The payload is valid until the next call. Returns 0, -EAGAIN if the record is not committed
     * yet, -ENOENT if it is older than the log, or an error of the disk or of tiers.h. */
    int (*get)(void *arg, uint64_t index, struct log_record *ret, const void **ret_payload);
    /* Finds the first record that the log accepted at that time or later. */
    int (*since)(void *arg, uint64_t time_ns, uint64_t *ret_index);
    /* Tells which events of the records are still there for readers. */
    void (*expiry)(void *arg, struct expiry *ret);
    /* The first record; 0: the node has no log, while it waits or is fenced. This call may wait for
     * another thread. */
    uint64_t (*first)(void *arg);
    uint64_t (*last)(void *arg); /* any thread */
    /* The number changes when committed records may have been removed. Any thread. */
    uint64_t (*history)(void *arg);
    /* Opens the risk scores for a reader that begins at this record. */
    int (*risk)(void *arg, uint64_t index, struct risk_lookup **ret);
    /* Names the users' own types on this thread, for patterns. */
    const char *(*(*type_names)(void *arg))(unsigned type);

    /* The source of a running node has the following; otherwise they are NULL. */
    /* The node's epoch, which its committed records may not show yet. May wait for a thread. */
    uint64_t (*epoch)(void *arg);
    /* As cluster_inherited_index(), cluster_receipted_index() and cluster_wait_receipted(). Any
     * thread. */
    uint64_t (*inherited)(void *arg);
    uint64_t (*receipted)(void *arg);
    int (*wait_receipted)(void *arg, uint64_t index, uint64_t timeout_ns);
    const uint8_t *(*log_id)(void *arg); /* as cluster_log_id(); any thread */
    /* As freshness_of_cluster(). Never waits; any thread. */
    sluice_v1_Freshness (*freshness)(void *arg, uint64_t now_ns);
    bool (*knows_types)(void *arg); /* as cluster_knows_types(), now. NULL: it does */
    uint64_t (*safe)(void *arg);    /* as freshness_safe_index() */
    /* Retention has given up the records below this one. Never waits; any thread. */
    uint64_t (*kept)(void *arg);
    /* Finds the event (source, id), without its epoch. Returns 0, -ENOENT, or another negative
     * errno. -EINPROGRESS: packs must be searched. Any thread. */
    int (*find)(void *arg, const char *source, const void *id, size_t id_bytes,
                struct ingestion_id *ret);
    /* The same with packs and the archive, so it may wait for the bucket. */
    int (*find_archived)(void *arg, const char *source, const void *id, size_t id_bytes,
                         struct ingestion_id *ret);
    /* The records up to this one are not on the node. Never waits; any thread. */
    uint64_t (*archived)(void *arg);
    /* As epoch_end_find(), which also knows the records in front of the first one. */
    int (*epoch_end)(void *arg, uint64_t epoch, uint64_t later, struct epoch_end *ret);
    /* Never needs the bucket. Returns 0, or a negative errno if the record is in no pack. */
    int (*outline)(void *arg, uint64_t index, struct record_outline *ret);
    /* As orphan_first_cut(). */
    int (*first_cut)(void *arg, uint64_t epoch, const struct log_record *of, uint64_t *ret_index);
    /* A named subscription's stored position. May wait for another thread. */
    int (*named)(void *arg, const char *name, uint32_t share, struct stored_position *ret);
    /* Closes the files that retention removes. To be called at least every LOG_READER_REST_MS. */
    void (*rest)(void *arg);

    /* A source whose thread serves several readers has these two; otherwise they are NULL. */
    /* As get(), but -EINPROGRESS while the record is fetched from the archive. The caller may ask
     * again in each of its turns. */
    int (*try_get)(void *arg, uint64_t index, struct log_record *ret, const void **ret_payload);
    /* The epoch of an archived record, if that is known without the archive; else 0. */
    uint64_t (*archived_epoch)(void *arg, uint64_t index);

    /* A source with indexes has these two; otherwise they are NULL. */
    /* Moves *index past the records in which the reader wants nothing. 0 or a negative errno. */
    int (*skip)(void *arg, uint64_t *index);
    /* Adds its stored risk score to an event of the record that was read last. */
    int (*add_score)(void *arg, struct event_out *event);
};

/* A source without a running node has no cluster to lag behind. */
static inline sluice_v1_Freshness record_source_freshness(const struct record_source *log,
                                                          uint64_t now_ns)
{
    return log->freshness != NULL ? log->freshness(log->arg, now_ns) : (sluice_v1_Freshness){ 0 };
}

#endif
