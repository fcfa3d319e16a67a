/*
 * columns.h - aligned columns for people: texts to the left, numbers to the right.
 *
 * Fill it cell by cell, row by row; columns_print() knows the widths by then. On a terminal numbers
 * get thousands separators.
 *
 * Thread:  one.
 * Memory:  one string a cell; columns_fini() frees them. Without memory the program ends.
 * Limits:  COLUMNS_MAX columns; more are a bug in the caller.
 */
#ifndef SLUICE_CLI_PRINT_COLUMNS_H
#define SLUICE_CLI_PRINT_COLUMNS_H

#include <stdint.h>
#include <stdio.h>

#define COLUMNS_MAX 16u

struct columns {
    unsigned columns, cells; /* cells filled */
    bool separators;
    bool right[COLUMNS_MAX];
    char **cell;
    size_t room;
};

/* align: one letter a column, 'l' or 'r'. separators: thousands separators in numbers. heads: the
 * first row, as for columns_head(); NULL: there is none. */
void columns_init(struct columns *t, const char *align, bool separators, const char *heads);
/* The same on the heap. */
struct columns *columns_open(const char *align, bool separators, const char *heads);
/* Prints the rows that are left on stdout, and frees the table. */
void columns_close(struct columns *t);
void columns_fini(struct columns *t);

void columns_text(struct columns *t, const char *format, ...) __attribute__((format(printf, 2, 3)));
/* A cell for each of the names, like "type|events|". */
void columns_head(struct columns *t, const char *names);
/* Two cells. */
void columns_pair(struct columns *t, const char *key, const char *value);
void columns_row(struct columns *t, const char *key, const char *format, ...)
    __attribute__((format(printf, 3, 4)));
/* Three cells. */
void columns_count(struct columns *t, const char *key, uint64_t n, const char *note);
void columns_number(struct columns *t, uint64_t n);
/* Something a second. Small numbers have a decimal. */
void columns_rate(struct columns *t, double rate);

/* Prints the table and empties it. indent: spaces before every row. */
void columns_print(struct columns *t, FILE *f, unsigned indent);
/* The same behind an empty line, but only if the table has more than its heads. */
void columns_print_any(struct columns *t, FILE *f, unsigned indent);

/* 1234567 as "1,234,567" (or without separators); ret has 27 bytes or more. */
#define COLUMNS_NUMBER_BYTES 32u
const char *columns_number_text(char ret[COLUMNS_NUMBER_BYTES], uint64_t n, bool separators);

#endif
