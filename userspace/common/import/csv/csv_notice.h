/*
 * csv_notice.h - the kinds of warnings about input that may have been misread.
 *
 * Any thread; nothing is allocated.
 */
#ifndef SLUICE_IMPORT_CSV_CSV_NOTICE_H
#define SLUICE_IMPORT_CSV_CSV_NOTICE_H

#include <stddef.h>

#define CSV_NOTICE_JSON_BYTES 512u /* enough for all codes */

/* Facts about a row or a file that its sender may not expect. */
enum csv_notice {
    CSV_NOTICE_OTHER_TYPE = 1,     /* a cell overrides --type, */
    CSV_NOTICE_OTHER_SYMBOL = 2,   /* --symbol, */
    CSV_NOTICE_OTHER_DAY = 4,      /* or --date */
    CSV_NOTICE_NO_SIZE = 8,        /* no column gives the size of this trade, */
    CSV_NOTICE_NO_QUOTE_SIZE = 16, /* or of a side of this quote */
    CSV_NOTICE_GUARD = 32, /* a text looks guarded for spreadsheets, and the table is no export */
    CSV_NOTICE_NO_VOLUME = 64,      /* no column gives the volume of this bar, */
    CSV_NOTICE_EMPTY_VOLUME = 128,  /* or its cell has none, */
    CSV_NOTICE_SWAPPED = 256,       /* or has the turnover */
    CSV_NOTICE_OTHER_UNIT = 512,    /* of a time */
    CSV_NOTICE_NEARLY_ZERO = 1024,  /* a price in whole_unit */
    CSV_NOTICE_BOOK_UNBEGUN = 2048, /* these three say why a book of single orders is interrupted */
    CSV_NOTICE_BOOK_BROKEN = 4096,
    CSV_NOTICE_BOOK_CUT = 8192,
    CSV_NOTICE_CONSOLIDATED = 16384,   /* the table has Databento's schema cmbp-1 or tcbbo */
    CSV_NOTICE_OTHER_SOURCE = 32768,   /* an event of JSON overrides --source */
    CSV_NOTICE_RIVAL_COLUMN = 1 << 16, /* an unused column fits a field as well as the chosen one */
    CSV_NOTICE_TIME_PART = 1 << 17,    /* an unused column has a part of the time */
    CSV_NOTICE_32NDS = 1 << 19,        /* a price like 110'165 */
    CSV_NOTICE_SHORT_CLOCK = 1 << 20,  /* a time of day like 34200 */
    CSV_NOTICE_ONLY_TICKS = 1 << 22,   /* bars count ticks, and have no volume */
    CSV_NOTICE_SHARED_SYMBOL = 1 << 24, /* several instruments seem to have one symbol */
    CSV_NOTICE_NO_SYMBOL = 1 << 26,     /* a row lacks the symbol that its file has a place for */
    CSV_NOTICE_NO_DETAIL = 1 << 27,     /* `invalid: store` has left out its prices and sizes */
};

/* Writes a comma and the JSON member `warnings` with as many codes as fit, or "" if there are no
 * notices. Returns the length of the terminated text. */
size_t csv_notice_json_put(char *to, size_t bytes_max, unsigned notices);

#endif
