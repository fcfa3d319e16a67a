/*
 * column.h - describes a column of a table: its name, its type, and its field id in Parquet and
 * Iceberg.
 *
 * Thread:  any; descriptions are constant.
 */
#ifndef SLUICE_TABLE_COLUMNS_COLUMN_H
#define SLUICE_TABLE_COLUMNS_COLUMN_H

#include <stddef.h>
#include <stdint.h>

#define COLUMNS_MAX      128u /* without their children */
#define COLUMN_DEPTH_MAX 17u  /* columns from one of those to a leaf */
#define COLUMN_PRECISION 38u
/* The default: the product of two decimal(38,18) overflows in SQL engines, in some silently. */
#define COLUMN_DECIMALS        9u
#define COLUMN_WHOLE_PRECISION 20u

struct schema_field;

/* The comments have Iceberg's names. */
enum column_type {
    COLUMN_BOOL,     /* boolean */
    COLUMN_INT,      /* int */
    COLUMN_LONG,     /* long */
    COLUMN_UNSIGNED, /* 64 bits without a sign, which Iceberg lacks */
    COLUMN_WHOLE,    /* decimal(20,0), with the values of COLUMN_UNSIGNED; not for Arrow */
    COLUMN_FLOAT,    /* float */
    COLUMN_DOUBLE,   /* double */
    COLUMN_TIME,     /* timestamptz */
    COLUMN_DECIMAL,  /* decimal(38,DECIMALS) */
    COLUMN_TEXT,     /* string */
    COLUMN_BINARY,   /* binary */
    COLUMN_STRUCT,   /* the children are its fields */
    COLUMN_LIST,     /* the only child is the element */
    COLUMN_MAP,      /* the children are the key and the value */
};

struct column {
    const char *name;
    enum column_type type;
    int32_t id;
    bool required; /* only children are */
    unsigned children;
    const struct column *child;
    const struct schema_field *field; /* whose values it has (schema_columns.h), or NULL */
};

/* The columns of a file, in its order, and how their numbers are written. */
struct column_schema {
    const struct column *column[COLUMNS_MAX];
    unsigned columns;
    unsigned decimals; /* at most 18 */
    bool nanoseconds;  /* of COLUMN_TIME, for Arrow; else it has microseconds, for Parquet */
};

/* Gets the bytes of a file in their order. write() returns 0 or a negative errno. */
struct column_sink {
    int (*write)(void *arg, const void *data, size_t bytes);
    void *arg;
};

#endif
