/*
 * text.h - small conversions between text and values, each exact or refused.
 *
 * Any thread; nothing is allocated. Texts are not terminated unless said so.
 * Errors: -EINVAL; -EMSGSIZE when the result does not fit.
 */
#ifndef SLUICE_BASE_TEXT_H
#define SLUICE_BASE_TEXT_H

#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <sys/types.h>

#include "base/utf8.h"

#define TEXT_TRACEPARENT_BYTES 25u
#define TEXT_TIME_BYTES        30u /* of text_time_put() */
#define TEXT_TIME_BYTES_MAX    40u

/* Decimal digits alone. */
int text_uint64(const char *text, size_t bytes, uint64_t *ret);
/* The number at the start of a terminated text: decimal digits without a leading zero. Returns what
 * follows it, or NULL if there is none or it does not fit. */
const char *text_number(const char *text, uint64_t *ret);

/* Writes at most 20 digits, and returns their end. */
static inline char *text_uint64_put(char *ret, uint64_t value)
{
    char digits[20];
    size_t n = 0;

    do
        digits[sizeof digits - ++n] = (char)('0' + value % 10);
    while ((value /= 10) > 0);
    return mempcpy(ret, digits + sizeof digits - n, n);
}

/* digits / 10^scale, 0 <= scale <= 18. point: it was written with a point or an exponent. */
struct text_decimal {
    uint64_t digits;
    int scale;
    bool negative, point;
};

#define TEXT_EXACT (-1)

/* [-+]digits[.digits][e[-+]digits], rounded half to even to at most decimals_max decimals, or
 * TEXT_EXACT. -ERANGE: it is a number, but does not fit. Zeros after the point that do not fit are
 * dropped. */
int text_decimal_round(const char *text, size_t bytes, int decimals_max, struct text_decimal *ret);

/* RFC 3339 with up to nine decimals, from 1970 on, as Unix nanoseconds. A time zone may be +0100 or
 * +01, too, as ISO 8601 has it. */
int text_time(const char *text, size_t bytes, uint64_t *ret_ns);
/* The other way, in UTC, with nine decimals, terminated. */
void text_time_put(char ret[TEXT_TIME_BYTES_MAX], uint64_t ns);

/* These return how many bytes. base64 takes both alphabets, with and without padding. */
ssize_t text_hex(const char *text, size_t bytes, uint8_t *ret, size_t bytes_max);
ssize_t text_base64(const char *text, size_t bytes, uint8_t *ret, size_t bytes_max);
/* Two digits for each byte, four characters for three bytes, not terminated. */
size_t text_hex_put(char *ret, const uint8_t *data, size_t bytes);
static inline size_t text_base64_bytes(size_t bytes) { return (bytes + 2) / 3 * 4; }
size_t text_base64_put(char *ret, const uint8_t *data, size_t bytes);
void text_hex_print(FILE *out, const uint8_t *data, size_t bytes);
/* Quoted and escaped for JSON, control characters too. text is terminated. */
void text_json_print(FILE *out, const char *text);
/* The same into memory: at most 6 * bytes + 2. */
size_t text_json_put(char *ret, const char *text, size_t bytes);
/* Text that came from anybody, for a terminal: control characters, U+0080 to U+009F among them, and
 * what is not UTF-8 become question marks. */
void text_plain_print(FILE *out, const char *text, size_t bytes);

/* Can an event's id be shown as it is? Otherwise it is shown as hex:... . That includes an id that
 * begins with a prefix which `sluice get` and `sluice send` read, so no two ids look the same. */
static inline bool text_id_is_readable(const char *id, size_t bytes)
{
    static const char *const prefix[] = { "hex:", "text:", "base64:" };

    for (size_t i = 0; i < sizeof prefix / sizeof prefix[0]; i++) {
        if (bytes >= strlen(prefix[i]) && memcmp(id, prefix[i], strlen(prefix[i])) == 0)
            return false;
    }
    for (size_t i = 0, n; i < bytes; i += n) {
        n = utf8_bytes(id + i, bytes - i);
        if (n == 0 || utf8_is_control(id + i, n))
            return false;
    }
    return true;
}

/* RFC 9562's text form: 8-4-4-4-12 hexadecimal digits. */
bool text_is_uuid(const char *text, size_t bytes);
/* W3C: 00-<trace id>-<parent id>-<flags>. Nothing is written on failure. */
int text_traceparent(const char *text, size_t bytes, uint8_t ret[TEXT_TRACEPARENT_BYTES]);

#endif
