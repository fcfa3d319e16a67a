/*
 * publish.h - the leader copies the signed checkpoints, the keys and the tiles to the bucket:
 *
 *   checkpoints/INDEX-eEPOCH-sSIGNATURES.note   INDEX has 20 digits
 *   signers/node-NODE-KEY.pub                   KEY is the beginning of the key. If another
 *                                               cluster has the name, -CLUSTER-rREGION follows
 *   tree/TILES-HASH.tiles                       a span (audit/tree/span.h). With keys, it is an
 *                                               encrypted_file.h whose label is this name
 *
 * Nothing there is removed, and only a damaged object is overwritten.
 *
 * Thread:  a job of its own, so that a silent bucket delays no signature.
 */
#ifndef SLUICE_AUDIT_SIGN_PUBLISH_H
#define SLUICE_AUDIT_SIGN_PUBLISH_H

#include "audit/sign/signer.h"
#include "audit/tree/note.h"

struct publisher {
    const struct signer_config *config;
    struct job job;
    struct bucket_call call;
    _Atomic bool is_due;
    uint64_t tiles;               /* a span that ends there was put last */
    uint64_t check_ns, check_end; /* of the next check of spans; 0: it begins with the newest */
    ssize_t keys;                 /* so many are in the bucket */
    uint64_t check_index;         /* the next check reads the checkpoints before it; 0: as above */
    bool has_no_gaps;             /* the last listing of the bucket has found all checkpoints */
    struct note wanted;           /* the next one that a listing must have */
    /* With the job's lock: some of the objects that a check could not mend. */
    char unsound[8][BUCKET_NAME_BYTES];
    unsigned unsound_n;
};

/* p is zeroed. job_stop() ends it. */
int publisher_start(struct publisher *p, const struct signer_config *config);
/* The node leads, and its list may have more than the bucket. Any thread; p need not be started. */
void publisher_wake(struct publisher *p);
/* Writes a sentence if the check has left a wrong checkpoint or key in the bucket. Any thread. */
void publisher_problem(struct publisher *p, char *ret, size_t bytes);
/* Appends a span from the bucket, or from another one that has packs of this log. */
int publish_fetch(struct archive_access *a, struct job *j, const char *name, struct buffer *ret);
/* Reads a span, and writes it again if it is damaged or missing. *ret_first: the tile with which it
 * begins. -ENOENT: this node's tree does not have that span. Any thread that may wait. */
int publish_mend_span(const struct signer_config *config, struct bucket_call *call,
                      const char *name, uint64_t *ret_first);

#endif
