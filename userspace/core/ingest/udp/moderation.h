/*
 * moderation.h - decides when a busy queue of datagrams may rest, and for how long.
 *
 * Waking a worker costs more than handling a datagram. So after the worker has emptied a busy ring
 * or socket, that queue rests: its datagrams do not wake the worker. The worker reads the queue
 * again when the rest is over, or when anything else wakes it. afxdp.c and socket.c carry that out.
 * This file reads no clock and makes no system call. docs/design/ingest.md has the invariants.
 *
 * Thread:  the worker's.
 * Limits:  ingest.udp.moderation_us.
 */
#ifndef SLUICE_INGEST_UDP_MODERATION_H
#define SLUICE_INGEST_UDP_MODERATION_H

#include <stdint.h>

#include "base/clock.h"

/* How long no queue rests after a request for a receipt. A request in a datagram cannot wake the
 * worker from a resting queue, so it is remembered much longer than one on a connection. */
#define MODERATION_AFTER_REQUEST_NS          (100 * NS_PER_MS)
#define MODERATION_AFTER_DATAGRAM_REQUEST_NS (60 * NS_PER_S)

struct policy;

/* The state that all queues of a worker share. Times are monotonic. */
struct moderation {
    uint64_t rest_ns_max;
    uint64_t suspended_until_ns;
    uint64_t active_until_ns; /* a queue has rested shortly before this time */
    uint64_t rests;
};

/* The recent rate of one queue. */
struct queue_pace {
    uint64_t window_began_ns;
    uint32_t taken; /* in this window */
    bool is_busy;   /* in the previous window */
};

/* Must be called at the start, and whenever the policy changes. */
void moderation_configure(struct moderation *m, uint32_t moderation_us, const struct policy *p);
/* Lets no rest begin before that time. */
void moderation_suspend(struct moderation *m, uint64_t until_ns);
/* Counts what a turn has taken from a queue. */
void moderation_count(struct queue_pace *q, uint32_t taken, uint64_t now_ns);
/* Could this queue rest, if it is large enough? */
bool moderation_allows(const struct moderation *m, const struct queue_pace *q, uint64_t now_ns);
/* Returns the longest rest of a queue that holds `capacity` datagrams, or 0 if it never rests. */
uint64_t moderation_rest_ns(const struct moderation *m, uint64_t capacity);
/* Begins the rest of a queue that this turn has read. Returns its end, or 0 if there is none. */
uint64_t moderation_begin_rest(struct moderation *m, const struct queue_pace *q, uint64_t capacity,
                               uint64_t now_ns);
/* Returns the distance between blocks for which nobody waits, or 0 while no queue is moderated. */
uint64_t moderation_blocks_apart_ns(const struct moderation *m, uint64_t now_ns);

#endif
