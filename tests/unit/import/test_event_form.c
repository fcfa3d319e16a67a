/*
 * test_event_form.c - what numbers, prices, times and ids of a text mean, whatever text it is.
 *
 * The lines are JSON, since that is the shortest way to name a field; CSV comes by the same
 * functions.
 */
#include <stdarg.h>
#include <stddef.h>
#include <setjmp.h>
#include <stdint.h>
#include <cmocka.h>

#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "import/json/json_event.h"
#include "import/undefined.h"

static struct form form;

static int parse(const char *line)
{

    assert_true(strlen(line) <= 4096);
    return json_event_read(&form, line, strlen(line));
}

static void accepts(const char *line)
{
    if (parse(line) != 0)
        fail_msg("%s: %s", line, form.error);
}

/* The error names what is wrong by these words. */
static void refuses(const char *line, const char *words)
{
    if (parse(line) != -EINVAL)
        fail_msg("%s: is taken", line);
    if (!strstr(form.error, words))
        fail_msg("%s: \"%s\" says nothing of \"%s\"", line, form.error, words);
}

static void trade_is(int64_t price, uint32_t price_scale, uint64_t size, uint32_t size_scale)
{
    const sluice_v1_Trade *t = &form.event.detail.trade;

    assert_int_equal(t->price, price);
    assert_int_equal(t->price_scale, price_scale);
    assert_int_equal(t->size, size);
    assert_int_equal(t->size_scale, size_scale);
}

static void begin(void) { memset(&form, 0, sizeof(form)); }

/* --- numbers -------------------------------------------------------------------------------- */

static void without_a_scale_a_number_is_its_value(void **state)
{
    begin();
    accepts("{\"trade\":{\"price\":187,\"size\":100}}");
    trade_is(187, 0, 100, 0);
    accepts("{\"trade\":{\"price\":187.0,\"size\":1e2}}");
    trade_is(1870, 1, 100, 0);
    accepts("{\"trade\":{\"price\":\"1.87e2\",\"size\":\"0.25\"}}");
    trade_is(187, 0, 25, 2);
    accepts("{\"quote\":{\"bidPrice\":187,\"askPrice\":187.055,\"bidSize\":0.5,\"askSize\":2}}");
    assert_int_equal(form.event.detail.quote.price_scale, 3);
    assert_int_equal(form.event.detail.quote.bid_price, 187000);
    assert_int_equal(form.event.detail.quote.ask_price, 187055);
    assert_int_equal(form.event.detail.quote.size_scale, 1);
    assert_int_equal(form.event.detail.quote.bid_size, 5);
    assert_int_equal(form.event.detail.quote.ask_size, 20);
    assert_false(form.scaled);
    refuses("{\"trade\":{\"price\":1,\"size\":-1}}", "negative");
    refuses("{\"quote\":{\"bidPrice\":9123372036854775807,\"askPrice\":0.5}}", "bid_price");
}

static void beside_a_scale_whole_numbers_are_scaled_and_decimals_end_the_run(void **state)
{
    begin();
    accepts("{\"trade\":{\"price\":\"18750\",\"size\":\"7\",\"priceScale\":2}}");
    trade_is(18750, 2, 7, 0);
    assert_true(form.scaled);
    accepts("{\"trade\":{\"price\":18750,\"priceScale\":0}}"); /* is the same either way */
    assert_false(form.scaled);
    accepts("{\"trade\":{\"price\":187.5,\"size\":5,\"sizeScale\":3}}");
    trade_is(1875, 1, 5, 3);
    assert_true(form.scaled);
    refuses("{\"trade\":{\"price\":1,\"priceScale\":19}}", "price_scale");
    assert_false(form.ambiguous);

    static const char *const decimals[] = {
        "{\"trade\":{\"price\":187.5,\"priceScale\":2}}",
        "{\"trade\":{\"price\":\"187.50\",\"price_scale\":2}}",
        "{\"trade\":{\"priceScale\":2,\"price\":187.0}}",
        "{\"trade\":{\"priceScale\":2,\"price\":1.87e2}}",
        "{\"trade\":{\"price\":1,\"size\":0.5,\"sizeScale\":2}}",
        "{\"quote\":{\"bidPrice\":187,\"askPrice\":187.5,\"priceScale\":2}}",
        "{\"orderbook\":{\"bids\":[{\"price\":1,\"size\":1},{\"price\":0.5}],\"priceScale\":2}}",
    };

    for (size_t i = 0; i < sizeof(decimals) / sizeof(decimals[0]); i++) {
        refuses(decimals[i], "--numbers value");
        refuses(decimals[i], "--numbers scaled");
        assert_true(form.ambiguous);
    }
    refuses("{\"trade\":{\"price\":x}}", "");
    assert_false(form.ambiguous);
}

static void the_user_says_what_numbers_beside_a_scale_are(void **state)
{
    begin();
    assert_true(form_numbers("value", &form.numbers));
    accepts("{\"trade\":{\"price\":187,\"priceScale\":2,\"size\":5,\"sizeScale\":1}}");
    trade_is(18700, 2, 50, 1);
    accepts("{\"trade\":{\"price\":187.505,\"priceScale\":2}}"); /* the scale grows */
    trade_is(187505, 3, 0, 0);
    assert_false(form.scaled);
    /* What is printed of the log means what it says there. */
    accepts("{\"trade\":{\"price\":\"187\",\"priceScale\":2},\"enrichment\":{\"node\":1}}");
    trade_is(187, 2, 0, 0);

    assert_true(form_numbers("scaled", &form.numbers));
    accepts("{\"trade\":{\"price\":187,\"priceScale\":2}}");
    trade_is(187, 2, 0, 0);
    accepts("{\"trade\":{\"price\":18750.0,\"priceScale\":2,\"size\":1e2,\"sizeScale\":1}}");
    trade_is(18750, 2, 100, 1);
    refuses("{\"trade\":{\"price\":187.5,\"priceScale\":2}}", "no whole number");
    assert_false(form.ambiguous);
    assert_false(form_numbers("values", &form.numbers));
    assert_false(form_numbers("", &form.numbers));
}

/* --- no price ------------------------------------------------------------------------------- */

static void what_feeds_write_for_no_price_is_known(void **state)
{
    static const char *const none[] = {
        "",
        "NaN",
        "nan",
        "null",
        "N/A",
        "-Infinity",
        "9223372036854775807",
        "-9223372036854775808",
        "9223372036.854775807",
        "-9223372036.854775808",
        "9223372036854775807e-9",
        "9223372036854775808",
        "9223372036854776000",
        "9.223372036854776e+18",
        "9223372036.854776",
        "9223372036.85",
        "9223372037",
        "9.22337E+09",
        "9.22337E+18",
        "922337203685477.5807",
        "18446744073709551615",
        "18446744073709552000",
        "1.8446744073709552e+19",
        "18446744073.709551615",
        "2147483647",
        "-2147483648",
        "214748.3647",
        "4294967295",
        "2147483647.0",
        "1.7976931348623157E308",
        "3.4028235e+38",
    };
    static const char *const some[] = {
        "0",          "-1",          "187.50",      "922.337",     "9.223372036", "2147483646",
        "2147483648", "2.147483647", "18446.74407", "1000000000",  "184467",      "9223372",
        "1e400",      "9223372038",  "x",           "922337203.6", "0.0",         "nano",
    };

    for (size_t i = 0; i < sizeof(none) / sizeof(none[0]); i++)
        if (!is_undefined(none[i], strlen(none[i])))
            fail_msg("%s is taken for a number", none[i]);
    for (size_t i = 0; i < sizeof(some) / sizeof(some[0]); i++)
        if (is_undefined(some[i], strlen(some[i])))
            fail_msg("%s is not taken for a number", some[i]);
}

static void a_trade_without_a_price_is_refused(void **state)
{
    begin();
    refuses("{\"trade\":{\"size\":100}}", "has no price");
    refuses("{\"trade\":{}}", "has no price");
    refuses("{\"type\":\"TRADE\"}", "has no price");
    refuses("{\"trade\":{\"price\":null,\"size\":100}}", "has no price");
    refuses("{\"trade\":{\"price\":\"\",\"size\":100}}", "has no price");
    refuses("{\"trade\":{\"price\":NaN,\"size\":100}}", "price: \"NaN\" stands for no price");
    refuses("{\"trade\":{\"price\":-Infinity}}", "price: \"-Infinity\" stands for no price");
    refuses("{\"trade\":{\"price\":9223372036854775807,\"priceScale\":9}}", "stands for no price");
    refuses("{\"trade\":{\"price\":9223372036.854775807}}", "stands for no price");
    refuses("{\"trade\":{\"price\":5,\"size\":4294967295}}", "stands for no size");
    accepts("{\"trade\":{\"price\":0,\"size\":100}}"); /* a price that somebody wrote */
    trade_is(0, 0, 100, 0);
    accepts("{\"trade\":{\"size\":\"100\"},\"enrichment\":{\"ingestionId\":\"1-2-0\"}}");
    trade_is(0, 0, 100, 0);
    accepts("{\"enrichment\":{},\"trade\":{\"price\":\"9223372036854775807\"}}");
    trade_is(INT64_MAX, 0, 0, 0);
}

static void a_quote_may_have_one_side(void **state)
{
    const sluice_v1_Quote *q = &form.event.detail.quote;

    begin();
    accepts("{\"quote\":{\"bidPrice\":187.5,\"bidSize\":3}}");
    assert_int_equal(q->ask_price, 0);
    assert_int_equal(q->ask_size, 0);
    accepts("{\"quote\":{\"bidPrice\":9223372036854775807,\"bidSize\":0,\"askPrice\":187.5}}");
    assert_int_equal(q->bid_price, 0);
    assert_int_equal(q->ask_price, 1875);
    assert_int_equal(q->price_scale, 1);
    accepts("{\"quote\":{\"bidPrice\":18750,\"askPrice\":9223372036854775807,"
            "\"askSize\":4294967295,\"priceScale\":2}}");
    assert_int_equal(q->ask_price, 0);
    assert_int_equal(q->ask_size, 0);
    accepts("{\"quote\":{\"bidPrice\":0,\"askPrice\":0}}");
    refuses("{\"quote\":{\"bidSize\":3,\"askPrice\":187.5}}", "a size for its bid, and no price");
    refuses("{\"quote\":{\"bidPrice\":1,\"askPrice\":NaN,\"askSize\":3}}", "size for its ask");
    refuses("{\"quote\":{\"bidPrice\":1,\"bidSize\":4294967295}}", "a size that stands for none");
    refuses("{\"quote\":{\"bidPrice\":NaN,\"askPrice\":null}}", "has no price");
    refuses("{\"quote\":{\"bidSize\":0}}", "has no price");
    accepts("{\"quote\":{\"bidSize\":\"3\"},\"enrichment\":{}}");
}

static void every_level_has_a_price(void **state)
{
    begin();
    accepts("{\"orderbook\":{\"bids\":[{\"price\":0,\"size\":1}],\"asks\":[]}}");
    refuses("{\"orderbook\":{\"bids\":[{\"price\":2,\"size\":1},{\"size\":1}]}}", "level without");
    refuses("{\"orderbook\":{\"asks\":[{\"price\":2147483647,\"size\":1}]}}", "no price");
    accepts("{\"orderbook\":{\"bids\":[{\"size\":\"1\"}]},\"enrichment\":{}}");
}

/* --- times ---------------------------------------------------------------------------------- */

static void a_time_in_another_unit_is_refused_with_all_its_readings(void **state)
{
    static const char *const fields[][2] = {
        { "{\"type\":64,\"timestamp\":", "}" },
        { "{\"trade\":{\"price\":1,\"venueTimestampNs\":", "}}" },
        { "{\"quote\":{\"bidPrice\":1,\"venueTimestampNs\":\"", "\"}}" },
        { "{\"orderbook\":{\"venue_timestamp_ns\":", "}}" },
    };
    static const char *const times[][2] = { { "1797847200", "--time-unit s " },
                                            { "1797847200.5", "--time-unit s " },
                                            { "1797847200145", "--time-unit ms " },
                                            { "1797847200145000", "--time-unit us " } };
    char line[128];

    for (size_t i = 0; i < sizeof(fields) / sizeof(fields[0]); i++) {
        for (size_t j = 0; j < sizeof(times) / sizeof(times[0]); j++) {
            begin();
            snprintf(line, sizeof(line), "%s%s%s", fields[i][0], times[j][0], fields[i][1]);
            refuses(line, times[j][0]);
            refuses(line, times[j][1]);
            refuses(line, "2026-12-21T10:00:00.");
            refuses(line, "in seconds");
            refuses(line, "in milliseconds");
            refuses(line, "in microseconds");
            refuses(line, "in nanoseconds");
            refuses(line, "skew.past_ms");
        }
        for (enum form_time_unit unit = FORM_TIME_US; unit <= FORM_TIME_S; unit++) {
            begin();
            form.time_unit = unit;
            snprintf(line, sizeof(line), "%s1797847200145000000%s", fields[i][0], fields[i][1]);
            refuses(line, "2026-12-21T10:00:00.145000000Z in nanoseconds");
        }
    }
}

/* 20261221 seconds are a day of August 1970, and so are the others in their units. */
static void a_date_in_digits_is_no_number_of_any_unit(void **state)
{
    static const char *const times[][2] = {
        { "s", "20261221" },
        { "us", "20261221100000" },
        { "ns", "20261221100000123" },
    };
    char line[128];

    for (size_t i = 0; i < sizeof(times) / sizeof(times[0]); i++) {
        begin();
        assert_true(form_time_unit(times[i][0], &form.time_unit));
        snprintf(line, sizeof(line), "{\"trade\":{\"price\":1,\"venueTimestampNs\":%s}}",
                 times[i][1]);
        refuses(line, "venue_timestamp_ns: 2026");
        refuses(line, "a date is written as 2026-12-21T10:00:00Z");
    }
}

static void times_are_read_in_the_unit_that_is_said(void **state)
{
    static const struct {
        const char *unit, *time;
        uint64_t ns;
    } cases[] = {
        { "ns", "1797847200145000001", 1797847200145000001u },
        { "us", "1797847200145001", 1797847200145001000u },
        { "us", "1797847200145001.5", 1797847200145001500u },
        { "ms", "1797847200145", 1797847200145000000u },
        { "s", "1797847200", 1797847200000000000u },
        { "s", "1797847200.145", 1797847200145000000u },
        { "s", "\"1797847200.123456789\"", 1797847200123456789u },
        { "ms", "\"2026-12-21T10:00:00.145Z\"", 1797847200145000000u },
        { "ns", "0", 0 },
        { "ns", "18446744073709551615", 0 }, /* a vendor's word for none */
        { "ns", "\"2262-04-11T23:47:16.854775807Z\"", 0 },
        { "ns", "\"NaT\"", 0 },
        { "ns", "\"1970-01-05T00:00:00Z\"", 345600000000000u },
    };
    char line[128];

    for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
        begin();
        assert_true(form_time_unit(cases[i].unit, &form.time_unit));
        snprintf(line, sizeof(line), "{\"type\":64,\"timestamp\":%s}", cases[i].time);
        accepts(line);
        assert_int_equal(form.event.timestamp_ns, cases[i].ns);
    }
    assert_false(form_time_unit("sec", &form.time_unit));
    begin();
    refuses("{\"type\":64,\"timestamp\":1.79785E+18}", "not a time"); /* its end is lost */
    refuses("{\"type\":64,\"timestamp\":\"2026-12-21T10:00:00\"}", "no time zone");
    refuses("{\"type\":64,\"timestamp\":-1}", "not a time");
    form.time_unit = FORM_TIME_MS;
    accepts("{\"timestampNs\":\"17\",\"type\":64,\"enrichment\":{}}");
    assert_int_equal(form.event.timestamp_ns, 17);
}

/* --- ids ------------------------------------------------------------------------------------ */

static void an_id_that_looks_like_a_uuid_is_text(void **state)
{
    static const char uuid[] = "0a1b2c3d-1111-2222-3333-444455556666";
    static const char line[] = "{\"type\":64,\"id\":\"0a1b2c3d-1111-2222-3333-444455556666\"}";
    const sluice_v1_Event_id_t *id = &form.event.id;

    begin();
    accepts(line);
    assert_int_equal(id->size, 36);
    assert_memory_equal(id->bytes, uuid, 36);
    assert_true(form.uuid);
    accepts("{\"type\":64,\"id\":\"0a1b2c3d+1111+2222+3333+444455556666\"}");
    assert_int_equal(id->size, 27);
    assert_false(form.uuid);
    form.base64_ids = true;
    accepts(line);
    assert_int_equal(id->size, 27);
    assert_false(form.uuid);
    form.base64_ids = false;
    form.text_ids = true;
    accepts(line);
    assert_int_equal(id->size, 36);
    assert_false(form.uuid);
    form.text_ids = false;
    accepts("{\"type\":64,\"custom\":{\"body\":\"0a1b2c3d-1111-2222-3333-444455556666\"}}");
    assert_int_equal(form.event.detail.custom.body.size, 27);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(without_a_scale_a_number_is_its_value),
        cmocka_unit_test(beside_a_scale_whole_numbers_are_scaled_and_decimals_end_the_run),
        cmocka_unit_test(the_user_says_what_numbers_beside_a_scale_are),
        cmocka_unit_test(what_feeds_write_for_no_price_is_known),
        cmocka_unit_test(a_trade_without_a_price_is_refused),
        cmocka_unit_test(a_quote_may_have_one_side),
        cmocka_unit_test(every_level_has_a_price),
        cmocka_unit_test(a_time_in_another_unit_is_refused_with_all_its_readings),
        cmocka_unit_test(a_date_in_digits_is_no_number_of_any_unit),
        cmocka_unit_test(times_are_read_in_the_unit_that_is_said),
        cmocka_unit_test(an_id_that_looks_like_a_uuid_is_text),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
