/*
 * query_model.c - selects events by a plain search, and compares the answers of queries with them.
 */
#include <errno.h>
#include <fcntl.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <cmocka.h>

#include "base/clock.h"
#include "query/index/format/fields.h"
#include "query/index/make.h"
#include "query/engine/fetch.h"
#include "event/event_view.h"
#include "query/engine/query.h"
#include "tests/lib/archive_rig.h"
#include "tests/lib/event_history.h"
#include "tests/lib/query_model.h"

int model_begin(void **state)
{
    struct rig *r = calloc(1, sizeof *r);

    archive_rig_begin();
    r->h = event_history_open();
    r->wanted = calloc(EVENTS, sizeof *r->wanted);
    *state = r;
    return 0;
}

int model_end(void **state)
{
    struct rig *r = *state;

    parts_close(r->parts);
    event_history_close(r->h);
    archive_rig_end();
    free(r->wanted);
    free(r->score);
    free(r);
    return 0;
}

/* --- risk scores ------------------------------------------------------------------------------ */

static size_t score_segment(struct rig *r, struct risk *risk, const struct sealed_segment *s,
                            bool tail, size_t n)
{
    uint8_t scores[BLOCK_EVENTS_MAX];
    struct log_record record;
    struct sealed_walk w;
    const void *payload;
    uint64_t offset;

    assert_int_equal(sealed_walk_open(&w, r->h->fd, s, tail), 0);
    while (sealed_walk_next(&w, &record, &payload, &offset) == 1) {
        assert_int_equal(risk_take(risk, &record, payload, scores), 0);
        for (uint32_t slot = 0; n < r->h->n && r->h->at[n].index == record.index; slot++)
            r->score[n++] = scores[slot];
    }
    sealed_walk_close(&w);
    return n;
}

void model_write_history(struct rig *r, uint64_t seed)
{
    struct sealed_segment tail;
    struct risk *risk;
    size_t n = 0;

    event_history_write_open(r->h, seed, EVENTS, SYMBOLS);
    r->score = calloc(EVENTS, 1);
    assert_int_equal(risk_open(&risk, 1, NULL), 0);
    for (size_t i = 0; i < r->h->list.n; i++)
        n = score_segment(r, risk, &r->h->list.at[i], false, n);
    tail = r->h->list.tail;
    tail.next = UINT64_MAX;
    assert_int_equal(score_segment(r, risk, &tail, true, n), r->h->n);
    risk_close(risk);
}

static void expect_score(const struct event_out *event, unsigned score)
{
    static struct event_view view;
    char text[8];
    struct value v;

    assert_int_equal(event_view_init(&view, event->event, event->event_bytes, event->enrichment,
                                     event->enrichment_bytes, NULL),
                     0);
    v = event_value(&view, (unsigned)event_member_find("risk", 4));
    assert_int_equal(v.kind == VALUE_NUMBER, score != RISK_UNKNOWN);
    if (score == RISK_UNKNOWN)
        return;
    assert_int_equal(snprintf(text, sizeof text, "%u", score), v.bytes);
    assert_memory_equal(text, v.text, v.bytes);
}

/* --- the model -------------------------------------------------------------------------------- */

static bool is_among(const struct query_name *name, unsigned n, const char *text)
{
    bool found = n == 0;

    for (unsigned i = 0; i < n; i++)
        found |= strcmp(name[i].text, text) == 0;
    return found;
}

static bool is_even(const struct event_log_event *e) { return e->price % 2 == 0; }

/* When the log took this record. */
uint64_t model_record_ns(uint64_t index) { return 1700000000 * NS_PER_S + (index - 1) * NS_PER_MS; }

static bool is_wanted(const struct query *q, const struct event_known *k)
{
    if (q->expiry != NULL &&
        !expiry_sees(q->expiry, k->index, model_record_ns(k->index), k->e.type))
        return false;
    for (uint32_t i = 0; i < withdrawn_count(query_withdrawn(q)); i++) {
        const struct withdrawal *w = &q->expiry->withdrawn->at[i];

        if (k->index >= w->first && k->index <= w->last && strcmp(k->source, w->source) == 0 &&
            (w->scope.types == 0 || w->scope.type[0] == k->e.type) &&
            (!w->scope.by_symbol || strcmp(k->symbol, w->scope.symbol) == 0) &&
            k->e.time_ns >= w->scope.from_ns &&
            (w->scope.to_ns == 0 || k->e.time_ns < w->scope.to_ns))
            return false;
    }
    return is_among(q->symbol, q->symbols, k->symbol) &&
           is_among(q->source, q->sources, k->source) &&
           (q->types == 0 || q->type[0] == k->e.type) && k->e.time_ns >= q->from_ns &&
           k->e.time_ns < q->to_ns && k->index <= q->last && (q->match == NULL || is_even(&k->e));
}

static void select_in_log_order(struct rig *r, const struct query *q)
{
    r->n = r->at = 0;
    for (size_t i = 0; i < r->h->n; i++)
        if (is_wanted(q, &r->h->at[i]))
            r->wanted[r->n++] = &r->h->at[i];
}

void model_select_events(struct rig *r, const struct query *q)
{
    select_in_log_order(r, q);
    qsort(r->wanted, r->n, sizeof *r->wanted, event_known_by_time);
}

/* The same from the event's bytes. */
int model_match_even(void *arg, const struct event_out *event)
{
    const struct event_history *h = arg;

    for (size_t i = 0; i < h->n; i++)
        if (h->at[i].index == event->index && h->at[i].slot == event->slot)
            return is_even(&h->at[i].e);
    return -EBADMSG;
}

/* Events of one type may have expired to another place of the log than those of the others. */
static const struct expiry *any_expiry(const struct rig *r, struct sample_random *s)
{
    static struct expiry x;

    x = (struct expiry){ .first = sample_below(s, 3) == 0 ? r->h->at[sample_below(s, r->h->n)].index
                                                          : 0 };
    for (unsigned t = 1; t <= 2; t++)
        if (sample_below(s, 3) > 0)
            x.since_ns[t] = model_record_ns(r->h->at[sample_below(s, r->h->n)].index);
    x.since_ns_max = x.since_ns[1] > x.since_ns[2] ? x.since_ns[1] : x.since_ns[2];
    return &x;
}

/* Each condition is that of an event, so that bounds fall on timestamps. */
static struct withdrawal_scope any_scope(const struct rig *r, struct sample_random *s)
{
    const struct event_known *a = &r->h->at[sample_below(s, r->h->n)],
                             *b = &r->h->at[sample_below(s, r->h->n)];
    struct withdrawal_scope scope = { .type = { (uint8_t)a->e.type } };

    scope.types = sample_below(s, 3) == 0;
    scope.by_symbol = sample_below(s, 3) == 0;
    strcpy(scope.symbol, a->symbol);
    if (sample_below(s, 3) == 0)
        scope.from_ns = a->e.time_ns;
    if (sample_below(s, 3) == 0 && b->e.time_ns > scope.from_ns)
        scope.to_ns = b->e.time_ns;
    return scope;
}

/* Adds one to three withdrawals to the expiry, which may be NULL. */
static const struct expiry *any_withdrawals(const struct rig *r, struct sample_random *s,
                                            const struct expiry *before)
{
    static struct withdrawn *list;
    static struct expiry x;

    free(list);
    list = NULL;
    for (uint32_t n = 1 + (uint32_t)sample_below(s, 3); n > 0; n--) {
        const size_t from = sample_below(s, r->h->n);
        struct withdrawal w = { .first = r->h->at[from].index,
                                .last = r->h->at[from + sample_below(s, r->h->n - from)].index,
                                .number = n };
        sluice_v1_Setting setting;

        w.scope = any_scope(r, s);
        strcpy(w.source, r->h->at[from].source);
        assert_true(withdrawal_to_setting(&w, &setting));
        assert_int_equal(withdrawn_replace(&list, &setting, UINT64_MAX), 0);
    }
    x = before != NULL ? *before : (struct expiry){ 0 };
    x.withdrawn = list;
    return &x;
}

static struct query any_query(struct rig *r, struct sample_random *s)
{
    struct query q = { .to_ns = UINT64_MAX, .last = UINT64_MAX };

    if (sample_below(s, 3) > 0) {
        q.from_ns = START + sample_below(s, 200 * MINUTE);
        q.to_ns = q.from_ns + 1 + sample_below(s, 100 * MINUTE);
    }
    if (sample_below(s, 4) == 0) {
        q.from_ns = q.from_ns / MINUTE * MINUTE;
        q.to_ns = q.to_ns == UINT64_MAX ? q.to_ns : (q.to_ns / MINUTE + 1) * MINUTE;
    }
    for (q.symbols = (unsigned)sample_below(s, 3); q.symbols == 2 && sample_below(s, 2) == 0;)
        q.symbols = 1;
    for (unsigned i = 0; i < q.symbols; i++)
        snprintf(q.symbol[i].text, sizeof q.symbol[i].text, "S%u",
                 (unsigned)(sample_below(s, SYMBOLS / 2) * 2 + i));
    q.sources = (unsigned)sample_below(s, 4) == 0;
    snprintf(q.source[0].text, sizeof q.source[0].text, "feed-%u", (unsigned)sample_below(s, 4));
    q.types = (unsigned)sample_below(s, 3) == 0;
    q.type[0] = (uint8_t)(1 + sample_below(s, 2));
    if (sample_below(s, 5) == 0)
        q.last = r->h->at[sample_below(s, r->h->n)].index;
    if (sample_below(s, 12) == 0) {
        q.match = model_match_even;
        q.match_arg = r->h;
    }
    if (sample_below(s, 3) == 0)
        q.expiry = any_expiry(r, s);
    if (sample_below(s, 3) == 0)
        q.expiry = any_withdrawals(r, s, q.expiry);
    return q;
}

static struct query_place place_of(const struct event_known *k)
{
    return (struct query_place){ .index = k->index, .slot = k->slot, .epoch = EVENT_LOG_EPOCH };
}

/* --- comparisons ------------------------------------------------------------------------------ */

int model_each_forwards(void *arg, const struct event_out *event)
{
    struct rig *r = arg;
    uint8_t bytes[512];

    assert_true(r->at < r->n);
    assert_int_equal(event->index, r->wanted[r->at]->index);
    assert_int_equal(event->slot, r->wanted[r->at]->slot);
    assert_int_equal(event->record_ns, model_record_ns(event->index));
    assert_int_equal(event->event_bytes, event_log_encode(bytes, &r->wanted[r->at]->e));
    assert_memory_equal(event->event, bytes, event->event_bytes);
    expect_score(event, r->score[r->wanted[r->at] - r->h->at]);
    r->at++;
    return 0;
}

static int each_backwards(void *arg, const struct event_out *event)
{
    struct rig *r = arg;

    assert_true(r->at > 0);
    r->at--;
    assert_int_equal(event->index, r->wanted[r->at]->index);
    assert_int_equal(event->slot, r->wanted[r->at]->slot);
    return 0;
}

/* All at once, then page after page. */
void model_expect_events(struct rig *r, const struct query *q, struct sample_random *s)
{
    struct query_place after = { 0 };
    struct query_result result;
    uint64_t limit = 1 + sample_below(s, 500);

    assert_int_equal(query_events(r->parts, q, false, 0, after, model_each_forwards, r, &result),
                     0);
    assert_int_equal(r->at, r->n);
    assert_int_equal(result.events, r->n);
    assert_int_equal(query_events(r->parts, q, true, 0, after, each_backwards, r, &result), 0);
    assert_int_equal(r->at, 0);
    do {
        assert_int_equal(
            query_events(r->parts, q, false, limit, after, model_each_forwards, r, &result), 0);
        assert_int_equal(result.events, r->n - (r->at - result.events) < limit
                                            ? r->n - (r->at - result.events)
                                            : limit);
        if (r->at > 0)
            after = place_of(r->wanted[r->at - 1]);
    } while (result.events == limit);
    assert_int_equal(r->at, r->n);
    if (r->n == 0)
        return;
    r->at = sample_below(s, r->n);
    after = place_of(r->wanted[r->at]);
    assert_int_equal(query_events(r->parts, q, true, 0, after, each_backwards, r, &result), 0);
    assert_int_equal(r->at, 0);
}

/* The same in the order of the log: all, then page after page, then behind any event. */
void model_expect_log_order(struct rig *r, const struct query *q, struct sample_random *s)
{
    struct query_place after = { 0 };
    struct query_result result;
    uint64_t limit = 1 + sample_below(s, 500);

    select_in_log_order(r, q);
    assert_int_equal(query_log_order(r->parts, q, 0, after, model_each_forwards, r, &result), 0);
    assert_int_equal(r->at, r->n);
    assert_int_equal(result.events, r->n);
    r->at = 0;
    do {
        assert_int_equal(
            query_log_order(r->parts, q, limit, after, model_each_forwards, r, &result), 0);
        assert_true(result.events == limit || r->at == r->n);
        if (r->at > 0)
            after = place_of(r->wanted[r->at - 1]);
    } while (result.events == limit);
    assert_int_equal(r->at, r->n);
    if (r->n == 0)
        return;
    r->at = sample_below(s, r->n);
    after = place_of(r->wanted[r->at++]);
    assert_int_equal(query_log_order(r->parts, q, 0, after, model_each_forwards, r, &result), 0);
    assert_int_equal(r->at, r->n);
    after.epoch++; /* a failover has put another event there */
    assert_int_equal(query_log_order(r->parts, q, 0, after, model_each_forwards, r, &result),
                     -ENOENT);
}

static bool is_in_group(const struct event_known *k, enum query_group group,
                        const struct query_count *c)
{
    switch (group) {
    case GROUP_TYPE:
        return k->e.type == c->type;
    case GROUP_SYMBOL:
        return strcmp(k->symbol, c->name.text) == 0;
    case GROUP_SOURCE:
        return strcmp(k->source, c->name.text) == 0;
    case GROUP_MINUTE:
        return k->e.time_ns / MINUTE == c->minute;
    default:
        return true;
    }
}

void model_expect_counts(struct rig *r, const struct query *q, enum query_group group)
{
    struct query_count *groups;
    struct query_result result;
    uint64_t sum = 0;
    size_t n;

    assert_int_equal(query_counts(r->parts, q, group, &groups, &n, &result), 0);
    for (size_t g = 0; g < n; g++) {
        uint64_t events = 0;

        for (size_t i = 0; i < r->n; i++)
            events += is_in_group(r->wanted[i], group, &groups[g]);
        assert_int_equal(groups[g].events, events);
        sum += events;
        if (g > 0)
            assert_true(group == GROUP_MINUTE ? groups[g].minute > groups[g - 1].minute
                                              : groups[g].events <= groups[g - 1].events);
    }
    assert_int_equal(sum, r->n);
    assert_int_equal(result.events, r->n);
    free(groups);
}

struct expecting {
    const struct rig *rig;
    uint64_t length_ns, trades;
};

static void expect_bar(struct expecting *x, const struct bar_out *bar)
{
    const struct rig *r = x->rig;
    const uint64_t length_ns = x->length_ns;
    __int128 open = 0, high = 0, low = 0, close = 0;
    struct decimal_sum volume = { 0 };
    uint64_t trades = 0;

    for (size_t i = 0; i < r->n; i++) {
        const struct event_known *k = r->wanted[i];
        __int128 price = decimal_of(k->e.price, k->e.price_scale);

        if (k->e.type != 1 || strlen(k->symbol) != bar->symbol_bytes ||
            memcmp(k->symbol, bar->symbol, bar->symbol_bytes) != 0 ||
            k->e.time_ns / length_ns * length_ns != bar->time_ns)
            continue;
        if (trades++ == 0)
            open = high = low = price;
        high = price > high ? price : high;
        low = price < low ? price : low;
        close = price;
        decimal_add(&volume, k->e.size, k->e.size_scale);
    }
    assert_int_equal(trades, bar->trades);
    assert_true(bar->has_open_close && open == bar->open && close == bar->close);
    assert_true(bar->has_high_low && high == bar->high && low == bar->low);
    assert_true(bar->has_volume && volume.whole == bar->volume.whole &&
                volume.part == bar->volume.part);
    x->trades += trades;
}

static int expect_bars(void *expecting, const struct bar_out *bar, uint32_t n)
{
    for (uint32_t i = 0; i < n; i++)
        expect_bar(expecting, &bar[i]);
    return 0;
}

/* The history's feeds report at the same time, so their bars add up only if they are named. */
static struct query naming_all_feeds(struct query q)
{
    if (q.sources == 0)
        for (; q.sources < 3; q.sources++)
            snprintf(q.source[q.sources].text, sizeof q.source[0].text, "feed-%u", q.sources);
    return q;
}

void model_expect_bars(struct rig *r, const struct query *q, uint64_t minutes)
{
    const sluice_v1_QueryRequest request = { .bar_minutes = (uint32_t)minutes, .bar_zone = "UTC" };
    const struct query named = naming_all_feeds(*q);
    struct expecting x = { r, minutes * MINUTE, 0 };
    const struct bars_wanted wanted = { .request = &request, .each = expect_bars, .arg = &x };
    struct query_result result;
    char error[BARS_ERROR_BYTES];

    assert_int_equal(bars_answer(r->parts, &named, &wanted, &result, error), 0);
    for (size_t i = 0; i < r->n; i++)
        x.trades -= r->wanted[i]->e.type == 1;
    assert_int_equal(x.trades, 0);
}

void model_expect_all(struct rig *r, struct sample_random *s, unsigned queries)
{
    static const uint64_t minutes[] = { 1, 5, 60, 1440 };

    for (unsigned i = 0; i < queries; i++) {
        struct query q = any_query(r, s);

        model_select_events(r, &q);
        model_expect_events(r, &q, s);
        for (int group = GROUP_NONE; group <= GROUP_MINUTE; group++)
            model_expect_counts(r, &q, (enum query_group)group);
        if (q.types == 0 || q.type[0] == 1)
            model_expect_bars(r, &q, minutes[sample_below(s, 4)]);
        model_expect_log_order(r, &q, s);
    }
}

static int ignore_bar(void *arg, const struct bar_out *bar, uint32_t n) { return 0; }

static void fail_at_download(void *arg) { fail_msg("an archived segment is read again"); }

/* Bars scan a local segment if that is quicker than its totals. */
static void expect_totals_are_used(struct rig *r, const struct query *q)
{
    const sluice_v1_QueryRequest request = { .bar_minutes = 1440, .bar_zone = "UTC" };
    struct query named = naming_all_feeds(*q);
    const struct bars_wanted wanted = { .request = &request, .each = ignore_bar };
    struct query_count *groups;
    struct query_result result;
    char error[BARS_ERROR_BYTES];
    size_t n;

    assert_int_equal(query_counts(r->parts, q, GROUP_SYMBOL, &groups, &n, &result), 0);
    assert_int_equal(result.events_read, 0);
    free(groups);
    named.on_cold = fail_at_download;
    assert_int_equal(bars_answer(r->parts, &named, &wanted, &result, error), 0);
}

/* The saver of books counts from the middle of a part. Other queries must not get that result. */
static void count_from_second_segment(struct rig *r, struct query q)
{
    struct query_count *groups;
    struct query_result result;
    size_t n;

    q.first = r->h->list.at[1].first + 1;
    assert_int_equal(query_counts(r->parts, &q, GROUP_SYMBOL, &groups, &n, &result), 0);
    free(groups);
}

void model_expect_cached_totals(struct rig *r, struct sample_random *s, unsigned lists)
{
    while (lists-- > 0) {
        struct query q[6] = { { .to_ns = UINT64_MAX, .last = UINT64_MAX } };
        const struct expiry *x;

        for (unsigned i = 1; i < 6; i++)
            q[i] = any_query(r, s);
        x = any_withdrawals(r, s, NULL);
        for (unsigned i = 0; i < 2 * 6; i++) {
            struct query *asked = &q[i % 6];

            asked->expiry = x;
            count_from_second_segment(r, *asked);
            model_select_events(r, asked);
            model_expect_counts(r, asked, GROUP_SYMBOL);
            model_expect_counts(r, asked, GROUP_SOURCE);
            if (asked->types == 0 || asked->type[0] == 1)
                model_expect_bars(r, asked, 60);
        }
        expect_totals_are_used(r, &q[0]);
    }
}
