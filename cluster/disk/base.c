/*
 * base.c - see base.h.
 */
#include "cluster/disk/base.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/crypto/encrypted_file.h"
#include "cluster/disk/packed.h"

#define BASE_MAGIC              0x45534142u /* "BASE" */
#define BASE_VERSION            1u
#define BASE_VERSION_WITH_PACKS 2u
#define BASE_NEW                "base.tmp"

struct base_header {
    uint32_t magic;
    uint32_t crc; /* of the 4 KiB, this field as zero */
    uint32_t version;
    uint32_t state_crc; /* with the zeros behind it */
    uint64_t state_bytes;
    uint64_t index, term, time_ns;
    uint8_t digest[SHA256_BYTES];
    uint8_t log_id[16];
    uint8_t zero[4000];
};
static_assert(sizeof(struct base_header) == LOG_ALIGN, "stored");

static size_t copy_bytes(size_t state_bytes)
{
    return LOG_ALIGN + (state_bytes + LOG_ALIGN - 1) / LOG_ALIGN * LOG_ALIGN;
}

static uint32_t header_crc(struct base_header *h)
{
    uint32_t stored = h->crc, crc;

    h->crc = 0;
    crc = crc32c(0, h, sizeof *h);
    h->crc = stored;
    return crc;
}

/* Reads the copy at offset into buf. Returns whether it is good, or the disk's error. */
static int read_copy(struct disk *d, int file, uint64_t offset, size_t bytes, void *buf)
{
    struct base_header *h = buf;
    int64_t n = d->ops->read(d, file, buf, bytes, offset);

    if (n < 0 && n != -EIO && n != -EILSEQ)
        return (int)n;
    return n == (int64_t)bytes && h->magic == BASE_MAGIC &&
           (h->version == BASE_VERSION || h->version == BASE_VERSION_WITH_PACKS) &&
           h->crc == header_crc(h) && h->index > 0 && h->state_bytes <= BASE_STATE_BYTES_MAX &&
           copy_bytes(h->state_bytes) == bytes &&
           h->state_crc == crc32c(0, h + 1, bytes - LOG_ALIGN);
}

static int take(const struct base_header *h, struct log_base *ret)
{
    struct log_base b = { .at = { .index = h->index, .term = h->term, .time_ns = h->time_ns },
                          .bytes = h->state_bytes,
                          .state = malloc(h->state_bytes + 1) };

    if (b.state == NULL)
        return -ENOMEM;
    memcpy(b.at.digest, h->digest, SHA256_BYTES);
    memcpy(b.log_id, h->log_id, sizeof b.log_id);
    memcpy(b.state, h + 1, b.bytes);
    *ret = b;
    return 0;
}

static int read_stored(struct disk *d, struct log_base *ret)
{
    int file = d->ops->open(d, BASE_NAME, false), good[2] = { 0 }, e = 0;
    void *buf[2] = { NULL };
    int64_t bytes;

    assert(ret != NULL);
    if (file < 0)
        return file;
    bytes = d->ops->size(d, file) / 2;
    if (bytes % LOG_ALIGN != 0 || bytes < (int64_t)LOG_ALIGN ||
        bytes > (int64_t)copy_bytes(BASE_STATE_BYTES_MAX))
        e = bytes < 0 ? (int)bytes : -EILSEQ;
    for (int i = 0; e == 0 && i < 2; i++) {
        buf[i] = aligned_alloc(LOG_ALIGN, (size_t)bytes);
        good[i] = buf[i] == NULL ? -ENOMEM
                                 : read_copy(d, file, (uint64_t)(i * bytes), (size_t)bytes, buf[i]);
        e = good[i] < 0 ? good[i] : 0;
    }
    d->ops->close(d, file);
    if (e == 0 && !good[0] && !good[1])
        e = -EILSEQ;
    if (e == 0)
        e = take(buf[!good[0]], ret);
    free(buf[0]);
    free(buf[1]);
    return e < 0 ? e : !good[0] || !good[1];
}

int base_read(struct disk *d, struct log_base *ret)
{
    struct buffer plain = { 0 };
    const struct byte_sink to = byte_sink_memory(&plain);
    struct byte_source from;
    struct log_base b;
    const int copies = read_stored(d, &b);
    int e = 0;

    if (copies < 0)
        return copies;
    if (encrypted_file_is(b.state, b.bytes)) {
        from = byte_source_memory(b.state, b.bytes, BASE_NAME);
        e = encrypted_file_read(packed_access()->ring, BASE_NAME, &from, &to, packed_error());
        free(b.state);
        b.state = plain.data;
        b.bytes = plain.bytes;
    }
    if (e < 0)
        free(b.state);
    else
        *ret = b;
    return e < 0 ? e : copies;
}

int base_read_key(struct disk *d, struct cipher_key *ret, uint64_t *ret_index)
{
    struct log_base b;
    const int e = read_stored(d, &b);

    if (e < 0)
        return e;
    encrypted_file_key(b.state, b.bytes, ret);
    *ret_index = b.at.index;
    free(b.state);
    return 0;
}

int base_read_index(struct disk *d, uint64_t *ret)
{
    alignas(LOG_ALIGN) struct base_header h;
    const int file = d->ops->open(d, BASE_NAME, false);
    int64_t n;

    if (file < 0)
        return file;
    n = d->ops->read(d, file, &h, sizeof h, 0);
    d->ops->close(d, file);
    if (n != (int64_t)sizeof h || h.magic != BASE_MAGIC || h.crc != header_crc(&h))
        return -EILSEQ;
    *ret = h.index;
    return 0;
}

int base_keep_spare(struct disk *d, size_t state_bytes, uint64_t bytes_max)
{
    size_t bytes = 2 * copy_bytes(state_bytes);
    const int dir = disk_real_dir(d);
    struct stat st;
    void *zeros;
    int file, e;

    if (bytes > bytes_max)
        bytes = bytes_max / LOG_ALIGN * LOG_ALIGN;
    assert(bytes >= 4 * LOG_ALIGN);
    if (dir < 0)
        return 0;
    const bool is_own = fstatat(dir, BASE_SPARE, &st, 0) == 0 && st.st_nlink == 1;

    if (is_own && (uint64_t)st.st_blocks * 512 >= bytes)
        return 0;
    if (!is_own) /* a smaller spare grows in place, so that it keeps its space on a full disk */
        (void)d->ops->remove(d, BASE_SPARE);
    file = d->ops->open(d, BASE_SPARE, !is_own);
    if (file < 0)
        return file;
    zeros = aligned_alloc(LOG_ALIGN, bytes);
    e = zeros != NULL ? d->ops->write_now(d, file, memset(zeros, 0, bytes), bytes, 0) : -ENOMEM;
    free(zeros);
    d->ops->close(d, file);
    return e;
}

static int write_copies(struct disk *d, int file, const void *copy, size_t bytes)
{
    int e = d->ops->write_now(d, file, copy, bytes, 0);

    return e < 0 ? e : d->ops->write_now(d, file, copy, bytes, bytes);
}

static int write_new(struct disk *d, const void *copy, size_t bytes)
{
    int e = d->ops->remove(d, BASE_NEW);
    int file = e < 0 && e != -ENOENT ? e : d->ops->open(d, BASE_NEW, true);

    if (file < 0)
        return file;
    e = write_copies(d, file, copy, bytes);
    d->ops->close(d, file);
    if (e == 0)
        return d->ops->rename(d, BASE_NEW, BASE_NAME);
    (void)d->ops->remove(d, BASE_NEW);
    return e;
}

/* Removing the spare would not do: another program may take its space at once, and space that is
 * freed may go to the file system's reserve for root. */
static int write_spare(struct disk *d, const void *copy, size_t bytes)
{
    int file = disk_real_dir(d) < 0 ? -ENOENT : d->ops->open(d, BASE_SPARE, false), e;
    struct stat st;

    if (file < 0)
        return -ENOSPC;
    e = fstat(file, &st) == 0 && st.st_nlink == 1 ? write_copies(d, file, copy, bytes) : -ENOSPC;
    if (e == 0)
        e = d->ops->truncate(d, file, 2 * bytes);
    if (e == 0 && fsync(file) < 0) /* a reader finds the second copy by the length */
        e = -errno;
    d->ops->close(d, file);
    if (e == 0)
        return d->ops->rename(d, BASE_SPARE, BASE_NAME);
    (void)d->ops->remove(d, BASE_SPARE);
    return e;
}

int base_write(struct disk *d, const struct log_base *b)
{
    size_t bytes = copy_bytes(b->bytes);
    struct base_header *h = aligned_alloc(LOG_ALIGN, bytes);
    int e;

    assert(b->at.index > 0 && b->bytes > 0 && b->bytes <= BASE_STATE_BYTES_MAX);
    if (h == NULL)
        return -ENOMEM;
    memset(h, 0, bytes);
    *h = (struct base_header){ .magic = BASE_MAGIC,
                               .version =
                                   pack_marker_exists(d) ? BASE_VERSION_WITH_PACKS : BASE_VERSION,
                               .state_bytes = b->bytes,
                               .index = b->at.index,
                               .term = b->at.term,
                               .time_ns = b->at.time_ns };
    memcpy(h->digest, b->at.digest, SHA256_BYTES);
    memcpy(h->log_id, b->log_id, sizeof h->log_id);
    memcpy(h + 1, b->state, b->bytes);
    h->state_crc = crc32c(0, h + 1, bytes - LOG_ALIGN);
    h->crc = header_crc(h);
    e = write_new(d, h, bytes);
    if (e == -ENOSPC || e == -EDQUOT)
        e = write_spare(d, h, bytes);
    if (e == 0)
        e = d->ops->sync_dir(d);
    free(h);
    return e;
}
