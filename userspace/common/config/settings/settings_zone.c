/*
 * settings_zone.c - the setting time.zone; see settings_zone.h.
 */
#include "config/settings/settings_zone.h"

#include <assert.h>
#include <stdio.h>
#include <string.h>

#include "config/settings/settings_internal.h"

/* Nodes may have different tz databases, and all must apply a change alike. So only the node that
 * is asked for the change looks the name up. */
int settings_set_zone(struct settings *s, const struct settings_family *f,
                      const struct settings_change *c)
{
    bool is_good = strcmp(c->value, "local") != 0;

    assert(strlen(c->value) < sizeof s->time_zone);
    for (const char *at = c->value; *at != '\0'; at++)
        is_good &= *at > ' ' && *at <= '~';
    if (!is_good)
        return REFUSE(c->error,
                      "%s must mean the same on every machine, like UTC or Europe/London, and not "
                      "\"%.40s\"",
                      c->key, c->value);
    memset(s->time_zone, 0, sizeof s->time_zone);
    memcpy(s->time_zone, c->value, strlen(c->value));
    return 0;
}

void settings_list_zone(const struct settings *s, const struct settings_family *f,
                        const struct settings_listing *l)
{
    struct setting_line line = { .key = SETTINGS_ZONE_KEY };

    assert(!l->shadow);
    memcpy(line.value, s->time_zone, sizeof line.value);
    l->line(l->arg, &line);
}

void settings_zone_take(struct cluster_zone *z, const char *key, const char *value)
{
    if (strcmp(key, SETTINGS_ZONE_KEY) == 0)
        snprintf(z->name, sizeof z->name, "%s", value);
}
