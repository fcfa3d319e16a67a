/*
 * test_job.c - the runner of background jobs: with a made-up clock, and then with real threads.
 */
#include <stdarg.h>
#include <stddef.h>
#include <setjmp.h>
#include <stdint.h>
#include <cmocka.h>
#include <string.h>

#include "base/job/job.h"
#include "base/job/pause.h"

#define S         NS_PER_S
#define STEPS_MAX 16u
#define ROUNDS    5000u

/* --- a script of steps, taken on the test's own thread ---------------------------------------- */

struct line {
    int result;
    uint64_t takes_s, due_s; /* the latter counts from the step's end; 0: it asks for nothing */
    unsigned tells;
    bool wakes, fails_in_part;
};

static struct {
    const struct line *line;
    unsigned lines, steps;
    uint64_t now_ns, at_s[STEPS_MAX];
    struct job_status before[STEPS_MAX], during[STEPS_MAX];
    void (*run)(struct job *j);
} script;

static uint64_t made_up_ns(const struct job *j) { return script.now_ns; }
static void ignore_join(struct job *j) {}
static void ignore_ring(const _Atomic uint32_t *bell, uint32_t bits) {}

static int keep_run(struct job *j, void (*run)(struct job *j))
{
    script.run = run;
    return 0;
}

/* Nobody else can ring, so a wait without an end is the script's end. */
static void leap(struct job *j, const _Atomic uint32_t *bell, uint32_t seen, uint32_t bits,
                 uint64_t until_ns)
{
    if (until_ns == THREAD_FOREVER) {
        j->thread.stop = true;
        return;
    }
    script.now_ns = until_ns;
    job_status(j, &script.before[script.steps]);
}

static int scripted_step(void *arg, struct job *j)
{
    const struct line *l = &script.line[script.steps];

    assert_true(script.steps < script.lines);
    script.at_s[script.steps] = script.now_ns / S - 1;
    script.now_ns += l->takes_s * S;
    job_status(j, &script.during[script.steps++]);
    if (l->due_s > 0)
        job_due(j, script.now_ns + l->due_s * S);
    if (l->wakes)
        job_wake(j);
    if (l->fails_in_part)
        job_fail_in_part(j, "one part");
    jobs_tell(l->tells);
    return l->result < 0 && l->result != -ENOSPC ? job_fail(j, l->result, "its reason") : l->result;
}

static struct job_status play(const struct line *line, unsigned lines, const uint64_t *at_s)
{
    static const struct job_driver driver = { made_up_ns,  made_up_ns, NULL,       keep_run,
                                              ignore_join, leap,       ignore_ring };
    static const struct job_kind kind = { "test",
                                          "test_failed",
                                          "it cannot",
                                          .events = JOB_ON_LOG,
                                          .pace_ns = 5 * S,
                                          .retry_ns_min = 2 * S,
                                          .retry_ns_max = 8 * S,
                                          .patience_ns = 10 * S,
                                          .step = scripted_step };
    struct job j = { 0 };
    struct job_status last;

    memset(&script, 0, sizeof script);
    script.line = line;
    script.lines = lines;
    script.now_ns = S;
    jobs_drive(&driver);
    assert_int_equal(job_start(&j, &kind, NULL), 0);
    script.run(&j);
    job_status(&j, &last);
    job_stop(&j);
    assert_int_equal(script.steps, lines);
    for (unsigned i = 0; i < lines; i++)
        assert_int_equal(script.at_s[i], at_s[i]);
    return last;
}

#define PLAY(lines, ...)                                                                           \
    play(lines, sizeof lines / sizeof *lines, (const uint64_t[]){ __VA_ARGS__ })

static void a_job_wakes_only_for_its_events_and_deadlines(void **state)
{
    static const struct line lines[] = {
        { .result = 1 },
        { .result = 0, .due_s = 7 },
        { .result = 0, .tells = JOB_ON_LOG },
        { .result = 0, .wakes = true },
        { .result = 0, .due_s = 1, .tells = JOB_ON_LOG },
        { .result = 0, .tells = JOB_ON_SETTINGS },
    };

    assert_int_equal(PLAY(lines, 0, 0, 7, 12, 12, 13).steps, 6);
}

static void a_failure_is_repeated_with_backoff_and_is_a_problem_until_it_ends(void **state)
{
    static const struct line lines[] = {
        { .result = -EIO, .due_s = 1 },
        { .result = -EIO },
        { .result = -ENOSPC, .tells = JOB_ON_LOG },
        { .result = -EAGAIN },
        { .result = 0, .due_s = 1 },
        { .result = -EIO },
        { .result = 0 },
    };
    const struct job_status last = PLAY(lines, 0, 2, 6, 14, 22, 23, 25);

    assert_int_equal(script.before[1].state, JOB_WAITS);
    assert_int_equal(script.before[2].state, JOB_FAILS);
    assert_string_equal(script.before[2].text, "it cannot: its reason");
    assert_int_equal(script.before[4].state, JOB_FAILS);
    assert_string_equal(script.before[4].text, "it cannot: No space left on device");
    assert_int_equal(script.before[4].for_ns, 22 * S);
    assert_int_equal(script.before[5].state, JOB_RESTS);
    assert_string_equal(script.before[5].text, "");
    assert_int_equal(last.failures, 4);
}

static void a_job_that_fails_between_steps_with_more_to_do_becomes_a_problem(void **state)
{
    struct line lines[14] = { 0 };
    struct job_status last;

    for (unsigned i = 0; i < 13; i++)
        lines[i].result = i % 2 == 0 ? -EIO : 1;
    last = PLAY(lines, 0, 2, 2, 4, 4, 6, 6, 8, 8, 10, 10, 12, 12, 14);
    assert_int_equal(script.before[7].state, JOB_WAITS);
    assert_int_equal(script.before[11].state, JOB_FAILS);
    assert_int_equal(script.during[12].state, JOB_FAILS);
    assert_string_equal(script.during[12].text, "it cannot: its reason");
    assert_int_equal(last.state, JOB_RESTS);
}

static void a_long_wait_and_a_long_step_are_stalls(void **state)
{
    static const struct line lines[] = {
        { .result = -EAGAIN }, { .result = -EAGAIN },          { .result = -EAGAIN },
        { .result = 1 },       { .result = 1, .takes_s = 10 }, { .result = 0, .takes_s = 11 },
    };
    const struct job_status last = PLAY(lines, 0, 2, 6, 14, 14, 24);

    assert_int_equal(script.before[2].state, JOB_WAITS);
    assert_int_equal(script.before[3].state, JOB_STALLS);
    assert_string_equal(script.before[3].text, "its reason");
    assert_int_equal(script.during[4].state, JOB_WORKS);
    assert_int_equal(script.during[5].state, JOB_STALLS);
    assert_int_equal(last.state, JOB_RESTS);
    assert_int_equal(last.failures, 0);
}

static void a_job_that_fails_in_part_goes_on(void **state)
{
    static const struct line lines[] = { { .result = 1, .fails_in_part = true },
                                         { .result = 0, .due_s = 1, .fails_in_part = true },
                                         { .result = 0 } };
    const struct job_status last = PLAY(lines, 0, 0, 1);

    assert_int_equal(script.during[1].state, JOB_FAILS);
    assert_string_equal(script.before[2].text, "it cannot: one part");
    assert_int_equal(last.state, JOB_RESTS);
}

/* --- real threads ----------------------------------------------------------------------------- */

static _Atomic unsigned written, seen_by[2];

static int copying_step(void *arg, struct job *j)
{
    *(_Atomic unsigned *)arg = written;
    return 0;
}

static void count_job(void *arg, const struct job_status *s) { ++*(unsigned *)arg; }

/* A lost wake-up makes it hang. */
static void no_event_is_missed(void **state)
{
    static const struct job_kind kind = { "test",
                                          "test_failed",
                                          .events = JOB_ON_LOG,
                                          .retry_ns_min = S,
                                          .retry_ns_max = S,
                                          .step = copying_step };
    struct job j[2] = { 0 };
    unsigned jobs = 0;

    for (unsigned i = 0; i < 2; i++)
        assert_int_equal(job_start(&j[i], &kind, &seen_by[i]), 0);
    while (written < ROUNDS) {
        if (++written % 2 == 0) {
            jobs_tell(JOB_ON_LOG);
        } else {
            job_wake(&j[0]);
            job_wake(&j[1]);
        }
        while (seen_by[0] != written || seen_by[1] != written)
            clock_nanosleep(CLOCK_MONOTONIC, 0, &(struct timespec){ .tv_nsec = 1 }, NULL);
    }
    job_stop(&j[0]);
    jobs_each(count_job, &jobs);
    assert_int_equal(jobs, 1);
    job_stop(&j[1]);
    job_stop(&j[1]);
}

/* The first step has no work. Each later one meets a pause in its middle. */
static int pausing_step(void *arg, struct job *j)
{
    if (j->has_caught_up) {
        jobs_pause_until(THREAD_FOREVER);
        job_pause_point();
    }
    return 0;
}

static void await_state(struct job *j, enum job_state state, uint64_t steps)
{
    struct job_status s;

    for (job_status(j, &s); s.state != state || s.steps != steps; job_status(j, &s))
        sched_yield();
}

static void a_step_pauses_in_its_middle_until_the_end_of_the_pause_or_a_stop(void **state)
{
    static const struct job_kind kind = { "test",
                                          "test_failed",
                                          .events = JOB_ON_LOG,
                                          .retry_ns_min = S,
                                          .retry_ns_max = S,
                                          .step = pausing_step,
                                          .pauses = true };
    struct job j = { 0 };

    assert_int_equal(job_start(&j, &kind, NULL), 0);
    await_state(&j, JOB_RESTS, 1);
    jobs_give(100);
    job_wake(&j);
    await_state(&j, JOB_PAUSES, 1);
    job_pause_point(); /* other threads pass */
    jobs_give(20);
    assert_int_equal(jobs_backlog_bytes(), 120);
    jobs_pause_until(0);
    await_state(&j, JOB_RESTS, 2);
    assert_int_equal(jobs_backlog_bytes(), 20);
    job_wake(&j);
    await_state(&j, JOB_PAUSES, 2);
    job_stop(&j);
    jobs_pause_until(0);
}

static _Atomic int paced_result;

static int paced_step(void *arg, struct job *j) { return paced_result; }

static void only_a_job_that_can_work_slows_producers(void **state)
{
    static const struct job_kind kind = { "test",
                                          "test_failed",
                                          .events = JOB_ON_LOG,
                                          .retry_ns_min = 3600 * S,
                                          .retry_ns_max = 3600 * S,
                                          .step = paced_step,
                                          .paces = true };
    static const struct {
        int result;
        enum job_state state;
        uint64_t bytes;
    } steps[] = { { -EAGAIN, JOB_WAITS, 0 },
                  { 0, JOB_RESTS, 100 },
                  { -EIO, JOB_WAITS, 0 },
                  { -EIO, JOB_FAILS, 0 },
                  { 0, JOB_RESTS, 100 } };
    struct job j = { 0 };

    for (unsigned i = 0; i < sizeof steps / sizeof *steps; i++) {
        paced_result = steps[i].result;
        if (i == 0)
            assert_int_equal(job_start(&j, &kind, NULL), 0);
        else
            job_wake(&j);
        await_state(&j, steps[i].state, i + 1);
        jobs_give(100);
        assert_int_equal(jobs_pacing_bytes(), steps[i].bytes);
    }
    job_stop(&j);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_step_pauses_in_its_middle_until_the_end_of_the_pause_or_a_stop),
        cmocka_unit_test(only_a_job_that_can_work_slows_producers),
        cmocka_unit_test(no_event_is_missed), /* the later ones replace the driver */
        cmocka_unit_test(a_job_wakes_only_for_its_events_and_deadlines),
        cmocka_unit_test(a_failure_is_repeated_with_backoff_and_is_a_problem_until_it_ends),
        cmocka_unit_test(a_job_that_fails_between_steps_with_more_to_do_becomes_a_problem),
        cmocka_unit_test(a_long_wait_and_a_long_step_are_stalls),
        cmocka_unit_test(a_job_that_fails_in_part_goes_on),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
