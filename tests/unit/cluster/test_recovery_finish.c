/*
 * test_recovery_finish.c - a node that has promised an epoch is told to begin it: the epoch's first
 * entries are written once, whenever the power goes.
 */
#include <stdarg.h>
#include <stddef.h>
#include <setjmp.h>
#include <stdint.h>
#include <cmocka.h>
#include <errno.h>
#include <string.h>

#include "tests/lib/recovery_rig.h"

static void assert_begun(uint64_t first, uint64_t time_ns)
{
    struct peer_entry e;
    uint8_t bytes[CLUSTER_CONFIGURATION_BYTES_MAX];
    int n = members_encode(t.bootstrap.member, t.bootstrap.members, bytes, sizeof bytes);

    assert_false(t.c->fenced);
    assert_false(state_is_promised(t.c));
    assert_true(t.c->raft_open);
    assert_int_equal(t.c->state.term, TERM(EPOCH));
    assert_int_equal(t.c->state.voted_for, 0);
    assert_int_equal(log_persisted_index(t.c->log), first + 1);
    assert_int_equal(log_last_index(t.c->log), first + 1);
    assert_int_equal(entry_get(t.c, first, &e), 0);
    assert_int_equal(e.record->type, LOG_AUDIT);
    assert_int_equal(e.record->term, TERM(EPOCH));
    assert_int_equal(e.record->time_ns, time_ns);
    assert_int_equal(e.record->payload_bytes, sizeof recovery_rig_audit);
    assert_memory_equal(e.payload, recovery_rig_audit, sizeof recovery_rig_audit);
    assert_int_equal(entry_get(t.c, first + 1, &e), 0);
    assert_int_equal(e.record->type, LOG_CHANGE);
    assert_int_equal(e.record->term, TERM(EPOCH));
    assert_true(n > 0 && e.record->payload_bytes >= (uint32_t)n);
    assert_memory_equal(e.payload, bytes, n);
}

static void a_finish_begins_the_epoch_and_is_answered_again(void **state)
{
    struct peer_recover q;

    (void)state;
    recovery_rig_start();
    assert_int_equal(recovery_rig_promises(EPOCH, ATTEMPT), 0);
    q = recovery_rig_at_end(RECOVER_FINISH, EPOCH, ATTEMPT);
    assert_int_equal(recovery_rig_asks(OTHER, q), 0);
    assert_int_equal(recovery_rig_told(OTHER)->started, EPOCH);
    assert_begun(6, q.time_ns);
    assert_int_equal(recovery_rig_asks(OTHER, q), 0);
    recovery_rig_restart();
    assert_begun(6, q.time_ns);
    assert_int_equal(recovery_rig_asks(OTHER, q), 0);
    assert_int_equal(recovery_rig_promises(EPOCH, ATTEMPT), -ESTALE);
    assert_int_equal(recovery_rig_promises(EPOCH, ATTEMPT + 1), -ESTALE);
    assert_int_equal(recovery_rig_asks(OTHER, recovery_rig_at_end(RECOVER_COPY, EPOCH, ATTEMPT)),
                     -EEXIST);
    assert_begun(6, q.time_ns);
    assert_int_equal(recovery_rig_promises(EPOCH + 1, ATTEMPT), 0);
    assert_true(t.c->fenced);
}

static void a_finish_for_another_log_is_refused(void **state)
{
    (void)state;
    recovery_rig_start();
    assert_int_equal(recovery_rig_promises(EPOCH, ATTEMPT), 0);
    for (unsigned i = 0; i < 5; i++) {
        struct peer_recover q = recovery_rig_at_end(RECOVER_FINISH, EPOCH, ATTEMPT);

        if (i == 0)
            q.digest[SHA256_BYTES - 1] ^= 1;
        else if (i == 1)
            q.index++;
        else if (i == 2)
            q.index--;
        else if (i == 3)
            q.index = 1;
        else
            q.time_ns = log_last_time_ns(t.c->log) - 1;
        assert_int_equal(recovery_rig_asks(OTHER, q), -EEXIST);
        recovery_rig_assert_untouched(5);
        recovery_rig_assert_fenced(EPOCH, ATTEMPT);
    }
}

static void no_copy_goes_over_the_entries_of_the_epoch(void **state)
{
    struct peer_recover q, first;
    uint8_t digest[SHA256_BYTES], whole[SHA256_BYTES];

    (void)state;
    recovery_rig_start();
    assert_int_equal(recovery_rig_promises(EPOCH, ATTEMPT), 0);
    q = recovery_rig_at_end(RECOVER_FINISH, EPOCH, ATTEMPT);
    first = recovery_rig_at_end(RECOVER_COPY, EPOCH, ATTEMPT);
    node_free(t.c); /* one of its two entries, and the power goes */
    t.c = NULL;
    recovery_rig_append(TERM(EPOCH), LOG_AUDIT, sizeof recovery_rig_audit, recovery_rig_audit,
                        q.time_ns);
    node_rig_start(false);
    recovery_rig_assert_fenced(EPOCH, ATTEMPT);
    assert_int_equal(recovery_rig_asks(OTHER, first), -EEXIST);
    assert_int_equal(recovery_rig_asks(OTHER, recovery_rig_at_end(RECOVER_COPY, EPOCH, ATTEMPT)),
                     -EEXIST);
    recovery_rig_assert_untouched(6);
    assert_int_equal(recovery_rig_asks(OTHER, q), 0);
    assert_begun(6, q.time_ns);
    log_digest(t.c->log, digest);
    assert_int_equal(node_rig_teardown(state), 0); /* as one has it that did both at once */
    assert_int_equal(node_rig_setup(state), 0);
    recovery_rig_start();
    assert_int_equal(recovery_rig_promises(EPOCH, ATTEMPT), 0);
    assert_int_equal(recovery_rig_asks(OTHER, q), 0);
    log_digest(t.c->log, whole);
    assert_memory_equal(digest, whole, SHA256_BYTES);
}

/* Wherever the power goes: it is fenced, or of the epoch, and asked again it comes there. */
static void a_finish_that_is_cut_short_is_done_again(void **state)
{
    struct peer_recover q;
    bool answered = false;
    uint64_t at = 0;
    int e;

    for (; at < 200 && !answered; at++) {
        if (at > 0) {
            assert_int_equal(node_rig_teardown(state), 0);
            assert_int_equal(node_rig_setup(state), 0);
        }
        recovery_rig_start();
        assert_int_equal(recovery_rig_promises(EPOCH, ATTEMPT), 0);
        q = recovery_rig_at_end(RECOVER_FINISH, EPOCH, ATTEMPT);
        t.posts = 0;
        test_disk_fault_at(t.disk, test_disk_operations(t.disk) + at, TEST_DISK_POWER_CUT, 0, 0);
        e = recovery_rig_ask(OTHER, &q);
        for (unsigned i = 0; e >= 0 && i < 64; i++)
            e = node_turn(t.c);
        answered = t.posts > 0;
        if (!test_disk_is_off(t.disk))
            test_disk_power_cut(t.disk);
        node_free(t.c);
        t.c = NULL;
        test_disk_power_on(t.disk, at);
        node_rig_start(false);
        if (answered)
            assert_begun(6, q.time_ns);
        if (t.c->fenced)
            recovery_rig_assert_fenced(EPOCH, ATTEMPT);
        assert_int_equal(recovery_rig_asks(OTHER, q), 0);
        assert_begun(6, q.time_ns);
    }
    assert_in_range(at, 4, 199);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, node_rig_setup, node_rig_teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(a_finish_begins_the_epoch_and_is_answered_again),
        TEST(a_finish_for_another_log_is_refused),
        TEST(no_copy_goes_over_the_entries_of_the_epoch),
        TEST(a_finish_that_is_cut_short_is_done_again),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
