/*
 * pipeline_keeper.c - the jobs for a node's chores. The keeper starts what had to wait, pushes the
 * policy into the driver, and looks at the interfaces. The others save the ledger, look at
 * certificates and tokens, and keep the last hour's figures.
 */
#include <string.h>

#include "base/report.h"
#include "cluster/failover/orphan.h"
#include "daemon/state/operate.h"
#include "ingest/worker_askers.h"
#include "ingest/xdp/bypass.h"
#include "net/auth/removals.h"

#define PORTS_LOOK_NS NS_PER_S
#define LEDGER_REPORT "ledger_not_saved"

void keeper_open_ledger(struct pipeline *p)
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

void keeper_close_ledger(struct pipeline *p)
{
    const int e = pipeline_ledger_save(p, true);

    if (e < 0)
        report_warn(LEDGER_REPORT, "%s: %s", p->ledger_file.path, strerror(-e));
}

static int ledger_step(void *arg, struct job *j)
{
    struct pipeline *p = arg;
    const int e = pipeline_ledger_save(p, false);

    job_due(j, job_now_ns(j) + p->config->ledger.save_ms * NS_PER_MS);
    return e < 0 ? job_fail(j, e, "%s: %s", p->ledger_file.path, strerror(-e)) : 0;
}

/* Somebody may have taken the program away, or the interface. */
static void look_at_ports(struct pipeline *p)
{
    prefilter_refresh(p->prefilter);
    bypass_look(p->prefilter);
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

/* A node that has waited, or was the first to come, has a cluster now; or one that had to repair
 * its log has done so, and knows what is in it. */
static void start_late(struct pipeline *p)
{
    char error[PIPELINE_ERROR_BYTES] = "workers";
    struct cluster_status status;

    cluster_status(p->cluster, &status);
    p->log_events_before = status.events;
    if (pipeline_start_workers(p, error) < 0)
        pipeline_fail(p, error);
    job_wake(&p->keeper[KEEPER_TIMELINE]);
    job_wake(&p->keeper[KEEPER_HOME]);
    job_wake(&p->keeper[KEEPER_RUNS]);
    report_info("ready", "node %u takes events in", p->config->node.id);
}

/* Starts the first asker of each worker that has requested one. Returns 0 or the last error. */
static int start_askers(struct pipeline *p)
{
    int e = 0;

    for (unsigned i = 0; i < p->workers_started; i++) {
        const int started = http_askers_start(worker_askers(p->worker[i]));

        if (started < 0)
            e = started;
    }
    return e;
}

static const struct job_kind rollback_kind = {
    .name = "rollback",
    .report = "rollback_failed",
    .priority = JOB_LOW,
    .events = JOB_ON_LOG,
    .pace_ns = NS_PER_S,
    .retry_ns_min = NS_PER_S,
    .retry_ns_max = 10 * NS_PER_S,
    .step = pipeline_rollback_step,
};

static int start_rollback(struct pipeline *p)
{
    char name[ORPHAN_NAME_BYTES];

    if (p->has_rollback_job || p->config->peer.listen.port == 0 ||
        orphan_find_unchecked(p->config->data.dir, name) == -ENOENT)
        return 0;
    const int e = job_start(&p->keeper[KEEPER_ROLLBACK], &rollback_kind, p);

    p->has_rollback_job = e == 0;
    return e;
}

static int keeper_step(void *arg, struct job *j)
{
    struct pipeline *p = arg;
    const int asker_error = start_askers(p), rollback_error = start_rollback(p);
    bool starts, pushes;
    int e;

    pthread_mutex_lock(&p->policy_lock);
    starts = p->begun && p->workers_started == 0;
    pushes = policy_pending(p);
    e = pipeline_gaps_start(p);
    pthread_mutex_unlock(&p->policy_lock);
    if (starts)
        start_late(p);
    else if (p->workers_started > 0 && p->push_error < 0) /* memory was short, say */
        policy_push_first(p);
    else if (pushes)
        policy_push(p);
    if (p->prefilter != NULL) {
        look_at_ports(p);
        job_due(j, job_now_ns(j) + PORTS_LOOK_NS);
    }
    if (p->push_error < 0)
        return job_fail(j, p->push_error, "the driver keeps the previous policy: %s",
                        strerror(-p->push_error));
    if (asker_error < 0 && e >= 0) /* -EAGAIN would count as a wait, and not as a failure */
        return job_fail(j, -ENOMEM,
                        "no thread can be started to match the trades of HTTP bodies: %s",
                        strerror(-asker_error));
    if (rollback_error < 0)
        return job_fail(j, -ENOMEM, "the job rollback cannot start: %s", strerror(-rollback_error));
    return e < 0 ? job_fail(j, -ENOMEM, "gaps are not recorded: %s", strerror(-e)) : 0;
}

/* Files that are refused have their own problem, since those in use go on working. */
static int files_step(void *arg, struct job *j)
{
    files_look(arg, WATCH_SETTLED);
    job_due(j, job_now_ns(j) + FILES_LOOK_S * NS_PER_S);
    return 0;
}

static int timeline_step(void *arg, struct job *j)
{
    struct pipeline *p = arg;
    struct timeline_counts c = { .unix_ns = job_unix_ns(j), .monotonic_ns = job_now_ns(j) };
    struct cluster_status status;
    struct ledger run;

    if (p->workers_started == 0)
        return 0;
    needs_look(p);
    pipeline_figures(p, &c.figures);
    pipeline_ledger(p, &run, NULL);
    c.figures.errors += run.connections_unauthenticated; /* whose events were never read */
    cluster_status(p->cluster, &status);
    c.log_events = status.events;
    c.lag_ns = p->config->peer.listen.port != 0 ? status.lag_ns : 0;
    c.rules_waiting_ns = pipeline_rules_waiting_ns(p);
    timeline_add(&p->timeline, &c);
    job_due(j, c.monotonic_ns + TIMELINE_STEP_S * NS_PER_S);
    return 0;
}

#define CHORE .retry_ns_min = NS_PER_S, .retry_ns_max = NS_PER_S
static const struct job_kind chores[KEEPER_JOBS] = {
    /* The log may bring the first tracked producer. */
    [KEEPER_MAIN] = { "keeper", "policy_not_pushed", .events = JOB_ON_LOG, .pace_ns = NS_PER_S,
                      CHORE, .step = keeper_step },
    [KEEPER_LEDGER] = { "ledger", LEDGER_REPORT, "the ledger cannot be saved", CHORE,
                        .step = ledger_step },
    [KEEPER_FILES] = { "files", "files_not_read", CHORE, .step = files_step },
    [KEEPER_TIMELINE] = { "timeline", "timeline_not_kept", CHORE, .step = timeline_step },
    [KEEPER_FOUNDERS] = { "founders", "not_founded", CHORE, .step = pipeline_founders_step },
    [KEEPER_REMOVALS] = { "removals", "grants_not_saved", CHORE, .step = pipeline_removals_step },
    [KEEPER_HOME] = { "home", "home_not_checked", CHORE, .step = pipeline_home_step },
    [KEEPER_RUNS] = { "runs", "copies_not_checked", CHORE, .step = pipeline_runs_step },
    [KEEPER_ZONE] = { "zone", "zone_not_set", .events = JOB_ON_LOG, .pace_ns = NS_PER_S, CHORE,
                      .step = pipeline_zone_step },
    [KEEPER_CRASHES] = { "crashes", "crash_not_recorded", "the table's crash cannot be recorded",
                         .events = JOB_ON_SETTINGS, CHORE, .step = pipeline_crashes_step },
};

int keeper_start(struct pipeline *p)
{
    int e = 0;

    for (unsigned i = 0; e == 0 && i < KEEPER_JOBS; i++) {
        if (i != KEEPER_ROLLBACK && (i != KEEPER_FILES || files_any(p)) &&
            (i != KEEPER_REMOVALS || removals_are_shared(p->auth)) &&
            (i != KEEPER_HOME || pipeline_home_is_shared(p->config)) &&
            (i != KEEPER_RUNS || p->archiver != NULL || p->table != NULL) &&
            (i != KEEPER_ZONE || pipeline_zone_is_copied(p->config)) &&
            (i != KEEPER_CRASHES || p->table != NULL) &&
            (i != KEEPER_FOUNDERS || p->config->peer.founders.n > 0))
            e = job_start(&p->keeper[i], &chores[i], p);
    }
    return e;
}

void keeper_end(struct pipeline *p)
{
    for (unsigned i = 0; i < KEEPER_JOBS; i++)
        job_stop(&p->keeper[i]);
    pipeline_runs_end(p);
    for (unsigned i = 0; i < p->workers_started; i++)
        http_askers_give_up(worker_askers(p->worker[i]));
}
