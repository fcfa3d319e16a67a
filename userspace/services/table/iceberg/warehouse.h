/*
 * warehouse.h - finds the tables under a bucket's URL, and their newest versions. It lists the
 * folders, and never trusts version-hint.text, which may lag.
 *
 * Thread:  any that may wait.
 * Errors:  those of bucket.h, with a sentence in the call's `why`. -EUCLEAN: see iceberg.h.
 */
#ifndef SLUICE_TABLE_ICEBERG_WAREHOUSE_H
#define SLUICE_TABLE_ICEBERG_WAREHOUSE_H

#include <jansson.h>

#include "base/text_fault.h"
#include "table/iceberg/manifest.h"

#define ICEBERG_MARKERS "_tables/"

#define ICEBERG_FAIL(call, code, ...) text_fail((call)->why, BUCKET_WHY_BYTES, code, __VA_ARGS__)
#define ICEBERG_NO_MEMORY(call)       ICEBERG_FAIL(call, -ENOMEM, "the table needs more memory")

/* The bucket's URL as engines want it, with a slash at its end. */
void warehouse_root(const struct bucket *b, char ret[ICEBERG_ROOT_BYTES]);

/* Appends the names of all tables to a JSON array. */
int warehouse_tables(struct bucket *b, struct bucket_call *c, json_t *names);

/* Both are 0 if the table has no version. */
struct warehouse_versions {
    uint64_t oldest, newest;
};
int warehouse_versions(struct bucket *b, struct bucket_call *c, const char *table,
                       struct warehouse_versions *ret);

/* Reads the newest version's metadata, for json_decref(). Without a version, the result is 0 and
 * NULL. *ret_version is also set if the metadata is no JSON object, which is -EUCLEAN. */
int warehouse_newest(struct bucket *b, struct bucket_call *c, const char *table,
                     uint64_t *ret_version, json_t **ret);

/* Reads a whole file of metadata, for free(). */
int warehouse_read(struct bucket *b, struct bucket_call *c, const char *name, void **ret,
                   size_t *ret_bytes);
/* Writes a file whose name nobody else makes. */
[[nodiscard]] int warehouse_write(struct bucket *b, struct bucket_call *c, const char *name,
                                  const void *data, size_t bytes);
[[nodiscard]] int warehouse_remove(struct bucket *b, struct bucket_call *c, const char *name);
/* Visits the files whose names begin with TABLE/PREFIX. */
int warehouse_list(struct bucket *b, struct bucket_call *c, const char *table, const char *prefix,
                   bucket_list_fn each, void *arg);

#endif
