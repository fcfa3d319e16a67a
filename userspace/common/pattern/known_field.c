/*
 * known_field.c - is a field of a pattern one that stored events have, and can its conditions hold
 * there? A pattern that can take no event is a mistake, and its writer wants to know at once.
 */
#include <ctype.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "base/distance.h"
#include "base/text.h"
#include "event/event_envelope.h"
#include "pattern/pattern_private.h"
#include "pattern/subject.h"

/* --- names ------------------------------------------------------------------------------------ */

/* Names that look right to those who know protobuf's form of an event. */
static const char *const details[] = { "trade", "quote", "orderbook", "custom", "enrichment" };
#define BUILT_IN 3u /* the first so many are types, too */

static const struct schemas *schemas_of(const struct compiler *c)
{
    return c->schemas ?: schemas_now();
}

/* bid_price is bidPrice, as in event.proto; and "time" rather means timestamp than type. */
static const char *nearest_member(char *name)
{
    const char *best = event_member_name(0);
    uint32_t best_distance = UINT32_MAX;
    char *to = name;

    for (const char *from = name; *from != '\0'; from++)
        *to++ = *from == '_' && from[1] != '\0' ? (char)toupper((unsigned char)*++from) : *from;
    *to = '\0';
    for (unsigned m = 0; m < event_members(); m++) {
        const char *known = event_member_name(m);
        uint32_t distance = name_distance(name, known);

        if (distance > 1 && strlen(name) > 2 && strcasestr(known, name) != NULL)
            distance = 1;
        if (distance < best_distance) {
            best_distance = distance;
            best = known;
        }
    }
    return best;
}

static int unknown_member(const struct compiler *c, const struct pattern_field *f,
                          const struct json_node *where)
{
    char name[64];

    snprintf(name, sizeof name, "%.*s", (int)f->path_bytes, f->path);
    for (size_t i = 0; i < sizeof details / sizeof *details; i++)
        if (strcmp(name, details[i]) == 0)
            return compile_fault(c, where, f,
                                 "events have these fields at the top, as in {\"price\": [187.5]}");
    const struct schemas *all = schemas_of(c);

    for (unsigned type = SETTINGS_CUSTOM_MIN; type < SETTINGS_TYPES; type++) {
        const struct schema *s = all->of[type];

        if (s != NULL && schema_named(s->field, name, strlen(name)) != NULL)
            return compile_fault(c, where, f, "write this field as %s.%s", schema_name(s), name);
        if (s != NULL && name_distance(name, schema_name(s)) <= 1)
            return compile_fault(c, where, f,
                                 "no such type has a schema; the nearest one is \"%s\"",
                                 schema_name(s));
    }
    return compile_fault(c, where, f, "events have no such field; the nearest one is \"%s\"",
                         nearest_member(name));
}

/* --- conditions ------------------------------------------------------------------------------- */

/* The kind of value that a condition is for; VALUE_NONE: any. */
static enum value_kind wanted_kind(const struct condition *c)
{
    switch (c->kind) {
    case CONDITION_NUMBER:
    case CONDITION_RANGE:
        return VALUE_NUMBER;
    case CONDITION_WORD:
        return c->value.kind == VALUE_FALSE ? VALUE_TRUE : c->value.kind;
    case CONDITION_EXISTS:
    case CONDITION_ABSENT:
        return VALUE_NONE;
    case CONDITION_BUT: /* its values are of one kind */
        return wanted_kind(c->but);
    default:
        return VALUE_TEXT;
    }
}

static int conditions_check(const struct compiler *c, const struct pattern_field *f,
                            const struct json_node *where, enum value_kind kind)
{
    const char *is = kind == VALUE_TEXT     ? "a text"
                     : kind == VALUE_NUMBER ? "a number"
                                            : "true or false";

    for (const struct condition *k = f->conditions; k != NULL; k = k->next) {
        enum value_kind wanted = wanted_kind(k);

        if (wanted == VALUE_NONE || wanted == kind)
            continue;
        if (wanted == VALUE_NULL)
            return compile_fault(
                c, where, f, "this is never null; {\"exists\": false} matches events without it");
        return compile_fault(
            c, where, f, "this is %s, and a condition is for %s%s", is,
            wanted == VALUE_TEXT     ? "text"
            : wanted == VALUE_NUMBER ? "numbers"
                                     : "true and false",
            kind == VALUE_NUMBER && k->kind == CONDITION_TEXT ? "; write numbers without quotes"
            : kind == VALUE_TEXT && wanted == VALUE_NUMBER    ? "; a text of digits needs quotes"
                                                              : "");
    }
    return 0;
}

/* Of a member with few values: does any condition take one of them? */
static int words_check(const struct compiler *c, const struct pattern_field *f,
                       const struct json_node *where, const char *const *words)
{
    char list[128] = "";
    size_t n = 0;

    for (const char *const *w = words; *w != NULL; w++) {
        const struct value value = { VALUE_TEXT, (uint32_t)strlen(*w), *w };

        for (const struct condition *k = f->conditions; k != NULL; k = k->next)
            if (k->kind == CONDITION_ABSENT || condition_holds(k, &value))
                return 0;
        n += (size_t)snprintf(list + n, sizeof list - n, "%s%s", n > 0 ? ", " : "", *w);
    }
    return compile_fault(c, where, f, "no event can match; the possible values are %s", list);
}

/* The built-in types are in small letters, and protobuf's names of them are not. */
static int type_check(const struct compiler *c, const struct pattern_field *f,
                      const struct json_node *where)
{
    for (const struct condition *k = f->conditions; k != NULL; k = k->next)
        for (size_t i = 0; k->kind == CONDITION_TEXT && i < BUILT_IN; i++)
            if (strcasecmp(k->value.text, details[i]) == 0 &&
                strcmp(k->value.text, details[i]) != 0)
                return compile_fault(c, where, f,
                                     "types are written in small letters, as in \"trade\"");
    return 0;
}

/* A time has nine decimals always, and people write fewer. */
static int time_check(const struct compiler *c, const struct pattern_field *f,
                      const struct json_node *where)
{
    for (const struct condition *k = f->conditions; k != NULL; k = k->next)
        if (k->kind == CONDITION_TEXT && k->value.bytes != TEXT_TIME_BYTES)
            return compile_fault(c, where, f,
                                 "times have nine decimals; use a prefix, as in "
                                 "{\"prefix\": \"2026-12-24T14:30:00\"}");
    return 0;
}

/* --- fields ----------------------------------------------------------------------------------- */

static int scalar_check(const struct compiler *c, const struct pattern_field *f,
                        const struct json_node *where)
{
    const char *const *words = event_member_words((unsigned)f->member);
    int rc;

    if (f->object != NULL)
        return compile_fault(c, where, f, "this is a value, and has no fields");
    rc = conditions_check(c, f, where, event_member_kind((unsigned)f->member));
    if (rc == 0 && strcmp(event_member_name((unsigned)f->member), "type") == 0)
        rc = type_check(c, f, where);
    if (rc == 0 && event_member_is_time((unsigned)f->member))
        rc = time_check(c, f, where);
    return rc == 0 && words != NULL ? words_check(c, f, where, words) : rc;
}

/* A level's price, size or orders. */
static int level_check(const struct compiler *c, const struct pattern_field *f,
                       const struct json_node *where, const char *name)
{
    size_t bytes = (size_t)(f->path + f->path_bytes - name);

    for (size_t i = 0; i < 3; i++)
        if (strlen(event_level_name[i]) == bytes && memcmp(event_level_name[i], name, bytes) == 0)
            return f->object == NULL
                       ? conditions_check(c, f, where, VALUE_NUMBER)
                       : compile_fault(c, where, f, "this is a value, and has no fields");
    return compile_fault(c, where, f, "a level has only price, size and orders");
}

/* --- the fields of schemas -------------------------------------------------------------------- */

/* A value that the schema lacks is shown as its number. A pattern may not name that, because it
 * would stop matching when the value gets a name. */
static int enum_check(const struct compiler *c, const struct pattern_field *f,
                      const struct json_node *where, const struct condition *k)
{
    const struct schema_field *of = f->of_schema;
    const char *best = of->word->name;

    for (; k != NULL; k = k->next) {
        if (k->kind == CONDITION_BUT && enum_check(c, f, where, k->but) < 0)
            return -EINVAL;
        if (k->kind != CONDITION_TEXT)
            continue;
        const char *text = k->value.text;
        const bool is_number = text[0] != '\0' && text[strspn(text, "-0123456789")] == '\0';
        const char *named =
            is_number ? schema_word_name(of, (int32_t)strtol(text, NULL, 10)) : NULL;

        if (is_number && named == NULL)
            return compile_fault(c, where, f, "add this value to the schema, and write its name");
        for (uint32_t i = 0; i < of->words; i++)
            if (strcmp(text, best) != 0 &&
                (strcmp(text, of->word[i].name) == 0 ||
                 name_distance(text, of->word[i].name) < name_distance(text, best)))
                best = of->word[i].name;
        if (strcmp(text, best) != 0)
            return compile_fault(c, where, f,
                                 "its enum has no such value; the nearest one is \"%s\"",
                                 named ?: best);
    }
    return 0;
}

/* JSON has NaN and the infinities as texts. To a pattern, the infinities are numbers. Returns
 * whether all other conditions are for numbers. */
static bool take_real_words(struct condition *k)
{
    bool are_numbers = true;

    for (; k != NULL; k = k->next) {
        const bool is_text = k->kind == CONDITION_TEXT;
        const struct value number = is_text ? subject_real(k->value) : k->value;

        if (is_text && number.kind == VALUE_NUMBER) {
            k->kind = CONDITION_NUMBER;
            k->value = number;
            k->range.low = decimal_read(number.text, number.bytes);
        }
        if (k->kind == CONDITION_BUT)
            are_numbers &= take_real_words(k->but);
        else if (!is_text || strcmp(k->value.text, "NaN") != 0)
            are_numbers &= wanted_kind(k) == VALUE_NUMBER || wanted_kind(k) == VALUE_NONE;
    }
    return are_numbers;
}

static enum value_kind kind_in_json(const struct schema_field *f)
{
    return schema_is_number(f) ? VALUE_NUMBER : f->kind == SCHEMA_BOOL ? VALUE_TRUE : VALUE_TEXT;
}

#define WAYS (SCHEMAS_INTO_MAPS | SCHEMAS_INTO_LISTS)

/* Where the event's own names begin in a field's path. */
static size_t event_path_at(const struct pattern_field *f)
{
    return f->envelope == ENVELOPE_DETAIL ? strlen(ENVELOPE_IN_DETAIL) : 0;
}

int known_field_check_again(const struct compiler *c, const struct pattern_field *f)
{
    const size_t at = event_path_at(f);
    char error[SCHEMA_ERROR_BYTES];

    if (f->of_schema == NULL || schemas_find_again(c->schemas, f->path + at, f->path_bytes - at,
                                                   WAYS, f->of_schema, error) == 0)
        return 0;
    return compile_fault(c, NULL, f, "%s", error);
}

/* Returns -ENOENT, without a fault, if the path is not about a schema. */
static int schema_field_check(const struct compiler *c, struct pattern_field *f,
                              const struct json_node *where)
{
    char error[SCHEMA_ERROR_BYTES];
    const size_t at = event_path_at(f);
    int rc =
        schemas_find(schemas_of(c), f->path + at, f->path_bytes - at, WAYS, &f->of_schema, error);
    const struct schema_field *of = f->of_schema;

    if (rc < 0)
        return rc == -ENOENT ? rc : compile_fault(c, where, f, "%s", error);
    if (f->object != NULL) /* a key of a map may have points */
        return of->kind == SCHEMA_MESSAGE || of->parent->label == SCHEMA_MAP
                   ? 0
                   : compile_fault(c, where, f, "this is a value, and has no fields");
    if (of->kind == SCHEMA_MESSAGE)
        return compile_fault(
            c, where, f, "this is an object; write conditions for its members, as in %.*s.%s",
            (int)f->path_bytes, f->path, of->label == SCHEMA_MAP ? "KEY" : of->child[0]->name);
    if (schema_is_real(of) && take_real_words(f->conditions))
        return 0;
    rc = conditions_check(c, f, where, kind_in_json(of));
    if (rc == 0 && of->kind == SCHEMA_TIMESTAMP)
        rc = time_check(c, f, where);
    return rc == 0 && of->kind == SCHEMA_ENUM ? enum_check(c, f, where, f->conditions) : rc;
}

/* --- the envelope ----------------------------------------------------------------------------- */

enum { SEEN_ENVELOPE = 1, SEEN_FLAT = 2 };

static size_t first_name_bytes(const char *path, size_t bytes)
{
    const char *point = memchr(path, '.', bytes);

    return point != NULL ? (size_t)(point - path) : bytes;
}

/* `time` alone says nothing, as it is more often a mistake for `timestamp`. */
static unsigned forms_seen(const struct json_tree *t, const struct json_node *object)
{
    unsigned seen = 0;

    if (object->value.kind != VALUE_OBJECT)
        return 0;
    JSON_EACH (m, t, object) {
        const size_t bytes = first_name_bytes(m->name, m->name_bytes);
        const int member = envelope_member_find(m->name, bytes);
        const bool is_flat = event_member_find(m->name, bytes) >= 0 ||
                             (member < 0 && m->name[0] != '$' &&
                              schemas_named(schemas_now(), m->name, bytes) != NULL);

        if (strcmp(m->name, "$or") == 0) {
            JSON_EACH (alternative, t, m)
                seen |= forms_seen(t, alternative);
        } else if (is_flat != (member >= 0) && member != ENVELOPE_TIME) {
            seen |= is_flat ? SEEN_FLAT : SEEN_ENVELOPE;
        }
    }
    return seen;
}

bool known_fields_are_envelope(const struct json_tree *t, enum pattern_of of)
{
    const unsigned seen = forms_seen(t, &t->node[1]);

    return (seen & SEEN_ENVELOPE) != 0 || (seen == 0 && of == PATTERN_OF_ENVELOPES);
}

/* A producer's own object may have any field, with any value. So only the paths in `detail` that
 * are about a schema are checked. */
static int envelope_check(const struct compiler *c, struct pattern_field *f,
                          const struct json_node *where)
{
    const size_t top_bytes = first_name_bytes(f->path, f->path_bytes);
    const char *rest = f->path + top_bytes + 1;

    f->envelope = envelope_member_find(f->path, top_bytes);
    if (f->envelope < 0)
        return compile_fault(c, where, f,
                             "the pattern is one for the envelope, which has no such field; the "
                             "event's own fields are in \"detail\"");
    if (f->envelope != ENVELOPE_DETAIL)
        return f->object == NULL ? conditions_check(c, f, where, VALUE_TEXT)
                                 : compile_fault(c, where, f, "this is a value, and has no fields");
    if (f->depth == 1 && f->object == NULL)
        return compile_fault(c, where, f,
                             "this is an object; write conditions for its fields, as in "
                             "{\"detail\": {\"type\": [\"trade\"]}}");
    if (f->depth == 1)
        return 0;
    const int member =
        event_member_find(rest, first_name_bytes(rest, f->path_bytes - top_bytes - 1));
    const int rc = member < 0 ? schema_field_check(c, f, where) : 0;

    f->member = member >= 0 ? member : -1;
    return rc == -ENOENT ? 0 : rc;
}

/* --- any field -------------------------------------------------------------------------------- */

int known_field_check(const struct compiler *c, struct pattern_field *f,
                      const struct json_node *where)
{
    const char *point = memchr(f->path, '.', f->path_bytes);
    size_t top_bytes = point != NULL ? (size_t)(point - f->path) : f->path_bytes;
    enum value_kind kind;

    if (c->pattern->of != PATTERN_OF_EVENTS)
        return 0;
    if (c->pattern->is_of_envelope)
        return envelope_check(c, f, where);
    f->member = event_member_find(f->path, top_bytes);
    if (f->member < 0) {
        const int rc = schema_field_check(c, f, where);

        f->member = -1;
        return rc == -ENOENT ? unknown_member(c, f, where) : rc;
    }
    kind = event_member_kind((unsigned)f->member);
    if (kind != VALUE_LIST && kind != VALUE_OBJECT)
        return scalar_check(c, f, where);
    if (event_member_is_extra((unsigned)f->member))
        return point != NULL || f->object != NULL
                   ? 0
                   : compile_fault(c, where, f,
                                   "this is an object; write conditions for its members, as in "
                                   "{\"extra\": {\"desk\": [\"a\"]}}");
    if (point == NULL && f->object == NULL)
        return compile_fault(
            c, where, f,
            kind == VALUE_LIST
                ? "this is a list of levels; write conditions for price, size or orders, as "
                  "in {\"bids\": {\"size\": [100]}}"
                : "this is an object; write conditions for an attribute, as in "
                  "{\"attributes\": {\"desk\": [\"a\"]}}");
    if (point == NULL)
        return 0;
    if (kind == VALUE_LIST)
        return level_check(c, f, where, point + 1);
    return f->object == NULL ? conditions_check(c, f, where, VALUE_TEXT) : 0;
}
