/*
 * exchange_renewal.c - replaces a connection without a gap. Both run side by side, and each stream
 * passes its coverage on once there is evidence that the old connection has missed nothing of it.
 * In this file, `s` is a stream of the new connection, and `old` is its twin.
 */
#include "collect/exchange/exchange.h"

#include "collect/websocket.h"

static size_t live_count(const struct exchange_line *l)
{
    size_t n = 0;

    EACH_STREAM (s, l)
        n += exchange_stream_is_live(s);
    return n;
}

/* Returns when the subscription last showed that it lives, or 0. */
static uint64_t alive_ns(const struct exchange_stream *s) { return MAX(s->event_ns, s->ticker_ns); }

/* The old connection has missed nothing of a symbol if it has had an event or a ticker since its
 * successor subscribed, and the changes that came before the new snapshot; or if that snapshot was
 * its book. If one subscription brings the whole market, any symbol's event speaks for all. */
static bool old_is_whole(const struct exchange_stream *s)
{
    const struct exchange_stream *old = exchange_stream_twin(s);

    if (s->book.is_same)
        return true;
    if (s->answered_ns == 0)
        return false;
    if (s->line->channel->keys.whole_market && s->event_ns == 0)
        return old->line->event_ns >= s->answered_ns;
    return alive_ns(old) >= s->answered_ns && old->book.number >= s->book.skipped_number;
}

static bool old_has_missed(const struct exchange_stream *s)
{
    const struct exchange_stream *old = exchange_stream_twin(s);
    const struct exchange_channel *c = s->line->channel;

    if (c->kind == CHANNEL_BOOKS)
        return exchange_book_has_snapshot(&s->book) && exchange_stream_is_live(old) &&
               !old_is_whole(s);
    return s->news_ns != 0 && exchange_has_passed(c->exchange, s->news_ns, c->keys.overlap_ms) &&
           (!old_is_whole(s) || s->event_ns > alive_ns(old) + c->keys.quiet_ms * NS_PER_MS);
}

static bool old_is_mute(const struct exchange_link *k)
{
    EACH_STREAM (s, k->line)
        if (old_has_missed(s))
            return true;
    return false;
}

/* While a symbol is quiet on both, only its next event can tell whether the old one has missed any.
 * A book's snapshot tells it at once, but may have to wait for a time. */
static bool old_is_needed(const struct exchange_link *k)
{
    const struct exchange_channel *c = k->channel;

    EACH_STREAM (s, k->line) {
        const struct exchange_stream *old = exchange_stream_twin(s);
        const bool is_undecided = c->kind == CHANNEL_BOOKS ? exchange_book_has_snapshot(&s->book) &&
                                                                 !exchange_stream_is_live(s)
                                                           : !old_is_whole(s) && !s->has_lost;

        if (is_undecided && exchange_stream_is_live(old) && old->next_ms != 0 &&
            !old_has_missed(s) &&
            !exchange_has_passed(c->exchange, alive_ns(old) ?: old->answered_ns,
                                 MAX(c->keys.renew_ms, c->keys.quiet_ms)))
            return true;
    }
    return false;
}

void exchange_renewal_begin(struct exchange_link *k)
{
    /* An unchecked book learns from its silence only with its new snapshot. If none comes, a longer
     * pause would keep the book from going stale. */
    EACH_STREAM (s, k->line)
        if (!exchange_book_is_unchecked(s))
            exchange_pause_note(s);
    if (k->old != NULL && !old_is_mute(k) &&
        (old_is_needed(k) || live_count(k->line) < live_count(k->old))) {
        exchange_line_close(&k->line);
        return;
    }
    exchange_line_close(&k->old);
    k->old = k->line;
    k->line = NULL;
}

/* A quiet stream that is no book cannot show that its subscription works. So it is enough that the
 * exchange has read the subscription and has not refused it, unless it confirms subscriptions. */
static bool is_trusted(const struct exchange_stream *s)
{
    const struct exchange_line *l = s->line;

    return s->state == STREAM_ASKED && l->channel->kind != CHANNEL_BOOKS && !l->has_error &&
           !exchange_stream_is_unconfirmed(s) && s->answered_ns != 0 &&
           websocket_answered_ns(l->socket) > s->asked_ns;
}

/* The old connection has delivered all that came before the new one, so nothing lies between. */
static void stream_join(struct exchange_stream *s)
{
    struct exchange_stream *old = exchange_stream_twin(s);

    assert(old->symbol == s->symbol); /* S1 */
    old->book.is_behind = old_has_missed(s);
    exchange_debt_compare(s, old);
    s->line->offset_ns = s->line->offset_ns ?: old->line->offset_ns;
    if (old->range.last == 0 && s->event_ns == 0 && exchange_quiet_is_coverable(old))
        s->inherited_ns = old->inherited_ns ?: old->answered_ns;
    if (s->has_lost || !old_is_whole(s))
        return;
    if (exchange_stream_is_live(s)) {
        exchange_cover_time(old, s->first_ms);
        if (s->book.link_ns == 0 && old->book.time_ns <= s->book.time_ns)
            s->book.link_ns = old->book.link_ns; /* so its first change needs no folding */
    } else if (is_trusted(s) && exchange_stream_is_live(old) && s->range.last == 0) {
        exchange_stream_begin(s);
        s->next_ms = old->next_ms;
    }
}

/* Covers a book's silence if its new snapshot is the old book. This evidence needs no ping, so it
 * counts even if the old connection does not last until the end of the renewal. */
static void books_compare(struct exchange_stream *s)
{
    const struct exchange_channel *c = s->line->channel;
    struct exchange_stream *old = exchange_stream_twin(s);

    if (!old_is_whole(s) && exchange_book_is_unchecked(s))
        exchange_pause_note(old);
    if (!old_is_whole(s) && exchange_book_is_same(s, &old->book)) {
        s->book.is_same = true;
        old->book.is_stale = false;
        s->symbol->event_ns[c->kind] = c->exchange->now_ns;
    }
    if (s->book.is_same && exchange_stream_is_live(s) && !s->has_lost && old->next_ms < s->first_ms)
        exchange_cover_time(old, s->first_ms);
}

void exchange_renewal_tend(struct exchange_link *k)
{
    const struct exchange_channel *c = k->channel;
    const struct exchange *x = c->exchange;
    struct exchange_line *l = k->line, *old = k->old;
    const uint64_t limit_ns = MAX(l->opened_ns, l->snapshot_ns) + EXCHANGE_RETRY_NS;
    bool is_ready = l->is_subscribed && (!l->awaits_message || l->ready_ns != 0);

    assert(l->streams == old->streams); /* S1 */
    EACH_STREAM (s, l) {
        books_compare(s);
        is_ready &= is_trusted(s) || exchange_stream_is_live(s) ||
                    !exchange_stream_is_live(exchange_stream_twin(s)) || old_has_missed(s) ||
                    x->now_ns >= limit_ns;
    }
    if (!is_ready || old_is_needed(k)) {
        l->ready_ns = 0;
        return;
    }
    l->ready_ns = l->ready_ns ?: x->now_ns;
    const uint64_t due_ns = l->ready_ns + c->keys.overlap_ms * NS_PER_MS;

    if (x->now_ns < due_ns)
        return;
    if (old->pinged_ns < due_ns)
        old->pinged_ns = 0; /* it pings at once */
    if (websocket_answered_ns(old->socket) >= due_ns) {
        EACH_STREAM (s, l)
            stream_join(s);
    } else if (!exchange_has_passed(x, due_ns, c->keys.stall_ms)) {
        return;
    }
    exchange_line_close(&k->old);
}
