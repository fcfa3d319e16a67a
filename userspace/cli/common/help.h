/*
 * help.h - the help of a subcommand, which is cut out of its command's help.
 *
 * It has the subcommand's entries in the synopsis (the first paragraph), its options and its
 * examples, and the explanations that are not about another one.
 */
#ifndef SLUICE_CLI_COMMON_HELP_H
#define SLUICE_CLI_COMMON_HELP_H

#include "base/options/command_line.h"
#include "base/output/buffer.h"

/* Prints the help of the subcommand that argv names, or else that of the whole command. */
void help_print(const struct command_line *c, int argc, char **argv);
/* If word is a subcommand of c, adds all its words to a list: "'sluice cluster failover'". */
void help_find(const struct command_line *c, const char *word, struct buffer *list);

#endif
