/*
 * rules.c - in two runs of five, operators set, move, disable and delete rules, and redrive and
 * drop their dead letters. Every node that believes that it leads runs the rules, and writes their
 * progress through the real deliver/recorder.c. rule_checks.c checks the results.
 *
 * Some entries come twice, or much later at another leader, and some operators ask a node of an
 * older epoch.
 *
 * The recorder waits for its commits. The simulation continues within that call, so only one node
 * records at a time.
 */
#include "tests/sim/sim.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "deliver/recorder.h"

#define KIND(name)       sluice_v1_RuleChange_Kind_##name
#define BACK_MAX         40u  /* the most entries that an operator moves a rule back */
#define ROUND_EVENTS_MAX 600u /* of one rule, between two reports */
#define TRIES_MAX        3u
#define KEPT             8u

/* A rule at work, as a runner of the bus. */
struct run {
    uint64_t id, changed, placed; /* id 0: there is none */
    uint64_t place;
};

static struct bus {
    uint64_t term;
    struct run run[RULE_NAMES];
} buses[NODES + 1];

static struct {
    struct sim_node *node; /* NULL: none records now */
    struct recorder recorder;
    struct cluster_rules rules;
    unsigned tries;
} recording;

static struct rule_entry kept[KEPT]; /* the last ones that were sent, by anybody */
static unsigned sent;

static bool leads(const struct sim_node *n) { return n->c != NULL && n->c->lead == LEAD_READY; }

static void propose(struct sim_node *n, const struct rule_entry *e)
{
    struct proposal *p = proposal_new(LOG_RULES, e->data, e->bytes);

    if (propose_entry(n->c, p) < 0)
        proposal_free(p); /* no room now */
    n->turn_ns = sim.now_ns;
}

static void send_entry(struct sim_node *n, const struct rule_entry *e)
{
    struct rule_entry *copy = &kept[sent++ % KEPT];

    copy->bytes = e->bytes;
    memcpy(copy->data, e->data, e->bytes);
    if (!chance(2)) /* or it is held up on its way */
        propose(n, e);
    if (chance(5))
        propose(n, e);
}

/* --- operators -------------------------------------------------------------------------------- */

/* The actor is the term of the entry before the place, so that a check can tell whose log it is. */
static void draw_place(const struct history *h, sluice_v1_RuleChange *c)
{
    const uint64_t back = chance(30) ? 0 : between(0, BACK_MAX);

    if (h->committed <= back || !h->entry[h->committed - back].known)
        return;
    c->place = place_make(h->committed - back + 1, back > 0 ? (uint32_t)draw(3) : 0);
    snprintf(c->actor, sizeof c->actor, "%" PRIx64, h->entry[h->committed - back].term);
}

static void operate(struct sim_node *n)
{
    static const sluice_v1_RuleChange_Kind kinds[] = {
        KIND(SET),     KIND(SET),     KIND(SET),     KIND(ENABLE), KIND(ENABLE), KIND(ENABLE),
        KIND(DISABLE), KIND(REDRIVE), KIND(REDRIVE), KIND(DROP),   KIND(DROP),   KIND(DELETE),
    };
    static sluice_v1_RuleChange c;
    static struct rule_entry e;
    const struct cluster_rules *t = store_rules(n->store);
    const struct history *h = history_of(n, n->c->state.term);
    sluice_v1_RuleHead head = { .previous = t->table.change_index };

    while (chance(20) && h->parent != NULL)
        h = h->parent;
    c = (sluice_v1_RuleChange){ .kind = t->n < 2 ? KIND(SET)
                                                 : kinds[draw(sizeof kinds / sizeof *kinds)] };
    snprintf(c.name, sizeof c.name, "%u", (unsigned)draw(RULE_NAMES));
    if (c.kind == KIND(SET)) {
        memset(c.definition, 'a' + (int)draw(26), between(1, 300));
        c.disabled = chance(15);
    }
    if ((c.kind == KIND(SET) || c.kind == KIND(ENABLE)) && chance(50))
        draw_place(h, &c);
    head.epoch = h->epoch;
    rule_entry_begin(&e, &head);
    (void)rule_entry_add(&e, PART_CHANGE, &c, 0);
    for (uint32_t i = 0; c.kind >= KIND(REDRIVE) && i < t->rows; i++) {
        const sluice_v1_RuleLetters l = { t->row[i].rule, t->row[i].first,
                                          chance(50) ? UINT64_MAX : draw(UINT64_MAX), 0 };

        if (chance(50))
            (void)rule_entry_add(&e, PART_LETTERS, &l, 0);
    }
    send_entry(n, &e);
}

/* --- the leader ------------------------------------------------------------------------------- */

static bool still_leads(const struct sim_node *n)
{
    return leads(n) && n->c->state.term == buses[number_of(n)].term &&
           (sim.healing || sim.now_ns < FAULTS_NS);
}

static bool on_commit(void *arg, const struct rule_entry *e)
{
    const uint64_t until_ns = sim.now_ns + between(NS_PER_MS, 600 * NS_PER_MS);
    const uint64_t previous = recording.rules.table.progress_index;
    struct sim_node *n = recording.node;

    (void)arg;
    if (!still_leads(n))
        return false;
    send_entry(n, e);
    while (still_leads(n) && sim.now_ns < until_ns &&
           store_rules(n->store)->table.progress_index == previous)
        sim_step();
    if (n->c != NULL)
        rules_copy(&recording.rules, store_rules(n->store));
    recording.tries = recording.rules.table.progress_index == previous ? recording.tries + 1 : 0;
    return recording.tries < TRIES_MAX;
}

/* Long errors fill an entry with few steps. */
static void give_up(struct report *report, struct step **last, uint64_t place)
{
    if (*last == NULL || (*last)->message.places_count == 64 || chance(60)) {
        struct step *s = calloc(1, sizeof *s);

        if (s == NULL)
            violation("no memory");
        s->message.rule = report->progress.rule;
        s->message.outcome = sluice_v1_RuleStep_Outcome_DEAD;
        memset(s->message.error, 'e', sizeof s->message.error - 1);
        *(*last != NULL ? &(*last)->next : &report->steps) = s;
        *last = s;
    }
    (*last)->message.places[(*last)->message.places_count++] = place;
    report->progress.counts.failed++;
}

/* Deals with some of the events up to the entry `end`. */
static void deliver_events(struct run *run, struct applied *end, uint64_t room, struct report *ret)
{
    static struct applied *path[INDEX_MAX];
    const unsigned fail_percent = chance(6) ? 100 : chance(50) ? 2 : 0;
    uint64_t left = draw(ROUND_EVENTS_MAX);
    struct step *last = NULL;

    for (struct applied *a = end; a->index >= place_index(run->place); a = a->before)
        path[a->index] = a;
    while (left > 0 && place_index(run->place) <= end->index) {
        struct applied *a = path[place_index(run->place)];

        if (place_slot(run->place) >= a->events) {
            run->place = place_make(a->index + 1, 0);
            continue;
        }
        if (ret->progress.counts.failed < room && chance(fail_percent)) {
            give_up(ret, &last, run->place);
        } else {
            rule_checks_delivered(a, run->placed, place_slot(run->place));
            ret->progress.counts.delivered++;
        }
        run->place++;
        left--;
    }
    ret->progress.place = run->place;
}

static void redrive(uint64_t id, struct report *ret)
{
    const struct cluster_rules *t = &recording.rules;

    for (uint32_t i = 0; i < t->rows && ret->letters_n < RUNNER_REDRIVE_ROWS; i++) {
        const sluice_v1_RuleLetterRow *row = &t->row[i];

        if (row->rule == id && row->redrive != 0) {
            const uint64_t done = chance(70) ? row->redrive : row->redrive & draw(UINT64_MAX);

            ret->letters[ret->letters_n++] =
                (sluice_v1_RuleLetters){ id, row->first, done, row->redrive & ~done };
        }
    }
}

/* As in bus.c, the run of a rule that has changed still writes its last report. */
static void report_run(struct run *run, struct applied *end)
{
    const sluice_v1_RuleState *rule = rules_find_id(&recording.rules, run->id);
    const bool ends = rule == NULL || rule->changed != run->changed;
    struct report report = { .progress = { .rule = run->id, .placed = run->placed } };
    uint64_t room = recorder_letter_room(&recording.recorder, run->id);

    if (rule != NULL && rule->letter_next + 2 * ROUND_EVENTS_MAX > RULE_LETTERS_MAX)
        room = 0;
    deliver_events(run, end, room, &report);
    redrive(run->id, &report);
    recorder_report(&recording.recorder, &report, chance(70));
    if (ends)
        run->id = 0;
}

static void record(struct sim_node *n)
{
    struct bus *b = &buses[number_of(n)];
    struct recorder *r = &recording.recorder;
    struct applied *end = n->rules_at;

    if (b->term != n->c->state.term)
        *b = (struct bus){ .term = n->c->state.term };
    recording.node = n;
    recording.tries = 0;
    rules_copy(&recording.rules, store_rules(n->store));
    for (uint32_t i = 0; i < recording.rules.n; i++) {
        const sluice_v1_RuleState *rule = &recording.rules.rule[i];
        struct run *run = &b->run[atoi(rule->name)];

        if (run->id == 0 && rule->enabled)
            *run = (struct run){ rule->id, rule->changed, rule->placed, rule->place };
    }
    r->commit = on_commit;
    r->rules = &recording.rules;
    r->epoch = b->term >> CLUSTER_EPOCH_SHIFT;
    recorder_begin(r);
    (void)recorder_forget(r, cluster_first_index(n->c), NULL, NULL);
    for (unsigned i = 0; i < RULE_NAMES; i++) {
        if (b->run[i].id != 0)
            report_run(&b->run[i], end);
    }
    if (recorder_end(r) < 0) {
        trace("node %u may have lost progress, and begins its rules again", number_of(n));
        b->term = 0;
    }
    recording.node = NULL;
}

void rules_send(void)
{
    const uint64_t first = draw(sim.nodes), what = draw(100);
    struct sim_node *n = NULL;

    for (unsigned i = 0; i < sim.nodes && (n == NULL || !leads(n)); i++)
        n = &sim.node[1 + (first + i) % sim.nodes];
    if (n == NULL || !leads(n))
        return;
    if (what < 35)
        operate(n);
    else if (what < 45 && sent > 0)
        propose(n, &kept[draw(sent < KEPT ? sent : KEPT)]);
    else if (recording.node == NULL)
        record(n);
}
