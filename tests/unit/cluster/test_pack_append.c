/*
 * test_pack_append.c - a log takes another log's packs: only those that continue it, and with a
 * power cut at every operation.
 */
#include <stdarg.h>
#include <stddef.h>
#include <setjmp.h>
#include <stdint.h>
#include <cmocka.h>

#include <errno.h>
#include <string.h>

#include "cluster/write/log_private.h"
#include "cluster/write/pack_append.h"
#include "cluster/write/pack_job.h"
#include "tests/lib/log_fixture.h"
#include "tests/lib/test_disk.h"

#define SEGMENT   5u /* records */
#define TEMPORARY "copy.tmp"

struct side {
    struct disk *disk;
    struct log *log;
};

static struct side lender, own;

static int check_record(void *arg, const struct log_record *r, const void *payload)
{
    assert_true(fixture_payload_is(payload, r->payload_bytes, r->index, 1));
    return 0;
}

/* Reads all records, and returns the last index. */
static uint64_t reopen(struct side *s)
{
    const struct log_config config = fixture_config();
    char error[LOG_ERROR_BYTES];

    log_close(s->log);
    if (test_disk_is_off(s->disk))
        test_disk_power_on(s->disk, test_disk_operations(s->disk));
    tiers_forget(s->disk);
    if (log_open(&s->log, s->disk, &config, &fixture_origin, check_record, NULL, error) < 0)
        fail_msg("%s", error);
    return log_last_index(s->log);
}

static void append_to(struct side *s, uint64_t last, unsigned segment, uint32_t salt)
{
    for (uint64_t i = log_last_index(s->log) + 1; i <= last; i++) {
        const bool seals = i % segment == 0;

        assert_int_equal(fixture_append(s->log, FIXTURE_TERM, seals ? LOG_SEAL : LOG_BARRIER,
                                        seals ? 0 : 800, salt),
                         0);
    }
}

static void make(struct side *s, uint64_t last, uint32_t salt)
{
    static uint64_t seed;

    *s = (struct side){ .disk = test_disk_make(++seed) };
    assert_int_equal(reopen(s), 0);
    append_to(s, last, SEGMENT, salt);
}

static void unmake(struct side *s)
{
    log_close(s->log);
    test_disk_free(s->disk);
}

static int begin(void **state)
{
    make(&lender, 6 * SEGMENT + 1, 1);
    return 0;
}

static int end(void **state)
{
    unmake(&own);
    unmake(&lender);
    return 0;
}

/* Copies the lender's records first..last as a pack, and appends it under a name that ends with
 * `named_last`. The power fails after so many operations of that. -EXDEV: it does not fit. */
static int take_as(uint64_t first, uint64_t last, uint64_t named_last, uint64_t operations)
{
    static const uint8_t key[HASH_KEY_BYTES] = { 7 };
    struct pack_job j = { .request = { .first = first, .last = last } };
    struct pack_append a = { TEMPORARY, .name = { .first = first, .last = named_last } };
    struct packed *p;
    int e;

    assert_int_equal(pack_job_write(&j, lender.disk, own.disk, key), 0);
    assert_int_equal(own.disk->ops->rename(own.disk, PACK_TEMPORARY, TEMPORARY), 0);
    a.bytes = j.bytes;
    a.name.id = j.name.id;
    assert_int_equal(packed_open(&p, own.disk, own.disk->tiers->cache, &a.name, TEMPORARY), 0);
    a.pack = p->pack;
    if (operations != TEST_DISK_NEVER)
        test_disk_fault_at(own.disk, test_disk_operations(own.disk) + operations,
                           TEST_DISK_POWER_CUT, 0, 0);
    e = pack_append_fits(own.log, &a) ? pack_append(own.log, &a) : -EXDEV;
    packed_close(p);
    return e;
}

static int take(uint64_t first, uint64_t last)
{
    return take_as(first, last, last, TEST_DISK_NEVER);
}

static void expect_the_lenders_log(void)
{
    uint8_t digest[2][SHA256_BYTES];

    append_to(&own, log_last_index(lender.log), SEGMENT, 1);
    assert_int_equal(reopen(&own), log_last_index(lender.log));
    log_digest(own.log, digest[0]);
    log_digest(lender.log, digest[1]);
    assert_memory_equal(digest[0], digest[1], SHA256_BYTES);
}

static void packs_and_records_follow_each_other(void **state)
{
    make(&own, 0, 1);
    assert_int_equal(take(1, 10), 0);
    assert_int_equal(take(11, 15), 0);
    assert_int_equal(log_persisted_index(own.log), 15);
    assert_int_equal(log_pack_bytes(own.log), log_disk_bytes(own.log));
    append_to(&own, 20, SEGMENT, 1);
    assert_int_equal(take(21, 25), 0);
    expect_the_lenders_log();
}

static void a_pack_of_another_history_does_not_fit(void **state)
{
    make(&own, SEGMENT, 2);
    assert_int_equal(take(6, 10), -EXDEV);
    assert_int_equal(log_last_index(own.log), SEGMENT);
}

static void a_pack_fits_only_as_whole_segments_behind_a_whole_one(void **state)
{
    make(&own, SEGMENT - 1, 1);
    assert_int_equal(take(6, 10), -EXDEV);
    append_to(&own, SEGMENT, SEGMENT, 1);
    assert_int_equal(take(11, 15), -EXDEV);
    assert_int_equal(take(1, 10), -EXDEV);
    assert_int_equal(take_as(6, 15, 12, TEST_DISK_NEVER), -EXDEV);
    assert_int_equal(take_as(6, 15, 10, TEST_DISK_NEVER), 0);
    assert_int_equal(reopen(&own), 10);
    expect_the_lenders_log();
}

static void a_cut_into_the_last_pack_lasts(void **state)
{
    make(&own, 0, 1);
    assert_int_equal(take(1, 10), 0);
    assert_int_equal(log_truncate(own.log, 8), 0);
    assert_int_equal(reopen(&own), 7);
    expect_the_lenders_log();
}

/* Each round has another seed for the changes that survive. */
static void a_power_cut_leaves_a_valid_log_with_all_that_was_reported(void **state)
{
    make(&own, 0, 1);
    for (unsigned round = 0; round < 40; round++) {
        const uint64_t before = round % 2 * SEGMENT;
        uint64_t last;
        int e;

        unmake(&own);
        make(&own, before, 1);
        e = take_as(before + 1, 15, 15, round / 2 % 5);
        test_disk_power_cut(own.disk);
        last = reopen(&own);
        assert_true(last == 15 || (last == before && e < 0));
        if (last == 15)
            assert_int_equal(take(16, 20), 0);
        expect_the_lenders_log();
    }
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, begin, end)
    const struct CMUnitTest tests[] = {
        TEST(packs_and_records_follow_each_other),
        TEST(a_pack_of_another_history_does_not_fit),
        TEST(a_pack_fits_only_as_whole_segments_behind_a_whole_one),
        TEST(a_cut_into_the_last_pack_lasts),
        TEST(a_power_cut_leaves_a_valid_log_with_all_that_was_reported),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
