/*
 * csv_row.h - the rows of a table and their cells: separators, quotes, and quotes that have no end.
 *
 * As in RFC 4180, a cell in quotes may hold separators, line ends and doubled quotes; blanks around
 * the quotes do not count. A quote that opens where none should, or is never closed, would take all
 * lines up to the next quote into one cell. So a quote that is still open at the end of its line is
 * a stray one when
 *   - a line inside it would be a row by itself: it has as many cells as the header, with a type, a
 *     time or a price, and all of these can be read; or the line in which it ends would be one if
 *     the quotes were text, and so would be the line in which it began;
 *   - it never ends, ends beyond CSV_ROW_BYTES_MAX, or has text behind its end;
 *   - with it, the row has more cells than the header.
 * The line in which a stray quote opens is a bad row, and the only one: reading goes on with the
 * next line. What is read twice for that is bounded by the number of columns, since a quote that
 * ends within a row that is given up begins another cell of it: so time grows with the input, and
 * memory does not.
 *
 * Thread:  one reader, one thread.
 * Memory:  CSV_ROW_BYTES_MAX, beside that of the lines.
 * Errors:  -EINVAL for a row, and error names its line; -EILSEQ for an input that is no text; -EIO.
 */
#ifndef SLUICE_IMPORT_CSV_CSV_ROW_H
#define SLUICE_IMPORT_CSV_CSV_ROW_H

#include <stdint.h>

#include "import/lines.h"

#define CSV_COLUMNS_MAX   256u
#define CSV_ROW_BYTES_MAX 262144u
#define CSV_TEXT_SLACK    16u /* so many bytes after a cell may be read */
#define CSV_TICKER_BYTES  48u /* of csv_wide.h, with its NUL */
#define CSV_TEXT_BYTES    (CSV_ROW_BYTES_MAX + 1 + CSV_TICKER_BYTES + CSV_TEXT_SLACK)

struct csv_cell {
    uint32_t at, bytes; /* in text; terminated, and without its quotes */
    bool quoted;
};

struct csv_row {
    struct lines lines;
    char separator;
    bool unended_last; /* the last row counts without an end of its line */
    bool keeps_cr;     /* in a row that ends with LF alone, CR before an inner LF is text */
    unsigned columns;  /* of a row; 0: not known */
    bool seems_cut;    /* the row has no end of its line, and is shorter than those before it */
    uint64_t first_line, later_rows; /* the first row may be a header */
    unsigned last_bytes_min;         /* of the last cells of the later rows */
    bool is_unended;                 /* the row has no end of its line */
    struct csv_sample {              /* of the first of the later rows */
        unsigned decimals_min;       /* of the last cells; UINT_MAX if one is no plain number */
        bool has_padded_decimals;    /* one of these ends like 1.50 */
        bool begins_with_word;       /* a first cell begins with another character than a digit */
        unsigned first_bytes_max;
    } sample;
    /* Whether the cells are those of a row. NULL: no line is looked at by itself. */
    bool (*is_row)(void *context);
    void *context;

    char *text;
    struct csv_cell cell[CSV_COLUMNS_MAX];
    unsigned cells;
    uint64_t line_number; /* where it began */
    uint64_t line_count;
    size_t next; /* what is behind it, in lines: it is taken when the next one is read */
    size_t next_of_first;
    uint64_t no_rows_until; /* a line: none up to it is a row by itself, of those within quotes */
    char *error;            /* borrowed */
    size_t error_bytes_max;

    struct csv_cell wide_cell[CSV_COLUMNS_MAX]; /* of the whole line, if it has several rows */
    unsigned tickers_left;
};

int csv_row_init(struct csv_row *r, const struct input *in, char *error, size_t error_bytes_max);
void csv_row_fini(struct csv_row *r);

/* 1: a row; 0: the end; or an error. */
int csv_row_read(struct csv_row *r);
/* Takes the cells of a line as csv_row_read() would. Returns false if the line is no whole row. */
bool csv_row_cut(struct csv_row *r, const struct line *line);
/* Takes the cells of this text in place of a row. Returns 0 or -EINVAL. */
int csv_row_set(struct csv_row *r, const char *text);
/* Reads the same row again, after a change of the separator. */
void csv_row_back(struct csv_row *r);
/* A row of several lines is none after all: if a line behind its first could be one, only the first
 * is given up. The cells are gone then, and true is returned. */
bool csv_row_first_only(struct csv_row *r);
/* Could the row be just the beginning of one, in an input that is cut off? */
bool csv_row_may_be_begun(const struct csv_row *r);
/* False: the next row is not there yet, and may take long. */
bool csv_row_ready(struct csv_row *r);

/* Writes error, which begins with the line. Returns -EINVAL. */
__attribute__((format(printf, 2, 3))) int csv_row_fail(struct csv_row *r, const char *format, ...);

#endif
