/*
 * utf8.h - walks text that may hold anything, one UTF-8 character at a time.
 */
#ifndef SLUICE_BASE_UTF8_H
#define SLUICE_BASE_UTF8_H

#include <assert.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

/* Sixteen bytes of text in one register. The compiler turns their operators into SSE2 or NEON,
 * which every processor of amd64 and arm64 has. */
typedef uint8_t bytes16 __attribute__((vector_size(16)));
typedef int8_t mask16 __attribute__((vector_size(16))); /* what a comparison gives: 0 or -1 */

static inline bytes16 bytes16_load(const void *at)
{
    bytes16 b;

    memcpy(&b, at, sizeof b);
    return b;
}

/* The place of the first byte that is set, or 16. */
static inline unsigned bytes16_first(mask16 m)
{
#ifdef __SSE2__
    typedef char chars16 __attribute__((vector_size(16)));

    return (unsigned)__builtin_ctz((unsigned)__builtin_ia32_pmovmskb128((chars16)m) | 1u << 16);
#else
    uint64_t half[2];

    static_assert(__BYTE_ORDER__ == __ORDER_LITTLE_ENDIAN__, "the first byte is the lowest");
    memcpy(half, &m, sizeof half);
    if (half[0] != 0)
        return (unsigned)__builtin_ctzll(half[0]) / 8;
    return half[1] != 0 ? 8 + (unsigned)__builtin_ctzll(half[1]) / 8 : 16;
#endif
}

/* Bytes of the UTF-8 character at s, of which `left` (>= 1) bytes are readable; 0 when it is none.
 * Surrogates and overlong forms are none (RFC 3629, section 4). */
static inline size_t utf8_bytes(const void *text, size_t left)
{
    const unsigned char *s = text;
    size_t n;

    assert(left > 0);
    n = s[0] < 0x80 ? 1 : s[0] < 0xc2 ? 0 : s[0] < 0xe0 ? 2 : s[0] < 0xf0 ? 3 : 4;
    if (s[0] > 0xf4 || n > left)
        return 0;
    for (size_t i = 1; i < n; i++)
        if ((s[i] & 0xc0) != 0x80)
            return 0;
    if ((s[0] == 0xe0 && s[1] < 0xa0) || (s[0] == 0xed && s[1] > 0x9f) ||
        (s[0] == 0xf0 && s[1] < 0x90) || (s[0] == 0xf4 && s[1] > 0x8f))
        return 0;
    return n;
}

/* Writes a character, in at most four bytes. Returns their end. */
static inline char *utf8_put(char *to, uint32_t c)
{
    static const uint8_t first[] = { 0, 0xc0, 0xe0, 0xf0 };
    unsigned more = (c >= 0x80) + (c >= 0x800) + (c >= 0x10000);

    *to++ = (char)(first[more] | c >> 6 * more);
    while (more-- > 0)
        *to++ = (char)(0x80 | (c >> 6 * more & 0x3f));
    return to;
}

/* Is all of it UTF-8? What protobuf calls a string must be, and libraries refuse it otherwise. NUL
 * is a character like others. text may be NULL when bytes is 0. */
bool utf8_valid(const void *text, size_t bytes);

/* Ends a text before the first bytes that are no character: a cut may have left half of one. */
static inline void utf8_end_whole(char *text)
{
    size_t left = strlen(text), n;

    for (; left > 0 && (n = utf8_bytes(text, left)) > 0; left -= n)
        text += n;
    *text = '\0';
}

/* Is the character of n bytes at s a control character, U+0080 to U+009F included? Terminals obey
 * those too. */
static inline bool utf8_is_control(const void *text, size_t n)
{
    const unsigned char *s = text;

    if (n == 1)
        return s[0] < 0x20 || s[0] == 0x7f;
    return n == 2 && s[0] == 0xc2 && s[1] < 0xa0;
}

/* Prepares a text for a terminal: each byte of a control character, and each byte that is not
 * UTF-8, becomes a question mark. */
static inline void utf8_make_plain(char *text)
{
    for (size_t left = strlen(text), n; left > 0; text += n, left -= n) {
        n = utf8_bytes(text, left);
        if (n == 0 || utf8_is_control(text, n)) {
            n += n == 0;
            memset(text, '?', n);
        }
    }
}

#endif
