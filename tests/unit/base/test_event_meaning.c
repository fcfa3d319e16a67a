/*
 * test_event_meaning.c - which bytes are one event, and which are two: by hand, and in pairs that
 * Google's protobuf for Python has made and judged (tests/e2e/rigs/event_meaning.py).
 *
 *   SLUICE_MEANING_PAIRS  how many (4000)
 *   SLUICE_MEANING_SEED   (1)
 */
#include <stdarg.h>
#include <stddef.h>
#include <setjmp.h>
#include <stdint.h>
#include <cmocka.h>
#include <errno.h>
#include <ftw.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/protobuf/event_meaning.h"
#include "proto/event.pb.h"
#include "tests/lib/edit.h"
#include "tests/lib/skip.h"

#define TAG(message, field) sluice_v1_##message##_##field##_tag

static struct event_meaning left, right;

static enum event_likeness compare(const struct edit *a, const struct edit *b)
{
    enum event_likeness there, back;

    assert_int_equal(event_meaning_read(&left, a->data, a->bytes), 0);
    assert_int_equal(event_meaning_read(&right, b->data, b->bytes), 0);
    there = event_meaning_compare(&left, &right);
    back = event_meaning_compare(&right, &left);
    assert_int_equal(there, back);
    return there;
}

static void assert_same(const struct edit *a, const struct edit *b)
{
    assert_int_equal(compare(a, b), EVENT_SAME);
}

static void assert_other(const struct edit *a, const struct edit *b)
{
    assert_int_equal(compare(a, b), EVENT_OTHER);
}

static void begin(struct edit *e, const char *id)
{
    e->bytes = 0;
    edit_number(e, TAG(Event, type), sluice_v1_EventType_TRADE);
    edit_text(e, TAG(Event, source), "feed");
    if (id != NULL)
        edit_text(e, TAG(Event, id), id);
    edit_fixed64(e, TAG(Event, timestamp_ns), 1772548200000000000ull);
}

static void add_trade(struct edit *e, int64_t price, unsigned scale, uint64_t size)
{
    static struct edit trade;

    trade.bytes = 0;
    edit_signed(&trade, TAG(Trade, price), price);
    edit_number(&trade, TAG(Trade, price_scale), scale);
    edit_number(&trade, TAG(Trade, size), size);
    edit_message(e, TAG(Event, trade), &trade);
}

static void a_trade(struct edit *e, int64_t price, unsigned scale)
{
    begin(e, "1");
    add_trade(e, price, scale, 100);
}

static void add_attribute(struct edit *e, const char *key, const char *value)
{
    static struct edit entry;

    entry.bytes = 0;
    edit_text(&entry, 1, key);
    edit_text(&entry, 2, value);
    edit_message(e, TAG(Event, attributes), &entry);
}

static struct edit a, b;

static void zeros_behind_a_price_say_nothing(void **state)
{
    static const struct {
        int64_t price, other;
        unsigned scale, other_scale;
        bool same;
    } pair[] = {
        { 18750, 1875, 2, 1, true },
        { 18750, 187500000000000, 2, 12, true },
        { -400, -4, 2, 0, true },
        { 0, 0, 0, 18, true },
        { INT64_MAX, INT64_MAX, 18, 18, true },
        { 1000000000000000000, 1, 18, 0, true },
        { 18750, 18750, 2, 1, false },
        { 18750, 1875, 2, 2, false },
        { -400, 4, 2, 0, false },
        { 1, -1, 0, 0, false },
    };

    for (size_t i = 0; i < sizeof pair / sizeof *pair; i++) {
        a_trade(&a, pair[i].price, pair[i].scale);
        a_trade(&b, pair[i].other, pair[i].other_scale);
        assert_int_equal(compare(&a, &b), pair[i].same ? EVENT_SAME : EVENT_OTHER);
    }
}

/* A level's price comes before the scale of its book. */
static void add_book(struct edit *e, int64_t best, int64_t next, unsigned scale, uint32_t side)
{
    static struct edit book, level;

    book.bytes = 0;
    for (int i = 0; i < 2; i++) {
        level.bytes = 0;
        edit_signed(&level, TAG(Level, price), i == 0 ? best : next);
        edit_number(&level, TAG(Level, size), 5);
        edit_message(&book, side, &level);
    }
    edit_number(&book, TAG(OrderBook, price_scale), scale);
    edit_message(e, TAG(Event, orderbook), &book);
}

static void levels_have_a_side_and_an_order(void **state)
{
    begin(&a, "1");
    add_book(&a, 1020, 1010, 2, TAG(OrderBook, bids));
    begin(&b, "1");
    add_book(&b, 102, 101, 1, TAG(OrderBook, bids));
    assert_same(&a, &b);
    begin(&b, "1");
    add_book(&b, 101, 102, 1, TAG(OrderBook, bids));
    assert_other(&a, &b);
    begin(&b, "1");
    add_book(&b, 102, 101, 1, TAG(OrderBook, asks));
    assert_other(&a, &b);
}

static void attributes_have_no_order(void **state)
{
    a_trade(&a, 1, 0);
    add_attribute(&a, "desk", "9");
    add_attribute(&a, "lot", "");
    a_trade(&b, 1, 0);
    add_attribute(&b, "lot", "");
    add_attribute(&b, "desk", "9");
    assert_same(&a, &b);
    a_trade(&b, 1, 0);
    add_attribute(&b, "lot", "9");
    add_attribute(&b, "desk", "");
    assert_other(&a, &b);
    a_trade(&b, 1, 0);
    add_attribute(&b, "desk", "9");
    assert_other(&a, &b);
}

/* It is appended to what is stored; whoever sends the event again writes it where he likes. */
static void an_id_may_stand_anywhere(void **state)
{
    begin(&a, NULL);
    edit_text(&a, TAG(Event, id), ""); /* none, so that one was assigned */
    add_trade(&a, 1, 0, 1);
    edit_text(&a, TAG(Event, id), "0123456789abcdef");
    begin(&b, "0123456789abcdef");
    add_trade(&b, 1, 0, 1);
    assert_same(&a, &b);
    begin(&b, "0123456789abcdeF");
    add_trade(&b, 1, 0, 1);
    assert_int_equal(compare(&a, &b), EVENT_OF_OTHER_ID);
}

static void defaults_may_be_written_out(void **state)
{
    static struct edit trade;

    begin(&a, "1");
    trade.bytes = 0;
    edit_message(&a, TAG(Event, trade), &trade);
    begin(&b, "1");
    edit_text(&b, TAG(Event, symbol), "");
    edit_number(&trade, TAG(Trade, aggressor), 0);
    edit_text(&trade, TAG(Trade, venue), "");
    edit_fixed64(&trade, TAG(Trade, venue_timestamp_ns), 0);
    edit_message(&b, TAG(Event, trade), &trade);
    assert_same(&a, &b);
    begin(&b, "1"); /* a detail that is there is no default */
    assert_other(&a, &b);
}

static void another_time_is_another_event(void **state)
{
    a_trade(&a, 1, 0);
    begin(&b, "1");
    b.bytes -= 8;
    memset(b.data + b.bytes, 1, 8);
    b.bytes += 8;
    add_trade(&b, 1, 0, 100);
    assert_other(&a, &b);
}

/* Of a newer producer: nothing is known of them but what they are. */
static void unknown_fields_count_in_any_order(void **state)
{
    a_trade(&a, 1, 0);
    edit_number(&a, 99, 7);
    edit_text(&a, 100, "new");
    edit_text(&a, 100, "newer");
    a_trade(&b, 1, 0);
    edit_text(&b, 100, "newer");
    edit_number(&b, 99, 7);
    edit_text(&b, 100, "new");
    assert_same(&a, &b);
    edit_text(&b, 100, "new"); /* once more than the other */
    assert_other(&a, &b);
    a_trade(&b, 1, 0);
    assert_other(&a, &b);
    edit_number(&a, 99, 7);
    a_trade(&b, 1, 0);
    edit_number(&b, 99, 8);
    assert_other(&a, &b);
    /* One of a producer's own fields under the number of `extra` looks like an Extra. */
    a_trade(&a, 1, 0);
    edit_text(&a, TAG(Event, extra), "\x90");
    edit_text(&a, TAG(Event, extra), "@1");
    a_trade(&b, 1, 0);
    edit_text(&b, TAG(Event, extra), "@1");
    edit_text(&b, TAG(Event, extra), "\x90");
    assert_same(&a, &b);
}

static void what_sluice_adds_is_not_the_senders(void **state)
{
    static struct edit enrichment;

    a_trade(&a, 1, 0);
    a_trade(&b, 1, 0);
    enrichment.bytes = 0;
    edit_text(&enrichment, TAG(Enrichment, ingestion_id), "3-9-0");
    edit_message(&b, TAG(Event, enrichment), &enrichment);
    assert_same(&a, &b);
}

static void what_decode_refuses_has_no_meaning(void **state)
{
    static const uint8_t broken[][4] = { { 0x0a, 5, 'a' }, { 0x0b }, { 0x09, 1 }, { 0x00, 1 } };

    for (size_t i = 0; i < sizeof broken / sizeof *broken; i++)
        assert_int_equal(event_meaning_read(&left, broken[i], 3), -EBADMSG);
    a_trade(&a, 1, 0);
    assert_int_equal(event_meaning_read(&left, a.data, a.bytes - 1), -EBADMSG);
    assert_int_equal(event_meaning_read(&left, a.data, EVENT_MEANING_BYTES_MAX + 1), -EBADMSG);
}

/* As many fields as fit. */
static void the_longest_event_fits(void **state)
{
    a.bytes = b.bytes = 0;
    for (uint32_t i = 0; i < EVENT_MEANING_BYTES_MAX / 2; i++) {
        a.data[a.bytes++] = b.data[b.bytes++] = 13 << 3;
        a.data[a.bytes++] = (uint8_t)(i & 0x7f);
        b.data[b.bytes++] = (uint8_t)((EVENT_MEANING_BYTES_MAX / 2 - 1 - i) & 0x7f);
    }
    assert_same(&a, &b);
    b.data[b.bytes - 1] ^= 1;
    assert_other(&a, &b);
}

/* --- against protobuf for Python ----------------------------------------------------------------
 */

static const char *setting(const char *name, const char *otherwise)
{
    const char *text = getenv(name);

    return text != NULL && *text != '\0' ? text : otherwise;
}

static char dir[64];

static int remove_one(const char *path, const struct stat *st, int flag, struct FTW *ftw)
{
    return remove(path);
}

static int remove_dir(void **state)
{
    if (dir[0] != '\0')
        nftw(dir, remove_one, 8, FTW_DEPTH | FTW_PHYS);
    return 0;
}

static void read_event(FILE *f, struct edit *e)
{
    uint32_t bytes;

    assert_int_equal(fread(&bytes, sizeof bytes, 1, f), 1);
    assert_true(bytes <= sizeof e->data);
    e->bytes = fread(e->data, 1, bytes, f);
    assert_int_equal(e->bytes, bytes);
}

static void python_judges_alike(void **state)
{
    char command[256];
    unsigned pairs = 0;
    FILE *f;
    int c;

    if (system("/usr/bin/python3 -c 'import google.protobuf' 2>/dev/null") != 0)
        SKIP("/usr/bin/python3 has no protobuf (package python3-protobuf)");
    snprintf(dir, sizeof dir, "/tmp/sluice-meaning-XXXXXX");
    assert_non_null(mkdtemp(dir));
    snprintf(command, sizeof command, "/usr/bin/python3 tests/e2e/rigs/event_meaning.py %s . %s %s",
             dir, setting("SLUICE_MEANING_SEED", "1"), setting("SLUICE_MEANING_PAIRS", "4000"));
    f = popen(command, "r");
    assert_non_null(f);
    while ((c = getc(f)) != EOF) {
        read_event(f, &a);
        read_event(f, &b);
        if (compare(&a, &b) != (c == '=' ? EVENT_SAME : EVENT_OTHER))
            fail_msg("pair %u: Python says %s", pairs, c == '=' ? "one event" : "two");
        pairs++;
    }
    assert_int_equal(pclose(f), 0);
    assert_true(pairs > 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(zeros_behind_a_price_say_nothing),
        cmocka_unit_test(levels_have_a_side_and_an_order),
        cmocka_unit_test(attributes_have_no_order),
        cmocka_unit_test(an_id_may_stand_anywhere),
        cmocka_unit_test(defaults_may_be_written_out),
        cmocka_unit_test(another_time_is_another_event),
        cmocka_unit_test(unknown_fields_count_in_any_order),
        cmocka_unit_test(what_sluice_adds_is_not_the_senders),
        cmocka_unit_test(what_decode_refuses_has_no_meaning),
        cmocka_unit_test(the_longest_event_fits),
        cmocka_unit_test_teardown(python_judges_alike, remove_dir),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
