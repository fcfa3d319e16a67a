/*
 * pack_cache.c - three small caches for packs, each of which drops what was used longest ago or is
 * gone from the directory.
 */
#include "cluster/disk/pack_cache.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/alloc.h"
#include "base/job/budget.h"

#define LEAN_FRAMES 8u /* are kept near the memory limit, with only one stripe */

/* --- directories ------------------------------------------------------------------------------ */

static void trim_packs(struct pack_cache *c, unsigned keep)
{
    for (struct cached_pack **at = &c->packs, *p; (p = *at) != NULL;) {
        if (p->users > 0 || keep > 0) {
            keep -= p->users == 0;
            at = &p->next;
            continue;
        }
        *at = p->next;
        pack_close(p->pack);
        free(p);
    }
}

int pack_cache_get(struct pack_cache *c, uint64_t id, const struct byte_source *from,
                   struct keyring *ring, const struct pack **ret, char error[PACK_ERROR_BYTES])
{
    struct cached_pack **at = &c->packs, *p;

    pthread_mutex_lock(&c->lock);
    while ((p = *at) != NULL && p->id != id)
        at = &p->next;
    if (p != NULL) {
        *at = p->next;
    } else {
        int e;

        pthread_mutex_unlock(&c->lock);
        p = calloc(1, sizeof *p);
        e = p != NULL ? pack_open(&p->pack, from, ring, error) : -ENOMEM;
        if (e < 0) {
            free(p);
            return e;
        }
        p->id = id;
        pthread_mutex_lock(&c->lock);
    }
    p->users++;
    p->next = c->packs;
    c->packs = p;
    *ret = p->pack;
    pthread_mutex_unlock(&c->lock);
    return 0;
}

void pack_cache_put(struct pack_cache *c, const struct pack *pack)
{
    struct cached_pack *p;

    pthread_mutex_lock(&c->lock);
    for (p = c->packs; p->pack != pack; p = p->next)
        assert(p->next != NULL);
    assert(p->users > 0);
    p->users--;
    trim_packs(c, c->packs_max);
    pthread_mutex_unlock(&c->lock);
}

void pack_cache_close_packs(struct pack_cache *c)
{
    pthread_mutex_lock(&c->lock);
    trim_packs(c, 0);
    pthread_mutex_unlock(&c->lock);
}

/* --- frames ----------------------------------------------------------------------------------- */

static void trim_frames(struct pack_cache *c, unsigned keep)
{
    struct cached_frame **at = &c->frames, *f;

    for (; *at != NULL && keep > 0; keep--)
        at = &(*at)->next;
    while ((f = *at) != NULL) {
        *at = f->next;
        unpacker_close(f->unpacker);
        free(f);
    }
}

static void trim_stripes(struct pack_cache *c, size_t bytes_max)
{
    size_t kept = 0;

    for (struct cached_frame *f = c->frames; f != NULL; f = f->next) {
        const size_t bytes = unpacker_stripe_bytes(f->unpacker);

        if (kept > 0 && kept + bytes > bytes_max)
            unpacker_free_stripe(f->unpacker);
        else
            kept += bytes;
    }
}

/* Gives u the frame's stripe, or else the memory of a stripe that would have to make room for it.
 * The frames that were made of a stripe stay in the cache, for readers that follow closely. */
static void pass_stripe(struct pack_cache *c, const struct pack *p, const struct pack_frame *frame,
                        struct unpacker *u)
{
    struct unpacker *oldest = NULL;
    size_t kept = 0;

    if (unpacker_has_stripe(u, p, frame))
        return;
    for (struct cached_frame *f = c->frames; f != NULL; f = f->next) {
        const size_t bytes = unpacker_stripe_bytes(f->unpacker);

        if (unpacker_has_stripe(f->unpacker, p, frame)) {
            unpacker_swap_stripes(u, f->unpacker);
            return;
        }
        oldest = bytes > 0 ? f->unpacker : oldest;
        kept += bytes;
    }
    if (oldest != NULL && unpacker_stripe_bytes(u) == 0 &&
        kept + unpacker_stripe_bytes(oldest) * 3 / 2 > c->stripe_bytes_max) /* sizes differ */
        unpacker_swap_stripes(u, oldest);
}

struct cached_frame *pack_cache_take_frame(struct pack_cache *c, uint64_t id, const struct pack *p,
                                           const struct pack_frame *frame)
{
    const uint32_t number = (uint32_t)(frame - p->frame);
    struct cached_frame **at = &c->frames, *f;

    pthread_mutex_lock(&c->lock);
    for (unsigned n = 1; (f = *at) != NULL; at = &f->next, n++) {
        if (f->id == id && f->number == number)
            break;
        if (n == c->frames_max) {
            f->record = NULL;
            break;
        }
    }
    assert(c->frames_max > 0);
    if (f != NULL)
        *at = f->next;
    pthread_mutex_unlock(&c->lock);
    if (f == NULL && (f = calloc(1, sizeof *f)) != NULL && unpacker_open(&f->unpacker) < 0) {
        free(f);
        f = NULL;
    }
    if (f != NULL) {
        f->id = id;
        f->number = number;
    }
    if (f != NULL && f->record == NULL && pack_stripe_of(p, frame->range.first) != NULL) {
        pthread_mutex_lock(&c->lock);
        pass_stripe(c, p, frame, f->unpacker);
        pthread_mutex_unlock(&c->lock);
    }
    return f;
}

void pack_cache_give_frame(struct pack_cache *c, struct cached_frame *f)
{
    const bool is_lean = c->frames_max > LEAN_FRAMES && budget_is_spent(c->stripe_bytes_max);

    assert(f->unpacker != NULL);
    pthread_mutex_lock(&c->lock);
    f->next = c->frames;
    c->frames = f;
    trim_frames(c, is_lean ? LEAN_FRAMES : c->frames_max);
    trim_stripes(c, is_lean ? 0 : c->stripe_bytes_max);
    pthread_mutex_unlock(&c->lock);
}

/* --- lists of segments ------------------------------------------------------------------------ */

/* Is the list there? *ret is its place, or where it belongs. */
static bool find_list(const struct pack_cache *c, const struct pack_name *name, size_t *ret)
{
    size_t low = 0, high = c->lists;

    while (low < high) {
        size_t middle = low + (high - low) / 2;

        if (pack_name_compare(&c->list[middle].name, name) < 0)
            low = middle + 1;
        else
            high = middle;
    }
    assert(low <= c->lists);
    *ret = low;
    return low < c->lists && pack_name_compare(&c->list[low].name, name) == 0;
}

int pack_cache_list(struct pack_cache *c, const struct pack_name *name, struct segment_list *to)
{
    size_t i;
    int e;

    pthread_mutex_lock(&c->lock);
    e = find_list(c, name, &i) ? 0 : -ENOENT;
    if (e == 0 && !ALLOC_GROW(to->at, to->room, to->n + c->list[i].n + 1))
        e = -ENOMEM;
    if (e == 0) {
        memcpy(to->at + to->n, c->list[i].at, c->list[i].n * sizeof *to->at);
        to->n += c->list[i].n;
    }
    pthread_mutex_unlock(&c->lock);
    return e;
}

static uint32_t stored_bytes(const struct pack *p, const struct pack_segment *s)
{
    const struct pack_extent *last = &p->frame[s->frame + s->frames - 1].extent;
    const uint64_t sum = (p->bytes - p->sections_offset) / p->segments + last->offset +
                         last->bytes - p->frame[s->frame].extent.offset;

    return sum < UINT32_MAX ? (uint32_t)sum : UINT32_MAX;
}

int pack_list_segments(struct segment_list *to, const struct pack_name *name, const struct pack *p)
{
    assert(p->segments > 0);
    if (!ALLOC_GROW(to->at, to->room, to->n + p->segments))
        return -ENOMEM;
    for (const struct pack_segment *s = p->segment; s < p->segment + p->segments; s++) {
        /* A cut may have ended a stub inside a segment: see tiers_cut_stubs(). */
        if (s->range.first >= name->first &&
            (name->stub ? s->range.first : s->range.last) <= name->last)
            to->at[to->n++] =
                (struct segment){ .epoch = s->epoch,
                                  .first = s->range.first,
                                  .bytes = s->segment_bytes,
                                  .stored = stored_bytes(p, s),
                                  .tier = name->stub ? SEGMENT_COLD : SEGMENT_PACKED };
    }
    return 0;
}

void pack_cache_add_list(struct pack_cache *c, const struct pack_name *name,
                         const struct segment *at, size_t n)
{
    struct cached_list l = { *name, malloc((n + 1) * sizeof *at), n };
    size_t i;

    assert(!name->stub);
    if (l.at == NULL)
        return;
    memcpy(l.at, at, n * sizeof *at);
    pthread_mutex_lock(&c->lock);
    if (!find_list(c, name, &i) && ALLOC_GROW(c->list, c->lists_room, c->lists + 1)) {
        memmove(c->list + i + 1, c->list + i, (c->lists++ - i) * sizeof l);
        c->list[i] = l;
        l.at = NULL;
    }
    pthread_mutex_unlock(&c->lock);
    free(l.at);
}

void pack_cache_keep_lists(struct pack_cache *c, const struct pack_name *name, size_t n)
{
    size_t kept = 0, k = 0;

    pthread_mutex_lock(&c->lock);
    for (size_t i = 0; i < c->lists; i++) {
        while (k < n && pack_name_compare(&name[k], &c->list[i].name) < 0)
            k++;
        if (k < n && pack_name_compare(&name[k], &c->list[i].name) == 0)
            c->list[kept++] = c->list[i];
        else
            free(c->list[i].at);
    }
    c->lists = kept;
    pthread_mutex_unlock(&c->lock);
}

void pack_cache_clear(struct pack_cache *c, bool lists)
{
    if (lists)
        pack_cache_keep_lists(c, NULL, 0);
    pthread_mutex_lock(&c->lock);
    trim_frames(c, 0);
    if (lists) {
        trim_packs(c, 0);
        free(c->list);
        c->list = NULL;
        c->lists_room = 0;
    }
    pthread_mutex_unlock(&c->lock);
}
