/*
 * tick_rows.c - scans stripes, and adds the sums that their tasks have made (tick_sums.h) to the
 * bars. The rows that are in no sum, or whose sum does not fit, go through ticks.c one by one.
 */
#include "query/bars/tick_sums.h"
#include "query/engine/scans.h"

#define TRADE_TEXTS (TRADE_BIT(venue) | TRADE_BIT(conditions) | TRADE_BIT(currency))
#define QUOTE_TEXTS (QUOTE_BIT(bid_venue) | QUOTE_BIT(ask_venue) | QUOTE_BIT(currency))
#define SUMS_AHEAD  64u /* whose names and bars are fetched into the cache together */

struct merging {
    struct adding *adding;
    struct making *making;
    struct scan *scan;
    bool is_of_quotes;
    uint8_t checked_flag; /* ROW_HAS_ATTRIBUTES if unread_check() may need those rows, or 0 */
    /* Of the last sum: */
    uint32_t stripe_symbol;
    struct detail detail;
    const struct calendar *calendar;
    uint32_t venue, currency;
};

/* Reads a simple row's source, and its fields that the scan has loaded. The others stay. */
static int read_detail(const struct merging *g, const struct scan_row *row, struct detail *ret)
{
    const struct scan *s = g->scan;
    const struct wire source =
        stripe_text(scan_column(s, row->chunk, SCAN_EVENT, sluice_v1_Event_source_tag), row->row);
    const int64_t number = making_name(g->making, &g->making->source_hint, source.at,
                                       MIN(wire_left(&source), INDEX_SOURCE_BYTES));
    const uint32_t texts = g->is_of_quotes ? QUOTE_TEXTS : TRADE_TEXTS;

    ret->source = (uint32_t)number;
    for (unsigned field = 1; field < DETAIL_FIELDS; field++) {
        if ((s->wish.fields & EVENT_DETAIL_BIT(field)) == 0)
            continue;
        const struct stripe_vector *v =
            scan_column(s, row->chunk, g->is_of_quotes ? SCAN_QUOTE : SCAN_TRADE, field);

        if ((texts & EVENT_DETAIL_BIT(field)) != 0) {
            const struct wire text = stripe_text(v, row->row);

            ret->text[field] = text.at;
            ret->number[field] = wire_left(&text);
        } else {
            ret->number[field] = stripe_value(v, row->row);
        }
    }
    return (int)MIN(number, 0);
}

static inline int use_symbol(struct merging *g, uint16_t symbol, uint32_t hint)
{
    const struct stripe_symbol *name = &g->scan->stripe->symbol[symbol];

    if (symbol == g->stripe_symbol)
        return 0;
    g->stripe_symbol = symbol;
    g->detail.symbol = hint;
    return making_symbol(g->making, name->text, name->bytes, &g->detail.symbol);
}

static int use_texts(struct merging *g, const struct scan_row *row)
{
    struct detail *d = &g->detail;
    const int e = read_detail(g, row, d);

    g->currency = detail_currency(d, g->is_of_quotes ? QUOTE(currency) : TRADE(currency));
    return e
               ?: venues_find(g->making, d,
                              g->is_of_quotes ? ticks_quote_venue(g->making, d) : TRADE(venue),
                              &g->venue, &g->calendar);
}

static int add_row(struct merging *g, const struct scan_row *row, struct detail *d)
{
    const enum tick_use use = tick_row_use(&g->making->changes, g->scan, row);
    struct event_out event;
    int e;

    if (use == TICK_ABSENT)
        return 0;
    if (use == TICK_SINGLE || (row->flags & g->checked_flag) != 0) {
        e = (row->flags & ROW_MATCHES_NOT) != 0 ? scan_event(g->scan, row, &event)
                                                : scan_event_matches(g->scan, row, &event);
        return e < 0 ? e : ticks_take_event(g->adding, &event, e == 1);
    }
    e = use_symbol(g, row->symbol, UINT32_MAX) ?: read_detail(g, row, d);
    d->symbol = g->detail.symbol;
    return e ?: ticks_take_detail(g->adding, d, row->time_ns);
}

static int add_rows(struct merging *g, const struct tick_sum *s)
{
    struct detail d = { 0 };
    int e = 0;

    for (uint32_t i = s->first; e == 0 && i < s->end; i++)
        e = add_row(g, &g->scan->row[i], &d);
    return e;
}

/* Do all rows of the sum have the same bar? Its task has only guessed their calendar. */
static inline bool has_one_bar(const struct merging *g, const struct tick_sum *s)
{
    struct making *m = g->making;

    making_period(m, g->calendar, s->open_ns);
    return s->close_ns < m->period.until_ns &&
           (s->open_ns < m->range.from_ns) == (s->close_ns < m->range.from_ns) &&
           (s->open_ns < m->range.to_ns) == (s->close_ns < m->range.to_ns);
}

static inline int add_to_bar(const struct merging *g, const struct tick_sum *s, struct bar *b)
{
    struct making *m = g->making;
    const unsigned scale = s->price_scale;

    m->result->events += g->is_of_quotes || !b->is_outside ? s->ticks : 0;
    b->trades += s->ticks;
    decimal_add(&b->volume, s->volume, s->size_scale);
    if (!g->is_of_quotes && m->set.has_turnover)
        turnover_add(bar_turnover(&m->set, b), s->turnover / 2,
                     decimal_power(DECIMAL_SCALE_MAX - scale), s->size_scale);
    bar_add_high_low(b, decimal_of_halves(s->high, scale), decimal_of_halves(s->low, scale));
    return bar_add_open_close(
        &m->set, b,
        (struct bar_price){ decimal_of_halves(s->open, scale), s->open_ns, s->open_sequence,
                            .source = g->detail.source, .venue = g->venue },
        (struct bar_price){ decimal_of_halves(s->close, scale), s->close_ns, s->close_sequence,
                            .source = g->detail.source, .venue = g->venue });
}

static inline int add_sum(struct merging *g, const struct tick_sum *s, uint32_t hint)
{
    struct making *m = g->making;
    const struct detail *d = &g->detail;
    struct bar *b;
    int e = use_symbol(g, s->symbol, hint);

    if (e == 0 && s->has_new_texts)
        e = use_texts(g, &g->scan->row[s->first]);
    if (e == 0 && (s->row_flags & g->checked_flag) != 0)
        e = unread_may_matter(m, d->source, false);
    if (e < 0)
        return e;
    if (e == 1 || !has_one_bar(g, s) ||
        (!g->is_of_quotes && !ticks_are_ordinary(m, d->symbol, s->open_ns, s->close_ns)))
        return add_rows(g, s);
    if (!g->is_of_quotes)
        ticks_note(g->adding, d, s->has_conditions, s->has_sequence);
    if ((e = ticks_find_bar(m, d->symbol, g->calendar, s->open_ns, s->open_ns, &b)) <= 0)
        return e;
    if (b->currency != g->currency && (e = making_currency(m, b, g->currency)) < 0)
        return e;
    return add_to_bar(g, s, b);
}

static int add_sums(struct merging *g, const struct tick_sum *sum, size_t n)
{
    const struct making *m = g->making;
    uint32_t hint[SUMS_AHEAD];
    int e = 0;

    for (size_t i = 0; i < n; i++) {
        hint[i] = names_hint(&m->symbols, sum[i].symbol_hash);
        if (hint[i] < m->symbols.n)
            __builtin_prefetch(m->symbols.at[hint[i]].text);
    }
    for (size_t i = 0; i < n; i++)
        bar_set_prefetch(&m->set, hint[i]);
    for (size_t i = 0; e == 0 && i < n; i++)
        e = sum[i].ticks > 0 ? add_sum(g, &sum[i], hint[i]) : add_rows(g, &sum[i]);
    return e;
}

static int add_scan(void *arg, struct scan *s)
{
    const size_t n = s->made.bytes / sizeof(struct tick_sum);
    struct merging *g = arg;
    int e = 0;

    g->scan = s;
    g->stripe_symbol = UINT32_MAX;
    for (size_t i = 0; e == 0 && i < n; i += SUMS_AHEAD)
        e = add_sums(g, (const struct tick_sum *)s->made.data + i, MIN(n - i, SUMS_AHEAD));
    return e;
}

/* A venue matters only to calendars, to a table of conditions and to stored bars. */
uint32_t tick_rows_fields(const struct making *m, sluice_v1_QueryRequest_Price price)
{
    const bool needs_venue = (m->calendars != NULL && m->calendar == NULL) ||
                             m->request->bar_conditions[0] != '\0' || m->has_stored_venues;

    if (price == sluice_v1_QueryRequest_Price_TRADED)
        return (needs_venue ? TRADE_TEXTS : TRADE_TEXTS & ~TRADE_BIT(venue)) | TRADE_NUMBERS;
    return (needs_venue ? QUOTE_TEXTS : QUOTE_BIT(currency)) | QUOTE_BIT(price_scale) |
           QUOTE_BIT(sequence) |
           (price != sluice_v1_QueryRequest_Price_ASK ? QUOTE_BIT(bid_price) | QUOTE_BIT(bid_size)
                                                      : 0) |
           (price != sluice_v1_QueryRequest_Price_BID ? QUOTE_BIT(ask_price) | QUOTE_BIT(ask_size)
                                                      : 0);
}

int tick_rows_add(struct adding *a, struct making *m, const struct part_list *stripes,
                  uint64_t from_ns, uint64_t to_ns)
{
    static const struct conditions no_table;
    const bool is_of_quotes = m->request->bar_price != sluice_v1_QueryRequest_Price_TRADED;
    const bool reads_attributes = !is_of_quotes && !unread_is_ruled_out(m);
    const bool has_rules = m->asks_conditions || m->request->bar_conditions[0] != '\0';
    struct tick_rules rules = {
        .price = m->request->bar_price,
        .periods = m->periods,
        .calendar = making_calendar(m, 0),
        .conditions = has_rules ? &m->conditions : &no_table,
        .changes = &m->changes,
        .texts = is_of_quotes ? QUOTE_TEXTS : TRADE_BIT(venue) | TRADE_BIT(currency),
        .has_turnover = m->set.has_turnover,
    };
    const struct scan_wish w = { .query = m->run.query,
                                 .from_ns = from_ns,
                                 .to_ns = to_ns,
                                 .fields = EVENT_TOP_BIT(sluice_v1_Event_source_tag) |
                                           tick_rows_fields(m, rules.price) |
                                           (reads_attributes ? SCAN_ATTRIBUTES : 0),
                                 .order = SCAN_BY_SYMBOL,
                                 .takes_range = !m->names_symbols,
                                 .keeps_unmatched = m->changes.n > 0 ? ROW_HAS_TRADE_ID : 0,
                                 .needs_places = m->changes.n > 0,
                                 .then = tick_sums_make,
                                 .then_arg = &rules };

    return scans_visit(
        &m->run, stripes, &w, add_scan,
        &(struct merging){ a, m, .is_of_quotes = is_of_quotes,
                           .checked_flag = reads_attributes ? ROW_HAS_ATTRIBUTES : 0 });
}
