/*
 * csv_value.h - one cell as a field of an event: blanks, and the ways in which vendors write.
 *
 * Here a cell becomes what form_set() reads, which then says what a number, a time or an id means:
 *   - blanks around a value do not count, except in the text of attributes that is in quotes, and
 *     in `conditions`, whose places have a meaning, and in the texts of an export;
 *   - a side is buy, B, bid, or sell, S, ask, A; N is neither;
 *   - whole prices may be in units of a power of ten, times in the zone of a place;
 *   - a comma in a number is refused, unless the user has said that it is the decimal point.
 *
 * Thread:  one reader, one thread.
 * Errors:  -EINVAL and form.error.
 */
#ifndef SLUICE_IMPORT_CSV_CSV_VALUE_H
#define SLUICE_IMPORT_CSV_CSV_VALUE_H

#include <string.h>

#include "import/csv/csv_header.h"
#include "import/csv/csv_notice.h"
#include "import/csv/local_time.h"

struct csv_values {
    /* All that a row leaves for later rows comes before `options`: see csv_values_agree(). */
    struct number_style numbers;
    bool comma_seen; /* a decimal comma, in the whole table; and so a decimal point */
    bool point_seen;
    bool whole_price_seen, pointed_price_seen; /* beside --price-unit */
    bool counts_seen;                          /* times have counted from midnight */
    size_t clock_width; /* or were HHMMSS with so many digits, in spite of a unit */

    const struct table_options *options;
    struct local_time local;
    char day[11];    /* of this row */
    bool has_scales; /* the table has a column for one */
    bool is_export;
    bool guarded;     /* this row's texts lose the apostrophe of base/output/formula_guard.h */
    unsigned notices; /* of this row: enum csv_notice */
    bool is_sale;     /* this row's size has lost its sign, by options.signed_sizes */
};

/* Have two readers of one table learned the same from its rows? Then they read a row alike. */
static inline bool csv_values_agree(const struct csv_values *a, const struct csv_values *b)
{
    return memcmp(a, b, offsetof(struct csv_values, options)) == 0;
}

/* Before each row. */
void csv_values_begin(struct csv_values *v);

/* Sets what the column stands for, if the cell is not empty. The type has to be set before. The
 * text is terminated, and may be changed. */
int csv_value_take(struct csv_values *v, struct form *f, const struct csv_column *c, char *text,
                   size_t bytes, bool quoted);

/* Takes from a symbol or an id what keeps a spreadsheet from making a number of it, as in ="000001"
 * and '600000. Returns the bytes that are left at *text. */
size_t csv_code_unwrap(const char **text, size_t bytes);

/* csv_quick.c: the same for the usual spellings. Returns false if the cell is for csv_value_take().
 * The text is a cell of a csv_row, and not empty. */
bool csv_quick_take(const struct csv_values *v, struct form *f, const struct csv_column *c,
                    const char *text, size_t bytes);

/* csv_time.c; the texts are terminated. */
/* Is it a number that is a time between 1980 and next year in some unit? */
bool csv_time_unit_find(const char *text, enum form_time_unit *ret);
int csv_day_take(struct csv_values *v, struct form *f, const char *text, size_t bytes);
int csv_time_set(struct csv_values *v, struct form *f, const struct form_field *field,
                 void *message, const char *text, size_t bytes);

#endif
