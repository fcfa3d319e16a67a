/*
 * exchange_watch.c - tells a dead stream from a thin one, reports it, and has it subscribed again.
 *
 * No exchange says that it has stopped sending. So a silence is measured against the stream's own
 * pace, and against the events that the other channels of its symbol have had meanwhile. A restart
 * leaves a gap, so it needs strong evidence. Any other long silence only leads to a renewal, which
 * leaves none if the stream was quiet (exchange_renewal.c).
 */
#include "collect/exchange/exchange.h"

#include <fnmatch.h>

#define PACE_SAMPLES   10u    /* so many show a stream's pace */
#define STEADY_SAMPLES 100u   /* so many show that the pace is no single burst */
#define MEMORY_SAMPLES 1024u  /* after about so many, a long pause is forgotten */
#define PAUSES_MAX     8u     /* a silence of so many times the longest pause is too long */
#define PATIENCE       3u     /* weaker evidence needs a silence that is so many times longer */
#define PATIENCE_BLIND 60u    /* the same, without any evidence */
#define RETRY_MS       2000u  /* between the first two attempts */
#define RENEW_ATTEMPT  2u     /* this one also replaces a connection without events */
#define ACCEPTED_MS    5000u  /* a subscription that is not refused for so long is accepted */
#define LISTING_MS     5000u  /* a subscription waits so long for the list of symbols */
#define BUSY_MS        10000u /* a `silence` up to this says that the feed is busy */

/* A sparse stream is busy after so many samples, over so many times `silence`: */
#define SPARSE_SAMPLES  50u
#define SPARSE_SILENCES 2u

/* A silence is usual up to: */
#define USUAL_PAUSES 4u  /* so many times the longest pause */
#define USUAL_QUIETS 12u /* so many times quiet_ms, for a link of unknown pace */

#define LINK_NAME_BYTES (2 * FEED_NAME_BYTES)

/* So many samples of a symbol's other channels show that a stream of unknown pace is dead: */
#define WITNESSES_BOOK    20u   /* a book, which trades and quotes change */
#define WITNESSES_CHANNEL 100u  /* busy trades' quotes, or a channel that never began */
#define WITNESSES_THIN    5000u /* any other, which may well be thin */

/* So many samples of another channel show that an event is due: */
#define HINTS_QUOTE 10u /* trades, most of which change the best level */
#define HINTS_TRADE 2u  /* quotes that come only with trades */

static void recover(const struct exchange_stream *s)
{
    struct stream_watch *w = exchange_watch_of(s);

    assert(w->health != HEALTH_SOUND); /* S7 */
    w->health = HEALTH_SOUND;
    w->attempts = 0;
    w->retry_ns = w->batch_max = 0;
    w->closes_line = false;
    w->resumed_ns = s->line->channel->exchange->now_ns;
    feed_stream_recover(s->line->channel->exchange->feed, s->range.stream);
}

void exchange_watch_start(const struct exchange_stream *s)
{
    struct stream_watch *w = exchange_watch_of(s);

    w->since_ns = s->line->channel->exchange->now_ns;
    w->symbol_samples = s->symbol->samples;
    w->hints = 0;
    w->due_ns = 0;
}

/* Returns by how much one connection may be behind another. */
static uint64_t lag_ms(const struct exchange *x) { return feed_silence_ms(x->feed) / 4; }

/* Counts a trade against the symbol's quotes, or the reverse. A subscription's first event may be
 * an old one, and an event soon after the other channel's last one may belong to that. */
static void hint_give(const struct exchange_stream *s)
{
    const struct exchange_channel *c = s->line->channel;
    const bool is_trade = c->kind == CHANNEL_TRADES;
    struct stream_watch *w = &s->symbol->watch[is_trade ? CHANNEL_QUOTES : CHANNEL_TRADES];

    if ((!is_trade && !c->keys.with_trades) || s->event_ns == 0 || w->due_ns != 0 ||
        !exchange_has_passed(c->exchange, w->since_ns, lag_ms(c->exchange)))
        return;
    w->hints++;
    if (w->hints >= (is_trade ? HINTS_QUOTE : HINTS_TRADE))
        w->due_ns = c->exchange->now_ns;
}

/* Notes a sample of any stream. After a pause of the whole market one stream has to be the first,
 * so the others get some time before its event counts against them. */
static void market_note(struct exchange *x)
{
    const uint64_t allowed_ns = feed_silence_ms(x->feed) * NS_PER_MS;

    if (x->now_ns - x->sample_ns >= allowed_ns / 4 * 3)
        x->reopening_ns = x->now_ns + allowed_ns / 2;
    x->sample_ns = x->now_ns;
}

void exchange_watch_note(const struct exchange_stream *s)
{
    struct exchange_channel *c = s->line->channel;
    struct stream_watch *w = exchange_watch_of(s);
    const uint64_t pause_ns = w->since_ns != 0 ? c->exchange->now_ns - w->since_ns : 0;

    if (w->health == HEALTH_SOUND && w->samples > 0 && pause_ns < EXCHANGE_TURN_NS)
        return;
    exchange_link_note(s->line);
    w->first_ns = w->first_ns ?: c->exchange->now_ns;
    if (w->health == HEALTH_SOUND)
        w->longest_ns = MAX(w->longest_ns - w->longest_ns / MEMORY_SAMPLES, pause_ns);
    else if (w->health != HEALTH_BROKEN)
        recover(s);
    w->samples++;
    s->symbol->samples++;
    s->symbol->is_known = c->has_events = true;
    market_note(c->exchange);
    hint_give(s);
    exchange_watch_start(s);
}

/* Does a subscription of this channel bring an event soon, even if nobody trades? */
static bool begins_at_once(const struct exchange_channel *c)
{
    if (c->kind == CHANNEL_BOOKS)
        return c->keys.snapshot == NULL;
    return c->kind != CHANNEL_TRADES && c->kind != CHANNEL_QUOTES;
}

static uint64_t witnesses_min(const struct exchange_stream *s)
{
    const struct exchange_channel *c = s->line->channel;
    const struct stream_watch *trades = &s->symbol->watch[CHANNEL_TRADES];
    const struct stream_watch *quotes = &s->symbol->watch[CHANNEL_QUOTES];
    const struct stream_watch *w = exchange_watch_of(s);

    /* Mark prices go on in a market that stands still, so they alone say nothing about a book. */
    if (c->kind == CHANNEL_BOOKS)
        return MAX(trades->since_ns, quotes->since_ns) > w->since_ns + NS_PER_S &&
                       trades->samples + quotes->samples >= WITNESSES_BOOK
                   ? WITNESSES_BOOK
                   : UINT64_MAX;
    /* All symbols of a feed may be thin, unless a short `silence` says that they are busy. */
    if (c->kind == CHANNEL_TRADES && feed_silence_ms(c->exchange->feed) > BUSY_MS)
        return WITNESSES_THIN;
    if (!c->has_events || (c->kind == CHANNEL_QUOTES && trades->samples >= WITNESSES_CHANNEL))
        return WITNESSES_CHANNEL;
    return WITNESSES_THIN;
}

/* Have the symbol's other channels stopped, too? Against a steady stream, the silence of a channel
 * that was always thin does not count. */
static bool may_be_halted(const struct exchange_stream *s, uint64_t silent_ns)
{
    const struct stream_watch *w = exchange_watch_of(s), *all = s->symbol->watch;

    if (s->symbol->samples - w->symbol_samples >= PACE_SAMPLES)
        return false;
    if (w->samples < STEADY_SAMPLES)
        return s->symbol->samples > w->samples;
    for (const struct stream_watch *other = all; other < all + CHANNELS; other++)
        if (other != w && other->samples >= PACE_SAMPLES && other->longest_ns < silent_ns / 2 &&
            other->since_ns < w->since_ns + silent_ns / 2)
            return true;
    return false;
}

/* Judges a stream or link of a sparse channel. Its events come in bursts, so only a pace that has
 * lasted, with no pause beyond `silence`, shows that it is dead. Funding rates come on a timer,
 * which may be slower. */
static bool sparse_is_dead(const struct exchange_channel *c, const struct stream_watch *w,
                           uint64_t silent_ns)
{
    const uint64_t allowed_ns = feed_silence_ms(c->exchange->feed) * NS_PER_MS;

    return allowed_ns != 0 && w->samples >= SPARSE_SAMPLES &&
           w->since_ns >= w->first_ns + SPARSE_SILENCES * allowed_ns &&
           (w->longest_ns <= allowed_ns || c->kind == CHANNEL_FUNDING) &&
           silent_ns >= MAX(PATIENCE * allowed_ns, PAUSES_MAX * w->longest_ns);
}

/* Returns why the stream cannot be merely quiet, or NULL if it can. */
static const char *silence_judge(const struct exchange_stream *s, uint64_t silent_ns)
{
    const struct exchange_channel *c = s->line->channel;
    const struct stream_watch *w = exchange_watch_of(s);
    const uint64_t allowed_ns = feed_silence_ms(c->exchange->feed) * NS_PER_MS;
    const uint64_t limit_ns = MAX(allowed_ns, PAUSES_MAX * w->longest_ns);
    const uint64_t witnesses = s->symbol->samples - w->symbol_samples;

    if (allowed_ns == 0 || silent_ns < allowed_ns)
        return NULL;
    if (c->keys.sparse) /* one subscription for the whole market is judged as a link */
        return !c->keys.whole_market && sparse_is_dead(c, w, silent_ns) ? "it was busy before"
                                                                        : NULL;
    /* A trade may leave the quote as it is, so quotes keep their limit. */
    if (w->due_ns != 0 && (c->kind == CHANNEL_TRADES || silent_ns >= limit_ns) &&
        s->line->emptied_ns >= w->due_ns + lag_ms(c->exchange) * NS_PER_MS)
        return "the symbol has been traded meanwhile";
    /* If all streams are silent, the market may be closed, and the feed itself is reported. */
    if (silent_ns < limit_ns || c->exchange->sample_ns < w->since_ns + silent_ns / 2 ||
        s->line->emptied_ns < c->exchange->reopening_ns)
        return NULL;
    const uint64_t limits = silent_ns / limit_ns;

    if (w->samples >= PACE_SAMPLES) {
        const bool is_excused = limits < PATIENCE && may_be_halted(s, silent_ns);

        return is_excused ? NULL : "its pauses were far shorter before";
    }
    if (w->samples == 0 && c->kind == CHANNEL_BOOKS && begins_at_once(c))
        return "a subscription begins with a snapshot";
    if (limits < PATIENCE)
        return NULL;
    if (witnesses >= witnesses_min(s))
        return "the symbol's other channels are busy";
    if (w->samples == 0 && begins_at_once(c))
        return "a subscription begins with the present value";
    if (!s->symbol->is_known &&
        (c->kind != CHANNEL_TRADES || (!s->is_confirmed && limits >= PATIENCE_BLIND)))
        return "other symbols have events; check the symbol's name";
    if (w->samples == 0 && c->kind != CHANNEL_TRADES && limits >= PATIENCE_BLIND)
        return "other streams have events";
    return NULL;
}

static void silence_report(const struct exchange_stream *s, uint64_t silent_ns, const char *why)
{
    const struct exchange_channel *c = s->line->channel;
    struct stream_watch *w = exchange_watch_of(s);
    struct exchange_stream *old = exchange_stream_twin(s);

    /* The old connection of a renewal was as silent, so its next event must not close the gap. */
    if (old != NULL && exchange_book_is_unchecked(old))
        old->book.is_stale = true;
    else if (old != NULL && c->kind != CHANNEL_BOOKS && c->keys.unsubscribe != NULL)
        exchange_cover_skip(old);
    feed_stream_fail(c->exchange->feed, s->range.stream,
                     "it has been silent for over %" PRIu64 " s, although %s",
                     (uint64_t)(silent_ns / NS_PER_S), why);
    w->health = HEALTH_SILENT;
    /* The stream may only have slowed down, so the next alarm takes twice as long. */
    w->longest_ns = MAX(w->longest_ns, 2 * silent_ns / PAUSES_MAX);
    if (s->symbol->is_known || s->is_confirmed)
        exchange_debt_interrupt(s);
    /* The gap of a stream that never began starts at its subscription, by our own clock. */
    if (s->symbol->event_ns[c->kind] == 0 && (s->symbol->is_known || s->is_confirmed) &&
        s->range.is_time) {
        s->symbol->event_ns[c->kind] = w->since_ns;
        s->symbol->covered_ms[c->kind] = exchange_to_unix_ns(c->exchange, w->since_ns) / NS_PER_MS;
    }
}

/* Subscribes to a silent stream again, and records its silence as a gap. Numbered trades get theirs
 * from the next number. */
static void silence_mend(struct exchange_stream *s)
{
    const struct exchange_channel *c = s->line->channel;
    struct stream_watch *w = exchange_watch_of(s);
    const bool can_leave = c->keys.unsubscribe != NULL;
    const bool is_line_mute = exchange_has_passed(c->exchange, s->line->event_ns, RETRY_MS);

    /* A renewal burdens all streams of the connection, so its pauses grow faster. */
    w->retry_ns = c->exchange->now_ns +
                  exchange_backoff_ns(RETRY_MS, can_leave ? w->attempts : 3 * w->attempts + 3);
    if (s->symbol->is_known && (!can_leave || (is_line_mute && w->attempts == RENEW_ATTEMPT)))
        s->line->is_faulty = true;
    w->attempts++;
    if (!can_leave)
        return;
    if (c->kind == CHANNEL_BOOKS)
        exchange_book_restart(s, NULL);
    exchange_cover_miss(s);
    exchange_stream_resubscribe(s);
}

static void sound_tend(const struct exchange_stream *s)
{
    const struct exchange_line *l = s->line;
    struct stream_watch *w = exchange_watch_of(s);

    if (exchange_stream_failures(s) > EXCHANGE_TRIES_MAX) {
        feed_stream_fail(l->channel->exchange->feed, s->range.stream,
                         "its book has failed more than %u times in a row", EXCHANGE_TRIES_MAX);
        w->health = HEALTH_BROKEN;
        return;
    }
    if (l->link->old == NULL && !exchange_stream_is_live(s) && exchange_book_wants_snapshot(s) &&
        s->symbol->rest.timer[CHANNEL_BOOKS].failures > EXCHANGE_TRIES_MAX) {
        feed_stream_fail(l->channel->exchange->feed, s->range.stream,
                         "the request for its snapshot has failed more than %u times in a row",
                         EXCHANGE_TRIES_MAX);
        w->health = HEALTH_BROKEN;
        return;
    }
    /* Messages that wait in the socket, as after a pause of this process, are no silence. */
    if (s->request == 0 || s->state == STREAM_WAITING || l->emptied_ns <= w->since_ns)
        return;
    const uint64_t silent_ns = l->emptied_ns - w->since_ns;
    const char *why = silence_judge(s, silent_ns);

    if (why != NULL)
        silence_report(s, silent_ns, why);
}

void exchange_watch_tend(struct exchange_stream *s)
{
    const struct exchange *x = s->line->channel->exchange;
    const struct stream_watch *w = exchange_watch_of(s);
    const bool is_subscribed = s->state == STREAM_ASKED || s->state == STREAM_LIVE;

    assert(!exchange_stream_is_old(s));
    exchange_stream_forgive(s);
    if (exchange_stream_is_held(s))
        return;
    if (x->keys.unlisted != NULL && s->state == STREAM_WAITING && !w->closes_line)
        exchange_stream_queue(s, STREAM_WAITING, s->due_ns); /* it may have been held until now */
    switch (w->health) {
    case HEALTH_SOUND:
        sound_tend(s);
        break;
    case HEALTH_SILENT:
        if (is_subscribed && x->now_ns >= w->retry_ns)
            silence_mend(s);
        break;
    case HEALTH_REFUSED:
        if (is_subscribed && s->answered_ns != 0 && !exchange_stream_is_unconfirmed(s) &&
            exchange_has_passed(x, s->answered_ns, ACCEPTED_MS))
            recover(s);
        else if (w->closes_line && !is_subscribed && s->line->is_subscribed)
            s->line->renew_ns = MIN(s->line->renew_ns, w->retry_ns);
        break;
    case HEALTH_BROKEN:
        if (exchange_stream_is_live(s) && exchange_stream_failures(s) <= EXCHANGE_TRIES_MAX)
            recover(s);
        else if (s->state == STREAM_ASKED &&
                 exchange_has_passed(x, MAX(w->since_ns, s->asked_ns),
                                     s->line->channel->keys.stall_ms) &&
                 !exchange_book_has_snapshot(&s->book) && !exchange_book_wants_snapshot(s))
            exchange_stream_resubscribe(s);
        break;
    }
}

void exchange_symbol_refuse(struct exchange *x, struct exchange_symbol *symbol, const char *why)
{
    char stream[FEED_NAME_BYTES];

    symbol->is_rejected = true;
    for (const struct exchange_channel *c = x->channel; c < x->channel + CHANNELS; c++) {
        struct stream_watch *w = &symbol->watch[c->kind];

        if (c->mapping == NULL || symbol->samples > 0 || w->health == HEALTH_REFUSED)
            continue;
        (void)exchange_stream_name(stream, c, symbol);
        feed_stream_fail(x->feed, stream, "%s", why);
        w->health = HEALTH_SILENT;
        w->retry_ns = x->now_ns + EXCHANGE_RETRY_NS;
    }
}

bool exchange_symbol_needs_listing(const struct exchange *x, const struct exchange_symbol *symbol)
{
    return x->keys.unlisted != NULL && x->keys.rest_url != NULL && !symbol->is_known &&
           fnmatch(x->keys.unlisted, symbol->name, 0) != 0;
}

bool exchange_stream_is_held(const struct exchange_stream *s)
{
    const struct exchange *x = s->line->channel->exchange;
    const struct exchange_symbol *symbol = s->symbol;
    const bool awaits_list =
        symbol->rest.check.next_ns == 0 && !exchange_has_passed(x, symbol->added_ns, LISTING_MS);

    return s->state == STREAM_WAITING && (symbol->is_rejected || awaits_list) &&
           exchange_symbol_needs_listing(x, symbol);
}

void exchange_poll_fail(struct exchange_stream *s, const char *why)
{
    assert(s->line->channel->keys.poll != NULL);
    feed_stream_fail(s->line->channel->exchange->feed, s->range.stream, "%s", why);
    exchange_watch_of(s)->health = HEALTH_SILENT;
    exchange_cover_miss(s);
    exchange_cover_skip(s);
}

/* --- all streams of a link -------------------------------------------------------------------- */

static const char *link_name(char ret[LINK_NAME_BYTES], const struct exchange_link *k)
{
    const struct exchange *x = k->channel->exchange;

    snprintf(ret, LINK_NAME_BYTES, "%s/connection-%td/%s", feed_source(x->feed),
             k->group - x->group + 1, exchange_channel_names[k->channel->kind]);
    return ret;
}

static void link_recover(struct exchange_link *k)
{
    char name[LINK_NAME_BYTES];

    assert(k->watch.health == HEALTH_SILENT); /* S7 */
    feed_stream_recover(k->channel->exchange->feed, link_name(name, k));
    k->watch.health = HEALTH_SOUND;
    k->watch.attempts = 0;
    k->watch.retry_ns = 0;
}

void exchange_link_shrink(struct exchange_link *k)
{
    if (k->watch.health != HEALTH_SOUND && k->group->symbols == 0)
        link_recover(k);
    if (k->watch.health == HEALTH_SOUND && !k->channel->keys.whole_market)
        k->watch = (struct stream_watch){ 0 };
}

/* Returns when the silence of the line's link has begun. An outage is no part of it. */
static uint64_t link_since_ns(const struct exchange_line *l)
{
    return MAX(l->link->watch.since_ns, (l->link->old ?: l)->opened_ns);
}

void exchange_link_note(struct exchange_line *l)
{
    struct stream_watch *w = &l->link->watch;
    const uint64_t now_ns = l->channel->exchange->now_ns, since_ns = link_since_ns(l);

    if (now_ns < w->since_ns + EXCHANGE_TURN_NS)
        return;
    if (w->health != HEALTH_SOUND || since_ns > w->since_ns)
        w->resumed_ns = now_ns;
    if (w->health != HEALTH_SOUND)
        link_recover(l->link);
    else
        w->longest_ns = MAX(w->longest_ns - w->longest_ns / MEMORY_SAMPLES, now_ns - since_ns);
    w->samples++;
    w->first_ns = w->first_ns ?: now_ns;
    w->since_ns = now_ns;
}

/* Gives each stream of the line a gap that its next event does not close. */
static void streams_miss(struct exchange_line *l)
{
    EACH_STREAM (s, l) {
        exchange_cover_miss(s);
        exchange_debt_interrupt(s);
        exchange_cover_skip(s);
        s->has_lost = true;
    }
}

void exchange_link_tend(struct exchange_link *k)
{
    const struct exchange_channel *c = k->channel;
    struct exchange_line *l = k->line;
    struct stream_watch *w = &k->watch;
    const uint64_t silent_ns = l->emptied_ns - MIN(link_since_ns(l), l->emptied_ns);
    char name[LINK_NAME_BYTES];

    if (w->health == HEALTH_SOUND) {
        const bool has_several = l->streams > 1 || c->keys.whole_market;

        /* The link waits a third longer than a stream, whose new subscription may end the silence
         * without a gap for the others. */
        if (!c->keys.sparse || !has_several || !sparse_is_dead(c, w, silent_ns / 4 * 3))
            return;
        feed_stream_fail(c->exchange->feed, link_name(name, k),
                         "all its symbols have been silent for over %" PRIu64
                         " s, although it was busy before",
                         (uint64_t)(silent_ns / NS_PER_S));
        w->health = HEALTH_SILENT;
        w->longest_ns = MAX(w->longest_ns, 2 * silent_ns / PAUSES_MAX);
    }
    if (c->exchange->now_ns < w->retry_ns)
        return;
    w->attempts++;
    w->retry_ns = c->exchange->now_ns + exchange_backoff_ns(RETRY_MS, 3 * w->attempts);
    streams_miss(l);
    if (k->old != NULL)
        streams_miss(k->old);
    l->is_faulty = true;
}

/* --- quiet streams ---------------------------------------------------------------------------- */

bool exchange_watch_is_sound(const struct exchange_stream *s)
{
    const struct exchange_line *l = s->line;

    return (s->state == STREAM_ASKED || s->state == STREAM_LIVE) && s->answered_ns != 0 &&
           !exchange_stream_is_unconfirmed(s) &&
           (s->is_confirmed || (!l->has_error && l->replies >= s->request)) &&
           exchange_watch_of(s)->health == HEALTH_SOUND && l->link->watch.health == HEALTH_SOUND;
}

bool exchange_watch_is_quiet(const struct exchange_stream *s)
{
    const struct exchange_channel *c = s->line->channel;
    const struct stream_watch *w = exchange_watch_of(s), *all = &s->line->link->watch;
    const uint64_t now_ns = c->exchange->now_ns;
    const uint64_t own_ns = MAX(MAX(s->event_ns, s->ticker_ns), s->answered_ns);
    const uint64_t link_silent_ns = now_ns - (all->since_ns ?: w->since_ns);
    const uint64_t grace_ms = all->samples < PACE_SAMPLES ? USUAL_QUIETS * c->keys.quiet_ms : 0;

    if (!exchange_watch_is_sound(s) || w->due_ns != 0)
        return false;
    if (w->since_ns > own_ns + NS_PER_S) /* only another connection has had its last event */
        return false;
    if (w->samples >= PACE_SAMPLES && now_ns - w->since_ns > USUAL_PAUSES * w->longest_ns)
        return false;
    return link_silent_ns <= MAX(USUAL_PAUSES * all->longest_ns, grace_ms * NS_PER_MS);
}

uint64_t exchange_watch_sound_ns(const struct exchange_stream *s, uint64_t from_ns)
{
    const struct stream_watch *all = &s->line->link->watch;

    /* A link that has many events may have been dead until its first one. */
    if (all->samples >= PACE_SAMPLES)
        from_ns = MAX(from_ns, all->resumed_ns);
    return MAX(from_ns, exchange_watch_of(s)->resumed_ns);
}
