/*
 * spill_config.h - what the spill job (spill.h) and its replay (replay.h) know about their node.
 */
#ifndef SLUICE_INGEST_SPILL_SPILL_CONFIG_H
#define SLUICE_INGEST_SPILL_SPILL_CONFIG_H

#include "cluster/cluster.h"

#define SPILL_IN_FLIGHT  3u    /* blocks with the cluster; the link's rings must hold them */
#define SPILL_LAG_MS_MAX 3000u /* a node with more lag may have missed a pause */

/* The job's questions to its node. */
struct spill_node {
    void *arg;
    bool (*may_write)(void *arg); /* is the upgrade finished? Also called by the workers */
    bool (*is_paused)(void *arg);
    bool (*has_two_regions)(void *arg);
    const uint8_t *(*hash_key)(void *arg); /* NULL: the node takes no events yet */
    uint64_t (*spare_bytes)(void *arg);    /* free disk space beyond the log's reserve */
    bool (*shows_restart)(void *arg, const struct block_range *r); /* gaps_shows_restart() */
    void (*save_ledger)(void *arg); /* durably, with what spill_settle() gives it */
    void (*on_ranges)(void *arg);   /* spill_take_range() has something */
};

struct spill_config {
    const char *path; /* copied; the directory exists only while events wait */
    unsigned workers;
    uint16_t node_id; /* replayed events name this node and region, also those of a moved spill */
    uint8_t region;
    uint64_t bytes_max;        /* 0: nothing is written, but an existing spill is replayed */
    uint64_t segment_bytes;    /* 0: chosen from bytes_max */
    uint64_t events_per_s;     /* of the replay; above 0 */
    struct cluster_link *link; /* the job's own, which it polls while blocks are in flight */
    struct spill_node node;
};

enum spill_wait {
    SPILL_WAIT_NONE,
    SPILL_WAIT_LEADER, /* the node has no leader, or is catching up */
    SPILL_WAIT_PAUSE,
    SPILL_WAIT_REFUSED, /* the cluster has refused the last block, or does not answer */
    SPILL_WAIT_ARCHIVE, /* only events remain that the leader could not check */
};

#endif
