/*
 * json_text.c - see json_text.h.
 */
#include "base/json/json_text.h"

#include <assert.h>

#include "base/hex.h"

/* Four hexadecimal digits, or -1. */
static int unit_at(const char *at, const char *end)
{
    int unit = 0;

    if (end - at < 4)
        return -1;
    for (unsigned i = 0; i < 4; i++) {
        int digit = hex_digit(at[i]);

        if (digit < 0)
            return -1;
        unit = unit << 4 | digit;
    }
    return unit;
}

/* Behind a backslash and a u. A character above U+FFFF is two escapes: RFC 8259, section 7. */
static const char *unicode_read(const char **at, const char *end, uint32_t *ret)
{
    int c = unit_at(*at, end), low;

    if (c < 0)
        return "four hexadecimal digits must follow \\u";
    if (c >= 0xd800 && c < 0xe000) {
        low = end - *at >= 6 && memcmp(*at + 4, "\\u", 2) == 0 ? unit_at(*at + 6, end) : -1;
        if (c >= 0xdc00 || low < 0xdc00 || low >= 0xe000)
            return "this \\u is one half of a character, and the other half is missing";
        c = 0x10000 + ((c - 0xd800) << 10) + (low - 0xdc00);
        *at += 6;
    }
    *at += 4;
    *ret = (uint32_t)c;
    return NULL;
}

const char *json_escape_read(const char **at, const char *end, uint32_t *ret)
{
    static const char written[] = "\"\\/bfnrt", meant[] = "\"\\/\b\f\n\r\t";
    const char *found;

    assert(*at < end && **at == '\\');
    if (++*at < end && **at == 'u') {
        ++*at;
        return unicode_read(at, end, ret);
    }
    found = *at < end ? memchr(written, **at, sizeof written - 1) : NULL;
    if (found == NULL)
        return "unknown escape; write a backslash as \\\\";
    *ret = (uint32_t)meant[found - written];
    ++*at;
    return NULL;
}
