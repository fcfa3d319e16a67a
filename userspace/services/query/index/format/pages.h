/*
 * pages.h - the sections of an index while it is made: pages that rows and entries are added to.
 */
#ifndef SLUICE_STORE_INDEX_FORMAT_PAGES_H
#define SLUICE_STORE_INDEX_FORMAT_PAGES_H

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/alloc.h"
#include "query/index/format/format.h"

struct pages {
    struct index_page *at;
    size_t n, room;
};

static inline void pages_fini(struct pages *p)
{
    free(p->at);
    *p = (struct pages){ 0 };
}

/* Makes room for so many bytes in the last page. Returns 1 when a page was begun for that, 0 when
 * there was room, or -ENOMEM. */
[[nodiscard]] static inline int pages_reserve(struct pages *p, uint32_t bytes)
{
    if (p->n > 0 && p->at[p->n - 1].used + bytes <= INDEX_ROOM)
        return 0;
    if (!ALLOC_GROW(p->at, p->room, p->n + 1))
        return -ENOMEM;
    memset(&p->at[p->n++], 0, sizeof *p->at);
    return 1;
}

/* The place for the next entry; after pages_reserve(). */
static inline uint8_t *pages_end(struct pages *p)
{
    struct index_page *last = &p->at[p->n - 1];

    return last->data + last->used;
}

/* Ends the entry that was written at pages_end(). */
static inline void pages_take(struct pages *p, const uint8_t *end)
{
    struct index_page *last = &p->at[p->n - 1];

    last->used = (uint32_t)(end - last->data);
}

/* The place of pages_end(), in the form that the rows of symbols have. */
static inline uint64_t pages_place(const struct pages *p)
{
    return p->n == 0 ? 0 : (p->n - 1) * (uint64_t)INDEX_PAGE_BYTES + p->at[p->n - 1].used;
}

static inline int pages_row(struct pages *p, const void *row, uint32_t bytes)
{
    int e = pages_reserve(p, bytes);

    if (e < 0)
        return e;
    memcpy(pages_end(p), row, bytes);
    p->at[p->n - 1].used += bytes;
    return 0;
}

/* Adds bytes that are one row after the other, over as many pages as they need. */
static inline int pages_bytes(struct pages *p, const uint8_t *data, size_t bytes)
{
    int e = 0;

    while (bytes > 0 && (e = pages_reserve(p, 1)) >= 0) {
        uint32_t room = INDEX_ROOM - p->at[p->n - 1].used,
                 n = bytes < room ? (uint32_t)bytes : room;

        memcpy(pages_end(p), data, n);
        p->at[p->n - 1].used += n;
        data += n;
        bytes -= n;
    }
    return e < 0 ? e : 0;
}

#endif
