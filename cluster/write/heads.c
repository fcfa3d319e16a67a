/*
 * heads.c - see heads.h.
 */
#include "cluster/write/heads.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

struct head {
    int file; /* -1: not open */
    uint64_t bytes;
    struct disk_read first, last; /* its first page, and its last one */
};

struct heads {
    struct disk *disk;
    const struct segment *at;
    size_t n, begun, taken;
    uint8_t *pages; /* two for each */
    struct head head[HEADS_MAX];
};

static void begin(struct heads *h)
{
    size_t at = h->begun % HEADS_MAX;
    struct head *p = &h->head[at];
    char name[SEGMENT_NAME_BYTES];
    int64_t bytes;

    assert(h->begun < h->n && h->begun - h->taken < HEADS_MAX && p->file < 0);
    segment_name(&h->at[h->begun++], name);
    p->file = h->disk->ops->open(h->disk, name, false);
    bytes = p->file >= 0 ? h->disk->ops->size(h->disk, p->file) : -1;
    p->bytes = bytes >= 2 * (int64_t)LOG_ALIGN && bytes % LOG_ALIGN == 0 ? (uint64_t)bytes : 0;
    if (p->bytes == 0)
        return;
    p->first = (struct disk_read){ .file = p->file,
                                   .buf = h->pages + 2 * at * LOG_ALIGN,
                                   .bytes = LOG_ALIGN };
    p->last = p->first;
    p->last.buf = h->pages + (2 * at + 1) * LOG_ALIGN;
    p->last.offset = p->bytes - LOG_ALIGN;
    h->disk->ops->read_begin(h->disk, &p->first);
    h->disk->ops->read_begin(h->disk, &p->last);
}

int heads_open(struct heads **ret, struct disk *d, const struct segment *at, size_t n)
{
    struct heads *h = calloc(1, sizeof *h);

    if (h != NULL)
        h->pages = aligned_alloc(LOG_ALIGN, 2 * HEADS_MAX * LOG_ALIGN);
    if (h == NULL || h->pages == NULL) {
        free(h);
        return -ENOMEM;
    }
    h->disk = d;
    h->at = at;
    h->n = n;
    for (size_t i = 0; i < HEADS_MAX; i++)
        h->head[i].file = -1;
    while (h->begun < n && h->begun < HEADS_MAX)
        begin(h);
    *ret = h;
    return 0;
}

/* Waits for both reads, and closes the file. Returns whether both were good. */
static bool finish(struct heads *h, struct head *p)
{
    bool good = p->file >= 0 && p->bytes > 0;

    if (good) {
        good = h->disk->ops->read_wait(h->disk, &p->first) == LOG_ALIGN;
        good = h->disk->ops->read_wait(h->disk, &p->last) == LOG_ALIGN && good;
    }
    if (p->file >= 0)
        h->disk->ops->close(h->disk, p->file);
    p->file = -1;
    return good;
}

int heads_next(struct heads *h, struct segment_header *ret, uint64_t *ret_bytes)
{
    struct head *p = &h->head[h->taken % HEADS_MAX];
    bool good = finish(h, p);

    assert(h->taken < h->begun);
    good = good && segment_is_whole(p->first.buf, &h->at[h->taken], p->bytes, p->last.buf);
    if (good) {
        memcpy(ret, p->first.buf, sizeof *ret);
        *ret_bytes = p->bytes;
    }
    h->taken++;
    if (h->begun < h->n)
        begin(h);
    return good ? 0 : -EILSEQ;
}

void heads_close(struct heads *h)
{
    if (h == NULL)
        return;
    for (size_t i = 0; i < HEADS_MAX; i++)
        (void)finish(h, &h->head[i]);
    free(h->pages);
    free(h);
}
