/*
 * copy_output.c - fills one piece of a copy's file while the others are being written.
 */
#include "cluster/copy/copy_output.h"

#include <assert.h>
#include <errno.h>
#include <string.h>

static void on_written(struct disk_write *w, int result)
{
    struct copy_output *o = w->owner;

    for (unsigned i = 0; i < COPY_PIECES; i++) {
        if (&o->piece[i].io == w)
            o->piece[i].writing = false;
    }
    /* On a full disk, a large write ends early, which counts as a disk error. */
    if (result == -EIO && o->disk->ops->free_bytes(o->disk) < (int64_t)w->bytes)
        result = -ENOSPC;
    if (result < 0 && o->error == 0)
        o->error = result;
}

static void wait_for(struct copy_output *o, const struct copy_piece *p)
{
    while (p->writing)
        o->disk->ops->poll(o->disk, true);
}

static int flush(struct copy_output *o)
{
    struct copy_piece *p = &o->piece[o->at];

    assert(!p->writing && o->used % LOG_ALIGN == 0);
    if (o->used > 0) {
        p->io = (struct disk_write){ .file = o->file,
                                     .buf = p->buf,
                                     .bytes = o->used,
                                     .offset = o->offset,
                                     .done = on_written,
                                     .owner = o };
        p->writing = true;
        o->disk->ops->write(o->disk, &p->io);
        o->disk->ops->poll(o->disk, false);
        o->offset += o->used;
        o->used = 0;
        o->at = (o->at + 1) % o->pieces;
        wait_for(o, &o->piece[o->at]);
    }
    return o->error;
}

int copy_output_put(struct copy_output *o, const void *bytes, uint64_t n)
{
    const uint8_t *from = bytes;
    int e = o->error;

    assert(n % LOG_ALIGN == 0 && o->file >= 0);
    while (e == 0 && n > 0) {
        size_t part = o->piece_bytes - o->used < n ? o->piece_bytes - o->used : (size_t)n;

        if (from != NULL) {
            memcpy(o->piece[o->at].buf + o->used, from, part);
            from += part;
        } else {
            memset(o->piece[o->at].buf + o->used, 0, part);
        }
        o->used += part;
        n -= part;
        if (o->used == o->piece_bytes)
            e = flush(o);
    }
    return e;
}

int copy_output_end(struct copy_output *o)
{
    (void)flush(o);
    for (unsigned i = 0; i < COPY_PIECES; i++)
        wait_for(o, &o->piece[i]);
    return o->error;
}
