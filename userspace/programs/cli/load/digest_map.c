/*
 * digest_map.c - see digest_map.h. It probes linearly. The key 0 marks a free entry, so a digest
 * of 0 is stored as 1.
 */
#include "cli/load/digest_map.h"

#include <stdlib.h>

#include "base/alloc.h"
#include "cli/common/cli.h"

/* Some keys have a type in their lowest byte. */
static size_t home_of(const struct digest_map *m, uint64_t key)
{
    return (key ^ key >> 32) & (m->room - 1);
}

void digest_map_expect(const struct digest_map *m, uint64_t key)
{
    for (size_t i = 0; i < 8 && m->room > 0; i += 4) /* two cache lines */
        __builtin_prefetch(&m->entry[(home_of(m, key) + i) & (m->room - 1)]);
}

static struct digest_entry *entry_of(const struct digest_map *m, uint64_t key)
{
    size_t i = home_of(m, key);

    while (m->entry[i].key != 0 && m->entry[i].key != key)
        i = (i + 1) & (m->room - 1);
    return &m->entry[i];
}

static void grow(struct digest_map *m)
{
    const struct digest_map old = *m;

    m->room = old.room > 0 ? 2 * old.room : 256;
    m->entry = alloc_large(m->room * sizeof *m->entry);
    if (m->entry == NULL)
        exit(cli_error(CLI_REFUSED, "no memory"));
    memset(m->entry, 0, m->room * sizeof *m->entry);
    for (size_t i = 0; i < old.room; i++) {
        if (old.entry[i].key != 0)
            *entry_of(m, old.entry[i].key) = old.entry[i];
    }
    free(old.entry);
}

uint64_t *digest_map_find(const struct digest_map *m, uint64_t key)
{
    struct digest_entry *e = m->room > 0 ? entry_of(m, key ?: 1) : NULL;

    return e != NULL && e->key != 0 ? &e->value : NULL;
}

uint64_t *digest_map_add(struct digest_map *m, uint64_t key)
{
    if (m->n >= m->room / 4 * 3)
        grow(m);
    struct digest_entry *e = entry_of(m, key ?: 1);

    m->n += e->key == 0;
    e->key = key ?: 1;
    return &e->value;
}

void digest_map_fini(struct digest_map *m)
{
    free(m->entry);
    *m = (struct digest_map){ 0 };
}
