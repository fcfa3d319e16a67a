/*
 * test_dedupe_joint.c - late events that many segments cover come to ask one filter, and every
 * stored event is still found, whatever that filter has at the moment.
 */
#include "base/clock.h"
#include "tests/lib/sealed_keys_rig.h"

#define ROUND      50u /* questions */
#define ROUNDS_MAX 100000u
#define DAY_NS     (86400 * NS_PER_S)

static uint64_t first_of(unsigned segment)
{
    return segment == 0 ? 1 : entry_index(&event[segment * SEGMENT]);
}

/* Only the second segment has no stripe. */
static void pack_and_open(enum sealed_tier to, uint64_t bytes_max)
{
    for (unsigned i = 0; i < SEGMENTS - 1; i++) {
        archive_rig.uses_stripes = i != 1;
        archive_rig_pack(log_dir, first_of(i), first_of(i + 1) - 1, to);
    }
    assert_int_equal(archived_open(&archived, log_dir, PACK_RIG_KEY, false), 0);
    archived_allow(archived, bytes_max);
}

static int find(struct key128 key, uint64_t min_ns, uint64_t max_ns, struct entry *ret)
{
    const struct dedupe_question q = { key, min_ns, max_ns, 1, first_of(SEGMENTS - 1) - 1, 1 };

    return archived_find(archived, &q, ret);
}

/* Asks for new events at a time that all segments cover. Returns whether that has read a segment's
 * own filter, which would stay in the cache. */
static bool a_round_asks_segments(void)
{
    static uint64_t n;
    const uint64_t ns = SAMPLE_TIME_NS - DAY_NS / 2;
    struct entry found;

    archived_rest(archived);
    unpacked_set_limit(0);
    unpacked_set_limit(UNPACKED_BYTES_DEFAULT);
    assert_int_equal(unpacked_bytes(), 0);
    for (unsigned i = 0; i < ROUND; i++)
        assert_true(find(dedupe_rig_key(n++), ns, ns, &found) <= 0);
    return unpacked_bytes() > 0;
}

static void expect_found(unsigned from, unsigned to, unsigned step)
{
    struct entry found;

    for (const struct entry *e = &event[from]; e < &event[to]; e += step) {
        assert_int_equal(find(e->key, e->timestamp_ns, e->timestamp_ns, &found), 1);
        assert_memory_equal(&found, e, sizeof found);
    }
}

/* Each segment's last event is found after each round, so also while a segment is half joined. */
static void join_all(void)
{
    unsigned rounds = 0;

    assert_true(a_round_asks_segments());
    while (a_round_asks_segments()) {
        assert_true(++rounds < ROUNDS_MAX);
        expect_found(SEGMENT - 1, COLD, SEGMENT);
    }
    assert_true(archived_joint_bytes(archived) > 0);
    expect_found(0, COLD, 1);
}

static void late_events_come_to_ask_no_filter_of_a_local_pack(void **state)
{
    pack_and_open(SEALED_PACKED, 64u << 20);
    join_all();
    assert_true(archived_joint_bytes(archived) <= 2u << 20);
}

static void packs_without_filters_are_joined_too(void **state)
{
    archive_rig.is_bare = true;
    pack_and_open(SEALED_PACKED, 64u << 20);
    for (unsigned rounds = 0; archived_joint_bytes(archived) == 0; rounds++) {
        assert_true(rounds < ROUNDS_MAX);
        (void)a_round_asks_segments();
    }
    for (unsigned i = 0; i < 20; i++)
        (void)a_round_asks_segments();
    expect_found(0, COLD, 1);
}

static void archived_segments_are_joined_once_their_downloads_arrive(void **state)
{
    pack_and_open(SEALED_COLD, 64u << 20);
    archive_rig.is_slow = true;
    for (unsigned rounds = 0; rounds < 100 || archived_joint_bytes(archived) == 0; rounds++)
        assert_true(a_round_asks_segments() && rounds < ROUNDS_MAX);
    archive_rig.is_slow = false;
    join_all();
}

/* The filter has room for one segment, and the questions move from one segment to the next. */
static void a_full_filter_begins_anew_and_loses_no_event(void **state)
{
    struct entry found;

    archive_rig.is_bare = true; /* so one segment is enough for a joint filter */
    pack_and_open(SEALED_PACKED, 8192);
    for (unsigned segment = SEGMENTS - 1; segment-- > 0;) {
        const uint64_t ns = event[segment * SEGMENT + SEGMENT / 2].timestamp_ns;
        const struct dedupe_question only = { .min_ns = ns,
                                              .max_ns = ns,
                                              .first = first_of(segment),
                                              .last = first_of(segment + 1) - 1 };

        for (unsigned i = 0; i < 3000; i++) {
            struct dedupe_question q = only;

            q.key = dedupe_rig_key(i);
            assert_int_equal(archived_find(archived, &q, &found), 0);
        }
        assert_int_equal(archived_joint_bytes(archived), 8192);
        archived_rest(archived); /* or the neighbours of earlier hits would answer */
        expect_found(0, COLD, 7);
    }
}

static void late_events_of_one_segment_join_nothing(void **state)
{
    const uint64_t ns = event[COLD - 1].timestamp_ns;
    struct entry found;

    pack_and_open(SEALED_COLD, 64u << 20);
    for (unsigned i = 0; i < 20000; i++)
        assert_int_equal(find(dedupe_rig_key(i), ns, ns, &found), 0);
    assert_int_equal(archived_joint_bytes(archived), 0);
}

static void the_filters_of_runs_make_room_for_lent_memory(void **state)
{
    struct dedupe_stats stats;

    start();
    while (dedupe_look_up(dedupe) > 0) {
    }
    dedupe_stats(dedupe, &stats);
    assert_true(stats.runs > 0 && stats.runs_unfiltered == 0);
    dedupe_lend(dedupe, 2 * dedupe_lendable(dedupe));
    dedupe_stats(dedupe, &stats);
    assert_int_equal(stats.runs_unfiltered, stats.runs);
    expect_duplicates(0, EVENTS);
    dedupe_lend(dedupe, dedupe_lendable(dedupe));
    while (dedupe_look_up(dedupe) > 0) {
    }
    dedupe_stats(dedupe, &stats);
    assert_true(stats.runs_unfiltered == 0 && stats.memory_bytes <= DEDUPE_MEMORY_BYTES_MIN);
}

int main(void)
{
#define JOINT_TEST(f) cmocka_unit_test_setup_teardown(f, begin, end)
    const struct CMUnitTest tests[] = {
        JOINT_TEST(late_events_come_to_ask_no_filter_of_a_local_pack),
        JOINT_TEST(packs_without_filters_are_joined_too),
        JOINT_TEST(archived_segments_are_joined_once_their_downloads_arrive),
        JOINT_TEST(a_full_filter_begins_anew_and_loses_no_event),
        JOINT_TEST(late_events_of_one_segment_join_nothing),
        JOINT_TEST(the_filters_of_runs_make_room_for_lent_memory),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
