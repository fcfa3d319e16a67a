/*
 * test_alarm.c - the conditions of alarms: how they are written, and what periods make of them.
 */
#include <stdarg.h>
#include <stddef.h>
#include <setjmp.h>
#include <stdint.h>
#include <cmocka.h>

#include <errno.h>
#include <string.h>

#include "deliver/alarm.h"

static struct alarm condition;
static struct text_fault fault;
static sluice_v1_RuleAlarm result;

static int set_up(void **state)
{
    result = (sluice_v1_RuleAlarm)sluice_v1_RuleAlarm_init_zero;
    return 0;
}

static int read_text(const char *text)
{
    return alarm_read(&condition, &(struct yaml_node){ .text = text, .line = 3, .column = 8 },
                      &fault);
}

static void watch(const char *text)
{
    if (read_text(text) < 0)
        fail_msg("%s: %s", text, fault.sentence);
    set_up(NULL);
}

/* Returns the state behind a period, and "!" if the target is told. */
static const char *decide(const struct alarm_figures *f)
{
    static char said[16];

    alarm_decide(&condition, f, &result);
    snprintf(said, sizeof said, "%s%s", alarm_state_name(result.state), result.tells ? "!" : "");
    return said;
}

static const char *counted(double value)
{
    struct alarm_figures f = { 0 };

    alarm_count(&f, condition.metric, value);
    return decide(&f);
}

/* So many events took 1 ms, and so many took longer. */
static const char *answered(uint64_t quick, uint64_t slow, uint64_t slow_ms)
{
    struct alarm_figures f = { 0 };

    latency_count(&f.latency, NS_PER_MS, quick);
    latency_count(&f.latency, slow_ms * NS_PER_MS, slow);
    return decide(&f);
}

static void conditions_are_read(void **state)
{
    static const struct {
        const char *text;
        struct alarm is;
    } cases[] = {
        { "errors > 10 in 5m, 2 times", { METRIC_ERRORS, ALARM_ABOVE, 10, 300000, 2, false } },
        { "latency > 5s in 5m, 3 times", { METRIC_LATENCY, ALARM_ABOVE, 5000, 300000, 3, false } },
        { "events<1 in 1s", { METRIC_EVENTS, ALARM_BELOW, 1, 1000, 1, false } },
        { " disk_percent >= 80.5  in  1d ,1 time ",
          { METRIC_DISK_PERCENT, ALARM_AT_LEAST, 80.5, 86400000, 1, false } },
        { "latency_p99 <= 250 ms in 1.5 h, 1000 times",
          { METRIC_LATENCY_P99, ALARM_AT_MOST, 250, 5400000, 1000, false } },
        { "rule_lag > 2m in 4.35s", { METRIC_RULE_LAG, ALARM_ABOVE, 120000, 4350, 1, false } },
        { "rule_failed > 0 in 1.001s", { METRIC_RULE_FAILED, ALARM_ABOVE, 0, 1001, 1, false } },
    };

    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        watch(cases[i].text);
        assert_int_equal(condition.metric, cases[i].is.metric);
        assert_int_equal(condition.comparison, cases[i].is.comparison);
        assert_true(condition.limit == cases[i].is.limit);
        assert_int_equal(condition.period_ms, cases[i].is.period_ms);
        assert_int_equal(condition.times, cases[i].is.times);
    }
}

static void a_wrong_condition_is_refused_with_its_place_and_the_reason(void **state)
{
    static const char *const cases[][2] = {
        { "", "one of these metrics: events, errors," },
        { "error > 1 in 5m", "region_lag, latency, latency_p99" },
        { "errors = 1 in 5m", "errors must be followed by >" },
        { "errors => 1 in 5m", "errors must be followed by >" },
        { "errors > -1 in 5m", "the limit of errors is a number" },
        { "errors > 1e3 in 5m", "the limit of errors is a number" },
        { "errors > 5s in 5m", "the limit of errors is a number" },
        { "latency > 5 in 5m", "the limit of latency is a time" },
        { "errors > 1", "needs a period" },
        { "errors > 1 in 5", "needs a period" },
        { "errors > 1 in 5min", "needs a period" },
        { "errors > 1 in 999ms", "from 1s to 1d" },
        { "errors > 1 in 25h", "from 1s to 1d" },
        { "errors > 1 in 5m 2 times", "only the number of periods" },
        { "errors > 1 in 5m, 2", "only the number of periods" },
        { "errors > 1 in 5m, 0 times", "only the number of periods" },
        { "errors > 1 in 5m, 1.5 times", "only the number of periods" },
        { "errors > 1 in 5m, 1001 times", "only the number of periods" },
        { "errors > 1 in 5m, 99999999999999 times", "only the number of periods" },
        { "errors > 1 in 5m, 2 times or so", "only the number of periods" },
    };

    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        fault = (struct text_fault){ 0 };
        if (read_text(cases[i][0]) != -EINVAL || strstr(fault.sentence, cases[i][1]) == NULL)
            fail_msg("%s: %s", cases[i][0], fault.sentence);
        assert_true(fault.line == 3 && fault.column == 8);
    }
}

static void more_than_ten_errors_twice_in_a_row_are_an_alarm(void **state)
{
    watch("errors > 10 in 5m, 2 times");
    assert_string_equal(counted(11), "ok");
    assert_string_equal(counted(10), "ok");
    assert_string_equal(counted(11), "ok");
    assert_string_equal(result.summary, "errors was 11 in 300s, and > 10 for 1 of 2 periods");
    assert_string_equal(counted(500), "alarm!");
    assert_string_equal(counted(12), "alarm");
    assert_string_equal(result.summary, "errors was 12 in 300s, and > 10 for 2 of 2 periods");
    assert_string_equal(counted(0), "ok!");
    assert_string_equal(counted(11), "ok");
}

static void a_mean_latency_above_five_seconds_three_times_in_a_row_is_an_alarm(void **state)
{
    watch("latency > 5s in 5m, 3 times");
    assert_string_equal(answered(0, 1, 5001), "ok");
    assert_string_equal(answered(0, 1, 5001), "ok");
    assert_string_equal(answered(1, 1, 9999), "ok"); /* exactly 5 s */
    assert_string_equal(answered(1, 1, 60000), "ok");
    assert_string_equal(answered(0, 9, 5001), "ok");
    assert_string_equal(answered(0, 2, 6500), "alarm!");
    assert_string_equal(result.summary, "latency was 6.5s in 300s, and > 5s for 3 of 3 periods");
    assert_string_equal(answered(100, 1, 60000), "ok!");
}

static void each_comparison_knows_its_limit(void **state)
{
    static const char *const texts[] = { "drops > 5 in 1s", "drops >= 5 in 1s", "drops < 5 in 1s",
                                         "drops <= 5 in 1s" };
    static const char *const states[] = { "ooa", "oaa", "aoo", "aao" };

    for (unsigned i = 0; i < 4; i++) {
        watch(texts[i]);
        for (unsigned value = 4; value <= 6; value++)
            assert_int_equal(counted(value)[0], states[i][value - 4]);
    }
}

static void a_period_without_data_ends_a_streak_and_is_told_if_that_is_wanted(void **state)
{
    watch("latency > 5s in 5m, 2 times");
    assert_string_equal(answered(0, 1, 9000), "ok");
    assert_string_equal(answered(0, 0, 0), "no data");
    assert_string_equal(result.summary, "latency had no value in 300s");
    assert_string_equal(answered(0, 1, 9000), "ok");
    assert_string_equal(answered(0, 1, 9000), "alarm!");
    assert_string_equal(answered(0, 0, 0), "no data!");
    watch("events < 1 in 1m");
    condition.tells_no_data = true;
    assert_string_equal(counted(1), "ok");
    assert_string_equal(decide(&(struct alarm_figures){ 0 }), "no data!");
    assert_string_equal(decide(&(struct alarm_figures){ 0 }), "no data");
    assert_string_equal(counted(0), "alarm!");
}

static void the_99th_percentile_is_found_within_its_place_of_the_histogram(void **state)
{
    watch("latency_p99 > 1s in 1m");
    assert_string_equal(answered(991, 9, 4000), "ok");
    assert_string_equal(answered(980, 20, 4000), "alarm!"); /* half way from 2.5 s to 5 s */
    assert_non_null(strstr(result.summary, "latency_p99 was 3.75s in 60s"));
    assert_string_equal(answered(0, 1, 3600000), "alarm"); /* beyond the last bound */
    assert_non_null(strstr(result.summary, "was 10s"));
    assert_string_equal(answered(1, 0, 0), "ok!");
    assert_non_null(strstr(result.summary, "was 0.000995s"));
    assert_string_equal(answered(0, 0, 0), "no data");
}

static void counts_add_up_and_levels_keep_their_highest_value(void **state)
{
    struct alarm_figures all = { 0 };

    for (unsigned i = 0; i < 3; i++) {
        struct alarm_figures part = { 0 };

        alarm_count(&part, METRIC_RULE_FAILED, 4);
        alarm_count(&part, METRIC_DEAD_LETTERS, i == 1 ? 9 : 2);
        latency_count(&part.latency, i * NS_PER_S, 1);
        alarm_add(&all, &part);
    }
    assert_true(all.value[METRIC_RULE_FAILED] == 12 && all.value[METRIC_DEAD_LETTERS] == 9);
    assert_false(all.known[METRIC_ERRORS]);
    watch("latency >= 1s in 1s");
    assert_string_equal(decide(&all), "alarm!");
    assert_non_null(strstr(result.summary, "was 1s"));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup(conditions_are_read, set_up),
        cmocka_unit_test_setup(a_wrong_condition_is_refused_with_its_place_and_the_reason, set_up),
        cmocka_unit_test_setup(more_than_ten_errors_twice_in_a_row_are_an_alarm, set_up),
        cmocka_unit_test_setup(a_mean_latency_above_five_seconds_three_times_in_a_row_is_an_alarm,
                               set_up),
        cmocka_unit_test_setup(each_comparison_knows_its_limit, set_up),
        cmocka_unit_test_setup(a_period_without_data_ends_a_streak_and_is_told_if_that_is_wanted,
                               set_up),
        cmocka_unit_test_setup(the_99th_percentile_is_found_within_its_place_of_the_histogram,
                               set_up),
        cmocka_unit_test_setup(counts_add_up_and_levels_keep_their_highest_value, set_up),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
