/*
 * fake_cluster.h - a cluster thread for tests of workers: takes blocks, decides, gives them back.
 *
 * Thread:  one of its own; the functions here are for the test's thread.
 * Decides: all events are committed, unless `decide` chooses another verdict. While held, blocks
 * pile up.
 */
#ifndef SLUICE_TESTS_FAKE_CLUSTER_H
#define SLUICE_TESTS_FAKE_CLUSTER_H

#include <pthread.h>

#include "cluster/cluster.h"

#define FAKE_EPOCH 3u
#define FAKE_TERM  ((uint64_t)FAKE_EPOCH << CLUSTER_EPOCH_SHIFT | 7)

struct fake_cluster {
    struct cluster_link link;
    struct wake wake;
    pthread_t thread;
    bool started;
    _Atomic bool stop, hold;
    _Atomic bool hold_late; /* holds only late blocks, as if their events were looked up */
    _Atomic uint64_t events, blocks, held; /* seen so far; held: waiting */
    _Atomic uint64_t taken, answers_max;   /* blocks that have come; how many may be answered */
    _Atomic uint32_t events_max;           /* of one block */
    uint64_t index;
    /* Sets verdicts, exceptions and refuse_reason; runs on the cluster's thread. */
    void (*_Atomic decide)(void *arg, struct block *b);
    /* Sees every block that is given back, sealed; may be NULL. */
    void (*seen)(void *arg, const struct block *b);
    void *arg;
    struct block *pending[4096];
    uint32_t pending_n;
    uint8_t scratch[BLOCK_BYTES_MAX];
};

int fake_cluster_open(struct fake_cluster *f);
int fake_cluster_start(struct fake_cluster *f);
void fake_cluster_hold(struct fake_cluster *f, bool hold);
/* Answers only the first n blocks that it has ever got. UINT64_MAX: all. */
void fake_cluster_answer_first(struct fake_cluster *f, uint64_t n);
void fake_cluster_hold_late(struct fake_cluster *f, bool hold);
/* Events up to that timestamp are late. */
void fake_cluster_late_before(struct fake_cluster *f, uint64_t ns);
/* Sets the index up to which both regions have the log, and whether the other one can be
 * reached. */
void fake_cluster_region(struct fake_cluster *f, uint64_t index, bool reached);
/* Gives all blocks back, and ends. */
void fake_cluster_stop(struct fake_cluster *f);
void fake_cluster_close(struct fake_cluster *f);

/* Sets the verdict of event i, with the exception for its request. */
void fake_cluster_verdict(struct block *b, uint32_t i, enum verdict verdict, uint64_t first_index,
                          uint16_t first_slot);

#endif
