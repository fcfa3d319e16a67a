/*
 * lease.c - see lease.h.
 */
#include "table/lease.h"

#include <fcntl.h>
#include <pb_decode.h>
#include <pb_encode.h>
#include <string.h>
#include <sys/param.h>
#include <unistd.h>

#include "cluster/node/table_lease.h"
#include "cluster/wire/peer_frame.h"
#include "query/index/state.h"

#define PACE_NS      (100 * NS_PER_MS)
#define RENEW_NS     (500 * NS_PER_MS)
#define ANSWER_NS    NS_PER_S
#define LAG_NS       (5 * NS_PER_S)  /* a follower with more lag does not write */
#define WAKE_NS      (3 * NS_PER_S)  /* a writer that rests so long is woken, as a check */
#define STALL_NS     (7 * NS_PER_S)  /* without progress: the writer gives up the table */
#define ORIGIN_NS    (10 * NS_PER_S) /* between two looks at the indexes */
#define UNWRITTEN_NS (15 * NS_PER_S) /* longer than a handover */

static_assert(sluice_v1_TableStatus_size <= sizeof((sluice_v1_TableOffer *)0)->status.bytes,
              "node.options");
static_assert(2 * (RENEW_NS + ANSWER_NS) < TABLE_LEASE_NS, "a lease outlasts a lost answer");

/* T4. A node that lags may be about to give up its log for a later part of the leader's. */
static void find_origin(struct lease *l, const struct cluster_status *node)
{
    const uint64_t now_ns = job_now_ns(&l->job);
    int dir;

    if (now_ns < l->origin_due_ns && node->lag_ns < LAG_NS)
        return;
    dir = open(l->log_dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    l->risk_origin = state_log_origin(dir);
    l->origin_due_ns = l->risk_origin != 0 && node->lag_ns < LAG_NS ? now_ns + ORIGIN_NS : 0;
    if (dir >= 0)
        close(dir);
}

/* With the lock, like the next four. The job `table` cannot report that it hangs, so this job
 * counts the time without a beat, during a lease or a step. A long pause between two looks is not
 * counted, because then the whole process has stood still. */
static void watch_table_job(struct lease *l, uint64_t now_ns)
{
    const uint64_t beats = l->table_job->beats;
    const bool has_to_move = !l->is_over || l->is_in_any_step;

    l->silent_ns = has_to_move && beats == l->table_beats && l->until_ns != UINT64_MAX
                       ? l->silent_ns + MIN(now_ns - l->looked_ns, RENEW_NS + ANSWER_NS)
                       : 0;
    l->table_beats = beats;
    l->looked_ns = now_ns;
    if (l->silent_ns >= WAKE_NS)
        job_wake(l->table_job);
}

bool lease_is_behind(const struct lease *l, const struct cluster_status *node, uint64_t index)
{
    return node->events_index > index && node->events_index >= cluster_first_index(l->cluster);
}

/* A writer that hangs cannot report its lag either. */
static void watch_lag(struct lease *l, const struct cluster_status *node)
{
    const uint64_t index = l->has_other_status ? l->other_status.index : l->report.status.index;

    if (index != l->lag_index || !lease_is_behind(l, node, index))
        l->lag_unix_ns = 0;
    l->lag_index = index;
    if (lease_is_behind(l, node, index))
        l->lag_unix_ns = l->lag_unix_ns ?: job_unix_ns(&l->job);
}

/* A leader that has stalled keeps its place, even one from an earlier term, so that a follower with
 * the same table can write it. */
static void make_offer(const struct lease *l, const struct cluster_status *node, uint64_t history,
                       sluice_v1_TableOffer *ret)
{
    const struct lease_report *r = &l->report;
    const bool stalls = l->silent_ns >= STALL_NS;
    pb_ostream_t out = pb_ostream_from_buffer(ret->status.bytes, sizeof ret->status.bytes);

    ret->term = node->term;
    ret->holds = !l->is_over || l->is_in_step;
    ret->rebuild_requests = l->rebuild_requests;
    ret->risk_origin = l->risk_origin;
    ret->fails = stalls;
    if (r->history != history || (r->term != node->term && !stalls))
        return;
    ret->place = node->state == CLUSTER_LEADER || (node->lag_ns < LAG_NS && !stalls) ? r->place : 0;
    ret->has_seen = r->has_seen;
    ret->has_crashed = r->has_crashed;
    if (!r->has_written || r->term != node->term)
        return;
    ret->needs = r->needs;
    ret->rebuilds = r->status.rebuilds;
    ret->fails |= r->fails;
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

static bool asks(const struct cluster_status *node)
{
    return node->state == CLUSTER_LEADER || (node->state == CLUSTER_FOLLOWER && node->leader != 0);
}

static int step(void *arg, struct job *j)
{
    sluice_v1_NodeRequest request = { .which_body = sluice_v1_NodeRequest_table_tag };
    struct lease *l = arg;
    const uint64_t history = cluster_history(l->cluster), offered_ns = job_now_ns(j);
    struct cluster_status node;
    sluice_v1_NodeReply reply;
    struct lease_answer before;
    bool was_over, has_grant, is_news;

    cluster_status(l->cluster, &node);
    if (asks(&node))
        find_origin(l, &node);
    else
        l->origin_due_ns = 0;
    memset(&request.body.table, 0, sizeof request.body.table);
    pthread_mutex_lock(&j->thread.lock);
    memcpy(&before, &l->answer, sizeof before);
    was_over = l->is_over;
    if (node.term != before.term || history != before.history || !asks(&node))
        begin_term(l, node.term, history);
    watch_table_job(l, offered_ns);
    make_offer(l, &node, history, &request.body.table);
    pthread_mutex_unlock(&j->thread.lock);

    has_grant =
        asks(&node) && cluster_ask_node(l->cluster, node.leader, &request, ANSWER_NS, &reply) == 0;

    pthread_mutex_lock(&j->thread.lock);
    if (has_grant)
        take_grant(l, &reply.table, offered_ns);
    watch_lag(l, &node);
    l->is_withheld = has_grant && l->answer.writer == 0;
    l->unwritten_ns = node.state == CLUSTER_LEADER && has_grant && l->answer.writer == 0 &&
                              request.body.table.place != 0
                          ? l->unwritten_ns ?: offered_ns
                          : 0;
    /* The next step may end only after the lease. */
    l->is_over = job_stops(j) || l->until_ns < job_now_ns(j) + RENEW_NS + ANSWER_NS;
    is_news = was_over != l->is_over || memcmp(&before, &l->answer, sizeof before) != 0;
    if (l->until_ns != UINT64_MAX && asks(&node))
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
    l->silent_ns = 0;
    l->is_in_any_step = true;
    writes = l->is_in_step = !l->is_over && job_now_ns(&l->job) < l->until_ns;
    pthread_mutex_unlock(&l->job.thread.lock);
    return writes;
}

static bool is_same(const struct lease_report *a, const struct lease_report *b)
{
    return a->term == b->term && a->history == b->history && a->place == b->place &&
           a->has_seen == b->has_seen && a->fails == b->fails && a->has_written == b->has_written &&
           a->status.version == b->status.version && a->status.rebuilds == b->status.rebuilds &&
           a->has_crashed == b->has_crashed && strcmp(a->status.problem, b->status.problem) == 0;
}

void lease_end_step(struct lease *l, const struct lease_report *report)
{
    bool is_news;

    pthread_mutex_lock(&l->job.thread.lock);
    is_news = !is_same(&l->report, report);
    l->report = *report;
    l->is_in_step = l->is_in_any_step = false;
    pthread_mutex_unlock(&l->job.thread.lock);
    if (is_news)
        job_wake(&l->job);
}

void lease_view(struct lease *l, struct lease_view *ret)
{
    pthread_mutex_lock(&l->job.thread.lock);
    ret->writer = l->answer.writer;
    ret->is_withheld = l->is_withheld;
    ret->has_status = l->has_other_status;
    if (ret->has_status)
        ret->status = l->other_status;
    ret->lacks_writer =
        l->unwritten_ns != 0 && job_now_ns(&l->job) >= l->unwritten_ns + UNWRITTEN_NS;
    ret->behind_since_ns = l->lag_unix_ns;
    pthread_mutex_unlock(&l->job.thread.lock);
}
