/*
 * ticks.c - adds trades or quotes to their bars. It joins the one-minute bars of the indexes where
 * these answer the query. Everywhere else it scans stripes (tick_rows.c).
 *
 * The minutes that may have second copies of trades are left out of both. Their trades come from
 * the layer that says what stands (standing.h). Quotes that lack a side come from one_sided.h.
 */
#include <errno.h>
#include <stdlib.h>

#include "base/protobuf/wire.h"
#include "base/text.h"
#include "base/text_fault.h"
#include "proto/event.pb.h"
#include "query/bars/one_sided.h"
#include "query/bars/overlaps.h"
#include "query/bars/patch.h"
#include "query/bars/row_kinds.h"
#include "query/bars/ticks.h"
#include "query/bars/search.h"
#include "query/bars/standing.h"
#include "query/engine/scans.h"

#define CONDITIONAL (SALE_FIRST | SALE_SAME_VENUE | SALE_OFFICIAL_OPEN | SALE_OFFICIAL_CLOSE)
/* A summary of a release before 0.9 lacks the traits. For so many events, a query reads local packs
 * instead, which takes about a second. */
#define RECHECKED_EVENTS_MAX 2000000u
/* A scan sums up a trade in the time that reading so many bytes of an index's bars takes. */
#define BAR_BYTES_PER_TRADE 2u

struct adding {
    struct making *making;
    bool minutes_suffice;    /* as far as the options go */
    bool has_sequences;      /* one of the trades or indexes so far */
    uint64_t from_ns, to_ns; /* whole minutes of that part */
    struct unpacked *patch;  /* for the minutes of that part, or NULL */
    bool has_traits;         /* that part's index has them, and `kinds` is open */
    struct row_kinds kinds;
    struct index_list bars;
    uint64_t rechecked;     /* events */
    struct bar_cover times; /* making.contested of all symbols together */
    bool reads_contested;
    int error; /* of such a trade; the engine would take it for its own */
    struct one_sided one_sided;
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
    const int64_t venue =
        !m->has_stored_venues
            ? STORED_ANY_VENUE
            : feeds_venue(&m->names, &m->venue_hint, d->source, d->text[sluice_v1_Trade_venue_tag],
                          detail_bytes(d, sluice_v1_Trade_venue_tag));

    return venue < 0 ? (int)venue : stored_covers(m, d->symbol, (uint32_t)venue, ns);
}

void ticks_note(struct adding *a, const struct detail *d, bool has_conditions, bool has_sequence)
{
    struct name_facts *source = &a->making->facts[d->source];

    source->has_trades = true;
    source->has_conditions |= has_conditions;
    a->has_sequences |= has_sequence;
}

static bool is_taken_now(const struct adding *a, const struct detail *d, uint64_t ns)
{
    return bar_cover_meets(&a->making->contested, d->symbol, ns, ns) == a->reads_contested;
}

static int take_trade(struct adding *a, const struct detail *d, const struct trade *t, uint64_t ns)
{
    struct making *m = a->making;
    int e;

    if (m->cover.n > 0 && (e = is_stored(m, d, ns)) != 0)
        return MIN(e, 0);
    if ((t->rule & SALE_UNDECIDED) != 0 && (e = decide_conditions(m, d, ns)) < 0)
        return e;
    ticks_note(a, d, detail_bytes(d, TRADE(conditions)) > 0, d->number[TRADE(sequence)] != 0);
    return add_trade(m, d, t, ns);
}

static int on_trade(void *arg, const struct event_out *event, bool matches)
{
    struct adding *a = arg;
    struct making *m = a->making;
    const struct change *change = a->reads_contested ? NULL : amendments_change(&m->changes, event);
    struct detail d = { 0 };
    struct trade t;
    int e = change != NULL ? amendments_match(&m->changes, change, event, &m->query) : matches;

    if (e == 1 && m->has_hidden_trades)
        e = making_is_trade(event);
    if (e == 1)
        e = making_detail(m, event, sluice_v1_Event_trade_tag, &d);
    if (e <= 0 || !is_taken_now(a, &d, event->time_ns) || !making_trade(m, &d, &t))
        return MIN(e, 0);
    e = detail_bytes(&d, sluice_v1_Trade_conditions_tag) == 0 ? unread_check(m, &d, event) : 0;
    return e < 0 ? e : take_trade(a, &d, change == NULL ? &t : &change->trade, event->time_ns);
}

int ticks_place_quote(struct making *m, const struct detail *d, uint64_t ns, bool counts,
                      struct bar_price *ret_price, struct bar **ret)
{
    const struct tick_quote q = ticks_quote(d->number);
    const uint32_t scale = (uint32_t)d->number[QUOTE(price_scale)];
    struct bar_price p = { .ns = ns, .sequence = d->number[QUOTE(sequence)], .source = d->source };
    const struct calendar *c;
    struct bar *b;
    int e;

    if (scale > DECIMAL_SCALE_MAX || !ticks_quote_halves(&q, m->request->bar_price, &p.price))
        return 0;
    p.price = decimal_of_halves(p.price, scale);
    e = venues_find(m, d, ticks_quote_venue(m, d), &p.venue, &c);
    e = e ?: ticks_find_bar(m, d->symbol, c, ns, ns, &b);
    if (e <= 0)
        return e;
    if ((e = making_currency(m, b, detail_currency(d, QUOTE(currency)))) < 0)
        return e;
    m->result->events += counts;
    b->trades += counts;
    bar_add_high_low(b, p.price, p.price);
    *ret_price = p;
    *ret = b;
    return 1;
}

static int add_quote(struct adding *a, const struct detail *d, uint64_t ns)
{
    struct making *m = a->making;
    struct bar_price p;
    struct bar *b;

    if (ticks_quote_lacks(m, d->number))
        return one_sided_note(&a->one_sided, d, ns);
    const int e = ticks_place_quote(m, d, ns, true, &p, &b);

    return e <= 0 ? e : bar_add_open_close(&m->set, b, p, p);
}

int ticks_take_detail(struct adding *a, const struct detail *d, uint64_t ns)
{
    struct trade t;

    if (a->making->query.type[0] == sluice_v1_EventType_QUOTE)
        return add_quote(a, d, ns);
    return is_taken_now(a, d, ns) && making_trade(a->making, d, &t) ? take_trade(a, d, &t, ns) : 0;
}

int ticks_take_event(void *adding, const struct event_out *event, bool matches)
{
    struct making *m = ((struct adding *)adding)->making;
    struct detail d;

    if (m->query.type[0] != sluice_v1_EventType_QUOTE)
        return on_trade(adding, event, matches);
    const int e = matches ? making_detail(m, event, sluice_v1_Event_quote_tag, &d) : 0;

    return e == 1 ? add_quote(adding, &d, event->time_ns) : e;
}

static int add_stripes(void *arg, const struct part_list *stripes, uint64_t from_ns, uint64_t to_ns)
{
    return tick_rows_add(arg, ((struct adding *)arg)->making, stripes, from_ns, to_ns);
}

/* --- the bars of indexes ---------------------------------------------------------------------- */

static int add_minute(struct adding *a, uint32_t symbol, const struct index_bar *more)
{
    struct making *m = a->making;
    const uint64_t ns = more->minute * INDEX_MINUTE_NS;
    struct bar *b;
    int e;

    if (more->trades == 0) /* a patch has removed them */
        return 0;
    if (!ticks_are_ordinary(m, symbol, ns, ns) && (bar_cover_meets(&m->contested, symbol, ns, ns) ||
                                                   stored_covers(m, symbol, STORED_ANY_VENUE, ns)))
        return 0;
    e = ticks_find_bar(m, symbol, m->calendar, more->first_ns, more->first_ns, &b);
    if (e <= 0)
        return e;
    if (!a->has_traits)
        making_warn(m, BARS_UNCHECKED);
    else if ((e = making_currency(m, b, row_kinds_currency(&a->kinds, more->minute))) < 0)
        return e;
    m->result->events += more->trades;
    b->trades += more->trades;
    decimal_join(&b->volume, &more->volume);
    bar_add_high_low(b, more->high, more->low);
    return bar_add_open_close(
        &m->set, b, (struct bar_price){ more->open, more->first_ns, .source = BAR_SOURCE_INDEX },
        (struct bar_price){ more->close, more->last_ns, .source = BAR_SOURCE_INDEX });
}

static int add_row(void *arg, uint32_t row, const struct index_symbol *name)
{
    struct adding *a = arg;
    const struct index_bar *bar;
    uint32_t symbol = UINT32_MAX;
    int e = making_symbol(a->making, name->name, name->name_bytes, &symbol);

    if (e < 0)
        return e;
    e = a->has_traits ? row_kinds_choose(&a->kinds, row) : 0;
    e = e ?: index_list_move(&a->bars, row);
    while (e == 0 && (e = index_bars_next(&a->bars, &bar)) == 1 && bar->first_ns < a->to_ns)
        e = bar->first_ns >= a->from_ns
                ? add_minute(a, symbol, a->patch != NULL ? patch_apply(a->patch, name, bar) : bar)
                : 0;
    return MIN(e, 0);
}

/* Says whether the index's bars hide nothing that the query has to check. An old summary has to
 * do without the checks, unless the setting has a table of conditions. */
static int check_traits(struct adding *a, const struct opened *o, bool *ret)
{
    struct making *m = a->making;

    a->has_traits = index_has_traits(o->index);
    if (a->has_traits)
        return row_kinds_open(&a->kinds, m, o, m->query.from_ns, m->query.to_ns)
                   ?: row_kinds_suffice(&a->kinds, ret);
    *ret = part_is_packed(o->part);
    if (o->part->segment.tier == SEALED_PACKED &&
        a->rechecked + o->part->events <= RECHECKED_EVENTS_MAX) {
        a->rechecked += o->part->events;
        *ret = false;
    }
    const int e = *ret ? making_conditions(m) : 0;

    return MIN(e, 0);
}

/* Is it quicker to scan so many trades of the part than to read its bars? A scan decodes whole
 * chunks, so it gains little if the request names some of the symbols. It is never chosen where it
 * would download, or count against the query's limit. */
static bool has_sparse_minutes(const struct making *m, const struct opened *o, uint64_t trades)
{
    const struct index *x = o->index;
    const uint64_t bytes = x->totals != NULL ? 2 * x->totals_bytes
                                             : x->header.section[SECTION_BARS].pages * INDEX_ROOM;
    const uint64_t all = MAX(x->header.symbols, 1);
    const uint64_t named = m->names_symbols ? MIN(m->query.symbols, all) : all;

    return (named > QUERY_NAMES_MAX || !m->names_symbols) && m->query.events_read_max == 0 &&
           o->part->segment.tier < SEALED_COLD &&
           trades < bytes / BAR_BYTES_PER_TRADE * named / all;
}

/* The bars of an index do not distinguish sources, and before version 5 they ignore `sequence`.
 * They also lack the trades in its kinds of amendments, of which a summary may have some. */
static int minutes_suffice(void *arg, const struct opened *o, bool *ret)
{
    struct adding *a = arg;
    struct making *m = a->making;
    const struct part *part = o->part;
    bool needs_patch = o->dividing_n > 0;
    uint64_t trades = 0;
    int e = 0;

    *ret = !opened_wants_any(o);
    if (*ret || !a->minutes_suffice || (!part_is_packed(part) && o->index->header.version < 5) ||
        bar_cover_meets(&m->stale, 0, part->time_min, part->time_max))
        return 0;
    for (uint32_t i = 0; i < o->index->header.kinds; i++) {
        const struct index_kind kind = o->kind[i];

        if (kind.type != sluice_v1_EventType_TRADE)
            continue;
        if ((kind.flags & KIND_AMENDS) != 0) {
            if (m->has_hidden_trades || part_is_packed(part))
                return 0;
            continue;
        }
        needs_patch |= !opened_wants(o, i);
        trades += kind.events;
        a->has_sequences |= (kind.flags & KIND_SEQUENCED) != 0;
    }
    if (index_has_traits(o->index) && has_sparse_minutes(m, o, trades))
        return 0;
    unpacked_put(a->patch);
    a->patch = NULL;
    if ((e = check_traits(a, o, ret)) < 0 || !*ret || !needs_patch)
        return e;
    /* Only a part with withdrawals gets a patch. */
    if (withdrawn_meets(query_withdrawn(&m->query), part->first, part->next - 1))
        e = patch_get(m, o, &a->patch);
    *ret = a->patch != NULL;
    return e;
}

static int add_minutes(void *arg, struct opened *o, uint64_t from_ns, uint64_t to_ns)
{
    struct adding *a = arg;

    a->from_ns = from_ns;
    a->to_ns = to_ns;
    if (!opened_wants_any(o))
        return 0;
    return index_bars_open(&a->bars, o->index, INDEX_ALL)
               ?: query_symbol_rows(&a->making->query, o->index, add_row, a);
}

static int add_all(struct making *m, void *arg)
{
    struct adding *a = arg;

    bar_set_clear(&m->set);
    a->rechecked = 0;
    m->result->events = 0;
    bar_cover_merge(&m->stale);
    return run_aggregate(&m->run,
                         &(struct aggregate){ add_minutes, minutes_suffice, arg, add_stripes });
}

/* --- contested minutes ------------------------------------------------------------------------ */

/* Refuses twins that count differently, because nobody has said whose conditions are right. */
static int check_conditions(struct making *m)
{
    const struct overlaps *o = m->query.overlaps;
    const int e =
        (o->unlike_rules & SALE_UNDECIDED) != 0 ? making_conditions(m) : o->unlike_rules != 0;

    return e == 1 ? overlaps_refuse(o, o->unlike[0], o->unlike[1]) : e;
}

static int contest_feed(struct adding *a, const struct feed *f)
{
    struct making *m = a->making;
    const struct name *symbol = &m->query.overlaps->feeds.symbols.at[f->symbol];
    const struct minutes copies = overlaps_copies(f);
    struct bar_span span = { minutes_ns(copies.first), minutes_ns(copies.end), 0 };

    if (copies.end == 0)
        return 0;
    const int e =
        bar_cover_add(&a->times, span) ?: making_symbol(m, symbol->text, symbol->bytes, &span.key);

    return e ?: bar_cover_add(&m->contested, span);
}

static int find_contested(struct adding *a)
{
    struct making *m = a->making;
    struct overlaps *o = m->query.overlaps;
    int e = 0;

    overlaps_clear(o);
    o->query = &m->query; /* each piece is judged by itself */
    o->conditions = &m->conditions;
    o->choices = m->choices;
    for (uint64_t ns = m->query.from_ns; e == 0 && ns < m->query.to_ns; ns = o->to_ns) {
        e = overlaps_judge(o, m->parts, ns, false, m->result);
        m->choices = o->choices;
        e = e ?: check_conditions(m);
        for (uint32_t i = 0; e == 0 && i < o->feeds.contested_n; i++)
            e = contest_feed(a, &o->feeds.at[o->feeds.contested[i]]);
    }
    bar_cover_merge(&m->contested);
    bar_cover_merge(&a->times);
    return e;
}

static int on_contested(void *arg, const struct event_out *event)
{
    struct adding *a = arg;

    a->error = on_trade(a, event, true);
    return a->error != 0;
}

static int add_contested(struct adding *a)
{
    struct making *m = a->making;
    struct search_symbols symbols = { 0 };
    struct query q = m->query;
    int e = 0;

    for (const struct bar_span *s = m->contested.at; s < m->contested.at + m->contested.n; s++)
        if (s == m->contested.at || s->key != s[-1].key)
            search_symbols_add(&symbols, m->symbols.at[s->key].text, m->symbols.at[s->key].bytes);
    search_symbols_apply(&symbols, &q);
    a->reads_contested = true;
    for (uint32_t i = 0; e == 0 && i < a->times.n; i++) {
        struct query_reader to = { .each = on_contested, .arg = a, .fields = EVENT_ALL_FIELDS };
        struct standing layer = { 0 };

        q.from_ns = MAX(a->times.at[i].from_ns, m->query.from_ns);
        q.to_ns = MIN(a->times.at[i].until_ns, m->query.to_ns);
        e = search_read(&layer, m->parts, &q, &to, m->result);
        standing_fini(&layer);
        if (a->error != 0)
            e = a->error;
    }
    a->reads_contested = false;
    watch_list_fini(&symbols.list);
    return e;
}

static int add_ticks(struct adding *a)
{
    struct making *m = a->making;

    return making_run(m, &m->query, add_all, a) ?: a->times.n > 0 ? add_contested(a) : 0;
}

/* A side that a book lacks is empty, so its quotes are never combined. */
static int add_book_quote(void *making, const struct event_out *quote)
{
    struct making *m = making;
    struct bar_price p;
    struct detail d;
    struct bar *b;
    int e = making_detail(m, quote, sluice_v1_Event_quote_tag, &d);

    e = e <= 0 ? e : ticks_place_quote(m, &d, quote->time_ns, true, &p, &b);
    return e <= 0 ? e : bar_add_open_close(&m->set, b, p, p);
}

int ticks_add(struct making *m)
{
    if (m->request->book_quotes)
        return m->book_quotes(m->parts, &m->query, m->request, add_book_quote, m, m->result);
    bool has_ties = false;
    struct adding a = {
        .making = m,
        .one_sided = { .making = m },
        .minutes_suffice = m->query.type[0] == sluice_v1_EventType_TRADE &&
                           m->periods.length_s % 60 == 0 && !m->request->bar_vwap &&
                           !m->cover.divides_minutes && m->request->bar_conditions[0] == '\0' &&
                           (m->calendars == NULL || m->calendar != NULL),
    };
    int e = m->query.type[0] == sluice_v1_EventType_TRADE && m->query.overlaps != NULL
                ? find_contested(&a)
                : 0;

    e = e ?: add_ticks(&a) ?: one_sided_add(&a.one_sided);
    /* If two parts have trades at a bar's first or last timestamp, only these tell their order. */
    for (uint32_t i = 0; e == 0 && a.has_sequences && i < m->set.n; i++) {
        const struct bar *b = &m->set.at[i];

        has_ties |= (b->open_is_tied || b->close_is_tied) && b->high != b->low;
        if (b->open_is_tied && b->high != b->low)
            e = bar_cover_add_minute(&m->stale, b->open.ns);
        if (e == 0 && b->close_is_tied && b->high != b->low)
            e = bar_cover_add_minute(&m->stale, b->close.ns);
    }
    if (e == 0 && has_ties)
        e = add_ticks(&a);
    one_sided_fini(&a.one_sided);
    free(a.times.at);
    row_kinds_fini(&a.kinds);
    unpacked_put(a.patch);
    return e;
}
