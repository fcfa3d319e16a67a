/*
 * fuzz_http_parameters.c - any text after the '?' of a request, and any path of an event or a view.
 *
 * The first byte selects the route: see the end of this file. An input that begins with a slash is
 * the path of a view, with its query. A query's body begins at the first line end. An accepted
 * query is inside its limits, and a refusal has a sentence.
 */
#include <assert.h>
#include <errno.h>
#include <stdint.h>
#include <string.h>

#include "audit/trail/list.h"
#include "query/answer/following.h"
#include "query/bars/options.h"
#include "query/market/times_table.h"
#include "serve/health/view_request.h"
#include "serve/http/audit_answer.h"
#include "serve/http/parameters.h"
#include "serve/http/state_answer.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static const char *type_name(unsigned type) { return type == 70 ? "news" : NULL; }

static void check_query(const sluice_v1_QueryRequest *q, enum http_format format, bool bars)
{
    assert(format != FORMAT_SSE && q->timeout_ms > 0);
    assert(bars == (q->what == sluice_v1_QueryRequest_What_BARS));
    assert(!bars || (bars_length_s(q) > 0 &&
                     bars_length_s(q) <= (q->bar_from_monday ? 52 * 7 * 86400 : 7 * 86400 - 1)));
    assert(q->to_ns == 0 || q->from_ns < q->to_ns);
    assert(q->book_every_ms <= 365 * 86400000ull);
    assert(q->symbols_count <= 32 && q->sources_count <= 16 && q->types_count <= 32);
    for (pb_size_t i = 0; i < q->types_count; i++)
        assert(q->types[i] > 0 && q->types[i] < 128);
    assert(!q->follow || format == FORMAT_NDJSON || format == FORMAT_ARROW);
    /* This reads the position. */
    assert(following_check(q) != NULL || q->follow_after[0] == '\0' || q->follow);
    assert(memchr(q->pattern, '\0', sizeof q->pattern) != NULL);
}

/* The symbols are in the request or beside it, and each one of a list can be looked up. */
static void check_watch_list(const struct watch_list *w, const sluice_v1_QueryRequest *q)
{
    assert(w->n == 0 || (q->symbols_count == 0 && w->n > WATCH_LIST_SHORT_MAX));
    for (unsigned i = 0; i < w->n; i++)
        assert(watch_list_has(w, w->at[i].text, strlen(w->at[i].text)));
}

/* The offsets can be read again, and all rows of a table lie within the request's range. */
static void check_times(const struct buffer *times, const sluice_v1_QueryRequest *q)
{
    struct times_row row;

    assert(markout_read_offsets(&(struct offsets){ 0 }, q->offsets) == 0);
    for (size_t at = 0; at < times->bytes;) {
        const bool is_row = times_table_next(times, &at, &row);

        assert(is_row && q->has_times && row.time_ns >= q->from_ns && row.time_ns < q->to_ns);
    }
}

#define HAS_END(text) (memchr(text, '\0', sizeof(text)) != NULL)

static void check_view(const char *text, size_t bytes)
{
    const char *end = text + bytes, *mark = memchr(text, '?', bytes) ?: end;
    const char *after = mark < end ? mark + 1 : end;
    const struct http_text path = { text, (size_t)(mark - text) };
    const enum view view = view_find(path);
    static sluice_v1_RuleRequest r;

    memset(&r, 0, sizeof r);
    if (view == VIEW_NONE ||
        view_request_read(&r, view, path, (struct http_text){ after, (size_t)(end - after) }) !=
            NULL)
        return;
    assert(r.limit <= VIEW_LIMIT_MAX && HAS_END(r.name) && HAS_END(r.event));
    assert((r.event[0] != '\0') == (view == VIEW_TRACE));
    assert(r.name[0] != '\0' || (view != VIEW_RULE && view != VIEW_EXECUTIONS));
}

static void check_audit(struct http_text query)
{
    sluice_v1_AuditRequest r = { 0 };
    bool is_csv = false;

    if (http_audit_query_read(&r, &is_csv, query) == NULL)
        assert(r.limit <= TRAIL_PAGE_MAX && HAS_END(r.actor) && HAS_END(r.cursor));
}

static void check_refused(struct http_text query)
{
    sluice_v1_WhyRequest r = { 0 };

    if (http_refused_query_read(&r, query))
        assert(!r.filter.with_bytes && r.filter.id.size <= sizeof r.filter.id.bytes);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static sluice_v1_QueryRequest query;
    static sluice_v1_Subscribe subscribe;
    char error[PARAMETERS_ERROR_BYTES] = "", path[1024] = "/events/";
    struct parameters_from from = { .type_name = type_name, .now_ns = 1797863400000000000ull };
    struct http_output output;
    struct event_path event;
    struct ingestion_id place;
    int e = 0;

    if (size < 1 || size > HTTP_HEAD_BYTES_MAX)
        return 0;
    from.query = (struct http_text){ (const char *)data + 1, size - 1 };
    if (data[0] == '/') {
        check_view((const char *)data, size);
    } else if (data[0] == 'a') {
        check_audit(from.query);
    } else if (data[0] == 'r') {
        check_refused(from.query);
    } else if (data[0] == 'p') {
        size = size < 1000 ? size : 1000;
        memcpy(path + 8, data + 1, size - 1);
        e = event_path_read(&event, (struct http_text){ path, 8 + size - 1 }, error);
        assert(e < 0 || event.source[0] == '\0' || (event.id_bytes > 0 && event.id_bytes <= 64));
    } else if (data[0] == 'g') {
        struct gaps_parameters gaps;

        e = parameters_gaps(&gaps, &from, error);
        assert(e < 0 || (gaps.limit <= PARAMETERS_LIMIT && strlen(gaps.request.producer) <= 64));
    } else if (data[0] == 's') {
        e = parameters_subscribe(&subscribe, &output, &from, error);
        assert(e < 0 || output.format == FORMAT_ANY || output.format == FORMAT_SSE ||
               output.format == FORMAT_NDJSON);
        assert(e < 0 || subscribe.after[0] == '\0' ||
               ingestion_id_parse(&place, subscribe.after) == 0);
    } else {
        const char *line_end = memchr(from.query.at, '\n', from.query.bytes);
        struct buffer times = { 0 };
        struct watch_list watch;

        if (line_end != NULL) {
            from.body =
                (struct http_text){ line_end, size - (size_t)(line_end - (const char *)data) };
            from.query.bytes -= from.body.bytes;
        }
        e = parameters_query(&query, &watch, &times, &output, &from,
                             data[0] == 'b'   ? ROUTE_BARS
                             : data[0] == 'l' ? ROUTE_LATEST
                             : data[0] == 'o' ? ROUTE_BOOK
                             : data[0] == 'c' ? ROUTE_COVERAGE
                                              : ROUTE_EVENTS,
                             error);
        if (e == 0) {
            check_query(&query, output.format, data[0] == 'b');
            check_watch_list(&watch, &query);
            check_times(&times, &query);
        }
        buffer_fini(&times);
        watch_list_fini(&watch);
    }
    assert(e == 0 || (e == -EINVAL && error[0] != '\0'));
    return 0;
}
