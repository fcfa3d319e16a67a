/*
 * scan_read.c - gives out the rows of a scan, as events or as vectors.
 */
#include <errno.h>
#include <stdlib.h>
#include <sys/param.h>

#include "base/protobuf/event_details.h"
#include "query/engine/scan.h"
#include "query/index/risk/risk.h"

#define VECTOR_ROWS_MIN 8u /* fewer are quicker as events */

/* What a row needs beside the stripe's directory. In a short scan, its bytes follow. */
struct restored {
    uint32_t receive_delta_ns;
    uint16_t bytes;
    uint8_t session_flags, score;
};

#define KIND_OF_TEXT                       WIRE_LENGTH
#define KIND_OF_TIME                       WIRE_FIXED64
#define KIND_OF_PRICE                      WIRE_VARINT
#define KIND_OF_SIZE                       WIRE_VARINT
#define KIND_OF_COUNT                      WIRE_VARINT
#define KIND_OF_SIDE                       WIRE_VARINT
#define FIELD(ID, json, KIND, number, ...) [number] = 1 + KIND_OF_##KIND,
#define SCALES(Message)                                                                            \
    [sluice_v1_##Message##_price_scale_tag] = 1 + WIRE_VARINT,                                     \
    [sluice_v1_##Message##_size_scale_tag] = 1 + WIRE_VARINT

unsigned scan_kind(enum scan_message message, unsigned field)
{
    static const uint8_t kind[SCAN_MESSAGES][EVENT_NUMBERS] = {
        [SCAN_EVENT] = { [sluice_v1_Event_source_tag] = 1 + WIRE_LENGTH,
                         [sluice_v1_Event_id_tag] = 1 + WIRE_LENGTH },
        [SCAN_TRADE] = { EVENT_DETAILS_OF(Trade, FIELD) SCALES(Trade) },
        [SCAN_QUOTE] = { EVENT_DETAILS_OF(Quote, FIELD) SCALES(Quote) },
    };
    const bool amends = message == SCAN_TRADE && (field == sluice_v1_Trade_cancels_tag ||
                                                  field == sluice_v1_Trade_corrects_tag);

    return kind[message][field] == 0 || amends ? SCAN_NO_KIND : kind[message][field] - 1u;
}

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

/* --- vectors ---------------------------------------------------------------------------------- */

struct gathering {
    const struct scan *scan;
    const struct scan_row *row;
    uint32_t n;
    uint64_t (*number)[EVENT_VECTOR_ROWS]; /* the next free ones */
    const uint8_t *(*text)[EVENT_VECTOR_ROWS];
};

static struct event_vector gather_numbers(struct gathering *g, unsigned column)
{
    const struct stripe_vector *const *vector = g->scan->vector;
    uint64_t *restrict number = *g->number++;

    if (column == STRIPE_ABSENT)
        memset(number, 0, g->n * sizeof *number);
    for (uint32_t i = 0, n = column != STRIPE_ABSENT ? g->n : 0; i < n; i++)
        number[i] = stripe_value(&vector[g->row[i].chunk][column], g->row[i].row);
    return (struct event_vector){ number, NULL };
}

static struct event_vector gather_texts(struct gathering *g, unsigned column)
{
    const struct stripe_vector *const *vector = g->scan->vector;
    uint64_t *restrict number = *g->number++;
    const uint8_t **restrict text = *g->text++;

    for (uint32_t i = 0, n = g->n; i < n; i++) {
        const struct wire w = stripe_text(&vector[g->row[i].chunk][column], g->row[i].row);

        number[i] = wire_left(&w);
        text[i] = w.at;
    }
    return (struct event_vector){ number, text };
}

static struct event_vector gather_symbols(struct gathering *g)
{
    const struct stripe_symbol *symbol = g->scan->stripe->symbol;
    uint64_t *restrict number = *g->number++;
    const uint8_t **restrict text = *g->text++;

    for (uint32_t i = 0, n = g->n; i < n; i++) {
        number[i] = symbol[g->row[i].symbol].bytes;
        text[i] = symbol[g->row[i].symbol].text;
    }
    return (struct event_vector){ number, text };
}

static struct event_vector gather_times(struct gathering *g)
{
    uint64_t *restrict number = *g->number++;

    for (uint32_t i = 0, n = g->n; i < n; i++)
        number[i] = g->row[i].time_ns;
    return (struct event_vector){ number, NULL };
}

static struct event_vector gather(struct gathering *g, enum scan_message message, unsigned field)
{
    const bool is_amendment = message == SCAN_TRADE && (field == sluice_v1_Trade_cancels_tag ||
                                                        field == sluice_v1_Trade_corrects_tag);

    if (message == SCAN_EVENT && field == sluice_v1_Event_timestamp_ns_tag)
        return gather_times(g);
    if (message == SCAN_EVENT && field == sluice_v1_Event_symbol_tag)
        return gather_symbols(g);
    if (scan_kind(message, field) == WIRE_LENGTH || is_amendment)
        return gather_texts(g, g->scan->column[message][field]);
    return gather_numbers(g, g->scan->column[message][field]);
}

void scan_vectors(const struct scan *s, const struct scan_row *row, uint32_t n, uint32_t fields,
                  struct scan_vectors *ret)
{
    const uint8_t type = s->stripe->chunk[row->chunk].type;
    const enum scan_message message = type == sluice_v1_EventType_TRADE ? SCAN_TRADE : SCAN_QUOTE;
    struct gathering g = { s, row, n, ret->number, ret->text };

    assert(!s->is_short && n > 0 && n <= EVENT_VECTOR_ROWS && (fields & ~s->fields) == 0);
    ret->out = (struct event_vectors){ .rows = n, .type = type };
    for (unsigned field = sluice_v1_Event_source_tag; field <= sluice_v1_Event_symbol_tag; field++)
        if ((fields & EVENT_TOP_BIT(field)) != 0)
            ret->out.top[field] = gather(&g, SCAN_EVENT, field);
    for (unsigned field = 1; field < EVENT_NUMBERS; field++)
        if ((fields & EVENT_DETAIL_BIT(field)) != 0)
            ret->out.detail[field] = gather(&g, message, field);
    assert(g.text <= ret->text + sizeof ret->text / sizeof *ret->text);
}

/* --- either ----------------------------------------------------------------------------------- */

/* The number of the first rows that can go to the reader as vectors. */
static uint32_t count_plain(const struct scan *s, const struct scan_row *row, uint32_t n,
                            const struct query_reader *to)
{
    const uint8_t wanted = ROW_IS_PLAIN | ROW_MATCHES;
    uint32_t i = 0;

    if (to->vectors == NULL || s->is_short || s->wish.query->types != 1)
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
        if (s->vectors == NULL && (s->vectors = malloc(sizeof *s->vectors)) == NULL)
            return -ENOMEM;
        scan_vectors(s, row, plain, to->fields, s->vectors);
        s->given = row + plain - 1;
        to->given += plain;
        e = to->vectors(to->arg, &s->vectors->out, scan_place(s, s->given))
                ?: to->given == to->limit;
    }
    return e;
}
