/*
 * pipeline_runs.c - the job that notes each start in the archive and the table, and asks them
 * whether a data directory has only moved (archive/runs.h). It then rests, except after a move.
 *
 * Thread:  the job's, and the main thread once the job has stopped.
 * Errors:  one warning. The archive and the table list the problem of a bucket that fails.
 */
#include <sys/param.h>

#include "archive/catalog.h"
#include "archive/runs.h"
#include "base/report.h"
#include "cluster/wire/peer_frame.h"
#include "daemon/state/pipeline_internal.h"
#include "table/iceberg/warehouse.h"

/* The pause between two steps is a quarter of the node's uptime, within these limits. */
#define PAUSE_NS_MIN (100 * NS_PER_MS)
#define PAUSE_NS_MAX (60 * NS_PER_S)
#define RETRY_NS_MAX (5 * NS_PER_S) /* after a failure */

static bool is_used(const struct pipeline *p, enum home_kind kind)
{
    return kind == HOME_ARCHIVE ? p->archiver != NULL : p->table != NULL;
}

static struct run run_of(const struct pipeline *p, enum home_kind kind)
{
    struct bucket *archive = p->access->bucket;
    struct run r = {
        .data_dir = p->config->data.dir,
        .kind = kind,
        .id = p->runs.id,
        .node = p->config->node.id,
        .call = { .attempts = 1 },
        /* Release 0.6 notes no start, so an id proves nothing while the node can go back. */
        .may_begin = cluster_writes(p->cluster, PEER_VERSION_EDGE) &&
                     (archive == NULL || bucket_gate(archive) == BUCKET_OPEN),
    };

    if (kind == HOME_ARCHIVE) {
        r.place = archiver_place(p->archiver);
        r.bucket = archive;
        snprintf(r.marker.name, sizeof r.marker.name, CATALOG_OWNER);
    } else {
        r.place = table_place(p->table);
        r.bucket = table_warehouse(p->table);
        snprintf(r.marker.name, sizeof r.marker.name, ICEBERG_MARKERS "%s", p->config->table.name);
    }
    return r;
}

static int step_for(struct pipeline *p, struct job *j, enum home_kind kind)
{
    struct run r = run_of(p, kind);
    int result;

    r.call.stop = &j->thread.stop;
    result = runs_step(&r);
    if (result == RUNS_CHANGED) {
        job_wake(&p->keeper[KEEPER_HOME]);
        if (p->archiver != NULL)
            archiver_wake(p->archiver);
        if (p->table != NULL)
            table_wake(p->table);
        result = runs_step(&r);
    }
    if (result < 0 && !p->runs.has_warned && !job_stops(j)) {
        p->runs.has_warned = true;
        report_warn("copies_not_checked",
                    "the check for copies of this data directory will be repeated: %s", r.call.why);
    }
    return result;
}

int pipeline_runs_step(void *arg, struct job *j)
{
    struct pipeline *p = arg;
    const uint64_t pause_ns =
        MIN(MAX((job_now_ns(j) - p->started_ns) / 4, PAUSE_NS_MIN), PAUSE_NS_MAX);

    if (p->workers_started == 0) /* the cluster's id is unknown; the keeper wakes the job later */
        return 0;
    while (p->runs.id == 0)
        p->runs.id = (uint64_t)job_random(j) << 32 | job_random(j);
    for (enum home_kind kind = 0; kind < HOME_KINDS; kind++) {
        const int result = is_used(p, kind) ? step_for(p, j, kind) : RUNS_DONE;

        p->runs.waits[kind] = result == RUNS_WAITS;
        if (result != RUNS_DONE)
            job_due(j, job_now_ns(j) + (result < 0 ? MIN(pause_ns, RETRY_NS_MAX) : pause_ns));
    }
    p->runs.has_tried = true;
    return 0;
}

/* A failure here only means that a move of the directory will need an operator or witnesses. */
void pipeline_runs_end(struct pipeline *p)
{
    if (p->runs.id == 0) /* the start has failed, perhaps because another process has the files */
        return;
    for (enum home_kind kind = 0; kind < HOME_KINDS; kind++) {
        /* The upgrade may have been finished during the job's pause. A bucket that has failed is
         * not asked again, so that it does not delay the stop. */
        if (p->runs.waits[kind]) {
            struct run r = run_of(p, kind);

            (void)runs_step(&r);
        }
        if (is_used(p, kind))
            (void)home_record(p->config->data.dir, kind, HOME_STOPPED, 0);
    }
}
