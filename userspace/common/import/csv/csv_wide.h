/*
 * csv_wide.h - tables with a group of columns for each ticker, as pandas writes those of yfinance:
 *
 *   Price,Close,Close,Volume,Volume
 *   Ticker,AAA,BBB,AAA,BBB
 *   Date,,,,
 *   2024-01-02,10.5,20.5,100,200
 *
 * The first two rows may change places, and the third may be missing. csv_row_read() gives such a
 * line as one row for each ticker that has a value in it, with the ticker as its last cell:
 *
 *   Price,Close,Volume,Ticker
 *   2024-01-02,10.5,100,AAA
 *   2024-01-02,20.5,200,BBB
 *
 * Thread:  one reader, one thread. The description does not change while it is read.
 * Memory:  the struct.
 * Errors:  as csv_row.h.
 */
#ifndef SLUICE_IMPORT_CSV_CSV_WIDE_H
#define SLUICE_IMPORT_CSV_CSV_WIDE_H

#include "import/csv/csv_row.h"

struct csv_wide {
    uint32_t names_line, first_line, last_line; /* of the header */
    unsigned cells, names;
    unsigned tickers;  /* 0: the table is not wide */
    bool hides_ticker; /* the only one is not added to the rows */
    struct {
        uint8_t name;   /* its place in the rows that are given */
        uint8_t ticker; /* from 1; 0: the column is that of all tickers */
    } column[CSV_COLUMNS_MAX];
    char ticker[CSV_COLUMNS_MAX][CSV_TICKER_BYTES];
};

/* Looks for such a header in the first rows. Returns false, with no tickers, if there is none. */
bool csv_wide_find(struct csv_wide *w, struct csv_row *r);

/* For csv_row.c. Takes the line that was just cut into cells. Returns 0 or an error. */
int csv_wide_begin(struct csv_row *r);
/* Are there more rows in that line? */
bool csv_wide_has_more(struct csv_row *r);
/* Gives the next one. */
void csv_wide_give(struct csv_row *r);

#endif
