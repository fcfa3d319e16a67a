/*
 * gaps_dir.h - the gaps of a log, for commands that read one without a daemon.
 */
#ifndef SLUICE_CLI_FILES_GAPS_DIR_H
#define SLUICE_CLI_FILES_GAPS_DIR_H

#include "store/gaps/gaps.h"

/* Starts at the newest checkpoint beside the log, or else at its base, and applies the records
 * after it. With in_passing, a long log without checkpoints is read only if its base or its last
 * records show that producers are tracked. Returns 0, or a negative errno of the log's reader;
 * ret then has the gaps up to that record. */
int gaps_dir_read(const char *log, bool in_passing, uint64_t last, struct cluster_gaps *ret);

#endif
