/*
 * encoding.c - see encoding.h. Byte order marks are those of the Unicode Standard, section 23.8.
 */
#include "base/encoding.h"

#include <assert.h>
#include <errno.h>
#include <iconv.h>
#include <string.h>

static const struct {
    const char *first;
    size_t bytes;
    const char *what;
} foreign[] = {
    { "\xff\xfe\0\0", 4, "is written in UTF-32; save it as UTF-8" },
    { "\0\0\xfe\xff", 4, "is written in UTF-32; save it as UTF-8" },
    { "\x1f\x8b", 2, "is compressed by gzip; pipe it in from zcat" },
    { "\x28\xb5\x2f\xfd", 4, "is compressed by zstd; pipe it in from zstdcat" },
    { "PK\3\4", 4, "is a zip archive or a spreadsheet; unpack it, or save it as CSV in UTF-8" },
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
        return "seems to be UTF-16 without a byte order mark; save it with one, or as UTF-8";
    }
    return NULL;
}

size_t encoding_from_utf16(enum encoding encoding, const void *text, size_t bytes, bool last,
                           char *ret, size_t *ret_used)
{
    iconv_t cd = iconv_open("UTF-8", encoding == ENCODING_UTF16_LE ? "UTF-16LE" : "UTF-16BE");
    char *in = (char *)(uintptr_t)text, *out = ret;
    size_t left = bytes, room = 3 * (bytes + 1) / 2;

    assert(encoding != ENCODING_UTF8);
    /* EINVAL: the text ends within a character. */
    while (left > 0 && iconv(cd, &in, &left, &out, &room) == (size_t)-1 &&
           (last || errno != EINVAL)) {
        const size_t broken = left < 2 ? left : 2;

        assert(errno != E2BIG && room > 0);
        *out++ = (char)0xff;
        room--;
        in += broken;
        left -= broken;
    }
    iconv_close(cd);
    *ret_used = bytes - left;
    return (size_t)(out - ret);
}
