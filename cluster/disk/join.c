/*
 * join.c - see join.h.
 */
#include "cluster/disk/join.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#define JOINED_BYTES_MAX (256u * 1024u) /* the largest request that a cloud disk counts as one */

/* Completes the members from the last to the first. The log reports none before the first, so a
 * callback that waits for the disk never waits for the rest of this loop. */
static void on_joined(struct disk_write *joined, int result)
{
    struct disk_write *w = joined->owner;

    free((void *)joined->buf);
    free(joined);
    while (w != NULL) {
        struct disk_write *next = w->next;

        w->done(w, result);
        w = next;
    }
}

static size_t adjacent_bytes(const struct disk_write *first)
{
    size_t bytes = 0;

    for (const struct disk_write *w = first; w != NULL; w = w->next) {
        if (!w->may_join || w->file != first->file || w->offset != first->offset + bytes ||
            bytes + w->bytes > JOINED_BYTES_MAX)
            break;
        bytes += w->bytes;
    }
    return bytes;
}

struct disk_write *disk_join(struct disk_write *first)
{
    const size_t bytes = adjacent_bytes(first);

    if (bytes <= first->bytes)
        return first;
    struct disk_write *joined = malloc(sizeof *joined);
    uint8_t *buf = aligned_alloc(4096, bytes);

    if (joined == NULL || buf == NULL) {
        free(joined);
        free(buf);
        return first;
    }
    *joined = (struct disk_write){
        .file = first->file, .buf = buf, .offset = first->offset, .done = on_joined, .next = first
    };
    while (joined->bytes < bytes) {
        struct disk_write *w = joined->next;

        memcpy(buf + joined->bytes, w->buf, w->bytes);
        joined->bytes += w->bytes;
        joined->next = w->next;
        w->next = joined->owner;
        joined->owner = w;
    }
    assert(joined->bytes == bytes);
    return joined;
}
