/*
 * tree.c - follows the log, and adds its events to the tree. It finds out where to go on after a
 * start or a failover, and moves its base with the log's beginning.
 */
#include "audit/tree/tree_private.h"

#include <inttypes.h>
#include <string.h>
#include <sys/param.h>

#define SEARCH_NS_MIN (2 * NS_PER_S)
#define SEARCH_NS_MAX (24 * 3600 * NS_PER_S)

static void hide(struct tree *t)
{
    pthread_mutex_lock(&t->lock);
    t->shown.now.first = 0;
    t->generation++;
    pthread_mutex_unlock(&t->lock);
}

/* The signer waits for this. */
static void show(struct tree *t)
{
    const struct frontier *now = &t->own.now, *was = &t->shown.now;
    const bool is_news = now->first != was->first || now->index != was->index;

    if (!t->is_whole)
        return;
    assert(now->size / TILE_LEAVES == t->own.tiles.end && now->size >= t->own.tiles.base.size);
    pthread_mutex_lock(&t->lock);
    t->shown = t->own;
    pthread_mutex_unlock(&t->lock);
    if (is_news)
        jobs_tell(JOB_ON_CONSUMER);
}

/* --- where it goes on ------------------------------------------------------------------------- */

/* The mark of the record after a base. Another history or cluster has another one. An archived
 * record is not read for that, and leaves *ret as it is. */
static int read_witness(struct tree *t, uint64_t index, uint64_t *ret)
{
    struct log_record r;
    const void *payload;
    int e;

    if (index <= tree_archived(&t->log))
        return 0;
    e = t->log.get(t->log.arg, index, &r, &payload);
    if (e == 0)
        *ret = r.time_ns ^ r.term;
    return e;
}

int tree_begin_with(struct tree *t, const struct frontier *base)
{
    uint64_t witness = 0;
    const int e = read_witness(t, base->index + 1, &witness);

    hide(t);
    return e ?: tiles_begin(&t->own.tiles, base, witness) ?: CONSUMER_LOAD;
}

/* If nobody has said how the tree was at the log's beginning, a new one begins there. It gives way
 * to the first frontier that a record states. */
static int begin_anew(struct tree *t, uint64_t first)
{
    struct frontier base;

    if (!tree_find_beginning(t, first, &base))
        frontier_init(&base, first);
    return tree_begin_with(t, &base);
}

/* Drops the tiles that end after this record. A damaged row counts as one of them. */
static int take_back(void *arg, enum follow_code why, uint64_t kept)
{
    struct tree *t = arg;
    uint64_t good = tiles_first(&t->own.tiles), end = t->own.tiles.end;

    if (kept <= t->own.tiles.base.index)
        return MIN(begin_anew(t, t->log.first(t->log.arg)), 0);
    while (good < end) {
        const uint64_t tile = good + (end - good) / 2;
        struct ingestion_id last;
        struct merkle_hash hash;
        const int e = tiles_get(&t->own.tiles, TILE_LEVEL, tile, &hash, &last);

        if (e < 0 && e != -EILSEQ)
            return e;
        if (e == 0 && last.index <= kept)
            good = tile + 1;
        else
            end = tile;
    }
    return tiles_cut(&t->own.tiles, good);
}

/* Are the files those of this log? Begins anew if not. */
static int check_base(struct tree *t)
{
    const struct tiles *tiles = &t->own.tiles;
    const uint64_t first = t->log.first(t->log.arg);
    uint64_t witness = tiles->witness;
    int e = 0;

    if (first == 0)
        return -EAGAIN;
    if (tiles->base.first != 0 && tiles->base.index + 1 >= first)
        e = read_witness(t, tiles->base.index + 1, &witness);
    if (tiles->base.first == 0 || e == -EAGAIN || witness != tiles->witness)
        e = begin_anew(t, first);
    return MIN(e, 0);
}

/* Goes to the end of the last good tile. -EILSEQ: it has found a damaged row. */
static int try_to_resume(struct tree *t, struct ingestion_id *ret_last)
{
    struct tiles *tiles = &t->own.tiles;
    const uint64_t damaged = atomic_exchange(&t->damaged, TREE_NO_TILE);
    const uint64_t end = MAX(MIN(damaged, tiles->end), tiles_first(tiles));
    struct merkle_hash hash;
    int e = tiles_cut(tiles, end);

    t->own.now = tiles->base;
    t->own.open = (struct leaves){ .error = 0 };
    *ret_last = (struct ingestion_id){ 0, tiles->base.index, POSITION_RECORD_END };
    if (e < 0 || end == tiles_first(tiles))
        return e;
    e = tiles_get(tiles, TILE_LEVEL, end - 1, &hash, ret_last);
    if (e == -EILSEQ)
        t->damaged = end - 1;
    return e ?: tree_read_frontier(t, end, &t->own.now);
}

static int resume(struct tree *t, struct ingestion_id *ret_last)
{
    int e;

    do
        e = try_to_resume(t, ret_last);
    while (e == -EILSEQ && t->damaged != TREE_NO_TILE);
    t->is_whole = e == 0 && ret_last->slot >= POSITION_RECORD_END;
    t->own.now.index = ret_last->index - (ret_last->slot < POSITION_RECORD_END);
    return e;
}

static int load(void *arg, struct consumer_place *ret)
{
    struct tree *t = arg;
    const bool has_passed = t->has_passed && t->own.history == t->consumer.history;
    struct ingestion_id last = { 0, t->own.now.index, POSITION_RECORD_END };
    int e = t->own.tiles.fd < 0 ? tiles_open(&t->own.tiles, t->config.dir) : 0;

    t->has_passed = false;
    *ret = (struct consumer_place){ .at = last };
    if (has_passed)
        return 0;
    hide(t);
    t->own.history = t->consumer.history;
    t->based_on = t->looked_for = t->stated = t->fetched_size = 0;
    t->is_past_hole = false;
    t->edge_size = UINT64_MAX;
    e = e ?: check_base(t) ?: resume(t, &last);
    if (e == 0 && (e = tree_fetch(t, t->own.now.index + 1)) > 0) {
        e = resume(t, &last);
        t->fetched_size = t->own.now.size;
    }
    (void)tree_is_behind_loss(t, t->own.now.first); /* the signer has to know that hole */
    t->unread = t->own.now.index;
    ret->at = last;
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

int tree_fits_tiles(struct tree *t, const struct frontier *f)
{
    struct frontier own;
    const int e = tree_read_frontier(t, f->size / TILE_LEAVES, &own);

    for (unsigned level = TILE_LEVEL; e == 0 && level < MERKLE_LEVELS; level++) {
        if ((f->size >> level & 1) && !merkle_same(&own.hash[level], &f->hash[level]))
            return 0;
    }
    return e ?: 1;
}

/* The rows stay if only leaves of the open tile are missed. */
static int missed(void *arg, uint64_t from, uint64_t first)
{
    struct tree *t = arg;
    struct frontier base;
    uint64_t witness = 0;
    int e = tree_finish_events(t);

    if (e < 0)
        return e;
    if (!tree_find_beginning(t, first, &base) || base.first != t->own.now.first ||
        base.size < t->own.now.size || base.size / TILE_LEAVES != t->own.tiles.end ||
        tree_fits_tiles(t, &base) != 1)
        return begin_anew(t, first);
    e = read_witness(t, first, &witness) ?: tiles_trim(&t->own.tiles, &base, witness);
    return e ?: CONSUMER_LOAD;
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
    if (tree_is_behind_loss(t, tiles->base.first) && tiles->base.first > first)
        frontier_init(&base, tiles->base.first);
    else if (!tree_find_beginning(t, first, &base))
        return 0;
    t->based_on = first;
    if (base.first != tiles->base.first)
        return gives_way(t, first, &base) ? tree_begin_with(t, &base) : 0;
    if (base.index < tiles->base.index)
        return t->hole == 0 ? tree_begin_with(t, &base) : 0;
    if (base.index == tiles->base.index || base.size > t->own.now.size ||
        base.size < tiles->base.size)
        return 0;
    if ((e = tree_fits_tiles(t, &base)) <= 0)
        return e;
    e = tree_fill_edges(t, tiles->end) ?: read_witness(t, first, &witness);
    hide(t);
    return e ?: tiles_trim(tiles, &base, witness);
}

/* Moves the base as far back as possible if the log states no frontier for its beginning, since
 * events in front of the base have no proofs. Packs and spans may become readable later, so the
 * search is repeated less and less often. A hole has its own problem and its own retries. */
static int reach_back(struct tree *t, uint64_t first)
{
    const struct frontier *base = &t->own.tiles.base;
    struct tree_searched *s = &t->searched;
    struct frontier earliest = *base;
    int e;

    if (base->index < first || base->first > first || t->based_on == first || t->hole != 0) {
        t->unproved = s->first = 0;
        return 0;
    }
    if (s->first != first || s->base != base->index)
        *s = (struct tree_searched){ first, base->index, .wait_ns = SEARCH_NS_MIN };
    else if (t->unproved == 0)
        return 0;
    if (job_now_ns(&t->job) >= s->again_ns) {
        e = tree_find_earliest(t, first, &earliest);
        if (earliest.size < base->size && t->log.history(t->log.arg) == t->own.history)
            return tree_begin_with(t, &earliest);
        t->unproved = e != 0 ? base->index : 0;
        s->again_ns = job_now_ns(&t->job) + s->wait_ns;
        s->wait_ns = MIN(2 * s->wait_ns, SEARCH_NS_MAX);
    }
    job_due(&t->job, s->again_ns);
    return 0;
}

uint64_t tree_unproved(const struct tree *t) { return t->unproved; }

/* --- records ---------------------------------------------------------------------------------- */

/* A checkpoint of this record competes with those in the later records, and a load may have gone on
 * behind some of them. Records that are pruned or whose pack is away cannot count. */
static int recall_stated(struct tree *t, uint64_t index)
{
    for (uint64_t i = MAX(index + 1, t->log.first(t->log.arg)); i <= t->unread; i++) {
        struct log_record r;
        const void *payload;
        struct frontier f;
        const int e = job_stops(&t->job) ? -EAGAIN : t->log.get(t->log.arg, i, &r, &payload);

        if (tree_is_hole(e))
            i = MAX(i, tree_archived(&t->log));
        else if (e < 0)
            return e;
        else if (t->config.frontier_of(&r, payload, &f) && f.first == t->own.now.first)
            t->stated = MAX(t->stated, f.index);
        job_progress(&t->job);
    }
    t->unread = MIN(t->unread, index);
    return 0;
}

static bool has_fetched_edge(struct tree *t, uint64_t size)
{
    struct edge edge;
    uint64_t at;

    if (size >= t->fetched_size)
        return false;
    at = tiles_find_edge(&t->own.tiles, size);
    return size % TILE_LEAVES == 0 ||
           (tiles_get_edge(&t->own.tiles, &at, &edge) && edge.size == size);
}

/* Only a tree with another beginning is replaced, and then this returns CONSUMER_LOAD. Any other
 * difference is for the checkpoints' checks to report. */
static int take_frontier(struct tree *t, const struct log_record *r, const void *payload)
{
    struct frontier stated;
    uint64_t first;
    int e;

    if (t->config.frontier_of == NULL || !t->config.frontier_of(r, payload, &stated))
        return 0;
    /* Its edge came with the tiles, so the archive need not be read for a signer that lagged. */
    if (stated.first == t->own.now.first && has_fetched_edge(t, stated.size)) {
        t->stated = MAX(t->stated, stated.index);
        return tiles_set_named(&t->own.tiles);
    }
    if ((e = recall_stated(t, stated.index)) < 0)
        return e;
    if (stated.first == t->own.now.first) {
        /* One that a later checkpoint has overtaken is not listed, and would cut off its edge. */
        if (stated.index < t->stated)
            return 0;
        t->edge_size = MAX(t->edge_size, stated.size);
        t->has_new_edge = true;
        t->stated = stated.index;
        return tiles_set_named(&t->own.tiles) ?: tree_note_edge(t, stated.index, stated.size);
    }
    /* The signer reads no further than the tree, so it waits too. */
    if (tree_awaits_loss(t, stated.first)) {
        t->has_passed = true;
        return job_fail(&t->job, -EAGAIN,
                        "this node has yet to note the loss of the records up to %" PRIu64,
                        stated.first - 1);
    }
    /* The first checkpoint that covers an accepted loss decides which tree goes on. */
    if (stated.first > t->own.now.first && tree_is_behind_loss(t, stated.first))
        return t->stated + 1 < stated.first && stated.first <= r->index
                   ? tree_begin_behind(t, stated.first)
                   : 0;
    if (tree_is_behind_loss(t, t->own.now.first) &&
        (t->own.tiles.is_named || stated.index + 1 < t->own.now.first))
        return 0;
    first = t->log.first(t->log.arg);
    if (first == 0)
        return -EAGAIN;
    if (stated.index + 1 < first || stated.index >= r->index)
        return 0;
    if (gives_way(t, first, &stated))
        return tree_begin_with(t, &stated);
    /* The tree that goes on may itself have begun behind an earlier loss. */
    return !t->own.tiles.is_named && tree_is_behind_loss(t, stated.first)
               ? tree_begin_behind(t, stated.first)
               : 0;
}

static int take(void *arg, const struct log_record *r, const void *payload, uint32_t slot)
{
    struct tree *t = arg;
    int e = r->type == LOG_EVENTS ? tree_add_events(t, r, payload, slot) : tree_finish_events(t);

    if (e < 0 || r->type == LOG_EVENTS)
        return e;
    e = take_frontier(t, r, payload);
    assert(r->index == t->own.now.index + 1);
    if (r->type == LOG_BEGINS)
        t->looked_for = 0;
    t->is_whole = e == 0;
    t->own.now.index += e == 0;
    return e;
}

/* Retention asks for the frontier as soon as the hold has moved. */
static int save(void *arg, const struct consumer_place *place)
{
    struct tree *t = arg;
    const int e = tree_finish_events(t)
                      ?: t->has_new_edge ? tree_fill_edges(t, t->own.tiles.end)
                                         : 0;

    t->has_new_edge = false;
    show(t);
    return e;
}

static const struct consumer_kind consumer_kind = {
    .name = "tree",
    .load = load,
    .take_back = take_back,
    .missed = missed,
    .take = take,
    .save = save,
};

static int step(void *arg, struct job *j)
{
    struct tree *t = arg;
    struct consumer *c = &t->consumer;
    const uint64_t first = t->log.first(t->log.arg);
    int e, finished, moved;

    if (first == 0 || t->log.last(t->log.arg) < first) {
        hide(t);
        return 0;
    }
    if (!t->config.is_on(t->config.arg)) {
        hide(t);
        consumer_release(c);
        t->unproved = t->searched.first = 0;
        if (t->log.rest != NULL)
            t->log.rest(t->log.arg);
        return 0;
    }
    if (tree_hole_is_gone(t) || t->damaged != TREE_NO_TILE)
        c->is_loaded = t->has_passed = false;
    e = consumer_step(c, j, UINT64_MAX);
    assert(t->queue.tasks == 0 || !c->is_loaded);
    if ((finished = tree_finish_events(t)) < 0)
        e = finished;
    /* One failure may be chance. */
    if (tree_is_hole(e) && (t->hole != 0 || t->failed_at == t->own.now.index + 1 ||
                            tiers_hole_at(t->own.now.index + 1) != NULL))
        e = tree_pass_hole(t, e);
    t->failed_at = tree_is_hole(e) ? t->own.now.index + 1 : 0;
    moved = c->is_loaded && t->is_whole ? move_base(t, first) : 0;
    if (e == 0 && moved == 0 && c->is_loaded && t->is_whole)
        moved = reach_back(t, first);
    c->is_loaded &= moved == 0;
    if (c->is_loaded)
        show(t);
    consumer_show(c, j);
    if (moved != 0)
        e = moved;
    return e == -EILSEQ && t->damaged != TREE_NO_TILE ? 1 : e;
}

static const struct job_kind job_kind = {
    .name = "tree",
    .report = "tree_failed",
    .failure = "the tree cannot go on, so newer events have no proofs",
    .problem = "proofs",
    .priority = JOB_LOW,
    .events = JOB_ON_LOG | JOB_ON_SETTINGS,
    .pace_ns = 100 * NS_PER_MS,
    .retry_ns_min = 250 * NS_PER_MS,
    .retry_ns_max = 5 * NS_PER_S,
    .step = step,
    .pauses = true,
    .paces = true,
};

bool tree_do_work(struct tree *t) { return step(t, &t->job) > 0; }

int tree_now(struct tree *t, struct frontier *ret)
{
    bool has;

    pthread_mutex_lock(&t->lock);
    has = t->shown.now.first != 0 && t->shown.history == t->log.history(t->log.arg);
    if (has)
        *ret = t->shown.now;
    pthread_mutex_unlock(&t->lock);
    return has ? 0 : -EAGAIN;
}

/* --- start and stop --------------------------------------------------------------------------- */

int tree_open(struct tree **ret, const struct tree_config *config, const struct record_source *log)
{
    struct tree *t = calloc(1, sizeof *t);

    if (t == NULL)
        return -ENOMEM;
    t->config = *config;
    t->log = *log;
    t->own.tiles.dir = t->own.tiles.fd = t->own.tiles.edges_fd = -1;
    pthread_mutex_init(&t->lock, NULL);
    consumer_init(&t->consumer, &consumer_kind, t, &t->log, config->consumers);
    t->damaged = TREE_NO_TILE;
    *ret = t;
    return 0;
}

void tree_watch_losses(struct tree *t, uint64_t (*lost)(void *arg), void *arg)
{
    t->lost = lost;
    t->lost_arg = arg;
}

int tree_start(struct tree *t) { return job_start(&t->job, &job_kind, t); }

void tree_stop(struct tree *t)
{
    if (t != NULL)
        job_stop(&t->job);
}

void tree_close(struct tree *t)
{
    if (t == NULL)
        return;
    tree_stop(t);
    pthread_mutex_destroy(&t->lock);
    tiles_close(&t->own.tiles);
    for (unsigned i = 0; i < TREE_SLOTS_MAX; i++)
        free(t->hashing[i]);
    free(t);
}
