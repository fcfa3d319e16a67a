/*
 * test_retry.c - the pauses between attempts, and the circuit breaker, in the test's own time.
 */
#include <stdarg.h>
#include <stddef.h>
#include <setjmp.h>
#include <stdint.h>
#include <cmocka.h>

#include "base/clock.h"
#include "deliver/target/retry.h"

#define STATE(name) sluice_v1_RuleHealth_Breaker_##name
#define NOW         (1000 * NS_PER_S)
#define PAUSE_NS    (30 * NS_PER_S)

static const struct breaker_config by_count = { .failures = 3, .window = 20, .pause_ms = 30000 };

/* --- pauses ----------------------------------------------------------------------------------- */

static void the_pauses_grow_by_the_backoff(void **state)
{
    const struct retry validate = { 3, 0, 2000, 300000, 2, false, false };
    const struct retry enrich = { 2, 0, 1000, 300000, 1.5, false, false };
    const struct retry store = { 3, 0, 1000, 300000, 2, false, false };
    const struct retry even = { 9, 0, 250, 300000, 1, false, false };
    static const uint32_t ms[][3] = { { 2000, 1000, 1000 },
                                      { 4000, 1500, 2000 },
                                      { 8000, 2250, 4000 } };

    for (uint32_t failed = 1; failed <= 3; failed++) {
        assert_int_equal(retry_delay_ms(&validate, failed, 77), ms[failed - 1][0]);
        assert_int_equal(retry_delay_ms(&enrich, failed, 77), ms[failed - 1][1]);
        assert_int_equal(retry_delay_ms(&store, failed, 77), ms[failed - 1][2]);
        assert_int_equal(retry_delay_ms(&even, failed, 77), 250);
    }
}

static void no_pause_is_longer_than_the_longest(void **state)
{
    struct retry r = { .interval_ms = 2000, .delay_ms_max = 5000, .backoff = 2 };

    assert_int_equal(retry_delay_ms(&r, 2, 0), 4000);
    assert_int_equal(retry_delay_ms(&r, 3, 0), 5000);
    r.backoff = 100;
    assert_int_equal(retry_delay_ms(&r, 1000000, 0), 5000); /* beyond any double */
    r.interval_ms = 0;
    assert_int_equal(retry_delay_ms(&r, 1000000, 0), 0);
}

static void jitter_spreads_a_pause_evenly_from_nothing_to_all_of_it(void **state)
{
    const struct retry r = {
        .interval_ms = 2000, .delay_ms_max = 5000, .backoff = 2, .jitter = true
    };

    assert_int_equal(retry_delay_ms(&r, 2, 0), 0);
    assert_int_equal(retry_delay_ms(&r, 2, 1u << 30), 1000);
    assert_int_equal(retry_delay_ms(&r, 2, 1u << 31), 2000);
    assert_int_equal(retry_delay_ms(&r, 2, UINT32_MAX), 4000);
    assert_int_equal(retry_delay_ms(&r, 9, 1u << 31), 2500);
}

/* --- the breaker ------------------------------------------------------------------------------ */

/* Attempts that a closed breaker lets pass, one after the other: 'x' fails, '.' succeeds. */
static void attempts(struct breaker *b, const struct breaker_config *c, const char *results)
{
    for (; *results != '\0'; results++) {
        bool probe = true;

        assert_int_equal(breaker_ask(b, b->until_ns > NOW ? b->until_ns : NOW, &probe), 0);
        assert_false(probe);
        breaker_tell(b, c, NOW, false, *results == 'x', 0);
    }
}

static bool opens(const struct breaker_config *c, const char *results)
{
    struct breaker b = { 0 };

    attempts(&b, c, results);
    return b.state == STATE(OPEN);
}

static void assert_probe_at(struct breaker *b, uint64_t ns)
{
    bool probe = false;

    assert_int_equal(b->state, STATE(OPEN));
    assert_int_equal(breaker_ask(b, ns - 1, &probe), ns);
    assert_int_equal(breaker_ask(b, ns, &probe), 0);
    assert_true(probe);
    assert_int_equal(b->state, STATE(HALF_OPEN));
    assert_int_equal(breaker_ask(b, ns + 10 * PAUSE_NS, &probe), UINT64_MAX);
}

static void failures_in_a_row_open_it(void **state)
{
    assert_false(opens(&by_count, "xx.xx.xx"));
    assert_true(opens(&by_count, "xx.xxx"));
    assert_false(opens(&(struct breaker_config){ .window = 1 }, "xxxxxxxxxx"));
}

static void a_share_of_failures_in_a_full_window_opens_it(void **state)
{
    const struct breaker_config half = { .share = 0.5, .window = 6 };
    const struct breaker_config odd = { .share = 0.3, .window = 10 };

    assert_false(opens(&half, "xxxxx"));
    assert_true(opens(&half, "xxxxxx"));
    assert_true(opens(&half, ".x.x.x"));
    assert_false(opens(&half, "xx....x..x..x"));
    assert_true(opens(&half, "xx....x..x.x"));
    assert_true(opens(&odd, "x...x....x"));
    assert_false(opens(&odd, "x...x.....x"));
}

static void the_widest_window_counts_all_its_attempts(void **state)
{
    const struct breaker_config all = { .share = 1, .window = BREAKER_WINDOW_MAX };
    struct breaker b = { 0 };

    for (unsigned i = 0; i < 200 + BREAKER_WINDOW_MAX; i++)
        attempts(&b, &all, i < 200 ? "." : "x");
    assert_int_equal(b.state, STATE(OPEN));
}

static void one_probe_passes_after_the_pause_and_decides(void **state)
{
    struct breaker b = { 0 };

    attempts(&b, &by_count, "xxx");
    assert_probe_at(&b, NOW + PAUSE_NS);
    breaker_tell(&b, &by_count, NOW + 2 * PAUSE_NS, true, true, 0);
    assert_probe_at(&b, NOW + 3 * PAUSE_NS);
    breaker_tell(&b, &by_count, NOW + 3 * PAUSE_NS, true, false, 0);
    attempts(&b, &by_count, "xxx"); /* it counts anew */
    assert_int_equal(b.state, STATE(OPEN));
}

static void a_first_pause_doubles_until_a_probe_succeeds(void **state)
{
    const struct breaker_config c = {
        .failures = 1, .window = 20, .pause_ms = 5000, .first_pause_ms = 1000
    };
    static const uint64_t pause_s[] = { 1, 2, 4, 5, 5 };
    struct breaker b = { 0 };
    uint64_t ns = NOW;

    breaker_tell(&b, &c, ns, false, true, 0);
    for (unsigned i = 0; i < 5; i++) {
        assert_probe_at(&b, ns += pause_s[i] * NS_PER_S);
        breaker_tell(&b, &c, ns, true, i < 4, 0);
    }
    breaker_tell(&b, &c, ns, false, true, 0);
    assert_probe_at(&b, ns + NS_PER_S);
}

static void attempts_from_before_it_opened_decide_nothing(void **state)
{
    struct breaker b = { 0 };

    attempts(&b, &by_count, "xxx");
    breaker_tell(&b, &by_count, NOW + 5, false, false, 0);
    breaker_tell(&b, &by_count, NOW + 5, false, true, 0);
    assert_probe_at(&b, NOW + PAUSE_NS);
    breaker_tell(&b, &by_count, NOW + PAUSE_NS, false, false, 0);
    breaker_tell(&b, &by_count, NOW + PAUSE_NS, false, true, 0);
    assert_int_equal(b.state, STATE(HALF_OPEN));
}

static void retry_after_holds_up_all_attempts_for_a_day_at_most(void **state)
{
    struct breaker b = { 0 };
    bool probe;

    breaker_tell(&b, &by_count, NOW, false, true, 7000);
    breaker_tell(&b, &by_count, NOW, false, true, 1000);
    breaker_tell(&b, &by_count, NOW, false, false, 9000);
    assert_int_equal(b.state, STATE(CLOSED));
    assert_int_equal(breaker_ask(&b, NOW, &probe), NOW + 7 * NS_PER_S);
    attempts(&b, &by_count, "xx");
    breaker_tell(&b, &by_count, NOW, false, true, 60000); /* longer than the breaker's pause */
    assert_probe_at(&b, NOW + 60 * NS_PER_S);
    breaker_tell(&b, &by_count, NOW + 60 * NS_PER_S, true, true, UINT32_MAX);
    assert_probe_at(&b, NOW + (60 + 86400) * NS_PER_S);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_pauses_grow_by_the_backoff),
        cmocka_unit_test(no_pause_is_longer_than_the_longest),
        cmocka_unit_test(jitter_spreads_a_pause_evenly_from_nothing_to_all_of_it),
        cmocka_unit_test(failures_in_a_row_open_it),
        cmocka_unit_test(a_share_of_failures_in_a_full_window_opens_it),
        cmocka_unit_test(the_widest_window_counts_all_its_attempts),
        cmocka_unit_test(one_probe_passes_after_the_pause_and_decides),
        cmocka_unit_test(a_first_pause_doubles_until_a_probe_succeeds),
        cmocka_unit_test(attempts_from_before_it_opened_decide_nothing),
        cmocka_unit_test(retry_after_holds_up_all_attempts_for_a_day_at_most),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
