/*
 * put_events.c - checks the entries of PutEvents, and makes an event of each good one.
 *
 * As at EventBridge, a member of the wrong type or past its limit refuses the whole call, and a
 * missing member or a bad Detail only its entry. The mapping `open` makes the event from Detail;
 * the other members are added to it as its envelope and its trace context.
 */
#include "ingest/protocol/put_events.h"

#include <assert.h>
#include <stdio.h>
#include <string.h>

#include "base/clock.h"
#include "base/hash.h"
#include "base/json/json_check.h"
#include "base/json/json_tree.h"
#include "base/format_rest.h"
#include "base/protobuf/event_extra.h"
#include "base/protobuf/wire.h"
#include "base/text.h"

#define SERIALIZATION "SerializationException"
#define VALIDATION    "ValidationException"
#define ARGUMENT      "InvalidArgument"
#define TIME_BYTES    14u /* a Time counts as so many */

enum entry_member { SOURCE, DETAIL_TYPE, DETAIL, RESOURCES, TIME, BUS, TRACE, MEMBERS };

static const struct {
    const char *name;
    enum value_kind kind;
    uint32_t characters_max; /* of a text, or of each text of a list; 0: any number */
    const char *envelope_name;
} members[MEMBERS] = {
    [SOURCE] = { "Source", VALUE_TEXT, 256, "source" },
    [DETAIL_TYPE] = { "DetailType", VALUE_TEXT, 128, "detail-type" },
    [DETAIL] = { "Detail", VALUE_TEXT, 0, NULL },
    [RESOURCES] = { "Resources", VALUE_LIST, 2048, "resources" },
    [TIME] = { "Time", VALUE_NUMBER, 0, "time" },
    [BUS] = { "EventBusName", VALUE_TEXT, 1600, "event-bus-name" },
    [TRACE] = { "TraceHeader", VALUE_TEXT, 500, NULL },
};

struct entry {
    const struct json_node *member[MEMBERS]; /* NULL: absent, or null */
};

struct reading {
    const struct put_events_reader *reader;
    const struct http_request *request;
    struct put_events_call *call;
    struct json_tree tree;
    struct entry entry[PUT_EVENTS_ENTRIES_MAX];
    size_t bytes; /* as EventBridge counts them */
    uint8_t digest[SHA256_BYTES];
};

__attribute__((format(printf, 4, 5))) static bool fail(struct put_events_error *e, const char *code,
                                                       const char *member, const char *format, ...)
{
    e->code = code;
    e->member = member;
    FORMAT_REST(e->message, sizeof e->message, format);
    utf8_end_whole(e->message);
    return false;
}

/* --- the call -------------------------------------------------------------------------------- */

static const struct json_node *member_of(const struct json_tree *t, const struct json_node *object,
                                         const char *name)
{
    JSON_EACH (m, t, object) {
        if (http_text_is((struct http_text){ m->name, m->name_bytes }, name))
            return m->value.kind != VALUE_NULL ? m : NULL;
    }
    return NULL;
}

static bool value_check(struct reading *x, enum entry_member m, struct value v,
                        enum value_kind kind)
{
    const char *name = members[m].name;
    uint32_t characters = 0;

    if (v.kind != kind)
        return fail(&x->call->error, SERIALIZATION, name, "%s of entry %u has the wrong type.",
                    name, x->call->entries);
    for (uint32_t i = 0; kind == VALUE_TEXT && members[m].characters_max > 0 && i < v.bytes; i++)
        characters += (v.text[i] & 0xc0) != 0x80;
    if (characters > members[m].characters_max)
        return fail(&x->call->error, VALIDATION, name,
                    "%s of entry %u must have length less than or equal to %u.", name,
                    x->call->entries, members[m].characters_max);
    if (m != BUS && m != TRACE)
        x->bytes += m == TIME ? TIME_BYTES : kind == VALUE_TEXT ? v.bytes : 0;
    return true;
}

static bool entry_check(struct reading *x, const struct json_node *object)
{
    struct entry *e = &x->entry[x->call->entries++];

    if (object->value.kind != VALUE_OBJECT)
        return fail(&x->call->error, SERIALIZATION, "Entries", "Entry %u is not an object.",
                    x->call->entries);
    for (enum entry_member m = 0; m < MEMBERS; m++) {
        e->member[m] = member_of(&x->tree, object, members[m].name);
        if (e->member[m] != NULL && !value_check(x, m, e->member[m]->value, members[m].kind))
            return false;
    }
    if (e->member[RESOURCES] == NULL)
        return true;
    JSON_EACH (resource, &x->tree, e->member[RESOURCES]) {
        if (!value_check(x, RESOURCES, resource->value, VALUE_TEXT))
            return false;
    }
    return true;
}

static bool call_check(struct reading *x, struct http_text body)
{
    struct put_events_error *error = &x->call->error;
    const struct json_node *list;
    struct text_fault fault = { 0 };

    if (json_tree_read(&x->tree, body.at, body.bytes, &fault) < 0)
        return fail(error, SERIALIZATION, NULL, "The body is not JSON: %s (line %u, character %u).",
                    fault.sentence, fault.line, fault.column);
    if (x->tree.node[1].value.kind != VALUE_OBJECT)
        return fail(error, SERIALIZATION, NULL, "The body is not a JSON object.");
    list = member_of(&x->tree, &x->tree.node[1], "Entries");
    if (list != NULL && list->value.kind != VALUE_LIST)
        return fail(error, SERIALIZATION, "Entries", "Entries is not a list.");
    if (list == NULL || list->first == 0)
        return fail(error, VALIDATION, "Entries",
                    "Entries must have length greater than or equal to 1.");
    JSON_EACH (object, &x->tree, list) {
        if (x->call->entries == PUT_EVENTS_ENTRIES_MAX)
            return fail(error, VALIDATION, "Entries",
                        "Entries must have length less than or equal to %u.",
                        PUT_EVENTS_ENTRIES_MAX);
        if (!entry_check(x, object))
            return false;
    }
    if (x->bytes > PUT_EVENTS_BYTES_MAX)
        return fail(error, VALIDATION, "Entries",
                    "The total size of the entries is over the limit of 256 KiB.");
    return true;
}

/* --- the envelope ---------------------------------------------------------------------------- */

/* Seconds since 1970. The envelope has no fractions. */
static bool time_text(struct value v, char ret[TEXT_TIME_BYTES_MAX])
{
    struct text_decimal d;

    if (text_decimal_round(v.text, v.bytes, 9, &d) < 0 || (d.negative && d.digits > 0))
        return false;
    for (; d.scale > 0; d.scale--)
        d.digits /= 10;
    if (d.digits > UINT64_MAX / NS_PER_S)
        return false;
    text_time_put(ret, d.digits * NS_PER_S);
    memcpy(strchr(ret, '.'), "Z", sizeof "Z");
    return true;
}

/* A rule can name its bus in one way, whether a producer gives the name or the ARN. */
static struct value bus_name(struct value v)
{
    const char *arn = strncmp(v.text, "arn:", 4) == 0 ? strstr(v.text, ":event-bus/") : NULL;
    const char *name = arn != NULL ? arn + strlen(":event-bus/") : v.text;

    v.bytes = strcmp(name, "default") == 0 ? 0 : v.bytes - (uint32_t)(name - v.text);
    v.text = name;
    return v;
}

/* Writes a separator and a text, and keeps room for what must follow. NULL: it does not fit. */
static char *text_put(char *at, const char *end, char separator, const char *text, size_t bytes)
{
    if (at == NULL || (size_t)(end - at) < 6 * bytes + 8)
        return NULL;
    *at++ = separator;
    return at + text_json_put(at, text, bytes);
}

static char *envelope_put(const struct reading *x, const struct entry *e, const char *time,
                          char *at, const char *end)
{
    for (enum entry_member m = 0; m < MEMBERS && at != NULL; m++) {
        const char *name = members[m].envelope_name;
        struct value v = e->member[m] != NULL ? e->member[m]->value : (struct value){ 0 };

        if (name == NULL || v.kind == VALUE_NONE)
            continue;
        if (m == TIME)
            v = (struct value){ VALUE_TEXT, (uint32_t)strlen(time), time };
        if (m == BUS)
            v = bus_name(v);
        if (m == RESOURCES ? e->member[m]->first == 0 : v.bytes == 0)
            continue;
        at = text_put(at, end, m == SOURCE ? '{' : ',', name, strlen(name));
        if (m != RESOURCES) {
            at = text_put(at, end, ':', v.text, v.bytes);
        } else if (at != NULL) {
            *at++ = ':';
            JSON_EACH (r, &x->tree, e->member[m])
                at = text_put(at, end, r == &x->tree.node[e->member[m]->first] ? '[' : ',',
                              r->value.text, r->value.bytes);
            if (at != NULL)
                *at++ = ']';
        }
    }
    return at != NULL ? mempcpy(at, "}", 1) : NULL;
}

/* --- the trace context ----------------------------------------------------------------------- */

/* Reads the hexadecimal digits that follow a name. */
static bool hex_after(struct http_text t, const char *name, size_t skip, uint8_t *ret, size_t bytes)
{
    const char *at = memmem(t.at, t.bytes, name, strlen(name));

    skip += strlen(name);
    return at != NULL && (size_t)(t.at + t.bytes - at) >= skip + 2 * bytes &&
           text_hex(at + skip, 2 * bytes, ret, bytes) == (ssize_t)bytes;
}

/* X-Ray's Root=1-<time>-<rest>;Parent=<id>;Sampled=1, or a W3C traceparent. A header that is
 * neither is ignored. W3C needs a parent, so `parent` stands in where X-Ray names none. */
static bool trace_read(struct http_text t, const uint8_t parent[8],
                       uint8_t ret[TEXT_TRACEPARENT_BYTES])
{
    if (t.bytes == 0)
        return false;
    if (!hex_after(t, "Root=1-", 0, ret, 4) || !hex_after(t, "Root=1-", 9, ret + 4, 12))
        return text_traceparent(t.at, t.bytes, ret) == 0;
    if (!hex_after(t, "Parent=", 0, ret + 16, 8))
        memcpy(ret + 16, parent, 8);
    ret[24] = memmem(t.at, t.bytes, "Sampled=1", strlen("Sampled=1")) != NULL;
    return true;
}

/* --- events ---------------------------------------------------------------------------------- */

static bool too_large(const struct reading *x, struct put_events_error *error)
{
    return fail(error, ARGUMENT, "Detail",
                "The entry is too large. As an event, it may have %u bytes (event.bytes_max).",
                x->reader->event_bytes_max);
}

static bool arguments_check(const struct reading *x, const struct entry *e,
                            struct put_events_error *error, char time[TEXT_TIME_BYTES_MAX])
{
    const char *fault;
    struct value v;
    size_t at;

    for (enum entry_member m = SOURCE; m <= DETAIL; m++) {
        if (e->member[m] == NULL || e->member[m]->value.bytes == 0)
            return fail(error, ARGUMENT, members[m].name,
                        "Parameter %s is not valid. Reason: %s is a required argument.",
                        members[m].name, members[m].name);
    }
    v = e->member[SOURCE]->value;
    if (strncmp(v.text, "aws.", 4) == 0)
        return fail(error, "NotAuthorizedForSourceException", "Source",
                    "Sources that begin with aws. are reserved.");
    if (strlen(v.text) != v.bytes)
        return fail(error, ARGUMENT, "Source", "Source has the character NUL in it.");
    if (e->member[TIME] != NULL && !time_text(e->member[TIME]->value, time))
        return fail(error, ARGUMENT, "Time", "Time is not between the years 1970 and 2554.");
    v = e->member[DETAIL]->value;
    if (v.bytes > x->reader->event_bytes_max)
        return too_large(x, error);
    fault = json_check(v.text, v.bytes, &at);
    return fault == NULL || fail(error, "MalformedDetail", "Detail",
                                 "Detail is malformed. At byte %zu: %s.", at, fault);
}

/* Copies the mapper's event, with the envelope in its `extra`. NULL: it does not fit. */
static uint8_t *event_copy(uint8_t *to, const uint8_t *end, struct slice from,
                           struct json_slice envelope)
{
    struct wire w = wire_init(from.data, from.bytes);
    struct event_extra extra;
    uint32_t number;
    unsigned type;

    if (from.bytes > (size_t)(end - to) || !event_extra_of(&extra, from.data, from.bytes))
        return NULL;
    for (const uint8_t *at = w.at; wire_tag(&w, &number, &type) && wire_skip(&w, type); at = w.at) {
        if (number != sluice_v1_Event_extra_tag)
            to = mempcpy(to, at, (size_t)(w.at - at));
    }
    extra.envelope = envelope;
    return event_extra_put(to, end, &extra);
}

/* The room has the mapper's event, the envelope, and then the finished events. */
static bool event_make(struct reading *x, uint32_t i, struct slice *ret)
{
    const struct put_events_reader *r = x->reader;
    const struct entry *e = &x->entry[i];
    struct put_events_entry *result = &x->call->entry[i];
    char *envelope = (char *)r->room + EVENT_BYTES_MAX, time[TEXT_TIME_BYTES_MAX];
    char source[sizeof((sluice_v1_Event *)0)->source];
    uint8_t *begin = r->room + 2 * (size_t)EVENT_BYTES_MAX + x->call->event_bytes, *to = NULL;
    uint8_t hash[SHA256_BYTES],
        trace[2 + TEXT_TRACEPARENT_BYTES] = { sluice_v1_Event_traceparent_tag << 3 | WIRE_LENGTH,
                                              TEXT_TRACEPARENT_BYTES };
    struct http_text header = http_header(x->request, HEADER_X_AMZN_TRACE_ID);
    struct mapping_context c = r->context;
    struct mapping_fault fault;
    const char *envelope_end;
    size_t trace_bytes;
    ssize_t n;

    if (!arguments_check(x, e, &result->error, time))
        return false;
    sha256(hash, x->digest, sizeof x->digest, &i, sizeof i);
    put_events_uuid(result->id, hash);
    snprintf(source, sizeof source, "%.64s", e->member[SOURCE]->value.text);
    utf8_end_whole(source);
    c.source = source;
    c.id = result->id;
    c.id_bytes = strlen(result->id);
    c.id_wins = c.untyped = true;
    n = mapper_event(r->mapper, r->mapping, &c, e->member[DETAIL]->value.text,
                     e->member[DETAIL]->value.bytes, NULL, r->room, EVENT_BYTES_MAX, &fault);
    if (n == -EINVAL)
        return fail(&result->error, "MalformedDetail", "Detail",
                    "Detail cannot be stored, because of its member %s.", fault.member);
    if (e->member[TRACE] != NULL)
        header = (struct http_text){ e->member[TRACE]->value.text, e->member[TRACE]->value.bytes };
    trace_bytes = trace_read(header, hash + 16, trace + 2) ? sizeof trace : 0;
    envelope_end = envelope_put(x, e, time, envelope, envelope + EVENT_BYTES_MAX);
    if (n >= 0 && envelope_end != NULL)
        to = event_copy(begin, begin + r->event_bytes_max - trace_bytes,
                        (struct slice){ r->room, (uint32_t)n },
                        (struct json_slice){ envelope, envelope_end });
    if (to == NULL)
        return too_large(x, &result->error);
    memcpy(to, trace, trace_bytes);
    *ret = (struct slice){ begin, (uint32_t)((size_t)(to - begin) + trace_bytes) };
    return true;
}

/* Amz-Sdk-Request is like "ttl=...; attempt=1; max=3". */
static bool is_first_attempt(struct http_text t)
{
    const size_t n = strlen("attempt=1");
    const char *at = t.bytes > 0 ? memmem(t.at, t.bytes, "attempt=1", n) : NULL;

    return at != NULL && (at + n == t.at + t.bytes || at[n] == ';');
}

bool put_events_read(const struct put_events_reader *r, const struct http_request *request,
                     struct http_text body, struct slice *slices, struct put_events_call *ret)
{
    struct http_text id = http_header(request, HEADER_AMZ_SDK_INVOCATION_ID);
    struct reading x = { .reader = r, .request = request, .call = ret };
    bool good;

    assert(r->event_bytes_max > 2 + TEXT_TRACEPARENT_BYTES &&
           r->event_bytes_max <= EVENT_BYTES_MAX);
    *ret = (struct put_events_call){ .is_repeatable = id.bytes > 0 };
    ret->is_retry = id.bytes > 0 && !is_first_attempt(http_header(request, HEADER_AMZ_SDK_REQUEST));
    if (id.bytes == 0)
        id = (struct http_text){ (const char *)r->unique, sizeof r->unique };
    good = call_check(&x, body);
    if (good)
        sha256(x.digest, id.at, id.bytes, body.at, body.bytes);
    for (uint32_t i = 0; good && i < ret->entries; i++) {
        if (event_make(&x, i, &slices[ret->events]))
            ret->event_bytes += slices[ret->events++].bytes;
    }
    json_tree_fini(&x.tree);
    return good;
}
