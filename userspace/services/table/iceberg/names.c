/*
 * names.c - makes the names of a table's files, and reads them.
 */
#include "table/iceberg/names.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <xxhash.h>

#include "base/text.h"
#include "base/date.h"

#define LETTERS   "abcdefghijklmnopqrstuvwxyz"
#define DIGITS    "0123456789"
#define SUFFIX    "-v%" PRIu64 "-%016" PRIx64
#define HEX_BYTES 16u

static bool has_only(const char *text, size_t room, const char *allowed)
{
    return strnlen(text, room) < room && text[strspn(text, allowed)] == '\0';
}

bool iceberg_name_is_valid(const char *name)
{
    return name[0] >= 'a' && has_only(name, ICEBERG_NAME_MAX + 1, LETTERS DIGITS "_");
}

void iceberg_version_name(char ret[BUCKET_NAME_BYTES], const char *table, uint64_t version)
{
    snprintf(ret, BUCKET_NAME_BYTES, "%s/metadata/v%" PRIu64 ICEBERG_METADATA_ENDING, table,
             version);
}

uint64_t iceberg_version_of(const char *name)
{
    const char *at = strstr(name, "/metadata/v");
    uint64_t version = 0;

    at = at != NULL ? text_number(at + strlen("/metadata/v"), &version) : NULL;
    return at != NULL && strcmp(at, ICEBERG_METADATA_ENDING) == 0 && version <= UINT32_MAX ? version
                                                                                           : 0;
}

void iceberg_avro_name(char ret[BUCKET_NAME_BYTES], const char *table, const char *kind,
                       uint64_t version, const void *data, size_t bytes)
{
    snprintf(ret, BUCKET_NAME_BYTES, "%s/metadata/%s" SUFFIX ".avro", table, kind, version,
             (uint64_t)XXH3_64bits(data, bytes));
}

bool iceberg_avro_name_fits(const char *name, const void *data, size_t bytes)
{
    return iceberg_written_at(name) != UINT64_MAX &&
           strtoull(strrchr(name, '-') + 1, NULL, 16) == XXH3_64bits(data, bytes);
}

/* Returns the "-v" of the suffix, or NULL. */
static const char *find_suffix(const char *name, uint64_t *ret_version)
{
    const char *hex = strrchr(name, '-'), *at;

    if (hex == NULL || strspn(hex + 1, DIGITS "abcdef") != HEX_BYTES ||
        (strcmp(hex + 1 + HEX_BYTES, ".avro") != 0 && strcmp(hex + 1 + HEX_BYTES, ".parquet") != 0))
        return NULL;
    at = memrchr(name, '-', (size_t)(hex - name));
    return at != NULL && at[1] == 'v' && text_number(at + 2, ret_version) == hex ? at : NULL;
}

uint64_t iceberg_written_at(const char *name)
{
    uint64_t version;

    return find_suffix(name, &version) != NULL ? version : UINT64_MAX;
}

static void put_partition(char ret[64], const struct iceberg_file *f)
{
    int32_t year, month, day;

    date_from_days(f->day, &year, &month, &day);
    snprintf(ret, 64, "/data/%04d-%02d-%02d-%.15s-", year, month, day, f->type);
}

bool iceberg_data_name(struct iceberg_file *f, const char *table, uint64_t version)
{
    char partition[64];
    uint64_t random;

    if (f->type[0] == '\0' ||
        !has_only(f->type, sizeof f->type, LETTERS "ABCDEFGHIJKLMNOPQRSTUVWXYZ" DIGITS "_") ||
        !has_only(f->note, sizeof f->note, LETTERS DIGITS "-"))
        return false;
    put_partition(partition, f);
    arc4random_buf(&random, sizeof random);
    return snprintf(f->name, sizeof f->name, "%s%s%u%s%s" SUFFIX ".parquet", table, partition,
                    f->level, f->note[0] != '\0' ? "-" : "", f->note, version,
                    random) < (int)sizeof f->name;
}

bool iceberg_data_name_read(struct iceberg_file *f)
{
    char partition[64];
    uint64_t version, level;
    const char *at = strchr(f->name, '/'), *end = find_suffix(f->name, &version);

    put_partition(partition, f);
    if (at == NULL || end == NULL || strncmp(at, partition, strlen(partition)) != 0)
        return false;
    at = text_number(at + strlen(partition), &level);
    if (at == NULL || at > end || level > UINT8_MAX || end - at > (int)sizeof f->note)
        return false;
    at += at < end;
    f->level = (uint8_t)level;
    *(char *)mempcpy(f->note, at, (size_t)(end - at)) = '\0';
    return true;
}
