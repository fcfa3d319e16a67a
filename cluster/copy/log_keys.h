/*
 * log_keys.h - tells which keys the files of a log's directory are encrypted with. It needs none of
 * them.
 *
 * Thread:  any that may block, also beside the log's owner.
 * Errors:  the disk's. A damaged file is left out, because no key would help.
 */
#ifndef SLUICE_CLUSTER_COPY_LOG_KEYS_H
#define SLUICE_CLUSTER_COPY_LOG_KEYS_H

#include "base/crypto/cipher.h"

/* Gets a pack, a stub, or the base, whose `last` is that of the last removed record. The id is
 * empty if the file is not encrypted. A result other than 0 ends the walk, and is returned. */
typedef int (*log_keys_fn)(void *arg, const struct cipher_key *key, const char *file,
                           uint64_t last);

int log_keys_each(const char *dir, log_keys_fn each, void *arg);

#endif
