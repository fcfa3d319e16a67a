/*
 * schema_stored.c - reads and writes the JSON of a schema, which schema.h draws.
 */
#include <errno.h>
#include <jansson.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/text.h"
#include "base/text_fault.h"
#include "schema/schema.h"

enum { PARENT, NUMBER, NAME, KIND, LABEL, ID, ONEOF, IS_REMOVED, ENUM, FORMER, DEFAULT };
enum { KINDS_OF_A_FORM = 32, LABEL_WITH_DEFAULT = 4 };

static_assert((int)SCHEMA_KINDS <= KINDS_OF_A_FORM, "a kind and a form share a number");

/* A number that is left out is 0. One that is too high becomes max, which no check accepts. */
static uint32_t number_at(const json_t *row, size_t place, uint32_t max)
{
    const json_int_t n = json_integer_value(json_array_get(row, place));

    return n >= 0 && n < max ? (uint32_t)n : max;
}

/* Fields that have the same enum share its values. */
static bool read_words(struct schema *s, struct schema_field *f, const json_t *all, json_t *words)
{
    const uint32_t place = number_at(json_array_get(all, s->fields - 2), ENUM, UINT32_MAX);
    const char *name;
    json_t *number;

    for (uint32_t i = 1; i + 1 < s->fields; i++) {
        if (number_at(json_array_get(all, i - 1), ENUM, UINT32_MAX) == place) {
            f->word = s->field[i].word;
            f->words = s->field[i].words;
            return true;
        }
    }
    json_object_foreach(json_array_get(words, (size_t)place - 1), name, number)
    {
        if (!schema_add_word(s, f, name, strlen(name), (int32_t)json_integer_value(number)))
            return false;
    }
    return true;
}

static bool read_default(struct schema *s, struct schema_field *f, const json_t *value)
{
    uint8_t text[SCHEMA_BYTES_MAX / 2];
    const ssize_t bytes =
        text_hex(json_string_value(value) ?: "", json_string_length(value), text, sizeof text);

    f->label = SCHEMA_OPTIONAL;
    if (!schema_is_text(f))
        return json_is_integer(value) &&
               schema_declare(s, f,
                              (struct body_cell){ (uint64_t)json_integer_value(value), text });
    return json_is_string(value) && bytes >= 0 &&
           schema_declare(s, f, (struct body_cell){ (uint64_t)bytes, text });
}

static bool read_fields(struct schema *s, const json_t *all, json_t *words)
{
    for (size_t i = 0; i < json_array_size(all); i++) {
        const json_t *row = json_array_get(all, i);
        const char *name = json_string_value(json_array_get(row, NAME)) ?: "";
        const char *former = json_string_value(json_array_get(row, FORMER)) ?: "";
        const uint32_t parent = number_at(row, PARENT, s->fields);
        struct schema_field *f =
            parent < s->fields ? schema_add(s, &s->field[parent], name, strlen(name)) : NULL;

        if (f == NULL || (f->former = schema_keep(s, former, strlen(former))) == NULL ||
            !read_words(s, f, all, words))
            return false;
        f->number = number_at(row, NUMBER, UINT32_MAX);
        f->kind = (uint8_t)number_at(row, KIND, UINT8_MAX) % KINDS_OF_A_FORM;
        f->form = (uint8_t)number_at(row, KIND, UINT8_MAX) / KINDS_OF_A_FORM;
        f->label = (uint8_t)number_at(row, LABEL, UINT8_MAX);
        f->id = number_at(row, ID, UINT32_MAX);
        f->oneof = (uint8_t)number_at(row, ONEOF, UINT8_MAX);
        f->is_removed = number_at(row, IS_REMOVED, 1);
        if (f->label == LABEL_WITH_DEFAULT && !read_default(s, f, json_array_get(row, DEFAULT)))
            return false;
    }
    return true;
}

int schema_read(struct schema **ret, const char *json, char error[SCHEMA_ERROR_BYTES])
{
    json_error_t fault;
    json_t *all = json_loads(json, 0, &fault), *fields, *words;
    int type, revision, reading, ids, id;
    const char *name, *message;
    struct schema *s = NULL;
    int e = text_refuse(error, SCHEMA_ERROR_BYTES, "that is no stored schema");

    if (all == NULL)
        return json_error_code(&fault) == json_error_out_of_memory ? -ENOMEM : e;
    if (json_unpack(all, "{si ss ss si si si si so so}", "type", &type, "name", &name, "message",
                    &message, "revision", &revision, "reading", &reading, "ids", &ids, "id", &id,
                    "fields", &fields, "enums", &words) == 0 &&
        (type == 0 ? revision == 0 : type >= 64 && type < 128) &&
        (unsigned)(ids | id) >> SCHEMA_ID_BITS == 0) {
        s = schema_make((uint32_t)type, name, message);
        if (s != NULL)
            s->revision = (uint32_t)revision;
        e = s == NULL ? -ENOMEM : read_fields(s, fields, words) ? schema_finish(s, error) : e;
    }
    json_decref(all);
    if (e != 0) {
        free(s);
        return e;
    }
    s->reading = (uint32_t)reading;
    s->ids = (uint32_t)ids;
    s->field[0].id = (uint32_t)id;
    *ret = s;
    return 0;
}

struct schema_head schema_head(const char *json)
{
    struct schema_head h = { 0 };

    if (json != NULL && sscanf(json, "{\"revision\":%9u,\"type\":%3u,", &h.revision, &h.type) < 2)
        h.revision = 0;
    return h;
}

/* Returns the place of the field's enum in the list, from 1; 0 if it has none; or -ENOMEM. */
static int write_words(json_t *list, const struct schema_field *f)
{
    json_t *words = f->words > 0 ? json_object() : NULL;
    size_t place = 0;
    int e = 0;

    if (f->words == 0)
        return 0;
    for (uint32_t i = 0; i < f->words; i++)
        e |= json_object_set_new(words, f->word[i].name, json_integer(f->word[i].number));
    while (place < json_array_size(list) && !json_equal(json_array_get(list, place), words))
        place++;
    if (place == json_array_size(list))
        e |= json_array_append(list, words);
    json_decref(words);
    return e == 0 ? (int)place + 1 : -ENOMEM;
}

static json_t *write_default(const struct schema_field *f)
{
    char *hex = schema_is_text(f) ? malloc(2 * f->declared.number + 1) : NULL;
    json_t *text = hex != NULL
                       ? json_stringn(hex, text_hex_put(hex, f->declared.data, f->declared.number))
                       : NULL;

    free(hex);
    return schema_is_text(f) ? text : json_integer((json_int_t)f->declared.number);
}

static json_t *write_field(const struct schema_field *f, json_t *words)
{
    const int place = write_words(words, f);
    json_t *row = place < 0
                      ? NULL
                      : json_pack("[iisiiiiiis]", (int)(f->parent - f->schema->field),
                                  (int)f->number, f->name, f->kind + KINDS_OF_A_FORM * f->form,
                                  f->declared.data != NULL ? LABEL_WITH_DEFAULT : f->label,
                                  (int)f->id, f->oneof, f->is_removed, place, f->former);

    if (f->declared.data != NULL) {
        if (json_array_append_new(row, write_default(f)) == 0)
            return row;
        json_decref(row);
        return NULL;
    }
    for (size_t last = FORMER; f->former[0] == '\0' && last > ID && number_at(row, last, 1) == 0;)
        json_array_remove(row, last--);
    return row;
}

int schema_write(char ret[SCHEMA_BYTES_MAX + 1], const struct schema *s)
{
    json_t *all = json_pack("{si si ss ss si si si s[] s[]}", "revision", (int)s->revision, "type",
                            (int)s->type, "name", schema_name(s), "message", s->message, "reading",
                            (int)s->reading, "ids", (int)s->ids, "id", (int)s->field[0].id,
                            "fields", "enums");
    int e = all != NULL ? 0 : -ENOMEM;
    size_t bytes;

    for (uint32_t i = 1; e == 0 && i < s->fields; i++)
        e = json_array_append_new(json_object_get(all, "fields"),
                                  write_field(&s->field[i], json_object_get(all, "enums")));
    bytes = e == 0 ? json_dumpb(all, ret, SCHEMA_BYTES_MAX, JSON_COMPACT) : 0;
    json_decref(all);
    if (bytes == 0 || bytes > SCHEMA_BYTES_MAX)
        return bytes == 0 ? -ENOMEM : -EMSGSIZE;
    ret[bytes] = '\0';
    return 0;
}
