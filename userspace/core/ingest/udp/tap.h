/*
 * tap.h - samples of the datagrams that a worker drops, while a tap is open.
 */
#ifndef SLUICE_INGEST_UDP_TAP_H
#define SLUICE_INGEST_UDP_TAP_H

#include <stdatomic.h>

#include "ingest/udp/datagram.h"
#include "ingest/xdp/prefilter.h"

#define TAP_SAMPLES 64u

/* A ring of one writer and one reader. */
struct tap {
    _Atomic uint32_t mask; /* by enum datagram_drop */
    __u64 tat_ns;
    _Atomic uint32_t head, tail;
    struct drop_sample sample[TAP_SAMPLES];
};

void tap_sample(struct worker *w, enum datagram_drop reason, const struct datagram *d);

#endif
