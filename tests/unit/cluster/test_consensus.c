/*
 * test_consensus.c - what a node believes of the others' messages: one node by itself, the others
 * are played by the test.
 */
#include <stdarg.h>
#include <stddef.h>
#include <setjmp.h>
#include <stdint.h>
#include <cmocka.h>
#include <errno.h>
#include <unistd.h>
#include <string.h>

#include "base/alloc.h"
#include "cluster/peers/peer_internal.h"
#include "tests/lib/node_rig.h"

/* An entry behind the last one of this node, or none. Returns as consensus_receive(); what was not
 * taken is freed, as by one whose connection ends then. */
static int say(uint16_t leader, uint64_t term, bool entry)
{
    struct raft_message m = { .type = RAFT_APPEND_ENTRIES, .server_id = leader };
    struct proposal *p = entry ? proposal_new(LOG_BARRIER, NULL, 0) : NULL;
    unsigned taken;
    int e;

    m.server_address = "";
    m.append_entries = (struct raft_append_entries){ .term = term,
                                                     .prev_log_index = log_last_index(t.c->log),
                                                     .prev_log_term = log_last_term(t.c->log),
                                                     .leader_commit = 1,
                                                     .n_entries = entry ? 1 : 0 };
    if (entry) {
        p->write.record.index = log_last_index(t.c->log) + 1;
        p->write.record.term = term;
        p->write.record.time_ns = log_last_time_ns(t.c->log);
    }
    e = consensus_receive(t.c, &m, node_now_ns(t.c) / NS_PER_MS, &p, &taken);
    if (entry && taken == 0)
        proposal_free(p);
    return e;
}

static int hear(struct raft_message m)
{
    unsigned taken;

    m.server_id = OTHER;
    m.server_address = "";
    return consensus_receive(t.c, &m, node_now_ns(t.c) / NS_PER_MS, NULL, &taken);
}

/* The disk of this node is slow, and the lead moves. */
static void two_leaders_may_speak_while_there_is_no_room(void **state)
{
    uint64_t term;
    int e = 0;

    (void)state;
    node_rig_start(false);
    node_rig_follow(OTHER);
    term = t.c->state.term;
    test_disk_stall(t.disk, true);
    for (unsigned i = 0; i < 1000 && e == 0; i++)
        e = say(OTHER, term, true);
    assert_int_equal(e, -EAGAIN);
    assert_int_equal(say(THIRD, term + 1, true), -EAGAIN);
    assert_int_equal(t.c->state.term, term); /* it does not know of the new one yet */
    assert_int_equal(say(OTHER, term, true), -EAGAIN);
    assert_int_equal(say(OTHER, term, false), 0);
    test_disk_stall(t.disk, false);
    node_rig_turn();
    assert_int_equal(say(THIRD, term + 1, true), 0);
    assert_int_equal(consensus_leader(t.c), THIRD);
    assert_int_equal(say(OTHER, term, false), 0);
}

/* Its disk is full. A message that is given again and again says no more than when it came. */
static void what_waits_for_room_says_nothing_new(void **state)
{
    struct raft_message m = { .type = RAFT_APPEND_ENTRIES, .server_id = OTHER };
    uint64_t term, came_ms;
    unsigned taken;
    int e = 0;

    (void)state;
    node_rig_start(false);
    node_rig_follow(OTHER);
    term = t.c->state.term;
    assert_int_equal(say(OTHER, term, true), 0);
    node_rig_turn();
    m.server_address = "";
    m.append_entries = (struct raft_append_entries){ .term = term,
                                                     .prev_log_index = log_last_index(t.c->log),
                                                     .prev_log_term = term,
                                                     .leader_commit = log_last_index(t.c->log) };
    assert_int_equal(hear(m), 0);
    node_rig_turn();
    assert_int_equal(t.c->applied_index, log_last_index(t.c->log));
    assert_int_equal(lag_ms(t.c), 0);
    test_disk_stall(t.disk, true);
    for (unsigned i = 0; i < 1000 && e == 0; i++)
        e = say(OTHER, term, true);
    assert_int_equal(e, -EAGAIN);
    came_ms = t.now_ns / NS_PER_MS;
    t.now_ns += 10 * NS_PER_S;
    m.append_entries.n_entries = 0;
    assert_int_equal(consensus_receive(t.c, &m, came_ms, NULL, &taken), 0);
    assert_in_range(lag_ms(t.c), 10000, 10001);
    assert_int_equal(hear(m), 0); /* one that has just come */
    assert_int_equal(lag_ms(t.c), 0);
    test_disk_stall(t.disk, false);
}

/* No node of this cluster says that: there is one leader in a term. */
static void who_leads_believes_no_other_leader_of_its_term(void **state)
{
    (void)state;
    node_rig_start(true);
    assert_true(consensus_leads(t.c));
    assert_int_equal(say(OTHER, t.c->state.term, false), -EBADMSG);
    assert_int_equal(say(OTHER, t.c->state.term, true), -EBADMSG);
    assert_true(consensus_leads(t.c));
}

/* It would have to be the other region's, and who has entered it cannot go back. */
static void a_term_of_a_later_epoch_is_not_entered(void **state)
{
    const uint64_t later = 2ull << CLUSTER_EPOCH_SHIFT;
    struct raft_message snapshot = { .type = RAFT_INSTALL_SNAPSHOT };
    uint64_t term;

    (void)state;
    node_rig_start(false);
    node_rig_follow(OTHER);
    term = t.c->state.term;
    assert_int_equal(say(OTHER, later, false), -EBADMSG);
    assert_int_equal(say(OTHER, UINT64_MAX, true), -EBADMSG);
    assert_int_equal(hear((struct raft_message){ .type = RAFT_REQUEST_VOTE,
                                                 .request_vote = { .term = later,
                                                                   .candidate_id = OTHER,
                                                                   .last_log_index = 9,
                                                                   .last_log_term = term } }),
                     -EBADMSG);
    assert_int_equal(hear((struct raft_message){ .type = RAFT_REQUEST_VOTE_RESULT,
                                                 .request_vote_result = { .term = later } }),
                     -EBADMSG);
    assert_int_equal(hear((struct raft_message){ .type = RAFT_APPEND_ENTRIES_RESULT,
                                                 .append_entries_result = { .term = later } }),
                     -EBADMSG);
    assert_int_equal(
        hear((struct raft_message){ .type = RAFT_TIMEOUT_NOW, .timeout_now = { .term = later } }),
        -EBADMSG);
    snapshot.install_snapshot.term = later;
    snapshot.install_snapshot.data = (struct raft_buffer){ raft_malloc(32), 32 };
    assert_int_equal(hear(snapshot), -EBADMSG); /* and its memory is freed */
    assert_int_equal(t.c->state.term, term);
    assert_int_equal(say(OTHER, term, false), 0);
    assert_int_equal(say(OTHER, later - 1, false), 0);
    assert_int_equal(t.c->state.term, later - 1);
}

static void a_node_does_not_stand_for_election_into_the_next_epoch(void **state)
{
    const uint64_t last = (2ull << CLUSTER_EPOCH_SHIFT) - 1;
    struct raft_message yes = { .type = RAFT_REQUEST_VOTE_RESULT };

    (void)state;
    node_rig_start(false);
    assert_int_equal(say(OTHER, last, false), 0);
    node_rig_later_ms(200000);
    assert_int_equal(t.c->raft.state, RAFT_CANDIDATE);
    yes.request_vote_result = (struct raft_request_vote_result){
        .version = 2, .term = last, .vote_granted = true, .pre_vote = true
    };
    assert_int_equal(hear(yes), -EOVERFLOW);
    assert_non_null(strstr(t.c->error, "used up"));
    assert_int_equal(t.c->state.term, last);
}

/* A copied log begins with entries of another cluster, in which a node of this number may have been
 * alone. While this one has no more of it, its own cluster has other voters. */
static void a_node_whose_log_ends_in_an_earlier_epoch_does_not_lead(void **state)
{
    const uint64_t term = STATE_FIRST_TERM(3);
    struct node_state s;
    struct twoslot file;

    (void)state;
    t.election_ms = 1000;
    node_rig_start(true);
    assert_true(consensus_leads(t.c));
    node_rig_turn();
    node_free(t.c);
    assert_true(twoslot_open(&file, t.disk, STATE_NAME, STATE_MAGIC, &s, STATE_BYTES_PLAIN) >= 0);
    s.term = term;
    s.voted_for = 0;
    assert_int_equal(twoslot_write(&file, &s, STATE_BYTES_PLAIN), 0);
    twoslot_close(&file);
    node_rig_start(true);
    for (unsigned i = 0; i < 20; i++) {
        assert_false(consensus_leads(t.c));
        node_rig_later_ms(1000);
    }
    assert_int_equal(t.c->state.term, term);
    assert_int_equal(say(OTHER, term, false), 0);
    assert_int_equal(consensus_leader(t.c), OTHER);
}

/* It was offered a place before, heard of a term there, and died without an entry. */
static void the_first_entry_is_the_same_whatever_a_node_has_been_through(void **state)
{
    const uint64_t first = (1ull << CLUSTER_EPOCH_SHIFT) | 1;
    struct node_state old = { .term = first + 6, .node = SELF, .region = 1 };
    struct twoslot file;
    struct peer_entry entry;

    (void)state;
    memcpy(old.cluster_id, t.bootstrap.cluster_id, sizeof old.cluster_id);
    memset(old.directory_id, 1, sizeof old.directory_id);
    assert_true(twoslot_open(&file, t.disk, STATE_NAME, STATE_MAGIC, &old, STATE_BYTES_PLAIN) >= 0);
    twoslot_close(&file);
    node_rig_start(false);
    assert_int_equal(entry_get(t.c, 1, &entry), 0);
    assert_int_equal(entry.record->term, first);
    assert_int_equal(entry.record->time_ns, t.bootstrap.time_ns);
    assert_int_equal(t.c->state.term, first + 6); /* and what it may have promised there holds */
}

/* It died between its first entry and saying that it has one. An empty log would not be taken for a
 * lost one, and who has acknowledged something would vote without it. */
static void that_a_log_was_begun_is_on_disk_before_anything_is_acknowledged(void **state)
{
    struct node_state s;
    struct twoslot file;

    (void)state;
    node_rig_start(false);
    node_free(t.c);
    assert_true(twoslot_open(&file, t.disk, STATE_NAME, STATE_MAGIC, &s, STATE_BYTES_PLAIN) >= 0);
    assert_int_equal(s.bootstrapped, 1);
    s.bootstrapped = 0;
    assert_int_equal(twoslot_write(&file, &s, STATE_BYTES_PLAIN), 0);
    twoslot_close(&file);
    node_rig_start(false);
    assert_true(twoslot_peek(t.disk, STATE_NAME, STATE_MAGIC, &s, STATE_BYTES_PLAIN) >= 0);
    assert_int_equal(s.bootstrapped, 1);
}

/* Whatever fails, and when, an entry has one owner: the sanitizer looks at the end of each. */
static void an_entry_of_a_message_that_fails_is_freed_once(void **state)
{
    (void)state;
    node_rig_start(false);
    node_rig_follow(OTHER);
    test_disk_fail_file(t.disk, STATE_NAME, -EIO);
    assert_true(say(THIRD, t.c->state.term + 1, true) < 0);
    assert_non_null(strstr(t.c->error, "state"));
    test_disk_fail_file(t.disk, NULL, 0);
}

static void grant(uint64_t term, bool is_pre_vote)
{
    struct raft_message yes = { .type = RAFT_REQUEST_VOTE_RESULT };

    yes.request_vote_result = (struct raft_request_vote_result){
        .version = 2, .term = term, .vote_granted = true, .pre_vote = is_pre_vote
    };
    assert_int_equal(hear(yes), 0);
}

/* Starts a node that wins a pre-vote, and then hears nothing. Returns the term of its election. */
static uint64_t stand_alone(void)
{
    t.election_ms = 300;
    node_rig_start(false);
    const uint64_t term = t.c->state.term + 1;

    node_rig_later_ms(3ull * t.election_ms);
    grant(term, true);
    assert_int_equal(t.c->state.term, term);
    for (int i = 0; i < 3; i++)
        node_rig_later_ms(3ull * t.election_ms);
    return term;
}

/* E24 */
static void a_candidate_without_peers_keeps_its_term_and_wins_when_one_returns(void **state)
{
    const uint64_t term = stand_alone();

    (void)state;
    assert_int_equal(t.c->state.term, term);
    grant(term + 1, true);
    grant(term + 1, true); /* a second pre-vote is no vote */
    assert_int_equal(t.c->raft.state, RAFT_CANDIDATE);
    grant(term + 1, false);
    assert_true(consensus_leads(t.c));
}

/* E23 */
static void a_vote_during_the_next_pre_vote_lengthens_the_next_election(void **state)
{
    const uint64_t term = stand_alone();

    (void)state;
    grant(term, false);
    assert_int_equal(t.c->state.term, term);
    grant(term + 1, true);
    node_rig_later_ms(9ull * t.election_ms);
    grant(term + 1, false);
    assert_true(consensus_leads(t.c));
}

/* It stands for election, and OTHER votes for it. */
static void be_elected(void)
{
    node_rig_later_ms(3ull * t.c->raft.election_timeout);
    grant(t.c->state.term, true);
    grant(t.c->state.term, false);
    assert_true(consensus_leads(t.c));
}

static void an_entry_that_cannot_be_sent_is_freed_once(void **state)
{
    int e = 0;

    (void)state;
    node_rig_start(false);
    be_elected();
    assert_int_equal(t.c->lead, LEAD_NONE); /* its first entry comes with the next turn */
    t.send_error = -EINVAL;
    for (int i = 0; i < 32 && e >= 0; i++) {
        t.now_ns += 13 * NS_PER_S; /* a heartbeat is due */
        e = node_turn(t.c);
    }
    assert_int_equal(e, -EINVAL);
    assert_int_equal(t.c->engine->appended_n, 1);
}

static unsigned offers;    /* of a snapshot, to THIRD */
static uint64_t continues; /* what THIRD was sent last begins behind this index */

static int lose(void *arg, const struct raft_message *m)
{
    (void)arg;
    if (m->server_id == THIRD && m->type == RAFT_APPEND_ENTRIES)
        continues = m->append_entries.prev_log_index;
    offers += m->server_id == THIRD && m->type == RAFT_INSTALL_SNAPSHOT;
    return 0;
}

/* Of a node whose log ends there; `rejected`: the index that it has refused, or 0. */
static void answer(uint16_t node, uint64_t rejected, uint64_t last)
{
    struct raft_message m = { .type = RAFT_APPEND_ENTRIES_RESULT,
                              .server_id = node,
                              .server_address = "",
                              .append_entries_result = { .version = 1,
                                                         .term = t.c->state.term,
                                                         .rejected = rejected,
                                                         .last_log_index = last,
                                                         .capacity = CAPACITY_FREE } };
    unsigned taken;

    assert_int_equal(consensus_receive(t.c, &m, node_now_ns(t.c) / NS_PER_MS, NULL, &taken), 0);
    node_rig_turn();
}

/* OTHER confirms all entries, and there is a checkpoint: the engine forgets those before the last.
 */
static void commit_and_forget(void)
{
    sluice_v1_Checkpoint *m = &t.c->engine->checkpoint->message;

    for (unsigned i = 0; i < 8; i++)
        answer(OTHER, 0, log_last_index(t.c->log));
    assert_int_equal(t.c->applied_index, log_last_index(t.c->log));
    t.c->config.trailing = 1;
    m->index = t.c->applied_index;
    m->term = log_last_term(t.c->log);
    m->configuration_index = t.c->engine->configuration_index;
    m->configuration.size = (pb_size_t)t.c->engine->configuration_bytes;
    memcpy(m->configuration.bytes, t.c->engine->configuration, m->configuration.size);
    assert_int_equal(consensus_snapshot(t.c), 0);
}

/* E20: THIRD never gets the offer, and the leader writes its next checkpoint meanwhile. Then the
 * engine takes what THIRD refuses for answers to older messages. */
static void a_lost_offer_of_a_snapshot_is_repeated_after_four_elections(void **state)
{
    const unsigned step_ms = 50;
    unsigned ms = 0;

    (void)state;
    t.election_ms = 1000;
    node_rig_start(false);
    t.c->environment.send = lose;
    be_elected();
    commit_and_forget();
    answer(THIRD, continues, 0);
    assert_int_equal(offers, 1);
    node_rig_submit(0);
    node_rig_turn();
    commit_and_forget();
    for (; offers == 1 && ms < 60000; ms += step_ms) {
        node_rig_later_ms(step_ms);
        answer(OTHER, 0, log_last_index(t.c->log));
        answer(THIRD, continues, 0);
    }
    assert_in_range(ms, 4 * t.election_ms, 5 * t.election_ms);
}

static struct raft_message last_sent; /* to THIRD */

static int keep(void *arg, const struct raft_message *m)
{
    (void)arg;
    if (m->server_id == THIRD)
        last_sent = *m;
    return 0;
}

static void a_follower_gets_one_entry_until_it_has_confirmed_one(void **state)
{
    (void)state;
    t.election_ms = 1000;
    node_rig_start(false);
    t.c->environment.send = keep;
    be_elected();
    for (unsigned i = 0; i < 8; i++) {
        if (i >= 4)
            node_rig_submit(i);
        node_rig_later_ms(t.election_ms / 4);
        answer(OTHER, 0, log_last_index(t.c->log));
    }
    assert_true(log_last_index(t.c->log) >= last_sent.append_entries.prev_log_index + 5);
    assert_int_equal(last_sent.append_entries.n_entries, 1);
    answer(THIRD, 0, last_sent.append_entries.prev_log_index + 1);
    assert_true(last_sent.append_entries.n_entries >= 4);
    assert_int_equal(last_sent.append_entries.prev_log_index + last_sent.append_entries.n_entries,
                     log_last_index(t.c->log));
}

static void only_a_log_that_ends_in_the_leaders_term_is_confirmed_whole(void **state)
{
    struct raft_message m = { .type = RAFT_APPEND_ENTRIES, .server_id = THIRD };
    unsigned taken;

    (void)state;
    node_rig_start(false);
    t.c->environment.send = keep;
    node_rig_follow(THIRD);
    m.server_address = "";
    m.append_entries = (struct raft_append_entries){ .term = t.c->state.term,
                                                     .prev_log_index = log_last_index(t.c->log),
                                                     .prev_log_term = log_last_term(t.c->log) };
    for (unsigned i = 0; i < 3; i++)
        assert_int_equal(say(THIRD, t.c->state.term, true), 0);
    node_rig_turn();
    assert_int_equal(consensus_receive(t.c, &m, node_now_ns(t.c) / NS_PER_MS, NULL, &taken), 0);
    assert_int_equal(last_sent.append_entries_result.last_log_index, log_last_index(t.c->log));
    for (unsigned i = 0; i < 2; i++) { /* the next leader may have other entries there */
        m.append_entries.term += i == 0;
        assert_int_equal(consensus_receive(t.c, &m, node_now_ns(t.c) / NS_PER_MS, NULL, &taken), 0);
        assert_int_equal(last_sent.append_entries_result.rejected, 0);
        assert_int_equal(last_sent.append_entries_result.last_log_index,
                         m.append_entries.prev_log_index);
    }
}

static void a_connection_carries_an_entry_once(void **state)
{
    struct peers peers = { .c = NULL };
    struct peer_out *o = out_new(&peers);
    struct raft_append_entries a = { .prev_log_index = 1, .n_entries = 2 };

    (void)state;
    node_rig_start(false);
    be_elected();
    for (unsigned i = 0; log_last_index(t.c->log) < 5; i++) {
        node_rig_submit(i);
        answer(OTHER, 0, log_last_index(t.c->log));
    }
    peers.c = t.c;
    o->known.node = OTHER;
    o->state = OUT_UP;
    a.term = t.c->state.term;
    assert_int_equal(out_unsent(o, &a).n_entries, 2);
    assert_int_equal(out_entries(o, &a), 0);
    assert_int_equal(out_unsent(o, &a).n_entries, 0);
    a.n_entries = 4;
    assert_int_equal(out_unsent(o, &a).n_entries, 2);
    assert_int_equal(out_unsent(o, &a).prev_log_index, 3);
    assert_int_equal(out_unsent(o, &a).prev_log_term, a.term);
    a.term++;
    assert_int_equal(out_unsent(o, &a).n_entries, 4);
    a.term--;
    guard_heard_of(t.c, OTHER)->capacity = CAPACITY_FULL;
    assert_int_equal(out_unsent(o, &a).n_entries, 4);
    guard_heard_of(t.c, OTHER)->capacity = CAPACITY_FREE;
    out_lost(o, NULL);
    assert_int_equal(out_unsent(o, &a).n_entries, 4);
    out_free(o);
}

static struct peer_out *lagging;

static bool lagging_needs_copy(struct cluster *c, uint64_t index)
{
    return out_needs_copy(lagging, index);
}

/* Makes this node a leader with a connection to THIRD, and a cache for two entries of
 * commit_large(). */
static void lead_with_cache(struct peers *peers)
{
    node_rig_start(false);
    be_elected();
    while (t.c->lead != LEAD_READY)
        answer(OTHER, 0, log_last_index(t.c->log));
    peers->c = t.c;
    lagging = out_new(peers);
    lagging->known = (struct handshake_known){ .node = THIRD, .region = 1 };
    lagging->member = true;
    lagging->state = OUT_UP;
    assert_int_equal(entry_cache_init(t.c, LOG_RECORD_BYTES_MAX, lagging_needs_copy), 0);
}

/* Returns the index of a new entry, which is applied. */
static uint64_t commit_large(void)
{
    static uint8_t payload[100000];
    const uint64_t index = log_last_index(t.c->log) + 1;

    memset(payload, (int)index, sizeof payload);
    assert_int_equal(propose_entry(t.c, proposal_new(LOG_TRAIL, payload, sizeof payload)), 0);
    answer(OTHER, 0, index);
    assert_int_equal(t.c->applied_index, index);
    return index;
}

/* Also compares the copy with the log. */
static bool is_cached(uint64_t index)
{
    struct peer_entry copy, stored;

    if (entry_cache_get(t.c, index, &copy) < 0)
        return false;
    assert_int_equal(entry_get(t.c, index, &stored), 0);
    assert_memory_equal(copy.record, stored.record, sizeof *stored.record);
    assert_memory_equal(copy.payload, stored.payload, stored.record->payload_bytes);
    assert_int_equal(copy.payload_crc, stored.payload_crc);
    return true;
}

static void a_leader_caches_the_newest_unsent_entries_for_its_term(void **state)
{
    struct peers peers = { .c = NULL };
    uint64_t last;

    lead_with_cache(&peers);
    lagging->written_to = log_last_index(t.c->log) + 1;
    assert_false(is_cached(commit_large()));
    assert_true(is_cached(commit_large()));
    for (unsigned i = 0; i < 4; i++) {
        last = commit_large();
        assert_true(is_cached(last) && is_cached(last - 1) && !is_cached(last - 2));
    }
    out_lost(lagging, NULL);
    assert_false(is_cached(commit_large()));
    assert_true(is_cached(last));
    node_rig_follow(OTHER);
    assert_false(is_cached(last));
    be_elected();
    assert_false(is_cached(last));
    out_free(lagging);
}

static void cached_entries_are_sent_without_a_read_of_the_log(void **state)
{
    const struct cluster_peering peering = { .user_timeout_ms = 1000 };
    struct peers peers = { .c = NULL };
    struct raft_append_entries a = { .n_entries = 2 };
    uv_loop_t loop;
    int pair[2];

    lead_with_cache(&peers);
    assert_int_equal(uv_loop_init(&loop), 0);
    assert_int_equal(socketpair(AF_UNIX, SOCK_STREAM, 0, pair), 0);
    t.c->config.peering = &peering;
    peers.loop = &loop;
    lagging->link = link_new(&peers, pair[0], false, NULL, lagging);
    a.term = a.prev_log_term = t.c->state.term;
    a.prev_log_index = commit_large() - 1;
    a.leader_commit = commit_large();
    t.c->read_record.index = 0;
    assert_int_equal(out_entries(lagging, &a), 0);
    assert_true(out_turn(lagging, t.now_ns) >= 0);
    assert_int_equal(lagging->written_to, a.leader_commit);
    assert_int_equal(t.c->read_record.index, 0);
    out_free(lagging);
    t.c->config.peering = NULL;
    close(pair[1]);
    assert_int_equal(uv_run(&loop, UV_RUN_DEFAULT), 0);
    assert_int_equal(uv_loop_close(&loop), 0);
}

/* The links in the middle cannot even be read. The last one shares its bit with the first. */
static void only_links_with_blocks_are_visited(void **state)
{
    static const unsigned busy[] = { 0, 1, CLUSTER_LINKS_MAX - 2, CLUSTER_LINKS_MAX - 1 };
    const size_t bytes = CLUSTER_LINKS_MAX * sizeof(struct cluster_link), page = 4096;
    struct cluster_link *link = alloc_map(bytes, 0);

    (void)state;
    node_rig_start(true);
    while (t.c->lead != LEAD_READY)
        node_rig_later_ms(1);
    t.c->config.link = link;
    t.c->config.links = CLUSTER_LINKS_MAX;
    if (getpagesize() == (int)page)
        assert_int_equal(mprotect((char *)link + page, (bytes / page - 2) * page, PROT_NONE), 0);
    for (unsigned i = 0; i < 4; i++) {
        link[busy[i]].number = t.block[i]->worker = busy[i];
        assert_int_equal(ring_init(&link[busy[i]].submit, 1), 0);
        assert_int_equal(ring_init(&link[busy[i]].answer, 1), 0);
        node_rig_fill(t.block[i], SELF, 100 * i);
        assert_true(cluster_link_submit(&link[busy[i]], t.block[i]));
    }
    while (!propose_idle(t.c) || !commit_idle(t.c))
        node_rig_turn();
    region_fenced(t.c);
    for (unsigned i = 0; i < 4; i++) {
        assert_ptr_equal(ring_pop(&link[busy[i]].answer), t.block[i]);
        assert_int_equal(t.block[i]->accepted, EVENTS);
        ring_fini(&link[busy[i]].submit);
        ring_fini(&link[busy[i]].answer);
    }
    t.c->config.link = &t.link;
    t.c->config.links = 1;
    alloc_unmap(link, bytes);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, node_rig_setup, node_rig_teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(two_leaders_may_speak_while_there_is_no_room),
        TEST(what_waits_for_room_says_nothing_new),
        TEST(who_leads_believes_no_other_leader_of_its_term),
        TEST(a_term_of_a_later_epoch_is_not_entered),
        TEST(a_node_does_not_stand_for_election_into_the_next_epoch),
        TEST(a_candidate_without_peers_keeps_its_term_and_wins_when_one_returns),
        TEST(a_vote_during_the_next_pre_vote_lengthens_the_next_election),
        TEST(a_node_whose_log_ends_in_an_earlier_epoch_does_not_lead),
        TEST(the_first_entry_is_the_same_whatever_a_node_has_been_through),
        TEST(that_a_log_was_begun_is_on_disk_before_anything_is_acknowledged),
        TEST(an_entry_of_a_message_that_fails_is_freed_once),
        TEST(an_entry_that_cannot_be_sent_is_freed_once),
        TEST(a_lost_offer_of_a_snapshot_is_repeated_after_four_elections),
        TEST(a_follower_gets_one_entry_until_it_has_confirmed_one),
        TEST(only_a_log_that_ends_in_the_leaders_term_is_confirmed_whole),
        TEST(a_connection_carries_an_entry_once),
        TEST(a_leader_caches_the_newest_unsent_entries_for_its_term),
        TEST(cached_entries_are_sent_without_a_read_of_the_log),
        TEST(only_links_with_blocks_are_visited),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
