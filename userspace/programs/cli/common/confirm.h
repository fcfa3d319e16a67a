/*
 * confirm.h - how all commands that remove something say what goes, and ask before they do it.
 */
#ifndef SLUICE_CLI_CONFIRM_H
#define SLUICE_CLI_CONFIRM_H

#include "cli/common/cli.h"

#define CONFIRM_TEXT_BYTES 512u

/* Prints `what` on stderr, and asks unless --yes was given. Without a terminal, it refuses
 * instead. Returns CLI_OK to go on, or an exit code. */
int confirm(bool yes, const char *what);

/* "3 events, taken from TIME to TIME", for n of `noun` and that verb. to_ns 0: it is not known. */
const char *confirm_amount(char ret[CONFIRM_TEXT_BYTES], uint64_t n, const char *noun,
                           const char *verb, uint64_t from_ns, uint64_t to_ns);

/* For a change that lets events expire; r has if_confirmed or if_set. Asks the node which would go.
 * A dry run prints that, and returns an exit code. Otherwise returns -1 if the change is to be
 * made, and tells whether a human has agreed to it. */
int confirm_expiry(const struct cli_options *o, const sluice_v1_PruneRequest *r, bool dry_run,
                   bool yes, bool *ret_agreed);

#endif
