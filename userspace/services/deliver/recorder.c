/*
 * recorder.c - see recorder.h.
 */
#include "deliver/recorder.h"

#include <errno.h>
#include <pb_encode.h>

#include "base/clock.h"
#include "deliver/flow/history.h"

#define LINK_BYTES    (sluice_v1_RuleLink_size + 2u)
#define ROWS_SPARE    3u /* a rule's letters may begin and end within a row, and a day may begin */
#define RULE_ROWS_MAX (CLUSTER_LETTER_ROWS_MAX / 2) /* so that one rule leaves room for others */

static void begin_entry(struct recorder *r)
{
    sluice_v1_RuleHead head;

    r->token += r->token == UINT64_MAX ? 2 : 1;
    r->previous = r->rules->table.progress_index;
    r->low = UINT64_MAX;
    r->high = r->letter_rule = 0;
    r->has_parts = false;
    head = (sluice_v1_RuleHead){ r->epoch, r->previous, r->token, .keeps_letters = true };
    rule_entry_begin(&r->entry, &head);
}

void recorder_begin(struct recorder *r)
{
    r->error = 0;
    r->rows_free = CLUSTER_LETTER_ROWS_MAX - r->rules->rows;
    begin_entry(r);
}

/* The same bytes are sent until the log has decided: only one copy of them takes effect. */
static void commit_entry(struct recorder *r)
{
    const sluice_v1_RuleTable *t = &r->rules->table;

    if (r->low <= r->high) {
        const sluice_v1_RuleLink link = rules_link(r->rules, r->low, r->high);
        bool ok = rule_entry_add(&r->entry, PART_LINK, &link, 0);

        assert(ok);
    }
    while (r->error == 0 && r->commit(r->arg, &r->entry) && t->progress_index == r->previous) {
    }
    if (t->token != r->token)
        r->error = -ESTALE;
    begin_entry(r);
}

static void add(struct recorder *r, enum rule_part_kind kind, const void *message)
{
    while (!rule_entry_add(&r->entry, kind, message, LINK_BYTES))
        commit_entry(r);
    r->has_parts = true;
}

/* The numbers of its letters depend on the entry that it gets into. */
static bool try_step(struct recorder *r, struct step *s)
{
    sluice_v1_RuleStep *step = &s->message;
    const size_t before = r->entry.bytes;
    sluice_v1_RuleHistory history;
    const sluice_v1_RuleState *rule = rules_find_id(r->rules, step->rule);
    const bool has_letters = step->outcome == sluice_v1_RuleStep_Outcome_DEAD && rule != NULL;

    if (has_letters) {
        step->number =
            r->letter_rule == rule->id ? r->letter_number : rules_letter_number(r->rules, rule);
        step->previous = rule->letter_entry;
    }
    if (s->history != NULL)
        history_message(s->history, &history);
    if ((s->history != NULL && !rule_entry_add(&r->entry, PART_HISTORY, &history, LINK_BYTES)) ||
        !rule_entry_add(&r->entry, PART_STEP, step, LINK_BYTES)) {
        r->entry.bytes = before;
        return false;
    }
    if (has_letters) {
        r->letter_rule = rule->id;
        r->letter_number = step->number + step->places_count;
    }
    for (pb_size_t i = 0; i < step->places_count; i++) {
        r->low = step->places[i] < r->low ? step->places[i] : r->low;
        r->high = step->places[i] > r->high ? step->places[i] : r->high;
    }
    return r->has_parts = true;
}

uint32_t recorder_letter_room(const struct recorder *r, uint64_t rule)
{
    const uint32_t own = rules_row_from(r->rules, rule + 1, 0) - rules_row_from(r->rules, rule, 0);
    const uint32_t own_free = own < RULE_ROWS_MAX ? RULE_ROWS_MAX - own : 0;
    const uint32_t rows = own_free < r->rows_free ? own_free : r->rows_free;

    return rows > ROWS_SPARE ? (rows - ROWS_SPARE) * RULES_ROW_LETTERS : 0;
}

static bool has_news(const sluice_v1_RuleHealth *was, const sluice_v1_RuleHealth *is)
{
    return was->breaker != is->breaker || was->failing != is->failing ||
           was->error_ns != is->error_ns || was->waiting_ns != is->waiting_ns ||
           was->resumes_ns != is->resumes_ns;
}

static void add_progress(struct recorder *r, sluice_v1_RuleProgress *p, bool all)
{
    const sluice_v1_RuleState *rule = rules_find_id(r->rules, p->rule);
    size_t bytes;

    if (rule == NULL)
        return;
    if (p->health.waiting_ns + NS_PER_S > clock_unix_ns()) /* it keeps up */
        p->health.waiting_ns = 0;
    p->has_health = has_news(&rule->health, &p->health);
    p->has_counts =
        pb_get_encoded_size(&bytes, sluice_v1_RuleCounts_fields, &p->counts) && bytes > 0;
    if (p->has_health || p->has_counts ||
        (all && p->placed == rule->placed && p->place > rule->place))
        add(r, PART_PROGRESS, p);
}

void recorder_report(struct recorder *r, struct report *report, bool all)
{
    uint32_t letters = 0;

    for (struct step *s = report->steps; s != NULL; s = s->next) {
        letters +=
            s->message.outcome == sluice_v1_RuleStep_Outcome_DEAD ? s->message.places_count : 0;
        while (!try_step(r, s))
            commit_entry(r);
    }
    steps_free(report->steps);
    report->steps = NULL;
    assert(letters == 0 || letters / RULES_ROW_LETTERS + ROWS_SPARE <= r->rows_free);
    r->rows_free -= letters > 0 ? letters / RULES_ROW_LETTERS + ROWS_SPARE : 0;
    for (unsigned i = 0; i < report->letters_n; i++)
        add(r, PART_LETTERS, &report->letters[i]);
    add_progress(r, &report->progress, all);
}

void recorder_alarm(struct recorder *r, const sluice_v1_RuleAlarm *alarm)
{
    add(r, PART_ALARM, alarm);
}

/* A row that is overlooked because a commit has moved the rows is found the next time. */
uint64_t recorder_forget(struct recorder *r, uint64_t first_index,
                         uint64_t (*lost)(void *arg, const sluice_v1_RuleLetterRow *row), void *arg)
{
    uint64_t n = 0;

    for (uint32_t i = 0; i < r->rules->rows; i++) {
        const sluice_v1_RuleLetterRow row = r->rules->row[i];
        sluice_v1_RuleLetters gone = { row.rule, row.first, 0, 0 };

        if (row.oldest < first_index)
            gone.bits = lost != NULL ? lost(arg, &row) : row.entry < first_index ? row.open : 0;
        if (gone.bits == 0)
            continue;
        add(r, PART_LETTERS, &gone);
        n += (uint64_t)__builtin_popcountll(gone.bits);
    }
    return n;
}

int recorder_end(struct recorder *r)
{
    if (r->has_parts)
        commit_entry(r);
    return r->error;
}
