/*
 * memory.h - does the node fit into the memory that it is given?
 *
 * A container's or a service's limit (cgroup) is enforced by a kill, without a word. So what the
 * configuration takes is worked out at the start, and compared.
 *
 * Thread:  any.
 */
#ifndef SLUICE_DOCTOR_MEMORY_H
#define SLUICE_DOCTOR_MEMORY_H

#include <stdint.h>

#include "config/config.h"

#define MEMORY_SENTENCE_BYTES 832
/* Of a segment's bytes, while its index is made (query/index/build.h). Events of 2,000 symbols take
 * less than one; the rest is for segments in which most events have a symbol of their own. */
#define MEMORY_INDEX_TIMES 3u

struct memory_need {
    uint64_t start; /* before the first event */
    uint64_t full;  /* with a long log, and under load */
};

struct memory_limit {
    uint64_t bytes; /* that the node may fill; never includes swap */
    /* The kernel kills the node only so far above `bytes`, because of swap or a soft limit. */
    uint64_t grace_bytes;
    bool exceeds_soft; /* a soft limit of cgroup v1 is too low to work in, so `bytes` is higher */
    bool has_cgroup;   /* false also if the process has no free descriptor to read the limits */
    char what[256];    /* says which limit it is */
};

/* `limit`: the bytes of memory that the node has. */
void memory_need(const struct config *config, uint64_t limit, struct memory_need *ret);
/* The part of memory_need.full that is neither an index build nor a pack for the bucket. */
uint64_t memory_without_jobs(const struct config *c, uint64_t limit);
/* jobs.threads, or as many as the cores allow, while the node needs at most half of its memory. */
uint32_t memory_job_threads(const struct config *c, uint32_t cores, uint64_t limit);

/* Returns ingest.udp.queue_bytes_max, or less if the rest of the node leaves less of the limit. A
 * queue that makes the kernel kill the node would lose all of its events. */
uint64_t memory_for_datagram_queue(const struct config *c, uint64_t limit);
/* Returns the memory that this process has. Unused mappings, such as the stacks of threads, also
 * count against its resource limits. */
uint64_t memory_mappable_bytes(const struct config *c);
/* Returns log.cache_bytes_max, or less on a node with little memory to spare. 0: no cache. */
uint64_t memory_for_log_cache(const struct config *c, uint64_t limit);
/* Returns the memory of the AF_XDP rings of all receive queues, as the workers will size them. */
uint64_t memory_of_rings(const struct config *c, uint64_t limit);

/* Finds the lowest of memory.bytes_max, the machine's memory, and the hard and soft limits of this
 * process's cgroups, of version 1 or 2. `root`, a test's directory, goes before every path. */
void memory_limit(const char *root, const struct config *c, struct memory_limit *ret);
/* The same with the kernel's files. */
void memory_limit_of(const struct config *c, struct memory_limit *ret);

/* Returns 0; 1 when the node has to lower keys (memory_plan.h); -ENOMEM when it cannot start. The
 * sentence then has the figures, and the settings that lower them. */
int memory_check(const struct config *config, const struct memory_limit *limit,
                 char sentence[MEMORY_SENTENCE_BYTES]);

#endif
