/*
 * warehouse.c - the requests to the bucket that a table's writer and the catalog have in common.
 */
#include "table/iceberg/warehouse.h"

#include <stdlib.h>

#include "archive/catalog.h"
#include "table/iceberg/names.h"

#define METADATA_BYTES_MAX (64u << 20)

void warehouse_root(const struct bucket *b, char ret[ICEBERG_ROOT_BYTES])
{
    snprintf(ret, ICEBERG_ROOT_BYTES, "%s%s/", bucket_url(b)[0] == '/' ? "file://" : "",
             bucket_url(b));
}

static struct bucket_object object_named(const char *name, size_t bytes)
{
    struct bucket_object o = { .bytes = bytes };

    snprintf(o.name, sizeof o.name, "%s", name);
    return o;
}

int warehouse_read(struct bucket *b, struct bucket_call *c, const char *name, void **ret,
                   size_t *ret_bytes)
{
    struct bucket_object o = object_named(name, 0);
    int e = bucket_stat(b, c, &o);
    void *data;

    if (e < 0)
        return e;
    if (o.bytes > METADATA_BYTES_MAX)
        return ICEBERG_FAIL(c, -EUCLEAN, "%s/%s is too large for metadata", bucket_url(b), name);
    data = malloc(o.bytes + 1);
    e = data != NULL ? bucket_read(b, c, &o, data, o.bytes, 0) : ICEBERG_NO_MEMORY(c);
    if (e < 0) {
        free(data);
        return e;
    }
    *ret = data;
    *ret_bytes = o.bytes;
    return 0;
}

int warehouse_write(struct bucket *b, struct bucket_call *c, const char *name, const void *data,
                    size_t bytes)
{
    struct bucket_object o = object_named(name, bytes);
    const int e = bucket_create(b, c, &o, data);

    return e == -EEXIST ? 0 : e; /* from an attempt whose answer was lost */
}

/* In a bucket with versions, only the removal of the version frees the space. Where that is locked
 * or forbidden, a delete marker at least takes the name out of the lists, and the table's status
 * tells of it.
 *
 * A file from before versions were turned on shows no version, so its removal only hides it. Only
 * the list of versions tells, and that request is spent on files with events alone. */
int warehouse_remove(struct bucket *b, struct bucket_call *c, const char *name)
{
    struct bucket_object o = object_named(name, 0);
    int e = bucket_stat(b, c, &o) ?: bucket_remove(b, c, &o);

    if (e == 0 && o.version[0] == '\0' && strstr(name, "/data/") != NULL &&
        strncmp(bucket_url(b), "s3://", 5) == 0)
        (void)catalog_remove_versions(b, &(struct bucket_call){ .stop = c->stop }, name);
    if (e == -EACCES && o.version[0] != '\0') {
        o.version[0] = '\0';
        e = bucket_remove(b, c, &o);
    }
    return e == -ENOENT ? 0 : e;
}

int warehouse_list(struct bucket *b, struct bucket_call *c, const char *table, const char *prefix,
                   bucket_list_fn each, void *arg)
{
    char start[BUCKET_NAME_BYTES];

    snprintf(start, sizeof start, "%s/%s", table, prefix);
    return bucket_list(b, c, &(struct bucket_listing){ start, .each = each, .arg = arg });
}

static int on_marker(void *arg, const struct bucket_object *o)
{
    const char *name = o->name + strlen(ICEBERG_MARKERS);

    return iceberg_name_is_valid(name) && json_array_append_new(arg, json_string(name)) < 0
               ? -ENOMEM
               : 0;
}

int warehouse_tables(struct bucket *b, struct bucket_call *c, json_t *names)
{
    const struct bucket_listing markers = { ICEBERG_MARKERS, .each = on_marker, .arg = names };
    int e = bucket_list(b, c, &markers);

    /* A marker comes before its table's first version, and stays if somebody deletes the table. */
    for (size_t i = json_array_size(names); e == 0 && i-- > 0;) {
        struct warehouse_versions v;

        e = warehouse_versions(b, c, json_string_value(json_array_get(names, i)), &v);
        if (e == 0 && v.newest == 0)
            json_array_remove(names, i);
    }
    return e == -ENOMEM ? ICEBERG_NO_MEMORY(c) : e;
}

static int on_version(void *arg, const struct bucket_object *o)
{
    struct warehouse_versions *v = arg;
    const uint64_t n = iceberg_version_of(o->name);

    if (n > 0 && (v->oldest == 0 || n < v->oldest))
        v->oldest = n;
    v->newest = n > v->newest ? n : v->newest;
    return 0;
}

int warehouse_versions(struct bucket *b, struct bucket_call *c, const char *table,
                       struct warehouse_versions *ret)
{
    *ret = (struct warehouse_versions){ 0 };
    return warehouse_list(b, c, table, "metadata/v", on_version, ret);
}

int warehouse_newest(struct bucket *b, struct bucket_call *c, const char *table,
                     uint64_t *ret_version, json_t **ret)
{
    char name[BUCKET_NAME_BYTES];
    struct warehouse_versions v;
    void *text = NULL;
    size_t bytes = 0;
    int e = warehouse_versions(b, c, table, &v);

    *ret = NULL;
    *ret_version = v.newest;
    if (e < 0 || v.newest == 0)
        return e;
    iceberg_version_name(name, table, v.newest);
    e = warehouse_read(b, c, name, &text, &bytes);
    if (e < 0)
        return e;
    *ret = json_loadb(text, bytes, JSON_REJECT_DUPLICATES, NULL);
    free(text);
    if (json_is_object(*ret))
        return 0;
    json_decref(*ret);
    *ret = NULL;
    return ICEBERG_FAIL(c, -EUCLEAN, "%s/%s is damaged: it is no JSON object", bucket_url(b), name);
}
