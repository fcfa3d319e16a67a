/*
 * book_quotes.c - makes the quotes of books for the latest events and for bars, and finds out
 * whether a query has chosen the wrong kind of quotes for a symbol.
 */
#include "query/market/book_quotes.h"

#include "base/alloc.h"
#include "base/decimal.h"
#include "base/protobuf/wire_copy.h"
#include "query/bars/making.h"

#define QUOTE(field) sluice_v1_Quote_##field##_tag
#define EVENT(field) sluice_v1_Event_##field##_tag

#define LATEST_SYMBOLS 1024u   /* their books are in memory together */
#define BRIEF_EVENTS   100000u /* a brief check counts only the newest parts with so many */

/* Turns two numbers of 10^-18 into digits at their smallest common scale. */
static bool to_one_scale(__int128 value[BOOK_SIDES], uint64_t *ret_scale)
{
    unsigned scale = 0;
    __int128 unit = DECIMAL_ONE;

    while (value[BOOK_BIDS] % unit != 0 || value[BOOK_ASKS] % unit != 0)
        unit = decimal_power(DECIMAL_SCALE_MAX - ++scale);
    *ret_scale = scale;
    for (unsigned side = 0; side < BOOK_SIDES; side++)
        value[side] /= unit;
    return MAX(value[BOOK_BIDS], value[BOOK_ASKS]) <= INT64_MAX &&
           MIN(value[BOOK_BIDS], value[BOOK_ASKS]) >= -INT64_MAX;
}

static uint8_t *put_name(uint8_t *to, unsigned field, const struct query_name *name)
{
    return wire_copy_bytes(to, field, name->text, strlen(name->text));
}

int book_quote_make(struct book_quote *ret, const struct replayed_book *b,
                    const struct book_out *view, uint64_t sequence)
{
    __int128 price[BOOK_SIDES] = { 0 }, size[BOOK_SIDES] = { 0 };
    uint8_t detail[BOOK_QUOTE_DETAIL_BYTES], *end = detail, *to;
    uint64_t *n = memset(ret->number, 0, sizeof ret->number);

    for (unsigned side = 0; side < BOOK_SIDES; side++) {
        if (view->is_doubtful || view->levels[side] == 0)
            continue;
        price[side] = view->level[side]->price;
        size[side] = levels_size_of(view->level[side]);
    }
    if (!to_one_scale(price, &n[QUOTE(price_scale)]) || !to_one_scale(size, &n[QUOTE(size_scale)]))
        return -ERANGE;
    n[QUOTE(bid_price)] = (uint64_t)(price[BOOK_BIDS] * 2 ^ price[BOOK_BIDS] >> 64); /* zigzag */
    n[QUOTE(ask_price)] = (uint64_t)(price[BOOK_ASKS] * 2 ^ price[BOOK_ASKS] >> 64);
    n[QUOTE(bid_size)] = (uint64_t)size[BOOK_BIDS];
    n[QUOTE(ask_size)] = (uint64_t)size[BOOK_ASKS];
    n[QUOTE(sequence)] = sequence;
    for (unsigned field = QUOTE(bid_price); field <= QUOTE(size_scale); field++)
        end = wire_put_number(end, field, n[field]);
    end = put_name(put_name(end, QUOTE(bid_venue), &b->venue), QUOTE(ask_venue), &b->venue);
    end = put_name(wire_put_number(end, QUOTE(sequence), sequence), QUOTE(currency), &b->currency);
    to = wire_put_number(ret->bytes, EVENT(type), sluice_v1_EventType_QUOTE);
    to = put_name(to, EVENT(source), &b->source);
    to = wire_put_fixed64(to, EVENT(timestamp_ns), b->last.time_ns);
    to = put_name(to, EVENT(symbol), &b->symbol);
    *to++ = EVENT(quote) << 3 | WIRE_LENGTH; /* also if the quote is empty */
    to = mempcpy(wire_put_varint(to, (uint64_t)(end - detail)), detail, (size_t)(end - detail));
    ret->out = b->last;
    ret->out.event = ret->bytes;
    ret->out.event_bytes = (uint32_t)(to - ret->bytes);
    return 0;
}

int book_quote_get(struct market *m, struct replayed_book *b, struct book_quote *ret)
{
    struct book_out view;

    return book_replay_view(m, b, &view) ?: book_quote_make(ret, b, &view, b->state.facts.sequence);
}

/* --- bars ------------------------------------------------------------------------------------- */

static int give_changes(struct market *m, int (*each)(void *arg, const struct event_out *quote),
                        void *arg)
{
    const struct query *q = m->query;
    struct book_quote quote;
    struct book_out view;
    int e = 0;

    for (struct replayed_book *b = m->replay->changed; e == 0 && b != NULL; b = b->next_changed) {
        if ((e = book_replay_view(m, b, &view)) != 0 ||
            (e = book_replay_differs(m->replay, b, &view)) <= 0)
            continue;
        e = book_quote_make(&quote, b, &view, b->state.facts.sequence)
                ?: q->match != NULL ? q->match(q->match_arg, &quote.out)
                                    : 1;
        e = e == 1 ? each(arg, &quote.out) : e;
    }
    return e;
}

int market_read_book_quotes(struct parts *p, const struct query *q,
                            const sluice_v1_QueryRequest *request,
                            int (*each)(void *arg, const struct event_out *quote), void *arg,
                            struct query_result *result)
{
    struct market m = { p, q, request, .result = result };
    uint64_t time_ns;
    int e = book_replay_begin(&m, q->from_ns, q->symbols ?: UINT32_MAX);

    if (e == 0)
        book_replay_extend(m.replay, q->to_ns);
    e = e ?: book_replay_peek(&m, &time_ns);
    while (e == 0 && time_ns != UINT64_MAX)
        e = book_replay_step(&m, time_ns, true) ?: give_changes(&m, each, arg)
                                                ?: book_replay_peek(&m, &time_ns);
    book_replay_free(&m.replay);
    return e;
}

/* --- symbols ---------------------------------------------------------------------------------- */

int book_list_names(struct parts *p, struct query q, uint8_t type, enum query_group group,
                    struct watch_list *ret)
{
    struct query_count *count = NULL;
    struct query_result result;
    size_t n = 0;

    q.types = 1;
    q.type[0] = type;
    q.match = NULL;
    q.events_read_max = 0;
    q.from_ns -= q.from_ns % INDEX_MINUTE_NS;
    q.to_ns += MIN(INDEX_MINUTE_NS - 1 - (q.to_ns - 1) % INDEX_MINUTE_NS, UINT64_MAX - q.to_ns);
    int e = query_counts(p, &q, group, &count, &n, &result) ?: result.late ? -ETIME : 0;

    if (e == 0 && !ALLOC_GROW(ret->at, ret->room, n + 1))
        e = -ENOMEM;
    for (size_t i = 0; e == 0 && i < n; i++)
        ret->at[ret->n++] = count[i].name;
    watch_list_sort(ret);
    free(count);
    return e;
}

/* The same for symbols, but it takes those that the query names without a look at the log. */
static int list_candidates(struct parts *p, const struct query *q, uint8_t type,
                           struct watch_list *ret)
{
    int e = q->symbols == 0 ? book_list_names(p, *q, type, GROUP_SYMBOL, ret) : 0;

    for (const struct query_name *s = query_symbols(q); e == 0 && ret->n < q->symbols; s++)
        e = watch_list_add(ret, s->text, strlen(s->text));
    watch_list_sort(ret);
    return e;
}

/* Moves trades from *next on into m->events, up to and including that of this symbol. */
static int add_trades(struct market *m, struct event_list *trades, size_t *next, const char *symbol)
{
    struct index_fields f;
    int e = 0;

    for (; e == 0 && *next < trades->n; ++*next) {
        const struct event_out *trade = event_list_get(trades, *next);

        index_fields_read(&f, trade->event, trade->event_bytes);
        if (symbol != NULL && strncmp((const char *)f.symbol, symbol, f.symbol_bytes) > 0)
            break;
        e = event_list_add(&m->events, trade);
    }
    return e;
}

static int add_latest(struct market *m, const char *symbol)
{
    const struct query *q = m->query;
    struct replayed_book *b;
    struct book_quote quote;
    int e = book_replay_find(m, symbol, NULL, &b);

    if (e != 0 || b == NULL || b->last.time_ns < q->from_ns)
        return e;
    e = book_quote_get(m, b, &quote);
    if (e == 0 && q->known_last != 0 && b->state.facts.index_max > q->known_last)
        return -ENOTUNIQ;
    book_state_fini(&b->state); /* no other view follows */
    return e ?: event_list_add(&m->events, &quote.out);
}

/* With known_last there is no lead-in, whose earlier events would count for the states. */
static int begin_latest(struct market *m, struct query_name *symbol, uint32_t n)
{
    const struct watch_list group = { .at = symbol, .n = MIN(n, LATEST_SYMBOLS) };
    const struct query *asked = m->query;
    struct query q = *asked;

    query_watch(&q, &group);
    m->query = &q;
    book_replay_free(&m->replay);
    const int e = book_replay_begin(m, q.to_ns, q.known_last == 0 ? group.n : 0);

    m->query = asked;
    return e;
}

int book_quotes_add_latest(struct market *m)
{
    struct event_list trades = m->events;
    struct watch_list symbols = { 0 };
    size_t next = 0;
    int e = list_candidates(m->parts, m->query, sluice_v1_EventType_ORDERBOOK, &symbols);

    m->events = (struct event_list){ 0 };
    for (uint32_t i = 0; e == 0 && i < symbols.n; i++) {
        struct query_name *s = &symbols.at[i];

        e = i % LATEST_SYMBOLS == 0 ? begin_latest(m, s, symbols.n - i) : 0;
        e = e ?: add_trades(m, &trades, &next, s->text) ?: add_latest(m, s->text);
    }
    e = e ?: add_trades(m, &trades, &next, NULL);
    event_list_fini(&trades);
    watch_list_fini(&symbols);
    return e;
}

/* --- the other kind of quotes ----------------------------------------------------------------- */

struct checking {
    uint8_t used, other; /* types */
    bool is_brief, seems_right;
    uint64_t first; /* the record from which on the other type is counted; 0: there is none */
};

static int find_first(void *checking, struct run *r)
{
    struct checking *c = checking;
    uint64_t events = 0;

    for (size_t i = r->list.n; i-- > 0 && (!c->is_brief || events < BRIEF_EVENTS);) {
        struct part *part = r->list.at[i];
        const int has = c->other == sluice_v1_EventType_QUOTE
                            ? run_wants(r, part)
                            : making_part_has(r, part, PART_HAS_BOOKS);

        if (has < 0)
            return has;
        c->first = has ? part->first : c->first;
        events += has || (c->seems_right && run_wants(r, part)) ? part->events : 0;
    }
    return 0;
}

/* Takes the symbols off the list that have events of this type. */
static int drop_symbols(struct parts *p, struct query q, uint8_t type, struct watch_list *list)
{
    struct watch_list found = { 0 };
    uint32_t kept = 0;

    if (list->n == 0)
        return 0;
    query_watch(&q, list);
    const int e = book_list_names(p, q, type, GROUP_SYMBOL, &found);

    for (uint32_t i = 0; i < list->n; i++)
        if (found.n == 0 || !watch_list_has(&found, list->at[i].text, strlen(list->at[i].text)))
            list->at[kept++] = list->at[i];
    list->n = kept;
    watch_list_fini(&found);
    return e;
}

/* The work must not grow with the history for a symbol that has the right kind of quotes. So the
 * newest parts are counted first, and all others only for the symbols that are left. */
int market_check_quotes(struct parts *p, const struct query *asked,
                        const sluice_v1_QueryRequest *request, bool seems_right, bool *ret)
{
    const uint8_t books = sluice_v1_EventType_ORDERBOOK, quotes = sluice_v1_EventType_QUOTE;
    struct checking c = { request->book_quotes ? books : quotes,
                          request->book_quotes ? quotes : books,
                          .is_brief = asked->symbols > 0 || request->limit > 0 ||
                                      request->market == sluice_v1_QueryRequest_Market_LATEST,
                          .seems_right = seems_right };
    const struct tiers_hole *hole = NULL;
    struct watch_list left = { 0 };
    struct query all = *asked;

    all.hole = &hole;
    all.from_ns = asked->symbols > 0 ? 0 : asked->from_ns;
    int e = run_query(p, &all, &(struct query_result){ 0 }, find_first, &c);

    all.from_ns = 0;
    if (e != 0 || c.first == 0)
        return MIN(e, 0);
    struct query newest = all;

    newest.first = c.first;
    e = list_candidates(p, &newest, c.other, &left);
    e = e ?: drop_symbols(p, newest, c.used, &left) ?: drop_symbols(p, all, c.used, &left);
    const unsigned lacking = left.n;

    if (e == 0 && asked->symbols > 0)
        e = drop_symbols(p, all, c.other, &left);
    *ret = e == 0 && (asked->symbols > 0 ? left.n < lacking : lacking > 0);
    watch_list_fini(&left);
    return e == -ETIME ? 0 : e;
}
