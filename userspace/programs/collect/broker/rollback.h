/*
 * rollback.h - notices that a broker uses a stream's numbers again, as after its store was restored
 * from a copy. A message cannot be later than a time at which its number was already in use. The
 * reader's own messages give such times, and so do the cluster's open gaps.
 *
 * Thread:  the feed's reader.
 */
#ifndef SLUICE_COLLECT_BROKER_ROLLBACK_H
#define SLUICE_COLLECT_BROKER_ROLLBACK_H

#include "collect/feed.h"

struct rollback {
    struct feed *feed;
    uint64_t disorder_ns;           /* a message may be so much later than one that follows it */
    void *streams;                  /* a tree of struct rollback_stream */
    struct rollback_stream *recent; /* saves most searches in the tree */
    struct feed_gaps gaps;          /* of the cluster's last answer */
    bool is_found;                  /* in any stream */
};

/* Waits a short time for the cluster's gaps. Call it before the first message. */
void rollback_begin(struct rollback *k, struct feed *f, uint64_t disorder_ns);
void rollback_fini(struct rollback *k);
/* Takes the cluster's latest gaps. Returns false if there is no new answer. */
bool rollback_tend(struct rollback *k);
/* Judges the message with the number r->first and the time r->to_ns, and warns of a rollback. */
void rollback_check(struct rollback *k, const struct feed_range *r);
/* Returns the end of the numbers from r->first on that are known to be used again at the time
 * r->to_ns, or r->first if there are none. */
uint64_t rollback_end(struct rollback *k, const struct feed_range *r);

#endif
