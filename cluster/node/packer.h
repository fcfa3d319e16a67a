/*
 * packer.h - the job that turns this node's sealed segments into local packs
 * (cluster/write/pack_job.h). It has the lowest priority, and reads and writes past the page cache.
 *
 * The steps are functions of their own, so that the simulator can run them among its faults.
 *
 * Thread:  its own. It asks the cluster thread what may be packed, and has it commit each pack.
 * Errors:  none is final. The segments stay as they are, the job fails, and it tries again later.
 */
#ifndef SLUICE_CLUSTER_PACKER_H
#define SLUICE_CLUSTER_PACKER_H

#include "cluster/core.h"
#include "cluster/write/pack_job.h"

struct packer;

/* On the cluster thread: does this node pack, or have stubs to look after? */
bool packer_is_wanted(const struct cluster *c);
/* On the cluster thread: do the settings let this node make new packs? */
bool packer_is_on(const struct cluster *c);
int packer_start(struct packer **ret, struct cluster *c);
void packer_stop(struct packer *p); /* safe on NULL */

/* On the cluster thread. Fills in the facts of the policy. False: nothing may be packed now. */
bool packer_look(struct cluster *c, struct pack_policy *policy, uint8_t ret_key[HASH_KEY_BYTES]);
int packer_commit(struct cluster *c, struct pack_job *j);

#endif
