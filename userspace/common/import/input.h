/*
 * input.h - where a reader gets its bytes, and what is known about their layout beforehand.
 *
 * For a plain stream, `&(struct input){ .file = f }` is enough. import/file/ fills in the rest.
 * Readers copy the struct, and borrow what it points to.
 */
#ifndef SLUICE_IMPORT_INPUT_H
#define SLUICE_IMPORT_INPUT_H

#include <stdint.h>
#include <stdio.h>
#include <sys/types.h>

struct csv_wide;

struct input {
    FILE *file; /* only its descriptor is read, if it has one; NULL: the two functions */
    /* Returns the bytes that are there, and waits only if there are none. 0 is the end. */
    ssize_t (*read)(void *arg, void *to, size_t bytes_max);
    bool (*ready)(void *arg); /* false: read() may take long */
    void *arg;
    bool is_whole; /* with the functions: it ends where its writer ended, as a pipe may not */

    char separator;              /* of a table; 0: the reader finds it */
    uint32_t title_lines;        /* stand above the table, or above the JSON */
    uint32_t units_line;         /* the number of a line with units, which is no row; or 0 */
    bool has_end_separator;      /* one more ends each row */
    const struct csv_wide *wide; /* its columns for each ticker, or NULL */
    /* Says that a line is no row of the table. May be NULL. */
    bool (*is_skipped)(void *arg, const char *line, size_t bytes);
    void *skip_arg;

    size_t object_bytes_max; /* of JSON; 0: JSON_LINE_BYTES_MAX */
    bool is_stream;          /* its values are found without regard to lines */
    bool has_list_records;   /* a list at the top is one record */
    size_t list_at;          /* the records are in the list that begins at this byte, */
    unsigned list_depth;     /* within so many objects */
    bool has_other_lists;    /* and the user knows that they may have more lists */
};

#endif
