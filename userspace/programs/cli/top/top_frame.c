/*
 * top_frame.c - a picture of `sluice top`. The most important lines come first, as a terminal may
 * show only some.
 */
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "base/clock.h"
#include "cli/cluster/cluster.h"
#include "cli/print/columns.h"
#include "cli/print/feed_lines.h"
#include "cli/print/problem_lines.h"
#include "cli/print/refusal_table.h"
#include "cli/top/top.h"

#define REFUSALS_SHOWN 5u

struct picture {
    const struct top_frame *f;
    FILE *out;
    struct columns table;
};

static void print_head(struct picture *p)
{
    const sluice_v1_StatusResponse *s = &p->f->now->status;
    char now[CLI_TIME_BYTES];

    fprintf(p->out, "%s%snode %" PRIu32 " %s, region %" PRIu32 " %s, %s  %.19sZ, over %.1f s\n",
            s->environment, s->environment[0] != '\0' ? ", " : "", s->node, s->node_name, s->region,
            s->region_name, s->role, cli_time(now, clock_unix_ns()), p->f->seconds);
}

static const char *bound_text(char ret[32], uint64_t ns)
{
    if (ns == UINT64_MAX)
        return "above 10 s";
    snprintf(ret, 32, "below %g ms", (double)ns / (double)NS_PER_MS);
    return ret;
}

/* The second copy of a feed's datagram is no loss. */
static uint64_t dropped_of(const sluice_v1_LedgerResponse *l)
{
    return l->datagrams_seen - l->datagrams_delivered -
           top_reason_before(l->drops, l->drops_count, "second_copy");
}

static void print_figures(struct picture *p)
{
    const sluice_v1_StatusResponse *s = &p->f->now->status;
    const sluice_v1_LedgerResponse *now = &p->f->now->ledger, *before = &p->f->before->ledger;
    char a[32], b[32], number[COLUMNS_NUMBER_BYTES];
    const bool separators = isatty(STDOUT_FILENO);
    uint32_t connections = 0;
    struct top_latency l;

    for (pb_size_t i = 0; i < s->workers_count; i++)
        connections += s->workers[i].connections;
    top_latency(p->f, &l);
    if (l.events > 0)
        fprintf(p->out, "latency    %.2f ms on average, a half %s, 99 %% %s\n", l.mean_ms,
                bound_text(a, l.p50_ns), bound_text(b, l.p99_ns));
    fprintf(p->out, "log        %s events", columns_number_text(number, s->events, separators));
    fprintf(p->out, " to index %s; %s, %s free\n",
            columns_number_text(number, s->commit_index, separators), cli_bytes(a, s->log_bytes),
            cli_bytes(b, s->disk_free_bytes));
    fprintf(p->out,
            "network    %" PRIu32 " connections; %.0f datagrams/s, %.0f/s of them dropped\n",
            connections, top_rate(p->f, now->datagrams_seen, before->datagrams_seen),
            top_rate(p->f, dropped_of(now), dropped_of(before)));
}

static void type_row(struct picture *p, const sluice_v1_LedgerType *now,
                     const sluice_v1_LedgerType *before)
{
    struct columns *t = &p->table;

    columns_text(t, "%s", now->name);
    columns_rate(t, top_rate(p->f, now->decoded, before->decoded));
    columns_rate(t, top_rate(p->f, now->committed, before->committed));
    columns_rate(
        t, top_rate(p->f, now->duplicate + now->conflict, before->duplicate + before->conflict));
    columns_rate(t, top_rate(p->f, now->refused, before->refused));
    columns_rate(t, top_rate(p->f, now->invalid, before->invalid));
    columns_number(t, now->in_flight);
    columns_number(t, now->committed);
}

static void print_types(struct picture *p)
{
    const sluice_v1_LedgerResponse *now = &p->f->now->ledger;

    columns_init(&p->table, "lrrrrrrr", isatty(STDOUT_FILENO),
                 "events|in/s|stored/s|duplicate/s|refused/s|invalid/s|waiting|stored");
    type_row(p, &now->total, &p->f->before->ledger.total);
    for (pb_size_t i = 0; i < now->types_count; i++)
        type_row(p, &now->types[i], top_type_before(p->f, now->types[i].type));
    columns_print_any(&p->table, p->out, 0);
}

static void reason_rows(struct picture *p, const char *what, const sluice_v1_LedgerDrop *now,
                        pb_size_t n, const sluice_v1_LedgerDrop *before, pb_size_t before_n)
{
    for (pb_size_t i = 0; i < n; i++) {
        if (now[i].count == 0)
            continue;
        columns_text(&p->table, "%s", now[i].reason);
        columns_text(&p->table, "%s", what);
        columns_rate(&p->table, top_rate(p->f, now[i].count,
                                         top_reason_before(before, before_n, now[i].reason)));
        columns_number(&p->table, now[i].count);
    }
}

static void print_reasons(struct picture *p)
{
    const sluice_v1_LedgerResponse *now = &p->f->now->ledger, *before = &p->f->before->ledger;

    columns_init(&p->table, "llrr", isatty(STDOUT_FILENO), "not taken||/s|all");
    reason_rows(p, "events", now->reasons, now->reasons_count, before->reasons,
                before->reasons_count);
    reason_rows(p, "datagrams", now->drops, now->drops_count, before->drops, before->drops_count);
    columns_print_any(&p->table, p->out, 0);
}

static void member_row(struct picture *p, const sluice_v1_ClusterMember *m,
                       const sluice_v1_NodeStatus *leader)
{
    const sluice_v1_NodeStatus *n = &m->status;
    char text[CLUSTER_PLACE_BYTES];
    struct columns *t = &p->table;

    columns_text(t, "%" PRIu32, m->member.node);
    columns_text(t, "%s", cluster_role(m));
    if (!m->has_status || leader == NULL) {
        columns_text(t, "?");
        columns_text(t, "%s", "");
    } else {
        columns_number(
            t, leader->commit_index > n->last_index ? leader->commit_index - n->last_index : 0);
        columns_text(t, "%.1f s",
                     leader->last_time_ns > n->last_time_ns
                         ? (double)(leader->last_time_ns - n->last_time_ns) / (double)NS_PER_S
                         : 0.0);
    }
    columns_text(t, "%s", m->has_status ? cli_bytes(text, n->disk_free_bytes) : "");
    columns_text(t, "%s", cluster_place(text, m->member.address));
}

static void print_members(struct picture *p)
{
    const sluice_v1_ClusterStatusResponse *c = &p->f->now->cluster;
    json_t *regions = cluster_regions_json(c), *r;
    size_t i;

    columns_init(&p->table, "rlrrrl", isatty(STDOUT_FILENO), "node|role|behind||free|address");
    for (pb_size_t k = 0; k < c->members_count && c->members_count > 1; k++)
        member_row(p, &c->members[k], cluster_leader(c));
    columns_print_any(&p->table, p->out, 0);
    json_array_foreach(regions, i, r)
    {
        const json_t *lost = json_object_get(r, "lossEntries");

        fprintf(p->out, "region %" JSON_INTEGER_FORMAT " %s: ",
                json_integer_value(json_object_get(r, "region")),
                json_is_true(json_object_get(r, "active")) ? "is the active one" : "stands by");
        if (json_is_true(json_object_get(r, "active")) || lost == NULL)
            fprintf(p->out, "%" JSON_INTEGER_FORMAT " of %" JSON_INTEGER_FORMAT " nodes answer\n",
                    json_integer_value(json_object_get(r, "answer")),
                    json_integer_value(json_object_get(r, "members")));
        else
            fprintf(p->out,
                    "a failover to it would lose %" JSON_INTEGER_FORMAT " entries, %.1f s\n",
                    json_integer_value(lost), json_number_value(json_object_get(r, "lossSeconds")));
    }
    json_decref(regions);
}

void top_print(const struct top_frame *f, FILE *out)
{
    struct picture *p = cli_alloc(sizeof *p); /* too large for a stack */

    p->f = f;
    p->out = out;
    print_head(p);
    problem_lines_print(out, &f->now->cluster.problems, &f->now->list);
    print_figures(p);
    print_types(p);
    feed_lines_print(&f->now->status, out);
    print_members(p);
    refusal_table(&p->table, &f->now->ledger, REFUSALS_SHOWN);
    columns_print_any(&p->table, p->out, 0);
    print_reasons(p);
    for (size_t i = 0; i < f->now->list.notes_count; i++)
        fprintf(out, "%snote: %s\n", i == 0 ? "\n" : "", f->now->list.notes[i].text);
    free(p);
}
