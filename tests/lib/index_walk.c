/*
 * index_walk.c - see index_walk.h.
 */
#include "tests/lib/index_walk.h"

int index_walk(const struct index *x)
{
    const struct index_bar *bar;
    static struct index_cache cache;
    uint8_t scores[BLOCK_EVENTS_MAX];
    struct index_record record;
    struct index_count count;
    struct index_list l;
    int e = 0;

    for (uint64_t i = x->header.first; e == 0 && i < x->header.next; i++) {
        e = index_get_record(x, (uint32_t)(i - x->header.first), &record);
        cache.number = 0;
        if (e == 0 && record.events <= BLOCK_EVENTS_MAX)
            e = index_get_scores(x, &cache, record.first_event, record.events, scores);
    }
    for (uint32_t row = 0; e == 0 && row <= x->header.symbols; row++) {
        e = index_counts_open(&l, x, row);
        while (e == 0 && (e = index_counts_next(&l, &count)) == 1)
            e = 0;
        if (e == 0)
            e = index_bars_open(&l, x, row);
        while (e == 0 && (e = index_bars_next(&l, &bar)) == 1)
            e = 0;
    }
    return e;
}
