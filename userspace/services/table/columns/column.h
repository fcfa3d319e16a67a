/*
 * column.h - describes a column of a table: its name, its type, and its field id in Parquet and
 * Iceberg.
 *
 * Thread:  any; descriptions are constant.
 */
#ifndef SLUICE_TABLE_COLUMNS_COLUMN_H
#define SLUICE_TABLE_COLUMNS_COLUMN_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define COLUMNS_MAX      96u
#define COLUMN_PRECISION 38u
/* The default: the product of two decimal(38,18) overflows in SQL engines, in some silently. */
#define COLUMN_DECIMALS 9u

/* The comments have Iceberg's names. */
enum column_type {
    COLUMN_BOOL,    /* boolean */
    COLUMN_INT,     /* int */
    COLUMN_LONG,    /* long */
    COLUMN_TIME,    /* timestamptz */
    COLUMN_DECIMAL, /* decimal(38,DECIMALS) */
    COLUMN_TEXT,    /* string */
    COLUMN_BINARY,  /* binary */
    COLUMN_LIST,    /* a list of required structs, whose fields are the children */
    COLUMN_MAP,     /* the children are the key and the value */
};

struct column {
    const char *name;
    enum column_type type;
    int32_t id;
    int32_t element_id; /* of a list's struct */
    bool required;      /* only children are */
    unsigned children;
    const struct column *child;
};

/* The columns of a file, in its order, and how their numbers are written. */
struct column_schema {
    const struct column *column[COLUMNS_MAX];
    unsigned columns;
    unsigned decimals; /* at most 18 */
    bool nanoseconds;  /* of COLUMN_TIME; else it has microseconds */
};

/* Gets the bytes of a file in their order. write() returns 0 or a negative errno. */
struct column_sink {
    int (*write)(void *arg, const void *data, size_t bytes);
    void *arg;
};

#endif
