/*
 * json_same.c - see json_same.h.
 *
 * The names of both objects are sorted, so the time is n log n in any order of the members.
 */
#include "base/json/json_same.h"

#include <assert.h>
#include <stdlib.h>

#include "base/json/json_check.h"
#include "base/json/json_number.h"

static bool values_equal(struct json_slice a, struct json_slice b, const char **room);

static int names_order(const void *a, const void *b)
{
    return json_string_order(*(const char *const *)a, *(const char *const *)b);
}

static size_t names_sort(struct json_slice object, const char **ret)
{
    struct json_slice name, value;
    size_t n = 0;

    assert(*object.at == '{');
    while (json_next(&object, &name, &value))
        ret[n++] = name.at;
    qsort(ret, n, sizeof *ret, names_order);
    return n;
}

static bool objects_equal(struct json_slice a, struct json_slice b, const char **room)
{
    const size_t n = names_sort(a, room);

    if (names_sort(b, room + n) != n)
        return false;
    for (size_t i = 0; i < n; i++) {
        if (json_string_order(room[i], room[n + i]) != 0 ||
            !values_equal(json_after_name(room[i], a.end), json_after_name(room[n + i], b.end),
                          room + 2 * n))
            return false;
    }
    return true;
}

static bool lists_equal(struct json_slice a, struct json_slice b, const char **room)
{
    struct json_slice of_a, of_b;

    while (json_next(&a, NULL, &of_a)) {
        if (!json_next(&b, NULL, &of_b) || !values_equal(of_a, of_b, room))
            return false;
    }
    return !json_next(&b, NULL, &of_b);
}

static bool is_number(struct json_slice s)
{
    return *s.at == '-' || (*s.at >= '0' && *s.at <= '9');
}

static bool values_equal(struct json_slice a, struct json_slice b, const char **room)
{
    if (is_number(a) && is_number(b)) {
        const struct decimal x = decimal_read(a.at, (size_t)(a.end - a.at));
        const struct decimal y = decimal_read(b.at, (size_t)(b.end - b.at));

        return decimal_compare(&x, &y) == 0;
    }
    if (*a.at != *b.at)
        return false;
    if (*a.at == '"')
        return json_string_order(a.at, b.at) == 0;
    return *a.at == '{' ? objects_equal(a, b, room) : *a.at != '[' || lists_equal(a, b, room);
}

bool json_same(struct json_slice a, struct json_slice b)
{
    const char *room[2 * (JSON_CHECK_BYTES_MAX / 4)]; /* a name takes four bytes at least */

    assert(a.end - a.at <= JSON_CHECK_BYTES_MAX && b.end - b.at <= JSON_CHECK_BYTES_MAX);
    return a.at == NULL || b.at == NULL ? a.at == b.at : values_equal(a, b, room);
}
