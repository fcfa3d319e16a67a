/*
 * json_make.h - makes jansson's objects from messages and other structs, by a list of members.
 *
 *   JSON_MAKE(FIELDS(job, name, for_ns), MEMBER("late", json_boolean(job->for_ns > max_ns)))
 *
 * gives {"name": "pack", "forNs": 7, "late": false}. Members keep their order, and the C type of a
 * value decides its JSON type. A comparison is an int in C, so it needs json_boolean(). The name of
 * a field becomes part of the output: whoever renames the field gives it a MEMBER() instead.
 *
 * Thread:  any.
 * Memory:  a value that is a json_t is taken, also on failure.
 * Errors:  a value cannot be made without memory, or from a text that is not UTF-8.
 */
#ifndef SLUICE_BASE_JSON_JSON_MAKE_H
#define SLUICE_BASE_JSON_JSON_MAKE_H

#include <jansson.h>

struct json_row {
    const char *name; /* NULL ends the rows */
    json_t *value;
    bool is_field; /* the name is written in lowerCamelCase, as protobuf's JSON has it */
    bool is_optional;
};

/* NULL if the value of a member cannot be made, unless the member is optional. */
#define JSON_MAKE(...) json_make((const struct json_row[]){ __VA_ARGS__, { 0 } })
/* Adds the members whose values can be made. Returns the object, which may be NULL. */
#define JSON_ADD(object, ...) json_add(object, (const struct json_row[]){ __VA_ARGS__, { 0 } })

/* The rows: a member, an optional member, and up to 12 fields of a struct under their own names. */
#define MEMBER(name, value)        JSON_ROW(name, JSON_VALUE(value), false, false)
#define MEMBER_IF(is, name, value) JSON_ROW(name, (is) ? JSON_VALUE(value) : NULL, false, true)
#define FIELDS(m, ...)                                                                             \
    FIELDS_N(__VA_ARGS__, 12, 11, 10, 9, 8, 7, 6, 5, 4, 3, 2, 1, 0)(m, __VA_ARGS__)

/* A list with a value for each element of a repeated field. `each` points at the element. */
#ifdef __GNUC__
#define JSON_LIST(each, field, value)                                                              \
    ({                                                                                             \
        json_t *each##_list = json_array();                                                        \
                                                                                                   \
        for (typeof(&field[0]) each = field; each < field + field##_count; each++)                 \
            json_array_append_new(each##_list, JSON_VALUE(value));                                 \
        each##_list;                                                                               \
    })

#define JSON_VALUE(value)                                                                          \
    _Generic((value), bool: json_of_bool, char *: json_string, const char *: json_string,          \
             float: json_real, double: json_real, json_t *: json_of_json,                          \
             default: json_integer)(value)
#else /* cppcheck can read neither of the two within an initializer */
#define JSON_LIST(each, field, value) json_array()
#define JSON_VALUE(value)             json_of_any(value)
#endif
#define JSON_OR_NULL(is, value) ((is) ? JSON_VALUE(value) : json_null())

/* What follows is for the macros above. */

json_t *json_make(const struct json_row *rows);
json_t *json_add(json_t *object, const struct json_row *rows);
static inline json_t *json_of_bool(bool value) { return json_boolean(value); }
static inline json_t *json_of_json(json_t *value) { return value; }

#define JSON_ROW(...) ((struct json_row){ __VA_ARGS__ })

#define FIELDS_N(a, b, c, d, e, f, g, h, i, j, k, l, n, ...) FIELDS_##n

#define FIELDS_1(m, field)       JSON_ROW(#field, JSON_VALUE((m)->field), true, false)
#define FIELDS_2(m, field, ...)  FIELDS_1(m, field), FIELDS_1(m, __VA_ARGS__)
#define FIELDS_3(m, field, ...)  FIELDS_1(m, field), FIELDS_2(m, __VA_ARGS__)
#define FIELDS_4(m, field, ...)  FIELDS_1(m, field), FIELDS_3(m, __VA_ARGS__)
#define FIELDS_5(m, field, ...)  FIELDS_1(m, field), FIELDS_4(m, __VA_ARGS__)
#define FIELDS_6(m, field, ...)  FIELDS_1(m, field), FIELDS_5(m, __VA_ARGS__)
#define FIELDS_7(m, field, ...)  FIELDS_1(m, field), FIELDS_6(m, __VA_ARGS__)
#define FIELDS_8(m, field, ...)  FIELDS_1(m, field), FIELDS_7(m, __VA_ARGS__)
#define FIELDS_9(m, field, ...)  FIELDS_1(m, field), FIELDS_8(m, __VA_ARGS__)
#define FIELDS_10(m, field, ...) FIELDS_1(m, field), FIELDS_9(m, __VA_ARGS__)
#define FIELDS_11(m, field, ...) FIELDS_1(m, field), FIELDS_10(m, __VA_ARGS__)
#define FIELDS_12(m, field, ...) FIELDS_1(m, field), FIELDS_11(m, __VA_ARGS__)

#endif
