/*
 * bits.h - writes and reads numbers as strings of bits, the lowest bit of a byte first.
 *
 * One call does both: it takes the number to write, and returns the number that is in the string.
 * So the writer and the reader of a format can be the same code.
 *
 * A number has an exponential Golomb code of order k. If it has n bits more than k, that is n
 * zeros, a one, and its k + n - 1 lowest bits (k if n is 0).
 *
 * Errors:  a reader that passes the end gets zeros, and `failed` is set.
 */
#ifndef SLUICE_STORE_INDEX_FORMAT_BITS_H
#define SLUICE_STORE_INDEX_FORMAT_BITS_H

#include <stdint.h>
#include <string.h>

#define BITS_PADDING 8u /* bytes after the end, which are loaded but not used */
#define BITS_AT_ONCE 56u

struct bits {
    uint8_t *data; /* zeros before it is written; NULL: a writer only counts */
    uint64_t at, end;
    bool writes, failed;
};

static inline uint64_t bits_peek(const struct bits *b)
{
    uint64_t word;

    memcpy(&word, b->data + b->at / 8, sizeof word);
    return word >> b->at % 8;
}

/* The n lowest bits of v; n is at most BITS_AT_ONCE. */
static inline uint64_t bits_fixed(struct bits *b, unsigned n, uint64_t v)
{
    if (!b->writes && n > b->end - b->at) {
        b->failed = true;
        return 0;
    }
    v = (b->writes ? v : bits_peek(b)) & ((1ull << n) - 1);
    if (b->writes && b->data != NULL) {
        const uint64_t word = b->data[b->at / 8] | v << b->at % 8;

        memcpy(b->data + b->at / 8, &word, sizeof word);
    }
    b->at += n;
    return v;
}

static inline unsigned bits_length(unsigned __int128 v)
{
    return v >> 64 != 0 ? 128u - (unsigned)__builtin_clzll((uint64_t)(v >> 64))
           : v != 0     ? 64u - (unsigned)__builtin_clzll((uint64_t)v)
                        : 0;
}

static inline unsigned __int128 bits_any_number(struct bits *b, unsigned k, unsigned __int128 v)
{
    const unsigned more = bits_length(v >> k);
    unsigned __int128 ret;
    unsigned n = 0, low;

    while (bits_fixed(b, 1, n == more) == 0) {
        if (++n + k > 128) {
            b->failed = true;
            return 0;
        }
    }
    low = n > 0 ? k + n - 1 : k;
    ret = (unsigned __int128)(n > 0) << low;
    for (unsigned i = 0; i < low; i += BITS_AT_ONCE)
        ret |= (unsigned __int128)bits_fixed(b, low - i < BITS_AT_ONCE ? low - i : BITS_AT_ONCE,
                                             (uint64_t)(v >> i))
               << i;
    return ret;
}

/* k is below 128. Nearly every code that is read lies within one load. */
__attribute__((always_inline)) static inline unsigned __int128
bits_number(struct bits *b, unsigned k, unsigned __int128 v)
{
    const uint64_t word = !b->writes && b->at < b->end ? bits_peek(b) : 0;
    const unsigned n = (unsigned)__builtin_ctzll(word | 1ull << 63), low = k + n - (n > 0);

    if (__builtin_expect(n + 1 + low > BITS_AT_ONCE || n + 1 + low > b->end - b->at, 0))
        return bits_any_number(b, k, v);
    b->at += n + 1 + low;
    return (uint64_t)(n > 0) << low | (word >> (n + 1) & ((1ull << low) - 1));
}

/* The same with an order that follows the lengths of the numbers. */
__attribute__((always_inline)) static inline unsigned __int128
bits_adaptive(struct bits *b, uint8_t *k, unsigned __int128 v)
{
    v = bits_number(b, *k, v);
    *k = (uint8_t)((*k + bits_length(v >> 1)) / 2);
    return v;
}

#endif
