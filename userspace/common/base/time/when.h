/*
 * when.h - moments as people type them:
 *
 *   now   15m ago   1h30m ago   2 days ago      s, m, h, d, w; words, too
 *   10:00   10:00:30.5                          today, in the zone
 *   today   yesterday   yesterday 15:30         the day's beginning, without a time
 *   2026-12-21   2026-12-21 10:00               in the zone
 *   2026-12-21T10:00:00Z   ...-05:00            wherever that is
 *   1797863400000                               milliseconds since 1970
 *
 * Thread:  any; nothing is allocated.
 * Errors:  -EINVAL with a sentence.
 */
#ifndef SLUICE_BASE_TIME_WHEN_H
#define SLUICE_BASE_TIME_WHEN_H

#include <stdint.h>

#include "base/time/zone.h"

#define WHEN_ERROR_BYTES 256u

/* Is the text a time whose meaning depends on a zone? NULL is none. */
bool when_needs_zone(const char *text);

/* now_ns, and what is returned: Unix time. z may be NULL, and then such a time is refused. */
int when_read(const char *text, const struct zone *z, uint64_t now_ns, uint64_t *ret_ns,
              char error[WHEN_ERROR_BYTES]);

/* If the text names a day without a time, returns that date in days since 1970. Otherwise, and if
 * the text or the zone is NULL, returns 0. */
uint32_t when_date(const char *text, const struct zone *z, uint64_t now_ns);

/* Decides whether a number that could be an index of the log is a time in milliseconds. */
bool when_number_is_time(uint64_t number);

#endif
