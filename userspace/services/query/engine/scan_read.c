/*
 * scan_read.c - gives out the rows of a scan, as events or as vectors.
 */
#include <errno.h>
#include <stdlib.h>
#include <sys/param.h>

#include "query/engine/scan.h"
#include "query/index/risk/risk.h"

#define VECTOR_ROWS_MIN 8u /* fewer are quicker as events */

/* A row's values that the stripe's directory lacks. In a short scan, the event's bytes follow. */
struct restored {
    uint32_t receive_delta_ns;
    uint16_t bytes;
    uint8_t session_flags, score;
};

/* --- events ----------------------------------------------------------------------------------- */

/* The enrichment says how the fields of a trade that is not plain are meant. */
static bool has_enrichment(const struct scan *s, const struct scan_row *row)
{
    return (s->fields & EVENT_ENRICHMENT) != 0 || (row->flags & ROW_IS_PLAIN) == 0;
}

static inline struct restored restored_of(const struct scan *s, const struct scan_row *row,
                                          int bytes)
{
    return (struct restored){
        has_enrichment(s, row) ? stripe_receive_delta(s->reader, row->place) : 0, (uint16_t)bytes,
        (uint8_t)stripe_value(&s->vector[row->chunk][STRIPE_FLAGS], row->row),
        (s->fields & EVENT_ENRICHMENT) != 0 ? s->score[row->place] : RISK_UNKNOWN
    };
}

/* An event's record, block header and descriptor, as event_out.h takes them. */
struct logged {
    struct log_record record;
    struct block_header header;
    struct block_desc desc;
};

static inline void set_record(struct logged *l, const struct stripe *t,
                              const struct stripe_record *r)
{
    l->record = (struct log_record){ .index = t->first + (uint64_t)(r - t->record),
                                     .term = r->term,
                                     .time_ns = r->time_ns };
    l->header = (struct block_header){ .node = r->node,
                                       .events = r->events,
                                       .receive_time_ns = r->receive_time_ns,
                                       .region = r->region };
}

static inline void set_desc(struct logged *l, const struct scan_row *row, struct restored x)
{
    l->desc = (struct block_desc){ .timestamp_ns = row->time_ns,
                                   .receive_delta_ns = x.receive_delta_ns,
                                   .bytes = x.bytes,
                                   .session_flags = x.session_flags };
}

/* Writes the event into s->event. */
static int restore(struct scan *s, const struct scan_row *row, struct restored *ret)
{
    const uint32_t fields = (row->flags & ROW_IS_PLAIN) != 0 ? s->fields : UINT32_MAX;
    const int bytes =
        stripe_restore_event(s->reader, row->chunk, row->row, row->symbol, fields, s->event.data);

    *ret = restored_of(s, row, bytes);
    return bytes < 0 ? bytes : 0;
}

int scan_event(struct scan *s, const struct scan_row *row, struct event_out *ret)
{
    const struct stripe_record *r = stripe_record_at(s->stripe, row->place);
    const uint64_t index = s->stripe->first + (uint64_t)(r - s->stripe->record);
    const uint32_t slot = row->place - r->first_place;
    const uint8_t *event = s->event.data;
    struct restored x;

    if (s->is_short) {
        event = s->kept.data + ((size_t)row->row << 8 | row->chunk) * sizeof x;
        memcpy(&x, event, sizeof x);
        event += sizeof x;
    } else if (restore(s, row, &x) < 0) {
        return -EILSEQ;
    }
    if (!has_enrichment(s, row)) {
        *ret = (struct event_out){ event,
                                   row->time_ns,
                                   r->term >> CLUSTER_EPOCH_SHIFT,
                                   index,
                                   r->time_ns,
                                   .slot = slot,
                                   .event_bytes = x.bytes,
                                   .arrival = x.session_flags & DESC_ARRIVAL };
        return 0;
    }
    struct logged l;

    set_record(&l, s->stripe, r);
    set_desc(&l, row, x);
    event_out_make(ret, &l.record, &l.header, &l.desc, slot, event);
    if (x.score <= RISK_SCORE_MAX)
        event_out_add_risk(ret, x.score);
    return 0;
}

int scan_event_matches(struct scan *s, const struct scan_row *row, struct event_out *ret)
{
    const struct query *q = s->wish.query;
    const int e = (row->flags & ROW_MATCHES_NOT) == 0 ? scan_event(s, row, ret) : 0;

    if (e < 0 || (row->flags & (ROW_MATCHES | ROW_MATCHES_NOT)) != 0)
        return e ?: (row->flags & ROW_MATCHES) != 0;
    return q->match(q->match_arg, ret);
}

int scan_shorten(struct scan *s, uint32_t first, size_t bytes)
{
    struct scan_row *rows;
    uint32_t n = 0;

    assert(!s->is_short && first < s->rows && bytes <= STRIPE_PAYLOAD_MAX);
    for (; first + n < s->rows && (n == 0 || s->kept.bytes + n * sizeof *rows < bytes); n++) {
        struct scan_row row = s->row[first + n];
        const size_t at = s->kept.bytes / sizeof(struct restored);
        struct restored x;

        if (restore(s, &row, &x) < 0)
            return -EILSEQ;
        buffer_put(&s->kept, &x, sizeof x);
        buffer_put(&s->kept, s->event.data, roundup(x.bytes, sizeof x));
        row.row = (uint16_t)(at >> 8);
        row.chunk = (uint8_t)at;
        s->row[n] = row;
    }
    s->is_short = true;
    s->is_cut = first + n < s->rows;
    s->rows = n;
    rows = malloc(n * sizeof *rows);
    if (rows == NULL || s->kept.failed) {
        free(rows);
        return -ENOMEM;
    }
    memcpy(rows, s->row, n * sizeof *rows);
    free(s->row);
    s->row = rows;
    scan_free_columns(s);
    return 0;
}

/* --- either ----------------------------------------------------------------------------------- */

/* The number of the first rows that can go to the reader as vectors. */
static uint32_t count_plain(const struct scan *s, const struct scan_row *row, uint32_t n,
                            const struct query_reader *to)
{
    const uint8_t wanted = ROW_IS_PLAIN | ROW_MATCHES;
    uint32_t i = 0;

    if (s->wish.vector_fields == 0 || s->is_short)
        return 0;
    n = MIN(n, EVENT_VECTOR_ROWS);
    if (to->limit > 0)
        n = (uint32_t)MIN(n, to->limit - to->given);
    while (i < n && (row[i].flags & wanted) == wanted)
        i++;
    return i;
}

static int restore_vector_row(const struct event_vectors *v, uint32_t i, uint32_t fields,
                              const uint8_t **ret)
{
    struct scan *s = v->restore_arg;
    const struct scan_row *row = s->vector_row + i;

    assert(i < v->rows && (fields & ~s->fields) == 0);
    *ret = s->event.data;
    return stripe_restore_event(s->reader, row->chunk, row->row, row->symbol, fields,
                                s->event.data);
}

static int restore_vector_event(const struct event_vectors *v, uint32_t i, struct event_out *ret)
{
    struct scan *s = v->restore_arg;

    assert(i < v->rows);
    return scan_event(s, s->vector_row + i, ret);
}

/* The scores come after the scan's task, so this is left to the reader's thread. */
static int add_enrichment(struct scan *s, const struct scan_row *row, struct event_vectors *to)
{
    struct enrichment_own own[EVENT_VECTOR_ROWS];
    struct logged l;

    if (s->enrichment == NULL && (s->enrichment = calloc(1, sizeof *s->enrichment)) == NULL)
        return -ENOMEM;
    for (uint32_t first = 0, end = 0; first < to->rows; first = end) {
        const struct stripe_record *r = stripe_record_at(s->stripe, row[first].place);

        for (; end < to->rows && (uint32_t)(row[end].place - r->first_place) < r->events; end++) {
            const struct restored x = restored_of(s, &row[end], 0);

            own[end] = (struct enrichment_own){ x.receive_delta_ns,
                                                (uint16_t)(row[end].place - r->first_place),
                                                x.session_flags,
                                                x.score <= RISK_SCORE_MAX ? (int8_t)x.score : -1 };
        }
        assert(end > first);
        set_record(&l, s->stripe, r);
        event_out_make_rows(s->enrichment, first, &l.record, &l.header, own + first, end - first);
    }
    event_out_lend_rows(s->enrichment, to);
    return 0;
}

int scan_give(struct scan *s, const struct scan_row *row, uint32_t n, struct query_reader *to)
{
    struct event_vectors vectors = { .restore = restore_vector_row,
                                     .event = restore_vector_event,
                                     .restore_arg = s };
    struct event_out event;
    int e = 0;

    for (const struct scan_row *const end = row + n; e == 0 && row < end; row = s->given + 1) {
        const uint32_t plain = count_plain(s, row, (uint32_t)(end - row), to);

        if (plain < VECTOR_ROWS_MIN) {
            s->given = row;
            if ((e = scan_event_matches(s, row, &event)) == 1)
                e = query_give(to, &event);
            continue;
        }
        scan_vectors(s, row, plain, &vectors);
        if ((s->wish.vector_fields & EVENT_ENRICHMENT) != 0 &&
            (e = add_enrichment(s, row, &vectors)) < 0)
            break;
        s->vector_row = row;
        s->given = row + plain - 1;
        to->given += plain;
        e = to->vectors(to->arg, &vectors, scan_place(s, s->given)) ?: to->given == to->limit;
    }
    return e;
}
