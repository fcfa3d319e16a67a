/*
 * plan.h - decides which field each column of a plain table is, by its name and its first values,
 * and likewise for the members of flat JSON objects.
 *
 * A plan fills in only the options that the user has not given, and only those that the file
 * settles. It asks for all others in one sentence. Its choices are ordinary options of the reader,
 * so a later row that contradicts them is refused as it would be with the user's own.
 *
 * Thread:  one plan, one thread.
 * Memory:  the struct, about 550 KiB. It borrows the texts of the user's options.
 * Errors:  -EINVAL and plan.error, which goes on from the file's name.
 */
#ifndef SLUICE_IMPORT_FILE_PLAN_H
#define SLUICE_IMPORT_FILE_PLAN_H

#include "import/csv/csv_notice.h"
#include "import/csv/table_options.h"
#include "import/file/survey.h"

#define PLAN_LEFT_OUT     "-"
#define PLAN_OPTION_BYTES (8 * SURVEY_NAME_BYTES + 64)

struct plan {
    struct survey survey;
    struct table_options options; /* the user's on entry */
    enum form_time_unit unit;     /* likewise */
    bool has_source;              /* likewise: --source was given */
    bool keeps_ids;               /* likewise: rows without an id get none */
    bool has_now;                 /* likewise: rows without a time get the present */
    struct form_round round;      /* likewise */
    bool scales_all;              /* the unit of prices is also that of those with a point */

    const char *field[CSV_COLUMNS_MAX]; /* as --map names it, or PLAN_LEFT_OUT */
    char attribute[CSV_COLUMNS_MAX][SURVEY_NAME_BYTES + 12];
    char bar_length[24];
    /* Of bars, for the doubts; 0: unknown. A time without a zone counts as one in UTC. */
    uint64_t length_ns, first_ns;
    bool has_end_times; /* the times of the first rows seem to be the ends of the bars */
    bool is_own;        /* all columns are fields by their own names */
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

/* plan_length.c: sets options.bar_length or says why it cannot, and sets the facts about bars. */
void plan_length_settle(struct plan *p, struct layout *l, bool are_times_settled);

/* plan_volume.c: sets options.volume_column and turnover_column, of the columns that are free. */
void plan_volume_find(struct plan *p);

/* doubts.c: reports each choice of a settled plan that may be wrong, unless the user's own
 * options (`given`) have settled it. The function borrows the sentence. */
typedef void (*plan_doubt_fn)(void *arg, const char *sentence);
void plan_doubts_find(const struct plan *p, const struct layout *l,
                      const struct table_options *given, plan_doubt_fn on_doubt, void *arg);
/* doubts_strays.c: reports the first value of a JSON record that has no column. */
void plan_strays_find(const struct plan *p, const struct table_options *given,
                      const struct json_tree *record, plan_doubt_fn on_doubt, void *arg);
/* Has the user said what the column is? */
bool plan_is_said(const struct plan *p, const struct table_options *given,
                  const struct survey_column *c);
/* Has this unused column times of day that are beyond doubt not those of the rows' dates? */
bool plan_is_other_clock(const struct plan *p, const struct table_options *given,
                         const struct survey_column *c);

/* plan_mapping.c: prints the mapping that reads the file as planned. */
void plan_mapping_print(const struct plan *p, const struct layout *l, const char *source,
                        FILE *out);
/* Adds the key `ignore` for such other clocks, so that the mapping warns only about the rest. */
void plan_ignore_print(const struct plan *p, const struct table_options *given, FILE *out);

#endif
