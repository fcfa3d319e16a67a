/*
 * asof_books.c - the join of asof.h with the best levels of books. The replay goes on from one
 * batch to the next, unless a batch begins before the replay's time or follows asof_forget().
 */
#include "query/market/asof.h"

#include <errno.h>
#include <sys/param.h>

#include "query/market/book_quotes.h"

#define QUOTE(field) sluice_v1_Quote_##field##_tag

struct joining {
    struct asof *asof;
    uint32_t record; /* the first one that is not before the replay's time */
};

static int convert(struct asof *a, const struct replayed_book *b, const struct book_quote *quote,
                   struct asof_quote *ret)
{
    const int64_t source = names_get(&a->texts, 0, b->source.text, strlen(b->source.text));
    const int64_t venue = names_get(&a->texts, 0, b->venue.text, strlen(b->venue.text));
    const int64_t currency = names_get(&a->texts, 0, b->currency.text, strlen(b->currency.text));

    *ret = (struct asof_quote){ .place = event_place(&b->last), .source = (uint32_t)source };
    memcpy(ret->value, quote->number, sizeof quote->number);
    ret->value[ASOF_TIME] = b->last.time_ns;
    ret->value[QUOTE(bid_venue)] = ret->value[QUOTE(ask_venue)] = (uint64_t)venue;
    ret->value[QUOTE(currency)] = (uint64_t)currency;
    return (source | venue | currency) < 0 ? -ENOMEM : 0;
}

/* Offers the records a snapshot that may have come with one of them, as in Databento's mbp-10. */
static int on_snapshot(void *joining, const struct replayed_book *b, const struct event_out *event)
{
    struct joining *j = joining;
    struct asof *a = j->asof;
    struct book_state state = { 0 };
    struct book_out view = { 0 };
    struct book_quote quote;
    struct asof_quote converted;
    struct index_fields f;

    while (j->record < a->records && a->record[j->record].time_ns < event->time_ns)
        j->record++;
    if (j->record == a->records || a->record[j->record].time_ns != event->time_ns)
        return 0;
    index_fields_read(&f, event->event, event->event_bytes);
    const int64_t symbol = names_find(&a->symbols, 0, f.symbol, f.symbol_bytes);

    if (symbol < 0 || f.id_bytes != ASOF_OWN_ID_BYTES)
        return 0;
    int e = book_state_apply(&state, event);

    for (unsigned side = 0; e >= 0 && side < BOOK_SIDES; side++) {
        e = levels_best(&state.side[side], side == BOOK_BIDS, 1, &view.level[side]);
        view.levels[side] = e > 0;
    }
    e = MIN(e, 0) ?: book_quote_make(&quote, b, &view, state.facts.sequence)
        ?: convert(a, b, &quote, &converted)
        ?: asof_own_offer(a, (uint32_t)symbol, converted, a->keeps_events ? &quote.out : NULL);
    book_state_fini(&state);
    return e;
}

/* The time before which a key sees the events of books. */
static uint64_t until_ns(const struct asof *a, const struct asof_key *key)
{
    return key->time_ns + (a->age_ns_min == 0 && key->time_ns < UINT64_MAX);
}

static int join_key(struct asof *a, struct market *m, struct asof_key *key)
{
    const char *symbol = a->symbols.at[key->symbol].text;
    struct replayed_book *b = NULL;
    struct book_quote quote;
    struct asof_quote converted;
    int e = book_replay_advance(m, until_ns(a, key));

    if (e == 0 && key->source != 0 && key->source != ASOF_ANY)
        e = book_replay_find(m, symbol, a->texts.at[key->source].text, &b);
    if (e == 0 && b == NULL)
        e = book_replay_find(m, symbol, NULL, &b);
    if (e != 0 || b == NULL || key->time_ns - b->last.time_ns > a->age_ns_max)
        return e;
    e = book_quote_get(m, b, &quote) ?: convert(a, b, &quote, &converted);
    if (e != 0 || !asof_fits_currency(&converted, key->currency))
        return e;
    return asof_offer(&a->batch, &key->quote, &converted, a->keeps_events ? &quote.out : NULL);
}

int asof_books_join(struct asof *a, struct market *m)
{
    const bool are_falling = a->key->time_ns > a->key[a->keys - 1].time_ns;
    const uint64_t first_ns = until_ns(a, &a->key[are_falling ? a->keys - 1 : 0]);
    uint64_t end_ns = until_ns(a, &a->key[are_falling ? 0 : a->keys - 1]);
    struct joining j = { .asof = a };
    int e = 0;

    asof_own_begin(a);
    if (a->records > 0) /* their own books have their very time */
        end_ns = MAX(end_ns, a->record[a->records - 1].time_ns + 1);
    if (a->to_ns == 0 || first_ns < a->to_ns)
        e = book_replay_begin(m, first_ns, end_ns);
    else
        book_replay_extend(m->replay, end_ns);
    if (e != 0)
        return e;
    m->replay->on_snapshot = on_snapshot;
    m->replay->arg = &j;
    for (uint32_t i = 0; e == 0 && i < a->keys; i++) {
        struct asof_key *key = &a->key[are_falling ? a->keys - 1 - i : i];

        key->quote = key->other = 0;
        e = key->symbol != ASOF_NO_SYMBOL ? join_key(a, m, key) : 0;
    }
    e = e ?: book_replay_advance(m, end_ns);
    m->replay->on_snapshot = NULL;
    a->to_ns = e == 0 ? end_ns : 0;
    asof_own_end(a);
    for (uint32_t i = 0; i < a->keys; i++)
        a->key[i].quote = a->key[i].own ?: a->key[i].quote;
    return e;
}
