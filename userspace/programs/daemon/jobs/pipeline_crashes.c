/*
 * pipeline_crashes.c - the job that records a crash of the table's writer in the setting
 * table.crashes. It runs in the last moments of the process that has crashed (table/crash_mark.h),
 * and otherwise after the next start.
 */
#include <inttypes.h>

#include "base/report.h"
#include "daemon/state/operate.h"
#include "daemon/state/pipeline_internal.h"
#include "table/crash_mark.h"

int pipeline_crashes_step(void *arg, struct job *j)
{
    struct pipeline *p = arg;
    const uint64_t crash_ns = crash_mark_ns();
    const struct admin_asker asker = { .uid = getuid(), .name = "sluiced" };
    sluice_v1_SettingSetRequest change = { .key = SETTINGS_CRASHES_KEY };
    char error[ADMIN_ERROR_BYTES] = "";
    struct cluster_status status;
    sluice_v1_SettingEntry done;
    int e;

    if (crash_ns == 0)
        return 0;
    cluster_status(p->cluster, &status);
    if (status.leader == 0)
        return job_fail(j, -EAGAIN, "there is no leader");
    snprintf(change.value, sizeof change.value, "%u@%" PRIu64, p->config->node.id, crash_ns);
    if ((e = pipeline_set(p, &change, &asker, &done, error)) < 0)
        return job_fail(j, e, "%s", error);
    report_error("table_crashed", "the table's writer has crashed on this node");
    e = crash_mark_remove();
    table_wake(p->table);
    return e < 0 ? job_fail(j, e, CRASH_MARK_NAME " cannot be removed: %s", strerror(-e)) : 0;
}
