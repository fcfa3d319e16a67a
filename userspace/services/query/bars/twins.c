/*
 * twins.c - keeps each trade for FEEDS_NEAR_NS, in which a twin can find it by its id. Then it
 * follows the turns in which two rivals have reported their other trades.
 */
#include "query/bars/twins.h"

#include <assert.h>

#include "base/alloc.h"
#include "base/compare.h"
#include "net/trades/trade_exchanges.h"

#define BUCKETS     65536u
#define CHAIN_MAX   1024u /* of trades that are looked at, if a feed gives all the same id */
#define VENUES_MAX  32u   /* a feed with more may have any */
#define CREDIT_MAX  8     /* so twins vouch only for the few trades around them */
#define NUMBERS_GAP 100u  /* at most, between neighbouring trades of one numbering */

/* Two trades that may be one. */
struct doubt {
    struct report one, other;
    bool exists;
};

/* The consecutive trades without twins that one of two rivals has had last. */
struct turn {
    struct sale last;
    uint64_t first_ns;
    uint64_t trades; /* 0: there is no turn */
    /* A twin adds 1 to the credit, and a suspicious change of turns takes 1. Such a change is open
     * until the credit is positive, and is then excused. */
    int credit;
    struct doubt open, excused;
    bool follows_rival;    /* the rival has had a trade before it */
    bool begins_close;     /* to that trade */
    bool has_shared_venue; /* the rival may report the venue of one of its trades */
    bool has_had_brief;    /* one of the two has had a brief turn before */
    bool may_alternate;
};

struct venues {
    uint32_t n, at[VENUES_MAX];
};

struct kept_id {
    uint64_t id, values, ns; /* values: a hash of the price and size */
    uint32_t feed, venue;
    uint32_t previous; /* in its bucket, plus 1 */
};

/* The trades with equal ids in two feeds that follow one another. */
struct vote {
    struct doubt echo;
    int64_t lead; /* of echoes, over different trades with the same id */
};

struct twins {
    struct feeds *feeds;
    struct twins_listener to;
    struct venues *venues; /* of each feed, so far */
    struct turn *turn;     /* of each rivalry */
    /* The sales from `oldest` to `next` wait. They are numbered from 0, and at[0] is `base`. */
    struct sale *at;
    uint64_t base, oldest, next;
    uint32_t room;
    uint64_t bucket[BUCKETS]; /* the number of its last sale, plus 1 */
    /* The search for echoes. */
    struct kept_id *kept;
    uint32_t *kept_bucket, kept_n, kept_room;
    struct names pairs; /* of feeds; their numbers are those of the votes */
    struct vote *vote;
    uint32_t votes_room;
};

/* Turns tell nothing about feeds of two days, or of sources whose senders leave out each other's
 * trades. */
static bool may_alternate(const struct feeds *f, const struct feed *a, const struct feed *b)
{
    return feeds_day(a) != feeds_day(b) ||
           trade_sources_are_matched(f->names.at[a->source].text, f->names.at[b->source].text);
}

struct twins *twins_open(struct feeds *f, struct twins_listener to)
{
    struct twins *t = calloc(1, sizeof *t);

    if (t == NULL)
        return NULL;
    t->feeds = f;
    t->to = to;
    t->venues = calloc(f->n, sizeof *t->venues);
    t->turn = calloc(f->rivalries + 1, sizeof *t->turn);
    if (t->venues != NULL && t->turn != NULL)
        return t;
    twins_close(t);
    return NULL;
}

void twins_close(struct twins *t)
{
    if (t == NULL)
        return;
    twins_end_round(t);
    names_fini(&t->pairs);
    free(t->vote);
    free(t->kept);
    free(t->venues);
    free(t->turn);
    free(t->at);
    free(t);
}

static struct feed *feed_of(const struct twins *t, const struct sale *s)
{
    return &t->feeds->at[s->report.feed];
}

static bool may_share_venue(const struct twins *t, uint32_t venue, uint32_t other)
{
    return feeds_may_share_venue(&t->feeds->names, venue, other);
}

static bool are_alike(const struct sale *a, const struct sale *b)
{
    return a->price == b->price && a->size == b->size;
}

/* Lets d stand for these two trades, too. */
static void note_doubt(const struct twins *t, struct doubt *d, struct report one,
                       struct report other)
{
    if (!d->exists ||
        (!times_have(t->to.asked, d->one.ns) && !times_have(t->to.asked, d->other.ns)))
        *d = (struct doubt){ one, other, true };
}

static int raise_doubt(const struct twins *t, struct doubt *d)
{
    const bool exists = d->exists;

    d->exists = false;
    return exists ? t->to.on_doubt(t->to.arg, d->one, d->other) : 0;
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

/* Does the rival's trade s, which ends this turn, look like a copy of one of its last trades?
 * `first` is the first sale with the timestamp of s. */
static bool repeats(const struct twins *t, const struct turn *turn, const struct sale *s,
                    const struct sale *first)
{
    const struct sale *last = &turn->last;
    const uint64_t bit = feeds_rival_bit(feed_of(t, last), s->report.feed);

    for (const struct sale *at = s - MIN(s - first, CHAIN_MAX); at < s; at++)
        if (at->report.feed == last->report.feed && (at->twins & bit) == 0 && are_alike(at, s))
            return true;
    return are_alike(last, s) && s->report.ns - last->report.ns < FEEDS_NEAR_NS &&
           turn->trades <= 2;
}

/* Does the rival's trade s end a turn of less than a second, which has followed one of its own? */
static bool is_brief(const struct twins *t, const struct turn *turn, const struct sale *s)
{
    return turn->follows_rival && turn->last.report.ns - turn->first_ns < FEEDS_NEAR_NS &&
           (turn->has_shared_venue || may_report(t, turn->last.report.feed, s->venue));
}

static void add_credit(const struct twins *t, struct turn *turn, int credit)
{
    turn->credit = MIN(turn->credit + credit, CREDIT_MAX);
    if (turn->credit > 0 && turn->open.exists)
        note_doubt(t, &turn->excused, turn->open.one, turn->open.other);
    turn->open.exists &= turn->credit <= 0;
}

/* Weighs the change of turns that the rival's trade s makes. */
static int end_turn(const struct twins *t, struct turn *turn, const struct sale *s,
                    const struct sale *first)
{
    const struct sale *last = &turn->last;
    const bool brief = is_brief(t, turn, s), one_venue = may_share_venue(t, last->venue, s->venue);
    const bool is_repeat = one_venue && repeats(t, turn, s, first);
    const uint64_t gap = MAX(s->number, last->number) - MIN(s->number, last->number);
    const bool are_numbered =
        last->number != 0 && s->number != 0 && gap <= NUMBERS_GAP + (uint64_t)(s - first);
    const bool continues = are_numbered && s->number == last->number + 1;
    /* A backup feed may stand in for one rare trade, but not twice, and not within a minute. */
    const bool is_suspicious =
        is_repeat || (one_venue && s->report.ns == last->report.ns && !continues) ||
        (brief && (turn->has_had_brief || turn->begins_close || are_close(last, s)));

    turn->has_had_brief |= brief;
    turn->follows_rival = true;
    turn->trades = 0;
    if (!is_suspicious)
        return 0;
    /* Twins do not excuse trades without ids, or with ids of different magnitudes. Equal trades
     * even need nearby numbers. */
    if (last->id == 0 || s->id == 0 ||
        (!are_numbered && (is_repeat || gap > MIN(s->number, last->number))))
        return t->to.on_doubt(t->to.arg, last->report, s->report);
    note_doubt(t, &turn->open, last->report, s->report);
    add_credit(t, turn, -1);
    if (turn->credit > -CREDIT_MAX)
        return 0;
    turn->credit = 0;
    return raise_doubt(t, &turn->open);
}

/* Takes a sale that has no twin in this rival. */
static int take_turn(struct twins *t, const struct rival *rival, const struct sale *s,
                     const struct sale *first)
{
    struct feed *own = feed_of(t, s), *other = &t->feeds->at[rival->feed];
    struct turn *turn = &t->turn[rival->rivalry];
    int e = 0;

    own->has_lone_id |= s->id != 0 && feeds_day(own) == feeds_day(other);
    if (turn->first_ns == 0)
        turn->may_alternate = may_alternate(t->feeds, own, other);
    if (turn->trades > 0 && turn->last.report.feed != s->report.feed && !turn->may_alternate)
        e = end_turn(t, turn, s, first);
    if (turn->trades++ == 0) {
        turn->first_ns = s->report.ns;
        turn->begins_close = turn->follows_rival && are_close(&turn->last, s);
        turn->has_shared_venue = false;
    }
    turn->has_shared_venue = turn->has_shared_venue || may_report(t, rival->feed, s->venue);
    turn->last = *s;
    return e;
}

/* A sale with a twin is a trade of both rivals, and so ends their turn of an earlier timestamp. */
static void share_turn(const struct twins *t, const struct rival *rival, const struct sale *s)
{
    struct turn *turn = &t->turn[rival->rivalry];
    const struct feed *other = &t->feeds->at[rival->feed];

    if (turn->trades == 0 || turn->last.report.ns < s->report.ns) {
        turn->last = *s;
        turn->follows_rival = true;
        turn->trades = 0;
    }
    add_credit(t, turn, 1);
    for (const struct rival *third = other->rival; third < other->rival + other->rivals; third++)
        if (third->feed > rival->feed && (feeds_rival_bit(feed_of(t, s), third->feed) & s->twins))
            add_credit(t, &t->turn[third->rivalry], 1); /* its two twins are twins, too */
}

static int by_number(const void *a, const void *b)
{
    const struct sale *x = a, *y = b;

    return COMPARE(x->symbol, y->symbol) ?: COMPARE(x->number, y->number)
        ?: COMPARE(x->report.index, y->report.index) ?: COMPARE(x->report.slot, y->report.slot);
}

/* Judges the sales of the oldest timestamp in the order of their ids, because the order of the log
 * tells only which feed was stored first. */
static int judge(struct twins *t)
{
    struct sale *const first = &t->at[t->oldest - t->base], *end = first;
    int e = 0;

    for (; t->oldest < t->next && end->report.ns == first->report.ns; end++)
        t->oldest++;
    if (end - first > 1)
        qsort(first, (size_t)(end - first), sizeof *first, by_number);
    for (const struct sale *s = first; s < end; s++) {
        const struct feed *f = feed_of(t, s);

        for (uint32_t i = 0; e == 0 && i < f->rivals; i++) {
            if ((s->twins >> i & 1) != 0)
                share_turn(t, &f->rival[i], s);
            else if (!s->is_void && times_have(t->to.judged, s->report.ns))
                e = take_turn(t, &f->rival[i], s, first);
        }
    }
    return e;
}

int twins_end(struct twins *t)
{
    int e = 0;

    while (e == 0 && t->oldest < t->next)
        e = judge(t);
    for (uint32_t i = 0; e == 0 && i < t->feeds->rivalries; i++)
        e = raise_doubt(t, &t->turn[i].open);
    return e;
}

/* --- twins ------------------------------------------------------------------------------------ */

/* The times may differ as those of a stream and its daily file do (docs/design/trades.md). */
static bool are_twins(const struct sale *a, const struct sale *later)
{
    return later->report.ns / NS_PER_MS - a->report.ns / NS_PER_MS <= 1 &&
           a->is_void == later->is_void && are_alike(a, later) &&
           (a->currency == later->currency || a->currency == 0 || later->currency == 0);
}

/* Returns 1 if s has a twin, 0 or an error. A rival that has its id otherwise is a doubt. Two twins
 * may both wait if they are of a day that is not compared, so s meets one of each rival. */
static int find_twin(struct twins *t, const struct sale *s)
{
    const struct sale *different = NULL;
    uint64_t link = s->previous, met = 0;

    for (unsigned i = 0; link > t->oldest && i < CHAIN_MAX; i++) {
        struct sale *other = &t->at[link - 1 - t->base];
        const uint64_t bit =
            other->id == s->id ? feeds_rival_bit(feed_of(t, other), s->report.feed) : 0;

        link = other->previous;
        if ((bit & ~other->twins) == 0 || !may_share_venue(t, other->venue, s->venue))
            continue;
        if (!are_twins(other, s)) {
            different = other;
            continue;
        }
        const uint64_t rival = feeds_rival_bit(feed_of(t, s), other->report.feed);
        const int e = (met & rival) == 0 ? t->to.on_twin(t->to.arg, other, s) : 0;

        if (e != 0)
            return e;
        other->twins |= (met & rival) == 0 ? bit : 0;
        met |= rival;
    }
    if (met != 0 || different == NULL || !times_have(t->to.judged, different->report.ns) ||
        !times_have(t->to.judged, s->report.ns))
        return met != 0;
    return t->to.on_doubt(t->to.arg, different->report, s->report);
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
    int e = 0;

    assert(feed_of(t, s)->has_neighbour);
    while (e == 0 && t->oldest < t->next &&
           s->report.ns - t->at[t->oldest - t->base].report.ns >= FEEDS_NEAR_NS)
        e = judge(t);
    note_venue(&t->venues[s->report.feed], s->venue);
    s->previous = t->bucket[s->id % BUCKETS];
    if (e == 0 && s->id != 0)
        e = find_twin(t, s);
    return e != 0 ? MIN(e, 0) : keep(t, s);
}

/* --- echoes ----------------------------------------------------------------------------------- */

static uint64_t values_of(const struct sale *s)
{
    const __int128 values[] = { s->price, (__int128)s->size };

    return XXH3_64bits(values, sizeof values);
}

/* Each day has its own bucket, because ids may restart daily. */
static uint32_t *bucket_of(const struct twins *t, uint64_t id, uint64_t day)
{
    return &t->kept_bucket[(id + day) % TWINS_IDS_MAX];
}

int twins_keep_id(struct twins *t, const struct sale *s)
{
    const uint64_t ns = s->report.ns;

    if (s->id == 0 || s->is_void)
        return 0;
    if (t->kept_n >= TWINS_IDS_MAX && ns > t->kept[t->kept_n - 1].ns)
        return -ENOSPC;
    if (t->kept_n == TWINS_IDS_MAX + QUERY_GROUPS_MAX)
        return -E2BIG;
    t->kept_bucket = t->kept_bucket ?: calloc(TWINS_IDS_MAX, sizeof *t->kept_bucket);
    if (t->kept_bucket == NULL || !ALLOC_GROW(t->kept, t->kept_room, t->kept_n + 1))
        return -ENOMEM;
    uint32_t *bucket = bucket_of(t, s->id, ns / FEEDS_DAY_NS);

    t->kept[t->kept_n] =
        (struct kept_id){ s->id, values_of(s), ns, s->report.feed, s->venue, *bucket };
    *bucket = ++t->kept_n;
    return 0;
}

struct times twins_kept(const struct twins *t)
{
    return t->kept_n > 0 ? (struct times){ t->kept[0].ns, t->kept[t->kept_n - 1].ns + 1 }
                         : (struct times){ 0 };
}

/* Judges two trades that have the same id at different times. Between feeds that run at the same
 * time, one echo is a doubt, and one difference shows that their twins were accidents. Feeds that
 * follow one another may have begun their ids anew, so there an echo can be outvoted. */
static int meet(struct twins *t, const struct kept_id *k, const struct sale *s)
{
    const struct feed *a = &t->feeds->at[k->feed], *b = feed_of(t, s);
    const struct report kept = { .ns = k->ns, .feed = k->feed };
    const uint32_t pair[] = { k->feed, s->report.feed }, known = t->pairs.n;
    const bool is_echo = k->values == values_of(s);

    if (feeds_day(a) == feeds_day(b) && minutes_meet(a->minutes, b->minutes)) {
        const struct minutes shared = minutes_within(a->minutes, b->minutes);
        int e = 0;

        for (const struct rival *r = a->rival; !is_echo && r < a->rival + a->rivals; r++)
            if (r->feed == s->report.feed)
                e = raise_doubt(t, &t->turn[r->rivalry].excused);
        if (e != 0 || shared.end - shared.first > 1) /* a takeover may lie within one minute */
            return is_echo ? t->to.on_doubt(t->to.arg, kept, s->report) : e;
    }
    const int64_t i = known < FEEDS_MAX ? names_get(&t->pairs, 0, pair, sizeof pair) : -E2BIG;

    if (i < 0 || !ALLOC_GROW(t->vote, t->votes_room, t->pairs.n))
        return i < 0 ? (int)i : -ENOMEM;
    if (i == known)
        t->vote[i] = (struct vote){ 0 };
    t->vote[i].lead += is_echo ? 1 : -1;
    if (is_echo)
        note_doubt(t, &t->vote[i].echo, kept, s->report);
    return 0;
}

bool twins_may_have_kept(const struct twins *t, uint64_t id, uint64_t ns)
{
    const uint64_t day = ns / FEEDS_DAY_NS;

    return (*bucket_of(t, id, day - 1) | *bucket_of(t, id, day) | *bucket_of(t, id, day + 1)) != 0;
}

int twins_look_up(struct twins *t, const struct sale *s)
{
    const uint64_t ns = s->report.ns;
    const struct times around = times_widened((struct times){ ns, ns + 1 }, FEEDS_ECHO_NS);
    int e = 0;

    if (s->id == 0 || s->is_void)
        return 0;
    for (uint64_t day = around.from_ns / FEEDS_DAY_NS; day <= around.to_ns / FEEDS_DAY_NS; day++) {
        uint32_t link = *bucket_of(t, s->id, day);

        for (unsigned i = 0; e == 0 && link > 0 && i < CHAIN_MAX; i++) {
            const struct kept_id *k = &t->kept[link - 1];

            link = k->previous;
            if (k->id == s->id && times_have(around, k->ns) &&
                MAX(ns, k->ns) - MIN(ns, k->ns) >= FEEDS_NEAR_NS &&
                t->feeds->at[k->feed].source != feed_of(t, s)->source &&
                may_share_venue(t, k->venue, s->venue))
                e = meet(t, k, s);
        }
    }
    return e;
}

void twins_end_round(struct twins *t)
{
    free(t->kept_bucket);
    t->kept_bucket = NULL;
    t->kept_n = 0;
}

/* A vote counts only if all ids of the feed were kept. */
int twins_end_search(struct twins *t)
{
    int e = 0;

    for (struct vote *v = t->vote; e == 0 && v < t->vote + t->pairs.n; v++)
        if (v->lead >= 0 || !times_have_day(t->to.judged, v->echo.one.ns))
            e = raise_doubt(t, &v->echo);
    return e;
}
