/*
 * schemas.c - see schemas.h.
 */
#include "schema/schemas.h"

#include <errno.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>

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

    if (is_known || schema_is_deleted(s) || to->of[type] != NULL) {
        free(s);
        to->of[type] = to->of[type] ?: is_known ? to->older->of[type] : NULL;
    } else {
        to->of[type] = s;
    }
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
        for (unsigned type = 0; next != NULL && type < SETTINGS_TYPES; type++)
            if (next->of[type] != next->older->of[type])
                free((void *)next->of[type]);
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
