/*
 * names.h - gives numbers to names, in the order in which they appear.
 *
 * Thread:  one owner.  Memory:  grows with the names.
 */
#ifndef SLUICE_STORE_INDEX_FORMAT_NAMES_H
#define SLUICE_STORE_INDEX_FORMAT_NAMES_H

#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include "base/hash.h"
#include "base/protobuf/short_text.h"

#define NAMES_BYTES_MAX 96u /* a symbol, its length and a time */

struct name {
    uint32_t hash;
    uint32_t uses; /* for the caller to count; it begins at 0 */
    uint8_t tag, bytes;
    char text[NAMES_BYTES_MAX]; /* not terminated, zeros behind it */
};

struct names {
    struct name *at;
    uint32_t n, room;
    uint32_t *slot; /* number + 1 */
    uint32_t slots; /* a power of two */
};

void names_fini(struct names *names);

/* Returns the number of (tag, text), which is at most NAMES_BYTES_MAX long, or -ENOMEM. */
int64_t names_get(struct names *names, uint8_t tag, const void *text, size_t bytes);

static inline uint32_t names_hash(uint8_t tag, const void *text, size_t bytes)
{
    const uint32_t hash = crc32c(tag, text, bytes) * 0x9e3779b1u;

    return hash ^ hash >> 16;
}

/* A hint for the name with this hash. It reads no name, so several calls can overlap. */
static inline uint32_t names_hint(const struct names *names, uint32_t hash)
{
    return names->slots > 0 ? names->slot[hash & (names->slots - 1)] - 1 : UINT32_MAX;
}

/* As names_get(), but quicker if *hint is right. It may be any number, and becomes the answer. */
__attribute__((always_inline)) static inline int64_t
names_get_hinted(struct names *names, uint32_t *hint, uint8_t tag, const void *text, size_t bytes)
{
    const struct name *name = *hint < names->n ? &names->at[*hint] : NULL;
    int64_t number = *hint;

    if (name == NULL || name->tag != tag || name->bytes != bytes ||
        !short_equal((const uint8_t *)name->text, text, bytes))
        number = names_get(names, tag, text, bytes);
    *hint = (uint32_t)number;
    return number;
}

/* Returns the number of a name that is there already, or -ENOENT. It changes nothing. */
int64_t names_find(const struct names *names, uint8_t tag, const void *text, size_t bytes);

#endif
