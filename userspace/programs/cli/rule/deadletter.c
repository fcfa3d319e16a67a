/*
 * deadletter.c - `sluice deadletter`: the events that rules have given up.
 */
#include <errno.h>
#include <inttypes.h>

#include "cli/common/confirm.h"
#include "cli/common/times.h"
#include "cli/common/subcommand.h"
#include "cli/common/type_names.h"
#include "cli/common/where.h"
#include "cli/rule/rule.h"
#include "store/event_out.h"
#include "store/rules/rules.h"

#define KIND(name) sluice_v1_RuleRequest_Kind_##name
#define LISTED     100u

static const char about[] =
    "sluice deadletter SUBCOMMAND [options]\n"
    "\n"
    "Manages dead letters: events that a rule failed to deliver and no longer\n"
    "retries. A dead letter stays as long as its event.\n";

static const char examples[] = "Examples:\n"
                               "  sluice deadletter list --rule store\n"
                               "  sluice deadletter redrive --all --rate 100\n" CLI_EXIT_HELP;

struct letters_options {
    struct cli_options common;
    sluice_v1_RuleRequest request;
    const char *where;
    bool all, chosen; /* --all; --rule or --where */
    bool yes;
    uint64_t printed;
};

static int take_rule(void *options, const char *name, const char *value)
{
    struct letters_options *o = options;

    o->chosen = true;
    snprintf(o->request.name, sizeof o->request.name, "%s", value);
    return rules_name_is_good(value) ? CLI_OK : -EINVAL;
}

static int take_where(void *options, const char *name, const char *value)
{
    struct letters_options *o = options;

    o->chosen = true;
    o->where = value;
    return CLI_OK;
}

#define FLAG_STRUCT struct letters_options
static const struct flag flags[] = {
    { "rule", "NAME", FLAG_CALL_ALL(take_rule, .takes = "the name of a rule"),
      "only the dead letters of this rule" },
    { "where", "PATTERN", FLAG_CALL_ALL(take_where),
      "only events that match this pattern: JSON, or a file" },
    { "all", NULL, FLAG_BOOL(all), "all dead letters of all rules" },
    { "limit", "N", FLAG_NUMBER(request.limit, 0, 1000000000),
      "print at most N dead letters (default: 100, or all with --json; 0: all)" },
    { "rate", "N", FLAG_NUMBER(request.rate, 0, 1000000000),
      "deliver at most N events a second for each rule" },
    { "dry-run", NULL, FLAG_BOOL(request.dry_run), "only count the dead letters" },
    { "yes", NULL, FLAG_BOOL(yes), "do not ask for confirmation" },
    { .name = NULL },
};

static const struct command_line command = {
    .name = "deadletter",
    .about = about,
    .flags = { flags, CLI_FLAGS },
    .more = examples,
    .arguments = true,
    .once = true,
};

static int print_letter(void *arg, const sluice_v1_RuleEventStep *s, const uint8_t *event,
                        size_t bytes)
{
    struct letters_options *o = arg;
    char time[CLI_TIME_BYTES];
    int rc = CLI_OK;

    o->printed++;
    if (o->common.json)
        return rule_json_print(rule_letter_json(s), "event",
                               rule_event_json(event, bytes, EVENT_SHAPE_FLAT));
    if (o->request.event[0] == '\0')
        rc = rule_event_print(event, bytes);
    else if (o->printed == 1)
        puts(rule_event_json(event, bytes, EVENT_SHAPE_FLAT));
    printf("  %s gave it up at %s after %" PRIu32 " attempt%s%s: %s%s%s\n", s->step.name,
           cli_time(time, s->step.ended_ns), s->step.attempts, s->step.attempts == 1 ? "" : "s",
           s->redriving ? ", and redrives it" : "",
           s->step.role == ROLE_ON_SUCCESS ? "on_success" : "",
           s->step.role == ROLE_ON_SUCCESS ? ": " : "", s->step.error);
    return rc;
}

static int none_found(const struct letters_options *o)
{
    return cli_error(CLI_NEGATIVE, "there is no dead letter of the event %s", o->request.event);
}

static int list(struct letters_options *o)
{
    struct rule_answers a = { .arg = o, .step = print_letter };
    int rc;

    o->request.kind = KIND(LETTERS);
    if (o->common.json && !command_line_given(&o->common.words, "limit"))
        o->request.limit = 0;
    rc = rule_ask(&o->common, &o->request, &a);
    if (rc == CLI_OK && o->printed == 0 && o->request.event[0] != '\0')
        return none_found(o);
    if (rc == CLI_OK && o->printed == 0 && !o->common.json)
        puts("there are no such dead letters");
    return rc == CLI_OK && a.answer.has_next ? cli_error(rc, "there are more; --limit 0 lists all")
                                             : rc;
}

struct given_up {
    uint64_t from_ns, to_ns;
};

static int note_letter(void *arg, const sluice_v1_RuleEventStep *s, const uint8_t *event,
                       size_t bytes)
{
    struct given_up *g = arg;

    if (g->from_ns == 0 || s->step.ended_ns < g->from_ns)
        g->from_ns = s->step.ended_ns;
    if (s->step.ended_ns > g->to_ns)
        g->to_ns = s->step.ended_ns;
    return CLI_OK;
}

int rule_confirm_drop(const struct cli_options *o, const sluice_v1_RuleRequest *chosen,
                      bool dry_run, bool yes)
{
    char amount[CONFIRM_TEXT_BYTES], what[2 * CONFIRM_TEXT_BYTES];
    sluice_v1_RuleRequest r = *chosen;
    struct given_up g = { 0 };
    struct rule_answers a = { .arg = &g, .step = note_letter };
    int rc;

    r.kind = KIND(LETTERS);
    r.dry_run = r.force = false;
    rc = rule_ask(o, &r, &a);
    if (rc == CLI_REFUSED && !dry_run) /* letters that cannot be read can still be dropped */
        return confirm(yes, "It is not known which dead letters this drops.");
    if (rc != CLI_OK || a.steps == 0)
        return rc;
    times_from_node(o);
    snprintf(what, sizeof what, "This %s %s. Their events stay in the log.",
             dry_run ? "would drop" : "drops",
             confirm_amount(amount, a.steps, "dead letter", "given up", g.from_ns, g.to_ns));
    return confirm(yes || dry_run, what);
}

static int mark(struct letters_options *o, sluice_v1_RuleRequest_Kind kind, const char *done)
{
    const bool chosen = o->chosen || o->request.event[0] != '\0';
    struct rule_answers a = { .arg = NULL };
    int rc;

    if (chosen == o->all)
        return cli_usage(chosen ? "--all cannot stand beside an id, --rule or --where"
                                : "choose the letters by an id, --rule or --where; or say --all");
    o->request.kind = kind;
    o->request.limit = 0;
    rc = kind == KIND(DROP) ? rule_confirm_drop(&o->common, &o->request, o->request.dry_run, o->yes)
                            : CLI_OK;
    if (rc != CLI_OK)
        return rc;
    rc = rule_ask(&o->common, &o->request, &a);
    if (rc != CLI_OK)
        return a.answer.letters == 0 || o->request.dry_run
                   ? rc
                   : cli_error(rc, "%" PRIu64 " letters were marked before that", a.answer.letters);
    if (a.answer.letters == 0 && o->request.event[0] != '\0')
        return none_found(o);
    if (o->common.json)
        return cli_print_json(json_pack("{s:I, s:b}", "letters", (json_int_t)a.answer.letters,
                                        "dryRun", o->request.dry_run),
                              rc);
    printf("%" PRIu64 " dead letter%s %s %s\n", a.answer.letters, a.answer.letters == 1 ? "" : "s",
           o->request.dry_run      ? "would be"
           : kind == KIND(REDRIVE) ? "will be"
           : a.answer.letters == 1 ? "is"
                                   : "are",
           done);
    return rc;
}

static int redrive(struct letters_options *o) { return mark(o, KIND(REDRIVE), "redriven"); }
static int drop(struct letters_options *o) { return mark(o, KIND(DROP), "dropped"); }

static const struct letters_command {
    struct subcommand is;
    int (*run)(struct letters_options *o);
} commands[] = {
    { { .name = "list",
        .args = { 0, 0, "no argument" },
        .summary = "lists the dead letters",
        .about = "Lists the dead letters, oldest first, each with its rule and error.\n",
        .options = "rule|where|limit",
        .examples = "  sluice deadletter list --rule store\n" },
      list },
    { { .name = "show",
        .usage = "ID",
        .args = { 1, 1, "one ingestion id, like 1-4711-0" },
        .summary = "shows one event and its delivery errors",
        .about = "Shows the event with the ingestion id ID, and the error of each rule that\n"
                 "failed to deliver it.\n",
        .options = "rule",
        .examples = "  sluice deadletter show 1-4711-0\n",
        .exits = SUBCOMMAND_EXITS("the event has no dead letter") },
      list },
    { { .name = "redrive",
        .usage = "[ID]",
        .args = { 0, 1, "one ingestion id, like 1-4711-0" },
        .summary = "retries the delivery of dead letters",
        .about = "Makes the rules deliver dead letters again. Select them by an ingestion id,\n"
                 "--rule or --where, or give --all.\n"
                 "\n"
                 "The leader delivers in the background, and `sluice rule show` reports the\n"
                 "progress. If the delivery fails again, the dead letter stays.\n",
        .options = "rule|where|all|dry-run|rate",
        .examples = "  sluice deadletter redrive --rule store --where '{\"symbol\": [\"AAPL\"]}' "
                    "--dry-run\n"
                    "  sluice deadletter redrive --all --rate 100\n",
        .exits = SUBCOMMAND_EXITS("the event ID has no dead letter") },
      redrive },
    { { .name = "drop",
        .usage = "[ID]",
        .args = { 0, 1, "one ingestion id, like 1-4711-0" },
        .summary = "permanently discards dead letters",
        .about = "Discards dead letters, so that they can never be redriven. Their events stay\n"
                 "in the log. Select them by an ingestion id, --rule or --where, or give --all.\n"
                 "Without a terminal, the command needs --yes.\n",
        .options = "rule|where|all|dry-run|yes",
        .examples = "  sluice deadletter drop --rule store --dry-run\n",
        .exits = SUBCOMMAND_EXITS("the event ID has no dead letter") },
      drop },
};

int deadletter_main(int argc, char **argv)
{
    struct letters_options o = { .request.limit = LISTED };
    const struct letters_command *c;
    struct ingestion_id id;
    const char *event;
    int rc;

    c = cli_parse_subcommand(&command, SUBCOMMANDS(commands), argc, argv, &o, &o.common, &rc);
    if (c == NULL)
        return rc;
    event = o.common.words.arg[0];
    if (event != NULL && ingestion_id_parse(&id, event) < 0)
        return cli_usage("%s takes %s", c->is.name, c->is.args.takes);
    snprintf(o.request.event, sizeof o.request.event, "%s", event != NULL ? event : "");
    type_names_from(&o.common);
    rc = where_read(o.where, o.request.text, sizeof o.request.text) ?: c->run(&o);
    return cli_finish(rc);
}
