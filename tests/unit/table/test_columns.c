/*
 * test_columns.c - what tests/e2e/queries/test_export.py cannot reach through a node: text that no
 * node admits, a trade with its quote, the summary of a Parquet file, and a sink that fails.
 */
#include <stdarg.h>
#include <stddef.h>
#include <setjmp.h>
#include <stdint.h>
#include <cmocka.h>

#include <errno.h>

#include "table/columns/column_value.h"
#include "table/columns/event_batch.h"
#include "table/parquet/parquet.h"
#include "table/parquet/parquet_chunk.h"

#define EVENT(text)                                                                                \
    (&(struct event_out){ .event = (const uint8_t *)text, .event_bytes = sizeof text - 1 })

/* Type 1, a symbol of one letter, and a price without decimals in zigzag form. */
#define TRADE(symbol, price) "\x08\x01\x2a\x01" symbol "\x32\x02\x08" price

static struct event_batch *open_batch(const enum event_column *ids, unsigned n)
{
    struct column_schema schema = { .columns = n, .decimals = COLUMN_DECIMALS };
    struct event_batch *b;

    for (unsigned i = 0; i < n; i++)
        schema.column[i] = event_column(ids[i]);
    assert_int_equal(event_batch_open(&b, &schema, false), 0);
    return b;
}

static void assert_text(const struct column_vector *v, uint32_t row, const char *text)
{
    const uint32_t *offset = v->values;

    assert_int_equal(offset[row + 1] - offset[row], strlen(text));
    assert_memory_equal(v->text + offset[row], text, strlen(text));
}

static void text_that_is_not_utf8_is_mended_and_the_event_kept(void **state)
{
    static const enum event_column ids[] = { EVENT_COLUMN_SYMBOL, EVENT_COLUMN_RAW };
    struct event_batch *b = open_batch(ids, 2);
    struct column_batch *rows = event_batch_rows(b);

    assert_int_equal(event_batch_add(b, EVENT(TRADE("\xc3", "\x02")), NULL, NULL), 0);
    assert_int_equal(event_batch_add(b, EVENT(TRADE("X", "\x02")), NULL, NULL), 0);
    assert_int_equal(column_batch_end(rows), 0);
    assert_text(&rows->vector[0], 0, "\xef\xbf\xbd");
    assert_text(&rows->vector[1], 0, TRADE("\xc3", "\x02"));
    assert_false(column_is_valid(&rows->vector[1], 1));
    event_batch_close(b);
}

static void a_quote_fills_its_sides_and_time_in_the_row_of_a_trade(void **state)
{
    static const enum event_column ids[] = { EVENT_COLUMN_PRICE, EVENT_COLUMN_BID_PRICE,
                                             EVENT_COLUMN_QUOTE_TIME_NS, EVENT_COLUMN_ASK_PRICE,
                                             EVENT_COLUMN_SEQUENCE };
    struct event_batch *b = open_batch(ids, 5);
    const struct column_vector *v = event_batch_rows(b)->vector;
    /* At 7 ns, with a bid of 0.3 and the sequence 9. */
    const struct event_out *quote =
        EVENT("\x08\x02\x21\x07\0\0\0\0\0\0\0\x3a\x06\x08\x06\x28\x01\x50\x09");

    assert_int_equal(event_batch_add(b, EVENT(TRADE("X", "\x04")), quote, NULL), 0);
    assert_int_equal(column_batch_end(event_batch_rows(b)), 0);
    assert_true(*(const __int128 *)v[0].values == 2000000000);
    assert_true(*(const __int128 *)v[1].values == 300000000);
    assert_int_equal(*(const int64_t *)v[2].values, 7);
    assert_true(v[3].nulls == 1 && v[4].nulls == 1);
    event_batch_close(b);
}

static void sums_are_rounded_half_to_even_or_refused(void **state)
{
    static const struct {
        struct decimal_sum sum;
        unsigned decimals;
        int result;
        int64_t value;
    } cases[] = {
        { { 2, DECIMAL_ONE / 2 }, 0, 1, 2 },
        { { 3, DECIMAL_ONE / 2 }, 0, 1, 4 },
        { { 0, DECIMAL_ONE / 8 }, 2, 1, 12 },
        { { 1, DECIMAL_ONE / 10000 * 9951 }, 2, 1, 200 },
        { { 187, DECIMAL_ONE / 2 }, 4, 0, 1875000 },
        { { 187, 0 }, 4, 0, 1870000 },
        { { (unsigned __int128)DECIMAL_ONE * 100, 0 }, 18, -ERANGE, 0 },
        { { (unsigned __int128)DECIMAL_ONE * 100000000000 - 1, DECIMAL_ONE - 1 }, 9, -ERANGE, 0 },
        { { (unsigned __int128)1 << 127, 0 }, 1, -ERANGE, 0 },
    };

    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        bool rounded = false;
        __int128 value = 0;
        const int e = column_sum(&cases[i].sum, cases[i].decimals, &value, &rounded);

        assert_int_equal(e < 0 ? e : rounded, cases[i].result);
        assert_true(value == cases[i].value);
    }
}

static void a_divisor_rounds_like_a_division(void **state)
{
    static const int64_t digits[] = { 0, 1, -1, 5, -125, 18750, INT64_MAX, INT64_MIN };

    for (unsigned dropped = 0; dropped <= DECIMAL_SCALE_MAX; dropped++) {
        const struct column_divisor by = column_divisor_of(dropped);

        for (unsigned scale = 0; scale <= DECIMAL_SCALE_MAX; scale++) {
            for (size_t i = 0; i < sizeof digits / sizeof *digits; i++) {
                const __int128 price = decimal_of(digits[i], scale);
                bool rounded = false, expected = false;

                assert_true(column_divided(price, &by, &rounded) ==
                            column_rounded(price, dropped, &expected));
                assert_int_equal(rounded, expected);
            }
        }
    }
}

/* Takes so many bytes. */
static int write_some(void *arg, const void *data, size_t bytes)
{
    size_t *left = arg;

    if (bytes > *left)
        return -ENOSPC;
    *left -= bytes;
    return 0;
}

/* Three row groups, of which the second has no prices. */
static int write_file(struct parquet **ret, size_t *left)
{
    static const enum event_column ids[] = { EVENT_COLUMN_SYMBOL, EVENT_COLUMN_PRICE,
                                             EVENT_COLUMN_RISK };
    const struct event_out *events[] = { EVENT(TRADE("M", "\x06")), EVENT("\x08\x02\x2a\x01Z"),
                                         EVENT(TRADE("K", "\x01")) };
    struct event_batch *b = open_batch(ids, 3);
    int e =
        parquet_open(ret, &event_batch_rows(b)->schema, (struct column_sink){ write_some, left });

    for (unsigned i = 0; e == 0 && i < 3; i++)
        e = event_batch_add(b, events[i], NULL, NULL) ?: parquet_write(*ret, event_batch_rows(b));
    event_batch_close(b);
    return e ?: parquet_finish(*ret);
}

static void assert_bound(const struct parquet_bound *b, const char *data, size_t bytes)
{
    assert_int_equal(b->bytes, bytes);
    assert_memory_equal(b->data, data, bytes);
}

static void texts_are_ordered_by_their_unsigned_bytes(void **state)
{
    static const char *const rising[] = { "",          "AAAAAAA",   "AAAAAAAA",
                                          "AAAAAAAAA", "AAAAAAAAB", "AAAAAAAZ",
                                          "AAAAAAB",   "BAAAAAAA",  "\xc3\x84GGGGGG" };
    const size_t n = sizeof rising / sizeof *rising;

    for (size_t i = 0; i < n * n; i++) {
        const struct parquet_value a = { (const uint8_t *)rising[i / n],
                                         (uint32_t)strlen(rising[i / n]) };
        const struct parquet_value b = { (const uint8_t *)rising[i % n],
                                         (uint32_t)strlen(rising[i % n]) };

        assert_int_equal(parquet_value_is_less(COLUMN_TEXT, a, b), i / n < i % n);
    }
}

static void the_summary_has_the_size_and_the_bounds_of_all_row_groups(void **state)
{
    const struct parquet_summary *s;
    size_t left = 10000;
    struct parquet *p;

    assert_int_equal(write_file(&p, &left), 0);
    s = parquet_summary(p);
    assert_true(s->bytes == 10000 - left && s->rows == 3 && s->groups == 3 &&
                s->group_offset[0] == 4);
    assert_bound(&s->column[0].lower, "K", 1);
    assert_bound(&s->column[0].upper, "Z", 1);
    assert_true(s->column[1].id == EVENT_COLUMN_PRICE && s->column[1].has_bounds &&
                s->column[1].values == 3 && s->column[1].nulls == 1);
    assert_bound(&s->column[1].lower, "\xc4\x65\x36\x00", 4);     /* -1,000,000,000 */
    assert_bound(&s->column[1].upper, "\x00\xb2\xd0\x5e\x00", 5); /* 3,000,000,000 */
    assert_false(s->column[2].has_bounds);
    for (size_t room = 0; room < s->bytes; room += 7) {
        struct parquet *cut;

        left = room;
        assert_int_equal(write_file(&cut, &left), -ENOSPC);
        parquet_close(cut);
    }
    parquet_close(p);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(text_that_is_not_utf8_is_mended_and_the_event_kept),
        cmocka_unit_test(a_quote_fills_its_sides_and_time_in_the_row_of_a_trade),
        cmocka_unit_test(sums_are_rounded_half_to_even_or_refused),
        cmocka_unit_test(a_divisor_rounds_like_a_division),
        cmocka_unit_test(texts_are_ordered_by_their_unsigned_bytes),
        cmocka_unit_test(the_summary_has_the_size_and_the_bounds_of_all_row_groups),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
