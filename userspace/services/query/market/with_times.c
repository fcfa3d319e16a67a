/*
 * with_times.c - gives the rows of a user's table (times_table.h) with their markouts, in its
 * order. To the reader, they are trades that have only a symbol and a time.
 */
#include "query/market/market_private.h"

#include <errno.h>

#include "base/alloc.h"
#include "query/market/markouts.h"
#include "query/market/times_table.h"

struct with_times {
    struct asof left; /* only its batch */
    struct markouts markouts;
    size_t at;     /* the next batch, in the table */
    uint32_t next; /* the key of the next row to give */
    uint64_t time_ns[EVENT_VECTOR_ROWS], symbol_bytes[EVENT_VECTOR_ROWS];
    const uint8_t *symbol[EVENT_VECTOR_ROWS];
};

/* A table that is not sorted reads its quotes once for each batch, so a batch is twice as large as
 * one of events. */
static int join_batch(struct with_times *w, struct market *m, uint64_t rows_max)
{
    const struct buffer *table = m->query->times;
    struct asof *a = &w->left;

    rows_max = MIN(rows_max, 2 * markouts_keys_max(&w->markouts, asof_keys_max(false)));
    asof_clear(a);
    w->next = 0;
    while (w->at < table->bytes && a->keys < rows_max) {
        struct times_row row;

        if (!times_table_next(table, &w->at, &row))
            return -EBADMSG;
        const int64_t symbol = names_get(&a->symbols, 0, row.symbol, row.bytes);

        if (symbol < 0 || !ALLOC_GROW(a->key, a->keys_room, a->keys + 1))
            return -ENOMEM;
        a->key[a->keys++] = (struct asof_key){ .time_ns = row.time_ns, .symbol = (uint32_t)symbol };
    }
    return a->keys > 0 ? markouts_join(&w->markouts, a, m) : 1;
}

static int give_rows(struct with_times *w, struct market *m, struct query_reader *to)
{
    struct event_vectors rows = { .rows = MIN(w->left.keys - w->next, EVENT_VECTOR_ROWS),
                                  .type = sluice_v1_EventType_TRADE,
                                  .markouts = markouts_of(&w->markouts, w->next) };

    rows.top[sluice_v1_Event_timestamp_ns_tag].number = w->time_ns;
    rows.top[sluice_v1_Event_symbol_tag] = (struct event_vector){ w->symbol_bytes, w->symbol };
    for (uint32_t i = 0; i < rows.rows; i++) {
        const struct asof_key *key = &w->left.key[w->next++];
        const struct name *symbol = &w->left.symbols.at[key->symbol];

        w->time_ns[i] = key->time_ns;
        w->symbol[i] = (const uint8_t *)symbol->text;
        w->symbol_bytes[i] = symbol->bytes;
    }
    m->result->events += rows.rows;
    return to->vectors(to->arg, &rows, (struct query_place){ 0 });
}

int with_times_give(struct market *m, struct query_reader *to)
{
    struct with_times *w = m->with_times;
    const uint64_t limit = to->limit ?: UINT64_MAX;
    int e = 0;

    if (to->vectors == NULL || m->query->times == NULL)
        return -EOPNOTSUPP;
    if (w == NULL) {
        w = m->with_times = calloc(1, sizeof *w);
        e = w == NULL ? -ENOMEM
                      : asof_init(&w->left, m->request, 0, false)
                            ?: markouts_init(&w->markouts, m->request);
    }
    while (e == 0 && m->result->events < limit)
        e = w->next == w->left.keys ? join_batch(w, m, limit - m->result->events)
                                    : give_rows(w, m, to);
    return e;
}

void with_times_free(struct with_times *w)
{
    if (w == NULL)
        return;
    asof_fini(&w->left);
    markouts_fini(&w->markouts);
    free(w);
}
