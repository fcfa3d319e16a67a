/*
 * test_recent.c - the cache of recent records returns the right record or none, never makes the
 * writer wait, and copies only while somebody reads.
 */
#include <stdarg.h>
#include <stddef.h>
#include <setjmp.h>
#include <stdint.h>
#include <cmocka.h>

#include <pthread.h>
#include <signal.h>
#include <stdatomic.h>

#include "base/alloc.h"
#include "cluster/read/recent.h"

#define MIB         (1u << 20)
#define PAYLOAD_MAX (LOG_RECORD_BYTES_MAX - LOG_HEADER_BYTES)
#define LARGE       (MIB / 16 - LOG_HEADER_BYTES) /* 16 such records are a MiB */

struct whole {
    struct record_header h;
    uint8_t payload[PAYLOAD_MAX];
};

static struct recent *cache;
static struct whole got;
static _Atomic uint64_t last;
static uint64_t term;
static bool jobs_paused;

static void open_cache(size_t bytes)
{
    assert_int_equal(recent_open(&cache, bytes), 0);
    last = 0;
    term = 1;
    jobs_paused = false;
}

static int close_cache(void **state)
{
    recent_close(cache);
    return 0;
}

/* Offers n records. Each byte of a payload is the low byte of the record's index. */
static void offer(unsigned n, uint32_t payload_bytes)
{
    static struct whole w;

    for (; n > 0; n--, last++) {
        const struct log_record r = {
            .index = last + 1, .term = term, .type = LOG_EVENTS, .payload_bytes = payload_bytes
        };

        memset(w.payload, (uint8_t)r.index, payload_bytes);
        record_encode_header(&w.h, 0, 0, r.payload_sha256, &r, crc32c(0, w.payload, payload_bytes),
                             0);
        recent_offer(cache, &w.h, jobs_paused);
    }
}

static bool is_payload_of(uint64_t index, const uint8_t *p, size_t bytes)
{
    return bytes == 0 || (p[0] == (uint8_t)index && memcmp(p, p + 1, bytes - 1) == 0);
}

static bool hits(uint64_t index)
{
    if (!recent_get(cache, index, &got.h))
        return false;
    assert_int_equal(got.h.agreed.index, index);
    assert_int_equal(got.h.agreed.term, term);
    assert_true(is_payload_of(index, got.payload, got.h.agreed.payload_bytes));
    return true;
}

/* Offers n records, and reads each one at once. Returns the number of hits. */
static unsigned follow(unsigned n, uint32_t payload_bytes)
{
    unsigned found = 0;

    for (; n > 0; n--) {
        offer(1, payload_bytes);
        found += hits(last);
    }
    return found;
}

static void a_reader_that_keeps_up_gets_records_of_any_size(void **state)
{
    static const uint32_t sizes[] = { 0, 8, PAYLOAD_MAX, 200, 100000, PAYLOAD_MAX, 4000 };

    open_cache(RECENT_BYTES_MIN);
    assert_false(hits(0) || hits(1));
    for (unsigned i = 0; i < 140; i++)
        assert_int_equal(follow(1, sizes[i % 7]), 1);
    assert_false(hits(1) || hits(last + 1));
    assert_int_equal(recent_counts(cache).hits, 140);
    assert_int_equal(recent_counts(cache).misses, 4);
    assert_int_equal(follow(5000, 8), 5000); /* more records than slots */
    assert_false(hits(last - 4000));
}

static void a_range_must_lie_within_the_payload(void **state)
{
    open_cache(RECENT_BYTES_MIN);
    offer(2, 800);
    assert_true(recent_get_range(cache, 1, &got.h, 700, got.payload, 100));
    assert_true(is_payload_of(1, got.payload, 100));
    assert_false(recent_get_range(cache, 1, &got.h, 700, got.payload, 101));
}

static void cut_and_pruned_records_are_gone(void **state)
{
    open_cache(RECENT_BYTES_MIN);
    offer(10, 800);
    recent_prune(cache, 6);
    assert_true(!hits(6) && hits(7));
    recent_clear(cache);
    last = 4;
    term = 2;
    offer(2, 80);
    for (uint64_t index = 1; index <= 10; index++)
        assert_int_equal(hits(index), index == 5 || index == 6);
}

static void copying_stops_while_readers_are_far_behind_and_resumes_for_one_that_is_not(void **state)
{
    uint64_t copied;

    open_cache(RECENT_BYTES_MIN);
    offer(64, LARGE);
    copied = recent_counts(cache).copied_bytes;
    assert_true(copied <= RECENT_BYTES_MIN);
    for (unsigned i = 0; i < 64; i++) {
        offer(1, LARGE);
        assert_false(hits(last - 60));
    }
    assert_int_equal(recent_counts(cache).copied_bytes, copied);
    assert_int_equal(follow(64, LARGE), 63);
}

static void a_reader_of_whole_segments_keeps_the_cache_filled(void **state)
{
    open_cache(4 * MIB);
    for (unsigned segment = 0; segment < 8; segment++) {
        offer(32, LARGE);
        for (unsigned i = 0; i < 32; i++)
            assert_true(hits(last - 31 + i));
    }
}

static void during_a_pause_records_are_copied_only_for_readers_that_go_on(void **state)
{
    open_cache(32 * MIB);
    jobs_paused = true;
    offer(128, LARGE);
    assert_int_equal(recent_counts(cache).copied_bytes, 4 * MIB);
    assert_int_equal(follow(128, LARGE), 127);
}

static uint8_t *guarded;
static unsigned hits_meanwhile;

/* Runs while a reader is stopped in its copy. The writer goes around the ring several times. */
static void on_fault(int number)
{
    hits_meanwhile = follow(100, LARGE);
    assert_int_equal(mprotect(guarded, PAYLOAD_MAX, PROT_READ | PROT_WRITE), 0);
}

static void a_stopped_reader_keeps_its_record_and_does_not_stop_the_writer(void **state)
{
    struct record_header h;
    struct sigaction before;

    open_cache(RECENT_BYTES_MIN);
    offer(1, LARGE);
    offer(1, PAYLOAD_MAX); /* it lies in two chunks */
    guarded = alloc_map(PAYLOAD_MAX, 0);
    assert_int_equal(mprotect(guarded, PAYLOAD_MAX, PROT_NONE), 0);
    assert_int_equal(sigaction(SIGSEGV, &(struct sigaction){ .sa_handler = on_fault }, &before), 0);
    assert_true(recent_get_range(cache, 2, &h, 0, guarded, PAYLOAD_MAX));
    assert_int_equal(sigaction(SIGSEGV, &before, NULL), 0);
    assert_int_equal(hits_meanwhile, 100);
    assert_true(is_payload_of(2, guarded, PAYLOAD_MAX));
    assert_false(hits(2));
    alloc_unmap(guarded, PAYLOAD_MAX);
}

static atomic_bool stops, was_wrong;

/* Reads ranges, because they have no CRC that would turn a torn copy into a miss. */
static void *read_around_the_oldest(void *arg)
{
    struct whole *w = arg;

    for (unsigned i = 0; !stops; i++) {
        const uint64_t index = last - i % 32;

        if (recent_get_range(cache, index, &w->h, 0, w->payload, LARGE) &&
            (w->h.agreed.index != index || !is_payload_of(index, w->payload, LARGE)))
            was_wrong = true;
    }
    return NULL;
}

static void concurrent_readers_never_get_a_torn_record(void **state)
{
    static struct whole buffer[2];
    pthread_t thread[2];

    open_cache(RECENT_BYTES_MIN);
    for (unsigned i = 0; i < 2; i++)
        assert_int_equal(pthread_create(&thread[i], NULL, read_around_the_oldest, &buffer[i]), 0);
    while (last < 1000 || recent_counts(cache).hits < last + 1000) {
        (void)follow(100, LARGE + 8000);
        recent_clear(cache);
    }
    stops = true;
    for (unsigned i = 0; i < 2; i++)
        assert_int_equal(pthread_join(thread[i], NULL), 0);
    assert_false(was_wrong);
}

#define TEST(f) cmocka_unit_test_teardown(f, close_cache)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(a_reader_that_keeps_up_gets_records_of_any_size),
        TEST(a_range_must_lie_within_the_payload),
        TEST(cut_and_pruned_records_are_gone),
        TEST(copying_stops_while_readers_are_far_behind_and_resumes_for_one_that_is_not),
        TEST(a_reader_of_whole_segments_keeps_the_cache_filled),
        TEST(during_a_pause_records_are_copied_only_for_readers_that_go_on),
        TEST(a_stopped_reader_keeps_its_record_and_does_not_stop_the_writer),
        TEST(concurrent_readers_never_get_a_torn_record),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
