/*
 * scan_read.c - gives out the rows of a scan, as events or as vectors.
 */
#include <errno.h>
#include <stdlib.h>
#include <sys/param.h>

#include "query/engine/scan.h"
#include "query/index/risk/risk.h"

#define VECTOR_ROWS_MIN 8u /* fewer are quicker as events */

/* What a row needs beside the stripe's directory. In a short scan, its bytes follow. */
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

/* Writes the event into s->event. */
static int restore(struct scan *s, const struct scan_row *row, struct restored *ret)
{
    const uint32_t fields = (row->flags & ROW_IS_PLAIN) != 0 ? s->fields : UINT32_MAX;
    const int bytes =
        stripe_restore_event(s->reader, row->chunk, row->row, row->symbol, fields, s->event.data);

    *ret = (struct restored){
        has_enrichment(s, row) ? stripe_receive_delta(s->reader, row->place) : 0, (uint16_t)bytes,
        (uint8_t)stripe_value(&s->vector[row->chunk][STRIPE_FLAGS], row->row),
        (s->fields & EVENT_ENRICHMENT) != 0 ? s->score[row->place] : RISK_UNKNOWN
    };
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
    event_out_make(ret,
                   &(struct log_record){ .index = index, .term = r->term, .time_ns = r->time_ns },
                   &(struct block_header){ .node = r->node,
                                           .events = r->events,
                                           .receive_time_ns = r->receive_time_ns,
                                           .region = r->region },
                   &(struct block_desc){ .timestamp_ns = row->time_ns,
                                         .receive_delta_ns = x.receive_delta_ns,
                                         .bytes = x.bytes,
                                         .session_flags = x.session_flags },
                   slot, event);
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

int scan_give(struct scan *s, const struct scan_row *row, uint32_t n, struct query_reader *to)
{
    struct event_vectors vectors;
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
        s->given = row + plain - 1;
        to->given += plain;
        e = to->vectors(to->arg, &vectors, scan_place(s, s->given)) ?: to->given == to->limit;
    }
    return e;
}
