/*
 * fuzz_mapping.c - a mapping, and a body that it reads. The mapping compiles, or its error has a
 * place. The body is refused with a sentence, or becomes events that the workers' stages accept.
 *
 * The input is a mapping or the name of a ready one, then a line "---", then the body.
 */
#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/json/json_check.h"
#include "base/protobuf/event_extra.h"
#include "ingest/core/core.h"
#include "ingest/protocol/http_events.h"
#include "net/known_trades.h"
#include "tests/lib/line.h"
#include "tests/lib/sample.h"

static int result_count(void *count, const struct mapped *result)
{
    struct trade_fields f;

    if (result->kind == MAPPED_EVENT && trade_fields_read(&f, result->event, result->bytes))
        (void)trade_digest_make(&f);
    ++*(size_t *)count;
    return 0;
}

/* The objects that wait for a recording's first time are neither lost nor taken twice. */
static void recording_check(const struct mapping *m, const char *body, const char *end)
{
    static struct mapper *x;
    struct mapping_fault fault;
    size_t results[2] = { 0 };

    if (x == NULL && mapper_open(&x) < 0)
        abort();
    for (unsigned i = 0; i < 2; i++) {
        const struct mapping_context c = {
            "fuzz",        SAMPLE_TIME_NS,       .is_recording = i,
            .symbol = "A", .take = result_count, .take_arg = &results[i]
        };

        if (mapper_begin(x, m, &c, &fault) < 0)
            return;
        for (const char *at = body, *next; (next = memchr(at, '\n', (size_t)(end - at)));
             at = next + 1) {
            if (next > at)
                mapper_object(x, at, (size_t)(next - at), NULL, 1);
        }
        mapper_end(x);
    }
    assert(results[0] == results[1]);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t bytes);

#define BODY_BYTES_MAX 65536u
#define DIVIDER        "\n---\n"

static int type_of(void *arg, const char *name) { return settings_type(arg, name); }

/* Only a mapping's own times, its own types and the size of events are left to the stages. */
static void event_check(struct line *l, struct slice event, bool is_open)
{
    const unsigned reason = line_validate(l, event.data, event.bytes);

    assert(reason == REASON(REASON_NONE) ||
           (reason == REASON(DECODE_BOUNDS) && event.bytes > 16384) ||
           (!is_open && (reason == REASON(TIMESTAMP_PAST) || reason == REASON(TIMESTAMP_FUTURE) ||
                         reason == REASON(TYPE_UNKNOWN))));
    line_reset(l);
}

static void body_check(const struct mapping *m, bool is_open, const char *body, size_t bytes)
{
    static struct slice slices[BATCH_EVENTS_MAX];
    static struct http_reader *reader;
    static struct line *l;
    const struct http_form form = { .mapping = m,
                                    .source = "fuzz",
                                    .now_ns = SAMPLE_TIME_NS,
                                    .file = "20261221_A_Trade_Tick.zip/A-trades-2026-12-21.csv",
                                    .symbol = bytes % 4 != 0 ? "A" : NULL,
                                    .date = bytes % 4 != 1 ? "2026-12-21" : NULL,
                                    .zone = bytes % 4 != 2 ? "America/New_York" : NULL,
                                    .levels_max = is_open ? 0 : bytes % 3 };
    struct http_events e;
    struct event_extra extra;
    size_t at;

    if (reader == NULL && http_reader_open(&reader, BODY_BYTES_MAX, 2 * BODY_BYTES_MAX) < 0)
        abort();
    l = l != NULL ? l : line_new();
    http_events_read(reader, &form, (const uint8_t *)body, bytes, (struct http_text){ "", 0 },
                     type_of, &l->admission.settings, slices, BATCH_EVENTS_MAX, &e);
    assert(e.status == 0 ? e.n + e.left_out > 0 : e.error[0] != '\0');
    for (uint32_t i = 0; e.status == 0 && i < e.n; i++)
        event_check(l, slices[i], is_open);
    /* `open` takes every object with a type, and keeps it. */
    if (is_open && json_check(body, bytes, &at) == NULL && body[0] == '{' &&
        json_member((struct json_slice){ body, body + at }, "type", 4).at != NULL) {
        assert(e.status == 0 && e.n == 1 &&
               event_extra_of(&extra, slices[0].data, slices[0].bytes));
        assert((size_t)(extra.json.end - extra.json.at) == at &&
               memcmp(extra.json.at, body, at) == 0);
    }
}

static void recognise(const struct mapping *m, const char *body, size_t bytes)
{
    static struct mapper *x;

    if (x == NULL && mapper_open(&x) < 0)
        abort();
    mapper_recognises(x, m,
                      &(struct mapping_sample){
                          .file = "a/A_2026-12-21.json", .json = body, .json_bytes = bytes });
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t bytes)
{
    static struct mapping_set *ready;
    const char *text = (const char *)data, *end = memmem(data, bytes, DIVIDER, strlen(DIVIDER));
    char error[MAPPING_ERROR_BYTES], name[MAPPING_NAME_MAX + 1];
    const struct named_mapping *named;
    struct mapping *m = NULL;
    unsigned line, column;

    if (end == NULL || bytes > BODY_BYTES_MAX || end - text > MAPPING_TEXT_BYTES_MAX)
        return 0;
    ready = ready != NULL ? ready : mapping_set_make("", 0);
    snprintf(name, sizeof name, "%.*s", (int)(end - text), text);
    named = mapping_set_find(ready, name);
    if (named == NULL && mapping_compile(&m, "m", text, (size_t)(end - text), error) < 0) {
        assert(sscanf(error, "m:%u:%u: ", &line, &column) == 2 && line > 0 && column > 0);
        return 0;
    }
    end += strlen(DIVIDER);
    body_check(named != NULL ? named->mapping : m, strcmp(name, "open") == 0, end,
               (size_t)(text + bytes - end));
    recognise(named != NULL ? named->mapping : m, end, (size_t)(text + bytes - end));
    recording_check(named != NULL ? named->mapping : m, end, text + bytes);
    mapping_free(m);
    return 0;
}
