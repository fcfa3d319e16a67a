/*
 * test_caps.c - when a table of a fixed size becomes a problem.
 */
#include <stdarg.h>
#include <stddef.h>
#include <setjmp.h>
#include <stdint.h>
#include <cmocka.h>

#include "serve/health/caps.h"
#include "serve/problem.h"
#include "store/gaps/streams.h"

static sluice_v1_ProblemList list;

static unsigned problems(const struct caps *caps)
{
    list.problems_count = 0;
    caps_check(&(struct problem_sink){ &list }, caps);
    return list.problems_count;
}

static void each_cap_is_a_problem_from_its_threshold(void **state)
{
    for (enum cap cap = 0; cap < CAPS; cap++) {
        struct caps caps = { 0 };

        caps.of[cap] = (struct cap_use){ 819, 1024 };
        if (cap == CAP_WITHDRAWALS)
            caps.of[cap] = (struct cap_use){ 511, 1024 };
        if (cap == CAP_MEMBERS)
            caps.of[cap] = (struct cap_use){ 7, 8 };
        assert_int_equal(problems(&caps), 0);
        caps.of[cap].used++;
        assert_int_equal(problems(&caps), 1);
        assert_false(problem_is_unhealthy(&list.problems[0]));
    }
}

static void rows_that_give_way_are_no_problem(void **state)
{
    static struct cluster_gaps g;
    struct caps caps = { 0 };

    g.runs = CLUSTER_RUNS_MAX + CLUSTER_STREAMS_MAX;
    g.feeds = CLUSTER_FEEDS_MAX;
    for (uint32_t i = CLUSTER_RUNS_MAX; i < g.runs; i++)
        g.run[i].unit = sluice_v1_GapUnit_NUMBERS;
    caps_count_gaps(&caps, &g, 1);
    assert_int_equal(problems(&caps), 3); /* producers that have just sent count, too */
    caps_count_gaps(&caps, &g, STREAMS_IDLE_NS);
    assert_int_equal(problems(&caps), 2); /* streams and feeds */
    caps_count_gaps(&caps, &g, STREAMS_IDLE_NS + 1);
    assert_int_equal(problems(&caps), 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(each_cap_is_a_problem_from_its_threshold),
        cmocka_unit_test(rows_that_give_way_are_no_problem),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
