/*
 * origin.c - see origin.h.
 */
#include "cli/replay/origin.h"

#include <stdlib.h>
#include <string.h>

#include "cli/common/read_point.h"
#include "cli/files/log_dir.h"
#include "cluster/copy/copy.h"
#include "query/answer/live.h"

static_assert(ORIGIN_ID_BYTES == COPY_LOG_ID_BYTES, "the same id");

int origin_fix_end(struct query_options *q, bool is_saved)
{
    sluice_v1_StatusResponse *status = cli_alloc(sizeof *status);
    int rc = read_point_status(&q->common, status);

    if (rc == CLI_OK && q->request.as_of_index == 0 && q->request.as_of_ns == 0) {
        /* Without a fixed end, a stale node judges the range itself. */
        if (!status->unconfirmed && (q->common.lag_s_max > 0 || !read_point_is_stale(status)))
            q->request.as_of_index = status->commit_index;
        else if (is_saved && status->unconfirmed)
            rc = cli_error(CLI_REFUSED, LIVE_UNCONFIRMED);
        else if (is_saved)
            rc = cli_error(CLI_REFUSED, "this node is far behind its cluster: ask another node, or "
                                        "accept its lag with --max-lag-s");
    }
    free(status);
    return rc;
}

int origin_cluster_id(const struct query_options *q, uint8_t ret[ORIGIN_ID_BYTES])
{
    char log[PATH_MAX];
    struct disk *disk;
    uint64_t place;
    int rc, e;

    memset(ret, 0, ORIGIN_ID_BYTES);
    if (q->dir == NULL) {
        sluice_v1_StatusResponse *status = cli_alloc(sizeof *status);

        rc = cli_status(&q->common, status);
        if (rc == CLI_OK)
            memcpy(ret, status->cluster_id.bytes, status->cluster_id.size);
        free(status);
        return rc;
    }
    rc = log_dir_or_bucket(q->dir, q->common.config, log);
    if (rc != CLI_OK)
        return rc;
    e = disk_real_open_shared(&disk, log);
    if (e == 0) {
        e = log_copy_id(disk, ret, &place);
        disk->ops->fini(disk);
    }
    if (e < 0)
        return cli_error(CLI_REFUSED, "%s does not say of which cluster it is: %s", log,
                         strerror(-e));
    return CLI_OK;
}
