/*
 * test_grow.c - a single node becomes a cluster of three, and one of six in two regions, while it
 * takes events; and power cuts at any moment of that. In one process, in the test's own time.
 */
#include <stdarg.h>
#include <stddef.h>
#include <setjmp.h>
#include <stdint.h>
#include <cmocka.h>
#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "tests/lib/regions_rig.h"

#define FIRST      1u
#define STEPS_MS   1500u /* in which all is done */
#define STEP_MS    23u   /* between two power cuts, which are of different runs */
#define REQUEST_MS 20000u

static struct {
    unsigned told;
    int result;
    char sentence[CHANGE_SENTENCE_BYTES];
} outcome;

static void told(void *arg, int result, const char *sentence)
{
    (void)arg;
    outcome.told++;
    outcome.result = result;
    snprintf(outcome.sentence, sizeof outcome.sentence, "%s", sentence);
}

static int setup(void **state)
{
    (void)state;
    regions_make_one(FIRST, 4);
    return 0;
}

/* To add the nodes from one number to another. */
static struct change_request add(unsigned from, unsigned to)
{
    struct change_request r = { .kind = CHANGE_ADD,
                                .member = regions_member(from),
                                .timeout_ms = REQUEST_MS };

    for (unsigned n = from + 1; n <= to; n++)
        r.others[r.others_n++] = regions_member(n);
    return r;
}

static void begin(unsigned at, const struct change_request *r)
{
    memset(&outcome, 0, sizeof outcome);
    (void)change_begin(regions_node[at].c, r, told, NULL);
}

/* How many voters does this node know of, committed or not? */
static unsigned voters(unsigned n)
{
    struct member m[CLUSTER_MEMBERS_MAX];
    int members = consensus_members(regions_node[n].c, m);

    assert_true(members >= 0);
    return members_voters(m, (unsigned)members);
}

static int ask(unsigned at, const struct change_request *r)
{
    begin(at, r);
    for (unsigned ms = 0; ms < WAIT_MS && outcome.told == 0; ms++) {
        regions_turn();
        for (unsigned n = 1; n <= 4; n++) /* two would be one too few, and one too many */
            assert_true(regions_node[n].c == NULL || voters(n) != 2);
    }
    assert_int_equal(outcome.told, 1);
    return outcome.result;
}

static void one_node_becomes_three_at_once_and_keeps_its_events(void **state)
{
    const struct change_request r = add(2, 3);
    uint64_t events, changed;
    unsigned leader;

    (void)state;
    assert_int_equal(regions_leader_of(ANYWHERE), FIRST);
    regions_commit_block(FIRST);
    assert_int_equal(ask(FIRST, &r), 0);
    assert_string_equal(outcome.sentence, "node 2 is a voter, node 3 is a voter");
    regions_commit_block(FIRST);
    regions_settle(1, 3);
    events = regions_node[FIRST].c->engine->events;
    assert_int_equal(events, 2 * EVENTS);
    changed = regions_node[FIRST].c->engine->configuration_index;
    assert_int_equal(ask(FIRST, &r), 0); /* it is done */
    assert_int_equal(regions_node[FIRST].c->engine->configuration_index, changed);
    regions_stop(FIRST); /* the others have everything */
    leader = regions_leader_of(ANYWHERE);
    regions_commit_block(leader);
    assert_int_equal(regions_node[leader].c->engine->events, events + EVENTS);
}

/* Those of the other region are standbys. */
static void one_node_becomes_six_in_two_regions_at_once(void **state)
{
    struct change_request r;

    regions_teardown(state);
    regions_make(FIRST);
    for (unsigned n = 2; n <= NODES; n++) {
        regions_node[n].join_epoch = 1;
        regions_start(n);
    }
    r = add(2, NODES);
    assert_int_equal(regions_leader_of(ANYWHERE), FIRST);
    assert_int_equal(ask(FIRST, &r), 0);
    assert_non_null(strstr(outcome.sentence, "node 3 is a voter, node 4 is a standby"));
    regions_commit_block(FIRST);
    regions_settle(1, NODES);
    assert_int_equal(voters(NODES), 3);
}

static void a_single_node_gets_two_voters_or_none(void **state)
{
    struct change_request r = add(2, 2);

    (void)state;
    assert_int_equal(regions_leader_of(ANYWHERE), FIRST);
    assert_int_equal(ask(FIRST, &r), -EPERM);
    assert_non_null(strstr(outcome.sentence, "two voters or more at once"));
    r = add(2, 3);
    r.others[0].role = MEMBER_STANDBY;
    assert_int_equal(ask(FIRST, &r), -EPERM);
    assert_int_equal(voters(FIRST), 1);
}

static void two_new_nodes_differ(void **state)
{
    struct change_request r = add(2, 3);

    (void)state;
    assert_int_equal(regions_leader_of(ANYWHERE), FIRST);
    r.others[0].node = 2;
    assert_int_equal(ask(FIRST, &r), -EINVAL);
    assert_string_equal(outcome.sentence, "one node is named twice");
    r.others[0] = regions_member(3);
    memcpy(r.others[0].host, r.member.host, sizeof r.member.host);
    assert_int_equal(ask(FIRST, &r), -EINVAL);
    assert_string_equal(outcome.sentence, "two nodes have one address");
    r.others[0] = regions_member(3);
    memcpy(r.others[0].directory_id, r.member.directory_id, sizeof r.member.directory_id);
    assert_int_equal(ask(FIRST, &r), -EINVAL);
    assert_string_equal(outcome.sentence, "two addresses are of one node");
}

static void loopback_is_no_address_for_other_machines(void **state)
{
    struct change_request r = add(2, 3);

    (void)state;
    assert_int_equal(regions_leader_of(ANYWHERE), FIRST);
    snprintf(r.others[0].host, sizeof r.others[0].host, "127.0.0.1");
    assert_int_equal(ask(FIRST, &r), -EINVAL);
    assert_non_null(strstr(outcome.sentence, "node 3 is at 127.0.0.1"));
    assert_int_equal(voters(FIRST), 1);
}

/* Node 3 dies while it is filled. The first node goes on alone, and then with others. */
static void a_new_node_that_dies_stops_nothing_and_can_be_left_out(void **state)
{
    struct change_request r = add(2, 3);

    (void)state;
    assert_int_equal(regions_leader_of(ANYWHERE), FIRST);
    regions_cut_off(3, true);
    r.timeout_ms = 5000;
    begin(FIRST, &r);
    regions_pass_ms(4000);
    regions_commit_block(FIRST);
    assert_int_equal(outcome.told, 0);
    regions_pass_ms(2000);
    assert_int_equal(outcome.result, -ETIMEDOUT);
    assert_non_null(strstr(outcome.sentence, "node 3 does not answer"));
    assert_int_equal(voters(FIRST), 1);
    r = add(2, 2);
    r.others[r.others_n++] = regions_member(4);
    assert_int_equal(ask(FIRST, &r), 0);
    regions_commit_block(FIRST);
    r = (struct change_request){ .kind = CHANGE_REMOVE, .node = 3, .dead = true };
    assert_int_equal(ask(FIRST, &r), 0);
    regions_settle(1, 2);
}

static void power_cut(unsigned n, uint64_t seed)
{
    test_disk_power_cut(regions_node[n].disk);
    regions_stop(n);
    test_disk_power_on(regions_node[n].disk, seed);
}

/* After each, either this node is alone and has everything, or it is one of three. */
static void the_first_node_may_lose_its_power_at_any_moment(void **state)
{
    const struct change_request r = add(2, 3);
    unsigned alone = 0, three = 0;

    (void)state;
    for (unsigned ms = 0; ms < STEPS_MS; ms += STEP_MS) {
        unsigned leader;
        uint64_t events;

        assert_int_equal(regions_leader_of(ANYWHERE), FIRST);
        regions_commit_block(FIRST);
        begin(FIRST, &r);
        regions_pass_ms(ms);
        events = regions_node[FIRST].c->engine->events;
        power_cut(FIRST, ms);
        if (ms % 2 == 0) /* the others are by themselves for a while */
            regions_pass_ms(3000);
        regions_start(FIRST);
        leader = regions_leader_of(ANYWHERE);
        assert_true(voters(leader) == 3 || (voters(leader) == 1 && leader == FIRST));
        *(voters(leader) == 3 ? &three : &alone) += 1;
        assert_true(regions_node[leader].c->engine->events >= events);
        regions_commit_block(leader);
        while (ask(regions_leader_of(ANYWHERE), &r) == -EAGAIN) {
        }
        assert_int_equal(outcome.result, 0);
        regions_settle(1, 3);
        regions_teardown(state);
        setup(state);
    }
    assert_true(alone > 0 && three > 0);
}

/* After a crash without that entry, this node would be alone again, and the others not. */
static void the_entry_that_gives_others_a_vote_is_durable_before_they_get_it(void **state)
{
    uint8_t bytes[CLUSTER_CONFIGURATION_BYTES_MAX];
    struct proposal *p;
    int n;

    node_rig_setup(state);
    node_rig_start(true);
    n = members_encode(t.bootstrap.member, 3, bytes, sizeof bytes);
    assert_true(n > 0 && t.c->lead == LEAD_READY);
    assert_int_equal(propose_entry(t.c, proposal_new(LOG_BARRIER, NULL, 0)), 0);
    assert_true(log_persisted_index(t.c->log) < log_last_index(t.c->log));
    p = proposal_new(LOG_CHANGE, bytes, (size_t)n);
    assert_int_equal(propose_entry(t.c, p), 0);
    assert_int_equal(log_persisted_index(t.c->log), log_last_index(t.c->log));
    node_rig_teardown(state);
}

int main(void)
{
#define test(name) cmocka_unit_test_setup_teardown(name, setup, regions_teardown)
    const struct CMUnitTest tests[] = {
        test(one_node_becomes_three_at_once_and_keeps_its_events),
        test(one_node_becomes_six_in_two_regions_at_once),
        test(a_single_node_gets_two_voters_or_none),
        test(two_new_nodes_differ),
        test(loopback_is_no_address_for_other_machines),
        test(a_new_node_that_dies_stops_nothing_and_can_be_left_out),
        test(the_first_node_may_lose_its_power_at_any_moment),
        cmocka_unit_test(the_entry_that_gives_others_a_vote_is_durable_before_they_get_it),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
