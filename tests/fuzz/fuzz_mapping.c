/*
 * fuzz_mapping.c - a mapping, and a body that it reads. The mapping compiles, or its error has a
 * place. The body is refused with a sentence, or becomes events that the workers' stages accept.
 * As a broker's message, also without the mapping, it is either covered, or lost and missing.
 *
 * The input is a mapping or the name of a ready one, then a line "---", then the body.
 */
#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <xxhash.h>

#include "base/json/json_check.h"
#include "base/protobuf/event_extra.h"
#include "collect/broker/broker.h"
#include "ingest/core/core.h"
#include "ingest/protocol/http_events.h"
#include "net/trades/known_trades.h"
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

static void request_check(const struct mapping *m, bool is_open, const char *body, size_t bytes)
{
    static struct slice slices[BATCH_EVENTS_MAX];
    static struct http_reader *reader;
    static struct line *l;
    struct http_form form = { .mapping = m,
                              .source = "fuzz",
                              .now_ns = SAMPLE_TIME_NS,
                              .file = "20261221_A_Trade_Tick.zip/A-trades-2026-12-21.csv",
                              .symbol = bytes % 4 != 0 ? "A" : NULL,
                              .date = bytes % 4 != 1 ? "2026-12-21" : NULL,
                              .zone = bytes % 4 != 2 ? "America/New_York" : NULL };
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
    /* Of a shipper's body, each event has an id, unless it stands for a bad record. */
    form.is_shipper = true;
    http_events_read(reader, &form, (const uint8_t *)body, bytes, (struct http_text){ "", 0 },
                     type_of, &l->admission.settings, slices, BATCH_EVENTS_MAX, &e);
    for (uint32_t i = 0; e.status == 0 && i < e.n; i++)
        assert(slices[i].bytes == 1 ? e.unreadable != NULL
                                    : http_event_names(slices[i]).id.bytes > 0);
}

/* It stands in for the collector's feed. */
struct feed {
    uint64_t digest, ranges, missing, lost;
};

const char *feed_source(const struct feed *f) { return "fuzz"; }
const char *feed_name(const struct feed *f) { return "fuzz"; }
int feed_wait(struct feed *f, struct pollfd *fd, unsigned n, uint64_t until_ns) { return 0; }
void feed_error(struct feed *f, const char *format, ...) {}
void feed_notice(struct feed *f, const char *format, ...) {}
void feed_stream_fail(struct feed *f, const char *stream, const char *format, ...) {}
bool feed_gaps_take(struct feed *f, struct feed_gaps *ret) { return false; }
void feed_lose(struct feed *f, const char *format, ...) { f->lost++; }
static int no_type(void *arg, const char *name) { return -ENOENT; }

const struct mapping *feed_mapping(struct feed *f, const char *name, char error[YAML_ERROR_BYTES])
{
    abort();
}

struct mapping_context feed_mapping_context(struct feed *f)
{
    return (struct mapping_context){ "fuzz", .symbol = "A", .type_of = no_type };
}

void feed_cover(struct feed *f, const struct feed_range *r)
{
    f->ranges += r->last - r->first + 1;
    f->missing += r->is_missing;
}

void feed_event(struct feed *f, const uint8_t *event, size_t bytes)
{
    struct trade_fields fields;

    (void)trade_fields_read(&fields, event, bytes);
    assert(f->ranges == 0 && fields.event[sluice_v1_Event_id_tag].n > 0);
    f->digest = XXH3_64bits_withSeed(event, bytes, f->digest);
}

/* A message that comes again gives the same events. Nothing connects to the server. */
static void broker_check(const struct mapping *m, const char *body, size_t bytes)
{
    static struct yaml_node from = { YAML_SCALAR, .name = "from", .text = "nats" };
    static struct yaml_node servers = { YAML_SCALAR, .name = "servers",
                                        .text = "nats://127.0.0.1:1", .next = &from };
    static struct yaml_node topics = { YAML_SEQUENCE, .name = "topics", .first = &from,
                                       .next = &servers };
    static struct library library = { .functions = &library, .is_loaded = true };
    static struct broker b;
    static struct feed f;
    char error[YAML_ERROR_BYTES];
    uint64_t digest[2];

    if (b.feed == NULL &&
        broker_init(&b, &library, &f, "fuzz", &(struct yaml_node){ YAML_MAPPING, .first = &topics },
                    error) < 0)
        abort();
    b.mapping = m;
    b.context.id_wins = bytes % 5 == 0;
    for (unsigned i = 0; i < 2; i++) {
        f = (struct feed){ 0 };
        broker_take(&b, &(struct feed_range){ .to_ns = SAMPLE_TIME_NS }, 0, body, bytes);
        assert(f.ranges == 1 && f.missing == f.lost);
        digest[i] = f.digest;
    }
    assert(digest[0] == digest[1]);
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
    request_check(named != NULL ? named->mapping : m, strcmp(name, "open") == 0, end,
                  (size_t)(text + bytes - end));
    recognise(named != NULL ? named->mapping : m, end, (size_t)(text + bytes - end));
    recording_check(named != NULL ? named->mapping : m, end, text + bytes);
    broker_check(named != NULL ? named->mapping : m, end, (size_t)(text + bytes - end));
    broker_check(NULL, end, (size_t)(text + bytes - end));
    mapping_free(m);
    return 0;
}
