/*
 * top_json.c - what `sluice top` shows, as a document.
 */
#include "base/clock.h"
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

static json_t *types_json(const struct top_frame *f)
{
    const sluice_v1_LedgerResponse *now = &f->now->ledger;
    json_t *list = json_array();

    for (pb_size_t i = 0; i < now->types_count; i++)
        json_array_append_new(
            list, events_json(f, &now->types[i], top_type_before(f, now->types[i].type)));
    return list;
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
    return json_pack(
        "{s:I, s:f, s:o, s:o}", "events", (json_int_t)l.events, "meanMs", l.mean_ms, "p50NsMax",
        l.p50_ns == UINT64_MAX ? json_null() : json_integer((json_int_t)l.p50_ns), "p99NsMax",
        l.p99_ns == UINT64_MAX ? json_null() : json_integer((json_int_t)l.p99_ns));
}

static json_t *members_json(const sluice_v1_ClusterStatusResponse *c)
{
    const sluice_v1_NodeStatus *leader = cluster_leader(c);
    char place[CLUSTER_PLACE_BYTES];
    json_t *list = json_array();

    for (pb_size_t i = 0; i < c->members_count; i++) {
        const sluice_v1_ClusterMember *m = &c->members[i];
        json_t *o = json_pack("{s:I, s:s, s:s}", "node", (json_int_t)m->member.node, "role",
                              cluster_role(m), "address", cluster_place(place, m->member.address));

        if (m->has_status && leader != NULL)
            json_object_set_new(
                o, "behind",
                json_integer(leader->commit_index > m->status.last_index
                                 ? (json_int_t)(leader->commit_index - m->status.last_index)
                                 : 0));
        json_array_append_new(list, o);
    }
    return list;
}

json_t *top_json(const struct top_frame *f)
{
    const sluice_v1_StatusResponse *s = &f->now->status;
    const sluice_v1_LedgerResponse *now = &f->now->ledger, *before = &f->before->ledger;
    json_t *o = json_pack(
        "{s:I, s:f, s:s, s:I, s:s, s:o, s:o, s:o, s:o, s:o, s:I, s:I, s:o, s:o, s:o, s:o}",
        "timeNs", (json_int_t)clock_unix_ns(), "seconds", f->seconds, "environment", s->environment,
        "node", (json_int_t)s->node, "role", s->role, "events",
        events_json(f, &now->total, &before->total), "types", types_json(f), "reasons",
        reasons_json(f, now->reasons, now->reasons_count, before->reasons, before->reasons_count),
        "drops", reasons_json(f, now->drops, now->drops_count, before->drops, before->drops_count),
        "latency", latency_json(f), "commitIndex", (json_int_t)s->commit_index, "logBytes",
        (json_int_t)s->log_bytes, "members", members_json(&f->now->cluster), "regions",
        cluster_regions_json(&f->now->cluster), "refusals", refusals_json(now), "lines",
        feed_lines_json(s));

    if (f->now->cluster.has_problems)
        json_object_set_new(o, "problems", problems_json(&f->now->cluster.problems));
    return o;
}
