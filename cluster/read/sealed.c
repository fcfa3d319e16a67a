/*
 * sealed.c - see sealed.h.
 */
#include "cluster/read/sealed.h"

#include <errno.h>
#include <fcntl.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/file.h"
#include "cluster/disk/file_list.h"
#include "cluster/disk/tiers_private.h"
#include "cluster/read/recent.h"

#define PACKED_PIECE     LOG_RECORD_BYTES_MAX /* a walk that ends early unpacks little in vain */
#define PLAIN_PIECE_MIN  (64u << 10)
#define LOADED_BYTES_MAX (SEALED_BUFFER_BYTES - LOG_RECORD_BYTES_MAX) /* of a walk's buffer */

static_assert(SEALED_NAME_BYTES == SEGMENT_NAME_BYTES, "both are a segment's name");
static_assert(LOADED_BYTES_MAX >= 2 * LOG_RECORD_BYTES_MAX, "a record fits behind another");
static_assert((int)SEALED_PACKED == SEGMENT_PACKED && (int)SEALED_COLD == SEGMENT_COLD &&
                  (int)SEALED_AWAY == SEGMENT_AWAY,
              "the same tiers");

/* A sector that cannot be read is damage, too. */
static int read_exactly(struct disk *d, int file, void *buf, size_t bytes, uint64_t offset)
{
    int64_t n;

    if (d == NULL)
        n = file_read(file, buf, bytes, offset);
    else if ((n = packed_read(tiers_packed(d, file), buf, bytes, offset)) >= 0)
        n = n == (int64_t)bytes ? 0 : -EILSEQ;
    return n == -EIO ? -EILSEQ : (int)n;
}

/* Returns the cache of recent records for a segment with a file of its own. Packs have another. */
static struct recent *cache_for(const struct disk *pack_disk)
{
    return pack_disk == NULL ? recent_of_process() : NULL;
}

/* --- the list --------------------------------------------------------------------------------- */

/* The memory behind sealed_list.at. Only its sole user may change it. */
struct entries {
    _Atomic unsigned users;
    struct sealed_segment at[];
};

/* The brief list that a node's threads share while the names of the files stay the same. */
static struct {
    pthread_mutex_t lock;
    uint64_t version; /* file_list_version() */
    struct sealed_list list;
} shared = { .lock = PTHREAD_MUTEX_INITIALIZER };

static struct entries *entries_of(const struct sealed_list *list)
{
    return list->at != NULL ? (void *)((char *)list->at - offsetof(struct entries, at)) : NULL;
}

/* Gives the list entries of its own, with room for so many more. */
static int make_writable(struct sealed_list *list, size_t more)
{
    struct sealed_list old = *list;
    const bool is_shared = old.at != NULL && entries_of(&old)->users > 1;
    struct entries *own =
        realloc(is_shared ? NULL : entries_of(&old), sizeof *own + (old.n + more) * sizeof *old.at);

    if (own == NULL)
        return -ENOMEM;
    own->users = 1;
    list->at = own->at;
    if (is_shared) {
        memcpy(own->at, old.at, old.n * sizeof *old.at);
        sealed_list_fini(&old);
    }
    return 0;
}

static bool get_shared(struct sealed_list *ret, uint64_t version)
{
    bool is_current;

    assert(version != 0);
    pthread_mutex_lock(&shared.lock);
    is_current = shared.version == version;
    if (is_current) {
        *ret = shared.list;
        entries_of(ret)->users++;
    }
    pthread_mutex_unlock(&shared.lock);
    return is_current;
}

static void share(const struct sealed_list *list, uint64_t version)
{
    struct sealed_list old = { 0 };

    assert(list->at != NULL);
    pthread_mutex_lock(&shared.lock);
    if (version > shared.version) {
        old = shared.list;
        shared.list = *list;
        shared.version = version;
        entries_of(list)->users++;
    }
    pthread_mutex_unlock(&shared.lock);
    sealed_list_fini(&old);
}

/* Was every pack readable? Otherwise the list may improve while the names stay the same. */
static bool is_complete(const struct segment_list *list)
{
    for (size_t i = 0; i < list->n; i++)
        if (list->at[i].epoch == TIERS_AWAY_EPOCH || list->at[i].epoch == TIERS_LOST_EPOCH)
            return false;
    return list->damaged[0] == '\0' && list->n > 0 && list->at[list->n - 1].tier == SEGMENT_PLAIN;
}

static struct sealed_segment sealed_of(const struct segment_list *list, const struct segment *s)
{
    struct sealed_segment ret = {
        .epoch = s->epoch, .first = s->first, .tier = s->tier, .stored = s->stored
    };

    if ((s->tier == SEGMENT_PACKED || s->tier == SEGMENT_COLD) && s->pack < list->packs)
        ret.pack = list->pack[s->pack];
    return ret;
}

static int join(struct sealed_list *ret, const struct segment_list *list)
{
    size_t k = 0;

    if (make_writable(ret, list->n) < 0)
        return -ENOMEM;
    for (size_t i = 0; i + 1 < list->n; i++) {
        const struct segment *s = &list->at[i], *next = &list->at[i + 1];
        struct sealed_segment *to = &ret->at[ret->n];

        if (next->first == s->first)
            continue;
        while (k < list->indexes && segment_compare(&list->index[k], s) < 0)
            k++;
        *to = sealed_of(list, s);
        to->next_epoch = next->epoch;
        to->next = next->first;
        to->has_index = k < list->indexes && segment_compare(&list->index[k], s) == 0;
        ret->n++;
    }
    ret->tail = sealed_of(list, &list->at[list->n - 1]);
    return 0;
}

static int read_list(struct sealed_list *ret, int dir, enum tiers_reach reach, uint64_t detail_last)
{
    struct segment_list list = { 0 };
    uint64_t version;
    bool is_shared;
    struct disk *d;
    int e = disk_real_open_at(&d, dir);

    *ret = (struct sealed_list){ 0 };
    if (e < 0)
        return e;
    tiers_set_reach(d, reach);
    d->tiers->lists_indexes = true;
    /* The version is taken first, so a shared list is never older than its version. */
    version = reach == TIERS_ALL && detail_last == 0 ? file_list_version(d) : 0;
    is_shared = version != 0 && get_shared(ret, version);
    if (!is_shared)
        e = detail_last == 0 ? tiers_list_reached(&list, d)
                             : segment_list_read_brief(&list, d, 0, detail_last);
    if (e == 0 && list.n > 0)
        e = join(ret, &list);
    if (e == 0 && version != 0 && is_complete(&list))
        share(ret, version);
    segment_list_fini(&list);
    d->ops->fini(d);
    return e;
}

int sealed_list_read(struct sealed_list *ret, int dir)
{
    return read_list(ret, dir, TIERS_ALL, UINT64_MAX);
}

int sealed_list_read_brief(struct sealed_list *ret, int dir)
{
    return read_list(ret, dir, TIERS_ALL, 0);
}

int sealed_list_read_local(struct sealed_list *ret, int dir)
{
    return read_list(ret, dir, TIERS_READER, 0);
}

bool sealed_is_stub(const struct sealed_segment *s) { return s->epoch == SEGMENT_STUB_EPOCH; }

struct sealed_segment sealed_segment_in(const struct sealed_segment *all,
                                        const struct pack_segment *at)
{
    struct sealed_segment s = *all;

    assert(at->range.first >= all->first && at->range.first < all->next);
    s.epoch = at->epoch;
    s.first = at->range.first;
    if (at->range.last + 1 < all->next) {
        s.next_epoch = at[1].epoch;
        s.next = at[1].range.first;
    }
    return s;
}

int sealed_list_expand(struct sealed_list *list, int dir, size_t i)
{
    const struct sealed_segment all = list->at[i];
    struct sealed_pack p;
    bool is_readable;
    size_t n = 1;
    int e;

    assert(i < list->n);
    if (!sealed_is_stub(&all))
        return 0;
    e = sealed_pack_open(dir, &all, false, &p);
    is_readable = e == 0 && p.pack->range.last + 1 >= all.next;
    if (is_readable) {
        n = (size_t)(pack_segment_of(p.pack, all.next - 1) - p.segment) + 1;
        assert(p.segment->range.first == all.first && n <= p.pack->segments);
    }
    e = e == -ENOMEM ? e : make_writable(list, n - 1);
    if (e == 0 && is_readable) {
        memmove(list->at + i + n, list->at + i + 1, (list->n - i - 1) * sizeof all);
        for (size_t k = 0; k < n; k++)
            list->at[i + k] = sealed_segment_in(&all, p.segment + k);
        list->n += n - 1;
    } else if (e == 0) {
        list->at[i].epoch = TIERS_AWAY_EPOCH;
        list->at[i].tier = SEALED_AWAY;
        list->at[i].pack = (struct pack_name){ 0 };
    }
    sealed_pack_close(&p);
    return e;
}

int sealed_list_expand_at(struct sealed_list *list, int dir, uint64_t index)
{
    size_t i = list->n;

    while (i > 0 && list->at[i - 1].next > index)
        i--;
    return i < list->n ? sealed_list_expand(list, dir, i) : 0;
}

size_t sealed_list_before(const struct sealed_list *list, uint64_t index)
{
    size_t i = list->n;

    while (i > 0 && list->at[i - 1].next > index)
        i--;
    return i;
}

void sealed_list_fini(struct sealed_list *list)
{
    if (list->at != NULL && atomic_fetch_sub(&entries_of(list)->users, 1) == 1)
        free(entries_of(list));
    *list = (struct sealed_list){ 0 };
}

void sealed_index_name(uint64_t epoch, uint64_t first, char ret[SEALED_NAME_BYTES])
{
    struct segment s = { .epoch = epoch, .first = first };

    segment_index_name(&s, ret);
}

/* --- a segment -------------------------------------------------------------------------------- */

static void close_segment(struct disk *d, int file)
{
    if (d != NULL) {
        d->ops->close(d, file);
        d->ops->fini(d);
    } else {
        close(file);
    }
}

/* Would the stub answer for s with records that a failover has cut from it? */
static bool is_cut_within(const struct packed *p, const struct sealed_segment *s)
{
    const struct pack_name *name = &p->file.name;

    return name->stub && name->last < p->pack->range.last && name->last + 1 < s->next;
}

static int open_in_pack(int dir, const struct sealed_segment *s, const char *name,
                        struct disk **ret_disk)
{
    struct disk *d;
    int file = disk_real_open_at(&d, dir);

    if (file < 0)
        return file;
    tiers_set_reach(d, TIERS_ALL);
    file = tiers_expect(d, &s->pack, s->pack.first > 0);
    if (file == 0)
        file = d->ops->open(d, name, false);
    if (tiers_is_packed(file) && is_cut_within(tiers_packed(d, file), s)) {
        d->ops->close(d, file);
        file = -ENOENT;
    }
    if (tiers_is_packed(file))
        *ret_disk = d;
    else /* it may have got a file of its own just now */
        d->ops->fini(d);
    return file;
}

/* Returns a descriptor, or a file of *ret_disk. */
static int open_segment(int dir, const struct sealed_segment *s, struct disk **ret_disk)
{
    const struct segment segment = { .epoch = s->epoch, .first = s->first };
    char name[SEGMENT_NAME_BYTES];
    int file;

    segment_name(&segment, name);
    *ret_disk = NULL;
    file = openat(dir, name, O_RDONLY | O_CLOEXEC | O_NOFOLLOW);
    if (file >= 0 || errno != ENOENT)
        return file < 0 ? -errno : file;
    return tiers_note_result(open_in_pack(dir, s, name, ret_disk), s->first);
}

static int read_header(struct disk *d, int file, const struct sealed_segment *s,
                       struct segment_header *ret)
{
    struct segment segment = { .epoch = s->epoch, .first = s->first };
    int e = read_exactly(d, file, ret, sizeof *ret, 0);

    if (e == 0 && sealed_is_stub(s)) /* it follows the segment whose digest is wanted */
        segment.epoch = ret->epoch;
    /* The length of a sealed file follows from its content. */
    if (e == 0 && segment_check(ret, &segment, ret->segment_bytes) != NULL)
        e = -EILSEQ;
    return tiers_note_result(e, s->first);
}

int sealed_pack_open(int dir, const struct sealed_segment *s, bool wait, struct sealed_pack *ret)
{
    struct disk *d;
    int file = open_segment(dir, s, &d);
    struct packed *p;

    *ret = (struct sealed_pack){ .disk = NULL };
    if (file < 0)
        return file;
    if (d == NULL) {
        close(file);
        return -ENODATA;
    }
    p = tiers_packed(d, file);
    p->waits = wait;
    *ret = (struct sealed_pack){ p->pack, p->segment, p->source, p, d, file };
    return 0;
}

void sealed_pack_close(struct sealed_pack *p)
{
    if (p->disk != NULL)
        close_segment(p->disk, p->file);
    p->disk = NULL;
}

int sealed_pack_take(const struct sealed_pack *p, const struct pack_frame *f,
                     struct cached_frame **ret)
{
    assert(p->disk != NULL);
    return tiers_note_result(packed_take_frame(p->packed, f, ret), f->range.first);
}

void sealed_pack_give(const struct sealed_pack *p, struct cached_frame *f)
{
    pack_cache_give_frame(p->packed->cache, f);
}

bool sealed_pack_is_cold(const struct sealed_pack *p)
{
    return p->packed->file.trailer.held_from > 0;
}

int sealed_section(int dir, const struct sealed_segment *s, const char *name, void **ret,
                   size_t *ret_bytes)
{
    const struct pack_section *section;
    struct sealed_pack p;
    int e = sealed_pack_open(dir, s, false, &p);

    if (e < 0)
        return e;
    section = pack_section_of(p.pack, s->first, name);
    e = section != NULL ? pack_read_section(p.pack, &p.source, section, ret, packed_error())
                        : -ENODATA;
    if (e == 0)
        *ret_bytes = section->extent.plain_bytes;
    sealed_pack_close(&p);
    return tiers_note_result(e, s->first);
}

int sealed_range(int dir, const struct sealed_segment *s, struct pack_range *ret)
{
    struct sealed_pack p;
    int e = sealed_pack_open(dir, s, false, &p);

    if (e == 0)
        *ret = p.segment->range;
    while (e == 0 && sealed_is_stub(s) && ret->last + 1 < s->next && ret->last < p.pack->range.last)
        (void)pack_range_join(ret, &(++p.segment)->range);
    sealed_pack_close(&p);
    return e;
}

int sealed_digest(int dir, const struct sealed_segment *s, uint8_t ret[SHA256_BYTES])
{
    const struct sealed_segment next = { .epoch = s->next_epoch, .first = s->next };
    struct segment_header h;
    struct pack_range range;
    struct disk *d;
    int file, e;

    if (s->tier != SEALED_PLAIN && sealed_range(dir, s, &range) == 0 && range.last + 1 == s->next) {
        memcpy(ret, range.after, SHA256_BYTES);
        return 0;
    }
    file = open_segment(dir, &next, &d);
    if (file < 0)
        return file;
    e = read_header(d, file, &next, &h);
    close_segment(d, file);
    if (e == 0)
        memcpy(ret, h.before, SHA256_BYTES);
    return e;
}

int sealed_walk_open(struct sealed_walk *w, int dir, const struct sealed_segment *s, bool tail)
{
    struct segment_header h;
    int e;

    assert(s->first > 0 && (tail || s->next > s->first));
    *w = (struct sealed_walk){ .file = -1, .segment = *s, .tail = tail };
    w->buf = aligned_alloc(LOG_ALIGN, SEALED_BUFFER_BYTES);
    if (w->buf == NULL)
        return -ENOMEM;
    w->file = open_segment(dir, s, &w->disk);
    if (w->file < 0)
        return w->file;
    e = read_header(w->disk, w->file, s, &h);
    if (e < 0)
        return e;
    /* RANDOM: the kernel reads nothing ahead. */
    if (w->disk == NULL)
        (void)posix_fadvise(w->file, 0, 0, tail ? POSIX_FADV_RANDOM : POSIX_FADV_SEQUENTIAL);
    w->segment_bytes = h.segment_bytes;
    w->seed = record_seed(h.before);
    memcpy(w->digest, h.before, SHA256_BYTES);
    w->offset = w->at = LOG_ALIGN;
    w->index = s->first;
    return 0;
}

bool sealed_walk_is_gone(const struct sealed_walk *w, int dir)
{
    const struct segment s = { .epoch = w->segment.epoch, .first = w->segment.first };
    char name[SEGMENT_NAME_BYTES];
    struct stat open, named;

    segment_name(&s, name);
    if (w->disk != NULL)
        return !tiers_is_named(w->disk, w->file, name);
    return fstat(w->file, &open) < 0 || fstatat(dir, name, &named, 0) < 0 ||
           open.st_dev != named.st_dev || open.st_ino != named.st_ino;
}

void sealed_walk_close(struct sealed_walk *w)
{
    if (w->file >= 0)
        close_segment(w->disk, w->file);
    free(w->buf);
    *w = (struct sealed_walk){ .file = -1 };
}

/* Gets the file's bytes from w->offset on, at least so many. */
static int load(struct sealed_walk *w, size_t bytes, const void **ret)
{
    uint64_t skip = w->offset - w->at, keep = w->loaded - skip;
    ssize_t n;

    assert(w->offset >= w->at && skip <= w->loaded && bytes <= LOG_RECORD_BYTES_MAX);
    if (keep < bytes) {
        memmove(w->buf, w->buf + skip, keep);
        w->at = w->offset;
        w->loaded = keep;
        skip = 0;
    }
    if (w->disk != NULL && w->loaded - skip < bytes) {
        n = packed_read(tiers_packed(w->disk, w->file), w->buf + w->loaded, PACKED_PIECE,
                        w->at + w->loaded);
        if (n < 0 || (uint64_t)n < bytes - (w->loaded - skip))
            return n < 0 ? (int)n : -EILSEQ;
        w->loaded += (uint64_t)n;
    }
    while (w->loaded - skip < bytes) {
        const size_t missing = bytes - (w->loaded - skip);
        /* A large record is read with only the next header, so that it is still in the processor's
         * cache when it is checked and used. */
        const size_t piece = w->tail ? missing : MAX(missing + LOG_ALIGN, PLAIN_PIECE_MIN);

        assert(w->loaded + piece <= LOADED_BYTES_MAX);
        n = pread(w->file, w->buf + w->loaded, piece, (off_t)(w->at + w->loaded));
        if (n < 0 && errno == EINTR)
            continue;
        if (n <= 0)
            return n == 0 || errno == EIO ? -EILSEQ : -errno;
        w->loaded += (uint64_t)n;
    }
    *ret = w->buf + skip;
    return 0;
}

static bool is_next(const struct sealed_walk *w, const struct record_header *h)
{
    return record_check_header(h, w->seed, w->offset) == NULL && h->agreed.index == w->index &&
           memcmp(h->agreed.before, w->digest, SHA256_BYTES) == 0;
}

/* Gets the next record from the cache of recent records. Returns 1, or 0 for a miss. The copy goes
 * to the end of the buffer, so a miss keeps the bytes that were read ahead. */
static int next_from_cache(struct sealed_walk *w, const struct record_header **ret)
{
    struct record_header *h = (void *)(w->buf + LOADED_BYTES_MAX);

    assert(w->loaded <= LOADED_BYTES_MAX);
    if (!recent_get(cache_for(w->disk), w->index, h) || !is_next(w, h))
        return 0;
    w->at = w->offset + record_bytes(h->agreed.payload_bytes);
    w->loaded = 0;
    *ret = h;
    return 1;
}

/* Returns as sealed_walk_next(). */
static int next_from_file(struct sealed_walk *w, const struct record_header **ret)
{
    const struct record_header *h;
    const void *p;
    int e = load(w, LOG_ALIGN, &p);

    if (e < 0)
        return e;
    h = p;
    if (w->tail && record_is_zero(h, LOG_ALIGN))
        return 0;
    if (!is_next(w, h))
        return -EILSEQ;
    e = load(w, record_bytes(h->agreed.payload_bytes), &p);
    if (e < 0)
        return e;
    if (record_check_payload(p) != NULL)
        return -EILSEQ;
    *ret = p;
    return 1;
}

int sealed_walk_next(struct sealed_walk *w, struct log_record *ret, const void **ret_payload,
                     uint64_t *ret_offset)
{
    const struct record_header *h = NULL;
    int e;

    if (w->index >= w->segment.next || (w->tail && w->ended))
        return 0;
    e = next_from_cache(w, &h) ?: next_from_file(w, &h);
    if (e <= 0)
        return tiers_note_result(e, w->index);
    record_digest(h, w->digest);
    record_decode(h, ret);
    *ret_payload = h + 1;
    *ret_offset = w->offset;
    w->offset += record_bytes(h->agreed.payload_bytes);
    w->index++;
    w->ended =
        w->offset <= w->segment_bytes && segment_ends(w->segment_bytes, w->offset, h->agreed.type);
    return 1;
}

/* --- pieces ----------------------------------------------------------------------------------- */

int sealed_open(struct sealed_file *f, int dir, const struct sealed_segment *s)
{
    struct segment_header h;
    struct stat st;
    int e;

    f->fd = open_segment(dir, s, &f->disk);
    if (f->fd < 0) {
        e = f->fd;
        f->fd = -1;
        return e;
    }
    e = read_header(f->disk, f->fd, s, &h);
    if (e == 0 && f->disk == NULL && fstat(f->fd, &st) < 0)
        e = -errno;
    if (e < 0) {
        sealed_close(f);
        return e;
    }
    if (f->disk != NULL) {
        f->bytes = tiers_packed(f->disk, f->fd)->segment->end_offset;
    } else {
        f->bytes = (uint64_t)st.st_size;
        (void)posix_fadvise(f->fd, 0, 0, POSIX_FADV_RANDOM);
    }
    f->seed = record_seed(h.before);
    return 0;
}

int64_t sealed_bytes(int dir, const struct sealed_segment *s)
{
    struct sealed_file file;
    const int64_t bytes = sealed_open(&file, dir, s) ?: (int64_t)file.bytes;

    sealed_close(&file);
    return bytes;
}

void sealed_close(struct sealed_file *f)
{
    if (f->fd >= 0)
        close_segment(f->disk, f->fd);
    f->fd = -1;
}

static int check_header(const struct sealed_file *f, uint64_t offset, uint64_t index,
                        const struct record_header *h)
{
    return record_check_header(h, f->seed, offset) == NULL && h->agreed.index == index ? 0
                                                                                       : -EILSEQ;
}

static int record_from_file(const struct sealed_file *f, uint64_t offset, uint64_t index,
                            struct record_header *h)
{
    int e = read_exactly(f->disk, f->fd, h, sizeof *h, offset);

    if (e == 0)
        e = check_header(f, offset, index, h);
    if (e == 0)
        e = read_exactly(f->disk, f->fd, h + 1, record_bytes(h->agreed.payload_bytes) - sizeof *h,
                         offset + sizeof *h);
    return e == 0 && record_check_payload(h) != NULL ? -EILSEQ : e;
}

int sealed_read_record(const struct sealed_file *f, uint64_t offset, uint64_t index, void *buf,
                       struct log_record *ret, const void **ret_payload)
{
    struct record_header *h = buf;
    int e = 0;

    assert(((uintptr_t)buf & 7) == 0);
    if (!recent_get(cache_for(f->disk), index, h) || check_header(f, offset, index, h) < 0)
        e = record_from_file(f, offset, index, h);
    if (e < 0)
        return tiers_note_result(e, index);
    record_decode(h, ret);
    *ret_payload = h + 1;
    return 0;
}
