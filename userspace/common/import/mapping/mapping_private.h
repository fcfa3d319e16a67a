/*
 * mapping_private.h - a compiled mapping, for the files of this folder.
 *
 * A mapping is a tree of cases, whose root is the file itself. Each case without cases of its own
 * lists all fields of its events, also those that it has from the cases around it.
 */
#ifndef SLUICE_IMPORT_MAPPING_MAPPING_PRIVATE_H
#define SLUICE_IMPORT_MAPPING_MAPPING_PRIVATE_H

#include "import/csv/local_time.h"
#include "import/json/quick_json_private.h"
#include "import/mapping/mapping.h"

#define COUNT(array) (sizeof(array) / sizeof *(array))

#define MAPPING_CASES_MAX        64u
#define MAPPING_CASE_FIELDS_MAX  64u
#define MAPPING_FIELDS_MAX       256u /* a level has four */
#define MAPPING_PATHS_MAX        512u
#define MAPPING_STEPS_MAX        1024u
#define MAPPING_TESTS_MAX        128u
#define MAPPING_PARTS_MAX        16u /* of a join or a digest */
#define MAPPING_SLOTS_MAX        32u /* paths into the file's name, and numbered ones */
#define MAPPING_UNCHANGED_FIELDS 6u

/* One step of a path: to a member of an object, or to a value of a list. */
struct mapping_step {
    const char *name;    /* NULL: into a list */
    uint32_t number;     /* the name's bytes, or the place in the list */
    uint64_t head, mask; /* the name's first eight bytes, and those of them that it has */
};

/* Where a path begins. */
enum mapping_base {
    BASE_RECORD,
    BASE_ROOT,     /* $ */
    BASE_PARENT,   /* $parent */
    BASE_KEY,      /* $key */
    BASE_FILE,     /* $file.NAME */
    BASE_NUMBERED, /* the name of columns, with {n} for the number of a level */
};

struct mapping_path {
    const struct mapping_step *step, *end; /* no steps: the whole object */
    uint64_t bit;                          /* json_name_bit() of the first step, or all bits */
    const char *text;                      /* as it is written */
    uint16_t number;                       /* among the mapping's paths */
    uint8_t base, slot;                    /* slot: of BASE_FILE and BASE_NUMBERED */
};

struct mapping_paths {
    const struct mapping_path *at, *end;
};

/* A value that the mapping lists, and what it stands for. */
struct mapping_word {
    struct text written, plain; /* plain: see mapping_word_find() */
    struct text means;
    uint64_t bits; /* in a table of flags */
};

struct mapping_words {
    const struct mapping_word *at, *end;
};

/* The units of times beside those of enum form_time_unit. */
enum { MAPPING_UNIT_UNSAID = -1, MAPPING_UNIT_AUTO = -2 };

/* The fields of a level. Its side has the member AGGRESSOR. */
enum { LEVEL_PRICE, LEVEL_SIZE, LEVEL_ORDERS, LEVEL_SIDE, LEVEL_FIELDS };

struct mapping_field {
    const char *name;           /* of an attribute: its key */
    uint8_t member;             /* enum member */
    uint8_t details;            /* the tags of the details that have it, as bits; 0: all events */
    uint8_t type;               /* a built-in type that is a constant, or 0 */
    uint8_t unchanged;          /* its place in a symbol's memory, from 1; 0: it has none */
    bool optional, digests;     /* digests: `parts` are hashed, not joined */
    bool skips_empty;           /* a join needs only its first part, and trims all */
    bool arrival;               /* the default is the time of arrival */
    bool is_changed;            /* on its way from a path, by one of the keys up to `otherwise` */
    struct mapping_paths from;  /* the first one that has a value counts */
    struct mapping_paths parts; /* if none has */
    uint64_t bits;              /* an object without any of these names gives it nothing to do */
    uint64_t rival_bits;        /* an object with two of these names may have two values for it */
    const char *separator;      /* of joined parts or codes; NULL: the usual one */
    struct text fallback;       /* the constant or the default */
    bool keeps_blanks, upper;
    const char *extract, *split;
    struct mapping_words none, values, flags;
    const char *otherwise;
    uint32_t bytes_max;   /* texts */
    int unit;             /* decimals: of 10^-unit; times: enum form_time_unit, or above */
    int round;            /* decimals; TEXT_EXACT: not rounded */
    bool unit_if_whole;   /* decimals: one with a point is the value */
    uint64_t whole_below; /* decimals: a smaller one with a fraction shows another unit */
    bool is_end;          /* a length: its value is the time at which the bar ends */
    bool is_zone_fixed;   /* times: the user's zone does not replace it */
    bool in_level;
    bool may_lack;               /* a level's price: without it there is no level */
    struct local_time local;     /* times */
    struct mapping_paths date;   /* times of day */
    struct mapping_paths worth;  /* a volume; its own paths are in `parts` then */
    struct mapping_field *level; /* levels: LEVEL_FIELDS of them */
    bool is_numbered, has_sides; /* levels */
    struct mapping_paths same;   /* levels: rows are one book while these stay the same */
};

/* Other names of a trade's price. A format like `open` does not read them, because that would
 * change the events of objects without `price`, but it warns if they contradict the price. */
#define MAPPING_PRICE_NAMES "last", "lastPrice", "last_price", "tradePrice", "trade_price", "px"

/* A size is required if its price is among the members `seen`. */
static inline bool mapping_field_is_required(const struct mapping_field *f, uint64_t seen)
{
    const uint64_t always = BIT(SOURCE) | BIT(ID) | BIT(TIMESTAMP) | OHLC | BIT(VOLUME) |
                            BIT(LENGTH) | ((seen & BIT(CANCELS)) == 0 ? BIT(PRICE) : 0);
    const uint64_t sized = BIT(PRICE) | BIT(BID_PRICE) | BIT(ASK_PRICE);

    static_assert(SIZE == PRICE + 1 && BID_SIZE == BID_PRICE + 1 && ASK_SIZE == ASK_PRICE + 1,
                  "each size follows its price");
    return !f->optional && !f->arrival && (BIT(f->member) & (always | (seen & sized) << 1)) != 0;
}

enum mapping_test_kind { TEST_IS, TEST_LIKE, TEST_BITS, TEST_EXISTS };

struct mapping_test {
    const struct mapping_path *path;
    enum mapping_test_kind kind;
    bool is_negated;
    struct mapping_words words; /* values, patterns or masks, of which one has to fit */
};

/* Where the record of a single order has the values that are no fields of an event. */
struct mapping_order {
    struct mapping_paths action, side, id, flags, instrument;
};

struct mapping_case {
    const struct mapping_test *test, *tests_end;
    struct mapping_paths each;
    uint64_t doubted_fields;    /* those that mapper_doubts_find() checks, as bits */
    const char *skip;           /* why its records are left out, or NULL */
    const char *refuse;         /* why an input with such a record is not of this format, or NULL */
    struct mapping_words path;  /* patterns, of which the file's path has to fit one */
    struct mapping_order order; /* action.at NULL: its records are no orders */
    bool also;                  /* the cases after it are tried, too */
    const struct mapping_case *first, *next;
    uint32_t fields;
    const struct mapping_field *field[MAPPING_CASE_FIELDS_MAX]; /* the type first, levels last */
    struct mapping_words file, header;                          /* of `recognise` */
};

enum mapping_input { MAPPING_JSON, MAPPING_CSV, MAPPING_DYNAMODB, MAPPING_EVENTBRIDGE };
enum mapping_rest { MAPPING_KEEP, MAPPING_WHOLE, MAPPING_DROP, MAPPING_REFUSE };

struct mapping {
    struct yaml_doc doc; /* has the texts */
    const char *description, *documentation;
    enum mapping_input input;
    enum mapping_rest rest;
    bool stores_invalid; /* as an event of another type */
    bool rounds;         /* prices and sizes lose the decimals that do not fit */
    bool is_extended;    /* see mapping.h for these three */
    bool walks_lists;
    bool allows_no_levels;
    bool has_bars, has_content_ids, has_row_ids, has_decimal_comma;
    bool id_lacks_volume;
    bool has_path_cases;
    bool can_refuse_input; /* it has the key refuse or whole_below */
    bool reads_whole_row;  /* as a JSON object */
    bool needs_symbol, needs_date, needs_zone;
    bool is_in_order;     /* the records are as a feed has sent them */
    bool may_have_header; /* beside `columns` */
    char separator;
    const struct yaml_node *columns; /* a list, or a list of lists; NULL: a table has a header */
    struct mapping_words file;       /* patterns of its name */
    struct mapping_paths ignored;
    const struct mapping_case *recognise;
    struct mapping_word *word; /* room for all values of the file */
    uint32_t words, cases, tests, fields, paths, steps, slots;
    struct mapping_case kase[MAPPING_CASES_MAX]; /* the first is the root */
    struct mapping_test test[MAPPING_TESTS_MAX];
    struct mapping_field field[MAPPING_FIELDS_MAX];
    struct mapping_path path[MAPPING_PATHS_MAX];
    struct mapping_step step[MAPPING_STEPS_MAX];
};

/* mapping_match.c */
/* True as true, 007 as 7, 1.50 as 1.5, and anything else as it is. */
struct text mapping_text_plain(struct text v);
/* The word that is written so, or else one that has the same plain spelling, or NULL. */
const struct mapping_word *mapping_word_find(struct mapping_words words, struct text v);
/* Does the text fit the pattern? *ret gets the part {name}, or with name NULL the last one in
 * braces; it stays as it is if the pattern has none. */
bool mapping_pattern_fits(const char *pattern, struct text v, const char *name, struct text *ret);
/* The same for the first of these patterns that fits the end of a file's path. */
bool mapping_file_fits(struct mapping_words patterns, const char *path, const char *name,
                       struct text *ret);

static inline struct text mapping_text(const char *text)
{
    return (struct text){ text, (uint32_t)strlen(text) };
}

/* The number of a built-in type, or 0. */
uint32_t mapping_type_find(const struct mapping *m, struct text v);

#endif
