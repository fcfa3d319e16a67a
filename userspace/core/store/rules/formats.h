/*
 * formats.h - the cluster's own mappings, by their names, and its schemas, by the numbers of their
 * types. They are changed by entries of the type LOG_RULES and kept in struct cluster_rules, so
 * checkpoints and backups have them as they have the rules.
 *
 *   formats:  name | NUL | YAML | NUL | name | NUL | YAML | NUL ...     in the order of the names
 *   schemas:  the same, with a number in decimal, and the JSON of schema/schema.h
 *
 * The last change of a mapping wins. A change of a schema has an effect only if its revision
 * follows the stored one. A deleted schema stays in the list, without fields.
 *
 * Thread:  one at a time.
 */
#ifndef SLUICE_STORE_RULES_FORMATS_H
#define SLUICE_STORE_RULES_FORMATS_H

#include <stddef.h>

#include "cluster/rules.h"

#define FORMATS_MAX 128u

/* Has one of the two lists room to give this name a text of so many bytes? */
bool formats_have_room(const char *list, size_t list_bytes, const char *name, size_t bytes);
/* Applies a change of a mapping or a schema. Returns false for other changes, and for one that has
 * no effect. */
bool formats_apply(struct cluster_rules *t, const sluice_v1_RuleChange *c);

struct schema_key {
    char text[12];
};
struct schema_key formats_schema_key(uint32_t type);
/* The type's stored schema, or NULL if it has never had one. */
const char *formats_schema(const struct cluster_rules *t, uint32_t type);

#endif
