/*
 * rule_trace.c - finds the steps that an event has gone through, and those of the events that rules
 * have made of it.
 *
 * The steps are found by the links between their entries (RuleLink of rule.proto). An event that a
 * rule has made is found by its id, which follows from the rule and the first event. So the search
 * also passes steps that were not recorded.
 */
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "daemon/answer/rule/asked.h"

#define STEPS_MAX     256u /* of one event: the latest ones */
#define HISTORIES_MAX 8u   /* the same, of its executions */
#define CUT           1    /* the answer is full, or the time is over */

/* The steps of one event, and the events that were made of it. */
struct traced {
    uint32_t steps, children;
    sluice_v1_RuleEventStep step[STEPS_MAX];
    uint32_t histories;
    struct {
        uint64_t rule, ended_ns; /* of its step */
        sluice_v1_RuleHistory message;
    } history[HISTORIES_MAX];
    uint64_t child[CLUSTER_RULES_MAX * TARGET_ROLES * 2]; /* each may have a revision */
};

static bool has_place(const sluice_v1_RuleStep *s, uint64_t place)
{
    for (pb_size_t i = 0; i < s->places_count; i++) {
        if (s->places[i] == place)
            return true;
    }
    return false;
}

/* Is it the report of an execution under way that a later step has replaced? */
static bool is_outdated(const struct traced *t, const sluice_v1_RuleStep *s)
{
    for (uint32_t i = 0; i < t->steps && s->outcome == sluice_v1_RuleStep_Outcome_RUNNING; i++) {
        if (t->step[i].step.rule == s->rule && t->step[i].step.ended_ns > s->ended_ns)
            return true;
    }
    return false;
}

/* `before` is at the part before the step. */
static void take_history(struct traced *t, struct wire before, const sluice_v1_RuleStep *s)
{
    struct rule_part part;

    if (t->histories == HISTORIES_MAX || !rule_entry_next(&before, &part) ||
        part.kind != PART_HISTORY)
        return;
    t->history[t->histories].rule = s->rule;
    t->history[t->histories].ended_ns = s->ended_ns;
    t->history[t->histories++].message = part.history;
}

/* Adds the entry's steps in front of those of later entries, and returns the entry to look at next.
 */
static uint64_t take_entry(struct traced *t, struct wire w, uint64_t place)
{
    struct rule_part part;
    uint64_t next = 0;
    uint32_t at = 0;

    for (struct wire before = w, here = w; rule_entry_next(&w, &part); before = here, here = w) {
        if (part.kind == PART_LINK)
            next = part.link.low <= place && place <= part.link.high ? part.link.previous
                                                                     : part.link.before_group;
        if (part.kind != PART_STEP || !has_place(&part.step, place) || t->steps == STEPS_MAX ||
            is_outdated(t, &part.step))
            continue;
        take_history(t, before, &part.step);
        memmove(&t->step[at + 1], &t->step[at], (t->steps++ - at) * sizeof t->step[0]);
        part.step.places_count = 0;
        t->step[at++] = (sluice_v1_RuleEventStep){ .has_step = true, .step = part.step };
    }
    return next;
}

static int find_steps(struct asked *a, struct traced *t, uint64_t place)
{
    for (uint64_t index = a->rules.table.link_index, next; index > place_index(place);
         index = next) {
        struct log_record record;
        const void *payload;
        int e = asked_record(a, index, &record, &payload);

        if (e < 0)
            return e;
        if (clock_monotonic_ns() >= a->until_ns)
            return CUT;
        next = take_entry(
            t, wire_init(payload, record.type == LOG_RULES ? record.payload_bytes : 0), place);
        next = next < index ? next : 0;
    }
    return 0;
}

static bool is_to_come(const sluice_v1_RuleState *rule, uint64_t place)
{
    return rule != NULL && rule->place != 0 && rule->place <= place &&
           !rule_has_finished(rule, place);
}

/* An execution that has begun again may have ended without a record. */
static void drop_outdated(const struct asked *a, struct traced *t, uint64_t place)
{
    for (uint32_t i = t->steps; i-- > 0;) {
        const sluice_v1_RuleStep *s = &t->step[i].step;

        if (s->outcome == sluice_v1_RuleStep_Outcome_RUNNING &&
            (is_outdated(t, s) ||
             !(s->redriven || is_to_come(rules_find_id(&a->rules, s->rule), place))))
            memmove(&t->step[i], &t->step[i + 1], (--t->steps - i) * sizeof t->step[0]);
    }
}

/* Says so if a rule wants the event at hand, and has recorded nothing about it. */
static void add_silent_rule(struct asked *a, struct traced *t, uint32_t i, uint64_t place)
{
    const sluice_v1_RuleState *rule = &a->rules.rule[i];
    const struct rule_definition *d = &a->definition[i];
    const bool waits = is_to_come(rule, place);
    sluice_v1_RuleEventStep *s = &t->step[t->steps];
    const struct event_out *out = &a->event.out;
    struct expiry expiry;

    store_expiry(a->p->store, &expiry);
    if (withdrawn_has(expiry.withdrawn, out->index, out->event, out->event_bytes))
        return;
    for (uint32_t k = 0; k < t->steps; k++) {
        if (t->step[k].step.rule == rule->id)
            return;
    }
    if (t->steps == STEPS_MAX || d->is_alarm || a->event.out.event == a->event.made ||
        !(waits || (rule->enabled && rule->changed < place_index(place))) ||
        (d->pattern != NULL && pattern_match_event(d->pattern, &a->view) <= 0))
        return;
    *s = (sluice_v1_RuleEventStep){ .has_step = true, .step.rule = rule->id, .waits = waits };
    memcpy(s->step.name, rule->name, sizeof s->step.name);
    if (waits && (rule->health.failing || !rule->enabled))
        snprintf(s->step.error, sizeof s->step.error, "%s",
                 rule->enabled ? rule->health.error : "the rule is disabled");
    t->steps++;
}

/* Adds the event that a rule has made of the one at hand, if there is one. */
static int add_child(struct asked *a, struct traced *t, const char *name, struct key128 key)
{
    const struct event_out *out = &a->event.out;
    const struct delivery_event d = {
        .data = out->event,
        .bytes = out->event_bytes,
        .key = key,
    };
    char source[sizeof TARGET_LOG_SOURCE + RULE_NAME_MAX], id[TARGET_LOG_ID_BYTES];
    const size_t id_bytes = target_log_id(&d, id);
    struct ingestion_id found;
    int e;

    snprintf(source, sizeof source, TARGET_LOG_SOURCE "%s", name);
    e = committed_find(a->p->cluster, a->p->store, source, id, id_bytes, out->index, &found);
    if (e == 0)
        t->child[t->children++] = place_make(found.index, found.slot);
    return e == 0 || e == -ENOENT
               ? 0
               : asked_refuse(a, e, "an event cannot be looked up: %s", strerror(-e));
}

/* Adds the rule's first event, and the revision that its present definition has made. */
static int add_children(struct asked *a, struct traced *t, const char *name, unsigned role,
                        const struct target_spec *spec)
{
    const uint8_t *hash_key = cluster_hash_key(a->p->cluster);
    const struct key128 key =
        rule_event_key(hash_key, name, role, a->event.key, a->event.out.time_ns);
    const int e = add_child(a, t, name, key);

    return e < 0 ? e : add_child(a, t, name, target_log_revision(hash_key, spec, key));
}

static int ask_rules(struct asked *a, struct traced *t, uint64_t place)
{
    int e = asked_event(a, place);

    for (uint32_t i = 0; i < a->rules.n && e == 0; i++) {
        add_silent_rule(a, t, i, place);
        for (unsigned role = 0; role < TARGET_ROLES && e == 0; role++) {
            const struct rule_target *target = &a->definition[i].target[role];

            if (target->is_there && target->spec.kind == TARGET_LOG)
                e = add_children(a, t, a->rules.rule[i].name, role, &target->spec);
        }
    }
    return e;
}

static bool put_history(struct asked *a, const struct traced *t, const sluice_v1_RuleStep *s)
{
    for (uint32_t i = 0; i < t->histories && s->is_execution; i++) {
        if (t->history[i].rule == s->rule && t->history[i].ended_ns == s->ended_ns)
            return asked_put(a, sluice_v1_RuleResponse_histories_tag, sluice_v1_RuleHistory_fields,
                             &t->history[i].message);
    }
    return true;
}

/* An event without steps gets an empty one, which tells its id and its depth. */
static int put_steps(struct asked *a, struct traced *t, uint32_t depth)
{
    if (!asked_put_event(a))
        return CUT;
    for (uint32_t i = 0; i < t->steps || i == 0; i++) {
        asked_event_id(a, t->step[i].event);
        t->step[i].depth = depth;
        if (!put_history(a, t, &t->step[i].step) ||
            !asked_put(a, sluice_v1_RuleResponse_steps_tag, sluice_v1_RuleEventStep_fields,
                       &t->step[i]))
            return CUT;
    }
    return 0;
}

static int trace(struct asked *a, uint64_t place, uint32_t depth)
{
    struct traced *t = calloc(1, sizeof *t);
    int e;

    if (t == NULL)
        return asked_refuse(a, -ENOMEM, "no memory");
    e = find_steps(a, t, place);
    drop_outdated(a, t, place);
    if (e == 0)
        e = ask_rules(a, t, place);
    if (e == 0)
        e = put_steps(a, t, depth);
    for (uint32_t i = 0; e == 0 && i < t->children && depth < TARGET_STEPS_MAX; i++)
        e = trace(a, t->child[i], depth + 1);
    free(t);
    return e;
}

int rule_trace(struct asked *a)
{
    const struct event_out *out = &a->event.out;
    struct expiry expiry;
    uint64_t place;
    int e = asked_place(a, &place);

    store_expiry(a->p->store, &expiry);
    if (e == 0 &&
        !expiry_sees_event(&expiry, out->index, out->record_ns, out->event, out->event_bytes))
        e = asked_refuse(a, -ENOENT, "the log has no event %s", a->request->event);
    if (e == 0)
        e = asked_definitions(a);
    if (e == 0)
        e = trace(a, place, 0);
    if (e == CUT)
        snprintf(a->answer.note, sizeof a->answer.note,
                 "this is not all: the steps are too many, or took too long to find");
    return e < 0 ? e : 0;
}
