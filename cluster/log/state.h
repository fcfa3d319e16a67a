/*
 * state.h - the contents of the two-slot file `state` beside the segments: term, vote, identity,
 * and the promised epoch.
 *
 * If a cluster has begun with the log of another one (copy.h), it also has the id with which that
 * log began. The hash chain, and all data derived from the log, keep that id for ever.
 */
#ifndef SLUICE_CLUSTER_STATE_H
#define SLUICE_CLUSTER_STATE_H

#include <stdint.h>
#include <string.h>

#define STATE_NAME  "state"
#define STATE_MAGIC 0x54534c53u /* "SLST" */

/* The first epoch of a region. */
#define STATE_FIRST_TERM(epoch) (((uint64_t)(epoch) << CLUSTER_EPOCH_SHIFT) | 1)

struct node_state {
    uint64_t term;
    uint64_t voted_for; /* node id, 0: nobody */
    uint8_t cluster_id[16];
    uint8_t directory_id[16];
    uint16_t node;
    uint8_t region;
    uint8_t bootstrapped; /* entry 1 is durable, so from now on an empty log is a lost one */
    uint8_t copied; /* the log is a copy without a started node, so it belongs to no cluster */
    uint8_t zero[3];
    uint64_t promised;  /* an epoch: above the term's, the node waits to be brought into it */
    uint64_t attempt;   /* the failover it was promised to; 0: none, the node rejoins */
    uint8_t log_id[16]; /* zeros: the cluster's id */
};
static_assert(sizeof(struct node_state) == 88, "stored");
#define STATE_BYTES_PLAIN  72u /* the size without log_id, if that has only zeros */
#define STATE_BYTES_BEFORE 56u /* in builds without promises: the fields up to there */

static inline bool state_has_log_id(const struct node_state *s)
{
    static const uint8_t none[sizeof s->log_id];

    return memcmp(s->log_id, none, sizeof none) != 0;
}

/* The id with which the log began. */
static inline const uint8_t *state_log_id(const struct node_state *s)
{
    return state_has_log_id(s) ? s->log_id : s->cluster_id;
}

#endif
