/*
 * parquet.c - the frame of a Parquet file, and its footer.
 *
 *   "PAR1" | row groups: a chunk of pages for each column | FileMetaData | its length | "PAR1"
 *
 * The numbers of fields and of their values are those of parquet.thrift in Parquet's specification.
 */
#include "table/parquet/parquet.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>

#include "base/alloc.h"
#include "table/parquet/parquet_chunk.h"
#include "table/parquet/thrift.h"

#define MAGIC      "PAR1"
#define CODEC_ZSTD 6

enum repetition { REQUIRED, OPTIONAL, REPEATED };

/* Old readers know the converted type, and new ones the logical one. -1: there is none. */
static const struct {
    int8_t physical, converted, logical;
} types[] = {
    [COLUMN_BOOL] = { 0, -1, -1 },     [COLUMN_INT] = { 1, -1, -1 },
    [COLUMN_LONG] = { 2, -1, -1 },     [COLUMN_TIME] = { 2, 10, 8 },
    [COLUMN_DECIMAL] = { 7, 5, 5 },    [COLUMN_TEXT] = { 6, 0, 1 },
    [COLUMN_BINARY] = { 6, -1, -1 },   [COLUMN_LIST] = { -1, 3, 3 },
    [COLUMN_MAP] = { -1, 1, 2 },       [COLUMN_STRUCT] = { -1, -1, -1 },
    [COLUMN_UNSIGNED] = { 2, 14, 10 }, [COLUMN_WHOLE] = { 7, 5, 5 },
    [COLUMN_FLOAT] = { 4, -1, -1 },    [COLUMN_DOUBLE] = { 5, -1, -1 },
};

static bool is_decimal(enum column_type type)
{
    return type == COLUMN_DECIMAL || type == COLUMN_WHOLE;
}

/* A value as in a vector, copied. */
struct kept {
    alignas(16) uint8_t data[PARQUET_BOUND_BYTES];
    uint32_t bytes;
};

struct parquet {
    struct column_schema schema;
    struct column_sink sink;
    struct parquet_encoder *encoder;
    struct thrift groups; /* the entries of the footer's list */
    struct parquet_summary summary;
    struct column_notes notes;
    uint64_t *group_offset;
    size_t group_room;
    /* One for each leaf. */
    struct parquet_column_summary *leaf;
    struct kept *lower, *upper;
    struct parquet_chunk *chunk;
};

struct parquet_group {
    struct parquet_encoder *encoder;
    struct buffer pages;
    struct parquet_chunk *chunk; /* one for each leaf */
    size_t chunk_room;
};

static unsigned leaves_of(const struct column *c)
{
    unsigned leaves = c->children == 0;

    for (unsigned k = 0; k < c->children; k++)
        leaves += leaves_of(&c->child[k]);
    return leaves;
}

static unsigned all_leaves(const struct column_schema *schema)
{
    unsigned leaves = 0;

    for (unsigned i = 0; i < schema->columns; i++)
        leaves += leaves_of(schema->column[i]);
    assert(leaves > 0);
    return leaves;
}

/* Extends the path by v, and goes on to its first leaf. */
static void path_descend(struct parquet_path *path, const struct column_vector *v)
{
    for (; v != NULL; v = v->child) {
        assert(path->n < COLUMN_DEPTH_MAX);
        path->at[path->n++] = v;
    }
}

/* Goes to the next leaf of the same column. After the last one, the path is empty. */
static void path_next(struct parquet_path *path)
{
    while (--path->n > 0) {
        const struct column_vector *parent = parquet_leaf(path), *next = path->at[path->n] + 1;

        if (next < parent->child + parent->column->children) {
            path_descend(path, next);
            return;
        }
    }
}

static void add_leaves(struct parquet *p, const struct column *c, bool is_child)
{
    if (c->children == 0)
        p->leaf[p->summary.columns++] =
            (struct parquet_column_summary){ .column = c, .id = c->id, .is_child = is_child };
    for (unsigned k = 0; k < c->children; k++)
        add_leaves(p, &c->child[k], is_child || c->type != COLUMN_STRUCT);
}

static int write_counted(void *arg, const void *data, size_t bytes)
{
    struct parquet *p = arg;

    p->summary.bytes += bytes;
    return p->sink.write(p->sink.arg, data, bytes);
}

int parquet_open(struct parquet **ret, const struct column_schema *schema, struct column_sink sink)
{
    const unsigned leaves = all_leaves(schema);
    struct parquet *p = calloc(1, sizeof *p);

    assert(!schema->nanoseconds);
    if (p == NULL)
        return -ENOMEM;
    p->schema = *schema;
    p->sink = sink;
    p->summary.column = p->leaf = calloc(leaves, sizeof *p->leaf);
    p->lower = calloc(leaves, sizeof *p->lower);
    p->upper = calloc(leaves, sizeof *p->upper);
    p->chunk = calloc(leaves, sizeof *p->chunk);
    if (p->leaf == NULL || p->lower == NULL || p->upper == NULL || p->chunk == NULL) {
        parquet_close(p);
        return -ENOMEM;
    }
    for (unsigned i = 0; i < schema->columns; i++)
        add_leaves(p, schema->column[i], false);
    *ret = p;
    return 0;
}

void parquet_close(struct parquet *p)
{
    if (p == NULL)
        return;
    parquet_encoder_close(p->encoder);
    free(p->groups.out.data);
    free(p->group_offset);
    free(p->leaf);
    free(p->lower);
    free(p->upper);
    free(p->chunk);
    free(p);
}

const struct parquet_summary *parquet_summary(const struct parquet *p) { return &p->summary; }

/* --- bounds ----------------------------------------------------------------------------------- */

/* Engines differ in where they sort NaN, so no bounds would be right for all of them. */
static bool has_bounds(const struct parquet_chunk *c)
{
    return c->values > c->nulls && c->nans == 0 && c->lower.bytes <= PARQUET_BOUND_BYTES &&
           c->upper.bytes <= PARQUET_BOUND_BYTES;
}

/* Parquet and Iceberg differ only in decimals, which Iceberg has in the fewest bytes. */
static struct parquet_bound bound_of(enum column_type type, struct parquet_value v, bool is_lower,
                                     bool is_short)
{
    struct parquet_bound b = { .bytes = type == COLUMN_WHOLE ? PARQUET_WHOLE_BYTES : v.bytes };
    uint8_t little[sizeof(__int128)] = { 0 };

    if (!is_decimal(type)) {
        memcpy(b.data, v.data, v.bytes);
        /* A bound of 0 stands for both zeros: the lower one has the sign. */
        if ((type == COLUMN_FLOAT || type == COLUMN_DOUBLE) && parquet_real(v) == 0)
            b.data[b.bytes - 1] = is_lower ? 0x80 : 0;
        return b;
    }
    memcpy(little, v.data, v.bytes);
    while (is_short && b.bytes > 1 &&
           (int8_t)little[b.bytes - 1] == (int8_t)little[b.bytes - 2] >> 7)
        b.bytes--;
    for (uint32_t i = 0; i < b.bytes; i++)
        b.data[i] = little[b.bytes - 1 - i];
    return b;
}

static struct parquet_value value_of(const struct kept *k)
{
    return (struct parquet_value){ k->data, k->bytes };
}

static void keep(struct kept *k, struct parquet_value v)
{
    k->bytes = v.bytes;
    memcpy(k->data, v.data, v.bytes);
}

static void sum_up(struct parquet *p, unsigned leaf, const struct parquet_chunk *c)
{
    struct parquet_column_summary *s = &p->leaf[leaf];
    const enum column_type type = s->column->type;
    const bool is_first = s->values == s->nulls;

    s->bytes += c->bytes;
    s->values += c->values;
    s->nulls += c->nulls;
    s->has_nan |= c->nans > 0;
    if (c->values == c->nulls)
        return;
    s->has_bounds = (is_first || s->has_bounds) && has_bounds(c);
    if (!s->has_bounds)
        return;
    if (is_first || parquet_value_is_less(type, c->lower, value_of(&p->lower[leaf])))
        keep(&p->lower[leaf], c->lower);
    if (is_first || parquet_value_is_less(type, value_of(&p->upper[leaf]), c->upper))
        keep(&p->upper[leaf], c->upper);
    s->lower = bound_of(type, value_of(&p->lower[leaf]), true, true);
    s->upper = bound_of(type, value_of(&p->upper[leaf]), false, true);
}

/* --- row groups ------------------------------------------------------------------------------- */

/* The group between a list or a map and its children, or NULL. */
static const char *repeated_name(const struct column *c)
{
    return c->type == COLUMN_LIST ? "list" : c->type == COLUMN_MAP ? "key_value" : NULL;
}

static void put_path(struct thrift *t, const struct parquet_path *path)
{
    size_t names = path->n;

    for (unsigned i = 0; i < path->n; i++)
        names += repeated_name(path->at[i]->column) != NULL;
    thrift_list(t, 3, THRIFT_BINARY, names);
    for (unsigned i = 0; i < path->n; i++) {
        const struct column *c = path->at[i]->column;

        thrift_text(t, 0, c->name);
        if (repeated_name(c) != NULL)
            thrift_text(t, 0, repeated_name(c));
    }
}

static void put_statistics(struct thrift *t, enum column_type type, const struct parquet_chunk *c)
{
    thrift_struct(t, 12);
    thrift_i64(t, 3, c->nulls);
    if (has_bounds(c)) {
        const struct parquet_bound lower = bound_of(type, c->lower, true, false);
        const struct parquet_bound upper = bound_of(type, c->upper, false, false);

        thrift_binary(t, 5, upper.data, upper.bytes);
        thrift_binary(t, 6, lower.data, lower.bytes);
    }
    if (type == COLUMN_FLOAT || type == COLUMN_DOUBLE)
        thrift_i64(t, 9, c->nans);
    thrift_end(t);
}

/* With these a reader knows that the dictionary has all values, and can skip the chunk by it. */
static void put_page_count(struct thrift *t, int type, int encoding, uint32_t pages)
{
    thrift_struct(t, 0); /* PageEncodingStats */
    thrift_i32(t, 1, type);
    thrift_i32(t, 2, encoding);
    thrift_i32(t, 3, (int32_t)pages);
    thrift_end(t);
}

static void put_chunk(struct thrift *t, const struct parquet_path *path, uint64_t offset,
                      const struct parquet_chunk *c)
{
    const struct column *column = parquet_leaf(path)->column;
    const bool has_dictionary = c->dictionary_bytes > 0;

    thrift_struct(t, 0); /* ColumnChunk */
    thrift_i64(t, 2, 0);
    thrift_struct(t, 3); /* ColumnMetaData */
    thrift_i32(t, 1, types[column->type].physical);
    thrift_list(t, 2, THRIFT_I32, 2 + has_dictionary);
    thrift_i32(t, 0, PARQUET_PLAIN);
    thrift_i32(t, 0, PARQUET_RLE);
    if (has_dictionary)
        thrift_i32(t, 0, PARQUET_RLE_DICTIONARY);
    put_path(t, path);
    thrift_i32(t, 4, CODEC_ZSTD);
    thrift_i64(t, 5, c->values);
    thrift_i64(t, 6, c->plain_bytes);
    thrift_i64(t, 7, c->bytes);
    thrift_i64(t, 9, offset + c->dictionary_bytes);
    if (has_dictionary)
        thrift_i64(t, 11, offset);
    put_statistics(t, column->type, c);
    if (has_dictionary) {
        thrift_list(t, 13, THRIFT_STRUCT, 2);
        put_page_count(t, PARQUET_DICTIONARY_PAGE, PARQUET_PLAIN, 1);
        put_page_count(t, PARQUET_DATA_PAGE, PARQUET_RLE_DICTIONARY, c->data_pages);
    }
    thrift_end(t);
    thrift_end(t);
}

static int keep_page(void *arg, const void *data, size_t bytes)
{
    struct buffer *pages = arg;

    buffer_put(pages, data, bytes);
    return pages->failed ? -ENOMEM : 0;
}

/* Events of one type leave most columns without a value. Those are not filled with nulls, which
 * would take more memory than all values do. */
static int encode(struct parquet_encoder **encoder, struct column_sink sink, struct column_batch *b,
                  struct parquet_chunk *ret)
{
    int e = *encoder == NULL ? parquet_encoder_open(encoder, sink) : 0;
    struct parquet_path path = { .n = 0 };

    for (struct column_vector *v = b->vector; e == 0 && v < b->vector + b->schema.columns; v++) {
        e = v->length == 0 && !v->failed ? 0 : column_vector_end(v, b->rows);
        for (path_descend(&path, v); e == 0 && path.n > 0; path_next(&path))
            e = parquet_chunk_write(*encoder, &path, b->rows, ret++);
    }
    return e;
}

int parquet_encode(struct parquet_group **group, struct column_batch *b)
{
    struct parquet_group *g = *group = *group ?: calloc(1, sizeof *g);

    if (g == NULL || !ALLOC_GROW(g->chunk, g->chunk_room, all_leaves(&b->schema)))
        return -ENOMEM;
    g->pages.bytes = 0;
    return encode(&g->encoder, (struct column_sink){ keep_page, &g->pages }, b, g->chunk);
}

void parquet_group_close(struct parquet_group *g)
{
    if (g == NULL)
        return;
    parquet_encoder_close(g->encoder);
    free(g->pages.data);
    free(g->chunk);
    free(g);
}

/* Its pages have been written, from `begin` on. */
static int note_group(struct parquet *p, const struct column_batch *b, uint64_t begin,
                      const struct parquet_chunk *chunk)
{
    struct thrift *t = &p->groups;
    uint64_t plain_bytes = 0, offset = begin;
    struct parquet_path path = { .n = 0 };

    assert(b->schema.columns == p->schema.columns && b->rows > 0);
    if (!ALLOC_GROW(p->group_offset, p->group_room, p->summary.groups + 1))
        return -ENOMEM;
    p->summary.group_offset = p->group_offset;
    thrift_struct(t, 0); /* RowGroup */
    thrift_list(t, 1, THRIFT_STRUCT, p->summary.columns);
    for (unsigned i = 0, leaf = 0; i < b->schema.columns; i++) {
        for (path_descend(&path, &b->vector[i]); path.n > 0; path_next(&path), leaf++) {
            put_chunk(t, &path, offset, &chunk[leaf]);
            sum_up(p, leaf, &chunk[leaf]);
            plain_bytes += chunk[leaf].plain_bytes;
            offset += chunk[leaf].bytes;
        }
    }
    assert(offset == p->summary.bytes);
    thrift_i64(t, 2, plain_bytes);
    thrift_i64(t, 3, b->rows);
    thrift_i64(t, 5, begin);
    thrift_i64(t, 6, p->summary.bytes - begin);
    thrift_end(t);
    p->group_offset[p->summary.groups++] = begin;
    p->summary.rows += b->rows;
    return t->out.failed ? -ENOMEM : 0;
}

static int begin_file(struct parquet *p)
{
    return p->summary.bytes == 0 ? write_counted(p, MAGIC, strlen(MAGIC)) : 0;
}

int parquet_write(struct parquet *p, struct column_batch *b)
{
    const uint64_t begin = p->summary.bytes ?: strlen(MAGIC);
    int e;

    assert(b->schema.columns == p->schema.columns);
    if (b->rows == 0)
        return 0;
    e = begin_file(p) ?: encode(&p->encoder, (struct column_sink){ write_counted, p }, b, p->chunk);
    e = e ?: note_group(p, b, begin, p->chunk);
    column_batch_clear(b);
    return e;
}

int parquet_write_encoded(struct parquet *p, struct column_batch *b, const struct parquet_group *g)
{
    int e = begin_file(p) ?: write_counted(p, g->pages.data, g->pages.bytes);

    e = e ?: note_group(p, b, p->summary.bytes - g->pages.bytes, g->chunk);
    column_batch_clear(b);
    return e;
}

/* --- the footer ------------------------------------------------------------------------------- */

/* Of a decimal: its scale, and in the next field its precision. */
static void put_digits(struct thrift *t, unsigned field, enum column_type type, unsigned decimals)
{
    thrift_i32(t, field, type == COLUMN_WHOLE ? 0 : (int32_t)decimals);
    thrift_i32(t, field + 1, type == COLUMN_WHOLE ? COLUMN_WHOLE_PRECISION : COLUMN_PRECISION);
}

static void put_logical_type(struct thrift *t, enum column_type type, unsigned decimals)
{
    thrift_struct(t, 10);
    thrift_struct(t, (unsigned)types[type].logical);
    if (is_decimal(type)) {
        put_digits(t, 1, type, decimals);
    } else if (type == COLUMN_UNSIGNED) {
        thrift_byte(t, 1, 64); /* bitWidth */
        thrift_false(t, 2);    /* isSigned */
    } else if (type == COLUMN_TIME) {
        thrift_true(t, 1);   /* isAdjustedToUTC */
        thrift_struct(t, 2); /* unit */
        thrift_struct(t, 2); /* MICROS */
        thrift_end(t);
        thrift_end(t);
    }
    thrift_end(t);
    thrift_end(t);
}

/* A group without a type or an id. */
static void put_group(struct thrift *t, const char *name, enum repetition repetition,
                      unsigned children)
{
    thrift_struct(t, 0); /* SchemaElement */
    thrift_i32(t, 3, repetition);
    thrift_text(t, 4, name);
    thrift_i32(t, 5, (int32_t)children);
    thrift_end(t);
}

static void put_column(struct thrift *t, const struct column *c, unsigned decimals)
{
    thrift_struct(t, 0); /* SchemaElement */
    if (c->children == 0)
        thrift_i32(t, 1, types[c->type].physical);
    if (is_decimal(c->type))
        thrift_i32(
            t, 2, (int32_t)(c->type == COLUMN_WHOLE ? PARQUET_WHOLE_BYTES : column_width(c->type)));
    thrift_i32(t, 3, c->required ? REQUIRED : OPTIONAL);
    thrift_text(t, 4, c->name);
    if (c->children > 0)
        thrift_i32(t, 5, c->type == COLUMN_STRUCT ? (int32_t)c->children : 1);
    if (types[c->type].converted >= 0)
        thrift_i32(t, 6, types[c->type].converted);
    if (is_decimal(c->type))
        put_digits(t, 7, c->type, decimals);
    thrift_i32(t, 9, c->id);
    if (types[c->type].logical >= 0)
        put_logical_type(t, c->type, decimals);
    thrift_end(t);
    if (repeated_name(c) != NULL)
        put_group(t, repeated_name(c), REPEATED, c->children);
    for (unsigned k = 0; k < c->children; k++)
        put_column(t, &c->child[k], decimals);
}

static size_t elements_of(const struct column *c)
{
    size_t elements = repeated_name(c) != NULL ? 2 : 1;

    for (unsigned k = 0; k < c->children; k++)
        elements += elements_of(&c->child[k]);
    return elements;
}

static void put_footer(struct thrift *t, const struct parquet *p)
{
    const struct column_schema *s = &p->schema;
    size_t elements = 1;

    for (unsigned i = 0; i < s->columns; i++)
        elements += elements_of(s->column[i]);
    thrift_struct(t, 0); /* FileMetaData */
    thrift_i32(t, 1, 1);
    thrift_list(t, 2, THRIFT_STRUCT, elements);
    put_group(t, "schema", REQUIRED, s->columns);
    for (unsigned i = 0; i < s->columns; i++)
        put_column(t, s->column[i], s->decimals);
    thrift_i64(t, 3, p->summary.rows);
    thrift_list(t, 4, THRIFT_STRUCT, p->summary.groups);
    buffer_put(&t->out, p->groups.out.data, p->groups.out.bytes);
    if (p->notes.n > 0)
        thrift_list(t, 5, THRIFT_STRUCT, p->notes.n);
    for (unsigned i = 0; i < p->notes.n; i++) {
        thrift_struct(t, 0); /* KeyValue */
        thrift_text(t, 1, p->notes.at[i].key);
        thrift_text(t, 2, p->notes.at[i].value);
        thrift_end(t);
    }
    thrift_text(t, 6, "sluice");
    /* Without the order of each column, readers do not trust its bounds. */
    thrift_list(t, 7, THRIFT_STRUCT, p->summary.columns);
    for (unsigned i = 0; i < p->summary.columns; i++) {
        thrift_struct(t, 0);
        thrift_struct(t, 1); /* TYPE_ORDER */
        thrift_end(t);
        thrift_end(t);
    }
    thrift_end(t);
}

void parquet_set_notes(struct parquet *p, const struct column_notes *notes) { p->notes = *notes; }

int parquet_finish(struct parquet *p)
{
    struct thrift t = { 0 };
    uint32_t bytes;
    int e = begin_file(p);

    put_footer(&t, p);
    bytes = (uint32_t)t.out.bytes;
    buffer_put(&t.out, &bytes, sizeof bytes);
    buffer_put(&t.out, MAGIC, strlen(MAGIC));
    if (e == 0)
        e = t.out.failed ? -ENOMEM : write_counted(p, t.out.data, t.out.bytes);
    free(t.out.data);
    return e;
}
