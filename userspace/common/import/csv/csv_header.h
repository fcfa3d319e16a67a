/*
 * csv_header.h - which field of an event each column of a table is.
 *
 * The header is the first line that is not blank; the separator is the one that gives the most
 * names that are known. Names count without letter case, blanks, "_" and "-". The user's --map goes
 * before the names of fields. Nothing is guessed: a column that means nothing is refused with the
 * options that say what becomes of it, and so are two columns that mean the same.
 *
 * An export, which Sluice has written itself, is known by the columns that Sluice adds to an event.
 *
 * Thread:  one reader, one thread.
 * Memory:  the names; csv_header_fini().
 * Errors:  as csv_row.h.
 */
#ifndef SLUICE_IMPORT_CSV_CSV_HEADER_H
#define SLUICE_IMPORT_CSV_CSV_HEADER_H

#include "import/csv/csv_row.h"
#include "import/csv/table_options.h"
#include "import/event_form.h"

#define CSV_DETAILS (sluice_v1_Event_bar_tag - sluice_v1_Event_trade_tag + 1)

/* How a cell is to be read before it is one of the field. */
enum csv_words {
    CSV_AS_IT_IS,
    CSV_SIDE,           /* who was the aggressor: buy, B, bid; sell, S, ask, A; N for nobody */
    CSV_MAKER_SIDE,     /* the same words for the other one */
    CSV_BUYER_IS_MAKER, /* true: the seller was the aggressor */
    CSV_BODY_TEXT,      /* of an export: the text itself, whatever it begins with */
    CSV_BODY_BASE64,
    CSV_DAY,        /* no field: of the row's times of day */
    CSV_ATTRIBUTES, /* of an export: all of them, as a JSON object */
    CSV_EXTRA,      /* of an export: this and the next three make Event.extra */
    CSV_ENVELOPE,
    CSV_TIME_ASSIGNED,
    CSV_IS_WHOLE,
    CSV_ORDER_ACTION, /* no field: of a feed of orders, in which only some rows are trades */
    CSV_NOTHING,      /* no field and no name: it has to be empty */
};

#define CSV_HEADER_NOT_UTF8                                                                        \
    "its header is not UTF-8, so names beyond ASCII are not found: save the file as UTF-8, or "    \
    "convert it (iconv -f GBK -t UTF-8, if that is its encoding)"

struct csv_column {
    char *name; /* as the table has it */
    unsigned cell;
    const struct form_field *event;               /* a field of all events, or */
    const struct form_field *detail[CSV_DETAILS]; /* of some types, or */
    char *key;                                    /* an attribute */
    enum csv_words words;
    bool is_size;
    bool blanks_count; /* places in the text have a meaning */
};

struct csv_header {
    struct csv_column column[CSV_COLUMNS_MAX]; /* first the type and the day */
    unsigned columns;
    unsigned cells, cells_min; /* of a row; behind the last name nothing has to be */
    unsigned symbol_cell[TABLE_SYMBOL_PARTS_MAX]; /* of table_options.symbol_part */
    unsigned only_cell[TABLE_ONLYS_MAX];
    bool has_type, has_day;
    bool is_taken;     /* all columns were looked at, also if some are refused */
    bool has_bars;     /* else columns such as `volume` are no fields */
    bool is_export;    /* Sluice has written the table: event/rows.h */
    int verbatim_cell; /* of an export: says that no text of the row has a guard; -1: none */
    char *text;        /* all names, each terminated */
};

/* Reads it, and sets the row's separator. csv_header_fini() is due in any case. */
int csv_header_read(struct csv_header *h, struct csv_row *row, const struct table_options *o);
void csv_header_fini(struct csv_header *h);

/* Are these the same name? */
bool csv_name_is(const char *a, const char *b);
/* The field that a column of this name is without any option, as event.proto names it, or NULL. */
const char *csv_name_field(const char *name);
/* The same field itself; NULL also for an attribute or a day. */
const struct form_field *csv_name_find(const char *name);

/* The column's field, of the first type that has it; NULL if it is none. */
const struct form_field *csv_column_field(const struct csv_column *c);
bool csv_column_is_text(const struct csv_column *c);
/* Is there a column for this field, by its name in event.proto? */
bool csv_header_has(const struct csv_header *h, const char *field);

/* For a row that is no event: is it a header, as where several tables were put one behind the
 * other? */
enum csv_again { CSV_NO_HEADER, CSV_SAME_HEADER, CSV_OTHER_HEADER };
enum csv_again csv_header_again(const struct csv_header *h, struct csv_row *row,
                                const struct table_options *o);

#endif
