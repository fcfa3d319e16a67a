/*
 * test_dedupe_packed.c - the keys of local packs leave the runs. Their events stay known whatever
 * happens to the packs, or are refused.
 */
#include "base/clock.h"
#include "cluster/log/segment.h"
#include "tests/lib/sealed_keys_rig.h"

static uint64_t first_of(unsigned segment)
{
    return segment == 0 ? 1 : entry_index(&event[segment * SEGMENT]);
}

static uint64_t keys_in_runs(void)
{
    struct dedupe_stats stats;

    dedupe_stats(dedupe, &stats);
    return stats.events - stats.events_in_memory;
}

static void pack_segment(unsigned segment)
{
    packed = first_of(segment + 1) - 1;
    archive_rig_pack(log_dir, first_of(segment), packed, SEALED_PACKED);
}

/* Gives each sealed segment a local pack. Only the second one has no stripe. */
static void pack(void)
{
    for (unsigned i = 0; i < SEGMENTS - 1; i++) {
        archive_rig.uses_stripes = i != 1;
        pack_segment(i);
    }
}

static void start_and_pack(void)
{
    start();
    assert_true(keys_in_runs() > COLD);
    pack();
    dedupe_packed(dedupe, packed);
    settle();
    assert_in_range(keys_in_runs(), TABLE, SEGMENT * 4 / 3);
}

/* Returns what a search that has nothing in its memory says about the event. */
static int find_alone(const struct entry *e, uint64_t to, struct entry *ret)
{
    const struct dedupe_question q = { e->key, e->timestamp_ns, e->timestamp_ns, 1, to, 1 };

    archived_rest(archived);
    return archived_find(archived, &q, ret);
}

static void expect_found_alone(unsigned from, unsigned to, unsigned step)
{
    struct entry found;

    for (unsigned i = from; i < to; i += step) {
        assert_int_equal(find_alone(&event[i], entry_index(&event[to - 1]), &found), 1);
        assert_memory_equal(&found, &event[i], sizeof found);
    }
}

static void packed_keys_leave_the_runs_and_are_still_known(void **state)
{
    struct entry other = event[7];

    start_and_pack();
    for (unsigned starts = 0; starts < 2; starts++, start()) {
        expect_duplicates(0, EVENTS);
        other.content++;
        assert_int_equal(decide(&other, 1), 0);
        assert_true(verdict[0] == DEDUPE_CONFLICT && first[0].slot == 7);
        assert_true(keys_in_runs() <= SEGMENT * 4 / 3);
    }
    expect_found_alone(0, COLD, 175);
    for (unsigned i = 0; i < COLD; i += 20) {
        const struct entry e = late_event(i);

        assert_int_equal(decide(&e, 1), 1);
    }
}

static void a_get_finds_a_packed_event_without_its_time(void **state)
{
    struct entry found;

    start_and_pack();
    archived_close(archived);
    assert_int_equal(archived_open(&archived, log_dir, PACK_RIG_KEY, true), 0);
    for (unsigned i = 0; i < 3 * SEGMENT; i += 350) {
        struct dedupe_question q = dedupe_archive_question(dedupe, event[i].key);

        assert_int_equal(archived_find(archived, &q, &found), 1);
        assert_memory_equal(&found, &event[i], sizeof found);
        q.key.lo++; /* it passes the filter */
        assert_int_equal(archived_find(archived, &q, &found), 0);
    }
}

/* The id comes six more times, in three segments. */
static void a_get_finds_the_earliest_event_of_a_repeated_id(void **state)
{
    static const uint64_t after_ns[] = { 5, 4, 2, 3, 1, 6 };
    struct dedupe_question q = { .max_ns = UINT64_MAX, .first = last + 1 };
    struct entry again[6], found;
    uint8_t bytes[SAMPLE_BYTES_MAX];
    struct event_log l;

    event_log_open(&l, log_dir, 2u << 20);
    for (unsigned i = 0; i < 6; i++) {
        const struct sample s = { .type = 1, .n = 7, .time_ns = SAMPLE_TIME_NS + after_ns[i] };

        again[i] = archive_rig_add(&l, bytes, sample_event(bytes, sizeof bytes, &s));
        event_log_flush(&l);
        if (i == 0 || i == 3 || i == 5)
            event_log_seal(&l);
    }
    event_log_add(&l, &(struct event_log_event){ 1, "s", "i", "X", SAMPLE_TIME_NS, 1, 1, 0, 0 });
    event_log_flush(&l);
    event_log_close(&l);
    archive_rig_pack(log_dir, 1, entry_index(&again[5]) + 1, SEALED_PACKED);
    assert_int_equal(archived_open(&archived, log_dir, PACK_RIG_KEY, true), 0);
    q.key = event[7].key;
    for (unsigned i = 0; i < 6; i++) {
        q.last = entry_index(&again[i]);
        assert_int_equal(archived_find_earliest(archived, q, &found), 1);
        assert_memory_equal(&found, &again[i == 3 || i == 5 ? i - 1 : i], sizeof found);
    }
    q.max_ns = SAMPLE_TIME_NS;
    assert_int_equal(archived_find_earliest(archived, q, &found), 0);
}

static void the_newest_runs_stay_although_they_are_packed(void **state)
{
    struct entry later = event[EVENTS - TABLE / 2];
    struct event_log l;

    event_log_open(&l, log_dir, 2u << 20);
    event_log_seal(&l);
    event_log_add(&l, &(struct event_log_event){ 1, "s", "i", "X", SAMPLE_TIME_NS, 1, 1, 0, 0 });
    event_log_flush(&l);
    event_log_close(&l);
    start();
    packed = last + 1;
    archive_rig_pack(log_dir, 1, packed, SEALED_PACKED);
    dedupe_packed(dedupe, packed);
    settle();
    assert_in_range(keys_in_runs(), TABLE, 2 * TABLE);
    start();
    later.timestamp_ns += 3600 * NS_PER_S;
    assert_int_equal(decide(&later, 1), 0);
    assert_int_equal(verdict[0], DEDUPE_CONFLICT);
}

static void the_runs_stay_from_a_pack_without_a_filter_on(void **state)
{
    start();
    for (unsigned i = 0; i < SEGMENTS - 1; i++) {
        archive_rig.is_bare = i == 2;
        pack_segment(i);
    }
    dedupe_packed(dedupe, packed);
    settle();
    assert_in_range(keys_in_runs(), 3 * SEGMENT - TABLE / 2, 4 * SEGMENT);
    assert_true(dedupe_archive_question(dedupe, event[0].key).last < first_of(2));
    expect_duplicates(0, EVENTS);
}

static void a_start_without_runs_keeps_only_the_newest_of_those_it_writes(void **state)
{
    pack();
    start();
    assert_in_range(keys_in_runs(), TABLE, SEGMENT + TABLE / 2);
    expect_duplicates(0, EVENTS);
}

static void a_snapshot_from_before_the_packs_does_not_know_their_latest_time(void **state)
{
    start_and_pack();
    snapshot_index = entry_index(&event[BLOCK - 1]);
    snapshot_ns = SAMPLE_TIME_NS + BLOCK * 1000;
    table_keys = 4 * TABLE; /* it drops nothing, which would cause look-ups, too */
    start();
    expect_duplicates(BLOCK, EVENTS);
    assert_true(dedupe_late_before_ns(dedupe) < SAMPLE_TIME_NS + EVENTS * 1000);
}

static unsigned operations_left;

static int fail_later(enum file_op op, int fd)
{
    if (operations_left == 0)
        return -EIO;
    operations_left--;
    return dedupe_rig_skip_syncs(op, fd);
}

static void a_crash_at_any_step_of_removing_runs_forgets_no_event(void **state)
{
    uint64_t end;
    unsigned steps = 0;
    int e;

    pack();
    end = packed;
    do {
        dedupe_close(dedupe);
        dedupe = NULL;
        fixture_dir_remove(dedupe_dir);
        fixture_dir_make(dedupe_dir);
        packed = 0;
        start();
        dedupe_packed(dedupe, packed = end);
        operations_left = steps++;
        file_fault = fail_later;
        while ((e = dedupe_do_work(dedupe)) > 0) {
        }
        dedupe_close(dedupe);
        dedupe = NULL;
        file_fault = dedupe_rig_skip_syncs;
        start();
        expect_duplicates(0, EVENTS);
    } while (e < 0);
    assert_true(steps > 5);
}

static struct sealed_segment listed(int dir, unsigned segment)
{
    struct sealed_segment s;
    struct sealed_list list;

    assert_int_equal(sealed_list_read(&list, dir), 0);
    s = list.at[segment];
    sealed_list_fini(&list);
    return s;
}

/* Leaves the segment as a repair does that has got its records from another node. */
static void unpack_segment(unsigned segment)
{
    const int dir = open(log_dir, O_RDONLY | O_DIRECTORY);
    const struct sealed_segment s = listed(dir, segment);
    char name[PACK_FILE_NAME_BYTES];
    struct disk *d;

    assert_int_equal(disk_real_open_beside(&d, log_dir), 0);
    assert_int_equal(tiers_unpack(d, &(struct segment){ .epoch = s.epoch, .first = s.first }), 0);
    d->ops->fini(d);
    pack_name_format(&s.pack, name);
    assert_int_equal(unlinkat(dir, name, 0), 0);
    close(dir);
}

static void events_are_known_while_their_segment_leaves_its_pack_and_returns(void **state)
{
    const struct entry e = late_event(5);

    start_and_pack();
    expect_found_alone(2 * SEGMENT, COLD, 1000);
    unpack_segment(0);
    expect_duplicates(0, EVENTS);
    start();
    assert_true(keys_in_runs() <= SEGMENT * 4 / 3);
    expect_duplicates(0, EVENTS);
    unpacked_set_limit(0);
    expect_found_alone(0, SEGMENT, 175);
    pack_segment(0);
    expect_found_alone(0, SEGMENT, 175);
    assert_int_equal(decide(&e, 1), 1);
}

/* After a truncation, the oldest run may begin within the last segment. */
static void the_last_segment_is_searched_as_far_as_it_is_asked(void **state)
{
    const struct entry *e = &event[COLD + 2 * BLOCK];
    struct entry found;

    assert_int_equal(archived_open(&archived, log_dir, PACK_RIG_KEY, false), 0);
    expect_found_alone(COLD, COLD + BLOCK, 10);
    assert_int_equal(find_alone(e, entry_index(e) - 1, &found), 0);
    expect_found_alone(COLD, EVENTS, 175);
}

static void packed_events_are_new_again_once_they_are_forgotten(void **state)
{
    start_and_pack();
    expect_duplicates(0, 2 * BLOCK);
    dedupe_forget(dedupe, entry_index(&event[BLOCK]));
    assert_int_equal(decide(event, BLOCK), BLOCK);
    assert_int_equal(decide(event, BLOCK), 0);
    assert_int_equal(first[0].index, last);
    expect_duplicates(BLOCK, EVENTS);
}

/* Changes a byte of the first pack: where `place` says, given the pack and its first stripe. */
static void damage(uint64_t (*place)(const struct pack *p, const struct stripe *s))
{
    const int dir = open(log_dir, O_RDONLY | O_DIRECTORY);
    const struct sealed_segment s = listed(dir, 0);
    char name[PACK_FILE_NAME_BYTES];
    struct sealed_kept kept = { 0 };
    struct sealed_stripe from;
    struct sealed_pack p;
    uint8_t byte;
    off_t at;
    int fd;

    assert_int_equal(sealed_pack_open(dir, &s, true, &p), 0);
    assert_int_equal(sealed_stripe_init(&from, &p, p.pack->stripe), 0);
    assert_int_equal(sealed_kept_open(&kept, &from), 0);
    at = (off_t)place(p.pack, kept.stripe);
    sealed_kept_fini(&kept);
    sealed_pack_close(&p);
    pack_name_format(&s.pack, name);
    fd = openat(dir, name, O_RDWR);
    assert_int_equal(pread(fd, &byte, 1, at), 1);
    byte ^= 1;
    assert_int_equal(pwrite(fd, &byte, 1, at), 1);
    close(fd);
    close(dir);
}

static uint64_t ids_of_last_chunk(const struct pack *p, const struct stripe *s)
{
    return p->stripe->stored.offset + s->chunk[s->chunks - 1].heavy.offset;
}

static uint64_t times_of_first_chunk(const struct pack *p, const struct stripe *s)
{
    return p->stripe->stored.offset + s->chunk[0].light.offset;
}

static uint64_t stripe_directory(const struct pack *p, const struct stripe *s)
{
    return p->stripe->stored.offset + p->stripe->extent.bytes - 1;
}

static uint64_t filter_section(const struct pack *p, const struct stripe *s)
{
    return pack_section_of(p, 1, "keys0")->extent.offset;
}

static void count_damage(void *arg, uint64_t index) { ++*(unsigned *)arg; }

/* Sends the damaged segment's events again. The damage is read again only every few seconds, so far
 * less often than an event meets it. */
static void expect_refused(unsigned least, unsigned most)
{
    const struct entry other = late_event(3);
    unsigned refused = 0, examined = 0;

    tiers_watch_damage(count_damage, &examined);
    for (const struct entry *e = event; e < event + SEGMENT; e += BLOCK) {
        assert_int_equal(decide(e, BLOCK), 0);
        for (unsigned i = 0; i < BLOCK; i++) {
            assert_true(verdict[i] == DEDUPE_DUPLICATE || verdict[i] == DEDUPE_UNKNOWN);
            refused += verdict[i] == DEDUPE_UNKNOWN;
        }
    }
    tiers_watch_damage(NULL, NULL);
    assert_in_range(refused, least, most);
    assert_in_range(examined, 1, 20);
    expect_duplicates(SEGMENT, EVENTS);
    assert_int_equal(decide(&other, 1), 1);
}

static void a_damaged_chunk_refuses_its_own_events_and_no_others(void **state)
{
    start_and_pack();
    damage(ids_of_last_chunk);
    expect_refused(100, STRIPE_CHUNK_ROWS);
}

/* The event that finds the damage may lie in a later chunk. */
static void the_chunks_after_a_damaged_one_are_searched(void **state)
{
    start_and_pack();
    damage(times_of_first_chunk);
    expect_refused(100, STRIPE_CHUNK_ROWS + 20);
}

static void a_damaged_stripe_is_not_opened_for_each_event(void **state)
{
    start_and_pack();
    damage(stripe_directory);
    expect_refused(SEGMENT, SEGMENT);
}

static void a_damaged_filter_is_read_once_and_refuses_nothing(void **state)
{
    unsigned examined = 0;

    start_and_pack();
    damage(filter_section);
    tiers_watch_damage(count_damage, &examined);
    for (unsigned i = 0; i < SEGMENT; i += 20) {
        const struct entry e = late_event(i);

        assert_int_equal(decide(&e, 1), 1);
    }
    tiers_watch_damage(NULL, NULL);
    assert_int_equal(examined, 1);
    expect_duplicates(0, EVENTS);
}

static void a_missing_pack_makes_no_event_new(void **state)
{
    const int dir = open(log_dir, O_RDONLY | O_DIRECTORY);
    char name[PACK_FILE_NAME_BYTES];

    start_and_pack();
    for (unsigned i = 0; i < 3; i++) {
        const struct sealed_segment s = listed(dir, i);

        pack_name_format(&s.pack, name);
        assert_int_equal(renameat(dir, name, dir, "hidden"), 0);
        start();
        assert_int_equal(decide(&event[i * SEGMENT + 1], 1), -EREMOTEIO);
        assert_int_equal(renameat(dir, "hidden", dir, name), 0);
    }
    close(dir);
}

int main(void)
{
#define PACKED_TEST(f) cmocka_unit_test_setup_teardown(f, begin, end)
    const struct CMUnitTest tests[] = {
        PACKED_TEST(packed_keys_leave_the_runs_and_are_still_known),
        PACKED_TEST(a_get_finds_a_packed_event_without_its_time),
        PACKED_TEST(a_get_finds_the_earliest_event_of_a_repeated_id),
        PACKED_TEST(the_newest_runs_stay_although_they_are_packed),
        PACKED_TEST(the_runs_stay_from_a_pack_without_a_filter_on),
        PACKED_TEST(a_start_without_runs_keeps_only_the_newest_of_those_it_writes),
        PACKED_TEST(a_snapshot_from_before_the_packs_does_not_know_their_latest_time),
        PACKED_TEST(a_crash_at_any_step_of_removing_runs_forgets_no_event),
        PACKED_TEST(events_are_known_while_their_segment_leaves_its_pack_and_returns),
        PACKED_TEST(the_last_segment_is_searched_as_far_as_it_is_asked),
        PACKED_TEST(packed_events_are_new_again_once_they_are_forgotten),
        PACKED_TEST(a_damaged_chunk_refuses_its_own_events_and_no_others),
        PACKED_TEST(the_chunks_after_a_damaged_one_are_searched),
        PACKED_TEST(a_damaged_stripe_is_not_opened_for_each_event),
        PACKED_TEST(a_damaged_filter_is_read_once_and_refuses_nothing),
        PACKED_TEST(a_missing_pack_makes_no_event_new),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
