/*
 * settings_bars.h - the setting bars.conditions: the table of sale conditions for queries that name
 * none. It has no default.
 *
 * Thread:  any; nothing is allocated.
 */
#ifndef SLUICE_CONFIG_SETTINGS_SETTINGS_BARS_H
#define SLUICE_CONFIG_SETTINGS_SETTINGS_BARS_H

#define SETTINGS_CONDITIONS_KEY "bars.conditions"

enum bars_conditions {
    CONDITIONS_NOT_SET,
    CONDITIONS_NONE,
    CONDITIONS_CTA,
    CONDITIONS_UTP,
};

/* The setting's value as it is written. */
const char *settings_conditions_name(enum bars_conditions c);
/* Takes one line of a node's settings, and ignores those of other keys. */
void settings_conditions_take(enum bars_conditions *c, const char *key, const char *value);

#endif
