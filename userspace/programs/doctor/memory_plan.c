/*
 * memory_plan.c - see memory_plan.h.
 */
#include "doctor/memory_plan.h"

#include <assert.h>
#include <sys/param.h>

#include "doctor/memory.h"
#include "ingest/udp/umem_size.h"

#define MIB              ((uint64_t)1 << 20)
#define LEAN_INDEX_TIMES 2u         /* as MEMORY_INDEX_TIMES, on a tight node */
#define READER_BYTES     (16 * MIB) /* one download on a tight node */
#define READERS_PARTS    8u         /* ample room for readers is one such part of the limit */
/* The readers' cache of frames and stripes (30 MiB), and the packer's stripe. Only ample room has
 * that, because the cache shrinks by itself near the limit. */
#define PACKS_BYTES (40 * MIB)

enum key { THREADS, TABLE, PIECES, UNPACKED, DEDUPE, BLOCKS, RECENT, QUEUE, RING, KEYS };
static_assert(KEYS == MEMORY_KEYS, "the plan can list each key");

#define KEY(member)                                                                                \
    {                                                                                              \
#member, offsetof(struct config, member), sizeof((struct config *)0)->member               \
    }

static const struct {
    const char *name;
    size_t offset, bytes;
} keys[KEYS] = {
    [THREADS] = KEY(jobs.threads),           [TABLE] = KEY(table.memory_bytes_max),
    [PIECES] = KEY(archive.cache_bytes_max), [UNPACKED] = KEY(log.unpacked_bytes_max),
    [DEDUPE] = KEY(dedupe.memory_bytes_max), [BLOCKS] = KEY(pipeline.blocks),
    [RECENT] = KEY(log.cache_bytes_max),     [QUEUE] = KEY(ingest.udp.queue_bytes_max),
    [RING] = KEY(ingest.xdp.ring),
};

/* Each cut lowers a key in steps, until jobs and readers have the wanted room. */
static const struct cut {
    enum key key;
    uint64_t least, step;
    enum room { AMPLE, ENOUGH } wanted;
} cuts[] = {
    { THREADS, 1, 1, AMPLE },
    { TABLE, 32 * MIB, 16 * MIB, AMPLE },
    { PIECES, 16 * MIB, 16 * MIB, AMPLE },
    { UNPACKED, 32 * MIB, 8 * MIB, AMPLE },
    { UNPACKED, 8 * MIB, 8 * MIB, ENOUGH },
    { TABLE, 16 * MIB, 16 * MIB, ENOUGH },
    { DEDUPE, 128 * MIB, 16 * MIB, ENOUGH },
    { BLOCKS, 16, 8, ENOUGH },
    { DEDUPE, 16 * MIB, 16 * MIB, ENOUGH },
};

static uint64_t get(const struct config *c, enum key k)
{
    const void *at = (const char *)c + keys[k].offset;

    return keys[k].bytes == sizeof(uint32_t) ? *(const uint32_t *)at : *(const uint64_t *)at;
}

static void set(struct config *c, enum key k, uint64_t value)
{
    void *at = (char *)c + keys[k].offset;

    assert(value <= get(c, k));
    if (keys[k].bytes == sizeof(uint32_t))
        *(uint32_t *)at = (uint32_t)value;
    else
        *(uint64_t *)at = value;
}

static bool has_archive(const struct config *c) { return c->archive.bucket.url[0] != '\0'; }

static bool is_in_use(const struct config *c, enum key k)
{
    return k == TABLE ? c->table.url[0] != '\0' : k != PIECES || has_archive(c);
}

static uint64_t fixed_bytes(const struct config *c, uint64_t limit)
{
    return memory_without_jobs(c, limit) + c->log.unpacked_bytes_max + c->log.cache_bytes_max;
}

static uint64_t largest_job_bytes(const struct config *c, unsigned index_times)
{
    return MAX(index_times * c->log.segment_bytes,
               has_archive(c) ? c->archive.pack_bytes / 2 * 3 : 0);
}

/* Queries keep about half a segment as the index of the open one. */
static bool leaves(const struct config *c, uint64_t limit, uint64_t bytes)
{
    return fixed_bytes(c, limit) + c->log.segment_bytes / 2 + bytes <= budget_usable(limit);
}

static void apply(struct config *c, uint64_t limit, const struct cut *cut)
{
    const uint64_t room =
        cut->wanted == AMPLE
            ? largest_job_bytes(c, MEMORY_INDEX_TIMES) + limit / READERS_PARTS + PACKS_BYTES
            : largest_job_bytes(c, LEAN_INDEX_TIMES) + READER_BYTES;

    assert(cut->step <= cut->least);
    while (is_in_use(c, cut->key) && get(c, cut->key) > cut->least && !leaves(c, limit, room))
        set(c, cut->key, MAX(get(c, cut->key) - cut->step, cut->least));
}

/* The last cut, because smaller rings lose datagrams in shorter pauses. Rings that take only their
 * share of the limit are not the reason why the node does not fit. */
static void shrink_rings(struct config *c, uint64_t limit)
{
    const uint64_t room = largest_job_bytes(c, LEAN_INDEX_TIMES) + READER_BYTES;

    while (c->ingest.xdp.ring > UMEM_RING_USEFUL &&
           memory_of_rings(c, limit) > limit / CARD_MEMORY_PARTS && !leaves(c, limit, room))
        set(c, RING, umem_smaller(c->ingest.xdp.ring));
}

void memory_plan(struct config *c, uint64_t limit, struct memory_plan *ret)
{
    uint64_t configured[KEYS];
    unsigned index_times;

    for (enum key k = 0; k < KEYS; k++)
        configured[k] = get(c, k);
    set(c, RECENT, memory_for_log_cache(c, limit));
    for (size_t i = 0; i < sizeof cuts / sizeof *cuts; i++)
        apply(c, limit, &cuts[i]);
    shrink_rings(c, limit);
    set(c, QUEUE, memory_for_datagram_queue(c, budget_usable(limit)));

    *ret = (struct memory_plan){ .budget.limit_bytes = limit };
    ret->budget.is_tight =
        !leaves(c, limit, 2 * MEMORY_INDEX_TIMES * c->log.segment_bytes + 2 * READER_BYTES);
    index_times = ret->budget.is_tight ? LEAN_INDEX_TIMES : MEMORY_INDEX_TIMES;
    ret->budget.index_bytes = index_times * c->log.segment_bytes;
    ret->budget.job_bytes = largest_job_bytes(c, index_times);
    ret->least_bytes = (fixed_bytes(c, limit) + ret->budget.job_bytes) / 9 * 10;
    for (enum key k = 0; k < KEYS; k++) {
        if (get(c, k) < configured[k])
            ret->lowered[ret->lowered_n++] =
                (struct lowered_key){ keys[k].name, configured[k], get(c, k) };
    }
}

uint64_t memory_plan_lowest_limit(const struct config *c)
{
    struct config lowered = *c;
    struct memory_plan plan;

    memory_plan(&lowered, 0, &plan);
    return memory_plan_advice(&plan);
}

bool memory_plan_holds(const struct memory_plan *p, const struct config *c, uint64_t limit)
{
    struct config lowered = *c;
    struct memory_plan again;

    if (limit >= p->budget.limit_bytes)
        return true;
    /* A pool that the node has sized by itself counts like a configured one. */
    lowered.jobs.threads = memory_job_threads(c, config_cores(), p->budget.limit_bytes);
    memory_plan(&lowered, limit, &again);
    return limit >= p->least_bytes && again.lowered_n == 0 &&
           again.budget.is_tight == p->budget.is_tight;
}
