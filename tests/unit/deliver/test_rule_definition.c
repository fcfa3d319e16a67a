/*
 * test_rule_definition.c - rules as operators write them: their values, their faults, their JSON
 * for the log, and loops between them.
 */
#include <stdarg.h>
#include <stddef.h>
#include <setjmp.h>
#include <stdint.h>
#include <cmocka.h>

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "deliver/credentials.h"

#define SIMPLE    "pattern: all\ntarget: {file: out}\n"
#define RULES_MAX 4u

static void parse(struct rule_definition *ret, const char *text)
{
    struct text_fault f;

    if (rule_definition_parse(ret, text, strlen(text), &f) < 0)
        fail_msg("%s\n%u:%u: %s", text, f.line, f.column, f.sentence);
}

static void assert_retry(const struct retry *r, uint32_t attempts, uint32_t interval_ms,
                         double backoff, uint32_t delay_ms_max)
{
    assert_int_equal(r->attempts, attempts);
    assert_int_equal(r->interval_ms, interval_ms);
    assert_true(r->backoff == backoff);
    assert_int_equal(r->delay_ms_max, delay_ms_max);
}

static void only_a_flow_without_a_pause_begins_with_a_short_one(void **state)
{
#define FLOW "pattern: all\ntarget: {flow: {StartAt: A, States: {A: {Type: Succeed}}}"
    static const char *const text[] = { FLOW "}\nbreaker: {failures: 2}",
                                        FLOW "}\nbreaker: {pause: 9s}",
                                        FLOW ", breaker: {pause: 9s}}", SIMPLE };
    struct rule_definition d;

    for (unsigned i = 0; i < sizeof text / sizeof *text; i++) {
        parse(&d, text[i]);
        assert_int_equal(d.target[ROLE_TARGET].breaker.first_pause_ms, i == 0 ? 1000 : 0);
        rule_definition_fini(&d);
    }
}

static void a_target_waits_out_outages_unless_its_attempts_are_stated(void **state)
{
    struct rule_definition d;

    parse(&d, SIMPLE "retry: {jitter: true}\non_success: {file: a, retry: {attempts: 3}}");
    assert_true(d.target[ROLE_TARGET].retry.waits_out_outages);
    assert_false(d.target[ROLE_ON_SUCCESS].retry.waits_out_outages);
    rule_definition_fini(&d);
    parse(&d, SIMPLE "retry: {attempts: 3}\non_success: {file: a, retry: {jitter: true}}");
    assert_false(d.target[ROLE_ON_SUCCESS].retry.waits_out_outages);
    rule_definition_fini(&d);
}

#define HOOK(path, more) "pattern: all\ntarget: {webhook: 'https://a.example" path "', " more "}"
#define PASS(parameters)                                                                           \
    "pattern: all\ntarget: {flow: {StartAt: A, States: {A: {Type: Pass, End: true, "               \
    "Parameters: " parameters "}}}}"

static int credentials_of(const char *text, const char *stored_text)
{
    struct rule_definition d, stored;
    char error[TARGET_ERROR_BYTES];
    int e;

    parse(&d, text);
    parse(&stored, stored_text);
    e = credentials_find(&d, &stored, error);
    assert_null(strcasestr(error, "madeup"));
    rule_definition_fini(&d);
    rule_definition_fini(&stored);
    return e;
}

static void a_credential_is_refused_unless_the_stored_rule_has_it(void **state)
{
    static const char *const text[] = {
        HOOK("/?a=b&token=madeup", ""),
        HOOK("?api_key=madeup", ""),
        HOOK("/?code=madeup0123456789abc", ""),
        HOOK("/hooks/MadeUp0123456789abcdefgh", ""),
        HOOK("/write?u=admin&p=Zx8Kq2Lm9Pw4Rt7Y", ""),
        HOOK("/", "headers: {X-API-Key: madeup}"),
        HOOK("/", "headers: {X-Who: Bearer madeup}"),
        HOOK("/", "body: '{\"s\": {{symbol}}, \"password\" : \"madeup\"}'"),
        HOOK("/",
             "content_type: application/x-www-form-urlencoded, body: 's={{symbol}}&secret=madeup'"),
        SIMPLE "on_failure: {webhook: 'https://hooks.slack.com/services/madeup'}",
        SIMPLE "on_success: {log: a, attributes: {access_token: madeup}}",
        PASS("{apiKey: madeup}"),
        "pattern: all\ntarget: {flow: {StartAt: A, States: {A: {Type: Task, Resource: "
        "'arn:aws:states:::sns:publish', End: true}}}, "
        "tasks: {'arn:aws:states:::sns:publish': {webhook: 'https://a.example/?token=madeup'}}}",
    };

    for (size_t i = 0; i < sizeof text / sizeof *text; i++) {
        if (credentials_of(text[i], SIMPLE) != -EINVAL || credentials_of(text[i], text[i]) != 0)
            fail_msg("%s", text[i]);
    }
    assert_int_equal(credentials_of(HOOK("/?token=new", ""), text[0]), -EINVAL);
}

static void ordinary_names_and_named_secrets_are_no_credentials(void **state)
{
    static const char *const text[] = {
        HOOK("/v2/market-events-of-the-desk-2026/?token=BTC&key=symbol&code=200&author=me", ""),
        HOOK("/orders/3f2b8c1e-7a44-4d0e-9c55-0b1d2e3f4a5b?tokens=5&token=", ""),
        HOOK("/", "headers: {X-Partition-Key: desk-7, X-Token: '{{symbol}}'}"),
        HOOK("/", "token: billing, secret: signing, secret_headers: {X-Api-Key: billing}"),
        HOOK("/",
             "body: '{\"token\": \"{{secret}}\", \"text\": \"password\"}', secret_body: pager"),
        "pattern: all\ntarget: {webhook: 'https://hooks.slack.com/services/', secret_path: slack}",
        "pattern: {extra: {token: [wrapped]}}\ntarget: {file: out}",
        PASS("{token.$: $.symbol}"),
        HOOK("/v2/MarketDataIngestionService2024/PutTrades?p=2", ""),
    };

    for (size_t i = 0; i < sizeof text / sizeof *text; i++) {
        if (credentials_of(text[i], SIMPLE) != 0)
            fail_msg("%s", text[i]);
    }
}

static void a_simple_rule_has_the_defaults(void **state)
{
    struct rule_definition d;
    const struct rule_target *t = &d.target[ROLE_TARGET];

    parse(&d, SIMPLE);
    assert_true(d.name == NULL && d.pattern == NULL && !d.is_alarm && d.dead_letters);
    assert_true(d.enabled == RULE_AS_IT_IS && d.concurrency == 1 && d.rate == 0 && d.trace == 1000);
    assert_true(t->is_there && !d.target[ROLE_ON_SUCCESS].is_there && !rule_makes_events(&d));
    assert_retry(&t->retry, 3, 2000, 2, 300000);
    assert_true(t->retry.timeout_ms == 10000 && !t->retry.jitter);
    assert_true(t->breaker.failures == 5 && t->breaker.share == 0 && t->breaker.pause_ms == 30000);
    rule_definition_fini(&d);
    parse(&d, "{alarm: errors > 1 in 1m, tell_no_data: true, target: {file: out}}");
    assert_true(d.is_alarm && d.alarm.tells_no_data && d.trace == 1);
    rule_definition_fini(&d);
}

static void booleans_may_have_capitals_and_a_symbol_stays_text(void **state)
{
    struct rule_definition d;

    parse(&d, "enabled: False\ndead_letters: FALSE\nretry: {jitter: True}\ntarget: {file: out}\n"
              "pattern: {symbol: [TRUE], isSnapshot: [False], venue: [{exists: True}]}\n");
    assert_true(d.enabled == RULE_DISABLED && !d.dead_letters &&
                d.target[ROLE_TARGET].retry.jitter);
    /* Nodes of earlier releases read this text, too. */
    char *json = rule_definition_json(&d, true);

    assert_non_null(strstr(json, "\"dead_letters\": false, \"retry\": {\"jitter\": true}"));
    assert_non_null(
        strstr(json, "[\"TRUE\"], \"isSnapshot\": [false], \"venue\": [{\"exists\": true}]"));
    free(json);
    rule_definition_fini(&d);
}

static void a_target_has_the_patience_of_its_rule_unless_it_names_its_own(void **state)
{
    struct rule_definition d;

    parse(&d, "name: enrich\nenabled: false\npattern: {type: [trade]}\n"
              "target: {webhook: \"http://localhost/a\"}\n"
              "on_failure: {log: lost, retry: {interval: 1h}, breaker: {window: 64}}\n"
              "retry: {attempts: 2, interval: 1s, backoff: 1.5, jitter: true}\n"
              "breaker: {failures: 0, failure_rate: 0.25}\n"
              "concurrency: 64\nrate: 50\ntrace: failures\ndead_letters: false\n");
    assert_string_equal(d.name, "enrich");
    assert_true(d.enabled == RULE_DISABLED && d.pattern != NULL && rule_makes_events(&d));
    assert_true(d.concurrency == 64 && d.rate == 50 && d.trace == 0 && !d.dead_letters);
    assert_retry(&d.target[ROLE_TARGET].retry, 2, 1000, 1.5, 300000);
    assert_retry(&d.target[ROLE_ON_FAILURE].retry, 2, 3600000, 1.5, 3600000);
    assert_true(d.target[ROLE_ON_FAILURE].retry.jitter);
    assert_int_equal(d.target[ROLE_TARGET].breaker.window, 20);
    assert_int_equal(d.target[ROLE_ON_FAILURE].breaker.window, 64);
    assert_true(d.target[ROLE_ON_FAILURE].breaker.share == 0.25);
    rule_definition_fini(&d);
}

static void a_fault_has_its_place_and_its_reason(void **state)
{
    static const char *const cases[][3] = {
        { "", "1:1", "the rule is empty" },
        { "- a", "1:1", "a rule must be a group of keys" },
        { SIMPLE "rate: [1", "4:1", "" },
        { SIMPLE "pattern: all", "3:1", "pattern" },
        { SIMPLE "retries: 3", "3:1", "a rule has no key \"retries\"; its keys are name," },
        { "pattern: all", "1:1", "a rule needs a target" },
        { "target: {file: out}", "1:1", "a rule needs a pattern or an alarm" },
        { SIMPLE "alarm: errors > 1 in 1m", "3:8", "not both" },
        { "target: {file: out}\nalarm: errors > 1", "2:8", "an alarm needs a period" },
        { SIMPLE "tell_no_data: true", "3:15", "is for alarms" },
        { SIMPLE "name: -a", "3:7", "a name has 1 to 48 letters" },
        { SIMPLE "name:", "3:1", "name must be a text, not nothing" },
        { SIMPLE "description: [a]", "3:14", "must be a text" },
        { SIMPLE "enabled: 2", "3:10", "enabled must be one of false, true" },
        { SIMPLE "concurrency: 65", "3:14", "a whole number from 1 to 64" },
        { SIMPLE "concurrency: 2", "2:9", "the rule's concurrency must be 1" },
        { SIMPLE "rate: 1.5", "3:7", "rate must be a whole number" },
        { SIMPLE "rate: -1", "3:7", "rate must be a whole number" },
        { SIMPLE "trace: some", "3:8", "trace is all, failures, or a number" },
        { SIMPLE "retry: 3", "3:8", "retry must be a group of keys" },
        { SIMPLE "breaker: 3", "3:10", "breaker must be a group of keys" },
        { SIMPLE "breaker: [pause]", "3:10", "breaker must be a group of keys" },
        { SIMPLE "retry:\n  attempts: 0", "4:13", "from 1 to 1000000" },
        { SIMPLE "retry: {interval: 2}", "3:19", "a time with a unit" },
        { SIMPLE "retry: {timeout: 2h}", "3:18", "from 0.01s to 3600s" },
        { SIMPLE "retry: {backoff: 0.5}", "3:18", "a number from 1 to 100" },
        { SIMPLE "retry: {delay_max: 1s}", "3:8", "shorter than the interval" },
        { SIMPLE "breaker: {window: 65}", "3:19", "from 1 to 64" },
        { SIMPLE "breaker: {failure_rate: 50}", "3:25", "a number from 0 to 1" },
        { SIMPLE "on_success: {mail: 'smtps://h', from: a@b.c, to: [a@b.c]}", "3:13",
          "a mail for each" },
        { SIMPLE "on_failure: {file: b, retry: {tries: 1}}", "3:31", "no key \"tries\"" },
        { "target: {file: out}\npattern: every", "2:10", "" },
        { "target: {file: out}\npattern:\n  source: [\"\u00e9\u00e9\u00e9\u00e9\u00e9\u00e9\"]\n  "
          "smybol: [A]",
          "4:3", "smybol" },
        { "target: {file: out}\npattern:\n  symbol:\n    - A\n    - prefx: B", "5:7", "prefx" },
    };

    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        struct rule_definition d;
        struct text_fault f;
        const int e = rule_definition_parse(&d, cases[i][0], strlen(cases[i][0]), &f);
        char place[24];

        rule_definition_fini(&d);
        snprintf(place, sizeof place, "%u:%u", f.line, f.column);
        if (e != -EINVAL || strcmp(place, cases[i][1]) != 0 || !strstr(f.sentence, cases[i][2]))
            fail_msg("%s\n%d, %s: %s", cases[i][0], e, place, f.sentence);
    }
}

static void assert_json(const char *text, bool for_log, const char *wanted)
{
    for (unsigned i = 0; i < 2; i++) {
        struct rule_definition d;
        char *json;

        parse(&d, i == 0 ? text : wanted);
        json = rule_definition_json(&d, for_log);
        assert_string_equal(json, wanted);
        free(json);
        rule_definition_fini(&d);
    }
}

static void the_json_of_a_rule_is_read_as_the_same_rule(void **state)
{
    /* Switches get the spelling of earlier releases. Data with the same name stays as it is. */
    assert_json(
        "pattern: {extra: {jitter: [on]}}\ntarget: {file: out}\nretry: {jitter: on}\n"
        "dead_letters: 0",
        true,
        "{\"pattern\": {\"extra\": {\"jitter\": [\"on\"]}}, \"target\": {\"file\": \"out\"}, "
        "\"retry\": {\"jitter\": true}, \"dead_letters\": false}");
    assert_json("name: a\n" SIMPLE "enabled: true", true,
                "{\"pattern\": \"all\", \"target\": {\"file\": \"out\"}}");
    assert_json("name: a\n" SIMPLE "enabled: true", false,
                "{\"name\": \"a\", \"pattern\": \"all\", \"target\": {\"file\": \"out\"}, "
                "\"enabled\": true}");
    assert_json("pattern:\n  symbol: [007, '7', 'true', a b]\n"
                "  price: [187.50, -1e3, 12345678901234567.8]\ntarget: {file: out}",
                true,
                "{\"pattern\": {\"symbol\": [\"007\", \"7\", \"true\", \"a b\"], "
                "\"price\": [187.50, -1e3, 12345678901234567.8]}, "
                "\"target\": {\"file\": \"out\"}}");
    assert_json("pattern: {symbol: [\"\\\"\\\\\\t\\n \\u00e9 \\L \\P #: \"]}\ntarget: {file: out}",
                true,
                "{\"pattern\": {\"symbol\": [\"\\\"\\\\\\t\\n \u00e9 \\u2028 \\u2029 #: \"]}, "
                "\"target\": {\"file\": \"out\"}}");
}

/* YAML takes these characters only as escapes. */
static void characters_that_are_no_text_stay_escapes_in_the_json(void **state)
{
    assert_json("pattern: {symbol: [\"\\uFFFE \\uFFFF \\uFFFD\"]}\ntarget: {file: out}", true,
                "{\"pattern\": {\"symbol\": [\"\\ufffe \\uffff \ufffd\"]}, "
                "\"target\": {\"file\": \"out\"}}");
}

static void a_key_that_its_json_could_not_have_is_refused(void **state)
{
    struct rule_definition d;
    struct text_fault f;
    char text[1200];

    snprintf(text, sizeof text,
             "target: {file: out}\npattern:\n  attributes:\n    ? k%01100d\n    : [x]", 0);
    assert_int_equal(rule_definition_parse(&d, text, strlen(text), &f), -EINVAL);
    assert_true(f.line == 4 && f.column == 7);
    assert_string_equal(f.sentence, "a key has 256 bytes at most");
    rule_definition_fini(&d);
}

/* --- loops ------------------------------------------------------------------------------------ */

#define STEP(name, from, to) "{name: " name ", pattern: {type: [" from "]}, target: {log: " to "}}"

/* Returns the sentence about a loop through the first rule, from the rule's name on; or "". */
static const char *loop_of(const char *const text[RULES_MAX])
{
    static char sentence[512];
    struct rule_definition d[RULES_MAX];
    const struct rule_definition *all[RULES_MAX] = { NULL };
    size_t n = 0;
    int e;

    for (; n < RULES_MAX && text[n] != NULL; n++) {
        parse(&d[n], text[n]);
        all[n] = &d[n];
    }
    e = rule_loop_find(all, n, 0, sentence, sizeof sentence);
    while (n > 0)
        rule_definition_fini(&d[--n]);
    assert_true(e == 0 || e == -ELOOP);
    return e == 0 ? "" : strstr(sentence, ": ") + 2;
}

#define LOOP_OF(...) loop_of((const char *const[RULES_MAX]){ __VA_ARGS__ })

static void a_rule_that_takes_its_own_events_is_a_loop(void **state)
{
    static const char *const loops[] = {
        STEP("a", "trade, x", "x"),
        "{name: a, pattern: all, target: {log: x}}",
        "{name: a, pattern: {symbol: [A]}, target: {file: f}, on_success: {log: x}}",
        ("{name: a, pattern: {type: [{anything-but: trade}]}, target: {file: f}, on_failure: {log: "
         "x}}"),
        "{name: a, pattern: {$or: [{type: [trade]}, {source: [s]}]}, target: {log: x}}",
    };

    for (size_t i = 0; i < sizeof loops / sizeof *loops; i++)
        assert_string_equal(LOOP_OF(loops[i]), "a makes events of type x, which match a");
    assert_string_equal(LOOP_OF(STEP("a", "{anything-but: x}", "x")), "");
    assert_string_equal(LOOP_OF("{name: a, alarm: events > 0 in 1s, target: {log: x}}"), "");
}

static void the_shortest_loop_through_other_rules_is_named(void **state)
{
    assert_string_equal(LOOP_OF(STEP("a", "z", "x"), STEP("b", "x", "y"), STEP("c", "y", "z")),
                        "a makes events of type x, which match b, which makes events of type y, "
                        "which match c, which makes events of type z, which match a");
    assert_string_equal(
        LOOP_OF(STEP("a", "z", "x"), STEP("b", "x", "y"), STEP("c", "y", "z"), STEP("d", "x", "z")),
        "a makes events of type x, which match d, which makes events of type z, "
        "which match a");
}

static void steps_in_a_row_and_side_by_side_are_no_loop(void **state)
{
    assert_string_equal(LOOP_OF(STEP("a", "trade", "x"), STEP("b", "x", "y"), STEP("c", "x", "y"),
                                STEP("d", "y", "z")),
                        "");
    assert_string_equal(LOOP_OF(STEP("a", "y", "z"), STEP("b", "x", "y"), STEP("c", "y", "x")), "");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_simple_rule_has_the_defaults),
        cmocka_unit_test(a_target_waits_out_outages_unless_its_attempts_are_stated),
        cmocka_unit_test(a_credential_is_refused_unless_the_stored_rule_has_it),
        cmocka_unit_test(ordinary_names_and_named_secrets_are_no_credentials),
        cmocka_unit_test(only_a_flow_without_a_pause_begins_with_a_short_one),
        cmocka_unit_test(booleans_may_have_capitals_and_a_symbol_stays_text),
        cmocka_unit_test(a_target_has_the_patience_of_its_rule_unless_it_names_its_own),
        cmocka_unit_test(a_fault_has_its_place_and_its_reason),
        cmocka_unit_test(the_json_of_a_rule_is_read_as_the_same_rule),
        cmocka_unit_test(characters_that_are_no_text_stay_escapes_in_the_json),
        cmocka_unit_test(a_key_that_its_json_could_not_have_is_refused),
        cmocka_unit_test(a_rule_that_takes_its_own_events_is_a_loop),
        cmocka_unit_test(the_shortest_loop_through_other_rules_is_named),
        cmocka_unit_test(steps_in_a_row_and_side_by_side_are_no_loop),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
