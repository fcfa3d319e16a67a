/*
 * exchange_subscribe.c - sends the messages that begin and end subscriptions. Streams that are due
 * together share a message, as far as the exchange allows it and has not refused them before.
 */
#include "collect/exchange/exchange.h"

#include "collect/websocket.h"

#define BATCH_MAX 1024u
#define DRAIN_MS  2000u /* for an exchange that answers no ping frame */

/* The symbols of one message. */
struct batch {
    const char *name[BATCH_MAX];
    size_t names;
};

static size_t batch_max(const struct exchange_stream *s)
{
    return exchange_watch_of(s)->batch_max ?: BATCH_MAX;
}

static int batch_send(struct exchange_line *l, const char *template, const struct batch *b)
{
    struct exchange *x = l->channel->exchange;

    assert(template != NULL && b->names > 0 && b->names <= l->channel->keys.topics_max);
    buffer_reset(&x->text);
    exchange_expand_names(&x->text, l->channel, template, b->name, b->names);
    l->requests++;
    l->subscriptions++;
    l->sent_ns = x->now_ns;
    return x->text.failed ? -ENOMEM : websocket_send(l->socket, x->text.at, x->text.bytes);
}

/* Has all arrived that the exchange sent before it read the last unsubscription? */
static bool is_drained(const struct exchange_line *l)
{
    return websocket_answered_ns(l->socket) >= l->left_ns ||
           l->emptied_ns >= l->left_ns + DRAIN_MS * NS_PER_MS;
}

/* Returns when the stream wants to send its next message, or UINT64_MAX. A symbol that makes the
 * exchange close the connection is tried only while that costs no other stream an event. */
static uint64_t stream_due_ns(const struct exchange_stream *s)
{
    const struct stream_watch *w = exchange_watch_of(s);
    const struct exchange_line *l = s->line;

    if (s->state == STREAM_ASKED || s->state == STREAM_LIVE || exchange_stream_is_held(s))
        return UINT64_MAX;
    if (w->closes_line && l->streams > 1)
        return l->link->old != NULL && !l->is_subscribed ? w->retry_ns : UINT64_MAX;
    return s->due_ns;
}

static bool is_due(const struct exchange_stream *s)
{
    return s->line->channel->exchange->now_ns >= stream_due_ns(s);
}

static bool may_subscribe(const struct exchange_stream *s)
{
    return is_due(s) &&
           (s->state == STREAM_WAITING || (s->state == STREAM_DRAINING && is_drained(s->line)));
}

/* Gathers removed symbols, or else the streams that begin again. They get messages of their own,
 * since the exchange may refuse a whole message for a symbol that it has delisted. */
static void leavers_gather(struct exchange_line *l, struct batch *b)
{
    const size_t most = MIN(l->channel->keys.topics_max, BATCH_MAX);

    while (l->farewells.bytes > 0 && b->names < most) {
        l->farewells.bytes -= FEED_NAME_BYTES;
        b->name[b->names++] = l->farewells.at + l->farewells.bytes;
    }
    if (b->names > 0)
        return;
    EACH_STREAM (s, l) {
        if (s->state == STREAM_LEAVING && is_due(s) && b->names < most) {
            b->name[b->names++] = s->symbol->name;
            exchange_stream_queue(s, STREAM_DRAINING, 0);
        }
    }
}

/* Gathers the due streams that allow the largest message, so suspect symbols come last. */
static void joiners_gather(struct exchange_line *l, struct batch *b)
{
    struct exchange_stream *last = NULL;
    size_t most = 0;

    EACH_STREAM (s, l)
        if (may_subscribe(s))
            most = MAX(most, batch_max(s));
    EACH_STREAM (s, l) {
        if (b->names == MIN(most, l->channel->keys.topics_max) || batch_max(s) != most ||
            !may_subscribe(s))
            continue;
        /* A time without a subscription is no silence, and a renewal has no such time. */
        if (exchange_watch_of(s)->since_ns == 0 || l->link->old == NULL)
            exchange_watch_start(s);
        exchange_debt_subscribe(s);
        exchange_stream_move(s, STREAM_ASKED);
        s->request = l->requests + 1;
        s->asked_ns = l->channel->exchange->now_ns;
        s->confirm_ns = s->asked_ns + l->channel->keys.confirm_ms * NS_PER_MS;
        s->answered_ns = 0;
        s->is_alone = l->channel->keys.whole_market;
        b->name[b->names++] = s->symbol->name;
        last = s;
    }
    if (b->names == 1)
        last->is_alone = true;
}

/* Would exchange_subscriptions_send() gather a message now? */
static bool has_message(const struct exchange_line *l)
{
    if (l->farewells.bytes > 0)
        return is_drained(l);
    EACH_STREAM (s, l)
        if (may_subscribe(s) || (s->state == STREAM_LEAVING && is_due(s) && is_drained(l)))
            return true;
    return false;
}

static void due_update(struct exchange_line *l)
{
    l->due_ns = l->farewells.bytes > 0 ? 0 : UINT64_MAX;
    EACH_STREAM (s, l)
        l->due_ns = MIN(l->due_ns, stream_due_ns(s));
    if (l->is_subscribed || l->due_ns <= l->channel->exchange->now_ns)
        return;
    l->is_subscribed = true;
    if (l->link->old != NULL)
        l->pinged_ns = 0; /* it pings at once */
}

int exchange_subscriptions_send(struct exchange_line *l)
{
    const struct exchange_keys *k = &l->channel->keys;
    const uint64_t now_ns = l->channel->exchange->now_ns;
    struct batch b;
    int e = 0;

    assert(l->is_open && l == l->link->line); /* S6 */
    const bool must_wait =
        exchange_rest_awaits_contracts(l) || (has_message(l) && !exchange_limit_subscribe(l));

    if (must_wait) {
        l->due_ns = now_ns + EXCHANGE_TURN_NS;
        return 0;
    }
    b.names = 0;
    /* A symbol that was removed and added again has to be unsubscribed first. */
    if (l->farewells.bytes == 0)
        joiners_gather(l, &b);
    if (b.names > 0) {
        l->subscription_ns = now_ns;
        l->awaits_message = true;
        e = batch_send(l, k->subscribe, &b);
    } else if (is_drained(l)) {
        leavers_gather(l, &b);
        if (b.names > 0) {
            l->left_ns = now_ns;
            e = batch_send(l, k->unsubscribe, &b) ?: websocket_send(l->socket, NULL, 0);
        }
    }
    due_update(l);
    if (b.names == 0) /* it waits for the pong, and need not look again after each message */
        l->due_ns = MAX(l->due_ns, now_ns + EXCHANGE_TURN_NS);
    return e;
}
