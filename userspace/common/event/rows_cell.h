/*
 * rows_cell.h - the pieces of a row, for rows.c and rows_vectors.c. Each function writes into room
 * that its caller has made, and returns the end.
 *
 * Thread:  any; no state.
 */
#ifndef SLUICE_EVENT_ROWS_CELL_H
#define SLUICE_EVENT_ROWS_CELL_H

#include "event/rows.h"

/* The room for a cell's punctuation, and a number, a time or an enum's value; and with its key. */
#define ROWS_VALUE_BYTES (SCHEMA_NAME_MAX + 32u)
#define ROWS_CELL_BYTES  (sizeof(struct rows_key) + ROWS_VALUE_BYTES)
/* Each byte of a text needs so many more. */
#define ROWS_ESCAPE_BYTES 6u

static inline bool rows_are_json(const struct rows *r)
{
    return r->format != ROWS_CSV && r->format != ROWS_CSV_VERBATIM;
}

static inline char *rows_put_key(char *to, const struct rows_key *key)
{
    const unsigned bytes = key->bytes;

    memcpy(to, key->text, 16);
    for (unsigned at = 16; at < bytes; at += 16)
        memcpy(to + at, key->text + at, 16);
    return to + bytes;
}

/* Writes the comma between the rows of an array. */
static inline char *rows_put_separator(char *to, struct rows *r)
{
    const bool separates = r->is_array && r->has_rows;

    *to = ',';
    r->has_rows = true;
    return to + separates;
}

/* Writes untrusted text. ROWS_CSV makes a spreadsheet show it, and not compute it. */
char *rows_put_text(char *to, const struct rows *r, const char *text, size_t bytes);
char *rows_put_time(char *to, const struct rows *r, uint64_t ns);

/* Writes a markout's column, in JSON with its key. Without a value, it writes nothing. */
char *rows_put_markout(char *to, const struct rows *r, const struct markout *of_row,
                       unsigned column);

struct event_view;

/* Appends the cell of a chosen member to r->out, for which it makes room. A comma follows the cell,
 * unless JSON leaves it out. Returns 0 or an error. */
int rows_add_member(struct rows *r, struct event_view *view, unsigned column);

/* Writes a scalar of a schema. In CSV, an empty text has quotes, since it is a value. */
static inline char *rows_put_value(char *to, const struct rows *r, struct value v)
{
    if (v.kind != VALUE_TEXT)
        return mempcpy(to, v.text, v.bytes);
    return v.bytes > 0 ? rows_put_text(to, r, v.text, v.bytes) : stpcpy(to, "\"\"");
}

#endif
