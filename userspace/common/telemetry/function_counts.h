/*
 * function_counts.h - counts the calls that this process has made for flows, by function.
 *
 * Thread:  any. An entry never moves, and keeps its name.
 * Limits:  names may come from events, so those beyond FUNCTION_COUNTS_MAX share the entry "*".
 */
#ifndef SLUICE_TELEMETRY_FUNCTION_COUNTS_H
#define SLUICE_TELEMETRY_FUNCTION_COUNTS_H

#include "config/config.h"

#define FUNCTION_COUNTS_MAX CONFIG_FUNCTIONS_MAX
#define FUNCTION_DURATIONS  10u

enum function_count { FUNCTION_CALLS, FUNCTION_ERRORS, FUNCTION_FAILOVERS, FUNCTION_COUNTS };

struct function_counts {
    char name[CONFIG_TEXT_BYTES];
    _Atomic uint64_t count[FUNCTION_COUNTS];
    _Atomic uint64_t sum_us, durations[FUNCTION_DURATIONS + 1]; /* by rule_duration_ms[] */
};

/* Finds or adds an entry. */
struct function_counts *function_counts_of(const char *name);
/* Returns the number of entries. */
uint32_t function_counts_all(const struct function_counts **ret);

#endif
