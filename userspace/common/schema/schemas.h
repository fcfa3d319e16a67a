/*
 * schemas.h - the schemas that are in force. They are kept for the whole process, because a process
 * belongs to one cluster, and every thread that checks, matches or prints events needs them.
 *
 * Thread:  any may read. One at a time publishes.
 * Memory:  readers take no lock, so whatever was published stays until the process ends. A change
 *          costs about 2 KiB, and the schema that it has changed.
 */
#ifndef SLUICE_SCHEMA_SCHEMAS_H
#define SLUICE_SCHEMA_SCHEMAS_H

#include "config/settings/settings.h"
#include "schema/schema.h"

struct schemas {
    const struct schema *of[SETTINGS_TYPES];      /* by the number of the type; NULL: it has none */
    const struct schema *deleted[SETTINGS_TYPES]; /* these have only their names */
    const struct schemas *older;
};

/* Never NULL. An answer that has several steps keeps the result, so that its columns stay. */
const struct schemas *schemas_now(void);

/* The schema of a type by its number, or NULL. A built-in type causes no schemas_now(). */
static inline const struct schema *schemas_of_type(uint64_t type)
{
    return type >= SETTINGS_CUSTOM_MIN && type < SETTINGS_TYPES ? schemas_now()->of[type] : NULL;
}

/* The schema of the type with this name, or NULL. */
const struct schema *schemas_named(const struct schemas *all, const char *name, size_t bytes);

/* These flags let a path go into maps, go into lists, or spell its names loosely. */
enum { SCHEMAS_INTO_MAPS = 1, SCHEMAS_INTO_LISTS = 2, SCHEMAS_LOOSELY = 4 };

/* Finds the field at a path like execution.leg.price. Returns 0, -ENOENT if the path is not about a
 * schema, or -EINVAL and a sentence. A path is also about a schema if that was deleted, or if it
 * names a field and has one typo in the type's name. */
int schemas_find(const struct schemas *all, const char *path, size_t bytes, unsigned ways,
                 const struct schema_field **ret, char error[SCHEMA_ERROR_BYTES]);

/* Checks a path for which other schemas have given the field `was`, or NULL for -ENOENT. Returns 0,
 * or -EINVAL and a sentence if these schemas refuse the path, or give it another field. */
int schemas_find_again(const struct schemas *all, const char *path, size_t bytes, unsigned ways,
                       const struct schema_field *was, char error[SCHEMA_ERROR_BYTES]);

/* Is `inner` the field `outer`, or within it? They may be of different revisions. */
bool schemas_field_is_in(const struct schema_field *inner, const struct schema_field *outer);

/* Puts the stored schemas of a list in force, in place of all others. The list has pairs of texts,
 * each with its NUL: a type's number, and its schema. Returns 0, -ENOMEM or -EINVAL, and after an
 * error nothing has changed. */
int schemas_publish(const char *list, size_t bytes);

/* For a program that has to ask a node: schemas_now() first calls fetch(), which may publish. */
void schemas_fetch_with(void (*fetch)(void));

#endif
