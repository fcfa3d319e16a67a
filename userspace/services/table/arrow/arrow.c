/*
 * arrow.c - the messages of an Arrow stream: the schema, record batches, and the end.
 *
 *   message:  0xffffffff | bytes of the metadata | metadata | body: the buffers of the vectors
 *   end:      0xffffffff | 0
 *
 * The tables and their numbers are those of Message.fbs and Schema.fbs in Arrow's specification.
 */
#include "table/arrow/arrow.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <sys/param.h>

#include "table/arrow/flatbuffer.h"

#define ALIGN      16u /* of a decimal */
#define VERSION_V5 4u
#define NANOSECOND 3u

enum { PRECISION_SINGLE = 1, PRECISION_DOUBLE };
enum { HEADER_SCHEMA = 1, HEADER_RECORD_BATCH = 3 };
enum {
    TYPE_INT = 2,
    TYPE_FLOATING_POINT,
    TYPE_BINARY,
    TYPE_UTF8,
    TYPE_BOOL,
    TYPE_DECIMAL,
    TYPE_TIMESTAMP = 10,
    TYPE_LIST = 12,
    TYPE_STRUCT,
    TYPE_MAP = 17
};

#define TABLE(b, from, ...)                                                                        \
    flatbuffer_table(b, from, (const uint64_t[]){ __VA_ARGS__ },                                   \
                     sizeof((const uint64_t[]){ __VA_ARGS__ }) / sizeof(uint64_t))

static int write_32(struct column_sink sink, uint32_t value)
{
    return sink.write(sink.arg, &value, sizeof value);
}

static int begin_next_message(struct column_sink sink) { return write_32(sink, UINT32_MAX); }

static const struct column_notes no_notes;

static void put_notes(struct buffer *b, size_t from, const struct column_notes *notes)
{
    const size_t first = flatbuffer_vector(b, from, NULL, notes->n, 4);

    for (unsigned i = 0; i < notes->n; i++) {
        const size_t pair = TABLE(b, first + 4 * i, 0, 0);

        flatbuffer_string(b, flatbuffer_field(pair, 0), notes->at[i].key);
        flatbuffer_string(b, flatbuffer_field(pair, 1), notes->at[i].value);
    }
}

/* Returns the place of the reference to its header. */
static size_t put_message(struct buffer *b, unsigned header, uint64_t body_bytes,
                          const struct column_notes *notes)
{
    const uint64_t field[] = { VERSION_V5, header, 0, body_bytes, 0 };
    size_t message;

    flatbuffer_begin(b);
    message = flatbuffer_table(b, FLATBUFFER_ROOT, field, notes->n > 0 ? 5 : 4);
    if (notes->n > 0)
        put_notes(b, flatbuffer_field(message, 4), notes);
    return flatbuffer_field(message, 2);
}

static int write_metadata(struct column_sink sink, struct buffer *b)
{
    flatbuffer_pad(b, ALIGN, ALIGN - 8);
    if (b->failed)
        return -ENOMEM;
    return write_32(sink, (uint32_t)b->bytes) ?: sink.write(sink.arg, b->data, b->bytes);
}

/* --- the schema ------------------------------------------------------------------------------- */

/* Returns the place of the reference to its type, and that of its first child's. */
static size_t put_field(struct buffer *b, size_t from, const char *name, bool required,
                        unsigned type, unsigned children, size_t *ret_child)
{
    const size_t field = TABLE(b, from, 0, !required, type, 0, FLATBUFFER_ABSENT, 0);

    flatbuffer_string(b, flatbuffer_field(field, 0), name);
    *ret_child = flatbuffer_vector(b, flatbuffer_field(field, 5), NULL, children, 4);
    return flatbuffer_field(field, 3);
}

static void put_column(struct buffer *b, size_t from, const struct column *c, unsigned decimals)
{
    static const uint8_t types[] = {
        [COLUMN_BOOL] = TYPE_BOOL,
        [COLUMN_INT] = TYPE_INT,
        [COLUMN_LONG] = TYPE_INT,
        [COLUMN_TIME] = TYPE_TIMESTAMP,
        [COLUMN_DECIMAL] = TYPE_DECIMAL,
        [COLUMN_TEXT] = TYPE_UTF8,
        [COLUMN_BINARY] = TYPE_BINARY,
        [COLUMN_LIST] = TYPE_LIST,
        [COLUMN_MAP] = TYPE_MAP,
        [COLUMN_STRUCT] = TYPE_STRUCT,
        [COLUMN_UNSIGNED] = TYPE_INT,
        [COLUMN_FLOAT] = TYPE_FLOATING_POINT,
        [COLUMN_DOUBLE] = TYPE_FLOATING_POINT,
    };
    const unsigned bits = 8 * column_width(c->type);
    size_t child;
    size_t type = put_field(b, from, c->name, c->required, types[c->type],
                            c->type == COLUMN_MAP ? 1 : c->children, &child);

    assert(c->type != COLUMN_WHOLE);
    if (types[c->type] == TYPE_INT)
        TABLE(b, type, bits, c->type != COLUMN_UNSIGNED);
    else if (types[c->type] == TYPE_FLOATING_POINT)
        TABLE(b, type, c->type == COLUMN_FLOAT ? PRECISION_SINGLE : PRECISION_DOUBLE);
    else if (c->type == COLUMN_DECIMAL)
        TABLE(b, type, COLUMN_PRECISION, decimals, bits);
    else if (c->type == COLUMN_TIME)
        flatbuffer_string(b, flatbuffer_field(TABLE(b, type, NANOSECOND, 0), 1), "UTC");
    else
        flatbuffer_table(b, type, NULL, 0);
    if (c->type == COLUMN_MAP) {
        type = put_field(b, child, "entries", true, TYPE_STRUCT, c->children, &child);
        flatbuffer_table(b, type, NULL, 0);
    }
    for (unsigned k = 0; k < c->children; k++)
        put_column(b, child + 4 * k, &c->child[k], decimals);
}

int arrow_begin(struct column_sink sink, const struct column_schema *schema)
{
    struct buffer b = { 0 };
    const size_t header = put_message(&b, HEADER_SCHEMA, 0, &no_notes);
    const size_t table = TABLE(&b, header, 0, 0);
    const size_t first =
        flatbuffer_vector(&b, flatbuffer_field(table, 1), NULL, schema->columns, 4);
    int e;

    assert(schema->nanoseconds);
    for (unsigned i = 0; i < schema->columns; i++)
        put_column(&b, first + 4 * i, schema->column[i], schema->decimals);
    e = begin_next_message(sink) ?: write_metadata(sink, &b) ?: begin_next_message(sink);
    free(b.data);
    return e;
}

/* --- record batches --------------------------------------------------------------------------- */

struct node {
    uint64_t length, nulls;
};

struct place {
    uint64_t offset, bytes;
};

struct layout {
    struct node *node;
    struct place *buffer;
    const void **data; /* of each buffer */
    size_t nodes, buffers;
    uint64_t body_bytes;
};

/* A vector has a node, and a map has two. A node has up to three buffers. */
static bool layout_init(struct layout *l, const struct column_schema *schema)
{
    size_t nodes = 1;

    for (unsigned i = 0; i < schema->columns; i++)
        nodes += 2 * column_vectors(schema->column[i]);
    *l = (struct layout){ .node = calloc(nodes, sizeof *l->node),
                          .buffer = calloc(3 * nodes, sizeof *l->buffer),
                          .data = calloc(3 * nodes, sizeof *l->data) };
    return l->node != NULL && l->buffer != NULL && l->data != NULL;
}

static void add_buffer(struct layout *l, const void *data, size_t bytes)
{
    l->data[l->buffers] = data;
    l->buffer[l->buffers++] = (struct place){ l->body_bytes, bytes };
    l->body_bytes += roundup(bytes, ALIGN);
}

static void add_node(struct layout *l, uint32_t length, uint32_t nulls, const uint8_t *valid)
{
    l->node[l->nodes++] = (struct node){ length, nulls };
    add_buffer(l, valid, nulls > 0 ? (length + 7) / 8 : 0);
}

/* In place, since the vector is cleared next. */
static size_t pack_booleans(uint8_t *value, size_t n)
{
    for (size_t i = 0; i < n; i += 8) {
        uint8_t bits = 0;

        for (size_t k = i; k < MIN(n, i + 8); k++)
            bits |= (uint8_t)(value[k] << k % 8);
        value[i / 8] = bits;
    }
    return (n + 7) / 8;
}

static void add_vector(struct layout *l, const struct column_vector *v)
{
    const enum column_type type = v->column->type;
    const size_t entries = v->length + column_has_offsets(type);
    static const uint32_t no_offsets[1]; /* an empty vector may have no memory */
    const void *values = v->length > 0 ? v->values : no_offsets;

    add_node(l, v->length, v->nulls, v->valid);
    if (type != COLUMN_STRUCT)
        add_buffer(l, values,
                   type == COLUMN_BOOL ? pack_booleans(v->values, entries)
                                       : entries * column_width(type));
    if (type == COLUMN_TEXT || type == COLUMN_BINARY)
        add_buffer(l, v->text, ((const uint32_t *)values)[v->length]);
    if (type == COLUMN_MAP)
        add_node(l, v->child->length, 0, NULL); /* the entries */
    for (unsigned k = 0; k < v->column->children; k++)
        add_vector(l, &v->child[k]);
}

static int write_body(struct column_sink sink, const struct layout *l)
{
    static const uint8_t zeros[ALIGN];
    int e = 0;

    for (size_t i = 0; e == 0 && i < l->buffers; i++) {
        const size_t bytes = l->buffer[i].bytes;

        if (bytes > 0)
            e = sink.write(sink.arg, l->data[i], bytes);
        if (e == 0 && bytes % ALIGN != 0)
            e = sink.write(sink.arg, zeros, ALIGN - bytes % ALIGN);
    }
    return e;
}

static int write_batch(struct column_sink sink, const struct column_batch *b, struct layout *l,
                       const struct column_notes *notes)
{
    struct buffer m = { 0 };
    size_t header, table;
    int e;

    for (unsigned i = 0; i < b->schema.columns; i++)
        add_vector(l, &b->vector[i]);
    header = put_message(&m, HEADER_RECORD_BATCH, l->body_bytes, notes);
    table = TABLE(&m, header, b->rows, 0, 0);
    flatbuffer_vector(&m, flatbuffer_field(table, 1), l->node, l->nodes, sizeof *l->node);
    flatbuffer_vector(&m, flatbuffer_field(table, 2), l->buffer, l->buffers, sizeof *l->buffer);
    e = write_metadata(sink, &m) ?: write_body(sink, l) ?: begin_next_message(sink);
    free(m.data);
    return e;
}

int arrow_write_noted(struct column_sink sink, struct column_batch *b,
                      const struct column_notes *notes)
{
    struct layout l;
    int e;

    if (b->rows == 0 && notes->n == 0)
        return 0;
    e = layout_init(&l, &b->schema) ? column_batch_end(b) : -ENOMEM;
    e = e ?: write_batch(sink, b, &l, notes);
    free(l.node);
    free(l.buffer);
    free(l.data);
    column_batch_clear(b);
    return e;
}

int arrow_write(struct column_sink sink, struct column_batch *b)
{
    return arrow_write_noted(sink, b, &no_notes);
}

int arrow_finish(struct column_sink sink) { return write_32(sink, 0); }
