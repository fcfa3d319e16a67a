/*
 * lease.c - see lease.h.
 */
#include "table/lease.h"

#include <pb_decode.h>
#include <pb_encode.h>
#include <string.h>

#include "cluster/node/table_lease.h"
#include "cluster/wire/peer_frame.h"

#define PACE_NS   (100 * NS_PER_MS)
#define RENEW_NS  (500 * NS_PER_MS)
#define ANSWER_NS NS_PER_S
#define LAG_NS    (5 * NS_PER_S) /* a follower with more lag does not write */

_Static_assert(sluice_v1_TableStatus_size <= sizeof((sluice_v1_TableOffer *)0)->status.bytes,
               "node.options");
_Static_assert(2 * (RENEW_NS + ANSWER_NS) < TABLE_LEASE_NS, "a lease outlasts a lost answer");

/* With the lock, like the next two. */
static void make_offer(const struct lease *l, const struct cluster_status *node, uint64_t history,
                       sluice_v1_TableOffer *ret)
{
    const struct lease_report *r = &l->report;
    pb_ostream_t out = pb_ostream_from_buffer(ret->status.bytes, sizeof ret->status.bytes);

    ret->term = node->term;
    ret->holds = !l->is_over || l->is_in_step;
    ret->rebuild_requests = l->rebuild_requests;
    if (r->term != node->term || r->history != history) /* the job `table` may be stuck */
        return;
    ret->place = node->state == CLUSTER_LEADER || node->lag_ns < LAG_NS ? r->place : 0;
    ret->has_seen = r->has_seen;
    if (!r->has_written)
        return;
    ret->needs = r->needs;
    ret->rebuilds = r->status.rebuilds;
    ret->fails = r->fails;
    if (pb_encode(&out, sluice_v1_TableStatus_fields, &r->status))
        ret->status.size = (pb_size_t)out.bytes_written;
}

static void take_grant(struct lease *l, const sluice_v1_TableGrant *g, uint64_t offered_ns)
{
    pb_istream_t in = pb_istream_from_buffer(g->status.bytes, g->status.size);
    struct lease_answer *a = &l->answer;

    if (a->number != g->number)
        a->commit_index = g->commit_index;
    a->number = g->number;
    a->awaited = g->awaited;
    a->rebuild_requests = g->rebuild_requests;
    a->needs = g->needs;
    a->writer = (uint16_t)g->writer;
    a->has_seen = g->has_seen;
    l->until_ns = g->valid_ns == UINT64_MAX ? UINT64_MAX : offered_ns + g->valid_ns;
    l->has_other_status =
        g->status.size > 0 && pb_decode(&in, sluice_v1_TableStatus_fields, &l->other_status);
}

/* A lease and its answers hold for one term of one log. */
static void begin_term(struct lease *l, uint64_t term, uint64_t history)
{
    memset(&l->answer, 0, sizeof l->answer);
    l->answer.term = term;
    l->answer.history = history;
    l->until_ns = 0;
    l->is_over = true;
    l->has_other_status = false;
}

static bool asks(const struct lease *l, const struct cluster_status *node)
{
    return node->state == CLUSTER_LEADER || (node->state == CLUSTER_FOLLOWER && node->leader != 0 &&
                                             cluster_writes(l->cluster, PEER_VERSION_TABLE_LEASE));
}

static int step(void *arg, struct job *j)
{
    sluice_v1_NodeRequest request = { .which_body = sluice_v1_NodeRequest_table_tag };
    struct lease *l = arg;
    const uint64_t history = cluster_history(l->cluster), offered_ns = job_now_ns(j);
    struct cluster_status node;
    struct job_status table;
    sluice_v1_NodeReply reply;
    struct lease_answer before;
    bool was_over, has_grant, is_news;

    cluster_status(l->cluster, &node);
    job_status(l->table_job, &table);
    memset(&request.body.table, 0, sizeof request.body.table);
    pthread_mutex_lock(&j->thread.lock);
    memcpy(&before, &l->answer, sizeof before);
    was_over = l->is_over;
    if (node.term != before.term || history != before.history || !asks(l, &node))
        begin_term(l, node.term, history);
    make_offer(l, &node, history, &request.body.table);
    request.body.table.fails |= table.state == JOB_STALLS;
    pthread_mutex_unlock(&j->thread.lock);

    has_grant = asks(l, &node) &&
                cluster_ask_node(l->cluster, node.leader, &request, ANSWER_NS, &reply) == 0;

    pthread_mutex_lock(&j->thread.lock);
    if (has_grant)
        take_grant(l, &reply.table, offered_ns);
    /* The next step may end only after the lease. */
    l->is_over = job_stops(j) || l->until_ns < job_now_ns(j) + RENEW_NS + ANSWER_NS;
    is_news = was_over != l->is_over || memcmp(&before, &l->answer, sizeof before) != 0;
    if (l->until_ns != UINT64_MAX && asks(l, &node))
        job_due(j,
                job_now_ns(j) + (l->is_over && l->answer.writer == node.node ? PACE_NS : RENEW_NS));
    pthread_mutex_unlock(&j->thread.lock);
    if (is_news)
        job_wake(l->table_job);
    return !was_over && l->is_over; /* the next writer waits for this node's next offer */
}

int lease_start(struct lease *l, struct cluster *cluster, struct job *table_job)
{
    static const struct job_kind kind = { "lease",
                                          "table_failed",
                                          .events = JOB_ON_LOG | JOB_ON_CONSUMER,
                                          .pace_ns = PACE_NS,
                                          .retry_ns_min = RENEW_NS,
                                          .retry_ns_max = RENEW_NS,
                                          .step = step };

    l->cluster = cluster;
    l->table_job = table_job;
    return job_start(&l->job, &kind, l);
}

void lease_stop(struct lease *l)
{
    job_stop(&l->job);
    l->is_over = true;
}

bool lease_begin_step(struct lease *l, struct lease_answer *ret)
{
    bool writes;

    pthread_mutex_lock(&l->job.thread.lock);
    *ret = l->answer;
    writes = l->is_in_step = !l->is_over && job_now_ns(&l->job) < l->until_ns;
    pthread_mutex_unlock(&l->job.thread.lock);
    return writes;
}

static bool is_same(const struct lease_report *a, const struct lease_report *b)
{
    return a->term == b->term && a->history == b->history && a->place == b->place &&
           a->has_seen == b->has_seen && a->fails == b->fails && a->has_written == b->has_written &&
           a->status.version == b->status.version && a->status.rebuilds == b->status.rebuilds &&
           strcmp(a->status.problem, b->status.problem) == 0;
}

void lease_end_step(struct lease *l, const struct lease_report *report)
{
    bool is_news;

    pthread_mutex_lock(&l->job.thread.lock);
    is_news = !is_same(&l->report, report);
    l->report = *report;
    l->is_in_step = false;
    pthread_mutex_unlock(&l->job.thread.lock);
    if (is_news)
        job_wake(&l->job);
}

bool lease_other_status(struct lease *l, uint16_t *ret_writer, sluice_v1_TableStatus *ret)
{
    bool has;

    pthread_mutex_lock(&l->job.thread.lock);
    *ret_writer = l->answer.writer;
    has = l->has_other_status;
    if (has)
        *ret = l->other_status;
    pthread_mutex_unlock(&l->job.thread.lock);
    return has;
}
