/*
 * publish.h - the leader copies the signed checkpoints and the public keys to the bucket:
 *
 *   checkpoints/INDEX-eEPOCH-sSIGNATURES.note   INDEX has 20 digits
 *   signers/node-NODE-KEY.pub                   KEY is the beginning of the key
 *
 * Nothing there is overwritten or removed.
 *
 * Thread:  one of its own, so that a silent bucket delays no signature.
 */
#ifndef SLUICE_SIGNER_PUBLISH_H
#define SLUICE_SIGNER_PUBLISH_H

#include "base/thread.h"
#include "signer/signer.h"

struct publisher {
    const struct signer_config *config;
    struct thread thread;
    struct bucket_call call;
    char problem[BUCKET_WHY_BYTES]; /* with thread.lock */
    _Atomic uint64_t changes;       /* the signer counts those of the list while the node leads */
};

/* p is zeroed. thread_stop() ends it. */
int publisher_start(struct publisher *p, const struct signer_config *config);

#endif
