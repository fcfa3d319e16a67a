/*
 * subcommand.h - finds the word after a command's name, like `status` in `sluice xdp status`, and
 * checks the arguments and options that came with it.
 *
 * Each command has its own table. A row begins with a struct subcommand, and the command defines
 * the rest of the row.
 */
#ifndef SLUICE_CLI_COMMON_SUBCOMMAND_H
#define SLUICE_CLI_COMMON_SUBCOMMAND_H

#include <limits.h>

#include "base/options/command_line.h"

struct subcommand {
    const char *word;
    const char *options; /* those that it takes besides shared ones: "from|to"; NULL: all */
    int args_min, args_max;
    const char *takes; /* "WORD takes ...", if the number of arguments is wrong; may be NULL */
};

/* Takes the first argument out of w, and returns its row, or NULL after an error message. before:
 * "policy " for the words of `sluice xdp policy`, or "". */
const void *subcommand_take(struct command_words *w, const char *before, const void *rows, size_t n,
                            size_t row_bytes);
#define SUBCOMMAND_TAKE(w, before, table)                                                          \
    subcommand_take(w, before, table, sizeof(table) / sizeof *(table), sizeof *(table))

/* Before cli_parse(): lets the help of these subcommands leave out the options of the others. */
void subcommand_declare(const char *before, const void *rows, size_t n, size_t row_bytes);
#define SUBCOMMAND_DECLARE(before, table)                                                          \
    subcommand_declare(before, table, sizeof(table) / sizeof *(table), sizeof *(table))
/* The options of the declared subcommand that words like "policy set " begin with; NULL: all. */
const char *subcommand_options(const char *words);

#endif
