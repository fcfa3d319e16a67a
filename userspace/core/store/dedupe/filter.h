/*
 * filter.h - a blocked Bloom filter: one cache line a probe.
 *
 *   | page of 4 KiB: 63 blocks of 8 words of 64 bits | seq, 8 | page, 8 | zeros, 44 | CRC32C, 4 |
 *
 * A key sets one bit in each word of one block. The block comes from the key's lo, in its order, so
 * a filter over sorted keys is made from front to back and needs no memory while a file is written;
 * the bits come from hi. With 16 bits for each key, the filter wrongly reports about one absent key
 * in 800 as present. So a positive answer is always checked against the keys. Each page is checked
 * by its own CRC, so one page of a file can be asked without the others.
 */
#ifndef SLUICE_STORE_DEDUPE_FILTER_H
#define SLUICE_STORE_DEDUPE_FILTER_H

#include <stdint.h>

#include "store/dedupe/entry.h"

#define FILTER_WORDS        8u
#define FILTER_BITS_PER_KEY 16u
#define FILTER_PAGE_BYTES   4096u
#define FILTER_PAGE_BLOCKS  63u

struct filter_page {
    uint64_t block[FILTER_PAGE_BLOCKS][FILTER_WORDS];
    uint64_t seq, page;
    uint8_t zeros[44];
    uint32_t crc;
};
static_assert(sizeof(struct filter_page) == FILTER_PAGE_BYTES, "stored");

static inline uint64_t filter_pages(uint64_t keys)
{
    uint64_t blocks = (keys * FILTER_BITS_PER_KEY + 511) / 512;

    return blocks / FILTER_PAGE_BLOCKS + 1;
}

static inline uint64_t filter_block(struct key128 key, uint64_t blocks)
{
    return entry_scale(key.lo, blocks);
}

/* The bits of one key: made once, tried on the blocks of many runs. */
struct filter_bits {
    uint64_t word[FILTER_WORDS];
};

static inline uint64_t filter_word(struct key128 key, unsigned i)
{
    return 1ull << (key.hi >> (6 * i) & 63);
}

static inline struct filter_bits filter_bits(struct key128 key)
{
    struct filter_bits b;

    for (unsigned i = 0; i < FILTER_WORDS; i++)
        b.word[i] = filter_word(key, i);
    return b;
}

static inline void filter_set(uint64_t *block, struct key128 key)
{
#pragma GCC unroll 8
    for (unsigned i = 0; i < FILTER_WORDS; i++)
        block[i] |= filter_word(key, i);
}

/* The first half without a branch: it turns away 39 of 40 keys that are not there. */
static inline bool filter_may_have(const uint64_t *block, const struct filter_bits *b)
{
    const uint64_t *w = b->word;

    if (((w[0] & ~block[0]) | (w[1] & ~block[1]) | (w[2] & ~block[2]) | (w[3] & ~block[3])) != 0)
        return false;
    return ((w[4] & ~block[4]) | (w[5] & ~block[5]) | (w[6] & ~block[6]) | (w[7] & ~block[7])) == 0;
}

#endif
