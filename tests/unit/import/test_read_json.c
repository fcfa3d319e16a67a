/*
 * test_read_json.c - JSON lines into events: exact numbers, both spellings, errors with their line.
 */
#include <stdarg.h>
#include <stddef.h>
#include <setjmp.h>
#include <stdint.h>
#include <cmocka.h>

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "import/json/read_json.h"

static struct form form;

static int parse(const char *line)
{
    int rc = json_event_read(&form, line, strlen(line));

    return rc;
}

static void accepts(const char *line)
{
    if (parse(line) != 0)
        fail_msg("%s: %s", line, form.error);
}

/* The error names what is wrong by these words. */
static void refuses(const char *line, const char *words)
{
    assert_int_equal(parse(line), -EINVAL);
    if (!strstr(form.error, words))
        fail_msg("%s: \"%s\" says nothing of \"%s\"", line, form.error, words);
}

static void both_spellings_of_names_are_taken(void **state)
{
    const sluice_v1_Event *e = &form.event;

    accepts(
        "{\"type\":\"TRADE\",\"source\":\"s\",\"id\":\"text:t-1\",\"timestampNs\":"
        "\"1767623400000000017\","
        "\"symbol\":\"AAPL\",\"trade\":{\"price\":\"1875000\",\"priceScale\":4,\"size\":100,"
        "\"tradeId\":\"x\",\"aggressor\":\"SELL\",\"venueTimestampNs\":\"1767623400000000005\"},"
        "\"attributes\":{\"a\":\"b\"}}");
    assert_int_equal(e->type, sluice_v1_EventType_TRADE);
    assert_string_equal(e->source, "s");
    assert_int_equal(e->id.size, 3);
    assert_memory_equal(e->id.bytes, "t-1", 3);
    assert_int_equal(e->timestamp_ns, 1767623400000000017);
    assert_int_equal(e->which_detail, sluice_v1_Event_trade_tag);
    assert_int_equal(e->detail.trade.price, 1875000);
    assert_int_equal(e->detail.trade.price_scale, 4);
    assert_int_equal(e->detail.trade.size, 100);
    assert_string_equal(e->detail.trade.trade_id, "x");
    assert_int_equal(e->detail.trade.aggressor, sluice_v1_Side_SELL);
    assert_int_equal(e->detail.trade.venue_timestamp_ns, 1767623400000000005);
    assert_int_equal(e->attributes_count, 1);
    assert_string_equal(e->attributes[0].value, "b");
    accepts("{\"type\":64,\"timestamp_ns\":1767623400000000018,"
            "\"trade\":{\"price\":1,\"price_scale\":4,\"trade_id\":\"y\"}}");
    assert_int_equal(e->timestamp_ns, 1767623400000000018);
    assert_int_equal(e->detail.trade.price_scale, 4);
    assert_string_equal(e->detail.trade.trade_id, "y");
    assert_int_equal(e->attributes_count, 0); /* nothing is left of the line before */
}

static void decimals_become_exact_integers_and_a_scale(void **state)
{
    static const struct {
        const char *price;
        int64_t value;
        uint32_t scale;
    } cases[] = {
        { "187.50", 18750, 2 },
        { "\"187.50\"", 18750, 2 },
        { "-0.01", -1, 2 },
        { "0.1", 1, 1 },
        { "187", 187, 0 },
        { "1.5e2", 150, 0 },
        { "25e-3", 25, 3 },
        { "9007199254740993.1", 90071992547409931, 1 }, /* no double holds it */
        { "0.123456789012345678", 123456789012345678, 18 },
        { "9123372036854775807", 9123372036854775807, 0 },
        { "-912337203685477.5808", -9123372036854775808, 4 },
    };

    for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
        char line[128];

        snprintf(line, sizeof(line), "{\"trade\":{\"price\":%s}}", cases[i].price);
        accepts(line);
        assert_true(form.event.detail.trade.price == cases[i].value);
        assert_int_equal(form.event.detail.trade.price_scale, cases[i].scale);
        assert_int_equal(form.event.type, sluice_v1_EventType_TRADE);
    }
}

static void books_take_levels_of_one_scale(void **state)
{
    const sluice_v1_OrderBook *b = &form.event.detail.orderbook;
    char line[4096] = "{\"orderbook\":{\"bids\":[";

    accepts("{\"orderbook\":{\"bids\":[{\"price\":1.5,\"size\":\"10\",\"orders\":3},{\"price\":1}],"
            "\"asks\":[{\"price\":2.25}],\"isSnapshot\":true}}");
    assert_int_equal(b->bids_count, 2);
    assert_int_equal(b->asks_count, 1);
    assert_int_equal(b->price_scale, 2);
    assert_int_equal(b->bids[0].price, 150);
    assert_int_equal(b->bids[0].size, 10);
    assert_int_equal(b->bids[0].orders, 3);
    assert_int_equal(b->bids[1].price, 100);
    assert_int_equal(b->bids[1].size, 0);
    assert_int_equal(b->asks[0].price, 225);
    assert_true(b->is_snapshot);
    for (int i = 0; i < 1001; i++)
        strcat(line, i ? ",{}" : "{}");
    strcat(line, "]}}");
    refuses(line, "1000 levels");
}

static void bytes_are_base64_hex_or_text(void **state)
{
    const sluice_v1_Event *e = &form.event;

    accepts("{\"type\":64,\"id\":\"aWQx\"}");
    assert_int_equal(e->id.size, 3);
    assert_memory_equal(e->id.bytes, "id1", 3);
    accepts("{\"type\":64,\"id\":\"hex:00fF\"}");
    assert_int_equal(e->id.size, 2);
    assert_memory_equal(e->id.bytes, "\x00\xff", 2);
    accepts("{\"type\":64,\"id\":\"_-8\"}"); /* the URL's alphabet, no padding */
    assert_memory_equal(e->id.bytes, "\xff\xef", 2);
    refuses("{\"type\":64,\"id\":\"trade-1!\"}", "base64");
    refuses("{\"type\":64,\"id\":\"aWR=\"}", "base64"); /* left-over bits */
    refuses("{\"type\":64,\"id\":\"hex:0\"}", "id");
    refuses("{\"type\":64,\"id\":5.5}", "string");
    refuses("{\"type\":64,\"id\":-5}", "string");
    accepts("{\"type\":64,\"id\":7001,\"symbol\":600519}"); /* as in CSV */
    assert_int_equal(e->id.size, 4);
    assert_memory_equal(e->id.bytes, "7001", 4);
    assert_string_equal(e->symbol, "600519");
    form.text_ids = true;
    accepts("{\"type\":64,\"id\":\"AAPL\"}");
    assert_int_equal(e->id.size, 4);
    accepts("{\"type\":64,\"id\":\"base64:AAPL\"}");
    assert_int_equal(e->id.size, 3);
    form.text_ids = false;
    accepts("{\"type\":64,\"traceparent\":"
            "\"00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01\"}");
    assert_int_equal(e->traceparent.size, 25);
    assert_int_equal(e->traceparent.bytes[0], 0x0a);
    assert_int_equal(e->traceparent.bytes[16], 0xb7);
    assert_int_equal(e->traceparent.bytes[24], 1);
    refuses("{\"type\":64,\"traceparent\":\"AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA=\"}", "25");
}

static void times_are_nanoseconds_or_rfc_3339(void **state)
{
    accepts("{\"type\":64,\"timestamp\":\"2026-01-05T14:30:00.5Z\"}");
    assert_true(form.event.timestamp_ns == 1767623400500000000u);
    accepts("{\"type\":64,\"timestamp\":\"2026-01-05T15:30:00.500000000+01:00\"}");
    assert_true(form.event.timestamp_ns == 1767623400500000000u);
    accepts("{\"type\":64,\"timestamp\":\"2026-01-05T09:30:00.5-0500\"}");
    assert_true(form.event.timestamp_ns == 1767623400500000000u);
    accepts("{\"type\":64,\"timestamp\":\"2026-01-05 15:30:00.5+01\"}");
    assert_true(form.event.timestamp_ns == 1767623400500000000u);
    refuses("{\"type\":64,\"timestamp\":\"2026-01-05T14:30:00+1\"}", "timestamp_ns");
    refuses("{\"type\":64,\"timestamp\":\"2026-01-05T14:30:00+01:\"}", "timestamp_ns");
    refuses("{\"type\":64,\"timestamp\":\"2026-01-05T14:30:00+01:0\"}", "timestamp_ns");
    refuses("{\"type\":64,\"timestamp\":\"2026-02-30T00:00:00Z\"}", "timestamp_ns");
    refuses("{\"type\":64,\"timestamp\":\"2026-01-05T14:30:00\"}", "timestamp_ns");
    refuses("{\"type\":64,\"timestamp\":18446744073709551614000}", "timestamp_ns");
    refuses("{\"type\":64,\"timestamp\":1.5}", "timestamp_ns");
}

static void a_duplicate_is_found_among_many_names(void **state)
{
    char text[1024], *at = stpcpy(text, "{\"type\":64,\"enrichment\":{");

    for (unsigned i = 0; i < 50; i++)
        at += snprintf(at, 16, "\"n%u\":0,", i);
    strcpy(at, "\"n7\":1}}");
    refuses(text, "\"n7\" is used twice");
}

static void what_is_wrong_is_named(void **state)
{
    refuses("", "not JSON");
    refuses("[]", "object");
    refuses("{\"type\":64}x", "not JSON");
    refuses("{\"type\":1,\"type\":2}", "duplicate");
    refuses("{\"trade\":{\"price\":1,\"priceScale\":2,\"price_scale\":4}}", "twice");
    refuses("{\"type\":64,\"timestampNs\":0,\"timestamp\":\"2026-01-05T14:30:00Z\"}", "twice");
    refuses("{\"type\":64,\"source\\u0000x\":\"a\"}", "NUL");
    refuses("{\"type\":64,}", "character 12 of the event");
    refuses("{\"type\":64,\n}", "line 2 of the event, character 1");
    refuses("{\"typ\":1}", "\"typ\"");
    refuses("{\"trade\":{\"prise\":1}}", "\"prise\"");
    refuses("{\"trade\":5}", "trade");
    refuses("{\"trade\":{},\"quote\":{}}", "both");
    refuses("{}", "type");
    refuses("{\"type\":\"TRAD\"}", "TRAD");
    refuses("{\"type\":64,\"source\":true}", "string");
    refuses("{\"type\":64,\"custom\":{\"body\":5}}", "string");
    refuses("{\"type\":64,\"source\":\"0123456789012345678901234567890123456789"
            "0123456789012345678901234\"}",
            "64");
    refuses("{\"trade\":{\"price\":\"1.2.3\"}}", "number");
    refuses("{\"trade\":{\"price\":1.2.3}}", "number");
    refuses("{\"trade\":{\"price\":-}}", "no price");
    refuses("{\"trade\":{\"priceScale\":1.5}}", "price_scale");
    refuses("{\"trade\":{\"sequence\":9007199254740994.0}}", "sequence");
    accepts("{\"trade\":{\"price\":1,\"priceScale\":2.0,\"sequence\":3.00}}");
    assert_int_equal(form.event.detail.trade.price_scale, 2);
    assert_int_equal(form.event.detail.trade.sequence, 3);
    refuses("{\"orderbook\":{\"isSnapshot\":1}}", "true or false");
    refuses("{\"type\":64,\"attributes\":{\"a\":1}}", "\"a\"");
    accepts("{\"type\":64,\"symbol\":null,\"enrichment\":{\"node\":5}}");
    assert_false(form.event.has_enrichment);
    accepts("{\"type\":64,\"source\":\"1,2 {-3}\\\"4 NaN\"}"); /* numbers in strings stay */
    assert_string_equal(form.event.source, "1,2 {-3}\"4 NaN");
}

static void lines_are_counted_and_reading_goes_on_behind_a_bad_one(void **state)
{
    static const char text[] = "{\"type\":64}\n\n  \r\nnonsense\n{\"type\":65}";
    FILE *in = fmemopen((void *)(uintptr_t)text, sizeof(text) - 1, "r");
    struct read_json r;

    assert_int_equal(read_json_init(&r, &(struct input){ .file = in }), 0);
    assert_int_equal(read_json_next(&r, &form), 1);
    assert_int_equal(read_json_next(&r, &form), -EINVAL);
    assert_non_null(strstr(r.error, "line 4: not JSON"));
    assert_int_equal(read_json_next(&r, &form), 1);
    assert_int_equal(form.event.type, 65);
    assert_int_equal(read_json_next(&r, &form), 0);
    read_json_fini(&r);
    fclose(in);
}

/* What an input holds, as the types of its events; an error is -1. */
static void holds(const char *text, const int *wanted, size_t n, const char *error)
{
    FILE *in = fmemopen((void *)(uintptr_t)text, strlen(text), "r");
    struct read_json r;
    int rc = 1;

    assert_int_equal(read_json_init(&r, &(struct input){ .file = in }), 0);
    for (size_t i = 0; i <= n; i++) {
        rc = read_json_next(&r, &form);
        int got = rc > 0 ? (int)form.event.type : rc == 0 ? 0 : -1;

        if (got != (i < n ? wanted[i] : 0))
            fail_msg("%s: %d as number %zu: %s", text, got, i, r.error);
    }
    if (error && !strstr(r.error, error))
        fail_msg("%s: \"%s\" says nothing of \"%s\"", text, r.error, error);
    read_json_fini(&r);
    fclose(in);
}

static void events_come_in_lists_and_over_several_lines(void **state)
{
    static const int three[] = { 64, 65, 66 };

    holds("[{\"type\":64},{\"type\":65}, {\"type\":66}]", three, 3, NULL);
    holds("[\n  {\"type\":64},\r\n  {\"type\":65},\n  {\"type\":66}\n]\n", three, 3, NULL);
    holds("{\"type\":64},\n{\"type\":65},\n{\"type\":66},\n", three, 3, NULL);
    holds("{\n  \"type\": 64,\n  \"custom\": {\n    \"schema\": \"}{][\\\"\"\n  }\n}\n"
          "{\n  \"type\": 65\n}, {\n\"type\":\n66}",
          three, 3, NULL);
    holds("[{\"type\":64,\"attributes\":{\"a\":\"b\"}}]\n[{\"type\":65}]\n{\"type\":66}", three, 3,
          NULL);
    holds("[]\n", NULL, 0, NULL);
}

/* However an event is broken, those behind it are there. */
static void a_broken_event_costs_no_other(void **state)
{
    static const char *const broken[] = {
        "{\"type\":64",
        "{\"type\":",
        "{\"type",
        "{",
        "{\"type\":64}x",
        "{\"type\":64}}",
        "nonsense",
        "{\"type\":64,",
        "{\"custom\":{",
        "{\"a\":[",
        "{\"a\":[1,",
        "{\"type\":64]",
        "{\n\"type\":64,,\n}",
        "{\n\"type\":\"x\n\"}",
        "{\"type\":64}]",
        "]",
    };
    static const int wanted[] = { 65, -1, 66, 67 };
    char text[256];

    for (size_t i = 0; i < sizeof(broken) / sizeof(broken[0]); i++) {
        snprintf(text, sizeof(text), "{\"type\":65}\n%s\n{\"type\":66}\n{\"type\":67}\n",
                 broken[i]);
        holds(text, wanted, 4, "line 2: ");
    }
    holds("[{\"type\":65},\n", (const int[]){ 65, -1 }, 2, "no end");
    holds("[{\"type\":65},\n{\"type\":6", (const int[]){ 65, -1, -1 }, 3, "no end");
    holds("{\"type\":65}\n{\"type\":64,\"source\":\"\xc4\"}\n", (const int[]){ 65, -1 }, 2,
          "line 2: is not UTF-8 (byte 0xc4)");
}

static void a_line_too_long_is_an_error_of_its_own(void **state)
{
    size_t bytes = JSON_LINE_BYTES_MAX + 100;
    char *text = malloc(bytes + 12);
    struct read_json r;

    memset(text, ' ', bytes);
    text[0] = '{';
    memcpy(text + bytes, "\n{\"type\":66}\n", 12);
    FILE *in = fmemopen(text, bytes + 12, "r");

    assert_int_equal(read_json_init(&r, &(struct input){ .file = in }), 0);
    assert_int_equal(read_json_next(&r, &form), -EINVAL);
    assert_non_null(strstr(r.error, "line 1: longer"));
    assert_int_equal(read_json_next(&r, &form), 1);
    assert_int_equal(form.event.type, 66);
    read_json_fini(&r);
    fclose(in);
    free(text);
}

#define COMPLETE "\"type\":\"trade\",\"timestamp\":1767623400000000017,\"price\":1e2"
#define UUID     "\"id\":\"0a1b2c3d-1111-2222-3333-444455556666\""

static void complete_events_go_straight_to_protobuf_wherever_they_stand(void **state)
{
    static char text[] = "{" COMPLETE ",\"id\":\"a\"}\n[{" COMPLETE ",\"id\":\"b\"}, {\n" COMPLETE
                         ",\n\"id\":\"c\",\"source\":\"own\"}]\n{" COMPLETE "}\n{" UUID
                         ",\"timestamp\":1767623400000000017,\"trade\":{\"price\":1}}";
    static const char *const source[] = { "given", "given", "own" };
    FILE *in = fmemopen(text, strlen(text), "r");
    struct read_json r;
    uint8_t event[1024];

    assert_int_equal(read_json_init(&r, &(struct input){ .file = in }), 0);
    quick_json_source_set(r.quick, "given");
    r.to = event;
    r.cap = sizeof event;
    for (unsigned i = 0; i < 3; i++) {
        assert_int_equal(read_json_next(&r, &form), 1);
        assert_int_equal(r.line_number, i == 0 ? 1 : 2);
        assert_non_null(memmem(event, r.written, source[i], strlen(source[i])));
        assert_int_equal(quick_json_event(r.quick).id[0], 'a' + i);
    }
    for (unsigned i = 0; i < 2; i++) { /* the caller has something to say about these */
        assert_int_equal(read_json_next(&r, &form), 1);
        assert_int_equal(r.written, 0);
        assert_int_equal(form.uuid, i);
    }
    assert_int_equal(read_json_next(&r, &form), 0);
    read_json_fini(&r);
    fclose(in);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(both_spellings_of_names_are_taken),
        cmocka_unit_test(decimals_become_exact_integers_and_a_scale),
        cmocka_unit_test(books_take_levels_of_one_scale),
        cmocka_unit_test(bytes_are_base64_hex_or_text),
        cmocka_unit_test(times_are_nanoseconds_or_rfc_3339),
        cmocka_unit_test(a_duplicate_is_found_among_many_names),
        cmocka_unit_test(what_is_wrong_is_named),
        cmocka_unit_test(lines_are_counted_and_reading_goes_on_behind_a_bad_one),
        cmocka_unit_test(events_come_in_lists_and_over_several_lines),
        cmocka_unit_test(complete_events_go_straight_to_protobuf_wherever_they_stand),
        cmocka_unit_test(a_broken_event_costs_no_other),
        cmocka_unit_test(a_line_too_long_is_an_error_of_its_own),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
