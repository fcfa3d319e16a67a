/*
 * test_repair_running.c - a node that mends its log, on a disk that fails or is full.
 */
#include <stdarg.h>
#include <stddef.h>
#include <setjmp.h>
#include <stdint.h>
#include <cmocka.h>

#include <errno.h>
#include <stdlib.h>

#include "cluster/write/log_private.h"
#include "tests/lib/regions_rig.h"

static char name[SEGMENT_NAME_BYTES];

static int check(unsigned n, struct log_damage *ret)
{
    return log_check_segment(regions_node[n].disk, 1, 1 << 20, NULL, NULL, ret, NULL);
}

/* Of the first segment, behind which there is another. */
static void rot_record_4(unsigned n)
{
    test_disk_bytes(regions_node[n].disk, name, NULL)[4 * LOG_ALIGN + 4] ^= 1;
}

/* And then a sector of a good record before it fails. */
static void a_sector_that_fails_ends_the_repair_and_not_the_node(void **state)
{
    unsigned n = regions_leader_of(1);
    struct cluster *c = regions_node[n].c;
    struct log_damage damage;

    (void)state;
    rot_record_4(n);
    assert_int_equal(check(n, &damage), -EILSEQ);
    assert_true(damage.from > damage.first);
    test_disk_unreadable(regions_node[n].disk, name, LOG_ALIGN, 1);
    assert_int_equal(repair_segment(c, &damage), 0);
    regions_pass_ms(100); /* which fails the test if the node ends */
    assert_false(c->repair->active);
    test_disk_unreadable(regions_node[n].disk, name, 0, 0);
    assert_int_equal(repair_segment(c, &damage), 0);
    regions_pass_ms(1000);
    assert_int_equal(check(n, &damage), 0);
    regions_commit_block(n);
}

/* The file that an earlier run has prepared for the next segment is as large as what has to be
 * written anew. */
static void a_repair_that_has_no_room_takes_that_of_the_next_segment(void **state)
{
    unsigned n = regions_leader_of(1) == 1 ? 2 : 1;
    struct disk *d = regions_node[n].disk;
    struct log_damage damage;

    (void)state;
    regions_stop(n);
    rot_record_4(n);
    assert_non_null(test_disk_bytes(d, SEGMENT_NEXT, NULL));
    test_disk_fail_file(d, SEGMENT_REPAIR, -ENOSPC);
    regions_start(n);
    regions_pass_ms(100);
    assert_true(regions_node[n].c->repairing);
    assert_null(test_disk_bytes(d, SEGMENT_NEXT, NULL));
    test_disk_fail_file(d, NULL, 0);
    regions_settle(1, 3);
    assert_int_equal(check(n, &damage), 0);
}

/* The others have removed the entries up to one that this node has, but cannot read. The entries
 * behind it may be committed with this node's vote. */
static void an_entry_that_cannot_be_read_does_not_count_as_another(void **state)
{
    unsigned n = regions_leader_of(1) == 1 ? 2 : 1;
    struct cluster *c = regions_node[n].c;
    uint64_t last = log_last_index(c->log);
    struct cluster_checkpoint *base = calloc(1, sizeof *base);

    (void)state;
    assert_non_null(base);
    base->message.index = 4;
    c->fetch->adopt.state = base;
    c->fetching = true;
    test_disk_unreadable(regions_node[n].disk, name, 0, 1 << 20);
    assert_int_equal(adopt_turn(c, regions_now_ns), -EILSEQ);
    assert_int_equal(log_last_index(c->log), last);
    regions_node[n].ends = "log: index 4 cannot be read";
    regions_turn();
    assert_null(regions_node[n].ends);
    test_disk_unreadable(regions_node[n].disk, name, 0, 0);
    regions_start(n);
    regions_commit_block(regions_leader_of(1));
    regions_settle(1, 3);
}

static int setup(void **state)
{
    struct segment first = { .epoch = 1, .first = 1 };
    unsigned n;

    (void)state;
    segment_name(&first, name);
    regions_make(3);
    n = regions_leader_of(1);
    while (log_segment_first(regions_node[n].c->log) == 1)
        regions_commit_block(n);
    regions_commit_block(n);
    regions_settle(1, 3);
    return 0;
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, regions_teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(a_sector_that_fails_ends_the_repair_and_not_the_node),
        TEST(a_repair_that_has_no_room_takes_that_of_the_next_segment),
        TEST(an_entry_that_cannot_be_read_does_not_count_as_another),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
