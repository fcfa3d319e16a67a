/*
 * exchange_reply.c - finds out which subscriptions the exchange has accepted or refused.
 *
 * For one bad symbol, an exchange may refuse that symbol, refuse the whole message, or close the
 * connection. If the error names one symbol, that one is refused, and the rest of its message is
 * sent again. Otherwise the message is sent again in smaller parts, until the bad symbol is alone.
 * A wrong guess costs a repeated subscription and no event, since nothing is unsubscribed here.
 *
 * An exchange may also refuse a symbol without an error, by leaving it out of its confirmation. The
 * description's `confirm_ms` says that the exchange confirms by name, so such a symbol is noticed.
 */
#include "collect/exchange/exchange.h"

#include <ctype.h>

#define REPLY_BYTES_MAX 65536u /* are searched for names */
#define PARTS           4u     /* of a message that was refused */
#define SETTLE_MS       250u   /* for the exchange's further replies to the same message */
#define CLOSE_MS        2000u  /* a connection that ends so soon after a message ends for it */
#define LISTED_MS       2000u  /* for a stream that a list lacks, in case that list was old */
#define REFUSED_MS      1000u  /* until a refused symbol is first tried again */
#define CLOSED_MS       15000u /* the same if the attempt takes a new connection */

/* A search for the symbols that a reply names. */
struct names {
    struct exchange_line *line;
    const char *text;
    size_t bytes, at;
};

static bool is_in_word(char c)
{
    return isalnum((uint8_t)c) || (uint8_t)c >= 0x80 || c == '-' || c == '_' || c == '/';
}

/* Returns the line's longest symbol that is a run of whole words at n->at, or NULL. */
static const struct exchange_symbol *name_match(const struct names *n)
{
    const struct exchange_channel *c = n->line->channel;
    const bool is_lower = strstr(c->keys.topic, "{lower}") != NULL;
    const char *text = n->text + n->at;
    const size_t left = n->bytes - n->at;
    const struct exchange_symbol *longest = NULL;
    char name[FEED_NAME_BYTES];

    for (size_t i = 0; i < MIN(left, sizeof name) && strchr("\" ,", text[i]) == NULL; i++) {
        name[i] = is_lower ? (char)toupper((uint8_t)text[i]) : text[i];
        if (i + 1 < left && is_in_word(text[i + 1]))
            continue;
        const struct exchange_symbol *symbol = exchange_symbol_find(c->exchange, name, i + 1);

        if (symbol != NULL && symbol->group == n->line->link->group)
            longest = symbol;
    }
    return longest;
}

/* Returns the stream of the next symbol that the reply names, or NULL. */
static struct exchange_stream *names_next(struct names *n)
{
    for (; n->at < n->bytes; n->at++) {
        if (n->at > 0 && is_in_word(n->text[n->at - 1]))
            continue;
        const struct exchange_symbol *symbol = name_match(n);

        if (symbol != NULL) {
            n->at += strlen(symbol->name);
            return &n->line->stream[symbol->slot];
        }
    }
    return NULL;
}

struct exchange_stream *exchange_stream_named(struct exchange_line *l, const char *text,
                                              size_t bytes)
{
    struct names n = { l, text, bytes <= REPLY_BYTES_MAX ? bytes : 0, 0 };
    struct exchange_stream *first = names_next(&n);

    for (const struct exchange_stream *s = first; s != NULL; s = names_next(&n))
        if (s != first)
            return NULL;
    return first;
}

/* May a reply be about the stream's subscription? */
static bool is_pending(const struct exchange_stream *s)
{
    const struct exchange_channel *c = s->line->channel;

    return s->request != 0 && s->event_ns == 0 &&
           !exchange_has_passed(c->exchange, s->asked_ns, c->keys.stall_ms);
}

/* May the stream have been refused with this request, and is nothing being done about it? */
static bool is_suspect(const struct exchange_stream *s, uint64_t request)
{
    return s->request == request && is_pending(s) && !s->is_confirmed && s->state != STREAM_WAITING;
}

void exchange_reply_confirm(struct exchange_stream *s)
{
    struct stream_watch *w = exchange_watch_of(s);

    assert(!exchange_stream_is_ending(s)); /* S4 */
    if (s->state == STREAM_WAITING)
        exchange_stream_move(s, STREAM_ASKED);
    s->is_confirmed = true;
    s->answered_ns = s->answered_ns ?: s->line->channel->exchange->now_ns;
    s->line->replies = MAX(s->line->replies, s->request);
    w->batch_max = 0;
    w->closes_line = false;
}

/* Has the subscription sent again, and takes back what was assumed of the last one. */
static void stream_repeat(struct exchange_stream *s, uint64_t due_ns)
{
    if (exchange_book_has_snapshot(&s->book)) {
        assert(s->line->channel->keys.snapshot != NULL); /* the stream itself has had no event */
        exchange_book_restart(s, NULL);
    }
    exchange_stream_interrupt(s);
    exchange_cover_skip(s);
    s->is_confirmed = false;
    s->answered_ns = 0;
    exchange_stream_queue(s, STREAM_WAITING, due_ns);
}

static void stream_refuse(struct exchange_stream *s, const char *why)
{
    const struct exchange *x = s->line->channel->exchange;
    struct stream_watch *w = exchange_watch_of(s);

    feed_stream_fail(x->feed, s->range.stream, "the exchange refuses the subscription: %s", why);
    w->health = HEALTH_REFUSED;
    w->batch_max = s->line->channel->keys.whole_market ? 0 : 1;
    w->retry_ns = x->now_ns + exchange_backoff_ns(REFUSED_MS, w->attempts);
    w->attempts++;
    if (s->line->link->old == NULL)
        exchange_cover_miss(s);
    stream_repeat(s, w->retry_ns);
}

/* Returns the request that a reply without a name answers, as exchanges answer in order. */
static uint64_t request_guess(const struct exchange_line *l)
{
    uint64_t request = UINT64_MAX;

    if (!l->names_symbols)
        return MIN(l->replies + 1, l->requests);
    EACH_STREAM (s, l)
        if (is_suspect(s, s->request))
            request = MIN(request, s->request);
    return request;
}

/* Has a refused request sent again in smaller parts, or refuses its only symbol. Returns false if
 * no stream waits for a reply to it. */
static bool request_split(struct exchange_line *l, uint64_t request, const char *why)
{
    size_t suspects = 0;

    EACH_STREAM (s, l)
        suspects += is_suspect(s, request);
    EACH_STREAM (s, l) {
        if (!is_suspect(s, request))
            continue;
        if (s->is_alone) {
            stream_refuse(s, why);
        } else {
            exchange_watch_of(s)->batch_max = howmany(suspects, PARTS);
            stream_repeat(s, l->channel->exchange->now_ns + SETTLE_MS * NS_PER_MS);
        }
    }
    return suspects > 0;
}

/* Returns false if the error belongs to no subscription. */
static bool error_take(struct exchange_line *l, struct names *n, const char *error)
{
    const struct exchange *x = l->channel->exchange;
    /* Some exchanges call it an error if a subscription is repeated. */
    const bool is_repeat = strcasestr(error, "already subscribed") != NULL;
    struct exchange_stream *named = NULL;
    bool has_names = false, has_several = false, names_sound = false;

    for (struct exchange_stream *s = names_next(n); s != NULL; s = names_next(n)) {
        has_names = true;
        names_sound |= s->symbol->is_known || exchange_watch_of(s)->health == HEALTH_SOUND;
        if (is_pending(s) || (is_repeat && s->request != 0)) {
            has_several |= named != NULL && named != s;
            named = s;
        }
    }
    if (!is_repeat)
        feed_error(x->feed, "the exchange says: %s", error);
    /* An error about unknown symbols that already fail casts no doubt on the other streams. */
    if (named == NULL && (has_names || is_repeat))
        return has_names && !names_sound;
    l->refused_ns = x->now_ns;
    l->refused_request = named != NULL ? named->request : request_guess(l);
    if (named == NULL || has_several)
        return request_split(l, l->refused_request, error);
    if (is_repeat)
        exchange_reply_confirm(named);
    else
        stream_refuse(named, error);
    EACH_STREAM (s, l)
        if (is_suspect(s, named->request))
            stream_repeat(s, x->now_ns + SETTLE_MS * NS_PER_MS);
    return true;
}

static bool awaits_confirmation(const struct exchange_stream *s)
{
    return s->state == STREAM_ASKED && s->request != 0 && exchange_stream_is_unconfirmed(s);
}

/* Confirms the streams that a reply names. If the reply is the list of all that a request has
 * achieved, the other streams of that request need not wait for long. */
static void confirmation_take(struct exchange_line *l, struct names *n)
{
    const struct exchange_channel *c = l->channel;
    uint64_t request = 0;

    for (struct exchange_stream *s = names_next(n); s != NULL; s = names_next(n)) {
        if (awaits_confirmation(s))
            request = MAX(request, s->request);
        else if (!is_pending(s))
            continue;
        l->names_symbols = true;
        exchange_reply_confirm(s);
    }
    if (request == 0 || !exchange_text_has(n->text, n->bytes, c->keys.confirm_list))
        return;
    EACH_STREAM (s, l)
        if (s->request == request)
            s->confirm_ns = MIN(s->confirm_ns, c->exchange->now_ns + LISTED_MS * NS_PER_MS);
}

void exchange_reply_tend(struct exchange_stream *s)
{
    const struct exchange_line *l = s->line;
    const enum stream_health health = exchange_watch_of(s)->health;

    /* A stream that fails for another reason has its own attempts. */
    if (!awaits_confirmation(s) || (health != HEALTH_SOUND && health != HEALTH_REFUSED))
        return;
    /* A confirmation may still wait in the socket. And if the connection has been mute for most of
     * the time, it has stalled, which is no fault of this stream. */
    if (l->emptied_ns >= s->confirm_ns &&
        l->heard_ns + l->channel->keys.confirm_ms * NS_PER_MS / 4 * 3 >= s->confirm_ns)
        stream_refuse(s, "it has not confirmed this symbol");
}

void exchange_reply_take(struct exchange_line *l, const char *text, size_t bytes, const char *error)
{
    const struct exchange *x = l->channel->exchange;
    struct names n = { l, text, MIN(bytes, REPLY_BYTES_MAX), 0 };
    const uint64_t replies = MIN(l->replies + 1, l->requests);

    if (error != NULL) {
        const bool is_explained = error_take(l, &n, error);

        if (!is_explained) {
            l->has_error = true;
            l->renew_ns = MIN(l->renew_ns, x->now_ns + EXCHANGE_RETRY_NS);
        }
    } else if (l->channel->keys.confirm_ms != 0 ||
               !exchange_has_passed(x, l->subscription_ns, l->channel->keys.stall_ms)) {
        confirmation_take(l, &n);
    }
    l->replies = MAX(l->replies, replies);
    assert(l->replies <= l->requests);
}

void exchange_reply_close(struct exchange_line *l)
{
    const struct exchange *x = l->channel->exchange;
    uint64_t request = l->refused_request;

    if (exchange_has_passed(x, l->subscription_ns, CLOSE_MS) || l->channel->keys.whole_market)
        return;
    if (exchange_has_passed(x, l->refused_ns, CLOSE_MS)) {
        /* The only message so far may have been a greeting, which answers no request. */
        if (x->keys.unlisted != NULL && l->replies == 1 && !l->names_symbols && l->events == 0)
            l->replies = 0;
        if (!l->names_symbols && l->replies == l->requests)
            return;
        request = request_guess(l);
        /* Connections also end by chance. So a symbol is blamed only the second time, and only
         * if the exchange has answered another request. */
        EACH_STREAM (s, l) {
            if (is_suspect(s, request) && (l->replies == 0 || exchange_watch_of(s)->batch_max == 0))
                s->is_alone = false;
        }
        (void)request_split(l, request, "it closes the connection");
    }
    EACH_STREAM (s, l) {
        struct stream_watch *w = exchange_watch_of(s);

        if (s->request != 0 && s->request < request && w->health != HEALTH_REFUSED)
            w->batch_max = 0;
        if (s->request == request && s->state == STREAM_WAITING && w->health == HEALTH_REFUSED) {
            w->closes_line = true;
            w->retry_ns = x->now_ns + exchange_backoff_ns(CLOSED_MS, w->attempts);
        }
    }
}
