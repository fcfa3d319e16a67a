/*
 * limits.h - the state of the policy's rates: for types (shared with the program in the driver),
 * and for sources (for datagrams that the program has not decided about).
 *
 * Sources are kept in a table of fixed size, four to a set; a new one takes the place of the one
 * that has been quiet for longest. Workers write it without locks. If two meet at one entry, a
 * datagram more or less may pass, but never for a wrong source.
 *
 * Thread:  any number.
 * Memory:  mapped in limits_open(): 16 bytes a source.
 * Limits:  ingest.sources_max.
 */
#ifndef SLUICE_INGEST_STAGES_LIMITS_H
#define SLUICE_INGEST_STAGES_LIMITS_H

#include <netinet/in.h>
#include <stddef.h>
#include <stdint.h>

#include "bpf/policy.h"

struct limits {
    struct policy_cells *cells;
    bool cells_mapped; /* ours to unmap */
    struct source_entry *source;
    size_t sources;
    uint64_t seed;
};

/* cells: the program's, or NULL for own ones. sources: a power of two, at least 4. Returns 0 or
 * -ENOMEM. */
int limits_open(struct limits *l, struct policy_cells *cells, size_t sources);
void limits_close(struct limits *l);

/* May the source send one more? kind distinguishes its buckets. */
bool limits_take(struct limits *l, const struct in6_addr *ip, enum bucket_kind kind,
                 uint64_t now_ns, uint64_t interval_ns, uint64_t burst_ns);

/* These two apply a type's rate to a request as a whole. It is taken if the rate has room for one
 * event. Each of its events is then charged, also beyond the burst, and the rate takes nothing
 * more until that is made up for. So the average holds, whatever the size of the requests. */
bool limits_type_has_room(const struct policy_type *t, struct policy_cell *cell, uint64_t now_ns);
void limits_type_charge(const struct policy_type *t, struct policy_cell *cell, uint64_t now_ns);

#endif
