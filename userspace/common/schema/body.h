/*
 * body.h - reads the bytes of Custom.body by a schema, in place.
 *
 * A body fits if it is protobuf, each known field has its wire type and a value of its range,
 * strings are UTF-8, and nothing is there twice that protobuf would merge or overwrite: a singular
 * field, members of one oneof, or a key of a map. Unknown fields, groups and enum values fit.
 *
 * Functions that give a cell have already taken the value out of a wrapper or a Duration, and have
 * put a declared default in the place of an absent field.
 *
 * body_check() checks a whole body. A reader of single fields checks less: body_split() the outer
 * message, and body_check_field() each field that it wants. The other functions take only what has
 * been checked so.
 *
 * Thread:  any; no state.
 * Memory:  borrows the body. Nothing is allocated; the stack gets 4 KiB for each level, and 64 KiB
 *          for the keys of a map.
 * Limits:  BODY_VALUES_MAX in one check, with the defaults that the body leaves out. Unknown groups
 *          are nested at most 100 deep, as for protobuf's own parsers.
 */
#ifndef SLUICE_SCHEMA_BODY_H
#define SLUICE_SCHEMA_BODY_H

#include "base/output/buffer.h"
#include "base/protobuf/wire.h"
#include "base/value.h"
#include "schema/schema.h"

#define BODY_BYTES_LIMIT    16384u /* = max_size of Custom.body */
#define BODY_VALUES_MAX     32768u
#define BODY_NUMBER_BYTES   48u /* room for the text of a number or a time */
#define BODY_MADE_BYTES     (BODY_BYTES_LIMIT / 3 * 4 + 8)
#define BODY_SENTENCE_BYTES 200u

enum body_fault {
    BODY_FITS,
    BODY_MISSING, /* only for ingest: the event has no Custom */
    BODY_MALFORMED,
    BODY_WIRE_TYPE,
    BODY_TWICE,
    BODY_ONEOF,
    BODY_KEY_TWICE,
    BODY_RANGE,
    BODY_UTF8,
    BODY_TOO_LARGE,
};

/* The state of one check. It begins as zeros. */
struct body_check {
    enum body_fault fault;
    const struct schema_field *field; /* that has the fault */
    bool has_unknown;                 /* a field or an enum value that the schema lacks */
    bool has_far_time;                /* one whose nanoseconds may not fit into 64 bits */
    uint32_t values;
};

/* These three return whether it fits. `of` is a message, and may be absent. */
bool body_check(struct body_check *c, const struct schema_field *message, struct body_cell of);
/* Fills a cell for each of the message's children, by their places. */
bool body_split(struct body_check *c, const struct schema_field *message, struct body_cell of,
                struct body_cell *ret);
bool body_check_field(struct body_check *c, const struct schema_field *f, struct body_cell cell);

/* Writes "execution.account is not UTF-8", and returns ret. */
const char *body_sentence(char ret[BODY_SENTENCE_BYTES], enum body_fault fault,
                          const struct schema_field *f);

/* --- single values ---------------------------------------------------------------------------- */

/* Has a cell no value? An absent one of a plain field has its default, and a list is empty. */
static inline bool body_is_null(const struct schema_field *f, struct body_cell cell)
{
    return cell.data == NULL && f->label == SCHEMA_OPTIONAL;
}

/* Is the number on the wire one that the field's type can have? */
static inline bool body_number_fits(const struct schema_field *f, uint64_t wire)
{
    if (f->kind == SCHEMA_INT32 || f->kind == SCHEMA_ENUM)
        return (int64_t)wire == (int32_t)wire;
    if (f->kind == SCHEMA_UINT32 || f->kind == SCHEMA_SINT32)
        return wire <= UINT32_MAX;
    return f->kind != SCHEMA_BOOL || wire <= 1;
}

static inline bool body_is_unsigned_64(const struct schema_field *f)
{
    return f->kind == SCHEMA_UINT64 || f->kind == SCHEMA_FIXED64;
}

/* Of any integer, enum or bool. For uint64 and fixed64, these are the number's bits. */
static inline int64_t body_integer(const struct schema_field *f, uint64_t wire)
{
    if (f->kind == SCHEMA_SINT32 || f->kind == SCHEMA_SINT64)
        return wire_unzigzag(wire);
    return f->kind == SCHEMA_SFIXED32 ? (int32_t)wire : (int64_t)wire;
}

/* Of a double or a float. */
static inline double body_real(const struct schema_field *f, uint64_t wire)
{
    double d;
    float single;

    memcpy(&d, &wire, sizeof d);
    memcpy(&single, &wire, sizeof single);
    return f->kind == SCHEMA_FLOAT ? single : d;
}

/* Turns a field's value on the wire into its cell, by the field's form. */
struct body_cell body_unwrap(const struct schema_field *f, struct body_cell on_wire);

/* Passes over the value after this tag, which may begin a group. False: it is malformed. */
bool body_skip(struct wire *w, uint32_t number, unsigned type);

/* From the year 1 to 9999. */
struct body_time {
    int64_t seconds;
    uint32_t nanos;
};

/* With this `data`, a cell is a Timestamp whose number is the nanoseconds since 1970. */
extern const uint8_t body_in_ns[1];

/* Reads a Timestamp, which need not have been checked. False: it does not fit. */
bool body_time(struct body_cell cell, struct body_time *ret);

/* --- walking ---------------------------------------------------------------------------------- */

/* A checked value with its field. For a list or a map, that is all of it or one entry. */
struct body_node {
    const struct schema_field *field; /* NULL: there is no such value */
    struct body_cell cell;
    bool is_entry;
    bool has_misfits; /* of an outer message: each field needs body_check_field() first */
};

struct body_walk {
    const struct schema_field *field;
    struct wire left, packed;
};

void body_walk_init(struct body_walk *w, const struct schema_field *f, struct body_cell list);
/* False at the end. A map's entry is a message with the key and the value. */
bool body_walk_next(struct body_walk *w, struct body_cell *ret);

/* Checks the cell of `outer`, which is f or a message around it, and finds f in it. f is not inside
 * a list or a map. */
struct body_node body_field(struct body_check *c, const struct schema_field *f,
                            const struct schema_field *outer, struct body_cell of_outer);
/* One child of a checked message. */
struct body_cell body_child(const struct schema_field *child, struct body_cell message);
/* The field of a message with this name, or the value of a map with this key. *ret_leads: another
 * key begins with the name and a point. */
struct body_node body_member(struct body_node in, const char *name, size_t bytes, bool *ret_leads);

/* --- as JSON ---------------------------------------------------------------------------------- */

/* The value as JSON has it. An enum, a time, NaN and the infinities are texts, and bytes are
 * base64. With in_ms, a time is a number. Lists and objects have no text. `made` needs
 * BODY_MADE_BYTES for bytes, and BODY_NUMBER_BYTES otherwise. */
struct value body_value(struct body_node n, bool in_ms, char *made);

/* The same for a field that schema_is_number(). Its text is at `made`, if it is a number. */
struct value body_number_value(const struct schema_field *f, uint64_t wire, char *made);

/* Writes a node that has a value. Returns the end of its text, or NULL if that is past `end`. */
char *body_put_json(char *to, const char *end, struct body_node n, bool in_ms);
/* The same at the end of a buffer. */
void body_append_json(struct buffer *to, struct body_node n, bool in_ms);

#endif
