/*
 * json_extra.c - see json_extra.h.
 */
#include "import/json/json_extra.h"

#include <errno.h>
#include <string.h>

enum part { PART_JSON, PART_IS_WHOLE, PART_ENVELOPE, PART_TIME, PART_TYPE, PARTS };

static const char *const flat_name[PARTS] = { "extra", "extraIsWhole", "envelope",
                                              "timestampAssigned" };
static const char *const camel_name[PARTS] = { "json", "isWhole", "envelope", "timestampAssigned",
                                               "type" };
static const char *const snake_name[PARTS] = {
    [PART_IS_WHOLE] = "is_whole", [PART_TIME] = "timestamp_assigned"
};

static enum part part_of(const char *const names[PARTS], const char *name)
{
    enum part p = 0;

    while (p < PARTS && (names[p] == NULL || strcmp(names[p], name) != 0))
        p++;
    return p;
}

bool json_extra_is_flat(const char *name) { return part_of(flat_name, name) < PARTS; }

/* `text` is the JSON of an object, or the name of the type. */
static int part_take(struct form *f, enum part p, const struct json_node *n, struct json_slice text)
{
    const size_t bytes = (size_t)(text.end - text.at);

    if (n->value.kind == VALUE_NULL)
        return 0;
    if (p == PART_IS_WHOLE || p == PART_TIME) {
        if (n->value.kind != VALUE_TRUE && n->value.kind != VALUE_FALSE)
            return form_fail_value(f, n->name, "is not true or false");
        *(p == PART_TIME ? &f->extra.timestamp_assigned : &f->extra.is_whole) =
            n->value.kind == VALUE_TRUE;
        return 0;
    }
    if (text.at == NULL)
        return form_fail_value(f, "extra", "%s: is not a string", n->name);
    if (bytes == 0)
        return 0;
    if (p == PART_TYPE)
        return form_other_set(f, text.at, bytes);
    return form_json_set(f, p == PART_JSON ? &f->extra.json : &f->extra.envelope, n->name, text.at,
                         bytes);
}

int json_extra_take_flat(struct form *f, const struct json_tree *t, struct json_slice text)
{
    JSON_EACH (n, t, &t->node[1]) {
        const enum part p = part_of(flat_name, n->name);

        if (p < PARTS && part_take(f, p, n, json_after_name(text.at + n->at, text.end)) < 0)
            return -EINVAL;
    }
    return 0;
}

int json_extra_take_message(struct form *f, const struct json_tree *t, const struct json_node *n)
{
    if (n->value.kind != VALUE_OBJECT)
        return form_fail_value(f, "extra", "is not an object");
    JSON_EACH (field, t, n) {
        enum part p = part_of(camel_name, field->name);

        p = p < PARTS ? p : part_of(snake_name, field->name);
        if (p == PARTS)
            return form_fail_as(
                f, FORM_FAULT_UNKNOWN, field->name,
                "extra has no field \"%.40s\": in protobuf's mapping, the object is a "
                "string, as in \"extra\": {\"json\": \"{...}\"}",
                field->name);
        if (part_take(f, p, field,
                      field->value.kind == VALUE_TEXT ? json_slice_of(field->value)
                                                      : (struct json_slice){ 0 }) < 0)
            return -EINVAL;
    }
    return 0;
}
