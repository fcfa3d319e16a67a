/*
 * operate_node.c - answers the admin server's questions about the node. Admin thread.
 */
#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "archiver/archiver.h"
#include "base/alloc.h"
#include "base/clock.h"
#include "base/file.h"
#include "base/io_engine.h"
#include "base/job/pause.h"
#include "base/text_fault.h"
#include "client/sluice.h"
#include "cluster/failover/orphan.h"
#include "base/utf8.h"
#include "daemon/answer/operate_blocked.h"
#include "daemon/state/operate.h"
#include "daemon/state/pipeline_memory.h"
#include "daemon/state/relay.h"
#include "ingest/xdp/bypass.h"
#include "net/fault.h"
#include "store/gaps/list.h"

static uint64_t rss_bytes(void)
{
    unsigned long long size, resident;
    char line[128];

    if (!file_read_line("/proc/self/statm", line, sizeof line) ||
        sscanf(line, "%llu %llu", &size, &resident) != 2)
        return 0;
    return resident * (uint64_t)sysconf(_SC_PAGESIZE);
}

static const char *role_name(enum cluster_state s)
{
    switch (s) {
    case CLUSTER_STARTING:
        return "starting";
    case CLUSTER_WAITING:
        return "waiting";
    case CLUSTER_REPAIRING:
        return "repairing";
    case CLUSTER_FENCED:
        return "fenced";
    case CLUSTER_FOLLOWER:
        return "follower";
    case CLUSTER_LEADER:
        return "leader";
    case CLUSTER_FAILED:
        return "failed";
    default:
        return "stopped";
    }
}

static void add_note(struct status_list *list, const char *note)
{
    status_list_add_note(list, FAULT_KIND(OTHER), note);
}

static void add_proofs(const struct pipeline *p, sluice_v1_StatusResponse *r,
                       struct status_list *list)
{
    const uint64_t last = p->tree != NULL ? tree_unproved(p->tree) : 0;
    char note[STATUS_NOTE_BYTES];

    r->has_signed_status = signer_status(p->signer, &r->signed_status);
    if (r->signed_status.problem[0] != '\0')
        status_list_add_note(list, FAULT_KIND(PROOFS), r->signed_status.problem);
    if (last == 0)
        return;
    snprintf(
        note, sizeof note,
        "checkpoints cannot prove the events up to record %" PRIu64
        " on this node, which lacks the hashes in front of its log: see docs/operate/proofs.md",
        last);
    status_list_add_note(list, FAULT_KIND(PROOFS), note);
}

static void add_port_note(struct status_list *list, const struct prefilter_port *port)
{
    char note[STATUS_NOTE_BYTES], current[PREFILTER_NOTE_BYTES];
    const char *at = prefilter_current_note(port, current);

    if (port->mode != PREFILTER_SOCKET && !port->attached) {
        snprintf(note, sizeof note, "xdp on %.15s: the program is no longer attached", port->name);
        add_note(list, note);
    }
    while (*at != '\0') { /* a note for each reason */
        const char *end = strstr(at, PREFILTER_NOTE_END);
        size_t bytes = end ? (size_t)(end - at) : strlen(at);

        snprintf(note, sizeof note, "xdp on %.15s: %.*s", port->name, (int)bytes, at);
        add_note(list, note);
        at += bytes + (end ? strlen(PREFILTER_NOTE_END) : 0);
    }
}

static void add_xdp_notes(struct pipeline *p, struct status_list *list)
{
    char note[STATUS_NOTE_BYTES];

    for (uint32_t i = 0; i < prefilter_ports(p->prefilter); i++)
        add_port_note(list, prefilter_port(p->prefilter, i));
    if (bypass_is_recent(p->prefilter))
        add_note(list, BYPASS_NOTE);
    if (prefilter_lines_note(p->prefilter, note, sizeof note))
        add_note(list, note);
}

static void add_listening(struct pipeline *p, sluice_v1_StatusResponse *r, uint16_t udp,
                          uint16_t tcp)
{
    const struct config_addresses *a = &p->config->ingest.address;
    const size_t max = sizeof r->listening / sizeof r->listening[0];
    char ip[INET6_ADDRSTRLEN];

    for (uint32_t i = 0; i < a->n; i++) {
        bool v4 = IN6_IS_ADDR_V4MAPPED(&a->at[i].ip);

        config_address_text(&a->at[i].ip, ip);
        if (udp != 0 && r->listening_count < max)
            snprintf(r->listening[r->listening_count++], sizeof r->listening[0],
                     v4 ? "udp %s:%u" : "udp [%s]:%u", ip, udp);
        if (tcp != 0 && r->listening_count < max)
            snprintf(r->listening[r->listening_count++], sizeof r->listening[0],
                     v4 ? "tcp %s:%u" : "tcp [%s]:%u", ip, tcp);
    }
}

/* For a minute after the last late event, or after there was no room for all of them. */
static void add_late_note(struct status_list *list, bool late, const struct ledger *l)
{
    char note[STATUS_NOTE_BYTES];

    if (!late && l->late_refused == 0)
        return;
    snprintf(note, sizeof note,
             "events too old for the dedupe index's memory: %ju taken, in blocks of their own; "
             "%ju refused as overloaded",
             (uintmax_t)l->late_events, (uintmax_t)l->late_refused);
    add_note(list, note);
}

static void add_latency(sluice_v1_StatusResponse *r, const struct latency *l)
{
    static_assert(sizeof r->latency.events == sizeof l->n, "all places");
    r->has_latency = true;
    r->latency.events_count = LATENCY_BOUNDS + 1;
    for (unsigned i = 0; i <= LATENCY_BOUNDS; i++)
        r->latency.events[i] += l->n[i];
    r->latency.sum_ns += l->sum_ns;
}

/* The worker that loses first decides. */
static void add_pause(sluice_v1_StatusResponse *r, const struct worker_snapshot *s)
{
    if (s->worker_pause_ms == UINT32_MAX)
        return;
    if (!r->has_pause || s->worker_pause_ms < r->pause.worker_ms)
        r->pause.worker_ms = s->worker_pause_ms;
    if (!r->has_pause || s->disk_pause_ms < r->pause.disk_ms)
        r->pause.disk_ms = s->disk_pause_ms;
    r->has_pause = true;
}

static void status_workers(struct pipeline *p, sluice_v1_StatusResponse *r,
                           struct status_list *list)
{
    char note[STATUS_NOTE_BYTES];
    struct ledger all = { 0 };
    struct worker_snapshot s;
    bool late = false;

    list->facts.slows_producers = jobs_slow_producers(clock_monotonic_ns());
    pthread_mutex_lock(&p->snapshot_lock);
    for (unsigned i = 0; i < p->workers; i++) {
        worker_snapshot(p->worker[i], &s);
        ledger_add(&all, &s.ledger);
        add_latency(r, &s.latency);
        add_pause(r, &s);
        late |= s.late;
        r->workers[i] = (sluice_v1_WorkerStatus){ i, s.connections, s.blocks_free, s.blocks };
        if (s.fallback[0] != '\0')
            add_note(list, s.fallback);
        if (s.flood)
            add_note(list, "class 3 sends more than the node can store, and is held back for the "
                           "receipts of class 0 (pipeline.flood_percent)");
        if (i == 0)
            add_listening(p, r, s.udp_port, s.tcp_port);
    }
    r->workers_count = (pb_size_t)p->workers;
    pthread_mutex_unlock(&p->snapshot_lock);
    add_late_note(list, late, &all);
    if (all.datagram_drop[DROP_TOO_LONG] == 0)
        return;
    snprintf(note, sizeof note,
             "datagrams dropped as too long: %ju; ingest.udp.datagram_bytes_max is %ju bytes",
             (uintmax_t)all.datagram_drop[DROP_TOO_LONG],
             (uintmax_t)p->config->ingest.udp.datagram_bytes_max);
    add_note(list, note);
}

static void add_files(struct pipeline *p, sluice_v1_StatusResponse *r, struct status_list *list)
{
    char note[FILES_NOTES][FILES_NOTE_BYTES];

    files_status(p, r->tls, sizeof r->tls, note);
    for (unsigned i = 0; i < FILES_NOTES; i++) {
        if (note[i][0] != '\0')
            add_note(list, note[i]);
    }
    if (p->tls != NULL) {
        struct tls_identity who;

        tls_context_identity(p->tls, &who);
        r->certificate_until_s = who.end.until_s;
    }
    const struct exporter_counts traces = exporter_count(p->exporter);

    r->traces_sent = traces.sent;
    r->traces_dropped = traces.dropped;
    list->facts.spans_rejected = traces.rejected_spans;
}

static void add_indexes(const struct pipeline *p, sluice_v1_StatusResponse *r,
                        sluice_v1_SharedWork *work)
{
    const struct indexer_counts counts = indexer_count(p->indexer);

    r->segments = counts.segments;
    r->segments_without_index = counts.without;
    work->index_maker = counts.maker;
    work->indexes_copied = counts.copied;
}

static void add_readers(struct pipeline *p, sluice_v1_StatusResponse *r)
{
    const struct readers *readers = atomic_load(&p->readers);

    r->readers = readers != NULL ? readers_connections(readers) : 0;
}

/* Why can this node not take events and have them committed now? */
static void add_refusal(struct pipeline *p, const struct cluster_status *c,
                        sluice_v1_StatusResponse *r)
{
    const char *why = c->state == CLUSTER_STARTING    ? "the node is starting"
                      : c->state == CLUSTER_WAITING   ? "the node is of no cluster yet"
                      : c->state == CLUSTER_REPAIRING ? "the node's log is being repaired"
                      : c->state == CLUSTER_FENCED    ? "the node's region was given up"
                      : c->state >= CLUSTER_FAILED    ? "the node has stopped"
                      : c->unready[0] != '\0'         ? c->unready
                      : c->leader == 0 || c->leader_heard_ns > CLUSTER_FORWARD_MS * NS_PER_MS
                          ? "the cluster has no leader now"
                      : p->workers_started < p->workers ? "the node is starting"
                                                        : NULL;
    const bool is_working = why == NULL;

    if (is_working)
        why = c->disk_full          ? "the disk is full"
              : c->majority_is_full ? "the disks of the followers are full"
                                    : NULL;
    if (why != NULL)
        snprintf(r->refuses, sizeof r->refuses, "%s", why);
    else
        pipeline_refusal(p, r->refuses, sizeof r->refuses);
    r->refuses_by_setting = is_working && r->refuses[0] != '\0';
}

static void add_dedupe(struct pipeline *p, sluice_v1_StatusResponse *r)
{
    struct dedupe_stats d;

    store_stats(p->store, &d);
    r->dedupe_keys = d.events;
    r->dedupe_memory_bytes = d.memory_bytes;
    r->dedupe_runs = d.runs;
    r->dedupe_disk_bytes = d.disk_bytes;
    r->dedupe_lookups_waiting = d.lookups_waiting;
    r->dedupe_lookups_per_s = d.lookups_per_s;
    r->dedupe_lookup_ns = d.lookup_ns;
    r->dedupe_repeated = d.repeated;
}

/* A command has another working directory than the node, so a relative path would mislead it. */
static void add_data_dir(const struct pipeline *p, sluice_v1_StatusResponse *r)
{
    const char *dir = p->config->data.dir;
    char absolute[PATH_MAX];

    if (dir[0] != '/' && realpath(dir, absolute) != NULL && strlen(absolute) < sizeof r->data_dir)
        dir = absolute;
    snprintf(r->data_dir, sizeof r->data_dir, "%.*s", (int)sizeof r->data_dir - 1, dir);
}

static void add_io_engine(const struct pipeline *p, sluice_v1_StatusResponse *r)
{
    snprintf(r->io_engine, sizeof r->io_engine, "%s", io_engine_name(io_engine_get()));
    snprintf(r->io_engine_reason, sizeof r->io_engine_reason, "%s", p->io_reason);
}

static void add_relay_note(struct status_list *list)
{
    char note[STATUS_NOTE_BYTES];

    if (relay_lost() == 0)
        return;
    snprintf(note, sizeof note, "stderr: %llu lines could not be written; is it read?",
             (unsigned long long)relay_lost());
    add_note(list, note);
}

static void add_gaps(struct pipeline *p, sluice_v1_StatusResponse *r)
{
    r->has_gaps = pipeline_gaps_status(p, &r->gaps);
    if (r->gaps.feeds > 0)
        pipeline_gaps_feeds(p, r);
}

static void add_replication(const struct cluster_status *c, sluice_v1_StatusResponse *r)
{
    r->leader = c->leader;
    r->leader_heard_ns = c->leader_heard_ns;
    r->lag_ns = c->lag_ns;
    r->behind_ms = c->behind_ms;
    r->still_ns = c->still_ns;
    r->lost_node = c->lost_node;
    r->differs_from = c->differs_from;
    r->differs_at = c->differs_at;
}

static void add_cluster_notes(const struct cluster_status *c, struct status_list *list)
{
    if (c->note[0] != '\0')
        add_note(list, c->note);
    if (c->is_blocked)
        status_list_add_note(
            list, FAULT_KIND(NO_PROGRESS),
            "this node is blocked, so its status lacks peers, rules, gaps and feeds");
    if (c->disk_full)
        status_list_add_note(list, FAULT_KIND(DISK_FULL),
                             "disk full: new events are refused until there is room");
    if (c->waits_for_region)
        add_note(list,
                 "removed events stay on the disk until the other region knows of it: bring that "
                 "region back, or remove each of its nodes with sluice cluster remove N --dead");
    if (c->state == CLUSTER_WAITING && c->note[0] == '\0')
        add_note(list,
                 "of no cluster yet: it waits for sluice cluster init, or to be added to one");
}

void pipeline_put_job(const struct job_status *s, sluice_v1_JobStatus *ret)
{
    static const char *const states[] = {
        [JOB_RESTS] = "resting",  [JOB_WORKS] = "working", [JOB_WAITS] = "waiting",
        [JOB_PAUSES] = "waiting", [JOB_FAILS] = "failing", [JOB_STALLS] = "stalled",
    };

    *ret = (sluice_v1_JobStatus){ .for_ns = s->for_ns,
                                  .steps = s->steps,
                                  .failures = s->failures,
                                  .paused = s->state == JOB_PAUSES,
                                  .backlog_bytes = s->backlog_bytes,
                                  .has_index = s->position.is_known,
                                  .index = s->position.index };
    snprintf(ret->name, sizeof ret->name, "%s", s->kind->name);
    snprintf(ret->state, sizeof ret->state, "%s", states[s->state]);
    snprintf(ret->text, sizeof ret->text, "%.*s", (int)sizeof ret->text - 1, s->text);
    utf8_make_plain(ret->text);
    if (s->state >= JOB_FAILS)
        snprintf(ret->problem, sizeof ret->problem, "%s", s->kind->problem ?: "job_failing");
}

static void add_job(void *list, const struct job_status *s)
{
    sluice_v1_JobStatus job;

    pipeline_put_job(s, &job);
    status_list_add_job(list, &job);
}

static void fill_status(struct pipeline *p, sluice_v1_StatusResponse *r, struct status_list *list)
{
    struct cluster_status c;

    cluster_status(p->cluster, &c);
    snprintf(r->version, sizeof r->version, "%s", SLUICE_VERSION);
    r->uptime_ns = clock_monotonic_ns() - p->started_ns;
    r->expects_other_types = pipeline_expects_other_types(p);
    r->node = c.node;
    snprintf(r->node_name, sizeof r->node_name, "%s", p->config->node.name);
    r->region = c.region;
    snprintf(r->region_name, sizeof r->region_name, "%s", p->config->node.region_name);
    if (c.state != CLUSTER_WAITING) {
        r->cluster_id.size = sizeof c.cluster_id;
        memcpy(r->cluster_id.bytes, c.cluster_id, sizeof c.cluster_id);
    }
    snprintf(r->role, sizeof r->role, "%s", role_name(c.state));
    r->term = c.term;
    r->epoch = c.epoch;
    r->first_index = committed_first(p->committed);
    r->last_index = c.last_index;
    r->persisted_index = c.persisted_index;
    r->commit_index = c.commit_index;
    r->applied_index = c.applied_index;
    r->unconfirmed = c.applied_index > 0 && cluster_inherited_index(p->cluster) > c.applied_index;
    r->checkpoint_index = c.checkpoint_index;
    r->log_bytes = c.log_bytes;
    r->disk_free_bytes = c.disk_free_bytes;
    r->disk_full = c.disk_full;
    r->events = c.events;
    add_replication(&c, r);
    r->lost_index = c.lost_index;
    r->start_ns = c.start_ns;
    r->rss_bytes = rss_bytes();
    r->digest.size = sizeof c.digest;
    memcpy(r->digest.bytes, c.digest, sizeof c.digest);
    add_io_engine(p, r);
    add_data_dir(p, r);
    snprintf(r->error, sizeof r->error, "%s", c.error);
    add_cluster_notes(&c, list);
    add_relay_note(list);
    pipeline_memory_status(p, list);
    add_dedupe(p, r);
    feeds_status(p->multicast, r);
    add_indexes(p, r, &list->work);
    if (p->archiver != NULL)
        list->work.chain_checker = archiver_chain_checker(p->archiver);
    pipeline_region(p, r, &list->facts);
    add_refusal(p, &c, r);
    add_readers(p, r);
    add_files(p, r, list);
    pipeline_peers(p, r);
    pipeline_endpoints(p, r);
    retention_status(p, r);
    list->facts.retention_is_lifted = atomic_load(&p->retention_is_lifted);
    pipeline_archive_status(p, r);
    r->has_table = p->table != NULL;
    list->facts.table_is_stopped = r->has_table && table_is_stopped(p->table);
    if (r->has_table)
        table_status(p->table, &r->table);
    pipeline_rules_status(p, r);
    add_gaps(p, r);
    r->events_set_aside = orphan_open_events(p->config->data.dir);
    add_proofs(p, r, list);
    jobs_each(add_job, list);
    status_workers(p, r, list);
    pipeline_xdp_line(p, r->xdp, sizeof r->xdp);
    add_xdp_notes(p, list);
}

static void on_status(void *arg, sluice_v1_StatusResponse *r, struct status_list *list)
{
    struct status_list unwanted = { 0 };

    fill_status(arg, r, list ?: &unwanted);
    status_list_fini(&unwanted);
}

static int on_watch(void *arg, struct wake *w)
{
    return cluster_watch(((struct pipeline *)arg)->cluster, w);
}
static void on_unwatch(void *arg, struct wake *w)
{
    cluster_unwatch(((struct pipeline *)arg)->cluster, w);
}

static int take_bars_setting(void *bars, const sluice_v1_SettingEntry *e)
{
    (void)settings_bars_take(bars, e->key, e->value);
    return 0;
}

static int read_bars_settings(void *p, struct settings_bars *ret)
{
    return pipeline_list_settings(p, false, take_bars_setting, ret);
}

static int on_config(void *arg, bool json, FILE *f)
{
    struct pipeline *p = arg;

    return config_print(p->config, json ? CONFIG_JSON : CONFIG_TEXT, f);
}

/* A node that is alone is never behind. */
static uint64_t on_lag(void *arg)
{
    struct pipeline *p = arg;
    struct cluster_status c;

    if (p->config->peer.listen.port == 0)
        return 0;
    pipeline_recent_status(p, &c);
    return c.lag_ns;
}

static bool is_alone_and_current(void *arg)
{
    struct pipeline *p = arg;
    struct cluster_status c;

    if (p->config->peer.listen.port != 0)
        return false;
    pipeline_recent_status(p, &c);
    return !c.is_blocked && c.state == CLUSTER_LEADER && c.lag_ns == 0;
}

void pipeline_admin_source(struct pipeline *p, struct committed *committed,
                           struct admin_source *ret)
{
    *ret = (struct admin_source){
        .log = committed_source(committed, pipeline_type_names, p),
        .parts = p->parts,
        .calendars = p->config->calendars,
        .arg = p,
        .status = on_status,
        .ledger = pipeline_answer_ledger,
        .caps = pipeline_caps,
        .expects_other_types = pipeline_expects_other_types,
        .is_alone_and_current = is_alone_and_current,
        .lag_ns = on_lag,
        .gaps = { pipeline_gaps_count, p, pipeline_gaps_copy },
        .bars_setting = { .read = read_bars_settings, .arg = p },
        .watch = on_watch,
        .unwatch = on_unwatch,
        .settings = pipeline_list_settings,
        .config = on_config,
        .operate = pipeline_operate,
    };
    pipeline_xdp_source(ret);
}
