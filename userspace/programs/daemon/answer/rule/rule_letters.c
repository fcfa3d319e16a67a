/*
 * rule_letters.c - lists the open dead letters that a request chooses, or marks them to be redriven
 * or dropped. One request does a part of the work, and says where the next one continues.
 */
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "daemon/answer/rule/asked.h"
#include "deliver/letters.h"

#define MARKS_MAX 400u /* rows in one entry */

static_assert(MARKS_MAX * (sluice_v1_RuleLetters_size - 9 + 2) + 512 <= RULE_ENTRY_BYTES_MAX,
              "they fit, without `failed`");

struct choice {
    struct pattern *pattern; /* NULL: all events */
    uint64_t place;          /* 0: the same */
    uint32_t listed, marks;
    struct letters letters;
    struct rule_entry entry;
};

static int read_choice(struct asked *a, struct choice *c)
{
    const sluice_v1_RuleRequest *r = a->request;
    struct text_fault f;
    int e = r->event[0] != '\0' ? asked_place(a, &c->place) : asked_open_log(a);

    if (e < 0 || r->text[0] == '\0')
        return e;
    e = pattern_compile(&c->pattern, r->text, strlen(r->text), PATTERN_OF_EVENTS, &f);
    if (e == -EINVAL)
        return asked_refuse(a, e, "the pattern, line %u, column %u: %.400s", f.line, f.column,
                            f.sentence);
    return e;
}

static bool put_letter(struct asked *a, const struct choice *c, const sluice_v1_RuleLetterRow *row,
                       unsigned bit)
{
    const struct letter *l = &c->letters.at[bit];
    sluice_v1_RuleEventStep s = { .has_step = true, .redriving = row->redrive >> bit & 1 };

    s.step = (sluice_v1_RuleStep){ .rule = row->rule,
                                   .role = l->role,
                                   .outcome = sluice_v1_RuleStep_Outcome_DEAD,
                                   .begun_ns = l->begun_ns,
                                   .ended_ns = l->ended_ns,
                                   .attempts = l->attempts,
                                   .number = row->first + bit };
    memcpy(s.step.name, rules_find_id(&a->rules, row->rule)->name, sizeof s.step.name);
    memcpy(s.step.error, l->error, sizeof s.step.error);
    asked_event_id(a, s.event);
    return asked_put_event(a) &&
           asked_put(a, sluice_v1_RuleResponse_steps_tag, sluice_v1_RuleEventStep_fields, &s);
}

static void continue_at(struct asked *a, uint64_t rule, uint64_t number)
{
    a->answer.has_next = true;
    a->answer.next = (sluice_v1_RuleCursor){ rule, number };
}

/* Keeps those of *bits that are chosen, and lists them if that is asked for. */
static int choose(struct asked *a, struct choice *c, const sluice_v1_RuleLetterRow *row,
                  uint64_t *bits)
{
    const uint64_t begins = cluster_first_index(a->p->cluster);
    const bool lists = a->request->kind == KIND(LETTERS);
    int e;

    if (c->place != 0 &&
        (place_index(c->place) < row->oldest || place_index(c->place) > row->entry))
        *bits = 0;
    if (*bits == 0 || (!lists && c->pattern == NULL && c->place == 0 && row->oldest >= begins))
        return 0;
    if (a->definition == NULL && (e = asked_definitions(a)) < 0)
        return e;
    a->wants_risk =
        (c->pattern != NULL && pattern_asks_for(c->pattern, "risk")) ||
        rule_wants_risk(&a->definition[rules_find_id(&a->rules, row->rule) - a->rules.rule]);
    e = letters_read(&c->letters, a->log, begins, row, *bits);
    if (e < 0)
        return asked_refuse(a, e, "dead letters cannot be read: %s", strerror(-e));
    *bits &= c->letters.found;
    for (uint64_t left = *bits; left != 0 && !a->answer.has_next; left &= left - 1) {
        const unsigned bit = (unsigned)__builtin_ctzll(left);
        bool chosen = c->place == 0 || c->place == c->letters.at[bit].place;

        e = chosen ? asked_event(a, c->letters.at[bit].place) : 0;
        if (e < 0 && e != -ENOENT)
            return e;
        chosen = chosen && e == 0 &&
                 (c->pattern == NULL || pattern_match_event(c->pattern, &a->view) > 0);
        if (!chosen)
            *bits &= ~(1ull << bit);
        else if (lists && ((a->request->limit != 0 && c->listed++ == a->request->limit) ||
                           !put_letter(a, c, row, bit)))
            continue_at(a, row->rule, row->first + bit);
    }
    return 0;
}

static void mark(struct asked *a, struct choice *c, const sluice_v1_RuleLetterRow *row,
                 uint64_t bits)
{
    const sluice_v1_RuleState *rule = rules_find_id(&a->rules, row->rule);
    const sluice_v1_RuleLetters marked = { row->rule, row->first, bits, 0 };
    bool ok;

    if (bits == 0 || a->request->kind == KIND(LETTERS))
        return;
    if (a->request->kind == KIND(REDRIVE) && !rule->enabled)
        snprintf(a->answer.note, sizeof a->answer.note,
                 "%s is disabled, so its letters wait until it is enabled", rule->name);
    a->answer.letters += (uint64_t)__builtin_popcountll(bits);
    c->marks++;
    ok = rule_entry_add(&c->entry, PART_LETTERS, &marked, 0);
    assert(ok);
}

static int walk(struct asked *a, struct choice *c, const sluice_v1_RuleState *only)
{
    sluice_v1_RuleCursor from = a->request->after;
    int e = 0;

    if (only != NULL && from.index != only->id)
        from = (sluice_v1_RuleCursor){ only->id, 0 };
    for (uint32_t i = rules_row_from(&a->rules, from.index, from.number);
         i < a->rules.rows && e == 0 && !a->answer.has_next; i++) {
        const sluice_v1_RuleLetterRow *row = &a->rules.row[i];
        uint64_t bits = row->open;

        if (only != NULL && row->rule != only->id)
            break;
        if (row->rule == from.index && row->first < from.number)
            bits &= UINT64_MAX << (from.number - row->first);
        e = choose(a, c, row, &bits);
        if (e == 0)
            mark(a, c, row, bits);
        if (!a->answer.has_next && (c->marks == MARKS_MAX || clock_monotonic_ns() >= a->until_ns))
            continue_at(a, row->rule, row->first + RULES_ROW_LETTERS);
    }
    return e;
}

int rule_letters(struct asked *a)
{
    const sluice_v1_RuleRequest *r = a->request;
    sluice_v1_RuleChange change = { .kind = r->kind == KIND(DROP)
                                                ? sluice_v1_RuleChange_Kind_DROP
                                                : sluice_v1_RuleChange_Kind_REDRIVE,
                                    .rate = r->rate };
    const sluice_v1_RuleState *only = NULL;
    struct choice *c = calloc(1, sizeof *c);
    int64_t e;

    if (c == NULL)
        return asked_refuse(a, -ENOMEM, "no memory");
    asked_begin_entry(a, &change, &c->entry);
    e = r->name[0] != '\0' ? asked_rule(a, &only) : 0;
    if (e == 0)
        e = read_choice(a, c);
    if (e == 0)
        e = walk(a, c, only);
    if (e == 0 && c->marks > 0 && !r->dry_run)
        e = asked_commit(a, &c->entry);
    pattern_free(c->pattern);
    free(c);
    return e < 0 ? (int)e : 0;
}
