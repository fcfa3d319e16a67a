/*
 * stored.c - joins events of the type BAR to longer bars.
 *
 * Those that stand (standing.h) are read in the order of their times. The last one of each series
 * waits until the next one follows. Meanwhile, the bars of other sources for its period have come,
 * and it is compared with those.
 *
 * Most symbols have one length. For others, a first reading notes the times that each length
 * covers, and the second one joins only the bars that no longer one covers
 * (docs/design/bars.md#several-lengths).
 */
#include <errno.h>
#include <inttypes.h>

#include "base/alloc.h"
#include "base/clock.h"
#include "base/date.h"
#include "base/protobuf/wire.h"
#include "base/text.h"
#include "base/text_fault.h"
#include "net/trades/trade_exchanges.h"
#include "proto/event.pb.h"
#include "query/bars/making.h"
#include "query/bars/search.h"
#include "query/bars/standing.h"

#define HOUR_NS       (3600 * NS_PER_S)
#define DAY_NS        (PERIODS_DAY_S * NS_PER_S)
#define MONTH_NS      (30 * DAY_NS)
#define SERIES_MAX    1024u /* of one symbol */
#define OFFSET_NS_MAX (DATES_EAST_S_MAX * NS_PER_S)

struct stored {
    uint64_t ns, record_ns;
    uint64_t nominal_ns; /* nominal_length_ns() */
    const struct calendar *calendar;
    uint32_t source, symbol;
    uint32_t venue; /* feeds_venue() */
    uint32_t currency;
    uint32_t date;     /* making_date() */
    bool is_ambiguous; /* it has no date, because it has two possible ones */
    bool is_continued; /* by trades, or by shorter bars */
    uint64_t number[sluice_v1_Bar_vwap_tag + 1];
};

struct series {
    struct stored last;
    bool waits;    /* that bar is not joined yet */
    uint32_t next; /* the number of the symbol's next series, plus 1 */
};

struct joined_symbol {
    uint64_t length_ns; /* of its stored bars; 0: it has none yet */
    uint64_t doubt_ns;  /* until then, a shorter bar may be part of a longer one of another date */
    uint32_t first, series; /* the number of its first series, plus 1; and how many it has */
};

struct joining {
    struct making *making;
    struct query query;
    struct dates dates;
    bool finds_cover; /* the bars go into the cover, and are not joined */
    bool needs_one;   /* the first bar in the cover ends the reading */
    struct joined_symbol *symbol;
    uint32_t symbols, symbols_room;
    struct names keys; /* of the series: symbol, source, venue and length */
    struct series *series;
    uint32_t series_room;
};

static int know_symbols(struct joining *j)
{
    if (!ALLOC_GROW(j->symbol, j->symbols_room, j->making->symbols.n))
        return -ENOMEM;
    while (j->symbols < j->making->symbols.n)
        j->symbol[j->symbols++] = (struct joined_symbol){ 0 };
    return 0;
}

static int refuse(const struct making *m, const struct stored *s, const char *why)
{
    const struct name *symbol = &m->symbols.at[s->symbol];
    char time[TEXT_TIME_BYTES_MAX];

    text_time_put(time, s->ns);
    return text_refuse(m->error, MAKING_ERROR_BYTES,
                       "the stored bar of %.*s at %.19sZ, of %" PRIu64 " s, %s%s", symbol->bytes,
                       symbol->text, time,
                       (uint64_t)(s->number[sluice_v1_Bar_length_ns_tag] / NS_PER_S), why,
                       m->continues_stored ? "; --type trade leaves stored bars out" : "");
}

/* The number of months that a stored bar has, or 0. Its length counts from the first of its month,
 * also if it begins on the first day of trading. */
static uint32_t months_of(const struct stored *s)
{
    const int64_t days = (int64_t)(s->number[sluice_v1_Bar_length_ns_tag] / DAY_NS);
    const int32_t months = (int32_t)((days + 15) / 30);
    int32_t year, month, day, end;

    if (s->date == 0 || months == 0 || months > 12)
        return 0;
    date_from_days((int32_t)s->date, &year, &month, &day);
    end = date_to_days(year + (month - 1 + months) / 12, (month - 1 + months) % 12 + 1, 1);
    return day <= 7 && end - date_to_days(year, month, 1) == days ? (uint32_t)months : 0;
}

/* The same for all bars of one series: a month counts as 30 days, whichever it is. */
static uint64_t nominal_length_ns(const struct stored *s)
{
    const uint32_t months = months_of(s);

    return months > 0 ? months * MONTH_NS : s->number[sluice_v1_Bar_length_ns_tag];
}

static bool has_wanted_length(const struct making *m, const struct stored *s)
{
    if (m->periods.months > 0)
        return months_of(s) == m->periods.months;
    return s->number[sluice_v1_Bar_length_ns_tag] == (uint64_t)m->periods.length_s * NS_PER_S;
}

/* As place(), for a bar with a date. It goes into that date's period, whatever its zone. */
static int place_by_date(struct making *m, const struct stored *s, uint64_t *ret_ns)
{
    const int64_t days = (int64_t)(s->number[sluice_v1_Bar_length_ns_tag] / DAY_NS);
    const int64_t slack = months_of(s) > 0 ? 7 : 0; /* for a first day of trading */
    /* A week that begins on Sunday has six of its days in the next week from Monday. */
    const bool is_sunday_week =
        days == 7 && m->periods.from_monday && date_weekday((int32_t)s->date) == 0;

    making_period(m, s->calendar, periods_date_ns(&m->periods, NULL, s->date + is_sunday_week));
    *ret_ns = m->period.time_ns;
    if (periods_date_ns(&m->periods, NULL, s->date + days - slack) > m->period.until_ns)
        return refuse(m, s, "lies in two periods");
    return 1;
}

/* Has the query itself named a zone? Otherwise, a stored daily bar keeps its own day. */
static bool has_own_zone(const struct making *m)
{
    return m->periods.zone != NULL && !m->request->bar_zone_is_default;
}

static bool divides_periods(const struct making *m, const struct stored *s)
{
    const uint32_t months = m->periods.months > 0 ? months_of(s) : 0;

    if (months > 0)
        return m->periods.months % months == 0;
    return (uint64_t)m->periods.length_s * NS_PER_S % s->number[sluice_v1_Bar_length_ns_tag] == 0;
}

/* Finds the time of the bar that takes this one. Returns 1, 0 outside the sessions, or an error. */
static int place(struct making *m, const struct stored *s, uint64_t *ret_ns)
{
    const uint64_t length_ns = s->number[sluice_v1_Bar_length_ns_tag];
    const uint64_t wanted_ns = (uint64_t)m->periods.length_s * NS_PER_S;
    const uint64_t short_day_ns = length_ns % DAY_NS == 0 ? HOUR_NS : 0;

    if (!divides_periods(m, s))
        return refuse(m, s, "does not divide that length");
    *ret_ns = s->ns;
    if (length_ns == wanted_ns && m->periods.months == 0 && m->periods.sessions == 0 &&
        !m->periods.follows_clocks && !making_continues(m, s->symbol) &&
        (short_day_ns == 0 || !has_own_zone(m)))
        return 1;
    if (s->date != 0)
        return place_by_date(m, s, ret_ns);
    making_period(m, s->calendar, s->ns);
    *ret_ns = m->period.time_ns;
    if (length_ns - short_day_ns <= m->period.until_ns - s->ns ||
        (m->periods.follows_clocks && length_ns == wanted_ns && s->ns == *ret_ns))
        return m->period.is_open;
    if (m->periods.follows_clocks)
        return refuse(m, s, "lies in two periods that count from local midnight");
    if (m->periods.sessions == 0 && making_continues(m, s->symbol))
        return refuse(m, s,
                      "lies in two periods, so trades cannot continue it; hours that count from a "
                      "market's opening need a session");
    if (m->periods.sessions == 0)
        return refuse(m, s, "lies in two periods; for days, name their time zone");
    /* Bars of the night may reach over midnight. */
    if (!m->period.is_open) {
        const struct period next = periods_find(&m->periods, s->calendar, m->period.until_ns);

        if (!next.is_open && length_ns < DAY_NS && length_ns <= next.until_ns - s->ns)
            return 0;
    }
    return refuse(m, s, "lies partly outside the session, or in two periods");
}

static __int128 price_of(const struct stored *s, uint32_t field)
{
    return decimal_of(wire_unzigzag(s->number[field]),
                      (unsigned)s->number[sluice_v1_Bar_price_scale_tag]);
}

/* The time in which a stored bar takes the place of trades. For a bar with a date, those are the
 * query's own days, so that each date has one bar. */
static struct bar_span span_of(const struct making *m, const struct stored *s)
{
    const uint64_t length_ns = s->number[sluice_v1_Bar_length_ns_tag];
    const uint64_t until_ns = s->ns + MIN(length_ns, UINT64_MAX - s->ns);
    int32_t year, month, day = 1;
    int64_t first;

    if (s->date == 0 || (!periods_are_days(&m->periods) && m->periods.zone == NULL))
        return (struct bar_span){ s->ns, until_ns, 0 };
    if (months_of(s) > 0)
        date_from_days((int32_t)s->date, &year, &month, &day);
    first = (int64_t)s->date - (day - 1);
    return (struct bar_span){
        periods_date_ns(&m->periods, NULL, first),
        periods_date_ns(&m->periods, NULL, first + (int64_t)(length_ns / DAY_NS)), 0
    };
}

/* Finds the key in the cover for this bar's symbol, venue and length. */
static int find_key(struct making *m, const struct stored *s, uint32_t *ret)
{
    struct stored_symbol *symbol = making_stored_symbol(m, s->symbol);
    uint32_t i = 0;

    if (symbol == NULL || !ALLOC_GROW(symbol->venue, symbol->venues_room, symbol->venues + 1))
        return -ENOMEM;
    while (i < symbol->venues &&
           (symbol->venue[i].venue != s->venue || symbol->venue[i].length_ns != s->nominal_ns))
        i++;
    if (i == SERIES_MAX)
        return refuse(m, s, "is one of too many venues; choose some with a pattern");
    if (i == symbol->venues)
        symbol->venue[symbol->venues++] =
            (struct stored_venue){ s->nominal_ns, s->venue, m->stored_keys++ };
    m->has_stored_venues |= m->names.at[s->venue].bytes > 0;
    *ret = symbol->venue[i].key;
    return 0;
}

/* A bar that was stored during its period cannot contain the later trades. */
static uint64_t known_until_ns(const struct stored *s)
{
    return s->record_ns > s->ns && s->record_ns - s->ns < s->number[sluice_v1_Bar_length_ns_tag]
               ? s->record_ns
               : UINT64_MAX;
}

static int cover(struct making *m, const struct stored *s)
{
    struct bar_span span = span_of(m, s);
    uint64_t time_ns;
    const int is_used = place(m, s, &time_ns);

    if (is_used <= 0) /* a bar outside the session must not hide the closing auction */
        return is_used;
    m->cover.divides_minutes |=
        span.from_ns % INDEX_MINUTE_NS != 0 || span.until_ns % INDEX_MINUTE_NS != 0;
    span.until_ns = MIN(span.until_ns, known_until_ns(s));
    if (span.until_ns <= span.from_ns)
        return 0;
    return find_key(m, s, &span.key) ?: bar_cover_add(&m->cover, span);
}

bool stored_covers(const struct making *m, uint32_t symbol, uint32_t venue, uint64_t ns)
{
    for (uint32_t i = 0; symbol < m->stored_n && i < m->stored[symbol].venues; i++) {
        const struct stored_venue *v = &m->stored[symbol].venue[i];

        if (bar_cover_meets(&m->cover, v->key, ns, ns) &&
            (venue == STORED_ANY_VENUE || feeds_may_share_venue(&m->names, v->venue, venue)))
            return true;
    }
    return false;
}

bool stored_may_spare(const struct making *m, uint32_t symbol, uint32_t venue, uint64_t first_ns,
                      uint64_t last_ns)
{
    for (uint32_t i = 0; symbol < m->stored_n && i < m->stored[symbol].venues; i++) {
        const struct stored_venue *v = &m->stored[symbol].venue[i];

        if (m->names.at[v->venue].bytes > 0 &&
            bar_cover_meets(&m->cover, v->key, first_ns, last_ns) &&
            (venue == STORED_ANY_VENUE || !feeds_may_share_venue(&m->names, v->venue, venue)))
            return true;
    }
    return false;
}

/* Are two bars of one length for the same time, or a part of it? Whole days may lack an hour. */
static bool overlap(const struct stored *a, const struct stored *b)
{
    const struct stored *first = a->ns < b->ns ? a : b, *second = a->ns < b->ns ? b : a;
    const uint64_t length_ns = first->number[sluice_v1_Bar_length_ns_tag];

    if (a->date != 0 && b->date != 0)
        return MAX(a->date, b->date) - MIN(a->date, b->date) <
               length_ns / DAY_NS - (months_of(first) > 0 ? 7 : 0);
    return second->ns - first->ns < length_ns - (length_ns % DAY_NS == 0 ? HOUR_NS : 0);
}

static unsigned __int128 volume_of(const struct stored *s)
{
    return (unsigned __int128)s->number[sluice_v1_Bar_volume_tag] *
           decimal_power(DECIMAL_SCALE_MAX - (unsigned)s->number[sluice_v1_Bar_size_scale_tag]);
}

static bool are_equal(const struct stored *a, const struct stored *b)
{
    for (uint32_t field = sluice_v1_Bar_open_tag; field <= sluice_v1_Bar_close_tag; field++)
        if (price_of(a, field) != price_of(b, field))
            return false;
    return (a->ns == b->ns || (a->date != 0 && a->date == b->date)) &&
           volume_of(a) == volume_of(b) &&
           (a->currency == b->currency || a->currency == 0 || b->currency == 0);
}

static bool add_up(const struct making *m, uint32_t source, uint32_t other)
{
    return source == other || m->query.sources > 0 ||
           trade_sources_are_matched(m->names.at[source].text, m->names.at[other].text);
}

static int refuse_different(const struct making *m, const struct stored *s,
                            const struct stored *other)
{
    const char *a = m->names.at[s->source].text, *b = m->names.at[other->source].text;
    char time[TEXT_TIME_BYTES_MAX];

    text_time_put(time, s->ns);
    return text_refuse(
        m->error, MAKING_ERROR_BYTES,
        "the sources %s and %s both have different stored bars of %s at %.19sZ, which may "
        "be of the same venue, and might count twice: choose one with --source, or name "
        "both to add them up",
        strcmp(a, b) < 0 ? a : b, strcmp(a, b) < 0 ? b : a, m->symbols.at[s->symbol].text, time);
}

/* Returns 1 if this bar counts, 0 if another source's equal bar will count instead, or an error. */
static int compare(const struct joining *j, const struct stored *s)
{
    const struct making *m = j->making;
    int counts = 1;

    for (uint32_t i = j->symbol[s->symbol].first; i != 0; i = j->series[i - 1].next) {
        const struct stored *other = &j->series[i - 1].last;

        if (!j->series[i - 1].waits || other->nominal_ns != s->nominal_ns || !overlap(s, other) ||
            add_up(m, s->source, other->source) ||
            !feeds_may_share_venue(&m->names, s->venue, other->venue))
            continue;
        if (!are_equal(s, other))
            return refuse_different(m, s, other);
        counts = 0;
    }
    return counts;
}

static int join(struct joining *j, struct series *series)
{
    struct making *m = j->making;
    const struct stored *s = &series->last;
    const uint64_t volume = s->number[sluice_v1_Bar_volume_tag];
    const unsigned scale = (unsigned)s->number[sluice_v1_Bar_size_scale_tag];
    uint64_t time_ns = 0, ns;
    struct bar *b;
    int e = place(m, s, &time_ns);

    series->waits = false;
    if (e <= 0 || (e = compare(j, s)) <= 0)
        return e;
    e = bar_set_get(&m->set, s->symbol, time_ns, false, &b) ?: making_currency(m, b, s->currency);
    if (e < 0)
        return e;
    m->result->events += !b->is_outside;
    b->calendar = s->calendar;
    b->is_whole = has_wanted_length(m, s);
    b->has_ticks |= s->date == 0 && making_mixes_lengths(m, s->symbol);
    b->is_of_dates = s->date != 0 && !b->has_ticks;
    b->trades += s->number[sluice_v1_Bar_trades_tag];
    b->lacks_trades |= volume > 0 && s->number[sluice_v1_Bar_trades_tag] == 0;
    b->lacks_turnover |= volume > 0 && s->number[sluice_v1_Bar_vwap_tag] == 0;
    decimal_add(&b->volume, volume, scale);
    if (m->request->bar_vwap)
        turnover_add(bar_turnover(&m->set, b), price_of(s, sluice_v1_Bar_vwap_tag), volume, scale);
    bar_add_high_low(b, price_of(s, sluice_v1_Bar_high_tag), price_of(s, sluice_v1_Bar_low_tag));
    /* Its place among the trades and shorter bars: */
    ns = b->has_ticks || making_mixes_lengths(m, s->symbol) ? span_of(m, s).from_ns : s->ns;
    return bar_add_open_close(
        &m->set, b,
        (struct bar_price){ price_of(s, sluice_v1_Bar_open_tag), ns, .source = s->source },
        (struct bar_price){ price_of(s, sluice_v1_Bar_close_tag), ns, .source = s->source });
}

/* Are two consecutive bars of one series for the same day? Bars without dates are judged by their
 * distance, from which an early close or daylight saving time takes only a few hours. */
static bool is_same_day(const struct stored *a, const struct stored *b)
{
    if (a->ns == b->ns || b->number[sluice_v1_Bar_length_ns_tag] % DAY_NS != 0)
        return false;
    return a->date != 0 && b->date != 0 ? a->date == b->date : b->ns - a->ns <= OFFSET_NS_MAX;
}

/* Would two bars of one series and date be added up? Without a zone, bars of the wanted length are
 * given as they are stored, so the answer shows both. */
static bool is_date_twice(const struct making *m, const struct stored *a, const struct stored *b)
{
    const bool are_joined = has_own_zone(m) || m->periods.months > 0 ||
                            making_continues(m, b->symbol) || !has_wanted_length(m, b);
    const bool have_dates = (a->date != 0 || a->is_ambiguous) && (b->date != 0 || b->is_ambiguous);

    return have_dates && is_same_day(a, b) && are_joined;
}

static int begin_series(struct joining *j, const struct stored *s, uint32_t number)
{
    struct joined_symbol *symbol = &j->symbol[s->symbol];

    j->series[number] = (struct series){ *s, true, symbol->first };
    symbol->first = number + 1;
    if (++symbol->series > SERIES_MAX)
        return refuse(j->making, s,
                      "is one of too many sources and venues; choose some with a pattern");
    return number < QUERY_GROUPS_MAX ? 0 : -E2BIG;
}

static int keep(struct joining *j, const struct stored *s)
{
    struct making *m = j->making;
    const uint64_t key[] = { s->symbol, s->source, s->venue, s->nominal_ns };
    const uint32_t known = j->keys.n;
    const int64_t number = names_get(&j->keys, 0, key, sizeof key);
    struct series *series;

    if (number < 0 || !ALLOC_GROW(j->series, j->series_room, j->keys.n))
        return -ENOMEM;
    if (number == known)
        return begin_series(j, s, known);
    series = &j->series[number];
    if (is_date_twice(m, &series->last, s))
        return refuse(
            m, s,
            "has the date of the bar before it, as after two loads with different time zones");
    if (is_same_day(&series->last, s))
        making_warn(m, BARS_DAY_TWICE);
    const int e = join(j, series);

    series->last = *s;
    series->waits = true;
    return e;
}

/* A daily bar without a date goes by its timestamp, as it does in a query for events. Beside
 * trades, a bar with a date goes by the day that it covers. */
static bool is_in_range(const struct making *m, const struct stored *s)
{
    const uint64_t length_ns = s->number[sluice_v1_Bar_length_ns_tag];
    const enum bars_date chosen = m->choices.chosen.date;
    const bool lacks_date = m->periods.sessions == 0 && s->date == 0 && length_ns % DAY_NS == 0;

    if (s->is_continued && s->date != 0 && periods_are_days(&m->periods))
        return dates_include(&m->range, periods_date_ns(&m->periods, NULL, s->date), 0, chosen);
    return dates_include(lacks_date ? &m->asked : &m->range, s->ns, length_ns, chosen);
}

/* Bars of 5 minutes cannot be made of daily ones. If the query has trades to answer with, such bars
 * are left out, and otherwise place() refuses them. */
static bool is_left_out(const struct making *m, const struct stored *s)
{
    return !m->request->bar_with_stored && !divides_periods(m, s) &&
           (m->looks_back ||
            (m->names_symbols ? making_continues(m, s->symbol) : m->continues_stored));
}

/* Finds the bar's date, for which an ambiguous time needs the setting. */
static int find_date(struct making *m, struct stored *s)
{
    const uint64_t length_ns = s->number[sluice_v1_Bar_length_ns_tag];
    const bool has_two = m->periods.sessions == 0 && length_ns >= DAY_NS &&
                         dates_are_ambiguous(s->ns, length_ns, making_offset_s(m, s->ns));
    const int e = has_two ? choices_read(&m->choices) : 0;

    s->date = making_date(m, s->ns, length_ns);
    s->is_ambiguous = has_two && s->date == 0;
    return e;
}

/* Does the answer depend on which date an ambiguous bar has? A bar that is given as it is stored
 * needs none, and both dates of a weekday's bar may lie in one week. */
static bool needs_date(const struct making *m, const struct stored *s)
{
    const struct periods *p = &m->periods;
    const int64_t date = (int64_t)(s->ns / DAY_NS);

    if (p->months > 0 && s->number[sluice_v1_Bar_length_ns_tag] >= 28 * DAY_NS)
        return true;
    if (!divides_periods(m, s))
        return false;
    if (s->is_continued)
        return true;
    if (has_wanted_length(m, s) && !has_own_zone(m) && !m->request->bar_fill)
        return false;
    return periods_find(p, NULL, periods_date_ns(p, NULL, date)).until_ns <=
           periods_date_ns(p, NULL, date + 1);
}

/* --- several lengths -------------------------------------------------------------------------- */

static bool fits(struct making *m, const struct stored *s)
{
    const bool is_placed = divides_periods(m, s) && place(m, s, &(uint64_t){ 0 }) >= 0;

    m->error[0] = '\0';
    return is_placed;
}

/* The first reading. Bars just after the range may show that a day has shorter bars. */
static int note_length(struct joining *j, struct stored *s)
{
    struct making *m = j->making;
    struct stored_symbol *symbol = making_stored_symbol(m, s->symbol);
    const bool counts_alone = is_in_range(m, s), is_fit = fits(m, s);

    if (symbol == NULL)
        return -ENOMEM;
    s->is_continued = true;
    const bool counts = is_in_range(m, s);
    const bool follows = !periods_are_days(&m->periods) && s->ns >= m->range.to_ns;

    if (counts || counts_alone) {
        symbol->shortest_ns = MIN(symbol->shortest_ns ?: UINT64_MAX, s->nominal_ns);
        symbol->longest_ns = MAX(symbol->longest_ns, is_fit ? s->nominal_ns : 0);
    }
    return is_fit && (counts || follows) ? cover(m, s) ?: j->needs_one && symbol->venues > 0 : 0;
}

/* Do bars that fit, are longer than s or else shorter, and may be of its venue cover any of these
 * times? */
static bool is_covered(const struct making *m, const struct stored *s, bool by_longer,
                       uint64_t first_ns, uint64_t last_ns)
{
    for (uint32_t i = 0; s->symbol < m->stored_n && i < m->stored[s->symbol].venues; i++) {
        const struct stored_venue *v = &m->stored[s->symbol].venue[i];

        if ((by_longer ? v->length_ns > s->nominal_ns : v->length_ns < s->nominal_ns) &&
            bar_cover_meets(&m->cover, v->key, first_ns, last_ns) &&
            feeds_may_share_venue(&m->names, v->venue, s->venue))
            return true;
    }
    return false;
}

/* For a bar that fits, and has shorter ones beside it. Its timestamp may be a midnight of another
 * zone than the query's, so the hours after it may be its own. */
static int check_longer(struct joining *j, const struct stored *s, struct bar_span span)
{
    const uint64_t length_ns = s->number[sluice_v1_Bar_length_ns_tag];

    if (s->date == 0 && length_ns % DAY_NS == 0 && j->making->periods.sessions == 0)
        return refuse(j->making, s,
                      "has no date, so it is unknown which shorter bars it contains; choose one "
                      "length with a pattern like {\"lengthNs\": [60000000000]}");
    if (s->date != 0 && s->ns > span.from_ns && s->ns % DAY_NS != 0)
        j->symbol[s->symbol].doubt_ns = MIN(s->ns + length_ns - HOUR_NS, known_until_ns(s));
    return 1;
}

/* The second reading. Returns 1 if this bar is to be joined, 0, or an error. */
static int choose_length(struct joining *j, const struct stored *s)
{
    struct making *m = j->making;
    const struct bar_span span = span_of(m, s);
    const uint64_t first_ns = span.from_ns, last_ns = MAX(span.until_ns, first_ns + 1) - 1;
    const bool is_mixed = making_mixes_lengths(m, s->symbol);

    if (is_mixed && is_covered(m, s, true, first_ns, last_ns)) {
        if (!is_covered(m, s, true, first_ns, first_ns) ||
            !is_covered(m, s, true, last_ns, last_ns))
            making_warn(m, BARS_STORED_LEFT_OUT);
        return 0;
    }
    if (fits(m, s)) {
        if (s->date == 0 && s->ns < j->symbol[s->symbol].doubt_ns)
            return refuse(m, s,
                          "may be part of the daily bar before it; give that bar's --time-zone, or "
                          "choose one length with a pattern like {\"lengthNs\": [60000000000]}");
        return is_mixed && s->nominal_ns > m->stored[s->symbol].shortest_ns
                   ? check_longer(j, s, span)
                   : 1;
    }
    if (s->nominal_ns <= DAY_NS && is_covered(m, s, false, first_ns, last_ns))
        return 0;
    const bool has_others =
        is_covered(m, s, false, 0, UINT64_MAX) || is_covered(m, s, true, 0, UINT64_MAX);

    if (!is_left_out(m, s) && (!has_others || m->request->bar_with_stored))
        return place(m, s, &(uint64_t){ 0 });
    making_warn(m, BARS_STORED_LEFT_OUT);
    return 0;
}

/* --- reading ---------------------------------------------------------------------------------- */

/* Finds the bar's date, calendar and venue. */
static int locate(struct making *m, struct stored *s, const struct detail *d)
{
    uint32_t venue;
    int e = find_date(m, s);

    if (e == 0 && making_needs_venues(m) && !divides_periods(m, s))
        s->calendar = making_calendar(m, 0); /* its hours do not matter */
    else if (e == 0)
        e = venues_find(m, d, sluice_v1_Bar_venue_tag, &venue, &s->calendar);
    if (e < 0)
        return e;
    if (s->calendar != m->period_calendar) /* its range may be another one */
        making_period(m, s->calendar, s->ns);
    const int64_t market =
        feeds_venue(&m->names, &m->venue_hint, s->source, d->text[sluice_v1_Bar_venue_tag],
                    detail_bytes(d, sluice_v1_Bar_venue_tag));

    s->venue = (uint32_t)market;
    s->nominal_ns = nominal_length_ns(s);
    return (int)MIN(market, 0);
}

/* Returns 1 if the bar is in the range and can be used, 0, or an error. */
static int admit(struct joining *j, const struct stored *s, const struct event_out *event)
{
    struct making *m = j->making;
    uint64_t *length_ns = &j->symbol[s->symbol].length_ns;

    if (!is_in_range(m, s))
        return 0;
    if (s->is_ambiguous && needs_date(m, s))
        return dates_refuse(event, false, m->error);
    if (m->compares_lengths)
        return choose_length(j, s);
    *length_ns = *length_ns ?: s->nominal_ns;
    return *length_ns == s->nominal_ns && fits(m, s) ? 1 : STORED_COMPARE;
}

static int on_bar(void *arg, const struct event_out *event)
{
    struct joining *j = arg;
    struct making *m = j->making;
    struct stored s = { .ns = event->time_ns, .record_ns = event->record_ns };
    struct detail d;
    int e = making_detail(m, event, sluice_v1_Event_bar_tag, &d);

    if (e <= 0 || (e = know_symbols(j)) < 0)
        return e;
    s.source = d.source;
    s.symbol = d.symbol;
    memcpy(s.number, d.number, sizeof s.number);
    s.currency = detail_currency(&d, sluice_v1_Bar_currency_tag);
    s.is_continued = making_continues(m, s.symbol) || making_mixes_lengths(m, s.symbol);
    if (s.number[sluice_v1_Bar_length_ns_tag] == 0 ||
        s.number[sluice_v1_Bar_price_scale_tag] > DECIMAL_SCALE_MAX ||
        s.number[sluice_v1_Bar_size_scale_tag] > DECIMAL_SCALE_MAX || (e = locate(m, &s, &d)) < 0)
        return e;
    if (j->finds_cover && m->compares_lengths)
        return note_length(j, &s);
    if ((e = admit(j, &s, event)) <= 0)
        return e;
    return !j->finds_cover ? keep(j, &s) : s.is_continued ? cover(m, &s) : 0;
}

/* Narrows the query to the times of the parts that have stored bars. */
static int narrow(struct making *m, void *arg)
{
    struct query *q = arg;
    uint64_t first_ns = UINT64_MAX, last_ns = 0;
    int e = 0;

    for (size_t i = 0; e >= 0 && i < m->run.list.n; i++) {
        struct part *part = m->run.list.at[i];

        if ((e = making_part_has(&m->run, part, PART_HAS_BARS)) == 1) {
            first_ns = MIN(first_ns, part->time_min);
            last_ns = MAX(last_ns, part->time_max);
        }
    }
    q->from_ns = MAX(m->query.from_ns, first_ns);
    q->to_ns = MIN(m->query.to_ns - 1, last_ns) + 1;
    return MIN(e, 0);
}

static int read_bars(struct joining *j)
{
    struct making *m = j->making;
    struct query_reader reader = { .each = on_bar, .arg = j, .fields = UINT32_MAX };
    const bool is_continued = m->continues_stored || m->compares_lengths;
    struct standing layer = { 0 };
    int e;

    j->query.type[0] = sluice_v1_EventType_BAR;
    j->query.from_ns = m->from_ns;
    e = dates_find(&j->dates, m->parts, &j->query, m->asked.from_date, m->asked.to_date,
                   &m->choices, m->result)
            ?: m->result->late;
    dates_widen(&j->dates, &j->query);
    if (is_continued && periods_are_days(&m->periods) && m->asked.from_date == 0)
        j->query.from_ns -= MIN(j->query.from_ns, DAY_NS); /* for a midnight further east */
    if (periods_are_days(&m->periods) ? is_continued && m->asked.to_date == 0
                                      : m->compares_lengths && j->finds_cover)
        m->query.to_ns += MIN(UINT64_MAX - m->query.to_ns, DAY_NS);
    m->query.from_ns = j->query.from_ns;
    if (periods_are_days(&m->periods)) /* for bars without a date */
        m->query.to_ns = MAX(m->query.to_ns, m->asked.to_ns);
    e = e ?: making_run(m, &m->query, narrow, &j->query)
            ?: search_read(&layer, m->parts, &j->query, &reader, m->result);
    standing_fini(&layer);
    m->result->has_unread_dates |= j->dates.has_unread;
    return e;
}

/* An unfinished bar covers a part of a minute, whose trades then have to be read. */
static int note_divided_minutes(struct making *m)
{
    int e = 0;

    for (uint32_t i = 0; e == 0 && i < m->cover.n; i++)
        if (m->cover.at[i].until_ns % INDEX_MINUTE_NS != 0)
            e = bar_cover_add_minute(&m->stale, m->cover.at[i].until_ns);
    return e;
}

/* needs_one: as of struct joining. */
static int read_cover(struct making *m, uint64_t from_ns, uint64_t to_ns, bool needs_one)
{
    const struct query piece = m->query;
    const uint64_t piece_from_ns = m->from_ns;
    struct joining j = { .making = m, .query = piece, .finds_cover = true, .needs_one = needs_one };

    m->from_ns = from_ns;
    m->query.to_ns = j.query.to_ns = to_ns;
    const int e = read_bars(&j);

    m->from_ns = piece_from_ns;
    m->query = piece; /* read_bars() has widened the range */
    free(j.symbol);
    return e;
}

int stored_cover(struct making *m)
{
    const bool is_window = m->set.window_from_ns != 0 || m->set.window_to_ns != 0;
    int e;

    m->continues_stored = m->request->bar_with_stored || m->answer_has_trades;
    e = m->request->bar_with_stored || !making_takes_ticks(m) ? 0 : making_find_traded(m);
    if (e == 0 && (m->continues_stored || m->compares_lengths))
        e = read_cover(m, m->from_ns, m->query.to_ns, false);
    /* A bar that does not fit is refused only if the symbol has no others in the whole range. */
    if (e == 0 && m->compares_lengths && is_window && m->cover.n == 0)
        e = read_cover(m, m->asked.from_ns, m->asked.to_ns, true);
    bar_cover_merge(&m->cover);
    return e != 0 || m->cover.divides_minutes ? e : note_divided_minutes(m);
}

int stored_add(struct making *m)
{
    struct joining j = { .making = m, .query = m->query };
    int e;

    for (uint32_t i = 0; i < m->set.n; i++)
        m->set.at[i].has_ticks = true;
    e = read_bars(&j);
    for (uint32_t i = 0; e == 0 && i < j.keys.n; i++)
        e = join(&j, &j.series[i]);
    free(j.symbol);
    free(j.series);
    names_fini(&j.keys);
    return e;
}
