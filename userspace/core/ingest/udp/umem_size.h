/*
 * umem_size.h - the size of a queue's rings, and of the memory for their frames (UMEM). The workers
 * and the node's memory plan both use these functions, so they agree.
 */
#ifndef SLUICE_INGEST_UDP_UMEM_SIZE_H
#define SLUICE_INGEST_UDP_UMEM_SIZE_H

#include "bpf/shared.h"
#include "ingest/xdp/card.h"

#define UMEM_RING_MIN 64u
/* A lack of memory shrinks no ring below this: even a socket with Linux's default buffer would hold
 * a longer burst. */
#define UMEM_RING_USEFUL 256u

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

/* The interfaces that get rings. */
struct umem_cards {
    uint32_t n;
    struct umem_card {
        struct card_plan plan;
        uint32_t queues;
    } at[XDP_INTERFACES_MAX];
};

struct umem_total {
    uint64_t locked_bytes; /* the frames */
    uint64_t bytes;        /* with the rings, and the kernel's records */
};

/* Returns the memory of all queues. A ring of 0 takes none. */
struct umem_total umem_total(const struct umem_cards *cards, uint32_t ring, bool small);

/* Returns the next value of ingest.xdp.ring to try when memory is short. */
uint32_t umem_smaller(uint32_t ring);

/* Returns `ring`, or as much as a node with `memory_bytes` can afford; 0 if that is too little.
 * Sets `ret_limit` to the reason only if the result is smaller. */
uint32_t umem_fit(const struct umem_cards *cards, uint32_t ring, bool small, uint64_t memory_bytes,
                  const char **ret_limit);

#endif
