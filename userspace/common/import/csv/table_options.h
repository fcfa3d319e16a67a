/*
 * table_options.h - what a user says of a table that the table does not say itself.
 *
 * They have the same names wherever tables are read. docs/reference/json-and-csv.md explains them.
 *
 * Thread:  set before reading, not changed afterwards.
 * Memory:  borrows the texts.
 * Errors:  a sentence without its end, for whoever gave the option.
 */
#ifndef SLUICE_IMPORT_CSV_TABLE_OPTIONS_H
#define SLUICE_IMPORT_CSV_TABLE_OPTIONS_H

#include <stddef.h>

#include "import/csv/local_time.h"
#include "import/csv/number_style.h"

#define TABLE_MAPS_MAX         64u
#define TABLE_SYMBOL_PARTS_MAX 8u
#define TABLE_SYMBOL_SEPARATOR "_"
#define TABLE_NAME_BYTES       128u
#define TABLE_ONLYS_MAX        8u

struct table_map {
    const char *column;  /* NULL: the one with the number `cell`, from 0 */
    size_t column_bytes; /* the text goes on with "=FIELD" */
    const char *field;
    unsigned cell;
};

/* One --only. */
struct table_only {
    char column[TABLE_NAME_BYTES];
    const char *values; /* with commas */
};

enum table_bar_time { TABLE_BAR_TIME_UNSAID, TABLE_BAR_START, TABLE_BAR_END };

/* Columns that complete the value of another one. */
enum table_part {
    TABLE_PART_FRACTION,  /* of the time's second */
    TABLE_PART_HALF_DAY,  /* AM or PM */
    TABLE_PART_VOLUME,    /* is added to the volume */
    TABLE_PART_LIQUIDITY, /* says whether the side is that of the maker or of the taker */
    TABLE_PARTS
};

#define TABLE_MAKER_WORDS "maker", "m", "true"
#define TABLE_TAKER_WORDS "taker", "t", "false"

#define TABLE_SALE_WORDS  "sell", "s", "ask", "a", "seller"
#define TABLE_SIGN_ADVICE "; --signed-sizes says that a negative size marks a sale"

/* What becomes of columns that mean nothing here. */
enum table_rest { TABLE_REST_REFUSE, TABLE_REST_SKIP, TABLE_REST_KEEP };

struct table_options {
    struct table_map map[TABLE_MAPS_MAX];
    unsigned maps;
    const char *type, *symbol; /* of rows that have none */
    const char *date;          /* of times of day: YYYY-MM-DD */
    const char *time_zone;     /* of times that name none */
    const char *columns;       /* their names, with commas, if the table has no header */
    const char *bar_length;    /* of bars that have none */
    /* The columns whose values are appended to the symbol. */
    char symbol_part[TABLE_SYMBOL_PARTS_MAX][TABLE_NAME_BYTES];
    unsigned symbol_parts;
    struct table_only only[TABLE_ONLYS_MAX];
    unsigned onlys;
    enum table_bar_time bar_time;
    struct number_style numbers;
    bool has_only_quotes; /* no column is of another type, so a row without prices is a quote */
    bool is_planned;      /* file/plan.h has filled these in */
    bool needs_times;     /* likewise: a row without a time does not get the present */
    /* From 1, or 0. The first is a bar's volume beside its own field, and does not count in its id.
     * The second has what was paid for that. */
    unsigned volume_column, turnover_column;
    unsigned part_column[TABLE_PARTS]; /* from 1, or 0 */
    uint64_t fraction_unit_ns;
    bool needs_size[3]; /* of a trade, a bid and an ask: the column has values, so none may lack */
    bool keeps_id_points; /* the trade id 1.0 is not 1, because there are others like 1.1 */
    bool day_is_time;     /* a row has only a day, and happened at its beginning */
    enum date_order date_order;
    enum table_rest rest;
    int price_decimals; /* whole prices are in units of 10^-price_decimals; 0: they are prices */
    bool has_time_unit; /* the user has named form.time_unit */
    bool has_padded_counts; /* with that unit, 034200 counts from midnight despite its zero */
    bool decimal_comma;
    bool signed_sizes; /* a trade with a negative size is a sale */
    bool row_ids;      /* rows without an id get one that is made of what they say */
    bool unended_last; /* from a pipe, too, the last row needs no end of its line */
    char separator;    /* 0: the header says it */
};

/* Sets one by its name; value is NULL for those that take none (table_option_is_flag()). Returns
 * NULL, or what is wrong with the value. */
const char *table_option_set(struct table_options *o, const char *name, const char *value);
bool table_option_is_flag(const char *name);
/* Is the value among those of this --only? Letter case and blanks around it do not count. */
bool table_only_takes(const struct table_only *only, const char *value, size_t bytes);
/* Is it one of TABLE_SALE_WORDS, likewise? */
bool table_side_is_sale(const char *side);

#endif
