/*
 * event_body.c - see event_body.h.
 */
#include "import/event_body.h"

#include <ctype.h>
#include <errno.h>

#include "import/event_form_private.h"
#include "schema/schemas.h"

const struct schema *event_body_schema(const char *type, size_t bytes)
{
    static const char *const built_in[] = { "",    "trade",      "quote", "orderbook",
                                            "bar", "attributes", NULL };
    uint64_t number;

    if (text_uint64(type, bytes, &number) == 0)
        return schemas_of_type(number);
    if (form_is_one_of(built_in, type, bytes))
        return NULL;
    const struct schemas *all = schemas_now();

    for (unsigned t = SETTINGS_CUSTOM_MIN; t < SETTINGS_TYPES; t++) {
        if (all->of[t] != NULL && form_is_word(schema_name(all->of[t]), type, bytes))
            return all->of[t];
    }
    return NULL;
}

bool event_body_is_named(const char *text, size_t bytes)
{
    for (unsigned t = SETTINGS_CUSTOM_MIN; t < SETTINGS_TYPES; t++) {
        const struct schema *s = schemas_of_type(t);

        if (s != NULL && memmem(text, bytes, schema_name(s), s->field->name_bytes) != NULL)
            return true;
    }
    return false;
}

int event_body_path(const struct schema *own, const char *name, const struct schema_field **ret,
                    char error[SCHEMA_ERROR_BYTES])
{
    const size_t bytes = strcspn(name, ". [");
    const bool has_field = name[bytes] == '.' && !isdigit((uint8_t)name[0]) &&
                           (isalpha((uint8_t)name[bytes + 1]) || name[bytes + 1] == '_');
    const struct schema *s = has_field ? event_body_schema(name, bytes) : NULL;

    if (s == NULL && (own == NULL || strcasecmp(name, schema_name(own)) != 0))
        return 0;
    *ret = s != NULL ? body_field_at(s->field, name + bytes + 1, error) : own->field;
    return *ret != NULL ? 1 : -EINVAL;
}

const struct schema_field *event_body_bare(const struct schema *s, const char *name)
{
    char error[SCHEMA_ERROR_BYTES];

    return s != NULL ? body_field_at(s->field, name, error) : NULL;
}

/* A message's `type`, `source` or `id` often means something else than an event's. */
bool event_body_shares(const struct form_field *field)
{
    return field == form_find(&form_event, "symbol") ||
           field == form_find(&form_event, "timestamp");
}

static int draft_fail(struct form *f)
{
    char path[SCHEMA_PATH_BYTES];

    form_fail_value(f, schema_path(path, f->body.field), "%s", "");
    snprintf(f->error, sizeof f->error, "%s", f->body.error);
    return -EINVAL;
}

int event_body_add(struct form *f, const struct schema_field *field, struct body_given given)
{
    if (field->schema->type != f->event.type)
        return form_fail(f, "has a value for the type %s, and is not of that type",
                         schema_name(field->schema));
    if (f->body.schema == NULL)
        body_draft_init(&f->body, field->schema);
    if (f->body.schema != field->schema)
        return form_fail(f, "the schema of its type has just changed: send it again");
    return body_draft_add(&f->body, field, given) < 0 ? draft_fail(f) : 0;
}

/* Compares the bodies as JSON, which leaves out unknown fields and the ways of an encoding. */
static bool has_same_values(const struct body_draft *d, struct body_cell raw)
{
    const struct schema_field *message = d->schema->field;
    struct buffer a = { 0 }, b = { 0 };

    if (!body_check(&(struct body_check){ 0 }, message, raw))
        return false;
    body_append_json(&a, (struct body_node){ message, raw, false }, false);
    body_append_json(&b, (struct body_node){ message, { d->bytes, d->body }, false }, false);
    const bool is_same =
        !a.failed && !b.failed && a.bytes == b.bytes && memcmp(a.at, b.at, a.bytes) == 0;

    buffer_fini(&a);
    buffer_fini(&b);
    return is_same;
}

int event_body_finish(struct form *f)
{
    const sluice_v1_Custom *c = form_detail_begin(f, sluice_v1_Event_custom_tag);

    if (c == NULL)
        return -EINVAL;
    if (body_draft_encode(&f->body) < 0)
        return draft_fail(f);
    if (c->body.size == 0)
        return form_body_set(f, (const char *)f->body.body, f->body.bytes);
    if (has_same_values(&f->body, (struct body_cell){ c->body.size, c->body.bytes }))
        return 0;
    return form_fail_value(f, "body", "does not have the values of %s: leave out one of the two",
                           schema_name(f->body.schema));
}
