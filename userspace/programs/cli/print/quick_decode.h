/*
 * quick_decode.h - decodes an ordinary sluice.v1.Event several times faster than pb_decode().
 *
 * pb_decode() reads through a callback byte by byte, and clears the room for 2,000 levels in every
 * event. This decoder gives the same values, or declines and leaves the event to pb_decode().
 * Thread:  any; nothing is allocated.
 */
#ifndef SLUICE_CLI_PRINT_QUICK_DECODE_H
#define SLUICE_CLI_PRINT_QUICK_DECODE_H

#include <stddef.h>
#include <stdint.h>

#include "proto/event.pb.h"

/* Fills *e, except for `extra` and the unused parts of arrays, texts and the detail. Returns false,
 * with *e undefined, if the event is malformed, exceeds a bound, or has messages to be merged. */
bool quick_decode_event(sluice_v1_Event *e, const uint8_t *event, size_t bytes);

#endif
