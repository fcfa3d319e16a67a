/*
 * traits.h - the codes in which an index keeps the venues, currencies and sale conditions of its
 * trades (struct index_kind). They are stored, so they never change.
 *
 * Thread:  any; no state.
 */
#ifndef SLUICE_STORE_INDEX_FORMAT_TRAITS_H
#define SLUICE_STORE_INDEX_FORMAT_TRAITS_H

#include "base/hash.h"

/* Feeds name a venue in one of three ways: Q, 12 or XNAS. Each way has its range of codes. */
enum {
    VENUE_NONE = 0,
    VENUE_LETTERS = 1,
    VENUE_NUMBERS = 33,
    VENUE_NAMES = 97,
    VENUE_SEVERAL = 255,
};

/* Different venues may have the same code. Capitals do not matter. */
static inline uint8_t traits_venue(const uint8_t *text, size_t bytes)
{
    uint32_t hash = 0;

    if (bytes == 0)
        return VENUE_NONE;
    for (size_t i = 0; i < bytes; i++)
        hash = hash * 31 + (text[i] | 0x20u);
    if (text[0] <= '9')
        return (uint8_t)(VENUE_NUMBERS + hash % (VENUE_NAMES - VENUE_NUMBERS));
    if (bytes == 1)
        return (uint8_t)(VENUE_LETTERS + hash % (VENUE_NUMBERS - VENUE_LETTERS));
    return (uint8_t)(VENUE_NAMES + hash % (VENUE_SEVERAL - VENUE_NAMES));
}

/* Do both codes stand for one venue each, named in the same way? */
static inline bool traits_venues_compare(uint8_t a, uint8_t b)
{
    return a != VENUE_NONE && a != VENUE_SEVERAL && b != VENUE_NONE && b != VENUE_SEVERAL &&
           (a < VENUE_NUMBERS) == (b < VENUE_NUMBERS) && (a < VENUE_NAMES) == (b < VENUE_NAMES);
}

#define CURRENCY_IS_HASH (1u << 31)

/* 0 for none, the bytes of a name like USD or USDT, or the checksum of a longer one. */
static inline uint32_t traits_currency(const uint8_t *text, size_t bytes)
{
    uint32_t code = 0;

    if (bytes > sizeof code)
        return crc32c(0, text, bytes) | CURRENCY_IS_HASH;
    for (size_t i = 0; i < bytes; i++)
        code |= (uint32_t)text[i] << 8 * i;
    return code;
}

/* Does a trade with this sale condition count in full, by both cta.yaml and utp.yaml? */
static inline bool traits_is_regular(uint8_t c)
{
    return c == ' ' || c == '@' || c == 'F' || c == 'K' || c == 'X' || c == '5';
}

static inline bool traits_are_special(const uint8_t *conditions, size_t bytes)
{
    for (size_t i = 0; i < bytes; i++)
        if (!traits_is_regular(conditions[i]))
            return true;
    return false;
}

#endif
