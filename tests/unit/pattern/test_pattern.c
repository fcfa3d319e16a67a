/*
 * test_pattern.c - each operator of event patterns, on values that it takes and does not take, and
 * each mistake in a pattern with its place and words.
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

#include "base/json/json_tree.h"
#include "pattern/pattern.h"

static struct text_fault fault;

static int match(const char *pattern, const char *event)
{
    struct pattern *p;
    int rc = pattern_compile(&p, pattern, strlen(pattern), PATTERN_OF_ANY, &fault);

    if (rc < 0)
        fail_msg("%s:%u:%u: %s", pattern, fault.line, fault.column, fault.sentence);
    rc = pattern_match_json(p, event, strlen(event), &fault);
    pattern_free(p);
    return rc;
}

/* A condition on the field v, a JSON value that it takes, and one that it does not take. */
struct taken {
    const char *condition, *yes, *no;
};

static void taken_check(const struct taken *t, size_t n)
{
    for (size_t i = 0; i < n; i++) {
        char pattern[512], event[512];

        snprintf(pattern, sizeof pattern, "{\"v\": [%s]}", t[i].condition);
        snprintf(event, sizeof event, "{\"v\": %s}", t[i].yes);
        if (match(pattern, event) != 1)
            fail_msg("%s does not take %s", t[i].condition, t[i].yes);
        snprintf(event, sizeof event, "{\"v\": %s}", t[i].no);
        if (match(pattern, event) != 0)
            fail_msg("%s takes %s", t[i].condition, t[i].no);
    }
}

#define CHECK(...)                                                                                 \
    do {                                                                                           \
        static const struct taken list[] = { __VA_ARGS__ };                                        \
        taken_check(list, sizeof list / sizeof *list);                                             \
    } while (0)

static void values_are_compared_with_their_kind(void **state)
{
    CHECK({ "\"a\"", "\"a\"", "\"A\"" }, { "\"\"", "\"\"", "null" }, { "null", "null", "\"null\"" },
          { "true", "true", "false" }, { "false", "false", "\"false\"" }, { "12", "12", "\"12\"" },
          { "\"a\", \"b\"", "\"b\"", "\"c\"" }, { "\"a\\u00e4\"", "\"\\u0061ä\"", "\"ä\"" },
          { "\"\\ud83d\\ude80\"", "\"🚀\"", "\"\\ud83d\\ude81\"" },
          { "\"\\u0000\"", "\"\\u0000\"", "\"\"" }, { "{\"exactly\": \"a\"}", "\"a\"", "\"b\"" });
}

static void numbers_are_exact_however_long(void **state)
{
    CHECK({ "1", "1.0", "1.0000000000000000000000001" },
          { "0.1", "1e-1", "0.1000000000000000055511" },
          { "100", "1E+2", "99.99999999999999999999" }, { "-0", "0.0e5", "-1" },
          { "9007199254740993", "9007199254740993", "9007199254740992" },
          { "-12.5", "-1250e-2", "12.5" },
          { "12345678901234567890123", "1234567890123456789.0123e4", "12345678901234567890124" },
          { "1e999999999", "10e999999998", "1e999999998" },
          { "{\"numeric\": [\"=\", 301.8]}", "3.018e2", "301.79999999999998" },
          { "{\"numeric\": [\">\", 0]}", "1e-400", "0" },
          { "{\"numeric\": [\">=\", 0]}", "-0", "-1e-400" },
          { "{\"numeric\": [\"<\", 5]}", "4.99999999999999999999999", "5.0" },
          { "{\"numeric\": [\"<=\", -5]}", "-5.00", "-4.9" },
          { "{\"numeric\": [\">\", 0, \"<=\", 5]}", "5", "5.0000000000000000000000001" },
          { "{\"numeric\": [\">=\", 1e10, \"<\", 1e30]}", "1e10", "1e30" },
          { "{\"numeric\": [\">\", 5000000000]}", "5000000001", "\"5000000001\"" });
}

static void beginnings_and_ends_of_texts(void **state)
{
    CHECK({ "{\"prefix\": \"ab\"}", "\"abc\"", "\"Abc\"" }, { "{\"prefix\": \"\"}", "\"\"", "0" },
          { "{\"suffix\": \"bc\"}", "\"abc\"", "\"bcd\"" },
          { "{\"suffix\": \"abc\"}", "\"abc\"", "\"bc\"" },
          { "{\"prefix\": \"1\"}", "\"12\"", "12" },
          { "{\"prefix\": {\"equals-ignore-case\": \"äB\"}}", "\"Äbc\"", "\"aBc\"" },
          { "{\"suffix\": {\"equals-ignore-case\": \".PNG\"}}", "\"a.png\"", "\"png\"" },
          { "{\"suffix\": {\"equals-ignore-case\": \"É\"}}", "\"café\"", "\"cafe\"" },
          { "{\"equals-ignore-case\": \"ΣΑΣ\"}", "\"σασ\"", "\"σα\"" },
          { "{\"equals-ignore-case\": \"ⱥ\"}", "\"Ⱥ\"", "\"a\"" }, /* three bytes, and two */
          { "{\"equals-ignore-case\": \"a🚀\"}", "\"A🚀\"", "\"a\"" },
          { "{\"equals-ignore-case\": \"\"}", "\"\"", "null" });
}

static void wildcards_stand_for_any_text(void **state)
{
    CHECK({ "{\"wildcard\": \"*\"}", "\"\"", "1" }, { "{\"wildcard\": \"a*\"}", "\"a\"", "\"ba\"" },
          { "{\"wildcard\": \"*a\"}", "\"aba\"", "\"ab\"" },
          { "{\"wildcard\": \"a*a\"}", "\"aa\"", "\"a\"" },
          { "{\"wildcard\": \"*/init/*\"}", "\"dir/init/x\"", "\"dir/init\"" },
          { "{\"wildcard\": \"a*b*c\"}", "\"a-b-b-c\"", "\"acb\"" },
          { "{\"wildcard\": \"*ab*ab\"}", "\"abab\"", "\"aab\"" },
          { "{\"wildcard\": \"a\\\\*b\"}", "\"a*b\"", "\"aab\"" },
          { "{\"wildcard\": \"\\\\\\\\*\"}", "\"\\\\x\"", "\"x\"" },
          { "{\"wildcard\": \"abc\"}", "\"abc\"", "\"ab\"" },
          { "{\"wildcard\": \"\"}", "\"\"", "\"a\"" });
}

static void addresses_are_in_their_networks(void **state)
{
    CHECK({ "{\"cidr\": \"10.0.0.0/24\"}", "\"10.0.0.255\"", "\"10.0.1.0\"" },
          { "{\"cidr\": \"10.0.3.7/23\"}", "\"10.0.2.0\"", "\"10.0.4.0\"" },
          { "{\"cidr\": \"0.0.0.0/0\"}", "\"255.1.2.3\"", "\"::1\"" },
          { "{\"cidr\": \"10.0.0.0/24\"}", "\"::ffff:a00:9\"", "\"10.0.0\"" },
          { "{\"cidr\": \"2001:db8::/33\"}", "\"2001:DB8:7fff::1\"", "\"2001:db8:8000::1\"" },
          { "{\"cidr\": \"::/0\"}", "\"fe80::1\"", "\"10.0.0.1\"" },
          { "\"10.0.0.1\"", "\"::ffff:a00:1\"", "\"10.0.0.2\"" },
          { "\"2001:db8::1\"", "\"2001:0db8:0:0:0:0:0:1\"", "\"2001:db8::2\"" });
}

static void anything_but_takes_the_rest(void **state)
{
    CHECK({ "{\"anything-but\": \"a\"}", "\"b\"", "\"a\"" },
          { "{\"anything-but\": \"1\"}", "1", "\"1\"" },
          { "{\"anything-but\": 1}", "\"1\"", "1.0" },
          { "{\"anything-but\": [1, 2]}", "null", "2" },
          { "{\"anything-but\": [\"a\", \"b\"]}", "\"A\"", "\"b\"" },
          { "{\"anything-but\": {\"prefix\": \"a\"}}", "\"ba\"", "\"ab\"" },
          { "{\"anything-but\": {\"prefix\": [\"a\", \"b\"]}}", "12", "\"bc\"" },
          { "{\"anything-but\": {\"suffix\": [\".txt\"]}}", "\"a.txt.bak\"", "\"a.txt\"" },
          { "{\"anything-but\": {\"equals-ignore-case\": \"a\"}}", "\"b\"", "\"A\"" },
          { "{\"anything-but\": {\"equals-ignore-case\": [\"a\", \"b\"]}}", "true", "\"B\"" },
          { "{\"anything-but\": {\"wildcard\": \"*/lib/*\"}}", "\"lib\"", "\"a/lib/b\"" },
          { "{\"anything-but\": {\"wildcard\": [\"a*\", \"*b\"]}}", "\"ba\"", "\"bb\"" });
}

/* --- fields, lists and $or -------------------------------------------------------------------- */

static const struct {
    const char *pattern, *event;
    int matches;
} structures[] = {
    /* All fields, any value. */
    { "{\"a\": [1], \"b\": [2, 3]}", "{\"b\": 3, \"a\": 1, \"c\": 4}", 1 },
    { "{\"a\": [1], \"b\": [2, 3]}", "{\"a\": 1, \"b\": 4}", 0 },
    { "{\"a\": {\"b\": {\"c\": [1]}}}", "{\"a\": {\"b\": {\"c\": 1}}}", 1 },
    { "{\"a\": {\"b\": [1]}}", "{\"a\": \"{\\\"b\\\": 1}\"}", 0 },
    /* exists asks for values, not for objects. */
    { "{\"a\": [{\"exists\": true}]}", "{\"a\": null}", 1 },
    { "{\"a\": [{\"exists\": true}]}", "{\"a\": {\"b\": 1}}", 0 },
    { "{\"a\": [{\"exists\": false}]}", "{\"a\": {\"b\": 1}}", 1 },
    { "{\"a\": [{\"exists\": true}]}", "{\"a\": []}", 0 },
    { "{\"a\": {\"b\": [{\"exists\": false}]}}", "{}", 1 },
    { "{\"a\": [{\"exists\": false}, 1]}", "{\"a\": 2}", 0 },
    { "{\"a\": [{\"anything-but\": 1}]}", "{}", 0 },
    /* A list in the event: one value is enough. */
    { "{\"a\": [2]}", "{\"a\": [1, [2]]}", 1 },
    { "{\"a\": [{\"anything-but\": 1}]}", "{\"a\": [1, 2]}", 1 },
    { "{\"a\": [3]}", "{\"a\": [1, {\"b\": 3}]}", 0 },
    { "{\"a\": {\"b\": [1]}}", "{\"a\": [{\"c\": 2}, [{\"b\": 1}]]}", 1 },
    /* What stands together has to be together. */
    { "{\"a\": {\"b\": [1], \"c\": [2]}}", "{\"a\": [{\"b\": 1}, {\"c\": 2}]}", 0 },
    { "{\"a\": {\"b\": [1], \"c\": [2]}}", "{\"a\": [{\"b\": 3, \"c\": 2}, {\"b\": 1, \"c\": 2}]}",
      1 },
    { "{\"a.b\": [1], \"a\": {\"c\": [2]}}", "{\"a\": [{\"b\": 1}, {\"c\": 2}]}", 0 },
    { "{\"a\": {\"b\": [1], \"c\": [{\"exists\": false}]}}", "{\"a\": [{\"c\": 1}, {\"b\": 1}]}",
      1 },
    { "{\"a\": {\"c\": [{\"exists\": false}]}}", "{\"a\": [{\"c\": 1}, {\"b\": 1}]}", 0 },
    { "{\"a\": {\"$or\": [{\"b\": [{\"exists\": false}]}, {\"c\": [{\"exists\": false}]}]}}",
      "{\"a\": [{\"b\": 1}, {\"c\": 1}]}", 0 },
    /* Names with points are paths. */
    { "{\"a.b\": [1]}", "{\"a\": {\"b\": 1}}", 1 },
    { "{\"a\": {\"b\": [1], \"c\": [2]}}", "{\"a.b\": 1, \"a\": {\"c\": 2}}", 1 },
    { "{\"a\": {\"b.c\": {\"d\": [1]}}}", "{\"a.b\": {\"c.d\": 1}}", 1 },
    { "{\"a\": {\"b\": [1]}}", "{\"a.bc\": 1, \"ab\": 1}", 0 },
    /* $or, beside fields and in itself. */
    { "{\"$or\": [{\"a\": [1]}, {\"b\": [2]}]}", "{\"b\": 2}", 1 },
    { "{\"$or\": [{\"a\": [1]}, {\"b\": [2]}], \"c\": [3]}", "{\"b\": 2}", 0 },
    { "{\"a\": {\"$or\": [{\"b\": [1], \"c\": [2]}, {\"$or\": [{\"d\": [3]}, {\"e\": [4]}]}]}}",
      "{\"a\": {\"b\": 1, \"e\": 4}}", 1 },
    { "{\"a\": [1], \"$or\": [{\"a\": [1, 2]}, {\"b\": [2]}]}", "{\"a\": 2, \"b\": 2}", 0 },
    /* Names are names, whatever is in them. */
    { "{\"\": [1], \"A\": [{\"exists\": false}]}", "{\"\": 1, \"a\": 2}", 1 },
    { "{\"prefix\": [\"a\"]}", "{\"prefix\": \"a\"}", 1 },
};

static void fields_lists_and_alternatives(void **state)
{
    for (size_t i = 0; i < sizeof structures / sizeof *structures; i++) {
        int matches = match(structures[i].pattern, structures[i].event);

        if (matches != structures[i].matches)
            fail_msg("%s of %s: %d", structures[i].pattern, structures[i].event, matches);
    }
}

/* --- mistakes --------------------------------------------------------------------------------- */

/* A ^ in the pattern marks the place that the error names, and is taken out. */
static const struct {
    const char *pattern, *words;
} mistakes[] = {
    { "^[]", "a pattern is a JSON object" },
    { "^{}", "the object is empty" },
    { "{^\"a\": {}}", "a: the object is empty" },
    { "{^\"a\": \"b\"}", "a: write the values as a list: [\"...\"]" },
    { "{\"a\": {^\"b\": null}}", "a.b: write the values as a list: [...]" },
    { "{^\"a\": []}", "the list is empty" },
    { "{\"a\": [^[1]]}", "a list must not contain a list" },
    { "{\"a.b\": [1], \"a\": {^\"b\": [2]}}", "a.b: this field has conditions already" },
    { "{\"a\": [1], ^\"a\": [2]}", "the name \"a\" is used twice" },
    { "{\"a\": [^{}]}", "an operator is missing between the braces" },
    { "{\"a\": [{\"prefix\": \"a\", ^\"suffix\": \"b\"}]}", "in its own braces" },
    { "{\"a\": [{^\"prefixe\": \"a\"}]}",
      "no operator \"prefixe\"; the nearest one is \"prefix\"" },
    { "{\"a\": [{^\"Exists\": true}]}", "the nearest one is \"exists\"" },
    { "{\"a\": [{^\"prefix\": 1}]}", "prefix takes a text" },
    { "{\"a\": [{^\"suffix\": {\"prefix\": \"a\"}}]}", "suffix takes a text" },
    { "{\"a\": [{^\"equals-ignore-case\": [\"a\"]}]}", "equals-ignore-case takes a text" },
    { "{\"a\": [{^\"exists\": \"true\"}]}", "exists takes true or false" },
    { "{\"a\": [{^\"wildcard\": \"a**b\"}]}", "two asterisks follow each other" },
    { "{\"a\": [{^\"wildcard\": \"a\\\\b\"}]}", "must follow a backslash" },
    { "{\"a\": [{^\"wildcard\": \"a\\\\\"}]}", "must follow a backslash" },
    { "{^\"a\": [{\"wildcard\": \"*a*a*a*a*a*a\"}]}", "too complex" },
    { "{^\"a\": [{\"wildcard\": \"*aaaaaaaaaa\"}]}", "too complex" },
    { "{^\"a\": [{\"wildcard\": \"*a*b*c*d\"}, {\"anything-but\": {\"wildcard\": "
      "\"*e*f*g*h*i*j\"}}]}",
      "too complex" },
    { "{\"a\": [{^\"cidr\": \"10.0.0.0\"}]}", "cidr takes a text such as" },
    { "{\"a\": [{^\"cidr\": 10}]}", "cidr takes a text such as" },
    { "{\"a\": [{^\"cidr\": \"10.0.0.256/8\"}]}", "no valid IPv4 or IPv6 address before" },
    { "{\"a\": [{^\"cidr\": \"10.0.0.0/32\"}]}", "from 0 to 31" },
    { "{\"a\": [{^\"cidr\": \"10.0.0.0/\"}]}", "from 0 to 31" },
    { "{\"a\": [{^\"cidr\": \"10.0.0.0/8x\"}]}", "from 0 to 31" },
    { "{\"a\": [{^\"cidr\": \"::/4294967297\"}]}", "from 0 to 127" },
    { "{\"a\": [{^\"numeric\": 5}]}", "numeric takes a list such as" },
    { "{\"a\": [{^\"numeric\": []}]}", "numeric takes a list such as" },
    { "{\"a\": [{\"numeric\": [^5]}]}", "write a comparison here" },
    { "{\"a\": [{\"numeric\": [^\"==\", 5]}]}", "write a comparison here" },
    { "{\"a\": [{\"numeric\": [\">\", ^\"5\"]}]}", "a number must follow \">\"" },
    { "{\"a\": [{\"numeric\": [\">\", 5, ^\"<\"]}]}", "a number must follow \"<\"" },
    { "{\"a\": [{\"numeric\": [\">\", 5, ^\">\", 6]}]}", "the second comparison must be \"<\"" },
    { "{\"a\": [{\"numeric\": [\"<\", 5, ^\">\", 0]}]}", "only \">\" and \">=\" take a second" },
    { "{\"a\": [{\"numeric\": [\"=\", 5, ^\"<\", 9]}]}", "only \">\" and \">=\" take a second" },
    { "{\"a\": [{\"numeric\": [\">\", 5, \"<\", 6, ^\"<\", 7]}]}", "only \">\" and \">=\" take" },
    { "{\"a\": [{^\"numeric\": [\">=\", 5, \"<=\", 5.0]}]}", "the first number must be below" },
    { "{\"a\": [{^\"anything-but\": null}]}", "anything-but takes texts or numbers" },
    { "{\"a\": [{^\"anything-but\": []}]}", "the list is empty" },
    { "{\"a\": [{\"anything-but\": [\"a\", ^1]}]}", "either texts or numbers, not both" },
    { "{\"a\": [{\"anything-but\": [^true]}]}", "anything-but takes texts or numbers" },
    { "{\"a\": [{^\"anything-but\": {\"numeric\": [\"=\", 1]}}]}", "one of prefix, suffix" },
    { "{\"a\": [{^\"anything-but\": {}}]}", "one of prefix, suffix" },
    { "{\"a\": [{\"anything-but\": {^\"prefix\": \"\"}}]}", "this excludes every text" },
    { "{\"a\": [{\"anything-but\": {\"wildcard\": [^1]}}]}", "anything-but takes texts here" },
    { "{^\"$or\": [{\"a\": [1]}]}", "$or takes a list of at least two objects" },
    { "{^\"$or\": {\"a\": [1]}}", "$or takes a list of at least two objects" },
    { "{\"a\": {\"$or\": [{\"b\": [1]}, ^2]}}", "a: $or takes only objects" },
    { "{\"$or\": [{\"a\": [1]}, {^\"prefix\": [\"b\"]}]}", "prefix is an operator" },
    { "{^\"a.a.a.a.a.a.a.a.a.a.a.a.a.a.a.a.a.a.a.a.a.a.a.a.a.a.a.a.a.a.a.a.a.a.a.a.a.a.a.a.a.a.a.a."
      "a.a.a.a.a.a.a.a.a.a.a.a.a.a.a.a.a.a.a.a.a.a.a\": [1]}",
      "the path has more than 64 names" },
    /* JSON itself. */
    { "^", "a value is missing at the end" },
    { "{\"a\": [1]^", "a comma or } is missing" },
    { "{\"a\" ^[1]}", "a colon is missing" },
    { "{^a: [1]}", "a name in double quotes is missing" },
    { "{\"a\": [^'b']}", "write text in double quotes" },
    { "{\"a\": [1,^]}", "this is not JSON" },
    { "{\"a\": [^\"b]}", "no closing quote" },
    { "{\"a\": [\"b^\n\"]}", "a control character in a text" },
    { "{\"a\": [\"ä\\^x\"]}", "unknown escape" },
    { "{\"a\": [\"\\u^12\"]}", "four hexadecimal digits" },
    { "{\"a\": [\"\\u^dc00\"]}", "half of a character" },
    { "{\"a\": [\"\\u^d800\\u0041\"]}", "half of a character" },
    { "{\"a\": [\"^\xff\"]}", "not UTF-8" },
    { "{\"a\": [^01]}", "must not begin with 0" },
    { "{\"a\": [1.^]}", "after the point" },
    { "{\"a\": [-^]}", "a digit is missing" },
    { "{\"a\": [1e1234567890^]}", "an exponent has one to nine digits" },
    { "{\"a\": [1]} ^}", "more text after" },
    { "{\n \"é\": [1,\n   {^\"prefix\": 1}]}", "prefix takes a text" },
};

static void each_mistake_is_refused_with_its_place(void **state)
{
    for (size_t i = 0; i < sizeof mistakes / sizeof *mistakes; i++) {
        const char *marked = mistakes[i].pattern, *mark = strchr(marked, '^');
        unsigned line = 1, column = 1;
        char *text = malloc(strlen(marked)); /* so that a read behind its end is seen */
        size_t before = (size_t)(mark - marked), bytes = strlen(marked) - 1;
        struct pattern *p;

        memcpy(text, marked, before);
        memcpy(text + before, mark + 1, bytes - before);
        for (const char *at = marked; at < mark; at++) {
            column = *at == '\n' ? 1 : column + ((*at & 0xc0) != 0x80);
            line += *at == '\n';
        }
        if (pattern_compile(&p, text, bytes, PATTERN_OF_ANY, &fault) != -EINVAL)
            fail_msg("%s is taken", marked);
        if (strstr(fault.sentence, mistakes[i].words) == NULL || fault.line != line ||
            fault.column != column)
            fail_msg("%s: %u:%u: %s", marked, fault.line, fault.column, fault.sentence);
        free(text);
    }
}

static void an_event_is_a_json_object(void **state)
{
    assert_int_equal(match("{\"a\": [1]}", "[1]"), -EINVAL);
    assert_string_equal(fault.sentence, "an event is a JSON object");
    assert_int_equal(match("{\"a\": [1]}", "{\"a\": 1, \"a\": 2}"), -EINVAL);
    assert_int_equal(match("{\"a\": [1]}", ""), -EINVAL);
}

/* --- limits ----------------------------------------------------------------------------------- */

/* depth times `open`, then the middle, then as often `close`. */
static char *nested(const char *open, unsigned depth, const char *middle, const char *close)
{
    size_t room = depth * (strlen(open) + strlen(close)) + strlen(middle) + 1;
    char *text = malloc(room), *at = text;

    for (unsigned i = 0; i < depth; i++)
        at = stpcpy(at, open);
    at = stpcpy(at, middle);
    for (unsigned i = 0; i < depth; i++)
        at = stpcpy(at, close);
    return text;
}

static void depth_and_length_are_bounded(void **state)
{
    char *pattern = nested("{\"a\":", 63, "[1]", "}"), *event = nested("{\"a\":", 64, "1", "}");
    struct pattern *p = NULL;

    assert_int_equal(match(pattern, "{}"), 0);
    assert_int_equal(match("{\"b\": [{\"exists\": false}]}", event), 1);
    free(pattern);
    free(event);
    event = nested("{\"a\":", 65, "1", "}");
    assert_int_equal(match("{\"b\": [1]}", event), -EINVAL);
    assert_non_null(strstr(fault.sentence, "more than 64"));
    free(event);
    event = nested("[", 100000, "", "");
    assert_int_equal(match("{\"b\": [1]}", event), -EINVAL);
    free(event);
    pattern = nested(" ", PATTERN_BYTES_MAX, "{}", "");
    assert_int_equal(pattern_compile(&p, pattern, strlen(pattern), PATTERN_OF_ANY, &fault),
                     -EINVAL);
    assert_non_null(strstr(fault.sentence, "at most 16384 bytes"));
    free(pattern);
    event = calloc(1, JSON_TREE_BYTES_MAX + 2);
    memset(event, ' ', JSON_TREE_BYTES_MAX + 1);
    assert_int_equal(match("{\"b\": [1]}", event), -EINVAL);
    free(event);
}

/* An object in which the path a.a...a.b, with n times a, is spelled in all 2^(n-1) ways. */
static char *spelled(char *at, unsigned n)
{
    if (n == 0)
        return stpcpy(at, "{\"b\":1}");
    *at++ = '{';
    for (unsigned first = 1; first <= n; first++) {
        at = stpcpy(at, first > 1 ? ",\"a" : "\"a");
        for (unsigned i = 1; i < first; i++)
            at = stpcpy(at, ".a");
        at = stpcpy(at, "\":");
        at = spelled(at, n - first);
    }
    *at++ = '}';
    *at = '\0';
    return at;
}

static void a_path_that_is_spelled_in_too_many_ways_is_refused(void **state)
{
    static char event[4096];

    spelled(event, 4);
    assert_int_equal(match("{\"a.a.a.a.b\": [1]}", event), 1);
    assert_int_equal(match("{\"a.a.a.a.b\": [2]}", event), 0);
    spelled(event, 6);
    assert_int_equal(match("{\"a.a.a.a.a.a.b\": [1]}", event), -EINVAL);
    assert_non_null(strstr(fault.sentence, "is there in several ways"));
    assert_int_equal(match("{\"a\": {\"b\": [1]}}", "{\"a\": [{\"b\": 1}], \"a.b\": 1}"), -EINVAL);
    assert_int_equal(match("{\"c\": [1]}", "{\"a\": [{\"b\": 1}], \"a.b\": 1, \"c\": 1}"), 1);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(values_are_compared_with_their_kind),
        cmocka_unit_test(numbers_are_exact_however_long),
        cmocka_unit_test(beginnings_and_ends_of_texts),
        cmocka_unit_test(wildcards_stand_for_any_text),
        cmocka_unit_test(addresses_are_in_their_networks),
        cmocka_unit_test(anything_but_takes_the_rest),
        cmocka_unit_test(fields_lists_and_alternatives),
        cmocka_unit_test(each_mistake_is_refused_with_its_place),
        cmocka_unit_test(an_event_is_a_json_object),
        cmocka_unit_test(depth_and_length_are_bounded),
        cmocka_unit_test(a_path_that_is_spelled_in_too_many_ways_is_refused),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
