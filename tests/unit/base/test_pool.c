/*
 * test_pool.c - the pool's queues, with and without threads.
 */
#include <stdarg.h>
#include <stddef.h>
#include <setjmp.h>
#include <stdint.h>
#include <cmocka.h>
#include <semaphore.h>

#include "base/job/pool.h"

#define TASKS 20000u

struct owner {
    struct thread thread;
    struct pool_queue queue;
    unsigned value[POOL_SLOTS_MAX], wrong;
};

static void triple(void *arg, unsigned slot) { ((struct owner *)arg)->value[slot] *= 3; }

static void work(void *arg)
{
    struct owner *o = arg;

    pool_queue_init(&o->queue, POOL_SLOTS_MAX, triple, o);
    for (unsigned given = 0, taken = 0; taken < TASKS; taken++) {
        for (; given < TASKS && !pool_is_full(&o->queue); pool_give(&o->queue))
            o->value[pool_slot(&o->queue)] = given++;
        o->wrong += o->value[pool_take(&o->queue)] != 3 * taken;
        if (taken % 100 == 0) {
            pool_cancel(&o->queue);
            given = taken + 1;
        }
    }
}

static void each_owner_gets_each_result_once_and_in_order(void **state)
{
    for (unsigned threads = 1; threads <= POOL_THREADS_MAX; threads *= 2) {
        struct owner owner[3] = { 0 };

        pool_start(threads);
        for (unsigned i = 0; i < 3; i++)
            assert_int_equal(thread_start(&owner[i].thread, "owner", work, &owner[i]), 0);
        for (unsigned i = 0; i < 3; i++) {
            thread_join(&owner[i].thread);
            assert_int_equal(owner[i].wrong, 0);
        }
        pool_stop();
    }
}

static sem_t has_begun, may_end;

static void block(void *arg, unsigned slot)
{
    sem_post(&has_begun);
    sem_wait(&may_end);
    *(bool *)arg = true;
}

static void an_owner_goes_on_while_the_pool_is_busy(void **state)
{
    struct owner other = { 0 };
    struct pool_queue q;
    bool has_ended = false;

    sem_init(&has_begun, 0, 0);
    sem_init(&may_end, 0, 0);
    pool_start(2);
    pool_queue_init(&q, 2, block, &has_ended);
    pool_give(&q);
    sem_wait(&has_begun);
    work(&other);
    assert_int_equal(other.wrong, 0);
    sem_post(&may_end);
    pool_cancel(&q);
    assert_true(has_ended);
    pool_stop();
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(each_owner_gets_each_result_once_and_in_order),
        cmocka_unit_test(an_owner_goes_on_while_the_pool_is_busy),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
