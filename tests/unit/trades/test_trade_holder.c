/*
 * test_trade_holder.c - a holder of a lease against the leader's rules, and the counter of pairs.
 */
#include <stdarg.h>
#include <stddef.h>
#include <setjmp.h>
#include <stdint.h>
#include <cmocka.h>

#include "net/trades/trade_holder.h"
#include "trades/trade_pairs.h"

static const struct trade_span today = { 5, 5, 0 }, tomorrow = { 6, 6, 0 };
static struct trade_leases leader;
static struct trade_holder a, b;
static uint64_t now_ns;

static enum holder_state ask(struct trade_holder *h, enum holder_request kind, bool is_busy)
{
    now_ns++;
    const uint64_t fence =
        trade_lease_decide(&leader, trade_holder_request(h, kind, is_busy), now_ns);

    trade_holder_answer(h, &(struct trade_grant){ .barrier = fence != 0, .fence = fence }, now_ns);
    return h->state;
}

/* Gives the lease for today to a, and makes b its rival. */
static int begin(void **state)
{
    trade_leases_init(&leader, 0, false, 0);
    trade_holder_init(&a, 1);
    trade_holder_init(&b, 2);
    a.lease.writes = a.lease.looks[0] = b.lease.writes = b.lease.looks[0] = 7;
    trade_holder_need(&a, today, false, now_ns);
    trade_holder_need(&b, today, false, now_ns);
    return ask(&a, HOLDER_TAKE, false) != HOLDER_CURRENT;
}

static void after_its_turn_a_holder_keeps_its_fence_only_for_batches_in_flight(void **state)
{
    trade_holder_need(&a, today, true, now_ns);
    const uint64_t fence = trade_holder_grant(&a).fence;

    assert_int_equal(ask(&b, HOLDER_TAKE, false), HOLDER_FREE);
    now_ns += HOLDER_TURN_NS;
    trade_holder_need(&a, today, true, now_ns);
    assert_int_equal(ask(&a, HOLDER_TAKE, true), HOLDER_SPENT);
    assert_true(trade_lease_admits(&leader, fence));
    assert_int_equal(ask(&a, HOLDER_TAKE, false), HOLDER_FREE);
    assert_int_equal(ask(&b, HOLDER_TAKE, false), HOLDER_CURRENT);
}

static void a_busy_holder_keeps_the_days_of_its_batches(void **state)
{
    now_ns += HOLDER_TURN_NS;
    trade_holder_need(&a, tomorrow, true, now_ns);
    assert_int_equal(ask(&a, HOLDER_TAKE, true), HOLDER_CURRENT);
    assert_int_equal(ask(&b, HOLDER_TAKE, false), HOLDER_FREE);
}

static void a_busy_holder_outlasts_silence_but_not_an_election(void **state)
{
    (void)trade_holder_request(&a, HOLDER_TEND, true);
    trade_holder_answer(&a, NULL, now_ns);
    assert_int_equal(trade_holder_due_ns(&a), now_ns + HOLDER_TURN_NS);
    trade_leases_init(&leader, 100, false, 0);
    assert_int_equal(ask(&a, HOLDER_TEND, true), HOLDER_FREE);
    assert_int_equal(trade_holder_due_ns(&a), UINT64_MAX);
}

static void two_stored_trades_make_two_of_three_equal_ones_duplicates(void **state)
{
    struct trade_digest paired[4], trade[] = { { .key = 1 }, { .key = 2 }, { .key = 3 } };
    struct trade_pairs pairs = { .paired = paired, .room = 4 };

    for (size_t i = 0; i < 6; i++)
        assert_int_equal(trade_pairs_take(&pairs, &trade[i % 3], 2), i % 3 < 2);
    assert_false(trade_pairs_take(&pairs, &trade[1], 1)); /* a failover has removed its partner */
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup(after_its_turn_a_holder_keeps_its_fence_only_for_batches_in_flight,
                               begin),
        cmocka_unit_test_setup(a_busy_holder_keeps_the_days_of_its_batches, begin),
        cmocka_unit_test_setup(a_busy_holder_outlasts_silence_but_not_an_election, begin),
        cmocka_unit_test(two_stored_trades_make_two_of_three_equal_ones_duplicates),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
