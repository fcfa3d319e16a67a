/*
 * test_forecast.c - when a disk will be full, and when a task will end, by a virtual clock.
 */
#include <stdarg.h>
#include <stddef.h>
#include <setjmp.h>
#include <stdint.h>
#include <cmocka.h>

#include "archive/forecast.h"
#include "base/clock.h"
#include "base/date.h"
#include "base/time/time_left.h"

#define HOUR_S 3600u
#define MB     1000000ull

static struct forecast forecast;
static struct forecast_facts facts;
static uint64_t now_s, other_bytes;

static int setup(void **state)
{
    forecast = (struct forecast){ 0 };
    facts = (struct forecast_facts){ .free_bytes = 1000000 * MB, .packs = true };
    now_s = 5;
    forecast_note(&forecast, now_s, &facts);
    return 0;
}

/* One kind of files grows for so long. Returns the forecast of a node without a bucket. */
static uint64_t grow(uint64_t *files, uint64_t bytes_per_s, uint64_t seconds)
{
    for (uint64_t s = 0; s < seconds; s += 60) {
        assert_true(facts.free_bytes >= 60 * bytes_per_s);
        facts.free_bytes -= 60 * bytes_per_s;
        *files += 60 * bytes_per_s;
        now_s += 60;
        forecast_note(&forecast, now_s, &facts);
    }
    return forecast_full_s(&forecast, false);
}

static uint64_t rest(uint64_t seconds) { return grow(&other_bytes, 0, seconds); }

static void expect_about(uint64_t full_s, uint64_t expected_s)
{
    assert_in_range(full_s, expected_s * 98 / 100, expected_s * 102 / 100);
}

static void steady_growth_counts_after_a_quarter_of_an_hour(void **state)
{
    assert_int_equal(grow(&facts.pack_bytes, MB, 840), 0);
    expect_about(grow(&facts.pack_bytes, MB, 60), 1000000);
    expect_about(grow(&facts.pack_bytes, MB, 9 * DAY_S), 1000000 - 9 * DAY_S);
}

static void an_old_node_notices_a_near_end_as_quickly(void **state)
{
    assert_int_equal(rest(9 * DAY_S), 0);
    expect_about(grow(&other_bytes, 100 * MB, 900), 9100);
}

static void segments_count_only_if_the_node_does_not_pack(void **state)
{
    assert_int_equal(grow(&facts.segment_bytes, 100 * MB, HOUR_S), 0);
    facts.packs = false;
    expect_about(grow(&facts.segment_bytes, 100 * MB, HOUR_S), 2800);
}

static void a_bulk_load_that_has_ended_predicts_nothing(void **state)
{
    assert_int_equal(grow(&facts.pack_bytes, 1000 * MB, 600), 0);
    for (unsigned minute = 0; minute < 3 * 1440; minute++)
        assert_int_equal(rest(60), 0);
}

static void the_warning_of_a_long_bulk_load_ends_soon_after_it(void **state)
{
    expect_about(grow(&facts.pack_bytes, 20 * MB, 12 * HOUR_S), 6800);
    assert_int_equal(rest(900), 0);
}

static void catching_up_predicts_nothing(void **state)
{
    facts.is_catching_up = true;
    assert_int_equal(grow(&facts.pack_bytes, 100 * MB, 2 * HOUR_S), 0);
    facts.is_catching_up = false;
    assert_int_equal(rest(60), 0);
}

static void a_market_that_closes_at_night_counts_by_the_day(void **state)
{
    for (unsigned day = 0; day < 7; day++) {
        (void)grow(&facts.pack_bytes, day < 5 ? 4 * MB : 0, 6 * HOUR_S);
        (void)rest(18 * HOUR_S);
    }
    expect_about(forecast_full_s(&forecast, false), 1000000 - 5 * DAY_S);
}

static void with_a_working_archive_only_stubs_and_other_files_count(void **state)
{
    expect_about(grow(&facts.derived_bytes, 100 * MB, HOUR_S), 6400);
    assert_int_equal(forecast_full_s(&forecast, true), 0);
    (void)grow(&other_bytes, 100 * MB, HOUR_S);
    expect_about(forecast_full_s(&forecast, true), 6400);
}

static void expiry_counts_if_it_begins_in_time(void **state)
{
    facts.expiry_s = 30 * DAY_S;
    expect_about(grow(&facts.pack_bytes, MB, HOUR_S), 1000000);
    facts.expiry_s = 7 * DAY_S;
    assert_int_equal(grow(&facts.pack_bytes, MB, 3 * DAY_S), 0);
    facts.expiry_s = 0;
    assert_int_equal(rest(HOUR_S), 0);
}

static void limits_of_retention_count_if_they_fit_but_hide_no_other_files(void **state)
{
    facts.log_bytes_max = 2000000 * MB;
    expect_about(grow(&facts.pack_bytes, 100 * MB, 900), 9100);
    facts.keeps_disk_free = true;
    assert_int_equal(grow(&facts.pack_bytes, 100 * MB, 900), 0);
    facts.keeps_disk_free = false;
    facts.log_bytes_max = 300000 * MB;
    assert_int_equal(grow(&facts.pack_bytes, 100 * MB, 900), 0);
    expect_about(grow(&other_bytes, 100 * MB, 900), 6400);
}

static void the_time_left_of_a_task_follows_its_recent_rate(void **state)
{
    char text[TIME_LEFT_TEXT_BYTES];
    struct time_left t = { 0 };

    time_left_note(&t, 0, 36010);
    assert_string_equal(time_left_text(&t, text), "time left unknown");
    time_left_note(&t, 10 * NS_PER_S, 36000);
    assert_string_equal(time_left_text(&t, text), "about 10.0 h left");
    for (uint64_t s = 1; s <= 120; s++)
        time_left_note(&t, (10 + s) * NS_PER_S, 36000 - 100 * s);
    assert_string_equal(time_left_text(&t, text), "about 4 min left");
    time_left_note(&t, 140 * NS_PER_S, 50000); /* the work grows faster than it is done */
    assert_string_equal(time_left_text(&t, text), "time left unknown");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup(steady_growth_counts_after_a_quarter_of_an_hour, setup),
        cmocka_unit_test_setup(an_old_node_notices_a_near_end_as_quickly, setup),
        cmocka_unit_test_setup(segments_count_only_if_the_node_does_not_pack, setup),
        cmocka_unit_test_setup(a_bulk_load_that_has_ended_predicts_nothing, setup),
        cmocka_unit_test_setup(the_warning_of_a_long_bulk_load_ends_soon_after_it, setup),
        cmocka_unit_test_setup(catching_up_predicts_nothing, setup),
        cmocka_unit_test_setup(a_market_that_closes_at_night_counts_by_the_day, setup),
        cmocka_unit_test_setup(with_a_working_archive_only_stubs_and_other_files_count, setup),
        cmocka_unit_test_setup(expiry_counts_if_it_begins_in_time, setup),
        cmocka_unit_test_setup(limits_of_retention_count_if_they_fit_but_hide_no_other_files,
                               setup),
        cmocka_unit_test_setup(the_time_left_of_a_task_follows_its_recent_rate, setup),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
