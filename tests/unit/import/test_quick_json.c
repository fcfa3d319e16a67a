/*
 * test_quick_json.c - valid events in JSON are read in one pass, to the same bytes as by the other
 * reader; everything else is left to that one.
 */
#include <stdarg.h>
#include <stddef.h>
#include <setjmp.h>
#include <stdint.h>
#include <cmocka.h>

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "base/json/json_text.h"
#include "base/text.h"
#include "base/utf8.h"
#include "import/json/quick_json.h"
#include "import/json/json_event.h"

static struct quick_json *quick;
static struct form form;
static uint8_t to[65536], other[65536];

static int open_quick(void **state) { return quick_json_open(&quick); }

static int close_quick(void **state)
{
    quick_json_close(quick);
    return 0;
}

static int type_of(void *arg, const char *name)
{
    return strcmp(name, "imbalance") == 0 ? 64 : -ENOENT;
}

/* Reads an exact copy, so that a sanitizer sees every read behind the end. */
static size_t read_quick(const char *text, size_t cap, size_t *end)
{
    size_t bytes = strlen(text), n;
    char *copy = malloc(bytes);

    memcpy(copy, text, bytes);
    n = quick_json_read(quick, &form, copy, bytes, "made", 4, to, cap, end);
    free(copy);
    return n;
}

static void assert_taken(const char *text)
{
    size_t end, n = read_quick(text, sizeof to, &end);

    if (n == 0)
        fail_msg("not taken: %s", text);
    assert_int_equal(end, strlen(text));
    if (json_event_read(&form, text, end) < 0)
        fail_msg("%s: %s", text, form.error);
    if (form.event.id.size == 0) {
        memcpy(form.event.id.bytes, "made", 4);
        form.event.id.size = 4;
    }
    assert_int_equal(form_encode(&form, other, sizeof other), n);
    assert_memory_equal(to, other, n);
}

static void usual_events_are_taken(void **state)
{
    static const char *const usual[] = {
        "{\"type\":\"trade\",\"source\":\"f\",\"id\":\"T-1\",\"timestamp\":1797966861959975812,"
        "\"symbol\":\"AAPL\",\"price\":187.50,\"size\":100}",
        "{ \"type\" : \"TRADE\" ,\n\"price\" : -0.5, \"size\":\"12.25\",\"aggressor\":\"Sell\" }",
        "{\"type\":\"TRADE\",\"id\":\"aWQx\",\"timestampNs\":\"1767623400000000000\",\"trade\":{"
        "\"price\":\"1875000\",\"priceScale\":4,\"size\":\"100\",\"venue\":\"XNAS\"}}",
        "{\"trade\":{\"price\":1,\"price_scale\":2,\"trade_id\":\"x\"},\"type\":1}",
        "{\"quote\":{\"bidPrice\":1.5,\"askPrice\":2,\"bidSize\":3}}",
        "{\"type\":\"quote\",\"bidPrice\":187.49,\"bidSize\":300,\"askPrice\":187.5,"
        "\"timestamp\":\"2026-12-24T14:30:00.000000001Z\",\"venueTimestamp\":1797966861959975812}",
        "{\"type\":\"orderbook\",\"bids\":[{\"price\":1.5,\"size\":10,\"orders\":4},{\"price\":1}],"
        "\"asks\":[],\"isSnapshot\":false,\"attributes\":{\"a\":\"b\",\"c\":\"\"}}",
        "{\"type\":\"imbalance\",\"schema\":\"acme\",\"body\":\"z\xc3\xbcrich\"}",
        "{\"type\":64,\"body\":\"\",\"id\":\"0a1b2c3d-1111-2222-3333-444455556666\","
        "\"traceparent\":\"00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01\"}",
        "{\"type\":\"trade\",\"price\":21474.83}",
        "{\"type\":\"trade\",\"id\":null,\"price\":1,\"venue\":null,\"attributes\":null}",
        "{\"type\":null,\"trade\":{\"price\":1.5,\"priceScale\":null}}",
        "{\"type\":\"trade\",\"price\":1,\"attributes\":{\"\\u0001a\":\"\\u0001b\",\"c\":\"d\"}}",
        "{\"type\":\"trade\",\"price\":1,\"symbol\":\"BTC\\/USD\",\"id\":\"\\u0041-1\","
        "\"attributes\":{\"z\\u00fcrich\":\"\\\"\\\\\\b\\f\\n\\r\\t\\u20ac\\uD83D\\ude00\xc3\xbc\"}"
        "}",
        "{\"type\":\"trade\",\"price\":123456789012345678,\"size\":0.000000001}",
        "{\"type\":\"quote\",\"trade\":{\"price\":1}}",
        "{\"type\":\"trade\",\"price\":1e5}",
        "{\"type\":\"trade\",\"price\":1.}",
        "{\"type\":\"trade\",\"price\":1,\"ingestionId\":\"1-2-3\"}",
        "{\"type\":\"trade\",\"price\":1,\"id\":\"hex:00\"}",
        "{\"type\":\"trade\",\"price\":1,\"id\":5}",
        "{\"type\":\"quote\",\"bidPrice\":1}",
        "{\"type\":64,\"id\":\"AAPL\"}",
    };

    (void)state;
    form.type_of = type_of;
    for (size_t i = 0; i < sizeof usual / sizeof usual[0]; i++)
        assert_taken(usual[i]);
}

/* The fields are those of event.proto, so one without a row in event_details.h fails here. */
static void each_field_is_taken_by_each_of_its_names(void **state)
{
    static const char *const values[] = {
        [FORM_SINT64] = "7",      [FORM_UINT64] = "7",       [FORM_FIXED64] = "1797966861959975812",
        [FORM_STRING] = "\"x\"",  [FORM_BYTES] = "\"eA==\"", [FORM_BOOL] = "true",
        [FORM_UENUM] = "\"BUY\"", [FORM_UINT32] = "2",       [FORM_MESSAGE] = "[{\"price\":1}]",
    };
    static const struct {
        const char *type;
        const struct form_message *m;
        const char *needs[5];
    } details[] = {
        { "trade", &form_trade, { "price" } },
        { "quote", &form_quote, { "bid_price", "ask_price" } },
        { "orderbook", &form_orderbook, { NULL } },
        { "bar", &form_bar, { "open", "high", "low", "close", "length_ns" } },
        { "64", &form_custom, { NULL } },
    };

    for (size_t i = 0; i < sizeof details / sizeof *details; i++) {
        const struct form_message *m = details[i].m;

        for (const struct form_field *f = m->field; f < m->field + m->fields; f++) {
            char camel[FORM_NAME_BYTES_MAX], needs[128] = "", text[256];
            const char *const names[] = { f->name, camel };

            for (size_t n = 0; n < 5 && details[i].needs[n] != NULL; n++) {
                if (strcmp(details[i].needs[n], f->name) != 0)
                    sprintf(needs + strlen(needs), "\"%s\":7,", details[i].needs[n]);
            }
            form_camel(camel, f->name);
            for (size_t n = 0; n < 2; n++) {
                snprintf(text, sizeof text, "{\"type\":\"%s\",\"%s\":{%s\"%s\":%s}}",
                         details[i].type, m->name, needs, names[n], values[f->kind]);
                assert_taken(text);
            }
            if (f->kind == FORM_UINT32) /* the flat form has no scales */
                continue;
            if (f->kind == FORM_FIXED64)
                camel[strlen(camel) - strlen("Ns")] = '\0';
            for (size_t n = 0; n < 2; n++) {
                snprintf(text, sizeof text, "{\"type\":\"%s\",%s\"%s\":%s}", details[i].type, needs,
                         names[n], values[f->kind]);
                assert_taken(text);
            }
        }
    }
}

static void times_in_other_units_are_taken(void **state)
{
    static const struct {
        enum form_time_unit unit;
        const char *number;
    } same[] = {
        { FORM_TIME_US, "1797966861959000" },
        { FORM_TIME_MS, "\"1797966861959\"" },
        { FORM_TIME_S, "1797966861.959" },
        { FORM_TIME_S, "1797966861.959000" },
    };
    char text[128];
    size_t end;

    (void)state;
    for (size_t i = 0; i < sizeof same / sizeof same[0]; i++) {
        form.time_unit = same[i].unit;
        snprintf(text, sizeof text, "{\"trade\":{\"price\":1},\"timestamp\":%s}", same[i].number);
        assert_taken(text);
        assert_int_equal(form.event.timestamp_ns, 1797966861959000000u);
    }
    assert_int_equal(
        read_quick("{\"trade\":{\"price\":1},\"timestamp\":1797966861959}", sizeof to, &end), 0);
    form.time_unit = FORM_TIME_NS;
}

static void numbers_beside_a_scale_are_what_the_user_says(void **state)
{
    const char *text = "{\"trade\":{\"price\":187,\"priceScale\":2}}";

    (void)state;
    form.numbers = FORM_NUMBERS_VALUE;
    assert_taken(text);
    assert_int_equal(form.event.detail.trade.price, 18700);
    assert_taken("{\"trade\":{\"price\":187.125,\"priceScale\":2}}");
    assert_int_equal(form.event.detail.trade.price_scale, 3);
    form.numbers = FORM_NUMBERS_SCALED;
    assert_taken(text);
    assert_int_equal(form.event.detail.trade.price, 187);
    form.numbers = FORM_NUMBERS_UNSAID;
}

/* --- events of random parts ----------------------------------------------------------------- */

#define PICK(...)                                                                                  \
    ((const char *const[]){                                                                        \
        __VA_ARGS__ })[(size_t)random() %                                                          \
                       (sizeof((const char *[]){ __VA_ARGS__ }) / sizeof(char *))]

static bool one_in(long n) { return random() % n == 0; }

static const char *any_value(void)
{
    return PICK("null", "true", "\"\"", "0", "-1", "1-", "NaN", "{}", "[]", "\"x\"", "\"\xff\"",
                "1e400", "12345678901234567890123456789012345");
}

static const char *any_decimal(void)
{
    if (!one_in(8))
        return PICK("187", "187.50", "\"0.25\"", "1e2", "1.875E+2", "25e-3", "0", "0e9", "100.0");
    return PICK("-0.0", "-3", "0e-19", "1e18", "1e19", "1e-18", "10e-19", "1.", "\".5\"", "\"+1\"",
                "007", "NaN", "\"\"", "\"null\"", "2147483647", "21474.83647", "9.22337E+18",
                "310000000000.00000000", "0.00041299999999999996", "1234567890123456789", "1e0002",
                "123456789012345678e1", "\"\\u0031\"", "0.125", "-Infinity");
}

static const char *any_time(void)
{
    return PICK("1797966861959975812", "\"1797966861959975812\"", "1797966861959", "0", "NaN",
                "1797966861.5", "\"2026-12-24T14:30:00.5+01:00\"", "\"1970-01-02T00:00:00Z\"",
                "9223372036854775807", "\"2262-04-11T23:47:16Z\"");
}

static const char *any_bytes(void)
{
    return PICK("\"T-1\"", "\"aWQx\"", "\"urn:a:1\"", "\"hex:0a1b\"", "\"text:\"",
                "\"base64:aWQx\"", "\"0a1b2c3d-1111-2222-3333-444455556666\"", "17",
                "\"z\\u00fc\xc3\xbc\"", "\"aWQy\"");
}

/* Appends a member with a comma after it, once in so many times. */
static void member_add(char *text, long rarity, const char *name, const char *value)
{
    if (one_in(rarity))
        sprintf(text + strlen(text), one_in(4) ? " \"%s\" :\n%s\t," : "\"%s\":%s,", name,
                one_in(60) ? any_value() : value);
}

static char *entries_close(char *text, const char *bracket)
{
    const size_t n = strlen(text);

    strcpy(text + n - (text[n - 1] == ','), bracket);
    return text;
}

static void levels_add(char *text, const char *name)
{
    char list[1024] = "[";

    for (long n = random() % 3; n > 0; n--) {
        strcat(list, "{");
        member_add(list, one_in(10) ? 2 : 1, "price", any_decimal());
        member_add(list, 1, "size", any_decimal());
        member_add(list, 3, "orders", PICK("3", "2.0", "\"4\"", "null", "4294967296"));
        entries_close(list, "},");
    }
    member_add(text, 1, name, entries_close(list, "]"));
}

static void detail_add(char *text, long detail, bool flat)
{
    if (detail == 0) {
        member_add(text, 1, "price", any_decimal());
        member_add(text, 2, "size", any_decimal());
        member_add(text, 3, "aggressor", PICK("\"buy\"", "\"Sell\"", "2", "\"SIDE_UNSPECIFIED\""));
        member_add(text, 3, PICK("tradeId", "trade_id"), PICK("\"x\"", "5001"));
    } else if (detail == 1) {
        member_add(text, one_in(2) ? 2 : 1, "bidPrice", any_decimal());
        member_add(text, 2, "bid_size", any_decimal());
        member_add(text, one_in(2) ? 2 : 1, "ask_price", any_decimal());
        member_add(text, 2, "askSize", any_decimal());
    } else if (detail == 2) {
        levels_add(text, "bids");
        levels_add(text, "asks");
        member_add(text, 2, "isSnapshot", PICK("true", "false"));
    } else {
        member_add(text, 2, "schema", "\"acme\"");
        member_add(text, 2, "body", any_bytes());
        member_add(text, flat ? 3 : 50, "bodyBase64", any_bytes());
        return;
    }
    member_add(text, flat ? 100 : 3, "priceScale", PICK("0", "2", "18", "19", "2.0"));
    member_add(text, flat ? 100 : 3, "size_scale", PICK("0", "3"));
    member_add(text, 4, "sequence", PICK("7", "\"7\"", "7.0", "18446744073709551615"));
    member_add(text, 4, flat ? "venueTimestamp" : "venueTimestampNs", any_time());
}

static void event_make(char *text)
{
    static const char *const name[] = { "trade", "quote", "orderbook", "custom" };
    static const char *const type[] = { "\"trade\"", "2", "\"ORDERBOOK\"", "\"imbalance\"" };
    const long detail = random() % 4;
    const bool flat = one_in(2);
    char inner[4096] = "{";

    strcpy(text, "{");
    member_add(text, 2, "id", any_bytes());
    member_add(text, 2, "symbol", PICK("\"AAPL\"", "7203", "\"\\u20ac\\/\""));
    member_add(text, 3, PICK("timestamp", "timestampNs"), any_time());
    if (flat && !one_in(10))
        detail_add(text, detail, true);
    detail_add(inner, detail, false);
    member_add(text, flat ? 100 : one_in(5) ? 2 : 1, name[detail], entries_close(inner, "}"));
    member_add(text, one_in(10) ? 2 : 1, "type",
               one_in(6) ? PICK("\"OTHER\"", "\"beat\"", "\"_other\"", "\"64\"", "1", "5")
                         : type[detail]);
    member_add(text, 5, "attributes",
               PICK("{\"a\":\"b\",\"c\":null}", "{}", "{\"a\":null,\"a\":\"\"}"));
    member_add(text, 8, "traceparent",
               PICK("\"00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01\"", "\"aWQx\""));
    member_add(text, 3, "extra",
               flat ? PICK("{\"a\":[1, {}]}", "{}")
                    : PICK("{\"json\":\"{\\\"a\\\":1}\"}", "{\"json\":\"{}\",\"isWhole\":true}",
                           "{\"json\":\"{}\",\"is_whole\":true,\"type\":\"beat\"}"));
    member_add(text, flat ? 6 : 100, "extraIsWhole", "true");
    member_add(text, flat ? 12 : 100, PICK("envelope", "timestampAssigned"),
               PICK("{\"a\":1}", "true"));
    member_add(text, flat ? 4 : 100, PICK("ingestionId", "latencyMs"), PICK("\"1-2-3\"", "0.4"));
    member_add(text, flat ? 100 : 4, "enrichment", "{\"node\":1}");
    member_add(text, 10, PICK("note", "quote", "venue", "bids", "orders", "risk", "extra"), "null");
    entries_close(text, "}");
}

static void both_readers_agree_on_events_of_random_parts(void **state)
{
    unsigned valid = 0, taken = 0;
    char text[8192];
    size_t end;

    (void)state;
    form.type_of = type_of;
    for (unsigned i = 0; i < 40000; i++) {
        struct quick_event e;

        event_make(text);
        form.numbers = (enum form_numbers)(random() % 3);
        form.time_unit = one_in(4) ? (enum form_time_unit)(random() % 4) : FORM_TIME_NS;
        form.round = (struct form_round){ one_in(4), (uint8_t)(random() % 9) };
        form.text_ids = one_in(3);
        form.base64_ids = one_in(3);
        if (read_quick(text, sizeof to, &end) == 0) {
            valid += json_event_read(&form, text, strlen(text)) == 0;
            continue;
        }
        assert_taken(text);
        e = quick_json_event(quick);
        assert_true(e.scaled == form.scaled && e.uuid == form.uuid);
        assert_true(e.timestamp == (form.event.timestamp_ns != 0));
        valid++;
        taken++;
    }
    print_message("%u valid, %u taken\n", valid, taken);
    assert_true(valid > 10000 && taken > valid * 9 / 10);
    form = (struct form){ 0 };
}

/* --- texts ---------------------------------------------------------------------------------- */

static bool utf8_valid_singly(const uint8_t *text, size_t bytes)
{
    for (size_t n; bytes > 0; text += n, bytes -= n) {
        if ((n = utf8_bytes(text, bytes)) == 0)
            return false;
    }
    return true;
}

static void sixteen_bytes_at_a_time_are_judged_as_one_by_one(void **state)
{
    static const uint8_t edge[] = { 0x1f, ' ',  '"',  '\\', 0x7f, 0x80, 0x8f,
                                    0x90, 0x9f, 0xa0, 0xbf, 0xc1, 0xc2, 0xdf,
                                    0xe0, 0xed, 0xef, 0xf0, 0xf1, 0xf4, 0xf5 };
    unsigned valid = 0;

    (void)state;
    for (unsigned i = 0; i < 400000; i++) {
        const size_t bytes = 1 + (size_t)random() % 56, from = (size_t)random() % bytes;
        char *text = memset(malloc(bytes), 'a', bytes);
        size_t special = 0, high = 0;

        for (size_t at = from, n = 1 + i % 4; at < bytes && n > 0; at++, n--)
            text[at] = (char)
                edge[at > from && i % 8 < 6 ? 5 + random() % 6 : random() % (long)sizeof edge];
        valid += utf8_valid(text, bytes);
        assert_int_equal(utf8_valid(text, bytes), utf8_valid_singly((uint8_t *)text, bytes));
        while (special < bytes && memchr("\x1f\"\\", text[special], 3) == NULL)
            special++;
        while (high < special && (uint8_t)text[high] < 0x80)
            high++;
        assert_ptr_equal(json_text_skip(text, text + bytes, false), text + special);
        assert_ptr_equal(json_plain_skip(text, text + bytes), text + high);
        free(text);
    }
    assert_true(valid > 10000);
}

static void dates_are_those_of_the_c_library(void **state)
{
    (void)state;
    for (unsigned i = 0; i < 50000; i++) {
        const struct tm t = { .tm_year = (int)(60 + random() % 590),
                              .tm_mon = (int)(random() % 14 - 1),
                              .tm_mday = (int)(random() % 33),
                              .tm_hour = (int)(random() % 25),
                              .tm_min = (int)(random() % 61),
                              .tm_sec = (int)(random() % 61) };
        struct tm normal = t;
        const time_t s = timegm(&normal) + 3600;
        char text[80];
        uint64_t ns;
        const int n = sprintf(text, "%04d-%02d-%02dT%02d:%02d:%02d-01:00", 1900 + t.tm_year,
                              t.tm_mon + 1, t.tm_mday, t.tm_hour, t.tm_min, t.tm_sec);

        if (s < 0 || memcmp(&normal, &t, offsetof(struct tm, tm_wday)) != 0) {
            assert_int_equal(text_time(text, (size_t)n, &ns), -EINVAL);
        } else {
            assert_int_equal(text_time(text, (size_t)n, &ns), 0);
            assert_int_equal(ns, (uint64_t)s * 1000000000);
        }
    }
}

static void what_follows_the_object_is_left_alone(void **state)
{
    size_t end;

    (void)state;
    assert_true(read_quick("{\"type\":\"trade\",\"price\":1}\n{\"type\"", sizeof to, &end) > 0);
    assert_int_equal(end, strlen("{\"type\":\"trade\",\"price\":1}"));
}

static void everything_else_is_for_the_other_reader(void **state)
{
    static const char *const unusual[] = {
        "",
        "{",
        "{}",
        "[]",
        "{\"type\":\"trade\",\"price\":null}",
        "{\"type\":\"trade\",\"price\":null,\"price\":1}",
        "{\"trade\":{\"price\":1,\"bids\":null}}",
        "{\"type\":\"trade\"}",
        "{\"type\":\"trade\",\"price\":1",
        "{\"type\":\"trade\",\"price\":1,}",
        "{\"type\":\"trade\",\"price\":1 \"size\":2}",
        "{\"type\":\"trade\",\"price\":1,\"price\":2}",
        "{\"type\":\"trade\",\"price\":.5}",
        "{\"type\":\"trade\",\"price\":\"1}",
        "{\"type\":\"trade\",\"price\":1,\"size\":-1}",
        "{\"type\":\"trade\",\"price\":9223372036854775807}",
        "{\"type\":\"trade\",\"price\":9223372036.85}",
        "{\"type\":\"trade\",\"price\":2147483647}",
        "{\"type\":\"trade\",\"price\":1,\"bidPrice\":1}",
        "{\"type\":\"trade\",\"price\":1,\"unknown\":1}",
        "{\"type\":\"trade\",\"price\":1,\"source\":\"\\u0000\"}",
        "{\"type\":\"trade\",\"price\":1,\"source\":\"\\ud83d\"}",
        "{\"type\":\"trade\",\"price\":1,\"source\":\"\\ude00\\ud83d\"}",
        "{\"type\":\"trade\",\"price\":1,\"source\":\"\\u00g0\"}",
        "{\"type\":\"trade\",\"price\":1,\"source\":\"\\x\"}",
        "{\"type\":\"trade\",\"price\":1,\"source\":\"\\n\xff\"}",
        "{\"type\":\"trade\",\"price\":1,\"source\":\"\\u00",
        "{\"type\":\"trade\",\"price\":1,\"source\":\"\\",
        "{\"type\":\"trade\",\"price\":1,\"source\":\"a\nb\"}",
        "{\"type\":\"trade\",\"price\":1,\"source\":\"\xff\"}",
        "{\"type\":\"trade\",\"price\":1,\"venue\":\"123456789012345678901234567890123\"}",
        "{\"type\":\"trade\",\"price\":1,\"timestamp\":17}",
        "{\"type\":\"trade\",\"price\":1,\"attributes\":{\"a\":\"b\",\"a\":\"c\"}}",
        "{\"trade\":{\"price\":1.5,\"priceScale\":2}}",
        "{\"trade\":{\"price\":1},\"quote\":{\"bidPrice\":1,\"askPrice\":1}}",
        "{\"type\":\"orderbook\",\"bids\":[{\"size\":1}]}",
        "{\"type\":\"nothing\",\"body\":\"x\"}",
    };
    size_t end;

    (void)state;
    for (size_t i = 0; i < sizeof unusual / sizeof unusual[0]; i++) {
        if (read_quick(unusual[i], sizeof to, &end) != 0)
            fail_msg("taken: %s", unusual[i]);
    }
    assert_int_equal(read_quick("{\"type\":\"trade\",\"price\":1}", 100, &end), 0); /* no room */
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(usual_events_are_taken),
        cmocka_unit_test(each_field_is_taken_by_each_of_its_names),
        cmocka_unit_test(times_in_other_units_are_taken),
        cmocka_unit_test(numbers_beside_a_scale_are_what_the_user_says),
        cmocka_unit_test(both_readers_agree_on_events_of_random_parts),
        cmocka_unit_test(sixteen_bytes_at_a_time_are_judged_as_one_by_one),
        cmocka_unit_test(dates_are_those_of_the_c_library),
        cmocka_unit_test(what_follows_the_object_is_left_alone),
        cmocka_unit_test(everything_else_is_for_the_other_reader),
    };

    return cmocka_run_group_tests(tests, open_quick, close_quick);
}
