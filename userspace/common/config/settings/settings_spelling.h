/*
 * settings_spelling.h - turns a value as an operator has written it into the one that is stored,
 * and tells which nodes can read the change.
 *
 * The log has one spelling for each value, because all nodes must read a change alike.
 * settings_check() and settings_apply() take no other.
 *
 * Thread:  any; nothing is allocated.
 */
#ifndef SLUICE_CONFIG_SETTINGS_SETTINGS_SPELLING_H
#define SLUICE_CONFIG_SETTINGS_SETTINGS_SPELLING_H

#include "config/settings/settings.h"

/* Takes what config/quantity.h reads. A value that would be refused in any spelling stays as it is,
 * so that the refusal quotes what was written. */
void settings_respell(const struct settings *s, const char *key, char value[SETTINGS_VALUE_BYTES]);

#endif
