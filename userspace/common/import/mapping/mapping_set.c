/*
 * mapping_set.c - compiles lists of mappings, and finds them by name. The assembler includes the
 * ready ones as they are.
 */
#include "import/mapping/mapping_set.h"

#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define READY(name)                                                                                \
    ".asciz \"" #name "\"\n.incbin \"userspace/common/import/formats/" #name ".yaml\"\n.byte 0\n"

/* The Makefile lists all files of the folder. */
#ifndef FORMATS
#define FORMATS READY(dynamodb) READY(open)
#endif

// clang-format off
__asm__(".pushsection .rodata\n"
        ".global mapping_ready_list, mapping_ready_list_bytes\n"
        "mapping_ready_list:\n"
        FORMATS
        "mapping_ready_list_end: .balign 8\n"
        "mapping_ready_list_bytes: .quad mapping_ready_list_end - mapping_ready_list\n"
        ".popsection\n");
// clang-format on

struct entry {
    struct named_mapping named;
    struct mapping *compiled;
    atomic_bool is_tried;
    char error[MAPPING_ERROR_BYTES];
};

struct mapping_set {
    unsigned holders;
    size_t entries, own_bytes;
    struct entry *entry;
    char list[]; /* the cluster's own mappings, then the ready ones */
};

static const char *text_of(const char *name) { return name + strlen(name) + 1; }

const char *mapping_list_next(const char *name) { return text_of(text_of(name)); }

const char *mapping_list_find(const char *list, size_t bytes, const char *name)
{
    for (const char *at = list; at < list + bytes; at = mapping_list_next(at)) {
        if (strcmp(at, name) == 0)
            return text_of(at);
    }
    return NULL;
}

bool mapping_is_of_vendor(const char *name, const char *vendor)
{
    const size_t n = strlen(vendor);

    return strncmp(name, vendor, n) == 0 && (name[n] == '\0' || name[n] == '-');
}

unsigned mapping_vendor_names(const char *vendor, char *to, size_t bytes_max)
{
    unsigned names = 0;

    to[0] = '\0';
    for (const char *at = mapping_ready_list; at < mapping_ready_list + mapping_ready_list_bytes;
         at = mapping_list_next(at)) {
        const size_t used = strlen(to);

        if (mapping_is_of_vendor(at, vendor))
            snprintf(to + used, bytes_max - used, "%s%s", names++ > 0 ? ", " : "", at);
    }
    return names;
}

bool mapping_name_is_good(const char *name)
{
    size_t n = strspn(name, "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789_-");

    return n > 0 && n <= MAPPING_NAME_MAX && name[n] == '\0' && name[0] != '-' && name[0] != '_';
}

bool mapping_is_named(const char *format)
{
    return format[0] != '\0' && strcmp(format, MAPPING_STRICT) != 0;
}

/* Only the first use of a mapping takes the lock. */
static const struct named_mapping *entry_use(struct entry *e)
{
    static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;

    if (atomic_load_explicit(&e->is_tried, memory_order_acquire))
        return &e->named;
    pthread_mutex_lock(&lock);
    if (!atomic_load_explicit(&e->is_tried, memory_order_relaxed)) {
        (void)mapping_compile(&e->compiled, e->named.name, e->named.text, strlen(e->named.text),
                              e->error);
        e->named.mapping = e->compiled;
        atomic_store_explicit(&e->is_tried, true, memory_order_release);
    }
    pthread_mutex_unlock(&lock);
    return &e->named;
}

struct mapping_set *mapping_set_make(const char *list, size_t bytes)
{
    struct mapping_set *s = calloc(1, sizeof *s + bytes + mapping_ready_list_bytes);
    const char *end, *at;

    if (s == NULL)
        return NULL;
    s->holders = 1;
    s->own_bytes = bytes;
    end = mempcpy(mempcpy(s->list, list, bytes), mapping_ready_list, mapping_ready_list_bytes);
    for (at = s->list; at < end; at = mapping_list_next(at))
        s->entries++;
    s->entry = calloc(s->entries, sizeof *s->entry);
    if (s->entry == NULL) {
        free(s);
        return NULL;
    }
    at = s->list;
    for (struct entry *e = s->entry; at < end; at = mapping_list_next(at), e++) {
        e->named = (struct named_mapping){ at, text_of(at), NULL, e->error };
        if (at < s->list + bytes || strcmp(at, "open") == 0)
            entry_use(e);
    }
    return s;
}

struct mapping_set *mapping_set_share(struct mapping_set *s, const char *list, size_t bytes)
{
    if (s == NULL || s->own_bytes != bytes || memcmp(s->list, list, bytes) != 0)
        return NULL;
    s->holders++;
    return s;
}

void mapping_set_release(struct mapping_set *s)
{
    if (s == NULL || --s->holders > 0)
        return;
    for (size_t i = 0; i < s->entries; i++)
        mapping_free(s->entry[i].compiled);
    free(s->entry);
    free(s);
}

const struct named_mapping *mapping_set_find(const struct mapping_set *s, const char *name)
{
    for (size_t i = 0; s != NULL && i < s->entries; i++) {
        if (strcmp(s->entry[i].named.name, name) == 0)
            return entry_use(&s->entry[i]);
    }
    return NULL;
}

const struct named_mapping *mapping_set_recognise(const struct mapping_set *s, struct mapper *x,
                                                  const struct mapping_sample *sample,
                                                  const struct named_mapping **ret_second)
{
    const struct named_mapping *first = NULL;

    *ret_second = NULL;
    for (size_t i = 0; i < s->entries && *ret_second == NULL; i++) {
        const struct named_mapping *n = entry_use(&s->entry[i]);

        if (n->mapping != NULL &&
            (sample->vendor == NULL || mapping_is_of_vendor(n->name, sample->vendor)) &&
            mapper_recognises(x, n->mapping, sample))
            *(first == NULL ? &first : ret_second) = n;
    }
    return first;
}
