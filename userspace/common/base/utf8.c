/*
 * utf8.c - checks whole texts: sixteen bytes at a time, and short ones character by character.
 */
#include "base/utf8.h"

/* The rules of utf8_bytes(), for each byte and the three before it. */
static bool sixteen_are_valid(const uint8_t *p)
{
    const bytes16 b = bytes16_load(p), b1 = bytes16_load(p - 1), b2 = bytes16_load(p - 2),
                  b3 = bytes16_load(p - 3);
    mask16 wrong;

    if (bytes16_first((mask16)(b | b3) < 0) == 16)
        return true;
    wrong = ((b & 0xc0) == 0x80) ^ ((b1 >= 0xc0) | (b2 >= 0xe0) | (b3 >= 0xf0));
    wrong |= (b > 0xf4) | ((b & 0xfe) == 0xc0);
    wrong |= ((b1 == 0xe0) & (b < 0xa0)) | ((b1 == 0xed) & (b > 0x9f));
    wrong |= ((b1 == 0xf0) & (b < 0x90)) | ((b1 == 0xf4) & (b > 0x8f));
    return bytes16_first(wrong) == 16;
}

bool utf8_valid(const void *text, size_t bytes)
{
    const uint8_t *p = text;
    const size_t singly = bytes < 3 + 16 ? bytes : 3;
    size_t at = 0, n;

    assert(text != NULL || bytes == 0);
    for (; at < singly; at += n) {
        uint64_t word = UINT64_MAX;

        if (bytes - at >= sizeof word)
            memcpy(&word, p + at, sizeof word);
        n = (word & 0x8080808080808080u) == 0 ? sizeof word : utf8_bytes(p + at, bytes - at);
        if (n == 0)
            return false;
    }
    if (singly == bytes)
        return true;
    for (; at + 16 < bytes; at += 16) {
        if (!sixteen_are_valid(p + at))
            return false;
    }
    /* No character may begin too late to be complete. */
    return sixteen_are_valid(p + bytes - 16) && p[bytes - 1] < 0xc0 && p[bytes - 2] < 0xe0 &&
           p[bytes - 3] < 0xf0;
}
