/*
 * test_table_plan.c - which of a table's files are written again.
 */
#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>

#include <cmocka.h>

#include "table/plan.h"

#define TODAY    20000
#define BEGIN_NS (TODAY * EXPIRY_DAY_NS + EXPIRY_DAY_NS / 2)
#define QUOTE    2u

/* How many of a finished day's files are chosen? All but the last one are compacted. */
static size_t chosen(const uint64_t *rows, size_t n, uint64_t memory_bytes)
{
    struct data_file at[8];
    struct data_files selection = { 0 };
    const struct table_facts facts = { &(struct data_files){ at, n, n }, &(struct expiry){ 0 },
                                       BEGIN_NS, .memory_bytes = memory_bytes };

    for (size_t i = 0; i < n; i++)
        at[i] = (struct data_file){
            TODAY - 1,     QUOTE,           i + 1 < n ? DATA_COMPACTED : 0, .first = i + 1,
            .last = i + 1, .rows = rows[i], .memory_bytes = rows[i]
        };
    assert_int_equal(table_plan(&facts, &selection), 0);
    n = selection.n;
    data_files_fini(&selection);
    return n;
}

static void a_large_day_is_written_again_only_for_many_late_events(void **state)
{
    assert_int_equal(chosen((uint64_t[]){ 1000000, 1 }, 2, UINT64_MAX), 0);
    assert_int_equal(chosen((uint64_t[]){ 1000000, 50, 1 }, 3, UINT64_MAX), 2);
    assert_int_equal(chosen((uint64_t[]){ 1000000, 200000, 50000 }, 3, UINT64_MAX), 3);
    assert_int_equal(chosen((uint64_t[]){ 1000000, 200000, 50000 }, 3, 1000000), 2);
}

static void a_late_event_does_not_make_the_writer_read_months_of_the_log(void **state)
{
    struct data_file at[] = {
        { TODAY - 99, QUOTE, DATA_COMPACTED, .first = 1, .last = 100000000, .rows = 2 },
        { TODAY - 99, QUOTE, DATA_APPENDED, .first = 100000001, .last = 100000001, .rows = 1 },
    };
    const struct table_facts facts = { &(struct data_files){ at, 2, 2 }, &(struct expiry){ 0 },
                                       .now_ns = BEGIN_NS };
    struct data_files selection = { 0 };

    assert_int_equal(table_plan(&facts, &selection), 0);
    assert_int_equal(selection.n, 0);
    at[1].rows = 2000;
    assert_int_equal(table_plan(&facts, &selection), 0);
    assert_int_equal(selection.n, 2);
    data_files_fini(&selection);
}

static void no_file_is_left_or_made_that_reaches_across_a_lost_pack(void **state)
{
    const struct tiers_hole *hole = &(struct tiers_hole){ .first = 4, .last = 6 };
    struct data_file at[] = { { TODAY - 1, QUOTE, .first = 1, .last = 3, .rows = 1 },
                              { TODAY - 1, QUOTE, .first = 7, .last = 9, .rows = 1 } };
    const struct table_facts facts = { &(struct data_files){ at, 2, 2 }, &(struct expiry){ 0 },
                                       BEGIN_NS, .holes = &(struct holes){ &hole, 1, 1 } };
    struct data_files selection = { 0 };

    assert_int_equal(table_plan(&facts, &selection), 0);
    assert_int_equal(selection.n, 0);
    at[1].first = 6;
    at[0].is_misnamed = true; /* it is due, too, but its pack might be frozen */
    assert_int_equal(table_plan(&facts, &selection), 1);
    assert_int_equal(selection.n, 1);
    assert_int_equal(selection.at[0].last, 9);
    at[0].is_misnamed = false;
    selection.n = 0;
    at[0].last = 500; /* both have lost rows, and this one needs more packs */
    at[0].day--;
    assert_int_equal(table_plan(&facts, &selection), 1);
    assert_int_equal(selection.n, 1);
    assert_int_equal(selection.at[0].last, 9);
    at[0].last = 3;
    at[0].day++;
    selection.n = 0;
    hole = &(struct tiers_hole){ .first = 10, .last = 12 };
    assert_int_equal(table_plan(&facts, &selection), 0);
    assert_int_equal(selection.n, 2);
    data_files_fini(&selection);
}

static void two_withdrawals_also_choose_the_files_between_them(void **state)
{
    static const sluice_v1_Setting settings[] = { { .key = "withdrawn.1", .value = "1-2 1-2 a" },
                                                  { .key = "withdrawn.2", .value = "1-4 1-4 a" } };
    struct data_file at[5];
    struct expiry x = { 0 };
    const struct table_facts facts = { .files = &(struct data_files){ at, 5, 5 }, .expiry = &x };
    struct data_files chosen = { 0 };
    struct withdrawn *list = NULL;

    for (unsigned i = 0; i < 5; i++)
        at[i] = (struct data_file){ .first = i + 1, .last = i + 1 };
    for (unsigned i = 0; i < 2; i++)
        assert_int_equal(withdrawn_replace(&list, &settings[i], 6), 0);
    x.withdrawn = list;
    assert_int_equal(table_plan_withdrawn(&facts, 0, &chosen), 0);
    assert_int_equal(chosen.n, 3);
    assert_int_equal(chosen.at[0].first, 2);
    data_files_fini(&chosen);
    free(list);
}

static void a_file_with_more_corrected_trades_than_rows_is_refused(void **state)
{
    const struct data_file facts = { .type = 1, .is_split = true, .corrected = 2 };
    struct iceberg_file stored = { .type = "trade", .rows = 2 };
    struct data_files files = { 0 };
    struct bucket_call call = { 0 };

    data_file_note(&facts, 0, stored.note);
    assert_int_equal(data_files_list(&files, &stored, 1, &call), 0);
    stored.rows = 1;
    assert_int_equal(data_files_list(&files, &stored, 1, &call), -EUCLEAN);
    data_files_fini(&files);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(two_withdrawals_also_choose_the_files_between_them),
        cmocka_unit_test(no_file_is_left_or_made_that_reaches_across_a_lost_pack),
        cmocka_unit_test(a_large_day_is_written_again_only_for_many_late_events),
        cmocka_unit_test(a_late_event_does_not_make_the_writer_read_months_of_the_log),
        cmocka_unit_test(a_file_with_more_corrected_trades_than_rows_is_refused),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
