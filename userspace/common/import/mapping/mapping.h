/*
 * mapping.h - a mapping says where the fields of an event are in somebody else's JSON objects or
 * table rows. It is written in YAML (mappings.md), and compiled once; mapper.h applies it.
 *
 * Thread:  any; a compiled mapping does not change.
 * Memory:  allocated in mapping_compile().
 * Limits:  MAPPING_TEXT_BYTES_MAX, and those of mapping_private.h.
 * Errors:  `file:line:column: what is wrong`.
 */
#ifndef SLUICE_IMPORT_MAPPING_MAPPING_H
#define SLUICE_IMPORT_MAPPING_MAPPING_H

#include <stddef.h>

#include "config/yaml.h"

#define MAPPING_TEXT_BYTES_MAX   15000u
#define MAPPING_OBJECT_BYTES_MAX (16u << 20)
#define MAPPING_ERROR_BYTES      YAML_ERROR_BYTES

struct mapping;

/* `file` is the name that errors show. Returns 0, -EINVAL, -EFBIG or -ENOMEM. */
int mapping_compile(struct mapping **ret, const char *file, const char *text, size_t bytes,
                    char error[MAPPING_ERROR_BYTES]);
void mapping_free(struct mapping *m); /* safe on NULL */
/* Reads a book's record without bids and asks as one with empty lists. Call it before any use. */
void mapping_allow_no_levels(struct mapping *m);

/* These two return "" if it has none. */
const char *mapping_description(const struct mapping *m);
const char *mapping_documentation(const struct mapping *m);
bool mapping_is_for_csv(const struct mapping *m);
char mapping_separator(const struct mapping *m);
/* Can it read a table that has no header? */
bool mapping_has_columns(const struct mapping *m);
/* Has it a key beyond the basic ones? Only such a mapping reads lists. */
bool mapping_is_extended(const struct mapping *m);
/* Can one record show that a whole input is not of this format? */
bool mapping_can_refuse_input(const struct mapping *m);
/* Does it find the events within an object by itself? */
bool mapping_walks_lists(const struct mapping *m);
bool mapping_is_in_order(const struct mapping *m);
/* Of a JSON object or list. */
size_t mapping_object_bytes_max(const struct mapping *m);

#endif
