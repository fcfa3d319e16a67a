/*
 * http_trades.c - see http_trades.h.
 */
#include "ingest/protocol/http_trades.h"

#include <assert.h>
#include <stdio.h>
#include <string.h>
#include <sys/param.h>
#include <xxhash.h>

#include "ingest/blocks/blocks.h"
#include "ingest/core/core.h"
#include "ingest/transport/sender.h"
#include "net/auth/identities.h"
#include "net/trades/trade_exchanges.h"

#define PLACE_NS         (10 * NS_PER_S)   /* how long a body waits for a free asker */
#define SHARED_NS        (500 * NS_PER_MS) /* how long further bodies may join a question */
#define CHOICE_NS        (5 * NS_PER_S)    /* how long sources keep asking together, or apart */
#define SMALL_TRADES_MAX 64u               /* a body with more trades never joins other sources */

static_assert(BODY_EVENTS_MAX == BATCH_EVENTS_MAX, "a question has room for a body");

bool http_trades_is_answered(const struct worker *w, const struct http_exchange *x)
{
    if (x->question != NULL)
        return x->question->has_failed || x->question->answered >= x->trades_end;
    return !w->http->has_asked || http_askers_find(&w->http->askers) != NULL ||
           w->http->askers.first == FIRST_ASKER_UNAVAILABLE || w->now_ns > x->asked_ns + PLACE_NS;
}

const struct trade_verdict *http_trades_known(const struct http_exchange *x)
{
    return x->question != NULL ? x->question->body.known + x->first : NULL;
}

/* Refuses the request with the status 503. Returns 0, for no fence. */
static uint64_t refuse(struct worker *w, const char *why)
{
    w->http->events = (struct http_events){ .status = 503 };
    snprintf(w->http->events.error, sizeof w->http->events.error,
             "cannot ask which of these trades a stream or daily file has stored: %s", why);
    return 0;
}

static bool may_write(struct worker *w, struct connection *c, const char *source)
{
    return w->stages.identities == NULL ||
           identities_permit(w->stages.identities, sender_entry(w, c), source, strlen(source));
}

/* The trades of one body, and the lease that they need. */
struct wish {
    const struct trade_format *format;
    sluice_v1_TradesQuestion where;
    struct trade_lease lease;
    struct trade_looks looks;
    uint16_t durability;
    uint32_t n;
    struct trade_digest trade[BODY_EVENTS_MAX];
};

/* The time of a body's earliest trade, and the millisecond after its latest one. */
struct body_times {
    uint64_t first_ms, end_ms;
};

/* Returns the times of the body's trades; end_ms is 0 if it has none. Unless q is NULL, it also
 * writes their digests and their symbol to that wish. */
static struct body_times trades_read(const struct worker *w, struct wish *q)
{
    struct body_times times = { .first_ms = UINT64_MAX };
    struct trade_fields f;
    struct trade_field first = { 0 };

    for (uint32_t i = 0; i < w->http->events.n; i++) {
        const struct slice *e = &w->blocks->slices[i];
        const struct trade_field *symbol = &f.event[sluice_v1_Event_symbol_tag],
                                 *time = &f.event[sluice_v1_Event_timestamp_ns_tag];

        if (!trade_fields_read(&f, e->data, e->bytes) || time->n / 2 > w->now_unix_ns)
            continue;
        times.first_ms = MIN(times.first_ms, time->n / NS_PER_MS);
        times.end_ms = MAX(times.end_ms, time->n / NS_PER_MS + 1);
        if (q == NULL)
            continue;
        if (q->n == 0) {
            first = *symbol;
            q->lease.symbol = trade_question_symbol(&q->where, first);
        } else if (symbol->n != first.n || memcmp(symbol->at, first.at, first.n) != 0) {
            q->lease.symbol = q->where.symbols_count = 0;
        }
        q->trade[q->n] = trade_digest_make(&f);
        q->trade[q->n++].place = (uint16_t)i;
    }
    return times;
}

/* Returns true if the body can join the question. If only the question's symbol, times or room do
 * not suffice, the question is closed to further bodies, and the wish is widened, so that the
 * next question covers this one's symbols and times, too. */
static bool question_fits(const struct worker *w, struct http_question *q, struct wish *wish)
{
    const struct body_question *b = &q->body;
    struct trade_lease *l = &wish->lease;

    if (q->format != wish->format || q->until_ns <= w->now_ns || q->has_failed ||
        b->durability != wish->durability ||
        memcmp(b->where.sources, wish->where.sources, sizeof b->where.sources) != 0)
        return false;
    if (b->where.symbols_count == 0 || strcmp(b->where.symbols[0], wish->where.symbols[0]) != 0)
        l->symbol = wish->where.symbols_count = 0;
    l->first_day = MIN(l->first_day, b->lease.first_day);
    l->last_day = MAX(l->last_day, b->lease.last_day);
    l->until_s = MAX(l->until_s, b->lease.until_s);
    bool fits = wish->where.symbols_count == b->where.symbols_count &&
                l->first_day == b->lease.first_day && l->last_day == b->lease.last_day &&
                l->until_s == b->lease.until_s && l->periods <= b->lease.periods &&
                q->events + w->http->events.n <= BODY_EVENTS_MAX;

    /* Keeps the body out if the question has one of its trades under another id. A search may miss
     * trades that were stored under its own lease, so the second copy needs a new lease. */
    for (const struct trade_digest *d = b->trade, *end = d + q->trades; fits && d < end; d++)
        for (uint32_t i = 0; i < wish->n; i++)
            fits &= d->key != wish->trade[i].key || d->name == wish->trade[i].name ||
                    !(trade_looks_in(&wish->looks, b->looks[d->place].source[0]) ||
                      trade_looks_in(&b->looks[d->place], wish->looks.source[0]));
    q->until_ns = fits ? q->until_ns : 0;
    return fits;
}

static void question_begin(struct worker *w, struct http_question *q, const struct wish *wish)
{
    assert(q->asker.state == ASKER_FREE && q->format == NULL);
    memset(q, 0, offsetof(struct http_question, asker));
    q->format = wish->format;
    q->body.where = wish->where;
    q->body.lease = wish->lease;
    q->body.durability = wish->durability;
    q->until_ns = w->now_ns + SHARED_NS;
    q->asker.state = ASKER_BUSY;
}

/* Widens a small body's wish to all sources once half of the askers are busy with other sources,
 * because a lease and a block for each small body would be slow. Bodies with recent trades are not
 * widened: their lease would make the leader refuse the live trades of all sources. */
static void wish_widen(struct worker *w, const struct http_exchange *x, struct wish *wish)
{
    struct http *h = w->http;
    unsigned others = 0;

    for (size_t i = 0; i < KNOWN_SOURCES_MAX; i++) {
        const char *source = wish->where.sources[i < wish->where.sources_count ? i : 0];

        wish->looks.source[i] = XXH3_64bits(source, strlen(source));
    }
    if (w->now_ns < h->apart_ns || x->fenced > 0 || wish->n > SMALL_TRADES_MAX ||
        wish->lease.until_s > (w->now_unix_ns / NS_PER_MS - KNOWN_FRESH_MS) / 1000)
        return;
    for (const struct http_question *q = h->askers.question;
         q < h->askers.question + HTTP_QUESTIONS_MAX; q++)
        others += q->asker.state == ASKER_BUSY && q->body.where.sources_count > 0 &&
                  q->body.lease.writes != wish->lease.writes;
    if (others >= HTTP_QUESTIONS_MAX / 2)
        h->together_ns = w->now_ns + CHOICE_NS;
    if (w->now_ns >= h->together_ns)
        return;
    memset(wish->where.sources, 0, sizeof wish->where.sources);
    wish->where.sources_count = 0;
    wish->lease.writes = SEVERAL_SOURCES;
}

/* Adds the body to a question, or lets it wait for a free asker. Returns 0, for no fence yet. */
static uint64_t question_join(struct worker *w, struct connection *c, struct wish *wish)
{
    struct http_exchange *x = http_exchange_of(w, c);
    struct http *h = w->http;
    struct http_question *q = NULL;

    h->has_asked = true;
    x->asked_ns = x->asked_ns ?: w->now_ns;
    wish_widen(w, x, wish);
    for (unsigned i = 0; q == NULL && i < HTTP_QUESTIONS_MAX; i++)
        q = question_fits(w, &h->askers.question[i], wish) ? &h->askers.question[i] : NULL;
    if (q == NULL) {
        q = http_askers_find(&h->askers);
        if (q != NULL)
            question_begin(w, q, wish);
    }
    if (q == NULL)
        http_askers_request(&h->askers);
    if (q == NULL && h->askers.first == FIRST_ASKER_UNAVAILABLE)
        return refuse(w, "the node stops, or cannot start a thread");
    if (q == NULL && w->now_ns > x->asked_ns + PLACE_NS)
        return refuse(w, "too many bodies wait for that");
    x->state = HTTP_ASK;
    x->question = q;
    if (q == NULL) {
        /* Closes all questions to further bodies, so that an asker becomes free soon. */
        for (unsigned i = 0; i < HTTP_QUESTIONS_MAX; i++)
            h->askers.question[i].until_ns = 0;
        return 0;
    }
    x->first = q->events;
    x->events = h->events.n;
    x->event_bytes = h->events.bytes;
    x->trades_end = q->trades + wish->n;
    for (uint32_t i = 0; i < wish->n; i++) {
        wish->trade[i].place += (uint16_t)x->first;
        q->body.looks[wish->trade[i].place] = wish->looks;
    }
    memcpy(q->body.trade + q->trades, wish->trade, wish->n * sizeof *wish->trade);
    q->slot[q->requests++] = connection_slot(w, c);
    q->events += x->events;
    q->trades = x->trades_end;
    sem_post(&q->asker.work);
    return 0;
}

/* Returns the fence of the request's question, or refuses the request if it lacks verdicts. */
static uint64_t answer_fence(struct worker *w, const struct http_exchange *x)
{
    if (x->events != w->http->events.n || x->event_bytes != w->http->events.bytes)
        return refuse(w, "the format has changed meanwhile");
    if (x->question->answered < x->trades_end)
        return refuse(w, x->question->body.error);
    for (uint32_t i = 0; i < x->events; i++)
        if (http_trades_known(x)[i].likeness == TRADE_AWAY)
            return refuse(w, "the node cannot read the archive of their time");
    return x->question->body.fence;
}

/* Joins a live body's fence with the live fence of the open block, and returns the result. A block
 * has only one fence, so the body would otherwise need a new block. */
static uint64_t fence_share(struct block *open, uint64_t fence)
{
    if (open == NULL || open->fence == 0 || open->fence >= FENCE_LEASED ||
        open->events + open->requests == 0)
        return fence;
    open->fence = trade_fence_join(open->fence, fence);
    return open->fence;
}

uint64_t http_trades_fence(struct worker *w, struct connection *c, const struct http_form *form,
                           bool names_source)
{
    const struct trade_format *k = trade_format_find(form->format);
    struct http_exchange *x = http_exchange_of(w, c);
    struct body_times times = { 0 };
    struct wish wish;

    /* If a question for all sources has failed, the body asks again for its own sources. */
    if (x->question != NULL && x->question->body.where.sources_count == 0 &&
        x->question->answered < x->trades_end) {
        w->http->apart_ns = w->now_ns + CHOICE_NS;
        x->question = NULL;
    }
    if (x->question != NULL)
        return answer_fence(w, x);
    if (k != NULL && w->wc.ask_trades != NULL && may_write(w, c, form->source))
        times = trades_read(w, NULL);
    if (times.end_ms == 0)
        return 0;
    const uint32_t source = trade_source_hash(form->source, strlen(form->source));
    const bool is_live =
        !k->is_file && times.first_ms > w->now_unix_ns / NS_PER_MS - KNOWN_FRESH_MS;
    /* A format that looks first in its own source can give one trade two ids, as Kraken's does for
     * REST answers and the stream. Its bodies then have to take turns with each other. */
    const bool has_rivals = strcmp(k->looks_in[0], k->name) == 0;

    if (is_live && x->fenced == 0)
        return fence_share(w->stages.open, trade_fence_live(source, times.first_ms));
    memset(&wish, 0, offsetof(struct wish, trade));
    wish.format = k;
    wish.durability = x->durability;
    wish.lease = (struct trade_lease){ .writes = source,
                                       .until_s = is_live ? 0 : trade_until_s(times.end_ms),
                                       .first_day = (uint16_t)(times.first_ms / KNOWN_DAY_MS),
                                       .last_day = (uint16_t)(times.end_ms / KNOWN_DAY_MS),
                                       .ids = has_rivals ? 0 : k->number,
                                       .periods = (uint8_t)(1 + 4 * x->fenced) };
    (void)trades_read(w, &wish);
    trade_question_source(&wish.where, form->source);
    for (size_t i = 0;
         i < TRADE_FORMAT_SOURCES && (!names_source || strcmp(form->source, k->name) == 0); i++) {
        const char *other =
            trade_format_source(k, i, mapper_columns(http_reader_mapper(w->http->reader)));

        if (other != NULL && strcmp(other, form->source) != 0 && may_write(w, c, other))
            trade_question_source(&wish.where, other);
    }
    return question_join(w, c, &wish);
}
