/*
 * settings_zone.h - the zone in which a cluster reads times that have none.
 *
 * It is the setting time.zone, which has no default.
 *
 * Thread:  any; nothing is allocated.
 */
#ifndef SLUICE_CONFIG_SETTINGS_SETTINGS_ZONE_H
#define SLUICE_CONFIG_SETTINGS_SETTINGS_ZONE_H

#include "config/settings/settings.h"

#define SETTINGS_ZONE_KEY "time.zone"
/* Ends the refusal of a time without a zone, after the name of the option. */
#define SETTINGS_ZONE_ADVICE                                                                       \
    "or choose the cluster's zone with `sluice config set " SETTINGS_ZONE_KEY " ZONE`"

struct cluster_zone {
    char name[SETTINGS_VALUE_BYTES]; /* "": nobody has chosen one */
};

/* Takes one line of a node's settings, and ignores those of other keys. */
void settings_zone_take(struct cluster_zone *z, const char *key, const char *value);

#endif
