/*
 * complete.h - what a shell may complete a command line of `sluice` with.
 *
 * The scripts in deploy/completion/ run `sluice --complete WORD...` with the words behind the
 * program's name, the last of which may be empty or incomplete. An answer without lines means that
 * a file's name may stand there.
 */
#ifndef SLUICE_CLI_COMPLETE_H
#define SLUICE_CLI_COMPLETE_H

#include "cli/common/options.h"

/* Prints word in a line of its own if it begins with `begun`. */
void complete_word(const char *begun, const char *word, int bytes);

/* The same for a command's subcommands, options and their values. word: the words after the
 * command's name, n >= 1. */
void complete_command(const struct help_tables *t, char *const word[], int n);

#endif
