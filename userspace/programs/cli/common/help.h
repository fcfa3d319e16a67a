/*
 * help.h - assembles the help of a command or of one subcommand from their tables, for --help, the
 * man pages and shell completion.
 */
#ifndef SLUICE_CLI_COMMON_HELP_H
#define SLUICE_CLI_COMMON_HELP_H

#include "base/output/buffer.h"
#include "cli/common/subcommand.h"

/* All tables of one command. */
struct help_tables {
    const struct command_line *command;
    struct subcommands subcommands;
};

struct help_page {
    struct command_line text; /* the result; points into the other members */
    struct buffer about, more;
    struct flag flags[FLAGS_MAX + 2]; /* with a heading and the end */
};

/* Assembles the page of subcommand s. If s is NULL, assembles the command's page, which lists the
 * subcommands. */
void help_page_init(struct help_page *p, const struct help_tables *t, const struct subcommand *s);
void help_page_fini(struct help_page *p);

/* Returns the option that a word like "--from", "--fr" or "-o" names, or NULL. */
const struct flag *help_find_flag(const struct command_line *c, const char *word);

/* Collects the first of the n words that are neither options nor their values, and returns their
 * number. Unlike the parser, this accepts an incomplete or invalid command line. */
#define HELP_ARGUMENTS_MAX (SUBCOMMAND_WORDS_MAX + 1)
int help_find_arguments(const struct command_line *c, char *const word[], int n,
                        char *ret[HELP_ARGUMENTS_MAX]);

/* Prints the help of the subcommand that argv names, or else the help of the command. */
void help_print(const struct help_tables *t, int argc, char **argv);

#endif
