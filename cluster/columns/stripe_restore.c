/*
 * stripe_restore.c - puts events and records together again from the loaded columns of a stripe.
 */
#include <assert.h>
#include <errno.h>
#include <sys/param.h>

#include "cluster/columns/stripe_reader.h"
#include "cluster/log/block_lean.h"
#include "proto/event.pb.h"

#define AHEAD            16u /* events */
#define TAG(field, type) (sluice_v1_Event_##field##_tag << 3 | (type))

/* It may write STRIPE_SLACK_BYTES more. */
static inline uint8_t *put_bytes(uint8_t *to, const uint8_t *from, size_t bytes)
{
    memcpy(to, from, STRIPE_SLACK_BYTES);
    if (bytes > STRIPE_SLACK_BYTES)
        memcpy(to, from, bytes);
    return to + bytes;
}

/* One byte in front of the message is free for its length. */
static inline uint8_t *close_message(uint8_t *message, uint8_t *end)
{
    const size_t bytes = (size_t)(end - message), more = wire_varint_bytes(bytes) - 1;

    assert(message != NULL && message <= end);
    if (more > 0)
        memmove(message + more, message, bytes);
    wire_put_varint(message - 1, bytes);
    return end + more;
}

/* Returns NULL if a text would go past `end`. */
__attribute__((always_inline)) static inline uint8_t *put_field(uint8_t *to, const uint8_t *end,
                                                                const struct stripe_column *c,
                                                                const struct stripe_vector *v,
                                                                uint32_t row)
{
    const uint64_t value = stripe_value(v, row);
    const uint32_t bytes = (uint32_t)value;

    assert(to <= end);
    if (c->kind != STRIPE_REPEATED)
        to = wire_put_varint(to, c->field << 3 | c->kind);
    if (c->kind == WIRE_VARINT)
        return wire_put_varint(to, value);
    if (!stripe_has_texts(c)) {
        memcpy(to, &value, sizeof value);
        return to + (c->kind == WIRE_FIXED64 ? 8 : 4);
    }
    if (v->parts > 0) {
        uint8_t *const last = stripe_put_parts(to + 1, end, v, row);

        return last != NULL ? close_message(to + 1, last) : NULL;
    }
    if (c->kind == WIRE_LENGTH)
        to = wire_put_varint(to, bytes);
    return end - to >= bytes ? put_bytes(to, v->text + (value >> 32), bytes) : NULL;
}

__attribute__((noinline)) uint8_t *stripe_put_parts(uint8_t *to, const uint8_t *end,
                                                    const struct stripe_vector *v, uint32_t row)
{
    const uint64_t has = stripe_value(v, row);

    assert(v->parts > 0 && v->parts < STRIPE_PART_NUMBERS);
    for (const struct stripe_part *p = v->part; p < v->part + v->parts; p++) {
        if (to == NULL || to > end)
            return NULL;
        if ((has >> p->column.field & 1) != 0)
            to = put_field(to, end, &p->column, &p->vector, row);
    }
    return to != NULL && to <= end ? to : NULL;
}

int stripe_restore_event(const struct stripe_reader *r, uint32_t chunk, uint32_t row,
                         uint32_t symbol, uint32_t fields, uint8_t ret[STRIPE_EVENT_BYTES])
{
    const struct stripe *s = r->stripe;
    const struct stripe_vector *v = r->vector[chunk];
    const struct stripe_layout *l = &s->layout[stripe_value(&v[STRIPE_LAYOUT], row)];
    const uint8_t *const end = ret + UINT16_MAX, *step = l->step;
    uint8_t *to = ret, *detail = NULL, *body = NULL;

    assert(row < s->chunk[chunk].rows && symbol < s->symbols);
    if (l == &s->layout[STRIPE_KEPT_WHOLE]) {
        const struct wire whole = stripe_text(&v[STRIPE_WHOLE], row);

        return (int)(put_bytes(to, whole.at, wire_left(&whole)) - ret);
    }
    for (const uint8_t *const last = step + l->steps; step < last; step++) {
        if (*step >= STRIPE_FIELDS) {
            if ((s->column[*step].bit & fields) != 0)
                to = put_field(to, end, &s->column[*step], &v[*step], row);
        } else if (*step == STEP_TYPE) {
            *to++ = TAG(type, WIRE_VARINT);
            *to++ = s->chunk[chunk].type;
        } else if (*step == STEP_TIME) {
            if (v[STRIPE_TIME].value == NULL)
                continue;
            *to++ = TAG(timestamp_ns, WIRE_FIXED64);
            to = mempcpy(to, &(uint64_t){ stripe_value(&v[STRIPE_TIME], row) }, sizeof(uint64_t));
        } else if (*step == STEP_SYMBOL) {
            *to++ = TAG(symbol, WIRE_LENGTH);
            *to++ = (uint8_t)s->symbol[symbol].bytes;
            to = put_bytes(to, s->symbol[symbol].text, s->symbol[symbol].bytes);
        } else if (*step == STEP_OPEN_DETAIL) {
            *to = (uint8_t)(l->detail << 3 | WIRE_LENGTH);
            to = detail = to + 2;
        } else if (*step == STEP_OPEN_BODY) {
            *to = sluice_v1_Custom_body_tag << 3 | WIRE_LENGTH;
            to = body = to + 2;
        } else {
            to = close_message(body ?: detail, to);
            body = NULL;
        }
        if (to == NULL || to > end)
            return -EILSEQ;
    }
    return (int)(to - ret);
}

/* Neighbours in the log lie far apart in the columns, so nearly every value is a cache miss. This
 * asks for the values of a later event, and for the texts of one whose values have arrived.
 * Unless it is inlined, gcc drops the call as one without effect. */
__attribute__((always_inline)) static inline void prefetch_events(const struct stripe_reader *r,
                                                                  uint32_t place)
{
    const uint32_t last = r->stripe->events - 1, columns = r->stripe->columns;
    const struct stripe_row far = r->row[MIN(place + AHEAD, last)];
    const struct stripe_row near = r->row[MIN(place + AHEAD / 2, last)];
    const struct stripe_vector *v = r->vector[far.chunk];

    for (unsigned i = STRIPE_TIME; i < columns; i++)
        __builtin_prefetch(&v[i].value[far.row & v[i].mask]);
    __builtin_prefetch(&r->stripe->symbol[far.symbol]);
    __builtin_prefetch(r->stripe->symbol[near.symbol].text);
    v = r->vector[near.chunk];
    for (unsigned i = STRIPE_FIELDS; i < columns; i++) {
        if (v[i].parts > 0) {
            for (const struct stripe_part *p = v[i].part; p < v[i].part + v[i].parts; p++)
                __builtin_prefetch(&p->vector.value[near.row & p->vector.mask]);
        } else if (v[i].mask != 0 && stripe_has_texts(&r->stripe->column[i])) {
            __builtin_prefetch(stripe_text(&v[i], near.row).at);
            __builtin_prefetch(stripe_text(&v[i], near.row).end);
        }
    }
}

/* Restores the block's events, which end at most at `limit`. Returns their end, or an error. */
static int restore_events(const struct stripe_reader *r, const struct stripe_record *record,
                          const uint8_t *hash_key, uint8_t *payload, uint32_t limit,
                          struct block_desc *desc)
{
    uint32_t end = sizeof(struct block_header), place = record->first_place;
    uint8_t event[STRIPE_EVENT_BYTES];

    for (struct block_desc *d = desc; d < desc + record->events; d++, place++) {
        const struct stripe_row at = r->row[place];
        int bytes;

        prefetch_events(r, place);
        bytes = stripe_restore_event(r, at.chunk, at.row, at.symbol, UINT32_MAX, event);
        if (bytes <= 0 || end + (uint32_t)bytes > limit ||
            !block_describe(hash_key, event, (uint32_t)bytes, d))
            return -EILSEQ;
        memcpy(payload + end, event, (size_t)bytes);
        d->offset = end;
        d->bytes = (uint16_t)bytes;
        d->session_flags = (uint8_t)stripe_value(&r->vector[at.chunk][STRIPE_FLAGS], at.row);
        d->receive_delta_ns = r->receive_delta[place];
        end += d->bytes;
    }
    return (int)end;
}

static int restore_block(const struct stripe_reader *r, const struct stripe_record *record,
                         const uint8_t *hash_key, uint8_t *payload)
{
    const uint32_t desc_bytes = record->events * (uint32_t)sizeof(struct block_desc);
    const uint32_t ranges = record->rest_bytes / (uint32_t)sizeof(struct block_range);
    const struct block_header h = { .magic = BLOCK_MAGIC,
                                    .version = block_version(ranges),
                                    .node = record->node,
                                    .events = record->events,
                                    .desc_offset = record->payload_bytes - desc_bytes,
                                    .receive_time_ns = record->receive_time_ns,
                                    .region = record->region,
                                    .ranges = (uint16_t)ranges };
    const uint32_t limit = h.desc_offset - record->rest_bytes;
    int end;

    assert(((uintptr_t)payload & 7) == 0 && record->events > 0);
    if (record->payload_bytes % 8 != 0 || ranges > BLOCK_RANGES_MAX ||
        record->payload_bytes < sizeof h + record->rest_bytes + desc_bytes)
        return -EILSEQ;
    end = restore_events(r, record, hash_key, payload, limit,
                         (struct block_desc *)(payload + h.desc_offset));
    if (end < 0 || roundup((uint32_t)end, 8) != limit)
        return -EILSEQ;
    memcpy(payload, &h, sizeof h);
    memset(payload + end, 0, limit - (uint32_t)end);
    memcpy(payload + limit, r->rest + record->rest_at, record->rest_bytes);
    return 0;
}

int stripe_restore_record(struct stripe_reader *r, uint32_t number, const uint8_t *hash_key,
                          struct log_record *ret, void *ret_payload)
{
    const struct stripe_record *record = &r->stripe->record[number];

    assert(number < r->stripe->records && r->row != NULL);
    ret->index = r->stripe->first + number;
    ret->term = record->term;
    ret->type = record->type;
    ret->time_ns = record->time_ns;
    ret->payload_bytes = record->payload_bytes;
    if (!record->is_whole)
        return restore_block(r, record, hash_key, ret_payload);
    memcpy(ret_payload, r->rest + record->rest_at, record->rest_bytes);
    return 0;
}
