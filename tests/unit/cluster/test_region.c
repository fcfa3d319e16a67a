/*
 * test_region.c - what workers are told of the other region: whether it can be reached, and since
 * when it cannot.
 */
#include <stdarg.h>
#include <stddef.h>
#include <setjmp.h>
#include <stdint.h>
#include <cmocka.h>
#include <string.h>

#include "tests/lib/regions_rig.h"

static bool is_reached(unsigned n)
{
    return atomic_load(&regions_node[n].link.common.region_reached);
}

static uint64_t lost_ns(unsigned n)
{
    return atomic_load(&regions_node[n].link.common.region_lost_ns);
}

static void transferred(void *arg, int result, const char *sentence)
{
    (void)sentence;
    assert_int_equal(result, 0);
    *(bool *)arg = true;
}

/* A new leader has heard nobody yet: with `fail`, each change would refuse events for no reason. */
static void a_change_of_leader_does_not_lose_the_other_region(void **state)
{
    struct change_request r = { .kind = CHANGE_TRANSFER, .actor = "test", .timeout_ms = 5000 };
    unsigned was = regions_leader_of(1);
    bool done = false;

    (void)state;
    regions_pass_ms(1000);
    for (unsigned n = 1; n <= NODES; n++)
        assert_true(is_reached(n));
    (void)change_begin(regions_node[was].c, &r, transferred, &done);
    for (unsigned ms = 0; ms < 3000; ms++) {
        regions_turn();
        for (unsigned n = 1; n <= NODES; n++)
            assert_true(is_reached(n));
    }
    assert_true(done);
    assert_int_not_equal(regions_leader_of(1), was);
    regions_part(true); /* and it is seen when it is so */
    regions_pass_ms(2000);
    for (unsigned n = 1; n <= NODES; n++)
        assert_false(is_reached(n));
}

/* `region.stop_after_s` counts on it: one node started after the other would take events for ever.
 */
static void one_that_starts_learns_since_when_the_other_region_is_lost(void **state)
{
    unsigned l = regions_leader_of(1), other = l == 1 ? 2 : 1;
    uint64_t parted_ns;

    (void)state;
    regions_pass_ms(1000);
    parted_ns = regions_now_ns;
    regions_part(true);
    regions_pass_ms(10000);
    assert_in_range(lost_ns(l), parted_ns, parted_ns + NS_PER_S);
    regions_stop(other);
    regions_start(other);
    regions_pass_ms(1000);
    assert_false(is_reached(other));
    assert_in_range(lost_ns(other), lost_ns(l), lost_ns(l) + 5 * NS_PER_MS);
    regions_part(false);
    regions_pass_ms(1000);
    assert_int_equal(lost_ns(other), 0);
    assert_int_equal(lost_ns(l), 0);
}

static uint64_t owes_ns(unsigned n) { return regions_node[n].link.common.region_owes_ns; }

/* Default receipts degrade when the debt is old, so an election must not leave an old one. */
static void the_other_region_owes_from_its_loss_but_not_from_an_election(void **state)
{
    const unsigned was = regions_leader_of(1);

    regions_pass_ms(1000);
    regions_stop(was);
    for (unsigned ms = 0; ms < 5000; ms++) {
        regions_turn();
        for (unsigned n = 1; n <= 3; n++)
            assert_true(n == was || owes_ns(n) == 0 || regions_now_ns - owes_ns(n) < NS_PER_S);
    }
    const unsigned leader = regions_leader_of(1);
    const uint64_t parted_ns = regions_now_ns;

    assert_true(regions_node[leader].link.common.region_is_pair);
    assert_int_equal(owes_ns(leader), 0);
    regions_part(true);
    regions_pass_ms(5000);
    assert_in_range(owes_ns(leader), parted_ns, parted_ns + NS_PER_S);
    regions_part(false);
    regions_pass_ms(1000);
    assert_int_equal(owes_ns(leader), 0);
}

/* It has heard nobody for long itself, which says nothing of the other region. */
static void who_was_cut_off_does_not_date_the_loss(void **state)
{
    unsigned l = regions_leader_of(1), other = l == 1 ? 2 : 1;
    struct change_request r = { .kind = CHANGE_TRANSFER, .actor = "test", .timeout_ms = 5000 };
    uint64_t parted_ns;
    bool done = false;

    (void)state;
    regions_cut_off(other, true);
    regions_pass_ms(20000);
    parted_ns = regions_now_ns;
    regions_part(true);
    for (unsigned n = 1; n <= 3; n++)
        regions_cut_between(other, n, false);
    regions_pass_ms(3000);
    r.node = (uint16_t)other;
    l = regions_leader_of(1);
    if (l != other)
        (void)change_begin(regions_node[l].c, &r, transferred, &done);
    regions_pass_ms(3000);
    assert_int_equal(regions_leader_of(1), other);
    for (unsigned n = 1; n <= 3; n++)
        assert_in_range(lost_ns(n), parted_ns, parted_ns + 2 * NS_PER_S);
}

static void taken_out(void *arg, int result, const char *sentence)
{
    assert_int_equal(result, 0);
    assert_non_null(sentence);
    *(bool *)arg = true;
}

/* It is not there any more, and so not lost: with `region.stop_after_s` nothing would be taken. */
static void a_region_without_members_is_not_lost(void **state)
{
    (void)state;
    regions_part(true);
    regions_pass_ms(3000);
    for (unsigned n = 1; n <= 3; n++)
        assert_true(lost_ns(n) > 0);
    for (unsigned n = 4; n <= NODES; n++) {
        struct change_request r = { .kind = CHANGE_REMOVE,
                                    .node = (uint16_t)n,
                                    .dead = true,
                                    .actor = "test",
                                    .timeout_ms = 5000 };
        bool done = false;

        (void)change_begin(regions_node[regions_leader_of(1)].c, &r, taken_out, &done);
        while (!done)
            regions_turn();
    }
    regions_pass_ms(1000);
    for (unsigned n = 1; n <= 3; n++)
        assert_int_equal(lost_ns(n), 0);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, regions_setup, regions_teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(a_change_of_leader_does_not_lose_the_other_region),
        TEST(one_that_starts_learns_since_when_the_other_region_is_lost),
        TEST(the_other_region_owes_from_its_loss_but_not_from_an_election),
        TEST(who_was_cut_off_does_not_date_the_loss),
        TEST(a_region_without_members_is_not_lost),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
