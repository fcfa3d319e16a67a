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

static bool holds(const struct trade_lease *l) { return trade_lease_decide(&all, l, ++now_ns); }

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
    now_ns += LEASE_SEND_NS + LEASE_DRAIN_NS;
    assert_true(holds(&a));
    now_ns += LEASE_SEND_NS + LEASE_DRAIN_NS - 2;
    assert_false(holds(&b));
    assert_true(holds(&b));
    b.takes = false;
    assert_false(holds(&b) || holds(&a));
}

static void an_overtaken_request_ends_no_lease(void **state)
{
    a.serial = 1;
    assert_true(holds(&a));
    a.serial = a.takes = 0;
    assert_false(holds(&a) || holds(&b));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup(unrelated_senders_do_not_wait, begin),
        cmocka_unit_test_setup(a_holder_gives_way_after_its_receipts, begin),
        cmocka_unit_test_setup(a_silent_holder_loses_its_lease_only_to_a_rival, begin),
        cmocka_unit_test_setup(an_overtaken_request_ends_no_lease, begin),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
