/*
 * rules.c - see rules.h.
 */
#include "store/rules/rules.h"

#include <assert.h>
#include <string.h>

#include "base/clock.h"
#include "store/rules/formats.h"
#include "store/rules/unfinished.h"

#define KIND(name) sluice_v1_RuleChange_Kind_##name

/* --- looking ---------------------------------------------------------------------------------- */

bool rules_name_is_good(const char *name)
{
    size_t n = strspn(name, "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789._-");

    return n > 0 && n <= RULE_NAME_MAX && name[n] == '\0' && name[0] != '-';
}

const char *rule_health_name(const sluice_v1_RuleHealth *h)
{
    return h->breaker == sluice_v1_RuleHealth_Breaker_OPEN        ? "breaker open"
           : h->breaker == sluice_v1_RuleHealth_Breaker_HALF_OPEN ? "breaker half open"
           : h->failing                                           ? "failing"
                                                                  : "ok";
}

const char *rule_change_name(sluice_v1_RuleChange_Kind kind)
{
    static const char *const names[] = { "?",    "set", "delete", "enable", "disable", "redrive",
                                         "drop", "set", "delete", "set",    "delete" };

    return names[(unsigned)kind < sizeof names / sizeof *names ? kind : 0];
}

void rules_copy(struct cluster_rules *to, const struct cluster_rules *from)
{
    to->table = from->table;
    to->n = from->n;
    to->rows = from->rows;
    to->text_bytes = from->text_bytes;
    memcpy(to->rule, from->rule, from->n * sizeof from->rule[0]);
    memcpy(to->row, from->row, from->rows * sizeof from->row[0]);
    memcpy(to->text, from->text, from->text_bytes);
    to->formats_bytes = from->formats_bytes;
    memcpy(to->formats, from->formats, from->formats_bytes);
    to->schemas_bytes = from->schemas_bytes;
    memcpy(to->schemas, from->schemas, from->schemas_bytes);
}

const sluice_v1_RuleState *rules_find(const struct cluster_rules *t, const char *name)
{
    for (uint32_t i = 0; i < t->n; i++) {
        if (strcmp(t->rule[i].name, name) == 0)
            return &t->rule[i];
    }
    return NULL;
}

const sluice_v1_RuleState *rules_find_id(const struct cluster_rules *t, uint64_t id)
{
    uint32_t low = 0, high = t->n;

    while (low < high) {
        uint32_t middle = low + (high - low) / 2;

        if (t->rule[middle].id < id)
            low = middle + 1;
        else
            high = middle;
    }
    return low < t->n && t->rule[low].id == id ? &t->rule[low] : NULL;
}

const char *rules_definition(const struct cluster_rules *t, const sluice_v1_RuleState *rule)
{
    const char *at = t->text;

    for (const sluice_v1_RuleState *before = t->rule; before < rule; before++)
        at += before->definition_bytes;
    return at;
}

static uint64_t row_first(uint64_t number) { return number - number % RULES_ROW_LETTERS; }

uint32_t rules_row_from(const struct cluster_rules *t, uint64_t rule, uint64_t number)
{
    uint32_t low = 0, high = t->rows;

    while (low < high) {
        uint32_t middle = low + (high - low) / 2;
        const sluice_v1_RuleLetterRow *row = &t->row[middle];

        if (row->rule < rule || (row->rule == rule && row->first < row_first(number)))
            low = middle + 1;
        else
            high = middle;
    }
    return low;
}

uint64_t rules_letters(const struct cluster_rules *t, uint64_t rule, uint64_t *ret_redriving)
{
    uint64_t open = 0, redriving = 0;

    for (uint32_t i = rules_row_from(t, rule, 0); i < t->rows && t->row[i].rule == rule; i++) {
        open += (uint64_t)__builtin_popcountll(t->row[i].open);
        redriving += (uint64_t)__builtin_popcountll(t->row[i].redrive);
    }
    if (ret_redriving != NULL)
        *ret_redriving = redriving;
    return open;
}

uint64_t rules_letter_number(const struct cluster_rules *t, const sluice_v1_RuleState *rule)
{
    return rule->letter_ns / RULES_DAY_NS == t->table.clock_ns / RULES_DAY_NS
               ? rule->letter_next
               : row_first(rule->letter_next + RULES_ROW_LETTERS - 1);
}

uint64_t rules_oldest_letter(const struct cluster_rules *t)
{
    uint64_t oldest = UINT64_MAX;

    for (uint32_t i = 0; i < t->rows; i++)
        oldest = t->row[i].oldest < oldest ? t->row[i].oldest : oldest;
    return t->rows > 0 ? oldest : 0;
}

bool rule_has_finished(const sluice_v1_RuleState *rule, uint64_t place)
{
    for (pb_size_t i = 0; i < rule->lanes_count && rule->lists_unfinished; i++) {
        if (rule->lanes[i] >= place)
            return rule->lanes[i] > place;
    }
    return unfinished_shows_done(rule, place, NULL);
}

const uint32_t rule_duration_ms[RULE_DURATIONS] = { 5,   10,   25,   50,    100,
                                                    250, 1000, 5000, 30000, 120000 };

unsigned rule_duration_bucket(uint64_t ns)
{
    unsigned at = 0;

    while (at < RULE_DURATIONS && ns > rule_duration_ms[at] * NS_PER_MS)
        at++;
    return at;
}

void rule_counts_add_execution(sluice_v1_RuleCounts *to, bool succeeded, uint64_t ns)
{
    static_assert(sizeof to->execution_durations == (RULE_DURATIONS + 1) * sizeof ns,
                  "rule.options");
    to->executions_succeeded += succeeded;
    to->executions_failed += !succeeded;
    to->execution_sum_us += ns / NS_PER_US;
    to->execution_durations[rule_duration_bucket(ns)]++;
    to->execution_durations_count = RULE_DURATIONS + 1;
}

void rule_counts_add(sluice_v1_RuleCounts *to, const sluice_v1_RuleCounts *from)
{
    to->delivered += from->delivered;
    to->failures += from->failures;
    to->failed += from->failed;
    to->compensated += from->compensated;
    to->redriven += from->redriven;
    to->skips += from->skips;
    to->caught += from->caught;
    to->backfilled += from->backfilled;
    to->executions_started += from->executions_started;
    to->executions_succeeded += from->executions_succeeded;
    to->executions_failed += from->executions_failed;
    to->execution_sum_us += from->execution_sum_us;
    for (pb_size_t i = 0; i < from->execution_durations_count; i++) {
        if (i == to->execution_durations_count) /* nanopb does not zero the unused places */
            to->execution_durations[to->execution_durations_count++] = 0;
        to->execution_durations[i] += from->execution_durations[i];
    }
}

void rules_add_up(const struct cluster_rules *t, struct rules_sums *ret)
{
    *ret = (struct rules_sums){ .letters = 0 };
    for (uint32_t i = 0; i < t->n; i++) {
        const uint64_t ns = t->rule[i].enabled ? t->rule[i].health.waiting_ns : 0;

        rule_counts_add(&ret->counts, &t->rule[i].counts);
        if (ns != 0 && (ret->waiting_ns == 0 || ns < ret->waiting_ns))
            ret->waiting_ns = ns;
    }
    for (uint32_t i = 0; i < t->rows; i++)
        ret->letters += (uint64_t)__builtin_popcountll(t->row[i].open);
}

sluice_v1_RuleLink rules_link(const struct cluster_rules *t, uint64_t low, uint64_t high)
{
    const sluice_v1_RuleLink *last = &t->table.link;
    sluice_v1_RuleLink link = { t->table.link_index, t->table.link_index, 1, low, high };

    if (last->in_group == 0 || last->in_group >= RULES_GROUP_ENTRIES)
        return link;
    link.before_group = last->before_group;
    link.in_group = last->in_group + 1;
    link.low = last->low < low ? last->low : low;
    link.high = last->high > high ? last->high : high;
    return link;
}

/* --- dead letters ----------------------------------------------------------------------------- */

static sluice_v1_RuleState *writable(struct cluster_rules *t, const sluice_v1_RuleState *rule)
{
    return rule != NULL ? &t->rule[rule - t->rule] : NULL;
}

static sluice_v1_RuleLetterRow *find_row(struct cluster_rules *t, uint64_t rule, uint64_t first)
{
    uint32_t i = rules_row_from(t, rule, first);

    return i < t->rows && t->row[i].rule == rule && t->row[i].first == first ? &t->row[i] : NULL;
}

/* The leader writes no letters for which there is no room (deliver/recorder.c). */
static void add_letter(struct cluster_rules *t, const struct log_record *r, uint64_t rule,
                       uint64_t number, uint64_t place)
{
    sluice_v1_RuleLetterRow *row = find_row(t, rule, row_first(number));

    if (row == NULL && t->rows == CLUSTER_LETTER_ROWS_MAX)
        return;
    if (row == NULL) {
        row = &t->row[rules_row_from(t, rule, number)];
        memmove(row + 1, row, (size_t)(&t->row[t->rows++] - row) * sizeof *row);
        *row = (sluice_v1_RuleLetterRow){ rule, row_first(number), .oldest = UINT64_MAX };
    }
    row->open |= 1ull << number % RULES_ROW_LETTERS;
    row->entry = r->index;
    row->time_ns = t->table.clock_ns;
    row->oldest = place_index(place) < row->oldest ? place_index(place) : row->oldest;
}

static void add_letters(struct cluster_rules *t, const struct log_record *r,
                        const sluice_v1_RuleStep *step)
{
    sluice_v1_RuleState *rule = writable(t, rules_find_id(t, step->rule));

    if (rule == NULL || step->number < rule->letter_next || step->number > INT64_MAX)
        return;
    for (pb_size_t i = 0; i < step->places_count; i++)
        add_letter(t, r, rule->id, step->number + i, step->places[i]);
    rule->letter_next = step->number + step->places_count;
    rule->letter_entry = r->index;
    rule->letter_ns = t->table.clock_ns;
}

static void close_letters(struct cluster_rules *t, const sluice_v1_RuleLetters *l)
{
    sluice_v1_RuleLetterRow *row = find_row(t, l->rule, l->first);

    if (row == NULL)
        return;
    row->open &= ~l->bits;
    row->redrive &= ~(l->bits | l->failed);
}

static void redrive_letters(struct cluster_rules *t, const sluice_v1_RuleLetters *l, uint32_t rate)
{
    sluice_v1_RuleLetterRow *row = find_row(t, l->rule, l->first);
    sluice_v1_RuleState *rule = writable(t, rules_find_id(t, l->rule));

    if (row == NULL || rule == NULL)
        return;
    row->redrive |= l->bits & row->open;
    rule->redrive_rate = rate;
}

/* Removes the rows that are closed or too old, and those of deleted rules. */
static void sweep_rows(struct cluster_rules *t, uint64_t deleted)
{
    uint32_t n = 0;

    for (uint32_t i = 0; i < t->rows; i++) {
        const sluice_v1_RuleLetterRow *row = &t->row[i];

        if (row->open != 0 && row->rule != deleted &&
            t->table.clock_ns - row->time_ns < RULES_LETTER_DAYS * RULES_DAY_NS)
            t->row[n++] = *row;
    }
    t->rows = n;
}

/* --- an operator's change --------------------------------------------------------------------- */

static void put_definition(struct cluster_rules *t, sluice_v1_RuleState *rule, const char *text)
{
    const size_t at = (size_t)(rules_definition(t, rule) - t->text), bytes = strlen(text);
    const size_t behind = at + rule->definition_bytes;

    assert(t->text_bytes - rule->definition_bytes + bytes <= sizeof t->text);
    memmove(t->text + at + bytes, t->text + behind, t->text_bytes - behind);
    memcpy(t->text + at, text, bytes);
    t->text_bytes = t->text_bytes - rule->definition_bytes + (uint32_t)bytes;
    rule->definition_bytes = (uint32_t)bytes;
}

/* Returns NULL if there is no room for it. */
static sluice_v1_RuleState *set_rule(struct cluster_rules *t, const struct log_record *r,
                                     sluice_v1_RuleState *rule, const sluice_v1_RuleChange *c)
{
    const size_t others = t->text_bytes - (rule != NULL ? rule->definition_bytes : 0);

    if (others + strlen(c->definition) > sizeof t->text ||
        (rule == NULL && t->n == CLUSTER_RULES_MAX))
        return NULL;
    if (rule == NULL) {
        rule = &t->rule[t->n++];
        *rule = (sluice_v1_RuleState){
            .id = r->index, .has_counts = true, .has_health = true, .has_alarm = true
        };
        strcpy(rule->name, c->name);
    }
    put_definition(t, rule, c->definition);
    rule->is_alarm = c->alarm;
    return rule;
}

/* Returns the id of the rule that it has deleted, or 0. */
static uint64_t change_rule(struct cluster_rules *t, const struct log_record *r,
                            const sluice_v1_RuleChange *c)
{
    sluice_v1_RuleState *rule = writable(t, rules_find(t, c->name));

    if (!rules_name_is_good(c->name) || place_index(c->place) > r->index)
        return 0;
    if (c->kind == KIND(SET))
        rule = set_rule(t, r, rule, c);
    if (rule == NULL)
        return 0;
    t->table.change_index = rule->changed = r->index;
    if (c->kind == KIND(DELETE)) {
        const uint64_t id = rule->id;

        put_definition(t, rule, "");
        memmove(rule, rule + 1, (size_t)(&t->rule[--t->n] - rule) * sizeof *rule);
        return id;
    }
    rule->enabled = c->kind == KIND(SET) ? !c->disabled : c->kind == KIND(ENABLE);
    rule->restored = rule->restored && c->kind == KIND(SET) && !rule->enabled;
    rule->alarm = (sluice_v1_RuleAlarm)sluice_v1_RuleAlarm_init_zero;
    if (c->place != 0 || (rule->place == 0 && rule->enabled)) {
        rule->place = c->place != 0 ? c->place : place_make(r->index + 1, 0);
        rule->placed = r->index;
        rule->lanes_count = rule->unfinished.size = 0;
        rule->lists_unfinished = false;
    }
    return 0;
}

/* Returns as change_rule(). Letters have numbers that never change, so an entry about them needs no
 * certain change before it. */
static uint64_t apply_change(struct cluster_rules *t, const struct log_record *r, uint64_t previous,
                             struct wire *w, struct rule_part *part)
{
    const sluice_v1_RuleChange_Kind kind = part->change.kind;
    const uint32_t rate = part->change.rate;

    if (kind >= KIND(SET) && kind <= KIND(DISABLE))
        return previous == t->table.change_index ? change_rule(t, r, &part->change) : 0;
    while (rule_entry_next(w, part)) {
        if (part->kind == PART_LETTERS && kind == KIND(DROP))
            close_letters(t, &part->letters);
        else if (part->kind == PART_LETTERS && kind == KIND(REDRIVE))
            redrive_letters(t, &part->letters, rate);
    }
    return 0;
}

void rules_pause_restored(struct cluster_rules *t)
{
    for (sluice_v1_RuleState *rule = t->rule; rule < t->rule + t->n; rule++) {
        rule->restored = rule->restored || rule->enabled;
        rule->enabled = false;
    }
}

/* --- the leader's progress -------------------------------------------------------------------- */

/* Drops a list for which a snapshot has no room. The rule's next start then repeats more. */
static void keep_unfinished(const struct cluster_rules *t, sluice_v1_RuleState *rule,
                            const sluice_v1_RuleProgress *p)
{
    size_t bytes = p->unfinished.size;

    rule->unfinished.size = 0;
    for (uint32_t i = 0; i < t->n && bytes > 0; i++)
        bytes += t->rule[i].unfinished.size;
    if (bytes > CLUSTER_UNFINISHED_ALL_BYTES)
        return;
    rule->unfinished.size = p->unfinished.size;
    memcpy(rule->unfinished.bytes, p->unfinished.bytes, p->unfinished.size);
}

static void move_rule(struct cluster_rules *t, const struct log_record *r,
                      const sluice_v1_RuleProgress *p)
{
    sluice_v1_RuleState *rule = writable(t, rules_find_id(t, p->rule));

    if (rule == NULL || rule->place == 0) /* it has never run */
        return;
    if (p->placed == rule->placed && p->place > rule->place && place_index(p->place) <= r->index)
        rule->place = p->place;
    if (p->placed == rule->placed && p->place == rule->place) {
        rule->lanes_count = p->lanes_count;
        rule->lists_unfinished = p->lists_unfinished;
        memcpy(rule->lanes, p->lanes, p->lanes_count * sizeof p->lanes[0]);
        keep_unfinished(t, rule, p);
    }
    rule_counts_add(&rule->counts, &p->counts);
    if (p->has_health)
        rule->health = p->health;
}

static void apply_progress(struct cluster_rules *t, const struct log_record *r, struct wire *w,
                           struct rule_part *part)
{
    sluice_v1_RuleState *rule;

    while (rule_entry_next(w, part)) {
        switch (part->kind) {
        case PART_LINK:
            t->table.link_index = r->index;
            t->table.link = part->link;
            t->table.has_link = true;
            break;
        case PART_STEP:
            if (part->step.outcome == sluice_v1_RuleStep_Outcome_DEAD)
                add_letters(t, r, &part->step);
            break;
        case PART_PROGRESS:
            move_rule(t, r, &part->progress);
            break;
        case PART_LETTERS:
            close_letters(t, &part->letters);
            break;
        case PART_ALARM:
            rule = writable(t, rules_find_id(t, part->alarm.rule));
            if (rule != NULL && rule->changed == part->alarm.changed)
                rule->alarm = part->alarm;
            break;
        default:
            break;
        }
    }
}

/* Up to release 0.8, dead letters expired by this clock, so it runs for the entries of those
 * releases. A clock that jumps ahead takes at most one day from their life. */
static void advance_clock(sluice_v1_RuleTable *t, uint64_t record_ns)
{
    const uint64_t passed = record_ns > t->record_ns ? record_ns - t->record_ns : 0;

    t->clock_ns += passed < RULES_DAY_NS ? passed : RULES_DAY_NS;
    t->record_ns += passed;
}

bool rules_apply(struct cluster_rules *t, const struct log_record *r, const void *payload)
{
    struct wire w = wire_init(payload, r->payload_bytes);
    struct rule_part part;
    sluice_v1_RuleHead head;
    uint64_t deleted = 0;

    if (!rule_entry_next(&w, &part) || part.kind != PART_HEAD)
        return false;
    head = part.head;
    if (head.epoch != r->term >> CLUSTER_EPOCH_SHIFT)
        return false;
    if (head.token == 0) {
        const bool changes = rule_entry_next(&w, &part) && part.kind == PART_CHANGE;

        if (changes && formats_apply(t, &part.change))
            return true;
        deleted = changes ? apply_change(t, r, head.previous, &w, &part) : 0;
    } else if (head.previous == t->table.progress_index && t->table.change_index != 0) {
        if (!head.keeps_letters)
            advance_clock(&t->table, r->time_ns);
        t->table.progress_index = r->index;
        t->table.token = head.token;
        apply_progress(t, r, &w, &part);
    }
    sweep_rows(t, deleted);
    return false;
}
