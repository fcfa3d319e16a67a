/*
 * shared_symbols.c - see shared_symbols.h.
 */
#include "query/bars/shared_symbols.h"

#include <stdlib.h>

#include "proto/event.pb.h"
#include "query/bars/feeds.h"
#include "query/engine/symbols.h"

#define SLOTS     (1u << 19)
#define FILLS_MAX (SLOTS / 4 * 3)
/* A query for a few symbols notes only so many parts, because the others' symbols cost it time. */
#define NOTED_PARTS_MAX 4u

/* For part.trade_source, which is otherwise a hash of the one source of the part's trades. */
enum { SOURCE_UNKNOWN, SOURCE_NONE, SOURCE_SEVERAL };

struct sighting {
    uint64_t source; /* SOURCE_UNKNOWN: the slot is free */
    uint32_t symbol;
    uint8_t venue; /* a code of traits.h */
    bool is_shared;
};

static struct {
    pthread_mutex_t lock;
    struct sighting slot[SLOTS];
    uint32_t fills;
    _Atomic bool has_shared, is_full;
} table = { .lock = PTHREAD_MUTEX_INITIALIZER };

/* The first slot of a symbol says whether it is shared. */
static struct sighting *first_slot(uint32_t symbol)
{
    uint32_t i = symbol % SLOTS;

    while (table.slot[i].source != SOURCE_UNKNOWN && table.slot[i].symbol != symbol)
        i = (i + 1) % SLOTS;
    return &table.slot[i];
}

static bool is_same(const struct sighting *a, const struct sighting *b)
{
    return a->symbol == b->symbol && a->source == b->source && a->venue == b->venue;
}

static void note_sighting(struct sighting r)
{
    struct sighting *const first = first_slot(r.symbol), *at = first;

    for (; !first->is_shared && at->source != SOURCE_UNKNOWN;
         at = &table.slot[(at + 1 - table.slot) % SLOTS]) {
        if (is_same(at, &r))
            return;
        first->is_shared = at->symbol == r.symbol && at->source != r.source &&
                           feeds_codes_may_meet(at->venue, r.venue);
    }
    if (first->is_shared) {
        table.has_shared = true;
    } else if (table.fills == FILLS_MAX) {
        table.is_full = true;
    } else {
        table.fills++;
        *at = r;
    }
}

bool shared_symbols_has(const void *symbol, size_t bytes)
{
    pthread_mutex_lock(&table.lock);
    const bool is_shared = first_slot(hash_symbol(symbol, bytes))->is_shared;

    pthread_mutex_unlock(&table.lock);
    return is_shared;
}

/* --- parts ------------------------------------------------------------------------------------ */

struct looking {
    struct run *run;
    enum shared_symbols shared;
    struct sighting last; /* that it has noted */
};

static uint64_t joined(uint64_t source, uint64_t other)
{
    return source == SOURCE_NONE || source == other ? other
           : other == SOURCE_NONE                   ? source
                                                    : SOURCE_SEVERAL;
}

static int note_count(void *looking, const struct index_symbol *symbol, struct reporter by,
                      const struct index_count *count)
{
    const struct sighting s = { by.hash, hash_symbol(symbol->name, symbol->name_bytes),
                                .venue = by.venue };
    struct looking *l = looking;

    if (is_same(&s, &l->last))
        return 0;
    pthread_mutex_lock(&table.lock);
    note_sighting(l->last = s);
    pthread_mutex_unlock(&table.lock);
    return 0;
}

static int lack_index(void *arg, const struct part_list *stripes, uint64_t from_ns, uint64_t to_ns)
{
    return -ENODATA;
}

/* Lets the part remember what its indexes say, unless it lacks one. */
static int look_at_part(struct looking *l, struct part *part, bool notes_symbols)
{
    struct names sources = { 0 };
    struct feeds_walk w = { l->run->query, &sources, NULL, notes_symbols ? note_count : NULL,
                            .arg = l };
    const int e = run_aggregate_part(
        l->run, &(struct aggregate){ feeds_walk_index, NULL, &w, lack_index }, part);

    if (e == 0) {
        part->trade_source = sources.n == 1   ? feeds_hash(sources.at)
                             : sources.n == 0 ? SOURCE_NONE
                                              : SOURCE_SEVERAL;
        part->has_noted_symbols |= notes_symbols;
    }
    names_fini(&sources);
    free(w.kind);
    return e == -ENODATA ? 0 : e;
}

static bool is_read(const struct part *part, const struct query *q)
{
    return part_overlaps(part, q->from_ns, q->to_ns) && part_hole(part) == NULL;
}

static int look_at_parts(struct looking *l, const struct query *q)
{
    const struct part_list *list = &l->run->list;
    uint32_t notes_left = q->symbols == 0 || query_has_watch_list(q) ? UINT32_MAX : NOTED_PARTS_MAX;
    uint64_t source = SOURCE_NONE;
    bool is_listed = true;
    int e = 0;

    for (size_t i = 0; e == 0 && i < list->n && source != SOURCE_SEVERAL; i++) {
        if (!is_read(list->at[i], q))
            continue;
        if (list->at[i]->trade_source == SOURCE_UNKNOWN)
            e = look_at_part(l, list->at[i], false);
        source = joined(source, list->at[i]->trade_source ?: SOURCE_SEVERAL);
    }
    for (size_t i = 0; e == 0 && i < list->n && source == SOURCE_SEVERAL; i++) {
        struct part *part = list->at[i];

        if (!is_read(part, q) || part->has_noted_symbols || part->trade_source == SOURCE_NONE)
            continue;
        if (notes_left > 0)
            e = look_at_part(l, part, true);
        notes_left -= notes_left > 0;
        is_listed &= part->has_noted_symbols;
    }
    l->shared = source != SOURCE_SEVERAL      ? SHARED_NONE
                : !is_listed || table.is_full ? SHARED_ANY
                : table.has_shared            ? SHARED_LISTED
                                              : SHARED_NONE;
    return e;
}

/* The parts remember the result for all queries, so it includes the trades that this one does not
 * see. */
static int look(void *arg, struct run *r)
{
    const struct query *q = r->query;
    const struct query all = { .type = { sluice_v1_EventType_TRADE },
                               .types = 1,
                               .amendments = AMENDMENTS_NONE,
                               .to_ns = UINT64_MAX,
                               .last = UINT64_MAX,
                               .deadline_ns = q->deadline_ns,
                               .stop = q->stop,
                               .on_cold = q->on_cold,
                               .on_cold_arg = q->on_cold_arg };
    struct looking *l = arg;

    l->run = r;
    r->query = &all;
    const int e = look_at_parts(l, q);

    r->query = q;
    return e;
}

int shared_symbols_find(struct parts *p, const struct query *q, struct query_result *result,
                        enum shared_symbols *ret)
{
    struct looking l = { 0 };
    const int e = run_query(p, q, result, look, &l);
    bool is_named = q->symbols == 0;

    for (unsigned i = 0; l.shared == SHARED_LISTED && !is_named && i < q->symbols; i++)
        is_named = shared_symbols_has(query_symbols(q)[i].text, strlen(query_symbols(q)[i].text));
    *ret = l.shared == SHARED_LISTED && !is_named ? SHARED_NONE : l.shared;
    return e;
}
