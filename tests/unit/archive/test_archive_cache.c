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
    *bytes = left < *bytes ? left : *bytes;
    memset(buf, (int)(offset / CACHE_PIECE_BYTES), *bytes);
    return strcmp(object, "good") == 0 ? 0 : text_fail(call->why, sizeof call->why, -EIO, "away");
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

#define TEST(name) cmocka_unit_test_setup_teardown(name, begin, end)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_an_object_larger_than_the_cache_is_fetched_once),
        TEST(test_only_reads_in_order_are_read_ahead),
        TEST(test_nothing_is_read_ahead_after_the_end_of_an_object),
        TEST(test_a_bucket_that_hangs_holds_up_neither_other_reads_nor_a_stop),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
