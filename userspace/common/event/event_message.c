/*
 * event_message.c - see event_message.h. The view keeps the cells of the outer message, and the
 * result of the whole check.
 */
#include "event/event_message.h"

#include <stdio.h>

#include "event/event_private.h"
#include "proto/event.pb.h"

static_assert(BODY_BYTES_LIMIT == sizeof((sluice_v1_Custom *)0)->body.bytes &&
                  BODY_MADE_BYTES <= EVENT_MADE_BYTES_MAX,
              "as in event.options");

static const struct body_node none;

static uint64_t type_of(const struct event_view *v)
{
    return v->detail == sluice_v1_Event_custom_tag ? v->top[sluice_v1_Event_type_tag].number : 0;
}

const struct schemas *event_reading_schemas(struct event_reading *r)
{
    if (r->schemas == NULL)
        r->schemas = schemas_now();
    return r->schemas;
}

const char *event_reading_name(struct event_reading *r, uint8_t type, const char *name_now)
{
    assert(type >= SETTINGS_CUSTOM_MIN && type < SETTINGS_TYPES);
    if (!r->has_name[type]) {
        const struct schema *s = event_reading_schemas(r)->of[type];

        if (s != NULL || name_now != NULL)
            snprintf(r->name[type], sizeof r->name[type], "%s", s ? schema_name(s) : name_now);
        else
            snprintf(r->name[type], sizeof r->name[type], "%u", type);
        r->has_name[type] = true;
    }
    return r->name[type];
}

const struct schema *event_schema(const struct event_view *v)
{
    const uint64_t type = type_of(v);

    if (type < SETTINGS_CUSTOM_MIN || type >= SETTINGS_TYPES)
        return NULL;
    return (v->reading != NULL ? event_reading_schemas(v->reading) : schemas_now())->of[type];
}

/* A Custom without a body has a message with all its defaults. */
static struct body_cell body_of(struct event_view *v)
{
    const struct event_field *f = &event_detail(v)[sluice_v1_Custom_body_tag];

    return f->data != NULL ? (struct body_cell){ f->number, f->data }
                           : (struct body_cell){ 0, v->event };
}

struct body_node event_message(struct event_view *v, const struct schema *s)
{
    if (s == NULL || s->type != type_of(v))
        return none;
    if (v->checked_by != s) {
        v->checked_by = s;
        v->whole = (struct body_check){ 0 };
        (void)body_check(&v->whole, s->field, body_of(v));
    }
    v->has_misfit |= v->whole.fault != BODY_FITS;
    return v->whole.fault == BODY_FITS
               ? (struct body_node){ s->field, body_of(v), .is_entry = false }
               : none;
}

struct body_node event_message_field(struct event_view *v, const struct schema_field *f)
{
    const struct schema *s = f->schema;
    struct body_check check = { 0 };

    if (s->type != type_of(v))
        return none;
    struct body_node n = f->parent == NULL ? event_message(v, s) : none;

    if (n.field != NULL || (f->parent == NULL && v->whole.fault == BODY_TOO_LARGE))
        return n;
    if (v->split_by != s)
        v->split_by = body_split(&check, s->field, body_of(v), v->cell) ? s : NULL;
    if (v->split_by != NULL)
        n = f->parent != NULL ? body_field(&check, f, schema_top(f), v->cell[schema_top(f)->place])
                              : (struct body_node){ f, body_of(v), .has_misfits = true };
    v->has_misfit |= check.fault != BODY_FITS;
    return n;
}

struct body_node event_message_at(struct event_view *v, const char *path, size_t bytes)
{
    const struct schema *s = event_schema(v);
    const char *const end = path + bytes;
    size_t n = schema_name_bytes(path, end);

    if (s == NULL || n != s->field->name_bytes || memcmp(path, schema_name(s), n) != 0)
        return none;
    if (n == bytes)
        return event_message(v, s);
    path += n + 1;
    const struct schema_field *top = schema_named(s->field, path, n = schema_name_bytes(path, end));
    struct body_node node = top != NULL ? event_message_field(v, top) : none;

    while (node.field != NULL && (path += n) < end) {
        n = schema_step_bytes(node.field, ++path, end);
        node = body_member(node, path, n, &(bool){ false });
    }
    return node.field != NULL && !body_is_null(node.field, node.cell) ? node : none;
}
