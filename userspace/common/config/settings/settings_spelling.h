/*
 * settings_spelling.h - turns a value as an operator has written it into the one that is stored,
 * and tells which nodes can read the change.
 *
 * The log has one spelling for each value, because a node of an earlier release skips a change that
 * it cannot read. For the same reason, settings_check() and settings_apply() take no other.
 *
 * Thread:  any; nothing is allocated.
 */
#ifndef SLUICE_CONFIG_SETTINGS_SETTINGS_SPELLING_H
#define SLUICE_CONFIG_SETTINGS_SETTINGS_SPELLING_H

#include "config/settings/settings.h"

/* Takes what config/quantity.h reads. A value that would be refused in any spelling stays as it is,
 * so that the refusal quotes what was written. */
void settings_respell(const struct settings *s, const char *key, char value[SETTINGS_VALUE_BYTES]);

/* The versions between nodes (cluster/wire/peer_frame.h) that have brought settings. */
#define SINCE_RISK     5u
#define SINCE_BEGINS   5u
#define SINCE_FLOWS    7u
#define SINCE_PACKS    7u
#define SINCE_GAPS     8u
#define SINCE_BARS     9u
#define SINCE_AUDIT    10u
#define SINCE_DEFAULTS 16u

/* The version that all members need for a key that settings_check() takes; 0: any. */
uint16_t settings_version(const struct settings *s, const char *key);

#endif
