/*
 * memory.c - see memory.h. The files of cgroups: cgroups(7), and the kernel's
 * Documentation/admin-guide/cgroup-v2.rst and cgroup-v1/memory.rst.
 */
#include "doctor/memory.h"

#include <assert.h>
#include <errno.h>
#include <inttypes.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/resource.h>
#include <sys/sysinfo.h>

#include "base/file.h"
#include "base/job/pool.h"
#include "cluster/log/block.h"
#include "cluster/read/recent.h"
#include "doctor/cgroup.h"
#include "doctor/memory_plan.h"
#include "ingest/core/worker.h"

#define MIB ((uint64_t)1 << 20)
/* Measured, without any peer and with two; the rest is of the settings. */
#define BASE_START_BYTES   (6 * MIB)
#define BASE_FULL_BYTES    (24 * MIB)
#define BASE_CLUSTER_BYTES (32 * MIB) /* half of it is a leader's PEER_CACHE_BYTES */
#define WORKER_FULL_BYTES  (4 * MIB)  /* datagrams and connections of an ordinary load */
#define FEED_ENTRY_BYTES   16u        /* ingest/feed/window.h */
#define DEDUPE_STEP_BYTES  (16 * MIB)
#define POOL_THREAD_BYTES  (32 * MIB) /* two slots of each job that uses the pool */
#define BLOCKS_FEW         8u
#define QUEUE_PARTS        32u /* queued datagrams may always take one such part of the limit */
#define CACHE_PARTS        64u /* the log's cache may always take one such part of the limit */
#define CACHE_SPARE_PARTS  8u  /* or one such part of the memory that the rest leaves free */

static uint64_t blocks_bytes(const struct config *c, uint32_t blocks)
{
    return (uint64_t)config_workers(c) * (blocks + LATE_BLOCKS) *
           (BLOCK_BYTES_MAX + sizeof(struct block));
}

/* A steady feed goes through the whole queue of held copies, in each worker that receives it. */
static uint64_t feeds_bytes(const struct config *c)
{
    const struct config_ingest *in = &c->ingest;
    const uint32_t workers =
        in->xdp.interfaces.n > 0 ? config_workers(c) : MIN(in->feeds.n, config_workers(c));

    return (uint64_t)in->feeds.n * in->feed_window * FEED_ENTRY_BYTES +
           (in->feeds.lines > in->feeds.n ? workers * in->udp.receive_buffer_bytes : 0);
}

static uint64_t archive_bytes(const struct config *c)
{
    const struct config_archive *a = &c->archive;

    return a->bucket.url[0] != '\0' ? a->cache_bytes_max + a->pack_bytes : 0;
}

static uint64_t table_bytes(const struct config *c)
{
    return c->table.url[0] != '\0' ? c->table.memory_bytes_max : 0;
}

/* With a pool, two indexes are made at a time, and several row groups of the table. */
static uint64_t pool_bytes(const struct config *c, uint32_t threads, uint64_t segment_bytes)
{
    return threads > 1
               ? MEMORY_INDEX_TIMES * segment_bytes + table_bytes(c) + threads * POOL_THREAD_BYTES
               : 0;
}

/* All that does not belong to dedupe. */
static uint64_t rest_bytes(const struct config *c, uint64_t limit, uint32_t blocks,
                           uint64_t segment_bytes)
{
    return BASE_FULL_BYTES + MEMORY_INDEX_TIMES * segment_bytes +
           (c->peer.listen.port != 0 ? BASE_CLUSTER_BYTES : 0) + memory_of_rings(c, limit) +
           feeds_bytes(c) + blocks_bytes(c, blocks) + config_workers(c) * WORKER_FULL_BYTES +
           archive_bytes(c) + table_bytes(c) + pool_bytes(c, c->jobs.threads, segment_bytes);
}

void memory_need(const struct config *c, uint64_t limit, struct memory_need *ret)
{
    /* dedupe/open.c touches two tables and the summary, a half of it, at once. Of a block that has
     * never been used a sixth is untouched. */
    ret->start = BASE_START_BYTES + c->dedupe.memory_bytes_max / 2 +
                 blocks_bytes(c, c->pipeline.blocks) / 6 * 5;
    ret->full =
        c->dedupe.memory_bytes_max + rest_bytes(c, limit, c->pipeline.blocks, c->log.segment_bytes);
    assert(ret->start < ret->full);
}

uint64_t memory_without_jobs(const struct config *c, uint64_t limit)
{
    struct memory_need need;

    memory_need(c, limit, &need);
    return need.full - MEMORY_INDEX_TIMES * c->log.segment_bytes -
           (c->archive.bucket.url[0] != '\0' ? c->archive.pack_bytes : 0);
}

uint32_t memory_job_threads(const struct config *c, uint32_t cores, uint64_t limit)
{
    uint32_t n = MIN(1 + cores - MIN(config_workers(c), cores), POOL_THREADS_MAX);
    struct memory_need need;

    memory_need(c, limit, &need);
    while (n > 1 && need.full + pool_bytes(c, n, c->log.segment_bytes) > limit / 2)
        n--;
    return c->jobs.threads ?: n;
}

uint64_t memory_mappable_bytes(const struct config *c)
{
    struct rlimit data, all;
    struct memory_limit memory;

    memory_limit_of(c, &memory);
    if (getrlimit(RLIMIT_DATA, &data) == 0 && getrlimit(RLIMIT_AS, &all) == 0)
        memory.bytes = MIN(memory.bytes, MIN(data.rlim_cur, all.rlim_cur));
    return memory.bytes;
}

uint64_t memory_for_log_cache(const struct config *c, uint64_t limit)
{
    struct memory_need need;
    uint64_t bytes;

    memory_need(c, limit, &need);
    bytes = MAX((limit - MIN(need.full, limit)) / CACHE_SPARE_PARTS, limit / CACHE_PARTS);
    bytes = MIN(bytes, c->log.cache_bytes_max);
    return bytes >= RECENT_BYTES_MIN ? bytes : 0;
}

uint64_t memory_for_datagram_queue(const struct config *c, uint64_t limit)
{
    struct memory_need need;

    memory_need(c, limit, &need);
    need.full += memory_for_log_cache(c, limit);
    return MIN(c->ingest.udp.queue_bytes_max,
               MAX(limit - MIN(need.full, limit), limit / QUEUE_PARTS));
}

/* --- what there is ------------------------------------------------------------------------------
 */

/* The number in a file; UINT64_MAX for "max", and when there is none. */
static uint64_t number_in(const char *directory, const char *name)
{
    char path[PATH_MAX], text[32];

    if (snprintf(path, sizeof path, "%s/%s", directory, name) >= (int)sizeof path ||
        !file_read_line(path, text, sizeof text) || text[0] < '0' || text[0] > '9')
        return UINT64_MAX;
    return strtoull(text, NULL, 10);
}

/* The lowest limit of each kind that has been found so far. */
struct limit_search {
    const struct config *config;
    struct memory_limit *limit;
    uint64_t hard_bytes, swap_bytes;
    uint64_t total_bytes;        /* of memory and swap together */
    uint64_t soft_bytes;         /* of cgroup v1 */
    char v1_directory[PATH_MAX]; /* of the process's own group; empty without cgroup v1 */
};

/* Lowers the limit to `bytes`. `directory` is empty if `name` is not a file. */
static void take(struct memory_limit *l, uint64_t bytes, const char *directory, const char *name)
{
    if (bytes >= l->bytes)
        return;
    l->bytes = bytes;
    snprintf(l->what, sizeof l->what, "%.220s%s%.32s", directory, directory[0] ? "/" : "", name);
}

static void lower(uint64_t *least, uint64_t bytes) { *least = MIN(*least, bytes); }

static void take_hard(struct limit_search *s, uint64_t bytes, const char *directory,
                      const char *name)
{
    lower(&s->hard_bytes, bytes);
    take(s->limit, bytes, directory, name);
}

/* Follows a soft limit of cgroup v1 only as far as the node can still index a segment. The kernel
 * enforces that limit only on a host that lacks memory, so it is often a small reservation. */
static void take_v1_soft(struct limit_search *s, const char *directory)
{
    static const char name[] = "memory.soft_limit_in_bytes";
    const uint64_t bytes = number_in(directory, name);

    lower(&s->soft_bytes, bytes);
    if (bytes < s->limit->bytes) {
        const uint64_t least = memory_plan_lowest_limit(s->config);

        take(s->limit, MAX(bytes, least), directory, name);
    }
}

/* Reads the hard limit that a group inherits, because a container cannot see the groups above its
 * own. Only cgroup v1 reports it. */
static void take_v1_inherited(struct limit_search *s)
{
    char path[PATH_MAX + 16], line[128];
    uint64_t bytes;
    FILE *f;

    snprintf(path, sizeof path, "%s/memory.stat", s->v1_directory);
    f = fopen(path, "re");
    if (f == NULL)
        return;
    while (fgets(line, sizeof line, f) != NULL) {
        if (sscanf(line, "hierarchical_memory_limit %" SCNu64, &bytes) == 1)
            take_hard(s, bytes, s->v1_directory, "memory.stat");
    }
    fclose(f);
}

static void take_cgroup(void *search, const char *directory, bool v2)
{
    const char *hard = v2 ? "memory.max" : "memory.limit_in_bytes";
    struct limit_search *s = search;

    s->limit->has_cgroup = true;
    take_hard(s, number_in(directory, hard), directory, hard);
    if (v2) {
        take(s->limit, number_in(directory, "memory.high"), directory, "memory.high");
        lower(&s->swap_bytes, number_in(directory, "memory.swap.max"));
        return;
    }
    take_v1_soft(s, directory);
    lower(&s->total_bytes, number_in(directory, "memory.memsw.limit_in_bytes"));
    if (s->v1_directory[0] == '\0')
        snprintf(s->v1_directory, sizeof s->v1_directory, "%s", directory);
}

void memory_limit(const char *root, const struct config *c, struct memory_limit *ret)
{
    const uint64_t key = c->memory.bytes_max ?: UINT64_MAX;
    struct limit_search s = { .config = c,
                              .limit = ret,
                              .hard_bytes = UINT64_MAX,
                              .total_bytes = key,
                              .soft_bytes = UINT64_MAX };
    struct sysinfo machine;

    *ret = (struct memory_limit){ .bytes = UINT64_MAX };
    if (sysinfo(&machine) == 0) {
        take_hard(&s, (uint64_t)machine.totalram * machine.mem_unit, "",
                  "all that this machine has");
        s.swap_bytes = (uint64_t)machine.totalswap * machine.mem_unit;
    }
    cgroup_each(root, "memory", take_cgroup, &s);
    if (s.v1_directory[0] != '\0')
        take_v1_inherited(&s);
    take_hard(&s, key, "", "memory.bytes_max");
    assert(ret->bytes <= s.hard_bytes);
    lower(&s.total_bytes, s.hard_bytes + s.swap_bytes);
    ret->bytes = MAX(ret->bytes, 1); /* to the budget, 0 would mean that there is no limit */
    ret->grace_bytes = s.total_bytes - MIN(ret->bytes, s.total_bytes);
    ret->exceeds_soft = s.soft_bytes < ret->bytes;
}

void memory_limit_of(const struct config *c, struct memory_limit *ret) { memory_limit("", c, ret); }

/* --- the comparison -----------------------------------------------------------------------------
 */

/* Names settings that fit: dedupe's share first, since it is the largest. They leave a tenth of the
 * limit free, because it also counts the kernel's memory, and huge pages round ours up. */
static void advise(const struct config *c, uint64_t limit, char *ret, size_t bytes)
{
    const uint64_t segments[] = { c->log.segment_bytes, 16 * MIB, 4 * MIB };
    const uint32_t blocks[] = { c->pipeline.blocks, BLOCKS_FEW };
    const uint64_t usable = limit - limit / 10;
    char segment_text[48] = "", blocks_text[48] = "";
    uint64_t rest = 0, dedupe;
    unsigned i;

    for (i = 0; i < 6; i++) {
        rest = rest_bytes(c, limit, blocks[i / 3], segments[i % 3]);
        if (segments[i % 3] <= segments[0] && blocks[i / 3] <= blocks[0] &&
            rest + DEDUPE_STEP_BYTES <= usable)
            break;
    }
    if (i == 6) {
        snprintf(ret, bytes, "no settings fit into it");
        return;
    }
    dedupe = (usable - rest) / DEDUPE_STEP_BYTES * DEDUPE_STEP_BYTES;
    if (dedupe > c->dedupe.memory_bytes_max)
        dedupe = c->dedupe.memory_bytes_max;
    if (i % 3 > 0)
        snprintf(segment_text, sizeof segment_text, "log.segment_bytes: %" PRIu64 "MiB with ",
                 segments[i % 3] / MIB);
    if (i / 3 > 0)
        snprintf(blocks_text, sizeof blocks_text, "pipeline.blocks: %u with ", blocks[i / 3]);
    snprintf(ret, bytes, "%s%sdedupe.memory_bytes_max: %" PRIu64 "MiB fits", segment_text,
             blocks_text, dedupe / MIB);
}

int memory_check(const struct config *c, const struct memory_limit *limit,
                 char sentence[MEMORY_SENTENCE_BYTES])
{
    struct memory_need need;
    char advice[160];
    bool starts;

    memory_need(c, limit->bytes, &need);
    if (need.full <= limit->bytes)
        return 0;
    starts = need.start <= limit->bytes + limit->grace_bytes;
    advise(c, limit->bytes, advice, sizeof advice);
    snprintf(sentence, MEMORY_SENTENCE_BYTES,
             "memory is limited to %" PRIu64 " MiB (%s), and this configuration takes %" PRIu64
             " MiB at the start and up to %" PRIu64 " MiB later: %s. Raise "
             "the limit, or lower dedupe.memory_bytes_max (%" PRIu64
             " MiB), log.segment_bytes (%" PRIu64
             " MiB, three times that to index one) and pipeline.blocks (%u for each of %u workers, "
             "%" PRIu64 " MiB): %s",
             limit->bytes / MIB, limit->what, need.start / MIB, need.full / MIB,
             starts ? "the node has to use less, and is slower" : "that is too little to start",
             c->dedupe.memory_bytes_max / MIB, c->log.segment_bytes / MIB, c->pipeline.blocks,
             config_workers(c), blocks_bytes(c, c->pipeline.blocks) / MIB, advice);
    return starts ? 1 : -ENOMEM;
}
