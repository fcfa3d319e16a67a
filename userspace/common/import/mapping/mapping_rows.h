/*
 * mapping_rows.h - reads the rows of a table, and passes them to a mapper.
 *
 * Thread:  one reader, one thread.
 * Memory:  allocated in mapping_rows_open(); none for a row.
 * Errors:  as csv_row.h, with the sentence in `error`.
 */
#ifndef SLUICE_IMPORT_MAPPING_MAPPING_ROWS_H
#define SLUICE_IMPORT_MAPPING_MAPPING_ROWS_H

#include "import/csv/csv_row.h"
#include "import/mapping/mapper.h"

struct mapping_rows {
    struct csv_row row;
    struct mapper *mapper; /* borrowed */
    bool needs_header;
    char error[512];
};

/* The mapper has begun its input with this mapping.
 * mapping_rows_close() is due in any case. */
int mapping_rows_open(struct mapping_rows *r, struct mapper *x, const struct mapping *m,
                      const struct input *in);
void mapping_rows_close(struct mapping_rows *r);
/* Returns 1 if it has passed on a row, 0 at the end, -ECANCELED if the mapper's `take` has stopped,
 * or an error. After -EINVAL it goes on; a bad header is -EILSEQ. */
int mapping_rows_next(struct mapping_rows *r);

#endif
