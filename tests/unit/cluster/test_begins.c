/*
 * test_begins.c - the log's beginning moves, on all nodes at the same entry: three nodes in one
 * process, in the test's own time.
 */
#include <stdarg.h>
#include <stddef.h>
#include <setjmp.h>
#include <stdint.h>
#include <cmocka.h>
#include <errno.h>
#include <pb_encode.h>
#include <stdlib.h>
#include <string.h>

#include "cluster/log/segment.h"
#include "tests/lib/regions_rig.h"
#include "tests/lib/test_disk.h"

#define FOUNDERS 3u

static int setup(void **state)
{
    (void)state;
    regions_make_one(FOUNDERS, FOUNDERS);
    return 0;
}

static bool last_is_cut_off;

static void settle(void) { regions_settle(1, last_is_cut_off ? FOUNDERS - 1 : FOUNDERS); }

static void propose(unsigned at, sluice_v1_Begins b)
{
    uint8_t bytes[sluice_v1_Begins_size];
    pb_ostream_t out = pb_ostream_from_buffer(bytes, sizeof bytes);
    struct proposal *p;

    assert_true(pb_encode(&out, sluice_v1_Begins_fields, &b));
    p = proposal_new(LOG_BEGINS, bytes, out.bytes_written);
    assert_non_null(p);
    assert_int_equal(propose_entry(regions_node[at].c, p), 0);
    settle();
}

static void assert_begins(uint64_t index, uint64_t clock_ns)
{
    for (unsigned n = 1; n <= FOUNDERS; n++) {
        assert_int_equal(cluster_first_index(regions_node[n].c), index);
        assert_int_equal(regions_node[n].c->engine->begins.clock_ns, clock_ns);
    }
}

static void it_moves_on_all_nodes_and_never_back(void **state)
{
    unsigned l = regions_leader_of(ANYWHERE);

    (void)state;
    assert_begins(1, 0);
    for (unsigned i = 0; i < 5; i++)
        regions_commit_block(l);
    propose(l, (sluice_v1_Begins){ .index = 4, .clock_ns = 70 });
    assert_begins(4, 70);
    propose(l, (sluice_v1_Begins){ .index = 3, .clock_ns = 90 });
    assert_begins(4, 90);
    for (unsigned n = 1; n <= FOUNDERS; n++) {
        regions_stop(n);
        regions_start(n);
    }
    (void)regions_leader_of(ANYWHERE);
    regions_settle(1, FOUNDERS);
    assert_begins(4, 90);
}

static bool is_refused(const struct cluster *c, uint64_t index, uint64_t clock_ns)
{
    const sluice_v1_Begins b = { .index = index, .clock_ns = clock_ns };

    return begins_check(c, &b) != NULL;
}

static void a_place_that_cannot_be_is_refused(void **state)
{
    unsigned l = regions_leader_of(ANYWHERE);
    struct cluster *c = regions_node[l].c;

    (void)state;
    for (unsigned i = 0; i < 5; i++)
        regions_commit_block(l);
    assert_false(is_refused(c, c->applied_index, 0));
    assert_true(is_refused(c, c->applied_index + 1, 0));
    assert_true(is_refused(c, 0, 0));
    propose(l, (sluice_v1_Begins){ .index = 4, .clock_ns = 70 });
    assert_true(is_refused(c, 3, 0));
    assert_true(is_refused(c, 4, 0));
    assert_true(is_refused(c, 5, 69));
    assert_false(is_refused(c, 0, 71));
}

/* Ends the segment on all nodes. */
static void seal(unsigned at)
{
    struct proposal *p = proposal_new(LOG_SEAL, NULL, 0);

    assert_non_null(p);
    assert_int_equal(propose_entry(regions_node[at].c, p), 0);
    settle();
}

/* Makes a log of some segments, and returns the first index of the fourth one. */
static uint64_t fill(unsigned at)
{
    uint64_t fourth = 0;

    regions_work = true;
    for (unsigned i = 0; i < 6; i++) {
        for (unsigned b = 0; b < 3; b++)
            regions_commit_block(at);
        seal(at);
        if (i == 2)
            fourth = log_last_index(regions_node[at].c->log) + 1;
    }
    return fourth;
}

static void wait_pruned(uint64_t first)
{
    for (unsigned n = 1; n <= FOUNDERS; n++) {
        for (unsigned ms = 0; log_first_index(regions_node[n].c->log) != first; ms++) {
            assert_true(ms < WAIT_MS);
            regions_turn();
        }
    }
}

static void whole_segments_below_it_are_removed(void **state)
{
    unsigned l = regions_leader_of(ANYWHERE);
    uint64_t fourth = fill(l);

    (void)state;
    propose(l, (sluice_v1_Begins){ .index = fourth + 1 });
    regions_commit_block(l);
    seal(l); /* the next checkpoint lets the engine forget the old terms */
    wait_pruned(fourth);
    regions_commit_block(l);
    for (unsigned n = 1; n <= FOUNDERS; n++) {
        regions_stop(n);
        regions_start(n);
        assert_int_equal(log_first_index(regions_node[n].c->log), fourth);
    }
    l = regions_leader_of(ANYWHERE);
    regions_commit_block(l);
    regions_settle(1, FOUNDERS);
    assert_begins(fourth + 1, 0);
}

/* Nothing comes any more. */
static void a_quiet_cluster_frees_its_disks(void **state)
{
    unsigned l = regions_leader_of(ANYWHERE);
    uint64_t fourth = fill(l);

    (void)state;
    propose(l, (sluice_v1_Begins){ .index = fourth + 1 });
    wait_pruned(fourth);
}

static void assert_first(uint64_t index)
{
    for (unsigned n = 1; n <= FOUNDERS; n++)
        assert_int_equal(log_first_index(regions_node[n].c->log), index);
}

/* Else a failover could give them a log that begins earlier. */
static void nothing_is_removed_before_both_regions_know(void **state)
{
    unsigned l = regions_leader_of(regions_of(1));
    uint64_t fourth = fill(l);

    (void)state;
    regions_part(true);
    propose(l, (sluice_v1_Begins){ .index = fourth + 1 });
    regions_commit_block(l);
    seal(l);
    regions_pass_ms(3000);
    assert_first(1);
    regions_part(false);
    wait_pruned(fourth);
}

/* A later entry with a lower number does not count, wherever the state comes from. */
static void a_base_has_the_highest_beginning(void **state)
{
    unsigned l = regions_leader_of(ANYWHERE);
    struct cluster_checkpoint *k = malloc(sizeof *k);
    uint64_t fourth;

    (void)state;
    assert_non_null(k);
    for (unsigned i = 0; i < 5; i++)
        regions_commit_block(l);
    propose(l, (sluice_v1_Begins){ .index = 4 });
    propose(l, (sluice_v1_Begins){ .index = 3, .clock_ns = 90 });
    fourth = fill(l);
    propose(l, (sluice_v1_Begins){ .index = fourth + 1 });
    regions_commit_block(l);
    seal(l);
    wait_pruned(fourth);
    assert_int_equal(forget_read_state(regions_node[l].c, k), 0);
    assert_int_equal(k->message.begins.index, 4);
    assert_int_equal(k->message.begins.clock_ns, 90);
    free(k);
}

/* Removes the first segments on the nodes that are there, and returns the first index. */
static uint64_t prune(void)
{
    unsigned l = regions_leader_of(ANYWHERE);
    uint64_t fourth = fill(l);

    propose(l, (sluice_v1_Begins){ .index = fourth + 1 });
    regions_commit_block(l);
    seal(l);
    wait_pruned(fourth);
    regions_commit_block(l);
    return fourth;
}

static int setup_with_a_new_one(void **state)
{
    (void)state;
    regions_make_one(FOUNDERS, FOUNDERS + 1);
    return 0;
}

static void told(void *arg, int result, const char *sentence)
{
    if (result < 0)
        fail_msg("%s", sentence);
    *(bool *)arg = true;
}

static void a_new_node_begins_where_the_others_do(void **state)
{
    uint64_t first = prune();
    struct change_request r = { .kind = CHANGE_ADD,
                                .member = regions_member(FOUNDERS + 1),
                                .timeout_ms = 20000 };
    bool added = false;

    (void)state;
    (void)change_begin(regions_node[regions_leader_of(ANYWHERE)].c, &r, told, &added);
    for (unsigned ms = 0; !added && ms < WAIT_MS; ms++)
        regions_turn();
    assert_true(added);
    regions_settle(1, FOUNDERS + 1);
    assert_int_equal(log_first_index(regions_node[FOUNDERS + 1].c->log), first);
    regions_stop(FOUNDERS + 1);
    regions_start(FOUNDERS + 1);
    regions_commit_block(regions_leader_of(ANYWHERE));
    regions_settle(1, FOUNDERS + 1);
}

/* As prune(), but waits for the leader alone. */
static uint64_t prune_at(unsigned l)
{
    uint64_t fourth = fill(l);

    propose(l, (sluice_v1_Begins){ .index = fourth + 1 });
    regions_commit_block(l);
    seal(l);
    for (unsigned ms = 0; log_first_index(regions_node[l].c->log) != fourth; ms++) {
        assert_true(ms < WAIT_MS);
        regions_turn();
    }
    return fourth;
}

static void a_node_that_was_away_gets_the_new_beginning(void **state)
{
    unsigned l = regions_leader_of(ANYWHERE), away = l == 2 ? 3 : 2;
    uint64_t fourth;

    (void)state;
    regions_commit_block(l);
    regions_settle(1, FOUNDERS);
    regions_stop(away);
    fourth = prune_at(l);
    regions_start(away);
    regions_commit_block(regions_leader_of(ANYWHERE));
    regions_settle(1, FOUNDERS);
    assert_int_equal(log_first_index(regions_node[away].c->log), fourth);
    assert_begins(fourth + 1, 0);
}

/* As if their pack could not be read. The others have only the last of the lost segments. */
static void a_node_whose_lost_segments_reach_across_the_base_is_mended(void **state)
{
    const unsigned l = regions_leader_of(ANYWHERE), away = l == 2 ? 3 : 2;
    const uint64_t fourth = fill(l);
    struct disk *d = regions_node[away].disk;
    char name[SEGMENT_NAME_BYTES];
    struct segment_list list;

    (void)state;
    regions_stop(away);
    assert_int_equal(segment_list_read(&list, d), 0);
    for (size_t i = 0; list.at[i].first <= fourth; i++) {
        segment_name(&list.at[i], name);
        test_disk_drop(d, name);
    }
    segment_list_fini(&list);
    propose(l, (sluice_v1_Begins){ .index = fourth + 1 });
    regions_pass_ms(10000);
    assert_int_equal(log_first_index(regions_node[l].c->log), fourth);
    regions_start(away);
    assert_true(regions_node[away].c->repairing);
    regions_pass_ms(5000);
    assert_false(regions_node[away].c->repairing);
    regions_commit_block(away);
    settle();
    assert_int_equal(log_first_index(regions_node[away].c->log), fourth);
}

/* Lets the last node fall behind the beginning of the others, while it runs. Returns their first
 * index. */
static uint64_t leave_behind(void)
{
    const unsigned away = FOUNDERS;
    uint64_t fourth;
    unsigned l;

    regions_stop(away);
    l = regions_leader_of(ANYWHERE);
    regions_start(away);
    regions_commit_block(l);
    settle();
    regions_node[away].starved = true;
    regions_commit_block(away); /* it has a receipt, and never sees the entry */
    regions_cut_off(away, last_is_cut_off = true);
    regions_node[away].starved = false;
    fourth = prune_at(l);
    regions_cut_off(away, last_is_cut_off = false);
    return fourth;
}

/* Its readers must not go on in the removed files, whose last entries may never have been
 * committed. The entry that tells of the beginning comes only later. */
static void readers_hear_of_an_adopted_base_at_once(void **state)
{
    uint64_t first = leave_behind();
    const struct cluster *c = regions_node[FOUNDERS].c;

    (void)state;
    for (unsigned ms = 0; cluster_commit_index(c) + 1 < first; ms++) {
        assert_true(ms < WAIT_MS);
        regions_turn();
    }
    assert_int_equal(c->engine->begins.index, 0);
    assert_int_equal(cluster_first_index(c), first);
    regions_settle(1, FOUNDERS);
    assert_true(c->engine->events_answered > 0);
    assert_int_equal(c->engine->events_own, c->engine->events_answered);
}

/* While the node fetches, the others elect a leader and prune again. The node hears only the
 * follower, whose base is the first sign of the new term. */
static void a_base_of_a_later_term_raises_the_saved_term(void **state)
{
    uint64_t first = leave_behind();
    const struct cluster *c = regions_node[FOUNDERS].c;
    unsigned l;

    (void)state;
    for (unsigned ms = 0; !c->fetching; ms++) {
        assert_true(ms < WAIT_MS);
        regions_turn();
    }
    regions_cut_off(FOUNDERS, last_is_cut_off = true);
    l = regions_leader_of(ANYWHERE);
    regions_stop(l);
    regions_start(l);
    l = regions_leader_of(ANYWHERE);
    first = prune_at(l);
    regions_pass_ms(1000);
    assert_true(c->fetching && c->state.term < regions_node[l].c->state.term);
    regions_cut_between(FOUNDERS, l == 1 ? 2 : 1, false);
    wait_pruned(first);
    regions_stop(FOUNDERS);
    regions_start(FOUNDERS);
    regions_cut_off(FOUNDERS, last_is_cut_off = false);
    settle();
}

static const struct disk_ops *disk_with_room;
static unsigned bases_refused;

static int open_without_room(struct disk *d, const char *name, bool create)
{
    if (!create || strncmp(name, "base", 4) != 0)
        return disk_with_room->open(d, name, create);
    bases_refused++;
    return -ENOSPC;
}

static void a_node_without_room_for_the_base_waits(void **state)
{
    uint64_t first = leave_behind();
    struct disk *d = regions_node[FOUNDERS].disk;
    struct disk_ops full = *d->ops;

    (void)state;
    disk_with_room = d->ops;
    full.open = open_without_room;
    d->ops = &full;
    regions_pass_ms(12000);
    d->ops = disk_with_room;
    assert_in_range(bases_refused, 2, 3);
    regions_settle(1, FOUNDERS);
    assert_int_equal(log_first_index(regions_node[FOUNDERS].c->log), first);
}

struct run {
    uint64_t last, term;
};

/* The other log begins at `first`, and has these entries; a last one of term 0 is none. */
static int shared_with(struct cluster *c, uint64_t first, const struct run run[3], uint64_t *ret)
{
    struct cluster_checkpoint *k = calloc(1, sizeof *k);
    sluice_v1_Checkpoint *m;
    int e;

    assert_non_null(k);
    m = &k->message;
    m->trail_first = first;
    for (unsigned i = 0; i < 3 && run[i].term > 0; i++) {
        m->trail_index[m->trail_index_count++] = m->index = run[i].last;
        m->trail_term[m->trail_term_count++] = m->term = run[i].term;
    }
    c->fetch->adopt.state = k;
    e = adopt_shared(c, ret);
    adopt_drop(c);
    return e;
}

static void the_terms_of_a_base_say_where_two_logs_part(void **state)
{
    unsigned l = regions_leader_of(ANYWHERE);
    uint64_t old, old_term, last, term, far, shared;
    struct cluster *c;

    (void)state;
    for (unsigned i = 0; i < 3; i++)
        regions_commit_block(l);
    regions_settle(1, FOUNDERS);
    old = log_last_index(regions_node[l].c->log);
    old_term = log_last_term(regions_node[l].c->log);
    regions_stop(l);
    l = regions_leader_of(ANYWHERE);
    for (unsigned i = 0; i < 3; i++)
        regions_commit_block(l);
    c = regions_node[l].c;
    last = log_last_index(c->log);
    term = log_last_term(c->log);
    far = last + 9;
    assert_true(term > old_term && last > old + 2);

    const struct {
        uint64_t first;
        struct run run[3];
        int result;
        uint64_t shared;
    } cases[] = {
        { old - 2, { { old, old_term }, { old + 2, term }, { far, term + 1 } }, 0, old + 2 },
        { old - 2, { { old, old_term }, { far, term + 1 } }, 0, old },
        { old - 2, { { old + 2, old_term }, { far, term + 1 } }, 0, old },
        { old - 2, { { old - 1, old_term }, { far, term + 1 } }, 0, old - 1 },
        { old + 1, { { far, term } }, 0, last },
        { 1, { { far, term + 1 } }, 0, 0 },
        { old - 2, { { far, term + 1 } }, -ENODATA, 0 },
    };

    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        assert_int_equal(shared_with(c, cases[i].first, cases[i].run, &shared), cases[i].result);
        assert_int_equal(shared, cases[i].shared);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(it_moves_on_all_nodes_and_never_back, setup,
                                        regions_teardown),
        cmocka_unit_test_setup_teardown(a_place_that_cannot_be_is_refused, setup, regions_teardown),
        cmocka_unit_test_setup_teardown(whole_segments_below_it_are_removed, setup,
                                        regions_teardown),
        cmocka_unit_test_setup_teardown(a_quiet_cluster_frees_its_disks, setup, regions_teardown),
        cmocka_unit_test_setup_teardown(nothing_is_removed_before_both_regions_know, regions_setup,
                                        regions_teardown),
        cmocka_unit_test_setup_teardown(a_base_has_the_highest_beginning, setup, regions_teardown),
        cmocka_unit_test_setup_teardown(a_new_node_begins_where_the_others_do, setup_with_a_new_one,
                                        regions_teardown),
        cmocka_unit_test_setup_teardown(a_node_that_was_away_gets_the_new_beginning, setup,
                                        regions_teardown),
        cmocka_unit_test_setup_teardown(a_node_whose_lost_segments_reach_across_the_base_is_mended,
                                        setup, regions_teardown),
        cmocka_unit_test_setup_teardown(a_base_of_a_later_term_raises_the_saved_term, setup,
                                        regions_teardown),
        cmocka_unit_test_setup_teardown(readers_hear_of_an_adopted_base_at_once, setup,
                                        regions_teardown),
        cmocka_unit_test_setup_teardown(a_node_without_room_for_the_base_waits, setup,
                                        regions_teardown),
        cmocka_unit_test_setup_teardown(the_terms_of_a_base_say_where_two_logs_part, setup,
                                        regions_teardown),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
