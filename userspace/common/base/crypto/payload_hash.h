/*
 * payload_hash.h - the SHA-256 and the CRC32C of a payload, in one pass.
 *
 * Each step of SHA-256 waits for the one before it, so the processor has time to spare for the CRC.
 * The results are those of sha256() and crc32c() in base/hash.h, which do the work on a processor
 * that has neither the SHA extensions of x86 nor AVX-512.
 *
 * Thread:  any.
 */
#ifndef SLUICE_BASE_CRYPTO_PAYLOAD_HASH_H
#define SLUICE_BASE_CRYPTO_PAYLOAD_HASH_H

#include "base/hash.h"

/* Returns the CRC. */
uint32_t payload_hash(uint8_t ret_digest[SHA256_BYTES], const void *data, size_t bytes);

#endif
