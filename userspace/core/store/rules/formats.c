/*
 * formats.c - changes the list of the cluster's own mappings.
 */
#include "store/rules/formats.h"

#include <string.h>

#include "import/mapping/mapping_set.h"

bool formats_have_room(const struct cluster_rules *t, const char *name, size_t bytes)
{
    unsigned others = 0;

    bytes += strlen(name) + 2;
    for (const char *at = t->formats; at < t->formats + t->formats_bytes;
         at = mapping_list_next(at)) {
        if (strcmp(at, name) != 0) {
            others++;
            bytes += (size_t)(mapping_list_next(at) - at);
        }
    }
    return others < FORMATS_MAX && bytes <= sizeof t->formats;
}

bool formats_apply(struct cluster_rules *t, const sluice_v1_RuleChange *c)
{
    const bool sets = c->kind == sluice_v1_RuleChange_Kind_FORMAT_SET;
    const size_t bytes = sets ? strlen(c->name) + strlen(c->definition) + 2 : 0;
    const char *const end = t->formats + t->formats_bytes, *after;
    char *at = t->formats;

    if ((!sets && c->kind != sluice_v1_RuleChange_Kind_FORMAT_DELETE) ||
        !mapping_name_is_good(c->name) ||
        (sets && !formats_have_room(t, c->name, strlen(c->definition))))
        return false;
    while (at < end && strcmp(at, c->name) < 0)
        at += mapping_list_next(at) - at;
    after = at < end && strcmp(at, c->name) == 0 ? mapping_list_next(at) : at;
    memmove(at + bytes, after, (size_t)(end - after));
    t->formats_bytes = (uint32_t)(at + bytes + (end - after) - t->formats);
    if (sets)
        strcpy(stpcpy(at, c->name) + 1, c->definition);
    return true;
}
