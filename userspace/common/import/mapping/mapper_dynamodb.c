/*
 * mapper_dynamodb.c - turns an item of a DynamoDB export into ordinary JSON.
 *
 * DynamoDB wraps each value in an object that names its type: {"Item": {"price": {"N": "10.5"}}}
 * becomes {"price": 10.5}. Sets become lists, and binary values stay base64. The result is never
 * longer than the item, but for escapes that were written in a shorter way.
 */
#include <errno.h>
#include <string.h>

#include "import/mapping/mapper_private.h"

struct unwrapper {
    struct mapper *x;
    char *at, *end;
    const char *member; /* the name that was passed last */
};

static bool is_named(const struct json_node *n, const char *name)
{
    return n->name_bytes == strlen(name) && strcmp(n->name, name) == 0;
}

static int put(struct unwrapper *u, const char *text, size_t bytes, bool quoted)
{
    if ((size_t)(u->end - u->at) < (quoted ? 6 * bytes + 2 : bytes))
        return mapper_refuse(u->x, u->member, "the item is too long for an event");
    u->at = quoted ? u->at + text_json_put(u->at, text, bytes) : mempcpy(u->at, text, bytes);
    return 0;
}

/* type is 'S' or 'B' for a text, and 'N' for a number, which is checked when it is read again. */
static int scalar_put(struct unwrapper *u, const struct value *v, char type)
{
    if (v->kind != VALUE_TEXT ||
        (type == 'N' && (v->bytes == 0 || strspn(v->text, "0123456789.eE+-") != v->bytes)))
        return mapper_refuse(u->x, u->member, "is not of its DynamoDB type %c", type);
    return put(u, v->text, v->bytes, type != 'N');
}

static int value_put(struct unwrapper *u, const struct json_node *wrapper);

/* A map, a list, or a set of values of this type. */
static int entries_put(struct unwrapper *u, const struct json_node *n, char set_type)
{
    const bool is_object = n->value.kind == VALUE_OBJECT;
    int e = put(u, is_object ? "{" : "[", 1, false);

    JSON_EACH (entry, &u->x->tree, n) {
        u->member = is_object ? entry->name : u->member;
        if (e < 0 ||
            (is_object &&
             (put(u, entry->name, entry->name_bytes, true) < 0 || put(u, ":", 1, false) < 0)) ||
            (set_type != 0 ? scalar_put(u, &entry->value, set_type) : value_put(u, entry)) < 0)
            return -EINVAL;
        e = put(u, ",", entry->next != 0, false);
    }
    return e < 0 ? e : put(u, is_object ? "}" : "]", 1, false);
}

static int value_put(struct unwrapper *u, const struct json_node *wrapper)
{
    const struct json_node *n = json_node_at(&u->x->tree, wrapper->first);

    if (wrapper->value.kind == VALUE_OBJECT && n != NULL && n->next == 0) {
        const enum value_kind kind = n->value.kind;

        if (is_named(n, "S") || is_named(n, "N") || is_named(n, "B"))
            return scalar_put(u, &n->value, n->name[0]);
        if ((is_named(n, "M") && kind == VALUE_OBJECT) || (is_named(n, "L") && kind == VALUE_LIST))
            return entries_put(u, n, 0);
        if ((is_named(n, "SS") || is_named(n, "NS") || is_named(n, "BS")) && kind == VALUE_LIST)
            return entries_put(u, n, n->name[0]);
        if (is_named(n, "BOOL") && (kind == VALUE_TRUE || kind == VALUE_FALSE))
            return kind == VALUE_TRUE ? put(u, "true", 4, false) : put(u, "false", 5, false);
        if (is_named(n, "NULL") && kind == VALUE_TRUE)
            return put(u, "null", 4, false);
    }
    return mapper_refuse(u->x, u->member,
                         "is not a value of DynamoDB JSON, such as {\"S\": \"text\"}");
}

ssize_t mapper_dynamodb_unwrap(struct mapper *x)
{
    struct unwrapper u = { x, x->plain, x->plain + sizeof x->plain, "" };
    const struct json_node *item = &x->tree.node[1], *first = json_node_at(&x->tree, item->first);

    /* An export has each item in an object of its own, and a scan has not. */
    if (first != NULL && first->next == 0 && is_named(first, "Item") &&
        first->value.kind == VALUE_OBJECT)
        item = first;
    return entries_put(&u, item, 0) < 0 ? -EINVAL : u.at - x->plain;
}
