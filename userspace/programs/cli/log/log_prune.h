/*
 * log_prune.h - `sluice log prune`: the options, and the command.
 */
#ifndef SLUICE_CLI_LOG_PRUNE_H
#define SLUICE_CLI_LOG_PRUNE_H

#include "cli/common/cli.h"

struct prune_options {
    const char *before, *zone;
    bool dry_run, yes, confirm_clock;
};

extern const struct flag prune_flags[];

/* Returns an exit code. */
int prune_run(const struct cli_options *common, const struct prune_options *o);

#endif
