/*
 * committed.h - the records of a running node's log that are committed, for one thread that reads.
 *
 * The log's owner keeps writing meanwhile. A forced failover may remove committed records from the
 * log. This reader then forgets the records that it has read ahead, and its source's history
 * changes, so that its user checks whether it is still in the same log.
 *
 * Thread:  one at a time. It waits for the disk, so it is no worker and not the cluster thread.
 * Memory:  for each of two places at which it is asked in order, what is read ahead there
 *          (cluster/log/ahead.h), and the copy of one cached record (cluster/read/recent.h).
 */
#ifndef SLUICE_STORE_FOLLOW_COMMITTED_H
#define SLUICE_STORE_FOLLOW_COMMITTED_H

#include <stdint.h>

#include "cluster/cluster.h"
#include "cluster/log/log.h"
#include "store/state/apply.h"
#include "query/follow/source.h"

struct committed;

/* dir: the log's. Borrows the cluster and the store. */
int committed_open(struct committed **ret, struct cluster *cluster, struct store *store,
                   const char *dir);
/* The same for a thread that serves several readers, and so must not wait long for the archive. Its
 * source has try_get(), and all other reads fail after COMMITTED_PATIENCE_MS. */
#define COMMITTED_PATIENCE_MS 1000u
int committed_open_shared(struct committed **ret, struct cluster *cluster, struct store *store,
                          const char *dir);
void committed_close(struct committed *c); /* safe on NULL */
/* Makes a new reader ignore the cache of recent records, so that it finds damage on the disk. */
void committed_bypass_cache(struct committed *c);

/* Closes the files that retention removes. Reading does that, too; a thread that does not read
 * calls this every LOG_READER_REST_MS. */
void committed_rest(struct committed *c);

/* The payload is valid until the next call. Returns 0, -EAGAIN if the record is not committed yet,
 * -ENOENT if it is older than the log, or an error of the disk or of tiers.h. */
int committed_get(struct committed *c, uint64_t index, struct log_record *ret,
                  const void **ret_payload);

/* Adds its risk score to an event of the record that committed_get() has just read. Returns 0 or an
 * error of query/index/scores.h. */
int committed_add_risk(struct committed *c, const struct log_record *record, const void *payload,
                       struct event_out *event);

/* The first record that the log took at that time or later (record.time_ns); one above the commit
 * index if there is none yet. */
int committed_since(struct committed *c, uint64_t time_ns, uint64_t *ret_index);

/* Which events of the records are still there for readers? */
void committed_expiry(const struct committed *c, struct expiry *ret);

/* The first record for readers; 0: this node has no log now. */
uint64_t committed_first(const struct committed *c);

/* Finds an event by its source and id, as record_source.find(). Any thread. */
/* If packs or the archive must be searched, this does so from the index archived_from on, and may
 * wait for the bucket. With archived_from 0, it returns -EINPROGRESS then. */
int committed_find(struct cluster *cluster, struct store *store, const char *source, const void *id,
                   size_t id_bytes, uint64_t archived_from, struct ingestion_id *ret);

/* The same log for query/follow/follower.h. type_names: as that of the source, with its own
 * argument. */
struct record_source committed_source(struct committed *c,
                                      const char *(*(*type_names)(void *arg))(unsigned type),
                                      void *type_names_arg);

#endif
