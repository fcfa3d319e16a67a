/*
 * log_verify.c - `sluice log verify DIR`: checks a log on disk, no daemon needed.
 */
#include <errno.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "audit/trail/check.h"
#include "base/hex.h"
#include "base/json/json_make.h"
#include "cli/common/cli.h"
#include "cli/files/log_dir.h"
#include "cli/common/subcommand.h"
#include "cli/log/log_prune.h"
#include "cli/print/columns.h"
#include "cluster/log/log.h"

static const char about[] =
    "sluice log SUBCOMMAND [options]\n"
    "\n"
    "Inspects a log on disk, or deletes the oldest events of a running cluster.\n";

static const char examples[] =
    "Examples:\n"
    "  sluice log verify ./sluice-data\n"
    "  sluice log prune --before '90 days ago' --dry-run\n" CLI_EXIT_HELP;

static const struct command_line command = {
    .name = "log",
    .about = about,
    .flags = { prune_flags, CLI_FLAGS },
    .more = examples,
    .arguments = true,
};

struct findings {
    json_t *list; /* with --json */
    uint64_t of_trail;
};

static void on_problem(void *arg, const char *sentence)
{
    struct findings *f = arg;

    if (f->list != NULL)
        json_array_append_new(f->list, json_string(sentence));
    else
        printf("problem: %s\n", sentence);
}

static void on_edited(void *arg, const char *sentence)
{
    on_problem(arg, sentence);
    ((struct findings *)arg)->of_trail++;
}

static void print_text(const struct log_verify_report *r)
{
    char digest[2 * SHA256_BYTES + 1], a[COLUMNS_NUMBER_BYTES], b[COLUMNS_NUMBER_BYTES];
    bool sep = isatty(STDOUT_FILENO);
    struct columns *t = columns_open("ll", sep, NULL);

    columns_text(t, "segments");
    columns_number(t, r->segments);
    columns_text(t, "records");
    columns_number(t, r->records);
    columns_row(t, "indexes", "%s to %s", columns_number_text(a, r->first_index, sep),
                columns_number_text(b, r->last_index, sep));
    columns_text(t, "events");
    columns_number(t, r->events);
    columns_text(t, "bytes");
    columns_number(t, r->bytes);
    hex_put(digest, r->digest, sizeof r->digest);
    columns_pair(t, "digest", digest);
    columns_pair(t, "tail",
                 r->torn_tail ? "ends in a write that was never acknowledged; a start cuts it"
                              : "complete");
    columns_text(t, "problems");
    columns_number(t, r->problems);
    columns_close(t);
}

static json_t *report_json(const struct log_verify_report *r, json_t *problems)
{
    char digest[2 * SHA256_BYTES + 1];

    hex_put(digest, r->digest, sizeof r->digest);
    return JSON_MAKE(FIELDS(r, segments, records, bytes, events, first_index, last_index),
                     MEMBER("digest", digest), FIELDS(r, torn_tail), MEMBER("problems", problems));
}

/* Every log has a mark file from its first start on. Without it and without a segment, there is
 * nothing to verify, and an empty directory must not count as a good log. */
static bool holds_log(const char *dir, const struct log_verify_report *r)
{
    char mark[PATH_MAX + 8];

    snprintf(mark, sizeof mark, "%s/mark", dir);
    return r->segments > 0 || access(mark, F_OK) == 0;
}

/* A log that was made by hand has no state file. A node's log must have one, or the node may vote
 * twice. */
static bool lacks_state(const char *dir)
{
    char state[PATH_MAX + 8];

    snprintf(state, sizeof state, "%s/state", dir);
    return access(state, F_OK) < 0;
}

static int verify(const char *dir, bool of_node, bool json)
{
    struct findings f = { .list = json ? json_array() : NULL };
    struct log_verify_report r = { 0 };
    int rc = log_verify(dir, on_problem, &f, &r), code;

    if ((rc == 0 || rc == -EILSEQ) && of_node && holds_log(dir, &r) && lacks_state(dir)) {
        on_problem(&f, "state: term and vote are missing, and the node does not start: replace it "
                       "by a new one, with another id and an empty directory");
        r.problems++;
        rc = -EILSEQ;
    }
    if (rc == 0 && r.records > 0 &&
        (rc = trail_check(&(struct trail_check){ dir, TRAIL_LOCAL, on_edited, .arg = &f })) ==
            -EILSEQ)
        on_edited(&f, "trail: it cannot be compared with the log");
    r.problems += f.of_trail;
    code = rc == 0 && f.of_trail == 0 ? CLI_OK : CLI_NEGATIVE;

    if ((rc < 0 && rc != -EILSEQ) || !holds_log(dir, &r)) {
        json_decref(f.list);
        if (rc == -EBUSY)
            return cli_error(CLI_REFUSED, "%s: a daemon is running there; stop it first", dir);
        return cli_error(CLI_REFUSED, "%s: %s", dir,
                         rc < 0 && rc != -EILSEQ ? strerror(-rc) : "there is no log");
    }
    if (json)
        return cli_print_json(report_json(&r, f.list), code);
    print_text(&r);
    return cli_finish(code);
}

static int run_verify(const struct cli_options *o, const struct prune_options *prune)
{
    char dir[PATH_MAX];
    bool of_node;

    return log_dir_find(o->words.arg[0], o->config, dir, &of_node) ?: verify(dir, of_node, o->json);
}

static int run_audit(const struct cli_options *o, const struct prune_options *prune)
{
    char dir[PATH_MAX];

    return log_dir_or_bucket(o->words.arg[0], o->config, dir) ?: log_audit(dir, o->json);
}

static int run_keys(const struct cli_options *o, const struct prune_options *prune)
{
    return log_keys(o->words.arg[0], o);
}

static int run_show(const struct cli_options *o, const struct prune_options *prune)
{
    return log_dir_access(o->config, NULL, NULL) ?: log_show(o->words.arg[0], o->json);
}

static const struct log_command {
    struct subcommand is;
    int (*run)(const struct cli_options *o, const struct prune_options *prune);
} commands[] = {
    { { .name = "verify",
        .usage = "DIR",
        .args = { 1, 1, "one data directory" },
        .summary = "checks the log of a stopped node",
        .about = "Checks every segment, record, checksum and digest, the hash chain, the\n"
                 "durability mark, the term and vote, and the copy of the audit trail. DIR is a\n"
                 "data directory, or its log directory. Stop the node first. The command changes\n"
                 "nothing.\n"
                 "\n"
                 "An incomplete write at the end of the log is reported, but is not damage: the\n"
                 "write was never acknowledged, and the next start removes it.\n"
                 "\n" LOG_DIR_HELP,
        .shared = "json|config",
        .option_help = { { "config",
                           "a node's configuration, for its bucket, credentials and keys" } },
        .examples = "  sluice log verify ./sluice-data\n"
                    "  sluice log verify /var/lib/sluice --json | jq .digest\n",
        .exits = "0 ok, 1 the log is damaged, 2 usage, 4 the node is running, or the\n"
                 "log is missing or cannot be read" },
      run_verify },
    { { .name = "audit",
        .usage = "DIR",
        .args = { 1, 1, "one data directory" },
        .summary = "lists the operators' commands in a log",
        .about = "Lists the operators' commands and changes of settings in a log, with their\n"
                 "authors. DIR is a data directory, its log directory, or a bucket. Needs no\n"
                 "node. For the full audit trail, use `sluice audit list`.\n"
                 "\n" LOG_DIR_HELP,
        .shared = "json|config",
        .option_help = { { "config",
                           "a node's configuration, for its bucket, credentials and keys" } },
        .examples = "  sluice log audit ./sluice-data\n",
        .exits = "0 ok, 1 the log is damaged or incomplete, 2 usage, 4 the log is\n"
                 "missing or cannot be read" },
      run_audit },
    { { .name = "keys",
        .usage = "DIR",
        .args = { 1, 1, "one data directory or bucket" },
        .summary = "lists the encryption keys that packs need",
        .about = "Lists the keys with which the packs in a data directory or a bucket are\n"
                 "encrypted. Run it before you retire a key, because a pack is unreadable\n"
                 "without its key. Needs no node.\n"
                 "\n" LOG_DIR_HELP,
        .shared = "json|config",
        .option_help = { { "config",
                           "a node's configuration, for its bucket, credentials and keys" } },
        .examples = "  sluice log keys ./sluice-data\n",
        .exits = "0 ok, 2 usage, 4 DIR cannot be read" },
      run_keys },
    { { .name = "show",
        .usage = "FILE",
        .args = { 1, 1, "one file" },
        .summary = "prints the events in an orphan file",
        .about = "Prints the events that a failover removed from a node's log. FILE is in the\n"
                 "directory `orphans` of that node's data directory, and\n"
                 "`sluice cluster orphans` lists the names. Needs no node.\n"
                 "\n" LOG_DIR_HELP,
        .shared = "json|config",
        .option_help = { { "config",
                           "a node's configuration, for its bucket, credentials and keys" } },
        .examples =
            "  sluice log show /var/lib/sluice/orphans/orphan-1-a-b-4a3ee95ec2cc9f1e --json\n",
        .exits = "0 ok, 1 the file is damaged, 2 usage, 4 the file cannot be read" },
      run_show },
    { { .name = "prune",
        .usage = "--before POINT\n"
                 "--confirm-clock",
        .summary = "permanently deletes a cluster's oldest events",
        .about = "Deletes the oldest events on all nodes of a running cluster, even if rules or\n"
                 "subscriptions have not read them. Only a restore can bring them back, so try\n"
                 "--dry-run first. Without a terminal, --before requires --yes.\n",
        .options = "before|time-zone|dry-run|yes|confirm-clock",
        .examples = "  sluice log prune --before '90 days ago' --dry-run\n",
        .exits = SUBCOMMAND_EXITS("there is nothing to delete") },
      prune_run },
};

int log_main(int argc, char **argv)
{
    struct cli_options o = { 0 };
    struct prune_options prune = { 0 };
    const struct log_command *c;
    int rc;

    c = cli_parse_subcommand(&command, SUBCOMMANDS(commands), argc, argv, &prune, &o, &rc);
    return c != NULL ? c->run(&o, &prune) : rc;
}
