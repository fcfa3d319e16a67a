/*
 * bars.c - turns the options of a request into rules. For each piece of the answer, it takes the
 * steps of making.h, and gives out the bars.
 */
#include "query/bars/bars.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/alloc.h"
#include "base/clock.h"
#include "base/text.h"
#include "base/text_fault.h"
#include "config/settings/settings_zone.h"
#include "proto/event.pb.h"
#include "query/bars/giving.h"
#include "query/bars/options.h"
#include "query/bars/pieces.h"
#include "query/bars/search.h"

#define DAY_NS           (PERIODS_DAY_S * NS_PER_S)
#define PAUSE_NS_MIN     (DAY_NS / 2) /* between two days of UTC that nobody has chosen */
#define LOOK_BACK_GROWTH 4u
#define REFUSE(m, ...)   text_refuse((m)->error, BARS_ERROR_BYTES, __VA_ARGS__)
static_assert(BARS_ERROR_BYTES == MAKING_ERROR_BYTES && BARS_ERROR_BYTES >= ZONE_ERROR_BYTES,
              "the sentences fit");

const struct bar_warning_text bar_warning_texts[BAR_WARNINGS] = {
    [BARS_STORED_LEFT_OUT] = { "stored-bars-left-out",
                               "stored bars were left out, because bars of this length cannot be "
                               "made of them; "
                               "ask for a multiple of their length, or give --type trade" },
    [BARS_UTC_DAYS] = { "utc-days",
                        "these bars have the days of UTC, because no time zone is chosen; give "
                        "--time-zone or --session, or set the cluster's time.zone" },
    [BARS_DAY_TWICE] = { "day-twice", "one source has two stored bars for the same day, as after "
                                      "two loads with different time zones, so a volume may count "
                                      "twice; withdraw the wrong load" },
    [BARS_UNCHECKED] = { "unchecked", "these bars are unchecked, because an earlier release has "
                                      "summed up some of their trades: they may "
                                      "mix currencies or ignore sale conditions; --vwap "
                                      "reads and checks every trade" },
    [BARS_NO_CONDITIONS] = { "no-conditions",
                             "the trades of a source have no sale conditions that the table can "
                             "read, so they have all counted in full; if that is right, give "
                             "--conditions none, and if not, load them into the field conditions" },
};

struct bars {
    struct making making;
    sluice_v1_QueryRequest request;
    struct zone *zone;
    struct calendar_set built_in, cme;
    uint64_t from_ns, to_ns; /* of the first call's query */
    /* Those of the current call: */
    const struct query *query;
    const struct bars_wanted *wanted;
    uint64_t events;
    /* A piece may change these members of `making`, so this keeps those of the whole answer. */
    struct whole {
        uint64_t query_from_ns, from_ns, to_ns;
        uint8_t type;
        bool asks_conditions;
    } whole;
    bool knows_trades; /* making.answer_has_trades */
    bool has_carried;  /* an earlier window has begun the current symbol */
    struct pieces pieces;
    struct giving giving;
    struct query_result notes; /* of the calls before */
};

/* --- rules ------------------------------------------------------------------------------------ */

static int find_calendar(struct bars *a, const char *name, const struct calendar **ret)
{
    return periods_find_calendar(a->making.calendars, &a->cme, name, ret, a->making.error);
}

static int take_calendars(struct bars *a, const struct calendar_set *set)
{
    struct making *m = &a->making;
    const char *const unlisted = m->choices.chosen.calendar;
    int e = set == NULL ? calendar_set_init(&a->built_in) : 0;

    if (e < 0)
        return e == -ENOMEM ? e : REFUSE(m, CALENDAR_NO_ZONE);
    m->calendars = set = set ?: &a->built_in;
    if (a->request.bar_calendar[0] != '\0')
        return find_calendar(a, a->request.bar_calendar, &m->calendar);
    e = m->periods.sessions != 0 ? choices_read(&m->choices) : 0;
    if (e == 0 && m->periods.sessions != 0 && unlisted[0] != '\0')
        e = find_calendar(a, unlisted, &m->unlisted);
    /* If all venues have the same calendar, the query need not read them. */
    if (set->n == 1 && (m->periods.sessions == 0 || m->unlisted == set->calendar[0]))
        m->calendar = set->calendar[0];
    return e;
}

/* Lets the query cover the range of each calendar that its events may have. */
static void take_range(struct making *m)
{
    m->asked = (struct dated_range){ .from_ns = m->query.from_ns, .to_ns = m->query.to_ns };
    if (periods_are_days(&m->periods)) {
        m->asked.from_date = m->request->from_date;
        m->asked.to_date = m->request->to_date;
    }
    m->from_ns = UINT64_MAX;
    m->query.to_ns = 0;
    for (uint32_t i = 0; i < making_calendars(m); i++) {
        m->period_calendar = making_calendar(m, i);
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
    if ((rules & (SALE_FIRST | SALE_SAME_VENUE)) != 0)
        m->query.from_ns = making_days(m, m->from_ns).from_ns;
    return number < 0 ? -ENOMEM : e;
}

/* Finds out whether the query has a table. Only two options need the setting at once. */
static int choose_conditions(struct bars *a)
{
    struct making *m = &a->making;
    sluice_v1_QueryRequest *r = &a->request;
    const bool lacks_session = r->bar_calendar[0] != '\0' && !r->bar_fill &&
                               r->bar_session == sluice_v1_QueryRequest_Hours_ALL_DAY;
    int e = 0;

    m->asks_conditions = r->bar_conditions[0] == '\0';
    if (m->asks_conditions)
        conditions_undecided(&m->conditions);
    if (strcmp(r->bar_conditions, CONDITIONS_NO_TABLE) == 0)
        r->bar_conditions[0] = '\0';
    if (r->bar_conditions[0] != '\0' || (!lacks_session && r->bar_listing_venue[0] == '\0'))
        return 0;
    if (r->bar_price == sluice_v1_QueryRequest_Price_TRADED && making_takes_ticks(m) &&
        (e = making_conditions(m)) < 0)
        return e;
    return REFUSE(m, lacks_session ? "a calendar needs a session, fill or conditions"
                                   : "a listing venue needs conditions, like cta or utp");
}

/* A second call adds the table of the setting. */
static int take_rules(struct bars *a)
{
    struct making *m = &a->making;
    sluice_v1_QueryRequest *r = &a->request;
    const char *wrong = bars_options_end(r);
    int e = wrong != NULL ? REFUSE(m, "%s", wrong) : choose_conditions(a);
    const bool has_conditions = r->bar_conditions[0] != '\0';

    if (e == 0 && r->bar_zone[0] != '\0' && a->zone == NULL)
        e = zone_open(&a->zone, r->bar_zone, m->error);
    if (e < 0)
        return e;
    if (r->bar_local_midnight && a->zone == NULL)
        return REFUSE(m, "local midnight needs a zone: give --time-zone, " SETTINGS_ZONE_ADVICE);
    m->periods = (struct periods){ bars_length_s(r), r->bar_from_monday, a->zone,
                                   periods_sessions(r->bar_session), .months = r->bar_months };
    m->periods.follows_clocks = r->bar_local_midnight && !periods_are_days(&m->periods);
    m->set.has_turnover = r->bar_vwap;
    m->query.from_ns = a->from_ns;
    m->query.to_ns = a->to_ns;
    m->query.type[0] = r->bar_price != sluice_v1_QueryRequest_Price_TRADED
                           ? sluice_v1_EventType_QUOTE
                           : sluice_v1_EventType_TRADE;
    m->listing_venue = UINT32_MAX;
    if ((has_conditions || m->periods.sessions != 0 || r->bar_calendar[0] != '\0') &&
        m->calendars == NULL)
        e = take_calendars(a, a->wanted->calendars);
    if (e == 0)
        take_range(m);
    if (e == 0 && has_conditions)
        e = take_conditions(m);
    a->whole = (struct whole){ m->query.from_ns, m->from_ns, m->query.to_ns, m->query.type[0],
                               m->asks_conditions };
    return e;
}

/* A table makes a query read every trade. So the setting's table is used only after the query has
 * met trades for which it may matter. The pieces before that one have had no such trades. */
static int take_table(struct bars *a)
{
    assert(a->request.bar_conditions[0] == '\0');
    strcpy(a->request.bar_conditions,
           settings_conditions_name(a->making.choices.chosen.conditions));
    return take_rules(a);
}

static int take_request(struct bars *a)
{
    struct making *m = &a->making;

    a->from_ns = a->query->from_ns;
    a->to_ns = a->query->to_ns;
    m->request = &a->request;
    m->names_symbols = a->query->symbols > 0;
    m->names_tape = conditions_is_shipped(a->request.bar_conditions);
    m->names_table = a->request.bar_conditions[0] != '\0' &&
                     strcmp(a->request.bar_conditions, CONDITIONS_NO_TABLE) != 0;
    const int e = take_rules(a);

    return e == -ERESTART ? take_table(a) : e;
}

/* Gives `making` the query of the whole answer, and returns it. */
static struct making *whole(struct bars *a)
{
    struct making *m = &a->making;

    m->query = *a->query;
    m->query.types = 1;
    m->query.type[0] = a->whole.type;
    m->query.amendments = AMENDMENTS_NONE;
    m->query.from_ns = a->whole.query_from_ns;
    m->query.to_ns = a->whole.to_ns;
    m->from_ns = a->whole.from_ns;
    m->asks_conditions = a->whole.asks_conditions;
    return m;
}

/* --- a piece ---------------------------------------------------------------------------------- */

static int make(struct making *m)
{
    const bool of_stored = !making_takes_ticks(m);
    const bool of_trades = m->query.type[0] == sluice_v1_EventType_TRADE && !of_stored;
    int e;

    if (m->from_ns >= m->query.to_ns) /* as for a holiday, whose trades have a later date */
        return 0;
    const bool of_both = of_trades && making_takes_stored(m) && making_may_count_stored(m);

    e = of_trades ? amendments_find(m) : 0;
    if (e == 0 && (of_both || m->compares_lengths))
        e = stored_cover(m);
    if (e == 0 && !of_stored)
        e = ticks_add(m);
    if (e == 0 && (of_stored || of_both))
        e = stored_add(m);
    if (e == 0 && !of_stored)
        e = venues_check_eve(m);
    return e ?: bar_set_end(&m->set, &m->symbols);
}

/* Refuses days of UTC that nobody has chosen if their midnight divides a symbol's hours of
 * trading. */
static int check_days(struct making *m)
{
    char time[TEXT_TIME_BYTES_MAX];

    for (uint32_t i = 1; i < m->set.ordered && making_assumes_utc(m); i++) {
        const struct bar *a = &m->set.at[m->set.order[i - 1]], *b = &m->set.at[m->set.order[i]];

        if (!making_has_assumed_utc(m, a) || !making_has_assumed_utc(m, b) ||
            a->symbol != b->symbol || !a->has_open_close || !b->has_open_close ||
            b->open.ns - a->close.ns >= PAUSE_NS_MIN)
            continue;
        text_time_put(time, b->time_ns);
        return REFUSE(m,
                      "%s trades on both sides of %.19sZ, so these bars depend on the time zone: "
                      "give --time-zone, which may be UTC, or --session, " SETTINGS_ZONE_ADVICE,
                      m->symbols.at[b->symbol].text, time);
    }
    return 0;
}

/* Stored bars depend on whether the whole range has trades: of any symbol, and of their own. */
static int find_trades(struct bars *a)
{
    const struct piece *piece = &a->pieces.piece;
    struct making *m = whole(a);
    bool has_trades = false;
    int e = 0;

    if (piece->from_ns == 0)
        m->window_symbol = TRADED_UNKNOWN;
    if (!piece->outlook.has_stored || !making_takes_ticks(m) || pieces_is_whole(&a->pieces))
        return 0;
    if (!a->knows_trades)
        e = making_has_trades(m, &m->answer_has_trades);
    a->knows_trades = e == 0;
    if (e != 0 || !piece_is_window(piece) || m->window_symbol != TRADED_UNKNOWN)
        return e;
    m->query.symbols = 1;
    m->query.symbol[0] = a->pieces.survey.symbols.at[piece->first];
    e = making_has_trades(m, &has_trades);
    m->window_symbol = has_trades ? TRADED_SOMETIME : TRADED_NEVER;
    return e;
}

static int attempt(struct bars *a)
{
    struct making *m = &a->making;
    const int e = find_trades(a);

    making_clear(m);
    m->result->events = 0;
    return e ?: pieces_narrow(&a->pieces, whole(a)) ?: make(m) ?: check_days(m);
}

/* Makes the bars of the current piece, which becomes smaller if it has too many bars or cancels. */
static int make_bars(struct bars *a)
{
    struct query_result *result = a->making.result;
    const struct query_result before = *result;
    int e;

    a->making.compares_lengths = false;
    e = attempt(a);
    while (e == STORED_COMPARE || e == -ERESTART || e == -E2BIG ||
           (e == -EMLINK && a->pieces.piece.n != 1)) {
        *result = before;
        a->making.compares_lengths = e == STORED_COMPARE;
        if (e != STORED_COMPARE &&
            (e = e == -ERESTART ? take_table(a) : pieces_divide(&a->pieces, whole(a))) != 0)
            return e;
        e = attempt(a);
    }
    return e;
}

/* --- the close before the range --------------------------------------------------------------- */

static int by_name(const void *a, const void *b) { return strcmp(a, b); }

/* Lists the piece's symbols that need one. A named symbol may have no bar in the range. */
static int list_carried(struct making *m)
{
    const bool fills_quiet = m->names_symbols && m->asked.to_ns < UINT64_MAX;

    for (uint32_t i = 0; fills_quiet && i < m->query.symbols; i++) {
        const char *name = query_symbols(&m->query)[i].text;

        if (names_get(&m->symbols, 0, name, strlen(name)) < 0)
            return -ENOMEM;
    }
    for (uint32_t i = 0; i < m->symbols.n; i++) {
        const struct bar *first = bar_set_first(&m->set, i);

        if (first != NULL ? !giving_lacks_close(m, first) : !fills_quiet)
            continue;
        if (!ALLOC_GROW(m->carried, m->carried_room, m->carried_n + 1))
            return -ENOMEM;
        m->carried[m->carried_n] = (struct carried){ .symbol = i };
        strcpy(m->carried[m->carried_n++].name.text, m->symbols.at[i].text);
    }
    if (m->carried_n > 0)
        qsort(m->carried, m->carried_n, sizeof *m->carried, by_name);
    return 0;
}

/* Takes each symbol's last close from a piece of earlier bars, and the warnings about those. */
static void take_closes(struct making *m, const struct making *earlier)
{
    const struct bar_set *s = &earlier->set;
    struct carried *c = NULL;

    for (uint32_t i = 0, symbol = UINT32_MAX; i < s->ordered; i++) {
        const struct bar *b = &s->at[s->order[i]], *first;

        if (b->symbol != symbol)
            c = bsearch(earlier->symbols.at[b->symbol].text, m->carried, m->carried_n, sizeof *c,
                        by_name);
        symbol = b->symbol;
        if (c == NULL || !b->has_open_close)
            continue;
        first = bar_set_first(&m->set, c->symbol) ?: b;
        c->has_close = true;
        c->close = b->close.price;
        c->calendar = m->periods.sessions != 0 ? first->calendar : NULL;
        m->result->bar_warnings |= earlier->result->bar_warnings;
        if (making_has_assumed_utc(earlier, b))
            making_warn(m, BARS_UTC_DAYS);
    }
}

/* Makes the bars of q, which ends where the range begins, by the same rules. */
static int look_back(struct bars *a, const struct query *q, struct query_result *result)
{
    struct making *m = &a->making;
    struct bars *earlier = calloc(1, sizeof *earlier);
    int e;

    if (earlier == NULL)
        return -ENOMEM;
    earlier->query = q;
    earlier->wanted = a->wanted;
    earlier->request = *a->wanted->request;
    earlier->request.to_date = a->request.from_date;
    earlier->request.from_date = 0;
    earlier->request.limit = 0;
    earlier->making = (struct making){ .parts = m->parts,
                                       .result = result,
                                       .error = m->error,
                                       .calendars = m->calendars,
                                       .calendar = m->calendar,
                                       .unlisted = m->unlisted,
                                       .choices = m->choices,
                                       .book_quotes = m->book_quotes,
                                       .looks_back = true };
    e = take_request(earlier) ?: pieces_begin(&earlier->pieces, whole(earlier));
    while ((e = e ?: make_bars(earlier)) == 0) {
        take_closes(m, &earlier->making);
        if (pieces_is_last(&earlier->pieces))
            break;
        e = pieces_next(&earlier->pieces, whole(earlier), earlier->making.set.ordered);
    }
    bars_free(earlier);
    const size_t used = strlen(m->error);

    if (e == -EINVAL)
        snprintf(m->error + used, BARS_ERROR_BYTES - used,
                 " (--fill needs the close before --from)");
    return e;
}

static int note_end(void *ret_ns, const struct event_out *event)
{
    *(uint64_t *)ret_ns = event->time_ns + 1;
    return 1;
}

/* Moves *ns back to just after the last event that may make a bar of q, or to 0. */
static int skip_quiet_time(const struct making *m, struct query q, uint64_t *ns,
                           struct query_result *result)
{
    struct query_reader to = { .newest_first = true, .limit = 1, .each = note_end, .arg = ns };

    q.types = 0;
    if (making_takes_ticks(m))
        q.type[q.types++] = m->query.type[0];
    if (making_takes_stored(m))
        q.type[q.types++] = sluice_v1_EventType_BAR;
    q.match = NULL;
    q.from_ns = 0;
    q.to_ns = *ns;
    *ns = 0;
    return search_read(NULL, m->parts, &q, &to, result);
}

/* Lets q name the symbols that still lack a close. Returns false if there are none. */
static bool name_lacking(const struct making *m, struct watch_list *list, struct query *q)
{
    list->n = 0;
    for (const struct carried *c = m->carried; c < m->carried + m->carried_n; c++)
        if (!c->has_close)
            list->at[list->n++] = c->name;
    if (list->n > 0)
        query_watch(q, list);
    return list->n > 0;
}

/* Looks back in growing rounds. A round begins with a period, so that it takes the same stored bars
 * as a longer range would. */
static int find_closes(struct bars *a)
{
    struct making *m = &a->making;
    struct query_result result = { .events_read = m->result->events_read };
    struct watch_list lacking = { 0 };
    struct query q = *a->query;
    uint64_t from_ns = a->whole.from_ns;
    uint64_t width_ns = MAX(periods_longest_ns(&m->periods), INDEX_MINUTE_NS);
    int e = ALLOC_GROW(lacking.at, lacking.room, m->carried_n) ? 0 : -ENOMEM;

    q.to_ns = a->from_ns;
    while (e == 0 && from_ns > 0 && name_lacking(m, &lacking, &q)) {
        from_ns -= MIN(from_ns, width_ns);
        if (m->periods.sessions == 0)
            from_ns = periods_find(&m->periods, NULL, from_ns).from_ns;
        q.from_ns = from_ns;
        e = look_back(a, &q, &result);
        if (e == 0 && name_lacking(m, &lacking, &q))
            e = skip_quiet_time(m, q, &from_ns, &result);
        width_ns = MIN(width_ns, UINT64_MAX / LOOK_BACK_GROWTH) * LOOK_BACK_GROWTH;
    }
    m->result->events_read = result.events_read;
    m->result->late = result.late;
    m->result->full = result.full;
    watch_list_fini(&lacking);
    return e;
}

static int make_piece(struct bars *a)
{
    struct making *m = &a->making;
    int e = make_bars(a);

    a->has_carried &= a->pieces.piece.from_ns != 0;
    if (e != 0 || !making_carries(m) || a->has_carried || m->from_ns >= m->query.to_ns ||
        a->whole.from_ns >= a->giving.now_ns)
        return e;
    e = list_carried(m);
    a->has_carried = m->set.ordered > 0 || m->carried_n > 0;
    return e != 0 || m->carried_n == 0 ? e : find_closes(a);
}

static void take_piece(const struct bars *a, struct giving *g)
{
    giving_take_piece(g, a->pieces.piece.from_ns != 0, a->pieces.piece.to_ns != 0);
}

/* --- before the first bar --------------------------------------------------------------------- */

/* Makes the notes of the current piece's bars. Returns 0 also at the request's limit. */
static int rehearse(struct bars *a, struct giving *g)
{
    take_piece(a, g);
    const int e = giving_run(g, NULL);

    return giving_is_at_limit(g) ? 0 : e;
}

/* Finds the warnings, cuts and likely refusals of all pieces, and then returns to the first one,
 * which was just made. Only pieces that need a check are made for that. With a low limit, that is
 * affordable for cuts, too. */
static int look_ahead(struct bars *a)
{
    struct making *m = &a->making;
    struct pieces *p = &a->pieces;
    const struct piece first = p->piece;
    const struct query_result of_first = *m->result;
    const uint64_t limit = a->request.limit;
    const bool may_cut = giving_may_cut(m);
    const bool checks_cuts = may_cut && limit > 0 && limit <= first.bars_max;
    struct giving g = a->giving;
    bool has_first = true;
    int e = may_cut || limit > 0 || periods_are_days(&m->periods) ? rehearse(a, &g) : 0;

    if (p->survey.is_harmless && !may_cut)
        return e;
    while (e == 0 && !pieces_is_last(p) && !giving_is_at_limit(&g)) {
        e = pieces_next(p, whole(a), m->set.ordered);
        if (e == 0 && (checks_cuts || pieces_needs_check(p, m))) {
            has_first = false;
            e = make_piece(a) ?: unread_warn(m) ?: rehearse(a, &g);
        } else if (e == 0) {
            giving_presume_cuts(m, p->piece.outlook.from_ns, p->piece.outlook.to_ns);
            p->piece.to_ns = 0; /* the symbol's later windows need no check either */
        }
    }
    if (e != 0 || !p->has_survey)
        return e;
    e = pieces_rewind(p, whole(a), &first);
    m->result->events = of_first.events;
    m->result->events_read = has_first ? of_first.events_read : 0;
    return e == 0 && !has_first ? make_piece(a) : e;
}

static int begin(struct bars *a)
{
    struct making *m = &a->making;
    int e;

    a->request = *a->wanted->request;
    a->giving = (struct giving){ .making = m, .now_ns = clock_unix_ns() };
    e = take_request(a);
    e = e ?: pieces_begin(&a->pieces, whole(a)) ?: make_piece(a) ?: unread_warn(m) ?: look_ahead(a);
    if (e == 0)
        take_piece(a, &a->giving);
    a->events = m->result->events;
    return e;
}

/* --- the answer ------------------------------------------------------------------------------- */

static int give_all(struct bars *a)
{
    struct making *m = whole(a);
    int e = giving_run(&a->giving, a->wanted);

    while (e == 0 && !pieces_is_last(&a->pieces)) {
        e = pieces_next(&a->pieces, whole(a), m->set.ordered) ?: make_piece(a);
        if (e != 0)
            return e;
        a->events += m->result->events;
        take_piece(a, &a->giving);
        e = giving_run(&a->giving, a->wanted);
    }
    return e;
}

static struct query_result notes_of(const struct query_result *r)
{
    return (struct query_result){ .from_cuts_bar = r->from_cuts_bar,
                                  .to_cuts_bar = r->to_cuts_bar,
                                  .bars_from_ns = r->bars_from_ns,
                                  .bars_to_ns = r->bars_to_ns,
                                  .bar_warnings = r->bar_warnings,
                                  .has_unread_dates = r->has_unread_dates };
}

/* Gives more bars. The headers of an HTTP response are gone by now, so a new note is an error. It
 * takes indexes that have changed since look_ahead(). */
static int go_on(struct bars *a)
{
    const struct query_result *now = a->making.result, *before = &a->notes;
    const int e = give_all(a);

    if (e < 0 ||
        (now->from_cuts_bar == before->from_cuts_bar && now->to_cuts_bar == before->to_cuts_bar &&
         now->bar_warnings == before->bar_warnings &&
         now->has_unread_dates == before->has_unread_dates))
        return e;
    return text_fail(a->making.error, BARS_ERROR_BYTES, -EAGAIN,
                     "these bars need a warning that was not known at their beginning: ask again");
}

void bars_free(struct bars *a)
{
    if (a == NULL)
        return;
    making_fini(&a->making);
    pieces_fini(&a->pieces);
    calendar_set_fini(&a->built_in);
    calendar_set_fini(&a->cme);
    zone_close(a->zone);
    free(a);
}

int bars_answer(struct parts *p, const struct query *q, const struct bars_wanted *wanted,
                struct query_result *ret, char error[BARS_ERROR_BYTES])
{
    const bool has_begun = wanted->state != NULL && *wanted->state != NULL;
    struct bars *a = has_begun ? *wanted->state : calloc(1, sizeof *a);
    int e;

    *ret = a != NULL ? a->notes : (struct query_result){ 0 };
    error[0] = '\0';
    if (a == NULL)
        return -ENOMEM;
    a->query = q;
    a->wanted = wanted;
    a->events = 0;
    a->making.parts = p;
    a->making.book_quotes = wanted->book_quotes;
    a->making.choices.setting = wanted->setting;
    a->making.choices.error = error;
    a->making.result = ret;
    a->making.error = error;
    e = has_begun ? go_on(a) : begin(a) ?: give_all(a);
    a->notes = notes_of(ret);
    ret->events = a->events;
    ret->cut = e > 0 && wanted->state != NULL && !ret->late && !ret->full &&
               !giving_is_at_limit(&a->giving);
    if (wanted->state != NULL)
        *wanted->state = ret->cut ? a : NULL;
    if (!ret->cut)
        bars_free(a);
    return MIN(e, 0);
}
