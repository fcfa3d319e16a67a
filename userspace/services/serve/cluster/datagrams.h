/*
 * datagrams.h - problems, warnings and JSON about the datagrams that a node keeps for a leader.
 *
 * Thread:  any; no state. JSON belongs to the caller.
 */
#ifndef SLUICE_SERVE_CLUSTER_DATAGRAMS_H
#define SLUICE_SERVE_CLUSTER_DATAGRAMS_H

#include "serve/problem.h"

#define DATAGRAMS_TEXT_BYTES 224u

void datagrams_judge(const sluice_v1_NodeStatus *n, const struct problem_sink *to);
json_t *datagrams_spill_json(const sluice_v1_SpillStatus *s);

/* Says which spilled events the removal of a node would leave behind, or writes "" if there are
 * none. `spill` is NULL if the node does not respond. */
void datagrams_left_behind(char ret[DATAGRAMS_TEXT_BYTES], uint32_t node,
                           const sluice_v1_SpillStatus *spill);

#endif
