/*
 * base64url.h - reads base64url as JSON Web Tokens have it (RFC 7515, section 2): without padding.
 *
 * Every other way to write the same bytes is refused: padding, blanks, the letters of plain base64,
 * and bits behind the last byte. Otherwise one token would have many forms.
 *
 * Thread:  any.
 */
#ifndef SLUICE_NET_AUTH_BASE64URL_H
#define SLUICE_NET_AUTH_BASE64URL_H

#include <stddef.h>
#include <stdint.h>
#include <sys/types.h>

/* How many bytes so many characters can be. */
#define BASE64URL_BYTES(characters) ((characters) / 4 * 3 + 2)

/* Returns how many bytes were written, or -EBADMSG; also if they are more than max. */
ssize_t base64url_decode(const char *text, size_t n, uint8_t *ret, size_t max);

#endif
