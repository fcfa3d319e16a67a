/*
 * sieve.h - before failover/reconcile.c offers a block with trades, the app finds those that the
 * log has under other ids. It also knows the names and schemas of the users' types.
 */
#ifndef SLUICE_CLUSTER_SIEVE_H
#define SLUICE_CLUSTER_SIEVE_H

#include "cluster/log/block.h"
#include "proto/entry.pb.h"

struct cluster;
struct schema;

/* The state for one set-aside file. The cluster sets `first` and `last`, and zeroes the rest. */
struct sifting {
    uint64_t first;  /* the index at which the file was cut from the log */
    uint64_t last;   /* the last entry of the log that has events of the file so far */
    void *taken;     /* the sieve's tree for tsearch(); the cluster frees it and its keys */
    bool has_begun;  /* the sieve has seen a block of this file */
    bool has_failed; /* a search has failed, so all further trades stay in the file */
};

/* Which sources of a block have trades with row numbers, and which have trades with long ids. Two
 * records are not joined if a bit would be in both sets: the count of alike trades (T6) assumes
 * that the earlier record is stored when the later one is sifted. */
struct sieve_mix {
    uint64_t rows, longs;
};

/* The names of the users' types, by their number less SIEVE_TYPE_MIN. They may be empty. */
#define SIEVE_TYPE_MIN 64u
#define SIEVE_TYPES    64u
struct sieve_names {
    char of[SIEVE_TYPES][32];
};

/* Follows a change of the settings, if it is one of type.NAME. */
void sieve_names_follow(struct sieve_names *n, const sluice_v1_Setting *change);

/* The last schemas that a lost history has set, by their type less SIEVE_TYPE_MIN; or NULL. The
 * cluster frees them. */
struct sieve_schemas {
    struct schema *of[SIEVE_TYPES];
};

/* An event of the users' types, with what its lost history knew about the type. */
struct sieve_event {
    const uint8_t *data;
    uint32_t bytes;
    unsigned type;
    const char *name;            /* "": it is not known */
    const struct schema *schema; /* NULL: that history has set none */
    const char *divert;          /* of the ReconcileRequest */
};

#define SIEVE_WHY_BYTES 480u

struct sieve {
    /* Gives VERDICT_DUPLICATE to the block's trades that the log has under other ids, and
     * VERDICT_CONFLICT to those that must stay in the file. If it has searched, it sets the block's
     * fence (net/trades/trade_lease.h), and the next block comes only after this one is answered.
     * It runs on a thread of its own, and may wait. */
    void (*sift)(struct sieve *s, struct sifting *file, struct block *b);
    /* Adds a record's trades to the mix. It runs on the cluster thread, and may be NULL. */
    void (*mix)(struct sieve_mix *mix, const struct block_view *record);
    /* These three run on the cluster thread, and may all be NULL. The first fills in the names that
     * it knows to have been given before an index. */
    void (*names_before)(void *arg, uint64_t index, struct sieve_names *ret);
    /* Takes the definition of a SCHEMA_SET. Returns 0 or -ENOMEM. */
    int (*follow_schema)(struct sieve_schemas *lost, const char *json);
    /* Returns the number of the type that the event is to have now. Or it returns 0, and ret_why
     * ends the sentence "node 1 has ...". */
    unsigned (*choose_type)(void *arg, const struct sieve_event *event,
                            char ret_why[SIEVE_WHY_BYTES]);
    void *arg;
};

/* Borrows the sieve until cluster_halt(). A node that has leases reconciles only with one. */
void cluster_set_sieve(struct cluster *c, struct sieve *s);

#endif
