/*
 * spans.c - see spans.h.
 */
#include "telemetry/trace/spans.h"

#include <stdio.h>
#include <string.h>

#include "base/utf8.h"
#include "telemetry/ledger.h"

struct maker {
    const struct trace *trace;
    const uint8_t *random;
    otlp_Span *span;
    size_t n;
};

static otlp_KeyValue *put_key(otlp_KeyValue *ret, const char *key)
{
    assert(strlen(key) < sizeof ret->key);
    memset(ret, 0, sizeof *ret);
    strcpy(ret->key, key);
    ret->has_value = true;
    return ret;
}

void spans_put_text(otlp_KeyValue *ret, const char *key, const char *value)
{
    otlp_AnyValue *v = &put_key(ret, key)->value;
    size_t n = strnlen(value, sizeof v->value.string_value - 1);

    while (n > 0 && !utf8_valid(value, n)) /* cut inside of a character */
        n--;
    v->which_value = otlp_AnyValue_string_value_tag;
    memcpy(v->value.string_value, value, n);
}

void spans_put_number(otlp_KeyValue *ret, const char *key, uint64_t value)
{
    otlp_AnyValue *v = &put_key(ret, key)->value;

    v->which_value = otlp_AnyValue_int_value_tag;
    v->value.int_value = (int64_t)value;
}

/* Adds a span between two monotonic times. The first one is the parent of the others. */
static otlp_Span *put_span(struct maker *m, const char *name, uint64_t from_ns, uint64_t to_ns)
{
    const struct trace *t = m->trace;
    const bool begins = !trace_is_wanted(t->parent);
    otlp_Span *s = &m->span[m->n];

    assert(m->n < SPANS_MAX && strlen(name) < sizeof s->name && from_ns >= t->begun_ns);
    memset(s, 0, sizeof *s);
    memcpy(s->trace_id, begins ? m->random : t->parent, sizeof s->trace_id);
    memcpy(s->span_id, m->random + 16 + 8 * m->n, sizeof s->span_id);
    s->parent_span_id.size = m->n > 0 || !begins ? 8 : 0;
    memcpy(s->parent_span_id.bytes, m->n > 0 ? m->span[0].span_id : t->parent + 16, 8);
    strcpy(s->name, name);
    s->kind = otlp_SpanKind_SPAN_KIND_INTERNAL;
    s->start_time_unix_nano = t->begun_unix_ns + (from_ns - t->begun_ns);
    s->end_time_unix_nano = s->start_time_unix_nano + (to_ns > from_ns ? to_ns - from_ns : 0);
    s->flags = begins ? 1 : t->parent[TRACE_PARENT_BYTES - 1];
    m->n++;
    return s;
}

static void put_error(otlp_Span *s, const char *message)
{
    s->has_status = true;
    s->status.code = otlp_StatusCode_STATUS_CODE_ERROR;
    snprintf(s->status.message, sizeof s->status.message, "%s", message);
}

static void put_result(otlp_Span *s, const struct trace *t)
{
    const uint32_t refused = t->events - t->accepted - t->duplicates;
    otlp_KeyValue *a = s->attributes;
    char message[sizeof s->status.message];

    assert(t->accepted + t->duplicates <= t->events);
    spans_put_number(a++, "sluice.events", t->events);
    spans_put_number(a++, "sluice.accepted", t->accepted);
    spans_put_number(a++, "sluice.duplicates", t->duplicates);
    spans_put_number(a++, "sluice.refused", refused);
    if (t->index > 0)
        spans_put_number(a++, "sluice.log_index", t->index);
    s->attributes_count = (pb_size_t)(a - s->attributes);
    if (refused == 0)
        return;
    snprintf(message, sizeof message, "events refused: %u", refused);
    put_error(s, t->request ? message : reason_name(t->reason));
}

size_t spans_make(const struct trace *t, const uint8_t random[SPANS_RANDOM_BYTES],
                  otlp_Span ret[SPANS_MAX])
{
    static const char *const stage[TRACE_STAGES] = { "decode", "validate", "enrich", "batch" };
    struct maker m = { .trace = t, .random = random, .span = ret };
    uint64_t at = t->begun_ns, end = at;

    for (unsigned i = 0; i < TRACE_STAGES; i++)
        end += t->stage_ns[i];
    end = t->answered_ns > end ? t->answered_ns : end;
    end = t->region_ns > end ? t->region_ns : end;
    put_result(put_span(&m, t->request ? "ingest request" : "ingest event", at, end), t);
    ret[0].kind = t->request ? otlp_SpanKind_SPAN_KIND_SERVER : otlp_SpanKind_SPAN_KIND_CONSUMER;
    for (unsigned i = 0; i < TRACE_STAGES; i++) {
        put_span(&m, stage[i], at, at + t->stage_ns[i]);
        at += t->stage_ns[i];
    }
    if (t->accepted + t->duplicates == 0)
        return m.n;
    put_span(&m, "commit", at, t->answered_ns);
    if (t->region_ns == 0)
        return m.n;
    at = t->answered_ns > at ? t->answered_ns : at;
    put_span(&m, "commit in both regions", at, t->region_ns);
    if (t->region_missing)
        put_error(&ret[m.n - 1], "the other region did not confirm in time");
    return m.n;
}
