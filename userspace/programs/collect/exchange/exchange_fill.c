/*
 * exchange_fill.c - chooses the missing trades to ask for, and judges the answers.
 *
 * A number without a trade closes its gap only on evidence from a wholly readable answer. Either
 * the answer has the number in a record that the mapping skips. Or the description has fill_skips,
 * and the number lies between two neighbouring records of an answer that is in order.
 */
#include "collect/exchange/exchange.h"

#include "base/text.h"
#include "query/index/format/fields.h"

#define SKIPPED_MAX 1000u /* numbers in a row; a wider hole is more likely a fault of the answer */
#define SKEW_NS     NS_PER_S /* between our clock and the exchange's */

#define EXPIRING_NS (120 * NS_PER_S) /* trades that expire within this time are fetched first */
#define HURRIES_MAX 100u
#define HURRY_MS    200u

struct asked {
    uint64_t first, last;
};

struct record {
    uint64_t number;
    uint64_t time_ns; /* 0: it is skipped */
};

/* The records of an answer, in its order. */
struct survey {
    struct exchange_stream *stream;
    struct record *record;
    size_t records, room;
    bool has_stranger; /* a record without a number, or of another symbol */
    uint64_t lowest, highest;
};

/* Only a trade on each side shows that the first or the last number of a gap is none. */
uint64_t exchange_fill_margin(const struct exchange_keys *k)
{
    return k->fill_skips && k->fill_max > 2;
}

/* Returns the lowest range that ends at or after this number, or NULL. */
static struct asked *asked_from(const struct rest_symbol *r, uint64_t number)
{
    struct asked *all = (void *)r->asked.at, *lowest = NULL;

    for (size_t i = 0; i < r->asked.bytes / sizeof *all; i++)
        if (all[i].last >= number && (lowest == NULL || all[i].first < lowest->first))
            lowest = &all[i];
    return lowest;
}

static void asked_add(const struct exchange_stream *s, uint64_t first, uint64_t last)
{
    struct rest_symbol *r = &s->symbol->rest;
    struct asked *before = first > 0 ? asked_from(r, first - 1) : NULL;

    assert(first <= last);
    if (r->asked.bytes == 0)
        r->forget_ns = s->line->channel->exchange->now_ns + EXCHANGE_RETRY_NS;
    if (before != NULL && before->last == first - 1)
        before->last = last;
    else
        buffer_put(&r->asked, &(struct asked){ first, last }, sizeof(struct asked));
}

/* Returns the gap's first run of numbers that were not asked for. It begins at UINT64_MAX if there
 * is none. */
static struct fill_range gap_rest(const struct rest_symbol *r, uint64_t first, uint64_t last)
{
    for (;;) {
        const struct asked *a = asked_from(r, first);

        if (a == NULL)
            return (struct fill_range){ first, .gap_last = last };
        if (a->first > first)
            return (struct fill_range){ first, .gap_last = MIN(last, a->first - 1) };
        if (a->last >= last)
            return (struct fill_range){ .first = UINT64_MAX };
        first = a->last + 1;
    }
}

/* Returns how many missing trades one request can fetch. */
static uint64_t request_trades_max(const struct exchange_keys *k)
{
    return k->fill_max - 2 * exchange_fill_margin(k);
}

/* Finds the gap's trades that the exchange still returns and that were not requested. Returns how
 * long the first one stays available at the symbol's pace since the gap began, or UINT64_MAX. */
static uint64_t time_left_ns(const struct exchange_stream *s, const struct expiring_gap *gap,
                             struct fill_range *ret)
{
    const struct exchange_keys *k = &s->line->channel->keys;
    const struct rest_symbol *r = &s->symbol->rest;
    const uint64_t expired = r->newest - MIN(r->newest, k->fill_recent);
    uint64_t left_ns;

    if (gap->first > gap->last || gap->last <= expired || gap->last >= r->newest)
        return UINT64_MAX;
    struct fill_range rest = gap_rest(r, MAX(gap->first, expired + 1), gap->last);
    const uint64_t trade_ns =
        (r->newest_ns - MIN(gap->from_ns, r->newest_ns)) / (r->newest - gap->first);

    if (rest.first == UINT64_MAX ||
        __builtin_mul_overflow(k->fill_recent - (r->newest - rest.first), trade_ns, &left_ns))
        return UINT64_MAX;
    rest.last = rest.first + MIN(rest.gap_last - rest.first, request_trades_max(k) - 1);
    rest.is_expiring = true;
    *ret = rest;
    return left_ns;
}

/* Remembers a gap that expires soon, unless an earlier gap of the symbol is still waiting. */
static void expiring_offer(const struct exchange_stream *s, struct expiring_gap gap)
{
    struct expiring_gap *kept = &s->symbol->rest.expiring;
    struct fill_range unused;

    if (time_left_ns(s, &gap, &unused) < EXPIRING_NS &&
        (gap.first < kept->first || time_left_ns(s, kept, &unused) == UINT64_MAX))
        *kept = gap;
}

uint64_t exchange_fill_expiring(const struct exchange_stream *s, struct fill_range *ret)
{
    struct expiring_gap *gap = &s->symbol->rest.expiring;
    const uint64_t left_ns = time_left_ns(s, gap, ret);

    if (left_ns == UINT64_MAX)
        *gap = (struct expiring_gap){ 0 };
    return left_ns;
}

/* The first trade after a reconnect shows the gap several seconds before the cluster reports it.
 * During a renewal, the old connection may still deliver the trades in between. */
void exchange_fill_note(const struct exchange_stream *s, uint64_t number, uint64_t time_ns)
{
    struct rest_symbol *r = &s->symbol->rest;

    if (s->line->channel->keys.fill_recent == 0)
        return;
    const struct expiring_gap gap = { r->newest + 1, number - 1, r->newest_ns };
    const bool has_reconnected = r->newest != 0 && s->range.last == 0 && s->line->link->old == NULL;

    r->newest = number;
    r->newest_ns = time_ns;
    if (has_reconnected)
        expiring_offer(s, gap);
}

/* The response to a report has one random page of gaps. After a restart only the cluster knows the
 * gaps, so the feed reports more often for a while if they fill a page. */
static void pages_hurry(struct exchange *x)
{
    struct exchange_rest *r = &x->rest;

    if ((r->hurries == 0 && r->gaps.n < FEED_REPORT_GAPS) || r->hurries == HURRIES_MAX ||
        !exchange_has_passed(x, r->hurried_ns, HURRY_MS))
        return;
    r->hurries++;
    r->hurried_ns = x->now_ns;
    feed_hurry(x->feed);
}

void exchange_fill_follow(struct exchange *x)
{
    const struct exchange_channel *c = &x->channel[CHANNEL_TRADES];
    const bool can_expire = c->keys.fill_recent != 0 && c->has_events;
    struct feed_gaps *gaps = &x->rest.gaps;
    const bool has_page = feed_gaps_take(x->feed, gaps);

    for (size_t i = 0; has_page && i < x->symbols; i++) {
        const struct exchange_stream *s = exchange_stream_of(x->symbol[i], CHANNEL_TRADES);

        x->symbol[i]->rest.may_have_gap = true;
        if (!can_expire || s == NULL)
            continue;
        for (const struct feed_range *g = gaps->gap; g < gaps->gap + gaps->n; g++)
            if (strcmp(g->stream, s->range.stream) == 0)
                expiring_offer(s, (struct expiring_gap){ g->first, g->last, g->from_ns });
    }
    if (can_expire)
        pages_hurry(x);
}

bool exchange_fill_choose(const struct exchange_stream *s, struct fill_range *ret)
{
    const struct exchange_channel *c = s->line->channel;
    const struct feed_gaps *gaps = &c->exchange->rest.gaps;
    const uint64_t most = request_trades_max(&c->keys);
    struct rest_symbol *r = &s->symbol->rest;
    struct fill_range lowest = { .first = UINT64_MAX };
    const struct stream_debt *d = &s->symbol->debt[c->kind];

    if (d->state == DEBT_SEARCHING) {
        assert(d->lowest > 1);
        *ret = (struct fill_range){ d->lowest - MIN(most, d->lowest - 1), d->lowest - 1,
                                    d->lowest - 1, .is_search = true };
        return true;
    }
    if (!r->may_have_gap)
        return false;
    for (const struct feed_range *g = gaps->gap; g < gaps->gap + gaps->n; g++) {
        if (g->first > g->last || strcmp(g->stream, s->range.stream) != 0)
            continue;
        const struct fill_range rest = gap_rest(r, g->first, g->last);

        if (rest.first < lowest.first)
            lowest = rest;
    }
    if (lowest.first == UINT64_MAX) {
        r->may_have_gap = false;
        if (c->exchange->now_ns >= r->forget_ns)
            buffer_reset(&r->asked);
        return false;
    }
    assert(most > 0 && lowest.first <= lowest.gap_last);
    lowest.last = lowest.first + MIN(lowest.gap_last - lowest.first, most - 1);
    *ret = lowest;
    return true;
}

/* An exchange may lack only the older trades, so this gives up half of the gap's rest, too. */
void exchange_fill_give_up(const struct exchange_stream *s, const struct fill_range *range)
{
    if (range->is_search)
        exchange_debt_settle(s, false);
    else
        asked_add(s, range->first, range->last + (range->gap_last - range->last) / 2);
}

/* Its number is 0 unless it is a trade of the symbol, or a skipped record with a number. */
static struct record record_read(const struct exchange_stream *s, const struct mapped *m)
{
    const struct exchange_channel *c = s->line->channel;
    struct record r = { 0 };
    struct index_fields f;

    if (m->kind == MAPPED_SKIPPED) {
        const struct value v =
            mapper_member(c->exchange->mapper, c->keys.fill_number ?: c->keys.number);

        return text_uint64(v.text, v.bytes, &r.number) == 0 ? r : (struct record){ 0 };
    }
    if (m->kind != MAPPED_EVENT)
        return r;
    index_fields_read(&f, m->event, m->bytes);
    if (f.which != sluice_v1_Event_trade_tag || f.time == NULL ||
        exchange_symbol_find(c->exchange, (const char *)f.symbol, f.symbol_bytes) != s->symbol)
        return r;
    memcpy(&r.time_ns, f.time, sizeof r.time_ns);
    r.number = r.time_ns != 0 ? f.number[sluice_v1_Trade_sequence_tag] : 0;
    return r;
}

static int on_record(void *survey, const struct mapped *m)
{
    struct survey *v = survey;
    const struct record r = record_read(v->stream, m);
    const bool has_room = ALLOC_GROW(v->record, v->room, v->records + 1);

    if (r.number == 0 || !has_room) {
        v->has_stranger = true;
        return 0;
    }
    v->record[v->records++] = r;
    v->lowest = MIN(v->lowest, r.number);
    v->highest = MAX(v->highest, r.number);
    return 0;
}

static void survey_make(struct survey *v, const char *text, size_t bytes)
{
    const struct exchange_channel *c = v->stream->line->channel;
    struct exchange *x = c->exchange;
    struct mapping_context context = feed_mapping_context(x->feed);
    struct mapping_fault fault;

    context.symbol = v->stream->symbol->name;
    context.take = on_record;
    context.take_arg = v;
    if (mapper_begin(x->mapper, c->fill_mapping ?: c->mapping, &context, &fault) < 0)
        return;
    (void)mapper_object(x->mapper, text, bytes, NULL, 1);
    (void)mapper_end(x->mapper);
}

static bool survey_is_in_order(const struct survey *v)
{
    size_t rises = 0, falls = 0;

    for (size_t i = 1; i < v->records; i++) {
        rises += v->record[i].number > v->record[i - 1].number;
        falls += v->record[i].number < v->record[i - 1].number;
    }
    return MAX(rises, falls) + 1 == v->records;
}

static void numbers_close(const struct exchange_stream *s, uint64_t first, uint64_t last,
                          uint64_t time_ns)
{
    struct exchange *x = s->line->channel->exchange;
    struct feed_range r = { .only_closes = true,
                            .first = MAX(first, x->rest.first),
                            .last = MIN(last, x->rest.last),
                            .from_ns = time_ns,
                            .to_ns = time_ns };

    strcpy(r.stream, s->range.stream);
    if (r.first <= r.last)
        feed_cover(x->feed, &r);
}

/* Covers only the numbers that are no trades, so a trade that the cluster refuses stays a gap. The
 * time of a range becomes the bound of the gaps beside it, so it is that of a trade near by. */
static void blanks_close(const struct survey *v)
{
    const struct exchange_stream *s = v->stream;
    const bool proves_holes =
        s->line->channel->keys.fill_skips && !v->has_stranger && survey_is_in_order(v);
    uint64_t time_ns = s->range.to_ns ?: clock_unix_ns();

    for (size_t i = v->records; i > 0; i--)
        if (v->record[i - 1].time_ns != 0)
            time_ns = v->record[i - 1].time_ns;
    for (size_t i = 0; i < v->records; i++) {
        const struct record *r = &v->record[i], *before = i > 0 ? r - 1 : r;
        const uint64_t low = MIN(before->number, r->number), high = MAX(before->number, r->number);

        if (proves_holes && high - low > 1 && high - low - 1 <= SKIPPED_MAX)
            numbers_close(s, low + 1, high - 1, time_ns);
        if (r->time_ns == 0)
            numbers_close(s, r->number, r->number, time_ns);
        else
            time_ns = r->time_ns;
    }
}

/* Reports the trades between the first subscription and the first stored trade as missing, so they
 * are fetched like any others. The search goes on until an answer reaches back to an older trade.
 * Returns false if the answer has no earlier number. */
static bool search_take(struct exchange_stream *s, const char *text, size_t bytes)
{
    struct stream_debt *d = &s->symbol->debt[CHANNEL_TRADES];
    struct survey v = { s, .lowest = UINT64_MAX };
    uint64_t older = 0, earliest_ns = d->first_unix_ns;

    survey_make(&v, text, bytes);
    for (size_t i = 0; i < v.records; i++) {
        const struct record *r = &v.record[i];

        earliest_ns = MIN(earliest_ns, r->time_ns ?: earliest_ns);
        if (r->number < d->lowest && r->time_ns != 0 && r->time_ns / NS_PER_MS < d->since_ms)
            older = MAX(older, r->number);
    }
    free(v.record);
    if (v.lowest >= d->lowest)
        return false;
    const uint64_t first = older != 0 ? older + 1 : v.lowest;

    exchange_debt_miss(s, first, d->lowest - 1, older != 0 ? 0 : earliest_ns);
    d->is_interrupted |= first < d->lowest;
    d->lowest = first;
    if (older != 0 || first == 1)
        exchange_debt_settle(s, true);
    return true;
}

void exchange_latest_take(struct exchange_stream *s, const char *text, size_t bytes)
{
    struct stream_watch *w = exchange_watch_of(s);
    const uint64_t since_ns = exchange_to_unix_ns(s->line->channel->exchange, w->since_ns);
    struct survey v = { s, .lowest = UINT64_MAX };

    if (!exchange_debt_wants_latest(s))
        return;
    survey_make(&v, text, bytes);
    for (size_t i = 0; i < v.records; i++) {
        s->symbol->is_known = true;
        if (v.record[i].time_ns > since_ns + SKEW_NS)
            w->due_ns = w->due_ns ?: s->line->channel->exchange->now_ns;
    }
    free(v.record);
}

bool exchange_fill_take(struct exchange_stream *s, const struct fill_range *range, const char *text,
                        size_t bytes)
{
    struct exchange *x = s->line->channel->exchange;
    struct survey v = { s, .lowest = UINT64_MAX };

    assert(!s->range.is_time && range->first <= range->last && range->last <= range->gap_last);
    if (range->is_search)
        return search_take(s, text, bytes);
    x->rest.first = range->first;
    x->rest.last = range->last;
    const bool is_read = exchange_answer(s, text, bytes);

    if (!is_read)
        return false;
    survey_make(&v, text, bytes);
    blanks_close(&v);
    free(v.record);
    if (v.lowest > range->last)
        exchange_fill_give_up(s, range);
    else if (v.highest < range->first)
        return false; /* the REST API is behind the stream */
    else              /* the numbers beyond a short answer keep their turn */
        asked_add(s, MAX(v.lowest, range->first), MIN(v.highest, range->last));
    return true;
}
