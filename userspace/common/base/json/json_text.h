/*
 * json_text.h - the inside of a JSON string, for all readers: plain characters and escapes.
 *
 * Any thread; nothing is allocated, and nothing is read from `end` on.
 */
#ifndef SLUICE_BASE_JSON_JSON_TEXT_H
#define SLUICE_BASE_JSON_JSON_TEXT_H

#include <stdint.h>
#include <string.h>

#include "base/utf8.h"

/* Returns the first quote, backslash or control character, or `end`. With `ascii`, it also stops
 * at a byte that is not ASCII. */
static inline const char *json_text_skip(const char *at, const char *end, bool ascii)
{
    for (; end - at >= 16; at += 16) {
        const bytes16 b = bytes16_load(at);
        const unsigned first =
            bytes16_first((b == '"') | (b == '\\') | (ascii ? (mask16)b < 0x20 : b < 0x20));

        if (first < 16)
            return at + first;
    }
    while (at < end && *at != '"' && *at != '\\' && (uint8_t)*at >= 0x20 &&
           (!ascii || (uint8_t)*at < 0x80))
        at++;
    return at;
}

static inline const char *json_plain_skip(const char *at, const char *end)
{
    return json_text_skip(at, end, true);
}

/* Reads the escape whose backslash is at *at, and moves behind it. Returns NULL, or a sentence that
 * says what is wrong at the place to which *at has moved. */
const char *json_escape_read(const char **at, const char *end, uint32_t *ret);

#endif
