/*
 * payload_hash.c - SHA-256 (FIPS 180-4) with the SHA extensions of x86, and the CRC32C between its
 * steps.
 */
#include "base/crypto/payload_hash.h"

#include <assert.h>
#include <string.h>

#include "base/crypto/sha256_many.h"

#if defined(__x86_64__)
#include <immintrin.h>

#define CHUNK_BYTES 64u

/* The instructions want the words a to h of SHA-256 in this order. */
struct state {
    __m128i abef, cdgh;
    uint64_t crc;
};

__attribute__((target("sha"))) static struct state take_chunks(struct state s, const uint8_t *at,
                                                               size_t chunks)
{
    const __m128i big_endian = _mm_set_epi8(12, 13, 14, 15, 8, 9, 10, 11, 4, 5, 6, 7, 0, 1, 2, 3);

    assert(sha256_has(SHA256_INSTRUCTIONS));
    for (; chunks > 0; chunks--, at += CHUNK_BYTES) {
        const struct state before = s;
        __m128i w[4], x; /* w: the last 16 words of the message schedule */
        uint64_t word;

#pragma GCC unroll 16
        for (unsigned i = 0; i < 16; i++) { /* four rounds each */
            if (i < 4) {
                x = _mm_shuffle_epi8(_mm_loadu_si128((const void *)(at + 16 * i)), big_endian);
            } else {
                x = _mm_sha256msg1_epu32(w[i % 4], w[(i + 1) % 4]);
                x = _mm_add_epi32(x, _mm_alignr_epi8(w[(i + 3) % 4], w[(i + 2) % 4], 4));
                x = _mm_sha256msg2_epu32(x, w[(i + 3) % 4]);
            }
            w[i % 4] = x;
            x = _mm_add_epi32(x, _mm_loadu_si128((const void *)&sha256_round_constant[4 * i]));
            s.cdgh = _mm_sha256rnds2_epu32(s.cdgh, s.abef, x);
            s.abef = _mm_sha256rnds2_epu32(s.abef, s.cdgh, _mm_shuffle_epi32(x, 0x0e));
            if (i % 2 == 0) {
                memcpy(&word, at + 4 * i, sizeof word);
                s.crc = _mm_crc32_u64(s.crc, word);
            }
        }
        s.abef = _mm_add_epi32(s.abef, before.abef);
        s.cdgh = _mm_add_epi32(s.cdgh, before.cdgh);
    }
    return s;
}

static uint32_t hash_in_one_pass(uint8_t ret_digest[SHA256_BYTES], const uint8_t *data,
                                 size_t bytes)
{
    const size_t rest = bytes % CHUNK_BYTES, chunks = rest + 1 + 8 > CHUNK_BYTES ? 2 : 1;
    const uint64_t bits = __builtin_bswap64((uint64_t)bytes * 8);
    struct state s = {
        .abef = _mm_set_epi32(0x6a09e667, (int)0xbb67ae85, 0x510e527f, (int)0x9b05688c),
        .cdgh = _mm_set_epi32(0x3c6ef372, (int)0xa54ff53a, 0x1f83d9ab, 0x5be0cd19),
        .crc = UINT32_MAX,
    };
    uint8_t last[2 * CHUNK_BYTES] = { 0 }, backwards[SHA256_BYTES];
    uint32_t crc;

    assert(bytes <= UINT64_MAX / 8);
    s = take_chunks(s, data, bytes / CHUNK_BYTES);
    crc = crc32c(~(uint32_t)s.crc, data + bytes - rest, rest);
    /* The padding is a bit, zeros, and the length in bits. */
    memcpy(last, data + bytes - rest, rest);
    last[rest] = 0x80;
    memcpy(last + chunks * CHUNK_BYTES - sizeof bits, &bits, sizeof bits);
    s = take_chunks(s, last, chunks);
    _mm_storeu_si128((void *)backwards, _mm_unpacklo_epi64(s.cdgh, s.abef));
    _mm_storeu_si128((void *)(backwards + 16), _mm_unpackhi_epi64(s.cdgh, s.abef));
    for (unsigned i = 0; i < SHA256_BYTES; i++)
        ret_digest[i] = backwards[SHA256_BYTES - 1 - i];
    return crc;
}
#endif

uint32_t payload_hash(uint8_t ret_digest[SHA256_BYTES], const void *data, size_t bytes)
{
    assert(data != NULL);
#if defined(__x86_64__)
    if (sha256_has(SHA256_INSTRUCTIONS))
        return hash_in_one_pass(ret_digest, data, bytes);
#endif
    sha256(ret_digest, data, bytes, NULL, 0);
    return crc32c(0, data, bytes);
}
