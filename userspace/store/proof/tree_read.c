/*
 * tree_read.c - gets any subtree's hash from the base, the tiles or the log, and makes proofs and
 * earlier frontiers of them.
 */
#include "store/proof/tree_private.h"

#include <inttypes.h>
#include <string.h>

#include "base/text_fault.h"
#include "cluster/cluster.h"

#define REACH_BYTES_MAX (UINT64_C(2) << 30) /* a few seconds of hashing */

/* The tree as it was when a request began. */
struct view {
    struct tree *tree;
    const struct record_source *log;
    uint64_t generation;
    struct tree_state s;
    uint64_t tile; /* whose leaves were read from the log last */
    struct leaves leaves;
    char *why;
};

static int get_row(struct view *v, unsigned level, uint64_t number, struct merkle_hash *ret,
                   struct ingestion_id *ret_last)
{
    const int e = tiles_get(&v->s.tiles, level, number, ret, ret_last);

    if (e == -EILSEQ && v->generation == v->tree->generation) {
        v->tree->damaged = ((number + 1) << (level - TILE_LEVEL)) - 1;
        job_wake(&v->tree->job);
    }
    return e;
}

static int get_hash(void *arg, unsigned level, uint64_t number, struct merkle_hash *ret);

static int join_halves(struct view *v, unsigned level, uint64_t number, struct merkle_hash *ret)
{
    struct merkle_hash left, right;
    const int e =
        get_hash(v, level - 1, 2 * number, &left) ?: get_hash(v, level - 1, 2 * number + 1, &right);

    if (e == 0)
        *ret = merkle_node(&left, &right);
    return e;
}

/* Hashes the events from `at` to `last` into the leaves from `i` on. -EUCLEAN: they do not end with
 * the tile. */
static int read_leaves(struct view *v, struct ingestion_id at, const struct ingestion_id *last,
                       unsigned i)
{
    for (; at.index <= last->index; at.index++, at.slot = 0) {
        struct log_record record;
        struct block_view b;
        const void *payload;
        const int e = v->log->get(v->log->arg, at.index, &record, &payload);

        if (e < 0)
            return e;
        if (record.type != LOG_EVENTS)
            continue;
        if (block_view(&b, payload, record.payload_bytes) < 0)
            return -EUCLEAN;
        at.epoch = record.term >> CLUSTER_EPOCH_SHIFT;
        for (; at.slot < b.header->events && i < TILE_LEAVES; at.slot++, i++) {
            v->leaves.place[i] = tree_place(&at);
            v->leaves.hash[i] =
                merkle_leaf(&at, b.payload + b.desc[at.slot].offset, b.desc[at.slot].bytes);
        }
    }
    return i == TILE_LEAVES ? 0 : -EUCLEAN;
}

/* Makes the bottom of a full tile from the log, and compares it with the tile's row. */
static int read_tile(struct view *v, uint64_t tile)
{
    const struct frontier *base = &v->s.tiles.base;
    const bool is_first = tile == tiles_first(&v->s.tiles);
    struct ingestion_id from = { .index = base->index + 1 }, last;
    struct merkle_hash stored, made;
    int e = is_first ? 0 : get_row(v, TILE_LEVEL, tile - 1, &stored, &from);

    from.slot += !is_first;
    v->tile = tile;
    e = e ?: get_row(v, TILE_LEVEL, tile, &stored, &last);
    if (e < 0)
        return e;
    e = read_leaves(v, from, &last, is_first ? base->size % TILE_LEAVES : 0)
            ?: join_halves(v, TILE_LEVEL, tile, &made);
    if (e == -EUCLEAN || (e == 0 && !merkle_same(&stored, &made)))
        return text_fail(v->why, TREE_WHY_BYTES, -EUCLEAN,
                         "the events in the records %" PRIu64 " to %" PRIu64 " of this node are "
                         "not those from which it made its tree: run `sluice audit verify`",
                         from.index, last.index);
    return e;
}

static int get_leaves(struct view *v, uint64_t tile, const struct leaves **ret)
{
    assert(tile >= tiles_first(&v->s.tiles) && tile <= v->s.tiles.end);
    *ret = tile == v->s.tiles.end ? &v->s.open : &v->leaves;
    return tile == v->s.tiles.end || tile == v->tile ? 0 : read_tile(v, tile);
}

static int get_hash(void *arg, unsigned level, uint64_t number, struct merkle_hash *ret)
{
    struct view *v = arg;
    const struct frontier *base = &v->s.tiles.base;
    const struct leaves *leaves;
    int e;

    if (number < base->size >> level) {
        if (number + 1 != base->size >> level || number % 2 != 0)
            return -ENOENT;
        *ret = base->hash[level];
        return 0;
    }
    if (level > 0)
        return level >= TILE_LEVEL ? get_row(v, level, number, ret, NULL)
                                   : join_halves(v, level, number, ret);
    e = get_leaves(v, number / TILE_LEAVES, &leaves);
    if (e == 0)
        *ret = leaves->hash[number % TILE_LEAVES];
    return e;
}

/* Counts the leaves in front of a place, which is after the base. */
static int count_before(struct view *v, uint64_t place, uint64_t *ret)
{
    uint64_t tile = tiles_first(&v->s.tiles), end = v->s.tiles.end, n;
    const struct leaves *leaves;
    int e;

    while (tile < end) {
        const uint64_t middle = tile + (end - tile) / 2;
        struct ingestion_id last;
        struct merkle_hash hash;

        if ((e = get_row(v, TILE_LEVEL, middle, &hash, &last)) < 0)
            return e;
        if (tree_place(&last) < place)
            tile = middle + 1;
        else
            end = middle;
    }
    if ((e = get_leaves(v, tile, &leaves)) < 0)
        return e;
    n = tile * TILE_LEAVES > v->s.tiles.base.size ? tile * TILE_LEAVES : v->s.tiles.base.size;
    while (n < v->s.now.size && n / TILE_LEAVES == tile && leaves->place[n % TILE_LEAVES] < place)
        n++;
    *ret = n;
    return 0;
}

static int view_open(struct view *v, struct tree *t, const struct record_source *log, char *why)
{
    *v = (struct view){ .tree = t, .log = log, .tile = TREE_NO_TILE, .why = why };
    why[0] = '\0';
    pthread_mutex_lock(&t->lock);
    v->s = t->shown;
    v->generation = t->generation;
    pthread_mutex_unlock(&t->lock);
    return v->s.now.first != 0 ? 0 : -EAGAIN;
}

/* Nothing that was read counts if the tree or the log was cut meanwhile. */
static int view_close(struct view *v, int e)
{
    if (v->s.now.first == 0 || v->generation != v->tree->generation || e == -EILSEQ ||
        v->s.history != v->log->history(v->log->arg))
        return text_fail(v->why, TREE_WHY_BYTES, -EAGAIN, "this node is making its tree");
    if (e == -EAGAIN)
        return text_fail(v->why, TREE_WHY_BYTES, e,
                         "this node's tree has only %" PRIu64 " events, up to record %" PRIu64,
                         v->s.now.size, v->s.now.index);
    if (e == -ENOENT)
        return text_fail(v->why, TREE_WHY_BYTES, e,
                         "this node lacks the records for that: it has the tree from size %" PRIu64
                         " on, and the log from record %" PRIu64 " on",
                         v->s.tiles.base.size, v->log->first(v->log->arg));
    if (e < 0 && v->why[0] == '\0')
        return text_fail(v->why, TREE_WHY_BYTES, e, "the log cannot be read: %s", strerror(-e));
    return e;
}

int tree_read_frontier(struct tree *t, uint64_t tile, struct frontier *ret)
{
    struct view v = { .tree = t, .generation = t->generation, .s = t->own };

    return merkle_frontier(&(struct merkle_source){ &v, get_hash }, tile * TILE_LEAVES, ret);
}

int tree_at(struct tree *t, const struct record_source *log, uint64_t index, struct frontier *ret,
            char why[TREE_WHY_BYTES])
{
    struct frontier f = { .index = index };
    struct view v;
    int e = view_open(&v, t, log, why);

    f.first = v.s.now.first;
    e = e ?: index > v.s.now.index ? -EAGAIN : index < v.s.tiles.base.index ? -ENOENT : 0;
    e = e ?: count_before(&v, (index + 1) << 16, &f.size);
    e = view_close(&v, e ?: merkle_frontier(&(struct merkle_source){ &v, get_hash }, f.size, &f));
    if (e == 0)
        *ret = f;
    return e;
}

int tree_reach(struct tree *t, const struct record_source *log, uint64_t index,
               struct frontier *ret)
{
    const uint64_t history = log->history(log->arg), first = log->first(log->arg);
    char why[TREE_WHY_BYTES];
    struct log_record r = { 0 };
    const void *payload;
    struct frontier f;
    int e = 0;

    if (tree_at(t, log, index, ret, why) == 0)
        return 0;
    if (tree_now(t, &f) < 0 || f.index > index || f.index + 1 < first) {
        if (first == 1)
            frontier_init(&f, first);
        else if (!tree_find_beginning(t, first, &f) || f.index > index)
            return -ENOENT;
    }
    for (uint64_t bytes = 0; e == 0 && f.index < index; bytes += LOG_ALIGN + r.payload_bytes)
        e = bytes > REACH_BYTES_MAX ? -EAGAIN
                                    : log->get(log->arg, f.index + 1, &r, &payload)
                                          ?: frontier_advance(&f, &r, payload);
    if (e < 0 || log->history(log->arg) != history)
        return e ?: -EAGAIN;
    *ret = f;
    return 0;
}

int tree_find(struct tree *t, const struct record_source *log, const struct ingestion_id *at,
              uint64_t *ret_leaf, char why[TREE_WHY_BYTES])
{
    struct view v;
    int e = view_open(&v, t, log, why);

    e = e ?: at->index > v.s.now.index ? -EAGAIN : at->index <= v.s.tiles.base.index ? -ENOENT : 0;
    return view_close(&v, e ?: count_before(&v, tree_place(at), ret_leaf));
}

static int check_sizes(const struct view *v, uint64_t low, uint64_t high)
{
    return high > v->s.now.size ? -EAGAIN : low < v->s.tiles.base.size ? -ENOENT : 0;
}

int tree_root(struct tree *t, const struct record_source *log, uint64_t size,
              struct merkle_hash *ret, char why[TREE_WHY_BYTES])
{
    struct frontier f;
    struct view v;
    int e = view_open(&v, t, log, why) ?: check_sizes(&v, size ?: UINT64_MAX, size);

    e = view_close(&v, e ?: merkle_frontier(&(struct merkle_source){ &v, get_hash }, size, &f));
    if (e == 0)
        *ret = frontier_root(&f);
    return e;
}

int tree_prove_inclusion(struct tree *t, const struct record_source *log, uint64_t leaf,
                         uint64_t size, struct merkle_path *ret, char why[TREE_WHY_BYTES])
{
    struct view v;
    const struct merkle_source source = { &v, get_hash };
    const int e = view_open(&v, t, log, why) ?: check_sizes(&v, leaf, size);

    return view_close(&v, e ?: merkle_prove_inclusion(&source, leaf, size, ret));
}

int tree_prove_consistency(struct tree *t, const struct record_source *log, uint64_t old_size,
                           uint64_t size, struct merkle_path *ret, char why[TREE_WHY_BYTES])
{
    struct view v;
    const struct merkle_source source = { &v, get_hash };
    const int e = view_open(&v, t, log, why) ?: check_sizes(&v, old_size ?: UINT64_MAX, size);

    return view_close(&v, e ?: merkle_prove_consistency(&source, old_size, size, ret));
}
