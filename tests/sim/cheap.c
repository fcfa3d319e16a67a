/*
 * cheap.c - a faster hash in the place of SHA-256, which took a seventh of a run's time.
 *
 * Nothing in a run forges a digest, and none is compared with one from outside.
 */
#include "tests/sim/sim.h"

#include <string.h>
#define XXH_STATIC_LINKING_ONLY
#include <xxhash.h>

#include "base/crypto/payload_hash.h"
#include "base/crypto/sha256_many.h"

WRAP(sha256);
void __wrap_sha256(uint8_t ret[SHA256_BYTES], const void *a, size_t a_bytes, const void *b,
                   size_t b_bytes)
{
    XXH128_hash_t half[2];
    XXH3_state_t state;

    XXH3_INITSTATE(&state);
    XXH3_128bits_reset(&state);
    XXH3_128bits_update(&state, a, a_bytes);
    XXH3_128bits_update(&state, b, b_bytes);
    half[0] = XXH3_128bits_digest(&state);
    half[1] = XXH3_128bits(half, sizeof *half);
    memcpy(ret, half, SHA256_BYTES);
}

/* With the SHA extensions, the real one would not call sha256(). */
WRAP(payload_hash);
uint32_t __wrap_payload_hash(uint8_t ret_digest[SHA256_BYTES], const void *data, size_t bytes)
{
    __wrap_sha256(ret_digest, data, bytes, NULL, 0);
    return crc32c(0, data, bytes);
}

WRAP(sha256_many);
void __wrap_sha256_many(enum sha256_code code, const struct sha256_text *text, size_t n, void *ret)
{
    for (const struct sha256_text *t = text; t < text + n; t++)
        __wrap_sha256((uint8_t *)ret + (t - text) * SHA256_BYTES, t->a, t->a_bytes, t->b,
                      t->b_bytes);
}
