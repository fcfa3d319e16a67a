/*
 * top_json.c - what `sluice top` shows, as a document.
 */
#include "base/clock.h"
#include "base/json/json_make.h"
#include "cli/cluster/cluster.h"
#include "cli/print/feed_lines.h"
#include "cli/top/top.h"
#include "telemetry/refusals.h"

static json_t *events_json(const struct top_frame *f, const sluice_v1_LedgerType *now,
                           const sluice_v1_LedgerType *before)
{
    return json_pack(
        "{s:s, s:f, s:f, s:f, s:f, s:f, s:I, s:I}", "name", now->name, "arrivedPerS",
        top_rate(f, now->decoded, before->decoded), "storedPerS",
        top_rate(f, now->committed, before->committed), "duplicatePerS",
        top_rate(f, now->duplicate + now->conflict, before->duplicate + before->conflict),
        "refusedPerS", top_rate(f, now->refused, before->refused), "invalidPerS",
        top_rate(f, now->invalid, before->invalid), "inFlight", (json_int_t)now->in_flight,
        "stored", (json_int_t)now->committed);
}

static json_t *reasons_json(const struct top_frame *f, const sluice_v1_LedgerDrop *now, pb_size_t n,
                            const sluice_v1_LedgerDrop *before, pb_size_t before_n)
{
    json_t *o = json_object();

    for (pb_size_t i = 0; i < n; i++)
        json_object_set_new(
            o, now[i].reason,
            json_real(
                top_rate(f, now[i].count, top_reason_before(before, before_n, now[i].reason))));
    return o;
}

static json_t *latency_json(const struct top_frame *f)
{
    struct top_latency l;

    top_latency(f, &l);
    return JSON_MAKE(FIELDS(&l, events, mean_ms),
                     MEMBER("p50NsMax", JSON_OR_NULL(l.p50_ns != UINT64_MAX, l.p50_ns)),
                     MEMBER("p99NsMax", JSON_OR_NULL(l.p99_ns != UINT64_MAX, l.p99_ns)));
}

static json_t *member_json(const sluice_v1_ClusterMember *m, const sluice_v1_NodeStatus *leader)
{
    const uint64_t last = m->status.last_index;
    char place[CLUSTER_PLACE_BYTES];

    return JSON_MAKE(FIELDS(&m->member, node), MEMBER("role", cluster_role(m)),
                     MEMBER("address", cluster_place(place, m->member.address)),
                     MEMBER_IF(m->has_status && leader != NULL, "behind",
                               leader->commit_index > last ? leader->commit_index - last : 0));
}

json_t *top_json(const struct top_frame *f)
{
    const sluice_v1_StatusResponse *s = &f->now->status;
    const sluice_v1_ClusterStatusResponse *c = &f->now->cluster;
    const sluice_v1_LedgerResponse *now = &f->now->ledger, *before = &f->before->ledger;

    return JSON_MAKE(
        MEMBER("timeNs", clock_unix_ns()), FIELDS(f, seconds), FIELDS(s, environment, node, role),
        MEMBER("events", events_json(f, &now->total, &before->total)),
        MEMBER("types", JSON_LIST(t, now->types, events_json(f, t, top_type_before(f, t->type)))),
        MEMBER("reasons", reasons_json(f, now->reasons, now->reasons_count, before->reasons,
                                       before->reasons_count)),
        MEMBER("drops",
               reasons_json(f, now->drops, now->drops_count, before->drops, before->drops_count)),
        MEMBER("latency", latency_json(f)), FIELDS(s, commit_index, log_bytes),
        MEMBER("members", JSON_LIST(m, c->members, member_json(m, cluster_leader(c)))),
        MEMBER("regions", cluster_regions_json(c)), MEMBER("refusals", refusals_json(now)),
        MEMBER("lines", feed_lines_json(s)),
        MEMBER_IF(c->has_problems, "problems", problems_json(&c->problems)));
}
