/*
 * test_failover.c - one of two regions goes on without the other, and that one comes back; and what
 * is refused.
 */
#include <stdarg.h>
#include <stddef.h>
#include <setjmp.h>
#include <stdint.h>
#include <cmocka.h>
#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "cluster/sieve.h"
#include "cluster/wire/peer_fetch.h"
#include "net/trades/trade_lease.h"
#include "tests/lib/regions_rig.h"

static int refused(unsigned at, uint8_t region)
{
    int e = regions_begin(at, (struct failover_request){ .region = region });

    assert_int_equal(regions_outcome[at].told, 1);
    assert_int_equal(regions_outcome[at].result, e);
    assert_int_equal(regions_node[at].c->failover->step, FAILOVER_NONE);
    return e;
}

static void the_next_epoch_is_the_regions_lowest_above_all_that_were_seen(void **state)
{
    (void)state;
    for (uint8_t region = 1; region <= 2; region++) {
        for (uint64_t seen = 0; seen < 50; seen++) {
            uint64_t next = seen + 1;

            while (next < region || (next - region) % 2 != 0)
                next++;
            assert_int_equal(state_next_epoch(seen, region), next);
        }
    }
}

static void what_cannot_be_is_refused_at_once(void **state)
{
    const struct failover_request again = { .region = 2 };
    int (*post)(void *arg, const struct node_post *p) = regions_node[4].c->environment.post;

    (void)state;
    assert_int_equal(refused(4, 0), -EINVAL);
    assert_int_equal(refused(4, 3), -EINVAL);
    assert_non_null(strstr(regions_outcome[4].report.sentence, "1 or 2"));
    assert_int_equal(refused(4, 255), -EINVAL);
    assert_int_equal(refused(4, 1), -EINVAL); /* it is of region 2 */
    assert_non_null(strstr(regions_outcome[4].report.sentence, "region 2"));
    assert_int_equal(refused(1, 2), -EINVAL);
    regions_node[4].c->environment.post = NULL;
    assert_int_equal(refused(4, 2), -ENXIO);
    regions_node[4].c->environment.post = post;
    (void)regions_begin(4, (struct failover_request){ .region = 2, .dry_run = true });
    assert_int_equal(failover_begin(regions_node[4].c, &again, regions_told, &regions_node[5]),
                     -EBUSY);
    assert_int_equal(regions_outcome[5].result, -EBUSY);
    assert_int_equal(regions_outcome[4].told, 0);
    assert_int_equal(regions_finish(4), 0); /* the first goes on */
    regions_assert_nothing_promised();
}

static void one_that_would_vote_alone_is_not_made(void **state)
{
    assert_int_equal(regions_teardown(state), 0);
    regions_make(4);
    (void)regions_leader_of(1);
    regions_settle(1, 4);
    assert_int_equal(refused(4, 2), -EPERM);
    assert_non_null(strstr(regions_outcome[4].report.sentence, "1 members"));
    assert_int_equal(regions_node[4].c->state.promised, 0);
}

static void a_region_that_is_led_has_nothing_to_fail_over(void **state)
{
    (void)state;
    assert_int_equal(regions_fail_over(2, 1), -EPERM);
    regions_pass_ms(1000);
    regions_assert_nothing_promised();
}

static void a_dry_run_says_what_there_is_and_changes_nothing(void **state)
{
    uint64_t last = log_last_index(regions_node[4].c->log);

    (void)state;
    (void)regions_begin(4, (struct failover_request){ .region = 2, .dry_run = true });
    assert_int_equal(regions_finish(4), 0);
    assert_int_equal(regions_outcome[4].report.epoch, 2);
    assert_int_equal(regions_outcome[4].report.index, last);
    assert_int_equal(regions_outcome[4].report.term, log_last_term(regions_node[4].c->log));
    assert_int_equal(regions_outcome[4].report.committed, last);
    assert_int_equal(regions_outcome[4].report.events, EVENTS);
    assert_int_equal(regions_outcome[4].report.answering, 3);
    assert_int_equal(regions_outcome[4].report.others, 3);
    assert_int_equal(regions_outcome[4].report.old_leader,
                     regions_leader_of(1)); /* and may be accepting */
    regions_part(true);
    regions_pass_ms(1500);
    (void)regions_begin(4, (struct failover_request){ .region = 2, .dry_run = true });
    assert_int_equal(regions_finish(4), 0);
    assert_int_equal(regions_outcome[4].report.others, 0);
    assert_int_equal(regions_outcome[4].report.old_leader, 0);
    assert_in_range(regions_outcome[4].report.silent_ms, 1400, 10000);
    regions_assert_nothing_promised();
}

static void a_minority_of_the_region_changes_nothing(void **state)
{
    uint64_t begun_ns = regions_now_ns;

    (void)state;
    regions_cut_off(5, true);
    regions_cut_off(6, true);
    assert_int_equal(regions_fail_over(4, 2), -EHOSTUNREACH);
    assert_true(regions_now_ns >= begun_ns + NS_PER_S);
    regions_assert_nothing_promised();
}

static void commits_go_on(unsigned at, uint64_t epoch)
{
    unsigned l = regions_leader_of(regions_of(at));

    regions_commit_block(at);
    assert_int_equal(regions_epoch_of(l), epoch);
}

/* Node 6 has an entry that 4 and 5 lack; it was not there when the old region had committed more.
 */
static void the_region_goes_on_with_its_best_log(void **state)
{
    uint64_t had;
    struct member m[CLUSTER_MEMBERS_MAX];
    int n;

    (void)state;
    for (unsigned i = 1; i <= 3; i++) {
        regions_cut_between(i, 4, true);
        regions_cut_between(i, 5, true);
    }
    regions_commit_block(1);
    regions_settle(1, 3);
    regions_pass_ms(100);
    regions_part(true);
    regions_commit_block(1);
    had = log_last_index(regions_node[6].c->log);
    assert_true(had > log_last_index(regions_node[4].c->log) &&
                had < log_last_index(regions_node[1].c->log));
    assert_int_equal(regions_fail_over(4, 2), 0);
    assert_int_equal(regions_outcome[4].report.epoch, 2);
    assert_int_equal(regions_outcome[4].report.node, 6);
    assert_int_equal(regions_outcome[4].report.index, had);
    assert_int_equal(regions_of(regions_outcome[4].report.leader), 2);
    assert_int_equal(regions_outcome[4].report.leader, regions_leader_of(2));
    regions_settle(4, 6);
    for (unsigned i = 4; i <= 6; i++) {
        assert_int_equal(regions_epoch_of(i), 2);
        assert_int_equal(regions_node[i].c->engine->events, 2 * EVENTS);
        n = consensus_newest_members(regions_node[i].c, m);
        assert_int_equal(n, NODES);
        for (int j = 0; j < n; j++)
            assert_int_equal(m[j].role, m[j].region == 2 ? MEMBER_VOTER : MEMBER_STANDBY);
    }
    commits_go_on(5, 2);
    regions_settle(4, 6);
}

static void reconciled(void *arg, int result, const struct reconcile_report *report)
{
    assert_int_equal(result, 0);
    *(struct reconcile_report *)arg = *report;
}

/* Until it is told. */
static struct reconcile_report reconcile(unsigned n)
{
    struct reconcile_report report = { .files = 0 };

    reconcile_begin(regions_node[n].c, NULL, reconciled, &report);
    for (unsigned ms = 0; ms < WAIT_MS && report.sentence[0] == '\0'; ms++)
        regions_turn();
    assert_true(report.sentence[0] != '\0');
    return report;
}

/* Region 1 takes a block alone, region 2 goes on without it, and the two meet again. */
static void set_aside_one(void)
{
    regions_part(true);
    regions_commit_block(1);
    regions_settle(1, 3);
    assert_int_equal(regions_fail_over(5, 2), 0);
    regions_part(false);
    regions_settle(1, NODES);
}

/* What region 1 had alone is in the log of region 2 again, and that is lost before region 1 has it.
 */
static void what_is_offered_again_is_kept_until_both_regions_have_it(void **state)
{
    struct reconcile_report report;

    (void)state;
    set_aside_one();
    for (unsigned n = 1; n <= 3; n++)
        regions_node[n].starved = true;
    report = reconcile(1);
    assert_int_equal(report.files, 1);
    assert_int_equal(report.accepted, EVENTS);
    assert_int_equal(report.kept, 1);
    for (unsigned n = 1; n <= NODES; n++) {
        regions_node[n].starved = false;
        if (n > 3)
            regions_stop(n);
    }
    assert_int_equal(regions_fail_over(1, 1), 0);
    regions_settle(1, 3);
    assert_int_equal(regions_node[1].c->engine->events, EVENTS);
    report = reconcile(1);
    assert_int_equal(report.accepted, EVENTS);
    assert_int_equal(regions_node[1].c->engine->events, 2 * EVENTS);
}

/* Which of the other region's failure is no reason to keep the next one back. */
static void one_that_is_kept_does_not_hold_up_the_next(void **state)
{
    struct reconcile_report report;

    (void)state;
    for (unsigned i = 0; i < 2; i++) {
        set_aside_one();
        if (i == 0)
            assert_int_equal(regions_fail_over(1, 1), 0);
        regions_settle(1, NODES);
    }
    for (unsigned n = 1; n <= 3; n++)
        regions_node[n].starved = true;
    report = reconcile(1);
    assert_int_equal(report.files, 2);
    assert_int_equal(report.accepted, 2 * EVENTS);
    assert_int_equal(report.kept, 2);
}

static void sift(struct sieve *s, struct sifting *file, struct block *b)
{
    b->fence = FENCE_LEASED;
}

static void on_ended(void *arg, int result, const struct reconcile_report *report)
{
    *(int *)arg = result;
    assert_int_equal(strstr(report->sentence, "its lease; ask again") != NULL, result < 0);
}

static int sifted(struct cluster *c)
{
    int result = 1;

    reconcile_begin(c, NULL, on_ended, &result);
    for (unsigned ms = 0; ms < WAIT_MS && result == 1; ms++) {
        regions_turn();
        thread_join(&c->sifter);
    }
    return result;
}

static void trades_whose_lease_has_ended_stay_set_aside(void **state)
{
    static struct trade_leases leases;
    static struct sieve sieve = { .sift = sift };

    set_aside_one();
    for (unsigned n = 4; n <= NODES; n++)
        regions_node[n].c->config.leases = &leases;
    cluster_set_sieve(regions_node[1].c, &sieve);
    const uint64_t events = regions_node[5].c->engine->events;

    assert_int_equal(sifted(regions_node[1].c), -ETIMEDOUT);
    regions_settle(1, NODES);
    assert_int_equal(regions_node[5].c->engine->events, events);
    leases.entry[0].fence = FENCE_LEASED;
    assert_int_equal(sifted(regions_node[1].c), 0);
    regions_settle(1, NODES);
    assert_int_equal(regions_node[5].c->engine->events, events + EVENTS);
}

static int added = 1;

static void on_added(void *arg, int result, const char *sentence)
{
    assert_true(sentence[0] != '\0');
    *(int *)arg = result;
}

static int add_standby(unsigned leader, unsigned n)
{
    struct change_request r = { .kind = CHANGE_ADD,
                                .member = regions_member(n),
                                .timeout_ms = 3000 };

    snprintf(r.actor, sizeof r.actor, "uid 1000");
    added = 1;
    regions_node[n].join_epoch = 1;
    if (regions_node[n].c == NULL)
        regions_start(n);
    (void)change_begin(regions_node[leader].c, &r, on_added, &added);
    while (added == 1)
        regions_turn();
    return added;
}

/* It has not heard that node 5 was taken out, and counts on it; then it hears of it. */
static void who_was_taken_out_meanwhile_is_not_waited_for(void **state)
{
    struct change_request r = { .kind = CHANGE_REMOVE, .node = 5 };
    unsigned leader = regions_leader_of(1);
    uint64_t begun_ns;

    (void)state;
    regions_cut_off(4, true);
    snprintf(r.actor, sizeof r.actor, "uid 1000");
    added = 1;
    (void)change_begin(regions_node[leader].c, &r, on_added, &added);
    while (added == 1)
        regions_turn();
    assert_int_equal(added, 0);
    regions_pass_ms(5); /* the entry is sent when it is committed, and gets lost */
    regions_cut_off(4, false);
    regions_cut_between(4, 6, true);
    begun_ns = regions_now_ns;
    assert_int_equal(regions_fail_over(4, 2), -EAGAIN);
    assert_true(regions_now_ns < begun_ns + 5 * NS_PER_S);
}

/* Its successor commits other entries at these indexes, and readers see those. */
static void a_deposed_leader_leaves_no_entry_in_the_other_region(void **state)
{
    unsigned deposed = regions_leader_of(1), a = deposed == 1 ? 2 : 1, b = 6 - deposed - a;
    const uint64_t last = log_last_index(regions_node[deposed].c->log);

    (void)state;
    regions_cut_off(a, true);
    regions_cut_off(b, true);
    regions_cut_between(a, b, false);
    node_rig_fill(&regions_node[deposed].block, (uint16_t)deposed, 100000);
    assert_true(cluster_link_submit(&regions_node[deposed].link, &regions_node[deposed].block));
    regions_pass_ms(60);
    assert_int_equal(log_last_index(regions_node[deposed].c->log), last + 1);
    regions_cut_off(deposed, true);
    regions_stop(deposed);
    regions_commit_block(regions_leader_of(1));
    regions_pass_ms(3000);
    assert_int_equal(regions_fail_over(4, 2), 0);
    assert_int_equal(regions_outcome[4].report.index, last);
}

static void standbys_hear_a_leader_whose_entries_wait_for_their_commit(void **state)
{
    const unsigned leader = regions_leader_of(1);
    const uint64_t last = log_last_index(regions_node[leader].c->log);
    const uint64_t begun_ms = regions_now_ns / NS_PER_MS;

    (void)state;
    for (unsigned n = 1; n <= 3; n++)
        regions_node[n].starved = n != leader;
    node_rig_fill(&regions_node[leader].block, (uint16_t)leader, 100000);
    assert_true(cluster_link_submit(&regions_node[leader].link, &regions_node[leader].block));
    regions_pass_ms(CLUSTER_ELECTION_MS * 2 / 3);
    for (unsigned n = 4; n <= NODES; n++) {
        assert_true(regions_node[n].c->heard_ms > begun_ms + CLUSTER_ELECTION_MS / 5);
        assert_int_equal(log_last_index(regions_node[n].c->log), last);
    }
    for (unsigned n = 1; n <= 3; n++)
        regions_node[n].starved = false;
    regions_settle(1, NODES);
    assert_true(log_last_index(regions_node[4].c->log) > last);
}

/* The last message says that its own entries are committed. */
static void standbys_of_a_lost_region_have_not_stalled(void **state)
{
    const unsigned leader = regions_leader_of(1);

    (void)state;
    regions_commit_block(leader);
    while (log_last_index(regions_node[4].c->log) < log_last_index(regions_node[leader].c->log))
        regions_turn();
    regions_part(true);
    regions_pass_ms(1000);
    assert_int_equal(lag_still_ms(regions_node[4].c), 0);
}

static void begin_switchover(unsigned leader, uint8_t region, int *ret)
{
    struct change_request r = { .kind = CHANGE_SWITCHOVER, .region = region };

    snprintf(r.actor, sizeof r.actor, "uid 1000");
    *ret = 1;
    (void)change_begin(regions_node[leader].c, &r, on_added, ret);
}

/* A node of the other region is dead: the switchover waits for it, and is taken back. */
static void a_switchover_that_waits_gives_way_to_one_back(void **state)
{
    unsigned leader = regions_leader_of(1);
    int there, back;

    (void)state;
    regions_stop(6);
    begin_switchover(leader, 2, &there);
    regions_pass_ms(5000);
    assert_int_equal(there, 1);
    leader = regions_leader_of(ANYWHERE);
    begin_switchover(leader, 1, &back);
    while (back == 1)
        regions_turn();
    assert_int_equal(there, -ECANCELED);
    assert_int_equal(back, 0);
    regions_start(6);
    regions_settle(1, NODES);
    regions_pass_ms(5000);
    assert_int_equal(regions_of(regions_leader_of(ANYWHERE)), 1); /* it does not come back to it */
}

static void a_region_that_is_alive_is_not_left_unasked(void **state)
{
    struct failover_request r = { .region = 2, .actor = "uid 1000" };

    (void)state;
    (void)failover_begin(regions_node[4].c, &r, regions_told, &regions_node[4]);
    assert_int_equal(regions_finish(4), -EPERM);
    assert_non_null(strstr(regions_outcome[4].report.sentence, "switchover --to 2"));
    regions_assert_nothing_promised();
}

/* By the members that nodes 4 and 5 knew they would be a majority of their region, and be without
 * what 6, 7 and 8 have confirmed for it. */
static void members_come_when_most_of_the_region_knows_of_the_last(void **state)
{
    unsigned leader = regions_leader_of(1);

    (void)state;
    regions_cut_off(4, true);
    regions_cut_off(5, true);
    assert_int_equal(add_standby(leader, 7), 0);
    assert_int_equal(add_standby(leader, 8), -ETIMEDOUT);
    regions_cut_off(4, false);
    regions_cut_off(5, false);
    assert_int_equal(add_standby(leader, 8), 0);
}

/* Set aside once on each of its nodes; offered again, and in the log. */
static void the_old_region_comes_back_and_loses_nothing(void **state)
{
    static struct orphan_file file[4];
    uint64_t same = log_last_index(regions_node[4].c->log), last;

    (void)state;
    regions_part(true);
    regions_commit_block(1);
    regions_commit_block(2);
    regions_settle(1, 3);
    last = log_last_index(regions_node[1].c->log);
    assert_int_equal(regions_fail_over(5, 2), 0);
    commits_go_on(4, 2);
    assert_int_equal(regions_epoch_of(1), 1);
    regions_part(false);
    regions_settle(1, NODES);
    for (unsigned i = 1; i <= NODES; i++) {
        int n = orphan_list(regions_node[i].dir, file, 4);

        assert_int_equal(regions_epoch_of(i), 2);
        assert_int_equal(regions_node[i].c->engine->events, 2 * EVENTS);
        assert_int_equal(n, i <= 3);
        if (i > 3)
            continue;
        assert_int_equal(file[0].error, 0);
        assert_int_equal(file[0].head.node, i);
        assert_int_equal(file[0].head.first, same + 1);
        assert_int_equal(file[0].head.last, last);
        assert_int_equal(file[0].head.events, 2 * EVENTS);
        assert_int_equal(file[0].head.committed, last);
        assert_int_equal(file[0].head.into, 2);
    }
    assert_int_equal(regions_leader_of(ANYWHERE), regions_leader_of(2));
    for (unsigned i = 1; i <= 3; i += 2) {
        struct reconcile_report report = { .files = 0 };

        reconcile_begin(regions_node[i].c, NULL, reconciled, &report);
        for (unsigned ms = 0; ms < WAIT_MS && report.sentence[0] == '\0'; ms++)
            regions_turn();
        assert_int_equal(report.files, 1);
        assert_int_equal(report.accepted, 2 * EVENTS); /* this app takes all for new */
        assert_int_equal(report.duplicates + report.conflicts, 0);
        assert_int_equal(orphan_list(regions_node[i].dir, file, 4), 1);
        assert_true(file[0].reconciled);
        report.files = 9;
        report.sentence[0] = '\0';
        reconcile_begin(regions_node[i].c, NULL, reconciled, &report);
        regions_pass_ms(10);
        assert_int_equal(report.files, 0); /* there is nothing more to offer */
    }
    regions_settle(1, NODES);
    assert_int_equal(regions_node[6].c->engine->events, 6 * EVENTS);
}

/* Bodies of entries that a node was sent, and those of them with a packed payload. */
static unsigned bodies[ALL + 1], packed[ALL + 1];
static int (*rig_post)(void *arg, const struct node_post *p);

static int counting_post(void *arg, const struct node_post *p)
{
    int e = rig_post(arg, p);

    if (e == 0 && p->type == PEER_FETCHED) {
        bodies[p->to]++;
        packed[p->to] += peer_fetched_is_compressed(p->iov->iov_base, p->iov->iov_len);
    }
    return e;
}

static void entries_are_packed_for_the_other_region_only(void **state)
{
    static const struct cluster_peering peering = { .pack_level = 1 };

    (void)state;
    rig_post = regions_node[1].c->environment.post;
    for (unsigned n = 1; n <= NODES; n++) {
        regions_node[n].c->config.peering = &peering;
        regions_node[n].c->environment.post = counting_post;
    }
    regions_part(true);
    regions_cut_off(6, true);
    assert_int_equal(regions_fail_over(4, 2), 0);
    for (unsigned i = 0; i < 5; i++)
        commits_go_on(4, 2);
    memset(bodies, 0, sizeof bodies);
    memset(packed, 0, sizeof packed);
    regions_part(false);
    regions_cut_off(6, false);
    regions_settle(1, NODES);
    for (unsigned n = 1; n <= 3; n++)
        assert_true(packed[n] > 0);
    assert_true(bodies[6] > 0);
    assert_int_equal(packed[6], 0);
}

/* It has refused what it admitted, and withdrawn nothing: so nothing of it may be kept. */
static void a_node_that_is_stopping_goes_over_with_its_next_start(void **state)
{
    (void)state;
    regions_part(true);
    regions_commit_block(1);
    regions_settle(1, 3);
    forward_give_up(regions_node[1].c);
    assert_int_equal(regions_fail_over(5, 2), 0);
    regions_part(false);
    regions_pass_ms(5000);
    assert_int_equal(regions_epoch_of(2), 2);
    assert_int_equal(regions_epoch_of(1), 1);
    assert_false(regions_node[1].c->fenced);
    regions_stop(1);
    regions_start(1);
    regions_settle(1, NODES);
    assert_int_equal(regions_epoch_of(1), 2);
}

/* What stands on the entries that go needs room to be rolled back: the node waits for it. */
static void a_node_without_room_to_roll_back_waits(void **state)
{
    (void)state;
    regions_part(true);
    regions_commit_block(1);
    regions_settle(1, 3);
    assert_int_equal(regions_fail_over(5, 2), 0);
    commits_go_on(4, 2);
    regions_node[2].full = true;
    regions_part(false);
    regions_pass_ms(20000);
    assert_int_equal(regions_epoch_of(2), 1);
    assert_true(regions_node[2].c->fenced);
    assert_non_null(strstr(regions_node[2].c->recovery->note, "no room to roll back"));
    regions_node[2].full = false;
    regions_settle(1, NODES);
}

/* What stands on the entries that go is rolled back first: the app is told how far. */
static void the_app_is_told_how_far_the_log_goes_back(void **state)
{
    uint64_t same = log_last_index(regions_node[4].c->log), lowest = UINT64_MAX;

    (void)state;
    regions_part(true);
    regions_commit_block(1);
    regions_settle(1, 3);
    assert_int_equal(regions_fail_over(4, 2), 0);
    regions_part(false);
    regions_node[2].opened_at = UINT64_MAX;
    for (unsigned ms = 0; ms < WAIT_MS && regions_epoch_of(2) == 1; ms++) {
        regions_turn();
        if (regions_node[2].opened_at < lowest)
            lowest = regions_node[2].opened_at;
        if (regions_node[2].c->recovery->copy == COPY_FETCH)
            assert_int_equal(regions_node[2].opened_at, same);
    }
    assert_int_equal(lowest, same);
    regions_settle(1, NODES);
}

static unsigned fenced(unsigned from, unsigned to)
{
    unsigned n = 0;

    for (unsigned i = from; i <= to; i++)
        n += regions_node[i].c->fenced;
    return n;
}

/* The one that leads the others is gone in the middle: a promise is never taken back, and the next
 * attempt takes a higher epoch, at a node that has heard of neither. */
static void an_attempt_that_ends_in_the_middle_is_followed_by_another(void **state)
{
    (void)state;
    regions_part(true);
    regions_cut_off(6, true);
    (void)regions_begin(4, (struct failover_request){ .region = 2, .timeout_ms = 5000 });
    for (unsigned ms = 0; ms < WAIT_MS && fenced(4, 6) < 2; ms++)
        regions_turn();
    assert_int_equal(fenced(4, 5), 2);
    regions_cut_off(4, true);
    assert_int_equal(regions_finish(4), -ETIMEDOUT);
    assert_non_null(strstr(regions_outcome[4].report.sentence, "promised"));
    for (unsigned i = 4; i <= 5; i++) {
        regions_stop(i);
        regions_start(i);
        assert_true(regions_node[i].c->fenced);
        assert_int_equal(regions_node[i].c->state.promised, 2);
        assert_int_equal(regions_epoch_of(i), 1);
    }
    regions_pass_ms(5000);
    assert_int_equal(fenced(4, 5), 2);
    assert_int_equal(regions_node[6].c->state.promised, 0);
    regions_cut_between(5, 6, false);
    assert_int_equal(regions_fail_over(6, 2), 0);
    assert_int_equal(regions_outcome[6].report.epoch, 4);
    commits_go_on(5, 4);
    assert_true(regions_node[4].c->fenced);
    regions_cut_off(4, false);
    regions_cut_off(6, false);
    regions_part(false);
    regions_settle(1, NODES);
    assert_int_equal(regions_epoch_of(4), 4);
    assert_int_equal(regions_epoch_of(1), 4);
}

/* Region 1 has promised an epoch that nobody began, later than that of region 2, of which one node
 * is left: it is not going to join that one. */
static void one_that_is_left_of_the_other_region_stops_nobody(void **state)
{
    (void)state;
    regions_part(true);
    regions_stop(regions_leader_of(1));
    for (unsigned n = 1; n <= 3; n++) {
        if (regions_node[n].c == NULL)
            regions_start(n);
        regions_cut_off(n, true); /* so that nobody leads them */
    }
    regions_pass_ms(2000);
    regions_cut_between(1, 2, false);
    (void)regions_begin(1, (struct failover_request){ .region = 1, .timeout_ms = 5000 });
    for (unsigned ms = 0; ms < WAIT_MS && fenced(1, 2) < 2; ms++)
        regions_turn();
    regions_cut_between(1, 2, true);
    assert_int_equal(regions_finish(1), -ETIMEDOUT);
    assert_int_equal(regions_node[2].c->state.promised, 3);
    assert_int_equal(regions_fail_over(4, 2), 0);
    commits_go_on(5, 2);
    regions_settle(4, 6);
    regions_stop(5);
    regions_stop(6);
    for (unsigned n = 1; n <= 3; n++)
        regions_cut_off(n, false);
    regions_pass_ms(2000);
    assert_int_equal(regions_fail_over(2, 1), 0);
    assert_int_equal(regions_outcome[2].report.epoch, 5);
    commits_go_on(3, 5);
    regions_settle(1, 4);
}

/* Of two at once one has a majority, or none; whoever asks again comes to an end. */
static void of_two_attempts_at_once_at_most_one_begins_an_epoch(void **state)
{
    int one, other;

    for (unsigned round = 0; round < 4; round++) {
        if (round > 0) {
            assert_int_equal(regions_teardown(state), 0);
            assert_int_equal(regions_setup(state), 0);
        }
        regions_part(true);
        (void)regions_begin(4, (struct failover_request){ .region = 2, .timeout_ms = 10000 });
        regions_pass_ms(round);
        (void)regions_begin(6, (struct failover_request){ .region = 2, .timeout_ms = 10000 });
        one = regions_finish(4);
        other = regions_finish(6);
        assert_true(one < 0 || other < 0);
        if (one < 0 && other < 0)
            assert_int_equal(regions_fail_over(5, 2), 0);
        commits_go_on(5, regions_epoch_of(regions_leader_of(2)));
        regions_part(false);
        regions_settle(1, NODES);
    }
}

/* The report's epoch names the manifest. */
static void a_refusal_of_one_node_leaves_the_reported_epoch(void **state)
{
    (void)state;
    regions_part(true);
    (void)regions_begin(4, (struct failover_request){ .region = 2 });
    while (regions_node[4].c->failover->step == FAILOVER_LOOK)
        regions_turn();
    assert_int_equal(
        failover_answered(regions_node[4].c, 6,
                          &(struct peer_recover){ .step = RECOVER_PROMISE,
                                                  .epoch = 2,
                                                  .attempt = regions_node[4].c->failover->attempt,
                                                  .status = -ESTALE,
                                                  .promised = 3 }),
        0);
    assert_int_equal(regions_finish(4), 0);
    assert_int_equal(regions_outcome[4].report.epoch, 2);
}

/* And back: the first region takes the next of its own. */
static void a_region_may_fail_over_again_and_back(void **state)
{
    (void)state;
    regions_part(true);
    assert_int_equal(regions_fail_over(4, 2), 0);
    regions_part(false);
    regions_settle(1, NODES);
    assert_int_equal(regions_fail_over(4, 2), -EPERM); /* it is the active one */
    regions_part(true);
    regions_commit_block(4);
    regions_settle(4, 6);
    assert_int_equal(regions_fail_over(1, 1), 0);
    assert_int_equal(regions_outcome[1].report.epoch, 3);
    commits_go_on(2, 3);
    regions_part(false);
    regions_settle(1, NODES);
    assert_int_equal(regions_epoch_of(5), 3);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, regions_setup, regions_teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_next_epoch_is_the_regions_lowest_above_all_that_were_seen),
        TEST(what_cannot_be_is_refused_at_once),
        TEST(one_that_would_vote_alone_is_not_made),
        TEST(a_region_that_is_led_has_nothing_to_fail_over),
        TEST(a_dry_run_says_what_there_is_and_changes_nothing),
        TEST(a_minority_of_the_region_changes_nothing),
        TEST(the_region_goes_on_with_its_best_log),
        TEST(the_old_region_comes_back_and_loses_nothing),
        TEST(entries_are_packed_for_the_other_region_only),
        TEST(a_node_without_room_to_roll_back_waits),
        TEST(the_app_is_told_how_far_the_log_goes_back),
        TEST(what_is_offered_again_is_kept_until_both_regions_have_it),
        TEST(one_that_is_kept_does_not_hold_up_the_next),
        TEST(trades_whose_lease_has_ended_stay_set_aside),
        TEST(a_node_that_is_stopping_goes_over_with_its_next_start),
        TEST(who_was_taken_out_meanwhile_is_not_waited_for),
        TEST(standbys_of_a_lost_region_have_not_stalled),
        TEST(a_deposed_leader_leaves_no_entry_in_the_other_region),
        TEST(standbys_hear_a_leader_whose_entries_wait_for_their_commit),
        TEST(a_switchover_that_waits_gives_way_to_one_back),
        TEST(a_region_that_is_alive_is_not_left_unasked),
        TEST(members_come_when_most_of_the_region_knows_of_the_last),
        TEST(an_attempt_that_ends_in_the_middle_is_followed_by_another),
        TEST(one_that_is_left_of_the_other_region_stops_nobody),
        TEST(of_two_attempts_at_once_at_most_one_begins_an_epoch),
        TEST(a_refusal_of_one_node_leaves_the_reported_epoch),
        TEST(a_region_may_fail_over_again_and_back),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
