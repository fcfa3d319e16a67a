/*
 * condition.c - see condition.h.
 */
#include "pattern/condition.h"

#include <arpa/inet.h>
#include <assert.h>
#include <string.h>

#include "base/text.h"
#include "base/utf8.h"

/* --- addresses -------------------------------------------------------------------------------- */

bool net_read(struct net *ret, const char *text, uint32_t bytes)
{
    static const uint8_t mapped[12] = { 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0xff, 0xff };
    char name[INET6_ADDRSTRLEN];

    if (bytes >= sizeof name || memchr(text, '\0', bytes) != NULL)
        return false;
    memcpy(name, text, bytes);
    name[bytes] = '\0';
    ret->bytes = strchr(name, '.') != NULL ? 4 : 16;
    if (inet_pton(ret->bytes == 4 ? AF_INET : AF_INET6, name, ret->address) != 1)
        return false;
    if (ret->bytes == 16 && memcmp(ret->address, mapped, sizeof mapped) == 0) {
        memmove(ret->address, ret->address + 12, 4);
        ret->bytes = 4;
    }
    ret->bits = (uint8_t)(8 * ret->bytes);
    return true;
}

static bool net_has(const struct net *n, const struct value *value)
{
    uint8_t rest = n->bits % 8, whole = n->bits / 8;
    struct net other;

    if (!net_read(&other, value->text, value->bytes) || other.bytes != n->bytes ||
        memcmp(n->address, other.address, whole) != 0)
        return false;
    return rest == 0 || (n->address[whole] ^ other.address[whole]) >> (8 - rest) == 0;
}

/* --- texts ------------------------------------------------------------------------------------ */

static bool text_begins(const char *text, const char *end, const char *with, size_t bytes)
{
    return (size_t)(end - text) >= bytes && memcmp(text, with, bytes) == 0;
}

/* Where the text's last n characters begin; NULL: it has not so many. */
static const char *last_characters(const char *text, const char *end, uint32_t n)
{
    for (; n > 0 && end > text; n--) {
        end--;
        while (end > text && (*end & 0xc0) == 0x80)
            end--;
    }
    return n == 0 ? end : NULL;
}

/* Character by character, as small and capital letters may differ in length. Returns where the
 * folded text ends, or NULL. */
static const char *folded_pass(const struct folded *f, const char *text, const char *end)
{
    const char *small = f->small, *capital = f->capital;

    for (uint32_t i = 0; i < f->characters; i++) {
        size_t s = utf8_bytes(small, (size_t)(f->small + f->small_bytes - small));
        size_t c = utf8_bytes(capital, (size_t)(f->capital + f->capital_bytes - capital));

        if (text_begins(text, end, small, s))
            text += s;
        else if (text_begins(text, end, capital, c))
            text += c;
        else
            return NULL;
        small += s;
        capital += c;
    }
    return text;
}

static bool folded_holds(const struct condition *c, const char *text, const char *end)
{
    const char *passed;

    if (c->kind == CONDITION_FOLDED_SUFFIX) {
        text = last_characters(text, end, c->folded.characters);
        if (text == NULL)
            return false;
    }
    passed = folded_pass(&c->folded, text, end);
    return passed != NULL && (c->kind == CONDITION_FOLDED_PREFIX || passed == end);
}

static bool text_holds(const struct condition *c, const struct value *value)
{
    const char *text = value->text, *end = text + value->bytes;

    switch (c->kind) {
    case CONDITION_TEXT:
        if (value->bytes == c->value.bytes && memcmp(text, c->value.text, value->bytes) == 0)
            return true;
        return c->net.bytes != 0 && net_has(&c->net, value);
    case CONDITION_PREFIX:
        return text_begins(text, end, c->value.text, c->value.bytes);
    case CONDITION_SUFFIX:
        return value->bytes >= c->value.bytes &&
               memcmp(end - c->value.bytes, c->value.text, c->value.bytes) == 0;
    case CONDITION_FOLDED:
    case CONDITION_FOLDED_PREFIX:
    case CONDITION_FOLDED_SUFFIX:
        return folded_holds(c, text, end);
    case CONDITION_WILDCARD:
        return wildcard_match(c->wildcard, text, value->bytes);
    case CONDITION_CIDR:
        return net_has(&c->net, value);
    default:
        return false;
    }
}

/* --- all -------------------------------------------------------------------------------------- */

static bool number_holds(const struct condition *c, const struct value *value)
{
    struct decimal d = decimal_read(value->text, value->bytes);
    int low, high;

    if (c->kind == CONDITION_NUMBER)
        return decimal_compare(&d, &c->range.low) == 0;
    if (c->kind != CONDITION_RANGE)
        return false;
    low = c->range.has_low ? decimal_compare(&d, &c->range.low) : 1;
    high = c->range.has_high ? decimal_compare(&d, &c->range.high) : -1;
    return (low > 0 || (low == 0 && c->range.with_low)) &&
           (high < 0 || (high == 0 && c->range.with_high));
}

bool condition_holds(const struct condition *c, const struct value *value)
{
    assert(value->kind >= VALUE_NULL && value->kind <= VALUE_TEXT);
    if (c->kind == CONDITION_EXISTS)
        return true;
    if (c->kind == CONDITION_BUT) {
        for (const struct condition *b = c->but; b != NULL; b = b->next)
            if (condition_holds(b, value))
                return false;
        return true;
    }
    if (value->kind == VALUE_TEXT)
        return text_holds(c, value);
    if (value->kind == VALUE_NUMBER)
        return number_holds(c, value);
    return c->kind == CONDITION_WORD && c->value.kind == value->kind;
}

/* --- in words --------------------------------------------------------------------------------- */

#define SHOWN_BYTES_MAX 80u

void condition_value_print(const struct value *value, FILE *out)
{
    static const char *const word[] = {
        [VALUE_NULL] = "null", [VALUE_FALSE] = "false", [VALUE_TRUE] = "true"
    };
    char text[6 * SHOWN_BYTES_MAX + 2];
    size_t made;
    uint32_t n = value->bytes < SHOWN_BYTES_MAX ? value->bytes : SHOWN_BYTES_MAX;

    while (n < value->bytes && n > 0 && (value->text[n] & 0xc0) == 0x80)
        n--; /* not into a character */
    if (value->kind == VALUE_TEXT) {
        made = text_json_put(text, value->text, n);
        fwrite(text, 1, made, out);
    } else if (value->kind == VALUE_NUMBER) {
        fwrite(value->text, 1, n, out);
    } else {
        fputs(word[value->kind], out);
    }
    if (n < value->bytes)
        fprintf(out, "... (%u bytes)", value->bytes);
}

static void range_describe(const struct condition *c, FILE *out)
{
    if (c->range.has_low) {
        fputs(c->range.with_low ? "at least " : "above ", out);
        condition_value_print(&c->value, out);
    }
    fputs(c->range.has_low && c->range.has_high ? " and " : "", out);
    if (c->range.has_high) {
        fputs(c->range.with_high ? "at most " : "below ", out);
        condition_value_print(&c->range.high_value, out);
    }
}

void condition_describe(const struct condition *c, FILE *out)
{
    static const char *const words[] = {
        [CONDITION_TEXT] = "",
        [CONDITION_NUMBER] = "",
        [CONDITION_WORD] = "",
        [CONDITION_PREFIX] = "a text that begins with ",
        [CONDITION_SUFFIX] = "a text that ends with ",
        [CONDITION_FOLDED] = "",
        [CONDITION_FOLDED_PREFIX] = "a text that begins with ",
        [CONDITION_FOLDED_SUFFIX] = "a text that ends with ",
        [CONDITION_WILDCARD] = "a text like ",
        [CONDITION_RANGE] = "a number ",
        [CONDITION_CIDR] = "an address in ",
        [CONDITION_EXISTS] = "any value",
        [CONDITION_ABSENT] = "no value",
        [CONDITION_BUT] = "anything but ",
    };

    fputs(words[c->kind], out);
    if (c->kind == CONDITION_RANGE) {
        range_describe(c, out);
    } else if (c->kind == CONDITION_BUT) {
        for (const struct condition *b = c->but; b != NULL; b = b->next) {
            condition_describe(b, out);
            fputs(b->next == NULL ? "" : b->next->next == NULL ? " or " : ", ", out);
        }
    } else if (c->kind != CONDITION_EXISTS && c->kind != CONDITION_ABSENT) {
        condition_value_print(&c->value, out);
    }
    if (c->kind == CONDITION_FOLDED || c->kind == CONDITION_FOLDED_PREFIX ||
        c->kind == CONDITION_FOLDED_SUFFIX)
        fputs(" in any letter case", out);
}
