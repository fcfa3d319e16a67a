/*
 * tree_read.c - gets any subtree's hash from the base, the tiles, the log or the edges, and makes
 * proofs and earlier frontiers of them.
 */
#include "audit/tree/tree_private.h"

#include <inttypes.h>
#include <limits.h>
#include <string.h>
#include <sys/param.h>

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
    bool differs; /* events did not fit a tile, also if a hole may excuse that */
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

/* Hashes a record's events from `at` up to the place `last` into the leaves from *i on. */
static int read_leaves(struct view *v, struct ingestion_id at, uint64_t last, unsigned *i)
{
    struct log_record record;
    struct block_view b;
    const void *payload;
    const int e = v->log->get(v->log->arg, at.index, &record, &payload);

    if (e < 0 || record.type != LOG_EVENTS)
        return e;
    if (block_view(&b, payload, record.payload_bytes) < 0)
        return -EUCLEAN;
    at.epoch = record.term >> CLUSTER_EPOCH_SHIFT;
    for (; at.slot < b.header->events && tree_place(&at) <= last; at.slot++, ++*i) {
        if (*i == TILE_LEAVES)
            return -EUCLEAN;
        v->leaves.state[*i] = LEAF_KNOWN;
        v->leaves.place[*i] = tree_place(&at);
        v->leaves.hash[*i] =
            merkle_leaf(&at, b.payload + b.desc[at.slot].offset, b.desc[at.slot].bytes);
    }
    return 0;
}

/* The leaves from i to `end` are the events from `at` to the place `last`. If records cannot be
 * read, only the events before the first and after the last of them have known numbers. */
static int read_stretch(struct view *v, struct ingestion_id at, uint64_t last, unsigned i,
                        unsigned end)
{
    struct leaves *l = &v->leaves;
    unsigned gap = UINT_MAX; /* the leaf at the first such record */

    for (; at.index <= last >> 16; at.index++, at.slot = 0) {
        const int e = read_leaves(v, at, last, &i);

        if (e < 0 && e != -ENOENT && !tree_is_hole(e))
            return e;
        if (e < 0) {
            l->error = e;
            gap = MIN(gap, i);
            for (; i > gap; i--)
                l->state[i - 1] = LEAF_UNKNOWN;
        }
    }
    if (i > end || (i < end && gap == UINT_MAX))
        return -EUCLEAN;
    for (; i < end && i > gap; i--, end--) {
        l->hash[end - 1] = l->hash[i - 1];
        l->place[end - 1] = l->place[i - 1];
        l->state[end - 1] = LEAF_KNOWN;
        l->state[i - 1] = LEAF_UNKNOWN;
    }
    return 0;
}

/* If there are such records, the edges divide the tile, so that more numbers are known. */
static int read_around_holes(struct view *v, struct ingestion_id at, uint64_t last, unsigned i)
{
    int e = read_stretch(v, at, last, i, TILE_LEAVES);
    uint64_t n;
    struct edge edge;

    if (e < 0 || v->leaves.error == 0)
        return e;
    memset(v->leaves.state, LEAF_UNKNOWN, sizeof v->leaves.state);
    n = tiles_find_edge(&v->s.tiles, v->tile * TILE_LEAVES + i + 1);
    for (; e == 0 && tiles_get_edge(&v->s.tiles, &n, &edge) && edge.size / TILE_LEAVES == v->tile;
         n++) {
        if (edge.index < at.index || edge.index >= last >> 16)
            continue;
        e = read_stretch(v, at, edge.index << 16 | UINT16_MAX, i, edge.size % TILE_LEAVES);
        tree_mark_edge(&v->leaves, edge.index, edge.size);
        at = (struct ingestion_id){ .index = edge.index + 1 };
        i = edge.size % TILE_LEAVES;
    }
    e = e ?: read_stretch(v, at, last, i, TILE_LEAVES);
    v->differs |= e == -EUCLEAN;
    return e == -EUCLEAN ? v->leaves.error : e;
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
    e = e ?: get_row(v, TILE_LEVEL, tile, &stored, &last);
    if (e < 0)
        return e;
    v->tile = tile;
    v->leaves = (struct leaves){ .error = 0 };
    e = read_around_holes(v, from, tree_place(&last), is_first ? base->size % TILE_LEAVES : 0)
            ?: join_halves(v, TILE_LEVEL, tile, &made);
    if (e == 0 && merkle_same(&stored, &made))
        return 0;
    v->tile = TREE_NO_TILE;
    v->differs |= e == 0 || e == -EUCLEAN;
    if (e == 0 && v->leaves.error != 0) /* an edge may be to blame */
        return v->leaves.error;
    if (e == 0 || e == -EUCLEAN)
        return text_fail(v->why, TREE_WHY_BYTES, -EUCLEAN,
                         "the events in the records %" PRIu64 " to %" PRIu64 " of this node are "
                         "not those from which it made its tree: run `sluice audit verify`",
                         from.index, last.index);
    return e;
}

static int get_leaves(struct view *v, uint64_t tile, const struct leaves **ret)
{
    static const struct leaves none;

    assert(tile <= v->s.tiles.end);
    *ret = tile == v->tile ? &v->leaves : tile == v->s.tiles.end ? &v->s.open : &none;
    if (*ret != &none || tile < tiles_first(&v->s.tiles))
        return 0;
    *ret = &v->leaves;
    return read_tile(v, tile);
}

/* An edge has the siblings of its path, and its leaf. */
static bool find_in_edges(const struct view *v, unsigned level, uint64_t number,
                          struct merkle_hash *ret)
{
    for (unsigned is_leaf = 0; is_leaf < (level == 0 ? 2u : 1u); is_leaf++) {
        const uint64_t on_path = is_leaf ? number : number ^ 1;
        const unsigned i = is_leaf ? TILE_LEVEL : level;
        uint64_t at = tiles_find_edge(&v->s.tiles, on_path << level);
        struct edge edge;

        for (; tiles_get_edge(&v->s.tiles, &at, &edge) && edge.size >> level == on_path; at++) {
            if (edge.known >> i & 1) {
                *ret = edge.hash[i];
                return true;
            }
        }
    }
    return false;
}

/* Edges come last, so that they never hide what has happened to the log. */
static int get_hash(void *arg, unsigned level, uint64_t number, struct merkle_hash *ret)
{
    struct view *v = arg;
    const struct frontier *base = &v->s.tiles.base;
    const struct leaves *leaves;
    int e;

    if (number + 1 == base->size >> level && number % 2 == 0) {
        *ret = base->hash[level];
        return 0;
    }
    if (level >= TILE_LEVEL)
        return get_row(v, level, number, ret, NULL);
    if ((e = get_leaves(v, number >> (TILE_LEVEL - level), &leaves)) < 0)
        return e;
    if (level > 0)
        e = join_halves(v, level, number, ret);
    else if (leaves->state[number % TILE_LEAVES] == LEAF_KNOWN)
        *ret = leaves->hash[number % TILE_LEAVES];
    else
        e = leaves->error ?: -ENOENT;
    return e < 0 && find_in_edges(v, level, number, ret) ? 0 : e;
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
    end = MIN(v->s.now.size, (tile + 1) * TILE_LEAVES);
    *ret = MAX(tile * TILE_LEAVES, v->s.tiles.base.size);
    for (n = *ret; n < end; n++) {
        if (leaves->state[n % TILE_LEAVES] == LEAF_UNKNOWN)
            continue;
        if (leaves->place[n % TILE_LEAVES] >= place)
            break;
        *ret = n + 1;
    }
    /* Next to unknown leaves, only the very end of a checkpoint is certain. */
    if (*ret == end || leaves->state[*ret % TILE_LEAVES] == LEAF_KNOWN ||
        (*ret % TILE_LEAVES > 0 && leaves->place[(*ret - 1) % TILE_LEAVES] + 1 == place))
        return 0;
    return leaves->error ?: -ENOENT;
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
    if (e == -ENOENT && v->s.tiles.base.size == 0 && tiers_hole_at(v->s.now.first - 1) != NULL)
        return text_fail(v->why, TREE_WHY_BYTES, e,
                         "a new tree has begun with record %" PRIu64
                         ", behind records whose loss was accepted: earlier events have no proofs",
                         v->s.now.first);
    if (e == -ENOENT)
        return text_fail(v->why, TREE_WHY_BYTES, e,
                         "this node lacks the records for that: it has the tree from size %" PRIu64
                         " on, and the log from record %" PRIu64 " on",
                         v->s.tiles.base.size, v->log->first(v->log->arg));
    if (e < 0 && v->why[0] == '\0')
        return text_fail(v->why, TREE_WHY_BYTES, e, "the log cannot be read: %s",
                         tiers_strerror(e));
    return e;
}

int tree_read_frontier(struct tree *t, uint64_t tile, struct frontier *ret)
{
    struct view v = { .tree = t, .generation = t->generation, .s = t->own };

    return merkle_frontier(&(struct merkle_source){ &v, get_hash }, tile * TILE_LEAVES, ret);
}

/* --- the job's edges ------------------------------------------------------------------------- */

/* A hash that cannot be had now stays as it is. */
static int fill_edge(struct view *v, struct edge *edge)
{
    for (unsigned i = 0; i <= TILE_LEVEL; i++) {
        const unsigned level = i % TILE_LEVEL;
        const uint64_t number = (edge->size >> level) ^ (i < TILE_LEVEL);
        struct merkle_hash hash;

        if ((number + 1) << level <= v->s.now.size && get_hash(v, level, number, &hash) == 0) {
            edge->hash[i] = hash;
            edge->known |= 1u << i;
        }
    }
    return tiles_put_edge(&v->tree->own.tiles, edge);
}

int tree_note_edge(struct tree *t, uint64_t index, uint64_t size)
{
    char why[TREE_WHY_BYTES];
    struct view v = { t, &t->log, t->generation, t->own, TREE_NO_TILE, .why = why };
    uint64_t at = tiles_find_edge(&t->own.tiles, size);
    struct edge edge;

    if (size % TILE_LEAVES == 0 || size > t->own.now.size || size < t->own.tiles.base.size)
        return 0;
    if (!tiles_get_edge(&t->own.tiles, &at, &edge) || edge.size != size)
        edge = (struct edge){ .size = size };
    edge.index = index;
    return fill_edge(&v, &edge);
}

int tree_fill_edges(struct tree *t, uint64_t tile)
{
    uint64_t at = tiles_find_edge(&t->own.tiles, tile * TILE_LEAVES);
    char why[TREE_WHY_BYTES] = "";
    struct edge edge;
    int e = 0;

    for (; e == 0 && tiles_get_edge(&t->own.tiles, &at, &edge) && edge.size <= t->own.now.size;
         at++) {
        struct view v = { t, &t->log, t->generation, t->own, tile, t->own.open, why, false };

        e = fill_edge(&v, &edge);
    }
    return e;
}

/* --- for readers ------------------------------------------------------------------------------ */

static int frontier_at(struct tree *t, const struct record_source *log, uint64_t index,
                       struct frontier *ret, bool *ret_differs, char why[TREE_WHY_BYTES])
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
    *ret_differs = v.differs;
    return e;
}

bool tree_is_named(struct tree *t)
{
    bool is;

    pthread_mutex_lock(&t->lock);
    is = t->shown.now.first == 1 || (t->shown.now.first != 0 && t->shown.tiles.is_named);
    pthread_mutex_unlock(&t->lock);
    return is;
}

int tree_at(struct tree *t, const struct record_source *log, uint64_t index, struct frontier *ret,
            char why[TREE_WHY_BYTES])
{
    return frontier_at(t, log, index, ret, &(bool){ false }, why);
}

int tree_reach(struct tree *t, const struct record_source *log, uint64_t index,
               struct frontier *ret)
{
    const uint64_t history = log->history(log->arg), first = log->first(log->arg);
    char why[TREE_WHY_BYTES];
    struct log_record r = { 0 };
    const void *payload;
    struct frontier f;
    bool differs;
    int e = frontier_at(t, log, index, ret, &differs, why);

    if (e == 0 || differs) /* the hashes of altered events must not become the tree's */
        return e;
    e = 0;
    if ((tree_now(t, &f) < 0 || f.index > index || f.index + 1 < first) &&
        (!tree_find_beginning(t, first, &f) || f.index > index))
        return -ENOENT;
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

static int get_full_tiles(struct view *v, uint64_t end, struct frontier *ret)
{
    return end > v->s.tiles.end
               ? -EAGAIN
               : merkle_frontier(&(struct merkle_source){ v, get_hash }, end * TILE_LEAVES, ret);
}

int tree_span_name(struct tree *t, uint64_t end, char ret[SPAN_NAME_BYTES])
{
    char why[TREE_WHY_BYTES];
    struct frontier f = { 0 };
    struct view v;
    int e = view_open(&v, t, &t->log, why);

    e = view_close(&v, e ?: get_full_tiles(&v, end, &f));
    if (e == 0)
        span_name(&f, ret);
    return e;
}

int tree_span(struct tree *t, uint64_t first, uint64_t end, struct buffer *ret)
{
    char why[TREE_WHY_BYTES];
    struct frontier f = { 0 };
    struct view v;
    int e = view_open(&v, t, &t->log, why) ?: end > v.s.tiles.end ? -EAGAIN : 0;

    e = e ?: get_full_tiles(&v, first, &f) ?: span_encode(&v.s.tiles, &f, end, ret);
    if (e == -ENOENT && first < tiles_first(&v.s.tiles) && tiles_first(&v.s.tiles) < end) {
        ret->bytes = 0;
        e = get_full_tiles(&v, tiles_first(&v.s.tiles), &f)
                ?: span_encode(&v.s.tiles, &f, end, ret);
    }
    if (e == -EILSEQ) { /* the row is not known */
        t->damaged = first;
        job_wake(&t->job);
    }
    return view_close(&v, e);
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
    int e = view_open(&v, t, log, why) ?: check_sizes(&v, UINT64_MAX, size);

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
    const int e = view_open(&v, t, log, why) ?: check_sizes(&v, UINT64_MAX, size);

    return view_close(&v, e ?: merkle_prove_consistency(&source, old_size, size, ret));
}
