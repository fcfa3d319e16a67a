/*
 * asof_books.c - the join of asof.h with the best levels of books. A batch goes on with the replays
 * that earlier ones have left (docs/design/books.md#the-replay).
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
    const int levels = book_state_apply(&state, event);
    int e = levels < 0 ? levels : book_take_best(&state, 1, &view, &(bool){ false });

    e = e ?: book_quote_make(&quote, b, &view, state.facts.sequence);
    e = e ?: convert(a, b, &quote, &converted);
    e = e ?: asof_own_offer(a, (uint32_t)symbol, converted, a->keeps_events ? &quote.out : NULL);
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

/* By rising time. */
static struct asof_key *key_at(const struct asof *a, uint32_t i)
{
    return &a->key[a->key->time_ns > a->key[a->keys - 1].time_ns ? a->keys - 1 - i : i];
}

/* Joins the keys from *next on, until another replay can take over. */
static int join_keys(struct joining *j, struct market *m, uint32_t *next)
{
    struct asof *a = j->asof;
    const uint64_t first_ns = until_ns(a, key_at(a, *next));
    uint32_t last = *next;
    uint64_t other_ns;
    int e = book_replay_seek(m, &a->symbols, first_ns, &other_ns);

    if (e != 0)
        return e;
    while (last + 1 < a->keys && until_ns(a, key_at(a, last + 1)) < other_ns)
        last++;
    /* The own books of records have their very time. */
    const uint64_t end_ns =
        until_ns(a, key_at(a, last)) + (a->records > 0 && key_at(a, last)->time_ns < UINT64_MAX);

    book_replay_extend(m->replay, end_ns);
    e = book_replay_advance(m, first_ns);
    m->replay->on_snapshot = on_snapshot;
    m->replay->arg = j;
    for (; e == 0 && *next <= last; ++*next) {
        struct asof_key *key = key_at(a, *next);

        key->quote = key->other = 0;
        e = key->symbol != ASOF_NO_SYMBOL ? join_key(a, m, key) : 0;
    }
    e = e ?: book_replay_advance(m, end_ns);
    m->replay->on_snapshot = NULL;
    return e;
}

int asof_books_join(struct asof *a, struct market *m)
{
    struct joining j = { .asof = a };
    int e = 0;

    asof_own_begin(a);
    for (uint32_t next = 0; e == 0 && next < a->keys;)
        e = join_keys(&j, m, &next);
    if (e != 0)
        book_replay_free(&m->replay);
    asof_own_end(a);
    for (uint32_t i = 0; i < a->keys; i++)
        a->key[i].quote = a->key[i].own ?: a->key[i].quote;
    return e;
}
