/*
 * mapper_bus.c - reads events of EventBridge's bus: alone, or in the map `eventData` of an item of
 * DynamoDB. The fields are read from the bus event, and its `detail` is the whole object.
 *
 * Both ways give the same event, so one that comes both ways is a duplicate. What only the item has
 * is kept in the envelope's member `item`, which does not count when events are compared.
 */
#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "base/json/json_check.h"
#include "base/utf8.h"
#include "import/mapping/mapper_private.h"

static const struct json_node *member_of(const struct mapper *x, const struct json_node *object,
                                         const char *name, enum value_kind kind)
{
    JSON_EACH (n, &x->tree, object) {
        if (object->value.kind == VALUE_OBJECT && n->name_bytes == strlen(name) &&
            strcmp(n->name, name) == 0)
            return n->value.kind == kind ? n : NULL;
    }
    return NULL;
}

static bool lacks(struct mapper *x, const struct json_node *item, const struct mapping_field *f)
{
    for (const struct mapping_path *p = f->from.at; p != f->from.end; p++) {
        if (mapper_has_value(mapper_follow(x, item, p)))
            return false;
    }
    return f->parts.at == NULL && f->fallback.at == NULL && !f->optional && !f->arrival;
}

/* An item with a type and a time of its own is an event as it is. It has always been, and must be
 * the same one when it is loaded again. */
static bool is_event(struct mapper *x, const struct json_node *item)
{
    const struct mapping_case *k = &x->mapping->kase[0];

    for (uint32_t i = 0; i < k->fields; i++) {
        const struct mapping_field *f = k->field[i];

        if ((f->member == TYPE || f->member == TIMESTAMP) && lacks(x, item, f))
            return false;
    }
    return true;
}

const struct json_node *mapper_bus_find(struct mapper *x, const struct json_node *item)
{
    const struct mapping *m = x->mapping;
    const struct json_node *bus =
        m->input == MAPPING_DYNAMODB ? member_of(x, item, "eventData", VALUE_OBJECT) : item;

    if (bus == NULL || m->rest != MAPPING_WHOLE || m->cases > 1 || m->kase[0].each.at != NULL ||
        member_of(x, bus, "detail", VALUE_OBJECT) == NULL ||
        member_of(x, bus, "source", VALUE_TEXT) == NULL)
        return NULL;
    return bus == item || !is_event(x, item) ? bus : NULL;
}

/* These two append to x->rest. NULL: it does not fit. */
static char *put(const struct mapper *x, char *at, const char *text, size_t bytes)
{
    return at != NULL && bytes <= (size_t)(x->rest + sizeof x->rest - at) ? mempcpy(at, text, bytes)
                                                                          : NULL;
}

static char *member_put(const struct mapper *x, char *at, const struct json_node *n)
{
    at = put(x, at, ",", at != NULL && at[-1] != '{');
    return put(x, at, x->text + n->at, n->end - n->at);
}

static bool is_of_envelope(const struct json_node *n)
{
    static const char *const names[] = EXTRA_BUS_MEMBERS;

    for (size_t i = 0; i < sizeof names / sizeof *names; i++) {
        if (strcmp(n->name, names[i]) == 0)
            return true;
    }
    return false;
}

static char *envelope_put(struct mapper *x, const struct json_node *detail)
{
    const struct json_node *bus = x->scope.record;
    char *at = put(x, x->rest, "{", 1);

    JSON_EACH (n, &x->tree, bus)
        at = is_of_envelope(n) ? member_put(x, at, n) : at;
    if (x->scope.item != bus) {
        static const char item[] = ",\"" EXTRA_ITEM_NAME "\":{", data[] = "\"eventData\":{";

        at = put(x, at, item, strlen(item));
        at = put(x, at, data, strlen(data));
        JSON_EACH (n, &x->tree, bus)
            at = n != detail && !is_of_envelope(n) ? member_put(x, at, n) : at;
        at = put(x, at, "}", 1);
        JSON_EACH (n, &x->tree, x->scope.item)
            at = n != bus ? member_put(x, at, n) : at;
        at = put(x, at, "}", 1);
    }
    return put(x, at, "}", 1);
}

int mapper_bus_take(struct mapper *x, struct draft *d)
{
    const struct json_node *bus = x->scope.record;
    const struct json_node *detail = member_of(x, bus, "detail", VALUE_OBJECT);
    const struct json_node *source = member_of(x, bus, "source", VALUE_TEXT);
    const struct json_node *id = member_of(x, bus, "id", VALUE_TEXT);
    const char *const end = envelope_put(x, detail);
    struct quick_json *q = &d->event;

    if (end == NULL || end - x->rest > JSON_CHECK_BYTES_MAX)
        return mapper_refuse(x, "", "the item is too long for an event");
    if (x->scope.item != bus && x->tree.depth >= JSON_CHECK_DEPTH_MAX)
        return mapper_refuse(x, "", "the item is nested too deeply for an event");
    if (source->value.bytes == 0 || strlen(source->value.text) != source->value.bytes)
        return mapper_refuse(x, "source", "is empty, or has the character NUL in it");
    d->extra.envelope = (struct json_slice){ x->rest, end };
    d->extra.json = json_after_name(x->text + detail->at, x->text + detail->end);
    /* As for PutEvents, the first 64 bytes count. */
    snprintf(x->bus_source, sizeof x->bus_source, "%.64s", source->value.text);
    utf8_end_whole(x->bus_source);
    q->text[SOURCE] = mapping_text(x->bus_source);
    q->seen |= BIT(SOURCE);
    if (id != NULL && id->value.bytes > 0 && id->value.bytes <= sizeof q->id &&
        member_of(x, detail, "ingestionId", VALUE_TEXT) == NULL) {
        q->text[ID] = (struct text){ id->value.text, id->value.bytes };
        q->seen |= BIT(ID);
    }
    return 0;
}
