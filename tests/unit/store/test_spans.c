/*
 * test_spans.c - the sources of runs, and the spans in which they are watched.
 */
#include <stdarg.h>
#include <stddef.h>
#include <setjmp.h>
#include <stdint.h>
#include <cmocka.h>

#include <stdio.h>

#include "base/clock.h"
#include "store/gaps/list.h"
#include "store/gaps/sources.h"
#include "store/gaps/spans.h"
#include "tests/lib/gaps_check.h"

#define RUN(n)    ((uint64_t)(n) << 40)
#define HEARTBEAT (RANGE_CLIENT | RANGE_HEARTBEAT)

static struct cluster_gaps g;

static int set_up(void **state)
{
    cluster_gaps_clear(&g);
    return 0;
}

/* One batch, as the job `gaps` would pass it on. Times are seconds. Returns whether it is news. */
static bool come(const char *producer, const char *source, uint8_t flags, uint64_t number,
                 uint64_t event_s, uint64_t now_s)
{
    struct block_range r = { .first = number,
                             .last = number,
                             .earliest_ns = event_s * NS_PER_S,
                             .latest_ns = event_s * NS_PER_S,
                             .received_ns = now_s * NS_PER_S,
                             .flags = flags };

    strcpy(stpcpy(r.producer, producer) + 1, source);
    const bool is_news = event_s != 0 || !gaps_has(&g, &r);

    if (is_news)
        gaps_receive(&g, &r);
    return is_news;
}

static void put_span(void *text, const sluice_v1_Span *s)
{
    snprintf(strchr(text, '\0'), 64, "%s%ju-%ju", *(char *)text != '\0' ? " " : "",
             (uintmax_t)(s->from_ns / NS_PER_S), (uintmax_t)(s->to_ns / NS_PER_S));
}

static void expect_spans(const char *source, const char *wanted)
{
    char text[256] = "";

    gaps_check(&g);
    spans_visit(&g, source, put_span, text);
    assert_string_equal(text, wanted);
}

static uint32_t gaps_of(const char *source)
{
    sluice_v1_QueryRequest query = { .sources_count = 1 };
    const struct gaps_question q = gaps_question_of(&query, NULL);

    strcpy(query.sources[0], source);
    for (uint32_t i = 0; i < g.n; i++)
        g.gap[i].is_open = true;
    return gaps_count(&g, &q);
}

static void a_stale_snapshot_does_not_cover_a_crash(void **state)
{
    come("p", "a", RANGE_CLIENT, RUN(1) + 1, 100, 100);
    come("p", "", HEARTBEAT, RUN(1) + 1, 0, 110);
    come("p", "a", RANGE_CLIENT, RUN(2) + 1, 105, 200);
    expect_spans("a", "100-110");
    come("p", "a", RANGE_CLIENT, RUN(2) + 2, 210, 210);
    come("p", "", HEARTBEAT | RANGE_ENDS, RUN(2) + 2, 0, 211);
    expect_spans("a", "100-110 198-211");
}

static void a_delayed_feed_is_watched_as_far_as_it_has_come(void **state)
{
    come("p", "a", 0, 1, 100, 1000);
    come("p", "a", 0, 2, 1100, 2000);
    come("p", "", 0, 3, 0, 2050);
    expect_spans("a", "998-1150");
}

static void heartbeats_of_a_new_process_do_not_extend_the_old_run(void **state)
{
    come("p", "a", 0, 1, 100, 100);
    come("p", "a", 0, 2, 110, 110);
    assert_false(come("p", "", 0, 1, 0, 200));
    expect_spans("a", "100-110");
}

static void another_producer_does_not_cover_a_crash(void **state)
{
    for (uint64_t ends = 0; ends <= RANGE_ENDS; ends += RANGE_ENDS) {
        set_up(NULL);
        come("other", "a", RANGE_CLIENT, RUN(9) + 1, 50, 50);
        come("p", "a", RANGE_CLIENT, RUN(1) + 1, 100, 100);
        come("other", "", HEARTBEAT, RUN(9) + 1, 0, 105);
        come("p", "", HEARTBEAT | (uint8_t)ends, RUN(1) + 1, 0, 110);
        come("p", "a", RANGE_CLIENT, RUN(2) + 1, 200, 200);
        come("other", "a", RANGE_CLIENT, RUN(9) + 2, 300, 300);
        expect_spans("a", ends ? "50-300" : "50-110 200-300");
    }
}

static void live(uint64_t run, uint64_t from_s, uint64_t to_s)
{
    come("p", "a", RANGE_CLIENT, RUN(run) + 1, from_s, from_s);
    come("p", "a", RANGE_CLIENT, RUN(run) + 2, to_s, to_s);
}

static void expect_absences(const char *wanted)
{
    char text[256] = "";

    sources_visit_absences(&g, "a", put_span, text);
    assert_string_equal(text, wanted);
}

static void a_producer_is_absent_while_only_others_of_its_name_run(void **state)
{
    live(1, 1000, 9000);
    live(2, 1000, 2000);
    expect_absences("2000-9000");
    live(3, 3000, 9000);
    expect_absences("2000-3000 2000-3000");
    set_up(NULL);
    live(1, 1000, 9000);
    live(2, 5000, 9000);
    come("p", "a", RANGE_CLIENT, RUN(3) + 1, 7000, 7000);
    expect_absences("1000-5000");
}

static void a_restart_or_a_handover_is_no_absence(void **state)
{
    live(1, 1000, 2000);
    live(2, 3000, 4000);
    live(3, 3950, 5000);
    expect_absences("");
}

static void a_quiet_run_of_the_same_name_has_not_crashed(void **state)
{
    come("p", "a", RANGE_CLIENT, RUN(1) + 1, 100, 100);
    come("p", "a", RANGE_CLIENT, RUN(1) + 2, 110, 110);
    come("p", "a", RANGE_CLIENT, RUN(2) + 1, 200, 200);
    come("p", "a", RANGE_CLIENT, RUN(1) + 3, 300, 300);
    expect_spans("a", "100-300");
}

static void a_quiet_day_costs_an_entry_a_minute(void **state)
{
    uint32_t entries = 0;

    come("p", "a", RANGE_CLIENT, RUN(1) + 1, 100, 100);
    for (uint64_t s = 105; s <= 100 + 86400; s += 5)
        entries += come("p", "", HEARTBEAT, RUN(1) + 1, 0, s);
    assert_in_range(entries, 1440, 1460);
    assert_true(g.spans == 1 && g.span[0].to_ns >= (100 + 86400 - 60) * NS_PER_S);
}

static void a_heartbeat_reveals_a_stored_batch_that_is_lost(void **state)
{
    come("p", "a", RANGE_CLIENT, RUN(1) + 1, 100, 100);
    come("p", "", HEARTBEAT, RUN(1) + 2, 0, 101);
    gaps_check(&g);
    assert_true(gaps_of("a") == 1 && gaps_of("b") == 0);
    come("p", "a", RANGE_CLIENT, RUN(1) + 2, 100, 100);
    assert_int_equal(g.n, 0);
}

static void a_gap_with_unknown_sources_concerns_all(void **state)
{
    come("old", "", 0, 1, 100, 100);
    come("old", "a", 0, 3, 101, 101);
    come("old", "a", 0, 5, 102, 102);
    assert_true(gaps_of("a") == 2 && gaps_of("b") == 1);
    come("old", "a", RANGE_MORE_SOURCES, 6, 103, 103);
    assert_int_equal(gaps_of("b"), 2);
}

static void ten_thousand_brief_runs_displace_no_other(void **state)
{
    come("steady", "a", 0, 1, 100, 100);
    for (uint64_t i = 1; i <= 10000; i++) {
        char name[16];

        snprintf(name, sizeof name, "%ju", (uintmax_t)i);
        come(name, name, i % 2 ? RANGE_CLIENT : 0, RUN(i), 100 + i / 50, 100 + i / 50);
        if (i == 1000)
            come("steady", "a", 0, 2, 120, 120);
    }
    come("steady", "a", 0, 4, 400, 400);
    assert_true(gaps_of("a") == 1 && gaps_of("1") == 0);
    assert_true(g.runs < CLUSTER_RUNS_MAX / 2 && g.counts.evicted + g.counts.untracked == 0);
    expect_spans("a", "100-400");
}

static void spans_are_joined_and_cut(void **state)
{
    static const uint64_t times[][2] = { { 5, 6 }, { 1, 2 }, { 8, 9 }, { 6, 8 } };

    for (size_t i = 0; i < sizeof times / sizeof *times; i++)
        spans_add(&g, &(sluice_v1_Span){ .source = "a",
                                         .from_ns = times[i][0] * NS_PER_S,
                                         .to_ns = times[i][1] * NS_PER_S });
    expect_spans("a", "1-2 5-9");
    spans_cut(&g,
              &(sluice_v1_Span){ .source = "a", .from_ns = 6 * NS_PER_S, .to_ns = 7 * NS_PER_S });
    spans_cut(&g, &(sluice_v1_Span){ .source = "a", .from_ns = 0, .to_ns = 3 * NS_PER_S });
    expect_spans("a", "5-6 7-9");
    expect_spans("b", "");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup(a_stale_snapshot_does_not_cover_a_crash, set_up),
        cmocka_unit_test_setup(a_delayed_feed_is_watched_as_far_as_it_has_come, set_up),
        cmocka_unit_test_setup(heartbeats_of_a_new_process_do_not_extend_the_old_run, set_up),
        cmocka_unit_test_setup(another_producer_does_not_cover_a_crash, set_up),
        cmocka_unit_test_setup(a_producer_is_absent_while_only_others_of_its_name_run, set_up),
        cmocka_unit_test_setup(a_restart_or_a_handover_is_no_absence, set_up),
        cmocka_unit_test_setup(a_quiet_run_of_the_same_name_has_not_crashed, set_up),
        cmocka_unit_test_setup(a_quiet_day_costs_an_entry_a_minute, set_up),
        cmocka_unit_test_setup(a_heartbeat_reveals_a_stored_batch_that_is_lost, set_up),
        cmocka_unit_test_setup(a_gap_with_unknown_sources_concerns_all, set_up),
        cmocka_unit_test_setup(ten_thousand_brief_runs_displace_no_other, set_up),
        cmocka_unit_test_setup(spans_are_joined_and_cut, set_up),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
