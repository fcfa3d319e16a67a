/*
 * asof.h - the as-of join with quotes (docs/design/columns.md#the-join-with-quotes). Its left side
 * is a batch of keys, and it finds the quote in force for each.
 *
 * Thread:  one owner, whose scans are tasks of the pool.
 * Memory:  about 200 bytes for each key of a batch, and 250 for each symbol that has had a quote.
 * Errors:  as market_private.h.
 */
#ifndef SLUICE_STORE_MARKET_ASOF_H
#define SLUICE_STORE_MARKET_ASOF_H

#include "cluster/columns/stripe.h"
#include "proto/admin.pb.h"
#include "query/index/format/names.h"
#include "query/market/quote_sides.h"

#define ASOF_FIELDS     (sluice_v1_Quote_venue_timestamp_ns_tag + 1u)
#define ASOF_TIME       0u /* in place of a field's number */
#define ASOF_NO_SYMBOL  UINT32_MAX
#define ASOF_PREFETCHED 16u        /* positions; asof.sorted has so many more */
#define ASOF_KEYS_MIN   4096u      /* a batch may always have so many */
#define ASOF_ANY        UINT32_MAX /* in place of a source */
/* A record's quote has an id that a mapping has made of its contents. */
#define ASOF_OWN_ID_BYTES 24u

struct market;
struct query;
struct scans;

/* A row of the left side. */
struct asof_key {
    uint64_t time_ns;
    uint32_t symbol;           /* in asof.symbols; with ASOF_NO_SYMBOL it gets no quote */
    uint32_t source, currency; /* in asof.texts */
    uint32_t quote, other;     /* the result, in asof.batch: the quote, and its other side */
    uint32_t own;              /* the quote of its record, if that was found */
};

/* A key that may have come in one record with a quote. */
struct asof_record {
    uint64_t time_ns, sequence;
    uint64_t place;          /* as of event_place() */
    uint32_t symbol, source; /* as in its key */
    uint32_t key;
    uint32_t quote; /* the best one so far, in asof.batch */
};

/* The last of some quotes of one series: a symbol, a source, a currency and the sides they have. */
struct asof_quote {
    uint64_t value[ASOF_FIELDS]; /* by field, as on the wire; a text is a number in asof.texts */
    uint64_t place;              /* rises in the order of the log, among the quotes of one time */
    uint64_t last_place;         /* the highest of its series at that time */
    uint32_t source;
    uint32_t next; /* in a list of different series */
};

/* The quote with the number 0 stands for none, and is all zeros. */
struct asof_quotes {
    struct asof_quote *at;
    struct event_copy *event; /* for each, with asof.keeps_events */
    uint32_t n, room, events_room;
};

/* A symbol of the batch. Its keys have the positions [first, end) in asof.sorted, and `end` itself
 * has the quotes after its last key. */
struct asof_symbol {
    struct stripe_symbol name;
    uint32_t number; /* in asof.symbols */
    uint32_t first, end;
    uint32_t carried; /* its number in asof.carried_symbols */
    /* Its keys depend on the quotes of this source from this time on. UINT64_MAX: all are known. */
    uint32_t needed_source;
    uint64_t needed_ns;
};

/* It begins as zeros, and then gets asof_init(). */
struct asof {
    uint32_t fields;   /* of the quotes */
    bool keeps_events; /* the quotes are also kept whole */
    uint64_t age_ns_max;
    uint64_t age_ns_min; /* 1, or 0 if all quotes of a key's own time count */
    struct names texts;  /* 0 is the empty one. `uses` of a source: its enum asof_source */

    /* The batch. The caller fills its symbols, keys and records. */
    struct names symbols;
    struct asof_key *key;
    uint32_t keys, keys_room;
    struct asof_record *record; /* only with an age_ns_min of 1 */
    uint32_t records, records_room;
    struct asof_symbol *symbol; /* sorted as a stripe's are, so a scan goes through them in order */
    uint32_t symbols_room;
    struct buffer symbol_texts;
    /* By symbol and time. Each has the list of the quotes since the key before it. */
    struct asof_sorted {
        uint64_t *time_ns; /* of the latest quotes that the key sees */
        uint32_t *key, *list;
        uint32_t room;
    } sorted;
    struct asof_quotes batch;

    /* What one batch leaves to the next: each symbol's list of the last quotes that were read. All
     * quotes of [from_ns, to_ns) were, and some symbols have an earlier beginning. */
    uint64_t from_ns, to_ns;
    struct names carried_symbols; /* `uses` is the list */
    struct asof_quotes carried;
    struct names searched; /* pairs of a carried symbol and a source */
    uint64_t *searched_from_ns;
    uint32_t searched_room;

    struct scans *scans; /* their memory serves the next batch, too */
    uint32_t *series;    /* the last quote of each series, while a symbol's keys are chosen for */
    uint32_t series_room;
};

/* fields: those that the reader needs of a quote, beside its prices and sizes. */
int asof_init(struct asof *a, const sluice_v1_QueryRequest *request, uint32_t fields,
              bool keeps_events);
void asof_fini(struct asof *a);

/* How many keys a batch may have, with the memory that is free now. */
uint32_t asof_keys_max(bool keeps_events);

/* Empties the batch. */
void asof_clear(struct asof *a);
/* Drops what earlier batches have left. The next one may then ask for other symbols. */
void asof_forget(struct asof *a);

/* Gives the keys their results. They are sorted by time, in either direction. It is cheapest if
 * each batch begins where the one before has ended. */
int asof_join(struct asof *a, struct market *m);

/* Narrows a query to the source with this number in a->texts. */
void asof_ask_source(const struct asof *a, uint32_t source, struct query *q);

/* The key's quote. If that has two parts, it is made in `room`. */
static inline const struct asof_quote *
asof_quote_of(const struct asof *a, const struct asof_key *key, struct asof_quote *room)
{
    const struct asof_quote *quote = &a->batch.at[key->quote], *other = &a->batch.at[key->other];

    if (key->other == 0)
        return quote;
    const unsigned venue = quote_sides_venue(quote_sides_of(other->value));

    *room = *quote;
    if (quote_sides_combine(room->value, other->value))
        room->value[venue] = other->value[venue];
    return room;
}

/* --- asof_books.c: for asof.c ----------------------------------------------------------------- */

/* As asof_join(), with the best levels of books. The batch has no quotes yet. */
int asof_books_join(struct asof *a, struct market *m);

/* --- asof_own.c: for asof.c and asof_quotes.c ------------------------------------------------- */

/* Sorts the records, and leaves them without quotes. */
void asof_own_begin(struct asof *a);
/* Offers the records of a symbol a quote that has its real place. */
int asof_own_offer(struct asof *a, uint32_t symbol, struct asof_quote quote,
                   const struct event_out *event);
/* After all offers: sets `own` in the records' keys. */
void asof_own_end(struct asof *a);

/* --- asof_quotes.c: for asof.c ---------------------------------------------------------------- */

struct scan;

/* A scan_wish.then() that picks the rows which a key or a later batch may need. */
int asof_pick(void *asof, struct scan *s);
/* Adds the picked rows of the scan to their lists. */
int asof_take(void *asof, struct scan *s);
/* Offers a list a quote. event: NULL unless a->keeps_events. */
int asof_offer(struct asof_quotes *to, uint32_t *list, const struct asof_quote *quote,
               const struct event_out *event);

static inline const struct event_out *asof_event(const struct asof_quotes *quotes, uint32_t number)
{
    return quotes->event != NULL ? &quotes->event[number].out : NULL;
}

/* Of two quotes of one source. */
static inline bool asof_is_later(const struct asof_quote *a, const struct asof_quote *b)
{
    const unsigned sequence = sluice_v1_Quote_sequence_tag;

    if (a->value[ASOF_TIME] != b->value[ASOF_TIME])
        return a->value[ASOF_TIME] > b->value[ASOF_TIME];
    return a->value[sequence] != b->value[sequence] ? a->value[sequence] > b->value[sequence]
                                                    : a->place > b->place;
}

static inline bool asof_have_one_series(const struct asof_quote *a, const struct asof_quote *b)
{
    return a->source == b->source &&
           a->value[sluice_v1_Quote_currency_tag] == b->value[sluice_v1_Quote_currency_tag] &&
           quote_sides_of(a->value) == quote_sides_of(b->value);
}

/* Without a currency, a key or a quote fits any. */
static inline bool asof_fits_currency(const struct asof_quote *q, uint32_t currency)
{
    const uint64_t own = q->value[sluice_v1_Quote_currency_tag];

    return currency == 0 || own == 0 || own == currency;
}

static inline bool asof_is_text(unsigned field)
{
    return (field >= sluice_v1_Quote_bid_venue_tag && field <= sluice_v1_Quote_conditions_tag) ||
           field == sluice_v1_Quote_currency_tag;
}

#endif
