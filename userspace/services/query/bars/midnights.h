/*
 * midnights.h - tells whether a moment is a midnight at a market east of Greenwich.
 *
 * A daily bar at such a midnight belongs to the next date in UTC. But vendors also give daily bars
 * the time of an opening, of a close or of noon, and those belong to the same date. The times are
 * listed in market-data.md. They need no tz database, so all nodes read a bar alike.
 *
 * Thread:  any.
 * Memory:  New York's zone, from the first use on.
 */
#ifndef SLUICE_STORE_BARS_MIDNIGHTS_H
#define SLUICE_STORE_BARS_MIDNIGHTS_H

#include <stdint.h>

#define MIDNIGHTS_EAST_S_MAX (13 * 3600) /* New Zealand's summer */

enum midnight {
    MIDNIGHT_NONE,
    MIDNIGHT_AMBIGUOUS, /* daily bars of the same date have this time, too */
    MIDNIGHT_CLEAR,
};

enum midnight midnights_at(int64_t unix_s);
/* Is it midnight at this offset, and do queries take it for another date without a warning? */
bool midnights_is_misread(int64_t unix_s, int32_t offset_s);

#endif
