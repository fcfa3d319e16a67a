/*
 * survey.h - what the first records of a file have in each column, or in each member of an object.
 *
 * Thread:  one survey, one thread.
 * Memory:  the struct, about 130 KiB.
 */
#ifndef SLUICE_IMPORT_FILE_SURVEY_H
#define SLUICE_IMPORT_FILE_SURVEY_H

#include "import/event_form.h"
#include "import/file/layout.h"

#define SURVEY_NAME_BYTES  128u
#define SURVEY_VALUE_BYTES 48u
#define SURVEY_NUMBERS_MAX 64u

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
};

struct survey_column {
    char name[SURVEY_NAME_BYTES];
    char first[SURVEY_VALUE_BYTES]; /* the first value, for messages */
    char doubt[SURVEY_VALUE_BYTES]; /* the first like 1,234 or 1.234 */
    unsigned kinds, first_kinds;    /* of any value; of the first */
    unsigned looks;                 /* enum number_look of any value */
    enum form_time_unit unit;       /* of the first SURVEY_EPOCH */
    bool has_other_unit;
    size_t longest;
    /* Of dates like 13-Mar-24: the two numbers of the last one, and how often each has changed. */
    int outer[2];
    unsigned changes[2];

    /* The rest is for plan_doubts.c. */
    unsigned common_kinds;        /* of every value */
    unsigned values, runs;        /* a run is a stretch of equal values */
    uint64_t digest, last_digest; /* of all values; of the last one */
    double sum, last_number;      /* of the first SURVEY_NUMBERS_MAX values */
    unsigned falls;               /* how many of those are below the one before */
    uint32_t hours;               /* of its times of day, as bits */
    int last_hour;
    bool has_hour_wrapped; /* an hour from 1 to 5 has followed one from 9 to 12 */
                           /* Of the values in the first records; 0: the record has none. */
    uint16_t record_digest[SURVEY_NUMBERS_MAX];
};

struct survey {
    struct survey_column column[CSV_COLUMNS_MAX];
    unsigned columns, records;
    size_t records_at;    /* of JSON: as for layout_record() */
    unsigned list_values; /* of the first JSON record that is a list; 0: none is */
    bool is_by_place;     /* the columns are the places in such lists */
};

/* names: those of the columns, with commas, or NULL. Returns 0, or -EINVAL with l->error. */
int survey_table(struct survey *s, struct layout *l, const char *names);
/* at: as for layout_record(). The names are for records that are lists. */
void survey_json(struct survey *s, const struct layout *l, size_t at, const char *names);
/* Returns the place of the column with this name, or else with a name like it, or -1. */
int survey_find(const struct survey *s, const char *name);

/* Is it one of these words, which have blanks around them? Letter case does not count. */
bool survey_is_among(const char *text, const char *words);

#endif
