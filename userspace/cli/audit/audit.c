/*
 * audit.c - `sluice audit`: the options and the table of its subcommands.
 */
#include "cli/audit/audit.h"

#include "cli/common/subcommand.h"

static const char about[] =
    "sluice audit list     lists who did what, newest first; only for admins\n"
    "\n"
    "Shows who did what, and proves that nobody has changed the events.\n";

static const char examples[] =
    "Examples:\n"
    "  sluice audit list --result refused --from yesterday\n" CLI_EXIT_HELP;

#define FLAG_STRUCT struct audit_options
static const struct flag flags[] = {
    { .help = "Options:" },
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
    { { "list", "from|to|time-zone|actor|action|result|limit|cursor|csv|dir", 0, 0, "no argument" },
      audit_list },
};

int audit_main(int argc, char **argv)
{
    struct audit_options o = { 0 };
    const struct audit_command *c;
    const int rc = cli_parse(&command, argc, argv, &o, &o.common);

    if (rc >= 0)
        return rc;
    c = SUBCOMMAND_TAKE(&o.common.words, "", commands);
    return c != NULL ? c->run(&o) : CLI_USAGE;
}
