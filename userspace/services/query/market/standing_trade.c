/*
 * standing_trade.c - goes back through a symbol's trades until one of them must still stand, and
 * applies the cancels and corrections since then as bars do.
 */
#include "query/market/standing_trade.h"

#include <stdlib.h>

#include "proto/event.pb.h"
#include "query/bars/amendments.h"
#include "query/index/format/fields.h"

struct going_back {
    struct market *market;
    struct settled *ret;
    struct query asked;      /* for the symbol's trades */
    struct query unfiltered; /* the same without the pattern */
    int64_t surplus;         /* matching trades, less the amendments that may take one away */
    uint64_t from_ns;
    struct changes changes;
    struct newest trade;
    const struct change *change; /* of that trade */
};

static int matches(const struct going_back *g, const struct event_out *event)
{
    return g->asked.match != NULL ? g->asked.match(g->asked.match_arg, event) : 1;
}

static int count_back(void *arg, const struct event_out *event)
{
    struct going_back *g = arg;
    struct index_fields f;
    const int e = matches(g, event);

    index_fields_of(&f, event);
    if (e < 0 || (g->surplus > 0 && event->time_ns < g->from_ns))
        return e < 0 ? e : 1;
    g->from_ns = event->time_ns;
    settled_depends(g->ret, event);
    if (f.has_trade)
        g->surplus += e;
    else if (f.amends)
        g->surplus -= g->asked.match != NULL || (f.texts & 1u << sluice_v1_Trade_cancels_tag) != 0;
    return 0;
}

static int offer_standing(void *arg, const struct event_out *event)
{
    struct going_back *g = arg;
    const struct change *change = amendments_change(&g->changes, event);
    struct index_fields f;
    int e = 0;

    if (event->time_ns < g->trade.copy.out.time_ns)
        return 1;
    index_fields_of(&f, event);
    if (f.has_trade)
        e = change != NULL ? amendments_match(&g->changes, change, event, &g->asked)
                           : matches(g, event);
    return e > 0 ? newest_offer(&g->trade, event) : e;
}

static int list_correction(void *arg, const struct event_out *event)
{
    struct going_back *g = arg;

    if (event->index != g->change->by.index || event->slot != g->change->by.slot)
        return 0;
    return event_copy_set(&g->ret->event[0], event) ?: 1;
}

static int read_back(struct going_back *g, int (*each)(void *arg, const struct event_out *event))
{
    return market_read(g->market, &g->unfiltered, true, 0, (struct query_place){ 0 }, each, g);
}

static int find(struct going_back *g)
{
    struct market *m = g->market;
    int e = read_back(g, count_back);

    g->asked.from_ns = g->unfiltered.from_ns = g->from_ns;
    e = e ?: amendments_within(m->parts, &g->asked, m->result, &g->changes);
    e = e ?: read_back(g, offer_standing);
    if (e != 0 || g->trade.copy.out.index == 0)
        return e;
    g->change = amendments_change(&g->changes, &g->trade.copy.out);
    if (g->change == NULL)
        return event_copy_set(&g->ret->event[0], &g->trade.copy.out);
    g->unfiltered.from_ns = g->change->by_ns;
    g->unfiltered.to_ns = g->change->by_ns + 1;
    return read_back(g, list_correction);
}

int standing_trade_find(struct market *m, const struct query *q, struct settled *ret)
{
    struct going_back g = {
        .market = m, .ret = ret, .asked = *q, .unfiltered = *q, .from_ns = q->from_ns
    };
    int e;

    g.unfiltered.match = NULL;
    e = find(&g);
    amendments_fini(&g.changes);
    newest_fini(&g.trade);
    return e;
}
