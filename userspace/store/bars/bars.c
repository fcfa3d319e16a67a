/*
 * bars.c - turns the options of a request into rules, takes the steps of making.h, and gives out
 * the bars, with those that fill empty periods.
 */
#include "store/bars/bars.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/clock.h"
#include "base/text_fault.h"
#include "proto/event.pb.h"
#include "store/bars/making.h"
#include "store/bars/options.h"

#define REFUSE(m, ...) text_refuse((m)->error, BARS_ERROR_BYTES, __VA_ARGS__)
_Static_assert(BARS_ERROR_BYTES == MAKING_ERROR_BYTES && BARS_ERROR_BYTES >= ZONE_ERROR_BYTES,
               "the sentences fit");

struct answering {
    struct making making;
    sluice_v1_QueryRequest request;
    struct zone *zone;
    struct calendar_set built_in;
};

/* --- rules ------------------------------------------------------------------------------------ */

static int take_calendars(struct answering *a, const struct calendar_set *set)
{
    struct making *m = &a->making;
    const char *name = a->request.bar_calendar;

    if (set == NULL && calendar_set_init(&a->built_in) < 0)
        return -ENOMEM;
    m->calendars = set = set ?: &a->built_in;
    for (uint32_t i = 0; i < set->n; i++)
        if (name[0] != '\0' ? strcmp(set->calendar[i]->name, name) == 0 : set->n == 1)
            m->calendar = set->calendar[i];
    if (name[0] != '\0' && m->calendar == NULL)
        return REFUSE(m, "the configuration has no calendar '%s'", name);
    return 0;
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
    const bool has_conditions = r->bar_conditions[0] != '\0';
    int e = wrong != NULL ? REFUSE(m, "%s", wrong) : 0;

    if (e == 0 && r->bar_zone[0] != '\0')
        e = zone_open(&a->zone, r->bar_zone, m->error);
    if (e < 0)
        return e;
    m->periods =
        (struct periods){ bars_length_s(r), r->bar_from_monday, a->zone, sessions[r->bar_session] };
    m->query.types = 1;
    m->query.type[0] = r->bar_price != sluice_v1_QueryRequest_Price_TRADED
                           ? sluice_v1_EventType_QUOTE
                           : sluice_v1_EventType_TRADE;
    m->query.amendments = AMENDMENTS_NONE;
    m->listing_venue = UINT32_MAX;
    if (has_conditions || m->periods.sessions != 0)
        e = take_calendars(a, calendars);
    return e == 0 && has_conditions ? take_conditions(m) : e;
}

static int make(struct making *m)
{
    const sluice_v1_QueryRequest *r = m->request;
    const bool of_stored = r->types_count > 0 && r->types[0] == sluice_v1_EventType_BAR;
    const bool of_trades = m->query.type[0] == sluice_v1_EventType_TRADE && !of_stored;
    int e = of_trades ? amendments_find(m) : 0;

    if (e == 0 && !of_stored)
        e = ticks_add(m);
    if (e == 0 && (of_stored || (of_trades && r->types_count == 0 && r->bar_conditions[0] == '\0')))
        e = stored_add(m);
    return e ?: bar_set_end(&m->set, &m->symbols);
}

/* --- giving them out -------------------------------------------------------------------------- */

struct giving {
    const struct making *making;
    const struct bars_wanted *wanted; /* NULL: they are only counted */
    uint64_t given, steps;
    /* Of the current symbol: */
    const struct bar *last; /* that was given; NULL: none */
    uint64_t at_ns;         /* periods are filled up to here */
    uint64_t next_ns;       /* the lowest time that the next bar may have */
    bool has_close;
    __int128 close;
};

static void put_price(char *to, size_t cap, __int128 price)
{
    char text[DECIMAL_TEXT_BYTES];

    *stpncpy(to, decimal_price_text(text, price), cap - 1) = '\0';
}

static void put_bar(sluice_v1_QueryBar *to, const struct making *m, const struct bar *b)
{
    const struct name *symbol = &m->symbols.at[b->symbol];

    _Static_assert(sizeof to->volume >= DECIMAL_TEXT_BYTES, "any sum fits");
    *to = (sluice_v1_QueryBar){ .time_ns = b->time_ns, .trades = b->lacks_trades ? 0 : b->trades };
    memcpy(to->symbol, symbol->text, MIN(symbol->bytes, sizeof to->symbol - 1));
    if (b->has_open_close) {
        put_price(to->open, sizeof to->open, b->open.price);
        put_price(to->close, sizeof to->close, b->close.price);
    }
    if (b->has_high_low) {
        put_price(to->high, sizeof to->high, b->high);
        put_price(to->low, sizeof to->low, b->low);
    }
    if (m->query.type[0] != sluice_v1_EventType_QUOTE)
        decimal_sum_text(to->volume, &b->volume);
    if (m->request->bar_vwap && !b->lacks_turnover && (b->volume.whole > 0 || b->volume.part > 0))
        put_price(to->vwap, sizeof to->vwap, turnover_average(&b->turnover, &b->volume));
}

static int give(struct giving *g, struct bar b)
{
    const sluice_v1_QueryRequest *r = g->making->request;
    sluice_v1_QueryBar message;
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
        put_bar(&message, g->making, &b);
        e = g->wanted->each(g->wanted->arg, &message);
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

static int give_all(const struct making *m, const struct bars_wanted *wanted, uint64_t end_ns)
{
    struct giving g = { .making = m, .wanted = wanted };
    int e = 0;

    for (uint32_t i = 0; e == 0 && i < m->set.n; i++) {
        const struct bar *b = &m->set.at[m->set.order[i]];
        /* A stored bar that was not joined may begin within its period. */
        const uint64_t period_ns = m->request->bar_fill && m->periods.sessions == 0
                                       ? periods_find(&m->periods, NULL, b->time_ns).time_ns
                                       : b->time_ns;

        if (b->is_before)
            continue;
        if (g.last == NULL || g.last->symbol != b->symbol) {
            g.at_ns = m->from_ns ?: b->time_ns;
            g.next_ns = m->from_ns > 0 ? 0 : b->time_ns;
            g.has_close = false;
        }
        g.last = b;
        e = fill(&g, b, period_ns, UINT64_MAX) ?: give(&g, *b);
        if (e == 0 && (i + 1 == m->set.n || m->set.at[m->set.order[i + 1]].symbol != b->symbol))
            e = fill(&g, b, UINT64_MAX, end_ns);
    }
    return MIN(e, 0);
}

static int answer(struct answering *a, const struct bars_wanted *wanted)
{
    struct making *m = &a->making;
    const uint64_t end_ns = m->query.to_ns < UINT64_MAX ? MIN(m->query.to_ns, clock_unix_ns()) : 0;
    int e = take_rules(a, wanted->calendars) ?: make(m);

    if (e == 0 && a->request.bar_fill) /* too many are refused before the first is given */
        e = give_all(m, NULL, end_ns);
    if (e == -E2BIG && m->error[0] == '\0')
        return text_fail(m->error, BARS_ERROR_BYTES, e,
                         "there are more than a million bars; ask for longer bars, a shorter time, "
                         "or fewer symbols");
    return e == 0 && !m->result->late ? give_all(m, wanted, end_ns) : MIN(e, 0);
}

int bars_answer(struct parts *p, const struct query *q, const struct bars_wanted *wanted,
                struct query_result *ret, char error[BARS_ERROR_BYTES])
{
    struct answering *a = calloc(1, sizeof *a);
    struct making *m;
    int e;

    *ret = (struct query_result){ 0 };
    error[0] = '\0';
    if (a == NULL)
        return -ENOMEM;
    a->request = *wanted->request;
    m = &a->making;
    m->parts = p;
    m->request = &a->request;
    m->query = *q;
    m->from_ns = q->from_ns;
    m->result = ret;
    m->error = error;
    e = answer(a, wanted);
    making_fini(m);
    calendar_set_fini(&a->built_in);
    zone_close(a->zone);
    free(a);
    return e;
}
