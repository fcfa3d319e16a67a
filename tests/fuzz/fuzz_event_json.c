/*
 * fuzz_event_json.c - any bytes as a stored event: each of its shapes is JSON, and patterns see
 * the same in the event as in that. The two decoders of `sluice tail` agree, and its line fits.
 */
#include <assert.h>
#include <errno.h>
#include <string.h>

#include "base/json/json_tree.h"
#include "cli/print/print_event.h"
#include "event/event_json.h"
#include "pattern/pattern.h"
#include "tests/lib/line.h"
#include "tests/lib/same_decode.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t bytes);

static const char *const patterns[] = {
    "{\"type\": [\"trade\", \"64\"]}",
    "{\"id\": [{\"prefix\": \"hex:\"}]}",
    "{\"price\": [{\"numeric\": [\">\", 0]}], \"size\": [{\"exists\": true}]}",
    "{\"bidPrice\": [{\"exists\": false}], \"askPrice\": [{\"anything-but\": 1.01}]}",
    "{\"bids\": {\"orders\": [{\"exists\": false}], \"size\": [{\"numeric\": [\"<\", 3]}]}}",
    "{\"asks\": {\"$or\": [{\"price\": [10.01, 1001]}, {\"size\": [{\"exists\": false}]}]}}",
    "{\"$or\": [{\"sequence\": [1]}, {\"body\": [{\"wildcard\": \"*a*\"}]}]}",
    "{\"bodyBase64\": [{\"suffix\": \"=\"}]}",
    "{\"attributes\": {\"desk\": [{\"suffix\": \"rich\"}], \"feed\": [\"\"]}}",
    "{\"traceparent\": [{\"prefix\": \"00-0\"}], \"attributes.a.b\": [{\"exists\": false}]}",
    "{\"extra\": {\"a\": {\"b\": [1.5], \"c\": [null]}}, \"extraIsWhole\": [{\"exists\": false}]}",
    "{\"extra.a\": {\"c\": [{\"exists\": false}]}, \"envelope.source\": [{\"prefix\": \"s\"}]}",
    "{\"source\": [\"shop\"], \"resources\": [\"r\"], \"time\": [{\"suffix\": \"Z\"}]}",
    "{\"detail\": {\"$or\": [{\"type\": [\"trade\"]}, {\"a\": {\"b\": [-2000]}}]}}",
    "{\"detail\": {\"timestamp\": [{\"prefix\": \"2\"}], \"bids\": {\"size\": [1]}}}",
};

#define PATTERNS (sizeof patterns / sizeof *patterns)

static void patterns_compile(struct pattern **ret)
{
    struct text_fault fault;

    for (size_t i = 0; i < PATTERNS; i++) {
        int rc =
            pattern_compile(&ret[i], patterns[i], strlen(patterns[i]), PATTERN_OF_EVENTS, &fault);

        assert(rc == 0);
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t bytes)
{
    static char json[EVENT_SHAPES][EVENT_JSON_BYTES_MAX];
    static struct pattern *pattern[PATTERNS];
    static struct event_view view;
    static struct line *l;
    static FILE *nowhere;
    struct text_fault fault;
    struct json_tree tree;
    ssize_t n[EVENT_SHAPES];

    if (l == NULL) {
        l = line_new();
        patterns_compile(pattern);
        nowhere = fopen("/dev/null", "w");
        assert(nowhere != NULL);
    }
    (void)same_decode(data, bytes);
    (void)event_print_json(nowhere, data, bytes);
    if (bytes == 0 || bytes > EVENT_BYTES_MAX || event_view_init(&view, data, bytes, NULL, 0, NULL))
        return 0;
    for (enum event_shape s = 0; s < EVENT_SHAPES; s++)
        n[s] = event_shape_put(json[s], sizeof json[s], &view, s);
    if (line_validate(l, data, bytes) != 0)
        return 0;
    for (enum event_shape s = 0; s < EVENT_SHAPES; s++) {
        assert(n[s] > 0);
        assert(json_tree_read(&tree, json[s], (size_t)n[s], &fault) == 0);
        assert(tree.node[1].value.kind == VALUE_OBJECT);
        json_tree_fini(&tree);
    }
    for (size_t i = 0; i < PATTERNS; i++) {
        const enum event_shape s =
            pattern_is_of_envelope(pattern[i]) ? EVENT_SHAPE_ENVELOPE : EVENT_SHAPE_FLAT;
        const int wanted = pattern_match_json(pattern[i], json[s], (size_t)n[s], &fault);

        assert(event_view_init(&view, data, bytes, NULL, 0, NULL) == 0);
        /* A path that names with points spell in too many ways has no answer as JSON. */
        assert(pattern_match_event(pattern[i], &view) == wanted || wanted == -EINVAL);
    }
    return 0;
}
