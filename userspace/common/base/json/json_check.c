/*
 * json_check.c - see json_check.h.
 *
 * The names of all objects go into one hash table. Its seed is random, so a sender cannot choose
 * names that collide.
 */
#include "base/json/json_check.h"

#include <assert.h>
#include <sys/random.h>

#include "base/json/json_scan.h"
#include "base/json/json_text.h"
#include "base/utf8.h"

#define NAMES_MAX 32768u

/* Two places in the text: the quote of a name, which is never 0, and the brace of its object. */
struct name {
    uint16_t at, object;
};

struct check {
    const char *text, *at, *end, *fault;
    struct name *name;
    uint32_t mask;
};

static uint64_t seed = 0x9e3779b97f4a7c15;

__attribute__((constructor)) static void seed_init(void)
{
    if (getrandom(&seed, sizeof seed, GRND_NONBLOCK) < 0)
        seed ^= (uintptr_t)&seed;
}

static bool fail(struct check *c, const char *fault)
{
    c->fault = c->at == c->end ? "the text ends too early" : fault;
    return false;
}

/* Returns the next character that is no white space, or NUL at the end. */
static inline char peek(struct check *c)
{
    c->at = json_blanks_skip(c->at, c->end);
    return c->at < c->end ? *c->at : '\0';
}

static bool string_check(struct check *c)
{
    for (c->at++; (c->at = json_plain_skip(c->at, c->end)) == c->end || *c->at != '"';) {
        uint32_t character;
        size_t n;

        if (c->at == c->end || (unsigned char)*c->at < 0x20)
            return fail(c, "a control character in a string must be escaped");
        if (*c->at == '\\') {
            c->fault = json_escape_read(&c->at, c->end, &character);
            if (c->fault != NULL)
                return false;
            continue;
        }
        n = utf8_bytes(c->at, (size_t)(c->end - c->at));
        if (n == 0)
            return fail(c, "this is not UTF-8");
        c->at += n;
    }
    c->at++;
    return true;
}

static bool takes(struct check *c, char character)
{
    bool found = c->at < c->end && *c->at == character;

    c->at += found;
    return found;
}

static size_t digits_skip(struct check *c)
{
    const char *from = c->at;

    while (c->at < c->end && (unsigned char)(*c->at - '0') < 10)
        c->at++;
    return (size_t)(c->at - from);
}

static bool number_check(struct check *c)
{
    size_t digits;

    takes(c, '-');
    if (!takes(c, '0') && digits_skip(c) == 0)
        return fail(c, "a value must come here");
    if (takes(c, '.') && digits_skip(c) == 0)
        return fail(c, "a digit must follow the point");
    if (!takes(c, 'e') && !takes(c, 'E'))
        return true;
    if (!takes(c, '+'))
        takes(c, '-');
    digits = digits_skip(c);
    return (digits > 0 && digits <= 9) || fail(c, "an exponent has one to nine digits");
}

static bool word_check(struct check *c, const char *word, size_t bytes)
{
    if ((size_t)(c->end - c->at) < bytes || memcmp(c->at, word, bytes) != 0)
        return fail(c, "a value must come here");
    c->at += bytes;
    return true;
}

static bool name_check(struct check *c, uint16_t object)
{
    struct json_slice name;
    uint32_t i;

    if (peek(c) != '"')
        return fail(c, "a name in quotes must come here");
    name.at = c->at;
    if (!string_check(c))
        return false;
    name.end = c->at;
    i = (uint32_t)json_string_hash(name, seed + object) & c->mask;
    for (; c->name[i].at != 0; i = (i + 1) & c->mask) {
        if (c->name[i].object == object &&
            json_string_order(c->text + c->name[i].at, name.at) == 0) {
            c->at = name.at;
            return fail(c, "this name is in its object twice");
        }
    }
    c->name[i] = (struct name){ (uint16_t)(name.at - c->text), object };
    return (peek(c) == ':' && takes(c, ':')) || fail(c, "a colon must follow the name");
}

static bool value_check(struct check *c, unsigned depth);

static bool entries_check(struct check *c, unsigned depth, char closing)
{
    const uint16_t object = (uint16_t)(c->at - c->text);

    static_assert(JSON_CHECK_DEPTH_MAX == 48, "the sentence says so");
    assert(c->at - c->text <= UINT16_MAX);
    if (depth == JSON_CHECK_DEPTH_MAX)
        return fail(c, "objects and lists are nested more than 48 deep");
    c->at++;
    if (peek(c) == closing)
        return takes(c, closing);
    do {
        if ((closing == '}' && !name_check(c, object)) || !value_check(c, depth + 1))
            return false;
    } while (peek(c) == ',' && takes(c, ','));
    return takes(c, closing) || fail(c, "a comma or the closing bracket must come here");
}

static bool value_check(struct check *c, unsigned depth)
{
    switch (peek(c)) {
    case '"':
        return string_check(c);
    case '{':
        return entries_check(c, depth, '}');
    case '[':
        return entries_check(c, depth, ']');
    case 't':
        return word_check(c, "true", 4);
    case 'f':
        return word_check(c, "false", 5);
    case 'n':
        return word_check(c, "null", 4);
    default:
        return number_check(c);
    }
}

const char *json_check(const char *text, size_t bytes, size_t *ret_at)
{
    struct name name[NAMES_MAX];
    struct check c = { .text = text, .at = text, .end = text + bytes, .name = name, .mask = 15 };

    *ret_at = 0;
    if (bytes > JSON_CHECK_BYTES_MAX)
        return "it is longer than an event can be";
    /* A name takes four bytes at least, as in {"":, so the table is never more than 3/4 full. */
    while (c.mask < bytes / 3)
        c.mask = 2 * c.mask + 1;
    assert(c.mask < NAMES_MAX);
    memset(name, 0, (c.mask + 1) * sizeof *name);
    if (peek(&c) != '{')
        c.fault = "it must be a JSON object";
    else if (value_check(&c, 0) && json_blanks_skip(c.at, c.end) < c.end)
        c.fault = "nothing may follow the object";
    *ret_at = (size_t)(c.at - text);
    return c.fault;
}
