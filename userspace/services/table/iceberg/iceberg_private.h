/*
 * iceberg_private.h - a table as its writer holds it, for the files of this folder.
 */
#ifndef SLUICE_TABLE_ICEBERG_ICEBERG_PRIVATE_H
#define SLUICE_TABLE_ICEBERG_ICEBERG_PRIVATE_H

#include "table/iceberg/metadata.h"
#include "table/iceberg/names.h"
#include "table/iceberg/warehouse.h"

/* Old versions stay for readers that have just read the hint. */
#define ICEBERG_VERSIONS_KEPT 64u

enum iceberg_standing {
    ICEBERG_UNKNOWN, /* a load is due */
    ICEBERG_REFUSED, /* the version is known, but only a fresh commit may follow it */
    ICEBERG_LOADED,
    ICEBERG_AUTHOR, /* this writer has committed the version, and has not loaded since */
};

struct iceberg {
    struct bucket *bucket;
    char name[ICEBERG_NAME_MAX + 1];
    struct iceberg_layout layout;
    struct table_shape shape;
    json_t *empty; /* the metadata that a new table of that shape begins with */

    enum iceberg_standing standing;
    uint64_t version;
    json_t *metadata; /* NULL without a version, or if it was refused */
    struct iceberg_manifest *manifest;
    size_t manifests;
    struct iceberg_file *file; /* those of the first manifest, then those of the second ... */
    size_t files, files_room;
    uint64_t rows, bytes;

    struct bucket_object hint; /* as this writer last wrote it */
    json_t *pending;   /* its keys are the files that were written since the load, and wait */
    json_t *unused;    /* for each file that iceberg_clean() has found: [sequence, monotonic ms] */
    bool has_removals; /* that were due, and that its last call has left */
};

/* -ESTALE if the newest version in the bucket is not this one. */
int iceberg_expect_newest(struct iceberg *t, struct bucket_call *c, uint64_t version,
                          struct warehouse_versions *ret);
/* Commits `next` as the next version, and takes it. */
int iceberg_publish(struct iceberg *t, struct bucket_call *c, json_t *next);
/* -EUCLEAN if the folder has metadata that another catalog has named; or else removes that. */
int iceberg_find_forks(struct iceberg *t, struct bucket_call *c, bool removes);
/* Completes the null counts of a few files. Returns 1 if more are due. */
int iceberg_count_nulls(struct iceberg *t, struct bucket_call *c, uint64_t keep_ms);
/* -EINVAL unless the writer has come this far. */
int iceberg_require(const struct iceberg *t, struct bucket_call *c, enum iceberg_standing least);

#endif
