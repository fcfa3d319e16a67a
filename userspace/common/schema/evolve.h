/*
 * evolve.h - makes the next revision of a schema (docs/design/schemas.md#changes).
 *
 * A *draft* is a message as its .proto file has it now. Its revision is 0, its columns have no ids,
 * and its enums have their aliases. Its type is 0 unless the operator has chosen a number.
 *
 * Thread:  any; no state.
 */
#ifndef SLUICE_SCHEMA_EVOLVE_H
#define SLUICE_SCHEMA_EVOLVE_H

#include <stdio.h>

#include "schema/schema.h"

/* Merges the type's stored schema, which may be deleted or NULL, with a draft. The result has the
 * stored revision if nothing changes. Each change of a stored schema becomes a line in `changes`,
 * unless that is NULL. Returns 0, -ENOMEM, or -EINVAL and a sentence that names the field. */
int schema_evolve(struct schema **ret, uint32_t type, const struct schema *stored,
                  const struct schema *draft, FILE *changes, char error[SCHEMA_ERROR_BYTES]);

/* Returns the revision without fields that marks a schema as deleted, or NULL without memory. */
struct schema *schema_deleted(const struct schema *stored);

/* May a field get this other type? The fields inside a message or a map are not compared. */
bool schema_may_become(const struct schema_field *was, const struct schema_field *now);

#define SCHEMA_TYPE_BYTES 40u

/* Writes a field's type as "repeated sint64" or "map<string, message>", and returns ret. */
const char *schema_type_text(char ret[SCHEMA_TYPE_BYTES], const struct schema_field *f);

#endif
