/*
 * null_counts.c - gives each data file a null count for every column. DuckDB 1.4 skips a file for
 * `column IS NULL` unless its manifest has a count above 0.
 *
 * Releases before 0.9 counted only four columns. Their files stay as they are: the counts come from
 * the Parquet footers, and only the manifests are written again.
 */
#include "table/iceberg/iceberg_private.h"

#include <stdlib.h>

#include "base/report.h"
#include "table/parquet/parquet_footer.h"

#define FILES_MAX        32u /* in one call; each takes two requests */
#define FOOTER_BYTES_MAX (16u << 20)
#define PROPERTIES_MAX   32u

static void set_count(struct iceberg_file *f, enum event_column id, uint64_t nulls)
{
    f->counted |= 1ull << id;
    f->nulls[id] = (uint32_t)nulls;
}

/* Parquet counts an empty list or map like a null one. But `attributes` is never empty, and `bids`
 * and `asks` are null in the same rows as `is_snapshot`: those that are no order books. */
void iceberg_note_nulls(struct iceberg_file *f, uint64_t leaf_id, uint64_t nulls)
{
    if (leaf_id == (uint64_t)event_column(EVENT_COLUMN_ATTRIBUTES)->child[0].id)
        set_count(f, EVENT_COLUMN_ATTRIBUTES, nulls);
    if (leaf_id >= EVENT_COLUMN_TIME && leaf_id < EVENT_COLUMNS_END)
        set_count(f, (enum event_column)leaf_id, nulls);
    if (leaf_id == EVENT_COLUMN_IS_SNAPSHOT) {
        set_count(f, EVENT_COLUMN_BIDS, nulls);
        set_count(f, EVENT_COLUMN_ASKS, nulls);
    }
}

static int read_footer(struct iceberg *t, struct bucket_call *c, const struct iceberg_file *f,
                       struct parquet_nulls *ret)
{
    const uint64_t end = f->bytes - PARQUET_TRAILER_BYTES;
    uint8_t trailer[PARQUET_TRAILER_BYTES];
    struct bucket_object o = { .bytes = f->bytes };
    uint32_t bytes = 0;
    void *footer;
    int e;

    strcpy(o.name, f->name);
    e = f->bytes > sizeof trailer ? bucket_read(t->bucket, c, &o, trailer, sizeof trailer, end)
                                  : -EILSEQ;
    if (e < 0)
        return e;
    if (parquet_footer_bytes(trailer, &bytes) < 0 || bytes > end || bytes > FOOTER_BYTES_MAX)
        return -EILSEQ;
    footer = malloc(bytes + 1);
    e = footer != NULL ? bucket_read(t->bucket, c, &o, footer, bytes, end - bytes)
                       : ICEBERG_NO_MEMORY(c);
    if (e == 0 && (parquet_footer_nulls(footer, bytes, ret) < 0 || ret->rows != f->rows))
        e = -EILSEQ;
    free(footer);
    return e;
}

/* One file that cannot be read does not stop the others, and is tried again after the next load. */
static int count_file(struct iceberg *t, struct bucket_call *c, struct iceberg_manifest *m,
                      struct iceberg_file *f)
{
    struct parquet_nulls found;
    const int e = read_footer(t, c, f, &found);

    if (e < 0 && e != -EILSEQ && e != -ENOENT && e != -ENOMEDIUM)
        return e;
    for (unsigned i = 0; e == 0 && i < found.leaves; i++)
        iceberg_note_nulls(f, found.leaf[i].id, found.leaf[i].nulls);
    f->is_uncountable = !iceberg_has_all_counts(f);
    m->has_new_counts |= e == 0;
    if (f->is_uncountable)
        report_warn("table_not_counted",
                    "%s%s gets no null counts, because it is missing, frozen or damaged",
                    t->layout.root, f->name);
    return 0;
}

/* The snapshot has the same rows, so it keeps the writer's properties. */
static int commit_counts(struct iceberg *t, struct bucket_call *c, uint64_t keep_ms)
{
    json_t *summary = json_object_get(iceberg_current(t->metadata), "summary"), *value;
    struct iceberg_property property[PROPERTIES_MAX];
    struct iceberg_change change = { .property = property, .keep_ms = keep_ms };
    const char *key;

    json_object_foreach(summary, key, value)
    {
        if (strncmp(key, "sluice.", 7) == 0 && change.properties < PROPERTIES_MAX)
            property[change.properties++] =
                (struct iceberg_property){ key, json_string_value(value) };
    }
    return iceberg_commit(t, c, &change);
}

/* Any other commit also takes the counts along that have been found so far. */
int iceberg_count_nulls(struct iceberg *t, struct bucket_call *c, uint64_t keep_ms)
{
    struct iceberg_file *f = t->file;
    unsigned files = 0, manifests = 0;

    for (struct iceberg_manifest *m = t->manifest; m < t->manifest + t->manifests; m++) {
        for (size_t n = iceberg_manifest_live(m); n > 0; n--, f++) {
            int e;

            if (iceberg_has_all_counts(f) || f->is_uncountable)
                continue;
            if (files++ == FILES_MAX) /* the commit lets a restart lose little */
                return (manifests > 0 ? commit_counts(t, c, keep_ms) : 0) ?: 1;
            if ((e = count_file(t, c, m, f)) < 0)
                return e;
        }
        manifests += m->has_new_counts;
    }
    return manifests > 0 ? commit_counts(t, c, keep_ms) : 0;
}
