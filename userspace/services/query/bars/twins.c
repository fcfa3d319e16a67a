/*
 * twins.c - keeps each trade for FEEDS_NEAR_NS, in which a twin can find it by its id. Then it
 * follows the turns in which two rivals have reported their other trades. A sample of the older
 * trades stays, in which an echo finds its original. One echo is enough for a doubt.
 */
#include "query/bars/twins.h"

#include <assert.h>
#include <xxhash.h>

#include "base/alloc.h"
#include "net/trades/trade_exchanges.h"

#define BUCKETS         65536u
#define ECHO_PLACES_MAX 32u   /* of one symbol and day */
#define CHAIN_MAX       1024u /* of trades that are looked at, if a feed gives all the same id */
#define VENUES_MAX      32u   /* a feed with more may have any */

/* The consecutive trades without twins that one of two rivals has had last. */
struct turn {
    struct sale last;
    uint64_t first_ns;
    uint64_t trades;       /* 0: there is no turn */
    bool follows_rival;    /* the rival has had a trade before it */
    bool begins_close;     /* to that trade */
    bool has_shared_venue; /* the rival may report the venue of one of its trades */
    bool has_had_brief;    /* one of the two has had a brief turn before */
    bool may_alternate;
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

/* The first original stays for FEEDS_ECHO_NS, and so does the last one of the feed before. So no
 * number of trades hides an echo of a feed's beginning or end. */
struct echo_place {
    struct original first, before, last;
};

/* The originals of one symbol on one day. */
struct sample {
    struct echo_place *place;
    uint32_t places, day;
};

struct samples {
    struct sample earlier, latest;
};

struct twins {
    const struct feeds *feeds;
    struct twins_listener to;
    struct venues *venues;   /* of each feed, so far */
    struct turn *turn;       /* of each rivalry */
    struct samples *samples; /* of each symbol */
    uint32_t symbols;
    /* The sales from `oldest` to `next` wait. They are numbered from 0, and at[0] is `base`. */
    struct sale *at;
    uint64_t base, oldest, next;
    uint32_t room;
    uint64_t bucket[BUCKETS]; /* the number of its last sale, plus 1 */
};

/* Turns tell nothing about feeds of two days, or of sources whose senders leave out each other's
 * trades. */
static bool may_alternate(const struct feeds *f, const struct feed *a, const struct feed *b)
{
    return feeds_day(a) != feeds_day(b) ||
           trade_sources_are_matched(f->names.at[a->source].text, f->names.at[b->source].text);
}

struct twins *twins_open(const struct feeds *f, struct twins_listener to)
{
    struct twins *t = calloc(1, sizeof *t);

    if (t == NULL)
        return NULL;
    t->feeds = f;
    t->to = to;
    t->symbols = f->symbols.n;
    t->venues = calloc(f->n, sizeof *t->venues);
    t->turn = calloc(f->rivalries + 1, sizeof *t->turn);
    t->samples = calloc(t->symbols, sizeof *t->samples);
    if (t->venues != NULL && t->turn != NULL && t->samples != NULL)
        return t;
    twins_close(t);
    return NULL;
}

void twins_close(struct twins *t)
{
    if (t == NULL)
        return;
    for (uint32_t i = 0; t->samples != NULL && i < t->symbols; i++) {
        free(t->samples[i].earlier.place);
        free(t->samples[i].latest.place);
    }
    free(t->samples);
    free(t->venues);
    free(t->turn);
    free(t->at);
    free(t);
}

static const struct feed *feed_of(const struct twins *t, const struct sale *s)
{
    return &t->feeds->at[s->report.feed];
}

static bool may_share_venue(const struct twins *t, uint32_t venue, uint32_t other)
{
    return feeds_may_share_venue(&t->feeds->names, venue, other);
}

/* --- echoes ----------------------------------------------------------------------------------- */

/* A hash of the symbol, trade id, price and size; 0 for a sale that lacks them. */
static uint64_t echo_key(const struct sale *s)
{
    const __int128 values[] = { s->price, (__int128)s->size };

    return s->id == 0 || s->is_void ? 0 : XXH3_64bits_withSeed(values, sizeof values, s->id) ?: 1;
}

static int note_original(struct twins *t, const struct sale *s)
{
    const struct original o = { echo_key(s), s->report.ns, s->report.feed, s->venue };
    struct samples *both = &t->samples[feed_of(t, s)->symbol];
    const uint32_t day = (uint32_t)(o.ns / FEEDS_DAY_NS);

    if (o.key == 0)
        return 0;
    if (both->latest.place == NULL || both->latest.day != day) {
        const uint32_t places = MIN(feed_of(t, s)->trades, ECHO_PLACES_MAX);

        free(both->earlier.place);
        both->earlier = both->latest;
        both->latest = (struct sample){ calloc(places, sizeof(struct echo_place)), places, day };
        if (both->latest.place == NULL)
            return -ENOMEM;
    }
    struct echo_place *p = &both->latest.place[o.key % both->latest.places];

    if (p->first.key == 0 || o.ns - p->first.ns > FEEDS_ECHO_NS)
        p->first = o;
    if (p->last.feed != o.feed)
        p->before = p->last;
    p->last = o;
    return 0;
}

/* Reports a doubt if another source has had this trade at an earlier time. */
static int check_echo(const struct twins *t, const struct sample *sample, const struct sale *s,
                      uint64_t key)
{
    if (key == 0 || sample->place == NULL)
        return 0;
    const struct echo_place *p = &sample->place[key % sample->places];
    const struct original *all[] = { &p->first, &p->before, &p->last };

    for (unsigned i = 0; i < sizeof all / sizeof *all; i++) {
        const struct original *o = all[i];

        if (o->key == key && s->report.ns - o->ns <= FEEDS_ECHO_NS &&
            t->feeds->at[o->feed].source != feed_of(t, s)->source &&
            may_share_venue(t, o->venue, s->venue))
            return t->to.on_doubt(t->to.arg, (struct report){ .ns = o->ns, .feed = o->feed },
                                  s->report);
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
        if (may_share_venue(t, v->at[i], venue))
            return true;
    return v->n == VENUES_MAX;
}

static bool are_close(const struct sale *a, const struct sale *later)
{
    return a->report.ns / INDEX_MINUTE_NS == later->report.ns / INDEX_MINUTE_NS ||
           later->report.ns - a->report.ns < FEEDS_NEAR_NS;
}

/* Does the rival's trade s, which ends this turn, look like a copy of the turn's last trade? */
static bool repeats(const struct twins *t, const struct turn *turn, const struct sale *s)
{
    const struct sale *last = &turn->last;
    const uint64_t later_ns = s->report.ns - last->report.ns;
    const bool is_alike =
        s->price == last->price && s->size == last->size && later_ns < FEEDS_NEAR_NS;

    return (later_ns == 0 || (is_alike && turn->trades <= 2)) &&
           may_share_venue(t, last->venue, s->venue);
}

/* Does the rival's trade s end a turn of less than a second, which has followed one of its own? */
static bool is_brief(const struct twins *t, const struct turn *turn, const struct sale *s)
{
    return turn->follows_rival && turn->last.report.ns - turn->first_ns < FEEDS_NEAR_NS &&
           (turn->has_shared_venue || may_report(t, turn->last.report.feed, s->venue));
}

static int take_turn(struct twins *t, const struct rival *rival, const struct sale *s)
{
    struct turn *turn = &t->turn[rival->rivalry];
    int e = 0;

    if (turn->first_ns == 0)
        turn->may_alternate = may_alternate(t->feeds, feed_of(t, s), &t->feeds->at[rival->feed]);
    if (turn->trades > 0 && turn->last.report.feed != s->report.feed && !turn->may_alternate) {
        const bool brief = is_brief(t, turn, s);

        /* A backup feed may stand in for one rare trade, but not twice, and not within a minute. */
        if (repeats(t, turn, s) ||
            (brief && (turn->has_had_brief || turn->begins_close || are_close(&turn->last, s))))
            e = t->to.on_doubt(t->to.arg, turn->last.report, s->report);
        turn->has_had_brief |= brief;
        turn->follows_rival = true;
        turn->trades = 0;
    }
    if (turn->trades++ == 0) {
        turn->first_ns = s->report.ns;
        turn->begins_close = turn->follows_rival && are_close(&turn->last, s);
        turn->has_shared_venue = false;
    }
    turn->has_shared_venue = turn->has_shared_venue || may_report(t, rival->feed, s->venue);
    turn->last = *s;
    return e;
}

/* Judges the oldest sale. One with a twin is a trade of both rivals, and so ends their turn. */
static int judge(struct twins *t)
{
    const struct sale *s = &t->at[t->oldest++ - t->base];
    const struct feed *f = feed_of(t, s);
    int e = note_original(t, s);

    for (uint32_t i = 0; e == 0 && i < f->rivals; i++) {
        struct turn *turn = &t->turn[f->rival[i].rivalry];

        if ((s->twins >> i & 1) != 0) {
            turn->last = *s;
            turn->follows_rival = true;
            turn->trades = 0;
        } else if (!s->is_void) {
            e = take_turn(t, &f->rival[i], s);
        }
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
    return later->report.ns / NS_PER_MS - a->report.ns / NS_PER_MS <= 1 &&
           a->is_void == later->is_void && a->price == later->price && a->size == later->size &&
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

/* Returns 1 if s has a twin, 0 or an error. A rival that has its id otherwise is a doubt. Two twins
 * may both wait if they are of a day that is not compared, so s meets one of each rival. */
static int find_twin(struct twins *t, const struct sale *s)
{
    const struct sale *different = NULL;
    uint64_t link = s->previous, met = 0;

    for (unsigned i = 0; link > t->oldest && i < CHAIN_MAX; i++) {
        struct sale *other = &t->at[link - 1 - t->base];
        const uint64_t bit = other->id == s->id ? rival_bit(feed_of(t, other), s->report.feed) : 0;

        link = other->previous;
        if ((bit & ~other->twins) == 0 || !may_share_venue(t, other->venue, s->venue))
            continue;
        if (!are_twins(other, s)) {
            different = other;
            continue;
        }
        const uint64_t rival = rival_bit(feed_of(t, s), other->report.feed);
        const int e = (met & rival) == 0 ? t->to.on_twin(t->to.arg, other, s) : 0;

        if (e != 0)
            return e;
        other->twins |= (met & rival) == 0 ? bit : 0;
        met |= rival;
    }
    if (met != 0)
        return 1;
    return different != NULL ? t->to.on_doubt(t->to.arg, different->report, s->report) : 0;
}

static int keep(struct twins *t, const struct sale *s)
{
    const uint64_t waiting = t->next - t->oldest;

    if (waiting == QUERY_GROUPS_MAX)
        return -E2BIG;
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

int twins_take(struct twins *t, struct sale *s)
{
    const struct samples *samples = &t->samples[feed_of(t, s)->symbol];
    int e = 0;

    assert(feed_of(t, s)->has_neighbour);
    while (e == 0 && t->oldest < t->next &&
           s->report.ns - t->at[t->oldest - t->base].report.ns >= FEEDS_NEAR_NS)
        e = judge(t);
    note_venue(&t->venues[s->report.feed], s->venue);
    s->previous = t->bucket[s->id % BUCKETS];
    if (e == 0 && s->id != 0)
        e = find_twin(t, s);
    if (e != 0)
        return MIN(e, 0);
    const uint64_t key = echo_key(s);

    return check_echo(t, &samples->earlier, s, key)
               ?: check_echo(t, &samples->latest, s, key) ?: keep(t, s);
}
