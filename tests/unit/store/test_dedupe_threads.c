/*
 * test_dedupe_threads.c - one thread admits while one writes and merges runs and one looks
 * events up in them. To be run under BUILD=tsan too.
 */
#include <stdarg.h>
#include <stddef.h>
#include <setjmp.h>
#include <stdint.h>
#include <cmocka.h>

#include <errno.h>
#include <pthread.h>
#include <sched.h>
#include <stdatomic.h>

#include "tests/lib/dedupe_rig.h"

struct worker {
    struct dedupe *d;
    int (*do_work)(struct dedupe *d);
    _Atomic bool stop;
    _Atomic uint64_t done;
    int error;
};

static void *work(void *arg)
{
    struct worker *w = arg;

    while (!atomic_load(&w->stop)) {
        struct dedupe_stats s;
        int r = w->do_work(w->d);

        if (r < 0) {
            w->error = r;
            break;
        }
        dedupe_stats(w->d, &s);
        if (r == 0)
            sched_yield();
        else
            atomic_fetch_add(&w->done, (uint64_t)r);
    }
    return NULL;
}

static void admit_all(enum rig_times times, uint64_t filter_bytes)
{
    struct rig g;
    struct worker w[2] = { { .do_work = dedupe_do_work }, { .do_work = dedupe_look_up } };
    pthread_t thread[2];

    dedupe_rig_make(&g);
    g.config.table_keys_max = 3000;
    g.config.filter_bytes_max = filter_bytes;
    g.times = times;
    dedupe_rig_open(&g);
    g.threads = true;
    for (int i = 0; i < 2; i++) {
        w[i].d = g.d;
        assert_int_equal(pthread_create(&thread[i], NULL, work, &w[i]), 0);
    }
    for (int i = 0; i < 200; i++) {
        dedupe_rig_admit_random(&g, 500);
        dedupe_commit(g.d, g.index);
        if (i % 20 == 0)
            dedupe_rig_check_all(&g); /* as an operator's commands do */
    }
    for (int i = 0; i < 2; i++) {
        atomic_store(&w[i].stop, true);
        pthread_join(thread[i], NULL);
        assert_int_equal(w[i].error, 0);
        assert_true(atomic_load(&w[i].done) > 50);
    }
    assert_true(g.waits > 0);
    g.threads = false;
    dedupe_rig_restart(&g);
    dedupe_rig_check_all(&g);
    dedupe_rig_fini(&g);
}

static void three_threads_agree_with_the_reference(void **state)
{
    (void)state;
    admit_all(RIG_LIVE, 0);
    admit_all(RIG_BACKFILL, 0);
}

static void filters_come_and_go_while_events_are_looked_up(void **state)
{
    (void)state;
    admit_all(RIG_RANDOM, 600 << 10);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(three_threads_agree_with_the_reference),
        cmocka_unit_test(filters_come_and_go_while_events_are_looked_up),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
