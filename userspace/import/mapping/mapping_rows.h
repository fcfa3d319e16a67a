/*
 * mapping_rows.h - the rows of a table as JSON objects, so that one mapper serves both. The names
 * of the members are those of the columns. Each cell is a text without the blanks around it, and
 * empty cells are left out.
 *
 * Thread:  one reader, one thread.
 * Memory:  allocated in mapping_rows_open() and for the header; none for a row.
 * Errors:  as csv_row.h, with the sentence in `error`.
 */
#ifndef SLUICE_IMPORT_MAPPING_MAPPING_ROWS_H
#define SLUICE_IMPORT_MAPPING_MAPPING_ROWS_H

#include "import/csv/csv_row.h"
#include "import/mapping/mapping.h"

struct mapping_rows {
    struct csv_row row;
    const char *name[CSV_COLUMNS_MAX];
    unsigned columns;
    char *header; /* has the names, unless the mapping has them */
    char *object; /* of the row that was read last */
    size_t object_bytes;
    char error[256];
};

/* Reads the header, if the table has one. mapping_rows_close() is due in any case. */
int mapping_rows_open(struct mapping_rows *r, const struct mapping *m, const struct input *in);
void mapping_rows_close(struct mapping_rows *r);
/* Returns 1 with the next object, 0 at the end, or an error. After -EINVAL it goes on. */
int mapping_rows_next(struct mapping_rows *r);

#endif
