/*
 * pack_chain.c - follows the hash chain through the packs of a bucket.
 */
#include "archive/pack_chain.h"

#include <assert.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "archive/prefetch.h"
#include "base/alloc.h"
#include "base/text_fault.h"
#include "cluster/disk/stub.h"

/* A guess at the size of a pack's directory. A larger directory costs more requests. */
#define END_BYTES_MIN (16u << 10)
#define END_SHARE     256u /* of the pack */

#define FAIL(c, code, ...) text_fail((c)->call.why, BUCKET_WHY_BYTES, code, __VA_ARGS__)

struct walk {
    struct pack_chain *chain;
    struct catalog catalog;
    struct disk *stubs;
    uint64_t end;     /* the chain's last record so far */
    uint64_t segment; /* the first record of its last segment */
    size_t from;      /* no object before this one has a later record */

    struct prefetch *ahead; /* opens the catalog's objects from ahead_from on */
    size_t ahead_from;
    size_t ahead_next; /* the objects before this one are no longer in `ahead` */
};

#define EACH_UP_TO(o, w, index)                                                                    \
    for (struct catalog_object *o = (w)->catalog.at + (w)->from;                                   \
         o < (w)->catalog.at + (w)->catalog.n && o->first <= (index); o++)

static bool counts(const struct walk *w, const struct catalog_object *o)
{
    return o->last > w->end && !o->has[CATALOG_CUT] && !o->is_given_up &&
           (o->has[CATALOG_PACK] || o->has[CATALOG_ENTRY]);
}

static int rank(const struct catalog_object *o)
{
    return catalog_is_good(o) ? 3 : catalog_is_usable(o) ? 2 : o->has[CATALOG_PACK];
}

/* The best object that may continue the chain, and has not failed yet. */
static struct catalog_object *choose(const struct walk *w)
{
    struct catalog_object *best = NULL;

    EACH_UP_TO (o, w, w->end + 1) {
        if (counts(w, o) && o->notes.retry_ns == 0 &&
            (best == NULL || rank(o) > rank(best) ||
             (rank(o) == rank(best) && o->last > best->last)))
            best = o;
    }
    return best;
}

static int refuse_foreign(struct pack_chain *c, const char *name, const struct catalog_object *o)
{
    char other[BUCKET_NAME_BYTES];

    catalog_name(o, CATALOG_PACK, other);
    return FAIL(c, -EXDEV,
                "%s and %s are not of the same log: one of them belongs to another cluster, so "
                "move it away, with its entry in catalog/",
                other, name);
}

/* The chain's digest before a record of the pack, and that record's time. Nodes with different
 * segment sizes cut the same records differently, so it may be inside a frame. Returns 1 if
 * that frame is lost for good. */
static int place_before(struct pack_chain *c, struct object_reader *r, uint64_t index,
                        struct log_origin *ret)
{
    const struct pack_frame *f = pack_frame_of(r->pack, index);
    const struct pack_record *records;
    struct unpacker *u = NULL;
    char error[PACK_ERROR_BYTES] = "there is no memory";
    int e;

    ret->time_ns = f != NULL ? f->range.first_time_ns : 0;
    memcpy(ret->digest, f != NULL ? f->range.before : r->pack->range.after, SHA256_BYTES);
    if (f == NULL || f->range.first == index)
        return 0;
    if (r->object.thaw == BUCKET_LOST)
        return 1;
    e = unpacker_open(&u) ?: pack_read_frame(r->pack, &r->source, f, u, &records, error);
    if (e == 0) {
        ret->time_ns = records[index - f->range.first].record.time_ns;
        memcpy(ret->digest, records[index - f->range.first].before, SHA256_BYTES);
    }
    unpacker_close(u);
    return e == 0 ? 0 : r->error < 0 ? r->error : FAIL(c, e, "%s", error);
}

/* Verified packs that end within this one have to agree with it. Otherwise a long pack of another
 * cluster could take the place of all of them. */
static int check_link(const struct walk *w, struct object_reader *r, struct log_origin *ret_begin)
{
    struct pack_chain *c = w->chain;
    struct log_origin end;
    int e = place_before(c, r, w->end + 1, ret_begin);

    if (e == 0 && c->n > 0 &&
        memcmp(ret_begin->digest, c->at[c->n - 1].range.after, SHA256_BYTES) != 0)
        return refuse_foreign(c, r->object.name, &c->at[c->n - 1].object);
    EACH_UP_TO (o, w, r->pack->range.last) {
        if (e < 0 || o->last <= w->end || o->last > r->pack->range.last || !catalog_is_good(o))
            continue;
        e = place_before(c, r, o->last + 1, &end);
        if (e == 0 && memcmp(end.digest, o->digest, sizeof o->digest) != 0)
            return refuse_foreign(c, r->object.name, o);
    }
    return MIN(e, 0);
}

static int add_link(struct walk *w, const struct catalog_object *o, struct object_reader *r,
                    uint64_t time_ns)
{
    const struct pack *p = r->pack;
    const struct pack_segment *s = pack_segment_of(p, w->end + 1);
    struct pack_chain *c = w->chain;

    assert(p->range.first <= w->end + 1 && w->end < p->range.last); /* A6 */
    assert(c->n == 0 || c->at[c->n - 1].range.last == w->end);
    if (!ALLOC_GROW(c->at, c->room, c->n + 1))
        return FAIL(c, -ENOMEM, "there is no memory");
    c->at[c->n++] = (struct pack_chain_link){
        *o,
        p->range,
        w->end + 1,
        time_ns,
        .cuts_segment = s->range.first <= w->end || (s->previous_first ?: w->segment) != w->segment,
        .has_base = o->first == 1 || pack_section_of(p, o->first, CATALOG_BASE_SECTION) != NULL,
        .is_frozen = r->object.thaw != BUCKET_READABLE && !o->has[CATALOG_LOST],
        .lacks_version = strlen(r->object.version) >= sizeof c->at->version,
        .bytes = p->bytes,
        .sections_offset = p->sections_offset,
        .directory_offset = p->directory_offset,
    };
    if (!c->at[c->n - 1].lacks_version)
        strcpy(c->at[c->n - 1].version, r->object.version);
    w->end = o->last;
    w->segment = p->segment[p->segments - 1].range.first;
    return w->stubs != NULL && !o->is_recent
               ? pack_chain_write_file(c, w->stubs, r, p->directory_offset)
               : 0;
}

/* How much of a pack to fetch at once. A pack that no node has verified will be read whole. */
static uint64_t end_bytes(const struct catalog_object *o)
{
    if (!catalog_is_good(o) && o->bytes <= OBJECT_WINDOW_BYTES)
        return o->bytes;
    return END_BYTES_MIN + MIN(o->bytes / END_SHARE, OBJECT_WINDOW_BYTES);
}

/* Runs on any thread. */
static int open_object(const struct walk *w, const struct catalog_object *o,
                       struct bucket_call *call, struct object_reader *r)
{
    const struct pack_chain *c = w->chain;
    const int e = object_open_with_end(r, c->bucket, call, c->ring, o, NULL, end_bytes(o));

    return e == 0 && w->stubs != NULL ? object_load_from(r, r->pack->directory_offset) : e;
}

/* The directory is also kept decompressed. A pack that may be frozen is opened by its whole tail,
 * whose size is not known yet, but is seldom more than a quarter of the pack. */
static uint64_t weigh_ahead(void *arg, size_t item)
{
    const struct walk *w = arg;
    const struct catalog_object *o = &w->catalog.at[w->ahead_from + item];
    const bool may_be_frozen = o->has[CATALOG_TAIL] && o->storage_class[0] != '\0' &&
                               strncmp(o->storage_class, "STANDARD", 8) != 0;

    return 4 * end_bytes(o) + (may_be_frozen ? o->bytes / 4 : 0);
}

static int open_ahead(void *arg, size_t item, struct bucket_call *call, void *reader)
{
    const struct walk *w = arg;
    const struct catalog_object *o = &w->catalog.at[w->ahead_from + item];

    return catalog_is_usable(o) ? open_object(w, o, call, reader) : 0;
}

/* The chain mostly takes usable objects in the catalog's order, and those were opened ahead. */
static int try_object(struct walk *w, const struct catalog_object *o)
{
    const size_t at = (size_t)(o - w->catalog.at);
    struct pack_chain *c = w->chain;
    char name[BUCKET_NAME_BYTES];
    struct log_origin begin = { 0 };
    struct object_reader own, *r = &own;
    int e;

    if (at >= w->ahead_next && catalog_is_usable(o)) {
        e = prefetch_take(w->ahead, at - w->ahead_from);
        w->ahead_next = at + 1;
        r = prefetch_result(w->ahead);
        r->call = &c->call;
    } else {
        e = open_object(w, o, &c->call, r);
    }
    catalog_name(o, o->has[CATALOG_LOST] ? CATALOG_TAIL : CATALOG_PACK, name);
    if (e == -ENOENT)
        FAIL(c, e, "%s is missing", name);
    e = e ?: check_link(w, r, &begin);
    if (e == 0 && !catalog_is_good(o))
        e = object_verify(r, UINT64_MAX);
    e = e ?: add_link(w, o, r, begin.time_ns);
    object_close(r);
    return e;
}

/* No object continues the chain. Should one? */
static void note_end(const struct walk *w)
{
    struct pack_chain *c = w->chain;

    EACH_UP_TO (o, w, UINT64_MAX) {
        if (counts(w, o) && o->first > w->end + 1 && c->resumes == 0)
            c->resumes = o->first;
        c->is_broken |= counts(w, o) && (o->has[CATALOG_ENTRY] || c->resumes != 0 || c->n == 0);
    }
    if (c->is_broken && c->problem[0] == '\0')
        snprintf(c->problem, sizeof c->problem, "no pack has the records %" PRIu64 " to %" PRIu64,
                 w->end + 1, c->resumes - 1);
}

/* Has the chain gone on after the failover that has cut this pack? A clock may have been wrong, so
 * the epochs count, too. */
static bool is_overtaken(struct pack_chain *c, const struct catalog_object *o)
{
    const struct pack_chain_link *last = &c->at[c->n - 1];
    struct object_reader r;
    bool is;

    if (o->time_s < last->object.time_s)
        return true;
    is = object_open(&r, c->bucket, &c->call, c->ring, o) == 0 &&
         r.pack->range.last_term >> CLUSTER_EPOCH_SHIFT < last->range.last_term >>
             CLUSTER_EPOCH_SHIFT;
    object_close(&r);
    return is;
}

/* A cut pack may begin with records that the log has kept, and does not say where those end. So the
 * chain lacks them until the cluster has uploaded again. */
static void note_cut(const struct walk *w)
{
    struct pack_chain *c = w->chain;

    CATALOG_EACH (o, &w->catalog) {
        if (c->is_broken || !o->has[CATALOG_CUT] || o->last <= w->end ||
            (c->n > 0 && is_overtaken(c, o)))
            continue;
        c->is_broken = c->is_cut = true;
        snprintf(c->problem, sizeof c->problem,
                 "a failover has abandoned its packs from record %" PRIu64 " on", o->first);
    }
}

static int note_lost(const struct walk *w, uint64_t since)
{
    struct pack_chain *c = w->chain;
    const uint64_t begin = c->n > 0 && !c->is_selection ? c->at[0].range.first : 1;
    uint64_t first = begin;
    const int e = begin > MAX(since, 1) ? pack_chain_find_first(c, &w->catalog, begin, &first) : 0;

    c->lost = first < begin ? MAX(first, since) : 0;
    return e;
}

static int add_links(struct walk *w)
{
    struct pack_chain *c = w->chain;
    struct catalog_object *o;

    while ((c->n < c->links_max || c->links_max == 0) && (o = choose(w)) != NULL) {
        const int e = try_object(w, o);

        if (e < 0 && e != -EILSEQ && e != -ENOENT && (e != -EXDEV || catalog_is_good(o)))
            return e;
        o->notes.retry_ns = 1;
        if (e == 0 || c->problem[0] == '\0')
            snprintf(c->problem, sizeof c->problem, "%s", e < 0 ? c->call.why : "");
        while (w->from < w->catalog.n && !counts(w, &w->catalog.at[w->from]))
            w->from++;
        if (c->progress != NULL)
            c->progress(c->arg, w->from, w->catalog.n);
    }
    note_end(w);
    return 0;
}

static int follow(struct walk *w)
{
    const struct prefetch_list list = {
        w->catalog.n - w->from, sizeof(struct object_reader), w, weigh_ahead, open_ahead,
        pack_chain_release
    };
    int e;

    w->ahead_from = w->ahead_next = w->from;
    e = prefetch_start(&w->ahead, &list, w->chain->threads, &w->chain->call) ?: add_links(w);
    prefetch_stop(w->ahead);
    w->ahead = NULL;
    return e;
}

static int walk_from(struct walk *w, uint64_t since)
{
    const struct catalog_object *o;

    pack_chain_fini(w->chain);
    w->end = since > 0 ? since - 1 : 0;
    while (w->from < w->catalog.n && !counts(w, &w->catalog.at[w->from]))
        w->from++;
    if (w->from == w->catalog.n)
        return 0;
    o = since > 0 ? choose(w) : NULL; /* a damaged pack may begin before the one that replaces it */
    w->end = (o ?: &w->catalog.at[w->from])->first - 1;
    return follow(w) ?: note_lost(w, since);
}

static int remove_stub(void *disk, const struct pack_name *name) { return stub_remove(disk, name); }

/* A pack in front of the log's first record may be lost before the leader has given it up. */
static int pass_pruned(struct walk *w, uint64_t since)
{
    struct pack_chain *c = w->chain;
    bool has_kept = false;
    uint64_t first;
    int e = pack_chain_find_first(c, &w->catalog, UINT64_MAX, &first);

    if (e < 0 || first <= MAX(since, w->end + 1))
        return 0; /* the break is told */
    CATALOG_EACH (o, &w->catalog)
        has_kept |= o->last >= first && counts(w, o);
    if (!has_kept)
        return 0;
    e = w->stubs != NULL ? stub_list(w->stubs, remove_stub, w->stubs) : 0;
    return e < 0 ? FAIL(c, e, "cannot remove a stub: %s", strerror(-e)) : walk_from(w, first);
}

bool pack_chain_has_point(const struct pack_chain *c)
{
    const struct pack_range *end = c->n > 0 ? &c->at[c->n - 1].range : NULL;

    return end != NULL && (c->point_index > 0 ? c->point_index <= end->last
                                              : c->point_ns > 0 && c->point_ns < end->last_time_ns);
}

int pack_chain_read(struct pack_chain *c, uint64_t since, struct disk *stubs)
{
    struct walk w = { c, .stubs = stubs };
    int e;

    pack_chain_fini(c);
    e = catalog_list(&w.catalog, c->bucket, &c->call, 0) ?: walk_from(&w, since);
    if (e == 0 && c->is_broken && !c->is_selection && !pack_chain_has_point(c) &&
        (c->links_max == 0 || c->n < c->links_max))
        e = pass_pruned(&w, since);
    if (e == 0)
        note_cut(&w);
    catalog_fini(&w.catalog);
    return e;
}

void pack_chain_fini(struct pack_chain *c)
{
    free(c->at);
    c->at = NULL;
    c->n = c->room = c->resumes = c->lost = 0;
    c->is_broken = c->is_cut = false;
    c->problem[0] = '\0';
}
