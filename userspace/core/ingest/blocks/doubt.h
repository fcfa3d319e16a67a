/*
 * doubt.h - receipts that wait until events are compared with the first of their id.
 */
#ifndef SLUICE_INGEST_BLOCKS_DOUBT_H
#define SLUICE_INGEST_BLOCKS_DOUBT_H

#include "ingest/core/core.h"
#include "net/frame.h"

struct doubt;

/* The receipts and comparisons of one worker. */
struct doubts {
    struct doubt *first, *last; /* receipts, in the order of their requests */
    uint32_t asked;             /* comparisons that the comparer still has */
    uint8_t *ring;              /* bytes in use between head and tail */
    size_t bytes;
    uint64_t head, tail;
    uint32_t in_flight[LEDGER_TYPES];
    bool on; /* conflicts in the current block are doubted */
};

int doubt_open(struct worker *w, char error[256]);
void doubt_close(struct worker *w);
/* To be called for each block that comes back, before its requests are answered. */
void doubt_begin(struct worker *w, const struct block *b);
/* Handles the block's events without a request. */
void doubt_lone(struct worker *w, const struct block *b);
/* Takes a receipt that is complete, with its exceptions. Returns true if it is sent later, from
 * here. */
bool doubt_takes(struct worker *w, const struct block *b, uint16_t request, struct receipt *receipt,
                 struct receipt_exception *exception);
void doubt_turn(struct worker *w);
/* Would a turn have work here? */
bool doubt_due(const struct worker *w);
static inline bool doubt_is_empty(const struct worker *w)
{
    return w->doubts->asked == 0 && w->doubts->first == NULL;
}

#endif
