/*
 * with_quote.c - gives trades the quotes that were in force. It reads a batch of trades twice:
 * first only their keys, for asof.h, and then with the reader's fields. So the trades reach the
 * reader as those of any query do, and nothing of them is copied.
 *
 * For markouts, the keys go to markouts.h, and the "trades" may be events of a user's type.
 */
#include "query/market/market_private.h"

#include <errno.h>
#include <sys/param.h>

#include "base/alloc.h"
#include "base/decimal.h"
#include "base/protobuf/wire_copy.h"
#include "query/bars/standing.h"
#include "query/market/markouts.h"

#define EVENT(field) sluice_v1_Event_##field##_tag
#define QUOTE(field) sluice_v1_Quote_##field##_tag
#define TRADE(field) sluice_v1_Trade_##field##_tag

#define LOOKED_PER_KEY 32u /* a pattern that leaves out more ends a batch early */
#define SYMBOL_HINTS   8192u

#define KEY_FIELDS                                                                                 \
    (EVENT_TOP_BIT(EVENT(source)) | EVENT_TOP_BIT(EVENT(timestamp_ns)) |                           \
     EVENT_TOP_BIT(EVENT(symbol)))
#define RECORD_FIELDS (EVENT_DETAIL_BIT(TRADE(sequence)) | EVENT_DETAIL_BIT(TRADE(trade_id)))

/* One of the two readings of the trades. */
struct pass {
    struct query_place after; /* the last trade that it has had */
    struct scans *scans;
};

struct with_quote {
    struct asof asof;
    struct markouts markouts; /* without offsets, unless markouts are wanted */
    struct pass of_keys, of_trades;
    struct standing standing;
    /* Trades get their own quotes. Trade ids are slow to read, so the keys are read with
     * RECORD_FIELDS only after a venue has turned out to be a number. */
    bool takes_own, has_met_number;
    uint32_t key_fields;
    uint32_t keys_max; /* of the last batch */
    uint32_t next;     /* the key of the next trade to give */
    bool is_last;      /* no batch follows */
    /* A page has reached events_read_max. It gives its batch, and the next one begins behind
     * `passed`, if that is set. */
    bool is_full;
    struct query_place passed;

    /* Of the current call. */
    struct market *market;
    struct query_reader *to;
    struct query_result part;
    bool is_cut; /* the reader has ended it */

    uint32_t symbol_hint[SYMBOL_HINTS]; /* by the address of a text, which a stripe has once */
    struct single {
        const uint8_t *text[3];
        uint64_t bytes[3];
    } single; /* for key_of() */
    struct event_list joined;
    struct asof_quote combined[EVENT_VECTOR_ROWS];
    uint64_t number[ASOF_FIELDS][EVENT_VECTOR_ROWS];
    const uint8_t *text[ASOF_FIELDS][EVENT_VECTOR_ROWS];
};

static bool has_markouts(const struct with_quote *w) { return w->markouts.offsets.n > 0; }

/* The fields of some trades that make their keys. */
struct key_vectors {
    uint32_t rows;
    const uint64_t *time_ns;
    struct event_vector symbol, source, currency;
    bool amends; /* then its time is not that of its trade, and it gets no quote */
};

static struct key_vectors keys_of(const struct event_vectors *v)
{
    static const uint64_t no_bytes[EVENT_VECTOR_ROWS];
    static const uint8_t *const no_text[EVENT_VECTOR_ROWS];
    const struct event_vector none = { no_bytes, no_text };
    const bool are_trades = v->type == sluice_v1_EventType_TRADE;

    return (struct key_vectors){ .rows = v->rows,
                                 .time_ns = v->top[EVENT(timestamp_ns)].number,
                                 .symbol = v->top[EVENT(symbol)],
                                 .source = v->top[EVENT(source)],
                                 .currency = are_trades ? v->detail[TRADE(currency)] : none };
}

/* The result borrows from w and from the event. */
static struct key_vectors key_of(struct with_quote *w, const struct event_out *event)
{
    struct index_fields f;

    index_fields_of(&f, event);
    const struct wire currency = f.has_trade ? event_currency(&f) : wire_init(NULL, 0);

    w->single =
        (struct single){ .text = { f.symbol, f.source, currency.at },
                         .bytes = { f.symbol_bytes, f.source_bytes, wire_left(&currency) } };
    return (struct key_vectors){ .rows = 1,
                                 .time_ns = &event->time_ns,
                                 .symbol = { &w->single.bytes[0], &w->single.text[0] },
                                 .source = { &w->single.bytes[1], &w->single.text[1] },
                                 .currency = { &w->single.bytes[2], &w->single.text[2] },
                                 .amends = f.amends };
}

static inline const uint8_t *text_of(struct event_vector v, uint32_t row)
{
    return v.number[row] > 0 ? v.text[row] : (const uint8_t *)"";
}

static inline size_t bytes_of(struct event_vector v, uint32_t row)
{
    return MIN(v.number[row], NAMES_BYTES_MAX);
}

/* A quick test for the same text as in the row before. */
static inline bool repeats(struct event_vector v, uint32_t row)
{
    return row > 0 && v.text[row] == v.text[row - 1] && v.number[row] == v.number[row - 1];
}

static int read_trades(struct with_quote *w, struct pass *pass, const struct query *q,
                       struct query_reader to)
{
    const struct market *m = w->market;

    to.newest_first = m->request->newest_first;
    to.after = pass->after;
    to.arg = w;
    to.fields |=
        KEY_FIELDS | (markout_is_of_trades(m->request) ? EVENT_DETAIL_BIT(TRADE(currency)) : 0);
    to.scans = &pass->scans;
    return m->request->as_sent ? query_read(m->parts, q, &to, &w->part)
                               : standing_read(&w->standing, m->parts, q, &to, &w->part);
}

static void pass_fini(struct pass *pass)
{
    scans_close(pass->scans);
    *pass = (struct pass){ .after = pass->after };
}

/* --- the keys --------------------------------------------------------------------------------- */

static int add_keys(struct with_quote *w, const struct key_vectors v)
{
    struct asof *a = &w->asof;
    int64_t source = 0, currency = 0;

    if (!ALLOC_GROW(a->key, a->keys_room, a->keys + v.rows))
        return -ENOMEM;
    for (uint32_t row = 0; row < v.rows; row++) {
        const uint8_t *text = text_of(v.symbol, row);
        uint32_t *hint = &w->symbol_hint[(uintptr_t)text / 2 % SYMBOL_HINTS];
        const int64_t symbol =
            v.amends ? ASOF_NO_SYMBOL
                     : names_get_hinted(&a->symbols, hint, 0, text, bytes_of(v.symbol, row));

        if (!repeats(v.source, row))
            source = names_get(&a->texts, 0, text_of(v.source, row), bytes_of(v.source, row));
        if (!repeats(v.currency, row))
            currency = names_get(&a->texts, 0, text_of(v.currency, row), bytes_of(v.currency, row));
        if ((symbol | source | currency) < 0)
            return -ENOMEM;
        a->key[a->keys++] = (struct asof_key){ .time_ns = v.time_ns[row],
                                               .symbol = (uint32_t)symbol,
                                               .source = (uint32_t)source,
                                               .currency = (uint32_t)currency };
    }
    return 0;
}

/* Databento's trades have the number of their publisher as their venue. */
static bool is_number(const uint8_t *text, size_t bytes)
{
    size_t digits = 0;

    while (digits < bytes && text[digits] >= '0' && text[digits] <= '9')
        digits++;
    return bytes > 0 && digits == bytes;
}

/* Notes the trade of this key as a record if it has the signs of one
 * (docs/reference/market-data.md#a-trades-own-quote). Returns 1 if the batch has to be read again
 * with RECORD_FIELDS. */
static int add_record(struct with_quote *w, uint32_t key, const struct event_out *trade)
{
    struct asof *a = &w->asof;
    struct index_fields f;

    index_fields_of(&f, trade);
    if (!f.has_trade || !is_number(f.trade.venue.at, f.trade.venue.bytes))
        return 0;
    w->has_met_number = true;
    if ((w->key_fields & RECORD_FIELDS) == 0)
        return 1;
    if ((f.texts & 1u << TRADE(trade_id)) != 0)
        return 0;
    if (!ALLOC_GROW(a->record, a->records_room, a->records + 1))
        return -ENOMEM;
    a->record[a->records++] = (struct asof_record){ .time_ns = trade->time_ns,
                                                    .sequence = event_sequence(trade),
                                                    .place = event_place(trade),
                                                    .symbol = a->key[key].symbol,
                                                    .source = a->key[key].source,
                                                    .key = key };
    return 0;
}

/* The same for the trades of the last keys. It restores only those that may be records. */
static int add_records(struct with_quote *w, const struct event_vectors *trades)
{
    const struct event_vector venue = trades->detail[TRADE(venue)];
    const uint64_t *id_bytes = trades->detail[TRADE(trade_id)].number;
    struct event_out trade;
    int e = 0;

    for (uint32_t row = 0; e == 0 && row < trades->rows; row++)
        if (is_number(venue.text[row], venue.number[row]) &&
            (id_bytes == NULL || id_bytes[row] == 0))
            e = trades->event(trades, row, &trade)
                    ?: add_record(w, w->asof.keys - trades->rows + row, &trade);
    return e;
}

/* Returns 1 if the batch ends with this trade. */
static int end_keys(struct with_quote *w, struct query_place last)
{
    w->of_keys.after = last;
    w->is_last = w->asof.keys < w->keys_max && w->part.events_read / LOOKED_PER_KEY < w->keys_max;
    return !w->is_last;
}

static int on_key_vectors(void *arg, const struct event_vectors *trades, struct query_place last)
{
    struct with_quote *w = arg;
    int e = add_keys(w, keys_of(trades));

    if (e == 0 && w->takes_own)
        e = add_records(w, trades);
    return e ?: end_keys(w, last);
}

static int on_key_event(void *arg, const struct event_out *trade)
{
    struct with_quote *w = arg;
    int e = add_keys(w, key_of(w, trade));

    if (e == 0 && w->takes_own)
        e = add_record(w, w->asof.keys - 1, trade);
    return e ?: end_keys(w, (struct query_place){ trade->index, trade->slot, trade->epoch });
}

/* Drops the batch. Both readings go on behind the last trade that was given. */
static void begin_again(struct with_quote *w)
{
    pass_fini(&w->of_keys);
    pass_fini(&w->of_trades);
    standing_fini(&w->standing);
    w->standing = (struct standing){ 0 };
    w->of_keys.after = w->of_trades.after;
    w->next = w->asof.keys;
    w->is_last = w->is_full = false;
}

static int join_batch(struct with_quote *w, const struct query *q)
{
    struct market *m = w->market;
    const uint64_t limit = m->request->limit > 0 ? m->request->limit - m->result->events : 0;
    const uint64_t most = markouts_keys_max(&w->markouts, asof_keys_max(w->asof.keeps_events));

    if (w->is_full) {
        m->result->last = w->passed.index != 0 ? w->passed : m->result->last;
        m->result->full = true;
        return 1;
    }
    /* Batches grow, so that an answer begins early. Two share the stripe where they meet. */
    w->keys_max = (uint32_t)MIN(MAX(4 * w->keys_max, ASOF_KEYS_MIN), most);
    if (q->events_read_max > 0) /* so that some trades are given before that many are read */
        w->keys_max = (uint32_t)MIN(w->keys_max, q->events_read_max / LOOKED_PER_KEY + 1);
    w->next = 0;
    w->is_last = true;
    asof_clear(&w->asof);
    int e = read_trades(w, &w->of_keys, q,
                        (struct query_reader){ .limit = limit,
                                               .each = on_key_event,
                                               .fields = w->key_fields,
                                               .vectors = on_key_vectors });

    if (e >= 0 && w->has_met_number && (w->key_fields & RECORD_FIELDS) == 0) {
        w->key_fields |= RECORD_FIELDS;
        w->keys_max /= 4; /* the batch has not counted */
        begin_again(w);
        return 0;
    }
    w->is_full = limit > 0 && w->part.full;
    w->passed = w->is_last ? w->part.last : (struct query_place){ 0 };
    w->is_last &= !w->is_full;
    w->part.full &= !w->is_full;
    e = market_account(m, &w->part, e);
    if (e == 0 && w->asof.keys > 0)
        e = has_markouts(w) ? markouts_join(&w->markouts, &w->asof, m) : asof_join(&w->asof, m);
    w->is_full |= q->events_read_max > 0 && m->result->events_read >= q->events_read_max;
    return e;
}

/* --- the trades ------------------------------------------------------------------------------- */

static inline bool is_name(const struct name *name, struct event_vector v, uint32_t row)
{
    return name->bytes == bytes_of(v, row) &&
           short_equal((const uint8_t *)name->text, v.text[row], name->bytes);
}

/* Are these the trades of the next keys? Between two slices, some may have expired. */
static bool have_next_keys(const struct with_quote *w, const struct key_vectors v)
{
    const struct asof_key *key = w->asof.key + w->next;
    const struct name *symbol = w->asof.symbols.at, *text = w->asof.texts.at;

    assert(w->next + v.rows <= w->asof.keys);
    if (v.amends)
        return key->symbol == ASOF_NO_SYMBOL;
    for (uint32_t row = 0; row < v.rows; row++, key++) {
        const bool repeats_texts = repeats(v.source, row) && key->source == key[-1].source &&
                                   repeats(v.currency, row) && key->currency == key[-1].currency;

        if (key->time_ns != v.time_ns[row] || key->symbol == ASOF_NO_SYMBOL ||
            !is_name(&symbol[key->symbol], v.symbol, row) ||
            (!repeats_texts && (!is_name(&text[key->source], v.source, row) ||
                                !is_name(&text[key->currency], v.currency, row))))
            return false;
    }
    return true;
}

static int make_vectors(struct with_quote *w, const struct asof_quote *const *quote, uint32_t rows,
                        struct event_vectors *ret)
{
    const struct name *name = w->asof.texts.at;
    bool are_valid = true;

    *ret = (struct event_vectors){ .rows = rows, .type = sluice_v1_EventType_QUOTE };
    for (unsigned field = 0; field < ASOF_FIELDS; field++) {
        uint64_t *restrict number = w->number[field];
        const uint8_t **text = asof_is_text(field) ? w->text[field] : NULL;

        if (field != ASOF_TIME && (w->to->fields & EVENT_DETAIL_BIT(field)) == 0)
            continue;
        *(field == ASOF_TIME ? &ret->top[EVENT(timestamp_ns)] : &ret->detail[field]) =
            (struct event_vector){ number, text };
        for (uint32_t i = 0; i < rows; i++)
            number[i] = quote[i]->value[field];
        for (uint32_t i = 0; text != NULL && i < rows; i++) {
            text[i] = (const uint8_t *)name[number[i]].text;
            number[i] = name[number[i]].bytes;
        }
        if (field == QUOTE(price_scale) || field == QUOTE(size_scale))
            for (uint32_t i = 0; i < rows; i++)
                are_valid &= number[i] <= DECIMAL_SCALE_MAX;
    }
    return are_valid ? 0 : -EBADMSG;
}

static void note_given(struct with_quote *w, uint32_t trades, struct query_place last)
{
    w->next += trades;
    w->of_trades.after = last;
    w->market->result->events += trades;
}

static int on_vectors(void *arg, const struct event_vectors *trades, struct query_place last)
{
    struct with_quote *w = arg;
    const struct asof_key *key = w->asof.key + w->next;
    const struct asof_quote *quote[EVENT_VECTOR_ROWS];
    struct event_vectors joined = *trades, quotes;
    int e;

    if (!have_next_keys(w, keys_of(trades)))
        return 1;
    if (has_markouts(w)) {
        joined.markouts = markouts_of(&w->markouts, w->next);
    } else {
        for (uint32_t row = 0; row < trades->rows; row++) {
            quote[row] = asof_quote_of(&w->asof, &key[row], &w->combined[row]);
            __builtin_prefetch(quote[row]);
        }
        if ((e = make_vectors(w, quote, trades->rows, &quotes)) < 0)
            return e;
        joined.quote = &quotes;
    }
    note_given(w, trades->rows, last);
    e = w->to->vectors(w->to->arg, &joined, last);
    w->is_cut = e > 0;
    return e;
}

/* For a reader of vectors that gets a single trade: an event with the quote's time and values. */
static int add_encoded(struct with_quote *w, const struct asof_quote *q)
{
    uint8_t detail[ASOF_FIELDS * (NAMES_BYTES_MAX + 2)], event[sizeof detail + 32];
    uint8_t *end = detail, *to = wire_put_number(event, EVENT(type), sluice_v1_EventType_QUOTE);

    for (unsigned field = 1; field < ASOF_FIELDS; field++) {
        const struct name *name = asof_is_text(field) ? &w->asof.texts.at[q->value[field]] : NULL;

        if (name != NULL)
            end = wire_copy_bytes(end, field, (const uint8_t *)name->text, name->bytes);
        else if (field == QUOTE(venue_timestamp_ns))
            end = wire_put_fixed64(end, field, q->value[field]);
        else
            end = wire_put_number(end, field, q->value[field]);
    }
    to = wire_put_fixed64(to, EVENT(timestamp_ns), q->value[ASOF_TIME]);
    *to++ = EVENT(quote) << 3 | WIRE_LENGTH;
    to = mempcpy(wire_put_varint(to, (uint64_t)(end - detail)), detail, (size_t)(end - detail));
    return event_list_add(&w->joined, &(struct event_out){ .event = event,
                                                           .time_ns = q->value[ASOF_TIME],
                                                           .event_bytes = (uint32_t)(to - event) });
}

static int on_event(void *arg, const struct event_out *trade)
{
    struct with_quote *w = arg;
    const struct asof *a = &w->asof;
    const struct asof_key *key = &a->key[w->next];
    struct event_out joined = *trade;
    int e = 0;

    if (!have_next_keys(w, key_of(w, trade)))
        return 1;
    event_list_clear(&w->joined);
    if (key->quote != 0)
        e = a->keeps_events ? quote_sides_join(&w->joined, asof_event(&a->batch, key->quote),
                                               asof_event(&a->batch, key->other))
                            : add_encoded(w, asof_quote_of(a, key, w->combined));
    if (e < 0)
        return e;
    joined.quote = key->quote != 0 ? event_list_get(&w->joined, 0) : NULL;
    joined.markouts = has_markouts(w) ? markouts_of(&w->markouts, w->next) : NULL;
    note_given(w, 1, (struct query_place){ trade->index, trade->slot, trade->epoch });
    e = w->to->each(w->to->arg, &joined);
    w->is_cut = e > 0;
    return e;
}

/* The first reading has counted these trades as looked at. */
static int give_batch(struct with_quote *w, struct query q)
{
    const struct query_reader to = { .limit = w->asof.keys - w->next,
                                     .each = on_event,
                                     .fields = w->to->fields,
                                     .vectors = w->to->vectors != NULL ? on_vectors : NULL };

    q.events_read_max = 0;
    const int e = read_trades(w, &w->of_trades, &q, to);

    w->part.events_read = 0;
    return market_account(w->market, &w->part, e) ?: w->is_cut;
}

/* --- both ------------------------------------------------------------------------------------- */

static int open_join(struct market *m, const struct query_reader *to)
{
    const sluice_v1_QueryRequest *r = m->request;
    const bool wants_markouts = markout_is_wanted(r);
    struct with_quote *w = m->with_quote = alloc_sparse(sizeof *w);

    if (w == NULL)
        return -ENOMEM;
    w->of_keys.after = w->of_trades.after = to->after;
    w->takes_own =
        markout_is_of_trades(r) && r->quote_ties <= sluice_v1_QueryRequest_QuoteTies_OWN_TIES;
    w->key_fields = w->takes_own ? EVENT_DETAIL_BIT(TRADE(venue)) : 0;
    return asof_init(&w->asof, r, to->fields, to->vectors == NULL && !wants_markouts)
               ?: (wants_markouts ? markouts_init(&w->markouts, r) : 0);
}

int with_quote_give(struct market *m, struct query_reader *to)
{
    const struct query q =
        market_query(m, m->query->types > 0 ? m->query->type[0] : sluice_v1_EventType_TRADE);
    int e = m->with_quote == NULL ? open_join(m, to) : 0;
    struct with_quote *w = m->with_quote;
    const struct query *const asked = m->query;
    struct query of_quotes = *asked;
    bool has_begun_again = false;

    if (e < 0)
        return e;
    if (to->limit > 0) /* a page gives the trades that it has read, however many quotes they need */
        of_quotes.events_read_max = 0;
    m->query = &of_quotes;
    w->market = m;
    w->to = to;
    w->is_cut = false;
    while (e == 0 && (to->limit == 0 || m->result->events < to->limit)) {
        if (w->next == w->asof.keys) {
            e = w->is_last ? 1 : join_batch(w, &q);
        } else if ((e = give_batch(w, q)) == 0 && w->next < w->asof.keys) {
            e = has_begun_again ? -ESTALE : 0; /* within a slice, nothing expires */
            has_begun_again = true;
            begin_again(w);
        }
    }
    m->query = asked;
    return e;
}

void with_quote_free(struct with_quote *w)
{
    if (w == NULL)
        return;
    asof_fini(&w->asof);
    markouts_fini(&w->markouts);
    pass_fini(&w->of_keys);
    pass_fini(&w->of_trades);
    standing_fini(&w->standing);
    event_list_fini(&w->joined);
    alloc_sparse_free(w, sizeof *w);
}
