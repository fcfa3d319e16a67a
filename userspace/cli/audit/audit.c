/*
 * audit.c - `sluice audit`: the options and the table of its subcommands.
 */
#include "cli/audit/audit.h"

#include "base/file.h"
#include "cli/common/subcommand.h"

static const char about[] =
    "sluice audit list                lists who did what, newest first; only for admins\n"
    "sluice audit prove ID            writes the proof that an event is in the log\n"
    "sluice audit check FILE          verifies a proof; it needs only --key, and no node\n"
    "sluice audit consistent OLD NEW  verifies that a checkpoint extends an earlier one\n"
    "sluice audit checkpoint [INDEX]  prints the newest signed checkpoint, or that of a record\n"
    "sluice audit keys                lists the nodes' public keys, as a file for --key\n"
    "sluice audit verify DIR          compares a data directory, a backup or a bucket with kept\n"
    "                                 checkpoints, and locates changes; it needs no node\n"
    "\n"
    "Exit code 1 if a proof is cut, altered, from another cluster or signed with an unknown key,\n"
    "if the log was rolled back or has forked, or if a check or a list is incomplete.\n";

static const char examples[] =
    "Examples:\n"
    "  sluice audit list --result refused --from yesterday\n"
    "  sluice audit keys > cluster.keys\n"
    "  sluice audit verify /var/lib/sluice --checkpoint kept/* --key cluster.keys\n"
    "  sluice audit prove T-1 --source feed-a -o T-1.proof\n"
    "  sluice audit check T-1.proof --key cluster.keys\n"
    "  sluice audit consistent monday.checkpoint friday.checkpoint "
    "--key cluster.keys\n" CLI_EXIT_HELP;

/* A file in PEM is the private key for TLS, as --key is in all other commands. */
static int take_key(void *options, const char *name, const char *value)
{
    struct audit_options *o = options;
    char line[64];

    if (file_read_line(value, line, sizeof line) && strncmp(line, "-----BEGIN", 10) == 0) {
        o->common.tls.key = value;
        return 0;
    }
    if (o->keys == AUDIT_KEYS_MAX)
        return cli_usage("give --key at most %u times: a file may have many keys", AUDIT_KEYS_MAX);
    o->key[o->keys++] = value;
    return 0;
}

static int take_checkpoint(void *options, const char *name, const char *value)
{
    struct audit_options *o = options;

    if (o->checkpoints == AUDIT_KEYS_MAX)
        return cli_usage("give --checkpoint once, and then all files");
    o->checkpoint[o->checkpoints++] = value;
    return 0;
}

#define FLAG_STRUCT struct audit_options
static const struct flag flags[] = {
    { .help = "Options:" },
    { "key", "KEY", FLAG_CALL_ALL(take_key),
      "a public key to trust, or a file of them; repeatable" },
    { "checkpoint", "FILE...", FLAG_CALL_ALL(take_checkpoint),
      "files or folders with signed checkpoints; repeatable" },
    { "compare", "DIR", FLAG_TEXT(compare), "a second copy, by which changed events are named" },
    { "source", "SOURCE", FLAG_TEXT(source), "ID is the id that this source gave the event" },
    { "output", "FILE", FLAG_TEXT(output, .letter = 'o'), "write the proof to this file" },
    { "regions", "N", FLAG_NUMBER(regions, 1, 2), "so many regions must have signed (default: 1)" },
    { "wait-s", "N", FLAG_NUMBER(wait_s, 0, 86400), "wait so long for a checkpoint (default: 70)" },
    { "from", "TIME", FLAG_TEXT(from), "list: only entries of this time or later" },
    { "to", "TIME", FLAG_TEXT(to), "list: only entries before this time" },
    { "time-zone", "ZONE", FLAG_TEXT(zone), "the zone of these times (default: " TIMES_ZONE ")" },
    { "actor", "NAME", FLAG_TEXT(list.actor), "list: only this actor, like alice or 'uid 1000'" },
    { "action", "WORDS", FLAG_TEXT(list.action), "list: only actions that begin so, like rule" },
    { "result", "WORD", FLAG_TEXT(list.result), "list: only ok, refused, failed or started" },
    { "limit", "N", FLAG_NUMBER(list.limit, 1, 1000000), "list: so many entries (default: 100)" },
    { "cursor", "CURSOR", FLAG_TEXT(list.cursor), "list: continue with the next page" },
    { "csv", NULL, FLAG_BOOL(list.csv), "list: print CSV" },
    { "dir", "DIR", FLAG_TEXT(dir), "read a data directory, a backup or a bucket, without a node" },
    { .name = NULL },
};

static const struct command_line command = {
    .name = "audit",
    .about = about,
    .flags = { flags, CLI_FLAGS },
    .more = examples,
    .arguments = true,
};

static const struct audit_command {
    struct subcommand is;
    int (*run)(const struct audit_options *o);
} commands[] = {
    { { "prove", "key|source|output|regions|wait-s", 1, 1, "one id" }, audit_prove },
    { { "check", "key|regions", 1, 1, "one file" }, audit_check },
    { { "consistent", "key|output|regions|wait-s", 2, 2, "two files" }, audit_consistent },
    { { "list", "key|from|to|time-zone|actor|action|result|limit|cursor|csv|dir", 0, 0,
        "no argument" },
      audit_list },
    { { "checkpoint", "key", 0, 1, "at most one index" }, audit_checkpoint },
    { { "keys", "key", 0, 0, NULL }, audit_keys },
    { { "verify", "key|checkpoint|compare", 1, INT_MAX, "a directory or a bucket" }, audit_verify },
};

int audit_main(int argc, char **argv)
{
    struct audit_options o = { .wait_s = 70 };
    const struct audit_command *c;
    int rc;

    SUBCOMMAND_DECLARE("", commands);
    rc = cli_parse(&command, argc, argv, &o, &o.common);
    if (rc >= 0)
        return rc;
    c = SUBCOMMAND_TAKE(&o.common.words, "", commands);
    return c != NULL ? c->run(&o) : CLI_USAGE;
}
