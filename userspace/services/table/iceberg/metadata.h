/*
 * metadata.h - a table's vN.metadata.json, as a tree of jansson. These properties are Sluice's:
 *
 *   sluice.format    1: it has TABLE_SHAPE_FIRST; 2: it has log_position, and
 *   sluice.decimals  so many decimals
 *   sluice.owner     the cluster that writes the table
 *   sluice.checksum  XXH3 of all the rest, written compactly with sorted keys
 *
 * Other programs keep properties that they do not know, so every change of theirs shows in the
 * checksum: a snapshot, delete files, a column, a partition spec, a branch.
 *
 * Thread:  any.
 * Errors:  NULL or -ENOMEM without memory.
 */
#ifndef SLUICE_TABLE_ICEBERG_METADATA_H
#define SLUICE_TABLE_ICEBERG_METADATA_H

#include <jansson.h>

#include "table/iceberg/iceberg.h"

/* The partition field that no column may be named like. */
#define ICEBERG_DAY_FIELD "time_day"

/* The metadata of an empty table with TABLE_SHAPE_FIRST. `root` is as in iceberg_layout. */
json_t *iceberg_metadata_make(const struct iceberg_config *config, const char *root);
/* Gives such metadata another shape. */
int iceberg_metadata_reshape(json_t *empty, struct table_shape shape);
/* The shape that m claims to have. iceberg_metadata_check() finds out whether it does. */
struct table_shape iceberg_metadata_shape(const json_t *m);
/* A copy that may be changed. If `is_new`, it has a UUID of its own. Its time is now, but never
 * before the time that it had. */
json_t *iceberg_metadata_next(const json_t *m, bool is_new);
/* Gives m the columns of these schemas, in a new current schema if they differ from its own. */
int iceberg_metadata_evolve(json_t *m, const struct schemas *schemas);
/* Is m as Sluice wrote it, for the table of which `empty` is the beginning? Returns 0, or -EPERM or
 * -EUCLEAN and a sentence. */
int iceberg_metadata_check(json_t *m, const json_t *empty, char why[BUCKET_WHY_BYTES]);
/* Sets the checksum, and returns the text, for free(). */
char *iceberg_metadata_print(json_t *m);

/* Makes a snapshot the current one. Takes the summary. */
int iceberg_metadata_add(json_t *m, int64_t id, int64_t sequence, const char *manifest_list,
                         json_t *summary);
/* Drops old snapshots and their schemas, but never the current ones. Returns how many snapshots. */
size_t iceberg_metadata_expire(json_t *m, uint64_t keep_ms);

/* The snapshots are in the order of their commits. All of these take NULL. */
static inline size_t iceberg_snapshots(const json_t *m)
{
    return json_array_size(json_object_get(m, "snapshots"));
}

static inline json_t *iceberg_snapshot(const json_t *m, size_t i)
{
    return json_array_get(json_object_get(m, "snapshots"), i);
}

static inline json_t *iceberg_current(const json_t *m)
{
    return iceberg_snapshot(m, iceberg_snapshots(m) - 1);
}

/* The current schema, which is always the last one. */
static inline json_t *iceberg_schema(const json_t *m)
{
    const json_t *all = json_object_get(m, "schemas");

    return json_array_get(all, json_array_size(all) - 1);
}

static inline int64_t iceberg_number(const json_t *object, const char *key)
{
    return json_integer_value(json_object_get(object, key));
}

/* "" if there is none. */
static inline const char *iceberg_text(const json_t *object, const char *key)
{
    return json_string_value(json_object_get(object, key)) ?: "";
}

#endif
