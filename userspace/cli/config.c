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
    "sluice config check FILE          checks a configuration file of sluiced\n"
    "sluice config show [--file FILE]  shows the configuration of the daemon, or of a file\n"
    "sluice config get [KEY]           shows the cluster's settings, or one of them\n"
    "sluice config set KEY VALUE       changes a setting; an empty VALUE restores its default\n"
    "sluice config history             lists the last 2000 changes: when, and by whom\n"
    "\n"
    "The configuration file belongs to one node. Settings are replicated to all nodes by the\n"
    "log. Exit code 1 if the file is wrong, or there is no such setting.\n";

static const char examples[] = "Examples:\n"
                               "  sluice config check /etc/sluice/sluiced.yaml\n"
                               "  sluice config show --json\n"
                               "  sluice config set type.news 64\n"
                               "  sluice config set class.quote ''\n"
                               "  sluice config set admit.quote 'rate 5000 burst 500'\n"
                               "  sluice config set source.10.1.0.0/16 deny\n"
                               "  sluice config set shadow.admit.trade 'sample 10'\n"
                               "  sluice config set shadow promote\n"
                               "  sluice config get skew.past_ms\n" CLI_EXIT_HELP;

struct config_options {
    struct cli_options common;
    const char *file;
    bool sample, dry_run, yes;
};

#define FLAG_STRUCT struct config_options
static const struct flag flags[] = {
    { .help = "Options:" },
    { "file", "FILE", FLAG_TEXT(file), "with show: this file; needs no daemon" },
    { "sample", NULL, FLAG_BOOL(sample),
      "with show: a commented file with every key at its default" },
    { "dry-run", NULL, FLAG_BOOL(dry_run),
      "with set: show which events the change would remove, and change nothing" },
    { "yes", NULL, FLAG_BOOL(yes), "with set: do not ask before events are removed" },
    { .help = "With get and history:" },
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

    if (p->table->cells / p->table->columns == COLUMNS_ROWS_MAX) {
        columns_print(p->table, stdout, 0);
        print_header(p);
    }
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
    { { "check", NULL, 1, 1, "one file" }, check },
    { { "show", NULL, 0, 0, "no argument; --file names a file" }, show },
    { { "get", NULL, 0, 1, "at most one key" }, get },
    { { "set", NULL, 2, 2, "a key and a value ('' for the default)" }, set },
    { { "history", NULL, 0, 0, "no argument" }, history },
};

int config_main(int argc, char **argv)
{
    struct config_options o = { 0 };
    const struct config_command *c;
    int rc = cli_parse(&command, argc, argv, &o, &o.common);

    if (rc >= 0)
        return rc;
    c = SUBCOMMAND_TAKE(&o.common.words, "", commands);
    return c != NULL ? c->run(&o) : CLI_USAGE;
}
