/*
 * umem.h - chooses the size of a worker's rings, within the limits of the process.
 */
#ifndef SLUICE_INGEST_UDP_UMEM_H
#define SLUICE_INGEST_UDP_UMEM_H

#include "ingest/core/core.h"
#include "ingest/udp/umem_size.h"

/* ingest.xdp.ring, or as much as the memory allows; 0 if that is too little. `ret_limit` names what
 * has made it smaller. */
uint32_t umem_ring(const struct worker *w, bool small, const char **ret_limit);

#endif
