/*
 * standing_trade.c - goes back through a symbol's trades, one timestamp at a time. A cancel or
 * correction is thus known before the trade that it names.
 */
#include "store/market/standing_trade.h"

#include <errno.h>

#include "base/protobuf/wire.h"
#include "proto/event.pb.h"
#include "store/index/fields.h"

#define AMENDS_WITHIN_NS (7 * EXPIRY_DAY_NS)

struct going_back {
    const struct query *query;
    struct event_list moment; /* the events of one timestamp, the last one in the log first */
    struct event_list amendments;
    struct names named; /* hashes of source and trade id; uses: the amendment's number + 1 */
    struct event_copy trade, answer; /* the answer may be the trade's correction */
};

struct trade_ids {
    struct index_fields fields;
    struct wire own, cancels, corrects;
};

static void read_ids(struct trade_ids *ret, const struct event_out *event)
{
    const uint8_t *data;
    uint32_t field, bytes;
    struct wire w = ret->own = ret->cancels = ret->corrects = wire_init(NULL, 0);

    index_fields_read(&ret->fields, event->event, event->event_bytes);
    if (ret->fields.which == sluice_v1_Event_trade_tag)
        w = wire_init(ret->fields.detail, ret->fields.detail_bytes);
    while (wire_next_bytes(&w, &field, &data, &bytes)) {
        if (field == sluice_v1_Trade_trade_id_tag)
            ret->own = wire_init(data, bytes);
        else if (field == sluice_v1_Trade_cancels_tag)
            ret->cancels = wire_init(data, bytes);
        else if (field == sluice_v1_Trade_corrects_tag)
            ret->corrects = wire_init(data, bytes);
    }
}

/* Where the number of the newest amendment of that trade is kept. NULL: no memory. */
static uint32_t *amendment_of(struct going_back *g, const struct trade_ids *of, struct wire id)
{
    uint8_t hash[SHA256_BYTES];
    int64_t number;

    sha256(hash, of->fields.source, of->fields.source_bytes, id.at, wire_left(&id));
    number = names_get(&g->named, (uint8_t)of->fields.source_bytes, hash, sizeof hash);
    return number >= 0 ? &g->named.at[number].uses : NULL;
}

/* Takes the amendment that names this event, since it names only the last one with that id. */
static int64_t take_amendment(struct going_back *g, const struct trade_ids *ids, uint64_t time_ns)
{
    uint32_t *at, number;

    if (wire_left(&ids->own) == 0 || g->amendments.n == 0)
        return 0;
    at = amendment_of(g, ids, ids->own);
    if (at == NULL)
        return -ENOMEM;
    number = *at;
    *at = 0;
    return number > 0 && g->amendments.event[number - 1].out.time_ns - time_ns <= AMENDS_WITHIN_NS
               ? number
               : 0;
}

static int note_amendment(struct going_back *g, const struct event_out *event,
                          const struct trade_ids *ids)
{
    const int64_t later = take_amendment(g, ids, event->time_ns);
    uint32_t *at = amendment_of(g, ids, wire_left(&ids->cancels) ? ids->cancels : ids->corrects);

    if (later < 0 || at == NULL || event_list_add(&g->amendments, event) < 0)
        return -ENOMEM;
    if (*at == 0)
        *at = later > 0 ? (uint32_t)later : (uint32_t)g->amendments.n;
    return g->amendments.n > QUERY_GROUPS_MAX ? -E2BIG : 0;
}

static int weigh_trade(struct going_back *g, const struct event_out *trade, struct trade_ids *ids)
{
    const int64_t number = take_amendment(g, ids, trade->time_ns);
    const struct event_out *answer = trade;
    int e = 1;

    if (number < 0)
        return (int)number;
    if (number > 0) {
        answer = event_list_get(&g->amendments, (size_t)number - 1);
        read_ids(ids, answer);
    }
    if (wire_left(&ids->cancels) > 0 ||
        (g->trade.out.index != 0 && !event_is_later(trade, &g->trade.out)))
        return 0;
    if (g->query->match != NULL)
        e = g->query->match(g->query->match_arg, answer);
    return e <= 0 ? e : event_copy_set(&g->trade, trade) ?: event_copy_set(&g->answer, answer);
}

static int weigh_moment(struct going_back *g)
{
    int e = 0;

    for (unsigned pass = 0; pass < 2; pass++) {
        for (size_t i = 0; e == 0 && i < g->moment.n; i++) {
            const struct event_out *event = event_list_get(&g->moment, i);
            struct trade_ids ids;

            read_ids(&ids, event);
            if (pass == 0 && ids.fields.amends)
                e = note_amendment(g, event, &ids);
            else if (pass == 1 && ids.fields.has_trade)
                e = weigh_trade(g, event, &ids);
        }
    }
    event_list_clear(&g->moment);
    return e;
}

static int on_trade(void *arg, const struct event_out *event)
{
    struct going_back *g = arg;
    const int e =
        g->moment.n > 0 && g->moment.event[0].out.time_ns != event->time_ns ? weigh_moment(g) : 0;

    if (e != 0 || g->answer.out.index != 0)
        return e ?: 1;
    return g->moment.n < QUERY_GROUPS_MAX ? event_list_add(&g->moment, event) : -EOVERFLOW;
}

int standing_trade_find(struct market *m, const struct query *q, const struct name *symbol)
{
    struct query trades = market_query(m, sluice_v1_EventType_TRADE);
    struct going_back g = { .query = q };
    int e;

    trades.last = q->last;
    trades.match = NULL;
    trades.symbols = 1;
    trades.symbol[0] = (struct query_name){ 0 };
    memcpy(trades.symbol[0].text, symbol->text, symbol->bytes);
    e = market_read(m, &trades, true, 0, (struct query_place){ 0 }, on_trade, &g)
            ?: weigh_moment(&g);
    if (e == 0 && g.answer.out.index != 0)
        e = event_list_add(&m->events, &g.answer.out);
    event_list_fini(&g.moment);
    event_list_fini(&g.amendments);
    names_fini(&g.named);
    event_copy_fini(&g.trade);
    event_copy_fini(&g.answer);
    return e;
}
