/*
 * parquet_chunk.c - makes a vector into a dictionary page, if that pays, and data pages of version
 * 1. A page has whole rows: repetition levels, definition levels, and the values that are not null.
 *
 * The definition level of a plain column is 1 for a value. In a list or a map it is 0 for null, 1
 * if it is empty, 2 for an entry, and 3 if the entry has a value that is optional.
 */
#include "table/parquet/parquet_chunk.h"

#include <errno.h>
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

static inline bool is_less(unsigned width, struct parquet_value a, struct parquet_value b)
{
    return width == 0    ? text_is_less(a, b)
           : width == 8  ? IS_LESS(int64_t)
           : width == 16 ? IS_LESS(__int128)
           : width == 4  ? IS_LESS(int32_t)
                         : IS_LESS(uint8_t);
}

bool parquet_value_is_less(enum column_type type, struct parquet_value a, struct parquet_value b)
{
    return is_less(parquet_width(type), a, b);
}

__attribute__((always_inline)) static inline void find_bounds_of(struct parquet_chunk *c,
                                                                 const struct column_vector *v,
                                                                 unsigned width, const uint32_t *at,
                                                                 size_t n)
{
    struct parquet_value lower = parquet_value_at(v, width, at[0]), upper = lower;

    for (size_t i = 1; i < n; i++) {
        const struct parquet_value value = parquet_value_at(v, width, at[i]);

        if (is_less(width, upper, value))
            upper = value;
        else if (is_less(width, value, lower))
            lower = value;
    }
    c->lower = lower;
    c->upper = upper;
}

/* The loop is compiled apart for the usual widths. */
static void find_bounds(struct parquet_chunk *c, const struct column_vector *v, const uint32_t *at,
                        size_t n)
{
    const unsigned width = parquet_width(v->column->type);

    if (n == 0)
        return;
    if (width == 8)
        find_bounds_of(c, v, 8, at, n);
    else if (width == 16)
        find_bounds_of(c, v, 16, at, n);
    else
        find_bounds_of(c, v, width, at, n);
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

/* Levels have their length in front. `level` is NULL if all n are `same`. */
static void put_levels(struct buffer *page, const uint16_t *level, size_t n, unsigned bits,
                       uint8_t same)
{
    const size_t from = page->bytes;
    uint32_t bytes = 0;

    buffer_put(page, &bytes, sizeof bytes);
    if (level != NULL)
        parquet_put_hybrid(page, level, n, bits);
    else
        parquet_put_run(page, same, n);
    bytes = (uint32_t)(page->bytes - from - sizeof bytes);
    if (!page->failed)
        memcpy(page->data + from, &bytes, sizeof bytes);
}

/* The rows from..to of a plain column, of which so many have a value. Returns the levels. */
static size_t put_plain_levels(struct parquet_encoder *e, const struct column_vector *v,
                               uint32_t from, uint32_t to, size_t values)
{
    const bool is_mixed = values > 0 && values < to - from;

    for (uint32_t row = from; is_mixed && row < to; row++)
        e->definition[row - from] = column_is_valid(v, row);
    put_levels(&e->page, is_mixed ? e->definition : NULL, to - from, 1, values > 0);
    return to - from;
}

static size_t put_nested_levels(struct parquet_encoder *e, const struct column_vector *parent,
                                const struct column_vector *v, uint32_t from, uint32_t to)
{
    const uint32_t *offset = parent->values;
    uint16_t *const repetition = e->repetition, *const definition = e->definition;
    const bool is_optional = !v->column->required;
    size_t n = 0;

    for (uint32_t row = from; row < to; row++) {
        if (offset[row] == offset[row + 1]) {
            repetition[n] = 0;
            definition[n++] = column_is_valid(parent, row);
        }
        for (uint32_t at = offset[row]; at < offset[row + 1]; at++) {
            repetition[n] = at > offset[row];
            definition[n++] = 2 + (is_optional && column_is_valid(v, at));
        }
    }
    put_levels(&e->page, e->repetition, n, 1, 0);
    put_levels(&e->page, e->definition, n, 2, 0);
    return n;
}

/* Where the values of a row begin in the vector. */
static uint32_t place_of(const struct column_vector *parent, uint32_t row)
{
    return parent != NULL ? ((const uint32_t *)parent->values)[row] : row;
}

static uint32_t page_end(const struct column_vector *parent, const struct column_vector *v,
                         uint32_t from, uint32_t rows)
{
    const enum column_type type = v->column->type;
    const uint32_t *offset = v->values, first = place_of(parent, from);

    for (uint32_t n = MIN(rows - from, PAGE_ROWS);; n /= 2) {
        const uint32_t end = place_of(parent, from + n);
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

static int write_data_pages(struct parquet_encoder *e, const struct column_vector *parent,
                            const struct column_vector *v, size_t values, struct parquet_chunk *c)
{
    const uint32_t rows = parent != NULL ? parent->length : v->length;
    int rc = 0;

    for (size_t from = 0, to, first = 0, end = 0; rc == 0 && from < rows; from = to, first = end) {
        size_t levels;
        uint32_t place;

        to = page_end(parent, v, (uint32_t)from, rows);
        place = place_of(parent, (uint32_t)to);
        levels = to - from + place - place_of(parent, (uint32_t)from);
        if (!ALLOC_GROW(e->repetition, e->repetition_room, levels) ||
            !ALLOC_GROW(e->definition, e->definition_room, levels))
            return -ENOMEM;
        end = to == rows ? values : v->nulls == 0 ? place : end;
        while (end < values && e->at[end] < place)
            end++;
        levels = parent != NULL ? put_nested_levels(e, parent, v, (uint32_t)from, (uint32_t)to)
                                : put_plain_levels(e, v, (uint32_t)from, (uint32_t)to, end - first);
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

static bool has_near_matches(const struct column_vector *parent, const struct column_vector *v)
{
    const enum column_type type = v->column->type;

    if (type == COLUMN_TEXT && parent == NULL)
        return ((const uint32_t *)v->values)[v->length] <=
               (size_t)(v->length - v->nulls) * NEAR_TEXT_BYTES_MAX;
    return type == COLUMN_LONG || type == COLUMN_TIME;
}

int parquet_chunk_write_nulls(struct parquet_encoder *e, bool is_nested, uint32_t rows,
                              struct parquet_chunk *ret)
{
    *ret = (struct parquet_chunk){ .values = rows, .nulls = rows, .data_pages = 1 };
    put_levels(&e->page, NULL, rows, 1, 0);
    if (is_nested)
        put_levels(&e->page, NULL, rows, 2, 0);
    return write_page(e, ret, PARQUET_DATA_PAGE, rows, PARQUET_PLAIN);
}

int parquet_chunk_write(struct parquet_encoder *e, const struct column_vector *parent,
                        const struct column_vector *v, struct parquet_chunk *ret)
{
    const struct parquet_dictionary *d = &e->dictionary;
    const size_t values = v->length - v->nulls;
    int rc;

    *ret = (struct parquet_chunk){ 0 };
    if (!ALLOC_GROW(e->at, e->at_room, values + 1) ||
        !ALLOC_GROW(e->index, e->index_room, values + 1))
        return -ENOMEM;
    find_values(e, v, values);
    const bool has_dictionary = parquet_dictionary_make(&e->dictionary, v, e->at, values, e->index);

    (void)ZSTD_CCtx_setParameter(e->zstd, ZSTD_c_hashLog,
                                 !has_dictionary && has_near_matches(parent, v) ? ZSTD_NEAR_HASH_LOG
                                                                                : 0);
    if (!has_dictionary) {
        find_bounds(ret, v, e->at, values);
        return write_data_pages(e, parent, v, values, ret);
    }
    find_bounds(ret, v, d->at, d->entries);
    parquet_put_plain(&e->page, v, d->at, d->entries);
    rc = write_page(e, ret, PARQUET_DICTIONARY_PAGE, d->entries, PARQUET_PLAIN);
    ret->dictionary_bytes = ret->bytes;
    return rc < 0 ? rc : write_data_pages(e, parent, v, values, ret);
}
