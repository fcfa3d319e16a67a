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
/* Waits for a restarted node's leader. Then a request without an end gets the
 * last index that the node has committed. If the node does not know that, a request that is saved
 * for a resume is refused. Any other one stays open, and its answer says whether it is complete. */
int origin_fix_end(struct query_options *q, bool is_saved);

#endif
