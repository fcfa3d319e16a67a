/*
 * origin.h - the log that is replayed: a node's, or a directory's.
 *
 * Errors:  exit codes, after an error message on stderr.
 */
#ifndef SLUICE_CLI_REPLAY_ORIGIN_H
#define SLUICE_CLI_REPLAY_ORIGIN_H

#include "cli/query/query.h"

#define ORIGIN_ID_BYTES 16u

int origin_cluster_id(const struct query_options *q, uint8_t ret[ORIGIN_ID_BYTES]);
/* Waits for --barrier, and for a restarted node's leader. Then a request without an end gets the
 * last index that the node has committed, or is refused if the node does not know that. */
int origin_fix_end(struct query_options *q);

#endif
