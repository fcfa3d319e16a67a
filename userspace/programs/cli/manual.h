/*
 * manual.h - the man pages, made of the same tables and texts as --help (man(7)).
 *
 * `make install` runs `sluice --man` for the page of the program, and `sluice --man COMMAND` for
 * each command's page, which has a section for each subcommand.
 */
#ifndef SLUICE_CLI_MANUAL_H
#define SLUICE_CLI_MANUAL_H

#include "cli/common/options.h"

/* name: "sluice-status"; what: what it does, in a line. */
void manual_print(const char *name, const char *what, const struct help_tables *t);

#endif
