/*
 * pack_job.h - turns sealed segments into a local pack, in three steps:
 *
 *   1. pack_job_plan() chooses the segments, and the small packs next to them that are joined.
 *   2. pack_job_write() writes `pack.tmp`, and reads all of it back against the chain.
 *   3. pack_job_commit() names the pack durably, and only then removes what it replaces.
 *
 * A crash leaves the old files, the new pack, or both. Segments that are there twice are packed
 * again, and pack_job_tidy() removes packs that another one contains.
 *
 * Thread:  the log's owner commits. All else may run beside it, with a disk that can write.
 * Errors:  as pack_segments.h; after one, nothing of the log has changed.
 */
#ifndef SLUICE_CLUSTER_WRITE_PACK_JOB_H
#define SLUICE_CLUSTER_WRITE_PACK_JOB_H

#include "cluster/disk/pack_file.h"
#include "cluster/read/pack_segments.h"

#define PACK_JOB_FILES_MAX 32u
#define PACK_JOB_PACKS_MAX 2u

struct pack_policy {
    uint64_t first, last; /* only segments within these records are packed */
    uint64_t unix_ns;
    uint64_t padded_after_ns, after_ns; /* since it was sealed: if it is small or padded; else */
    bool disk_fills;                    /* the oldest segment is packed whatever its age */
    bool alone;                         /* one segment, and no pack is joined */
    bool uses_stripes;                  /* the upgrade that brought them is finished */
    bool only_mends;                    /* no segment is due for its age */
    uint64_t rewrite;                   /* the segment or pack with this record is due; 0: none */
    uint64_t dense_before; /* plain segments before it are known not to be padded; is updated */
    uint64_t wait_ns; /* is set: so long until another segment is due for its age; 0: none waits */
};

struct pack_job {
    struct pack_request request;
    bool uses_stripes; /* for the segments that are not packed yet */
    bool is_unlisted;  /* it replaces a missing or unreadable pack by the bucket's segments */
    struct pack_name name;
    uint64_t bytes; /* of the new file */
    struct pack_range range;
    /* The files that it replaces. They are held open, so that the log's owner does not wait for the
     * file system to free their blocks. */
    struct segment segment[PACK_JOB_FILES_MAX];
    int file[PACK_JOB_FILES_MAX];
    struct pack_name pack[PACK_JOB_PACKS_MAX];
    unsigned files, packs;
    char error[PACK_ERROR_BYTES];
};

/* Returns 1, and pack_job_end() must follow; 0 if nothing is due; or an error. The caller may then
 * set the origin and the pace of ret->request. */
int pack_job_plan(struct pack_job *ret, struct disk *d, struct pack_policy *policy);
/* The pack is written to `to`, which only differs from `from` for a copy of the log. */
[[nodiscard]] int pack_job_write(struct pack_job *j, struct disk *from, struct disk *to,
                                 const uint8_t hash_key[HASH_KEY_BYTES]);
/* Only gives the written pack its name, not yet durably. For a log that is not open. */
int pack_job_name(const struct pack_job *j, struct disk *d);
/* -ESTALE: the log has lost or changed these segments meanwhile. */
int pack_job_commit(struct pack_job *j, struct log *l);
/* The same for a log that is being repaired, and is not open. */
int pack_job_commit_closed(struct pack_job *j, struct disk *d);
void pack_job_end(struct pack_job *j, struct disk *d);

/* For a log that lacks the segments with these records: makes a pack of the bucket's copies, and
 * unpacks none to the disk. -ENOENT: it has none that fit. */
int pack_job_fetch(struct disk *d, uint64_t first, uint64_t last);
/* The same, but fill() gives the writer the segments. */
typedef int (*pack_job_fill)(void *arg, struct disk *d, struct pack_writer *w);
int pack_job_fetch_by(struct disk *d, uint64_t last, pack_job_fill fill, void *arg);

/* A long log opens without a look at its older segments. Returns the last pack that was too damaged
 * to be listed then, or NULL. */
const struct pack_name *pack_job_unlisted(const struct log *l);

/* Removes local packs that others contain, and stubs that retention has passed. */
int pack_job_tidy(struct disk *d);

#endif
