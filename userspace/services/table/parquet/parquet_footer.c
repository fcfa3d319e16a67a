/*
 * parquet_footer.c - walks through a footer in Thrift's compact protocol, and recognises a number
 * by the fields that lead to it.
 */
#include "table/parquet/parquet_footer.h"

#include <errno.h>
#include <string.h>

#include "base/protobuf/wire.h"
#include "table/parquet/thrift.h"

#define DEPTH_MAX 10u

/* A path has a byte for each field, with the numbers of parquet.thrift. */
#define PATH_ROWS       0x03u         /* FileMetaData.num_rows */
#define PATH_LEAF_TYPE  0x0201u       /* schema.type, which only a leaf has */
#define PATH_FIELD_ID   0x0209u       /* schema.field_id */
#define PATH_NULL_COUNT 0x0401030c03u /* row_groups.columns.meta_data.statistics.null_count */

struct walk {
    struct wire in;
    struct parquet_nulls found;
    bool is_in_leaf;
    uint64_t chunks; /* each row group has one for each leaf */
};

static bool take_number(struct walk *w, uint64_t path, uint64_t value)
{
    struct parquet_nulls *f = &w->found;

    if (path == PATH_ROWS) {
        f->rows = value;
    } else if (path == PATH_LEAF_TYPE) {
        w->is_in_leaf = true;
    } else if (path == PATH_FIELD_ID && w->is_in_leaf) {
        if (f->leaves == sizeof f->leaf / sizeof *f->leaf)
            return false;
        f->leaf[f->leaves++].id = value;
        w->is_in_leaf = false;
    } else if (path == PATH_NULL_COUNT) {
        if (f->leaves == 0)
            return false;
        f->leaf[w->chunks++ % f->leaves].nulls += value;
    }
    return true;
}

static bool take_byte(struct walk *w, uint8_t *ret)
{
    if (wire_left(&w->in) == 0)
        return false;
    *ret = *w->in.at++;
    return true;
}

static bool walk_value(struct walk *w, unsigned type, uint64_t path, unsigned depth);

static bool walk_struct(struct walk *w, uint64_t path, unsigned depth)
{
    uint8_t head, field = 0;

    while (take_byte(w, &head)) {
        if (head == 0)
            return true;
        field += head >> 4;
        if (head >> 4 == 0 ||
            ((head & 15) != THRIFT_TRUE && !walk_value(w, head & 15, path << 8 | field, depth)))
            return false;
    }
    return false;
}

static bool walk_list(struct walk *w, uint64_t path, unsigned depth)
{
    uint8_t head = 0;
    bool ok = take_byte(w, &head);
    uint64_t entries = head >> 4;

    if (entries == 15)
        ok = wire_varint(&w->in, &entries);
    for (; ok && entries > 0; entries--)
        ok = walk_value(w, head & 15, path, depth);
    return ok;
}

/* Each value takes at least one byte, so the input limits the work. */
static bool walk_value(struct walk *w, unsigned type, uint64_t path, unsigned depth)
{
    uint64_t n;

    switch (depth < DEPTH_MAX ? type : 0) {
    case THRIFT_I32:
    case THRIFT_I64:
        return wire_varint(&w->in, &n) && take_number(w, path, n >> 1);
    case THRIFT_BINARY:
        if (!wire_varint(&w->in, &n) || n > wire_left(&w->in))
            return false;
        w->in.at += n;
        return true;
    case THRIFT_LIST:
        return walk_list(w, path, depth + 1);
    case THRIFT_STRUCT:
        return walk_struct(w, path, depth + 1);
    default:
        return false;
    }
}

int parquet_footer_bytes(const uint8_t trailer[PARQUET_TRAILER_BYTES], uint32_t *ret)
{
    if (memcmp(trailer + sizeof *ret, "PAR1", 4) != 0)
        return -EBADMSG;
    memcpy(ret, trailer, sizeof *ret);
    return 0;
}

int parquet_footer_nulls(const void *footer, size_t bytes, struct parquet_nulls *ret)
{
    struct walk w = { .in = { footer, (const uint8_t *)footer + bytes } };

    if (!walk_struct(&w, 0, 0) || wire_left(&w.in) > 0 || w.chunks == 0 ||
        w.chunks % w.found.leaves != 0)
        return -EBADMSG;
    *ret = w.found;
    return 0;
}
