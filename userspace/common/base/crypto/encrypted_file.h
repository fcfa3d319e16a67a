/*
 * encrypted_file.h - encrypts a whole file, such as a base or a file of a backup.
 *
 *   0        8         12    16           112
 *   | magic  | version | CRC | cipher_key | chunk, tag | chunk, tag | ... | last chunk, tag |
 *
 * A chunk has 64 KiB, and the last one has less, perhaps nothing. Each is bound to its offset and
 * to a label that the caller chooses, usually the file's name. So a file that was cut, rearranged
 * or put in another one's place is refused.
 *
 * Thread:  any that may block.
 * Memory:  one chunk.
 * Errors:  -ENOKEY (the key is missing or wrong), -EILSEQ (truncated or altered), -ENOMEM, or a
 *          callback's; always with a sentence. After an error, the output must be discarded.
 */
#ifndef SLUICE_BASE_CRYPTO_ENCRYPTED_FILE_H
#define SLUICE_BASE_CRYPTO_ENCRYPTED_FILE_H

#include "base/output/byte_range.h"
#include "base/crypto/keyring.h"

/* Does a file that begins with these bytes have this format? Eight are enough. */
bool encrypted_file_is(const void *begin, size_t bytes);
/* The key of a file in memory. Its id is empty if the file is not encrypted. */
struct cipher_key;
void encrypted_file_key(const void *begin, size_t bytes, struct cipher_key *ret);

[[nodiscard]] int encrypted_file_write(struct keyring *ring, const char *label,
                                       const struct byte_source *plain, const struct byte_sink *to,
                                       char error[KEYRING_ERROR_BYTES]);

/* ring may be NULL: the sentence then names the key that is needed. */
int encrypted_file_read(struct keyring *ring, const char *label, const struct byte_source *from,
                        const struct byte_sink *plain, char error[KEYRING_ERROR_BYTES]);

#endif
