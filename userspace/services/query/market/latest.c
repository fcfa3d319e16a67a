/*
 * latest.c - the last trade and quote of each symbol. For the plain question, about all symbols and
 * now, the table stays with the log's parts, and the next query only adds the records that it
 * lacks. It begins as the saved one (latest_file.h), and guides the search for other questions.
 *
 * Each of the users' own types has such a table, too, but it is not saved.
 *
 * A cancel, a first one-sided quote or an expiry can make a query read older records once.
 */
#include "query/market/market_private.h"

#include <errno.h>
#include <stdlib.h>
#include <sys/param.h>

#include "base/clock.h"
#include "base/job/budget.h"
#include "query/market/latest_file.h"

#define LOCK_WAIT_NS (10 * NS_PER_MS) /* between two looks at the query's deadline */
#define GUIDE_WAITS  20u /* after so many, a narrower question does without the table */

struct latest_memo {
    struct last_events table;
    uint64_t history;
    uint64_t committed;       /* the highest `last` of a query */
    uint64_t seen;            /* the table has no event after this record */
    uint32_t file_crc;        /* of the file that was tried last */
    struct latest_memo *next; /* that of another own type */
};

static int by_name(const void *a, const void *b)
{
    const struct name *x = *(const struct name *const *)a, *y = *(const struct name *const *)b;

    return memcmp(x->text, y->text, sizeof x->text) ?: x->bytes - y->bytes;
}

static int list_last(struct market *m, const struct last_symbol *symbol, enum last_kind kind)
{
    const struct settled *s = symbol->settled[kind];
    const struct event_out *event = &symbol->last[kind].copy.out;

    if (s != NULL && kind == LAST_QUOTE)
        return quote_sides_join(&m->events, event, &s->event[1].out);
    event = s != NULL ? &s->event[0].out : event;
    return event->index != 0 ? event_list_add(&m->events, event) : 0;
}

static int list_table(struct market *m, const struct query *q, struct last_events *t)
{
    const struct name **order = malloc((t->names.n + 1ull) * sizeof(struct name *));
    int e = 0;

    if (order == NULL)
        return -ENOMEM;
    for (uint32_t i = 0; i < t->names.n; i++)
        order[i] = &t->names.at[i];
    qsort(order, t->names.n, sizeof(struct name *), by_name);
    for (enum last_kind kind = 0; e == 0 && t->own_type == 0 && kind < LAST_KINDS; kind++)
        e = last_events_are_asked(t, q, kind) ? latest_settle(m, q, t, kind) : 0;
    for (uint32_t i = 0; e == 0 && i < t->names.n * LAST_KINDS; i++)
        if (last_events_are_asked(t, q, i % LAST_KINDS))
            e = list_last(m, &t->symbol[order[i / LAST_KINDS] - t->names.at], i % LAST_KINDS);
    free(order);
    return e;
}

/* --- the memo --------------------------------------------------------------------------------- */

static void free_memo(void *data)
{
    for (struct latest_memo *memo = data, *next; memo != NULL; memo = next) {
        next = memo->next;
        last_events_fini(&memo->table);
        free(memo);
    }
}

static size_t memo_bytes(const struct latest_memo *memo)
{
    return memo != NULL ? last_events_bytes(&memo->table) + memo_bytes(memo->next) : 0;
}

/* Returns the memo of the type, which may be new, or NULL without memory. */
static struct latest_memo *find_memo(struct parts_memo *kept, uint8_t own_type)
{
    struct latest_memo *memo = kept->data;

    while (memo != NULL && memo->table.own_type != own_type)
        memo = memo->next;
    if (memo == NULL && (memo = malloc(sizeof *memo)) != NULL) {
        *memo = (struct latest_memo){ .table.own_type = own_type, .next = kept->data };
        kept->data = memo;
        kept->free = free_memo;
    }
    return memo;
}

/* Waits for the query that has the memo, which does the work that this one needs, too. -EBUSY: it
 * has waited so many times. */
static int lock_memo(struct market *m, struct parts_memo *memo, uint64_t waits)
{
    for (; waits > 0; waits--) {
        const struct timespec until = clock_timespec(clock_unix_ns() + LOCK_WAIT_NS);

        if (pthread_mutex_timedlock(&memo->lock, &until) == 0)
            return 0;
        if (m->query->stop != NULL && *m->query->stop)
            return -ECANCELED;
        m->result->late = m->query->deadline_ns > 0 && clock_monotonic_ns() > m->query->deadline_ns;
        if (m->result->late)
            return 1;
    }
    return -EBUSY;
}

static int update_memo(struct market *m, struct latest_memo *memo)
{
    const struct query *q = m->query;
    struct last_events saved = { 0 };
    struct saved_head head;

    if (memo->history != query_history(q)) {
        last_events_fini(&memo->table);
        *memo = (struct latest_memo){ .table = memo->table,
                                      .history = query_history(q),
                                      .next = memo->next };
    }
    memo->committed = MAX(memo->committed, q->last);
    if (memo->table.own_type == 0 && parts_is_owner(m->parts) &&
        saved_peek(m->parts, LATEST_NAME, &head) == 0 && head.crc != memo->file_crc &&
        head.records > latest_file_records(&memo->table)) {
        const uint32_t crc = head.crc;
        const int e = latest_file_load(m->parts, q, &saved, &head);

        if (!budget_is_shortage(e))
            memo->file_crc = crc;
        if (e == 0) {
            last_events_fini(&memo->table);
            memo->table = saved;
            memo->seen = head.last;
        }
    }
    return last_events_expire(&memo->table, m->parts, q);
}

/* --- the questions ---------------------------------------------------------------------------- */

static int search(struct market *m, struct last_events *table, const struct query *q)
{
    struct query_result part = { 0 };
    const int e = last_events_search(table, m->parts, q, &part);

    return market_account(m, &part, e);
}

static int search_anew(struct market *m, struct last_events *table)
{
    return search(m, table, m->query) ?: list_table(m, m->query, table);
}

static int answer_from_memo(struct market *m, struct latest_memo *memo)
{
    struct query asked = *m->query, q = asked;

    memo->seen = q.last = asked.last = MAX(q.last, memo->seen); /* another query was quicker */
    if (memo->table.own_type == 0)
        q.types = 0;
    memo->table.remembers = true;
    return search(m, &memo->table, &q) ?: list_table(m, &asked, &memo->table);
}

static bool is_same(const struct event_out *a, const struct event_out *b)
{
    return a->index == b->index && a->slot == b->slot && a->event_bytes == b->event_bytes &&
           memcmp(a->event, b->event, a->event_bytes) == 0;
}

/* Would the answer be the same without the records after known_last? Those may have one of its
 * events, but also a cancel of a later trade, or the other side of a quote. */
static int check_known(struct market *m, uint8_t own_type)
{
    struct query known = *m->query;
    struct market then = {
        .parts = m->parts, .query = &known, .request = m->request, .result = m->result
    };
    struct last_events table = { .own_type = own_type };
    int e;

    known.last = known.known_last;
    e = search_anew(&then, &table);
    if (e == 0 && then.events.n != m->events.n)
        e = -ENOTUNIQ;
    for (size_t i = 0; e == 0 && i < m->events.n; i++)
        e = is_same(event_list_get(&m->events, i), event_list_get(&then.events, i)) ? 0 : -ENOTUNIQ;
    event_list_fini(&then.events);
    last_events_fini(&table);
    return e;
}

/* Is every event of the answer simply the last of its symbol and kind, and early enough? */
static bool is_surely_known(const struct market *m, const struct last_events *t)
{
    for (size_t i = 0; i < m->events.n; i++)
        if (m->events.event[i].out.index > m->query->known_last)
            return false;
    for (uint32_t i = 0; i < t->names.n * LAST_KINDS; i++)
        if (t->symbol[i / LAST_KINDS].settled[i % LAST_KINDS] != NULL)
            return false;
    return true;
}

int latest_prepare(struct market *m, uint8_t own_type)
{
    const struct query *q = m->query;
    struct parts_memo *kept =
        parts_memo(m->parts, own_type != 0 ? PARTS_MEMO_LATEST_OWN : PARTS_MEMO_LATEST);
    bool is_plain = q->symbols == 0 && q->sources == 0 && q->match == NULL && q->from_ns == 0 &&
                    q->to_ns == UINT64_MAX && m->request->as_of_index == 0;
    struct last_events table = { .own_type = own_type };
    int e = lock_memo(m, kept, is_plain ? UINT64_MAX : GUIDE_WAITS);

    if (e == 0) {
        struct latest_memo *memo = find_memo(kept, own_type);

        e = memo != NULL ? update_memo(m, memo) : -ENOMEM;
        /* After a start, the file may be ahead of what the node knows to be committed. */
        is_plain = is_plain && e == 0 && memo->seen <= memo->committed;
        if (e == 0)
            e = is_plain ? answer_from_memo(m, memo) : last_events_follow(&table, &memo->table, q);
        if (memo_bytes(kept->data) > MARKET_MEMO_BYTES) {
            free_memo(kept->data);
            kept->data = NULL;
        }
        pthread_mutex_unlock(&kept->lock);
    } else if (e == -EBUSY) {
        e = 0;
    }
    if (e == 0 && !is_plain)
        e = search_anew(m, &table);
    if (e == 0 && q->known_last != 0 && q->known_last < q->last && !is_surely_known(m, &table))
        e = check_known(m, own_type);
    last_events_fini(&table);
    return e;
}
