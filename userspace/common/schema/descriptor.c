/*
 * descriptor.c - see descriptor.h. It lists all messages and enums of the set by their full names,
 * and then expands one message. The tags are those of Google's FileDescriptorProto and its parts.
 */
#include "schema/descriptor.h"

#include <ctype.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/alloc.h"
#include "base/distance.h"
#include "base/protobuf/field_walk.h"
#include "base/text_fault.h"

#define FULL_NAME_BYTES 256u
#define TYPES_MAX       65536u
#define NAMES_LISTED    6u
#define WELL_KNOWN      ".google.protobuf."

enum { SET_FILE = 1, ANY_NAME = 1 };
enum { FILE_PACKAGE = 2, FILE_MESSAGE = 4, FILE_ENUM = 5, FILE_SYNTAX = 12 };
enum { MESSAGE_FIELD = 2, MESSAGE_MESSAGE, MESSAGE_ENUM, MESSAGE_OPTIONS = 7, IS_MAP_ENTRY = 7 };
enum { FIELD_NUMBER = 3, FIELD_LABEL, FIELD_TYPE, FIELD_TYPE_NAME, FIELD_DEFAULT, FIELD_ONEOF = 9 };
enum { FIELD_IS_OPTIONAL = 17, LABEL_REPEATED = 3, TYPE_GROUP = 10 };
enum { ENUM_VALUE = 2, VALUE_NUMBER = 2 };

/* A message or an enum. */
struct type {
    char name[FULL_NAME_BYTES]; /* with a point at its beginning */
    struct field is, syntax;
    bool is_enum, is_nested, is_map_entry;
    bool is_open;                       /* it is being expanded */
    const struct schema_field *used_by; /* an enum's first field, whose values the others share */
};

struct reading {
    struct type *type;
    size_t types, room;
    struct schema *s;
    bool is_malformed;
    char *error;
};

#define REFUSE(r, ...) text_refuse((r)->error, SCHEMA_ERROR_BYTES, __VA_ARGS__)

/* --- the bytes -------------------------------------------------------------------------------- */

static struct field_walk walk(struct field in)
{
    struct field_walk w;

    field_walk_init(&w, in.data, in.bytes);
    return w;
}

/* Finds the next field with this tag. One that is no text or message has an empty text. */
static bool next(struct reading *r, struct field_walk *w, uint32_t tag, struct field *ret)
{
    int e;

    while ((e = field_walk_next(w, ret)) > 0 && ret->tag != tag)
        continue;
    r->is_malformed |= e < 0;
    if (e <= 0)
        *ret = (struct field){ .tag = 0 };
    if (ret->wire != PB_WT_STRING)
        *ret = (struct field){ ret->tag, ret->wire, ret->value, (const uint8_t *)"", 0 };
    return e > 0;
}

/* The first field with this tag. One that is absent has the tag 0, and is empty. */
static struct field member(struct reading *r, struct field in, uint32_t tag)
{
    struct field_walk w = walk(in);
    struct field f;

    next(r, &w, tag, &f);
    return f;
}

static bool is_text(struct field f, const char *text)
{
    return f.bytes == strlen(text) && memcmp(f.data, text, f.bytes) == 0;
}

/* Returns a name that is fit for a terminal. No valid file has another one. */
static struct field name_of(struct reading *r, struct field in, uint32_t tag)
{
    struct field f = member(r, in, tag);

    for (size_t i = 0; i < f.bytes; i++) {
        if (f.data[i] <= ' ' || f.data[i] > '~') {
            r->is_malformed = true;
            f.bytes = i;
        }
    }
    return f;
}

/* --- the list of types ------------------------------------------------------------------------ */

static int join(struct reading *r, char ret[FULL_NAME_BYTES], const char *scope, struct field name)
{
    if (strlen(scope) + 1 + name.bytes >= FULL_NAME_BYTES)
        return REFUSE(r, "a full name in the descriptor set has more than %u bytes",
                      FULL_NAME_BYTES - 2);
    snprintf(ret, FULL_NAME_BYTES, "%s.%.*s", scope, (int)name.bytes, name.data);
    return 0;
}

/* Lists the enums or the messages of a file or of a message. The longest name limits the depth. */
static int list_types(struct reading *r, struct field in, uint32_t tag, bool are_enums,
                      const char *scope, struct field syntax)
{
    struct type t = { .syntax = syntax, .is_enum = are_enums, .is_nested = in.tag != SET_FILE };
    int e = 0;

    for (struct field_walk w = walk(in); e == 0 && next(r, &w, tag, &t.is);) {
        if (r->types == TYPES_MAX)
            return REFUSE(r, "the descriptor set has more than %u messages and enums", TYPES_MAX);
        if (!ALLOC_GROW(r->type, r->room, r->types + 1))
            return -ENOMEM;
        e = join(r, t.name, scope, name_of(r, t.is, ANY_NAME));
        t.is_map_entry =
            !are_enums && member(r, member(r, t.is, MESSAGE_OPTIONS), IS_MAP_ENTRY).value != 0;
        r->type[r->types++] = t;
        if (e == 0 && !are_enums)
            e = list_types(r, t.is, MESSAGE_MESSAGE, false, t.name, syntax)
                    ?: list_types(r, t.is, MESSAGE_ENUM, true, t.name, syntax);
    }
    return e;
}

static int list_files(struct reading *r, struct field set)
{
    struct field file;
    int e = 0;

    for (struct field_walk w = walk(set); e == 0 && next(r, &w, SET_FILE, &file);) {
        const struct field package = name_of(r, file, FILE_PACKAGE);
        const struct field syntax = member(r, file, FILE_SYNTAX);
        char scope[FULL_NAME_BYTES] = "";

        e = (package.bytes > 0 ? join(r, scope, "", package) : 0)
                ?: list_types(r, file, FILE_MESSAGE, false, scope, syntax)
                ?: list_types(r, file, FILE_ENUM, true, scope, syntax);
    }
    return e;
}

static bool is_well_known(const char *name)
{
    return strncmp(name, WELL_KNOWN, strlen(WELL_KNOWN)) == 0;
}

static bool is_users_message(const struct type *t)
{
    return !t->is_enum && !t->is_map_entry && !is_well_known(t->name);
}

/* Does the name end with the one that the user has given? NULL fits all that are not nested. */
static bool ends_with(const struct type *t, const char *end)
{
    const size_t bytes = strlen(t->name), n = end != NULL ? strlen(end) : 0;

    return end == NULL ? !t->is_nested
                       : (n < bytes && t->name[bytes - n - 1] == '.' &&
                          strcmp(t->name + bytes - n, end) == 0);
}

/* Appends the messages with this end to the sentence. */
static int name_messages(struct reading *r, const char *end)
{
    unsigned n = 0;

    for (const struct type *t = r->type; t < r->type + r->types && n <= NAMES_LISTED; t++) {
        const size_t at = strlen(r->error);

        if (!is_users_message(t) || !ends_with(t, end))
            continue;
        snprintf(r->error + at, SCHEMA_ERROR_BYTES - at, "%s %s", n > 0 ? "," : "",
                 n < NAMES_LISTED ? t->name + 1 : "...");
        n++;
    }
    return -EINVAL;
}

static int find_message(struct reading *r, const char *name, struct type **ret)
{
    const char *const last = name != NULL && strchr(name, '.') ? strrchr(name, '.') + 1 : name;
    const struct type *nearest = NULL;
    uint32_t found = 0, all = 0, least = UINT32_MAX;

    for (size_t i = 0; i < r->types; i++) {
        struct type *t = &r->type[i];

        if (!is_users_message(t))
            continue;
        const uint32_t far = name != NULL ? name_distance(last, strrchr(t->name, '.') + 1) : 0;

        all++;
        nearest = far < least ? t : nearest;
        least = far < least ? far : least;
        if (ends_with(t, name)) {
            *ret = t;
            found++;
        }
        if (name != NULL && strcmp(t->name + (name[0] != '.'), name) == 0) {
            *ret = t;
            return 0;
        }
    }
    if (found == 1)
        return 0;
    if (all == 0)
        return REFUSE(r, "the file has no message");
    if (found > 1)
        REFUSE(r, "name one of these messages:");
    else if (all <= NAMES_LISTED)
        REFUSE(r, "there is no message %.100s; the file has", name);
    else
        return REFUSE(r, "there is no message %.100s; the nearest one is %s", name,
                      nearest->name + 1);
    return name_messages(r, found > 1 ? name : NULL);
}

/* --- the tree --------------------------------------------------------------------------------- */

static int refuse_field(struct reading *r, const struct schema_field *f, const char *before,
                        const char *type, const char *after)
{
    char path[SCHEMA_PATH_BYTES];

    return REFUSE(r, "%.150s %s%.100s%s", schema_path(path, f), before, type, after);
}

static int add_words(struct reading *r, struct schema_field *f, struct type *t)
{
    struct field value;

    if (t->used_by != NULL) {
        f->word = t->used_by->word;
        f->words = t->used_by->words;
        return 0;
    }
    t->used_by = f;
    for (struct field_walk w = walk(t->is); next(r, &w, ENUM_VALUE, &value);) {
        const struct field name = name_of(r, value, ANY_NAME);

        if (!schema_add_word(r->s, f, (const char *)name.data, name.bytes,
                             (int32_t)member(r, value, VALUE_NUMBER).value))
            return refuse_field(r, f, "has the enum ", t->name + 1, ", which is too large");
    }
    return 0;
}

static int add_fields(struct reading *r, struct schema_field *message, struct type *t);

/* Gives a field the values of its enum, or the fields of its message. */
static int add_type(struct reading *r, struct schema_field *f, struct field type_name)
{
    char name[FULL_NAME_BYTES] = ".";
    struct type *t = r->type;

    if (type_name.bytes > 0)
        snprintf(name, sizeof name, "%.*s", (int)type_name.bytes, type_name.data);
    if (f->kind == SCHEMA_MESSAGE && is_well_known(name) &&
        schema_take_well_known(f, name + strlen(WELL_KNOWN)))
        return 0;
    if (is_well_known(name))
        return refuse_field(
            r, f, "is a ", name + 1,
            "; of Google's types, only Timestamp, Duration and the wrappers are supported");
    while (t < r->type + r->types && strcmp(t->name, name) != 0)
        t++;
    if (t == r->type + r->types || t->is_enum != (f->kind == SCHEMA_ENUM))
        return refuse_field(r, f, "is a ", name + 1,
                            ", which the descriptor set lacks: give protoc --include_imports");
    if (t->is_map_entry)
        f->label = SCHEMA_MAP;
    return t->is_enum ? add_words(r, f, t) : add_fields(r, f, t);
}

/* --- declared defaults ------------------------------------------------------------------------ */

/* protoc writes a default of bytes with C's escapes: in octal, or a letter for a control character.
 * Replaces them in a terminated text, and returns its new length. */
static size_t unescape(char *text)
{
    static const char letters[] = "abfnrtv", controls[] = "\a\b\f\n\r\t\v";
    char *to = text;

    for (const char *at = text; *at != '\0'; to++) {
        unsigned number;
        int n = 1;

        if (*at != '\\' || *++at == '\0') {
            *to = *at;
            n = *at != '\0';
        } else if (isdigit((unsigned char)*at) ? sscanf(at, "%3o%n", &number, &n) == 1
                                               : sscanf(at, "x%2x%n", &number, &n) == 1) {
            *to = (char)number;
        } else {
            *to = strchr(letters, *at) != NULL ? controls[strchr(letters, *at) - letters] : *at;
        }
        at += n;
    }
    return (size_t)(to - text);
}

/* Reads the text of a number, a bool or an enum's value into the number on the wire. */
static bool read_default(const struct schema_field *f, const char *text, uint64_t *ret)
{
    const bool is_signed = f->kind != SCHEMA_UINT64 && f->kind != SCHEMA_FIXED64;
    char *end = NULL;

    for (uint32_t i = 0; i < f->words; i++) {
        *ret = (uint64_t)f->word[i].number;
        if (strcmp(f->word[i].name, text) == 0)
            return true;
    }
    *ret = f->kind == SCHEMA_BOOL && strcmp(text, "true") == 0;
    if (f->kind == SCHEMA_ENUM || f->kind == SCHEMA_BOOL)
        return f->kind == SCHEMA_BOOL && (*ret == 1 || strcmp(text, "false") == 0);
    errno = 0;
    if (f->kind == SCHEMA_FLOAT)
        memcpy(ret, &(float){ strtof(text, &end) }, sizeof(float));
    else if (f->kind == SCHEMA_DOUBLE)
        memcpy(ret, &(double){ strtod(text, &end) }, sizeof(double));
    else
        *ret = is_signed ? (uint64_t)strtoll(text, &end, 0) : strtoull(text, &end, 0);
    if (f->kind == SCHEMA_SINT32 || f->kind == SCHEMA_SINT64)
        *ret = *ret << 1 ^ -(*ret >> 63);
    if (f->kind == SCHEMA_SFIXED32)
        *ret = (uint32_t)*ret;
    return end > text && *end == '\0' && (errno == 0 || schema_is_real(f));
}

/* A member of a oneof gets none, because its value also tells which member the message has. */
static int add_default(struct reading *r, struct schema_field *f, struct field declared)
{
    char text[SCHEMA_BYTES_MAX / 2];
    struct body_cell value = { declared.bytes, (const uint8_t *)text };

    if (declared.tag == 0 || f->oneof != 0)
        return 0;
    if (declared.bytes >= sizeof text)
        return refuse_field(r, f, "has a default that is too long", "", "");
    *(char *)mempcpy(text, declared.data, declared.bytes) = '\0';
    if (f->kind == SCHEMA_BYTES)
        value.number = unescape(text);
    else if (f->kind != SCHEMA_STRING && !read_default(f, text, &value.number))
        return refuse_field(r, f, "has a default that is no value of its type", "", "");
    return schema_declare(r->s, f, value)
               ? 0
               : refuse_field(r, f, "has a default that is too long", "", "");
}

/* --- fields ----------------------------------------------------------------------------------- */

static int add_field(struct reading *r, struct schema_field *f, const struct type *in,
                     struct field is)
{
    const uint64_t kind = member(r, is, FIELD_TYPE).value;
    const uint64_t number = member(r, is, FIELD_NUMBER).value;
    const struct field oneof = member(r, is, FIELD_ONEOF);
    const bool has_presence =
        oneof.tag != 0 || kind == SCHEMA_MESSAGE || !is_text(in->syntax, "proto3");

    if (kind == TYPE_GROUP)
        return refuse_field(r, f, "is a group, which is not supported: make it a message", "", "");
    if (kind - 1 >= SCHEMA_KINDS - 1 || number > UINT32_MAX || oneof.value >= UINT8_MAX)
        return refuse_field(r, f, "is no valid field", "", "");
    f->kind = (uint8_t)kind;
    f->number = (uint32_t)number;
    f->label = member(r, is, FIELD_LABEL).value == LABEL_REPEATED ? SCHEMA_REPEATED
               : has_presence && !in->is_map_entry                ? SCHEMA_OPTIONAL
                                                                  : SCHEMA_PLAIN;
    /* protoc puts each `optional` of proto3 into a oneof of its own. */
    if (oneof.tag != 0 && member(r, is, FIELD_IS_OPTIONAL).value == 0)
        f->oneof = (uint8_t)(oneof.value + 1);
    const int e = kind == SCHEMA_MESSAGE || kind == SCHEMA_ENUM
                      ? add_type(r, f, name_of(r, is, FIELD_TYPE_NAME))
                      : 0;

    return e ?: add_default(r, f, member(r, is, FIELD_DEFAULT));
}

static int add_fields(struct reading *r, struct schema_field *message, struct type *t)
{
    struct field is;
    int e = 0;

    if (t->is_open)
        return refuse_field(r, message, "is a ", t->name + 1,
                            " within itself; recursive messages are not supported");
    if (t->syntax.bytes > 0 && !is_text(t->syntax, "proto2") && !is_text(t->syntax, "proto3"))
        return refuse_field(r, message, "is a ", t->name + 1,
                            ", whose file uses editions; only proto2 and proto3 are supported");
    if (member(r, t->is, MESSAGE_FIELD).tag == 0)
        return refuse_field(r, message, "is a ", t->name + 1,
                            ", which has no fields, so no column can hold it");
    if (message->depth == SCHEMA_DEPTH_MAX)
        return refuse_field(r, message, "has fields that are nested more than 8 deep", "", "");
    t->is_open = true;
    for (struct field_walk w = walk(t->is); e == 0 && next(r, &w, MESSAGE_FIELD, &is);) {
        const struct field name = name_of(r, is, ANY_NAME);
        struct schema_field *f = schema_add(r->s, message, (const char *)name.data, name.bytes);

        if (f == NULL)
            return REFUSE(r,
                          "%.200s is too large: a schema has at most %u fields, and a nested "
                          "message counts wherever it is used",
                          r->s->message, SCHEMA_FIELDS_MAX);
        f->depth = message->depth + 1;
        e = add_field(r, f, t, is);
    }
    t->is_open = false;
    return e;
}

int descriptor_read(struct schema **ret, const void *set, size_t bytes, const char *name,
                    const char *message, char error[SCHEMA_ERROR_BYTES])
{
    struct reading r = { .error = error };
    struct type *t = NULL;
    int e = bytes <= DESCRIPTOR_BYTES_MAX
                ? list_files(&r, (struct field){ .data = set, .bytes = bytes })
                : REFUSE(&r, "a descriptor set has at most %u MiB", DESCRIPTOR_BYTES_MAX >> 20);

    if (e == 0)
        e = find_message(&r, message, &t);
    if (e == 0 && (r.s = schema_make(0, name, t->name + 1)) == NULL)
        e = -ENOMEM;
    if (e == 0)
        e = add_fields(&r, r.s->field, t) ?: schema_finish(r.s, error);
    if (r.is_malformed)
        e = REFUSE(&r, "that is neither a .proto file nor a descriptor set, as `protoc "
                       "--include_imports -o FILE` or `buf build -o FILE.binpb` writes it: the "
                       "file must be binary, and not JSON or compressed");
    free(r.type);
    if (e == 0)
        *ret = r.s;
    else
        free(r.s);
    return e;
}
