/*
 * pipeline_stop.c - stops the threads of a node in order, and frees what pipeline.c has opened.
 * Runs on the main thread, also after a start that failed halfway.
 */
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "audit/trail/trail.h"
#include "base/clock.h"
#include "base/job/job.h"
#include "base/job/pool.h"
#include "base/report.h"
#include "cluster/read/recent.h"
#include "daemon/restart.h"
#include "daemon/state/operate.h"
#include "ingest/spill/spill.h"
#include "ingest/worker_sockets.h"
#include "net/tls/tls.h"
#include "query/engine/lags.h"

/* Until the last receipt is out; the workers bound it by ingest.tcp.output_s_max. */
static void drain_workers(struct pipeline *p, bool keeps_sockets)
{
    const struct timespec pause = { .tv_nsec = (long)NS_PER_MS };

    for (unsigned i = 0; i < p->workers_started; i++)
        (keeps_sockets ? worker_drain_for_restart : worker_drain)(p->worker[i]);
    for (unsigned i = 0; i < p->workers_started; i++) {
        while (!worker_drained(p->worker[i]))
            nanosleep(&pause, NULL);
    }
    if (cluster_common(p->link)->queued.abandoned > 0)
        report_warn("datagrams_lost",
                    "the node stops with %ju queued events from datagrams, which the cluster has "
                    "not confirmed: they are dropped, and counted as refused (stopping)",
                    (uintmax_t)cluster_common(p->link)->queued.abandoned);
}

/* Ends the threads that ask the node something, or act by themselves. */
static void end_askers(struct pipeline *p)
{
    p->trades_stop = true;
    pipeline_burst_stop(p);
    archive_access_stop(p->access);
    bus_stop(p->bus);
    readers_stop(atomic_load(&p->readers));
    pipeline_http_stop(p);
    pipeline_gaps_stop(p);
    trail_stop(p->trail);
    cluster_interrupt(p->cluster);
    signer_stop(p->signer);
    archiver_stop(p->archiver);
    table_stop(p->table);
    tree_stop(p->tree);
    admin_close(p->admin);
    keeper_end(p);
    job_stop(&p->retain);
    pipeline_latest_stop(p);
}

/* Answers what was accepted, and ends the threads that it passes through. Also after a start that
 * failed late: its workers have taken events, and need the cluster thread for them. */
static void end_ingest(struct pipeline *p, bool keeps_sockets)
{
    prefilter_stop(p->prefilter);
    cluster_drain(p->cluster);
    if (p->ledger_since_ns != 0) { /* the start has opened the workers and the ledger */
        drain_workers(p, keeps_sockets);
        restart_leave(p, keeps_sockets);
    }
    spill_stop(p->spill);
    pipeline_gaps_leave(p);
    if (p->ledger_since_ns != 0)
        keeper_close_ledger(p);
    pipeline_http2_stop(p);
    cluster_halt(p->cluster);
    store_stop(p->store);
    for (unsigned i = 0; i < p->workers; i++)
        worker_stop(p->worker[i]);
}

/* Nothing that two threads share is freed before all of them have ended. */
static void stop(struct pipeline *p, bool keeps_sockets)
{
    int e;

    if (p == NULL)
        return;
    (void)spill_end_replay(p->spill); /* otherwise the next start repeats some as duplicates */
    end_askers(p);
    end_ingest(p, keeps_sockets);
    if (!keeps_sockets) /* else datagrams are waiting, and the next process builds the indexes */
        indexer_finish(p->indexer);
    indexer_stop(p->indexer);
    trail_close(p->trail);
    signer_close(p->signer);
    archiver_close(p->archiver);
    table_close(p->table);
    tree_close(p->tree);
    committed_close(p->tree_log);
    lags_close(p->lags);
    parts_close(p->parts);
    cluster_stop(p->cluster);
    for (unsigned i = 0; i < p->workers; i++)
        worker_close(p->worker[i]);
    spill_close(p->spill);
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
    feeds_close(p->multicast);
    store_fini(p->store);
    bus_close(p->bus);
    wake_close(&p->bus_signal.wake);
    for (unsigned i = 0; i < p->workers + 2; i++) {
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
    archive_access_close(p->access);
    pool_stop();
    recent_close(recent_of_process());
    pthread_mutex_destroy(&p->policy_lock);
    pthread_mutex_destroy(&p->snapshot_lock);
    refusal_sample_fini(&p->refused);
    pthread_mutex_destroy(&p->retention_lock);
    pthread_mutex_destroy(&p->files_lock);
    needs_fini(p);
    free(p);
}

void pipeline_stop(struct pipeline *p) { stop(p, false); }

void pipeline_stop_for_restart(struct pipeline *p) { stop(p, restart_may_keep(p)); }
