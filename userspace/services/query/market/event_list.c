/*
 * event_list.c - a list has the bytes of all its events in one array, so adding one rarely
 * allocates.
 */
#include "query/market/event_list.h"

#include <errno.h>
#include <sys/param.h>

#include "base/alloc.h"
#include "base/protobuf/wire.h"
#include "proto/event.pb.h"
#include "query/index/format/fields.h"

#define RIVALS_MAX 32u /* beyond so many sources at one timestamp, the log decides */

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

struct wire event_currency(const struct index_fields *f)
{
    const uint32_t tag = f->which == sluice_v1_Event_trade_tag ? sluice_v1_Trade_currency_tag
                                                               : sluice_v1_Quote_currency_tag;

    return (f->texts & 1u << tag) != 0 ? wire_find(wire_init(f->detail, f->detail_bytes), tag)
                                       : wire_init(NULL, 0);
}

static void drop_rivals(struct newest *l)
{
    if (l->rival == NULL)
        return;
    newest_fini(l->rival);
    free(l->rival);
    l->rival = NULL;
}

void newest_fini(struct newest *l)
{
    drop_rivals(l);
    event_copy_fini(&l->copy);
}

int newest_append(struct newest *l, const struct event_out *event, uint64_t place)
{
    while (l->rival != NULL)
        l = l->rival;
    if (l->copy.out.index != 0 && (l = l->rival = calloc(1, sizeof *l)) == NULL)
        return -ENOMEM;
    l->place = place;
    return event_copy_set(&l->copy, event);
}

/* Keeps the event if it is the last of its source, and gives that source's entry. */
static int offer_to_source(struct newest *l, const struct event_out *event, struct newest **ret)
{
    struct index_fields f, kept;

    index_fields_read(&f, event->event, event->event_bytes);
    for (unsigned n = 0;; n++, l = l->rival) {
        index_fields_read(&kept, l->copy.out.event, l->copy.out.event_bytes);
        *ret = l;
        if (index_fields_share_source(&f, &kept)) {
            const uint64_t a = sequence_of(&f), b = sequence_of(&kept);

            return (a != b ? a > b : event_place(event) > event_place(&l->copy.out))
                       ? event_copy_set(&l->copy, event)
                       : 0;
        }
        if (n == RIVALS_MAX) {
            l->place = 0;
            return event_copy_set(&l->copy, event);
        }
        if (l->rival == NULL)
            break;
    }
    *ret = l->rival = calloc(1, sizeof *l);
    if (l->rival != NULL && event_copy_set(&l->rival->copy, event) == 0)
        return 0;
    drop_rivals(l);
    return -ENOMEM;
}

int newest_offer(struct newest *l, const struct event_out *event)
{
    struct newest *own;

    if (l->copy.out.index == 0 || event->time_ns > l->copy.out.time_ns) {
        if (event_copy_set(&l->copy, event) < 0)
            return -ENOMEM;
        drop_rivals(l);
        l->place = event_place(event);
        return 0;
    }
    if (event->time_ns < l->copy.out.time_ns)
        return 0;
    if (offer_to_source(l, event, &own) < 0)
        return -ENOMEM;
    own->place = MAX(own->place, event_place(event));
    if (own->place > l->place) {
        const struct newest loser = { l->copy, l->place, own->rival };

        *l = (struct newest){ own->copy, own->place, l->rival };
        *own = loser;
    }
    return 0;
}
