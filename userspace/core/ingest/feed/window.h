/*
 * window.h - the latest datagrams of one feed, by the hash of their bytes: which lines have
 * delivered each one, and whether its events are stored.
 *
 * The window knows nothing of producers and sequence numbers. They are part of the bytes, so a
 * number that is used again for other events is another datagram, and no number or name can make
 * the window grow. A datagram that it has forgotten is new again, which is always safe.
 *
 * Thread:  all workers at once, without a lock.
 * Memory:  mapped in window_init(): 16 bytes for each datagram.
 */
#ifndef SLUICE_INGEST_FEED_WINDOW_H
#define SLUICE_INGEST_FEED_WINDOW_H

#include <stdint.h>

#include "base/hash.h"

#define WINDOW_LINES_MAX 4u

enum window_state {
    WINDOW_OPEN,    /* not all of its events are known to be stored, and no worker is at it */
    WINDOW_PENDING, /* a worker has claimed it, and its block is not answered yet */
    WINDOW_STORED,
};

struct window_entry;

struct window {
    struct window_entry *entry;
    uint32_t entries; /* a power of two */
    uint32_t lines;   /* a bit for each line of the feed */
    uint64_t wait_ns; /* a line has missed a datagram that it has not delivered after that time */
};

/* Refers to a datagram, for as long as the window has it. */
struct window_ref {
    struct window_entry *entry;
    uint64_t tag;
};

struct window_arrival {
    struct window_ref ref;
    enum window_state state; /* before this arrival. WINDOW_OPEN: the caller has claimed it */
    bool is_first;           /* no line has delivered it before */
    bool is_repeat;          /* this line has */
    uint64_t lag_ns;         /* since the first copy */
    uint32_t missed;         /* lines that have turned out to have missed a datagram */
};

/* Returns 0 or -ENOMEM. */
int window_init(struct window *w, uint32_t entries, uint32_t lines, uint64_t wait_ns);
void window_fini(struct window *w);

/* Notes that a line, counted from 0, has delivered a datagram. */
void window_arrive(struct window *w, struct key128 hash, uint32_t line, uint64_t now_ns,
                   struct window_arrival *ret);
/* Takes back the arrival on a line, but not a claim. */
void window_withdraw(struct window_ref r, uint32_t line);
/* Returns the state of a datagram, and claims it if that is WINDOW_OPEN. */
enum window_state window_claim(struct window_ref r);
/* Ends a claim. */
void window_settle(struct window_ref r, bool is_stored);
/* Adds, for each line, the datagrams that it has missed by now and that were not reported yet. */
void window_count_missed(struct window *w, uint64_t now_ns, uint64_t missed[WINDOW_LINES_MAX]);

#endif
