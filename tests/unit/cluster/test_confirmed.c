/*
 * test_confirmed.c - one node by itself, of three, whose disk has lost what was confirmed, or whose
 * follower's disk has; and one whose disk is full. The others are played by the test.
 */
#include <stdarg.h>
#include <stddef.h>
#include <setjmp.h>
#include <stdint.h>
#include <cmocka.h>
#include <errno.h>

#include "proto/wire.pb.h"
#include "tests/lib/node_rig.h"
#include "tests/lib/test_disk.h"

#define ELECTION_MS 60000u /* of the rig */

static struct post {
    uint64_t term, index;
} word;

static int told(uint16_t from, uint64_t term, uint64_t index)
{
    word = (struct post){ term, index };
    return node_receive(t.c, from, PEER_CONFIRMED, &word, sizeof word);
}

static void receive(struct raft_message *m, uint16_t from)
{
    unsigned taken;

    m->server_id = from;
    m->server_address = "";
    assert_int_equal(consensus_receive(t.c, m, node_now_ns(t.c) / NS_PER_MS, NULL, &taken), 0);
    node_rig_turn();
}

/* Of the next term, with a log that is as good as any. */
static void ask_for_vote(uint16_t from)
{
    struct raft_message m = { .type = RAFT_REQUEST_VOTE };

    m.request_vote = (struct raft_request_vote){ .term = t.c->state.term + 1,
                                                 .candidate_id = from,
                                                 .last_log_index = 1000,
                                                 .last_log_term = t.c->state.term };
    receive(&m, from);
}

/* A leader that takes this node to have the log up to there. */
static void beat(uint16_t leader, uint64_t index)
{
    struct raft_message m = { .type = RAFT_APPEND_ENTRIES };

    m.append_entries = (struct raft_append_entries){ .term = t.c->state.term,
                                                     .prev_log_index = index,
                                                     .prev_log_term = t.c->state.term,
                                                     .leader_commit = index };
    if (index == log_last_index(t.c->log))
        m.append_entries.prev_log_term = log_last_term(t.c->log);
    receive(&m, leader);
}

/* --- a follower ---------------------------------------------------------------------------------
 */

static void a_node_that_has_just_started_waits_for_its_leader_before_it_votes(void **state)
{
    (void)state;
    node_rig_start(false);
    ask_for_vote(OTHER);
    node_rig_later_ms(ELECTION_MS - 1);
    ask_for_vote(OTHER);
    assert_int_equal(t.votes, 0);
    node_rig_later_ms(1);
    ask_for_vote(OTHER);
    assert_int_equal(t.votes, 1);
}

static void only_what_its_leader_can_know_is_believed(void **state)
{
    uint64_t last, term;

    (void)state;
    node_rig_start(false);
    node_rig_follow(OTHER);
    last = log_last_index(t.c->log);
    term = t.c->state.term;
    assert_int_equal(told(OTHER, term, last + 5), 0); /* it has not spoken of that */
    beat(OTHER, last + 5);
    assert_int_equal(told(THIRD, term, last + 5), 0);
    assert_int_equal(told(OTHER, term - 1, last + 5), 0);
    assert_int_equal(told(OTHER, term, last), 0); /* which is here */
    assert_int_equal(told(OTHER, term, last + 6), 0);
    assert_int_equal(node_receive(t.c, OTHER, PEER_CONFIRMED, &word, 8), -EBADMSG);
    node_rig_turn();
    assert_false(t.c->repairing);
    assert_int_equal(log_last_index(t.c->log), last);
}

static void who_lacks_what_it_had_confirmed_has_no_vote_until_it_is_back(void **state)
{
    uint64_t last;

    (void)state;
    node_rig_start(false);
    node_rig_later_ms(ELECTION_MS);
    node_rig_follow(OTHER);
    last = log_last_index(t.c->log);
    beat(OTHER, last + 5);
    assert_int_equal(told(OTHER, t.c->state.term, last + 3), 0);
    ask_for_vote(THIRD); /* before it has done anything about it */
    for (unsigned start = 0; start < 3; start++) {
        assert_true(t.c->repairing);
        assert_int_equal(t.c->repair->damage.from, last + 1);
        assert_int_equal(t.c->repair->damage.to, last + 3);
        node_rig_later_ms(3 * ELECTION_MS);
        ask_for_vote(THIRD);
        node_free(t.c);
        t.posts = 0;
        node_rig_start(false);
    }
    assert_int_equal(t.votes, 0);
}

static void a_log_that_does_not_grow_is_told(void **state)
{
    uint64_t last;

    (void)state;
    node_rig_start(false);
    node_rig_follow(OTHER);
    last = log_last_index(t.c->log);
    beat(OTHER, last);
    node_rig_later_ms(500);
    assert_int_equal(lag_still_ms(t.c), 0);
    beat(OTHER, last + 5);
    node_rig_later_ms(500);
    beat(OTHER, last + 5);
    node_rig_later_ms(500);
    assert_int_equal(lag_still_ms(t.c), 1000);
    beat(OTHER, last);
    assert_int_equal(lag_still_ms(t.c), 0);
}

/* --- a leader -----------------------------------------------------------------------------------
 */

static void vote_for_it(bool pre_vote)
{
    struct raft_message m = { .type = RAFT_REQUEST_VOTE_RESULT };

    m.request_vote_result = (struct raft_request_vote_result){ .term = t.c->state.term + pre_vote,
                                                               .vote_granted = true,
                                                               .pre_vote = pre_vote };
    receive(&m, OTHER);
}

static void answer(uint16_t from, uint64_t rejected, uint64_t last, bool full)
{
    struct raft_message m = { .type = RAFT_APPEND_ENTRIES_RESULT };

    m.append_entries_result =
        (struct raft_append_entries_result){ .term = t.c->state.term,
                                             .rejected = rejected,
                                             .last_log_index = last,
                                             .capacity = full ? 0 : UINT16_MAX };
    receive(&m, from);
}

/* Both others have all of its log, and say whether their disks are full. */
static void lead(bool full)
{
    while (t.c->raft.state != RAFT_CANDIDATE)
        node_rig_later_ms(t.c->raft.election_timeout / 10);
    vote_for_it(true);
    vote_for_it(false);
    for (unsigned i = 0; i < 10 && t.c->lead != LEAD_READY; i++) {
        answer(OTHER, 0, log_last_index(t.c->log), full);
        answer(THIRD, 0, log_last_index(t.c->log), full);
    }
    assert_int_equal(t.c->lead, LEAD_READY);
    answer(OTHER, 0, log_last_index(t.c->log), full);
}

static void who_refuses_for_lack_of_what_it_had_confirmed_is_told(void **state)
{
    uint64_t last;

    (void)state;
    node_rig_start(false);
    lead(false);
    last = log_last_index(t.c->log);
    t.posts = 0;
    answer(THIRD, last, last - 1, false);
    assert_int_equal(t.posts, 1);
    assert_int_equal(t.sent[0].type, PEER_CONFIRMED);
    assert_int_equal(t.sent[0].to, THIRD);
    assert_int_equal(t.sent[0].body[0], t.c->state.term);
    assert_int_equal(t.sent[0].body[1], last);
    answer(THIRD, last, last - 1, false); /* many are refused at once */
    assert_int_equal(t.posts, 1);
    for (unsigned i = 0; i < 6; i++) {
        assert_int_equal(confirmed_lost_node(t.c), 0);
        node_rig_later_ms(900);
        answer(OTHER, 0, last, false);
        answer(THIRD, last, last - 1, false);
    }
    assert_int_equal(confirmed_lost_node(t.c), THIRD);
    answer(THIRD, 0, last, false);
    assert_int_equal(confirmed_lost_node(t.c), 0);
}

static void a_leader_whose_disk_hangs_says_so(void **state)
{
    (void)state;
    t.election_ms = 200;
    node_rig_start(false);
    lead(false);
    test_disk_stall(t.disk, true);
    node_rig_submit(0);
    node_rig_turn();
    node_rig_later_ms(50);
    assert_int_equal(lag_still_ms(t.c), 50); /* nothing is committed, as on a single node */
    for (unsigned i = 0; i < 3; i++) {
        answer(OTHER, 0, log_last_index(t.c->log), false);
        answer(THIRD, 0, log_last_index(t.c->log), false);
        node_rig_later_ms(50);
    }
    assert_int_equal(lag_still_ms(t.c), 200);
    test_disk_stall(t.disk, false);
    node_rig_turn();
    assert_int_equal(lag_still_ms(t.c), 0);
}

/* --- a full disk --------------------------------------------------------------------------------
 */

static void submit_to_full_disk(void)
{
    (void)node_rig_answer(); /* what was handed over before the election is too old by now */
    t.ready = -ENOSPC;
    t.told_to_lead = 0;
    node_rig_submit(0);
    node_rig_turn();
}

static void a_leader_with_a_full_disk_hands_over_at_once_whenever_it_leads(void **state)
{
    (void)state;
    t.election_ms = 200;
    node_rig_start(false);
    lead(false);
    submit_to_full_disk();
    assert_int_equal(t.told_to_lead, OTHER);
    /* That one takes the lead, and dies. The block still waits. */
    node_rig_follow(OTHER);
    lead(false);
    assert_int_equal(t.told_to_lead, THIRD);
    assert_null(node_rig_answer());
}

static void the_lead_does_not_go_to_a_node_whose_disk_is_full(void **state)
{
    (void)state;
    node_rig_start(false);
    lead(false);
    answer(OTHER, 0, log_last_index(t.c->log), true);
    submit_to_full_disk();
    assert_int_equal(t.told_to_lead, THIRD);
    node_rig_follow(THIRD);
    lead(true);
    submit_to_full_disk();
    assert_int_equal(t.told_to_lead, 0);
    assert_ptr_equal(node_rig_answer(), t.block[0]);
    assert_int_equal(t.block[0]->refuse_reason, sluice_v1_Reason_DISK_FULL);
}

#define TEST(f) cmocka_unit_test_setup_teardown(f, node_rig_setup, node_rig_teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(a_node_that_has_just_started_waits_for_its_leader_before_it_votes),
        TEST(only_what_its_leader_can_know_is_believed),
        TEST(who_lacks_what_it_had_confirmed_has_no_vote_until_it_is_back),
        TEST(a_log_that_does_not_grow_is_told),
        TEST(who_refuses_for_lack_of_what_it_had_confirmed_is_told),
        TEST(a_leader_whose_disk_hangs_says_so),
        TEST(a_leader_with_a_full_disk_hands_over_at_once_whenever_it_leads),
        TEST(the_lead_does_not_go_to_a_node_whose_disk_is_full),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
