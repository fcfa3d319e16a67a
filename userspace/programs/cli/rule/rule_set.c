/*
 * rule_set.c - `sluice rule set`, `enable`, `disable` and `delete`.
 *
 * All rules of a file are checked before the first one is set. The new ones begin at one place, so
 * no event of a step passes before the rule for the next step is there.
 */
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "cli/common/times.h"
#include "cli/rule/rule.h"
#include "store/event_out.h"
#include "store/rules/rules.h"

#define KIND(name) sluice_v1_RuleRequest_Kind_##name

static int read_from(const struct rule_options *o, sluice_v1_RuleRequest *r)
{
    struct ingestion_id id;

    if (o->from == NULL)
        return CLI_OK;
    r->from_now = strcmp(o->from, "now") == 0;
    r->from_first = strcmp(o->from, "first") == 0;
    if (ingestion_id_parse(&id, o->from) == 0)
        snprintf(r->event, sizeof r->event, "%s", o->from);
    else if (!r->from_now && !r->from_first)
        return times_from(&(struct times_source){ .zone = o->zone, .common = &o->common })
                   ?: times_read_past("from", o->from, true, clock_unix_ns(), &r->from_time_ns);
    return CLI_OK;
}

static int send_rule(const struct rule_options *o, const struct rule_definition *d,
                     sluice_v1_RuleRequest *r, struct rule_answers *a)
{
    char *json = rule_definition_json(d, false);
    int rc = CLI_OK;

    if (json == NULL)
        return cli_error(CLI_REFUSED, "no memory");
    snprintf(r->name, sizeof r->name, "%s", d->name);
    if (snprintf(r->text, sizeof r->text, "%s", json) >= (int)sizeof r->text)
        rc = cli_error(CLI_USAGE, "%s: a rule has %zu KiB at most, as JSON", d->name,
                       RULE_DEFINITION_BYTES >> 10);
    free(json);
    return rc == CLI_OK ? rule_ask(&o->common, r, a) : rc;
}

/* --- checks ----------------------------------------------------------------------------------- */

/* The rules as they will be: those of the source, and then the cluster's others. */
struct planned {
    const struct rule_source *source;
    struct {
        struct rule_definition definition;
        char name[RULE_NAME_MAX + 1];
    } other[CLUSTER_RULES_MAX];
    size_t others;
};

static int add_other(void *arg, const sluice_v1_RuleListed *rule)
{
    struct planned *p = arg;
    struct rule_definition *d = &p->other[p->others].definition;
    struct text_fault f;

    for (size_t i = 0; i < p->source->n; i++) {
        if (strcmp(p->source->rule[i].name, rule->state.name) == 0)
            return CLI_OK;
    }
    if (p->others + p->source->n >= CLUSTER_RULES_MAX)
        return cli_error(CLI_REFUSED, "a cluster has %u rules at most", CLUSTER_RULES_MAX);
    if (rule_definition_parse(d, rule->definition, strlen(rule->definition), &f) < 0)
        rule_definition_fini(d); /* it has no targets then, so no loop passes it */
    d->name = strcpy(p->other[p->others++].name, rule->state.name);
    return CLI_OK;
}

/* The daemon checks one rule at a time, which does not show a loop among several new ones. */
static int check_together(const struct rule_options *o, const struct rule_source *s)
{
    const struct rule_definition *all[CLUSTER_RULES_MAX];
    struct planned *p = cli_alloc(sizeof *p);
    char sentence[ADMIN_ERROR_BYTES] = "no memory";
    int rc;

    p->source = s;
    rc = s->n <= CLUSTER_RULES_MAX
             ? rule_each(&o->common, add_other, p)
             : cli_error(CLI_REFUSED, "a cluster has %u rules at most", CLUSTER_RULES_MAX);
    for (size_t i = 0; i < s->n + p->others && rc == CLI_OK; i++)
        all[i] = i < s->n ? &s->rule[i] : &p->other[i - s->n].definition;
    for (size_t i = 0; i < s->n && rc == CLI_OK; i++) {
        if (rule_makes_events(all[i]) &&
            rule_loop_find(all, s->n + p->others, i, sentence, sizeof sentence) < 0)
            rc = cli_error(CLI_REFUSED, "%s", sentence);
    }
    for (size_t i = 0; i < p->others; i++)
        rule_definition_fini(&p->other[i].definition);
    free(p);
    return rc;
}

int rule_check(const struct rule_options *o, const struct rule_source *s, uint64_t *ret_place)
{
    /* Repeats do not matter to a test, or to a rule that gets a new offset. */
    sluice_v1_RuleRequest r = { .kind = KIND(SET),
                                .dry_run = true,
                                .force = o->force || o->only_tries || o->from != NULL };
    struct rule_answers a = { .arg = NULL };
    int rc = s->n > 1 ? check_together(o, s) : CLI_OK;

    for (size_t i = 0; i < s->n && rc == CLI_OK; i++)
        rc = send_rule(o, &s->rule[i], &r, &a);
    *ret_place = a.answer.place;
    return rc;
}

/* --- commands --------------------------------------------------------------------------------- */

static void tell(json_t *list, const char *name, const char *result)
{
    if (list != NULL)
        json_array_append_new(list, json_pack("{s:s, s:s}", "name", name, "result", result));
    else
        printf("%s is %s\n", name, result);
}

int rule_set(const struct rule_options *o)
{
    sluice_v1_RuleRequest r = { .kind = KIND(SET), .dry_run = o->dry_run, .force = o->force };
    json_t *list = o->common.json ? json_array() : NULL;
    struct rule_answers a = { .arg = NULL };
    struct rule_source s = { .n = 0 };
    int rc = o->name != NULL || o->file != NULL
                 ? read_from(o, &r)
                 : cli_usage("set takes the name of a rule, or --file");

    if (rc == CLI_OK)
        rc = rule_source_read(&s, o);
    if (rc == CLI_OK && s.n > 1)
        rc = rule_check(o, &s, &r.begin);
    for (size_t i = 0; i < s.n && rc == CLI_OK; i++) {
        rc = send_rule(o, &s.rule[i], &r, &a);
        if (rc == CLI_OK)
            tell(list, s.rule[i].name,
                 a.answer.unchanged ? "unchanged"
                 : o->dry_run       ? "valid"
                                    : "set");
    }
    if (list != NULL && (rc == CLI_OK || json_array_size(list) > 0))
        rc = cli_print_json(json_incref(list), rc);
    json_decref(list);
    rule_source_fini(&s);
    return rc;
}

static int change(const struct rule_options *o, sluice_v1_RuleRequest_Kind kind, const char *result)
{
    sluice_v1_RuleRequest r = { .kind = kind, .force = o->force };
    struct rule_answers a = { .arg = NULL };
    int rc = read_from(o, &r);

    snprintf(r.name, sizeof r.name, "%s", o->name);
    if (rc == CLI_OK && (o->force || o->dry_run))
        rc = rule_confirm_drop(&o->common, &r, o->dry_run, o->yes);
    if (rc == CLI_OK && !o->dry_run)
        rc = rule_ask(&o->common, &r, &a);
    if (rc == CLI_OK && o->common.json)
        return cli_print_json(json_pack("{s:s, s:s}", "name", o->name, "result", result), rc);
    if (rc == CLI_OK)
        tell(NULL, o->name, result);
    return rc;
}

struct paused {
    char name[CLUSTER_RULES_MAX][RULE_NAME_MAX + 1];
    size_t n;
};

static int note_paused(void *arg, const sluice_v1_RuleListed *rule)
{
    struct paused *p = arg;

    if (rule->state.restored && p->n < CLUSTER_RULES_MAX)
        strcpy(p->name[p->n++], rule->state.name);
    return CLI_OK;
}

static int enable_restored(const struct rule_options *o)
{
    struct paused *p = cli_alloc(sizeof *p);
    struct rule_options one = *o;
    int rc = rule_each(&o->common, note_paused, p);

    for (size_t i = 0; i < p->n && rc == CLI_OK; i++) {
        one.name = p->name[i];
        rc = change(&one, KIND(ENABLE), "enabled");
    }
    if (rc == CLI_OK && p->n == 0 && !o->common.json)
        puts("no rule is paused");
    free(p);
    return rc;
}

int rule_enable(const struct rule_options *o)
{
    if ((o->name != NULL) == o->restored)
        return cli_usage("enable takes the name of one rule, or --restored");
    return o->restored ? enable_restored(o) : change(o, KIND(ENABLE), "enabled");
}

int rule_disable(const struct rule_options *o) { return change(o, KIND(DISABLE), "disabled"); }

int rule_delete(const struct rule_options *o)
{
    return change(o, KIND(DELETE), o->dry_run ? "unchanged" : "deleted");
}
