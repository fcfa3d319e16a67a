/*
 * column_batch.c - the memory of a batch's vectors, and their nulls.
 */
#include "table/columns/column_batch.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <sys/param.h>

#include "base/job/spare.h"

#define ROOM_MIN 32u

static bool resize(void *array_at, size_t used, size_t bytes)
{
    void *array;

    memcpy(&array, array_at, sizeof array);
    array = spare_grow(array, array != NULL ? used : 0, bytes);
    if (array != NULL)
        memcpy(array_at, &array, sizeof array);
    return array != NULL;
}

static bool grow(struct column_vector *v, uint32_t row)
{
    const size_t width = column_width(v->column->type);
    size_t room = MAX(v->room, ROOM_MIN);

    while (room <= row)
        room *= 2;
    if (room > INT32_MAX || !resize(&v->valid, v->room / 8, room / 8) ||
        !resize(&v->values, (v->room + 1) * width, (room + 1) * width))
        return false;
    memset(v->valid + v->room / 8, 0xff, (room - v->room) / 8);
    if (v->room == 0)
        *(uint32_t *)v->values = 0;
    v->room = (uint32_t)room;
    return true;
}

bool column_grow_text(struct column_vector *v, size_t bytes)
{
    const size_t room = MAX(2 * bytes, ROOM_MIN);

    if (bytes > INT32_MAX || !resize(&v->text, v->text_room, room + COLUMN_SLACK_BYTES)) {
        v->failed = true;
        return false;
    }
    v->text_room = room;
    return true;
}

static void clear_bits(uint8_t *bits, uint32_t from, uint32_t to)
{
    for (; from < to && from % 8 != 0; from++)
        bits[from / 8] &= (uint8_t) ~(1u << from % 8);
    for (; to > from && to % 8 != 0; to--)
        bits[(to - 1) / 8] &= (uint8_t) ~(1u << (to - 1) % 8);
    if (from < to)
        memset(bits + from / 8, 0, (to - from) / 8);
}

/* Makes the rows before `row` null that have no value yet, and makes room for that one. */
bool column_pad(struct column_vector *v, uint32_t row)
{
    const uint32_t from = v->length;
    const size_t width = column_width(v->column->type);

    assert(row >= from);
    if (row >= v->room && !grow(v, row)) {
        v->failed = true;
        return false;
    }
    clear_bits(v->valid, from, row);
    if (column_has_offsets(v->column->type)) {
        uint32_t *offset = v->values;
        const uint32_t last = offset[from];

        if (last == 0)
            memset(offset + from + 1, 0, (row - from) * width);
        for (size_t i = from + 1; last != 0 && i <= row; i++)
            offset[i] = last;
    } else {
        memset((uint8_t *)v->values + from * width, 0, (row - from) * width);
    }
    v->nulls += row - from;
    v->length = row;
    return true;
}

bool column_make_room(struct column_vector *v, uint32_t row, uint32_t n)
{
    v->failed |= row + n > v->room && !grow(v, row + n - 1);
    return !v->failed && (v->length == row || column_pad(v, row));
}

unsigned column_vectors(const struct column *c)
{
    unsigned n = 1;

    for (unsigned k = 0; k < c->children; k++)
        n += column_vectors(&c->child[k]);
    return n;
}

static bool vector_init(struct column_vector *v, const struct column *c, bool packs)
{
    bool ok = c->children == 0 || (v->child = calloc(c->children, sizeof *v->child)) != NULL;

    v->column = c;
    v->is_packed = packs && c->type == COLUMN_STRUCT && !c->required;
    for (unsigned k = 0; ok && k < c->children; k++)
        ok = vector_init(&v->child[k], &c->child[k], packs);
    return ok;
}

int column_batch_init(struct column_batch *b, const struct column_schema *schema)
{
    *b = (struct column_batch){ .schema = *schema };
    for (unsigned i = 0; i < schema->columns; i++)
        if (!vector_init(&b->vector[i], schema->column[i], !schema->nanoseconds))
            return -ENOMEM;
    return 0;
}

static void vector_fini(struct column_vector *v)
{
    for (unsigned k = 0; v->child != NULL && k < v->column->children; k++)
        vector_fini(&v->child[k]);
    free(v->child);
    free(v->valid);
    spare_free(v->values);
    spare_free(v->text);
}

void column_batch_fini(struct column_batch *b)
{
    for (unsigned i = 0; i < b->schema.columns; i++)
        vector_fini(&b->vector[i]);
}

/* The rows that the children have, once the vector has so many. */
static uint32_t child_rows(const struct column_vector *v, uint32_t rows)
{
    if (v->column->type == COLUMN_STRUCT && !v->is_packed)
        return rows;
    return v->length > 0 ? column_child_row(v, v->length) : 0;
}

int column_vector_end(struct column_vector *v, uint32_t rows)
{
    const enum column_type type = v->column->type;
    const bool has_memory = v->room > 0 || (type == COLUMN_STRUCT && v->column->required);
    bool ok = !v->failed && ((v->length == rows && has_memory) || column_pad(v, rows));

    if (ok && v->text == NULL && (type == COLUMN_TEXT || type == COLUMN_BINARY))
        ok = column_grow_text(v, 0);
    for (unsigned k = 0; ok && k < v->column->children; k++)
        ok = column_vector_end(&v->child[k], child_rows(v, rows)) == 0;
    return ok ? 0 : -ENOMEM;
}

int column_batch_end(struct column_batch *b)
{
    for (unsigned i = 0; i < b->schema.columns; i++)
        if (column_vector_end(&b->vector[i], b->rows) < 0)
            return -ENOMEM;
    return 0;
}

/* Each of a schema's many fields may fill most of one batch, so they cannot all keep that room. */
static bool has_spare_room(const struct column_vector *v)
{
    const size_t text_bytes = v->text != NULL ? ((const uint32_t *)v->values)[v->length] : 0;

    return v->column->field != NULL &&
           (v->room > 4 * (v->length + ROOM_MIN) || v->text_room > 4 * (text_bytes + ROOM_MIN));
}

static void vector_clear(struct column_vector *v)
{
    if (has_spare_room(v)) {
        free(v->valid);
        free(v->values);
        free(v->text);
        v->values = v->valid = v->text = NULL;
        v->text_room = v->room = v->nulls = 0;
    }
    if (v->nulls > 0)
        memset(v->valid, 0xff, (v->length + 7) / 8);
    v->length = v->nulls = 0;
    for (unsigned k = 0; k < v->column->children; k++)
        vector_clear(&v->child[k]);
}

void column_batch_clear(struct column_batch *b)
{
    for (unsigned i = 0; i < b->schema.columns; i++)
        vector_clear(&b->vector[i]);
    b->rows = 0;
}

static size_t vector_bytes(const struct column_vector *v, uint32_t rows)
{
    const bool has_values = v->column->type != COLUMN_STRUCT || !v->column->required;
    size_t bytes = has_values ? (size_t)rows * column_width(v->column->type) : 0;

    if (v->text != NULL)
        bytes += ((const uint32_t *)v->values)[v->length];
    for (unsigned k = 0; k < v->column->children; k++)
        bytes += vector_bytes(&v->child[k], child_rows(v, rows));
    return bytes;
}

size_t column_batch_bytes(const struct column_batch *b)
{
    size_t bytes = 0;

    for (unsigned i = 0; i < b->schema.columns; i++)
        bytes += vector_bytes(&b->vector[i], b->rows);
    return bytes;
}
