/*
 * last_head.c - what a node remembers of its bucket's heads, also when its log is pruned past them.
 *
 * DATA/archive-head is a struct last_head, little-endian. If it is missing, damaged or of another
 * bucket, nothing is known.
 */
#include <string.h>

#include "archiver/archiver_private.h"
#include "base/file.h"

#define FILE_NAME "archive-head"

_Static_assert(sizeof(struct last_head) == 16, "stored");

static uint32_t crc_of(const struct archiver *a, const struct last_head *h)
{
    const char *url = bucket_url(a->bucket);
    const uint32_t whose = crc32c(crc32c(0, url, strlen(url)), cluster_id(a->cluster), 16);

    return crc32c(whose, h, offsetof(struct last_head, crc));
}

static int open_dir(const struct archiver *a)
{
    return open(a->config->data.dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
}

struct last_head archiver_last_head(struct archiver *a)
{
    struct last_head *h = &a->fence.last;

    if (h->crc != crc_of(a, h)) {
        const int dir = open_dir(a);

        if (file_load(dir, FILE_NAME, h, sizeof *h) != sizeof *h || h->crc != crc_of(a, h))
            *h = (struct last_head){ .number_max = UINT64_MAX };
        h->crc = crc_of(a, h);
        if (dir >= 0)
            close(dir);
    }
    return *h;
}

/* A full disk must not keep the bucket from getting the log, nor leave a number that is too low. */
void archiver_keep_head(struct archiver *a, uint64_t number_max, bool was_seen)
{
    const struct last_head before = archiver_last_head(a);
    struct last_head *h = &a->fence.last;
    int dir;

    *h = (struct last_head){ number_max, .was_seen = before.was_seen || was_seen };
    h->crc = crc_of(a, h);
    if (memcmp(h, &before, sizeof *h) == 0 || (dir = open_dir(a)) < 0)
        return;
    if (file_replace(dir, FILE_NAME ".tmp", FILE_NAME, h, sizeof *h, true) < 0)
        (void)(file_remove(dir, FILE_NAME) ?: file_sync_dir(dir));
    close(dir);
}
