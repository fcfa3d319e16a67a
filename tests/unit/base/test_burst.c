/*
 * test_burst.c - when the jobs pause, with a made-up node and clock.
 */
#include <stdarg.h>
#include <stddef.h>
#include <setjmp.h>
#include <stdint.h>
#include <cmocka.h>
#include <sys/param.h>

#include "base/job/burst.h"
#include "base/job/pause.h"

#define MIB         ((uint64_t)1 << 20)
#define LOOKS_PER_S 10u

static struct burst burst;
static struct burst_facts facts;
static uint64_t work_bytes_per_s; /* of the jobs, unless they pause */

/* Of datagrams, which get the long pause. */
static int begin_a_burst(void **state)
{
    burst = (struct burst){ 0 };
    facts = (struct burst_facts){ .backlog_bytes_max = 1500 * MIB,
                                  .bytes_per_s = 20 * MIB,
                                  .datagrams_per_s = 150000,
                                  .cores = 2 };
    work_bytes_per_s = 20 * MIB;
    return 0;
}

/* The jobs can do 50 MiB a second. Paced producers send 15, and others 80. */
static int begin_with_connections(void **state)
{
    (void)begin_a_burst(state);
    facts.datagrams_per_s = 0;
    facts.bytes_per_s = 80 * MIB;
    work_bytes_per_s = 50 * MIB;
    return 0;
}

/* Returns how many of the looks have paused the jobs. */
static unsigned look(unsigned looks)
{
    unsigned paused = 0;

    for (unsigned i = 0; i < looks; i++) {
        facts.now_ns += NS_PER_S / LOOKS_PER_S;
        facts.given_bytes += facts.bytes_per_s / LOOKS_PER_S;
        facts.backlog_bytes += facts.bytes_per_s / LOOKS_PER_S;
        if (!burst.pauses)
            facts.backlog_bytes -= MIN(facts.backlog_bytes, work_bytes_per_s / LOOKS_PER_S);
        facts.pacing_bytes = facts.backlog_bytes;
        paused += burst_decide(&burst, &facts);
        facts.is_demanded = false;
    }
    return paused;
}

static void little_ingest_on_a_busy_machine_is_no_burst(void **state)
{
    facts.bytes_per_s = BURST_BYTES_PER_S - 1;
    assert_int_equal(look(100), 0);
}

static void one_idle_core_of_many_prevents_the_pause(void **state)
{
    facts.cores = 64;
    facts.idle_cores = 1;
    assert_int_equal(look(100), 0);
}

static void the_idle_time_that_a_pause_makes_does_not_end_it(void **state)
{
    assert_int_equal(look(1), 1);
    facts.idle_cores = 0.8;
    assert_int_equal(look(20), 20);
    facts.cores = 1;
    assert_int_equal(look(20), BURST_CALM_LOOKS - 1);
}

static void the_pause_ends_with_the_load(void **state)
{
    assert_int_equal(look(10), 10);
    facts.bytes_per_s = 0;
    assert_int_equal(look(100), BURST_CALM_LOOKS - 1);
}

static void an_endless_load_gets_one_pause_until_the_jobs_catch_up(void **state)
{
    assert_int_equal(look(100000), 30 * LOOKS_PER_S);
    facts.bytes_per_s = 0;
    assert_int_equal(look(400), 0);
    facts.bytes_per_s = 20 * MIB;
    assert_int_equal(look(100000), 30 * LOOKS_PER_S);
}

static void short_pauses_do_not_add_up_without_end(void **state)
{
    for (unsigned i = 0; i < 1000; i++) {
        facts.idle_cores = i % 2;
        (void)look(10);
    }
    assert_true(facts.backlog_bytes <= BURST_CAUGHT_UP_BYTES + 30 * facts.bytes_per_s);
}

static void the_backlog_is_bounded(void **state)
{
    work_bytes_per_s = facts.bytes_per_s = 500 * MIB;
    assert_int_equal(look(1000), 3 * LOOKS_PER_S);
    assert_int_equal(facts.backlog_bytes, facts.backlog_bytes_max);
}

static void work_from_before_the_start_comes_first(void **state)
{
    facts.backlog_bytes = JOBS_BACKLOG_UNKNOWN;
    assert_false(burst_decide(&burst, &facts));
}

static void a_demand_ends_the_pause_and_bars_the_next(void **state)
{
    assert_int_equal(look(10), 10);
    facts.is_demanded = true;
    assert_int_equal(look(10 * LOOKS_PER_S), 0);
    assert_int_equal(look(1), 1);
}

static void a_short_disk_ends_the_pause(void **state)
{
    assert_int_equal(look(10), 10);
    facts.disk_is_short = true;
    assert_int_equal(look(1000), 0);
}

static void a_signer_interrupts_the_pause(void **state)
{
    assert_int_equal(look(10), 10);
    facts.signer_waits = true;
    assert_int_equal(look(5), 0);
    facts.signer_waits = false;
    assert_int_equal(look(1), 1);
}

static void merges_pause_only_while_nothing_suffers(void **state)
{
    assert_true(burst_spares_merges(20, 10, 1024, false));
    assert_false(burst_spares_merges(20, 10, 1024, true));
    assert_false(burst_spares_merges(10 + BURST_RUNS_MAX, 10, 1024, false));
    assert_false(burst_spares_merges(512, 512, 1024, false));
}

static void an_idle_node_ends_the_pause_at_once_and_may_pause_again(void **state)
{
    assert_int_equal(look(5), 5);
    facts.bytes_per_s = 0;
    facts.idle_cores = 2;
    assert_int_equal(look(1), 0);
    facts.bytes_per_s = 20 * MIB; /* the disk had only stalled */
    facts.idle_cores = 0;
    assert_int_equal(look(5), 5);
}

static void a_watched_node_keeps_up_instead_of_pausing(void **state)
{
    facts.is_watched = true;
    assert_int_equal(look(600), 0);
    assert_true(burst.keeps_up);
    facts.is_watched = false;
    assert_int_equal(look(1), 1);
    assert_false(burst.keeps_up);
}

static void keeping_up_yields_to_datagrams_and_to_a_lack_of_memory(void **state)
{
    facts.is_watched = facts.loses_datagrams = true;
    facts.idle_cores = 1; /* so the index is not the cause */
    assert_int_equal(look(1), 0);
    assert_true(burst.keeps_up);
    facts.idle_cores = 0;
    assert_int_equal(look(1), 1);
    facts.loses_datagrams = false;
    assert_int_equal(look(200), BURST_LOSS_NS / NS_PER_S * LOOKS_PER_S - 1);
    assert_true(burst.keeps_up);
    facts.memory_is_short = true;
    (void)look(1);
    assert_false(burst.keeps_up);
}

static void saturating_connections_get_one_short_pause_and_then_backpressure(void **state)
{
    unsigned paused = look(3 * LOOKS_PER_S), paced = 0;

    assert_int_equal(paused, 3 * LOOKS_PER_S);
    assert_false(burst.paces);
    for (unsigned i = 0; i < 600 * LOOKS_PER_S; i++) {
        paused += look(1);
        paced += burst.paces;
        facts.bytes_per_s = (burst.paces ? 15 : 80) * MIB;
        if (i > 10 * LOOKS_PER_S)
            assert_true(facts.backlog_bytes <= BURST_PACE_BYTES + 8 * MIB);
    }
    assert_int_equal(paused, 3 * LOOKS_PER_S);
    assert_in_range(paced, 200 * LOOKS_PER_S, 400 * LOOKS_PER_S);
}

static void the_pace_settles_at_what_the_jobs_can_do_and_does_not_end(void **state)
{
    const uint64_t event_bytes = 168;

    facts.bytes_per_s = 300 * MIB;
    for (unsigned i = 0; i < 600 * LOOKS_PER_S; i++) {
        (void)look(1);
        assert_true(burst.pauses || burst.paces);
        assert_in_range(burst.paced_per_s, BURST_SLOWEST_PER_S, 8 * BURST_SLOWEST_PER_S);
        if (burst.paces)
            facts.bytes_per_s = burst.paced_per_s * event_bytes;
    }
    assert_in_range(facts.bytes_per_s, work_bytes_per_s - MIB, work_bytes_per_s + MIB);
    assert_in_range(facts.backlog_bytes, BURST_PACE_BYTES, BURST_SLOWEST_BYTES);
}

static void a_steady_load_pauses_only_at_its_start_and_when_it_doubles(void **state)
{
    facts.bytes_per_s = 20 * MIB;
    assert_int_equal(look(600 * LOOKS_PER_S), 3 * LOOKS_PER_S);
    assert_int_equal(facts.backlog_bytes, 0);
    facts.bytes_per_s = 30 * MIB;
    assert_int_equal(look(10), 0);
    facts.bytes_per_s = 45 * MIB;
    assert_int_equal(look(600 * LOOKS_PER_S), 3 * LOOKS_PER_S);
}

static void a_burst_after_a_quiet_time_gets_a_pause_again(void **state)
{
    assert_int_equal(look(20), 20);
    facts.bytes_per_s = 0;
    (void)look(10 * LOOKS_PER_S);
    facts.bytes_per_s = 80 * MIB;
    assert_int_equal(look(20), 20);
}

static void lost_datagrams_resume_the_pause_and_a_few_others_do_not(void **state)
{
    facts.datagrams_per_s = BURST_DATAGRAMS_PER_S - 1;
    assert_int_equal(look(40), 3 * LOOKS_PER_S);
    facts.loses_datagrams = true;
    assert_int_equal(look(10), 10);
    assert_false(burst.paces);
}

static void a_long_pause_ends_when_half_a_core_is_idle(void **state)
{
    assert_int_equal(look(1), 1);
    facts.idle_cores = 0.85;
    assert_int_equal(look(600 * LOOKS_PER_S), 3 * LOOKS_PER_S + BURST_CALM_LOOKS - 2);
}

static void a_job_that_never_catches_up_slows_producers_only_for_a_while(void **state)
{
    unsigned paced = 0;

    work_bytes_per_s = 0;
    for (unsigned i = 0; i < 600 * LOOKS_PER_S; i++) {
        (void)look(1);
        paced += burst.paces;
    }
    assert_int_equal(paced, BURST_PACE_NS_MAX / NS_PER_S * LOOKS_PER_S);
}

static void backpressure_that_leaves_a_core_idle_hurries_the_index(void **state)
{
    (void)look(60);
    assert_true(burst.paces);
    assert_false(burst.hurries);
    facts.idle_cores = 1;
    (void)look(BURST_IDLE_LOOKS - 1);
    assert_false(burst.hurries);
    (void)look(1);
    assert_true(burst.hurries);
    facts.bytes_per_s = 0; /* no producer waits any more */
    (void)look(1);
    assert_false(burst.hurries);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup(little_ingest_on_a_busy_machine_is_no_burst, begin_a_burst),
        cmocka_unit_test_setup(one_idle_core_of_many_prevents_the_pause, begin_a_burst),
        cmocka_unit_test_setup(the_idle_time_that_a_pause_makes_does_not_end_it, begin_a_burst),
        cmocka_unit_test_setup(the_pause_ends_with_the_load, begin_a_burst),
        cmocka_unit_test_setup(an_endless_load_gets_one_pause_until_the_jobs_catch_up,
                               begin_a_burst),
        cmocka_unit_test_setup(short_pauses_do_not_add_up_without_end, begin_a_burst),
        cmocka_unit_test_setup(the_backlog_is_bounded, begin_a_burst),
        cmocka_unit_test_setup(work_from_before_the_start_comes_first, begin_a_burst),
        cmocka_unit_test_setup(a_demand_ends_the_pause_and_bars_the_next, begin_a_burst),
        cmocka_unit_test_setup(a_short_disk_ends_the_pause, begin_a_burst),
        cmocka_unit_test_setup(a_signer_interrupts_the_pause, begin_a_burst),
        cmocka_unit_test_setup(merges_pause_only_while_nothing_suffers, begin_a_burst),
        cmocka_unit_test_setup(an_idle_node_ends_the_pause_at_once_and_may_pause_again,
                               begin_a_burst),
        cmocka_unit_test_setup(a_watched_node_keeps_up_instead_of_pausing, begin_a_burst),
        cmocka_unit_test_setup(keeping_up_yields_to_datagrams_and_to_a_lack_of_memory,
                               begin_a_burst),
        cmocka_unit_test_setup(saturating_connections_get_one_short_pause_and_then_backpressure,
                               begin_with_connections),
        cmocka_unit_test_setup(a_steady_load_pauses_only_at_its_start_and_when_it_doubles,
                               begin_with_connections),
        cmocka_unit_test_setup(a_burst_after_a_quiet_time_gets_a_pause_again,
                               begin_with_connections),
        cmocka_unit_test_setup(lost_datagrams_resume_the_pause_and_a_few_others_do_not,
                               begin_with_connections),
        cmocka_unit_test_setup(the_pace_settles_at_what_the_jobs_can_do_and_does_not_end,
                               begin_with_connections),
        cmocka_unit_test_setup(a_job_that_never_catches_up_slows_producers_only_for_a_while,
                               begin_with_connections),
        cmocka_unit_test_setup(backpressure_that_leaves_a_core_idle_hurries_the_index,
                               begin_with_connections),
        cmocka_unit_test_setup(a_long_pause_ends_when_half_a_core_is_idle, begin_a_burst),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
