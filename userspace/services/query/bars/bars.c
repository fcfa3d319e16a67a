/*
 * bars.c - turns the options of a request into rules, takes the steps of making.h, and gives out
 * the bars, with those that fill empty periods.
 */
#include "query/bars/bars.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/clock.h"
#include "base/text.h"
#include "base/text_fault.h"
#include "config/settings/settings_zone.h"
#include "proto/event.pb.h"
#include "query/bars/making.h"
#include "query/bars/options.h"

#define DAY_NS         (PERIODS_DAY_S * NS_PER_S)
#define PAUSE_NS_MIN   (DAY_NS / 2) /* between two days of UTC that nobody has chosen */
#define REFUSE(m, ...) text_refuse((m)->error, BARS_ERROR_BYTES, __VA_ARGS__)
_Static_assert(BARS_ERROR_BYTES == MAKING_ERROR_BYTES && BARS_ERROR_BYTES >= ZONE_ERROR_BYTES,
               "the sentences fit");

const struct bar_warning_text bar_warning_texts[BAR_WARNINGS] = {
    [BARS_STORED_LEFT_OUT] = { "stored-bars-left-out",
                               "stored bars were left out, because bars of this length cannot be "
                               "made of them; "
                               "ask for a multiple of their length, or give --type trade" },
    [BARS_SOURCES_ADDED] = { "sources-added",
                             "stored bars of several sources were added up, so a volume may count "
                             "twice; --source chooses one" },
    [BARS_UTC_DAYS] = { "utc-days",
                        "these bars have the days of UTC, because no time zone is chosen; give "
                        "--time-zone or --session, or set the cluster's time.zone" },
    [BARS_DAY_TWICE] = { "day-twice", "one source has two stored bars for the same day, as after "
                                      "two loads with different time zones, so a volume may count "
                                      "twice; withdraw the wrong load" },
    [BARS_UNCHECKED] = { "unchecked", "these bars are unchecked, because an earlier release has "
                                      "summed up some of their trades: they may count a trade "
                                      "twice, mix currencies or ignore sale conditions; on an "
                                      "upgraded node, --vwap reads and checks every trade" },
    [BARS_CONDITIONS_IGNORED] = { "conditions-ignored",
                                  "trades with special sale conditions have counted in full, which "
                                  "is refused once the upgrade is finished; give --conditions cta, "
                                  "utp or none" },
};

struct answering {
    struct making making;
    sluice_v1_QueryRequest request;
    struct zone *zone;
    struct calendar_set built_in;
};

/* --- rules ------------------------------------------------------------------------------------ */

static bool is_of_stored(const sluice_v1_QueryRequest *r)
{
    return r->types_count > 0 && r->types[0] == sluice_v1_EventType_BAR;
}

static int take_calendars(struct answering *a, const struct calendar_set *set)
{
    struct making *m = &a->making;
    const char *name = a->request.bar_calendar;
    int e = set == NULL ? calendar_set_init(&a->built_in) : 0;

    if (e < 0)
        return e == -ENOMEM ? e : REFUSE(m, CALENDAR_NO_ZONE);
    m->calendars = set = set ?: &a->built_in;
    for (uint32_t i = 0; i < set->n; i++)
        if (name[0] != '\0' ? strcmp(set->calendar[i]->name, name) == 0 : set->n == 1)
            m->calendar = set->calendar[i];
    /* The configuration's own calendar of that name comes first. */
    if (m->calendar == NULL && strcmp(name, CALENDAR_CME) == 0) {
        calendar_set_fini(&a->built_in);
        e = calendar_set_init_cme(&a->built_in);
        if (e < 0)
            return e == -ENOMEM ? e : REFUSE(m, CALENDAR_NO_ZONE);
        m->calendars = &a->built_in;
        m->calendar = a->built_in.calendar[0];
    }
    if (name[0] != '\0' && m->calendar == NULL)
        return REFUSE(m, "the configuration has no calendar '%s'; us_equities and cme are built in",
                      name);
    return 0;
}

/* Lets the query cover the range of each calendar that its events may have. */
static void take_range(struct making *m)
{
    const bool by_venue = m->periods.sessions != 0 && m->calendar == NULL;

    m->asked = (struct dated_range){ .from_ns = m->query.from_ns, .to_ns = m->query.to_ns };
    if (periods_are_days(&m->periods)) {
        m->asked.from_date = m->request->from_date;
        m->asked.to_date = m->request->to_date;
    }
    m->from_ns = UINT64_MAX;
    m->query.to_ns = 0;
    for (uint32_t i = 0; i < (by_venue ? m->calendars->n : 1); i++) {
        m->period_calendar = by_venue ? m->calendars->calendar[i] : m->calendar;
        m->range = making_range(m, m->period_calendar);
        m->from_ns = MIN(m->from_ns, m->range.from_ns);
        m->query.to_ns = MAX(m->query.to_ns, m->range.to_ns);
    }
    m->result->bars_from_ns = m->query.from_ns = m->from_ns;
    m->result->bars_to_ns = m->query.to_ns;
}

static int take_conditions(struct making *m)
{
    const char *venue = m->request->bar_listing_venue;
    const int64_t number = names_get(&m->names, 0, venue, strlen(venue));
    const int e =
        conditions_read(&m->conditions, "conditions", m->request->bar_conditions, m->error);
    unsigned rules = 0;

    if (venue[0] != '\0')
        m->listing_venue = (uint32_t)number;
    for (unsigned c = 0; c < 256; c++)
        rules |= m->conditions.rule[c];
    /* Such a rule depends on the day's trades before the range. */
    for (uint32_t i = 0; (rules & (SALE_FIRST | SALE_SAME_VENUE)) != 0 && i < m->calendars->n;
         i++) {
        const struct period day = periods_day(m->calendar ?: m->calendars->calendar[i], m->from_ns);

        m->query.from_ns = MIN(m->query.from_ns, day.from_ns);
    }
    return number < 0 ? -ENOMEM : e;
}

/* Finds out whether the query has a table. Only two options need the setting at once. */
static int choose_conditions(struct answering *a)
{
    struct making *m = &a->making;
    sluice_v1_QueryRequest *r = &a->request;
    const bool lacks_session =
        r->bar_calendar[0] != '\0' && r->bar_session == sluice_v1_QueryRequest_Hours_ALL_DAY;
    int e = 0;

    m->asks_conditions = r->bar_conditions[0] == '\0';
    if (m->asks_conditions)
        conditions_undecided(&m->conditions);
    if (strcmp(r->bar_conditions, CONDITIONS_NO_TABLE) == 0)
        r->bar_conditions[0] = '\0';
    if (r->bar_conditions[0] != '\0' || (!lacks_session && r->bar_listing_venue[0] == '\0'))
        return 0;
    if (r->bar_price == sluice_v1_QueryRequest_Price_TRADED && !is_of_stored(r) &&
        (e = making_conditions(m)) < 0)
        return e;
    return REFUSE(m, lacks_session ? "a calendar needs a session or conditions"
                                   : "a listing venue needs conditions, like cta or utp");
}

static int take_rules(struct answering *a, const struct calendar_set *calendars)
{
    static const unsigned sessions[] = {
        [sluice_v1_QueryRequest_Hours_PRE] = 1u << SESSION_PRE,
        [sluice_v1_QueryRequest_Hours_REGULAR] = 1u << SESSION_REGULAR,
        [sluice_v1_QueryRequest_Hours_POST] = 1u << SESSION_POST,
        [sluice_v1_QueryRequest_Hours_EXTENDED] = PERIODS_EXTENDED,
    };
    struct making *m = &a->making;
    sluice_v1_QueryRequest *r = &a->request;
    const char *wrong = bars_options_end(r);
    int e = wrong != NULL ? REFUSE(m, "%s", wrong) : choose_conditions(a);
    const bool has_conditions = r->bar_conditions[0] != '\0';

    if (e == 0 && r->bar_zone[0] != '\0')
        e = zone_open(&a->zone, r->bar_zone, m->error);
    if (e < 0)
        return e;
    m->periods = (struct periods){ bars_length_s(r), r->bar_from_monday, a->zone,
                                   sessions[r->bar_session], r->bar_months };
    m->set.has_turnover = r->bar_vwap;
    m->query.types = 1;
    m->query.type[0] = r->bar_price != sluice_v1_QueryRequest_Price_TRADED
                           ? sluice_v1_EventType_QUOTE
                           : sluice_v1_EventType_TRADE;
    m->query.amendments = AMENDMENTS_NONE;
    m->listing_venue = UINT32_MAX;
    if (has_conditions || m->periods.sessions != 0)
        e = take_calendars(a, calendars);
    if (e == 0)
        take_range(m);
    return e == 0 && has_conditions ? take_conditions(m) : e;
}

static int make(struct making *m)
{
    const sluice_v1_QueryRequest *r = m->request;
    const bool of_stored = is_of_stored(r);
    const bool of_trades = m->query.type[0] == sluice_v1_EventType_TRADE && !of_stored;
    int e;

    if (m->from_ns >= m->query.to_ns) /* as for a holiday, whose trades have a later date */
        return 0;
    const bool of_both = of_trades && r->types_count == 0 && stored_may_count(m);

    e = of_trades ? amendments_find(m) : 0;
    if (e == 0 && of_both)
        e = stored_cover(m);
    if (e == 0 && !of_stored)
        e = ticks_add(m);
    if (e == 0 && (of_stored || of_both))
        e = stored_add(m);
    return e ?: bar_set_end(&m->set, &m->symbols);
}

/* --- giving them out -------------------------------------------------------------------------- */

struct giving {
    const struct making *making;
    const struct bars_wanted *wanted; /* NULL: they are only counted */
    uint64_t given, steps;
    /* The range in one calendar, and the times of the bars that its bounds lie within. */
    const struct calendar *calendar;
    struct dated_range range;
    uint64_t cut_by_from_ns, cut_by_to_ns;
    /* Of the current symbol: */
    const struct bar *last; /* that was given; NULL: none */
    uint64_t at_ns;         /* periods are filled up to here */
    uint64_t next_ns;       /* the lowest time that the next bar may have */
    bool has_close;
    __int128 close;
};

static void put_bar(struct bar_out *to, const struct making *m, const struct bar *b,
                    const struct bar *of)
{
    const struct name *symbol = &m->symbols.at[b->symbol];
    const bool has_vwap =
        m->request->bar_vwap && !b->lacks_turnover && (b->volume.whole > 0 || b->volume.part > 0);

    *to =
        (struct bar_out){ .open = b->open.price,
                          .high = b->high,
                          .low = b->low,
                          .close = b->close.price,
                          .vwap = has_vwap ? turnover_average(bar_turnover(&m->set, of), &b->volume)
                                           : 0,
                          .volume = b->volume,
                          .time_ns = b->time_ns,
                          .trades = b->lacks_trades ? 0 : b->trades,
                          .symbol = symbol->text,
                          .symbol_bytes = MIN(symbol->bytes, BAR_SYMBOL_BYTES_MAX),
                          .has_open_close = b->has_open_close,
                          .has_high_low = b->has_high_low,
                          .has_volume = m->query.type[0] != sluice_v1_EventType_QUOTE,
                          .has_vwap = has_vwap };
}

static void use_calendar(struct giving *g, const struct calendar *c)
{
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
    const bool has_own_days = b->is_of_dates && !making_continues(m, b->symbol);

    if (has_own_days && g->range.from_date == 0 && g->range.from_ns > 0)
        by_from_ns = cut_of_dates(m, b->open.ns, g->range.from_ns);
    if (has_own_days && g->range.to_date == 0 && g->range.to_ns < UINT64_MAX)
        by_to_ns = cut_of_dates(m, b->close.ns, g->range.to_ns);
    m->result->from_cuts_bar |= b->time_ns == by_from_ns;
    m->result->to_cuts_bar |= b->time_ns == by_to_ns;
}

static int give(struct giving *g, struct bar b)
{
    const sluice_v1_QueryRequest *r = g->making->request;
    struct bar_out out;
    int e = 0;

    if (!b.has_open_close && r->bar_fill && g->has_close) {
        b.open.price = b.close.price = g->close;
        b.has_open_close = true;
    }
    if (b.has_open_close)
        bar_add_high_low(&b, MAX(b.open.price, b.close.price), MIN(b.open.price, b.close.price));
    g->has_close = b.has_open_close;
    g->close = b.close.price;
    g->next_ns = b.time_ns + 1;
    if (g->given == QUERY_GROUPS_MAX)
        return -E2BIG;
    if (g->wanted != NULL) {
        if (!b.is_whole)
            note_cuts(g, &b);
        put_bar(&out, g->making, &b, g->last);
        e = g->wanted->each(g->wanted->arg, &out);
    }
    return e ?: ++g->given == r->limit;
}

/* A million periods of sessions take many seconds. */
static bool is_over(struct giving *g)
{
    const struct making *m = g->making;

    if (++g->steps % 1024 != 0)
        return false;
    m->result->late = m->query.deadline_ns > 0 && clock_monotonic_ns() > m->query.deadline_ns;
    return m->result->late || (m->query.stop != NULL && *m->query.stop);
}

/* Fills the periods of this bar's symbol that have a time below before_ns. */
static int fill(struct giving *g, const struct bar *of, uint64_t before_ns, uint64_t end_ns)
{
    const struct making *m = g->making;
    int e = 0;

    while (e == 0 && m->request->bar_fill && g->at_ns < end_ns) {
        const struct period p = periods_find(&m->periods, of->calendar, g->at_ns);

        if (g->wanted == NULL && is_over(g))
            return m->result->late ? 1 : -ECANCELED;
        if (p.is_open && p.time_ns >= before_ns)
            break;
        if (p.is_open && p.time_ns >= g->next_ns)
            e = give(g, (struct bar){ .time_ns = p.time_ns, .symbol = of->symbol });
        g->at_ns = p.until_ns;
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

/* Was this bar made of the days of UTC, which the user has not chosen? A stored bar of
 * whole days brings its own day. */
static bool has_assumed_utc(const struct making *m, const struct bar *b)
{
    return periods_are_days(&m->periods) && m->periods.zone == NULL && m->periods.sessions == 0 &&
           !b->is_of_dates && !b->is_whole;
}

/* Refuses days of UTC that nobody has chosen if their midnight divides a symbol's hours of trading.
 * Until the upgrade is finished, the cluster can have no zone, and the warning has to do. */
static int check_days(struct making *m)
{
    char time[TEXT_TIME_BYTES_MAX];

    for (uint32_t i = 1; i < m->set.ordered; i++) {
        const struct bar *a = &m->set.at[m->set.order[i - 1]], *b = &m->set.at[m->set.order[i]];

        if (!has_assumed_utc(m, a) || !has_assumed_utc(m, b) || a->symbol != b->symbol ||
            !a->has_open_close || !b->has_open_close || b->open.ns - a->close.ns >= PAUSE_NS_MIN)
            continue;
        if (making_read_setting(m) == 0 && m->chosen == CONDITIONS_NOT_LISTED)
            return 0;
        text_time_put(time, b->time_ns);
        return REFUSE(m,
                      "%s trades on both sides of %.19sZ, so these bars depend on the time zone: "
                      "give --time-zone, which may be UTC, or --session, " SETTINGS_ZONE_ADVICE,
                      m->symbols.at[b->symbol].text, time);
    }
    return 0;
}

static int give_all(const struct making *m, const struct bars_wanted *wanted, uint64_t now_ns)
{
    struct giving g = { .making = m, .wanted = wanted };
    int e = 0;

    for (uint32_t i = 0; e == 0 && i < m->set.ordered; i++) {
        const struct bar *b = &m->set.at[m->set.order[i]];
        const uint64_t period_ns = m->request->bar_fill ? period_time_ns(m, b) : b->time_ns;

        if (g.last == NULL || g.calendar != b->calendar)
            use_calendar(&g, b->calendar);
        if (g.last == NULL || g.last->symbol != b->symbol) {
            g.at_ns = g.range.from_ns ?: b->time_ns;
            g.next_ns = g.range.from_ns > 0 ? 0 : b->time_ns;
            g.has_close = false;
        }
        g.last = b;
        if (has_assumed_utc(m, b))
            making_warn(m, BARS_UTC_DAYS);
        e = fill(&g, b, period_ns, UINT64_MAX) ?: give(&g, *b);
        g.next_ns = MAX(g.next_ns, period_ns + 1);
        if (e == 0 &&
            (i + 1 == m->set.ordered || m->set.at[m->set.order[i + 1]].symbol != b->symbol))
            e = fill(&g, b, UINT64_MAX,
                     g.range.to_ns < UINT64_MAX ? MIN(g.range.to_ns, now_ns) : 0);
    }
    return MIN(e, 0);
}

static int answer(struct answering *a, const struct bars_wanted *wanted)
{
    struct making *m = &a->making;
    const uint64_t now_ns = clock_unix_ns();
    int e = take_rules(a, wanted->calendars) ?: make(m) ?: check_days(m);

    if (e == 0 && a->request.bar_fill) /* too many are refused before the first is given */
        e = give_all(m, NULL, now_ns);
    if (e == -E2BIG && m->error[0] == '\0')
        return text_fail(m->error, BARS_ERROR_BYTES, e,
                         "there are more than a million bars; ask for longer bars, a shorter time, "
                         "or fewer symbols");
    return e == 0 && !m->result->late ? give_all(m, wanted, now_ns) : MIN(e, 0);
}

/* *table: the setting's table if the query is to use it, and afterwards what is known of it. */
static int attempt(struct parts *p, const struct query *q, const struct bars_wanted *wanted,
                   enum bars_conditions *table, struct query_result *ret,
                   char error[BARS_ERROR_BYTES])
{
    struct answering *a = calloc(1, sizeof *a);
    struct making *m;
    int e;

    *ret = (struct query_result){ 0 };
    error[0] = '\0';
    if (a == NULL)
        return -ENOMEM;
    a->request = *wanted->request;
    if (*table != CONDITIONS_NOT_SET)
        strcpy(a->request.bar_conditions, settings_conditions_name(*table));
    m = &a->making;
    m->parts = p;
    m->request = &a->request;
    m->query = *q;
    m->setting = wanted->setting;
    m->result = ret;
    m->error = error;
    e = answer(a, wanted);
    *table = m->chosen;
    making_fini(m);
    calendar_set_fini(&a->built_in);
    zone_close(a->zone);
    free(a);
    return e;
}

/* A table makes a query read every trade. So the setting's table is used only after the query has
 * met trades for which it may matter. */
int bars_answer(struct parts *p, const struct query *q, const struct bars_wanted *wanted,
                struct query_result *ret, char error[BARS_ERROR_BYTES])
{
    enum bars_conditions table = CONDITIONS_NOT_SET;
    const int e = attempt(p, q, wanted, &table, ret, error);

    return e == -ERESTART ? attempt(p, q, wanted, &table, ret, error) : e;
}
