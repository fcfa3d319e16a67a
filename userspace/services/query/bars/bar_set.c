/*
 * bar_set.c - keeps bars, puts them in order, and decides which prices open and close them.
 *
 * The times of a symbol nearly always rise. So a new bar is appended without a search, and counting
 * finds the order. A hash table is filled only when an earlier bar is asked for, and only the bars
 * that are made late have to be sorted.
 *
 * A price that counts only as the day's first one, or after one of the same venue, has to wait
 * until all others are known, because segments may overlap in time.
 */
#include "query/bars/bar_set.h"

#include <errno.h>
#include <sys/param.h>

#include "base/alloc.h"
#include "query/bars/conditions.h"
#include "query/engine/query.h"

#define ROOM_MIN    256u
#define ROOM_GROWTH 32u /* pages cost nothing until they are used, but growing copies the bars */

struct bar_key {
    uint64_t time_ns;
    uint32_t symbol, bar;
};

struct bar_waiting {
    struct bar_price price;
    uint32_t bar, rule;
};

void bar_set_fini(struct bar_set *s)
{
    free(s->at);
    free(s->turnover);
    free(s->rising_in);
    free(s->order);
    free(s->series);
    free(s->late);
    free(s->slot);
    free(s->waiting);
    free(s->tied_close);
    names_fini(&s->tied);
    *s = (struct bar_set){ 0 };
}

void bar_set_clear(struct bar_set *s)
{
    if (s->hashed > 0)
        memset(s->slot, 0, s->slots * sizeof *s->slot);
    s->n = s->ordered = s->symbols = s->lates = s->hashed = s->waitings = 0;
    names_fini(&s->tied);
}

/* --- finding and making bars ------------------------------------------------------------------ */

static uint32_t bars_max(const struct bar_set *s) { return s->bars_max ?: QUERY_GROUPS_MAX; }

static int grow_bars(struct bar_set *s)
{
    const uint32_t room = MIN(MAX(ROOM_GROWTH * s->room, ROOM_MIN), bars_max(s));
    struct bar *at = alloc_larger(s->at, s->n * sizeof *at, room * sizeof *at);

    if (at == NULL)
        return -ENOMEM;
    s->at = at;
    if (s->has_turnover) {
        struct turnover *t = realloc(s->turnover, room * sizeof *t);

        if (t == NULL)
            return -ENOMEM;
        s->turnover = t;
    }
    uint32_t *rising_in = realloc(s->rising_in, room * sizeof *rising_in);

    if (rising_in == NULL)
        return -ENOMEM;
    s->rising_in = rising_in;
    s->room = room;
    return 0;
}

/* *ret gets the new bar's number + 1. */
static inline int make_bar(struct bar_set *s, uint32_t symbol, uint64_t time_ns, uint32_t *ret)
{
    struct bar *b;

    if (s->n >= bars_max(s))
        return -E2BIG;
    if (s->n == s->room && grow_bars(s) < 0)
        return -ENOMEM;
    if (s->has_turnover)
        s->turnover[s->n] = (struct turnover){ 0 };
    b = &s->at[s->n];
#pragma GCC unroll 3 /* gcc would clear the whole bar with a string instruction, which is slow */
    for (size_t at = 0; at < sizeof *b; at += sizeof *b / 3)
        memset((char *)b + at, 0, sizeof *b / 3);
    b->time_ns = time_ns;
    b->symbol = symbol;
    s->rising_in[s->n] = 0;
    *ret = ++s->n;
    return 0;
}

static uint32_t first_slot(const struct bar_set *s, uint32_t symbol, uint64_t time_ns)
{
    const uint64_t mixed = (time_ns ^ time_ns >> 29 ^ (uint64_t)symbol << 40) * 0x9e3779b97f4a7c15u;

    return (uint32_t)((mixed >> 32) * s->slots >> 32);
}

static uint32_t next_slot(const struct bar_set *s, uint32_t at)
{
    return (at + 1) & (s->slots - 1);
}

/* Brings the hash table up to date, with room for one more bar. */
static int hash_bars(struct bar_set *s)
{
    if (2 * s->n >= s->slots) {
        const uint32_t slots = 4u << (32 - __builtin_clz(s->n));
        uint32_t *slot = calloc(slots, sizeof *slot);

        if (slot == NULL)
            return -ENOMEM;
        free(s->slot);
        s->slot = slot;
        s->slots = slots;
        s->hashed = 0;
    }
    for (; s->hashed < s->n; s->hashed++) {
        const struct bar *b = &s->at[s->hashed];
        uint32_t at = first_slot(s, b->symbol, b->time_ns);

        while (s->slot[at] != 0)
            at = next_slot(s, at);
        s->slot[at] = b->is_outside ? 0 : s->hashed + 1;
    }
    return 0;
}

/* Finds or makes a bar that is earlier than the latest one of its symbol. */
static int get_earlier(struct bar_set *s, uint32_t symbol, uint64_t time_ns, uint32_t *ret)
{
    int e = hash_bars(s);

    if (e < 0)
        return e;
    for (uint32_t at = first_slot(s, symbol, time_ns); s->slot[at] != 0; at = next_slot(s, at)) {
        const struct bar *b = &s->at[s->slot[at] - 1];

        if (b->time_ns == time_ns && b->symbol == symbol) {
            *ret = s->slot[at];
            return 0;
        }
    }
    e = ALLOC_GROW(s->late, s->lates_room, s->lates + 1) ? make_bar(s, symbol, time_ns, ret)
                                                         : -ENOMEM;
    if (e < 0)
        return e;
    s->late[s->lates++] = (struct bar_key){ time_ns, symbol, *ret - 1 };
    s->series[symbol].lates++;
    return 0;
}

static int get_outside(struct bar_set *s, uint32_t symbol, uint32_t *outside, uint32_t *ret)
{
    const int e = *outside == 0 ? make_bar(s, symbol, 0, outside) : 0;

    if (e < 0)
        return e;
    s->at[*outside - 1].is_outside = true;
    *ret = *outside;
    return 0;
}

static int add_series(struct bar_set *s, uint32_t symbol)
{
    if (symbol >> BAR_SYMBOL_BITS != 0)
        return -E2BIG;
    if (!ALLOC_GROW(s->series, s->series_room, symbol + 1))
        return -ENOMEM;
    while (s->symbols <= symbol)
        s->series[s->symbols++] = (struct bar_series){ 0 };
    return 0;
}

int bar_set_get(struct bar_set *s, uint32_t symbol, uint64_t time_ns, bool is_before,
                struct bar **ret)
{
    int e = symbol < s->symbols ? 0 : add_series(s, symbol);

    if (e < 0)
        return e;
    struct bar_series *series = &s->series[symbol];
    uint32_t number = series->latest;

    if (is_before || time_ns < s->window_from_ns) {
        e = get_outside(s, symbol, &series->before, &number);
    } else if (s->window_to_ns != 0 && time_ns >= s->window_to_ns) {
        e = get_outside(s, symbol, &series->after, &number);
    } else if (time_ns < series->latest_ns) {
        e = get_earlier(s, symbol, time_ns, &number);
    } else if (time_ns > series->latest_ns || number == 0) {
        e = make_bar(s, symbol, time_ns, &number);
        if (e < 0)
            return e;
        s->rising_in[number - 1] = symbol + 1;
        series->latest = number;
        series->latest_ns = time_ns;
        series->rising++;
    }
    if (e == 0)
        *ret = &s->at[number - 1];
    return e;
}

/* --- opens and closes ------------------------------------------------------------------------- */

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

int bar_add_among(struct bar_set *s, struct bar *b, struct bar_price open, struct bar_price close)
{
    assert(b->has_open_close);
    if (open.ns <= b->open.ns)
        b->open_is_tied =
            open.ns == b->open.ns && (b->open_is_tied || is_from_index(&open, &b->open));
    if (is_earlier(&open, &b->open))
        b->open = open;
    if (close.ns >= b->close.ns)
        b->close_is_tied =
            close.ns == b->close.ns && (b->close_is_tied || is_from_index(&close, &b->close));
    if (close.ns == b->close.ns && close.source != b->close.source)
        return pass_close(s, b, &close);
    if (is_earlier(&b->close, &close))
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

/* The number of the bar's first conditional price, after these are sorted. */
static uint32_t first_waiting(const struct bar_set *s, uint32_t bar)
{
    uint32_t low = 0, high = s->waitings;

    while (low < high) {
        const uint32_t middle = low + (high - low) / 2;

        if (s->waiting[middle].bar < bar)
            low = middle + 1;
        else
            high = middle;
    }
    return low;
}

/* The last sale before a bar. Official prices are no sales. */
struct previous {
    bool is_known;
    struct bar_price close;
};

static void decide(const struct bar_set *s, uint32_t bar, struct previous *previous)
{
    struct bar *b = &s->at[bar];
    bool has_official_open = false;
    uint32_t i = first_waiting(s, bar);

    for (; i < s->waitings && s->waiting[i].bar == bar && !is_official(&s->waiting[i]); i++)
        if (!is_void(b, &s->waiting[i]))
            decide_conditional(b, &s->waiting[i], previous->is_known ? &previous->close : NULL);
    if (b->has_open_close)
        *previous = (struct previous){ true, b->close };
    for (; i < s->waitings && s->waiting[i].bar == bar; i++)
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

static void decide_all(struct bar_set *s)
{
    qsort(s->waiting, s->waitings, sizeof *s->waiting, by_bar_and_time);
    for (const struct bar_series *series = s->series; series < s->series + s->symbols; series++) {
        struct previous previous = { 0 };

        if (series->before != 0)
            decide(s, series->before - 1, &previous);
        for (uint32_t i = series->place - series->rising - series->lates; i < series->place; i++)
            decide(s, s->order[i], &previous);
    }
}

/* --- the order -------------------------------------------------------------------------------- */

static int by_name(const void *a, const void *b, void *names)
{
    const struct name *name = names;

    return memcmp(name[*(const uint32_t *)a].text, name[*(const uint32_t *)b].text,
                  NAMES_BYTES_MAX);
}

/* Gives each series the place of its first bar in the order. */
static int place_series(struct bar_set *s, const struct names *symbols)
{
    uint32_t *sorted = malloc((s->symbols + 1) * sizeof *sorted);
    bool is_sorted = true;

    assert(s->symbols <= symbols->n);
    if (sorted == NULL)
        return -ENOMEM;
    for (uint32_t i = 0; i < s->symbols; i++) {
        sorted[i] = i;
        is_sorted = is_sorted && (i == 0 || by_name(&sorted[i - 1], &sorted[i], symbols->at) < 0);
    }
    if (!is_sorted)
        qsort_r(sorted, s->symbols, sizeof *sorted, by_name, symbols->at);
    s->ordered = 0;
    for (uint32_t i = 0; i < s->symbols; i++) {
        struct bar_series *series = &s->series[sorted[i]];

        series->place = s->ordered;
        s->ordered += series->rising + series->lates;
    }
    free(sorted);
    return 0;
}

/* It does not read the bars, which are too large for the caches. */
static void place_rising(struct bar_set *s)
{
    for (uint32_t i = 0; i < s->n; i++)
        if (s->rising_in[i] != 0)
            s->order[s->series[s->rising_in[i] - 1].place++] = i;
}

static int by_symbol_and_time(const void *a, const void *b)
{
    const struct bar_key *x = a, *y = b;

    return COMPARE(x->symbol, y->symbol) ?: COMPARE(x->time_ns, y->time_ns);
}

/* Merges the late bars of each symbol with its rising ones, from the end. */
static void place_late(struct bar_set *s)
{
    qsort(s->late, s->lates, sizeof *s->late, by_symbol_and_time);
    for (const struct bar_key *late = s->late; late < s->late + s->lates;) {
        struct bar_series *series = &s->series[late->symbol];
        uint32_t *order = s->order + series->place - series->rising;
        uint32_t rising = series->rising;

        for (uint32_t left = series->lates; left > 0;) {
            uint32_t *to = &order[rising + left - 1];

            if (rising > 0 && s->at[order[rising - 1]].time_ns > late[left - 1].time_ns)
                *to = order[--rising];
            else
                *to = late[--left].bar;
        }
        series->place += series->lates;
        late += series->lates;
    }
}

int bar_set_end(struct bar_set *s, const struct names *symbols)
{
    if (!ALLOC_GROW(s->order, s->order_room, s->n) || place_series(s, symbols) < 0)
        return -ENOMEM;
    place_rising(s);
    if (s->lates > 0)
        place_late(s);
    if (s->waitings > 0)
        decide_all(s);
    return 0;
}
