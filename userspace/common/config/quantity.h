/*
 * quantity.h - reads the numbers, sizes, durations and switches that operators write.
 *
 * What a number counts is a word of its key's name, and a unit after the number is converted to it:
 *
 *   bytes         KiB, MiB, GiB, TiB, PiB     log.segment_bytes: 1.5GiB
 *   ms, s, days   ms, s, m, h, d              log.pack_after_s: 2h
 *
 * A number has decimal digits without a leading zero, since YAML 1.1 would take that for octal. It
 * may have decimals if it has a unit, and one blank before the unit. Nothing is rounded.
 *
 * Thread:  any; nothing is allocated.
 * Errors:  -EINVAL: it is no number, has a wrong unit, or would have to be rounded.
 *          -ERANGE: with its unit, it needs more than 64 bits.
 */
#ifndef SLUICE_CONFIG_QUANTITY_H
#define SLUICE_CONFIG_QUANTITY_H

#include <stdint.h>

int quantity_read(const char *key, const char *text, uint64_t *ret);
/* Is it true, on, yes or 1, or else false, off, no or 0? Letters may have either case. */
bool quantity_switch(const char *text, bool *ret);

#endif
