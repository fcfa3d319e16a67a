/*
 * admin_query.c - queries of admin connections, in slices (query/answer/live.h): a task fills a
 * buffer, while the one before is sent (relay.h). The buffer has responses, or the bytes of a file
 * if the request has `output`. The server then sends those as the bodies of responses.
 *
 * Thread:  the server's, and a task for each slice. While that runs, the server only touches
 *          its side of the relay and the progress.
 * Memory:  two buffers for each query, and that of an export. Counts take as much as they need,
 *          which QUERY_GROUPS_MAX limits.
 */
#include "serve/admin/admin_connection.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/socket.h>

#include "base/clock.h"
#include "base/job/pool.h"
#include "base/thread/step_back.h"
#include "event/bar_columns.h"
#include "query/answer/following.h"
#include "query/answer/unknown_symbols.h"
#include "query/engine/keep_up.h"
#include "serve/relay.h"
#include "table/export/export.h"

#define FULL_BYTES      (384u << 10)
#define SOCKET_BYTES    (1 << 20) /* for a file; the kernel may allow less */
#define PROGRESS_MS_MIN 10u
#define FRAME_MAX       (UINT16_MAX + ADMIN_EVENT_EXTRA + 64u) /* with an event */
#define OUT_BYTES_MAX   (256u << 20)

struct admin_query {
    struct task task; /* first: this is what task.h frees */
    const struct admin_source *source;
    struct live_query query;
    struct following *following; /* NULL: the query does not follow */
    bool is_live, has_last_mark;
    struct relay relay;
    struct export *export;                       /* NULL: each row is a response */
    bool has_head;                               /* the export has begun its file */
    const char *(*type_name)(unsigned type);     /* on the slice's thread */
    uint64_t progress_every_ns, progress_due_ns; /* 0: the client wants no QueryProgress */
};

/* --- a slice's thread ------------------------------------------------------------------------- */

/* Makes room for so many more bytes. */
static int reserve(struct admin_query *q, size_t bytes)
{
    struct buffer *out = &q->relay.rows;

    return out->bytes + bytes < OUT_BYTES_MAX && buffer_room(out, bytes) ? 0 : -ENOMEM;
}

static int put_event(struct admin_query *q, const struct event_out *event)
{
    struct admin_event e = { .event_bytes = event_out_bytes(event),
                             .index = event->index,
                             .slot = event->slot,
                             .epoch = event->epoch,
                             .time_ns = event->time_ns,
                             .enrichment_bytes = event->enrichment_bytes };
    struct buffer *out = &q->relay.rows;
    uint8_t *to = NULL;
    const int64_t n = reserve(q, FRAME_MAX)
                          ?: admin_response_event(out->data + out->bytes, out->room - out->bytes,
                                                  q->query.is_get, &e, &to);

    if (n < 0)
        return (int)n;
    event_out_write(event, to);
    out->bytes += (size_t)n;
    return 0;
}

static int on_event(void *arg, const struct event_out *event)
{
    struct admin_query *q = arg;
    const int e = (event->quote != NULL ? put_event(q, event->quote) : 0) ?: put_event(q, event);

    return e ?: relay_pass(&q->relay);
}

static int put(struct admin_query *q, enum admin_response_body which, const pb_msgdesc_t *fields,
               const void *message)
{
    struct buffer *out = &q->relay.rows;
    int e = budget_check(0) ?: reserve(q, FRAME_MAX);
    int64_t n = e == 0 ? admin_response_encode(out->data + out->bytes, out->room - out->bytes,
                                               false, which, fields, message)
                       : e;

    out->bytes += n > 0 ? (size_t)n : 0;
    return n < 0 ? (int)n : 0;
}

/* Of all counts, only coverage comes in slices. */
static int pass_count(struct admin_query *q)
{
    return q->query.coverage != NULL && relay_pass(&q->relay);
}

static int on_count(void *arg, const sluice_v1_QueryCount *count)
{
    return put(arg, ADMIN_BODY_QUERY_COUNT, sluice_v1_QueryCount_fields, count) ?: pass_count(arg);
}

static int on_bar(void *arg, const struct bar_out *bar, uint32_t n)
{
    struct admin_query *q = arg;
    sluice_v1_QueryBar message;
    int e = 0;

    for (uint32_t i = 0; e == 0 && i < n; i++) {
        bar_to_message(&message, &bar[i]);
        message.state = q->following != NULL ? bar[i].state : 0;
        e = put(q, ADMIN_BODY_QUERY_BAR, sluice_v1_QueryBar_fields, &message);
    }
    return e ?: relay_pass(&q->relay);
}

/* A file begins only with its first row or its end, so that a refused query writes nothing. */
static int begin_file(struct admin_query *q)
{
    const bool has_head = q->has_head;

    q->has_head = true;
    return has_head ? 0 : export_begin(q->export);
}

static int write_event(void *arg, const struct event_out *event)
{
    struct admin_query *q = arg;

    return begin_file(q) ?: export_event(q->export, event, q->type_name) ?: relay_pass(&q->relay);
}

static int write_vectors(void *arg, const struct event_vectors *events)
{
    struct admin_query *q = arg;

    return begin_file(q) ?: export_vectors(q->export, events) ?: relay_pass(&q->relay);
}

static int write_count(void *arg, const sluice_v1_QueryCount *count)
{
    struct admin_query *q = arg;
    const int e = budget_check(0) ?: begin_file(q) ?: export_count(q->export, count, q->type_name);

    return e ?: pass_count(q);
}

static int write_bar(void *arg, const struct bar_out *bar, uint32_t n)
{
    struct admin_query *q = arg;

    return begin_file(q) ?: export_bars(q->export, bar, n) ?: relay_pass(&q->relay);
}

static int write_book(void *arg, const struct book_out *book)
{
    struct admin_query *q = arg;

    return begin_file(q) ?: export_book(q->export, book) ?: relay_pass(&q->relay);
}

/* After the last slice. An answer that finish() refuses leaves its file without an end. */
static void end_file(struct admin_query *q)
{
    struct live_query *query = &q->query;
    sluice_v1_QueryEnd *end = &query->end;

    static_assert(sizeof end->output_error == EXPORT_ERROR_BYTES, "the sentence fits");
    snprintf(end->output_error, sizeof end->output_error, "%s", export_error(q->export));
    end->rounded = export_rounded(q->export);
    end->has_misfits |= export_has_misfits(q->export);
    if (query->result < 0 || query->is_unconfirmed)
        return;
    export_note_end(q->export, end);
    query->result = begin_file(q) ?: export_end(q->export, !end->late && !end->full);
}

static struct answer_sink sink_of(struct admin_query *q)
{
    if (q->export == NULL)
        return (struct answer_sink){ q, on_event, on_count, on_bar, .on_cold = task_goes_cold };
    q->type_name = q->source->log.type_names(q->source->log.arg);
    return (struct answer_sink){ q,
                                 write_event,
                                 write_count,
                                 write_bar,
                                 task_goes_cold,
                                 export_fields(q->export),
                                 export_takes_vectors(q->export) ? write_vectors : NULL,
                                 write_book };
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
    const struct answer_sink sink = sink_of(q);
    const bool is_first = !q->query.has_begun;

    /* The cursor is checked after the first slice. A replay must share no lock with the server. */
    relay_begin_slice(&q->relay,
                      q->export != NULL && q->query.has_begun && !q->query.request.log_order);
    if (q->query.request.log_order)
        step_back_for_replay(q, &sink);
    else if (!q->query.is_get)
        parts_watch(q->source->parts);
    q->query.gaps = q->source->gaps;
    q->query.counts_withdrawn = true;
    q->query.bars_setting = q->source->bars_setting;
    if (q->following != NULL)
        following_slice(q->following, &q->source->log, q->source->parts, &q->task.stop, &sink);
    else
        live_query_slice(&q->query, &q->source->log, q->source->parts, &q->task.stop, &sink);
    if (q->is_live)
        return;
    if (is_first && q->query.has_begun && q->query.result == 0)
        unknown_symbols_find(q->source->parts, q->query.end.last_index, &q->query.request,
                             &q->query.watch, &q->query.end);
    if (!q->query.more)
        q->query.end.lag_ns = q->source->lag_ns(q->source->arg);
    if (!q->query.more)
        q->query.end.gaps = live_query_gaps(&q->query);
    if (!q->query.more && q->export != NULL)
        end_file(q);
}

static void slice_run(struct task *t)
{
    struct admin_query *q = (struct admin_query *)t;
    const uint64_t bytes = q->export == NULL
                               ? live_query_bytes(&q->query, 0)
                               : live_query_bytes(&q->query, export_vector_fields(q->export)) +
                                     export_memory_bytes(q->export);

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

    following_close(q->following);
    live_query_fini(&q->query);
    export_close(q->export);
    relay_fini(&q->relay);
    free(q);
}

/* --- the server's thread ---------------------------------------------------------------------- */

static void open_export(struct admin_connection *c)
{
    struct admin_query *q = c->query;
    sluice_v1_QueryRequest *request = &q->query.request;
    char error[EXPORT_ERROR_BYTES] = "this version does not know that output";
    struct export_options options;
    const int bytes = SOCKET_BYTES;
    const int e = export_options_read(&options, &request->output)
                      ?: export_open(&q->export, &options, request, &q->relay.rows, error);

    if (e < 0) {
        connection_fail(c, -e, false, "%s", error);
        query_leave(c);
    } else if (c->tls == NULL) { /* TCP adjusts its buffer itself */
        (void)setsockopt(c->fd, SOL_SOCKET, SO_SNDBUF, &bytes, sizeof bytes);
    }
}

void query_begin(struct admin_answerer *a, struct admin_connection *c,
                 const sluice_v1_QueryRequest *request)
{
    struct admin_query *q = calloc(1, sizeof *q);

    if (q == NULL) {
        connection_fail(c, ENOMEM, false, "no memory for the query");
        return;
    }
    q->task = (struct task){ .all = &a->tasks, .run = slice_run, .free = query_free };
    q->relay = (struct relay){ .task = &q->task, .full_bytes = FULL_BYTES };
    q->source = &a->source;
    q->query.request = *request;
    if (request->what == ADMIN_QUERY_WHAT_MARKET ||
        request->what == sluice_v1_QueryRequest_What_EVENTS_WITH_MARKET_OPTIONS ||
        request->what == sluice_v1_QueryRequest_What_WITHDRAWN_EVENTS)
        q->query.request.what = sluice_v1_QueryRequest_What_EVENTS;
    if (request->what == sluice_v1_QueryRequest_What_BARS_WITH_OPTIONS ||
        request->what == sluice_v1_QueryRequest_What_BARS_OF_MONTHS ||
        request->what == sluice_v1_QueryRequest_What_BARS_WITH_MARKET_OPTIONS ||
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
    if (request->follow && (request->has_output || following_open(&q->following, &q->query) < 0)) {
        connection_fail(c, EINVAL, false, "%s",
                        request->has_output ? "follow takes no output" : q->query.error);
        query_leave(c);
    } else if (request->has_output) {
        open_export(c);
    } else if (markout_is_wanted(&q->query.request)) {
        connection_fail(c, EINVAL, false, "quotes at offsets need an output");
        query_leave(c);
    }
}

bool query_follows(const struct admin_connection *c)
{
    return c->query != NULL && c->query->following != NULL;
}

uint64_t query_turn_ns(const struct admin_connection *c)
{
    return query_follows(c) ? following_turn_ns(c->query->following) : UINT64_MAX;
}

void query_take_lists(struct admin_connection *c, struct admin_request *request)
{
    assert(!task_runs(&c->query->task) && c->query->query.watch.n == 0);
    c->query->query.watch = request->watch;
    c->query->query.times = request->times;
    request->watch = (struct watch_list){ 0 };
    request->times = (struct buffer){ 0 };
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

bool query_runnable(const struct admin_connection *c, uint64_t now_ns)
{
    const struct admin_query *q = c->query;

    if (relay_is_busy(&q->relay) || task_runs(&q->task))
        return relay_is_busy(&q->relay);
    if (q->relay.rows.bytes > 0 || q->query.more)
        return q->relay.rows.bytes > 0 || task_may_start(&q->task);
    return q->following == NULL || q->has_last_mark ||
           following_is_due(q->following, &q->source->log, now_ns);
}

/* Adds new events and marks to the rows. Each mark comes with the end of the history. After that
 * end, the query holds memory of the budget only during a slice. */
static void follow(struct admin_query *q)
{
    const struct answer_sink sink = sink_of(q);
    sluice_v1_QueryEnd *end = &q->query.end;

    relay_begin_slice(&q->relay, false);
    if (following_turn(q->following, &q->source->log, &sink, &end->mark)) {
        end->has_mark = true;
        q->is_live |= end->mark.is_live;
        q->has_last_mark = following_mark_ends(&end->mark) ||
                           put(q, ADMIN_BODY_QUERY_END, sluice_v1_QueryEnd_fields, end) < 0;
        q->query.more &= !q->has_last_mark;
    }
    if (q->is_live)
        budget_release(&q->task.memory);
}

static void finish(struct admin_connection *c)
{
    struct live_query *q = &c->query->query;

    live_query_check_after(q, &c->query->source->log); /* an empty slice may not be turned over */
    if (q->end.warning[0] == '\0' && q->has_unread_dates)
        snprintf(q->end.warning, sizeof q->end.warning, DATES_UNREAD_WARNING);
    if (following_mark_ends(&q->end.mark))
        connection_reply(c, true, ADMIN_BODY_QUERY_END, sluice_v1_QueryEnd_fields, &q->end);
    else if (query_follows(c)) /* its mark has found no room */
        connection_fail(c, EAGAIN, false, BUDGET_REFUSAL);
    else if (q->result < 0 && q->end.output_error[0] == '\0')
        connection_fail(c, q->result == BUDGET_SHORT ? EAGAIN : -q->result, false, "%s",
                        q->error[0] != '\0' ? q->error : strerror(-q->result));
    else if (q->is_unconfirmed)
        connection_fail(c, EAGAIN, false, LIVE_UNCONFIRMED);
    else if (!q->is_get)
        connection_reply(c, true, ADMIN_BODY_QUERY_END, sluice_v1_QueryEnd_fields, &q->end);
    query_leave(c);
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
        relay_left(&q->relay) > 0)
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

static void send_piece(struct admin_connection *c)
{
    const uint8_t *piece = NULL;
    const size_t bytes = relay_take(&c->query->relay, ADMIN_LENT_BYTES_MAX, &piece);
    size_t cap;

    if (bytes > 0 && c->query->export != NULL) {
        uint8_t *to = admin_reserve(c, &cap);
        const int64_t head =
            admin_response_begin(to, cap, NULL, 0, false, ADMIN_BODY_QUERY_OUTPUT, bytes);

        assert(head > 0);
        connection_commit(c, (size_t)head);
    }
    connection_lend(c, piece, bytes);
}

/* The connection has room, so it has no lent piece. */
int query_work(struct admin_connection *c, uint64_t now_ns)
{
    struct admin_query *q = c->query;

    if (query_progress_due_ns(c) <= now_ns)
        send_progress(c, now_ns);
    if (!query_runnable(c, now_ns))
        return 0;
    relay_release(&q->relay);
    if (relay_is_idle(&q->relay)) {
        live_query_check_after(&q->query, &q->source->log);
        if (q->following != NULL && !q->has_last_mark)
            follow(q);
        relay_turn_over(&q->relay);
        begin_slice(q);
    }
    send_piece(c);
    if (!connection_has_room(c))
        return 1; /* else the end goes along */
    relay_release(&q->relay);
    if (relay_is_idle(&q->relay) && q->relay.rows.bytes == 0 && !q->query.more &&
        (q->following == NULL || q->has_last_mark))
        finish(c);
    return 1;
}

void query_leave(struct admin_connection *c)
{
    if (c->query != NULL)
        task_leave(&c->query->task);
    c->query = NULL;
}
