/*
 * latest_file.c - checks, reads and replaces the saved table of last events.
 */
#include "query/market/latest_file.h"

#include <sys/param.h>

#include "base/alloc.h"
#include "base/job/budget.h"
#include "query/market/market_private.h"

#define SYMBOLS_MAX  200000u /* stops a search whose table cannot fit into MARKET_MEMO_BYTES */
#define PARTS_BEHIND 32u     /* the file is written then, however few events they have */
#define IS_NO_GUESS  1u      /* in the PLACE of what is settled; up to release 0.8 that is 0 */

enum {
    KIND,
    FIRST_NS,
    AMENDED_NS,
    PLACE,
    TIME_NS,
    EPOCH,
    INDEX,
    RECORD_NS,
    SLOT,
    ARRIVAL,
    NUMBERS
};

uint64_t latest_file_records(const struct last_events *t)
{
    uint64_t n = 0;

    for (size_t i = 0; i < t->edges; i += 2)
        n += t->edge[i + 1] - t->edge[i];
    return n;
}

/* --- reading ---------------------------------------------------------------------------------- */

static int get_settled(struct settled **at, struct wire *w, const struct event_out *o)
{
    const bool is_second = *at != NULL;
    uint64_t n[4];

    if (!saved_get(w, n, 4))
        return -EILSEQ;
    if (!is_second && (*at = calloc(1, sizeof **at)) == NULL)
        return -ENOMEM;
    (*at)->mark = (struct settled_mark){ n[0], n[1], n[2], n[3] };
    return o->index != 0 ? event_copy_set(&(*at)->event[is_second], o) : 0;
}

/* Up to release 0.8, an unmatched cancel or correction could be taken for the trade that stands. */
static void drop_guess(struct settled **s)
{
    const struct event_out *event = &(*s)->event[0].out;
    struct index_fields f = { .amends = false };

    if (event->index != 0)
        index_fields_of(&f, event);
    if (f.amends)
        settled_free(s);
}

static int get_entry(struct last_events *t, struct wire *w)
{
    const uint8_t *symbol, *enrichment;
    struct event_out o = { 0 };
    uint32_t symbol_bytes;
    uint64_t n[NUMBERS];
    int64_t number;

    if (!saved_get(w, n, NUMBERS) || !wire_bytes(w, &symbol, &symbol_bytes) ||
        !wire_bytes(w, &o.event, &o.event_bytes) ||
        !wire_bytes(w, &enrichment, &o.enrichment_bytes) || n[KIND] >= 2 * LAST_KINDS ||
        (n[INDEX] == 0 ? n[KIND] != LAST_KINDS + LAST_TRADE : o.event_bytes == 0) ||
        symbol_bytes > INDEX_SYMBOL_BYTES || o.event_bytes > UINT16_MAX ||
        o.enrichment_bytes > sizeof o.enrichment)
        return -EILSEQ;
    number = last_events_number(t, symbol, symbol_bytes);
    if (number < 0)
        return (int)number;
    t->symbol[number].first_ns = n[FIRST_NS];
    t->symbol[number].amended_ns = n[AMENDED_NS];
    o.time_ns = n[TIME_NS];
    o.epoch = n[EPOCH];
    o.index = n[INDEX];
    o.record_ns = n[RECORD_NS];
    o.slot = (uint32_t)n[SLOT];
    o.arrival = (uint8_t)n[ARRIVAL];
    memcpy(o.enrichment, enrichment, o.enrichment_bytes);
    if (n[KIND] < LAST_KINDS)
        return newest_append(&t->symbol[number].last[n[KIND]], &o, n[PLACE]);
    struct settled **settled = &t->symbol[number].settled[n[KIND] - LAST_KINDS];
    const int e = get_settled(settled, w, &o);

    if (e == 0 && n[PLACE] != IS_NO_GUESS)
        drop_guess(settled);
    return e;
}

int latest_file_parse(struct last_events *t, const void *body, size_t bytes)
{
    struct wire w = wire_init(body, bytes);
    uint64_t edges;
    int e = 0;

    if (!saved_get(&w, t->since_ns, LAST_KINDS) || !wire_varint(&w, &edges) || edges % 2 != 0 ||
        edges > wire_left(&w))
        e = -EILSEQ;
    else if (!ALLOC_GROW(t->edge, t->edges_room, edges + 1))
        e = -ENOMEM;
    for (; e == 0 && t->edges < edges; t->edges++)
        if (!wire_varint(&w, &t->edge[t->edges]) ||
            (t->edges > 0 && t->edge[t->edges] <= t->edge[t->edges - 1]))
            e = -EILSEQ;
    while (e == 0 && wire_left(&w) > 0)
        e = get_entry(t, &w);
    if (e < 0)
        last_events_fini(t);
    return e;
}

int latest_file_load(struct parts *p, const struct query *q, struct last_events *t,
                     struct saved_head *ret)
{
    struct buffer body = { 0 };
    const int e =
        saved_read(p, LATEST_NAME, q, ret, &body) ?: latest_file_parse(t, body.data, body.bytes);

    buffer_fini(&body);
    return e;
}

/* --- writing ---------------------------------------------------------------------------------- */

static void put_bytes(struct buffer *b, const void *data, size_t bytes)
{
    buffer_put_varint(b, bytes);
    if (bytes > 0)
        buffer_put(b, data, bytes);
}

static void put_entry(struct buffer *b, const struct last_events *t, uint32_t number, unsigned kind,
                      const struct event_out *o, uint64_t place)
{
    const struct last_symbol *s = &t->symbol[number];
    const uint64_t n[NUMBERS] = { kind,     s->first_ns, s->amended_ns, place,   o->time_ns,
                                  o->epoch, o->index,    o->record_ns,  o->slot, o->arrival };

    saved_put(b, n, NUMBERS);
    put_bytes(b, t->names.at[number].text, t->names.at[number].bytes);
    put_bytes(b, o->event, o->event_bytes);
    put_bytes(b, o->enrichment, o->enrichment_bytes);
}

/* Returns the lowest index of its events. */
static uint64_t put_table(struct buffer *b, const struct last_events *t)
{
    uint64_t index_min = UINT64_MAX;

    saved_put(b, t->since_ns, LAST_KINDS);
    buffer_put_varint(b, t->edges);
    saved_put(b, t->edge, t->edges);
    for (uint32_t i = 0; i < t->names.n * LAST_KINDS; i++) {
        const struct last_symbol *s = &t->symbol[i / LAST_KINDS];
        const struct settled *known = s->settled[i % LAST_KINDS];

        for (const struct newest *l = &s->last[i % LAST_KINDS]; l != NULL && l->copy.out.index != 0;
             l = l->rival) {
            put_entry(b, t, i / LAST_KINDS, i % LAST_KINDS, &l->copy.out, l->place);
            index_min = MIN(index_min, l->copy.out.index);
        }
        for (unsigned k = 0; known != NULL && k < 1u + (known->event[1].out.index != 0); k++) {
            const struct settled_mark *m = &known->mark;

            put_entry(b, t, i / LAST_KINDS, LAST_KINDS + i % LAST_KINDS, &known->event[k].out,
                      IS_NO_GUESS);
            saved_put(b, (uint64_t[]){ m->first, m->last, m->index, m->record_ns }, 4);
            index_min = MIN(index_min, m->index);
        }
    }
    return index_min;
}

static bool is_due(const struct latest_saver *s, const struct part_list *list,
                   const struct query *q)
{
    const size_t from = parts_search(list, s->last + 1);
    uint64_t events = 0;

    for (size_t i = from; i < list->n; i++)
        events += list->at[i]->events;
    return s->last == 0 || s->history != query_history(q) || s->index_min < q->expiry->first ||
           events * SAVED_BYTES_FOR_EVENT >= s->bytes || list->n - from >= PARTS_BEHIND;
}

static int settle(struct latest_saver *s, const struct query *q, struct last_events *t,
                  struct query_result *result)
{
    struct market m = { .parts = s->parts, .query = q, .result = result, .downloads = s->frames };
    const int e = latest_settle(&m, q, t, LAST_TRADE) ?: latest_settle(&m, q, t, LAST_QUOTE);

    return MIN(e, 0);
}

/* Saves the events that the search has found, even if the bucket was away and cut it short. */
static int renew(struct latest_saver *s, const struct part_list *list, struct query *q,
                 struct last_events *t, struct buffer *body)
{
    struct saved_head head = { .last = q->last }, old = { 0 };
    const int dir = parts_dir(s->parts);
    const bool is_good = latest_file_load(s->parts, q, t, &old) == 0;
    const uint64_t records = latest_file_records(t), index_min = put_table(body, t);
    struct query_result result = { 0 };
    int e, searched;
    bool is_done;

    s->history = query_history(q);
    s->last = 0;
    if (!is_good) /* it may have events that the log has not */
        (void)saved_remove(dir, LATEST_NAME);
    t->remembers = true;
    t->symbols_max = SYMBOLS_MAX;
    if (saved_anchor(dir, LATEST_NAME, list, head.last, query_withdrawn(q), head.anchor) < 0 ||
        last_events_expire(t, s->parts, q) < 0)
        return -EAGAIN;
    searched = last_events_search(t, s->parts, q, &result);
    s->has_given_up = searched == -E2BIG;
    is_done = searched == 0 && !result.late;
    if (is_done) {
        searched = settle(s, q, t, &result);
        /* A symbol that needs too many downloads would need them again with each try. */
        is_done = searched == -ECANCELED ? t->settlings == 0 : searched == 0 && !result.late;
    }
    s->has_given_up |= last_events_bytes(t) > MARKET_MEMO_BYTES;
    if (s->has_given_up)
        return saved_remove(dir, LATEST_NAME);
    if (budget_is_shortage(searched))
        return searched;
    buffer_reset(body);
    s->index_min = put_table(body, t);
    s->bytes = body->bytes;
    head.records = latest_file_records(t);
    if ((head.records != records || s->index_min != index_min || t->settlings > 0 ||
         (is_good && head.last != old.last)) &&
        (e = saved_write(dir, LATEST_NAME, &head, body)) < 0)
        return e;
    s->last = is_done ? q->last : 0;
    return searched < 0 ? -EREMOTEIO : result.late;
}

int latest_file_save(struct latest_saver *s, const struct query *all)
{
    struct last_events table = { 0 };
    struct buffer body = { 0 };
    struct query q = *all;
    struct part_list list;
    int e = 0;

    if (s->has_given_up)
        return 0;
    if (saved_parts(s->parts, &q, &list) < 0)
        return -EAGAIN;
    if (list.n == 0) {
        s->last = 0;
        e = saved_remove(parts_dir(s->parts), LATEST_NAME);
    } else if (is_due(s, &list, &q)) {
        q.last = list.at[list.n - 1]->next - 1;
        e = renew(s, &list, &q, &table, &body);
    }
    parts_put(&list);
    last_events_fini(&table);
    buffer_fini(&body);
    return e;
}
