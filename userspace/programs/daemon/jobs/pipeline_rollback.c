/*
 * pipeline_rollback.c - the job `rollback` of a node that has come back after a failover. It has
 * the leader repeat the rollback of each name that the lost region has granted since then
 * (serve/subscribe/lost_grants.h). Each step checks one orphan file.
 */
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/report.h"
#include "cluster/failover/orphan.h"
#include "cluster/wire/peer_frame.h"
#include "daemon/state/pipeline_internal.h"
#include "query/follow/committed.h"
#include "serve/subscribe/holds.h"
#include "serve/subscribe/lost_grants.h"

static int find_grants(struct pipeline *p, const char *name, struct lost_grants *ret)
{
    struct committed *committed;
    int e = committed_open(&committed, p->cluster, p->store, p->log_dir);

    if (e < 0)
        return e;
    const struct record_source log = committed_source(committed, pipeline_type_names, p);

    e = lost_grants_find(ret, p->config->data.dir, name, &log);
    committed_close(committed);
    return e;
}

/* The log ignores a grant that it has heard of, so all of this may be repeated. */
static int write_grants(struct pipeline *p, struct job *j, const struct lost_grants *g)
{
    char sentence[HOLDS_SENTENCE_BYTES];

    for (size_t done = 0, n; done < g->n; done += n) {
        n = g->n - done;
        const int e = holds_write(p->cluster, g->epoch, g->change + done, &n, HOLDS_WAIT_NS,
                                  sentence, sizeof sentence);

        if (e < 0)
            return job_fail(j, -EAGAIN, "%s", sentence[0] != '\0' ? sentence : strerror(-e));
    }
    for (size_t i = 0; i < g->n; i++)
        report_warn("rollback_repeated",
                    "a reader of %s has started in the lost region after the failover, so that "
                    "name is rolled back again",
                    g->change[i].name);
    return 0;
}

int pipeline_rollback_step(void *arg, struct job *j)
{
    struct pipeline *p = arg;
    struct lost_grants g = { 0 };
    char name[ORPHAN_NAME_BYTES] = "orphans";
    int e = orphan_find_unchecked(p->config->data.dir, name);

    if (e == -ENOENT || !cluster_writes(p->cluster, PEER_VERSION_CRASHES))
        return 0;
    e = e ?: find_grants(p, name, &g);
    if (e == -EAGAIN)
        e = job_fail(j, e, "this node's log does not show the failover yet");
    else if (e < 0)
        e = job_fail(j, e, "%s: %s", name, tiers_strerror(e));
    else
        e = write_grants(p, j, &g) ?: orphan_mark_checked(p->config->data.dir, name);
    if (e == 0 && g.doubt != NULL)
        report_warn("rollback_unknown",
                    "%s cannot show whether readers have returned to the lost region: %s", name,
                    g.doubt);
    free(g.change);
    return e < 0 ? e : 1;
}
