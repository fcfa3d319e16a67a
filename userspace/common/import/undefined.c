/*
 * undefined.c - see undefined.h.
 */
#include "import/undefined.h"

#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include "import/event_form_private.h"

#define DIGITS_MAX        19 /* that a uint64_t holds, whatever they are */
#define DIGITS_ANYWHERE   12 /* in common with a limit they are no chance, wherever the point is */
#define DIGITS_IN_PLACE   6  /* as many as spreadsheets show */
#define INT32_SCALE_MAX   4  /* 32-bit prices have at most four decimals */
#define EXPONENT_TEXT_MAX 5

static const char *const words[] = {
    "nan",       "-nan",  "+nan", "nan(ind)", "-nan(ind)", "nat",       "inf",       "+inf", "-inf",
    "infinity",  "null",  "none", "nil",      "na",        "n/a",       "#na",       "#n/a", "<na>",
    "undefined", "undef", "\\n",  "-",        "--",        "+infinity", "-infinity", NULL,
};

/* The first digits of each limit, and where its first digit stands: that of 187 is at 2. */
static const struct limit {
    uint64_t digits;
    int place[2];
    bool anywhere;
} limits[] = {
    { 9223372036854775807u, { 18, 9 }, true },     /* 64 bits, signed; and times 1e-9 */
    { 1844674407370955161u, { 19, 10 }, true },    /* 64 bits, unsigned */
    { 1797693134862315708u, { 308, 308 }, false }, /* double */
    { 3402823466385288598u, { 38, 38 }, false },   /* float */
};

struct digits {
    uint64_t value; /* without zeros at either end */
    int n, place;
    bool negative;
};

/* False: not a number. */
static bool digits_read(const char *text, size_t bytes, struct digits *ret)
{
    struct digits d = { .place = -1 };
    char exponent[EXPONENT_TEXT_MAX + 2] = "";
    bool point = false;
    size_t i = 0;

    if (bytes && (*text == '-' || *text == '+'))
        d.negative = text[i++] == '-';
    for (; i < bytes && ((text[i] >= '0' && text[i] <= '9') || (text[i] == '.' && !point)); i++) {
        if (text[i] == '.') {
            point = true;
            continue;
        }
        if (d.n == 0 && text[i] == '0') {
            d.place -= point;
            continue;
        }
        d.place += !point;
        if (d.n == DIGITS_MAX)
            continue;
        d.value = 10 * d.value + (uint64_t)(text[i] - '0');
        d.n++;
    }
    if (i < bytes && (text[i] == 'e' || text[i] == 'E') && bytes - i <= EXPONENT_TEXT_MAX + 1) {
        memcpy(exponent, text + i + 1, bytes - i - 1);
        d.place += atoi(exponent);
        i = bytes;
    }
    for (; d.n > 0 && d.value % 10 == 0; d.n--)
        d.value /= 10;
    *ret = d;
    return i == bytes && d.n > 0;
}

/* Is it the limit, cut or rounded to as many digits as it has? */
static bool is_near(const struct digits *d, const struct limit *l)
{
    uint64_t first = l->digits;
    bool in_place = d->place == l->place[0] || d->place == l->place[1];

    if (d->n < (in_place ? DIGITS_IN_PLACE : DIGITS_ANYWHERE) || (!in_place && !l->anywhere))
        return false;
    for (int n = d->n; n < DIGITS_MAX; n++)
        first /= 10;
    return d->value == first || d->value == first + 1;
}

static bool is_word_for_none(const char *text, size_t bytes)
{
    return bytes == 0 || form_is_one_of(words, text, bytes);
}

bool is_undefined_time(const char *text, size_t bytes)
{
    static const char *const times[] = { "18446744073709551615", "9223372036854775807",
                                         "-9223372036854775808", NULL };

    return is_word_for_none(text, bytes) || form_is_one_of(times, text, bytes);
}

/* Nearly all prices differ from all limits in their first three digits. */
static bool begins_unlike_a_limit(const char *text, size_t bytes)
{
    unsigned first = 0;

    for (size_t i = 0; i < bytes && first < 100; i++) {
        if (text[i] >= '0' && text[i] <= '9')
            first = 10 * first + (unsigned)(text[i] - '0');
        else if (text[i] != '.')
            return false;
    }
    return first >= 100 && first != 922 && first != 184 && first != 179 && first != 340 &&
           first != 214 && first != 429;
}

bool is_undefined(const char *text, size_t bytes)
{
    struct digits d;

    if (begins_unlike_a_limit(text, bytes))
        return false;
    if (!digits_read(text, bytes, &d))
        return is_word_for_none(text, bytes);
    for (size_t i = 0; i < sizeof(limits) / sizeof(limits[0]); i++)
        if (is_near(&d, &limits[i]))
            return true;
    return d.place <= 9 && d.place >= 9 - INT32_SCALE_MAX &&
           (d.value == INT32_MAX || d.value == UINT32_MAX ||
            (d.negative && d.value == (uint64_t)INT32_MAX + 1));
}
