/*
 * audit.c - `sluice audit`: the options and the table of its subcommands.
 */
#include "cli/audit/audit.h"

#include "cli/common/subcommand.h"

static const char about[] = "Shows who did what, and proves that nobody has changed the events.\n";

static const char examples[] = "Examples:\n" CLI_EXIT_HELP;

#define FLAG_STRUCT struct audit_options
static const struct flag flags[] = {
    { .help = "Options:" },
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
} commands[] = {};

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
