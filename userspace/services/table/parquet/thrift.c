/*
 * thrift.c - the compact protocol: a field begins with its distance from the last one and its type,
 * and numbers are zigzag varints.
 */
#include "table/parquet/thrift.h"

#include "base/protobuf/wire.h"

static void put_byte(struct thrift *t, unsigned value)
{
    buffer_put(&t->out, &(uint8_t){ (uint8_t)value }, 1);
}

static void put_varint(struct thrift *t, uint64_t value)
{
    uint8_t bytes[10];

    buffer_put(&t->out, bytes, (size_t)(wire_put_varint(bytes, value) - bytes));
}

static void put_field(struct thrift *t, unsigned field, enum thrift_type type)
{
    if (field == 0)
        return;
    assert(field - t->last[t->depth] - 1 < 15);
    put_byte(t, (field - t->last[t->depth]) << 4 | type);
    t->last[t->depth] = (uint8_t)field;
}

void thrift_true(struct thrift *t, unsigned field) { put_field(t, field, THRIFT_TRUE); }

void thrift_false(struct thrift *t, unsigned field) { put_field(t, field, THRIFT_FALSE); }

void thrift_byte(struct thrift *t, unsigned field, uint8_t value)
{
    put_field(t, field, THRIFT_BYTE);
    put_byte(t, value);
}

void thrift_i32(struct thrift *t, unsigned field, int32_t value)
{
    put_field(t, field, THRIFT_I32);
    put_varint(t, (uint32_t)value << 1 ^ (uint32_t)(value >> 31));
}

void thrift_i64(struct thrift *t, unsigned field, uint64_t value)
{
    put_field(t, field, THRIFT_I64);
    put_varint(t, value << 1);
}

void thrift_binary(struct thrift *t, unsigned field, const void *data, size_t bytes)
{
    put_field(t, field, THRIFT_BINARY);
    put_varint(t, bytes);
    buffer_put(&t->out, data, bytes);
}

void thrift_text(struct thrift *t, unsigned field, const char *text)
{
    thrift_binary(t, field, text, strlen(text));
}

void thrift_list(struct thrift *t, unsigned field, enum thrift_type of, size_t entries)
{
    put_field(t, field, THRIFT_LIST);
    put_byte(t, (entries < 15 ? (unsigned)entries : 15) << 4 | of);
    if (entries >= 15)
        put_varint(t, entries);
}

void thrift_struct(struct thrift *t, unsigned field)
{
    put_field(t, field, THRIFT_STRUCT);
    assert(t->depth + 1 < sizeof t->last);
    t->last[++t->depth] = 0;
}

void thrift_end(struct thrift *t)
{
    assert(t->depth > 0);
    t->depth--;
    put_byte(t, 0);
}
