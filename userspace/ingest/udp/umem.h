/*
 * umem.h - the size of a queue's rings, and of the memory for their frames (UMEM).
 */
#ifndef SLUICE_INGEST_UDP_UMEM_H
#define SLUICE_INGEST_UDP_UMEM_H

#include "ingest/core/core.h"
#include "ingest/xdp/card.h"

#define UMEM_RING_MIN 64u

struct umem_shape {
    uint32_t descriptors; /* of each ring */
    uint32_t frames;
    uint32_t stride;                /* from one frame to the next */
    uint32_t chunk_bytes, headroom; /* as the kernel is told */
    bool small;                     /* a long packet takes several frames */
    size_t bytes;
};

/* For ingest.xdp.ring = ring. `small`: the kernel is not known to refuse small frames. */
struct umem_shape umem_shape(const struct card_plan *plan, uint32_t ring, bool small);

/* ingest.xdp.ring, or as much as the memory allows; 0 if that is too little. `ret_limit` names what
 * has made it smaller. */
uint32_t umem_ring(const struct worker *w, bool small, const char **ret_limit);

#endif
