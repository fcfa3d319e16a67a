/*
 * settings_bars.h - the settings that answer questions about market data once for all queries:
 * bars.conditions, bars.calendar, bars.date and trades.prefer. None of them has a default.
 *
 * Thread:  any; nothing is allocated.
 */
#ifndef SLUICE_CONFIG_SETTINGS_SETTINGS_BARS_H
#define SLUICE_CONFIG_SETTINGS_SETTINGS_BARS_H

#include <stdint.h>

#define SETTINGS_CONDITIONS_KEY "bars.conditions"
#define SETTINGS_CALENDAR_KEY   "bars.calendar"
#define SETTINGS_DATE_KEY       "bars.date"
#define SETTINGS_PREFER_KEY     "trades.prefer"
#define SETTINGS_CALENDAR_BYTES 32u
#define SETTINGS_PREFER_BYTES   128u
#define SETTINGS_NOT_PREFERRED  UINT32_MAX

/* The table of sale conditions for queries that name none. */
enum bars_conditions : uint16_t {
    CONDITIONS_NOT_SET,
    CONDITIONS_NONE,
    CONDITIONS_CTA,
    CONDITIONS_UTP,
};

/* The date of a daily bar whose timestamp has two readings (query/bars/dates.h). */
enum bars_date : uint16_t {
    BARS_DATE_NOT_SET,
    BARS_DATE_MIDNIGHT,  /* the bar begins at the midnight of its market */
    BARS_DATE_TIMESTAMP, /* the bar has the date of its timestamp in the query's zone */
};

struct settings_bars {
    enum bars_conditions conditions;
    enum bars_date date;
    char calendar[SETTINGS_CALENDAR_BYTES]; /* for venues that no calendar lists; "": not set */
    char prefer[SETTINGS_PREFER_BYTES];     /* names of sources, with commas between them */
};

/* The setting's value as it is written. */
const char *settings_conditions_name(enum bars_conditions c);
/* The source's position in trades.prefer, from 0 on, or SETTINGS_NOT_PREFERRED. */
uint32_t settings_preference(const struct settings_bars *b, const char *source);
/* Takes one line of a node's settings. Returns false, and changes nothing, if the key is another
 * setting's or the value is not valid. */
bool settings_bars_take(struct settings_bars *b, const char *key, const char *value);

#endif
