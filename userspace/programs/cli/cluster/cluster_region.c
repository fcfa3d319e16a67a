/*
 * cluster_region.c - the regions of a cluster, as `sluice cluster status` shows them, and
 * `switchover`.
 */
#include <inttypes.h>
#include <stdio.h>

#include "cli/cluster/cluster.h"

void cluster_print_regions(const sluice_v1_ClusterStatusResponse *s)
{
    const sluice_v1_NodeStatus *leader = cluster_leader(s);
    struct cluster_region all[CLUSTER_REGIONS];

    cluster_regions(s, all);
    for (unsigned i = 0; i < CLUSTER_REGIONS && all[0].members > 0 && all[1].members > 0; i++) {
        const struct cluster_region *r = &all[i];
        char bytes[CLI_BYTES_BYTES], time[CLI_TIME_BYTES];
        struct cluster_loss loss;

        printf("region %u: %s, %u of %u nodes answer", i + 1,
               r->voters == 0                ? "standby"
               : cluster_region_is_active(r) ? "active"
                                             : "in a switchover",
               r->answer, r->members);
        if (leader == NULL && r->voters == 0 && r->answer > r->members / 2 && r->last > 0) {
            printf("; it has the log to index %" PRIu64 ", of %s: a failover to it now would lose "
                   "what came after that and is not durable in both regions\n",
                   r->last, cli_time(time, (uint64_t)r->last_time_ns));
            continue;
        }
        if (r->voters > 0 || leader == NULL) {
            printf("\n");
            continue;
        }
        if (r->answer <= r->members / 2) {
            printf(": what a failover to it now would lose is not known; it takes %u of them\n",
                   r->members / 2 + 1);
            continue;
        }
        if (leader->region_index == 0) {
            printf(": what a failover to it now would lose is not known yet\n");
            continue;
        }
        loss = cluster_loss_of(r, leader);
        printf("; both regions have the log to index %" PRIu64, (uint64_t)leader->region_index);
        if (loss.entries == 0)
            printf("; a failover to it now would lose nothing\n");
        else
            printf("; a failover to it now would lose %" PRIu64 " entries, about %s, %.1f s\n",
                   loss.entries, cli_bytes(bytes, loss.bytes), loss.seconds);
    }
}

int cluster_switchover(const struct cluster_options *o)
{
    struct admin_request r = { .which = ADMIN_CLUSTER_CHANGE };

    if (o->to == 0)
        return cli_usage("switchover takes --to REGION, which is 1 or 2");
    r.cluster_change.kind = sluice_v1_MembershipRequest_Kind_SWITCHOVER;
    r.cluster_change.region = o->to;
    return cluster_carry_out(o, &r);
}
