/*
 * test_roster.c - the rosters of three nodes divide a group's shares, over a log without Raft and
 * a clock that the test moves.
 */
#include <stdarg.h>
#include <stddef.h>
#include <setjmp.h>
#include <stdint.h>
#include <cmocka.h>

#include <stdio.h>
#include <string.h>

#include "base/clock.h"
#include "serve/subscribe/pattern_digest.h"
#include "serve/subscribe/roster.h"

#define CODE(name)   sluice_v1_ErrorCode_ERROR_##name
#define NODES        3u
#define MEMBERS      70u
#define ROUNDS_PER_S 10u

static struct positions positions;
static struct log_record record; /* the last entry; its time is also the nodes' clock */
static struct roster *roster[NODES];
static bool is_down[NODES];
static const struct roster_failure *failure; /* NULL: entries are written */
static struct group_member *member[MEMBERS];
static sluice_v1_Subscribe request;  /* of the next member */
static struct member_request brings; /* what that member brings from an ended epoch */

static uint64_t epoch(void) { return record.term >> CLUSTER_EPOCH_SHIFT; }

static void append(const sluice_v1_PositionChange *change, size_t *n)
{
    uint8_t bytes[16384];

    record.index++;
    record.payload_bytes = (uint32_t)positions_encode(epoch(), change, n, bytes, sizeof bytes);
    assert_int_equal(positions_apply(&positions, &record, bytes), 0);
}

/* All nodes plan from the same positions before any of them writes, which is the worst case. */
static void run_round(void)
{
    static struct roster_round round[NODES];

    record.time_ns += NS_PER_S / ROUNDS_PER_S;
    for (unsigned i = 0; i < NODES; i++) {
        round[i].positions = &positions;
        round[i].epoch = epoch();
        round[i].now_ns = round[i].unix_ns = record.time_ns;
        round[i].n = 0;
        if (!is_down[i])
            roster_prepare(roster[i], &round[i]);
    }
    for (unsigned i = 0; i < NODES; i++) {
        if (round[i].n > 0 && failure != NULL) {
            roster_failed(roster[i], &round[i], failure);
        } else if (round[i].n > 0) {
            append(round[i].change, &round[i].n);
            roster_written(roster[i], &round[i]);
        }
    }
    for (unsigned i = 0; i < MEMBERS; i++) {
        if (member[i] != NULL && member_status(member[i]).state == MEMBER_REVOKING)
            member_revoked(member[i]);
    }
}

static void run_s(unsigned seconds)
{
    for (unsigned i = 0; i < seconds * ROUNDS_PER_S; i++)
        run_round();
}

static void rejoin(unsigned i, unsigned node, uint64_t generation, uint64_t committed)
{
    static unsigned connections;
    char address[32];
    const struct member_request r = { .subscribe = &request,
                                      .address = address,
                                      .epoch = epoch(),
                                      .begin = brings.resume.index != 0
                                                   ? brings.resume
                                                   : (struct ingestion_id){ 1, 10, 0 },
                                      .results_epoch = brings.results_epoch,
                                      .resume = brings.resume,
                                      .generation = generation,
                                      .committed = { 1, committed, 0 } };

    snprintf(address, sizeof address, "connection %u", ++connections);
    request.session = 1 + i * 37 % 101;
    member[i] = member_add(roster[node], &r, record.time_ns);
    assert_non_null(member[i]);
    brings = (struct member_request){ 0 };
}

static void join(unsigned i) { rejoin(i, i % NODES, 0, 0); }

static void leave(unsigned i, bool is_expected_back)
{
    member_remove(member[i], is_expected_back);
    member[i] = NULL;
}

static struct member_grant grant_of(unsigned i)
{
    struct member_grant g;

    assert_int_equal(member_status(member[i]).state, MEMBER_READING);
    member_grant(member[i], &g);
    return g;
}

static unsigned shares_of(unsigned i) { return __builtin_popcountll(grant_of(i).shares.mask); }

static void commit(unsigned i, uint64_t index)
{
    assert_true(member_commit(member[i], &(struct ingestion_id){ 1, index, 0 }));
}

static void assert_balanced(unsigned members, unsigned shares)
{
    uint64_t all = 0;

    for (unsigned i = 0; i < members; i++) {
        assert_int_equal(all & grant_of(i).shares.mask, 0);
        assert_in_range(shares_of(i), shares / members, (shares + members - 1) / members);
        all |= grant_of(i).shares.mask;
    }
    assert_int_equal(__builtin_popcountll(all), shares);
}

static void assert_refused(unsigned i, unsigned code, const char *words)
{
    sluice_v1_Error error;

    assert_int_equal(member_status(member[i]).state, MEMBER_REFUSED);
    member_refusal(member[i], &error);
    assert_int_equal(error.code, code);
    assert_non_null(strstr(error.message, words));
    leave(i, true);
}

static int set_up(void **state)
{
    positions.n = 0;
    failure = NULL;
    request = (sluice_v1_Subscribe){ .name = "risk", .has_group = true, .heartbeat_ms = 3000 };
    record = (struct log_record){ .index = 1000,
                                  .term = 1u << CLUSTER_EPOCH_SHIFT | 1,
                                  .time_ns = NS_PER_S };
    for (unsigned i = 0; i < NODES; i++) {
        roster[i] = roster_new(NULL, NULL);
        is_down[i] = false;
    }
    return 0;
}

static int tear_down(void **state)
{
    for (unsigned i = 0; i < MEMBERS; i++)
        leave(i, false);
    for (unsigned i = 0; i < NODES; i++)
        roster_free(roster[i]);
    return 0;
}

static void members_that_come_and_go_one_by_one_stay_balanced(void **state)
{
    for (unsigned n = 1; n <= 20; n++) {
        join(n - 1);
        run_s(1);
        assert_balanced(n, 16);
    }
    for (unsigned n = 19; n > 0; n--) {
        leave(n, false);
        run_s(1);
        assert_balanced(n, 16);
    }
}

static void any_number_of_members_can_start_and_stop_at_once(void **state)
{
    request.shares = 64;
    join(0);
    for (unsigned n = 2; n <= MEMBERS; n += 1 + n / 8) {
        for (unsigned i = 1; i < n; i++)
            join(i);
        run_s(2);
        assert_balanced(n, 64);
        for (unsigned i = 1; i < n; i++)
            leave(i, false);
        run_s(1);
        assert_balanced(1, 64);
    }
}

static void an_idle_group_keeps_its_assignments_and_writes_little(void **state)
{
    for (unsigned i = 0; i < 20; i++)
        join(i);
    run_s(10);
    const uint64_t index = record.index;

    run_s(60);
    assert_int_equal(record.index - index, NODES * 60 / 5);
    for (unsigned k = 0; k < 16; k++)
        assert_in_range(positions.at[k].generation, 1, index);
}

static void a_dead_nodes_shares_move_when_their_holds_expire(void **state)
{
    join(0);
    join(1);
    run_s(1);
    is_down[1] = true;
    while (record.time_ns < member_status(member[1]).leased_ns) {
        assert_int_equal(shares_of(0), 8);
        run_round();
    }
    run_s(2);
    assert_int_equal(shares_of(0), 16);
    is_down[1] = false;
    commit(1, 500);
    run_round();
    assert_refused(1, CODE(NOT_READY), "have expired");
    run_s(1);
    for (unsigned k = 0; k < 16; k++)
        assert_int_equal(positions.at[k].index, 10);
}

static void a_long_election_moves_no_share(void **state)
{
    join(0);
    join(1);
    run_s(1);
    is_down[1] = true;
    record.time_ns += 60 * NS_PER_S;
    record.term++;
    run_s(14);
    is_down[1] = false;
    run_s(20);
    assert_balanced(2, 16);
}

static void a_member_brings_its_last_commit_to_the_next_node(void **state)
{
    join(0);
    join(1);
    run_s(1);
    const struct member_grant before = grant_of(1), other = grant_of(0);

    leave(1, true);
    run_s(10);
    rejoin(1, 2, before.generation, 500);
    run_s(1);
    assert_int_equal(grant_of(1).shares.mask, before.shares.mask);
    assert_int_equal(grant_of(0).generation, other.generation);
    for (unsigned k = 0; k < 16; k++)
        assert_int_equal(positions.at[k].index, before.shares.mask & share_bit(k) ? 500 : 10);
}

static void a_rollback_stays_until_the_first_commit(void **state)
{
    join(0);
    run_s(1);
    assert_int_equal(grant_of(0).rollback, 0);
    commit(0, 500);
    record.term += 1u << CLUSTER_EPOCH_SHIFT;
    run_round();
    assert_refused(0, CODE(NOT_READY), "failover");
    for (unsigned i = 0; i < 3; i++) {
        join(i);
        run_s(1);
        assert_int_equal(grant_of(i).rollback, i < 2 ? 0xffff : 0);
        assert_int_equal(grant_of(i).shares.after[5].index, i < 2 ? 10 : 20);
        if (i == 1)
            commit(i, 20);
        leave(i, false);
    }
}

static void another_pattern_or_division_is_refused_while_members_run(void **state)
{
    join(0);
    run_s(1);
    strcpy(request.pattern, "{\"type\": [\"trade\"]}");
    join(1);
    request.pattern[0] = '\0';
    request.shares = 4;
    join(2);
    run_s(3);
    assert_refused(1, CODE(SUBSCRIPTION), "another pattern");
    assert_refused(2, CODE(SUBSCRIPTION), "(16, not 4)");
    assert_int_equal(grant_of(0).number, 1);
    /* A deployment starts the new program just before the old one's exit is in the log. */
    join(1);
    run_round();
    leave(0, false);
    run_s(2);
    assert_int_equal(shares_of(1), 4);
}

static void a_stopped_groups_pattern_narrows_only_after_a_seek(void **state)
{
    const sluice_v1_PositionChange seek = {
        .kind = sluice_v1_PositionChange_Kind_SEEK, .name = "risk", .epoch = 1, .index = 10
    };

    strcpy(request.pattern, "{\"symbol\": [\"A\"]}");
    join(0);
    run_s(1);
    leave(0, false);
    strcpy(request.pattern, "{\"symbol\": [\"B\", \"A\"]}");
    join(0);
    run_s(2);
    assert_int_equal(shares_of(0), 16);
    leave(0, false);
    run_s(1);
    const uint64_t last = record.index;

    strcpy(request.pattern, "{\"symbol\": [\"B\"]}");
    join(0);
    join(1);
    run_round();
    leave(1, false);
    run_s(2);
    assert_refused(0, CODE(SUBSCRIPTION), "seek NAME --to 1-10-0`");
    run_s(1);
    assert_int_equal(record.index, last);
    append(&seek, &(size_t){ 1 });
    join(0);
    run_s(1);
    assert_int_equal(shares_of(0), 16);
}

static void only_a_wider_pattern_covers_another(void **state)
{
    static const char *const widening[] = {
        "{\"a\":[1],\"b\":{\"c\":[{\"prefix\":\"x\"}]}}",
        "{\"a\":[2,1],\"b\":{\"c\":[{\"prefix\":\"x\"}]}}",
        "{\"a\":[2,1],\"b\":{\"c\":[\"y\",{\"prefix\":\"x\"}]}}",
        "{\"a\":[1,2]}",
        "",
    };

    for (size_t i = 0; i < sizeof widening / sizeof *widening; i++) {
        for (size_t k = 0; k < sizeof widening / sizeof *widening; k++)
            assert_int_equal(pattern_covers(widening[i], widening[k]), i >= k);
    }
    assert_false(
        pattern_covers("{\"a\":[{\"anything-but\":[1,2]}]}", "{\"a\":[{\"anything-but\":[1]}]}"));
}

static void a_lost_group_goes_back_to_the_earliest_commit_of_its_members(void **state)
{
    static const uint64_t commits[] = { 70, 50, 60 }, starts[] = { 70, 50, 90 };

    record.term += 1u << CLUSTER_EPOCH_SHIFT;
    for (unsigned i = 0; i < 3; i++) {
        brings = (struct member_request){ .results_epoch = 1, .resume = { 1, commits[i], 0 } };
        join(i);
        run_s(1);
        assert_int_equal(grant_of(i).shares.after[5].index, starts[i]);
        assert_int_equal(grant_of(i).rollback, i < 2 ? 0xffff : 0);
        commit(i, 90);
        leave(i, false);
        run_s(1);
    }
}

static void members_take_only_the_shares_that_fixed_consumers_leave(void **state)
{
    sluice_v1_PositionChange fixed = { .kind = sluice_v1_PositionChange_Kind_HOLD,
                                       .name = "risk",
                                       .share = 1,
                                       .shares = 3,
                                       .session = 999,
                                       .holder = "fixed" };

    append(&fixed, &(size_t){ 1 });
    request.shares = 3;
    strcpy(request.pattern, "{\"type\": [\"trade\"]}");
    join(0);
    run_s(3);
    assert_refused(0, CODE(SUBSCRIPTION), "another pattern");
    request.pattern[0] = '\0';
    join(0);
    run_s(1);
    assert_int_equal(grant_of(0).shares.mask, 5);
    fixed.kind = sluice_v1_PositionChange_Kind_RELEASE;
    fixed.index = 700;
    append(&fixed, &(size_t){ 1 });
    run_s(1);
    assert_int_equal(grant_of(0).shares.mask, 7);
    assert_int_equal(grant_of(0).shares.after[1].index, 700);
}

static void only_a_new_member_waits_at_a_stale_node(void **state)
{
    static const struct roster_failure no_leader = { .sentence = "no leader", .is_stale = true };

    join(0);
    run_s(1);
    failure = &no_leader;
    join(1);
    run_s(60);
    assert_refused(0, CODE(NOT_READY), "no leader");
    failure = NULL;
    run_s(1);
    assert_int_equal(shares_of(1), 16);
}

static void a_new_member_is_soon_told_of_full_disks(void **state)
{
    static const struct roster_failure full = { .sentence = "disk full",
                                                .is_stale = true,
                                                .is_full = true };

    join(0);
    run_s(1);
    failure = &full;
    join(1);
    run_s(8);
    assert_refused(1, CODE(NOT_READY), "disk full");
    assert_int_equal(member_status(member[0]).state, MEMBER_READING);
    run_s(20);
    assert_refused(0, CODE(NOT_READY), "disk full");
}

static void a_patterns_digest_ignores_only_its_spelling(void **state)
{
    static const char *const same[][2] = {
        { "", " { } " },
        { "{\"a\":[\"x\",\"y\"],\"b\":[5]}", "{ \"b\": [5.0], \"a\": [\"y\", \"\\u0078\"] }" },
        { "{\"b\":[\"x\",\"y\"],\"a\":[5]}", "{\"a\":[5],\"b\":[\"x\",\"y\"]}" },
        { "{\"a\":[\">\",1,\"<\",5.5]}", "{\"a\":[\">\",1,\"<\",55e-1]}" },
        { "{\"a\":[\"<\",1,\">\",5.5]}", "{\"a\": [\"<\",1,\">\",5.5]}" },
        { "{\"a\":[false]}", "{\"a\": [false]}" },
        { "{\"a\":[null]}", "{\"a\": [null]}" },
    };

    for (size_t i = 0; i < sizeof same / sizeof *same; i++) {
        for (size_t k = 0; k < sizeof same / sizeof *same; k++)
            assert_int_equal(pattern_digest(same[i][0]) == pattern_digest(same[k][1]), i == k);
    }
    assert_int_equal(pattern_digest(same[1][0]), 0x3198fba9e3384a38); /* logs store it */
}

#define T(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

int main(void)
{
    const struct CMUnitTest tests[] = {
        T(members_that_come_and_go_one_by_one_stay_balanced),
        T(any_number_of_members_can_start_and_stop_at_once),
        T(an_idle_group_keeps_its_assignments_and_writes_little),
        T(a_dead_nodes_shares_move_when_their_holds_expire),
        T(a_long_election_moves_no_share),
        T(a_member_brings_its_last_commit_to_the_next_node),
        T(a_rollback_stays_until_the_first_commit),
        T(another_pattern_or_division_is_refused_while_members_run),
        T(a_stopped_groups_pattern_narrows_only_after_a_seek),
        T(only_a_wider_pattern_covers_another),
        T(a_lost_group_goes_back_to_the_earliest_commit_of_its_members),
        T(members_take_only_the_shares_that_fixed_consumers_leave),
        T(only_a_new_member_waits_at_a_stale_node),
        T(a_new_member_is_soon_told_of_full_disks),
        T(a_patterns_digest_ignores_only_its_spelling),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
