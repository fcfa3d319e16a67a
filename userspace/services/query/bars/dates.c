/*
 * dates.c - see dates.h.
 */
#include "query/bars/dates.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "base/clock.h"
#include "base/date.h"
#include "base/protobuf/event_known.h"
#include "base/protobuf/wire.h"
#include "base/text.h"
#include "base/text_fault.h"
#include "proto/event.pb.h"
#include "query/bars/making.h"
#include "query/index/format/fields.h"

#define QUARTER_NS (900 * NS_PER_S) /* the offsets of all zones are multiples of this */
#define DAY_NS     (DAY_S * NS_PER_S)

#define HOUR_S 3600

/* Only a bar of whole days at a full quarter of an hour can begin at a midnight. */
static bool may_have_date(uint64_t ns, uint64_t length_ns)
{
    return length_ns > 0 && length_ns % DAY_NS == 0 && ns % QUARTER_NS == 0;
}

/* Has the next day begun somewhere at this time? */
static bool is_late(int64_t s) { return s % DAY_S >= DAY_S - DATES_EAST_S_MAX; }

/* Does the next day begin in some zone at this time? The offsets are listed here and not read from
 * the tz database, so that all nodes read a bar alike. */
static bool is_eastern_midnight(int64_t s)
{
    static const int odd_offsets_hhmm[] = { 330, 430, 530, 545, 630, 845, 930, 1030, 1245, 1345 };
    const int64_t offset_s = DAY_S - s % DAY_S;

    for (size_t i = 0; i < sizeof odd_offsets_hhmm / sizeof *odd_offsets_hhmm; i++)
        if (offset_s == odd_offsets_hhmm[i] / 100 * HOUR_S + odd_offsets_hhmm[i] % 100 * 60)
            return true;
    return is_late(s) && offset_s % HOUR_S == 0;
}

bool dates_are_ambiguous(uint64_t ns, uint64_t length_ns, int64_t offset_s)
{
    const int64_t s = (int64_t)(ns / NS_PER_S);

    return may_have_date(ns, length_ns) && (s + offset_s) % DAY_S != 0 && is_eastern_midnight(s);
}

uint32_t dates_of_bar(uint64_t ns, uint64_t length_ns, int64_t offset_s, enum bars_date chosen)
{
    const int64_t s = (int64_t)(ns / NS_PER_S);

    if (!may_have_date(ns, length_ns))
        return 0;
    if ((s + offset_s) % DAY_S == 0)
        return (uint32_t)((s + offset_s) / DAY_S);
    if (!is_late(s)) /* a midnight in the west, or a day in the east */
        return (uint32_t)(s / DAY_S);
    if (chosen == BARS_DATE_NOT_SET || !is_eastern_midnight(s))
        return 0;
    if (chosen == BARS_DATE_TIMESTAMP)
        return (uint32_t)((s + offset_s) / DAY_S);
    /* 10:00 is midnight on both sides of the date line, and counts as that of Hawaii. */
    return (uint32_t)((s + DATES_EAST_S_MAX - 1) / DAY_S);
}

/* The offset of the zone in which a bound was written as a date. */
static int64_t offset_of(uint64_t bound_ns, uint32_t bound_date)
{
    return (int64_t)bound_date * DAY_S - (int64_t)(bound_ns / NS_PER_S);
}

static bool is_before(uint64_t ns, uint64_t length_ns, uint64_t bound_ns, uint32_t bound_date,
                      enum bars_date chosen)
{
    return ns < bound_ns &&
           (bound_date == 0 ||
            dates_of_bar(ns, length_ns, offset_of(bound_ns, bound_date), chosen) < bound_date);
}

bool dates_include(const struct dated_range *r, uint64_t ns, uint64_t length_ns,
                   enum bars_date chosen)
{
    return !is_before(ns, length_ns, r->from_ns, r->from_date, chosen) &&
           is_before(ns, length_ns, r->to_ns, r->to_date, chosen);
}

/* Do the readings of a bar's time put it on different sides of a bound? In an eastern zone, that
 * also holds for the time of a western close that is no midnight anywhere. */
static bool straddles(uint64_t ns, uint64_t length_ns, uint64_t bound_ns, uint32_t bound_date)
{
    return ns / DAY_NS + 1 == bound_date &&
           (dates_are_ambiguous(ns, length_ns, offset_of(bound_ns, bound_date)) ||
            (ns > bound_ns && may_have_date(ns, length_ns)));
}

static bool straddles_range(const struct dated_range *r, uint64_t ns, uint64_t length_ns)
{
    return straddles(ns, length_ns, r->from_ns, r->from_date) ||
           straddles(ns, length_ns, r->to_ns, r->to_date);
}

int dates_refuse(const struct event_out *bar, bool is_at_bound, char error[CHOICES_ERROR_BYTES])
{
    char time[TEXT_TIME_BYTES_MAX];
    struct index_fields f;

    index_fields_read(&f, bar->event, bar->event_bytes);
    text_time_put(time, bar->time_ns);
    return text_refuse(
        error, CHOICES_ERROR_BYTES,
        "the stored bar of %.*s at %.16sZ has two possible dates: if it begins at its market's "
        "midnight, give that market's --time-zone, or choose once with `sluice config "
        "set " SETTINGS_DATE_KEY " midnight`; if it has the time of an opening or a close, %s"
        "choose `" SETTINGS_DATE_KEY " timestamp`",
        (int)f.symbol_bytes, f.symbol, time, is_at_bound ? "add 00:00 to the dates, or " : "");
}

/* The earliest timestamp of an event that is not before this bound. */
static uint64_t earliest_ns(uint64_t bound_ns, uint32_t date)
{
    const int64_t s = (int64_t)date * DAY_S - DATES_EAST_S_MAX;

    return date != 0 && (uint64_t)s < bound_ns / NS_PER_S ? (uint64_t)s * NS_PER_S : bound_ns;
}

/* The end of the times that may belong to the date before this bound. */
static uint64_t latest_ns(uint64_t bound_ns, uint32_t date)
{
    return date <= UINT64_MAX / DAY_NS ? MAX(bound_ns, date * DAY_NS) : bound_ns;
}

/* --- queries ---------------------------------------------------------------------------------- */

uint64_t dates_length_of(const struct event_out *event)
{
    struct wire bar =
        wire_find(wire_init(event->event, event->event_bytes), sluice_v1_Event_bar_tag);
    uint64_t number;
    uint32_t field;

    /* An event of another type may have a field of the producer with the bar's number. */
    while (wire_next_varint(&bar, &field, &number))
        if (field == sluice_v1_Bar_length_ns_tag)
            return event_is_bar(event->event, event->event_bytes) ? number : 0;
    return 0;
}

static bool date_moves(const struct dates *d, uint64_t ns, uint64_t length_ns)
{
    return dates_include(&d->range, ns, length_ns, d->chosen) !=
           dates_include(&d->range, ns, 0, d->chosen);
}

/* Would a daily bar at this time be moved, or be ambiguous? */
static bool time_matters(const struct dates *d, uint64_t ns)
{
    return date_moves(d, ns, DAY_NS) || straddles_range(&d->range, ns, DAY_NS);
}

struct search {
    struct dates *dates;
    struct parts *parts;
    const struct query *query;
    struct choices *choices;
};

/* Does its date decide otherwise about this bar than its timestamp? It refuses a wanted bar for
 * which that is unknown. */
static int is_moved(void *arg, const struct event_out *event)
{
    const struct search *s = arg;
    struct dates *d = s->dates;
    const uint64_t length_ns = dates_length_of(event);

    if (!straddles_range(&d->range, event->time_ns, length_ns))
        return date_moves(d, event->time_ns, length_ns);
    int e = s->query->match != NULL ? s->query->match(s->query->match_arg, event) : 1;

    if (e <= 0)
        return e;
    e = choices_read(s->choices);
    if (e < 0)
        return e;
    d->chosen = s->choices->chosen.date;
    return d->chosen == BARS_DATE_NOT_SET ? dates_refuse(event, true, s->choices->error)
                                          : date_moves(d, event->time_ns, length_ns);
}

/* Whether a segment has bars of the query's symbols whose date may lie in its range. A summary does
 * not give the lengths of bars, so a symbol with only a few of them is taken to have daily ones. */
struct survey {
    const struct dates *dates;
    struct opened part;
    bool has_bars;
    bool has_lone_bars; /* of a symbol that has no series of shorter bars there */
};

static int survey_row(void *arg, uint32_t row, const struct index_symbol *symbol)
{
    struct survey *survey = arg;
    const struct dates *d = survey->dates;
    struct opened_counts c;
    uint32_t minutes = 0;
    bool matters = false;

    opened_counts_open(&c, &survey->part, row, earliest_ns(d->range.from_ns, d->range.from_date),
                       UINT64_MAX);
    while (opened_counts_next(&c)) {
        if (survey->part.kind[c.at.kind].type == sluice_v1_EventType_BAR) {
            minutes++;
            matters |= time_matters(d, c.at.minute * INDEX_MINUTE_NS);
        }
    }
    survey->has_bars |= matters;
    survey->has_lone_bars |= matters && minutes <= DATES_DAILY_MINUTES_MAX;
    return c.error;
}

/* For query.skips. A segment that ends before the range can only add daily bars. It is unpacked if
 * it may have some, and fetched from the bucket only if that is likely. */
static bool skips_segment(void *arg, struct run *r, struct part *part)
{
    struct dates *d = arg;
    struct survey survey = { .dates = d };
    int e;

    if (part->time_max >= d->range.from_ns || part->first == d->needed_first)
        return false;
    e = opened_init(&survey.part, r, part)
            ?: query_rows(r->query, survey.part.index, survey_row, &survey);
    opened_fini(&survey.part);
    if (e < 0 && e != -ENODATA) /* the query gets this error, too, and handles it */
        return false;
    if (e == 0 && !survey.has_bars)
        return true;
    if (part->segment.tier == SEALED_COLD && (!survey.has_lone_bars || part_hole(part) != NULL)) {
        d->has_unread = true;
        return true;
    }
    d->needed_first = part->first;
    return false;
}

static int on_moved(void *arg, const struct event_out *event)
{
    struct dates_span *span = arg;

    assert(event->time_ns >= span->to_ns);
    if (span->to_ns == 0)
        span->from_ns = event->time_ns;
    span->to_ns = event->time_ns + 1;
    return 0;
}

/* Finds the moved bars in a span. The indexes tell which minutes have any bars, and only the bars
 * at possible midnights are read. Returns 0, 1 if the time is over, or an error. */
static int find_moved(struct search *s, struct dates_span within, struct dates_span *ret)
{
    struct dates *d = s->dates;
    struct parts *p = s->parts;
    struct query q = *s->query;
    struct query_count *minutes = NULL;
    struct query_result result = { 0 };
    size_t n = 0;
    int e;

    if (within.from_ns >= within.to_ns)
        return 0;
    q.from_ns = within.from_ns;
    q.to_ns = within.to_ns;
    q.types = 1;
    q.type[0] = sluice_v1_EventType_BAR;
    q.events_read_max = 0;
    q.match = NULL;
    q.skips = skips_segment;
    q.skips_arg = d;
    if (!making_may_have_bars(p, &q))
        return 0;
    e = query_counts(p, &q, GROUP_MINUTE, &minutes, &n, &result);
    q.match = is_moved;
    q.match_arg = s;
    for (size_t i = 0; e == 0 && !result.late && i < n; i++) {
        q.from_ns = minutes[i].minute * INDEX_MINUTE_NS;
        q.to_ns = q.from_ns + 1;
        if (time_matters(d, q.from_ns) && q.from_ns >= within.from_ns)
            e = query_events(p, &q, false, 1, (struct query_place){ 0 }, on_moved, ret, &result);
    }
    free(minutes);
    if (e == -EREMOTEIO || e == -ENOKEY) { /* the rest of the answer may not need that pack */
        d->has_unread = true;
        *ret = (struct dates_span){ 0 };
        return 0;
    }
    return e ?: result.late;
}

int dates_find(struct dates *d, struct parts *p, const struct query *q, uint32_t from_date,
               uint32_t to_date, struct choices *choices, struct query_result *ret)
{
    const struct dates_span at_from = { earliest_ns(q->from_ns, from_date),
                                        MIN(latest_ns(q->from_ns, from_date), q->to_ns) };
    const struct dates_span at_to = { MAX(earliest_ns(q->to_ns, to_date), q->from_ns),
                                      latest_ns(q->to_ns, to_date) };
    struct search s = { d, p, q, choices };
    const bool wants_bars =
        q->types == 0 || memchr(q->type, sluice_v1_EventType_BAR, q->types) != NULL;
    int e;

    if (d->is_known || !wants_bars || (from_date == 0 && to_date == 0))
        return 0;
    *d = (struct dates){ .range = { q->from_ns, q->to_ns, from_date, to_date } };
    e = find_moved(&s, at_from, &d->added) ?: find_moved(&s, at_to, &d->removed);
    d->is_known = e == 0;
    ret->late = e == 1;
    return MIN(e, 0);
}

static bool moves_bars(const struct dates *d)
{
    return d->added.to_ns != 0 || d->removed.to_ns != 0;
}

static int matches(void *arg, const struct event_out *event)
{
    const struct dates *d = arg;
    const bool is_quarter = event->time_ns % QUARTER_NS == 0;

    if (!dates_include(&d->range, event->time_ns, is_quarter ? dates_length_of(event) : 0,
                       d->chosen))
        return 0;
    return d->match != NULL ? d->match(d->match_arg, event) : 1;
}

void dates_widen(struct dates *d, struct query *q)
{
    if (d->added.to_ns == 0)
        return;
    q->from_ns = d->added.from_ns;
    q->skips = skips_segment;
    q->skips_arg = d;
}

void dates_apply(struct dates *d, struct query *q)
{
    if (!moves_bars(d))
        return;
    assert(q->match != matches);
    d->match = q->match;
    d->match_arg = q->match_arg;
    q->match = matches;
    q->match_arg = d;
    dates_widen(d, q);
}

/* A query with a match() reads every event. So only the spans with moved bars get one, and the rest
 * of the range is counted from the indexes. */
int dates_count(struct dates *d, struct parts *p, const struct query *q, enum query_group group,
                struct query_count **ret_groups, size_t *ret_n, struct query_result *ret)
{
    const struct dates_span removed =
        d->removed.to_ns != 0 ? d->removed : (struct dates_span){ q->to_ns, q->to_ns };
    const struct {
        struct dates_span span;
        bool has_moved_bars;
    } pieces[] = {
        { d->added, true },
        { { q->from_ns, removed.from_ns }, false },
        { removed, true },
        { { removed.to_ns, q->to_ns }, false },
    };
    struct query queries[sizeof pieces / sizeof *pieces];
    size_t n = 0;

    if (!moves_bars(d))
        return query_counts(p, q, group, ret_groups, ret_n, ret);
    for (size_t i = 0; i < sizeof pieces / sizeof *pieces; i++) {
        if (pieces[i].span.from_ns == pieces[i].span.to_ns)
            continue;
        queries[n] = *q;
        if (pieces[i].has_moved_bars)
            dates_apply(d, &queries[n]);
        queries[n].from_ns = pieces[i].span.from_ns;
        queries[n++].to_ns = pieces[i].span.to_ns;
    }
    return query_counts_together(p, queries, n, group, ret_groups, ret_n, ret);
}
