/*
 * late.h - puts requests with late events into blocks of their own.
 */
#ifndef SLUICE_INGEST_BLOCKS_LATE_H
#define SLUICE_INGEST_BLOCKS_LATE_H

#include "ingest/blocks/fill.h"
#include "ingest/core/core.h"

/* The numbered batches of a late block. If one of its events is refused, the log gets none of its
 * ranges, and the other batches are reported one by one. */
struct late_batches {
    uint32_t n;
    struct late_batch {
        uint64_t number, earliest_ns, latest_ns;
        uint32_t range, first, end; /* its events are among those from `first` up to `end` */
    } at[BLOCK_REQUESTS_MAX];
};

struct late {
    struct late_batches batches[LATE_BLOCKS]; /* as block[] */
    struct block *block[LATE_BLOCKS], *free[LATE_BLOCKS];
    uint32_t ready /* block_init()ed */, free_n;
    struct block *open; /* NULL: none has been needed since the last one was closed */
    /* Plain datagrams that found no room in this turn, for the queue. NULL: there were none yet. */
    struct block *overflow;
    struct block *taker; /* that events were last moved to */
    /* Full blocks, oldest first. The first one may be with the cluster. */
    struct late_closed {
        struct block *block;
        uint64_t after; /* handed over when so many other blocks are answered */
    } closed[LATE_BLOCKS];
    uint32_t closed_n;
    bool sent, answered; /* about the first one */
    uint64_t sent_ns;    /* when the last one was handed over; 0: none was */
};

static inline struct late_batches *late_batches_of(struct late *l, const struct block *b)
{
    uint32_t i = 0;

    while (i + 1 < LATE_BLOCKS && l->block[i] != b)
        i++;
    assert(l->block[i] == b);
    return &l->batches[i];
}

int late_open(struct worker *w, char error[256]);
void late_close(struct worker *w);
/* Makes room for a request. */
enum admit late_admit(struct worker *w, uint32_t n, uint32_t event_bytes);
bool late_ready(const struct worker *w); /* for connections that wait for room */
/* Move the last request of the open block, or the late ones of its events from `first` on. */
void late_take_request(struct worker *w);
void late_take_events(struct worker *w, uint32_t first);
/* Moves all those events towards the datagram queue, late or not. Without memory, they stay. */
void late_queue_events(struct worker *w, uint32_t first);
/* handed: how many other blocks were handed over so far; answered: how many of these are
 * answered. */
void late_turn_end(struct worker *w, uint64_t handed, uint64_t answered);
void late_answered(struct worker *w); /* the block that was with the cluster is back */
/* Answers the block. Returns the number of blocks. */
uint32_t late_collect(struct worker *w);
static inline bool late_due(const struct worker *w) { return w->late->answered; }
bool late_is_empty(const struct worker *w);
/* Were there late events within the last minute? */
bool late_is_recent(const struct worker *w);
/* Adds the events in late blocks to the counts, by type. */
void late_count(const struct worker *w, uint64_t in_flight[LEDGER_TYPES]);

#endif
