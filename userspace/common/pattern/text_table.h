/*
 * text_table.h - many small maps from texts to pointers in one hash table. Each map has a number,
 * its owner.
 *
 * Thread:  any, once nothing is added any more.
 * Memory:  grows in text_table_put(): 64 to 128 bytes for each text. Borrows the texts.
 */
#ifndef SLUICE_PATTERN_TEXT_TABLE_H
#define SLUICE_PATTERN_TEXT_TABLE_H

#include <stdint.h>
#include <string.h>

/* A text, and a word that stands for it. Up to 8 bytes, texts of one length have different words,
 * so most symbols are never compared byte by byte. */
struct text_key {
    uint64_t word;
    const char *text; /* NULL: only the word counts */
    uint32_t bytes;
};

struct text_slot {
    uint64_t word;
    const char *text;
    uint32_t bytes, owner; /* owner 0: the slot is free */
    void *to;
};

/* Zeroed, it is ready for text_table_put(). */
struct text_table {
    struct text_slot *slot;
    uint32_t mask, used;
};

#define TEXT_MIXER UINT64_C(0x9e3779b97f4a7c15) /* 2^64 / the golden ratio */

static inline uint64_t text_mix(uint64_t x)
{
    unsigned __int128 product = (unsigned __int128)x * TEXT_MIXER;

    return (uint64_t)product ^ (uint64_t)(product >> 64);
}

/* `set` has bits that count as set in every byte. */
static inline uint64_t text_word(const char *text, uint32_t bytes, uint64_t set)
{
    const uint8_t *t = (const uint8_t *)text;
    uint32_t first, last;
    uint64_t word = 0, part;

    if (bytes == 0)
        return 0;
    if (bytes < 4)
        return t[0] | (uint64_t)t[bytes / 2] << 8 | (uint64_t)t[bytes - 1] << 16 | set;
    if (bytes <= 8) {
        memcpy(&first, t, 4);
        memcpy(&last, t + bytes - 4, 4);
        return first | (uint64_t)last << 32 | set;
    }
    for (uint32_t i = 0; i + 8 < bytes; i += 8) {
        memcpy(&part, t + i, 8);
        word = text_mix(word ^ (part | set));
    }
    memcpy(&part, t + bytes - 8, 8);
    return word ^ (part | set);
}

static inline struct text_key text_key(const char *text, uint32_t bytes)
{
    return (struct text_key){ text_word(text, bytes, 0), text, bytes };
}

/* The same for a text in all its letter cases, if it is ASCII, and for some other texts. */
static inline struct text_key text_key_folded(const char *text, uint32_t bytes)
{
    return (struct text_key){ text_word(text, bytes, UINT64_C(0x2020202020202020)), NULL, bytes };
}

static inline bool text_key_is(const struct text_key *k, uint64_t word, const char *text,
                               uint32_t bytes)
{
    return k->word == word && k->bytes == bytes &&
           (bytes <= 8 || text == NULL || memcmp(k->text, text, bytes) == 0);
}

/* The key's slot, or the free one that it would get. */
static inline struct text_slot *text_table_slot(const struct text_table *t, uint32_t owner,
                                                const struct text_key *k)
{
    uint64_t i = text_mix(k->word ^ ((uint64_t)owner << 32 | k->bytes) * TEXT_MIXER);

    for (;; i++) {
        struct text_slot *s = &t->slot[i & t->mask];

        if (s->owner == 0 || (s->owner == owner && text_key_is(k, s->word, s->text, s->bytes)))
            return s;
    }
}

/* NULL: the owner has no such text. The table must not be empty. */
static inline void *text_table_get(const struct text_table *t, uint32_t owner,
                                   const struct text_key *k)
{
    return text_table_slot(t, owner, k)->to;
}

/* Where the key's pointer is, until the next call; that is NULL if the key is new. Returns NULL
 * without memory. owner is above 0, and its keys are all folded or none is. */
void **text_table_put(struct text_table *t, uint32_t owner, const struct text_key *k);
void text_table_fini(struct text_table *t);

#endif
