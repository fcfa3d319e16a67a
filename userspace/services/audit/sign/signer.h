/*
 * signer.h - signs checkpoints of the Merkle tree, and compares those of other nodes with it.
 *
 * The nodes speak through the log. The leader commits a checkpoint with its signature. Every node
 * compares it with its own tree and lists it (audit/tree/signed_list.h), and a node of the other
 * region commits it again with a second signature. docs/operate/proofs.md has the rules.
 *
 *   signer.c   the job that reads and writes these entries
 *   secret.c   the node's private key
 *   publish.c  the job that copies the list and the tiles to the bucket
 *   recheck.c  the job that reads what a new node has passed
 *
 * Errors:  every step is tried again, and the status has the problem.
 */
#ifndef SLUICE_AUDIT_SIGN_SIGNER_H
#define SLUICE_AUDIT_SIGN_SIGNER_H

#include "archive/access.h"
#include "config/config.h"
#include "proto/admin.pb.h"
#include "query/follow/committed.h"
#include "audit/tree/tree.h"

struct signer;

/* All of it is borrowed. */
struct signer_config {
    const struct config *config;
    const char *log_dir;
    struct cluster *cluster;
    struct store *store;
    struct tree *tree;
    struct consumers *consumers;
    bool (*is_on)(void *arg); /* the tree; any thread */
    void *arg;
    struct cluster_common *common;
    struct archive_access *access;
};

/* Starts nothing, and gives NULL, if audit.sign_interval_s is 0. */
int signer_start(struct signer **ret, const struct signer_config *config);
/* After cluster_interrupt(). Both are safe on NULL. */
void signer_stop(struct signer *s);
void signer_close(struct signer *s);

/* As fetch() and trusts() of struct tree_config. Without a signer, there are no spans. */
int signer_fetch(struct signer *s, struct job *j, const char *name, struct buffer *ret);
int signer_trusts(struct signer *s, uint64_t from, uint64_t last);
/* Writes a damaged span of the bucket again, from this node's tree. Returns 0 if the span is good
 * now. Any thread that may wait. */
int signer_mend_span(struct signer *s, struct bucket_call *call, const char *name);

/* The record of the newest checkpoint that both regions have signed, or 0. Any thread, or NULL. */
uint64_t signer_both_index(const struct signer *s);
/* Any thread. Returns false if s is NULL. */
bool signer_status(struct signer *s, sluice_v1_SignedStatus *ret);

#endif
