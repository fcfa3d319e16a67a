/*
 * datagram.h - a datagram before it is served: the policy, and every drop.
 */
#ifndef SLUICE_INGEST_UDP_DATAGRAM_H
#define SLUICE_INGEST_UDP_DATAGRAM_H

#include <netinet/in.h>

#include "bpf/packet.h"
#include "bpf/policy.h"
#include "ingest/stages/event.h"
#include "telemetry/ledger.h"

struct worker;

/* A datagram between its arrival and a block. */
struct datagram {
    struct slice bytes;
    const struct sockaddr_in6 *peer; /* from a socket: the sender ... */
    const struct in6_addr *local;    /* ... and the address that it was sent to */
    const struct packet *packet;     /* from a ring: its headers */
    uint64_t arrival_ns;             /* Unix time at which the kernel or the XDP program saw it */
    uint32_t socket, ifindex;
};

/* The oldest waiting datagram of the sockets, or of the rings: it is the first one of its class. */
struct oldest {
    uint64_t arrival_ns; /* UINT64_MAX: there is none */
    unsigned class;
};

/* The policies' rules for one source. */
struct source_verdict {
    struct in6_addr ip;
    uint8_t rule[POLICY_N]; /* enum source_rule */
};

static inline const struct in6_addr *datagram_sender(const struct datagram *d)
{
    return d->packet ? (const void *)&d->packet->source : &d->peer->sin6_addr;
}

void datagram_count(struct worker *w, enum datagram_drop reason, uint32_t n);
void datagram_discard(struct worker *w, enum datagram_drop reason, const struct datagram *d);
/* Applies the policies to a datagram that the program in the driver has not decided about. Returns
 * its class, or false if it was dropped. */
bool datagram_judge(struct worker *w, struct datagram *d, const struct source_verdict *source,
                    unsigned *ret_class);
void datagram_source(const struct worker *w, const struct in6_addr *ip, struct source_verdict *ret);

#endif
