/*
 * test_joining.c - the leader finishes an addition or replacement whose request has ended: five
 * nodes in one process, in the test's own time.
 */
#include <stdarg.h>
#include <stddef.h>
#include <setjmp.h>
#include <stdint.h>
#include <cmocka.h>
#include <errno.h>

#include "cluster/node/node_call.h"
#include "tests/lib/regions_rig.h"

#define FOUNDERS 3u
#define PENDING  1 /* no result of an operation */

static int setup(void **state)
{
    regions_make_one(FOUNDERS, FOUNDERS + 2);
    return 0;
}

static unsigned leader(void) { return regions_leader_of(ANYWHERE); }
static unsigned follower(void) { return leader() == 1 ? 2 : 1; }

static void told(void *arg, int result, const char *sentence) { *(int *)arg = result; }

static int ask(struct change_request r)
{
    int result = PENDING;

    (void)change_begin(regions_node[leader()].c, &r, told, &result);
    for (unsigned ms = 0; ms < WAIT_MS && result == PENDING; ms++)
        regions_turn();
    assert_int_not_equal(result, PENDING);
    return result;
}

static struct change_request add(unsigned n, enum member_role role)
{
    struct change_request r = { CHANGE_ADD, .member = regions_member(n) };

    r.member.role = role;
    return r;
}

static struct change_request replace(unsigned old, unsigned new)
{
    return (struct change_request){ CHANGE_REPLACE, .node = (uint16_t)old,
                                    .member = regions_member(new) };
}

/* -1: the node is no member. */
static int role_of(unsigned node)
{
    struct member m[CLUSTER_MEMBERS_MAX];
    const int n = consensus_members(regions_node[leader()].c, m);
    const struct member *found = members_find(m, (unsigned)n, (uint16_t)node);

    return found != NULL ? (int)found->role : -1;
}

static unsigned joining(void)
{
    sluice_v1_NodeStatus s;

    node_tell_status(regions_node[leader()].c, &s);
    return s.joining.nodes_count;
}

/* The request runs out of time, because node 4 is silent. */
static void leave_unfinished(struct change_request r)
{
    regions_cut_off(4, true);
    r.timeout_ms = 1000;
    assert_int_equal(ask(r), -ETIMEDOUT);
    assert_int_equal(role_of(4), MEMBER_STANDBY);
    assert_int_equal(joining(), r.others_n + 1);
}

static void let_finish(void)
{
    regions_cut_off(4, false);
    for (unsigned ms = 0; ms < WAIT_MS && joining() > 0; ms++)
        regions_turn();
    assert_int_equal(joining(), 0);
    regions_pass_ms(2000);
}

static void a_restarted_cluster_finishes_a_replacement_even_of_its_leader(void **state)
{
    const unsigned old = leader();

    leave_unfinished(replace(old, 4));
    for (unsigned n = 1; n <= FOUNDERS; n++) {
        regions_stop(n);
        regions_start(n);
    }
    assert_int_equal(ask((struct change_request){ CHANGE_TRANSFER, .node = (uint16_t)old }), 0);
    assert_int_equal(joining(), 1);
    let_finish();
    assert_int_equal(role_of(4), MEMBER_VOTER);
    assert_int_equal(role_of(old), -1);
}

static void all_nodes_of_an_unfinished_request_get_their_votes(void **state)
{
    struct change_request r = add(4, MEMBER_VOTER);

    r.others[r.others_n++] = regions_member(5);
    leave_unfinished(r);
    let_finish();
    assert_int_equal(role_of(4), MEMBER_VOTER);
    assert_int_equal(role_of(5), MEMBER_VOTER);
}

static void a_refused_request_neither_ends_nor_begins_an_addition(void **state)
{
    struct change_request other = add(4, MEMBER_STANDBY);

    leave_unfinished(add(4, MEMBER_VOTER));
    other.member.directory_id[0] ^= 1;
    assert_int_equal(ask(other), -EEXIST);
    assert_int_equal(ask(add(5, MEMBER_STANDBY)), 0);
    other = add(5, MEMBER_VOTER);
    other.member.directory_id[0] ^= 1;
    assert_int_equal(ask(other), -EEXIST);
    let_finish();
    assert_int_equal(role_of(4), MEMBER_VOTER);
    assert_int_equal(role_of(5), MEMBER_STANDBY);
}

static void a_node_that_votes_already_is_not_joining(void **state)
{
    const unsigned l = leader(), f = follower();
    struct change_request r = replace(f, l);

    assert_int_equal(ask(add(4, MEMBER_VOTER)), 0);
    regions_cut_off(4, true);
    regions_pass_ms(3000);
    r.timeout_ms = 500;
    assert_int_equal(ask(r), -ETIMEDOUT);
    assert_int_equal(joining(), 0);
}

static void removing_the_new_node_calls_a_replacement_off(void **state)
{
    const unsigned old = follower();

    leave_unfinished(replace(old, 4));
    assert_int_equal(ask((struct change_request){ CHANGE_REMOVE, .node = 4 }), 0);
    assert_int_equal(ask(add(4, MEMBER_STANDBY)), 0);
    let_finish();
    assert_int_equal(role_of(4), MEMBER_STANDBY);
    assert_int_equal(role_of(old), MEMBER_VOTER);
}

/* The request waits for node 4, which is silent. */
static void leave_waiting(struct change_request r, int *ret)
{
    regions_cut_off(4, true);
    *ret = PENDING;
    assert_int_equal(change_begin(regions_node[leader()].c, &r, told, ret), 0);
    regions_pass_ms(1000);
    assert_int_equal(role_of(4), MEMBER_STANDBY);
}

static void a_waiting_addition_ends_for_the_removal_of_its_node(void **state)
{
    struct change_request r = add(4, MEMBER_VOTER);
    int result;

    r.others[r.others_n++] = regions_member(5);
    leave_waiting(r, &result);
    assert_int_equal(ask((struct change_request){ CHANGE_REMOVE, .node = 3 }), -EBUSY);
    assert_int_equal(result, PENDING);
    assert_int_equal(ask((struct change_request){ CHANGE_REMOVE, .node = 4 }), 0);
    assert_int_equal(result, -ECANCELED);
    let_finish();
    assert_int_equal(role_of(4), -1);
    assert_int_equal(role_of(5), MEMBER_VOTER);
}

static void a_waiting_replacement_lets_the_lead_move_and_is_finished(void **state)
{
    const unsigned old = leader(), next = follower();
    int result;

    leave_waiting(replace(old, 4), &result);
    assert_int_equal(ask((struct change_request){ CHANGE_TRANSFER, .node = (uint16_t)next }), 0);
    assert_int_equal(result, -EINPROGRESS);
    assert_int_equal(leader(), next);
    assert_int_equal(joining(), 1);
    let_finish();
    assert_int_equal(role_of(4), MEMBER_VOTER);
    assert_int_equal(role_of(old), -1);
}

int main(void)
{
#define test(name) cmocka_unit_test_setup_teardown(name, setup, regions_teardown)
    const struct CMUnitTest tests[] = {
        test(a_restarted_cluster_finishes_a_replacement_even_of_its_leader),
        test(all_nodes_of_an_unfinished_request_get_their_votes),
        test(a_refused_request_neither_ends_nor_begins_an_addition),
        test(a_node_that_votes_already_is_not_joining),
        test(removing_the_new_node_calls_a_replacement_off),
        test(a_waiting_addition_ends_for_the_removal_of_its_node),
        test(a_waiting_replacement_lets_the_lead_move_and_is_finished),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
