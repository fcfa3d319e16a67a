/*
 * daily_numbers.h - recognises the events of ITCH and IEX, whose numbers begin again each day.
 *
 * Their contents do not say so, but their ids have a shape of their own: SECOND-SYMBOL-, a letter
 * for the kind, and a number (import/multicast/decoder.c).
 */
#ifndef SLUICE_STORE_BARS_DAILY_NUMBERS_H
#define SLUICE_STORE_BARS_DAILY_NUMBERS_H

#include <stdio.h>
#include <string.h>

#include "base/clock.h"
#include "base/date.h"
#include "query/index/format/fields.h"
#include "store/event_out.h"

#define DAILY_BEGIN_NS (5 * 3600 * NS_PER_S) /* in UTC: midnight in New York, or 01:00 in summer */

enum daily_kind { DAILY_CANCEL = 'x', DAILY_INTERRUPTION = 'i' };

/* Returns when the day of such an event began, or 0 for any other event. */
static inline uint64_t daily_numbers_begin_ns(const struct event_out *event, enum daily_kind kind)
{
    struct index_fields f;
    char prefix[32];

    index_fields_read(&f, event->event, event->event_bytes);
    const size_t bytes = (size_t)snprintf(prefix, sizeof prefix, "%ju-%.*s-%c",
                                          (uintmax_t)(event->time_ns / NS_PER_S),
                                          (int)f.symbol_bytes, (const char *)f.symbol, kind);

    if (bytes >= sizeof prefix || bytes >= f.id_bytes || memcmp(f.id, prefix, bytes) != 0 ||
        event->time_ns < DAILY_BEGIN_NS)
        return 0;
    return event->time_ns - (event->time_ns - DAILY_BEGIN_NS) % (DAY_S * NS_PER_S);
}

#endif
