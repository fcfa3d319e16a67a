/*
 * test_totals.c - the dense form of an index's totals has the same rows, counts and bars as the
 * index, whatever the numbers are.
 */
#include <errno.h>
#include <fcntl.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include <cmocka.h>

#include "query/index/make.h"
#include "query/index/totals.h"
#include "tests/lib/event_log.h"
#include "tests/lib/log_fixture.h"
#include "tests/lib/sample.h"

static void numbers_of_every_length_come_back_with_every_order(void **state)
{
    for (unsigned length = 0; length <= 128; length++) {
        const unsigned __int128 v = length > 0 ? ~(unsigned __int128)0 >> (128 - length) : 0;

        for (unsigned k = 0; k < 128; k++) {
            uint8_t data[80] = { 0 };
            struct bits w = { data, .at = k % 8, .writes = true }, r = { data, .at = k % 8 };

            bits_number(&w, k, v);
            bits_number(&w, k, v / 2 + 1);
            r.end = w.at;
            assert_true(bits_number(&r, k, 0) == v && bits_number(&r, k, 0) == v / 2 + 1);
            assert_true(!r.failed && r.at == r.end);
            bits_number(&r, k, 0);
            assert_true(r.failed);
        }
    }
}

/* Of any length. */
static uint64_t any_number(struct sample_random *s)
{
    return (sample_below(s, 1ull << 32) << 32 | sample_below(s, 1ull << 32)) >> sample_below(s, 64);
}

static struct index *index_of_any_events(unsigned events, unsigned symbols, uint64_t unit_ns)
{
    struct sample_random s = { events };
    char dir[FIXTURE_DIR_BYTES];
    struct sealed_list list;
    struct event_log l;
    struct index *x;
    int fd;

    fixture_dir_make(dir);
    event_log_open(&l, dir, 4u << 20);
    for (unsigned i = 0; i < events; i++) {
        const unsigned n = (unsigned)sample_below(&s, symbols);
        const uint64_t ns =
            i % 50 == 49 ? any_number(&s) : SAMPLE_TIME_NS + sample_below(&s, 3 * INDEX_MINUTE_NS);
        char symbol[INDEX_SYMBOL_BYTES + 1], source[8];

        snprintf(symbol, sizeof symbol, "%.*u", n % 33, n);
        snprintf(source, sizeof source, "s%u", i % 7);
        event_log_add(&l, &(struct event_log_event){
                              1 + (i % 5 == 0), source, "id", symbol, ns / unit_ns * unit_ns,
                              (int64_t)any_number(&s), n % 3 ? any_number(&s) : 1000 * i,
                              (unsigned)sample_below(&s, n % 19 + 1), n % 2 * (i % 19) });
    }
    event_log_seal(&l);
    event_log_seal(&l);
    event_log_close(&l);
    fd = open(dir, O_RDONLY | O_DIRECTORY);
    assert_int_equal(sealed_list_read(&list, fd), 0);
    assert_int_equal(index_make(fd, list.at, NULL, &x), 0);
    assert_int_equal(x->header.events, events);
    sealed_list_fini(&list);
    close(fd);
    fixture_dir_remove(dir);
    return x;
}

static void expect_same_lists(const struct index *x, const struct index *y, uint32_t row)
{
    const struct index_bar *a, *b;
    struct index_count c, d;
    struct index_list l, m;

    assert_int_equal(index_counts_open(&l, x, row) | index_counts_open(&m, y, row), 0);
    while (index_counts_next(&l, &c) == 1) {
        assert_int_equal(index_counts_next(&m, &d), 1);
        assert_true(c.minute == d.minute && c.kind == d.kind && c.events == d.events);
    }
    assert_int_equal(index_counts_next(&m, &d), 0);
    assert_int_equal(index_bars_open(&l, x, row) | index_bars_open(&m, y, row), 0);
    while (index_bars_next(&l, &a) == 1) {
        assert_int_equal(index_bars_next(&m, &b), 1);
        assert_memory_equal(a, b, offsetof(struct index_bar, volume));
        assert_true(a->volume.whole == b->volume.whole && a->volume.part == b->volume.part);
    }
    assert_int_equal(index_bars_next(&m, &b), 0);
}

static void expect_same_totals(unsigned events, unsigned symbols, uint64_t unit_ns)
{
    struct index *x = index_of_any_events(events, symbols, unit_ns), *y;
    struct index_symbol a, b;
    struct index_kind c, d;
    uint32_t found;
    size_t bytes;
    void *data;

    assert_int_equal(totals_encode(x, &data, &bytes), 0);
    assert_int_equal(totals_take(&y, data, bytes), 0);
    assert_true(y->header.kinds == x->header.kinds && y->header.symbols == x->header.symbols);
    for (uint32_t i = 0; i < x->header.kinds; i++) {
        assert_int_equal(index_get_kind(x, i, &c) | index_get_kind(y, i, &d), 0);
        assert_memory_equal(&c, &d, sizeof c);
    }
    for (uint32_t row = 0; row <= x->header.symbols; row++) {
        assert_int_equal(index_get_symbol(x, row, &a) | index_get_symbol(y, row, &b), 0);
        assert_true(a.events == b.events && a.name_bytes == b.name_bytes);
        assert_memory_equal(a.name, b.name, sizeof a.name);
        assert_true(row == INDEX_ALL ||
                    (index_find_symbol(y, a.name, a.name_bytes, &found, &b) == 1 && found == row));
        expect_same_lists(x, y, row);
    }
    assert_int_equal(index_find_symbol(y, "x", 1, &found, &(struct index_symbol){ 0 }), 0);
    index_close(x);
    index_close(y);
}

static void the_totals_are_those_of_the_index(void **state)
{
    expect_same_totals(0, 1, 1);
    expect_same_totals(400, 15, 1000000000);
    expect_same_totals(500, 16, 1000);
    expect_same_totals(4000, 700, 1);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(numbers_of_every_length_come_back_with_every_order),
        cmocka_unit_test(the_totals_are_those_of_the_index),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
