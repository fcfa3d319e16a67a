/*
 * csv_advice.h - for csv_header.c: says what is wrong with a header, and which options help.
 *
 * Thread:  one reader, one thread.
 * Errors:  as csv_row.h.
 */
#ifndef SLUICE_IMPORT_CSV_CSV_ADVICE_H
#define SLUICE_IMPORT_CSV_CSV_ADVICE_H

#include <ctype.h>
#include <string.h>

#include "import/csv/csv_header.h"

/* The cell's text without blanks around it. */
static inline char *cell_name(const struct csv_row *row, unsigned i)
{
    char *text = row->text + row->cell[i].at, *end = text + row->cell[i].bytes;

    while (end > text && isspace((unsigned char)end[-1]))
        *--end = '\0';
    return text + strspn(text, " \t\r\n");
}

bool csv_is_value(const char *text);
/* All of them in one message, so that one more start is enough. */
int csv_advise_refused(struct csv_row *row, const bool *refused);
int csv_advise_json(struct csv_row *row);
/* Says what is wrong with a first line that names no column at all. */
int csv_advise_no_header(struct csv_row *row);
/* Adds the options that the table needs to the error, of which rc says whether there is one. */
int csv_advise_needs(const struct csv_header *h, struct csv_row *row, const struct table_options *o,
                     int rc);

#endif
