/*
 * manifest.c - the records of manifests and manifest lists, with the field ids of version 2 of the
 * Iceberg table specification. Engines find fields by these ids, and some by the header's keys.
 */
#include "table/iceberg/manifest.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "table/columns/event_columns.h"
#include "table/iceberg/names.h"

#define PATH_BYTES (ICEBERG_ROOT_BYTES + BUCKET_NAME_BYTES)

/* clang-format off */
#define LONG   "\"long\""
#define INT    "\"int\""
#define STRING "\"string\""
#define BYTES  "\"bytes\""
#define NAMED(id, name) "{\"name\":\"" #name "\",\"field-id\":" #id ",\"type\":"
#define FIELD(id, name, type)    NAMED(id, name) type "}"
#define OPTIONAL(id, name, type) NAMED(id, name) "[\"null\"," type "],\"default\":null}"
#define RECORD(name) "{\"type\":\"record\",\"name\":\"" name "\",\"fields\":["
#define END          "]}"
#define MAP(id, name, key_id, value_id, type) \
    NAMED(id, name) "[\"null\",{\"type\":\"array\",\"logicalType\":\"map\",\"items\":" \
        RECORD("k" #key_id "_v" #value_id) \
            FIELD(key_id, key, INT) "," FIELD(value_id, value, type) \
        END "}],\"default\":null}"

static const char entry_schema[] = RECORD("manifest_entry")
    FIELD(0, status, INT) ","
    OPTIONAL(1, snapshot_id, LONG) ","
    OPTIONAL(3, sequence_number, LONG) ","
    OPTIONAL(4, file_sequence_number, LONG) ","
    NAMED(2, data_file) RECORD("r2")
        FIELD(134, content, INT) ","
        FIELD(100, file_path, STRING) ","
        FIELD(101, file_format, STRING) ","
        NAMED(102, partition) RECORD("r102")
            OPTIONAL(1000, time_day, "{\"type\":\"int\",\"logicalType\":\"date\"}") ","
            OPTIONAL(1001, type, STRING)
        END "},"
        FIELD(103, record_count, LONG) ","
        FIELD(104, file_size_in_bytes, LONG) ","
        MAP(109, value_counts, 119, 120, LONG) ","
        MAP(110, null_value_counts, 121, 122, LONG) ","
        MAP(125, lower_bounds, 126, 127, BYTES) ","
        MAP(128, upper_bounds, 129, 130, BYTES) ","
        OPTIONAL(140, sort_order_id, INT)
    END "}"
END;

static const char list_schema[] = RECORD("manifest_file")
    FIELD(500, manifest_path, STRING) ","
    FIELD(501, manifest_length, LONG) ","
    FIELD(502, partition_spec_id, INT) ","
    FIELD(517, content, INT) ","
    FIELD(515, sequence_number, LONG) ","
    FIELD(516, min_sequence_number, LONG) ","
    FIELD(503, added_snapshot_id, LONG) ","
    FIELD(504, added_files_count, INT) ","
    FIELD(505, existing_files_count, INT) ","
    FIELD(506, deleted_files_count, INT) ","
    FIELD(512, added_rows_count, LONG) ","
    FIELD(513, existing_rows_count, LONG) ","
    FIELD(514, deleted_rows_count, LONG) ","
    NAMED(507, partitions) "[\"null\",{\"type\":\"array\",\"element-id\":508,\"items\":"
        RECORD("r508")
            FIELD(509, contains_null, "\"boolean\"") ","
            OPTIONAL(510, lower_bound, BYTES) ","
            OPTIONAL(511, upper_bound, BYTES)
        END "}],\"default\":null}"
END;
/* clang-format on */

/* The branch of an optional field that has a value. */
#define PRESENT 1

static const enum iceberg_status list_order[] = { ICEBERG_ADDED, ICEBERG_EXISTING,
                                                  ICEBERG_DELETED };

static void put_optional(struct buffer *w, int64_t value)
{
    avro_put_long(w, PRESENT);
    avro_put_long(w, value);
}

static int64_t take_optional(struct avro_reader *r)
{
    avro_expect(r, PRESENT);
    return avro_long(r);
}

static void put_path(struct buffer *w, const struct iceberg_layout *l, const char *name)
{
    char path[PATH_BYTES];

    snprintf(path, sizeof path, "%s%s", l->root, name);
    avro_put_text(w, path);
}

const char *iceberg_path_name(const struct iceberg_layout *l, const char *path)
{
    const size_t n = strlen(l->root);

    return strncmp(path, l->root, n) == 0 && strlen(path + n) < BUCKET_NAME_BYTES ? path + n : NULL;
}

static void take_path(struct avro_reader *r, const struct iceberg_layout *l,
                      char ret[BUCKET_NAME_BYTES])
{
    char path[PATH_BYTES];
    const char *name;

    avro_text(r, path, sizeof path);
    name = iceberg_path_name(l, path);
    r->has_failed |= name == NULL;
    strcpy(ret, name ?: "");
}

/* Bounds of numbers are little-endian, like the machine. */
static void take_number(struct avro_reader *r, void *ret, size_t bytes)
{
    const struct wire found = avro_bytes(r);

    r->has_failed |= wire_left(&found) != bytes;
    if (!r->has_failed)
        memcpy(ret, found.at, bytes);
}

/* --- manifests -------------------------------------------------------------------------------- */

/* ClickHouse uses a column's bounds only if it knows that the column has no nulls. In a file that
 * lacks schema_error, that is null in all rows. A struct gets no count: Polars fails on one. */
static void put_counts(struct buffer *w, const struct iceberg_layout *l,
                       const struct iceberg_file *f, bool of_nulls)
{
    const uint64_t counted = f->counted | (uint64_t)l->has_schema_error
                                              << EVENT_COLUMN_SCHEMA_ERROR;

    avro_put_long(w, PRESENT);
    if (counted != 0)
        avro_put_long(w, __builtin_popcountll(counted));
    for (int id = 0; id < EVENT_COLUMNS_END; id++) {
        if ((counted >> id & 1) == 0)
            continue;
        avro_put_long(w, id);
        avro_put_long(w, (int64_t)(of_nulls && (f->counted >> id & 1) ? f->nulls[id] : f->rows));
    }
    avro_put_long(w, 0);
}

static void take_counts(struct avro_reader *r, struct iceberg_file *f)
{
    const int64_t counts = take_optional(r);

    for (int64_t n = counts; n > 0 && !r->has_failed; n--) {
        const int64_t id = avro_long(r), count = avro_long(r);

        if (id <= 0 || id >= EVENT_COLUMNS_END)
            continue;
        f->counted |= 1ull << id;
        f->nulls[id] = (uint32_t)count;
    }
    if (counts != 0) /* otherwise that was the end of the map */
        avro_expect(r, 0);
}

static void put_bounds(struct buffer *w, const struct iceberg_file *f, bool upper)
{
    const uint64_t ns = upper ? f->time_ns_max : f->time_ns_min, us = ns / 1000;
    const char *symbol = upper ? f->symbol_max : f->symbol_min;
    const struct {
        int id; /* 0: it is left out */
        const void *value;
        size_t bytes;
    } bound[] = {
        { EVENT_COLUMN_TIME, &us, sizeof us },
        { f->time_ns_max <= INT64_MAX ? EVENT_COLUMN_TIME_NS : 0, &ns, sizeof ns },
        { EVENT_COLUMN_TYPE, f->type, strlen(f->type) },
        { f->symbol_max[0] != '\0' ? EVENT_COLUMN_SYMBOL : 0, symbol, strlen(symbol) },
    };
    const size_t bounds = sizeof bound / sizeof bound[0];
    const struct iceberg_decimal *decimal = upper ? f->decimal_max : f->decimal_min;
    unsigned decimals = 0;
    int64_t present = 0;

    while (decimals < ICEBERG_DECIMALS_MAX && decimal[decimals].id != 0)
        decimals++;
    for (size_t i = 0; i < bounds; i++)
        present += bound[i].id != 0;
    put_optional(w, present + decimals);
    for (size_t i = 0; i < bounds; i++) {
        if (bound[i].id == 0)
            continue;
        avro_put_long(w, bound[i].id);
        avro_put_bytes(w, bound[i].value, bound[i].bytes);
    }
    for (unsigned i = 0; i < decimals; i++) {
        avro_put_long(w, decimal[i].id);
        avro_put_bytes(w, decimal[i].data, decimal[i].bytes);
    }
    avro_put_long(w, 0);
}

static void take_decimal(struct avro_reader *r, int64_t id, struct iceberg_decimal *ret)
{
    const struct wire found = avro_bytes(r);
    const size_t bytes = wire_left(&found);

    r->has_failed |= id <= 0 || id >= EVENT_COLUMNS_END || bytes == 0 || bytes > sizeof ret->data;
    if (r->has_failed)
        return;
    *ret = (struct iceberg_decimal){ .id = (uint8_t)id, .bytes = (uint8_t)bytes };
    memcpy(ret->data, found.at, bytes);
}

static void take_bounds(struct avro_reader *r, struct iceberg_file *f, bool upper)
{
    uint64_t *ns = upper ? &f->time_ns_max : &f->time_ns_min;
    struct iceberg_decimal *decimal = upper ? f->decimal_max : f->decimal_min;
    unsigned decimals = 0;

    for (int64_t n = take_optional(r); n > 0 && !r->has_failed; n--) {
        const int64_t id = avro_long(r);

        if (id == EVENT_COLUMN_TIME ||
            id == EVENT_COLUMN_TIME_NS) { /* the exact one comes second */
            take_number(r, ns, sizeof *ns);
            *ns *= id == EVENT_COLUMN_TIME ? 1000 : 1;
        } else if (id == EVENT_COLUMN_SYMBOL) {
            avro_text(r, upper ? f->symbol_max : f->symbol_min, ICEBERG_SYMBOL_BYTES);
        } else if (id == EVENT_COLUMN_TYPE) {
            (void)avro_bytes(r);
        } else if (decimals < ICEBERG_DECIMALS_MAX) {
            take_decimal(r, id, &decimal[decimals++]);
        } else {
            r->has_failed = true;
        }
    }
    avro_expect(r, 0);
}

static void put_entry(struct buffer *w, const struct iceberg_layout *l,
                      const struct iceberg_entry *e, int64_t snapshot_id)
{
    const struct iceberg_file *f = &e->file;

    avro_put_long(w, e->status);
    put_optional(w, e->status == ICEBERG_EXISTING ? f->snapshot_id : snapshot_id);
    put_optional(w, f->sequence);
    put_optional(w, f->sequence);
    avro_put_long(w, 0); /* data, not deletes */
    put_path(w, l, f->name);
    avro_put_text(w, "PARQUET");
    put_optional(w, f->day);
    avro_put_long(w, PRESENT);
    avro_put_text(w, f->type);
    avro_put_long(w, (int64_t)f->rows);
    avro_put_long(w, (int64_t)f->bytes);
    put_counts(w, l, f, false);
    put_counts(w, l, f, true);
    put_bounds(w, f, false);
    put_bounds(w, f, true);
    put_optional(w, 1); /* the sort order */
}

static int64_t take_entry(struct avro_reader *r, const struct iceberg_layout *l,
                          struct iceberg_file *f)
{
    const int64_t status = avro_long(r);
    int64_t day;

    *f = (struct iceberg_file){ .snapshot_id = take_optional(r) };
    f->sequence = take_optional(r);
    (void)take_optional(r);
    avro_expect(r, 0);
    take_path(r, l, f->name);
    (void)avro_bytes(r);
    day = take_optional(r);
    avro_expect(r, PRESENT);
    avro_text(r, f->type, sizeof f->type);
    f->rows = (uint64_t)avro_long(r);
    f->bytes = (uint64_t)avro_long(r);
    r->has_failed |= f->rows > UINT32_MAX || f->bytes > INT64_MAX; /* callers add to both */
    take_counts(r, f);
    take_counts(r, f); /* the counts of nulls come second */
    take_bounds(r, f, false);
    take_bounds(r, f, true);
    (void)take_optional(r);
    f->day = (int32_t)(f->time_ns_max / ICEBERG_DAY_NS);
    r->has_failed |=
        status < 0 || status >= ICEBERG_STATUSES || day != f->day || !iceberg_data_name_read(f);
    return status;
}

int iceberg_manifest_write(struct buffer *w, const struct iceberg_layout *l,
                           const struct iceberg_entry *entry, size_t entries,
                           struct iceberg_manifest *m)
{
    char schema_id[16];
    /* clang-format off */
    const char *const header[] = {
        "avro.schema", entry_schema, "schema", l->schema, "schema-id", schema_id,
        "partition-spec", l->spec, "partition-spec-id", "0", "format-version", "2",
        "content", "data", NULL,
    };
    /* clang-format on */
    int e;

    assert(entries > 0 && entries <= ICEBERG_MANIFEST_ENTRIES_MAX);
    snprintf(schema_id, sizeof schema_id, "%d", l->schema_id);
    m->sequence_min = m->sequence;
    for (size_t i = 0; i < entries; i++) {
        const struct iceberg_file *f = &entry[i].file;

        put_entry(w, l, &entry[i], m->snapshot_id);
        m->files[entry[i].status]++;
        m->rows[entry[i].status] += (int64_t)f->rows;
        if (entry[i].status != ICEBERG_DELETED && f->sequence < m->sequence_min)
            m->sequence_min = f->sequence;
        m->day_min = i == 0 || f->day < m->day_min ? f->day : m->day_min;
        m->day_max = i == 0 || f->day > m->day_max ? f->day : m->day_max;
        if (i == 0 || strcmp(f->type, m->type_min) < 0)
            strcpy(m->type_min, f->type);
        if (strcmp(f->type, m->type_max) > 0)
            strcpy(m->type_max, f->type);
    }
    e = avro_finish(w, header, entries);
    m->bytes = (int64_t)w->bytes;
    return e;
}

int iceberg_manifest_read(const void *data, size_t bytes, const struct iceberg_layout *l,
                          struct iceberg_file *ret, size_t files)
{
    struct avro_reader r;
    size_t live = 0;

    for (size_t n = avro_open(&r, data, bytes); n > 0 && !r.has_failed; n--) {
        struct iceberg_file f;

        if (take_entry(&r, l, &f) != ICEBERG_DELETED && live++ < files)
            ret[live - 1] = f;
    }
    return live == files ? avro_close(&r) : -EBADMSG;
}

/* --- manifest lists --------------------------------------------------------------------------- */

static void put_summary(struct buffer *w, const void *lower, size_t lower_bytes, const void *upper,
                        size_t upper_bytes)
{
    avro_put_long(w, 0); /* the same byte as a boolean that is false: there are no nulls */
    avro_put_long(w, PRESENT);
    avro_put_bytes(w, lower, lower_bytes);
    avro_put_long(w, PRESENT);
    avro_put_bytes(w, upper, upper_bytes);
}

static void put_manifest(struct buffer *w, const struct iceberg_layout *l,
                         const struct iceberg_manifest *m)
{
    put_path(w, l, m->name);
    avro_put_long(w, m->bytes);
    avro_put_long(w, 0); /* the partition spec */
    avro_put_long(w, 0); /* data, not deletes */
    avro_put_long(w, m->sequence);
    avro_put_long(w, m->sequence_min);
    avro_put_long(w, m->snapshot_id);
    for (int i = 0; i < ICEBERG_STATUSES; i++)
        avro_put_long(w, m->files[list_order[i]]);
    for (int i = 0; i < ICEBERG_STATUSES; i++)
        avro_put_long(w, m->rows[list_order[i]]);
    put_optional(w, 2);
    put_summary(w, &m->day_min, sizeof m->day_min, &m->day_max, sizeof m->day_max);
    put_summary(w, m->type_min, strlen(m->type_min), m->type_max, strlen(m->type_max));
    avro_put_long(w, 0);
}

static void take_manifest(struct avro_reader *r, const struct iceberg_layout *l,
                          struct iceberg_manifest *m)
{
    take_path(r, l, m->name);
    m->bytes = avro_long(r);
    avro_expect(r, 0);
    avro_expect(r, 0);
    m->sequence = avro_long(r);
    m->sequence_min = avro_long(r);
    m->snapshot_id = avro_long(r);
    for (int i = 0; i < ICEBERG_STATUSES; i++) {
        m->files[list_order[i]] = avro_long(r);
        r->has_failed |= (uint64_t)m->files[list_order[i]] > ICEBERG_MANIFEST_ENTRIES_MAX;
    }
    for (int i = 0; i < ICEBERG_STATUSES; i++)
        m->rows[list_order[i]] = avro_long(r);
    r->has_failed |= take_optional(r) != 2;
    avro_expect(r, 0);
    avro_expect(r, PRESENT);
    take_number(r, &m->day_min, sizeof m->day_min);
    avro_expect(r, PRESENT);
    take_number(r, &m->day_max, sizeof m->day_max);
    avro_expect(r, 0);
    avro_expect(r, PRESENT);
    avro_text(r, m->type_min, sizeof m->type_min);
    avro_expect(r, PRESENT);
    avro_text(r, m->type_max, sizeof m->type_max);
    avro_expect(r, 0);
}

int iceberg_manifest_list_write(struct buffer *w, const struct iceberg_layout *l,
                                const struct iceberg_manifest *m, size_t manifests,
                                int64_t snapshot_id)
{
    char id[24];
    const char *const header[] = { "avro.schema", list_schema,   "format-version",
                                   "2",           "snapshot-id", id,
                                   NULL };

    snprintf(id, sizeof id, "%" PRId64, snapshot_id);
    for (size_t i = 0; i < manifests; i++)
        put_manifest(w, l, &m[i]);
    return avro_finish(w, header, manifests);
}

int iceberg_manifest_list_read(const void *data, size_t bytes, const struct iceberg_layout *l,
                               struct iceberg_manifest **ret, size_t *ret_manifests)
{
    struct avro_reader r;
    const size_t n = avro_open(&r, data, bytes);
    struct iceberg_manifest *m = calloc(n + 1, sizeof *m);

    if (m == NULL)
        return -ENOMEM;
    for (size_t i = 0; i < n && !r.has_failed; i++)
        take_manifest(&r, l, &m[i]);
    if (avro_close(&r) < 0) {
        free(m);
        return -EBADMSG;
    }
    *ret = m;
    *ret_manifests = n;
    return 0;
}
