/*
 * encoding.c - see encoding.h. Byte order marks are those of the Unicode Standard, section 23.8.
 */
#include "base/encoding.h"

#include <assert.h>
#include <string.h>

#include "base/utf8.h"

static const struct {
    const char *first;
    size_t bytes;
    const char *what;
} foreign[] = {
    { "\xff\xfe\0\0", 4, "is written in UTF-32; save it as UTF-8" },
    { "\0\0\xfe\xff", 4, "is written in UTF-32; save it as UTF-8" },
    { "\x1f\x8b", 2, "is compressed by gzip; pipe it in from zcat" },
    { "\x28\xb5\x2f\xfd", 4, "is compressed by zstd; pipe it in from zstdcat" },
    { "BZh", 3, "is compressed by bzip2; pipe it in from bzcat" },
    { "\xfd"
      "7zX",
      4, "is compressed by xz; pipe it in from xzcat" },
    { "PK\3\4", 4, "is a zip archive or a spreadsheet; unpack it, or save it as CSV in UTF-8" },
    { "PAR1", 4, "is a Parquet file; export it as CSV" },
};

const char *encoding_detect(const void *first, size_t bytes, enum encoding *ret,
                            size_t *ret_mark_bytes)
{
    const uint8_t *b = first;

    for (size_t i = 0; i < sizeof(foreign) / sizeof(foreign[0]); i++)
        if (bytes >= foreign[i].bytes && memcmp(b, foreign[i].first, foreign[i].bytes) == 0)
            return foreign[i].what;
    *ret = ENCODING_UTF8;
    *ret_mark_bytes = 0;
    if (bytes >= 3 && memcmp(b, "\xef\xbb\xbf", 3) == 0) {
        *ret_mark_bytes = 3;
    } else if (bytes >= 2 && ((b[0] == 0xff && b[1] == 0xfe) || (b[0] == 0xfe && b[1] == 0xff))) {
        *ret = b[0] == 0xff ? ENCODING_UTF16_LE : ENCODING_UTF16_BE;
        *ret_mark_bytes = 2;
    } else if (bytes >= 4 && !b[0] != !b[1] && !b[0] == !b[2] && !b[1] == !b[3]) {
        /* No mark, and every other byte is nought: two characters of ASCII. */
        *ret = b[1] == 0 ? ENCODING_UTF16_LE : ENCODING_UTF16_BE;
    }
    return NULL;
}

static unsigned unit_at(enum encoding encoding, const uint8_t *at)
{
    assert(encoding != ENCODING_UTF8);
    return encoding == ENCODING_UTF16_LE ? at[0] | (unsigned)at[1] << 8
                                         : at[1] | (unsigned)at[0] << 8;
}

size_t encoding_from_utf16(enum encoding encoding, const void *text, size_t bytes, bool last,
                           char *ret, size_t *ret_used)
{
    const uint8_t *in = text;
    char *at = ret;
    size_t i = 0;

    while (bytes - i >= 2) {
        unsigned unit = unit_at(encoding, in + i), second;

        if (unit < 0xd800 || unit > 0xdfff) {
            at = utf8_put(at, unit);
            i += 2;
            continue;
        }
        if (unit < 0xdc00 && bytes - i < 4 && !last)
            break;
        second = unit < 0xdc00 && bytes - i >= 4 ? unit_at(encoding, in + i + 2) : 0;
        if (second >= 0xdc00 && second <= 0xdfff) {
            at = utf8_put(at, 0x10000 + ((unit - 0xd800) << 10) + (second - 0xdc00));
            i += 4;
        } else {
            *at++ = (char)0xff;
            i += 2;
        }
    }
    if (last && i < bytes) {
        *at++ = (char)0xff;
        i = bytes;
    }
    assert(i <= bytes && (size_t)(at - ret) <= 3 * (bytes + 1) / 2);
    *ret_used = i;
    return (size_t)(at - ret);
}
