/*
 * test_archive_cache.c - the cache for cold reads, with its threads: its limit, reading ahead, and
 * a bucket that fails or hangs.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <sched.h>
#include <stdatomic.h>
#include <string.h>

#include "archive/cache.h"
#include "base/text_fault.h"

#define OBJECT_BYTES (40u * CACHE_PIECE_BYTES + 5)
#define GATHERED     12u /* downloads of "gathers" end only when so many run at once */
#define FRAME_BYTES  300000u

static struct cache *cache;
static _Atomic unsigned fetches;
static uint8_t frame[FRAME_BYTES];
static char why[BUCKET_WHY_BYTES];

/* Each byte is the number of its piece. */
static int fetch(void *arg, struct bucket_call *call, const char *object, void *buf, size_t *bytes,
                 uint64_t offset)
{
    const uint64_t left = offset < OBJECT_BYTES ? OBJECT_BYTES - offset : 0;

    fetches++;
    while (strcmp(object, "hangs") == 0 && !atomic_load(call->stop))
        sched_yield();
    while (strcmp(object, "gathers") == 0 && fetches < GATHERED)
        sched_yield();
    *bytes = left < *bytes ? left : *bytes;
    memset(buf, (int)(offset / CACHE_PIECE_BYTES), *bytes);
    return object[0] == 'g' ? 0 : text_fail(call->why, sizeof call->why, -EIO, "away");
}

static int begin(void **state)
{
    fetches = 0;
    return cache_open(&cache, CACHE_BYTES_MIN, fetch, NULL);
}

static int end(void **state)
{
    cache_close(cache);
    return 0;
}

static int get(const char *object, uint64_t offset, bool wait)
{
    return cache_read(cache, object, frame, FRAME_BYTES, offset, wait, why);
}

static void test_an_object_larger_than_the_cache_is_fetched_once(void **state)
{
    for (uint64_t at = 0; at + FRAME_BYTES <= OBJECT_BYTES; at += FRAME_BYTES) {
        assert_int_equal(get("good", at, true), 0);
        assert_int_equal(frame[0], at / CACHE_PIECE_BYTES);
        assert_int_equal(frame[FRAME_BYTES - 1], (at + FRAME_BYTES - 1) / CACHE_PIECE_BYTES);
        assert_in_range(cache_bytes(cache), 1, CACHE_BYTES_MIN);
    }
    assert_in_range(fetches, 40, 44);
    assert_int_equal(get("good", OBJECT_BYTES - 6, true), -EREMOTEIO);
    assert_string_equal(why, "the pack is truncated");
}

static void test_only_reads_in_order_are_read_ahead(void **state)
{
    assert_int_equal(get("good", 0, true), 0);
    assert_int_equal(get("good", 7, false), 0);
    assert_int_equal(fetches, 1);
    assert_int_equal(get("good", FRAME_BYTES, false), 0);
    while (cache_bytes(cache) < 5 * CACHE_PIECE_BYTES)
        sched_yield();
    assert_int_equal(get("good", 4 * CACHE_PIECE_BYTES, false), 0);
    cache_forget(cache, "good");
    assert_int_equal(get("good", 0, false), -EINPROGRESS);
}

/* Each piece that is asked for takes the place of another one. */
static void test_nothing_is_read_ahead_after_the_end_of_an_object(void **state)
{
    assert_int_equal(get("good", 0, true), 0);
    for (uint64_t at = OBJECT_BYTES - 2; at < OBJECT_BYTES; at++)
        assert_int_equal(cache_read(cache, "good", frame, 1, at, true, why), 0);
    for (uint64_t n = 1; n <= 14; n++)
        assert_int_equal(get("good", n * CACHE_PIECE_BYTES, true), 0);
    assert_int_equal(get("good", 0, false), 0);
}

static void test_a_bucket_that_hangs_holds_up_neither_other_reads_nor_a_stop(void **state)
{
    assert_int_equal(get("hangs", 0, false), -EINPROGRESS);
    assert_int_equal(get("good", 0, true), 0);
    assert_int_equal(get("fails", 0, true), -EREMOTEIO);
    assert_string_equal(why, "away");
    cache_stop(cache);
    assert_int_equal(get("hangs", 0, true), -EREMOTEIO);
}

static int get_range(const char *object, uint64_t offset, size_t bytes)
{
    return cache_read_range(cache, object, frame, bytes, offset, true, why);
}

static void test_a_range_downloads_only_the_bytes_that_no_piece_has(void **state)
{
    assert_int_equal(get_range("good", 5 * CACHE_PIECE_BYTES + 100, 1000), 0);
    assert_int_equal(frame[999], 5);
    assert_int_equal(get_range("good", 5 * CACHE_PIECE_BYTES + 600, 1000), 0);
    assert_int_equal(get_range("good", 5 * CACHE_PIECE_BYTES + 1600, 500), 0);
    assert_int_equal(cache_bytes(cache), 2000);
    assert_int_equal(get("good", 0, true), 0);
    assert_int_equal(get_range("good", FRAME_BYTES, 1000), 0);
    assert_int_equal(fetches, 4);
    assert_int_equal(get_range("good", OBJECT_BYTES - 6, 7), -EREMOTEIO);
    assert_string_equal(why, "the pack is truncated");
}

static void test_announced_ranges_are_downloaded_in_parallel(void **state)
{
    for (uint64_t n = 0; n < GATHERED; n++)
        cache_announce(cache, "gathers", 1000, n * CACHE_PIECE_BYTES);
    for (uint64_t n = 0; n < GATHERED; n++) {
        assert_int_equal(get_range("gathers", n * CACHE_PIECE_BYTES + 10, 900), 0);
        assert_int_equal(frame[0], n);
    }
    assert_int_equal(fetches, GATHERED);
}

static void test_more_ranges_than_the_cache_holds_are_all_read(void **state)
{
    for (size_t bytes = 10; bytes <= 10000; bytes *= 1000) {
        for (uint64_t n = 0; n < 3000; n++)
            cache_announce(cache, "good", bytes, n * 12000);
        for (uint64_t n = 0; n < 3000; n++) {
            assert_int_equal(get_range("good", n * 12000, bytes), 0);
            assert_int_equal(frame[0], n * 12000 / CACHE_PIECE_BYTES);
        }
        assert_in_range(cache_bytes(cache), 1, CACHE_BYTES_MIN);
    }
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, begin, end)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_an_object_larger_than_the_cache_is_fetched_once),
        TEST(test_only_reads_in_order_are_read_ahead),
        TEST(test_nothing_is_read_ahead_after_the_end_of_an_object),
        TEST(test_a_bucket_that_hangs_holds_up_neither_other_reads_nor_a_stop),
        TEST(test_a_range_downloads_only_the_bytes_that_no_piece_has),
        TEST(test_announced_ranges_are_downloaded_in_parallel),
        TEST(test_more_ranges_than_the_cache_holds_are_all_read),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
