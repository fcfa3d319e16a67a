/*
 * pipeline_ledger.c - adds up the ledgers of the workers and the counters of the driver.
 *
 * Thread:  any; the callers take turns.
 */
#include <string.h>

#include "daemon/state/pipeline_internal.h"
#include "ingest/spill/spill.h"
#include "proto/wire.pb.h"

/* The caller holds snapshot_lock. */
static void add_up_run(struct pipeline *p, struct ledger *ret_run,
                       struct xdp_counters ret_ports[XDP_INTERFACES_MAX])
{
    struct xdp_counters here[XDP_INTERFACES_MAX], *xdp = ret_ports ? ret_ports : here;
    struct worker_snapshot s;

    memset(ret_run, 0, sizeof *ret_run);
    prefilter_count(p->prefilter, xdp);
    for (unsigned i = 0; i < prefilter_ports(p->prefilter); i++)
        prefilter_ledger(&xdp[i], ret_run);
    for (unsigned i = 0; i < p->workers; i++) {
        worker_snapshot(p->worker[i], &s);
        ledger_add(ret_run, &s.ledger);
    }
}

void pipeline_ledger(struct pipeline *p, struct ledger *ret_run,
                     struct xdp_counters ret_ports[XDP_INTERFACES_MAX])
{
    pthread_mutex_lock(&p->snapshot_lock);
    add_up_run(p, ret_run, ret_ports);
    pthread_mutex_unlock(&p->snapshot_lock);
}

/* A ledger that is saved lacks the results that the replay would repeat after a crash. */
static void add_up_all(struct pipeline *p, struct ledger *ret_run, struct ledger *ret_all,
                       bool is_saved)
{
    pthread_mutex_lock(&p->snapshot_lock);
    add_up_run(p, ret_run, NULL);
    if (p->spill != NULL)
        spill_settle(p->spill, &p->ledger_before, ret_run, is_saved ? NULL : ret_all);
    if (p->spill == NULL || is_saved)
        *ret_all = p->ledger_before;
    ledger_add(ret_all, ret_run);
    pthread_mutex_unlock(&p->snapshot_lock);
}

void pipeline_ledger_all(struct pipeline *p, struct ledger *ret_run, struct ledger *ret_all)
{
    add_up_all(p, ret_run, ret_all, false);
}

int pipeline_ledger_save(struct pipeline *p, bool closed)
{
    struct ledger run, all;
    int e;

    pthread_mutex_lock(&p->ledger_file_lock);
    add_up_all(p, &run, &all, true);
    e = ledger_file_save(&p->ledger_file, &all, p->ledger_since_ns, closed);
    pthread_mutex_unlock(&p->ledger_file_lock);
    return e;
}

void pipeline_refusals(struct pipeline *p, sluice_v1_LedgerResponse *r)
{
    struct worker_snapshot s;

    pthread_mutex_lock(&p->snapshot_lock);
    for (unsigned i = 0; i < p->workers; i++) {
        worker_snapshot(p->worker[i], &s);
        refusals_merge(r, &s.refusals);
    }
    pthread_mutex_unlock(&p->snapshot_lock);
}

/* An event that the operator's own policy leaves out is no error. */
static bool is_error(unsigned reason)
{
    return reason != sluice_v1_Reason_SAMPLED_OUT && reason != sluice_v1_Reason_TYPE_NOT_ADMITTED &&
           reason != sluice_v1_Reason_PAUSED;
}

void pipeline_figures(void *arg, sluice_v1_RuleFigures *ret)
{
    struct pipeline *p = arg;
    struct worker_snapshot s;
    struct ledger_sums sums;
    struct ledger run;

    pipeline_ledger(p, &run, NULL);
    ledger_check(&run, &sums);
    ret->events = sums.committed;
    ret->duplicates = sums.duplicate;
    ret->drops = sums.dropped - run.datagram_drop[DROP_SAMPLED_OUT] -
                 run.datagram_drop[DROP_TYPE_DROPPED] - run.datagram_drop[DROP_SECOND_COPY];
    ret->errors = run.frames_malformed; /* whose events were never counted */
    for (unsigned reason = 0; reason < LEDGER_REASONS; reason++)
        ret->errors += is_error(reason) ? LEDGER_REASON(&run, reason) : 0;
    ret->latency_count = LATENCY_BOUNDS + 1;
    pthread_mutex_lock(&p->snapshot_lock);
    for (unsigned i = 0; i < p->workers; i++) {
        worker_snapshot(p->worker[i], &s);
        for (unsigned k = 0; k <= LATENCY_BOUNDS; k++)
            ret->latency[k] += s.latency.n[k];
        ret->latency_sum_ns += s.latency.sum_ns;
    }
    pthread_mutex_unlock(&p->snapshot_lock);
}
