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

_Static_assert(TILE_LEAVES <= MERKLE_RUN_MAX, "a tile is hashed at once");

struct hashing {
    struct block_view view;
    struct ingestion_id first;
    uint64_t size; /* of the tree in front of that event */
    struct merkle_hash leaf[BLOCK_EVENTS_MAX];
    /* Of each tile that lies within the record, the frontier in front of its last leaf. */
    struct merkle_hash inner[BLOCK_EVENTS_MAX / TILE_LEAVES][TILE_LEVEL];
    _Alignas(8) uint8_t copy[LOG_RECORD_BYTES_MAX];
};

/* How many events from this slot on are in the same tile. */
static unsigned run_at(const struct hashing *h, uint32_t slot)
{
    return MIN(h->view.header->events - slot,
               TILE_LEAVES - (h->size + slot - h->first.slot) % TILE_LEAVES);
}

static void hash_record(void *arg, unsigned slot)
{
    struct hashing *h = ((struct tree *)arg)->hashing[slot];
    struct ingestion_id at = h->first;

    for (unsigned n; at.slot < h->view.header->events; at.slot += n) {
        struct frontier tile;

        n = run_at(h, at.slot);
        merkle_leaves(&at, &h->view, n, &h->leaf[at.slot]);
        if (n < TILE_LEAVES)
            continue;
        frontier_init(&tile, 1);
        frontier_append_leaves(&tile, &h->leaf[at.slot], n - 1);
        memcpy(h->inner[at.slot / TILE_LEAVES], tile.hash, sizeof *h->inner);
    }
}

static int add_leaves(struct tree *t, const struct hashing *h)
{
    struct ingestion_id at = h->first;
    struct tree_state *s = &t->own;

    assert(h->size == s->now.size && at.index == s->now.index + 1);
    while (at.slot < h->view.header->events) {
        const unsigned from = s->now.size % TILE_LEAVES, n = run_at(h, at.slot);
        const bool ends_tile = from + n == TILE_LEAVES;
        struct merkle_hash *leaf = memcpy(&s->open.hash[from], &h->leaf[at.slot], n * sizeof *leaf);
        struct ingestion_id last = at;
        int e;

        last.slot += n - 1;
        if (n == TILE_LEAVES) {
            memcpy(s->now.hash, h->inner[at.slot / TILE_LEAVES], sizeof *h->inner);
            s->now.size += n - 1;
        } else {
            frontier_append_leaves(&s->now, leaf, n - ends_tile);
        }
        if (ends_tile && (e = tiles_add(&s->tiles, &s->now, 0, leaf[n - 1], &last)) < 0)
            return e;
        for (unsigned i = from; i < from + n; i++, at.slot++)
            s->open.place[i] = tree_place(&at);
        memset(&s->open.state[from], LEAF_KNOWN, n);
        if (!ends_tile)
            break;
        frontier_append(&s->now, 0, leaf[n - 1]);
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
