/*
 * subject.c - see subject.h.
 */
#include "pattern/subject.h"

#include <string.h>

#include "event/event_envelope.h"
#include "event/event_message.h"

static struct spot none(void) { return (struct spot){ .value.kind = VALUE_NONE, .member = -1 }; }

struct spot subject_top(const struct subject *s)
{
    if (s->node != NULL)
        return (struct spot){ .value = s->node[1].value, .node = 1, .member = -1 };
    return (struct spot){ .value.kind = VALUE_OBJECT, .member = -1 };
}

/* Is the name what is left of the path? Or does it go on behind it? */
static bool name_fits(const char *name, uint32_t bytes, const char *path, uint32_t path_bytes,
                      bool *ret_leads)
{
    if (bytes < path_bytes || memcmp(name, path, path_bytes) != 0)
        return false;
    if (bytes == path_bytes)
        return true;
    *ret_leads |= name[path_bytes] == '.';
    return false;
}

static struct spot tree_member(const struct subject *s, const struct spot *object, const char *path,
                               uint32_t bytes, bool *ret_leads)
{
    struct spot found = none();

    for (uint32_t i = s->node[object->node].first; i != 0; i = s->node[i].next)
        if (name_fits(s->node[i].name, s->node[i].name_bytes, path, bytes, ret_leads))
            found = (struct spot){ .value = s->node[i].value, .node = i, .member = -1 };
    return found;
}

static struct spot attribute(const struct subject *s, const struct spot *object, const char *path,
                             uint32_t bytes, bool *ret_leads)
{
    struct spot found = none();
    struct event_walk w;

    event_walk_init(&w, s->event, (unsigned)object->member);
    while (event_walk_next(&w, s->event)) {
        struct value name, value = event_attribute(&w, &name);

        if (name_fits(name.text, name.bytes, path, bytes, ret_leads))
            found = (struct spot){ .value = value, .member = -1 };
    }
    return found;
}

static struct spot level_member(const struct subject *s, const struct spot *level, const char *path,
                                uint32_t bytes)
{
    for (enum event_level_member m = EVENT_LEVEL_PRICE; m <= EVENT_LEVEL_ORDERS; m++)
        if (strlen(event_level_name[m]) == bytes && memcmp(event_level_name[m], path, bytes) == 0)
            return (struct spot){ .value = event_level_value(level->walk, s->event, m),
                                  .member = -1 };
    return none();
}

static struct spot slice_spot(const struct subject *s, struct json_slice slice)
{
    return (struct spot){ .value = json_value(slice, s->event->made), .member = -1 };
}

__attribute__((noinline)) static struct spot slice_member(const struct subject *s,
                                                          const struct spot *object,
                                                          const char *path, uint32_t bytes,
                                                          bool *ret_leads)
{
    struct json_slice rest = json_slice_of(object->value), name, value, found = { 0 };

    while (json_next(&rest, &name, &value)) {
        const struct value plain = json_value(name, s->event->made);

        if (name_fits(plain.text, plain.bytes, path, bytes, ret_leads))
            found = value;
    }
    for (unsigned i = 0; object->is_detail && i < ENVELOPE_ADDED; i++)
        if (strlen(envelope_added_name[i]) == bytes &&
            memcmp(envelope_added_name[i], path, bytes) == 0 &&
            (found.at == NULL ? envelope_adds(s->event) : envelope_added_replace(s->event)))
            return (struct spot){ .value = envelope_added_value(s->event, i), .member = -1 };
    return slice_spot(s, found);
}

static struct spot event_member(const struct subject *s, const struct pattern_field *f)
{
    return (struct spot){ .value = event_value(s->event, (unsigned)f->member),
                          .member = f->member };
}

struct value subject_real(struct value v)
{
    const bool is_negative = v.kind == VALUE_TEXT && v.bytes > 0 && v.text[0] == '-';

    if (v.kind != VALUE_TEXT || v.bytes != strlen("Infinity") + is_negative ||
        memcmp(v.text + is_negative, "Infinity", strlen("Infinity")) != 0)
        return v;
    return (struct value){ VALUE_NUMBER, strlen("1e999") + is_negative,
                           is_negative ? "-1e999" : "1e999" };
}

static struct spot body_spot(const struct subject *s, struct body_node n)
{
    const struct value v = body_value(n, false, s->event->made);
    const bool is_real = n.field != NULL && schema_is_real(n.field);

    return (struct spot){ .value = is_real ? subject_real(v) : v, .member = -1, .body = n };
}

/* The event's message, if its type has this name. Its fields are checked when they are read. */
static struct spot message_spot(const struct subject *s, const char *name, uint32_t bytes)
{
    const struct schema *schema = event_schema(s->event);

    if (schema == NULL || schema->field->name_bytes != bytes ||
        memcmp(schema_name(schema), name, bytes) != 0)
        return none();
    return (struct spot){ .value.kind = VALUE_OBJECT, .member = -1, .body.field = schema->field };
}

static struct spot message_member(const struct subject *s, struct body_node in, const char *path,
                                  uint32_t bytes, bool *ret_leads)
{
    if (in.field->parent != NULL)
        return body_spot(s, body_member(in, path, bytes, ret_leads));
    const struct schema_field *f = schema_named(in.field, path, bytes);

    return f != NULL ? body_spot(s, event_message_field(s->event, f)) : none();
}

/* The top of the envelope, or the flat event as its `detail`. */
static struct spot envelope_member(const struct subject *s, const struct pattern_field *f,
                                   uint32_t from)
{
    if (f->depth == 1)
        return (struct spot){ .value = envelope_value(s->event, (enum envelope_member)f->envelope),
                              .is_detail = f->envelope == ENVELOPE_DETAIL,
                              .member = -1 };
    return f->member >= 0 ? event_member(s, f)
                          : message_spot(s, f->path + from, f->path_bytes - from);
}

struct spot subject_member(const struct subject *s, const struct spot *object,
                           const struct pattern_field *f, uint32_t from, bool *ret_leads)
{
    const char *path = f->path + from;
    uint32_t bytes = f->path_bytes - from;

    *ret_leads = false;
    if (s->node != NULL)
        return tree_member(s, object, path, bytes, ret_leads);
    if (from == 0 && f->envelope < 0)
        return f->member >= 0 ? event_member(s, f) : message_spot(s, path, bytes);
    if (object->body.field != NULL)
        return message_member(s, object->body, path, bytes, ret_leads);
    if (object->value.text != NULL)
        return slice_member(s, object, path, bytes, ret_leads);
    if (object->walk != NULL)
        return level_member(s, object, path, bytes);
    if (object->member >= 0)
        return attribute(s, object, path, bytes, ret_leads);
    return envelope_member(s, f, from);
}

/* path is NULL once all of it is found. */
static bool tree_has_value(const struct subject *s, uint32_t i, const char *path, uint32_t bytes)
{
    const struct json_node *n = &s->node[i];
    bool found = false;

    if (n->value.kind != VALUE_LIST && n->value.kind != VALUE_OBJECT)
        return path == NULL;
    for (i = n->first; i != 0 && !found; i = s->node[i].next) {
        const struct json_node *m = &s->node[i];

        if (n->value.kind == VALUE_LIST)
            found = tree_has_value(s, i, path, bytes);
        else if (path == NULL || bytes < m->name_bytes || memcmp(path, m->name, m->name_bytes) != 0)
            continue;
        else if (bytes == m->name_bytes)
            found = tree_has_value(s, i, NULL, 0);
        else if (path[m->name_bytes] == '.')
            found = tree_has_value(s, i, path + m->name_bytes + 1, bytes - m->name_bytes - 1);
    }
    return found;
}

/* The same in an event's JSON. */
static bool slice_has_value(const struct subject *s, struct json_slice in, const char *path,
                            uint32_t bytes)
{
    const bool is_list = *in.at == '[';
    struct json_slice name, value;
    bool found = false;

    if (!is_list && *in.at != '{')
        return path == NULL;
    while (!found && json_next(&in, is_list ? NULL : &name, &value)) {
        if (is_list) {
            found = slice_has_value(s, value, path, bytes);
        } else if (path != NULL) {
            const struct value n = json_value(name, s->event->made);
            bool leads = false;

            if (name_fits(path, bytes, n.text, n.bytes, &leads))
                found = slice_has_value(s, value, NULL, 0);
            else if (leads)
                found = slice_has_value(s, value, path + n.bytes + 1, bytes - n.bytes - 1);
        }
    }
    return found;
}

/* The same in a message. The path is NULL once all of it is found. */
static bool body_has_value(struct body_node n, const char *path, const char *end)
{
    struct body_node entry = { n.field, .is_entry = true };
    struct body_walk w;
    bool found = false;

    if (n.field == NULL || body_is_null(n.field, n.cell))
        return false;
    if (n.field->label == SCHEMA_REPEATED && !n.is_entry) {
        for (body_walk_init(&w, n.field, n.cell); !found && body_walk_next(&w, &entry.cell);)
            found = body_has_value(entry, path, end);
        return found;
    }
    if (path == NULL || n.field->kind != SCHEMA_MESSAGE)
        return path == NULL && n.field->kind != SCHEMA_MESSAGE;
    const size_t bytes = schema_step_bytes(n.field, path, end);

    return body_has_value(body_member(n, path, bytes, &(bool){ false }),
                          path + bytes < end ? path + bytes + 1 : NULL, end);
}

bool subject_has_value(const struct subject *s, const struct spot *spot, const char *path,
                       uint32_t bytes)
{
    struct subject_walk w;
    struct spot level;
    bool found = false;

    if (s->node != NULL)
        return tree_has_value(s, spot->node, path, bytes);
    if (spot->body.field != NULL)
        return body_has_value(spot->body, path, path + bytes);
    if (spot->value.text != NULL)
        return slice_has_value(s, json_slice_of(spot->value), path, bytes);
    /* Only the levels of an order book are left. */
    subject_walk_init(s, spot, &w);
    while (!found && (level = subject_next(s, spot, &w)).value.kind != VALUE_NONE)
        found = level_member(s, &level, path, bytes).value.kind != VALUE_NONE;
    return found;
}

void subject_walk_init(const struct subject *s, const struct spot *list, struct subject_walk *ret)
{
    if (s->node != NULL)
        ret->next = s->node[list->node].first;
    else if (list->body.field != NULL)
        body_walk_init(&ret->entries, list->body.field, list->body.cell);
    else if (list->value.text != NULL)
        ret->rest = json_slice_of(list->value);
    else
        event_walk_init(&ret->levels, s->event, (unsigned)list->member);
}

struct spot subject_next(const struct subject *s, const struct spot *list, struct subject_walk *w)
{
    struct json_slice entry;
    struct body_cell cell;
    uint32_t i;

    if (list->body.field != NULL)
        return body_walk_next(&w->entries, &cell)
                   ? body_spot(s, (struct body_node){ list->body.field, cell, .is_entry = true })
                   : none();
    if (s->node == NULL && list->value.text != NULL)
        return json_next(&w->rest, NULL, &entry) ? slice_spot(s, entry) : none();
    if (s->node == NULL)
        return event_walk_next(&w->levels, s->event) ? (struct spot){ .value.kind = VALUE_OBJECT,
                                                                      .member = list->member,
                                                                      .walk = &w->levels }
                                                     : none();
    i = w->next;
    if (i == 0)
        return none();
    w->next = s->node[i].next;
    return (struct spot){ .value = s->node[i].value, .node = i, .member = -1 };
}
