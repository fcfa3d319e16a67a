/*
 * tree.h - a node's Merkle tree over the committed events, and the proofs from it.
 *
 * A job of low priority follows the log, and keeps the upper levels in files (tiles.h). They are
 * derived from the log, and may be deleted. docs/design/proofs.md has the reasons.
 *
 * Thread:  any. A function that takes a log reads it, so each caller brings its own.
 * Errors:  -EAGAIN: the tree is not that far yet, or is being cut. -ENOENT: that is older than what
 *          this node has of the tree. -EUCLEAN: the log differs from the tree. Or the log's errors.
 */
#ifndef SLUICE_AUDIT_TREE_TREE_H
#define SLUICE_AUDIT_TREE_TREE_H

#include "query/follow/consumer.h"
#include "audit/tree/span.h"

#define TREE_WHY_BYTES 400

struct tree;

struct tree_config {
    const char *dir; /* borrowed; it is made */
    void *arg;
    /* Is the tree wanted now? */
    bool (*is_on)(void *arg);
    /* Does this record state a frontier? A node whose log lacks the tree's beginning goes on from
     * there. May be NULL. */
    bool (*frontier_of)(const struct log_record *record, const void *payload, struct frontier *ret);
    /* The frontier that retention has recorded for the log's beginning. May be NULL. */
    bool (*beginning)(void *arg, struct frontier *ret);
    struct consumers *consumers; /* may be NULL */
    /* Appends the bucket's span of this name. -ENOENT: it has none. May be NULL. */
    int (*fetch)(void *arg, struct job *j, const char *name, struct buffer *ret);
    /* The tree is about to take the hashes of these records from spans. Durable on return. */
    int (*trusts)(void *arg, uint64_t from, uint64_t last);
};

/* log: for the tree's own steps; it is copied. */
int tree_open(struct tree **ret, const struct tree_config *config, const struct record_source *log);
/* Before the start. lost() gives the end of the newest accepted loss that the log has recorded, or
 * 0, on any thread. */
void tree_watch_losses(struct tree *t, uint64_t (*lost)(void *arg), void *arg);
int tree_start(struct tree *t);
/* One step of the job, for a tree that is not started. Returns whether there is more to do. */
bool tree_do_work(struct tree *t);
/* These two are safe on NULL. */
void tree_stop(struct tree *t);
void tree_close(struct tree *t);

/* The tree up to the last record that it has taken. Sign it only if ret->index is past all records
 * of earlier leaders: until then, one of them may still state another frontier. */
int tree_now(struct tree *t, struct frontier *ret);
/* Does it begin with record 1, or has a checkpoint named its beginning? Until then, it may be only
 * this node's part of the cluster's tree. */
bool tree_is_named(struct tree *t);
/* The last record whose events have no proofs, because the hashes in front of the log are not
 * known; 0: there is none. */
uint64_t tree_unproved(const struct tree *t);
/* The tree up to this record. */
int tree_at(struct tree *t, const struct record_source *log, uint64_t index, struct frontier *ret,
            char why[TREE_WHY_BYTES]);
/* The same for retention, which must not lose the tree with the records. If the job has not got
 * that far, this hashes the records itself, up to a limit. */
int tree_reach(struct tree *t, const struct record_source *log, uint64_t index,
               struct frontier *ret);
/* The number of an event's leaf. The event is in the log. */
int tree_find(struct tree *t, const struct record_source *log, const struct ingestion_id *at,
              uint64_t *ret_leaf, char why[TREE_WHY_BYTES]);
/* Finds the last signed checkpoint of at most this size near the log's end. Returns the record that
 * states it, or 0. */
uint64_t tree_find_stated(const struct tree *t, const struct record_source *log, uint64_t size_max,
                          struct frontier *ret);
/* Behind an accepted loss, two nodes may sign the old and the new tree at the same time. The second
 * of these checkpoints is void. Returns 1 if that of record `at` is such a one, 0, or an error. */
int tree_is_void(struct tree *t, const struct record_source *log, const struct frontier *stated,
                 uint64_t at);
/* The name of the span that ends in front of this tile. */
int tree_span_name(struct tree *t, uint64_t end, char ret[SPAN_NAME_BYTES]);
/* That span, from tile `first` on, or from the first one that this node has. */
int tree_span(struct tree *t, uint64_t first, uint64_t end, struct buffer *ret);
int tree_root(struct tree *t, const struct record_source *log, uint64_t size,
              struct merkle_hash *ret, char why[TREE_WHY_BYTES]);
/* Proofs in the tree of `size` leaves. */
int tree_prove_inclusion(struct tree *t, const struct record_source *log, uint64_t leaf,
                         uint64_t size, struct merkle_path *ret, char why[TREE_WHY_BYTES]);
int tree_prove_consistency(struct tree *t, const struct record_source *log, uint64_t old_size,
                           uint64_t size, struct merkle_path *ret, char why[TREE_WHY_BYTES]);

/* The errors of an archived record whose pack is away, lost, frozen, damaged, or lacks its key. */
static inline bool tree_is_hole(int e) { return e == -EREMOTEIO || e == -ENOKEY; }

#endif
