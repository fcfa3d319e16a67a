/*
 * doubt.c - see doubt.h.
 */
#include "query/engine/doubt.h"

struct query_cursor query_cursor_of(const sluice_v1_QueryRequest *r)
{
    return (struct query_cursor){ .after = { r->after_epoch, r->after_index, r->after_slot },
                                  .as_of = { r->as_of_epoch, r->as_of_index, r->as_of_slot },
                                  .log_order = r->log_order };
}

static bool is_in_doubt(const struct record_source *log, const struct ingestion_id *at,
                        uint64_t log_epoch, struct follow_fault *ret_warning)
{
    const struct reader_name reader = { .epoch = log_epoch };
    struct follow_fault fault;

    return position_is_in_doubt(log, at, &reader, ret_warning) &&
           (log_epoch == 0 || position_check_reader(log, at, &reader, &fault) != FOLLOW_OK);
}

/* Leaves out a node's archived records, or ordinary pages would make its server wait for the
 * bucket. */
static bool may_be_replaced(const struct record_source *log, struct ingestion_id at,
                            uint64_t log_epoch)
{
    struct follow_fault f;

    if (at.index <= (log->archived != NULL ? log->archived(log->arg) : 0))
        return false;
    if (at.epoch == 0)
        position_guess_epoch(log, &at);
    return at.epoch != 0 && is_in_doubt(log, &at, log_epoch, &f) &&
           (f.code == FOLLOW_TAKEN_BACK || f.code == FOLLOW_AHEAD);
}

bool query_cursor_is_in_doubt(const struct record_source *log, const struct query_cursor *c,
                              struct follow_fault *ret_warning)
{
    if ((c->after.index == 0 && c->as_of.index == 0) ||
        (log->epoch != NULL && log->epoch(log->arg) <= 1))
        return false;
    if (c->log_order && c->after.index != 0) /* such a reader has no event beyond its position */
        return is_in_doubt(log, &c->after, c->log_epoch, ret_warning);
    if (!may_be_replaced(log, c->after, c->log_epoch) &&
        !may_be_replaced(log, c->as_of, c->log_epoch))
        return false;
    *ret_warning = (struct follow_fault){
        .code = FOLLOW_TAKEN_BACK,
        .message = "a forced failover may have replaced events: if you began to read before it, "
                   "drop your results and begin again; if you began after it, nothing is missing"
    };
    return true;
}
