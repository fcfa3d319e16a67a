/*
 * sha256_many.c - SHA-256 (FIPS 180-4) with one text in each of eight lanes.
 *
 * Each step takes one chunk of every lane, and a lane whose text has ended gets the next one, so
 * texts may differ in length. The step for vectors is written once, with the compiler's vector
 * types. The SHA instructions work on one text, and each waits for the one before, so their step
 * interleaves two lanes.
 *
 * With AVX-512, eight texts that have the same number of chunks take a shorter way, hash_group().
 * That covers all inner nodes of a Merkle tree, and events of similar size.
 */
#include "base/crypto/sha256_many.h"

#include <assert.h>
#include <string.h>
#include <sys/param.h>

#if defined(__x86_64__)
#include <cpuid.h>
#include <immintrin.h>
#else
#include <arm_neon.h>
#include <sys/auxv.h>
#endif

#define LANES       8u
#define LANES_MIN   3u /* fewer texts are quicker one by one */
#define CHUNK_BYTES 64u
#define LANE_BYTES  2048u /* a longer text would keep the other lanes idle at the end */
#define PAD_BYTES   9u    /* at least: a bit, zeros, and the length in bits */
#define INLINE      __attribute__((always_inline)) static inline
#define UNROLL      _Pragma("GCC unroll 16")

const uint32_t sha256_round_constant[64] = {
    0x428a2f98, 0x71374491, 0xb5c0fbcf, 0xe9b5dba5, 0x3956c25b, 0x59f111f1, 0x923f82a4, 0xab1c5ed5,
    0xd807aa98, 0x12835b01, 0x243185be, 0x550c7dc3, 0x72be5d74, 0x80deb1fe, 0x9bdc06a7, 0xc19bf174,
    0xe49b69c1, 0xefbe4786, 0x0fc19dc6, 0x240ca1cc, 0x2de92c6f, 0x4a7484aa, 0x5cb0a9dc, 0x76f988da,
    0x983e5152, 0xa831c66d, 0xb00327c8, 0xbf597fc7, 0xc6e00bf3, 0xd5a79147, 0x06ca6351, 0x14292967,
    0x27b70a85, 0x2e1b2138, 0x4d2c6dfc, 0x53380d13, 0x650a7354, 0x766a0abb, 0x81c2c92e, 0x92722c85,
    0xa2bfe8a1, 0xa81a664b, 0xc24b8b70, 0xc76c51a3, 0xd192e819, 0xd6990624, 0xf40e3585, 0x106aa070,
    0x19a4c116, 0x1e376c08, 0x2748774c, 0x34b0bcb5, 0x391c0cb3, 0x4ed8aa4a, 0x5b9cca4f, 0x682e6ff3,
    0x748f82ee, 0x78a5636f, 0x84c87814, 0x8cc70208, 0x90befffa, 0xa4506ceb, 0xbef9a3f7, 0xc67178f2,
};

static const uint32_t initial[8] = { 0x6a09e667, 0xbb67ae85, 0x3c6ef372, 0xa54ff53a,
                                     0x510e527f, 0x9b05688c, 0x1f83d9ab, 0x5be0cd19 };

struct lanes {
    alignas(CHUNK_BYTES) uint32_t state[LANES][8];
    uint8_t padded[LANES][LANE_BYTES + CHUNK_BYTES];
    const uint8_t *at[LANES], *end[LANES];
    uint8_t *digest[LANES];
    unsigned busy; /* a bit for each lane; the others compute what nobody uses */
};

static_assert(LANES == 8, "the states are transposed as a square");
static_assert(LANE_BYTES % CHUNK_BYTES == 0, "the longest text has room for its padding");

static unsigned codes = 1u << SHA256_PLAIN;

static size_t padded_bytes(const struct sha256_text *t)
{
    return roundup((size_t)t->a_bytes + t->b_bytes + PAD_BYTES, CHUNK_BYTES);
}

#if defined(__x86_64__)
#define VECTOR   __attribute__((vector_size(LANES * sizeof(uint32_t))))
#define SHUFFLE  __builtin_shufflevector
#define QUAD     __m128i
#define WITH_SHA __attribute__((target("sha")))

/* Asks once, because a virtual machine traps the question. */
__attribute__((constructor)) static void ask_processor(void)
{
    unsigned a, b, c, d;

    __builtin_cpu_init();
    codes |= __builtin_cpu_supports("avx2") ? 1u << SHA256_AVX2 : 0;
    if (__builtin_cpu_supports("avx512vl") && __builtin_cpu_supports("avx512bw"))
        codes |= 1u << SHA256_AVX512;
    if (__get_cpuid_count(7, 0, &a, &b, &c, &d) && (b & bit_SHA) != 0)
        codes |= 1u << SHA256_INSTRUCTIONS;
}

/* Turns eight words of each lane into eight vectors with a word of each, or back. */
INLINE void transpose(uint32_t VECTOR v[8])
{
    uint32_t VECTOR x[8], y[8];

    UNROLL
    for (unsigned i = 0; i < 8; i += 2) {
        x[i] = SHUFFLE(v[i], v[i + 1], 0, 8, 1, 9, 4, 12, 5, 13);
        x[i + 1] = SHUFFLE(v[i], v[i + 1], 2, 10, 3, 11, 6, 14, 7, 15);
    }
    UNROLL
    for (unsigned i = 0; i < 8; i += 2) {
        const unsigned from = (i & 4) + i / 2 % 2;

        y[i] = SHUFFLE(x[from], x[from + 2], 0, 1, 8, 9, 4, 5, 12, 13);
        y[i + 1] = SHUFFLE(x[from], x[from + 2], 2, 3, 10, 11, 6, 7, 14, 15);
    }
    UNROLL
    for (unsigned i = 0; i < 4; i++) {
        v[i] = SHUFFLE(y[i], y[i + 4], 0, 1, 2, 3, 8, 9, 10, 11);
        v[i + 4] = SHUFFLE(y[i], y[i + 4], 4, 5, 6, 7, 12, 13, 14, 15);
    }
}

#define ROTATE(v, bits) ((v) >> (bits) | (v) << (32 - (bits)))
#define SWAP(i)         (i) + 3, (i) + 2, (i) + 1, (i)

/* Reads a chunk for each lane, as the first 16 words of the schedule. */
INLINE void schedule_begin(uint32_t VECTOR w[16], const uint8_t *const at[LANES])
{
    uint8_t VECTOR bytes;

    UNROLL
    for (unsigned i = 0; i < 16; i++) {
        memcpy(&bytes, at[i % LANES] + i / LANES * sizeof bytes, sizeof bytes);
        w[i] = (uint32_t VECTOR)SHUFFLE(bytes, bytes, SWAP(0), SWAP(4), SWAP(8), SWAP(12), SWAP(16),
                                        SWAP(20), SWAP(24), SWAP(28));
    }
    transpose(w);
    transpose(w + 8);
}

/* Replaces w[i], the oldest word of the schedule, with the next one. */
INLINE void schedule_next(uint32_t VECTOR w[16], unsigned i)
{
    const uint32_t VECTOR x = w[(i + 1) % 16], y = w[(i + 14) % 16];

    w[i] += (ROTATE(x, 7) ^ ROTATE(x, 18) ^ x >> 3) + w[(i + 9) % 16] +
            (ROTATE(y, 17) ^ ROTATE(y, 19) ^ y >> 10);
}

/* Sixteen rounds. w has the last 16 words of the schedule, and v[-i % 8] is `a` in round i. */
INLINE void vector_rounds(uint32_t VECTOR v[8], uint32_t VECTOR w[16], unsigned first)
{
    UNROLL
    for (unsigned i = 0; i < 16; i++) {
        const uint32_t VECTOR a = v[-i % 8], b = v[(1 - i) % 8], c = v[(2 - i) % 8];
        const uint32_t VECTOR e = v[(4 - i) % 8], f = v[(5 - i) % 8], g = v[(6 - i) % 8];
        uint32_t VECTOR t;

        if (first > 0)
            schedule_next(w, i);
        t = v[(7 - i) % 8] + w[i] + sha256_round_constant[first + i] + (g ^ (e & (f ^ g))) +
            (ROTATE(e, 6) ^ ROTATE(e, 11) ^ ROTATE(e, 25));
        v[(3 - i) % 8] += t;
        v[(7 - i) % 8] =
            t + (ROTATE(a, 2) ^ ROTATE(a, 13) ^ ROTATE(a, 22)) + (b ^ ((a ^ b) & (b ^ c)));
    }
}

INLINE void step_vectors(struct lanes *l)
{
    uint32_t VECTOR *const state = (void *)l->state;
    uint32_t VECTOR v[8], w[16];

    schedule_begin(w, l->at);
    UNROLL
    for (unsigned i = 0; i < LANES; i++)
        v[i] = state[i];
    transpose(v);
    vector_rounds(v, w, 0);
    for (unsigned first = 16; first < 64; first += 16)
        vector_rounds(v, w, first);
    transpose(v);
    UNROLL
    for (unsigned i = 0; i < LANES; i++)
        state[i] += v[i];
}

__attribute__((target("avx2"))) static void step_avx2(struct lanes *l) { step_vectors(l); }

/* It rotates, and joins three operands. Wider vectors would lower the clock of some processors. */
__attribute__((target("avx512vl"))) static void step_avx512(struct lanes *l) { step_vectors(l); }

#define WITH_MASKS __attribute__((target("avx512vl,avx512bw")))
#define HALF_BYTES (CHUNK_BYTES / 2)

WITH_MASKS INLINE __m256i swap_words(__m256i x)
{
    return _mm256_shuffle_epi8(
        x, _mm256_broadcastsi128_si256(_mm_setr_epi8(SWAP(0), SWAP(4), SWAP(8), SWAP(12))));
}

/* Returns the eight words at byte `at` of the padded text, without copying the text. A masked load
 * does not access the bytes outside its mask, so its address may lie outside the text. */
WITH_MASKS INLINE uint32_t VECTOR load_half(const struct sha256_text *t, size_t at, bool is_last)
{
    const size_t bytes = (size_t)t->a_bytes + t->b_bytes;
    const void *b = (const void *)((uintptr_t)t->b + at - t->a_bytes);
    __m256i x = _mm256_setzero_si256();

    if (at == 0) {
        const uint32_t of_a = (1u << t->a_bytes) - 1;

        x = _mm256_mask_loadu_epi8(_mm256_maskz_loadu_epi8(of_a, t->a), ~of_a, b);
    } else if (at + HALF_BYTES <= bytes) {
        x = _mm256_loadu_si256(b);
    } else if (at <= bytes) {
        const uint32_t end = 1u << (bytes - at);

        x = _mm256_mask_loadu_epi8(_mm256_maskz_set1_epi8(end, (char)0x80), end - 1, b);
    }
    if (is_last)
        x = _mm256_mask_set1_epi64(x, 1u << 3, (long long)__builtin_bswap64(bytes * 8));
    return (uint32_t VECTOR)swap_words(x);
}

/* Do the next LANES texts end in the same chunk? load_half() also needs a first half chunk that has
 * all of piece a, and no padding. */
static bool is_group(const struct sha256_text *t)
{
    for (unsigned i = 0; i < LANES; i++) {
        if (t[i].a_bytes >= HALF_BYTES || t[i].b_bytes < HALF_BYTES ||
            padded_bytes(&t[i]) != padded_bytes(t))
            return false;
    }
    return true;
}

/* All lanes start and end together, so the state stays transposed between the chunks. */
WITH_MASKS static void hash_group(const struct sha256_text *t, uint8_t *ret)
{
    const size_t all = padded_bytes(t);
    uint32_t VECTOR state[8], v[8], w[16];

    UNROLL
    for (unsigned i = 0; i < 8; i++)
        state[i] = (uint32_t VECTOR)_mm256_set1_epi32((int)initial[i]);
    for (size_t at = 0; at < all; at += CHUNK_BYTES) {
        UNROLL
        for (unsigned i = 0; i < LANES; i++) {
            w[i] = load_half(&t[i], at, false);
            w[i + 8] = load_half(&t[i], at + HALF_BYTES, at + CHUNK_BYTES == all);
            v[i] = state[i];
        }
        transpose(w);
        transpose(w + 8);
        vector_rounds(v, w, 0);
        for (unsigned first = 16; first < 64; first += 16)
            vector_rounds(v, w, first);
        UNROLL
        for (unsigned i = 0; i < 8; i++)
            state[i] += v[i];
    }
    transpose(state);
    UNROLL
    for (unsigned i = 0; i < LANES; i++)
        _mm256_storeu_si256((void *)(ret + i * SHA256_BYTES), swap_words((__m256i)state[i]));
}

static_assert(SHA256_SCHEDULE_CHUNKS == LANES, "each chunk has a lane");

__attribute__((target("avx512vl"))) void sha256_schedule(const uint8_t *at, size_t chunks,
                                                         uint32_t ret[64][SHA256_SCHEDULE_CHUNKS])
{
    const uint8_t *chunk[LANES];
    uint32_t VECTOR w[16], sum;

    assert(chunks > 0 && chunks <= LANES);
    UNROLL
    for (unsigned i = 0; i < LANES; i++)
        chunk[i] = i < chunks ? at + i * CHUNK_BYTES : at;
    schedule_begin(w, chunk);
    for (size_t first = 0; first < 64; first += 16) {
        UNROLL
        for (unsigned i = 0; i < 16; i++) {
            if (first > 0)
                schedule_next(w, i);
            sum = w[i] + sha256_round_constant[first + i];
            memcpy(ret[first + i], &sum, sizeof sum);
        }
    }
}

INLINE QUAD quad_swap(QUAD x)
{
    return _mm_shuffle_epi8(x, _mm_setr_epi8(SWAP(0), SWAP(4), SWAP(8), SWAP(12)));
}

/* The instructions want the words a to h as f e b a and h g d c. */
INLINE void quad_begin(QUAD s[2], const uint32_t state[8])
{
    const QUAD badc = _mm_shuffle_epi32(_mm_load_si128((const void *)state), 0xb1);
    const QUAD fehg = _mm_shuffle_epi32(_mm_load_si128((const void *)(state + 4)), 0xb1);

    s[0] = _mm_unpacklo_epi64(fehg, badc);
    s[1] = _mm_unpackhi_epi64(fehg, badc);
}

INLINE void quad_end(const QUAD s[2], uint32_t state[8])
{
    QUAD *const to = (void *)state;

    to[0] = _mm_add_epi32(to[0], _mm_shuffle_epi32(_mm_unpackhi_epi64(s[0], s[1]), 0xb1));
    to[1] = _mm_add_epi32(to[1], _mm_shuffle_epi32(_mm_unpacklo_epi64(s[0], s[1]), 0xb1));
}

WITH_SHA INLINE QUAD quad_schedule(QUAD a, QUAD b, QUAD c, QUAD d)
{
    return _mm_sha256msg2_epu32(_mm_add_epi32(_mm_sha256msg1_epu32(a, b), _mm_alignr_epi8(d, c, 4)),
                                d);
}

WITH_SHA INLINE void quad_rounds(QUAD s[2], QUAD w, const uint32_t constant[4])
{
    w = _mm_add_epi32(w, _mm_loadu_si128((const void *)constant));
    s[1] = _mm_sha256rnds2_epu32(s[1], s[0], w);
    s[0] = _mm_sha256rnds2_epu32(s[0], s[1], _mm_shuffle_epi32(w, 0x0e));
}
#else
#define QUAD     uint32x4_t
#define WITH_SHA __attribute__((target("+crypto")))

__attribute__((constructor)) static void ask_processor(void)
{
    codes |= (getauxval(AT_HWCAP) & HWCAP_SHA2) != 0 ? 1u << SHA256_INSTRUCTIONS : 0;
}

INLINE QUAD quad_swap(QUAD x) { return vreinterpretq_u32_u8(vrev32q_u8(vreinterpretq_u8_u32(x))); }

INLINE void quad_begin(QUAD s[2], const uint32_t state[8]) { memcpy(s, state, 2 * sizeof *s); }

INLINE void quad_end(const QUAD s[2], uint32_t state[8])
{
    vst1q_u32(state, vld1q_u32(state) + s[0]);
    vst1q_u32(state + 4, vld1q_u32(state + 4) + s[1]);
}

WITH_SHA INLINE QUAD quad_schedule(QUAD a, QUAD b, QUAD c, QUAD d)
{
    return vsha256su1q_u32(vsha256su0q_u32(a, b), c, d);
}

WITH_SHA INLINE void quad_rounds(QUAD s[2], QUAD w, const uint32_t constant[4])
{
    const QUAD abcd = s[0], x = w + vld1q_u32(constant);

    s[0] = vsha256hq_u32(abcd, s[1], x);
    s[1] = vsha256h2q_u32(s[1], abcd, x);
}
#endif

INLINE QUAD quad_big_endian(const void *at)
{
    QUAD x;

    memcpy(&x, at, sizeof x);
    return quad_swap(x);
}

WITH_SHA static void step_instructions(struct lanes *l)
{
    for (unsigned lane = 0; lane < LANES; lane += 2) {
        QUAD s[2][2], schedule[2][4];

        if ((l->busy >> lane & 3) == 0)
            continue;
        quad_begin(s[0], l->state[lane]);
        quad_begin(s[1], l->state[lane + 1]);
        UNROLL
        for (unsigned i = 0; i < 16; i++) { /* four rounds each */
            UNROLL
            for (unsigned k = 0; k < 2; k++) {
                QUAD *const w = schedule[k];

                w[i % 4] =
                    i < 4 ? quad_big_endian(l->at[lane + k] + 16 * i)
                          : quad_schedule(w[i % 4], w[(i + 1) % 4], w[(i + 2) % 4], w[(i + 3) % 4]);
                quad_rounds(s[k], w[i % 4], &sha256_round_constant[4 * i]);
            }
        }
        quad_end(s[0], l->state[lane]);
        quad_end(s[1], l->state[lane + 1]);
    }
}

static void (*const step[])(struct lanes *l) = {
#if defined(__x86_64__)
    [SHA256_AVX2] = step_avx2,
    [SHA256_AVX512] = step_avx512,
#endif
    [SHA256_INSTRUCTIONS] = step_instructions,
};

static void lane_begin(struct lanes *l, unsigned i, const struct sha256_text *t, uint8_t *digest)
{
    const size_t bytes = (size_t)t->a_bytes + t->b_bytes;
    const size_t all = padded_bytes(t);
    const uint64_t bits = __builtin_bswap64(bytes * 8);
    uint8_t *to = l->padded[i];

    assert(i < LANES && (l->busy >> i & 1) == 0);
    assert(all <= LANE_BYTES);
    /* Otherwise the compiler knows the limit, and copies with an instruction that starts slowly. */
    __asm__("" : "+r"(to), "+r"(t) : : "memory");
    memcpy(to, t->a, t->a_bytes);
    memcpy(to + t->a_bytes, t->b, t->b_bytes);
    to[bytes] = 0x80;
    memset(to + bytes + 1, 0, CHUNK_BYTES);
    memcpy(to + all - sizeof bits, &bits, sizeof bits);
    memcpy(l->state[i], initial, sizeof initial);
    l->at[i] = to;
    l->end[i] = to + all;
    l->digest[i] = digest;
    l->busy |= 1u << i;
}

static void lane_end(struct lanes *l, unsigned i)
{
    const QUAD digest[2] = { quad_big_endian(l->state[i]), quad_big_endian(l->state[i] + 4) };

    memcpy(l->digest[i], digest, SHA256_BYTES);
    l->busy &= ~(1u << i);
}

static void hash_in_lanes(enum sha256_code code, const struct sha256_text *text, size_t n,
                          void *ret)
{
    const bool is_plain = code == SHA256_PLAIN || n < LANES_MIN;
    const struct sha256_text *t = text;
    uint8_t *digest = ret;
    struct lanes l;

    l.busy = 0;
    memset(l.state, 0, sizeof l.state);
    for (unsigned i = 0; i < LANES; i++)
        l.at[i] = (const uint8_t *)sha256_round_constant; /* any chunk will do */
    for (;;) {
        for (; t < text + n && l.busy != (1u << LANES) - 1; t++, digest += SHA256_BYTES) {
            if (is_plain || (size_t)t->a_bytes + t->b_bytes > LANE_BYTES - PAD_BYTES)
                sha256(digest, t->a, t->a_bytes, t->b, t->b_bytes);
            else
                lane_begin(&l, (unsigned)__builtin_ctz(~l.busy), t, digest);
        }
        if (l.busy == 0)
            return;
        step[code](&l);
        for (unsigned left = l.busy; left != 0; left &= left - 1) {
            const unsigned i = (unsigned)__builtin_ctz(left);

            if ((l.at[i] += CHUNK_BYTES) == l.end[i])
                lane_end(&l, i);
        }
    }
}

void sha256_many(enum sha256_code code, const struct sha256_text *text, size_t n, void *ret)
{
    uint8_t *const digests = ret;
    size_t done = 0;

    assert(sha256_has(code));
    assert(text != NULL && ret != NULL);
#if defined(__x86_64__)
    for (; code == SHA256_AVX512 && n - done >= LANES && is_group(text + done); done += LANES)
        hash_group(text + done, digests + done * SHA256_BYTES);
#endif
    hash_in_lanes(code, text + done, n - done, digests + done * SHA256_BYTES);
}

bool sha256_has(enum sha256_code code) { return codes >> code & 1; }

enum sha256_code sha256_best(void)
{
#if defined(__x86_64__)
    /* Intel's SHA instructions are slower than eight lanes of AVX-512. */
    if (sha256_has(SHA256_AVX512) && __builtin_cpu_is("intel"))
        return SHA256_AVX512;
#endif
    return (enum sha256_code)(31 - __builtin_clz(codes));
}
