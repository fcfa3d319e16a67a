/*
 * test_print_event.c - events as JSON lines that read back to the same bytes, and as lines to read.
 */
#include <stdarg.h>
#include <stddef.h>
#include <setjmp.h>
#include <stdint.h>
#include <cmocka.h>

#include <errno.h>
#include <pb_encode.h>
#include <stdlib.h>
#include <string.h>

#include "base/protobuf/wire.h"
#include "cli/generate/generate.h"
#include "cli/print/print_event.h"
#include "event/event_json.h"
#include "import/json/json_event.h"
#include "query/index/format/fields.h"
#include "tests/lib/same_decode.h"
#include "tests/lib/sample.h"

static struct form form;
static uint8_t encoded[65536];
static sluice_v1_Event event;
static char *text;
static size_t text_bytes;

static size_t encode(void)
{
    pb_ostream_t out = pb_ostream_from_buffer(encoded, sizeof(encoded));

    assert_true(pb_encode(&out, sluice_v1_Event_fields, &event));
    return out.bytes_written;
}

static int print(int (*how)(FILE *, const uint8_t *, size_t), const uint8_t *data, size_t bytes)
{
    free(text);
    text = NULL;
    FILE *out = open_memstream(&text, &text_bytes);
    int rc = how(out, data, bytes);

    fclose(out);
    return rc;
}

/* As it stands in the log: with an enrichment, without which a price that is not there is none. */
static void reads_back(const uint8_t *data, size_t bytes)
{
    static const uint8_t enrichment[] = { 15 << 3 | 2, 2, 3 << 3, 1 }; /* node 1 */
    static uint8_t again[65536], stored[65536];

    memcpy(stored, data, bytes);
    memcpy(stored + bytes, enrichment, sizeof(enrichment));
    assert_true(same_decode(stored, bytes + sizeof(enrichment)));
    assert_int_equal(print(event_print_json, stored, bytes + sizeof(enrichment)), 0);
    assert_ptr_equal(strchr(text, '\n'), text + text_bytes - 1); /* one line */

    if (json_event_read(&form, text, text_bytes) != 0)
        fail_msg("%s: %s", text, form.error);
    assert_int_equal(form_encode(&form, again, sizeof(again)), bytes);
    assert_memory_equal(again, data, bytes);
}

static void generated_events_read_back_as_the_same_bytes(void **state)
{
    static uint8_t buf[GENERATE_EVENT_BYTES_MAX];
    struct generate_options o;
    struct generate *g;

    generate_options_init(&o);
    generate_parse_mix(&o, "trade,quote,book,custom");
    assert_int_equal(generate_open(&g, &o), 0);
    for (uint64_t n = 0; n < 2000; n++)
        reads_back(buf, (size_t)generate_event(g, n, buf));
    generate_close(g);
}

static void extreme_values_read_back(void **state)
{
    memset(&event, 0, sizeof(event));
    event.type = (sluice_v1_EventType)127;
    event.timestamp_ns = UINT64_MAX;
    strcpy(event.source, "quote \" backslash \\ tab \t \xc3\xa9 \x7f");
    event.id.size = 64;
    for (int i = 0; i < 64; i++)
        event.id.bytes[i] = (uint8_t)(i * 5);
    event.traceparent.size = 25;
    memset(event.traceparent.bytes, 0xa5, 25);
    event.which_detail = sluice_v1_Event_trade_tag;
    event.detail.trade.price = INT64_MIN;
    event.detail.trade.price_scale = 18;
    event.detail.trade.size = UINT64_MAX;
    event.detail.trade.sequence = UINT64_MAX;
    event.attributes_count = 16;
    for (int i = 0; i < 16; i++)
        snprintf(event.attributes[i].key, 33, "k%d\n", i);
    reads_back(encoded, encode());
    for (size_t n = 0; n < 3; n++) { /* all lengths of base64's end */
        event.id.size = (pb_size_t)(5 + n);
        reads_back(encoded, encode());
    }
    event.which_detail = sluice_v1_Event_orderbook_tag;
    memset(&event.detail, 0, sizeof(event.detail));
    event.detail.orderbook.bids_count = event.detail.orderbook.asks_count = 50;
    for (int i = 0; i < 50; i++)
        event.detail.orderbook.bids[i].price = -i;
    reads_back(encoded, encode());
}

static void enrichment_is_printed_and_skipped_when_read(void **state)
{
    memset(&event, 0, sizeof(event));
    event.type = sluice_v1_EventType_QUOTE;
    strcpy(event.source, "s");
    size_t plain_bytes = encode();
    uint8_t plain[256], again[256];

    memcpy(plain, encoded, plain_bytes);
    event.has_enrichment = true;
    strcpy(event.enrichment.ingestion_id, "2-17-3");
    event.enrichment.node = 4;
    event.enrichment.session = sluice_v1_Session_PRE_MARKET;
    event.enrichment.record_time_ns = 5;
    event.enrichment.id_assigned = true;
    assert_int_equal(print(event_print_json, encoded, encode()), 0);
    assert_string_equal(text,
                        "{\"type\":\"QUOTE\",\"source\":\"s\",\"enrichment\":{\"ingestionId\":"
                        "\"2-17-3\",\"node\":4,\"session\":\"PRE_MARKET\",\"recordTimeNs\":"
                        "\"5\",\"idAssigned\":true}}\n");

    assert_int_equal(json_event_read(&form, text, text_bytes), 0);
    assert_int_equal(form_encode(&form, again, sizeof(again)), plain_bytes);
    assert_memory_equal(again, plain, plain_bytes);
}

static void a_line_to_read_tells_the_essentials(void **state)
{
    memset(&event, 0, sizeof(event));
    event.type = sluice_v1_EventType_TRADE;
    strcpy(event.source, "feed\x1b[2J");
    memcpy(event.id.bytes, "t-1", 3);
    event.id.size = 3;
    event.timestamp_ns = 1767623400500000000u;
    strcpy(event.symbol, "AAPL");
    event.which_detail = sluice_v1_Event_trade_tag;
    event.detail.trade.price = -5;
    event.detail.trade.price_scale = 2;
    event.detail.trade.size = 1250;
    event.detail.trade.size_scale = 1;
    strcpy(event.detail.trade.currency, "USD");
    strcpy(event.detail.trade.venue, "XNAS");
    event.has_enrichment = true;
    strcpy(event.enrichment.ingestion_id, "2-17-3");
    assert_int_equal(print(event_print_text, encoded, encode()), 0);
    assert_string_equal(text, "2-17-3 2026-01-05T14:30:00.500000000Z TRADE feed?[2J/t-1 AAPL "
                              "-0.05 x 125.0 USD at XNAS\n");
    event.has_enrichment = false;
    event.id.bytes[0] = 0;
    event.which_detail = 0;
    event.symbol[0] = '\0';
    event.type = (sluice_v1_EventType)64;
    assert_int_equal(print(event_print_text, encoded, encode()), 0);
    assert_string_equal(text, "- 2026-01-05T14:30:00.500000000Z 64 feed?[2J/hex:002d31 -\n");
}

/* U+009B begins a command as ESC [ does; other text of that range's first byte is text. */
static void no_control_character_reaches_the_terminal(void **state)
{
    memset(&event, 0, sizeof(event));
    event.type = sluice_v1_EventType_TRADE;
    strcpy(event.source, "a\xc2\x9b"
                         "2J\xc2\xa0\x7f");
    strcpy(event.symbol, "\xc2\x85\xc3\x9b");
    assert_int_equal(print(event_print_text, encoded, encode()), 0);
    assert_non_null(strstr(text, " TRADE a?2J\xc2\xa0?/- ?\xc3\x9b"));
    assert_int_equal(print(event_print_json, encoded, encode()), 0);
    assert_non_null(strstr(text, "\"source\":\"a\\u009b2J\xc2\xa0\\u007f\""));
    assert_non_null(strstr(text, "\"symbol\":\"\\u0085\xc3\x9b\""));
    reads_back(encoded, encode());
}

static const char *name_of(unsigned type) { return type == 64 ? "imbalance" : NULL; }

static void a_type_of_the_users_own_has_its_name_in_the_line_to_read(void **state)
{
    static const char *const said[] = { " 64 s/", " imbalance s/", " 65 s/", " TRADE s/" };
    static const int types[] = { 64, 64, 65, 1 };

    for (unsigned i = 0; i < 4; i++) {
        memset(&event, 0, sizeof(event));
        event.type = (sluice_v1_EventType)types[i];
        strcpy(event.source, "s");
        free(text);
        FILE *out = open_memstream(&text, &text_bytes);

        assert_int_equal(event_print_named(out, encoded, encode(), i ? name_of : NULL), 0);
        fclose(out);
        if (!strstr(text, said[i]))
            fail_msg("%s instead of %s", text, said[i]);
    }
}

static void what_is_no_event_prints_nothing(void **state)
{
    assert_int_equal(print(event_print_json, (const uint8_t *)"\x08", 1), -EBADMSG);
    assert_int_equal(text_bytes, 0);
    assert_int_equal(print(event_print_text,
                           (const uint8_t *)"\x12\x7f"
                                            "abc",
                           5),
                     -EBADMSG);
    assert_int_equal(text_bytes, 0);
}

static int flat_print(FILE *out, const uint8_t *data, size_t bytes)
{
    return event_json_print(out, 0, data, bytes, NULL, 0, NULL);
}

/* Earlier releases stored any data in the fields 12 and 13. */
static void other_data_in_a_stored_trade_is_no_cancel(void **state)
{
    static const char *const data[] = {
        "\x62\x01X", /* the only cancel */
        "\x60\x07",
        "\x6a\x01\xff",
        "\x62\x01X\x6a\x01Y",
        "\x62\x01X\x62\x01Y",
        "\x62\x01X\x6dWXYZ",
        ("\x62\x41XXXXXXXXXXXXXXXXXXXXXXXXXXXXXXXXXXXXXXXXXXXXXXXXXXXXXXXXXXXXXXXXX"),
    };
    int (*const ways[])(FILE *, const uint8_t *, size_t) = { event_print_json, flat_print };
    struct index_fields fields;

    for (size_t i = 0; i < sizeof data / sizeof *data; i++) {
        const size_t bytes =
            (size_t)sprintf((char *)encoded, "\x08\x01\x32%c%s\x08\x54\x6a\x01\xff",
                            (int)strlen(data[i]) + 2, data[i]);

        for (size_t way = 0; way < 2; way++) {
            assert_int_equal(print(ways[way], encoded, bytes), 0);
            assert_non_null(strstr(text, "42"));
            assert_int_equal(strstr(text, "cancels") != NULL, i == 0);
            assert_null(strstr(text, "corrects"));
        }
        index_fields_read(&fields, encoded, bytes);
        assert_int_equal(fields.has_trade, i != 0);
    }
}

static void both_decoders_agree_on_damaged_events(void **state)
{
    static const uint8_t enrichment[] = { 15 << 3 | 2, 6, 7 << 3, 1, 8 << 3 | 2, 2, 1 << 3, 9 };
    const unsigned rounds = 20000;
    struct sample_random random = { 1 };
    struct generate_options o;
    struct generate *g;
    unsigned taken = 0;

    generate_options_init(&o);
    o.time_from_ns = SAMPLE_TIME_NS;
    assert_int_equal(generate_parse_mix(&o, "trade,quote,book,custom,bar"), 0);
    assert_int_equal(generate_open(&g, &o), 0);
    for (unsigned n = 0; n < rounds; n++) {
        size_t bytes = (size_t)generate_event(g, n, encoded);

        memcpy(encoded + bytes, enrichment, sizeof enrichment);
        bytes += sizeof enrichment;
        const size_t at = sample_below(&random, bytes);

        encoded[at] ^= (uint8_t)(1u << sample_below(&random, 8));
        taken += same_decode(encoded, bytes);
    }
    assert_in_range(taken, rounds / 2, rounds - 1);
    generate_close(g);
}

/* An order book with so many empty bids. */
static size_t book_encode(unsigned levels)
{
    uint8_t *to = wire_put_varint(mempcpy(encoded, "\x42", 1), 2 * levels);

    for (unsigned i = 0; i < levels; i++)
        to = mempcpy(to, "\x0a\x00", 2);
    return (size_t)(to - encoded);
}

static void the_quick_decoder_keeps_the_bounds(void **state)
{
    static const uint8_t tags[] = { 2 << 3 | 2, 3 << 3 | 2 }; /* source and id */

    for (unsigned over = 0; over < 2; over++) {
        assert_int_equal(same_decode(encoded, book_encode(EVENT_LEVELS_MAX + over)), !over);
        for (unsigned i = 0; i < 16 + over; i++)
            memcpy(encoded + 2 * i, "\x52\x00", 2); /* an empty attribute */
        assert_int_equal(same_decode(encoded, 2 * (16 + over)), !over);
        for (size_t i = 0; i < sizeof tags; i++) {
            encoded[0] = tags[i];
            memset(encoded + 1, (int)(64 + over), 1 + 64 + over); /* the length, and the text */
            assert_int_equal(same_decode(encoded, 2 + 64 + over), !over);
        }
    }
}

static void a_trade_in_two_parts_is_merged(void **state)
{
    static const uint8_t parts[] = { 6 << 3 | 2, 2, 3 << 3, 7, 6 << 3 | 2, 2, 1 << 3, 3 };

    assert_false(same_decode(parts, sizeof parts));
    assert_int_equal(print(event_print_json, parts, sizeof parts), 0);
    assert_string_equal(text, "{\"trade\":{\"price\":\"-2\",\"size\":\"7\"}}\n");
}

static int end(void **state)
{
    free(text);
    return 0;
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(generated_events_read_back_as_the_same_bytes),
        cmocka_unit_test(extreme_values_read_back),
        cmocka_unit_test(enrichment_is_printed_and_skipped_when_read),
        cmocka_unit_test(a_line_to_read_tells_the_essentials),
        cmocka_unit_test(no_control_character_reaches_the_terminal),
        cmocka_unit_test(a_type_of_the_users_own_has_its_name_in_the_line_to_read),
        cmocka_unit_test(what_is_no_event_prints_nothing),
        cmocka_unit_test(other_data_in_a_stored_trade_is_no_cancel),
        cmocka_unit_test(both_decoders_agree_on_damaged_events),
        cmocka_unit_test(the_quick_decoder_keeps_the_bounds),
        cmocka_unit_test(a_trade_in_two_parts_is_merged),
    };

    return cmocka_run_group_tests(tests, NULL, end);
}
