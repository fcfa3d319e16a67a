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

int market_take_quote_age(void *request, const char *name, const char *value)
{
    sluice_v1_QueryRequest *r = request;
    const bool has_unit = value[strspn(value, "0123456789. ")] != '\0';
    const int e = has_unit ? quantity_read("age_ms", value, &r->quote_age_ms_max) : -EINVAL;

    return e < 0 || r->quote_age_ms_max == 0 ? -EINVAL : 0;
}

static const char *check_join(const sluice_v1_QueryRequest *r)
{
    if (marks_read_offsets(&(struct offsets){ 0 }, r->offsets) < 0)
        return "offsets takes " MARKS_OFFSETS;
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
        if (r->symbols_count != 1)
            return "a book is of one symbol";
        return has_order || r->types_count > 0 || r->pattern[0] != '\0' || r->from_ns != 0
                   ? "a book takes no type, pattern, order or beginning"
                   : NULL;
    default:
        return "this version does not know that kind of query";
    }
}

struct query market_query(const struct market *m, uint8_t type)
{
    struct query q = *m->query;

    q.type[0] = type;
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

static int prepare(struct market *m)
{
    m->is_prepared = true;
    return m->request->market == sluice_v1_QueryRequest_Market_LATEST
               ? latest_prepare(m, has_own_type(m->request) ? m->query->type[0] : 0)
               : book_prepare(m);
}

int market_give(struct market **market, struct parts *p, const struct query *q,
                const sluice_v1_QueryRequest *request, struct query_reader *to,
                struct query_result *ret)
{
    struct market *m = *market = *market ?: calloc(1, sizeof *m);
    int e = 0;

    if (m == NULL)
        return -ENOMEM;
    m->parts = p;
    m->query = q;
    m->request = request;
    m->result = ret;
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
    free(m);
}
