/*
 * upgrade.h - decides whether a format may be written: all members must read it, and the operator
 * must have finished the upgrade that brought it. Until then a node can go back to its release.
 *
 * The log says how far upgrades are finished (cluster/raft/version.c). A node needs that before it
 * has applied its log, too, so it keeps a copy in the file `finished` of its data directory:
 *
 *   | the directory's id 16 | the version 1 |
 *
 * Thread: the cluster thread.
 */
#ifndef SLUICE_CLUSTER_UPGRADE_H
#define SLUICE_CLUSTER_UPGRADE_H

#include "cluster/core.h"

/* Reads the file. The node's state must be known. */
void upgrade_open(struct cluster *c);
/* Keeps the file up to date. */
void upgrade_turn(struct cluster *c);
/* As cluster_lacking(). */
uint32_t upgrade_lacking(const struct cluster *c, uint16_t version);

#endif
