/*
 * keyring.h - the keys for encryption at rest, by id, from a file or from a command's output.
 *
 *   # A comment. Each other line has an id and 32 bytes in hex.
 *   2026-01 8f3a...
 *   2026-07 01c9...
 *
 * The last key encrypts, and all of them decrypt. The ring is loaded again when it is older than
 * KEYRING_AGE_MS, and when an unknown id is asked for, at most once a second. So a key is rotated
 * by appending a line. If loading fails, the keys from before stay in use. A key whose line was
 * removed still decrypts until the ring is closed.
 *
 * Thread:  any that may block, because a call can run the command.
 * Errors:  -ENOKEY, with a sentence that never contains a key.
 */
#ifndef SLUICE_BASE_CRYPTO_KEYRING_H
#define SLUICE_BASE_CRYPTO_KEYRING_H

#include <stddef.h>
#include <stdint.h>

#define KEYRING_ID_BYTES    32u /* with the NUL; letters, digits and ._- */
#define KEYRING_KEY_BYTES   32u
#define KEYRING_AGE_MS      60000u
#define KEYRING_ERROR_BYTES 512u

struct keyring_key {
    char id[KEYRING_ID_BYTES];
    uint8_t secret[KEYRING_KEY_BYTES];
};

struct keyring;

/* One of file and command is NULL or empty. The command is a line for /bin/sh. */
int keyring_open(struct keyring **ret, const char *file, const char *command,
                 char error[KEYRING_ERROR_BYTES]);
void keyring_close(struct keyring *r); /* safe on NULL */

bool keyring_is_id(const char *id, size_t bytes);

/* Loads the keys now. */
int keyring_reload(struct keyring *r, char error[KEYRING_ERROR_BYTES]);

/* Copies the key with this id, or the one that encrypts if id is NULL. The caller wipes it. */
int keyring_find(struct keyring *r, const char *id, struct keyring_key *ret,
                 char error[KEYRING_ERROR_BYTES]);

#endif
