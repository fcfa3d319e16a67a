/*
 * doubts_strays.c - reports strays: values of a JSON record for which the survey has no column.
 *
 * The plan's mapping drops them. To read them instead would change the ids of rows that are loaded
 * already, so each key gets a warning at its first value.
 */
#include <string.h>
#include <xxhash.h>

#include "import/csv/csv_header.h"
#include "import/file/doubts_private.h"

/* Has the user left the key out? --other-columns skip does so only for names without a meaning. */
static bool is_left_out(const struct table_options *given, const char *key)
{
    return doubts_is_left_out(given, key) ||
           (given->rest == TABLE_REST_SKIP && !column_name_is_known(key) &&
            !plan_may_mark_cancels(key));
}

static bool is_reported(const struct plan *p, uint64_t digest)
{
    for (unsigned i = 0; i < p->strays; i++) {
        if (p->stray[i] == digest)
            return true;
    }
    return false;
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
        doubts_say(d, CSV_NOTICE_RIVAL_COLUMN,
                   "this record has more values than the first one, and those at its end are left "
                   "out: send such records as a file of their own");
    else if (d->plan->strays == PLAN_STRAYS_MAX)
        doubts_say(d, CSV_NOTICE_RIVAL_COLUMN,
                   "the key \"%.100s\" is left out, too, and further keys get no warning", key);
    else if (strlen(key) >= SURVEY_NAME_BYTES || d->plan->survey.columns == CSV_COLUMNS_MAX)
        doubts_say(d, CSV_NOTICE_RIVAL_COLUMN,
                   "the key \"%.100s\" is left out, because it is too long or the records have too "
                   "many keys: a mapping can read it",
                   key);
    else
        doubts_say(d, CSV_NOTICE_RIVAL_COLUMN,
                   "the key \"%s\" is not in the first records, so it is left out here and "
                   "below%s: add it to the mapping that --dry-run prints and give that with "
                   "--format, or accept the loss with %s",
                   key, meaning, plan_map_put(option, key, PLAN_LEFT_OUT));
}

void plan_strays_find(struct plan *p, const struct table_options *given,
                      const struct json_tree *record, plan_doubt_fn on_doubt, void *arg)
{
    unsigned place = 0;

    JSON_EACH (n, record, &record->node[1]) {
        const bool is_stray = survey_is_stray(&p->survey, n, place++);
        const char *key = p->survey.is_by_place ? "" : n->name;

        if (!is_stray || p->strays == PLAN_STRAYS_MAX)
            continue;
        const uint64_t digest = XXH3_64bits(key, strlen(key));

        if (is_reported(p, digest) || (!p->survey.is_by_place && is_left_out(given, key)))
            continue;
        p->stray[p->strays++] = digest;
        stray_say(&(struct doubts){ .plan = p, .on_doubt = on_doubt, .arg = arg }, key);
    }
}
