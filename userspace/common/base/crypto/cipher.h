/*
 * cipher.h - encrypts the pieces of one file with AES-256-GCM.
 *
 * Each file has a key of its own: the first half of HMAC-SHA-512 over 32 random bytes, under a key
 * of the ring. A piece's nonce is its offset in the file. A file is written once, so no nonce
 * repeats under a key, however many files and nodes there are, and a piece is valid only at its
 * place in its file. The second half of the HMAC is stored, and tells a wrong key from damage.
 *
 * Thread:  any. A cipher never changes, so threads may share it.
 */
#ifndef SLUICE_BASE_CRYPTO_CIPHER_H
#define SLUICE_BASE_CRYPTO_CIPHER_H

#include "base/crypto/keyring.h"

#define CIPHER_TAG_BYTES 16u

/* The key, as a file names it. */
struct cipher_key {
    char id[KEYRING_ID_BYTES];
    uint8_t salt[32];
    uint8_t check[32];
};
static_assert(sizeof(struct cipher_key) == 96, "stored");

struct cipher {
    uint8_t secret[32];
};

/* For a new file, with the ring's newest key. Returns 0, or -ENOKEY with a sentence. */
[[nodiscard]] int cipher_create(struct cipher *c, struct keyring *ring, struct cipher_key *ret,
                                char error[KEYRING_ERROR_BYTES]);
/* For the existing file `name`. ring may be NULL. Returns 0, or -ENOKEY or -EILSEQ with a
 * sentence. */
int cipher_init(struct cipher *c, struct keyring *ring, const struct cipher_key *key,
                const char *name, char error[KEYRING_ERROR_BYTES]);
void cipher_fini(struct cipher *c);

/* Both work in place, and the tag follows the `bytes` at data. The label is authenticated, but not
 * stored. They return 0, -ENOMEM, or -EILSEQ if the piece is not authentic. */
int cipher_encrypt(const struct cipher *c, const char *label, uint64_t offset, void *data,
                   size_t bytes);
int cipher_decrypt(const struct cipher *c, const char *label, uint64_t offset, void *data,
                   size_t bytes);

#endif
