/*
 * event_bounds.h - the limits of an event's fields, for code that keeps such a value outside of
 * nanopb's structs. A text's limit does not count its NUL.
 */
#ifndef SLUICE_BASE_PROTOBUF_EVENT_BOUNDS_H
#define SLUICE_BASE_PROTOBUF_EVENT_BOUNDS_H

#include "base/clock.h"

#define EVENT_SYMBOL_BYTES_MAX   80u
#define EVENT_TRADE_ID_BYTES_MAX 64u /* also of Trade.cancels and Trade.corrects */
#define EVENT_VENUE_BYTES_MAX    32u
#define EVENT_CURRENCY_BYTES_MAX 16u
#define EVENT_LEVELS_MAX         1000u /* on each side of an order book */

/* 1971-01-01. A time in seconds, milliseconds or microseconds that is taken for nanoseconds lies in
 * 1970, so a wrong unit is refused even where events may be of any year. */
#define HISTORY_BEGINS_NS (365 * 86400 * NS_PER_S)

#endif
