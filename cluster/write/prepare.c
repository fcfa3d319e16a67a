/*
 * prepare.c - prepares the next segment: writes a file of zeros ahead, so that an append needs no
 * metadata and never meets a full disk. It also reserves room for the name in the directory.
 *
 * `next.tmp` is filled by one asynchronous write at a time. When the tail has ended, the file gets
 * its header. When all of the tail is durable, it gets its name, and becomes the tail. Its first
 * records are written while the name is synced, and reported after that. If there is no space, the
 * file is removed again, and the next try comes when the disk has room.
 *
 * Where the disk can, the file gets all its space at once, and zeros only for as much as the tail
 * has used, and some more. Under load, during a backlog, or while records are large, it gets only
 * one write of them. An append behind the zeros is as safe, but slower. No zeros are ever in flight
 * to a file that takes records.
 *
 * A full disk must still take the entries that free it. So if the tail has ended and there is no
 * room for a whole segment, the next one begins as a sparse file, and gets its zeros piece by piece
 * just before they are needed (prepare_record()).
 */
#include "cluster/write/log_private.h"

#include <errno.h>
#include <string.h>
#include <sys/param.h>

#include "base/clock.h"
#include "cluster/write/place.h"

#define NAMES_RESERVED  256u
#define PACED_BYTES     (64u << 10)
#define AHEAD_BYTES_MAX (2u << 20)
#define BULK_BYTES      (128u << 10) /* of a record */
#define AHEAD_PARTS     32u          /* of a small segment */

/* The load is measured by a leaky bucket: records fill it, and it drains at a fixed rate. Its level
 * is the time that it needs to drain. So a short burst is no load, and a short stall ends none. */
#define LOAD_BYTES_PER_S (16u << 20)
#define LOAD_NS_MIN      (250 * NS_PER_MS) /* above this level, the log is under load */
#define LOAD_NS_MAX      (2 * NS_PER_S)    /* the bucket is full */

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
    l->next_allocated = l->header_written = false;
    prepare_check_free(l);
    l->prepare = PREPARE_NO_SPACE;
    l->cramped = true;
    return e < 0 ? log_fail(l, e) : 0;
}

static void on_filled(struct disk_write *w, int result)
{
    struct log *l = w->owner;

    assert(l->next_writing && (l->prepare == PREPARE_FILLING || l->next_allocated));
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

static uint64_t mean_record_bytes(const struct log *l)
{
    const uint64_t records = l->last_index + 1 - l->segments.at[l->segments.n - 1].first;

    return records > 0 ? (l->tail.offset - LOG_ALIGN) / records : 0;
}

/* Returns when a leaky bucket is empty, after these bytes were added. */
static uint64_t bucket_add(const struct log *l, uint64_t drained_ns, uint32_t bytes)
{
    const uint64_t ns = bytes * NS_PER_S / LOAD_BYTES_PER_S;

    return MIN(MAX(drained_ns, l->now_ns) + ns, l->now_ns + LOAD_NS_MAX);
}

void prepare_note_append(struct log *l, uint32_t payload_bytes)
{
    l->load_drained_ns =
        bucket_add(l, l->load_drained_ns, roundup(LOG_HEADER_BYTES + payload_bytes, LOG_ALIGN));
    l->payload_drained_ns = bucket_add(l, l->payload_drained_ns, payload_bytes);
    if (l->last_index <= l->backlog_last)
        l->tail.backlog_bytes = l->tail.offset;
}

void log_expect_backlog(struct log *l, uint64_t index) { l->backlog_last = index; }

static bool has_backlog(const struct log *l) { return l->last_index < l->backlog_last; }

bool log_is_under_load(const struct log *l) { return l->load_drained_ns > l->now_ns + LOAD_NS_MIN; }

/* Padding does not count as load for the zeros. Many small records need them most: without zeros,
 * each record takes three disk requests. */
static bool has_payload_load(const struct log *l)
{
    return l->payload_drained_ns > l->now_ns + LOAD_NS_MIN;
}

/* Under load, zeros gain little, and would take half of the disk's throughput. The same holds for
 * large records, which a slow disk gets at a lower rate. */
static bool takes_bulk(const struct log *l)
{
    return has_payload_load(l) || mean_record_bytes(l) > BULK_BYTES;
}

/* A record may wait behind one write of zeros. But those have to keep up with the records, unless
 * the log is under load. */
static uint64_t paced_bytes(const struct log *l)
{
    uint64_t bytes = PACED_BYTES;

    while (!has_payload_load(l) && bytes < 2 * MIN(mean_record_bytes(l), BULK_BYTES))
        bytes *= 2;
    return bytes - l->next_offset % bytes;
}

/* At a low and steady rate, the zeros are complete when the tail is four fifths full. After a
 * backlog, they are spread in the same way over the rest of the tail. */
static uint64_t due_bytes(const struct tail *t)
{
    const double stretch = (double)t->bytes / (double)(t->bytes - t->backlog_bytes);

    assert(t->backlog_bytes <= t->offset && t->offset < t->bytes);
    return (uint64_t)((double)(t->offset - t->backlog_bytes) * stretch) / 4 * 5;
}

static bool wants_zeros(const struct log *l)
{
    const uint64_t all = l->config.segment_bytes, ahead = MIN(all / AHEAD_PARTS, AHEAD_BYTES_MAX);

    if (l->next_writing || !l->next_allocated)
        return !l->next_writing && l->prepare == PREPARE_FILLING;
    if (l->tail.ended)
        return false;
    if (has_backlog(l) || takes_bulk(l))
        return l->next_offset == 0; /* without one write, write_header() does not work ahead */
    return l->next_offset < MIN(all, due_bytes(&l->tail) + ahead);
}

static void fill(struct log *l)
{
    uint64_t left = l->config.segment_bytes - l->next_offset;

    assert(left > 0 && !l->next_writing && (l->next_offset > 0 || !l->header_written));
    l->next_io = (struct disk_write){
        .file = l->next_file,
        .buf = l->zeros,
        .bytes = MIN(left, l->next_allocated ? paced_bytes(l) : PREPARE_BYTES),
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
    /* A start knows nothing of the load, and expects the highest. */
    e = (l->has_taken || has_backlog(l)) && !l->cramped
            ? l->disk->ops->allocate(l->disk, e, l->config.segment_bytes)
            : -EOPNOTSUPP;
    if (e == -ENOSPC || e == -EDQUOT)
        return give_up(l);
    if (e < 0 && e != -EOPNOTSUPP)
        return log_fail(l, e);
    l->next_allocated = e == 0;
    l->prepare = l->next_allocated ? PREPARE_READY : PREPARE_FILLING;
    return 1;
}

/* The file is removed, unless the disk is so full that its space may not come back. Then it is
 * filled again in place. */
int prepare_leftover(struct log *l, bool needs_space)
{
    struct disk *d = l->disk;
    int dir = disk_real_dir(d), file = -1;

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

/* The segment that a record of this term would begin. */
static struct segment next_header(const struct log *l, uint64_t term, struct segment_header *ret)
{
    const struct segment s = { .epoch = segment_epoch(term),
                               .first = l->last_index + 1,
                               .bytes = l->config.segment_bytes };
    const uint64_t previous = l->segments.n ? l->segments.at[l->segments.n - 1].first : 0;

    segment_encode(ret, &s, previous, s.bytes, l->digest);
    return s;
}

static void on_header(struct disk_write *w, int result)
{
    struct log *l = w->owner;

    l->header_writing = false;
    l->header_written = result == 0;
    if (result < 0)
        log_fail(l, result);
}

/* Beside the tail's last records, for a next one of the same epoch. No zeros may come over it, and
 * none are in flight whose failure would close the file. */
static void write_header(struct log *l)
{
    if (!l->tail.ended || l->in_flight == 0 || l->prepare != PREPARE_READY || l->cramped ||
        l->next_offset == 0 || l->next_writing || l->header_writing || l->header_written)
        return;
    (void)next_header(l, l->last_term, l->header);
    l->header_io = (struct disk_write){
        .file = l->next_file, .buf = l->header, .bytes = LOG_ALIGN, .done = on_header, .owner = l
    };
    l->header_writing = true;
    l->disk->ops->write(l->disk, &l->header_io);
}

int prepare_do_work(struct log *l)
{
    int e = 0;

    if (l->now_ns - l->free_checked_ns >= FREE_CHECK_NS || l->free_bytes == FREE_UNCHECKED)
        prepare_check_free(l);
    if (l->prepare == PREPARE_NONE && !l->naming)
        e = begin(l);
    if (l->prepare == PREPARE_READY && l->cramped && has_room(l))
        l->prepare = PREPARE_FILLING; /* it need not stay sparse */
    if (e >= 0 && !l->header_writing && wants_zeros(l))
        fill(l);
    if (e >= 0)
        write_header(l);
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

int prepare_leave_tail(struct log *l, struct segment *s)
{
    const int e = trim(l, s);

    if (e < 0)
        return e;
    l->disk->ops->close(l->disk, l->tail.file);
    l->tail = (struct tail){ .file = -1, .ended = true };
    return 0;
}

bool prepare_may_take(const struct log *l)
{
    return l->prepare == PREPARE_READY && l->in_flight == 0 && !l->next_writing &&
           !l->header_writing;
}

uint64_t log_awaited_preparation(const struct log *l)
{
    return l->tail.ended && (l->next_writing || l->header_writing) ? l->next_offset + 1 : 0;
}

static void on_named(struct disk_write *w, int result)
{
    struct log *l = w->owner;

    l->naming = false;
    if (result < 0)
        log_fail(l, result);
    log_report(l);
}

/* A sealed segment is cut only when its successor is durable, and before others measure it. */
static int sync_name(struct log *l)
{
    if (l->tail.file < 0 || l->tail.sealed)
        return l->disk->ops->sync_dir(l->disk);
    l->name_io = (struct disk_write){ .file = DISK_NAMES, .done = on_named, .owner = l };
    l->naming = true;
    l->disk->ops->write(l->disk, &l->name_io);
    return 0;
}

int prepare_take(struct log *l, uint64_t term)
{
    struct disk *d = l->disk;
    const struct segment s = next_header(l, term, l->page);
    char name[SEGMENT_NAME_BYTES];
    int e = 0;

    /* So the existence of a segment proves that the one before it is complete and durable. */
    assert(l->in_flight == 0 && l->persisted == l->last_index);
    assert(prepare_may_take(l) && l->tail.ended && !l->naming);
    segment_name(&s, name);
    if (!l->header_written || memcmp(l->page, l->header, LOG_ALIGN) != 0)
        e = d->ops->write_now(d, l->next_file, l->page, LOG_ALIGN, 0);
    if (e == 0)
        e = d->ops->rename(d, SEGMENT_NEXT, name);
    if (e == 0)
        e = sync_name(l);
    if (e == 0)
        e = segment_list_add(&l->segments, s);
    if (e == 0 && l->tail.file >= 0)
        e = prepare_leave_tail(l, &l->segments.at[l->segments.n - 2]);
    if (e < 0)
        return log_fail(l, e);
    l->tail = (struct tail){ .file = l->next_file,
                             .seed = record_seed(l->digest),
                             .offset = LOG_ALIGN,
                             .bytes = s.bytes,
                             .filled = l->next_allocated ? s.bytes : l->next_offset };
    l->next_allocated = l->header_written = false;
    l->has_taken = true;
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
    l->tail.filled = disk_real_hole(l->disk, l->tail.file, l->tail.offset, l->tail.bytes);
}

void prepare_fini(struct log *l)
{
    assert(!l->next_writing && !l->header_writing && !l->naming);
    if (l->next_file >= 0)
        l->disk->ops->close(l->disk, l->next_file);
    l->next_file = -1;
}
