/*
 * freshness.c - see freshness.h.
 */
#include "cluster/freshness.h"

#include <assert.h>

#include "base/clock.h"
#include "cluster/core.h"

static uint64_t ms_since(uint64_t then_ns, uint64_t now_ns)
{
    return now_ns > then_ns ? (now_ns - then_ns) / NS_PER_MS : 0;
}

sluice_v1_Freshness freshness_of_link(struct cluster_link *link, uint64_t now_ns)
{
    const struct cluster_common *common = cluster_common(link);
    const uint64_t current_ns = common->current_ns, lost_ns = common->region_lost_ns;

    return (sluice_v1_Freshness){
        .lag_ms = current_ns != 0 ? ms_since(current_ns, now_ns) : UINT64_MAX,
        .epoch = common->region_epoch,
        .region_silent_ms = lost_ns != 0 ? ms_since(lost_ns, now_ns) : 0,
    };
}

sluice_v1_Freshness freshness_of_cluster(const struct cluster *c, uint64_t now_ns)
{
    assert(c->config.links > 0);
    return freshness_of_link(c->config.link, now_ns);
}

bool freshness_has_types(const struct cluster *c)
{
    assert(c->config.links > 0);
    return cluster_knows_types(cluster_common(c->config.link), clock_monotonic_ns());
}

uint64_t freshness_safe_index(const struct cluster *c)
{
    assert(c->config.links > 0);
    const struct cluster_common *common = cluster_common(c->config.link);
    const bool is_given_up = common->region_owes_ns == 1;

    return common->region_is_pair && !is_given_up ? common->region_index : UINT64_MAX;
}
