/*
 * evolve.c - see evolve.h. It walks through both trees in the order of the fields' numbers. In its
 * functions, `was` is a stored field and `now` the draft's with the same number. One of the two may
 * be NULL.
 */
#include "schema/evolve.h"

#include <assert.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "base/text_fault.h"

struct pair {
    const struct schema_field *was, *now;
};

struct merge {
    struct schema *s;
    struct pair source[1 + SCHEMA_FIELDS_MAX]; /* of each field of s */
    bool has_changed, reads_otherwise;
    FILE *changes;
    char *error;
};

const char *schema_type_text(char ret[SCHEMA_TYPE_BYTES], const struct schema_field *f)
{
    const bool has_word = f->oneof == 0 && f->kind != SCHEMA_MESSAGE &&
                          f->kind != SCHEMA_TIMESTAMP && f->form == SCHEMA_BARE;

    if (f->label == SCHEMA_MAP)
        snprintf(ret, SCHEMA_TYPE_BYTES, "map<%s, %s>", schema_kind_name(f->child[0]),
                 schema_kind_name(f->child[1]));
    else
        snprintf(ret, SCHEMA_TYPE_BYTES, "%s%s",
                 f->label == SCHEMA_REPEATED               ? "repeated "
                 : f->label == SCHEMA_OPTIONAL && has_word ? "optional "
                                                           : "",
                 schema_kind_name(f));
    return ret;
}

/* Writes a sentence that begins with the field's path. With e == 0 it tells of a change, and
 * otherwise it is the reason of a refusal. Returns e. */
__attribute__((format(printf, 4, 5))) static int
tell(struct merge *m, int e, const struct schema_field *f, const char *format, ...)
{
    char path[SCHEMA_PATH_BYTES], rest[SCHEMA_ERROR_BYTES];
    va_list arguments;

    va_start(arguments, format);
    vsnprintf(rest, sizeof rest, format, arguments);
    va_end(arguments);
    m->has_changed = true;
    if (e < 0)
        text_refuse(m->error, SCHEMA_ERROR_BYTES, "%.150s %s", schema_path(path, f), rest);
    else if (m->changes != NULL)
        fprintf(m->changes, "%s %s\n", schema_path(path, f), rest);
    return e;
}

static int refuse_size(struct merge *m)
{
    return tell(m, -EINVAL, m->s->field,
                "is too large: a schema has at most %u fields and %u bytes, with what was removed",
                SCHEMA_FIELDS_MAX, SCHEMA_BYTES_MAX);
}

/* --- names ------------------------------------------------------------------------------------ */

/* The child that has this name now. The message may be NULL. */
static const struct schema_field *called(const struct schema_field *message, const char *name,
                                         size_t bytes)
{
    const struct schema_field *f = message != NULL ? schema_named(message, name, bytes) : NULL;

    return f != NULL && f->name_bytes == bytes && memcmp(f->name, name, bytes) == 0 ? f : NULL;
}

/* A former name stays until a field of the draft has it. */
static int merge_names(struct merge *m, struct schema_field *f, struct pair p, struct pair in)
{
    const struct schema_field *other = called(in.was, f->name, strlen(f->name));
    char former[SCHEMA_BYTES_MAX + SCHEMA_NAME_MAX + 2], *end = former;

    if (other != NULL && other != p.was)
        return tell(m, -EINVAL, f,
                    "cannot move from the number %u to %u, because stored events would be misread",
                    other->number, f->number);
    if (p.was == NULL)
        return 0;
    for (const char *at = p.was->former; *at != '\0'; at += *at == ' ') {
        const size_t n = strcspn(at, " ");

        if (called(in.now, at, n) == NULL)
            end = mempcpy(mempcpy(end, " ", 1), at, n);
        else if (called(in.now, at, n) != p.now)
            tell(m, 0, f, "loses its former name %.*s", (int)n, at);
        at += n;
    }
    if (strcmp(p.was->name, f->name) != 0) {
        end = mempcpy(mempcpy(end, " ", 1), p.was->name, p.was->name_bytes);
        tell(m, 0, f, "is the new name of %s", p.was->name);
    }
    if (end > former)
        f->former = schema_keep(m->s, former + 1, (size_t)(end - former) - 1);
    return f->former != NULL ? 0 : refuse_size(m);
}

/* SQL ignores case, and a file has the nanoseconds of a time X in the column X_ns. */
static int check_columns(struct merge *m, const struct schema_field *f)
{
    const bool has_ns = f->kind == SCHEMA_TIMESTAMP && !schema_is_list(f);

    for (unsigned i = 0; i < f->parent->children; i++) {
        const struct schema_field *other = f->parent->child[i];

        if (other == f || strncasecmp(other->name, f->name, f->name_bytes) != 0)
            continue;
        if (other->name_bytes == f->name_bytes)
            return tell(m, -EINVAL, f, "differs from %s only in case, which SQL ignores",
                        other->name);
        if (has_ns && strcasecmp(other->name + f->name_bytes, "_ns") == 0)
            return tell(m, -EINVAL, other, "has the name of the column for the nanoseconds of %s",
                        f->name);
    }
    return 0;
}

/* --- enums ------------------------------------------------------------------------------------ */

static const struct schema_word *word_called(const struct schema_field *f, const char *name)
{
    for (uint32_t i = 0; f != NULL && i < f->words; i++)
        if (strcmp(f->word[i].name, name) == 0)
            return &f->word[i];
    return NULL;
}

/* Adds a value of the draft, unless its number has a name already. */
static int merge_word(struct merge *m, struct schema_field *f, struct pair p,
                      const struct schema_word *w)
{
    const struct schema_word *same = word_called(p.was, w->name);
    const char *stored = p.was != NULL ? schema_word_name(p.was, w->number) : NULL;

    if (same != NULL && same->number != w->number)
        return tell(
            m, -EINVAL, f,
            "cannot move the value %s from %d to %d, because stored events would be misread",
            w->name, same->number, w->number);
    if (stored != NULL && word_called(p.now, stored) == NULL)
        return tell(m, -EINVAL, f,
                    "cannot rename the value %s to %s, because patterns and tables have the name; "
                    "keep it as an alias, with allow_alias",
                    stored, w->name);
    if (stored != NULL || (w > p.now->word && w[-1].number == w->number))
        return 0;
    if (p.was != NULL)
        tell(m, 0, f, "has the new value %s", w->name);
    return schema_add_word(m->s, f, w->name, strlen(w->name), w->number) ? 0 : refuse_size(m);
}

static const struct schema_word *words_of(const struct schema_field *f)
{
    return f != NULL ? f->word : NULL;
}

/* Fields whose enums were shared in both trees share the result. */
static int merge_words(struct merge *m, struct schema_field *f, struct pair p)
{
    int e = 0;

    for (const struct schema_field *other = m->s->field + 1; other < f; other++) {
        const struct pair q = m->source[other - m->s->field];

        if (words_of(q.was) == words_of(p.was) && words_of(q.now) == words_of(p.now)) {
            f->word = other->word;
            f->words = other->words;
            if (p.was != NULL && f->words > p.was->words)
                tell(m, 0, f, "has the same new values as %s", other->name);
            return 0;
        }
    }
    for (uint32_t i = 0; p.was != NULL && i < p.was->words; i++)
        if (!schema_add_word(m->s, f, p.was->word[i].name, strlen(p.was->word[i].name),
                             p.was->word[i].number))
            return refuse_size(m);
    for (uint32_t i = 0; e == 0 && p.now != NULL && i < p.now->words; i++)
        e = merge_word(m, f, p, &p.now->word[i]);
    return e;
}

/* --- types ------------------------------------------------------------------------------------ */

/* Iceberg can neither promote a long to a decimal, nor replace only the value of a map. */
static bool needs_new_column(struct pair p)
{
    if (p.was->label == SCHEMA_MAP && p.now->label == SCHEMA_MAP)
        return needs_new_column((struct pair){ p.was->child[1], p.now->child[1] });
    return (p.was->kind == SCHEMA_UINT32 && p.now->kind == SCHEMA_UINT64) ||
           schema_is_list(p.now) != schema_is_list(p.was);
}

bool schema_may_become(const struct schema_field *was, const struct schema_field *now)
{
    const bool is_key = was->parent->label == SCHEMA_MAP && was->place == 0;
    const bool is_wider =
        (was->kind == SCHEMA_INT32 && now->kind == SCHEMA_INT64) ||
        (was->kind == SCHEMA_SINT32 && now->kind == SCHEMA_SINT64) ||
        (was->kind == SCHEMA_UINT32 && (now->kind == SCHEMA_INT64 || now->kind == SCHEMA_UINT64));

    return (was->kind == now->kind || (is_wider && !is_key)) && was->form == now->form &&
           (was->label == now->label || (!schema_is_list(was) && now->label != SCHEMA_MAP));
}

/* Checks and tells what has become of a stored field that the draft has. */
static int merge_type(struct merge *m, const struct schema_field *f, struct pair p)
{
    char was[SCHEMA_TYPE_BYTES], now[SCHEMA_TYPE_BYTES];

    schema_type_text(was, p.was);
    schema_type_text(now, p.now);
    if (!schema_may_become(p.was, p.now) && p.was->is_removed)
        return tell(m, -EINVAL, f,
                    "cannot be %s, because its number %u was that of %s %s, which stored events "
                    "may have; give it a new number",
                    now, f->number, was, p.was->name);
    if (!schema_may_become(p.was, p.now))
        return tell(m, -EINVAL, f,
                    "cannot change from %s to %s, because stored events or tables would be "
                    "misread; add a field with a new name and number",
                    was, now);
    if (p.was->is_removed)
        tell(m, 0, f, "is back, as %s", now);
    else if (p.was->kind != p.now->kind ||
             (p.was->label != p.now->label && p.was->oneof == 0 && p.now->oneof == 0) ||
             schema_is_list(p.was) != schema_is_list(p.now))
        tell(m, 0, f, "changes from %s to %s", was, now);
    if (p.was->label == SCHEMA_PLAIN && p.now->label != SCHEMA_PLAIN)
        tell(m, 0, f, "loses its value in stored events that had the default, such as 0");
    if (!schema_declare_alike(p.was, p.now))
        tell(m, 0, f, "%s declared default, also in stored events that lack the field",
             p.was->declared.data == NULL   ? "gets a"
             : p.now->declared.data == NULL ? "loses its"
                                            : "gets another");
    return 0;
}

/* --- oneofs ----------------------------------------------------------------------------------- */

/* A number that the members of one oneof share, or 0. A removed field stays with the other members
 * of its oneof, so that it can come back. */
static unsigned oneof_key(struct pair p, struct pair in)
{
    if (p.now != NULL || p.was->oneof == 0)
        return p.now != NULL ? p.now->oneof : 0;
    for (unsigned i = 0; in.now != NULL && i < in.now->children; i++) {
        const struct schema_field *was = schema_numbered(in.was, in.now->child[i]->number);

        if (was != NULL && was->oneof == p.was->oneof && in.now->child[i]->oneof != 0)
            return in.now->child[i]->oneof;
    }
    return UINT8_MAX + p.was->oneof;
}

/* Numbers the oneofs in the order of their first members. A stored event may have any two fields
 * that were not in one oneof. */
static int merge_oneof(struct merge *m, struct schema_field *f, struct pair p, struct pair in)
{
    const unsigned key = oneof_key(p, in);
    const struct schema_field *left = NULL; /* it was in the same oneof, and is in another now */
    uint8_t highest = 0;

    for (const struct schema_field *other = f->parent + 1; key != 0 && other < f; other++) {
        const struct pair q = m->source[other - m->s->field];
        const bool were_together =
            p.was != NULL && q.was != NULL && p.was->oneof != 0 && p.was->oneof == q.was->oneof;

        if (other->parent != f->parent || other->oneof == 0)
            continue;
        highest = other->oneof > highest ? other->oneof : highest;
        if (oneof_key(q, in) != key) {
            left = were_together ? other : left;
            continue;
        }
        if (p.was != NULL && q.was != NULL && !were_together)
            return tell(m, -EINVAL, f,
                        "cannot be in one oneof with %s, because stored events may have both",
                        other->name);
        f->oneof = other->oneof;
    }
    if (key != 0 && f->oneof == 0)
        f->oneof = highest + 1;
    if (left != NULL)
        tell(m, 0, f, "is no longer in one oneof with %s", left->name);
    else if (p.was != NULL && (p.was->oneof != 0) != (f->oneof != 0))
        tell(m, 0, f, f->oneof != 0 ? "joins a oneof" : "leaves its oneof");
    return 0;
}

/* --- the walk --------------------------------------------------------------------------------- */

static uint32_t new_id(struct merge *m) { return (m->s->ids += 2) - 2; }

static int merge_children(struct merge *m, const struct schema_field *to, bool renews);

/* renews: the parent has a new column, so the field gets one, too. */
static int merge_field(struct merge *m, const struct schema_field *to, struct pair p, bool renews)
{
    const struct pair in = m->source[to - m->s->field];
    const struct schema_field *from = p.now != NULL ? p.now : p.was;
    struct schema_field *f = schema_add(m->s, to, from->name, from->name_bytes);
    char type[SCHEMA_TYPE_BYTES];
    int e = 0;

    if (f == NULL)
        return refuse_size(m);
    m->source[f - m->s->field] = p;
    f->number = from->number;
    f->kind = from->kind;
    f->is_removed = p.now == NULL && (in.now != NULL || p.was->is_removed);
    f->label = from->label;
    f->form = from->form;
    if (from->declared.data != NULL && !schema_declare(m->s, f, from->declared))
        return refuse_size(m);
    if (p.was == NULL && in.was != NULL)
        tell(m, 0, f, "is added, as %s", schema_type_text(type, p.now));
    else if (f->is_removed && !p.was->is_removed)
        tell(m, 0, f, "is removed; stored events keep their values");
    else if (p.was != NULL && p.now != NULL)
        e = merge_type(m, f, p);
    renews = renews || p.was == NULL || (p.now != NULL && needs_new_column(p));
    f->id = renews ? new_id(m) : p.was->id;
    m->reads_otherwise |=
        p.was != NULL && (renews || f->label != p.was->label || !schema_declare_alike(p.was, from));
    e = e ?: merge_names(m, f, p, in) ?: merge_oneof(m, f, p, in);
    if (e == 0 && f->kind == SCHEMA_ENUM)
        e = merge_words(m, f, p);
    return e ?: merge_children(m, f, renews);
}

static const struct schema_field *child_at(const struct schema_field *message, unsigned place)
{
    return message != NULL && place < message->children ? message->child[place] : NULL;
}

static int merge_children(struct merge *m, const struct schema_field *to, bool renews)
{
    const struct pair in = m->source[to - m->s->field];
    int e = 0;

    for (unsigned i = 0, k = 0; e == 0 && (child_at(in.was, i) || child_at(in.now, k));) {
        struct pair p = { child_at(in.was, i), child_at(in.now, k) };

        if (p.was != NULL && p.now != NULL && p.was->number != p.now->number)
            *(p.was->number < p.now->number ? &p.now : &p.was) = NULL;
        i += p.was != NULL;
        k += p.now != NULL;
        e = merge_field(m, to, p, renews);
    }
    return e;
}

/* A schema without fields that continues the counts of another one, which may be NULL. */
static struct schema *follow(uint32_t type, const struct schema *stored, const char *name,
                             const char *message)
{
    struct schema *s = schema_make(type, name, message);

    if (s != NULL && stored != NULL) {
        assert(stored->type == type);
        s->revision = stored->revision;
        s->reading = stored->reading;
        s->ids = stored->ids;
        s->field[0].id = stored->field[0].id;
    }
    return s;
}

int schema_evolve(struct schema **ret, uint32_t type, const struct schema *stored,
                  const struct schema *draft, FILE *changes, char error[SCHEMA_ERROR_BYTES])
{
    const bool is_first = stored == NULL || schema_is_deleted(stored);
    struct merge m = { .s = follow(type, stored, schema_name(draft), draft->message),
                       .source[0] = { is_first ? NULL : stored->field, draft->field },
                       .has_changed = is_first,
                       .reads_otherwise = is_first,
                       .changes = changes,
                       .error = error };
    int e;

    assert(!schema_is_deleted(draft));
    if (m.s == NULL)
        return -ENOMEM;
    if (is_first)
        m.s->field[0].id = new_id(&m);
    e = merge_children(&m, m.s->field, is_first);
    if (e == 0 && !is_first && strcmp(stored->message, draft->message) != 0)
        tell(&m, 0, m.s->field, "is now the message %s, in place of %s", draft->message,
             stored->message);
    if (e == 0 && m.s->ids >> SCHEMA_ID_BITS != 0)
        e = tell(&m, -EINVAL, m.s->field, "has used up the ids for its columns: take another type");
    m.s->revision += m.has_changed;
    m.s->reading += m.reads_otherwise;
    e = e ?: schema_finish(m.s, error);
    for (uint32_t i = 1; e == 0 && i < m.s->fields; i++)
        e = check_columns(&m, &m.s->field[i]);
    if (e == 0)
        *ret = m.s;
    else
        free(m.s);
    return e;
}

struct schema *schema_deleted(const struct schema *stored)
{
    struct schema *s = follow(stored->type, stored, schema_name(stored), "");

    if (s != NULL) {
        s->revision++;
        s->reading++;
    }
    return s;
}
