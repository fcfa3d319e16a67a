/*
 * status.c - `sluice status`: the node's identity and state.
 */
#include "cli/cluster/cluster.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/hex.h"
#include "cli/archive/archive_status.h"
#include "cli/table/table_status.h"
#include "cli/print/columns.h"
#include "cli/print/feed_lines.h"
#include "cli/print/problem_lines.h"
#include "cli/print/view.h"
#include "store/gaps/gaps_json.h"

static const char about[] =
    "sluice status [--json]\n"
    "\n"
    "Shows the node: role, log, dedupe, memory and workers, and then all problems, the worst\n"
    "first. Exit code 1 if the node has failed, its disk is full, or a follower's log has stopped\n"
    "growing: its own or, at the leader, that of another node.\n";

static const char examples[] = "Examples:\n"
                               "  sluice status\n"
                               "  sluice status --json | jq .commitIndex\n" CLI_EXIT_HELP;

static const struct command_line command = {
    .name = "status",
    .about = about,
    .flags = { VIEW_FLAGS },
    .more = examples,
};

static json_t *jobs_json(const sluice_v1_StatusResponse *s)
{
    json_t *list = json_array();

    for (const sluice_v1_JobStatus *j = s->jobs; j < s->jobs + s->jobs_count; j++)
        json_array_append_new(list, json_pack("{s:s, s:s, s:I, s:s, s:I, s:I}", "name", j->name,
                                              "state", j->state, "forNs", (json_int_t)j->for_ns,
                                              "text", j->text, "steps", (json_int_t)j->steps,
                                              "failures", (json_int_t)j->failures));
    return list;
}

static json_t *workers_json(const sluice_v1_StatusResponse *s)
{
    json_t *list = json_array();
    pb_size_t i;

    for (i = 0; i < s->workers_count; i++)
        json_array_append_new(list, json_pack("{s:I, s:I, s:I, s:I}", "worker",
                                              (json_int_t)s->workers[i].worker, "connections",
                                              (json_int_t)s->workers[i].connections, "blocksFree",
                                              (json_int_t)s->workers[i].blocks_free, "blocks",
                                              (json_int_t)s->workers[i].blocks));
    return list;
}

static json_t *peers_json(const sluice_v1_StatusResponse *s)
{
    json_t *list = json_array();

    for (pb_size_t i = 0; i < s->peers_count; i++)
        json_array_append_new(
            list, json_pack("{s:I, s:b, s:s, s:I}", "node", (json_int_t)s->peers[i].node, "voter",
                            (int)s->peers[i].voter, "address", s->peers[i].address, "connectedNs",
                            (json_int_t)s->peers[i].connected_ns));
    return list;
}

/* Writes a sentence if the log differs from another node's or makes no progress, or "". */
static const char *problem_of(const sluice_v1_StatusResponse *s, char ret[CLUSTER_PROBLEM_BYTES])
{
    if (s->differs_from != 0)
        return cluster_digest_problem(ret, s->node, s->differs_from, s->differs_at);
    return cluster_log_problem(ret, s->node, s->leader, s->last_index, s->still_ns / 1000000,
                               s->lost_node);
}

static void set_number(json_t *o, const char *key, uint64_t n)
{
    json_object_set_new(o, key, json_integer((json_int_t)n));
}

static json_t *retention_json(const sluice_v1_RetentionStatus *r)
{
    json_t *o =
        json_pack("{s:I, s:s}", "firstIndex", (json_int_t)r->first_index, "clock", r->clock);

    if (r->held_ns != 0)
        set_number(o, "heldTimeNs", r->held_ns);
    if (r->next_ns != 0) {
        set_number(o, "nextTimeNs", r->next_ns);
        set_number(o, "nextEvents", r->next_events);
        set_number(o, "nextBytes", r->next_bytes);
        set_number(o, "nextUntilTimeNs", r->next_until_ns);
    }
    if (r->waits_for[0] != '\0') {
        json_object_set_new(o, "waitsFor", json_string(r->waits_for));
        set_number(o, "waitsSinceTimeNs", r->waits_since_ns);
    }
    return o;
}

static json_t *rules_json(const sluice_v1_RulesStatus *r)
{
    json_t *o = json_object(), *list = json_array();

    set_number(o, "rules", r->rules);
    set_number(o, "alarms", r->alarms);
    set_number(o, "disabled", r->disabled);
    set_number(o, "failing", r->failing);
    set_number(o, "breakersOpen", r->breakers_open);
    set_number(o, "raised", r->raised);
    set_number(o, "deadLetters", r->letters);
    for (pb_size_t i = 0; i < r->troubles_count; i++)
        json_array_append_new(list, json_string(r->troubles[i]));
    json_object_set_new(o, "troubles", list);
    return o;
}

static json_t *status_json(const sluice_v1_StatusResponse *s)
{
    char cluster[33], digest[65], problem[CLUSTER_PROBLEM_BYTES];
    json_t *o, *list;
    pb_size_t i;

    hex_put(cluster, s->cluster_id.bytes, s->cluster_id.size);
    hex_put(digest, s->digest.bytes, s->digest.size);
    o = json_pack("{s:s, s:s, s:s, s:s, s:s, s:s, s:s, s:s, s:s, s:s, s:s, s:b}", "version",
                  s->version, "environment", s->environment, "role", s->role, "nodeName",
                  s->node_name, "regionName", s->region_name, "clusterId", cluster, "digest",
                  digest, "dataDir", s->data_dir, "error", s->error, "xdp", s->xdp, "tls", s->tls,
                  "diskFull", s->disk_full);
    if (o == NULL)
        return NULL;
    set_number(o, "uptimeNs", s->uptime_ns);
    set_number(o, "startNs", s->start_ns);
    set_number(o, "node", s->node);
    set_number(o, "region", s->region);
    set_number(o, "term", s->term);
    set_number(o, "epoch", s->epoch);
    set_number(o, "leader", s->leader);
    set_number(o, "leaderHeardNs", s->leader_heard_ns);
    if (s->lag_ns != UINT64_MAX)
        set_number(o, "lagNs", s->lag_ns);
    json_object_set_new(o, "problem", json_string(problem_of(s, problem)));
    json_object_set_new(o, "peers", peers_json(s));
    set_number(o, "firstIndex", s->first_index);
    json_object_set_new(o, "retention", retention_json(&s->retention));
    if (s->has_archive)
        json_object_set_new(o, "archive", archive_status_json(&s->archive));
    if (s->has_table)
        json_object_set_new(o, "table", table_status_json(&s->table));
    if (s->has_rules)
        json_object_set_new(o, "rules", rules_json(&s->rules));
    if (s->has_gaps)
        json_object_set_new(o, "gaps", gaps_status_json(&s->gaps));
    if (s->lines_count > 0)
        json_object_set_new(o, "lines", feed_lines_json(s));
    set_number(o, "lastIndex", s->last_index);
    set_number(o, "persistedIndex", s->persisted_index);
    set_number(o, "commitIndex", s->commit_index);
    set_number(o, "appliedIndex", s->applied_index);
    set_number(o, "checkpointIndex", s->checkpoint_index);
    set_number(o, "events", s->events);
    set_number(o, "logBytes", s->log_bytes);
    set_number(o, "diskFreeBytes", s->disk_free_bytes);
    set_number(o, "dedupeKeys", s->dedupe_keys);
    set_number(o, "dedupeMemoryBytes", s->dedupe_memory_bytes);
    set_number(o, "dedupeRuns", s->dedupe_runs);
    set_number(o, "dedupeDiskBytes", s->dedupe_disk_bytes);
    set_number(o, "dedupeLookupsWaiting", s->dedupe_lookups_waiting);
    set_number(o, "dedupeLookupsPerS", s->dedupe_lookups_per_s);
    set_number(o, "dedupeLookupNs", s->dedupe_lookup_ns);
    set_number(o, "dedupeRepeated", s->dedupe_repeated);
    set_number(o, "rssBytes", s->rss_bytes);
    json_object_set_new(o, "workers", workers_json(s));
    if (s->has_pause)
        json_object_set_new(o, "pause",
                            json_pack("{s:I, s:I}", "workerMs", (json_int_t)s->pause.worker_ms,
                                      "diskMs", (json_int_t)s->pause.disk_ms));
    json_object_set_new(o, "listening", list = json_array());
    for (i = 0; i < s->listening_count; i++)
        json_array_append_new(list, json_string(s->listening[i]));
    json_object_set_new(o, "notes", list = json_array());
    for (i = 0; i < s->notes_count; i++)
        json_array_append_new(list, json_string(s->notes[i]));
    json_object_set_new(o, "jobs", jobs_json(s));
    return o;
}

static const char *duration_text(char ret[48], uint64_t ns)
{
    uint64_t s = ns / 1000000000u;

    if (s >= 86400)
        snprintf(ret, 48, "%" PRIu64 " d %" PRIu64 " h", s / 86400, s / 3600 % 24);
    else if (s >= 3600)
        snprintf(ret, 48, "%" PRIu64 " h %" PRIu64 " min", s / 3600, s / 60 % 60);
    else if (s >= 60)
        snprintf(ret, 48, "%" PRIu64 " min %" PRIu64 " s", s / 60, s % 60);
    else
        snprintf(ret, 48, "%.3f s", (double)ns / 1e9);
    return ret;
}

static void row_role(struct columns *t, const sluice_v1_StatusResponse *s)
{
    bool follows = strcmp(s->role, "follower") == 0;
    char leader[64] = "";

    if (follows && s->leader != 0)
        snprintf(leader, sizeof leader, " of node %" PRIu32 " (heard %.1f s ago)", s->leader,
                 (double)s->leader_heard_ns / 1e9);
    columns_text(t, "role");
    columns_text(t, "%s%s, term %" PRIu64 ", epoch %" PRIu64, s->role,
                 follows && s->leader == 0 ? " of nobody now" : leader, (uint64_t)s->term,
                 (uint64_t)s->epoch);
}

static void row_peers(struct columns *t, const sluice_v1_StatusResponse *s)
{
    char text[48];

    for (pb_size_t i = 0; i < s->peers_count; i++) {
        const sluice_v1_PeerStatus *p = &s->peers[i];

        columns_text(t, "peer %" PRIu32, p->node);
        columns_text(t, "%.*s, %s, %s%s", (int)strcspn(p->address, "/"), p->address,
                     p->voter ? "voter" : "standby",
                     p->connected_ns != 0 ? "connected for " : "NOT CONNECTED",
                     p->connected_ns != 0 ? duration_text(text, p->connected_ns) : "");
    }
}

static void row_log(struct columns *t, const sluice_v1_StatusResponse *s)
{
    char a[COLUMNS_NUMBER_BYTES], b[COLUMNS_NUMBER_BYTES], c[COLUMNS_NUMBER_BYTES], x[32], y[32];
    char digest[65];
    bool sep = t->separators;

    columns_text(t, "log");
    columns_text(
        t, "indexes %s to %s, committed to %s", columns_number_text(a, s->first_index, sep),
        columns_number_text(b, s->last_index, sep), columns_number_text(c, s->commit_index, sep));
    columns_text(t, "%s", "");
    columns_text(t, "on disk to %s, applied to %s, checkpoint at %s",
                 columns_number_text(a, s->persisted_index, sep),
                 columns_number_text(b, s->applied_index, sep),
                 columns_number_text(c, s->checkpoint_index, sep));
    columns_text(t, "events");
    columns_text(t, "%s%s", columns_number_text(a, s->events, sep),
                 s->first_index > 1 ? " (including those that were removed)" : "");
    columns_text(t, "disk");
    columns_text(t, "%s of log, %s free%s", cli_bytes(x, s->log_bytes),
                 cli_bytes(y, s->disk_free_bytes),
                 s->disk_full ? "; FULL: events are refused" : "");
    hex_put(digest, s->digest.bytes, s->digest.size);
    columns_pair(t, "digest", digest);
    columns_text(t, "dedupe");
    columns_text(t, "%s keys, %s in memory; %s runs, %s on disk",
                 columns_number_text(a, s->dedupe_keys, sep), cli_bytes(x, s->dedupe_memory_bytes),
                 columns_number_text(b, s->dedupe_runs, sep), cli_bytes(y, s->dedupe_disk_bytes));
    if (s->dedupe_lookups_per_s + s->dedupe_lookups_waiting > 0) {
        columns_text(t, "late events");
        columns_text(t, "%s a second, looked up on disk in %.1f ms; %s batches wait",
                     columns_number_text(a, s->dedupe_lookups_per_s, sep),
                     (double)s->dedupe_lookup_ns / 1e6,
                     columns_number_text(b, s->dedupe_lookups_waiting, sep));
    }
    if (s->dedupe_repeated > 0) {
        columns_text(t, "repeated ids");
        columns_text(t, "%s, with another timestamp each: see the node's messages",
                     columns_number_text(a, s->dedupe_repeated, sep));
    }
}

/* What is held, and what goes next. */
static void row_retention(struct columns *t, const sluice_v1_StatusResponse *s)
{
    const sluice_v1_RetentionStatus *r = &s->retention;
    char time[CLI_TIME_BYTES], until[CLI_TIME_BYTES], bytes[CLI_BYTES_BYTES];
    char events[COLUMNS_NUMBER_BYTES];

    if (r->held_ns != 0) {
        columns_text(t, "held");
        columns_text(t, "since %s", cli_time(time, r->held_ns));
    }
    if (r->next_ns != 0) {
        columns_text(t, "goes next");
        columns_text(t, "at %s: %s events up to %s, %s", cli_time(time, r->next_ns),
                     columns_number_text(events, r->next_events, t->separators),
                     cli_time(until, r->next_until_ns), cli_bytes(bytes, r->next_bytes));
    }
    if (r->waits_for[0] != '\0') {
        columns_text(t, "retention");
        columns_text(t, "waits since %s for: %s", cli_time(time, r->waits_since_ns), r->waits_for);
    }
    if (r->clock[0] != '\0')
        columns_pair(t, "clock", r->clock);
}

static void row_rules(struct columns *t, const sluice_v1_RulesStatus *r)
{
    columns_text(t, "rules");
    columns_text(t,
                 "%" PRIu32 ", and %" PRIu32 " alarms: %" PRIu32 " disabled, %" PRIu32
                 " failing, %" PRIu32 " raised; %" PRIu64 " dead letters",
                 r->rules, r->alarms, r->disabled, r->failing, r->raised, r->letters);
    for (pb_size_t i = 0; i < r->troubles_count; i++)
        columns_pair(t, "", r->troubles[i]);
}

static void row_gaps(struct columns *t, const sluice_v1_GapsStatus *g)
{
    const sluice_v1_GapCounts *c = &g->counts;

    columns_text(t, "gaps");
    columns_text(t,
                 "%" PRIu32 " open, with %" PRIu64 " batch%s; %" PRIu32 " producer%s, %" PRIu64
                 " restart%s, %" PRIu64 " jump%s",
                 g->gaps, g->missing, g->missing == 1 ? "" : "es", g->producers,
                 g->producers == 1 ? "" : "s", c->restarts, c->restarts == 1 ? "" : "s", c->jumps,
                 c->jumps == 1 ? "" : "s");
    if (c->joined + c->evicted + c->untracked > 0) {
        columns_text(t, "%s", "");
        columns_text(t,
                     "for lack of room: gaps joined %" PRIu64 ", runs forgotten %" PRIu64
                     ", batches not tracked %" PRIu64,
                     c->joined, c->evicted, c->untracked);
    }
    if (g->unreported > 0) {
        columns_text(t, "%s", "");
        columns_text(t,
                     "batches not tracked by this node: %" PRIu64
                     " (late and fresh events mixed, a protected name, or a full queue)",
                     g->unreported);
    }
}

static void print_text(const sluice_v1_StatusResponse *s)
{
    struct columns *t = cli_alloc(sizeof *t);
    char text[48], id[33], mem[32], problem[CLUSTER_PROBLEM_BYTES];
    pb_size_t i;

    columns_init(t, "ll", isatty(STDOUT_FILENO));
    if (s->environment[0] != '\0')
        columns_pair(t, "environment", s->environment);
    columns_text(t, "node");
    columns_text(t, "%" PRIu32 " %s, region %" PRIu32 " %s", s->node, s->node_name, s->region,
                 s->region_name);
    row_role(t, s);
    if (s->error[0] != '\0')
        columns_pair(t, "error", s->error);
    if (problem_of(s, problem)[0] != '\0')
        columns_pair(t, "problem", problem);
    columns_text(t, "up");
    columns_text(t, "%s, sluiced %s", duration_text(text, s->uptime_ns), s->version);
    columns_pair(t, "started in", duration_text(text, s->start_ns));
    row_log(t, s);
    row_retention(t, s);
    if (s->has_archive)
        archive_status_rows(t, &s->archive, false);
    if (s->has_table)
        table_status_rows(t, &s->table, false);
    if (s->has_rules)
        row_rules(t, &s->rules);
    if (s->has_gaps)
        row_gaps(t, &s->gaps);
    if (s->xdp[0] != '\0')
        columns_pair(t, "xdp", s->xdp);
    if (s->tls[0] != '\0')
        columns_pair(t, "tls", s->tls);
    columns_pair(t, "memory", cli_bytes(mem, s->rss_bytes));
    hex_put(id, s->cluster_id.bytes, s->cluster_id.size);
    columns_pair(t, "cluster", id);
    row_peers(t, s);
    columns_pair(t, "data", s->data_dir);
    for (i = 0; i < s->listening_count; i++)
        columns_pair(t, i ? "" : "listening", s->listening[i]);
    for (i = 0; i < s->workers_count; i++) {
        columns_text(t, "worker %" PRIu32, s->workers[i].worker);
        columns_text(t, "%" PRIu32 " connections, %" PRIu32 " of %" PRIu32 " blocks free",
                     s->workers[i].connections, s->workers[i].blocks_free, s->workers[i].blocks);
    }
    if (s->has_pause) {
        columns_text(t, "pauses");
        columns_text(t,
                     "the disk may pause for %" PRIu32 " ms and a worker for %" PRIu32
                     " ms before datagrams are lost",
                     s->pause.disk_ms, s->pause.worker_ms);
    }
    for (i = 0; i < s->notes_count; i++)
        columns_pair(t, "note", s->notes[i]);
    columns_print(t, stdout, 0);
    free(t);
    feed_lines_print(s, stdout);
}

static int judge(const sluice_v1_StatusResponse *s)
{
    char problem[CLUSTER_PROBLEM_BYTES];

    return s->error[0] || problem_of(s, problem)[0] || s->disk_full ||
                   strcmp(s->role, "failed") == 0
               ? CLI_NEGATIVE
               : CLI_OK;
}

/* The problems need the other members. If they cannot be had, the rest is shown without them. */
static int show(const struct cli_options *o, const sluice_v1_StatusResponse *s)
{
    const struct admin_request q = { .which = ADMIN_CLUSTER_STATUS,
                                     .cluster_status = PROBLEMS_REQUEST };
    sluice_v1_ClusterStatusResponse *c = cli_alloc(sizeof *c);
    const bool known = cli_call(o, &q, ADMIN_BODY_CLUSTER_STATUS,
                                sluice_v1_ClusterStatusResponse_fields, c) == CLI_OK &&
                       c->has_problems;
    int rc = judge(s);

    if (o->json) {
        json_t *all = status_json(s);

        if (known)
            json_object_set_new(all, "problems", problems_json(&c->problems));
        rc = cli_print_json(all, rc);
    } else {
        print_text(s);
        if (known)
            problem_lines_print(stdout, &c->problems, s);
        rc = cli_finish(rc);
    }
    free(c);
    return rc;
}

int status_main(int argc, char **argv)
{
    struct cli_options o = { 0 };
    sluice_v1_StatusResponse *s;
    int rc = cli_parse(&command, argc, argv, NULL, &o);

    if (rc >= 0)
        return rc;
    s = cli_alloc(sizeof *s);
    rc = cli_status(&o, s);
    if (rc == CLI_OK)
        rc = show(&o, s);
    free(s);
    return rc;
}
