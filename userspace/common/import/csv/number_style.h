/*
 * number_style.h - numbers as spreadsheets write them: 1,234.50 or 1.234,50 or 1 234,5 or $187.50.
 *
 * Most numbers can be read with only one of the two decimal marks, and so show the style of their
 * table. 1,234 and 1.234 can be read with both, and wait for the table's style.
 *
 * Thread:  one style, one thread.
 */
#ifndef SLUICE_IMPORT_CSV_NUMBER_STYLE_H
#define SLUICE_IMPORT_CSV_NUMBER_STYLE_H

#include <stddef.h>

#define NUMBER_BYTES_MAX 128u

#define NUMBER_STYLE_ADVICE                                                                        \
    "--thousands , says that commas separate thousands, and --decimal-comma that they are the "    \
    "decimal mark"

enum number_look {
    NUMBER_NONE = 0,      /* no number in either style */
    NUMBER_WHOLE = 1,     /* the same in both */
    NUMBER_POINT = 2,     /* only with a decimal point */
    NUMBER_COMMA = 4,     /* only with a decimal comma */
    NUMBER_MAY_POINT = 8, /* like 1.234 */
    NUMBER_MAY_COMMA = 16 /* like 1,234 */
};

struct number_style {
    bool on;              /* numbers are respelled */
    char mark;            /* '.' or ','; 0: the first number that shows it decides */
    bool doubts_point;    /* until then 1.234 is refused, as 1,234 always is */
    bool has_apostrophes; /* between thousands, as the user has said or a price has shown */
};

enum number_look number_look(const char *text, size_t bytes);

/* Writes the number with a point and without separators, in at most `bytes` bytes, and returns how
 * many. Other texts are copied. Returns -EDOM if the number is of the other style, and -EINVAL if
 * it needs a style and none is known yet. */
int number_respell(struct number_style *s, const char *text, size_t bytes, char *to);

/* Notes a price that number_respell() has shortened. Returns true if it is like 110'165, which is
 * read as 110165, but is 110 and 16.5/32 for Treasuries. */
bool number_price_note(struct number_style *s, const char *text, size_t bytes);

/* A size may end with K, M, B or T, as 188.96K does. Returns the bytes before that, or all. */
size_t number_size_bytes(const char *text, size_t bytes);
/* As number_respell(), but the letter becomes an exponent, for which `to` needs two more bytes. */
int number_respell_size(struct number_style *s, const char *text, size_t bytes, char *to);
/* Returns 0 for a text that is no number. */
double number_roughly(struct number_style s, const char *text, size_t bytes);
/* CryptoDataDownload has a bar's volume and its worth in each other's places in its older rows. A
 * row that does not show their order has that of the row before. */
bool number_is_swapped(double volume, double worth, double low, double high, bool was_swapped);

/* pandas writes whole numbers as 7002.0 if their column has a gap. Returns the bytes without that
 * ending, or all. More than 15 digits keep it, because a double may have changed them. */
static inline size_t number_whole_bytes(const char *text, size_t bytes)
{
    if (bytes < 3 || text[bytes - 2] != '.' || text[bytes - 1] != '0' || bytes > 15 + 2)
        return bytes;
    for (size_t i = 0; i < bytes - 2; i++) {
        if (text[i] < '0' || text[i] > '9')
            return bytes;
    }
    return bytes - 2;
}

#endif
