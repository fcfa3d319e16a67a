/*
 * spool.c - see spool.h. Nothing is repaired at a start: new records follow a torn one, and the
 * reader finds them by their heads, which are valid only at their own positions.
 */
#include "base/spool/spool.h"

#include <assert.h>
#include <dirent.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/mman.h>
#include <sys/param.h>
#include <sys/stat.h>

#include "base/file.h"
#include "base/hash.h"

#define SEGMENTS           16u /* of a full spool */
#define NAME_DIGITS        16
#define NAME_ENDING        ".v1"
#define SUMMARY_ROOM_BYTES (128u << 10) /* is set aside, for about 1,500 streams */

struct head {
    uint32_t bytes, crc, data_crc;
};

struct seal {
    uint64_t turn;
    uint32_t is_doubtful, crc;
};

static_assert(sizeof(struct spool_mark) == 40 && sizeof(struct seal) == 16, "are stored");

struct segment {
    uint64_t start, end;
    int fd;
    char name[NAME_DIGITS + sizeof NAME_ENDING]; /* "": it is in memory */
};

static const char *const released_name[] = { "released", "released.2" };

static uint32_t head_crc(uint64_t position, uint32_t bytes)
{
    return crc32c(crc32c(0, &position, sizeof position), &bytes, sizeof bytes);
}

static void record_put(struct buffer *to, uint64_t position, const void *data, size_t bytes)
{
    const uint32_t n = (uint32_t)bytes;

    buffer_put(to, &(struct head){ n, head_crc(position, n), crc32c(0, data, n) },
               sizeof(struct head));
    buffer_put(to, data, bytes);
}

static size_t segments(const struct spool *s) { return s->segments.bytes / sizeof(struct segment); }

static struct segment *segment_at(const struct spool *s, size_t i)
{
    return (struct segment *)s->segments.at + i;
}

/* The first segment that ends behind a position. */
static struct segment segment_find(struct spool *s, uint64_t at)
{
    struct segment g = { 0 };

    pthread_mutex_lock(&s->lock);
    for (size_t i = 0; i < segments(s) && g.end <= at; i++)
        g = *segment_at(s, i);
    pthread_mutex_unlock(&s->lock);
    assert(g.end > at);
    return g;
}

static void segment_remove(const struct spool *s, const struct segment *g)
{
    if (g->name[0] != '\0')
        (void)file_remove(s->dir, g->name);
    close(g->fd);
}

static bool is_segment_name(const char *name)
{
    return strspn(name, "0123456789abcdef") == NAME_DIGITS && name[0] == '0';
}

static int segment_load(struct spool *s, const char *name)
{
    struct segment g = { .start = strtoull(name, NULL, 16) };

    if (!is_segment_name(name))
        return 0;
    if (strcmp(name + NAME_DIGITS, NAME_ENDING) != 0)
        return -EPROTONOSUPPORT;
    if (buffer_room(&s->segments, sizeof g) == NULL)
        return -ENOMEM;
    g.fd = openat(s->dir, name, O_RDWR | O_CLOEXEC | O_NOFOLLOW);
    if (g.fd < 0)
        return -errno;
    memcpy(g.name, name, sizeof g.name);
    s->end = g.end = g.start + (uint64_t)lseek(g.fd, 0, SEEK_END);
    if (segments(s) > 0) /* a write that has failed may have left a part of its record */
        segment_at(s, segments(s) - 1)->end = g.start;
    buffer_put(&s->segments, &g, sizeof g);
    return 0;
}

static int folder_open(const char *path)
{
    char part[PATH_MAX];

    for (size_t n = 1; n <= strlen(path); n++) {
        if (path[n] != '/' && path[n] != '\0')
            continue;
        snprintf(part, sizeof part, "%.*s", (int)n, path);
        if (mkdir(part, 0700) == 0) {
            snprintf(part, sizeof part, "%.*s/..", (int)n, path);
            (void)file_sync_path(AT_FDCWD, part);
        } else if (errno != EEXIST) {
            return -1;
        }
    }
    return open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
}

/* Takes the file if it is the best so far. One without its seal is better than none. */
static int released_load(struct spool *s, int fd)
{
    const size_t front = sizeof s->mark + sizeof(struct head),
                 bytes = (size_t)lseek(fd, 0, SEEK_END);
    uint8_t *all = calloc(1, bytes + front + sizeof(struct seal));
    struct spool_mark mark;
    struct seal seal;
    struct head h;
    int rc;

    if (all == NULL)
        return -ENOMEM;
    rc = file_read(fd, all, bytes, 0);
    if (rc < 0 && s->is_strict) {
        free(all);
        return rc;
    }
    memcpy(&mark, all, sizeof mark);
    memcpy(&h, all + sizeof mark, sizeof h);
    if (mark.position == ~mark.complement && h.crc == head_crc(0, h.bytes) && h.bytes <= bytes &&
        crc32c(0, all + front, h.bytes) == h.data_crc) {
        memcpy(&seal, all + front + h.bytes, sizeof seal);
        if (seal.crc != crc32c(0, all, front + h.bytes + offsetof(struct seal, crc)))
            seal = (struct seal){ .is_doubtful = true };
        if (seal.turn >= s->turn) {
            s->mark = mark;
            s->turn = seal.turn;
            s->is_doubtful = seal.is_doubtful;
            buffer_reset(&s->summary);
            buffer_put(&s->summary, all + front, h.bytes);
        }
    }
    free(all);
    return s->summary.failed ? -ENOMEM : 0;
}

static int released_open(struct spool *s)
{
    bool is_used = segments(s) > 0;
    int rc = 0;

    s->mark.position = is_used ? segment_at(s, 0)->start : 0;
    for (size_t i = 0; i < 2 && rc == 0; i++) {
        is_used |= file_exists(s->dir, released_name[i]);
        s->released_fd[i] =
            openat(s->dir, released_name[i], O_RDWR | O_CREAT | O_CLOEXEC | O_NOFOLLOW, 0600);
        rc = s->released_fd[i] < 0 ? -errno : released_load(s, s->released_fd[i]);
    }
    if (rc < 0)
        return rc;
    s->has_lost_summary = is_used && s->turn == 0;
    s->is_doubtful |= s->has_lost_summary;
    s->log = s->mark.log;
    s->released = s->mark.position;
    s->end = MAX(s->end, s->released);
    for (size_t i = 0; i < 2; i++)
        (void)file_allocate(s->released_fd[i], SUMMARY_ROOM_BYTES);
    /* The last process may have been killed before its sync. */
    if ((rc = file_sync(s->released_fd[s->turn % 2]) ?: file_sync_dir(s->dir)) == 0)
        spool_save(s);
    return rc;
}

static int open_as(struct spool *s, const char *path, uint64_t bytes_max, bool is_strict)
{
    struct dirent **entry;
    int n, rc = 0;

    *s = (struct spool){
        .dir = -1, .released_fd = { -1, -1 }, .bytes_max = bytes_max, .is_strict = is_strict
    };
    if (path == NULL)
        return 0;
    if ((s->dir = folder_open(path)) < 0 || flock(s->dir, LOCK_EX | LOCK_NB) < 0 ||
        (n = scandir(path, &entry, NULL, alphasort)) < 0)
        return -errno;
    for (int i = 0; i < n; i++) {
        rc = rc < 0 ? rc : segment_load(s, entry[i]->d_name);
        free(entry[i]);
    }
    free(entry);
    return rc < 0 ? rc : released_open(s);
}

int spool_open(struct spool *s, const char *path, uint64_t bytes_max)
{
    return open_as(s, path, bytes_max, false);
}

int spool_open_strict(struct spool *s, const char *path, uint64_t segment_bytes)
{
    const int rc = open_as(s, path, segment_bytes * SEGMENTS, true);

    assert(path != NULL);
    /* The last process may have been killed before these syncs. */
    return rc ?: file_sync_path(s->dir, "..") ?: spool_sync(s);
}

/* Lists the folder, because a segment whose removal has failed is no longer in s->segments. */
static int segments_remove_all(const struct spool *s, const char *path)
{
    struct dirent **entry;
    const int n = scandir(path, &entry, NULL, alphasort);
    int rc = 0;

    if (n < 0)
        return -errno;
    for (int i = 0; i < n; i++) {
        if (rc == 0 && is_segment_name(entry[i]->d_name))
            rc = file_remove(s->dir, entry[i]->d_name);
        free(entry[i]);
    }
    free(entry);
    return rc;
}

/* The segments go first, and durably. The next spool in this folder begins at position 0, and must
 * not find them. */
int spool_remove(struct spool *s, const char *path)
{
    int rc;

    assert(s->is_strict);
    spool_release(s, s->end); /* or a crash would leave a hole that looks like damage */
    rc = segments_remove_all(s, path) ?: file_sync_dir(s->dir);
    for (size_t i = 0; i < 2 && rc == 0; i++)
        rc = file_remove(s->dir, released_name[i]);
    if (rc == 0)
        (void)rmdir(path);
    return rc;
}

void spool_close(struct spool *s)
{
    for (size_t i = 0; i < segments(s); i++) {
        if (segment_at(s, i)->end <= s->saved)
            segment_remove(s, segment_at(s, i));
        else
            close(segment_at(s, i)->fd);
    }
    for (size_t i = 0; i < 2; i++)
        if (s->released_fd[i] >= 0)
            close(s->released_fd[i]);
    if (s->dir >= 0)
        close(s->dir);
    buffer_fini(&s->segments);
    buffer_fini(&s->summary);
    buffer_fini(&s->record);
}

uint64_t spool_bytes(const struct spool *s)
{
    const uint64_t released = s->released; /* first, so that it cannot pass the end */

    return s->end - released;
}

uint64_t spool_memory_bytes(const struct spool *s)
{
    const uint64_t released = s->released;
    uint64_t bytes = 0;

    for (size_t i = 0; i < segments(s); i++)
        if (segment_at(s, i)->name[0] == '\0' && segment_at(s, i)->end > released)
            bytes += segment_at(s, i)->end - MAX(segment_at(s, i)->start, released);
    return bytes;
}

/* Puts the record into the last segment, or into a new one. The caller has the lock. */
static int record_write(struct spool *s, bool to_disk)
{
    struct segment g = { .start = s->end, .end = s->end + s->record.bytes };
    struct segment *last = segments(s) > 0 ? segment_at(s, segments(s) - 1) : NULL;
    const bool was_in_memory = last != NULL && last->name[0] == '\0';
    const uint64_t room = was_in_memory ? MIN(s->bytes_max, SPOOL_MEMORY_BYTES_MAX) : s->bytes_max;
    int rc;

    if (last != NULL && last->end == s->end && last->end - last->start < room / SEGMENTS &&
        (to_disk || was_in_memory)) {
        rc = file_write(last->fd, s->record.at, s->record.bytes, last->end - last->start);
        last->end = rc == 0 ? g.end : last->end;
        /* A part of the record would look like damage after a restart. */
        if (rc < 0 && s->is_strict)
            (void)file_truncate(last->fd, last->end - last->start);
        return rc;
    }
    if ((!to_disk && spool_memory_bytes(s) >= SPOOL_MEMORY_BYTES_MAX) ||
        buffer_room(&s->segments, sizeof g) == NULL)
        return -ENOMEM;
    if (to_disk)
        snprintf(g.name, sizeof g.name, "%016jx" NAME_ENDING, (uintmax_t)g.start);
    g.fd = to_disk ? file_create(s->dir, g.name) : memfd_create("spool", MFD_CLOEXEC);
    if (g.fd < 0)
        return g.fd;
    rc = file_write(g.fd, s->record.at, s->record.bytes, 0);
    if (rc == 0)
        buffer_put(&s->segments, &g, sizeof g);
    else
        segment_remove(s, &g);
    return rc;
}

int spool_append(struct spool *s, const void *data, size_t bytes, bool may_exceed)
{
    const uint64_t used = spool_bytes(s);
    int rc = -1;

    assert(bytes > 0 && bytes <= SPOOL_RECORD_BYTES_MAX);
    buffer_reset(&s->record);
    record_put(&s->record, s->end, data, bytes);
    if (s->record.failed || (used > 0 && used + s->record.bytes > s->bytes_max && !may_exceed))
        return -ENOSPC;
    pthread_mutex_lock(&s->lock);
    if (s->dir >= 0 && (s->is_strict || !s->is_unsaved) && (rc = record_write(s, true)) < 0)
        s->disk_error = rc;
    assert(s->dir >= 0 || !s->is_strict);
    if (rc < 0 && !s->is_strict)
        rc = record_write(s, false);
    s->end += rc == 0 ? s->record.bytes : 0;
    pthread_mutex_unlock(&s->lock);
    return rc < 0 && !s->is_strict ? -ENOSPC : rc;
}

static bool head_fits(const struct head *h, const struct segment *g, uint64_t at)
{
    return h->bytes > 0 && h->bytes <= SPOOL_RECORD_BYTES_MAX &&
           at + sizeof *h + h->bytes <= g->end && h->crc == head_crc(at, h->bytes);
}

/* Moves *position to the next valid head, or to the segment's end. Returns as spool_read(). */
static int damage_skip(const struct spool *s, const struct segment *g, uint64_t *position)
{
    uint64_t at = MAX(*position + 1, g->start);
    uint8_t part[4096];
    struct head h;
    ssize_t n;

    while ((n = pread(g->fd, part, sizeof part, (off_t)(at - g->start))) >= (ssize_t)sizeof h) {
        for (size_t i = 0; i + sizeof h <= (size_t)n; i++, at++) {
            memcpy(&h, part + i, sizeof h);
            if (head_fits(&h, g, at)) {
                *position = at;
                return -EILSEQ;
            }
        }
    }
    if (n < 0 && s->is_strict)
        return -errno;
    *position = g->end;
    return -EILSEQ;
}

int spool_read(struct spool *s, uint64_t *at, struct buffer *to)
{
    const struct segment g = segment_find(s, *at);
    struct head h;
    int rc = *at >= g.start ? file_read(g.fd, &h, sizeof h, *at - g.start) : -EILSEQ;

    if (rc == 0 && head_fits(&h, &g, *at)) {
        void *data = buffer_room(to, h.bytes);

        if (data == NULL)
            return -ENOMEM;
        rc = file_read(g.fd, data, h.bytes, *at - g.start + sizeof h);
        if (rc == 0 && crc32c(0, data, h.bytes) == h.data_crc) {
            to->bytes += h.bytes;
            *at += sizeof h + h.bytes;
            return 0;
        }
    }
    return rc < 0 && rc != -EILSEQ && s->is_strict ? rc : damage_skip(s, &g, at);
}

/* Once the mark has a log, only a release changes it: the next process has to see a change that the
 * cluster was not yet told of. */
void spool_save(struct spool *s)
{
    struct seal seal = { .turn = s->turn + 1, .is_doubtful = s->is_doubtful };
    const int fd = s->released_fd[seal.turn % 2];
    struct buffer b = { 0 };
    int rc = -ENOMEM;

    if (s->dir < 0)
        return;
    s->mark.complement = ~s->mark.position;
    s->mark.log = s->mark.log.epoch == 0 ? s->log : s->mark.log;
    buffer_put(&b, &s->mark, sizeof s->mark);
    record_put(&b, 0, s->summary.at, s->summary.bytes);
    seal.crc = crc32c(crc32c(0, b.at, b.bytes), &seal, offsetof(struct seal, crc));
    buffer_put(&b, &seal, sizeof seal);
    if (!b.failed && !s->summary.failed)
        rc = file_write(fd, b.at, b.bytes, 0) ?: file_sync(fd);
    buffer_fini(&b);
    s->is_unsaved = rc < 0;
    if (rc < 0) {
        s->disk_error = rc;
        return;
    }
    s->turn = seal.turn;
    s->saved = s->mark.position;
}

void spool_release(struct spool *s, uint64_t position)
{
    assert(position >= s->released && position <= s->end);
    if (position > s->released) {
        s->mark = (struct spool_mark){ position, .log = s->log.epoch != 0 ? s->log : s->mark.log };
        spool_save(s);
    }
    /* Otherwise a disk that the segments have filled would stay full for ever. */
    const bool needs_room =
        s->is_unsaved && s->disk_error == -ENOSPC &&
        sizeof s->mark + sizeof(struct head) + s->summary.bytes + sizeof(struct seal) >
            SUMMARY_ROOM_BYTES;
    const uint64_t done = needs_room ? position : s->saved;

    s->released = position;
    pthread_mutex_lock(&s->lock);
    for (size_t i = 0; i < segments(s);) {
        const struct segment g = *segment_at(s, i);

        if (g.name[0] == '\0' ? g.end > position : g.end > done || i + 1 == segments(s)) {
            i++;
            continue;
        }
        s->segments.bytes -= sizeof g;
        memmove(segment_at(s, i), segment_at(s, i + 1), (segments(s) - i) * sizeof g);
        pthread_mutex_unlock(&s->lock);
        segment_remove(s, &g);
        pthread_mutex_lock(&s->lock);
    }
    pthread_mutex_unlock(&s->lock);
    if (needs_room)
        spool_save(s);
}

int spool_sync(struct spool *s)
{
    const uint64_t end = s->end;
    int rc = 0;

    if (s->is_unsaved)
        spool_save(s);
    for (s->synced = MAX(s->synced, s->released); s->synced < end && s->dir >= 0;) {
        const struct segment g = segment_find(s, s->synced);
        const int e = file_sync(g.fd) ?: file_sync_dir(s->dir);

        if (e < 0)
            s->disk_error = rc = e;
        s->synced = g.end;
    }
    return rc;
}

void spool_doubt(struct spool *s, bool is_doubtful)
{
    if (is_doubtful == s->is_doubtful)
        return;
    s->is_doubtful = is_doubtful;
    spool_save(s);
}
