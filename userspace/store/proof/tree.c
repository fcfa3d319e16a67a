/*
 * tree.c - follows the log, and adds its events to the tree. It finds out where to go on after a
 * start or a failover, and drops what retention has made needless.
 */
#include "store/proof/tree_private.h"

#include <inttypes.h>
#include <string.h>
#include <sys/resource.h>

#include "cluster/cluster.h"

#define NICENESS   10
#define TURN_BYTES (4u << 20)
#define LOOK_NS    (100 * NS_PER_MS)
#define REST_NS    NS_PER_S /* after an error */

static void hide(struct tree *t)
{
    pthread_mutex_lock(&t->thread.lock);
    t->shown.now.first = 0;
    t->generation++;
    pthread_mutex_unlock(&t->thread.lock);
}

/* --- where it goes on ------------------------------------------------------------------------- */

/* The mark of the record after a base. Another history or cluster has another one. */
static int read_witness(struct tree *t, uint64_t index, uint64_t *ret)
{
    struct log_record r;
    const void *payload;
    const int e = t->log.get(t->log.arg, index, &r, &payload);

    if (e == 0)
        *ret = r.time_ns ^ r.term;
    return e;
}

static void follow(struct tree *t, uint32_t slot)
{
    follower_seek(&t->follower, &t->log, t->own.now.index + 1);
    t->follower.next_slot = slot;
    t->follower.history = t->own.history;
    t->follows = true;
}

static int begin_with(struct tree *t, const struct frontier *base)
{
    uint64_t witness = 0;
    int e = read_witness(t, base->index + 1, &witness);

    hide(t);
    t->follows = false;
    e = e ?: tiles_begin(&t->own.tiles, base, witness);
    t->own.now = *base;
    if (e == 0)
        follow(t, 0);
    return e;
}

static bool find_beginning(struct tree *t, uint64_t first, struct frontier *ret)
{
    return t->config.beginning != NULL && t->config.beginning(t->config.arg, ret) &&
           ret->index + 1 == first;
}

/* If nobody has said how the tree was at the log's beginning, a new one begins there. It gives way
 * to the first frontier that a record states. */
static int begin_anew(struct tree *t, uint64_t first)
{
    struct frontier base;

    if (!find_beginning(t, first, &base))
        frontier_init(&base, first);
    return begin_with(t, &base);
}

/* Returns 1 if the log has, or once had, the last event of this tile. */
static int is_in_log(struct tree *t, uint64_t tile, uint64_t first, struct ingestion_id *ret_last)
{
    struct ingestion_id there;
    struct merkle_hash hash;
    int e = tiles_get(&t->own.tiles, TILE_LEVEL, tile, &hash, ret_last);

    if (e == 0 && ret_last->index < first)
        return 1;
    e = e ?: position_of_record(&t->log, ret_last->index, &there);
    if (e == 0)
        return (uint32_t)there.epoch == ret_last->epoch && there.slot >= ret_last->slot;
    return e == -EILSEQ || e == -EAGAIN ? 0 : e;
}

/* Finds the end of the tiles that the log still agrees with, and the last event in them. */
static int find_end(struct tree *t, uint64_t first, uint64_t *ret, struct ingestion_id *ret_last)
{
    const uint64_t damaged = atomic_exchange(&t->damaged, TREE_NO_TILE);
    uint64_t good = tiles_first(&t->own.tiles), end = t->own.tiles.end;

    end = damaged < end ? damaged : end;
    for (uint64_t step = 1; good < end; step *= 2) { /* it is usually near the end */
        const uint64_t tile = end - (step <= (end - good) / 2 ? step : (end - good + 1) / 2);
        struct ingestion_id last;
        const int e = is_in_log(t, tile, first, &last);

        if (e < 0)
            return e;
        if (e == 0) {
            end = tile;
        } else {
            good = tile + 1;
            *ret_last = last;
        }
        step = step < end ? step : end;
    }
    *ret = good;
    return 0;
}

static int resume(struct tree *t, uint64_t first)
{
    struct tiles *tiles = &t->own.tiles;
    struct ingestion_id last = { 0 };
    uint64_t witness = tiles->witness, end;
    int e = 0;

    hide(t);
    t->based_on = t->looked_for = 0;
    if (tiles->base.first != 0 && tiles->base.index + 1 >= first)
        e = read_witness(t, tiles->base.index + 1, &witness);
    if (tiles->base.first == 0 || e == -EAGAIN || witness != tiles->witness)
        return begin_anew(t, first);
    e = e ?: find_end(t, first, &end, &last);
    if (e == 0 && t->log.history(t->log.arg) != t->own.history)
        return -ESTALE;
    e = e ?: tiles_cut(tiles, end);
    t->own.now = tiles->base;
    if (e == 0 && last.index != 0) {
        t->own.now.index = last.index - 1;
        e = tree_read_frontier(t, end, &t->own.now);
    }
    if (e == 0)
        follow(t, last.index != 0 ? last.slot + 1 : 0);
    return e;
}

/* Does the tree give way to one with another beginning? Once a checkpoint has named it, it takes no
 * hashes from anybody, or this node would sign what it has not computed. It then gives way only to
 * a tree that begins with the log, for which *stated is made empty. */
static bool gives_way(const struct tree *t, uint64_t first, struct frontier *stated)
{
    if (stated->first == t->own.now.first)
        return false;
    if (stated->first == first)
        frontier_init(stated, first);
    return stated->first == first || (first > 1 && !t->own.tiles.is_named);
}

/* Returns 1 if a frontier within the tree has the tree's own hashes for all full tiles. */
static int fits_tiles(struct tree *t, const struct frontier *f)
{
    struct frontier own;
    const int e = tree_read_frontier(t, f->size / TILE_LEAVES, &own);

    for (unsigned level = TILE_LEVEL; e == 0 && level < MERKLE_LEVELS; level++) {
        if ((f->size >> level & 1) && !merkle_same(&own.hash[level], &f->hash[level]))
            return 0;
    }
    return e ?: 1;
}

/* Moves the base to the log's beginning. A new node may learn the frontier there only after it has
 * begun without. That happens once for each beginning, so a checkpoint has the last word. */
static int move_base(struct tree *t, uint64_t first)
{
    struct tiles *tiles = &t->own.tiles;
    struct frontier base;
    uint64_t witness = 0;
    int e;

    if (first == t->based_on || first == t->looked_for || t->own.now.index < first)
        return 0;
    t->looked_for = first;
    if (!find_beginning(t, first, &base))
        return 0;
    t->based_on = first;
    if (base.first != tiles->base.first)
        return gives_way(t, first, &base) ? begin_with(t, &base) ?: 1 : 0;
    if (base.index < tiles->base.index)
        return begin_with(t, &base) ?: 1;
    if (base.index == tiles->base.index || base.size > t->own.now.size ||
        base.size < tiles->base.size)
        return 0;
    if ((e = fits_tiles(t, &base)) <= 0)
        return e;
    e = read_witness(t, first, &witness);
    hide(t);
    return e ?: tiles_trim(tiles, &base, witness);
}

/* --- records ---------------------------------------------------------------------------------- */

static int take_events(struct tree *t)
{
    const struct follower *f = &t->follower;
    struct ingestion_id at = { f->record.term >> CLUSTER_EPOCH_SHIFT, f->record.index,
                               f->next_slot };
    struct tree_state *s = &t->own;

    for (; at.slot < f->view.header->events; at.slot++) {
        const struct block_desc *d = &f->view.desc[at.slot];
        const struct merkle_hash leaf = merkle_leaf(&at, f->view.payload + d->offset, d->bytes);
        const unsigned i = s->now.size % TILE_LEAVES;
        const int e = i == TILE_LEAVES - 1 ? tiles_add(&s->tiles, &s->now, leaf, &at) : 0;

        if (e < 0)
            return e;
        s->open.hash[i] = leaf;
        s->open.place[i] = tree_place(&at);
        frontier_append(&s->now, 0, leaf);
    }
    return 0;
}

/* Only a tree with another beginning is replaced, and then this returns 1. Any other difference is
 * for the checkpoints' checks to report. */
static int take_frontier(struct tree *t, uint64_t first)
{
    const struct follower *f = &t->follower;
    struct frontier stated;

    if (t->config.frontier_of == NULL || !t->config.frontier_of(&f->record, f->payload, &stated))
        return 0;
    if (stated.first == t->own.now.first)
        return tiles_set_named(&t->own.tiles);
    if (stated.index + 1 < first || stated.index >= f->next || !gives_way(t, first, &stated))
        return 0;
    return begin_with(t, &stated) ?: 1;
}

/* Returns 1 if there are more records. */
static int take_records(struct tree *t, uint64_t first)
{
    struct follower *f = &t->follower;

    for (size_t bytes = 0; bytes < TURN_BYTES;) {
        int e = follower_read(f, &t->log);

        if (e != FOLLOWER_READ)
            return e < 0 ? e : 0;
        bytes += LOG_ALIGN + f->record.payload_bytes;
        e = f->record.type == LOG_EVENTS ? take_events(t) : take_frontier(t, first);
        if (e != 0)
            return e;
        if (f->record.type == LOG_BEGINS)
            t->looked_for = 0;
        t->own.now.index = f->next;
        follower_pass(f);
    }
    return 1;
}

static int take_turn(struct tree *t)
{
    const uint64_t history = t->log.history(t->log.arg);
    uint64_t first;
    int e = 0;

    t->follows &= history == t->own.history && t->damaged == TREE_NO_TILE;
    if (t->follows && !follower_is_due(&t->follower, &t->log))
        return 0;
    first = t->log.first(t->log.arg);
    if (first == 0 || t->log.last(t->log.arg) < first)
        return -EAGAIN;
    t->own.history = history;
    if (t->own.tiles.fd < 0)
        e = tiles_open(&t->own.tiles, t->config.dir);
    if (e == 0 && !t->follows)
        e = resume(t, first);
    if (e == 0 && t->follower.next < first)
        e = begin_anew(t, first);
    e = e ?: take_records(t, first);
    return e < 0 ? e : move_base(t, first) ?: e;
}

/* Returns the time until the next turn. */
static uint64_t work(struct tree *t)
{
    const bool is_on = t->config.is_on(t->config.arg);
    const int e = is_on ? take_turn(t) : -EAGAIN;
    const bool is_damaged = e == -EILSEQ && t->damaged != TREE_NO_TILE;
    const bool fails = e < 0 && e != -EAGAIN && e != -ESTALE && e != -ENOENT && !is_damaged;

    t->follows &= e >= 0;
    pthread_mutex_lock(&t->thread.lock);
    if (t->follows && t->follower.next_slot == 0)
        t->shown = t->own;
    else if (e == -EAGAIN)
        t->shown.now.first = 0;
    t->problem[0] = '\0';
    if (fails)
        snprintf(t->problem, sizeof t->problem,
                 "tree: it cannot go on after record %" PRIu64
                 ", so newer events have no proofs: %s",
                 t->own.now.index, strerror(-e));
    pthread_mutex_unlock(&t->thread.lock);
    if (t->log.rest != NULL)
        t->log.rest(t->log.arg);
    return e > 0 || is_damaged ? 0 : fails ? REST_NS : LOOK_NS;
}

bool tree_do_work(struct tree *t) { return work(t) == 0; }

static void run(void *arg)
{
    struct tree *t = arg;
    uint64_t pause_ns;

    (void)setpriority(PRIO_PROCESS, (id_t)gettid(), NICENESS);
    do
        pause_ns = work(t);
    while (thread_sleep_until(&t->thread, pause_ns > 0 ? clock_monotonic_ns() + pause_ns : 0));
}

int tree_now(struct tree *t, struct frontier *ret)
{
    bool has;

    pthread_mutex_lock(&t->thread.lock);
    has = t->shown.now.first != 0 && t->shown.history == t->log.history(t->log.arg);
    if (has)
        *ret = t->shown.now;
    pthread_mutex_unlock(&t->thread.lock);
    return has ? 0 : -EAGAIN;
}

bool tree_problem(struct tree *t, char *ret, size_t bytes)
{
    pthread_mutex_lock(&t->thread.lock);
    snprintf(ret, bytes, "%s", t->problem);
    pthread_mutex_unlock(&t->thread.lock);
    return ret[0] != '\0';
}

/* --- start and stop --------------------------------------------------------------------------- */

int tree_open(struct tree **ret, const struct tree_config *config, const struct record_source *log)
{
    struct tree *t = calloc(1, sizeof *t);

    if (t == NULL)
        return -ENOMEM;
    t->config = *config;
    t->log = *log;
    t->own.tiles.dir = t->own.tiles.fd = -1;
    t->follower.last = UINT64_MAX;
    t->damaged = TREE_NO_TILE;
    *ret = t;
    return 0;
}

int tree_start(struct tree *t) { return thread_start(&t->thread, "sluice-tree", run, t); }

void tree_stop(struct tree *t)
{
    if (t != NULL)
        thread_stop(&t->thread, NULL);
}

void tree_close(struct tree *t)
{
    if (t == NULL)
        return;
    tree_stop(t);
    follower_fini(&t->follower);
    tiles_close(&t->own.tiles);
    free(t);
}
