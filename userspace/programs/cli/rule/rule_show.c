/*
 * rule_show.c - `sluice rule list`, `show` and `history`.
 */
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/json/json_make.h"
#include "base/json/json_scan.h"
#include "base/text.h"
#include "cli/print/columns.h"
#include "cli/rule/rule.h"
#include "store/rules/rules.h"

struct printing {
    json_t *list; /* NULL: for people */
    struct columns table;
};

/* --- a rule ----------------------------------------------------------------------------------- */

static int add_row(void *arg, const sluice_v1_RuleListed *l)
{
    struct printing *p = arg;
    char target[TARGET_ADDRESS_BYTES];

    if (p->list != NULL)
        return json_array_append_new(p->list, rule_json(l)) == 0 ? CLI_OK : CLI_REFUSED;
    columns_text(&p->table, "%s", l->state.name);
    columns_text(&p->table, "%s", rule_state_name(l));
    columns_number(&p->table, l->state.counts.delivered);
    columns_number(&p->table, l->state.counts.failed);
    columns_number(&p->table, l->letters);
    if (l->state.enabled)
        columns_text(&p->table, "%.0f s", rule_lag_s(&l->state));
    else
        columns_text(&p->table, "-");
    columns_text(&p->table, "%s", rule_target_text(l, target));
    return CLI_OK;
}

int rule_print_list(const struct rule_options *o)
{
    const sluice_v1_RuleRequest request = { .kind = sluice_v1_RuleRequest_Kind_LIST };
    struct printing *p = cli_alloc(sizeof *p);
    int rc;

    p->list = o->common.json ? json_array() : NULL;
    columns_init(&p->table, "llrrrrl", isatty(STDOUT_FILENO),
                 "name|state|delivered|failed|dead letters|behind|target");
    rc = rule_ask(&o->common, &request, &(struct rule_answers){ .arg = p, .rule = add_row });
    if (rc == CLI_OK && p->list != NULL)
        rc = cli_print_json(json_incref(p->list), rc);
    else if (rc == CLI_OK)
        columns_print(&p->table, stdout, 0);
    columns_fini(&p->table);
    json_decref(p->list);
    free(p);
    return rc;
}

/* Prints a value, which begins in this column, with a line for each entry unless it is short. */
static void print_indented(struct json_slice s, int column)
{
    const bool is_object = *s.at == '{';
    struct json_slice rest = s, name, value;
    const char *comma = "";

    if ((!is_object && *s.at != '[') || column > 80 ||
        (s.end - s.at <= 48 && memchr(s.at, '\n', (size_t)(s.end - s.at)) == NULL)) {
        text_plain_print(stdout, s.at, (size_t)(s.end - s.at));
        return;
    }
    putchar(*s.at);
    for (; json_next(&rest, is_object ? &name : NULL, &value); comma = ",") {
        printf("%s\n%*s", comma, column + 2, "");
        if (is_object) {
            text_plain_print(stdout, name.at, (size_t)(name.end - name.at));
            fputs(": ", stdout);
        }
        print_indented(value, column + 2);
    }
    printf("\n%*s%c", column, "", s.end[-1]);
}

/* A rule has its state machine as one escaped or compressed text, so that is printed apart. */
static void print_definition(const char *text)
{
    static const char path[] = "target.flow";
    struct rule_definition d;
    struct text_fault f;
    struct json_slice flow = { 0 }, machine;
    char *json = NULL;
    size_t bytes;

    if (rule_definition_parse(&d, text, strlen(text), &f) == 0 && d.flow.machine != NULL) {
        flow = json_at_path((struct json_slice){ text, text + strlen(text) }, path, strlen(path));
        json = flow_spec_json(yaml_child(yaml_child(d.node, "target"), "flow"), &bytes);
    }
    if (json == NULL || flow.at == NULL) {
        printf("definition    %s\n", text);
    } else {
        machine.at = json_blanks_skip(json, json + bytes);
        machine.end = (char *)memrchr(json, '}', bytes) + 1;
        printf("definition    %.*s...%s\nflow          ", (int)(flow.at - text), text, flow.end);
        print_indented(machine, 14);
        putchar('\n');
    }
    free(json);
    rule_definition_fini(&d);
}

static int show(void *arg, const sluice_v1_RuleListed *l)
{
    const sluice_v1_RuleState *r = &l->state;
    const bool *json = arg;
    char time[CLI_TIME_BYTES];

    if (*json)
        return rule_json_print(rule_json(l), "definition", l->definition);
    printf("name          %s\nstate         %s\n", r->name, rule_state_name(l));
    if (r->alarm.time_ns != 0)
        printf("recorded      %s: %s\n", cli_time(time, r->alarm.time_ns), r->alarm.summary);
    if (r->place != 0 && r->enabled)
        printf("continues at  record %" PRIu64 ", %.0f s behind\n", place_index(r->place),
               rule_lag_s(r));
    else if (r->place != 0) /* nobody measures its lag */
        printf("continues at  record %" PRIu64 ", when it is enabled\n", place_index(r->place));
    printf("delivered     %" PRIu64 " events; %" PRIu64 " attempts have failed\n",
           r->counts.delivered, r->counts.failures);
    printf("failed        %" PRIu64 " events; %" PRIu64 " were compensated, %" PRIu64 " redriven\n",
           r->counts.failed, r->counts.compensated, r->counts.redriven);
    if (r->counts.executions_started > 0)
        printf("executions    %" PRIu64 " started, %" PRIu64 " succeeded, %" PRIu64
               " failed; %.3f s on average\n",
               r->counts.executions_started, r->counts.executions_succeeded,
               r->counts.executions_failed, rule_mean_execution_s(&r->counts));
    if (r->counts.caught > 0)
        printf("caught        %" PRIu64 " failures were handled by a Catch\n", r->counts.caught);
    if (r->counts.skips > 0)
        printf("lost events   %" PRIu64
               " times, retention removed events before the rule had delivered them\n",
               r->counts.skips);
    if (r->counts.backfilled > 0)
        printf("passed over   %" PRIu64 " events that were loaded as history\n",
               r->counts.backfilled);
    printf("dead letters  %" PRIu64 "; %" PRIu64 " are being redriven\n", l->letters, l->redriving);
    if (r->health.error_ns != 0)
        printf("last error    %s: %s\n", cli_time(time, r->health.error_ns), r->health.error);
    if (r->enabled && r->health.resumes_ns != 0)
        printf("next attempt  %s\n", cli_time(time, r->health.resumes_ns));
    print_definition(l->definition);
    return CLI_OK;
}

int rule_print_one(const struct rule_options *o)
{
    sluice_v1_RuleRequest r = { .kind = sluice_v1_RuleRequest_Kind_LIST };
    bool json = o->common.json;
    struct rule_answers a = { .arg = &json, .rule = show };

    snprintf(r.name, sizeof r.name, "%s", o->name);
    return rule_ask(&o->common, &r, &a);
}

/* --- history ---------------------------------------------------------------------------------- */

struct history {
    bool json;
    uint64_t n;
};

static int print_change(void *arg, const sluice_v1_RuleChanged *changed)
{
    const sluice_v1_RuleChange *c = &changed->change;
    const bool sets = c->kind == sluice_v1_RuleChange_Kind_SET;
    struct history *h = arg;
    char time[CLI_TIME_BYTES];
    json_t *o;

    h->n++;
    if (!h->json) {
        printf("%s  %s: %s %s%s", cli_time(time, changed->time_ns), c->actor,
               rule_change_name(c->kind), c->name, c->disabled ? ", disabled" : "");
        if (c->place != 0)
            printf(", from record %" PRIu64, place_index(c->place));
        printf("%s%s\n", sets ? "  " : "", c->definition);
        return CLI_OK;
    }
    o = JSON_MAKE(FIELDS(changed, index, time_ns), FIELDS(c, actor),
                  MEMBER("change", rule_change_name(c->kind)), FIELDS(c, name),
                  MEMBER_IF(sets, "enabled", json_boolean(!c->disabled)),
                  MEMBER_IF(c->place != 0, "fromIndex", place_index(c->place)));
    return rule_json_print(o, "definition", sets ? c->definition : "null");
}

int rule_print_history(const struct rule_options *o)
{
    sluice_v1_RuleRequest r = { .kind = sluice_v1_RuleRequest_Kind_HISTORY };
    struct history h = { .json = o->common.json };
    struct rule_answers a = { .arg = &h, .change = print_change };
    int rc;

    snprintf(r.name, sizeof r.name, "%s", o->name != NULL ? o->name : "");
    rc = rule_ask(&o->common, &r, &a);
    return rc == CLI_OK && h.n == 0 && o->name != NULL
               ? cli_error(CLI_NEGATIVE, "the log has no change of '%s'", o->name)
               : rc;
}
