/*
 * read_csv.h - tables as events: the first line names the columns.
 *
 * Columns are the fields of an event and of its detail by their names in event.proto: type, source,
 * id, timestamp, symbol, price, size, bid_price, ...; of an order book `bids` and `asks`, each
 * "PRICE:SIZE[:ORDERS]" by spaces; "attributes.KEY" for attributes. The type decides which detail a
 * row has. An empty cell is a field that is not there. Bytes are text unless they begin with "hex:"
 * or "base64:". Tables of others are read by table_options.h.
 *
 *   lines.c       encodings, ends of lines
 *   csv_row.c     quotes, separators, cells
 *   csv_wide.c    tables with columns for each ticker
 *   csv_header.c  which field a column is
 *   csv_value.c   how vendors write values
 *   csv_parts.c   values that stand in two columns
 *   csv_quick.c   the usual spellings, faster
 *   csv_pieces.c  the rows ahead, on other threads
 *   number_style.c  thousands separators and decimal commas
 *   csv_time.c    times and days; local_time.c for times without a zone
 *   row_id.c      ids for rows that have none
 *
 * This reader stays beside the mapper (mapping/mapper.h), because the two give some rows different
 * ids and bytes, and a table that is sent again has to give the same ones as before. Here blanks
 * count in `conditions` and not within the quotes of a symbol, an id may be "hex:...", attributes
 * keep the order of their columns, and a price keeps all its zeros. A mapping also cannot read
 * scales, levels in one cell or an export, and it does not look for rows within a stray quote.
 *
 * Thread:  one reader, one thread, and those of csv_pieces.h.
 * Memory:  twice CSV_ROW_BYTES_MAX, the columns, and what row_id.h says.
 * Errors:  -EINVAL with read_csv.error, which names line and column; the next call goes on with the
 *          row behind it.
 */
#ifndef SLUICE_IMPORT_CSV_READ_CSV_H
#define SLUICE_IMPORT_CSV_READ_CSV_H

#include <stdio.h>

#include "import/csv/csv_header.h"
#include "import/csv/csv_row.h"
#include "import/csv/csv_value.h"
#include "import/csv/row_id.h"
#include "import/csv/table_options.h"
#include "import/event_form.h"

struct read_csv {
    struct csv_row row;
    struct csv_header header;
    struct csv_values values;
    struct table_options options;
    struct row_ids *ids;       /* NULL: rows keep what they have */
    struct form *form;         /* borrowed while a row is read */
    uint64_t row_line_number;  /* where the row began */
    uint64_t rows;             /* with an event or without */
    unsigned cells_before;     /* of the last row that fitted; 0: there was none */
    sluice_v1_EventType type;  /* of options.type, once it is known */
    bool is_quick;             /* csv_quick.c tries each cell first */
    struct csv_column *volume; /* of bars; NULL: there is none */
    unsigned low_cell, high_cell;
    bool is_swapped; /* the last row had its volume in the column of the turnover */
    /* The columns of the time, symbol and side, and of the sizes in options.needs_size; or NULL. */
    const struct csv_column *time, *symbol, *side, *size[3];
    bool has_parts; /* options.part_column names one */
    /* Rows that were left out: by --only or as placeholders; as subtotals. The caller may reset
     * them. */
    uint64_t filtered, totals;
    bool is_ahead; /* read_csv_ready() has read the next row, with the result ahead_rc */
    int ahead_rc;
    /* The caller may set these four if its input never pauses. An event that another thread has
     * parsed goes to `to` as protobuf, and not into the form. Then `written` has its bytes. It has
     * a time, an id, and its own source or else `source`. */
    unsigned threads;
    size_t piece_bytes; /* at most CSV_ROW_BYTES_MAX */
    const char *source;
    uint8_t *to;
    size_t written;
    struct csv_pieces *pieces;
    char error[FORM_ERROR_BYTES_MAX + 768];
};

/* Reads the header. options may be NULL; their texts are borrowed. -EINVAL: error says what is
 * wrong; read_csv_fini() is due all the same. */
int read_csv_init(struct read_csv *r, const struct input *in, const struct table_options *options);
void read_csv_fini(struct read_csv *r);
/* 1: an event is in f; 0: the end; -EINVAL: see above; -EILSEQ: the rest is no such table, and
 * error says why; -EIO. */
int read_csv_next(struct read_csv *r, struct form *f);
/* Is it the label of a spreadsheet's subtotal, such as "ACME Total"? Returns the bytes before the
 * word, or 0. */
size_t read_csv_total_bytes(const char *text, size_t bytes);
/* False: the next row is not there yet, and may take long. */
bool read_csv_ready(struct read_csv *r);

/* For csv_pieces.c. Does --only take the row? */
bool read_csv_is_wanted(const struct read_csv *r);
/* Puts the row into r->form. Returns 0, 1 if the row is only a placeholder, or -EINVAL. */
int read_csv_row_take(struct read_csv *r);

/* csv_parts.c: reads a cell together with the column of options.part_column that completes it.
 * Returns 1, 0 if the column has no such part, or -EINVAL and form.error. */
int csv_parts_take(struct read_csv *r, const struct csv_column *c);

#endif
