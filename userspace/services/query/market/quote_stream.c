/*
 * quote_stream.c - gives trades their quotes for a reader that takes vectors. It reads the trades
 * and the quotes side by side, and keeps the values of each symbol's last quote.
 *
 * That is the answer as long as the quote is ordinary: it has both sides or none, no other source
 * has one at its time, and it fits the trade's source and currency. At the first trade for which
 * that does not hold, with_quote.c takes over for the rest of the answer.
 */
#include "query/market/market_private.h"

#include <errno.h>
#include <sys/param.h>

#include "base/alloc.h"
#include "base/decimal.h"
#include "base/protobuf/wire_copy.h"
#include "event/event_private.h"
#include "query/engine/scan.h"

#define EVENT(field) sluice_v1_Event_##field##_tag
#define QUOTE(field) sluice_v1_Quote_##field##_tag
#define FIELDS       (QUOTE(venue_timestamp_ns) + 1)
#define HINT_BITS    13u

#define NAME_FIELDS                                                                                \
    (EVENT_TOP_BIT(EVENT(source)) | EVENT_TOP_BIT(EVENT(timestamp_ns)) |                           \
     EVENT_TOP_BIT(EVENT(symbol)))
#define QUOTE_FIELDS                                                                               \
    (EVENT_DETAIL_BIT(QUOTE(bid_price)) | EVENT_DETAIL_BIT(QUOTE(bid_size)) |                      \
     EVENT_DETAIL_BIT(QUOTE(ask_price)) | EVENT_DETAIL_BIT(QUOTE(ask_size)) |                      \
     EVENT_DETAIL_BIT(QUOTE(sequence)) | EVENT_DETAIL_BIT(QUOTE(currency)))

/* A symbol's last quote. Its texts are numbers in the stream's `texts`, where 0 is empty. */
struct in_force {
    uint64_t value[FIELDS]; /* by field; [0] is its time */
    uint32_t source;
    bool exists, is_ordinary;
    bool is_searched; /* in the time before the stream, or that is not needed any more */
};

/* Trades or quotes with numbers for their names. */
struct named {
    uint32_t symbol[EVENT_VECTOR_ROWS];
    uint64_t source[EVENT_VECTOR_ROWS], text[FIELDS][EVENT_VECTOR_ROWS];
};

struct quote_stream {
    struct last_events earlier; /* it also numbers the symbols */
    struct in_force *quote;
    size_t quotes, quotes_room;
    struct names texts; /* `uses` of a source: 1 if it has no quotes, 2 if it has */
    uint32_t symbol_hint[1u << HINT_BITS];
    uint64_t seen_from_ns, seen_to_ns; /* the quotes of this time have been read */
    struct scans *trade_scans, *quote_scans;

    /* Of the current call. */
    struct market *market;
    struct query_reader *to, of_quotes;
    struct query query; /* of the quotes */
    struct query_result result;
    struct merge *merge;
    uint8_t field[FIELDS], fields; /* the numbers of those that are kept */
    int error;                     /* of the quotes; the trades' query would take it for its own */

    /* The trades that wait for their quotes, and what they get. */
    const struct event_vectors *trades;
    struct named of_trades, of_quote_rows;
    uint32_t joined;
    struct in_force given[EVENT_VECTOR_ROWS];
    uint64_t number[FIELDS][EVENT_VECTOR_ROWS];
    const uint8_t *text[FIELDS][EVENT_VECTOR_ROWS];
};

/* One event as vectors. */
struct single {
    struct event_vectors vectors;
    struct event_field top[EVENT_NUMBERS], detail[EVENT_NUMBERS];
};

void quote_stream_free(struct quote_stream *s)
{
    if (s == NULL)
        return;
    last_events_fini(&s->earlier);
    names_fini(&s->texts);
    scans_close(s->trade_scans);
    scans_close(s->quote_scans);
    free(s->quote);
    free(s);
}

static bool is_text(unsigned field) { return scan_kind(SCAN_QUOTE, field) == WIRE_LENGTH; }

/* False if the event lacks that detail, or is no protobuf. */
static bool make_single(struct single *ret, const struct event_out *event, unsigned detail)
{
    const struct event_field *in = &ret->top[detail];
    const bool is_good =
        event_fields_read(ret->top, EVENT_NUMBERS, event->event, event->event_bytes) &&
        event_fields_read(ret->detail, EVENT_NUMBERS, in->data, in->number) && in->data != NULL;

    if (!is_good)
        memset(ret->detail, 0, sizeof ret->detail);
    ret->top[EVENT(timestamp_ns)].number = event->time_ns;
    ret->vectors = (struct event_vectors){ .rows = 1 };
    for (unsigned i = 0; i < EVENT_NUMBERS; i++) {
        ret->vectors.top[i] = (struct event_vector){ &ret->top[i].number, &ret->top[i].data };
        ret->vectors.detail[i] =
            (struct event_vector){ &ret->detail[i].number, &ret->detail[i].data };
    }
    return is_good;
}

/* --- names ------------------------------------------------------------------------------------ */

static int number_texts(struct quote_stream *s, const struct event_vector *v, uint32_t rows,
                        uint64_t *ret)
{
    const uint8_t *last = NULL;
    uint32_t hint = 0;

    for (uint32_t i = 0; i < rows; i++) {
        if (v->number[i] == 0 || v->text[i] == NULL) {
            ret[i] = 0;
            continue;
        }
        if (v->text[i] != last && names_get_hinted(&s->texts, &hint, 0, v->text[i],
                                                   MIN(v->number[i], NAMES_BYTES_MAX)) < 0)
            return -ENOMEM;
        last = v->text[i];
        ret[i] = hint;
    }
    return s->texts.n <= QUERY_GROUPS_MAX ? 0 : -E2BIG;
}

/* The hint of a symbol is chosen by the address of its text, which is the same within a stripe. */
static int number_symbols(struct quote_stream *s, const struct event_vector *v, uint32_t rows,
                          uint32_t *ret)
{
    const struct names *names = &s->earlier.names;

    for (uint32_t i = 0; i < rows; i++) {
        const uint8_t *text = v->text[i] ?: (const uint8_t *)"";
        const size_t bytes = v->text[i] != NULL ? MIN(v->number[i], INDEX_SYMBOL_BYTES) : 0;
        uint32_t *hint = &s->symbol_hint[(uintptr_t)text / 2 % (1u << HINT_BITS)];

        if (*hint >= names->n || names->at[*hint].bytes != bytes ||
            !short_equal((const uint8_t *)names->at[*hint].text, text, bytes)) {
            const int64_t number = last_events_number(&s->earlier, text, bytes);

            if (number < 0)
                return (int)number;
            *hint = (uint32_t)number;
        }
        ret[i] = *hint;
    }
    if (!ALLOC_GROW(s->quote, s->quotes_room, names->n))
        return -ENOMEM;
    for (; s->quotes < names->n; s->quotes++)
        s->quote[s->quotes] = (struct in_force){ .exists = false };
    return 0;
}

static int number_names(struct quote_stream *s, const struct event_vectors *v, struct named *ret)
{
    return number_symbols(s, &v->top[EVENT(symbol)], v->rows, ret->symbol)
               ?: number_texts(s, &v->top[EVENT(source)], v->rows, ret->source);
}

/* --- quotes ----------------------------------------------------------------------------------- */

/* Gives the trades before that time the quotes that are in force now. */
static inline void join_before(struct quote_stream *s, uint64_t time_ns)
{
    const uint64_t *trade_ns = s->trades->top[EVENT(timestamp_ns)].number;

    for (; s->joined < s->trades->rows && trade_ns[s->joined] < time_ns; s->joined++)
        s->given[s->joined] = s->quote[s->of_trades.symbol[s->joined]];
}

/* The quotes come by time, and then in the order of the log. So this is newest_offer(). */
static int on_quotes(void *arg, const struct event_vectors *v, struct query_place last)
{
    struct quote_stream *s = arg;
    struct named *names = &s->of_quote_rows;
    const uint64_t *value[FIELDS] = { v->top[EVENT(timestamp_ns)].number };
    int e = number_names(s, v, names);

    for (const uint8_t *f = s->field; e == 0 && f < s->field + s->fields; f++) {
        value[*f] = is_text(*f) ? names->text[*f] : v->detail[*f].number;
        e = is_text(*f) ? number_texts(s, &v->detail[*f], v->rows, names->text[*f]) : 0;
    }
    for (uint32_t i = 0; e == 0 && i < v->rows; i++) {
        struct in_force *q = &s->quote[names->symbol[i]];
        const bool has_bid = (value[QUOTE(bid_price)][i] | value[QUOTE(bid_size)][i]) != 0;
        const bool has_ask = (value[QUOTE(ask_price)][i] | value[QUOTE(ask_size)][i]) != 0;
        const bool is_tied = q->exists && q->value[0] == value[0][i];

        join_before(s, value[0][i]);
        if (is_tied && (!q->is_ordinary || q->source != names->source[i])) {
            q->is_ordinary = false;
            continue;
        }
        if (is_tied && value[QUOTE(sequence)][i] < q->value[QUOTE(sequence)])
            continue;
        q->value[0] = value[0][i];
        for (unsigned k = 0, n = s->fields; k < n; k++)
            q->value[s->field[k]] = value[s->field[k]][i];
        q->source = (uint32_t)names->source[i];
        q->exists = q->is_searched = true;
        q->is_ordinary = has_bid == has_ask;
    }
    return e;
}

static int on_quote(void *arg, const struct event_out *event)
{
    struct quote_stream *s = arg;
    struct single one;
    int e;

    if (!make_single(&one, event, EVENT(quote)))
        return 0;
    if ((e = on_quotes(s, &one.vectors, (struct query_place){ 0 })) < 0)
        return e;
    if (MAX(one.detail[QUOTE(price_scale)].number, one.detail[QUOTE(size_scale)].number) >
        DECIMAL_SCALE_MAX)
        s->quote[s->of_quote_rows.symbol[0]].is_ordinary = false;
    return 0;
}

/* Looks for the quotes from before the stream of the symbols that have had none in it. */
static int find_earlier(struct quote_stream *s)
{
    struct last_events *t = &s->earlier;
    struct query q = s->query;
    int e = 0;

    for (uint32_t i = 0; e == 0 && i < s->trades->rows; i++)
        if (!s->quote[s->of_trades.symbol[i]].is_searched)
            e = last_events_want(t, s->of_trades.symbol[i]);
    if (e < 0 || t->wanted_n == 0)
        return e;
    q.from_ns = 0;
    q.to_ns = s->seen_from_ns;
    e = market_search(s->market, t, &q);
    for (uint32_t i = 0; e == 0 && i < s->trades->rows; i++) {
        const uint32_t symbol = s->of_trades.symbol[i];
        const struct event_out found = t->symbol[symbol].last[LAST_QUOTE].copy.out;

        if (!s->quote[symbol].is_searched && found.index != 0)
            e = on_quote(s, &found);
        s->quote[symbol].is_searched = true;
    }
    return e;
}

/* Fills s->given. Returns as the functions of market_private.h. */
static int join(struct quote_stream *s, const struct event_vectors *trades)
{
    const uint64_t *time_ns = trades->top[EVENT(timestamp_ns)].number;
    int e = number_names(s, trades, &s->of_trades)
                ?: number_texts(s, &trades->detail[sluice_v1_Trade_currency_tag], trades->rows,
                                s->of_trades.text[0]);

    s->trades = trades;
    s->joined = 0;
    if (s->seen_to_ns == 0)
        s->seen_from_ns = s->seen_to_ns = time_ns[0];
    e = e ?: find_earlier(s);
    if (e == 0 && s->merge == NULL && s->seen_to_ns < s->query.to_ns) {
        s->query.from_ns = s->seen_to_ns;
        e = merge_open(&s->merge, s->market->parts, &s->query, &s->of_quotes, &s->result);
    }
    s->seen_to_ns = time_ns[trades->rows - 1] + 1;
    if (e == 0 && s->merge != NULL)
        e = merge_until(s->merge, s->seen_to_ns) ?: s->result.late || s->result.full;
    if (e == 0)
        join_before(s, UINT64_MAX);
    return e;
}

/* --- trades ----------------------------------------------------------------------------------- */

static int note_found(void *found, const struct event_out *event) { return *(bool *)found = true; }

/* Finds out, once, whether a source has any quote. */
static int look_at_source(struct quote_stream *s, struct name *source)
{
    struct query q = s->query;
    bool found = false;
    int e;

    q.from_ns = 0;
    q.sources = 1;
    *(char *)mempcpy(q.source[0].text, source->text, MIN(source->bytes, INDEX_SOURCE_BYTES)) = '\0';
    e = market_read(s->market, &q, true, 1, (struct query_place){ 0 }, note_found, &found);
    source->uses = e == 0 ? 1 + found : 0;
    return e;
}

/* Drops the quotes that are too old, and notes in the market if another one is not ordinary. */
static int check_quotes(struct quote_stream *s)
{
    const uint64_t *time_ns = s->trades->top[EVENT(timestamp_ns)].number;
    struct market *m = s->market;
    int e = 0;

    for (uint32_t i = 0; e == 0 && i < s->trades->rows && !m->needs_lanes; i++) {
        const uint64_t currency = s->of_trades.text[0][i];
        struct name *source = &s->texts.at[s->of_trades.source[i]];
        struct in_force *q = &s->given[i];

        if (!q->exists || q->value[0] < market_oldest_quote_ns(m, time_ns[i])) {
            *q = (struct in_force){ .exists = false };
            continue;
        }
        if (q->source != s->of_trades.source[i] && source->uses == 0)
            e = look_at_source(s, source);
        m->needs_lanes = !q->is_ordinary || q->value[0] == 0 ||
                         (q->source != s->of_trades.source[i] && source->uses == 2) ||
                         (currency != 0 && q->value[QUOTE(currency)] != 0 &&
                          currency != q->value[QUOTE(currency)]);
    }
    return e ?: m->needs_lanes;
}

static void make_vectors(struct quote_stream *s, struct event_vectors *ret)
{
    const uint32_t rows = s->trades->rows;

    *ret = (struct event_vectors){ .rows = rows, .type = sluice_v1_EventType_QUOTE };
    ret->top[EVENT(timestamp_ns)].number = s->number[0];
    for (uint32_t i = 0; i < rows; i++)
        s->number[0][i] = s->given[i].value[0];
    for (const uint8_t *f = s->field; f < s->field + s->fields; f++) {
        uint64_t *number = s->number[*f];

        if ((s->to->fields & EVENT_DETAIL_BIT(*f)) == 0)
            continue;
        ret->detail[*f] = (struct event_vector){ number, is_text(*f) ? s->text[*f] : NULL };
        for (uint32_t i = 0; i < rows; i++)
            number[i] = s->given[i].value[*f];
        for (uint32_t i = 0; ret->detail[*f].text != NULL && i < rows; i++) {
            s->text[*f][i] = (const uint8_t *)s->texts.at[number[i]].text;
            number[i] = s->texts.at[number[i]].bytes;
        }
    }
}

static int on_trades(void *arg, const struct event_vectors *trades, struct query_place last)
{
    struct quote_stream *s = arg;
    struct event_vectors joined = *trades, quotes;

    if ((s->error = join(s, trades) ?: check_quotes(s)) != 0)
        return 1;
    make_vectors(s, &quotes);
    joined.quote = &quotes;
    s->market->after = last;
    s->market->result->events += trades->rows;
    return s->to->vectors(s->to->arg, &joined, last);
}

/* Encodes the kept fields of a quote. Returns the number of bytes. */
static uint32_t encode(const struct quote_stream *s, const struct in_force *q, uint8_t *ret)
{
    uint8_t detail[FIELDS * (NAMES_BYTES_MAX + 2)], *end = detail, *to = ret;

    for (const uint8_t *f = s->field; f < s->field + s->fields; f++) {
        const struct name *text = is_text(*f) ? &s->texts.at[q->value[*f]] : NULL;

        if (text != NULL)
            end = wire_copy_bytes(end, *f, (const uint8_t *)text->text, text->bytes);
        else if (scan_kind(SCAN_QUOTE, *f) == WIRE_FIXED64)
            end = wire_put_fixed64(end, *f, q->value[*f]);
        else
            end = wire_put_number(end, *f, q->value[*f]);
    }
    to = wire_put_number(to, EVENT(type), sluice_v1_EventType_QUOTE);
    to = wire_put_fixed64(to, EVENT(timestamp_ns), q->value[0]);
    *to++ = EVENT(quote) << 3 | WIRE_LENGTH;
    to = mempcpy(wire_put_varint(to, (uint64_t)(end - detail)), detail, (size_t)(end - detail));
    return (uint32_t)(to - ret);
}

static int on_trade(void *arg, const struct event_out *trade)
{
    struct quote_stream *s = arg;
    uint8_t bytes[FIELDS * (NAMES_BYTES_MAX + 2) + 32];
    struct event_out joined = *trade, quote = { .event = bytes };
    struct single one;

    (void)make_single(&one, trade, EVENT(trade));
    if ((s->error = join(s, &one.vectors) ?: check_quotes(s)) != 0)
        return 1;
    if (s->given->exists) {
        quote.time_ns = s->given->value[0];
        quote.event_bytes = encode(s, s->given, bytes);
        joined.quote = &quote;
    }
    s->market->after = (struct query_place){ trade->index, trade->slot, trade->epoch };
    s->market->result->events++;
    return s->to->each(s->to->arg, &joined);
}

static void begin(struct quote_stream *s, struct market *m, struct query_reader *to)
{
    const uint32_t details = ~(EVENT_DETAIL_BIT(0) - 1);
    const uint32_t fields = (to->fields & details) | NAME_FIELDS | QUOTE_FIELDS;

    s->market = m;
    s->to = to;
    s->error = 0;
    s->query = market_query(m, sluice_v1_EventType_QUOTE);
    s->query.match = NULL; /* a pattern chooses trades */
    s->result = (struct query_result){ 0 };
    s->of_quotes = (struct query_reader){
        .each = on_quote, .arg = s, .fields = fields, .vectors = on_quotes, .scans = &s->quote_scans
    };
    s->fields = 0;
    for (uint8_t f = 1; f < FIELDS; f++)
        if ((fields & EVENT_DETAIL_BIT(f)) != 0)
            s->field[s->fields++] = f;
}

int quote_stream_give(struct market *m, struct query_reader *to)
{
    const struct query q = market_query(m, sluice_v1_EventType_TRADE);
    struct quote_stream *s = m->stream = m->stream ?: calloc(1, sizeof *s);
    struct query_result part = { 0 };

    if (s == NULL || names_get(&s->texts, 0, "", 0) < 0)
        return -ENOMEM;
    struct query_reader trades = { .limit = to->limit,
                                   .after = m->after,
                                   .each = on_trade,
                                   .arg = s,
                                   .fields = to->fields | NAME_FIELDS |
                                             EVENT_DETAIL_BIT(sluice_v1_Trade_currency_tag),
                                   .vectors = on_trades,
                                   .scans = &s->trade_scans };

    begin(s, m, to);
    const int e = standing_read(&m->standing, m->parts, &q, &trades, &part);

    merge_close(s->merge);
    s->merge = NULL;
    (void)market_account(m, &s->result, 0);
    return market_account(m, &part, s->error < 0 ? s->error : e);
}
