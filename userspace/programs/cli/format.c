/*
 * format.c - `sluice format`: lists, shows, sets, deletes and tries mappings. A cluster's own
 * mappings are kept beside its rules, so the requests are those of `sluice rule`.
 */
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/text.h"
#include "cli/files/mapped_file.h"
#include "cli/common/subcommand.h"
#include "cli/common/text_file.h"
#include "cli/common/type_names.h"
#include "cli/rule/rule_ask.h"
#include "config/config.h"
#include "event/event_json.h"
#include "import/mapping/mapping_set.h"

#define KIND(name) sluice_v1_RuleRequest_Kind_FORMAT_##name

static const char about[] =
    "sluice format SUBCOMMAND [options]\n"
    "\n"
    "Manages formats. A format is a named YAML mapping from third-party JSON or CSV\n"
    "to the fields of an event (docs/reference/mappings.md). POST\n"
    "/ingest?format=NAME and `sluice send --format NAME` use formats.\n";

static const char examples[] = "Examples:\n"
                               "  sluice format list\n"
                               "  sluice format test feed.yaml body.json\n" CLI_EXIT_HELP;

struct format_options {
    struct cli_options common;
    bool csv;
    const char *symbol, *date, *zone;
};

#define FLAG_STRUCT struct format_options
static const struct flag flags[] = {
    { "csv", NULL, FLAG_BOOL(csv), "read BODY as CSV, whatever input the mapping declares" },
    { "symbol", "SYMBOL", FLAG_TEXT(symbol), "the symbol for records that have none" },
    { "date", "DAY", FLAG_TEXT(date), "the date for times that have none, such as 2026-12-21" },
    { "time-zone", "ZONE", FLAG_TEXT(zone), "the time zone for times that have none" },
    { .name = NULL },
};

static const struct command_line command = {
    .name = "format",
    .about = about,
    .flags = { flags, CLI_FLAGS },
    .more = examples,
    .arguments = true,
};

static const char *ready_text(const char *name)
{
    return mapping_list_find(mapping_ready_list, mapping_ready_list_bytes, name);
}

static int ask(const struct format_options *o, sluice_v1_RuleRequest *request, const char *name,
               struct rule_answers *answers)
{
    if (name != NULL && !mapping_name_is_good(name))
        return cli_usage("a name has 1 to %u letters, digits, '_' and '-'", MAPPING_NAME_MAX);
    strcpy(request->name, name != NULL ? name : "");
    return rule_ask(&o->common, request, answers);
}

/* --- list and show ---------------------------------------------------------------------------- */

/* Adds a format to a JSON list, or without one prints its line. */
static void row_add(json_t *list, const char *name, const char *text, bool is_ready)
{
    char error[MAPPING_ERROR_BYTES];
    struct mapping *m = NULL;
    const char *description =
        mapping_compile(&m, name, text, strlen(text), error) == 0 ? mapping_description(m) : error;
    const char *link = m != NULL ? mapping_documentation(m) : "";

    if (list != NULL)
        json_array_append_new(list, json_pack("{s:s,s:b,s:s,s:s*}", "name", name, "ready", is_ready,
                                              "description", description, "documentation",
                                              link[0] != '\0' ? link : NULL));
    else
        printf("%-24s %-8s %s%s%s\n", name, is_ready ? "ready" : "cluster", description,
               link[0] != '\0' ? ": " : "", link);
    mapping_free(m);
}

static int on_listed(void *list, const sluice_v1_RuleListed *own)
{
    row_add(list, own->state.name, own->definition, false);
    return CLI_OK;
}

static int list_print(const struct format_options *o)
{
    json_t *list = o->common.json ? json_array() : NULL;
    sluice_v1_RuleRequest request = { .kind = KIND(LIST) };
    int rc;

    if (list == NULL)
        printf("%-24s %-8s %s\n", "NAME", "KIND", "DESCRIPTION");
    for (const char *name = mapping_ready_list;
         name < mapping_ready_list + mapping_ready_list_bytes; name = mapping_list_next(name))
        row_add(list, name, ready_text(name), true);
    fflush(stdout);
    rc = ask(o, &request, NULL, &(struct rule_answers){ .arg = list, .rule = on_listed });
    if (list != NULL && rc == CLI_OK)
        return cli_print_json(json_pack("{s:o}", "formats", list), rc);
    json_decref(list);
    return rc;
}

struct fetch {
    const char *name;
    char text[sizeof((sluice_v1_RuleListed *)0)->definition];
};

static int on_fetched(void *arg, const sluice_v1_RuleListed *own)
{
    struct fetch *f = arg;

    if (strcmp(own->state.name, f->name) == 0)
        strcpy(f->text, own->definition);
    return CLI_OK;
}

/* A cluster may have stored a format before a release brought a ready one with its name. */
static bool may_be_stored(const struct format_options *o, const char *name)
{
    char path[CONFIG_PATH_BYTES];

    return strcmp(name, "open") != 0 && strcmp(name, "dynamodb") != 0 &&
           (o->common.address != NULL || o->common.profile != NULL ||
            (cli_socket_path(&o->common, path) == CLI_OK && access(path, W_OK) == 0));
}

/* *ret is valid until the next call. */
static int text_fetch(const struct format_options *o, const char *name, const char **ret)
{
    static struct fetch f;
    const char *ready = ready_text(name);
    sluice_v1_RuleRequest request = { .kind = KIND(LIST) };
    int rc = CLI_OK;

    f.name = name;
    f.text[0] = '\0';
    if (ready == NULL || may_be_stored(o, name))
        rc = ask(o, &request, ready == NULL ? name : NULL,
                 &(struct rule_answers){ .arg = &f, .rule = on_fetched });
    *ret = f.text[0] != '\0' || ready == NULL ? f.text : ready;
    return rc;
}

static int format_show(const struct format_options *o)
{
    const char *name = o->common.words.arg[0], *text;
    const int rc = text_fetch(o, name, &text);

    if (rc == CLI_OK && o->common.json)
        return cli_print_json(json_pack("{s:s,s:s}", "name", name, "mapping", text), rc);
    if (rc == CLI_OK)
        fputs(text, stdout);
    return rc;
}

/* --- set and delete --------------------------------------------------------------------------- */

static int change(const struct format_options *o, sluice_v1_RuleRequest *request, const char *done)
{
    const char *name = o->common.words.arg[0];
    struct rule_answers answers = { 0 };
    const int rc = ask(o, request, name, &answers);

    if (rc == CLI_OK && o->common.json)
        return cli_print_json(
            json_pack("{s:s,s:b}", "name", name, "changed", !answers.answer.unchanged), rc);
    if (rc == CLI_OK)
        printf("format %s is %s\n", name, answers.answer.unchanged ? "unchanged" : done);
    return rc;
}

static int format_set(const struct format_options *o)
{
    sluice_v1_RuleRequest request = { .kind = KIND(SET) };
    struct mapping *m = NULL;
    const int rc = mapped_file_mapping(&m, o->common.words.arg[1], request.text);

    static_assert(MAPPING_TEXT_BYTES_MAX < sizeof request.text, "a mapping fits");
    mapping_free(m);
    return rc != CLI_OK ? rc : change(o, &request, "set");
}

static int format_delete(const struct format_options *o)
{
    return change(o, &(sluice_v1_RuleRequest){ .kind = KIND(DELETE) }, "deleted");
}

/* --- test ------------------------------------------------------------------------------------- */

/* Asks the daemon only if a body has a type that is not built in. */
static int type_of(void *arg, const char *name)
{
    for (unsigned type = SETTINGS_CUSTOM_MIN; type < SETTINGS_TYPES; type++) {
        if (type_name(type) != NULL && strcmp(type_name(type), name) == 0)
            return (int)type;
    }
    return -ENOENT;
}

static void event_print(const uint8_t *event, size_t bytes)
{
    static char text[EVENT_JSON_BYTES_MAX];
    static struct event_view view;
    ssize_t n = event_view_init(&view, event, bytes, NULL, 0, type_name);

    n = n == 0 ? event_json_put(text, sizeof text, &view) : n;
    if (n > 0)
        printf("%.*s\n", (int)n, text);
    else
        cli_error(CLI_REFUSED, "an event cannot be printed");
}

static int body_test(struct mapped_file *f, const char *path)
{
    static uint8_t event[UINT16_MAX];
    int rc = CLI_OK;
    ssize_t n;

    do {
        f->context.now_ns = clock_unix_ns();
        n = mapped_file_next(f, event, sizeof event);
        if (n < 0)
            rc = cli_error(CLI_NEGATIVE, "%s: %s", path, f->error);
        else if (n > 0)
            event_print(event, (size_t)n);
        if (n > 0 && f->bare != NULL)
            cli_error(CLI_OK, "%s: line %ju is stored without its prices and sizes: %s", path,
                      (uintmax_t)f->line, f->bare);
    } while (n > 0 || n == -EINVAL);
    if (f->left_out > 0)
        cli_error(CLI_OK, "%s: records that the mapping leaves out: %ju (the last one: %s)", path,
                  (uintmax_t)f->left_out, f->skipped);
    return rc;
}

static int format_test(const struct format_options *o)
{
    const char *name = o->common.words.arg[0], *text = NULL;
    const char *path = o->common.words.args > 1 ? o->common.words.arg[1] : "-";
    const bool is_file = !mapping_name_is_good(name);
    struct mapped_file *f = cli_alloc(sizeof *f);
    struct mapping *m = NULL;
    FILE *in = NULL;
    int rc = is_file ? mapped_file_mapping(&m, name, NULL) : text_fetch(o, name, &text);

    f->context = (struct mapping_context){ .source = "test",
                                           .type_of = type_of,
                                           .file = strcmp(path, "-") != 0 ? path : NULL,
                                           .symbol = o->symbol,
                                           .date = o->date,
                                           .zone = o->zone };
    type_names_from(ready_text(name) == NULL ? &o->common : NULL);
    if (rc == CLI_OK && !is_file)
        rc = mapped_file_compile(&m, name, text, strlen(text));
    if (rc == CLI_OK && (in = strcmp(path, "-") == 0 ? stdin : fopen(path, "re")) == NULL)
        rc = cli_error(CLI_USAGE, "%s: %s", path, strerror(errno));
    if (rc == CLI_OK)
        rc = mapped_file_open(f, m, &(struct input){ .file = in },
                              o->csv || mapping_is_for_csv(m)) < 0
                 ? cli_error(CLI_NEGATIVE, "%s: %s", path, f->error)
                 : body_test(f, path);
    mapped_file_close(f);
    if (in != NULL && in != stdin)
        fclose(in);
    mapping_free(m);
    free(f);
    return rc;
}

static const struct format_command {
    struct subcommand is;
    int (*run)(const struct format_options *o);
} commands[] = {
    { { .name = "list",
        .args = { 0, 0, "no argument" },
        .summary = "lists the built-in formats and the cluster's own",
        .about = "Lists the built-in formats, whose kind is `ready`, and then asks a node for\n"
                 "the formats stored in the cluster.\n",
        .examples = "  sluice format list\n" },
      list_print },
    { { .name = "show",
        .usage = "NAME",
        .args = { 1, 1, "the name of one format" },
        .summary = "prints a format's mapping",
        .about = "Prints the YAML mapping of a format, for example as a starting point for your\n"
                 "own. A built-in format needs no node.\n",
        .examples = "  sluice format show open > feed.yaml\n",
        .exits = SUBCOMMAND_EXITS("there is no such format") },
      format_show },
    { { .name = "set",
        .usage = "NAME FILE",
        .args = { 2, 2, "a name and a file" },
        .summary = "stores a format in the cluster",
        .about = "Stores the mapping in FILE as the format NAME on all nodes, and replaces an\n"
                 "earlier version. Stored events do not change. Producers that use NAME are\n"
                 "affected at once, so try `sluice format test` first.\n",
        .examples = "  sluice format set feed feed.yaml\n" },
      format_set },
    { { .name = "delete",
        .usage = "NAME",
        .args = { 1, 1, "the name of one format" },
        .summary = "deletes a format from the cluster",
        .about = "Deletes a stored format from all nodes, so producers can no longer use it.\n"
                 "Stored events do not change. Built-in formats cannot be deleted.\n",
        .examples = "  sluice format delete feed\n",
        .exits = SUBCOMMAND_EXITS("there is no such format") },
      format_delete },
    { { .name = "test",
        .usage = "NAME|MAPPING.yaml [BODY]",
        .args = { 1, 2, "a format or a mapping's file, and a body's file" },
        .summary = "shows the events that a mapping produces",
        .about = "Prints the events that a mapping produces from the file BODY, or from standard\n"
                 "input, as JSON. Stores nothing. A built-in format or a mapping file needs no\n"
                 "node.\n",
        .options = "csv|symbol|date|time-zone",
        .examples = "  echo '{\"type\":\"trade\",\"ticker\":\"AAA\",\"price\":10.5}' | sluice "
                    "format test open\n"
                    "  sluice format test feed.yaml body.json\n",
        .exits = SUBCOMMAND_EXITS("a record cannot be mapped, or there is no such format") },
      format_test },
};

int format_main(int argc, char **argv)
{
    struct format_options o = { 0 };
    const struct format_command *c;
    int rc;

    c = cli_parse_subcommand(&command, SUBCOMMANDS(commands), argc, argv, &o, &o.common, &rc);
    return c != NULL ? cli_finish(c->run(&o)) : rc;
}
