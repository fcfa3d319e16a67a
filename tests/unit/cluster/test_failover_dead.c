/*
 * test_failover_dead.c - a failover without those that are declared lost for good, and with new
 * nodes in their place.
 */
#include <stdarg.h>
#include <stddef.h>
#include <setjmp.h>
#include <stdint.h>
#include <cmocka.h>
#include <errno.h>
#include <pb_decode.h>
#include <stdio.h>
#include <string.h>

#include "tests/lib/regions_rig.h"

/* Two of region 2 are lost for good, two are new. */
static const struct failover_request *two_of_three(void)
{
    static struct failover_request r;

    r = (struct failover_request){ .region = 2,
                                   .dead = { 5, 6 },
                                   .dead_n = 2,
                                   .fresh = { regions_member(7), regions_member(8) },
                                   .fresh_n = 2 };
    return &r;
}

static void assert_not_so(struct failover_request r, const char *why)
{
    assert_int_equal(regions_begin(4, r), -EINVAL);
    assert_int_equal(regions_outcome[4].told, 1);
    if (strstr(regions_outcome[4].report.sentence, why) == NULL)
        fail_msg("it says: %s", regions_outcome[4].report.sentence);
    assert_int_equal(regions_node[4].c->failover->step, FAILOVER_NONE);
}

static void who_is_declared_dead_and_who_is_new_has_to_fit(void **state)
{
    struct failover_request r = *two_of_three();

    (void)state;
    r.fresh_n = 1;
    assert_not_so(r, "fewer than three nodes");
    r = *two_of_three();
    r.dead_n = 0;
    assert_not_so(r, "name the dead ones");
    r = *two_of_three();
    r.dead[1] = 4;
    assert_not_so(r, "cannot be declared dead");
    r.dead[1] = 3;
    assert_not_so(r, "must be a member");
    r.dead[1] = 9;
    assert_not_so(r, "must be a member");
    r = *two_of_three();
    r.fresh[0].region = 1;
    assert_not_so(r, "another region");
    r = *two_of_three();
    r.fresh[0].node = 6;
    assert_not_so(r, "number of a member");
    r = *two_of_three();
    snprintf(r.fresh[0].host, sizeof r.fresh[0].host, "node1");
    assert_not_so(r, "address");
    r = *two_of_three();
    memset(r.fresh[1].directory_id, 4, sizeof r.fresh[1].directory_id);
    assert_not_so(r, "data directory");
    regions_assert_nothing_promised();
}

static void a_dead_one_that_answers_is_not_dead(void **state)
{
    (void)state;
    regions_stop(5);
    (void)regions_begin(4, *two_of_three());
    assert_int_equal(regions_finish(4), -EPERM);
    assert_non_null(strstr(regions_outcome[4].report.sentence, "node 6 answers"));
    assert_int_equal(regions_node[4].c->state.promised, 0);
    regions_cut_between(4, 6, true); /* it lives, but cannot say so in time */
    (void)regions_begin(4, *two_of_three());
    for (unsigned ms = 0; ms < 500; ms++) {
        regions_turn();
        assert_int_equal(regions_node[4].c->state.promised, 0);
    }
    regions_cut_between(4, 6, false);
    assert_int_equal(regions_finish(4), -EPERM);
    assert_int_equal(regions_node[4].c->state.promised, 0);
}

/* Until the survivor's epoch has begun on it, and it waits for a vote. */
static void begin_epoch(void)
{
    (void)regions_begin(4, *two_of_three());
    for (unsigned ms = 0; regions_epoch_of(4) == 1; ms++) {
        assert_true(ms < WAIT_MS);
        regions_turn();
    }
}

/* The survivor has what only it has; it leads with the vote of an empty node, and commits nothing
 * before that one has all of the log. */
static void one_of_three_goes_on_with_new_ones(void **state)
{
    struct member m[CLUSTER_MEMBERS_MAX];
    unsigned voters = 0;
    uint64_t had;
    int n;

    (void)state;
    for (unsigned i = 1; i <= NODES; i++) {
        if (i != 4)
            regions_stop(i);
    }
    had = log_last_index(regions_node[4].c->log);
    assert_int_equal(regions_fail_over(4, 2), -EHOSTUNREACH);
    assert_non_null(strstr(regions_outcome[4].report.sentence, "--dead"));
    begin_epoch();
    regions_pass_ms(2000);
    assert_int_equal(regions_outcome[4].told, 0);
    assert_false(consensus_leads(regions_node[4].c)); /* alone it is nobody */
    regions_start(7);
    assert_int_equal(log_last_index(regions_node[7].c->log), 0);
    assert_int_equal(regions_finish(4), 0);
    assert_int_equal(regions_outcome[4].report.leader, 4);
    assert_int_equal(regions_outcome[4].report.index, had);
    regions_commit_block(4);
    regions_settle(4, 7);
    regions_start(8);
    regions_settle(7, 8);
    n = consensus_newest_members(regions_node[8].c, m);
    assert_int_equal(n, 6);
    for (int i = 0; i < n; i++) {
        assert_true(m[i].node != 5 && m[i].node != 6);
        assert_int_equal(m[i].role, m[i].region == 2 ? MEMBER_VOTER : MEMBER_STANDBY);
        voters += m[i].role == MEMBER_VOTER;
    }
    assert_int_equal(voters, 3);
    assert_int_equal(regions_node[8].c->engine->events, 2 * EVENTS);
    assert_int_equal(regions_begin(4, *two_of_three()), 0); /* once more */
    assert_int_equal(regions_outcome[4].told, 1);
    assert_int_equal(regions_epoch_of(4), 2);
    for (unsigned i = 1; i <= 3; i++)
        regions_start(i);
    regions_settle(
        1, 8); /* the old region is brought into it, and the dead are no members there, either */
}

/* They have the first entries, which name neither of them, when the one that leads is gone for a
 * moment: it leads again by their votes. */
static void new_ones_with_part_of_the_log_vote(void **state)
{
    uint64_t had;

    (void)state;
    for (unsigned i = 0; i < 40; i++)
        regions_commit_block(1);
    regions_settle(1, NODES);
    had = log_last_index(regions_node[4].c->log);
    for (unsigned i = 1; i <= NODES; i++) {
        if (i != 4)
            regions_stop(i);
    }
    begin_epoch();
    regions_start(7);
    regions_start(8);
    for (unsigned ms = 0; log_last_index(regions_node[7].c->log) == 0; ms++) {
        assert_true(ms < WAIT_MS);
        regions_turn();
    }
    assert_true(log_last_index(regions_node[7].c->log) < had);
    regions_stop(4);
    regions_stop(7);
    regions_pass_ms(3000);
    regions_start(4);
    regions_start(7);
    assert_int_equal(regions_leader_of(2), 4);
    regions_commit_block(4);
    regions_settle(7, 8);
    assert_int_equal(regions_node[7].c->engine->events, 42 * EVENTS);
}

/* It had heard of more than it has itself: that is of the log of before. */
static void what_was_in_both_regions_is_not_of_the_new_log(void **state)
{
    const uint64_t index = 40;
    const uint64_t told[2] = { index, 0 };
    const uint16_t l = (uint16_t)regions_leader_of(1);

    (void)state;
    assert_int_equal(node_receive(regions_node[4].c, l, PEER_REGION, told, sizeof told), 0);
    assert_int_equal(regions_node[4].c->engine->region.index, index);
    for (unsigned i = 1; i <= NODES; i++) {
        if (i != 4)
            regions_stop(i);
    }
    begin_epoch();
    regions_start(7);
    assert_int_equal(regions_finish(4), 0);
    regions_commit_block(4);
    assert_true(log_last_index(regions_node[4].c->log) < index);
    assert_int_equal(regions_node[4].c->engine->region.index, 0);
    assert_int_equal(regions_node[7].c->engine->region.index, 0);
}

static uint64_t uncertain_at(unsigned n)
{
    const struct failover *f = regions_node[n].c->failover;
    pb_istream_t in = pb_istream_from_buffer(f->audit, f->audit_bytes);
    sluice_v1_Audit audit;

    assert_true(pb_decode_ex(&in, sluice_v1_Audit_fields, &audit, PB_DECODE_NULLTERMINATED));
    assert_int_equal(f->report.uncertain, audit.uncertain);
    return audit.uncertain;
}

/* Its successor has committed another entry there, which readers have seen. */
static void the_entry_of_a_deposed_leader_is_uncertain(void **state)
{
    const unsigned left = regions_leader_of(1), a = left == 1 ? 2 : 1, b = 6 - left - a;
    const uint64_t last = log_last_index(regions_node[left].c->log);
    const struct peer_recover_view promise = {
        .head = { .step = RECOVER_PROMISE, .epoch = 3, .attempt = 1 }
    };
    struct failover_request r = *two_of_three();

    (void)state;
    regions_cut_off(left, true);
    node_rig_fill(&regions_node[left].block, (uint16_t)left, 100000);
    assert_true(cluster_link_submit(&regions_node[left].link, &regions_node[left].block));
    regions_pass_ms(5000);
    regions_commit_block(regions_leader_of(1));
    for (unsigned i = 1; i <= NODES; i++) {
        if (i != left)
            regions_stop(i);
    }
    regions_cut_off(left, false);
    r.region = r.fresh[0].region = r.fresh[1].region = 1;
    r.dead[0] = (uint16_t)a;
    r.dead[1] = (uint16_t)b;
    /* An earlier attempt has got no further than its promise, which stops the engine. */
    assert_int_equal(recovery_asked(regions_node[left].c, (uint16_t)left, &promise), 0);
    regions_pass_ms(10);
    assert_true(regions_node[left].c->fenced);
    (void)regions_begin(left, r);
    for (unsigned ms = 0; regions_epoch_of(left) == 1; ms++) {
        assert_true(ms < WAIT_MS);
        regions_turn();
    }
    assert_int_equal(uncertain_at(left), last + 1);
}

static void no_entry_of_a_standby_is_uncertain(void **state)
{
    (void)state;
    regions_settle(1, NODES);
    for (unsigned i = 1; i <= NODES; i++) {
        if (i != 4)
            regions_stop(i);
    }
    begin_epoch();
    assert_int_equal(uncertain_at(4), 0);
}

static bool meets_change(unsigned n)
{
    struct cluster *c = regions_node[n].c;
    bool meets;

    regions_settle(1, NODES);
    c->fenced = true;
    meets = failover_meets_change(c);
    c->fenced = false;
    return meets;
}

static void append_audit(const char *command, const char *result)
{
    sluice_v1_Audit a = { 0 };
    uint8_t bytes[sluice_v1_Audit_size];
    struct proposal *p;

    strcpy(a.command, command);
    strcpy(a.result, result);
    p = proposal_new(LOG_AUDIT, bytes,
                     cluster_encode(bytes, sizeof bytes, sluice_v1_Audit_fields, &a));
    assert_int_equal(propose_entry(regions_node[regions_leader_of(1)].c, p), 0);
    regions_commit_block(regions_leader_of(1));
}

/* Standbys that have restarted cannot tell otherwise whether they got uncommitted entries. */
static void a_change_counts_as_under_way_unless_the_last_entries_deny_it(void **state)
{
    (void)state;
    assert_false(meets_change(4));
    append_audit("switch over", "");
    assert_true(meets_change(4));
    append_audit("something else", "done");
    assert_true(meets_change(4));
    append_audit("switch over", "done");
    assert_false(meets_change(4));
    append_audit("switch back", "");
    for (unsigned i = 0; i < 1030; i++)
        regions_commit_block(regions_leader_of(1));
    assert_true(meets_change(4));
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, regions_setup, regions_teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(who_is_declared_dead_and_who_is_new_has_to_fit),
        TEST(a_dead_one_that_answers_is_not_dead),
        TEST(one_of_three_goes_on_with_new_ones),
        TEST(new_ones_with_part_of_the_log_vote),
        TEST(the_entry_of_a_deposed_leader_is_uncertain),
        TEST(no_entry_of_a_standby_is_uncertain),
        TEST(a_change_counts_as_under_way_unless_the_last_entries_deny_it),
        TEST(what_was_in_both_regions_is_not_of_the_new_log),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
