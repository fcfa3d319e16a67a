/*
 * time_back.h - `sluice restore --set-time-back`: dates the records of a copied log anew that a
 * wrong clock has dated in the future.
 *
 * They are cut from the copy, and appended again from the source. A record gets the time at which
 * a node received its events. If it has none, or that time is wrong, too, it gets the next one that
 * is right, or the present: so no event becomes older than it is. Indexes, terms and events stay,
 * and with them the ids and the Merkle tree. The chain of digests is another from there on.
 */
#ifndef SLUICE_RESTORE_TIME_BACK_H
#define SLUICE_RESTORE_TIME_BACK_H

#include "cluster/copy/copy.h"

/* `copied` describes the copy that has just been made on `to`, and is brought up to date.
 * *ret_first: the first record with a new time; 0: none was ahead. Returns 0, or a negative errno
 * with a sentence. */
int time_back(struct disk *from, struct disk *to, const uint8_t log_id[COPY_LOG_ID_BYTES],
              struct log_copied *copied, uint64_t *ret_first, char error[LOG_ERROR_BYTES]);

#endif
