/*
 * bucket_log.h - the first part of a restore from a bucket: follows the chain of packs, and writes
 * the last packs into a directory that can be read as a log.
 *
 * Thread:  one, which may wait.
 * Errors:  those of pack_chain.h, with the sentence in chain.call.
 */
#ifndef SLUICE_RESTORE_BUCKET_LOG_H
#define SLUICE_RESTORE_BUCKET_LOG_H

#include "archive/pack_chain.h"

struct bucket_log {
    /* Set by the caller. The log ends with the pack that has the chain's point. */
    struct pack_chain chain;
    uint64_t since;   /* see pack_chain_read() */
    bool for_queries; /* the directory also gets stubs of the earlier packs */

    size_t first, last;      /* the links that the directory has whole */
    const char *work, *unit; /* what chain.progress() reports on, and what it counts */
};

/* Returns 0, 1 if the chain lacks records that the log needs, or an error. */
[[nodiscard]] int bucket_log_write(struct bucket_log *b, struct disk *d);

#endif
