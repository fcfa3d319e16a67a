/*
 * hash.c - CRC32C by instruction, SHA-256 by OpenSSL, SipHash by libsodium, XXH3 by xxHash.
 */
#define XXH_INLINE_ALL
#define OPENSSL_SUPPRESS_DEPRECATED
#include "base/hash.h"

#include <assert.h>
#include <openssl/sha.h>
#include <sodium.h>
#include <string.h>
#include <xxhash.h>

#if defined(__x86_64__)
#include <nmmintrin.h>
#define CRC8(c, v) _mm_crc32_u64((c), (v))
#define CRC1(c, v) _mm_crc32_u8((c), (v))
#elif defined(__aarch64__)
#include <arm_acle.h>
#define CRC8(c, v) __crc32cd((uint32_t)(c), (v))
#define CRC1(c, v) __crc32cb((c), (v))
#else
#error "no CRC32C instruction known for this machine"
#endif

#define LANE_BYTES 1360u /* three of them are nearly a page of 4 KiB */

/* a * x^(16 * LANE_BYTES) + b * x^(8 * LANE_BYTES), modulo the polynomial: the checksums of what is
 * followed by two lanes, and by one. The compiler works the powers out. */
static uint32_t join_lanes(uint32_t a, uint32_t b)
{
    uint32_t power_a = 0x4672c7f2u, power_b = 0xd6a79573u, sum = 0;

#pragma GCC unroll 32
    for (unsigned i = 0; i < 32; i++) {
        sum ^= (power_a & -(a >> 31)) ^ (power_b & -(b >> 31));
        a <<= 1;
        b <<= 1;
        power_a = power_a >> 1 ^ (0x82f63b78u & -(power_a & 1));
        power_b = power_b >> 1 ^ (0x82f63b78u & -(power_b & 1));
    }
    return sum;
}

/* The instruction takes three cycles, and another one can begin in each: so three lanes side by
 * side are nearly as quick as one. The sums have 64 bits, as on x86, which saves conversions. A
 * processor does not foresee three places in one page, so the bytes at `next` are prefetched. */
static uint32_t crc_three(uint32_t crc, const uint8_t *p, const uint8_t *next)
{
    uint64_t a = crc, b = 0, c = 0;

#pragma GCC unroll 10
    for (size_t i = 0; i < LANE_BYTES; i += 8) {
        uint64_t word[3];

        __builtin_prefetch(next + 3 * i);
        memcpy(&word[0], p + i, 8);
        memcpy(&word[1], p + LANE_BYTES + i, 8);
        memcpy(&word[2], p + 2 * LANE_BYTES + i, 8);
        a = CRC8(a, word[0]);
        b = CRC8(b, word[1]);
        c = CRC8(c, word[2]);
    }
    return join_lanes((uint32_t)a, (uint32_t)b) ^ (uint32_t)c;
}

uint32_t crc32c(uint32_t crc, const void *data, size_t bytes)
{
    const uint8_t *p = data;
    uint64_t word;

    crc = ~crc;
    for (; bytes >= 3 * LANE_BYTES; bytes -= 3 * LANE_BYTES, p += 3 * LANE_BYTES)
        crc = crc_three(crc, p, bytes >= 6 * LANE_BYTES ? p + 3 * LANE_BYTES : p);
    for (; bytes >= 8; bytes -= 8, p += 8) {
        memcpy(&word, p, 8);
        crc = (uint32_t)CRC8(crc, word);
    }
    for (; bytes > 0; bytes--, p++)
        crc = CRC1(crc, *p);
    return ~crc;
}

/* The functions below EVP, which OpenSSL 3 deprecates and keeps: EVP of the 3.0 that Debian 12 has
 * allocates a context on every EVP_DigestInit_ex2(), and this is called for every block. They use
 * the same instructions. */
void sha256(uint8_t ret_digest[SHA256_BYTES], const void *a, size_t a_bytes, const void *b,
            size_t b_bytes)
{
    SHA256_CTX c;
    int ok = SHA256_Init(&c);

    ok = ok && SHA256_Update(&c, a, a_bytes);
    if (b_bytes > 0)
        ok = ok && SHA256_Update(&c, b, b_bytes);
    ok = ok && SHA256_Final(ret_digest, &c);
    assert(ok);
}

struct key128 hash_event_key(const uint8_t key[HASH_KEY_BYTES], const void *source,
                             size_t source_bytes, const void *id, size_t id_bytes)
{
    uint8_t text[1 + 64 + 64];
    struct key128 out;

    assert(source_bytes <= 64 && id_bytes <= 64);
    text[0] = (uint8_t)source_bytes;
    memcpy(text + 1, source, source_bytes);
    memcpy(text + 1 + source_bytes, id, id_bytes);
    static_assert(sizeof out == crypto_shorthash_siphashx24_BYTES, "128 bits");
    crypto_shorthash_siphashx24((unsigned char *)&out, text, 1 + source_bytes + id_bytes, key);
    return out;
}

uint64_t hash_content(const uint8_t key[HASH_KEY_BYTES], const void *event, size_t bytes)
{
    uint64_t seed;

    memcpy(&seed, key, sizeof seed);
    return XXH3_64bits_withSeed(event, bytes, seed);
}

uint32_t hash_symbol(const void *symbol, size_t bytes)
{
    return (uint32_t)XXH3_64bits(symbol, bytes);
}
