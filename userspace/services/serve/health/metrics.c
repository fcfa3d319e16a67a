/*
 * metrics.c - see metrics.h.
 *
 * A family is written with all its samples, also when it has none, so that the page of the manual
 * can be compared with any node's answer. Only a blocked node leaves out the families that it
 * cannot read, because a 0 would be false.
 */
#include "serve/health/metrics.h"

#include <inttypes.h>
#include <string.h>

#include "base/clock.h"
#include "base/hex.h"
#include "base/job/pause.h"
#include "cluster/log/log.h"
#include "cluster/read/recent.h"
#include "net/fault.h"
#include "query/index/build.h"
#include "serve/health/metrics_edge.h"
#include "serve/health/metrics_memory.h"
#include "serve/health/metrics_spill.h"
#include "serve/health/metrics_subscriptions.h"
#include "serve/health/metrics_writer.h"
#include "serve/problem.h"
#include "store/gaps/streams.h"
#include "store/rules/rules.h"
#include "telemetry/function_counts.h"
#include "telemetry/latency.h"
#include "telemetry/ledger.h"

/* --- the node --------------------------------------------------------------------------------- */

static void put_node(struct writer *w, const sluice_v1_StatusResponse *s,
                     const struct status_list *list)
{
    static const char *const roles[] = { "starting", "waiting", "repairing", "fenced",
                                         "follower", "leader",  "failed",    "stopped" };
    char cluster[2 * sizeof s->cluster_id.bytes + 1], number[16];

    family(w, GAUGE, "build_info", "The release that runs, as a label; always 1.");
    sample(w, "version", s->version, 1);
    family(w, GAUGE, "node_info", "Names of the node, as labels; always 1.");
    hex_put(cluster, s->cluster_id.bytes, s->cluster_id.size);
    fputs("sluice_node_info{", w->out);
    snprintf(number, sizeof number, "%" PRIu32, s->node);
    put_label(w->out, "node", number);
    fputc(',', w->out);
    put_label(w->out, "node_name", s->node_name);
    snprintf(number, sizeof number, "%" PRIu32, s->region);
    fputc(',', w->out);
    put_label(w->out, "region", number);
    fputc(',', w->out);
    put_label(w->out, "region_name", s->region_name);
    fputc(',', w->out);
    put_label(w->out, "cluster", cluster);
    fputc(',', w->out);
    put_label(w->out, "environment", s->environment);
    fputs("} 1\n", w->out);
    family(w, GAUGE, "io_engine_info",
           "Whether the node uses io_uring or epoll, and why, as labels; always 1.");
    fputs("sluice_io_engine_info{", w->out);
    put_label(w->out, "engine", s->io_engine);
    fputc(',', w->out);
    put_label(w->out, "reason", s->io_engine_reason);
    fputs("} 1\n", w->out);
    family(w, GAUGE, "node_role", "1 for the role that the node has now, 0 for the others.");
    for (size_t i = 0; i < sizeof roles / sizeof roles[0]; i++)
        sample(w, "role", roles[i], strcmp(roles[i], s->role) == 0);
    one(w, GAUGE, "node_ready", "1 if the node can take and commit events now.",
        s->refuses[0] == '\0');
    one_seconds(w, GAUGE, "uptime_seconds", "Time since the start.", s->uptime_ns);
    one(w, GAUGE, "resident_memory_bytes", "Memory that the process has in RAM.", s->rss_bytes);
    one(w, GAUGE, "warnings", "Notes that `sluice status` shows now.", list->notes_count);
    family(w, GAUGE, "certificate_expiry_timestamp_seconds",
           "Unix time when the node's certificate or a CA of it expires; none without TLS.");
    if (s->certificate_until_s > 0)
        sample(w, NULL, "", (uint64_t)s->certificate_until_s);
    one(w, COUNTER, "traces_sent", "Requests and events whose spans a collector has accepted.",
        s->traces_sent);
    one(w, COUNTER, "traces_dropped",
        "Requests and events whose spans were dropped, since the collector is slow or gone.",
        s->traces_dropped);
    one(w, COUNTER, "spans_rejected", "Spans that a collector has rejected in an accepted request.",
        list->facts.spans_rejected);
}

static void put_problems(struct writer *w, const sluice_v1_ProblemList *list)
{
    family(w, GAUGE, "problem", "1 if this node lists a problem with that code, 0 if it does not.");
    for (enum problem_kind kind = 0; list != NULL && kind < PROBLEM_KINDS; kind++)
        fprintf(w->out, "sluice_problem{code=\"%s\",severity=\"%s\"} %d\n", problem_code(kind),
                problem_severity(kind), problems_have(list, kind));
}

static void put_cluster(struct writer *w, const sluice_v1_StatusResponse *s)
{
    one(w, GAUGE, "cluster_term", "The Raft term, without the epoch.",
        s->term & ((1u << CLUSTER_EPOCH_SHIFT) - 1));
    one(w, GAUGE, "cluster_epoch",
        "The epoch, which a failover between regions or a restore raises.", s->epoch);
    one(w, GAUGE, "cluster_leader_node", "The leader's number; 0: not known.", s->leader);
    one_seconds(w, GAUGE, "cluster_leader_silence_seconds",
                "Time since the leader was heard; 0 on the leader.", s->leader_heard_ns);
    one_seconds(w, GAUGE, "cluster_lag_seconds",
                "Replication lag: how stale a read at this node may be; +Inf: not known.",
                s->lag_ns);
    one_seconds(w, GAUGE, "cluster_stalled_seconds",
                "For how long the log here has not grown, although entries wait for it.",
                s->still_ns);
    one(w, GAUGE, "cluster_incomplete_node",
        "On the leader: a node that has lost confirmed entries and is not catching up; 0: none.",
        s->lost_node);
    one(w, GAUGE, "cluster_differing_node",
        "A node whose committed entries are not the same as this node's; 0: none.",
        s->differs_from);
    family(w, GAUGE, "peer_connected", "1 if this node has a connection to that member.");
    for (pb_size_t i = 0; i < s->peers_count; i++)
        sample_numbered(w, "peer", s->peers[i].node, s->peers[i].connected_ns > 0);
    family(w, GAUGE, "region_unconfirmed_entries",
           "Committed log entries that are not known to be in both regions; none with one region.");
    if (s->region_index > 0)
        sample(w, NULL, "",
               s->commit_index > s->region_index ? s->commit_index - s->region_index : 0);
    one_seconds(w, GAUGE, "region_unreachable_seconds",
                "For how long the leader has not heard a majority of each region; 0: it does.",
                s->region_lost_ns);
}

static void put_log(struct writer *w, const sluice_v1_StatusResponse *s,
                    const sluice_v1_SharedWork *work)
{
    one(w, GAUGE, "log_first_index", "Index of the first entry.", s->first_index);
    one(w, GAUGE, "log_last_index", "Index of the last entry.", s->last_index);
    one(w, GAUGE, "log_persisted_index", "Index of the last entry on this node's disk.",
        s->persisted_index);
    one(w, GAUGE, "log_commit_index", "Index of the last committed entry.", s->commit_index);
    one(w, GAUGE, "log_applied_index", "Index of the last applied entry.", s->applied_index);
    one(w, GAUGE, "log_checkpoint_index", "Index of the last checkpoint.", s->checkpoint_index);
    one(w, GAUGE, "log_events",
        "Events that the log has taken, including those that retention has removed.", s->events);
    one(w, GAUGE, "log_size_bytes", "Size of the log on this node's disk.", s->log_bytes);
    one(w, GAUGE, "disk_free_bytes", "Free space of the file system with the log.",
        s->disk_free_bytes);
    one(w, GAUGE, "disk_full", "1 if events are refused until the disk has room.", s->disk_full);
    one(w, GAUGE, "log_sealed_segments", "Complete segments on the node, packed or not.",
        s->segments);
    one(w, GAUGE, "index_missing_segments",
        "Sealed segments without an index, which queries have to read as a whole.",
        s->segments_without_index);
    one(w, COUNTER, "index_copied_segments",
        "Indexes that the node has copied from another node, instead of building them.",
        work->indexes_copied);
}

static void put_log_cache(struct writer *w)
{
    const struct recent_counts c = recent_counts(recent_of_process());

    one(w, GAUGE, "log_cache_limit_bytes", "Memory that the cache of recent records may use.",
        c.bytes_max);
    one(w, COUNTER, "log_cache_hits", "Reads that the cache of recent records has served.", c.hits);
    one(w, COUNTER, "log_cache_misses", "Reads of records that were not in that cache.", c.misses);
    one(w, COUNTER, "log_cache_copied_bytes", "Bytes of records copied into that cache.",
        c.copied_bytes);
}

static void put_archive(struct writer *w, const sluice_v1_ArchiveStatus *s)
{
    const uint64_t now_ns = clock_unix_ns();

    family(w, GAUGE, "tier_bytes", "Size of the log in each tier: segments, packs and bucket.");
    sample(w, "tier", "segments", s->segment_bytes);
    sample(w, "tier", "packs", s->pack_bytes);
    if (s->is_listed)
        sample(w, "tier", "bucket", s->bucket_bytes);
    one_seconds(w, GAUGE, "disk_time_to_full_seconds",
                "Time until the disk is full, by the forecast; +Inf: it is not filling.",
                s->disk_full_s != 0 ? s->disk_full_s * NS_PER_S : UINT64_MAX);
    family(w, GAUGE, "archive_newest_age_seconds",
           "Age of the newest record that is verified in the bucket; none without one.");
    if (s->safe_ns != 0)
        sample_seconds(w, NULL, "", now_ns > s->safe_ns ? now_ns - s->safe_ns : 0);
    family(w, GAUGE, "archive_events_at_risk",
           "Events that are not in the bucket yet; none without a bucket.");
    if (s->is_listed)
        sample(w, NULL, "", s->unsafe_events);
    one(w, GAUGE, "archive_problem", "1 if `sluice archive status` shows a problem.",
        s->problem[0] != '\0');
    one(w, GAUGE, "archive_missing_index",
        "An archived record that has no good pack in the bucket; 0: none.", s->missing_index);
    one(w, GAUGE, "archive_cache_bytes", "Memory of the cache for the bucket.", s->cache_bytes);
    one(w, COUNTER, "archive_uploaded_bytes", "Bytes that this node has uploaded.",
        s->uploaded_bytes);
    one(w, COUNTER, "archive_failures", "Steps of the archive that failed, and were tried again.",
        s->failures);
}

/* The node that writes the table has its figures. */
static void put_table(struct writer *w, const sluice_v1_TableStatus *s)
{
    const struct {
        const char *name, *help;
        uint64_t value;
    } size[] = {
        { "table_rows", "Rows of the table; only the leader has them.", s->rows },
        { "table_files", "Data files of the table; only the leader has them.", s->files },
        { "table_size_bytes", "Size of the table's data files; only the leader has it.", s->bytes },
    };

    for (size_t i = 0; i < sizeof size / sizeof *size; i++) {
        family(w, GAUGE, size[i].name, size[i].help);
        if (s->is_loaded)
            sample(w, NULL, "", size[i].value);
    }
    family(w, GAUGE, "table_behind_seconds",
           "Age of the oldest event that the table lacks; only the leader has it.");
    if (s->is_loaded)
        sample_seconds(w, NULL, "", s->behind_ns);
    one(w, GAUGE, "table_problem", "1 if the table's writer has a problem, or is too far behind.",
        s->problem[0] != '\0');
    one(w, COUNTER, "table_commits", "Snapshots that this node has committed.", s->commits);
    one(w, COUNTER, "table_written_bytes", "Bytes of data files that this node has written.",
        s->written_bytes);
    one(w, COUNTER, "table_failures", "Steps of the writer that failed, and were tried again.",
        s->failures);
    one(w, COUNTER, "table_overtaken_entries",
        "Entries that retention removed before the table had their events.", s->overtaken_entries);
}

static void put_signed(struct writer *w, const sluice_v1_SignedStatus *s)
{
    one(w, GAUGE, "checkpoint_events", "Events that the newest signed checkpoint covers.", s->size);
    one_seconds(w, GAUGE, "checkpoint_single_seconds",
                "For how long signed checkpoints have had only one region's signature.",
                s->single_ns);
    one(w, GAUGE, "checkpoint_differs", "1 if this node's events do not fit a signed checkpoint.",
        s->differs_at != 0);
    one(w, GAUGE, "checkpoint_problem", "1 if the status has a note about signed checkpoints.",
        s->problem[0] != '\0');
}

static void put_jobs(struct writer *w, const sluice_v1_JobStatus *all, size_t n)
{
    const uint64_t backlog_bytes = jobs_backlog_bytes();

    family(w, GAUGE, "job_problem", "1 if a background job fails, or makes no progress.");
    for (size_t i = 0; i < n; i++)
        sample(w, "name", all[i].name, all[i].problem[0] != '\0');
    family(w, COUNTER, "job_steps", "Steps that it has taken, since the start.");
    for (size_t i = 0; i < n; i++)
        sample(w, "name", all[i].name, all[i].steps);
    family(w, COUNTER, "job_failures", "Those that have failed.");
    for (size_t i = 0; i < n; i++)
        sample(w, "name", all[i].name, all[i].failures);
    family(w, GAUGE, "job_paused", "1 while a background job pauses in a burst.");
    for (size_t i = 0; i < n; i++)
        sample(w, "name", all[i].name, all[i].paused);
    one(w, GAUGE, "jobs_backlog_bytes",
        "Events since the slowest job that can pause was up to date; 0 until it first was.",
        backlog_bytes != JOBS_BACKLOG_UNKNOWN ? backlog_bytes : 0);
    one(w, COUNTER, "index_events", "Events that jobs and queries have read to index them.",
        index_build_events_taken());
}

static void put_dedupe(struct writer *w, const sluice_v1_StatusResponse *s)
{
    one(w, GAUGE, "dedupe_keys", "Event ids in the duplicate index.", s->dedupe_keys);
    one(w, GAUGE, "dedupe_memory_bytes", "Memory of the duplicate index.", s->dedupe_memory_bytes);
    one(w, GAUGE, "dedupe_disk_bytes", "Size of its files.", s->dedupe_disk_bytes);
    one(w, GAUGE, "dedupe_files", "Number of its files.", s->dedupe_runs);
    one(w, GAUGE, "dedupe_lookups_waiting", "Batches whose old events are being looked up on disk.",
        s->dedupe_lookups_waiting);
    one(w, GAUGE, "dedupe_lookups_per_second", "Events that were looked up in the last second.",
        s->dedupe_lookups_per_s);
    one_seconds(w, GAUGE, "dedupe_lookup_seconds", "How long a batch waited for that, on average.",
                s->dedupe_lookup_ns);
    one(w, COUNTER, "dedupe_repeated_ids",
        "Ids that came again with another timestamp, since the start.", s->dedupe_repeated);
}

static void put_workers(struct writer *w, const struct metrics_of *m)
{
    const sluice_v1_StatusResponse *s = &m->status;

    family(w, GAUGE, "worker_connections", "Open TCP connections.");
    for (pb_size_t i = 0; i < s->workers_count; i++)
        sample_numbered(w, "worker", s->workers[i].worker, s->workers[i].connections);
    family(w, GAUGE, "worker_blocks", "Blocks, which hold events until they are committed.");
    for (pb_size_t i = 0; i < s->workers_count; i++)
        sample_numbered(w, "worker", s->workers[i].worker, s->workers[i].blocks);
    family(w, GAUGE, "worker_blocks_free",
           "Free blocks; at 0, TCP clients wait and datagrams are dropped.");
    for (pb_size_t i = 0; i < s->workers_count; i++)
        sample_numbered(w, "worker", s->workers[i].worker, s->workers[i].blocks_free);
    one(w, GAUGE, "producers_slowed",
        "1 if the node has slowed its fastest producers in the last 5 s, so that its jobs keep up.",
        m->list.facts.slows_producers);
    one(w, COUNTER, "producer_waits", "Times that a connection was held back for up to 20 ms.",
        jobs_slowed_count());
    family(w, GAUGE, "pause_tolerance_seconds",
           "How long a pause may last at the present rate before a datagram is lost.");
    sample_seconds(w, "of", "disk",
                   s->has_pause && s->pause.disk_ms != UINT32_MAX ? s->pause.disk_ms * NS_PER_MS
                                                                  : UINT64_MAX);
    sample_seconds(w, "of", "worker", s->has_pause ? s->pause.worker_ms * NS_PER_MS : UINT64_MAX);
    one(w, GAUGE, "reader_connections", "Programs that read events by a subscription over TCP.",
        s->readers);
    one(w, GAUGE, "http_connections", "HTTP connections with a read in progress.",
        m->http_connections);
}

static void put_gaps(struct writer *w, const sluice_v1_GapsStatus *s,
                     const sluice_v1_GapsResponse *g)
{
    uint64_t missing = 0;

    one(w, GAUGE, "gaps_open", "Open gaps of producers and streams, without the permanent ones.",
        s->gaps - s->permanent_gaps);
    one(w, GAUGE, "gaps_permanent", "Open gaps of streams that no exchange can fill.",
        s->permanent_gaps);
    one(w, COUNTER, "gaps_opened", "Gaps that the log has recorded.", s->counts.opened);
    one(w, COUNTER, "gaps_joined", "Gaps that were joined with a neighbour, for lack of room.",
        s->counts.joined);
    one(w, COUNTER, "batches_received", "Batches of tracked producers in the log.",
        s->counts.received);
    one(w, GAUGE, "batches_missing", "Batches in open gaps.", s->missing);
    one(w, COUNTER, "batches_recovered", "Batches that came into an open gap.",
        s->counts.recovered);
    one(w, COUNTER, "batches_accepted_lost", "Missing batches that an operator has given up.",
        s->counts.accepted);
    one(w, COUNTER, "batches_untracked", "Batches whose numbers could not be tracked.",
        s->counts.untracked + s->unreported);
    one(w, GAUGE, "producers_tracked", "Producers whose batch numbers are tracked.", s->producers);
    one(w, COUNTER, "producer_restarts", "Times that a producer's numbers began again.",
        s->counts.restarts);
    one(w, COUNTER, "producer_jumps", "Times that a producer's numbers rose by more than 2^31.",
        s->counts.jumps);
    one(w, COUNTER, "producer_runs_evicted",
        "Runs of producers that were forgotten, for lack of room.", s->counts.evicted);
    one(w, GAUGE, "streams_tracked", "Streams that collectors have reported.", s->counts.streams);
    one(w, COUNTER, "streams_untracked",
        "Times that a stream or a feed was displaced or not tracked.", s->counts.streams_untracked);
    family(w, GAUGE, "producer_batches_missing",
           "Batches in open gaps, for the first producers that have any.");
    for (pb_size_t i = 0; i < g->runs_count; i++) {
        missing += g->runs[i].missing;
        if (i + 1 < g->runs_count &&
            strcmp(g->runs[i].run.producer, g->runs[i + 1].run.producer) == 0)
            continue;
        sample(w, "producer", g->runs[i].run.producer, missing);
        missing = 0;
    }
}

static void put_answers(struct writer *w, const struct http_answers *a)
{
    family(w, COUNTER, "http_answers",
           "Answers to HTTP requests, without those that send events, by status.");
    for (unsigned i = 0; i < HTTP_STATUSES_MAX; i++) {
        if (a->by_status[i] > 0)
            sample_numbered(w, "status", i, a->by_status[i]);
    }
}

/* --- the ledger ------------------------------------------------------------------------------- */

static uint64_t count_of(const sluice_v1_LedgerDrop *list, pb_size_t n, const char *reason)
{
    for (pb_size_t i = 0; i < n; i++)
        if (strcmp(list[i].reason, reason) == 0)
            return list[i].count;
    return 0;
}

static void put_datagrams(struct writer *w, const sluice_v1_LedgerResponse *l)
{
    one(w, COUNTER, "datagrams_seen", "UDP datagrams that have arrived.", l->datagrams_seen);
    one(w, COUNTER, "datagrams_delivered", "UDP datagrams whose events were looked at.",
        l->datagrams_delivered);
    family(w, COUNTER, "datagrams_dropped", "UDP datagrams that were dropped, by reason.");
    for (unsigned d = 0; d < DROP_N; d++) {
        const char *name = datagram_drop_name((enum datagram_drop)d);

        sample(w, "reason", name, count_of(l->drops, l->drops_count, name));
    }
}

/* A term of the account, by type. */
static void put_term(struct writer *w, const sluice_v1_LedgerResponse *l, enum kind kind,
                     const char *name, const char *help, size_t offset)
{
    family(w, kind, name, help);
    for (pb_size_t i = 0; i < l->types_count; i++) {
        uint64_t n;

        memcpy(&n, (const char *)&l->types[i] + offset, sizeof n);
        sample(w, "type", l->types[i].name, n);
    }
}

static void put_events(struct writer *w, const sluice_v1_LedgerResponse *l)
{
#define TERM(member) offsetof(sluice_v1_LedgerType, member)
    put_term(w, l, COUNTER, "events_decoded", "Events that have arrived, by type.", TERM(decoded));
    put_term(w, l, COUNTER, "events_invalid", "Events that failed validation.", TERM(invalid));
    put_term(w, l, COUNTER, "events_refused",
             "Events that were refused because of a setting, a rate limit or overload.",
             TERM(refused));
    put_term(w, l, COUNTER, "events_duplicate", "Events that the log had already.",
             TERM(duplicate));
    put_term(w, l, COUNTER, "events_conflict", "Events with a known id but different contents.",
             TERM(conflict));
    put_term(w, l, COUNTER, "events_committed", "Events that were added to the log.",
             TERM(committed));
    put_term(w, l, COUNTER, "events_unaccounted",
             "Events that were in flight when an earlier run was killed, or that the spill lost.",
             TERM(unaccounted));
    put_term(w, l, GAUGE, "events_in_flight", "Events that are not answered yet.", TERM(in_flight));
    put_term(w, l, COUNTER, "events_spilled",
             "Events that were written to the spill. They are in flight until their replay.",
             TERM(spilled));
#undef TERM
    family(w, COUNTER, "events_rejected", "Invalid and refused events, by reason.");
    for (unsigned i = 1; i < LEDGER_REASONS; i++) {
        const char *name = reason_name(i);

        if (strcmp(name, "unknown") != 0)
            sample(w, "reason", name, count_of(l->reasons, l->reasons_count, name));
    }
}

#define TOKEN "token_" /* in the account, before the reason */

/* The names in the account are those of the metrics. */
static void put_streams(struct writer *w, const sluice_v1_LedgerResponse *l)
{
    static const struct {
        const char *name, *help;
    } known[] = {
        { "connections_accepted", "TCP connections that were accepted." },
        { "connections_refused", "TCP connections that were refused, for any reason." },
        { "connections_denied", "Of the refused ones, those from a source that is not allowed." },
        { "connections_unauthenticated", "Of the refused ones, those without a valid token." },
        { "connections_closed", "TCP connections that have ended." },
        { "connections_timed_out", "TCP connections that were closed because the client was slow "
                                   "or silent." },
        { "frames", "Frames that clients have sent over TCP." },
        { "frames_malformed", "Of these, those that were not valid." },
        { "receipts", "Receipts that were sent over TCP." },
        { "receipts_undeliverable", "Receipts whose client had gone." },
        { "receive_paused", "Times that back-pressure made a worker stop reading from TCP." },
        { "udp_receipts", "Receipts that were sent in datagrams." },
        { "udp_receipts_unsent", "Receipts that did not fit into a datagram, or were not taken by "
                                 "the socket." },
        { "region_receipts", "Receipts for events that both regions have confirmed." },
        { "region_degraded", "Receipts that say that only the active region has the events." },
        { "region_late", "Receipts that say that the other region did not answer in time." },
        { "late_events", "Events too old for the duplicate index's memory." },
        { "late_refused", "Such events that were refused because too many were waiting." },
    };

    for (pb_size_t i = 0; i < l->streams_count; i++) {
        const char *help = "See `sluice ledger`.";

        if (strncmp(l->streams[i].reason, TOKEN, strlen(TOKEN)) == 0)
            continue;

        for (size_t k = 0; k < sizeof known / sizeof known[0]; k++)
            if (strcmp(known[k].name, l->streams[i].reason) == 0)
                help = known[k].help;
        one(w, COUNTER, l->streams[i].reason, help, l->streams[i].count);
    }
}

static void put_tokens(struct writer *w, const sluice_v1_LedgerResponse *l)
{
    family(w, COUNTER, "tokens_refused", "Tokens that were refused, by reason.");
    for (enum token_fault f = TOKEN_MISSING; f < TOKEN_FAULTS; f++) {
        char name[sizeof l->streams[0].reason];

        snprintf(name, sizeof name, TOKEN "%s", token_fault_name(f));
        sample(w, "reason", token_fault_name(f), count_of(l->streams, l->streams_count, name));
    }
}

static void put_balance(struct writer *w, const sluice_v1_LedgerResponse *l)
{
    bool xdp = l->has_xdp && l->xdp.present;

    family(w, GAUGE, "ledger_balances",
           "1 if this part of the account balances, as `sluice ledger` shows it.");
    sample(w, "part", "datagrams", l->datagrams_balance);
    sample(w, "part", "events", l->events_balance);
    sample(w, "part", "log", l->log_agrees);
    sample(w, "part", "xdp", !xdp || (l->xdp.balances && l->xdp.rings_agree));
}

/* --- times ------------------------------------------------------------------------------------ */

static void put_stages(struct writer *w, const sluice_v1_LedgerResponse *l)
{
    family(w, COUNTER, "stage_events", "Events that have entered a stage of the workers.");
    for (pb_size_t i = 0; i < l->stages_count; i++)
        sample(w, "stage", l->stages[i].name, l->stages[i].events);
    family(w, COUNTER, "stage_seconds",
           "Time that the workers have spent in a stage. For lone events, it is sampled.");
    for (pb_size_t i = 0; i < l->stages_count; i++)
        sample_seconds(w, "stage", l->stages[i].name, l->stages[i].ns);
}

static void put_latency(struct writer *w, const sluice_v1_Latency *l)
{
    uint64_t sum = 0;

    family(w, HISTOGRAM, "event_latency_seconds",
           "Time from the arrival of an event's block to its answer.");
    for (pb_size_t i = 0; i < l->events_count; i++) {
        sum += l->events[i];
        put_bucket(w, NULL, "", i < LATENCY_BOUNDS ? latency_bound_ns[i] : 0, sum);
    }
    if (l->events_count > 0)
        put_histogram_end(w, NULL, "", l->sum_ns, sum);
}

/* --- feeds ------------------------------------------------------------------------------------ */

static void begin_line(struct writer *w, const sluice_v1_FeedLine *l)
{
    fprintf(w->out, "sluice_%s%s{", w->name, w->kind == COUNTER ? "_total" : "");
    put_label(w->out, "feed", l->feed);
    fputc(',', w->out);
    put_label(w->out, "line", l->line);
    fputs("} ", w->out);
}

static void put_lines(struct writer *w, const sluice_v1_StatusResponse *s, enum kind kind,
                      const char *name, const char *help, size_t offset)
{
    family(w, kind, name, help);
    for (pb_size_t i = 0; i < s->lines_count; i++) {
        uint64_t n;

        memcpy(&n, (const char *)&s->lines[i] + offset, sizeof n);
        begin_line(w, &s->lines[i]);
        if (strstr(name, "_seconds") == NULL)
            fprintf(w->out, "%" PRIu64 "\n", n);
        else
            put_seconds(w->out, n != UINT64_MAX ? n : s->uptime_ns);
    }
}

static void put_feeds(struct writer *w, const sluice_v1_StatusResponse *s)
{
#define PART(member) offsetof(sluice_v1_FeedLine, member)
    family(w, GAUGE, "line_up", "1 if the line's group is joined, and its interface is up.");
    for (pb_size_t i = 0; i < s->lines_count; i++) {
        begin_line(w, &s->lines[i]);
        fprintf(w->out, "%d\n", s->lines[i].problem[0] == '\0');
    }
    put_lines(w, s, COUNTER, "line_join_failures",
              "Attempts to join the line's group that have failed.", PART(join_failures));
    put_lines(w, s, COUNTER, "line_datagrams", "Datagrams that the line has delivered.",
              PART(datagrams));
    put_lines(w, s, COUNTER, "line_first", "Of these, the ones that came before any other copy.",
              PART(first));
    put_lines(w, s, COUNTER, "line_missed",
              "Datagrams that only other lines have delivered in time.", PART(missed));
    put_lines(w, s, GAUGE, "line_lag_seconds",
              "How long after the first copy the line's latest datagrams came, on average.",
              PART(lag_ns));
    put_lines(w, s, COUNTER, "line_delay_seconds", "That time, added up for all of its datagrams.",
              PART(lag_sum_ns));
    put_lines(w, s, GAUGE, "line_silence_seconds",
              "Time since the line's last datagram, or since the start.", PART(silent_ns));
#undef PART
}

/* --- rules ------------------------------------------------------------------------------------ */

static void put_rules(struct writer *w, const sluice_v1_RulesStatus *r)
{
    const uint64_t now_ns = clock_unix_ns();

    one(w, GAUGE, "rules_enabled", "Rules and alarms that are enabled.",
        r->rules + r->alarms - r->disabled);
    one(w, GAUGE, "rules_failing",
        "Of those, the ones whose last attempt has failed, or that cannot run.", r->failing);
    one(w, GAUGE, "rule_breakers_open", "Of those, the ones whose breaker is open or half open.",
        r->breakers_open);
    one(w, GAUGE, "alarms_raised", "Alarms in the state alarm.", r->raised);
    one(w, GAUGE, "dead_letters", "Open dead letters.", r->letters);
    one(w, COUNTER, "rule_events_delivered", "Events that rules have delivered.",
        r->counts.delivered);
    one(w, COUNTER, "rule_events_failed", "Events that rules could not deliver.", r->counts.failed);
    one(w, COUNTER, "rule_skips",
        "Times that events were removed or lost before a rule had read them, or that retention "
        "removed the events of its open dead letters.",
        r->counts.skips);
    one(w, COUNTER, "rule_attempts_failed",
        "Attempts of rules that have failed, or in which the target has refused events.",
        r->counts.failures);
    one_seconds(
        w, GAUGE, "rule_lag_seconds",
        "For how long the oldest undelivered event has waited for its rule; 0 below a second.",
        r->waiting_ns != 0 && now_ns > r->waiting_ns ? now_ns - r->waiting_ns : 0);
}

static void put_executions(struct writer *w, const sluice_v1_RuleCounts *c)
{
    uint64_t sum = 0;

    one(w, COUNTER, "executions_started",
        "Executions of flows that have started, or started again.", c->executions_started);
    one(w, COUNTER, "executions_succeeded", "Executions that have succeeded, also after a Catch.",
        c->executions_succeeded);
    one(w, COUNTER, "executions_failed", "Executions that have failed or timed out.",
        c->executions_failed);
    one(w, COUNTER, "execution_failures_caught", "Failures of states that a Catch has handled.",
        c->caught);
    family(w, HISTOGRAM, "execution_duration_seconds",
           "Time from the start of an execution to its end.");
    for (unsigned i = 0; i <= RULE_DURATIONS; i++) {
        sum += i < c->execution_durations_count ? c->execution_durations[i] : 0;
        put_bucket(w, NULL, "", i < RULE_DURATIONS ? rule_duration_ms[i] * NS_PER_MS : 0, sum);
    }
    put_histogram_end(w, NULL, "", c->execution_sum_us * NS_PER_US, sum);
}

static void put_functions(struct writer *w)
{
    static const char *const counters[FUNCTION_COUNTS][2] = {
        [FUNCTION_CALLS] = { "function_calls", "Calls that have ended. Each attempt is one." },
        [FUNCTION_ERRORS] = { "function_errors",
                              "Of those, the ones that got an error or no answer." },
        [FUNCTION_FAILOVERS] = { "function_failovers",
                                 "Times that a call went on to another address." },
    };
    const struct function_counts *all;
    const uint32_t n = function_counts_all(&all);

    for (unsigned i = 0; i < FUNCTION_COUNTS; i++) {
        family(w, COUNTER, counters[i][0], counters[i][1]);
        for (const struct function_counts *f = all; f < all + n; f++)
            sample(w, "function", f->name, f->count[i]);
    }
    family(w, HISTOGRAM, "function_duration_seconds", "Time from sending a call to its end.");
    for (const struct function_counts *f = all; f < all + n; f++) {
        uint64_t sum = 0;

        for (unsigned i = 0; i <= RULE_DURATIONS; i++) {
            sum += f->durations[i];
            put_bucket(w, "function", f->name,
                       i < RULE_DURATIONS ? rule_duration_ms[i] * NS_PER_MS : 0, sum);
        }
        put_histogram_end(w, "function", f->name, f->sum_us * NS_PER_US, sum);
    }
}

/* Leaves the list of labels open. */
static void begin_collector(struct writer *w, const sluice_v1_CollectedFeed *f)
{
    fprintf(w->out, "sluice_%s%s", w->name, w->kind == COUNTER ? "_total" : "");
    put_label(w->out, "{collector", f->state.collector);
    put_label(w->out, ",feed", f->state.name);
    put_label(w->out, ",source", f->source);
}

static void put_collectors(struct writer *w, const sluice_v1_StatusResponse *s)
{
    static const struct {
        enum kind kind;
        const char *name;
        size_t offset;
        const char *help;
    } figures[] = {
        { COUNTER, "collector_events", offsetof(sluice_v1_FeedState, events),
          "Events of the feed since the collector began." },
        { COUNTER, "collector_lost", offsetof(sluice_v1_FeedState, lost),
          "Messages and events that could not be read, spooled or stored." },
        { COUNTER, "collector_reconnects", offsetof(sluice_v1_FeedState, reconnects),
          "Times that the feed has connected again." },
        { GAUGE, "collector_spool_bytes", offsetof(sluice_v1_FeedState, spool_bytes),
          "Bytes that wait in the spool." },
        { GAUGE, "collector_lag_seconds", offsetof(sluice_v1_FeedState, lag_ms),
          "From the time of the last stored event to its receipt." },
        { GAUGE, "collector_silence_seconds", offsetof(sluice_v1_FeedState, silent_ms),
          "How long the feed was silent at the last report." },
    };

    family(w, GAUGE, "collector_state", "1, with the state of the collector's feed.");
    for (const sluice_v1_CollectedFeed *f = s->feeds; f < s->feeds + s->feeds_count; f++) {
        begin_collector(w, f);
        fprintf(w->out, ",state=\"%s\"} 1\n",
                streams_condition_name(streams_condition(f, clock_unix_ns())));
    }
    family(w, GAUGE, "collector_failing_streams", "Streams of the feed that do not work now.");
    for (const sluice_v1_CollectedFeed *f = s->feeds; f < s->feeds + s->feeds_count; f++) {
        begin_collector(w, f);
        fprintf(w->out, "} %" PRIu32 "\n", streams_failing(f));
    }
    for (size_t i = 0; i < sizeof figures / sizeof *figures; i++) {
        family(w, figures[i].kind, figures[i].name, figures[i].help);
        for (const sluice_v1_CollectedFeed *f = s->feeds; f < s->feeds + s->feeds_count; f++) {
            uint64_t n;

            memcpy(&n, (const char *)&f->state + figures[i].offset, sizeof n);
            begin_collector(w, f);
            if (strstr(w->name, "_seconds") != NULL)
                fprintf(w->out, "} %.3f\n", (double)n / 1000);
            else
                fprintf(w->out, "} %" PRIu64 "\n", n);
        }
    }
}

void metrics_write(FILE *out, const struct metrics_of *m, bool open_metrics)
{
    struct writer w = { .out = out, .open_metrics = open_metrics };
    const bool is_blocked = status_list_find_note(&m->list, FAULT_KIND(NO_PROGRESS)) != NULL;

    put_node(&w, &m->status, &m->list);
    put_problems(&w, m->problems);
    put_cluster(&w, &m->status);
    one(&w, GAUGE, "events_set_aside",
        "Events that a failover has set aside, until they are reconciled.",
        m->status.events_set_aside);
    put_log(&w, &m->status, &m->list.work);
    put_log_cache(&w);
    metrics_put_memory(&w, &m->list.memory);
    if (!is_blocked)
        put_archive(&w, &m->status.archive);
    put_table(&w, &m->status.table);
    put_signed(&w, &m->status.signed_status);
    put_jobs(&w, m->list.jobs, m->list.jobs_count);
    put_dedupe(&w, &m->status);
    caps_put_metrics(&w, &m->caps);
    put_workers(&w, m);
    metrics_put_subscriptions(&w, m);
    if (!is_blocked) {
        put_gaps(&w, &m->status.gaps, &m->gaps);
        put_collectors(&w, &m->status);
        put_rules(&w, &m->status.rules);
        put_executions(&w, &m->status.rules.counts);
    }
    put_functions(&w);
    put_answers(&w, m->http_answers);
    put_datagrams(&w, &m->ledger);
    put_events(&w, &m->ledger);
    metrics_put_spill(&w, &m->ledger.spill);
    put_streams(&w, &m->ledger);
    put_tokens(&w, &m->ledger);
    put_balance(&w, &m->ledger);
    put_stages(&w, &m->ledger);
    put_latency(&w, &m->status.latency);
    metrics_put_host_drops(&w, &m->ledger);
    metrics_put_xdp(&w, &m->xdp);
    put_feeds(&w, &m->status);
    if (open_metrics)
        fputs("# EOF\n", out);
}
