/*
 * rule_checks.c - checks the state of the rules at every entry that is about them, and wherever a
 * node gets that state in another way: from a checkpoint, a base or a restored log.
 *
 *   - all nodes have the same state at the same entry
 *   - a cluster that begins with a restored log has that state, but with its enabled rules paused
 *   - a place is one of this log, and goes back only when an operator moves it
 *   - since an operator last moved a rule, each event that its place has passed was delivered, or
 *     has a dead letter in this log
 *   - the open dead letters are those that were written, and neither redriven nor dropped
 *
 * An index and a term name an entry in all epochs. So the entries that any node has applied make a
 * tree, and each node is somewhere in it.
 */
#include "tests/sim/sim.h"

#include <inttypes.h>
#include <pb_encode.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "store/rules/rules.h"

#define ROWS (RULE_LETTERS_MAX / RULES_ROW_LETTERS)

static_assert(EVENTS_MAX <= 64, "a bit for each slot");

struct delivered {
    struct delivered *next;
    uint64_t placed, slots; /* by the runs of a rule that an operator has placed at that index */
};

struct letter {
    const struct letter *before;
    uint64_t place;
};

/* The rules behind an entry. It never changes, and later entries share it. */
struct rule_model {
    uint8_t digest[SHA256_BYTES], paused_digest[SHA256_BYTES];
    struct model_rule {
        uint64_t id, placed, place; /* id 0: there is none of this name */
        const struct letter *last;  /* of all that it ever had */
        uint64_t letters, day, open[ROWS], redrive[ROWS];
    } rule[RULE_NAMES];
};

static const struct rule_model no_rules;
static struct applied root = { .model = &no_rules };
static struct applied *at_index[INDEX_MAX];

static void *allocated(size_t bytes)
{
    void *p = calloc(1, bytes);

    if (p == NULL)
        violation("no memory");
    return p;
}

static struct applied *find(uint64_t index, uint64_t term)
{
    struct applied *a = at_index[index];

    while (a != NULL && a->term != term)
        a = a->other;
    return a;
}

/* --- the same state --------------------------------------------------------------------------- */

static void put(pb_ostream_t *out, const pb_msgdesc_t *fields, const void *message)
{
    if (!pb_encode(out, fields, message))
        violation("the rules cannot be written: %s", PB_GET_ERROR(out));
}

/* Zeros for a log that never had rules. as_paused: of the rules that a restore makes of these. */
static void digest_of(const struct cluster_rules *t, bool as_paused, uint8_t ret[SHA256_BYTES])
{
    uint8_t bytes[sluice_v1_RuleTable_size + RULE_NAMES * sluice_v1_RuleState_size];
    pb_ostream_t out = pb_ostream_from_buffer(bytes, sizeof bytes);

    static_assert(sizeof t->row[0] == 7 * sizeof(uint64_t), "a row has no padding");
    memset(ret, 0, SHA256_BYTES);
    put(&out, sluice_v1_RuleTable_fields, &t->table);
    for (uint32_t i = 0; i < t->n; i++) {
        sluice_v1_RuleState rule = t->rule[i];

        if (as_paused && rule.enabled) {
            rule.enabled = false;
            rule.restored = true;
        }
        put(&out, sluice_v1_RuleState_fields, &rule);
    }
    if (out.bytes_written + t->text_bytes + t->rows == 0)
        return;
    sha256(ret, bytes, out.bytes_written, t->text, t->text_bytes);
    sha256(ret, ret, SHA256_BYTES, t->row, t->rows * sizeof t->row[0]);
}

static void check_same(const struct store *s, const uint8_t expected[SHA256_BYTES], uint64_t index,
                       const char *how)
{
    uint8_t digest[SHA256_BYTES];

    digest_of(store_rules(s), false, digest);
    if (memcmp(digest, expected, sizeof digest) != 0)
        violation("a node has other rules at entry %" PRIu64 ", %s, than another one", index, how);
}

static struct applied *applied_at(uint64_t index, uint64_t term, const char *how)
{
    struct applied *a = index > 0 ? find(index, term) : &root;

    if (a == NULL)
        violation("a node is at entry %" PRIu64 ", %s, which no node has applied", index, how);
    return a;
}

struct applied *rule_checks_at(const struct store *s, uint64_t index, uint64_t term,
                               const char *how)
{
    if (!sim.has_rules)
        return NULL;
    struct applied *a = applied_at(index, term, how);

    check_same(s, a->model->digest, index, how);
    return a;
}

void rule_checks_restored(const struct store *s, uint64_t index, uint64_t term)
{
    static const char how[] = "from a restored log";

    if (sim.has_rules)
        check_same(s, applied_at(index, term, how)->model->paused_digest, index, how);
}

/* --- dead letters ----------------------------------------------------------------------------- */

static struct model_rule *rule_of(struct rule_model *m, uint64_t id)
{
    for (unsigned i = 0; i < RULE_NAMES; i++) {
        if (m->rule[i].id == id)
            return &m->rule[i];
    }
    return NULL;
}

/* The numbers have no gaps, except that a new day, which a wrong clock may bring, has a new row. */
static void add_letters(struct model_rule *rule, const sluice_v1_RuleStep *s, uint64_t index,
                        uint64_t day)
{
    if (day != rule->day && s->number == roundup(rule->letters, RULES_ROW_LETTERS))
        rule->letters = s->number;
    rule->day = day;
    if (s->number != rule->letters || s->number + s->places_count > RULE_LETTERS_MAX)
        violation("entry %" PRIu64 " has the letter %" PRIu64 " of a rule with %" PRIu64, index,
                  s->number, rule->letters);
    for (pb_size_t i = 0; i < s->places_count; i++, rule->letters++) {
        struct letter *l = allocated(sizeof *l);

        *l = (struct letter){ rule->last, s->places[i] };
        rule->last = l;
        rule->open[rule->letters / RULES_ROW_LETTERS] |= 1ull << rule->letters % RULES_ROW_LETTERS;
    }
    sim.letters += s->places_count;
}

/* Follows an entry that has taken effect. */
static void follow_letters(struct rule_model *m, struct wire *w, bool redrives, uint64_t index,
                           uint64_t day)
{
    static struct rule_part part;
    struct model_rule *rule;

    while (rule_entry_next(w, &part)) {
        const sluice_v1_RuleLetters *l = &part.letters;

        if (part.kind == PART_STEP && (rule = rule_of(m, part.step.rule)) != NULL) {
            add_letters(rule, &part.step, index, day);
        } else if (part.kind == PART_LETTERS && (rule = rule_of(m, l->rule)) != NULL) {
            const uint64_t row = l->first / RULES_ROW_LETTERS;

            rule->open[row] &= redrives ? UINT64_MAX : ~l->bits;
            rule->redrive[row] |= redrives ? l->bits : 0;
            rule->redrive[row] &= rule->open[row] & ~l->failed;
        }
    }
}

static void check_letters(const struct model_rule *m, const struct cluster_rules *t,
                          const sluice_v1_RuleState *rule, uint64_t index)
{
    uint64_t open[ROWS] = { 0 }, redrive[ROWS] = { 0 };

    for (uint32_t i = 0; i < t->rows; i++) {
        if (rules_find_id(t, t->row[i].rule) == NULL)
            violation("a deleted rule has dead letters at entry %" PRIu64, index);
        if (t->row[i].rule != rule->id)
            continue;
        open[t->row[i].first / RULES_ROW_LETTERS] = t->row[i].open;
        redrive[t->row[i].first / RULES_ROW_LETTERS] = t->row[i].redrive;
    }
    if (memcmp(open, m->open, sizeof open) != 0 || memcmp(redrive, m->redrive, sizeof open) != 0)
        violation("rule %s has other dead letters at entry %" PRIu64 " than its entries say",
                  rule->name, index);
    if (rule->counts.failed > m->letters)
        violation("rule %s has counted %" PRIu64 " failures at entry %" PRIu64 ", of %" PRIu64,
                  rule->name, rule->counts.failed, index, m->letters);
}

/* --- places ----------------------------------------------------------------------------------- */

static struct delivered *deliveries(const struct applied *a, uint64_t placed)
{
    struct delivered *d = a->delivered;

    while (d != NULL && d->placed != placed)
        d = d->next;
    return d;
}

void rule_checks_delivered(struct applied *a, uint64_t placed, uint32_t slot)
{
    struct delivered *d = deliveries(a, placed);

    if (d == NULL) {
        d = allocated(sizeof *d);
        *d = (struct delivered){ a->delivered, placed, 0 };
        a->delivered = d;
    }
    d->slots |= 1ull << slot;
}

static bool has_letter(const struct model_rule *m, uint64_t place)
{
    const struct letter *l = m->last;

    while (l != NULL && l->place != place)
        l = l->before;
    return l != NULL;
}

static void check_progress(const struct model_rule *was, const sluice_v1_RuleState *is,
                           const struct applied *now)
{
    if (is->place < was->place || is->placed != was->placed ||
        (is->place != was->place && (was->place == 0 || place_index(is->place) > now->index)))
        violation("entry %" PRIu64 " moves rule %s from %" PRIx64 " to %" PRIx64, now->index,
                  is->name, was->place, is->place);
    for (const struct applied *a = now;
         is->place > was->place && a->index >= place_index(was->place); a = a->before) {
        const struct delivered *d = deliveries(a, was->placed);

        for (uint32_t slot = 0; slot < a->events; slot++) {
            const uint64_t place = place_make(a->index, slot);

            if (place >= was->place && place < is->place && !(d != NULL && d->slots >> slot & 1) &&
                !has_letter(was, place))
                violation("entry %" PRIu64 " moves rule %s past %" PRIu64
                          " slot %u, which has neither a delivery nor a dead letter",
                          now->index, is->name, a->index, slot);
        }
    }
    sim.rule_moves += is->place > was->place;
}

/* An operator has moved it, or has enabled it for the first time. */
static void check_placed(const struct model_rule *was, const sluice_v1_RuleState *is,
                         const sluice_v1_RuleChange *c, const struct applied *now)
{
    const struct applied *a = now;

    if (c->place == 0 && was->place == 0 && is->place == place_make(now->index + 1, 0))
        return;
    while (a->index > 0 && a->index >= place_index(c->place))
        a = a->before;
    if (is->place != c->place || a->index + 1 != place_index(c->place) ||
        a->term != strtoull(c->actor, NULL, 16))
        violation("entry %" PRIu64 " puts rule %s at %" PRIx64 ", which is no place of this log",
                  now->index, is->name, is->place);
}

/* --- entries ---------------------------------------------------------------------------------- */

static void check_rules(struct rule_model *m, const struct cluster_rules *t,
                        const sluice_v1_RuleChange *c, const struct applied *now)
{
    for (unsigned i = 0; i < RULE_NAMES; i++) {
        const char name[] = { (char)('0' + i), '\0' };
        const sluice_v1_RuleState *is = rules_find(t, name);
        const bool is_meant = c != NULL && strcmp(c->name, name) == 0;
        struct model_rule *was = &m->rule[i];

        if ((is != NULL ? is->id : 0) != was->id) {
            if (!is_meant)
                violation("rule %s comes or goes at entry %" PRIu64, name, now->index);
            *was = (struct model_rule){ .id = is != NULL ? is->id : 0 };
        }
        if (is == NULL)
            continue;
        if (is_meant && is->placed == now->index)
            check_placed(was, is, c, now);
        else
            check_progress(was, is, now);
        check_letters(was, t, is, now->index);
        was->place = is->place;
        was->placed = is->placed;
    }
}

/* For an entry that no node has applied before. */
static const struct rule_model *follow(const struct cluster_rules *t, const struct applied *now,
                                       struct wire w)
{
    static struct rule_part head, change;
    struct rule_model *m = allocated(sizeof *m);

    *m = *now->before->model;
    if (!rule_entry_next(&w, &head) || (head.head.token == 0 && !rule_entry_next(&w, &change)))
        violation("entry %" PRIu64 " cannot be read", now->index);
    if (head.head.token != 0 ? t->table.progress_index == now->index
                             : head.head.epoch == now->term >> CLUSTER_EPOCH_SHIFT)
        follow_letters(
            m, &w, head.head.token == 0 && change.change.kind == sluice_v1_RuleChange_Kind_REDRIVE,
            now->index, t->table.clock_ns / RULES_DAY_NS);
    check_rules(m, t, head.head.token == 0 ? &change.change : NULL, now);
    digest_of(t, false, m->digest);
    digest_of(t, true, m->paused_digest);
    return m;
}

void rule_checks_applied(struct sim_node *n, const struct log_record *r, const void *payload)
{
    struct block_view v;
    struct applied *a;

    if (!sim.has_rules || r->index <= n->rules_at->index) /* a checkpoint is ahead */
        return;
    a = find(r->index, r->term);
    if (r->index != n->rules_at->index + 1 || (a != NULL && a->before != n->rules_at))
        violation("node %u applies entry %" PRIu64 " to the rules of another log, or of %" PRIu64,
                  number_of(n), r->index, n->rules_at->index);
    if (a == NULL) {
        a = allocated(sizeof *a);
        *a = (struct applied){ .index = r->index,
                               .term = r->term,
                               .before = n->rules_at,
                               .other = at_index[r->index],
                               .model = n->rules_at->model };
        at_index[r->index] = a;
        if (r->type == LOG_EVENTS && block_view(&v, payload, r->payload_bytes) == 0)
            a->events = v.header->events;
        if (r->type == LOG_RULES)
            a->model = follow(store_rules(n->store), a, wire_init(payload, r->payload_bytes));
    } else if (r->type == LOG_RULES) {
        check_same(n->store, a->model->digest, a->index, "which it has applied");
    }
    n->rules_at = a;
}
