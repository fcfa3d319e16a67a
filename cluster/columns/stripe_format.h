/*
 * stripe_format.h - the bytes of a stripe, for its reader and its writer.
 *
 *   | light piece, heavy piece: of each chunk | arrivals | rest | u32 CRC | directory |
 *
 * The directory has the size and the CRC of each piece, and the pieces fill the stripe. Arrivals,
 * rest and directory are frames of zstd. All numbers are varints, and differences wrap around.
 *
 *   directory  version; index of the first record; records, symbols, columns, layouts, chunks, runs
 *     record   term - the one before; type; time - the one before; payload_bytes; events; is_whole;
 *              node; region; zigzag(time - receive time); its bytes in the rest
 *     symbol   its length; after the last one, all their bytes
 *     column   from STRIPE_FIELDS on: detail; field; kind
 *     layout   from 1 on: detail; steps; a byte for each step, which is a column or enum step
 *     chunk    type; runs; time_min; time_max - time_min; bytes and CRC of each of its two pieces
 *     run      symbol - the one before in its chunk; after the last one, the rows of each
 *     piece    bytes and CRC of the arrivals, and of the rest
 *   arrivals   in the order of the log: receive_delta_ns - the one before; events that have it
 *   rest       of each record: a block's ranges, or the whole payload
 *
 * The light piece has the columns that are not 0 or empty in the whole chunk:
 *
 *   | column | bytes | numbers (numbers.h), or texts |
 *   texts:   | n > 0 | length and bytes of n texts | numbers: which one each row has |
 *        or: | 0 | offset and bytes of a zstd frame in the heavy piece | numbers: their lengths |
 *        or: | STRIPE_IN_PARTS | numbers: bit n is set if the row has field n | parts |
 *   part:    | a field's tag | bytes | numbers, or texts |; by rising numbers of the fields
 *
 * So one read has all numbers and the texts that repeat, and leaves out ids and order books.
 */
#ifndef SLUICE_CLUSTER_COLUMNS_STRIPE_FORMAT_H
#define SLUICE_CLUSTER_COLUMNS_STRIPE_FORMAT_H

#include "cluster/columns/stripe.h"

#define STRIPE_VERSION       3u /* version 2 has no parts, and 1 no STEP_OPEN_BODY either */
#define STRIPE_STEPS_MAX     96u
#define STRIPE_WORDS_MAX     64u /* texts in a chunk's dictionary */
#define STRIPE_IN_PARTS      (STRIPE_WORDS_MAX + 1)
#define STRIPE_PART_NUMBERS  64u  /* a part's field has a lower number */
#define STRIPE_PARTS_MAX     128u /* in a chunk */
#define STRIPE_PART_LEVELS   3u
#define STRIPE_DIRECTORY_MAX (2 * STRIPE_PAYLOAD_MAX)
#define STRIPE_SLACK_BYTES   16u

/* The steps of a layout that are no column. STEP_CLOSE ends the body if that is open, and else the
 * detail. */
enum step {
    STEP_TYPE,
    STEP_TIME,
    STEP_SYMBOL,
    STEP_OPEN_DETAIL,
    STEP_CLOSE,
    STEP_OPEN_BODY,
    STEPS
};
static_assert((unsigned)STEPS <= STRIPE_FIELDS && STRIPE_COLUMNS_MAX <= 256, "a step is a byte");
static_assert(STRIPE_CHUNK_ROWS <= EVENT_VECTOR_ROWS, "a chunk fits into a vector");

static inline bool stripe_has_texts(const struct stripe_column *c)
{
    return c->kind == WIRE_LENGTH || c->kind == STRIPE_REPEATED;
}

/* How deep may a column's texts be taken apart? */
static inline unsigned stripe_part_levels(const struct stripe_column *c)
{
    return c->detail == STRIPE_IN_BODY && c->kind == WIRE_LENGTH ? STRIPE_PART_LEVELS : 0;
}

static inline uint64_t stripe_text_value(size_t offset, size_t bytes)
{
    return (uint64_t)offset << 32 | bytes;
}

/* Reads varints. After a fault it gives 0, so its user looks once, at the end. */
struct stripe_cursor {
    struct wire left;
    bool is_bad;
};

static inline uint64_t stripe_take(struct stripe_cursor *c, uint64_t max)
{
    uint64_t value;

    if (wire_varint(&c->left, &value) && value <= max)
        return value;
    c->is_bad = true;
    return 0;
}

/* Returns NULL after a fault. */
static inline const uint8_t *stripe_take_bytes(struct stripe_cursor *c, size_t bytes)
{
    const uint8_t *at = c->left.at;

    c->is_bad |= bytes > wire_left(&c->left);
    if (c->is_bad)
        return NULL;
    c->left.at += bytes;
    return at;
}

#endif
