/*
 * test_cut_stubs.c - a failover shortens a stub whose segments end elsewhere than the node's own.
 * Readers find every record and key that the log has, and none that the failover has cut.
 */
#include <stdarg.h>
#include <stddef.h>
#include <setjmp.h>
#include <stdint.h>
#include <cmocka.h>

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "cluster/read/pack_segments.h"
#include "cluster/log/segment.h"
#include "cluster/disk/base.h"
#include "cluster/disk/stub.h"
#include "cluster/raft/consensus.h"
#include "store/dedupe/archived.h"
#include "query/engine/query.h"
#include "tests/lib/archive_rig.h"
#include "tests/lib/log_fixture.h"
#include "tests/lib/pack_rig.h"
#include "tests/lib/sample.h"

#define RECORDS 700u /* with one event each; then a seal, and one more event */
#define KEPT    300u
#define MIB     (1u << 20)

/* The node's own segments have 1 MiB, and those of the abandoned pack 2 MiB. */
static struct history {
    char dir[FIXTURE_DIR_BYTES];
    struct entry event[RECORDS + 1]; /* [i] is in record i + 1 */
    struct sealed_list list;
    int fd;
} node, abandoned, other;
static struct archived *archived;
static struct parts *parts;
static struct log_reader *reader;

static void write_history(struct history *h, uint64_t segment_bytes)
{
    uint8_t bytes[SAMPLE_BYTES_MAX];
    struct event_log l;

    fixture_dir_make(h->dir);
    event_log_open(&l, h->dir, segment_bytes);
    for (unsigned i = 0; i <= RECORDS; i++) {
        const unsigned n = h == &abandoned && i >= KEPT ? i + 1000 : i;
        const struct sample s = { .type = 1, .n = n, .time_ns = SAMPLE_TIME_NS + n };

        if (i == RECORDS)
            event_log_seal(&l);
        h->event[i] = archive_rig_add(&l, bytes, sample_event(bytes, sizeof bytes, &s));
        event_log_flush(&l);
    }
    event_log_close(&l);
    h->fd = open(h->dir, O_RDONLY | O_DIRECTORY);
    assert_int_equal(sealed_list_read(&h->list, h->fd), 0);
}

/* name: of the stub that was listed last. */
static int note_name(void *name, const struct pack_name *stub)
{
    pack_name_format(stub, name);
    return 0;
}

/* The node gets the stub of these segments of h. */
static void take_stub(struct history *h, size_t from, size_t to)
{
    char name[PACK_FILE_NAME_BYTES];
    struct disk *d;

    archive_rig_pack(h->dir, h->list.at[from].first, h->list.at[to].next - 1, SEALED_COLD);
    assert_int_equal(disk_real_open_beside(&d, h->dir), 0);
    assert_int_equal(stub_list(d, note_name, name), 0);
    assert_int_equal(renameat(h->fd, name, node.fd, name), 0);
    d->ops->fini(d);
}

/* The node frees its segments up to this one. Returns its base. */
static uint64_t free_to(size_t last)
{
    for (size_t i = 0; i <= last; i++) {
        char name[SEGMENT_NAME_BYTES];

        segment_name(
            &(struct segment){ .epoch = node.list.at[i].epoch, .first = node.list.at[i].first },
            name);
        (void)unlinkat(node.fd, name, 0);
    }
    return node.list.at[last].next - 1;
}

static int is_known(const struct entry *e, uint64_t base)
{
    const struct dedupe_question q = { e->key, e->timestamp_ns, e->timestamp_ns, 1, base, 1 };
    struct entry found;

    return archived_find(archived, &q, &found);
}

static void expect_the_log(uint64_t base)
{
    const struct query q = { .to_ns = UINT64_MAX, .last = UINT64_MAX };
    struct query_result result;
    struct query_count *groups;
    size_t n;

    parts_look_again(parts);
    assert_int_equal(query_counts(parts, &q, GROUP_NONE, &groups, &n, &result), 0);
    assert_int_equal(groups[0].events, RECORDS + 1);
    free(groups);
    for (unsigned i = 0; i < RECORDS; i++) {
        struct log_record r;
        struct block_view v;
        const void *payload;

        assert_int_equal(log_reader_get(reader, i + 1, NULL, LOG_RECORD_BYTES_MAX, &r, &payload),
                         0);
        assert_int_equal(block_view(&v, payload, r.payload_bytes), 0);
        assert_memory_equal(&v.desc[0].key, &node.event[i].key, sizeof v.desc[0].key);
        assert_int_equal(is_known(&node.event[i], base), i < base);
        assert_int_equal(is_known(&abandoned.event[i], base), i < base && i < KEPT);
    }
}

/* The node has freed its first segment, which ends inside that of the abandoned pack. */
static int begin(void **state)
{
    struct disk *d;

    archive_rig_begin();
    write_history(&node, MIB);
    write_history(&abandoned, 2 * MIB);
    take_stub(&abandoned, 0, abandoned.list.n - 1);
    assert_true(free_to(0) < KEPT && abandoned.list.at[0].next > KEPT + 1);
    assert_int_equal(disk_real_open_beside(&d, node.dir), 0);
    assert_int_equal(tiers_set_first(d, 1), 0);
    assert_int_equal(tiers_cut_stubs(d, KEPT + 1, free_to(0)), 0);
    d->ops->fini(d);
    assert_int_equal(archived_open(&archived, node.dir, PACK_RIG_KEY, true), 0);
    assert_int_equal(parts_open(&parts, node.dir, true), 0);
    return log_reader_open(&reader, node.dir);
}

static int end(void **state)
{
    struct history *all[] = { &node, &abandoned, &other };

    log_reader_close(reader);
    parts_close(parts);
    archived_close(archived);
    archive_rig_end();
    for (size_t i = 0; i < 3 && all[i]->list.n > 0; i++) {
        sealed_list_fini(&all[i]->list);
        close(all[i]->fd);
        fixture_dir_remove(all[i]->dir);
    }
    return 0;
}

static void a_stub_that_ends_inside_a_segment_has_the_records_of_its_name(void **state)
{
    expect_the_log(free_to(0));
}

static void the_next_stub_has_the_records_that_took_the_place_of_the_cut_ones(void **state)
{
    write_history(&other, MIB);
    take_stub(&other, 1, 2);
    expect_the_log(free_to(2));
}

/* Both have a segment that begins with record 1, and only the new one has the log's. */
static void a_longer_stub_takes_over_from_one_that_was_cut(void **state)
{
    expect_the_log(free_to(0));
    write_history(&other, 2 * MIB);
    take_stub(&other, 0, other.list.n - 1);
    expect_the_log(free_to(2));
}

static void records_after_a_cut_stub_are_an_error_until_they_have_one(void **state)
{
    const uint64_t first = free_to(0) + 1, base = free_to(2);
    struct log_record r;
    const void *payload;
    struct log_base freed = { .at.index = base, .bytes = 8, .state = (uint8_t[8]){ 0 } };
    struct disk *d;

    assert_int_equal(disk_real_open_beside(&d, node.dir), 0);
    assert_int_equal(base_write(d, &freed), 0); /* without it, the records count as lost */
    d->ops->fini(d);
    assert_int_equal(log_reader_get(reader, first - 1, NULL, LOG_RECORD_BYTES_MAX, &r, &payload),
                     0);
    assert_int_equal(log_reader_get(reader, first, NULL, LOG_RECORD_BYTES_MAX, &r, &payload),
                     -EREMOTEIO);
    assert_true(is_known(&node.event[KEPT], base) < 0);
}

static void a_frame_that_is_garbled_only_in_the_cache_fails_no_reader(void **state)
{
    struct log_record r;
    const void *payload;

    archive_rig.is_garbled = true;
    assert_int_equal(log_reader_get(reader, 1, NULL, LOG_RECORD_BYTES_MAX, &r, &payload), 0);
    assert_false(archive_rig.is_garbled);
}

/* Packs the segment that the node has freed. */
static int pack_first(uint64_t *ret_last)
{
    struct buffer b = { 0 };
    const struct byte_sink sink = byte_sink_memory(&b);
    char error[PACK_ERROR_BYTES];
    struct pack_writer *w;
    struct disk *d;
    int e;

    assert_int_equal(disk_real_open_beside(&d, node.dir), 0);
    tiers_set_reach(d, TIERS_ALL);
    assert_int_equal(pack_writer_open(&w, &sink, PACK_RIG_KEY, NULL, error), 0);
    e = pack_segments(w, d, 1, free_to(0), 0, NULL, NULL, ret_last);
    assert_true(e == 0 || strstr(tiers_error(), "use another node") != NULL);
    pack_writer_close(w);
    free(b.data);
    d->ops->fini(d);
    return e;
}

static void a_cut_segment_is_not_copied_into_another_pack(void **state)
{
    uint64_t last;

    assert_int_equal(pack_first(&last), -EREMOTEIO);
}

static void a_segment_that_reaches_into_the_next_one_is_copied_whole(void **state)
{
    uint64_t last;

    write_history(&other, 2 * MIB);
    take_stub(&other, 0, other.list.n - 1);
    assert_int_equal(pack_first(&last), 0);
    assert_int_equal(last, other.list.at[0].next - 1);
    assert_true(last > free_to(0));
}

static void what_was_to_be_freed_before_a_cut_is_not_freed_after_it(void **state)
{
    static struct engine engine = { .begins.archived = RECORDS };
    static struct cluster c = { .engine = &engine };

    cluster_free_archived(&c, 0, RECORDS);
    assert_int_equal(archived_freeable(&c), RECORDS);
    c.history_public++;
    assert_int_equal(archived_freeable(&c), 0);
    cluster_free_archived(&c, 0, RECORDS); /* it was planned before the cut */
    assert_int_equal(archived_freeable(&c), 0);
    cluster_free_archived(&c, 1, KEPT);
    assert_int_equal(archived_freeable(&c), KEPT);
}

static void a_base_does_not_note_a_prune_that_one_region_lacks(void **state)
{
    static struct engine engine = { .begins.archived = RECORDS, .begins_entry = RECORDS + 1 };
    static struct cluster c = { .engine = &engine, .first_public = KEPT };

    engine.region = (struct region){ .members = 6, .two = true };
    assert_int_equal(archived_first_of_base(&c, RECORDS), 1);
    engine.forget.archived_told = 7;
    assert_int_equal(archived_first_of_base(&c, RECORDS), 7);
    assert_int_equal(archived_first_of_base(&c, KEPT - 1), 7);
    engine.region.index = engine.begins_entry;
    assert_int_equal(archived_first_of_base(&c, RECORDS), KEPT);
}

int main(void)
{
#define CUT_TEST(f) cmocka_unit_test_setup_teardown(f, begin, end)
    const struct CMUnitTest tests[] = {
        CUT_TEST(a_stub_that_ends_inside_a_segment_has_the_records_of_its_name),
        CUT_TEST(the_next_stub_has_the_records_that_took_the_place_of_the_cut_ones),
        CUT_TEST(a_longer_stub_takes_over_from_one_that_was_cut),
        CUT_TEST(records_after_a_cut_stub_are_an_error_until_they_have_one),
        CUT_TEST(a_frame_that_is_garbled_only_in_the_cache_fails_no_reader),
        CUT_TEST(a_cut_segment_is_not_copied_into_another_pack),
        CUT_TEST(a_segment_that_reaches_into_the_next_one_is_copied_whole),
        cmocka_unit_test(what_was_to_be_freed_before_a_cut_is_not_freed_after_it),
        cmocka_unit_test(a_base_does_not_note_a_prune_that_one_region_lacks),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
