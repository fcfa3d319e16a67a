/*
 * text.c - see text.h.
 */
#include "base/text.h"

#include <errno.h>
#include <limits.h>
#include <openssl/evp.h>
#include <sodium/utils.h>
#include <string.h>
#include <time.h>

#include "base/clock.h"
#include "base/hex.h"
#include "base/date.h"
#include "base/digits.h"

#define SCALE_MAX  18
#define DIGITS_MAX 2000 /* of a number as it is written; a double has at most 1,075 */

static bool is_digit(char c) { return c >= '0' && c <= '9'; }

int text_uint64(const char *text, size_t bytes, uint64_t *ret)
{
    uint64_t v = 0;

    if (bytes == 0)
        return -EINVAL;
    for (size_t i = 0; i < bytes; i++) {
        if (!is_digit(text[i]) || __builtin_mul_overflow(v, 10ull, &v) ||
            __builtin_add_overflow(v, (uint64_t)(text[i] - '0'), &v))
            return -EINVAL;
    }
    *ret = v;
    return 0;
}

const char *text_number(const char *text, uint64_t *ret)
{
    size_t digits = strspn(text, "0123456789");

    return (digits > 1 && *text == '0') || text_uint64(text, digits, ret) < 0 ? NULL
                                                                              : text + digits;
}

/* A number as it is written: its digits, of which `scale` follow the point. */
struct written {
    const char *first, *point; /* point is NULL if there is none */
    int n, scale;
    bool negative, exponent;
};

static unsigned digit_at(const struct written *w, int i)
{
    const char *at = w->first + i;

    return i < 0 ? 0 : (unsigned)(at[w->point != NULL && at >= w->point] - '0');
}

static int written_read(const char *text, size_t bytes, struct written *ret)
{
    const char *at = text, *end = text + bytes;
    struct written w = { 0 };
    uint64_t exponent;

    if (at < end && (*at == '-' || *at == '+'))
        w.negative = *at++ == '-';
    for (w.first = at; at < end && (is_digit(*at) || (*at == '.' && !w.point)); at++) {
        if (*at == '.')
            w.point = at;
        else if (++w.n > DIGITS_MAX)
            return -EINVAL;
    }
    w.scale = w.point ? (int)(at - w.point - 1) : 0;
    if (at < end && (*at == 'e' || *at == 'E')) {
        bool down = ++at < end && *at == '-';

        at += at < end && (*at == '-' || *at == '+');
        if (text_uint64(at, (size_t)(end - at), &exponent) < 0 || exponent > 1000)
            return -EINVAL;
        w.scale += down ? (int)exponent : -(int)exponent;
        w.exponent = true;
        at = end;
    }
    *ret = w;
    return w.n > 0 && at == end ? 0 : -EINVAL;
}

/* Is the number rounded up when only its first `kept` digits stay? A tie goes to the even side. */
static bool rounds_up(const struct written *w, int kept)
{
    bool above_half = false;

    if (digit_at(w, kept) != 5)
        return digit_at(w, kept) > 5;
    for (int i = kept + 1; i < w->n; i++)
        above_half |= digit_at(w, i) != 0;
    return above_half || digit_at(w, kept - 1) % 2 == 1;
}

int text_decimal_round(const char *text, size_t bytes, int decimals_max, struct text_decimal *ret)
{
    struct written w;
    uint64_t digits = 0;
    int kept, zeros = 0, scale;

    if (written_read(text, bytes, &w) < 0)
        return -EINVAL;
    bool cut = decimals_max >= 0 && w.scale > decimals_max;
    bool up = cut && rounds_up(&w, w.n - (w.scale - decimals_max));

    kept = cut ? w.n - (w.scale - decimals_max) : w.n;
    /* The zeros at the end need no room. Nines become such zeros when the number is rounded up. */
    while (zeros < kept && digit_at(&w, kept - zeros - 1) == (up ? 9u : 0u))
        zeros++;
    for (int i = 0; i < kept - zeros; i++)
        if (__builtin_mul_overflow(digits, 10ull, &digits) ||
            __builtin_add_overflow(digits, (uint64_t)digit_at(&w, i), &digits))
            return -ERANGE;
    if (__builtin_add_overflow(digits, (uint64_t)up, &digits))
        return -ERANGE;
    scale = (cut ? decimals_max : w.scale) - zeros;
    if (digits == 0)
        scale = cut || w.scale < 0 || w.scale > SCALE_MAX ? 0 : w.scale;
    /* Decimals stay as they were written, as far as they fit. */
    while (scale < 0 || (!cut && digits != 0 && scale < w.scale && scale < SCALE_MAX &&
                         digits <= UINT64_MAX / 10)) {
        if (__builtin_mul_overflow(digits, 10ull, &digits))
            return -ERANGE;
        scale++;
    }
    if (scale > SCALE_MAX)
        return -ERANGE;
    *ret = (struct text_decimal){ digits, scale, w.negative, w.point != NULL || w.exponent };
    return 0;
}

/* --- time ----------------------------------------------------------------------------------- */

static int fixed_digits(const char **at, const char *end, unsigned n, int *ret)
{
    int v = 0;

    for (; n; n--, (*at)++) {
        if (*at == end || !is_digit(**at))
            return -EINVAL;
        v = 10 * v + (**at - '0');
    }
    *ret = v;
    return 0;
}

static inline int fixed_char(const char **at, const char *end, const char *allowed)
{
    if (*at == end || **at == '\0' || (**at != *allowed && !strchr(allowed, **at)))
        return -EINVAL;
    (*at)++;
    return 0;
}

/* Z, +hh:mm, +hhmm or +hh. */
static int time_zone(const char *at, const char *end, int *ret_s)
{
    int hours, minutes = 0, sign;

    if (end - at == 1 && (*at == 'Z' || *at == 'z')) {
        *ret_s = 0;
        return 0;
    }
    if (end - at < 3 || (*at != '+' && *at != '-'))
        return -EINVAL;
    sign = *at++ == '-' ? -1 : 1;
    if (fixed_digits(&at, end, 2, &hours) < 0)
        return -EINVAL;
    if (end - at == 3 && fixed_char(&at, end, ":") < 0)
        return -EINVAL;
    if ((at < end && fixed_digits(&at, end, 2, &minutes) < 0) || at != end || hours > 23 ||
        minutes > 59)
        return -EINVAL;
    *ret_s = sign * (hours * 3600 + minutes * 60);
    return 0;
}

int text_time(const char *text, size_t bytes, uint64_t *ret_ns)
{
    const char *at = text, *end = text + bytes;
    struct tm t = { 0 };
    int zone_s;
    int64_t s;
    uint64_t fraction_ns = 0;

    if (fixed_digits(&at, end, 4, &t.tm_year) < 0 || fixed_char(&at, end, "-") < 0 ||
        fixed_digits(&at, end, 2, &t.tm_mon) < 0 || fixed_char(&at, end, "-") < 0 ||
        fixed_digits(&at, end, 2, &t.tm_mday) < 0 || fixed_char(&at, end, "Tt ") < 0 ||
        fixed_digits(&at, end, 2, &t.tm_hour) < 0 || fixed_char(&at, end, ":") < 0 ||
        fixed_digits(&at, end, 2, &t.tm_min) < 0 || fixed_char(&at, end, ":") < 0 ||
        fixed_digits(&at, end, 2, &t.tm_sec) < 0)
        return -EINVAL;
    if (at < end && *at == '.') {
        unsigned lacking = 9; /* digits of a nanosecond */

        for (at++; at < end && is_digit(*at) && lacking > 0; at++, lacking--)
            fraction_ns = 10 * fraction_ns + (uint64_t)(*at - '0');
        while (at < end && *at == '0')
            at++;
        fraction_ns *= decimal_power(lacking);
    }
    if (t.tm_mon < 1 || t.tm_mon > 12 || t.tm_mday < 1 || t.tm_year < 1969 ||
        t.tm_mday > date_month_days(t.tm_year, t.tm_mon) || t.tm_hour > 23 || t.tm_min > 59 ||
        t.tm_sec > 59 || time_zone(at, end, &zone_s) < 0)
        return -EINVAL;
    s = (int64_t)date_to_days(t.tm_year, t.tm_mon, t.tm_mday) * DAY_S + t.tm_hour * 3600 +
        t.tm_min * 60 + t.tm_sec - zone_s;
    if (s < 0 || (uint64_t)s > UINT64_MAX / NS_PER_S - 1)
        return -EINVAL;
    *ret_ns = (uint64_t)s * NS_PER_S + fraction_ns;
    return 0;
}

void text_time_put(char ret[TEXT_TIME_BYTES_MAX], uint64_t ns)
{
    const uint32_t second = (uint32_t)(ns / NS_PER_S % 86400), decimals = (uint32_t)(ns % NS_PER_S);
    int32_t year, month, day;
    char date[8], time[8];

    date_from_days((int32_t)(ns / NS_PER_S / 86400), &year, &month, &day);
    digits_put_eight(date, (uint32_t)(year * 10000 + month * 100 + day));
    digits_put_eight(time, (second / 3600 * 10000 + second / 60 % 60 * 100 + second % 60) * 100 +
                               decimals / DIGITS_EIGHT);
    memcpy(ret, "YYYY-MM-DDThh:mm:ss.123456789Z", TEXT_TIME_BYTES + 1);
    memcpy(ret, date, 4);
    memcpy(ret + 5, date + 4, 2);
    memcpy(ret + 8, date + 6, 2);
    memcpy(ret + 11, time, 2);
    memcpy(ret + 14, time + 2, 2);
    memcpy(ret + 17, time + 4, 2);
    ret[20] = time[7];
    digits_put_eight(ret + 21, decimals % DIGITS_EIGHT);
}

/* --- bytes ---------------------------------------------------------------------------------- */

ssize_t text_hex(const char *text, size_t bytes, uint8_t *ret, size_t bytes_max)
{
    if (bytes % 2)
        return -EINVAL;
    if (bytes / 2 > bytes_max)
        return -EMSGSIZE;
    return sodium_hex2bin(ret, bytes_max, text, bytes, NULL, NULL, NULL) == 0 ? (ssize_t)(bytes / 2)
                                                                              : -EINVAL;
}

/* libsodium reads one alphabet, and its version 1.0.18 takes any byte above 127 for a slash. */
static char base64_plain(char c) { return c == '-' ? '+' : c == '_' ? '/' : c & 0x80 ? '?' : c; }

ssize_t text_base64(const char *text, size_t bytes, uint8_t *ret, size_t bytes_max)
{
    size_t all = 0;

    if (bytes % 4 == 0)
        for (unsigned padding = 0; padding < 2 && bytes && text[bytes - 1] == '='; padding++)
            bytes--;
    if (bytes % 4 == 1)
        return -EINVAL;
    for (size_t n, made; bytes > 0; text += n, bytes -= n, all += made) {
        char piece[256];
        const char *end;

        n = bytes < sizeof piece ? bytes : sizeof piece;
        for (size_t i = 0; i < n; i++)
            piece[i] = base64_plain(text[i]);
        errno = 0;
        const int rc = sodium_base642bin(ret + all, bytes_max - all, piece, n, NULL, &made, &end,
                                         sodium_base64_VARIANT_ORIGINAL_NO_PADDING);

        if (rc < 0 || end != piece + n)
            return errno == ERANGE ? -EMSGSIZE : -EINVAL;
    }
    return (ssize_t)all;
}

/* libsodium ends its text with a NUL, for which ret has no room. So this function and the next one
 * write their last digits separately, over that NUL. */
size_t text_hex_put(char *ret, const uint8_t *data, size_t bytes)
{
    char last[3];

    if (bytes > 0) {
        hex_put(ret, data, bytes - 1);
        memcpy(ret + 2 * bytes - 2, hex_put(last, data + bytes - 1, 1), 2);
    }
    return 2 * bytes;
}

size_t text_base64_put(char *ret, const uint8_t *data, size_t bytes)
{
    const size_t length = text_base64_bytes(bytes);
    char last[5];

    if (bytes > 0) {
        const size_t before = (bytes - 1) / 3 * 3;

        assert(before <= INT_MAX / 2);
        EVP_EncodeBlock((uint8_t *)ret, data, (int)before);
        EVP_EncodeBlock((uint8_t *)last, data + before, (int)(bytes - before));
        memcpy(ret + length - 4, last, 4);
    }
    return length;
}

void text_hex_print(FILE *out, const uint8_t *data, size_t bytes)
{
    char text[256];

    for (size_t n, made; bytes > 0; data += n, bytes -= n) {
        n = bytes < sizeof(text) / 2 ? bytes : sizeof(text) / 2;
        made = text_hex_put(text, data, n);
        fwrite(text, 1, made, out);
    }
}

/* Bytes at text that JSON takes as they are and that are no part of a longer character. */
static size_t json_plain_bytes(const char *text, size_t left)
{
    size_t n = 0;

    for (; n + 16 <= left; n += 16) {
        const mask16 c = (mask16)bytes16_load(text + n);
        const unsigned plain = bytes16_first((c < 0x20) | (c == 0x7f) | (c == '"') | (c == '\\'));

        if (plain < 16)
            return n + plain;
    }
    while (n < left && text[n] >= 0x20 && text[n] < 0x7f && text[n] != '"' && text[n] != '\\')
        n++;
    return n;
}

/* Writes the character at text as JSON has it, at most 6 bytes for each of its own. Returns its own
 * bytes. */
static size_t json_character(char ret[6], size_t *ret_bytes, const char *text, size_t left)
{
    size_t n = utf8_bytes(text, left);

    *ret_bytes = 6;
    if (n == 0) {
        memcpy(ret, "\\ufffd", 6);
        return 1;
    }
    if (utf8_is_control(text, n)) {
        memcpy(ret, "\\u00", 4);
        text_hex_put(ret + 4, (const uint8_t *)text + n - 1, 1);
        return n;
    }
    *ret_bytes = n;
    if (*text == '"' || *text == '\\') {
        *ret++ = '\\';
        ++*ret_bytes;
    }
    memcpy(ret, text, n);
    return n;
}

size_t text_json_put(char *ret, const char *text, size_t bytes)
{
    char *at = ret;

    *at++ = '"';
    for (size_t n, made; bytes > 0; text += n, bytes -= n) {
        n = json_plain_bytes(text, bytes);
        if (n > 0) {
            at = mempcpy(at, text, n);
            continue;
        }
        n = json_character(at, &made, text, bytes);
        at += made;
    }
    *at++ = '"';
    return (size_t)(at - ret);
}

void text_json_print(FILE *out, const char *text)
{
    size_t left = strlen(text), n, made;
    char c[6];

    putc('"', out);
    for (; left > 0; text += n, left -= n) {
        n = json_plain_bytes(text, left);
        if (n > 0) {
            fwrite(text, 1, n, out);
            continue;
        }
        n = json_character(c, &made, text, left);
        fwrite(c, 1, made, out);
    }
    putc('"', out);
}

void text_plain_print(FILE *out, const char *text, size_t bytes)
{
    size_t n;

    for (; bytes > 0; text += n, bytes -= n) {
        n = utf8_bytes(text, bytes);
        if (n == 0 || utf8_is_control(text, n)) {
            putc('?', out);
            n += n == 0;
        } else {
            fwrite(text, 1, n, out);
        }
    }
}

bool text_is_uuid(const char *text, size_t bytes)
{
    if (bytes != 36)
        return false;
    for (size_t i = 0; i < bytes; i++) {
        bool dash = i == 8 || i == 13 || i == 18 || i == 23;

        if (dash ? text[i] != '-' : hex_digit(text[i]) < 0)
            return false;
    }
    return true;
}

int text_traceparent(const char *text, size_t bytes, uint8_t ret[TEXT_TRACEPARENT_BYTES])
{
    uint8_t parsed[TEXT_TRACEPARENT_BYTES];

    if (bytes != 55 || memcmp(text, "00-", 3) != 0 || text[35] != '-' || text[52] != '-' ||
        text_hex(text + 3, 32, parsed, 16) < 0 || text_hex(text + 36, 16, parsed + 16, 8) < 0 ||
        text_hex(text + 53, 2, parsed + 24, 1) < 0)
        return -EINVAL;
    memcpy(ret, parsed, sizeof(parsed));
    return 0;
}
