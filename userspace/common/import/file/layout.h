/*
 * layout.h - finds out from the beginning of a text whether it is a table or JSON, and where its
 * records are: the separator, title lines and header of a table, or the list within an object.
 *
 * Thread:  one layout, one thread.
 * Memory:  a copy of the beginning, and two readers of rows.
 * Errors:  -EINVAL and layout.error, which goes on from the file's name.
 */
#ifndef SLUICE_IMPORT_FILE_LAYOUT_H
#define SLUICE_IMPORT_FILE_LAYOUT_H

#include "import/csv/csv_wide.h"

#define LAYOUT_LISTS_MAX  8u
#define LAYOUT_NAME_BYTES 64u

enum layout_kind { LAYOUT_UNSAID, LAYOUT_EMPTY, LAYOUT_TABLE, LAYOUT_JSON };

/* A list of objects or lists within the object that is the whole file. */
struct layout_list {
    char name[LAYOUT_NAME_BYTES];
    size_t at; /* of its bracket */
    unsigned depth;
};

struct layout {
    char *text; /* the beginning in UTF-8, terminated; of a table only whole lines */
    size_t bytes;
    bool is_all; /* the beginning is the whole input */
    enum encoding encoding;
    enum layout_kind kind;

    char separator;
    uint32_t title_lines, units_line; /* as in struct input */
    bool has_header;
    struct csv_wide wide;   /* after layout_widen() */
    bool has_end_separator; /* the caller's, for layout_rows() */

    bool is_list;          /* the records are in a list at the top, */
    bool has_list_records; /* or are lists themselves, one after the other */
    struct layout_list list[LAYOUT_LISTS_MAX];
    unsigned lists;

    struct csv_row row; /* for layout_rows() */
    size_t row_at;
    char error[320];
};

/* is_all: the head is the whole input. kind and separator: what the user has said, or 0.
 * layout_fini() is due in any case. */
int layout_find(struct layout *l, const void *head, size_t bytes, bool is_all,
                enum layout_kind kind, char separator);
void layout_fini(struct layout *l);

/* Looks for a header with tickers, and from then on reads the table as csv_wide.h says. */
bool layout_widen(struct layout *l);
/* Begins to read the table's first rows from its header on, by csv_row_read(). Returns NULL without
 * memory. */
struct csv_row *layout_rows(struct layout *l);
/* Finds the next whole JSON record. *at begins as 0, or after the bracket of one of l->list.
 * Returns its bytes, which end at *at, or 0. */
size_t layout_record(const struct layout *l, size_t *at);

bool layout_is_blank(const char *line, size_t bytes, char separator);
/* Does the line sum up the rows above it, even if it could be read as an event? */
bool layout_is_total(const char *line, size_t bytes, char separator);
/* Is a line that is no event a total, a comment or a sentence? These may stand between rows. */
bool layout_is_remark(const char *line, size_t bytes, char separator);
/* Is it that, or any other text that may be a note below the table? */
bool layout_is_footer(const char *line, size_t bytes, char separator);
/* Is the row that was read last such a text, which no row follows? Further up it may be a heading
 * or a broken row. This waits for the following lines. */
bool layout_is_closing_note(struct csv_row *row);

#endif
