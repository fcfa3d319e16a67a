/*
 * survey.c - see survey.h. It reads only kinds and counts by minute, which a summary has, too. It
 * ignores the pattern, and events that are cancelled or only partly withdrawn.
 */
#include "query/bars/survey.h"

#include <errno.h>

#include "base/alloc.h"
#include "proto/event.pb.h"

/* A wanted kind of the current part. */
struct kind {
    uint32_t source, currency; /* as of struct surveyed */
    bool is_special;
    bool may_hide_conditions; /* a table is meant for it, and it has no special ones */
};

struct surveying {
    struct survey *survey;
    struct making *making;
    const struct query_name *after;
    uint32_t symbols_max;
    struct kind first_kind; /* of all parts */
    /* The current part: */
    const struct opened *part;
    uint64_t from_ns, to_ns;
    struct outlook common; /* what holds for all of its symbols */
    struct kind *kind;
    uint32_t kinds_room;
    struct index_list counts;
    uint32_t place;      /* the survey's symbols before it are below the current row */
    struct survey fresh; /* the part's symbols that the survey lacks */
};

void outlook_add(struct outlook *sum, const struct outlook *more)
{
    sum->bars += more->bars;
    sum->from_ns = MIN(sum->from_ns, more->from_ns);
    sum->to_ns = MAX(sum->to_ns, more->to_ns);
    sum->warnings |= more->warnings;
    sum->has_stored |= more->has_stored;
    sum->has_rivals |= more->has_rivals;
    sum->lacks_conditions |= more->lacks_conditions;
    sum->may_be_refused |= more->may_be_refused;
}

void survey_fini(struct survey *s)
{
    watch_list_fini(&s->symbols);
    free(s->at);
    *s = (struct survey){ 0 };
}

/* --- the list --------------------------------------------------------------------------------- */

static int by_name(const void *a, const void *b) { return strcmp(a, b); }

static bool make_room(struct survey *s, uint32_t n)
{
    return ALLOC_GROW(s->at, s->room, n) && ALLOC_GROW(s->symbols.at, s->symbols.room, n);
}

/* A part's rows are sorted like the survey, so one pass over both finds those in common. Returns
 * NULL if the survey lacks this symbol. */
static struct surveyed *find_symbol(struct surveying *y, const struct index_symbol *symbol)
{
    const struct watch_list *list = &y->survey->symbols;
    int order = 1;

    while (y->place < list->n &&
           (order = memcmp(list->at[y->place].text, symbol->name, sizeof symbol->name)) < 0)
        y->place++;
    return order == 0 ? &y->survey->at[y->place] : NULL;
}

static struct surveyed *add_symbol(struct survey *s, const struct index_symbol *symbol)
{
    static_assert(sizeof s->symbols.at->text == sizeof symbol->name + 1, "and a zero");
    if (!make_room(s, s->symbols.n + 1))
        return NULL;
    *(char *)mempcpy(s->symbols.at[s->symbols.n].text, symbol->name, sizeof symbol->name) = '\0';
    s->at[s->symbols.n] =
        (struct surveyed){ .outlook = { .bars = SURVEY_SYMBOL_BARS, .from_ns = UINT64_MAX } };
    return &s->at[s->symbols.n++];
}

/* Merges the fresh symbols into the survey from the end, and drops those that do not fit. */
static int take_fresh(struct surveying *y)
{
    struct survey *s = y->survey, *fresh = &y->fresh;
    const uint32_t all = s->symbols.n + fresh->symbols.n, n = MIN(all, y->symbols_max);

    if (!make_room(s, n))
        return -ENOMEM;
    for (uint32_t to = all; fresh->symbols.n > 0;) {
        const bool is_old =
            s->symbols.n > 0 &&
            by_name(&s->symbols.at[s->symbols.n - 1], &fresh->symbols.at[fresh->symbols.n - 1]) > 0;
        struct survey *from = is_old ? s : fresh;

        from->symbols.n--;
        if (--to < n) {
            s->symbols.at[to] = from->symbols.at[from->symbols.n];
            s->at[to] = from->at[from->symbols.n];
        }
    }
    s->symbols.n = n;
    s->has_more |= n < all;
    return 0;
}

/* --- a part ----------------------------------------------------------------------------------- */

/* As making_conditions(), but a table is left to the piece that needs it. */
static int are_conditions_open(struct making *m)
{
    const int e = making_conditions(m);

    return e == -ERESTART ? 0 : e;
}

static int take_trades(const struct surveying *y, struct surveyed *s, const struct kind *kind)
{
    const int is_open = kind->is_special ? are_conditions_open(y->making) : 0;
    struct name_facts *source = &y->making->facts[kind->source - 1];

    /* One symbol of each source is enough to find out whether that source has conditions. */
    if (kind->may_hide_conditions && !source->is_surveyed)
        s->outlook.warnings |= 1u << BARS_NO_CONDITIONS;
    source->is_surveyed = true;
    s->outlook.may_be_refused |= kind->may_hide_conditions;
    s->outlook.lacks_conditions |= is_open > 0;
    s->source = s->source ?: kind->source;
    s->currency = s->currency ?: kind->currency;
    s->outlook.has_rivals |= s->source != kind->source && y->making->query.sources == 0;
    s->outlook.may_be_refused |=
        s->outlook.has_rivals || (kind->currency != 0 && kind->currency != s->currency);
    return MIN(is_open, 0);
}

/* Periods are counted from 1970 here, whatever the zone and the sessions. */
static void take_count(const struct periods *p, struct surveyed *s, const struct index_count *count)
{
    const uint64_t length_s = (uint64_t)p->length_s, ns = count->minute * INDEX_MINUTE_NS;

    if (length_s < 60) {
        s->outlook.bars += MIN(count->events, (59 + (uint32_t)length_s) / (uint32_t)length_s);
    } else {
        const uint64_t period = count->minute * 60 / length_s / MAX(28 * p->months, 1) + 1;

        s->outlook.bars += period != s->period;
        s->period = period;
    }
    s->outlook.from_ns = MIN(s->outlook.from_ns, ns);
    s->outlook.to_ns = MAX(s->outlook.to_ns, ns + MIN(INDEX_MINUTE_NS, UINT64_MAX - ns));
}

/* Returns 1 if the survey has no room for this row and the later ones. */
static int survey_row(void *arg, uint32_t row, const struct index_symbol *symbol)
{
    struct surveying *y = arg;
    const bool of_trades = y->making->run.query->type[0] == sluice_v1_EventType_TRADE;
    const uint64_t first = y->from_ns / INDEX_MINUTE_NS, last = (y->to_ns - 1) / INDEX_MINUTE_NS;
    uint32_t taken = UINT32_MAX; /* the kind of the count before */
    struct surveyed *s = NULL;
    struct index_count count;
    int e;

    if (y->after != NULL && memcmp(symbol->name, y->after->text, sizeof symbol->name) <= 0)
        return 0;
    struct surveyed *const known = find_symbol(y, symbol);

    if (y->place + y->fresh.symbols.n >= y->symbols_max) {
        y->survey->has_more = true;
        return 1;
    }
    e = index_list_move(&y->counts, row);
    while (e >= 0 && (e = index_counts_next(&y->counts, &count)) == 1 && count.minute <= last) {
        if (count.minute < first || !opened_wants(y->part, count.kind))
            continue;
        if ((s = s ?: known ?: add_symbol(&y->fresh, symbol)) == NULL)
            return -ENOMEM;
        take_count(&y->making->periods, s, &count);
        if (of_trades && count.kind != taken)
            e = take_trades(y, s, &y->kind[count.kind]);
        taken = count.kind;
    }
    if (s != NULL)
        outlook_add(&s->outlook, &y->common);
    return MIN(e, 0);
}

/* An index without traits may hide anything. ticks.c reads its trades, or warns. */
static int take_old_index(struct surveying *y)
{
    struct making *m = y->making;
    const int e = making_conditions(m);

    y->common.may_be_refused = true;
    if (e != -ERESTART && part_is_packed(y->part->part) && m->periods.length_s % 60 == 0 &&
        !m->request->bar_vwap && m->request->bar_conditions[0] == '\0' && m->query.match == NULL)
        y->common.warnings |= 1u << BARS_UNCHECKED;
    return e == -ERESTART ? 0 : MIN(e, 0);
}

static int take_kinds(struct surveying *y)
{
    const struct index *x = y->part->index;

    if (!ALLOC_GROW(y->kind, y->kinds_room, x->header.kinds))
        return -ENOMEM;
    for (uint32_t i = 0; i < x->header.kinds; i++) {
        const struct index_kind kind = y->part->kind[i];

        if (!opened_wants(y->part, i))
            continue;
        const int64_t source =
            making_name(y->making, &y->making->source_hint, kind.source, kind.source_bytes);

        if (source < 0)
            return (int)source;
        const bool is_special = (kind.flags & KIND_SPECIAL) != 0;
        const int may_hide = is_special ? 0 : unread_may_matter(y->making, (uint32_t)source, false);

        if (may_hide < 0)
            return may_hide;
        y->kind[i] =
            (struct kind){ (uint32_t)source + 1, kind.currency, is_special, may_hide == 1 };
        y->first_kind = y->first_kind.source != 0 ? y->first_kind : y->kind[i];
        y->survey->is_harmless &= !is_special && may_hide == 0 &&
                                  y->first_kind.source == source + 1 &&
                                  y->first_kind.currency == kind.currency;
    }
    return index_has_traits(x) ? 0 : take_old_index(y);
}

static int survey_rows(struct surveying *y)
{
    const struct query *q = y->making->run.query;
    const struct index *x = y->part->index;
    uint32_t row = 1;
    int e = index_counts_open(&y->counts, x, INDEX_ALL);

    if (q->symbols > 0)
        return e ?: query_rows(q, x, survey_row, y);
    if (e == 0 && y->after != NULL)
        e = index_seek_symbol(x, y->after->text, &row);
    for (struct index_symbol symbol; e == 0 && row <= x->header.symbols; row++)
        e = index_get_symbol_next(x, &y->counts.rows, row, &symbol) ?: survey_row(y, row, &symbol);
    return e;
}

static int survey_part(void *arg, struct opened *o, uint64_t from_ns, uint64_t to_ns)
{
    struct surveying *y = arg;
    struct making *m = y->making;
    const uint8_t type = m->run.query->type[0];

    if (!opened_wants_any(o))
        return 0;
    y->part = o;
    y->from_ns = from_ns;
    y->to_ns = to_ns;
    y->place = y->fresh.symbols.n = 0;
    y->common = OUTLOOK_EMPTY;
    y->common.has_stored = type == sluice_v1_EventType_BAR;
    y->common.may_be_refused = making_needs_venues(m);
    if (making_assumes_utc(m)) {
        y->common.warnings = 1u << BARS_UTC_DAYS;
        y->common.may_be_refused = true;
    }
    const int e = (type == sluice_v1_EventType_TRADE ? take_kinds(y) : 0) ?: survey_rows(y);

    y->survey->is_harmless &= !y->common.has_stored && !y->common.may_be_refused;
    return e < 0 ? e : take_fresh(y);
}

/* If the run begins again, some bars count twice, which an estimate can bear. */
static int survey_all(struct making *m, void *arg)
{
    return run_aggregate(&m->run, &(struct aggregate){ .add = survey_part, .arg = arg });
}

/* A named symbol without events in the range may have filled bars. */
static int add_named(struct surveying *y, const struct query *q)
{
    y->place = y->fresh.symbols.n = 0;
    for (uint32_t i = 0; i < q->symbols; i++) {
        const char *name = query_symbols(q)[i].text;
        struct index_symbol symbol = { 0 };

        memcpy(symbol.name, name, strlen(name));
        if ((y->after == NULL || strcmp(name, y->after->text) > 0) &&
            find_symbol(y, &symbol) == NULL && add_symbol(&y->fresh, &symbol) == NULL)
            return -ENOMEM;
    }
    return take_fresh(y);
}

int survey_make(struct survey *s, struct making *m, const struct query_name *after,
                uint32_t symbols_max)
{
    struct surveying y = { .survey = s, .making = m, .after = after, .symbols_max = symbols_max };
    struct query q;
    int e = 0;

    assert(symbols_max > 0);
    if (!query_has_watch_list(&m->query))
        qsort(m->query.symbol, m->query.symbols, sizeof *m->query.symbol, by_name);
    q = m->query;
    s->symbols.n = 0;
    s->has_more = false;
    s->is_harmless = !making_carries(m);
    for (uint32_t i = 0; i < m->facts_n; i++)
        m->facts[i].is_surveyed = false;
    q.match = NULL;
    q.type[0] = m->request->book_quotes ? sluice_v1_EventType_ORDERBOOK : q.type[0];
    q.amendments = AMENDMENTS_TOO; /* see making.has_hidden_trades */
    if (making_takes_ticks(m))
        e = making_run(m, &q, survey_all, &y);
    q = making_stored_query(m);
    q.hole = m->query.hole;
    if (e == 0 && making_takes_stored(m) && making_may_have_bars(m->parts, &q))
        e = making_run(m, &q, survey_all, &y);
    if (e == 0 && making_carries(m))
        e = add_named(&y, &q);
    survey_fini(&y.fresh);
    free(y.kind);
    return e;
}
