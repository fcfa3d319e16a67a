/*
 * metadata.c - makes, checks and changes the JSON that describes a table.
 */
#include "table/iceberg/metadata.h"

#include <assert.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <xxhash.h>

#include "base/clock.h"
#include "base/decimal.h"
#include "base/text.h"
#include "base/text_fault.h"
#include "table/columns/schema_columns.h"

#define FORMAT   "sluice.format"
#define DECIMALS "sluice.decimals"
#define CHECKSUM "sluice.checksum"

#define REFUSE(code, ...) text_fail(why, BUCKET_WHY_BYTES, code, __VA_ARGS__)

static json_t *type_of(const struct column *c, unsigned decimals);

/* Returns 0 or -1, like jansson. */
static int add_field(json_t *fields, const struct column *c, unsigned decimals)
{
    return json_array_append_new(fields,
                                 json_pack("{si ss sb so}", "id", c->id, "name", c->name,
                                           "required", c->required, "type", type_of(c, decimals)));
}

/* Takes the fields. e is the result of adding them. */
static json_t *struct_type(json_t *fields, int e)
{
    if (e == 0)
        return json_pack("{ss so}", "type", "struct", "fields", fields);
    json_decref(fields);
    return NULL;
}

static json_t *type_of(const struct column *c, unsigned decimals)
{
    static const char *const name[] = {
        [COLUMN_BOOL] = "boolean", [COLUMN_INT] = "int",       [COLUMN_LONG] = "long",
        [COLUMN_FLOAT] = "float",  [COLUMN_DOUBLE] = "double", [COLUMN_TIME] = "timestamptz",
        [COLUMN_TEXT] = "string",  [COLUMN_BINARY] = "binary",
    };
    json_t *fields;
    int e = 0;

    switch (c->type) {
    case COLUMN_DECIMAL:
        return json_sprintf("decimal(%u, %u)", COLUMN_PRECISION, decimals);
    case COLUMN_WHOLE:
        return json_sprintf("decimal(%u, 0)", COLUMN_WHOLE_PRECISION);
    case COLUMN_STRUCT:
        fields = json_array();
        for (unsigned i = 0; i < c->children; i++)
            e |= add_field(fields, &c->child[i], decimals);
        return struct_type(fields, e);
    case COLUMN_LIST:
        return json_pack("{ss si so sb}", "type", "list", "element-id", c->child->id, "element",
                         type_of(c->child, decimals), "element-required", c->child->required);
    case COLUMN_MAP:
        return json_pack("{ss si so si so sb}", "type", "map", "key-id", c->child[0].id, "key",
                         type_of(&c->child[0], decimals), "value-id", c->child[1].id, "value",
                         type_of(&c->child[1], decimals), "value-required", c->child[1].required);
    default:
        assert(name[c->type] != NULL);
        return json_string(name[c->type]);
    }
}

static json_t *sort_field(int id)
{
    return json_pack("{ss si ss ss}", "transform", "identity", "source-id", id, "direction", "asc",
                     "null-order", "nulls-first");
}

static int add_struct(json_t *fields, const struct schema *s)
{
    struct column *c = schema_column_make(s->field, COLUMN_FOR_TABLE);
    const int e = c != NULL ? add_field(fields, c, 0) : -1;

    free(c);
    return e;
}

/* Without `schemas`, the table has no column schema_error either. */
static json_t *schema_of(struct table_shape shape, const struct schemas *schemas, json_int_t id)
{
    json_t *fields = json_array(), *schema;
    struct column_schema columns;
    int e = 0;

    event_columns_of_table(&columns, shape);
    if (schemas != NULL)
        columns.column[columns.columns++] = event_column(EVENT_COLUMN_SCHEMA_ERROR);
    for (unsigned i = 0; i < columns.columns; i++)
        e |= add_field(fields, columns.column[i], columns.decimals);
    for (unsigned type = 0; schemas != NULL && type < SETTINGS_TYPES; type++)
        e |= schemas->of[type] != NULL ? add_struct(fields, schemas->of[type]) : 0;
    schema = struct_type(fields, e);
    if (json_object_set_new(schema, "schema-id", json_integer(id)) == 0)
        return schema;
    json_decref(schema);
    return NULL;
}

json_t *iceberg_metadata_make(const struct iceberg_config *config, const char *root)
{
    /* clang-format off */
    return json_pack("{si ss+ si si si s[o] si s[{si s[{ss ss si si} {ss ss si si}]}] si"
                     " si s[{si s[oo]}] s{ss ss ss ss} s[] s[] s[]}",
        "format-version", 2,
        "location", root, config->name,
        "last-sequence-number", 0,
        "last-column-id", EVENT_COLUMN_ID_MAX,
        "current-schema-id", 0,
        "schemas", schema_of(TABLE_SHAPE_FIRST, NULL, 0),
        "default-spec-id", 0,
        "partition-specs", "spec-id", 0, "fields",
            "name", ICEBERG_DAY_FIELD, "transform", "day", "field-id", 1000,
                "source-id", EVENT_COLUMN_TIME,
            "name", "type", "transform", "identity", "field-id", 1001,
                "source-id", EVENT_COLUMN_TYPE,
        "last-partition-id", 1001,
        "default-sort-order-id", 1,
        "sort-orders", "order-id", 1, "fields",
            sort_field(EVENT_COLUMN_SYMBOL), sort_field(EVENT_COLUMN_TIME),
        "properties",
            FORMAT, "1", "sluice.owner", config->owner,
            "write.parquet.compression-codec", "zstd",
            "gc.enabled", "false", /* Spark and Trino then refuse to remove files */
        "snapshots", "snapshot-log", "metadata-log");
    /* clang-format on */
}

int iceberg_metadata_reshape(json_t *empty, struct table_shape shape)
{
    const bool is_first = table_shape_is_same(shape, TABLE_SHAPE_FIRST);
    json_t *properties = json_object_get(empty, "properties");

    assert(is_first || shape.has_log_position);
    json_object_del(properties, DECIMALS);
    if (json_object_set_new(empty, "schemas", json_pack("[o]", schema_of(shape, NULL, 0))) < 0 ||
        json_object_set_new(properties, FORMAT, json_string(is_first ? "1" : "2")) < 0 ||
        (!is_first &&
         json_object_set_new(properties, DECIMALS, json_sprintf("%u", shape.decimals)) < 0))
        return -ENOMEM;
    return 0;
}

struct table_shape iceberg_metadata_shape(const json_t *m)
{
    const char *text = iceberg_text(json_object_get(m, "properties"), DECIMALS);
    uint64_t decimals;

    return text_number(text, &decimals) != NULL && decimals <= DECIMAL_SCALE_MAX
               ? (struct table_shape){ (unsigned)decimals, true }
               : TABLE_SHAPE_FIRST;
}

/* The column schema_error stays after the last schema is deleted, since Iceberg gives no column its
 * id back. */
int iceberg_metadata_evolve(json_t *m, const struct schemas *schemas)
{
    json_int_t id = iceberg_number(m, "current-schema-id");
    json_int_t last_column = iceberg_number(m, "last-column-id");
    json_t *wanted;
    bool is_same;

    for (unsigned type = 0; type < SETTINGS_TYPES; type++) {
        if (schemas->of[type] != NULL)
            last_column = MAX(last_column, (type << SCHEMA_ID_BITS) + schemas->of[type]->ids - 1);
    }
    if (last_column == EVENT_COLUMN_ID_MAX)
        return 0;
    wanted = schema_of(iceberg_metadata_shape(m), schemas, id);
    is_same = json_equal(wanted, iceberg_schema(m));
    if (!is_same && (json_object_set_new(wanted, "schema-id", json_integer(++id)) < 0 ||
                     json_array_append(json_object_get(m, "schemas"), wanted) < 0))
        id = -1;
    json_decref(wanted);
    if (id < 0 || json_object_update_new(m, json_pack("{sI sI}", "current-schema-id", id,
                                                      "last-column-id", last_column)) < 0)
        return -ENOMEM;
    return 0;
}

static json_t *random_uuid(void)
{
    return json_sprintf("%08x-%04x-4%03x-%04x-%04x%08x", arc4random(), arc4random() & 0xffff,
                        arc4random() & 0xfff, 0x8000 | (arc4random() & 0x3fff),
                        arc4random() & 0xffff, arc4random());
}

/* Engines refuse a table whose times go backwards, and a new leader has another clock. */
json_t *iceberg_metadata_next(const json_t *m, bool is_new)
{
    const int64_t now = (int64_t)(clock_unix_ns() / NS_PER_MS);
    const int64_t last = iceberg_number(m, "last-updated-ms");
    json_t *next = json_deep_copy(m);

    if (json_object_set_new(next, "last-updated-ms", json_integer(MAX(now, last))) == 0 &&
        (!is_new || json_object_set_new(next, "table-uuid", random_uuid()) == 0))
        return next;
    json_decref(next);
    return NULL;
}

static int seal(json_t *m)
{
    json_t *properties = json_object_get(m, "properties"), *checksum;
    char *text;

    json_object_del(properties, CHECKSUM);
    text = json_dumps(m, JSON_COMPACT | JSON_SORT_KEYS);
    if (text == NULL)
        return -ENOMEM;
    checksum = json_sprintf("%016" PRIx64, (uint64_t)XXH3_64bits(text, strlen(text)));
    free(text);
    return json_object_set_new(properties, CHECKSUM, checksum) < 0 ? -ENOMEM : 0;
}

char *iceberg_metadata_print(json_t *m)
{
    return seal(m) == 0 ? json_dumps(m, JSON_COMPACT) : NULL;
}

static bool differs(const json_t *a, const json_t *b, const char *key)
{
    return !json_equal(json_object_get(a, key), json_object_get(b, key));
}

/* Only for the message. Another program may write the same things in other words, so the deeper
 * parts are compared by their ids. */
static const char *foreign_change(const json_t *m, const json_t *empty)
{
    for (size_t i = 0; i < iceberg_snapshots(m); i++) {
        const json_t *summary = json_object_get(iceberg_snapshot(m, i), "summary");

        if (strcmp(iceberg_text(summary, "engine-name"), "sluice") != 0)
            return atoll(iceberg_text(summary, "total-delete-files")) > 0
                       ? "has added delete files to"
                       : "has committed a snapshot to";
    }
    if (iceberg_number(m, "current-schema-id") != iceberg_number(iceberg_current(m), "schema-id"))
        return "has changed the schema of";
    return differs(m, empty, "default-spec-id") ? "has changed the partitioning of"
                                                : "has changed the metadata of";
}

/* Does m begin with the columns of `empty`, and have only those of schemas after them? */
static bool has_columns(const json_t *m, const json_t *empty)
{
    const json_t *fields = json_object_get(iceberg_schema(m), "fields");
    const json_t *fixed = json_object_get(iceberg_schema(empty), "fields");
    const json_t *after = json_array_get(fields, json_array_size(fixed));

    for (size_t i = 0; i < json_array_size(fixed); i++) {
        if (!json_equal(json_array_get(fields, i), json_array_get(fixed, i)))
            return false;
    }
    return after == NULL || iceberg_number(after, "id") == EVENT_COLUMN_SCHEMA_ERROR;
}

int iceberg_metadata_check(json_t *m, const json_t *empty, char why[BUCKET_WHY_BYTES])
{
    const json_t *properties = json_object_get(m, "properties");
    const json_t *expected = json_object_get(empty, "properties");
    const char *location = iceberg_text(empty, "location");
    char checksum[32];

    if (json_object_get(properties, "sluice.owner") == NULL)
        return REFUSE(-EPERM, "%s is a table that Sluice did not make", location);
    if (differs(properties, expected, "sluice.owner"))
        return REFUSE(-EPERM, "the table %s belongs to another cluster (%.64s)", location,
                      iceberg_text(properties, "sluice.owner"));
    snprintf(checksum, sizeof checksum, "%s", iceberg_text(properties, CHECKSUM));
    if (seal(m) < 0)
        return REFUSE(-ENOMEM, "there is no memory for the table");
    if (strcmp(checksum, iceberg_text(properties, CHECKSUM)) != 0)
        return REFUSE(-EUCLEAN, "another program %s the table %s", foreign_change(m, empty),
                      location);
    if (differs(m, empty, "location"))
        return REFUSE(-EUCLEAN, "the table %s was written as %.200s, and its paths lead there",
                      location, iceberg_text(m, "location"));
    if (differs(properties, expected, FORMAT) || !has_columns(m, empty))
        return REFUSE(-EUCLEAN, "the table %s has the format or the columns of another release",
                      location);
    return 0;
}

int iceberg_metadata_add(json_t *m, int64_t id, int64_t sequence, const char *manifest_list,
                         json_t *summary)
{
    json_t *parent = json_object_get(iceberg_current(m), "snapshot-id");
    const json_int_t now = iceberg_number(m, "last-updated-ms"), n = sequence, i = id;
    json_t *snapshot =
        json_pack("{sI sO* sI sI ss so sO}", "snapshot-id", i, "parent-snapshot-id", parent,
                  "sequence-number", n, "timestamp-ms", now, "manifest-list", manifest_list,
                  "summary", summary, "schema-id", json_object_get(m, "current-schema-id"));

    if (json_array_append_new(json_object_get(m, "snapshots"), snapshot) < 0 ||
        json_array_append_new(json_object_get(m, "snapshot-log"),
                              json_pack("{sI sI}", "snapshot-id", i, "timestamp-ms", now)) < 0 ||
        json_object_update_new(m, json_pack("{sI sI s{s{sI ss}}}", "current-snapshot-id", i,
                                            "last-sequence-number", n, "refs", "main",
                                            "snapshot-id", i, "type", "branch")) < 0)
        return -ENOMEM;
    return 0;
}

size_t iceberg_metadata_expire(json_t *m, uint64_t keep_ms)
{
    const uint64_t now = (uint64_t)iceberg_number(m, "last-updated-ms");
    json_t *schemas = json_object_get(m, "schemas");
    size_t expired = 0;

    for (; iceberg_snapshots(m) > 1; expired++) {
        const uint64_t replaced = (uint64_t)iceberg_number(iceberg_snapshot(m, 1), "timestamp-ms");

        if (iceberg_snapshots(m) <= ICEBERG_SNAPSHOTS_MAX && now - replaced < keep_ms)
            break;
        json_array_remove(json_object_get(m, "snapshots"), 0);
        json_array_remove(json_object_get(m, "snapshot-log"), 0);
    }
    while (json_array_size(schemas) > 1 && iceberg_number(json_array_get(schemas, 0), "schema-id") <
                                               iceberg_number(iceberg_snapshot(m, 0), "schema-id"))
        json_array_remove(schemas, 0);
    return expired;
}
