/*
 * archiver_private.h - struct archiver, and the steps that its files provide.
 *
 * A step returns 0, or a negative errno with a sentence in the call.
 */
#ifndef SLUICE_ARCHIVER_ARCHIVER_PRIVATE_H
#define SLUICE_ARCHIVER_ARCHIVER_PRIVATE_H

#include "archiver/archiver.h"
#include "archive/claims.h"
#include "archive/object.h"
#include "archive/plan.h"
#include "base/job/job.h"
#include "base/text_fault.h"
#include "cluster/log/disk.h"

#define FAIL(call, code, ...) text_fail((call)->why, BUCKET_WHY_BYTES, code, __VA_ARGS__)

/* The job's memory of its turns. Times are monotonic. */
struct archiver_loop {
    struct archiver *a;
    bool is_probed, is_prepared, was_ours, has_right_keys;
    bool is_partial;           /* the turn has failed for one pack, and others can go on */
    bool leads;                /* when the gap was noted */
    bool has_healed;           /* a part of the gap, so it goes on at once */
    bool has_written;          /* so the next list has to differ */
    uint64_t gap;              /* its first record; 0: none */
    uint64_t turn_ns, poll_ns; /* the end of the last turn, and the pause after it */
    uint64_t whole_ns, sample_ns, owner_ns;
    uint64_t retry_ns;    /* of the last step that has failed */
    uint64_t noted_first; /* in the bucket, by this process */
    uint64_t noted_epoch; /* in which it has compared that note with the log */
    uint64_t pass_ns;     /* no round of facts.heal_from begins before then */
    uint64_t unreadable;  /* the last record of the pack at which this step has failed; or 0 */
    uint64_t sealed;      /* as the leader, it has ended the segments with the records up to here */
    uint64_t losses;      /* as in struct cluster_tiers */
    size_t sample;
};

struct archiver_cold {
    bool has_tried_rule;
    _Atomic bool has_thawed; /* a request has found a pack readable that a move may wait for */
    uint64_t done;     /* this round has passed the packs that begin up to there; 0: none is on */
    uint64_t retry_ns; /* no round begins before then */
    char problem[BUCKET_WHY_BYTES]; /* changes under the lock */
};

struct archiver_fence {
    struct claims claims;
    struct catalog_head head; /* the newest one, as it was judged in this epoch */
    uint64_t epoch, oldest;
    bool is_accepted; /* this log may continue that head */
    bool is_ours, is_overtaken, has_other_pack;
    struct catalog_head awaited; /* was ahead of the log at this time */
    uint64_t awaited_ns;
};

struct archiver_chain {
    uint64_t awaited, awaited_ns; /* the pack for which it awaits the checker, and until when */
    uint64_t passed_ns;           /* until then, it waits for no checker */
    _Atomic uint16_t checker;     /* of the last pack that this node has checked; 0: none */
    _Atomic uint16_t named;       /* the node that it would ask now */
};

struct archiver_rehearsal {
    uint64_t due_ns, since; /* the next part of the chain begins with the pack of that record */
    char problem[BUCKET_WHY_BYTES]; /* changes under the lock */
};

struct archiver_sweep {
    uint64_t due_ns;
    unsigned failures; /* in a row */
    /* The records before `seen_first` were pruned at `seen_ns`, and those before `aged_first` at
     * least archive.remove_after_s ago. */
    uint64_t seen_first, seen_ns, aged_first;
    /* With the lock: why pruned events are still in the bucket, and whether a lock or the delay
     * excuses that. */
    char text[BUCKET_WHY_BYTES];
    bool is_locked;
};

struct archiver {
    struct archive_access *access;
    struct bucket *bucket;
    const struct config *config;
    struct cluster *cluster;
    struct cluster_app app;
    const char *log_dir;
    struct job job;
    _Atomic uint64_t limit_bytes, limit_percent; /* see archiver_limit() */

    /* Only the job changes these, and it holds job.thread.lock for that. */
    struct catalog catalog;
    struct archive_facts facts;
    struct bucket_features features;
    bool is_listed, has_classes;
    uint64_t listed_archived; /* facts.archived when the list was begun */
    bool listed_own_head;     /* the newest head was of this log then */
    uint64_t disputed_ns;     /* since then, removals have found the clocks in dispute; or 0 */
    uint64_t stubs_end;       /* up to there, the stubs had no gap when they were last listed */
    char problem[BUCKET_WHY_BYTES], note[BUCKET_WHY_BYTES];

    _Atomic uint64_t history;  /* cluster_history() before the facts were read */
    _Atomic bool is_stale;     /* a request has changed the bucket or a stub */
    pthread_mutex_t stub_lock; /* one thread at a time writes stubs */
    uint64_t stubs_from;       /* under that lock: no stub begins before this record */
    _Atomic uint64_t uploaded_bytes, failures;

    /* mover.c. Its sentences change under job.thread.lock. */
    struct job move_job;
    struct mover *mover;
    _Atomic bool may_move; /* the bucket was found to be this cluster's */
    char move_problem[BUCKET_WHY_BYTES], move_note[BUCKET_WHY_BYTES];

    /* The job's own. */
    struct archiver_loop loop;
    struct archiver_fence fence;
    struct archiver_chain chain;
    struct archiver_rehearsal rehearsal;
    struct archiver_sweep sweep;
    struct bucket_call call;
    struct archiver_cold cold;
    uint16_t member[CLUSTER_MEMBERS_MAX];
    struct cluster_checkpoint *state; /* upload.c: after the last record that it has folded */

    uint64_t started_ns; /* for requests, so by the system's clock */
};

/* With less free space, the disk runs short: uploading and freeing take time, and the log grows. */
static inline uint64_t archiver_room_wanted(const struct archiver *a, uint64_t log_bytes)
{
    return a->config->log.disk_free_bytes_min + 4 * a->config->log.segment_bytes + log_bytes / 4;
}

/* chain.c. Takes the step ARCHIVE_CHECK. Returns 1 if the node has to ask its checker again. */
int archiver_check_before_free(struct archiver *a, const struct catalog_object *o);
/* This node has just followed the pack's hash chain. */
void archiver_note_followed(struct archiver *a, const struct catalog_object *o);
/* Follows the chain of the pack that another member waits for. Returns false if there is none. */
bool archiver_follow_wanted(struct archiver *a);

/* cold.c. For the archiver's thread, after a list. Returns 1 if it has more to do, or 0. */
int archiver_prepare_cold(struct archiver *a);
bool archiver_may_freeze(const struct archiver *a);
/* For any thread. Checks a pack's tail in the catalog, and the mark of a lost pack. It writes them
 * again if they are damaged. */
int archiver_mend_tail(struct archiver *a, struct bucket_call *call,
                       const struct catalog_object *o);

/* fence.c. Compares the newest head with the log, and sets the bucket's gate. Returns -EXDEV if it
 * is of another history or this node is a copy, and 1 if a leader cannot tell yet. */
int archiver_check_head(struct archiver *a);
/* The same for a pack that is not of this log. NULL: there is none any more. */
int archiver_note_other_pack(struct archiver *a, const struct catalog_object *o);
/* Is all that the facts let a leader upload or remove covered by the head? The second function is
 * due before such a step, and makes it so. */
bool archiver_head_covers(const struct archiver *a);
int archiver_advance_head(struct archiver *a);
/* For a bucket without cluster.json. Returns 1 if its other objects are this cluster's, or 0. */
int archiver_recognise_bucket(struct archiver *a);
/* Has this node ever seen a head of its own in this bucket? */
bool archiver_had_head(const struct archiver *a);
/* Is this the newest pack, for which neither a head nor this log vouches? Returns 1, 0, or an
 * error if a leader cannot tell yet. */
int archiver_lacks_proof(struct archiver *a, const struct catalog_object *o);

/* loss.c. Answers ACCEPT_LOSS, on the thread of the request. */
int archiver_accept_loss(struct archiver *a, struct bucket_call *call,
                         const sluice_v1_ArchiveRequest *request, sluice_v1_ArchivePack *ret);
/* Writes the tail and the mark of a lost pack, from the stub of exactly these records. */
[[nodiscard]] int archiver_write_hole(struct archiver *a, struct bucket_call *call, uint64_t first,
                                      uint64_t last);
/* The events of a pack, without those that it shares with the one before it, which may be NULL. */
uint64_t archiver_events_after(const struct catalog_object *before, const struct catalog_object *o);
/* For the job: the entry that tells of a loss may have failed, or a failover may have cut it. */
int archiver_repeat_loss(struct archiver *a);

/* rehearsal.c. For a job that has nothing else to do. */
void archiver_rehearse(struct archiver *a);

/* removal.c. Returns the seconds after which the pack can be removed; 0: it is gone. */
[[nodiscard]] int64_t archiver_remove(struct archiver *a, struct catalog_object *o);
int archiver_bring_back(struct archiver *a, struct catalog_object *o);
/* For a job that has nothing else to do. Removes needless packs that lie behind delete markers.
 * Returns whether there are more. */
bool archiver_sweep(struct archiver *a);

/* upload.c */
int archiver_upload(struct archiver *a, const struct archive_action *action);

/* verify.c. Opens the log for a step; the caller ends it with d->ops->fini(). */
int archiver_open_log(const struct archiver *a, struct bucket_call *call, struct disk **ret);
/* Compares the digest in the name with this node's log. */
int archiver_compare(const struct archiver *a, struct bucket_call *call,
                     const struct catalog_object *o);
/* The same for records that may have left the disk: only another digest gives -EXDEV. */
int archiver_compare_old(const struct archiver *a, struct bucket_call *call,
                         const struct catalog_object *o);
/* Does that for all packs that the plan might record or free. Returns 1 if it has marked one, and 2
 * if it has to wait for a verdict. */
int archiver_compare_all(struct archiver *a, uint64_t epoch);
/* For a pack that differs from the log. Returns 1, or -EEXIST if it is another writer's. */
int archiver_mark_if_cut(struct archiver *a, const struct catalog_object *o, uint64_t epoch);
/* Marks a pack as damaged, for the reason in the call. Returns -EILSEQ. */
int archiver_mark_bad(const struct archiver *a, struct bucket_call *call,
                      const struct catalog_object *o);
/* Reads a new pack back, and writes its entry. */
int archiver_verify(const struct archiver *a, struct bucket_call *call,
                    const struct catalog_object *o);
/* Reads up to about bytes_max of a pack, and marks it if it is damaged: -EILSEQ. It first mends the
 * tail, which is all that a lost pack has. */
int archiver_check(struct archiver *a, struct bucket_call *call, const struct catalog_object *o,
                   uint64_t bytes_max);

/* stubs.c. Notes in the catalog which packs have a stub here, and removes the stubs of packs that
 * were replaced. With `all`, it reads every stub again. Returns the number of stubs that name this
 * bucket, or an error. */
int archiver_match_stubs(struct archiver *a, bool all);
/* Do this node's keys open all its stubs and packs? -ENOKEY if not. */
int archiver_check_keys(struct archiver *a);
/* May a verified pack whose key does not fit be uploaded again, with this node's key? */
bool archiver_may_replace_key(struct archiver *a, const struct catalog_object *o);
/* Opens a pack by this node's stub with that record, and tells the object and the place that the
 * stub names. Frames are read from a->bucket. object_close() is due in every case. */
int archiver_open_stub(struct archiver *a, struct bucket_call *call, uint64_t index,
                       struct object_reader *ret, struct catalog_object *ret_object,
                       struct locator *ret_place);
/* For a fenced node, which may need its freed records back. It writes the newest stubs that it
 * lacks, and those of the packs that have replaced the one with the record `suspect`, which may be
 * 0. It is the reader who says what fails. */
void archiver_renew_stubs(struct archiver *a, uint64_t suspect);
/* Asks the other members for the first stub that the bucket cannot give. Returns 1 if it came. */
int archiver_borrow_stub(struct archiver *a);
/* With a time, the stub keeps the whole pack until then. */
[[nodiscard]] int archiver_write_stub(struct archiver *a, struct bucket *b,
                                      struct bucket_call *call, const struct catalog_object *o,
                                      uint64_t fetched_until_s);

#endif
