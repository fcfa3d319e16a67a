/*
 * mapper_memory.c - what a mapper remembers of the earlier records of an input: the last values of
 * each symbol, and which events it has had.
 *
 * Memory:  10 MiB for symbols and 6 MiB for events, each allocated when it is first needed. An
 *          input touches only as much as it fills, and nothing is cleared between inputs.
 */
#include <errno.h>
#include <stdlib.h>
#include <xxhash.h>

#include "import/csv/row_id.h"
#include "import/mapping/mapper_private.h"

#define SYMBOL_SLOTS 65536u
#define SYMBOLS_MAX  50000u
#define EVENTS_KEPT  262144u
#define SCANNED_MAX  16u

uint64_t mapper_symbol_hash(const struct quick_json *q)
{
    static const uint8_t members[] = { SOURCE, SYMBOL, VENUE };
    uint64_t hash = 0;

    for (size_t i = 0; i < COUNT(members); i++) {
        if ((q->seen & BIT(members[i])) != 0)
            hash = XXH3_64bits_withSeed(q->text[members[i]].at, q->text[members[i]].bytes, hash);
    }
    return hash;
}

struct symbol_memory *mapper_symbol_memory(struct mapper *x, const struct quick_json *q)
{
    const uint64_t hash = mapper_symbol_hash(q);
    struct symbol_memory *s;

    if (x->symbol == NULL && (x->symbol = calloc(SYMBOL_SLOTS, sizeof *x->symbol)) == NULL) {
        mapper_refuse(x, "", "there is no memory for the symbols");
        return NULL;
    }
    for (uint64_t i = hash; (s = &x->symbol[i % SYMBOL_SLOTS])->input == x->input; i++) {
        if (s->hash == hash)
            return s;
    }
    if (x->symbols == SYMBOLS_MAX) {
        mapper_refuse(x, "", "this mapping takes at most %u symbols in one input", SYMBOLS_MAX);
        return NULL;
    }
    x->symbols++;
    *s = (struct symbol_memory){ .hash = hash, .input = x->input };
    return s;
}

/* The last events in a ring. Equal events have equal times, so an input in the order of time needs
 * only a look at the last few. The chains are made when an input needs more. */
struct equal_events {
    uint64_t first, count; /* places: of the input's first event, and after its last one */
    uint64_t chained;      /* the events before this one */
    uint64_t newest_ns, newest_first;
    struct equal_event {
        uint64_t hash;
        uint32_t number; /* of equal ones before it */
        uint32_t back;   /* to the one before it in its chain; 0: there is none */
    } event[EVENTS_KEPT];
    uint64_t chain[EVENTS_KEPT]; /* the place of its last event, plus 1 */
};

int mapper_equal_events_begin(struct mapper *x)
{
    if (x->equal == NULL && (x->equal = calloc(1, sizeof *x->equal)) == NULL)
        return mapper_refuse(x, "", "there is no memory for ids");
    if (x->mapping->has_row_ids && x->row_event == NULL &&
        (x->row_event = malloc(sizeof *x->row_event + ROW_ID_TEXT_BYTES)) == NULL)
        return mapper_refuse(x, "", "there is no memory for ids");
    x->equal->first = x->equal->chained = x->equal->newest_first = x->equal->count;
    x->equal->newest_ns = 0;
    return 0;
}

static uint32_t chain_search(struct equal_events *e, uint64_t hash)
{
    const uint64_t oldest = e->count - e->first > EVENTS_KEPT ? e->count - EVENTS_KEPT : e->first;

    for (e->chained = e->chained > oldest ? e->chained : oldest; e->chained < e->count;) {
        struct equal_event *one = &e->event[e->chained++ % EVENTS_KEPT];
        uint64_t *last = &e->chain[one->hash % EVENTS_KEPT];

        one->back = *last > oldest ? (uint32_t)(e->chained - *last) : 0;
        /* The newest of equal events is enough, so many of them make no long chain. */
        if (one->back != 0 && e->event[(*last - 1) % EVENTS_KEPT].hash == one->hash) {
            const uint32_t further = e->event[(*last - 1) % EVENTS_KEPT].back;

            one->back = further != 0 && *last - further > oldest ? one->back + further : 0;
        }
        *last = e->chained;
    }
    for (uint64_t after = e->chain[hash % EVENTS_KEPT]; after > oldest;) {
        const struct equal_event *one = &e->event[(after - 1) % EVENTS_KEPT];

        if (one->hash == hash)
            return one->number + 1;
        after = one->back != 0 ? after - one->back : 0;
    }
    return 0;
}

uint32_t mapper_equal_events_count(struct equal_events *e, uint64_t hash, uint64_t time_ns)
{
    uint32_t number = 0;

    if (time_ns > e->newest_ns) {
        e->newest_ns = time_ns;
        e->newest_first = e->count;
    }
    if (time_ns < e->newest_ns || e->count - e->newest_first > SCANNED_MAX) {
        number = chain_search(e, hash);
    } else {
        for (uint64_t i = e->newest_first; i < e->count; i++)
            number += e->event[i % EVENTS_KEPT].hash == hash;
    }
    e->event[e->count++ % EVENTS_KEPT] = (struct equal_event){ hash, number, 0 };
    return number;
}
