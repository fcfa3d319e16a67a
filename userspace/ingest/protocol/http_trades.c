/*
 * http_trades.c - see http_trades.h. For a ready format, it asks what `sluice send` would ask.
 */
#include "ingest/protocol/http_trades.h"

#include <stdio.h>
#include <string.h>
#include <sys/param.h>
#include <xxhash.h>

#include "ingest/blocks/blocks.h"
#include "ingest/core/core.h"
#include "ingest/transport/sender.h"
#include "net/auth/identities.h"

#define PLACE_NS         (10 * NS_PER_S)   /* that a body waits for a place to ask */
#define SHARED_NS        (500 * NS_PER_MS) /* that bodies share a lease */
#define CHOICE_NS        (5 * NS_PER_S)    /* that sources ask together, or else apart */
#define SMALL_TRADES_MAX 64u               /* a larger body is worth a lease for its source */

_Static_assert(BODY_EVENTS_MAX == BATCH_EVENTS_MAX, "a question has room for a body");

static void news_tell(struct worker *w)
{
    w->http->has_news = true;
    wake_up(&w->link->wake);
}

static void question_run(void *question)
{
    struct http_question *q = question;
    struct body_question *b = &q->body;
    struct worker *w = q->worker;

    while (!q->ends) {
        if (sem_wait(&q->work) < 0 || q->ends || q->has_failed || (b->to = q->trades) == b->from)
            continue;
        w->wc.ask_trades(w->wc.take_http_arg, b);
        if (b->error[0] == '\0')
            q->answered = (uint32_t)(b->from = b->to);
        else
            q->has_failed = true;
        news_tell(w);
    }
    b->to = b->from;
    w->wc.ask_trades(w->wc.take_http_arg, b);
    q->runs = false;
    w->http->has_place = true;
    news_tell(w);
}

void http_trades_question_end(struct http_question *q)
{
    if (q->kin == NULL)
        return;
    q->kin = NULL;
    q->ends = true;
    sem_post(&q->work);
}

static struct http_question *question_find(const struct http *h)
{
    for (unsigned i = 0; i < HTTP_QUESTIONS_MAX; i++)
        if (!h->question[i].runs)
            return &h->question[i];
    return NULL;
}

bool http_trades_is_answered(const struct worker *w, const struct http_exchange *x)
{
    return x->question != NULL ? x->question->has_failed || x->question->answered >= x->trades_end
                               : w->http->question == NULL || question_find(w->http) ||
                                     w->now_ns > x->asked_ns + PLACE_NS;
}

const struct trade_verdict *http_trades_known(const struct http_exchange *x)
{
    return x->question != NULL ? x->question->body.known + x->first : NULL;
}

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
    const struct trade_kin *kin;
    sluice_v1_TradesQuestion where;
    struct trade_lease lease;
    struct trade_looks looks;
    uint16_t durability;
    uint32_t n;
    struct trade_digest trade[BODY_EVENTS_MAX];
};

/* Fills in the trades and their symbol, and returns the times of the first and the last one. */
static void trades_read(const struct worker *w, struct wish *q, uint64_t ms[2])
{
    struct trade_fields f;
    struct trade_field first = { 0 };

    for (uint32_t i = 0; i < w->http->events.n; i++) {
        const struct slice *e = &w->blocks->slices[i];
        const struct trade_field *symbol = &f.event[sluice_v1_Event_symbol_tag],
                                 *time = &f.event[sluice_v1_Event_timestamp_ns_tag];

        if (!trade_fields_read(&f, e->data, e->bytes) || time->n / 2 > w->now_unix_ns)
            continue;
        ms[0] = MIN(ms[0], time->n / NS_PER_MS);
        ms[1] = MAX(ms[1], time->n / NS_PER_MS + 1);
        if (q == NULL)
            continue;
        if (q->n == 0)
            q->lease.symbol = trade_question_symbol(&q->where, first = *symbol);
        else if (symbol->n != first.n || memcmp(symbol->at, first.at, first.n) != 0)
            q->lease.symbol = q->where.symbols_count = 0;
        q->trade[q->n] = trade_digest_make(&f);
        q->trade[q->n++].place = (uint16_t)i;
    }
}

/* Returns true if the body can join the question. If that is of its kind but too narrow, the wish
 * grows to replace it. A search need not see what was stored under its own lease, so a trade that
 * has come with another id needs a new one. */
static bool question_fits(const struct worker *w, struct http_question *q, struct wish *wish)
{
    const struct body_question *b = &q->body;
    struct trade_lease *l = &wish->lease;

    if (q->kin != wish->kin || q->until_ns <= w->now_ns || q->has_failed ||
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
                l->until_s == b->lease.until_s && l->takes <= b->lease.takes &&
                q->events + w->http->events.n <= BODY_EVENTS_MAX;

    for (const struct trade_digest *d = b->trade, *end = d + q->trades; fits && d < end; d++)
        for (uint32_t i = 0; i < wish->n; i++)
            fits &= d->key != wish->trade[i].key || d->name == wish->trade[i].name ||
                    !(trade_looks_in(&wish->looks, b->looks[d->place].source[0]) ||
                      trade_looks_in(&b->looks[d->place], wish->looks.source[0]));
    q->until_ns = fits ? q->until_ns : 0;
    return fits;
}

static int question_begin(struct worker *w, struct http_question *q, const struct wish *wish)
{
    thread_join(&q->thread);
    memset(q, 0, sizeof *q);
    sem_init(&q->work, 0, 0);
    q->worker = w;
    q->body.where = wish->where;
    q->body.lease = wish->lease;
    q->body.durability = wish->durability;
    q->until_ns = w->now_ns + SHARED_NS;
    q->runs = true;
    const int e = thread_start(&q->thread, "sluice-ask", question_run, q);

    if (e < 0)
        q->runs = false;
    else
        q->kin = wish->kin;
    return e;
}

/* A lease and a block for each source cost more than small bodies do. So once half of the places
 * have other sources, such bodies ask together. Their lease fences live trades of all sources, so
 * it is only for older ones. */
static void wish_widen(struct worker *w, const struct http_exchange *x, struct wish *wish)
{
    struct http *h = w->http;
    unsigned others = 0;

    for (size_t i = 0; i < 4; i++) {
        const char *source = wish->where.sources[i < wish->where.sources_count ? i : 0];

        wish->looks.source[i] = XXH3_64bits(source, strlen(source));
    }
    if (w->now_ns < h->apart_ns || x->fenced > 0 || wish->n > SMALL_TRADES_MAX ||
        wish->lease.until_s > (w->now_unix_ns / NS_PER_MS - KNOWN_FRESH_MS) / 1000)
        return;
    for (const struct http_question *q = h->question; q < h->question + HTTP_QUESTIONS_MAX; q++)
        others += q->runs && q->body.where.sources_count > 0 &&
                  q->body.lease.writes != wish->lease.writes;
    if (others >= HTTP_QUESTIONS_MAX / 2)
        h->together_ns = w->now_ns + CHOICE_NS;
    if (w->now_ns >= h->together_ns)
        return;
    memset(wish->where.sources, 0, sizeof wish->where.sources);
    wish->where.sources_count = 0;
    wish->lease.writes = SEVERAL_SOURCES;
}

/* Adds the body to a question, or lets it wait for a place. */
static uint64_t question_join(struct worker *w, struct connection *c, struct wish *wish)
{
    struct http_exchange *x = http_exchange_of(w, c);
    struct http *h = w->http;
    struct http_question *q = NULL;

    if (h->question == NULL && (h->question = calloc(HTTP_QUESTIONS_MAX, sizeof *q)) == NULL)
        return refuse(w, "there is no memory");
    x->asked_ns = x->asked_ns ?: w->now_ns;
    wish_widen(w, x, wish);
    for (unsigned i = 0; q == NULL && i < HTTP_QUESTIONS_MAX; i++)
        q = question_fits(w, &h->question[i], wish) ? &h->question[i] : NULL;
    if (q == NULL && (q = question_find(h)) != NULL && question_begin(w, q, wish) < 0)
        return refuse(w, "no thread can be started");
    if (q == NULL && w->now_ns > x->asked_ns + PLACE_NS)
        return refuse(w, "too many bodies wait for that");
    x->state = HTTP_ASK;
    if ((x->question = q) == NULL) {
        for (unsigned i = 0; i < HTTP_QUESTIONS_MAX; i++)
            h->question[i].until_ns = 0;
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
    sem_post(&q->work);
    return 0;
}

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

/* A block has one fence, so live bodies of several sources make the open one's stricter. */
static uint64_t fence_share(struct block *open, uint64_t fence)
{
    if (open == NULL || open->fence == 0 || open->fence >= FENCE_LEASED ||
        open->events + open->requests == 0)
        return fence;
    return open->fence = trade_fence_join(open->fence, fence);
}

uint64_t http_trades_fence(struct worker *w, struct connection *c, const struct http_form *form,
                           bool names_source)
{
    const struct trade_kin *k = trade_kin_find(form->format);
    struct http_exchange *x = http_exchange_of(w, c);
    uint64_t ms[2] = { UINT64_MAX, 0 };
    struct wish wish;

    if (x->question != NULL && x->question->body.where.sources_count == 0 &&
        x->question->answered < x->trades_end) {
        w->http->apart_ns = w->now_ns + CHOICE_NS;
        x->question = NULL;
    }
    if (x->question != NULL)
        return answer_fence(w, x);
    if (k != NULL && w->wc.ask_trades != NULL && may_write(w, c, form->source))
        trades_read(w, NULL, ms);
    if (ms[1] == 0)
        return 0;
    const uint32_t source = trade_source_hash(form->source, strlen(form->source));
    const bool is_live = !k->is_file && ms[0] > w->now_unix_ns / NS_PER_MS - KNOWN_FRESH_MS;
    /* Kraken's REST answers and its stream have one format, but not the same ids. */
    const bool has_rivals = strcmp(k->source[0], k->format) == 0;

    if (is_live && x->fenced == 0)
        return fence_share(w->stages.open, trade_fence_live(source, ms[0]));
    memset(&wish, 0, offsetof(struct wish, trade));
    wish.kin = k;
    wish.durability = x->durability;
    wish.lease = (struct trade_lease){ .writes = source,
                                       .until_s = is_live ? 0 : trade_until_s(ms[1]),
                                       .first_day = (uint16_t)(ms[0] / KNOWN_DAY_MS),
                                       .last_day = (uint16_t)(ms[1] / KNOWN_DAY_MS),
                                       .ids = has_rivals ? 0 : (uint16_t)(k - trade_kins + 1),
                                       .takes = (uint8_t)(1 + 4 * x->fenced) };
    trades_read(w, &wish, ms);
    trade_question_source(&wish.where, form->source);
    for (size_t i = 0; i < 3 && (!names_source || strcmp(form->source, k->format) == 0); i++) {
        const char *other =
            trade_kin_source(k, i, mapper_columns(http_reader_mapper(w->http->reader)));

        if (other != NULL && strcmp(other, form->source) != 0 && may_write(w, c, other))
            trade_question_source(&wish.where, other);
    }
    return question_join(w, c, &wish);
}
