/*
 * fill.h - adds requests to a block, and hands it to the cluster: the same for late blocks (late.c)
 * and all others (blocks.c).
 *
 * Thread:  the worker's.
 */
#ifndef SLUICE_INGEST_BLOCKS_FILL_H
#define SLUICE_INGEST_BLOCKS_FILL_H

#include "ingest/core/core.h"

#define ASSIGNED_ID_ROOM   18u /* tag, length, id */
#define BLOCK_PADDING_ROOM 32u

enum admit { ADMIT_OK, ADMIT_WAIT /* no free block */, ADMIT_TOO_LARGE };

/* The contents of a block. */
struct fill {
    uint32_t events, bytes, requests, exceptions;
};

static inline struct fill fill_of(const struct block *b)
{
    struct fill f = { b->events, b->bytes, b->requests, b->exceptions };

    if (b->ranges > 0)
        f.bytes += b->ranges < BLOCK_RANGES_MAX ? b->ranges * (uint32_t)sizeof b->range[0]
                                                : BLOCK_PAYLOAD_MAX;
    return f;
}

/* For a block without events. */
static inline struct fill fill_none(void)
{
    return (struct fill){ .bytes = sizeof(struct block_header) };
}

/* Is there also room for a request of n events of event_bytes bytes? */
static inline bool fill_fits(const struct worker *w, struct fill f, uint32_t n,
                             uint32_t event_bytes, bool answered)
{
    uint64_t payload = (uint64_t)f.bytes + event_bytes + (uint64_t)n * ASSIGNED_ID_ROOM +
                       (uint64_t)(f.events + n) * sizeof(struct block_desc) + BLOCK_PADDING_ROOM;

    if (payload > w->block_bytes_max || f.events + n > BLOCK_EVENTS_MAX)
        return false;
    if (!answered)
        return true;
    /* Each event may still become an exception, here or in the cluster. */
    return f.requests < BLOCK_REQUESTS_MAX && f.exceptions + f.events + n < BLOCK_EXCEPTIONS_MAX;
}

/* Adds a request without events. Returns its number in b. */
uint16_t fill_request(struct worker *w, struct block *b, const struct block_request *request);

/* Seals b with all its events. */
void fill_seal(const struct worker *w, struct block *b);
/* Seals b, and refuses it as a cluster without a leader would. */
void fill_refuse(const struct worker *w, struct block *b);
/* Seals b, and gives it to the cluster. */
void fill_submit(struct worker *w, struct block *b);

#endif
