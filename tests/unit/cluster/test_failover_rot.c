/*
 * test_failover_rot.c - records that have rotted while one region went on without the other: which
 * node's entries may take their place.
 */
#include <stdarg.h>
#include <stddef.h>
#include <setjmp.h>
#include <stdint.h>
#include <cmocka.h>

#include <glob.h>
#include <pb_encode.h>
#include <stdio.h>
#include <string.h>

#include "cluster/write/log_private.h"
#include "tests/lib/regions_rig.h"

/* Turns a bit of that record. */
static void rot_at(unsigned n, uint64_t index, size_t byte)
{
    struct segment_list list;
    bool found = false;

    assert_int_equal(segment_list_read(&list, regions_node[n].disk), 0);
    for (size_t i = 0; i < list.n && !found; i++) {
        char name[SEGMENT_NAME_BYTES];
        uint64_t bytes;
        uint8_t *p;

        segment_name(&list.at[i], name);
        p = test_disk_bytes(regions_node[n].disk, name, &bytes);
        for (uint64_t at = LOG_ALIGN; at + LOG_ALIGN <= bytes && !found;) {
            struct record_header *h = (void *)(p + at);

            if (h->magic != RECORD_MAGIC)
                break;
            found = h->agreed.index == index;
            if (found)
                p[at + byte] ^= 1;
            at += record_bytes(h->agreed.payload_bytes);
        }
    }
    assert_true(found);
    segment_list_fini(&list);
}

static void rot(unsigned n, uint64_t index) { rot_at(n, index, LOG_HEADER_BYTES); }

/* What only the old region had has rotted there: what the new epoch has in that place is another.
 */
static void rot_is_not_mended_with_what_another_epoch_has_there(void **state)
{
    uint64_t last;

    (void)state;
    regions_part(true);
    regions_commit_block(1);
    regions_settle(1, 3);
    last = log_last_index(regions_node[1].c->log);
    regions_pass_ms(3000); /* the mark says that it is durable */
    for (unsigned n = 1; n <= 3; n++)
        regions_stop(n);
    assert_int_equal(regions_fail_over(4, 2), 0);
    regions_commit_block(5);
    assert_true(log_last_index(regions_node[4].c->log) >= last);
    rot(1, last);
    regions_node[1].ends = "the cluster has gone on in epoch 2";
    regions_part(false);
    regions_start(1);
    for (unsigned ms = 0; regions_node[1].c != NULL; ms++) {
        assert_true(ms < WAIT_MS);
        regions_turn();
    }
    regions_start(2); /* whose log is whole comes back */
    regions_start(3);
    regions_settle(2, NODES);
}

/* Region 1 goes on alone while region 2 fails over; then the two hear of each other again. */
static uint64_t part_for_long(void)
{
    regions_part(true);
    for (unsigned i = 0; i < 12; i++)
        regions_commit_block(1);
    regions_settle(1, 3);
    assert_int_equal(regions_fail_over(4, 2), 0);
    regions_settle(4, 6);
    regions_commit_block(regions_leader_of(2)); /* it has its receipt */
    regions_settle(4, 6);
    regions_pass_ms(3000); /* the mark says that it is durable */
    return log_last_index(regions_node[4].c->log);
}

static void rot_is_not_mended_with_what_an_earlier_epoch_has_there(void **state)
{
    uint8_t before[SHA256_BYTES], after[SHA256_BYTES];
    uint64_t last = part_for_long();

    (void)state;
    log_digest(regions_node[4].c->log, before);
    regions_stop(4);
    rot(4, last);
    for (unsigned n = 1; n <= NODES; n++) /* who answers first is of the lost region */
        regions_cut_between(4, n, n > 3);
    regions_start(4);
    regions_pass_ms(5000);
    assert_true(regions_node[4].c->repairing);
    for (unsigned n = 5; n <= NODES; n++)
        regions_cut_between(4, n, false);
    regions_settle(4, 6);
    assert_int_equal(entry_digest(regions_node[4].c, last, after), 0);
    assert_memory_equal(before, after, SHA256_BYTES);
}

/* Entries of the old epoch that its deposed leader has sent to region 2 alone, which has kept them.
 */
static void rot_is_mended_by_a_later_epoch_only_on_the_way_into_it(void **state)
{
    unsigned deposed = regions_leader_of(1), a = deposed == 1 ? 2 : 1, b = 6 - deposed - a;
    uint64_t last;

    (void)state;
    regions_node[deposed].c->engine->region.two = false; /* it sends at once, as release 0.3 does */
    regions_cut_off(a, true);
    regions_cut_off(b, true);
    regions_cut_between(a, b, false);
    for (unsigned n = 4; n <= NODES; n++) {
        node_rig_fill(&regions_node[n].block, (uint16_t)n, 100000 + n * EVENTS);
        assert_true(cluster_link_submit(&regions_node[n].link, &regions_node[n].block));
    }
    regions_pass_ms(60);
    regions_cut_off(deposed, true);
    regions_stop(deposed);
    regions_commit_block(regions_leader_of(1)); /* it has its receipt */
    regions_settle(a < b ? a : b, a < b ? b : a);
    regions_pass_ms(3000);
    assert_int_equal(regions_fail_over(4, 2), 0);
    last = log_last_index(regions_node[a].c->log);
    regions_stop(a);
    for (uint64_t i = last - 1; i <= last; i++) /* so that nothing says what was there */
        rot_at(a, i, offsetof(struct record_header, agreed.time_ns));
    regions_cut_between(a, b, true);
    for (unsigned n = 4; n <= NODES; n++)
        regions_cut_between(a, n, false);
    regions_start(a);
    while (regions_node[a].c->repairing)
        regions_turn();
    assert_int_equal(regions_node[a].opened_at, last - 2); /* nothing stands on what was there */
    assert_true(state_is_promised(regions_node[a].c) || regions_epoch_of(a) > 1);
    regions_settle(a < 4 ? 4 : a, NODES);
    while (regions_epoch_of(a) < 2)
        regions_turn();
}

/* --- rot in entries that the others have removed ---------------------------------------------- */

#define UNTIL(condition)                                                                           \
    for (unsigned ms = 0; !(condition); ms++, regions_turn())                                      \
    assert_true(ms < WAIT_MS)

/* Adds segments of three blocks each. Returns the index with which the next one begins. */
static uint64_t segments_add(unsigned leader, unsigned n)
{
    for (unsigned i = 0; i < n; i++) {
        for (unsigned b = 0; b < 3; b++)
            regions_commit_block(leader);
        assert_int_equal(propose_entry(regions_node[leader].c, proposal_new(LOG_SEAL, NULL, 0)), 0);
        regions_pass_ms(300);
    }
    return log_last_index(regions_node[leader].c->log) + 1;
}

/* So that the node reads its whole log when it rolls back, and not before. */
static void older_checkpoints_remove(unsigned n)
{
    char pattern[128];
    glob_t found;

    snprintf(pattern, sizeof pattern, "%s/checkpoint/checkpoint-*", regions_node[n].dir);
    assert_int_equal(glob(pattern, 0, NULL, &found), 0);
    for (size_t i = 0; i + 1 < found.gl_pathc; i++)
        assert_int_equal(remove(found.gl_pathv[i]), 0);
    globfree(&found);
}

/* Region 2 takes over, and all nodes but the first follow it. */
static void others_fail_over(void)
{
    regions_cut_off(1, true);
    regions_pass_ms(3000);
    assert_int_equal(regions_fail_over(4, 2), 0);
    regions_part(false);
    regions_cut_off(1, true);
    UNTIL(regions_epoch_of(2) == 2 && regions_epoch_of(3) == 2);
}

/* They remove the segments before the one that begins with `first`. */
static void others_begin_at(uint64_t first)
{
    const sluice_v1_Begins begins = { .index = first + 1 };
    const unsigned leader = regions_leader_of(2);
    uint8_t bytes[sluice_v1_Begins_size];
    pb_ostream_t out = pb_ostream_from_buffer(bytes, sizeof bytes);

    segments_add(leader, 1);
    assert_true(pb_encode(&out, sluice_v1_Begins_fields, &begins));
    assert_int_equal(
        propose_entry(regions_node[leader].c, proposal_new(LOG_BEGINS, bytes, out.bytes_written)),
        0);
    segments_add(leader, 2);
    for (unsigned n = 2; n <= NODES; n++)
        UNTIL(log_first_index(regions_node[n].c->log) == first);
}

/* Node 1 has entries that the other region lacks, and rot in an old one. The others remove the old
 * entries, and those of the new epoch too if `beyond`. Then the node comes back, and finds the rot
 * when it rolls back. Returns the others' first index. */
static uint64_t rot_behind_the_others_beginning(bool beyond)
{
    uint64_t first;

    regions_work = true;
    first = segments_add(regions_leader_of(1), 2);
    segments_add(regions_leader_of(1), 1);
    regions_part(true);
    segments_add(regions_leader_of(1), 2);
    others_fail_over();
    older_checkpoints_remove(1);
    rot(1, first - 2);
    if (beyond)
        first = segments_add(regions_leader_of(2), 2);
    others_begin_at(first);
    regions_cut_off(1, false);
    UNTIL(regions_node[1].c->fenced && regions_node[1].c->repairing);
    return first;
}

static void a_fenced_node_with_rot_takes_the_base_of_the_others(void **state)
{
    const uint64_t first = rot_behind_the_others_beginning(false);

    (void)state;
    UNTIL(regions_epoch_of(1) == 2);
    regions_settle(1, NODES);
    assert_int_equal(log_first_index(regions_node[1].c->log), first);
    assert_string_equal(node_note(regions_node[1].c), "");
}

static void a_fenced_node_with_rot_says_when_no_base_fits(void **state)
{
    (void)state;
    rot_behind_the_others_beginning(true);
    UNTIL(strstr(node_note(regions_node[1].c), "replace this node") != NULL);
    for (unsigned ms = 0; ms < 10000; ms++, regions_turn())
        assert_non_null(strstr(node_note(regions_node[1].c), "replace this node"));
}

/* The others have ended that segment earlier, and the base does not cover its last entries. */
static void a_base_within_the_damaged_last_segment_removes_nothing(void **state)
{
    const unsigned leader = regions_leader_of(1);
    struct segment_list list;
    uint64_t last, first;

    (void)state;
    regions_work = true;
    regions_commit_block(leader);
    regions_settle(1, NODES);
    last = log_last_index(regions_node[1].c->log);
    regions_part(true);
    for (unsigned i = 0; i < 12; i++)
        regions_commit_block(leader);
    regions_pass_ms(3000);
    regions_stop(1);
    rot(1, last);
    others_fail_over();
    first = segments_add(regions_leader_of(2), 1);
    assert_true(first < last + 12);
    others_begin_at(first);
    regions_cut_off(1, false);
    regions_start(1);
    UNTIL(strstr(node_note(regions_node[1].c), "replace this node") != NULL);
    assert_int_equal(segment_list_read(&list, regions_node[1].disk), 0);
    assert_int_equal(list.n, 1);
    segment_list_fini(&list);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, regions_setup, regions_teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(rot_is_not_mended_with_what_another_epoch_has_there),
        TEST(rot_is_not_mended_with_what_an_earlier_epoch_has_there),
        TEST(rot_is_mended_by_a_later_epoch_only_on_the_way_into_it),
        TEST(a_fenced_node_with_rot_takes_the_base_of_the_others),
        TEST(a_fenced_node_with_rot_says_when_no_base_fits),
        TEST(a_base_within_the_damaged_last_segment_removes_nothing),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
