/*
 * survey.h - what the first records of a file have in each column, or in each member of an object.
 *
 * Thread:  one survey, one thread.
 * Memory:  the struct, about 700 KiB.
 */
#ifndef SLUICE_IMPORT_FILE_SURVEY_H
#define SLUICE_IMPORT_FILE_SURVEY_H

#include "base/json/json_tree.h"
#include "import/csv/number_style.h"
#include "import/csv/table_options.h"
#include "import/event_form.h"
#include "import/file/layout.h"

#define SURVEY_NAME_BYTES  128u
#define SURVEY_VALUE_BYTES 48u
#define SURVEY_NUMBERS_MAX 64u
#define SURVEY_STEPS_MAX   512u
#define SURVEY_SHAPE_SLOTS 128u
#define SURVEY_OUTER_MAX   16u
#define SURVEY_WORDS_MAX   12u
#define SURVEY_WORD_BYTES  24u

/* Kinds of values, as bits. A value may be of several. */
enum survey_kind {
    SURVEY_DAY = 1,          /* a date alone */
    SURVEY_CLOCK = 2,        /* a time of day */
    SURVEY_LOCAL = 4,        /* both, without a zone */
    SURVEY_ZONED = 8,        /* both, with one */
    SURVEY_EPOCH = 16,       /* a number that is a time since 1980 in some unit */
    SURVEY_NEEDS_ORDER = 32, /* a date that ends with its year, */
    SURVEY_DAY_FIRST = 64,   /* and can only begin with its day */
    SURVEY_MONTH_FIRST = 128,
    SURVEY_TYPE = 256,               /* the name or number of an event's type */
    SURVEY_BOOK_SIDE = 512,          /* bid or ask */
    SURVEY_SIDE = 1024,              /* a word for the buyer, the seller or neither */
    SURVEY_NESTED = 2048,            /* an object or a list */
    SURVEY_SET = 4096,               /* neither 0 nor false */
    SURVEY_ADORNED = 8192,           /* a number with separators or a currency */
    SURVEY_SERIAL = 16384,           /* a number that is a spreadsheet's date since 1980, */
    SURVEY_FRACTION = 32768,         /* with a time of day */
    SURVEY_SHORT_YEAR = 65536,       /* a date of numbers whose year has two digits */
    SURVEY_AFTER_MIDNIGHT = 1 << 17, /* it has a time of day with colons, other than 00:00 */
    SURVEY_SHORT_STAMP = 1 << 18, /* a SURVEY_EPOCH that is also YYMMDDhhmm, or that with seconds */
    SURVEY_WHOLE_M = 1 << 19,     /* like 25M */
    SURVEY_K = 1 << 20,           /* like 1.5K */
    SURVEY_NO_TRADE = 1 << 21,    /* it has a word such as cancelled or quote */
    SURVEY_SPACED = 1 << 22,      /* like 110 165, which may count 32nds */
    SURVEY_NO_32NDS = 1 << 23,    /* a number other than 0 that survey_bond_price() refuses */
    SURVEY_PADDED = 1 << 24,      /* like 034200, which may count from midnight, */
    SURVEY_NO_CLOCK = 1 << 25,    /* and like 034275, which cannot be HHMMSS */
    SURVEY_BID_OR_ASK = 1 << 26,  /* such a word in full */
    SURVEY_EXPONENT = 1 << 27,    /* like 1.2E+11 */
    SURVEY_BOOKING = 1 << 28,     /* it has a word such as dividend or deposit */
    SURVEY_NOT_POSITIVE = 1 << 29, /* a number that is 0 or negative */
    SURVEY_PRICE_UNIT = 1 << 30,   /* it has a word such as cents */
};

#define SURVEY_NO_TRADE_WORDS                                                                      \
    " cancel canceled cancelled cancellation cxl bust busted corrected correction rejected "       \
    "expired deleted void voided failed unfilled working quote "
#define SURVEY_BOOKING_WORDS                                                                       \
    " dividend dividends div interest deposit withdrawal transfer split fee tax journal "
#define SURVEY_TIMES (SURVEY_LOCAL | SURVEY_ZONED | SURVEY_EPOCH)

/* The bit of a capital in survey_column.letters, and that of any longer or other value. */
#define SURVEY_LETTER(capital) (1u << ((capital) - 'A'))
#define SURVEY_NO_LETTER       (1u << 26)

/* How a value compares with the one before it. A text that changes counts as rising. */
enum survey_step { SURVEY_NO_STEP, SURVEY_STAYS, SURVEY_RISES, SURVEY_FALLS };

/* The steps of a time of day in one direction. */
struct survey_clock_steps {
    unsigned plain;
    unsigned over_midnight; /* as from 23:50 to 00:10, for the direction to later times */
};

/* A value may be a time of day in several ways: as a count since midnight in one of the units of
 * enum form_time_unit, or as a clock with or without colons. */
enum { SURVEY_READ_CLOCK = FORM_TIME_S + 1, SURVEY_READINGS };

/* The steps of a column's times of day, in one of these readings. */
struct survey_clock {
    bool has_begun;
    int last_s;
    struct survey_clock_steps later, earlier;
};

struct survey_column {
    char name[SURVEY_NAME_BYTES];
    char first[SURVEY_VALUE_BYTES]; /* the first value, for messages */
    char doubt[SURVEY_VALUE_BYTES]; /* the first like 1,234 or 1.234 */
    unsigned kinds, first_kinds;    /* of any value; of the first */
    unsigned looks;                 /* enum number_look of any value */
    enum form_time_unit unit;       /* of the first SURVEY_EPOCH */
    bool has_other_unit;
    bool has_true; /* JSON's true, which is no value for the plan */
    bool has_list;
    bool has_row_keys; /* an object whose first key is a number or a time */
    size_t longest;
    /* Of dates like 13-Mar-24: the two numbers of the last one, and how often each has changed. */
    int outer[2];
    unsigned changes[2];

    /* The rest is for doubts.c. */
    char
        odd[SURVEY_VALUE_BYTES]; /* the last value that has brought a doubtful kind, for messages */
    char word[SURVEY_WORDS_MAX][SURVEY_WORD_BYTES]; /* its different values, */
    unsigned words;                                 /* unless this is above SURVEY_WORDS_MAX */
    bool has_point_zero, has_other_point;           /* numbers like 1.0; and like 1.1 */
    unsigned fraction_digits;     /* how many decimals its seconds have, as bits */
    bool has_padded_fraction;     /* like 09:30:00.05 */
    unsigned common_kinds;        /* of every value */
    unsigned values, runs;        /* a run is a stretch of equal values */
    uint64_t digest, last_digest; /* of all values; of the last one */
    double sum, last_number;      /* of the first SURVEY_NUMBERS_MAX values */
    uint32_t letters;             /* its values that are one letter, as SURVEY_LETTER() */
    uint32_t hours;               /* of its times of day, as bits */
    int last_hour;
    bool has_hour_wrapped; /* an hour from 1 to 5 has followed one near noon */
    struct survey_clock clock[SURVEY_READINGS];

    /* Of the values in the first records. */
    uint16_t record_digest[SURVEY_NUMBERS_MAX]; /* 0: the record has none */
    double record_number[SURVEY_NUMBERS_MAX];   /* 1,234 and 1.234 as with a decimal point */
    uint8_t record_look[SURVEY_NUMBERS_MAX];    /* enum number_look */
    uint8_t step[SURVEY_STEPS_MAX];             /* enum survey_step */
    double lowest, highest, previous;

    /* Of prices like 110.16. */
    uint32_t hundredths; /* as bits */
    uint64_t wholes;     /* as bits, modulo 64 */
    unsigned last_whole, whole_runs;

    uint32_t shape[SURVEY_SHAPE_SLOTS]; /* a hash set of survey_late.c; 0: a free slot */
    unsigned shapes;
    bool ignores_shapes; /* they are too many, or the plan has no use for them */
    /* Set by the plan: the values are times on the day of --date, in this reading. */
    bool is_on_given_day;
    unsigned reading;
};

/* The members of the object around a JSON list whose names may mean a zone or a unit. */
struct survey_outer {
    struct survey_column member[SURVEY_OUTER_MAX];
    unsigned members;
    struct survey_scan {
        char key[SURVEY_NAME_BYTES], word[SURVEY_NAME_BYTES];
        size_t word_bytes;
        unsigned lists; /* that are open */
        bool in_text, is_escaped;
    } scan;
};

struct survey {
    struct survey_outer outer;
    struct survey_column column[CSV_COLUMNS_MAX];
    unsigned columns, records;
    /* The first rows of a table with one cell more than its header; those with a value there. */
    unsigned longer_rows, filled_longer_rows;
    size_t records_at;    /* of JSON: as for layout_record() */
    unsigned list_values; /* of the first JSON record that is a list; 0: none is */
    bool is_by_place;     /* the columns are the places in such lists */
    bool has_subtotals;
    const struct table_options *filter; /* whose `only` the surveyed records have passed, or NULL */
    bool has_stray; /* the last record of survey_late_json() has a value without a column */
};

#define SURVEY_EACH(c, s)                                                                          \
    for (const struct survey_column *c = (s)->column; c < (s)->column + (s)->columns; c++)

/* Of the options, these two use `columns` and `only`. If that takes none of the first records, they
 * survey all of them. Returns 0, or -EINVAL with l->error. */
int survey_table(struct survey *s, struct layout *l, const struct table_options *o);
/* at: as for layout_record(). */
void survey_json(struct survey *s, const struct layout *l, size_t at,
                 const struct table_options *o);
/* The steps of these two. Records count from 0. */
void survey_row_add(struct survey *s, const struct csv_row *row);
void survey_value_add(struct survey_column *c, unsigned record, const char *value, size_t bytes);
/* Returns the place of the column with this name, or else with a name like it, or -1. The name ""
 * finds the first column without one. */
int survey_find(const struct survey *s, const char *name);

/* A walk reads the surveyed records once more, and a table's header before them. */
struct survey_walk {
    const struct survey *survey;
    const struct layout *layout;
    struct csv_row *row;   /* of a table */
    struct json_tree tree; /* of a JSON record, */
    size_t at;             /* and its end */
};

void survey_walk_init(struct survey_walk *w, const struct survey *s, struct layout *l);
void survey_walk_fini(struct survey_walk *w);
bool survey_walk_next(struct survey_walk *w);
/* Writes the beginning of the record's value in the column, or "" if it has none or c is NULL. */
void survey_walk_text(struct survey_walk *w, const struct survey_column *c,
                      char ret[SURVEY_VALUE_BYTES]);

/* Is it one of these words, which have blanks around them? Letter case does not count. */
bool survey_is_among(const char *text, const char *words);

/* survey_evidence.c */
/* Notes a value that is not empty. Returns its kinds, with those that only the doubts need. */
unsigned survey_evidence_add(struct survey_column *c, unsigned record, const char *text,
                             enum number_look look, unsigned kinds);
/* Has the column only values of this list, which is as for survey_is_among()? */
bool survey_has_only(const struct survey_column *c, const char *words);
unsigned survey_steps(const struct survey_column *c, enum survey_step step);
/* Returns the seconds since midnight of a value without colons, or -1 if it has none in this
 * reading. */
int survey_number_clock_s(const char *text, size_t bytes, unsigned reading);
/* Do times like 034200 seem to count from midnight, and not to be HHMMSS? */
bool survey_has_padded_counts(const struct survey_column *c);
/* Returns 11016 for a bond's price like 110.16 or 110.165, or 0 if it cannot count 32nds. */
unsigned survey_bond_price(const char *text, size_t bytes);

/* survey_outer.c: reads the object in the file's beginning. The object may go on after a long list,
 * so a reader passes each byte after the list to the second function. */
void survey_outer_begin(struct survey_outer *o, const struct layout *l);
void survey_outer_byte_add(void *outer, char c);

/* survey_late.c: for each record that has become an event, with its number in the file. These add
 * no columns. They return true if a value has a new shape. */
bool survey_late_row(struct survey *s, uint64_t record, const struct csv_row *row);
bool survey_late_json(struct survey *s, uint64_t record, const struct json_tree *tree);
/* Has the record's member or value at this place no column, and more than null or ""? */
bool survey_is_stray(const struct survey *s, const struct json_node *n, unsigned place);

#endif
