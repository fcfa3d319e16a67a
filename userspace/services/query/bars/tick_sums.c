/*
 * tick_sums.c - see tick_sums.h. The numbers of a chunk are brought to the chunk's highest scale,
 * so that 64 bits hold the sums. A row that does not fit is left to the wide numbers of ticks.c.
 */
#include "query/bars/tick_sums.h"

#include <errno.h>

#define PRICE_END  (1ull << 60) /* as on the wire; twice the difference of two prices then fits */
#define VOLUME_END (UINT64_MAX / STRIPE_CHUNK_ROWS)
#define INLINE     __attribute__((always_inline)) static inline

struct chunk {
    const struct tick_rules *rules;
    const struct scan *scan;
    struct stripe_vector price, size, ask_price, ask_size; /* the first two are a quote's bid */
    struct stripe_vector price_scale, size_scale, sequence, conditions;
    uint8_t highest_price_scale, highest_size_scale;
    bool fits;       /* its prices are below PRICE_END */
    bool is_uniform; /* whether a row can be summed up depends on its flags alone */
    unsigned varying;
    const uint64_t *varying_text[DETAIL_FIELDS + 1];
    struct period period;
    struct periods_cursor cursor;
};

struct tick {
    int64_t price;
    uint64_t size;
    bool has_conditions;
};

static struct stripe_vector column(const struct chunk *c, unsigned chunk, unsigned field)
{
    const bool is_loaded = (c->scan->wish.fields & EVENT_DETAIL_BIT(field)) != 0;
    const bool is_trade = c->rules->price == sluice_v1_QueryRequest_Price_TRADED;

    return *scan_column(c->scan, chunk, is_trade ? SCAN_TRADE : SCAN_QUOTE, is_loaded ? field : 0);
}

static void note_text(struct chunk *c, struct stripe_vector text)
{
    if (text.mask != 0)
        c->varying_text[c->varying++] = text.value;
}

static void use_chunk(struct chunk *c, unsigned chunk)
{
    const bool is_trade = c->rules->price == sluice_v1_QueryRequest_Price_TRADED;

    c->price = column(c, chunk, is_trade ? TRADE(price) : QUOTE(bid_price));
    c->size = column(c, chunk, is_trade ? TRADE(size) : QUOTE(bid_size));
    c->ask_price = column(c, chunk, is_trade ? 0 : QUOTE(ask_price));
    c->ask_size = column(c, chunk, is_trade ? 0 : QUOTE(ask_size));
    c->price_scale = column(c, chunk, is_trade ? TRADE(price_scale) : QUOTE(price_scale));
    c->size_scale = column(c, chunk, is_trade ? TRADE(size_scale) : 0);
    c->sequence = column(c, chunk, is_trade ? TRADE(sequence) : QUOTE(sequence));
    c->conditions = column(c, chunk, is_trade ? TRADE(conditions) : 0);
    c->highest_price_scale = (uint8_t)MIN(c->price_scale.highest, DECIMAL_SCALE_MAX);
    c->highest_size_scale = (uint8_t)MIN(c->size_scale.highest, DECIMAL_SCALE_MAX);
    c->varying = 0;
    note_text(c, *scan_column(c->scan, chunk, SCAN_EVENT, sluice_v1_Event_source_tag));
    for (unsigned field = 1; field < DETAIL_FIELDS; field++)
        if ((c->rules->texts & EVENT_DETAIL_BIT(field)) != 0)
            note_text(c, column(c, chunk, field));
    c->fits = c->price.highest < PRICE_END && c->ask_price.highest < PRICE_END;
    c->is_uniform = c->fits && c->varying == 0 && c->rules->changes->n == 0 &&
                    (c->price_scale.mask | c->size_scale.mask | c->conditions.mask) == 0 &&
                    (uint32_t)c->conditions.value[0] == 0 &&
                    (!is_trade || c->size.highest < VOLUME_END);
}

INLINE bool has_same_texts(const struct chunk *c, const struct scan_row *a,
                           const struct scan_row *b)
{
    for (unsigned i = 0; i < c->varying; i++)
        if (c->varying_text[i][a->row] != c->varying_text[i][b->row])
            return false;
    return true;
}

/* Brings a tick to the chunk's scales. False: it overflows, or its conditions restrict it. */
INLINE bool adjust_tick(const struct chunk *c, uint32_t at, bool is_trade, struct tick *t)
{
    const struct wire conditions = stripe_text(&c->conditions, at);
    const unsigned price_scale = (unsigned)stripe_value(&c->price_scale, at);
    const unsigned size_scale = (unsigned)stripe_value(&c->size_scale, at);

    if (__builtin_mul_overflow(
            t->price, (int64_t)decimal_power(c->highest_price_scale - price_scale), &t->price))
        return false;
    if (!is_trade)
        return true;
    t->has_conditions = wire_left(&conditions) > 0;
    return !__builtin_mul_overflow(t->size, decimal_power(c->highest_size_scale - size_scale),
                                   &t->size) &&
           t->size < VOLUME_END &&
           conditions_rule(c->rules->conditions, conditions.at, wire_left(&conditions)) == 0;
}

/* The row is simple, and its chunk fits. */
INLINE enum tick_use read_tick(const struct chunk *c, uint32_t at,
                               sluice_v1_QueryRequest_Price which, bool is_uniform,
                               struct tick *ret)
{
    const bool is_trade = which == sluice_v1_QueryRequest_Price_TRADED;
    const struct tick_quote q = { stripe_value(&c->price, at), stripe_value(&c->size, at),
                                  stripe_value(&c->ask_price, at), stripe_value(&c->ask_size, at) };
    __int128 halves = 2 * (__int128)wire_unzigzag(q.bid_price);

    if (!is_trade && !ticks_quote_halves(&q, which, &halves))
        return TICK_SINGLE; /* an earlier quote may have the side that it lacks */
    *ret = (struct tick){ .price = (int64_t)halves, .size = is_trade ? q.bid_size : 0 };
    return is_uniform || adjust_tick(c, at, is_trade, ret) ? TICK_SIMPLE : TICK_SINGLE;
}

/* The order of a source's ticks. */
INLINE unsigned __int128 moment_of(const struct chunk *c, const struct scan_row *row)
{
    return (unsigned __int128)row->time_ns << 64 | stripe_value(&c->sequence, row->row);
}

/* Sums up the row `first`, whose tick is t, and those after it that belong to the same bar. Returns
 * the row behind them. */
INLINE const struct scan_row *sum_up(const struct chunk *c, const struct scan_row *first,
                                     struct tick t, sluice_v1_QueryRequest_Price which,
                                     bool is_uniform, struct tick_sum *ret)
{
    const struct scan_row *row = first + 1, *const end = c->scan->row + c->scan->rows,
                          head = *first;
    const uint64_t from_ns = c->period.from_ns, width_ns = c->period.until_ns - from_ns;
    const bool has_turnover =
        which == sluice_v1_QueryRequest_Price_TRADED && c->rules->has_turnover;
    unsigned __int128 close_at = moment_of(c, first);
    int64_t high = t.price, low = high, close = low;
    uint64_t volume = t.size, absent = 0;

    ret->open = t.price;
    ret->open_ns = first->time_ns;
    ret->open_sequence = (uint64_t)close_at;
    ret->turnover = (__int128)t.price * t.size;
    ret->has_conditions = t.has_conditions;
    for (; row < end && row->symbol == head.symbol && row->chunk == head.chunk &&
           row->flags == head.flags && row->time_ns - from_ns < width_ns;
         row++) {
        if (!is_uniform && !has_same_texts(c, first, row))
            break;
        const enum tick_use use =
            (is_uniform ? TICK_SIMPLE : tick_row_use(c->rules->changes, c->scan, row))
                ?: read_tick(c, row->row, which, is_uniform, &t);
        const unsigned __int128 at = moment_of(c, row);

        if (use == TICK_SINGLE)
            break;
        if (__builtin_expect(use == TICK_ABSENT, 0)) {
            absent++;
            continue;
        }
        if (__builtin_expect(at >= close_at, 1)) {
            close_at = at;
            close = t.price;
        } else if (at < ((unsigned __int128)ret->open_ns << 64 | ret->open_sequence)) {
            ret->open = t.price;
            ret->open_ns = row->time_ns;
            ret->open_sequence = (uint64_t)at;
        }
        high = MAX(high, t.price);
        low = MIN(low, t.price);
        volume += t.size;
        if (has_turnover)
            ret->turnover += (__int128)t.price * t.size;
        if (!is_uniform)
            ret->has_conditions |= t.has_conditions;
    }
    ret->high = high;
    ret->low = low;
    ret->close = close;
    ret->close_ns = (uint64_t)(close_at >> 64);
    ret->close_sequence = (uint64_t)close_at;
    ret->volume = volume;
    ret->ticks = (uint16_t)((uint64_t)(row - first) - absent);
    return row;
}

/* Makes the sums of the chunk that begins with *at, and moves *at behind it. Returns their end. */
INLINE struct tick_sum *sum_chunk(struct chunk *c, const struct scan_row **at,
                                  sluice_v1_QueryRequest_Price which, bool is_uniform,
                                  struct tick_sum *to)
{
    const struct scan_row *const rows = c->scan->row, *const end = rows + c->scan->rows;
    const struct scan_row *row = *at, *summed = NULL;
    const struct stripe_symbol *const name = c->scan->stripe->symbol;
    const struct tick_sum *const first = to;
    uint32_t hash = 0;

    for (const uint8_t chunk = row->chunk; row < end && row->chunk == chunk;) {
        struct tick t = { 0 };
        const enum tick_use use = tick_row_use(c->rules->changes, c->scan, row)
                                      ?: c->fits ? read_tick(c, row->row, which, is_uniform, &t)
                                                 : TICK_SINGLE;
        const uint16_t number = (uint16_t)(row - rows);

        if (use != TICK_SIMPLE) {
            if (use == TICK_SINGLE && (to == first || to[-1].ticks > 0))
                *to++ = (struct tick_sum){ .first = number };
            if (use == TICK_SINGLE)
                to[-1].end = number + 1;
            row++;
            continue;
        }
        periods_move(&c->rules->periods, c->rules->calendar, &c->cursor, row->time_ns, &c->period);
        if (summed == NULL || summed->symbol != row->symbol)
            hash = names_hash(0, name[row->symbol].text, name[row->symbol].bytes);
        to->symbol_hash = hash;
        to->first = number;
        to->symbol = row->symbol;
        to->row_flags = row->flags;
        to->price_scale = c->highest_price_scale;
        to->size_scale = c->highest_size_scale;
        to->has_new_texts = summed == NULL || (!is_uniform && !has_same_texts(c, summed, row));
        to->has_sequence = c->sequence.highest > 0;
        summed = row;
        row = sum_up(c, row, t, which, is_uniform, to);
        to++->end = (uint16_t)(row - rows);
    }
    *at = row;
    return to;
}

/* Each of these calls is compiled for its constants. */
INLINE struct tick_sum *sum_prices(struct chunk *c, const struct scan_row **at, bool is_uniform,
                                   struct tick_sum *to)
{
    switch (c->rules->price) {
    case sluice_v1_QueryRequest_Price_TRADED:
        return sum_chunk(c, at, sluice_v1_QueryRequest_Price_TRADED, is_uniform, to);
    case sluice_v1_QueryRequest_Price_BID:
        return sum_chunk(c, at, sluice_v1_QueryRequest_Price_BID, is_uniform, to);
    case sluice_v1_QueryRequest_Price_ASK:
        return sum_chunk(c, at, sluice_v1_QueryRequest_Price_ASK, is_uniform, to);
    case sluice_v1_QueryRequest_Price_MID:
        return sum_chunk(c, at, sluice_v1_QueryRequest_Price_MID, is_uniform, to);
    default:
        return sum_chunk(c, at, sluice_v1_QueryRequest_Price_SPREAD, is_uniform, to);
    }
}

int tick_sums_make(void *rules, struct scan *s)
{
    struct chunk c = { .rules = rules, .scan = s };

    for (const struct scan_row *row = s->row; row < s->row + s->rows;) {
        struct tick_sum *to = buffer_room(&s->made, STRIPE_CHUNK_ROWS * sizeof *to);

        if (to == NULL)
            return -ENOMEM;
        use_chunk(&c, row->chunk);
        to = c.is_uniform ? sum_prices(&c, &row, true, to) : sum_prices(&c, &row, false, to);
        buffer_end_at(&s->made, (const uint8_t *)to);
    }
    return 0;
}
