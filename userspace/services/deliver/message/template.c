/*
 * template.c - see template.h.
 */
#include "deliver/message/template.h"

#include <errno.h>
#include <inttypes.h>
#include <jansson.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "base/distance.h"
#include "base/utf8.h"
#include "event/event_envelope.h"
#include "event/event_message.h"

#define ATTRIBUTE           "attributes."
#define ATTRIBUTE_BYTES_MAX 32u

enum field {
    FIELD_RULE,
    FIELD_KEY,
    FIELD_ERROR,
    FIELD_ATTEMPTS,
    FIELD_COUNT,
    FIELD_SECRET,
    FIELD_EVENT,
    FIELD_MEMBER,
    FIELD_ATTRIBUTE,
    FIELD_EXTRA,    /* a path into a member that is JSON */
    FIELD_ENVELOPE, /* a path into the envelope */
    FIELD_MESSAGE,  /* a path that begins with a type that has a schema */
    FIELD_NONE,     /* the author's own text */
};

static const char *const field_name[] = { TEMPLATE_OWN_FIELDS };

struct template_part {
    enum field field;
    const char *text; /* the author's, the name of an attribute, or a path */
    size_t bytes;
    unsigned member;
    bool quoted;                          /* it stands inside a JSON string */
    const struct schema_field *of_schema; /* what the path named when it was read, or NULL */
};

/* --- reading ---------------------------------------------------------------------------------- */

static int unknown_field(const struct yaml_node *n, const char *name, struct text_fault *f)
{
    const char *best = NULL;
    uint32_t least = 3;

    for (unsigned i = 0; i < FIELD_MEMBER + event_members(); i++) {
        const char *known = i < FIELD_MEMBER ? field_name[i] : event_member_name(i - FIELD_MEMBER);

        if (name_distance(name, known) < least) {
            least = name_distance(name, known);
            best = known;
        }
    }
    if (best != NULL)
        return spec_fault(f, n, "there is no field {{%s}}; did you mean {{%s}}?", name, best);
    return spec_fault(f, n, "there is no field {{%s}}", name);
}

/* Is the name a path into JSON? Names that both forms have, like `source`, mean the flat form. */
static bool path_read(struct template_part *p, const char *at, size_t bytes)
{
    const char *point = memchr(at, '.', bytes);
    const size_t top = point != NULL ? (size_t)(point - at) : bytes;
    const int member = event_member_find(at, top);

    if (member < 0 && envelope_member_find(at, top) >= 0) {
        *p = (struct template_part){ .field = FIELD_ENVELOPE, .text = at, .bytes = bytes };
        return true;
    }
    if (member < 0 || point == NULL || !event_member_is_extra((unsigned)member) ||
        event_member_kind((unsigned)member) != VALUE_OBJECT)
        return false;
    *p = (struct template_part){ .field = FIELD_EXTRA,
                                 .text = point + 1,
                                 .bytes = bytes - top - 1,
                                 .member = (unsigned)member };
    return true;
}

/* Returns the end of a part's path that may be about a schema, or NULL. */
static const char *message_path(const struct template_part *p, size_t *ret_bytes)
{
    const size_t prefix = p->field == FIELD_ENVELOPE ? strlen(ENVELOPE_IN_DETAIL) : 0;

    if ((p->field != FIELD_MESSAGE && p->field != FIELD_ENVELOPE) || p->bytes <= prefix ||
        memcmp(p->text, ENVELOPE_IN_DETAIL, prefix) != 0)
        return NULL;
    const char *const path = p->text + prefix;

    if (event_member_find(path, schema_name_bytes(path, p->text + p->bytes)) >= 0)
        return NULL;
    *ret_bytes = p->bytes - prefix;
    return path;
}

/* Returns -ENOENT, without a fault, if the part is not about a schema. */
static int message_read(struct template_part *p, const struct yaml_node *n, struct text_fault *f)
{
    char error[SCHEMA_ERROR_BYTES];
    size_t bytes;
    const char *path = message_path(p, &bytes);
    const int e = path != NULL ? schemas_find(schemas_now(), path, bytes, SCHEMAS_INTO_MAPS,
                                              &p->of_schema, error)
                               : -ENOENT;

    return e == -EINVAL ? spec_fault(f, n, "{{%.*s}}: %s", (int)MIN(p->bytes, 80), p->text, error)
                        : e;
}

/* Reads the name between the braces. */
static int field_read(struct template_part *p, const struct yaml_node *n, const char *at,
                      const char *end, struct text_fault *f)
{
    char name[64];
    int member;

    while (at < end && *at == ' ')
        at++;
    while (end > at && end[-1] == ' ')
        end--;
    const size_t bytes = (size_t)(end - at), prefix = strlen(ATTRIBUTE);

    if (strcspn(at, "\n\t{") >= bytes) {
        struct template_part path = { .field = FIELD_MESSAGE, .text = at, .bytes = bytes };
        const bool is_json = path_read(&path, at, bytes);
        const int e = message_read(&path, n, f);

        if (is_json || e != -ENOENT) {
            *p = path;
            return e == -ENOENT ? 0 : e;
        }
    }
    if (bytes >= sizeof name || strcspn(at, "\n\t") < bytes)
        return spec_fault(f, n, "the name of a field must follow {{, like {{symbol}}");
    *(char *)mempcpy(name, at, bytes) = '\0';
    for (p->field = 0; p->field < FIELD_MEMBER; p->field++)
        if (strcmp(name, field_name[p->field]) == 0)
            return 0;
    if (bytes > prefix && bytes <= prefix + ATTRIBUTE_BYTES_MAX &&
        strncmp(name, ATTRIBUTE, prefix) == 0) {
        p->field = FIELD_ATTRIBUTE;
        p->text = at + prefix;
        p->bytes = bytes - prefix;
    }
    member = event_member_find(name, p->field == FIELD_ATTRIBUTE ? prefix - 1 : bytes);
    if (member < 0)
        return unknown_field(n, name, f);
    p->member = (unsigned)member;
    return 0;
}

/* Finds the fields that stand inside strings. False: one of them is in the name of a member, where
 * it could take the place of another member. */
static bool strings_scan(struct template *t)
{
    bool quoted = false, filled = false;

    for (struct template_part *p = t->part; p < t->part + t->parts; p++) {
        p->quoted = quoted;
        filled |= quoted && p->field != FIELD_NONE;
        for (size_t i = 0; p->field == FIELD_NONE && i < p->bytes; i++) {
            if (quoted && p->text[i] == '\\') {
                i++;
            } else if (p->text[i] == '"') {
                if (filled && p->text[i + 1 + strspn(p->text + i + 1, " \t\n")] == ':')
                    return false;
                quoted = !quoted;
                filled = false;
            }
        }
    }
    return true;
}

/* A field is null outside a string, which joins no other token. Inside, it is an x, which completes
 * no escape. If that is JSON, then it is with every value. */
static int sample_check(struct template *t, const struct yaml_node *n, struct text_fault *f)
{
    struct buffer sample = { 0 };
    json_error_t error;
    json_t *json;

    if (!strings_scan(t))
        return spec_fault(f, n, "a field may not stand in the name of a JSON member");
    for (const struct template_part *p = t->part; p < t->part + t->parts; p++) {
        if (p->field == FIELD_NONE)
            buffer_put(&sample, p->text, p->bytes);
        else
            buffer_put_text(&sample, p->quoted ? "x" : "null");
    }
    json = json_loads(buffer_text(&sample), JSON_DECODE_ANY | JSON_DECODE_INT_AS_REAL, &error);
    buffer_fini(&sample);
    if (json == NULL)
        return spec_fault(f, n, "the template is no JSON: see its line %d", error.line);
    json_decref(json);
    return 0;
}

/* The author writes the first token, so that no event chooses among the server's own subjects. */
static int subject_check(const struct template *t, const struct yaml_node *n, struct text_fault *f)
{
    const char *text = n->text, *field = strstr(text, "{{");

    for (const struct template_part *p = t->part; p < t->part + t->parts; p++)
        for (size_t i = 0; p->field == FIELD_NONE && i < p->bytes; i++)
            if (p->text[i] <= ' ' || p->text[i] > '~' || strchr("*>", p->text[i]) != NULL)
                return spec_fault(f, n, "a subject is ASCII without spaces and wildcards");
    if (text[0] == '.' || text[strlen(text) - 1] == '.' || strstr(text, "..") != NULL)
        return spec_fault(f, n, "a subject may have no empty token");
    if (text[0] == '$' || text[0] == '_')
        return spec_fault(f, n, "subjects that begin with $ or _ are the server's own");
    if (field != NULL && text + strcspn(text, ".") > field)
        return spec_fault(f, n, "a subject's first token may have no field: write a.{{symbol}}");
    return 0;
}

int template_read(struct template *ret, const struct yaml_node *n, enum template_context context,
                  struct text_fault *f)
{
    const bool one_line = context != TEMPLATE_JSON && context != TEMPLATE_TEXT;
    size_t fields = 0;

    *ret = (struct template){ .context = context };
    if (n->type != YAML_SCALAR || yaml_is_null(n) || n->text[0] == '\0')
        return spec_fault(f, n, "a template must be a text; put it in quotes if it begins with {");
    if (strlen(n->text) > TEMPLATE_BYTES_MAX)
        return spec_fault(f, n, "a template may have %u bytes at most", TEMPLATE_BYTES_MAX);
    if (one_line && strpbrk(n->text, "\n\t") != NULL)
        return spec_fault(f, n, "this template may have no line break or tab");
    for (const char *at = n->text; (at = strstr(at, "{{")) != NULL; at += 2)
        fields++;
    if (fields > TEMPLATE_FIELDS_MAX)
        return spec_fault(f, n, "a template may have %u fields at most", TEMPLATE_FIELDS_MAX);
    ret->part = calloc(2 * fields + 1, sizeof *ret->part);
    if (ret->part == NULL)
        return -ENOMEM;
    for (const char *at = n->text;;) {
        const char *open = strstr(at, "{{"), *close;
        const size_t bytes = open != NULL ? (size_t)(open - at) : strlen(at);

        ret->part[ret->parts++] =
            (struct template_part){ .field = FIELD_NONE, .text = at, .bytes = bytes };
        if (open == NULL)
            break;
        close = strstr(open + 2, "}}");
        if (close == NULL)
            return spec_fault(f, n, "a {{ in this template has no }}");
        if (field_read(&ret->part[ret->parts], n, open + 2, close, f) < 0)
            return -EINVAL;
        ret->has_secret |= ret->part[ret->parts].field == FIELD_SECRET;
        ret->of_event |= ret->part[ret->parts++].field >= FIELD_EVENT;
        at = close + 2;
    }
    if (context == TEMPLATE_JSON)
        return sample_check(ret, n, f);
    return context == TEMPLATE_SUBJECT ? subject_check(ret, n, f) : 0;
}

int template_check_again(const struct template *t, const struct schemas *all, struct text_fault *f)
{
    for (uint32_t i = 0; i < t->parts; i++) {
        const struct template_part *p = &t->part[i];
        char error[SCHEMA_ERROR_BYTES];
        size_t bytes;
        const char *path = message_path(p, &bytes);

        if (path != NULL &&
            schemas_find_again(all, path, bytes, SCHEMAS_INTO_MAPS, p->of_schema, error) < 0)
            return text_fault(f, "", 0, "{{%.*s}}: %s", (int)MIN(p->bytes, 80), p->text, error);
    }
    return 0;
}

void template_fini(struct template *t)
{
    free(t->part);
    t->part = NULL;
}

/* --- escaping --------------------------------------------------------------------------------- */

static bool is_kept(enum template_context context, unsigned char c)
{
    if ((c >= '0' && c <= '9') || ((c | 0x20) >= 'a' && (c | 0x20) <= 'z') || c == '-' || c == '_')
        return true;
    if (context == TEMPLATE_HEADER)
        return c >= ' ' && c <= '~' && strchr("%\"\\,;", c) == NULL;
    return context == TEMPLATE_FORM && c == '.';
}

static void put_percents(struct buffer *out, enum template_context context, const char *text,
                         size_t bytes)
{
    for (size_t i = 0; i < bytes; i++) {
        const unsigned char c = (unsigned char)text[i];
        const char *digit = "0123456789ABCDEF", encoded[] = { '%', digit[c >> 4], digit[c & 15] };

        if (is_kept(context, c))
            buffer_put(out, &c, 1);
        else
            buffer_put(out, encoded, sizeof encoded);
    }
}

static void put_plain(struct buffer *out, const char *text, size_t bytes)
{
    for (size_t i = 0, n; i<bytes; i += n> 0 ? n : 1) {
        n = utf8_bytes(text + i, bytes - i);
        if (n == 0)
            buffer_put(out, "?", 1);
        else if (utf8_is_control(text + i, n))
            buffer_put(out, " ", 1);
        else
            buffer_put(out, text + i, n);
    }
}

void template_escape(struct buffer *out, enum template_context context, const char *text,
                     size_t bytes)
{
    const size_t begin = out->bytes;

    if (context != TEMPLATE_JSON && context != TEMPLATE_TEXT && context != TEMPLATE_FORM &&
        bytes > TEMPLATE_SHORT_BYTES) {
        bytes = TEMPLATE_SHORT_BYTES;
        while (bytes > 0 && (text[bytes] & 0xc0) == 0x80)
            bytes--;
    }
    if (context == TEMPLATE_JSON) {
        buffer_put_json(out, text, bytes);
        if (out->failed)
            return;
        out->bytes -= 2; /* the quotes */
        memmove(out->at + begin, out->at + begin + 1, out->bytes - begin);
    } else if (context == TEMPLATE_TEXT || context == TEMPLATE_LINE) {
        put_plain(out, text, bytes);
    } else if (context == TEMPLATE_SUBJECT && bytes == 0) {
        buffer_put(out, "_", 1); /* a token may not be empty */
    } else {
        put_percents(out, context, text, bytes);
    }
}

/* --- values ----------------------------------------------------------------------------------- */

int template_put_whole(struct buffer *out, const struct template_values *v)
{
    if (v->result.at == NULL)
        return template_put_event(out, v->view, v->shape);
    buffer_put(out, v->result.at, (size_t)(v->result.end - v->result.at));
    return 0;
}

int template_put_event(struct buffer *out, struct event_view *view, enum event_shape shape)
{
    const size_t rooms[] = { 6 * (size_t)view->event_bytes + 1024, EVENT_JSON_BYTES_MAX };

    for (size_t i = 0; i < sizeof rooms / sizeof *rooms; i++) {
        char *to = buffer_room(out, rooms[i]);
        const ssize_t bytes = to != NULL ? event_shape_put(to, rooms[i], view, shape) : 0;

        if (bytes >= 0) {
            out->bytes += (size_t)bytes;
            return 0;
        }
    }
    return -EBADMSG;
}

static void put_levels(struct buffer *out, struct event_view *view, struct event_walk *w)
{
    for (enum event_level_member m = EVENT_LEVEL_PRICE; m <= EVENT_LEVEL_ORDERS; m++) {
        const struct value v = event_level_value(w, view, m);

        if (v.kind != VALUE_NONE)
            buffer_print(out, "%c\"%s\":%.*s", m == EVENT_LEVEL_PRICE ? '{' : ',',
                         event_level_name[m], (int)v.bytes, v.text);
    }
    buffer_put(out, "}", 1);
}

/* Writes the levels of a side, or the attributes, as JSON. */
static void put_walk(struct buffer *out, struct event_view *view, unsigned member)
{
    const bool is_list = event_member_kind(member) == VALUE_LIST;
    struct event_walk w;

    buffer_put(out, is_list ? "[" : "{", 1);
    event_walk_init(&w, view, member);
    for (size_t i = 0; event_walk_next(&w, view); i++) {
        buffer_put(out, ",", i > 0);
        if (is_list) {
            put_levels(out, view, &w);
            continue;
        }
        struct value name, value = event_attribute(&w, &name);

        buffer_put_json(out, name.text, name.bytes);
        buffer_put(out, ":", 1);
        buffer_put_json(out, value.text, value.bytes);
    }
    buffer_put(out, is_list ? "]" : "}", 1);
}

static struct value attribute_of(const struct template_part *p, struct event_view *view)
{
    struct value found = { .kind = VALUE_NONE };
    struct event_walk w;

    for (event_walk_init(&w, view, p->member); event_walk_next(&w, view);) {
        struct value name, value = event_attribute(&w, &name);

        if (name.bytes == p->bytes && memcmp(name.text, p->text, p->bytes) == 0)
            found = value; /* the last one counts, as in protobuf */
    }
    return found;
}

static struct value text_of(enum value_kind kind, const char *text)
{
    if (text == NULL)
        return (struct value){ .kind = VALUE_NONE };
    return (struct value){ kind, (uint32_t)strlen(text), text };
}

/* Writes the whole envelope, or the member without white space, and finds the path in that. */
static struct value path_value(const struct template_part *p, const struct template_values *v)
{
    struct json_slice s;
    char *text; /* a flow's result may have longer ones than the view has room for */

    if (p->field == FIELD_ENVELOPE) {
        v->view->is_bad |= template_put_event(v->scratch, v->view, EVENT_SHAPE_ENVELOPE) < 0;
    } else {
        const struct value object = event_value(v->view, p->member);
        const size_t room = 6 * (size_t)object.bytes + 6;
        char *to = object.kind != VALUE_NONE ? buffer_room(v->scratch, room) : NULL;

        if (to != NULL)
            v->scratch->bytes = (size_t)(json_compact(to, to + room, json_slice_of(object)) - to);
    }
    if (v->scratch->bytes == 0 || (text = buffer_room(v->scratch, v->scratch->bytes)) == NULL)
        return (struct value){ .kind = VALUE_NONE };
    s = (struct json_slice){ v->scratch->at, v->scratch->at + v->scratch->bytes };
    if (p->field != FIELD_MEMBER)
        s = json_at_path(s, p->text, p->bytes);
    if (s.at != NULL && *s.at == 'n') /* null */
        s = (struct json_slice){ 0 };
    return json_value(s, text);
}

/* A field that does not fit its schema fails the delivery, because null would be wrong. */
static struct value message_value(const char *path, size_t bytes, const struct template_values *v)
{
    v->view->has_misfit = false;
    const struct body_node node = event_message_at(v->view, path, bytes);
    const struct value value = body_value(node, false, v->view->made);

    v->view->is_bad |= v->view->has_misfit;
    if (value.kind != VALUE_LIST && value.kind != VALUE_OBJECT)
        return value;
    body_append_json(v->scratch, node, false);
    return text_of(value.kind, buffer_text(v->scratch));
}

/* A path into the event's message is read by the schema, which knows the fields' former names. */
static struct value envelope_path_value(const struct template_part *p,
                                        const struct template_values *v)
{
    size_t bytes;
    const char *path = message_path(p, &bytes);
    const struct schema *s = path != NULL ? event_schema(v->view) : NULL;

    if (s != NULL && !event_view_extra(v->view)->is_whole &&
        schema_name_bytes(path, path + bytes) == s->field->name_bytes &&
        memcmp(path, schema_name(s), s->field->name_bytes) == 0)
        return message_value(path, bytes, v);
    return path_value(p, v);
}

/* Each value but VALUE_NONE has a text here, which is its JSON unless it is VALUE_TEXT. */
static struct value value_of(const struct template_part *p, const struct template_values *v)
{
    struct value value;

    v->scratch->bytes = 0;
    switch (p->field) {
    case FIELD_RULE:
        return text_of(VALUE_TEXT, v->rule);
    case FIELD_KEY:
        return text_of(VALUE_TEXT, v->key);
    case FIELD_ERROR:
        return text_of(VALUE_TEXT, v->error);
    case FIELD_SECRET:
        return text_of(VALUE_TEXT, v->secret);
    case FIELD_ATTEMPTS:
    case FIELD_COUNT:
        buffer_print(v->scratch, "%" PRIu64, p->field == FIELD_COUNT ? v->count : v->attempts);
        return text_of(VALUE_NUMBER, buffer_text(v->scratch));
    case FIELD_EVENT:
        v->view->is_bad |= template_put_whole(v->scratch, v) < 0;
        return text_of(VALUE_OBJECT, buffer_text(v->scratch));
    case FIELD_ATTRIBUTE:
        return attribute_of(p, v->view);
    case FIELD_MESSAGE:
        value = message_value(p->text, p->bytes, v);
        break;
    case FIELD_ENVELOPE:
        value = envelope_path_value(p, v);
        break;
    case FIELD_EXTRA:
        value = path_value(p, v);
        break;
    default:
        value = event_value(v->view, p->member);
        if (value.kind == VALUE_OBJECT && value.text != NULL)
            value = path_value(p, v);
    }
    if (value.kind == VALUE_TRUE || value.kind == VALUE_FALSE)
        return text_of(value.kind, value.kind == VALUE_TRUE ? "true" : "false");
    if ((value.kind != VALUE_LIST && value.kind != VALUE_OBJECT) || value.text != NULL)
        return value;
    put_walk(v->scratch, v->view, p->member);
    return text_of(value.kind, buffer_text(v->scratch));
}

int template_render(const struct template *t, const struct template_values *v, struct buffer *out)
{
    for (const struct template_part *p = t->part; p < t->part + t->parts; p++) {
        if (p->field == FIELD_NONE) {
            buffer_put(out, p->text, p->bytes);
            continue;
        }
        const struct value value = value_of(p, v);

        out->failed |= v->scratch->failed;
        if (t->context != TEMPLATE_JSON || p->quoted)
            template_escape(out, t->context, value.text, value.bytes);
        else if (value.kind == VALUE_TEXT)
            buffer_put_json(out, value.text, value.bytes);
        else if (value.kind == VALUE_NONE)
            buffer_put_text(out, "null");
        else
            buffer_put(out, value.text, value.bytes);
    }
    return t->of_event && v->view->is_bad ? -EBADMSG : 0;
}
