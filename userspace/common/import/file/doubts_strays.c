/*
 * doubts_strays.c - reports strays: values of a JSON record for which the survey has no column.
 *
 * The plan's mapping would drop them, so the first one is a doubt.
 */
#include <string.h>

#include "import/csv/csv_header.h"
#include "import/file/doubts_private.h"

/* Has the user left the key out? --other-columns skip does so only for names without a meaning. */
static bool is_left_out(const struct table_options *given, const char *key)
{
    return doubts_is_left_out(given, key) ||
           (given->rest == TABLE_REST_SKIP && !column_name_is_known(key) &&
            !plan_may_mark_cancels(key));
}

/* Writes what the key may mean for the event, as a part of a sentence, or "". */
static void meaning_put(const struct plan *p, const char *key, char *ret, size_t bytes)
{
    snprintf(ret, bytes, "%s",
             plan_may_mark_cancels(key) ? ", although it may mark rows that are cancelled" : "");
    for (unsigned i = 0; i < p->survey.columns; i++) {
        const char *field = csv_name_field(p->field[i]);

        if (field != NULL && column_name_rank(key, field) > 0)
            snprintf(ret, bytes, ", although it may have the %s", field);
    }
}

static void stray_say(const struct doubts *d, const char *key)
{
    char meaning[SURVEY_NAME_BYTES + 64], option[PLAN_OPTION_BYTES];

    meaning_put(d->plan, key, meaning, sizeof meaning);
    if (d->plan->survey.is_by_place)
        doubts_say(d,
                   "this record has more values than the first one, and --columns has no names for "
                   "them: send such records as a file of their own");
    else if (strlen(key) >= SURVEY_NAME_BYTES || d->plan->survey.columns == CSV_COLUMNS_MAX)
        doubts_say(d,
                   "the key \"%.100s\" is too long, or the records have too many keys: "
                   "--format with a mapping reads it, and --other-columns skip leaves it out",
                   key);
    else
        doubts_say(d,
                   "the key \"%s\" is not in the first records, so it would be left "
                   "out%s: add it to the mapping that --dry-run prints and give that with "
                   "--format, or accept the loss with %s",
                   key, meaning, plan_map_put(option, key, PLAN_LEFT_OUT));
}

void plan_strays_find(const struct plan *p, const struct table_options *given,
                      const struct json_tree *record, plan_doubt_fn on_doubt, void *arg)
{
    unsigned place = 0;

    JSON_EACH (n, record, &record->node[1]) {
        const bool is_stray = survey_is_stray(&p->survey, n, place++);

        if (is_stray && (p->survey.is_by_place || !is_left_out(given, n->name))) {
            stray_say(&(struct doubts){ .plan = p, .on_doubt = on_doubt, .arg = arg },
                      p->survey.is_by_place ? "" : n->name);
            return;
        }
    }
}
