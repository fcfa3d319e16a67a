/*
 * plan.h - decides which field each column of a plain table is, by its name and its first values,
 * and likewise for the members of flat JSON objects.
 *
 * A plan fills in only the options that the user has not given, and only those that the file
 * settles. It asks for all others in one sentence. Its choices are ordinary options of the reader,
 * so a later row that contradicts them is refused as it would be with the user's own.
 *
 * Thread:  one plan, one thread.
 * Memory:  the struct, about 900 KiB, and 8 MiB that only files with trade ids touch. It borrows
 *          the texts of the user's options.
 * Errors:  -EINVAL and plan.error, which goes on from the file's name.
 */
#ifndef SLUICE_IMPORT_FILE_PLAN_H
#define SLUICE_IMPORT_FILE_PLAN_H

#include "base/protobuf/wire.h"
#include "import/csv/csv_notice.h"
#include "import/csv/table_options.h"
#include "import/file/survey.h"
#include "net/trades/known_rows.h"

#define PLAN_LEFT_OUT     "-"
#define PLAN_OPTION_BYTES (8 * SURVEY_NAME_BYTES + 64)

/* What the header and the times of a file's bars show. */
enum plan_stamp {
    PLAN_STAMP_START,
    PLAN_STAMP_UNKNOWN,
    PLAN_STAMP_END,
    PLAN_STAMP_SUNDAY, /* of weeks, which vendors date on the Sunday before or after them */
};

#define PLAN_SUNDAY_DOUBT                                                                          \
    "Sundays, and a week may be dated on the Sunday before it or on its last day: --bar-time "     \
    "start reads the week that follows each date, and --bar-time end the week that leads up to it"

#define PLAN_START_WORDS " open opening opentime start starttime begin beginning from "
#define PLAN_END_WORDS   " close closing closetime end ending endtime "
#define PLAN_ORDER_SLOTS 1024u
#define PLAN_TRADE_SLOTS 131072u
#define PLAN_TRADE_CELLS 16u

/* The steps of the events' times within each series; see doubts_order.c. */
struct plan_order {
    struct plan_last {
        uint64_t series; /* a digest; 0: the slot is free */
        uint64_t first_ns, latest_ns, ns;
        /* The last jump of hours in each direction, until the series is back where it was. */
        struct plan_jump {
            uint64_t from_ns, line; /* 0: there is none */
            bool stays;             /* a further row has followed on the other side */
        } later, earlier;
        double price_step;  /* the last change of its price, without the sign */
        uint8_t detail[47]; /* the beginning of its last trade, quote or bar, with the prices */
        uint8_t detail_bytes;
    } last[PLAN_ORDER_SLOTS];
    struct plan_steps {
        uint64_t all, within_second, of_hours;
        uint64_t within_day, swapped, against_swapped; /* of the first of_hours */
        uint64_t example_line;
        uint64_t days;  /* steps to another day in UTC */
        uint64_t jumps; /* that stay */
        uint64_t turns; /* of these, those after which the series has come back */
        uint64_t turn_line;
    } later, earlier;
    uint64_t series;                 /* that have taken a free slot */
    uint64_t new_days, new_day_line; /* steps to a later day than the series has had */
};

/* The movements of the prices of each series; see doubts_prices.c. */
struct plan_prices {
    bool has_negative;
    uint64_t near_flips, far_flips; /* of the sign: near zero, and far from it */
    uint64_t flip_line;             /* of the first far one */
    double flip_from, flip_to;
    uint64_t snapshots, fresh_bars; /* bars that continue the one before them, and others */
};

/* The last trades by their ids; see doubts_ids.c. */
struct plan_trades {
    unsigned columns; /* without a field; 0: trades are not compared */
    uint16_t column[CSV_COLUMNS_MAX];
    bool is_said[CSV_COLUMNS_MAX]; /* of each of these: an option names it */
    uint64_t plans;                /* is part of each key, so the slots are never cleared */
    /* Ids that have come again within hours: for what may be the same trade, and for another. */
    uint64_t alike, reused;
    struct plan_repeat {
        uint64_t line, earlier_line;
        const struct survey_column *column; /* in which the rows differ */
        char id[SURVEY_VALUE_BYTES];
    } first_alike;
    struct plan_trade {
        uint64_t key, ns, line, price, size;
        uint32_t said, unsaid;          /* digests of those columns */
        uint8_t cell[PLAN_TRADE_CELLS]; /* and of each unsaid one */
    } slot[PLAN_TRADE_SLOTS];
};

/* An event of a planned file, and the record that it was made of. */
struct plan_row {
    const struct row_fields *fields;
    uint64_t series;    /* a digest of its type and symbol, other than 0 */
    struct wire detail; /* its trade, quote or bar; otherwise empty */
    uint64_t line;
    const struct csv_row *cells; /* of a table; NULL: `tree` has the record */
    const struct json_tree *tree;
};

struct plan {
    struct survey survey;
    struct table_options options; /* the user's on entry */
    enum form_time_unit unit;     /* likewise */
    bool has_source;              /* likewise: --source was given */
    bool keeps_ids;               /* likewise: rows without an id get none */
    bool has_now;                 /* likewise: rows without a time get the present */
    bool has_row_order;           /* likewise: --row-order was given */
    struct form_round round;      /* likewise */
    bool scales_all;              /* the unit of prices is also that of those with a point */

    const char *field[CSV_COLUMNS_MAX]; /* as --map names it, or PLAN_LEFT_OUT */
    char attribute[CSV_COLUMNS_MAX][SURVEY_NAME_BYTES + 12];
    char bar_length[24];
    /* Of bars, for the doubts; 0: unknown. A time without a zone counts as one in UTC. */
    uint64_t length_ns, first_ns;
    enum plan_stamp stamp;
    int32_t record_day[SURVEY_NUMBERS_MAX];
    bool is_newest_first;
    /* The choices that the values have corrected, or NULL: a field, PLAN_LEFT_OUT, or `attribute`
     * for a column that gets no field and raises no doubt. */
    const char *mended[CSV_COLUMNS_MAX];
    bool has_written_times; /* as dates and clocks */
    struct plan_order order;
    struct plan_prices prices;
    struct plan_trades trades;
    bool is_own; /* all columns are fields by their own names */
    char error[1024];
};

/* p->survey is done, and the members for the user's options are set. p->field is of use also after
 * an error. */
int plan_settle(struct plan *p, struct layout *l);
/* Only the style of the numbers, for a table that a mapping with this separator reads. */
void plan_numbers_for_mapping(struct plan *p, const struct layout *l, char separator);
/* Returns the column that is this field, or NULL. */
const struct survey_column *plan_column(const struct plan *p, const char *field);
/* Adds to plan.error, the one sentence that lists all that is missing. */
void plan_need(struct plan *p, const char *format, ...) __attribute__((format(printf, 2, 3)));
/* Writes the option --map, quoted for a shell, and returns ret. */
const char *plan_map_put(char ret[PLAN_OPTION_BYTES], const char *column, const char *field);
/* The same for --only. */
const char *plan_only_put(char ret[PLAN_OPTION_BYTES], const char *column, const char *values);
/* Writes the option --columns with the table's names, quoted for a shell, and returns ret. `before`
 * precedes the names, and the column `renamed`, unless it is NULL, gets the new name. */
const char *plan_columns_put(char ret[PLAN_OPTION_BYTES], const struct survey *s,
                             const char *before, const struct survey_column *renamed,
                             const char *new_name);

/* Is this field a price or a size, and is it a size? */
bool plan_is_amount(const char *field);
bool plan_is_size(const char *field);
/* May a column with this name mark cancelled trades? */
bool plan_may_mark_cancels(const char *name);

/* Do the ids come from all of a bar but its volume? */
bool plan_id_lacks_volume(const struct plan *p);

/* Has the column a spreadsheet's counts of days? */
bool plan_is_serial(const struct survey_column *c);

/* plan_values.c: these set the options of times and numbers, or say why they cannot. */
void plan_times_settle(struct plan *p);
void plan_numbers_settle(struct plan *p, const struct layout *l);
/* Sets options.signed_sizes if the first sales all have negative sizes. */
void plan_signs_settle(struct plan *p, struct layout *l);

/* plan_length.c: sets options.bar_length or says why it cannot, and sets the facts about bars. */
void plan_length_settle(struct plan *p, struct layout *l, bool are_times_settled);

/* Does a bar of a week or longer that has this date seem to end on it? */
bool plan_is_last_day(int32_t day, uint64_t length_ns);
/* Is it a bar of weeks whose date is a Sunday? */
bool plan_is_sunday_week(int32_t day, uint64_t length_ns);

/* plan_volume.c: sets options.volume_column and turnover_column, of the columns that are free. */
void plan_volume_find(struct plan *p);

/* doubts.c: reports each choice of a settled plan that may be wrong, unless the user's own
 * options (`given`) have settled it. The function borrows the sentence. */
typedef void (*plan_doubt_fn)(void *arg, const char *sentence);
void plan_doubts_find(const struct plan *p, const struct layout *l,
                      const struct table_options *given, plan_doubt_fn on_doubt, void *arg);
/* Sets p->mended, and in `options` the columns that complete others, wherever the file's own values
 * settle a doubt. Returns false if they settle none. */
bool plan_mends_find(struct plan *p, const struct layout *l, struct table_options *options);
/* Prepares a settled plan for its file's events. */
void plan_rows_begin(struct plan *p, const struct table_options *given);
/* Notes each event for plan_doubts_find(), and reports a doubt that the event raises at once. */
void plan_row_add(struct plan *p, const struct plan_row *row, plan_doubt_fn on_doubt, void *arg);
/* doubts_strays.c: reports the first value of a JSON record that has no column. */
void plan_strays_find(const struct plan *p, const struct table_options *given,
                      const struct json_tree *record, plan_doubt_fn on_doubt, void *arg);
/* Has the user said what the column is? */
bool plan_is_said(const struct plan *p, const struct table_options *given,
                  const struct survey_column *c);
/* Returns a tenth of the lowest price of the first trades if they stay far from 0, so that 0 and -1
 * stand for no price. Returns 0 if such prices may be real, or if the user has confirmed them. */
double plan_price_floor(const struct plan *p, const struct table_options *given);
/* Has this unused column times of day that are beyond doubt not those of the rows' dates? */
bool plan_is_other_clock(const struct plan *p, const struct table_options *given,
                         const struct survey_column *c);

/* plan_mapping.c: prints the mapping that reads the file as planned. One that is_saved does without
 * the plan's options, or else refuses the file. */
void plan_mapping_print(const struct plan *p, const struct layout *l, const char *source,
                        bool is_saved, FILE *out);
/* Adds the key `ignore` for such other clocks, so that the mapping doubts only the rest. */
void plan_ignore_print(const struct plan *p, const struct table_options *given, FILE *out);

#endif
