/*
 * revisions.c - see revisions.h. A round has passes. Each pass compares the bars of some symbols,
 * from one time on.
 */
#include "query/answer/revisions.h"

#include <stdlib.h>
#include <xxhash.h>

#include "base/alloc.h"
#include "base/text_fault.h"
#include "query/bars/options.h"
#include "query/engine/symbols.h"
#include "query/index/format/fields.h"

#define DAY_NS           (PERIODS_DAY_S * NS_PER_S)
#define ROUND_EVENTS_MAX 40000u
#define ROUND_BARS_MAX   200000u
#define PASS_BARS_MAX    1000000u
#define PASS_PERIODS     60u /* between the first changes of the symbols of one pass */

/* A bar of the earlier view. */
struct old_bar {
    uint64_t time_ns, digest;
    uint32_t symbol;
    bool stays;
};

struct round {
    struct revisions *r;
    const struct bars_view *before, *now;
    const struct record_source *log;
    struct parts *parts;
    const _Atomic bool *stop;
    const struct answer_sink *sink;
    struct old_bar *old;
    uint32_t olds, old_room, given;
    bool is_too_large;
    struct live_query pass;
};

static uint64_t earlier(uint64_t ns, uint64_t by_ns) { return ns - MIN(ns, by_ns); }

int revisions_init(struct revisions *r, struct live_query *query, const struct query *wanted)
{
    const sluice_v1_QueryRequest *q = &query->request;
    const bool has_session = q->bar_session != sluice_v1_QueryRequest_Hours_ALL_DAY;

    static_assert(sizeof query->error >= ZONE_ERROR_BYTES, "the sentence fits");
    r->query = query;
    r->wanted = wanted;
    r->closes_ns = r->all_from_ns = UINT64_MAX;
    if (q->bar_zone[0] != '\0' && zone_open(&r->zone, q->bar_zone, query->error) < 0)
        return -EINVAL;
    r->periods = (struct periods){ .length_s = bars_length_s(q),
                                   .from_monday = q->bar_from_monday,
                                   .zone = r->zone,
                                   .months = q->bar_months };
    r->periods.follows_clocks =
        q->bar_local_midnight && r->zone != NULL && !periods_are_days(&r->periods);
    /* A day may be longer in its zone, and a stored bar of the east begins before it. An auction
     * counts at another time of its day. A trade date may include a holiday and a weekend. */
    const unsigned more_days = periods_are_days(&r->periods) ? 1 + 3 * has_session : has_session;

    r->reach_ns = periods_longest_ns(&r->periods) * MAX(31 * q->bar_months, 1) +
                  more_days * DAY_NS + NS_PER_S; /* the second is for a trade's twin */
    return 0;
}

static void forget_changes(struct revisions *r)
{
    names_fini(&r->symbols);
    free(r->change);
    r->symbols = (struct names){ 0 };
    r->change = NULL;
    r->change_room = r->events = 0;
    r->all_from_ns = UINT64_MAX;
    r->newest_ns = 0;
}

void revisions_fini(struct revisions *r)
{
    forget_changes(r);
    zone_close(r->zone);
}

/* A bar of days may have the midnight of a zone that the request does not name, such as a
 * calendar's. Some hours later, every zone has its date. */
enum bar_state revisions_take_state(struct revisions *r, const struct bar_out *bar,
                                    uint64_t before_ns, uint64_t now_ns)
{
    const uint64_t later_ns = periods_are_days(&r->periods) ? DATES_EAST_S_MAX * NS_PER_S : 0;
    const struct period p = periods_find(&r->periods, NULL, bar->time_ns + later_ns);
    const uint64_t end_ns = bar->time_ns + MIN(p.until_ns - p.from_ns, UINT64_MAX - bar->time_ns);

    if (end_ns <= now_ns)
        return end_ns > before_ns ? BAR_CLOSED : BAR_REVISED;
    r->closes_ns = MIN(r->closes_ns, end_ns);
    return BAR_OPEN;
}

/* --- what may have changed -------------------------------------------------------------------- */

/* Returns the symbol's number, which has a place in r->change, or -ENOMEM. */
static int64_t find_symbol(struct revisions *r, const void *symbol, size_t bytes)
{
    const uint32_t n = r->symbols.n;
    const int64_t number = ALLOC_GROW(r->change, r->change_room, n + 1)
                               ? names_get(&r->symbols, 0, symbol, bytes)
                               : -ENOMEM;

    if (number == n)
        r->change[n] = (struct symbol_change){ .from_ns = UINT64_MAX };
    return number;
}

/* A query cannot name the empty symbol, so that stands for all symbols. */
static int note(struct revisions *r, const void *symbol, size_t bytes, uint64_t from_ns)
{
    const int64_t number = find_symbol(r, symbol, bytes);

    if (number < 0)
        return (int)number;
    uint64_t *noted_ns = bytes > 0 ? &r->change[number].from_ns : &r->all_from_ns;

    *noted_ns = MIN(*noted_ns, from_ns);
    return 0;
}

int revisions_note_event(struct revisions *r, const struct block_view *view, uint32_t slot)
{
    const uint64_t ns = view->desc[slot].timestamp_ns;
    struct index_fields fields;

    index_fields_at(&fields, view, slot);
    r->events++;
    r->newest_ns = MAX(r->newest_ns, ns);
    return note(r, fields.symbol, fields.symbol_bytes,
                earlier(ns, fields.amends ? AMENDMENTS_WINDOW_NS : 0));
}

/* Notes the withdrawals of `list` that `other` lacks. */
static int note_withdrawals(struct revisions *r, const struct withdrawn *list,
                            const struct withdrawn *other)
{
    const struct query *q = r->wanted;
    int e = 0;

    for (uint32_t i = 0; e == 0 && i < withdrawn_count(list); i++) {
        const struct withdrawal *w = &list->at[i], *same = withdrawn_by_number(other, w->number);
        const char *symbol = w->scope.by_symbol ? w->scope.symbol : "";
        bool has_source = q->sources == 0;

        for (unsigned k = 0; k < q->sources; k++)
            has_source |= withdrawal_has_source(w, q->source[k].text, strlen(q->source[k].text));
        if (has_source && withdrawal_last_ns(w) >= q->from_ns &&
            (symbol[0] == '\0' || query_wants_symbol(q, symbol, strlen(symbol))) &&
            (same == NULL || !withdrawal_covers(same, w)))
            e = note(r, symbol, strlen(symbol), earlier(w->scope.from_ns, AMENDMENTS_WINDOW_NS));
    }
    return e;
}

int revisions_note_view(struct revisions *r, const struct bars_view *before,
                        const struct bars_view *now)
{
    if (r->closes_ns <= now->clock_ns) { /* the round meets all bars that stay open */
        r->all_from_ns = MIN(r->all_from_ns, r->closes_ns);
        r->closes_ns = UINT64_MAX;
    }
    if (withdrawn_digest(before->withdrawn) == withdrawn_digest(now->withdrawn))
        return 0;
    return note_withdrawals(r, before->withdrawn, now->withdrawn)
               ?: note_withdrawals(r, now->withdrawn, before->withdrawn);
}

bool revisions_are_full(const struct revisions *r) { return r->events >= ROUND_EVENTS_MAX; }

bool revisions_are_due(const struct revisions *r)
{
    return r->events > 0 || r->all_from_ns != UINT64_MAX;
}

/* --- a pass ----------------------------------------------------------------------------------- */

static uint64_t digest_of(const struct bar_out *b)
{
    const __int128 value[] = { b->open,        b->high,   b->low,
                               b->close,       b->vwap,   (__int128)b->volume.whole,
                               b->volume.part, b->trades, b->has_open_close + 2 * b->has_high_low };

    return XXH3_64bits(value, sizeof value);
}

static int by_symbol_and_time(const void *a, const void *b)
{
    const struct old_bar *x = a, *y = b;

    return COMPARE(x->symbol, y->symbol) ?: COMPARE(x->time_ns, y->time_ns);
}

static int refuse_size(struct round *round)
{
    round->is_too_large = true;
    return -E2BIG;
}

/* The receiver cannot end a round, so its wish to do so is ignored. */
static int give(struct round *round, struct bar_out bar, enum bar_state state)
{
    bar.state = state;
    const int e = ++round->given > ROUND_BARS_MAX ? refuse_size(round)
                                                  : round->sink->bar(round->sink->arg, &bar, 1);

    return MIN(e, 0);
}

static int keep_old(struct round *round, const struct bar_out *bar, uint32_t symbol)
{
    if (round->olds == PASS_BARS_MAX)
        return refuse_size(round);
    if (!ALLOC_GROW(round->old, round->old_room, round->olds + 1))
        return -ENOMEM;
    round->old[round->olds++] = (struct old_bar){ bar->time_ns, digest_of(bar), symbol, false };
    return 0;
}

static int compare_new(struct round *round, const struct bar_out *bar, uint32_t symbol)
{
    const struct old_bar key = { .time_ns = bar->time_ns, .symbol = symbol };
    const enum bar_state state =
        revisions_take_state(round->r, bar, round->before->clock_ns, round->now->clock_ns);
    struct old_bar *old =
        round->olds > 0 ? bsearch(&key, round->old, round->olds, sizeof key, by_symbol_and_time)
                        : NULL;

    if (old != NULL)
        old->stays = true;
    return old == NULL || old->digest != digest_of(bar) || state == BAR_CLOSED
               ? give(round, *bar, state)
               : 0;
}

/* The pass for all symbols comes last, and leaves out those that have had their own. */
static int on_bars(void *arg, const struct bar_out *bar, uint32_t n)
{
    struct round *round = arg;
    const bool is_old = round->pass.withdrawn == &round->before->withdrawn;
    int e = budget_check(0);

    for (const struct bar_out *b = bar; e == 0 && b < bar + n; b++) {
        const int64_t symbol = find_symbol(round->r, b->symbol, b->symbol_bytes);

        if (symbol < 0)
            return (int)symbol;
        if (!round->r->change[symbol].is_asked)
            e = (is_old ? keep_old : compare_new)(round, b, (uint32_t)symbol);
    }
    return e;
}

static void on_cold(void *arg)
{
    const struct answer_sink *sink = ((const struct round *)arg)->sink;

    sink->on_cold(sink->arg);
}

/* Asks for the bars that events from from_ns on can change. symbols: NULL for all of the query. */
static int ask(struct round *round, const struct bars_view *view, const struct watch_list *symbols,
               uint64_t from_ns)
{
    const struct answer_sink sink = { .arg = round, .bar = on_bars, .on_cold = on_cold };
    struct live_query *whole = round->r->query, *q = &round->pass;

    *q = (struct live_query){ .calendars = whole->calendars,
                              .bars_setting = whole->bars_setting,
                              .watch = symbols != NULL ? *symbols : whole->watch,
                              .request = whole->request,
                              .end.last_index = round->log->last(round->log->arg),
                              .history = whole->history,
                              .withdrawn = &view->withdrawn };
    q->request.as_of_index = view->index;
    q->request.symbols_count = symbols != NULL ? 0 : q->request.symbols_count;
    from_ns = earlier(from_ns, round->r->reach_ns);
    if (from_ns > q->request.from_ns) {
        q->request.from_ns = from_ns;
        q->request.from_date = 0;
    }
    live_query_slice(q, round->log, round->parts, round->stop, &sink);
    live_query_rest(q);
    whole->end.bar_warnings |= q->end.bar_warnings;
    whole->end.has_misfits |= q->end.has_misfits;
    memcpy(whole->error, q->error, sizeof whole->error);
    return q->result ?: q->end.late ? refuse_size(round) : 0;
}

static int run_pass(struct round *round, const struct watch_list *symbols, uint64_t from_ns)
{
    round->olds = 0;
    int e = ask(round, round->before, symbols, from_ns);

    if (round->olds > 0)
        qsort(round->old, round->olds, sizeof *round->old, by_symbol_and_time);
    e = e ?: ask(round, round->now, symbols, from_ns);
    for (uint32_t i = 0; e == 0 && i < round->olds; i++) {
        const struct name *symbol = &round->r->symbols.at[round->old[i].symbol];
        const struct bar_out gone = { .time_ns = round->old[i].time_ns,
                                      .symbol = symbol->text,
                                      .symbol_bytes = symbol->bytes };

        e = round->old[i].stays ? 0 : give(round, gone, BAR_REMOVED);
    }
    return e;
}

/* --- a round ---------------------------------------------------------------------------------- */

static bool awaits_pass(const struct revisions *r, uint32_t symbol)
{
    return !r->change[symbol].is_asked && r->change[symbol].from_ns < r->all_from_ns;
}

/* Runs a pass for the symbol with the earliest change, and for those whose changes begin soon
 * after. Returns 1 if no symbol needs that. */
static int pass_earliest(struct round *round, uint64_t grid_ns)
{
    struct revisions *r = round->r;
    const uint64_t length_ns = (uint64_t)r->periods.length_s * NS_PER_S;
    struct watch_list symbols = { 0 };
    uint64_t from_ns = UINT64_MAX;
    int e = 0;

    for (uint32_t i = 0; i < r->symbols.n; i++)
        from_ns = awaits_pass(r, i) ? MIN(from_ns, r->change[i].from_ns) : from_ns;
    if (from_ns == UINT64_MAX)
        return 1;
    const uint64_t periods = (r->newest_ns - from_ns + r->reach_ns + grid_ns) / length_ns + 1;
    const uint64_t symbols_max = MIN(PASS_BARS_MAX / 2 / periods + 1, WATCH_LIST_MAX);

    for (uint32_t i = 0; e == 0 && i < r->symbols.n && symbols.n < symbols_max; i++)
        if (awaits_pass(r, i) && (r->change[i].from_ns - from_ns) / length_ns < PASS_PERIODS)
            e = watch_list_add(&symbols, r->symbols.at[i].text, r->symbols.at[i].bytes);
    watch_list_sort(&symbols);
    e = e ?: run_pass(round, &symbols, from_ns - from_ns % grid_ns);
    for (uint32_t i = 0; e == 0 && i < r->symbols.n; i++)
        r->change[i].is_asked |=
            watch_list_has(&symbols, r->symbols.at[i].text, r->symbols.at[i].bytes);
    watch_list_fini(&symbols);
    return e;
}

static int run_round(struct round *round)
{
    struct revisions *r = round->r;
    struct choices choices = { .setting = r->query->bars_setting, .error = r->query->error };
    int e = r->query->request.sources_count == 0 ? choices_read(&choices) : 0;
    /* With trades.prefer, one trade can overrule a source for its whole day. */
    const uint64_t grid_ns = choices.chosen.prefer[0] != '\0' ? DAY_NS : 1;

    while (e == 0)
        e = pass_earliest(round, grid_ns);
    if (e > 0 && r->all_from_ns != UINT64_MAX)
        e = run_pass(round, NULL, r->all_from_ns - r->all_from_ns % grid_ns);
    if (round->is_too_large)
        return text_refuse(r->query->error, ANSWER_ERROR_BYTES,
                           "too many bars may have changed at once: follow again from the "
                           "beginning, with a shorter range or fewer symbols");
    return MIN(e, 0);
}

void revisions_give(struct revisions *r, const struct bars_view *before,
                    const struct bars_view *now, const struct record_source *log,
                    struct parts *parts, const _Atomic bool *stop, const struct answer_sink *sink)
{
    struct round round = {
        .r = r, .before = before, .now = now, .log = log, .parts = parts, .stop = stop, .sink = sink
    };

    r->query->result = run_round(&round);
    free(round.old);
    forget_changes(r);
}
