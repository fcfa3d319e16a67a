/*
 * sha256_many.h - SHA-256 of many short texts at once.
 *
 * Thread:  any.  Memory:  17 KiB of the stack.
 */
#ifndef SLUICE_BASE_CRYPTO_SHA256_MANY_H
#define SLUICE_BASE_CRYPTO_SHA256_MANY_H

#include "base/hash.h"

/* The later ones are usually faster. The last stands for the SHA instructions of x86 or arm64. */
enum sha256_code { SHA256_PLAIN, SHA256_AVX2, SHA256_AVX512, SHA256_INSTRUCTIONS };

/* Two pieces, as for sha256(), but neither is NULL. */
struct sha256_text {
    const void *a, *b;
    uint32_t a_bytes, b_bytes;
};

extern const uint32_t sha256_round_constant[64];

/* Can this processor run it? */
bool sha256_has(enum sha256_code code);
enum sha256_code sha256_best(void);
/* Writes n digests, one behind the other, which must not overlap the texts. */
void sha256_many(enum sha256_code code, const struct sha256_text *text, size_t n, void *ret);

#if defined(__x86_64__)
#define SHA256_SCHEDULE_CHUNKS 8u
/* For one long text. ret[round][i] becomes the word of chunk i for that round, plus the round's
 * constant. It takes 1 to SHA256_SCHEDULE_CHUNKS chunks of 64 bytes, and needs SHA256_AVX512. */
void sha256_schedule(const uint8_t *at, size_t chunks, uint32_t ret[64][SHA256_SCHEDULE_CHUNKS]);
#endif

#endif
