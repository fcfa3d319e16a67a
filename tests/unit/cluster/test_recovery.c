/*
 * test_recovery.c - one node that is asked for a promise, to copy and to finish, by a coordinator
 * that the test plays post by post: what it answers, what is on its disk by then, and what it does
 * not do.
 */
#include <stdarg.h>
#include <stddef.h>
#include <setjmp.h>
#include <stdint.h>
#include <cmocka.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "cluster/wire/peer_fetch.h"
#include "proto/wire.pb.h"
#include "tests/lib/log_fixture.h"
#include "tests/lib/recovery_rig.h"

/* --- looking ------------------------------------------------------------------------------------
 */

static void a_look_changes_nothing(void **state)
{
    const struct peer_recover *a;
    struct node_state was;
    uint8_t digest[SHA256_BYTES];
    uint32_t disk;

    (void)state;
    recovery_rig_start();
    node_rig_later_ms(100);
    was = t.c->state;
    disk = test_disk_digest(t.disk);
    for (uint64_t epoch = 0; epoch < 5; epoch++) {
        assert_int_equal(recovery_rig_asks(THIRD, recovery_rig_request(RECOVER_LOOK, epoch, epoch)),
                         0);
        a = recovery_rig_told(THIRD);
        assert_int_equal(a->index, 5);
        assert_int_equal(a->term, TERM(1) | 1);
        assert_int_equal(a->time_ns, 1003);
        log_digest(t.c->log, digest);
        assert_memory_equal(a->digest, digest, SHA256_BYTES);
        assert_int_equal(a->started, 1);
        assert_int_equal(a->promised, 0);
        assert_int_equal(a->settled, 1); /* what a cluster begins with is committed */
        assert_int_equal(entry_digest(t.c, 1, digest), 0);
        assert_memory_equal(a->settled_digest, digest, SHA256_BYTES);
        assert_int_equal(a->leader, 0);
        assert_true(a->silent_ms == UINT64_MAX);
    }
    assert_memory_equal(&t.c->state, &was, sizeof was);
    assert_int_equal(test_disk_digest(t.disk), disk);
    assert_false(t.c->fenced);
    node_rig_follow(OTHER);
    node_rig_later_ms(40);
    assert_int_equal(recovery_rig_asks(THIRD, recovery_rig_request(RECOVER_LOOK, 1, 0)), 0);
    assert_int_equal(recovery_rig_told(THIRD)->leader, OTHER);
    assert_int_equal(recovery_rig_told(THIRD)->silent_ms, 40);
    assert_int_equal(recovery_rig_promises(EPOCH, ATTEMPT), 0);
    assert_int_equal(recovery_rig_asks(THIRD, recovery_rig_request(RECOVER_LOOK, 1, 0)), 0);
    assert_int_equal(recovery_rig_told(THIRD)->leader, 0);
    assert_int_equal(recovery_rig_told(THIRD)->promised, EPOCH);
    assert_int_equal(recovery_rig_told(THIRD)->settled, 0);
}

static void a_body_that_cannot_be_is_not_heard(void **state)
{
    struct peer_recover q = recovery_rig_request(RECOVER_PROMISE, EPOCH, ATTEMPT);

    (void)state;
    recovery_rig_start();
    q.attempt = 0;
    assert_int_equal(recovery_rig_ask(OTHER, &q), -EBADMSG);
    q = recovery_rig_request(RECOVER_FINISH + 1, EPOCH, ATTEMPT);
    assert_int_equal(recovery_rig_ask(OTHER, &q), -EBADMSG);
    assert_int_equal(node_receive(t.c, OTHER, PEER_RECOVER, &q, 8), -EBADMSG);
    node_rig_turn();
    assert_int_equal(t.posts, 0);
    assert_int_equal(t.c->state.promised, 0);
}

/* --- promises -----------------------------------------------------------------------------------
 */

static void a_promise_is_answered_once_the_engine_has_stopped(void **state)
{
    struct peer_recover q = recovery_rig_request(RECOVER_PROMISE, EPOCH, ATTEMPT);

    (void)state;
    recovery_rig_start();
    node_rig_follow(OTHER);
    assert_int_equal(recovery_rig_ask(OTHER, &q), 0);
    assert_int_equal(t.posts, 0);
    assert_int_equal(t.c->state.promised, EPOCH);
    node_rig_turn();
    assert_int_equal(t.posts, 1);
    assert_int_equal(recovery_rig_told(OTHER)->status, 0);
    assert_int_equal(recovery_rig_told(OTHER)->index, 5);
    recovery_rig_assert_fenced(EPOCH, ATTEMPT);
    node_rig_later_ms(400000); /* it stands for no election */
    recovery_rig_assert_fenced(EPOCH, ATTEMPT);
    assert_int_equal(t.posts, 1);
    assert_int_equal(log_last_index(t.c->log), 5);
}

/* What this node's workers wait for is refused, and so is what they bring later, in time. */
static void what_was_taken_is_refused_when_a_node_promises(void **state)
{
    struct block *b;

    (void)state;
    recovery_rig_start();
    node_rig_follow(OTHER);
    node_rig_submit(0);
    node_rig_turn();
    assert_int_equal(t.posts, 1);
    assert_int_equal(t.sent[0].type, PEER_FORWARD);
    assert_null(node_rig_answer());
    assert_int_equal(recovery_rig_promises(EPOCH, ATTEMPT), 0);
    b = node_rig_answer();
    assert_ptr_equal(b, t.block[0]);
    assert_int_equal(b->refuse_reason, sluice_v1_Reason_NOT_LEADER);
    assert_null(node_rig_answer());
    node_rig_submit(1);
    node_rig_turn();
    for (unsigned i = 0; i < 2 * CLUSTER_FORWARD_MS / 100 && (b = node_rig_answer()) == NULL; i++)
        node_rig_later_ms(100);
    assert_ptr_equal(b, t.block[1]);
    assert_int_equal(b->refuse_reason, sluice_v1_Reason_NOT_LEADER);
    assert_int_equal(t.posts, 1);
    recovery_rig_assert_fenced(EPOCH, ATTEMPT);
}

/* On the way into its epoch it finds rot, and nobody has what was there: the workers are told. */
static void who_mends_its_log_refuses_what_is_brought(void **state)
{
    struct log_damage damage = { .first = 1,
                                 .from = 1,
                                 .to = 5,
                                 .last = true,
                                 .linked = true,
                                 .offset = LOG_ALIGN,
                                 .segment_bytes = 1 << 20 };
    struct block *b = NULL;

    (void)state;
    recovery_rig_start();
    assert_int_equal(recovery_rig_promises(EPOCH, ATTEMPT), 0);
    assert_int_equal(repair_begin(t.c, &damage, "rot"), 0);
    node_rig_submit(0);
    for (unsigned i = 0; i < 2 * CLUSTER_FORWARD_MS / 100 && b == NULL; i++) {
        node_rig_later_ms(100);
        b = node_rig_answer();
    }
    assert_true(t.c->repairing);
    assert_ptr_equal(b, t.block[0]);
    assert_int_equal(b->refuse_reason, sluice_v1_Reason_NOT_LEADER);
}

static void a_promise_outlives_a_restart(void **state)
{
    (void)state;
    recovery_rig_start();
    assert_int_equal(recovery_rig_promises(EPOCH, ATTEMPT), 0);
    for (unsigned i = 0; i < 3; i++) {
        recovery_rig_restart();
        recovery_rig_assert_fenced(EPOCH, ATTEMPT);
        node_rig_later_ms(400000);
        recovery_rig_assert_fenced(EPOCH, ATTEMPT);
        assert_int_equal(recovery_rig_promises(EPOCH, ATTEMPT + 1), -EEXIST);
        assert_int_equal(recovery_rig_promises(EPOCH, ATTEMPT), 0);
        assert_int_equal(log_last_index(t.c->log), 5);
    }
    assert_int_equal(recovery_rig_promises(EPOCH + 2, ATTEMPT + 1), 0);
    recovery_rig_restart();
    recovery_rig_assert_fenced(EPOCH + 2, ATTEMPT + 1);
}

static void an_epoch_is_promised_to_one_attempt_only(void **state)
{
    (void)state;
    recovery_rig_start();
    assert_int_equal(recovery_rig_promises(1, ATTEMPT), -ESTALE); /* it is of that */
    assert_int_equal(t.c->state.promised, 0);
    assert_false(t.c->fenced);
    assert_int_equal(recovery_rig_promises(4, ATTEMPT), 0);
    assert_int_equal(recovery_rig_promises(4, ATTEMPT + 1), -EEXIST);
    assert_int_equal(recovery_rig_promises(4, ATTEMPT), 0);
    assert_int_equal(recovery_rig_promises(3, ATTEMPT), -EEXIST);
    assert_int_equal(recovery_rig_promises(3, ATTEMPT + 1), -EEXIST);
    assert_int_equal(recovery_rig_promises(1, ATTEMPT), -ESTALE);
    recovery_rig_assert_fenced(4, ATTEMPT);
    assert_int_equal(recovery_rig_promises(5, ATTEMPT + 2), 0);
    assert_int_equal(recovery_rig_promises(4, ATTEMPT), -EEXIST);
    recovery_rig_assert_fenced(5, ATTEMPT + 2);
}

/* Two that ask before there was time for an answer: the later epoch has it. */
static void of_two_promises_before_the_answer_only_the_kept_one_is_confirmed(void **state)
{
    struct peer_recover one = recovery_rig_request(RECOVER_PROMISE, EPOCH, ATTEMPT),
                        two = recovery_rig_request(RECOVER_PROMISE, EPOCH + 1, ATTEMPT + 1);

    (void)state;
    recovery_rig_start();
    assert_int_equal(recovery_rig_ask(OTHER, &one), 0);
    assert_int_equal(recovery_rig_ask(THIRD, &two), 0);
    node_rig_turn();
    for (unsigned i = 0; i < t.posts; i++) {
        struct peer_recover_view v;

        assert_null(peer_recover_get(&v, t.sent[i].body, t.sent[i].bytes));
        assert_true(v.head.status != 0 || v.head.epoch == EPOCH + 1);
    }
    assert_int_equal(recovery_rig_told(THIRD)->status, 0);
    recovery_rig_assert_fenced(EPOCH + 1, ATTEMPT + 1);
}

/* Returns whether it said yes, with the power gone at that operation of the disk. */
static bool promises_with_a_cut_at(uint64_t at)
{
    struct peer_recover q = recovery_rig_request(RECOVER_PROMISE, EPOCH, ATTEMPT);
    int e;

    recovery_rig_start();
    t.posts = 0;
    if (at != TEST_DISK_NEVER)
        test_disk_fault_at(t.disk, test_disk_operations(t.disk) + at, TEST_DISK_POWER_CUT, 0, 0);
    e = recovery_rig_ask(OTHER, &q);
    for (unsigned i = 0; e >= 0 && i < 64; i++)
        e = node_turn(t.c);
    for (unsigned i = 0; i < t.posts; i++)
        assert_int_equal(recovery_rig_told(OTHER)->status, 0);
    if (!test_disk_is_off(t.disk))
        test_disk_power_cut(t.disk);
    node_free(t.c);
    t.c = NULL;
    test_disk_power_on(t.disk, at);
    node_rig_start(false);
    return t.posts > 0;
}

static void a_promise_is_durable_before_it_is_answered(void **state)
{
    unsigned kept = 0;
    uint64_t at = 0;

    assert_true(promises_with_a_cut_at(TEST_DISK_NEVER));
    recovery_rig_assert_fenced(EPOCH, ATTEMPT);
    do {
        assert_int_equal(node_rig_teardown(state), 0);
        assert_int_equal(node_rig_setup(state), 0);
        if (promises_with_a_cut_at(at))
            break;
        kept += t.c->state.promised == EPOCH;
        if (t.c->state.promised == EPOCH)
            recovery_rig_assert_fenced(EPOCH,
                                       ATTEMPT); /* it had time to write that, and not to say so */
        else
            assert_int_equal(t.c->state.promised, 0);
        assert_int_equal(log_last_index(t.c->log), 5);
    } while (++at < 50);
    recovery_rig_assert_fenced(EPOCH, ATTEMPT);
    assert_in_range(at, 2, 49); /* two slots */
    assert_true(kept > 0);
}

static void one_whose_disk_fails_promises_nothing(void **state)
{
    struct peer_recover q = recovery_rig_request(RECOVER_PROMISE, EPOCH, ATTEMPT);

    (void)state;
    recovery_rig_start();
    test_disk_fail_file(t.disk, STATE_NAME, -EIO);
    assert_true(recovery_rig_ask(OTHER, &q) < 0);
    assert_non_null(strstr(t.c->error, "state"));
    assert_int_equal(t.posts, 0);
    test_disk_fail_file(t.disk, NULL, 0);
}

/* --- what is heard ------------------------------------------------------------------------------
 */

static const enum peer_type engines[] = {
    PEER_REQUEST_VOTE,     PEER_REQUEST_VOTE_RESULT, PEER_APPEND_ENTRIES,
    PEER_INSTALL_SNAPSHOT, PEER_TIMEOUT_NOW,         PEER_APPEND_ENTRIES_RESULT,
    PEER_FORWARD,          PEER_FORWARDED,           PEER_REGION,
};
static const enum peer_type always[] = { PEER_FETCH, PEER_FETCHED, PEER_RECOVER };

#define N(array) (sizeof(array) / sizeof *(array))

static void messages_of_other_epochs_are_not_heard(void **state)
{
    (void)state;
    recovery_rig_start();
    for (uint64_t epoch = 0; epoch < 6; epoch++) {
        for (unsigned i = 0; i < N(engines); i++)
            assert_int_equal(recovery_hears(t.c, OTHER, engines[i], epoch), epoch == 1);
        for (unsigned i = 0; i < N(always); i++)
            assert_int_equal(recovery_hears(t.c, OTHER, always[i], epoch),
                             always[i] != PEER_FETCHED || epoch == 1); /* it would be applied */
    }
}

static void a_fenced_node_hears_what_brings_it_on_and_nothing_else(void **state)
{
    (void)state;
    recovery_rig_start();
    assert_int_equal(recovery_rig_promises(EPOCH, ATTEMPT), 0);
    for (unsigned round = 0; round < 2; round++) {
        for (uint64_t epoch = 0; epoch < 6; epoch++) {
            for (unsigned i = 0; i < N(engines); i++)
                assert_false(recovery_hears(t.c, OTHER, engines[i], epoch));
            for (unsigned i = 0; i < N(always); i++)
                assert_true(recovery_hears(t.c, OTHER, always[i], epoch));
        }
        recovery_rig_restart();
    }
}

/* Every 100 ms, until it is of that epoch. */
static void who_is_of_a_later_epoch_is_asked_about_it(void **state)
{
    struct peer_recover_view v;

    (void)state;
    recovery_rig_start();
    (void)recovery_hears(t.c, OTHER, PEER_PING, 1);
    (void)recovery_hears(t.c, 0, PEER_PING, 7);
    node_rig_later_ms(1000);
    assert_int_equal(t.posts, 0);
    (void)recovery_hears(t.c, THIRD, PEER_APPEND_ENTRIES, 7);
    for (unsigned i = 1; i < 5; i++) {
        node_rig_turn();
        assert_int_equal(t.posts, i);
        assert_int_equal(t.sent[i - 1].to, THIRD);
        assert_int_equal(t.sent[i - 1].type, PEER_RECOVER);
        assert_null(peer_recover_get(&v, t.sent[i - 1].body, t.sent[i - 1].bytes));
        assert_int_equal(v.head.step, RECOVER_LOOK);
        assert_int_equal(v.head.answer, 0);
        assert_int_equal(v.head.epoch, 0);
        assert_in_range(node_deadline_ns(t.c, t.now_ns), t.now_ns, t.now_ns + 100 * NS_PER_MS);
        node_rig_later_ms(99);
        assert_int_equal(t.posts, i);
        t.now_ns += NS_PER_MS;
    }
    /* That one may know nothing; and who speaks last is not always the same. */
    (void)recovery_hears(t.c, OTHER, PEER_PING, 7);
    (void)recovery_hears(t.c, THIRD, PEER_PING, 7);
    node_rig_turn();
    assert_int_equal(t.posts, 5);
    assert_int_equal(t.sent[4].to, OTHER);
    for (unsigned i = 5; i < 9; i++) { /* nor does it matter who speaks first */
        (void)recovery_hears(t.c, OTHER, PEER_PING, 7);
        (void)recovery_hears(t.c, THIRD, PEER_PING, 7);
        node_rig_later_ms(100);
        assert_int_equal(t.posts, i + 1);
        assert_int_equal(t.sent[i].to, i % 2 == 1 ? THIRD : OTHER);
    }
}

/* --- copies -------------------------------------------------------------------------------------
 */

static void copy_and_finish_of_another_attempt_are_refused(void **state)
{
    static const enum recover_step step[] = { RECOVER_COPY, RECOVER_FINISH };

    (void)state;
    recovery_rig_start();
    for (unsigned i = 0; i < N(step); i++) {
        struct peer_recover q = recovery_rig_at_end(step[i], EPOCH, ATTEMPT);

        assert_int_equal(recovery_rig_asks(OTHER, q), -EEXIST); /* nothing is promised */
        assert_false(t.c->fenced);
    }
    assert_int_equal(recovery_rig_promises(EPOCH, ATTEMPT), 0);
    for (unsigned i = 0; i < N(step); i++) {
        assert_int_equal(recovery_rig_asks(OTHER, recovery_rig_at_end(step[i], EPOCH, ATTEMPT + 1)),
                         -EEXIST);
        assert_int_equal(recovery_rig_asks(OTHER, recovery_rig_at_end(step[i], EPOCH + 1, ATTEMPT)),
                         -EEXIST);
        assert_int_equal(
            recovery_rig_asks(OTHER, recovery_rig_at_end(step[i], EPOCH + 1, ATTEMPT + 1)),
            -EEXIST);
        recovery_rig_assert_untouched(5);
    }
    assert_int_equal(recovery_rig_promises(EPOCH + 2, ATTEMPT + 1), 0);
    for (unsigned i = 0; i < N(step); i++)
        assert_int_equal(recovery_rig_asks(OTHER, recovery_rig_at_end(step[i], EPOCH, ATTEMPT)),
                         -EEXIST);
    recovery_rig_assert_untouched(5);
    recovery_rig_assert_fenced(EPOCH + 2, ATTEMPT + 1);
}

static void a_copy_of_what_is_there_is_answered_at_once(void **state)
{
    struct peer_recover q;

    (void)state;
    recovery_rig_start();
    assert_int_equal(recovery_rig_promises(EPOCH, ATTEMPT), 0);
    assert_int_equal(recovery_rig_asks(OTHER, recovery_rig_at_end(RECOVER_COPY, EPOCH, ATTEMPT)),
                     0);
    q = recovery_rig_at_end(RECOVER_COPY, EPOCH, ATTEMPT);
    q.source = SELF; /* it is the one that has it */
    assert_int_equal(recovery_rig_asks(OTHER, q), 0);
    assert_memory_equal(recovery_rig_told(OTHER)->digest, q.digest, SHA256_BYTES);
    q.digest[3] ^= 1; /* and has it no more, or never had */
    assert_int_equal(recovery_rig_asks(OTHER, q), -ESTALE);
    assert_int_equal(log_last_index(t.c->log), 5);
    recovery_rig_assert_fenced(EPOCH, ATTEMPT);
}

/* Whom it asks, and for what: the entry behind the last that both may have says where they part. */
static void another_log_is_asked_for_at_its_owner(void **state)
{
    struct peer_recover q;
    struct peer_fetch m;

    (void)state;
    recovery_rig_start();
    assert_int_equal(recovery_rig_promises(EPOCH, ATTEMPT), 0);
    q = recovery_rig_at_end(RECOVER_COPY, EPOCH, ATTEMPT);
    q.index = 9;
    q.source = THIRD;
    t.posts = 0;
    assert_int_equal(recovery_rig_ask(OTHER, &q), 0);
    node_rig_turn();
    assert_int_equal(t.posts, 1);
    assert_int_equal(t.sent[0].to, THIRD);
    assert_int_equal(t.sent[0].type, PEER_FETCH);
    assert_null(peer_fetch_get(&m, t.sent[0].body, t.sent[0].bytes));
    assert_int_equal(m.from, 6);
    assert_false(m.more);
    node_rig_later_ms(500); /* it is not answered, and not asked again and again */
    assert_int_equal(t.posts, 1);
    assert_int_equal(recovery_rig_ask(OTHER, &q), 0);
    node_rig_turn();
    assert_int_equal(t.posts, 1);
    node_rig_later_ms(600);
    assert_int_equal(t.posts, 2);
    assert_int_equal(t.sent[1].type, PEER_FETCH);
    assert_int_equal(log_last_index(t.c->log), 5);
}

/* --- what others say ----------------------------------------------------------------------------
 */

static int says(uint16_t from, uint64_t started, uint64_t settled)
{
    struct peer_recover a = {
        .step = RECOVER_LOOK, .answer = 1, .started = started, .promised = started
    };

    a.settled = settled;
    log_digest(t.c->log, a.settled_digest);
    return recovery_rig_ask(from, &a);
}

static void only_a_later_epoch_that_has_begun_is_joined(void **state)
{
    (void)state;
    recovery_rig_start();
    assert_int_equal(says(OTHER, 7, 0), 0); /* nothing of it is committed */
    assert_int_equal(says(OTHER, 1, 5), 0);
    assert_int_equal(says(OTHER, 0, 5), 0);
    node_rig_turn();
    assert_int_equal(t.c->state.promised, 0);
    assert_false(t.c->fenced);
    assert_int_equal(recovery_rig_promises(8, ATTEMPT), 0);
    assert_int_equal(says(OTHER, 7, 5), 0); /* less than what was promised */
    node_rig_turn();
    recovery_rig_assert_fenced(8, ATTEMPT);
}

/* Promised to no attempt, so that none can have it; and durable, too. */
static void a_node_that_rejoins_is_fenced_until_it_has_that_log(void **state)
{
    struct peer_fetch m;

    (void)state;
    recovery_rig_start();
    assert_int_equal(says(THIRD, 7, 12), 0);
    assert_int_equal(t.c->state.promised, 7);
    node_rig_turn();
    recovery_rig_assert_fenced(7, 0);
    assert_true(t.posts > 0);
    assert_int_equal(t.sent[t.posts - 1].to, THIRD);
    assert_int_equal(t.sent[t.posts - 1].type, PEER_FETCH);
    assert_null(peer_fetch_get(&m, t.sent[t.posts - 1].body, t.sent[t.posts - 1].bytes));
    assert_int_equal(m.from, 6);
    assert_int_equal(recovery_rig_promises(7, ATTEMPT), -EEXIST);
    assert_int_equal(recovery_rig_asks(OTHER, recovery_rig_at_end(RECOVER_COPY, 7, ATTEMPT)),
                     -EEXIST);
    assert_int_equal(recovery_rig_asks(OTHER, recovery_rig_at_end(RECOVER_FINISH, 7, ATTEMPT)),
                     -EEXIST);
    recovery_rig_restart();
    recovery_rig_assert_fenced(7, 0);
}

static void who_rejoins_is_of_no_attempt_any_more(void **state)
{
    (void)state;
    recovery_rig_start();
    assert_int_equal(recovery_rig_promises(7, ATTEMPT), 0);
    assert_int_equal(says(THIRD, 7, 12), 0);
    node_rig_turn();
    assert_int_equal(recovery_rig_asks(OTHER, recovery_rig_at_end(RECOVER_COPY, 7, ATTEMPT)),
                     -EEXIST);
    assert_int_equal(recovery_rig_asks(OTHER, recovery_rig_at_end(RECOVER_FINISH, 7, ATTEMPT)),
                     -EEXIST);
}

/* The one that it copies from is brought into a later epoch meanwhile. */
static void no_entry_of_a_later_epoch_than_promised_is_copied(void **state)
{
    static alignas(8) uint8_t body[PEER_POST_MAX];
    struct log_record r = { .index = 6, .time_ns = UINT64_MAX / 2, .type = LOG_BARRIER };
    const struct peer_entry entry = { .record = &r };
    uint8_t digest[SHA256_BYTES];
    struct peer_recover q;
    size_t used;

    (void)state;
    recovery_rig_start();
    assert_int_equal(recovery_rig_promises(EPOCH, ATTEMPT), 0);
    q = recovery_rig_at_end(RECOVER_COPY, EPOCH, ATTEMPT);
    q.index = 9;
    q.source = THIRD;
    assert_int_equal(recovery_rig_ask(OTHER, &q), 0);
    node_rig_turn();
    log_digest(t.c->log, digest);
    sha256(r.payload_sha256, NULL, 0, NULL, 0);
    r.term = TERM(1) + 5;
    used = peer_fetched_add(body, peer_fetched_begin(body, 6, digest), &entry);
    assert_int_equal(node_receive(t.c, THIRD, PEER_FETCHED, body, used), 0);
    node_rig_turn(); /* it knows now that the two do not part before */
    for (; r.index <= 9; r.index++) {
        used = peer_fetched_begin(body, r.index, digest);
        used = peer_fetched_add(body, used, &entry);
        assert_int_equal(node_receive(t.c, THIRD, PEER_FETCHED, body, used), 0);
        node_rig_turn();
        assert_int_equal(log_last_index(t.c->log), r.index < 8 ? r.index : 7);
        log_digest(t.c->log, digest);
        if (r.index == 7)
            r.term = TERM(EPOCH + 1);
    }
    assert_int_equal(log_last_term(t.c->log), TERM(1) + 5);
    assert_int_equal(recovery_rig_promises(EPOCH + 2, ATTEMPT), 0);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, node_rig_setup, node_rig_teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(a_look_changes_nothing),
        TEST(a_body_that_cannot_be_is_not_heard),
        TEST(a_promise_is_answered_once_the_engine_has_stopped),
        TEST(what_was_taken_is_refused_when_a_node_promises),
        TEST(who_mends_its_log_refuses_what_is_brought),
        TEST(a_promise_outlives_a_restart),
        TEST(an_epoch_is_promised_to_one_attempt_only),
        TEST(of_two_promises_before_the_answer_only_the_kept_one_is_confirmed),
        TEST(a_promise_is_durable_before_it_is_answered),
        TEST(one_whose_disk_fails_promises_nothing),
        TEST(messages_of_other_epochs_are_not_heard),
        TEST(a_fenced_node_hears_what_brings_it_on_and_nothing_else),
        TEST(who_is_of_a_later_epoch_is_asked_about_it),
        TEST(copy_and_finish_of_another_attempt_are_refused),
        TEST(a_copy_of_what_is_there_is_answered_at_once),
        TEST(another_log_is_asked_for_at_its_owner),
        TEST(only_a_later_epoch_that_has_begun_is_joined),
        TEST(a_node_that_rejoins_is_fenced_until_it_has_that_log),
        TEST(who_rejoins_is_of_no_attempt_any_more),
        TEST(no_entry_of_a_later_epoch_than_promised_is_copied),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
