/*
 * heartbeat.h - the limits by which readers judge a node. design/subscriptions.md says why, and
 * the Python package repeats these rules.
 */
#ifndef SLUICE_NET_HEARTBEAT_H
#define SLUICE_NET_HEARTBEAT_H

#include "base/clock.h"
#include "proto/wire.pb.h"

#define HEARTBEAT_MS_MIN     1000u
#define HEARTBEAT_MS         3000u  /* the interval that our readers ask for */
#define HEARTBEAT_SILENCE_MS 10000u /* a reader leaves a node that is silent for so long */
#define HEARTBEAT_STALE_MS   15000u /* a node with this lag is stale */
#define HEARTBEAT_CURRENT_MS 5000u  /* a node with less lag is current */

static_assert(HEARTBEAT_CURRENT_MS < HEARTBEAT_STALE_MS, "readers do not move back and forth");

/* Returns the interval that a node grants for a request; 0: no heartbeats. */
static inline uint64_t heartbeat_interval_ns(uint32_t asked_ms)
{
    return (asked_ms == 0 || asked_ms > HEARTBEAT_MS_MIN ? asked_ms : HEARTBEAT_MS_MIN) * NS_PER_MS;
}

static inline bool heartbeat_is_stale(const sluice_v1_Freshness *node)
{
    return node->lag_ms >= HEARTBEAT_STALE_MS;
}

/* Should the node's readers look for a better one? A region that was cut off during a failover
 * keeps its own leader, so its nodes report no lag. */
static inline bool heartbeat_is_suspect(const sluice_v1_Freshness *node)
{
    return heartbeat_is_stale(node) || node->region_silent_ms >= HEARTBEAT_STALE_MS;
}

/* Should a reader move from its own node to the other one? */
static inline bool heartbeat_is_better(const sluice_v1_Freshness *other,
                                       const sluice_v1_Freshness *own)
{
    return other->lag_ms < HEARTBEAT_CURRENT_MS &&
           (other->epoch > own->epoch || (other->epoch == own->epoch && heartbeat_is_stale(own)));
}

#endif
