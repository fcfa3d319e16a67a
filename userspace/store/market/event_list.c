/*
 * event_list.c - a list has the bytes of all its events in one array, so adding one rarely
 * allocates.
 */
#include "store/market/event_list.h"

#include <errno.h>

#include "base/alloc.h"
#include "base/protobuf/wire.h"
#include "proto/event.pb.h"
#include "store/index/fields.h"

int event_copy_set(struct event_copy *c, const struct event_out *event)
{
    if (!ALLOC_GROW(c->bytes, c->room, event->event_bytes))
        return -ENOMEM;
    c->out = *event;
    c->out.event = memcpy(c->bytes, event->event, event->event_bytes);
    return 0;
}

void event_copy_fini(struct event_copy *c)
{
    free(c->bytes);
    *c = (struct event_copy){ 0 };
}

int event_list_add(struct event_list *l, const struct event_out *event)
{
    if (!ALLOC_GROW(l->event, l->room, l->n + 1) ||
        !ALLOC_GROW(l->bytes, l->bytes_room, l->used + event->event_bytes))
        return -ENOMEM;
    l->event[l->n++] = (struct listed_event){ *event, l->used };
    memcpy(l->bytes + l->used, event->event, event->event_bytes);
    l->used += event->event_bytes;
    return 0;
}

const struct event_out *event_list_get(struct event_list *l, size_t i)
{
    assert(i < l->n);
    l->event[i].out.event = l->bytes + l->event[i].at;
    return &l->event[i].out;
}

void event_list_clear(struct event_list *l) { l->n = l->used = 0; }

void event_list_fini(struct event_list *l)
{
    free(l->event);
    free(l->bytes);
    *l = (struct event_list){ 0 };
}

static uint64_t sequence_of(const struct index_fields *f)
{
    const uint32_t tag = f->which == sluice_v1_Event_trade_tag   ? sluice_v1_Trade_sequence_tag
                         : f->which == sluice_v1_Event_quote_tag ? sluice_v1_Quote_sequence_tag
                                                                 : sluice_v1_OrderBook_sequence_tag;
    struct wire w = f->which != 0 ? wire_init(f->detail, f->detail_bytes) : wire_init(NULL, 0);
    uint32_t field;
    uint64_t value;

    while (wire_next_varint(&w, &field, &value))
        if (field == tag)
            return value;
    return 0;
}

uint64_t event_sequence(const struct event_out *event)
{
    struct index_fields f;

    index_fields_read(&f, event->event, event->event_bytes);
    return sequence_of(&f);
}

bool event_is_later(const struct event_out *a, const struct event_out *b)
{
    struct index_fields x, y;

    if (a->time_ns != b->time_ns)
        return a->time_ns > b->time_ns;
    index_fields_read(&x, a->event, a->event_bytes);
    index_fields_read(&y, b->event, b->event_bytes);
    if (x.source_bytes == y.source_bytes && memcmp(x.source, y.source, x.source_bytes) == 0) {
        const uint64_t of_a = sequence_of(&x), of_b = sequence_of(&y);

        if (of_a != of_b && of_a != 0 && of_b != 0)
            return of_a > of_b;
    }
    return a->index != b->index ? a->index > b->index : a->slot > b->slot;
}
