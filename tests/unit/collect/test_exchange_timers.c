/*
 * test_exchange_timers.c - when a collector reports a silent stream and renews a connection, on a
 * virtual clock. docs/design/collect.md has the rules.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "tests/unit/collect/virtual_exchange.h"

#define WARM_MS    60000u /* enough for the reader to learn each stream's pace */
#define RENEW_MS   90000u
#define OVERLAP_MS 3000u /* the defaults of an exchange's description */
#define STALL_MS   30000u
#define QUIET_MS   300000u
#define CONFIRM_MS 20000u

static struct market *const first = &rig.market[FIRST], *const second = &rig.market[SECOND];

/* Trades in both markets, the second of which is always busy. Ends with a trade in each. */
static void warm_up(uint64_t first_period_ms)
{
    first->period_ms = first_period_ms;
    second->period_ms = 500;
    pass(WARM_MS);
    assert_int_equal(rig.sockets, 1);
    assert_int_equal(rig.errors + first->alarms + second->alarms, 0);
}

/* Is all time covered, from the end of the warm-up until a second ago? */
static bool is_complete(const struct market *m)
{
    return !m->has_missing &&
           memchr(&m->is_covered[WARM_MS], 0, rig.elapsed_ms - 1000 - WARM_MS) == NULL;
}

static void expect_undisturbed(const struct market *m)
{
    assert_int_equal(m->alarms, 0);
    assert_int_equal(m->subscriptions, rig.sockets);
    assert_true(is_complete(m));
}

/* Expects a counter to rise by one after so many milliseconds, with a tolerance of one turn. */
static void expect_rise_after(const unsigned *counter, uint64_t ms)
{
    const unsigned before = *counter;

    pass(ms - TURN_MS);
    assert_int_equal(*counter, before);
    pass(2 * TURN_MS);
    assert_int_equal(*counter, before + 1);
}

static void a_dead_stream_is_reported_and_subscribed_again_alone(void **state)
{
    warm_up(500);
    rig.socket[0].is_subscribed[FIRST] = false;
    expect_rise_after(&first->alarms, SILENCE_MS);
    pass(5000);
    assert_false(first->is_failing);
    assert_true(first->has_missing);
    assert_null(memchr(&first->is_covered[WARM_MS + 1], 1, SILENCE_MS));
    assert_int_equal(first->subscriptions, 2);
    assert_int_equal(rig.sockets, 1);
    expect_undisturbed(second);
}

static void a_slow_stream_may_be_silent_for_eight_of_its_pauses(void **state)
{
    warm_up(5000);
    first->period_ms = 0;
    expect_rise_after(&first->alarms, 8 * 5000);
}

static void the_pause_between_new_subscriptions_doubles(void **state)
{
    warm_up(500);
    first->period_ms = 0;
    pass(SILENCE_MS + 1000);
    for (unsigned attempt = 0; attempt < 7; attempt++) {
        assert_int_equal(first->subscriptions, 2 + attempt);
        pass(2000u << attempt);
    }
    assert_int_equal(first->alarms, 1);
}

static void a_silence_of_zero_allows_any_pause(void **state)
{
    rig.silence_ms = 0;
    warm_up(500);
    first->period_ms = 0;
    pass(20 * SILENCE_MS);
    trade(FIRST);
    pass(TURN_MS);
    expect_undisturbed(first);
}

static void halt_and_reopen_second(void)
{
    warm_up(500);
    first->period_ms = second->period_ms = 0;
    pass(10 * SILENCE_MS);
    second->period_ms = 500;
    pass(500);
}

static void a_market_may_reopen_a_little_later_than_another(void **state)
{
    halt_and_reopen_second();
    pass(SILENCE_MS / 2 - 2 * TURN_MS);
    trade(FIRST);
    pass(500);
    expect_undisturbed(first);
    expect_undisturbed(second);
}

static void a_stream_that_does_not_reopen_is_dead_after_half_of_the_silence(void **state)
{
    halt_and_reopen_second();
    expect_rise_after(&first->alarms, SILENCE_MS / 2);
}

static void messages_that_wait_for_a_suspended_collector_are_no_silence(void **state)
{
    warm_up(500);
    pass_suspended(20 * SILENCE_MS);
    pass(5000);
    assert_int_equal(rig.sockets, 1);
    expect_undisturbed(first);
    expect_undisturbed(second);
}

static void a_connection_that_answers_no_ping_is_replaced_and_leaves_a_gap(void **state)
{
    warm_up(500);
    rig.socket[0].is_frozen = true;
    expect_rise_after(&rig.errors, STALL_MS);
    pass(5000);
    assert_int_equal(rig.sockets, 2);
    assert_null(memchr(&first->is_covered[WARM_MS + 1], 1, STALL_MS));
    assert_true(first->is_covered[rig.elapsed_ms - 1000]);
}

static void a_renewal_comes_on_time_and_leaves_no_gap(void **state)
{
    rig.reader->channel[CHANNEL_TRADES].keys.renew_ms = RENEW_MS;
    warm_up(500);
    expect_rise_after(&rig.sockets, RENEW_MS - WARM_MS);
    pass(OVERLAP_MS);
    assert_true(rig.socket[0].is_open);
    pass(2000);
    assert_false(rig.socket[0].is_open);
    pass(5000);
    expect_undisturbed(first);
    expect_undisturbed(second);
}

/* The first market is too thin to have a known pace, so only a renewal checks its silence. */
static void renew_for_thin_stream(void)
{
    warm_up(20000);
    first->period_ms = 0;
    expect_rise_after(&rig.sockets, QUIET_MS);
    pass(10 * OVERLAP_MS);
    assert_true(rig.socket[0].is_open);
}

static void the_old_connection_stays_until_a_thin_stream_proves_to_be_quiet(void **state)
{
    renew_for_thin_stream();
    first->period_ms = 500;
    pass(3 * OVERLAP_MS);
    assert_false(rig.socket[0].is_open);
    expect_undisturbed(first);
}

static void a_thin_stream_that_was_dead_on_the_old_connection_gets_a_gap(void **state)
{
    renew_for_thin_stream();
    rig.socket[0].is_subscribed[FIRST] = false;
    first->period_ms = 500;
    pass(3 * OVERLAP_MS);
    assert_false(rig.socket[0].is_open);
    assert_null(memchr(&first->is_covered[WARM_MS + 1], 1, QUIET_MS));
    assert_true(first->is_covered[rig.elapsed_ms - 1000]);
    expect_undisturbed(second);
}

/* Lets the exchange confirm by name. Returns once both symbols are subscribed, neither of which is
 * confirmed yet. Nobody trades. */
static void subscribe_unconfirmed(const char *confirm_list)
{
    rig.reader->channel[CHANNEL_TRADES].keys.confirm_ms = CONFIRM_MS;
    rig.reader->channel[CHANNEL_TRADES].keys.confirm_list = confirm_list;
    while (first->subscriptions == 0)
        pass(TURN_MS);
}

static void an_unconfirmed_stream_fails_until_it_is_confirmed(void **state)
{
    subscribe_unconfirmed(NULL);
    confirm(&rig.socket[0], SECOND);
    second->period_ms = 500;
    expect_rise_after(&first->alarms, CONFIRM_MS);
    for (unsigned s = 0; s < 60; s++) {
        pass(1000);
        assert_true(first->is_failing);
    }
    assert_true(first->subscriptions > 2);
    confirm(&rig.socket[0], FIRST);
    pass(6000);
    assert_false(first->is_failing);
    assert_int_equal(rig.sockets, 1);
    expect_undisturbed(second);
}

static void a_stream_that_a_list_leaves_out_fails_soon(void **state)
{
    subscribe_unconfirmed("accepted");
    pass(CONFIRM_MS / 2);
    confirm(&rig.socket[0], SECOND);
    expect_rise_after(&first->alarms, 2000 + TURN_MS);
    assert_int_equal(second->alarms, 0);
}

static void slow_confirmations_raise_no_alarm(void **state)
{
    subscribe_unconfirmed(NULL);
    confirm(&rig.socket[0], SECOND);
    pass(CONFIRM_MS - 1000);
    confirm(&rig.socket[0], FIRST);
    pass_suspended(STALL_MS); /* the reply waits in the socket beyond every limit */
    pass(2 * CONFIRM_MS);
    assert_int_equal(rig.errors + first->alarms + second->alarms, 0);
    assert_int_equal(first->subscriptions, 1);
}

static void a_connection_that_stalls_before_it_confirms_fails_no_stream(void **state)
{
    subscribe_unconfirmed(NULL);
    rig.socket[0].is_frozen = true;
    while (first->subscriptions == 1)
        pass(TURN_MS);
    assert_int_equal(rig.sockets, 2);
    confirm(&rig.socket[1], FIRST);
    confirm(&rig.socket[1], SECOND);
    pass(2 * CONFIRM_MS);
    assert_int_equal(first->alarms + second->alarms, 0);
}

static void an_unconfirmed_stream_does_not_take_over_in_a_renewal(void **state)
{
    rig.reader->channel[CHANNEL_TRADES].keys.renew_ms = RENEW_MS;
    subscribe_unconfirmed(NULL);
    warm_up(500);
    while (first->subscriptions == 1)
        pass(TURN_MS);
    rig.socket[1].is_subscribed[FIRST] = false;
    pass(4 * OVERLAP_MS);
    assert_true(rig.socket[0].is_open);
    rig.socket[1].is_subscribed[FIRST] = true;
    pass(4 * OVERLAP_MS);
    assert_false(rig.socket[0].is_open);
    expect_undisturbed(first);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, rig_open, rig_close)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(a_dead_stream_is_reported_and_subscribed_again_alone),
        TEST(a_slow_stream_may_be_silent_for_eight_of_its_pauses),
        TEST(the_pause_between_new_subscriptions_doubles),
        TEST(a_silence_of_zero_allows_any_pause),
        TEST(a_market_may_reopen_a_little_later_than_another),
        TEST(a_stream_that_does_not_reopen_is_dead_after_half_of_the_silence),
        TEST(messages_that_wait_for_a_suspended_collector_are_no_silence),
        TEST(a_connection_that_answers_no_ping_is_replaced_and_leaves_a_gap),
        TEST(a_renewal_comes_on_time_and_leaves_no_gap),
        TEST(the_old_connection_stays_until_a_thin_stream_proves_to_be_quiet),
        TEST(a_thin_stream_that_was_dead_on_the_old_connection_gets_a_gap),
        TEST(an_unconfirmed_stream_fails_until_it_is_confirmed),
        TEST(a_stream_that_a_list_leaves_out_fails_soon),
        TEST(slow_confirmations_raise_no_alarm),
        TEST(a_connection_that_stalls_before_it_confirms_fails_no_stream),
        TEST(an_unconfirmed_stream_does_not_take_over_in_a_renewal),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
