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
#include "base/json/json_make.h"
#include "cli/archive/archive_status.h"
#include "cli/print/memory_lines.h"
#include "cli/table/table_status.h"
#include "cli/print/columns.h"
#include "cli/print/feed_lines.h"
#include "cli/print/problem_lines.h"
#include "serve/cluster/datagrams.h"
#include "store/gaps/gaps_json.h"
#include "store/gaps/streams.h"

static const char about[] =
    "sluice status [--check] [--json]\n"
    "\n"
    "Shows the node's role, log, deduplication, memory and workers, and then all problems,\n"
    "the most severe first. Exit code 1 if a problem is critical.\n";

static const char examples[] = "Examples:\n"
                               "  sluice status\n"
                               "  sluice status --json | jq .commitIndex\n" CLI_EXIT_HELP;

struct status_options {
    bool check;
};

#define FLAG_STRUCT struct status_options
static const struct flag flags[] = {
    { .help = "Options:" },
    { "check", NULL, FLAG_BOOL(check), "also exit with 1 for a warning" },
    { .name = NULL },
};

static const struct command_line command = {
    .name = "status",
    .about = about,
    .flags = { flags, CLI_FLAGS },
    .more = examples,
};

/* Writes a sentence if the log differs from another node's or makes no progress, or "". */
static const char *problem_of(const sluice_v1_StatusResponse *s, char ret[CLUSTER_PROBLEM_BYTES])
{
    if (s->differs_from != 0)
        return cluster_digest_problem(ret, s->node, s->differs_from, s->differs_at);
    return cluster_log_problem(ret, s->node, s->leader, s->last_index, s->still_ns / 1000000,
                               s->lost_node);
}

static json_t *retention_json(const sluice_v1_RetentionStatus *r)
{
    json_t *o = JSON_MAKE(FIELDS(r, first_index, clock),
                          MEMBER_IF(r->held_ns != 0, "heldTimeNs", r->held_ns));

    if (r->next_ns != 0)
        JSON_ADD(o, MEMBER("nextTimeNs", r->next_ns), FIELDS(r, next_events, next_bytes),
                 MEMBER("nextUntilTimeNs", r->next_until_ns));
    if (r->waits_for[0] != '\0')
        JSON_ADD(o, FIELDS(r, waits_for), MEMBER("waitsSinceTimeNs", r->waits_since_ns));
    return o;
}

static json_t *rules_json(const sluice_v1_RulesStatus *r)
{
    return JSON_MAKE(FIELDS(r, rules, alarms, disabled, failing, breakers_open, raised),
                     MEMBER("deadLetters", r->letters),
                     MEMBER("troubles", JSON_LIST(text, r->troubles, *text)));
}

static json_t *job_json(const sluice_v1_JobStatus *j)
{
    return JSON_MAKE(FIELDS(j, name, state, for_ns, text, steps, failures),
                     MEMBER_IF(j->has_index, "index", j->index),
                     MEMBER_IF(j->paused, "paused", j->paused),
                     MEMBER_IF(j->paused, "backlogBytes", j->backlog_bytes));
}

static json_t *jobs_json(const struct status_list *list)
{
    json_t *all = json_array();

    for (size_t i = 0; i < list->jobs_count; i++)
        json_array_append_new(all, job_json(&list->jobs[i]));
    return all;
}

static json_t *notes_json(const struct status_list *list)
{
    json_t *all = json_array();

    for (size_t i = 0; i < list->notes_count; i++)
        json_array_append_new(all, json_string(list->notes[i].text));
    return all;
}

static json_t *status_json(const sluice_v1_StatusResponse *s, const struct status_list *list)
{
    char cluster[33], digest[65], problem[CLUSTER_PROBLEM_BYTES];
    json_t *o =
        JSON_MAKE(FIELDS(s, version, environment, role, node_name, region_name),
                  MEMBER("clusterId", hex_put(cluster, s->cluster_id.bytes, s->cluster_id.size)),
                  MEMBER("digest", hex_put(digest, s->digest.bytes, s->digest.size)),
                  FIELDS(s, data_dir, error, xdp, tls, disk_full, io_engine, io_engine_reason));

    return JSON_ADD(
        o, FIELDS(s, uptime_ns, start_ns, node, region, term, epoch, leader, leader_heard_ns),
        MEMBER_IF(s->lag_ns != UINT64_MAX, "lagNs", s->lag_ns),
        MEMBER_IF(s->unconfirmed, "unconfirmed", json_true()),
        MEMBER("problem", problem_of(s, problem)),
        MEMBER("peers",
               JSON_LIST(p, s->peers, JSON_MAKE(FIELDS(p, node, voter, address, connected_ns)))),
        FIELDS(s, first_index), MEMBER("retention", retention_json(&s->retention)),
        MEMBER_IF(s->has_archive, "archive", archive_status_json(&s->archive)),
        MEMBER_IF(s->has_table, "table", table_status_json(&s->table)),
        MEMBER_IF(list->memory.limit_bytes > 0, "memory", memory_lines_json(&list->memory)),
        MEMBER_IF(s->has_rules, "rules", rules_json(&s->rules)),
        MEMBER_IF(s->has_gaps, "gaps", gaps_status_json(&s->gaps)),
        MEMBER_IF(s->lines_count > 0, "lines", feed_lines_json(s)),
        MEMBER_IF(s->feeds_count > 0, "feeds", gaps_feeds_json(s, clock_unix_ns())),
        FIELDS(s, last_index, persisted_index, commit_index, applied_index, checkpoint_index,
               events, log_bytes, disk_free_bytes),
        FIELDS(s, dedupe_keys, dedupe_memory_bytes, dedupe_runs, dedupe_disk_bytes,
               dedupe_lookups_waiting, dedupe_lookups_per_s, dedupe_lookup_ns, dedupe_repeated,
               rss_bytes),
        FIELDS(&list->facts, slows_producers),
        FIELDS(&list->work, index_maker, indexes_copied, chain_checker),
        MEMBER("workers",
               JSON_LIST(w, s->workers,
                         JSON_MAKE(FIELDS(w, worker, connections, blocks_free, blocks)))),
        MEMBER_IF(s->has_pause, "pause", JSON_MAKE(FIELDS(&s->pause, worker_ms, disk_ms))),
        MEMBER("listening", JSON_LIST(text, s->listening, *text)),
        MEMBER("notes", notes_json(list)), MEMBER("jobs", jobs_json(list)));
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
    columns_row(t, "role", "%s%s, term %" PRIu64 ", epoch %" PRIu64, s->role,
                follows && s->leader == 0 ? " of nobody now" : leader, (uint64_t)s->term,
                (uint64_t)s->epoch);
}

/* The disk has no figure while no blocks are filled, as during an outage. */
static void row_pauses(struct columns *t, const sluice_v1_PauseTolerance *p)
{
    if (p->disk_ms == UINT32_MAX)
        columns_row(t, "pauses", "a worker may pause for %" PRIu32 " ms before datagrams are lost",
                    p->worker_ms);
    else
        columns_row(t, "pauses",
                    "the disk may pause for %" PRIu32 " ms and a worker for %" PRIu32
                    " ms before datagrams are lost",
                    p->disk_ms, p->worker_ms);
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

/* Which node does the work that a region does only once. */
static void rows_shared_work(struct columns *t, const sluice_v1_StatusResponse *s,
                             const sluice_v1_SharedWork *shared)
{
    const struct {
        const char *what;
        uint32_t node;
    } work[] = { { "builds the indexes", shared->index_maker },
                 { "checks packs before they are freed", shared->chain_checker },
                 { "writes the table", s->table.writer } };
    const char *title = "shared work";

    for (size_t i = 0; s->peers_count > 0 && i < sizeof work / sizeof *work; i++) {
        if (work[i].node == 0)
            continue;
        columns_row(t, title, "node %" PRIu32 " %s", work[i].node, work[i].what);
        title = "";
    }
}

static void row_log(struct columns *t, const sluice_v1_StatusResponse *s)
{
    char a[COLUMNS_NUMBER_BYTES], b[COLUMNS_NUMBER_BYTES], c[COLUMNS_NUMBER_BYTES], x[32], y[32];
    char digest[65];
    bool sep = t->separators;

    columns_row(
        t, "log", "indexes %s to %s, committed to %s", columns_number_text(a, s->first_index, sep),
        columns_number_text(b, s->last_index, sep), columns_number_text(c, s->commit_index, sep));
    columns_row(t, "", "on disk to %s, applied to %s, checkpoint at %s",
                columns_number_text(a, s->persisted_index, sep),
                columns_number_text(b, s->applied_index, sep),
                columns_number_text(c, s->checkpoint_index, sep));
    columns_row(t, "events", "%s%s", columns_number_text(a, s->events, sep),
                s->first_index > 1 ? " (including those that were removed)" : "");
    columns_row(t, "disk", "%s of log, %s free%s", cli_bytes(x, s->log_bytes),
                cli_bytes(y, s->disk_free_bytes), s->disk_full ? "; FULL: events are refused" : "");
    hex_put(digest, s->digest.bytes, s->digest.size);
    columns_pair(t, "digest", digest);
    columns_row(t, "dedupe", "%s keys, %s in memory; %s runs, %s on disk",
                columns_number_text(a, s->dedupe_keys, sep), cli_bytes(x, s->dedupe_memory_bytes),
                columns_number_text(b, s->dedupe_runs, sep), cli_bytes(y, s->dedupe_disk_bytes));
    if (s->dedupe_lookups_per_s + s->dedupe_lookups_waiting > 0)
        columns_row(t, "late events", "%s a second, looked up on disk in %.1f ms; %s batches wait",
                    columns_number_text(a, s->dedupe_lookups_per_s, sep),
                    (double)s->dedupe_lookup_ns / 1e6,
                    columns_number_text(b, s->dedupe_lookups_waiting, sep));
    if (s->dedupe_repeated > 0)
        columns_row(t, "repeated ids", "%s, with another timestamp each: see the node's messages",
                    columns_number_text(a, s->dedupe_repeated, sep));
}

/* What is held, and what goes next. */
static void row_retention(struct columns *t, const sluice_v1_StatusResponse *s)
{
    const sluice_v1_RetentionStatus *r = &s->retention;
    char time[CLI_TIME_BYTES], until[CLI_TIME_BYTES], bytes[CLI_BYTES_BYTES];
    char events[COLUMNS_NUMBER_BYTES];

    if (r->held_ns != 0)
        columns_row(t, "held", "since %s", cli_time(time, r->held_ns));
    if (r->next_ns != 0)
        columns_row(t, "goes next", "at %s: %s events up to %s, %s", cli_time(time, r->next_ns),
                    columns_number_text(events, r->next_events, t->separators),
                    cli_time(until, r->next_until_ns), cli_bytes(bytes, r->next_bytes));
    if (r->waits_for[0] != '\0')
        columns_row(t, "retention", "waits since %s for: %s", cli_time(time, r->waits_since_ns),
                    r->waits_for);
    if (r->clock[0] != '\0')
        columns_pair(t, "clock", r->clock);
}

static void row_rules(struct columns *t, const sluice_v1_RulesStatus *r)
{
    columns_row(t, "rules",
                "%" PRIu32 ", and %" PRIu32 " alarms: %" PRIu32 " disabled, %" PRIu32
                " failing, %" PRIu32 " raised; %" PRIu64 " dead letters",
                r->rules, r->alarms, r->disabled, r->failing, r->raised, r->letters);
    for (pb_size_t i = 0; i < r->troubles_count; i++)
        columns_pair(t, "", r->troubles[i]);
}

static void row_gaps(struct columns *t, const sluice_v1_GapsStatus *g)
{
    const sluice_v1_GapCounts *c = &g->counts;

    if (c->streams > 0)
        columns_row(t, "streams", "%" PRIu32 ", with %" PRIu32 " open gap%s", c->streams,
                    g->stream_gaps, g->stream_gaps == 1 ? "" : "s");
    if (g->permanent_gaps > 0)
        columns_row(t, "", "permanent gaps among them, which need no action: %" PRIu32,
                    g->permanent_gaps);
    if (g->producers > 0)
        columns_row(t, "gaps",
                    "%" PRIu32 " open, with %" PRIu64 " batch%s; %" PRIu32 " producer%s, %" PRIu64
                    " restart%s, %" PRIu64 " jump%s",
                    g->gaps - g->stream_gaps, g->missing, g->missing == 1 ? "" : "es", g->producers,
                    g->producers == 1 ? "" : "s", c->restarts, c->restarts == 1 ? "" : "s",
                    c->jumps, c->jumps == 1 ? "" : "s");
    if (c->joined + c->evicted + c->untracked > 0)
        columns_row(t, "",
                    "for lack of room: gaps joined %" PRIu64 ", runs forgotten %" PRIu64
                    ", batches not tracked %" PRIu64,
                    c->joined, c->evicted, c->untracked);
    if (g->unreported > 0)
        columns_row(t, "",
                    "batches not tracked by this node: %" PRIu64
                    " (late and fresh events mixed, a protected name, or a full queue)",
                    g->unreported);
}

static void row_jobs(struct columns *t, const struct status_list *list)
{
    char text[48];

    for (size_t i = 0; i < list->jobs_count; i++) {
        const sluice_v1_JobStatus *j = &list->jobs[i];

        if (j->paused)
            columns_row(t, "job", "%s has paused for %s: %s", j->name,
                        duration_text(text, j->for_ns), j->text);
        else if (j->text[0] != '\0' &&
                 (strcmp(j->state, "working") == 0 || strcmp(j->state, "resting") == 0))
            columns_row(t, "job", "%s is %s", j->name, j->text);
    }
}

static void print_feeds(const sluice_v1_StatusResponse *s)
{
    struct columns *t =
        columns_open("lllrrrrrl", isatty(STDOUT_FILENO),
                     "feed|collector|state|events|lost|lag|reconnects|spool|last error");
    char bytes[CLI_BYTES_BYTES], time[CLI_TIME_BYTES];

    for (const sluice_v1_CollectedFeed *f = s->feeds; f < s->feeds + s->feeds_count; f++) {
        columns_text(t, "%s", f->state.name);
        columns_text(t, "%s", f->state.collector);
        columns_text(t, "%s", streams_condition_name(streams_condition(f, clock_unix_ns())));
        columns_number(t, f->state.events);
        columns_number(t, f->state.lost);
        columns_text(t, "%" PRIu64 " ms", f->state.lag_ms);
        columns_number(t, f->state.reconnects);
        columns_text(t, "%s", cli_bytes(bytes, f->state.spool_bytes));
        columns_text(t, "%s %s", f->state.error_ns != 0 ? cli_time(time, f->state.error_ns) : "-",
                     f->state.error);
    }
    putchar('\n');
    columns_close(t);
    for (const sluice_v1_CollectedFeed *f = s->feeds; f < s->feeds + s->feeds_count; f++) {
        const sluice_v1_FeedState *is = &f->state;

        if (streams_failing(f) > 0)
            printf("%s of %s has %" PRIu32 " failing stream%s: %s\n", is->name, is->collector,
                   is->failing_streams, is->failing_streams == 1 ? "" : "s", is->failure);
        if (is->notice_ns != 0)
            printf("%s of %s had a notice at %s: %s\n", is->name, is->collector,
                   cli_time(time, is->notice_ns), is->notice);
    }
}

static void print_text(const sluice_v1_StatusResponse *s, const struct status_list *list)
{
    struct columns *t = columns_open("ll", isatty(STDOUT_FILENO), NULL);
    char text[48], id[33], mem[32], problem[CLUSTER_PROBLEM_BYTES];
    size_t i;

    if (s->environment[0] != '\0')
        columns_pair(t, "environment", s->environment);
    columns_row(t, "node", "%" PRIu32 " %s, region %" PRIu32 " %s", s->node, s->node_name,
                s->region, s->region_name);
    row_role(t, s);
    if (s->error[0] != '\0')
        columns_pair(t, "error", s->error);
    if (problem_of(s, problem)[0] != '\0')
        columns_pair(t, "problem", problem);
    columns_row(t, "up", "%s, sluiced %s", duration_text(text, s->uptime_ns), s->version);
    columns_pair(t, "started in", duration_text(text, s->start_ns));
    row_log(t, s);
    rows_shared_work(t, s, &list->work);
    row_retention(t, s);
    row_jobs(t, list);
    if (s->has_archive)
        archive_status_rows(t, &s->archive, false);
    if (s->has_table)
        table_status_rows(t, &s->table, false);
    if (s->has_rules)
        row_rules(t, &s->rules);
    if (s->has_gaps)
        row_gaps(t, &s->gaps);
    if (s->io_engine[0] != '\0')
        columns_row(t, "io engine", "%s (%s)", s->io_engine, s->io_engine_reason);
    if (s->xdp[0] != '\0')
        columns_pair(t, "xdp", s->xdp);
    if (s->tls[0] != '\0')
        columns_pair(t, "tls", s->tls);
    columns_pair(t, "memory", cli_bytes(mem, s->rss_bytes));
    memory_lines_add(t, &list->memory);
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
    if (list->facts.slows_producers)
        columns_pair(t, "producers",
                     "the fastest are slowed, so that the index and the tree keep up");
    if (s->has_pause)
        row_pauses(t, &s->pause);
    for (i = 0; i < list->notes_count; i++)
        columns_pair(t, "note", list->notes[i].text);
    columns_close(t);
    feed_lines_print(s, stdout);
    if (s->feeds_count > 0)
        print_feeds(s);
}

/* Finds the critical problems that the status shows by itself, without the list of problems. */
static int judge(const sluice_v1_StatusResponse *s)
{
    char problem[CLUSTER_PROBLEM_BYTES];
    const bool has_bad_log = s->differs_from != 0 || s->lost_node != 0 ||
                             (s->node != s->leader && problem_of(s, problem)[0] != '\0');

    return s->error[0] || has_bad_log || s->disk_full || strcmp(s->role, "failed") == 0
               ? CLI_NEGATIVE
               : CLI_OK;
}

static bool ask_problems(const struct cli_options *o, bool is_patient,
                         sluice_v1_ClusterStatusResponse *ret)
{
    const sluice_v1_ClusterStatusRequest quick = PROBLEMS_REQUEST, patient = { .problems = true };
    const struct admin_request q = { .which = ADMIN_CLUSTER_STATUS,
                                     .cluster_status = is_patient ? patient : quick };

    return cli_call(o, &q, ADMIN_BODY_CLUSTER_STATUS, sluice_v1_ClusterStatusResponse_fields,
                    ret) == CLI_OK &&
           ret->has_problems;
}

/* The problems need the other members. If they cannot be had, the rest is shown without them. */
static int show(const struct cli_options *o, bool check, const sluice_v1_StatusResponse *s,
                const struct status_list *list)
{
    sluice_v1_ClusterStatusResponse *c = cli_alloc(sizeof *c);
    bool known = ask_problems(o, check, c);
    int rc = judge(s);

    /* Members that are only slow look like a lost quorum or region. Before that decides the exit
     * code, they get as much time as `sluice cluster status` gives them. */
    if (known && !check && rc == CLI_OK && s->leader != 0 &&
        problems_reach(&c->problems, sluice_v1_Problem_Severity_CRITICAL))
        known = ask_problems(o, true, c);
    if (check && !known)
        rc = cli_error(CLI_REFUSED, "--check needs the list of problems, and the node gave none");
    else if (known && problems_reach(&c->problems, check ? sluice_v1_Problem_Severity_WARNING
                                                         : sluice_v1_Problem_Severity_CRITICAL))
        rc = CLI_NEGATIVE;
    if (o->json) {
        json_t *all = status_json(s, list);

        if (known)
            json_object_set_new(all, "problems", problems_json(&c->problems));
        if (known && c->self.needs.has_spill)
            json_object_set_new(all, "spill", datagrams_spill_json(&c->self.needs.spill));
        rc = cli_print_json(all, rc);
    } else {
        print_text(s, list);
        if (known)
            problem_lines_print(stdout, &c->problems, list);
        rc = cli_finish(rc);
    }
    free(c);
    return rc;
}

int status_main(int argc, char **argv)
{
    struct status_options own = { 0 };
    struct cli_options o = { 0 };
    struct status_list list = { 0 };
    sluice_v1_StatusResponse *s;
    int rc = cli_parse(&command, argc, argv, &own, &o);

    if (rc >= 0)
        return rc;
    s = cli_alloc(sizeof *s);
    rc = cli_status_and_list(&o, s, &list);
    if (rc == CLI_OK)
        rc = show(&o, own.check, s, &list);
    status_list_fini(&list);
    free(s);
    return rc;
}
