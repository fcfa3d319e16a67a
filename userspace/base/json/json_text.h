/*
 * json_text.h - the inside of a JSON string, for all readers: plain characters and escapes.
 *
 * Any thread; nothing is allocated, and nothing is read from `end` on.
 */
#ifndef SLUICE_BASE_JSON_JSON_TEXT_H
#define SLUICE_BASE_JSON_JSON_TEXT_H

#include <stdint.h>
#include <string.h>

static inline uint64_t json_each_byte(uint8_t byte) { return UINT64_C(0x0101010101010101) * byte; }

/* The lowest bit of the result is in the first byte that is below this one, which is at most
 * 128. */
static inline uint64_t json_bytes_below(uint64_t word, uint8_t byte)
{
    return (word - json_each_byte(byte)) & ~word & json_each_byte(0x80);
}

/* Returns the first quote, backslash, control character or byte that is not ASCII, or `end`. It
 * looks at eight bytes at a time. */
static inline const char *json_plain_skip(const char *at, const char *end)
{
    _Static_assert(__BYTE_ORDER__ == __ORDER_LITTLE_ENDIAN__, "the first character is the lowest");
    while (end - at >= 8) {
        uint64_t word, found;

        memcpy(&word, at, sizeof word);
        found = json_bytes_below(word ^ json_each_byte('"'), 1) |
                json_bytes_below(word ^ json_each_byte('\\'), 1) | json_bytes_below(word, 0x20) |
                (word & json_each_byte(0x80));
        if (found != 0)
            return at + __builtin_ctzll(found) / 8;
        at += 8;
    }
    while (at < end && *at != '"' && *at != '\\' && (unsigned char)(*at - 0x20) < 0x60)
        at++;
    return at;
}

/* Reads the escape whose backslash is at *at, and moves behind it. Returns NULL, or a sentence that
 * says what is wrong at the place to which *at has moved. */
const char *json_escape_read(const char **at, const char *end, uint32_t *ret);

#endif
