/*
 * table_reader.h - reads a table from memory, for tests, and describes each row in short.
 */
#ifndef SLUICE_TESTS_TABLE_READER_H
#define SLUICE_TESTS_TABLE_READER_H

#include <stddef.h>
#include <stdint.h>

#include "import/csv/read_csv.h"

struct table_reader {
    struct read_csv csv;
    struct form form;
    FILE *in;
    int begun; /* result of read_csv_init() */
};

/* options: pairs of name and value, then NULL; a flag has the value "". */
void table_begin(struct table_reader *t, const char *text, size_t bytes, ...)
    __attribute__((sentinel));
void table_end(struct table_reader *t);

/* Fails the test unless the next row is an event. */
const sluice_v1_Event *table_event(struct table_reader *t);
/* Fails the test unless the next row, or the header, is refused with these words. */
void table_refuses(struct table_reader *t, const char *words);
/* Fails the test if there are more rows. Ends the reader, too. */
void table_is_over(struct table_reader *t);

#endif
