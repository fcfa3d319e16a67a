/*
 * test_prefetch.c - items come in order, several at a time, and within the limit of memory.
 */
#include <stdarg.h>
#include <stddef.h>
#include <setjmp.h>
#include <stdint.h>
#include <cmocka.h>

#include "archive/prefetch.h"
#include "base/text_fault.h"
#include "base/thread/thread.h"

#define ITEMS 320u

static struct bucket_call call;
static pthread_barrier_t together;
static uint64_t item_bytes;
static _Atomic unsigned held, fetched;
static _Atomic bool has_exceeded;

static uint64_t weigh(void *arg, size_t item) { return item_bytes; }

/* Every seventh item fails. */
static int fetch(void *barrier, size_t item, struct bucket_call *c, void *result)
{
    const unsigned now_held = ++held;

    if (now_held > 1 && now_held * item_bytes > PREFETCH_BYTES_MAX)
        has_exceeded = true;
    fetched++;
    if (barrier != NULL)
        pthread_barrier_wait(barrier);
    *(size_t *)result += item;
    return item % 7 == 6 ? text_fail(c->why, sizeof c->why, -EIO, "%zu", item) : 0;
}

static void release(void *result) { held--; }

static void take(unsigned threads, uint64_t bytes, size_t step, size_t end, void *barrier)
{
    const struct prefetch_list list = { ITEMS, sizeof(size_t), barrier, weigh, fetch, release };
    struct prefetch *p = NULL;

    item_bytes = bytes;
    fetched = 0;
    assert_int_equal(prefetch_start(&p, &list, threads, &call), 0);
    for (size_t i = 0; i < end; i += step) {
        assert_int_equal(prefetch_take(p, i), i % 7 == 6 ? -EIO : 0);
        assert_int_equal(*(size_t *)prefetch_result(p), i);
        assert_true(i % 7 != 6 || strtoul(call.why, NULL, 10) == i);
    }
    prefetch_stop(p);
    assert_int_equal(held, 0);
    assert_false(has_exceeded);
}

/* A fetch ends only when as many are in flight as fit. */
static void as_many_items_are_in_flight_as_fit(void **state)
{
    for (unsigned n = 2; n <= PREFETCH_THREADS_MAX; n *= 4) {
        pthread_barrier_init(&together, NULL, n);
        take(PREFETCH_THREADS_MAX, PREFETCH_BYTES_MAX / n, 1, ITEMS, &together);
        pthread_barrier_destroy(&together);
        assert_int_equal(fetched, ITEMS);
    }
}

static void an_item_above_the_limit_is_fetched_alone(void **state)
{
    take(4, 3 * PREFETCH_BYTES_MAX, 1, ITEMS, NULL);
}

static void items_that_are_skipped_or_left_are_released(void **state)
{
    take(4, 1, 3, 100, NULL);
    take(4, 1, 50, 200, NULL);
}

static void without_threads_only_the_taken_items_are_fetched(void **state)
{
    take(0, 1, 10, 100, NULL);
    assert_int_equal(fetched, 10);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(as_many_items_are_in_flight_as_fit),
        cmocka_unit_test(an_item_above_the_limit_is_fetched_alone),
        cmocka_unit_test(items_that_are_skipped_or_left_are_released),
        cmocka_unit_test(without_threads_only_the_taken_items_are_fetched),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
