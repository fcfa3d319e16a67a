/*
 * test_mapping.c - what mappings make of objects, and how their mistakes are reported.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>
#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "event/event_json.h"
#include "import/mapping/mapper.h"
#include "import/mapping/mapping_set.h"
#include "store/rules/formats.h"

#define TRADE(fields)          "fields: {type: {value: trade}, " fields "}"
#define BOOK(fields)           "fields: {type: {value: orderbook}, " fields "}"
#define ROUNDING(type, fields) "{precision: round, fields: {type: {value: " type "}, " fields "}}"
#define TIME(keys)             TRADE("price: {value: 1}, timestamp: {from: t, " keys "}")

struct example {
    const char *mapping, *object;
    const char *wanted; /* a part of the event's JSON, or of the sentence */
};

static void examples_check(const struct example *e, size_t n, bool are_taken)
{
    static const struct mapping_context context = { .source = "s", .now_ns = 1800000000000000000 };
    static char text[EVENT_JSON_BYTES_MAX];
    static struct event_view view;
    struct mapper *x;

    assert_int_equal(mapper_open(&x), 0);
    for (; n > 0; n--, e++) {
        struct mapping_fault fault = { 0 };
        struct mapping *m;
        uint8_t event[2048];
        ssize_t bytes;

        if (mapping_compile(&m, "m", e->mapping, strlen(e->mapping), text) < 0)
            fail_msg("%s", text);
        bytes = mapper_event(x, m, &context, e->object, strlen(e->object), NULL, event,
                             sizeof event, &fault);
        if (bytes > 0) {
            assert_int_equal(event_view_init(&view, event, (size_t)bytes, NULL, 0, NULL), 0);
            text[event_json_put(text, sizeof text - 1, &view)] = '\0';
        }
        if ((bytes > 0) != are_taken || !strstr(bytes > 0 ? text : fault.sentence, e->wanted))
            fail_msg("%s on %s: %s", e->mapping, e->object, bytes > 0 ? text : fault.sentence);
        mapping_free(m);
    }
    mapper_close(x);
}

static void values_become_fields(void **state)
{
    static const struct example examples[] = {
        { TRADE("price: p"), "{\"p\":90071992547409.9301}", "\"price\":90071992547409.9301," },
        { TRADE("price: p"), "{\"p\":\"-1.5e-3\"}", "\"price\":-0.0015," },
        { TRADE("price: [a, b, c]"), "{\"a\":null,\"b\":\"\",\"c\":2}", "\"price\":2," },
        { TRADE("price: \"a['x.y'][1].p\""), "{\"a\":{\"x.y\":[0,{\"p\":3}]}}", "\"price\":3," },
        { TRADE("price: {from: p, unit: 1e-9}"), "{\"p\":31550000000}", "\"price\":31.55," },
        { TRADE("price: {from: p, unit: 1000}"), "{\"p\":1.5}", "\"price\":1500," },
        { TRADE("price: {from: p, round: 2}"), "{\"p\":0.125}", "\"price\":0.12," },
        { TRADE("price: p, id: {join: [a, b], separator: '-'}"), "{\"p\":1,\"a\":\"x\",\"b\":2}",
          "\"id\":\"x-2\"" },
        /* Stored events have such ids, so this one must never change. */
        { TRADE("price: p, id: {digest: [a, p]}"), "{\"p\":1,\"a\":\"x\"}",
          "\"id\":\"e93da4f9fd63c6b8c32aaa88edc8a8cb\"" },
        { ROUNDING("trade", "price: p, size: s"),
          "{\"p\":0.00012345678901234567,\"s\":0.0016171378883047102}",
          "\"price\":0.000123456789012346,\"size\":0.00161713788830471" },
        { ROUNDING("trade", "price: p"), "{\"p\":\"12345.67890123456789012345\"}",
          "\"price\":12345.67890123456789," },
        { ROUNDING("quote", "bid_price: b, ask_price: a"),
          "{\"b\":0.30000000000000004,\"a\":100.5}", "\"bidPrice\":0.3," },
        { ROUNDING("orderbook", "bids: b"),
          "{\"b\":[[100.10000000000001,0.12345678901234565],[99,1000]]}",
          "{\"price\":100.10000000000001,\"size\":0.123456789012346}" },
        { TRADE("price: p, size: {from: s, default: 0}"), "{\"p\":1}", "\"size\":0" },
        { "fields: {type: {value: quote}, bid_price: b, ask_price: a, ask_size: s}", "{\"b\":1}",
          "\"bidPrice\":1," },
        /* A name that the table does not list must not pass for the built-in type. */
        { "{invalid: store, rest: whole, fields: {type: {from: t, values: {T: trade}}}}",
          "{\"t\":\"Quote\"}", "\"extra\":{\"t\":\"Quote\"}" },
        { TRADE("price: p, attributes.k: a"), "{\"p\":1,\"a\":true}", "{\"k\":\"true\"}" },
        { TRADE("price: p, venue: {from: v, optional: true}"),
          "{\"p\":1,\"v\":\"a name that is too long for a venue\"}",
          "\"extra\":{\"v\":\"a name that is too long for a venue\"}" },
        { TRADE("price: a.p"), "{\"a\":{\"p\":1}, \"b\" : [ 1.0 ]}",
          "\"extra\":{\"a\":{\"p\":1},\"b\":[1.0]}" },
        { "within: [d, $]\n" TRADE("price: p, size: q"), "{\"p\":1,\"q\":5,\"d\":{\"p\":2}}",
          "\"price\":2,\"size\":5" },
        { TIME("unit: s"), "{\"t\":1797847200.25}", "2026-12-21T10:00:00.250000000Z" },
        { TIME("unit: auto"), "{\"t\":\"1797847200000001\"}", "2026-12-21T10:00:00.000001000Z" },
        { TIME("zone: '+02:00', date_order: dmy"), "{\"t\":\"01/02/2026 9:30\"}",
          "02-01T07:30:00" },
        { TIME("default: arrival"), "{}", "2027-01-15T08:00:00" },
        { "fields: {type: {value: quote}, bid_price: b, ask_price: a, ask_size: s}",
          "{\"b\":2,\"a\":9223372036854775807,\"s\":0}", "\"bidPrice\":2," },
        { BOOK("bids: {from: b, price: '[1]', size: '[0]', orders: '[2]'}"), "{\"b\":[[5,1.5,7]]}",
          "{\"price\":1.5,\"size\":5,\"orders\":7}" },
    };

    examples_check(examples, sizeof examples / sizeof *examples, true);
}

static void values_that_do_not_fit_are_refused_by_name(void **state)
{
    static const struct example examples[] = {
        { ROUNDING("trade", "price: p"), "{\"p\":1e-30}", "would be rounded to 0" },
        { ROUNDING("trade", "price: p"), "{\"p\":1e30}", "is not a number of at most" },
        { ROUNDING("quote", "bid_price: b, ask_price: a"), "{\"b\":1e-18,\"a\":1000}",
          "too large for the decimals" },
        { TRADE("price: p, size: qty"), "{\"p\":1,\"quantity\":5}", "qty: is missing" },
        { "fields: {type: {value: quote}, bid_price: b, bid_size: s}", "{\"b\":1}",
          "s: is missing" },
        { TRADE("price: a.p"), "{\"a\":{}}", "a.p: is missing" },
        { TRADE("price: [p, q]"), "{\"p\":\"1,5\",\"q\":1}", "p: \"1,5\" is not a number" },
        { TRADE("price: p"), "{\"p\":[1]}", "p: is a list" },
        { TRADE("price: p"), "{\"p\":0.1234567890123456789}",
          "p: \"0.1234567890123456789\" is not" },
        { TRADE("price: p"), "{\"p\":9223372036.854775807}", "stands for no number" },
        { TRADE("price: {from: p, unit: 1e9}"), "{\"p\":10000000000}", "is too large" },
        { TRADE("price: {from: p, round: 1}"), "{\"p\":0.01}", "rounded to 0" },
        { TRADE("price: p, size: q"), "{\"p\":1,\"q\":-1}", "q: \"-1\" is negative" },
        { TRADE("price: p, venue: v"), "{\"p\":1,\"v\":\"a name that is too long for a venue\"}",
          "v: has 35 bytes" },
        { TRADE("price: p, symbol: s"), "{\"p\":1,\"s\":\"a\\u0000b\"}", "s: \"a\" goes on" },
        { TRADE("price: p, aggressor: {from: s, values: {B: buy}}"), "{\"p\":1,\"s\":\"b\"}",
          "s: \"b\" is not among" },
        { TRADE("price: p, id: {join: [p, b]}"), "{\"p\":1}", "b: is missing" },
        { "rest: refuse\n" TRADE("price: p"), "{\"p\":1,\"x\":2}", "x: is a member" },
        { "fields: {type: t}", "{\"t\":\"ping\"}", "t: \"ping\" is not a type" },
        { TIME("zone: UTC"), "{\"t\":1797847200}", "gives no unit" },
        { TIME("unit: ms"), "{\"t\":1797847200}", "is no time between" },
        { TIME("unit: s"), "{\"t\":\"2026-12-21 10:00:00\"}", "is not a time" },
        { TIME("zone: America/New_York"), "{\"t\":\"2026-11-01 01:30:00\"}", "twice or never" },
        { "fields: {type: {value: quote}, bid_price: b, ask_size: s}", "{\"b\":1,\"s\":1}",
          "a size for its ask" },
        { BOOK("bids: b"), "{\"b\":[[2,1],[1]]}", "b: level 2: [1]: is missing" },
        { BOOK("bids: b"), "{\"b\":[[1000000,1],[1e-18,1]]}", "too large for the decimals" },
        { BOOK("asks: a, is_snapshot: {value: true}"), "{\"a\":[[2,1],[1,1]]}", "asks: level 2" },
        { "input: dynamodb\n" TRADE("price: p"), "{\"p\":{\"N\":\"1,\\\"q\\\":2\"}}",
          "p: is not of" },
        { "input: dynamodb\n" TRADE("price: p"), "{\"p\":1}", "p: is not a value of DynamoDB" },
    };

    examples_check(examples, sizeof examples / sizeof *examples, false);
}

static void mistakes_have_a_place_and_the_nearest_name(void **state)
{
    static const char *const mistakes[][2] = {
        { "feilds: {}", "m:1:1: there is no key \"feilds\"; the nearest one is \"fields\"" },
        { "fields:\n  type: t\n  bidPrice: b",
          "m:3:3: there is no field \"bidPrice\"; the nearest one is \"bid_price\"" },
        { "fields:\n  type: {form: t}",
          "m:2:10: there is no key \"form\"; the nearest one is \"from\"" },
        { "rest: hole", "m:1:7: rest cannot be \"hole\"; the nearest word is \"whole\"" },
        { "fields:\n  type: a..b", "m:2:9: \"a..b\" is not a path" },
        { "fields: {price: p}", "m:1:9: fields needs at least the type" },
        { TRADE("symbol: {from: s, unit: ms}"), "m:1:50: the field symbol does not take unit" },
        { TRADE("price: {from: p, unit: 0.5}"), "m:1:55: unit has to be a power of ten" },
        { TRADE("price: {from: p, value: 1}"), "m:1:49: value is a constant" },
        { TRADE("aggressor: {from: s, values: {B: bye}}"),
          "m:1:65: aggressor: \"bye\" is neither" },
        { TRADE("timestamp: {from: t, zone: Mars/Base}"), "m:1:59: " },
        { "invalid: store\nfields: {type: t}", "m:1:10: invalid: store needs rest: whole" },
    };
    char error[MAPPING_ERROR_BYTES];
    struct mapping *m;

    for (size_t i = 0; i < sizeof mistakes / sizeof *mistakes; i++) {
        assert_int_equal(mapping_compile(&m, "m", mistakes[i][0], strlen(mistakes[i][0]), error),
                         -EINVAL);
        if (strncmp(error, mistakes[i][1], strlen(mistakes[i][1])) != 0)
            fail_msg("%s: %s", mistakes[i][0], error);
    }
}

static bool change(struct cluster_rules *t, bool sets, const char *name, size_t bytes)
{
    static sluice_v1_RuleChange c;

    c.kind = sets ? sluice_v1_RuleChange_Kind_FORMAT_SET : sluice_v1_RuleChange_Kind_FORMAT_DELETE;
    strcpy(c.name, name);
    memset(c.definition, name[0], bytes);
    c.definition[bytes] = '\0';
    return formats_apply(t, &c);
}

static void a_cluster_keeps_its_formats_in_order_and_within_limits(void **state)
{
    static struct cluster_rules t;
    char name[16];
    unsigned n;

    assert_true(change(&t, true, "c", 1) && change(&t, true, "a", 3) && change(&t, true, "b", 1));
    assert_true(change(&t, true, "a", 2) && change(&t, false, "b", 0));
    assert_int_equal(t.formats_bytes, sizeof "a\0aa\0c\0c");
    assert_memory_equal(t.formats, "a\0aa\0c\0c", t.formats_bytes);
    for (n = 2; snprintf(name, sizeof name, "f%u", n) > 0 && change(&t, true, name, 1); n++)
        continue;
    assert_int_equal(n, FORMATS_MAX);
    for (n = 2; snprintf(name, sizeof name, "f%u", n) > 0 && change(&t, true, name, 15000); n++)
        continue;
    assert_int_equal(n - 2, CLUSTER_FORMATS_BYTES / 15000);
    assert_string_equal(mapping_list_find(t.formats, t.formats_bytes, name), "f");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(values_become_fields),
        cmocka_unit_test(values_that_do_not_fit_are_refused_by_name),
        cmocka_unit_test(mistakes_have_a_place_and_the_nearest_name),
        cmocka_unit_test(a_cluster_keeps_its_formats_in_order_and_within_limits),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
