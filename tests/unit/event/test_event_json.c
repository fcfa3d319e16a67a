/*
 * test_event_json.c - the JSON form of events, as docs/reference/events.md has it.
 */
#include <stdarg.h>
#include <stddef.h>
#include <setjmp.h>
#include <stdint.h>
#include <cmocka.h>

#include <errno.h>
#include <jansson.h>
#include <pb_encode.h>
#include <stdlib.h>
#include <string.h>

#include "base/protobuf/event_meaning.h"
#include "cli/generate/generate.h"
#include "event/event_json.h"
#include "import/json/json_event.h"
#include "proto/event.pb.h"
#include "tests/lib/sample.h"
#include "tests/lib/skip.h"

#define TIME_NS 1798122600000000001ull /* 2026-12-24T14:30:00.000000001Z */

static sluice_v1_Event event;
static uint8_t encoded[65536];
static struct event_view view;
static char text[EVENT_JSON_BYTES_MAX + 1];

static size_t encode(void)
{
    pb_ostream_t out = pb_ostream_from_buffer(encoded, sizeof encoded);

    assert_true(pb_encode(&out, sluice_v1_Event_fields, &event));
    return out.bytes_written;
}

static const char *form_of(const void *data, size_t bytes)
{
    ssize_t n;

    assert_int_equal(event_view_init(&view, data, bytes, NULL, 0, NULL), 0);
    n = event_json_put(text, EVENT_JSON_BYTES_MAX, &view);
    assert_true(n > 0);
    text[n] = '\0';
    return text;
}

static void begin(unsigned type, pb_size_t detail)
{
    event = (sluice_v1_Event){ .type = (sluice_v1_EventType)type,
                               .source = "feed-1",
                               .timestamp_ns = TIME_NS,
                               .symbol = "AAPL",
                               .which_detail = detail };
    event.id.size = (pb_size_t)strlen(strcpy((char *)event.id.bytes, "T-1001"));
}

#define HEAD(type)                                                                                 \
    "{\"type\":\"" type "\",\"source\":\"feed-1\",\"id\":\"T-1001\","                              \
    "\"timestamp\":\"2026-12-24T14:30:00.000000001Z\",\"symbol\":\"AAPL\""

static void a_trade_has_its_price_and_size_as_numbers(void **state)
{
    begin(sluice_v1_EventType_TRADE, sluice_v1_Event_trade_tag);
    event.detail.trade = (sluice_v1_Trade){ .price = 1875000,
                                            .price_scale = 4,
                                            .size = 100,
                                            .venue = "XNAS",
                                            .conditions = "@ FT",
                                            .sequence = UINT64_MAX,
                                            .trade_id = "5001",
                                            .aggressor = sluice_v1_Side_BUY,
                                            .currency = "USD",
                                            .venue_timestamp_ns = TIME_NS - 1 };
    assert_string_equal(form_of(encoded, encode()),
                        HEAD("trade") ",\"price\":187.5,\"size\":100,\"currency\":\"USD\","
                                      "\"venue\":\"XNAS\",\"conditions\":\"@ FT\","
                                      "\"aggressor\":\"buy\",\"tradeId\":\"5001\","
                                      "\"sequence\":18446744073709551615,\"venueTimestamp\":"
                                      "\"2026-12-24T14:30:00.000000000Z\"}");
}

static void numbers_are_exact_and_short(void **state)
{
    static const struct {
        int64_t price;
        uint32_t scale;
        const char *text;
    } cases[] = {
        { 0, 0, "0" },
        { 0, 18, "0" },
        { 18750, 2, "187.5" },
        { 18700, 2, "187" },
        { 5, 2, "0.05" },
        { -5, 3, "-0.005" },
        { -3763, 2, "-37.63" },
        { 1000, 0, "1000" },
        { INT64_MAX, 18, "9.223372036854775807" },
        { -INT64_MAX, 0, "-9223372036854775807" },
        { 1, 18, "0.000000000000000001" },
        { 7, 4000000000u, "7e-4000000000" },
    };

    begin(sluice_v1_EventType_TRADE, sluice_v1_Event_trade_tag);
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        char wanted[80];

        event.detail.trade =
            (sluice_v1_Trade){ .price = cases[i].price, .price_scale = cases[i].scale };
        snprintf(wanted, sizeof wanted, ",\"price\":%s,\"size\":0}", cases[i].text);
        assert_non_null(strstr(form_of(encoded, encode()), wanted));
    }
}

static void an_empty_side_of_a_quote_is_left_out(void **state)
{
    begin(sluice_v1_EventType_QUOTE, sluice_v1_Event_quote_tag);
    event.detail.quote = (sluice_v1_Quote){
        .bid_price = 18749, .bid_size = 3, .price_scale = 2, .bid_venue = "ARCX", .currency = "USD"
    };
    assert_string_equal(form_of(encoded, encode()),
                        HEAD("quote") ",\"bidPrice\":187.49,\"bidSize\":3,\"currency\":\"USD\","
                                      "\"bidVenue\":\"ARCX\"}");
    event.detail.quote.ask_size = 25;
    event.detail.quote.size_scale = 1;
    assert_non_null(strstr(form_of(encoded, encode()),
                           ",\"bidPrice\":187.49,\"bidSize\":0.3,\"askPrice\":0,\"askSize\":2.5,"));
}

static void an_order_book_has_lists_of_levels(void **state)
{
    begin(sluice_v1_EventType_ORDERBOOK, sluice_v1_Event_orderbook_tag);
    event.detail.orderbook = (sluice_v1_OrderBook){ .bids_count = 2, .price_scale = 2 };
    event.detail.orderbook.bids[0] = (sluice_v1_Level){ .price = 18740, .size = 100, .orders = 4 };
    event.detail.orderbook.bids[1] = (sluice_v1_Level){ .price = 18739 };
    assert_string_equal(form_of(encoded, encode()),
                        HEAD("orderbook") ",\"bids\":[{\"price\":187.4,\"size\":100,\"orders\":4},"
                                          "{\"price\":187.39,\"size\":0}],\"asks\":[],"
                                          "\"isSnapshot\":false}");
}

static const char *own_name(unsigned type) { return type == 64 ? "news" : NULL; }

static void a_type_of_ones_own_has_its_name_or_its_number(void **state)
{
    ssize_t n;

    begin(64, sluice_v1_Event_custom_tag);
    strcpy(event.detail.custom.schema, "news.v1");
    event.detail.custom.body.size = 4;
    memcpy(event.detail.custom.body.bytes, "a\"\n\x01", 4);
    assert_string_equal(form_of(encoded, encode()), HEAD("64") ",\"schema\":\"news.v1\","
                                                               "\"body\":\"a\\\"\\u000a\\u0001\"}");
    memcpy(event.detail.custom.body.bytes, "\xff\x00\x01\x02", 4);
    assert_int_equal(event_view_init(&view, encoded, encode(), NULL, 0, own_name), 0);
    n = event_json_put(text, sizeof text, &view);
    text[n] = '\0';
    assert_string_equal(text, HEAD("news") ",\"schema\":\"news.v1\",\"bodyBase64\":\"/wABAg==\"}");
}

static void an_id_that_is_no_text_is_hexadecimal(void **state)
{
    static const struct {
        const char *id, *text;
    } cases[] = {
        { "a b\xc3\xbc", "a b\xc3\xbc" },    { "a\x7f", "hex:617f" },          { "\xff", "hex:ff" },
        { "hex:00", "hex:6865783a3030" },    { "text:a", "hex:746578743a61" }, { "hex", "hex" },
        { "base64:", "hex:6261736536343a" },
    };

    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        char wanted[64];

        begin(sluice_v1_EventType_TRADE, sluice_v1_Event_trade_tag);
        event.id.size = (pb_size_t)strlen(strcpy((char *)event.id.bytes, cases[i].id));
        snprintf(wanted, sizeof wanted, ",\"id\":\"%s\",", cases[i].text);
        assert_non_null(strstr(form_of(encoded, encode()), wanted));
    }
}

static sluice_v1_Enrichment enrichment_make(void)
{
    return (sluice_v1_Enrichment){ .ingestion_id = "3-1042-7",
                                   .receive_time_ns = TIME_NS + 412000,
                                   .node = 2,
                                   .region = 1,
                                   .session = sluice_v1_Session_REGULAR,
                                   .record_time_ns = TIME_NS + 999999 };
}

static void enrichment_follows_the_event(void **state)
{
    uint8_t enrichment[128];
    pb_ostream_t out = pb_ostream_from_buffer(enrichment, sizeof enrichment);
    sluice_v1_Enrichment e = enrichment_make();
    FILE *f = fmemopen(text, sizeof text, "w");

    begin(sluice_v1_EventType_TRADE, sluice_v1_Event_trade_tag);
    event.attributes_count = 2;
    strcpy(event.attributes[0].key, "desk");
    strcpy(event.attributes[0].value, "z\xc3\xbcrich\n");
    strcpy(event.attributes[1].key, "empty");
    event.traceparent.size = 25;
    memset(event.traceparent.bytes, 0xa5, 25);
    assert_true(pb_encode_tag(&out, PB_WT_STRING, sluice_v1_Event_enrichment_tag) &&
                pb_encode_submessage(&out, sluice_v1_Enrichment_fields, &e));
    assert_int_equal(event_json_print(f, EVENT_SHAPE_FLAT, encoded, encode(), enrichment,
                                      out.bytes_written, NULL),
                     0);
    fclose(f);
    assert_string_equal(
        text, HEAD("trade") ",\"price\":0,\"size\":0,"
                            "\"attributes\":{\"desk\":\"z\xc3\xbcrich\\u000a\",\"empty\":\"\"},"
                            "\"traceparent\":\"00-a5a5a5a5a5a5a5a5a5a5a5a5a5a5a5a5-"
                            "a5a5a5a5a5a5a5a5-a5\",\"ingestionId\":\"3-1042-7\","
                            "\"receiveTime\":\"2026-12-24T14:30:00.000412001Z\","
                            "\"latencyMs\":0.412,\"recordTime\":\"2026-12-24T14:30:00.001000000Z\","
                            "\"session\":\"regular\",\"node\":2,\"region\":1,"
                            "\"idAssigned\":false}\n");
}

static void every_generated_event_is_one_json_object(void **state)
{
    static uint8_t buf[GENERATE_EVENT_BYTES_MAX];
    struct generate_options o;
    struct generate *g;

    generate_options_init(&o);
    generate_parse_mix(&o, "trade,quote,book,custom");
    assert_int_equal(generate_open(&g, &o), 0);
    for (uint64_t n = 0; n < 500; n++) {
        json_error_t error;
        json_t *j = json_loads(form_of(buf, (size_t)generate_event(g, n, buf)),
                               JSON_REJECT_DUPLICATES, &error);

        if (!json_is_object(j))
            fail_msg("%s: %s", error.text, text);
        json_decref(j);
    }
    generate_close(g);
}

/* --- docs/reference/events.md ----------------------------------------------------------------- */

static void trade_of_the_page(void)
{
    begin(sluice_v1_EventType_TRADE, sluice_v1_Event_trade_tag);
    event.detail.trade = (sluice_v1_Trade){ .price = 18750,
                                            .price_scale = 2,
                                            .size = 100,
                                            .venue = "XNAS",
                                            .conditions = "@ FT",
                                            .sequence = 77120,
                                            .trade_id = "5001",
                                            .aggressor = sluice_v1_Side_BUY,
                                            .currency = "USD",
                                            .venue_timestamp_ns = TIME_NS - 188001 };
    event.attributes_count = 1;
    strcpy(event.attributes[0].key, "desk");
    strcpy(event.attributes[0].value, "z\xc3\xbcrich");
    event.has_enrichment = true;
    event.enrichment = enrichment_make();
    event.enrichment.has_risk = true;
    event.enrichment.risk.score = 3;
}

static void quote_of_the_page(void)
{
    begin(sluice_v1_EventType_QUOTE, sluice_v1_Event_quote_tag);
    event.id.size = 3;
    memcpy(event.id.bytes, "Q-1", 3);
    event.detail.quote = (sluice_v1_Quote){ .bid_price = 18749,
                                            .bid_size = 300,
                                            .ask_price = 18751,
                                            .ask_size = 800,
                                            .price_scale = 2,
                                            .bid_venue = "ARCX",
                                            .ask_venue = "BATS",
                                            .currency = "USD" };
}

static void book_of_the_page(void)
{
    begin(sluice_v1_EventType_ORDERBOOK, sluice_v1_Event_orderbook_tag);
    event.id.size = 3;
    memcpy(event.id.bytes, "B-1", 3);
    event.detail.orderbook = (sluice_v1_OrderBook){
        .bids_count = 2, .asks_count = 1, .price_scale = 2, .venue = "XNAS", .is_snapshot = true
    };
    event.detail.orderbook.bids[0] = (sluice_v1_Level){ .price = 18740, .size = 100, .orders = 4 };
    event.detail.orderbook.bids[1] = (sluice_v1_Level){ .price = 18739, .size = 50 };
    event.detail.orderbook.asks[0] = (sluice_v1_Level){ .price = 18741, .size = 70 };
}

static void news_of_the_page(void)
{
    begin(64, sluice_v1_Event_custom_tag);
    event.id.size = 3;
    memcpy(event.id.bytes, "\x0a\x1b\x2c", 3);
    strcpy(event.detail.custom.schema, "news.v1");
    event.detail.custom.body.size = 18;
    memcpy(event.detail.custom.body.bytes, "Apple opens a shop", 18);
}

/* Moves behind the next block of JSON on the page, and returns it. */
static json_t *next_example(const char **at)
{
    const char *from = strstr(*at, "```json\n"), *to = from ? strstr(from + 8, "```") : NULL;
    json_t *j;

    assert_non_null(to);
    j = json_loadb(from + 8, (size_t)(to - from - 8), 0, NULL);
    assert_non_null(j);
    *at = to + 3;
    return j;
}

static void the_page_shows_this_form_and_names_every_member(void **state)
{
    static void (*const make[])(void) = { trade_of_the_page, quote_of_the_page, book_of_the_page,
                                          news_of_the_page };
    static char page[65536];
    FILE *f = fopen("docs/reference/events.md", "r");
    const char *at = page;

    if (f == NULL)
        SKIP("it reads the manual, so it has to run at the root of the repository");
    assert_true(fread(page, 1, sizeof page - 1, f) > 0);
    fclose(f);
    for (size_t i = 0; i < sizeof make / sizeof *make; i++) {
        json_t *shown = next_example(&at), *is;
        ssize_t n;

        make[i]();
        assert_int_equal(event_view_init(&view, encoded, encode(), NULL, 0, own_name), 0);
        n = event_json_put(text, sizeof text, &view);
        is = json_loadb(text, (size_t)n, 0, NULL);
        if (!json_equal(shown, is))
            fail_msg("example %zu is not %.*s", i + 1, (int)n, text);
        json_decref(shown);
        json_decref(is);
    }
    at = strstr(at, "## Fields");
    for (unsigned m = 0; m < event_members(); m++) {
        char name[64];

        snprintf(name, sizeof name, "`%s`", event_member_name(m));
        if (strstr(at, name) == NULL)
            fail_msg("the page does not say what %s is", name);
    }
}

/* --- read again ------------------------------------------------------------------------------ */

static int own_number(void *arg, const char *name)
{
    return (void)arg, strcmp(name, "news") == 0 ? 64 : -ENOENT;
}

static void parse(struct form *f, const char *line, int wanted)
{
    int rc = json_event_read(f, line, strlen(line));

    if (rc != wanted)
        fail_msg("%d of %s: %s", rc, line, f->error);
}

/* Reads the text back, and compares it with the event of `encoded` as the log does. */
static void assert_read_again(size_t bytes)
{
    static struct event_meaning wanted, got;
    static struct form form = { .type_of = own_number };
    static uint8_t again[65536];
    ssize_t n;

    assert_int_equal(event_view_init(&view, encoded, bytes, NULL, 0, own_name), 0);
    n = event_json_put(text, EVENT_JSON_BYTES_MAX, &view);
    assert_true(n > 0);
    text[n] = '\0';
    parse(&form, text, 0);
    n = form_encode(&form, again, sizeof again);
    assert_true(n > 0);
    assert_int_equal(event_meaning_read(&wanted, encoded, bytes), 0);
    assert_int_equal(event_meaning_read(&got, again, (size_t)n), 0);
    if (event_meaning_compare(&wanted, &got) != EVENT_SAME)
        fail_msg("another event: %s", text);
}

static void stored(void)
{
    event.has_enrichment = true;
    event.enrichment = enrichment_make();
    assert_read_again(encode());
}

static void what_is_printed_is_read_as_the_same_event(void **state)
{
    static void (*const make[])(void) = { trade_of_the_page, quote_of_the_page, book_of_the_page,
                                          news_of_the_page };
    struct generate_options o;
    struct generate *g;

    (void)state;
    for (size_t i = 0; i < sizeof make / sizeof *make; i++) {
        make[i]();
        event.has_enrichment = false;
        assert_read_again(encode());
        stored();
    }
    generate_options_init(&o);
    o.customs = 30;
    assert_int_equal(generate_open(&g, &o), 0);
    for (uint64_t n = 0; n < 2000; n++)
        assert_read_again((size_t)generate_event(g, n, encoded));
    generate_close(g);
}

static void ids_and_bodies_are_read_as_they_were(void **state)
{
    static const struct {
        const char *bytes;
        size_t n;
    } texts[] = {
        { "QUJD", 4 },
        { "hex:0a", 6 },
        { "text:x", 6 },
        { "base64:QUJD", 11 },
        { "\001"
          "5",
          2 },
        { "\001\001", 2 },
        { "\0", 1 },
        { "a\0b", 3 },
        { "\xff\xfe", 2 },
        { "0a1b2c3d-1111-2222-3333-444455556666", 36 },
        { "17", 2 },
        { "\"\\\n\xe2\x82\xac", 6 },
    };

    (void)state;
    for (size_t i = 0; i < sizeof texts / sizeof *texts; i++) {
        news_of_the_page();
        memcpy(event.id.bytes, texts[i].bytes, texts[i].n);
        memcpy(event.detail.custom.body.bytes, texts[i].bytes, texts[i].n);
        event.id.size = event.detail.custom.body.size = (pb_size_t)texts[i].n;
        assert_read_again(encode());
        stored();
    }
}

/* In a file of somebody else these numbers and times would mean that there is none. */
static void numbers_and_times_of_the_log_are_taken_as_they_stand(void **state)
{
    static const int64_t prices[] = { 0, -1, INT64_MAX, INT64_MIN, INT32_MAX, INT32_MIN };

    (void)state;
    for (size_t i = 0; i < sizeof prices / sizeof *prices; i++) {
        for (uint32_t scale = 0; scale <= 18; scale += 9) {
            trade_of_the_page();
            event.detail.trade.price = prices[i];
            event.detail.trade.price_scale = event.detail.trade.size_scale = scale;
            event.detail.trade.size = i % 2 ? UINT64_MAX : 0;
            event.detail.trade.aggressor = sluice_v1_Side_SELL;
            event.detail.trade.venue_timestamp_ns = INT64_MAX;
            stored();
            quote_of_the_page();
            event.detail.quote.price_scale = scale;
            event.detail.quote.bid_price = event.detail.quote.ask_price = prices[i];
            event.detail.quote.ask_size = 0;
            stored();
            book_of_the_page();
            event.detail.orderbook.bids[1] = (sluice_v1_Level){ .price = prices[i] };
            event.detail.orderbook.price_scale = scale;
            stored();
        }
    }
}

static void one_member_decides_which_form_a_line_has(void **state)
{
    static struct form form;

    (void)state;
    parse(&form, "{\"type\":\"trade\",\"id\":\"QUJD\",\"trade\":{\"price\":1}}", 0);
    assert_memory_equal(form.event.id.bytes, "ABC", form.event.id.size);
    parse(&form, "{\"type\":\"trade\",\"id\":\"QUJD\",\"price\":1}", 0);
    assert_memory_equal(form.event.id.bytes, "QUJD", form.event.id.size);
    parse(&form, "{\"type\":\"trade\",\"price\":1,\"trade\":{\"price\":1}}", -EINVAL);
    parse(&form, "{\"type\":\"trade\",\"price\":1,\"priceScale\":2}", -EINVAL);
    parse(&form, "{\"type\":\"quote\",\"price\":1}", -EINVAL);
    assert_non_null(strstr(form.error, "quote has no member \"price\""));
    parse(&form, "{\"type\":\"trade\",\"size\":1}", -EINVAL);
    assert_non_null(strstr(form.error, "has no price"));
    parse(&form, "{\"price\":1}", -EINVAL);
    parse(&form, "{\"type\":\"64\",\"body\":5}", -EINVAL);
    parse(&form, "{\"type\":\"64\",\"body\":\"a\",\"bodyBase64\":\"QUJD\"}", -EINVAL);
}

static void a_member_is_found_by_its_name_alone(void **state)
{
    for (unsigned m = 0; m < event_members(); m++)
        assert_int_equal(event_member_find(event_member_name(m), strlen(event_member_name(m))), m);
    assert_int_equal(event_member_find("pric", 4), -ENOENT);
    assert_int_equal(event_member_find("price_scale", 11), -ENOENT);
}

static void too_little_room_and_broken_bytes_are_errors(void **state)
{
    const struct sample s = { .type = sluice_v1_EventType_ORDERBOOK, .n = 9, .attributes = true };
    size_t bytes = sample_event(encoded, sizeof encoded, &s);
    size_t whole = strlen(form_of(encoded, bytes));

    for (size_t room = 0; room < whole; room++) {
        char *exact = malloc(room + 1); /* so that a write behind its end is seen */

        assert_int_equal(event_view_init(&view, encoded, bytes, NULL, 0, NULL), 0);
        assert_int_equal(event_json_put(exact, room, &view), -EMSGSIZE);
        free(exact);
    }
    for (size_t cut = 1; cut < bytes; cut++) {
        uint8_t *part = malloc(cut);

        memcpy(part, encoded, cut);
        if (event_view_init(&view, part, cut, NULL, 0, NULL) == 0)
            assert_true(event_json_put(text, sizeof text, &view) > 0);
        free(part);
    }
    encoded[bytes] = 0x07; /* no wire type */
    assert_int_equal(event_view_init(&view, encoded, bytes + 1, NULL, 0, NULL), -EBADMSG);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_trade_has_its_price_and_size_as_numbers),
        cmocka_unit_test(numbers_are_exact_and_short),
        cmocka_unit_test(an_empty_side_of_a_quote_is_left_out),
        cmocka_unit_test(an_order_book_has_lists_of_levels),
        cmocka_unit_test(a_type_of_ones_own_has_its_name_or_its_number),
        cmocka_unit_test(an_id_that_is_no_text_is_hexadecimal),
        cmocka_unit_test(enrichment_follows_the_event),
        cmocka_unit_test(every_generated_event_is_one_json_object),
        cmocka_unit_test(the_page_shows_this_form_and_names_every_member),
        cmocka_unit_test(what_is_printed_is_read_as_the_same_event),
        cmocka_unit_test(ids_and_bodies_are_read_as_they_were),
        cmocka_unit_test(numbers_and_times_of_the_log_are_taken_as_they_stand),
        cmocka_unit_test(one_member_decides_which_form_a_line_has),
        cmocka_unit_test(a_member_is_found_by_its_name_alone),
        cmocka_unit_test(too_little_room_and_broken_bytes_are_errors),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
