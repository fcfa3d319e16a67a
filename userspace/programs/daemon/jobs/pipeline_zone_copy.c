/*
 * pipeline_zone_copy.c - the job that copies the configuration key time.zone into the setting. It
 * never replaces a setting: nodes whose files differ would change the zone with every election.
 */
#include <errno.h>
#include <string.h>
#include <unistd.h>

#include "config/settings/settings_zone.h"
#include "daemon/state/operate.h"
#include "daemon/state/pipeline_internal.h"

struct zone_call {
    struct pipeline *p;
    char zone[SETTINGS_VALUE_BYTES];
};

static void read_setting(void *arg)
{
    struct zone_call *call = arg;

    strcpy(call->zone, store_settings(call->p->store)->time_zone);
}

int pipeline_zone_step(void *arg, struct job *j)
{
    struct pipeline *p = arg;
    const char *wanted = p->config->time.zone;
    const struct admin_asker asker = { .uid = getuid(), .name = "sluiced.yaml" };
    sluice_v1_SettingSetRequest change = { .key = SETTINGS_ZONE_KEY };
    struct zone_call stored = { .p = p };
    char error[ADMIN_ERROR_BYTES] = "";
    struct cluster_status status;
    sluice_v1_SettingEntry done;
    int e;

    if (cluster_call(p->cluster, read_setting, &stored) < 0 || strcmp(stored.zone, wanted) == 0)
        return 0;
    if (stored.zone[0] != '\0')
        return job_fail(j, -EEXIST,
                        "the cluster's time zone is %s, but this node's configuration says %s: "
                        "change that, or run `sluice config set " SETTINGS_ZONE_KEY " %s`",
                        stored.zone, wanted, wanted);
    cluster_status(p->cluster, &status);
    if (status.leader != p->config->node.id || status.applied_index < status.commit_index)
        return 0;
    snprintf(change.value, sizeof change.value, "%s", wanted);
    e = pipeline_set(p, &change, &asker, &done, error);
    return e < 0 ? job_fail(j, e, "%s", error) : 0;
}
