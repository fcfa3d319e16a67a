/*
 * body.c - checks a body, and walks through it: see body.h.
 */
#include "schema/body.h"

#include <stdio.h>
#include <stdlib.h>

#include "base/clock.h"
#include "base/protobuf/short_text.h"

#define SECONDS_MIN INT64_C(-62135596800) /* these two are the limits of a Timestamp */
#define SECONDS_MAX INT64_C(253402300799)

#define GROUP_DEPTH_MAX 100u

enum { GROUP_BEGIN = 3, GROUP_END }; /* wire types */

#define INLINE __attribute__((always_inline)) static inline

static bool fail(struct body_check *c, enum body_fault fault, const struct schema_field *f)
{
    c->fault = fault;
    c->field = f;
    return false;
}

static struct wire wire_of(struct body_cell cell) { return wire_init(cell.data, cell.number); }

INLINE bool take_value(struct wire *w, unsigned type, struct body_cell *ret)
{
    uint32_t bytes;

    ret->data = w->at;
    if (type == WIRE_VARINT)
        return wire_varint(w, &ret->number);
    if (type == WIRE_FIXED64)
        return wire_fixed64(w, &ret->number);
    if (type == WIRE_FIXED32 && wire_skip(w, type))
        memcpy(&bytes, ret->data, sizeof bytes);
    else if (type != WIRE_LENGTH || !wire_bytes(w, &ret->data, &bytes))
        return false;
    ret->number = bytes;
    return true;
}

static bool skip_group(struct wire *w, uint32_t group, unsigned depth)
{
    uint32_t number;
    unsigned type;

    while (depth < GROUP_DEPTH_MAX && wire_tag(w, &number, &type)) {
        if (type == GROUP_END)
            return number == group;
        if (!(type == GROUP_BEGIN ? skip_group(w, number, depth + 1) : wire_skip(w, type)))
            break;
    }
    return false;
}

bool body_skip(struct wire *w, uint32_t number, unsigned type)
{
    return type == GROUP_BEGIN ? skip_group(w, number, 0) : wire_skip(w, type);
}

/* Takes a tag and its value. No known field is a group, so the cell of one is never read. */
INLINE bool take_field(struct wire *w, uint32_t *ret_number, unsigned *ret_type,
                       struct body_cell *ret)
{
    if (!wire_tag(w, ret_number, ret_type))
        return false;
    if (__builtin_expect(*ret_type != GROUP_BEGIN, 1))
        return take_value(w, *ret_type, ret);
    *ret = (struct body_cell){ 0 };
    return skip_group(w, *ret_number, 0);
}

/* --- Google's types --------------------------------------------------------------------------- */

/* Reads the seconds and the nanoseconds of a Timestamp or a Duration into two zeros. */
INLINE bool read_seconds_and_nanos(struct body_cell cell, uint64_t part[2])
{
    uint32_t number, seen = 0;
    unsigned type;

    for (struct wire w = wire_of(cell); wire_left(&w) > 0; seen |= number)
        if (!wire_tag(&w, &number, &type) || number > 2 || type != WIRE_VARINT ||
            (seen & number) != 0 || !wire_varint(&w, &part[number - 1]))
            return false;
    return true;
}

/* With this `data`, a cell is a wrapper or a Duration that does not fit. check_value() says so. */
static const uint8_t unreadable[1];

static bool read_duration(struct body_cell cell, uint64_t *ret_ns)
{
    uint64_t part[2] = { 0, 0 };

    if (!read_seconds_and_nanos(cell, part))
        return false;
    const int64_t seconds = (int64_t)part[0], nanos = (int64_t)part[1];
    const __int128 ns = (__int128)seconds * (int64_t)NS_PER_S + nanos;

    *ret_ns = (uint64_t)ns;
    return ns == (int64_t)ns && nanos / (int64_t)NS_PER_S == 0 && (__int128)seconds * nanos >= 0;
}

/* An empty wrapper has the value 0, or the empty text. */
static bool read_wrapper(const struct schema_field *f, struct body_cell cell, struct body_cell *ret)
{
    struct wire w = wire_of(cell);
    uint32_t number;
    unsigned type;

    return wire_left(&w) == 0 || (take_field(&w, &number, &type, ret) && number == 1 &&
                                  type == schema_kind_wire(f->kind) && wire_left(&w) == 0);
}

struct body_cell body_unwrap(const struct schema_field *f, struct body_cell on_wire)
{
    struct body_cell value = { 0, on_wire.data };

    if (f->form == SCHEMA_BARE)
        return on_wire;
    return (f->form == SCHEMA_DURATION ? read_duration(on_wire, &value.number)
                                       : read_wrapper(f, on_wire, &value))
               ? value
               : (struct body_cell){ 0, unreadable };
}

const uint8_t body_in_ns[1];

bool body_time(struct body_cell cell, struct body_time *ret)
{
    uint64_t part[2] = { 0, 0 };

    if (cell.data == body_in_ns) {
        *ret = (struct body_time){ (int64_t)(cell.number / NS_PER_S), cell.number % NS_PER_S };
        return true;
    }
    if (!read_seconds_and_nanos(cell, part))
        return false;
    *ret = (struct body_time){ (int64_t)part[0], (uint32_t)part[1] };
    return ret->seconds >= SECONDS_MIN && ret->seconds <= SECONDS_MAX && part[1] < 1000000000;
}

/* --- checking --------------------------------------------------------------------------------- */

static bool has_other_member(const struct schema_field *f, const struct body_cell *cell)
{
    for (unsigned i = 0; i < f->parent->children; i++)
        if (cell[i].data != NULL && f->parent->child[i]->oneof == f->oneof)
            return true;
    return false;
}

bool body_split(struct body_check *c, const struct schema_field *message, struct body_cell of,
                struct body_cell *ret)
{
    struct wire w = wire_of(of);

    for (unsigned i = 0; i < message->children; i++)
        ret[i] = (struct body_cell){ 0 };
    if ((c->values += message->own_values) > BODY_VALUES_MAX || of.number > BODY_BYTES_LIMIT)
        return fail(c, BODY_TOO_LARGE, message);
    while (wire_left(&w) > 0) {
        const uint8_t *const from = w.at;
        struct body_cell cell;
        uint32_t number;
        unsigned type;

        if (!take_field(&w, &number, &type, &cell))
            return fail(c, BODY_MALFORMED, message);
        const struct schema_field *f = schema_numbered(message, number);

        if (f == NULL) {
            c->has_unknown = true;
            continue;
        }
        struct body_cell *to = &ret[f->place];

        if (schema_is_list(f)) {
            cell.data = to->data ?: from;
            cell.number = (uint64_t)(w.at - cell.data);
        } else if (type != f->wire) {
            return fail(c, BODY_WIRE_TYPE, f);
        } else if (to->data != NULL) {
            return fail(c, BODY_TWICE, f);
        } else if (f->oneof != 0 && has_other_member(f, ret)) {
            return fail(c, BODY_ONEOF, f);
        } else if (__builtin_expect(f->form != SCHEMA_BARE, 0)) {
            cell = body_unwrap(f, cell);
        }
        *to = cell;
    }
    for (unsigned i = 0; message->has_declared && i < message->children; i++)
        if (ret[i].data == NULL)
            ret[i] = message->child[i]->declared;
    return true;
}

static bool is_far(struct body_time t)
{
    return llabs(t.seconds) >= (int64_t)(INT64_MAX / NS_PER_S);
}

INLINE bool check_value(struct body_check *c, const struct schema_field *f, struct body_cell cell)
{
    struct body_time time;

    if (cell.data == unreadable)
        return fail(c, BODY_RANGE, f);
    switch (f->kind) {
    case SCHEMA_STRING:
        return short_text_valid(cell.data, cell.number) || utf8_valid(cell.data, cell.number) ||
               fail(c, BODY_UTF8, f);
    case SCHEMA_TIMESTAMP:
        if (!body_time(cell, &time))
            return fail(c, BODY_RANGE, f);
        c->has_far_time |= is_far(time);
        return true;
    case SCHEMA_MESSAGE:
        return body_check(c, f, cell);
    case SCHEMA_ENUM:
        c->has_unknown |= schema_word_name(f, (int32_t)cell.number) == NULL;
        /* fall through */
    default:
        return body_number_fits(f, cell.number) || fail(c, BODY_RANGE, f);
    }
}

/* A number, or the place and length of a text in its list. */
static int by_key(const void *a, const void *b, void *texts)
{
    const uint64_t x = *(const uint64_t *)a, y = *(const uint64_t *)b;

    if (texts == NULL)
        return (x > y) - (x < y);
    return (uint16_t)x - (uint16_t)y
               ?: memcmp((char *)texts + (x >> 16), (char *)texts + (y >> 16), (uint16_t)x);
}

__attribute__((noinline)) static bool has_key_twice(const struct schema_field *map,
                                                    struct body_cell list)
{
    void *const texts = map->child[0]->wire == WIRE_LENGTH ? (void *)list.data : NULL;
    uint64_t key[BODY_BYTES_LIMIT / 2]; /* an entry has at least two bytes */
    struct body_cell entry;
    struct body_walk w;
    size_t n = 0;

    for (body_walk_init(&w, map, list); body_walk_next(&w, &entry); n++) {
        const struct body_cell k = body_child(map->child[0], entry);

        key[n] = k.number | (texts != NULL && k.data != NULL ? (k.data - list.data) << 16 : 0);
    }
    qsort_r(key, n, sizeof *key, by_key, texts);
    while (n > 1 && by_key(&key[n - 2], &key[n - 1], texts) != 0)
        n--;
    return n > 1;
}

static bool check_list(struct body_check *c, const struct schema_field *f, struct body_cell list)
{
    struct body_cell entry;
    struct body_walk w;
    uint32_t n = 0;

    for (body_walk_init(&w, f, list); body_walk_next(&w, &entry); n++)
        if (!check_value(c, f, entry))
            return false;
    if (w.packed.at == NULL)
        return fail(c, BODY_WIRE_TYPE, f);
    if ((c->values += n) > BODY_VALUES_MAX)
        return fail(c, BODY_TOO_LARGE, f);
    return f->label != SCHEMA_MAP || n < 2 || !has_key_twice(f, list) || fail(c, BODY_KEY_TWICE, f);
}

INLINE bool check_field(struct body_check *c, const struct schema_field *f, struct body_cell cell)
{
    /* The absent value of a map is a message with all its defaults, and those count. */
    if (cell.data == NULL && (f->kind != SCHEMA_MESSAGE || f->label != SCHEMA_PLAIN))
        return true;
    return schema_is_list(f) ? check_list(c, f, cell) : check_value(c, f, cell);
}

bool body_check_field(struct body_check *c, const struct schema_field *f, struct body_cell cell)
{
    return check_field(c, f, cell);
}

__attribute__((noinline)) static bool
check_any(struct body_check *c, const struct schema_field *message, struct body_cell of)
{
    struct body_cell cell[SCHEMA_FIELDS_MAX];

    if (!body_split(c, message, of, cell))
        return false;
    for (unsigned i = 0; i < message->children; i++)
        if (!check_field(c, message->child[i], cell[i]))
            return false;
    return true;
}

/* --- the usual body --------------------------------------------------------------------------- */

/* Serializers write fields by their numbers, so one pass beside the schema can accept nearly all
 * bodies, at about half the cost. These functions return false for whatever else they meet, such as
 * an unknown field or a wrapper, and check_any() then decides. They count values as that does. */

static bool is_usual(uint32_t *values, const struct schema_field *message, const uint8_t *at,
                     const uint8_t *end);

/* The take_ functions return the place behind what they have read, or NULL. */
INLINE const uint8_t *take_varint(const uint8_t *at, const uint8_t *end, uint64_t *ret)
{
    if (__builtin_expect(at < end && *at < 0x80, 1)) {
        *ret = *at;
        return at + 1;
    }
    if (end - at >= 2 && at[1] < 0x80) {
        *ret = (at[0] & 0x7fu) | (unsigned)at[1] << 7;
        return at + 2;
    }
    const struct wire_number n = wire_varint_long((struct wire){ at, end });

    *ret = n.value;
    return n.end;
}

/* A tag with more bytes than it needs is not usual. */
INLINE const uint8_t *take_tag(const uint8_t *at, const uint8_t *end, uint64_t *ret)
{
    const uint8_t *next = take_varint(at, end, ret);

    return next == at + 1 || (next != NULL && next[-1] != 0) ? next : NULL;
}

__attribute__((noinline)) static bool is_time(const uint8_t *at, uint64_t bytes)
{
    struct body_time time;

    return body_time((struct body_cell){ bytes, at }, &time) && !is_far(time);
}

INLINE const uint8_t *take_usual(uint32_t *values, const struct schema_field *f, const uint8_t *at,
                                 const uint8_t *end)
{
    uint64_t n;

    if (f->wire == WIRE_FIXED64)
        return end - at >= 8 ? at + 8 : NULL;
    if (f->wire == WIRE_FIXED32)
        return end - at >= 4 ? at + 4 : NULL;
    if ((at = take_varint(at, end, &n)) == NULL)
        return NULL;
    if (f->kind == SCHEMA_ENUM)
        return (n < f->words && f->word[n].number == (int32_t)n) ||
                       (body_number_fits(f, n) && schema_word_name(f, (int32_t)n) != NULL)
                   ? at
                   : NULL;
    if (f->wire == WIRE_VARINT)
        return n <= 1 || body_number_fits(f, n) ? at : NULL;
    if (n > (size_t)(end - at) || f->form != SCHEMA_BARE)
        return NULL;
    const bool fits = f->kind == SCHEMA_STRING    ? short_text_valid(at, n)
                      : f->kind == SCHEMA_MESSAGE ? is_usual(values, f, at, at + n)
                                                  : f->kind == SCHEMA_BYTES || is_time(at, n);

    return fits ? at + n : NULL;
}

/* Takes a list after its first tag: packed numbers, or the entries that follow one another. */
__attribute__((noinline)) static const uint8_t *take_usual_list(uint32_t *values,
                                                                const struct schema_field *f,
                                                                const uint8_t *at,
                                                                const uint8_t *end)
{
    const uint64_t tag = (uint64_t)f->number << 3 | WIRE_LENGTH;
    const uint8_t *const first = at - wire_varint_bytes(tag), *next = at;
    uint32_t entries = 0;
    uint64_t n = tag;

    if (f->wire != WIRE_LENGTH) {
        if ((at = take_varint(at, end, &n)) == NULL || n > (size_t)(end - at))
            return NULL;
        for (end = at + n; at != NULL && at < end; ++*values)
            at = take_usual(values, f, at, end);
        return at;
    }
    if (f->label == SCHEMA_MAP && f->child[1]->kind == SCHEMA_MESSAGE)
        return NULL; /* an entry may lack that message, whose defaults count */
    for (; next != NULL && n == tag; entries++) {
        if ((at = take_usual(values, f, next, end)) == NULL)
            return NULL;
        next = take_tag(at, end, &n);
    }
    *values += entries;
    return f->label == SCHEMA_MAP && entries > 1 &&
                   has_key_twice(f, (struct body_cell){ (uint64_t)(at - first), first })
               ? NULL
               : at;
}

static bool is_usual(uint32_t *values, const struct schema_field *message, const uint8_t *at,
                     const uint8_t *end)
{
    const struct schema_field *const *child = message->child, *const *last =
                                                                  child + message->children;
    uint64_t oneofs = 0, tag;

    *values += message->own_values;
    while (at < end) {
        const struct schema_field *f;

        if ((at = take_tag(at, end, &tag)) == NULL)
            return false;
        do {
            if (child == last)
                return false;
            f = *child++;
        } while (f->number != tag >> 3);
        if (f->oneof != 0 && ((oneofs ^= UINT64_C(1) << f->oneof % 64) >> f->oneof % 64 & 1) == 0)
            return false;
        if (schema_is_list(f))
            at = (tag & 7) == WIRE_LENGTH ? take_usual_list(values, f, at, end) : NULL;
        else
            at = (tag & 7) == f->wire ? take_usual(values, f, at, end) : NULL;
        if (at == NULL)
            return false;
    }
    return true;
}

bool body_check(struct body_check *c, const struct schema_field *message, struct body_cell of)
{
    uint32_t values = c->values;

    /* An entry of a map may lack a message, whose defaults count. */
    if (message->label == SCHEMA_MAP || of.number > BODY_BYTES_LIMIT || of.data == NULL ||
        !is_usual(&values, message, of.data, of.data + of.number) || values > BODY_VALUES_MAX)
        return check_any(c, message, of);
    c->values = values;
    return true;
}

/* --- sentences -------------------------------------------------------------------------------- */

const char *body_sentence(char ret[BODY_SENTENCE_BYTES], enum body_fault fault,
                          const struct schema_field *f)
{
    static const char *const said[] = {
        [BODY_MISSING] =
            "needs its protobuf message as the body; other members or columns do not make one",
        [BODY_MALFORMED] = "is not valid protobuf",
        [BODY_WIRE_TYPE] = "is encoded as another type than ",
        [BODY_TWICE] = "is there twice",
        [BODY_ONEOF] = "is there beside another member of its oneof",
        [BODY_KEY_TWICE] = "has a key twice",
        [BODY_RANGE] = "is outside the range of ",
        [BODY_UTF8] = "is not UTF-8",
        [BODY_TOO_LARGE] = "has too many values",
    };
    const bool names_kind = fault == BODY_WIRE_TYPE || fault == BODY_RANGE;
    char path[SCHEMA_PATH_BYTES];

    assert(fault > BODY_FITS && fault <= BODY_TOO_LARGE);
    snprintf(ret, BODY_SENTENCE_BYTES, "%.110s %s%s", schema_path(path, f), said[fault],
             names_kind ? schema_kind_name(f) : "");
    return ret;
}

/* --- walking ---------------------------------------------------------------------------------- */

void body_walk_init(struct body_walk *w, const struct schema_field *f, struct body_cell list)
{
    *w = (struct body_walk){ f, wire_of(list), wire_init(NULL, 0) };
}

/* Moves to the next field with this number, in bytes that body_split() has accepted. */
static bool find_field(struct wire *w, uint32_t wanted, unsigned *ret_type, struct body_cell *ret)
{
    uint32_t number;

    while (wire_left(w) > 0 && take_field(w, &number, ret_type, ret))
        if (number == wanted)
            return true;
    return false;
}

/* Another wire type, or packed numbers that break off, leave packed.at NULL for check_list(). */
bool body_walk_next(struct body_walk *w, struct body_cell *ret)
{
    unsigned type = WIRE_LENGTH;

    while (type == WIRE_LENGTH && wire_left(&w->packed) == 0) {
        if (!find_field(&w->left, w->field->number, &type, ret))
            return false;
        if (type == w->field->wire) {
            *ret = body_unwrap(w->field, *ret);
            return true;
        }
        if (type == WIRE_LENGTH)
            w->packed = wire_of(*ret);
    }
    if (take_value(&w->packed, w->field->wire, ret))
        return true;
    w->packed.at = NULL;
    return false;
}

struct body_cell body_child(const struct schema_field *child, struct body_cell message)
{
    struct wire w = wire_of(message);
    struct body_cell cell;
    unsigned type;

    if (schema_is_list(child)) /* a walk passes over the other fields */
        return message;
    return find_field(&w, child->number, &type, &cell) ? body_unwrap(child, cell) : child->declared;
}

struct body_node body_field(struct body_check *c, const struct schema_field *f,
                            const struct schema_field *outer, struct body_cell of_outer)
{
    struct body_node n = { f, of_outer, .is_entry = false };

    if (f != outer) {
        n = body_field(c, f->parent, outer, of_outer);
        if (n.field != NULL)
            n = (struct body_node){ f, body_child(f, n.cell), .is_entry = false };
    } else if (!check_field(c, f, of_outer)) {
        n.field = NULL;
    }
    return n.field != NULL && !body_is_null(f, n.cell) ? n : (struct body_node){ 0 };
}

struct body_node body_member(struct body_node in, const char *name, size_t bytes, bool *ret_leads)
{
    const struct schema_field *f = in.field;
    struct body_node found = { 0 };
    char made[BODY_NUMBER_BYTES];
    struct body_cell entry;
    struct body_walk w;

    if (f->label != SCHEMA_MAP) {
        const bool has_fields = in.is_entry || (!schema_is_list(f) && !body_is_null(f, in.cell));

        found.field = has_fields ? schema_named(f, name, bytes) : NULL;
        found.cell = found.field != NULL ? body_child(found.field, in.cell) : found.cell;
        return found;
    }
    for (body_walk_init(&w, f, in.cell); body_walk_next(&w, &entry);) {
        const struct body_node key = { f->child[0], body_child(f->child[0], entry),
                                       .is_entry = false };
        const struct value k = body_value(key, false, made);

        if (k.bytes < bytes || memcmp(k.text, name, bytes) != 0)
            continue;
        if (k.bytes == bytes)
            found = (struct body_node){ f->child[1], body_child(f->child[1], entry),
                                        .is_entry = false };
        else
            *ret_leads |= k.text[bytes] == '.';
    }
    return found;
}
