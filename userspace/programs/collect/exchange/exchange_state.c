/*
 * exchange_state.c - the states of a stream on a connection, and the moves between them.
 * docs/design/collect.md explains them, and numbers the invariants.
 */
#include "collect/exchange/exchange.h"

#define STEADY_MS         10000u /* a life of this length ends a series of restarts */
#define RESTARTS_PER_STEP 3u     /* so many of a series double the pause once */
#define RESTART_MS        125u   /* the first such pause */

static const bool may_move[STREAM_STATES][STREAM_STATES] = {
    [STREAM_WAITING] = { [STREAM_WAITING] = true, [STREAM_ASKED] = true },
    [STREAM_ASKED] = { [STREAM_WAITING] = true, [STREAM_LIVE] = true, [STREAM_LEAVING] = true },
    [STREAM_LIVE] = { [STREAM_ASKED] = true },
    [STREAM_LEAVING] = { [STREAM_DRAINING] = true },
    [STREAM_DRAINING] = { [STREAM_ASKED] = true },
};

uint64_t exchange_backoff_ns(uint64_t first_ms, unsigned attempts)
{
    return MIN((first_ms << MIN(attempts, 16)) * NS_PER_MS, EXCHANGE_RETRY_NS);
}

void exchange_stream_move(struct exchange_stream *s, enum stream_state to)
{
    assert(s == &s->line->stream[s->symbol->slot]); /* S1 */
    assert(may_move[s->state][to]);                 /* S2 */
    s->state = to;
    if (to == STREAM_LIVE)
        s->live_ns = s->line->channel->exchange->now_ns;
    if (exchange_stream_is_ending(s))
        assert(!exchange_book_has_snapshot(&s->book) && s->next_ms == 0 &&
               s->request == 0); /* S4 */
}

void exchange_stream_queue(struct exchange_stream *s, enum stream_state to, uint64_t due_ns)
{
    assert(to != STREAM_ASKED && to != STREAM_LIVE);
    exchange_stream_move(s, to);
    s->due_ns = due_ns;
    s->line->due_ns = MIN(s->line->due_ns, due_ns);
}

void exchange_stream_init(struct exchange_line *l, struct exchange_symbol *symbol)
{
    const struct exchange_channel *c = l->channel;
    struct exchange_stream *s = &l->stream[symbol->slot];

    assert(symbol->slot == l->streams && l->streams < l->stream_room); /* S1 */
    symbol->added_ns = symbol->added_ns ?: c->exchange->now_ns;
    l->streams++;
    l->due_ns = 0;
    *s = (struct exchange_stream){ .line = l, .symbol = symbol, .state = STREAM_WAITING };
    s->range.is_time = c->kind != CHANNEL_TRADES || !c->keys.numbered;
    (void)exchange_stream_name(s->range.stream, c, symbol);
    if (c->keys.poll != NULL)
        s->state = STREAM_ASKED;
    else if (l->has_strangers && c->keys.unsubscribe != NULL)
        s->state = STREAM_DRAINING; /* the symbol may have been removed a moment ago */
}

void exchange_stream_fini(struct exchange_stream *s)
{
    exchange_book_release(s, true);
    exchange_cover_time(s, 0);
    if (exchange_book_has_snapshot(&s->book))
        exchange_book_restart(s, NULL);
    exchange_book_fini(&s->book);
    buffer_fini(&s->moment);
    buffer_fini(&s->rate);
}

void exchange_stream_begin(struct exchange_stream *s)
{
    /* An answer of the REST API may name another symbol than the one that was asked for. */
    if (s->state == STREAM_WAITING)
        exchange_stream_move(s, STREAM_ASKED);
    if (s->state != STREAM_LIVE)
        exchange_stream_move(s, STREAM_LIVE);
}

void exchange_stream_interrupt(struct exchange_stream *s)
{
    if (s->state == STREAM_LIVE)
        exchange_stream_move(s, STREAM_ASKED);
}

void exchange_stream_forgive(struct exchange_stream *s)
{
    const struct exchange_channel *c = s->line->channel;

    if (s->state != STREAM_LIVE || !exchange_has_passed(c->exchange, s->live_ns, STEADY_MS))
        return;
    s->restarts = 0;
    /* A good change does this at once, but a book may be quiet, or get nothing but snapshots. */
    if (c->kind == CHANNEL_BOOKS && c->exchange->now_ns >= s->live_ns + EXCHANGE_RETRY_NS)
        s->symbol->failures = 0;
}

unsigned exchange_stream_failures(const struct exchange_stream *s)
{
    if (s->line->channel->kind != CHANNEL_BOOKS)
        return 0;
    return MAX(s->symbol->failures, s->restarts / RESTARTS_PER_STEP);
}

void exchange_stream_resubscribe(struct exchange_stream *s)
{
    struct exchange_line *l = s->line;
    const struct exchange *x = l->channel->exchange;

    if (l->channel->keys.unsubscribe == NULL) {
        l->is_faulty |= exchange_stream_failures(s) <= EXCHANGE_TRIES_MAX;
        l->renew_ns = MIN(l->renew_ns, x->now_ns + EXCHANGE_RETRY_NS);
        return;
    }
    exchange_stream_interrupt(s);
    /* In the other states a subscription is on its way, as it is on an old line's successor. */
    if (s->state != STREAM_ASKED || exchange_stream_is_old(s))
        return;
    s->restarts += exchange_watch_of(s)->health != HEALTH_SILENT; /* that has its own pauses */
    const unsigned attempts = exchange_stream_failures(s);
    const uint64_t pause_ns = attempts > 1 ? exchange_backoff_ns(RESTART_MS, attempts - 2) : 0;

    exchange_cover_skip(s);
    s->has_lost = true;
    s->is_confirmed = false;
    s->request = s->answered_ns = s->event_ns = s->ticker_ns = 0;
    exchange_stream_queue(s, STREAM_LEAVING, x->now_ns + pause_ns);
}
