/*
 * pipeline.c - THE MAP: every stage, thread and ring of a node.
 *
 *   stage     file                       thread   gets                  gives
 *   --------  -------------------------  -------  --------------------  -------------------------
 *   filter    bpf/ingress.bpf.c          driver   frames                datagrams, by class
 *   receive   ingest/afxdp.c (driver)    worker   datagrams             datagrams, by class
 *             ingest/socket.c (UDP)      worker   datagrams             datagrams, by class
 *             ingest/receive.c           worker   datagrams, by class   events and batches
 *             ingest/stream.c (TCP)      worker   frames                batches
 *   decode    ingest/decode.c            worker   bytes                 events: slices of it
 *   validate  ingest/validate.c          worker   events                events, refused ones marked
 *   enrich    ingest/enrich.c            worker   events                + session, id, hashes
 *   batch     ingest/batch.c             worker   events                the open block (one copy)
 *   propose   cluster/raft/propose.c     cluster  blocks                entries, no duplicates
 *             store/apply.c: admit       cluster  blocks                verdicts
 *   order     cluster/raft/consensus.c   cluster  entries               commit index
 *   write     cluster/log/log.c          cluster  entries               durable records
 *   commit    cluster/raft/commit.c      cluster  the commit index      applied, answered blocks
 *             store/apply.c: apply       cluster  committed entries     settings, dedupe index
 *   answer    ingest/ack.c               worker   answered blocks       receipts; free blocks
 *   compare   cluster/node/compare.c     compare  events in conflict    duplicates, or conflicts
 *   index     store/dedupe_work.c        store    frozen tables         runs on disk
 *             store/index/indexer.c      index    sealed segments       their indexes
 *   read      serve/admin.c              admin    requests              status, ledger, events
 *             serve/admin_query.c        query    queries               events, counts, bars
 *             serve/http/http_serve.c    http     HTTP requests         figures, events
 *   deliver   bus/bus.h, with its map    rules    committed records     events for other systems
 *   keep      this file                  keeper   ledgers               the ledger file
 *             pipeline_policy.c          keeper   settings              the policy in the driver
 *             pipeline_files.c           keeper   files                 certificates, tokens
 *             base/auth/issuer.c         issuer   an https address      keys of JSON Web Tokens
 *   trace     base/trace/exporter.c      traces   times of requests     spans for a collector
 *
 *   thread          how many         sleeps on                    ends
 *   --------------  ---------------  ---------------------------  -------------------------------
 *   worker-N        ingest.workers   its io_uring                 worker_close(), after the cluster
 *   sluice-cluster  1                libuv loop                   cluster_stop(), once drained
 *   sluice-store    1                its wake                     store_fini(), after the cluster
 *   admin           1                poll()                       admin_close()
 *   sluice-operator as asked for     other nodes, at most 8       admin_close(), or its answer
 *   sluice-query    0 to 8           the log's files              its slice of the answer
 *   sluice-http     0 or 1           poll()                       pipeline_http_stop()
 *   sluice-http2    0 or 1           poll()                       pipeline_http2_stop()
 *   sluice-issuer   0 or 1           a condition, the network     auth_close()
 *   sluice-traces   0 or 1           a condition, the network     exporter_stop(), when they have
 *   sluice-holds    0 or 1           a condition, the leader      readers_stop(), first
 *   sluice-rules    1, and bus/bus.h its wake                     bus_stop(), first
 *   sluice-keeper   1                a condition, ledger.save_ms  pipeline_stop()
 *   sluice-index    1                a condition                  indexer_stop()
 *   sluice-scrub    1                a condition                  cluster_stop()
 *   sluice-compare  1                its wake                     cluster_stop()
 *   libuv's pool    4                checkpoints, names to look up  the process's end
 *   sluice-detacher 0 or 1, a process  one byte                   detacher_stop(), the daemon's end
 *   sluice-relay    1, a process     the node's stderr, a pipe    relay_stop(), the daemon's end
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
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "base/alloc.h"
#include "base/clock.h"
#include "base/report.h"
#include "base/tls/tls.h"
#include "client/sluice.h"
#include "operate/operate.h"
#include "privileges.h"
#include "relay.h"

#define COMPARISONS_MAX 1024u /* of a worker, on their way */

_Static_assert(CONFIG_WORKERS_MAX == CLUSTER_WORKERS_MAX, "every worker has a link");

/* A node that can no longer keep its promises ends at once: nothing may be answered after this. */
static void on_failed(void *arg, const char *sentence)
{
    (void)arg;
    report_error("node_failed", "%s", sentence);
    relay_flush();
    _exit(3);
}

/* Cluster thread: the workers can be started. */
static void on_begun(void *arg)
{
    struct pipeline *p = arg;

    pthread_mutex_lock(&p->policy_lock);
    p->begun = true;
    pthread_cond_broadcast(&p->keeper_wake);
    pthread_mutex_unlock(&p->policy_lock);
}

static void on_settings(void *arg, const struct settings *settings)
{
    if (policy_publish(arg, settings) < 0)
        on_failed(arg, "settings: out of memory");
}

/* --- the ledger ---------------------------------------------------------------------------------
 */

void pipeline_ledger(struct pipeline *p, struct ledger *ret_run,
                     struct xdp_counters ret_ports[XDP_INTERFACES_MAX])
{
    struct xdp_counters here[XDP_INTERFACES_MAX], *xdp = ret_ports ? ret_ports : here;
    struct worker_snapshot s;

    memset(ret_run, 0, sizeof *ret_run);
    pthread_mutex_lock(&p->snapshot_lock);
    prefilter_count(p->prefilter, xdp);
    for (unsigned i = 0; i < prefilter_ports(p->prefilter); i++)
        prefilter_ledger(&xdp[i], ret_run);
    for (unsigned i = 0; i < p->workers; i++) {
        worker_snapshot(p->worker[i], &s);
        ledger_add(ret_run, &s.ledger);
    }
    pthread_mutex_unlock(&p->snapshot_lock);
}

static void ledger_keep(struct pipeline *p, bool closed)
{
    static struct report_limit limit;
    struct ledger l;
    int e;

    pipeline_ledger(p, &l, NULL);
    ledger_add(&l, &p->ledger_before);
    e = ledger_file_save(&p->ledger_file, &l, p->ledger_since_ns, closed);
    if (e < 0)
        report_every(&limit, 60 * NS_PER_S, REPORT_WARN, "ledger_not_saved", "%s: %s",
                     p->ledger_file.path, strerror(-e));
}

/* Somebody may have taken the program away, or the interface. */
static void look_at_ports(struct pipeline *p)
{
    prefilter_refresh(p->prefilter);
    for (uint32_t i = 0; i < prefilter_ports(p->prefilter); i++) {
        struct prefilter_port *port = prefilter_port(p->prefilter, i);

        if (port->mode == PREFILTER_SOCKET || port->attached == !p->port_lost[i])
            continue;
        p->port_lost[i] = !port->attached;
        if (p->port_lost[i])
            report_warn("xdp_lost",
                        "%s: the program is no longer attached; datagrams come by the "
                        "kernel's sockets",
                        port->name);
        else
            report_info("xdp_back", "%s: the program is attached again", port->name);
    }
}

static int start_workers(struct pipeline *p, char error[PIPELINE_ERROR_BYTES]);

/* A node that has waited, or was the first to come, has a cluster now; or one that had to repair
 * its log has done so, and knows what is in it. */
static void start_late(struct pipeline *p)
{
    char error[PIPELINE_ERROR_BYTES] = "workers";
    struct cluster_status status;

    cluster_status(p->cluster, &status);
    p->log_events_before = status.events;
    if (start_workers(p, error) < 0)
        on_failed(p, error);
    report_info("ready", "node %u takes events in", p->config->node.id);
}

/* Without a policy the program would deny every source; so it passes them on until there is one. */
static void push_first(struct pipeline *p)
{
    struct worker_snapshot s;

    policy_push(p);
    if (p->push_error < 0)
        return;
    worker_snapshot(p->worker[0], &s);
    prefilter_go(p->prefilter, s.udp_port);
}

static uint64_t earliest(uint64_t a, uint64_t b) { return a < b ? a : b; }

/* With policy_lock, except while it works. */
static void *keeper_main(void *arg)
{
    struct pipeline *p = arg;
    uint64_t save_ns = p->config->ledger.save_ms * NS_PER_MS;
    uint64_t save_at = clock_monotonic_ns() + save_ns, look_at = p->prefilter ? 0 : UINT64_MAX;
    uint64_t files_at = files_any(p) ? 0 : UINT64_MAX, retain_at = 0;
    uint64_t settings = UINT64_MAX; /* the version with which was retained last */

    pthread_setname_np(pthread_self(), "sluice-keeper");
    pthread_mutex_lock(&p->policy_lock);
    while (!p->keeper_stop) {
        uint64_t now = clock_monotonic_ns();
        bool start = p->begun && p->workers_started == 0;
        bool look = now >= look_at, save = now >= save_at, files = now >= files_at;
        bool push = policy_pending(p) && !start;
        bool retain = now >= retain_at || settings != p->policy->number;
        /* The last one could not be put there: memory was short, say. */
        bool again = p->workers_started > 0 && p->push_error < 0 && (push || look);

        if (!start && !push && !save && !look && !files && !retain) { /* again: push, or look */
            struct timespec until =
                clock_timespec(earliest(earliest(look_at, files_at), earliest(save_at, retain_at)));

            pthread_cond_timedwait(&p->keeper_wake, &p->policy_lock, &until);
            continue;
        }
        settings = p->policy->number;
        pthread_mutex_unlock(&p->policy_lock);
        if (start)
            start_late(p);
        if (again)
            push_first(p);
        else if (push)
            policy_push(p);
        if (look)
            look_at_ports(p);
        if (files)
            files_look(p, WATCH_SETTLED);
        if (save)
            ledger_keep(p, false);
        if (retain)
            retain_at = now + (retention_turn(p) ? RETENTION_S : 1) * NS_PER_S;
        files_at = files ? now + FILES_LOOK_S * NS_PER_S : files_at;
        look_at = look ? now + NS_PER_S : look_at;
        save_at = save ? now + save_ns : save_at;
        pthread_mutex_lock(&p->policy_lock);
    }
    pthread_mutex_unlock(&p->policy_lock);
    return NULL;
}

static void keeper_end(struct pipeline *p)
{
    if (!p->keeper_started)
        return;
    pthread_mutex_lock(&p->policy_lock);
    p->keeper_stop = true;
    pthread_cond_broadcast(&p->keeper_wake);
    pthread_mutex_unlock(&p->policy_lock);
    pthread_join(p->keeper, NULL);
    p->keeper_started = false;
}

/* --- start and stop -----------------------------------------------------------------------------
 */

static void wake_cluster(void *arg)
{
    struct pipeline *p = arg;

    cluster_wake(p->cluster);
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
    for (unsigned i = 0; i <= p->workers; i++) {
        /* The worker's blocks, and a late one. */
        const size_t slots = ring_slots(p->config->pipeline.blocks + 1);
        int e = ring_init(&p->link[i].submit, slots);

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

static int start_store_and_cluster(struct pipeline *p, char error[PIPELINE_ERROR_BYTES])
{
    const struct config *f = p->config;
    struct store_config store = {
        .dir = p->dedupe_dir,
        .log_dir = p->log_dir,
        .dedupe_memory_bytes_max = f->dedupe.memory_bytes_max,
        .on_settings = on_settings,
        .on_rules = pipeline_on_rules,
        .looked_up = on_looked_up,
        .failed = on_failed,
        .arg = p,
    };
    struct cluster_config cluster = {
        .dir = f->data.dir,
        .node = (uint16_t)f->node.id,
        .region = (uint8_t)f->node.region,
        .segment_age_ns_max = f->log.segment_age_s_max * NS_PER_S,
        .log = { .segment_bytes = f->log.segment_bytes,
                 .disk_free_bytes_min = f->log.disk_free_bytes_min,
                 .writes_max = f->log.writes_max,
                 .mark_idle_ms = f->log.mark_idle_ms },
        .scrub_bytes_per_s = f->log.scrub_bytes_per_s,
        .scrub_pause_ms = f->log.scrub_pause_s * 1000ull,
        .link = p->link,
        .links = p->workers + 1,
        .peering = peering_of(p),
        .election_ms = f->peer.election_ms,
        .fetch_bytes_per_s = f->peer.fetch_bytes_per_s,
        .version = SLUICE_VERSION,
        .begun = on_begun,
        .begun_arg = p,
    };
    struct cluster_app app;
    char sentence[LOG_ERROR_BYTES] = "";
    int e = auth_start(p->auth); /* its thread, too, has no privileges */

    if (e == 0)
        e = exporter_start(p->exporter);
    if (e == 0)
        e = store_init(&p->store, &store);
    if (e < 0)
        return e;
    store_app(p->store, &app);
    app.failed = on_failed;
    e = cluster_start(&p->cluster, &cluster, &app, sentence);
    if (e < 0) {
        snprintf(error, PIPELINE_ERROR_BYTES, "%s", sentence);
        return e;
    }
    e = store_start(p->store);
    if (e == 0)
        e = indexer_start(&p->indexer, p->log_dir);
    if (e == 0)
        e = fetch_buffer_init(&p->fetched);
    return e == 0 ? parts_open(&p->parts, p->log_dir, true) : e;
}

/* On a worker's thread. */
static int take_reader(void *arg, int fd, struct tls *tls, int64_t until_s,
                       const uint8_t *subscribe, uint32_t subscribe_bytes)
{
    struct readers *readers = atomic_load(&((struct pipeline *)arg)->readers);

    if (readers == NULL)
        return ((struct pipeline *)arg)->config->ingest.tcp.readers_max == 0 ? -ENOSPC : -EAGAIN;
    return readers_take(readers, fd, tls, until_s, subscribe, subscribe_bytes);
}

static int start_readers(struct pipeline *p)
{
    const unsigned cores = (unsigned)sysconf(_SC_NPROCESSORS_ONLN);
    const struct readers_config config = {
        .cluster = p->cluster,
        .store = p->store,
        .log_dir = p->log_dir,
        .threads = cores / 8 < 1                     ? 1
                   : cores / 8 < READERS_THREADS_MAX ? cores / 8
                                                     : READERS_THREADS_MAX,
        .connections_max = p->config->ingest.tcp.readers_max,
        .type_names = pipeline_type_names,
        .type_names_arg = p,
    };
    struct readers *readers;
    int e;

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
    int e = auth_open(&p->auth, p->config, sentence);

    if (e == 0)
        e = exporter_open(&p->exporter, p->config, p->workers, SLUICE_VERSION);
    if (e == 0)
        e = prefilter_open(&p->prefilter, p->config);
    if (e == 0 && prefilter_in_dispatcher(p->prefilter))
        e = detacher_start(&p->detacher, leave_dispatchers, p->prefilter);
    if (e == 0)
        e = limits_open(&p->limits, prefilter_cells(p->prefilter), p->config->ingest.sources_max);
    for (unsigned i = 0; i < p->workers && e == 0; i++) {
        struct worker_config config = {
            .config = p->config,
            .id = i,
            .link = &p->link[i],
            .wake_cluster = wake_cluster,
            .wake_arg = p,
            .limits = &p->limits,
            .prefilter = p->prefilter,
            .tls = p->config->ingest.tcp.tls ? p->tls : NULL,
            .http_tls = p->config->http.tls ? p->tls : NULL,
            .auth = p->auth,
            .traces = exporter_pool(p->exporter, i),
            .take_reader = take_reader,
            .take_reader_arg = p,
            .take_http = pipeline_http_take,
            .take_http_arg = p,
            .has_http2 = pipeline_http2_has_room,
        };

        e = worker_open(&p->worker[i], &config, sentence);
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
    struct privileges keep = { .detach = false }; /* the detacher has those */
    char admin[CONFIG_PATH_BYTES], names[128];
    int e;

    config_admin_socket(p->config, admin);
    keep.files = privileges_opens(p->config->data.dir) || privileges_opens(p->log_dir) ||
                 privileges_opens(p->dedupe_dir) || privileges_opens(dirname(admin)) ||
                 privileges_opens(p->config->rules.files_dir);
    /* They are read again when they change. */
    keep.read = privileges_reads(tls->ca) || privileges_reads(tls->cert) ||
                privileges_reads(tls->key) || privileges_reads(p->config->ingest.tcp.tokens_file) ||
                privileges_reads(p->config->auth.jwt.keys) ||
                privileges_reads(p->config->auth.jwt.keys_ca) ||
                privileges_reads(p->config->auth.identities_file) ||
                privileges_reads(p->config->trace.headers_file) ||
                privileges_reads(p->config->trace.ca) || privileges_reads(p->config->rules.ca) ||
                privileges_reads(p->config->rules.secrets_dir);
    e = privileges_drop(&keep, names, sizeof names);
    if (e == 0 && names[0] != '\0')
        report_info("privileges", "kept: %s", names);
    return e;
}

static int start_workers(struct pipeline *p, char error[PIPELINE_ERROR_BYTES])
{
    pthread_mutex_lock(&p->policy_lock);
    for (unsigned i = 0; i < p->workers; i++)
        worker_set_admission(p->worker[i], &p->policy->admission);
    pthread_mutex_unlock(&p->policy_lock);
    pipeline_http_yield(p);
    for (unsigned i = 0; i < p->workers; i++) {
        int e = worker_start(p->worker[i], cluster_id(p->cluster), cluster_hash_key(p->cluster));

        if (e < 0) {
            snprintf(error, PIPELINE_ERROR_BYTES, "worker %u: io_uring: %s", i, strerror(-e));
            return e;
        }
        p->workers_started++;
    }
    if (p->prefilter == NULL)
        return 0;
    push_first(p);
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
        .ip = p->config->admin.listen.ip,
        .port = (uint16_t)p->config->admin.listen.port,
    };
    struct admin_source source;
    int e;

    config_admin_socket(p->config, path);
    pipeline_admin_source(p, &source);
    e = committed_open(&p->committed, p->cluster, p->store, p->log_dir);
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

static int start_keeper(struct pipeline *p)
{
    int e = -pthread_create(&p->keeper, NULL, keeper_main, p);

    p->keeper_started = e == 0;
    return e;
}

static void open_ledger(struct pipeline *p)
{
    uint64_t lost;
    int e;

    p->ledger_since_ns = clock_unix_ns();
    e = ledger_file_open(&p->ledger_file, p->config->data.dir, &p->ledger_before,
                         &p->ledger_since_ns, &lost);
    if (e < 0)
        report_warn("ledger_restarted", "%s: %s; the account starts anew", p->ledger_file.path,
                    strerror(-e));
    if (lost > 0)
        report_warn("ledger_unaccounted",
                    "the last run ended without closing its account; it had %llu events in flight, "
                    "whose fate "
                    "only the log knows",
                    (unsigned long long)lost);
}

/* Why it may take no events in yet. */
static void report_state(const struct config *config, const struct cluster_status *status)
{
    if (status->state == CLUSTER_WAITING)
        report_info("waiting",
                    "node %u is of no cluster yet: it waits for `sluice cluster init`, or "
                    "to be added to one",
                    config->node.id);
    if (status->state == CLUSTER_REPAIRING)
        report_warn("repairing", "node %u takes no events in yet: %s", config->node.id,
                    status->note);
}

int pipeline_start(struct pipeline **ret, const struct config *config,
                   char error[PIPELINE_ERROR_BYTES])
{
    struct pipeline *p = ALLOC_ALIGNED(struct pipeline);
    pthread_condattr_t monotonic;
    struct cluster_status status;
    bool begun;
    int e = -ENOMEM;

    error[0] = '\0';
    if (p == NULL)
        goto fail;
    p->config = config;
    p->started_ns = clock_monotonic_ns();
    p->workers = config_workers(config);
    assert(p->workers <= CLUSTER_WORKERS_MAX);
    for (unsigned i = 0; i <= p->workers; i++)
        p->link[i].wake.fd = p->bus_signal.wake.fd = -1;
    pthread_mutex_init(&p->policy_lock, NULL);
    pthread_mutex_init(&p->snapshot_lock, NULL);
    pthread_mutex_init(&p->retention_lock, NULL);
    pthread_mutex_init(&p->files_lock, NULL);
    pthread_condattr_init(&monotonic);
    pthread_condattr_setclock(&monotonic, CLOCK_MONOTONIC);
    pthread_cond_init(&p->keeper_wake, &monotonic);
    pthread_cond_init(&p->pushed_wake, &monotonic);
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
    e = start_links(p);
    if (e == 0)
        e = files_open_tls(p, error);
    if (e == 0)
        e = open_workers(p, error);
    if (e == 0)
        e = drop_privileges(p);
    if (e == 0)
        e = start_store_and_cluster(p, error);
    if (e < 0)
        goto fail;
    cluster_status(p->cluster, &status);
    p->log_events_before = status.events;
    open_ledger(p);
    report_state(config, &status);
    /* Where the cluster's key is not known yet, the keeper starts them. */
    pthread_mutex_lock(&p->policy_lock);
    begun = p->begun;
    pthread_mutex_unlock(&p->policy_lock);
    e = begun ? start_workers(p, error) : 0;
    if (e == 0)
        e = start_servers(p, error);
    if (e == 0)
        e = start_keeper(p);
    if (e < 0)
        goto fail;
    *ret = p;
    return 0;
fail:
    if (error[0] == '\0')
        snprintf(error, PIPELINE_ERROR_BYTES, "start: %s%s", strerror(-e),
                 e != -ENOMEM && e != -EAGAIN
                     ? ""
                     : " (the kernel gives this process no more memory or threads: see "
                       "vm.overcommit_memory, ulimit -d, -v and -u, and docs/install.md)");
    pipeline_stop(p);
    return e;
}

/* Until the last receipt is out; the workers bound it by ingest.tcp.output_s_max. */
static void drain_workers(struct pipeline *p)
{
    const struct timespec pause = { .tv_nsec = (long)NS_PER_MS };

    for (unsigned i = 0; i < p->workers_started; i++)
        worker_drain(p->worker[i]);
    for (unsigned i = 0; i < p->workers_started; i++) {
        while (!worker_drained(p->worker[i]))
            nanosleep(&pause, NULL);
    }
}

void pipeline_stop(struct pipeline *p)
{
    int e;

    if (p == NULL)
        return;
    bus_stop(p->bus);
    readers_stop(atomic_load(&p->readers));
    pipeline_http_stop(p);
    cluster_interrupt(p->cluster);
    admin_close(p->admin);
    parts_close(p->parts);
    fetch_buffer_fini(&p->fetched);
    indexer_stop(p->indexer);
    keeper_end(p);
    /* Of a start that failed late, too: its workers have taken events, and what they hand over must
     * find the cluster thread there. */
    prefilter_stop(p->prefilter);
    cluster_drain(p->cluster);
    if (p->workers_started > 0) {
        drain_workers(p);
        ledger_keep(p, true);
    }
    pipeline_http2_stop(p);
    cluster_stop(p->cluster);
    for (unsigned i = 0; i < p->workers; i++)
        worker_close(p->worker[i]);
    exporter_stop(p->exporter);
    readers_close(atomic_load(&p->readers));
    pipeline_http_close(p);
    pipeline_http2_close(p);
    e = detacher_stop(&p->detacher);
    if (e < 0)
        report_warn("xdp_stays", "the program stays in its dispatcher, until the next start: %s",
                    strerror(-e));
    prefilter_close(p->prefilter);
    limits_close(&p->limits);
    store_fini(p->store);
    bus_close(p->bus);
    wake_close(&p->bus_signal.wake);
    for (unsigned i = 0; i <= p->workers; i++) {
        ring_fini(&p->link[i].submit);
        ring_fini(&p->link[i].answer);
        ring_fini(&p->link[i].compare.asked);
        ring_fini(&p->link[i].compare.answered);
        wake_close(&p->link[i].wake);
    }
    auth_close(p->auth);
    tls_context_free(p->tls);
    policy_free(p);
    committed_close(p->committed);
    pthread_cond_destroy(&p->keeper_wake);
    pthread_cond_destroy(&p->pushed_wake);
    pthread_mutex_destroy(&p->policy_lock);
    pthread_mutex_destroy(&p->snapshot_lock);
    pthread_mutex_destroy(&p->retention_lock);
    pthread_mutex_destroy(&p->files_lock);
    free(p);
}
