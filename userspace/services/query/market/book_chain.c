/*
 * book_chain.c - rebuilds a book without numbers from the changes of several collectors, which may
 * have other times and batches. It chooses a last change, follows `previous_timestamp` back to a
 * snapshot or a remembered state, and applies that chain (docs/design/books.md).
 *
 * Memory:  16 bytes for each link of the chain, and up to 6 MB for the recent links.
 */
#include "query/market/book_private.h"

#include <assert.h>
#include <xxhash.h>

#include "base/alloc.h"

#define RECENT_MAX  16384u
#define RIVALS_MAX  8u
#define LINKS_MAX   (16u << 20) /* a longer chain stays doubtful */
#define ALIKE_MIN   2u /* so many equal links in a row show that two chains have the same batches */
#define ALIKE_MAX   16u /* no more are compared */
#define PRICE_WORDS 32u

/* A set of prices with one bit for each hash, so it may seem to have prices that it lacks. */
struct prices {
    uint64_t word[PRICE_WORDS];
};

/* A snapshot, or a change that names the one before it. */
struct link {
    uint64_t time_ns;
    uint64_t name_ns;     /* by which the next change names it */
    uint64_t previous_ns; /* a snapshot has its own name here */
    uint64_t hash;        /* of its levels */
    uint64_t record_ns;
    struct prices prices; /* that a change names */
    struct link *before;  /* as of link_before(), once the link is traced */
    bool is_snapshot, is_traced;
    bool is_marked; /* its collector has said that the chain ends here */
};

struct chain {
    struct rebuilding book;
    struct link *recent; /* of all collectors, the latest first */
    size_t recent_n, recent_room;
    struct prices unlinked; /* of recent events that are no links, such as further parts */
    uint64_t mark_ns;       /* of the mark of an interruption that was read last */
    struct step {
        uint64_t time_ns, place;
    } * step; /* the links that are yet to be applied, the latest first */
    size_t steps, steps_room;
    enum { CHAIN_OPEN, CHAIN_ROOTED, CHAIN_BROKEN } state;
    uint64_t wanted_ns;           /* on the way back: the name of the next link */
    uint64_t seen_ns, applied_ns; /* on the way forward: the stamps of the last such changes */
    struct prices applied;        /* of the last link and its branches; all for a snapshot */
};

/* Returns a link with the name 0 for an event that is none. */
static struct link link_of(const struct book_event *e, uint64_t time_ns)
{
    struct link l = { time_ns, .previous_ns = book_event_previous_ns(e),
                      .is_snapshot = e->is_snapshot };

    if (book_event_is_provisional(e))
        return l;
    if (e->is_snapshot)
        l.name_ns = l.previous_ns = l.previous_ns ?: time_ns;
    else if (l.previous_ns != 0)
        l.name_ns = e->venue_ns ?: time_ns;
    return l;
}

/* Hashes the event's prices with their sizes: those in the state, or without one the event's. */
static uint64_t levels_hash(const struct book_event *e, const struct book_state *state)
{
    struct wire rest = e->detail;
    enum book_side side;
    struct level l;
    uint64_t hash = 0;

    while (book_event_next_level(e, &rest, &side, &l)) {
        const __int128 pair[] = { l.price, state != NULL
                                               ? levels_size_at(&state->side[side], l.price)
                                               : levels_size_of(&l) };

        hash = XXH3_64bits_withSeed(pair, sizeof pair, hash + side);
    }
    return hash;
}

static void prices_add(struct prices *p, const struct book_event *e)
{
    struct wire rest = e->detail;
    enum book_side side;
    struct level l;

    while (book_event_next_level(e, &rest, &side, &l)) {
        const uint64_t hash = XXH3_64bits_withSeed(&l.price, sizeof l.price, side);

        p->word[hash / 64 % PRICE_WORDS] |= 1ull << hash % 64;
    }
}

static bool prices_overlap(const struct prices *p, const struct book_event *e)
{
    struct prices named = { 0 };

    prices_add(&named, e);
    for (unsigned i = 0; i < PRICE_WORDS; i++)
        if ((p->word[i] & named.word[i]) != 0)
            return true;
    return false;
}

/* --- the last link ---------------------------------------------------------------------------- */

static int on_recent(void *arg, const struct event_out *event)
{
    struct chain *c = arg;
    struct book_event e;

    if (c->recent_n > 0 && event->time_ns + 2 * BOOK_SKEW_NS < c->recent[0].time_ns)
        return 1;
    if (!book_belongs(&c->book, event, &e))
        return 0;
    struct link l = link_of(&e, event->time_ns);

    if (book_event_interrupts(&e))
        c->mark_ns = l.time_ns;
    if (!e.is_snapshot)
        prices_add(l.name_ns != 0 ? &l.prices : &c->unlinked, &e);
    if (l.name_ns == 0)
        return 0;
    if (!ALLOC_GROW(c->recent, c->recent_room, c->recent_n + 1))
        return -ENOMEM;
    l.hash = levels_hash(&e, NULL);
    l.record_ns = event->record_ns;
    l.is_marked = l.time_ns == c->mark_ns;
    c->recent[c->recent_n++] = l;
    return c->recent_n == RECENT_MAX;
}

/* Returns the recent link that this one names, or NULL. */
static struct link *link_before(const struct chain *c, struct link *l)
{
    for (struct link *other = l + 1; other < c->recent + c->recent_n; other++)
        if (other->name_ns == l->previous_ns && other->time_ns < l->time_ns)
            return other;
    return NULL;
}

/* Connects the recent links of a chain. Returns the earliest. */
static const struct link *chain_trace(const struct chain *c, struct link *last)
{
    for (struct link *l = last;; l = l->before) {
        l->is_traced = true;
        l->before = link_before(c, l);
        if (l->before == NULL)
            return l;
    }
}

/* Do the same changes lead to both links? */
static bool is_alike(const struct link *a, const struct link *b)
{
    unsigned n = 0;

    for (; n < ALIKE_MAX && a != NULL && b != NULL; n++, a = a->before, b = b->before)
        if (a->hash != b->hash)
            return n >= ALIKE_MIN && (a->is_snapshot || b->is_snapshot);
    return n >= ALIKE_MIN;
}

/* Has the chain of `last` the changes with which the chain of `other` ends? */
static bool has_changes_of(const struct link *last, const struct link *other)
{
    for (const struct link *l = last; l != NULL; l = l->before)
        if (is_alike(l, other))
            return true;
    return false;
}

/* May the chain of `last` have named all prices of the change `other`, in whichever batches? */
static bool has_prices_of(const struct chain *c, const struct link *last, const struct link *other)
{
    for (unsigned i = 0; i < PRICE_WORDS; i++) {
        uint64_t lacking = other->prices.word[i] & ~c->unlinked.word[i];

        for (const struct link *l = last; l != NULL && lacking != 0; l = l->before)
            lacking &= ~l->prices.word[i];
        if (lacking != 0)
            return false;
    }
    return true;
}

static bool has_name(const struct link *last, uint64_t name_ns)
{
    for (const struct link *l = last; l != NULL; l = l->before)
        if (l->name_ns == name_ns)
            return true;
    return false;
}

/* The recent links of one chain. */
struct span {
    const struct link *first, *last;
};

/* Is it known that `other` has not come as far as `chosen`? Prices cannot show that if `other`
 * begins with a snapshot of its own that is late enough to have the chosen chain's last change. */
static bool is_behind(const struct chain *c, struct span other, struct span chosen)
{
    const bool is_branch = other.first == chosen.first;

    if (has_name(chosen.last, other.last->name_ns) ||
        (has_changes_of(chosen.last, other.last) && !has_changes_of(other.last, chosen.last)))
        return true;
    if (!is_branch && other.first->is_snapshot &&
        other.first->time_ns + BOOK_SKEW_NS >= chosen.last->time_ns)
        return false;
    return !has_prices_of(c, other.last, chosen.last) &&
           (is_branch || has_prices_of(c, chosen.last, other.last));
}

/* Has the chain of `last` come further than `chosen`? Changes may repeat themselves, so the two
 * must have run side by side, and only one may lead. */
static bool is_ahead(const struct link *last, struct span chosen)
{
    return has_changes_of(last, chosen.last) && !has_changes_of(chosen.last, last) &&
           last->before != NULL && last->before->time_ns > chosen.first->time_ns;
}

/* Takes the latest link, unless its collector only has later stamps, and another has come further.
 * *ret_rival gets the end of a chain of which it is unknown whether it leads, or NULL. */
static const struct link *last_choose(const struct chain *c, const struct link **ret_rival)
{
    const struct span latest = { chain_trace(c, c->recent), c->recent };
    struct span chosen = latest, rival[RIVALS_MAX];
    unsigned rivals = 0;

    for (struct link *l = c->recent; l < c->recent + c->recent_n && rivals < RIVALS_MAX; l++) {
        if (l->is_traced || l->time_ns + BOOK_SKEW_NS < latest.last->time_ns)
            continue;
        const struct span other = { chain_trace(c, l), l };

        rival[rivals++] = other;
        if (is_ahead(l, chosen))
            chosen = other;
    }
    *ret_rival = NULL;
    for (const struct span *s = rival; s < rival + rivals && *ret_rival == NULL; s++)
        if (s->last != chosen.last && !s->last->is_marked && !is_behind(c, *s, latest) &&
            !is_behind(c, *s, chosen))
            *ret_rival = s->last;
    return chosen.last;
}

/* --- back to a snapshot ----------------------------------------------------------------------- */

static int on_earlier(void *arg, const struct event_out *event)
{
    struct chain *c = arg;
    struct book_event e;

    if (c->steps == LINKS_MAX || event->time_ns + BOOK_SKEW_NS < c->wanted_ns) {
        c->state = CHAIN_BROKEN;
        return 1;
    }
    if (!book_belongs(&c->book, event, &e))
        return 0;
    const struct link l = link_of(&e, event->time_ns);

    if (l.name_ns != c->wanted_ns || (c->steps > 0 && l.time_ns == c->step[c->steps - 1].time_ns))
        return 0;
    if (!ALLOC_GROW(c->step, c->steps_room, c->steps + 1))
        return -ENOMEM;
    c->step[c->steps++] = (struct step){ l.time_ns, event_place(event) };
    c->wanted_ns = l.previous_ns;
    if (l.is_snapshot)
        c->state = CHAIN_ROOTED;
    return l.is_snapshot;
}

/* Goes back from one remembered state to the next, since a state may be of another chain. */
static int root_find(struct chain *c, const struct link *last)
{
    struct rebuilding *r = &c->book;
    uint64_t to_ns = last->time_ns + 1;

    c->wanted_ns = last->name_ns;
    while (c->state == CHAIN_OPEN) {
        int e = book_recall(r, to_ns - 1);
        const struct book_facts facts = r->state.facts;

        if (e == 0)
            e = book_read(r, r->query.from_ns, to_ns, true, on_earlier, c);
        if (e != 0)
            return e;
        r->state.facts = facts; /* the state must not know of later events */
        to_ns = r->query.from_ns;
        if (c->state == CHAIN_ROOTED) {
            book_state_fini(&r->state);
            r->query.from_ns = c->step[c->steps - 1].time_ns;
        } else if (to_ns == 0) {
            c->state = CHAIN_BROKEN;
        } else if (c->state == CHAIN_OPEN && facts.link_ns == c->wanted_ns) {
            c->state = CHAIN_ROOTED;
        }
    }
    return 0;
}

/* --- forward ---------------------------------------------------------------------------------- */

static int link_apply(struct chain *c, const struct event_out *event, uint64_t name_ns)
{
    struct book_facts *f = &c->book.state.facts;
    int e;

    f->link_ns = 0; /* the way back has checked the link */
    e = book_apply(&c->book, event);
    f->link_ns = name_ns;
    c->seen_ns = c->applied_ns = event->time_ns;
    return e;
}

/* Takes a change that names another, and is no link of the chain. */
static int other_change_take(struct chain *c, const struct event_out *event,
                             const struct book_event *e, const struct link *l)
{
    const struct book_state *state = &c->book.state;

    if (l->time_ns == c->applied_ns) {
        /* The next link may mean either change of this stamp, so both must give the same book.
         * Batches that end with the same change share a price; others only share the stamp. */
        const uint64_t hash = levels_hash(e, state);
        const int result = link_apply(c, event, state->facts.link_ns);

        if (hash != levels_hash(e, state) || !prices_overlap(&c->applied, e))
            c->state = CHAIN_BROKEN;
        return result;
    }
    /* The next link either repeats a change that branches off here, or has missed it. */
    if (c->steps == 0 || l->previous_ns != state->facts.link_ns)
        return 0;
    prices_add(&c->applied, e);
    return link_apply(c, event, l->name_ns);
}

/* An event that names no change belongs to the link with its stamp, as a further part does. A
 * change without a time of its own is stamped a nanosecond after the one before it. */
static int event_take(void *arg, const struct event_out *event)
{
    struct chain *c = arg;
    const uint64_t seen_ns = c->seen_ns;
    struct book_event e;

    (void)book_event_read(&e, event);
    const struct link l = link_of(&e, event->time_ns);

    book_facts_note(&c->book.state.facts, event);
    if (book_event_interrupts(&e)) {
        /* A mark has the stamp of its collector's last change. */
        const bool is_of_other_chain = l.time_ns == seen_ns && seen_ns > c->applied_ns;

        return is_of_other_chain ? 0 : book_apply(&c->book, event);
    }
    c->seen_ns = l.time_ns;
    if (e.sequence != 0 || (l.name_ns == 0 && l.time_ns > seen_ns + 1)) {
        c->state = CHAIN_BROKEN;
        return 0;
    }
    if (l.name_ns != 0)
        return l.is_snapshot ? 0 : other_change_take(c, event, &e, &l);
    if (l.time_ns > c->applied_ns + 1)
        return 0;
    c->applied_ns = l.time_ns;
    return book_apply(&c->book, event);
}

/* Applies a link of the chain at once, and the other events of its stamp after it. */
static int on_event(void *arg, const struct event_out *event)
{
    struct chain *c = arg;
    struct rebuilding *r = &c->book;
    struct book_event e;
    int result = 0;

    if (r->moment.n > 0 && r->moment.event[0].out.time_ns != event->time_ns)
        result = book_moment_give(&r->moment, event_take, c);
    if (result < 0 || c->state == CHAIN_BROKEN)
        return result ?: 1;
    if (!book_belongs(r, event, &e) || book_event_is_provisional(&e))
        return 0;
    if (c->steps == 0 || c->step[c->steps - 1].place != event_place(event))
        return book_moment_add(&r->moment, event);
    const struct link l = link_of(&e, event->time_ns);

    assert(l.is_snapshot || r->state.facts.snapshot.index != 0); /* invariant 7 */
    assert(l.time_ns >= c->applied_ns);
    if (l.previous_ns == r->state.facts.link_ns)
        book_remember(r, l.time_ns);
    c->steps--;
    memset(&c->applied, l.is_snapshot ? 0xff : 0, sizeof c->applied);
    prices_add(&c->applied, &e);
    return link_apply(c, event, l.name_ns);
}

static struct chain chain_begin(const struct rebuilding *r)
{
    static const char key[] = "chain";

    return (struct chain){ .book = book_attempt_begin(r, key, sizeof key) };
}

/* Rebuilds the book from the chain that ends with `last`. The chain is rooted if that succeeds. */
static int chain_apply(struct chain *c, const struct link *last)
{
    struct rebuilding *r = &c->book;
    int e = root_find(c, last);

    if (e == 0 && c->state == CHAIN_ROOTED)
        e = book_read(r, r->query.from_ns, r->query.to_ns, false, on_event, c);
    if (e == 0)
        e = book_moment_give(&r->moment, event_take, c);
    if (c->steps > 0)
        c->state = CHAIN_BROKEN;
    free(c->step);
    c->step = NULL;
    return e;
}

/* --- a chain that may have ended -------------------------------------------------------------- */

/* The search for the change that continues a chain after the asked time. */
struct sequel {
    struct rebuilding *book;
    uint64_t name_ns;
    uint64_t first_ns; /* of the next change of any collector */
    bool is_found;
};

static int on_later(void *arg, const struct event_out *event)
{
    struct sequel *s = arg;
    struct book_event e;

    if (!book_belongs(s->book, event, &e) || e.is_snapshot || book_event_previous_ns(&e) == 0)
        return 0;
    s->first_ns = s->first_ns ?: event->time_ns;
    s->is_found = book_event_previous_ns(&e) == s->name_ns;
    return s->is_found || event->time_ns > s->first_ns + BOOK_SKEW_NS;
}

/* Has the link only just arrived, so that the next one may be on its way? */
static bool is_fresh(const struct rebuilding *r, const struct link *l)
{
    const uint64_t now_ns = r->market->request->as_of_ns ?: clock_unix_ns();

    return r->query.to_ns > l->record_ns && now_ns < l->record_ns + BOOK_SKEW_NS;
}

/* Breaks the chain if it does not go on after `last`, and the rival gives another book. Either
 * collector may then be the one that was killed. */
static int rival_check(const struct rebuilding *r, struct chain *c, const struct link *last,
                       const struct link *rival)
{
    struct sequel sequel = { &c->book, .name_ns = last->name_ns };
    struct chain other = chain_begin(r);
    int e = book_read(&c->book, r->query.to_ns, UINT64_MAX, false, on_later, &sequel);

    if (e != 0 || sequel.is_found || is_fresh(r, last))
        return e;
    e = chain_apply(&other, rival);
    if (other.state != CHAIN_ROOTED || !book_states_are_equal(&c->book.state, &other.book.state))
        c->state = CHAIN_BROKEN;
    book_attempt_end(&c->book, &other.book, false);
    return e;
}

int book_chain_rebuild(struct rebuilding *r)
{
    struct chain c = chain_begin(r);
    int e = book_read(&c.book, 0, r->query.to_ns, true, on_recent, &c);

    if (e == 0 && c.recent_n > 0) {
        const struct link *rival;
        const struct link *last = last_choose(&c, &rival);

        e = chain_apply(&c, last);
        if (e == 0 && c.state == CHAIN_ROOTED && rival != NULL)
            e = rival_check(r, &c, last, rival);
    }
    book_attempt_end(r, &c.book, e == 0 && c.state == CHAIN_ROOTED);
    free(c.recent);
    return e;
}
