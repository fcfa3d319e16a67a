/*
 * publish.c - makes metadata the table's next version, among writers that may all believe that they
 * lead.
 *
 * Only one of them can create vN.metadata.json. But old versions are removed, so a writer that has
 * slept could create a number a second time. The newest version is never removed, and readers take
 * the highest number. So a writer lists the versions before it creates one, and again afterwards:
 * its commit counts only if that is the highest. Only then does it write the hint.
 */
#include "table/iceberg/iceberg_private.h"

#include <inttypes.h>
#include <stdlib.h>

#define HINT_ATTEMPTS 4
#define REMOVALS_MAX  4 /* in one commit */

static int stale(const struct iceberg *t, struct bucket_call *c)
{
    return ICEBERG_FAIL(c, -ESTALE, "another writer has committed to the table %s%s",
                        t->layout.root, t->name);
}

int iceberg_expect_newest(struct iceberg *t, struct bucket_call *c, uint64_t version,
                          struct warehouse_versions *ret)
{
    const int e = warehouse_versions(t->bucket, c, t->name, ret);

    return e == 0 && ret->newest != version ? stale(t, c) : e;
}

static int create_version(struct iceberg *t, struct bucket_call *c, const char *text,
                          struct warehouse_versions *ret)
{
    struct bucket_object o = { .bytes = strlen(text) };
    char why[BUCKET_WHY_BYTES];
    void *found = NULL;
    size_t bytes = 0;
    int e;

    iceberg_version_name(o.name, t->name, t->version + 1);
    e = bucket_create(t->bucket, c, &o, text);
    if (e == -EEXIST) { /* perhaps from an attempt of ours whose answer was lost */
        e = warehouse_read(t->bucket, c, o.name, &found, &bytes);
        if (e == 0 && (bytes != o.bytes || memcmp(found, text, bytes) != 0))
            e = stale(t, c);
        free(found);
    }
    e = e ?: iceberg_expect_newest(t, c, t->version + 1, ret);
    if (e == 0 || e == -ESTALE || e == -ECANCELED)
        return e;
    strcpy(why, c->why);
    return ICEBERG_FAIL(c, -EINPROGRESS, "the commit may have been made or not: %s", why);
}

/* In a bucket with versions, each hint would stay for ever, and some stores limit their number. */
static int replace_hint(struct iceberg *t, struct bucket_call *c, uint64_t version)
{
    struct bucket_call once = { .stop = c->stop, .attempts = 1 };
    struct bucket_object o = { 0 };
    char text[24];
    int e;

    snprintf(o.name, sizeof o.name, "%s/metadata/version-hint.text", t->name);
    /* pyiceberg takes a newline for a part of the number. */
    o.bytes = (uint64_t)snprintf(text, sizeof text, "%" PRIu64, version);
    e = bucket_replace(t->bucket, c, &o, text);
    if (e < 0)
        return e;
    if (t->hint.version[0] != '\0' && strcmp(t->hint.version, o.version) != 0)
        (void)bucket_remove(t->bucket, &once, &t->hint);
    t->hint = o;
    return 0;
}

/* A writer that was held up may overwrite a newer hint, so it looks again afterwards. */
static int write_hint(struct iceberg *t, struct bucket_call *c)
{
    struct warehouse_versions v = { .newest = t->version };
    uint64_t written = 0;
    int e = 0;

    for (int i = 0; e == 0 && v.newest > written && i < HINT_ATTEMPTS; i++) {
        written = v.newest;
        e = replace_hint(t, c, written) ?: warehouse_versions(t->bucket, c, t->name, &v);
    }
    return e;
}

/* A failure does no harm to the table, and the next commit tries again. */
static void remove_old_versions(struct iceberg *t, const struct bucket_call *c, uint64_t oldest)
{
    struct bucket_call once = { .stop = c->stop, .attempts = 1 };
    char name[BUCKET_NAME_BYTES];

    for (uint64_t n = oldest; n < oldest + REMOVALS_MAX && n + ICEBERG_VERSIONS_KEPT <= t->version;
         n++) {
        iceberg_version_name(name, t->name, n);
        if (warehouse_remove(t->bucket, &once, name) < 0)
            return;
    }
}

static int mark(struct iceberg *t, struct bucket_call *c)
{
    char name[BUCKET_NAME_BYTES];

    snprintf(name, sizeof name, ICEBERG_MARKERS "%s", t->name);
    return warehouse_write(t->bucket, c, name, t->name, strlen(t->name));
}

/* Adds the present version to the `metadata-log` of the next one. DuckDB reads an earlier version
 * from there if the table is newer than its transaction. The list has no gap, which release 0.8
 * leaves when it commits, and no version that has been removed. */
static bool log_version(const struct iceberg *t, json_t *next)
{
    json_t *log = json_object_get(next, "metadata-log");
    const json_t *last = json_array_get(log, json_array_size(log) - 1);
    const char *before = iceberg_path_name(&t->layout, iceberg_text(last, "metadata-file"));
    char name[BUCKET_NAME_BYTES];

    if (strcmp(iceberg_text(next, "table-uuid"), iceberg_text(t->metadata, "table-uuid")) != 0)
        return true; /* the table begins anew */
    if (before == NULL || iceberg_version_of(before) != t->version - 1)
        json_array_clear(log);
    while (json_array_size(log) >= ICEBERG_VERSIONS_KEPT - 1)
        json_array_remove(log, 0);
    iceberg_version_name(name, t->name, t->version);
    return json_array_append_new(
               log, json_pack("{sI ss+}", "timestamp-ms",
                              (json_int_t)iceberg_number(t->metadata, "last-updated-ms"),
                              "metadata-file", t->layout.root, name)) == 0;
}

int iceberg_publish(struct iceberg *t, struct bucket_call *c, json_t *next)
{
    char *text = log_version(t, next) ? iceberg_metadata_print(next) : NULL;
    struct warehouse_versions v;
    int e = text != NULL ? 0 : ICEBERG_NO_MEMORY(c);

    if (e == 0 && t->standing != ICEBERG_AUTHOR)
        e = mark(t, c);
    e = e ?: iceberg_expect_newest(t, c, t->version, &v) ?: create_version(t, c, text, &v);
    free(text);
    t->standing = ICEBERG_UNKNOWN;
    if (e < 0) {
        json_decref(next);
        return e;
    }
    json_decref(t->metadata);
    t->metadata = next;
    t->version++;
    e = write_hint(t, c);
    if (e < 0)
        return e;
    t->standing = ICEBERG_AUTHOR;
    remove_old_versions(t, c, v.oldest);
    return 0;
}
