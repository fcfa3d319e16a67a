/*
 * exchange_line.c - one connection to an exchange: opens it, pings, reads, and closes it.
 */
#include "collect/exchange/exchange.h"

#include "collect/websocket.h"

#define TURN_MESSAGES_MAX 256u

struct exchange_line *exchange_line_make(struct exchange_link *k)
{
    const struct exchange_group *g = k->group;
    struct exchange_line *l = calloc(1, sizeof *l);

    assert(g->symbols > 0);
    if (l == NULL)
        return NULL;
    l->stream = calloc(g->symbols, sizeof *l->stream);
    if (l->stream == NULL) {
        free(l);
        return NULL;
    }
    l->stream_room = g->symbols;
    l->channel = k->channel;
    l->link = k;
    l->renew_ns = k->channel->exchange->now_ns + k->channel->keys.renew_ms * NS_PER_MS;
    for (size_t i = 0; i < g->symbols; i++)
        exchange_stream_init(l, g->symbol[i]);
    return l;
}

void exchange_line_close(struct exchange_line **line)
{
    struct exchange_line *l = *line;

    if (l == NULL)
        return;
    EACH_STREAM (s, l)
        exchange_stream_fini(s);
    websocket_close(l->socket);
    buffer_fini(&l->farewells);
    free(l->stream);
    free(l);
    *line = NULL;
}

/* A refused handshake concerns this machine's address, so all channels wait. */
static void line_fail(struct exchange_line **line, const struct websocket_fault *fault)
{
    struct exchange_link *k = (*line)->link;
    struct exchange *x = k->channel->exchange;
    const uint64_t next_ns =
        x->now_ns + exchange_pause_ns(k->failures, fault->status, fault->retry_after_s);

    feed_error(x->feed, "%s: %s", exchange_channel_names[k->channel->kind], fault->sentence);
    k->connect_ns = MAX(k->connect_ns, next_ns);
    exchange_limit_refused(k->channel, fault->status, fault->retry_after_s);
    if (fault->status != 0)
        x->connect_ns = MAX(x->connect_ns, next_ns);
    if ((*line)->is_open)
        exchange_reply_close(*line);
    exchange_line_close(line);
}

struct websocket_options exchange_socket_options(const struct exchange_channel *c)
{
    const struct exchange *x = c->exchange;
    struct websocket_options o = { c->keys.url, x->proxy, x->ca, MAPPING_OBJECT_BYTES_MAX };

    /* The environment's proxy would take a connection without TLS beyond loopback. */
    if (o.proxy == NULL && strncmp(o.url, "ws:", 3) == 0)
        o.proxy = "";
    return o;
}

int exchange_line_open(struct exchange_link *k)
{
    const struct exchange_channel *c = k->channel;
    const struct exchange *x = c->exchange;
    const struct websocket_options o = exchange_socket_options(c);
    struct websocket_fault fault = { 0 };

    if (x->now_ns < MAX(k->connect_ns, x->connect_ns))
        return 0;
    const bool has_quota = exchange_quota_connect(k);

    /* A faulty connection loses events while it waits, so it is replaced without an overlap. */
    if (!has_quota && k->line != NULL && k->line->is_faulty)
        exchange_line_close(&k->line);
    const bool is_admitted = has_quota && exchange_limit_connect(c);
    struct exchange_line *l = is_admitted ? exchange_line_make(k) : NULL;

    if (l == NULL)
        return 0;
    if (k->line != NULL)
        exchange_renewal_begin(k);
    assert(k->line == NULL); /* S6 */
    k->line = l;
    k->connect_ns = x->now_ns + exchange_pause_ns(k->failures++, 0, 0);
    const int e = websocket_open(&l->socket, &o, &fault);

    if (e < 0)
        line_fail(&k->line, &fault);
    return e == -ELIBACC || e == -EINVAL ? e : 0;
}

/* Do its streams cover time, although their events have none? */
static bool is_timeless(const struct exchange_line *l)
{
    return l->streams > 0 && l->stream->range.is_time && l->events > 0 && !l->has_times;
}

/* Sends at most one text. Pings and subscriptions take turns if both are due. */
static int line_send(struct exchange_line *l)
{
    const struct exchange_keys *k = &l->channel->keys;
    const struct exchange *x = l->channel->exchange;
    const bool has_work = x->now_ns >= l->due_ns && l != l->link->old;
    /* A subscription may wait long at its gate, and the connection must not stall meanwhile. */
    const bool is_held_up = exchange_has_passed(x, l->pinged_ns, k->send_ms + k->stall_ms / 2);

    if (!exchange_has_passed(x, l->sent_ns, k->send_ms))
        return 0;
    if ((l->pinged_ns == 0 || exchange_has_passed(x, l->pinged_ns, k->ping_ms)) &&
        (!has_work || l->pinged_ns < l->sent_ns || is_held_up)) {
        l->sent_ns = l->pinged_ns = x->now_ns;
        l->requests += k->ping != NULL;
        /* Only the answer to a frame says which ping it is for. */
        if (k->ping != NULL &&
            (l->link->old != NULL || k->snapshot != NULL || k->sparse || is_timeless(l)))
            (void)websocket_send(l->socket, NULL, 0);
        return websocket_send(l->socket, k->ping, strlen(k->ping ?: ""));
    }
    return has_work ? exchange_subscriptions_send(l) : 0;
}

/* Notes that a message has followed the subscriptions that were sent so far. */
static void streams_answer(struct exchange_line *l)
{
    EACH_STREAM (s, l)
        if (s->state == STREAM_ASKED && s->answered_ns == 0)
            s->answered_ns = l->channel->exchange->now_ns;
    l->awaits_message = false;
}

/* Returns the last step, or a negative errno. */
static int line_read(struct exchange_line *l, struct websocket_fault *fault)
{
    const struct exchange *x = l->channel->exchange;
    int step = l->is_open ? line_send(l) : 0;
    const char *text;
    size_t bytes;

    for (unsigned i = 0; step >= 0 && i < TURN_MESSAGES_MAX; i++) {
        step = websocket_next(l->socket, &text, &bytes, fault);
        if (step <= WEBSOCKET_WAIT)
            break;
        l->heard_ns = x->now_ns;
        if (step == WEBSOCKET_ALIVE && is_timeless(l))
            l->pong_unix_ms = exchange_to_unix_ns(x, websocket_answered_ns(l->socket)) / NS_PER_MS;
        if (step == WEBSOCKET_OPENED) {
            l->is_open = true;
            l->opened_ns = l->event_ns = l->pinged_ns = x->now_ns;
            return step;
        }
        if (step != WEBSOCKET_MESSAGE)
            continue;
        if (l->awaits_message)
            streams_answer(l);
        exchange_message(l, text, bytes);
    }
    if (step == WEBSOCKET_WAIT && l->is_open &&
        exchange_has_passed(x, l->heard_ns, l->channel->keys.stall_ms)) {
        strcpy(fault->sentence, "the exchange has stalled, and answers no ping");
        return -ETIMEDOUT;
    }
    return step;
}

void exchange_line_do_work(struct exchange_line **line, uint64_t *until_ns)
{
    struct websocket_fault fault = { .sentence = "cannot send to the exchange" };
    struct exchange_line *l = *line;
    const int step = line_read(l, &fault);

    if (step < 0) {
        line_fail(line, &fault);
    } else if (step == WEBSOCKET_WAIT) {
        l->emptied_ns = l->channel->exchange->now_ns;
        l->is_idle = l->is_open;
        l->wait = websocket_poll(l->socket, until_ns);
    } else {
        l->is_idle = false;
        l->wait = (struct pollfd){ .fd = -1 };
        *until_ns = 0;
    }
}
