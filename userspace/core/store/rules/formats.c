/*
 * formats.c - changes the lists of the cluster's own mappings and of its schemas.
 */
#include "store/rules/formats.h"

#include <stdio.h>
#include <string.h>

#include "import/mapping/mapping_set.h"
#include "schema/schemas.h"

#define KIND(name) sluice_v1_RuleChange_Kind_##name

static_assert(CLUSTER_FORMATS_BYTES == CLUSTER_SCHEMAS_BYTES, "one limit for both lists");
static_assert(SCHEMA_BYTES_MAX < sizeof((sluice_v1_RuleChange *)0)->definition, "a schema fits");

bool formats_have_room(const char *list, size_t list_bytes, const char *name, size_t bytes)
{
    unsigned others = 0;

    bytes += strlen(name) + 2;
    for (const char *at = list; at < list + list_bytes; at = mapping_list_next(at)) {
        if (strcmp(at, name) != 0) {
            others++;
            bytes += (size_t)(mapping_list_next(at) - at);
        }
    }
    return others < FORMATS_MAX && bytes <= CLUSTER_FORMATS_BYTES;
}

/* Gives the name a text, or with NULL removes it. Returns false if there is no room. */
static bool put(char *list, uint32_t *list_bytes, const char *name, const char *text)
{
    const size_t bytes = text != NULL ? strlen(name) + strlen(text) + 2 : 0;
    const char *const end = list + *list_bytes, *after;
    char *at = list;

    if (text != NULL && !formats_have_room(list, *list_bytes, name, strlen(text)))
        return false;
    while (at < end && strcmp(at, name) < 0)
        at += mapping_list_next(at) - at;
    after = at < end && strcmp(at, name) == 0 ? mapping_list_next(at) : at;
    memmove(at + bytes, after, (size_t)(end - after));
    *list_bytes = (uint32_t)(at + bytes + (end - after) - list);
    if (text != NULL)
        strcpy(stpcpy(at, name) + 1, text);
    return true;
}

struct schema_key formats_schema_key(uint32_t type)
{
    struct schema_key key;

    snprintf(key.text, sizeof key.text, "%u", type);
    return key;
}

const char *formats_schema(const struct cluster_rules *t, uint32_t type)
{
    return mapping_list_find(t->schemas, t->schemas_bytes, formats_schema_key(type).text);
}

static bool apply_schema(struct cluster_rules *t, const char *json)
{
    const struct schema_head next = schema_head(json);

    return next.type >= SETTINGS_CUSTOM_MIN && next.type < SETTINGS_TYPES &&
           next.revision == schema_head(formats_schema(t, next.type)).revision + 1 &&
           put(t->schemas, &t->schemas_bytes, formats_schema_key(next.type).text, json);
}

bool formats_apply(struct cluster_rules *t, const sluice_v1_RuleChange *c)
{
    if (c->kind == KIND(SCHEMA_SET) || c->kind == KIND(SCHEMA_DELETE))
        return apply_schema(t, c->definition);
    return (c->kind == KIND(FORMAT_SET) || c->kind == KIND(FORMAT_DELETE)) &&
           mapping_name_is_good(c->name) &&
           put(t->formats, &t->formats_bytes, c->name,
               c->kind == KIND(FORMAT_SET) ? c->definition : NULL);
}
