/*
 * operate_gaps.c - gaps, for operators and queries: lists, counts, accepts and dismisses them.
 *
 * Thread:  any but workers and the cluster thread.
 */
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "daemon/state/operate.h"
#include "ingest/spill/spill.h"
#include "daemon/answer/operate_blocked.h"
#include "store/gaps/list.h"

#define ACCEPT_NS (10 * NS_PER_S)

static_assert(sizeof(struct gaps_entry) <= sizeof((sluice_v1_NodeRequest *)0)->body.gaps.bytes,
              "node.options");

/* A question for the cluster thread. */
struct question {
    const struct pipeline *p;
    const void *request;
    void *ret;
};

static void status_run(void *arg)
{
    const struct question *q = arg;

    gaps_status(store_gaps(q->p->store), clock_unix_ns(), q->ret);
}

static void list_run(void *arg)
{
    const struct question *q = arg;

    gaps_list(store_gaps(q->p->store), q->request, clock_unix_ns(), q->ret);
}

static void count_run(void *arg)
{
    const struct question *q = arg;

    *(uint32_t *)q->ret = gaps_count(store_gaps(q->p->store), q->request);
}

static void feeds_run(void *arg)
{
    const struct question *q = arg;
    const struct cluster_gaps *g = store_gaps(q->p->store);
    sluice_v1_StatusResponse *ret = q->ret;

    static_assert(sizeof ret->feeds == sizeof g->feed, "admin.options");
    ret->feeds_count = (pb_size_t)g->feeds;
    memcpy(ret->feeds, g->feed, g->feeds * sizeof g->feed[0]);
}

void pipeline_gaps_feeds(struct pipeline *p, sluice_v1_StatusResponse *ret)
{
    (void)cluster_call(p->cluster, feeds_run, &(struct question){ p, NULL, ret });
}

static uint64_t unreported(struct pipeline *p)
{
    struct spill_status spill;
    uint64_t n = 0;

    spill_status(p->spill, &spill);
    for (unsigned i = 0; i < p->workers; i++)
        n += worker_unreported(p->worker[i]);
    return n + spill.unreported;
}

bool pipeline_gaps_status(struct pipeline *p, sluice_v1_GapsStatus *ret)
{
    if (!atomic_load(&p->feed_producers.log_has_ranges) ||
        cluster_call(p->cluster, status_run, &(struct question){ p, NULL, ret }) < 0)
        return false;
    ret->unreported = unreported(p);
    return true;
}

uint32_t pipeline_gaps_count(void *arg, const struct gaps_question *q)
{
    struct pipeline *p = arg;
    char error[ADMIN_ERROR_BYTES];
    uint32_t n = 0;
    struct question question = { p, q, &n };
    bool was_impatient;
    int e;

    if (!atomic_load(&p->feed_producers.log_has_ranges))
        return 0;
    was_impatient = cluster_set_impatient(true);
    e = cluster_call(p->cluster, count_run, &question);
    cluster_set_impatient(was_impatient);
    if (e == -ETIMEDOUT)
        e = pipeline_await_unblocked(p, error) ?: cluster_call(p->cluster, count_run, &question);
    if (e < 0)
        return 1; /* the node is blocked or stopping, and cannot rule out a gap */
    return n;
}

static void copy_run(void *arg)
{
    const struct question *q = arg;

    gaps_copy(q->ret, store_gaps(q->p->store));
}

int pipeline_gaps_copy(void *arg, struct cluster_gaps *ret)
{
    const struct pipeline *p = arg;

    return cluster_call(p->cluster, copy_run, &(struct question){ p, NULL, ret }) < 0 ? -EAGAIN : 0;
}

int pipeline_gaps(struct pipeline *p, const sluice_v1_GapsRequest *request,
                  const struct admin_asker *asker, sluice_v1_GapsResponse *ret,
                  char error[ADMIN_ERROR_BYTES])
{
    const int e = cluster_call(p->cluster, list_run, &(struct question){ p, request, ret });

    ret->status.unreported = unreported(p);
    return e < 0 ? refuse(error, e, "this node is being stopped") : 0;
}

int pipeline_gaps_commit(struct pipeline *p, struct gaps_entry *entry, size_t bytes,
                         uint64_t timeout_ns, char error[ADMIN_ERROR_BYTES])
{
    sluice_v1_NodeRequest request = { .which_body = sluice_v1_NodeRequest_gaps_tag };
    sluice_v1_NodeReply *reply = calloc(1, sizeof *reply);
    int e;

    if (reply == NULL)
        return refuse(error, -ENOMEM, "no memory");
    entry->head.version = GAPS_VERSION;
    request.body.gaps.size = (pb_size_t)bytes;
    memcpy(request.body.gaps.bytes, entry, request.body.gaps.size);
    e = cluster_ask_in(p->cluster, entry->head.epoch, &request, timeout_ns, reply);
    if (e == 0)
        e = cluster_wait(p->cluster, reply->index, timeout_ns);
    if (e < 0)
        refuse(error, e, "%s", reply->sentence[0] != '\0' ? reply->sentence : strerror(-e));
    free(reply);
    return e;
}

int pipeline_gaps_accept(struct pipeline *p, const sluice_v1_GapsAcceptRequest *request,
                         const struct admin_asker *asker, sluice_v1_GapsResponse *ret,
                         char error[ADMIN_ERROR_BYTES])
{
    struct gaps_entry entry = {
        .head = { .kind = GAPS_ACCEPT, .epoch = cluster_epoch(p->cluster, ACCEPT_NS) },
        .range[0] = { .first = request->first, .last = request->last, .run = request->run },
    };
    sluice_v1_GapsStatus before;
    int e;

    if (!pipeline_gaps_status(p, &ret->status))
        return 0;
    before = ret->status;
    if (request->has_dismisses) {
        if (request->producer[0] == '\0' || request->forgets)
            return refuse(error, -EINVAL, "gaps are dismissed for one producer or stream");
        entry.range[0].flags = RANGE_DISMISS;
        entry.range[0].first = request->dismisses.first;
        entry.range[0].last = request->dismisses.last;
    } else if ((request->forgets ? before.feeds + before.counts.streams : before.gaps) == 0) {
        return 0;
    }
    if (request->forgets) {
        entry.head.kind = GAPS_FORGET;
        entry.range[0].first = 0;
    }
    pipeline_actor(p, asker, entry.head.actor, sizeof entry.head.actor);
    strcpy(entry.range[0].producer, request->producer);
    e = pipeline_gaps_commit(p, &entry, gaps_entry_bytes(1), ACCEPT_NS, error);
    ret->has_status = e == 0 && pipeline_gaps_status(p, &ret->status);
    ret->accepted = ret->status.counts.accepted - before.counts.accepted;
    ret->stream_gaps_accepted =
        ret->status.counts.stream_gaps_accepted - before.counts.stream_gaps_accepted;
    ret->dismissed = ret->status.counts.dismissed - before.counts.dismissed;
    ret->has_forgotten =
        ret->status.feeds < before.feeds || ret->status.counts.streams < before.counts.streams;
    return e;
}
