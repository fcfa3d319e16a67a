/*
 * iceberg.c - opens a table, loads its newest version, and writes data files.
 */
#include "table/iceberg/iceberg_private.h"

#include "base/alloc.h"
#include "base/utf8.h"

static const json_t *first_of(const json_t *metadata, const char *list)
{
    return json_array_get(json_object_get(metadata, list), 0);
}

int iceberg_open(struct iceberg **ret, const struct iceberg_config *config,
                 char why[BUCKET_WHY_BYTES])
{
    struct iceberg *t;

    if (!iceberg_name_is_valid(config->name))
        return text_refuse(why, BUCKET_WHY_BYTES,
                           "a table's name has at most %u small letters, digits and _, and begins "
                           "with a letter",
                           ICEBERG_NAME_MAX);
    t = calloc(1, sizeof *t);
    if (t == NULL)
        return text_fail(why, BUCKET_WHY_BYTES, -ENOMEM, "there is no memory for the table");
    t->bucket = config->bucket;
    strcpy(t->name, config->name);
    warehouse_root(t->bucket, t->layout.root);
    t->empty = iceberg_metadata_make(config, t->layout.root);
    t->shape = TABLE_SHAPE_FIRST;
    t->layout.spec =
        json_dumps(json_object_get(first_of(t->empty, "partition-specs"), "fields"), JSON_COMPACT);
    t->pending = json_object();
    if (t->layout.spec == NULL || t->pending == NULL) {
        iceberg_close(t);
        return text_fail(why, BUCKET_WHY_BYTES, -ENOMEM,
                         "the table's URL is not UTF-8, or there is no memory");
    }
    *ret = t;
    return 0;
}

static void forget(struct iceberg *t)
{
    json_decref(t->metadata);
    free(t->manifest);
    t->metadata = NULL;
    t->manifest = NULL;
    t->manifests = t->files = t->rows = t->bytes = 0;
    t->has_removals = false;
    json_object_clear(t->pending);
}

void iceberg_close(struct iceberg *t)
{
    if (t == NULL)
        return;
    forget(t);
    json_decref(t->empty);
    json_decref(t->pending);
    json_decref(t->unused);
    free((char *)t->layout.spec);
    free(t->file);
    free(t);
}

/* Reads the manifest list if m is NULL, or else adds the files of m. */
static int load_avro(struct iceberg *t, struct bucket_call *c, const char *name,
                     const struct iceberg_manifest *m)
{
    const size_t live = m != NULL ? iceberg_manifest_live(m) : 0;
    void *data = NULL;
    size_t bytes = 0;
    int e = warehouse_read(t->bucket, c, name, &data, &bytes);

    if (e == -ENOENT)
        return ICEBERG_FAIL(c, -EUCLEAN, "%s%s is missing from the table", t->layout.root, name);
    if (e < 0)
        return e;
    if (!iceberg_avro_name_fits(name, data, bytes))
        e = -EBADMSG;
    else if (m == NULL)
        e = iceberg_manifest_list_read(data, bytes, &t->layout, &t->manifest, &t->manifests);
    else if (!ALLOC_GROW(t->file, t->files_room, t->files + live + 1))
        e = -ENOMEM;
    else
        e = iceberg_manifest_read(data, bytes, &t->layout, t->file + t->files, live);
    free(data);
    if (e == -EBADMSG)
        return ICEBERG_FAIL(c, -EUCLEAN, "%s%s is damaged", t->layout.root, name);
    if (e < 0)
        return ICEBERG_NO_MEMORY(c);
    for (size_t i = 0; i < live; i++, t->files++) {
        t->rows += t->file[t->files].rows;
        t->bytes += t->file[t->files].bytes;
    }
    return 0;
}

static int load_snapshot(struct iceberg *t, struct bucket_call *c)
{
    const char *path = iceberg_text(iceberg_current(t->metadata), "manifest-list");
    const char *name = iceberg_path_name(&t->layout, path);
    int e = name != NULL ? load_avro(t, c, name, NULL)
                         : ICEBERG_FAIL(c, -EUCLEAN, "the table %s has no snapshot", t->name);

    for (size_t i = 0; e == 0 && i < t->manifests; i++)
        e = load_avro(t, c, t->manifest[i].name, &t->manifest[i]);
    return e;
}

struct fork_search {
    struct iceberg *table;
    struct bucket_call *call;
    bool removes;
};

static int on_metadata(void *arg, const struct bucket_object *o)
{
    const struct fork_search *s = arg;

    if (strstr(o->name, ICEBERG_METADATA_ENDING) == NULL || iceberg_version_of(o->name) > 0)
        return 0;
    return s->removes ? warehouse_remove(s->table->bucket, s->call, o->name)
                      : ICEBERG_FAIL(s->call, -EUCLEAN, "another program has written %s%s",
                                     s->table->layout.root, o->name);
}

/* ClickHouse would take such a file for the table's, and its writer may remove files. */
int iceberg_find_forks(struct iceberg *t, struct bucket_call *c, bool removes)
{
    return warehouse_list(t->bucket, c, t->name, "metadata/", on_metadata,
                          &(struct fork_search){ t, c, removes });
}

int iceberg_reshape(struct iceberg *t, struct bucket_call *c, struct table_shape shape)
{
    if (iceberg_metadata_reshape(t->empty, shape) < 0) {
        t->standing = ICEBERG_UNKNOWN;
        return ICEBERG_NO_MEMORY(c);
    }
    t->shape = shape;
    return 0;
}

int iceberg_load(struct iceberg *t, struct bucket_call *c)
{
    struct warehouse_versions v;
    int e;

    forget(t);
    e = warehouse_newest(t->bucket, c, t->name, &t->version, &t->metadata);
    e = e ?: iceberg_reshape(t, c, iceberg_metadata_shape(t->metadata));
    if (e == 0 && t->version > 0)
        e = iceberg_metadata_check(t->metadata, t->empty, c->why) ?: load_snapshot(t, c);
    e = e ?: iceberg_find_forks(t, c, false);
    if (e == -EUCLEAN && t->version == 0)
        e = ICEBERG_FAIL(c, -EPERM, "%s%s is a table that Sluice did not make", t->layout.root,
                         t->name);
    /* Another writer may have removed files while they were read. */
    if (e == -EUCLEAN)
        e = iceberg_expect_newest(t, c, t->version, &v) ?: -EUCLEAN;
    if (e < 0)
        forget(t);
    t->standing = e == 0                         ? ICEBERG_LOADED
                  : e == -EUCLEAN || e == -EPERM ? ICEBERG_REFUSED
                                                 : ICEBERG_UNKNOWN;
    return e;
}

struct iceberg_state iceberg_state(const struct iceberg *t)
{
    return (struct iceberg_state){
        .version = t->version,
        .location = iceberg_text(t->empty, "location"),
        .uuid = iceberg_text(t->metadata, "table-uuid"),
        .file = t->file,
        .files = t->files,
        .manifests = t->manifests,
        .snapshots = iceberg_snapshots(t->metadata),
        .rows = t->rows,
        .bytes = t->bytes,
        .shape = t->shape,
        .committed_ms = (uint64_t)iceberg_number(iceberg_current(t->metadata), "timestamp-ms"),
        .is_in_doubt = t->standing < ICEBERG_LOADED,
    };
}

const char *iceberg_summary(const struct iceberg *t, const char *key)
{
    return json_string_value(
        json_object_get(json_object_get(iceberg_current(t->metadata), "summary"), key));
}

int iceberg_require(const struct iceberg *t, struct bucket_call *c, enum iceberg_standing least)
{
    return t->standing >= least
               ? 0
               : ICEBERG_FAIL(c, -EINVAL, "the table %s has to be loaded first", t->name);
}

static bool is_bound(const char text[ICEBERG_SYMBOL_BYTES])
{
    const size_t bytes = strnlen(text, ICEBERG_SYMBOL_BYTES);

    return bytes < ICEBERG_SYMBOL_BYTES && utf8_valid(text, bytes);
}

/* Engines skip a file by its day and its bounds, so wrong ones would lose rows without a word. */
int iceberg_write(struct iceberg *t, struct bucket_call *c, struct iceberg_file *f,
                  const void *data)
{
    int e = iceberg_require(t, c, ICEBERG_REFUSED);

    if (e < 0)
        return e;
    f->day = (int32_t)(f->time_ns_min / ICEBERG_DAY_NS);
    if (f->rows == 0 || f->rows > UINT32_MAX || f->nulls[EVENT_COLUMN_SYMBOL] > f->rows ||
        f->time_ns_min > f->time_ns_max || f->time_ns_max / ICEBERG_DAY_NS != (uint64_t)f->day ||
        !is_bound(f->symbol_min) || !is_bound(f->symbol_max) ||
        (f->symbol_max[0] != '\0' && strcmp(f->symbol_min, f->symbol_max) > 0) ||
        !iceberg_data_name(f, t->name, t->version))
        return ICEBERG_FAIL(c, -EINVAL, "a file for the table %s is described wrongly", t->name);
    e = warehouse_write(t->bucket, c, f->name, data, f->bytes);
    if (e == 0 && json_object_set_new(t->pending, f->name, json_null()) < 0)
        e = ICEBERG_NO_MEMORY(c);
    return e;
}
