/*
 * short_text.h - checks, copies and compares the strings of a message without a call.
 *
 * Most have a few bytes, and calling libc for those takes longer than the work. These functions
 * use words that overlap, so they touch no byte outside the string.
 */
#ifndef SLUICE_BASE_PROTOBUF_SHORT_TEXT_H
#define SLUICE_BASE_PROTOBUF_SHORT_TEXT_H

#include <stdint.h>
#include <string.h>

#include "base/utf8.h"

/* As memcpy(). */
static inline void short_copy(uint8_t *to, const uint8_t *from, size_t bytes)
{
    if (bytes >= 16) {
        for (size_t at = 0; at + 16 < bytes; at += 16)
            memcpy(to + at, from + at, 16);
        memcpy(to + bytes - 16, from + bytes - 16, 16);
    } else if (bytes >= 8) {
        memcpy(to, from, 8);
        memcpy(to + bytes - 8, from + bytes - 8, 8);
    } else if (bytes >= 4) {
        memcpy(to, from, 4);
        memcpy(to + bytes - 4, from + bytes - 4, 4);
    } else if (bytes > 0) {
        to[0] = from[0];
        to[bytes / 2] = from[bytes / 2];
        to[bytes - 1] = from[bytes - 1];
    }
}

/* Only with a constant `word` does memcmp() need no call. */
__attribute__((always_inline)) static inline bool
short_ends_equal(const uint8_t *a, const uint8_t *b, size_t bytes, size_t word)
{
    return memcmp(a, b, word) == 0 && memcmp(a + bytes - word, b + bytes - word, word) == 0;
}

__attribute__((always_inline)) static inline bool short_equal(const uint8_t *a, const uint8_t *b,
                                                              size_t bytes)
{
    if (bytes > 16)
        return memcmp(a, b, bytes) == 0;
    if (bytes >= 4)
        return bytes >= 8 ? short_ends_equal(a, b, bytes, 8) : short_ends_equal(a, b, bytes, 4);
    return bytes == 0 || (a[bytes / 2] == b[bytes / 2] && short_ends_equal(a, b, bytes, 1));
}

/* Not 0 if one of the `bytes` (1 to 8) at p is NUL, or is not ASCII. */
static inline uint64_t short_unusual(const uint8_t *p, size_t bytes)
{
    const uint64_t ones = 0x0101010101010101u >> (64 - 8 * bytes);
    uint64_t word = 0;

    memcpy(&word, p, bytes);
    return (word | (word - ones)) & ones << 7;
}

/* Is it UTF-8 without NUL? In C, a string ends at the NUL, so two different ones could look
 * equal. */
__attribute__((always_inline)) static inline bool short_text_valid(const uint8_t *p, size_t bytes)
{
    uint64_t unusual = 0;

    if (bytes >= 8) {
        unusual = short_unusual(p, 8) | short_unusual(p + bytes - 8, 8);
        for (size_t at = 8; at + 8 < bytes; at += 8)
            unusual |= short_unusual(p + at, 8);
    } else if (bytes >= 4) {
        unusual = short_unusual(p, 4) | short_unusual(p + bytes - 4, 4);
    } else if (bytes > 0) {
        unusual =
            short_unusual(p, 1) | short_unusual(p + bytes / 2, 1) | short_unusual(p + bytes - 1, 1);
    }
    return unusual == 0 || (memchr(p, 0, bytes) == NULL && utf8_valid(p, bytes));
}

#endif
