/*
 * test_dedupe_archived.c - events whose keys have left the runs are recognised by the filters and
 * frames of their packs, and are refused, never accepted, while that is not possible.
 */
#include "store/state/apply.h"
#include "tests/lib/sealed_keys_rig.h"

static void archive(void)
{
    const uint64_t middle = entry_index(&event[COLD / 2]);

    base = entry_index(&event[COLD]) - 1;
    archive_rig_pack(log_dir, 1, middle - 1, SEALED_COLD);
    archive_rig_pack(log_dir, middle, base, SEALED_COLD);
}

static void archived_keys_leave_the_runs_and_are_still_known(void **state)
{
    struct dedupe_stats before, after;
    struct entry other = event[7];

    start();
    dedupe_stats(dedupe, &before);
    archive();
    dedupe_archive(dedupe, base);
    settle();
    dedupe_stats(dedupe, &after);
    assert_true(before.events - before.events_in_memory > COLD);
    assert_true(after.events - after.events_in_memory <= SEGMENT * 4 / 3);
    assert_true(after.disk_bytes < before.disk_bytes / 2);
    for (unsigned starts = 0; starts < 2; starts++, start()) {
        expect_duplicates(0, EVENTS);
        other.content++;
        assert_int_equal(decide(&other, 1), 0);
        assert_true(verdict[0] == DEDUPE_CONFLICT && first[0].slot == 7);
    }
    assert_int_equal(archive_rig.downloads, 2 * COLD / SEGMENT); /* each frame once */
}

/* The table and the runs still have the keys when the second pack is lost. */
static void only_the_events_of_a_lost_pack_are_new_again(void **state)
{
    start();
    archive();
    dedupe_archive(dedupe, base);
    lost_first = entry_index(&event[COLD / 2]);
    lost_last = base;
    dedupe_lose(dedupe, lost_last, SAMPLE_TIME_NS + EVENTS * 1000);
    for (unsigned starts = 0; starts < 2; starts++, start()) {
        const struct entry *again = &event[COLD - (starts + 1) * BLOCK];

        assert_int_equal(decide(again, BLOCK), BLOCK);
        assert_int_equal(decide(again, BLOCK), 0);
        assert_int_equal(first[0].index, last);
        expect_duplicates(0, COLD / 2);
        expect_duplicates(COLD, EVENTS);
    }
}

static void a_node_that_never_had_them_knows_them(void **state)
{
    struct dedupe_question q;
    struct entry found;

    archive();
    start();
    assert_int_equal(archive_rig.downloads, 0);
    expect_duplicates(0, EVENTS);
    assert_true(dedupe_late_before_ns(dedupe) < SAMPLE_TIME_NS + EVENTS * 1000);
    q = dedupe_archive_question(dedupe, event[123].key);
    assert_int_equal(archived_find(archived, &q, &found), 1);
    assert_memory_equal(&found, &event[123], sizeof found);
    dedupe_forget(dedupe, entry_index(&event[BLOCK]));
    assert_int_equal(decide(event, BLOCK), BLOCK);
    expect_duplicates(BLOCK, 2 * BLOCK);
}

static void new_late_events_seldom_need_the_bucket(void **state)
{
    unsigned refused = 0;

    archive();
    start();
    archive_rig.is_away = true;
    for (unsigned i = 0; i < COLD; i += 2) {
        const struct entry e = late_event(i);
        int r = decide(&e, 1);

        assert_true(r == 1 || r == -EREMOTEIO);
        refused += r != 1;
    }
    assert_true(refused <= 3);
}

static void without_the_bucket_a_duplicate_is_refused(void **state)
{
    const struct entry both[2] = { late_event(0), event[0] };

    archive();
    start();
    archive_rig.is_away = true;
    assert_int_equal(decide(both, 2), -EREMOTEIO);
    expect_duplicates(COLD, EVENTS);
    archive_rig.is_away = false;
    assert_int_equal(decide(both, 2), 1);
    assert_true(verdict[0] == DEDUPE_NEW && verdict[1] == DEDUPE_DUPLICATE);
}

static void without_a_stub_no_event_is_taken_for_new(void **state)
{
    const struct entry e = late_event(0);
    int dir = open(log_dir, O_RDONLY | O_DIRECTORY);
    char name[PACK_FILE_NAME_BYTES];
    struct sealed_list list;

    archive();
    assert_int_equal(sealed_list_read(&list, dir), 0);
    pack_name_format(&list.at[0].pack, name);
    assert_int_equal(renameat(dir, name, dir, "hidden"), 0);
    start();
    assert_int_equal(decide(&e, 1), -EREMOTEIO);
    assert_int_equal(decide(event, 1), -EREMOTEIO);
    assert_int_equal(renameat(dir, "hidden", dir, name), 0);
    while (decide(event, 1) == -EREMOTEIO) { /* until the directory is read again */
    }
    expect_duplicates(0, COLD);
    sealed_list_fini(&list);
    close(dir);
}

static void behind_a_cut_prune_no_event_is_taken_for_new(void **state)
{
    const int dir = open(log_dir, O_RDONLY | O_DIRECTORY);
    const char *const whole = "0000000000000001.archived";
    char pruned[32];

    archive();
    snprintf(pruned, sizeof pruned, "%016jx.archived", (uintmax_t)base + 1);
    assert_int_equal(renameat(dir, whole, dir, pruned), 0);
    start();
    assert_int_equal(decide(event, 1), -EREMOTEIO);
    assert_int_equal(renameat(dir, pruned, dir, whole), 0);
    while (decide(event, 1) == -EREMOTEIO) { /* until the directory is read again */
    }
    expect_duplicates(0, COLD);
    close(dir);
}

static void a_download_holds_up_no_other_event(void **state)
{
    const struct entry e = late_event(0);

    archive();
    start();
    archive_rig.is_slow = true;
    assert_int_equal(admit(event, 1), -EINPROGRESS);
    while (dedupe_look_up(dedupe) != DEDUPE_WAITS)
        assert_null(dedupe_looked_up(dedupe));
    assert_int_equal(decide(&e, 1), 1);
    archive_rig.is_slow = false;
    while (dedupe_looked_up(dedupe) == NULL)
        assert_true(dedupe_look_up(dedupe) > 0);
    expect_duplicates(0, BLOCK);
}

/* Does a block with this event wait for its download? */
static bool waits(const struct entry *e)
{
    bool waited = false;

    assert_int_equal(admit(e, 1), -EINPROGRESS);
    while (dedupe_looked_up(dedupe) == NULL)
        waited |= dedupe_look_up(dedupe) == DEDUPE_WAITS;
    assert_int_equal(admit(e, 1), -EREMOTEIO);
    return waited;
}

static void after_a_vain_wait_none_waits_until_a_download_has_come(void **state)
{
    archive();
    start();
    archive_rig.is_slow = true;
    assert_true(waits(event));
    assert_false(waits(event));
    archive_rig.is_slow = false;
    expect_duplicates(0, BLOCK);
    archive_rig.is_slow = true;
    assert_true(waits(&event[COLD - 1]));
}

static void packs_without_filters_are_searched(void **state)
{
    const struct entry e = late_event(0);

    archive_rig.is_bare = true;
    archive();
    start();
    expect_duplicates(0, COLD);
    assert_int_equal(decide(&e, 1), 1);
}

static void remove_stubs(void)
{
    int dir = open(log_dir, O_RDONLY | O_DIRECTORY);
    char name[PACK_FILE_NAME_BYTES];
    struct sealed_list list;

    assert_int_equal(sealed_list_read(&list, dir), 0);
    for (size_t i = 0; i < list.n && list.at[i].tier == SEALED_COLD; i++) {
        pack_name_format(&list.at[i].pack, name);
        (void)unlinkat(dir, name, 0);
    }
    sealed_list_fini(&list);
    close(dir);
}

static void a_second_get_opens_no_stub(void **state)
{
    struct store_find f = { .archive = {
                                .key = late_event(0).key, .max_ns = UINT64_MAX, .first = 1 } };
    struct store *store;

    archive();
    f.archive.last = base;
    assert_int_equal(store_init(&store, &(struct store_config){ .log_dir = log_dir }), 0);
    assert_int_equal(store_find_archived(store, &f), 0);
    remove_stubs();
    assert_int_equal(store_find_archived(store, &f), 0);
    store_fini(store);
}

/* Archives the same 400 events in segments of that size, in place of the log. */
static void archive_in_segments(uint64_t segment_bytes)
{
    char dir[FIXTURE_DIR_BYTES], name[PACK_FILE_NAME_BYTES];
    uint8_t bytes[SAMPLE_BYTES_MAX];
    struct sealed_list list;
    struct event_log l;
    int from, to = open(log_dir, O_RDONLY | O_DIRECTORY);

    fixture_dir_make(dir);
    event_log_open(&l, dir, segment_bytes);
    for (unsigned i = 0; i <= 400; i++) {
        const struct sample s = { .type = 1, .n = i, .time_ns = SAMPLE_TIME_NS + i };

        if (i == 400)
            event_log_seal(&l);
        event[i] = archive_rig_add(&l, bytes, sample_event(bytes, sizeof bytes, &s));
        event_log_flush(&l);
    }
    event_log_close(&l);
    base = entry_index(&event[400]) - 1;
    archive_rig_pack(dir, 1, base, SEALED_COLD);
    from = open(dir, O_RDONLY | O_DIRECTORY);
    if (archived == NULL) {
        fixture_dir_remove(log_dir);
        assert_int_equal(rename(dir, log_dir), 0);
    } else {
        remove_stubs();
        assert_int_equal(sealed_list_read(&list, from), 0);
        pack_name_format(&list.at[0].pack, name);
        assert_int_equal(renameat(from, name, to, name), 0);
        sealed_list_fini(&list);
        fixture_dir_remove(dir);
    }
    close(from);
    close(to);
}

/* A damaged pack may be replaced by a node with another segment size. */
static void events_are_known_after_their_segments_were_divided_anew(void **state)
{
    struct entry found;

    archive_in_segments(2u << 20);
    assert_int_equal(archived_open(&archived, log_dir, PACK_RIG_KEY, true), 0);
    assert_int_equal(
        archived_find(archived, &(struct dedupe_question){ .first = 1, .last = base }, &found), 0);
    archive_in_segments(1u << 20);
    for (const struct entry *e = event + 399; e >= event; e--) {
        const struct dedupe_question q = { e->key, e->timestamp_ns, e->timestamp_ns, 1, base, 1 };

        assert_int_equal(archived_find(archived, &q, &found), 1);
    }
}

int main(void)
{
#define ARCHIVED_TEST(f) cmocka_unit_test_setup_teardown(f, begin, end)
    const struct CMUnitTest tests[] = {
        ARCHIVED_TEST(archived_keys_leave_the_runs_and_are_still_known),
        ARCHIVED_TEST(only_the_events_of_a_lost_pack_are_new_again),
        ARCHIVED_TEST(a_node_that_never_had_them_knows_them),
        ARCHIVED_TEST(new_late_events_seldom_need_the_bucket),
        ARCHIVED_TEST(without_the_bucket_a_duplicate_is_refused),
        ARCHIVED_TEST(without_a_stub_no_event_is_taken_for_new),
        ARCHIVED_TEST(behind_a_cut_prune_no_event_is_taken_for_new),
        ARCHIVED_TEST(a_download_holds_up_no_other_event),
        ARCHIVED_TEST(after_a_vain_wait_none_waits_until_a_download_has_come),
        ARCHIVED_TEST(packs_without_filters_are_searched),
        ARCHIVED_TEST(a_second_get_opens_no_stub),
        ARCHIVED_TEST(events_are_known_after_their_segments_were_divided_anew),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
