/*
 * backup_keys.h - decides whether a backup is encrypted. One that begins with keys is, and has the
 * empty file DIR/encrypted from then on. One that began without them never is.
 */
#ifndef SLUICE_CLI_RESTORE_BACKUP_KEYS_H
#define SLUICE_CLI_RESTORE_BACKUP_KEYS_H

#include "cli/restore/copy_dir.h"

/* For an open target. Sets c->encrypt to hash_key, which it reads from c->from, if the backup is
 * encrypted. Returns CLI_OK, or an exit code after an error message. */
int backup_keys_choose(const struct copy_dir *target, bool has_keys, struct log_copy *c,
                       uint8_t hash_key[HASH_KEY_BYTES]);

#endif
