/*
 * markouts.c - merges the times of all offsets into one rising list, so that each quote is read
 * once. It cuts the list into pieces for asof.h, and leaves out the long pauses between them.
 */
#include "query/market/markouts.h"

#include <errno.h>

#include "base/alloc.h"
#include "base/compare.h"
#include "base/protobuf/wire.h"
#include "query/engine/run.h"
#include "query/market/market_private.h"

#define QUOTE(field) sluice_v1_Quote_##field##_tag

#define PIECE_KEYS_MAX 65536u
#define PAUSE_EVENTS   (2 * STRIPE_EVENTS_MAX) /* a new piece reads about so many again */

/* How far the quotes of a source reach. */
struct horizon {
    uint64_t time_ns; /* it has a quote at this time */
    bool is_last;     /* and no later one */
};

/* One call of markouts_join(). */
struct marking {
    struct markouts *markouts;
    const struct asof *left;
    const struct query *asked;
    struct market market; /* with `query` */
    struct query query;   /* for the quotes of the symbols in `watch` */
    struct watch_list watch;
    uint32_t *row;    /* the left keys that get quotes, by time */
    uint32_t *record; /* by left key: the number of its record + 1, or 0 */
    uint32_t *symbol; /* by left symbol: a hint for its number in the piece */
    uint32_t *text;   /* by left text: its number in the join */
    uint32_t *target; /* by key of the piece: the number of its markout */
    uint32_t rows;
    uint64_t first_ns, last_ns, pause_ns;
    bool continues; /* the piece begins where the one before has ended */
};

int markouts_init(struct markouts *k, const sluice_v1_QueryRequest *request)
{
    return markout_read_offsets(&k->offsets, request->offsets)
               ?: asof_init(&k->asof, request, 0, false);
}

void markouts_fini(struct markouts *k)
{
    asof_fini(&k->asof);
    free(k->markout);
    free(k->horizon);
}

/* --- what the node knows ---------------------------------------------------------------------- */

static int note_horizon(void *horizon, const struct event_out *quote)
{
    ((struct horizon *)horizon)->time_ns = quote->time_ns;
    return 1;
}

/* Finds out whether the source's quotes reach the batch's last time, or else where they end. Both
 * searches begin at that time, so they need no part of the log that is far away. */
static int find_horizon(struct marking *g, uint32_t source)
{
    struct markouts *k = g->markouts;
    struct query q = market_query(&g->market, sluice_v1_EventType_QUOTE);
    const uint32_t known = k->horizons;

    if (!ALLOC_GROW(k->horizon, k->horizons, source + 1))
        return -ENOMEM;
    memset(k->horizon + known, 0, (k->horizons - known) * sizeof *k->horizon);
    struct horizon *h = &k->horizon[source];

    if (h->is_last || h->time_ns >= g->last_ns)
        return 0;
    asof_ask_source(&k->asof, source, &q);
    q.symbols = 0;
    q.from_ns = g->last_ns;
    const int e = market_read(&g->market, &q, false, 1, note_horizon, h);

    if (e != 0 || h->time_ns >= g->last_ns)
        return e;
    h->is_last = true;
    q.to_ns = q.from_ns;
    q.from_ns = h->time_ns;
    return market_read(&g->market, &q, true, 1, note_horizon, h);
}

/* Users name the source of their executions, and forget that this chooses the quotes, too. */
static int check_sources(struct marking *g)
{
    struct query q = market_query(&g->market, sluice_v1_EventType_QUOTE);
    struct horizon last = { 0 };

    if (q.sources == 0 || g->markouts->has_met_quotes)
        return 0;
    q.symbols = 0;
    g->markouts->has_met_quotes = true;
    return market_read(&g->market, &q, true, 1, note_horizon, &last)
               ?: (last.time_ns == 0 ? -ENOMSG : 0);
}

/* --- a piece ---------------------------------------------------------------------------------- */

static int take_markouts(struct marking *g)
{
    struct markouts *k = g->markouts;
    const struct asof *a = &k->asof;
    const bool are_stored = !g->market.request->has_times;
    uint32_t source = ASOF_ANY;

    for (uint32_t i = 0; i < a->keys; i++) {
        const struct asof_key *key = &a->key[i];
        const bool is_ahead = !are_stored || k->offsets.ns[g->target[i] % k->offsets.n] > 0;
        struct asof_quote room;
        int e;

        __builtin_prefetch(&a->batch.at[a->key[MIN(i + ASOF_PREFETCHED, a->keys - 1)].quote]);
        if (key->quote == 0)
            continue;
        k->has_met_quotes = true;
        const struct asof_quote *quote = asof_quote_of(a, key, &room);
        const uint64_t *v = quote->value;

        if (is_ahead && quote->source != source && (e = find_horizon(g, quote->source)) != 0)
            return e;
        source = is_ahead ? quote->source : source;
        if (is_ahead && key->time_ns > k->horizon[source].time_ns)
            continue;
        if (MAX(v[QUOTE(price_scale)], v[QUOTE(size_scale)]) > DECIMAL_SCALE_MAX)
            return -EBADMSG;
        k->markout[g->target[i]] =
            (struct markout){ .time_ns = v[ASOF_TIME],
                              .bid_price = wire_unzigzag(v[QUOTE(bid_price)]),
                              .ask_price = wire_unzigzag(v[QUOTE(ask_price)]),
                              .bid_size = v[QUOTE(bid_size)],
                              .ask_size = v[QUOTE(ask_size)],
                              .price_scale = (uint8_t)v[QUOTE(price_scale)],
                              .size_scale = (uint8_t)v[QUOTE(size_scale)] };
    }
    return 0;
}

static int watch_symbols(struct marking *g, const struct names *symbols)
{
    struct watch_list *w = &g->watch;

    if (!ALLOC_GROW(w->at, w->room, symbols->n))
        return -ENOMEM;
    for (w->n = 0; w->n < symbols->n; w->n++)
        memcpy(w->at[w->n].text, symbols->at[w->n].text, sizeof w->at->text);
    watch_list_sort(w);
    query_watch(&g->query, w);
    return 0;
}

/* A piece that goes on needs the quotes of the later symbols, too. A replay of books serves later
 * pieces if it has their symbols, so only a small piece among many symbols gets its own. */
static int choose_symbols(struct marking *g, bool goes_on)
{
    const sluice_v1_QueryRequest *r = g->market.request;
    const struct names *own = &g->markouts->asof.symbols, *all = &g->left->symbols;

    if (!r->book_quotes || (own->n <= QUERY_NAMES_MAX && all->n > QUERY_NAMES_MAX))
        return watch_symbols(g, goes_on ? all : own);
    if (all->n <= QUERY_NAMES_MAX || r->has_times || g->asked->match != NULL ||
        !markout_is_of_trades(r))
        return watch_symbols(g, all);
    g->query.symbols = g->asked->symbols; /* later batches may have trades of any of them */
    g->query.watch = g->asked->watch;
    memcpy(g->query.symbol, g->asked->symbol, sizeof g->query.symbol);
    return 0;
}

static int join_piece(struct marking *g, bool goes_on)
{
    struct asof *a = &g->markouts->asof;
    int e = 0;

    if (!g->continues) {
        asof_forget(a);
        e = choose_symbols(g, goes_on);
    }
    e = e ?: asof_join(a, &g->market) ?: take_markouts(g);
    asof_clear(a);
    g->continues = goes_on;
    return e;
}

static int add_key(struct marking *g, uint32_t row, unsigned offset, uint64_t time_ns)
{
    struct markouts *k = g->markouts;
    struct asof *a = &k->asof;
    const struct asof_key *from = &g->left->key[row];
    const struct name *name = &g->left->symbols.at[from->symbol];
    const int64_t symbol =
        names_get_hinted(&a->symbols, &g->symbol[from->symbol], 0, name->text, name->bytes);

    if (symbol < 0 || !ALLOC_GROW(a->key, a->keys_room, a->keys + 1))
        return -ENOMEM;
    if (k->offsets.ns[offset] == 0 && g->record[row] != 0) {
        if (!ALLOC_GROW(a->record, a->records_room, a->records + 1))
            return -ENOMEM;
        struct asof_record *record = &a->record[a->records++];

        *record = g->left->record[g->record[row] - 1];
        record->symbol = (uint32_t)symbol;
        record->source = g->text[from->source];
        record->key = a->keys;
    }
    g->target[a->keys] = row * k->offsets.n + offset;
    a->key[a->keys++] = (struct asof_key){ .time_ns = time_ns,
                                           .symbol = (uint32_t)symbol,
                                           .source = g->text[from->source],
                                           .currency = g->text[from->currency] };
    return 0;
}

/* --- the batch -------------------------------------------------------------------------------- */

/* UINT64_MAX: that offset has no rows left. */
static uint64_t time_at(const struct marking *g, uint32_t position, unsigned offset)
{
    return position < g->rows ? markout_shift(g->left->key[g->row[position]].time_ns,
                                              g->markouts->offsets.ns[offset])
                              : UINT64_MAX;
}

static int merge_offsets(struct marking *g)
{
    const struct asof *a = &g->markouts->asof;
    const unsigned offsets = g->markouts->offsets.n;
    uint32_t position[OFFSETS_MAX] = { 0 };
    uint64_t next_ns[OFFSETS_MAX] = { 0 };
    int e = 0;

    for (unsigned i = 0; i < offsets; i++)
        next_ns[i] = time_at(g, 0, i);
    for (uint32_t left = g->rows * offsets; e == 0 && left > 0; left--) {
        unsigned first = 0;

        for (unsigned i = 1; i < offsets; i++)
            first = next_ns[i] < next_ns[first] ? i : first;
        const uint64_t time_ns = next_ns[first];
        const bool pauses = a->keys > 0 && time_ns - a->key[a->keys - 1].time_ns > g->pause_ns;

        if (pauses || a->keys == PIECE_KEYS_MAX)
            e = join_piece(g, !pauses);
        e = e ?: add_key(g, g->row[position[first]], first, time_ns);
        next_ns[first] = time_at(g, ++position[first], first);
    }
    return e ?: join_piece(g, false);
}

/* Estimates how long the log takes for PAUSE_EVENTS, during the time of the batch. */
static int find_pause(void *marking, struct run *r)
{
    struct marking *g = marking;
    const double length_ns = (double)(g->last_ns - g->first_ns);
    double events = 0;

    for (size_t i = 0; i < r->list.n; i++) {
        const struct part *p = r->list.at[i];
        const uint64_t from_ns = MAX(p->time_min, g->first_ns),
                       to_ns = MIN(p->time_max, g->last_ns);

        if (from_ns <= to_ns)
            events += (double)p->events * ((double)(to_ns - from_ns) + 1) /
                      ((double)(p->time_max - p->time_min) + 1);
    }
    g->pause_ns =
        events > 2 * PAUSE_EVENTS ? (uint64_t)(length_ns * PAUSE_EVENTS / events) : UINT64_MAX;
    return 0;
}

static int by_time(const void *a, const void *b, void *left)
{
    const struct asof_key *key = ((const struct asof *)left)->key;

    return COMPARE(key[*(const uint32_t *)a].time_ns, key[*(const uint32_t *)b].time_ns);
}

static int prepare(struct marking *g)
{
    struct markouts *k = g->markouts;
    const struct asof *left = g->left;
    bool is_sorted = true;

    for (uint32_t i = 0; i < left->texts.n; i++) {
        const struct name *text = &left->texts.at[i];
        const int64_t number = names_get(&k->asof.texts, 0, text->text, text->bytes);

        if (number < 0)
            return (int)number;
        g->text[i] = (uint32_t)number;
    }
    for (uint32_t i = 0; i < left->records; i++)
        g->record[left->record[i].key] = i + 1;
    for (uint32_t i = 0; i < left->keys; i++) {
        is_sorted &= i == 0 || left->key[i - 1].time_ns <= left->key[i].time_ns;
        if (left->key[i].symbol != ASOF_NO_SYMBOL)
            g->row[g->rows++] = i;
    }
    if (!is_sorted)
        qsort_r(g->row, g->rows, sizeof *g->row, by_time, (void *)(uintptr_t)left);
    g->first_ns = UINT64_MAX;
    for (unsigned i = 0; g->rows > 0 && i < k->offsets.n; i++) {
        g->first_ns = MIN(g->first_ns, time_at(g, 0, i));
        g->last_ns = MAX(g->last_ns, time_at(g, g->rows - 1, i));
    }
    return 0;
}

int markouts_join(struct markouts *k, const struct asof *left, struct market *m)
{
    const size_t markouts = (size_t)left->keys * k->offsets.n;
    uint32_t *numbers =
        calloc(2 * left->keys + left->symbols.n + left->texts.n + MIN(markouts, PIECE_KEYS_MAX),
               sizeof *numbers);
    struct marking g = {
        .markouts = k, .left = left, .asked = m->query, .market = *m, .query = *m->query
    };
    struct query_result part = { 0 };
    int e;

    if (numbers == NULL || !ALLOC_GROW(k->markout, k->markouts_room, markouts)) {
        free(numbers);
        return -ENOMEM;
    }
    memset(k->markout, 0, markouts * sizeof *k->markout);
    g.row = numbers;
    g.record = g.row + left->keys;
    g.symbol = g.record + left->keys;
    g.text = g.symbol + left->symbols.n;
    g.target = g.text + left->texts.n;
    g.market.query = &g.query;
    g.query.from_ns = 0;
    g.query.to_ns = UINT64_MAX;
    g.query.match = NULL;
    asof_clear(&k->asof);
    e = prepare(&g);
    if (e == 0 && g.rows > 0)
        e = market_account(m, &part, run_query(m->parts, &g.query, &part, find_pause, &g))
                ?: merge_offsets(&g) ?: check_sources(&g);
    m->replay = g.market.replay;
    watch_list_fini(&g.watch);
    free(numbers);
    return e;
}
