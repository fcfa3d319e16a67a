/*
 * reconcile_read.h - reads an orphan file for reconcile.c, and joins consecutive records into large
 * blocks, because each block costs a round trip to the leader.
 *
 * Thread: the node's. Memory: the orphan reader's. Errors: those of orphan_reader_next().
 */
#ifndef SLUICE_CLUSTER_RECONCILE_READ_H
#define SLUICE_CLUSTER_RECONCILE_READ_H

#include "cluster/failover/orphan.h"
#include "cluster/sieve.h"
#include "proto/node.pb.h"

/* The state for one file. The caller sets the first four members, and zeroes the rest. */
struct reconcile_reader {
    struct orphan_reader *file;
    const struct sieve *sieve; /* or NULL */
    const sluice_v1_ReconcileRequest *request;
    bool is_covered; /* another node has reconciled these records, so they are only counted */

    struct block_view pending; /* a record that is in no block yet, unless its header is NULL */
    struct sieve_mix mix;      /* of the block that is being filled */
    const void *reports;       /* of collectors; the caller takes them, and sets this to NULL */
    size_t reports_bytes;
    uint32_t met;     /* a bit for each of request->names whose records have all been read */
    uint64_t events;  /* read so far */
    uint64_t covered; /* of these, left out because of is_covered */
    uint64_t others;  /* settings and audit entries */

    struct sieve_names names;    /* that the types had in the lost history, at the last record */
    uint8_t number[SIEVE_TYPES]; /* that the pending record's types have now; 0: the same */
    const char *unnamed;         /* after -ENOMSG: the name that no type has now */
};

enum { RECONCILE_READ_MORE, RECONCILE_READ_FULL, RECONCILE_READ_END };

/* Appends the next records to b, which is not sealed. Returns one of the values above, or a
 * negative errno. It returns RECONCILE_READ_MORE after a turn's share, and at reports. Events get
 * the number that their type's name has now, and -ENOMSG means that it has none. */
int reconcile_read(struct reconcile_reader *r, struct block *b);

/* Returns the bit that stands for this file in `covered`, or 0 if the request does not name it. */
uint32_t reconcile_name_bit(const sluice_v1_ReconcileRequest *request, const char *name);

#endif
