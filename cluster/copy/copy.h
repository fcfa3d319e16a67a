/*
 * copy.h - copies a log's records up to an index into another directory, for backups and restores.
 *
 * The copy has the same segments with the same bytes, so that its chain ends with the digest that
 * the log had there. Segments from an earlier call stay. Only the last one is made anew, and those
 * that are of another history. Complete segments are shared with the source where that is possible
 * (share.h).
 *
 * Packed segments stay packed. Archived ones are fetched, and become local packs of the copy, so it
 * needs no bucket. An encrypted copy has only packs, also for its last segment.
 *
 * The copy is a valid log at any time: a segment is written as `copy.tmp`, and gets its name when
 * it and all before it are durable. So after a crash, an interruption or on a full disk, the copy
 * only ends with an earlier record, and the next call continues.
 *
 * Thread:  one. No other process may write to the copy. Its disk is the caller's.
 * Memory:  SCAN_BYTES and COPY_BYTES while it runs.
 * Errors:  a negative errno with a sentence; -EILSEQ: the source is damaged.
 */
#ifndef SLUICE_CLUSTER_COPY_COPY_H
#define SLUICE_CLUSTER_COPY_COPY_H

#include "cluster/log/log.h"

#define COPY_LOG_ID_BYTES 16u

struct log_copied {
    uint64_t first;                /* the copy's first record */
    uint64_t index, term, time_ns; /* of the copy's last record */
    uint8_t digest[SHA256_BYTES];  /* of the chain there */
    uint64_t from;                 /* the first record that this call has copied */
    uint64_t other;                /* from here on, the copy had other records; 0: it had none */
    uint64_t bytes, events;        /* copied by this call */
    uint64_t shared;               /* of these bytes, by reflinks or hard links */
    uint64_t read;                 /* of the source's files */
};

struct log_base;

struct log_copy {
    struct disk *from, *to;
    uint64_t last; /* the last record; UINT64_MAX: the log's */
    bool live;     /* a node writes the source, and has committed and stored `last` */
    bool link;     /* complete segments may be hard links, where the file system has no reflinks */
    bool unfinished; /* the copy is a restore that was never complete: nothing has to be kept */
    bool local;      /* archived segments are left out, like removed ones */
    /* The log's hash key, for a copy that is encrypted with the keys of tiers.h; or NULL. */
    const uint8_t *encrypt;
    /* Called every few MiB. Returning false ends the copy: -ECANCELED. */
    bool (*progress)(void *arg, const struct log_copied *now);
    void *arg;
    /* Makes a base of an encoded checkpoint: checkpoint_to_base(). Needed if the source has
     * archived segments, and retention has removed its first ones. */
    int (*to_base)(const void *state, size_t bytes, struct log_base *ret);
};

/* Fills ret, also with the work done before an error. -EEXIST: a node has been started on the copy,
 * which is not changed. -ESTALE: the source has removed records that the copy lacks. */
int log_copy(const struct log_copy *c, struct log_copied *ret, char error[LOG_ERROR_BYTES]);

/* Says that the records up to this one are durable. Returns 0, or the disk's error. */
int log_copy_mark(struct disk *d, uint64_t durable);

/* Reads the id with which the chain begins, from the log's genesis, and its place. Returns 0,
 * -ENOENT if the log's beginning is missing, -EILSEQ if it does not fit the chain, or the disk's
 * error. */
int log_copy_id(struct disk *d, uint8_t ret[COPY_LOG_ID_BYTES], uint64_t *ret_index);

/* Does the directory belong to that node of the cluster `id`? Returns 1, 0, -EILSEQ if its state
 * file is damaged, or the disk's error. */
int log_copy_is_of(struct disk *d, const uint8_t id[16], uint32_t node);

/* Reads the term of a record, and the chain's digest there; a node may be writing the log. Returns
 * 0, or with a sentence: -ESTALE if the record was removed, -ENOENT if the log lacks it otherwise,
 * -EILSEQ, or the disk's error. */
int log_copy_place(struct disk *d, uint64_t index, struct log_origin *ret,
                   char error[LOG_ERROR_BYTES]);
/* The same for the last good record. Returns 0, -ENOENT if there is none, or the disk's error. */
int log_copy_end(struct disk *d, struct log_origin *ret);

/* Does the log begin later than its base says, or end before its mark? Then there is a sentence. A
 * node may be writing the log. Other errors are left to those who read it. */
bool log_copy_lacks_beginning(struct disk *d, char error[LOG_ERROR_BYTES]);
bool log_copy_lacks_end(struct disk *d, char error[LOG_ERROR_BYTES]);

/* Prepares a copy as the beginning of a cluster. A node that is started on it uses the log, but
 * nothing else of the node that it comes from (state.h). May be called again, also after another
 * log was copied there. Returns 0, -EEXIST if a node has been started there, or the disk's
 * error. */
[[nodiscard]] int log_copy_finish(struct disk *d, const uint8_t log_id[COPY_LOG_ID_BYTES],
                                  uint64_t term);

/* Returns the state of the directory: a finished copy, a copy with which a cluster has begun, or
 * neither. Or returns the disk's error; -ENOENT: no node was started there, and no copy was
 * finished. */
enum { COPY_NONE_THERE, COPY_FINISHED, COPY_BEGUN };
int log_copy_look(struct disk *d);

#endif
