/*
 * payload_hash.c - SHA-256 (FIPS 180-4) with the SHA extensions of x86 or with AVX-512, and the
 * CRC32C between its steps.
 */
#include "base/crypto/payload_hash.h"

#include <assert.h>
#include <string.h>
#include <sys/param.h>

#include "base/crypto/sha256_many.h"

#if defined(__x86_64__)
#include <immintrin.h>

#define CHUNK_BYTES      64u
#define AVX512_BYTES_MIN 1024u /* OpenSSL is quicker for a shorter payload */
#define WITH_AVX512      __attribute__((target("avx512vl")))

/* The instructions want the words a to h of SHA-256 in this order. */
struct state {
    __m128i abef, cdgh;
    uint64_t crc;
};

typedef struct state (*take_chunks_fn)(struct state s, const uint8_t *at, size_t chunks);

__attribute__((target("sha"))) static struct state take_chunks_sha(struct state s,
                                                                   const uint8_t *at, size_t chunks)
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

/*
 * A round makes two new words, e and a, from their last four values:
 *
 *   e[i+1] = Sigma1(e[i]) + Ch(e[i], e[i-1], e[i-2])  + e[i-3] + a[i-3] + word[i]
 *   a[i+1] = Sigma0(a[i]) + Maj(a[i], a[i-1], a[i-2]) - a[i-3] + e[i+1]
 *
 * The two lines are so alike that one vector computes both. Pair i has e[i] in lane 0, and a[i-2]
 * in lane 1. With that lag, each line finds the other's word in pair i-1. This function returns
 * pair i+1, and p points to pair i.
 */
WITH_AVX512 static inline __m128i next_pair(const __m128i *p, uint32_t word)
{
    /* The truth tables of the three operands of a ternary instruction. */
    enum { X = 0xf0, Y = 0xcc, Z = 0xaa };
    const __m128i sigma =
        _mm_ternarylogic_epi32(_mm_rorv_epi32(p[0], _mm_setr_epi32(6, 2, 0, 0)),
                               _mm_rorv_epi32(p[0], _mm_setr_epi32(11, 13, 0, 0)),
                               _mm_rorv_epi32(p[0], _mm_setr_epi32(25, 22, 0, 0)), X ^ Y ^ Z);
    __m128i choice = _mm_mask_ternarylogic_epi32(p[0], 1, p[-1], p[-2], (X & Y) | (~X & Z));
    __m128i sum = _mm_sign_epi32(p[-3], _mm_setr_epi32(1, -1, 0, 0));

    choice = _mm_mask_ternarylogic_epi32(choice, 2, p[-1], p[-2], (X & Y) | (X & Z) | (Y & Z));
    sum = _mm_add_epi32(sum, _mm_cvtsi32_si128((int)word));
    sum = _mm_add_epi32(sum, _mm_shuffle_epi32(p[-1], 0xb1));
    /* This keeps the order of the additions, so that the terms that are ready last come last. */
    __asm__("" : "+v"(sum));
    sum = _mm_add_epi32(sum, choice);
    __asm__("" : "+v"(sum));
    return _mm_add_epi32(sum, sigma);
}

WITH_AVX512 static inline __m128i pair_of(__m128i e, __m128i a) { return _mm_blend_epi32(e, a, 2); }

WITH_AVX512 static struct state take_chunks_avx512(struct state s, const uint8_t *at, size_t chunks)
{
    alignas(32) uint32_t schedule[64][SHA256_SCHEDULE_CHUNKS];
    __m128i ea = _mm_shuffle_epi32(s.abef, 0x0d), fb = _mm_shuffle_epi32(s.abef, 0x08);
    __m128i gc = _mm_shuffle_epi32(s.cdgh, 0x0d), hd = _mm_shuffle_epi32(s.cdgh, 0x08);

    assert(sha256_has(SHA256_AVX512));
    for (size_t chunk = 0; chunk < chunks; chunk++, at += CHUNK_BYTES) {
        const size_t lane = chunk % SHA256_SCHEDULE_CHUNKS;
        __m128i pairs[4 + 66], *const p = pairs + 3;
        uint64_t word;

        if (lane == 0)
            sha256_schedule(at, MIN(chunks - chunk, SHA256_SCHEDULE_CHUNKS), schedule);
        p[-3] = hd;
        p[-2] = gc;
        p[-1] = pair_of(fb, hd);
        p[0] = pair_of(ea, gc);
        /* Because of the lag, the first two steps make only an e, and the last two only an a. */
        p[1] = pair_of(next_pair(&p[0], schedule[0][lane]), fb);
        p[2] = pair_of(next_pair(&p[1], schedule[1][lane]), ea);
#pragma GCC unroll 64
        for (unsigned i = 2; i < 66; i++) {
            p[i + 1] = next_pair(&p[i], i < 64 ? schedule[i][lane] : 0);
            if (i % sizeof word == 0) {
                memcpy(&word, at + i - sizeof word, sizeof word);
                s.crc = _mm_crc32_u64(s.crc, word);
            }
        }
        ea = _mm_add_epi32(ea, pair_of(p[64], p[66]));
        fb = _mm_add_epi32(fb, pair_of(p[63], p[65]));
        gc = _mm_add_epi32(gc, pair_of(p[62], p[64]));
        hd = _mm_add_epi32(hd, pair_of(p[61], p[63]));
    }
    s.abef = _mm_unpacklo_epi32(fb, ea);
    s.cdgh = _mm_unpacklo_epi32(hd, gc);
    return s;
}

static uint32_t hash_in_one_pass(take_chunks_fn take_chunks, uint8_t ret_digest[SHA256_BYTES],
                                 const uint8_t *data, size_t bytes)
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
        return hash_in_one_pass(take_chunks_sha, ret_digest, data, bytes);
    if (sha256_has(SHA256_AVX512) && bytes >= AVX512_BYTES_MIN)
        return hash_in_one_pass(take_chunks_avx512, ret_digest, data, bytes);
#endif
    sha256(ret_digest, data, bytes, NULL, 0);
    return crc32c(0, data, bytes);
}
