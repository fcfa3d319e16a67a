/*
 * base64url.c - allows one of the forms that text_base64() reads.
 */
#include "net/auth/base64url.h"

#include <errno.h>
#include <string.h>

#include "base/text.h"

ssize_t base64url_decode(const char *text, size_t n, uint8_t *ret, size_t max)
{
    ssize_t bytes;

    if (memchr(text, '+', n) != NULL || memchr(text, '/', n) != NULL ||
        memchr(text, '=', n) != NULL)
        return -EBADMSG;
    bytes = text_base64(text, n, ret, max);
    return bytes < 0 ? -EBADMSG : bytes;
}
