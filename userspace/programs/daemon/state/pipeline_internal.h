/*
 * pipeline_internal.h - struct pipeline, for pipeline*.c and daemon/answer/.
 */
#ifndef SLUICE_DAEMON_STATE_PIPELINE_INTERNAL_H
#define SLUICE_DAEMON_STATE_PIPELINE_INTERNAL_H

#include "archive/home.h"
#include "archiver/archiver.h"
#include "archive/forecast.h"
#include "net/auth/auth.h"
#include "net/trades/trade_lease.h"
#include "telemetry/ledger_file.h"
#include "telemetry/timeline.h"
#include "base/job/job.h"
#include "net/tls/tls.h"
#include "telemetry/trace/exporter.h"
#include "deliver/bus.h"
#include "cluster/cluster.h"
#include "daemon/state/detacher.h"
#include "audit/trail/share.h"
#include "ingest/feed/feeds.h"
#include "ingest/core/worker.h"
#include "daemon/state/pipeline.h"
#include "daemon/state/start_check.h"
#include "serve/admin/admin.h"
#include "serve/subscribe/readers.h"
#include "trades/trade_sieve.h"
#include "audit/sign/signer.h"
#include "store/state/apply.h"
#include "query/index/indexer.h"
#include "query/follow/committed.h"
#include "query/follow/consumer.h"
#include "audit/tree/tree.h"
#include "store/retention/waits.h"
#include "table/table.h"
#include "telemetry/refusal_sample.h"

#define FULL_DISK_S         3u /* between two looks at whether a follower is stuck on a full disk */
#define RETENTION_S         60u /* between two looks at what the log does not keep */
#define POLICY_PUSH_S_MAX   5u  /* that a change waits for the driver */
#define FILES_LOOK_S        5u  /* between two looks at certificates and tokens */
#define FILES_PROBLEM_BYTES 768u
#define FILES_NOTE_BYTES    200u
#define FILES_NOTES         (1u + AUTH_FILES)

/* Why files of one kind are refused; "" when those that are there are in use. */
struct files_state {
    char problem[FILES_PROBLEM_BYTES];
    uint64_t remind_ns;
};

/* A version of the settings that some worker may still be reading. */
struct policy_version {
    struct admission admission;
    struct mapping_set *mappings; /* versions share them until they change */
    uint64_t number;              /* 0, 1, ... in this run */
    struct policy_version *older;
};

/* pipeline_needs.c */
struct needs {
    pthread_mutex_t lock;
    struct watch file;     /* of the configuration */
    struct json_t *values; /* that it had at the start; NULL: it is not watched */
    char change[sizeof((sluice_v1_Needs *)0)->restart]; /* of these values; "": none */
    bool is_refused;       /* this program would not start with the file */
    struct config *edited; /* the file's present contents; NULL: unchanged, or not readable */
    bool is_next_unknown;  /* the file has changed, and could not be loaded */
    bool was_privileged;   /* the process started with capabilities */
    struct watch start_file[START_FILES]; /* the files that the next start reads */
    bool are_files_good;                  /* start_check_files() has accepted these files */
    sluice_v1_Needs told;                 /* to the cluster */
};

#define RETENTION_NAMES_BYTES 96u

enum {
    KEEPER_MAIN,
    KEEPER_LEDGER,
    KEEPER_FILES,
    KEEPER_TIMELINE,
    KEEPER_FOUNDERS,
    KEEPER_REMOVALS,
    KEEPER_HOME,
    KEEPER_RUNS,
    KEEPER_ZONE,
    KEEPER_CRASHES,
    KEEPER_ROLLBACK,
    KEEPER_JOBS
};

/* The state of the job `runs`. */
struct pipeline_runs {
    uint64_t id;            /* of this run; 0: the job has not begun */
    bool waits[HOME_KINDS]; /* the last result was RUNS_WAITS */
    bool has_warned;
    _Atomic bool has_tried; /* its first step has ended; the job `home` reads this */
};

struct pipeline {
    const struct config *config;
    const char *io_reason; /* why the process has its io_engine */
    char log_dir[CONFIG_PATH_BYTES + 16], dedupe_dir[CONFIG_PATH_BYTES + 16];
    struct store *store;
    struct cluster *cluster;
    struct indexer *indexer;
    struct job latest; /* pipeline_latest.c */
    _Atomic bool latest_has_given_up;
    struct saving *saving;
    struct burst_watch *burst_watch; /* pipeline_burst.c */
    struct archive_access *access;
    struct archiver *archiver; /* NULL: there is no bucket */
    struct table *table;       /* NULL: there is no table.url */
    struct consumers consumers;
    struct tree *tree;
    struct committed *tree_log;
    char tree_dir[CONFIG_PATH_BYTES + 16];
    _Atomic unsigned tree_setting, tree_default; /* audit.tree, and what auto means once known */
    struct trail *trail;
    struct trail_share trail_share;
    struct trade_leases leases;
    struct trade_sieve sieve;
    struct record_source trade_log;
    struct trade_node trade_node; /* other threads may use it once has_trade_node is set */
    _Atomic bool has_trade_node, trades_stop;
    struct forecast forecast;
    struct parts *parts; /* of the log, for queries */
    struct lags *lags;
    struct cluster_peering peering;
    unsigned workers;
    _Atomic unsigned workers_started;
    struct cluster_link link[CLUSTER_LINKS_MAX]; /* the workers', the rules', the spill's */
    struct bus_signal bus_signal;
    struct bus *bus;
    struct limits limits;
    struct refusal_sample refused;
    struct feeds *multicast;    /* NULL: there are none */
    struct tls_context *tls;    /* NULL: no TLS anywhere */
    struct exporter *exporter;  /* of traces; NULL: off */
    struct auth *auth;          /* NULL: no JSON Web Tokens, and no identities */
    pthread_mutex_t files_lock; /* the next two: pipeline_files.c */
    struct files_state files_tls, files_auth[AUTH_FILES];
    struct prefilter *prefilter; /* NULL: only the kernel's sockets */
    struct detacher detacher;
    struct needs needs;
    struct worker *worker[CLUSTER_WORKERS_MAX];
    struct admin *admin;
    _Atomic(struct readers *) readers;    /* NULL: not yet */
    _Atomic(struct pipeline_http *) http; /* the same; pipeline_http.c */
    _Atomic(struct http2_serve *) http2;  /* the same; pipeline_http2.c */
    unsigned http2_next;                  /* the worker of its next request: its thread */

    _Atomic unsigned packs;      /* the setting log.packs, for the cluster */
    pthread_mutex_t policy_lock; /* pipeline_policy.c */
    struct policy_version *policy;
    struct policy_version *pushing; /* into the driver, now */
    uint64_t pushed;                /* version number + 1 of the last */
    int push_error;
    pthread_cond_t pushed_wake;

    pthread_mutex_t snapshot_lock;    /* admin and jobs ask the workers in turn */
    pthread_mutex_t ledger_file_lock; /* taken before snapshot_lock */
    struct ledger_file ledger_file;
    struct ledger ledger_before; /* earlier runs on this directory */
    uint64_t ledger_since_ns;
    struct spill *spill;
    struct timeline timeline;
    _Atomic uint64_t log_events_before;
    uint64_t started_ns; /* monotonic */
    struct job keeper[KEEPER_JOBS];
    bool has_rollback_job; /* the keeper has started it */
    sluice_v1_Homes homes; /* the job `home` changes it, on the cluster thread */
    struct pipeline_runs runs;
    bool begun;                         /* with policy_lock */
    bool port_lost[XDP_INTERFACES_MAX]; /* the keeper has said so */

    struct job retain;          /* pipeline_retention.c */
    _Atomic uint64_t retain_ns; /* when the next plan is due */
    uint64_t retained_settings;
    struct gaps_expiry {       /* pipeline_gaps_expire.c */
        uint64_t epoch, first; /* where the log began at the last attempt */
        uint64_t first_ns;     /* the time of that record; 0: not known */
        uint64_t next_ns;      /* of the next attempt for the same beginning */
    } gaps_expiry;
    struct retention_waits waits;
    pthread_mutex_t retention_lock; /* operate_retention.c */
    struct plan retention;          /* the last one */
    bool retention_known;
    _Atomic bool retention_is_lifted; /* as in NodeFacts */
    char retention_waits_for[RETENTION_NAMES_BYTES];
    uint64_t retention_waits_ns; /* Unix */

    struct signer *signer; /* NULL: audit.sign_interval_s is 0 */

    struct feed_producers feed_producers;
    struct job gaps; /* pipeline_gaps.c; it is started with policy_lock */
    struct reporter *reporter;
    _Atomic bool has_reports; /* a collector or the spill has given the job `gaps` work */
    bool gaps_stop;           /* with policy_lock */

    /* operate_node.c, admin thread only */
    struct committed *committed;
};

/* SETTINGS_PACKS_ON or _OFF; _AUTO while the node does not know its cluster yet. */
static inline unsigned pipeline_wants_tree(struct pipeline *p)
{
    return p->tree_setting ?: p->tree_default;
}

/* pipeline.c. A node that can no longer keep its promises ends at once: nothing may be answered
 * after this. Any thread; arg is not used. */
void pipeline_fail(void *arg, const char *sentence);
/* Once the cluster's key is known. */
int pipeline_start_workers(struct pipeline *p, char error[PIPELINE_ERROR_BYTES]);

/* pipeline_keeper.c */
int keeper_start(struct pipeline *p);
void keeper_end(struct pipeline *p);
/* Before the keeper starts. */
void keeper_open_ledger(struct pipeline *p);
/* After it has ended. */
void keeper_close_ledger(struct pipeline *p);

/* pipeline_founders.c. The step of a job; arg is the pipeline. */
int pipeline_founders_step(void *arg, struct job *j);

/* pipeline_rollback.c. The keeper starts its job once the node has set entries aside. */
int pipeline_rollback_step(void *arg, struct job *j);

/* pipeline_zone.c. The job of pipeline_zone_copy.c runs if time.zone is to become the setting. */
bool pipeline_zone_is_copied(const struct config *config);
int pipeline_zone_step(void *arg, struct job *j);
/* Refuses a new value of the setting that this node does not know as a zone. */
int pipeline_zone_check(const char *name, char sentence[LOG_ERROR_BYTES]);
/* Replaces an empty value of the setting with the configuration's. */
void pipeline_zone_list(struct pipeline *p, char value[SETTINGS_VALUE_BYTES]);

/* pipeline_removals.c. Before a client is served, the other members get a moment to say what they
 * have removed. The job then keeps asking them. */
int pipeline_removals_catch_up(struct pipeline *p);
int pipeline_removals_step(void *arg, struct job *j);

/* pipeline_home.c. The job runs on a node that has a peer port, and a bucket or a table. */
bool pipeline_home_is_shared(const struct config *config);
int pipeline_home_step(void *arg, struct job *j);
/* pipeline_runs.c. The second function saves a clean stop, after the archiver and the table. */
int pipeline_runs_step(void *arg, struct job *j);
void pipeline_runs_end(struct pipeline *p);
/* pipeline_crashes.c. The job runs on a node with a table. */
int pipeline_crashes_step(void *arg, struct job *j);

/* pipeline_needs.c */
void needs_init(struct pipeline *p);
void needs_fini(struct pipeline *p);
/* Renews NodeStatus.needs. Any thread but the cluster's. */
void needs_look(struct pipeline *p);

/* pipeline_latest.c */
int pipeline_latest_start(struct pipeline *p);
void pipeline_latest_stop(struct pipeline *p);

/* pipeline_burst.c: the job that pauses others in a burst. Its stop ends the pause. */
int pipeline_burst_start(struct pipeline *p);
void pipeline_burst_stop(struct pipeline *p);

/* pipeline_retention.c */
int pipeline_retention_start(struct pipeline *p);

/* pipeline_ledger.c. Adds this run's counts to a zeroed message; arg is the pipeline. */
void pipeline_figures(void *arg, sluice_v1_RuleFigures *ret);
/* Adds up the workers' ledgers and the driver's counters, each at a moment of
 * its own. ret_ports: the driver's part by interface, or NULL. */
void pipeline_ledger(struct pipeline *p, struct ledger *ret_run,
                     struct xdp_counters ret_ports[XDP_INTERFACES_MAX]);
/* The same, and also the sum with earlier runs. Spilled events get their outcomes here. */
void pipeline_ledger_all(struct pipeline *p, struct ledger *ret_run, struct ledger *ret_all);
/* Writes that sum to the ledger's file, which must be open. Returns 0 or a negative errno. */
[[nodiscard]] int pipeline_ledger_save(struct pipeline *p, bool closed);
/* Adds the workers' latest refusals to the answer. */
void pipeline_refusals(struct pipeline *p, sluice_v1_LedgerResponse *r);

int pipeline_spill_open(struct pipeline *p);
/* pipeline_waiting.c. As cluster_config.datagrams; arg is the pipeline. Any thread. */
void pipeline_waiting_datagrams(void *arg, sluice_v1_Needs *ret);

/* pipeline_files.c. With the process's privileges, as the key may be root's alone. */
int files_open_auth(struct pipeline *p, char error[AUTH_ERROR_BYTES]);
int files_open_tls(struct pipeline *p, char error[PIPELINE_ERROR_BYTES]);
/* Loads and checks the node's TLS files. The caller frees *ret, also after a failure. */
int files_load_tls(struct tls_context **ret, const struct config *config,
                   char error[PIPELINE_ERROR_BYTES]);
/* Is there anything to look at? */
bool files_any(const struct pipeline *p);
void files_look(struct pipeline *p, enum watch_when when);
/* What is in use, "" without TLS; and what is there and refused, "" when nothing is. */
void files_status(struct pipeline *p, char *ret_line, size_t bytes,
                  char note[FILES_NOTES][FILES_NOTE_BYTES]);

/* pipeline_http.c. Starts the HTTP server, if the configuration has one. After an error, a sentence
 * may say why. */
int pipeline_http_start(struct pipeline *p, char error[256]);
/* Before the workers start: they accept the connections from then on. */
void pipeline_http_yield(struct pipeline *p);
/* As readers_stop() and readers_close(). */
void pipeline_http_stop(struct pipeline *p);
void pipeline_http_close(struct pipeline *p);
/* As http_serve_take(); arg is the pipeline. -ENOENT: the configuration allows no such requests. */
int pipeline_http_take(void *arg, int fd, struct tls *tls, const uint8_t *data, size_t bytes,
                       struct worker *origin);

/* pipeline_http2.c. Starts the HTTP/2 server, if there is HTTPS. */
int pipeline_http2_start(struct pipeline *p);
/* Before the workers close, which get its requests. */
void pipeline_http2_stop(struct pipeline *p);
void pipeline_http2_close(struct pipeline *p);
/* As http2_serve_has_room(); arg is the pipeline. */
bool pipeline_http2_has_room(void *arg);
/* As pipeline_http_take(), for a connection that speaks HTTP/2. */
int pipeline_http2_take(struct pipeline *p, int fd, struct tls *tls, const uint8_t *data,
                        size_t bytes);

/* pipeline_gaps.c. Starts the job that writes gaps to the log, unless it runs or no producer is
 * tracked. With policy_lock. */
int pipeline_gaps_start(struct pipeline *p);
/* On a worker's thread. */
void pipeline_gaps_on_report(void *arg);
/* While the cluster still answers. */
void pipeline_gaps_stop(struct pipeline *p);
/* After the workers have drained, and the spill job has stopped, also in a start that fails. Saves
 * the ranges that the log has not taken in the spill. */
void pipeline_gaps_leave(struct pipeline *p);
/* pipeline_gaps_expire.c. now_ns is monotonic. */
void pipeline_gaps_expire(struct pipeline *p, uint64_t epoch, uint64_t now_ns);

/* pipeline_tree.c */
int pipeline_tree_start(struct pipeline *p);

/* pipeline_rules.c. Starts the thread that runs the rules. */
int pipeline_rules_start(struct pipeline *p);
/* As store_config.on_rules; arg is the pipeline. */
void pipeline_on_rules(void *arg);

/* pipeline_policy.c. Makes a version of the settings and hands it to the workers; -1 without
 * memory. Cluster thread, and start. */
int policy_publish(struct pipeline *p, const struct settings *settings);
/* Is the newest version not in the driver yet? With policy_lock. */
bool policy_pending(const struct pipeline *p);
/* Puts it there. Keeper, and start. */
void policy_push(struct pipeline *p);
/* The same, and then the program begins to classify. */
void policy_push_first(struct pipeline *p);
/* Waits until it is there, or has been refused. 0, the refusal, or -ETIMEDOUT. Any thread. */
int policy_wait(struct pipeline *p);
void policy_free(struct pipeline *p);
/* Names the users' own types on the calling thread, by the current settings. arg: the pipeline. */
const char *(*pipeline_type_names(void *arg))(unsigned type);
/* The reverse, as bus_config.type_number. */
int pipeline_type_number(void *arg, const char *name);
/* Has the log events of unknown types, or has this node a format that may bring them? */
bool pipeline_expects_other_types(void *arg);

#endif
