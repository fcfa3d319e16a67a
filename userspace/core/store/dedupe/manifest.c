/*
 * manifest.c - MANIFEST, replaced as a whole:
 *
 *   | magic, 8 bytes | version, 4 | zero, 4 | log id, 8 | next seq, 8 | runs, 4 | zero, 4 |
 *   | struct manifest_run, 32 bytes, for each run | zeros | first index, 8 | first told, 8 |
 *   | CRC32C of all before, 4 |
 *
 * The zeros fill the last page of 4 KiB. As long as nothing was forgotten, the two indexes are zero
 * as well. A file of format 1 counts as damaged, so the index is rebuilt from the log.
 */
#include "store/dedupe/manifest.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <stddef.h>
#include <string.h>
#include <unistd.h>

#include "base/file.h"
#include "base/hash.h"

#define MANIFEST_MAGIC     0x46494e414d535544ull /* "DUSMANIF" */
#define MANIFEST_VERSION   2u
#define MANIFEST_PAGE      4096u
#define MANIFEST_TEMPORARY "MANIFEST.tmp"

struct file {
    uint64_t magic;
    uint32_t version, zero;
    struct manifest manifest;
    uint8_t room[MANIFEST_PAGE];
};
static_assert(sizeof(struct manifest_run) == 32, "stored");
static_assert(offsetof(struct manifest, run) == 24, "stored");

/* The end of the last page. */
struct tail {
    uint64_t first_index, first_told;
    uint32_t crc;
} __attribute__((packed));
static_assert(sizeof(struct tail) == 20, "stored");
/* Files of earlier releases have only the CRC there. The number of pages is the same. */
static_assert(offsetof(struct file, manifest.run) % sizeof(struct manifest_run) == 8,
              "24 bytes are always left in the last page");

static size_t file_bytes(uint32_t runs)
{
    size_t bytes = offsetof(struct file, manifest.run) + runs * sizeof(struct manifest_run) +
                   sizeof(struct tail);

    return (bytes + MANIFEST_PAGE - 1) / MANIFEST_PAGE * MANIFEST_PAGE;
}
static_assert(sizeof(struct file) >= offsetof(struct file, manifest.run) +
                                         MANIFEST_RUNS_MAX * sizeof(struct manifest_run) +
                                         MANIFEST_PAGE,
              "it has room for the last page");

static bool manifest_is_sound(const struct manifest *m)
{
    uint64_t covered = m->count > 0 ? m->run[0].from : 0;

    if (m->count > MANIFEST_RUNS_MAX)
        return false;
    for (uint32_t i = 0; i < m->count; i++) {
        const struct manifest_run *r = &m->run[i];

        if (r->from != covered || r->to < r->from || r->seq >= m->seq_next)
            return false;
        for (uint32_t j = 0; j < i; j++)
            if (m->run[j].seq == r->seq)
                return false;
        covered = r->to;
    }
    return true;
}

int manifest_read(int dirfd, struct manifest *ret)
{
    struct file f;
    struct tail tail;
    size_t bytes;
    int fd = openat(dirfd, MANIFEST_NAME, O_RDONLY | O_CLOEXEC), e;

    if (fd < 0)
        return -errno;
    e = file_read(fd, &f, MANIFEST_PAGE, 0);
    if (e == 0 && (f.magic != MANIFEST_MAGIC || f.version != MANIFEST_VERSION ||
                   f.manifest.count > MANIFEST_RUNS_MAX))
        e = -EILSEQ;
    bytes = e == 0 ? file_bytes(f.manifest.count) : 0;
    if (e == 0)
        e = file_read(fd, &f, bytes, 0);
    if (e == 0 && lseek(fd, 0, SEEK_END) != (off_t)bytes)
        e = -EILSEQ;
    close(fd);
    if (e < 0)
        return e;
    memcpy(&tail, (uint8_t *)&f + bytes - sizeof tail, sizeof tail);
    if (tail.crc != crc32c(0, &f, bytes - sizeof tail.crc))
        return -EILSEQ;
    f.manifest.first_index = tail.first_index;
    f.manifest.first_told = tail.first_told;
    if (!manifest_is_sound(&f.manifest))
        return -EILSEQ;
    *ret = f.manifest;
    return 0;
}

int manifest_write(int dirfd, const struct manifest *m)
{
    struct file f = { .magic = MANIFEST_MAGIC, .version = MANIFEST_VERSION };
    struct tail tail = { .first_index = m->first_index, .first_told = m->first_told };
    size_t bytes = file_bytes(m->count);
    int fd = file_create(dirfd, MANIFEST_TEMPORARY), e;

    assert(manifest_is_sound(m));
    if (fd < 0)
        return fd;
    f.manifest.log_id = m->log_id;
    f.manifest.seq_next = m->seq_next;
    f.manifest.count = m->count;
    memcpy(f.manifest.run, m->run, m->count * sizeof m->run[0]);
    memcpy((uint8_t *)&f + bytes - sizeof tail, &tail, sizeof tail);
    tail.crc = crc32c(0, &f, bytes - sizeof tail.crc);
    memcpy((uint8_t *)&f + bytes - sizeof tail, &tail, sizeof tail);
    e = file_write(fd, &f, bytes, 0);
    if (e == 0)
        e = file_sync(fd);
    close(fd);
    if (e == 0)
        e = file_rename(dirfd, MANIFEST_TEMPORARY, MANIFEST_NAME);
    if (e == 0)
        return file_sync_dir(dirfd);
    (void)file_remove(dirfd, MANIFEST_TEMPORARY);
    return e;
}
