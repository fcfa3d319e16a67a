/*
 * prepare.c - prepares the next segment: writes a file of zeros ahead, so that an append needs no
 * metadata and never meets a full disk. It also reserves room for the name in the directory.
 *
 * `next.tmp` is filled by one asynchronous write at a time, in pieces of PREPARE_BYTES. When the
 * tail has ended and all of it is durable, the file gets its header, its name, and becomes the
 * tail. If there is no space, the file is removed again, and the next try comes when the disk has
 * room.
 *
 * A full disk must still take the entries that free it. So if the tail has ended and there is no
 * room for a whole segment, the next one begins as a sparse file, and gets its zeros piece by piece
 * just before they are needed (prepare_record()).
 */
#include "cluster/write/log_private.h"

#include <errno.h>

#include "cluster/write/place.h"

#define NAMES_RESERVED 256u

static bool has_room(const struct log *l)
{
    return l->free_bytes >= l->config.segment_bytes &&
           l->free_bytes - l->config.segment_bytes >= l->config.disk_free_bytes_min;
}

void prepare_check_free(struct log *l)
{
    int64_t n = l->disk->ops->free_bytes(l->disk);

    l->free_bytes = n < 0 ? 0 : (uint64_t)n;
    l->free_checked_ns = l->now_ns;
    if (l->prepare == PREPARE_NO_SPACE && has_room(l))
        l->prepare = PREPARE_NONE;
}

/* Gives back the space of a file that could not be filled. */
static int give_up(struct log *l)
{
    int e = 0;

    if (l->next_file >= 0) {
        l->disk->ops->close(l->disk, l->next_file);
        l->next_file = -1;
        e = l->disk->ops->remove(l->disk, SEGMENT_NEXT);
    }
    prepare_check_free(l);
    l->prepare = PREPARE_NO_SPACE;
    l->cramped = true;
    return e < 0 ? log_fail(l, e) : 0;
}

static void on_filled(struct disk_write *w, int result)
{
    struct log *l = w->owner;

    assert(l->next_writing && l->prepare == PREPARE_FILLING);
    l->next_writing = false;
    /* On a full disk, a large write ends early, which counts as a disk error. */
    if (result == -ENOSPC || result == -EDQUOT ||
        (result == -EIO && l->disk->ops->free_bytes(l->disk) < (int64_t)w->bytes)) {
        give_up(l);
        return;
    }
    if (result < 0) {
        log_fail(l, result);
        return;
    }
    l->next_offset += w->bytes;
    if (l->next_offset == l->config.segment_bytes) {
        l->prepare = PREPARE_READY;
        l->cramped = false;
    }
}

static void fill(struct log *l)
{
    uint64_t left = l->config.segment_bytes - l->next_offset;

    assert(left > 0 && !l->next_writing);
    l->next_io = (struct disk_write){
        .file = l->next_file,
        .buf = l->zeros,
        .bytes = left < PREPARE_BYTES ? left : PREPARE_BYTES,
        .offset = l->next_offset,
        .done = on_filled,
        .owner = l,
    };
    l->next_writing = true;
    l->disk->ops->write(l->disk, &l->next_io);
}

/* Continues as long as there is space. */
static void reserve_names(struct log *l)
{
    if (l->names_left > 0)
        return;
    l->disk->ops->reserve_names(l->disk, NAMES_RESERVED);
    l->names_left = NAMES_RESERVED / 2; /* they spread by their hashes */
}

static int begin(struct log *l)
{
    int e;

    prepare_check_free(l);
    if (!has_room(l))
        return give_up(l);
    reserve_names(l);
    e = l->disk->ops->open(l->disk, SEGMENT_NEXT, true);
    if (e == -ENOSPC || e == -EDQUOT)
        return give_up(l);
    if (e < 0)
        return log_fail(l, e);
    l->next_file = e;
    l->next_offset = 0;
    l->prepare = PREPARE_FILLING;
    return 1;
}

/* The file is removed, unless the disk is so full that its space may not come back. Then it is
 * filled again in place. */
int prepare_leftover(struct log *l, bool needs_space)
{
    struct disk *d = l->disk;
    int dir = disk_uring_dir(d), file = -1;

    assert(l->next_file < 0 && l->prepare == PREPARE_NONE);
    prepare_check_free(l);
    if (!needs_space && !has_room(l) && (dir < 0 || place_own(dir, SEGMENT_NEXT) == 0))
        file = d->ops->open(d, SEGMENT_NEXT, false);
    if (file >= 0 && d->ops->size(d, file) == (int64_t)l->config.segment_bytes) {
        reserve_names(l);
        l->next_file = file;
        l->next_offset = 0;
        l->prepare = PREPARE_FILLING;
        return 0;
    }
    if (file >= 0)
        d->ops->close(d, file);
    l->free_bytes = FREE_UNCHECKED;
    return d->ops->remove(d, SEGMENT_NEXT);
}

/* Gives a sparse file one more piece of disk space. */
static int extend(struct log *l, int file, uint64_t *filled, uint64_t end)
{
    uint64_t bytes = end - *filled < PREPARE_BYTES ? end - *filled : PREPARE_BYTES;
    int e;

    assert(*filled < end);
    if (l->free_bytes < bytes)
        return -ENOSPC;
    e = l->disk->ops->write_now(l->disk, file, l->zeros, bytes, *filled);
    if (e == 0)
        *filled += bytes;
    prepare_check_free(l);
    return e;
}

static int begin_sparse(struct log *l)
{
    struct disk *d = l->disk;
    int e;

    assert(l->next_file < 0 && l->cramped);
    if (l->free_bytes < PREPARE_BYTES)
        return -ENOSPC;
    reserve_names(l);
    e = d->ops->open(d, SEGMENT_NEXT, true);
    if (e < 0)
        return e;
    l->next_file = e;
    l->next_offset = 0;
    e = d->ops->truncate(d, l->next_file, l->config.segment_bytes);
    if (e == 0)
        e = extend(l, l->next_file, &l->next_offset, l->config.segment_bytes);
    if (e == 0) {
        l->prepare = PREPARE_READY;
        l->cramped = l->next_offset < l->config.segment_bytes;
    }
    return e < 0 && give_up(l) < 0 ? l->error : e;
}

int prepare_record(struct log *l)
{
    struct tail *t = &l->tail;
    int e = 0;

    if (t->ended && l->prepare == PREPARE_NO_SPACE)
        e = begin_sparse(l);
    else if (!t->ended && t->offset + LOG_RECORD_BYTES_MAX > t->filled)
        e = extend(l, t->file, &t->filled, t->bytes);
    if (l->error == 0 && (e == -ENOSPC || e == -EDQUOT))
        return -ENOSPC;
    return e < 0 ? log_fail(l, e) : 0;
}

int prepare_do_work(struct log *l)
{
    int e = 0;

    if (l->now_ns - l->free_checked_ns >= FREE_CHECK_NS || l->free_bytes == FREE_UNCHECKED)
        prepare_check_free(l);
    if (l->prepare == PREPARE_NONE)
        e = begin(l);
    if (l->prepare == PREPARE_READY && l->cramped && has_room(l))
        l->prepare = PREPARE_FILLING; /* it need not stay sparse */
    if (e >= 0 && l->prepare == PREPARE_FILLING && !l->next_writing)
        fill(l);
    return e;
}

/* The log has moved on to the next segment, so a sealed one gives back its unused space. Its
 * successor is durable, so a start accepts both lengths of a segment that is not the last one. */
static int trim(struct log *l, struct segment *s)
{
    int e;

    assert(l->tail.ended && l->tail.offset <= l->tail.bytes && s->bytes == l->tail.bytes);
    if (!l->tail.sealed || l->tail.offset == l->tail.bytes)
        return 0;
    e = l->disk->ops->truncate(l->disk, l->tail.file, l->tail.offset);
    if (e == 0)
        s->bytes = l->tail.offset;
    return e;
}

int prepare_take(struct log *l, uint64_t term)
{
    struct disk *d = l->disk;
    struct segment s = { .epoch = segment_epoch(term),
                         .first = l->last_index + 1,
                         .bytes = l->config.segment_bytes };
    uint64_t previous = l->segments.n ? l->segments.at[l->segments.n - 1].first : 0;
    char name[SEGMENT_NAME_BYTES];
    int e;

    /* So the existence of a segment proves that the one before it is complete and durable. */
    assert(l->in_flight == 0 && l->persisted == l->last_index);
    assert(l->prepare == PREPARE_READY && l->tail.ended);
    segment_name(&s, name);
    segment_encode(l->page, &s, previous, s.bytes, l->digest);
    e = d->ops->write_now(d, l->next_file, l->page, LOG_ALIGN, 0);
    if (e == 0)
        e = d->ops->rename(d, SEGMENT_NEXT, name);
    if (e == 0)
        e = d->ops->sync_dir(d);
    if (e == 0)
        e = segment_list_add(&l->segments, s);
    if (e == 0 && l->tail.file >= 0)
        e = trim(l, &l->segments.at[l->segments.n - 2]);
    if (e < 0)
        return log_fail(l, e);
    if (l->tail.file >= 0)
        d->ops->close(d, l->tail.file);
    l->tail = (struct tail){ .file = l->next_file,
                             .seed = record_seed(l->digest),
                             .offset = LOG_ALIGN,
                             .bytes = s.bytes,
                             .filled = l->next_offset };
    l->next_file = -1;
    l->prepare = PREPARE_NONE;
    l->names_left--;
    return 0;
}

/* The log ends in a segment that a start or a cut has read. */
void prepare_tail(struct log *l, struct scan *s)
{
    l->tail = (struct tail){ .file = scan_take_file(s),
                             .seed = s->seed,
                             .offset = s->offset,
                             .bytes = s->segment.bytes,
                             .ended = s->ended,
                             .sealed = s->sealed };
    l->tail.filled = disk_uring_hole(l->disk, l->tail.file, l->tail.offset, l->tail.bytes);
}

void prepare_fini(struct log *l)
{
    assert(!l->next_writing);
    if (l->next_file >= 0)
        l->disk->ops->close(l->disk, l->next_file);
    l->next_file = -1;
}
