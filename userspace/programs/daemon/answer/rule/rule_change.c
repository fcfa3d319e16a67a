/*
 * rule_change.c - sets, enables, disables and deletes a rule, after it has checked the change with
 * the other rules and with this node's configuration.
 */
#include <ctype.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/distance.h"
#include "daemon/answer/rule/asked.h"
#include "deliver/credentials.h"
#include "store/rules/unfinished.h"

#define CHANGE(name) sluice_v1_RuleChange_Kind_##name
#define TRIES        5u /* while other operators change rules, too */

static int check_functions(struct asked *a, const struct rule_definition *d)
{
    char why[TARGET_ERROR_BYTES];
    const char *state;
    const int e = rule_functions_check(d, &a->p->config->rules, &state, why);

    if (e < 0)
        return asked_refuse(
            a, -EACCES, "%s: the state %.100s: %s%s", d->name, state, why,
            e == -ENOENT ? "; add it there, or name a target for it in the flow's tasks" : "");
    if (d->flow.machine != NULL && target_load(TARGET_WEBHOOK, why) < 0)
        snprintf(a->answer.note, sizeof a->answer.note, "%s: %s", d->name, why);
    return 0;
}

static int check_targets(struct asked *a, const struct rule_definition *d)
{
    char why[TARGET_ERROR_BYTES];

    for (unsigned i = 0; i < RULE_TARGETS_MAX; i++) {
        const struct target_spec *s = &d->target[i].spec;

        if (!d->target[i].is_there)
            continue;
        if (target_spec_check(s, &a->p->config->rules, why) < 0)
            return asked_refuse(a, -EACCES, "%s: %s: %s", d->name, d->target[i].name, why);
        if (target_load(s->kind, why) < 0) /* no refusal: it may be installed at any time */
            snprintf(a->answer.note, sizeof a->answer.note, "%s: %s: %s", d->name,
                     d->target[i].name, why);
        if (s->kind == TARGET_LOG && pipeline_type_number(a->p, s->log_type) < 0)
            return asked_refuse(a, -EINVAL,
                                "%s: %s: there is no type %s of your own; `sluice config set "
                                "type.%s NUMBER` makes it, with a number from 64 to 127, and so "
                                "does `sluice schema set`",
                                d->name, d->target[i].name, s->log_type, s->log_type);
    }
    return 0;
}

/* rule: the one that d replaces, or NULL. */
static int check_credentials(struct asked *a, const struct rule_definition *d,
                             const sluice_v1_RuleState *rule)
{
    struct rule_definition stored = { .name = NULL };
    char why[TARGET_ERROR_BYTES];
    struct text_fault f;
    const bool has_stored =
        rule != NULL && rule_definition_parse(&stored, rules_definition(&a->rules, rule),
                                              rule->definition_bytes, &f) == 0;
    const int e = credentials_find(d, has_stored ? &stored : NULL, why);

    rule_definition_fini(&stored);
    return e < 0 ? asked_refuse(a, e, "%s: %s", d->name, why) : 0;
}

#define TYPO_DISTANCE 2u

/* Rules are set before their events come, so only a name that is nearly a known one is a typo. */
static int check_type(struct asked *a, const struct settings *s, bool expects_others,
                      const char *name)
{
    const int type = settings_type(s, name);
    const char *nearest = "trade";
    char small[2 * SETTINGS_NAME_BYTES] = "";

    if (type >= 0 && s->policy.type[type].action == SETTINGS_DROP)
        snprintf(a->answer.note, sizeof a->answer.note,
                 "%s wants the type %s, which the setting admit.%s drops", a->request->name, name,
                 name);
    if (type >= 0 || (name[0] >= '0' && name[0] <= '9'))
        return 0;
    for (size_t i = 0; name[i] != '\0' && i + 1 < sizeof small; i++)
        small[i] = (char)tolower((unsigned char)name[i]);
    for (unsigned t = 0; t < SETTINGS_TYPES; t++) {
        if (s->name[t][0] != '\0' &&
            name_distance(small, s->name[t]) < name_distance(small, nearest))
            nearest = s->name[t];
    }
    if (name_distance(small, nearest) > TYPO_DISTANCE)
        snprintf(a->answer.note, sizeof a->answer.note,
                 "%s wants the type \"%.40s\", which only events of unknown types can have",
                 a->request->name, name);
    else if (expects_others)
        snprintf(a->answer.note, sizeof a->answer.note,
                 "%s wants the unknown type \"%.40s\"; did you mean \"%s\"?", a->request->name,
                 name, nearest);
    else
        return asked_refuse(a, -EINVAL,
                            "%s: pattern: there is no type \"%.40s\"; the nearest one is \"%s\"",
                            a->request->name, name, nearest);
    return 0;
}

/* A pattern with a mistyped type would match nothing, and nobody would notice. */
static int check_types_in(struct asked *a, const struct settings *s, bool expects_others,
                          const struct yaml_node *group)
{
    const struct yaml_node *types = yaml_child(group, "type"), *either = yaml_child(group, "$or");
    int e = 0;

    for (const struct yaml_node *n = types != NULL ? types->first : NULL; n != NULL && e == 0;
         n = n->next)
        e = n->type == YAML_SCALAR ? check_type(a, s, expects_others, n->text) : 0;
    for (const struct yaml_node *n = either != NULL ? either->first : NULL; n != NULL && e == 0;
         n = n->next)
        e = n->type == YAML_MAPPING ? check_types_in(a, s, expects_others, n) : 0;
    return e;
}

static int check_types(struct asked *a, const struct rule_definition *d)
{
    const bool expects_others = pipeline_expects_other_types(a->p);
    int e;

    if (d->pattern == NULL)
        return 0;
    pthread_mutex_lock(&a->p->policy_lock);
    e = check_types_in(a, &a->p->policy->admission.settings, expects_others,
                       yaml_child(d->node, "pattern"));
    pthread_mutex_unlock(&a->p->policy_lock);
    return e;
}

/* Disabled rules count, so enabling one needs no such check. */
static int check_loops(struct asked *a, const struct rule_definition *d)
{
    const struct rule_definition *all[CLUSTER_RULES_MAX + 1] = { d };
    size_t n = 1;
    int e = rule_makes_events(d) ? asked_definitions(a) : 0;

    if (e < 0 || !rule_makes_events(d))
        return e;
    for (uint32_t i = 0; i < a->rules.n; i++) {
        if (strcmp(a->definition[i].name, d->name) != 0)
            all[n++] = &a->definition[i];
    }
    return rule_loop_find(all, n, 0, a->error, ADMIN_ERROR_BYTES);
}

static int check_room(struct asked *a, const sluice_v1_RuleState *rule, size_t bytes)
{
    if (bytes >= RULE_DEFINITION_BYTES)
        return asked_refuse(a, -EMSGSIZE, "%s: a rule has %zu KiB at most, as JSON",
                            a->request->name, RULE_DEFINITION_BYTES >> 10);
    if (rule == NULL && a->rules.n == CLUSTER_RULES_MAX)
        return asked_refuse(a, -ENOSPC, "a cluster has %u rules at most", CLUSTER_RULES_MAX);
    if (a->rules.text_bytes - (rule != NULL ? rule->definition_bytes : 0) + bytes >
        CLUSTER_RULES_TEXT_BYTES)
        return asked_refuse(a, -ENOSPC, "all rules together have %u KiB at most",
                            CLUSTER_RULES_TEXT_BYTES >> 10);
    return 0;
}

static int parse(struct asked *a, struct rule_definition *ret, const char *text)
{
    struct text_fault f;
    int e = rule_definition_parse(ret, text, strlen(text), &f);

    return e == 0 ? 0
                  : asked_refuse(a, e, "%s: line %u, column %u: %.400s", a->request->name, f.line,
                                 f.column, f.sentence);
}

/* A change starts a flow again from its list of unfinished executions, unless it names a place.
 * Only a flow gives the repeats their keys again. */
static int check_repeats(struct asked *a, const sluice_v1_RuleState *rule, bool will_be_flow)
{
    const sluice_v1_RuleRequest *r = a->request;
    int e;

    if (rule == NULL || a->answer.unchanged || r->force || r->event[0] != '\0' ||
        r->from_time_ns != 0 || r->from_first || r->from_now || !unfinished_is_inexact(rule))
        return 0;
    e = asked_definitions(a);
    if (e < 0 || a->definition[rule - a->rules.rule].flow.machine == NULL)
        return e;
    if (!will_be_flow)
        return asked_refuse(
            a, -EBUSY,
            "%s has too many unfinished executions to list, so the new target would get finished "
            "events again, with new keys: let the rule run until they have ended (each takes five "
            "minutes at most), or add --force",
            rule->name);
    snprintf(a->answer.note, sizeof a->answer.note,
             "%s has too many unfinished executions to list, so some finished ones will begin "
             "again, too; unchanged tasks keep their keys",
             rule->name);
    return 0;
}

/* The text for the log is read once more, as the leader will read it. */
static int make_set(struct asked *a, const sluice_v1_RuleState *rule, sluice_v1_RuleChange *c)
{
    struct rule_definition asked, kept = { .name = NULL };
    char *json = NULL;
    int e = parse(a, &asked, a->request->text);

    if (e == 0 && asked.name != NULL && strcmp(asked.name, a->request->name) != 0)
        e = asked_refuse(a, -EINVAL, "the definition is that of %s", asked.name);
    if (e == 0 && (json = rule_definition_json(&asked, true)) == NULL)
        e = asked_refuse(a, -ENOMEM, "no memory");
    if (e == 0)
        e = check_room(a, rule, strlen(json));
    if (e == 0)
        e = parse(a, &kept, json);
    kept.name = a->request->name;
    if (e == 0 && rule != NULL && rule->is_alarm != kept.is_alarm)
        e = asked_refuse(a, -EINVAL, "%s is %s: delete it first", rule->name,
                         rule->is_alarm ? "an alarm" : "no alarm");
    if (e == 0)
        e = check_credentials(a, &kept, rule);
    if (e == 0)
        e = check_targets(a, &kept);
    if (e == 0)
        e = check_functions(a, &kept);
    if (e == 0)
        e = check_types(a, &kept);
    if (e == 0)
        e = check_loops(a, &kept);
    if (e == 0) {
        strcpy(c->definition, json);
        c->alarm = kept.is_alarm;
        c->disabled = asked.enabled == RULE_AS_IT_IS ? rule != NULL && !rule->enabled
                                                     : asked.enabled == RULE_DISABLED;
        a->answer.unchanged =
            rule != NULL && rule->enabled != c->disabled &&
            strlen(json) == rule->definition_bytes &&
            memcmp(json, rules_definition(&a->rules, rule), rule->definition_bytes) == 0;
        e = check_repeats(a, rule, kept.flow.machine != NULL);
    }
    rule_definition_fini(&asked);
    rule_definition_fini(&kept);
    free(json);
    return e;
}

/* The place that the operator means; 0: none was named. */
static int find_place(struct asked *a, uint64_t *ret)
{
    const sluice_v1_RuleRequest *r = a->request;
    uint64_t index = cluster_commit_index(a->p->cluster) + 1,
             first = cluster_first_index(a->p->cluster);
    int e = 0;

    a->answer.place = place_make(index, 0);
    *ret = 0;
    if (r->event[0] != '\0')
        return asked_place(a, ret);
    if (r->from_time_ns != 0 && (e = asked_open_log(a)) == 0 &&
        (e = committed_since(a->log, r->from_time_ns, &index)) < 0)
        asked_refuse(a, e, "the log cannot be read: %s", strerror(-e));
    if (r->from_time_ns != 0 || r->from_first || r->from_now)
        *ret = place_make(r->from_first || index < first ? first : index, 0);
    return e;
}

static int make_change(struct asked *a, sluice_v1_RuleChange *c)
{
    const sluice_v1_RuleRequest *r = a->request;
    const sluice_v1_RuleState *rule = rules_find(&a->rules, r->name);
    int e = r->kind == KIND(SET) ? make_set(a, rule, c) : asked_rule(a, &rule);

    if (e < 0)
        return e;
    c->kind = r->kind == KIND(SET)      ? CHANGE(SET)
              : r->kind == KIND(DELETE) ? CHANGE(DELETE)
              : r->kind == KIND(ENABLE) ? CHANGE(ENABLE)
                                        : CHANGE(DISABLE);
    if (r->kind == KIND(DELETE) && !r->force && rules_letters(&a->rules, rule->id, NULL) > 0)
        return asked_refuse(
            a, -EBUSY, "%s has dead letters: redrive or drop them first, or delete it with --force",
            r->name);
    if (r->kind == KIND(ENABLE) || r->kind == KIND(DISABLE))
        a->answer.unchanged = rule->enabled == (r->kind == KIND(ENABLE)) && !rule->restored;
    if (r->kind == KIND(DISABLE))
        e = check_repeats(a, rule, true);
    if (r->kind == KIND(ENABLE) || r->kind == KIND(SET))
        e = find_place(a, &c->place);
    a->answer.unchanged = a->answer.unchanged && c->place == 0;
    if (e == 0 && c->place == 0 && rule == NULL && !c->disabled && r->begin <= a->answer.place)
        c->place = r->begin;
    return e;
}

/* A later change may hide that this one has taken effect. Then the next try changes nothing. */
static bool has_taken_effect(const struct asked *a, uint64_t index)
{
    const sluice_v1_RuleState *rule = rules_find(&a->rules, a->request->name);

    return a->request->kind == KIND(DELETE) ? rule == NULL : rule != NULL && rule->changed == index;
}

int rule_change(struct asked *a)
{
    if (a->request->name[0] == '\0')
        return asked_refuse(a, -EINVAL, "a rule needs a name");
    for (unsigned i = 0; i < TRIES; i++) {
        sluice_v1_RuleChange change = sluice_v1_RuleChange_init_zero;
        struct rule_entry entry;
        int64_t index = make_change(a, &change);

        if (index < 0 || a->request->dry_run || a->answer.unchanged)
            return (int)index;
        asked_begin_entry(a, &change, &entry);
        index = asked_commit(a, &entry);
        if (index < 0)
            return (int)index;
        if (asked_look_again(a) < 0)
            return -ESHUTDOWN;
        if (has_taken_effect(a, (uint64_t)index))
            return 0;
    }
    return asked_refuse(a, -EAGAIN, "other operators are changing rules, too: ask again");
}
