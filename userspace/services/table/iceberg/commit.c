/*
 * commit.c - turns a change into a snapshot: its manifests, their list, and its summary.
 *
 * A commit writes anew only the manifests that lose a file or have new null counts, and small ones
 * that are at most twice as large as what it writes anyway. So a table has few small manifests, an
 * entry is rewritten only a few times until its manifest is half full, and full manifests are left
 * alone.
 *
 * With a new schema, it writes all manifests anew, and names its own snapshot in all entries.
 * ClickHouse takes a file's schema from that snapshot or from the manifest, and crashes if a struct
 * has changed since. Told that the file has the current schema, it finds the columns by their ids.
 */
#include "table/iceberg/iceberg_private.h"

#include <inttypes.h>

#include "base/alloc.h"

struct commit {
    struct iceberg *table;
    struct bucket_call *call;
    const struct iceberg_change *change;
    int64_t id, sequence;
    json_t *next; /* the new metadata */
    struct iceberg_layout layout;
    bool has_new_schema;
    bool *is_dropped;            /* for each manifest of the table */
    struct iceberg_entry *entry; /* of the new manifests */
    size_t entries, entries_room;
    struct iceberg_manifest *manifest; /* of the new snapshot */
    size_t manifests;
    struct tally {
        uint64_t files, rows, bytes;
    } added, deleted, total;
};

static void count(struct tally *t, const struct iceberg_file *f)
{
    t->files++;
    t->rows += f->rows;
    t->bytes += f->bytes;
}

static int add_entry(struct commit *k, enum iceberg_status status, const struct iceberg_file *f)
{
    if (!ALLOC_GROW(k->entry, k->entries_room, k->entries + 1))
        return ICEBERG_NO_MEMORY(k->call);
    k->entry[k->entries] = (struct iceberg_entry){ status, *f };
    if (k->has_new_schema)
        k->entry[k->entries].file.snapshot_id = k->id;
    k->entries++;
    if (status != ICEBERG_EXISTING)
        count(status == ICEBERG_ADDED ? &k->added : &k->deleted, f);
    return 0;
}

/* Begins the new metadata, since the manifests depend on its schema. */
static int take_schema(struct commit *k)
{
    const struct iceberg *t = k->table;
    const bool is_new = k->change->is_fresh || t->version == 0;
    struct iceberg_layout *l = &k->layout;

    k->next = iceberg_metadata_next(is_new ? t->empty : t->metadata, is_new);
    if (k->next == NULL ||
        (k->change->schemas != NULL && iceberg_metadata_evolve(k->next, k->change->schemas) < 0) ||
        (l->schema = json_dumps(iceberg_schema(k->next), JSON_COMPACT)) == NULL)
        return ICEBERG_NO_MEMORY(k->call);
    l->schema_id = (int)iceberg_number(k->next, "current-schema-id");
    l->has_schema_error = iceberg_number(k->next, "last-column-id") > EVENT_COLUMN_ID_MAX;
    k->has_new_schema = l->schema_id != iceberg_number(t->metadata, "current-schema-id");
    return 0;
}

static int take_added(struct commit *k)
{
    int e = 0;

    for (size_t i = 0; e == 0 && i < k->change->adds; i++) {
        struct iceberg_file f = k->change->add[i];

        if (json_object_del(k->table->pending, f.name) < 0)
            return ICEBERG_FAIL(k->call, -EINVAL, "%s does not wait for a commit", f.name);
        f.snapshot_id = k->id;
        f.sequence = k->sequence;
        e = add_entry(k, ICEBERG_ADDED, &f);
    }
    return e;
}

/* `removed` has names as its keys, or is NULL. */
static int take_manifest(struct commit *k, size_t m, const json_t *removed)
{
    const struct iceberg *t = k->table;
    const struct iceberg_file *f = t->file;
    int e = 0;

    for (size_t i = 0; i < m; i++)
        f += iceberg_manifest_live(&t->manifest[i]);
    k->is_dropped[m] = true;
    for (size_t n = iceberg_manifest_live(&t->manifest[m]); e == 0 && n > 0; n--, f++)
        e = add_entry(k, json_object_get(removed, f->name) ? ICEBERG_DELETED : ICEBERG_EXISTING, f);
    return e;
}

static int take_removed(struct commit *k)
{
    const struct iceberg *t = k->table;
    json_t *removed = json_object();
    int e = 0;

    for (size_t i = 0; e == 0 && i < k->change->removes; i++) {
        if (json_object_set_new(removed, k->change->remove[i].name, json_null()) < 0)
            e = ICEBERG_NO_MEMORY(k->call);
    }
    for (size_t m = 0, i = 0, end = 0; e == 0 && m < t->manifests; m++, i = end) {
        end += iceberg_manifest_live(&t->manifest[m]);
        while (i < end && json_object_get(removed, t->file[i].name) == NULL)
            i++;
        e = i < end ? take_manifest(k, m, removed) : 0;
    }
    json_decref(removed);
    if (e == 0 && k->deleted.files != k->change->removes)
        return ICEBERG_FAIL(k->call, -EINVAL, "a file to remove is not in the table %s", t->name);
    return e;
}

static int take_other_manifests(struct commit *k)
{
    const struct iceberg *t = k->table;
    int e = 0;

    for (size_t m = t->manifests; e == 0 && m-- > 0;) {
        const size_t live = iceberg_manifest_live(&t->manifest[m]);
        const bool is_small = live < ICEBERG_MANIFEST_ENTRIES_MAX / 2 && live <= 2 * k->entries;

        if (!k->is_dropped[m] && (is_small || t->manifest[m].has_new_counts || k->has_new_schema))
            e = take_manifest(k, m, NULL);
    }
    return e;
}

static int take_entries(struct commit *k)
{
    const struct iceberg *t = k->table;
    const struct iceberg_change *change = k->change;
    int e = take_added(k);

    if (change->is_fresh) {
        memset(k->is_dropped, true, t->manifests);
        k->total = k->added;
        return e;
    }
    if (e == 0 && change->removes > 0)
        e = take_removed(k);
    if (e == 0 && change->is_compaction && k->added.rows != k->deleted.rows)
        return ICEBERG_FAIL(k->call, -EINVAL,
                            "a compaction of the table %s would replace %" PRIu64
                            " rows by %" PRIu64,
                            t->name, k->deleted.rows, k->added.rows);
    k->total = (struct tally){ t->files + k->added.files - k->deleted.files,
                               t->rows + k->added.rows - k->deleted.rows,
                               t->bytes + k->added.bytes - k->deleted.bytes };
    return e ?: take_other_manifests(k);
}

static int by_name(const void *a, const void *b)
{
    return strcmp(((const struct iceberg_entry *)a)->file.name,
                  ((const struct iceberg_entry *)b)->file.name);
}

/* Stores what a writer has made with the result e, and frees it. */
static int store(struct commit *k, int e, struct buffer *w, const char *kind,
                 char ret_name[BUCKET_NAME_BYTES])
{
    const struct iceberg *t = k->table;

    if (e == 0)
        iceberg_avro_name(ret_name, t->name, kind, t->version, w->data, w->bytes);
    e = e == 0 ? warehouse_write(t->bucket, k->call, ret_name, w->data, w->bytes)
               : ICEBERG_NO_MEMORY(k->call);
    free(w->data);
    return e;
}

/* Names begin with the day, so each manifest covers few days, and engines skip the others. */
static int write_manifests(struct commit *k)
{
    const struct iceberg *t = k->table;
    const size_t parts =
        (k->entries + ICEBERG_MANIFEST_ENTRIES_MAX - 1) / ICEBERG_MANIFEST_ENTRIES_MAX;
    int e = 0;

    k->manifest = calloc(t->manifests + parts + 1, sizeof *k->manifest);
    if (k->manifest == NULL)
        return ICEBERG_NO_MEMORY(k->call);
    for (size_t i = 0; i < t->manifests; i++) {
        if (!k->is_dropped[i])
            k->manifest[k->manifests++] = t->manifest[i];
    }
    if (k->entries > 0)
        qsort(k->entry, k->entries, sizeof *k->entry, by_name);
    for (size_t i = 0; e == 0 && i < parts; i++) {
        const size_t from = k->entries * i / parts, to = k->entries * (i + 1) / parts;
        struct iceberg_manifest *m = &k->manifest[k->manifests++];
        struct buffer w = { 0 };

        m->snapshot_id = k->id;
        m->sequence = k->sequence;
        e = iceberg_manifest_write(&w, &k->layout, k->entry + from, to - from, m);
        e = store(k, e, &w, "manifest", m->name);
    }
    return e;
}

static const char *operation(const struct commit *k)
{
    if (k->deleted.files == 0)
        return "append";
    return k->added.files == 0 ? "delete" : k->change->is_compaction ? "replace" : "overwrite";
}

static json_t *summary_of(const struct commit *k)
{
    const struct {
        const char *key;
        uint64_t value;
    } number[] = {
        { "added-data-files", k->added.files }, { "deleted-data-files", k->deleted.files },
        { "added-records", k->added.rows },     { "deleted-records", k->deleted.rows },
        { "added-files-size", k->added.bytes }, { "removed-files-size", k->deleted.bytes },
        { "total-data-files", k->total.files }, { "total-delete-files", 0 },
        { "total-records", k->total.rows },     { "total-position-deletes", 0 },
        { "total-files-size", k->total.bytes }, { "total-equality-deletes", 0 },
    };
    json_t *s = json_pack("{ss ss}", "operation", operation(k), "engine-name", "sluice");
    int e = 0;

    for (size_t i = 0; i < sizeof number / sizeof number[0]; i++)
        e |= json_object_set_new(s, number[i].key, json_sprintf("%" PRIu64, number[i].value));
    for (size_t i = 0; i < k->change->properties; i++)
        e |= json_object_set_new(s, k->change->property[i].key,
                                 json_string(k->change->property[i].value));
    if (e == 0)
        return s;
    json_decref(s);
    return NULL;
}

static int publish_snapshot(struct commit *k)
{
    struct iceberg *t = k->table;
    char name[BUCKET_NAME_BYTES], path[ICEBERG_ROOT_BYTES + BUCKET_NAME_BYTES];
    struct buffer w = { 0 };
    int e = iceberg_manifest_list_write(&w, &t->layout, k->manifest, k->manifests, k->id);

    e = store(k, e, &w, "snap", name);
    if (e < 0)
        return e;
    snprintf(path, sizeof path, "%s%s", t->layout.root, name);
    if (iceberg_metadata_add(k->next, k->id, k->sequence, path, summary_of(k)) < 0)
        return ICEBERG_NO_MEMORY(k->call);
    (void)iceberg_metadata_expire(k->next, k->change->keep_ms);
    return iceberg_publish(t, k->call, json_incref(k->next));
}

/* Brings the writer's own view up to date. The memory is there already. */
static void apply(struct commit *k)
{
    struct iceberg *t = k->table;
    size_t from = 0, to = 0;

    for (size_t m = 0; m < t->manifests; m++) {
        const size_t live = iceberg_manifest_live(&t->manifest[m]);

        if (!k->is_dropped[m] && from != to)
            memmove(t->file + to, t->file + from, live * sizeof *t->file);
        to += k->is_dropped[m] ? 0 : live;
        from += live;
    }
    for (size_t i = 0; i < k->entries; i++) {
        if (k->entry[i].status != ICEBERG_DELETED)
            t->file[to++] = k->entry[i].file;
    }
    assert(to == k->total.files);
    t->files = to;
    t->rows = k->total.rows;
    t->bytes = k->total.bytes;
    free(t->manifest);
    t->manifest = k->manifest;
    t->manifests = k->manifests;
    k->manifest = NULL;
}

int iceberg_commit(struct iceberg *t, struct bucket_call *c, const struct iceberg_change *change)
{
    struct commit k = { t, c, change, .sequence = (int64_t)t->version + 1, .layout = t->layout };
    int e = iceberg_require(t, c, change->is_fresh ? ICEBERG_REFUSED : ICEBERG_LOADED);

    if (e < 0)
        return e;
    assert(change->is_fresh || t->version == 0 ||
           table_shape_is_same(t->shape, iceberg_metadata_shape(t->metadata)));
    k.id = (int64_t)((uint64_t)arc4random() << 31 ^ arc4random()) | 1;
    k.is_dropped = calloc(t->manifests + 1, sizeof *k.is_dropped);
    e = k.is_dropped != NULL ? take_schema(&k) ?: take_entries(&k) : ICEBERG_NO_MEMORY(c);
    if (e == 0 && !ALLOC_GROW(t->file, t->files_room, k.total.files))
        e = ICEBERG_NO_MEMORY(c);
    if (e == 0 && change->is_fresh)
        e = iceberg_find_forks(t, c, true);
    e = e ?: write_manifests(&k) ?: publish_snapshot(&k);
    if (e == 0)
        apply(&k);
    else
        t->standing = ICEBERG_UNKNOWN;
    json_decref(k.next);
    free((char *)k.layout.schema);
    free(k.is_dropped);
    free(k.entry);
    free(k.manifest);
    return e;
}
