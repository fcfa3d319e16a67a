/*
 * market.c - hands out the events that latest.c, with_quote.c and book.c prepare.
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

const char *market_check(const sluice_v1_QueryRequest *r)
{
    const bool has_order = r->newest_first || r->log_order || r->after_index != 0;

    if (r->quote_age_ms_max > 0 && r->market != sluice_v1_QueryRequest_Market_WITH_QUOTE)
        return "quote-age-max is for with-quote";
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
        if (has_other_types(r, sluice_v1_EventType_TRADE, sluice_v1_EventType_TRADE))
            return "with-quote gives trades, and no other types";
        return r->log_order ? "with-quote gives trades by time, not in the order of the log" : NULL;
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
                struct query_place after, int (*each)(void *arg, const struct event_out *event),
                void *arg)
{
    struct query_result part = { 0 };
    const int e = q->from_ns < q->to_ns
                      ? query_events(m->parts, q, newest_first, limit, after, each, arg, &part)
                      : 0;

    return market_account(m, &part, e);
}

int market_search(struct market *m, struct last_events *t, const struct query *q)
{
    struct query_result part = { 0 };
    const int e = last_events_search(t, m->parts, q, &part);

    return market_account(m, &part, e);
}

static int prepare(struct market *m)
{
    event_list_clear(&m->events);
    m->next = 0;
    m->is_last = true;
    switch (m->request->market) {
    case sluice_v1_QueryRequest_Market_LATEST:
        return latest_prepare(m, has_own_type(m->request) ? m->query->type[0] : 0);
    case sluice_v1_QueryRequest_Market_WITH_QUOTE:
        return with_quote_prepare(m);
    default:
        return book_prepare(m);
    }
}

int market_give(struct market **market, struct parts *p, const struct query *q,
                const sluice_v1_QueryRequest *request, struct query_reader *to,
                struct query_result *ret)
{
    struct market *m = *market;
    int e = 0;

    if (m == NULL) {
        m = *market = calloc(1, sizeof *m);
        if (m == NULL)
            return -ENOMEM;
        m->after =
            (struct query_place){ request->after_index, request->after_slot, request->after_epoch };
    }
    m->parts = p;
    m->query = q;
    m->request = request;
    m->result = ret;
    if (request->market == sluice_v1_QueryRequest_Market_WITH_QUOTE && to->vectors != NULL &&
        !request->newest_first && !request->as_sent && !m->needs_lanes) {
        e = quote_stream_give(m, to);
        if (!m->needs_lanes)
            return MIN(e, 0);
        quote_stream_free(m->stream);
        m->stream = NULL;
    }
    while (e == 0 && (request->limit == 0 || ret->events < request->limit)) {
        struct event_out event;

        if (m->next == m->events.n) {
            e = m->is_last ? 1 : prepare(m);
            continue;
        }
        event = *event_list_get(&m->events, m->next);
        if (request->market == sluice_v1_QueryRequest_Market_WITH_QUOTE &&
            m->quote_of[m->next] != MARKET_NO_QUOTE)
            event.quote = event_list_get(&m->quotes, m->quote_of[m->next]);
        m->next++;
        ret->events++;
        e = to->each(to->arg, &event);
    }
    return e < 0 ? e : 0;
}

void market_free(struct market *m)
{
    if (m == NULL)
        return;
    event_list_fini(&m->events);
    event_list_fini(&m->quotes);
    with_quote_forget(m);
    quote_stream_free(m->stream);
    scans_close(m->scans);
    standing_fini(&m->standing);
    free(m);
}
