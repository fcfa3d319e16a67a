/*
 * admin_query.c - queries of admin connections, in slices (query/answer/live.h): a task fills a
 * buffer with responses. While that buffer is sent, the next task fills a second one.
 *
 * Thread:  the server's, and a task for each slice. While that runs, the server only touches
 *          `ready` and the progress.
 * Memory:  two buffers of SLICE_BYTES for each query; for counts and bars as much as they need,
 *          which QUERY_GROUPS_MAX limits.
 */
#include "serve/admin/admin_connection.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "base/clock.h"
#include "base/job/pool.h"
#include "base/output/buffer.h"
#include "base/thread/step_back.h"
#include "event/bar_columns.h"
#include "query/engine/keep_up.h"

#define SLICE_BYTES     (512u * 1024u)
#define PROGRESS_MS_MIN 10u
#define FRAME_MAX       (UINT16_MAX + ADMIN_EVENT_EXTRA + 64u) /* with an event */
#define OUT_BYTES_MAX   (256u << 20)

struct admin_query {
    struct task task; /* first: this is what task.h frees */
    const struct admin_source *source;
    struct live_query query;
    struct buffer out;   /* the slice fills it */
    struct buffer ready; /* of the slice before; it is sent from `at` on */
    size_t at;
    uint64_t progress_every_ns, progress_due_ns; /* 0: the client wants no QueryProgress */
};

/* --- a slice's thread ------------------------------------------------------------------------- */

/* Makes room for so many more bytes. */
static int reserve(struct admin_query *q, size_t bytes)
{
    return q->out.bytes + bytes < OUT_BYTES_MAX && buffer_room(&q->out, bytes) ? 0 : -ENOMEM;
}

static int put_event(struct admin_query *q, const struct event_out *event)
{
    struct admin_event e = { .event_bytes = event_out_bytes(event),
                             .index = event->index,
                             .slot = event->slot,
                             .epoch = event->epoch,
                             .time_ns = event->time_ns,
                             .enrichment_bytes = event->enrichment_bytes };
    uint8_t *to;
    int64_t n = admin_response_event(q->out.data + q->out.bytes, q->out.room - q->out.bytes,
                                     q->query.is_get, &e, &to);

    if (n < 0)
        return (int)n;
    event_out_write(event, to);
    q->out.bytes += (size_t)n;
    return 0;
}

static int on_event(void *arg, const struct event_out *event)
{
    struct admin_query *q = arg;
    const int e = (event->quote != NULL ? put_event(q, event->quote) : 0) ?: put_event(q, event);

    return e < 0 ? e : q->out.room - q->out.bytes < 2 * FRAME_MAX;
}

static int put(struct admin_query *q, enum admin_response_body which, const pb_msgdesc_t *fields,
               const void *message)
{
    int e = budget_check(0) ?: reserve(q, FRAME_MAX);
    int64_t n = e == 0
                    ? admin_response_encode(q->out.data + q->out.bytes, q->out.room - q->out.bytes,
                                            false, which, fields, message)
                    : e;

    q->out.bytes += n > 0 ? (size_t)n : 0;
    return n < 0 ? (int)n : 0;
}

static int on_count(void *arg, const sluice_v1_QueryCount *count)
{
    return put(arg, ADMIN_BODY_QUERY_COUNT, sluice_v1_QueryCount_fields, count);
}

static int on_bar(void *arg, const struct bar_out *bar)
{
    sluice_v1_QueryBar message;

    bar_to_message(&message, bar);
    return put(arg, ADMIN_BODY_QUERY_BAR, sluice_v1_QueryBar_fields, &message);
}

/* A replay may read the whole log, so it gets the lowest priority. Such a thread must not wait for
 * the node's receipts, since it would share locks with the cluster thread. A query whose end is set
 * does not wait. */
static void step_back_for_replay(struct admin_query *q, const struct answer_sink *sink)
{
    const struct record_source *log = &q->source->log;

    if (q->query.end.last_index == 0) {
        live_query_take_lag(&q->query, log, sink);
        q->query.history = log->history(log->arg);
        q->query.end.last_index = log->last(log->arg);
    }
    step_back();
    pool_work_alone();
}

static void make_slice(struct admin_query *q)
{
    const struct answer_sink sink = { q, on_event, on_count, on_bar, .on_cold = task_goes_cold };

    if (q->query.request.log_order)
        step_back_for_replay(q, &sink);
    else if (!q->query.is_get)
        parts_watch(q->source->parts);
    q->query.gaps = q->source->gaps;
    q->query.counts_withdrawn = true;
    q->query.bars_setting = q->source->bars_setting;
    live_query_slice(&q->query, &q->source->log, q->source->parts, &q->task.stop, &sink);
    if (!q->query.more)
        q->query.end.lag_ns = q->source->lag_ns(q->source->arg);
    if (!q->query.more)
        q->query.end.gaps = live_query_gaps(&q->query);
}

static void slice_run(struct task *t)
{
    struct admin_query *q = (struct admin_query *)t;
    const uint64_t bytes = live_query_bytes(&q->query);

    if (task_reserve(t, live_query_user(&q->query), bytes) == 0)
        make_slice(q);
    else
        live_query_refuse_memory(&q->query);
    if (q->query.result == BUDGET_SHORT && !t->stop)
        budget_count_refusal(t->memory.user);
}

static void query_free(struct task *t)
{
    struct admin_query *q = (struct admin_query *)t;

    live_query_fini(&q->query);
    buffer_fini(&q->out);
    buffer_fini(&q->ready);
    free(q);
}

/* --- the server's thread ---------------------------------------------------------------------- */

void query_begin(struct admin_answerer *a, struct admin_connection *c,
                 const sluice_v1_QueryRequest *request)
{
    struct admin_query *q = calloc(1, sizeof *q);

    if (q == NULL || buffer_room(&q->out, SLICE_BYTES - 1) == NULL ||
        buffer_room(&q->ready, SLICE_BYTES - 1) == NULL) {
        if (q != NULL)
            query_free(&q->task);
        connection_fail(c, ENOMEM, false, "no memory for the query");
        return;
    }
    q->task = (struct task){ .all = &a->tasks, .run = slice_run, .free = query_free };
    q->source = &a->source;
    q->query.request = *request;
    if (request->what == ADMIN_QUERY_WHAT_MARKET ||
        request->what == sluice_v1_QueryRequest_What_WITHDRAWN_EVENTS)
        q->query.request.what = sluice_v1_QueryRequest_What_EVENTS;
    if (request->what == sluice_v1_QueryRequest_What_BARS_OF_MONTHS ||
        request->what == sluice_v1_QueryRequest_What_BARS_WITH_STORED)
        q->query.request.what = sluice_v1_QueryRequest_What_BARS;
    if (request->market == sluice_v1_QueryRequest_Market_WITH_RECENT_QUOTE)
        q->query.request.market = sluice_v1_QueryRequest_Market_WITH_QUOTE;
    q->query.calendars = a->source.calendars;
    if (request->timeout_ms == 0)
        q->query.request.timeout_ms = ADMIN_QUERY_TIMEOUT_MS;
    if (request->progress_ms > 0) {
        q->progress_every_ns = MAX(request->progress_ms, PROGRESS_MS_MIN) * NS_PER_MS;
        q->progress_due_ns = clock_monotonic_ns() + q->progress_every_ns;
    }
    q->query.more = true;
    c->query = q;
}

void query_take_watch_list(struct admin_connection *c, struct watch_list *watch)
{
    assert(!task_runs(&c->query->task) && c->query->query.watch.n == 0);
    c->query->query.watch = *watch;
    *watch = (struct watch_list){ 0 };
}

void query_begin_get(struct admin_answerer *a, struct admin_connection *c,
                     const struct live_get *get)
{
    static const sluice_v1_QueryRequest none;

    query_begin(a, c, &none);
    if (c->query == NULL)
        return;
    c->query->query.is_get = true;
    c->query->query.get = *get;
}

bool query_runnable(const struct admin_connection *c)
{
    const struct admin_query *q = c->query;

    return q->at < q->ready.bytes || (!task_runs(&q->task) && (q->out.bytes > 0 || !q->query.more ||
                                                               task_may_start(&q->task)));
}

static void finish(struct admin_connection *c)
{
    struct live_query *q = &c->query->query;

    live_query_check_after(q, &c->query->source->log); /* an empty slice may not be turned over */
    if (q->end.warning[0] == '\0')
        snprintf(q->end.warning, sizeof q->end.warning, "%s", dates_warning(q->date_doubt));
    if (q->result < 0)
        connection_fail(c, q->result == BUDGET_SHORT ? EAGAIN : -q->result, false, "%s",
                        q->error[0] != '\0' ? q->error : strerror(-q->result));
    else if (q->is_unconfirmed)
        connection_fail(c, EAGAIN, false, LIVE_UNCONFIRMED);
    else if (!q->is_get)
        connection_reply(c, true, ADMIN_BODY_QUERY_END, sluice_v1_QueryEnd_fields, &q->end);
    query_leave(c);
}

/* Makes the output of the slice that has ended ready, and gives the next slice the other buffer. */
static void turn_over(struct admin_query *q)
{
    const struct buffer sent = q->ready;

    q->ready = q->out;
    q->out = sent;
    q->at = q->out.bytes = 0;
}

static void begin_slice(struct admin_query *q)
{
    const int rc = q->query.more && task_may_start(&q->task) ? task_start(&q->task) : 0;

    if (rc < 0) {
        q->query.result = rc;
        q->query.more = false;
    }
}

/* A QueryProgress waits while only a part of `ready` is sent, which may end within a frame. */
uint64_t query_progress_due_ns(const struct admin_connection *c)
{
    const struct admin_query *q = c->query;

    if (q == NULL || q->progress_every_ns == 0 || c->closing || !connection_has_room(c) ||
        q->at < q->ready.bytes)
        return UINT64_MAX;
    return q->progress_due_ns;
}

static void send_progress(struct admin_connection *c, uint64_t now_ns)
{
    struct admin_query *q = c->query;
    const sluice_v1_QueryProgress progress = { .events = q->query.progress.events,
                                               .indexes = q->query.progress.indexes };

    connection_reply(c, false, ADMIN_BODY_QUERY_PROGRESS, sluice_v1_QueryProgress_fields,
                     &progress);
    q->progress_due_ns = now_ns + q->progress_every_ns;
}

int query_work(struct admin_connection *c, uint64_t now_ns)
{
    struct admin_query *q = c->query;
    size_t cap, n;
    uint8_t *to;

    if (query_progress_due_ns(c) <= now_ns)
        send_progress(c, now_ns);
    if (!query_runnable(c))
        return 0;
    if (q->at == q->ready.bytes) {
        live_query_check_after(&q->query, &q->source->log);
        turn_over(q);
        begin_slice(q);
    }
    if (q->at < q->ready.bytes) {
        to = admin_reserve(c, &cap);
        n = q->ready.bytes - q->at < cap ? q->ready.bytes - q->at : cap;
        memcpy(to, q->ready.data + q->at, n);
        connection_commit(c, n);
        q->at += n;
        if (q->at < q->ready.bytes || !connection_has_room(c))
            return 1; /* else the end goes along */
    }
    if (!task_runs(&q->task) && q->out.bytes == 0 && !q->query.more)
        finish(c);
    return 1;
}

void query_leave(struct admin_connection *c)
{
    if (c->query != NULL)
        task_leave(&c->query->task);
    c->query = NULL;
}
