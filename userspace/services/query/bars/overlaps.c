/*
 * overlaps.c - see overlaps.h. Each pass reads some minutes of some feeds in the order of time, and
 * gives their trades to twins.h.
 */
#include "query/bars/overlaps.h"

#include "base/alloc.h"
#include "base/compare.h"
#include "base/protobuf/wire.h"
#include "base/text.h"
#include "base/text_fault.h"
#include "proto/event.pb.h"
#include "query/bars/conditions.h"
#include "query/bars/shared_symbols.h"
#include "query/bars/search.h"
#include "query/index/format/fields.h"

#define MARGIN_NS   (2 * FEEDS_NEAR_NS) /* around a range: it has the twins of all trades near it */
#define GROWTH      4u                  /* of ranges and steps */
#define STEP_TRADES 65536u              /* a step should read at least so many */
#define COPIES_MAX  (1u << 20)          /* that judging keeps */
/* For a limited answer, no more trades are compared than these, unless a setting needs that. */
#define DAY_TRADES_MAX 200000u

#define TRADE_BIT(field) EVENT_DETAIL_BIT(sluice_v1_Trade_##field##_tag)
#define SALE_FIELDS                                                                                \
    (EVENT_TOP_BIT(sluice_v1_Event_source_tag) | EVENT_TOP_BIT(sluice_v1_Event_symbol_tag) |       \
     TRADE_BIT(price) | TRADE_BIT(price_scale) | TRADE_BIT(size) | TRADE_BIT(size_scale) |         \
     TRADE_BIT(trade_id) | TRADE_BIT(venue) | TRADE_BIT(currency) | TRADE_BIT(conditions))

struct comparison {
    struct overlaps *overlaps;
    struct parts *parts;
    struct query_result *result;
    enum { FINDS_TWINS, KEEPS_IDS, LOOKS_UP_IDS, DROPS } pass;
    struct times range;      /* that it judges, or in which it drops */
    struct changes *dropped; /* only for DROPS */
    /* While the setting may still overrule a feed, a doubt is only noted. */
    bool is_final, has_doubt;
    /* The search for echoes: the numbers of its symbols, and where its next round begins. */
    uint32_t first_symbol, end_symbol;
    uint64_t round_ns;

    struct twins *twins;
    struct query query; /* of the current step */
    const struct tiers_hole *hole;
    struct changes changes;
    uint32_t symbol_hint, source_hint, venue_hint, dropped_hint;
    int error; /* query_read() would take it for its own */
};

static void forget_range(struct overlaps *o)
{
    feeds_fini(&o->feeds);
    o->from_ns = o->to_ns = 0;
    free(o->copy);
    o->copy = NULL;
    o->copies = o->copies_room = 0;
    o->has_copies = o->lacks_copies = false;
    o->unlike_rules = 0;
}

void overlaps_clear(struct overlaps *o)
{
    forget_range(o);
    o->width_ns = 0;
    o->divides_days = false;
}

void overlaps_free(struct overlaps *o)
{
    if (o != NULL)
        forget_range(o);
    free(o);
}

static struct times within(struct times t, struct times bounds)
{
    return (struct times){ MAX(t.from_ns, bounds.from_ns), MIN(t.to_ns, bounds.to_ns) };
}

static struct times whole_days(struct times t)
{
    const uint64_t rest_ns = FEEDS_DAY_NS - 1 - (t.to_ns - 1) % FEEDS_DAY_NS;

    return (struct times){ t.from_ns - t.from_ns % FEEDS_DAY_NS, times_widened(t, rest_ns).to_ns };
}

static struct times asked(const struct overlaps *o)
{
    return (struct times){ o->query->from_ns, o->query->to_ns };
}

/* Lets c->query find all trades of the answer's symbols in these times. The answer itself reports
 * a lost pack if it needs one. */
static const struct query *query_of(struct comparison *c, struct times t)
{
    struct query *q = &c->query;

    *q = *c->overlaps->query;
    q->from_ns = t.from_ns;
    q->to_ns = t.to_ns;
    q->type[0] = sluice_v1_EventType_TRADE;
    q->types = 1;
    q->amendments = AMENDMENTS_TOO;
    q->match = NULL;
    q->group_field = NULL;
    q->skips = NULL;
    q->overlaps = NULL;
    q->hole = &c->hole;
    if (c->overlaps->is_limited) /* see standing_read() */
        q->events_read_max = 0;
    return q;
}

/* --- the rule --------------------------------------------------------------------------------- */

static const char *source_of(const struct overlaps *o, struct report r)
{
    return o->feeds.names.at[o->feeds.at[r.feed].source].text;
}

int overlaps_refuse(const struct overlaps *o, struct report first, struct report later)
{
    const char *a = source_of(o, first), *b = source_of(o, later);
    const bool is_sorted = strcmp(a, b) < 0;
    char time[TEXT_TIME_BYTES_MAX];

    text_time_put(time, later.ns);
    return text_refuse(
        o->choices.error, CHOICES_ERROR_BYTES,
        "the sources %s and %s both have trades of %s at %.19sZ, which may be of the same venue, "
        "and might count twice: choose one with --source, name both to add them up, %sor choose "
        "once with `sluice config set " SETTINGS_PREFER_KEY " BEST,NEXT`",
        is_sorted ? a : b, is_sorted ? b : a,
        o->feeds.symbols.at[o->feeds.at[first.feed].symbol].text, time,
        o->conditions == NULL ? "get every row with --as-sent, " : "");
}

/* Is a trade in the query's range, or so near that a twin of it may be? */
static bool is_asked(const struct overlaps *o, struct report r)
{
    return times_have(times_widened(asked(o), FEEDS_NEAR_NS), r.ns);
}

/* Is it certain that a doubt between two feeds changes nothing? A query of one day does not know
 * what is overruled on another, so the better feed's state on another day must not matter. */
static bool is_decided(const struct feeds *f, const struct feed *a, const struct feed *b)
{
    const struct feed *worse = a->rank > b->rank ? a : b;

    if (a->rank == b->rank || feeds_day(a) == feeds_day(b))
        return a->is_overruled || b->is_overruled;
    return worse->is_overruled || !minutes_meet(worse->minutes, f->range);
}

/* Do these times have only a part of the moment's day? */
static bool is_cut(struct times t, uint64_t ns)
{
    return times_have(whole_days(t), ns) && !times_have_day(t, ns);
}

/* Returns -ERESTART if the rest of the trades' days may remove the doubt. */
static int on_doubt(void *arg, struct report one, struct report other)
{
    struct comparison *c = arg;
    struct overlaps *o = c->overlaps;
    struct feed *a = &o->feeds.at[one.feed], *b = &o->feeds.at[other.feed];

    if (is_decided(&o->feeds, a, b))
        return 0;
    if (a->rank != b->rank) {
        (a->rank > b->rank ? a : b)->is_overruled = o->has_copies = o->lacks_copies = true;
        return 0;
    }
    if (o->never_refuses || (!is_asked(o, one) && !is_asked(o, other)))
        return 0;
    if (is_cut(c->range, one.ns) || is_cut(c->range, other.ns))
        return -ERESTART;
    c->has_doubt = true;
    return c->is_final ? overlaps_refuse(o, one, other) : 0;
}

static int drop(struct comparison *c, struct report r)
{
    const struct feeds *f = &c->overlaps->feeds;
    const struct name *source = &f->names.at[f->at[r.feed].source];
    const struct name *symbol = &f->symbols.at[f->at[r.feed].symbol];

    if (!times_have(c->range, r.ns))
        return 0;
    const int64_t of_source =
        names_get_hinted(&c->dropped->sources, &c->dropped_hint, 0, source->text, source->bytes);
    const int64_t of_symbol = names_get(&c->dropped->symbols, 0, symbol->text, symbol->bytes);

    if (of_source < 0 || of_symbol < 0)
        return -ENOMEM;
    return changes_drop(c->dropped, &(struct void_row){ .index = r.index,
                                                        .slot = (uint16_t)r.slot,
                                                        .type = sluice_v1_EventType_TRADE,
                                                        .source = (uint32_t)of_source,
                                                        .symbol = (uint32_t)of_symbol,
                                                        .time_ns = r.ns });
}

static void note_twin(struct overlaps *o, struct report r)
{
    struct feed *f = &o->feeds.at[r.feed];

    f->twins = minutes_join(f->twins, minutes_of(r.ns, r.ns + 1));
    o->has_copies = true;
}

/* The twin of the preferred source stands, or else the one that was stored first. */
static int on_twin(void *arg, struct sale *first, const struct sale *later)
{
    struct comparison *c = arg;
    struct overlaps *o = c->overlaps;
    const struct report a = first->standing, b = later->report;
    const int order = COMPARE(o->feeds.at[a.feed].rank, o->feeds.at[b.feed].rank);
    const bool stays = (order ?: COMPARE(a.index, b.index) ?: COMPARE(a.slot, b.slot)) < 0;

    first->standing = stays ? a : b;
    if (c->pass == DROPS)
        return drop(c, stays ? b : a);
    note_twin(o, first->report);
    note_twin(o, b);
    o->lacks_copies |= o->copies == COPIES_MAX;
    if (!o->lacks_copies) {
        if (!ALLOC_GROW(o->copy, o->copies_room, o->copies + 1))
            return -ENOMEM;
        o->copy[o->copies++] = stays ? b : a;
    }
    if (first->rule != later->rule && order == 0 && is_asked(o, b)) {
        o->unlike[0] = first->report;
        o->unlike[1] = b;
        o->unlike_rules |= first->rule ^ later->rule;
    }
    return 0;
}

/* --- reading the contested minutes ------------------------------------------------------------ */

/* The least range with those minutes of a feed and of the bounds that the pass has to read. */
static struct minutes contested_within(const struct comparison *c, const struct feed *f,
                                       struct minutes bounds)
{
    const struct feeds *feeds = &c->overlaps->feeds;
    const struct minutes first = { f->minutes.first, f->minutes.first + 1 };
    const struct minutes last = { f->minutes.end - 1, f->minutes.end };
    struct minutes all = { 0 };

    if (c->pass == DROPS)
        return minutes_within(overlaps_copies(f), bounds);
    if (c->pass != FINDS_TWINS && f->symbol >= c->first_symbol && f->symbol < c->end_symbol)
        return (c->pass == KEEPS_IDS ? f->is_kept : f->is_searched)
                   ? minutes_within(f->minutes, bounds)
                   : all;
    for (uint32_t i = 0; c->pass == FINDS_TWINS && i < f->rivals; i++)
        if (!is_decided(feeds, f, &feeds->at[f->rival[i].feed]))
            all = minutes_join(all, feeds_near(f, &feeds->at[f->rival[i].feed]));
    if (all.end == 0)
        return all;
    /* The feed's ends stand for its turns before and after the shared minutes. */
    return minutes_join(minutes_within(all, bounds),
                        minutes_join(minutes_within(first, bounds), minutes_within(last, bounds)));
}

static uint64_t id_of(const void *symbol, size_t bytes, struct wire id)
{
    if (wire_left(&id) == 0)
        return 0;
    return XXH3_64bits_withSeed(id.at, wire_left(&id), XXH3_64bits(symbol, bytes)) ?: 1;
}

static int take_sale(struct comparison *c, const struct event_out *event, struct index_fields *f,
                     struct report r)
{
    struct overlaps *o = c->overlaps;
    const struct feed *feed = &o->feeds.at[r.feed];
    const struct change *change = amendments_change(&c->changes, event);
    const struct wire id =
        wire_find(wire_init(f->detail, f->detail_bytes), sluice_v1_Trade_trade_id_tag);
    const int64_t venue =
        feeds_venue(&o->feeds.names, &c->venue_hint, feed->source, f->trade.venue.at,
                    MIN(f->trade.venue.bytes, NAMES_BYTES_MAX));
    struct sale s = { .report = r,
                      .standing = r,
                      .id = id_of(f->symbol, f->symbol_bytes, id),
                      .symbol = feed->symbol,
                      .venue = (uint32_t)venue,
                      .currency = traits_currency(f->trade.currency.at, f->trade.currency.bytes),
                      .is_void = change != NULL && change->is_cancelled };
    struct event_out corrected;
    int e = (int)MIN(venue, 0);

    if (text_uint64((const char *)id.at, wire_left(&id), &s.number) == 0)
        s.number++;
    if (e == 0 && change != NULL && !s.is_void) {
        e = amendments_correct(&c->changes, change, event, &corrected);
        index_fields_of(f, e == 0 ? &corrected : event);
    }
    if (e < 0 || MAX(f->price_scale, f->size_scale) > DECIMAL_SCALE_MAX)
        return e;
    if (!s.is_void) {
        s.price = decimal_of(f->price, f->price_scale);
        s.size = (unsigned __int128)f->size * decimal_power(DECIMAL_SCALE_MAX - f->size_scale);
    }
    if (!s.is_void && o->conditions != NULL)
        s.rule = conditions_rule(o->conditions, f->trade.conditions.at, f->trade.conditions.bytes);
    c->round_ns = c->pass == KEEPS_IDS ? r.ns : c->round_ns;
    return c->pass == KEEPS_IDS      ? twins_keep_id(c->twins, &s)
           : c->pass == LOOKS_UP_IDS ? twins_look_up(c->twins, &s)
                                     : twins_take(c->twins, &s);
}

static int take_trade(struct comparison *c, const struct event_out *event)
{
    struct feeds *feeds = &c->overlaps->feeds;
    const uint64_t ns = event->time_ns;
    struct index_fields f;

    index_fields_of(&f, event);
    const int64_t symbol =
        names_get_hinted(&feeds->symbols, &c->symbol_hint, 0, f.symbol, f.symbol_bytes);
    const int64_t source =
        names_get_hinted(&feeds->names, &c->source_hint, 0, f.source, f.source_bytes);

    if (symbol < 0 || source < 0)
        return -ENOMEM;
    const struct feed *feed = feeds_find(feeds, (uint32_t)symbol, (uint32_t)source, ns);

    if (!f.has_trade || feed == NULL || contested_within(c, feed, minutes_of(ns, ns + 1)).end == 0)
        return 0;
    const struct report r = { ns, event->index, event->slot, (uint32_t)(feed - feeds->at) };

    return c->pass == DROPS && feed->is_overruled ? drop(c, r) : take_sale(c, event, &f, r);
}

/* Most rows are looked up in vain, which the column of ids shows without restoring them. */
static bool is_in_vain(const struct comparison *c, const struct scan *s, const struct scan_row *row)
{
    if (c->pass != LOOKS_UP_IDS || (row->flags & ROW_IS_PLAIN) == 0 || s->is_short)
        return false;
    if ((row->flags & ROW_HAS_TRADE_ID) == 0)
        return true;
    const struct stripe_symbol *symbol = &s->stripe->symbol[row->symbol];
    const struct wire id =
        stripe_text(scan_column(s, row->chunk, SCAN_TRADE, sluice_v1_Trade_trade_id_tag), row->row);

    return !twins_may_have_kept(c->twins, id_of(symbol->text, symbol->bytes, id), row->time_ns);
}

static int on_rows(void *arg, struct scan *s, const struct scan_row *row, uint32_t n)
{
    struct comparison *c = arg;
    struct event_out event;
    int e = 0;

    for (const struct scan_row *end = row + n; e == 0 && c->error == 0 && row < end; row++) {
        s->given = row;
        if (is_in_vain(c, s, row))
            continue;
        e = scan_event(s, row, &event);
        c->error = e == 0 ? take_trade(c, &event) : 0;
    }
    return e ?: c->error != 0;
}

/* Returns the next contested minute from `from` on, or UINT32_MAX. Moves *first past the feeds of
 * feeds.contested that have none left. */
static uint32_t next_minute(const struct comparison *c, uint32_t *first, uint32_t from)
{
    const struct feeds *f = &c->overlaps->feeds;
    uint32_t next = UINT32_MAX;

    for (uint32_t i = *first; i < f->contested_n && next > from; i++) {
        const struct feed *feed = &f->at[f->contested[i]];
        const struct minutes own = contested_within(c, feed, (struct minutes){ from, UINT32_MAX });

        if (feeds_day(feed) * FEEDS_DAY_MINUTES > next)
            break;
        next = own.end != 0 ? MIN(next, own.first) : next;
        *first += next == UINT32_MAX;
    }
    return next;
}

/* Narrows c->query to the contested minutes and symbols of a step. It borrows the symbols. */
static void narrow(struct comparison *c, uint32_t first, struct times step,
                   struct search_symbols *symbols)
{
    const struct minutes bounds = minutes_of(step.from_ns, step.to_ns);
    const struct feeds *f = &c->overlaps->feeds;
    struct minutes all = { 0 };

    for (uint32_t i = first; i < f->contested_n; i++) {
        const struct feed *feed = &f->at[f->contested[i]];
        const struct name *symbol = &f->symbols.at[feed->symbol];
        const struct minutes own = contested_within(c, feed, bounds);

        if (feeds_day(feed) * FEEDS_DAY_MINUTES >= bounds.end)
            break;
        all = minutes_join(all, own);
        if (own.end != 0)
            search_symbols_add(symbols, symbol->text, symbol->bytes);
    }
    assert(all.end > bounds.first);
    query_of(c, (struct times){ step.from_ns, MIN(step.to_ns, minutes_ns(all.end)) });
    search_symbols_apply(symbols, &c->query);
}

static int read_step(struct comparison *c)
{
    struct query_reader to = { .arg = c, .fields = SALE_FIELDS, .rows = on_rows };

    c->error = 0;
    amendments_fini(&c->changes);
    const int e = amendments_of(c->parts, &c->query, c->result, &c->changes)
                      ?: search_read(NULL, c->parts, &c->query, &to, c->result);

    return c->error ?: e;
}

/* Reads in steps, so that it can leave out the symbols about which it has decided. */
static int read_pass(struct comparison *c, struct times t)
{
    uint64_t ns = t.from_ns, width_ns = 2 * INDEX_MINUTE_NS;
    uint32_t first = 0;
    int e = 0;

    while (e == 0) {
        struct search_symbols symbols = { 0 };
        const uint64_t read_before = c->result->events_read;

        ns = MAX(ns, minutes_ns(next_minute(c, &first, (uint32_t)(ns / INDEX_MINUTE_NS))));
        if (ns >= t.to_ns)
            break;
        narrow(c, first, (struct times){ ns, ns + MIN(width_ns, t.to_ns - ns) }, &symbols);
        e = read_step(c);
        const uint64_t read = c->result->events_read - read_before;
        const uint64_t wanted = STEP_TRADES + 4 * c->changes.amendments; /* each step reads these */

        watch_list_fini(&symbols.list);
        if (e == 0)
            ns = c->query.to_ns;
        if (e == -EMLINK && c->error == 0 && width_ns > INDEX_MINUTE_NS) { /* too many cancels */
            width_ns = MIN(width_ns, c->query.to_ns - ns) / GROWTH + 1;
            e = 0;
        } else if (read < wanted) {
            width_ns = MIN(width_ns, UINT64_MAX / GROWTH) * GROWTH;
        } else if (read > GROWTH * GROWTH * wanted) {
            width_ns = MAX(width_ns / GROWTH, NS_PER_S);
        }
    }
    amendments_fini(&c->changes);
    return e;
}

/* --- echoes ----------------------------------------------------------------------------------- */

/* May a judged trade of this feed have an id, but no twin in the neighbour's source? */
static bool may_be_lone(const struct feeds *f, const struct feed *a, const struct feed *neighbour)
{
    const struct minutes judged = minutes_within(a->minutes, f->range);
    const struct feed *b =
        feeds_find(f, a->symbol, neighbour->source, minutes_ns(a->minutes.first));

    if (judged.end == 0 || a->has_lone_id || b == NULL || is_decided(f, a, b) ||
        feeds_rival_bit(a, (uint32_t)(b - f->at)) == 0)
        return judged.end != 0;
    return judged.first < feeds_near(a, b).first || judged.end > feeds_near(a, b).end;
}

/* Only judged trades are kept. So the smaller feed serves for both only if it is judged whole. */
static int choose_search(void *comparison, struct feed *a, struct feed *b)
{
    const struct comparison *c = comparison;
    const struct feeds *f = &c->overlaps->feeds;
    const struct feed *smaller = a->trades <= b->trades ? a : b;
    bool keeps_a = may_be_lone(f, a, b), keeps_b = may_be_lone(f, b, a);

    if ((!keeps_a && !keeps_b) || is_decided(f, a, b) ||
        (c->overlaps->never_refuses && a->rank == b->rank))
        return 0;
    if (times_have_day(c->range, minutes_ns(smaller->minutes.first))) {
        keeps_a = smaller == a;
        keeps_b = smaller == b;
    }
    a->is_kept |= keeps_a;
    b->is_searched |= keeps_a;
    b->is_kept |= keeps_b;
    a->is_searched |= keeps_b;
    return 0;
}

/* Searches the current symbols, in as many rounds as their ids need. */
static int search_symbols(struct comparison *c)
{
    int e = -ENOSPC;

    for (c->round_ns = c->range.from_ns; e == -ENOSPC; twins_end_round(c->twins)) {
        c->pass = KEEPS_IDS;
        e = read_pass(c, (struct times){ c->round_ns, c->range.to_ns });
        if (e != 0 && c->error != -ENOSPC)
            return e;
        const struct times kept = twins_kept(c->twins);

        c->pass = LOOKS_UP_IDS;
        const int looked = kept.to_ns > 0 ? read_pass(c, times_widened(kept, FEEDS_ECHO_NS)) : 0;

        if (looked != 0)
            return looked;
    }
    return 0;
}

/* Takes as many symbols at a time as fill one round, so that few trades are read twice. */
static int search_echoes(struct comparison *c)
{
    struct feeds *f = &c->overlaps->feeds;
    int e = feeds_neighbours(f, choose_search, c);

    for (uint32_t i = 0; e == 0 && i < f->n;) {
        uint64_t ids = 0;

        c->first_symbol = c->end_symbol = f->at[f->by_symbol[i]].symbol;
        for (; i < f->n; i++) {
            const struct feed *feed = &f->at[f->by_symbol[i]];

            if (feed->symbol >= c->end_symbol && ids >= TWINS_IDS_MAX / 2)
                break;
            c->end_symbol = feed->symbol + 1;
            ids += feed->is_kept ? feed->trades : 0;
        }
        e = ids > 0 ? search_symbols(c) : 0;
    }
    return e ?: twins_end_search(c->twins);
}

/* --- judging ---------------------------------------------------------------------------------- */

static int compare(struct comparison *c)
{
    const bool judges = c->dropped == NULL;
    struct twins_listener to = { on_twin, on_doubt, c, .asked = asked(c->overlaps) };

    if (judges)
        to.judged = times_widened(c->range, FEEDS_NEAR_NS);
    c->twins = twins_open(&c->overlaps->feeds, to);
    if (c->twins == NULL)
        return -ENOMEM;
    c->pass = judges ? FINDS_TWINS : DROPS;
    int e = read_pass(c, times_widened(c->range, MARGIN_NS));

    if (e == 0 && judges)
        e = twins_end(c->twins) ?: search_echoes(c);
    twins_close(c->twins);
    return e;
}

/* Finds the feeds of c->range, and their neighbours. */
static int survey(struct comparison *c, enum shared_symbols shared)
{
    struct overlaps *o = c->overlaps;
    struct feeds *f = &o->feeds;

    forget_range(o);
    const int e = feeds_survey(f, c->parts, query_of(c, times_widened(c->range, FEEDS_ECHO_NS)),
                               shared == SHARED_LISTED ? shared_symbols_has : NULL, c->result)
                      ?: feeds_contest(f, minutes_of(c->range.from_ns, c->range.to_ns));

    for (struct feed *feed = f->at; feed < f->at + f->n; feed++)
        feed->rank = settings_preference(&o->choices.chosen, f->names.at[feed->source].text);
    return e;
}

static bool is_busy(const struct feeds *f)
{
    uint64_t trades = 0;

    for (const struct feed *feed = f->at; feed < f->at + f->n; feed++)
        trades += feed->has_neighbour && minutes_meet(feed->minutes, f->range) ? feed->trades : 0;
    return trades > DAY_TRADES_MAX;
}

static int judge_feeds(struct comparison *c)
{
    struct overlaps *o = c->overlaps;
    const struct feeds *f = &o->feeds;

    if (f->crowded != NULL && !o->never_refuses)
        return text_refuse(o->choices.error, CHOICES_ERROR_BYTES,
                           "too many sources have trades of %s at the same time to compare them: "
                           "name the wanted ones with --source",
                           f->symbols.at[f->crowded->symbol].text);
    const int e = f->contested_n > 0 ? compare(c) : 0;

    if (e != 0 || !c->has_doubt)
        return e;
    o->copies = 0;
    c->is_final = true; /* is the doubt still there, without the feeds that are overruled now? */
    return compare(c);
}

/* Judges *t, and may widen it. A setting decides about whole days. Without one, the query's own
 * range suffices unless it has a doubt. Returns -ERESTART if a page has to begin with less. */
static int judge_range(struct comparison *c, struct times *t, bool is_first)
{
    struct overlaps *o = c->overlaps;
    enum shared_symbols shared;

    c->range = whole_days(*t);
    int e = shared_symbols_find(c->parts, query_of(c, times_widened(c->range, FEEDS_ECHO_NS)),
                                c->result, &shared);

    if (e != 0 || shared == SHARED_NONE)
        return e;
    if (o->choices.setting.is_slow && !o->choices.is_read &&
        ((e = survey(c, shared)) != 0 || o->feeds.contested_n == 0))
        return e;
    e = choices_read(&o->choices);
    c->is_final = o->choices.chosen.prefer[0] == '\0';
    if (c->is_final)
        c->range = within(*t, asked(o));
    if ((e = e ?: survey(c, shared)) != 0)
        return e;
    if (is_first && o->is_limited && c->is_final && is_busy(&o->feeds))
        return -ERESTART;
    if ((e = judge_feeds(c)) != -ERESTART)
        return e;
    c->range = *t = whole_days(*t);
    return survey(c, shared) ?: judge_feeds(c);
}

static struct times next_range(const struct overlaps *o, uint64_t ns, bool newest_first)
{
    const struct times around = times_widened((struct times){ ns, ns + 1 }, o->width_ns - 1);
    const struct times t = within(around, newest_first ? (struct times){ o->query->from_ns, ns + 1 }
                                                       : (struct times){ ns, o->query->to_ns });

    assert(times_have(t, ns));
    return o->divides_days ? t : whole_days(t);
}

int overlaps_check_log(struct overlaps *o, struct parts *p, struct minutes ahead)
{
    uint64_t first = o->first;
    int e = o->has_copies ? parts_first(p, o->query->last, &first) : 0;

    for (uint32_t i = 0; e == 0 && first > o->first && i < o->feeds.contested_n; i++) {
        const struct feed *f = &o->feeds.at[o->feeds.contested[i]];

        e = f->first_index < first && minutes_meet(f->minutes, ahead) ? -ESTALE : 0;
    }
    o->first = first;
    return e;
}

int overlaps_judge(struct overlaps *o, struct parts *p, uint64_t ns, bool newest_first,
                   struct query_result *result)
{
    bool is_first = o->width_ns == 0;

    if (is_first)
        o->width_ns = o->is_limited ? 1 : UINT64_MAX;
    for (; !overlaps_has_judged(o, ns); is_first = false) {
        struct times t = next_range(o, ns, newest_first);
        struct comparison c = { .overlaps = o, .parts = p, .result = result };

        forget_range(o);
        const int e = parts_first(p, o->query->last, &o->first) ?: judge_range(&c, &t, is_first);
        const uint64_t length_ns = t.to_ns - t.from_ns;

        if (e == -ERESTART) {
            o->divides_days = true;
            o->width_ns = MARGIN_NS;
        } else if (e == -E2BIG && length_ns > FEEDS_DAY_NS) {
            o->width_ns = MIN(o->width_ns, length_ns) / GROWTH / GROWTH + 1;
        } else if (e != 0) {
            return e;
        } else {
            o->from_ns = t.from_ns;
            o->to_ns = t.to_ns;
            if (o->feeds.n < FEEDS_MAX / GROWTH / GROWTH)
                o->width_ns = MIN(length_ns, UINT64_MAX / GROWTH) * GROWTH;
            o->divides_days &= o->width_ns < FEEDS_DAY_NS;
        }
    }
    return 0;
}

int overlaps_check(struct overlaps *o, struct parts *p, struct query_result *result)
{
    int e = 0;

    for (uint64_t ns = o->query->from_ns; e == 0 && ns < o->query->to_ns; ns = o->to_ns)
        e = overlaps_judge(o, p, ns, false, result);
    return e;
}

int overlaps_drop(struct overlaps *o, struct parts *p, uint64_t from_ns, uint64_t to_ns,
                  struct query_result *result, struct changes *changes)
{
    struct comparison c = { o, p, result, .range = { from_ns, to_ns }, .dropped = changes };
    int e = 0;

    assert(o->from_ns <= from_ns && to_ns <= o->to_ns);
    if (o->lacks_copies)
        return compare(&c);
    for (uint32_t i = 0; e == 0 && i < o->copies; i++)
        e = drop(&c, o->copy[i]);
    return e;
}
