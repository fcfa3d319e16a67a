/*
 * arbiter.h - line arbitration: the first copy of a feed's datagram is served, and the others are
 * held until it is known whether that one is stored.
 *
 * Thread:  the worker's. w->arbiter is NULL on a node without feeds, and then only arbiter_open(),
 *          arbiter_close() and arbiter_hash() may be called.
 * Memory:  mapped in arbiter_open().
 */
#ifndef SLUICE_INGEST_FEED_ARBITER_H
#define SLUICE_INGEST_FEED_ARBITER_H

#include "ingest/core/core.h"
#include "ingest/feed/window.h"
#include "ingest/udp/datagram.h"

/* A datagram of a feed while it is served. */
struct feed_datagram {
    struct datagram datagram;
    struct key128 hash; /* of its bytes */
    uint32_t line;
    struct window_arrival arrival;
    bool is_held; /* it comes from arbiter_next_held(), and was counted when it arrived */
};

/* Also joins this worker's groups. Returns 0 or -ENOMEM. */
int arbiter_open(struct worker *w, char error[256]);
void arbiter_close(struct worker *w);

/* Ids are made of this hash, so it has to be the same in every release. */
struct key128 arbiter_hash(struct slice encoded);

/* Returns true if the datagram has to be served. Otherwise it was dropped or copied. */
bool arbiter_arrive(struct worker *w, const struct datagram *d, uint32_t line,
                    struct feed_datagram *ret);
/* Drops the held copies whose first one is stored. Returns true with one that has to be served.
 * Also checks the memberships when that is due. */
bool arbiter_next_held(struct worker *w, struct feed_datagram *ret);

/* One of these two follows when a datagram had to be served. The first says that it found no
 * block, so it will come again. The second says that `events` events from `first` on in the block
 * with this number are all of its events; 0 if some are not there. */
void arbiter_postpone(struct worker *w, const struct feed_datagram *f);
void arbiter_served(struct worker *w, const struct feed_datagram *f, uint32_t block, uint32_t first,
                    uint32_t events);
/* The cluster has decided about the block with this number. */
void arbiter_answered(struct worker *w, uint32_t block, const struct block *b);

bool arbiter_holds_copies(const struct worker *w);
/* When arbiter_next_held() has to be called again, or UINT64_MAX. */
uint64_t arbiter_deadline_ns(const struct worker *w);

#endif
