/*
 * event_list.h - keeps copies of events, which a query only lends to its receiver, and finds the
 * last one of some events.
 *
 * Thread:  one owner.
 * Memory:  grows with the events. All structs begin as zeros.
 * Errors:  -ENOMEM.
 */
#ifndef SLUICE_STORE_MARKET_EVENT_LIST_H
#define SLUICE_STORE_MARKET_EVENT_LIST_H

#include "base/protobuf/wire.h"
#include "query/index/format/fields.h"
#include "store/event_out.h"

struct event_copy {
    struct event_out out; /* index 0: there is none */
    uint8_t *bytes;
    size_t room;
};

int event_copy_set(struct event_copy *c, const struct event_out *event);
void event_copy_fini(struct event_copy *c);

struct event_list {
    struct listed_event {
        struct event_out out;
        size_t at;
    } * event;
    size_t n, room;
    uint8_t *bytes;
    size_t used, bytes_room;
};

int event_list_add(struct event_list *l, const struct event_out *event);
/* Borrowed until the next event is added. */
const struct event_out *event_list_get(struct event_list *l, size_t i);
void event_list_clear(struct event_list *l);
void event_list_fini(struct event_list *l);

/* A number that rises in the order of the log. */
static inline uint64_t event_place(const struct event_out *event)
{
    return event->index << 16 | event->slot;
}

/* The feed's number of a trade, quote or order book; 0: it has none. */
uint64_t event_sequence(const struct event_out *event);

/* The currency of a trade or a quote, which may be empty. */
struct wire event_currency(const struct index_fields *f);

/* The last one of the events that it was offered, in whatever order. At one timestamp, the log
 * decides between sources, and `sequence` within a source. */
struct newest {
    struct event_copy copy;
    uint64_t place;       /* the last one in the log that its source has at that time */
    struct newest *rival; /* the same for another source at that time */
};

int newest_offer(struct newest *l, const struct event_out *event);
/* Adds a copy of the event after the rivals. */
[[nodiscard]] int newest_append(struct newest *l, const struct event_out *event, uint64_t place);
void newest_fini(struct newest *l);

#endif
