/*
 * readback.h - reads applied entries for nodes that lag, without blocking the cluster thread.
 * docs/design/peers.md has the states and invariants.
 *
 * Thread:  the node's, except for readback_read().
 * Memory:  up to 28 MiB of pieces and a log reader, only while a node lags.
 * Errors:  none. The caller reads an entry itself if the readback cannot.
 */
#ifndef SLUICE_CLUSTER_READBACK_H
#define SLUICE_CLUSTER_READBACK_H

#include "cluster/raft/consensus.h"

struct readback;

/* --- for the node's driver --- */

/* Gives the node a readback. Returns 0, -ENOMEM or -ENAMETOOLONG. */
int readback_open(struct cluster *c);
/* readback_read() must not be running. */
void readback_close(struct cluster *c);
/* To be called after the senders' turns. If the result is not NULL, a round has started: the driver
 * calls readback_read() on any thread, then readback_done() on the node's, and then runs a turn. */
struct readback *readback_turn(struct cluster *c, uint64_t now_ns);
void readback_read(struct readback *b);
void readback_done(struct readback *b);

/* --- for the node; these also work without a readback --- */

/* Borrows an entry until the next readback_turn(). Its record header lies in front of its payload.
 * Returns 0, -EINPROGRESS (ask again when readback_rounds() has grown), or -ENOENT (the caller has
 * to read the entry itself). */
int readback_get(struct cluster *c, uint64_t index, struct peer_entry *ret);
uint64_t readback_rounds(const struct cluster *c);
/* Discards all that was read or is being read, because files of the log change. */
void readback_invalidate(struct cluster *c);

#endif
