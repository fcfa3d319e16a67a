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
    "sluice log verify DIR [--json]    checks the log in a data directory\n"
    "sluice log show FILE [--json]     prints the events in a file of DIR/orphans (see\n"
    "                                  `sluice cluster orphans`)\n"
    "sluice log audit DIR [--json]     lists operators' commands and changed settings, and who\n"
    "                                  made them\n"
    "sluice log keys DIR [--json]      lists the keys that its packs are encrypted with\n"
    "sluice log prune --before POINT   lets a running cluster forget its oldest events\n"
    "\n"
    "DIR is the data directory, or the log directory in it. audit and keys also read a "
    "bucket.\n" LOG_DIR_HELP "\n"
    "verify checks every segment, record, checksum and digest, the hash chain, the mark, the\n"
    "term and vote, and the copy of the audit trail. It changes nothing. Stop the daemon first.\n"
    "Exit code 1 if anything is wrong.\n"
    "An incomplete write at the end of the log, which was never acknowledged, is reported, but\n"
    "is not wrong: the next start removes it.\n";

static const char examples[] =
    "Examples:\n"
    "  sluice log verify ./sluice-data\n"
    "  sluice log verify /var/lib/sluice --json | jq .digest\n"
    "  sluice log prune --before '90 days ago' --dry-run\n"
    "  sluice log show /var/lib/sluice/orphans/orphan-1-a-b-4a3ee95ec2cc9f1e --json\n"
    "\n"
    "Exit codes: 0 ok, 1 findings, 2 usage, 3 cannot reach the daemon, 4 refused, or there is no\n"
    "log.\n";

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

enum { VERIFY, AUDIT, KEYS, SHOW, PRUNE };

static const struct subcommand commands[] = {
    [VERIFY] = { "verify", "", 1, 1, "one data directory" },
    [AUDIT] = { "audit", "", 1, 1, "one data directory" },
    [KEYS] = { "keys", "", 1, 1, "one data directory or bucket" },
    [SHOW] = { "show", "", 1, 1, "one file" },
    [PRUNE] = { "prune", NULL, 0, 0, NULL },
};

int log_main(int argc, char **argv)
{
    struct cli_options o = { 0 };
    struct prune_options prune = { 0 };
    const struct subcommand *c;
    char dir[PATH_MAX];
    bool of_node;
    int rc;

    SUBCOMMAND_DECLARE("", commands);
    rc = cli_parse(&command, argc, argv, &prune, &o);
    if (rc >= 0)
        return rc;
    c = SUBCOMMAND_TAKE(&o.words, "", commands);
    if (c == NULL)
        return CLI_USAGE;
    if (c == &commands[PRUNE])
        return prune_run(&o, &prune);
    if (c == &commands[SHOW])
        return log_dir_access(o.config, NULL, NULL) ?: log_show(o.words.arg[0], o.json);
    if (c == &commands[KEYS])
        return log_keys(o.words.arg[0], &o);
    if (c == &commands[AUDIT])
        return log_dir_or_bucket(o.words.arg[0], o.config, dir) ?: log_audit(dir, o.json);
    return log_dir_find(o.words.arg[0], o.config, dir, &of_node) ?: verify(dir, of_node, o.json);
}
