/*
 * pack_rig.h - a chain of records in memory, and packs of it. Any error ends the program.
 */
#ifndef SLUICE_TESTS_LIB_PACK_RIG_H
#define SLUICE_TESTS_LIB_PACK_RIG_H

#include "cluster/log/block.h"
#include "cluster/pack/pack_writer.h"

#define PACK_RIG_KEY ((const uint8_t *)"a test's hashkey")

/* Starts all zero. A segment ends after each LOG_SEAL. */
struct chain {
    struct pack_record *at; /* at[i] has the index i + 1 */
    size_t n, room;
    uint8_t digest[SHA256_BYTES];
    uint64_t term, time_ns; /* of the next record */
    uint64_t offset;        /* in the segment, after its header */
    struct block *block;    /* the open one */
    bool uses_stripes;      /* for chain_pack(), also in tiny segments */
};

void chain_fini(struct chain *c);
void chain_add(struct chain *c, uint32_t type, const void *payload, uint32_t bytes);
/* Adds an event to the open block, as a worker does. */
void chain_add_event(struct chain *c, const uint8_t *event, size_t bytes, uint64_t receive_ns);
/* Adds the open block as a record. */
void chain_flush(struct chain *c);

/* Gives the records first..last to w. A segment begins with the first one. */
void chain_write(const struct chain *c, uint64_t first, uint64_t last, struct pack_writer *w);
/* A whole pack of them, without sections. */
struct buffer chain_pack(const struct chain *c, uint64_t first, uint64_t last,
                         struct keyring *ring);

#endif
