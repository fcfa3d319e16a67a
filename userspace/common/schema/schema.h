/*
 * schema.h - the protobuf message of one of the users' event types, as a tree of fields
 * (docs/design/schemas.md). The log has it as JSON:
 *
 *   {"revision": 2, "type": 64, "name": "execution", "message": "firm.Execution", "reading": 1,
 *    "ids": 26, "id": 0, "fields": [FIELD, ...], "enums": [{"SIDE_UNKNOWN": 0, "BUY": 1}, ...]}
 *
 *   FIELD   [parent, number, "name", kind, label, id, oneof, is_removed, enum, "former names",
 *            default]
 *
 * A parent is the place of an earlier field, from 1, or 0 for the message itself. An enum is a
 * place in "enums", from 1. Zeros and "" at the end of a field are left out. A schema without
 * fields is one that was deleted.
 *
 * The kind is an enum schema_kind, plus 32 times an enum schema_form. A field with a declared
 * default has the label 4 in place of SCHEMA_OPTIONAL. The default is the number on the wire, or
 * the bytes of a text in hex. So release 0.9, which knows neither, refuses both.
 *
 * Thread:  a finished schema never changes, so threads may share it.
 * Memory:  one allocation, which free() takes. Only its used parts are touched.
 */
#ifndef SLUICE_SCHEMA_SCHEMA_H
#define SLUICE_SCHEMA_SCHEMA_H

#include <stddef.h>
#include <stdint.h>

#define SCHEMA_BYTES_MAX   15000u /* as JSON */
#define SCHEMA_FIELDS_MAX  256u   /* a nested message counts in each place where it is used */
#define SCHEMA_DEPTH_MAX   8u     /* names in a path, after the type's */
#define SCHEMA_NAME_MAX    64u
#define SCHEMA_WORDS_MAX   4096u
#define SCHEMA_PATH_BYTES  ((SCHEMA_DEPTH_MAX + 1) * (SCHEMA_NAME_MAX + 1))
#define SCHEMA_ERROR_BYTES 400u
#define SCHEMA_ID_BITS     20u /* a column's id is the type, and then so many bits */

/* The numbers of FieldDescriptorProto.Type, except for SCHEMA_TIMESTAMP. They are stored. */
enum schema_kind {
    SCHEMA_DOUBLE = 1,
    SCHEMA_FLOAT,
    SCHEMA_INT64,
    SCHEMA_UINT64,
    SCHEMA_INT32,
    SCHEMA_FIXED64,
    SCHEMA_FIXED32,
    SCHEMA_BOOL,
    SCHEMA_STRING,
    SCHEMA_TIMESTAMP,
    SCHEMA_MESSAGE,
    SCHEMA_BYTES,
    SCHEMA_UINT32,
    SCHEMA_ENUM,
    SCHEMA_SFIXED32,
    SCHEMA_SFIXED64,
    SCHEMA_SINT32,
    SCHEMA_SINT64,
    SCHEMA_KINDS
};

enum schema_label {
    SCHEMA_PLAIN,    /* if a body lacks the field, it has its default */
    SCHEMA_OPTIONAL, /* it has no value then: `optional`, a message, or a member of a oneof */
    SCHEMA_REPEATED,
    SCHEMA_MAP, /* a repeated message, whose plain children are the key and the value */
};

/* Some of Google's messages are read as one value, which has the field's kind. */
enum schema_form {
    SCHEMA_BARE,     /* any other field */
    SCHEMA_WRAPPER,  /* a message like Int64Value, whose field 1 is the value */
    SCHEMA_DURATION, /* its nanoseconds are the value, an int64 */
    SCHEMA_FORMS
};

/* The value of one field of a message. A number is as on the wire. A text or a message is `number`
 * bytes at `data`. So is a list or a map, from its first tag to the end of its last value. */
struct body_cell {
    uint64_t number;
    const uint8_t *data; /* NULL: the message lacks the field */
};

/* A value of an enum. */
struct schema_word {
    const char *name;
    int32_t number;
};

struct schema_field {
    const char *name;
    const char *former; /* its earlier names, with blanks between them; or "" */
    const struct schema_field *parent;
    const struct schema_word *word; /* of an enum, by their numbers */
    uint32_t number, words;
    /* Of its column, within the type. The next number is for a list's element, or for the
     * nanoseconds of a time. A column whose type changes gets a new id, unless int becomes long. */
    uint32_t id;
    uint8_t kind, label, form;
    uint8_t oneof;   /* from 1, within its message; 0: it is in none */
    bool is_removed; /* from the .proto file. Stored events may still have it */
    /* proto2's `[default = 5]`: the value if the message lacks the field. Without data: none. */
    struct body_cell declared;

    /* schema_finish() sets the rest. */
    const struct schema *schema;
    const struct schema_field *const *child; /* by their numbers */
    uint16_t children, place;                /* place: among its parent's children */
    uint8_t name_bytes, depth;
    uint8_t wire;        /* the wire type of one value, or of the message that has it by its form */
    bool has_declared;   /* a child has a declared default */
    uint16_t own_values; /* one for each child, and for each 64 bytes of their declared defaults */
};

struct schema {
    const char *message; /* its full name */
    uint32_t type;
    uint32_t revision; /* counts its changes from 1, also across a deletion */
    /* Counts the changes after which a known field has another value or another column. */
    uint32_t reading;
    uint32_t ids; /* the lowest id that no column has ever had */
    uint32_t fields, words, text_bytes;
    /* The first one is the message, with the type's name. A parent is before its children. */
    struct schema_field field[1 + SCHEMA_FIELDS_MAX];
    const struct schema_field *children[SCHEMA_FIELDS_MAX];
    struct schema_word word[SCHEMA_WORDS_MAX];
    char text[4 * SCHEMA_BYTES_MAX];
};

static inline const char *schema_name(const struct schema *s) { return s->field[0].name; }
static inline bool schema_is_deleted(const struct schema *s) { return s->fields == 1; }
static inline bool schema_is_list(const struct schema_field *f)
{
    return f->label >= SCHEMA_REPEATED;
}

/* The field of the outer message that f is, or is in. */
static inline const struct schema_field *schema_top(const struct schema_field *f)
{
    while (f->depth > 1)
        f = f->parent;
    return f;
}

/* Has it one value, which is no message? */
static inline bool schema_is_scalar(const struct schema_field *f)
{
    return f->kind != SCHEMA_MESSAGE && !schema_is_list(f);
}

static inline bool schema_is_real(const struct schema_field *f)
{
    return f->kind == SCHEMA_DOUBLE || f->kind == SCHEMA_FLOAT;
}

/* Is one value of it a string or bytes? */
static inline bool schema_is_text(const struct schema_field *f)
{
    return f->kind == SCHEMA_STRING || f->kind == SCHEMA_BYTES;
}

/* Is one value of it a number in JSON, unless that is NaN or infinite? */
static inline bool schema_is_number(const struct schema_field *f)
{
    const unsigned others = 1u << SCHEMA_BOOL | 1u << SCHEMA_STRING | 1u << SCHEMA_TIMESTAMP |
                            1u << SCHEMA_MESSAGE | 1u << SCHEMA_BYTES | 1u << SCHEMA_ENUM;

    return (others >> f->kind & 1) == 0;
}

/* Its field id in Parquet and Iceberg. */
static inline int32_t schema_column_id(const struct schema_field *f)
{
    return (int32_t)(f->schema->type << SCHEMA_ID_BITS | f->id);
}

/* The type of one value, as in a .proto file: "sint64", or "Duration". */
const char *schema_kind_name(const struct schema_field *f);
/* The wire type of a bare value of this kind. */
unsigned schema_kind_wire(enum schema_kind kind);
/* If one of Google's messages with this name, like "Duration", is read as one value, gives the
 * field its kind and form, and returns true. */
bool schema_take_well_known(struct schema_field *f, const char *name);
/* Has a field a form or a declared default? Nodes of release 0.9 cannot read such a schema. */
bool schema_has_forms_or_defaults(const struct schema *s);

/* --- finding fields --------------------------------------------------------------------------- */

/* The child with this number, or NULL. */
static inline const struct schema_field *schema_numbered(const struct schema_field *message,
                                                         uint32_t number)
{
    unsigned low = 0, high = message->children;

    if (number - 1 < high && message->child[number - 1]->number == number)
        return message->child[number - 1];
    while (low < high) {
        const unsigned middle = (low + high) / 2;

        if (message->child[middle]->number == number)
            return message->child[middle];
        if (message->child[middle]->number < number)
            low = middle + 1;
        else
            high = middle;
    }
    return NULL;
}

/* The child that has this name, or has had it; or NULL. */
const struct schema_field *schema_named(const struct schema_field *message, const char *name,
                                        size_t bytes);
/* The same, but case and underscores make no difference if only one child is so alike. */
const struct schema_field *schema_named_loosely(const struct schema_field *message,
                                                const char *name, size_t bytes);
/* The child whose name is most like this one. */
const struct schema_field *schema_nearest(const struct schema_field *message, const char *name,
                                          size_t bytes);
/* The length of the first name of a path. */
size_t schema_name_bytes(const char *path, const char *end);
/* The same inside a field. The key of a map of scalars is all the rest, with any points. */
size_t schema_step_bytes(const struct schema_field *in, const char *path, const char *end);
/* The name of an enum's value, or NULL. */
const char *schema_word_name(const struct schema_field *f, int32_t number);
/* Writes "execution.fills.price", and returns ret. */
const char *schema_path(char ret[SCHEMA_PATH_BYTES], const struct schema_field *f);

/* --- making and storing ----------------------------------------------------------------------- */

/* A schema without fields, or NULL without memory. */
struct schema *schema_make(uint32_t type, const char *name, const char *message);
/* Copies a text into the schema, with a NUL. Returns NULL if there is no room. */
const char *schema_keep(struct schema *s, const char *text, size_t bytes);
/* Appends a field with a copy of the name. Returns NULL if there is no room. */
struct schema_field *schema_add(struct schema *s, const struct schema_field *parent,
                                const char *name, size_t bytes);
/* Appends a value to an enum; no other field may have got one since its first. False: no room. */
bool schema_add_word(struct schema *s, struct schema_field *f, const char *name, size_t bytes,
                     int32_t number);
/* Gives a field with its kind a declared default, with a copy of a text. False: no room. */
bool schema_declare(struct schema *s, struct schema_field *f, struct body_cell value);
/* Have two revisions of a field the same declared default, or both none? */
bool schema_declare_alike(const struct schema_field *a, const struct schema_field *b);
/* Checks the fields, and links them. Returns 0, or -EINVAL and a sentence that names a field. */
[[nodiscard]] int schema_finish(struct schema *s, char error[SCHEMA_ERROR_BYTES]);

/* Reads and finishes a stored schema. Returns 0, -EINVAL with a sentence, or -ENOMEM. */
int schema_read(struct schema **ret, const char *json, char error[SCHEMA_ERROR_BYTES]);
/* Reads only the beginning of what schema_write() has written, and needs no memory. NULL and any
 * other text give zeros. */
struct schema_head {
    uint32_t revision, type;
};
struct schema_head schema_head(const char *json);
/* Returns 0, -ENOMEM, or -EMSGSIZE if it has more than SCHEMA_BYTES_MAX. */
[[nodiscard]] int schema_write(char ret[SCHEMA_BYTES_MAX + 1], const struct schema *s);

#endif
