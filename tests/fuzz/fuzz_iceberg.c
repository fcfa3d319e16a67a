/*
 * fuzz_iceberg.c - any bytes as a manifest, a manifest list, a table's metadata, the name of a
 * file, a Parquet footer, and a path of the catalog. A manifest that is read is written and read
 * again.
 */
#include <stdlib.h>

#include "table/iceberg/manifest.h"
#include "table/iceberg/metadata.h"
#include "table/iceberg/names.h"
#include "table/iceberg/rest.h"
#include "table/parquet/parquet_footer.h"

#define FILES_MAX 3u

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static const struct iceberg_layout layout = { "s3://lake/", "", .schema = "" };

static void check_file(const struct iceberg_file *f)
{
    const struct iceberg_entry entry = { ICEBERG_EXISTING, *f };
    struct iceberg_manifest m = { 0 };
    struct buffer w = { 0 };
    struct iceberg_file again;

    assert(iceberg_manifest_write(&w, &layout, &entry, 1, &m) == 0);
    assert(iceberg_manifest_read(w.data, w.bytes, &layout, &again, 1) == 0);
    assert(strcmp(f->name, again.name) == 0 && strcmp(f->note, again.note) == 0);
    assert(f->counted == again.counted && memcmp(f->nulls, again.nulls, sizeof f->nulls) == 0);
    assert(f->rows == again.rows && f->day == again.day && f->bytes == again.bytes);
    free(w.data);
}

static void read_metadata(const uint8_t *data, size_t size, json_t *empty)
{
    json_t *m = json_loadb((const char *)data, size, 0, NULL), *next;
    char why[BUCKET_WHY_BYTES];

    if (json_is_object(m)) {
        if (iceberg_metadata_reshape(empty, iceberg_metadata_shape(m)) == 0)
            (void)iceberg_metadata_check(m, empty, why);
        next = iceberg_metadata_next(m, false);
        if (iceberg_metadata_add(next, 1, 1, "", json_object()) == 0)
            (void)iceberg_metadata_expire(next, 1000);
        json_decref(next);
    }
    json_decref(m);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static const struct iceberg_config config = { .name = "t", .owner = "us" };
    static json_t *empty;
    char *text = strndup((const char *)data, size);
    const struct iceberg_rest_request request = iceberg_rest_read(text, "", false);
    struct iceberg_file file[FILES_MAX];
    struct iceberg_manifest *list = NULL;
    struct parquet_nulls nulls;
    size_t manifests;

    if (empty == NULL)
        empty = iceberg_metadata_make(&config, layout.root);
    for (size_t n = 1; n <= FILES_MAX; n++) {
        if (iceberg_manifest_read(data, size, &layout, file, n) == 0)
            check_file(&file[n - 1]);
    }
    if (iceberg_manifest_list_read(data, size, &layout, &list, &manifests) == 0 && manifests > 0)
        assert(iceberg_manifest_live(&list[0]) <= 2 * ICEBERG_MANIFEST_ENTRIES_MAX);
    free(list);
    read_metadata(data, size, empty);
    assert(parquet_footer_nulls(data, size, &nulls) < 0 || nulls.leaves > 0);
    assert(iceberg_version_of(text) == 0 || iceberg_written_at(text) == UINT64_MAX);
    assert(request.kind != ICEBERG_REST_TABLE || strpbrk(request.table, "/.") == NULL);
    free(text);
    return 0;
}
