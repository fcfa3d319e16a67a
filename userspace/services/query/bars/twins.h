/*
 * twins.h - compares the trades of rivals and neighbours (feeds.h). Two trades that are provably
 * one are twins. The others are in no doubt if their feeds follow one another, and neither has an
 * echo of the other: a trade that differs only in its time (docs/design/bars.md#second-copies).
 *
 * What it finds for a symbol does not depend on the other symbols.
 *
 * Thread:  that of the query.
 * Memory:  144 bytes for each trade of the last FEEDS_NEAR_NS, of at most QUERY_GROUPS_MAX; up to
 *          4.5 KiB for each symbol, and 300 bytes for each feed; 512 KiB.
 * Errors:  those of the listener; -E2BIG: a second has more trades; -ENOMEM.
 */
#ifndef SLUICE_STORE_BARS_TWINS_H
#define SLUICE_STORE_BARS_TWINS_H

#include "query/bars/feeds.h"

/* A trade as one feed has reported it. */
struct report {
    uint64_t ns, index;
    uint32_t slot, feed;
};

struct sale {
    __int128 price;
    unsigned __int128 size; /* of 10^-18 */
    struct report report;
    struct report standing; /* for the listener: the one that counts, of it and its twins so far */
    uint64_t id;            /* a hash of its symbol and trade id; 0: it has no trade id */
    uint32_t venue, currency, rule;
    bool is_void; /* it is cancelled, and has no price or size */
    /* For twins.c: */
    uint64_t previous; /* the number of the sale before it in its bucket, plus 1 */
    uint64_t twins;    /* a bit for each rival of its feed that has had a twin */
};

/* Each function returns 0 or an error. */
struct twins_listener {
    int (*on_twin)(void *arg, struct sale *first, const struct sale *later);
    /* One trade might count twice. The reports have at least their time and their feed. */
    int (*on_doubt)(void *arg, struct report first, struct report later);
    void *arg;
};

struct twins;

/* After feeds_contest(). Returns NULL without memory. */
struct twins *twins_open(const struct feeds *f, struct twins_listener to);
void twins_close(struct twins *t); /* safe on NULL */

/* Takes the next trade in the order of time. */
int twins_take(struct twins *t, struct sale *s);
/* Judges the trades that still wait for a twin. */
int twins_end(struct twins *t);

#endif
