/*
 * parquet_chunk.c - makes a vector into a dictionary page, if that pays, and data pages of version
 * 1. A page has whole rows: repetition levels, definition levels, and the values that are not null.
 *
 * A leaf has a pair of levels for each value, and for each null or empty list on the way to it. The
 * definition level counts the optional columns on that way that are not null, and the lists and
 * maps that have an entry. The repetition level is the depth of the list that gets a further entry,
 * or 0 at the beginning of a row.
 */
#include "table/parquet/parquet_chunk.h"

#include <assert.h>
#include <errno.h>
#include <math.h>
#include <stdlib.h>
#include <sys/param.h>
#include <zlib.h>
#include <zstd.h>

#include "base/alloc.h"
#include "table/parquet/thrift.h"

#define PAGE_ROWS  (64u << 10)
#define PAGE_BYTES (1u << 20) /* unless one row has more */
/* Neighbouring times and prices share only five or six of their bytes. With matches that short,
 * level 1 packs as well as level 3, in little more than half the time. */
#define ZSTD_LEVEL     1
#define ZSTD_MATCH_MIN 5
/* Times, counters and ids are most like the value before them. A table of only 2^6 earlier places
 * makes zstd keep to that one, which is quicker and takes fewer bytes than a match further back. */
#define ZSTD_NEAR_HASH_LOG  6
#define NEAR_TEXT_BYTES_MAX 24u /* on average */

struct parquet_encoder {
    struct column_sink sink;
    ZSTD_CCtx *zstd;
    struct buffer page, packed;
    struct thrift header;
    uint32_t *at;    /* the places of the chunk's values that are not null */
    size_t at_same;  /* so many of those are equal to their own number */
    uint16_t *index; /* of each of them in the dictionary */
    uint16_t *repetition, *definition;
    size_t at_room, index_room, repetition_room, definition_room;
    struct parquet_dictionary dictionary;
};

int parquet_encoder_open(struct parquet_encoder **ret, struct column_sink sink)
{
    struct parquet_encoder *e = calloc(1, sizeof *e);

    if (e == NULL || (e->zstd = ZSTD_createCCtx()) == NULL) {
        free(e);
        return -ENOMEM;
    }
    (void)ZSTD_CCtx_setParameter(e->zstd, ZSTD_c_compressionLevel, ZSTD_LEVEL);
    (void)ZSTD_CCtx_setParameter(e->zstd, ZSTD_c_minMatch, ZSTD_MATCH_MIN);
    e->sink = sink;
    *ret = e;
    return 0;
}

void parquet_encoder_close(struct parquet_encoder *e)
{
    if (e == NULL)
        return;
    ZSTD_freeCCtx(e->zstd);
    free(e->page.data);
    free(e->packed.data);
    free(e->header.out.data);
    free(e->at);
    free(e->index);
    free(e->repetition);
    free(e->definition);
    free(e);
}

/* --- bounds ----------------------------------------------------------------------------------- */

#define IS_LESS(type) (*(const type *)a.data < *(const type *)b.data)

/* Most texts differ in their first eight bytes, which need no call. */
static inline bool text_is_less(struct parquet_value a, struct parquet_value b)
{
    uint64_t x, y;
    int order;

    if (a.bytes >= sizeof x && b.bytes >= sizeof y) {
        memcpy(&x, a.data, sizeof x);
        memcpy(&y, b.data, sizeof y);
        if (x != y)
            return __builtin_bswap64(x) < __builtin_bswap64(y);
    }
    order = memcmp(a.data, b.data, MIN(a.bytes, b.bytes));
    return order < 0 || (order == 0 && a.bytes < b.bytes);
}

__attribute__((always_inline)) static inline bool
is_less(enum column_type type, struct parquet_value a, struct parquet_value b)
{
    switch (type) {
    case COLUMN_BOOL:
        return IS_LESS(uint8_t);
    case COLUMN_INT:
        return IS_LESS(int32_t);
    case COLUMN_LONG:
    case COLUMN_TIME:
        return IS_LESS(int64_t);
    case COLUMN_UNSIGNED:
    case COLUMN_WHOLE:
        return IS_LESS(uint64_t);
    case COLUMN_FLOAT:
        return IS_LESS(float);
    case COLUMN_DOUBLE:
        return IS_LESS(double);
    case COLUMN_DECIMAL:
        return IS_LESS(__int128);
    default:
        return text_is_less(a, b);
    }
}

bool parquet_value_is_less(enum column_type type, struct parquet_value a, struct parquet_value b)
{
    return is_less(type, a, b);
}

__attribute__((always_inline)) static inline void find_bounds_of(struct parquet_chunk *c,
                                                                 const struct column_vector *v,
                                                                 enum column_type type,
                                                                 const uint32_t *at, size_t n)
{
    const unsigned width = parquet_width(type);
    struct parquet_value lower = parquet_value_at(v, width, at[0]), upper = lower;

    for (size_t i = 0; i < n; i++) {
        const struct parquet_value value = parquet_value_at(v, width, at[i]);

        if (is_less(type, upper, value))
            upper = value;
        else if (is_less(type, value, lower))
            lower = value;
        else if (type == COLUMN_FLOAT || type == COLUMN_DOUBLE)
            c->nans += isnan(parquet_real(value)) != 0;
    }
    c->lower = lower;
    c->upper = upper;
}

/* The loop is compiled apart for the usual types. */
static void find_bounds(struct parquet_chunk *c, const struct column_vector *v, const uint32_t *at,
                        size_t n)
{
    const enum column_type type = v->column->type;

    if (n == 0)
        return;
    if (type == COLUMN_LONG || type == COLUMN_TIME)
        find_bounds_of(c, v, COLUMN_LONG, at, n);
    else if (type == COLUMN_DECIMAL)
        find_bounds_of(c, v, COLUMN_DECIMAL, at, n);
    else if (type == COLUMN_DOUBLE)
        find_bounds_of(c, v, COLUMN_DOUBLE, at, n);
    else if (column_has_offsets(type))
        find_bounds_of(c, v, COLUMN_TEXT, at, n);
    else
        find_bounds_of(c, v, type, at, n);
}

/* --- pages ------------------------------------------------------------------------------------ */

static void put_header(struct parquet_encoder *e, int type, size_t values, int encoding)
{
    struct thrift *t = &e->header;

    t->out.bytes = 0;
    thrift_struct(t, 0); /* PageHeader */
    thrift_i32(t, 1, type);
    thrift_i32(t, 2, (int32_t)e->page.bytes);
    thrift_i32(t, 3, (int32_t)e->packed.bytes);
    thrift_i32(t, 4, (int32_t)crc32_z(0, e->packed.data, e->packed.bytes));
    thrift_struct(t, type == PARQUET_DATA_PAGE ? 5 : 7);
    thrift_i32(t, 1, (int32_t)values);
    thrift_i32(t, 2, encoding);
    if (type == PARQUET_DATA_PAGE) {
        thrift_i32(t, 3, PARQUET_RLE); /* the encodings of the levels */
        thrift_i32(t, 4, PARQUET_RLE);
    }
    thrift_end(t);
    thrift_end(t);
}

/* Compresses and writes e->page, and empties it. */
static int write_page(struct parquet_encoder *e, struct parquet_chunk *c, int type, size_t values,
                      int encoding)
{
    const size_t bound = ZSTD_compressBound(e->page.bytes);
    int rc;

    e->packed.bytes = 0;
    if (e->page.failed || buffer_room(&e->packed, bound) == NULL)
        return -ENOMEM;
    e->packed.bytes = ZSTD_compress2(e->zstd, e->packed.data, bound, e->page.data, e->page.bytes);
    if (ZSTD_isError(e->packed.bytes))
        return -ENOMEM;
    put_header(e, type, values, encoding);
    if (e->header.out.failed)
        return -ENOMEM;
    c->bytes += e->header.out.bytes + e->packed.bytes;
    c->plain_bytes += e->header.out.bytes + e->page.bytes;
    e->page.bytes = 0;
    rc = e->sink.write(e->sink.arg, e->header.out.data, e->header.out.bytes);
    return rc < 0 ? rc : e->sink.write(e->sink.arg, e->packed.data, e->packed.bytes);
}

/* Levels have their length in front. `level` is NULL if all n are `same`. There are none if the
 * highest that they can be is 0. */
static void put_levels(struct buffer *page, const uint16_t *level, size_t n, unsigned highest,
                       unsigned same)
{
    const size_t from = page->bytes;
    uint32_t bytes = 0;

    if (highest == 0)
        return;
    buffer_put(page, &bytes, sizeof bytes);
    if (level != NULL)
        parquet_put_hybrid(page, level, n, 32 - (unsigned)__builtin_clz(highest));
    else
        parquet_put_run(page, (uint8_t)same, n);
    bytes = (uint32_t)(page->bytes - from - sizeof bytes);
    if (!page->failed)
        memcpy(page->data + from, &bytes, sizeof bytes);
}

static bool is_repeated(const struct column_vector *v) { return v->column->type >= COLUMN_LIST; }

struct levels {
    unsigned repetition, definition;
};

/* The highest levels of the first n vectors. */
static struct levels levels_of(const struct parquet_path *path, unsigned n)
{
    struct levels l = { 0, 0 };

    for (unsigned i = 0; i < n; i++) {
        l.repetition += is_repeated(path->at[i]);
        l.definition += is_repeated(path->at[i]) + !path->at[i]->column->required;
    }
    return l;
}

/* The pairs with this definition level are v's rows from `row` on. Raises those with a value. */
static void define_values(uint16_t *definition, size_t n, unsigned level,
                          const struct column_vector *v, uint32_t row)
{
    if (v->nulls == 0)
        for (size_t i = 0; i < n; i++)
            definition[i] += definition[i] == level;
    else
        for (size_t i = 0; i < n; i++)
            if (definition[i] == level)
                definition[i] += column_is_valid(v, row++);
}

/* Gives each entry of the lists in the rows from..to a pair, in place and so from the end. `in` has
 * the levels of an entry. Returns the new number of pairs. */
static size_t repeat_entries(struct parquet_encoder *e, size_t n, struct levels in,
                             const struct column_vector *list, uint32_t from, uint32_t to)
{
    uint16_t *const repetition = e->repetition, *const definition = e->definition;
    const uint32_t *offset = list->values;
    size_t all = n;

    for (uint32_t row = from; row < to; row++)
        all += MAX(offset[row + 1] - offset[row], 1) - 1;
    for (size_t at = all; n-- > 0;) {
        const uint16_t first = repetition[n], defined = definition[n];
        const bool is_row = defined + 2u >= in.definition; /* of the list, which may be null */
        const uint32_t entries = is_row ? offset[to] - offset[to - 1] : 0;

        to -= is_row;
        for (uint32_t k = 1; k < entries; k++) {
            repetition[--at] = (uint16_t)in.repetition;
            definition[at] = (uint16_t)in.definition;
        }
        repetition[--at] = first;
        definition[at] = defined + (entries > 0);
    }
    return all;
}

/* Where a row of the batch begins in the vector at this depth. */
static uint32_t place_of(const struct parquet_path *path, unsigned depth, uint32_t row)
{
    for (unsigned i = 0; i < depth; i++)
        row = column_child_row(path->at[i], row);
    return row;
}

/* Finds the levels of the rows from..to, one vector of the path after the other. Returns how many
 * pairs they are, or 0 without memory. */
static size_t find_levels(struct parquet_encoder *e, const struct parquet_path *path, uint32_t from,
                          uint32_t to)
{
    size_t n = to - from, room = n;

    for (unsigned i = 1; i < path->n; i++)
        room += is_repeated(path->at[i - 1]) ? place_of(path, i, to) - place_of(path, i, from) : 0;
    if (!ALLOC_GROW(e->repetition, e->repetition_room, room) ||
        !ALLOC_GROW(e->definition, e->definition_room, room))
        return 0;
    if (path->n > 1)
        memset(e->repetition, 0, n * sizeof *e->repetition);
    memset(e->definition, 0, n * sizeof *e->definition);
    for (unsigned i = 0; i < path->n; i++) {
        const struct column_vector *v = path->at[i];
        const uint32_t first = place_of(path, i, from);

        assert(!is_repeated(v) || !v->column->required);
        if (!v->column->required)
            define_values(e->definition, n, levels_of(path, i).definition, v, first);
        if (is_repeated(v))
            n = repeat_entries(e, n, levels_of(path, i + 1), v, first, place_of(path, i, to));
    }
    return n;
}

/* Puts the levels of the rows from..to, which have so many values. Returns as find_levels(). */
static size_t put_row_levels(struct parquet_encoder *e, const struct parquet_path *path,
                             uint32_t from, uint32_t to, size_t values)
{
    const struct levels highest = levels_of(path, path->n);
    const bool are_full = highest.repetition == 0 && values == to - from;
    const bool are_same = are_full || path->at[0]->length == 0 || (path->n == 1 && values == 0);
    const size_t n = are_same ? to - from : find_levels(e, path, from, to);

    if (n > 0) {
        put_levels(&e->page, are_same ? NULL : e->repetition, n, highest.repetition, 0);
        put_levels(&e->page, are_same ? NULL : e->definition, n, highest.definition,
                   are_full ? highest.definition : 0);
    }
    return n;
}

static uint32_t page_end(const struct parquet_path *path, uint32_t from, uint32_t rows)
{
    const enum column_type type = parquet_leaf(path)->column->type;
    const uint32_t *offset = parquet_leaf(path)->values, first = place_of(path, path->n - 1, from);

    for (uint32_t n = MIN(rows - from, PAGE_ROWS);; n /= 2) {
        const uint32_t end = place_of(path, path->n - 1, from + n);
        const size_t bytes = (size_t)(end - first) * column_width(type) +
                             (column_has_offsets(type) ? offset[end] - offset[first] : 0);

        if (bytes <= PAGE_BYTES || n == 1)
            return from + n;
    }
}

/* An index has whole bytes if it needs more than a few bits: zstd then finds what repeats. */
static void put_indexes(struct parquet_encoder *e, size_t first, size_t n)
{
    const uint32_t entries = e->dictionary.entries;
    const uint8_t bits = entries <= 2     ? 1
                         : entries <= 4   ? 2
                         : entries <= 16  ? 4
                         : entries <= 256 ? 8
                                          : 16;

    buffer_put(&e->page, &bits, 1);
    parquet_put_hybrid(&e->page, e->index + first, n, bits);
}

static int write_data_pages(struct parquet_encoder *e, const struct parquet_path *path,
                            size_t values, struct parquet_chunk *c)
{
    const struct column_vector *v = parquet_leaf(path);
    const uint32_t rows = path->at[0]->length;
    int rc = 0;

    for (size_t from = 0, to, first = 0, end = 0; rc == 0 && from < rows; from = to, first = end) {
        size_t levels;
        uint32_t place;

        to = page_end(path, (uint32_t)from, rows);
        place = place_of(path, path->n - 1, (uint32_t)to);
        end = to == rows ? values : v->nulls == 0 ? place : end;
        while (end < values && e->at[end] < place)
            end++;
        levels = put_row_levels(e, path, (uint32_t)from, (uint32_t)to, end - first);
        if (levels == 0)
            return -ENOMEM;
        if (c->dictionary_bytes > 0)
            put_indexes(e, first, end - first);
        else
            parquet_put_plain(&e->page, v, e->at + first, end - first);
        rc = write_page(e, c, PARQUET_DATA_PAGE, levels,
                        c->dictionary_bytes > 0 ? PARQUET_RLE_DICTIONARY : PARQUET_PLAIN);
        c->values += levels;
        c->data_pages++;
    }
    c->nulls = c->values - values;
    return rc;
}

/* Fills e->at. */
static void find_values(struct parquet_encoder *e, const struct column_vector *v, size_t values)
{
    uint32_t *const place = e->at;

    if (v->nulls == 0) {
        for (size_t at = e->at_same; at < values; at++)
            place[at] = (uint32_t)at;
        e->at_same = MAX(e->at_same, values);
        return;
    }
    e->at_same = 0;
    for (uint32_t at = 0, n = 0; n < values; at++) {
        place[n] = at;
        n += column_is_valid(v, at);
    }
}

static bool has_near_matches(const struct parquet_path *path)
{
    const struct column_vector *v = parquet_leaf(path);
    const enum column_type type = v->column->type;

    if (type == COLUMN_TEXT && levels_of(path, path->n).repetition == 0)
        return ((const uint32_t *)v->values)[v->length] <=
               (size_t)(v->length - v->nulls) * NEAR_TEXT_BYTES_MAX;
    return type == COLUMN_LONG || type == COLUMN_TIME;
}

static int write_nulls(struct parquet_encoder *e, const struct parquet_path *path, uint32_t rows,
                       struct parquet_chunk *ret)
{
    *ret = (struct parquet_chunk){ .values = rows, .nulls = rows, .data_pages = 1 };
    (void)put_row_levels(e, path, 0, rows, 0);
    return write_page(e, ret, PARQUET_DATA_PAGE, rows, PARQUET_PLAIN);
}

int parquet_chunk_write(struct parquet_encoder *e, const struct parquet_path *path, uint32_t rows,
                        struct parquet_chunk *ret)
{
    const struct column_vector *v = parquet_leaf(path);
    const struct parquet_dictionary *d = &e->dictionary;
    const size_t values = v->length - v->nulls;
    int rc;

    if (path->at[0]->length == 0)
        return write_nulls(e, path, rows, ret);
    assert(path->at[0]->length == rows);
    *ret = (struct parquet_chunk){ 0 };
    if (!ALLOC_GROW(e->at, e->at_room, values + 1) ||
        !ALLOC_GROW(e->index, e->index_room, values + 1))
        return -ENOMEM;
    find_values(e, v, values);
    const bool has_dictionary = parquet_dictionary_make(&e->dictionary, v, e->at, values, e->index);

    (void)ZSTD_CCtx_setParameter(e->zstd, ZSTD_c_hashLog,
                                 !has_dictionary && has_near_matches(path) ? ZSTD_NEAR_HASH_LOG
                                                                           : 0);
    if (!has_dictionary) {
        find_bounds(ret, v, e->at, values);
        return write_data_pages(e, path, values, ret);
    }
    find_bounds(ret, v, d->at, d->entries);
    if (ret->nans > 0) { /* the dictionary has each of them only once */
        ret->nans = 0;
        find_bounds(ret, v, e->at, values);
    }
    parquet_put_plain(&e->page, v, d->at, d->entries);
    rc = write_page(e, ret, PARQUET_DICTIONARY_PAGE, d->entries, PARQUET_PLAIN);
    ret->dictionary_bytes = ret->bytes;
    return rc < 0 ? rc : write_data_pages(e, path, values, ret);
}
