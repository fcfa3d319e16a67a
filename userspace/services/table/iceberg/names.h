/*
 * names.h - the names of a table's files in the bucket:
 *
 *   NAME/metadata/vN.metadata.json
 *   NAME/metadata/snap-vN-HASH.avro, NAME/metadata/manifest-vN-HASH.avro
 *   NAME/data/YYYY-MM-DD-TYPE-LEVEL-NOTE-vN-RANDOM.parquet
 *
 * In the last three, N is the version that the writer had when it wrote the file. HASH is the XXH3
 * of the contents. TYPE is cut after 15 characters. Any thread; nothing is allocated.
 */
#ifndef SLUICE_TABLE_ICEBERG_NAMES_H
#define SLUICE_TABLE_ICEBERG_NAMES_H

#include "table/iceberg/iceberg.h"

#define ICEBERG_METADATA_ENDING ".metadata.json"

void iceberg_version_name(char ret[BUCKET_NAME_BYTES], const char *table, uint64_t version);
/* 0 if it is the name of no version. */
uint64_t iceberg_version_of(const char *name);

/* kind is "snap" or "manifest". */
void iceberg_avro_name(char ret[BUCKET_NAME_BYTES], const char *table, const char *kind,
                       uint64_t version, const void *data, size_t bytes);
bool iceberg_avro_name_fits(const char *name, const void *data, size_t bytes);

/* Sets f->name. False: f's type or note cannot be in a name. */
bool iceberg_data_name(struct iceberg_file *f, const char *table, uint64_t version);
/* Sets f->level and f->note from f->name, if that has f's day and type. */
bool iceberg_data_name_read(struct iceberg_file *f);

/* The N of a manifest, a manifest list or a data file. UINT64_MAX: Sluice did not name it. */
uint64_t iceberg_written_at(const char *name);

#endif
