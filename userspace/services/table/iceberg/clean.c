/*
 * clean.c - removes the files that a table no longer uses, without reading old snapshots.
 *
 * Only the author of version N cleans. Every other writer has to load N before it can commit, and
 * then forgets the files that it has written. So a file that was written before N, that N's current
 * snapshot lacks, and that the author does not hold back, will never be used again. That stays true
 * if the author has been deposed meanwhile. The file goes when the older snapshots have expired and
 * the readers have had their time. A restart forgets since when it waits, which only delays that.
 */
#include "table/iceberg/iceberg_private.h"

#include "base/clock.h"

#define REMOVALS_MAX 32u /* in one call; a store may need a tenth of a second for each */

struct sweep {
    struct iceberg *table;
    struct bucket_call *call;
    json_t *unseen; /* the files of the current snapshot, with their sizes */
    json_t *unused;
};

static json_int_t now_ms(void) { return (json_int_t)(clock_monotonic_ns() / NS_PER_MS); }

static int expire(struct iceberg *t, struct bucket_call *c, uint64_t keep_ms)
{
    json_t *next = iceberg_metadata_next(t->metadata, false);

    if (next == NULL)
        return ICEBERG_NO_MEMORY(c);
    if (iceberg_metadata_expire(next, keep_ms) > 0 || t->standing != ICEBERG_AUTHOR)
        return iceberg_publish(t, c, next);
    json_decref(next);
    return 0;
}

static int note_used(struct sweep *s)
{
    const struct iceberg *t = s->table;
    const char *list = iceberg_text(iceberg_current(t->metadata), "manifest-list");
    int e = json_object_set_new(s->unseen, iceberg_path_name(&t->layout, list), json_null());

    for (size_t i = 0; i < t->manifests; i++)
        e |=
            json_object_set_new(s->unseen, t->manifest[i].name, json_integer(t->manifest[i].bytes));
    for (size_t i = 0; i < t->files; i++)
        e |= json_object_set_new(s->unseen, t->file[i].name,
                                 json_integer((json_int_t)t->file[i].bytes));
    return e == 0 && s->unused != NULL ? 0 : ICEBERG_NO_MEMORY(s->call);
}

static int on_file(void *arg, const struct bucket_object *o)
{
    const struct sweep *s = arg;
    const struct iceberg *t = s->table;
    const json_t *bytes = json_object_get(s->unseen, o->name);
    json_t *since;

    if (bytes != NULL) {
        if (json_is_null(bytes) || (uint64_t)json_integer_value(bytes) == o->bytes)
            json_object_del(s->unseen, o->name);
        return 0;
    }
    if (iceberg_written_at(o->name) >= t->version || json_object_get(t->pending, o->name) != NULL)
        return 0;
    since = json_incref(json_object_get(t->unused, o->name));
    if (since == NULL)
        since = json_pack("[II]", (json_int_t)iceberg_number(t->metadata, "last-sequence-number"),
                          now_ms());
    return json_object_set_new_nocheck(s->unused, o->name, since) < 0 ? ICEBERG_NO_MEMORY(s->call)
                                                                      : 0;
}

static int remove_due(struct iceberg *t, struct bucket_call *c, uint64_t keep_ms)
{
    const int64_t oldest = iceberg_number(iceberg_snapshot(t->metadata, 0), "sequence-number");
    const json_int_t now = now_ms();
    void *at = json_object_iter(t->unused);
    unsigned removed = 0;

    t->has_removals = false;
    while (at != NULL) {
        const char *name = json_object_iter_key(at);
        const json_t *since = json_object_iter_value(at);
        int e;

        at = json_object_iter_next(t->unused, at);
        if (json_integer_value(json_array_get(since, 0)) > oldest ||
            (uint64_t)(now - json_integer_value(json_array_get(since, 1))) < keep_ms)
            continue;
        if (removed++ == REMOVALS_MAX) {
            t->has_removals = true;
            return 1;
        }
        e = warehouse_remove(t->bucket, c, name);
        if (e < 0)
            return e;
        json_object_del(t->unused, name);
    }
    return 0;
}

static int sweep(struct sweep *s, uint64_t keep_ms)
{
    struct iceberg *t = s->table;
    struct warehouse_versions v;
    int e = note_used(s);

    e = e ?: warehouse_list(t->bucket, s->call, t->name, "data/", on_file, s);
    e = e ?: warehouse_list(t->bucket, s->call, t->name, "metadata/", on_file, s);
    e = e ?: iceberg_expect_newest(t, s->call, t->version, &v);
    if (e < 0)
        return e;
    if (json_object_size(s->unseen) > 0)
        return ICEBERG_FAIL(s->call, -EUCLEAN,
                            "%s%s is missing from the table, or has another size", t->layout.root,
                            json_object_iter_key(json_object_iter(s->unseen)));
    json_decref(t->unused);
    t->unused = json_incref(s->unused);
    return remove_due(t, s->call, keep_ms);
}

int iceberg_clean(struct iceberg *t, struct bucket_call *c, uint64_t keep_ms)
{
    struct sweep s = { .table = t, .call = c };
    int e = iceberg_require(t, c, ICEBERG_LOADED);

    if (e < 0 || t->version == 0)
        return e;
    if (t->has_removals)
        return remove_due(t, c, keep_ms);
    if ((e = iceberg_count_nulls(t, c, keep_ms)) != 0)
        return e;
    s.unseen = json_object();
    s.unused = json_object();
    e = iceberg_find_forks(t, c, false) ?: expire(t, c, keep_ms) ?: sweep(&s, keep_ms);
    json_decref(s.unseen);
    json_decref(s.unused);
    return e;
}
