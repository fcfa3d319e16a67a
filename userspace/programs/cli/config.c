/*
 * config.c - `sluice config`: the node's configuration file, and the cluster's replicated settings.
 */
#include "config/config.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/json/json_make.h"
#include "base/protobuf/field_walk.h"
#include "cli/common/cli.h"
#include "cli/common/confirm.h"
#include "cli/common/read_point.h"
#include "cli/common/subcommand.h"
#include "cli/print/columns.h"

static const char about[] =
    "sluice config SUBCOMMAND [options]\n"
    "\n"
    "Manages configuration files and settings. A configuration file belongs to one\n"
    "node, and changes need a restart. Settings are replicated to all nodes, and\n"
    "apply at once.\n";

static const char examples[] = "Examples:\n"
                               "  sluice config check /etc/sluice/sluiced.yaml\n"
                               "  sluice config get skew.past_ms\n" CLI_EXIT_HELP;

struct config_options {
    struct cli_options common;
    const char *file;
    bool sample, dry_run, yes;
};

#define FLAG_STRUCT struct config_options
static const struct flag flags[] = {
    { "file", "FILE", FLAG_TEXT(file), "show this file instead; needs no node" },
    { "sample", NULL, FLAG_BOOL(sample),
      "print a commented file with every key at its default; needs no\n"
      "node" },
    { "dry-run", NULL, FLAG_BOOL(dry_run),
      "show which events the change would delete, and change nothing" },
    { "yes", NULL, FLAG_BOOL(yes), "do not ask before events are deleted" },
    { .name = NULL },
};

static const struct command_line command = {
    .name = "config",
    .about = about,
    .flags = { flags, read_point_flags, CLI_FLAGS },
    .more = examples,
    .arguments = true,
};

/* --- the file ----------------------------------------------------------------------------------
 */

/* Loads a file (NULL: the defaults), and prints its errors, or the configuration. */
static int file_print(const char *file, enum config_format format)
{
    char error[CONFIG_ERROR_BYTES];
    struct config *c;
    int code = CLI_OK;

    if (!cli_config_load(file, &c, error))
        code = cli_error(CLI_NEGATIVE, "%s", error);
    else if (config_print(c, format, stdout) < 0)
        code = cli_error(CLI_REFUSED, "the output cannot be written");
    cli_config_free(c);
    return cli_finish(code);
}

static int check(const struct config_options *o)
{
    const char *file = o->common.words.arg[0];
    char error[CONFIG_ERROR_BYTES], warning[CONFIG_ERROR_BYTES];
    struct config *c;
    bool good;

    good = cli_config_load(file, &c, error);
    if (good && config_url_doubt(c, warning))
        cli_error(CLI_OK, "warning: %s", warning);
    cli_config_free(c);
    if (!o->common.json && good)
        printf("%s: good\n", file);
    if (!o->common.json)
        return cli_finish(good ? CLI_OK : cli_error(CLI_NEGATIVE, "%s", error));
    return cli_print_json(json_pack("{s:s, s:b, s:s}", "file", file, "good", good, "error", error),
                          good ? CLI_OK : CLI_NEGATIVE);
}

static int print_shown(void *json, const struct admin_response *response)
{
    uint32_t wanted = *(bool *)json ? sluice_v1_ConfigShowResponse_json_tag
                                    : sluice_v1_ConfigShowResponse_text_tag;
    struct field_walk walk;
    struct field f;

    field_walk_init(&walk, response->body, response->body_bytes);
    while (field_walk_next(&walk, &f) > 0) {
        if (f.tag == wanted && f.wire == PB_WT_STRING)
            fwrite(f.data, 1, f.bytes, stdout);
    }
    return CLI_OK;
}

static int show(const struct config_options *o)
{
    const struct admin_request r = { .which = ADMIN_CONFIG_SHOW };
    bool json = o->common.json;
    enum config_format format = json ? CONFIG_JSON : CONFIG_TEXT;

    if (o->sample)
        format = CONFIG_SAMPLE;
    if (o->file != NULL || o->sample)
        return file_print(o->file, format);
    return cli_finish(cli_answer(&o->common, &r, print_shown, &json));
}

/* --- settings ----------------------------------------------------------------------------------
 */

struct settings_printer {
    const char *key; /* NULL: all */
    bool history;
    unsigned found;
    json_t *list; /* NULL: into table */
    struct columns *table;
};

static void print_header(struct settings_printer *p)
{
    columns_init(p->table, p->history ? "rlrll" : "lll", false,
                 p->history ? "index|time|by|key|value" : "key|value|");
}

static void print_row(struct settings_printer *p, const sluice_v1_SettingEntry *e)
{
    char time[CLI_TIME_BYTES];

    if (p->history) {
        columns_number(p->table, e->index);
        columns_text(p->table, "%s", cli_time(time, e->time_ns));
        if (e->by[0] != '\0')
            columns_text(p->table, "%s", e->by);
        else
            columns_number(p->table, e->uid);
    }
    columns_text(p->table, "%s", e->key);
    columns_text(p->table, "%s", e->value);
    if (!p->history)
        columns_text(p->table, "%s", e->is_default ? "default" : "");
}

static json_t *entry_json(const sluice_v1_SettingEntry *e, bool history)
{
    if (!history)
        return JSON_MAKE(FIELDS(e, key, value), MEMBER("default", e->is_default));
    if (e->by[0] == '\0')
        return JSON_MAKE(FIELDS(e, index, time_ns, uid, key, value));
    return JSON_MAKE(FIELDS(e, index, time_ns, uid, by, key, value));
}

static int take_setting(void *printer, const sluice_v1_SettingEntry *e)
{
    struct settings_printer *p = printer;

    if (p->key != NULL && strcmp(p->key, e->key) != 0)
        return CLI_OK;
    p->found++;
    if (p->list != NULL)
        json_array_append_new(p->list, entry_json(e, p->history));
    else
        print_row(p, e);
    return CLI_OK;
}

static int settings_show(const struct config_options *o, const char *key, bool history)
{
    struct settings_printer p = { .key = key, .history = history };
    int rc = read_point(&o->common);

    if (rc != CLI_OK)
        return rc;
    p.table = cli_alloc(sizeof *p.table);
    p.list = o->common.json ? json_array() : NULL;
    print_header(&p);
    rc = cli_settings_each(&o->common, history, take_setting, &p);
    if (rc == CLI_OK && key != NULL && p.found == 0)
        rc = cli_error(CLI_NEGATIVE, "there is no setting '%s'; sluice config get lists them", key);
    if (rc == CLI_OK && p.list != NULL)
        rc = cli_print_json(json_incref(p.list), CLI_OK);
    else if (rc == CLI_OK && (p.found > 0 || !history))
        columns_print(p.table, stdout, 0);
    json_decref(p.list);
    columns_fini(p.table);
    free(p.table);
    return cli_finish(rc);
}

static int set(const struct config_options *o)
{
    const char *key = o->common.words.arg[0], *value = o->common.words.arg[1];
    struct admin_request r = { .which = ADMIN_SETTING_SET };
    sluice_v1_SettingEntry e = sluice_v1_SettingEntry_init_zero;
    int rc;

    if (strlen(key) >= sizeof r.setting_set.key || strlen(value) >= sizeof r.setting_set.value)
        return cli_usage("a key has at most %zu bytes, a value %zu", sizeof r.setting_set.key - 1,
                         sizeof r.setting_set.value - 1);
    snprintf(r.setting_set.key, sizeof r.setting_set.key, "%s", key);
    snprintf(r.setting_set.value, sizeof r.setting_set.value, "%s", value);
    if (o->dry_run || strncmp(key, "retention.", strlen("retention.")) == 0) {
        const sluice_v1_PruneRequest change = { .has_if_set = true, .if_set = r.setting_set };

        rc = confirm_expiry(&o->common, &change, o->dry_run, o->yes, &(bool){ false });
        if (rc >= 0)
            return rc;
    }
    rc = cli_call(&o->common, &r, ADMIN_BODY_SETTING, sluice_v1_SettingEntry_fields, &e);
    if (rc != CLI_OK)
        return rc;
    if (strcmp(e.key, "audit.tree") == 0 && strcmp(e.value, "off") == 0)
        fputs("warning: if retention or a prune removes events while the tree is off, the tree "
              "cannot "
              "be continued, and no later checkpoint will be consistent with the earlier ones\n",
              stderr);
    if (o->common.json)
        return cli_print_json(JSON_MAKE(FIELDS(&e, key, value, index)), CLI_OK);
    if (strcmp(e.key, "shadow") == 0)
        printf("shadow: %s at log index %" PRIu64 "\n", e.value, (uint64_t)e.index);
    else if (e.value[0] != '\0')
        printf("%s is %s from log index %" PRIu64 " on\n", e.key, e.value, (uint64_t)e.index);
    else
        printf("%s is at its default from log index %" PRIu64 " on\n", e.key, (uint64_t)e.index);
    return cli_finish(CLI_OK);
}

static int get(const struct config_options *o)
{
    return settings_show(o, o->common.words.arg[0], false);
}

static int history(const struct config_options *o) { return settings_show(o, NULL, true); }

static const struct config_command {
    struct subcommand is;
    int (*run)(const struct config_options *o);
} commands[] = {
    { { .name = "check",
        .usage = "FILE",
        .args = { 1, 1, "one file" },
        .summary = "validates a configuration file",
        .about = "Validates a configuration file of sluiced. Needs no node. To check the host as\n"
                 "well, use `sluice doctor`.\n",
        .ignores = SUBCOMMAND_ALL_OPTIONS,
        .shared = "json",
        .examples = "  sluice config check /etc/sluice/sluiced.yaml\n",
        .exits = "0 valid, 1 the file is invalid or cannot be read, 2 usage" },
      check },
    { { .name = "show",
        .args = { 0, 0, "no argument; --file names a file" },
        .summary = "shows a node's configuration",
        .about = "Shows the configuration that the node is running with, including defaults. For\n"
                 "the replicated settings, use `sluice config get`.\n",
        .options = "file|sample",
        .ignores = SUBCOMMAND_ALL_OPTIONS,
        .examples = "  sluice config show --json\n",
        .exits = SUBCOMMAND_EXITS("the file is invalid or cannot be read") },
      show },
    { { .name = "get",
        .usage = "[KEY]",
        .args = { 0, 1, "at most one key" },
        .summary = "shows the cluster's settings",
        .about = "Shows all replicated settings, or only KEY. Run it on any member. See\n"
                 "docs/reference/settings.md for their meanings.\n",
        .ignores = SUBCOMMAND_ALL_OPTIONS,
        .shared = SUBCOMMAND_SHARED "|barrier|max-lag-s",
        .examples = "  sluice config get skew.past_ms\n",
        .exits = SUBCOMMAND_EXITS("there is no such setting") },
      get },
    { { .name = "set",
        .usage = "KEY VALUE",
        .args = { 2, 2, "a key and a value ('' for the default)" },
        .summary = "changes a setting on all nodes",
        .about = "Changes a setting on all nodes, without a restart. Run it on any member. An\n"
                 "empty VALUE restores the default. See docs/reference/settings.md.\n"
                 "\n"
                 "Lowering a retention setting permanently deletes events, so try --dry-run\n"
                 "first. In a script, a change that deletes events needs --yes.\n",
        .options = "dry-run|yes",
        .ignores = SUBCOMMAND_ALL_OPTIONS,
        .examples = "  sluice config set type.news 64\n"
                    "  sluice config set class.quote ''\n"
                    "  sluice config set admit.quote 'rate 5000 burst 500'\n"
                    "  sluice config set source.10.1.0.0/16 deny\n"
                    "  sluice config set shadow.admit.trade 'sample 10'\n"
                    "  sluice config set shadow promote\n" },
      set },
    { { .name = "history",
        .args = { 0, 0, "no argument" },
        .summary = "lists the changes of settings",
        .about = "Lists the last 2000 changes of settings, each with its time and author.\n",
        .ignores = SUBCOMMAND_ALL_OPTIONS,
        .shared = SUBCOMMAND_SHARED "|barrier|max-lag-s",
        .examples = "  sluice config history\n" },
      history },
};

int config_main(int argc, char **argv)
{
    struct config_options o = { 0 };
    const struct config_command *c;
    int rc;

    c = cli_parse_subcommand(&command, SUBCOMMANDS(commands), argc, argv, &o, &o.common, &rc);
    return c != NULL ? c->run(&o) : rc;
}
