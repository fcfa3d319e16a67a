/*
 * test_send_rollback.c - receipts and Welcomes that only resemble a failover put nothing at risk.
 */
#include <stdarg.h>
#include <stddef.h>
#include <setjmp.h>
#include <stdint.h>
#include <cmocka.h>

#include "cli/send/send_rollback.h"
#include "client/sluice.h"

static void receive(struct send_rollback *b, uint64_t epoch, uint64_t stored)
{
    const struct sluice_receipt r = { .epoch = epoch, .durability = SLUICE_QUORUM };

    send_rollback_receipt(b, &r, stored);
}

static void the_first_known_epoch_is_no_failover(void **state)
{
    struct send_rollback b = { 0 };

    send_rollback_welcome(&b, 0);
    receive(&b, 0, 5); /* only duplicates */
    receive(&b, 1, 2);
    assert_int_equal(b.at_risk, 0);
    receive(&b, 2, 1);
    assert_int_equal(b.at_risk, 7);
}

static void an_old_welcome_is_no_second_failover(void **state)
{
    struct send_rollback b = { 0 };

    receive(&b, 1, 3);
    receive(&b, 2, 4);
    send_rollback_welcome(&b, 1);
    receive(&b, 2, 1);
    assert_int_equal(b.at_risk, 3);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_first_known_epoch_is_no_failover),
        cmocka_unit_test(an_old_welcome_is_no_second_failover),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
