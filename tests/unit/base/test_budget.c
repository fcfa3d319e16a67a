/*
 * test_budget.c - the memory budget's rules, with a measurement that the test sets.
 */
#include <stdarg.h>
#include <stddef.h>
#include <setjmp.h>
#include <stdint.h>
#include <cmocka.h>
#include <sched.h>
#include <stdlib.h>
#include <string.h>

#include "base/job/budget.h"
#include "base/job/spare.h"
#include "base/thread/thread.h"

static _Atomic uint64_t used;

static uint64_t measure(void) { return used; }

static struct budget_status status(void)
{
    struct budget_status s;

    budget_status(&s);
    return s;
}

static void use(uint64_t bytes)
{
    used = bytes;
    assert_int_equal(status().used_bytes, bytes);
}

/* 1,440 bytes are usable, so the budget is 1,000, of which readers get 600. */
static int set_up(void **state)
{
    budget_start(
        &(struct budget_config){ .limit_bytes = 1600, .job_bytes = 400, .measure = measure });
    use(440);
    (void)budget_take_shortage();
    return 0;
}

static void stalled_downloads_leave_room_for_a_job_and_a_query(void **state)
{
    struct reservation a = { .user = BUDGET_DOWNLOADS, 300 }, b = a, c = a, job;
    struct reservation query = { .user = BUDGET_QUERIES, 10 }, second = query;

    assert_true(budget_try(&a) && budget_try(&b));
    assert_int_equal(budget_wait(&c), BUDGET_SHORT);
    budget_take(&job, BUDGET_INDEX, 400, NULL);
    assert_false(budget_take_shortage());
    assert_true(budget_try(&query));
    assert_false(budget_try(&second));
    budget_release(&a);
    budget_release(&b);
    budget_release(&c);
    budget_release(&job);
    budget_release(&query);
}

static void only_unreserved_memory_shrinks_the_budget(void **state)
{
    struct reservation r = { .user = BUDGET_DOWNLOADS, 300 };

    assert_true(budget_try(&r));
    assert_int_equal(status().bytes, 1000);
    use(740);
    assert_int_equal(status().bytes, 1000);
    use(840);
    assert_int_equal(status().bytes, 900);
    budget_release(&r);
    use(440);
    assert_int_equal(status().bytes, 1000);
}

static void one_job_proceeds_whatever_its_estimate(void **state)
{
    struct reservation job, nested, of_query = { .user = BUDGET_INDEX, 1001 };

    assert_false(budget_try(&of_query));
    budget_take(&job, BUDGET_ARCHIVE, 5000, NULL);
    assert_true(job.is_held && budget_take_shortage());
    budget_take(&nested, BUDGET_INDEX, 400, NULL);
    assert_int_equal(nested.until_ns, 0);
    budget_release(&nested);
    assert_ptr_equal(budget_entered(), &job);
    budget_shrink(&job, 70);
    assert_int_equal(status().use[BUDGET_ARCHIVE].bytes, 70);
    budget_release(&job);
    assert_null(budget_entered());
}

static void readers_give_up_before_jobs(void **state)
{
    const struct reservation query = { .user = BUDGET_QUERIES };

    use(1440);
    budget_enter(&query);
    assert_int_equal(budget_check(0), 0);
    assert_int_equal(budget_check(1), BUDGET_SHORT);
    budget_enter(NULL);
    assert_int_equal(budget_check(60), 0);
    assert_int_equal(budget_check(61), BUDGET_SHORT);
    assert_true(budget_take_shortage() && status().short_ns != 0);
}

static void await_memory(void *r) { (void)budget_wait(r); }

static void a_waiting_reader_is_not_overtaken(void **state)
{
    struct reservation first = { .user = BUDGET_DOWNLOADS, 400 },
                       small = { .user = BUDGET_DOWNLOADS, 10 };
    struct reservation large = { .user = BUDGET_DOWNLOADS, 400, THREAD_FOREVER };
    struct thread t = { 0 };

    assert_true(budget_try(&first));
    assert_int_equal(thread_start(&t, "reader", await_memory, &large), 0);
    while (status().use[BUDGET_DOWNLOADS].waiting == 0)
        sched_yield();
    assert_false(budget_try(&small));
    budget_release(&first);
    thread_join(&t);
    assert_true(large.is_held);
    budget_release(&large);
}

static void a_changed_limit_applies_at_once(void **state)
{
    struct reservation held = { .user = BUDGET_QUERIES, 100 }, next = held;

    assert_true(budget_try(&held));
    budget_set_limit(400);
    assert_true(budget_take_shortage());
    assert_false(budget_try(&next));
    assert_int_equal(budget_check(0), BUDGET_SHORT);
    budget_set_limit(1600);
    assert_true(budget_try(&next));
    budget_release(&held);
    budget_release(&next);
}

static size_t take_all_spare_bytes(void)
{
    struct buffer b = { 0 };
    size_t bytes = 0;

    for (spare_fill(&b); b.data != NULL; spare_fill(&b)) {
        bytes += b.room;
        buffer_fini(&b);
    }
    return bytes;
}

static void spare_blocks_are_kept_only_while_memory_is_ample(void **state)
{
    void *const large = malloc(1u << 20);
    char *block = spare_grow(NULL, 0, 4);

    budget_set_limit(4ull << 30);
    spare_free(large);
    spare_free(malloc(4u << 20));
    block = spare_grow(strcpy(block, "abc"), 4, 100000);
    assert_ptr_equal(block, large);
    assert_string_equal(block, "abc");
    spare_free(block);
    for (unsigned i = 0; i < 100; i++)
        spare_free(malloc(1u << 20));
    assert_in_range(take_all_spare_bytes(), SPARE_BYTES_MAX - (2u << 20), SPARE_BYTES_MAX);
    spare_free(malloc(1u << 20));
    use(3ull << 30);
    spare_free(malloc(1u << 20));
    assert_int_equal(take_all_spare_bytes(), 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup(stalled_downloads_leave_room_for_a_job_and_a_query, set_up),
        cmocka_unit_test_setup(only_unreserved_memory_shrinks_the_budget, set_up),
        cmocka_unit_test_setup(one_job_proceeds_whatever_its_estimate, set_up),
        cmocka_unit_test_setup(readers_give_up_before_jobs, set_up),
        cmocka_unit_test_setup(a_waiting_reader_is_not_overtaken, set_up),
        cmocka_unit_test_setup(a_changed_limit_applies_at_once, set_up),
        cmocka_unit_test_setup(spare_blocks_are_kept_only_while_memory_is_ample, set_up),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
