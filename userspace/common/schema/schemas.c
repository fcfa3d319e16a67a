/*
 * schemas.c - see schemas.h.
 */
#include "schema/schemas.h"

#include <errno.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/distance.h"
#include "base/text_fault.h"

static const struct schemas none;
static const struct schemas *_Atomic current = &none;
static void (*fetch_first)(void);

/* What `current` was made of. */
static char *published;
static size_t published_bytes;

void schemas_fetch_with(void (*fetch)(void)) { fetch_first = fetch; }

const struct schemas *schemas_now(void)
{
    if (fetch_first != NULL)
        fetch_first();
    return atomic_load_explicit(&current, memory_order_acquire);
}

const struct schema *schemas_named(const struct schemas *all, const char *name, size_t bytes)
{
    for (unsigned type = SETTINGS_CUSTOM_MIN; type < SETTINGS_TYPES; type++) {
        const struct schema *s = all->of[type];

        if (s != NULL && s->field[0].name_bytes == bytes &&
            memcmp(schema_name(s), name, bytes) == 0)
            return s;
    }
    return NULL;
}

/* No type with a schema has the path's first name. */
static int refuse_type(const struct schemas *all, const char *path, const char *end,
                       char error[SCHEMA_ERROR_BYTES])
{
    const size_t n = schema_name_bytes(path, end);
    const char *const second = path + n < end ? path + n + 1 : end;
    char name[SCHEMA_NAME_MAX + 3];

    snprintf(name, sizeof name, "%.*s", (int)n, path);
    for (unsigned type = SETTINGS_CUSTOM_MIN; type < SETTINGS_TYPES; type++) {
        const struct schema *s = all->of[type], *deleted = all->deleted[type];

        if (deleted != NULL && strcmp(name, schema_name(deleted)) == 0)
            return text_refuse(error, SCHEMA_ERROR_BYTES, "the type %s has no schema any more",
                               name);
        if (s != NULL && second < end && name_distance(name, schema_name(s)) <= 1 &&
            schema_named(s->field, second, schema_name_bytes(second, end)) != NULL)
            return text_refuse(error, SCHEMA_ERROR_BYTES,
                               "no such type has a schema; the nearest one is \"%s\"",
                               schema_name(s));
    }
    return -ENOENT;
}

int schemas_find(const struct schemas *all, const char *path, size_t bytes, unsigned ways,
                 const struct schema_field **ret, char error[SCHEMA_ERROR_BYTES])
{
    const char *const end = path + bytes;
    size_t n = schema_name_bytes(path, end);
    const struct schema *s = schemas_named(all, path, n);
    char known[SCHEMA_PATH_BYTES];

    if (s == NULL)
        return refuse_type(all, path, end, error);
    const struct schema_field *f = s->field, *next;

    for (; (path += n) < end; f = next) {
        const unsigned needed = f->label == SCHEMA_MAP ? SCHEMAS_INTO_MAPS : SCHEMAS_INTO_LISTS;

        n = schema_step_bytes(f, ++path, end);
        if (f->kind != SCHEMA_MESSAGE)
            return text_refuse(error, SCHEMA_ERROR_BYTES, "%.200s is a value, and has no fields",
                               schema_path(known, f));
        if (schema_is_list(f) && (ways & needed) == 0)
            return text_refuse(error, SCHEMA_ERROR_BYTES,
                               "%.200s is a %s, whose parts cannot be named here",
                               schema_path(known, f), f->label == SCHEMA_MAP ? "map" : "list");
        next = f->label == SCHEMA_MAP          ? f->child[1]
               : (ways & SCHEMAS_LOOSELY) != 0 ? schema_named_loosely(f, path, n)
                                               : schema_named(f, path, n);
        if (next == NULL)
            return text_refuse(error, SCHEMA_ERROR_BYTES,
                               "%.200s has no such field; the nearest one is \"%s\"",
                               schema_path(known, f), schema_nearest(f, path, n)->name);
    }
    *ret = f;
    return 0;
}

bool schemas_field_is_in(const struct schema_field *inner, const struct schema_field *outer)
{
    if (inner->schema->type != outer->schema->type)
        return false;
    while (inner->depth > outer->depth)
        inner = inner->parent;
    for (; inner->depth == outer->depth && inner->number == outer->number && outer->depth > 0;
         outer = outer->parent)
        inner = inner->parent;
    return outer->depth == 0;
}

int schemas_find_again(const struct schemas *all, const char *path, size_t bytes, unsigned ways,
                       const struct schema_field *was, char error[SCHEMA_ERROR_BYTES])
{
    const struct schema_field *now = NULL;

    if (schemas_find(all, path, bytes, ways, &now, error) == -EINVAL)
        return -EINVAL;
    if (was == NULL || (now != NULL && now->depth == was->depth && schemas_field_is_in(now, was)))
        return 0;
    return text_refuse(error, SCHEMA_ERROR_BYTES, "this name would mean another field");
}

static int add_schema(struct schemas *to, const char *json)
{
    char error[SCHEMA_ERROR_BYTES];
    struct schema *s;
    const int e = schema_read(&s, json, error);

    if (e < 0)
        return e;
    const uint32_t type = s->type;
    const bool is_known =
        published != NULL && memmem(published, published_bytes, json, strlen(json) + 1) != NULL;
    const struct schema **place = schema_is_deleted(s) ? &to->deleted[type] : &to->of[type];
    const struct schema *older =
        schema_is_deleted(s) ? to->older->deleted[type] : to->older->of[type];

    if (*place == NULL)
        *place = is_known ? older : s;
    if (*place != s)
        free(s);
    return 0;
}

int schemas_publish(const char *list, size_t bytes)
{
    if (bytes == published_bytes && (bytes == 0 || memcmp(list, published, bytes) == 0))
        return 0;
    struct schemas *next = calloc(1, sizeof *next);
    char *copy = malloc(bytes + 1);
    int e = next != NULL && copy != NULL ? 0 : -ENOMEM;

    if (next != NULL)
        next->older = current;
    for (const char *at = list; e == 0 && at < list + bytes; at += strlen(at) + 1) {
        at += strlen(at) + 1;
        e = add_schema(next, at);
    }
    if (e < 0) {
        for (unsigned type = 0; next != NULL && type < SETTINGS_TYPES; type++) {
            if (next->of[type] != next->older->of[type])
                free((void *)next->of[type]);
            if (next->deleted[type] != next->older->deleted[type])
                free((void *)next->deleted[type]);
        }
        free(next);
        free(copy);
        return e;
    }
    free(published);
    published = memcpy(copy, list, bytes);
    published_bytes = bytes;
    atomic_store_explicit(&current, next, memory_order_release);
    return 0;
}
