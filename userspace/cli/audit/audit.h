/*
 * audit.h - the options of `sluice audit`, and its subcommands, which return an exit code.
 */
#ifndef SLUICE_CLI_AUDIT_AUDIT_H
#define SLUICE_CLI_AUDIT_AUDIT_H

#include "cli/common/ask.h"
#include "cli/common/cli.h"

struct audit_options {
    struct cli_options common; /* its words are the subcommand's arguments */
};

#endif
