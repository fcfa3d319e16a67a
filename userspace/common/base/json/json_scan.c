/*
 * json_scan.c - see json_scan.h.
 */
#include "base/json/json_scan.h"

#include <assert.h>

#include "base/json/json_text.h"
#include "base/text.h"
#include "base/utf8.h"

static const char *string_end(const char *at, const char *end)
{
    assert(at < end && *at == '"');
    for (at++; *(at = json_plain_skip(at, end)) != '"';)
        at += *at == '\\' ? 2 : 1;
    return at + 1;
}

static const char *value_end(const char *at, const char *end)
{
    unsigned depth = 0;

    assert(at < end);
    if (*at != '"' && *at != '{' && *at != '[') {
        while (at<end && * at> ' ' && *at != ',' && *at != '}' && *at != ']')
            at++;
        return at;
    }
    do {
        depth += *at == '{' || *at == '[';
        depth -= *at == '}' || *at == ']';
        at = *at == '"' ? string_end(at, end) : at + 1;
    } while (depth > 0);
    assert(at <= end);
    return at;
}

static struct json_slice after_colon(const char *name_end, const char *end)
{
    const char *at = json_blanks_skip(json_blanks_skip(name_end, end) + 1, end);

    return (struct json_slice){ at, value_end(at, end) };
}

struct json_slice json_after_name(const char *name, const char *end)
{
    return after_colon(string_end(name, end), end);
}

bool json_next(struct json_slice *rest, struct json_slice *ret_name, struct json_slice *ret)
{
    const char *end = rest->end, *at = json_blanks_skip(rest->at, end);

    assert(at < end);
    if (*at != '}' && *at != ']') /* the opening bracket, or a comma */
        at = json_blanks_skip(at + 1, end);
    if (*at == '}' || *at == ']')
        return false;
    if (ret_name != NULL) {
        *ret_name = (struct json_slice){ at, string_end(at, end) };
        *ret = after_colon(ret_name->end, end);
    } else {
        *ret = (struct json_slice){ at, value_end(at, end) };
    }
    rest->at = ret->end;
    return true;
}

struct json_slice json_member(struct json_slice object, const char *name, size_t bytes)
{
    struct json_slice its_name, value;

    if (object.at != NULL && *object.at == '{') {
        while (json_next(&object, &its_name, &value)) {
            if (json_string_is(its_name, name, bytes))
                return value;
        }
    }
    return (struct json_slice){ 0 };
}

static struct json_slice entry_at(struct json_slice list, const char *digits, size_t bytes)
{
    struct json_slice entry;
    uint64_t place;

    if (text_uint64(digits, bytes, &place) == 0) {
        while (json_next(&list, NULL, &entry)) {
            if (place-- == 0)
                return entry;
        }
    }
    return (struct json_slice){ 0 };
}

struct json_slice json_at_path(struct json_slice s, const char *path, size_t bytes)
{
    const char *point = memchr(path, '.', bytes);
    const size_t first = point != NULL ? (size_t)(point - path) : bytes;
    struct json_slice found;

    found = s.at != NULL && *s.at == '[' ? entry_at(s, path, first) : json_member(s, path, first);
    if (point == NULL)
        return found;
    /* The points may also be part of one name. */
    return found.at != NULL ? json_at_path(found, point + 1, bytes - first - 1)
                            : json_member(s, path, bytes);
}

/* --- strings ---------------------------------------------------------------------------------- */

/* Gives the bytes that a string means, one by one. */
struct reader {
    const char *at;
    char escaped[4];
    uint8_t taken, bytes;
};

/* Returns -1 at the closing quote. */
static inline int byte_read(struct reader *r)
{
    uint32_t character = 0;

    if (r->taken < r->bytes)
        return (unsigned char)r->escaped[r->taken++];
    if (*r->at != '\\')
        return *r->at == '"' ? -1 : (unsigned char)*r->at++;
    /* The escape is known to be whole, so any end that is far enough will do. */
    json_escape_read(&r->at, r->at + (r->at[1] == 'u' ? 12 : 2), &character);
    r->bytes = (uint8_t)(utf8_put(r->escaped, character) - r->escaped);
    r->taken = 1;
    return (unsigned char)r->escaped[0];
}

bool json_string_is(struct json_slice s, const char *text, size_t bytes)
{
    struct reader r = { .at = s.at + 1 };

    assert(*s.at == '"');
    for (size_t i = 0; i < bytes; i++) {
        if (byte_read(&r) != (unsigned char)text[i])
            return false;
    }
    return byte_read(&r) < 0;
}

int json_string_order(const char *a, const char *b)
{
    struct reader of_a = { .at = a + 1 }, of_b = { .at = b + 1 };
    int x, y;

    assert(*a == '"' && *b == '"');
    do {
        x = byte_read(&of_a);
        y = byte_read(&of_b);
    } while (x == y && x >= 0);
    return x - y;
}

static inline uint64_t mix(uint64_t h)
{
    __extension__ unsigned __int128 product = (unsigned __int128)h * 0xa0761d6478bd642f;

    return (uint64_t)(product >> 64) ^ (uint64_t)product;
}

uint64_t json_string_hash(struct json_slice s, uint64_t seed)
{
    struct reader r = { .at = s.at + 1 };
    uint64_t hash = mix(seed), word = 1;

    assert(*s.at == '"');
    for (int byte; (byte = byte_read(&r)) >= 0;) {
        word = word << 8 | (unsigned)byte;
        if (word >> 56 != 0) {
            hash = mix(hash ^ word);
            word = 1;
        }
    }
    return mix(hash ^ word);
}

struct value json_value(struct json_slice s, char *room)
{
    const uint32_t bytes = s.at != NULL ? (uint32_t)(s.end - s.at) : 0;
    struct reader r;
    uint32_t n = 0;

    switch (s.at != NULL ? *s.at : '\0') {
    case '\0':
        return (struct value){ .kind = VALUE_NONE };
    case 'n':
        return (struct value){ .kind = VALUE_NULL };
    case 'f':
        return (struct value){ .kind = VALUE_FALSE };
    case 't':
        return (struct value){ .kind = VALUE_TRUE };
    case '[':
        return (struct value){ VALUE_LIST, bytes, s.at };
    case '{':
        return (struct value){ VALUE_OBJECT, bytes, s.at };
    case '"':
        break;
    default:
        return (struct value){ VALUE_NUMBER, bytes, s.at };
    }
    if (memchr(s.at, '\\', bytes) == NULL)
        return (struct value){ VALUE_TEXT, bytes - 2, s.at + 1 };
    r = (struct reader){ .at = s.at + 1 };
    for (int byte; (byte = byte_read(&r)) >= 0;)
        room[n++] = (char)byte;
    return (struct value){ VALUE_TEXT, n, room };
}

char *json_compact(char *to, const char *end, struct json_slice s)
{
    bool in_string = false;

    assert(s.at != NULL && to <= end);
    for (const char *at = s.at; at < s.end; at++) {
        const uint8_t c = (uint8_t)*at;

        if (c <= ' ' && !in_string)
            continue;
        if (end - to < 6)
            return NULL;
        if (c == 0x7f || (c == 0xc2 && (uint8_t)at[1] < 0xa0)) {
            at += c == 0xc2;
            to = mempcpy(to, "\\u00", 4);
            to += text_hex_put(to, (const uint8_t *)at, 1);
            continue;
        }
        in_string ^= c == '"';
        *to++ = *at;
        if (c == '\\')
            *to++ = *++at;
    }
    return to;
}
