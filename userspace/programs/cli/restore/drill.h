/*
 * drill.h - `sluice archive drill [URL]`: would a restore from the bucket work?
 */
#ifndef SLUICE_CLI_RESTORE_DRILL_H
#define SLUICE_CLI_RESTORE_DRILL_H

#include "cli/common/cli.h"

/* Returns the exit code. */
int drill_run(const struct cli_options *o);

#endif
