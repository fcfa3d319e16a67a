/*
 * test_archive_plan.c - the next step of a node for the archive, and the names of its objects.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <errno.h>
#include <string.h>

#include "archive/plan.h"
#include "base/clock.h"
#include "base/date.h"

#define NOW_S 1800000000u

static const uint16_t members[] = { 1, 2, 3 };
static struct catalog_object objects[1001];
static struct catalog catalog;
static struct archive_facts f;

static int begin(void **state)
{
    catalog = (struct catalog){ .at = objects };
    f = (struct archive_facts){ &catalog,          .first = 1,         .leads = true,
                                .node = 1,         .member = members,  .members = 3,
                                .now_s = NOW_S,    .pack_bytes = 1000, .local_days = 30,
                                .delay_s_max = 300 };
    return 0;
}

/* In the catalog's order. Letters: r recent, v verified, s has a stub, b bad, x cut,
 * c checked just now. */
static struct catalog_object *add(uint64_t first, uint64_t last, uint16_t node, const char *is)
{
    objects[catalog.n] = (struct catalog_object){
        first,
        last,
        NOW_S,
        .events = 1,
        .node = node,
        .is_recent = strchr(is, 'r') != NULL,
        .has = { true, strchr(is, 'v') != NULL, false, strchr(is, 'b') != NULL,
                 strchr(is, 'x') != NULL },
        .bytes = 100,
        .notes = { .has_stub = strchr(is, 's') != NULL, .checked_ns = strchr(is, 'c') != NULL },
    };
    return &objects[catalog.n++];
}

#define EXPECT(what, from, to)                                                                     \
    do {                                                                                           \
        const struct archive_action a = archive_plan(&f);                                          \
        assert_int_equal(a.step, ARCHIVE_##what);                                                  \
        if (a.step != ARCHIVE_REST) {                                                              \
            assert_int_equal(a.object != NULL ? a.object->first : a.first, from);                  \
            assert_int_equal(a.object != NULL ? a.object->last : a.last, to);                      \
        }                                                                                          \
    } while (0)

static void test_nothing_is_freed_before_another_node_has_verified_it(void **state)
{
    struct catalog_object *o;

    f.local_days = 0;
    EXPECT(REST, 0, 0);
    f.settled = 10;
    EXPECT(UPLOAD, 1, 10);
    o = add(1, 10, 1, "");
    f.now_ns = 60 * NS_PER_S;
    EXPECT(REST, 0, 0);
    f.members = 1;
    EXPECT(VERIFY, 1, 10);
    o->has[CATALOG_ENTRY] = true;
    EXPECT(RECORD, 1, 10);
    f.archived = 10;
    EXPECT(STUB, 1, 10);
    o->notes.has_stub = true;
    o->notes.checked_ns = f.now_ns;
    EXPECT(FREE, 0, 10);
}

static void test_each_pack_is_read_again_before_its_records_are_freed(void **state)
{
    struct catalog_object *one = add(1, 10, 1, "vsc"), *two = add(11, 20, 1, "vs");

    f.archived = f.settled = 20;
    f.now_ns = 60 * NS_PER_S;
    EXPECT(REST, 0, 0);
    f.now_s += 30 * DAY_S;
    EXPECT(CHECK, 1, 10);
    one->notes.checked_ns = f.now_ns;
    EXPECT(FREE, 0, 10);
    f.freed = 10;
    f.settled = 30;
    EXPECT(UPLOAD, 21, 30);
    f.runs_short = true;
    EXPECT(CHECK, 11, 20);
    two->notes.checked_ns = f.now_ns;
    two->notes.good_bytes = two->bytes + 1;
    EXPECT(CHECK, 11, 20);
    two->notes.good_bytes = two->bytes;
    EXPECT(FREE, 0, 20);
}

static void test_a_log_that_is_ahead_is_uploaded_in_time(void **state)
{
    struct catalog_object *one = add(1, 10, 1, "vs"), *two = add(11, 20, 1, "vs");

    one->bytes = two->bytes = f.pack_bytes;
    f.archived = 20;
    f.settled = 22;
    EXPECT(REST, 0, 0); /* the next pack is whole soon */
    one->time_s = two->time_s = NOW_S + DAY_S;
    EXPECT(UPLOAD, 21, 22);
}

static void test_a_node_that_has_missed_a_prune_does_not_upload_its_records(void **state)
{
    f.archived = f.settled = 20;
    f.leads = false;
    EXPECT(UPLOAD, 1, 20);
    f.head_first = 11;
    EXPECT(UPLOAD, 11, 20);
    f.head_first = 21;
    EXPECT(REST, 0, 0);
    f.heal_from = 1;
    EXPECT(REST, 0, 0);
    f.leads = true; /* a failover has taken the prune back */
    EXPECT(UPLOAD, 1, 20);
}

static void test_a_stub_names_another_damaged_copy_only_if_its_own_is_missing(void **state)
{
    add(1, 10, 1, "vb");
    add(1, 10, 1, "vbs")->copy = 1;
    f.archived = f.settled = f.base = 10;
    EXPECT(REST, 0, 0);
    f.now_ns += NS_PER_S;
    EXPECT(UPLOAD, 1, 10);
    f.heal_ns = f.now_ns + 1;
    EXPECT(REST, 0, 0);
    objects[1].has[CATALOG_PACK] = false;
    EXPECT(STUB, 1, 10);
    f.heal_ns = 0;
    EXPECT(UPLOAD, 1, 10);
    f.leads = objects[0].has[CATALOG_PACK] = false;
    EXPECT(REST, 0, 0);
}

static void test_a_fetched_pack_stays_until_the_bucket_has_a_good_one(void **state)
{
    struct catalog_object *o = add(1, 10, 1, "vs");

    f.base = f.archived = f.settled = 10;
    f.leads = false;
    o->notes.fetched_until_s = NOW_S;
    EXPECT(CHECK, 1, 10);
    o->notes.checked_ns = 1;
    EXPECT(STUB, 1, 10);
    o->has[CATALOG_BAD] = true;
    EXPECT(REST, 0, 0);
}

static void test_a_lost_pack_gets_its_stub_only_after_the_entry(void **state)
{
    struct catalog_object *o = add(1, 10, 1, "v");

    o->has[CATALOG_LOST] = o->has[CATALOG_TAIL] = true;
    f.base = f.archived = f.settled = 10;
    EXPECT(REST, 0, 0);
    f.lost = 10;
    EXPECT(STUB, 1, 10);
}

static void test_a_cut_pack_gets_no_stub_and_is_removed_only_by_retention(void **state)
{
    add(1, 20, 1, "vs");
    add(1, 10, 1, "vx");
    add(11, 12, 1, "rvx");
    f.base = f.archived = f.settled = 20;
    EXPECT(REST, 0, 0);
    objects[0].has[CATALOG_BAD] = true;
    f.leads = false;
    EXPECT(REST, 0, 0);
    objects[0].has[CATALOG_BAD] = false;
    f.leads = true;
    f.first = f.first_kept = 11;
    EXPECT(REMOVE, 1, 10);
}

static void test_verifiers_take_turns_and_wait_for_their_own_log(void **state)
{
    add(1, 10, 1, "");
    f.leads = false;
    f.node = 2;
    EXPECT(REST, 0, 0);
    f.settled = 10;
    EXPECT(VERIFY, 1, 10);
    f.node = 3;
    EXPECT(REST, 0, 0);
    f.now_ns = 3 * NS_PER_S;
    EXPECT(VERIFY, 1, 10);
}

static void test_recent_packs_are_joined_after_a_day_and_then_removed(void **state)
{
    add(1, 10, 1, "rv");
    f.settled = 20;
    EXPECT(UPLOAD, 11, 20);
    assert_int_equal(archive_plan(&f).kind, UPLOAD_RECENT);
    f.now_s += DAY_S;
    EXPECT(UPLOAD, 1, 20);
    catalog.n = 0;
    add(1, 20, 1, "vs");
    add(1, 10, 1, "rv");
    EXPECT(RECORD, 1, 20);
    f.archived = 20;
    EXPECT(REMOVE, 1, 10);
}

static void test_small_packs_stay_as_they_are_only_while_there_are_few(void **state)
{
    f.local_days = 0;
    for (uint64_t i = 1; i < 1000; i++)
        add(i, i, 1, "vs");
    assert_true(archive_plan_is_due(&f, 100, 1, NOW_S));
    add(1000, 1000, 1, "vs");
    assert_false(archive_plan_is_due(&f, 100, 1, NOW_S));
    assert_true(archive_plan_is_due(&f, 100, 1, NOW_S - DAY_S));
    f.runs_short = true;
    assert_true(archive_plan_is_due(&f, 100, 1, NOW_S));
}

static void test_the_packs_of_two_leaders_both_stay(void **state)
{
    add(1, 10, 1, "vs");
    add(1, 10, 2, "v");
    add(11, 20, 2, "v");
    f.archived = f.settled = 10;
    EXPECT(REST, 0, 0);
    f.settled = 20;
    EXPECT(RECORD, 11, 20);
}

static void test_records_are_freed_by_age_and_by_size_but_never_past_a_gap(void **state)
{
    add(1, 10, 1, "vsc")->time_s -= 30 * DAY_S;
    add(11, 20, 1, "vsc");
    add(21, 30, 1, "vsb");
    add(31, 40, 1, "vsc");
    f.archived = f.settled = 40;
    EXPECT(FREE, 0, 10);
    f.base = f.freed = 10;
    f.local_bytes = 501;
    f.local_bytes_max = 500;
    EXPECT(FREE, 0, 20);
    f.base = f.freed = 20;
    f.lacks_room = true;
    EXPECT(UPLOAD, 21, 30);
    assert_int_equal(archive_plan(&f).copy, 1);
    assert_int_equal(archive_plan_coverage(&f).gap_last, 30);
}

static void test_a_full_disk_is_freed_also_if_it_has_no_room_for_the_stub(void **state)
{
    struct catalog_object *o = add(1, 10, 1, "vc");

    f.archived = f.settled = 10;
    f.lacks_room = true;
    EXPECT(STUB, 1, 10);
    o->notes.retry_ns = 1;
    EXPECT(REST, 0, 0);
    o->notes.stub_lacks_room = true;
    EXPECT(FREE, 0, 10);
}

static void test_retention_removes_a_pack_only_when_no_failover_can_undo_it(void **state)
{
    add(1, 10, 1, "v");
    f.base = f.archived = f.settled = 10;
    f.first = 11;
    EXPECT(REST, 0, 0);
    f.first_kept = 11;
    EXPECT(REMOVE, 1, 10);
    f.first = 10;
    EXPECT(STUB, 1, 10);
}

static void test_a_pack_that_fails_holds_up_no_upload(void **state)
{
    add(1, 10, 1, "v")->notes.retry_ns = NS_PER_S;
    f.now_ns = 2 * NS_PER_S;
    f.archived = f.base = f.settled = 10;
    EXPECT(STUB, 1, 10);
    f.settled = 20;
    EXPECT(UPLOAD, 11, 20);
}

static void test_marks_leave_no_gap_and_come_off_a_pack_that_is_needed(void **state)
{
    struct catalog_object *whole = add(1, 20, 1, "vs"), *recent = add(1, 10, 1, "rv");

    f.archived = f.base = f.settled = 20;
    f.first = f.first_kept = 21;
    EXPECT(REMOVE, 1, 10);
    recent->notes.retry_ns = NS_PER_S;
    EXPECT(REST, 0, 0);
    recent->has[CATALOG_GONE] = true;
    EXPECT(REMOVE, 1, 20);
    whole->has[CATALOG_GONE] = true;
    f.first = f.first_kept = 1;
    EXPECT(BRING_BACK, 1, 20);
}

static void test_only_a_name_of_ours_is_read(void **state)
{
    struct catalog_object read;
    char name[BUCKET_NAME_BYTES];

    catalog_name(add(7, 9, 3, "r"), CATALOG_ENTRY, name);
    assert_string_equal(name, "catalog/00000000000000000007-00000000000000000009-20270115T080000Z-"
                              "e1-t0-0000000000000000-n3-c0.recent.json");
    assert_int_equal(catalog_name_read(name, &read), CATALOG_ENTRY);
    assert_ptr_equal(catalog_find(&catalog, &read), objects);
    assert_int_equal(catalog_name_read(strcat(name, "~"), &read), -EINVAL);
}

#define TEST(name) cmocka_unit_test_setup(name, begin)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_nothing_is_freed_before_another_node_has_verified_it),
        TEST(test_verifiers_take_turns_and_wait_for_their_own_log),
        TEST(test_recent_packs_are_joined_after_a_day_and_then_removed),
        TEST(test_small_packs_stay_as_they_are_only_while_there_are_few),
        TEST(test_the_packs_of_two_leaders_both_stay),
        TEST(test_records_are_freed_by_age_and_by_size_but_never_past_a_gap),
        TEST(test_a_full_disk_is_freed_also_if_it_has_no_room_for_the_stub),
        TEST(test_each_pack_is_read_again_before_its_records_are_freed),
        TEST(test_a_log_that_is_ahead_is_uploaded_in_time),
        TEST(test_a_node_that_has_missed_a_prune_does_not_upload_its_records),
        TEST(test_a_stub_names_another_damaged_copy_only_if_its_own_is_missing),
        TEST(test_a_fetched_pack_stays_until_the_bucket_has_a_good_one),
        TEST(test_a_lost_pack_gets_its_stub_only_after_the_entry),
        TEST(test_a_cut_pack_gets_no_stub_and_is_removed_only_by_retention),
        TEST(test_retention_removes_a_pack_only_when_no_failover_can_undo_it),
        TEST(test_a_pack_that_fails_holds_up_no_upload),
        TEST(test_marks_leave_no_gap_and_come_off_a_pack_that_is_needed),
        TEST(test_only_a_name_of_ours_is_read),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
