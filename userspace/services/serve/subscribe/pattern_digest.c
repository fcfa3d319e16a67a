/*
 * pattern_digest.c - see pattern_digest.h.
 */
#include "serve/subscribe/pattern_digest.h"

#include <jansson.h>
#include <string.h>
#include <xxhash.h>

static uint64_t digest_of(json_t *value);

static uint64_t mix(uint64_t word, uint64_t seed) { return XXH64(&word, sizeof word, seed); }

static uint64_t digest_of_object(json_t *object)
{
    uint64_t sum = 0;

    for (void *i = json_object_iter(object); i != NULL; i = json_object_iter_next(object, i)) {
        const char *key = json_object_iter_key(i);

        sum += XXH64(key, strlen(key), digest_of(json_object_iter_value(i)));
    }
    return mix(sum, '{');
}

/* The order of a mixed list can have a meaning, as in [">", 1, "<", 5]. */
static uint64_t digest_of_list(json_t *list)
{
    uint64_t ordered = 0, unordered = 0;
    bool is_of_strings = true;

    for (size_t i = 0; i < json_array_size(list); i++) {
        json_t *item = json_array_get(list, i);
        const uint64_t digest = digest_of(item);

        is_of_strings = is_of_strings && json_is_string(item);
        ordered = mix(digest, ordered);
        unordered += digest;
    }
    return mix(is_of_strings ? unordered : ordered, '[');
}

/* 5.0 has the digest of 5. */
static uint64_t digest_of_real(double real)
{
    if (real > (double)INT64_MIN && real < -(double)INT64_MIN && real == (double)(int64_t)real)
        return mix((uint64_t)(int64_t)real, '0');
    return XXH64(&real, sizeof real, '.');
}

static uint64_t digest_of(json_t *value)
{
    switch (json_typeof(value)) {
    case JSON_OBJECT:
        return digest_of_object(value);
    case JSON_ARRAY:
        return digest_of_list(value);
    case JSON_STRING:
        return XXH64(json_string_value(value), json_string_length(value), '"');
    case JSON_INTEGER:
        return mix((uint64_t)json_integer_value(value), '0');
    case JSON_REAL:
        return digest_of_real(json_real_value(value));
    default:
        return mix(json_is_true(value), json_is_null(value) ? 'n' : 'b');
    }
}

static bool list_has(json_t *list, json_t *item)
{
    for (size_t i = 0; i < json_array_size(list); i++) {
        if (digest_of(json_array_get(list, i)) == digest_of(item))
            return true;
    }
    return false;
}

/* An event has to match all members of an object, and one item of a list. */
static bool covers(json_t *wide, json_t *narrow)
{
    bool does = narrow != NULL && json_typeof(wide) == json_typeof(narrow);

    if (!json_is_object(wide) && !json_is_array(wide))
        return false;
    for (void *i = json_object_iter(wide); does && i != NULL; i = json_object_iter_next(wide, i))
        does = covers(json_object_iter_value(i), json_object_get(narrow, json_object_iter_key(i)));
    for (size_t i = 0; does && i < json_array_size(narrow); i++)
        does = list_has(wide, json_array_get(narrow, i));
    return does;
}

static json_t *parse(const char *pattern)
{
    return json_loads(pattern[0] != '\0' ? pattern : "{}", JSON_ALLOW_NUL, NULL);
}

bool pattern_covers(const char *wide, const char *narrow)
{
    json_auto_t *w = parse(wide), *n = parse(narrow);

    return w != NULL && covers(w, n);
}

uint64_t pattern_digest(const char *pattern)
{
    json_auto_t *value = parse(pattern);

    /* jansson refuses some valid patterns, such as those with numbers beyond 63 bits. */
    return (value != NULL ? digest_of(value) : XXH64(pattern, strlen(pattern), 0)) ?: 1;
}
