/*
 * region_receipts.h - receipts that wait until both regions have their events.
 */
#ifndef SLUICE_INGEST_BLOCKS_REGION_RECEIPTS_H
#define SLUICE_INGEST_BLOCKS_REGION_RECEIPTS_H

#include "ingest/blocks/receipt.h"

#define HOLD_BYTES_MIN (1u << 20)

/* Receipts that wait for the other region: a ring of bytes, from head to tail. */
struct hold {
    uint8_t *ring;
    size_t bytes;
    uint64_t head, tail;
    uint32_t defaults;                  /* receipts in it that have the default durability */
    uint8_t scratch[RECEIPT_BYTES_MAX]; /* for the receipt that is being encoded */
    uint64_t drain_ns; /* receipts may wait until then when the worker has to end; 0: it has not */
};

/* Returns the enum Durability that a receipt for one type waits for, if its sender has asked for
 * `asked`. 0 is the default of two regions: REGION, or DEGRADED from hold_degrades_ns() on. */
uint32_t hold_durability(const struct cluster_common *c, const struct settings *s, unsigned type,
                         uint32_t asked);
/* The time from which receipts of the default durability do not wait, or UINT64_MAX. Any thread may
 * call these two functions. */
uint64_t hold_degrades_ns(const struct cluster_common *c, const struct settings *s);

int hold_open(struct worker *w, char error[256]);
void hold_close(struct worker *w);
/* Takes a receipt whose events are decided, in that epoch. Sends it at once, or when both regions
 * have the events. */
void hold_deliver(struct worker *w, const struct block_request *q, uint64_t epoch,
                  struct receipt *receipt);
/* Sends the receipts that need not wait any more. */
void hold_turn(struct worker *w);
/* Is there such a receipt? */
bool hold_due(const struct worker *w);
/* The time when the oldest is late, or UINT64_MAX. */
uint64_t hold_deadline_ns(const struct worker *w);
static inline bool hold_is_empty(const struct worker *w) { return w->hold->head == w->hold->tail; }

#endif
