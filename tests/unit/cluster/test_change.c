/*
 * test_change.c - members are added, removed and replaced, and the lead moves: five nodes in one
 * process, in the test's own time, on a network that loses only what the test takes away.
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

#include "cluster/node/node_call.h"
#include "proto/wire.pb.h"
#include "tests/lib/regions_rig.h"

#define FOUNDERS 3u
#define JOINERS  2u

/* What the operation under way has come to. */
static struct {
    unsigned told;
    int result;
    char sentence[CHANGE_SENTENCE_BYTES];
} outcome;

static bool silent[ALL + 1];

static void silence(unsigned n, bool is)
{
    silent[n] = is;
    regions_cut_off(n, is);
}

/* Of those that are heard. */
static unsigned leader(void)
{
    for (unsigned n = 1; n <= ALL; n++) {
        if (regions_node[n].c != NULL && !silent[n] && consensus_leads(regions_node[n].c) &&
            regions_node[n].c->lead == LEAD_READY)
            return n;
    }
    return 0;
}

static unsigned wait_leader(void)
{
    for (unsigned ms = 0; ms < WAIT_MS && leader() == 0; ms++)
        regions_turn();
    assert_int_not_equal(leader(), 0);
    return leader();
}

/* A founder that does not lead. */
static unsigned follower(void)
{
    unsigned l = wait_leader();

    return l == 1 ? 2 : 1;
}

static int setup(void **state)
{
    (void)state;
    memset(silent, 0, sizeof silent);
    regions_make_one(FOUNDERS, FOUNDERS + JOINERS);
    return 0;
}

/* --- operations ---------------------------------------------------------------------------------
 */

static void told(void *arg, int result, const char *sentence)
{
    (void)arg;
    outcome.told++;
    outcome.result = result;
    snprintf(outcome.sentence, sizeof outcome.sentence, "%s", sentence);
}

static void begin(unsigned at, struct change_request r)
{
    memset(&outcome, 0, sizeof outcome);
    snprintf(r.actor, sizeof r.actor, "uid 1000");
    (void)change_begin(regions_node[at].c, &r, told, NULL);
}

static int finish(void)
{
    for (unsigned ms = 0; ms < WAIT_MS && outcome.told == 0; ms++)
        regions_turn();
    assert_int_equal(outcome.told, 1);
    return outcome.result;
}

static int ask(unsigned at, struct change_request r)
{
    begin(at, r);
    return finish();
}

static struct change_request add(unsigned n)
{
    return (struct change_request){ .kind = CHANGE_ADD,
                                    .member = regions_member(n),
                                    .timeout_ms = 5000 };
}

static struct change_request add_standby(unsigned n)
{
    struct change_request r = add(n);

    r.member.role = MEMBER_STANDBY;
    return r;
}

static struct change_request remove_node(unsigned n)
{
    return (
        struct change_request){ .kind = CHANGE_REMOVE, .node = (uint16_t)n, .timeout_ms = 5000 };
}

static struct change_request replace(unsigned old, unsigned new)
{
    struct change_request r = add(new);

    r.kind = CHANGE_REPLACE;
    r.node = (uint16_t)old;
    return r;
}

static struct change_request transfer(unsigned to)
{
    return (struct change_request){ .kind = CHANGE_TRANSFER, .node = (uint16_t)to };
}

/* By node n's committed configuration; -1: no member. */
static int role_at(unsigned n, unsigned of)
{
    struct member m[CLUSTER_MEMBERS_MAX];
    int count = members_list(regions_node[n].c->engine->configuration,
                             regions_node[n].c->engine->configuration_bytes, m);
    struct member *found;

    assert_true(count > 0);
    found = members_find(m, (unsigned)count, (uint16_t)of);
    return found != NULL ? (int)found->role : -1;
}

#define assert_said(word)                                                                          \
    do {                                                                                           \
        if (strstr(outcome.sentence, word) == NULL)                                                \
            fail_msg("said: %s", outcome.sentence);                                                \
    } while (0)

/* --- tests --------------------------------------------------------------------------------------
 */

static void the_log_begins_with_all_members_and_their_addresses(void **state)
{
    struct member m[CLUSTER_MEMBERS_MAX];
    unsigned l = wait_leader();

    (void)state;
    regions_pass_ms(500);
    for (unsigned n = 1; n <= FOUNDERS; n++) {
        struct member expected = regions_member(n);

        assert_int_equal(regions_node[n].c->engine->configuration_bytes,
                         regions_node[l].c->engine->configuration_bytes);
        assert_memory_equal(regions_node[n].c->engine->configuration,
                            regions_node[l].c->engine->configuration,
                            regions_node[l].c->engine->configuration_bytes);
        assert_int_equal(members_list(regions_node[n].c->engine->configuration,
                                      regions_node[n].c->engine->configuration_bytes, m),
                         FOUNDERS);
        assert_true(member_same(&m[n - 1], &expected));
    }
    assert_int_equal(log_last_index(regions_node[4].c->log), 0);
}

static void a_node_is_added_as_a_voter_and_asking_again_is_a_success(void **state)
{
    unsigned l = wait_leader();
    uint64_t changed;

    (void)state;
    assert_int_equal(ask(l, add(4)), 0);
    assert_said("node 4 is a voter");
    regions_pass_ms(500);
    for (unsigned n = 1; n <= 4; n++)
        assert_int_equal(role_at(n, 4), MEMBER_VOTER);
    assert_int_equal(log_last_index(regions_node[4].c->log),
                     log_last_index(regions_node[l].c->log));
    changed = regions_node[l].c->engine->configuration_index;
    assert_int_equal(ask(l, add(4)), 0);
    assert_int_equal(ask(l, add_standby(4)), 0); /* never back */
    assert_int_equal(regions_node[l].c->engine->configuration_index, changed);
    assert_int_equal(role_at(l, 4), MEMBER_VOTER);
}

static void a_standby_is_promoted_later_on_an_idle_log(void **state)
{
    unsigned l = wait_leader();

    (void)state;
    assert_int_equal(ask(l, add_standby(4)), 0);
    assert_said("node 4 is a standby");
    assert_int_equal(role_at(l, 4), MEMBER_STANDBY);
    regions_pass_ms(2000);
    assert_int_equal(ask(l, add(4)), 0);
    assert_int_equal(role_at(l, 4), MEMBER_VOTER);
}

static void an_identity_that_is_taken_is_refused(void **state)
{
    unsigned l = wait_leader();
    struct change_request r = add(4);

    (void)state;
    assert_int_equal(ask(l, r), 0);
    r.member.directory_id[3]++;
    assert_int_equal(ask(l, r), -EEXIST);
    assert_said("node 4 is another: node4:7400/1/0404");
    r = add(4);
    memcpy(r.member.host, regions_member(1).host, sizeof r.member.host);
    assert_int_equal(ask(l, r), -EEXIST);
    assert_said("node 1 listens at that address");
    r = add(4);
    r.member.node = 5;
    r.member.port++;
    assert_int_equal(ask(l, r), -EEXIST);
    assert_said("that data directory is node 4's");
    r.member = regions_member(5);
    memcpy(r.member.host, regions_member(4).host, sizeof r.member.host);
    assert_int_equal(ask(l, r), -EEXIST);
    assert_said("node 4 listens at that address");
    assert_int_equal(role_at(l, 5), -1);
}

static void a_node_that_is_replaced_at_its_address_keeps_its_vote_and_can_come_back(void **state)
{
    const unsigned l = wait_leader(), old = follower();
    struct change_request r = replace(old, 4);
    struct member m[CLUSTER_MEMBERS_MAX];

    (void)state;
    silence(old, true);
    silence(4, true);
    memcpy(r.member.host, regions_member(old).host, sizeof r.member.host);
    assert_int_equal(ask(l, r), -ETIMEDOUT);
    assert_int_equal(consensus_members(regions_node[l].c, m), 4);
    assert_string_equal(m[old - 1].host, "");
    assert_int_equal(m[old - 1].port, old); /* unlike that of any other member without a host */
    assert_int_equal(role_at(l, old), MEMBER_VOTER);
    silence(4, false);
    r = add(old);
    r.member.port++;
    assert_int_equal(ask(l, r), 0);
    assert_int_equal(consensus_members(regions_node[l].c, m), 4);
    assert_true(member_same(&m[old - 1], &r.member));
}

static void a_request_that_cannot_be_is_refused_at_once(void **state)
{
    struct change_request bad[] = { add(0),         add(4),        add(4), add(4),
                                    remove_node(0), replace(4, 4), add(4), add(4) };
    unsigned l = wait_leader();
    uint64_t last = log_last_index(regions_node[l].c->log);

    (void)state;
    bad[1].member.host[0] = '\0';
    memset(bad[2].member.directory_id, 0, sizeof bad[2].member.directory_id);
    bad[3].member.region = 3;
    bad[6].member.role = (enum member_role)2; /* the engine's SPARE */
    bad[7].member.port = 0;
    for (size_t i = 0; i < sizeof bad / sizeof *bad; i++) {
        begin(l, bad[i]);
        assert_int_equal(outcome.told, 1);
        assert_int_equal(outcome.result, -EINVAL);
        assert_int_not_equal(strlen(outcome.sentence), 0);
    }
    assert_int_equal(log_last_index(regions_node[l].c->log), last);
}

static void three_voters_stay_and_strangers_are_not_removed(void **state)
{
    unsigned l = wait_leader();

    (void)state;
    assert_int_equal(ask(l, remove_node(follower())), -EPERM);
    assert_said("fewer than 3 voters");
    assert_int_equal(ask(l, remove_node(l)), -EPERM);
    assert_int_equal(ask(l, remove_node(5)), 0); /* it is none */
    assert_int_equal(ask(l, replace(4, 5)), -ENOENT);
    assert_int_equal(ask(l, transfer(4)), -ENOENT);
    assert_said("not another voter");
}

static void one_operation_at_a_time_and_only_the_leader_s(void **state)
{
    unsigned l = wait_leader(), f = follower();

    (void)state;
    begin(l, add(4));
    assert_int_equal(outcome.told, 0);
    begin(l, remove_node(f));
    assert_int_equal(outcome.result, -EBUSY);
    assert_said("add node 4, node4:7400/1/0404");
    assert_int_equal(outcome.told, 1);
    memset(&outcome, 0, sizeof outcome);
    assert_int_equal(finish(), 0); /* the first one's */
    begin(f, add(5));
    assert_int_equal(outcome.result, -EAGAIN);
    assert_said("leads; ask it");
}

static void a_removed_node_disturbs_nobody(void **state)
{
    unsigned l = wait_leader();
    uint64_t term, last;

    (void)state;
    assert_int_equal(ask(l, add(4)), 0);
    assert_int_equal(ask(l, remove_node(4)), 0);
    assert_said("node 4 is no member");
    term = regions_node[l].c->state.term;
    regions_pass_ms(5000);
    assert_int_equal(leader(), l);
    assert_int_equal(regions_node[l].c->state.term, term);
    last = log_last_index(regions_node[4].c->log);
    assert_true(last < log_last_index(regions_node[l].c->log));
    assert_false(consensus_leads(regions_node[4].c));
    assert_int_equal(ask(l, add(4)), 0); /* and may come back, with the log it has */
    regions_pass_ms(500);
    assert_int_equal(log_last_index(regions_node[4].c->log),
                     log_last_index(regions_node[l].c->log));
}

static void a_silent_voter_holds_a_change_up_until_it_is_replaced(void **state)
{
    unsigned l = wait_leader(), dead = follower();
    struct change_request r = add(4);

    (void)state;
    silence(dead, true);
    regions_pass_ms(1000);
    r.timeout_ms = 2000;
    assert_int_equal(ask(l, r), -ETIMEDOUT);
    assert_said("does not answer");
    assert_int_equal(role_at(l, 4), -1);
    assert_int_equal(ask(l, replace(dead, 4)), 0);
    assert_said("in the place of node");
    assert_int_equal(role_at(l, 4), MEMBER_VOTER);
    assert_int_equal(role_at(l, dead), -1);
    assert_int_equal(ask(l, replace(dead, 4)), 0); /* it is */
}

static void what_was_done_before_the_deadline_stays_done(void **state)
{
    unsigned l = wait_leader();
    struct change_request r = add(4);

    (void)state;
    silence(4, true);
    r.timeout_ms = 2000;
    assert_int_equal(ask(l, r), -ETIMEDOUT);
    assert_said("node 4 does not have the log yet");
    assert_int_equal(role_at(l, 4), MEMBER_STANDBY);
    silence(4, false);
    assert_int_equal(ask(l, add(4)), 0);
    assert_int_equal(role_at(l, 4), MEMBER_VOTER);
}

static void the_lead_goes_to_whom_it_is_sent(void **state)
{
    unsigned l = wait_leader(), f = follower();

    (void)state;
    assert_int_equal(ask(l, transfer(f)), 0);
    assert_said("leads");
    assert_int_equal(wait_leader(), f);
    assert_int_equal(ask(f, transfer(f)), 0); /* it does */
    assert_int_equal(ask(f, transfer(0)), 0);
    assert_int_not_equal(wait_leader(), f);
}

static void hand_over_block(unsigned n)
{
    struct block *b = &regions_node[n].block;

    block_reset(b);
    memset(block_payload(b) + b->bytes, 'x', 64);
    b->desc[0] = (struct block_desc){ .key = { 1, 2 }, .offset = b->bytes, .bytes = 64, .type = 1 };
    b->type[0] = 1;
    b->request_of[0] = REQUEST_NONE;
    b->by_type[1] = 1;
    b->bytes += 64;
    b->events = 1;
    b->verdict[0] = VERDICT_COMMITTED;
    block_seal(b, (uint16_t)n, 1);
    assert_true(cluster_link_submit(&regions_node[n].link, b));
}

static void blocks_wait_while_the_lead_moves_and_go_on_if_it_does_not(void **state)
{
    unsigned l = wait_leader(), f = follower();
    struct block *b = NULL;

    (void)state;
    regions_pass_ms(100);
    silence(f, true);
    hand_over_block(l); /* the one that is silent does not get it */
    regions_turn();
    assert_int_equal(regions_node[l].c->engine->appended_n, 1);
    begin(l, transfer(f));
    regions_pass_ms(20);
    assert_true(consensus_is_quiet(regions_node[l].c));
    assert_non_null(b = ring_pop(&regions_node[l].link.answer));
    hand_over_block(l);
    regions_pass_ms(100);
    assert_null(ring_pop(&regions_node[l].link.answer));
    assert_int_equal(finish(), -ETIMEDOUT);
    assert_said("does not have the log in time");
    for (unsigned ms = 0; ms < WAIT_MS && (b = ring_pop(&regions_node[l].link.answer)) == NULL;
         ms++)
        regions_turn();
    assert_non_null(b);
    assert_int_equal(b->verdict[0], VERDICT_COMMITTED);
}

static void a_leader_whose_disk_is_full_hands_over_and_its_blocks_wait(void **state)
{
    unsigned l = wait_leader();
    struct block *b = NULL;

    (void)state;
    regions_node[l].full = true;
    hand_over_block(l);
    regions_pass_ms(200);
    assert_int_not_equal(wait_leader(), l);
    for (unsigned ms = 0; ms < WAIT_MS && (b = ring_pop(&regions_node[l].link.answer)) == NULL;
         ms++)
        regions_turn();
    assert_non_null(b); /* the next leader has taken it */
    assert_true(node_disk_is_full(regions_node[l].c));
    regions_node[l].full = false;
    assert_false(node_disk_is_full(regions_node[l].c)); /* though nothing is asked of it */
    assert_int_equal(b->refuse_reason, 0);
    assert_int_equal(b->verdict[0], VERDICT_COMMITTED);
}

static void where_all_disks_are_full_the_lead_comes_to_rest_and_blocks_are_refused(void **state)
{
    unsigned led[FOUNDERS + 1] = { 0 }, last = 0, refused[FOUNDERS + 1] = { 0 };

    (void)state;
    wait_leader();
    for (unsigned n = 1; n <= FOUNDERS; n++) {
        regions_node[n].full = true;
        hand_over_block(n);
    }
    for (unsigned ms = 0; ms < 5000; ms++) {
        unsigned l = leader();

        led[l] += l != last;
        last = l != 0 ? l : last;
        for (unsigned n = 1; n <= FOUNDERS; n++) {
            struct block *b = ring_pop(&regions_node[n].link.answer);

            assert_true(b == NULL || b->refuse_reason == sluice_v1_Reason_DISK_FULL);
            refused[n] += b != NULL;
            if (b != NULL)
                hand_over_block(n); /* it comes again */
        }
        regions_turn();
    }
    /* No follower reports its full disk here, so each node tries each other one once. */
    assert_int_equal(led[1] + led[2] + led[3], FOUNDERS * (FOUNDERS - 1) + 1);
    assert_true(refused[last] > 1000);
}

static void a_full_leader_can_hand_over_to_the_next_lower_number(void **state)
{
    if (wait_leader() != 2)
        assert_int_equal(ask(leader(), transfer(2)), 0);
    silence(3, true);
    regions_pass_ms(3000);
    regions_node[2].full = true;
    hand_over_block(2);
    regions_pass_ms(1000);
    assert_int_equal(leader(), 1);
}

static void a_leader_hands_over_before_it_is_removed(void **state)
{
    unsigned l = wait_leader(), next;

    (void)state;
    assert_int_equal(ask(l, add(4)), 0);
    assert_int_equal(ask(l, remove_node(l)), -EAGAIN);
    assert_said("ask it to remove node");
    next = wait_leader();
    assert_int_not_equal(next, l);
    assert_int_equal(ask(next, remove_node(l)), 0);
    assert_int_equal(role_at(next, l), -1);
    regions_pass_ms(3000);
    assert_int_equal(leader(), next);
}

static void a_lost_lead_ends_the_operation_and_the_next_leader_goes_on(void **state)
{
    unsigned l = wait_leader(), next;

    (void)state;
    silence(4, true);
    begin(l, add(4));
    regions_pass_ms(300);
    assert_int_equal(role_at(l, 4), MEMBER_STANDBY);
    silence(l, true);
    for (unsigned ms = 0; ms < WAIT_MS && outcome.told == 0; ms++)
        regions_turn();
    assert_int_equal(outcome.told, 1);
    assert_int_equal(outcome.result, -EAGAIN);
    assert_said("ask the next leader");
    next = wait_leader();
    silence(l, false);
    silence(4, false);
    assert_int_equal(ask(next, add(4)), 0);
    assert_int_equal(role_at(next, 4), MEMBER_VOTER);
}

/* Of voters 1, 2, 3 and standby 4, one alone knows that 4 is to vote, and so counts on four;
 * another one has led since and told only 4, which so has the longest log, and no vote of its own.
 */
static void a_leader_lost_in_the_middle_of_a_change_may_take_a_failover(void **state)
{
    unsigned l = wait_leader(), next = 0, third;

    (void)state;
    assert_int_equal(ask(l, add_standby(4)), 0);
    regions_pass_ms(500);
    begin(l, add(4));
    while (regions_node[l].c->raft.configuration_uncommitted_index == 0)
        regions_turn();
    silence(l, true);
    while (next == 0) {
        regions_turn();
        for (unsigned n = 1; n <= FOUNDERS; n++)
            next = n != l && consensus_leads(regions_node[n].c) ? n : next;
    }
    third = 1 + 2 + 3 - l - next;
    regions_cut_between(next, third, true);
    regions_pass_ms(100);
    assert_true(log_last_term(regions_node[4].c->log) > log_last_term(regions_node[l].c->log));
    regions_stop(next);
    silence(l, false);
    regions_pass_ms(10000);
    assert_int_equal(leader(), 0);
    assert_int_equal(regions_fail_over(third, 1), 0);
    assert_int_equal(regions_outcome[third].report.answering, 3);
    next = wait_leader();
    regions_commit_block(next);
    for (unsigned n = 1; n <= 4; n++)
        assert_int_equal(role_at(next, n), MEMBER_VOTER);
}

/* Three of five are left: a voter and the two standbys. What is committed may be with the other two
 * alone. */
static void most_of_the_voters_have_to_answer_a_failover_in_their_own_region(void **state)
{
    unsigned l = wait_leader(), other = follower(), third = 1 + 2 + 3 - l - other;
    uint64_t events;

    (void)state;
    assert_int_equal(ask(l, add_standby(4)), 0);
    assert_int_equal(ask(l, add_standby(5)), 0);
    regions_pass_ms(500);
    regions_cut_between(l, third, true);
    regions_cut_between(l, 4, true);
    regions_cut_between(l, 5, true);
    regions_commit_block(l);
    events = regions_node[l].c->engine->events;
    assert_true(regions_node[third].c->engine->events < events);
    regions_stop(l);
    regions_stop(other);
    assert_int_equal(regions_fail_over_unforced(third, 1), -EHOSTUNREACH);
    assert_non_null(strstr(regions_outcome[third].report.sentence, "it takes 2 of the voters"));
    assert_int_equal(regions_node[third].c->state.promised, 0);
    regions_start(other);
    assert_int_equal(regions_fail_over_unforced(third, 1), 0);
    assert_int_equal(regions_node[third].c->engine->events, events);
}

static sluice_v1_Audit audit_at(struct cluster *c, uint64_t index)
{
    sluice_v1_Audit a = sluice_v1_Audit_init_zero;
    struct peer_entry e;
    pb_istream_t s;

    assert_int_equal(entry_get(c, index, &e), 0);
    assert_int_equal(e.record->type, LOG_AUDIT);
    s = pb_istream_from_buffer(e.payload, e.record->payload_bytes);
    assert_true(pb_decode_ex(&s, sluice_v1_Audit_fields, &a, PB_DECODE_NULLTERMINATED));
    return a;
}

static void the_log_says_what_was_asked_by_whom_and_how_it_went(void **state)
{
    unsigned l = wait_leader();
    uint64_t first = log_last_index(regions_node[l].c->log) + 1;
    sluice_v1_Audit a;

    (void)state;
    assert_int_equal(ask(l, remove_node(follower())), -EPERM);
    assert_int_equal(log_last_index(regions_node[l].c->log), first + 1);
    regions_pass_ms(500);
    for (unsigned n = 1; n <= FOUNDERS; n++) {
        a = audit_at(regions_node[n].c, first);
        assert_string_equal(a.actor, "uid 1000");
        assert_memory_equal(a.command, "remove node ", 12);
        assert_string_equal(a.result, "");
        assert_int_equal(a.error, 0);
        assert_true(a.time_ns > 1790000000ull * NS_PER_S);
        a = audit_at(regions_node[n].c, first + 1);
        assert_memory_equal(a.command, "remove node ", 12);
        assert_string_equal(a.result, "fewer than 3 voters would be left; replace it");
        assert_int_equal(a.error, -EPERM);
    }
}

static void a_node_that_was_added_starts_again_with_its_log(void **state)
{
    unsigned l = wait_leader();
    uint64_t last;

    (void)state;
    assert_int_equal(ask(l, add(4)), 0);
    regions_pass_ms(500);
    last = log_last_index(regions_node[4].c->log);
    node_free(regions_node[4].c);
    regions_start(4);
    assert_int_equal(log_last_index(regions_node[4].c->log), last);
    regions_pass_ms(1000);
    assert_int_equal(leader(), l);
    assert_int_equal(regions_node[4].c->commit_index, regions_node[l].c->commit_index);
    assert_int_equal(role_at(4, 4), MEMBER_VOTER);
}

static void a_node_of_the_previous_release_joins_only_during_a_rolling_upgrade(void **state)
{
    sluice_v1_NodeStatus s = { .node = 4, .region = 1, .directory_id = { 4 } };
    struct cluster *c = regions_node[wait_leader()].c;
    struct member m;

    (void)state;
    for (uint16_t writes = PEER_VERSION_MIN - 1; writes <= PEER_VERSION_MAX; writes++) {
        atomic_store(&c->writes, writes);
        s.peer_version = PEER_VERSION_MIN;
        assert_int_equal(node_newcomer(c, 4, "h:7004", &s, &m) == NULL, writes == PEER_VERSION_MIN);
        s.peer_version = PEER_VERSION_MAX;
        assert_null(node_newcomer(c, 4, "h:7004", &s, &m));
    }
}

int main(void)
{
#define test(name) cmocka_unit_test_setup_teardown(name, setup, regions_teardown)
    const struct CMUnitTest tests[] = {
        test(the_log_begins_with_all_members_and_their_addresses),
        test(a_node_is_added_as_a_voter_and_asking_again_is_a_success),
        test(a_standby_is_promoted_later_on_an_idle_log),
        test(an_identity_that_is_taken_is_refused),
        test(a_node_that_is_replaced_at_its_address_keeps_its_vote_and_can_come_back),
        test(a_request_that_cannot_be_is_refused_at_once),
        test(three_voters_stay_and_strangers_are_not_removed),
        test(one_operation_at_a_time_and_only_the_leader_s),
        test(a_removed_node_disturbs_nobody),
        test(a_silent_voter_holds_a_change_up_until_it_is_replaced),
        test(what_was_done_before_the_deadline_stays_done),
        test(the_lead_goes_to_whom_it_is_sent),
        test(blocks_wait_while_the_lead_moves_and_go_on_if_it_does_not),
        test(a_leader_whose_disk_is_full_hands_over_and_its_blocks_wait),
        test(where_all_disks_are_full_the_lead_comes_to_rest_and_blocks_are_refused),
        test(a_full_leader_can_hand_over_to_the_next_lower_number),
        test(a_leader_hands_over_before_it_is_removed),
        test(a_lost_lead_ends_the_operation_and_the_next_leader_goes_on),
        test(a_leader_lost_in_the_middle_of_a_change_may_take_a_failover),
        test(most_of_the_voters_have_to_answer_a_failover_in_their_own_region),
        test(the_log_says_what_was_asked_by_whom_and_how_it_went),
        test(a_node_that_was_added_starts_again_with_its_log),
        test(a_node_of_the_previous_release_joins_only_during_a_rolling_upgrade),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
