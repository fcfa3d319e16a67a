/*
 * query_answer.c - writes a query's answer as the body of an HTTP response, in slices
 * (query/answer/live.h). A task fills a buffer with rows, while the one before is sent (relay.h).
 *
 *   JSON      {"events":[ rows ],"next":"1-42-7","complete":true,"lagMs":0,"lastIndex":42}
 *   NDJSON    rows
 *   CSV       names of the columns, rows
 *
 * Parquet and Arrow come in whole row groups and record batches, so their slices are larger.
 *
 * Only events as JSON can say that rows are missing, so any other answer that could not be
 * completed ends with a reset, which HTTP clients report as an error. A hole in the log (tiers.h)
 * is named in the member "lost", and in a header if the first slice has met it. CSV and NDJSON also
 * end with a reset if the warning "misfits" comes too late for the headers.
 */
#include "serve/http/query_answer.h"

#include <assert.h>
#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "base/json/json_make.h"
#include "base/text.h"
#include "query/answer/changed.h"
#include "query/answer/following.h"
#include "query/answer/unknown_symbols.h"
#include "query/answer/unreplaced.h"
#include "query/bars/warnings.h"
#include "query/market/book_write.h"
#include "query/market/market.h"
#include "query/engine/keep_up.h"
#include "serve/http/audit_answer.h"
#include "serve/http/mark.h"
#include "serve/http/unknown.h"
#include "serve/relay.h"

#define FULL_BYTES  (256u << 10)
#define PIECE_BYTES (768u << 10)

#define TYPE_PARQUET "application/vnd.apache.parquet"
#define TYPE_ARROW   "application/vnd.apache.arrow.stream"

struct query_stream {
    struct task task; /* first: this is what task.h frees */
    struct http_stream stream;
    const struct admin_source *source;
    struct http_output output;
    struct live_query query;
    struct following *following; /* NULL: the query does not follow */
    struct unreplaced_periods periods;
    struct changed_trades changed;
    struct export *export;
    struct relay relay;
    bool has_slice; /* its last rows are for the server, once the task has ended */
    const char *(*type_name)(unsigned type); /* on the slice's thread */
    char doubt[256];                         /* why the answer's book is doubtful, or "" */
    bool has_other_books;                    /* that book's symbol */
    uint64_t lag_ns;                         /* of this node, before the query began */
    uint64_t asked_ns;                       /* Unix */
    enum query_route route;
    bool is_unread;      /* the parameters are read after the barrier, which covers their names */
    bool has_read_point; /* reach_read_point() has run, or is not needed */
    bool begun;
    bool has_last_mark;
    bool has_told_misfits;  /* in a header */
    bool missed_read_point; /* the node could not meet the request's barrier or max-lag-s */
};

static struct query_stream *of(const struct http_stream *s)
{
    return (struct query_stream *)((char *)(uintptr_t)s - offsetof(struct query_stream, stream));
}

/* --- a slice's thread ------------------------------------------------------------------------- */

static bool ends_early(const struct query_stream *q)
{
    return q->query.end.late || q->query.end.full;
}

static bool is_complete(const struct query_stream *q)
{
    return !ends_early(q) && q->query.hole == NULL && !q->query.is_unconfirmed;
}

/* A stale answer and a doubtful book have all their rows, but JSON does not call them complete. A
 * reader with max-lag-s has got what it asked for. */
static bool is_certain(const struct query_stream *q)
{
    return q->doubt[0] == '\0' && q->query.end.doubtful_books == 0 &&
           (!q->query.end.is_stale || q->output.read_point.lag_ms_max > 0);
}

/* A query that has given all rows beside a hole ends with an error. Text can do without that. */
static void pass_hole(struct query_stream *q)
{
    if (q->query.lacks_only_hole && q->output.format < FORMAT_PARQUET && q->following == NULL)
        q->query.result = 0;
}

static int on_event(void *arg, const struct event_out *event)
{
    struct query_stream *q = arg;
    int e;

    if (q->query.request.market == sluice_v1_QueryRequest_Market_BOOK) {
        book_read_doubt(event, q->doubt, sizeof q->doubt);
        q->has_other_books = book_read_has_others(event);
    }
    e = export_event(q->export, event, q->type_name);
    return e ?: relay_pass(&q->relay);
}

static int on_vectors(void *arg, const struct event_vectors *events)
{
    struct query_stream *q = arg;

    return export_vectors(q->export, events) ?: relay_pass(&q->relay);
}

static int on_count(void *arg, const sluice_v1_QueryCount *count)
{
    struct query_stream *q = arg;
    const int e = budget_check(0) ?: export_count(q->export, count, q->type_name);

    return e ?: q->query.coverage != NULL && relay_pass(&q->relay);
}

static int on_bar(void *arg, const struct bar_out *bar, uint32_t n)
{
    struct query_stream *q = arg;

    return export_bars(q->export, bar, n) ?: relay_pass(&q->relay);
}

static int on_book(void *arg, const struct book_out *book)
{
    struct query_stream *q = arg;

    return export_book(q->export, book) ?: relay_pass(&q->relay);
}

/* Waits for the barrier, or checks the lag, if the request asks for that. */
static int reach_read_point(struct query_stream *q)
{
    const sluice_v1_ReadPointRequest *wanted = &q->output.read_point;
    struct admin_request request = { .which = ADMIN_READ_POINT };
    const struct admin_asker asker = { .name = "" };
    union admin_operation_answer *answer;
    char error[ADMIN_ERROR_BYTES] = "no memory for the query";
    int e = -ENOMEM;

    q->has_read_point = true;
    if (!wanted->barrier && wanted->lag_ms_max == 0) {
        q->lag_ns = q->source->lag_ns(q->source->arg);
        return 0;
    }
    task_goes_cold(&q->task); /* without a leader, it waits for seconds */
    answer = calloc(1, sizeof *answer);
    if (answer != NULL)
        e = q->source->operate(q->source->arg, &request, &asker, answer, error);
    /* A node that is its whole cluster needs no barrier, which would cost it an entry. */
    request.read_point = *wanted;
    if (e == 0 && (answer->read_point.members != 1 || answer->read_point.lag_ns != 0))
        e = q->source->operate(q->source->arg, &request, &asker, answer, error);
    q->lag_ns = e == 0 ? answer->read_point.lag_ns : UINT64_MAX;
    free(answer);
    q->missed_read_point = e < 0 && e != -ENOMEM;
    if (e < 0)
        snprintf(q->query.error, sizeof q->query.error, "%.*s", (int)sizeof q->query.error - 1,
                 error);
    return e;
}

/* An event that was waited for has no place yet. One in the archive is left to the slice, and so is
 * one whose record may be awaited. */
static int find_event(struct query_stream *q)
{
    const struct record_source *log = &q->source->log;
    struct live_get *get = &q->query.get;
    const int e =
        get->at.index == 0 ? log->find(log->arg, get->source, get->id, get->id_bytes, &get->at) : 0;

    if (e == -ENOENT)
        snprintf(q->query.error, sizeof q->query.error, "there is no such event");
    return q->query.result = e == -EINPROGRESS ? 0 : e;
}

static struct answer_sink sink_of(struct query_stream *q)
{
    q->type_name = q->source->log.type_names(q->source->log.arg);
    return (struct answer_sink){ q,
                                 on_event,
                                 on_count,
                                 on_bar,
                                 task_goes_cold,
                                 export_fields(q->export),
                                 export_takes_vectors(q->export) ? on_vectors : NULL,
                                 on_book };
}

static void make_slice(struct query_stream *q)
{
    const struct admin_source *ask = q->source;
    int e;

    if (!q->has_read_point && reach_read_point(q) < 0) {
        q->query.result = -EAGAIN;
        return;
    }
    if (q->query.is_get && q->query.get.awaited == 0 && find_event(q) < 0)
        return;
    /* The first slice decides about the headers, and only a slice's end can have a mark. */
    relay_begin_slice(&q->relay, q->begun && q->following == NULL);
    e = q->begun ? 0 : export_begin(q->export);
    const struct answer_sink sink = sink_of(q);

    q->query.gaps = ask->gaps;
    q->query.counts_withdrawn = true;
    q->query.periods = &q->periods;
    q->changed.limit = q->output.changes;
    q->query.changed = q->changed.limit > 0 ? &q->changed : NULL;
    q->query.bars_setting = ask->bars_setting;
    if (!q->query.is_get && !q->query.request.log_order)
        parts_watch(ask->parts);
    if (e == 0 && q->following != NULL)
        following_slice(q->following, &ask->log, ask->parts, &q->task.stop, &sink);
    else if (e == 0)
        live_query_slice(&q->query, &ask->log, ask->parts, &q->task.stop, &sink);
    pass_hole(q);
    q->query.end.has_misfits |= export_has_misfits(q->export);
    if (!q->begun)
        q->query.end.gaps = live_query_gaps(&q->query);
    if (!q->begun && q->query.has_begun && q->query.result == 0)
        unknown_symbols_find(ask->parts, q->query.end.last_index, &q->query.request,
                             &q->query.watch, &q->query.end);
    if (e == 0 && q->query.result == 0 && !q->query.more && q->following == NULL) {
        export_note_end(q->export, &q->query.end);
        e = export_end(q->export, is_complete(q));
    }
    if (e < 0)
        q->query.result = -ENOMEM;
    if (export_error(q->export)[0] != '\0')
        snprintf(q->query.error, sizeof q->query.error, "%s", export_error(q->export));
}

static void slice_run(struct task *t)
{
    struct query_stream *q = (struct query_stream *)t;

    if (q->is_unread) {
        q->query.result = reach_read_point(q) < 0 ? -EAGAIN : 0;
        return;
    }
    const uint64_t bytes = live_query_bytes(&q->query, export_vector_fields(q->export)) +
                           export_memory_bytes(q->export);

    if (task_reserve(t, live_query_user(&q->query), bytes) == 0)
        make_slice(q);
    else
        live_query_refuse_memory(&q->query);
    if (q->query.result == BUDGET_SHORT && !t->stop)
        budget_count_refusal(t->memory.user);
}

static void slice_free(struct task *t)
{
    struct query_stream *q = (struct query_stream *)t;

    following_close(q->following);
    live_query_fini(&q->query);
    buffer_fini(&q->changed.json);
    export_close(q->export);
    relay_fini(&q->relay);
    free(q);
}

/* --- the server's thread ---------------------------------------------------------------------- */

static const char *media_type(enum http_format format)
{
    return format == FORMAT_CSV       ? "text/csv; charset=utf-8; header=present"
           : format == FORMAT_NDJSON  ? "application/x-ndjson"
           : format == FORMAT_PARQUET ? TYPE_PARQUET
           : format == FORMAT_ARROW   ? TYPE_ARROW
                                      : "application/json";
}

static const char *rows_name(const struct query_stream *q)
{
    if (q->query.request.market == sluice_v1_QueryRequest_Market_BOOK_OVER_TIME)
        return "levels";
    if (rows_are_coverage(&q->query.request))
        return "coverage";
    return q->query.request.what == sluice_v1_QueryRequest_What_EVENTS ? "events"
           : q->query.request.what == sluice_v1_QueryRequest_What_BARS ? "bars"
                                                                       : "counts";
}

/* Adds the header Sluice-Fault to the refusal that follows. A query gets the status 503 for several
 * reasons, and a client has to know whether another attempt can help. */
static void tell_fault(struct http_connection *c, const char *kind)
{
    http_add_header(c, "Sluice-Fault", kind);
}

static void refuse(struct query_stream *q, struct http_connection *c)
{
    const char *why = q->query.error[0] != '\0' ? q->query.error : strerror(-q->query.result);

    switch (q->query.result) {
    case -EINVAL:
    case -ENOMSG:
    case -ENOTUNIQ:
    case -E2BIG:
    case -EDOM:
    case -EMLINK:
    case -EOVERFLOW:
    case -ERANGE:
        http_refuse(c, 400, "%s", why);
        break;
    case -ENOENT:
        http_refuse(c, 404, "%s", why);
        break;
    case -EILSEQ:
        http_refuse(c, 500, "%s", why);
        break;
    case BUDGET_SHORT:
        tell_fault(c, "memory");
        http_refuse(c, 503, "%s", why);
        break;
    default:
        tell_fault(c, q->missed_read_point || q->query.is_behind ? "behind" : "other");
        http_refuse(c, 503, "%s", why);
    }
}

/* Which bounds of the range lie within a bar of the answer; "": none. */
static const char *cutting_bounds(const struct query_stream *q)
{
    const sluice_v1_QueryEnd *end = &q->query.end;

    if (end->from_cuts_bar)
        return end->to_cuts_bar ? "both" : "from";
    return end->to_cuts_bar ? "to" : "";
}

#define WARNINGS_BYTES 256u /* of all codes with their separators */

/* Lists the codes of the response's warnings, the most serious one first. Returns that first code,
 * or "". Released clients expect a single code, so it also has a header and a field of its own. */
static const char *list_warnings(const struct query_stream *stream, const char *separator,
                                 char ret[WARNINGS_BYTES])
{
    const struct live_query *q = &stream->query;
    const char *codes[9 + BAR_WARNINGS] = { "" };
    size_t n = 0, used = 0;

    if (q->end.warning[0] != '\0')
        codes[n++] = "failover";
    if (q->end.is_stale)
        codes[n++] = "stale";
    if (stream->doubt[0] != '\0' || q->end.doubtful_books > 0)
        codes[n++] = "doubtful-book";
    if (q->end.withdrawal != 0)
        codes[n++] = "withdrawn";
    if (stream->has_other_books)
        codes[n++] = "other-books";
    if (q->end.has_other_quotes)
        codes[n++] = q->request.book_quotes ? "only-quotes" : "only-books";
    if (q->end.has_misfits)
        codes[n++] = "misfits";
    if (q->has_unread_dates)
        codes[n++] = "unread-date";
    for (unsigned i = 0; i < BAR_WARNINGS; i++)
        if ((q->end.bar_warnings & 1u << i) != 0)
            codes[n++] = bar_warning_texts[i].code;
    if (q->end.unknown_count > 0)
        codes[n++] = "unknown-symbols";
    ret[0] = '\0';
    for (size_t i = 0; i < n; i++) {
        used += (size_t)snprintf(ret + used, WARNINGS_BYTES - used, "%s%s", i > 0 ? separator : "",
                                 codes[i]);
        assert(used < WARNINGS_BYTES);
    }
    return codes[0];
}

static void add_warning_headers(const struct query_stream *q, struct http_connection *c)
{
    char all[WARNINGS_BYTES];
    const char *first = list_warnings(q, ", ", all);

    if (q->query.end.warning[0] != '\0')
        http_warn_of_doubt(c, &q->query.resume);
    else
        http_add_header(c, "Sluice-Warning", first);
    http_add_header(c, "Sluice-Warnings", all);
    unknown_add_headers(&q->query.end, c);
}

/* Returns false if no rows follow: the answer is an error, or HEAD asked for it. */
static bool begin(struct query_stream *q, struct http_connection *c)
{
    const struct tiers_hole *hole = q->query.hole;
    const bool may_be_part =
        market_can_continue(&q->query.request) && q->output.format < FORMAT_PARQUET;
    const size_t used = strlen(c->access.headers);
    char head[64];

    http_tell_lag(c, q->lag_ns);
    if (q->query.result == 0 && hole != NULL && !may_be_part)
        q->query.result = query_refuse_hole(hole, q->query.error);
    if (q->query.result < 0) {
        refuse(q, c);
        return false;
    }
    if (q->query.is_unconfirmed && (!may_be_part || q->output.format != FORMAT_JSON)) {
        tell_fault(c, "other");
        http_refuse(c, 503, LIVE_UNCONFIRMED);
        return false;
    }
    if (q->doubt[0] != '\0' && q->output.format != FORMAT_JSON && !q->output.allows_doubt) {
        tell_fault(c, "doubtful");
        http_refuse(c, 409, "the book is doubtful: %s; the option allow-doubtful accepts it",
                    q->doubt);
        return false;
    }
    if (ends_early(q) && !may_be_part) {
        tell_fault(c, "limit");
        http_refuse(c, 503, "the query was ended by %s; ask for less, or allow more",
                    q->query.end.late ? "timeout" : "scan-max");
        return false;
    }
    if (hole != NULL && used + sizeof head <= sizeof c->access.headers)
        snprintf(c->access.headers + used, sizeof head, "Sluice-Lost: %" PRIu64 "-%" PRIu64 "\r\n",
                 hole->first, hole->last);
    http_add_header(c, "Sluice-Cut", cutting_bounds(q));
    live_query_check_after(&q->query, &q->source->log);
    add_warning_headers(q, c);
    q->has_told_misfits = q->query.end.has_misfits;
    http_add_header(c, "X-Accel-Buffering",
                    q->following != NULL && !q->stream.kind->is_endless ? "no" : "");
    http_put_head(c, media_type(q->query.is_get ? FORMAT_JSON : q->output.format),
                  q->query.end.gaps);
    if (q->output.format == FORMAT_JSON)
        http_put(c, head, (size_t)snprintf(head, sizeof head, "{\"%s\":[\n", rows_name(q)));
    q->begun = true;
    return !c->is_head;
}

/* Writes the value of `next`. The member `nextEpoch` follows it if the next page would get a false
 * warning without the log's epoch. */
static void put_next(const struct query_stream *q, char *ret, size_t room)
{
    const struct query_cursor next = query_cursor_of(&q->query.request);
    const uint64_t epoch = live_query_next_epoch(&q->query, &q->source->log);
    char id[POSITION_TEXT_BYTES];

    position_text(id, &next.after);
    if (epoch != 0)
        snprintf(ret, room, "\"%s\",\"nextEpoch\":%" PRIu64, id, epoch);
    else
        snprintf(ret, room, "\"%s\"", id);
}

/* Writes the member `withdrawals`, if there are any. */
static void put_periods(const struct unreplaced_periods *all, struct http_connection *c)
{
    for (uint32_t i = 0; i < all->n; i++) {
        const struct unreplaced_period *p = &all->at[i];
        const char *before = i == 0 ? ",\"withdrawals\":[" : ",";
        char from[TEXT_TIME_BYTES_MAX], to[TEXT_TIME_BYTES_MAX], text[256 + 6 * sizeof p->source];

        text_time_put(from, p->first_ns);
        text_time_put(to, p->last_ns);
        json_t *o = JSON_MAKE(MEMBER_IF(p->withdrawal != 0, "number", p->withdrawal),
                              MEMBER_IF(p->withdrawal != 0, "source", p->source), FIELDS(p, events),
                              MEMBER("from", from), MEMBER("to", to));
        const size_t bytes = json_dumpb(o, text, sizeof text, JSON_COMPACT);

        assert(bytes <= sizeof text);
        json_decref(o);
        http_put(c, before, strlen(before));
        http_put(c, text, bytes);
    }
    if (all->n > 0)
        http_put(c, "]", 1);
}

/* JSON, Parquet and Arrow have the warning at their end. */
static bool would_hide_misfits(const struct query_stream *q)
{
    return q->query.end.has_misfits && !q->has_told_misfits && !q->output.allows_doubt &&
           (q->output.format == FORMAT_CSV || q->output.format == FORMAT_NDJSON);
}

static void finish(struct query_stream *q, struct http_connection *c)
{
    const sluice_v1_QueryRequest *r = &q->query.request;
    const bool goes_on =
        q->query.has_advanced && market_can_continue(r) && (q->query.limited || ends_early(q));
    char next[104] = "null", lag[32] = "null", gaps[72] = "", lost[128] = "", cut[16] = "",
         codes[WARNINGS_BYTES], warning[64 + WARNINGS_BYTES] = "", tail[800];
    const char *first_code = list_warnings(q, "\",\"", codes);
    const struct tiers_hole *hole = q->query.hole;

    if (q->output.format != FORMAT_JSON || (!is_complete(q) && !market_can_continue(r))) {
        if (is_complete(q) && !would_hide_misfits(q))
            http_end(c);
        else
            http_abort(c);
        return;
    }
    if (goes_on)
        put_next(q, next, sizeof next);
    if (q->lag_ns != UINT64_MAX)
        snprintf(lag, sizeof lag, "%" PRIu64, (uint64_t)(q->lag_ns / NS_PER_MS));
    if (cutting_bounds(q)[0] != '\0')
        snprintf(cut, sizeof cut, ",\"cut\":\"%s\"", cutting_bounds(q));
    if (codes[0] != '\0')
        snprintf(warning, sizeof warning, ",\"warning\":\"%s\",\"warnings\":[\"%s\"]", first_code,
                 codes);
    if (q->query.end.gaps > 0)
        snprintf(gaps, sizeof gaps, ",\"gaps\":%" PRIu32, q->query.end.gaps);
    if (rows_are_coverage(r))
        snprintf(gaps, sizeof gaps, ",\"uncovered\":%" PRIu64, q->query.end.uncovered);
    if (q->query.end.withdrawn > 0)
        snprintf(gaps + strlen(gaps), sizeof gaps - strlen(gaps), ",\"withdrawn\":%" PRIu64,
                 q->query.end.withdrawn);
    if (hole != NULL)
        snprintf(lost, sizeof lost,
                 ",\"lost\":{\"firstIndex\":%" PRIu64 ",\"lastIndex\":%" PRIu64
                 ",\"events\":%" PRIu64 "}",
                 hole->first, hole->last, hole->events);
    http_put(c, "]", 1);
    put_periods(&q->periods, c);
    if (q->changed.json.bytes > 0) {
        http_put(c, ",\"changes\":", strlen(",\"changes\":"));
        http_put(c, q->changed.json.at, q->changed.json.bytes);
    }
    unknown_put_members(&q->query.end, c);
    http_put(c, tail,
             (size_t)snprintf(tail, sizeof tail,
                              ",\"next\":%s,\"complete\":%s,\"lagMs\":%s,\"lastIndex\":%" PRIu64
                              "%s%s%s%s%s}\n",
                              next, is_complete(q) && is_certain(q) ? "true" : "false", lag,
                              q->query.end.last_index, gaps, lost, cut, warning,
                              q->query.is_unconfirmed ? ",\"unconfirmed\":true" : ""));
    http_end(c);
}

static enum http_format accepted(const struct http_connection *c)
{
    return http_accepts(c, "application/x-ndjson") ? FORMAT_NDJSON
           : http_accepts(c, "text/csv")           ? FORMAT_CSV
           : http_accepts(c, TYPE_ARROW)           ? FORMAT_ARROW
           : http_accepts(c, TYPE_PARQUET)         ? FORMAT_PARQUET
                                                   : FORMAT_JSON;
}

static struct export_options export_options_of(const struct http_output *o)
{
    return (struct export_options){
        .format = o->format == FORMAT_PARQUET ? EXPORT_PARQUET
                  : o->format == FORMAT_ARROW ? EXPORT_ARROW
                                              : EXPORT_TEXT,
        .text = o->shape == EVENT_SHAPE_ENVELOPE   ? ROWS_ENVELOPE
                : o->shape == EVENT_SHAPE_ORIGINAL ? ROWS_ORIGINAL
                : o->format != FORMAT_CSV          ? ROWS_JSON
                : o->verbatim                      ? ROWS_CSV_VERBATIM
                                                   : ROWS_CSV,
        .columns = o->has_columns ? o->columns : NULL,
        .has_decimals = o->has_decimals,
        .decimals = o->decimals,
        .times = o->times,
        .is_array = o->format == FORMAT_JSON,
    };
}

/* These two return false after a refusal. */
static bool open_export(struct query_stream *q, struct http_connection *c)
{
    const struct export_options options = export_options_of(&q->output);
    char error[EXPORT_ERROR_BYTES];
    const int e = export_open(&q->export, &options, &q->query.request, &q->relay.rows, error);

    if (e < 0)
        http_refuse(c, e == -EINVAL ? 400 : 503, "%s", error);
    q->query.log_epoch = q->output.log_epoch;
    return e >= 0;
}

static bool read_request(struct query_stream *q, struct http_connection *c)
{
    const struct admin_source *ask = q->source;
    const struct parameters_from from = {
        c->request.query, ask->log.type_names(ask->log.arg), q->asked_ns,
        accepted(c),      ask->expects_other_types,          ask,
        http_body(c)
    };
    sluice_v1_QueryRequest *r = &q->query.request;
    char error[PARAMETERS_ERROR_BYTES];

    q->is_unread = false;
    if (parameters_query(r, &q->query.watch, &q->query.times, &q->output, &from, q->route, error) <
        0)
        http_refuse(c, 400, "%s", error);
    /* Where nobody expects events of unknown types, such a name is a mistake. */
    else if (r->other_types_count > 0 && !parameters_expect_other_types(&from))
        http_refuse(c, 400, "type takes " PARAMETERS_TYPES);
    else if (r->withdrawal != 0 && !http_role_check(c, &admin_rows[ADMIN_QUERY_WITHDRAWN]))
        http_refuse(c, c->access.status, "%s", c->access.error);
    else if (r->follow && (q->query.result = following_open(&q->following, &q->query)) < 0)
        refuse(q, c);
    else
        return open_export(q, c);
    return false;
}

/* Does the next slice wait to be made? */
static bool wants_task(const struct query_stream *q)
{
    return !q->has_slice && !q->has_last_mark &&
           (!q->begun || (q->query.result == 0 && q->query.more));
}

static const struct http_stream_kind live_kind;

/* Adds new events and marks to the rows. After its history, the query holds memory of the budget
 * only during a slice, so its reader may be as slow as it likes. */
static void follow(struct query_stream *q)
{
    const struct answer_sink sink = sink_of(q);
    sluice_v1_QueryMark mark;

    relay_begin_slice(&q->relay, false);
    q->query.end.has_misfits |= export_has_misfits(q->export);
    if (following_turn(q->following, &q->source->log, &sink, &mark)) {
        q->has_last_mark = http_mark_write(q->export, &mark) < 0 || following_mark_ends(&mark);
        q->stream.kind = mark.is_live ? &live_kind : q->stream.kind;
    }
    if (q->stream.kind == &live_kind)
        budget_release(&q->task.memory);
    q->stream.due_ns = following_turn_ns(q->following);
}

static void query_work(struct http_stream *s, struct http_connection *c, uint64_t now_ns)
{
    struct query_stream *q = of(s);
    const uint8_t *piece = NULL;
    size_t bytes;

    (void)now_ns;
    relay_release(&q->relay);
    if ((q->has_slice || (q->begun && q->following != NULL)) && relay_is_idle(&q->relay)) {
        if (q->following != NULL && !q->has_last_mark)
            follow(q);
        relay_turn_over(&q->relay);
        q->has_slice = false;
        if (q->is_unread && q->query.result == 0 ? !read_request(q, c) : !q->begun && !begin(q, c))
            return;
    }
    if (wants_task(q) && task_may_start(&q->task)) {
        const int e = task_start(&q->task);

        if (e < 0 && !q->begun) {
            http_refuse(c, 503, "no thread for the query: %s", strerror(-e));
            return;
        }
        if (e < 0)
            q->query.result = e;
        q->has_slice = e == 0;
    }
    bytes = relay_take(&q->relay, PIECE_BYTES, &piece);
    http_lend(c, piece, bytes);
    if (relay_left(&q->relay) > 0 || q->has_slice || wants_task(q))
        return;
    if (q->has_last_mark)
        http_end(c);
    else if (q->following != NULL)
        return;
    else if (q->query.result < 0)
        http_abort(c);
    else
        finish(q, c);
}

static bool query_is_due(const struct http_stream *s, uint64_t now_ns)
{
    const struct query_stream *q = of(s);

    if (relay_is_busy(&q->relay) || q->has_slice)
        return relay_is_busy(&q->relay) || !task_runs(&q->task);
    return q->following == NULL || wants_task(q)
               ? task_may_start(&q->task)
               : following_is_due(q->following, &q->source->log, now_ns);
}

static void query_close(struct http_stream *s) { task_leave(&of(s)->task); }

static const struct http_stream_kind query_kind = {
    .work = query_work,
    .is_due = query_is_due,
    .close = query_close,
};

static const struct http_stream_kind live_kind = {
    .work = query_work,
    .is_due = query_is_due,
    .close = query_close,
    .is_endless = true,
};

/* Takes q. */
static void begin_stream(struct http_answerer *a, struct http_connection *c, struct query_stream *q)
{
    q->task = (struct task){ .all = &a->tasks, .run = slice_run, .free = slice_free };
    q->relay = (struct relay){ .task = &q->task, .full_bytes = FULL_BYTES };
    q->stream.kind = &query_kind;
    q->lag_ns = q->has_read_point ? 0 : UINT64_MAX; /* unknown until the read point is reached */
    q->query.calendars = q->source->calendars;
    http_begin(c, &q->stream);
}

void http_answer_slow_event(struct http_answerer *a, struct http_connection *c,
                            const struct live_get *get, const struct http_output *output)
{
    struct query_stream *q = a->readers < a->config->readers_max ? calloc(1, sizeof *q) : NULL;

    if (q == NULL) {
        http_refuse(c, 503,
                    "there is no room for another reader: try again later, or another node");
        return;
    }
    q->output = *output;
    q->query.is_get = true;
    q->query.get = *get;
    q->source = &a->config->source;
    if (open_export(q, c))
        begin_stream(a, c, q);
    else
        slice_free(&q->task);
}

static void answer(struct http_answerer *a, struct http_connection *c, enum query_route route)
{
    struct query_stream *q = calloc(1, sizeof *q);
    char error[PARAMETERS_ERROR_BYTES];

    if (q == NULL) {
        http_refuse(c, 503, "no memory for the query");
        return;
    }
    q->source = &a->config->source;
    q->route = route;
    q->asked_ns = clock_unix_ns();
    /* The parameters of one event are those of the read point, and others are ignored. */
    q->is_unread =
        parameters_event(&q->output, c->request.query, error) == 0 && q->output.read_point.barrier;
    q->has_read_point = q->is_unread && q->source->is_alone_and_current != NULL &&
                        q->source->is_alone_and_current(q->source->arg);
    if ((q->is_unread && !q->has_read_point) || read_request(q, c))
        begin_stream(a, c, q);
    else
        slice_free(&q->task);
}

void http_answer_events(struct http_answerer *a, struct http_connection *c)
{
    answer(a, c, ROUTE_EVENTS);
}
void http_answer_bars(struct http_answerer *a, struct http_connection *c)
{
    answer(a, c, ROUTE_BARS);
}
void http_answer_latest(struct http_answerer *a, struct http_connection *c)
{
    answer(a, c, ROUTE_LATEST);
}
void http_answer_book(struct http_answerer *a, struct http_connection *c)
{
    answer(a, c, ROUTE_BOOK);
}
void http_answer_coverage(struct http_answerer *a, struct http_connection *c)
{
    answer(a, c, ROUTE_COVERAGE);
}
