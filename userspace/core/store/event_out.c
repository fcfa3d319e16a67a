/*
 * event_out.c - see event_out.h.
 */
#include "store/event_out.h"

#include <assert.h>
#include <errno.h>
#include <string.h>

#include "base/protobuf/event_known.h"
#include "base/protobuf/wire.h"
#include "base/text.h"
#include "cluster/cluster.h"
#include "proto/event.pb.h"

static_assert(sluice_v1_Enrichment_size + 2 <= EVENT_OUT_ENRICHMENT_MAX, "tag, length, message");
static_assert(sluice_v1_Enrichment_size < 128, "its length is one byte");

/* --- writing the enrichment: by hand, since every event that is read passes here -------------- */

/* As text_uint64_put(), but in place and with two digits for each division. */
static inline char *put_digits(char *to, uint64_t value)
{
    char *end = to + 1;

    for (uint64_t power = 10; value >= power && end < to + 20; power *= 10)
        end++;
    for (to = end; value >= 100; value /= 100) {
        *--to = (char)('0' + (uint8_t)(value % 100) % 10);
        *--to = (char)('0' + (uint8_t)(value % 100) / 10);
    }
    *--to = (char)('0' + (uint8_t)value % 10);
    if (value >= 10)
        *--to = (char)('0' + (uint8_t)value / 10);
    return end;
}

static inline char *put_id_prefix(char *to, const struct log_record *record)
{
    to = put_digits(to, record->term >> CLUSTER_EPOCH_SHIFT);
    *to++ = '-';
    to = put_digits(to, record->index);
    *to++ = '-';
    return to;
}

static uint8_t *put_id(uint8_t *to, const struct log_record *record, uint32_t slot)
{
    char *text = (char *)to + 2, *end = put_digits(put_id_prefix(text, record), slot);

    to[0] = sluice_v1_Enrichment_ingestion_id_tag << 3 | WIRE_LENGTH;
    to[1] = (uint8_t)(end - text);
    return (uint8_t *)end;
}

void event_out_make(struct event_out *ret, const struct log_record *record,
                    const struct block_header *h, const struct block_desc *d, uint32_t slot,
                    const uint8_t *event)
{
    uint8_t *from = ret->enrichment + 2, *to = put_id(from, record, slot);

    assert(slot < h->events);
    to = wire_put_fixed64(to, sluice_v1_Enrichment_receive_time_ns_tag,
                          h->receive_time_ns + d->receive_delta_ns);
    to = wire_put_number(to, sluice_v1_Enrichment_node_tag, h->node);
    to = wire_put_number(to, sluice_v1_Enrichment_region_tag, h->region);
    to = wire_put_number(to, sluice_v1_Enrichment_session_tag, d->session_flags & 0x0f);
    to = wire_put_fixed64(to, sluice_v1_Enrichment_record_time_ns_tag, record->time_ns);
    to = wire_put_number(to, sluice_v1_Enrichment_id_assigned_tag,
                         (d->session_flags & DESC_ID_ASSIGNED) != 0);
    ret->arrival = d->session_flags & DESC_ARRIVAL;
    if (ret->arrival == 0) /* see index_fields_at() */
        to = wire_put_number(to, sluice_v1_Enrichment_own_trade_fields_tag,
                             event_may_be_trade(event, d->bytes));
    ret->enrichment[0] = sluice_v1_Event_enrichment_tag << 3 | WIRE_LENGTH;
    ret->enrichment[1] = (uint8_t)(to - from);
    ret->enrichment_bytes = (uint32_t)(to - ret->enrichment);
    assert(ret->enrichment_bytes <= sizeof ret->enrichment && to - from < 128);
    ret->event = event;
    ret->quote = NULL;
    ret->time_ns = d->timestamp_ns;
    ret->epoch = record->term >> CLUSTER_EPOCH_SHIFT;
    ret->index = record->index;
    ret->record_ns = record->time_ns;
    ret->slot = slot;
    ret->event_bytes = d->bytes;
}

void event_out_add_risk(struct event_out *o, unsigned score)
{
    uint8_t *from = o->enrichment + 2, *to = o->enrichment + o->enrichment_bytes;

    assert(score < 128 && o->enrichment_bytes + 4 <= sizeof o->enrichment);
    *to++ = sluice_v1_Enrichment_risk_tag << 3 | WIRE_LENGTH;
    *to++ = score != 0 ? 2 : 0;
    to = wire_put_number(to, sluice_v1_Risk_score_tag, score);
    o->enrichment[1] = (uint8_t)(to - from);
    o->enrichment_bytes = (uint32_t)(to - o->enrichment);
    assert(to - from < 128);
}

#define NUMBER(field) ret->number[sluice_v1_Enrichment_##field##_tag][row]

void event_out_make_rows(struct enrichment_rows *restrict ret, uint32_t first,
                         const struct log_record *record, const struct block_header *h,
                         const struct enrichment_own *own, uint32_t n)
{
    const uint64_t *const id_bytes = ret->number[sluice_v1_Enrichment_ingestion_id_tag];
    char prefix[48] = "", *id = ret->id_text;
    const size_t prefix_bytes = (size_t)(put_id_prefix(prefix, record) - prefix);

    assert(first + n <= EVENT_VECTOR_ROWS);
    if (first > 0)
        id += (size_t)((const char *)ret->id[first - 1] - id) + id_bytes[first - 1];
    for (uint32_t row = first; row < first + n; row++, own++) {
        char *const end =
            put_digits((char *)memcpy(id, prefix, sizeof prefix) + prefix_bytes, own->slot);

        assert(own->slot < h->events);
        ret->id[row] = (const uint8_t *)id;
        NUMBER(ingestion_id) = (uint64_t)(end - id);
        NUMBER(receive_time_ns) = h->receive_time_ns + own->receive_delta_ns;
        NUMBER(node) = h->node;
        NUMBER(region) = h->region;
        NUMBER(session) = own->session_flags & 0x0f;
        NUMBER(record_time_ns) = record->time_ns;
        NUMBER(id_assigned) = (own->session_flags & DESC_ID_ASSIGNED) != 0;
        NUMBER(risk) = own->score >= 0 ? (uint64_t)own->score + 1 : 0;
        id = end;
    }
}

void event_out_lend_rows(const struct enrichment_rows *rows, struct event_vectors *to)
{
    for (unsigned field = 1; field <= sluice_v1_Enrichment_risk_tag; field++)
        to->enrichment[field] = (struct event_vector){ rows->number[field], NULL };
    to->enrichment[sluice_v1_Enrichment_ingestion_id_tag].text = rows->id;
}

void event_out_init(struct event_out *ret, const struct log_record *record,
                    const struct block_view *view, uint32_t slot)
{
    const struct block_desc *d = &view->desc[slot];

    assert(slot < view->header->events && d->offset + d->bytes <= view->payload_bytes);
    event_out_make(ret, record, view->header, d, slot, view->payload + d->offset);
}

int event_out_find(struct event_out *ret, const struct log_record *record, const void *payload,
                   uint32_t slot)
{
    struct block_view view;
    int e =
        record->type == LOG_EVENTS ? block_view(&view, payload, record->payload_bytes) : -ENOENT;

    if (e == 0 && slot >= view.header->events)
        e = -ENOENT;
    if (e == 0)
        event_out_init(ret, record, &view, slot);
    return e;
}

void event_out_write(const struct event_out *o, uint8_t *buf)
{
    memcpy(buf, o->event, o->event_bytes);
    memcpy(buf + o->event_bytes, o->enrichment, o->enrichment_bytes);
}

/* Reads one decimal number and moves on; false when there is none or it is above max. */
static bool id_number(const char **at, uint64_t max, uint64_t *ret)
{
    *at = text_number(*at, ret);
    return *at != NULL && *ret <= max;
}

int ingestion_id_parse(struct ingestion_id *ret, const char *text)
{
    uint64_t epoch, index, slot;

    if (!id_number(&text, UINT64_MAX >> CLUSTER_EPOCH_SHIFT, &epoch) || *text++ != '-' ||
        !id_number(&text, UINT64_MAX, &index) || *text++ != '-' ||
        !id_number(&text, BLOCK_EVENTS_MAX - 1, &slot) || *text != '\0' || index == 0)
        return -EINVAL;
    *ret = (struct ingestion_id){ .epoch = epoch, .index = index, .slot = (uint32_t)slot };
    return 0;
}

int event_names_find(struct event_names *ret, const uint8_t *event, size_t bytes)
{
    struct wire w = wire_init(event, bytes);

    *ret = (struct event_names){ 0 };
    while (wire_left(&w) > 0) {
        uint32_t field;
        unsigned type;
        bool is_good = wire_tag(&w, &field, &type);

        if (is_good && type == WIRE_LENGTH && field == sluice_v1_Event_source_tag)
            is_good = wire_bytes(&w, &ret->source, &ret->source_bytes);
        else if (is_good && type == WIRE_LENGTH && field == sluice_v1_Event_id_tag)
            is_good = wire_bytes(&w, &ret->id, &ret->id_bytes);
        else if (is_good && type == WIRE_LENGTH && field == sluice_v1_Event_symbol_tag)
            is_good = wire_bytes(&w, &ret->symbol, &ret->symbol_bytes);
        else
            is_good = is_good && wire_skip(&w, type);
        if (!is_good)
            return -EBADMSG;
    }
    return 0;
}
