/*
 * indexer.h - the job that keeps an index beside every sealed segment, until it is packed.
 *
 * It looks at the log's directory once a second, and more rarely when idle or if that takes long.
 * It makes missing and damaged indexes. It begins with the oldest, because each index has the
 * state that the next one needs. Nothing waits for it: a query makes missing indexes in memory, and
 * the job only saves those (handover.h). Then it saves the state of the risk score in the journal,
 * and replaces indexes whose scores are outdated, which stay in use until then. In a cluster, most
 * nodes copy their indexes (index_loan.h).
 *
 * Thread:  the job's, with a low priority.
 * Memory:  as make.h, for one segment; 100 bytes for each segment on the node.
 * Errors:  the job's.
 */
#ifndef SLUICE_STORE_INDEX_INDEXER_H
#define SLUICE_STORE_INDEX_INDEXER_H

#include <stdint.h>

struct cluster;
struct index;
struct indexer;

/* dir: the log's. cluster may be NULL. Returns 0 or a negative errno. */
int indexer_start(struct indexer **ret, const char *dir, struct cluster *cluster);

struct indexer_counts {
    uint64_t segments, without; /* local sealed ones at its last look; those without a good index */
    uint64_t copied;            /* indexes, since the start */
    uint16_t maker;             /* the node that built the last one; 0: there was none */
};

/* Any thread; safe on NULL. */
struct indexer_counts indexer_count(const struct indexer *x);
/* Finds the first record of the oldest sealed segment that begins at or before `index`, and has no
 * index that the job has made or checked, or else of one whose scores the job has yet to renew; 0:
 * there is none. Lists the directory. Any thread. */
int indexer_find_lack(const struct indexer *x, uint64_t index, uint64_t *ret_first);
/* For a node whose log has stopped: ends the job, and spends a few seconds at most on the indexes
 * that are still missing. indexer_stop() follows. Both are safe on NULL. */
void indexer_finish(struct indexer *x);
void indexer_stop(struct indexer *x);

/* For another job that needs the index of s: wakes this process's indexer, and waits a few seconds
 * for the file. Returns whether it exists now. Returns at once if the indexer cannot work. */
struct sealed_segment;
bool indexer_await(int dir, const struct sealed_segment *s);
/* Saves an index that another job had to make, if this process has an indexer. That spares the
 * indexer its work, and the job's next segment the replay of all scores since the last index. */
void indexer_offer(int dir, const struct sealed_segment *s, const struct index *x);

#endif
