/*
 * tree_private.h - what tree.c, which builds the tree, shares with tree_read.c, which reads it.
 */
#ifndef SLUICE_STORE_PROOF_TREE_PRIVATE_H
#define SLUICE_STORE_PROOF_TREE_PRIVATE_H

#include "store/proof/tiles.h"
#include "store/proof/tree.h"

#define TREE_NO_TILE UINT64_MAX

/* The bottom of a tile. Leaves in front of the tree's base are not set. */
struct leaves {
    struct merkle_hash hash[TILE_LEAVES];
    uint64_t place[TILE_LEAVES]; /* tree_place() */
};

static inline uint64_t tree_place(const struct ingestion_id *at)
{
    return at->index << 16 | at->slot;
}

struct tree_state {
    struct tiles tiles;
    struct frontier now;
    struct leaves open; /* of tile tiles.end */
    uint64_t history;   /* of the log */
};

struct tree {
    struct tree_config config;
    struct record_source log;
    struct job job;
    _Atomic uint64_t generation; /* grows before a row is dropped */
    _Atomic uint64_t damaged;    /* the first tile that has to be made again, or TREE_NO_TILE */

    /* The job's own. */
    struct tree_state own;
    struct consumer consumer;
    bool is_whole; /* own.now ends with a record */
    uint64_t looked_for,
        based_on; /* beginnings of the log: its frontier was asked for, and found */

    /* With lock. */
    pthread_mutex_t lock;
    struct tree_state shown; /* now.first 0: nothing */
};

static inline bool tree_find_beginning(const struct tree *t, uint64_t first, struct frontier *ret)
{
    return t->config.beginning != NULL && t->config.beginning(t->config.arg, ret) &&
           ret->index + 1 == first;
}

/* The frontier in front of a tile, from the files alone. It sets only the size and the hashes. */
int tree_read_frontier(struct tree *t, uint64_t tile, struct frontier *ret);

#endif
