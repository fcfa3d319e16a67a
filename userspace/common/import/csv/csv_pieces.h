/*
 * csv_pieces.h - parses the lines ahead of a table's reader on other threads
 * (docs/design/loads.md#parsing-on-several-threads).
 *
 * The text that the reader has not reached yet is cut into pieces. A thread parses each line of its
 * piece as if that were a whole row. The reader still goes through all rows itself, and asks for a
 * row's result before it would parse the cells. It parses every row without a result, so only the
 * reader meets errors.
 *
 * Thread:  the reader's. Each piece has a thread `sluice-parse`.
 * Memory:  about 3 MiB for each piece, and there is one more piece than threads.
 * Errors:  none. Without memory or threads, rows have no results.
 */
#ifndef SLUICE_IMPORT_CSV_CSV_PIECES_H
#define SLUICE_IMPORT_CSV_CSV_PIECES_H

#include <sys/param.h>

#include "import/csv/read_csv.h"

#define CSV_THREADS_MAX 4u /* the reader cannot take the results of more */

/* The encoded event follows it. */
struct csv_result {
    uint32_t at;    /* the place of the line in its piece; UINT32_MAX ends the piece's results */
    uint32_t bytes; /* of the event */
    uint64_t digest, ns; /* for row_ids_count(); digest is 0 if the row has an id of its own */
    unsigned notices;
};

static inline const struct csv_result *csv_result_next(const struct csv_result *r)
{
    return r + 1 + howmany(r->bytes, sizeof *r);
}

/* The reader calls it before each row. It may move the text of the lines. */
void csv_pieces_feed(struct read_csv *r);
/* Returns the result of the row that was just read, or NULL. read_csv_row_take() would make the
 * same event of that row, and learn nothing from it. */
const struct csv_result *csv_pieces_find(const struct read_csv *r);
void csv_pieces_close(struct csv_pieces *p); /* safe on NULL */

#endif
