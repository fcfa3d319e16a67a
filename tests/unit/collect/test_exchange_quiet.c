/*
 * test_exchange_quiet.c - when a sparse channel counts as dead, and which quiet time is covered, on
 * a virtual clock. docs/design/collect.md has the rules.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "tests/unit/collect/virtual_exchange.h"

#define MINUTE_MS 60000u
#define EDGE_MS   3000u /* of a quiet time, which may stay uncovered */

/* The rig counts a link's failures for the second market. */
static struct market *const first = &rig.market[FIRST], *const second = &rig.market[SECOND];

static struct exchange_keys *keys(void) { return &rig.reader->channel[CHANNEL_TRADES].keys; }

static bool has_all(const struct market *m, uint64_t from_ms, uint64_t to_ms)
{
    return memchr(&m->is_covered[from_ms], 0, to_ms - from_ms) == NULL;
}

static bool has_none(const struct market *m, uint64_t from_ms, uint64_t to_ms)
{
    return memchr(&m->is_covered[from_ms], 1, to_ms - from_ms) == NULL;
}

static void trade_for(struct market *m, uint64_t period_ms, uint64_t ms)
{
    m->period_ms = period_ms;
    pass(ms);
    m->period_ms = 0;
}

/* Sends the last pings, and takes their pongs. Returns whether all have come. */
static bool stop(void)
{
    pass_suspended(TURN_MS);
    (void)exchange_stop_do_work(rig.reader, now_ns(), unix_ms() * NS_PER_MS);
    return exchange_stop_do_work(rig.reader, now_ns(), unix_ms() * NS_PER_MS);
}

static void a_busy_sparse_stream_that_dies_fails_alone(void **state)
{
    keys()->sparse = true;
    first->period_ms = 500;
    pass(MINUTE_MS);
    rig.socket[0].is_subscribed[FIRST] = false;
    pass(MINUTE_MS);
    assert_int_equal(first->alarms, 1);
    assert_false(first->is_failing);
    assert_true(first->has_missing && has_none(first, MINUTE_MS + 1, MINUTE_MS + 3 * SILENCE_MS));
    assert_false(second->alarms > 0 || second->has_missing);
}

static void bursts_of_a_sparse_channel_raise_no_alarm(void **state)
{
    keys()->sparse = true;
    trade_for(first, 100, SILENCE_MS);
    pass(2 * MINUTE_MS);
    trade_for(first, 100, MINUTE_MS);
    pass(25 * MINUTE_MS);
    assert_int_equal(first->alarms + second->alarms, 0);
    assert_false(first->has_missing || second->has_missing);
    assert_int_equal(rig.sockets, 1);
}

static void a_busy_link_of_thin_streams_fails_until_any_has_an_event(void **state)
{
    keys()->sparse = true;
    trade_for(first, 2000, MINUTE_MS);
    trade_for(second, 2000, MINUTE_MS);
    pass(MINUTE_MS);
    assert_true(second->is_failing && first->has_missing && second->has_missing);
    assert_true(rig.sockets > 1);
    trade_for(first, MINUTE_MS, 3 * MINUTE_MS / 2);
    assert_false(second->is_failing);
    assert_true(has_none(first, 2 * MINUTE_MS, 4 * MINUTE_MS));
}

static void events_of_the_whole_market_cover_a_symbol_until_they_stop(void **state)
{
    keys()->sparse = keys()->whole_market = true;
    second->period_ms = 500;
    trade_for(first, 500, MINUTE_MS);
    trade_for(second, 500, 2 * MINUTE_MS);
    assert_true(has_all(first, MINUTE_MS, 3 * MINUTE_MS - keys()->ping_ms - EDGE_MS));
    assert_int_equal(first->alarms + second->alarms, 0);
    pass(MINUTE_MS);
    assert_true(second->is_failing && first->has_missing);
    assert_true(has_none(first, 3 * MINUTE_MS, rig.elapsed_ms));
}

static void expect_stop_to_cover(uint64_t quiet_ms)
{
    trade_for(first, 1000, 2000);
    pass(quiet_ms);
    assert_true(has_none(first, EDGE_MS, rig.elapsed_ms));
    assert_true(stop());
    assert_true(has_all(first, EDGE_MS, rig.elapsed_ms - EDGE_MS));
    assert_true(has_all(second, EDGE_MS, rig.elapsed_ms - EDGE_MS));
}

static void a_stop_covers_quiet_streams(void **state) { expect_stop_to_cover(MINUTE_MS); }

static void a_stop_covers_quiet_streams_during_a_renewal(void **state)
{
    expect_stop_to_cover(6 * MINUTE_MS);
    assert_true(rig.socket[0].is_open && rig.socket[1].is_open);
}

static void a_stop_covers_streams_without_events_across_a_renewal(void **state)
{
    pass(6 * MINUTE_MS);
    assert_false(rig.socket[0].is_open);
    assert_true(stop());
    assert_true(has_all(first, EDGE_MS, rig.elapsed_ms - EDGE_MS));
}

static void a_stop_covers_nothing_without_a_pong(void **state)
{
    pass(MINUTE_MS);
    rig.socket[0].is_frozen = true;
    assert_false(stop());
    assert_true(has_none(first, 0, rig.elapsed_ms));
}

static void a_stop_does_not_cover_an_unusual_silence(void **state)
{
    trade_for(first, 500, MINUTE_MS);
    pass(SILENCE_MS - 1000);
    assert_true(stop());
    assert_true(has_none(first, MINUTE_MS + 1, rig.elapsed_ms));
    assert_true(has_none(second, 0, rig.elapsed_ms));
}

static void the_wait_for_a_first_event_is_covered_if_the_stream_is_thin(void **state)
{
    trade_for(first, MINUTE_MS, 3 * MINUTE_MS / 2);
    assert_true(has_all(first, EDGE_MS, MINUTE_MS));
}

static void the_wait_is_not_covered_if_the_stream_is_busy(void **state)
{
    second->period_ms = 500;
    pass(MINUTE_MS);
    trade_for(first, 2000, MINUTE_MS);
    assert_true(has_none(first, 0, MINUTE_MS));
}

static void the_wait_is_not_covered_if_a_busy_link_began_late(void **state)
{
    pass(MINUTE_MS);
    trade(FIRST);
    trade_for(second, 500, MINUTE_MS);
    assert_true(has_none(first, 0, MINUTE_MS));
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, rig_open, rig_close)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(a_busy_sparse_stream_that_dies_fails_alone),
        TEST(bursts_of_a_sparse_channel_raise_no_alarm),
        TEST(a_busy_link_of_thin_streams_fails_until_any_has_an_event),
        TEST(events_of_the_whole_market_cover_a_symbol_until_they_stop),
        TEST(a_stop_covers_quiet_streams),
        TEST(a_stop_covers_quiet_streams_during_a_renewal),
        TEST(a_stop_covers_streams_without_events_across_a_renewal),
        TEST(a_stop_covers_nothing_without_a_pong),
        TEST(a_stop_does_not_cover_an_unusual_silence),
        TEST(the_wait_for_a_first_event_is_covered_if_the_stream_is_thin),
        TEST(the_wait_is_not_covered_if_the_stream_is_busy),
        TEST(the_wait_is_not_covered_if_a_busy_link_began_late),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
