/*
 * pipeline.c - THE MAP: every stage and ring of a node. docs/design/architecture.md#threads has the
 * threads. This file starts them, and pipeline_stop.c stops them.
 *
 *   stage     file                       thread   gets                  gives
 *   --------  -------------------------  -------  --------------------  -------------------------
 *   filter    bpf/ingress.bpf.c          driver   frames                datagrams, by class
 *   receive   udp/afxdp.c (driver)       worker   datagrams             datagrams, by class
 *             udp/socket.c (UDP)         worker   datagrams             datagrams, by class
 *             feed/arbiter.c             worker   datagrams of feeds    their first copies
 *             protocol/receive.c         worker   datagrams, by class   events and batches
 *             protocol/stream.c (TCP)    worker   frames                batches
 *   decode    stages/decode.c            worker   bytes                 events: slices of it
 *   validate  stages/validate.c          worker   events                events, refused ones marked
 *   enrich    stages/enrich.c            worker   events                + session, id, hashes
 *   batch     stages/batch.c             worker   events                the open block (one copy)
 *   match     protocol/http_trades.c     worker   trades of HTTP bodies questions for thread ask
 *             trades/trade_search.c      several  trades                those that the log has
 *             trades/trade_sieve.c       sift     reconciled blocks     their known trades
 *             net/trades/trade_lease.c   cluster  fences of blocks      admitted, or refused
 *   propose   cluster/raft/propose.c     cluster  blocks                entries, no duplicates
 *             state/apply.c: admit       cluster  blocks                verdicts
 *   order     cluster/raft/consensus.c   cluster  entries               commit index
 *   write     cluster/write/log.c        cluster  entries               durable records
 *   commit    cluster/raft/commit.c      cluster  the commit index      applied, answered blocks
 *             state/apply.c: apply       cluster  committed entries     settings, dedupe index
 *   answer    blocks/ack.c               worker   answered blocks       receipts; free blocks
 *   spill     ingest/spill/spill.c       spill    queued datagrams      files; later, blocks
 *   compare   cluster/node/compare.c     compare  events in conflict    duplicates, or conflicts
 *   index     store/dedupe/flush.c       store    frozen tables         runs on disk
 *             query/index/indexer.c      index    sealed segments       their indexes
 *   latest    jobs/pipeline_latest.c     latest   committed records     saved last prices, books
 *   read      admin/admin.c              admin    requests              status, ledger, events
 *             admin/admin_query.c        query    queries               events, counts, bars
 *             http/http_serve.c          http     HTTP requests         figures, events
 *   deliver   deliver/bus.h: its own map rules    committed records     events for other systems
 *   table     table/writer.c             table    committed records     Parquet files, snapshots
 *   pack      cluster/node/packer.c      pack     settled segments      packs
 *   scrub     cluster/repair/scrub.c     scrub    old segments          repairs
 *   archive   archiver/archiver.c        archive  settled segments      packs in the bucket, stubs
 *   retain    jobs/pipeline_retention.c  retain   settings, holds       the log's beginning
 *   prove     audit/tree/tree.c          tree     committed records     the Merkle tree
 *             audit/sign/signer.c        signer   the tree              signed checkpoints
 *   audit     audit/trail/trail.c        audit    notes, records        the audit trail
 *   gaps      jobs/pipeline_gaps.c       gaps     numbers of batches    records of gaps
 *   pause     jobs/pipeline_burst.c      burst    the rate, idle time   pauses of other jobs
 *   keep      pipeline_keeper.c          ledger   ledgers               the ledger file
 *             pipeline_policy.c          keeper   settings              the policy in the driver
 *             pipeline_files.c           files    files                 certificates, tokens
 *             net/auth/issuer.c          issuer   an https address      keys of JSON Web Tokens
 *   trace     trace/exporter.c           traces   times of requests     spans for a collector
 *
 *   ring         from -> to         holds           full
 *   -----------  -----------------  --------------  ----------------------------------------------
 *   AF_XDP       driver -> worker   datagrams       counted and dropped, a class at a time
 *   link.submit  worker -> cluster  sealed blocks   never: a slot for every block of the worker
 *   link.answer  cluster -> worker  decided blocks  never: the same
 *   link.compare  worker -> compare, and back  comparisons  the events are refused, as OVERLOADED
 *
 * Back-pressure comes from the blocks: a worker without a free block stops reading TCP, and drops
 * UDP datagrams of the lowest class first.
 */
#include <assert.h>
#include <errno.h>
#include <libgen.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/alloc.h"
#include "base/calendar/calendar.h"
#include "base/audit/notes.h"
#include "base/clock.h"
#include "base/job/job.h"
#include "base/job/pool.h"
#include "base/report.h"
#include "base/text_fault.h"
#include "client/sluice.h"
#include "cluster/read/recent.h"
#include "doctor/memory.h"
#include "daemon/restart.h"
#include "daemon/state/operate.h"
#include "daemon/state/privileges.h"
#include "daemon/state/relay.h"
#include "daemon/state/start_check.h"
#include "ingest/blocks/region_receipts.h"
#include "net/auth/removals.h"
#include "net/tls/tls.h"
#include "audit/trail/trail.h"
#include "query/engine/lags.h"
#include "store/state/marks.h"
#include "ingest/spill/spill.h"
#include "ingest/worker_askers.h"
#include "table/crash_mark.h"
#include "trades/body_answer.h"

#define COMPARISONS_MAX 1024u /* of a worker, on their way */

static_assert(CONFIG_WORKERS_MAX == CLUSTER_WORKERS_MAX, "every worker has a link");

void pipeline_fail(void *arg, const char *sentence)
{
    (void)arg;
    report_error("node_failed", "%s", sentence);
    relay_flush();
    _exit(3);
}

static void on_refused(void *arg, const sluice_v1_RefusedFilter *f, sluice_v1_RefusedPage *ret)
{
    refusal_sample_find(arg, f, ret);
}

/* Cluster thread: the workers can be started. */
static void on_begun(void *arg)
{
    struct pipeline *p = arg;

    pthread_mutex_lock(&p->policy_lock);
    p->begun = true;
    pthread_mutex_unlock(&p->policy_lock);
    job_wake(&p->keeper[KEEPER_MAIN]);
}

static void on_settings(void *arg, const struct settings *settings)
{
    struct pipeline *p = arg;

    static_assert((int)SETTINGS_PACKS_ON == PACKS_ON && (int)SETTINGS_PACKS_OFF == PACKS_OFF,
                  "passed on as it is");
    atomic_store(&p->packs, settings->log_packs);
    atomic_store(&p->tree_setting, settings->audit_tree);
    audit_record_reads(settings->audit_reads != 0);
    if (policy_publish(p, settings) < 0)
        pipeline_fail(arg, "settings: out of memory, or a stored schema cannot be read");
    jobs_tell(JOB_ON_SETTINGS);
}

static size_t ring_slots(uint32_t blocks)
{
    size_t n = 1;

    while (n < blocks)
        n *= 2;
    return n;
}

static int start_links(struct pipeline *p)
{
    for (unsigned i = 0; i < p->workers + 2; i++) {
        /* The worker's blocks, a late one, and one with queued datagrams. */
        const size_t slots = ring_slots(p->config->pipeline.blocks + 2);
        int e = ring_init(&p->link[i].submit, slots);

        p->link[i].number = i;
        if (e == 0)
            e = ring_init(&p->link[i].answer, slots);
        if (e == 0 && i < p->workers)
            e = ring_init(&p->link[i].compare.asked, COMPARISONS_MAX);
        if (e == 0 && i < p->workers)
            e = ring_init(&p->link[i].compare.answered, COMPARISONS_MAX);
        if (e == 0)
            e = wake_open(&p->link[i].wake);
        if (e < 0)
            return e;
    }
    return wake_open(&p->bus_signal.wake);
}

/* The other nodes, as the config says. */
static const struct cluster_peering *peering_of(struct pipeline *p)
{
    const struct config_peer *peer = &p->config->peer;

    if (peer->listen.port == 0)
        return NULL;
    config_endpoint_text(&peer->listen, p->peering.listen);
    snprintf(p->peering.advertise, sizeof p->peering.advertise, "%.264s", peer->advertise);
    snprintf(p->peering.zone, sizeof p->peering.zone, "%s", p->config->node.zone);
    p->peering.user_timeout_ms = peer->user_timeout_ms;
    p->peering.pack_level = peer->pack_level;
    p->peering.tls = p->tls;
    return &p->peering;
}

/* The store's threads start when the cluster has. */
static void on_looked_up(void *arg)
{
    struct pipeline *p = arg;

    cluster_wake(p->cluster);
}

static void on_damaged(void *arg, uint64_t index)
{
    struct pipeline *p = arg;

    cluster_want_scrub(p->cluster, index);
}

/* The start already sets the time at which the last segment is sealed. */
static uint32_t segment_age_s_max(const struct config *c)
{
    return c->archive.bucket.url[0] != '\0' && c->archive.delay_s_max < c->log.segment_age_s_max
               ? c->archive.delay_s_max
               : c->log.segment_age_s_max;
}

static int start_trail(struct pipeline *p)
{
    const struct trail_config config = { p->cluster,    p->store,        p->access,
                                         &p->consumers, &p->trail_share, p->log_dir };

    return trail_start(&p->trail, &config);
}

static int start_jobs(struct pipeline *p, const struct cluster_app *app,
                      char error[PIPELINE_ERROR_BYTES])
{
    const struct config *f = p->config;
    int e = 0;

    /* Before the others that write to the bucket, because it keeps the gate. */
    if (p->access->bucket != NULL) {
        archiver_prepare_move(f, p->log_dir);
        e = archiver_start(&p->archiver, p->access, p->cluster, app, p->log_dir)
                ?: archiver_start_move(p->archiver);
    }
    e = e ?: pipeline_tree_start(p);
    e = e ?: start_trail(p);
    audit_notes_follow(&p->link[0].common.region_epoch);
    if (e == 0)
        e = indexer_start(&p->indexer, p->log_dir, p->cluster) ?: pipeline_latest_start(p);
    if (e == 0 && f->table.url[0] != '\0')
        e = crash_mark_watch(f->data.dir)
                ?: table_start(&p->table,
                               &(struct table_config){ f, p->cluster, p->store, p->log_dir,
                                                       pipeline_type_names, p, &p->consumers,
                                                       p->access->bucket, p->parts },
                               error);
    return e;
}

static void start_pool(const struct config *f)
{
    pool_start(memory_job_threads(f, config_cores(), memory_mappable_bytes(f)));
}

/* Under `ulimit -v`, the cache could take the address space that threads and queries need later. */
static void open_log_cache(const struct config *f)
{
    const uint64_t bytes = memory_for_log_cache(f, memory_mappable_bytes(f));
    struct recent *cache = NULL;
    struct rlimit space;

    if (bytes == 0 || (getrlimit(RLIMIT_AS, &space) == 0 && space.rlim_cur != RLIM_INFINITY))
        return;
    if (recent_open(&cache, bytes) < 0)
        report_warn("memory", "no memory for log.cache_bytes_max: readers will use the disk");
    recent_set_for_process(cache);
}

static struct store_config store_config_of(struct pipeline *p)
{
    return (struct store_config){
        .dir = p->dedupe_dir,
        .log_dir = p->log_dir,
        .dedupe_memory_bytes_max = p->config->dedupe.memory_bytes_max,
        .feed_producers = &p->feed_producers,
        .expects_copies = p->config->ingest.feeds.n > 0,
        .on_settings = on_settings,
        .on_rules = pipeline_on_rules,
        .looked_up = on_looked_up,
        .damaged = on_damaged,
        .failed = pipeline_fail,
        .arg = p,
    };
}

static int start_store_and_cluster(struct pipeline *p, char error[PIPELINE_ERROR_BYTES])
{
    const struct config *f = p->config;
    const struct store_config store = store_config_of(p);
    struct cluster_config cluster = {
        .dir = f->data.dir,
        .node = (uint16_t)f->node.id,
        .region = (uint8_t)f->node.region,
        .segment_age_ns_max = segment_age_s_max(f) * NS_PER_S,
        .log = { .segment_bytes = f->log.segment_bytes,
                 .disk_free_bytes_min = f->log.disk_free_bytes_min,
                 .writes_max = f->log.writes_max,
                 .mark_idle_ms = f->log.mark_idle_ms },
        .group = { .interval_ns = f->pipeline.group_commit_us * NS_PER_US,
                   .bytes_max = (uint32_t)f->pipeline.block_bytes_max },
        .scrub_bytes_per_s = f->log.scrub_bytes_per_s,
        .scrub_pause_ms = f->log.scrub_pause_s * 1000ull,
        .packs = &p->packs,
        .pack_padded_after_ns = f->log.pack_padded_after_s * NS_PER_S,
        .pack_after_ns = f->log.pack_after_s * NS_PER_S,
        .link = p->link,
        .links = p->workers + 2, /* with those of the rules and the spill */
        .peering = peering_of(p),
        .election_ms = f->peer.election_ms,
        .ignores_sick_disk = !f->peer.disk_handover,
        .fetch_bytes_per_s = f->peer.fetch_bytes_per_s,
        .version = SLUICE_VERSION,
        .environment = f->environment,
        .archive_url = f->archive.bucket.url,
        .tls = p->tls,
        .begun = on_begun,
        .begun_arg = p,
        .refused = on_refused,
        .refused_arg = &p->refused,
        .trail = trail_share_answer,
        .trail_arg = &p->trail_share,
        .grants = removals_answer,
        .access = removals_tell,
        .access_arg = p->auth,
        .datagrams = pipeline_waiting_datagrams,
        .datagrams_arg = p,
        .homes = pipeline_home_is_shared(f) ? &p->homes : NULL,
        .leases = &p->leases,
    };
    struct cluster_app app;
    char sentence[LOG_ERROR_BYTES] = "";
    int e = auth_start(p->auth); /* its thread, too, has no privileges */

    e = e ?: exporter_start(p->exporter) ?: store_init(&p->store, &store);
    if (e < 0)
        return e;
    start_pool(f);
    open_log_cache(f);
    store_app(p->store, &app);
    app.failed = pipeline_fail;
    e = cluster_start(&p->cluster, &cluster, &app, sentence);
    if (e < 0)
        return text_fail(error, PIPELINE_ERROR_BYTES, e, "%s", sentence);
    e = store_start(p->store) ?: parts_open(&p->parts, p->log_dir, true);
    e = e ?: lags_open(&p->lags, p->log_dir, p->parts);
    return e ?: spill_start(p->spill) ?: start_jobs(p, &app, error);
}

/* On a worker's thread. */
static int take_reader(void *arg, int fd, struct tls *tls, const struct identity *who,
                       const uint8_t *subscribe, uint32_t subscribe_bytes)
{
    struct readers *readers = atomic_load(&((struct pipeline *)arg)->readers);

    if (readers == NULL)
        return ((struct pipeline *)arg)->config->ingest.tcp.readers_max == 0 ? -ENOSPC : -EAGAIN;
    return readers_take(readers, fd, tls, who, subscribe, subscribe_bytes);
}

static bool trade_is_durable(void *arg, uint64_t index, uint32_t asked, bool *ret_degraded)
{
    struct pipeline *p = arg;
    const struct cluster_common *c = &p->link[0].common;

    pthread_mutex_lock(&p->policy_lock);
    const struct settings *s = &p->policy->admission.settings;
    const uint32_t durability = hold_durability(c, s, sluice_v1_EventType_TRADE, asked);
    const bool lacks_region = durability != sluice_v1_Durability_QUORUM && index > c->region_index;
    const bool degrades =
        durability == sluice_v1_Durability_REGION
            ? !c->region_reached && s->region_unreachable == SETTINGS_REGION_DEGRADE
            : clock_monotonic_ns() >= hold_degrades_ns(c, s);

    *ret_degraded = lacks_region && degrades;
    pthread_mutex_unlock(&p->policy_lock);
    return !lacks_region || *ret_degraded;
}

static void set_sieve(struct pipeline *p)
{
    p->trade_log = committed_source(p->committed, pipeline_type_names, p);
    p->trade_node = (struct trade_node){ .log = &p->trade_log,
                                         .parts = p->parts,
                                         .cluster = p->cluster,
                                         .store = p->store,
                                         .stop = &p->trades_stop,
                                         .is_durable = trade_is_durable,
                                         .arg = p };
    p->has_trade_node = true;
    trade_sieve_init(&p->sieve, &p->trade_node);
    pipeline_give_names(p, &p->sieve.sieve);
    cluster_set_sieve(p->cluster, &p->sieve.sieve);
}

static void ask_trades(void *arg, struct body_question *q)
{
    const struct pipeline *p = arg;

    body_question_answer(q, p->has_trade_node ? &p->trade_node : NULL);
}

static int start_readers(struct pipeline *p)
{
    const unsigned cores = (unsigned)sysconf(_SC_NPROCESSORS_ONLN);
    const struct readers_config config = {
        .cluster = p->cluster,
        .store = p->store,
        .log_dir = p->log_dir,
        .parts = p->parts,
        .threads = cores / 8 < 1                     ? 1
                   : cores / 8 < READERS_THREADS_MAX ? cores / 8
                                                     : READERS_THREADS_MAX,
        .connections_max = p->config->ingest.tcp.readers_max,
        .auth = p->auth,
        .type_names = pipeline_type_names,
        .type_names_arg = p,
        .trade_is_durable = trade_is_durable,
        .node_config = p->config,
    };
    struct readers *readers;
    int e;

    set_sieve(p);
    if (config.connections_max == 0)
        return 0;
    e = readers_open(&readers, &config);
    if (e == 0)
        atomic_store(&p->readers, readers);
    return e;
}

static int leave_dispatchers(void *arg) { return prefilter_leave_dispatchers(arg); }

/* With the process's privileges: the program is attached, the sockets are bound. */
static int open_workers(struct pipeline *p, char error[PIPELINE_ERROR_BYTES])
{
    char sentence[AUTH_ERROR_BYTES] = "no memory";
    int e = files_open_auth(p, sentence);
    struct memory_limit memory;

    memory_limit_of(p->config, &memory);
    if (e == 0)
        e = exporter_open(&p->exporter, p->config, p->workers, SLUICE_VERSION);
    if (e == 0)
        e = prefilter_open(&p->prefilter, p->config);
    if (e == 0 && prefilter_in_dispatcher(p->prefilter))
        e = detacher_start(&p->detacher, leave_dispatchers, p->prefilter);
    if (e == 0)
        e = limits_open(&p->limits, prefilter_cells(p->prefilter), p->config->ingest.sources_max);
    if (e == 0)
        e = feeds_open(&p->multicast, p->config);
    for (unsigned i = 0; i < p->workers && e == 0; i++) {
        struct worker_config config = {
            .config = p->config,
            .id = i,
            .engine = io_engine_get(),
            .link = &p->link[i],
            .on_report = pipeline_gaps_on_report,
            .report_arg = p,
            .limits = &p->limits,
            .memory_bytes = memory.bytes,
            .queue_bytes_max = memory_for_datagram_queue(p->config, memory.bytes),
            .spill = p->spill,
            .multicast = p->multicast,
            .prefilter = p->prefilter,
            .tls = p->config->ingest.tcp.tls ? p->tls : NULL,
            .http_tls = p->config->http.tls ? p->tls : NULL,
            .auth = p->auth,
            .traces = exporter_pool(p->exporter, i),
            .feed_producers = &p->feed_producers,
            .refused = &p->refused,
            .take_reader = take_reader,
            .take_reader_arg = p,
            .take_http = pipeline_http_take,
            .take_http_arg = p,
            .has_http2 = pipeline_http2_has_room,
            .ask_trades = ask_trades,
        };

        e = worker_open(&p->worker[i], &config, sentence);
        if (e == 0)
            worker_askers(p->worker[i])->starter = &p->keeper[KEEPER_MAIN];
    }
    if (e < 0)
        snprintf(error, PIPELINE_ERROR_BYTES, "%s", sentence);
    return e;
}

static void report_ports(struct pipeline *p)
{
    for (uint32_t i = 0; i < prefilter_ports(p->prefilter); i++) {
        const struct prefilter_port *port = prefilter_port(p->prefilter, i);

        (port->rings ? report_info : report_warn)(
            "xdp", "%s: %s%s%s%s", port->name, prefilter_mode_name(port->mode),
            port->rings ? ", AF_XDP" : "", port->note[0] != '\0' ? "; " : "", port->note);
    }
}

/* Without any, from here on. A directory that cannot be used without is a reason to keep some. */
static int drop_privileges(struct pipeline *p)
{
    const struct config_tls *tls = &p->config->tls;
    const struct config_bucket *bucket = &p->config->archive.bucket;
    struct privileges keep = { .detach = false }; /* the detacher has those */
    char admin[CONFIG_PATH_BYTES], names[128];
    int e;

    config_admin_socket(p->config, admin);
    keep.files = privileges_opens(p->config->data.dir) || privileges_opens(p->log_dir) ||
                 privileges_opens(p->dedupe_dir) || privileges_opens(dirname(admin)) ||
                 privileges_opens(p->config->rules.files_dir) || privileges_opens(bucket->url) ||
                 privileges_opens(p->config->table.url);
    /* They are read again when they change. */
    keep.read = privileges_reads(tls->ca) || privileges_reads(tls->cert) ||
                privileges_reads(tls->key) || privileges_reads(p->config->ingest.tcp.tokens_file) ||
                privileges_reads(p->config->auth.jwt.keys) ||
                privileges_reads(p->config->auth.jwt.keys_ca) ||
                privileges_reads(p->config->auth.identities_file) ||
                privileges_reads(p->config->trace.headers_file) ||
                privileges_reads(p->config->trace.ca) || privileges_reads(p->config->rules.ca) ||
                privileges_reads(p->config->rules.secrets_dir) || privileges_reads(bucket->ca) ||
                privileges_reads(bucket->credentials.file) ||
                privileges_reads(p->config->encryption.keys_file);
    e = privileges_drop(&keep, names, sizeof names);
    if (e == 0 && names[0] != '\0')
        report_info("privileges", "kept: %s", names);
    return e;
}

int pipeline_start_workers(struct pipeline *p, char error[PIPELINE_ERROR_BYTES])
{
    pthread_mutex_lock(&p->policy_lock);
    for (unsigned i = 0; i < p->workers; i++)
        worker_set_admission(p->worker[i], &p->policy->admission);
    pthread_mutex_unlock(&p->policy_lock);
    pipeline_http_yield(p);
    for (unsigned i = 0; i < p->workers; i++) {
        int e = worker_start(p->worker[i], cluster_id(p->cluster), cluster_hash_key(p->cluster));

        if (e < 0)
            return text_fail(error, PIPELINE_ERROR_BYTES, e, "worker %u: io_uring: %s", i,
                             strerror(-e));
        p->workers_started++;
    }
    restart_catch_up(p);
    if (p->prefilter == NULL)
        return 0;
    policy_push_first(p);
    report_ports(p);
    return 0;
}

static bool admin_allows(void *arg, uid_t uid)
{
    struct pipeline *p = arg;

    return config_admin_allows(p->config, uid, geteuid());
}

/* For `sluice`, and for programs that read events. */
static int start_servers(struct pipeline *p, char error[PIPELINE_ERROR_BYTES])
{
    char path[CONFIG_PATH_BYTES], sentence[ADMIN_OPEN_ERROR_BYTES] = "";
    struct admin_config config = {
        .path = path,
        .allows = admin_allows,
        .allows_arg = p,
        .shared = p->config->admin.uids.n > 0,
        .connections_max = p->config->admin.connections_max,
        .tls = p->config->admin.listen.port != 0 ? p->tls : NULL,
        .auth = p->auth,
        .ip = p->config->admin.listen.ip,
        .port = (uint16_t)p->config->admin.listen.port,
    };
    struct admin_source source;
    int e;

    config_admin_socket(p->config, path);
    e = committed_open_shared(&p->committed, p->cluster, p->store, p->log_dir);
    if (e == 0)
        pipeline_admin_source(p, p->committed, &source);
    if (e == 0)
        e = admin_open(&p->admin, &config, &source, sentence);
    if (e == 0)
        e = start_readers(p);
    if (e == 0)
        e = pipeline_http_start(p, sentence);
    if (e == 0)
        e = pipeline_http2_start(p);
    if (e == 0)
        e = pipeline_rules_start(p);
    if (e == 0) /* last, so that a node that answers it answers all */
        e = admin_start(p->admin);
    if (e < 0)
        snprintf(error, PIPELINE_ERROR_BYTES, "%s", sentence[0] ? sentence : strerror(-e));
    return e;
}

/* Why it may take no events in yet, and what it does to a backup. */
static void report_state(const struct config *config, const struct cluster_status *status)
{
    char note[CONFIG_PATH_BYTES + 16];

    for (uint32_t i = 0; i < config->calendars->n; i++) {
        const struct calendar *c = config->calendars->calendar[i];

        if (c->zone_is_ambiguous)
            report_warn("zone_ambiguous",
                        "the zone %s of calendar %s is a POSIX rule, in which + means behind UTC "
                        "and - ahead of it: write an offset like +03:00, or a name like Asia/Tokyo",
                        c->zone_text, c->name);
    }
    snprintf(note, sizeof note, "%s/backup.json", config->data.dir);
    if (access(note, F_OK) == 0)
        report_warn("was_a_backup",
                    "%s was a backup, and is the directory of another cluster now: make further "
                    "backups into a new directory, and remove %s",
                    config->data.dir, note);
    if (status->state == CLUSTER_WAITING && config->peer.founders.n == 0)
        report_info("waiting",
                    "node %u is of no cluster yet: it waits for `sluice cluster init`, or "
                    "to be added to one",
                    config->node.id);
    if (status->state == CLUSTER_REPAIRING)
        report_warn("repairing", "node %u takes no events in yet: %s", config->node.id,
                    status->note);
}

/* The parts that threads share under a lock. */
static void init_locked(struct pipeline *p)
{
    pthread_mutex_init(&p->policy_lock, NULL);
    pthread_mutex_init(&p->snapshot_lock, NULL);
    pthread_mutex_init(&p->ledger_file_lock, NULL);
    refusal_sample_init(&p->refused, p->config->ingest.refused_bytes_max);
    pthread_mutex_init(&p->retention_lock, NULL);
    pthread_mutex_init(&p->files_lock, NULL);
    needs_init(p);
}

int pipeline_start(struct pipeline **ret, const struct config *config, const char *io_reason,
                   char error[PIPELINE_ERROR_BYTES])
{
    struct pipeline *p = ALLOC_ALIGNED(struct pipeline);
    struct cluster_status status;
    bool begun;
    int e = -ENOMEM;

    error[0] = '\0';
    if (p == NULL)
        goto fail;
    p->config = config;
    p->io_reason = io_reason;
    p->consumers.skip = marks_next;
    p->started_ns = clock_monotonic_ns();
    p->workers = config_workers(config);
    assert(p->workers <= CLUSTER_WORKERS_MAX);
    for (unsigned i = 0; i < p->workers + 2; i++)
        p->link[i].wake.fd = p->bus_signal.wake.fd = -1;
    init_locked(p);
    snprintf(p->log_dir, sizeof p->log_dir, "%s/log", config->data.dir);
    snprintf(p->dedupe_dir, sizeof p->dedupe_dir, "%s/dedupe", config->data.dir);
    if (mkdir(config->data.dir, 0700) < 0 && errno != EEXIST) {
        e = -errno;
        snprintf(error, PIPELINE_ERROR_BYTES, "%s: %s", config->data.dir, strerror(-e));
        goto fail;
    }
    struct settings defaults;
    settings_init(&defaults);
    on_settings(p, &defaults);
    restart_close_unused(p);
    e = start_links(p) ?: pipeline_spill_open(p);
    if (e == 0)
        e = files_open_tls(p, error);
    if (e == 0)
        e = start_check_addresses(config, error) ?: open_workers(p, error);
    if (e == 0)
        e = drop_privileges(p);
    if (e == 0)
        e = archive_access_open(&p->access, config, error);
    if (e == 0)
        e = start_store_and_cluster(p, error) ?: pipeline_removals_catch_up(p);
    if (e < 0)
        goto fail;
    cluster_status(p->cluster, &status);
    p->log_events_before = status.events;
    keeper_open_ledger(p);
    restart_count_unused(p);
    report_state(config, &status);
    /* Where the cluster's key is not known yet, the keeper starts them. */
    pthread_mutex_lock(&p->policy_lock);
    begun = p->begun;
    pthread_mutex_unlock(&p->policy_lock);
    e = begun ? pipeline_start_workers(p, error) : 0;
    if (e == 0)
        e = start_servers(p, error);
    if (e == 0)
        e = keeper_start(p) ?: pipeline_retention_start(p) ?: pipeline_burst_start(p);
    if (e < 0)
        goto fail;
    *ret = p;
    return 0;
fail:
    if (error[0] == '\0')
        snprintf(error, PIPELINE_ERROR_BYTES, "start: %s%s", strerror(-e), cluster_start_advice(e));
    pipeline_stop(p);
    return e;
}
