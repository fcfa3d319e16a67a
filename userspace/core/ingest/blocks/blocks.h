/*
 * blocks.h - puts requests into blocks, hands blocks to the cluster, and takes them back.
 */
#ifndef SLUICE_INGEST_BLOCKS_BLOCKS_H
#define SLUICE_INGEST_BLOCKS_BLOCKS_H

#include "ingest/blocks/fill.h"
#include "ingest/core/core.h"
#include "ingest/udp/meter.h"

/* Bytes of datagrams, by their class. */
struct class_bytes {
    uint32_t of[WORKER_CLASSES];
};

struct blocks {
    struct block *all;
    size_t bytes;
    uint32_t n, free_n;
    struct block *free_head;
    struct block **handed; /* FIFO of blocks that are not answered yet */
    uint64_t handed_head, handed_tail, handed_mask;
    bool *answered;         /* by block number: it has come back, and waits for those before it */
    bool *streamed;         /* by block number: most of its events came over connections */
    uint32_t open_streamed; /* such events in the open block */
    bool open_overlaps;     /* it was opened while another one was with the cluster */
    uint64_t open_group_ns; /* when its group is due; 0: it has not asked yet */
    uint64_t handed_ns;     /* when the last block went there */
    uint64_t answered_ns;   /* when the last block came back */
    bool is_leaderless;     /* that block was refused as NOT_LEADER */
    uint32_t at_cluster, streamed_at_cluster;
    struct class_bytes *classes; /* by block number */
    struct class_bytes open_classes, classes_at_cluster;
    struct meter filled;              /* bytes of the blocks that were handed over */
    uint64_t datagram_ns;             /* when a datagram was last taken, or waited */
    struct block *others;             /* admit_late_begin(): the open block for other events */
    struct event run[EVENTS_RUN_MAX]; /* single events, which run together */
    struct origin run_origin[EVENTS_RUN_MAX];
    uint32_t run_n, run_bytes;
    uint64_t fence; /* of the request that asks for room: a block has requests with one fence */
    uint64_t arrival_ns; /* of that request if it is a datagram; 0: it gets the turn's Unix time */
    uint64_t open_earliest_ns, open_latest_ns; /* the receive times of the open block's requests */
    struct slice slices[BATCH_EVENTS_MAX];     /* of the current request */
};

/* When the request that is being admitted has arrived. */
static inline uint64_t admit_time_ns(const struct worker *w)
{
    return w->blocks->arrival_ns ?: w->now_unix_ns;
}

int blocks_open(struct worker *w, char error[256]);
void blocks_close(struct worker *w);
/* Is there a block with room? */
bool blocks_ready(const struct worker *w);
/* May datagrams of this class use a block, or are the free ones kept for higher classes? */
bool blocks_allow_class(const struct worker *w, unsigned class);
/* Is there a block with room that is not kept for datagrams? */
bool blocks_allow_streams(const struct worker *w);
/* How long the free blocks last at the least for every class, at the present rate. */
uint32_t blocks_last_ms(const struct worker *w);
/* Makes room for a request of n events of event_bytes bytes in the open block. */
enum admit admit_request(struct worker *w, uint32_t n, uint32_t event_bytes, bool answered);
/* After ADMIT_OK: runs slices[0..n) for the request, which may be NULL. */
void admit_events(struct worker *w, const struct slice *slices, uint32_t n,
                  const struct block_request *request);
/* After ADMIT_OK for a datagram of one event, which has passed the policy, and for which nobody
 * waits. It runs with the next ones. */
void admit_single(struct worker *w, struct slice event);
void admit_flush(struct worker *w);
/* A request that is refused as a whole still gets its receipt in order. */
void admit_refused(struct worker *w, const struct block_request *request, unsigned reason);
void blocks_turn_end(struct worker *w);
/* The time when the open block must be handed over, or UINT64_MAX. */
uint64_t blocks_deadline_ns(const struct worker *w);
/* Has the oldest block with the cluster come back? */
bool blocks_answerable(const struct worker *w);
/* Takes back the blocks that the cluster has decided, answers and frees them. Returns how many
 * there were. */
uint32_t blocks_collect(struct worker *w);
/* Events that are admitted between these two calls go into late blocks. late_admit() comes
 * first. */
void admit_late_begin(struct worker *w);
void admit_late_end(struct worker *w);
/* Is every block that was handed over answered? */
bool blocks_are_answered(const struct worker *w);
/* Adds the events in blocks to the counts, by type. */
void blocks_count(const struct worker *w, uint64_t in_flight[LEDGER_TYPES]);

#endif
