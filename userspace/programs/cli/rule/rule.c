/*
 * rule.c - `sluice rule`: its options, and its commands.
 */
#include "cli/rule/rule.h"
#include "cli/common/times.h"

#include "cli/common/subcommand.h"
#include "cli/common/type_names.h"
#include "store/event_out.h"
#include "store/rules/rules.h"

#define SAMPLES_MAX 1000u

#define KEY_OPTIONS                                                                                \
    "pattern|alarm|target|on-success|on-failure|retry|breaker|concurrency|rate|trace|disabled|"    \
    "file"

static const char about[] =
    "sluice rule SUBCOMMAND [options]\n"
    "\n"
    "Manages rules, which deliver matching events to a target, and alarms. Any\n"
    "member accepts these commands, and the leader runs the rules.\n";

static const char examples[] = "Examples:\n"
                               "  sluice rule set aapl --pattern '{\"symbol\": [\"AAPL\"]}' "
                               "--target http://localhost:8080/hook\n"
                               "  sluice rule list\n" CLI_EXIT_HELP;

static int take_disabled(void *enabled, const char *name, const char *value)
{
    *(const char **)enabled = "false";
    return CLI_OK;
}

#define FLAG_STRUCT struct rule_options
static const struct flag flags[] = {
    { "pattern", "PATTERN", FLAG_TEXT(key[KEY_PATTERN]),
      "an event pattern as JSON, a file with a pattern, or `all`" },
    { "alarm", "CONDITION", FLAG_TEXT(key[KEY_ALARM]),
      "for example 'latency > 5s in 5m, 3 times'" },
    { "target", "TARGET", FLAG_TEXT(key[KEY_TARGET]), "receives the events" },
    { "on-success", "TARGET", FLAG_TEXT(key[KEY_ON_SUCCESS]),
      "receives the events that the target accepted" },
    { "on-failure", "TARGET", FLAG_TEXT(key[KEY_ON_FAILURE]),
      "receives the undeliverable events, with the error" },
    { "retry", "GROUP", FLAG_TEXT(key[KEY_RETRY]),
      "default '{attempts: 3, interval: 2s, backoff: 2, timeout: 10s}';\n"
      "an outage uses no attempts unless you state their number" },
    { "breaker", "GROUP", FLAG_TEXT(key[KEY_BREAKER]), "default '{failures: 5, pause: 30s}'" },
    { "concurrency", "N", FLAG_TEXT(key[KEY_CONCURRENCY]),
      "parallel deliveries, for different symbols (default: 1)" },
    { "rate", "N", FLAG_TEXT(key[KEY_RATE]), "deliver at most N events a second; 0: no limit" },
    { "trace", "WHICH", FLAG_TEXT(key[KEY_TRACE]),
      "deliveries to trace: all, failures, or N for failures and one\n"
      "in N successes (default: 1000)" },
    { "disabled", NULL, FLAG_CALL(key[KEY_ENABLED], take_disabled),
      "deliver nothing until `sluice rule enable`" },
    { "file", "FILE", FLAG_TEXT(file),
      "read the rules from a YAML file instead; with NAME, only that\n"
      "rule" },
    { "from", "WHERE", FLAG_TEXT(from),
      "move the rule to now, first, an ingestion id, or the time when\n"
      "an event was stored (2h is two hours ago). This skips or\n"
      "repeats events" },
    { "to", "TIME", FLAG_TEXT(to), "only events before this time" },
    { "time-zone", "ZONE", FLAG_TEXT(zone), TIMES_ZONE_HELP },
    { "samples", "N", FLAG_NUMBER(samples, 0, SAMPLES_MAX),
      "print N matching events (default: 5)" },
    { "restored", NULL, FLAG_BOOL(restored), "all rules and alarms that a restore has paused" },
    { "dry-run", NULL, FLAG_BOOL(dry_run), "" },
    { "force", NULL, FLAG_BOOL(force), "" },
    { "yes", NULL, FLAG_BOOL(yes), "with --force: do not ask for confirmation" },
    { .name = NULL },
};

static const struct command_line command = {
    .name = "rule",
    .about = about,
    .flags = { flags, CLI_FLAGS },
    .more = examples,
    .arguments = true,
    .once = true,
};

static const struct rule_command {
    struct subcommand is;
    int (*run)(const struct rule_options *o);
} commands[] = {
    { { .name = "set",
        .usage = "NAME --pattern PATTERN --target TARGET\n"
                 "NAME --alarm CONDITION --target TARGET\n"
                 "[NAME] --file FILE",
        .args = { 0, 1, "the name of one rule" },
        .summary = "creates or changes a rule or an alarm",
        .about = "Creates or changes a rule or an alarm. For an existing rule, each option\n"
                 "changes only its own key, and the value `none` removes the key. A file\n"
                 "replaces the whole rule.\n"
                 "\n"
                 "TARGET is an http or https URL, file:NAME, log:TYPE, tcp://HOST:PORT,\n"
                 "udp://HOST:PORT, flow:FILE with a state machine in the Amazon States Language,\n"
                 "or a YAML mapping such as\n"
                 "'{nats: \"nats://localhost:4222\", subject: trades}'.\n",
        .options = KEY_OPTIONS "|from|time-zone|dry-run|force",
        .option_help = { { "dry-run", "validate the rules, and change nothing" },
                         { "force", "replace a flow even if finished events then run again" } },
        .examples =
            "  sluice rule set aapl --pattern '{\"symbol\": [\"AAPL\"]}' --target "
            "http://localhost:8080/hook\n"
            "  sluice rule set errors --alarm 'errors > 10 in 5m, 2 times' --target "
            "file:alarms.jsonl\n"
            "  sluice rule set market --pattern pattern.json --target flow:state-machine.json\n" },
      rule_set },
    { { .name = "list",
        .args = { 0, 0, "no argument" },
        .summary = "lists the rules and alarms",
        .about = "Lists all rules and alarms with their state.\n",
        .examples = "  sluice rule list\n" },
      rule_print_list },
    { { .name = "show",
        .usage = "NAME",
        .args = { 1, 1, "the name of one rule" },
        .summary = "shows a rule's definition and progress",
        .about = "Shows the definition, state and progress of one rule or alarm.\n",
        .examples = "  sluice rule show aapl\n",
        .exits = SUBCOMMAND_EXITS("there is no such rule") },
      rule_print_one },
    { { .name = "test",
        .usage = "[NAME]",
        .args = { 0, 1, "the name of one rule" },
        .summary = "shows what a rule would have delivered",
        .about = "Shows what a rule would have delivered from the stored events. Sends and\n"
                 "changes nothing. Name an existing rule, or describe one with the options of\n"
                 "`sluice rule set`.\n",
        .options = KEY_OPTIONS "|from|to|time-zone|samples",
        .option_help = { { "from", "only events with this timestamp or later (default: 1h, which\n"
                                   "is one hour ago)" } },
        .examples = "  sluice rule test --pattern '{\"size\": [{\"numeric\": [\">=\", 10000]}]}' "
                    "--from 2h\n",
        .exits = SUBCOMMAND_EXITS("there is no such rule") },
      rule_test },
    { { .name = "enable",
        .usage = "NAME\n--restored",
        .args = { 0, 1, "the name of one rule" },
        .summary = "resumes a rule's deliveries",
        .about = "Resumes a disabled rule. The rule first delivers the events that were stored\n"
                 "while it was disabled. To skip that backlog, use `--from now`.\n",
        .options = "restored|from|time-zone",
        .examples = "  sluice rule enable aapl\n",
        .exits = SUBCOMMAND_EXITS("there is no such rule") },
      rule_enable },
    { { .name = "disable",
        .usage = "NAME",
        .args = { 1, 1, "the name of one rule" },
        .summary = "pauses a rule's deliveries",
        .about = "Pauses a rule's deliveries. The rule keeps its position, and continues there\n"
                 "after `sluice rule enable`.\n",
        .examples = "  sluice rule disable aapl\n",
        .exits = SUBCOMMAND_EXITS("there is no such rule") },
      rule_disable },
    { { .name = "delete",
        .usage = "NAME",
        .args = { 1, 1, "the name of one rule" },
        .summary = "deletes a rule or an alarm",
        .about = "Deletes a rule or an alarm with its position, so any backlog is not delivered.\n"
                 "A rule with dead letters requires --force.\n",
        .options = "force|dry-run|yes",
        .option_help = { { "dry-run", "only count the rule's dead letters" },
                         { "force", "permanently discard the rule's dead letters" } },
        .examples = "  sluice rule delete aapl --dry-run\n",
        .exits = SUBCOMMAND_EXITS("there is no such rule") },
      rule_delete },
    { { .name = "history",
        .usage = "[NAME]",
        .args = { 0, 1, "the name of one rule" },
        .summary = "lists the changes of rules",
        .about = "Lists the changes of all rules, or of the rule NAME, newest first.\n",
        .examples = "  sluice rule history aapl\n",
        .exits = SUBCOMMAND_EXITS("the log has no change of NAME") },
      rule_print_history },
    { { .name = "trace",
        .usage = "ID",
        .args = { 1, 1, "the ingestion id of one event" },
        .summary = "shows what the rules did with one event",
        .about = "Shows the recorded delivery steps of the event with the ingestion id ID. By\n"
                 "default, a rule records all failures, but only one in 1000 successes.\n",
        .examples = "  sluice rule trace 1-4711-0\n",
        .exits = SUBCOMMAND_EXITS("there is no such event") },
      rule_print_trace },
};

int rule_main(int argc, char **argv)
{
    struct rule_options o = { .samples = 5 };
    const struct rule_command *c;
    struct ingestion_id id;
    int rc;

    c = cli_parse_subcommand(&command, SUBCOMMANDS(commands), argc, argv, &o, &o.common, &rc);
    if (c == NULL)
        return rc;
    o.name = o.common.words.arg[0];
    if (c->run == rule_print_trace && ingestion_id_parse(&id, o.name) < 0)
        return cli_usage("an ingestion id is like 1-4711-0; sluice tail and sluice get print it");
    if (c->run != rule_print_trace && o.name != NULL && !rules_name_is_good(o.name))
        return cli_usage("a name has 1 to %zu letters, digits, '.', '_' and '-'", RULE_NAME_MAX);
    o.only_tries = c->run == rule_test;
    type_names_from(&o.common);
    rc = c->run(&o);
    return cli_finish(rc);
}
