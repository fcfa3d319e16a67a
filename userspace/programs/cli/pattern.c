/*
 * pattern.c - `sluice pattern`: does an event match a pattern, and why not? Needs no daemon.
 */
#include "pattern/pattern.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/json/json_tree.h"
#include "cli/common/cli.h"
#include "cli/common/subcommand.h"
#include "cli/common/text_file.h"
#include "cli/common/type_names.h"

static const char about[] =
    "sluice pattern SUBCOMMAND [options]\n"
    "\n"
    "Tests event patterns, which have the syntax of Amazon EventBridge. Needs no\n"
    "node, except to check the fields of schemas.\n"
    "See docs/reference/patterns.md for the operators, and\n"
    "docs/reference/events.md for the fields.\n";

static const char examples[] =
    "Examples:\n"
    "  sluice pattern test --pattern large-trades.json --event event.json\n"
    "\n"
    "Exit codes: 0 ok, 1 no match, 2 usage or an invalid pattern, 4 an invalid\n"
    "event.\n";

struct pattern_options {
    struct cli_options common;
    const char *pattern, *event;
};

#define FLAG_STRUCT struct pattern_options
static const struct flag flags[] = {
    { "pattern", "FILE", FLAG_TEXT(pattern), "the pattern; - is standard input" },
    { "event", "FILE", FLAG_TEXT(event),
      "the event, which may be any JSON object; - is standard input" },
    { .name = NULL },
};

static const struct command_line command = {
    .name = "pattern",
    .about = about,
    .flags = { flags, CLI_FLAGS },
    .more = examples,
    .arguments = true,
};

static int refuse(const struct text_file *t, const struct text_fault *fault, int code)
{
    return cli_error(code, "%s:%u:%u: %s", t->name, fault->line, fault->column, fault->sentence);
}

/* --- answers ---------------------------------------------------------------------------------- */

/* Prints for each line of the pattern whether it matches, and why. */
static json_t *lines_json(char *lines)
{
    json_t *list = json_array();

    for (char *line = lines, *end; *line != '\0'; line = end + 1) {
        bool holds = line[0] == 'y', has_mark = line[0] != ' ';

        end = strchr(line, '\n');
        *end = '\0';
        line += 5;
        line += strspn(line, " ");
        if (has_mark)
            json_array_append_new(list, json_pack("{s:b, s:s}", "holds", holds, "sentence", line));
    }
    return list;
}

static int print_answer(const struct pattern_options *o, bool matches, char *lines)
{
    json_t *j;

    if (!o->common.json) {
        if (lines != NULL)
            fputs(lines, stdout);
        puts(matches ? "The event matches." : "The event does not match.");
        return cli_finish(matches ? CLI_OK : CLI_NEGATIVE);
    }
    j = json_pack("{s:b}", "matches", matches);
    if (lines != NULL)
        json_object_set_new(j, "conditions", lines_json(lines));
    return cli_print_json(j, matches ? CLI_OK : CLI_NEGATIVE);
}

static int event_test(const struct pattern_options *o, const struct pattern *p, bool explain)
{
    struct text_file event = { 0 };
    struct text_fault fault;
    char *lines = NULL;
    size_t lines_bytes;
    FILE *out;
    int rc = text_file_read(&event, o->event, JSON_TREE_BYTES_MAX, CLI_REFUSED), matches;

    if (rc != CLI_OK)
        goto done;
    if (explain) {
        out = open_memstream(&lines, &lines_bytes);
        matches =
            out != NULL ? pattern_explain_json(p, event.data, event.bytes, out, &fault) : -ENOMEM;
        if (out != NULL && fclose(out) != 0)
            matches = -ENOMEM;
    } else {
        matches = pattern_match_json(p, event.data, event.bytes, &fault);
    }
    if (matches >= 0)
        rc = print_answer(o, matches == 1, lines);
    else
        rc = matches == -EINVAL ? refuse(&event, &fault, CLI_REFUSED)
                                : cli_error(CLI_REFUSED, "%s", strerror(-matches));
done:
    free(lines);
    free(event.data);
    return rc;
}

static int run(const struct pattern_options *o, const char *what)
{
    bool check = strcmp(what, "check") == 0, explain = strcmp(what, "explain") == 0;
    struct text_file text = { 0 };
    struct text_fault fault;
    struct pattern *p = NULL;
    int rc;

    if (o->pattern == NULL)
        return cli_usage("--pattern FILE is missing");
    if (!check && o->event == NULL)
        return cli_usage("--event FILE is missing");
    if (!check && strcmp(o->pattern, "-") == 0 && strcmp(o->event, "-") == 0)
        return cli_usage("only one of the two can come from standard input");
    if (check)
        type_names_from(&o->common);
    rc = text_file_read(&text, o->pattern, PATTERN_BYTES_MAX, CLI_USAGE);
    if (rc == CLI_OK) {
        int compiled = pattern_compile(&p, text.data, text.bytes,
                                       check ? PATTERN_OF_EVENTS : PATTERN_OF_ANY, &fault);

        if (compiled < 0)
            rc = compiled == -EINVAL ? refuse(&text, &fault, CLI_USAGE)
                                     : cli_error(CLI_REFUSED, "%s", strerror(-compiled));
        else if (!check)
            rc = event_test(o, p, explain);
        else if (o->common.json)
            rc = cli_print_json(json_pack("{s:b}", "good", 1), CLI_OK);
        else if (printf("%s: good\n", text.name) > 0)
            rc = cli_finish(CLI_OK);
    }
    pattern_free(p);
    free(text.data);
    return rc;
}

#define TAKES "no argument; --pattern and --event name files"

static const struct subcommand commands[] = {
    { .name = "test",
      .usage = "--pattern FILE --event FILE",
      .args = { 0, 0, TAKES },
      .summary = "tests whether an event matches a pattern",
      .about = "Tests whether an event matches a pattern. To see why, use\n"
               "`sluice pattern explain`.\n",
      .options = "pattern|event",
      .shared = "json",
      .examples = "  sluice pattern test --pattern large-trades.json --event event.json\n",
      .exits = "0 match, 1 no match, 2 usage or an invalid pattern, 4 the event is\n"
               "not a JSON object or cannot be read" },
    { .name = "explain",
      .usage = "--pattern FILE --event FILE",
      .args = { 0, 0, TAKES },
      .summary = "shows which conditions an event meets",
      .about = "Shows for each condition of a pattern whether the event meets it, and with\n"
               "which value.\n",
      .options = "pattern|event",
      .shared = "json",
      .examples =
          "  echo '{\"price\": 187.5}' | sluice pattern explain --pattern p.json --event -\n",
      .exits = "0 match, 1 no match, 2 usage or an invalid pattern, 4 the event is\n"
               "not a JSON object or cannot be read" },
    { .name = "check",
      .usage = "--pattern FILE",
      .args = { 0, 0, TAKES },
      .summary = "validates a pattern for use on stored events",
      .about = "Validates a pattern for rules, subscriptions and queries. It also rejects\n"
               "fields that Sluice's events do not have, which catches misspellings. It asks a\n"
               "node only about other names, which may be those of a schema.\n",
      .options = "pattern",
      .examples = "  sluice pattern check --pattern large-trades.json\n",
      .exits = "0 valid, 2 usage or an invalid pattern" },
};

int pattern_main(int argc, char **argv)
{
    struct pattern_options o = { 0 };
    const struct subcommand *c;
    int rc;

    c = cli_parse_subcommand(&command, SUBCOMMANDS(commands), argc, argv, &o, &o.common, &rc);
    return c != NULL ? run(&o, c->name) : rc;
}
