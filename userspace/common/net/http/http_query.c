/*
 * http_query.c - see http_query.h.
 */
#include "net/http/http_query.h"

#include <assert.h>
#include <errno.h>
#include <string.h>

#include "base/hex.h"
#include "base/utf8.h"

bool http_query_next(struct http_text *rest, struct http_text *name, struct http_text *value)
{
    while (rest->bytes > 0) {
        const char *end = memchr(rest->at, '&', rest->bytes), *equals;
        struct http_text one = { rest->at, end != NULL ? (size_t)(end - rest->at) : rest->bytes };
        size_t taken = one.bytes + (end != NULL);

        rest->at += taken;
        rest->bytes -= taken;
        if (one.bytes == 0)
            continue;
        equals = memchr(one.at, '=', one.bytes);
        *name = *value = one;
        if (equals == NULL) {
            *value = (struct http_text){ one.at + one.bytes, 0 };
            return true;
        }
        name->bytes = (size_t)(equals - one.at);
        *value = (struct http_text){ equals + 1, one.bytes - name->bytes - 1 };
        return true;
    }
    return false;
}

bool http_query_has(struct http_text query, const char *name)
{
    struct http_text found, value;

    while (http_query_next(&query, &found, &value))
        if (http_text_is(found, name))
            return true;
    return false;
}

ssize_t http_unescape(struct http_text text, bool query, char *to, size_t cap)
{
    size_t n = 0;

    assert(cap > 0);
    for (size_t i = 0; i < text.bytes; i++, n++) {
        char c = text.at[i];

        if (n + 1 >= cap)
            return -ENOBUFS;
        if (c == '%') {
            int high = i + 2 < text.bytes ? hex_digit(text.at[i + 1]) : -1;
            int low = i + 2 < text.bytes ? hex_digit(text.at[i + 2]) : -1;

            if (high < 0 || low < 0)
                return -EINVAL;
            c = (char)(high << 4 | low);
            i += 2;
        } else if (c == '+' && query) {
            c = ' ';
        }
        if (c == '\0')
            return -EINVAL;
        to[n] = c;
    }
    to[n] = '\0';
    return utf8_valid(to, n) ? (ssize_t)n : -EINVAL;
}
