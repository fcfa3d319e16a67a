/*
 * misread.c - see misread.h. In its functions, `own` is a field of the event's schema, and `other`
 * is one of the schema that is to read the event.
 */
#include "schema/misread.h"

#include <assert.h>
#include <stdio.h>
#include <string.h>

#include "base/text_fault.h"
#include "proto/event.pb.h"
#include "schema/body.h"
#include "schema/evolve.h"

#define TELL(ret, ...) (text_refuse(ret, MISREAD_BYTES, __VA_ARGS__) < 0)

/* Have the two ever had a name in common? If two histories give a free number to fields with the
 * same type, only this tells them from a field that was renamed. */
static bool share_a_name(const struct schema_field *own, const struct schema_field *other)
{
    if (strcmp(own->name, other->name) == 0 ||
        schema_named(other->parent, own->name, own->name_bytes) == other)
        return true;
    for (const char *at = own->former; *at != '\0'; at += *at == ' ') {
        const size_t n = strcspn(at, " ");

        if (schema_named(other->parent, at, n) == other)
            return true;
        at += n;
    }
    return false;
}

/* Are they revisions of one field? `other` has the same number, or is NULL. */
static bool is_same_field(const struct schema_field *own, const struct schema_field *other)
{
    return other != NULL && share_a_name(own, other) &&
           (schema_may_become(own, other) || schema_may_become(other, own));
}

static bool misreads_word(const struct schema_field *own, const struct schema_field *other,
                          int32_t number, char ret[MISREAD_BYTES])
{
    const char *const word = schema_word_name(own, number);
    const char *const read = schema_word_name(other, number);
    char path[SCHEMA_PATH_BYTES];

    if (word != NULL && read != NULL && strcmp(word, read) != 0)
        return TELL(ret, "the value %s of %.100s would be read as %s", word, schema_path(path, own),
                    read);
    for (uint32_t i = 0; word != NULL && read == NULL && i < other->words; i++)
        if (strcmp(other->word[i].name, word) == 0)
            return TELL(ret, "the value %s of %.100s would have the number %d, not %d", word,
                        schema_path(path, own), other->word[i].number, number);
    return false;
}

static bool misreads_message(const struct schema_field *own, const struct schema_field *other,
                             struct wire w, char ret[MISREAD_BYTES]);

/* `value` has the bytes after the field's tag, without a length. */
static bool misreads_field(const struct schema_field *own, const struct schema_field *other_message,
                           struct wire value, char ret[MISREAD_BYTES])
{
    const struct schema_field *other = schema_numbered(other_message, own->number);
    char path[SCHEMA_PATH_BYTES], type[SCHEMA_TYPE_BYTES], other_type[SCHEMA_TYPE_BYTES];

    if (other == NULL) {
        other = schema_named(other_message, own->name, own->name_bytes);
        return other != NULL && TELL(ret, "%.150s would be read from the number %u, not from %u",
                                     schema_path(path, own), other->number, own->number);
    }
    if (!is_same_field(own, other))
        return TELL(ret, "%.100s (%s, number %u) would be read as %s %s", schema_path(path, own),
                    schema_type_text(type, own), own->number, schema_type_text(other_type, other),
                    other->name);
    for (uint64_t number; own->kind == SCHEMA_ENUM && wire_varint(&value, &number);)
        if (misreads_word(own, other, (int32_t)number, ret))
            return true;
    return own->kind == SCHEMA_MESSAGE && misreads_message(own, other, value, ret);
}

static bool misreads_message(const struct schema_field *own, const struct schema_field *other,
                             struct wire w, char ret[MISREAD_BYTES])
{
    const struct body_cell message = { wire_left(&w), w.at };
    char path[SCHEMA_PATH_BYTES];
    uint32_t number;
    unsigned type;

    assert(own->kind == SCHEMA_MESSAGE && other->kind == SCHEMA_MESSAGE);
    while (wire_tag(&w, &number, &type)) {
        const struct schema_field *const f = schema_numbered(own, number);
        const uint8_t *data = w.at;
        uint32_t bytes;

        if (type == WIRE_LENGTH ? !wire_bytes(&w, &data, &bytes) : !body_skip(&w, number, type))
            break;
        if (f != NULL && misreads_field(f, other, wire_init(data, (size_t)(w.at - data)), ret))
            return true;
    }
    /* A body leaves out the value 0 of a plain enum, and may leave out a declared default. */
    for (unsigned i = 0; i < own->children; i++) {
        const struct schema_field *const f = own->child[i];
        const struct schema_field *const there = schema_numbered(other, f->number);

        if (f->kind == SCHEMA_ENUM && f->label == SCHEMA_PLAIN && is_same_field(f, there) &&
            misreads_word(f, there, 0, ret))
            return true;
        if (f->declared.data != NULL && is_same_field(f, there) && there->declared.data != NULL &&
            !schema_declare_alike(f, there) && body_child(f, message).data == f->declared.data)
            return TELL(ret, "%.150s would be read with another default", schema_path(path, f));
    }
    return false;
}

/* A message with another name is the same one if it has kept a field. */
static bool is_same_message(const struct schema *own, const struct schema *other)
{
    bool is_same = strcmp(own->message, other->message) == 0;

    for (unsigned i = 0; !is_same && i < own->field->children; i++) {
        const struct schema_field *const f = own->field->child[i];

        is_same = is_same_field(f, schema_numbered(other->field, f->number));
    }
    return is_same;
}

struct wire misread_body_of(const uint8_t *event, uint32_t bytes)
{
    return wire_find(wire_find(wire_init(event, bytes), sluice_v1_Event_custom_tag),
                     sluice_v1_Custom_body_tag);
}

bool misread_find(const struct schema *own, const struct schema *other, struct wire body,
                  char ret[MISREAD_BYTES])
{
    if (own == NULL || other == NULL)
        return false;
    assert(!schema_is_deleted(own) && !schema_is_deleted(other));
    return misreads_message(own->field, other->field, body, ret) ||
           (!is_same_message(own, other) &&
            TELL(ret, "the message %.100s would be read as %.100s", own->message, other->message));
}

/* --- diverting -------------------------------------------------------------------------------- */

/* Reads "TYPE=NEW" and a comma that follows. Returns what comes then, or NULL. */
static const char *read_pair(const char *at, char ret_type[SETTINGS_NAME_BYTES],
                             char ret_other[SETTINGS_NAME_BYTES])
{
    int n = 0;

    static_assert(SETTINGS_NAME_BYTES == 32, "the widths below");
    if (sscanf(at, "%31[^=, ]=%31[^=, ]%n", ret_type, ret_other, &n) != 2)
        return NULL;
    return at[n] == ',' ? at + n + 1 : at[n] == '\0' ? at + n : NULL;
}

bool misread_divert_is_valid(const char *list)
{
    char type[SETTINGS_NAME_BYTES], other[SETTINGS_NAME_BYTES];
    const char *at = list;

    do
        at = read_pair(at, type, other);
    while (at != NULL && *at != '\0');
    return at != NULL && strlen(list) < MISREAD_DIVERT_BYTES;
}

bool misread_divert(const char *list, const char *name, char ret[SETTINGS_NAME_BYTES])
{
    char type[SETTINGS_NAME_BYTES];

    while (list != NULL) {
        list = read_pair(list, type, ret);
        if (list != NULL && strcmp(type, name) == 0)
            return true;
    }
    return false;
}

int misread_choose(const struct misread_target *t, const char *name, const struct schema *own,
                   struct wire body, char ret[SETTINGS_NAME_BYTES], char error[MISREAD_ERROR_BYTES])
{
    char how[MISREAD_BYTES], other[SETTINGS_NAME_BYTES];
    const char *chosen = name;
    bool is_misread = misread_find(own, t->schema_of(t->arg, name), body, how);

    if (is_misread && misread_divert(t->divert, name, other)) {
        chosen = other;
        is_misread = misread_find(own, t->schema_of(t->arg, other), body, how);
    }
    if (is_misread)
        return text_refuse(error, MISREAD_ERROR_BYTES,
                           "by the schema %s, %s. Register their message as a new type with "
                           "`sluice schema set NEW FILE`, and repeat the command with `--divert "
                           "%s=NEW`",
                           chosen, how, name);
    snprintf(ret, SETTINGS_NAME_BYTES, "%s", chosen);
    return 0;
}
