/*
 * bar_set.c - keeps bars in a hash table, and decides which prices open and close them.
 *
 * A price that counts only as the day's first one, or after one of the same venue, has to wait
 * until all others are known, because segments may overlap in time.
 */
#include "query/bars/bar_set.h"

#include <errno.h>

#include "base/alloc.h"
#include "query/bars/conditions.h"
#include "query/engine/query.h"

struct bar_waiting {
    struct bar_price price;
    uint32_t bar, rule;
};

void bar_set_fini(struct bar_set *s)
{
    free(s->at);
    free(s->order);
    free(s->slot);
    free(s->waiting);
    free(s->tied_close);
    names_fini(&s->tied);
    *s = (struct bar_set){ 0 };
}

static bool has_key(const struct bar *b, uint32_t symbol, uint64_t time_ns, bool is_before)
{
    return b->time_ns == time_ns && b->symbol == symbol && b->is_before == is_before;
}

static uint32_t *find_slot(const struct bar_set *s, uint32_t symbol, uint64_t time_ns,
                           bool is_before)
{
    const uint64_t key[] = { time_ns, symbol };
    uint32_t at = (uint32_t)(crc32c(0, key, sizeof key) * 0x9e3779b97f4a7c15ull >> 32);

    while (s->slot[at &= s->slots - 1] != 0 &&
           !has_key(&s->at[s->slot[at] - 1], symbol, time_ns, is_before))
        at++;
    return &s->slot[at];
}

static int grow_slots(struct bar_set *s)
{
    const uint32_t slots = s->slots > 0 ? 2 * s->slots : 256;
    uint32_t *slot = calloc(slots, sizeof *slot);

    if (slot == NULL)
        return -ENOMEM;
    free(s->slot);
    s->slot = slot;
    s->slots = slots;
    for (uint32_t i = 0; i < s->n; i++)
        *find_slot(s, s->at[i].symbol, s->at[i].time_ns, s->at[i].is_before) = i + 1;
    return 0;
}

int bar_set_get(struct bar_set *s, uint32_t symbol, uint64_t time_ns, bool is_before,
                struct bar **ret)
{
    if (s->n == 0 || !has_key(&s->at[s->last], symbol, time_ns, is_before)) {
        uint32_t *slot;

        if (2 * s->n >= s->slots && grow_slots(s) < 0)
            return -ENOMEM;
        slot = find_slot(s, symbol, time_ns, is_before);
        if (*slot == 0) {
            if (s->n == QUERY_GROUPS_MAX)
                return -E2BIG;
            if (!ALLOC_GROW(s->at, s->room, s->n + 1))
                return -ENOMEM;
            s->at[s->n] =
                (struct bar){ .time_ns = time_ns, .symbol = symbol, .is_before = is_before };
            *slot = ++s->n;
        }
        s->last = *slot - 1;
    }
    *ret = &s->at[s->last];
    return 0;
}

void bar_add_high_low(struct bar *b, __int128 high, __int128 low)
{
    if (!b->has_high_low || high > b->high)
        b->high = high;
    if (!b->has_high_low || low < b->low)
        b->low = low;
    b->has_high_low = true;
}

static bool is_earlier(const struct bar_price *a, const struct bar_price *b)
{
    if (a->ns != b->ns)
        return a->ns < b->ns;
    if (a->source == b->source && a->sequence != b->sequence)
        return a->sequence < b->sequence;
    return a->arrival < b->arrival;
}

static bool is_from_index(const struct bar_price *a, const struct bar_price *b)
{
    return a->source == BAR_SOURCE_INDEX || b->source == BAR_SOURCE_INDEX;
}

/* The close that this source had last in the bar, or zeros. */
static int find_tied(struct bar_set *s, const struct bar *b, uint32_t source,
                     struct bar_price **ret)
{
    const uint32_t key[] = { (uint32_t)(b - s->at), source }, known = s->tied.n;
    const int64_t number = names_get(&s->tied, 0, key, sizeof key);

    if (number < 0 || !ALLOC_GROW(s->tied_close, s->tied_room, s->tied.n))
        return -ENOMEM;
    *ret = &s->tied_close[number];
    if (number == known)
        **ret = (struct bar_price){ 0 };
    return number < QUERY_GROUPS_MAX ? 0 : -E2BIG;
}

/* The close goes to another source at the same timestamp, which may have had a later trade. */
static int pass_close(struct bar_set *s, struct bar *b, const struct bar_price *close)
{
    struct bar_price *tied;
    int e = 0;

    if (b->close.sequence != 0 && (e = find_tied(s, b, b->close.source, &tied)) == 0)
        *tied = b->close;
    b->close = *close;
    if (e == 0 && s->tied.n > 0 && (e = find_tied(s, b, close->source, &tied)) == 0 &&
        tied->ns == close->ns && tied->sequence > close->sequence)
        b->close = *tied;
    return e;
}

int bar_add_open_close(struct bar_set *s, struct bar *b, struct bar_price open,
                       struct bar_price close)
{
    const bool is_first = !b->has_open_close;

    open.arrival = close.arrival = ++s->arrivals;
    b->has_open_close = true;
    if (is_first || open.ns <= b->open.ns)
        b->open_is_tied = !is_first && open.ns == b->open.ns &&
                          (b->open_is_tied || is_from_index(&open, &b->open));
    if (is_first || is_earlier(&open, &b->open))
        b->open = open;
    if (is_first || close.ns >= b->close.ns)
        b->close_is_tied = !is_first && close.ns == b->close.ns &&
                           (b->close_is_tied || is_from_index(&close, &b->close));
    if (!is_first && close.ns == b->close.ns && close.source != b->close.source)
        return pass_close(s, b, &close);
    if (is_first || is_earlier(&b->close, &close))
        b->close = close;
    return 0;
}

/* --- conditional prices ----------------------------------------------------------------------- */

static bool is_official(const struct bar_waiting *w)
{
    return (w->rule & (SALE_OFFICIAL_OPEN | SALE_OFFICIAL_CLOSE)) != 0;
}

/* A price between a bar's open and close changes neither, unless it is official. */
static bool is_void(const struct bar *b, const struct bar_waiting *w)
{
    return !is_official(w) && b->has_open_close && is_earlier(&b->open, &w->price) &&
           is_earlier(&w->price, &b->close);
}

int bar_add_conditional(struct bar_set *s, struct bar *b, struct bar_price price, unsigned rule)
{
    if (s->waitings == s->waitings_room) {
        const uint32_t all = s->waitings;

        s->waitings = 0;
        for (uint32_t i = 0; i < all; i++)
            if (!is_void(&s->at[s->waiting[i].bar], &s->waiting[i]))
                s->waiting[s->waitings++] = s->waiting[i];
        if (s->waitings >= QUERY_GROUPS_MAX)
            return -E2BIG;
        if (!ALLOC_GROW(s->waiting, s->waitings_room, 2 * s->waitings + 1))
            return -ENOMEM;
    }
    price.arrival = ++s->arrivals;
    s->waiting[s->waitings++] = (struct bar_waiting){ price, (uint32_t)(b - s->at), rule };
    return 0;
}

static uint64_t day_of(const struct bar *b, const struct bar_price *p)
{
    return periods_day(b->calendar, p->ns).time_ns;
}

/* previous: the close of the symbol's bar before this one; may be NULL. */
static void decide_conditional(struct bar *b, const struct bar_waiting *w,
                               const struct bar_price *previous)
{
    const bool is_last = b->has_open_close && is_earlier(&b->close, &w->price);

    if (is_last)
        previous = &b->close;
    if (previous != NULL && day_of(b, previous) == day_of(b, &w->price) &&
        ((w->rule & SALE_FIRST) != 0 || previous->venue != w->price.venue))
        return;
    if (!is_last)
        b->open = w->price;
    if (is_last || !b->has_open_close)
        b->close = w->price;
    b->has_open_close = true;
}

/* In a bar of several days, an official price counts only on the first or last day with trades. */
static void decide_official(struct bar *b, const struct bar_waiting *w, bool *has_official_open)
{
    if (!b->has_open_close)
        b->open = b->close = w->price;
    b->has_open_close = true;
    if ((w->rule & SALE_OFFICIAL_OPEN) != 0 && !*has_official_open &&
        day_of(b, &w->price) <= day_of(b, &b->open)) {
        b->open = w->price;
        *has_official_open = true;
    }
    if ((w->rule & SALE_OFFICIAL_CLOSE) != 0 && day_of(b, &w->price) >= day_of(b, &b->close))
        b->close = w->price;
}

/* The last sale before a bar. Official prices are no sales. */
struct previous {
    uint32_t symbol;
    struct bar_price close;
};

static void decide(const struct bar_set *s, struct bar *b, struct previous *previous)
{
    const struct bar_price *close = previous->symbol == b->symbol ? &previous->close : NULL;
    bool has_official_open = false;
    uint32_t i = b->waiting > 0 ? b->waiting - 1 : s->waitings;

    for (; i < s->waitings && &s->at[s->waiting[i].bar] == b && !is_official(&s->waiting[i]); i++)
        if (!is_void(b, &s->waiting[i]))
            decide_conditional(b, &s->waiting[i], close);
    if (b->has_open_close)
        *previous = (struct previous){ b->symbol, b->close };
    for (; i < s->waitings && &s->at[s->waiting[i].bar] == b; i++)
        decide_official(b, &s->waiting[i], &has_official_open);
}

static int by_bar_and_time(const void *a, const void *b)
{
    const struct bar_waiting *x = a, *y = b;

    return COMPARE(x->bar, y->bar)
               ?: COMPARE(is_official(x), is_official(y))
               ?: COMPARE(x->price.ns, y->price.ns)
               ?: COMPARE(x->price.sequence, y->price.sequence)
               ?: COMPARE(x->price.arrival, y->price.arrival);
}

struct sorting {
    const struct bar *bar;
    const struct name *symbol;
};

static int by_symbol_and_time(const void *a, const void *b, void *arg)
{
    const struct sorting *s = arg;
    const struct bar *x = &s->bar[*(const uint32_t *)a], *y = &s->bar[*(const uint32_t *)b];

    if (x->symbol != y->symbol)
        return memcmp(s->symbol[x->symbol].text, s->symbol[y->symbol].text, NAMES_BYTES_MAX)
                   ?: COMPARE(x->symbol, y->symbol);
    return COMPARE(y->is_before, x->is_before) ?: COMPARE(x->time_ns, y->time_ns);
}

int bar_set_end(struct bar_set *s, const struct names *symbols)
{
    struct previous previous = { .symbol = UINT32_MAX };

    s->order = malloc((s->n + 1) * sizeof *s->order);
    if (s->order == NULL)
        return -ENOMEM;
    for (uint32_t i = 0; i < s->n; i++)
        s->order[i] = i;
    qsort_r(s->order, s->n, sizeof *s->order, by_symbol_and_time,
            &(struct sorting){ s->at, symbols->at });
    if (s->waitings > 0)
        qsort(s->waiting, s->waitings, sizeof *s->waiting, by_bar_and_time);
    for (uint32_t i = s->waitings; i > 0; i--)
        s->at[s->waiting[i - 1].bar].waiting = i;
    for (uint32_t i = 0; i < s->n && s->waitings > 0; i++)
        decide(s, &s->at[s->order[i]], &previous);
    return 0;
}
