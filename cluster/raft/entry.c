/*
 * entry.c - reads single entries of the log: from memory while they are there, else from the disk.
 *
 * An entry leaves memory when it is applied, and a read from the disk blocks the node. So a leader
 * copies the entries that it has yet to send into a cache, where the newest replace the oldest. A
 * copy counts only while the node leads in the term in which it was made. No log is cut during that
 * time, so nothing has to be removed from the cache.
 *
 * Thread: the node's. Memory: one buffer of struct cluster, so each call ends what the one before
 * has returned. The cache is mapped at the start, and gets its pages when it is first used.
 */
#include <assert.h>
#include <errno.h>
#include <string.h>

#include "base/alloc.h"
#include "cluster/raft/consensus.h"
#include "cluster/log/record.h"

#define CACHE_ENTRIES 4096u /* so many of the smallest records are 16 MiB of the log */

struct cached {
    uint64_t led_term;
    uint64_t position;
    struct log_record record;
    uint32_t payload_crc;
};

/* Positions only grow. The payload at a position begins at ring[position % bytes]. */
struct entry_cache {
    bool (*is_unsent)(struct cluster *c, uint64_t index);
    size_t bytes;
    uint64_t end;                       /* the position behind the newest payload */
    struct cached entry[CACHE_ENTRIES]; /* by index % CACHE_ENTRIES */
    alignas(8) uint8_t ring[];
};

/* Only propose_withdraw() cuts durable entries, and it opens a new reader then. So this one may
 * keep all durable entries in memory. */
int entry_read(struct cluster *c, uint64_t index, const void **ret_payload)
{
    log_reader_bound(c->reader, log_persisted_index(c->log));
    return log_reader_get(c->reader, index, c->read_buf, LOG_RECORD_BYTES_MAX, &c->read_record,
                          ret_payload);
}

bool entry_in_memory(const struct cluster *c, uint64_t index)
{
    return c->engine->appended_n > 0 &&
           index >= c->engine->appended[c->engine->appended_head].write->record.index;
}

int entry_get(struct cluster *c, uint64_t index, struct peer_entry *ret)
{
    const struct appended *a = &c->engine->appended[c->engine->appended_head];
    int e;

    *ret = (struct peer_entry){ .record = NULL };
    if (entry_in_memory(c, index)) {
        uint64_t at = index - a->write->record.index;

        if (at >= c->engine->appended_n)
            return -ENOENT;
        a = &c->engine->appended[(c->engine->appended_head + at) % c->engine->appended_max];
        *ret = (struct peer_entry){ .record = &a->write->record,
                                    .payload = (const uint8_t *)a->write->buf + LOG_HEADER_BYTES,
                                    .payload_crc = a->write->payload_crc };
        return 0;
    }
    e = entry_read(c, index, &ret->payload);
    if (e < 0)
        return e;
    ret->record = &c->read_record;
    ret->payload_crc = log_reader_crc(c->read_buf);
    return 0;
}

int entry_digest(struct cluster *c, uint64_t index, uint8_t ret[SHA256_BYTES])
{
    struct peer_entry entry;
    int e;

    if (index == log_last_index(c->log)) {
        log_digest(c->log, ret);
        return 0;
    }
    if (index == c->config.log.base.index) {
        memcpy(ret, c->config.log.base.digest, SHA256_BYTES);
        return 0;
    }
    e = entry_get(c, index, &entry);
    if (e == 0)
        record_digest((const void *)((const uint8_t *)entry.payload - LOG_HEADER_BYTES), ret);
    return e;
}

int entry_cache_init(struct cluster *c, size_t bytes,
                     bool (*is_unsent)(struct cluster *c, uint64_t index))
{
    struct entry_cache *cache = alloc_map(sizeof *cache + bytes, 0);

    assert(c->engine->cache == NULL && bytes >= LOG_RECORD_BYTES_MAX && bytes % 8 == 0);
    if (cache == NULL)
        return -ENOMEM;
    cache->is_unsent = is_unsent;
    cache->bytes = bytes;
    c->engine->cache = cache;
    return 0;
}

void entry_cache_fini(struct cluster *c)
{
    struct entry_cache *cache = c->engine->cache;

    if (cache != NULL)
        alloc_unmap(cache, sizeof *cache + cache->bytes);
    c->engine->cache = NULL;
}

void entry_cache_add(struct cluster *c, const struct log_write *w)
{
    struct entry_cache *cache = c->engine->cache;
    const struct log_record *r = &w->record;
    size_t left;

    if (cache == NULL || !consensus_leads(c) || !cache->is_unsent(c, r->index))
        return;
    assert(r->index == c->applied_index && r->payload_bytes % 8 == 0);
    left = cache->bytes - cache->end % cache->bytes;
    if (left < r->payload_bytes) /* a payload stays in one piece */
        cache->end += left;
    cache->entry[r->index % CACHE_ENTRIES] = (struct cached){ .led_term = c->state.term,
                                                              .position = cache->end,
                                                              .record = *r,
                                                              .payload_crc = w->payload_crc };
    memcpy(cache->ring + cache->end % cache->bytes, (const uint8_t *)w->buf + LOG_HEADER_BYTES,
           r->payload_bytes);
    cache->end += r->payload_bytes;
}

int entry_cache_get(const struct cluster *c, uint64_t index, struct peer_entry *ret)
{
    const struct entry_cache *cache = c->engine->cache;
    const struct cached *copy;

    if (cache == NULL || !consensus_leads(c))
        return -ENOENT;
    copy = &cache->entry[index % CACHE_ENTRIES];
    if (copy->led_term != c->state.term || copy->record.index != index ||
        cache->end - copy->position > cache->bytes)
        return -ENOENT;
    *ret = (struct peer_entry){ .record = &copy->record,
                                .payload = cache->ring + copy->position % cache->bytes,
                                .payload_crc = copy->payload_crc };
    return 0;
}
