/*
 * fuzz_event_json.c - any bytes as a stored event: its JSON form is JSON, and patterns see the
 * same in the event as in that.
 */
#include <assert.h>
#include <string.h>

#include "base/json/json_tree.h"
#include "event/event_json.h"
#include "pattern/pattern.h"
#include "tests/lib/line.h"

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
    static char json[EVENT_JSON_BYTES_MAX];
    static struct pattern *pattern[PATTERNS];
    static struct event_view view;
    static struct line *l;
    struct text_fault fault;
    struct json_tree tree;
    ssize_t n;

    if (l == NULL) {
        l = line_new();
        patterns_compile(pattern);
    }
    if (bytes == 0 || bytes > EVENT_BYTES_MAX || event_view_init(&view, data, bytes, NULL, 0, NULL))
        return 0;
    n = event_json_put(json, sizeof json, &view);
    if (line_validate(l, data, bytes) != 0)
        return 0;
    assert(n > 0);
    assert(json_tree_read(&tree, json, (size_t)n, &fault) == 0);
    assert(tree.node[1].value.kind == VALUE_OBJECT);
    json_tree_fini(&tree);
    for (size_t i = 0; i < PATTERNS; i++) {
        int matches = pattern_match_json(pattern[i], json, (size_t)n, &fault);

        assert(event_view_init(&view, data, bytes, NULL, 0, NULL) == 0);
        assert(pattern_match_event(pattern[i], &view) == matches);
    }
    return 0;
}
