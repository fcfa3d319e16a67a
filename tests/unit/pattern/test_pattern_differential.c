/*
 * test_pattern_differential.c - patterns against a second evaluator, which is slow and simple
 * (tests/e2e/rigs/pattern_model.py), on pairs of a pattern and an event that it makes up. Each
 * event is matched as a JSON text, and as the `detail` of a stored event.
 *
 *   SLUICE_PATTERN_PAIRS  how many (8000; with SLUICE_MODE=full 500000, which are others in the
 *                         build with sanitizers than without, so that both make a million)
 *   SLUICE_PATTERN_SEED   (1, and 2 without sanitizers)
 *
 * Runs in the source tree's root.
 */
#include <stdarg.h>
#include <stddef.h>
#include <setjmp.h>
#include <stdint.h>
#include <cmocka.h>

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "pattern/pattern.h"

#ifdef __SANITIZE_ADDRESS__
#define SEED "1"
#else
#define SEED "2"
#endif

static const char *given(const char *name, const char *otherwise)
{
    const char *value = getenv(name);

    return value != NULL ? value : otherwise;
}

static char answer_of(const char *pattern, const char *event)
{
    struct text_fault fault;
    struct pattern *p;
    int rc = pattern_compile(&p, pattern, strlen(pattern), PATTERN_OF_ANY, &fault);

    if (rc < 0) {
        assert_int_equal(rc, -EINVAL);
        return '2';
    }
    rc = pattern_match_json(p, event, strlen(event), &fault);
    if (rc < 0)
        fail_msg("%s: %s", event, fault.sentence);
    pattern_free(p);
    return (char)('0' + rc);
}

/* The model has no member that the envelope adds to its detail. */
static char stored_answer_of(const char *pattern, const char *event)
{
    static uint8_t stored[65536];
    static struct event_view view;
    const struct event_extra x = { .json = { event, event + strlen(event) }, .is_whole = true };
    const uint8_t *end = event_extra_put(stored, stored + sizeof stored, &x);
    struct text_fault fault;
    struct pattern *p;
    char *wrapped;
    int rc = asprintf(&wrapped, "{\"detail\":%s}", pattern);

    assert_int_equal(pattern_compile(&p, wrapped, (size_t)rc, PATTERN_OF_EVENTS, &fault), 0);
    assert_int_equal(event_view_init(&view, stored, (size_t)(end - stored), NULL, 0, NULL), 0);
    rc = pattern_match_event(p, &view);
    pattern_free(p);
    free(wrapped);
    return (char)('0' + rc);
}

static void both_evaluators_agree(void **state)
{
    const char *mode = given("SLUICE_MODE", "quick");
    const char *pairs = given("SLUICE_PATTERN_PAIRS", strcmp(mode, "full") ? "8000" : "500000");
    const char *seed = given("SLUICE_PATTERN_SEED", SEED);
    unsigned long answers[3] = { 0 }, wanted = strtoul(pairs, NULL, 10);
    char command[256], *line = NULL;
    size_t room = 0;
    FILE *model;

    snprintf(command, sizeof command, "exec /usr/bin/python3 tests/e2e/rigs/pattern_model.py %s %s",
             seed, pairs);
    model = popen(command, "r");
    assert_non_null(model);
    while (getline(&line, &room, model) > 0) {
        char *at = line, *pattern = strsep(&at, "\t"), *event = strsep(&at, "\t"), answer;

        assert_non_null(at);
        answer = answer_of(pattern, event);
        if (answer == *at && answer != '2')
            answer = stored_answer_of(pattern, event);
        if (answer != *at)
            fail_msg("seed %s: %s of %s is %c here, and %c by the model", seed, pattern, event,
                     answer, *at);
        answers[answer - '0']++;
    }
    assert_int_equal(pclose(model), 0);
    free(line);
    print_message("%lu match, %lu do not, %lu patterns are refused\n", answers[1], answers[0],
                  answers[2]);
    assert_int_equal(answers[0] + answers[1] + answers[2], wanted);
    assert_true(answers[1] > wanted / 10 && answers[0] > wanted / 10);
}

int main(void)
{
    const struct CMUnitTest tests[] = { cmocka_unit_test(both_evaluators_agree) };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
