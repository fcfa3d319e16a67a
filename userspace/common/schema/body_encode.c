/*
 * body_encode.c - see body_encode.h.
 *
 * A message that was given as an object hands its members to its fields first. So the rest of this
 * file finds every value in `given`, whether it came from an object or from a column.
 */
#include "schema/body_encode.h"

#include <errno.h>
#include <math.h>
#include <stdio.h>
#include <stdlib.h>
#include <strings.h>

#include "base/decimal.h"
#include "base/text.h"
#include "base/utf8.h"

#define REAL_BYTES_MAX 400u /* a double may be written with all its zeros */
#define EXACT_MAX      (UINT64_C(1) << 53)

static int fail(struct body_draft *d, const struct schema_field *f, const char *what,
                const char *more)
{
    char path[SCHEMA_PATH_BYTES];

    d->field = f;
    snprintf(d->error, sizeof d->error, "%.200s %.80s%.100s", schema_path(path, f), what, more);
    return -EINVAL;
}

static int too_long(struct body_draft *d, const struct schema_field *f)
{
    _Static_assert(BODY_BYTES_LIMIT == 16384, "as the sentence says");
    return fail(d, f, "makes the body longer than 16384 bytes", "");
}

static bool is_word(struct value v, const char *word)
{
    return strlen(word) == v.bytes && strncasecmp(word, v.text, v.bytes) == 0;
}

/* --- names ------------------------------------------------------------------------------------ */

static const struct schema_field *find_child(const struct schema_field *message, const char *name,
                                             size_t bytes, char error[SCHEMA_ERROR_BYTES])
{
    const struct schema_field *f = schema_named_loosely(message, name, bytes);
    char path[SCHEMA_PATH_BYTES];

    if (f != NULL)
        return f;
    const struct schema_field *near = schema_nearest(message, name, bytes);

    snprintf(error, SCHEMA_ERROR_BYTES, "%.200s has no field \"%.*s\"%s%s",
             schema_path(path, message), (int)(bytes < SCHEMA_NAME_MAX ? bytes : SCHEMA_NAME_MAX),
             name, near != NULL ? "; the nearest one is " : "", near != NULL ? near->name : "");
    utf8_make_plain(error);
    return NULL;
}

const struct schema_field *body_field_at(const struct schema_field *message, const char *path,
                                         char error[SCHEMA_ERROR_BYTES])
{
    char name[SCHEMA_PATH_BYTES];
    size_t n = 0;

    if (message->kind != SCHEMA_MESSAGE || schema_is_list(message)) {
        snprintf(error, SCHEMA_ERROR_BYTES, "%.200s is given as a whole, and not by its parts",
                 schema_path(name, message));
        return NULL;
    }
    for (; *path != '\0' && *path != '.' && n < sizeof name; path++)
        name[n++] = *path == ' ' || *path == '-' ? '_' : *path;
    const struct schema_field *f = find_child(message, name, n, error);

    return f != NULL && *path == '.' ? body_field_at(f, path + 1, error) : f;
}

static struct body_given *given_to(struct body_draft *d, const struct schema_field *f)
{
    assert(f->schema == d->schema);
    return &d->given[f - d->schema->field];
}

void body_draft_init(struct body_draft *d, const struct schema *s)
{
    d->schema = s;
    memset(d->given, 0, s->fields * sizeof *d->given);
    d->given[0].value.kind = VALUE_OBJECT;
}

/* A message that is only known by its fields has an object without a node. */
int body_draft_add(struct body_draft *d, const struct schema_field *f, struct body_given given)
{
    struct body_given *to = given_to(d, f);

    if (given.value.kind == VALUE_NULL)
        return 0;
    if (to->node != NULL || to->value.kind == VALUE_TEXT)
        return fail(d, f, "is given twice", "");
    *to = given;
    for (f = f->parent; f != NULL && given_to(d, f)->value.kind == VALUE_NONE; f = f->parent)
        given_to(d, f)->value.kind = VALUE_OBJECT;
    return 0;
}

/* --- numbers, as they are on the wire --------------------------------------------------------- */

/* A spreadsheet writes a long number as 1.23457E+11, and a program that has only doubles writes
 * 9007199254740993 as 9007199254740992.0. Both have lost digits. */
static int read_integer(struct body_draft *d, const struct schema_field *f, struct body_given g,
                        uint64_t *ret)
{
    const bool is_unsigned =
        body_is_unsigned_64(f) || f->kind == SCHEMA_UINT32 || f->kind == SCHEMA_FIXED32;
    const bool is_long = body_is_unsigned_64(f) || f->kind == SCHEMA_INT64 ||
                         f->kind == SCHEMA_SINT64 || f->kind == SCHEMA_SFIXED64;
    const uint64_t max = (is_long ? UINT64_MAX : UINT32_MAX) >> !is_unsigned;
    struct text_decimal x = { 0 };
    const int e = text_decimal_round(g.value.text, g.value.bytes, TEXT_EXACT, &x);
    const uint64_t size = x.digits / decimal_power((unsigned)x.scale);

    if (e == -EINVAL || x.digits % decimal_power((unsigned)x.scale) != 0)
        return fail(d, f, f->kind == SCHEMA_ENUM ? "is none of its names" : "is not a whole number",
                    "");
    if (e < 0 || size > (!x.negative ? max : is_unsigned ? 0 : max + 1))
        return fail(d, f, "is outside the range of ", schema_kind_name(f->kind));
    if (x.point &&
        (size >= EXACT_MAX || (g.node == NULL && memchr(g.value.text, 'E', g.value.bytes))))
        return fail(d, f, "may have lost digits: write all of them, without a point", "");
    if (g.node == NULL && x.point && x.scale == 3 && size > 0 && size < 1000)
        return fail(d, f, "may have a point between thousands: write it without one", "");
    *ret = x.negative ? 0 - size : size;
    if (f->kind == SCHEMA_SINT32 || f->kind == SCHEMA_SINT64)
        *ret = *ret << 1 ^ (0 - (*ret >> 63));
    return 0;
}

static int read_real(struct body_draft *d, const struct schema_field *f, struct body_given g,
                     uint64_t *ret)
{
    char text[REAL_BYTES_MAX + 1], *end;

    /* strtod() would also take blanks, hexadecimal digits and nan(1). */
    snprintf(text, sizeof text, "%.*s", (int)g.value.bytes, g.value.text);
    text[strcspn(text, " \t\n\v\f\rxX(")] = '\0';
    errno = 0;
    const double x = f->kind == SCHEMA_FLOAT ? strtof(text, &end) : strtod(text, &end);
    const float single = (float)x;

    if (end == text || (size_t)(end - text) != g.value.bytes)
        return fail(d, f, "is not a number", "");
    if (errno == ERANGE && (isinf(x) || x == 0))
        return fail(d, f, "is outside the range of ", schema_kind_name(f->kind));
    *ret = 0;
    if (f->kind == SCHEMA_FLOAT)
        memcpy(ret, &single, sizeof single);
    else
        memcpy(ret, &x, sizeof x);
    return 0;
}

/* Letter case makes no difference if only one name is so alike. */
static const struct schema_word *find_word(const struct schema_field *f, struct value v)
{
    const struct schema_word *found = NULL;
    unsigned alike = 0;

    for (const struct schema_word *w = f->word; w < f->word + f->words; w++) {
        if (!is_word(v, w->name))
            continue;
        if (memcmp(w->name, v.text, v.bytes) == 0)
            return w;
        found = w;
        alike++;
    }
    return alike == 1 ? found : NULL;
}

static int read_number(struct body_draft *d, const struct schema_field *f, struct body_given g,
                       uint64_t *ret)
{
    const struct value v = g.value;
    const bool has_text = v.kind == VALUE_TEXT || v.kind == VALUE_NUMBER;

    if (f->kind == SCHEMA_BOOL) {
        *ret = v.kind == VALUE_TRUE || (has_text && (is_word(v, "true") || is_word(v, "1")));
        return *ret || v.kind == VALUE_FALSE ||
                       (has_text && (is_word(v, "false") || is_word(v, "0")))
                   ? 0
                   : fail(d, f, "is neither true nor false", "");
    }
    if (!has_text)
        return fail(d, f, "is not a value of ", schema_kind_name(f->kind));
    if (f->kind == SCHEMA_DOUBLE || f->kind == SCHEMA_FLOAT)
        return read_real(d, f, g, ret);
    const struct schema_word *word = f->kind == SCHEMA_ENUM ? find_word(f, v) : NULL;

    if (word == NULL)
        return read_integer(d, f, g, ret);
    *ret = (uint64_t)(int64_t)word->number;
    return 0;
}

/* --- writing ---------------------------------------------------------------------------------- */

static int put_field(struct body_draft *d, const struct schema_field *f, struct body_given g);

static void put_varint(struct body_draft *d, uint64_t n)
{
    d->bytes = (size_t)(wire_put_varint(d->body + d->bytes, n) - d->body);
}

/* Puts the length in front of what was written from `begin` on. */
static int put_length(struct body_draft *d, const struct schema_field *f, size_t begin)
{
    const size_t bytes = d->bytes - begin;

    if (d->bytes > BODY_BYTES_LIMIT)
        return too_long(d, f);
    memmove(d->body + begin + wire_varint_bytes(bytes), d->body + begin, bytes);
    d->bytes = begin;
    put_varint(d, bytes);
    d->bytes += bytes;
    return 0;
}

static int put_message(struct body_draft *d, const struct schema_field *message,
                       struct body_given g)
{
    int e = 0;

    if (g.value.kind != VALUE_OBJECT)
        return fail(d, message, "is not an object", "");
    for (const struct json_node *n = g.node != NULL ? json_node_at(g.tree, g.node->first) : NULL;
         e == 0 && n != NULL; n = json_node_at(g.tree, n->next)) {
        const struct schema_field *f = find_child(message, n->name, n->name_bytes, d->error);

        d->field = message;
        e = f != NULL ? body_draft_add(d, f, body_given_of(g.tree, n)) : -EINVAL;
    }
    for (unsigned i = 0; e == 0 && i < message->children; i++) {
        struct body_given *child = given_to(d, message->child[i]);

        e = child->value.kind != VALUE_NONE ? put_field(d, message->child[i], *child) : 0;
        *child = (struct body_given){ 0 }; /* for the next entry of a list */
    }
    return e;
}

/* Writes a string, bytes or a time, without the length. A whole number is a string of digits. */
static int put_text(struct body_draft *d, const struct schema_field *f, struct value v)
{
    uint8_t *to = d->body + d->bytes;
    const size_t room = d->bytes < BODY_BYTES_LIMIT ? BODY_BYTES_LIMIT - d->bytes : 0;
    ssize_t bytes = v.bytes <= room ? (ssize_t)v.bytes : -EMSGSIZE;
    int64_t seconds;
    uint32_t nanos;

    if (v.kind != VALUE_TEXT && (v.kind != VALUE_NUMBER || f->kind != SCHEMA_STRING ||
                                 text_uint64(v.text, v.bytes, &(uint64_t){ 0 }) < 0))
        return fail(d, f, "is not a string", f->kind == SCHEMA_TIMESTAMP ? " in RFC 3339" : "");
    if (f->kind == SCHEMA_TIMESTAMP) {
        if (text_time_parts(v.text, v.bytes, &seconds, &nanos) < 0)
            return fail(d, f, "is not a time with its zone, such as 2026-12-21T10:00:00.145Z", "");
        bytes = wire_put_number(wire_put_number(to, 1, (uint64_t)seconds), 2, nanos) - to;
    } else if (f->kind == SCHEMA_BYTES) {
        bytes = text_base64(v.text, v.bytes, to, room);
    } else if (bytes > 0) {
        memcpy(to, v.text, v.bytes);
    }
    if (bytes < 0)
        return bytes == -EMSGSIZE ? too_long(d, f) : fail(d, f, "is not base64", "");
    d->bytes += (size_t)bytes;
    return 0;
}

enum way { PACKED, TAGGED, UNLESS_DEFAULT };

/* Writes one value. It may end past the limit, but it does not begin there. */
static int put_value(struct body_draft *d, const struct schema_field *f, struct body_given g,
                     enum way way)
{
    const size_t before = d->bytes;
    uint64_t number = 0;
    int e;

    if (before > BODY_BYTES_LIMIT)
        return too_long(d, f);
    if (way != PACKED)
        put_varint(d, (uint64_t)f->number << 3 | f->wire);
    const size_t begin = d->bytes;

    if (f->wire == WIRE_LENGTH) {
        e = f->kind == SCHEMA_MESSAGE ? put_message(d, f, g) : put_text(d, f, g.value);
        number = d->bytes - begin;
    } else {
        e = read_number(d, f, g, &number);
    }
    if (e < 0 || (number == 0 && way == UNLESS_DEFAULT)) {
        d->bytes = before;
    } else if (f->wire == WIRE_LENGTH) {
        e = put_length(d, f, begin);
    } else if (f->wire == WIRE_VARINT) {
        put_varint(d, number);
    } else {
        memcpy(d->body + begin, &number, sizeof number);
        d->bytes += f->wire == WIRE_FIXED64 ? 8 : 4;
    }
    return e;
}

/* An entry has its key and its value even if they are defaults. */
static int put_entry(struct body_draft *d, const struct schema_field *map, struct body_given value)
{
    const struct body_given key = { .value = { VALUE_TEXT, value.node->name_bytes,
                                               value.node->name } };

    put_varint(d, (uint64_t)map->number << 3 | WIRE_LENGTH);
    const size_t begin = d->bytes;

    return put_value(d, map->child[0], key, TAGGED)
               ?: put_value(d, map->child[1], value, TAGGED) ?: put_length(d, map, begin);
}

static int put_list(struct body_draft *d, const struct schema_field *f, struct body_given g)
{
    const bool is_map = f->label == SCHEMA_MAP;
    int e = 0;

    if (g.value.kind != (is_map ? VALUE_OBJECT : VALUE_LIST))
        return fail(d, f, is_map ? "is not an object" : "is not a list", "");
    const bool is_packed = f->wire != WIRE_LENGTH && g.node->first != 0;

    if (is_packed)
        put_varint(d, (uint64_t)f->number << 3 | WIRE_LENGTH);
    const size_t begin = d->bytes;

    JSON_EACH (n, g.tree, g.node) {
        const struct body_given entry = body_given_of(g.tree, n);

        e = e
                ?: is_map ? put_entry(d, f, entry)
                          : put_value(d, f, entry, is_packed ? PACKED : TAGGED);
    }
    return e == 0 && is_packed ? put_length(d, f, begin) : e;
}

static int put_json_cell(struct body_draft *d, const struct schema_field *f, struct value cell)
{
    struct text_fault fault = { 0 };
    struct json_tree tree;
    int e = json_tree_read_loose(&tree, cell.text, cell.bytes, &fault);

    if (e < 0)
        e = fail(d, f, "is not JSON: ", e == -ENOMEM ? "no memory" : fault.sentence);
    else
        e = put_field(d, f, body_given_of(&tree, &tree.node[1]));
    json_tree_fini(&tree);
    return e;
}

static int put_field(struct body_draft *d, const struct schema_field *f, struct body_given g)
{
    if (g.node == NULL && g.value.kind == VALUE_TEXT && !schema_is_scalar(f))
        return put_json_cell(d, f, g.value);
    if (f->parent == NULL)
        return put_message(d, f, g);
    return schema_is_list(f)
               ? put_list(d, f, g)
               : put_value(d, f, g, f->label == SCHEMA_PLAIN ? UNLESS_DEFAULT : TAGGED);
}

/* body_check() finds what is left: two members of a oneof, a key twice, and a text or a time that
 * protobuf cannot have. */
int body_draft_encode(struct body_draft *d)
{
    const struct schema_field *message = d->schema->field;
    struct body_check check = { 0 };

    d->bytes = 0;
    if (put_field(d, message, d->given[0]) < 0)
        return -EINVAL;
    if (d->bytes > BODY_BYTES_LIMIT)
        return too_long(d, message);
    if (body_check(&check, message, (struct body_cell){ d->bytes, d->body }))
        return 0;
    d->field = check.field;
    body_sentence(d->error, check.fault, check.field);
    return -EINVAL;
}
