/*
 * giving.c - see giving.h. It can stop after any batch of bars, and its state says where to go on.
 */
#include "query/bars/giving.h"

#define DAY_NS     (PERIODS_DAY_S * NS_PER_S)
#define LOOK_EVERY 1024u /* periods between two looks at the clock */
#define AHEAD      8u    /* bars that are fetched into the cache */
#define BATCH_BARS 128u

/* The bars that the receiver has not got yet. */
struct batch {
    const struct bars_wanted *wanted;
    const struct name *symbol; /* of the next bar */
    uint32_t n;
    struct bar_out bar[BATCH_BARS];
};

/* --- cuts ------------------------------------------------------------------------------------- */

static void use_calendar(struct giving *g, const struct calendar *c)
{
    g->has_calendar = true;
    g->calendar = c;
    g->range = making_range(g->making, c);
    g->cut_by_from_ns = periods_cut_at(&g->making->periods, c, g->range.from_ns);
    g->cut_by_to_ns = periods_cut_at(&g->making->periods, c, g->range.to_ns);
}

/* As periods_cut_at(), for stored bars with dates and a bound that is no date. The bound cuts
 * before the first of their midnights from it on. stored_ns is one of these midnights. */
static uint64_t cut_of_dates(const struct making *m, uint64_t stored_ns, uint64_t bound_ns)
{
    const int64_t date = making_date(m, stored_ns, DAY_NS);
    const int64_t days = bound_ns > stored_ns ? (int64_t)((bound_ns - stored_ns - 1) / DAY_NS) + 1
                                              : -(int64_t)((stored_ns - bound_ns) / DAY_NS);

    return periods_cut_at(&m->periods, NULL, periods_date_ns(&m->periods, NULL, date + days));
}

/* Notes in the result if a bound of the range lies within this bar. */
static void note_cuts(const struct giving *g, const struct bar *b)
{
    const struct making *m = g->making;
    uint64_t by_from_ns = g->cut_by_from_ns, by_to_ns = g->cut_by_to_ns;
    const bool has_own_days =
        b->is_of_dates && !making_continues(m, b->symbol) && !making_mixes_lengths(m, b->symbol);

    if (has_own_days && g->range.from_date == 0 && g->range.from_ns > 0)
        by_from_ns = cut_of_dates(m, b->open.ns, g->range.from_ns);
    if (has_own_days && g->range.to_date == 0 && g->range.to_ns < UINT64_MAX)
        by_to_ns = cut_of_dates(m, b->close.ns, g->range.to_ns);
    if (b->time_ns == by_from_ns)
        m->result->from_cuts_bar = true;
    if (b->time_ns == by_to_ns)
        m->result->to_cuts_bar = true;
}

bool giving_may_cut(const struct making *m)
{
    struct giving g = { .making = m };

    for (uint32_t i = 0; i < making_calendars(m); i++) {
        use_calendar(&g, making_calendar(m, i));
        if (g.cut_by_from_ns != PERIODS_NO_BAR || g.cut_by_to_ns != PERIODS_NO_BAR)
            return true;
    }
    return false;
}

void giving_presume_cuts(const struct making *m, uint64_t from_ns, uint64_t to_ns)
{
    const struct periods *p = &m->periods;
    /* A zone's day may be longer, and a session's auction or evening counts at another time. */
    const uint64_t slack_ns = p->sessions != 0 || periods_are_days(p) ? DAY_NS : 0;
    const uint64_t length_ns = periods_longest_ns(p) * MAX(31 * p->months, 1);
    const uint64_t lowest_ns = from_ns - MIN(from_ns, length_ns + slack_ns);
    struct giving g = { .making = m };

    for (uint32_t i = 0; i < making_calendars(m); i++) {
        use_calendar(&g, making_calendar(m, i));
        m->result->from_cuts_bar |= g.cut_by_from_ns != PERIODS_NO_BAR &&
                                    (m->request->bar_fill || g.cut_by_from_ns >= lowest_ns);
        m->result->to_cuts_bar |=
            g.cut_by_to_ns != PERIODS_NO_BAR &&
            (m->request->bar_fill || g.cut_by_to_ns - MIN(g.cut_by_to_ns, slack_ns) < to_ns);
    }
}

/* --- bars ------------------------------------------------------------------------------------- */

static int flush(struct batch *to)
{
    const uint32_t n = to->n;

    to->n = 0;
    return n > 0 ? to->wanted->each(to->wanted->arg, to->bar, n) : 0;
}

static inline int put(const struct giving *g, struct batch *to, const struct bar *b)
{
    const struct making *m = g->making;
    const __int128 open = b->has_open_close ? b->open.price : g->close;
    struct bar_out *out = &to->bar[to->n++];

    out->open = open;
    out->close = g->close;
    out->high = b->high;
    out->low = b->low;
    if (g->has_close) {
        out->high = MAX(MAX(open, g->close), b->has_high_low ? b->high : open);
        out->low = MIN(MIN(open, g->close), b->has_high_low ? b->low : open);
    }
    out->has_open_close = g->has_close;
    out->has_high_low = g->has_close || b->has_high_low;
    out->has_volume = m->query.type[0] != sluice_v1_EventType_QUOTE;
    out->volume = b->volume;
    out->has_vwap =
        m->request->bar_vwap && !b->lacks_turnover && (b->volume.whole > 0 || b->volume.part > 0);
    out->vwap = out->has_vwap ? turnover_average(bar_turnover(&m->set, b), &b->volume) : 0;
    out->time_ns = b->time_ns;
    out->trades = b->lacks_trades ? 0 : b->trades;
    out->symbol = to->symbol->text;
    out->symbol_bytes = MIN(to->symbol->bytes, BAR_SYMBOL_BYTES_MAX);
    return to->n == BATCH_BARS ? flush(to) : 0;
}

/* With `fill`, a bar without prices has the close before it. */
static inline int give(struct giving *g, struct batch *to, const struct bar *b)
{
    if (b->has_open_close || !g->making->request->bar_fill) {
        g->has_close = b->has_open_close;
        g->close = b->close.price;
    }
    g->next_ns = b->time_ns + 1;
    g->given++;
    if (!b->is_whole)
        note_cuts(g, b);
    return (to != NULL ? put(g, to, b) : 0) ?: giving_is_at_limit(g);
}

/* The next moment after a filled period that may lead to a note: only a bound's period has one.
 * But a low limit has to be counted, and a day's bar may begin after its events. */
static uint64_t next_noted_ns(const struct giving *g, uint64_t until_ns)
{
    const uint64_t limit = g->making->request->limit;
    const uint64_t earlier_ns = periods_are_days(&g->making->periods) ? 7 * DAY_NS : 0;

    if (limit > 0 && limit <= QUERY_GROUPS_MAX)
        return until_ns;
    return MAX(until_ns, g->cut_by_to_ns - MIN(g->cut_by_to_ns, earlier_ns));
}

/* A session leaves out closed hours by itself. Without one, the request's calendar does. */
static bool is_filled(struct giving *g, const struct period *p)
{
    const struct making *m = g->making;

    if (m->periods.sessions != 0 || m->request->bar_calendar[0] == '\0')
        return p->is_open;
    return periods_have_trading(&m->periods, p, m->calendar, &g->fill_cursor);
}

/* Fills the periods of the current symbol that have a time below before_ns. */
static int fill(struct giving *g, struct batch *to, uint64_t before_ns, uint64_t end_ns)
{
    const struct making *m = g->making;
    struct bar empty = { 0 };
    int e = 0;

    while (e == 0 && g->at_ns < end_ns) {
        const struct period p = periods_seek(&m->periods, g->calendar, &g->cursor, g->at_ns);

        if (p.is_open && p.time_ns >= before_ns)
            break;
        g->at_ns = p.until_ns;
        empty.time_ns = p.time_ns;
        if (p.time_ns >= g->next_ns && is_filled(g, &p)) {
            e = give(g, to, &empty);
            g->at_ns = to != NULL ? p.until_ns : next_noted_ns(g, p.until_ns);
        }
        if (e == 0 && ++g->steps % LOOK_EVERY == 0)
            e = making_look_at_clock(m);
    }
    return e;
}

/* The time of a bar's period. A stored bar that was not joined may begin within that period, or
 * before it if it has a date. */
static uint64_t period_time_ns(const struct making *m, const struct bar *b)
{
    const uint32_t date = b->is_of_dates ? making_date(m, b->open.ns, DAY_NS) : 0;

    if (m->periods.sessions != 0 || making_continues(m, b->symbol))
        return b->time_ns;
    return periods_find(&m->periods, NULL,
                        date != 0 ? periods_date_ns(&m->periods, NULL, date) : b->time_ns)
        .time_ns;
}

bool giving_lacks_close(const struct making *m, const struct bar *first)
{
    const uint64_t period_ns = period_time_ns(m, first);
    struct period p = { .until_ns = making_range(m, first->calendar).from_ns };
    struct giving g = { .making = m };

    do {
        p = periods_seek(&m->periods, first->calendar, &g.cursor, p.until_ns);
        if (p.is_open && p.time_ns >= period_ns)
            return !first->has_open_close;
    } while (!is_filled(&g, &p) && p.until_ns < UINT64_MAX);
    return true;
}

/* first_ns: the time of its first bar, if the range has no beginning. */
static void begin_symbol(struct giving *g, struct batch *to, uint32_t symbol, uint64_t first_ns)
{
    if (to != NULL)
        to->symbol = &g->making->symbols.at[symbol];
    g->has_symbol = true;
    g->symbol = symbol;
    g->name = g->making->symbols.at[symbol];
    g->at_ns = g->range.from_ns ?: first_ns;
    g->next_ns = g->range.from_ns > 0 ? 0 : first_ns;
    g->has_close = false;
    g->close = 0;
}

/* Begins the next symbol with a carried close, unless that of the next bar comes before it. That
 * bar may be NULL. Returns whether there was one. */
static bool begin_carried(struct giving *g, struct batch *to, const struct bar *b)
{
    const struct making *m = g->making;

    while (g->next_carried < m->carried_n && !m->carried[g->next_carried].has_close)
        g->next_carried++;
    const struct carried *c = g->next_carried < m->carried_n ? &m->carried[g->next_carried] : NULL;

    if (c == NULL || (b != NULL && strcmp(c->name.text, m->symbols.at[b->symbol].text) > 0))
        return false;
    g->next_carried++;
    use_calendar(g, c->calendar);
    begin_symbol(g, to, c->symbol, 0);
    g->has_close = true;
    g->close = c->close;
    return true;
}

static int end_symbol(struct giving *g, struct batch *to)
{
    const int e = g->making->request->bar_fill && g->range.to_ns < UINT64_MAX
                      ? fill(g, to, UINT64_MAX, MIN(g->range.to_ns, g->now_ns))
                      : 0;

    g->has_symbol = e != 0;
    return e;
}

/* Gives the filled periods before the piece's next bar, and then that bar. */
static int give_next(struct giving *g, struct batch *to, const struct bar *b)
{
    const struct making *m = g->making;
    const uint64_t period_ns = m->request->bar_fill ? period_time_ns(m, b) : b->time_ns;
    int e;

    if (!g->has_symbol && begin_carried(g, to, b))
        return 0;
    if (!g->has_calendar || g->calendar != b->calendar)
        use_calendar(g, b->calendar);
    if (!g->has_symbol)
        begin_symbol(g, to, b->symbol, b->time_ns);
    if (making_has_assumed_utc(m, b))
        making_warn(m, BARS_UTC_DAYS);
    e = m->request->bar_fill ? fill(g, to, period_ns, UINT64_MAX) : 0;
    if (e != 0)
        return e;
    e = give(g, to, b);
    g->next++;
    g->next_ns = MAX(g->next_ns, period_ns + 1);
    return e;
}

void giving_take_piece(struct giving *g, bool continues, bool is_open)
{
    const struct bar_set *s = &g->making->set;

    g->next = g->next_carried = 0;
    g->is_open = is_open;
    g->has_symbol &= continues;
    if (s->ordered > 0)
        g->symbol = s->at[s->order[0]].symbol;
}

static int give_rest(struct giving *g, struct batch *to)
{
    const struct bar_set *s = &g->making->set;
    int e = 0;

    assert(!giving_is_at_limit(g));
    while (e == 0 && g->next < s->ordered) {
        const struct bar *b = &s->at[s->order[g->next]];
        const char *ahead = (const char *)&s->at[s->order[MIN(g->next + AHEAD, s->ordered - 1)]];

        __builtin_prefetch(ahead);
        __builtin_prefetch(ahead + 64);
        __builtin_prefetch(ahead + 128);
        e = g->has_symbol && g->symbol != b->symbol ? end_symbol(g, to) : give_next(g, to, b);
    }
    while (e == 0 && (g->has_symbol || begin_carried(g, to, NULL)) && !g->is_open)
        e = end_symbol(g, to);
    return e;
}

int giving_run(struct giving *g, const struct bars_wanted *wanted)
{
    const struct name continued = g->name;
    struct batch batch;

    batch.wanted = wanted;
    batch.symbol = &continued;
    batch.n = 0;
    const int e = give_rest(g, wanted != NULL ? &batch : NULL);

    return e < 0 ? e : flush(&batch) ?: e;
}
