/*
 * options.h - the options that the commands of `sluice` share, and the call that reads a command
 * line. base/options/command_line.h explains the tables.
 */
#ifndef SLUICE_CLI_COMMON_OPTIONS_H
#define SLUICE_CLI_COMMON_OPTIONS_H

#include "base/options/command_line.h"
#include "cli/common/help.h"
#include "net/tls/tls.h"

struct cli_options {
    const char *socket;         /* NULL: see cli_ask() */
    const char *config;         /* a sluiced.yaml, for its socket */
    const char *address;        /* HOST:PORT: over TLS, not by a socket */
    const char *profile, *node; /* see reach.h; NULL: none, and any */
    bool profile_is_inherited;  /* it is $SLUICE_PROFILE, and no option */
    struct tls_files tls;       /* NULL: from the environment */
    uint32_t lag_s_max;         /* see read_point.h; 0: no limit */
    bool barrier, json, help;
    struct command_words words;
};

extern const struct flag cli_json_flags[], cli_daemon_flags[], cli_profile_flags[], cli_tls_flags[],
    cli_help_flags[];
/* The tables of a command that asks a daemon, and of one that does not. */
#define CLI_FLAGS cli_json_flags, cli_daemon_flags, cli_profile_flags, cli_tls_flags, cli_help_flags

#define CLI_LOCAL_FLAGS cli_json_flags, cli_help_flags

/* Reads the command line into `own`, the command's FLAG_STRUCT, and into `common`. Returns -1 to
 * continue, or the exit code to end with, after printing help or a usage error. */
int cli_parse(const struct command_line *c, int argc, char **argv, void *own,
              struct cli_options *common);
/* Reads the command line as cli_parse() does, and selects the subcommand. Returns the row to run,
 * with its arguments in common->words, or NULL with the exit code in *ret_code. */
const void *cli_parse_subcommand(const struct command_line *c, struct subcommands all, int argc,
                                 char **argv, void *own, struct cli_options *common, int *ret_code);
/* Gets the tables instead of printing --help: for man pages and completion. May be NULL. */
extern void (*cli_take_help)(const struct help_tables *t);

#endif
