/*
 * witnesses.h - decides from the members' status whether a doubtful data directory (archive/home.h)
 * has enough witnesses. A witness is another voter that uses the same place, and whose own
 * directory has passed the check. docs/design/archive.md has the reasons.
 *
 * Thread:  any; no state.
 */
#ifndef SLUICE_SERVE_CLUSTER_WITNESSES_H
#define SLUICE_SERVE_CLUSTER_WITNESSES_H

#include <jansson.h>

#include "archive/home.h"
#include "proto/admin.pb.h"

/* Are more than half of the voters other than `node` witnesses for this place? */
bool witnesses_suffice(const sluice_v1_ClusterStatusResponse *s, uint32_t node, enum home_kind kind,
                       uint64_t place);
/* Appends a sentence for each member that may still need the node `stopped` as a witness. 0 stands
 * for any node. */
void witnesses_add_waits(const sluice_v1_ClusterStatusResponse *s, uint32_t stopped, json_t *waits);

#endif
