/*
 * neighbours.c - hash tables of entries with linear probing, and the cache that is made of them;
 * see search.h.
 */
#include <assert.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "store/dedupe/search.h"
#include "store/dedupe/table.h"
#include "store/unpacked.h"

/* Of one table. Three of them then hold a stripe, and the events of all calls that wait. */
#define TABLE_BYTES_MIN (2u << 20)

void entries_add(struct entry *table, size_t slots, const struct entry *e)
{
    size_t at = entry_scale(e->key.lo, slots);

    assert(e->place != 0);
    while (table[at].place != 0)
        at = at + 1 < slots ? at + 1 : 0;
    table[at] = *e;
}

const struct entry *entries_find(const struct entry *table, size_t slots,
                                 const struct dedupe_question *q)
{
    for (size_t at = entry_scale(q->key.lo, slots); table[at].place != 0;
         at = at + 1 < slots ? at + 1 : 0)
        if (question_matches(q, &table[at]))
            return &table[at];
    return NULL;
}

struct entry entry_of_block(const uint8_t *hash_key, uint64_t index, const struct block_view *v,
                            uint16_t slot)
{
    const struct block_desc *d = &v->desc[slot];

    return (struct entry){ d->key, entry_place(index, slot),
                           hash_content(hash_key, v->payload + d->offset, d->bytes),
                           d->timestamp_ns };
}

/* Makes the oldest table the newest, and empties it. Without memory, it has no slots. */
static void rotate(struct neighbours *n)
{
    struct neighbour_table t = n->table[NEIGHBOUR_TABLES - 1];

    if (t.entry != NULL) {
        memset(t.entry, 0, t.slots * sizeof *t.entry);
    } else {
        const size_t bytes = MAX(TABLE_BYTES_MIN, unpacked_limit() / 2 / NEIGHBOUR_TABLES);

        t.slots = bytes / sizeof *t.entry;
        if ((t.entry = table_map(t.slots * sizeof *t.entry)) != NULL)
            unpacked_charge((int64_t)(t.slots * sizeof *t.entry));
    }
    memmove(n->table + 1, n->table, (NEIGHBOUR_TABLES - 1) * sizeof t);
    n->table[0] =
        (struct neighbour_table){ t.entry, t.entry != NULL ? t.slots : 0, 0, { UINT64_MAX, 0 } };
}

void neighbours_add(struct neighbours *n, const struct dedupe_question *q, const struct entry *e)
{
    struct neighbour_table *t;

    if (n == NULL || entry_index(e) > q->last)
        return;
    t = &n->table[0];
    if (t->used >= t->slots / 3 * 2)
        rotate(n);
    if (t->entry == NULL)
        return;
    entries_add(t->entry, t->slots, e);
    t->used++;
    t->times = (struct times){ MIN(t->times.min_ns, e->timestamp_ns),
                               MAX(t->times.max_ns, e->timestamp_ns) };
}

const struct entry *neighbours_find(const struct neighbours *n, const struct dedupe_question *q)
{
    const struct entry *e = NULL;

    for (const struct neighbour_table *t = n->table; e == NULL && t < n->table + NEIGHBOUR_TABLES;
         t++)
        if (t->used > 0 && question_overlaps(q, q->first, q->last, t->times))
            e = entries_find(t->entry, t->slots, q);
    return e;
}

void neighbours_clear(struct neighbours *n)
{
    for (struct neighbour_table *t = n->table; t < n->table + NEIGHBOUR_TABLES; t++) {
        if (t->entry == NULL)
            continue;
        table_unmap(t->entry, t->slots * sizeof *t->entry);
        unpacked_charge(-(int64_t)(t->slots * sizeof *t->entry));
    }
    *n = (struct neighbours){ 0 };
}
