/*
 * tiers.c - the operations of a disk that also opens and reads packed segments. All other files
 * are left to the disk below.
 */
#include "cluster/disk/tiers_private.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/text_fault.h"

#define FIRST_HANDLE (1 << 30) /* above all descriptors */

static_assert(TIERS_ERROR_BYTES == PACK_ERROR_BYTES, "the same sentences");

/* Subscribers at different positions take turns, so each one needs its frame to stay. */
static struct pack_cache readers = { .lock = PTHREAD_MUTEX_INITIALIZER,
                                     .packs_max = 16,
                                     .frames_max = 20,
                                     .stripe_bytes_max = 16u << 20 };

const char *tiers_strerror(int e)
{
    const bool ours = e == -EREMOTEIO || e == -ENOKEY || e == -EPROTONOSUPPORT;

    return ours && tiers_error()[0] != '\0' ? tiers_error() : strerror(-e);
}

bool tiers_is_packed(int file) { return file >= FIRST_HANDLE; }

struct packed *tiers_packed(struct disk *d, int file)
{
    assert(tiers_is_packed(file) && (size_t)(file - FIRST_HANDLE) < d->tiers->open_room);
    return d->tiers->open[file - FIRST_HANDLE];
}

int tiers_expect(struct disk *d, const struct pack_name *name, size_t n)
{
    struct tiers *t = d->tiers;
    struct pack_name *copy = n > 0 ? malloc(n * sizeof *copy) : NULL;

    if (n > 0 && copy == NULL)
        return -ENOMEM;
    free(t->name);
    t->name = n > 0 ? memcpy(copy, name, n * sizeof *copy) : NULL;
    t->names = n;
    t->knows_packs = false;
    return 0;
}

/* Stubs may overlap, and their segments may end at different records. A list may rely on any of
 * them, so the longest one is opened. */
int tiers_open_in(struct packed **ret, struct disk *d, const struct segment *s, bool stub)
{
    const struct tiers *t = d->tiers;
    struct packed *best = NULL;
    int result = -ENOENT;

    for (size_t i = 0; i < t->names && t->name[i].first <= s->first; i++) {
        struct packed *p;
        int e;

        if (t->name[i].stub != stub || t->name[i].last < s->first ||
            (best != NULL && (!stub || t->name[i].last <= packed_last(best))))
            continue;
        e = packed_open(&p, d, t->cache, &t->name[i], NULL);
        if (e < 0) {
            result = e != -ENOENT ? e : result;
            continue;
        }
        p->segment = pack_segment_of(p->pack, s->first);
        p->waits = t->waits;
        if (p->segment->range.first == s->first &&
            (p->segment->epoch == s->epoch || s->epoch == SEGMENT_STUB_EPOCH) &&
            (best == NULL || packed_last(p) > packed_last(best))) {
            packed_close(best);
            best = p;
        } else {
            packed_close(p);
        }
    }
    if (best == NULL)
        return result;
    *ret = best;
    return 0;
}

int tiers_hash_key(struct disk *d, const struct segment *s, uint8_t ret[HASH_KEY_BYTES])
{
    struct packed *p;
    int e = tiers_open_in(&p, d, s, false);

    if (e == -ENOENT)
        e = tiers_open_in(&p, d, s, true);
    if (e < 0)
        return e;
    memcpy(ret, p->pack->hash_key, HASH_KEY_BYTES);
    packed_close(p);
    return 0;
}

int tiers_archived_section(struct disk *d, const struct segment *s, const char *name, void **ret,
                           size_t *ret_bytes)
{
    const struct pack_section *section;
    struct packed *p;
    int e = tiers_open_in(&p, d, s, true);

    if (e < 0)
        return e;
    section = pack_section_of(p->pack, s->first, name);
    e = section != NULL ? pack_read_section(p->pack, &p->source, section, ret, packed_error())
                        : -ENODATA;
    if (e == 0)
        *ret_bytes = section->extent.plain_bytes;
    packed_close(p);
    return e;
}

/* Takes p. */
static int make_handle(struct tiers *t, struct packed *p)
{
    size_t slot = 0;

    assert(p->segment != NULL && t->opened <= t->open_room);
    while (slot < t->open_room && t->open[slot] != NULL)
        slot++;
    if (slot == t->open_room) {
        struct packed **more = reallocarray(t->open, slot + 1, sizeof *more);

        if (more == NULL) {
            packed_close(p);
            return -ENOMEM;
        }
        t->open = more;
        t->open_room++;
    }
    t->open[slot] = p;
    t->opened++;
    return FIRST_HANDLE + (int)slot;
}

static int open_packed(struct disk *d, const struct segment *s)
{
    struct packed *p = NULL;
    int e = tiers_open_in(&p, d, s, false);

    if (e == -ENOENT && d->tiers->reach >= TIERS_ALL && s->epoch != TIERS_LOST_EPOCH) {
        e = tiers_open_in(&p, d, s, true);
        e = e == -EILSEQ ? -EREMOTEIO : e; /* the stub will be fetched again */
    }
    return e < 0 ? e : make_handle(d->tiers, p);
}

int tiers_open_stub(struct disk *d, uint64_t index, struct segment *ret)
{
    struct tiers *t = d->tiers;
    struct packed *p;
    int e = -ENOENT;

    for (size_t i = 0; i < t->names; i++) {
        const struct pack_name *n = &t->name[i];

        if (!n->stub || n->first > index || n->last < index ||
            (e = packed_open(&p, d, t->cache, n, NULL)) < 0)
            continue;
        p->segment = pack_segment_of(p->pack, index);
        *ret = (struct segment){ .epoch = p->segment->epoch, .first = p->segment->range.first };
        return make_handle(t, p);
    }
    return e;
}

int tiers_open_copy(struct disk *d, uint64_t index, struct segment *ret)
{
    const int file = tiers_open_stub(d, index, ret);
    struct packed *p;
    int e;

    if (file >= 0)
        return file;
    e = packed_open_archived(&p, d, d->tiers->cache, index);
    if (e < 0)
        return e == -ENOENT ? file : e;
    *ret = (struct segment){ .epoch = p->segment->epoch, .first = p->segment->range.first };
    return make_handle(d->tiers, p);
}

static int open_file(struct disk *d, const char *name, bool create)
{
    const struct tiers *t = d->tiers;
    struct segment_list list;
    struct segment s;
    int file = t->below->open(d, name, create);

    if (file != -ENOENT || create || segment_parse_name(name, &s) != 1)
        return file;
    file = open_packed(d, &s);
    /* Packs may have been made, joined or renamed since the directory was read. */
    for (unsigned i = 0; (file == -ENOENT || file == -EILSEQ) && i < (t->beside ? 2u : 1u); i++) {
        file = tiers_read_names(&list, d);
        segment_list_fini(&list);
        if (file == 0)
            file = open_packed(d, &s);
    }
    /* A record after the base lacks its local file, not just a stub. */
    if (file == -ENOENT && (s.epoch == TIERS_LOST_EPOCH ||
                            (s.epoch == TIERS_AWAY_EPOCH && s.first >= tiers_first_local(d))))
        return text_fail(packed_error(), PACK_ERROR_BYTES, -EILSEQ,
                         "the file with the entries from index %" PRIu64 " on is missing", s.first);
    if (file == -ENOENT && s.epoch == TIERS_AWAY_EPOCH) {
        char why[PACK_ERROR_BYTES];

        snprintf(why, sizeof why,
                 "the entries from index %" PRIu64
                 " on are in the archive, and this node has not read its catalog yet",
                 s.first);
        return tiers_unavailable(why);
    }
    return file;
}

static void close_file(struct disk *d, int file)
{
    struct tiers *t = d->tiers;

    if (!tiers_is_packed(file)) {
        t->below->close(d, file);
        return;
    }
    assert(t->opened > 0);
    packed_close(tiers_packed(d, file));
    t->open[file - FIRST_HANDLE] = NULL;
    if (--t->opened == 0)
        pack_cache_clear(&t->own, false);
}

static int64_t read_file(struct disk *d, int file, void *buf, size_t bytes, uint64_t offset)
{
    int64_t n;

    if (!tiers_is_packed(file))
        return d->tiers->below->read(d, file, buf, bytes, offset);
    n = packed_read(tiers_packed(d, file), buf, bytes, offset);
    return n == -EILSEQ ? -EIO : n;
}

/* A frame is unpacked only when its bytes are waited for. */
static void read_begin(struct disk *d, struct disk_read *r)
{
    if (!tiers_is_packed(r->file))
        d->tiers->below->read_begin(d, r);
}

static int64_t read_wait(struct disk *d, struct disk_read *r)
{
    return tiers_is_packed(r->file) ? read_file(d, r->file, r->buf, r->bytes, r->offset)
                                    : d->tiers->below->read_wait(d, r);
}

static int64_t size(struct disk *d, int file)
{
    return tiers_is_packed(file) ? (int64_t)tiers_packed(d, file)->segment->segment_bytes
                                 : d->tiers->below->size(d, file);
}

/* Returns false if there is no memory. */
static bool note_pack(struct tiers *t, const char *text, bool exists)
{
    struct pack_name name, *more;
    size_t i = t->names;

    if (t->beside || !pack_name_parse(text, &name))
        return true;
    while (i > 0 && pack_name_compare(&t->name[i - 1], &name) >= 0)
        i--;
    if (exists == (i < t->names && pack_name_compare(&t->name[i], &name) == 0))
        return true;
    if (!exists) {
        memmove(t->name + i, t->name + i + 1, (--t->names - i) * sizeof name);
        return true;
    }
    more = reallocarray(t->name, t->names + 1, sizeof name);
    if (more == NULL)
        return false;
    t->name = more;
    memmove(more + i + 1, more + i, (t->names++ - i) * sizeof name);
    more[i] = name;
    return true;
}

/* The owner gives all local packs their names. It notes them, and so need not read the directory,
 * which may have a year of stubs. */
static int rename_file(struct disk *d, const char *from, const char *to)
{
    struct tiers *t = d->tiers;
    const int e = t->below->rename(d, from, to);

    if (e == 0 && !(note_pack(t, from, false) && note_pack(t, to, true)))
        (void)tiers_expect(d, NULL, 0);
    return e;
}

static int remove_file(struct disk *d, const char *name)
{
    const int e = d->tiers->below->remove(d, name);

    if (e == 0 || e == -ENOENT)
        (void)note_pack(d->tiers, name, false);
    return e;
}

void tiers_forget(struct disk *d)
{
    assert(d->tiers->opened == 0);
    pack_cache_clear(&d->tiers->own, true);
    (void)tiers_expect(d, NULL, 0);
    d->tiers->archived_first = 0;
}

static void fini(struct disk *d)
{
    struct tiers *t = d->tiers;

    tiers_forget(d);
    d->ops = t->below;
    d->tiers = NULL;
    pthread_mutex_destroy(&t->own.lock);
    free(t->open);
    free(t);
    d->ops->fini(d);
}

int tiers_attach(struct disk *d, bool beside)
{
    struct tiers *t = calloc(1, sizeof *t);

    assert(d->tiers == NULL);
    if (t == NULL)
        return -ENOMEM;
    t->below = d->ops;
    t->ops = *d->ops;
    t->ops.open = open_file;
    t->ops.close = close_file;
    t->ops.read = read_file;
    t->ops.read_begin = read_begin;
    t->ops.read_wait = read_wait;
    t->ops.size = size;
    t->ops.rename = rename_file;
    t->ops.remove = remove_file;
    t->ops.fini = fini;
    t->beside = beside;
    t->waits = true;
    t->own.packs_max = t->own.frames_max = 2;
    pthread_mutex_init(&t->own.lock, NULL);
    t->cache = &t->own;
    d->ops = &t->ops;
    d->tiers = t;
    return 0;
}

void tiers_set_reach(struct disk *d, enum tiers_reach reach)
{
    struct tiers *t = d->tiers;

    assert(reach <= TIERS_WHOLE);
    t->reach = reach;
    t->cache = reach != TIERS_LOCAL && t->beside ? &readers : &t->own;
}

void tiers_do_not_wait(struct disk *d) { d->tiers->waits = false; }

int tiers_find(struct disk *d, int file, uint64_t index, uint64_t *ret_offset)
{
    return packed_find(tiers_packed(d, file), index, ret_offset);
}

bool tiers_is_named(struct disk *d, int file, const char *name)
{
    const struct pack_file *f;
    int own;

    if (!tiers_is_packed(file))
        return disk_real_is_named(d, file, name);
    own = d->tiers->below->open(d, name, false);
    if (own >= 0)
        d->tiers->below->close(d, own);
    f = &tiers_packed(d, file)->file;
    return own < 0 && disk_real_is_named(d, f->file, f->text);
}
