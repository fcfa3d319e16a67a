/*
 * tree_private.h - what tree.c, which builds the tree, shares with the files tree_*.c.
 */
#ifndef SLUICE_AUDIT_TREE_TREE_PRIVATE_H
#define SLUICE_AUDIT_TREE_TREE_PRIVATE_H

#include "audit/tree/tiles.h"
#include "audit/tree/tree.h"
#include "base/job/pool.h"

#define TREE_NO_TILE   UINT64_MAX
#define TREE_SLOTS_MAX 16u

#define TREE_CHECKPOINTS_TRIED 3u /* for their spans: the last ones may not be published yet */

/* The bottom of a tile. A leaf is unknown if its record is gone or cannot be read. */
enum { LEAF_UNKNOWN, LEAF_KNOWN, LEAF_ENDS_EDGE /* its place is only the end of a checkpoint */ };
struct leaves {
    struct merkle_hash hash[TILE_LEAVES];
    uint64_t place[TILE_LEAVES]; /* tree_place() */
    uint8_t state[TILE_LEAVES];
    int error; /* why some are unknown; 0: their records are gone */
};

static inline uint64_t tree_place(const struct ingestion_id *at)
{
    return at->index << 16 | at->slot;
}

/* A checkpoint says where the leaves up to its size end, also if the last one is unknown. */
static inline void tree_mark_edge(struct leaves *l, uint64_t index, uint64_t size)
{
    const unsigned i = (size - 1) % TILE_LEAVES;

    if (l->state[i] == LEAF_UNKNOWN)
        l->state[i] = LEAF_ENDS_EDGE;
    if (l->state[i] == LEAF_ENDS_EDGE)
        l->place[i] = index << 16 | UINT16_MAX;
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
    uint64_t (*lost)(void *arg); /* may be NULL */
    void *lost_arg;
    struct job job;
    _Atomic uint64_t generation; /* grows before a row is dropped */
    _Atomic uint64_t damaged;    /* the first tile that has to be made again, or TREE_NO_TILE */
    _Atomic uint64_t unproved;   /* see tree_unproved() */

    /* The job's own. */
    struct tree_state own;
    struct consumer consumer;
    uint64_t edge_size;  /* no larger edge waits for its tile; UINT64_MAX: not known */
    unsigned stub_waits; /* so often it has waited for the last archived record */
    bool has_new_edge;
    uint64_t fetched_size; /* up to there, the last load has taken rows and edges from the bucket */
    bool lacks_spans;      /* to wait for the bucket's tiles is of no use */
    bool has_passed;       /* own.now may be after a hole, so the next load goes on from there */
    uint64_t hole; /* the first record that it has passed because it could not be read, or 0 */
    uint64_t hole_look_ns, hole_wait_ns;
    bool is_past_hole;                /* it has passed one since it was loaded from the files */
    const struct tiers_hole *awaited; /* an accepted loss whose hashes it lacks */
    uint64_t anew_ns;                 /* then a new tree begins behind that */
    uint64_t stated;    /* the last record that a checkpoint of this tree has covered */
    uint64_t unread;    /* `stated` lacks the checkpoints in the records up to this one */
    uint64_t failed_at; /* the record that the last step could not read, or 0 */
    bool is_whole;      /* own.now ends with a record */
    uint64_t looked_for,
        based_on; /* beginnings of the log: its frontier was asked for, and found */
    /* The last search for an earlier base: the log's first record, the base's last one, and when
     * the search is repeated if events still lack their proofs. */
    struct tree_searched {
        uint64_t first, base, again_ns, wait_ns;
    } searched;

    /* The records that are taken, but not in `own` yet. There are none between two steps. */
    struct pool_queue queue;
    struct hashing *hashing[TREE_SLOTS_MAX];
    uint64_t size_given; /* of the tree with them */

    /* With lock. */
    pthread_mutex_t lock;
    struct tree_state shown; /* now.first 0: nothing */
};

static inline bool tree_find_beginning(const struct tree *t, uint64_t first, struct frontier *ret)
{
    if (first == 1)
        frontier_init(ret, first);
    return first == 1 || (t->config.beginning != NULL && t->config.beginning(t->config.arg, ret) &&
                          ret->index + 1 == first);
}

static inline uint64_t tree_archived(const struct record_source *log)
{
    return log->archived != NULL ? log->archived(log->arg) : 0;
}

/* Takes a record's events from this slot on. `own` may lack them until tree_finish_events(). */
int tree_add_events(struct tree *t, const struct log_record *r, const void *payload, uint32_t slot);
[[nodiscard]] int tree_finish_events(struct tree *t);

/* Drops all that the tree has. Returns CONSUMER_LOAD or an error. */
int tree_begin_with(struct tree *t, const struct frontier *base);
/* Returns 1 if a frontier within the tree has the tree's own hashes for all full tiles. */
int tree_fits_tiles(struct tree *t, const struct frontier *f);
/* Takes tiles from the bucket if record `next` is archived. Returns 1 if the tree has grown. */
int tree_fetch(struct tree *t, uint64_t next);
/* The next record cannot be read. Returns CONSUMER_LOAD if the tree goes on after it. */
int tree_pass_hole(struct tree *t, int error);
/* Is the record in front of this one the last of an accepted loss? */
bool tree_is_behind_loss(struct tree *t, uint64_t first);
/* Does only the log say so yet, because this node's stub still lacks the mark? */
bool tree_awaits_loss(struct tree *t, uint64_t first);
/* Begins an empty tree behind such a loss. Returns CONSUMER_LOAD or an error. */
int tree_begin_behind(struct tree *t, uint64_t first);
/* Looks now and then whether that record can be read again, or was removed. */
bool tree_hole_is_gone(struct tree *t);

/* For a tree whose base lies behind `first`, the log's first record. Finds the earliest frontier
 * that could be the base. Returns 1 if the log has events in front of that, 0, or an error. */
int tree_find_earliest(struct tree *t, uint64_t first, struct frontier *ret);

/* The frontier in front of a tile, from the files alone. It sets only the size and the hashes. */
int tree_read_frontier(struct tree *t, uint64_t tile, struct frontier *ret);
/* Stores the edge of a checkpoint within the job's own tree, with the hashes that there are. */
int tree_note_edge(struct tree *t, uint64_t index, uint64_t size);
/* Completes the edges in the tile of own.open, as far as the tree has grown. */
int tree_fill_edges(struct tree *t, uint64_t tile);

#endif
