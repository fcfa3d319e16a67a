/*
 * checkpoint.h - a checkpoint as bytes, for the files of snapshot.c and the log's base (forget.c):
 *
 *   | magic 4 | version 4 | length 4 | CRC32C of the message 4 | sluice.v1.Checkpoint |
 *
 * Thread: any; no state.
 */
#ifndef SLUICE_CLUSTER_SNAPSHOT_CHECKPOINT_H
#define SLUICE_CLUSTER_SNAPSHOT_CHECKPOINT_H

#include "cluster/cluster.h"

#define CHECKPOINT_BYTES_MAX (16u * 1024u * 1024u)

/* buf has CHECKPOINT_BYTES_MAX. Returns 0 or -EMSGSIZE. */
int checkpoint_encode(struct cluster_checkpoint *k, uint8_t *buf, size_t *ret_bytes);
/* Returns 0, or -EILSEQ if they are damaged. */
int checkpoint_decode(const void *bytes, size_t n, struct cluster_checkpoint *k);
/* Is there no trail, or one that ascends up to the checkpoint? */
bool checkpoint_trail_is_whole(const sluice_v1_Checkpoint *m);

/* Changes the state as applying the next record would. The caller sets its index, term, time and
 * digest. Of the app, only fold() is called. Returns 0, -EILSEQ or -EBADMSG. */
int checkpoint_fold(const struct cluster_app *app, struct cluster_checkpoint *k,
                    const struct log_record *r, const void *payload);

struct log_base;
/* Makes the base of a log that has nothing before an encoded checkpoint, not in a bucket either.
 * The caller frees ret->state. Returns 0, -EILSEQ or -ENOMEM. */
int checkpoint_to_base(const void *state, size_t bytes, struct log_base *ret);
/* The same of a checkpoint in memory, as it is. */
int checkpoint_make_base(struct cluster_checkpoint *k, struct log_base *ret);

#endif
