/*
 * twins.h - compares the trades of rivals and neighbours (feeds.h). Two trades that are provably
 * one are twins. The others are in no doubt if their feeds follow one another or number their
 * trades alike, and neither has an echo of the other: a trade that differs only in its time
 * (docs/design/bars.md#second-copies).
 *
 * What it finds for a symbol does not depend on the other symbols.
 *
 * Thread:  that of the query.
 * Memory:  144 bytes for each trade of the last FEEDS_NEAR_NS, of at most QUERY_GROUPS_MAX; 40 for
 *          each kept id; 300 for each feed; 4.5 MiB.
 * Errors:  those of the listener; -E2BIG: a second has more trades; -ENOMEM.
 */
#ifndef SLUICE_STORE_BARS_TWINS_H
#define SLUICE_STORE_BARS_TWINS_H

#include "query/bars/feeds.h"

#define TWINS_IDS_MAX (1u << 20) /* that are kept at once */

/* Times; to_ns is not included. */
struct times {
    uint64_t from_ns, to_ns;
};

static inline bool times_have(struct times t, uint64_t ns)
{
    return ns >= t.from_ns && ns < t.to_ns;
}

/* Do they have the whole day of UTC around this moment? */
static inline bool times_have_day(struct times t, uint64_t ns)
{
    ns -= ns % FEEDS_DAY_NS;
    return times_have(t, ns) && (t.to_ns - ns >= FEEDS_DAY_NS || t.to_ns == UINT64_MAX);
}

static inline struct times times_widened(struct times t, uint64_t by_ns)
{
    return (struct times){ t.from_ns - MIN(t.from_ns, by_ns),
                           t.to_ns + MIN(UINT64_MAX - t.to_ns, by_ns) };
}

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
    uint64_t number;        /* its trade id plus 1, if that has only digits; or 0 */
    uint32_t symbol, venue, currency, rule;
    bool is_void; /* it is cancelled, and has no price or size */
    /* For twins.c: */
    uint64_t previous; /* the number of the sale before it in its bucket, plus 1 */
    uint64_t twins;    /* a bit for each rival of its feed that has had a twin */
};

/* Each function returns 0 or an error. */
struct twins_listener {
    int (*on_twin)(void *arg, struct sale *first, const struct sale *later);
    /* One trade might count twice. The reports have at least their time and their feed. */
    int (*on_doubt)(void *arg, struct report one, struct report other);
    void *arg;
    struct times judged; /* elsewhere a trade may only seem to have no twin, and raises no doubt */
    struct times asked;  /* if one doubt stands for several, it has a trade here if any has */
};

struct twins;

/* After feeds_contest(). Returns NULL without memory. */
struct twins *twins_open(struct feeds *f, struct twins_listener to);
void twins_close(struct twins *t); /* safe on NULL */

/* Takes the next trade of a rival in the order of time, and sets feed.has_lone_id. */
int twins_take(struct twins *t, struct sale *s);
/* Judges the trades that still wait for a twin. */
int twins_end(struct twins *t);

/* The search for echoes follows. It keeps the ids of some trades, in the order of time, and looks
 * each trade of their neighbours up among them. It may do that in several rounds. */

/* -ENOSPC: the round is full, and the next one has to begin with this trade. */
int twins_keep_id(struct twins *t, const struct sale *s);
/* The times of the kept trades; empty if there are none. */
struct times twins_kept(const struct twins *t);
/* A quick test. False: twins_look_up() finds nothing for a sale with this id and time. */
bool twins_may_have_kept(const struct twins *t, uint64_t id, uint64_t ns);
int twins_look_up(struct twins *t, const struct sale *s);
void twins_end_round(struct twins *t);
/* Reports the echoes that need the evidence of all rounds. */
int twins_end_search(struct twins *t);

#endif
