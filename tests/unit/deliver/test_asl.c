/*
 * test_asl.c - the interpreter of the Amazon States Language, in the test's own time.
 *
 * JSON is written here with ` for the double quote.
 */
#include <stdarg.h>
#include <stddef.h>
#include <setjmp.h>
#include <stdint.h>
#include <cmocka.h>

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "base/output/buffer.h"
#include "deliver/flow/language/asl.h"

#define START_NS (1798761600 * NS_PER_S) /* 2027-01-01T00:00:00Z */

#define MACHINE(states)         "{`StartAt`:`A`,`States`:{" states "}}"
#define ONE(fields)             MACHINE("`A`:{" fields ",`End`:true}")
#define ARN(name)               "`Type`:`Task`,`Resource`:`arn:aws:lambda:r:1:function:" name "`"
#define INVOKE                  "`Type`:`Task`,`Resource`:`arn:aws:states:::lambda:invoke`"
#define BRANCH(name, fields)    "{`StartAt`:`" name "`,`States`:{`" name "`:{" fields "}}}"
#define CALLING(name, function) BRANCH(name, ARN(function) ",`End`:true")
#define CAUGHT(fields, errors)                                                                     \
    MACHINE("`A`:{" fields ",`End`:true,`Catch`:[{`ErrorEquals`:[" errors "],`Next`:`Z`}]},"       \
            "`Z`:{`Type`:`Pass`,`Parameters`:{`caught.$`:`$.Error`},`End`:true}")
#define COUNT(array) (sizeof(array) / sizeof(array)[0])

/* The calls and the result of the last execution. */
static struct {
    uint64_t now_ns, key[64];
    unsigned calls, open, open_max, cancelled, turns;
    struct buffer times, steps, result;
} seen;

static char *unquoted(const char *text)
{
    char *copy = strdup(text);

    for (char *at = copy; (at = strchr(at, '`')) != NULL;)
        *at = '"';
    return copy;
}

/* A function does what its name says. */
static void on_call(void *context, struct asl_call *call)
{
    static const char thrown[] = "{\"errorType\":\"Oops\",\"errorMessage\":\"no\"}";
    static const char odd[] =
        "{\"errorMessage\":\"\\ud83d \xff \\\"errorType\\\":\\\"No\\\"\",\"a\":"
        "{\"errorType\":\"No\"},\"a\":NaN,\"errorType\":\"Oops\",\"trace\":[\"cu";
    static const char half[] = "\"\\ud83d \\ud83d\\ude00 \\ude00 \\\\ud83d\"";
    char name[65];

    snprintf(name, sizeof name, "%.*s", (int)call->function.bytes, call->function.at);
    seen.key[seen.calls++ % COUNT(seen.key)] = call->key;
    buffer_print(&seen.times, "%g ", (double)(seen.now_ns - START_NS) / 1e9);
    if (strcmp(name, "hang") == 0)
        seen.open_max += ++seen.open > seen.open_max;
    else if (strcmp(name, "throw") == 0 || (strcmp(name, "flaky") == 0 && call->attempt < 3))
        asl_call_throw(call, thrown, sizeof thrown - 1);
    else if (strcmp(name, "stammer") == 0)
        asl_call_throw(call, odd, sizeof odd - 1);
    else if (strcmp(name, "half") == 0)
        asl_call_return(call, half, sizeof half - 1);
    else if (strcmp(name, "crash") == 0)
        asl_call_throw(call, "\xff", 1);
    else if (strcmp(name, "turns") == 0)
        asl_call_fail(call, (const char *[]){ "A", "B", "C", "B" }[call->attempt - 1], "", 0);
    else if (strcmp(name, "nonsense") == 0)
        asl_call_return(call, "<html>", 6);
    else if (strcmp(name, "silent") == 0)
        asl_call_return(call, NULL, 0);
    else
        asl_call_return(call, call->payload.at, call->payload.bytes);
}

static void on_cancel(void *context, struct asl_call *call)
{
    seen.open--;
    seen.cancelled++;
}

static void on_step(void *context, const struct asl_step *step)
{
    buffer_print(&seen.steps, "%c%s ", ">cfw<x"[step->kind], step -> state);
}

static const char *run(const char *definition, const char *input)
{
    static const struct asl_host host = { on_call, on_cancel, on_step };
    char *text = unquoted(definition), *json = unquoted(input);
    struct asl_start start = { .host = &host,
                               .input = { json, strlen(json) },
                               .machine_name = "orders",
                               .name = "7",
                               .now_ns = START_NS,
                               .timeout_ns = 300 * NS_PER_S };
    const struct asl_outcome *o;
    struct asl_execution *x;
    struct text_fault fault;
    struct asl_machine *m;

    buffer_fini(&seen.times);
    buffer_fini(&seen.steps);
    buffer_fini(&seen.result);
    memset(&seen, 0, sizeof seen);
    if (asl_compile(&m, text, strlen(text), &fault) < 0) {
        buffer_print(&seen.result, "refused %u:%u: %s", fault.line, fault.column, fault.sentence);
    } else {
        assert_int_equal(asl_start(&x, m, &start), 0);
        for (uint64_t due_ns = START_NS; due_ns != ASL_ENDED; seen.turns++)
            due_ns = asl_run(x, seen.now_ns = due_ns);
        o = asl_outcome(x);
        if (o->succeeded)
            buffer_put(&seen.result, o->output.at, o->output.bytes);
        else
            buffer_print(&seen.result, "failed %.*s: %.*s", (int)o->error.bytes, o->error.at,
                         (int)o->cause.bytes, o->cause.at);
        asl_free(x);
        asl_machine_free(m);
        assert_int_equal(seen.open, 0);
    }
    free(text);
    free(json);
    return buffer_text(&seen.result);
}

/* An output must be equal. Of a failure or a refusal, the part after a ! must be in it. */
static void check(const char *definition, const char *input, const char *expected)
{
    const char *got = run(definition, input);
    char *wanted = unquoted(expected);
    bool is_error = strncmp(got, "failed ", 7) == 0 || strncmp(got, "refused ", 8) == 0;

    if (wanted[0] == '!' ? !is_error || strstr(got, wanted + 1) == NULL : strcmp(got, wanted) != 0)
        fail_msg("%.600s\ngave %.600s\nnot  %s", definition, got, wanted);
    free(wanted);
}

static void check_in(const char *before, const char *part, const char *after, const char *input,
                     const char *expected)
{
    struct buffer b = { 0 };

    buffer_print(&b, "%s%s%s", before, part, after);
    check(buffer_text(&b), input, expected);
    buffer_fini(&b);
}

static void expressions_check(const char *const (*cases)[2], size_t n, const char *input)
{
    for (size_t i = 0; i < n; i++)
        check_in("{`StartAt`:`A`,`States`:{`A`:{`Type`:`Pass`,`Parameters`:{`v.$`:`", cases[i][0],
                 "`},`OutputPath`:`$.v`,`End`:true}}}", input, cases[i][1]);
}

/* --- data ------------------------------------------------------------------------------------- */

static void numbers_that_pass_through_stay_as_they_are_written(void **state)
{
    check(ONE(ARN("echo")), " [ 1.10, 12345678901234567890123, 1e-400, -0, `\\u0041\\/\\n` ]",
          "[1.10,12345678901234567890123,1e-400,-0,`A/\\n`]");
}

static void paths_select_one_value_or_a_list(void **state)
{
    static const char *const cases[][2] = {
        { "$.l[1].p", "2.50" },
        { "$['a b']", "`s`" },
        { "$.a\\\\ b", "`s`" },
        { "$.l[-1].n", "`z`" },
        { "$.l[*].p", "[1,2.50]" },
        { "$.l[1:].n", "[`y`,`z`]" },
        { "$.l[:-2].n", "[`x`]" },
        { "$.l[2,0].n", "[`z`,`x`]" },
        { "$.l[7:9]", "[]" },
        { "$.o.*", "[2,null]" },
        { "$.l[0]['n','p','q']", "{`n`:`x`,`p`:1}" },
        { "$..p", "[1,2.50,2]" },
        { "$.l[?(@.p == 2.5)].n", "[`y`]" },
        { "$.l[?(@.p == '+.25e1')].n", "[`y`]" },
        { "$.l[?(@.p != '1')].n", "[`y`,`z`]" },
        { "$.l[?(@.p in ['1', '2.5x', '.', '', '2e'])].n", "[`x`]" },
        { "$.l[?('2.50' == @.p || '1.0' == @.p || @.p < '9')].n", "[`y`]" },
        { "$.l[?(@.p)].n", "[`x`,`y`]" },
        { "$.l[?(!@.p)].n", "[`z`]" },
        { "$.l[?(@.p<$.o.p || (@.n >= 'y' && @.p != 2.5))].n", "[`x`,`z`]" },
        { "$.l[?(@.n in ['x', 'z'])].n", "[`x`,`z`]" },
        { "$.l[?(@.n nin ['x', 'z'])].n", "[`y`]" },
        { "$..[?(@.p > 1)].p", "[2.50,2]" },
        { "$.o.q", "null" },
        { "$.l[3]", "!States.Runtime: the path $.l[3] of the field `v.$` matches nothing" },
        { "$.none[*].p", "[]" },
        { "$.none['a','b']", "!matches nothing" },
        { "$['c\\\\d']", "3" },
        { "$.o.p.deeper", "!matches nothing" },
        { "$.l.length()", "!functions in paths" },
        { "$.l[?(@.n =~ /x/)]", "!a filter supports only" },
        { "$.l[::2]", "!a slice with a step" },
        { "$.l[0", "!] is missing, at character 6" },
        { "$price", "!variables are not supported" },
        { "$$.Task.Token", "!task tokens" },
        { "$$.Execution.Input.o.p", "2" },
        { "$$.Execution.Id", "`arn:aws:states:us-east-1:000000000000:execution:orders:7`" },
        { "$$.State", "{`Name`:`A`,`EnteredTime`:`2027-01-01T00:00:00.000Z`}" },
        { "$$.Map.Item.Index", "!matches nothing" },
    };

    expressions_check(cases, COUNT(cases),
                      "{`l`:[{`n`:`x`,`p`:1},{`n`:`y`,`p`:2.50},{`n`:`z`}],`a b`:`s`,"
                      "`o`:{`p`:2,`q`:null},`c\\\\d`:3}");
}

static void the_intrinsic_functions_compute_as_on_aws(void **state)
{
    static const char *const cases[][2] = {
        { "States.Array(1.0, 'a', null, $.o, States.Array())", "[1.0,`a`,null,{`a`:{`b`:1}},[]]" },
        { "States.ArrayPartition($.l, 2)", "[[1,2],[1.0,`1`],[2]]" },
        { "States.ArrayPartition($.l, 0)", "!States.IntrinsicFailure" },
        { "States.ArrayContains($.l, 2.0)", "true" },
        { "States.ArrayContains($.l, '2')", "false" },
        { "States.ArrayRange(9, 1, -4)", "[9,5,1]" },
        { "States.ArrayRange(0, 1000, 1)", "!more than 1,000 items" },
        { "States.ArrayGetItem($.l, 3)", "`1`" },
        { "States.ArrayGetItem($.l, 5)", "!no item with this index" },
        { "States.ArrayLength($.o)", "!takes a list, but argument 1 is {" },
        { "States.ArrayUnique($.l)", "[1,2,`1`]" },
        { "States.ArrayUnique($.twins)", "[{`a`:1,`b`:2},{`a`:2,`b`:1}]" },
        { "States.Base64Decode(States.Base64Encode('é\\n'))", "`é\\n`" },
        { "States.Base64Decode('*')", "!not Base64" },
        { "States.Hash('abc', 'MD5')", "`900150983cd24fb0d6963f7d28e17f72`" },
        { "States.Hash('abc', 'CRC')", "!the algorithm must be" },
        { "States.Format('\\\\{\\\\} it\\\\'s {}, {}', $.l[3], $.o)", "`{} it's 1, {a={b=1}}`" },
        { "States.Format('\\\\n')", "!may follow a backslash" },
        { "States.Format('{}')", "!more {} than" },
        { "States.Format('', 1)", "!more values than" },
        { "States.JsonMerge($.o, $.p, false)", "{`a`:{`c`:2},`d`:3}" },
        { "States.JsonMerge($.o, $.p, true)", "{`a`:{`b`:1,`c`:2},`d`:3}" },
        { "States.JsonToString($.o)", "`{\\`a\\`:{\\`b\\`:1}}`" },
        { "States.StringToJson(' [1.50] ')", "[1.50]" },
        { "States.StringToJson(' ')", "null" },
        { "States.StringToJson('{')", "!States.IntrinsicFailure" },
        { "States.MathAdd(1.5, -2.5)", "0" },
        { "States.MathAdd(9007199254740993, 2)", "9007199254740995" },
        { "States.MathAdd(9223372036854775807, 1)", "!64 bits" },
        { "States.MathRandom(4, 5)", "4" },
        { "States.StringSplit(',a,,bé c', ',é')", "[`a`,`b`,` c`]" },
        { "States.ArrayLength(States.ArrayUnique(States.Array(States.UUID(), States.UUID())))",
          "2" },
        { "States.MathAdd(1)", "!refused 1:59: state `A`: v.$: States.MathAdd takes two integers" },
        { "States.Reverse($.l)", "!nor a known intrinsic function, at character 1 of `States.Rev" },
    };

    expressions_check(cases, COUNT(cases),
                      "{`l`:[1,2,1.0,`1`,2],`o`:{`a`:{`b`:1}},`p`:{`a`:{`c`:2},`d`:3},"
                      "`twins`:[{`a`:1,`b`:2},{`b`:2,`a`:1e0},{`a`:2,`b`:1}]}");
}

static void a_state_filters_its_input_and_places_its_result(void **state)
{
    static const char *const cases[][2] = {
        { "`Result`:5,`ResultPath`:`$.n.m`", "{`a`:{`b`:[1,2]},`n`:{`m`:5}}" },
        { "`Result`:5,`ResultPath`:`$.a.b[0]`", "{`a`:{`b`:[5,2]}}" },
        { "`Result`:5,`ResultPath`:null", "{`a`:{`b`:[1,2]}}" },
        { "`Result`:5,`ResultPath`:`$.a.b.c`", "!States.ResultPathMatchFailure" },
        { "`Result`:5,`ResultPath`:`$.a.b[2]`", "!States.ResultPathMatchFailure" },
        { "`Result`:{`x.$`:`$`}", "{`x.$`:`$`}" },
        { "`InputPath`:`$.a.b`,`ResultPath`:`$.a`", "{`a`:[1,2]}" },
        { "`InputPath`:null", "{}" },
        { "`OutputPath`:null", "{}" },
        { "`InputPath`:`$.a`,`Parameters`:{`l`:[{`x.$`:`$.b[1]`},`$.b`,{}]}",
          "{`l`:[{`x`:2},`$.b`,{}]}" },
        { "`Parameters`:{`x`:1,`x.$`:`$`}", "!with and without .$, the name `x` is used twice" },
        { "`Parameters`:`$.a`", "!Parameters must be an object" },
        { "`ResultPath`:`$.a[*]`", "!ResultPath must name one place" },
    };

    for (size_t i = 0; i < COUNT(cases); i++)
        check_in("{`StartAt`:`A`,`States`:{`A`:{`Type`:`Pass`,`End`:true,", cases[i][0], "}}}",
                 "{`a`:{`b`:[1,2]}}", cases[i][1]);
}

static void a_choice_compares_values_of_its_operators_type(void **state)
{
    static const char *const cases[][2] = {
        { "`Variable`:`$.n`,`NumericEquals`:1e1", "1" },
        { "`Variable`:`$.n`,`NumericLessThan`:10", "0" },
        { "`Variable`:`$.n`,`NumericLessThan`:10.000000000000000000001", "1" },
        { "`Variable`:`$.n`,`NumericGreaterThanEqualsPath`:`$.n`", "1" },
        { "`Variable`:`$.n`,`StringEquals`:`10`", "0" },
        { "`Variable`:`$.s`,`StringGreaterThan`:`a\\n`", "1" },
        { "`Variable`:`$.s`,`StringMatches`:`a\\\\**.log`", "1" },
        { "`Variable`:`$.s`,`StringMatches`:`b*`", "0" },
        { "`Variable`:`$.t`,`TimestampEquals`:`1969-12-31T23:00:00.50Z`", "1" },
        { "`Variable`:`$.t`,`TimestampLessThan`:`9999-12-31T00:00:00Z`", "1" },
        { "`Variable`:`$.s`,`IsTimestamp`:false", "1" },
        { "`Variable`:`$.b`,`BooleanEquals`:false", "1" },
        { "`Variable`:`$.b`,`IsNull`:true", "0" },
        { "`Not`:{`Variable`:`$.x`,`IsPresent`:true}", "1" },
        { "`And`:[{`Variable`:`$.x`,`IsPresent`:true},{`Variable`:`$.x`,`IsNull`:true}]", "0" },
        { "`Or`:[{`Variable`:`$.n`,`IsString`:true},{`Variable`:`$.n`,`IsNumeric`:true}]", "1" },
        { "`Variable`:`$.x`,`IsNull`:true", "!States.Runtime: the path $.x" },
        { "`Variable`:`$.n`,`NumericEquals`:`10`", "!NumericEquals must be a number" },
        { "`Variable`:`$.t`,`TimestampEquals`:`2027-02-29T00:00:00Z`", "!must be a timestamp" },
        { "`Variable`:`$.b`,`BooleanLessThan`:true", "!`BooleanLessThan` is not supported" },
        { "`Variable`:`$.b`,`IsNull`:true,`IsString`:true", "!`IsString` is not supported" },
    };

    for (size_t i = 0; i < COUNT(cases); i++)
        check_in("{`StartAt`:`A`,`States`:{`Y`:{`Type`:`Pass`,`Result`:1,`End`:true},"
                 "`N`:{`Type`:`Pass`,`Result`:0,`End`:true},"
                 "`A`:{`Type`:`Choice`,`Default`:`N`,`Choices`:[{`Next`:`Y`,",
                 cases[i][0], "}]}}}",
                 "{`n`:10,`s`:`a*x.log`,`t`:`1970-01-01T00:00:00.5+01:00`,`b`:false}", cases[i][1]);
    check(MACHINE("`A`:{`Type`:`Choice`,`Choices`:[{`Variable`:`$`,`IsNull`:true,`Next`:`Z`}]},"
                  "`Z`:{`Type`:`Succeed`}"),
          "1", "!States.NoChoiceMatched");
}

/* --- tasks and errors ------------------------------------------------------------------------- */

#define ECHO                                                                                       \
    ONE(INVOKE ",`Parameters`:{`FunctionName`:`echo`,`Payload.$`:`$`},`OutputPath`:`$.Payload`")

static void results_and_errors_have_the_shapes_of_aws(void **state)
{
    check(ONE(INVOKE ",`Parameters`:{`FunctionName.$`:`$.f`,`Payload.$`:`$.p`},`ResultSelector`:"
                     "{`p.$`:`$.Payload`,`s.$`:`$.StatusCode`,`v.$`:`$.ExecutedVersion`}"),
          "{`f`:`1:function:echo:live`,`p`:[1]}", "{`p`:[1],`s`:200,`v`:`$LATEST`}");
    check(ONE(INVOKE ",`Parameters`:{`FunctionName`:`echo`,`InvocationType`:`Event`},"
                     "`OutputPath`:`$['Payload','StatusCode']`"),
          "1", "{`Payload`:``,`StatusCode`:202}");
    check(ONE(INVOKE ",`Parameters`:{`FunctionName.$`:`$`}"), "`../x`", "!cannot be `../x`");
    check(ECHO, "`{\\`a\\`: [1.50]}`", "{`a`:[1.50]}");
    check(ECHO, "`17`", "17");
    check(ECHO, "`{no JSON`", "`{no JSON`");
    check(ECHO, "``", "``");
    check(ECHO, "null", "{}");
    check(ONE(ARN("echo")), "`17`", "`17`");
    check(CAUGHT(ARN("stammer"), "`Oops`"), "1", "{`caught`:`Oops`}");
    check(ONE(ARN("half")), "1", "`\ufffd \U0001f600 \ufffd \\\\ud83d`");
    check(ONE(ARN("silent")), "1", "null");
    check(ONE(ARN("throw")), "1", "!Oops: {`errorType`:`Oops`,`errorMessage`:`no`}");
    check(ONE(ARN("crash")), "1", "!Lambda.Unknown");
    check(CAUGHT(ARN("nonsense"), "`States.TaskFailed`"), "1", "{`caught`:`Sluice.InvalidResult`}");
    check(MACHINE("`A`:{`Type`:`Fail`,`ErrorPath`:`$.e`,`CausePath`:`States.Format('<{}>', $.e)`}"),
          "{`e`:`Late`}", "!Late: <Late>");
}

static void retries_wait_as_their_retrier_says(void **state)
{
    check(ONE(ARN("throw") ",`Retry`:[{`ErrorEquals`:[`States.ALL`]}]"), "1", "!Oops");
    assert_string_equal(buffer_text(&seen.times), "0 1 3 7 ");
    check(ONE(ARN("throw") ",`Retry`:[{`ErrorEquals`:[`Oops`],`IntervalSeconds`:2,"
                           "`BackoffRate`:1.5,`MaxAttempts`:4,`MaxDelaySeconds`:5}]"),
          "1", "!Oops");
    assert_string_equal(buffer_text(&seen.times), "0 2 5 9.5 14.5 ");
    check(ONE(ARN("turns") ",`Retry`:[{`ErrorEquals`:[`A`,`B`],`MaxAttempts`:2},"
                           "{`ErrorEquals`:[`States.ALL`],`IntervalSeconds`:5}]"),
          "1", "!failed B");
    assert_string_equal(buffer_text(&seen.times), "0 1 3 8 ");
    check(ONE(ARN("flaky") ",`Parameters`:{`n.$`:`$$.State.RetryCount`},`Retry`:[{`ErrorEquals`:"
                           "[`Oops`],`JitterStrategy`:`FULL`,`IntervalSeconds`:10}]"),
          "1", "{`n`:2}");
    assert_in_range(seen.now_ns - START_NS, 1, 30 * NS_PER_S - 1);
    assert_string_equal(buffer_text(&seen.steps), ">A cA fA wA cA fA wA cA <A ");
}

static void a_catcher_takes_what_it_names(void **state)
{
    check(CAUGHT(ARN("throw"), "`Other`"), "1", "!Oops");
    check(CAUGHT("`Type`:`Parallel`,`Branches`:[" BRANCH("B", "`Type`:`Fail`") "]", "`States.ALL`"),
          "1", "{`caught`:``}");
    check(CAUGHT(ARN("throw"), "`States.TaskFailed`"), "1", "{`caught`:`Oops`}");
    check(CAUGHT(ARN("hang"), "`States.TaskFailed`"), "1", "!States.Timeout");
    check(CAUGHT(ARN("hang"), "`States.ALL`"), "1", "{`caught`:`States.Timeout`}");
    check(CAUGHT(ARN("echo") ",`OutputPath`:`$.x`", "`States.ALL`"), "1", "!States.Runtime");
    check(CAUGHT(ARN("echo") ",`OutputPath`:`$.x`", "`States.Runtime`"), "1", "!States.Runtime");
    check(MACHINE("`A`:{" ARN("crash") ",`End`:true,`Catch`:[{`ErrorEquals`:[`States.ALL`],"
                                       "`ResultPath`:`$.e`,`Next`:`Z`}]},`Z`:{`Type`:`Succeed`}"),
          "{`a`:1}", "{`a`:1,`e`:{`Error`:`Lambda.Unknown`,`Cause`:`\xef\xbf\xbd`}}");
}

static void time_limits_cancel_calls(void **state)
{
    static const struct {
        const char *definition, *expected;
        uint64_t s;
    } cases[] = {
        { ONE(ARN("hang")), "!States.Timeout", 60 },
        { ONE(ARN("hang") ",`TimeoutSecondsPath`:`$`"), "!States.Timeout", 7 },
        { CAUGHT(ARN("hang") ",`TimeoutSeconds`:900", "`States.ALL`"), "!within 300 seconds", 300 },
        { "{`TimeoutSeconds`:3,`StartAt`:`A`,`States`:{`A`:{" ARN("hang") ",`End`:true}}}",
          "!States.Timeout", 3 },
        { ONE("`Type`:`Wait`,`SecondsPath`:`$`"), "7", 7 },
        { ONE("`Type`:`Wait`,`Timestamp`:`2027-01-01T01:00:09+01:00`"), "7", 9 },
        { ONE("`Type`:`Wait`,`Timestamp`:`2001-01-01T00:00:00Z`"), "7", 0 },
        { ONE("`Type`:`Wait`,`TimestampPath`:`$`"), "!7, which is no timestamp", 0 },
    };

    for (size_t i = 0; i < COUNT(cases); i++) {
        check(cases[i].definition, "7", cases[i].expected);
        assert_int_equal(seen.now_ns - START_NS, cases[i].s * NS_PER_S);
        assert_int_equal(seen.cancelled, seen.calls);
    }
}

/* --- branches --------------------------------------------------------------------------------- */

static void parallel_joins_in_order_and_a_failure_cancels_the_rest(void **state)
{
    check(ONE("`Type`:`Parallel`,`Branches`:[" BRANCH(
              "B", "`Type`:`Wait`,`Seconds`:1,`End`:true") "," CALLING("C", "silent") "]"),
          "1", "[1,null]");
    check(CAUGHT("`Type`:`Parallel`,`Retry`:[{`ErrorEquals`:[`Oops`],`MaxAttempts`:1}],"
                 "`Branches`:[" CALLING("B", "hang") "," CALLING("C", "throw") "]",
                 "`States.ALL`"),
          "1", "{`caught`:`Oops`}");
    assert_int_equal(seen.cancelled, 2);
    assert_string_equal(buffer_text(&seen.steps),
                        ">A >B cB >C cC fC xB fA wA >B cB >C cC fC xB fA <A >Z <Z ");
}

static void map_runs_so_many_items_at_a_time(void **state)
{
#define HANGING(fields)                                                                            \
    MACHINE("`A`:{`Type`:`Pass`,`Parameters`:{`l.$`:`States.ArrayRange(1, 50, 1)`},`Next`:`M`},"   \
            "`M`:{`Type`:`Map`,`ItemsPath`:`$.l`," fields                                          \
            "`ItemProcessor`:" CALLING("B", "hang") ",`End`:true}")
    check(ONE("`Type`:`Map`,`ItemsPath`:`$.l`,`ItemSelector`:{`i.$`:`$$.Map.Item.Index`,"
              "`v.$`:`$$.Map.Item.Value`,`k.$`:`$.k`},`ItemProcessor`:" CALLING("B", "echo")),
          "{`l`:[`a`,`b`],`k`:1}", "[{`i`:0,`v`:`a`,`k`:1},{`i`:1,`v`:`b`,`k`:1}]");
    check(ONE("`Type`:`Map`,`Iterator`:" CALLING("B", "echo")), "[]", "[]");
    check(ONE("`Type`:`Map`,`Iterator`:" CALLING("B", "echo")), "{}", "!must be a list, not {}");
    check(HANGING("`MaxConcurrency`:3,"), "1", "!States.Timeout");
    assert_int_equal(seen.open_max, 3);
    check(HANGING(""), "1", "!States.Timeout");
    assert_int_equal(seen.open_max, ASL_MAP_CONCURRENCY_MAX);
}

static void a_key_names_the_state_the_item_and_the_visit(void **state)
{
    const char *twice = MACHINE(
        "`A`:{`Type`:`Map`,`ItemsPath`:`$.l`,`MaxConcurrency`:1,`ResultPath`:null,`Next`:`C`,"
        "`ItemProcessor`:" BRANCH("B", ARN("flaky") ",`Retry`:[{`ErrorEquals`:[`Oops`]}],`End`:"
                                                    "true") "},`C`:{`Type`:`Choice`,`Choices`:[{`"
                                                            "Variable`:`$.x`,`IsPresent`:false,`"
                                                            "Next`:`D`}],"
                                                            "`Default`:`E`},`D`:{`Type`:`Pass`,`"
                                                            "ResultPath`:`$.x`,`Next`:`A`},"
                                                            "`E`:{`Type`:`Pass`,`Parameters`:{`id.$"
                                                            "`:`States.UUID()`},`End`:true}");
    char *first = strdup(run(twice, "{`l`:[1,1]}"));
    uint64_t key[12];

    assert_int_equal(seen.calls, COUNT(key));
    memcpy(key, seen.key, sizeof key);
    for (size_t i = 0; i < COUNT(key); i++) {
        for (size_t k = 0; k < i; k++)
            assert_int_equal(key[i] == key[k], i / 3 == k / 3);
    }
    assert_string_equal(run(twice, "{`l`:[1,1]}"), first);
    assert_memory_equal(seen.key, key, sizeof key);
    free(first);
}

/* --- bad input -------------------------------------------------------------------------------- */

static void a_definition_is_refused_by_name_and_place(void **state)
{
    static const char *const cases[][2] = {
        { MACHINE("`A`:{`Type`:`Succeed`},\n `B`:{`Type`:`Succeed`}"),
          "!2:2: state `B`: nothing leads to it" },
        { MACHINE("`A`:{`Type`:`Pass`,`Next`:`B`},`B`:{`Type`:`Wait`,`Seconds`:1,`Next`:`A`}"),
          "!state `A`: every way from it goes into a loop without an end" },
        { MACHINE("`A`:{`Type`:`Pass`,`Next`:`B`}"), "!Next is `B`, but the top level has no" },
        { MACHINE("`A`:{`Type`:`Pass`}"), "!either Next or" },
        { MACHINE(""), "!StartAt is `A`" },
        { "[]", "!a definition is an object" },
        { "{`QueryLanguage`:`JSONata`}", "!QueryLanguage `JSONata` is not supported" },
        { ONE("`Type`:`Loop`"), "!Type `Loop` is not supported" },
        { ONE("`Type`:`Pass`,`Assign`:{}"), "!Assign is not supported: it belongs to variables" },
        { ONE("`Type`:`Pass`,`Retry`:[]"), "!`Retry` is not supported in a Pass state" },
        { ONE("`Type`:`Wait`,`Seconds`:1,`SecondsPath`:`$`"), "!exclude each other" },
        { ONE("`Type`:`Wait`,`Seconds`:1.5"), "!Seconds must be an integer" },
        { ONE(ARN("f") ",`HeartbeatSeconds`:1"), "!HeartbeatSeconds is not supported" },
        { ONE("`Type`:`Task`,`Resource`:`arn:aws:states:::sqs:sendMessage.waitForTaskToken`"),
          "!waitForTaskToken is not supported" },
        { ONE(INVOKE ",`Parameters`:{`FunctionName`:`f`,`ClientContext`:``}"), "!`ClientContext`" },
        { ONE(INVOKE ",`Parameters`:{}"), "!FunctionName is missing" },
        { ONE(ARN("f") ",`Retry`:[{`ErrorEquals`:[`States.ALL`]},{`ErrorEquals`:[`A`]}]"),
          "!States.ALL must stand alone" },
        { ONE(ARN("f") ",`Retry`:[{`ErrorEquals`:[`States.All`]}]"), "!no error `States.All`" },
        { ONE("`Type`:`Map`,`ItemProcessor`:{`ProcessorConfig`:{`Mode`:`DISTRIBUTED`}}"),
          "!Mode `DISTRIBUTED` is not supported" },
        { ONE("`Type`:`Map`,`ItemProcessor`:" CALLING("A", "f")), "!two states have the name `A`" },
        { ONE("`Type`:`Map`,`ItemProcessor`:" BRANCH("B", "`Type`:`Pass`,`Next`:`A`")),
          "!state `B`: Next is `A`, but this branch has no such state" },
    };

    for (size_t i = 0; i < COUNT(cases); i++)
        check(cases[i][0], "1", cases[i][1]);
}

#define FOREVER(fields)                                                                            \
    MACHINE("`A`:{" fields ",`Next`:`C`},`Z`:{`Type`:`Succeed`},`C`:{`Type`:`Choice`,"             \
            "`Choices`:[{`Variable`:`$`,`IsNull`:true,`Next`:`Z`}],`Default`:`A`}")

static void a_loop_ends_at_a_limit_and_lets_others_run(void **state)
{
    check(FOREVER("`Type`:`Pass`"), "1", "!States.Runtime: the execution has made 25000 trans");
    assert_in_range(seen.turns, 25, 1000);
    check(FOREVER("`Type`:`Pass`,`Parameters`:{`a.$`:`$`,`b.$`:`$`}"), "1",
          "!States.DataLimitExceeded: the output of the state `A` is longer than 256 KiB");
    check(FOREVER("`Type`:`Pass`,`Parameters`:{`a.$`:`$`,`b.$`:`$..none`}"), "1",
          "!more than 128 levels deep");
}

static void much_data_and_much_work_are_bounded(void **state)
{
#define EACH(name, inner)                                                                          \
    "`" name "`:{`Type`:`Map`,`ItemsPath`:`$$.Execution.Input[0]`,`End`:true,`ItemProcessor`:"     \
    "{`StartAt`:" inner "}}"
    struct buffer b = { 0 };

    buffer_put_text(&b, "[[0");
    for (int i = 1; i < 99; i++)
        buffer_print(&b, ",%d", i);
    buffer_put_text(&b, "]]");
    check(MACHINE(
              EACH("A", "`B`,`States`:{" EACH(
                            "B", "`C`,`States`:{" EACH("C", "`D`,`States`:{`D`:{" ARN(
                                                                "hang") ",`End`:true}}") "}") "}")),
          buffer_text(&b), "!States.Timeout");
    assert_in_range(seen.open_max, 40, 1000);

    b.bytes = 0;
    buffer_put_text(&b, "[0");
    while (b.bytes < 200000)
        buffer_print(&b, ",%zu", b.bytes);
    buffer_put_text(&b, "]");
    check(ONE("`Type`:`Pass`,`InputPath`:`$[?(@ == $[-1])]`"), buffer_text(&b), "!than 32 MiB");
    check(ONE("`Type`:`Map`,`ItemSelector`:{`all.$`:`$`},`ItemProcessor`:" CALLING("B", "echo")),
          buffer_text(&b), "!States.DataLimitExceeded: the result of the state `A`");
    check(ONE("`Type`:`Pass`,`Parameters`:{`v.$`:`States.Array($,$,$,$,$,$,$)`}"), buffer_text(&b),
          "!States.DataLimitExceeded");
    check(ONE("`Type`:`Pass`,`Parameters`:{`v.$`:`States.ArrayUnique($)`},`OutputPath`:`$.v[1]`"),
          buffer_text(&b), "2");
    buffer_print(&b, "%70000s", "");
    check(ONE("`Type`:`Pass`"), buffer_text(&b), "!the input is longer than 256 KiB");
    check(ONE("`Type`:`Pass`"), "{`a`:1,`a`:2}", "!the input is not JSON: 1:8");
    buffer_fini(&b);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(numbers_that_pass_through_stay_as_they_are_written),
        cmocka_unit_test(paths_select_one_value_or_a_list),
        cmocka_unit_test(the_intrinsic_functions_compute_as_on_aws),
        cmocka_unit_test(a_state_filters_its_input_and_places_its_result),
        cmocka_unit_test(a_choice_compares_values_of_its_operators_type),
        cmocka_unit_test(results_and_errors_have_the_shapes_of_aws),
        cmocka_unit_test(retries_wait_as_their_retrier_says),
        cmocka_unit_test(a_catcher_takes_what_it_names),
        cmocka_unit_test(time_limits_cancel_calls),
        cmocka_unit_test(parallel_joins_in_order_and_a_failure_cancels_the_rest),
        cmocka_unit_test(map_runs_so_many_items_at_a_time),
        cmocka_unit_test(a_key_names_the_state_the_item_and_the_visit),
        cmocka_unit_test(a_definition_is_refused_by_name_and_place),
        cmocka_unit_test(a_loop_ends_at_a_limit_and_lets_others_run),
        cmocka_unit_test(much_data_and_much_work_are_bounded),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
