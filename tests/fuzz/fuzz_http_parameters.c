/*
 * fuzz_http_parameters.c - any text behind the '?' of /events, /bars and /subscribe, and any path
 * of an event.
 *
 * First byte: e, b and s for these three, p for the path. An accepted query is inside
 * its limits, and a refusal has a sentence.
 */
#include <assert.h>
#include <errno.h>
#include <stdint.h>
#include <string.h>

#include "serve/http/parameters.h"
#include "store/bars/options.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static const char *type_name(unsigned type) { return type == 70 ? "news" : NULL; }

static void check_query(const sluice_v1_QueryRequest *q, enum http_format format, bool bars)
{
    assert(format != FORMAT_SSE && q->timeout_ms > 0);
    assert(bars == (q->what == sluice_v1_QueryRequest_What_BARS));
    assert(!bars || (bars_length_s(q) > 0 && bars_length_s(q) <= 7 * 86400));
    assert(q->to_ns == 0 || q->from_ns < q->to_ns);
    assert(q->symbols_count <= 32 && q->sources_count <= 16 && q->types_count <= 32);
    for (pb_size_t i = 0; i < q->types_count; i++)
        assert(q->types[i] > 0 && q->types[i] < 128);
    assert(memchr(q->pattern, '\0', sizeof q->pattern) != NULL);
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
    int e;

    if (size < 1 || size > HTTP_HEAD_BYTES_MAX)
        return 0;
    from.query = (struct http_text){ (const char *)data + 1, size - 1 };
    if (data[0] == 'p') {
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
        e = parameters_query(&query, &output, &from,
                             data[0] == 'b'   ? ROUTE_BARS
                             : data[0] == 'l' ? ROUTE_LATEST
                             : data[0] == 'o' ? ROUTE_BOOK
                                              : ROUTE_EVENTS,
                             error);
        if (e == 0)
            check_query(&query, output.format, data[0] == 'b');
    }
    assert(e == 0 || (e == -EINVAL && error[0] != '\0'));
    return 0;
}
