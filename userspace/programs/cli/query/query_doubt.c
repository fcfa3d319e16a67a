/*
 * query_doubt.c - asks a node or a directory whether a forced failover may have replaced the events
 * up to a position, for commands that keep that position.
 *
 * Errors:  exit codes, after an error message on stderr.
 */
#include <stdlib.h>
#include <string.h>

#include "cli/files/log_dir.h"
#include "cli/query/query.h"
#include "query/engine/doubt.h"

static int ask_dir(const struct query_options *o, const struct ingestion_id *at,
                   struct query_doubt *ret)
{
    const struct query_cursor cursor = { .after = *at, .log_order = true };
    struct query all = { .to_ns = UINT64_MAX };
    struct follow_fault warning;
    struct parts *parts;
    char log[PATH_MAX];
    int rc = log_dir_or_bucket(o->dir, o->common.config, log), e;

    if (rc != CLI_OK)
        return rc;
    e = parts_open(&parts, log, false);
    if (e < 0)
        return cli_error(CLI_REFUSED, "%s: %s", log, strerror(-e));
    /* The query that follows reports a log that cannot be read. */
    if (parts_find_time(parts, UINT64_MAX, UINT64_MAX, &all.last) == 0 &&
        query_epoch_at(parts, &all, all.last, &ret->log_epoch) == 0 &&
        query_parts_doubt(parts, all.last, &cursor, &warning))
        snprintf(ret->warning, sizeof ret->warning, "%s", warning.message);
    parts_close(parts);
    return CLI_OK;
}

static int take_end(void *end, const struct admin_response *r)
{
    return r->which == ADMIN_BODY_QUERY_END
               ? cli_decode(r, ADMIN_BODY_QUERY_END, sluice_v1_QueryEnd_fields, end)
               : CLI_OK;
}

/* The query wants a time without events and has no dates, so a warning is about its position. */
static int ask_node(const struct query_options *o, const struct ingestion_id *at,
                    struct query_doubt *ret)
{
    struct admin_request r = { .which = ADMIN_QUERY,
                               .query = { .log_order = true,
                                          .to_ns = 1,
                                          .limit = 1,
                                          .after_epoch = at->epoch,
                                          .after_index = at->index,
                                          .after_slot = at->slot } };
    sluice_v1_StatusResponse *status = cli_alloc(sizeof *status);
    sluice_v1_QueryEnd end = sluice_v1_QueryEnd_init_zero;
    int rc = cli_status(&o->common, status);

    if (rc == CLI_OK)
        ret->log_epoch = status->epoch;
    free(status);
    if (at->index != 0 && at->epoch < ret->log_epoch)
        rc = cli_answers(&o->common, &r, take_end, &end);
    snprintf(ret->warning, sizeof ret->warning, "%s", end.warning);
    return rc;
}

int query_doubt_ask(const struct query_options *o, const struct ingestion_id *at,
                    struct query_doubt *ret)
{
    *ret = (struct query_doubt){ 0 };
    return o->dir != NULL ? ask_dir(o, at, ret) : ask_node(o, at, ret);
}
