/*
 * event_json.c - see event_json.h.
 */
#include "event/event_json.h"

#include <errno.h>
#include <string.h>
#include <sys/param.h>

#include "base/protobuf/event_bounds.h"
#include "base/protobuf/short_text.h"
#include "base/text.h"
#include "event/event_envelope.h"
#include "event/event_member.h"
#include "event/event_message.h"
#include "proto/event.pb.h"

/* A control character takes six bytes, and an event has at most 60,000. Only levels and short
 * members grow more than that: a level of 6 bytes becomes 59 at most. rawBase64 has
 * the whole event again. */
static_assert(6 * 60000 + 80000 + 2 * EVENT_LEVELS_MAX * 24 + 16384 <= EVENT_JSON_BYTES_MAX,
              "the longest event has room");

const char *const event_shape_name[EVENT_SHAPES + 1] = { "event", "envelope", "original" };

struct out {
    char *at, *end;
    bool is_full;
};

static void put(struct out *o, const char *text, size_t bytes)
{
    if ((size_t)(o->end - o->at) < bytes) {
        o->is_full = true;
        return;
    }
    o->at = mempcpy(o->at, text, bytes);
}

static size_t quoted_bytes_max(const char *text, size_t bytes)
{
    size_t quoted = 2;

    for (size_t i = 0; i < bytes; i++)
        quoted += text[i] > '"' && text[i] < 0x7f && text[i] != '\\' ? 1 : 6;
    return quoted;
}

static void put_text(struct out *o, const char *text, size_t bytes)
{
    const size_t room = (size_t)(o->end - o->at);

    if (room < 6 * bytes + 2 && room < quoted_bytes_max(text, bytes))
        o->is_full = true;
    else
        o->at += text_json_put(o->at, text, bytes);
}

/* A comma between members, and the name. */
static void put_name(struct out *o, const char *name, size_t bytes, bool *first)
{
    if (!*first)
        put(o, ",", 1);
    *first = false;
    put_text(o, name, bytes);
    put(o, ":", 1);
}

/* The same for one of our own names, which need no escapes. */
static inline void put_own_name(struct out *o, const char *name, bool *first)
{
    const size_t bytes = strlen(name);
    char *to = o->at + !*first;

    if ((size_t)(o->end - o->at) < bytes + !*first + strlen("\"\":")) {
        o->is_full = true;
        return;
    }
    *o->at = ',';
    *to++ = '"';
    short_copy((uint8_t *)to, (const uint8_t *)name, bytes);
    o->at = mempcpy(to + bytes, "\":", 2);
    *first = false;
}

static void put_json(struct out *o, struct json_slice json)
{
    char *end = json_compact(o->at, o->end, json);

    o->is_full |= end == NULL;
    o->at = end != NULL ? end : o->at;
}

/* A list or an object has its JSON as its text. */
static void put_value(struct out *o, const struct value *value)
{
    if (value->kind == VALUE_TEXT)
        put_text(o, value->text, value->bytes);
    else if (value->kind == VALUE_NUMBER)
        put(o, value->text, value->bytes);
    else if (value->kind == VALUE_TRUE)
        put(o, "true", 4);
    else if (value->kind == VALUE_FALSE)
        put(o, "false", 5);
    else
        put_json(o, json_slice_of(*value));
}

static void put_levels(struct out *o, struct event_view *v, unsigned member)
{
    struct event_walk w;
    bool first_level = true;

    put(o, "[", 1);
    event_walk_init(&w, v, member);
    while (!o->is_full && event_walk_next(&w, v)) {
        bool first = true;

        put(o, first_level ? "{" : ",{", first_level ? 1 : 2);
        first_level = false;
        for (enum event_level_member m = EVENT_LEVEL_PRICE; m <= EVENT_LEVEL_ORDERS; m++) {
            struct value value = event_level_value(&w, v, m);

            if (value.kind == VALUE_NONE)
                continue;
            put_own_name(o, event_level_name[m], &first);
            put_value(o, &value);
        }
        put(o, "}", 1);
    }
    put(o, "]", 1);
}

static void put_attributes(struct out *o, struct event_view *v, unsigned member)
{
    struct event_walk w;
    bool first = true;

    put(o, "{", 1);
    event_walk_init(&w, v, member);
    while (!o->is_full && event_walk_next(&w, v)) {
        struct value name, value = event_attribute(&w, &name);

        put_name(o, name.text, name.bytes, &first);
        put_value(o, &value);
    }
    put(o, "}", 1);
}

static inline void put_member(struct out *o, struct event_view *v, unsigned member,
                              const struct value *value)
{
    if (value->kind == VALUE_LIST)
        put_levels(o, v, member);
    else if (value->kind == VALUE_OBJECT && value->text == NULL)
        put_attributes(o, v, member);
    else
        put_value(o, value);
}

/* Writes the body by its schema. Defaults and names can make the text longer than any room, and
 * such a body counts as one that does not fit. An empty `body` follows even so, because `sluice
 * send` takes only that, and not the message. */
static void put_message(struct out *o, struct event_view *v)
{
    const struct schema *s = event_schema(v);
    const struct body_node message =
        s != NULL ? event_message_field(v, s->field) : (struct body_node){ 0 };
    const size_t room = (size_t)(o->end - o->at);
    const size_t limit =
        EVENT_JSON_BYTES_MAX - MIN(8 * (size_t)v->event_bytes + 16384, EVENT_JSON_BYTES_MAX);
    struct out own = { .at = o->at, .end = o->at + MIN(room, limit) };

    if (message.field == NULL)
        return;
    put_own_name(&own, message.field->name, &(bool){ false });
    own.at = !own.is_full ? body_put_json(own.at, own.end, message, v->times_in_ms) : NULL;
    if (own.at != NULL)
        o->at = own.at;
    else if (room < limit)
        o->is_full = true;
    else
        v->whole = (struct body_check){ .fault = BODY_TOO_LARGE, .field = message.field };
    if (message.cell.number == 0)
        put(o, ",\"body\":\"\"", strlen(",\"body\":\"\""));
}

static void put_flat(struct out *o, struct event_view *v)
{
    const bool is_custom = v->detail == sluice_v1_Event_custom_tag;
    bool first = true;

    put(o, "{", 1);
    for (uint64_t left = event_possible_members(v); left != 0 && !o->is_full; left &= left - 1) {
        const unsigned m = (unsigned)__builtin_ctzll(left);

        if (is_custom && event_member_at(m)->kind == KIND_BODY)
            put_message(o, v);
        struct value value = event_value(v, m);

        if (value.kind == VALUE_NONE)
            continue;
        put_own_name(o, event_member_name(m), &first);
        put_member(o, v, m, &value);
    }
    put(o, "}", 1);
}

static void put_detail(struct out *o, struct event_view *v, const struct value *whole)
{
    const bool replaces = envelope_added_replace(v);
    struct json_slice rest = json_slice_of(*whole), name, own;
    bool first = true, has[ENVELOPE_ADDED] = { false };

    put(o, "{", 1);
    while (json_next(&rest, &name, &own)) {
        unsigned i = 0;

        while (i < ENVELOPE_ADDED &&
               !json_string_is(name, envelope_added_name[i], strlen(envelope_added_name[i])))
            i++;
        if (i < ENVELOPE_ADDED && replaces)
            continue;
        if (i < ENVELOPE_ADDED)
            has[i] = true;
        put(o, ",", !first);
        put_json(o, (struct json_slice){ name.at, own.end });
        first = false;
    }
    for (unsigned i = 0; i < ENVELOPE_ADDED && envelope_adds(v); i++) {
        const struct value value = envelope_added_value(v, i);

        if (has[i] || value.kind == VALUE_NONE)
            continue;
        put_own_name(o, envelope_added_name[i], &first);
        put_value(o, &value);
    }
    put(o, "}", 1);
}

static void put_envelope(struct out *o, struct event_view *v)
{
    bool first = true;

    put(o, "{", 1);
    for (enum envelope_member m = 0; m < ENVELOPE_MEMBERS; m++) {
        const struct value value = envelope_value(v, m);

        if (value.kind == VALUE_NONE)
            continue;
        put_own_name(o, envelope_member_name[m], &first);
        if (m != ENVELOPE_DETAIL)
            put_value(o, &value);
        else if (value.text != NULL)
            put_detail(o, v, &value);
        else
            put_flat(o, v);
    }
    put(o, "}", 1);
}

ssize_t event_shape_put(char *ret, size_t bytes_max, struct event_view *v, enum event_shape shape)
{
    struct out o = { .at = ret, .end = ret + bytes_max };

    if (shape == EVENT_SHAPE_ENVELOPE)
        put_envelope(&o, v);
    else if (shape == EVENT_SHAPE_ORIGINAL && event_view_extra(v)->is_whole)
        put_json(&o, v->extra.json);
    else
        put_flat(&o, v);
    return v->is_bad ? -EBADMSG : o.is_full ? -EMSGSIZE : o.at - ret;
}

ssize_t event_json_put(char *ret, size_t bytes_max, struct event_view *v)
{
    return event_shape_put(ret, bytes_max, v, EVENT_SHAPE_FLAT);
}

ssize_t event_member_put(char *ret, size_t bytes_max, struct event_view *v, unsigned member)
{
    struct out o = { .at = ret, .end = ret + bytes_max };
    const struct value value = event_value(v, member);

    if (value.kind != VALUE_NONE)
        put_member(&o, v, member, &value);
    return v->is_bad ? -EBADMSG : o.is_full ? -EMSGSIZE : o.at - ret;
}

int event_shape_print(FILE *out, enum event_shape shape, struct event_view *v)
{
    char text[EVENT_JSON_BYTES_MAX + 1];
    ssize_t n = event_shape_put(text, EVENT_JSON_BYTES_MAX, v, shape);

    if (n < 0)
        return (int)n;
    text[n++] = '\n';
    return fwrite(text, 1, (size_t)n, out) == (size_t)n ? 0 : -EIO;
}

int event_json_print(FILE *out, enum event_shape shape, const void *event, size_t event_bytes,
                     const void *enrichment, size_t enrichment_bytes,
                     const char *(*type_name)(unsigned type))
{
    struct event_view v;

    return event_view_init(&v, event, event_bytes, enrichment, enrichment_bytes, type_name)
               ?: event_shape_print(out, shape, &v);
}
