/*
 * tick_rows.c - adds the trades or quotes of stripes to their bars.
 *
 * A scan gives the rows by symbol. Neighbours with the same symbol and texts are a stretch, for
 * which names, calendar and conditions are looked up once. The rows of a stretch that fall into one
 * period are summed up, and reach their bar together. All others go through ticks.c one by one.
 */
#include <errno.h>

#include "query/bars/ticks.h"
#include "query/engine/scans.h"

#define TRADE(field) sluice_v1_Trade_##field##_tag
#define QUOTE(field) sluice_v1_Quote_##field##_tag
#define TEXTS        3u

static const uint8_t trade_texts[TEXTS] = { TRADE(venue), TRADE(conditions), TRADE(currency) };
static const uint8_t quote_texts[TEXTS] = { QUOTE(bid_venue), QUOTE(ask_venue), QUOTE(currency) };
static const uint8_t trade_numbers[] = { TRADE(price), TRADE(price_scale), TRADE(size),
                                         TRADE(size_scale), TRADE(sequence) };
static const uint8_t quote_numbers[] = { QUOTE(bid_price), QUOTE(bid_size),    QUOTE(ask_price),
                                         QUOTE(ask_size),  QUOTE(price_scale), QUOTE(sequence) };

struct folding {
    struct adding *adding;
    struct making *making;
    struct scan *scan;
    bool is_of_quotes;
    const uint8_t *text_field;
    /* Of the current chunk. */
    unsigned chunk, varying;
    struct stripe_vector source, field[DETAIL_FIELDS];
    const uint64_t *varying_text[TEXTS + 1];
    /* Of the current stretch. */
    struct detail detail;
    const struct calendar *calendar;
    uint32_t venue, currency;
};

/* Some rows of one period. */
struct sum {
    const struct scan_row *open, *close;
    __int128 high, low;
    uint64_t ticks;
};

static void use_chunk(struct folding *f, unsigned chunk)
{
    const enum scan_message message = f->is_of_quotes ? SCAN_QUOTE : SCAN_TRADE;

    f->chunk = chunk;
    f->varying = 0;
    f->source = *scan_column(f->scan, chunk, SCAN_EVENT, sluice_v1_Event_source_tag);
    for (unsigned i = 0; i < DETAIL_FIELDS; i++)
        f->field[i] = *scan_column(f->scan, chunk, message,
                                   (f->scan->fields & EVENT_DETAIL_BIT(i)) != 0 ? i : 0);
    for (unsigned i = 0; i <= TEXTS; i++) {
        const struct stripe_vector *v = i < TEXTS ? &f->field[f->text_field[i]] : &f->source;

        if (v->mask != 0)
            f->varying_text[f->varying++] = v->value;
    }
}

static inline bool is_simple(const struct folding *f, const struct scan_row *row)
{
    const uint8_t wanted = ROW_IS_PLAIN | ROW_MATCHES;

    return (row->flags & wanted) == wanted &&
           (f->making->changes.n == 0 || !amendments_change_row(&f->making->changes, f->scan, row));
}

static inline bool is_alike(const struct folding *f, const struct scan_row *first,
                            const struct scan_row *row)
{
    if (row->symbol != first->symbol || row->chunk != first->chunk)
        return false;
    for (unsigned i = 0; i < f->varying; i++)
        if (f->varying_text[i][row->row] != f->varying_text[i][first->row])
            return false;
    return is_simple(f, row);
}

static int begin_stretch(struct folding *f, const struct scan_row *row)
{
    const struct stripe_symbol *name = &f->scan->stripe->symbol[row->symbol];
    const struct wire source = stripe_text(&f->source, row->row);
    struct detail *d = &f->detail;
    const uint32_t before = d->symbol;
    int e;

    /* Each stripe has about the same symbols in the same order. */
    f->making->symbol_hint = f->making->successor[before % MAKING_SUCCESSORS];
    e = making_names(f->making, source.at, MIN(wire_left(&source), INDEX_SOURCE_BYTES), name->text,
                     name->bytes, d);
    f->making->successor[before % MAKING_SUCCESSORS] = d->symbol;
    for (unsigned i = 0; i < TEXTS; i++) {
        const struct wire text = stripe_text(&f->field[f->text_field[i]], row->row);

        d->text[f->text_field[i]] = text.at;
        d->number[f->text_field[i]] = wire_left(&text);
    }
    f->currency = detail_currency(d, f->text_field[TEXTS - 1]);
    return e
               ?: venues_find(f->making, d, f->is_of_quotes ? ticks_quote_venue(d) : TRADE(venue),
                              &f->venue, &f->calendar);
}

static inline uint64_t number(const struct folding *f, unsigned field, const struct scan_row *row)
{
    return stripe_value(&f->field[field], row->row);
}

__attribute__((always_inline)) static inline bool
price_of(const struct folding *f, const struct scan_row *row, bool is_quote, __int128 *ret)
{
    if (!is_quote) {
        *ret = decimal_of(wire_unzigzag(number(f, TRADE(price), row)),
                          (unsigned)number(f, TRADE(price_scale), row));
        return true;
    }
    return ticks_quote_price(
        &(struct tick_quote){ number(f, QUOTE(bid_price), row), number(f, QUOTE(bid_size), row),
                              number(f, QUOTE(ask_price), row), number(f, QUOTE(ask_size), row),
                              (uint32_t)number(f, QUOTE(price_scale), row) },
        f->making->request->bar_price, ret);
}

/* The times around `ns` that have the same bar, or none, after ticks_find_bar(). */
static struct period period_around(const struct making *m, uint64_t ns)
{
    const uint64_t bound[] = { m->range.from_ns, m->range.to_ns };
    struct period p = m->period;

    for (unsigned i = 0; i < 2; i++) {
        if (bound[i] <= ns)
            p.from_ns = MAX(p.from_ns, bound[i]);
        else
            p.until_ns = MIN(p.until_ns, bound[i]);
    }
    return p;
}

/* Copies of some vectors, which the compiler can keep in registers. */
struct summed {
    struct stripe_vector size, size_scale, sequence;
};

static inline bool is_before(const struct summed *v, const struct scan_row *a,
                             const struct scan_row *b)
{
    return __builtin_expect(a->time_ns != b->time_ns, 1)
               ? a->time_ns < b->time_ns
               : stripe_value(&v->sequence, a->row) < stripe_value(&v->sequence, b->row);
}

__attribute__((always_inline)) static inline struct bar_price
bar_price_of(const struct folding *f, const struct summed *v, const struct scan_row *row,
             bool is_quote)
{
    struct bar_price p = { .ns = row->time_ns,
                           .sequence = stripe_value(&v->sequence, row->row),
                           .source = f->detail.source,
                           .venue = f->venue };

    (void)price_of(f, row, is_quote, &p.price);
    return p;
}

__attribute__((always_inline)) static inline void sum_up(struct sum *s, const struct summed *v,
                                                         const struct scan_row *row, __int128 price)
{
    if (__builtin_expect(!is_before(v, row, s->close), 1))
        s->close = row;
    else if (is_before(v, row, s->open))
        s->open = row;
    s->high = MAX(s->high, price);
    s->low = MIN(s->low, price);
    s->ticks++;
}

/* Adds the rows from *at on that have the period of the first one, and moves *at past them. */
__attribute__((always_inline)) static inline int
add_period(struct folding *f, const struct scan_row **at, const struct scan_row *end, bool is_quote)
{
    struct making *m = f->making;
    const struct summed v = { .size = f->field[TRADE(size)],
                              .size_scale = f->field[TRADE(size_scale)],
                              .sequence = f->field[is_quote ? QUOTE(sequence) : TRADE(sequence)] };
    const struct scan_row *row = (*at)++;
    const uint64_t ns = row->time_ns;
    struct decimal_sum volume = { 0, 0 };
    struct bar *b;
    __int128 price;
    int e;

    if (!price_of(f, row, is_quote, &price))
        return 0;
    if ((e = ticks_find_bar(m, f->detail.symbol, f->calendar, ns, ns, &b)) <= 0)
        return e;
    if (b->currency != f->currency && (e = making_currency(m, b, f->currency)) < 0)
        return e;
    const struct period p = period_around(m, ns);
    struct turnover *const turnover =
        !is_quote && m->set.has_turnover ? bar_turnover(&m->set, b) : NULL;
    struct sum s = { row, row, price, price, 0 };

    for (; row < end && row->time_ns - p.from_ns < p.until_ns - p.from_ns; row++) {
        const uint64_t size = is_quote ? 0 : stripe_value(&v.size, row->row);
        const unsigned scale = is_quote ? 0 : (unsigned)stripe_value(&v.size_scale, row->row);

        if (!price_of(f, row, is_quote, &price))
            continue;
        sum_up(&s, &v, row, price);
        if (!is_quote)
            decimal_add(&volume, size, scale);
        if (turnover != NULL)
            turnover_add(turnover, price, size, scale);
    }
    assert(row >= *at);
    *at = row;
    m->result->events += is_quote || !b->is_outside ? s.ticks : 0;
    b->trades += s.ticks;
    decimal_join(&b->volume, &volume);
    bar_add_high_low(b, s.high, s.low);
    return bar_add_open_close(&m->set, b, bar_price_of(f, &v, s.open, is_quote),
                              bar_price_of(f, &v, s.close, is_quote));
}

static int add_trades(struct folding *f, const struct scan_row *row, const struct scan_row *end)
{
    uint64_t first_ns = UINT64_MAX, last_ns = 0, sequences = 0;
    struct detail *d = &f->detail;
    int e = 0;

    if (!ticks_is_ordinary(f->adding, d, f->venue)) {
        for (; e == 0 && row < end; row++) {
            for (size_t i = 0; i < sizeof trade_numbers; i++)
                d->number[trade_numbers[i]] = number(f, trade_numbers[i], row);
            e = ticks_take_trade(f->adding, d, row->time_ns);
        }
        return e;
    }
    for (const struct scan_row *at = row; at < end; at++) {
        first_ns = MIN(first_ns, at->time_ns);
        last_ns = MAX(last_ns, at->time_ns);
        sequences |= number(f, TRADE(sequence), at);
    }
    while (e == 0 && row < end)
        e = add_period(f, &row, end, false);
    d->number[TRADE(sequence)] = sequences;
    return e ?: ticks_note(f->adding, d, first_ns, last_ns);
}

static int add_quotes(struct folding *f, const struct scan_row *row, const struct scan_row *end)
{
    int e = 0;

    while (e == 0 && row < end)
        e = add_period(f, &row, end, true);
    return e;
}

/* A corrected trade may match although the trade as it was sent does not. */
static int add_event(struct folding *f, const struct scan_row *row)
{
    const bool is_changed = amendments_change_row(&f->making->changes, f->scan, row);
    struct event_out event;
    int e;

    if ((row->flags & ROW_MATCHES_NOT) != 0)
        return is_changed
                   ? scan_event(f->scan, row, &event) ?: ticks_take_event(f->adding, &event, false)
                   : 0;
    e = scan_event_matches(f->scan, row, &event);
    return e < 0 ? e : ticks_take_event(f->adding, &event, e == 1);
}

static int add_scan(void *arg, struct scan *s)
{
    struct folding *f = arg;
    int e = 0;

    f->scan = s;
    f->chunk = STRIPE_CHUNKS_MAX;
    for (const struct scan_row *row = s->row, *const end = row + s->rows, *next;
         e == 0 && row < end; row = next) {
        next = row + 1;
        if (!is_simple(f, row)) {
            e = add_event(f, row);
            continue;
        }
        if (row->chunk != f->chunk)
            use_chunk(f, row->chunk);
        while (next < end && is_alike(f, row, next))
            next++;
        e = begin_stretch(f, row) ?: (f->is_of_quotes ? add_quotes : add_trades)(f, row, next);
    }
    return e;
}

int tick_rows_add(struct adding *a, struct making *m, const struct part_list *stripes,
                  uint64_t from_ns, uint64_t to_ns)
{
    const bool is_of_quotes = m->query.type[0] == sluice_v1_EventType_QUOTE;
    struct folding f = { a, m, .is_of_quotes = is_of_quotes,
                         .text_field = is_of_quotes ? quote_texts : trade_texts };
    struct scan_wish w = { m->run.query,
                           from_ns,
                           to_ns,
                           EVENT_TOP_BIT(sluice_v1_Event_source_tag),
                           SCAN_BY_SYMBOL,
                           m->changes.n > 0 ? ROW_HAS_TRADE_ID : 0,
                           .needs_places = m->changes.n > 0 };

    for (unsigned i = 0; i < TEXTS; i++)
        w.fields |= EVENT_DETAIL_BIT(f.text_field[i]);
    for (size_t i = 0; i < (is_of_quotes ? sizeof quote_numbers : sizeof trade_numbers); i++)
        w.fields |= EVENT_DETAIL_BIT((is_of_quotes ? quote_numbers : trade_numbers)[i]);
    if (m->request->bar_price == sluice_v1_QueryRequest_Price_BID)
        w.fields &= ~(EVENT_DETAIL_BIT(QUOTE(ask_price)) | EVENT_DETAIL_BIT(QUOTE(ask_size)));
    if (m->request->bar_price == sluice_v1_QueryRequest_Price_ASK)
        w.fields &= ~(EVENT_DETAIL_BIT(QUOTE(bid_price)) | EVENT_DETAIL_BIT(QUOTE(bid_size)));
    return scans_visit(&m->run, stripes, &w, add_scan, &f);
}
