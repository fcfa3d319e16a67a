/*
 * manifest.h - Iceberg's two kinds of Avro file. A manifest lists data files with their partitions
 * and bounds. A manifest list names the manifests of one snapshot.
 *
 * The readers take only what the writers here make: a table that another program has written to is
 * refused before its manifests are read.
 *
 * Thread:  any.
 * Errors:  -ENOMEM; -EBADMSG from the readers.
 */
#ifndef SLUICE_TABLE_ICEBERG_MANIFEST_H
#define SLUICE_TABLE_ICEBERG_MANIFEST_H

#include "table/iceberg/avro.h"
#include "table/iceberg/iceberg.h"

#define ICEBERG_MANIFEST_ENTRIES_MAX 1024u
#define ICEBERG_ROOT_BYTES           (CONFIG_BUCKET_TEXT_BYTES + 16u)
#define ICEBERG_DAY_NS               86400000000000ull

/* The properties that all files of a table share. */
struct iceberg_layout {
    char root[ICEBERG_ROOT_BYTES]; /* before a name in the bucket, this makes an absolute path */
    const char *spec;              /* JSON: the fields of the partition spec */
    /* The rest describes the schema of the snapshot whose manifests are being written. */
    const char *schema; /* JSON */
    int schema_id;
    bool has_schema_error;
};

enum iceberg_status { ICEBERG_EXISTING, ICEBERG_ADDED, ICEBERG_DELETED, ICEBERG_STATUSES };

struct iceberg_entry {
    enum iceberg_status status;
    struct iceberg_file file;
};

/* A record of a manifest list. */
struct iceberg_manifest {
    char name[BUCKET_NAME_BYTES];
    int64_t bytes, snapshot_id, sequence, sequence_min;
    int64_t files[ICEBERG_STATUSES], rows[ICEBERG_STATUSES];
    int32_t day_min, day_max;
    char type_min[ICEBERG_TYPE_BYTES], type_max[ICEBERG_TYPE_BYTES];
    bool has_new_counts; /* of its files, in memory: the next commit writes it again */
};

static inline size_t iceberg_manifest_live(const struct iceberg_manifest *m)
{
    return (size_t)(m->files[ICEBERG_EXISTING] + m->files[ICEBERG_ADDED]);
}

/* Writes one entry or more. m has its snapshot and sequence, and gets the rest but for its name. */
[[nodiscard]] int iceberg_manifest_write(struct buffer *w, const struct iceberg_layout *l,
                                         const struct iceberg_entry *entry, size_t entries,
                                         struct iceberg_manifest *m);
/* The manifest must have exactly `files` live files. */
int iceberg_manifest_read(const void *data, size_t bytes, const struct iceberg_layout *l,
                          struct iceberg_file *ret, size_t files);

[[nodiscard]] int iceberg_manifest_list_write(struct buffer *w, const struct iceberg_layout *l,
                                              const struct iceberg_manifest *m, size_t manifests,
                                              int64_t snapshot_id);
/* The caller frees *ret. */
int iceberg_manifest_list_read(const void *data, size_t bytes, const struct iceberg_layout *l,
                               struct iceberg_manifest **ret, size_t *ret_manifests);

/* The name in the bucket of an absolute path, or NULL if that is elsewhere or too long. */
const char *iceberg_path_name(const struct iceberg_layout *l, const char *path);

#endif
