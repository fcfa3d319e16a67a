/*
 * pipeline_keeper.c - the keeper, a thread for a node's chores: it saves the ledger, pushes the
 * policy into the driver, looks at the interfaces, certificates and retention, keeps the last
 * hour's figures, and starts the workers of a node that had to wait for its cluster.
 */
#include <string.h>

#include "base/clock.h"
#include "base/report.h"
#include "base/thread.h"
#include "daemon/answer/operate.h"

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

void keeper_save_ledger(struct pipeline *p, bool closed)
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
    report_info("ready", "node %u takes events in", p->config->node.id);
}

static void take_sample(struct pipeline *p)
{
    struct timeline_counts c = { .unix_ns = clock_unix_ns(), .monotonic_ns = clock_monotonic_ns() };
    struct cluster_status status;
    struct ledger run;

    pipeline_figures(p, &c.figures);
    pipeline_ledger(p, &run, NULL);
    c.figures.errors += run.connections_unauthenticated; /* whose events were never read */
    cluster_status(p->cluster, &status);
    c.log_events = status.events;
    c.lag_ns = p->config->peer.listen.port != 0 ? status.lag_ns : 0;
    c.rules_waiting_ns = pipeline_rules_waiting_ns(p);
    timeline_add(&p->timeline, &c);
}

static uint64_t earliest(uint64_t a, uint64_t b) { return a < b ? a : b; }

/* With policy_lock, except while it works. */
static void keeper_main(void *arg)
{
    struct pipeline *p = arg;
    uint64_t save_ns = p->config->ledger.save_ms * NS_PER_MS;
    uint64_t save_at = clock_monotonic_ns() + save_ns, look_at = p->prefilter ? 0 : UINT64_MAX;
    uint64_t files_at = files_any(p) ? 0 : UINT64_MAX, retain_at = 0;
    uint64_t follow_at = 0, sample_at = 0;
    uint64_t settings = UINT64_MAX; /* the version with which was retained last */

    pthread_mutex_lock(&p->policy_lock);
    while (!p->keeper_stop) {
        uint64_t now = clock_monotonic_ns();
        bool start = p->begun && p->workers_started == 0;
        bool look = now >= look_at, save = now >= save_at, files = now >= files_at;
        bool follow = now >= follow_at, sample = now >= sample_at && p->workers_started > 0;
        bool push = policy_pending(p) && !start;
        bool retain = now >= retain_at || settings != p->policy->number;
        /* The last one could not be put there: memory was short, say. */
        bool again = p->workers_started > 0 && p->push_error < 0 && (push || look);

        /* `again` comes only with push or look. */
        if (!start && !push && !save && !look && !files && !retain && !follow && !sample) {
            uint64_t at = earliest(earliest(look_at, files_at), earliest(save_at, retain_at));

            at = p->workers_started > 0 ? earliest(at, sample_at) : at;
            (void)thread_wait(&p->keeper_wake, &p->policy_lock, earliest(at, follow_at));
            continue;
        }
        settings = p->policy->number;
        pipeline_gaps_start(p);
        pthread_mutex_unlock(&p->policy_lock);
        if (start)
            start_late(p);
        if (again)
            policy_push_first(p);
        else if (push)
            policy_push(p);
        if (look)
            look_at_ports(p);
        if (files)
            files_look(p, WATCH_SETTLED);
        if (save)
            keeper_save_ledger(p, false);
        if (retain)
            retain_at = now + (retention_turn(p) ? RETENTION_S : 1) * NS_PER_S;
        if (follow)
            retention_follow(p);
        if (sample) {
            take_sample(p);
            sample_at = now + TIMELINE_STEP_S * NS_PER_S;
        }
        follow_at = follow ? clock_monotonic_ns() + FULL_DISK_S * NS_PER_S : follow_at;
        files_at = files ? now + FILES_LOOK_S * NS_PER_S : files_at;
        look_at = look ? now + NS_PER_S : look_at;
        save_at = save ? now + save_ns : save_at;
        pthread_mutex_lock(&p->policy_lock);
    }
    pthread_mutex_unlock(&p->policy_lock);
}

int keeper_start(struct pipeline *p)
{
    return thread_start(&p->keeper, "sluice-keeper", keeper_main, p);
}

void keeper_end(struct pipeline *p)
{
    pthread_mutex_lock(&p->policy_lock);
    p->keeper_stop = true;
    pthread_cond_broadcast(&p->keeper_wake);
    pthread_mutex_unlock(&p->policy_lock);
    thread_join(&p->keeper);
}
