/*
 * pack_file.c - names, reads and writes the files that hold packs, in whole blocks of the disk.
 */
#include "cluster/disk/pack_file.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>
#include <xxhash.h>

#include "cluster/log/log.h"

#define READ_BYTES_MAX (1u << 20)

static_assert(STUB_LOCATOR_BYTES + sizeof(struct pack_file_trailer) <= LOG_ALIGN,
              "in the last block");

static uint64_t aligned(uint64_t bytes) { return (bytes + LOG_ALIGN - 1) / LOG_ALIGN * LOG_ALIGN; }

void pack_name_format(const struct pack_name *n, char ret[PACK_FILE_NAME_BYTES])
{
    int length =
        snprintf(ret, PACK_FILE_NAME_BYTES, "%016" PRIx64 "-%016" PRIx64 "-%016" PRIx64 ".%s",
                 n->first, n->last, n->id, n->stub ? "stub" : "pack");

    assert(length == PACK_FILE_NAME_BYTES - 1);
}

/* Sixteen digits in lower case, and the character after them. With a year of stubs, sscanf() would
 * take longer than reading the directory. */
static bool parse_number(const char **at, char after, uint64_t *ret)
{
    static const uint8_t one_more[256] = { ['0'] = 1, 2,  3,          4,  5,  6,  7,  8,
                                           9,         10, ['a'] = 11, 12, 13, 14, 15, 16 };

    *ret = 0;
    for (unsigned i = 0; i < 16; i++) {
        const unsigned digit = one_more[(uint8_t) * (*at)++];

        if (digit == 0)
            return false;
        *ret = *ret << 4 | (digit - 1);
    }
    return *(*at)++ == after;
}

bool pack_name_parse(const char *text, struct pack_name *ret)
{
    struct pack_name n;

    if (!parse_number(&text, '-', &n.first) || !parse_number(&text, '-', &n.last) ||
        !parse_number(&text, '.', &n.id))
        return false;
    n.stub = strcmp(text, "stub") == 0;
    if ((!n.stub && strcmp(text, "pack") != 0) || n.first == 0 || n.last < n.first)
        return false;
    *ret = n;
    return true;
}

int pack_name_compare(const void *a, const void *b)
{
    const struct pack_name *x = a, *y = b;

    if (x->first != y->first)
        return x->first < y->first ? -1 : 1;
    if (x->last != y->last)
        return x->last > y->last ? -1 : 1;
    if (x->id != y->id)
        return x->id < y->id ? -1 : 1;
    return x->stub - y->stub;
}

/* --- reading ---------------------------------------------------------------------------------- */

static int read_file(const struct pack_file *f, uint8_t *to, size_t bytes, uint64_t offset)
{
    const uint64_t end = offset + bytes;
    uint64_t at = offset / LOG_ALIGN * LOG_ALIGN;
    const size_t room = aligned(end) - at < READ_BYTES_MAX ? aligned(end) - at : READ_BYTES_MAX;
    uint8_t *piece = bytes > 0 ? aligned_alloc(LOG_ALIGN, room) : NULL;
    int e = piece != NULL || bytes == 0 ? 0 : -ENOMEM;

    for (; e == 0 && offset < end; at += room) {
        const size_t wanted = aligned(end) - at < room ? aligned(end) - at : room;
        const size_t n = (end < at + room ? end : at + room) - offset;
        const int64_t got = f->disk->ops->read(f->disk, f->file, piece, wanted, at);

        if (got != (int64_t)wanted) /* a sector that cannot be read is damage, too */
            e = got >= 0 || got == -EIO || got == -ENODATA ? -EILSEQ : (int)got;
        else
            memcpy(to, piece + (offset - at), n);
        to += n;
        offset += n;
    }
    free(piece);
    return e;
}

static uint32_t trailer_crc(const struct pack_file_trailer *t, const char *locator)
{
    assert(t->locator_bytes < STUB_LOCATOR_BYTES);
    return crc32c(crc32c(0, locator, t->locator_bytes), t, offsetof(struct pack_file_trailer, crc));
}

static int read_trailer(struct pack_file *f)
{
    const int64_t bytes = f->disk->ops->size(f->disk, f->file);
    struct pack_file_trailer *t = &f->trailer;
    uint8_t block[LOG_ALIGN];
    const uint8_t *end = block + sizeof block - sizeof *t;
    int e;

    if (bytes < (int64_t)LOG_ALIGN || bytes % LOG_ALIGN != 0)
        return bytes < 0 ? (int)bytes : -EILSEQ;
    e = read_file(f, block, sizeof block, (uint64_t)bytes - sizeof block);
    if (e < 0)
        return e;
    memcpy(t, end, sizeof *t);
    if (t->magic != PACK_FILE_MAGIC || t->locator_bytes >= STUB_LOCATOR_BYTES)
        return -EILSEQ;
    memcpy(f->locator, end - t->locator_bytes, t->locator_bytes);
    f->locator[t->locator_bytes] = '\0';
    if (t->crc != trailer_crc(t, f->locator))
        return -EILSEQ;
    if (t->version != PACK_FILE_VERSION)
        return -EPROTONOSUPPORT;
    return t->held_from <= t->pack_bytes && t->pack_bytes - t->held_from < (uint64_t)bytes &&
                   (f->name.stub || t->held_from == 0)
               ? 0
               : -EILSEQ;
}

int pack_file_open_as(struct pack_file *f, struct disk *d, const struct pack_name *name,
                      const char *text)
{
    int e = d->ops->open(d, text, false);

    f->disk = d;
    f->file = e < 0 ? -1 : e;
    f->name = *name;
    snprintf(f->text, sizeof f->text, "%s", text);
    if (e >= 0)
        e = read_trailer(f);
    if (e < 0)
        pack_file_close(f);
    return e;
}

int pack_file_open(struct pack_file *f, struct disk *d, const struct pack_name *name)
{
    char text[PACK_FILE_NAME_BYTES];

    pack_name_format(name, text);
    return pack_file_open_as(f, d, name, text);
}

void pack_file_close(struct pack_file *f)
{
    if (f->file >= 0)
        f->disk->ops->close(f->disk, f->file);
    f->file = -1;
}

int pack_file_read(const struct pack_file *f, void *buf, size_t bytes, uint64_t offset)
{
    const struct pack_file_trailer *t = &f->trailer;

    assert(f->file >= 0);
    if (offset < t->held_from || offset > t->pack_bytes || bytes > t->pack_bytes - offset)
        return -EILSEQ;
    if (f->disk->buffered && disk_real_dir(f->disk) >= 0) { /* it needs no alignment */
        const int e = file_read(f->file, buf, bytes, offset - t->held_from);

        return e == -EIO || e == -ENODATA ? -EILSEQ : e;
    }
    return read_file(f, buf, bytes, offset - t->held_from);
}

/* --- writing ---------------------------------------------------------------------------------- */

/* Returns 1 if it has made the file. */
static int make_empty(struct disk *d, const char *name)
{
    int file = d->ops->open(d, name, false);
    const bool makes = file == -ENOENT;

    if (makes)
        file = d->ops->open(d, name, true);
    if (file >= 0)
        d->ops->close(d, file);
    return file >= 0 || file == -EEXIST ? makes : file;
}

int pack_marker_make(struct disk *d)
{
    int e = make_empty(d, PACK_MARKER);

    if (e == 1) /* with only the other one, an earlier node would begin a repair */
        e = d->ops->sync_dir(d);
    if (e == 0)
        e = make_empty(d, PACK_MARKER_FOR_READERS);
    return e < 0 ? e : d->ops->sync_dir(d);
}

bool pack_marker_exists(struct disk *d)
{
    int file = d->ops->open(d, PACK_MARKER, false);

    if (file >= 0)
        d->ops->close(d, file);
    return file != -ENOENT;
}

int pack_output_open(struct pack_output *o, struct disk *d, const char *temporary)
{
    int e = pack_marker_make(d);

    *o = (struct pack_output){ .disk = d, .temporary = temporary, .file = -1, .unsynced = -1 };
    if (e == 0)
        e = d->ops->remove(d, temporary);
    if (e < 0 && e != -ENOENT)
        return e;
    o->buf = aligned_alloc(LOG_ALIGN, PACK_OUTPUT_BYTES + 2 * LOG_ALIGN);
    e = o->buf != NULL ? d->ops->open(d, temporary, true) : -ENOMEM;
    o->file = e < 0 ? -1 : e;
    return e < 0 ? e : 0;
}

/* Returns -1 if this is not the real disk, or if the name is no longer the file's. */
static int open_unsynced(const struct pack_output *o)
{
    const int dir = disk_real_dir(o->disk);
    const int fd = dir >= 0 ? openat(dir, o->temporary, O_WRONLY | O_CLOEXEC | O_NOFOLLOW) : -1;

    if (fd < 0 || disk_real_is_named(o->disk, o->file, o->temporary))
        return fd;
    close(fd);
    return -1;
}

/* A durable write of each piece would empty the device's cache hundreds of times for one pack, and
 * the log waits behind that. So there is one sync, before the last piece. */
static int write_piece(struct pack_output *o, bool is_last)
{
    int e = 0;

    if (!is_last && o->written == 0)
        o->unsynced = open_unsynced(o);
    if (!is_last && o->unsynced >= 0)
        return file_write_paced(&o->pace, o->unsynced, o->buf, o->used, o->written);
    if (o->unsynced >= 0 && (e = file_sync(o->unsynced)) == 0)
        (void)posix_fadvise(o->unsynced, 0, 0, POSIX_FADV_DONTNEED);
    return e ?: o->disk->ops->write_now(o->disk, o->file, o->buf, o->used, o->written);
}

static int flush(struct pack_output *o, bool is_last)
{
    int e = write_piece(o, is_last);

    assert(o->used % LOG_ALIGN == 0 && o->used > 0);
    o->id = XXH3_64bits_withSeed(o->buf, o->used, o->id);
    o->written += o->used;
    o->used = 0;
    return e;
}

static int on_write(void *arg, const void *buf, size_t bytes, uint64_t offset)
{
    struct pack_output *o = arg;
    const uint8_t *from = buf;
    int e = 0;

    assert(offset == o->written + o->used);
    while (e == 0 && bytes > 0) {
        const size_t n = PACK_OUTPUT_BYTES - o->used < bytes ? PACK_OUTPUT_BYTES - o->used : bytes;

        memcpy(o->buf + o->used, from, n);
        o->used += n;
        from += n;
        bytes -= n;
        if (o->used == PACK_OUTPUT_BYTES)
            e = flush(o, false);
    }
    return e;
}

struct byte_sink pack_output_sink(struct pack_output *o)
{
    return (struct byte_sink){ on_write, o };
}

int pack_output_finish(struct pack_output *o, uint64_t held_from, const char *locator)
{
    struct pack_file_trailer t = { .pack_bytes = held_from + o->written + o->used,
                                   .held_from = held_from,
                                   .locator_bytes = (uint32_t)strlen(locator),
                                   .version = PACK_FILE_VERSION,
                                   .magic = PACK_FILE_MAGIC };
    const size_t end = aligned(o->used + t.locator_bytes + sizeof t);

    if (t.locator_bytes >= STUB_LOCATOR_BYTES)
        return -ENAMETOOLONG;
    t.crc = trailer_crc(&t, locator);
    memset(o->buf + o->used, 0, end - o->used);
    memcpy(o->buf + end - sizeof t - t.locator_bytes, locator, t.locator_bytes);
    memcpy(o->buf + end - sizeof t, &t, sizeof t);
    o->used = end;
    return flush(o, true);
}

void pack_output_close(struct pack_output *o, bool discard)
{
    if (o->file >= 0) {
        if (o->unsynced >= 0)
            close(o->unsynced);
        o->disk->ops->close(o->disk, o->file);
        if (discard)
            (void)o->disk->ops->remove(o->disk, o->temporary);
    }
    free(o->buf);
    o->buf = NULL;
    o->file = -1;
}
