/*
 * schema.c - builds the tree of a schema, checks it, and finds its fields.
 */
#include "schema/schema.h"

#include <assert.h>
#include <ctype.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/distance.h"
#include "base/protobuf/wire.h"
#include "base/text_fault.h"
#include "schema/body.h"

#define NUMBER_MAX  ((1u << 29) - 1)
#define VALUE_BYTES 64u /* of a declared default count as one value */

static const struct {
    const char *name;
    uint8_t wire;
    const char *wrapper; /* Google's message for such a value, if there is one */
} kinds[SCHEMA_KINDS] = {
    [SCHEMA_DOUBLE] = { "double", WIRE_FIXED64, "DoubleValue" },
    [SCHEMA_FLOAT] = { "float", WIRE_FIXED32, "FloatValue" },
    [SCHEMA_INT64] = { "int64", WIRE_VARINT, "Int64Value" },
    [SCHEMA_UINT64] = { "uint64", WIRE_VARINT, "UInt64Value" },
    [SCHEMA_INT32] = { "int32", WIRE_VARINT, "Int32Value" },
    [SCHEMA_FIXED64] = { "fixed64", WIRE_FIXED64, NULL },
    [SCHEMA_FIXED32] = { "fixed32", WIRE_FIXED32, NULL },
    [SCHEMA_BOOL] = { "bool", WIRE_VARINT, "BoolValue" },
    [SCHEMA_STRING] = { "string", WIRE_LENGTH, "StringValue" },
    [SCHEMA_TIMESTAMP] = { "Timestamp", WIRE_LENGTH, NULL },
    [SCHEMA_MESSAGE] = { "message", WIRE_LENGTH, NULL },
    [SCHEMA_BYTES] = { "bytes", WIRE_LENGTH, "BytesValue" },
    [SCHEMA_UINT32] = { "uint32", WIRE_VARINT, "UInt32Value" },
    [SCHEMA_ENUM] = { "enum", WIRE_VARINT, NULL },
    [SCHEMA_SFIXED32] = { "sfixed32", WIRE_FIXED32, NULL },
    [SCHEMA_SFIXED64] = { "sfixed64", WIRE_FIXED64, NULL },
    [SCHEMA_SINT32] = { "sint32", WIRE_VARINT, NULL },
    [SCHEMA_SINT64] = { "sint64", WIRE_VARINT, NULL },
};

const char *schema_kind_name(const struct schema_field *f)
{
    assert(f->kind >= SCHEMA_DOUBLE && f->kind < SCHEMA_KINDS);
    return f->form == SCHEMA_DURATION  ? "Duration"
           : f->form == SCHEMA_WRAPPER ? kinds[f->kind].wrapper
                                       : kinds[f->kind].name;
}

unsigned schema_kind_wire(enum schema_kind kind) { return kinds[kind].wire; }

bool schema_take_well_known(struct schema_field *f, const char *name)
{
    if (strcmp(name, "Timestamp") == 0) {
        f->kind = SCHEMA_TIMESTAMP;
    } else if (strcmp(name, "Duration") == 0) {
        f->kind = SCHEMA_INT64;
        f->form = SCHEMA_DURATION;
    }
    for (uint8_t kind = SCHEMA_DOUBLE; kind < SCHEMA_KINDS; kind++) {
        if (kinds[kind].wrapper != NULL && strcmp(name, kinds[kind].wrapper) == 0) {
            f->kind = kind;
            f->form = SCHEMA_WRAPPER;
        }
    }
    return f->kind != SCHEMA_MESSAGE;
}

bool schema_has_forms_or_defaults(const struct schema *s)
{
    for (const struct schema_field *f = s->field; f < s->field + s->fields; f++)
        if (f->form != SCHEMA_BARE || f->declared.data != NULL)
            return true;
    return false;
}

/* --- finding fields --------------------------------------------------------------------------- */

static bool has_had_name(const struct schema_field *f, const char *name, size_t bytes)
{
    for (const char *at = f->former; *at != '\0'; at += *at == ' ') {
        const size_t n = strcspn(at, " ");

        if (n == bytes && memcmp(at, name, n) == 0)
            return true;
        at += n;
    }
    return false;
}

const struct schema_field *schema_named(const struct schema_field *message, const char *name,
                                        size_t bytes)
{
    for (unsigned i = 0; i < message->children; i++)
        if (message->child[i]->name_bytes == bytes &&
            memcmp(message->child[i]->name, name, bytes) == 0)
            return message->child[i];
    for (unsigned i = 0; i < message->children; i++)
        if (has_had_name(message->child[i], name, bytes))
            return message->child[i];
    return NULL;
}

/* The name in small letters, without underscores. */
static const char *plain_name(char ret[SCHEMA_NAME_MAX + 2], const char *name, size_t bytes)
{
    size_t n = 0;

    for (size_t i = 0; i < bytes && n <= SCHEMA_NAME_MAX; i++)
        if (name[i] != '_')
            ret[n++] = name[i] != '\0' ? (char)tolower((unsigned char)name[i]) : '?';
    ret[n] = '\0';
    return ret;
}

const struct schema_field *schema_named_loosely(const struct schema_field *message,
                                                const char *name, size_t bytes)
{
    const struct schema_field *found = schema_named(message, name, bytes);
    char wanted[SCHEMA_NAME_MAX + 2], known[SCHEMA_NAME_MAX + 2];

    if (found != NULL)
        return found;
    plain_name(wanted, name, bytes);
    for (unsigned i = 0; i < message->children; i++) {
        const struct schema_field *f = message->child[i];

        if (strcmp(wanted, plain_name(known, f->name, f->name_bytes)) != 0)
            continue;
        if (found != NULL)
            return NULL;
        found = f;
    }
    return found;
}

const struct schema_field *schema_nearest(const struct schema_field *message, const char *name,
                                          size_t bytes)
{
    char wanted[SCHEMA_NAME_MAX + 2], known[SCHEMA_NAME_MAX + 2];
    const struct schema_field *best = NULL;
    uint32_t least = UINT32_MAX;

    assert(message->children > 0);
    plain_name(wanted, name, bytes);
    for (unsigned i = 0; i < message->children; i++) {
        const struct schema_field *f = message->child[i];
        const uint32_t distance = name_distance(wanted, plain_name(known, f->name, f->name_bytes));

        if (best == NULL || distance < least) {
            least = distance;
            best = f;
        }
    }
    return best;
}

size_t schema_name_bytes(const char *path, const char *end)
{
    return (size_t)(((const char *)memchr(path, '.', (size_t)(end - path)) ?: end) - path);
}

size_t schema_step_bytes(const struct schema_field *in, const char *path, const char *end)
{
    return in->label == SCHEMA_MAP && schema_is_scalar(in->child[1]) ? (size_t)(end - path)
                                                                     : schema_name_bytes(path, end);
}

static int by_word_number(const void *a, const void *b)
{
    const struct schema_word *x = a, *y = b;

    return (x->number > y->number) - (x->number < y->number);
}

/* Aliases keep the order in which they were added. */
static int by_word_number_and_age(const void *a, const void *b)
{
    const struct schema_word *x = a, *y = b;

    return by_word_number(a, b) ?: (x->name > y->name) - (x->name < y->name);
}

const char *schema_word_name(const struct schema_field *f, int32_t number)
{
    const struct schema_word wanted = { .number = number };
    const struct schema_word *found =
        (uint32_t)number < f->words && f->word[number].number == number
            ? &f->word[number]
            : bsearch(&wanted, f->word, f->words, sizeof wanted, by_word_number);

    return found != NULL ? found->name : NULL;
}

const char *schema_path(char ret[SCHEMA_PATH_BYTES], const struct schema_field *f)
{
    const size_t at = f->parent != NULL ? strlen(schema_path(ret, f->parent)) : 0;

    snprintf(ret + at, SCHEMA_PATH_BYTES - at, "%s%s", f->parent != NULL ? "." : "", f->name);
    return ret;
}

/* --- making ----------------------------------------------------------------------------------- */

const char *schema_keep(struct schema *s, const char *text, size_t bytes)
{
    char *to = s->text + s->text_bytes;

    if (bytes >= sizeof s->text - s->text_bytes)
        return NULL;
    *(char *)mempcpy(to, text, bytes) = '\0';
    s->text_bytes += (uint32_t)bytes + 1;
    return to;
}

struct schema_field *schema_add(struct schema *s, const struct schema_field *parent,
                                const char *name, size_t bytes)
{
    const char *kept = s->fields <= SCHEMA_FIELDS_MAX ? schema_keep(s, name, bytes) : NULL;

    if (kept == NULL)
        return NULL;
    s->field[s->fields] = (struct schema_field){ .name = kept, .former = "", .parent = parent };
    return &s->field[s->fields++];
}

bool schema_add_word(struct schema *s, struct schema_field *f, const char *name, size_t bytes,
                     int32_t number)
{
    const char *kept = s->words < SCHEMA_WORDS_MAX ? schema_keep(s, name, bytes) : NULL;

    if (kept == NULL)
        return false;
    if (f->words == 0)
        f->word = &s->word[s->words];
    assert(f->word + f->words == &s->word[s->words]);
    s->word[s->words++] = (struct schema_word){ kept, number };
    f->words++;
    return true;
}

/* A reader may load 16 bytes beyond a text (base/protobuf/event_vectors.h). */
bool schema_declare(struct schema *s, struct schema_field *f, struct body_cell value)
{
    const char *kept =
        schema_keep(s, (const char *)value.data, schema_is_text(f) ? value.number : 0);

    f->declared = (struct body_cell){ value.number, (const uint8_t *)kept };
    return kept != NULL && sizeof s->text - s->text_bytes >= 16;
}

bool schema_declare_alike(const struct schema_field *a, const struct schema_field *b)
{
    const struct body_cell x = a->declared, y = b->declared;

    if (x.data == NULL || y.data == NULL)
        return x.data == y.data;
    return a->wire == b->wire && x.number == y.number &&
           (!schema_is_text(a) || memcmp(x.data, y.data, x.number) == 0);
}

struct schema *schema_make(uint32_t type, const char *name, const char *message)
{
    struct schema *s = malloc(sizeof *s);

    if (s == NULL)
        return NULL;
    memset(s, 0, offsetof(struct schema, field));
    s->type = type;
    s->message = schema_keep(s, message, strnlen(message, SCHEMA_BYTES_MAX));
    schema_add(s, NULL, name, strnlen(name, SCHEMA_BYTES_MAX));
    s->field[0].kind = SCHEMA_MESSAGE;
    s->field[0].label = SCHEMA_OPTIONAL;
    return s;
}

/* Such a name needs no escapes in JSON or CSV, and a spreadsheet does not compute it. */
static bool is_name(const char *name)
{
    static const char letters[] = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_";
    const size_t bytes = strspn(name, letters);

    return name[bytes] == '\0' && bytes - 1 < SCHEMA_NAME_MAX && !isdigit((unsigned char)name[0]);
}

static bool is_map_entry(const struct schema_field *f)
{
    const unsigned no_keys = 1u << SCHEMA_DOUBLE | 1u << SCHEMA_FLOAT | 1u << SCHEMA_TIMESTAMP |
                             1u << SCHEMA_MESSAGE | 1u << SCHEMA_BYTES | 1u << SCHEMA_ENUM;

    return f->children == 2 && f->child[1]->number == 2 && f->child[0]->label == SCHEMA_PLAIN &&
           f->child[1]->label == SCHEMA_PLAIN && (no_keys >> f->child[0]->kind & 1) == 0 &&
           f->child[0]->form == SCHEMA_BARE;
}

static bool has_valid_form(const struct schema_field *f)
{
    return f->form == SCHEMA_BARE ||
           (f->form == SCHEMA_WRAPPER && kinds[f->kind].wrapper != NULL) ||
           (f->form == SCHEMA_DURATION && f->kind == SCHEMA_INT64);
}

/* Returns what is wrong with a linked field, or NULL. */
static const char *fault_of(const struct schema_field *f)
{
    const struct schema_field *parent = f->parent;
    const bool is_message =
        f->kind == SCHEMA_MESSAGE || f->kind == SCHEMA_TIMESTAMP || f->form != SCHEMA_BARE;

    if (f->depth > SCHEMA_DEPTH_MAX)
        return "is nested more than 8 deep";
    if (f->kind == SCHEMA_MESSAGE && f->children == 0)
        return "is a message without fields, which no column can hold";
    if (f->number - 1 >= NUMBER_MAX ||
        (f->place > 0 && parent->child[f->place - 1]->number == f->number))
        return "has no number of its own";
    if (schema_named(parent, f->name, f->name_bytes) != f)
        return "has the name of another field";
    for (uint32_t i = 0; i < f->words; i++)
        if (!is_name(f->word[i].name) ||
            (i > 0 && f->word[i - 1].number == f->word[i].number && f->schema->revision > 0))
            return "has an enum value whose name is longer than 64 bytes, or is not valid";
    if (f->label > SCHEMA_MAP || (f->label == SCHEMA_MAP && !is_map_entry(f)) ||
        (is_message && f->label == SCHEMA_PLAIN && parent->label != SCHEMA_MAP) ||
        (f->oneof != 0 && f->label != SCHEMA_OPTIONAL) || parent->kind != SCHEMA_MESSAGE ||
        (f->kind == SCHEMA_ENUM) != (f->words > 0) || f->id >> SCHEMA_ID_BITS != 0 ||
        !has_valid_form(f))
        return "is no valid field";
    if (f->declared.data != NULL && (is_message || f->label != SCHEMA_OPTIONAL || f->oneof != 0 ||
                                     !body_check_field(&(struct body_check){ 0 }, f, f->declared)))
        return "has a default that is no value of its type";
    return NULL;
}

static int by_parent_and_number(const void *a, const void *b)
{
    const struct schema_field *x = *(const struct schema_field *const *)a;
    const struct schema_field *y = *(const struct schema_field *const *)b;

    if (x->parent != y->parent)
        return x->parent < y->parent ? -1 : 1;
    return (x->number > y->number) - (x->number < y->number);
}

static void link_children(struct schema *s)
{
    for (uint32_t i = 1; i < s->fields; i++)
        s->children[i - 1] = &s->field[i];
    qsort(s->children, s->fields - 1, sizeof *s->children, by_parent_and_number);
    for (uint32_t i = 0; i + 1 < s->fields; i++) {
        struct schema_field *f = &s->field[s->children[i] - s->field];
        struct schema_field *parent = &s->field[f->parent - s->field];

        if (parent->children == 0)
            parent->child = &s->children[i];
        f->place = parent->children++;
        parent->own_values += 1 + (schema_is_text(f) ? f->declared.number / VALUE_BYTES : 0);
        parent->has_declared |= f->declared.data != NULL;
    }
}

int schema_finish(struct schema *s, char error[SCHEMA_ERROR_BYTES])
{
    char path[SCHEMA_PATH_BYTES];

    for (struct schema_field *f = s->field; f < s->field + s->fields; f++) {
        assert(f == s->field || (f->parent >= s->field && f->parent < f));
        if (!is_name(f->name) || f->kind < SCHEMA_DOUBLE || f->kind >= SCHEMA_KINDS)
            return text_refuse(error, SCHEMA_ERROR_BYTES,
                               "%.80s needs a type, and a name of at most %u letters, digits and "
                               "underscores",
                               f->name, SCHEMA_NAME_MAX);
        f->schema = s;
        f->children = f->own_values = 0;
        f->has_declared = false;
        f->name_bytes = (uint8_t)strlen(f->name);
        f->depth = f->parent != NULL ? f->parent->depth + (f->parent->depth < UINT8_MAX) : 0;
        f->wire = f->form == SCHEMA_BARE ? kinds[f->kind].wire : WIRE_LENGTH;
        if (f->words > 0)
            qsort(&s->word[f->word - s->word], f->words, sizeof *f->word, by_word_number_and_age);
    }
    link_children(s);
    for (const struct schema_field *f = s->field + 1; f < s->field + s->fields; f++)
        if (fault_of(f) != NULL)
            return text_refuse(error, SCHEMA_ERROR_BYTES, "%.300s %s", schema_path(path, f),
                               fault_of(f));
    return 0;
}
