/*
 * latest.c - the last trade and quote of each symbol. For the plain question, about all symbols and
 * now, the table stays with the log's parts, and the next query only adds the records since then.
 */
#include "store/market/market_private.h"

#include <errno.h>
#include <stdlib.h>
#include <sys/param.h>

#include "base/clock.h"
#include "proto/event.pb.h"
#include "store/index/format/fields.h"
#include "store/market/standing_trade.h"

#define LOCK_WAIT_NS (10 * NS_PER_MS) /* between two looks at the query's deadline */

struct latest_memo {
    struct last_events table;
    uint64_t history;
    uint64_t last; /* the table is complete up to this record; 0: it is not */
    uint64_t seen; /* it has no event after this one */
};

static uint8_t type_of(enum last_kind kind)
{
    return kind == LAST_TRADE ? sluice_v1_EventType_TRADE : sluice_v1_EventType_QUOTE;
}

static bool is_asked(const struct query *q, enum last_kind kind)
{
    return q->types == 0 || memchr(q->type, type_of(kind), q->types) != NULL;
}

static int by_name(const void *a, const void *b)
{
    const struct name *x = *(const struct name *const *)a, *y = *(const struct name *const *)b;
    const int order = memcmp(x->text, y->text, sizeof x->text);

    return order != 0 ? order : x->bytes - y->bytes;
}

static int list_symbol(struct market *m, const struct query *q, const struct name *name,
                       const struct last_symbol *s)
{
    const struct event_out *trade = &s->last[LAST_TRADE].copy.out;
    const struct event_out *quote = &s->last[LAST_QUOTE].copy.out;
    struct quote_sides *sides = NULL;
    int e = 0;

    if (trade->index != 0 && is_asked(q, LAST_TRADE))
        e = s->amended_ns >= trade->time_ns ? standing_trade_find(m, q, name)
                                            : event_list_add(&m->events, trade);
    if (e == 0 && quote->index != 0 && is_asked(q, LAST_QUOTE))
        e = quote_sides_complete(m, q, &sides, quote, &m->events);
    quote_sides_free(sides);
    return e;
}

static int list_table(struct market *m, const struct query *q, const struct last_events *t)
{
    const struct name **order = malloc((t->names.n + 1ull) * sizeof(struct name *));
    int e = 0;

    if (order == NULL)
        return -ENOMEM;
    for (uint32_t i = 0; i < t->names.n; i++)
        order[i] = &t->names.at[i];
    qsort(order, t->names.n, sizeof(struct name *), by_name);
    for (uint32_t i = 0; e == 0 && i < t->names.n; i++)
        e = list_symbol(m, q, order[i], &t->symbol[order[i] - t->names.at]);
    free(order);
    return e;
}

/* --- any question ----------------------------------------------------------------------------- */

/* A cancel counts even if the pattern does not match it. */
static int matches_or_amends(void *query, const struct event_out *event)
{
    const struct query *q = query;
    struct index_fields f;

    index_fields_read(&f, event->event, event->event_bytes);
    return f.amends ? 1 : q->match(q->match_arg, event);
}

static int search_anew(struct market *m)
{
    struct query asked = *m->query, q = asked;
    struct last_events table = { 0 };
    int e = 0;

    if (q.match != NULL) {
        q.match = matches_or_amends;
        q.match_arg = &asked;
    }
    for (unsigned i = 0; e == 0 && i < q.symbols; i++) {
        const int64_t n = last_events_number(&table, q.symbol[i].text, strlen(q.symbol[i].text));

        e = n < 0 ? (int)n : last_events_want(&table, (uint32_t)n);
    }
    if (e == 0)
        e = market_search(m, &table, &q) ?: list_table(m, &asked, &table);
    last_events_fini(&table);
    return e;
}

/* --- the plain question ----------------------------------------------------------------------- */

static void free_memo(void *data)
{
    last_events_fini(&((struct latest_memo *)data)->table);
    free(data);
}

static bool has_expired(const struct newest *l, const struct expiry *x, unsigned type)
{
    for (; l != NULL && l->copy.out.index != 0; l = l->rival)
        if (!expiry_sees(x, l->copy.out.index, l->copy.out.record_ns, type))
            return true;
    return false;
}

/* The event that replaces an expired one may be anywhere in the log. */
static void forget_expired(struct latest_memo *memo, const struct expiry *x)
{
    for (uint32_t i = 0; x != NULL && i < memo->table.names.n; i++) {
        for (unsigned k = 0; k < LAST_KINDS; k++) {
            if (has_expired(&memo->table.symbol[i].last[k], x, type_of(k))) {
                newest_fini(&memo->table.symbol[i].last[k]);
                memo->last = 0;
            }
        }
    }
}

static int answer_from_memo(struct market *m, struct latest_memo *memo)
{
    struct query asked = *m->query, q = asked;
    int e = 0;

    if (memo->history != q.history) {
        last_events_fini(&memo->table);
        *memo = (struct latest_memo){ .history = q.history };
    }
    forget_expired(memo, q.expiry);
    memo->seen = q.last = asked.last = MAX(q.last, memo->seen); /* another query was quicker */
    q.first = memo->last + 1;
    q.types = 0;
    if (q.first <= q.last)
        e = market_search(m, &memo->table, &q);
    if (e != 0)
        return e;
    memo->last = q.last;
    return list_table(m, &asked, &memo->table);
}

/* Waits for the query that has the memo, which does the work that this one needs, too. */
static int lock_memo(struct market *m, struct parts_memo *memo)
{
    for (;;) {
        const struct timespec until = clock_timespec(clock_unix_ns() + LOCK_WAIT_NS);

        if (pthread_mutex_timedlock(&memo->lock, &until) == 0)
            return 0;
        if (m->query->stop != NULL && *m->query->stop)
            return -ECANCELED;
        m->result->late = m->query->deadline_ns > 0 && clock_monotonic_ns() > m->query->deadline_ns;
        if (m->result->late)
            return 1;
    }
}

int latest_prepare(struct market *m)
{
    const struct query *q = m->query;
    struct parts_memo *memo = parts_memo(m->parts, PARTS_MEMO_LATEST);
    int e;

    if (q->symbols > 0 || q->sources > 0 || q->match != NULL || q->from_ns > 0 ||
        q->to_ns != UINT64_MAX || m->request->as_of_index != 0)
        return search_anew(m);
    e = lock_memo(m, memo);
    if (e != 0)
        return e;
    if (memo->data == NULL) {
        memo->data = calloc(1, sizeof(struct latest_memo));
        memo->free = free_memo;
    }
    e = memo->data != NULL ? answer_from_memo(m, memo->data) : -ENOMEM;
    if (memo->data != NULL &&
        last_events_bytes(&((struct latest_memo *)memo->data)->table) > MARKET_MEMO_BYTES) {
        free_memo(memo->data);
        memo->data = NULL;
    }
    pthread_mutex_unlock(&memo->lock);
    return e;
}
