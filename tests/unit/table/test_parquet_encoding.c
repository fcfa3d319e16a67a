/*
 * test_parquet_encoding.c - dictionaries and the hybrid give back seeded values, whose runs have
 * any length.
 */
#include <stdarg.h>
#include <stddef.h>
#include <setjmp.h>
#include <stdint.h>
#include <cmocka.h>

#include "base/protobuf/wire.h"
#include "table/parquet/parquet_encoding.h"
#include "tests/lib/sample.h"

#define ROWS 5000u

static struct sample_random luck = { 1 };

static uint32_t below(uint32_t limit) { return (uint32_t)sample_below(&luck, limit); }

/* Neighbouring texts differ only in their lengths, so their bytes alone look like one run. */
static size_t fill(struct column_vector *v, uint32_t ret_at[ROWS])
{
    size_t values = 0;

    for (uint32_t row = 0, left = 0, kind = 0; row < ROWS; row++, left--) {
        if (left == 0) {
            left = 1 + below(below(2) ? 3 : 300);
            kind = below(5);
        }
        if (kind == 4)
            continue;
        ret_at[values++] = row;
        if (v->column->type == COLUMN_TEXT)
            column_put_text(v, row, "aaa", kind);
        else
            column_put_decimal(v, row, (__int128)(kind & 1) << 64 | kind >> 1);
    }
    return values;
}

static void a_dictionary_has_the_value_of_each_row(void **state)
{
    static const struct column column[] = { { .type = COLUMN_TEXT }, { .type = COLUMN_DECIMAL } };
    static struct parquet_dictionary d;
    uint16_t index[ROWS];
    uint32_t at[ROWS];

    for (unsigned round = 0; round < 200; round++) {
        const struct column_schema schema = { { &column[round % 2] }, .columns = 1 };
        const unsigned width = parquet_width(schema.column[0]->type);
        struct column_batch b;

        assert_int_equal(column_batch_init(&b, &schema), 0);
        const size_t n = fill(b.vector, at);

        assert_true(parquet_dictionary_make(&d, b.vector, at, n, index) && d.entries <= 4);
        for (size_t i = 0; i < n; i++) {
            const struct parquet_value want = parquet_value_at(b.vector, width, at[i]);
            const struct parquet_value got = parquet_value_at(b.vector, width, d.at[index[i]]);

            assert_true(got.bytes == want.bytes && memcmp(got.data, want.data, got.bytes) == 0);
        }
        column_batch_fini(&b);
    }
}

static void expect_hybrid(struct wire w, const uint16_t *want, size_t n, unsigned bits)
{
    size_t done = 0;

    for (uint64_t head; wire_varint(&w, &head);) {
        const bool is_packed = head % 2 == 1;

        for (size_t i = 0; i < (is_packed ? head / 2 * 8 : head / 2); i++, done++) {
            unsigned got = 0;

            for (size_t k = 0, bit = is_packed ? i * bits : 0; k < bits; k++, bit++)
                got |= (w.at[bit / 8] >> bit % 8 & 1u) << k;
            assert_int_equal(got, done < n ? want[done] : 0);
        }
        w.at += is_packed ? head / 2 * bits : (bits + 7) / 8;
    }
    assert_true(w.at == w.end && done >= n && done < n + 8);
}

static void the_hybrid_has_each_number_in_any_width(void **state)
{
    uint16_t number[ROWS] = { 0 };

    for (unsigned round = 0; round < 320; round++) {
        const unsigned bits = 1 + round % 16;
        const size_t n = 1 + below(ROWS);
        struct buffer out = { 0 };

        for (size_t i = 0, left = 0; i < n; i++, left--) {
            number[i] = left > 0 ? number[i - 1] : (uint16_t)below(1u << bits);
            left = left ?: 1 + below(below(20) ? 1 : 100);
        }
        parquet_put_hybrid(&out, number, n, bits);
        expect_hybrid(wire_init(out.data, out.bytes), number, n, bits);
        buffer_fini(&out);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_dictionary_has_the_value_of_each_row),
        cmocka_unit_test(the_hybrid_has_each_number_in_any_width),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
