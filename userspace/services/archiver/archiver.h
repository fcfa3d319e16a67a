/*
 * archiver.h - a node's job for the bucket. It carries out the steps of plan.h, and samples the
 * packs for damage.
 *
 * Nothing else in the node waits for it. While the bucket is slow or away, the log stays on the
 * disks, and the status has a sentence.
 *
 * Thread:  `sluice-archive`, with a low priority. The status and requests on any but workers and
 *          the cluster thread.
 * Memory:  one pack while it is uploaded or fetched, a checkpoint, and the catalog.
 */
#ifndef SLUICE_ARCHIVER_ARCHIVER_H
#define SLUICE_ARCHIVER_ARCHIVER_H

#include "archive/access.h"
#include "cluster/cluster.h"
#include "proto/admin.pb.h"

struct archiver;

/* access has a bucket. Borrows all but the app, of which it uses fold(). */
int archiver_start(struct archiver **ret, struct archive_access *access, struct cluster *cluster,
                   const struct cluster_app *app, const char *log_dir);
/* The job that copies an earlier bucket's other objects. The first call comes before
 * archiver_start(), while the stubs still name that bucket, and the second one after it. */
void archiver_prepare_move(const struct config *config, const char *log_dir);
int archiver_start_move(struct archiver *a);
/* Ends the job, and the requests that are under way. Both are safe on NULL. */
void archiver_stop(struct archiver *a);
void archiver_close(struct archiver *a);

/* The bucket's place for archive/home.h. The node must belong to a cluster. */
uint64_t archiver_place(const struct archiver *a);
/* Ends the job's pause after a failure. */
void archiver_wake(struct archiver *a);

/* The node frees archived records while its log is larger, or its disk fuller. 0: no limit. */
void archiver_limit(struct archiver *a, uint64_t bytes, uint64_t disk_percent);

/* Fills in the part about the bucket, without asking it. events: committed since record 1. */
void archiver_status(struct archiver *a, uint64_t events, sluice_v1_ArchiveStatus *ret);
/* The node that followed the hash chain of the last checked pack, or would follow the first. */
uint32_t archiver_chain_checker(const struct archiver *a);
/* Lists packs, or verifies or fetches one. Returns 0, or a negative errno with a sentence. */
int archiver_answer(struct archiver *a, const sluice_v1_ArchiveRequest *request,
                    sluice_v1_ArchiveResponse *ret, char why[BUCKET_WHY_BYTES]);
/* A request right after a start would be refused. In the first seconds, this waits until the
 * bucket is listed and compared with the log, or that has failed. */
void archiver_await_start(struct archiver *a);

#endif
