/*
 * thrift.h - writes Thrift's compact protocol, in which Parquet has its headers and its footer.
 *
 * The fields of a struct must come in rising order, and at most 15 apart. Field 0 stands for an
 * entry of a list, or for the outermost struct.
 *
 * Thread:  one owner.  Errors:  those of buffer.h.
 */
#ifndef SLUICE_TABLE_PARQUET_THRIFT_H
#define SLUICE_TABLE_PARQUET_THRIFT_H

#include "base/output/buffer.h"

enum thrift_type {
    THRIFT_TRUE = 1,
    THRIFT_FALSE = 2,
    THRIFT_BYTE = 3,
    THRIFT_I32 = 5,
    THRIFT_I64 = 6,
    THRIFT_BINARY = 8,
    THRIFT_LIST = 9,
    THRIFT_STRUCT = 12,
};

struct thrift {
    struct buffer out;
    unsigned depth;
    uint8_t last[12]; /* the last field of each open struct */
};

void thrift_true(struct thrift *t, unsigned field);
void thrift_false(struct thrift *t, unsigned field);
void thrift_byte(struct thrift *t, unsigned field, uint8_t value);
void thrift_i32(struct thrift *t, unsigned field, int32_t value);
void thrift_i64(struct thrift *t, unsigned field, uint64_t value);
void thrift_binary(struct thrift *t, unsigned field, const void *data, size_t bytes);
void thrift_text(struct thrift *t, unsigned field, const char *text);
/* The entries follow. */
void thrift_list(struct thrift *t, unsigned field, enum thrift_type of, size_t entries);
/* Its fields follow, and then thrift_end(). */
void thrift_struct(struct thrift *t, unsigned field);
void thrift_end(struct thrift *t);

#endif
