/*
 * tree_fetch.c - spares the tree's job the archive. It takes tiles from the bucket, and passes
 * records that cannot be read. Both rest on a signed checkpoint. If there is none for records whose
 * loss was accepted, a new tree begins behind them.
 */
#include "audit/tree/tree_private.h"

#include <inttypes.h>
#include <limits.h>
#include <string.h>
#include <sys/param.h>

#include "base/file.h"
#include "base/report.h"
#include "audit/tree/signed_list.h"
#include "cluster/disk/packed.h"
#include "cluster/disk/stub.h"

#define SEARCH_RECORDS_MAX (1u << 22)
#define SEARCH_BYTES_MAX   (256u << 20) /* of the archive */
#define STUB_WAITS_MAX     6u
#define ANEW_NS            (5 * NS_PER_S) /* for a node that has the hashes to sign them */
#define HOLE_LOOK_NS_MIN   (5 * NS_PER_S)
#define HOLE_LOOK_NS_MAX   (3600 * NS_PER_S)

/* Goes backwards in stretches that double, and forwards in each, because the log is read ahead. */
uint64_t tree_find_stated(const struct tree *t, const struct record_source *log, uint64_t size_max,
                          struct frontier *ret)
{
    const uint64_t first = log->first(log->arg), archived = tree_archived(log);
    uint64_t end = log->last(log->arg) + 1, found = 0, bytes = 0;
    bool has_failed = first == 0 || t->config.frontier_of == NULL;

    for (uint64_t step = 1; found == 0 && !has_failed && end > first; step *= 2) {
        const uint64_t from =
            end - MIN(step, end - (end > archived + 1 ? MAX(first, archived + 1) : first));

        for (uint64_t i = from; i < end && !job_stops(&t->job); i++) {
            struct log_record r = { 0 };
            const void *payload;
            struct frontier f;

            if (log->get(log->arg, i, &r, &payload) < 0) {
                has_failed |= tiers_hole_at(i) == NULL;
            } else if (t->config.frontier_of(&r, payload, &f) && f.size <= size_max) {
                *ret = f;
                found = i;
            }
            bytes += i <= archived ? r.payload_bytes : 0;
        }
        has_failed |= step > SEARCH_RECORDS_MAX || bytes > SEARCH_BYTES_MAX;
        step = from == archived + 1 ? 1 : step;
        end = from;
    }
    return found;
}

/* --- tiles from the bucket -------------------------------------------------------------------- */

/* Spans are found from the last to the first, and used the other way. Its size follows each. */
struct stack {
    int fd;
    uint64_t bytes;
    struct buffer top;
};

static int push(struct stack *s)
{
    const uint64_t at = s->bytes, bytes = s->top.bytes;

    s->bytes += bytes + sizeof bytes;
    return file_write(s->fd, s->top.data, bytes, at)
               ?: file_write(s->fd, &bytes, sizeof bytes, at + bytes);
}

static int pop(struct stack *s, struct span *ret)
{
    uint64_t bytes;
    const int e = file_read(s->fd, &bytes, sizeof bytes, s->bytes - sizeof bytes);

    free(s->top.data);
    s->top = (struct buffer){ .data = e == 0 ? malloc(bytes) : NULL };
    if (s->top.data == NULL)
        return e ?: -ENOMEM;
    s->bytes -= bytes + sizeof bytes;
    return file_read(s->fd, s->top.data, bytes, s->bytes)
               ?: span_parse(ret, NULL, s->top.data, bytes);
}

/* Does the span, which has that size, go through the own tree's last full tile? */
static bool joins(struct tree *t, const struct span *span, uint64_t size)
{
    struct frontier f = span->from;

    for (uint32_t i = 0; f.size < size; i++)
        frontier_append(&f, TILE_LEVEL, span_row(span, i).hash);
    return tree_fits_tiles(t, &f) == 1;
}

/* Fetches the spans from the signed tree back to the own one, and then as many as there are down to
 * the size `lowest`. */
static int fetch_spans(struct tree *t, struct frontier f, uint64_t lowest, struct stack *s)
{
    const uint64_t own = t->own.tiles.end * TILE_LEAVES;
    bool has_joined = false;
    int e = 0;

    while (e == 0 && f.size >= lowest + TILE_LEAVES) {
        char name[SPAN_NAME_BYTES];
        struct span span;

        span_name(&f, name);
        s->top.bytes = 0;
        e = t->config.fetch(t->config.arg, &t->job, name, &s->top)
                ?: span_parse(&span, name, s->top.data, s->top.bytes);
        if (e < 0)
            return has_joined ? 0 : e;
        if (!has_joined && span.from.size <= own && !(has_joined = joins(t, &span, own)))
            return -EUCLEAN;
        f = span.from;
        e = push(s);
        job_progress(&t->job);
    }
    return e;
}

static int take_span(struct tiles *tiles, const struct span *span, uint64_t lowest)
{
    struct frontier f = span->from;
    struct edge edge;
    int e = 0;

    for (uint32_t i = 0; e == 0 && i < span->edges; i++) {
        if (span_edge(span, i, &edge) && edge.size >= lowest)
            e = tiles_put_edge(tiles, &edge);
    }
    for (uint32_t i = 0; e == 0 && i < span->tiles; i++) {
        const struct span_row row = span_row(span, i);
        const struct ingestion_id last = { row.epoch, row.place >> 16, (uint16_t)row.place };

        if (f.size >= lowest)
            e = tiles_add(tiles, &f, TILE_LEVEL, row.hash, &last);
        frontier_append(&f, TILE_LEVEL, row.hash);
    }
    return e;
}

/* A tree without rows also wants those in front of its base, to compare old checkpoints. */
int tree_fetch(struct tree *t, uint64_t next)
{
    struct tiles *tiles = &t->own.tiles;
    const bool is_new = tiles->end == tiles_first(tiles) && tiles->edges == 0;
    const uint64_t end = tiles->end, lowest = is_new ? 0 : end * TILE_LEAVES;
    struct stack s = { .fd = -1 };
    struct frontier f = { .size = UINT64_MAX };
    struct span span;
    struct log_record r;
    const void *payload;
    int e = -ENOENT;

    t->lacks_spans = true;
    if (t->config.fetch == NULL || (next > tree_archived(&t->log) && !(is_new && end > 0)))
        return 0;
    /* A new node gets its stubs one by one. After a restore, this opens the bucket with spans. */
    if (next <= tree_archived(&t->log) &&
        tree_is_hole(t->log.get(t->log.arg, tree_archived(&t->log), &r, &payload)) && is_new &&
        t->stub_waits++ < STUB_WAITS_MAX)
        return job_fail(&t->job, -EAGAIN, "the last archived record cannot be read yet");
    for (unsigned i = 0; i < TREE_CHECKPOINTS_TRIED && e == -ENOENT; i++) {
        if (tree_find_stated(t, &t->log, f.size - f.size % TILE_LEAVES - 1, &f) == 0 ||
            f.first != tiles->base.first || f.size < MAX(lowest + TILE_LEAVES, end * TILE_LEAVES))
            break;
        if (s.fd < 0 && (s.fd = file_create(tiles->dir, "spans")) < 0)
            return s.fd;
        s.bytes = 0;
        e = fetch_spans(t, f, lowest, &s);
    }
    t->lacks_spans = e == -ENOENT || e == -EBADMSG || e == -EILSEQ || e == -ENOKEY || e == -EACCES;
    if (e < 0 && e != -ENOENT && e != -ECANCELED)
        report_warn("tiles_not_fetched",
                    "the tree is made from the log, because the bucket's tiles cannot be used: %s",
                    e == -EUCLEAN ? "they are not of this node's tree" : strerror(-e));
    s.bytes = e == 0 ? s.bytes : 0;
    e = e == 0 && f.size / TILE_LEAVES > end ? t->config.trusts(t->config.arg, next, f.index) : 0;
    while (e == 0 && s.bytes > 0)
        e = pop(&s, &span) ?: take_span(tiles, &span, lowest);
    free(s.top.data);
    if (s.fd >= 0) {
        close(s.fd);
        (void)file_remove(tiles->dir, "spans");
    }
    return e ?: tiles->end > end;
}

/* --- holes ------------------------------------------------------------------------------------ */

/* The first checkpoint that covers the record. */
static bool find_after(struct tree *t, uint64_t index, struct frontier *ret)
{
    const uint64_t last = tree_find_stated(t, &t->log, UINT64_MAX, ret);

    if (last == 0 || ret->index < index)
        return false;
    for (uint64_t i = index + 1; i < last && !job_stops(&t->job); i++) {
        struct log_record r;
        const void *payload;
        struct frontier f;

        if (t->log.get(t->log.arg, i, &r, &payload) == 0 &&
            t->config.frontier_of(&r, payload, &f) && f.index >= index && f.first == ret->first) {
            *ret = f;
            break;
        }
    }
    return true;
}

/* Only leaves of the open tile become unknown, and the checkpoint's edge stands for them. */
static int pass_leaves(struct tree *t, const struct frontier *f)
{
    struct edge edge = { .known = f->size % TILE_LEAVES, .index = f->index, .size = f->size };
    uint64_t at = tiles_find_edge(&t->own.tiles, f->size);
    struct edge own;
    int e = 0;

    memcpy(edge.hash, f->hash, sizeof edge.hash);
    if (edge.known != 0) {
        const bool has = tiles_get_edge(&t->own.tiles, &at, &own) && own.size == f->size;

        if (has && own.index == f->index && (own.known & edge.known) == edge.known)
            edge = own;
        e = tiles_put_edge(&t->own.tiles, &edge);
        tree_mark_edge(&t->own.open, f->index, f->size);
    }
    if (e < 0)
        return e;
    t->own.open.error = -EREMOTEIO;
    t->own.now = *f;
    t->is_whole = t->has_passed = t->is_past_hole = true;
    return CONSUMER_LOAD;
}

static bool is_behind_hole(const struct record_source *log, uint64_t first)
{
    const struct tiers_hole *h;
    struct log_record r;
    const void *payload;

    /* The process learns of a hole when it opens the stub. */
    if (first > log->first(log->arg) && first - 1 <= tree_archived(log))
        (void)log->get(log->arg, first - 1, &r, &payload);
    h = tiers_hole_at(first - 1);
    return h != NULL && h->last == first - 1;
}

static bool is_behind_last_loss(const struct tree *t, uint64_t first)
{
    return first > 1 && t->lost != NULL && t->lost(t->lost_arg) == first - 1;
}

bool tree_is_behind_loss(struct tree *t, uint64_t first) { return is_behind_hole(&t->log, first); }

/* No mark will come for records that are pruned, or that this node has on its disk. */
bool tree_awaits_loss(struct tree *t, uint64_t first)
{
    return first > t->log.first(t->log.arg) && first - 1 <= tree_archived(&t->log) &&
           is_behind_last_loss(t, first) && !tree_is_behind_loss(t, first);
}

/* The first checkpoint lies among the records that the signer of the second had not seen. If one of
 * them is pruned or cannot be read, it may have been that one. */
int tree_is_void(struct tree *t, const struct record_source *log, const struct frontier *stated,
                 uint64_t at)
{
    struct frontier own, f;
    uint64_t behind;
    int e = tree_now(t, &own);

    if (e < 0 || own.first == stated->first)
        return e;
    behind = MAX(own.first, stated->first);
    if (!is_behind_hole(log, behind) &&
        !(behind <= log->first(log->arg) && is_behind_last_loss(t, behind)))
        return 0;
    for (uint64_t i = MAX(stated->index + 1, behind); e == 0 && i < at; i++) {
        struct log_record r;
        const void *payload;

        e = log->get(log->arg, i, &r, &payload)
                ?: t->config.frontier_of(&r, payload, &f) && f.first == own.first &&
                       f.index + 1 >= behind;
    }
    return e == -ENOENT || tree_is_hole(e) ? 1 : e;
}

int tree_begin_behind(struct tree *t, uint64_t first)
{
    struct frontier f;

    report_warn("tree_begins_anew",
                "the hashes of the events up to record %" PRIu64 " are lost with their pack, so a "
                "new tree begins, which does not extend earlier checkpoints: see "
                "docs/operate/proofs.md",
                first - 1);
    t->hole = 0;
    t->has_passed = false;
    frontier_init(&f, first);
    return tree_begin_with(t, &f);
}

/* The size of the tree at the end of the hole. -ENOENT: it cannot be known any more. */
static int size_after(struct tree *t, const struct tiers_hole *h, uint64_t *ret)
{
    const struct tiles *tiles = &t->own.tiles;
    struct ingestion_id at = { .index = t->own.now.index + 1 };
    uint64_t size = t->own.now.size, tile = tiles->end;
    struct merkle_hash hash;
    int e = 0;

    if (!t->is_whole || at.index != h->first) {
        do
            e = tile > tiles_first(tiles) ? tiles_get(tiles, TILE_LEVEL, --tile, &hash, &at) : 1;
        while (e == 0 && at.index >= h->first);
        at = e == 0 ? (struct ingestion_id){ 0, at.index, at.slot + 1 }
                    : (struct ingestion_id){ .index = tiles->base.index + 1 };
        size = e == 0 ? (tile + 1) * TILE_LEAVES : tiles->base.size;
    }
    if (e == -EILSEQ)
        t->damaged = tile;
    for (; e >= 0 && at.index < h->first; at.index++, at.slot = 0) {
        struct log_record r;
        struct block_view b;
        const void *payload;

        e = t->log.get(t->log.arg, at.index, &r, &payload);
        if (e < 0 && tiers_hole_at(at.index) != NULL)
            return -ENOENT;
        if (e == 0 && r.type == LOG_EVENTS && (e = block_view(&b, payload, r.payload_bytes)) == 0)
            size += b.header->events - at.slot;
    }
    *ret = size + h->events;
    return e < 0 ? e : at.index == h->first ? 0 : -ENOENT;
}

/* The frontier of a checkpoint whose own record is lost, from the rows and its edge. A failover may
 * have left a wrong edge, so it must fit the list of signed checkpoints beside the tree. */
static bool find_listed(struct tree *t, const struct tiers_hole *h, struct frontier *ret)
{
    char dir[PATH_MAX];
    struct edge edge;
    struct note n;
    uint64_t at;

    snprintf(dir, sizeof dir, "%s/..", t->config.dir);
    if (signed_before(dir, h->last + 1, &n) < 0 || n.epoch != h->epoch ||
        n.size / TILE_LEAVES != t->own.tiles.end)
        return false;
    at = tiles_find_edge(&t->own.tiles, n.size);
    *ret = t->own.now;
    if (!tiles_get_edge(&t->own.tiles, &at, &edge))
        return false;
    memcpy(ret->hash, edge.hash, TILE_LEVEL * sizeof *edge.hash);
    ret->size = n.size;
    ret->index = n.index;
    return signed_fits(&n, ret);
}

/* Finds the tree at the end of an accepted loss: the first checkpoint that covers it, or else one
 * within it that has all of its events. Returns 1, 0 if there is none, or an error. */
static int find_behind(struct tree *t, const struct tiers_hole *h, struct frontier *ret)
{
    const uint64_t last = t->log.last(t->log.arg);
    uint64_t size;
    int e;

    *ret = t->own.now;
    for (uint64_t i = h->last + 1; i <= last && !job_stops(&t->job); i++) {
        struct log_record r;
        const void *payload;
        struct frontier f;

        e = t->log.get(t->log.arg, i, &r, &payload);
        if (e < 0 && tiers_hole_at(i) == NULL) /* it may be one, so nothing is given up */
            return find_after(t, h->last, ret) ? 1 : e;
        if (e == 0 && t->config.frontier_of != NULL && t->config.frontier_of(&r, payload, &f)) {
            *ret = f;
            if (f.index >= h->last)
                return 1;
        }
        job_progress(&t->job);
    }
    if ((e = size_after(t, h, &size)) < 0)
        return e == -ENOENT ? 0 : e;
    if (t->own.now.size == size)
        *ret = t->own.now;
    return (ret->first == t->own.now.first && ret->size == size) ||
           (find_listed(t, h, ret) && ret->size == size);
}

static int find_stub(void *arg, const struct pack_name *name)
{
    struct pack_name *wanted = arg;
    const bool has = name->first <= wanted->first && wanted->first <= name->last;

    *wanted = has ? *name : *wanted;
    return has;
}

/* The pack of this record as a hole, although nobody has given it up. Its stub is beside the tree,
 * and counts too many events if a failover has cut it. */
static bool find_pack(struct tree *t, uint64_t index, struct tiers_hole *ret)
{
    struct pack_name name = { .first = index };
    struct packed *p = NULL;
    struct pack_cache cache = { .lock = PTHREAD_MUTEX_INITIALIZER };
    char dir[PATH_MAX];
    struct disk *d;

    *ret = (struct tiers_hole){ 0 };
    snprintf(dir, sizeof dir, "%.*s/log", (int)(strrchr(t->config.dir, '/') - t->config.dir),
             t->config.dir);
    if (disk_real_open_beside(&d, dir) < 0)
        return false;
    if (stub_list(d, find_stub, &name) > 0 && packed_open(&p, d, &cache, &name, NULL) == 0) {
        const struct pack_range *r = &p->pack->range;

        *ret =
            (struct tiers_hole){ r->first, r->last, r->events, segment_epoch(r->last_term), NULL };
    }
    packed_close(p);
    pack_cache_clear(&cache, true);
    d->ops->fini(d);
    return ret->last != 0 && ret->last == name.last;
}

/* Another node may still have the hashes. Its checkpoint ends the wait. */
static int give_up(struct tree *t, const struct tiers_hole *h)
{
    if (t->awaited != h)
        t->anew_ns = job_now_ns(&t->job) + ANEW_NS;
    t->awaited = h;
    if (job_now_ns(&t->job) >= t->anew_ns)
        return tree_begin_behind(t, h->last + 1);
    job_due(&t->job, t->anew_ns);
    return job_fail(&t->job, -EAGAIN, "another node may have the hashes of the lost records");
}

/* Goes on from that frontier, which stands for the records up to `last`. */
static int pass_to(struct tree *t, struct frontier f, uint64_t last, int error)
{
    int e;

    if (f.first == t->own.now.first ? f.size < t->own.now.size : t->own.tiles.is_named)
        return error;
    if (f.first != t->own.now.first || f.size / TILE_LEAVES != t->own.tiles.end) {
        f.index = last;
        return t->lacks_spans ? tree_begin_with(t, &f) : error;
    }
    e = tree_fits_tiles(t, &f) == 1 ? pass_leaves(t, &f) : error;
    if (e >= 0)
        t->own.now.index = last;
    return e;
}

int tree_pass_hole(struct tree *t, int error)
{
    const uint64_t hole = t->own.now.index + 1;
    const struct tiers_hole *lost = tiers_hole_at(hole);
    uint64_t last = lost != NULL ? lost->last : hole;
    struct tiers_hole pack;
    struct frontier f;
    int e = lost != NULL ? find_behind(t, lost, &f) : find_after(t, hole, &f);

    if (e == 0 && lost == NULL && find_pack(t, hole, &pack)) { /* it may have that checkpoint */
        e = find_behind(t, &pack, &f);
        last = pack.last;
    }
    if (t->log.history(t->log.arg) != t->own.history || job_stops(&t->job))
        return error;
    if (e <= 0) {
        t->has_passed = t->is_past_hole; /* or it would pass the same records again and again */
        return e == 0 && lost != NULL ? give_up(t, lost) : error;
    }
    if (f.first > hole && tree_is_behind_loss(t, f.first))
        return tree_begin_behind(t, f.first);
    e = pass_to(t, f, MAX(f.index, last), error);
    if (e < 0)
        return e;
    report_warn("tree_skipped",
                "record %" PRIu64
                " cannot be read, so the tree goes on from the signed checkpoint of record %" PRIu64
                ". Events in front of that may have no proofs on this node until it can",
                hole, f.index);
    t->hole = t->hole != 0 ? MIN(t->hole, hole) : hole;
    t->hole_wait_ns = HOLE_LOOK_NS_MIN;
    t->hole_look_ns = job_now_ns(&t->job) + t->hole_wait_ns;
    return e;
}

bool tree_hole_is_gone(struct tree *t)
{
    struct log_record r;
    const void *payload;

    if (t->hole == 0)
        return false;
    if (job_now_ns(&t->job) >= t->hole_look_ns) {
        if (!tree_is_hole(t->log.get(t->log.arg, t->hole, &r, &payload))) {
            t->hole = 0;
            return true;
        }
        t->hole_wait_ns = MIN(2 * t->hole_wait_ns, HOLE_LOOK_NS_MAX);
        t->hole_look_ns = job_now_ns(&t->job) + t->hole_wait_ns;
    }
    job_due(&t->job, t->hole_look_ns);
    return false;
}
