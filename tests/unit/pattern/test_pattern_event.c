/*
 * test_pattern_event.c - patterns on stored events: the same answers as on their JSON form,
 * mistakes that only such patterns can have, explanations, and no allocation.
 */
#include <stdarg.h>
#include <stddef.h>
#include <setjmp.h>
#include <stdint.h>
#include <cmocka.h>

#include <errno.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "cli/generate/generate.h"
#include "event/event_json.h"
#include "pattern/pattern.h"
#include "proto/event.pb.h"
#include "tests/lib/alloc_guard.h"
#include "tests/lib/sample.h"
#include "tests/lib/skip.h"

static struct text_fault fault;
static struct event_view view;

static struct pattern *compile(const char *text)
{
    struct pattern *p;

    if (pattern_compile(&p, text, strlen(text), PATTERN_OF_EVENTS, &fault) < 0)
        fail_msg("%s: %s", text, fault.sentence);
    return p;
}

static const char *own_name(unsigned type) { return type == SAMPLE_CUSTOM ? "signal" : NULL; }

/* Some take many events and some take none; together they name every kind of field. */
static const char *const patterns[] = {
    "{\"type\": [\"trade\"]}",
    "{\"type\": [\"signal\", \"orderbook\"], \"source\": [{\"prefix\": \"feed\"}]}",
    "{\"id\": [{\"wildcard\": \"*-*1*\"}], \"symbol\": [{\"anything-but\": \"AAPL\"}]}",
    "{\"timestamp\": [{\"prefix\": \"2026-03-03T14:30:00.0000\"}]}",
    "{\"price\": [{\"numeric\": [\">\", 187.5, \"<\", 188.49]}], \"size\": [{\"numeric\": [\">\", "
    "100]}]}",
    "{\"$or\": [{\"price\": [187.5]}, {\"bidPrice\": [{\"numeric\": [\"<\", 187.6]}]}]}",
    "{\"askSize\": [{\"exists\": false}], \"askPrice\": [{\"exists\": false}]}",
    "{\"bids\": {\"size\": [300], \"orders\": [2]}}",
    "{\"bids\": {\"size\": [300], \"orders\": [1]}}",
    "{\"bids.price\": [186.95], \"asks\": {\"price\": [{\"numeric\": [\">\", 187.05]}]}}",
    "{\"bids\": {\"orders\": [{\"exists\": false}]}, \"type\": [\"orderbook\"]}",
    "{\"bids\": {\"$or\": [{\"size\": [{\"exists\": false}]}, {\"orders\": [{\"exists\": "
    "false}]}]}}",
    "{\"isSnapshot\": [true]}",
    "{\"aggressor\": [{\"anything-but\": \"buy\"}], \"tradeId\": [{\"suffix\": \"7\"}]}",
    "{\"sequence\": [{\"numeric\": [\">\", 2000000]}], \"currency\": [\"USD\"]}",
    "{\"venueTimestamp\": [{\"exists\": true}], \"venue\": [\"XNAS\", \"XNYS\"]}",
    "{\"bidVenue\": [{\"equals-ignore-case\": \"arcx\"}], \"conditions\": [\"R\"]}",
    "{\"schema\": [{\"wildcard\": \"acme.*.v1\"}], \"body\": [{\"exists\": true}]}",
    "{\"bodyBase64\": [{\"prefix\": \"+\"}, {\"prefix\": \"s\"}]}",
    "{\"attributes\": {\"feed\": [\"utp-b\"], \"desk\": [{\"equals-ignore-case\": \"ZÜRICH\"}]}}",
    "{\"attributes\": {\"desk\": [{\"exists\": false}]}, \"traceparent\": [{\"exists\": false}]}",
    "{\"traceparent\": [{\"prefix\": \"00-a5\"}]}",
    "{\"node\": [3], \"region\": [1], \"session\": [\"regular\"], \"idAssigned\": [false]}",
    "{\"latencyMs\": [{\"numeric\": [\">\", 0.4, \"<\", 0.5]}], \"ingestionId\": [{\"prefix\": "
    "\"1-\"}]}",
    "{\"receiveTime\": [{\"exists\": true}], \"recordTime\": [{\"exists\": false}]}",
};

#define PATTERNS (sizeof patterns / sizeof *patterns)

/* Field 15: node 3, region 1, received some time after SAMPLE_TIME_NS, "1-9-0", regular. */
static size_t enrich(uint8_t *at, uint64_t received_ns)
{
    static const uint8_t head[] = { 0x7a, 22, 0x0a, 5, '1', '-', '9', '-', '0', 0x11 };
    static const uint8_t tail[] = { 0x18, 3, 0x20, 1, 0x28, 3 };

    memcpy(at, head, sizeof head);
    memcpy(at + sizeof head, &received_ns, 8);
    memcpy(at + sizeof head + 8, tail, sizeof tail);
    return sizeof head + 8 + sizeof tail;
}

static void same_answers(struct pattern *const *p, const uint8_t *event, size_t bytes,
                         unsigned *matched)
{
    static char json[EVENT_JSON_BYTES_MAX];
    uint8_t enrichment[64];
    size_t enrichment_bytes = enrich(enrichment, SAMPLE_TIME_NS + 412000);
    ssize_t n;

    assert_int_equal(event_view_init(&view, event, bytes, enrichment, enrichment_bytes, own_name),
                     0);
    n = event_json_put(json, sizeof json, &view);
    assert_true(n > 0);
    for (size_t i = 0; i < PATTERNS; i++) {
        int direct, by_json = pattern_match_json(p[i], json, (size_t)n, &fault);

        assert_int_equal(
            event_view_init(&view, event, bytes, enrichment, enrichment_bytes, own_name), 0);
        direct = pattern_match_event(p[i], &view);
        if (direct != by_json)
            fail_msg("%s: %d, and as JSON %d: %.*s", patterns[i], direct, by_json, (int)n, json);
        matched[i] += direct == 1;
    }
}

static void events_match_as_their_json_does(void **state)
{
    static uint8_t event[SAMPLE_BYTES_MAX], made[GENERATE_EVENT_BYTES_MAX];
    static const unsigned types[] = { 1, 2, 3, SAMPLE_CUSTOM };
    struct pattern *p[PATTERNS];
    unsigned matched[PATTERNS] = { 0 };
    struct generate_options o;
    struct generate *g;

    for (size_t i = 0; i < PATTERNS; i++)
        p[i] = compile(patterns[i]);
    for (uint64_t n = 0; n < 1200; n++) {
        const struct sample s = { .type = types[n % 4], .n = n, .attributes = n % 3 == 0 };

        same_answers(p, event, sample_event(event, sizeof event, &s), matched);
    }
    generate_options_init(&o);
    generate_parse_mix(&o, "trade,quote,book,custom");
    assert_int_equal(generate_open(&g, &o), 0);
    for (uint64_t n = 0; n < 400; n++)
        same_answers(p, made, (size_t)generate_event(g, n, made), matched);
    generate_close(g);
    for (size_t i = 0; i < PATTERNS; i++) {
        if (matched[i] == 0)
            fail_msg("%s never matches: it shows nothing", patterns[i]);
        pattern_free(p[i]);
    }
}

struct allocating {
    struct pattern *p[PATTERNS];
    uint8_t event[4096];
    size_t bytes;
};

static void *match_all(void *arg)
{
    struct allocating *a = arg;

    for (size_t i = 0; i < PATTERNS; i++) {
        event_view_init(&view, a->event, a->bytes, NULL, 0, NULL);
        pattern_match_event(a->p[i], &view);
    }
    return NULL;
}

static void *compile_one(void *arg)
{
    (void)arg;
    pattern_free(compile(patterns[0]));
    return NULL;
}

/* On a thread of its own: the one that arms the guard does not count. */
static uint64_t allocations_of(void *(*run)(void *arg), void *arg)
{
    pthread_t thread;

    alloc_guard_arm();
    assert_int_equal(pthread_create(&thread, NULL, run, arg), 0);
    pthread_join(thread, NULL);
    return alloc_guard_disarm();
}

static void a_match_allocates_nothing(void **state)
{
    const struct sample s = { .type = sluice_v1_EventType_ORDERBOOK, .n = 9, .attributes = true };
    static struct allocating a;

    if (!alloc_guard_works())
        SKIP("the sanitizer brings an allocator of its own");
    a.bytes = sample_event(a.event, sizeof a.event, &s);
    for (size_t i = 0; i < PATTERNS; i++)
        a.p[i] = compile(patterns[i]);
    assert_int_equal(allocations_of(match_all, &a), 0);
    assert_true(allocations_of(compile_one, NULL) > 0); /* it does count */
    for (size_t i = 0; i < PATTERNS; i++)
        pattern_free(a.p[i]);
}

/* --- threads ---------------------------------------------------------------------------------- */

static void *match_often(void *arg)
{
    struct event_view *v = malloc(sizeof *v);
    uint8_t event[4096];
    uintptr_t matched = 0;

    for (uint64_t n = 0; n < 4000; n++) {
        const struct sample s = { .type = 1 + n % 3, .n = n };
        size_t bytes = sample_event(event, sizeof event, &s);

        if (event_view_init(v, event, bytes, NULL, 0, NULL) == 0)
            matched += pattern_match_event(arg, v) == 1;
    }
    free(v);
    return (void *)matched;
}

static void threads_share_a_pattern(void **state)
{
    struct pattern *p = compile("{\"symbol\": [{\"wildcard\": \"*A*\"}], \"$or\": [{\"price\": "
                                "[{\"numeric\": [\">\", 188]}]}, {\"type\": [\"quote\"]}]}");
    pthread_t thread[4];
    void *first = match_often(p), *matched;

    for (size_t i = 0; i < 4; i++)
        assert_int_equal(pthread_create(&thread[i], NULL, match_often, p), 0);
    for (size_t i = 0; i < 4; i++) {
        assert_int_equal(pthread_join(thread[i], &matched), 0);
        assert_ptr_equal(matched, first);
    }
    assert_true((uintptr_t)first > 100);
    pattern_free(p);
}

/* --- mistakes --------------------------------------------------------------------------------- */

static void fields_and_conditions_that_no_event_has_are_refused(void **state)
{
    static const struct {
        const char *pattern, *words;
    } cases[] = {
        { "{\"prise\": [1]}", "prise: events have no such field; the nearest one is \"price\"" },
        { "{\"bid_price\": [1]}", "the nearest one is \"bidPrice\"" },
        { "{\"time\": [\"a\"]}", "the nearest one is \"timestamp\"" },
        { "{\"trade\": {\"price\": [1]}}", "trade: events have these fields at the top" },
        { "{\"trade.price\": [1]}", "trade: events have these fields at the top" },
        { "{\"price\": {\"value\": [1]}}", "price: this is a value, and has no fields" },
        { "{\"price\": [\"187.5\"]}",
          "price: this is a number, and a condition is for text; write numbers" },
        { "{\"price\": [{\"anything-but\": \"1\"}]}", "price: this is a number" },
        { "{\"symbol\": [{\"numeric\": [\">\", 1]}]}", "symbol: this is a text" },
        { "{\"isSnapshot\": [\"true\"]}", "isSnapshot: this is true or false" },
        { "{\"venue\": [null]}", "venue: this is never null; {\"exists\": false}" },
        { "{\"type\": [\"TRADE\"]}", "types are written in small letters" },
        { "{\"session\": [\"open\", \"shut\"]}",
          "the possible values are closed, pre_market, regular" },
        { "{\"aggressor\": [{\"anything-but\": [\"buy\", \"sell\"]}]}",
          "the possible values are buy, sell" },
        { "{\"timestamp\": [\"2026-12-24T14:30:00Z\"]}", "times have nine decimals" },
        { "{\"bids\": [{\"exists\": true}]}", "bids: this is a list of levels" },
        { "{\"bids\": {\"qty\": [1]}}", "bids.qty: a level has only price, size and orders" },
        { "{\"bids\": {\"size\": [\"1\"]}}", "bids.size: this is a number" },
        { "{\"bids\": {\"size\": {\"a\": [1]}}}", "bids.size: this is a value, and has no fields" },
        { "{\"attributes\": [\"a\"]}", "attributes: this is an object" },
        { "{\"attributes\": {\"a\": [1]}}", "attributes.a: this is a text" },
        { "{\"$or\": [{\"symbol\": [\"A\"]}, {\"simbol\": [\"A\"]}]}",
          "the nearest one is \"symbol\"" },
    };
    struct pattern *p;

    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        const char *text = cases[i].pattern;

        if (pattern_compile(&p, text, strlen(text), PATTERN_OF_EVENTS, &fault) != -EINVAL ||
            strstr(fault.sentence, cases[i].words) == NULL)
            fail_msg("%s: %s", text, fault.sentence);
        assert_int_equal(pattern_compile(&p, text, strlen(text), PATTERN_OF_ANY, &fault), 0);
        pattern_free(p);
    }
}

/* --- explanations ----------------------------------------------------------------------------- */

static void an_explanation_names_each_condition_and_its_value(void **state)
{
    static const char pattern[] =
        "{\"type\": [\"orderbook\"], \"venue\": [\"XNAS\"], \"price\": [{\"numeric\": [\">\", 1]}],"
        " \"bids\": {\"size\": [300], \"orders\": [{\"numeric\": [\">=\", 4, \"<\", 9]}]},"
        " \"$or\": [{\"symbol\": [{\"prefix\": {\"equals-ignore-case\": \"x\"}}]},"
        "           {\"currency\": [{\"anything-but\": [\"USD\", \"EUR\"]}]}]}";
    const struct sample s = { .type = sluice_v1_EventType_ORDERBOOK, .n = 3 };
    struct pattern *p = compile(pattern);
    uint8_t event[4096];
    char json[8192];
    ssize_t json_bytes;
    size_t text_bytes;
    char *text;
    FILE *out = open_memstream(&text, &text_bytes);

    event_view_init(&view, event, sample_event(event, sizeof event, &s), NULL, 0, NULL);
    json_bytes = event_json_put(json, sizeof json, &view);
    assert_true(json_bytes > 0);
    assert_int_equal(pattern_explain_json(p, json, (size_t)json_bytes, out, &fault), 0);
    fclose(out);
    assert_string_equal(
        text, "yes  type is \"orderbook\".\n"
              "no   venue is \"XNYS\"; wanted is \"XNAS\".\n"
              "no   price is absent; wanted is a number above 1.\n"
              "yes  bids[2].size is 300.\n"
              "no   bids[2].orders is 2; wanted is a number at least 4 and below 9.\n"
              "no   $or: no alternative holds:\n"
              "no     symbol is \"AMZN\"; wanted is a text that begins with \"x\" in any letter "
              "case.\n"
              "       or\n"
              "no     currency is \"USD\"; wanted is anything but \"USD\" or \"EUR\".\n");
    free(text);
    pattern_free(p);
}

/* Of a list of objects, that one is explained which makes the difference. */
static void an_explanation_of_a_list_shows_the_object_that_counts(void **state)
{
    static const struct {
        const char *pattern, *event, *text;
    } cases[] = {
        { "{\"a\": {\"b\": [1], \"c\": [2]}}", "{\"a\": [0, {\"b\": 3}, {\"b\": 1, \"c\": 3}]}",
          "yes  a[2].b is 1.\nno   a[2].c is 3; wanted is 2.\n" },
        { "{\"a\": {\"b\": [{\"exists\": false}]}}", "{\"a\": [{\"c\": 1}, {\"b\": [1, {}]}]}",
          "no   a[1].b is [1, an object]; wanted is no value.\n" },
        { "{\"a\": {\"b\": [{\"exists\": false}, 1]}}", "{\"a\": []}",
          "yes  a is a list that satisfies all conditions.\n" },
        { "{\"a\": {\"b\": [1]}}", "{\"a\": [[{\"b\": 2}]]}",
          "no   a is a list in which no object satisfies all conditions.\n" },
    };

    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        size_t text_bytes;
        char *text;
        FILE *out = open_memstream(&text, &text_bytes);
        struct pattern *p;

        assert_int_equal(
            pattern_compile(&p, cases[i].pattern, strlen(cases[i].pattern), PATTERN_OF_ANY, &fault),
            0);
        assert_int_equal(
            pattern_explain_json(p, cases[i].event, strlen(cases[i].event), out, &fault),
            cases[i].text[0] == 'y' && strstr(cases[i].text, "\nno") == NULL);
        fclose(out);
        assert_string_equal(text, cases[i].text);
        free(text);
        pattern_free(p);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(events_match_as_their_json_does),
        cmocka_unit_test(a_match_allocates_nothing),
        cmocka_unit_test(threads_share_a_pattern),
        cmocka_unit_test(fields_and_conditions_that_no_event_has_are_refused),
        cmocka_unit_test(an_explanation_names_each_condition_and_its_value),
        cmocka_unit_test(an_explanation_of_a_list_shows_the_object_that_counts),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
