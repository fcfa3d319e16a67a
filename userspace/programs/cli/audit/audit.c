/*
 * audit.c - `sluice audit`: the options and the table of its subcommands.
 */
#include "cli/audit/audit.h"

#include "base/file.h"
#include "cli/common/subcommand.h"

static const char about[] =
    "sluice audit SUBCOMMAND [options]\n"
    "\n"
    "Shows the audit trail, and proves that stored events have not been changed.\n";

static const char examples[] =
    "Examples:\n"
    "  sluice audit list --result refused --from yesterday\n"
    "  sluice audit prove T-1 --source feed-a -o T-1.proof\n" CLI_EXIT_HELP;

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
    { "key", "KEY", FLAG_CALL_ALL(take_key),
      "a trusted public key, or a file of keys from\n"
      "`sluice audit keys`; repeatable" },
    { "checkpoint", "FILE...", FLAG_CALL_ALL(take_checkpoint),
      "files or directories with signed checkpoints; repeatable" },
    { "compare", "DIR", FLAG_TEXT(compare),
      "a second copy of the log, used to identify the changed events" },
    { "source", "SOURCE", FLAG_TEXT(source), "ID is the id that this source gave the event" },
    { "output", "FILE", FLAG_TEXT(output, .letter = 'o'), "write the proof to this file" },
    { "regions", "N", FLAG_NUMBER(regions, 1, 2),
      "require signatures from N regions (default: as many as have keys)" },
    { "wait-s", "N", FLAG_NUMBER(wait_s, 0, 86400),
      "wait up to N seconds for a checkpoint (default: 70)" },
    { "from", "TIME", FLAG_TEXT(from), "only entries at or after this time" },
    { "to", "TIME", FLAG_TEXT(to), "only entries before this time" },
    { "time-zone", "ZONE", FLAG_TEXT(zone), TIMES_ZONE_HELP },
    { "actor", "NAME", FLAG_TEXT(list.actor), "only this actor, such as alice or 'uid 1000'" },
    { "action", "WORDS", FLAG_TEXT(list.action),
      "only actions that begin with WORDS, such as rule" },
    { "result", "WORD", FLAG_TEXT(list.result),
      "only this result: ok, refused, failed or started" },
    { "limit", "N", FLAG_NUMBER(list.limit, 1, 1000000),
      "print at most N entries (default: 100 in a table, else all)" },
    { "cursor", "CURSOR", FLAG_TEXT(list.cursor),
      "continue at the cursor that the previous page printed" },
    { "csv", NULL, FLAG_BOOL(list.csv), "print CSV" },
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
    { { .name = "list",
        .args = { 0, 0, "no argument" },
        .summary = "lists who did what",
        .about = "Lists the audit trail, newest first: who did what, and with which result. A\n"
                 "node shows the trail only to admins.\n",
        .options = "from|to|time-zone|actor|action|result|limit|cursor|csv|dir",
        .ignores = "key",
        .examples = "  sluice audit list --result refused --from yesterday\n",
        .exits = SUBCOMMAND_EXITS("the list is incomplete") },
      audit_list },
    { { .name = "keys",
        .summary = "prints the nodes' public keys",
        .about = "Prints the public keys that verify the nodes' signatures. Save them outside\n"
                 "the cluster while you trust it, because every later check relies on them.\n",
        .ignores = "key",
        .examples = "  sluice audit keys > cluster.keys\n" },
      audit_keys },
    { { .name = "checkpoint",
        .usage = "[INDEX]",
        .args = { 0, 1, "at most one index" },
        .summary = "prints a signed checkpoint",
        .about = "Prints the newest signed checkpoint, or the checkpoint of the record INDEX.\n"
                 "Keep checkpoints outside the cluster to detect later changes to the log.\n",
        .ignores = "key",
        .examples = "  sluice audit checkpoint > friday.checkpoint\n" },
      audit_checkpoint },
    { { .name = "prove",
        .usage = "ID",
        .args = { 1, 1, "one id" },
        .summary = "writes a proof that an event is in the log",
        .about = "Writes a proof that an event is in the log, by default to standard output. ID\n"
                 "is an ingestion id, or with --source the event's own id. The proof contains\n"
                 "the event. Verify the proof with `sluice audit check`.\n",
        .options = "source|output|regions|wait-s",
        .ignores = "key",
        .examples = "  sluice audit prove T-1 --source feed-a -o T-1.proof\n" },
      audit_prove },
    { { .name = "check",
        .usage = "FILE --key KEY",
        .args = { 1, 1, "one file" },
        .summary = "verifies a proof offline",
        .about = "Verifies a proof. Needs no node. A proof is invalid if it is truncated,\n"
                 "altered, from another cluster, or signed with an unknown key.\n",
        .options = "key|regions",
        .shared = "json",
        .examples = "  sluice audit check T-1.proof --key cluster.keys\n",
        .exits = "0 valid, 1 invalid, or signed in too few regions, 2 usage,\n"
                 "4 FILE cannot be read" },
      audit_check },
    { { .name = "consistent",
        .usage = "OLD NEW --key KEY",
        .args = { 2, 2, "two files" },
        .summary = "verifies that a checkpoint extends an earlier one",
        .about = "Verifies that the log was only appended to between two checkpoints. OLD and\n"
                 "NEW are files with a checkpoint or a proof. A node supplies the connecting\n"
                 "hashes, but need not be trusted. If --key names a PEM file, that file is the\n"
                 "private key for TLS.\n",
        .options = "key|output|regions|wait-s",
        .examples =
            "  sluice audit consistent monday.checkpoint friday.checkpoint --key cluster.keys\n",
        .exits = SUBCOMMAND_EXITS("a file is invalid, or the log was rolled back or forked") },
      audit_consistent },
    { { .name = "verify",
        .usage = "DIR --checkpoint FILE... --key KEY",
        .args = { 1, INT_MAX, "a directory or a bucket" },
        .summary = "compares a stored log with saved checkpoints",
        .about = "Compares a data directory, a backup or a bucket with checkpoints that you have\n"
                 "saved, and locates any changes. Needs no node.\n",
        .options = "key|checkpoint|compare",
        .shared = "json|config",
        .option_help = { { "config",
                           "a node's configuration, for its bucket, credentials and keys" } },
        .examples =
            "  sluice audit verify /var/lib/sluice --checkpoint kept/* --key cluster.keys\n",
        .exits = "0 ok, 1 the log differs, or the check is incomplete, 2 usage,\n"
                 "4 refused" },
      audit_verify },
};

int audit_main(int argc, char **argv)
{
    struct audit_options o = { .wait_s = 70 };
    const struct audit_command *c;
    int rc;

    c = cli_parse_subcommand(&command, SUBCOMMANDS(commands), argc, argv, &o, &o.common, &rc);
    return c != NULL ? c->run(&o) : rc;
}
