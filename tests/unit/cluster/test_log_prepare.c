/*
 * test_log_prepare.c - the next segment: how many zeros it gets, what its owner has to wait for,
 * and what waits for it.
 */
#include <stdarg.h>
#include <stddef.h>
#include <setjmp.h>
#include <stdint.h>
#include <cmocka.h>

#include <errno.h>
#include <string.h>

#include "base/clock.h"
#include "cluster/write/log_private.h"
#include "tests/lib/log_fixture.h"
#include "tests/lib/test_disk.h"

static struct disk *disk;
static struct log *l;

static struct {
    struct disk_ops ops;
    const struct disk_ops *below;
    const void *zeros;
    uint64_t zero_bytes, blocking;
    bool holds_zeros, holds_names;
    struct disk_write *held;
} watch;

static void watched_write(struct disk *d, struct disk_write *w)
{
    watch.zero_bytes += w->buf == watch.zeros ? w->bytes : 0;
    if (w->file == DISK_NAMES ? watch.holds_names : watch.holds_zeros && w->buf == watch.zeros)
        watch.held = w;
    else
        watch.below->write(d, w);
}

static int watched_write_now(struct disk *d, int file, const void *buf, size_t n, uint64_t offset)
{
    watch.blocking++;
    return watch.below->write_now(d, file, buf, n, offset);
}

static int watched_sync_dir(struct disk *d)
{
    watch.blocking++;
    return watch.below->sync_dir(d);
}

static void open_log(void)
{
    const struct log_config config = fixture_config();
    char error[LOG_ERROR_BYTES];

    assert_int_equal(log_open(&l, disk, &config, &fixture_origin, NULL, NULL, error), 0);
}

static void idle(void)
{
    for (int i = 0; i < 50; i++)
        assert_true(fixture_turn(l) >= 0);
}

static void append(uint32_t type, uint32_t bytes)
{
    assert_int_equal(fixture_append(l, FIXTURE_TERM, type, bytes, 0), 0);
    idle();
}

static void fill_segment(void)
{
    do
        append(LOG_EVENTS, 100000);
    while (!log_at_segment_end(l));
}

static void release(void)
{
    assert_non_null(watch.held);
    watch.holds_zeros = watch.holds_names = false;
    watch.below->write(disk, watch.held);
}

/* The log has one record. */
static int setup(void **state)
{
    disk = test_disk_make(3);
    open_log();
    append(LOG_EVENTS, 100);
    memset(&watch, 0, sizeof watch);
    watch.below = disk->ops;
    watch.ops = *watch.below;
    watch.ops.write = watched_write;
    watch.ops.write_now = watched_write_now;
    watch.ops.sync_dir = watched_sync_dir;
    watch.zeros = l->zeros;
    disk->ops = &watch.ops;
    return 0;
}

/* All records survive a power cut. */
static int teardown(void **state)
{
    const uint64_t last = log_last_index(l);

    disk->ops = watch.below;
    if (watch.holds_zeros || watch.holds_names) /* the test has failed */
        return 0;
    test_disk_power_cut(disk);
    log_close(l);
    test_disk_power_on(disk, 1);
    open_log();
    assert_int_equal(log_last_index(l), last);
    log_close(l);
    test_disk_free(disk);
    return 0;
}

static void a_quiet_log_writes_few_zeros_and_a_busy_one_all(void **state)
{
    const uint64_t bytes = fixture_config().segment_bytes;

    for (int i = 0; i < 8; i++) {
        append(LOG_SEAL, 0);
        append(LOG_EVENTS, 100);
    }
    assert_in_range(watch.zero_bytes, 1, 8 * bytes / 4);
    fill_segment();
    assert_int_equal(l->next_offset, bytes);
}

static void large_records_get_few_zeros_and_small_ones_all_again(void **state)
{
    const uint64_t bytes = fixture_config().segment_bytes;

    fill_segment();
    watch.zero_bytes = 0;
    for (int i = 0; i < 4; i++) {
        do
            append(LOG_EVENTS, 200000);
        while (!log_at_segment_end(l));
    }
    assert_in_range(watch.zero_bytes, 1, 4 * bytes / 4);
    fill_segment();
    assert_int_equal(l->next_offset, bytes);
}

/* Appends records, one in each period, by a clock that is ahead of the fixture's. Returns
 * the zeros that were written meanwhile, in percent of the records. */
static uint64_t zeros_percent_of(unsigned records, uint32_t payload_bytes, uint64_t period_ns)
{
    const uint32_t bytes = record_bytes(payload_bytes);

    watch.zero_bytes = 0;
    for (unsigned i = 0; i < records; i++) {
        const uint64_t now_ns = l->now_ns + period_ns;
        struct fixture_write *f =
            fixture_write_make(log_last_index(l) + 1, FIXTURE_TERM, LOG_EVENTS, payload_bytes, 0);

        assert_int_equal(log_reserve(l, payload_bytes), 0);
        assert_int_equal(log_append(l, &f->write), 0);
        for (int turn = 0; turn < 50; turn++)
            assert_true(log_wait(l, now_ns) >= 0);
        assert_true(f->done);
        fixture_write_free(f);
    }
    return 100 * watch.zero_bytes / records / bytes;
}

/* The same for records of 40 KiB. */
static uint64_t zeros_percent(unsigned records, uint64_t period_ms)
{
    return zeros_percent_of(records, (40 << 10) - LOG_HEADER_BYTES, period_ms * NS_PER_MS);
}

static void many_small_records_keep_their_zeros(void **state)
{
    (void)zeros_percent_of(1500, 200, 50 * NS_PER_US);
    assert_true(log_is_under_load(l)); /* so the leader does not take its disk for a slow one */
    assert_in_range(zeros_percent_of(600, 200, 50 * NS_PER_US), 100, 150);
}

static void a_log_under_load_writes_few_zeros_until_it_is_quiet_again(void **state)
{
    assert_in_range(zeros_percent(100, 4), 100, 150);
    (void)zeros_percent(200, 1);
    assert_in_range(zeros_percent(210, 1), 1, 9);
    assert_int_equal(zeros_percent(1, 200), 0); /* a stall does not end the load */
    assert_in_range(zeros_percent(100, 1), 1, 9);
    (void)zeros_percent(1, 2000);
    assert_in_range(zeros_percent(100, 4), 100, 150);
}

static void a_backlog_gets_few_zeros_and_later_records_all_again(void **state)
{
    log_expect_backlog(l, log_last_index(l) + 1000);
    assert_in_range(zeros_percent_of(1000, 200, 50 * NS_PER_US), 1, 9);
    assert_in_range(zeros_percent_of(1000, 200, 50 * NS_PER_US), 100, 150);
}

static void reopen_with_large_segments(void)
{
    struct log_config config = fixture_config();
    char error[LOG_ERROR_BYTES];

    log_close(l);
    config.segment_bytes = 8 * PREPARE_BYTES;
    assert_int_equal(log_open(&l, disk, &config, &fixture_origin, NULL, NULL, error), 0);
    watch.zeros = l->zeros;
}

static void a_large_segment_gets_no_more_zeros_under_load(void **state)
{
    reopen_with_large_segments();
    (void)zeros_percent(400, 1);
    assert_int_equal(zeros_percent(410, 1), 0); /* two segments, with 64 KiB each */
}

static void a_backlog_spares_the_first_segment_its_zeros(void **state)
{
    reopen_with_large_segments();
    log_expect_backlog(l, 1000);
    fill_segment();
    append(LOG_EVENTS, 100);
    assert_in_range(watch.zero_bytes, 1, PREPARE_BYTES);
}

static void marks_and_new_segments_do_not_block(void **state)
{
    for (int i = 0; i < 4; i++)
        fill_segment();
    assert_int_equal(l->mark.durable, log_last_index(l));
    assert_int_equal(watch.blocking, 0);
}

static void no_record_is_reported_before_its_segments_name_is_durable(void **state)
{
    struct fixture_write *f;

    fill_segment();
    watch.holds_names = true;
    f = fixture_write_make(log_last_index(l) + 1, FIXTURE_TERM, LOG_EVENTS, 100, 0);
    assert_int_equal(fixture_reserve(l, 100), 0);
    assert_int_equal(log_append(l, &f->write), 0);
    idle();
    assert_false(f->done);
    release();
    idle();
    assert_true(f->done);
    fixture_write_free(f);
}

static void no_segment_begins_while_zeros_are_on_their_way_to_it(void **state)
{
    fill_segment();
    watch.holds_zeros = true;
    fill_segment();
    assert_int_equal(log_reserve(l, 100), -EAGAIN);
    release();
    append(LOG_EVENTS, 100);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(a_quiet_log_writes_few_zeros_and_a_busy_one_all, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(large_records_get_few_zeros_and_small_ones_all_again, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(a_log_under_load_writes_few_zeros_until_it_is_quiet_again,
                                        setup, teardown),
        cmocka_unit_test_setup_teardown(many_small_records_keep_their_zeros, setup, teardown),
        cmocka_unit_test_setup_teardown(a_backlog_gets_few_zeros_and_later_records_all_again, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(a_large_segment_gets_no_more_zeros_under_load, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(a_backlog_spares_the_first_segment_its_zeros, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(marks_and_new_segments_do_not_block, setup, teardown),
        cmocka_unit_test_setup_teardown(no_record_is_reported_before_its_segments_name_is_durable,
                                        setup, teardown),
        cmocka_unit_test_setup_teardown(no_segment_begins_while_zeros_are_on_their_way_to_it, setup,
                                        teardown),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
