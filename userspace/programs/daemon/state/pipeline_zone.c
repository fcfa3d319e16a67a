/*
 * pipeline_zone.c - the configuration key time.zone, which stands in while the setting of that name
 * is empty. `local` never becomes the setting, because it is the zone of a machine and not of a
 * cluster.
 */
#include <string.h>

#include "base/text_fault.h"
#include "base/time/zone.h"
#include "daemon/state/pipeline_internal.h"

static bool is_local(const struct config *config)
{
    return strcmp(config->time.zone, "local") == 0;
}

bool pipeline_zone_is_copied(const struct config *config)
{
    return config->time.zone[0] != '\0' && !is_local(config);
}

void pipeline_zone_list(struct pipeline *p, char value[SETTINGS_VALUE_BYTES])
{
    static_assert(sizeof p->config->time.zone == SETTINGS_VALUE_BYTES &&
                      ZONE_NAME_BYTES <= SETTINGS_VALUE_BYTES,
                  "both fit");
    if (value[0] == '\0' && is_local(p->config))
        zone_machine_name(value);
    else if (value[0] == '\0')
        strcpy(value, p->config->time.zone);
}

int pipeline_zone_check(const char *name, char sentence[LOG_ERROR_BYTES])
{
    char error[ZONE_ERROR_BYTES];
    struct zone *z = NULL;
    const int e = name[0] != '\0' ? zone_open(&z, name, error) : 0;

    if (e < 0)
        return text_fail(sentence, LOG_ERROR_BYTES, e, "%s", error);
    zone_close(z);
    return 0;
}
