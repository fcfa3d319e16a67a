/*
 * reconcile_read.h - reads an orphan file for reconcile.c, and joins consecutive records into large
 * blocks, because each block costs a round trip to the leader.
 *
 * A file that changes schemas is read twice, first only for those changes, because a schema also
 * applies to the events before it.
 *
 * Thread: the node's. Memory: two orphan readers, and the file's schemas. Errors: those of
 * orphan_reader_next().
 */
#ifndef SLUICE_CLUSTER_RECONCILE_READ_H
#define SLUICE_CLUSTER_RECONCILE_READ_H

#include "cluster/failover/orphan.h"
#include "cluster/sieve.h"
#include "proto/node.pb.h"

/* The state for one file. The caller sets the first three members, and zeroes the rest. */
struct reconcile_reader {
    const struct sieve *sieve; /* or NULL */
    const sluice_v1_ReconcileRequest *request;
    bool is_covered; /* another node has reconciled these records, so they are only counted */

    struct orphan_reader *file;  /* NULL: it is not open */
    struct orphan_reader *ahead; /* looks for the schemas; NULL: they are all known */
    struct block_view pending;   /* a record that is in no block yet, unless its header is NULL */
    struct sieve_mix mix;        /* of the block that is being filled */
    const void *reports;         /* of collectors; the caller takes them, and sets this to NULL */
    size_t reports_bytes;
    uint32_t met;     /* a bit for each of request->names whose records have all been read */
    uint64_t events;  /* read so far */
    uint64_t covered; /* of these, left out because of is_covered */
    uint64_t others;  /* settings, schemas and audit entries */

    struct sieve_names names; /* that the types had in the lost history, at the last record */
    struct sieve_schemas schemas;
    uint8_t type[BLOCK_EVENTS_MAX]; /* that each event of the pending record is to have */
    char why[SIEVE_WHY_BYTES];      /* after -ENOMSG, from sieve.choose_type() */
};

/* Opens a file of the data directory. Returns 0 or a negative errno. */
int reconcile_read_open(struct reconcile_reader *r, const char *dir, const struct orphan_file *f);
/* Keeps the counts. It accepts a reader that is half open, or closed. */
void reconcile_read_close(struct reconcile_reader *r);

enum { RECONCILE_READ_MORE, RECONCILE_READ_FULL, RECONCILE_READ_END };

/* Appends the next records to b, which is not sealed. Returns one of the values above, or a
 * negative errno. It returns RECONCILE_READ_MORE after a turn's share, and at reports. Events get
 * the type that the sieve chooses, and -ENOMSG means that it has refused one. */
int reconcile_read(struct reconcile_reader *r, struct block *b);

/* Returns the bit that stands for this file in `covered`, or 0 if the request does not name it. */
uint32_t reconcile_name_bit(const sluice_v1_ReconcileRequest *request, const char *name);

#endif
