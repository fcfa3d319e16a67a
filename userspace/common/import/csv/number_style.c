/*
 * number_style.c - reads a number with either decimal mark, and tells which of the two it allows.
 */
#include "import/csv/number_style.h"

#include <errno.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

struct reading {
    const char *at, *end;
    char *to;
};

/* Returns the word that it took, or NULL. */
static const char *word_take(struct reading *r, const char *const *words)
{
    for (; r->at < r->end && *words != NULL; words++) {
        const size_t bytes = *r->at == **words ? strlen(*words) : SIZE_MAX;

        if (bytes <= (size_t)(r->end - r->at) && memcmp(r->at, *words, bytes) == 0) {
            r->at += bytes;
            return *words;
        }
    }
    return NULL;
}

static size_t digits_copy(struct reading *r)
{
    const char *from = r->at;

    while (r->at < r->end && *r->at >= '0' && *r->at <= '9')
        *r->to++ = *r->at++;
    return (size_t)(r->at - from);
}

/* The groups after the first one. India has groups of two before the last: 12,34,567. */
static bool groups_copy(struct reading *r, char mark, bool may_have_groups)
{
    const char *const separators[] = {
        mark == '.' ? "," : ".", " ", "\u00a0", "\u202f", "\u2009", "'", "\u2019", NULL
    };
    const char *first = NULL, *separator, *before = r->at;
    size_t digits = 3;

    for (; (separator = word_take(r, separators)) != NULL; before = r->at) {
        const size_t next = digits_copy(r);

        if (next == 0) { /* the blank before a currency */
            r->at = before;
            break;
        }
        if (!may_have_groups || (first != NULL && separator != first) ||
            (digits != 3 && (digits != 2 || *separator != ',')))
            return false;
        first = separator;
        digits = next;
    }
    return digits == 3;
}

static int read_with(char mark, const char *text, size_t bytes, char *to)
{
    static const char *const minus[] = { "-", "\u2212", NULL }, *const plus[] = { "+", NULL };
    static const char *const blank[] = { " ", "\u00a0", NULL }, *const power[] = { "e", "E", NULL };
    static const char *const currency[] = { "$", "\u20ac", "\u00a3", "\u00a5", NULL };
    struct reading r = { text, text + bytes, to };
    const bool in_brackets = bytes > 2 && *text == '(' && text[bytes - 1] == ')';
    size_t digits;

    r.at += in_brackets;
    r.end -= in_brackets;
    if (in_brackets || word_take(&r, minus) != NULL)
        *r.to++ = '-';
    else
        word_take(&r, plus);
    if (word_take(&r, currency) != NULL)
        word_take(&r, blank);
    digits = digits_copy(&r);
    if (digits > 0 && !groups_copy(&r, mark, digits <= 3 && *(r.at - digits) != '0'))
        return -EINVAL;
    if (r.at < r.end && *r.at == mark) {
        r.at++;
        *r.to++ = '.';
        digits += digits_copy(&r);
    }
    if (word_take(&r, power) != NULL) {
        *r.to++ = 'e';
        if (word_take(&r, plus) == NULL && word_take(&r, minus) != NULL)
            *r.to++ = '-';
        if (digits_copy(&r) == 0)
            return -EINVAL;
    }
    word_take(&r, blank);
    word_take(&r, currency);
    return digits > 0 && r.at == r.end ? (int)(r.to - to) : -EINVAL;
}

enum number_look number_look(const char *text, size_t bytes)
{
    char number[NUMBER_BYTES_MAX];
    const bool point = bytes <= sizeof number && read_with('.', text, bytes, number) >= 0;
    const bool comma = bytes <= sizeof number && read_with(',', text, bytes, number) >= 0;

    if (!point || !comma)
        return point ? NUMBER_POINT : comma ? NUMBER_COMMA : NUMBER_NONE;
    return memchr(text, '.', bytes) != NULL   ? NUMBER_MAY_POINT
           : memchr(text, ',', bytes) != NULL ? NUMBER_MAY_COMMA
                                              : NUMBER_WHOLE;
}

int number_respell(struct number_style *s, const char *text, size_t bytes, char *to)
{
    int n;

    if (s->mark == '\0') {
        const enum number_look look = number_look(text, bytes);

        if (look == NUMBER_MAY_COMMA || (look == NUMBER_MAY_POINT && s->doubts_point))
            return -EINVAL;
        if (look != NUMBER_NONE && look != NUMBER_WHOLE)
            s->mark = look == NUMBER_COMMA ? ',' : '.';
    }
    n = read_with(s->mark != '\0' ? s->mark : '.', text, bytes, to);
    if (n >= 0)
        return n;
    if (number_look(text, bytes) != NUMBER_NONE)
        return -EDOM;
    memcpy(to, text, bytes);
    return (int)bytes;
}

bool number_price_note(struct number_style *s, const char *text, size_t bytes)
{
    const char *plain = memchr(text, '\'', bytes), *curly = memmem(text, bytes, "\u2019", 3);

    if (plain == NULL && curly == NULL)
        return false;
    const char *digits = plain != NULL ? plain + 1 : curly + 3;

    /* Options on Treasuries count 64ths. */
    const bool may_be_fraction = text + bytes - digits == 3 && memcmp(digits, "64", 2) < 0;

    s->has_apostrophes |= !may_be_fraction;
    return !s->has_apostrophes;
}

/* A small m may be milli. */
static const char letters[] = "KkMBT";
static const char *const powers[] = { "e3", "e3", "e6", "e9", "e12" };

size_t number_size_bytes(const char *text, size_t bytes)
{
    if (bytes < 2 || (uint8_t)*text - (unsigned)'0' > 9 ||
        memchr(letters, text[bytes - 1], strlen(letters)) == NULL)
        return bytes;
    return memchr(text, 'e', bytes) == NULL && memchr(text, 'E', bytes) == NULL &&
                   number_look(text, bytes - 1) != NUMBER_NONE
               ? bytes - 1
               : bytes;
}

int number_respell_size(struct number_style *s, const char *text, size_t bytes, char *to)
{
    const size_t before = number_size_bytes(text, bytes);
    const int n = number_respell(s, text, before, to);

    if (n < 0 || before == bytes)
        return n;
    const char *power = powers[strchr(letters, text[before]) - letters];

    memcpy(to + n, power, strlen(power));
    return n + (int)strlen(power);
}

double number_roughly(struct number_style s, const char *text, size_t bytes)
{
    char number[NUMBER_BYTES_MAX + 3];

    for (; bytes > 0 && (*text == ' ' || *text == '\t'); bytes--)
        text++;
    const int n = bytes <= NUMBER_BYTES_MAX ? number_respell_size(&s, text, bytes, number) : 0;

    number[n > 0 ? n : 0] = '\0';
    return strtod(number, NULL);
}

/* What was paid for a volume is that volume times a price of the bar. Both may be rounded. */
static bool is_worth(double worth, double volume, double low, double high)
{
    const double rounding = 0.01;

    return worth + rounding >= 0.98 * low * (volume - rounding) &&
           worth - rounding <= 1.02 * high * (volume + rounding);
}

bool number_is_swapped(double volume, double worth, double low, double high, bool was_swapped)
{
    const bool is = is_worth(volume, worth, low, high);

    return volume > 0 && worth > 0 && is != is_worth(worth, volume, low, high) ? is : was_swapped;
}
