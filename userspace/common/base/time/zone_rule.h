/*
 * zone_rule.h - a POSIX TZ rule, such as CET-1CEST,M3.5.0,M10.5.0/3. Only zone.c uses it.
 *
 * Any thread; nothing is allocated.
 */
#ifndef SLUICE_BASE_TIME_ZONE_RULE_H
#define SLUICE_BASE_TIME_ZONE_RULE_H

#include <stdint.h>

#include "base/time/zone.h"

/* One date of a TZ rule: Mm.w.d, Jn or n, and the time of day. */
struct zone_rule_date {
    enum { CHANGE_MONTH, CHANGE_JULIAN, CHANGE_DAY } kind;
    int32_t month, week, day;
    int32_t time_s;
};

struct zone_rule {
    int32_t standard_s, daylight_s; /* east of UTC */
    bool daylight;
    struct zone_rule_date start, end; /* of daylight saving time */
};

/* Returns 0 or -EINVAL. */
int zone_rule_parse(struct zone_rule *ret, const char *text);
struct zone_span zone_rule_span(const struct zone_rule *z, int64_t unix_s);

#endif
