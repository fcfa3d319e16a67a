/*
 * debug.c - `sluice debug bundle`: all that a colleague needs to understand a node, in one file.
 *
 * Most parts are what other commands print, so this program runs itself for each of them. If a part
 * cannot be had, errors.txt says why. The node may be dead, and then the rest is wanted most.
 */
#include <fts.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/output/buffer.h"
#include "cli/common/cli.h"
#include "cli/common/reach.h"
#include "cli/common/subcommand.h"
#include "cli/debug/tarball.h"
#include "base/program.h"
#include "cli/debug/redact.h"
#include "cli/print/columns.h"
#include "client/sluice.h"

#define PART_MS_MAX   30000
#define FILES_MAX     100000u
#define ARGUMENTS_MAX 24u
#define FOLDER        "sluice-debug/"

static const char about[] = "sluice debug SUBCOMMAND [options]\n"
                            "\n"
                            "Collects diagnostics for troubleshooting.\n";

static const char examples[] =
    "Examples:\n"
    "  sluice debug bundle node1.tar.gz --messages sluiced.log\n" CLI_EXIT_HELP;

struct debug_options {
    struct cli_options common;
    const char *messages;
};

#define FLAG_STRUCT struct debug_options
static const struct flag flags[] = {
    { "messages", "FILE", FLAG_TEXT(messages),
      "a file with the node's standard error (default: the journal of\n"
      "the service sluiced)" },
    { .name = NULL },
};

static const struct command_line command = {
    .name = "debug",
    .about = about,
    .flags = { flags, CLI_FLAGS },
    .more = examples,
    .arguments = true,
};

struct bundle {
    const struct cli_options *o;
    const char *messages;
    struct tarball archive;
    struct redact redact;
    json_t *config;       /* NULL: not known */
    json_t *parts;        /* for the output */
    struct buffer errors; /* for errors.txt */
    int result;           /* of the archive */
};

/* --- parts --------------------------------------------------------------------------------------
 */

static void add(struct bundle *b, const char *name, const char *text, size_t bytes)
{
    char path[100];

    snprintf(path, sizeof path, FOLDER "%s", name);
    if (b->result == 0)
        b->result = tarball_add(&b->archive, path, text, bytes);
    json_array_append_new(b->parts,
                          json_pack("{s:s, s:I}", "name", name, "bytes", (json_int_t)bytes));
}

static void add_text(struct bundle *b, const char *name, const char *text, size_t bytes)
{
    size_t n = 0;
    char *good = redact_text(&b->redact, text, bytes, &n);

    if (good != NULL)
        add(b, name, good, n);
    else
        buffer_print(&b->errors, "%s: no memory\n", name);
    free(good);
}

static void add_json(struct bundle *b, const char *name, json_t *document)
{
    char *text;

    redact_json(&b->redact, document);
    text = json_dumps(document, JSON_INDENT(2));
    if (text != NULL)
        add(b, name, text, strlen(text));
    free(text);
}

static void missing(struct bundle *b, const char *name, const char *why)
{
    size_t n = 0;
    char *good = redact_text(&b->redact, why, strlen(why), &n);

    buffer_print(&b->errors, "%s: %s\n", name, good != NULL ? good : "");
    json_array_append_new(b->parts, json_pack("{s:s, s:s*}", "name", name, "missing", good));
    free(good);
}

/* The arguments by which this program finds the node. */
static void add_place(const struct cli_options *o, char **argv, unsigned *n)
{
    const struct {
        const char *name, *value;
    } options[] = { { "--socket", o->socket },   { "--config", o->config },
                    { "--address", o->address }, { "--ca", o->tls.ca },
                    { "--cert", o->tls.cert },   { "--key", o->tls.key } };

    for (size_t i = 0; i < sizeof options / sizeof *options; i++) {
        if (options[i].value == NULL)
            continue;
        argv[(*n)++] = (char *)options[i].name;
        argv[(*n)++] = (char *)options[i].value;
    }
}

/* Runs this program with these words, and --json. Returns its document, or NULL. */
static json_t *ask(struct bundle *b, const char *name, const char *const words[], bool of_node)
{
    char *argv[ARGUMENTS_MAX] = { "/proc/self/exe" };
    struct program_output out;
    json_t *ret = NULL;
    unsigned n = 1;

    while (*words != NULL)
        argv[n++] = (char *)*words++;
    argv[n++] = "--json";
    if (of_node)
        add_place(b->o, argv, &n);
    program_run(&out, argv, PART_MS_MAX);
    if (out.text != NULL)
        ret = json_loadb(out.text, out.bytes, JSON_DISABLE_EOF_CHECK, NULL);
    if (ret == NULL)
        missing(b, name, out.error[0] != '\0' ? out.error : "no answer");
    program_fini(&out);
    return ret;
}

static void add_answer(struct bundle *b, const char *name, const char *const words[], bool of_node)
{
    json_t *document = ask(b, name, words, of_node);

    if (document != NULL)
        add_json(b, name, document);
    json_decref(document);
}
#define ADD_ANSWER(b, name, ...)                                                                   \
    add_answer(b, name, (const char *const[]){ __VA_ARGS__, NULL }, true)

/* A key's value, as text; or NULL. */
static const char *config_text(const struct bundle *b, const char *key)
{
    return json_string_value(
        json_object_get(json_object_get(json_object_get(b->config, "keys"), key), "value"));
}

/* A command for the shell may have its secret in any form. */
static void hide_command(struct bundle *b, const char *key)
{
    const char *line = config_text(b, key);

    if (line != NULL && line[0] != '\0')
        json_object_set_new(json_object_get(json_object_get(b->config, "keys"), key), "value",
                            json_string("***"));
}

/* The configuration comes first, because it names the files with secrets. */
static void add_config(struct bundle *b)
{
    static const char *const secrets[] = { "ingest.tcp.tokens_file", "auth.identities_file" };
    const char *const file[] = { "config", "show", "--file", b->o->config, NULL };
    const char *const node[] = { "config", "show", NULL };

    b->config = ask(b, "config.json", node, true);
    if (b->config == NULL && b->o->config != NULL)
        b->config = ask(b, "config.json, from the file", file, false);
    for (size_t i = 0; i < sizeof secrets / sizeof *secrets; i++) {
        const char *path = config_text(b, secrets[i]);
        int e = path != NULL && path[0] != '\0' ? redact_learn(&b->redact, path) : 0;

        if (e < 0)
            buffer_print(&b->errors, "%s: %s: its tokens are not known, and not looked for\n", path,
                         strerror(-e));
    }
    hide_command(b, "archive.credentials.command");
    hide_command(b, "encryption.keys_command");
    if (b->config != NULL)
        add_json(b, "config.json", b->config);
}

static void add_versions(struct bundle *b)
{
    char *uname[] = { "uname", "-a", NULL }, *release[] = { "cat", "/etc/os-release", NULL };
    char *const *const commands[] = { uname, release };
    struct buffer text = { 0 };

    buffer_print(&text, "sluice %s\n", SLUICE_VERSION);
    for (unsigned i = 0; i < 2; i++) {
        struct program_output out;

        program_run(&out, commands[i], PART_MS_MAX);
        buffer_print(&text, "%s\n", out.text != NULL ? out.text : out.error);
        program_fini(&out);
    }
    if (!text.failed)
        add_text(b, "versions.txt", text.at, text.bytes);
    buffer_fini(&text);
}

static void add_doctor(struct bundle *b)
{
    const char *file = json_string_value(json_object_get(b->config, "file"));
    const char *words[8] = { "doctor" }, *dir = config_text(b, "data.dir");
    unsigned n = 1;

    file = file != NULL ? file : b->o->config;
    if (file != NULL) {
        words[n++] = "--config";
        words[n++] = file;
    }
    if (dir != NULL) {
        words[n++] = "--data";
        words[n++] = dir;
    }
    add_answer(b, "doctor.json", words, false);
}

/* Size, time and name of each file below the data directory. */
static void add_files(struct bundle *b)
{
    const char *dir = config_text(b, "data.dir");
    char *const paths[] = { (char *)dir, NULL };
    char time[CLI_TIME_BYTES];
    size_t n = 0;
    FTS *walk = dir != NULL ? fts_open(paths, FTS_PHYSICAL | FTS_NOCHDIR, NULL) : NULL;
    struct buffer text = { 0 };

    for (FTSENT *e; walk != NULL && n < FILES_MAX && (e = fts_read(walk)) != NULL;) {
        if (e->fts_info == FTS_DP)
            continue;
        if (e->fts_info == FTS_DNR || e->fts_info == FTS_ERR || e->fts_info == FTS_NS)
            buffer_print(&text, "%s: %s\n", e->fts_path, strerror(e->fts_errno));
        else
            buffer_print(&text, "%14jd %s %s\n", (intmax_t)e->fts_statp->st_size,
                         cli_time(time, (uint64_t)e->fts_statp->st_mtime * 1000000000u),
                         e->fts_path);
        n++;
    }
    if (walk != NULL)
        fts_close(walk);
    if (!text.failed && n > 0)
        add_text(b, "files.txt", text.at, text.bytes);
    else
        missing(b, "files.txt", "the data directory is not known");
    buffer_fini(&text);
}

static void add_messages(struct bundle *b)
{
    char *journal[] = { "journalctl",
                        "--quiet",
                        "--no-pager",
                        "--output=short-iso",
                        "--boot",
                        "--lines=5000",
                        "--unit=sluiced.service",
                        NULL };
    char *file[] = { "tail", "--lines=5000", "--", (char *)b->messages, NULL };
    struct program_output out;

    program_run(&out, b->messages != NULL ? file : journal, PART_MS_MAX);
    if (out.code == 0 && out.text != NULL)
        add_text(b, "messages.txt", out.text, out.bytes);
    else
        missing(b, "messages.txt",
                out.error[0] != '\0' ? out.error : "the journal has none; see --messages");
    program_fini(&out);
}

static void add_parts(struct bundle *b)
{
    add_config(b);
    ADD_ANSWER(b, "status.json", "status");
    ADD_ANSWER(b, "ledger.json", "ledger");
    ADD_ANSWER(b, "top.json", "top", "--once");
    ADD_ANSWER(b, "cluster.json", "cluster", "status");
    ADD_ANSWER(b, "settings.json", "config", "get");
    ADD_ANSWER(b, "settings-history.json", "config", "history");
    ADD_ANSWER(b, "subscriptions.json", "subscription", "list");
    ADD_ANSWER(b, "xdp.json", "xdp", "status");
    add_versions(b);
    if (b->o->address == NULL) { /* else these would be of another machine */
        add_doctor(b);
        add_files(b);
    }
    if (b->o->address == NULL || b->messages != NULL)
        add_messages(b);
}

/* --- the command --------------------------------------------------------------------------------
 */

static int tell(const struct bundle *b, const char *path)
{
    struct columns *t;
    json_t *part;
    size_t i;

    if (b->o->json)
        return cli_print_json(json_pack("{s:s, s:O}", "file", path, "parts", b->parts), CLI_OK);
    t = columns_open("lrl", isatty(STDOUT_FILENO), NULL);
    json_array_foreach(b->parts, i, part)
    {
        const char *why = json_string_value(json_object_get(part, "missing"));

        columns_text(t, "%s", json_string_value(json_object_get(part, "name")));
        if (why != NULL)
            columns_text(t, "missing");
        else
            columns_number(t, (uint64_t)json_integer_value(json_object_get(part, "bytes")));
        columns_text(t, "%.*s", why != NULL ? (int)strcspn(why, "\n") : 0, why != NULL ? why : "");
    }
    columns_close(t);
    printf("%s is complete. Secrets are replaced by ***; tar xzOf %s | less shows what is in it\n",
           path, path);
    return cli_finish(CLI_OK);
}

static int write_bundle(const struct cli_options *o, const char *messages, const char *path)
{
    struct bundle b = { .o = o, .messages = messages, .parts = json_array() };
    char error[320];
    int rc = CLI_OK, e = tarball_create(&b.archive, path, error, sizeof error);

    if (e < 0) {
        json_decref(b.parts);
        return cli_error(CLI_REFUSED, "%s: %s", path, error);
    }
    add_parts(&b);
    if (b.errors.bytes > 0)
        add(&b, "errors.txt", b.errors.at, b.errors.bytes);
    e = tarball_close(&b.archive);
    if (b.errors.failed || b.result < 0 || e < 0) {
        rc = cli_error(CLI_REFUSED, "%s: %s", path,
                       b.errors.failed ? "no memory" : strerror(b.result < 0 ? -b.result : -e));
        (void)unlink(path);
    } else {
        rc = tell(&b, path);
    }
    json_decref(b.config);
    json_decref(b.parts);
    redact_fini(&b.redact);
    buffer_fini(&b.errors);
    return rc;
}

static const struct subcommand commands[] = {
    { .name = "bundle",
      .usage = "FILE.tar.gz",
      .args = { 1, 1, "one file, like node1.tar.gz" },
      .summary = "writes a node's diagnostics into one file",
      .about = "Writes an archive with the versions, configuration, status, ledger, members,\n"
               "settings and their history, the findings of `sluice doctor`, the names and\n"
               "sizes of the data files, and recent messages. Run it on the node's machine, as\n"
               "root. If the node is down, the command collects the rest, and lists the\n"
               "missing parts.\n"
               "\n"
               "Passwords, tokens and keys are replaced by ***. The archive contains no\n"
               "events, but it does contain host names, addresses and user names.\n",
      .options = "messages",
      .examples = "  sudo sluice debug bundle /tmp/node1.tar.gz --config /etc/sluice/sluiced.yaml\n"
                  "  sluice debug bundle node1.tar.gz --messages sluiced.log\n"
                  "  tar xzOf node1.tar.gz | less       # shows the contents\n",
      .exits = "0 written, even with missing parts, 2 usage, 3 cannot reach a node\n"
               "of the profile, 4 the file cannot be written" },
};

int debug_main(int argc, char **argv)
{
    struct debug_options o = { 0 };
    const struct subcommand *c;
    int rc;

    c = cli_parse_subcommand(&command, SUBCOMMANDS(commands), argc, argv, &o, &o.common, &rc);
    if (c == NULL)
        return rc;
    /* All parts come from one node. */
    return reach_admin(&o.common) ?: write_bundle(&o.common, o.messages, o.common.words.arg[0]);
}
