/*
 * trade_checks.c - the copies of trades as events, and their places in the committed log.
 *
 * No trade is stored twice: app.c looks for the twin of each committed event. No trade is dropped:
 * a duplicate must name its committed twin, and history.c finds one of the two in the newest log.
 */
#include "tests/sim/trades.h"

#include <errno.h>
#include <inttypes.h>
#include <pb_encode.h>
#include <string.h>

#include "query/answer/live.h"

#define ID_BYTES  24
#define SOURCE_AT 4u /* an event begins with its type, and the tag and length of its source */

static uint32_t number_of_copy[TRADES_MAX][ORIGINS];
static struct trade_copy {
    bool exists;
    enum origin origin;
    uint32_t trade;
} copies[NUMBERS_MAX + 1];

const char *trades_source(enum origin origin)
{
    return origin == FROM_FILE ? "binance-trades" : "binance-stream";
}

uint32_t trades_copy(uint32_t trade, enum origin origin)
{
    assert(trade < TRADES_MAX && sim.number < NUMBERS_MAX);
    if (number_of_copy[trade][origin] == 0) {
        sim.number++;
        number_of_copy[trade][origin] = sim.number;
        copies[sim.number] = (struct trade_copy){ true, origin, trade };
    }
    return number_of_copy[trade][origin];
}

bool trades_is_copy(uint32_t number) { return copies[number].exists; }

/* Returns a copy's time. The stream has whole milliseconds, and the file has microseconds. */
static uint64_t time_of(const struct trade_copy *c)
{
    const uint64_t ms = (SIM_UNIX_NS + c->trade * TRADE_NS) / NS_PER_MS;

    return ms * NS_PER_MS + (c->origin == FROM_FILE ? 456 * NS_PER_US : 0);
}

uint32_t trades_write(uint8_t to[TRADE_BYTES_MAX], uint32_t number)
{
    const struct trade_copy *c = &copies[number];
    sluice_v1_Event e = { .type = sluice_v1_EventType_TRADE,
                          .symbol = "BTCUSDT",
                          .timestamp_ns = time_of(c),
                          .id.size = ID_BYTES,
                          .which_detail = sluice_v1_Event_trade_tag,
                          .detail.trade = { .price = 100, .size = 1 } };
    pb_ostream_t out = pb_ostream_from_buffer(to, TRADE_BYTES_MAX);

    strcpy(e.source, trades_source(c->origin));
    snprintf((char *)e.id.bytes, sizeof e.id.bytes, "%0*x", ID_BYTES, number);
    snprintf(e.detail.trade.trade_id, sizeof e.detail.trade.trade_id, "%u", c->trade + 1);
    if (!pb_encode(&out, sluice_v1_Event_fields, &e))
        violation("trade %u cannot be written", c->trade);
    return (uint32_t)out.bytes_written;
}

uint32_t trades_read(const uint8_t *event)
{
    const uint8_t *id_field = event + SOURCE_AT + event[SOURCE_AT - 1];
    char id[ID_BYTES + 1] = "";

    if (id_field[1] != ID_BYTES)
        return 0;
    memcpy(id, id_field + 2, ID_BYTES);
    return (uint32_t)strtoul(id, NULL, 16);
}

static uint32_t twin_of(uint32_t number)
{
    const struct trade_copy *c = &copies[number];

    return number_of_copy[c->trade][c->origin == FROM_FILE ? FROM_STREAM : FROM_FILE];
}

bool trades_has_twin(const struct history *h, uint32_t number)
{
    return trades_is_copy(number) && h->event[twin_of(number)].place.index != 0;
}

void trades_check_duplicate(uint32_t number, const struct trade_verdict *v)
{
    for (unsigned epoch = 1; epoch < EPOCHS_MAX && v->likeness == TRADE_SAME; epoch++) {
        if (sim.history[epoch] == NULL || !trades_has_twin(sim.history[epoch], number))
            continue;
        struct accepted *twin = &sim.history[epoch]->event[twin_of(number)];

        if (twin->place.index == v->index && twin->place.slot == v->slot) {
            twin->receipted = true; /* the sender relies on the verdict as on a receipt */
            trades_reach(PATH_DUPLICATE);
            return;
        }
    }
    violation("the trade of event %u is dropped with verdict %u, but entry %" PRIu64 " has no twin",
              number, v->likeness, v->index);
}

static bool is_wanted(const sluice_v1_QueryRequest *r, const struct trade_copy *c)
{
    bool has_source = r->sources_count == 0;

    for (size_t i = 0; i < r->sources_count; i++)
        has_source |= strcmp(r->sources[i], trades_source(c->origin)) == 0;
    return has_source && time_of(c) >= r->from_ns && time_of(c) < r->to_ns;
}

/* Stands in for the query engine: gives the trades that the node has committed, by their time. */
WRAP(live_query_slice);
void __wrap_live_query_slice(struct live_query *q, const struct record_source *log,
                             struct parts *parts, const _Atomic bool *stop,
                             const struct answer_sink *sink)
{
    const struct sim_node *n = log->arg;
    const struct history *h = sim.history[n->c->state.term >> CLUSTER_EPOCH_SHIFT];
    uint8_t event[TRADE_BYTES_MAX];

    q->more = false;
    if (h == NULL || !n->opened || n->is_dying) {
        q->result = -ESTALE;
        return;
    }
    for (uint32_t i = 0; i < TRADES_MAX * ORIGINS && !q->more; i++) {
        const uint32_t number = number_of_copy[i / ORIGINS][i % ORIGINS];
        const struct dedupe_place *at = &h->event[number].place;

        if (at->index == 0 || at->index > q->end.last_index ||
            !is_wanted(&q->request, &copies[number]))
            continue;
        const struct event_out out = { .event = event,
                                       .event_bytes = trades_write(event, number),
                                       .time_ns = time_of(&copies[number]),
                                       .index = at->index,
                                       .slot = at->slot };

        q->more = sink->event(sink->arg, &out) != 0;
    }
}
