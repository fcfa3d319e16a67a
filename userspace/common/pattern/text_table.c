/*
 * text_table.c - see text_table.h. Linear probing, and at most half of the slots are in use.
 */
#include "pattern/text_table.h"

#include <assert.h>
#include <stdlib.h>

#define SLOTS_FIRST 64u

static bool grow(struct text_table *t)
{
    uint32_t slots = t->slot != NULL ? t->mask + 1 : 0, more = slots > 0 ? 2 * slots : SLOTS_FIRST;
    struct text_table next = { calloc(more, sizeof *next.slot), more - 1, t->used };

    assert(more > slots);
    if (next.slot == NULL)
        return false;
    for (uint32_t i = 0; i < slots; i++) {
        const struct text_slot *s = &t->slot[i];

        if (s->owner != 0)
            *text_table_slot(&next, s->owner, &(struct text_key){ s->word, s->text, s->bytes }) =
                *s;
    }
    free(t->slot);
    *t = next;
    return true;
}

void **text_table_put(struct text_table *t, uint32_t owner, const struct text_key *k)
{
    struct text_slot *s;

    assert(owner != 0);
    if (t->used >= t->mask / 2 && !grow(t))
        return NULL;
    s = text_table_slot(t, owner, k);
    if (s->owner == 0) {
        *s = (struct text_slot){ k->word, k->text, k->bytes, owner, NULL };
        t->used++;
    }
    return &s->to;
}

void text_table_fini(struct text_table *t)
{
    free(t->slot);
    *t = (struct text_table){ 0 };
}
