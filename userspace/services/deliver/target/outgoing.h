/*
 * outgoing.h - the things that the targets `tcp` and `udp` share: events as another Sluice takes
 * them, and the meaning of its reasons.
 *
 * Thread:  the target's owner.
 */
#ifndef SLUICE_DELIVER_TARGET_OUTGOING_H
#define SLUICE_DELIVER_TARGET_OUTGOING_H

#include "deliver/target/attempt.h"

#define OUTGOING_FRAMING_BYTES 4u /* of an event in a batch */

struct outgoing {
    size_t n;
    void *data[TARGET_BATCH_MAX]; /* in t->out */
    size_t bytes[TARGET_BATCH_MAX];
    struct delivery_event *event[TARGET_BATCH_MAX];
    uint32_t reason[TARGET_BATCH_MAX]; /* of the last receipt, by the position in it */
};

/* Takes the enrichment off. Returns 0, or fails the attempt. */
int outgoing_make(struct outgoing *ret, struct target *t, struct delivery *d,
                  struct target_outcome *outcome);
/* The number of events from `first` on that fit into so many bytes: at least 1, at most n_max. */
size_t outgoing_fit(const struct outgoing *o, size_t first, size_t n_max, size_t bytes_max);
/* Marks the n events from `first` on by their sluice.v1.Reasons. Returns 0, or fails the attempt if
 * one of the reasons passes. */
int outgoing_judge(const struct target *t, struct delivery *d, const struct outgoing *o,
                   size_t first, size_t n, struct target_outcome *outcome);

#endif
