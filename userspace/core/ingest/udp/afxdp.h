/*
 * afxdp.h - UDP from the driver's rings (AF_XDP).
 */
#ifndef SLUICE_INGEST_UDP_AFXDP_H
#define SLUICE_INGEST_UDP_AFXDP_H

#include "ingest/core/core.h"
#include "ingest/udp/datagram.h"

struct afxdp;

struct rings {
    struct afxdp *at; /* the queues of this worker */
    uint32_t n;
    uint32_t turn[WORKER_CLASSES]; /* the queue whose turn it is */
    uint32_t oldest_turn;          /* the same for afxdp_oldest() */
    uint64_t tai_offset_ns;        /* CLOCK_TAI minus Unix time */
    bool no_small;                 /* the kernel has refused small frames */
    uint8_t *joined;               /* packets of several frames, until the end of the turn */
    uint32_t joined_bytes;
};

int afxdp_open(struct worker *w);
void afxdp_close(struct worker *w);
/* Must be called in each turn before datagrams are taken, if there are rings. */
void afxdp_turn_begin(struct worker *w);
/* Finds the oldest datagram of one receive queue. The queues take turns: a sender uses one. */
struct oldest afxdp_oldest(struct worker *w);
/* As afxdp_next(), for the datagram that afxdp_oldest() has found. Returns false if it was invalid,
 * and has been dropped. */
bool afxdp_next_oldest(struct worker *w, unsigned class, struct datagram *ret);
bool afxdp_next(struct worker *w, unsigned class, struct datagram *ret);
void afxdp_done(struct worker *w, unsigned class);
bool afxdp_waiting(const struct worker *w, unsigned class);
void afxdp_turn_end(struct worker *w);
/* Prepares a sleep. Returns when the first resting ring must be read again, or UINT64_MAX. */
uint64_t afxdp_arm(struct worker *w);
void afxdp_on_timer(struct worker *w, uint32_t queue);
void afxdp_on_poll(struct worker *w, uint32_t index, int res);
/* Counts the datagrams that the kernel has dropped since the last call. */
void afxdp_count_drops(struct worker *w);
/* The datagrams of a class that are in the rings. */
uint64_t afxdp_count_waiting(const struct worker *w, unsigned class);
/* How long the fullest ring lasts at its present rate, or METER_FOREVER. */
uint32_t afxdp_lasts_ms(const struct worker *w);
/* May the datagrams of a class stay in the rings for now? flood.h has the limits. */
bool afxdp_may_delay(const struct worker *w, unsigned class);
void afxdp_stop(struct worker *w);

#endif
