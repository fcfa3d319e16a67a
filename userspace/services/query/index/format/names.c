/*
 * names.c - see names.h: an open hash table beside an array.
 */
#include "query/index/format/names.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/alloc.h"

void names_fini(struct names *names)
{
    free(names->at);
    free(names->slot);
    *names = (struct names){ 0 };
}

static int grow_slots(struct names *names)
{
    uint32_t slots = names->slots ? 2 * names->slots : 1024;
    uint32_t *slot = calloc(slots, sizeof *slot);

    if (slot == NULL)
        return -ENOMEM;
    for (uint32_t i = 0; i < names->n; i++) {
        uint32_t at = names->at[i].hash & (slots - 1);

        while (slot[at] != 0)
            at = (at + 1) & (slots - 1);
        slot[at] = i + 1;
    }
    free(names->slot);
    names->slot = slot;
    names->slots = slots;
    return 0;
}

/* The slot that has the name, or else the free one where it belongs. */
static inline uint32_t slot_of(const struct names *names, uint32_t hash, uint8_t tag,
                               const void *text, size_t bytes)
{
    uint32_t at = hash & (names->slots - 1);

    for (; names->slot[at] != 0; at = (at + 1) & (names->slots - 1)) {
        const struct name *name = &names->at[names->slot[at] - 1];

        if (name->hash == hash && name->tag == tag && name->bytes == bytes &&
            short_equal((const uint8_t *)name->text, text, bytes))
            break;
    }
    return at;
}

int64_t names_find(const struct names *names, uint8_t tag, const void *text, size_t bytes)
{
    const uint32_t hash = names_hash(tag, text, bytes);
    const uint32_t found = names->n > 0 ? names->slot[slot_of(names, hash, tag, text, bytes)] : 0;

    return found > 0 ? (int64_t)found - 1 : -ENOENT;
}

int64_t names_get(struct names *names, uint8_t tag, const void *text, size_t bytes)
{
    const uint32_t hash = names_hash(tag, text, bytes);
    struct name *name;

    assert(bytes <= NAMES_BYTES_MAX);
    if (names->n * 2 >= names->slots && grow_slots(names) < 0)
        return -ENOMEM;
    const uint32_t at = slot_of(names, hash, tag, text, bytes);

    if (names->slot[at] != 0)
        return names->slot[at] - 1;
    if (!ALLOC_GROW(names->at, names->room, names->n + 1))
        return -ENOMEM;
    name = &names->at[names->n];
    *name = (struct name){ .hash = hash, .tag = tag, .bytes = (uint8_t)bytes };
    if (bytes > 0)
        memcpy(name->text, text, bytes);
    names->slot[at] = ++names->n;
    return names->n - 1;
}
