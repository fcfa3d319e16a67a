/*
 * tree_grow.c - adds the events of records to the tree. With a backlog, the pool hashes copies of
 * several records, and the tree takes the results in the order of the log.
 */
#include "audit/tree/tree_private.h"

#include <string.h>
#include <sys/param.h>

#include "cluster/cluster.h"

/* Less is not worth a copy and the waking of a thread. */
#define RECORD_EVENTS_MIN  16u
#define BACKLOG_EVENTS_MIN 2048u

struct hashing {
    struct block_view view;
    struct ingestion_id first;
    uint64_t size; /* of the tree in front of that event */
    /* The hashes of all subtrees that lie within the record, from leaves to tiles. Each level has a
     * row in `hash`. */
    struct merkle_hash *row[TILE_LEVEL + 1], hash[2 * BLOCK_EVENTS_MAX];
    alignas(8) uint8_t copy[LOG_RECORD_BYTES_MAX];
};

/* The hash of the subtree with 2^level leaves that has `size` leaves in front of it. */
static const struct merkle_hash *subtree(const struct hashing *h, unsigned level, uint64_t size)
{
    assert(level <= TILE_LEVEL && size >= h->size && size % (UINT64_C(1) << level) == 0);
    return &h->row[level][(size - h->size) >> level];
}

/* Hashes each level for the whole record at once, which fills the lanes of sha256_many(). */
static void hash_record(void *arg, unsigned slot)
{
    struct hashing *h = ((struct tree *)arg)->hashing[slot];
    const uint32_t events = h->view.header->events;
    struct merkle_hash *to = h->row[0] = h->hash;
    struct ingestion_id at = h->first;
    uint64_t end = h->size;

    for (unsigned n; at.slot < events; at.slot += n, to += n, end += n) {
        n = MIN(events - at.slot, MERKLE_RUN_MAX);
        merkle_leaves(&at, &h->view, n, to);
    }
    for (unsigned level = 1; level <= TILE_LEVEL; level++) {
        const uint64_t from = roundup(h->size, UINT64_C(1) << level);
        const unsigned n = from < end ? (unsigned)((end - from) >> level) : 0;

        if (n == 0)
            break;
        merkle_nodes(subtree(h, level - 1, from), n, to);
        h->row[level] = to;
        to += n;
    }
}

/* The level of the largest subtree that can follow `size` leaves, with at most so many leaves. */
static unsigned largest_level(uint64_t size, unsigned leaves)
{
    return (unsigned)MIN(__builtin_ctzll(size | TILE_LEAVES), 31 - __builtin_clz(leaves));
}

static int add_leaves(struct tree *t, const struct hashing *h)
{
    struct ingestion_id at = h->first;
    struct tree_state *s = &t->own;

    assert(h->size == s->now.size && at.index == s->now.index + 1);
    while (at.slot < h->view.header->events) {
        const unsigned level = largest_level(s->now.size, h->view.header->events - at.slot);
        const unsigned from = s->now.size % TILE_LEAVES, n = 1u << level;
        const bool ends_tile = from + n == TILE_LEAVES;
        const struct merkle_hash hash = *subtree(h, level, s->now.size);
        const struct ingestion_id last = { at.epoch, at.index, at.slot + n - 1 };
        int e = ends_tile ? tiles_add(&s->tiles, &s->now, level, hash, &last) : 0;

        if (e < 0)
            return e;
        memcpy(&s->open.hash[from], subtree(h, 0, s->now.size), n * sizeof hash);
        for (unsigned i = from; i < from + n; i++, at.slot++)
            s->open.place[i] = tree_place(&at);
        memset(&s->open.state[from], LEAF_KNOWN, n);
        frontier_append(&s->now, level, hash);
        if (!ends_tile)
            continue;
        if (t->edge_size > s->now.size - TILE_LEAVES &&
            (e = tree_fill_edges(t, s->tiles.end - 1)) < 0)
            return e;
        if (t->edge_size == UINT64_MAX)
            t->edge_size = s->now.size;
        s->open.error = 0;
        memset(s->open.state, LEAF_UNKNOWN, sizeof s->open.state);
    }
    return 0;
}

static int add_record(struct tree *t, const struct hashing *h)
{
    const int e = add_leaves(t, h);

    t->is_whole = e == 0;
    t->own.now.index += e == 0;
    if (e < 0)
        pool_cancel(&t->queue);
    return e;
}

int tree_finish_events(struct tree *t)
{
    int e = 0;

    while (e == 0 && t->queue.tasks > 0)
        e = add_record(t, t->hashing[pool_take(&t->queue)]);
    return e;
}

static bool has_backlog(const struct tree *t, uint64_t index, uint32_t events)
{
    return t->queue.slots > 1 && events >= RECORD_EVENTS_MIN &&
           t->log.last(t->log.arg) >= index + 1 + BACKLOG_EVENTS_MIN / events;
}

int tree_add_events(struct tree *t, const struct log_record *r, const void *payload, uint32_t slot)
{
    struct hashing **at, *h;

    if (t->queue.tasks == 0) {
        pool_queue_init(&t->queue, TREE_SLOTS_MAX, hash_record, t);
        t->size_given = t->own.now.size;
    }
    at = &t->hashing[pool_slot(&t->queue)];
    if ((h = *at = *at ?: malloc(sizeof *h)) == NULL)
        return -ENOMEM;
    if (block_view(&h->view, payload, r->payload_bytes) < 0)
        return -EBADMSG;
    h->first = (struct ingestion_id){ r->term >> CLUSTER_EPOCH_SHIFT, r->index, slot };
    h->size = t->size_given;
    if (t->queue.tasks == 0 && !has_backlog(t, r->index, h->view.header->events)) {
        hash_record(t, pool_slot(&t->queue));
        return add_record(t, h);
    }
    assert(r->payload_bytes <= sizeof h->copy);
    h->view.payload = memcpy(h->copy, payload, r->payload_bytes);
    h->view.header = (const void *)h->copy;
    h->view.desc = (const void *)(h->copy + h->view.header->desc_offset);
    t->size_given += MAX(h->view.header->events, slot) - slot;
    pool_give(&t->queue);
    return pool_is_full(&t->queue) ? add_record(t, t->hashing[pool_take(&t->queue)]) : 0;
}
