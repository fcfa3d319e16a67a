/*
 * calendar_private.h - what the calendar_*.c files share.
 */
#ifndef SLUICE_BASE_CALENDAR_PRIVATE_H
#define SLUICE_BASE_CALENDAR_PRIVATE_H

#include "base/calendar/calendar.h"
#include "base/date.h"

enum { DAY_OPEN = 0, DAY_CLOSED = 1, DAY_EARLY = 2 };
static_assert(DAY_EARLY + CALENDAR_RULES_MAX <= 256, "calendar.day is a byte");

/* Parses a rule for days into ret, its text included. */
int calendar_rule_parse(struct calendar_rule *ret, const char *text,
                        char error[CALENDAR_ERROR_BYTES]);

/* Fills c->day from weekdays and rules. */
void calendar_rule_days(struct calendar *c);

/* us_equities into an empty calendar of the set. Returns as calendar_set_init(). */
int calendar_us_build(struct calendar_set *set);

#endif
