/*
 * test_switchover.c - a planned change of regions that ends in the middle, where nodes of both
 * vote.
 */
#include <stdarg.h>
#include <stddef.h>
#include <setjmp.h>
#include <stdint.h>
#include <cmocka.h>
#include <errno.h>
#include <string.h>

#include "tests/lib/regions_rig.h"

static struct {
    unsigned told;
    int result;
    char sentence[512];
} outcome;

static void told(void *arg, int result, const char *sentence)
{
    (void)arg;
    outcome.told++;
    outcome.result = result;
    snprintf(outcome.sentence, sizeof outcome.sentence, "%s", sentence);
}

static void begin(unsigned at, uint8_t region, uint32_t timeout_ms)
{
    struct change_request r = {
        .kind = CHANGE_SWITCHOVER, .region = region, .actor = "test", .timeout_ms = timeout_ms
    };

    memset(&outcome, 0, sizeof outcome);
    (void)change_begin(regions_node[at].c, &r, told, NULL);
}

static unsigned voters(unsigned at)
{
    struct member m[CLUSTER_MEMBERS_MAX];
    int n = consensus_newest_members(regions_node[at].c, m);

    return members_voters(m, (unsigned)n);
}

/* Node 6 gets nothing, so that for now five vote: those of region 1, and 4 and 5. */
static unsigned half_way(uint32_t timeout_ms)
{
    unsigned l = regions_leader_of(1);

    regions_node[6].starved = true;
    regions_commit_block(l);
    begin(l, 2, timeout_ms);
    while ((voters(1) != 5 || voters(2) != 5 || voters(3) != 5) && outcome.told == 0)
        regions_turn();
    assert_int_equal(outcome.told, 0);
    assert_int_equal(regions_leader_of(1), l);
    return l;
}

static void nothing_begins_while_a_node_of_the_region_is_silent(void **state)
{
    unsigned l = regions_leader_of(1);

    (void)state;
    regions_stop(5);
    regions_pass_ms(2000);
    begin(l, 2, 60000);
    while (outcome.told == 0)
        regions_turn();
    assert_int_equal(outcome.result, -EPERM);
    assert_non_null(strstr(outcome.sentence, "node 5 of region 2 does not answer"));
    assert_int_equal(voters(l), 3);
}

/* What is committed may be with the leader and the other region: the two that are left may lack it.
 */
static void the_rest_of_a_region_does_not_go_on_without_what_is_committed(void **state)
{
    unsigned l = half_way(600000), a = l == 1 ? 2 : 1, b = 6 - l - a;
    uint64_t events;

    (void)state;
    regions_cut_between(l, a, true);
    regions_cut_between(l, b, true);
    regions_commit_block(l);
    events = regions_node[l].c->engine->events;
    regions_stop(l);
    regions_stop(4);
    regions_stop(5);
    regions_pass_ms(2000); /* its leader was heard just now */
    assert_int_equal(regions_fail_over_unforced(a, 1), -EHOSTUNREACH);
    assert_non_null(strstr(regions_outcome[a].report.sentence, "takes 3 of the voters"));
    assert_int_equal(regions_node[a].c->state.promised, 0);
    regions_cut_between(l, a, false);
    regions_cut_between(l, b, false);
    regions_start(l);
    assert_int_equal(regions_fail_over_unforced(a, 1), 0);
    assert_int_equal(regions_node[a].c->engine->events, events);
}

/* Without being asked. */
static void the_votes_of_a_region_that_is_gone_are_taken_back(void **state)
{
    unsigned l = half_way(10000);

    (void)state;
    regions_stop(4);
    regions_stop(5);
    regions_commit_block(l);
    while (outcome.told == 0)
        regions_turn();
    assert_int_equal(outcome.result, -ECANCELED);
    assert_non_null(strstr(outcome.sentence, "region 1 is it, as before"));
    assert_int_equal(voters(l), 3);
    regions_stop(l == 1 ? 2 : 1); /* which five would not outlive */
    regions_commit_block(regions_leader_of(1));
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, regions_setup, regions_teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(the_rest_of_a_region_does_not_go_on_without_what_is_committed),
        TEST(the_votes_of_a_region_that_is_gone_are_taken_back),
        TEST(nothing_begins_while_a_node_of_the_region_is_silent),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
