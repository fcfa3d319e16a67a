/*
 * fuzz_pattern_set.c - patterns, one a line, an empty line, and any bytes as a stored event: their
 * set finds the same patterns as a loop over them does, in that event and in some of a feed.
 */
#include <assert.h>
#include <errno.h>
#include <string.h>

#include "pattern/pattern_set.h"
#include "tests/lib/line.h"
#include "tests/lib/sample.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t bytes);

#define PATTERNS_MAX 64u

static struct pattern *pattern[PATTERNS_MAX];
static uint32_t patterns;

static void compare(struct pattern_set *set, const uint8_t *event, size_t bytes, bool is_valid)
{
    static struct event_view view;
    uint32_t found[PATTERNS_MAX];
    uint64_t is_found = 0;
    int n;

    if (event_view_init(&view, event, bytes, NULL, 0, NULL) < 0)
        return;
    n = pattern_set_match(set, &view, found);
    assert(n >= 0 || (n == -EBADMSG && !is_valid));
    for (int i = 0; i < n; i++) {
        assert(found[i] < patterns && (is_found >> found[i] & 1) == 0);
        is_found |= UINT64_C(1) << found[i];
    }
    for (uint32_t i = 0; n >= 0 && i < patterns; i++) {
        int matches = pattern_match_event(pattern[i], &view);

        /* Only that one finds a broken part which reads it. */
        assert(matches == (int)(is_found >> i & 1) || (matches == -EBADMSG && !is_valid));
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t bytes)
{
    static const unsigned types[] = { 1, 2, 3, SAMPLE_CUSTOM };
    static uint8_t sample[4][4096];
    static size_t sample_bytes[4];
    static struct line *l;
    struct pattern_set *set;
    const uint8_t *end;
    int rc;

    for (size_t i = 0; l == NULL && i < 4; i++)
        sample_bytes[i] = sample_event(sample[i], sizeof sample[i],
                                       &(struct sample){ types[i], i, .attributes = i != 1 });
    l = l != NULL ? l : line_new();
    while (bytes > 0 && patterns < PATTERNS_MAX && (end = memchr(data, '\n', bytes)) != NULL) {
        size_t n = (size_t)(end - data);
        struct text_fault fault;

        patterns += pattern_compile(&pattern[patterns], (const char *)data, n, PATTERN_OF_EVENTS,
                                    &fault) == 0;
        data += n + 1;
        bytes -= n + 1;
        if (n == 0)
            break;
    }
    rc = pattern_set_make(&set, (const struct pattern *const *)pattern, patterns);
    assert(rc == 0);
    if (bytes > 0 && bytes <= EVENT_BYTES_MAX)
        compare(set, data, bytes, line_validate(l, data, bytes) == 0);
    for (size_t i = 0; i < 4; i++)
        compare(set, sample[i], sample_bytes[i], true);
    pattern_set_free(set);
    while (patterns > 0)
        pattern_free(pattern[--patterns]);
    return 0;
}
