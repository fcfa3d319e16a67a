/*
 * node_rig.h - one node without a thread, on a disk in memory, in the test's time: alone, or as one
 * of three. The rig keeps its messages, and the test chooses the events that its application takes
 * for duplicates.
 */
#ifndef SLUICE_TESTS_NODE_RIG_H
#define SLUICE_TESTS_NODE_RIG_H

#include "base/clock.h"
#include "cluster/failover/failover.h"
#include "cluster/node/node.h"
#include "cluster/repair/repair.h"
#include "cluster/wire/peer_forward.h"
#include "tests/lib/test_disk.h"

#define SELF   1
#define OTHER  2
#define THIRD  3
#define BLOCKS 16
#define POSTS  64u
#define EVENTS 12u

struct sent {
    uint16_t to;
    enum peer_type type;
    size_t bytes;
    uint64_t body[256];
};

struct node_rig {
    struct cluster *c;
    struct disk *disk;
    struct cluster_link link;
    struct block *block[BLOCKS], *foreign;
    struct cluster_bootstrap bootstrap;
    char dir[64];
    uint64_t now_ns;
    struct sent sent[POSTS];
    unsigned posts;
    int post_error, send_error;
    unsigned votes;        /* votes that it has given, also before an election */
    uint16_t told_to_lead; /* the last node that it has told */
    uint32_t duplicates;   /* this many of a block's first events are taken for duplicates ... */
    uint32_t conflicts;    /* ... and of those behind them for conflicts */
    int ready;
    unsigned election_ms; /* until it campaigns; 0: a minute, so not by chance */
    unsigned admitted, withdrawn;
    uint64_t withdrawn_index; /* the last one's */
    uint64_t cut_from;        /* the last values that the app got */
    unsigned applied_ours;
    /* The app takes each block as if it looked its events up, and gives back the one that the test
     * names. */
    bool looks_up;
    struct block *taken[CLUSTER_LOOKUPS_MAX], *looked_up;
    unsigned taken_n;
};

extern struct node_rig t;

/* For cmocka: a new rig without a node, and its removal. */
int node_rig_setup(void **state);
int node_rig_teardown(void **state);

/* Starts node SELF, alone or in a cluster of SELF, OTHER and THIRD. */
void node_rig_start(bool alone);
/* Runs turns until there is no more work. The disk completes a write about every second time. */
void node_rig_turn(void);
void node_rig_later_ms(uint64_t ms);
/* A leader of a new, later term sends a message. */
void node_rig_follow(uint16_t leader);

/* Makes a sealed block of this node: events first, first + 1, ... of 9 bytes and more, so that the
 * remaining ones have to move. It has three requests, and the first event of each belongs to
 * none. */
void node_rig_fill(struct block *b, uint16_t node, uint64_t first);
/* Hands a block over as a worker does, and takes one back, or NULL. */
void node_rig_submit(unsigned i);
struct block *node_rig_answer(void);

#endif
