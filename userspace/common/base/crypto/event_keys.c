/*
 * event_keys.c - SipHash-2-4 with 128 bits of output (Aumasson and Bernstein), with one event in
 * each lane of a vector.
 *
 * The code is written once, with the compiler's vector types, and compiled for each instruction
 * set. Texts may differ in length: a lane whose text has ended keeps its state.
 */
#include "base/crypto/event_keys.h"

#include <assert.h>
#include <string.h>

#include "base/protobuf/short_text.h"

#if defined(__x86_64__)
#define LANES     4u
#define LANES_MIN 3u /* fewer events are quicker one by one */
#define WORDS_MAX ((1u + 64 + 64) / 8 + 1)
#define VECTOR    __attribute__((vector_size(LANES * sizeof(uint64_t))))
#define INLINE    __attribute__((always_inline)) static inline

/* The padded texts of the events, and how many words each has. */
struct texts {
    uint64_t word[WORDS_MAX][LANES], words[LANES];
    uint64_t words_max;
};

/* Follows hash_event_key(): the source's length, the source and the id. SipHash adds zeros, and the
 * text's length as the last byte. */
static void texts_fill(struct texts *t, const struct event_identity *e, size_t n)
{
    uint8_t text[LANES][WORDS_MAX * 8];

    assert(n <= LANES);
    memset(t->words, 0, sizeof t->words);
    t->words_max = 0;
    for (size_t i = 0; i < n; i++) {
        const uint32_t bytes = 1 + e[i].source_bytes + e[i].id_bytes;

        assert(e[i].source_bytes <= 64 && e[i].id_bytes <= 64);
        memset(text[i] + bytes / 8 * 8, 0, 8);
        text[i][0] = (uint8_t)e[i].source_bytes;
        short_copy(text[i] + 1, e[i].source, e[i].source_bytes);
        short_copy(text[i] + 1 + e[i].source_bytes, e[i].id, e[i].id_bytes);
        text[i][bytes | 7] = (uint8_t)bytes;
        t->words[i] = bytes / 8 + 1;
        t->words_max = t->words[i] > t->words_max ? t->words[i] : t->words_max;
    }
    /* A load waits for the smaller stores that it spans, so all stores come first. */
    assert(t->words_max <= WORDS_MAX);
    memset(t->word, 0, t->words_max * sizeof t->word[0]);
    for (size_t i = 0; i < n; i++) {
        for (size_t k = 0; k < t->words[i]; k++)
            memcpy(&t->word[k][i], text[i] + 8 * k, 8);
    }
}

#define ROTATE(v, bits) ((v) << (bits) | (v) >> (64 - (bits)))

INLINE void sip_rounds(uint64_t VECTOR v[4], unsigned rounds)
{
    for (unsigned i = 0; i < rounds; i++) {
        v[0] += v[1];
        v[2] += v[3];
        v[1] = ROTATE(v[1], 13) ^ v[0];
        v[3] = ROTATE(v[3], 16) ^ v[2];
        v[0] = ROTATE(v[0], 32) + v[3];
        v[2] += v[1];
        v[1] = ROTATE(v[1], 17) ^ v[2];
        v[3] = ROTATE(v[3], 21) ^ v[0];
        v[2] = ROTATE(v[2], 32);
    }
}

INLINE void sip_lanes(const uint8_t key[HASH_KEY_BYTES], const struct texts *t,
                      uint64_t ret[2][LANES])
{
    const uint64_t VECTOR zero = { 0 };
    uint64_t VECTOR v[4], words, out;
    uint64_t k[2];

    memcpy(k, key, sizeof k);
    memcpy(&words, t->words, sizeof words);
    v[0] = zero + (k[0] ^ 0x736f6d6570736575);
    v[1] = zero + (k[1] ^ 0x646f72616e646f6d ^ 0xee);
    v[2] = zero + (k[0] ^ 0x6c7967656e657261);
    v[3] = zero + (k[1] ^ 0x7465646279746573);
    for (uint64_t i = 0; i < t->words_max; i++) {
        const uint64_t VECTOR goes_on = -((i - words) >> 63);
        uint64_t VECTOR next[4] = { v[0], v[1], v[2], v[3] }, word;

        memcpy(&word, t->word[i], sizeof word);
        next[3] ^= word;
        sip_rounds(next, 2);
        next[0] ^= word;
#pragma GCC unroll 4
        for (unsigned j = 0; j < 4; j++)
            v[j] ^= (v[j] ^ next[j]) & goes_on;
    }
    v[2] ^= 0xee;
    for (unsigned half = 0; half < 2; half++) {
        sip_rounds(v, 4);
        out = v[0] ^ v[1] ^ v[2] ^ v[3];
        memcpy(ret[half], &out, sizeof out);
        v[1] ^= 0xdd;
    }
}

__attribute__((target("avx2"))) static void sip_avx2(const uint8_t key[HASH_KEY_BYTES],
                                                     const struct texts *t, uint64_t ret[2][LANES])
{
    sip_lanes(key, t, ret);
}

/* It has an instruction that rotates. Wider vectors would lower the clock of some processors. */
__attribute__((target("avx512vl"))) static void
sip_avx512(const uint8_t key[HASH_KEY_BYTES], const struct texts *t, uint64_t ret[2][LANES])
{
    sip_lanes(key, t, ret);
}

/* Returns how many of the events have their keys. */
static size_t keys_by_vectors(enum event_keys_code code, const uint8_t key[HASH_KEY_BYTES],
                              const struct event_identity *e, size_t n)
{
    size_t done = 0;

    while (code != EVENT_KEYS_PLAIN && n - done >= LANES_MIN) {
        const size_t lanes = n - done < LANES ? n - done : LANES;
        uint64_t out[2][LANES];
        struct texts t;

        texts_fill(&t, e + done, lanes);
        (code == EVENT_KEYS_AVX512 ? sip_avx512 : sip_avx2)(key, &t, out);
        for (size_t i = 0; i < lanes; i++, done++)
            *e[done].ret_key = (struct key128){ out[0][i], out[1][i] };
    }
    return done;
}

enum event_keys_code event_keys_best(void)
{
    if (__builtin_cpu_supports("avx512vl"))
        return EVENT_KEYS_AVX512;
    return __builtin_cpu_supports("avx2") ? EVENT_KEYS_AVX2 : EVENT_KEYS_PLAIN;
}
#else
static size_t keys_by_vectors(enum event_keys_code code, const uint8_t key[HASH_KEY_BYTES],
                              const struct event_identity *e, size_t n)
{
    return 0;
}

enum event_keys_code event_keys_best(void) { return EVENT_KEYS_PLAIN; }
#endif

void event_keys(enum event_keys_code code, const uint8_t key[HASH_KEY_BYTES],
                const struct event_identity *e, size_t n)
{
    assert(code <= event_keys_best());
    for (size_t i = keys_by_vectors(code, key, e, n); i < n; i++)
        *e[i].ret_key = hash_event_key(key, e[i].source, e[i].source_bytes, e[i].id, e[i].id_bytes);
}
