/*
 * ticks.c - adds trades or quotes to their bars. It joins the one-minute bars of the indexes where
 * these answer the query. Everywhere else it scans stripes (tick_rows.c), or reads single events.
 *
 * If the first pass finds rivals or neighbours, a second one leaves out their contested minutes.
 * The trades of those are then read in the order of time, and compared (twins.h).
 */
#include <errno.h>
#include <stdlib.h>

#include "base/protobuf/wire.h"
#include "base/text.h"
#include "base/text_fault.h"
#include "proto/event.pb.h"
#include "query/bars/patch.h"
#include "query/bars/row_kinds.h"
#include "query/bars/ticks.h"
#include "query/bars/twins.h"
#include "query/engine/stripes.h"

#define CONDITIONAL (SALE_FIRST | SALE_SAME_VENUE | SALE_OFFICIAL_OPEN | SALE_OFFICIAL_CLOSE)
/* A summary of a release before 0.9 lacks the traits. For so many events, a query reads local packs
 * instead, which takes about a second. */
#define RECHECKED_EVENTS_MAX 2000000u
/* Reading so many bytes of an index's bars takes about as long as scanning a trade. */
#define BAR_BYTES_PER_TRADE 3u
/* Scanning so many minutes takes about as long as reading one from the log, symbol by symbol. */
#define SCANNED_MINUTES_MAX 100u

struct adding {
    struct making *making;
    bool minutes_suffice; /* as far as the options go */
    bool has_sequences;   /* one of the trades or indexes so far */
    struct opened *part;
    uint64_t from_ns, to_ns; /* in that part */
    bool by_minutes;
    struct unpacked *patch; /* for the minutes of that part, or NULL */
    bool has_traits;        /* that part's index has them, and `kinds` is open */
    struct row_kinds kinds;
    uint64_t first_ns, last_ns; /* of the trades that the current row's minutes have added */
    uint64_t rechecked;         /* events */
    bool has_contested;         /* the first pass is over */
    struct twins *twins;        /* not NULL while the contested minutes are read */
};

/* --- single events ---------------------------------------------------------------------------- */

/* Decides those parts of a rule that depend on the options. */
static unsigned rule_here(const struct making *m, unsigned rule, uint32_t venue)
{
    if ((m->periods.sessions & ~(1u << SESSION_REGULAR)) == 0) {
        rule |= (rule & SALE_OPEN_CLOSE_EXTENDED) != 0 ? SALE_NO_OPEN_CLOSE : 0;
        rule |= (rule & SALE_HIGH_LOW_EXTENDED) != 0 ? SALE_NO_HIGH_LOW : 0;
    }
    if (venue == m->listing_venue)
        return rule & ~SALE_SAME_VENUE;
    return (rule & SALE_LISTING_ONLY) != 0 ? rule | SALE_NO_OPEN_CLOSE | SALE_NO_HIGH_LOW : rule;
}

static int add_trade(struct making *m, const struct detail *d, const struct trade *t, uint64_t ns)
{
    const unsigned nothing = SALE_NO_OPEN_CLOSE | SALE_NO_HIGH_LOW | SALE_NO_VOLUME;
    struct bar_price p = { t->price, ns, d->number[sluice_v1_Trade_sequence_tag],
                           .source = d->source };
    const struct calendar *c;
    struct bar *b;
    int e = venues_find(m, d, sluice_v1_Trade_venue_tag, &p.venue, &c);
    const unsigned rule = rule_here(m, t->rule, p.venue);

    if (e < 0 || (rule & nothing) == nothing)
        return e;
    e = ticks_find_bar(m, d->symbol, c, ns,
                       (rule & SALE_AUCTION) != 0 ? periods_auction_ns(&m->periods, c, ns) : ns,
                       &b);
    if (e <= 0)
        return e;
    if ((e = making_currency(m, b, detail_currency(d, sluice_v1_Trade_currency_tag))) < 0)
        return e;
    m->result->events += !b->is_outside;
    if ((rule & SALE_NO_VOLUME) == 0) {
        b->trades++;
        decimal_add(&b->volume, t->size, t->size_scale);
        if (m->request->bar_vwap)
            turnover_add(bar_turnover(&m->set, b), t->price, t->size, t->size_scale);
    }
    if ((rule & SALE_NO_HIGH_LOW) == 0)
        bar_add_high_low(b, t->price, t->price);
    if ((rule & SALE_NO_OPEN_CLOSE) != 0)
        return 0;
    return (rule & CONDITIONAL) != 0 ? bar_add_conditional(&m->set, b, p, rule)
                                     : bar_add_open_close(&m->set, b, p, p);
}

/* Returns 0 if the trade, which has special sale conditions, may count in full. */
static int decide_conditions(struct making *m, const struct detail *d, uint64_t ns)
{
    char time[TEXT_TIME_BYTES_MAX];
    const int e = making_conditions(m);

    if (e <= 0)
        return e;
    text_time_put(time, ns);
    return text_refuse(
        m->error, MAKING_ERROR_BYTES,
        "a trade of %s at %.19sZ has special sale conditions, as an odd lot has: give "
        "--conditions cta or utp for the rules of a US tape, or none to count all "
        "trades in full; or choose once with `sluice config set " SETTINGS_CONDITIONS_KEY " TABLE`",
        m->symbols.at[d->symbol].text, time);
}

/* Returns 1 if a stored bar takes this trade's place, 0, or an error. */
static int is_stored(struct making *m, const struct detail *d, uint64_t ns)
{
    const int64_t venue = !m->has_stored_venues
                              ? STORED_ANY_VENUE
                              : feeds_venue(m, d->source, d->text[sluice_v1_Trade_venue_tag],
                                            detail_bytes(d, sluice_v1_Trade_venue_tag));

    return venue < 0 ? (int)venue : stored_covers(m, d->symbol, (uint32_t)venue, ns);
}

/* Returns 1 unless a twin of this trade has counted, or an error. */
static int compare_trade(struct adding *a, const struct detail *d, const struct trade *t,
                         uint64_t ns)
{
    struct making *m = a->making;
    const struct calendar *c;
    uint32_t venue;
    const int e = venues_find(m, d, sluice_v1_Trade_venue_tag, &venue, &c);

    if (e < 0)
        return e;
    making_period(m, c, ns);
    return twins_take(a->twins, d, t, ns,
                      m->period.is_open ? m->period.time_ns : m->period.from_ns);
}

int ticks_note(struct adding *a, const struct detail *d, uint64_t first_ns, uint64_t last_ns)
{
    const uint8_t venue = traits_venue(d->text[sluice_v1_Trade_venue_tag],
                                       detail_bytes(d, sluice_v1_Trade_venue_tag));
    struct name_facts *source = &a->making->facts[d->source];

    source->has_trades = true;
    source->has_conditions |= detail_bytes(d, sluice_v1_Trade_conditions_tag) > 0;
    a->has_sequences |= d->number[sluice_v1_Trade_sequence_tag] != 0;
    return a->has_contested ? 0
                            : feeds_note(a->making, d->symbol, d->source, venue, first_ns, last_ns);
}

bool ticks_is_ordinary(const struct adding *a, const struct detail *d, uint32_t venue)
{
    const struct making *m = a->making;
    const unsigned rule = conditions_rule(&m->conditions, d->text[sluice_v1_Trade_conditions_tag],
                                          detail_bytes(d, sluice_v1_Trade_conditions_tag));

    return rule_here(m, rule, venue) == 0 && m->cover.n == 0 &&
           !bar_cover_meets(&m->feeds.contested, d->symbol, 0, UINT64_MAX - 1);
}

/* t is NULL for a cancelled trade, whose twin must not count either. */
static int take_trade(struct adding *a, const struct detail *d, const struct trade *t, uint64_t ns)
{
    struct making *m = a->making;
    int e;

    if (bar_cover_meets(&m->feeds.contested, d->symbol, ns, ns) != (a->twins != NULL))
        return 0;
    if (m->cover.n > 0 && (e = is_stored(m, d, ns)) != 0)
        return MIN(e, 0);
    if (t != NULL && (t->rule & SALE_UNDECIDED) != 0 && (e = decide_conditions(m, d, ns)) < 0)
        return e;
    if ((e = ticks_note(a, d, ns, ns)) < 0)
        return e;
    if (a->twins != NULL && (e = compare_trade(a, d, t, ns)) <= 0)
        return e;
    return t != NULL ? add_trade(m, d, t, ns) : 0;
}

int ticks_take_trade(struct adding *a, const struct detail *d, uint64_t ns)
{
    struct trade t;

    return making_trade(a->making, d, &t) ? take_trade(a, d, &t, ns) : 0;
}

static int on_trade(void *arg, const struct event_out *event, bool matches)
{
    struct adding *a = arg;
    struct making *m = a->making;
    const struct change *change = amendments_change(&m->changes, event);
    struct detail d;
    struct trade t;
    int e = change != NULL && !change->is_cancelled
                ? amendments_match(&m->changes, change, event, &m->query)
                : matches;

    if (e == 1 && m->has_hidden_trades)
        e = making_is_trade(event);
    if (e == 1)
        e = making_detail(m, event, sluice_v1_Event_trade_tag, &d);
    if (e <= 0 || !making_trade(m, &d, &t))
        return MIN(e, 0);
    e = detail_bytes(&d, sluice_v1_Trade_conditions_tag) == 0 ? unread_check(m, &d, event) : 0;
    if (e < 0)
        return e;
    return take_trade(a, &d,
                      change == NULL         ? &t
                      : change->is_cancelled ? NULL
                                             : &change->trade,
                      event->time_ns);
}

/* False if it has none. */
static bool quote_price(const struct detail *d, sluice_v1_QueryRequest_Price which, __int128 *ret)
{
    const uint64_t *n = d->number;
    const struct tick_quote q = { n[sluice_v1_Quote_bid_price_tag], n[sluice_v1_Quote_bid_size_tag],
                                  n[sluice_v1_Quote_ask_price_tag], n[sluice_v1_Quote_ask_size_tag],
                                  (uint32_t)n[sluice_v1_Quote_price_scale_tag] };

    return q.scale <= DECIMAL_SCALE_MAX && ticks_quote_price(&q, which, ret);
}

static int on_quote(void *arg, const struct event_out *event, bool matches)
{
    struct making *m = ((struct adding *)arg)->making;
    struct bar_price p = { .ns = event->time_ns };
    const struct calendar *c;
    struct detail d;
    struct bar *b;
    int e = matches ? making_detail(m, event, sluice_v1_Event_quote_tag, &d) : 0;

    if (e <= 0 || !quote_price(&d, m->request->bar_price, &p.price))
        return MIN(e, 0);
    p.source = d.source;
    p.sequence = d.number[sluice_v1_Quote_sequence_tag];
    e = venues_find(m, &d, ticks_quote_venue(&d), &p.venue, &c);
    e = e ?: ticks_find_bar(m, d.symbol, c, p.ns, p.ns, &b);
    if (e <= 0)
        return e;
    if ((e = making_currency(m, b, detail_currency(&d, sluice_v1_Quote_currency_tag))) < 0)
        return e;
    m->result->events++;
    b->trades++;
    bar_add_high_low(b, p.price, p.price);
    return bar_add_open_close(&m->set, b, p, p);
}

int ticks_take_event(void *adding, const struct event_out *event, bool matches)
{
    const struct making *m = ((const struct adding *)adding)->making;

    return (m->query.type[0] == sluice_v1_EventType_QUOTE ? on_quote : on_trade)(adding, event,
                                                                                 matches);
}

static int read_ticks(struct adding *a, uint32_t row, uint64_t from_ns, uint64_t to_ns)
{
    return making_read(a->making, a->part, row, from_ns, to_ns, ticks_take_event, a);
}

static int add_stripes(void *arg, const struct part_list *stripes, uint64_t from_ns, uint64_t to_ns)
{
    return tick_rows_add(arg, ((struct adding *)arg)->making, stripes, from_ns, to_ns);
}

/* --- the bars of indexes ---------------------------------------------------------------------- */

static int by_minute(const void *a, const void *b)
{
    const struct stale_minute *x = a, *y = b;

    return COMPARE(x->minute, y->minute) ?: COMPARE(x->symbol, y->symbol);
}

/* The first stale minute that is not below this one, or one after all others. */
static struct stale_minute next_stale(const struct making *m, struct stale_minute from)
{
    uint32_t low = 0, high = m->stales;

    while (low < high) {
        const uint32_t middle = low + (high - low) / 2;

        if (by_minute(&m->stale[middle], &from) < 0)
            low = middle + 1;
        else
            high = middle;
    }
    return low < m->stales ? m->stale[low] : (struct stale_minute){ UINT64_MAX, 0 };
}

static int add_minute(struct adding *a, uint32_t row, uint32_t symbol, const struct index_bar *more)
{
    struct making *m = a->making;
    const struct stale_minute here = { more->minute, symbol }, stale = next_stale(m, here);
    const uint64_t ns = more->minute * INDEX_MINUTE_NS;
    struct bar *b;
    int e;

    if (by_minute(&stale, &here) == 0) /* a sound summary has no such minute */
        return part_has_frames(a->part->part) ? -EILSEQ
                                              : read_ticks(a, row, ns, ns + INDEX_MINUTE_NS);
    if (more->trades == 0) /* a patch has removed them */
        return 0;
    if (bar_cover_meets(&m->feeds.contested, symbol, ns, ns) ||
        stored_covers(m, symbol, STORED_ANY_VENUE, ns))
        return 0;
    e = ticks_find_bar(m, symbol, m->calendar, more->first_ns, more->first_ns, &b);
    if (e <= 0)
        return e;
    if (!a->has_traits)
        making_warn(m, BARS_UNCHECKED);
    else if ((e = making_currency(m, b, row_kinds_currency(&a->kinds, more->minute))) < 0)
        return e;
    a->first_ns = MIN(a->first_ns, more->first_ns);
    a->last_ns = more->last_ns;
    m->result->events += more->trades;
    b->trades += more->trades;
    decimal_join(&b->volume, &more->volume);
    bar_add_high_low(b, more->high, more->low);
    return bar_add_open_close(
        &m->set, b, (struct bar_price){ more->open, more->first_ns, .source = BAR_SOURCE_INDEX },
        (struct bar_price){ more->close, more->last_ns, .source = BAR_SOURCE_INDEX });
}

static int add_row(void *arg, uint32_t row)
{
    struct adding *a = arg;
    const struct opened *o = a->part;
    const uint64_t first =
        o->part->time_min >= a->from_ns ? 0 : (a->from_ns + INDEX_MINUTE_NS - 1) / INDEX_MINUTE_NS;
    const uint64_t end = o->part->time_max < a->to_ns ? UINT64_MAX : a->to_ns / INDEX_MINUTE_NS;
    struct index_symbol name;
    const struct index_bar *bar;
    struct patch_cursor patch;
    struct index_list l;
    int64_t symbol;
    int e;

    if (!a->by_minutes || first >= end)
        return read_ticks(a, row, a->from_ns, a->to_ns);
    e = index_get_symbol(o->index, row, &name);
    symbol = e ?: names_get(&a->making->symbols, 0, name.name, name.name_bytes);
    if (symbol < 0)
        return (int)symbol;
    patch = patch_cursor_of(a->patch, &name);
    if (first > 0)
        e = read_ticks(a, row, a->from_ns, first * INDEX_MINUTE_NS);
    if (e == 0 && a->has_traits)
        e = row_kinds_read(&a->kinds, row);
    a->first_ns = UINT64_MAX;
    a->last_ns = 0;
    e = e ?: index_bars_open(&l, o->index, row);
    while (e == 0 && (e = index_bars_next(&l, &bar)) == 1) {
        e = bar->minute >= first && bar->minute < end
                ? add_minute(a, row, (uint32_t)symbol, patch_apply(&patch, bar))
                : 0;
        if (bar->minute >= end)
            break;
    }
    if (e == 0 && a->has_traits && !a->has_contested)
        e = row_kinds_note(&a->kinds, (uint32_t)symbol, a->first_ns, a->last_ns);
    if (e == 0 && end != UINT64_MAX)
        e = read_ticks(a, row, end * INDEX_MINUTE_NS, a->to_ns);
    return e;
}

/* Gets a->patch for a part whose bars include unwanted trades. Only parts with withdrawals get
 * one. */
static int find_patch(struct adding *a, const struct opened *o, struct whole_minutes minutes)
{
    if (minutes.from_ns >= minutes.to_ns || !opened_wants_any(o) ||
        !withdrawn_meets(query_withdrawn(&a->making->query), o->part->first, o->part->next - 1))
        return 0;
    return patch_get(a->making, o, minutes, &a->patch);
}

/* Says whether the index's bars hide nothing that the query has to check. An old summary has to
 * do without the checks, unless the setting has a table of conditions. */
static int check_traits(struct adding *a, const struct opened *o, uint64_t from_ns, uint64_t to_ns,
                        bool *ret)
{
    a->has_traits = index_has_traits(o->index);
    if (a->has_traits)
        return row_kinds_open(&a->kinds, a->making, o, from_ns, to_ns)
                   ?: row_kinds_suffice(&a->kinds, ret);
    *ret = part_has_frames(o->part);
    const int e = *ret && opened_wants_any(o) ? making_conditions(a->making) : 0;

    return MIN(e, 0);
}

/* The bars of an index do not distinguish sources, and before version 5 they ignore `sequence`.
 * They also lack the trades in its kinds of amendments. Whether a summary has any cannot be learnt
 * from its frames, whose kinds are made anew; these were read for the amendments anyway. */
static int may_use_minutes(struct adding *a, const struct opened *o, uint64_t from_ns,
                           uint64_t to_ns, bool *ret)
{
    struct unpacked *previous = a->patch; /* held, as a summary is asked twice */
    bool needs_patch = o->divided != NULL;
    struct index_kind kind;
    int e = 0;

    *ret = a->minutes_suffice && opened_is_whole(o, &a->making->query) &&
           (part_has_frames(o->part) || o->index->header.version >= 5);
    for (uint32_t i = 0; *ret && i < o->index->header.kinds; i++) {
        e = index_get_kind(o->index, i, &kind);
        *ret = e == 0;
        if (e < 0 || kind.type != sluice_v1_EventType_TRADE)
            continue;
        if ((kind.flags & KIND_AMENDS) != 0) {
            *ret = !a->making->has_hidden_trades && !part_has_frames(o->part);
            continue;
        }
        needs_patch |= !opened_wants(o, i);
        a->has_sequences |= (kind.flags & KIND_SEQUENCED) != 0;
    }
    if (*ret)
        e = check_traits(a, o, from_ns, to_ns, ret);
    a->patch = NULL;
    if (e == 0 && *ret && needs_patch) {
        e = find_patch(a, o, visible_minutes(o->part, from_ns, to_ns));
        *ret = a->patch != NULL;
    }
    unpacked_put(previous);
    return e;
}

/* Is it quicker to scan the part's trades than to read its bars? Not for a few symbols, whose bars
 * are all in one place. */
static bool has_sparse_minutes(const struct adding *a, const struct opened *o)
{
    const struct query *q = &a->making->query;
    const struct index *x = o->index;
    const uint64_t bytes = x->totals != NULL ? 2 * x->totals_bytes
                                             : x->header.section[SECTION_BARS].pages * INDEX_ROOM;
    struct index_kind kind;
    uint64_t trades = 0;

    if ((q->symbols > 0 && !query_has_watch_list(q)) || q->events_read_max > 0 ||
        o->part->segment.tier >= SEALED_COLD)
        return false;
    for (uint32_t i = 0; i < x->header.kinds; i++)
        trades += opened_wants(o, i) && index_get_kind(x, i, &kind) == 0 ? kind.events : 0;
    return trades < bytes / BAR_BYTES_PER_TRADE;
}

static int summary_suffices(void *arg, const struct opened *o, bool *ret)
{
    struct adding *a = arg;
    const struct stale_minute first = { o->part->time_min / INDEX_MINUTE_NS, 0 };

    *ret = false;
    if (next_stale(a->making, first).minute <= o->part->time_max / INDEX_MINUTE_NS)
        return 0;
    if (o->part->segment.tier == SEALED_PACKED && !index_has_traits(o->index) &&
        opened_wants_any(o) && a->rechecked + o->part->events <= RECHECKED_EVENTS_MAX) {
        a->rechecked += o->part->events;
        return 0;
    }
    return may_use_minutes(a, o, a->making->query.from_ns, a->making->query.to_ns, ret);
}

/* Would the parts of minutes at the range's ends, which are read from the log, be much of it? */
static bool is_within_minutes(const struct part *part, uint64_t from_ns, uint64_t to_ns)
{
    const bool is_cut = (from_ns > part->time_min && from_ns % INDEX_MINUTE_NS != 0) ||
                        (to_ns <= part->time_max && to_ns % INDEX_MINUTE_NS != 0);

    return is_cut && MIN(to_ns, part->time_max) - MAX(from_ns, part->time_min) <
                         SCANNED_MINUTES_MAX * INDEX_MINUTE_NS;
}

static int add_part(void *arg, struct opened *o, uint64_t from_ns, uint64_t to_ns)
{
    struct adding *a = arg;
    struct part_list stripes = { 0 };
    int e;

    if (!opened_wants_any(o))
        return 0;
    a->part = o;
    a->from_ns = from_ns;
    a->to_ns = to_ns;
    e = may_use_minutes(a, o, from_ns, to_ns, &a->by_minutes);
    if (e == 0 &&
        (!a->by_minutes || has_sparse_minutes(a, o) || is_within_minutes(o->part, from_ns, to_ns)))
        e = stripes_list(&a->making->run, o->part, &stripes);
    if (e == 0)
        e = stripes.n > 0 ? add_stripes(a, &stripes, from_ns, to_ns)
                          : making_rows(a->making, o, add_row, a);
    parts_put(&stripes);
    return e;
}

static int add_all(struct making *m, void *arg)
{
    struct adding *a = arg;

    bar_set_clear(&m->set);
    a->rechecked = 0;
    m->result->events = 0;
    if (m->stales > 0)
        qsort(m->stale, m->stales, sizeof *m->stale, by_minute);
    return run_aggregate(&m->run,
                         &(struct aggregate){ add_part, summary_suffices, arg, add_stripes });
}

/* --- contested minutes ------------------------------------------------------------------------ */

/* The pattern is asked here, because that of a corrected trade does not decide. */
static int on_contested(void *arg, const struct event_out *event)
{
    const struct query *q = &((struct adding *)arg)->making->query;
    const int matches = q->match != NULL ? q->match(q->match_arg, event) : 1;

    return matches < 0 ? matches : on_trade(arg, event, matches == 1);
}

/* Narrows the query to the contested symbols, if it has room for them. */
static void choose_contested(const struct making *m, struct query *q)
{
    const struct bar_cover *c = &m->feeds.contested;

    q->symbols = 0;
    for (uint32_t i = 0; i < c->n; i++) {
        if (i > 0 && c->at[i].key == c->at[i - 1].key)
            continue;
        if (q->symbols == QUERY_NAMES_MAX) {
            assert(m->query.symbols == 0 || query_has_watch_list(&m->query));
            q->symbols = m->query.symbols;
            return;
        }
        memcpy(q->symbol[q->symbols++].text, m->symbols.at[c->at[i].key].text,
               sizeof q->symbol[0].text);
    }
}

static int add_contested(struct adding *a)
{
    struct making *m = a->making;
    const struct bar_cover *times = &m->feeds.times;
    struct query q = m->query;
    int e = 0;

    a->twins = twins_open(m);
    if (a->twins == NULL)
        return -ENOMEM;
    q.match = NULL;
    choose_contested(m, &q);
    for (uint32_t i = 0; e == 0 && i < times->n; i++) {
        q.from_ns = MAX(times->at[i].from_ns, m->query.from_ns);
        q.to_ns = MIN(times->at[i].until_ns, m->query.to_ns);
        e = making_events(m, &q, on_contested, a);
    }
    e = e ?: twins_end(a->twins);
    twins_close(a->twins);
    a->twins = NULL;
    return e;
}

static int add_again(struct adding *a)
{
    struct making *m = a->making;

    return making_run(m, &m->query, add_all, a) ?: m->feeds.times.n > 0 ? add_contested(a) : 0;
}

int ticks_add(struct making *m)
{
    const uint32_t stales = m->stales;
    struct adding a = {
        .making = m,
        .minutes_suffice = m->query.type[0] == sluice_v1_EventType_TRADE &&
                           m->periods.length_s % 60 == 0 && !m->request->bar_vwap &&
                           !m->cover.divides_minutes && m->request->bar_conditions[0] == '\0' &&
                           (m->calendars == NULL || m->calendar != NULL),
    };
    int e = making_run(m, &m->query, add_all, &a) ?: feeds_contest(m);

    a.has_contested = true;
    if (e == 0 && m->feeds.times.n > 0)
        e = add_again(&a);
#ifdef PLANT_BARS_TIES_BY_SEGMENT
    a.has_sequences = false;
#endif
    /* If two parts have trades at a bar's first or last timestamp, only these tell their order. */
    for (uint32_t i = 0; e == 0 && a.has_sequences && i < m->set.n; i++) {
        const struct bar *b = &m->set.at[i];

        if (b->open_is_tied && b->high != b->low)
            e = making_stale(m, b->symbol, b->open.ns);
        if (e == 0 && b->close_is_tied && b->high != b->low)
            e = making_stale(m, b->symbol, b->close.ns);
    }
    if (e == 0 && m->stales > stales)
        e = add_again(&a);
    row_kinds_fini(&a.kinds);
    unpacked_put(a.patch);
    return e;
}
