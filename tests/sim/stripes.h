/*
 * stripes.h - what packs.c and archive.c call of stripes.c.
 */
#ifndef SLUICE_TESTS_SIM_STRIPES_H
#define SLUICE_TESTS_SIM_STRIPES_H

#include "cluster/read/sealed.h"
#include "cluster/write/pack_job.h"
#include "tests/sim/sim.h"

void stripes_step(struct sim_node *n);
/* The current node's packer begins to write this pack; NULL: it has ended. */
void stripes_note_writing(const struct pack_job *j);
/* For struct tiers_access. */
int stripes_offer(void *arg, int dir, const struct sealed_segment *s, uint32_t number,
                  struct buffer *to, struct stripe_extent *ret);
void stripes_check_commit(const struct sim_node *n, const struct pack_job *j);

#endif
