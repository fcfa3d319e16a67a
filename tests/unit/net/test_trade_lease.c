/*
 * test_trade_lease.c - which senders of trades wait for each other, and for how long.
 */
#include <stdarg.h>
#include <stddef.h>
#include <setjmp.h>
#include <stdint.h>
#include <cmocka.h>

#include "net/trade_lease.h"

static struct trade_leases all;
static struct trade_lease a, b;
static uint64_t now_ns;

static uint64_t holds(const struct trade_lease *l) { return trade_lease_decide(&all, l, ++now_ns); }

/* a has the lease, and b is its rival. */
static int begin(void **state)
{
    all = (struct trade_leases){ 0 };
    a = b =
        (struct trade_lease){ 1, .writes = 7, .looks = { 7 }, .symbol = 1, .ids = 1, .takes = 1 };
    b.holder = b.ids = 2;
    return !holds(&a);
}

static void unrelated_senders_do_not_wait(void **state)
{
    struct trade_lease other[] = { b, b, b, b };

    other[0].symbol = 2;
    other[1].first_day = other[1].last_day = 1;
    other[2].ids = a.ids;
    other[3].looks[0] = 8;
    for (size_t i = 0; i < 4; i++)
        assert_true(holds(&other[i]));
    b.symbol = 0;
    assert_false(holds(&b));
}

static void a_holder_gives_way_after_its_receipts(void **state)
{
    assert_false(holds(&b));
    a.is_busy = true;
    assert_false(holds(&a) || holds(&b));
    a.is_busy = false;
    assert_false(holds(&a));
    assert_true(holds(&b));
}

static void a_silent_holder_loses_its_lease_only_to_a_rival(void **state)
{
    a.is_busy = true;
    now_ns += LEASE_NS;
    assert_true(holds(&a));
    now_ns += LEASE_NS - 2;
    assert_false(holds(&b));
    assert_true(holds(&b));
    b.takes = false;
    assert_false(holds(&b) || holds(&a));
}

static void a_slow_holder_may_ask_for_a_longer_lease(void **state)
{
    a.takes = UINT16_MAX;
    assert_true(holds(&a));
    now_ns += LEASE_TIMES_MAX * LEASE_NS - 2;
    assert_false(holds(&b));
    assert_true(holds(&b));
}

static void an_overtaken_request_ends_no_lease(void **state)
{
    a.serial = 1;
    assert_true(holds(&a));
    a.serial = a.takes = 0;
    assert_false(holds(&a) || holds(&b));
}

static void a_fence_ends_with_its_lease(void **state)
{
    const uint64_t first = holds(&a), second = holds(&a);

    assert_false(trade_lease_admits(&all, first));
    a.is_busy = true;
    assert_int_equal(holds(&a), second);
    now_ns += LEASE_NS;
    assert_true(trade_lease_admits(&all, second));
    b.writes = b.looks[0] = 0; /* of a sieve */
    assert_true(trade_lease_admits(&all, holds(&b)));
    assert_false(trade_lease_admits(&all, second));
}

static uint64_t unasked(const char *source, const char *files, uint32_t symbol, uint64_t day)
{
    return trade_fence_unasked(&(struct trades_unasked){ trade_source_hash(source, 1),
                                                         trade_source_hash(files, 1), symbol,
                                                         day * 86400 * NS_PER_S });
}

static void a_collector_that_has_asked_keeps_unasked_trades_out(void **state)
{
    const uint64_t own = unasked("x", "x", 1, 9), file = unasked("y", "x", 0, 9);

    a.holder = 3;
    a.first_day = a.last_day = 10;
    a.looks[1] = trade_source_hash("x", 1);
    assert_true(holds(&a) && trade_lease_admits(&all, own));
    a.ids = LEASE_COLLECTOR;
    assert_true(holds(&a) && trade_lease_admits(&all, unasked("y", "y", 1, 9)));
    assert_true(trade_lease_admits(&all, unasked("x", "x", 2, 9)));
    assert_true(trade_lease_admits(&all, unasked("x", "x", 1, 8)));
    a.first_day = a.last_day = 20; /* its first day still counts */
    assert_true(holds(&a));
    a.takes = false;
    assert_false(holds(&a) || trade_lease_admits(&all, own) || trade_lease_admits(&all, file));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup(unrelated_senders_do_not_wait, begin),
        cmocka_unit_test_setup(a_holder_gives_way_after_its_receipts, begin),
        cmocka_unit_test_setup(a_silent_holder_loses_its_lease_only_to_a_rival, begin),
        cmocka_unit_test_setup(a_slow_holder_may_ask_for_a_longer_lease, begin),
        cmocka_unit_test_setup(an_overtaken_request_ends_no_lease, begin),
        cmocka_unit_test_setup(a_fence_ends_with_its_lease, begin),
        cmocka_unit_test_setup(a_collector_that_has_asked_keeps_unasked_trades_out, begin),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
