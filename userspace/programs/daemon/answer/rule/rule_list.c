/*
 * rule_list.c - tells operators which rules there are, how they are, and who has changed them.
 */
#include <errno.h>
#include <string.h>

#include "daemon/answer/rule/asked.h"

#define NOT_SAVING "the disk is full, so the progress of the rules is not saved"

/* A follower goes by its own disk, which tells nothing once the others have gone on without it. */
static bool saves_nothing(struct pipeline *p)
{
    struct cluster_status c;

    cluster_status(p->cluster, &c);
    return c.refuses_routine && c.lag_ns <= BEHIND_NS;
}

/* Leaves only what GET /rules shows a reader, too (rule_json()). The command takes the target from
 * the definition, so it cannot show one. */
static void keep_public(sluice_v1_RuleListed *l)
{
    const sluice_v1_RuleState all = l->state;
    sluice_v1_RuleState *r = &l->state;

    *r = (sluice_v1_RuleState){ .enabled = all.enabled,
                                .is_alarm = all.is_alarm,
                                .restored = all.restored,
                                .place = place_make(place_index(all.place), 0),
                                .has_counts = true,
                                .counts = all.counts,
                                .has_health = true,
                                .health = all.health,
                                .has_alarm = all.is_alarm,
                                .alarm = all.alarm };
    memcpy(r->name, all.name, sizeof r->name);
    r->counts.execution_durations_count = 0;
    r->alarm.rule = r->alarm.changed = 0;
    r->alarm.tells = false;
    l->definition[0] = '\0';
}

int rule_list(struct asked *a)
{
    const bool not_saving = saves_nothing(a->p);
    const sluice_v1_RuleState *only = NULL;
    const char *text = a->rules.text;

    if (a->request->name[0] != '\0' && asked_rule(a, &only) < 0)
        return -ENOENT;
    for (uint32_t i = 0; i < a->rules.n; text += a->rules.rule[i++].definition_bytes) {
        const sluice_v1_RuleState *rule = &a->rules.rule[i];
        sluice_v1_RuleListed listed;

        if (rule->id < a->request->after.index || (only != NULL && rule != only))
            continue;
        listed.has_state = true;
        listed.state = *rule;
        listed.not_saving = not_saving && rule->enabled;
        if (listed.not_saving)
            snprintf(a->answer.note, sizeof a->answer.note,
                     NOT_SAVING
                     ": these figures are old, and a restart repeats the later deliveries");
        listed.letters = rules_letters(&a->rules, rule->id, &listed.redriving);
        memcpy(listed.definition, text, rule->definition_bytes);
        listed.definition[rule->definition_bytes] = '\0';
        if (!a->asker->sees_definitions)
            keep_public(&listed);
        if (!asked_put(a, sluice_v1_RuleResponse_rules_tag, sluice_v1_RuleListed_fields, &listed)) {
            a->answer.has_next = true;
            a->answer.next.index = rule->id;
            break;
        }
    }
    return 0;
}

/* Each change that has taken effect names the one before it. */
int rule_history(struct asked *a)
{
    uint64_t index = a->request->has_after ? a->request->after.index : a->rules.table.change_index;
    const char *name = a->request->name;

    while (index > 0 && clock_monotonic_ns() < a->until_ns) {
        sluice_v1_RuleChanged changed = { .has_change = true, .index = index };
        struct log_record record;
        struct rule_part part;
        const void *payload;
        uint64_t previous;
        struct wire w;
        int e = asked_record(a, index, &record, &payload);

        if (e == -ENOENT) {
            snprintf(a->answer.note, sizeof a->answer.note,
                     "the log has forgotten the earlier changes");
            return 0;
        }
        if (e < 0)
            return e;
        w = wire_init(payload, record.type == LOG_RULES ? record.payload_bytes : 0);
        previous =
            rule_entry_next(&w, &part) && part.kind == PART_HEAD ? part.head.previous : index;
        if (previous >= index || !rule_entry_next(&w, &part) || part.kind != PART_CHANGE)
            return asked_refuse(a, -EINVAL, "there is no change of a rule at that index");
        changed.change = part.change;
        changed.time_ns = record.time_ns;
        if ((name[0] == '\0' || strcmp(name, part.change.name) == 0) &&
            !asked_put(a, sluice_v1_RuleResponse_changes_tag, sluice_v1_RuleChanged_fields,
                       &changed))
            break;
        index = previous;
    }
    a->answer.has_next = index > 0;
    a->answer.next.index = index;
    return 0;
}

/* --- status ----------------------------------------------------------------------------------- */

struct looking {
    const struct store *store;
    sluice_v1_StatusResponse *ret;
    bool not_saving;
};

static void add_trouble(sluice_v1_RulesStatus *s, const sluice_v1_RuleState *rule, const char *how,
                        const char *why)
{
    if (s->troubles_count < sizeof s->troubles / sizeof *s->troubles)
        snprintf(s->troubles[s->troubles_count++], sizeof s->troubles[0], "%s: %.40s: %.200s",
                 rule->name, how, why);
}

/* On the cluster thread. */
static void look(void *arg)
{
    const struct looking *l = arg;
    const struct cluster_rules *t = store_rules(l->store);
    sluice_v1_RulesStatus *s = &l->ret->rules;
    struct rules_sums sums;

    rules_add_up(t, &sums);
    l->ret->has_rules = s->has_counts = t->n > 0;
    s->counts = sums.counts;
    s->letters = sums.letters;
    s->waiting_ns = sums.waiting_ns;
    for (uint32_t i = 0; i < t->n; i++) {
        const sluice_v1_RuleState *rule = &t->rule[i];
        const bool raised = rule->alarm.state == sluice_v1_RuleAlarm_State_ALARM;

        s->alarms += rule->is_alarm;
        s->rules += !rule->is_alarm;
        s->disabled += !rule->enabled;
        if (!rule->enabled)
            continue;
        s->raised += raised;
        s->failing += rule->health.failing;
        s->breakers_open += rule->health.breaker != sluice_v1_RuleHealth_Breaker_CLOSED;
        if (l->not_saving)
            add_trouble(s, rule, "not saving", NOT_SAVING);
        if (raised)
            add_trouble(s, rule, "alarm", rule->alarm.summary);
        if (rule->health.failing)
            add_trouble(s, rule, rule_health_name(&rule->health), rule->health.error);
    }
}

void pipeline_rules_status(struct pipeline *p, sluice_v1_StatusResponse *r)
{
    struct looking l = { p->store, r, saves_nothing(p) };

    (void)cluster_call(p->cluster, look, &l);
}

struct summing {
    const struct store *store;
    struct rules_sums sums;
};

/* On the cluster thread. */
static void sum(void *arg)
{
    struct summing *s = arg;

    rules_add_up(store_rules(s->store), &s->sums);
}

uint64_t pipeline_rules_waiting_ns(struct pipeline *p)
{
    struct summing s = { .store = p->store };

    (void)cluster_call(p->cluster, sum, &s);
    return s.sums.waiting_ns;
}
