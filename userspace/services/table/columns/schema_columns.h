/*
 * schema_columns.h - describes the column of a schema's field, with all columns within it.
 *
 * A message is a struct, a repeated field a list, and an enum text. Every column but the key of a
 * map is optional. Its id is schema_column_id(), and the element of a list has the next one.
 *
 * Parquet's times have microseconds. So in a struct, a singular time X is followed by the long
 * X_ns, which has the next id.
 *
 * Thread:  any.
 * Memory:  one allocation, which free() takes. It borrows the schema.
 */
#ifndef SLUICE_TABLE_COLUMNS_SCHEMA_COLUMNS_H
#define SLUICE_TABLE_COLUMNS_SCHEMA_COLUMNS_H

#include "schema/schema.h"
#include "table/columns/column.h"

enum column_use { COLUMN_FOR_ARROW, COLUMN_FOR_PARQUET, COLUMN_FOR_TABLE };

/* f is in no list or map. With a schema's first field, it is the struct of the whole message, which
 * has the type's name. Returns NULL without memory. */
struct column *schema_column_make(const struct schema_field *f, enum column_use use);

/* The type of one value of the field. */
enum column_type schema_column_type(const struct schema_field *f, enum column_use use);

#endif
