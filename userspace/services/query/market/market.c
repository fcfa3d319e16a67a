/*
 * market.c - hands out the events of latest.c, with_quote.c and book.c.
 */
#include "query/market/market_private.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "config/quantity.h"
#include "event/rows.h"
#include "proto/event.pb.h"
#include "query/market/book_replay.h"

#define BOOK_EVERY_MS_MAX (365 * 86400000ull)

static bool has_own_type(const sluice_v1_QueryRequest *r)
{
    return r->types_count == 1 && r->types[0] > sluice_v1_EventType_OTHER;
}

static bool has_other_types(const sluice_v1_QueryRequest *r, uint32_t one, uint32_t another)
{
    for (pb_size_t i = 0; i < r->types_count; i++)
        if (r->types[i] != one && r->types[i] != another)
            return true;
    return false;
}

static int take_duration(const char *value, uint64_t ms_max, uint64_t *ms)
{
    const bool has_unit = value[strspn(value, "0123456789. ")] != '\0';
    const int e = has_unit ? quantity_read("age_ms", value, ms) : -EINVAL;

    return e < 0 || *ms == 0 || *ms > ms_max ? -EINVAL : 0;
}

int market_take_quote_age(void *request, const char *name, const char *value)
{
    return take_duration(value, UINT64_MAX, &((sluice_v1_QueryRequest *)request)->quote_age_ms_max);
}

int market_take_book_every(void *request, const char *name, const char *value)
{
    sluice_v1_QueryRequest *r = request;

    r->market = sluice_v1_QueryRequest_Market_BOOK_OVER_TIME;
    r->book_every_ms = 0;
    return strcmp(value, "change") == 0
               ? 0
               : take_duration(value, BOOK_EVERY_MS_MAX, &r->book_every_ms);
}

static bool wants_type(const sluice_v1_QueryRequest *r, uint32_t type)
{
    for (pb_size_t i = 0; i < r->types_count; i++)
        if (r->types[i] == type)
            return true;
    return r->types_count == 0;
}

static const char *check_book_quotes(const sluice_v1_QueryRequest *r)
{
    const bool is_latest = r->market == sluice_v1_QueryRequest_Market_LATEST;
    const bool has_quotes = r->what == sluice_v1_QueryRequest_What_BARS
                                ? r->bar_price != sluice_v1_QueryRequest_Price_TRADED
                            : is_latest ? wants_type(r, sluice_v1_EventType_QUOTE)
                                        : r->market == sluice_v1_QueryRequest_Market_WITH_QUOTE;

    if (!has_quotes)
        return "book-quotes is for with-quote, latest quotes and bars of quotes";
    return is_latest && r->pattern[0] != '\0' ? "latest with book-quotes takes no pattern" : NULL;
}

static const char *check_book(const sluice_v1_QueryRequest *r, bool has_order)
{
    if (r->symbols_count != 1)
        return "a book is of one symbol";
    if (r->market == sluice_v1_QueryRequest_Market_BOOK)
        return has_order || r->types_count > 0 || r->pattern[0] != '\0' || r->from_ns != 0
                   ? "a book takes no type, pattern, order or beginning"
                   : NULL;
    if (r->book_depth > EVENT_LEVELS_MAX || r->book_every_ms > BOOK_EVERY_MS_MAX)
        return "the depth or the interval of the books is too large";
    return has_order || r->types_count > 0 || r->pattern[0] != '\0' || r->limit != 0
               ? "books over time take no type, pattern, order or limit"
               : NULL;
}

static const char *check_join(const sluice_v1_QueryRequest *r)
{
    if (markout_read_offsets(&(struct offsets){ 0 }, r->offsets) < 0)
        return "offsets takes " MARKOUT_OFFSETS;
    if (r->has_times && (r->types_count > 0 || r->pattern[0] != '\0' || r->as_sent ||
                         r->newest_first || r->log_order || r->after_index != 0))
        return "times-file gives the table's own rows in their order, so it takes no type, "
               "pattern, as-sent, order or after";
    if (has_other_types(r, sluice_v1_EventType_TRADE, sluice_v1_EventType_TRADE) &&
        !has_own_type(r))
        return "with-quote gives trades, or one of your own types";
    return r->log_order ? "with-quote gives trades by time, not in the order of the log" : NULL;
}

const char *market_check(const sluice_v1_QueryRequest *r)
{
    const bool has_order = r->newest_first || r->log_order || r->after_index != 0;

    if (r->quote_age_ms_max > 0 && r->market != sluice_v1_QueryRequest_Market_WITH_QUOTE)
        return "quote-age-max is for with-quote";
    if (r->quote_ties != sluice_v1_QueryRequest_QuoteTies_DEFAULT_TIES &&
        r->market != sluice_v1_QueryRequest_Market_WITH_QUOTE)
        return "quote-ties is for with-quote";
    if ((r->offsets[0] != '\0' || r->has_times) &&
        r->market != sluice_v1_QueryRequest_Market_WITH_QUOTE)
        return "offsets and times-file are for with-quote";
    if ((unsigned)r->quote_ties > _sluice_v1_QueryRequest_QuoteTies_MAX)
        return "this version does not know that value of quote-ties";
    if (r->as_sent && ((r->what != sluice_v1_QueryRequest_What_EVENTS && !rows_are_counts(r)) ||
                       r->market == sluice_v1_QueryRequest_Market_LATEST))
        return "as-sent is for events and counts; bars and latest always apply cancels and "
               "corrections";
    if (r->book_quotes && check_book_quotes(r) != NULL)
        return check_book_quotes(r);
    if (r->market == sluice_v1_QueryRequest_Market_NO_MARKET)
        return NULL;
    if (r->what != sluice_v1_QueryRequest_What_EVENTS)
        return "latest and with-quote are for events, not for counts and bars";
    switch (r->market) {
    case sluice_v1_QueryRequest_Market_LATEST:
        if (has_other_types(r, sluice_v1_EventType_TRADE, sluice_v1_EventType_QUOTE) &&
            !has_own_type(r))
            return "latest gives trades and quotes, or one of your own types";
        return has_order ? "latest is sorted by symbol, so it takes neither order nor after" : NULL;
    case sluice_v1_QueryRequest_Market_WITH_QUOTE:
        return check_join(r);
    case sluice_v1_QueryRequest_Market_BOOK:
    case sluice_v1_QueryRequest_Market_BOOK_OVER_TIME:
        return check_book(r, has_order);
    default:
        return "this version does not know that kind of query";
    }
}

struct query market_query(const struct market *m, uint8_t type)
{
    struct query q = *m->query;

    q.type[0] = type == sluice_v1_EventType_QUOTE && m->request->book_quotes
                    ? sluice_v1_EventType_ORDERBOOK
                    : type;
    q.types = 1;
    return q;
}

int market_account(struct market *m, const struct query_result *part, int e)
{
    const uint64_t max = m->query->events_read_max;

    m->result->events_read += part->events_read;
    m->result->late |= part->late;
    m->result->full |= part->full || (max > 0 && m->result->events_read > max);
    return e < 0 ? e : m->result->late || m->result->full;
}

int market_read(struct market *m, const struct query *q, bool newest_first, uint64_t limit,
                int (*each)(void *arg, const struct event_out *event), void *arg)
{
    struct query_result part = { 0 };
    const int e = q->from_ns < q->to_ns ? query_events(m->parts, q, newest_first, limit,
                                                       (struct query_place){ 0 }, each, arg, &part)
                                        : 0;

    return market_account(m, &part, e);
}

/* Has each trade of the latest events a quote, as far as their numbers tell? */
static bool has_enough_quotes(struct event_list *events)
{
    struct index_fields f;
    size_t quotes = 0;

    for (size_t i = 0; i < events->n; i++) {
        index_fields_read(&f, event_list_get(events, i)->event, events->event[i].out.event_bytes);
        quotes += f.which == sluice_v1_Event_quote_tag;
    }
    return quotes > 0 && 2 * quotes >= events->n;
}

static int prepare_latest(struct market *m)
{
    const sluice_v1_QueryRequest *r = m->request;
    const struct query *asked = m->query, trades = market_query(m, sluice_v1_EventType_TRADE);
    int e = 0;

    m->query = r->book_quotes ? &trades : asked;
    if (!r->book_quotes || wants_type(r, sluice_v1_EventType_TRADE))
        e = latest_prepare(m, has_own_type(r) ? asked->type[0] : 0);
    m->query = asked;
    if (e == 0 && r->book_quotes)
        e = book_quotes_add_latest(m);
    if (e != 0 || !wants_type(r, sluice_v1_EventType_QUOTE))
        return e;
    return market_check_quotes(m->parts, asked, r, has_enough_quotes(&m->events),
                               &m->result->has_other_quotes);
}

static int prepare(struct market *m)
{
    m->is_prepared = true;
    return m->request->market == sluice_v1_QueryRequest_Market_LATEST ? prepare_latest(m)
                                                                      : book_prepare(m);
}

static struct market *begin_call(struct market **market, struct parts *p, const struct query *q,
                                 const sluice_v1_QueryRequest *request, struct query_result *ret)
{
    struct market *m = *market = *market ?: calloc(1, sizeof *m);

    if (m == NULL)
        return NULL;
    m->parts = p;
    m->query = q;
    m->request = request;
    m->result = ret;
    return m;
}

int market_give_books(struct market **market, struct parts *p, const struct query *q,
                      const sluice_v1_QueryRequest *request, market_book_fn *each, void *arg,
                      struct query_result *ret)
{
    struct market *m = begin_call(market, p, q, request, ret);
    const int e = m != NULL ? book_series_give(m, each, arg) : -ENOMEM;

    return MIN(e, 0);
}

int market_give(struct market **market, struct parts *p, const struct query *q,
                const sluice_v1_QueryRequest *request, struct query_reader *to,
                struct query_result *ret)
{
    struct market *m = begin_call(market, p, q, request, ret);
    int e = 0;

    if (m == NULL)
        return -ENOMEM;
    if (request->market == sluice_v1_QueryRequest_Market_WITH_QUOTE)
        e = request->has_times ? with_times_give(m, to) : with_quote_give(m, to);
    else if (!m->is_prepared)
        e = prepare(m);
    while (e == 0 && m->next < m->events.n && (to->limit == 0 || ret->events < to->limit)) {
        ret->events++;
        e = to->each(to->arg, event_list_get(&m->events, m->next++));
    }
    return MIN(e, 0);
}

void market_free(struct market *m)
{
    if (m == NULL)
        return;
    event_list_fini(&m->events);
    with_quote_free(m->with_quote);
    with_times_free(m->with_times);
    book_replay_free(&m->replay);
    free(m);
}
