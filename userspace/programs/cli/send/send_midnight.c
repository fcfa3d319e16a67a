/*
 * send_midnight.c - warns about daily bars at a midnight that queries take for another date.
 */
#include "cli/send/send.h"

#include "base/clock.h"
#include "base/date.h"
#include "base/protobuf/wire.h"
#include "base/time/zone.h"
#include "query/bars/midnights.h"

/* Returns the Unix time of a bar of whole days, or 0 for any other event. */
static int64_t daily_bar_s(struct wire event)
{
    struct wire head = event;
    uint64_t ns = 0, number = 0;
    const uint8_t *detail = event.at;
    uint32_t field = 0, bytes = 0;
    unsigned type;

    /* All readers write the fields in the order of their numbers. */
    if (!wire_next_varint(&head, &field, &number) || number != sluice_v1_EventType_BAR)
        return 0;
    while (wire_tag(&event, &field, &type) && field != sluice_v1_Event_bar_tag) {
        if (field == sluice_v1_Event_timestamp_ns_tag ? !wire_fixed64(&event, &ns)
                                                      : !wire_skip(&event, type))
            return 0;
    }
    if (field != sluice_v1_Event_bar_tag || !wire_bytes(&event, &detail, &bytes))
        return 0;
    for (struct wire bar = wire_init(detail, bytes); wire_next_varint(&bar, &field, &number);) {
        if (field == sluice_v1_Bar_length_ns_tag)
            return number % (DAY_S * NS_PER_S) == 0 ? (int64_t)(ns / NS_PER_S) : 0;
    }
    return 0;
}

void send_midnight_check(const struct send_options *o, const struct send_batch *b)
{
    static struct zone *zone; /* there is one run */
    static bool is_done;
    const char *name = o->table.time_zone;
    char error[ZONE_ERROR_BYTES];

    if (name == NULL || is_done || b->n == 0)
        return;
    const int64_t s = daily_bar_s(wire_init(b->event[b->n - 1], b->event_bytes[b->n - 1]));

    if (s == 0 || (zone == NULL && zone_open(&zone, name, error) < 0))
        return;
    is_done = midnights_is_misread(s, zone_offset_s(zone, s));
    if (is_done)
        send_error(0,
                   "warning: queries cannot tell the dates of daily bars at midnight in %s. Give "
                   "them this time zone, too, or a date selects another day's bar",
                   name);
}
