/*
 * rule.c - `sluice rule`: its options, and its commands.
 */
#include "cli/rule/rule.h"

#include "cli/common/subcommand.h"
#include "cli/common/type_names.h"
#include "store/event_out.h"
#include "store/rules/rules.h"

#define SAMPLES_MAX 1000u

#define KEY_OPTIONS                                                                                \
    "pattern|alarm|target|on-success|on-failure|retry|breaker|concurrency|rate|trace|disabled|"    \
    "file"

static const char about[] =
    "sluice rule set NAME --pattern PATTERN --target TARGET\n"
    "                              makes or changes a rule: it delivers the events that match\n"
    "sluice rule set NAME --alarm CONDITION --target TARGET\n"
    "                              the same for an alarm\n"
    "sluice rule set --file FILE   the same for all rules of a YAML file\n"
    "sluice rule list              lists rules and alarms, and how they are\n"
    "sluice rule show NAME         shows one, with its definition\n"
    "sluice rule test [NAME]       says what a rule would have delivered in the past; it takes\n"
    "                              the options of set, and sends nothing\n"
    "sluice rule enable NAME       lets it deliver, also the events since it was disabled\n"
    "sluice rule disable NAME      lets it wait\n"
    "sluice rule delete NAME       removes it\n"
    "sluice rule history [NAME]    lists the changes, newest first\n"
    "sluice rule trace ID          shows the steps that the event with this ingestion id took\n"
    "\n"
    "Any node takes these commands, and the leader runs the rules. Exit code 1 if there is no\n"
    "such rule or event.\n";

static const char examples[] =
    "The options change only their own keys of a rule that exists, and the value none removes a "
    "key.\n"
    "A file replaces the whole rule.\n"
    "\nA TARGET is an http or https address, file:NAME, log:TYPE, tcp://HOST:PORT, "
    "udp://HOST:PORT,\n"
    "flow:FILE with a state machine in the Amazon States Language,\n"
    "or a YAML group like '{nats: \"nats://localhost:4222\", subject: trades}'.\n"
    "\nExamples:\n"
    "  sluice rule test --pattern '{\"size\": [{\"numeric\": [\">=\", 10000]}]}' --from 2h\n"
    "  sluice rule set aapl --pattern '{\"symbol\": [\"AAPL\"]}' --target "
    "http://localhost:8080/hook\n"
    "  sluice rule set errors --alarm 'errors > 10 in 5m, 2 times' --target file:alarms.jsonl\n"
    "  sluice rule set market --pattern pattern.json --target flow:state-machine.json\n"
    "  sluice rule trace 1-4711-0\n" CLI_EXIT_HELP;

static int take_disabled(void *enabled, const char *name, const char *value)
{
    *(const char **)enabled = "false";
    return CLI_OK;
}

#define FLAG_STRUCT struct rule_options
static const struct flag flags[] = {
    { .help = "Options of set and test:" },
    { "pattern", "PATTERN", FLAG_TEXT(key[KEY_PATTERN]),
      "an event pattern, a file that has one, or all" },
    { "alarm", "CONDITION", FLAG_TEXT(key[KEY_ALARM]), "like 'latency > 5s in 5m, 3 times'" },
    { "target", "TARGET", FLAG_TEXT(key[KEY_TARGET]), "gets the events" },
    { "on-success", "TARGET", FLAG_TEXT(key[KEY_ON_SUCCESS]),
      "gets those that the target has taken" },
    { "on-failure", "TARGET", FLAG_TEXT(key[KEY_ON_FAILURE]),
      "gets those that were given up, with the error" },
    { "retry", "GROUP", FLAG_TEXT(key[KEY_RETRY]),
      "default '{attempts: 3, interval: 2s, backoff: 2, timeout: 10s}'" },
    { "breaker", "GROUP", FLAG_TEXT(key[KEY_BREAKER]), "default '{failures: 5, pause: 30s}'" },
    { "concurrency", "N", FLAG_TEXT(key[KEY_CONCURRENCY]),
      "deliveries at a time, of different symbols (default 1)" },
    { "rate", "N", FLAG_TEXT(key[KEY_RATE]), "events a second at most; 0: no limit" },
    { "trace", "WHICH", FLAG_TEXT(key[KEY_TRACE]),
      "successes to record: all, failures, or one in N (default 1000)" },
    { "disabled", NULL, FLAG_CALL(key[KEY_ENABLED], take_disabled),
      "the rule waits for sluice rule enable" },
    { "file", "FILE", FLAG_TEXT(file), "YAML, in place of these; with NAME, only that rule of it" },
    { .help = "Other options:" },
    { "from", "WHERE", FLAG_TEXT(from),
      "with set and enable: the rule continues at now, first, an event's id,\n"
      "or the time when the log took an event; 2h is two hours ago.\n"
      "With test: only events with this timestamp or a later one (default 1h)" },
    { "to", "TIME", FLAG_TEXT(to), "with test: only events before this time" },
    { "time-zone", "ZONE", FLAG_TEXT(zone),
      "the zone of times without one (default: America/New_York)" },
    { "samples", "N", FLAG_NUMBER(samples, 0, SAMPLES_MAX),
      "with test: prints so many events (default 5)" },
    { "dry-run", NULL, FLAG_BOOL(dry_run),
      "with set: checks the rules, and changes nothing; with delete: only counts\n"
      "the rule's dead letters" },
    { "force", NULL, FLAG_BOOL(force),
      "with delete: drops the rule's dead letters\n"
      "with set: replaces a flow even if finished events come again" },
    { "yes", NULL, FLAG_BOOL(yes), "with delete --force: does not ask" },
    { .name = NULL },
};

static const struct command_line command = {
    .name = "rule",
    .about = about,
    .flags = { flags, CLI_FLAGS },
    .more = examples,
    .arguments = true,
    .once = true,
    .column = 24,
};

static const struct rule_command {
    struct subcommand is;
    int (*run)(const struct rule_options *o);
} commands[] = {
    { { "set", KEY_OPTIONS "|from|time-zone|dry-run|force", 0, 1, "the name of one rule" },
      rule_set },
    { { "list", "", 0, 0, "no argument" }, rule_print_list },
    { { "show", "", 1, 1, "the name of one rule" }, rule_print_one },
    { { "test", KEY_OPTIONS "|from|to|time-zone|samples", 0, 1, "the name of one rule" },
      rule_test },
    { { "enable", "from|time-zone", 1, 1, "the name of one rule" }, rule_enable },
    { { "disable", "", 1, 1, "the name of one rule" }, rule_disable },
    { { "delete", "force|dry-run|yes", 1, 1, "the name of one rule" }, rule_delete },
    { { "history", "", 0, 1, "the name of one rule" }, rule_print_history },
    { { "trace", "", 1, 1, "the ingestion id of one event" }, rule_print_trace },
};

int rule_main(int argc, char **argv)
{
    struct rule_options o = { .samples = 5 };
    const struct rule_command *c;
    struct ingestion_id id;
    int rc;

    SUBCOMMAND_DECLARE("", commands);
    rc = cli_parse(&command, argc, argv, &o, &o.common);
    if (rc >= 0)
        return rc;
    c = SUBCOMMAND_TAKE(&o.common.words, "", commands);
    if (c == NULL)
        return CLI_USAGE;
    o.name = o.common.words.arg[0];
    if (c->run == rule_print_trace && ingestion_id_parse(&id, o.name) < 0)
        return cli_usage("an ingestion id is like 1-4711-0; sluice tail and sluice get print it");
    if (c->run != rule_print_trace && o.name != NULL && !rules_name_is_good(o.name))
        return cli_usage("a name has 1 to %zu letters, digits, '.', '_' and '-'", RULE_NAME_MAX);
    o.only_tries = c->run == rule_test;
    type_names_from(&o.common);
    rc = c->run(&o);
    type_names_from(NULL);
    return cli_finish(rc);
}
