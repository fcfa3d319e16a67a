/*
 * readback.h - the simulator's side of cluster/repair/readback.h.
 */
#ifndef SLUICE_TESTS_SIM_READBACK_H
#define SLUICE_TESTS_SIM_READBACK_H

#include "cluster/repair/readback.h"
#include "tests/sim/sim.h"

/* readback.c */
int rounds_open(struct sim_node *n);
/* Before the node's turns: does the reads of its round, or completes it, if that is due. */
void rounds_step(struct sim_node *n);
/* After them: starts a round if one is needed. Returns the time of the next step, or UINT64_MAX. */
uint64_t rounds_start(struct sim_node *n);

/* network.c: sends the node's messages that have waited for a round. */
void links_flush(struct sim_node *n);

#endif
