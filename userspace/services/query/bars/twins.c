/*
 * twins.c - keeps each trade for FEEDS_NEAR_NS, in which a twin can find it by its id. Then it
 * follows the turns in which two rivals have reported their other trades. A sample of the older
 * trades stays, in which an echo finds its original. One echo is enough to refuse the query.
 */
#include "query/bars/twins.h"

#include <assert.h>
#include <xxhash.h>

#include "base/alloc.h"
#include "base/text_fault.h"
#include "proto/event.pb.h"

#define GENERATED_END '~' /* GENERATE_SYMBOL_END of cli/generate/generate.h */
#define BUCKETS       65536u
#define ECHO_PLACES   32768u
#define CHAIN_MAX     1024u /* of trades that are looked at, if a feed gives all the same id */
#define VENUES_MAX    32u   /* a feed with more may have any */

struct sale {
    __int128 price;
    unsigned __int128 size; /* of 10^-18 */
    uint64_t ns, bar_ns;
    uint64_t id;       /* a hash of its symbol and trade id; 0: it has no trade id */
    uint64_t previous; /* the number of the sale before it in its bucket, plus 1 */
    uint64_t twins;    /* a bit for each rival of its feed that has had a twin */
    uint32_t feed, venue, currency, rule;
    bool is_void;
};

/* The consecutive trades without twins that one of two rivals has had last. */
struct turn {
    struct sale last;
    uint64_t first_ns;
    uint64_t trades;       /* 0: there is no turn */
    bool follows_rival;    /* the rival has had a trade before it */
    bool begins_close;     /* to that trade */
    bool has_shared_venue; /* the rival may report the venue of one of its trades */
};

struct venues {
    uint32_t n, at[VENUES_MAX];
};

/* A judged sale, which another feed may repeat later. */
struct original {
    uint64_t key; /* echo_key(); 0: there is none */
    uint64_t ns;
    uint32_t feed, venue;
};

/* The first original stays for FEEDS_ECHO_NS, so that no number of trades hides a late echo. */
struct echo_place {
    struct original first, last;
};

struct twins {
    struct making *making;
    uint32_t feeds;
    struct venues *venues; /* of each feed, so far */
    struct turn *turn;     /* of each rivalry */
    /* The sales from `oldest` to `next` wait. They are numbered from 0, and at[0] is `base`. */
    struct sale *at;
    uint64_t base, oldest, next;
    uint32_t room;
    uint64_t bucket[BUCKETS]; /* the number of its last sale, plus 1 */
    struct echo_place place[ECHO_PLACES];
};

struct twins *twins_open(struct making *m)
{
    struct twins *t = calloc(1, sizeof *t);

    if (t == NULL)
        return NULL;
    t->making = m;
    t->feeds = m->feeds.keys.n;
    t->venues = calloc(t->feeds, sizeof *t->venues);
    t->turn = calloc(m->feeds.rivalries + 1, sizeof *t->turn);
    if (t->venues != NULL && t->turn != NULL)
        return t;
    twins_close(t);
    return NULL;
}

void twins_close(struct twins *t)
{
    if (t == NULL)
        return;
    free(t->venues);
    free(t->turn);
    free(t->at);
    free(t);
}

/* Returns 0 for the symbols of `sluice send --generate`, whose senders each invent their trades. */
static int refuse(const struct twins *t, const struct sale *a, const struct sale *b)
{
    const struct feed *feed = t->making->feeds.at;
    const struct name *symbol = &t->making->symbols.at[feed[a->feed].symbol];

    if (symbol->bytes > 0 && symbol->text[symbol->bytes - 1] == GENERATED_END)
        return 0;
    return feeds_refuse(t->making, "trades", feed[a->feed].symbol, feed[a->feed].source,
                        feed[b->feed].source, MAX(a->ns, b->ns));
}

/* --- echoes ----------------------------------------------------------------------------------- */

/* A hash of the symbol, trade id, price and size; 0 for a sale that lacks them. */
static uint64_t echo_key(const struct sale *s)
{
    const __int128 values[] = { s->price, (__int128)s->size };

    return s->id == 0 || s->is_void ? 0 : XXH3_64bits_withSeed(values, sizeof values, s->id) ?: 1;
}

static void note_original(struct twins *t, const struct sale *s)
{
    const struct original o = { echo_key(s), s->ns, s->feed, s->venue };
    struct echo_place *p = &t->place[o.key % ECHO_PLACES];

    if (o.key != 0)
        *(p->first.key == 0 || s->ns - p->first.ns > FEEDS_ECHO_NS ? &p->first : &p->last) = o;
}

/* Returns an error if another feed has had this trade at an earlier time, or else 0. */
static int check_echo(const struct twins *t, const struct sale *s)
{
    const struct making *m = t->making;
    const uint64_t key = echo_key(s);
    const struct echo_place *p = &t->place[key % ECHO_PLACES];
    const struct original *both[] = { &p->first, &p->last };

    for (unsigned i = 0; key != 0 && i < 2; i++) {
        const struct original *o = both[i];

        if (o->key == key && s->ns - o->ns <= FEEDS_ECHO_NS &&
            !feeds_add_up(m, m->feeds.at[o->feed].source, m->feeds.at[s->feed].source) &&
            feeds_may_share_venue(m, o->venue, s->venue))
            return refuse(t, &(struct sale){ .feed = o->feed }, s);
    }
    return 0;
}

/* --- turns ------------------------------------------------------------------------------------ */

static void note_venue(struct venues *v, uint32_t venue)
{
    for (uint32_t i = 0; i < v->n; i++)
        if (v->at[i] == venue)
            return;
    if (v->n < VENUES_MAX)
        v->at[v->n++] = venue;
}

static bool may_report(const struct twins *t, uint32_t feed, uint32_t venue)
{
    const struct venues *v = &t->venues[feed];

    for (uint32_t i = 0; i < v->n; i++)
        if (feeds_may_share_venue(t->making, v->at[i], venue))
            return true;
    return v->n == VENUES_MAX;
}

static bool are_close(const struct sale *a, const struct sale *later)
{
    return a->bar_ns == later->bar_ns || later->ns - a->ns < FEEDS_NEAR_NS;
}

/* Does the rival's trade s, which ends this turn, show that both feeds report at the same time? */
static bool is_concurrent(const struct twins *t, const struct turn *turn, const struct sale *s)
{
    const struct sale *last = &turn->last;
    const bool is_brief = last->ns - turn->first_ns < FEEDS_NEAR_NS;
    const bool is_alike =
        s->price == last->price && s->size == last->size && s->ns - last->ns < FEEDS_NEAR_NS;

    if ((s->ns == last->ns || (is_alike && turn->trades <= 2)) &&
        feeds_may_share_venue(t->making, last->venue, s->venue))
        return true;
    return turn->follows_rival && is_brief && (turn->begins_close || are_close(last, s)) &&
           (turn->has_shared_venue || may_report(t, last->feed, s->venue));
}

static int take_turn(struct twins *t, const struct rival *rival, const struct sale *s)
{
    struct turn *turn = &t->turn[rival->rivalry];

    if (turn->trades > 0 && turn->last.feed != s->feed) {
        const int e = is_concurrent(t, turn, s) ? refuse(t, &turn->last, s) : 0;

        if (e < 0)
            return e;
        turn->follows_rival = true;
        turn->trades = 0;
    }
    if (turn->trades++ == 0) {
        turn->first_ns = s->ns;
        turn->begins_close = turn->follows_rival && are_close(&turn->last, s);
        turn->has_shared_venue = false;
    }
    turn->has_shared_venue = turn->has_shared_venue || may_report(t, rival->feed, s->venue);
    turn->last = *s;
    return 0;
}

/* Judges the oldest sale. One with a twin is a trade of both rivals, and so ends their turn. */
static int judge(struct twins *t)
{
    const struct sale *s = &t->at[t->oldest++ - t->base];
    const struct feed *f = &t->making->feeds.at[s->feed];
    int e = 0;

    note_original(t, s);
    for (uint32_t i = 0; e == 0 && i < f->rivals; i++) {
        if ((s->twins >> i & 1) != 0)
            t->turn[f->rival[i].rivalry] = (struct turn){ .last = *s, .follows_rival = true };
        else if (!s->is_void)
            e = take_turn(t, &f->rival[i], s);
    }
    return e;
}

int twins_end(struct twins *t)
{
    int e = 0;

    while (e == 0 && t->oldest < t->next)
        e = judge(t);
    return e;
}

/* --- twins ------------------------------------------------------------------------------------ */

/* The times may differ as those of a stream and its daily file do (docs/design/trades.md). */
static bool are_twins(const struct sale *a, const struct sale *later)
{
    return later->ns / NS_PER_MS - a->ns / NS_PER_MS <= 1 && a->is_void == later->is_void &&
           a->price == later->price && a->size == later->size && a->rule == later->rule &&
           (a->currency == later->currency || a->currency == 0 || later->currency == 0);
}

/* The bit of a rival among those of a feed, or 0. */
static uint64_t rival_bit(const struct feed *f, uint32_t rival)
{
    static_assert(FEEDS_RIVALS_MAX <= 64, "each has a bit");
    for (uint32_t i = 0; i < f->rivals; i++)
        if (f->rival[i].feed == rival)
            return 1ull << i;
    return 0;
}

/* Returns 1 if s has a twin, 0 if no rival has its id, or an error if one has it otherwise. */
static int find_twin(struct twins *t, const struct sale *s)
{
    const struct sale *different = NULL;
    uint64_t link = s->previous;

    for (unsigned i = 0; link > t->oldest && i < CHAIN_MAX; i++) {
        struct sale *other = &t->at[link - 1 - t->base];
        const uint64_t bit =
            other->id == s->id ? rival_bit(&t->making->feeds.at[other->feed], s->feed) : 0;

        link = other->previous;
        if ((bit & ~other->twins) == 0 || !feeds_may_share_venue(t->making, other->venue, s->venue))
            continue;
        if (are_twins(other, s)) {
            other->twins |= bit;
            return 1;
        }
        different = other;
    }
    return different != NULL ? refuse(t, different, s) : 0;
}

static int keep(struct twins *t, const struct sale *s)
{
    const uint64_t waiting = t->next - t->oldest;

    if (waiting == QUERY_GROUPS_MAX)
        return text_refuse(t->making->error, MAKING_ERROR_BYTES,
                           "several sources have too many trades in one second to compare them: "
                           "name the wanted ones with --source");
    if (t->oldest - t->base > waiting) {
        memmove(t->at, t->at + (t->oldest - t->base), waiting * sizeof *t->at);
        t->base = t->oldest;
    }
    if (!ALLOC_GROW(t->at, t->room, t->next - t->base + 1))
        return -ENOMEM;
    t->at[t->next++ - t->base] = *s;
    if (s->id != 0)
        t->bucket[s->id % BUCKETS] = t->next;
    return 0;
}

int twins_take(struct twins *t, const struct detail *d, const struct trade *trade, uint64_t ns,
               uint64_t bar_ns)
{
    struct making *m = t->making;
    const int64_t feed = feeds_get(m, d->symbol, d->source);
    const int64_t venue = feeds_venue(m, d->source, d->text[sluice_v1_Trade_venue_tag],
                                      detail_bytes(d, sluice_v1_Trade_venue_tag));
    const size_t id_bytes = detail_bytes(d, sluice_v1_Trade_trade_id_tag);
    struct sale s = { .ns = ns,
                      .bar_ns = bar_ns,
                      .feed = (uint32_t)feed,
                      .venue = (uint32_t)venue,
                      .currency = detail_currency(d, sluice_v1_Trade_currency_tag),
                      .is_void = trade == NULL };
    int e = (int)MIN(MIN(feed, venue), 0);

    if (e < 0 || !m->feeds.at[feed].has_neighbour)
        return e ?: 1;
    assert(feed < t->feeds);
    while (e == 0 && t->oldest < t->next && ns - t->at[t->oldest - t->base].ns >= FEEDS_NEAR_NS)
        e = judge(t);
    note_venue(&t->venues[feed], s.venue);
    if (trade != NULL) {
        s.price = trade->price;
        s.size =
            (unsigned __int128)trade->size * decimal_power(DECIMAL_SCALE_MAX - trade->size_scale);
        s.rule = trade->rule;
    }
    if (e == 0 && id_bytes > 0) {
        s.id =
            XXH3_64bits_withSeed(d->text[sluice_v1_Trade_trade_id_tag], id_bytes, d->symbol) ?: 1;
        s.previous = t->bucket[s.id % BUCKETS];
        e = find_twin(t, &s) ?: check_echo(t, &s);
    }
    return e != 0 ? MIN(e, 0) : keep(t, &s) ?: 1;
}
