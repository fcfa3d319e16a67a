/*
 * query_answer.c - writes a query's answer as the body of an HTTP response, in slices
 * (store/query/live.h). A task fills a buffer with rows. While they are sent, the next task runs.
 *
 *   JSON      {"events":[ rows ],"next":"1-42-7","complete":true,"lagMs":0,"lastIndex":42}
 *   NDJSON    rows
 *   CSV       names of the columns, rows
 *
 * Rows that follow each other cannot say that some are missing, so an answer of these two forms
 * that could not be completed ends with a reset, which HTTP clients report as an error.
 */
#include "serve/http/query_answer.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "event/event_json.h"
#include "event/rows.h"
#include "serve/http/parameters.h"

#define SLICE_BYTES (256u << 10) /* a slice ends with the row that exceeds it */
#define PIECE_BYTES (768u << 10)

_Static_assert(SLICE_BYTES + EVENT_JSON_BYTES_MAX + 1024 < PIECE_BYTES, "a slice is one piece");

struct query_stream {
    struct task task; /* first: this is what task.h frees */
    struct http_stream stream;
    const struct admin_source *source;
    struct http_output output;
    struct live_query query;
    FILE *out; /* the slice's rows */
    char *rows;
    size_t rows_bytes, rows_at;              /* of these, rows_at are sent */
    uint64_t sent;                           /* rows */
    const char *(*type_name)(unsigned type); /* on the slice's thread */
    uint32_t gaps;
    bool begun;
};

static struct query_stream *of(const struct http_stream *s)
{
    return (struct query_stream *)((char *)(uintptr_t)s - offsetof(struct query_stream, stream));
}

/* --- a slice's thread ------------------------------------------------------------------------- */

static enum rows_format rows_format(const struct query_stream *q)
{
    if (q->output.shape != EVENT_SHAPE_FLAT)
        return q->output.shape == EVENT_SHAPE_ENVELOPE ? ROWS_ENVELOPE : ROWS_ORIGINAL;
    return q->output.format != FORMAT_CSV ? ROWS_JSON
           : q->output.verbatim           ? ROWS_CSV_VERBATIM
                                          : ROWS_CSV;
}

/* Separates the rows of a JSON array. */
static void begin_row(struct query_stream *q)
{
    if (q->output.format == FORMAT_JSON && q->sent > 0)
        fputc(',', q->out);
    q->sent++;
}

static int on_event(void *arg, const struct event_out *event)
{
    struct query_stream *q = arg;
    int e;

    begin_row(q);
    e = rows_event(q->out, rows_format(q), event->event, event->event_bytes, event->enrichment,
                   event->enrichment_bytes, q->type_name);
    return e < 0 ? e : ftello(q->out) >= (off_t)SLICE_BYTES;
}

static int on_count(void *arg, const sluice_v1_QueryCount *count)
{
    struct query_stream *q = arg;

    begin_row(q);
    return rows_count(q->out, rows_format(q), q->query.request.what, count, q->type_name);
}

static int on_bar(void *arg, const sluice_v1_QueryBar *bar)
{
    struct query_stream *q = arg;

    begin_row(q);
    return rows_bar(q->out, rows_format(q), &q->query.request, bar);
}

static void slice_run(struct task *t)
{
    struct query_stream *q = (struct query_stream *)t;
    const struct answer_sink sink = { q, on_event, on_count, on_bar, task_goes_cold };
    const struct admin_source *ask = q->source;
    const uint64_t from_ns = q->query.request.from_ns, to_ns = q->query.request.to_ns;

    q->out = open_memstream(&q->rows, &q->rows_bytes);
    if (q->out == NULL) {
        q->query.result = -ENOMEM;
        return;
    }
    if (!q->begun)
        rows_head(q->out, rows_format(q), &q->query.request);
    q->type_name = ask->log.type_names(ask->log.arg);
    live_query_slice(&q->query, &ask->log, ask->parts, &t->stop, &sink);
    if (fclose(q->out) != 0 && q->query.result == 0)
        q->query.result = -ENOMEM;
    if (!q->begun && !q->query.is_get && ask->gaps_during != NULL)
        q->gaps = ask->gaps_during(ask->arg, from_ns, to_ns);
    if (!q->query.more)
        q->query.end.lag_ns = ask->lag_ns(ask->arg);
}

static void slice_free(struct task *t)
{
    struct query_stream *q = (struct query_stream *)t;

    free(q->rows);
    free(q);
}

/* --- the server's thread ---------------------------------------------------------------------- */

static const char *media_type(enum http_format format)
{
    return format == FORMAT_CSV      ? "text/csv; charset=utf-8; header=present"
           : format == FORMAT_NDJSON ? "application/x-ndjson"
                                     : "application/json";
}

static const char *rows_name(const struct query_stream *q)
{
    return q->query.request.what == sluice_v1_QueryRequest_What_EVENTS ? "events"
           : q->query.request.what == sluice_v1_QueryRequest_What_BARS ? "bars"
                                                                       : "counts";
}

static bool is_complete(const struct query_stream *q)
{
    return !q->query.end.late && !q->query.end.full;
}

static void refuse(struct query_stream *q, struct http_connection *c)
{
    const char *why = q->query.error[0] != '\0' ? q->query.error : strerror(-q->query.result);

    switch (q->query.result) {
    case -EINVAL:
    case -E2BIG:
        http_refuse(c, 400, "%s", why);
        break;
    case -ENOENT:
        http_refuse(c, 404, "%s", why);
        break;
    case -EILSEQ:
        http_refuse(c, 500, "%s", why);
        break;
    default:
        http_refuse(c, 503, "%s", why);
    }
}

/* Returns false if no rows follow: the answer is an error, or HEAD asked for it. */
static bool begin(struct query_stream *q, struct http_connection *c)
{
    char head[32];

    if (q->query.result < 0) {
        refuse(q, c);
        return false;
    }
    if (q->query.request.what != sluice_v1_QueryRequest_What_EVENTS && !is_complete(q)) {
        http_refuse(c, 503, "the query was ended by %s; ask for less, or allow more",
                    q->query.end.late ? "timeout" : "scan-max");
        return false;
    }
    http_put_head(c, media_type(q->query.is_get ? FORMAT_JSON : q->output.format), q->gaps);
    if (q->output.format == FORMAT_JSON)
        http_put(c, head, (size_t)snprintf(head, sizeof head, "{\"%s\":[\n", rows_name(q)));
    q->begun = true;
    return !c->is_head;
}

static void finish(struct query_stream *q, struct http_connection *c)
{
    const sluice_v1_QueryRequest *r = &q->query.request;
    bool goes_on = q->sent > 0 && r->what == sluice_v1_QueryRequest_What_EVENTS &&
                   (q->query.limited || !is_complete(q));
    char next[64] = "null", lag[32] = "null", gaps[32] = "", tail[256];

    if (q->output.format != FORMAT_JSON) {
        if (is_complete(q))
            http_end(c);
        else
            http_abort(c);
        return;
    }
    if (goes_on)
        snprintf(next, sizeof next, "\"%" PRIu64 "-%" PRIu64 "-%" PRIu32 "\"", r->after_epoch,
                 r->after_index, r->after_slot);
    if (q->query.end.lag_ns != UINT64_MAX)
        snprintf(lag, sizeof lag, "%" PRIu64, (uint64_t)(q->query.end.lag_ns / NS_PER_MS));
    if (q->gaps > 0)
        snprintf(gaps, sizeof gaps, ",\"gaps\":%" PRIu32, q->gaps);
    http_put(c, tail,
             (size_t)snprintf(
                 tail, sizeof tail,
                 "],\"next\":%s,\"complete\":%s,\"lagMs\":%s,\"lastIndex\":%" PRIu64 "%s}\n", next,
                 is_complete(q) ? "true" : "false", lag, q->query.end.last_index, gaps));
    http_end(c);
}

/* Sends a piece of the slice that has ended. Returns true when the next slice can begin. */
static bool send_rows(struct query_stream *q, struct http_connection *c)
{
    size_t n;

    if (!q->begun && !begin(q, c))
        return false;
    n = q->rows_bytes - q->rows_at < PIECE_BYTES ? q->rows_bytes - q->rows_at : PIECE_BYTES;
    http_put(c, q->rows + q->rows_at, n);
    q->rows_at += n;
    if (q->rows_at < q->rows_bytes)
        return false;
    free(q->rows);
    q->rows = NULL;
    q->rows_at = q->rows_bytes = 0;
    if (q->query.result < 0)
        http_abort(c);
    else if (!q->query.more)
        finish(q, c);
    return q->query.result == 0 && q->query.more;
}

static void query_work(struct http_stream *s, struct http_connection *c, uint64_t now_ns)
{
    struct query_stream *q = of(s);
    int e;

    (void)now_ns;
    if (q->rows != NULL || q->query.result < 0) {
        if (!send_rows(q, c))
            return;
    }
    if (!task_may_start(&q->task))
        return;
    e = task_start(&q->task);
    if (e < 0 && !q->begun)
        http_refuse(c, 503, "no thread for the query: %s", strerror(-e));
    else if (e < 0)
        http_abort(c);
}

static bool query_is_due(const struct http_stream *s, uint64_t now_ns)
{
    const struct query_stream *q = of(s);

    (void)now_ns;
    return !task_runs(&q->task) &&
           (q->rows != NULL || q->query.result < 0 || task_may_start(&q->task));
}

static void query_close(struct http_stream *s) { task_leave(&of(s)->task); }

static const struct http_stream_kind query_kind = {
    .work = query_work,
    .is_due = query_is_due,
    .close = query_close,
};

static enum http_format accepted(const struct http_connection *c)
{
    return http_accepts(c, "application/x-ndjson") ? FORMAT_NDJSON
           : http_accepts(c, "text/csv")           ? FORMAT_CSV
                                                   : FORMAT_JSON;
}

static void begin_stream(struct http_answerer *a, struct http_connection *c, struct query_stream *q)
{
    q->task = (struct task){ .all = &a->tasks, .run = slice_run, .free = slice_free };
    q->stream.kind = &query_kind;
    q->source = &a->config->source;
    http_begin(c, &q->stream);
}

void http_answer_archived(struct http_answerer *a, struct http_connection *c,
                          const struct live_get *get)
{
    struct query_stream *q = a->readers < a->config->readers_max ? calloc(1, sizeof *q) : NULL;

    if (q == NULL) {
        http_refuse(c, 503,
                    "there is no room for another reader: try again later, or another node");
        return;
    }
    q->output.format = FORMAT_NDJSON;
    q->query.is_get = true;
    q->query.get = *get;
    begin_stream(a, c, q);
}

static void answer(struct http_answerer *a, struct http_connection *c, bool bars)
{
    const struct admin_source *ask = &a->config->source;
    const struct parameters_from from = { c->request.query, ask->log.type_names(ask->log.arg),
                                          clock_unix_ns(), accepted(c),
                                          ask->expects_other_types != NULL &&
                                              ask->expects_other_types(ask->arg) };
    struct query_stream *q = calloc(1, sizeof *q);
    char error[PARAMETERS_ERROR_BYTES];

    if (q == NULL) {
        http_refuse(c, 503, "no memory for the query");
        return;
    }
    if (parameters_query(&q->query.request, &q->output, &from, bars, error) < 0) {
        http_refuse(c, 400, "%s", error);
        free(q);
        return;
    }
    /* Where nobody expects events of unknown types, such a name is a mistake. */
    if (q->query.request.other_types_count > 0 && !from.expects_other_types) {
        http_refuse(c, 400, "type takes " PARAMETERS_TYPES);
        free(q);
        return;
    }
    begin_stream(a, c, q);
}

void http_answer_events(struct http_answerer *a, struct http_connection *c) { answer(a, c, false); }
void http_answer_bars(struct http_answerer *a, struct http_connection *c) { answer(a, c, true); }
