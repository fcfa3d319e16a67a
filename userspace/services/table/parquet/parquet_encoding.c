/*
 * parquet_encoding.c - encodes values as the page "Encodings" of Parquet's specification says.
 */
#include "table/parquet/parquet_encoding.h"

#include <sys/param.h>
#include <xxhash.h>

#include "base/protobuf/short_text.h"
#include "base/protobuf/wire.h"

#define RUN_MIN              32u /* zstd does better with shorter runs than the hybrid does */
#define DICTIONARY_BYTES_MAX (1u << 20)
#define REPEATS_MIN          16u /* with fewer, zstd does better without a dictionary */
#define PROBES_MAX           64u /* values that were made to collide get no dictionary */
#define BLOCK_VALUES         64u /* a value that repeats is compared with so many at once */

/* Do the n places follow each other, without a null between them? */
static inline bool are_dense(const uint32_t *at, size_t n)
{
    return n > 0 && at[n - 1] - at[0] == n - 1;
}

/* --- PLAIN ------------------------------------------------------------------------------------ */

static uint8_t *put_booleans(uint8_t *to, const bool *value, const uint32_t *at, size_t n)
{
    memset(to, 0, (n + 7) / 8);
    for (size_t i = 0; i < n; i++)
        to[i / 8] |= (uint8_t)(value[at[i]] << i % 8);
    return to + (n + 7) / 8;
}

static uint8_t *put_texts(uint8_t *to, const struct column_vector *v, const uint32_t *at, size_t n)
{
    for (size_t i = 0; i < n; i++) {
        const struct parquet_value text = parquet_value_at(v, 0, at[i]);

        memcpy(to, &text.bytes, 4);
        short_copy(to + 4, text.data, text.bytes);
        to += 4 + text.bytes;
    }
    return to;
}

/* Decimals are big-endian. */
static uint8_t *put_decimals(uint8_t *to, const __int128 *value, const uint32_t *at, size_t n)
{
    for (size_t i = 0; i < n; i++) {
        const uint64_t half[2] = { __builtin_bswap64((uint64_t)(value[at[i]] >> 64)),
                                   __builtin_bswap64((uint64_t)value[at[i]]) };

        to = mempcpy(to, half, sizeof half);
    }
    return to;
}

static uint8_t *put_wholes(uint8_t *to, const uint64_t *value, const uint32_t *at, size_t n)
{
    for (size_t i = 0; i < n; i++) {
        const uint64_t low = __builtin_bswap64(value[at[i]]);

        *to++ = 0;
        to = mempcpy(to, &low, sizeof low);
    }
    return to;
}

void parquet_put_plain(struct buffer *out, const struct column_vector *v, const uint32_t *at,
                       size_t n)
{
    const enum column_type type = v->column->type;
    size_t bytes = n * (type == COLUMN_WHOLE ? PARQUET_WHOLE_BYTES : column_width(type));
    uint8_t *to;

    if (column_has_offsets(type) && are_dense(at, n))
        bytes +=
            ((const uint32_t *)v->values)[at[n - 1] + 1] - ((const uint32_t *)v->values)[at[0]];
    else
        for (size_t i = 0; column_has_offsets(type) && i < n; i++)
            bytes += parquet_value_at(v, 0, at[i]).bytes;
    to = buffer_room(out, bytes);
    if (to == NULL)
        return;
    if (type == COLUMN_BOOL)
        to = put_booleans(to, v->values, at, n);
    else if (type == COLUMN_DECIMAL)
        to = put_decimals(to, v->values, at, n);
    else if (type == COLUMN_WHOLE)
        to = put_wholes(to, v->values, at, n);
    else if (column_has_offsets(type))
        to = put_texts(to, v, at, n);
    else if (are_dense(at, n))
        to = mempcpy(to, parquet_value_at(v, column_width(type), at[0]).data, bytes);
    else if (column_width(type) == 4)
        for (size_t i = 0; i < n; i++)
            to = mempcpy(to, (const int32_t *)v->values + at[i], 4);
    else
        for (size_t i = 0; i < n; i++)
            to = mempcpy(to, (const int64_t *)v->values + at[i], 8);
    buffer_end_at(out, to);
}

/* --- runs and packed bits --------------------------------------------------------------------- */

static uint8_t *put_run(uint8_t *to, uint16_t number, size_t n, unsigned bits)
{
    return mempcpy(wire_put_varint(to, n << 1), &number, (bits + 7) / 8);
}

/* Moves the lowest `bits` of each of four numbers together. */
static inline uint64_t pack_four(const uint16_t *number, unsigned bits)
{
    uint64_t x;

    memcpy(&x, number, sizeof x);
    x = (x & 0x0000ffff0000ffff) | (x >> 16 & 0x0000ffff0000ffff) << bits;
    return (uint32_t)x | x >> 32 << 2 * bits;
}

/* In groups of eight. Only the last group of a page may be filled up with zeros. */
static uint8_t *put_packed(uint8_t *to, const uint16_t *number, size_t n, unsigned bits)
{
    if (n > 0)
        to = wire_put_varint(to, (n + 7) / 8 << 1 | 1);
    for (size_t i = 0; i < n; i += 8, to += bits) {
        uint16_t last[8] = { 0 };
        const uint16_t *eight =
            i + 8 <= n ? number + i : memcpy(last, number + i, (n - i) * sizeof *last);
        const unsigned __int128 group =
            pack_four(eight, bits) | (unsigned __int128)pack_four(eight + 4, bits) << 4 * bits;

        memcpy(to, &group, sizeof group);
    }
    return to;
}

void parquet_put_hybrid(struct buffer *out, const uint16_t *number, size_t n, unsigned bits)
{
    uint8_t *to = buffer_room(out, 3 * n + 64);
    size_t done = 0, at = 0;

    assert(bits >= 1 && bits <= 16);
    if (to == NULL)
        return;
    while (at < n) {
        const uint64_t four = number[at] * 0x0001000100010001u;
        size_t end = at;

        while (end + 4 <= n && memcmp(number + end, &four, sizeof four) == 0)
            end += 4;
        while (end < n && number[end] == number[at])
            end++;
        if (end - at < RUN_MIN) {
            at += 8;
            continue;
        }
        to = put_run(put_packed(to, number + done, at - done, bits), number[at], end - at, bits);
        done = at = end;
    }
    buffer_end_at(out, put_packed(to, number + done, n - done, bits));
}

void parquet_put_run(struct buffer *out, uint8_t number, size_t n)
{
    uint8_t run[16];

    buffer_put(out, run, (size_t)(put_run(run, number, n, 8) - run));
}

/* --- dictionaries ----------------------------------------------------------------------------- */

__attribute__((always_inline)) static inline bool is_same(struct parquet_value a,
                                                          struct parquet_value b)
{
    return a.bytes == b.bytes && short_equal(a.data, b.data, a.bytes);
}

static inline uint32_t hash_of(struct parquet_value v, unsigned width)
{
    uint64_t word = 0;

    if (width == 0)
        return (uint32_t)XXH3_64bits(v.data, v.bytes);
    memcpy(&word, v.data, MIN(width, sizeof word));
    word *= 0x9e3779b97f4a7c15u;
    return (uint32_t)((word ^ word >> 32) * 0x9e3779b97f4a7c15u >> 32);
}

/* Are the BLOCK_VALUES values after at[0] the same as that one? */
__attribute__((always_inline)) static inline bool block_repeats(const struct column_vector *v,
                                                                unsigned width, const uint32_t *at)
{
    const struct parquet_value first = parquet_value_at(v, width, at[0]);
    const uint32_t *offset = (const uint32_t *)v->values + at[0] + 1;
    uint32_t other_lengths = 0;

    if (!are_dense(at, BLOCK_VALUES + 1))
        return false;
    for (size_t i = 0; width == 0 && i < BLOCK_VALUES; i++)
        other_lengths |= (offset[i + 1] - offset[i]) ^ first.bytes;
    return other_lengths == 0 &&
           memcmp(first.data, first.data + first.bytes, (size_t)BLOCK_VALUES * first.bytes) == 0;
}

/* It is compiled for each width, so that values are compared without a call. */
__attribute__((always_inline)) static inline bool
dictionary_make(struct parquet_dictionary *d, const struct column_vector *v, unsigned width,
                const uint32_t *at, size_t n, uint16_t *ret_index)
{
    const uint32_t entries_max =
        (uint32_t)MIN(MAX(n / REPEATS_MIN, MIN(n / 2, 256)), PARQUET_DICTIONARY_MAX);
    struct parquet_value before = { 0 };
    uint32_t slots = 16;
    uint16_t index = 0; /* of `before` */
    size_t bytes = 0;

    while (slots < 2 * entries_max)
        slots *= 2;
    memset(d->slot, 0, slots * sizeof *d->slot);
    d->entries = 0;
    for (size_t i = 0; i < n; i++) {
        const struct parquet_value value = parquet_value_at(v, width, at[i]);
        uint32_t slot, entry, probes = 0;

        if (i > 0 && is_same(value, before)) {
            ret_index[i] = index;
            for (; i % BLOCK_VALUES == 0 && i + BLOCK_VALUES < n && block_repeats(v, width, at + i);
                 i += BLOCK_VALUES)
                for (size_t k = 1; k <= BLOCK_VALUES; k++)
                    ret_index[i + k] = index;
            continue;
        }
        before = value;
        slot = hash_of(value, width) & (slots - 1);
        while ((entry = d->slot[slot]) != 0 &&
               !is_same(value, parquet_value_at(v, width, d->at[entry - 1]))) {
            slot = (slot + 1) & (slots - 1);
            if (++probes > PROBES_MAX)
                return false;
        }
        if (entry == 0) {
            bytes += value.bytes;
            if (d->entries == entries_max || bytes > DICTIONARY_BYTES_MAX)
                return false;
            d->at[d->entries] = at[i];
            entry = d->slot[slot] = ++d->entries;
        }
        ret_index[i] = index = (uint16_t)(entry - 1);
    }
    return n > 0;
}

bool parquet_dictionary_make(struct parquet_dictionary *d, const struct column_vector *v,
                             const uint32_t *at, size_t n, uint16_t *ret_index)
{
    switch (parquet_width(v->column->type)) {
    case 0:
        return dictionary_make(d, v, 0, at, n, ret_index);
    case 4:
        return dictionary_make(d, v, 4, at, n, ret_index);
    case 8:
        return dictionary_make(d, v, 8, at, n, ret_index);
    case 16:
        return dictionary_make(d, v, 16, at, n, ret_index);
    default:
        return false; /* booleans have none */
    }
}
