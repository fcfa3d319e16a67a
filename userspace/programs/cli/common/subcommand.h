/*
 * subcommand.h - the table of a command's subcommands, such as `failover` of `sluice cluster`.
 *
 * One row describes one subcommand. The dispatch (cli_parse_subcommand()), --help, the man pages
 * and shell completion all read these rows. A row begins with a struct subcommand, and the command
 * defines the rest, usually the function to run.
 *
 * A command declares the options of all its subcommands together in its struct command_line,
 * because options may precede the subcommand. A row selects its options from there by name, in
 * lists like "from|to".
 */
#ifndef SLUICE_CLI_COMMON_SUBCOMMAND_H
#define SLUICE_CLI_COMMON_SUBCOMMAND_H

#include <limits.h>

#include "base/options/command_line.h"

#define SUBCOMMAND_WORDS_MAX       2 /* in a name */
#define SUBCOMMAND_OPTION_HELP_MAX 4u
#define SUBCOMMAND_ALL_OPTIONS     "*"
/* The shared options of a subcommand that sends requests to a node. */
#define SUBCOMMAND_SHARED "json|socket|config|address|profile|node|ca|cert|key"
/* The exit codes of such a subcommand, with its own meaning of code 1. */
#define SUBCOMMAND_EXITS(negative)                                                                 \
    "0 ok, 1 " negative ",\n2 usage, 3 cannot reach the daemon, 4 refused"

/* Every row needs name, summary, about and examples. The other texts may be NULL. The row named ""
 * stands for the command itself, as in `sluice deploy FILE`, and uses the command's texts. */
struct subcommand {
    const char *name;  /* "failover", or two words: "policy set" */
    bool is_default;   /* runs if the command line names no subcommand */
    const char *usage; /* what follows the name in the synopsis; one line for each form */
    struct {
        int min, max;
        const char *takes; /* "NAME takes ...", if the number is wrong; required if min > 0 */
    } args;
    const char *keywords; /* values of the first argument, for completion */
    const char *summary;  /* one line in the parent's help */
    const char *about;
    const char *options; /* the command's own options that apply */
    const char *ignores; /* options that are accepted for compatibility, and are not shown */
    const char *shared; /* the shared options to show (all are accepted); NULL: SUBCOMMAND_SHARED */
    struct {
        const char *name, *help;
    } option_help[SUBCOMMAND_OPTION_HELP_MAX]; /* replaces the help in an option's declaration */
    const char *examples;
    const char *exits; /* follows "Exit codes: "; NULL: CLI_EXIT_HELP */
};

struct subcommands {
    const void *rows;
    size_t n, row_bytes; /* n is 0 for a command without subcommands */
};

#define SUBCOMMANDS(table)                                                                         \
    ((struct subcommands){ table, sizeof(table) / sizeof *(table), sizeof *(table) })

const struct subcommand *subcommand_at(struct subcommands all, size_t i);
/* Returns the default row, or NULL. */
const struct subcommand *subcommand_default(struct subcommands all);
/* If the row's name begins with these n words, returns the rest of the name. Otherwise NULL. */
const char *subcommand_name_after(const struct subcommand *s, char *const word[], int n);
/* Returns the row with the longest name that the n words begin with, or NULL. */
const struct subcommand *subcommand_find(struct subcommands all, char *const word[], int n);
/* Does the option have an effect on this subcommand? */
bool subcommand_uses(const struct subcommand *s, const struct flag *f);
/* Removes the subcommand's name from w, and checks the other arguments and the options. Returns the
 * row, or NULL after a usage error. */
const struct subcommand *subcommand_take(struct subcommands all, struct command_words *w);

#endif
