/*
 * test_pace.c - when replayed events are due, by a clock that the test moves.
 */
#include <stdarg.h>
#include <stddef.h>
#include <setjmp.h>
#include <stdint.h>
#include <cmocka.h>

#include "base/clock.h"
#include "cli/replay/pace.h"

#define BEGIN  (1797863400 * NS_PER_S) /* of the events */
#define NOW    (77 * NS_PER_S)         /* of the clock */
#define MS     NS_PER_MS
#define EVENTS 100000u

static void events_keep_their_distance(void **state)
{
    static const double speeds[] = { 0.25, 1, 3, 10, 1000 };

    for (unsigned s = 0; s < sizeof speeds / sizeof *speeds; s++) {
        struct pace p = { .speed = speeds[s] };
        uint64_t now = NOW;

        for (uint64_t i = 0; i < EVENTS; i++) {
            uint64_t due = pace_due(&p, BEGIN + i * 1234567, now);
            uint64_t wanted = NOW + (uint64_t)((double)(i * 1234567) / speeds[s]);

            /* Nothing adds up over a hundred thousand events. */
            assert_true(due + 1 >= wanted && due <= wanted + 1);
            now = due;
        }
    }
}

static void a_late_event_is_due_at_once_and_moves_nothing(void **state)
{
    struct pace p = { .speed = 1 };

    assert_int_equal(pace_due(&p, BEGIN, NOW), NOW);
    assert_int_equal(pace_due(&p, BEGIN + 10 * MS, NOW), NOW + 10 * MS);
    assert_int_equal(pace_due(&p, BEGIN - 3600 * NS_PER_S, NOW + 10 * MS), NOW + 10 * MS);
    assert_int_equal(pace_due(&p, BEGIN + 5 * MS, NOW + 10 * MS), NOW + 10 * MS);
    assert_int_equal(pace_due(&p, BEGIN + 20 * MS, NOW + 10 * MS), NOW + 20 * MS);
}

/* The clock stands still while events are handed on, as fast as they are due. */
static uint64_t burst(struct pace *p, uint64_t from, uint64_t now)
{
    uint64_t n = 0;

    while (pace_due(p, from + n * MS, now) <= now)
        n++;
    return n;
}

static void a_pause_is_followed_by_no_burst(void **state)
{
    struct pace p = { .speed = 1 };
    uint64_t now = NOW, n;

    (void)pace_due(&p, BEGIN, now);
    now += 50 * MS; /* a target that was slow for a moment: all is caught up */
    n = burst(&p, BEGIN + MS, now);
    assert_int_equal(n, 50);
    now += 3600 * NS_PER_S; /* it was paused for an hour */
    n = burst(&p, BEGIN + 51 * MS, now);
    assert_true(n <= PACE_CATCH_UP_NS / MS + 1);
    /* And from then on they come at their pace. */
    assert_int_equal(pace_due(&p, BEGIN + (51 + n + 7) * MS, now), now + 8 * MS);
}

static void a_gap_is_no_longer_than_allowed(void **state)
{
    struct pace p = { .speed = 2, .gap_ns_max = 5 * NS_PER_S };

    assert_int_equal(pace_due(&p, BEGIN, NOW), NOW);
    assert_int_equal(pace_due(&p, BEGIN + 10 * NS_PER_S, NOW), NOW + 5 * NS_PER_S);
    assert_int_equal(pace_due(&p, BEGIN + 65000 * NS_PER_S, NOW),
                     NOW + 10 * NS_PER_S); /* a night */
    assert_int_equal(pace_due(&p, BEGIN + 65002 * NS_PER_S, NOW), NOW + 11 * NS_PER_S);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(events_keep_their_distance),
        cmocka_unit_test(a_late_event_is_due_at_once_and_moves_nothing),
        cmocka_unit_test(a_pause_is_followed_by_no_burst),
        cmocka_unit_test(a_gap_is_no_longer_than_allowed),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
