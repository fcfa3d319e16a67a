/*
 * recent.c - see recent.h. The design page has the invariants.
 *
 *   mapping:  | struct recent | slots | pins | ring: chunk 0 | chunk 1 | ... |
 *
 * Each offered record gets a position, whether or not it is copied. Positions only grow, and a copy
 * lies at ring[position % ring_bytes], in one chunk or two.
 *
 * A reader pins a chunk and then loads `oldest`. The writer raises `oldest` and then loads the pins
 * of the chunk that it wants to reuse. These operations are sequentially consistent, so either the
 * reader sees that its record has expired, or the writer sees the pin and skips the chunk.
 */
#include "cluster/read/recent.h"

#include <errno.h>
#include <stdatomic.h>
#include <sys/param.h>

#include "base/alloc.h"

#define CHUNK_BYTES         LOG_RECORD_BYTES_MAX
#define LINE_BYTES          64u   /* of the CPU's cache */
#define BYTES_PER_SLOT      1024u /* the smallest record takes four times as much on the disk */
#define NOT_COPIED          UINT64_C(1) /* a flag in a slot's position */
#define CREDIT_PER_BYTE     2u /* one reader that keeps up earns more than the writer spends */
#define PAUSED_CREDIT_BYTES (4u << 20)

/* The newest offered record with this index % slots. A reader may see fields of two records, so
 * only the header in the ring decides whether a read is a hit. */
struct slot {
    _Atomic uint64_t index, position;
    _Atomic uint32_t bytes;
};

struct recent {
    size_t bytes, slots, chunks;
    struct slot *slot;
    _Atomic uint32_t *pins; /* for each chunk, the number of readers that are copying from it */
    uint8_t *ring;

    /* The writer changes these. */
    alignas(LINE_BYTES) _Atomic uint64_t oldest; /* lower positions have expired */
    _Atomic uint64_t pruned;                     /* no index up to this one is served */
    _Atomic uint64_t copied_bytes;
    uint64_t end;          /* the position after the newest record */
    uint64_t writable_end; /* no reader uses the ring from `end` up to this position */
    uint64_t last_index;   /* that was offered; 0 after recent_clear() */
    uint64_t credit_bytes; /* that may be copied without further reads */

    /* Readers change these. */
    alignas(LINE_BYTES) _Atomic uint64_t wanted_bytes; /* of unexpired records, since an offer */
    _Atomic uint64_t hits, misses;
};

static _Atomic(struct recent *) of_process;

static uint64_t ring_bytes(const struct recent *r) { return r->chunks * CHUNK_BYTES; }

static _Atomic uint32_t *pins_at(const struct recent *r, uint64_t position)
{
    return &r->pins[position / CHUNK_BYTES % r->chunks];
}

int recent_open(struct recent **ret, size_t bytes)
{
    const size_t slots = bytes / BYTES_PER_SLOT;
    const size_t pins_offset = sizeof(struct recent) + slots * sizeof(struct slot);
    const size_t ring_offset =
        roundup(pins_offset + bytes / CHUNK_BYTES * sizeof(uint32_t), LINE_BYTES);
    struct recent *r;

    assert(bytes >= RECENT_BYTES_MIN);
    r = alloc_map(bytes, 0);
    if (r == NULL)
        return -ENOMEM;
    /* The fault for a huge page can make the writer wait for the kernel to compact memory. */
    (void)madvise(r, bytes, MADV_NOHUGEPAGE);
    r->bytes = bytes;
    r->slots = slots;
    r->chunks = (bytes - ring_offset) / CHUNK_BYTES;
    r->slot = (void *)(r + 1);
    r->pins = (void *)((uint8_t *)r + pins_offset);
    r->ring = (uint8_t *)r + ring_offset;
    r->credit_bytes = ring_bytes(r);
    /* Positions begin with the second lap, so an unused slot has expired. */
    r->oldest = r->end = r->writable_end = ring_bytes(r);
    assert(r->chunks >= 2);
    *ret = r;
    return 0;
}

void recent_close(struct recent *r)
{
    if (r == NULL)
        return;
    for (size_t i = 0; i < r->chunks; i++)
        assert(r->pins[i] == 0);
    if (of_process == r)
        of_process = NULL;
    alloc_unmap(r, r->bytes);
}

void recent_set_for_process(struct recent *r) { of_process = r; }
struct recent *recent_of_process(void) { return of_process; }

/* --- the writer ------------------------------------------------------------------------------- */

/* Makes `bytes` writable at r->end. Returns false if pins leave no room in the whole ring. */
static bool make_room(struct recent *r, uint32_t bytes)
{
    for (size_t tried = 0; r->writable_end - r->end < bytes; tried++) {
        const uint64_t chunk = r->writable_end, oldest = chunk + CHUNK_BYTES - ring_bytes(r);

        assert(chunk % CHUNK_BYTES == 0 && r->end <= chunk);
        if (tried == r->chunks)
            return false;
        if (chunk % ring_bytes(r) == 0) /* a record does not wrap around */
            r->end = chunk;
        if (oldest > r->oldest)
            r->oldest = oldest;
        r->writable_end += CHUNK_BYTES;
        if (*pins_at(r, chunk) > 0)
            r->end = r->writable_end;
    }
    return true;
}

/* Returns whether readers have asked for enough recent records to justify one more copy. */
static bool spend_credit(struct recent *r, uint32_t bytes, bool jobs_paused)
{
    const uint64_t earned = CREDIT_PER_BYTE * atomic_exchange(&r->wanted_bytes, 0);

    r->credit_bytes = MIN(r->credit_bytes + earned, ring_bytes(r));
    if (jobs_paused)
        r->credit_bytes = MIN(r->credit_bytes, PAUSED_CREDIT_BYTES);
    if (r->credit_bytes < bytes)
        return false;
    r->credit_bytes -= bytes;
    return true;
}

void recent_offer(struct recent *r, const struct record_header *h, bool jobs_paused)
{
    const uint32_t bytes = LOG_HEADER_BYTES + h->agreed.payload_bytes;
    struct slot *s;
    bool copies;

    assert(bytes <= LOG_RECORD_BYTES_MAX);
    if (r == NULL)
        return;
    assert(h->magic == RECORD_MAGIC && h->agreed.index > r->last_index);
    r->last_index = h->agreed.index;
    if (!make_room(r, bytes))
        return;
    copies = spend_credit(r, bytes, jobs_paused);
    if (copies) {
        memcpy(r->ring + r->end % ring_bytes(r), h, bytes);
        r->copied_bytes += bytes;
    }
    s = &r->slot[h->agreed.index % r->slots];
    s->bytes = bytes;
    s->position = copies ? r->end : r->end | NOT_COPIED;
    s->index = h->agreed.index;
    r->end += roundup(bytes, LINE_BYTES);
}

void recent_clear(struct recent *r)
{
    if (r == NULL)
        return;
    assert(r->oldest <= r->end);
    r->oldest = r->end;
    r->pruned = r->last_index = 0;
}

void recent_prune(struct recent *r, uint64_t last)
{
    if (r != NULL && last > r->pruned)
        r->pruned = last;
}

/* --- readers ---------------------------------------------------------------------------------- */

/* A record may continue in the next chunk, so a reader pins and unpins both. */
static void unpin(struct recent *r, uint64_t position)
{
    --*pins_at(r, position);
    --*pins_at(r, position + CHUNK_BYTES);
}

/* Returns the cached record, which stays valid until unpin(), or NULL. The read earns credit for
 * up to bytes_max, also if the record was not copied: that makes the writer copy again. */
static const struct record_header *pin(struct recent *r, uint64_t index, size_t bytes_max,
                                       uint64_t *ret_position)
{
    const struct slot *s = &r->slot[index % r->slots];
    const uint64_t position = s->index == index ? s->position : 0;
    const size_t bytes = s->bytes;
    const struct record_header *h;

    if (position < r->oldest || index <= r->pruned)
        return NULL;
    r->wanted_bytes += MIN(bytes, bytes_max);
    if ((position & NOT_COPIED) != 0)
        return NULL;
    ++*pins_at(r, position);
    ++*pins_at(r, position + CHUNK_BYTES);
    h = (const void *)(r->ring + position % ring_bytes(r));
    if (position < r->oldest || h->agreed.index != index) {
        unpin(r, position);
        return NULL;
    }
    assert(h->agreed.payload_bytes <= LOG_RECORD_BYTES_MAX - LOG_HEADER_BYTES);
    *ret_position = position;
    return h;
}

static bool count_read(struct recent *r, bool is_hit)
{
    if (r != NULL)
        atomic_fetch_add_explicit(is_hit ? &r->hits : &r->misses, 1, memory_order_relaxed);
    return is_hit;
}

bool recent_get(struct recent *r, uint64_t index, struct record_header *buf)
{
    uint64_t position = 0;
    const struct record_header *h = r != NULL ? pin(r, index, SIZE_MAX, &position) : NULL;

    if (h == NULL)
        return count_read(r, false);
    memcpy(buf, h, LOG_HEADER_BYTES + h->agreed.payload_bytes);
    unpin(r, position);
    return count_read(r, crc32c(0, buf + 1, buf->agreed.payload_bytes) == buf->payload_crc);
}

bool recent_get_range(struct recent *r, uint64_t index, struct record_header *header, uint64_t at,
                      void *buf, size_t bytes)
{
    uint64_t position = 0;
    const struct record_header *h = r != NULL ? pin(r, index, sizeof *h + bytes, &position) : NULL;
    bool is_within;

    if (h == NULL)
        return count_read(r, false);
    *header = *h;
    is_within = at + bytes <= h->agreed.payload_bytes;
    if (is_within && bytes > 0)
        memcpy(buf, (const uint8_t *)(h + 1) + at, bytes);
    unpin(r, position);
    return count_read(r, is_within);
}

uint32_t recent_size_hint(const struct recent *r, uint64_t index)
{
    const struct slot *s = r != NULL ? &r->slot[index % r->slots] : NULL;
    const uint32_t bytes = s != NULL && s->index == index ? s->bytes : 0;

    return roundup(bytes, LOG_ALIGN);
}

struct recent_counts recent_counts(const struct recent *r)
{
    if (r == NULL)
        return (struct recent_counts){ 0 };
    return (struct recent_counts){ r->bytes, r->hits, r->misses, r->copied_bytes };
}
